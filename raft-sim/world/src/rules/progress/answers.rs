//! Measures how long a request waits in the healed cluster while all nodes follow one leader and the links lose nothing.
//!
//! No run fails by this figure. The fixed plans of `cargo xtask speed` compare it with their recorded results.

use raft_core::replica::Ticket;
use raft_sim_oracles::sorted::Map;

use crate::cluster::phase::{Leadership, Phase, Stage};
use crate::cluster::{ByNode, Scene};
use crate::measures::Measure;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;
use crate::swarm::Noise;

/// The open requests of each process, with the time and the leader at which they arrived.
#[derive(Clone, Debug, Default)]
pub(crate) struct Answers {
    open: ByNode<Map<Ticket, (u64, Leadership)>>,
}

impl Answers {
    #[inline(always)]
    pub(in crate::rules) fn see(&mut self, fact: Fact<'_>, scene: Scene<'_>, notes: &mut Notes<'_>) {
        match fact {
            Fact::Started { node, .. } => self.open[node].clear(),
            Fact::Asked { node, ticket, .. } => {
                self.open[node].extend(leadership(scene, node).map(|led| (ticket, (scene.env.now, led))))
            }
            Fact::Replied { node, ticket, .. } => {
                if let Some((since, led)) = self.open[node].remove(&ticket)
                    && leadership(scene, node) == Some(led)
                {
                    notes.measure(Measure::SlowestAnswer, (scene.env.now - since) * 100 / expected(scene));
                }
            }
            _ => {}
        }
    }
}

/// The leader of the healed nodes, if this node is one of them and its requests are measured.
fn leadership(scene: Scene<'_>, node: usize) -> Option<Leadership> {
    let Phase::Closing { core, stage: Stage::Asking { .. }, .. } = scene.cluster.phase else { return None };
    let (members, network) = (scene.cluster.members_of(core), &scene.env.setup.network);
    let is_clean = network.noise == Noise::default() && network.bytes_per_second == 0;
    scene.leadership(members).filter(|_| is_clean && members >> node & 1 == 1)
}

/// The unit of the figure. A request at a follower takes two round trips, and may wait as long for earlier work. With the smallest
/// windows, the requests of all clients run one after the other. One sync or read takes up to 32 times the mean. Without commit
/// notices, a follower learns of the commit from the next heartbeat.
fn expected(scene: Scene<'_>) -> u64 {
    let (settings, disk) = (&scene.env.setup.settings, &scene.env.setup.disk);
    let news = if settings.commit_notices { 0 } else { settings.heartbeat_interval * 5 / 4 };
    let queue = (u64::from(scene.env.setup.load.clients) + 3) * scene.entry_span();
    (4 * scene.env.round_trip() + queue + 32 * (disk.sync_latency + disk.read_latency) + news).max(1)
}
