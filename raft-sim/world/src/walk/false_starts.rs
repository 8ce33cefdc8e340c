//! Before some starts, the operator tries the same directory with a wrong setting, a broken store or an earlier program. That must be
//! refused with a reason.

use raft_core::journal::Recovery;
use raft_core::replica::erased::AnyMachine;
use raft_core::replica::store::OnDisk;
use raft_core::replica::{Plain, ReplicaConfig, replay_directory};

use super::commands::Earlier;
use super::host::Cluster;
use super::rules::{Verdict, broken};
use crate::disk_ops::Unreadable;
use crate::machine::notes::spoiled;

/// One start in so many follows a false one; and one in so many of those is that of an earlier program, which costs a whole segment.
const ODDS: u64 = 8;

impl Cluster<'_> {
    /// The operations of the recovery are performed.
    pub(super) fn try_false_start(&mut self, node: usize, recovery: &Recovery) -> Verdict {
        if self.inputs.is_calm() || !self.dice.one_in(ODDS) {
            return Ok(());
        }
        self.log.figures.false_starts += 1;
        if self.dice.one_in(ODDS) {
            return self.try_earlier_program(node);
        }
        let (now, mut config) = (self.reading(node), self.settings.replica.clone());
        let (machine, with) = match (self.nodes[node].store.clone(), self.dice.one_in(8)) {
            (Some(store), true) => {
                store.calls_left.set(0);
                (AnyMachine::new(OnDisk(store)), "a store that does not open")
            }
            (Some(mut store), false) => {
                store.stored = spoiled(&store.stored, self.dice.roll());
                (AnyMachine::new(OnDisk(store)), "a store whose notes are damaged")
            }
            (None, _) => {
                let ReplicaConfig { sessions_max, tickets_max, raft, .. } = &mut config;
                *[sessions_max, tickets_max, &mut raft.reads_max, &mut raft.proposals_max]
                    [self.dice.place(4)] = 0;
                (AnyMachine::new(Plain(self.settings.ledger.clone())), "a limit of zero")
            }
        };
        let (journal, restored) = recovery.clone().finish();
        if machine.detach(config, journal, restored, now, 0).is_err_and(|error| !error.to_string().is_empty())
        {
            return Ok(());
        }
        broken("damaged-start", node, format_args!("does not refuse to start with {with}"))
    }

    /// It may replay a log of old commands, unless a read fails.
    fn try_earlier_program(&mut self, node: usize) -> Verdict {
        let directory = Unreadable::after(&self.nodes[node].disk, self.dice.below(24));
        let is_right = match replay_directory(&directory, Plain(Earlier(0)), &self.settings.replica) {
            Ok(replayed) => {
                !directory.has_failed()
                    && replayed.snapshot.is_none()
                    && replayed.commands == replayed.state.0.0
            }
            Err(error) => !error.to_string().is_empty(),
        };
        if is_right { Ok(()) } else { broken("stored-log", node, format_args!("replays what it can't read")) }
    }
}
