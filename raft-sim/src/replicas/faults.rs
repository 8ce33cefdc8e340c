//! The faults that only a replica can have, and its operator. Those of any subject are in [`crate::faults`].
//!
//! A fault is a file. Its function `handle` gets each [`Cue`], and acts through the [`Host`]. The host may give further cues meanwhile,
//! so a fault reaches its state through the host too. Where the host needs an answer, it calls a function of the fault.

#![allow(clippy::wildcard_enum_match_arm, reason = "each fault needs a few cues of many")]

pub(super) mod capacity;
pub(super) mod clock_back;
pub(super) mod divergence;
pub(super) mod flaky;
pub(super) mod foreign;
pub(super) mod forgotten;
pub(super) mod founding;
pub(super) mod further;
pub(super) mod hosts;
pub(super) mod laggard;
pub(super) mod late_news;
pub(super) mod load;
pub(super) mod lost_handover;
pub(super) mod old_answers;
pub(super) mod operator;
pub(super) mod overtake;
pub(super) mod racing;
pub(super) mod read_errors;
pub(super) mod rot;
pub(super) mod set_back;
pub(super) mod slow_clock;
pub(super) mod state_damage;
pub(super) mod tails;
pub(super) mod twin;
pub(super) mod versions;
pub(super) mod wipe;

use raft_core::Term;
use raft_core::message::Envelope;

use super::Host;
use crate::choices::Choices;
use crate::env::Event;
use crate::failure::Breach;
use crate::schedule::FaultKind;
use crate::swarm::Deployment;
use capacity::Capacity;
use divergence::Divergences;
use foreign::Foreign;
use forgotten::Forgotten;
use further::FurtherFaults;
use late_news::LateNews;
use load::Load;
use old_answers::OldAnswers;
use operator::Operator;
use racing::Racing;
use set_back::SetBacks;
use slow_clock::SlowClock;
use tails::Tails;
use twin::Twins;

/// A moment at which a fault may act.
#[derive(Clone, Copy)]
pub(super) enum Cue<'a> {
    /// Before the first event.
    Deployed,
    /// A fault of the schedule begins. `number` is its place there.
    Begins { what: &'a FaultKind, number: u32, duration: u64, until: u64 },
    /// An event that a fault has planned.
    Due(Event),
    /// Now and then in the chaos.
    Looked,
    /// A process runs.
    Started { node: usize },
    /// A process has sent a message.
    Sent { node: usize, envelope: &'a Envelope },
    /// A message of a present member reaches a process, which has not handled it yet.
    Arrives { from: usize, to: usize, envelope: &'a Envelope },
    /// A process asks for votes, or leads.
    Stands { node: usize, leads: bool },
    /// A process that did not lead was elected.
    Elected { node: usize, term: Term },
    /// A leader has a new configuration.
    Configured { leader: usize },
    /// A process has taken a snapshot.
    SnapshotTaken { node: usize },
}

/// The state of each fault that has one. Its fields are private to the file of the fault.
#[derive(Clone, Debug)]
pub(super) struct Faults<'s> {
    pub(super) capacity: Capacity,
    pub(super) divergence: Divergences,
    pub(super) foreign: Foreign,
    pub(super) forgotten: Forgotten,
    pub(super) further: FurtherFaults,
    pub(super) late_news: LateNews,
    pub(super) load: Load<'s>,
    pub(super) old_answers: OldAnswers,
    pub(super) operator: Operator,
    pub(super) racing: Racing,
    pub(super) set_back: SetBacks,
    pub(super) slow_clock: SlowClock,
    pub(super) tails: Tails,
    pub(super) twins: Twins,
}

impl<'s> Faults<'s> {
    pub(super) fn new(deployment: &Deployment, choices: &mut Choices) -> Faults<'s> {
        Faults {
            load: Load::new(deployment, choices),
            operator: Operator::new(choices),
            foreign: Foreign::new(choices),
            capacity: Capacity::default(),
            divergence: Divergences::default(),
            forgotten: Forgotten::default(),
            further: FurtherFaults::default(),
            late_news: LateNews::default(),
            old_answers: OldAnswers::default(),
            racing: Racing::default(),
            set_back: SetBacks::default(),
            slow_clock: SlowClock::default(),
            tails: Tails::default(),
            twins: Twins::default(),
        }
    }
}

impl Host<'_, '_> {
    /// Gives a cue to all faults. Another order is another run. All is inlined, so a fault that ignores the cue costs nothing.
    #[inline(always)]
    pub(super) fn cue(&mut self, cue: Cue<'_>) -> Result<(), Breach> {
        further::handle(self, cue)?;
        load::handle(self, cue)?;
        capacity::handle(self, cue)?;
        tails::handle(self, cue)?;
        twin::handle(self, cue)?;
        set_back::handle(self, cue)?;
        slow_clock::handle(self, cue)?;
        old_answers::handle(self, cue)?;
        foreign::handle(self, cue)?;
        operator::handle(self, cue)?;
        forgotten::handle(self, cue)?;
        laggard::handle(self, cue)?;
        late_news::handle(self, cue)?;
        clock_back::handle(self, cue)?;
        divergence::handle(self, cue)?;
        hosts::handle(self, cue)?;
        overtake::handle(self, cue)?;
        racing::handle(self, cue)?;
        read_errors::handle(self, cue)?;
        rot::handle(self, cue)?;
        state_damage::handle(self, cue)?;
        wipe::handle(self, cue)?;
        Ok(())
    }
}
