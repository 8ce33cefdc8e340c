//! The next release of the state machine has dropped a field of its responses, so all members stop for it.

use raft_sim_oracles::failure::Breach;

use super::{Fact, Hooks, Host};
use crate::env::Crash;
use crate::kv::release::Release;

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// Kills all processes, wherever their snapshots, stores and logs end. No datagram outlives the installation.
    pub(in crate::replicas) fn begin_release(&mut self) -> Result<(), Breach> {
        for node in 0..self.cluster.nodes.len() {
            self.crash(node, Crash::Kill { down: None })?;
            self.env.network.silence(node);
        }
        self.cluster.release = Release::Later;
        self.release.replace(Release::Later);
        self.tell(Fact::Released)
    }
}
