//! Sequences of faults that random steps would hardly ever arrange. `walk/scenarios.rs` performs them.

use serde::{Deserialize, Serialize};

use super::Schedule;
use crate::dice::Dice;

/// Each begins in a cluster that has recovered from all earlier faults, and is left out if that cluster does not suit it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scenario {
    WrongState,
    WrongStateAmongLearners,
    EmbeddedReplica,
    ClonedDisk,
    LateMember,
    LateWitness,
    TwoDamagedVoters,
    ReplacedDisk,
    RemovedWhileIsolated,
    DeafVoter,
    Priority,
    Waking,
    FarVoter,
    FarMajority,
}

impl Scenario {
    /// The scenarios of one walk. The second one ends the walk, which then has no checkup, so only some walks have one.
    pub(super) fn draw(schedule: Schedule, d: &mut Dice) -> Vec<Scenario> {
        use Scenario::*;
        let of_both = [TwoDamagedVoters, ReplacedDisk, RemovedWhileIsolated, DeafVoter, Priority, Waking];
        let (first, last) = match schedule {
            Schedule::Shuffled => (
                d.pick(&[of_both.as_slice(), &[ClonedDisk, LateMember, LateWitness]].concat()),
                d.one_in(2).then(|| {
                    d.pick(&[WrongState, WrongStateAmongLearners, EmbeddedReplica, EmbeddedReplica])
                }),
            ),
            Schedule::Timed => (
                d.pick(&of_both),
                Some(d.pick(&[
                    FarVoter,
                    FarVoter,
                    FarVoter,
                    FarMajority,
                    WrongState,
                    WrongStateAmongLearners,
                    EmbeddedReplica,
                ])),
            ),
        };
        [first].into_iter().chain(last).collect()
    }

    pub(super) fn words(self) -> &'static str {
        match self {
            Scenario::WrongState => "make a state wrong, without telling its node",
            Scenario::WrongStateAmongLearners => "make the state of one of two voters wrong, and add voters",
            Scenario::EmbeddedReplica => "replace a follower by a program that embeds `Replica`",
            Scenario::ClonedDisk => "start two processes from copies of one disk",
            Scenario::LateMember => "restart a node while one member is out of reach",
            Scenario::LateWitness => "roll a disk back while its leader is out of reach",
            Scenario::TwoDamagedVoters => "corrupt the logs of two followers, and isolate the leader",
            Scenario::ReplacedDisk => "replace the disk of a voter by an empty one",
            Scenario::RemovedWhileIsolated => "remove a voter while it is isolated",
            Scenario::DeafVoter => "cut the link from the leader to one voter",
            Scenario::Priority => "restart all nodes, and wait for the preferred leader",
            Scenario::Waking => "wake a follower of a quiescent cluster",
            Scenario::FarVoter => "move one voter far away",
            Scenario::FarMajority => "move most voters too far away for an election",
        }
    }
}
