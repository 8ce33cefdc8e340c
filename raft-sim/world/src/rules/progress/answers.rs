//! How long a request waits while a leader is in reach: no read should wait for a heartbeat, and no request for a timer.
//!
//! The check applies to the healed core while clients send requests, if its links lose nothing and its leader has room for the
//! read of every client. (A question that finds no room is not answered, but repeated.) No timer is needed then. A request that
//! waited while a snapshot moved in the core is left out, since a large snapshot takes long.
//!
//! **The bound.** A request at a follower needs a way to the leader, a round or an append with its acknowledgement, and the
//! commit notice: two round trips, and as much for the work that the answer waits for before. Each client has one request under
//! way. With the smallest window, disk and apply bounds, the requests run one after the other: an entry each, two batches that
//! began before, and the entries that are read back to be applied. One sync or read takes up to 32 times the mean. If followers
//! get no commit notices, the next heartbeat brings the commit index. Long commands have the slow starts of two links.

use raft_core::message::{Envelope, Message};
use raft_core::replica::Ticket;
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::node::Running;
use crate::cluster::phase::{Leadership, Phase, Stage};
use crate::cluster::{ByNode, Scene};
use crate::measures::Measure;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;
use crate::schedule::nodes_of;
use crate::swarm::Noise;

/// A request that a node accepted while the whole core followed one leader.
#[derive(Clone, Copy, Debug)]
struct Taken {
    ticket: Ticket,
    at: u64,
    leadership: Leadership,
}

/// The longest wait of these requests. Requests that another leader must answer, or that a snapshot held up, are removed first.
fn longest_wait(
    taken: &mut Vec<Taken>,
    leadership: Option<Leadership>,
    snapshot_at: u64,
    now: u64,
) -> Option<u64> {
    taken.retain(|one| Some(one.leadership) == leadership && one.at > snapshot_at);
    taken.iter().map(|one| now - one.at).max()
}

/// The open requests that must be answered in time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Answers {
    taken: ByNode<Vec<Taken>>,
    /// When a snapshot was last sent or restored.
    snapshot_at: u64,
}

impl Answers {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        notes: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Started { node, .. } => self.taken[node].clear(),
            Fact::Asked { node, ticket, .. } => self.note_taken(scene, node, ticket),
            Fact::Sent { envelope: Envelope { to, message: Message::SnapshotChunk(_), .. }, .. } => {
                if let Some(to) = scene.cluster.members.iter().position(|member| member == to) {
                    self.note_snapshot_at(scene, to);
                }
            }
            Fact::Restores { node } => self.note_snapshot_at(scene, node),
            Fact::Replied { node, ticket, .. } => self.check_answered(scene, notes, node, ticket)?,
            Fact::Looked { members, .. } => self.check_waiting(scene, notes, members)?,
            _ => {}
        }
        Ok(())
    }

    /// A node accepted a request.
    fn note_taken(&mut self, scene: Scene<'_>, node: usize, ticket: Ticket) {
        let Phase::Closing { core, stage: Stage::Asking { .. }, .. } = scene.cluster.phase else { return };
        let members = scene.cluster.members_of(core);
        let (network, reads_max) = (&scene.env.setup.network, scene.env.setup.settings.reads_max);
        let is_quiet = network.noise == Noise::default() && network.bytes_per_second == 0;
        let has_room = reads_max > 2 * u64::from(scene.env.setup.load.clients);
        // After a restart, a node may have its whole log to apply.
        let due = scene.cluster.oracles.committed().0.saturating_sub(u64::from(scene.env.setup.load.clients));
        let is_behind =
            scene.cluster.nodes[node].running().is_none_or(|running| running.replica.applied().0 < due);
        // A slow state machine slows its clients. No slow work begins after the healing.
        let is_busy = scene.cluster.nodes[node].running().is_some_and(Running::has_slow_work);
        if members >> node & 1 == 0 || !is_quiet || !has_room || is_behind || is_busy {
            return;
        }
        if let Some(leadership) = scene.leadership(members) {
            self.taken[node].push(Taken { ticket, at: scene.env.now, leadership });
        }
    }

    /// A piece of a snapshot is sent to a node, or a snapshot becomes its state.
    fn note_snapshot_at(&mut self, scene: Scene<'_>, node: usize) {
        if scene.reachable() >> node & 1 == 1 {
            self.snapshot_at = scene.env.now;
        }
    }

    /// A node answers a request, with any outcome.
    fn check_answered(
        &mut self,
        scene: Scene<'_>,
        notes: &mut Notes<'_>,
        node: usize,
        ticket: Ticket,
    ) -> Result<(), Breach> {
        let (now, snapshot_at) = (scene.env.now, self.snapshot_at);
        let place = self.taken[node].iter().position(|one| one.ticket == ticket);
        let Some(one) = place.map(|place| self.taken[node].swap_remove(place)) else { return Ok(()) };
        let Phase::Closing { core, .. } = scene.cluster.phase else { return Ok(()) };
        match longest_wait(&mut vec![one], scene.leadership(scene.cluster.members_of(core)), snapshot_at, now)
        {
            Some(waited) => check_wait(scene, notes, node, waited),
            None => Ok(()),
        }
    }

    /// Looks for requests that wait for too long.
    fn check_waiting(&mut self, scene: Scene<'_>, notes: &mut Notes<'_>, core: u16) -> Result<(), Breach> {
        let (now, leadership, snapshot_at) = (scene.env.now, scene.leadership(core), self.snapshot_at);
        for node in nodes_of(core) {
            let Some(running) = scene.cluster.nodes[node].running() else { continue };
            if running.replica.is_damaged() {
                self.taken[node].clear(); // It waits for a snapshot, whose pieces may be lost.
            }
            if let Some(waits) = longest_wait(&mut self.taken[node], leadership, snapshot_at, now) {
                check_wait(scene, notes, node, waits)?;
            }
        }
        Ok(())
    }
}

fn check_wait(scene: Scene<'_>, notes: &mut Notes<'_>, node: usize, span: u64) -> Result<(), Breach> {
    let bound = answer_bound(scene);
    notes.measure(Measure::SlowestAnswer, span * 100 / bound);
    if span <= bound {
        return Ok(());
    }
    let what = format!(
        "a request waits at n{} for {span} us, though all follow one leader; {bound} us will do",
        node + 1
    );
    Err(Breach::new(FailureKind::Liveness, "slow-answer", what).at(node))
}

fn answer_bound(scene: Scene<'_>) -> u64 {
    let (settings, disk) = (&scene.env.setup.settings, &scene.env.setup.disk);
    let clients = u64::from(scene.env.setup.load.clients);
    let news = if settings.commit_notices { 0 } else { settings.heartbeat_interval * 5 / 4 };
    4 * scene.env.round_trip()
        + (clients + 3) * scene.entry_span()
        + 32 * (disk.sync_latency + disk.read_latency)
        + 2 * scene.slow_start(clients * scene.env.setup.entry_bytes_max())
        + news
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_waits_for_another_leader_is_left_out() {
        let (old, new) = (Leadership::of(0, 1), Leadership::of(1, 2));
        let mut taken = vec![
            Taken { ticket: Ticket(1), at: 10, leadership: old },
            Taken { ticket: Ticket(2), at: 30, leadership: new },
            Taken { ticket: Ticket(3), at: 20, leadership: new },
        ];
        assert_eq!(longest_wait(&mut taken, Some(new), 0, 100), Some(80));
        assert_eq!(taken.len(), 2);
        assert_eq!(
            longest_wait(&mut taken, Some(new), 20, 100),
            Some(70),
            "a snapshot held up the older one"
        );
        assert_eq!(longest_wait(&mut taken, None, 0, 100), None);
    }
}
