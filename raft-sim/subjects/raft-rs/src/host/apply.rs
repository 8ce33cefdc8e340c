//! The state machine applies committed entries, and answers commands and reads.

use raft_0_7::eraftpb::{Entry, EntryType};
use raft_sim::subject::{Fact, Io, Reply};
use raft_sim::trace::Role;

use super::{Host, id_of, members};
use crate::library::encode;

impl Host<'_> {
    /// Applies what can be applied. Returns whether there was anything.
    ///
    /// A change of members waits until its commit index is durable. Otherwise a node could go back by two changes in a restart.
    pub(super) fn apply(&mut self, io: &mut Io<'_>) -> bool {
        let (durable, mut last) = (self.writer.durable.commit, None);
        while let Some(entry) =
            self.committed.pop_front_if(|entry| !is_change(entry) || entry.index <= durable)
        {
            io.report(Fact::Applied { index: entry.index, content: &encode(&entry) });
            if is_change(&entry) {
                self.apply_change(io, &entry);
            } else if let Some(id) = id_of(&entry.context) {
                let response = self.storage.borrow_mut().store.apply(entry.index, &entry.data);
                if self.commands.remove(&id) {
                    io.reply(id, Reply::Done(response));
                }
            }
            self.storage.borrow_mut().applied = entry.index;
            last = Some(entry.index);
        }
        last.inspect(|last| self.node.advance_apply_to(*last)).is_some()
    }

    pub(super) fn answer_reads(&mut self, io: &mut Io<'_>) {
        let storage = self.storage.borrow();
        for (id, read) in
            self.reads.extract_if(.., |_, read| read.index.is_some_and(|at| at <= storage.applied))
        {
            io.report(Fact::Read { id, index: storage.applied });
            io.reply(id, Reply::Done(storage.store.query(&read.query)));
        }
    }

    fn apply_change(&mut self, io: &mut Io<'_>, entry: &Entry) {
        // raft-rs may ask for a snapshot inside of this call. It then gets the state before the entry.
        let now = self.node.apply_conf_change(entry);
        members::report(io, &now);
        // raft-rs leaves it to its host to end the work of a leader that is no voter.
        let is_voter = now.voters.contains(&io.id()) || now.voters_outgoing.contains(&io.id());
        if !is_voter && self.node.status().role == Role::Leader {
            self.node.step_down();
        }
        self.storage.borrow_mut().members = now;
    }
}

pub(super) fn is_change(entry: &Entry) -> bool {
    entry.entry_type != EntryType::EntryNormal
}
