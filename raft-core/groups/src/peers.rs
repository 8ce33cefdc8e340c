//! The other nodes: one link to each, and whether it is present.
//!
//! A node is *present* while it is heard, says that it hears this one, and both disks work. No message of a group goes to an absent node,
//! or is taken from one. So each such fault looks like a dead node, and no late message makes a follower trust one again.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;
use core::ops::Range;

use raft_core::message::{Envelope, Message};
use raft_core::shared::{EntryRange, SharedLink, append_envelope, append_envelope_with};
use raft_core::wire::{LinkFigures, WireError};
use raft_core::{
    ClusterId, Configuration, Epoch, FeatureLevel, Incarnation, Index, Instant, LogId, Member, NodeId, Span,
    Term,
};
use serde::{Deserialize, Serialize};

use crate::action::GroupId;
use crate::backlog::Backlog;
use crate::error::EnterRefusal;
use crate::heartbeats::{Beat, Heartbeats};
use crate::options::Options;
use crate::record;

/// The kinds of records on a link. Others are skipped.
const PING: u8 = 1;
const NOTE: u8 = 2;
const ENVELOPE: u8 = 3;
/// A note between the services of two replicas, such as a request to change a member.
const SERVICE: u8 = 4;
/// The question before a forced bootstrap, and its answer.
const SURVEY: u8 = 5;
const REPORT: u8 = 6;
/// The lanes. Heartbeats, votes and answers are in one too: those of ten thousand groups need a congestion window.
const ENTRIES: usize = 0;
const SNAPSHOTS: usize = 1;
const CONTROL: usize = 2;
/// The records of a round are one message of their link, until it has so many bytes.
const BUNDLE_BYTES: usize = 16 << 10;
/// What each direction of a link holds, beside four of the longest messages.
const LINK_BYTES: usize = 32 << 20;
/// On average, one ping leaves in this time for all silent peers together. The kernel keeps the datagrams for a dead machine in the socket's
/// send buffer for seconds, so pings to a dozen of them would leave no space for the healthy peers.
const SILENT_PING_EVERY: Span = Span::from_millis(25);

/// What a node tells each other one in each heartbeat interval.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ping {
    /// Its disk works, and it hears the receiver.
    pub(crate) is_well: bool,
    /// It has more for the receiver than their link carries in a third of an election timeout.
    pub(crate) is_congested: bool,
    pub(crate) takes_leaders: bool,
    /// How many groups it leads.
    pub(crate) leaders: u64,
    /// The latest feature level that it knows; none until it was heard.
    pub(crate) level: Option<FeatureLevel>,
    pub(crate) has_low_disk: bool,
    /// Its disk or a state machine has lately taken so long that it would be a poor leader.
    pub(crate) is_slow: bool,
}

/// What a node says of its own replica of a group.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Note {
    /// It has none with this number.
    Missing,
    /// It has found no leader since its start, or has led and ended. A quiet group would not notice.
    Leaderless,
    /// It wants to be a voter.
    Ask(Ask),
    /// It leads, and answers the call with this number.
    Answer(u64, Answer),
    /// It no longer wants to be a voter.
    Withdraw,
    /// Its configuration does not name the replica that has said [`Note::Leaderless`].
    Stranger,
    /// It is a founder of the group, and runs for the first time.
    Founder { wants_greeting: bool },
}

/// The request of a newcomer: see `groups/entering.rs`.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Ask {
    /// A random number for each call of `enter`.
    pub(crate) call: u64,
    pub(crate) instead_of: Option<NodeId>,
    pub(crate) initial_digest: Option<u64>,
    /// That of the last answer.
    pub(crate) basis: Option<Basis>,
}

/// What a leader says to an [`Ask`].
pub(crate) type Answer = Result<Basis, EnterRefusal>;

/// A leader's statement that a call of `enter` had not taken effect by its commit index.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Basis {
    pub(crate) commit: Index,
    pub(crate) term: Term,
    /// By the leader's clock.
    pub(crate) issued: Instant,
}

/// What a node says of its replica to a node that wants to force a bootstrap: see `groups/survey.rs`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReplicaReport {
    pub(crate) member: Member,
    /// It follows a leader that is present. Or a majority is present, and the replica leads or an election may be under way.
    pub(crate) has_leader: bool,
    /// Its log is neither damaged nor a file copy. If it is stopped, a restart is enough.
    pub(crate) can_vote: bool,
    /// It has recently started, lost its leader, or seen a node come or go.
    pub(crate) is_unsettled: bool,
    /// The end of its log, and the last configuration there.
    pub(crate) last: (Epoch, LogId),
    pub(crate) configuration: Configuration,
}

/// A record that is no Raft message and no ping.
#[derive(Debug)]
pub(crate) enum NodeNote {
    /// Both have the number of the survey.
    Survey(GroupId, u64),
    Report(GroupId, u64, Option<Box<ReplicaReport>>),
    Replica(GroupId, Incarnation, Note),
    /// With the incarnations of the sender and of the receiver.
    Service(GroupId, [Incarnation; 2], Vec<u8>),
}

#[derive(Debug)]
struct Peer {
    id: NodeId,
    link: SharedLink,
    bundles: [Vec<u8>; SharedLink::LANES],
    heard: Option<Instant>,
    /// While it is silent, it gets no ping before this time. A peer that starts pings first, and is answered at once.
    ping_at: Instant,
    /// Its last ping, and the last one to it.
    said: Ping,
    told: Ping,
    is_present: bool,
    /// What has entered the queue of the link so far; and that sum at an earlier ping, until those are acknowledged.
    pushed: u64,
    mark: (Instant, u64),
    backlog: Backlog,
    /// `pushed` after the last record of the backlog that has entered the link.
    released: u64,
    heartbeats: Heartbeats,
    /// One of its messages was found to be invalid after its datagram was handled.
    error: Option<WireError>,
}

#[derive(Debug, Default)]
pub(crate) struct Peers {
    peers: Vec<Peer>,
    /// A new list for each change.
    pub(crate) present: Arc<[NodeId]>,
    own: Ping,
    timeout: Span,
    datagram_bytes_max: usize,
    message_bytes_max: usize,
    datagram: Vec<u8>,
    /// The peer that is polled first.
    turn: usize,
    pub(crate) messages_sent: u64,
    /// As of the last ping: the link to a present node is, in either direction.
    pub(crate) is_congested: bool,
    /// As of the last ping: the disk of a present node is low.
    pub(crate) has_low_disk: bool,
}

impl Peers {
    pub(crate) fn new(options: &Options) -> Peers {
        Peers {
            own: Ping { is_well: true, level: Some(options.replica.raft.feature_level), ..Ping::default() },
            timeout: options.replica.raft.election_timeout,
            datagram_bytes_max: options.datagram_bytes_max,
            message_bytes_max: 2 * options.message_bytes() as usize + 4 * BUNDLE_BYTES,
            ..Peers::default()
        }
    }

    pub(crate) fn set(&mut self, nodes: &[NodeId], draw: &mut dyn FnMut() -> u64) {
        self.peers.retain(|peer| nodes.contains(&peer.id));
        for id in nodes.iter().copied() {
            if self.peers.iter().all(|peer| peer.id != id) {
                let longest = self.message_bytes_max;
                let link =
                    SharedLink::new(draw(), self.datagram_bytes_max, longest, LINK_BYTES + 4 * longest);
                self.peers.push(Peer {
                    id,
                    link,
                    bundles: Default::default(),
                    heard: None,
                    ping_at: Instant(0),
                    said: Ping::default(),
                    told: Ping::default(),
                    is_present: false,
                    pushed: 0,
                    mark: (Instant(0), 0),
                    backlog: Backlog::default(),
                    released: 0,
                    heartbeats: Heartbeats::default(),
                    error: None,
                });
            }
        }
    }

    /// Pings all peers, and forgets those that are silent.
    pub(crate) fn ping(&mut self, now: Instant, own: Ping) {
        (self.own, self.is_congested) = (own, false);
        self.has_low_disk = self.peers.iter().any(|peer| peer.is_present && peer.said.has_low_disk);
        let silent = self.peers.iter().filter(|peer| peer.heard.is_none()).count() as u64;
        for peer in &mut self.peers {
            if peer.heard.is_none() && now < peer.ping_at {
                continue;
            }
            peer.ping_at = now.plus(Span(silent * SILENT_PING_EVERY.0));
            peer.heard.take_if(|heard| now.since(*heard) >= self.timeout);
            if !peer.is_present {
                peer.backlog = Backlog::default();
                peer.heartbeats.forget();
            }
            let is_congested = peer.review_queue(now, self.timeout.0 / 3);
            self.is_congested |= peer.is_present && (is_congested || peer.said.is_congested);
            peer.ping(Ping { is_congested, ..own });
        }
    }

    /// Returns whether other nodes are present than before.
    pub(crate) fn review(&mut self) -> bool {
        self.peers.iter_mut().for_each(|peer| peer.is_present = peer.said.is_well && peer.told.is_well);
        let present = || self.peers.iter().filter(|peer| peer.is_present).map(|peer| peer.id);
        let has_changed = !present().eq(self.present.iter().copied());
        if has_changed {
            self.present = present().collect();
        }
        has_changed
    }

    /// Gives `arrived` the bundles that the datagram completes, except pings. A stranger's is dropped.
    pub(crate) fn handle_datagram(
        &mut self,
        now: Instant,
        from: NodeId,
        datagram: &[u8],
        arrived: &mut dyn FnMut(Vec<u8>) -> Result<(), WireError>,
    ) -> Result<(), WireError> {
        let Some(peer) = self.peers.iter_mut().find(|peer| peer.id == from) else { return Ok(()) };
        let mut result = peer.error.take().map_or(Ok(()), Err);
        let mut arrived = |bundle: Cow<'_, [u8]>| {
            result = result.and(match record::split(&bundle) {
                Some((PING, body, [])) => decode(body).map(|ping| peer.said = ping),
                Some(_) | None => arrived(bundle.into_owned()),
            })
        };
        peer.link.handle_datagram(now, datagram, self.message_bytes_max, &mut arrived)?;
        if peer.heard.replace(now).is_none() {
            peer.ping(self.own);
        }
        result
    }

    pub(crate) fn note_error(&mut self, from: NodeId, error: WireError) {
        self.peers.iter_mut().filter(|peer| peer.id == from).for_each(|peer| peer.error = Some(error));
    }

    /// Sends an append with these entries in place of its own.
    #[inline]
    pub(crate) fn send_append<'a>(&mut self, envelope: &Envelope, entries: impl EntryRange<'a>) {
        let write = |out: &mut Vec<u8>| append_envelope_with(envelope, entries, out);
        self.push(envelope.to.id, envelope.cluster, ENTRIES, ENVELOPE, write);
    }

    #[allow(clippy::wildcard_enum_match_arm, reason = "all others are short")]
    pub(crate) fn send(&mut self, envelope: &Envelope) {
        let lane = match envelope.message {
            Message::Append(_) | Message::Forward(_) => ENTRIES,
            Message::SnapshotChunk(_) => SNAPSHOTS,
            _ => CONTROL,
        };
        let (to, write) = (envelope.to.id, |out: &mut Vec<u8>| append_envelope(envelope, out));
        let held = Beat::of(envelope).and_then(|beat| {
            self.peers.iter_mut().find(|peer| peer.id == to && peer.is_present)?.heartbeats.hold(beat)
        });
        match held {
            Some(record) => {
                record::push(record, ENVELOPE, write);
                self.messages_sent += 1;
            }
            None => self.push(to, envelope.cluster, lane, ENVELOPE, write),
        }
    }

    pub(crate) fn send_note(&mut self, to: NodeId, group: GroupId, own: Incarnation, note: Note) {
        self.push(to, group, CONTROL, NOTE, |out| record::encode(&(group, own, note), out));
    }

    pub(crate) fn send_service_note(&mut self, group: GroupId, own: Incarnation, to: Member, note: &[u8]) {
        self.push(to.id, group, CONTROL, SERVICE, |out| {
            record::encode(&(group, [own, to.incarnation], note), out)
        });
    }

    pub(crate) fn send_survey(&mut self, to: NodeId, group: GroupId, number: u64) {
        self.push(to, group, CONTROL, SURVEY, |out| record::encode(&(group, number), out));
    }

    pub(crate) fn send_report(
        &mut self,
        to: NodeId,
        group: GroupId,
        number: u64,
        report: Option<&ReplicaReport>,
    ) {
        self.push(to, group, CONTROL, REPORT, |out| record::encode(&(group, number, report), out));
    }

    pub(crate) fn send_note_to_all(&mut self, group: GroupId, own: Incarnation, note: Note) {
        Arc::clone(&self.present).iter().for_each(|to| self.send_note(*to, group, own, note));
    }

    fn push(&mut self, to: NodeId, group: GroupId, lane: usize, kind: u8, write: impl FnOnce(&mut Vec<u8>)) {
        let Some(peer) = self.peers.iter_mut().find(|peer| peer.id == to && peer.is_present) else { return };
        self.messages_sent += 1;
        let start = peer.bundles[lane].len();
        record::push(&mut peer.bundles[lane], kind, write);
        if lane == ENTRIES && (peer.bundles[lane].len() - start >= BUNDLE_BYTES || peer.backlog.has(group)) {
            let record = peer.bundles[lane].split_off(start);
            peer.bundles[lane].shrink_to(2 * BUNDLE_BYTES);
            // Like a full link, a full backlog loses the message.
            if peer.backlog.bytes < LINK_BYTES {
                peer.backlog.push(group, record);
            }
        } else {
            peer.end_full_bundle(lane);
        }
    }

    /// The datagrams to one peer follow each other, so that a socket can send them in one call.
    pub(crate) fn poll_transmit(&mut self, now: Instant) -> Option<(NodeId, &[u8])> {
        for _ in 0..self.peers.len() {
            self.turn %= self.peers.len();
            let peer = &mut self.peers[self.turn];
            peer.end_bundles();
            peer.release_heartbeats();
            peer.release_backlog();
            if peer.link.poll_datagram(now, &mut self.datagram) {
                return Some((peer.id, &self.datagram));
            }
            self.turn += 1;
        }
        None
    }

    pub(crate) fn next_tick(&self) -> Option<Instant> {
        self.peers.iter().filter_map(|peer| peer.link.next_tick()).min()
    }

    pub(crate) fn is_low(&self, id: NodeId) -> bool {
        self.peers.iter().any(|peer| peer.id == id && peer.said.has_low_disk)
    }

    /// The nodes that would lead more groups, each with its last ping.
    pub(crate) fn takers(&self) -> impl Iterator<Item = (NodeId, Ping)> {
        let takers = self.peers.iter().filter(|peer| peer.is_present && peer.said.takes_leaders);
        takers.map(|peer| (peer.id, peer.said))
    }

    /// The latest feature level that this node and all peers know. A peer that was not heard since the start does not count.
    pub(crate) fn common_level(&self) -> FeatureLevel {
        let pings = self.peers.iter().map(|peer| &peer.said).chain([&self.own]);
        pings.filter_map(|ping| ping.level).min().unwrap_or_default()
    }

    pub(crate) fn figures(&self) -> impl Iterator<Item = (NodeId, LinkFigures)> {
        self.peers.iter().map(|peer| {
            let mut figures = peer.link.figures();
            figures.queue_bytes += peer.backlog.bytes as u64;
            (peer.id, figures)
        })
    }
}

impl Peer {
    fn enqueue(&mut self, lane: usize, bundle: Vec<u8>) {
        let before = self.link.figures().queue_bytes;
        self.link.send(Some(lane), bundle);
        self.pushed += self.link.figures().queue_bytes.saturating_sub(before);
        if lane == CONTROL {
            self.heartbeats.note_bundle();
        }
    }

    #[inline]
    fn end_full_bundle(&mut self, lane: usize) {
        if self.bundles[lane].len() >= BUNDLE_BYTES {
            let full =
                mem::replace(&mut self.bundles[lane], Vec::with_capacity(BUNDLE_BYTES + BUNDLE_BYTES / 8));
            self.enqueue(lane, full);
        }
    }

    fn end_bundles(&mut self) {
        for lane in 0..SharedLink::LANES {
            if !self.bundles[lane].is_empty() {
                self.enqueue(lane, self.bundles[lane].clone());
                self.bundles[lane].clear();
            }
        }
    }

    fn release_heartbeats(&mut self) {
        let Some(records) = self.heartbeats.release(self.link.unsent(CONTROL)) else { return };
        for record in records {
            self.heartbeats.note_record();
            self.bundles[CONTROL].extend_from_slice(&record);
            self.end_full_bundle(CONTROL);
        }
        self.end_bundles();
    }

    /// Keeps about two windows of the backlog in the link, so that it never runs dry.
    fn release_backlog(&mut self) {
        while self.backlog.bytes > 0 {
            let LinkFigures { queue_bytes, window_bytes, .. } = self.link.figures();
            let acknowledged = self.pushed.saturating_sub(queue_bytes);
            if self.released > acknowledged + 2 * window_bytes {
                return;
            }
            if let Some(record) = self.backlog.pop() {
                self.enqueue(ENTRIES, record);
            }
            self.released = self.pushed;
        }
    }

    /// Whether what waits for the link needs longer than this, or has waited longer. Only the age shows a path that carries less than the
    /// least window in a round trip.
    fn review_queue(&mut self, now: Instant, limit: u64) -> bool {
        let LinkFigures { queue_bytes, window_bytes, round_trip, .. } = self.link.figures();
        if self.mark.1 <= self.pushed.saturating_sub(queue_bytes) {
            self.mark = (now, self.pushed);
        }
        now.since(self.mark.0).0 >= limit + round_trip.0.min(limit)
            || (queue_bytes + self.backlog.bytes as u64).saturating_sub(window_bytes) * round_trip.0
                / window_bytes
                > limit
    }

    fn ping(&mut self, own: Ping) {
        self.told = Ping { is_well: own.is_well && self.heard.is_some(), ..own };
        let mut bytes = Vec::new();
        record::push(&mut bytes, PING, |out| record::encode(&self.told, out));
        self.link.send(None, bytes);
    }
}

/// Decodes the notes of a bundle. `envelope` gets the group and the place of each Raft message.
#[inline]
pub(crate) fn unpack(
    bundle: &[u8],
    notes: &mut Vec<NodeNote>,
    mut envelope: impl FnMut(GroupId, Range<usize>),
) -> Result<(), WireError> {
    let mut rest = bundle;
    while !rest.is_empty() {
        let (kind, body);
        (kind, body, rest) = record::split(rest).ok_or(WireError::Malformed)?;
        if kind == ENVELOPE {
            let (group, end) = (body.first_chunk().ok_or(WireError::Malformed)?, bundle.len() - rest.len());
            envelope(ClusterId(u64::from_le_bytes(*group)), end - body.len()..end);
        } else {
            notes.extend(decode_note(kind, body)?);
        }
    }
    Ok(())
}

fn decode_note(kind: u8, body: &[u8]) -> Result<Option<NodeNote>, WireError> {
    Ok(Some(match kind {
        NOTE => decode(body).map(|(group, incarnation, note)| NodeNote::Replica(group, incarnation, note))?,
        SERVICE => {
            decode(body).map(|(group, incarnations, note)| NodeNote::Service(group, incarnations, note))?
        }
        SURVEY => decode(body).map(|(group, number)| NodeNote::Survey(group, number))?,
        REPORT => decode(body).map(|(group, number, report)| NodeNote::Report(group, number, report))?,
        _ => return Ok(None),
    }))
}

fn decode<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, WireError> {
    record::decode(body).ok_or(WireError::Malformed)
}
