//! A plan as a JSON file.

use super::{CLIENTS_MAX, Plan, Rate, TIMEOUT, TRUE_RATE};

pub(super) const VERSION: u64 = 1;

impl Plan {
    /// The text of its file.
    #[must_use]
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).expect("a plan has only numbers, names and lists") + "\n"
    }

    /// Parses the text of a file.
    ///
    /// # Errors
    /// The text is not a plan, or a value is out of range. The message names the line or the key.
    pub fn from_json(text: &str) -> Result<Plan, String> {
        let plan: Plan =
            serde_json::from_str(text).map_err(|error| format!("this is not a multi-Raft plan: {error}"))?;
        let Rate { bytes_per_second, queue_bytes } =
            plan.rate.unwrap_or(Rate { bytes_per_second: 1, queue_bytes: 0 });
        let clock_rates = plan.clock_rates.iter();
        let clock_rates =
            clock_rates.map(|rate| ("each of `clock_rates`", *rate, TRUE_RATE / 2, 2 * TRUE_RATE));
        let ranges = [
            ("`version`", plan.version, 1, VERSION),
            ("the length of `clock_rates`, which is the number of nodes,", plan.nodes() as u64, 1, 7),
            ("`groups`", plan.groups as u64, 1, 1_000),
            ("`clients`", plan.clients.into(), 1, CLIENTS_MAX.into()),
            ("`pace`", plan.pace, 1, u64::MAX),
            ("`delay`", plan.delay, 0, TIMEOUT),
            ("`sync`", plan.sync, 0, TIMEOUT),
            ("`rate.bytes_per_second`", bytes_per_second, 1, u64::MAX),
            ("`rate.queue_bytes`", queue_bytes, 0, 1 << 30),
        ];
        for (key, value, least, most) in ranges.into_iter().chain(clock_rates) {
            if !(least..=most).contains(&value) {
                return Err(format!("{key} must be from {least} to {most}, and is {value}"));
            }
        }
        plan.settings.options().validate().map_err(|error| format!("in `settings`: {error}"))?;
        Ok(plan)
    }
}
