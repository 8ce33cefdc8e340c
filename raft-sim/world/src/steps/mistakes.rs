//! Says why a run cannot start from a walk that somebody has edited.

use super::{
    Deployment, Fault, Move, MultiRaft, Rate, STEPS_MAX, Step, TIMES_MAX, Task, Timing, VOTERS_MAX, Walk,
};

const DAY_MS: u64 = 86_400_000;
/// A run ends within an hour.
const TIME_MS_MAX: u64 = 3_600_000;
const MINUTE_US: u64 = 60_000_000;
const RATE_MAX: u64 = 1 << 40;

/// The name of a number, its value, and the lowest and highest values that it may have.
type Range = (&'static str, u64, u64, u64);

impl Walk {
    /// The first mistake, as a clause that follows the name of the walk.
    pub(crate) fn mistake(&self) -> Option<String> {
        let has = |is_wrong: fn(&Step) -> bool| self.steps.iter().any(is_wrong);
        let presets = [self.is_of_pair, self.is_of_store, self.lasting.is_some(), self.groups.is_some()];
        let mistakes = [
            (self.steps.len() > STEPS_MAX, "must have at most 1,000 steps"),
            (has(|step| step.times > TIMES_MAX), "must have no step with `times` above 128"),
            (
                has(|step| step.times != 1 && step.what != Move::Call),
                "must have `times` only in steps of the kind `Call`",
            ),
            (
                has(|step| step.for_ms.is_some() && !matches!(step.what, Move::Fault(_) | Move::Requests(_))),
                "must have `for_ms` only in steps of the kinds `Fault` and `Requests`",
            ),
            (self.voters.is_some_and(|it| !(1..=VOTERS_MAX).contains(&it)), "must have 1 to 7 voters"),
            // No rule holds after the forged messages of some checkups.
            (
                self.steps.iter().rev().skip(1).any(|step| step.what == Move::Checkup),
                "must have no step after a `Checkup`",
            ),
            (
                self.steps
                    .iter()
                    .rev()
                    .skip(1)
                    .any(|step| matches!(step.what, Move::Stage(it) if it.ends_walk())),
                "must have no step after the stages `Recovery` and `NeedlessBootstrap`",
            ),
            (
                self.is_of_pair && (self.is_of_store || self.voters.is_some() || self.timing.is_some()),
                "must not have `is_of_pair` beside `is_of_store`, `voters` or `timing`",
            ),
            (
                presets.into_iter().filter(|is_set| *is_set).count() > 1,
                "must have only one of `is_of_pair`, `is_of_store`, `lasting` and `groups`",
            ),
            (
                presets[2..].contains(&true) && (self.voters.is_none() || self.timing.is_none()),
                "must have `voters` and `timing` beside `lasting` or `groups`",
            ),
        ];
        if let Some((_, mistake)) = mistakes.into_iter().find(|(is_made, _)| *is_made) {
            return Some(mistake.to_owned());
        }
        let (name, value, low, high) =
            self.ranges().into_iter().find(|(_, value, low, high)| !(low..=high).contains(&value))?;
        Some(format!("must have {name} from {low} to {high}, and has {value}"))
    }

    fn ranges(&self) -> Vec<Range> {
        let mut ranges = Vec::new();
        if let Some(timing) = self.timing {
            ranges.extend(timing.ranges(self.lasting.is_some() || self.groups.is_some()));
        }
        if let Some(Deployment { byte_weight, command_us, state_bytes, install_bytes_per_second, .. }) =
            self.lasting
        {
            ranges.extend([
                ("a `byte_weight`", byte_weight, 1, 16),
                ("a `command_us`", command_us, 1, MINUTE_US),
                ("a `state_bytes`", state_bytes, 0, byte_weight.clamp(1, 16) << 32),
                ("an `install_bytes_per_second`", install_bytes_per_second, 1_000, RATE_MAX),
            ]);
        }
        if let Some(MultiRaft { count, options, .. }) = self.groups {
            // Virtual files are in memory.
            ranges.push(("a `segment_bytes`", options.segment_bytes, 0, 64 << 20));
            ranges.push(("a `count` of groups", count as u64, 1, 1_000));
        }
        ranges.extend(self.steps.iter().flat_map(Step::ranges));
        ranges
    }
}

impl Timing {
    /// The presets `lasting` and `groups` allow slower hardware than their rules assume, so that a plan can measure its effect.
    fn ranges(self, may_be_slow: bool) -> Vec<Range> {
        let (latency_max, job_max, rate_min) = match may_be_slow {
            true => (MINUTE_US, MINUTE_US, 1_000),
            false => (Timing::LATENCY_US_MAX, Timing::JOB_US_MAX, Timing::BYTES_PER_SECOND_MIN),
        };
        let network = self.network;
        let ranges = [
            ("a `latency_us`", self.latency_us, 0, latency_max),
            ("a `jitter_us`", self.jitter_us.max(network.jitter_us), 0, 2 * latency_max),
            ("a `bytes_per_second`", self.bytes_per_second, rate_min, RATE_MAX),
            ("a `sync_us`", self.sync_us, 0, job_max),
            ("a `disk_bytes_per_second`", self.disk_bytes_per_second, rate_min, RATE_MAX),
            ("an `apply_us`", self.apply_us, 0, job_max),
            ("a `drift_ppm`", self.drift_ppm, 0, Timing::DRIFT_PPM_MAX),
            ("a `loss_ppm`", network.loss_ppm, 0, 1_000_000),
            ("a `duplicate_ppm`", network.duplicate_ppm, 0, 250_000),
            ("an `old_ppm`", network.old_ppm, 0, 250_000),
            ("a `far_us`", network.far_us, 0, latency_max),
            ("a `queue_ms`", network.queue_ms.unwrap_or(0), 0, DAY_MS),
            ("a `stream_buffer_bytes`", network.stream_buffer_bytes.unwrap_or(0), 0, 1 << 30),
        ];
        ranges.into_iter().chain(network.link.into_iter().flat_map(Rate::ranges)).collect()
    }
}

impl Rate {
    fn ranges(self) -> [Range; 2] {
        [
            ("a `bytes_per_second` of a link", self.bytes_per_second, 1, u64::MAX),
            ("a `queue_bytes`", self.queue_bytes, 0, 1 << 30),
        ]
    }
}

impl Step {
    #[allow(clippy::wildcard_enum_match_arm, reason = "the other moves have no numbers, or take any")]
    fn ranges(&self) -> Vec<Range> {
        let span = |ms, least| ("a time in milliseconds", ms, least, DAY_MS);
        let own = match self.what {
            Move::Fault(Fault::DiskSlow(factor) | Fault::StoreSlow(factor)) => {
                vec![("a factor of slowness", factor, 1, 100_000)]
            }
            Move::Fault(Fault::DiskNarrow(rate)) => vec![("a rate of a narrow disk", rate, 1_000, RATE_MAX)],
            Move::Fault(Fault::Narrow(rate)) => rate.ranges().to_vec(),
            Move::Fault(Fault::Flap(_, up, down)) => vec![span(up, 1), span(down, 1)],
            Move::Fault(Fault::Delay(_, ms))
            | Move::Task(Task::RestartAll(ms) | Task::AddInVain(ms) | Task::ReplaceInVain(_, ms)) => {
                vec![span(ms, 0)]
            }
            Move::Requests(requests) => vec![
                ("an `interval_us`", requests.interval_us, 1, 1_000 * DAY_MS),
                ("a `reads_percent`", requests.reads_percent, 0, 100),
                ("commands with `bytes`", requests.bytes, 0, 1_000_000),
            ],
            _ => Vec::new(),
        };
        let times = [
            ("a `time_ms`", self.time_ms.unwrap_or(0), 0, TIME_MS_MAX),
            ("a `for_ms`", self.for_ms.unwrap_or(0), 0, DAY_MS),
        ];
        [own, times.to_vec()].concat()
    }
}
