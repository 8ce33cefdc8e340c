//! The faults that only a replica can have, and its operator. Those of any subject are in [`crate::faults`].
//!
//! A fault is a file. Its function `handle` gets each [`Cue`]. It acts on the environment, and asks the [`Host`] for what a program around
//! a replica could do. It can read the cluster, and can't write it; it tells the observers what it has done.
//!
//! Corruption, wipes, rollbacks, torn sectors and retirements are mostly skipped if the other nodes could not repair them; runs with
//! `is_reckless` have them all the same. Corruption and rollbacks need three nodes, and a wrong state three voters. Only one of the two
//! copies of the hard state is damaged. After a forced bootstrap with losses, no old disk returns. After the healing, a node that is too
//! old is upgraded, and `snapshot_bytes_max` is raised if a node advises it.

#![allow(clippy::wildcard_enum_match_arm, reason = "each fault needs a few cues of many")]

pub(super) mod capacity;
pub(super) mod clock_back;
mod crashes;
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
mod lost_store;
pub(super) mod old_answers;
pub(super) mod operator;
pub(super) mod overtake;
pub(super) mod racing;
pub(super) mod read_errors;
pub(super) mod rot;
pub(super) mod set_back;
mod slow;
pub(super) mod slow_clock;
pub(super) mod state_damage;
pub(super) mod tails;
pub(super) mod twin;
pub(super) mod versions;
pub(super) mod wipe;

use capacity::Capacity;
use divergence::Divergences;
use foreign::Foreign;
use forgotten::Forgotten;
use late_news::LateNews;
use load::Load;
use old_answers::OldAnswers;
use operator::Operator;
use racing::Racing;
use raft_core::journal::DiskOp;
use raft_core::message::Message;
use raft_sim_oracles::failure::Breach;
use set_back::SetBacks;
use slow_clock::SlowClock;
use tails::Tails;

use super::host::{self, Cue, Fact, Hooks, Window};
use crate::env::Env;

/// The host with these faults.
pub(super) type Host<'a, 's> = host::Host<'a, 's, Faults<'s>>;

/// The state of each fault that has one. Its fields are private to the file of the fault.
#[derive(Clone, Debug)]
pub(super) struct Faults<'s> {
    pub(super) capacity: Capacity,
    pub(super) divergence: Divergences,
    pub(super) foreign: Foreign,
    pub(super) forgotten: Forgotten,
    pub(super) late_news: LateNews,
    pub(super) load: Load<'s>,
    pub(super) old_answers: OldAnswers,
    pub(super) operator: Operator,
    pub(super) racing: Racing,
    pub(super) set_back: SetBacks,
    pub(super) slow_clock: SlowClock,
    pub(super) tails: Tails,
}

impl<'s> Faults<'s> {
    pub(super) fn new(Env { setup, choices, .. }: &mut Env) -> Faults<'s> {
        Faults {
            load: Load::new(setup, choices),
            operator: Operator::new(choices),
            foreign: Foreign::new(choices),
            capacity: Capacity::default(),
            divergence: Divergences::default(),
            forgotten: Forgotten::default(),
            late_news: LateNews::default(),
            old_answers: OldAnswers::default(),
            racing: Racing::default(),
            set_back: SetBacks::default(),
            slow_clock: SlowClock::default(),
            tails: Tails::default(),
        }
    }
}

impl<'s> Hooks<'s> for Faults<'s> {
    /// Another order is another run. All is inlined, so a fault that ignores the cue costs nothing.
    #[inline(always)]
    fn cue(host: &mut Host<'_, 's>, cue: Cue<'_>) -> Result<(), Breach> {
        further::handle(host, cue)?;
        load::handle(host, cue)?;
        capacity::handle(host, cue);
        tails::handle(host, cue)?;
        set_back::handle(host, cue)?;
        slow_clock::handle(host, cue)?;
        old_answers::handle(host, cue)?;
        foreign::handle(host, cue);
        operator::handle(host, cue)?;
        forgotten::handle(host, cue)?;
        laggard::handle(host, cue);
        late_news::handle(host, cue)?;
        clock_back::handle(host, cue);
        divergence::handle(host, cue);
        hosts::handle(host, cue)?;
        overtake::handle(host, cue)?;
        racing::handle(host, cue);
        read_errors::handle(host, cue)?;
        rot::handle(host, cue)?;
        state_damage::handle(host, cue)?;
        wipe::handle(host, cue)?;
        lost_store::handle(host, cue);
        flaky::handle(host, cue);
        versions::handle(host, cue)?;
        slow::handle(host, cue);
        crashes::handle(host, cue)
    }

    fn crashes(host: &mut Host<'_, 's>, node: usize, window: Window) -> Result<bool, Breach> {
        crashes::crash_in(host, node, window)
    }

    fn read_ends(host: &mut Host<'_, 's>, node: usize, state_bytes: Option<u64>) -> u64 {
        slow::read_ends(host, node, state_bytes)
    }

    fn work_takes(host: &mut Host<'_, 's>, node: usize, is_restore: bool) -> u64 {
        slow::work_takes(host, node, is_restore)
    }

    fn loses_message(host: &mut Host<'_, 's>, node: usize, message: &Message) -> bool {
        lost_handover::loses_handover(host, node, message)
    }

    fn fails_op(host: &mut Host<'_, 's>, node: usize, op: &DiskOp) -> bool {
        flaky::fails_in_directory(host, node, op)
    }

    fn holds_receiving(host: &mut Host<'_, 's>, node: usize) -> Result<bool, Breach> {
        racing::awaits_own_snapshot(host, node)
    }

    fn holds_read(host: &Host<'_, 's>, node: usize, read: u32) -> bool {
        tails::awaits_office(host, node, read)
    }
}
