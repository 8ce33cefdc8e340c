//! States on disk: a process opens its store, faults strike the store, and a crash leaves a part of it.

use raft_core::Index;
use raft_core::replica::DetachError;
use raft_core::replica::store::Misfit;
use raft_sim_oracles::failure::{Act, Breach, blame};

use super::{Hooks, Host};
use crate::counts::Tally;
use crate::env::Crash;
use crate::erased::{Home, show_states};
use crate::exemptions::Exemption;
use crate::machine::model::Model;
use crate::rules::fact::Fact;
use crate::rules::replica::errors;
use crate::store::{self, Disk, Fuse, Mishap, Remains};

/// A fault that strikes a store does so within so many of its operations.
const OPERATIONS_MAX: u64 = 300;

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// Where the state of the next process is.
    pub(super) fn home(&mut self, node: usize) -> Home {
        let has_store = self.program.has_store();
        if !has_store && !self.env.deployment.is_on_disk {
            return if self.env.deployment.is_detached { Home::Applier } else { Home::Replica };
        }
        let (choices, stream) = (&mut self.env.choices, self.env.machines[node].disk_stream);
        let is_struck = self.env.deployment.has_failing_stores && choices.below(stream, 2) == 1;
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
        Home::Model(Model::new(one.store.kept.clone(), fuse.map(|fuse| fuse.after)))
    }

    /// After the chaos, no fault strikes a store.
    pub(super) fn heal_store(&mut self, node: usize) {
        let one = &mut self.cluster.nodes[node];
        if self.env.is_closing() {
            one.store_disk.iter().for_each(Disk::heal);
            let model =
                one.running_mut().and_then(|running| running.replica.observations_mut().model.as_mut());
            model.into_iter().for_each(|model| model.fails_after = None);
        }
    }

    /// Ends a process that a fault of its store has ended, or that has stopped after one. Returns whether it did.
    pub(super) fn ends_with_store(&mut self, node: usize) -> Result<bool, Breach> {
        let one = &self.cluster.nodes[node];
        let Some(running) = one.running() else { return Ok(true) };
        let has_failed = running.replica.observations().model.as_ref().is_some_and(|model| model.has_failed);
        let mishap = one.store_disk.as_ref().and_then(Disk::struck).or(has_failed.then_some(Mishap::Error));
        let has_ended = |mishap: &Mishap| *mishap == Mishap::Crash || running.replica.stopped().is_some();
        let Some(mishap) = mishap.filter(has_ended) else { return Ok(false) };
        self.note_mishap(node, mishap);
        self.crash(node, Crash::Drawn).map(|()| true)
    }

    fn note_mishap(&mut self, node: usize, mishap: Mishap) {
        self.env.counts.tally(Tally::StoreFaults);
        self.env.trace(Some(node), "store", || {
            let what = match mishap {
                Mishap::Crash => "the process ends in an operation",
                Mishap::Error => "an operation has failed",
                Mishap::Full => "the disk is full",
            };
            what.to_owned()
        });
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
            self.env.trace(Some(node), "store", || format!("{lost} sectors are lost, and {torn} torn"));
        }
    }

    /// The store of a node is empty. Its process has ended.
    pub(in crate::replicas) fn lose_store(&mut self, node: usize) {
        let one = &mut self.cluster.nodes[node];
        (one.store, one.has_lost_store) = (Remains::default(), true);
        self.env.trace(Some(node), "store", || "it is lost".to_owned());
    }

    /// A fault has taken a part of a node's log, and not its store.
    pub(in crate::replicas) fn note_lost_log(&mut self, node: usize) {
        self.cluster.nodes[node].has_lost_log = true;
    }

    /// A process does not start with its store. `Ok` if a fault explains that, and the node may try again.
    pub(super) fn note_refused_store(&mut self, node: usize, error: &DetachError) -> Result<(), Breach> {
        let one = &self.cluster.nodes[node];
        match (error, one.store_disk.as_ref().and_then(Disk::struck)) {
            (DetachError::Misfit(Misfit::Failed(_)), Some(mishap)) => {
                self.note_mishap(node, mishap);
                let (loses_power, _) = self.env.draw_crash(node, Crash::Drawn);
                self.close_store(node, loses_power);
                return Ok(());
            }
            (DetachError::Misfit(Misfit::Behind { .. }), _) if one.has_lost_store => {
                self.excuse_all(Exemption::LostState)
            }
            (DetachError::Misfit(Misfit::Ahead { .. }), _) if one.has_lost_log => {
                self.excuse_all(Exemption::LostState)
            }
            _ => {}
        }
        Err(errors::refused(node, error))
    }

    /// A process runs, and has opened its store if it has one. `covered` is the end of its snapshot, and says if that has content.
    pub(super) fn note_opened(&mut self, node: usize, covered: (Index, bool)) -> Result<(), Breach> {
        let Some(replica) = self.cluster.nodes[node].running().map(|running| &running.replica) else {
            return Ok(());
        };
        if !replica.is_on_disk() {
            return Ok(());
        }
        let (index, is_repaired) = (replica.state_index(), replica.misfit().is_some());
        let is_ahead = matches!(replica.misfit(), Some(Misfit::Ahead { .. }));
        let digests = Some((replica.true_digest(), replica.sessions().digest()));
        let digests = digests.filter(|_| !self.scene().is_really_wrong(replica.observations().differs()));
        self.env.trace(Some(node), "store", || format!("opens at {index}"));
        if is_ahead && self.cluster.nodes[node].has_lost_log {
            self.note_shown_loss(node);
        }
        self.show_states(node)?;
        self.check(Fact::Opened { node, index, checkpoint: Some(covered.0).filter(|_| !covered.1) })?;
        self.env.counts.tally(if is_repaired { Tally::StoresRepaired } else { Tally::StoresResumed });
        self.cluster.nodes[node].lacks_state = is_repaired.then_some(covered.0);
        if is_repaired || index < covered.0 {
            return Ok(());
        }
        let opened = self.cluster.oracles.restored_as(node, index, digests);
        let of_store =
            |breach: Breach| Breach { what: format!("{}; its store has opened so", breach.what), ..breach };
        opened
            .map_err(blame(node, || Act::new("restored").index(index.0)))
            .or_else(|breach| self.tolerate(of_store(breach)))
    }

    /// Shows the states of all replicas that run to the workload, after this one has changed.
    pub(super) fn show_states(&mut self, node: usize) -> Result<(), Breach> {
        let running = self.cluster.nodes.iter_mut().enumerate();
        let replicas = running.filter_map(|(node, one)| Some((node, &mut one.running_mut()?.replica)));
        Ok(show_states(&mut *self.clients.workload, node, replicas)?)
    }

    /// Whether a node in reach needs a state that no voter in reach can make.
    pub(super) fn is_state_lost(&self) -> bool {
        let (scene, nodes) = (self.scene(), &self.cluster.nodes);
        let reached = || crate::schedule::nodes_of(scene.reachable());
        let can_make = |node: usize, through: Index| {
            let votes = self.cluster.roll.live().all(|live| live.is_voter(self.cluster.members[node]));
            let is_whole = nodes[node].lacks_state.is_none() && !nodes[node].damaged;
            votes && is_whole && self.cluster.oracles.durable_end(node) >= through
        };
        let mut lacking = reached().filter_map(|node| nodes[node].lacks_state);
        lacking.any(|through| !reached().any(|node| can_make(node, through)))
    }
}
