//! The state machine of a server, and its snapshots. The state is the list of all applied entries, so a snapshot shows what it covers.

use std::sync::Arc;

use raft_core::journal::{Directory, perform};
use raft_core::snapshot::{Chunk, read_value, write_value};
use raft_core::{Entry, Index, LoadRequest};
use xxhash_rust::xxh3::xxh3_64;

use super::{Broken, Effects, Fact, Server};

impl Server {
    /// How many entries its state has; none while it is damaged.
    pub(in crate::explore) fn applied(&self) -> Option<Index> {
        (!self.lacks_state).then_some(Index(self.machine.len() as u64))
    }

    pub(super) fn apply(&mut self, entries: &[Entry], effects: &mut Effects) {
        for entry in entries {
            let hash = xxh3_64(&postcard::to_allocvec(&entry.payload).unwrap_or_default());
            effects.facts.push(Fact::Applied(entry.index, hash));
            self.machine.push((entry.term, hash));
        }
        if let Some(last) = entries.last() {
            self.raft.handle_applied(last.index);
        }
    }

    pub(super) fn spoil_state(&mut self) {
        self.machine.iter_mut().for_each(|(_, hash)| *hash = 0);
    }

    /// Returns whether there is a new snapshot.
    pub(super) fn take_snapshot(&mut self) -> Result<bool, Broken> {
        let applied = self.applied().filter(|applied| *applied > self.raft.snapshot_last().index);
        let Some(last) = applied.and_then(|applied| self.raft.id_at(applied)) else { return Ok(false) };
        let Some(configuration) = self.raft.configuration_at(last.index) else { return Ok(false) };
        if self.raft.is_snapshot_pinned() {
            return Ok(false);
        }
        let disk = Arc::make_mut(&mut self.disk);
        let mut write = |op| {
            perform(&mut disk.files, &[op]);
            Ok::<(), String>(())
        };
        let plan = disk.journal.plan_snapshot();
        let written = plan.write(last, configuration, &|out| write_value(&self.machine, out), &mut write);
        let written = written.map_err(|error| Broken::new("snapshot", error.to_string()))?;
        let offered = self.raft.offer_snapshot(self.now, written.meta().clone());
        offered.map_err(|refused| Broken::new("snapshot", refused.to_string()))?;
        disk.journal.handle_snapshot_written(&written);
        Ok(true)
    }

    pub(super) fn receive(&mut self, chunk: &Chunk) {
        let disk = Arc::make_mut(&mut self.disk);
        disk.journal.receive(chunk);
        while let Some(job) = disk.journal.poll_receive() {
            perform(&mut disk.files, &job.ops);
            if let Some(received) = disk.journal.handle_receive_done() {
                self.raft.handle_received(self.now, received);
            }
        }
    }

    pub(super) fn restore(&mut self, effects: &mut Effects) -> Result<(), Broken> {
        let broken = |what: String| Broken::new("snapshot", what);
        let plan =
            self.disk.journal.plan_restore().ok_or_else(|| broken("there is none to restore".to_owned()))?;
        let mut read = |file: &str, offset, bytes| self.disk.files.read(file, offset, bytes);
        self.machine = read_value(&mut plan.open(&mut read)).map_err(|error| broken(error.to_string()))?;
        self.lacks_state = false;
        effects.facts.push(Fact::Restored(self.machine.iter().map(|(_, hash)| *hash).collect()));
        self.raft.handle_applied(plan.snapshot().last.index);
        Ok(())
    }

    pub(super) fn load(&mut self, request: LoadRequest) {
        let plan = self.disk.journal.plan_load(&request);
        let loaded = plan.run(&mut |file, offset, bytes| self.disk.files.read(file, offset, bytes));
        self.raft.handle_loaded(self.now, request, loaded);
    }
}
