//! Members that have applied the same entries have the same sessions, wherever their snapshots end and whichever release wrote those.

use raft_core::Index;
use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::sorted::Map;

use crate::cluster::Scene;
use crate::kv::release::Release;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// The digests of the session tables that processes of the later release have had. With one release, the snapshots show enough.
#[derive(Clone, Debug, Default)]
pub(crate) struct EqualSessions {
    /// By index, with the first node that had it.
    digests: Map<Index, (u64, usize)>,
}

impl EqualSessions {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        _: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Founded => self.digests = Map::new(),
            Fact::Drained { node } if scene.cluster.release == Release::Later => self.compare(scene, node)?,
            _ => {}
        }
        Ok(())
    }

    fn compare(&mut self, scene: Scene<'_>, node: usize) -> Result<(), Breach> {
        let Some(running) = scene.cluster.nodes[node].running() else { return Ok(()) };
        // A wrong state gives other responses. A new epoch after the healing begins without sessions.
        if running.replica.is_damaged()
            || scene.env.setup.has_wrong_answers
            || scene.cluster.lost_quorum.is_some()
        {
            return Ok(());
        }
        let (index, digest) = (running.replica.state_index(), running.replica.sessions().digest());
        let (known, other) = *self.digests.entry(index).or_insert((digest, node));
        if known == digest {
            return Ok(());
        }
        let what = format!("n{} has other sessions after {index} than n{} had", node + 1, other + 1);
        Err(Breach::new(FailureKind::Invariant, "session-table", what))
    }
}
