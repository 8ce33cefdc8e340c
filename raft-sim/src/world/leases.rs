//! Leaders that answer reads alone, because no other node can have been elected (thesis §6.4.1).
//!
//! In most runs with leases, the clocks keep the bound that the nodes are told. Paused processes, leaders that are cut off and clocks that
//! are set back are no exceptions. In the others, clocks break the bound, and some reads are stale. They are found and counted, and their
//! clients ask again. Everything else holds there as well: a lease decides about reads alone. In an edited setup, a stale read fails the run.

use raft_core::Term;
use raft_core::replica::Ticket;

use super::World;
use crate::failure::{Failure, FailureKind};
use crate::machine::Machine;
use crate::workload::Workload;

impl<S: Machine, W: Workload<S>> World<S, W> {
    /// A node was elected. No leader of an earlier term may still answer reads alone, whether a client asks it or not.
    pub(super) fn check_leases(&self, elected: usize, term: Term) -> Result<(), Failure> {
        if !self.setup.keeps_leases() {
            return Ok(());
        }
        let holds_on = |node: &usize| {
            let one = &self.nodes[*node];
            one.running().is_some_and(|running| {
                let raft = running.replica.raft();
                raft.term() < term && raft.has_lease(one.clock.at(self.now))
            })
        };
        let Some(former) = (0..self.nodes.len()).find(holds_on) else { return Ok(()) };
        let what = format!("n{} leads in {term}, and n{} still has a lease", elected + 1, former + 1);
        Err(Failure::new(FailureKind::Invariant, "lease", what))
    }

    /// A node answers a read under a lease. Whether the answer is stale, and only because the clocks break the bound.
    pub(super) fn is_excused(&self, node: usize, ticket: Ticket) -> bool {
        self.setup.excuses_stale_reads && self.oracles.is_stale(node, ticket)
    }

    /// A clock is set back now. A host notices that only if the clock shows less than at its last reading. With leases, the host has just
    /// read it, unless the deployment is reckless and its clocks break the bound anyway.
    pub(super) fn read_clock(&mut self, node: usize) -> bool {
        let (now, shown) = (self.now, self.nodes[node].clock.at(self.now));
        let is_unnoticed = self.is_reckless() && self.setup.excuses_stale_reads && !self.setup.keeps_leases();
        if self.setup.settings.lease_drift_ppm.is_none() || is_unnoticed {
            return true;
        }
        let is_paused = now < self.nodes[node].condition.paused_until;
        let Some(running) = self.nodes[node].running_mut().filter(|_| !is_paused) else { return !is_paused };
        let before = running.replica.status();
        running.replica.tick(shown);
        self.watch.ticked(&before, &running.replica.status());
        true
    }
}
