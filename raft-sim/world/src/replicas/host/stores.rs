//! States on disk: a process opens its store, faults strike the store, and a crash leaves a part of it.

use raft_core::Index;
use raft_sim_oracles::failure::Breach;

use super::{Hooks, Host};
use crate::env::Crash;
use crate::erased::Home;
use crate::machine::model::{Failing, Model};
use crate::rules::fact::Fact;
use crate::store::{self, Disk, Fuse, Mishap, Remains};

/// A fault that strikes a store does so within so many of its operations.
const OPERATIONS_MAX: u64 = 300;

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// Where the state of the next process is.
    pub(super) fn home(&mut self, node: usize) -> Home {
        let has_store = self.program.has_store();
        if !has_store && !self.env.setup.is_on_disk {
            return if self.env.setup.is_detached { Home::Applier } else { Home::Replica };
        }
        let (choices, stream) = (&mut self.env.choices, self.env.machines[node].disk_stream);
        let is_struck = self.env.setup.has_failing_stores && choices.below(stream, 2) == 1;
        let fuse = is_struck.then(|| Fuse {
            after: choices.log_uniform(stream, 1, OPERATIONS_MAX) - 1,
            mishap: [Mishap::Crash, Mishap::Crash, Mishap::Error, Mishap::Full]
                [choices.below(stream, 4) as usize],
            sectors: choices.below(stream, 64),
        });
        let (fuse, one) = (fuse.filter(|_| !self.env.is_closing()), &mut self.cluster.nodes[node]);
        if has_store {
            let disk = Disk::of_process(std::mem::take(&mut one.store.files), fuse);
            return Home::Files(one.store_disk.insert(disk).clone());
        }
        Home::Model(Model::new(
            one.store.kept.clone(),
            fuse.map(|fuse| Failing::drawn(fuse.after, fuse.sectors)),
        ))
    }

    /// After the chaos, no fault strikes a store.
    pub(super) fn heal_store(&mut self, node: usize) {
        let one = &mut self.cluster.nodes[node];
        if self.env.is_closing() {
            one.store_disk.iter().for_each(Disk::heal);
            let model =
                one.running_mut().and_then(|running| running.replica.observations_mut().model.as_mut());
            model.into_iter().for_each(|model| model.failing = None);
        }
    }

    /// Ends a process that a fault of its store has ended, or that has stopped after one. Returns whether it did.
    pub(super) fn ends_with_store(&mut self, node: usize) -> Result<bool, Breach> {
        let one = &self.cluster.nodes[node];
        let Some(running) = one.running() else { return Ok(true) };
        let has_failed = running.replica.observations().model.as_ref().is_some_and(|model| model.has_failed);
        let mishap = one.store_disk.as_ref().and_then(Disk::struck).or(has_failed.then_some(Mishap::Error));
        let has_ended = |mishap: &Mishap| *mishap == Mishap::Crash || running.replica.stopping().is_some();
        let Some(mishap) = mishap.filter(has_ended) else { return Ok(false) };
        self.tell(Fact::StoreStruck { node, mishap })?;
        self.crash(node, Crash::Drawn).map(|()| true)
    }

    /// A process ends, or the power fails after it.
    pub(super) fn close_store(&mut self, node: usize, loses_power: bool) {
        let (one, stream) = (&mut self.cluster.nodes[node], self.env.machines[node].disk_stream);
        let choices = &mut self.env.choices;
        if let Some(model) =
            one.running_mut().and_then(|running| running.replica.observations_mut().model.take())
        {
            one.store.kept = model.unsynced.filter(|_| choices.below(stream, 2) == 1).unwrap_or(model.synced);
        }
        if let Some(disk) = one.store_disk.take() {
            one.store.files = disk.end();
        }
        if loses_power && self.program.has_store() {
            let (bias, tears) = (choices.below(stream, 4), choices.below(stream, 4) == 3);
            let tear = tears.then(|| 1 + choices.below(stream, 511) as usize);
            let mut survives = || bias == 3 || (bias > 0 && choices.below(stream, 2) == 1);
            let (lost, torn) = store::lose_power(&mut one.store.files, tear, &mut survives);
            self.note(Fact::StoreTorn { node, lost, torn });
        }
    }

    /// The store of a node is empty. Its process has ended.
    pub(in crate::replicas) fn lose_store(&mut self, node: usize) {
        let one = &mut self.cluster.nodes[node];
        (one.store, one.has_lost_store) = (Remains::default(), true);
        self.note(Fact::StoreLost { node });
    }

    /// A process runs, and has opened its store if it has one. `covered` is the end of its snapshot, which may have content.
    pub(super) fn report_store(
        &mut self,
        node: usize,
        (covered, is_whole): (Index, bool),
    ) -> Result<(), Breach> {
        let replica = self.cluster.nodes[node].running().map(|running| &running.replica);
        let Some(replica) = replica.filter(|replica| replica.is_on_disk()) else { return Ok(()) };
        let (index, is_repaired) = (replica.state_index(), replica.misfit().is_some());
        self.tell(Fact::Opened { node, index, covered, checkpoint: (!is_whole).then_some(covered) })?;
        self.cluster.nodes[node].lacks_state = is_repaired.then_some(covered);
        Ok(())
    }
}
