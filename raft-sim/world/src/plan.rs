//! Plans: the complete descriptions of runs, and their files.

mod early;
mod example;
mod groups;
mod lasting;
mod simpler;
mod walks;
mod wishes;

use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use self::early::Early;
pub use self::groups::{GroupsDraft, StormFault};
pub use self::lasting::{Hardship, LastingDraft};
pub use self::walks::{Walks, scale_of};
pub use self::wishes::{Mode, Wishes};
pub use crate::steps::{Schedule, Walk};
use crate::text_file;

/// The version of the files that this release writes. A file without the key `version` has version 1.
const VERSION: u64 = 3;

/// The complete description of a run. The same plan always gives the same run.
///
/// # The file
/// `raft-sim setup SEED` prints a plan as JSON, which you can edit and replay. Its `version` is 3, and a file of a later
/// version is refused.
///
/// | key | meaning |
/// |---|---|
/// | `seed` | the seed that generated the plan; it only names the run |
/// | `clients` | the number of clients with which the key-value store, or your state machine, begins |
/// | `scale` | the factor of all limits in bytes, for long commands or large states; the default is 1 |
/// | `walks` | the runs of separate clusters, which are performed in order until one fails |
///
/// A *walk* has these keys:
///
/// | key | meaning |
/// |---|---|
/// | `settings` | the seed of the nodes' settings |
/// | `voters` | the initial number of voters, 1 to 7; without this key, `settings` draws it |
/// | `timing` | the speeds of the timed schedule; without this key, the schedule is shuffled |
/// | `is_of_store` | the nodes run the key-value store instead of the ledger; a `Check` always runs your state machine |
/// | `lasting` | the deployment of a walk of the preset `lasting` |
/// | `groups` | the groups and the options of a walk of the preset `groups`; `voters` is then the number of nodes |
/// | `is_of_pair` | the walk tests two links, without nodes |
/// | `steps` | up to 1,000 faults, requests and operator actions; you can delete any of them |
///
/// A step has an action (`what`), a node (`at`: `Leader`, `Any`, or `Focus`, which most faults strike), and the seed of all
/// random decisions until the next step (`dice`). A `Call` may have a number of operations (`times`). If a step has
/// `inputs`, only that many events follow it. As with any seed, a later version may generate something else from these
/// numbers.
///
/// Three actions must be the last step. `Checkup` is the final check of the cluster. The multi-Raft scenarios `Recovery` and
/// `NeedlessBootstrap` may force a new configuration on a group, which the invariants of later steps do not model.
///
/// A run skips the steps that do not apply to it. The key-value store, a `Check` and a `Hunt` skip those that need the
/// simulator's own state machine, such as damage to the log. A test of two link endpoints skips those that need a node.
///
/// A step with `time_ms` waits until that time. A `Fault` lasts for `for_ms`, or else until a step heals all faults. Under the
/// preset `lasting`, all steps have a time, and `at` may also be `{"Follower": 0}`, `Newest` or `Caller`:
///
/// ```json
/// {"what":{"Requests":{"interval_us":100000,"reads_percent":50,"bytes":20}},"at":"Any","time_ms":0,"dice":1},
/// {"what":{"Fault":{"DiskSlow":100}},"at":"Leader","time_ms":4000,"for_ms":20000,"dice":2},
/// {"what":{"Task":{"Remove":{"Follower":0}}},"at":"Any","time_ms":15000,"dice":3},
/// {"what":"Checkup","at":"Any","time_ms":60000,"dice":4}
/// ```
///
/// The command line warns of steps that have no effect in their preset, and of hardware that is too slow for the rules of progress.
/// All states, files and open requests are in memory, so a run needs as much of it as its plan asks for.
///
/// # Files of earlier releases
/// Such a file is converted to walks, and [`conversion_notes`](Plan::conversion_notes) says what the conversion could
/// not keep.
///
/// # Example
/// ```
/// use raft_sim::Plan;
/// use raft_sim::run::{RunOptions, run_plan};
///
/// let plan: Plan = serde_json::from_str(&Plan::of_seed(0).to_text())?;
/// assert_eq!(run_plan(&plan, &RunOptions::default()).plan(), plan);
/// # Ok::<(), serde_json::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "Value", try_from = "Value")]
pub struct Plan(Content);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Content {
    Walks(Walks),
    Early(Box<Early>),
}

impl Plan {
    /// Returns the plan that a seed of `cargo sim` generates. Seed 0 begins with a small example.
    #[must_use]
    pub fn of_seed(seed: u64) -> Plan {
        Walks::of_seed(seed).into()
    }

    /// The plan of one walk, whose steps are a fuzzer's bytes.
    #[doc(hidden)]
    #[must_use]
    pub fn of_bytes(bytes: &[u8]) -> Plan {
        Walks { seed: 0, clients: 1, scale: 1, walks: vec![Walk::from_bytes(bytes)] }.into()
    }

    /// Reads and validates the file of a plan. The file may be UTF-8, or UTF-16 with a byte order mark.
    ///
    /// # Errors
    /// If the file cannot be read. If it has an unknown version or is not a valid plan, the error is
    /// [`io::ErrorKind::InvalidData`].
    pub fn read(file: &Path) -> io::Result<Plan> {
        Plan::parse(file, &text_file::read(file)?)
            .map_err(|what| io::Error::new(io::ErrorKind::InvalidData, what))
    }

    /// Parses and validates the text of a plan. `file` is its name in error messages.
    ///
    /// # Errors
    /// If the text has an unknown version or is not a valid plan.
    pub fn parse(file: &Path, text: &str) -> Result<Plan, String> {
        let malformed = |error| text_file::malformed(file, "a plan", &error);
        let invalid = |what| format!("{}: {what}; change it and run this again", file.display());
        let keys: Value = serde_json::from_str(text).map_err(malformed)?;
        // The version comes first, because a later one may have keys that are unknown here.
        let version = keys.get("version").cloned().unwrap_or(1.into());
        if !(1..=VERSION).any(|known| version == known) {
            return Err(text_file::other_version(
                file,
                &version,
                &format!("a plan of version 1 to {VERSION}"),
            ));
        }
        if version == VERSION || keys.get("walks").is_some() {
            let walks: Walks = without_header(text).map_err(malformed)?;
            walks.validate().map(|()| walks.into()).map_err(invalid)
        } else {
            let early = Early::convert(keys).map_err(malformed)?;
            early.walks.validate().map(|()| Plan(Content::Early(Box::new(early)))).map_err(invalid)
        }
    }

    /// Formats the plan as readable JSON, with one line for each step or fault.
    #[must_use]
    pub fn to_text(&self) -> String {
        match &self.0 {
            Content::Walks(walks) => walks.to_text(),
            Content::Early(early) => format!("{:#}\n", early.keys),
        }
    }

    /// If the plan is from an earlier release, returns sentences that say how its walk differs from the saved run.
    #[must_use]
    pub fn conversion_notes(&self) -> &[String] {
        if let Content::Early(early) = &self.0 { &early.notes } else { &[] }
    }

    #[doc(hidden)]
    #[must_use]
    pub fn walks(&self) -> &Walks {
        match &self.0 {
            Content::Walks(walks) => walks,
            Content::Early(early) => &early.walks,
        }
    }
}

impl From<Walks> for Plan {
    fn from(walks: Walks) -> Plan {
        Plan(Content::Walks(walks))
    }
}

impl From<Plan> for Value {
    fn from(plan: Plan) -> Value {
        serde_json::from_str(&plan.to_text()).expect("the text of a plan is JSON")
    }
}

impl TryFrom<Value> for Plan {
    type Error = String;

    fn try_from(keys: Value) -> Result<Plan, String> {
        Plan::parse(Path::new("the JSON"), &keys.to_string())
    }
}

/// Parses a plan without its version, and without the command that a test has added to the file.
fn without_header<'de, T: Deserialize<'de>>(text: &'de str) -> serde_json::Result<T> {
    crate::retired_keys::read_without(&["version", "again"], &mut serde_json::Deserializer::from_str(text))
}

/// The text of a file that has these keys after its version, each on its own line.
fn file_text(keys: Vec<String>) -> String {
    format!("{{{}}}\n", indented([format!("\"version\": {VERSION}")].into_iter().chain(keys)))
}

/// The items between two brackets, each on lines of its own.
fn indented(items: impl Iterator<Item = String>) -> String {
    let items: Vec<String> = items.map(|item| format!("\n{item}").replace('\n', "\n  ")).collect();
    if items.is_empty() { String::new() } else { items.join(",") + "\n" }
}
