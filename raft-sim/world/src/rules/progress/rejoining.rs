//! A node that starts in the healed core and lacks committed entries waits for no retransmission, if the links lose nothing.
//!
//! During its rollback check, it drops what its leader sends. Then it answers a heartbeat. Within a [cycle](Scene::cycle) from there,
//! and the time of a slow sync and a slow read, entries, a piece of a snapshot or the next probe must arrive. A leader whose state
//! is on disk may have to write a copy of it first, and a link has its slow start.

use raft_core::message::{Envelope, Message};
use raft_core::{Index, Term};
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::{ByNode, Scene};
use crate::counts::Tally;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;
use crate::swarm::Noise;

/// How far a process has come that started after the healing.
#[derive(Clone, Copy, Debug)]
enum Rejoining {
    /// It follows nobody yet.
    Started,
    /// It follows the leader of this term, and has waited since then. Its log still ends there.
    Follows { term: Term, since: u64, end: Index },
}

/// The parts of a leader's message that count here.
#[derive(Clone, Copy)]
struct OfLeader {
    term: Term,
    kind: Kind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Heartbeat,
    Append,
    Piece,
}

impl OfLeader {
    fn of(message: &Message) -> Option<OfLeader> {
        let kind = if matches!(message, Message::Heartbeat(_)) {
            Kind::Heartbeat
        } else if matches!(message, Message::Append(_)) {
            Kind::Append
        } else {
            matches!(message, Message::SnapshotChunk(_)).then_some(Kind::Piece)?
        };
        Some(OfLeader { term: message.term(), kind })
    }
}

/// The processes that started after the healing, each until its leader has sent it something.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rejoinings {
    nodes: ByNode<Option<Rejoining>>,
    /// The node has written a snapshot above the limit, and so has none to send until the operator raises that.
    is_too_long: ByNode<bool>,
    /// An append from before this time may be lost, and only a later heartbeat shows that.
    healed: u64,
    /// By process: its last read from before that time. A fault may delay it for many election timeouts.
    old_reads: ByNode<u32>,
}

impl Rejoinings {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        notes: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Started { node, .. } => (self.nodes[node], self.old_reads[node]) = (rejoining(scene), 0),
            Fact::Took { from, node, envelope, .. } => {
                self.check_rejoining(scene, notes, (from, node), envelope)?
            }
            Fact::SnapshotReplaced { node, .. } => self.note_copied(scene, node),
            Fact::SnapshotTooLong { node, .. } => self.is_too_long[node] = true,
            Fact::Healed => {
                self.healed = scene.env.now;
                for (node, one) in scene.cluster.nodes.iter().enumerate() {
                    self.old_reads[node] = one.running().map_or(0, |running| running.last_read);
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// A node has a new snapshot. If it is a leader's copy of its state on disk, the waits begin now.
    fn note_copied(&mut self, scene: Scene<'_>, node: usize) {
        let Some(running) = scene.cluster.nodes[node].running() else { return };
        if !running.leads || !running.replica.is_on_disk() || running.replica.raft().has_checkpoint() {
            return;
        }
        for rejoining in self.nodes.iter_mut() {
            if let Some(Rejoining::Follows { since, .. }) = rejoining {
                *since = scene.env.now;
            }
        }
    }

    fn awaits_old_read(&self, scene: Scene<'_>, node: usize) -> bool {
        scene.cluster.nodes[node]
            .running()
            .is_some_and(|it| it.reads.iter().any(|(read, _)| *read <= self.old_reads[node]))
    }

    /// Whether the rule reads the view of a node that has handled this message.
    pub(crate) fn needs_view(&self, scene: Scene<'_>, ends: (usize, usize), envelope: &Envelope) -> bool {
        self.awaited(scene, ends, envelope).is_some()
    }

    /// How far a node has come, and the message, if that is of the leader that it follows.
    fn awaited(
        &self,
        scene: Scene<'_>,
        (from, to): (usize, usize),
        envelope: &Envelope,
    ) -> Option<(Rejoining, OfLeader)> {
        let rejoining = self.nodes[to]?;
        let message = OfLeader::of(&envelope.message).filter(|_| !scene.is_foreign(envelope))?;
        let raft = scene.cluster.nodes[to].running()?.replica.raft();
        let follows = (raft.leader(), raft.term()) == (Some(scene.cluster.members[from]), message.term);
        follows.then_some((rejoining, message))
    }

    /// A node has handled a message.
    fn check_rejoining(
        &mut self,
        scene: Scene<'_>,
        notes: &mut Notes<'_>,
        (from, to): (usize, usize),
        envelope: &Envelope,
    ) -> Result<(), Breach> {
        let Some((rejoining, message)) = self.awaited(scene, (from, to), envelope) else { return Ok(()) };
        // A late message may be of a leader that is gone.
        let is_named = scene.cluster.nodes[from].running().is_some_and(|leader| {
            let raft = leader.replica.raft();
            (leader.leads, raft.term()) == (true, message.term)
                && raft.configuration().names(scene.cluster.members[to])
        });
        let (term, since, end) = (message.term, scene.env.now, scene.end_of(to));
        let next = match (rejoining, message.kind) {
            _ if !is_named || self.is_too_long[from] => None,
            (Rejoining::Started, Kind::Heartbeat) if since <= self.healed + scene.env.round_trip() / 2 => {
                Some(rejoining)
            }
            (Rejoining::Follows { term: before, .. }, _) if before != term => None,
            (Rejoining::Follows { since: before, end: had, .. }, kind) => {
                let is_held_up = is_held_up(scene, from) || self.awaits_old_read(scene, from);
                if !is_copying(scene, from) && !is_held_up {
                    check_unfed(scene, to, since - before)?;
                }
                let is_fed = kind == Kind::Piece || end != had;
                notes.tally_many(Tally::Rejoined, is_fed.into());
                // A probe that brings nothing is a step too.
                let since = if kind == Kind::Heartbeat && !is_held_up { before } else { since };
                (!is_fed).then_some(Rejoining::Follows { term, since, end })
            }
            (Rejoining::Started, Kind::Heartbeat) => {
                let is_in_core = scene.reachable() >> from & scene.reachable() >> to & 1 == 1;
                (is_in_core && end < scene.commit_of(from)).then_some(Rejoining::Follows { term, since, end })
            }
            (Rejoining::Started, Kind::Append | Kind::Piece) => None,
        };
        self.nodes[to] = next;
        Ok(())
    }
}

/// What is demanded of a process that starts now.
fn rejoining(scene: Scene<'_>) -> Option<Rejoining> {
    let network = &scene.env.setup.network;
    let is_clean = network.noise == Noise::default() && network.bytes_per_second == 0;
    (scene.env.is_healed() && is_clean).then_some(Rejoining::Started)
}

/// Whether a node writes a copy of its state on disk.
fn is_copying(scene: Scene<'_>, node: usize) -> bool {
    let on_disk = scene.cluster.nodes[node].running().filter(|running| running.replica.is_on_disk());
    on_disk.and_then(|running| running.writing.as_ref()).is_some_and(|it| it.written.meta().length > 0)
}

/// Whether a node can't begin a copy of its state on disk: the state is damaged, the disk is full, or a slow call from before the
/// healing has not returned. Other rules bound these.
fn is_held_up(scene: Scene<'_>, node: usize) -> bool {
    let running = scene.cluster.nodes[node].running();
    running.is_some_and(|running| {
        running.replica.is_on_disk()
            && (running.has_slow_work() || running.replica.is_damaged() || running.put_off.is_some())
    })
}

fn check_unfed(scene: Scene<'_>, node: usize, waited: u64) -> Result<(), Breach> {
    let (disk, settings) = (&scene.env.setup.disk, &scene.env.setup.settings);
    let longest =
        settings.append_bytes_max.max(settings.chunk_bytes_max).max(scene.env.setup.entry_bytes_max());
    let bound = scene.cycle() + 32 * (disk.sync_latency + disk.read_latency) + scene.slow_start(longest);
    if waited <= bound {
        return Ok(());
    }
    let what = format!(
        "n{} has started and follows, and has waited {waited} us for the entries that it lacks; {bound} us will do",
        node + 1
    );
    Err(Breach::new(FailureKind::Liveness, "slow-start", what))
}
