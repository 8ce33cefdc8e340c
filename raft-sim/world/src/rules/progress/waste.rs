//! Checks for work that is certainly needless, and measures the rest.
//!
//! The messages, the entries that are sent again and the bytes that full links drop are only measured, because no formula bounds them
//! in every deployment. The fixed plans of `cargo xtask speed` guard them.
//!
//! | what | where | the bound |
//! |---|---|---|
//! | digests of states | without a fault | one from each node to each other one, and one request, every `digest_every` entries and in each round; see `comparisons_max` |
//! | bytes read again | always | one batch for each read after the first: the end of a read can cut a batch |
//! | snapshots | always | none for a follower that has acknowledged, to this leader in this term, all entries of the snapshot, unless it asked for one |

use raft_core::message::{Envelope, Message};
use raft_core::{Boot, Index, Loaded, LogId, Raft, Term};
use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::sorted::Map;

use crate::cluster::Scene;
use crate::counts;
use crate::measures::Measure;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;
use crate::rules::reads::Reads;

/// The measures count this many retransmissions of each byte as 100 %.
const REPEATS_MAX: u64 = 3;

/// The messages from one node to another in a term.
#[derive(Clone, Copy, Debug, Default)]
struct Link {
    term: Term,
    /// The number of terms in which the sender led.
    offices: u64,
    /// The receiver's boot in its last answer, and its match index in this boot.
    boot: Boot,
    matched: Index,
    /// The index that a snapshot must reach for which the receiver asked, because its state is damaged. 0: it asked for none.
    asked: Index,
    /// The last entry that was sent.
    sent: Index,
    /// The last entry of the snapshot that the receiver is receiving.
    snapshot: LogId,
}

impl Link {
    /// What the sender knew of the receiver is of no use any more.
    fn forget(&mut self) {
        *self = Link { term: self.term, offices: self.offices, ..Link::default() };
    }
}

/// The messages in a cluster so far.
#[derive(Clone, Debug, Default)]
pub(crate) struct Waste {
    links: Map<(usize, usize), Link>,
    /// Bytes of entries that were sent for the first time in their term, and bytes that were sent again.
    fresh: u64,
    again: u64,
    messages: u64,
    digests: u64,
    requests: u64,
    /// Snapshots that a leader began to send to a follower.
    transfers: u64,
}

impl Waste {
    fn link(&mut self, from: usize, to: usize, term: Term) -> Option<&mut Link> {
        let link = self.links.entry((from, to)).or_default();
        if link.term < term {
            *link = Link { term, offices: link.offices + 1, ..Link::default() };
        }
        (link.term == term).then_some(link)
    }

    /// A node sends a message.
    fn sent(&mut self, from: usize, to: usize, envelope: &Envelope) -> Result<(), String> {
        if let Message::SnapshotChunk(chunk) = &envelope.message {
            let Some(link) = self.link(from, to, chunk.term) else { return Ok(()) };
            let (last, matched) = (chunk.snapshot.last, link.matched);
            let is_asked = link.asked > Index(0) && last.index >= link.asked;
            if matched >= last.index && !is_asked {
                let sends = format!("n{} sends n{} a snapshot of {last}", from + 1, to + 1);
                return Err(format!("{sends}, and was told that it holds all through {matched}"));
            }
            if link.snapshot != last {
                link.snapshot = last;
                self.transfers += 1;
            }
            return Ok(());
        }
        let is_digest = matches!(envelope.message, Message::StateDigest(_) | Message::DigestRequest(_));
        self.digests += u64::from(is_digest);
        self.messages +=
            u64::from(!is_digest && !matches!(envelope.message, Message::SnapshotChunkAnswer(_)));
        if let Message::Append(append) = &envelope.message
            && let Some(link) = self.link(from, to, append.term)
        {
            let known = link.sent;
            link.sent = append.entries.last().map_or(known, |last| last.index.max(known));
            for entry in append.entries.iter() {
                let bytes = if entry.index > known { &mut self.fresh } else { &mut self.again };
                *bytes += entry.size();
            }
        }
        Ok(())
    }

    /// A leader knows nothing of a former member, but it may still send it a snapshot that it asked for.
    fn removed(&mut self, leader: usize, node: usize) {
        let Some(link) = self.links.get_mut(&(leader, node)) else { return };
        let asked = link.asked;
        link.forget();
        link.asked = asked;
    }

    /// A node lost its disk, and is a new member.
    fn replaced(&mut self, node: usize) {
        let links = self.links.iter_mut().filter(|((from, to), _)| *from == node || *to == node);
        links.for_each(|(_, link)| link.forget());
    }

    /// A leader received a message from a follower.
    fn took(&mut self, from: usize, to: usize, envelope: &Envelope) {
        let Some(link) = self.links.get_mut(&(to, from)) else { return };
        let is_current = envelope.message.term() == link.term && envelope.from_boot >= link.boot;
        // Entries that an earlier boot held may be lost.
        if link.boot < envelope.from_boot {
            (link.boot, link.matched) = (envelope.from_boot, Index(0));
        }
        if let Message::SnapshotRequest(request) = &envelope.message
            && request.term == link.term
        {
            // A process that has ended takes no request of its successor back.
            if is_current || link.asked == Index(0) {
                link.asked = request.least;
            }
        }
        if let Message::AppendAcknowledgement(answer) = &envelope.message
            && (link.term, link.boot) == (answer.term, envelope.from_boot)
        {
            link.matched = link.matched.max(answer.matched);
        }
    }
}

/// The most messages in a run without a fault, with this many nodes. Messages of snapshots do not count.
///
/// - A heartbeat and its answer for each peer and interval.
/// - For an entry and a peer: the append, the acknowledgement and the commit notice; as many again for late messages, and two for
///   a reported gap.
/// - For a request at a follower: the question, the answer and the round that the question starts; as many again for late
///   messages.
/// - An election: a vote and a pre-vote with their answers, of every node, a few times.
fn messages_max(nodes: u64, rounds: u64, entries: u64, requests: u64) -> u64 {
    let peers = nodes - 1;
    peers * (2 * rounds + 8 * entries + 4 * requests) + 4 * requests + 16 * nodes * nodes
}

impl Waste {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        notes: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Sent { node, envelope } => {
                if let Some(to) = scene.node_of(envelope.to) {
                    self.sent(node, to, envelope).map_err(wasted)?;
                }
            }
            Fact::Arrives { from, node, envelope } => self.note_took(scene, from, node, envelope),
            Fact::Asked { .. } => self.requests += 1,
            Fact::Removed { node, member } => self.removed(node, member),
            Fact::Replaced { node } => self.replaced(node),
            Fact::Loaded { node, loaded, .. } if is_empty(loaded) => {
                return Err(wasted(format!("n{} read nothing from its disk", node + 1)));
            }
            Fact::Loaded { node, reads, .. } => check_reads(scene, notes, node, reads)?,
            Fact::Founded => *self = Waste::default(),
            Fact::Finished => self.finish_waste(scene, notes)?,
            _ => {}
        }
        Ok(())
    }

    /// A node handled a message.
    fn note_took(&mut self, scene: Scene<'_>, from: usize, to: usize, envelope: &Envelope) {
        // A leader refuses the requests of an incarnation that its configuration has replaced.
        let replaces = |raft: &Raft| {
            let present = raft.configuration();
            !present.names(envelope.from) && present.member(envelope.from.id).is_some()
        };
        let is_request = matches!(envelope.message, Message::SnapshotRequest(_));
        if is_request && scene.raft(to).is_some_and(replaces) {
            return;
        }
        self.took(from, to, envelope);
        // What a removed server acknowledges is forgotten too, by the time it is added again.
        let is_removed = |raft: &Raft| !raft.configuration().names(envelope.from);
        if matches!(envelope.message, Message::AppendAcknowledgement(_))
            && scene.raft(to).is_some_and(is_removed)
        {
            self.removed(to, from);
        }
    }

    /// Measures the bytes that did not fit into links. A new leader does not know how much a link takes, and sends a window at
    /// once.
    fn measure_overflows(&self, scene: Scene<'_>, notes: &mut Notes<'_>) {
        let settings = &scene.env.setup.settings;
        let burst = settings.window_bytes_max;
        for (ends, passed, overflowed) in
            scene.env.network.overflows().filter(|(.., overflowed)| *overflowed > 0)
        {
            let offices = self.links.get(&ends).map_or(0, |link| link.offices);
            let allowed = REPEATS_MAX * (passed + offices.max(1) * burst);
            notes.measure(Measure::Overflow, overflowed * 100 / allowed);
        }
    }

    /// The run is over.
    fn finish_waste(&mut self, scene: Scene<'_>, notes: &mut Notes<'_>) -> Result<(), Breach> {
        self.measure_overflows(scene, notes);
        let installed = scene.env.counts.get(counts::SNAPSHOTS_INSTALLED);
        if self.transfers > 0 {
            notes.measure(Measure::Transfers, self.transfers * 100 / installed.max(1));
        }
        if !scene.is_faultless() {
            return Ok(());
        }
        let Waste { fresh, again, messages, digests, requests, .. } = *self;
        let rounds = scene.env.now / scene.env.setup.settings.heartbeat_interval + 1;
        let entries = scene.cluster.oracles.committed().0;
        let allowed = messages_max(scene.cluster.nodes.len() as u64, rounds, entries, requests);
        notes.measure(Measure::EntriesAgain, again * 100 / (REPEATS_MAX * fresh).max(1));
        notes.measure(Measure::Messages, messages * 100 / allowed);
        let nodes = scene.cluster.nodes.len() as u64;
        let taken = comparisons_max(scene, entries);
        if digests > taken * (nodes + 2) * (nodes - 1) {
            return Err(wasted(format!("{digests} digests were sent, and {nodes} nodes took {taken} each")));
        }
        Ok(())
    }
}

/// How often the members may have compared their states in a run without a fault.
fn comparisons_max(scene: Scene<'_>, entries: u64) -> u64 {
    let settings = &scene.env.setup.settings;
    let Some(by_entries) = entries.checked_div(settings.digest_every) else { return 0 };
    let by_time = scene.env.now / settings.comparison_interval(1) + 1;
    // A cluster compares each time that it falls quiet after a write, and each follower may ask for one more round.
    let rounds = by_time + if settings.quiescence { entries } else { 0 };
    by_entries + rounds * scene.cluster.nodes.len() as u64
}

/// A load is done.
fn check_reads(scene: Scene<'_>, notes: &mut Notes<'_>, node: usize, reads: &Reads) -> Result<(), Breach> {
    // A batch can exceed its limit by one append or entry. On the disk, each sector has a mark.
    let settings = &scene.env.setup.settings;
    let batch = settings.batch_bytes_max
        + settings.append_bytes_max
        + 2 * scene.env.setup.load.padding
        + 4_096 * scene.env.setup.scale;
    let batch = batch * 512 / 508 + 1_024;
    let allowed = reads.count.saturating_sub(1) * batch;
    let again = reads.again();
    if reads.count > 1 {
        notes.measure(Measure::ReadAgain, again * 100 / allowed.max(1));
    }
    if again <= allowed {
        return Ok(());
    }
    let what = format!("n{} read {again} bytes twice in {} reads of one load", node + 1, reads.count);
    Err(wasted(what))
}

fn is_empty(loaded: &Loaded) -> bool {
    match loaded {
        Loaded::Entries(entries) => entries.is_empty(),
        Loaded::Chunk(bytes) => bytes.is_empty(),
        Loaded::Gone | Loaded::Damaged => false,
    }
}

fn wasted(what: String) -> Breach {
    Breach::new(FailureKind::Liveness, "waste", what)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use raft_core::message::{
        Append, AppendAcknowledgement, FollowerState, HeartbeatAnswer, SnapshotChunk, SnapshotRequest,
    };
    use raft_core::snapshot::SnapshotMeta;
    use raft_core::{
        ClusterId, Configuration, Entry, Epoch, FeatureLevel, Incarnation, LogId, Member, NodeId, Payload,
        Round,
    };

    use super::*;

    fn envelope(message: Message) -> Envelope {
        let member = |id| Member { id: NodeId(id), incarnation: Incarnation(1) };
        Envelope {
            cluster: ClusterId(1),
            epoch: Epoch(0),
            from: member(1),
            to: member(2),
            from_boot: Boot(1),
            to_boot: Boot(1),
            message,
        }
    }

    fn append(through: u64) -> Message {
        let entry = |index| Entry { term: Term(3), index: Index(index), payload: Payload::Noop };
        let entries: Vec<Entry> = (1..=through).map(entry).collect();
        let (term, round, previous, commit) = (Term(3), Round(1), LogId::default(), Index(0));
        Message::Append(Append { term, round, previous, entries: entries.into(), commit })
    }

    fn piece(last: u64) -> Message {
        let last = LogId { term: Term(2), index: Index(last) };
        let configuration = Configuration::default();
        let snapshot = Box::new(SnapshotMeta { last, configuration, length: 0, digest: 0 });
        let (term, round, offset, bytes) = (Term(3), Round(1), 0, Bytes::new());
        Message::SnapshotChunk(SnapshotChunk { term, round, snapshot, offset, bytes })
    }

    #[test]
    fn entries_that_were_sent_before_are_told_apart() {
        let mut waste = Waste::default();
        waste.sent(0, 1, &envelope(append(2))).unwrap();
        assert_eq!(waste.again, 0);
        let once = waste.fresh / 2;
        waste.sent(0, 1, &envelope(append(3))).unwrap();
        waste.sent(0, 2, &envelope(append(1))).unwrap();
        assert_eq!((waste.fresh, waste.again), (4 * once, 2 * once));
    }

    #[test]
    fn a_snapshot_for_a_follower_that_holds_its_entries_is_caught() {
        let mut waste = Waste::default();
        let holds = AppendAcknowledgement {
            term: Term(3),
            round: Round(1),
            matched: Index(7),
            follower: FollowerState { feature_level: FeatureLevel::LATEST, ..FollowerState::default() },
        };
        let holds = envelope(Message::AppendAcknowledgement(holds));
        waste.sent(0, 1, &envelope(piece(7))).expect("nothing is known of the follower");
        waste.took(1, 0, &holds);
        waste.sent(0, 1, &envelope(piece(8))).expect("it lacks an entry");
        assert!(waste.sent(0, 1, &envelope(piece(7))).is_err());
        waste.took(1, 0, &Envelope { from_boot: Boot(2), ..holds });
        waste.sent(0, 2, &envelope(piece(7))).expect("another follower");
        let young = Envelope {
            from_boot: Boot(3),
            ..envelope(Message::HeartbeatAnswer(HeartbeatAnswer {
                term: Term(3),
                round: Round(1),
                is_quiet: false,
                follower: FollowerState { feature_level: FeatureLevel::LATEST, ..FollowerState::default() },
            }))
        };
        waste.took(1, 0, &young);
        waste.sent(0, 1, &envelope(piece(7))).expect("what another boot held may be gone");
    }

    #[test]
    fn a_follower_may_ask_for_a_snapshot_that_its_log_does_not_need() {
        let mut waste = Waste::default();
        let holds = AppendAcknowledgement {
            term: Term(3),
            round: Round(1),
            matched: Index(9),
            follower: FollowerState { feature_level: FeatureLevel::LATEST, ..FollowerState::default() },
        };
        let asks = |least| Message::SnapshotRequest(SnapshotRequest { term: Term(3), least: Index(least) });
        waste.sent(0, 1, &envelope(append(0))).expect("a probe");
        waste.took(1, 0, &envelope(Message::AppendAcknowledgement(holds)));
        waste.took(1, 0, &envelope(asks(7)));
        waste.sent(0, 1, &envelope(piece(7))).expect("it asked for this one");
        assert!(waste.sent(0, 1, &envelope(piece(6))).is_err(), "it has applied more");
        waste.took(1, 0, &Envelope { from_boot: Boot(0), ..envelope(asks(0)) });
        waste.sent(0, 1, &envelope(piece(7))).expect("only an earlier process has needed none");
        waste.took(1, 0, &envelope(asks(0)));
        assert!(waste.sent(0, 1, &envelope(piece(7))).is_err(), "it needs none any more");
    }

    #[test]
    fn a_run_has_a_bound_on_its_messages() {
        assert_eq!(messages_max(1, 100, 100, 100), 416, "a sole voter sends none");
        assert_eq!(messages_max(3, 10, 5, 2), 2 * (20 + 40 + 8) + 8 + 144);
    }
}
