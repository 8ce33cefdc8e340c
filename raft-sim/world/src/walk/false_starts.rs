//! Before some starts, the operator tries the same directory with a wrong setting, a broken store or an earlier program. That must be
//! refused with a reason.

use std::time::Duration;

use raft_core::Index;
use raft_core::journal::Recovery;
use raft_core::replica::erased::AnyMachine;
use raft_core::replica::store::OnDisk;
use raft_core::replica::{ForcedBootstrap, Plain, ReplicaConfig, replay_directory};

use super::commands::Earlier;
use super::host::Cluster;
use super::rules::{Verdict, broken};
use crate::disk::VirtualDisk;
use crate::disk_ops::{Unreadable, perform};
use crate::machine::notes::spoiled;

/// One start in so many follows a false one; and one in so many of those is that of an earlier program, which costs a whole segment.
const ODDS: u64 = 8;

impl Cluster<'_> {
    /// The operations of the recovery are performed.
    pub(super) fn try_false_start(&mut self, node: usize, recovery: &Recovery) -> Verdict {
        if !self.is_audited() || self.world.inputs.is_calm() || !self.world.dice.one_in(ODDS) {
            return Ok(());
        }
        self.world.log.counts.hit("false starts in walks");
        if self.world.dice.one_in(ODDS) {
            return self.try_earlier_program(node).and_then(|()| self.try_earlier_bootstrap(node, recovery));
        }
        let (now, mut config) = (self.reading(node), self.settings.replica.clone());
        let (machine, with) = match (self.nodes[node].store.clone(), self.world.dice.one_in(8)) {
            (Some(store), true) => {
                store.calls_left.set(0);
                (AnyMachine::new(OnDisk(store)), "a store that does not open")
            }
            (Some(mut store), false) => {
                store.stored = spoiled(&store.stored, self.world.dice.roll());
                (AnyMachine::new(OnDisk(store)), "a store whose notes are damaged")
            }
            (None, _) => {
                let ReplicaConfig { sessions_max, tickets_max, raft, .. } = &mut config;
                *[sessions_max, tickets_max, &mut raft.reads_max, &mut raft.proposals_max]
                    [self.world.dice.place(4)] = 0;
                (AnyMachine::new(Plain(self.settings.ledger.clone())), "a limit of zero")
            }
        };
        let (journal, restored) = recovery.clone().finish();
        if machine.detach(config, journal, restored, now, 0).is_err_and(|error| !error.to_string().is_empty())
        {
            return Ok(());
        }
        broken("damaged-start", node, &format!("does not refuse to start with {with}"))
    }

    /// A forced bootstrap of a copy. If the program can't read it, a whole member must still start, with all that it had.
    fn try_earlier_bootstrap(&mut self, node: usize, recovery: &Recovery) -> Verdict {
        let (mut disk, before) = (self.nodes[node].disk.clone(), recovery.clone().finish().1);
        let plan = ForcedBootstrap::plan(
            (&self.settings.journal, &disk),
            (Plain(Earlier(0)), &self.settings.replica),
            0,
        );
        let mut operate =
            |disk: &mut VirtualDisk, op| perform(disk, &op).map_err(|error| format!("{error:?}"));
        let result =
            plan.and_then(|plan| plan.perform((Index(1 << 32), Duration::ZERO), &mut disk, &mut operate));
        let after = self.after_power_loss(disk);
        let is_right = match (&result, after) {
            (Ok(()), after) => {
                before.snapshot().is_none() && after.is_ok_and(|it| it.base().index >= Index(1 << 32))
            }
            (Err(error), _) if error.to_string().is_empty() => false,
            (Err(_), Ok(after)) => (after.last(), after.hard_state()) == (before.last(), before.hard_state()),
            (Err(_), Err(_)) => before.hard_state().abstaining,
        };
        if is_right {
            return Ok(());
        }
        let what =
            format!("is harmed by the forced bootstrap of an earlier program, which ends in {result:?}");
        broken("restore", node, &what)
    }

    /// It may replay a log of old commands, unless a read fails.
    fn try_earlier_program(&mut self, node: usize) -> Verdict {
        let directory = Unreadable::after(&self.nodes[node].disk, self.world.dice.below(24));
        // The two programs have responses of other lengths, and must not differ in the sessions that expire.
        let config = ReplicaConfig::default();
        let is_right = match replay_directory(&directory, Plain(Earlier(0)), &config) {
            Ok(replayed) => {
                let readable = Unreadable::after(&self.nodes[node].disk, u64::MAX);
                let today = replay_directory(&readable, Plain(self.settings.ledger.clone()), &config);
                !directory.has_failed()
                    && replayed.snapshot.is_none()
                    && replayed.commands == replayed.state.0.0
                    && today.is_ok_and(|today| today.commands == replayed.commands)
            }
            Err(error) => !error.to_string().is_empty(),
        };
        if is_right { Ok(()) } else { broken("stored-log", node, "replays what it can't read") }
    }
}
