//! The faults that last until their time is over, or until a step heals them. `world/faults.rs` gives them their effects.
//!
//! For example, with these steps a follower reaches only the leader from second 4 on, and the leader's syncs fail for two seconds:
//!
//! ```json
//! {"what":{"Fault":{"Cut":"Followers"}},"at":{"Follower":3},"time_ms":4000,"dice":1},
//! {"what":{"Fault":"SyncsFail"},"at":"Leader","time_ms":8000,"for_ms":2000,"dice":2}
//! ```

use serde::{Deserialize, Serialize};

use super::Rate;

/// A fault that lasts. The kinds from `Starved` on have an effect only in multi-Raft, and name their group if they strike only one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub enum Fault {
    /// The process is killed, and stays down.
    Kill,
    /// The same, and the disk loses what was not synced.
    PowerLoss,
    /// The process is asked to end, and stays down. It is killed after a second.
    Stop,
    /// The process stands still.
    Pause,
    /// Other files take all of the disk but so many bytes.
    DiskFull(u64),
    /// The host reports that the disk has little free space. All operations still succeed.
    DiskLow,
    /// The disk takes so many times as long.
    DiskSlow(u64),
    /// The disk moves only so many bytes a second, as a volume does that is throttled. Its syncs take their usual time.
    DiskNarrow(u64),
    /// No operation of the disk ends.
    DiskHung,
    /// Each sync of a file fails, and some of its sectors never reach the medium.
    SyncsFail,
    /// The state machine or its store takes so many times as long.
    StoreSlow(u64),
    /// No call of it returns.
    StoreHung,
    /// The process finds its state damaged, and asks for a snapshot to replace it. This happens once, whatever the length of the fault.
    StateDamaged,
    /// These links lose everything.
    Cut(Links),
    /// They work for so many milliseconds, then lose everything for so many, and so on.
    Flap(Links, u64, u64),
    /// They take so many milliseconds more.
    Delay(Links, u64),
    /// Of the datagrams to and from the machine, a fifth is lost, a tenth is doubled, and a tenth is late.
    Lossy,
    /// Entries and pieces of snapshots do not reach it, while short messages do. This needs a walk that delivers whole messages.
    LostEntries,
    /// Each of its links carries only so much.
    Narrow(Rate),
    /// The jobs of this kind find no thread, except those of the log as a whole.
    Starved(JobKind),
    /// The state machine does not return from a command.
    Stuck(usize),
    /// It does not return from writing a snapshot.
    HungWriter(usize),
    Panics(usize),
    /// It has a wrong digest.
    Diverges(usize),
}

/// Some links, each in one direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Links {
    /// All to and from the target.
    All,
    /// All to it.
    In,
    /// All from it.
    Out,
    /// Those between it and the other voter at this place.
    With(u8),
    /// That from it to such a voter.
    To(u8),
    /// All to and from it, except those with the present leader.
    Followers,
    /// A quarter of all links in the cluster, drawn from this number.
    Graph(u32),
    /// Those from it to the machines with the bits of `to`, and those to it from the machines with the bits of `from`.
    Machines { to: u8, from: u8 },
}

/// The kinds of job of a multi-Raft node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobKind {
    Read,
    Files,
    Apply,
}

#[allow(clippy::wildcard_enum_match_arm, reason = "each method is about a few kinds")]
impl Fault {
    /// The links that it strikes, if it names any.
    pub fn links(self) -> Option<Links> {
        match self {
            Fault::Cut(links) | Fault::Flap(links, ..) | Fault::Delay(links, _) => Some(links),
            _ => None,
        }
    }

    /// The only group that it strikes, unless it strikes all.
    pub fn group(self) -> Option<usize> {
        match self {
            Fault::Stuck(of) | Fault::HungWriter(of) | Fault::Panics(of) | Fault::Diverges(of) => Some(of),
            _ => None,
        }
    }

    /// The name of its counter. Faults of a state machine say that they are injected, since a user would otherwise take them for bugs.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Fault::Kill => "faults: kill",
            Fault::PowerLoss => "faults: power loss",
            Fault::Stop => "faults: planned stop",
            Fault::Pause => "faults: pause",
            Fault::DiskFull(_) => "faults: full disk",
            Fault::DiskLow => "faults: low disk",
            Fault::DiskSlow(_) => "faults: slow disk",
            Fault::DiskNarrow(_) => "faults: narrow disk",
            Fault::DiskHung => "faults: hung disk",
            Fault::SyncsFail => "faults: failing syncs",
            Fault::StoreSlow(_) => "faults: slow store",
            Fault::StoreHung => "faults: hung store",
            Fault::StateDamaged => "faults: damaged state",
            Fault::Cut(_) => "faults: cut links",
            Fault::Flap(..) => "faults: flapping links",
            Fault::Delay(..) => "faults: late links",
            Fault::Lossy => "faults: lossy links",
            Fault::LostEntries => "faults: lost entries",
            Fault::Narrow(_) => "faults: narrow links",
            Fault::Starved(_) => "faults: no thread for one kind of job",
            Fault::Stuck(_) => "faults: injected stall of the state machine",
            Fault::HungWriter(_) => "faults: injected stall of a snapshot",
            Fault::Panics(_) => "faults: injected failure of the state machine",
            Fault::Diverges(_) => "faults: injected wrong digest",
        }
    }

    /// Its name in a trace.
    pub(crate) fn words(self) -> &'static str {
        self.name().trim_start_matches("faults: ")
    }
}
