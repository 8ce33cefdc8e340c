//! Host names of members may get other addresses while a node runs: a container comes back elsewhere, or a machine moves. So the name of a
//! member that does not answer is looked up again.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use raft_net::secure::Connection;
use tokio::net::lookup_host;
use tokio::task::JoinSet;

use super::Service;
use crate::config::NodeAddresses;
use crate::config::addresses::resolve;

/// One name is looked up in this time, so that members that are down cost little.
const LOOK_UP_EVERY: Duration = Duration::from_secs(1);
/// A member that has left more handshakes than these without an answer is silent: after one to two seconds.
const ATTEMPTS_MAX: u32 = 4;
/// How long a start waits for names. Those that are late are looked up again.
const START_PATIENCE: Duration = Duration::from_secs(3);
/// The address of a member whose name has none yet.
const UNKNOWN: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);

impl Service {
    /// Looks up the names of silent members in turn, until the node stops.
    pub(crate) async fn follow_names(self: Arc<Service>) {
        let mut latest = 0;
        while self.node.status().stopped.is_none() {
            tokio::time::sleep(LOOK_UP_EVERY).await;
            let is_silent = |peer: &Connection| peer.attempts > ATTEMPTS_MAX || peer.address == UNKNOWN;
            let peers = self.node.connections().await.into_iter().filter(is_silent);
            let mut named: Vec<(Connection, String)> =
                peers.filter_map(|peer| self.name_of(peer.member.id.0).map(|name| (peer, name))).collect();
            named.sort_by_key(|(peer, _)| peer.member.id);
            let next = named.iter().find(|(peer, _)| peer.member.id.0 > latest).or(named.first());
            let Some((peer, name)) = next else { continue };
            let id = peer.member.id;
            latest = id.0;
            if let Some(address) = self.look_up(name, peer.address).await {
                tracing::info!(node = id.0, name, %address, "a silent node's name has another address");
                // The node may have stopped, and then the loop ends.
                let _ = self.node.set_address(id, address).await;
            }
        }
    }

    /// The host name and port of a member. None if it has only an address.
    fn name_of(&self, id: u64) -> Option<String> {
        let known = self.nodes();
        let mut all = self.settings.nodes.iter().chain(&known).filter(|node| node.id == id);
        all.find(|node| node.has_name()).map(|node| node.raft.clone())
    }

    /// Another address of a name than the one that does not answer. A name may have several: they get their turns.
    async fn look_up(&self, name: &str, silent: SocketAddr) -> Option<SocketAddr> {
        let mut found: Vec<SocketAddr> = lookup_host(name).await.ok()?.collect();
        // The node's socket has one family.
        found.retain(|address| address.is_ipv4() == self.settings.raft.is_ipv4());
        found.sort();
        let next = found.iter().find(|address| **address > silent).or(found.first());
        next.copied().filter(|address| *address != silent)
    }
}

/// The addresses of other nodes at the start of this one, as far as they are known by then.
pub(crate) async fn resolve_all(nodes: impl Iterator<Item = NodeAddresses>) -> Vec<(u64, SocketAddr)> {
    let mut lookups = JoinSet::new();
    for NodeAddresses { id, raft, .. } in nodes {
        lookups.spawn(async move {
            let found = tokio::time::timeout(START_PATIENCE, resolve(&raft)).await;
            let address = found.ok().flatten();
            if address.is_none() {
                tracing::warn!(
                    node = id,
                    name = raft,
                    "a node's name has no address yet; it is looked up again"
                );
            }
            (id, address.unwrap_or(UNKNOWN))
        });
    }
    lookups.join_all().await
}
