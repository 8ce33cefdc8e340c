//! The log is cut only behind what a store has made durable. So a store opens with all that its checkpoint covers, unless a fault
//! has taken it.
//!
//! Other members repair a store that lacks more, and so no other rule would notice.

use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::Scene;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// What stores open with.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stores;

impl Stores {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        _: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        let Fact::Opened { node, index, checkpoint: Some(checkpoint) } = fact else { return Ok(()) };
        if index >= checkpoint || scene.cluster.nodes[node].has_lost_store {
            return Ok(());
        }
        let what = format!(
            "the store of n{} opens at {index}, and the log was cut as if it were durable through {checkpoint}",
            node + 1
        );
        Err(Breach::new(FailureKind::Invariant, "store-durable", what))
    }
}
