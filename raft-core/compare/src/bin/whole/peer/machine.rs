//! The tally as openraft's state machine. A snapshot is a copy of the value.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;

use futures_util::{Stream, TryStreamExt};
use openraft::EntryPayload;
use openraft::alias::{LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf};
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use raft_compare::tally::Tally;

use super::Types;

pub type Snapshot = SnapshotOf<Types, Tally>;

/// The node, its builder of snapshots and the final check share one.
#[derive(Clone, Default)]
pub struct Machine(Rc<RefCell<State>>);

#[derive(Default)]
struct State {
    tally: Tally,
    applied: SnapshotMetaOf<Types>,
    snapshot: Option<Snapshot>,
}

impl Machine {
    pub fn tally(&self) -> Tally {
        self.0.borrow().tally
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = Tally;
    type SnapshotBuilder = Machine;

    async fn applied_state(&mut self) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let applied = self.0.borrow().applied.clone();
        Ok((applied.last_log_id, applied.last_membership))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let mut state = self.0.borrow_mut();
            state.applied.last_log_id = Some(entry.log_id);
            let response = match entry.payload {
                EntryPayload::Normal(command) => state.tally.add(&command),
                EntryPayload::Membership(members) => {
                    state.applied.last_membership =
                        StoredMembershipOf::<Types>::new(Some(entry.log_id), members);
                    0
                }
                EntryPayload::Blank => 0,
            };
            if let Some(responder) = responder {
                responder.send(response);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Machine {
        self.clone()
    }

    async fn install_snapshot(&mut self, _: &SnapshotMetaOf<Types>, _: Tally) -> io::Result<()> {
        panic!("nobody is that far behind")
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        Ok(self.0.borrow().snapshot.clone())
    }
}

impl RaftSnapshotBuilder<Types> for Machine {
    type SnapshotData = Tally;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let mut state = self.0.borrow_mut();
        let snapshot = Snapshot { meta: state.applied.clone(), snapshot: state.tally };
        Ok(state.snapshot.insert(snapshot).clone())
    }
}
