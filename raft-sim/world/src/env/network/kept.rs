//! Datagrams that were sent before and are delivered again later: to a leader that leads once more, or to a node that has a newer
//! snapshot.

use std::collections::VecDeque;

use super::{Network, Outgoing, Packet};
use crate::counts::{self, Counter};
use crate::schedule::kinds;

/// Answers to one node, and commands forwarded to it: the latest ones, and old ones from the time when the node led before.
#[derive(Clone, Debug, Default)]
pub(super) struct Kept {
    votes: VecDeque<KeptDatagram>,
    others: VecDeque<KeptDatagram>,
    forwards: VecDeque<KeptDatagram>,
    old_votes: VecDeque<KeptDatagram>,
    old_others: VecDeque<KeptDatagram>,
    /// The first answers to heartbeats, with their rounds: each leadership counts its rounds from 1.
    rounds: Vec<(u64, KeptDatagram)>,
    old_rounds: Vec<(u64, KeptDatagram)>,
    /// The leader's answers to reads of an earlier boot.
    of_earlier_boot: VecDeque<KeptDatagram>,
}

#[derive(Clone, Debug)]
pub(super) struct KeptDatagram {
    from: usize,
    kind: u8,
    generation: u32,
    message: u32,
    bytes: Vec<u8>,
}

/// How many answers are kept for each node.
const VOTES_KEPT: usize = 16;
const OTHERS_KEPT: usize = 64;
const FORWARDS_KEPT: usize = 32;
const ROUNDS_KEPT: usize = 64;
/// How many datagrams with pieces of snapshots are kept for each node.
pub(super) const PIECES_KEPT: usize = 64;

/// Keeps a datagram. If the queue is full, the oldest datagram is discarded.
pub(super) fn keep(queue: &mut VecDeque<KeptDatagram>, most: usize, out: &Outgoing<'_>) {
    if queue.len() == most {
        queue.pop_front();
    }
    queue.push_back(KeptDatagram::of(out));
}

impl KeptDatagram {
    fn of(out: &Outgoing<'_>) -> KeptDatagram {
        let Outgoing { from, kind, generation, message, bytes, .. } = *out;
        KeptDatagram { from, kind, generation, message, bytes: bytes.to_vec() }
    }
}

impl Kept {
    pub(super) fn add(&mut self, out: &Outgoing<'_>) {
        if out.kind == kinds::HEARTBEAT_ANSWER && self.rounds.len() < ROUNDS_KEPT {
            self.rounds.push((out.round, KeptDatagram::of(out)));
        }
        let (queue, most) = match out.kind {
            kinds::VOTE_ANSWER => (&mut self.votes, VOTES_KEPT),
            kinds::FORWARD => (&mut self.forwards, FORWARDS_KEPT),
            kinds::ACKNOWLEDGEMENT
            | kinds::REJECTION
            | kinds::HEARTBEAT_ANSWER
            | kinds::READ_INDEX_ANSWER
            | kinds::CHUNK_ANSWER => (&mut self.others, OTHERS_KEPT),
            _ => return,
        };
        keep(queue, most, out);
    }

    /// Discards everything from one sender.
    pub(super) fn forget(&mut self, sender: usize) {
        let Kept { votes, others, forwards, old_votes, old_others, rounds, old_rounds, of_earlier_boot } =
            self;
        for queue in [votes, others, forwards, old_votes, old_others, of_earlier_boot] {
            queue.retain(|datagram| datagram.from != sender);
        }
        for list in [rounds, old_rounds] {
            list.retain(|(_, datagram)| datagram.from != sender);
        }
    }
}

impl Network {
    /// The answers that were sent to a node so far become old: they can be delivered again.
    pub(crate) fn age(&mut self, node: usize) {
        if let Some(kept) = self.kept.get_mut(node) {
            kept.old_votes = std::mem::take(&mut kept.votes);
            kept.old_others = std::mem::take(&mut kept.others);
            kept.old_others.append(&mut kept.forwards);
            kept.old_rounds = std::mem::take(&mut kept.rounds);
        }
    }

    /// Discards all answers that are kept for a node.
    pub(crate) fn forget(&mut self, node: usize) {
        if let Some(kept) = self.kept.get_mut(node) {
            *kept = Kept::default();
        }
    }

    /// Delivers old answers to a node again: votes, or all others. Returns their packets.
    pub(crate) fn answer_again(&mut self, to: usize, votes: bool) -> Vec<u32> {
        let Some(kept) = self.kept.get_mut(to) else { return Vec::new() };
        let old = std::mem::take(if votes { &mut kept.old_votes } else { &mut kept.old_others });
        self.deliver_again(to, old, counts::STALE_RESPONSES)
    }

    /// Delivers the old answers to a heartbeat of this round to a node again. Returns their packets.
    pub(crate) fn round_again(&mut self, to: usize, round: u64) -> Vec<u32> {
        let Some(kept) = self.kept.get_mut(to) else { return Vec::new() };
        let old = kept.old_rounds.extract_if(.., |(of, _)| *of == round).map(|(_, old)| old).collect();
        self.deliver_again(to, old, counts::STALE_RESPONSES)
    }

    /// A node restarts. The answers to its reads can be delivered again in its new boot.
    pub(crate) fn note_restart(&mut self, node: usize) {
        if let Some(kept) = self.kept.get_mut(node) {
            let answers = kept.others.iter().filter(|datagram| datagram.kind == kinds::READ_INDEX_ANSWER);
            kept.of_earlier_boot = answers.cloned().collect();
        }
    }

    /// Delivers the leader's answers to reads of an earlier boot of a node. Returns their packets.
    pub(crate) fn earlier_boot_again(&mut self, to: usize) -> Vec<u32> {
        let Some(kept) = self.kept.get_mut(to) else { return Vec::new() };
        let old = std::mem::take(&mut kept.of_earlier_boot);
        self.deliver_again(to, old, counts::STALE_RESPONSES)
    }

    /// Delivers the last pieces of snapshots to a node again, in order. Returns their packets.
    pub(crate) fn snapshot_again(&mut self, to: usize) -> Vec<u32> {
        let Some(pieces) = self.pieces.get_mut(to) else { return Vec::new() };
        let old = std::mem::take(pieces);
        self.deliver_again(to, old, "pieces of a snapshot delivered to a node with a newer one")
    }

    fn deliver_again(&mut self, to: usize, old: VecDeque<KeptDatagram>, effect: Counter) -> Vec<u32> {
        let mut packets = Vec::new();
        for KeptDatagram { from, kind, generation, message, bytes } in old {
            let order = self.links[from * self.nodes + to].sent;
            let held = Some(effect);
            let (from, to) = (from as u8, to as u8);
            let duplicate = true;
            let packet =
                Packet { from, to, kind, generation, order, duplicate, held, message, ..Packet::default() };
            packets.push(self.store(packet, &bytes));
        }
        packets
    }
}
