//! Leaders that answer reads alone, because no other node can have been elected (thesis §6.4.1).
//!
//! In most runs with leases, the clocks keep the bound that the nodes are told. Paused processes, leaders that are cut off and clocks that
//! are set back are no exceptions. In the others, clocks break the bound, and some reads are stale. They are found and counted, and their
//! clients ask again. Everything else holds there as well: a lease decides about reads alone. In an edited setup, a stale read fails the run.

use raft_core::Term;
use raft_core::replica::Ticket;

use super::Host;
use crate::failure::{Breach, FailureKind};

impl Host<'_, '_> {
    /// A node was elected. No leader of an earlier term may still answer reads alone, whether a client asks it or not.
    pub(super) fn check_leases(&self, elected: usize, term: Term) -> Result<(), Breach> {
        if !self.env.setup.keeps_leases() {
            return Ok(());
        }
        let holds_on = |node: &usize| {
            let one = &self.cluster.nodes[*node];
            one.running().is_some_and(|running| {
                let raft = running.replica.raft();
                raft.term() < term && raft.has_lease(self.reading(*node))
            })
        };
        let Some(former) = (0..self.cluster.nodes.len()).find(holds_on) else { return Ok(()) };
        let what = format!("n{} leads in {term}, and n{} still has a lease", elected + 1, former + 1);
        Err(Breach::new(FailureKind::Invariant, "lease", what))
    }

    /// A node answers a read under a lease. Whether the answer is stale, and only because the clocks break the bound.
    pub(super) fn is_excused(&self, node: usize, ticket: Ticket) -> bool {
        self.env.setup.excuses_stale_reads && self.cluster.oracles.is_stale(node, ticket)
    }

    /// A clock is set back now. A host notices that only if the clock shows less than at its last reading. With leases, the host has just
    /// read it, unless the deployment is reckless and its clocks break the bound anyway.
    pub(super) fn read_clock(&mut self, node: usize) -> bool {
        let (now, shown) = (self.env.now, self.reading(node));
        let is_unnoticed =
            self.is_reckless() && self.env.setup.excuses_stale_reads && !self.env.setup.keeps_leases();
        if self.env.setup.settings.lease_drift_ppm.is_none() || is_unnoticed {
            return true;
        }
        let is_paused = now < self.env.machines[node].condition.paused_until;
        let Some(running) = self.cluster.nodes[node].running_mut().filter(|_| !is_paused) else {
            return !is_paused;
        };
        let before = running.replica.status();
        running.replica.tick(shown);
        self.cluster.watch.ticked(&before, &running.replica.status());
        true
    }
}
