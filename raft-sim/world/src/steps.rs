//! The steps of a walk. They are drawn independently of the state of the cluster, so any subset of the steps, in their order,
//! is a valid walk. The shrinker relies on that.

mod bytes;
mod fault;
mod groups;
mod lasting;
mod mistakes;
mod phrases;
mod preset;
mod scenario;
mod timing;
mod warnings;
mod words;

use std::ops::Range;

use serde::{Deserialize, Serialize};

pub use self::fault::{Fault, JobKind, Links};
pub use self::groups::{GroupOptions, MultiRaft, Stage};
pub use self::lasting::{Deployment, Requests, Signs, Task, Variety};
pub(crate) use self::phrases::Workload;
pub use self::preset::WorldKind;
pub use self::scenario::Scenario;
pub use self::timing::{Network, Rate, Timing};
use crate::dice::Dice;

/// A walk has at most this many steps.
pub(crate) const STEPS_MAX: usize = 1_000;
/// A step makes at most this many calls.
pub(crate) const TIMES_MAX: u64 = 128;
/// The most voters of a walk, and of a `Check`.
pub(crate) const VOTERS_MAX: u8 = 7;

/// All that decides a walk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Walk {
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_of_pair: bool,
    /// Outside of a `Check`, the nodes run the key-value store instead of the ledger.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_of_store: bool,
    pub settings: Dice,
    /// The number of voters of a user's state machine. For the ledger, `settings` draws it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub voters: Option<u8>,
    /// With this, the walk has the timed schedule, and otherwise the shuffled one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timing: Option<Timing>,
    /// With this, the walk is one of the preset `lasting`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lasting: Option<Deployment>,
    /// With this, the walk is one of the preset `groups`, and `voters` is the number of its nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<MultiRaft>,
    pub steps: Vec<Step>,
    #[serde(skip)]
    pub(crate) fork: Option<Fork>,
}

/// After this event, a run draws other random numbers than its plan says. Each `future` gives others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fork {
    pub(crate) event: u64,
    pub(crate) future: u64,
}

/// What orders the events of a walk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Schedule {
    /// Any input can be overtaken by any number of others, and the clocks move only in steps.
    Shuffled,
    /// Latency, bandwidth and disk speed order the inputs.
    Timed,
}

impl Walk {
    /// A shuffled walk of the ledger.
    pub fn new(settings: Dice, steps: Vec<Step>) -> Walk {
        let (is_of_pair, is_of_store, voters, timing, lasting, groups, fork) = Default::default();
        Walk { is_of_pair, is_of_store, settings, voters, timing, lasting, groups, steps, fork }
    }

    /// The preset that it belongs to.
    pub fn preset(&self) -> WorldKind {
        match (&self.lasting, &self.groups) {
            (Some(_), _) => WorldKind::Lasting,
            (None, Some(_)) => WorldKind::Groups,
            (None, None) => WorldKind::Replica,
        }
    }

    /// What orders its events.
    #[must_use]
    pub fn schedule(&self) -> Schedule {
        if self.timing.is_some() { Schedule::Timed } else { Schedule::Shuffled }
    }

    /// The same walk up to this event, with other random numbers afterwards.
    #[must_use]
    pub fn forked(&self, event: u64, future: u64) -> Walk {
        Walk { fork: Some(Fork { event, future }), ..self.clone() }
    }

    /// Whether it was drawn for a user's state machine and clients.
    #[must_use]
    pub fn is_of_application(&self) -> bool {
        self.voters.is_some()
    }

    /// The number of its steps.
    #[must_use]
    pub fn length(&self) -> usize {
        self.steps.len()
    }

    /// The same walk without the steps at these places, if it has any of them.
    #[must_use]
    pub fn without(&self, places: Range<usize>) -> Option<Walk> {
        let mut walk = (places.start < self.length()).then(|| self.clone())?;
        walk.steps.drain(places.start..places.end.min(self.length()));
        Some(walk)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Step {
    pub what: Move,
    pub at: Place,
    /// The step waits until this time, in milliseconds since the beginning of the walk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_ms: Option<u64>,
    /// How long a `Fault` or a stream of `Requests` lasts. Without this, it lasts until a step heals all faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub for_ms: Option<u64>,
    /// The number of calls, if the move is `Call`.
    #[serde(default = "once", skip_serializing_if = "is_once")]
    pub times: u64,
    /// Only so many inputs are handled afterwards, and not all that are due.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub inputs: Option<u64>,
    /// For all that is left to chance until the next step.
    pub dice: Dice,
}

impl Step {
    pub fn new(what: Move, at: Place, d: &mut Dice) -> Step {
        Step { what, at, time_ms: None, for_ms: None, times: 1, inputs: None, dice: d.split() }
    }
}

fn once() -> u64 {
    1
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn is_once(times: &u64) -> bool {
    *times == 1
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Place {
    /// The machine that most faults strike.
    Focus,
    Leader,
    Any,
    /// The voter at this place among those that do not lead.
    Follower(u8),
    /// The last machine that was set up.
    Newest,
    /// The machine that has the operator's call, or had the last one.
    Caller,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Move {
    /// The node becomes the focus, and other kinds of input are delayed, lost and doubled.
    Weather,
    /// All faults end, and the cluster must settle and serve.
    Calm,
    /// A heartbeat interval passes, or a part of it.
    Beat,
    /// Several of them pass, one by one or at once.
    Wait,
    ClockBack,
    /// The clock of a leader jumps ahead, and with it the time that an application sees. The ledger ignores this move.
    ClockAhead,
    /// Some delayed inputs are due.
    Release,
    /// Old messages come again.
    Echo,
    Pause,
    Isolate,
    /// The node becomes the focus, is cut off, and takes many requests.
    Strand,
    /// The same with dozens of requests, since a follower paces its repeats only if it has many forwards open.
    Swamp,
    CutLink,
    Mend,
    Link,
    Commands,
    Retry,
    Query,
    Open,
    Close,
    Snapshot,
    Backup,
    Transfer,
    /// The others are told that the node is gone, and get the time for an election.
    Depose,
    Members,
    /// All servers become voters.
    Join,
    Cancel,
    Level,
    Limits,
    Seal,
    Scrub,
    DiskLow,
    /// One of the next two.
    Crash,
    Kill,
    PowerLoss,
    FailDisk,
    FailStore,
    DamageState,
    Rot,
    /// Rot, and a crash.
    Decay,
    LoseStore,
    Wipe,
    CopyDisk,
    RollBack,
    /// Those two, with a heartbeat interval between them.
    Rewind,
    /// One move is made dozens or thousands of times.
    Flood,
    /// A calm, after which one feature must have its effect.
    Checkup,
    /// The cluster is lost, and a new one begins from this node.
    Refound,
    /// A minority gets lasting faults, all other faults end, and the majority must serve.
    Outage,
    /// A command through the shipped client, or the next operation of an application.
    Call,
    /// A query through the shipped client, which may have a bound on its staleness.
    Read,
    Feed,
    /// The process hands over if it leads, and exits.
    Shutdown,
    /// Under the timed schedule, requests begin to arrive at a steady rate.
    Load,
    /// Messages for another cluster, epoch or disk arrive.
    Foreign,
    /// Answers of an earlier term arrive that name the leader's present round.
    OldAnswers,
    /// The next leader stores its first entry, sends it to nobody, and then crashes or is cut off.
    FailNextLeader,
    /// An operation in the next batch fails. A failed sync leaves data readable that is not durable.
    FailWrite,
    /// The next read of entries or of a snapshot fails.
    FailRead,
    /// The files are copied to another disk, which the next process notices.
    CopyFiles,
    /// A calm, after which a fixed sequence of faults must have one outcome.
    Scenario(Scenario),
    /// All machines lose power.
    Blackout,
    /// Sectors of a multi-Raft node become unreadable.
    BadSector,
    /// A fault begins that lasts.
    Fault(Fault),
    /// Under the preset `lasting`, a stream of requests begins. With `at: Any` they arrive at all voters.
    Requests(Requests),
    /// Under that preset, the operator begins a task as soon as the earlier ones have ended.
    Task(Task),
    /// Under the preset `groups`, a fixed sequence of faults and requests must have one outcome.
    Stage(Stage),
}
