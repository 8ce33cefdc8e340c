//! Sequences of faults that random steps would hardly ever arrange. `walk/scenarios.rs` performs them.

use serde::{Deserialize, Serialize};

use super::Schedule;
use crate::dice::Dice;

/// Each begins in a cluster that has recovered from all earlier faults, and is left out if that cluster does not suit it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Scenario {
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
    pub(super) fn draw(schedule: Schedule, d: &mut Dice) -> Scenario {
        use Scenario::*;
        let of_schedule = match schedule {
            Schedule::Shuffled => [ClonedDisk, LateMember, LateWitness, EmbeddedReplica],
            Schedule::Timed => [FarVoter, FarVoter, FarVoter, FarMajority],
        };
        let of_both = [
            WrongState,
            WrongStateAmongLearners,
            EmbeddedReplica,
            TwoDamagedVoters,
            ReplacedDisk,
            RemovedWhileIsolated,
            DeafVoter,
            Priority,
            Waking,
        ];
        d.pick(&[of_schedule.as_slice(), &of_both].concat())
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
