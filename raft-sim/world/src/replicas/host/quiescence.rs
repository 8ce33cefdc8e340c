//! Clusters that fall quiet when they are idle. In one run of four the nodes have [`quiescence`](raft_core::Config::quiescence), and in
//! half of these runs the clients pause for long.
//!
//! During the chaos, quiet nodes are woken by clients, by other nodes and by the operator, while everything strikes. After the healing:
//! 1. A healed core that has all members must fall quiet once nothing is left to do.
//! 2. Then its leader is killed or cut off for ever, and nobody says so. The next requests must find another leader. In some of the other runs a leader
//!    is lost in the same way.

use super::{Hooks, Host};
use crate::cluster::phase::Phase;
use crate::rules::fact::Fact;

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// Tells that a node has fallen quiet, or has woken.
    pub(super) fn follow_quiescence(&mut self, node: usize) {
        let Some(running) = self.cluster.nodes[node].running_mut() else { return };
        let is_quiet = running.replica.raft().is_quiet();
        if std::mem::replace(&mut running.is_quiet, is_quiet) != is_quiet {
            self.note(if is_quiet { Fact::FellQuiet { node } } else { Fact::Woke { node } });
        }
    }

    /// The hosts of the healed core know that something was wrong, and wake their nodes: a quiet cluster would not notice that its leader
    /// is gone before the next request.
    pub(in crate::replicas) fn wake(&mut self, node: usize) {
        let now = self.scene().reading(node);
        if let Some(running) = self.cluster.nodes[node].running_mut().filter(|running| running.is_quiet) {
            running.replica.wake(now);
            running.is_quiet = false;
        }
    }

    /// Nothing is planned: a quiet cluster has no timers. The time goes on nevertheless, until the present stage ends.
    pub(in crate::replicas) fn pass_quiet_time(&mut self) -> bool {
        let is_possible =
            self.env.setup.settings.quiescence && matches!(self.cluster.phase, Phase::Closing { .. });
        if is_possible {
            self.env.now += self.env.setup.settings.heartbeat_interval;
        }
        is_possible
    }
}
