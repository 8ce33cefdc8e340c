//! The part of a plan that only the preset `lasting` has.

use serde::{Deserialize, Serialize};

use super::{Place, is_default};

/// Nodes as they run in production: with real links, and with limits of their usual size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Deployment {
    pub settings: Variety,
    /// So many bytes of the plan are one real byte, and the node's limits of bytes shrink alike. That makes large states cheap. Short
    /// messages weigh so many times too much.
    pub byte_weight: u64,
    /// The time of a command or a query in the state machine.
    pub command_us: u64,
    /// The size of the state.
    pub state_bytes: u64,
    /// The rate at which the state machine takes a state in.
    pub install_bytes_per_second: u64,
    /// The state is in a store, and not in memory.
    pub is_on_disk: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub signs: Signs,
    /// Further clients read within bounds, and follow the applied commands. They need the built-in state machine.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_readers: bool,
    /// Every process gets the same seed instead of a random one, as on a host without a source of entropy.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_shared_seed: bool,
}

/// How the settings of the nodes differ from their defaults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Variety {
    Default,
    /// The walk draws priorities, and the same quiescence and leases for all nodes, or the settings of a subject.
    Uniform,
    /// Each machine has settings of its own, and gets new ones when the task `RestartAll` restarts it.
    ///
    /// They have an election timeout of 300 to 600 ms, a heartbeat interval of 25, 50 or 100 ms, a priority of 0 to 2, and quiescence
    /// and leases on or off. `append_bytes_max` and `chunk_bytes_max` go down to a quarter of their defaults, `trailing_entries` down
    /// to an eighth, and `snapshot_after_bytes` up to twice its default. Scrubbing pauses for only five seconds.
    Mixed,
}

/// What a process learns of the ports of other machines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Signs {
    /// Nothing, as behind a firewall.
    #[default]
    None,
    /// A machine without a process answers a probe, if it has power.
    True,
    /// Each probe gets that answer, and all machines get it unasked about their leader.
    Forged,
}

/// A stream of requests. They arrive whether or not the earlier ones were answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Requests {
    /// The average time between two of them.
    pub interval_us: u64,
    pub reads_percent: u64,
    /// The length of a command.
    pub bytes: u64,
    /// Commands get one try, and no client.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_once: bool,
}

/// The kinds of task. A new machine takes the lowest number that no voter has, unless it takes that of the one that it replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Task {
    /// Adds a voter.
    Add,
    /// Adds a learner, and makes it a voter in a second call.
    AddAndPromote,
    /// Calls to add a machine that never starts, and leaves after so many milliseconds. No later machine takes its number.
    AddInVain(u64),
    /// The same, to replace a voter by a machine with its number.
    ReplaceInVain(Place, u64),
    /// Removes one, unless it is the last.
    Remove(Place),
    /// Replaces one.
    Replace(Place),
    /// Replaces one by a machine with its number.
    ReplaceInPlace(Place),
    /// Asks the leader to hand over: to this voter, or to whom it likes.
    HandOver(Option<Place>),
    /// Stops each voter for so many milliseconds, and waits until it is healthy again.
    RestartAll(u64),
}

impl Task {
    /// Whether it sets up a new machine.
    pub(crate) fn has_newcomer(self) -> bool {
        !matches!(self, Task::Remove(_) | Task::HandOver(_) | Task::RestartAll(_))
    }
}
