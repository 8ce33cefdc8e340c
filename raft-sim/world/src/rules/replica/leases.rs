//! Leaders that answer reads alone, because no other node can have been elected (thesis §6.4.1).
//!
//! In most runs with leases, the clocks keep the bound that the nodes are told. Paused processes, leaders that are cut off and clocks that
//! are set back are no exceptions. In the others, clocks break the bound, and some reads are stale. They are found and counted, and their
//! clients ask again. Everything else holds there as well: a lease decides about reads alone. In an edited setup, a stale read fails the run.

use raft_core::Term;
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::Scene;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// No two leaders answer reads at one time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Leases;

impl Leases {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        _: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        if let Fact::Elected { node, term } = fact {
            check_leases(scene, node, term)?;
        }
        Ok(())
    }
}

/// A node was elected. No leader of an earlier term may still answer reads alone, whether a client asks it or not.
fn check_leases(scene: Scene<'_>, elected: usize, term: Term) -> Result<(), Breach> {
    if !scene.env.setup.keeps_leases() {
        return Ok(());
    }
    let holds_on = |node: &usize| {
        let one = &scene.cluster.nodes[*node];
        one.running().is_some_and(|running| {
            let raft = running.replica.raft();
            raft.term() < term && raft.has_lease(scene.reading(*node))
        })
    };
    let Some(former) = (0..scene.cluster.nodes.len()).find(holds_on) else { return Ok(()) };
    let what = format!("n{} leads in {term}, and n{} still has a lease", elected + 1, former + 1);
    Err(Breach::new(FailureKind::Invariant, "lease", what))
}
