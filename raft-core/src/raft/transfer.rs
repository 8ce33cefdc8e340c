//! The leader's side of a snapshot transfer (Raft §7, InstallSnapshot). Pieces are sent ahead of their answers.

use alloc::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::rtt::REPEATS_MAX;
use crate::config::Config;
use crate::snapshot::SnapshotMeta;
use crate::types::{Instant, Round, Span};

/// After a peer had no room, the leader pauses the transfer for an election timeout. Each further refusal doubles the pause, this
/// often at most.
const DOUBLINGS_MAX: u32 = 3;

/// A snapshot on its way to one peer. Invariant: received <= next <= length.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Transfer {
    pub(crate) snapshot: SnapshotMeta,
    /// The peer has answered that it holds all bytes before this offset.
    received: u64,
    /// Where the next new piece starts.
    next: u64,
    /// Pieces under way, in order.
    pieces: VecDeque<Piece>,
    /// When a piece was last sent again. Pieces that left before then may have waited at the peer for the lost one, and their answers
    /// do not measure the round trip.
    repeated: Instant,
    /// How often a piece was sent again since the last valid answer.
    vain_repeats: u32,
    /// The oldest piece follows one that had to be sent again, and did not arrive before that repeat did.
    follows_loss: bool,
    /// The last piece was sent at least once. An empty snapshot has one piece, which is empty.
    is_all_sent: bool,
    /// Set while the peer has all pieces and its installation is not confirmed: when the last answer came, or when the leader
    /// last requested one.
    waiting_since: Option<Instant>,
    /// When the first piece left.
    began: Option<Instant>,
    /// The peer has no room for the snapshot: nothing is sent before this time.
    paused_until: Option<Instant>,
    /// How often the peer had no room for this snapshot or for earlier ones, up to [`DOUBLINGS_MAX`].
    refusals: u32,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Piece {
    start: u64,
    end: u64,
    at: Instant,
    /// The round in its first copy.
    round: Round,
    is_repeat: bool,
    is_lost: bool,
}

impl Transfer {
    pub(crate) fn new(snapshot: SnapshotMeta) -> Transfer {
        Transfer {
            snapshot,
            received: 0,
            next: 0,
            pieces: VecDeque::new(),
            repeated: Instant(0),
            vain_repeats: 0,
            follows_loss: false,
            is_all_sent: false,
            waiting_since: None,
            began: None,
            paused_until: None,
            refusals: 0,
        }
    }

    /// Restarts the transfer, with the same snapshot or a newer one. The number of refusals stays.
    pub(crate) fn restart(&mut self, snapshot: SnapshotMeta) {
        *self = Transfer { refusals: self.refusals, ..Transfer::new(snapshot) };
    }

    /// The offset of the next piece to send, and its length, `bytes_max` at most; none while the window is full or all pieces are
    /// under way.
    pub(crate) fn wants(&self, config: &Config, bytes_max: u64) -> Option<(u64, u64)> {
        if self.paused_until.is_some() {
            return None;
        }
        if let Some(lost) = self.pieces.iter().find(|piece| piece.is_lost) {
            return Some((lost.start, bytes_max.min(lost.end - lost.start)));
        }
        let is_done = self.next == self.snapshot.length && self.is_all_sent;
        if is_done || self.pieces.len() >= config.chunks_in_flight_max {
            return None;
        }
        Some((self.next, bytes_max.min(self.snapshot.length - self.next)))
    }

    /// The peer is silent, and gets nothing for a while. That time is no part of the try: see [`Transfer::handle_no_room`].
    pub(crate) fn interrupt(&mut self) {
        self.began = None;
    }

    /// Notes that a piece leaves, and returns its round. A repeat has that of the first copy: if both are the same bytes, the
    /// receiver joins their datagrams (`wire.rs`).
    pub(crate) fn sent(&mut self, start: u64, bytes: u64, round: Round, at: Instant) -> Round {
        self.began.get_or_insert(at);
        let mut piece = Piece { start, end: start + bytes, at, round, is_repeat: false, is_lost: false };
        match self.pieces.iter().position(|piece| piece.start == start) {
            Some(place) => {
                self.repeated = at;
                (piece.round, piece.is_repeat) = (self.pieces[place].round, true);
                let known = core::mem::replace(&mut self.pieces[place], piece);
                // The repeat may carry only the first part of the lost piece. The rest still counts as lost.
                if piece.end < known.end {
                    self.pieces.insert(place + 1, Piece { start: piece.end, ..known });
                }
            }
            None => {
                self.pieces.push_back(piece);
                self.next = piece.end;
                self.is_all_sent |= piece.end == self.snapshot.length;
            }
        }
        piece.round
    }

    /// The peer holds all bytes before `received`. A late answer changes nothing. If `received` falls and `is_restart` is set,
    /// the peer has started again, and so does the transfer. Returns the bytes of the newest answered piece, and how long it took if
    /// that is known.
    pub(crate) fn handle_answer(
        &mut self,
        received: u64,
        is_restart: bool,
        now: Instant,
    ) -> Option<(Option<Span>, u64)> {
        if received > self.snapshot.length || self.paused_until.is_some() {
            return None;
        }
        if received < self.received {
            if is_restart {
                self.restart(self.snapshot.clone());
            }
            return None;
        }
        self.vain_repeats = 0;
        let mut newest = None;
        while self.pieces.front().is_some_and(|piece| piece.end <= received) {
            newest = self.pieces.pop_front();
        }
        self.received = received;
        if let Some(newest) = newest {
            let is_older = |oldest: &Piece| !oldest.is_lost && oldest.at <= newest.at;
            self.follows_loss = newest.is_repeat && self.pieces.front().is_some_and(is_older);
        }
        if received > self.next {
            // The follower already had a part of the snapshot, from another leader.
            self.next = received;
            self.pieces.clear();
        }
        if received == self.snapshot.length {
            self.is_all_sent = true;
            self.pieces.clear();
            self.waiting_since = Some(now);
        }
        newest.map(|piece| {
            let is_clean = piece.at > self.repeated;
            (is_clean.then(|| now.since(piece.at)), piece.end - piece.start)
        })
    }

    /// The peer has no room for the snapshot. The transfer restarts from the beginning after a pause, because each try sends and
    /// writes as much as the peer's disk has room for. The pause doubles each time, up to a bound, and is never shorter than the
    /// try was.
    pub(crate) fn handle_no_room(&mut self, now: Instant, election_timeout: Span) {
        if self.paused_until.is_some() {
            return; // Each piece that was under way is refused.
        }
        let tried = self.began.map_or(Span(0), |began| now.since(began));
        let wait = Span(election_timeout.0 << self.refusals).max(tried);
        self.restart(self.snapshot.clone());
        self.refusals = (self.refusals + 1).min(DOUBLINGS_MAX);
        self.paused_until = Some(now.plus(wait));
    }

    /// When the oldest piece counts as lost, or when the leader requests the confirmation of the installation again. There is no
    /// timer for a piece that is already lost: it is sent as soon as the disk has read it.
    pub(crate) fn retransmit_at(&self, timeout: Span) -> Option<Instant> {
        if self.paused_until.is_some() {
            return self.paused_until;
        }
        let since = match self.pieces.front() {
            Some(piece) => (!piece.is_lost).then_some(piece.at),
            None => self.waiting_since,
        };
        since.map(|at| at.plus(timeout))
    }

    /// The oldest piece is lost. If the peer has all pieces, the confirmation of the installation is lost: an empty piece
    /// requests it again. Returns the number of bytes that were lost for a second time: the first repeat is worth its whole length.
    ///
    /// Two pieces in a row are hardly lost by chance. A full queue drops all the rest too, and one repeat in each round trip would
    /// take long. So all that is under way is sent again, in shorter pieces.
    ///
    /// A peer that had no room starts again from the beginning. A late answer to the first try may then report more bytes than
    /// the peer has, and the missing bytes would never be sent. So the transfer restarts after some repeats in vain.
    pub(crate) fn retransmit(&mut self, now: Instant) -> u64 {
        self.paused_until = self.paused_until.filter(|until| *until > now);
        if core::mem::take(&mut self.follows_loss)
            && let Some(oldest) = self.pieces.front()
        {
            let bytes = oldest.end - oldest.start;
            (self.next, self.is_all_sent, self.repeated) = (self.received, false, now);
            self.pieces.clear();
            return bytes;
        }
        if let Some(piece) = self.pieces.front_mut() {
            piece.is_lost = true;
            let bytes = if piece.is_repeat { piece.end - piece.start } else { 0 };
            self.vain_repeats += 1;
            if self.vain_repeats > REPEATS_MAX {
                self.restart(self.snapshot.clone());
            }
            return bytes;
        }
        if let Some(since) = &mut self.waiting_since {
            *since = now;
            let end = self.snapshot.length;
            self.pieces.push_back(Piece {
                start: end,
                end,
                at: now,
                round: Round(0),
                is_repeat: false,
                is_lost: true,
            });
        }
        0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::Configuration;
    use crate::types::LogId;

    fn transfer() -> Transfer {
        let configuration = Configuration::of_voters([]);
        Transfer::new(SnapshotMeta { last: LogId::default(), configuration, length: 100, digest: 0 })
    }

    /// A disk that takes half of a large snapshot each time is not kept busy with it all the time.
    #[test]
    fn a_try_that_took_long_is_not_repeated_sooner_than_that() {
        let mut transfer = transfer();
        let timeout = Span(300);
        transfer.sent(0, 10, Round(1), Instant(1_000));
        transfer.sent(10, 10, Round(1), Instant(30_000));
        transfer.handle_no_room(Instant(51_000), timeout);
        transfer.handle_no_room(Instant(60_000), timeout);
        assert_eq!(
            transfer.retransmit_at(timeout),
            Some(Instant(101_000)),
            "what was under way is refused too"
        );
    }

    /// A piece was lost, and the later ones waited at the peer until it was sent again. That is no long round trip.
    #[test]
    fn pieces_that_waited_for_a_lost_one_measure_nothing() {
        let mut transfer = transfer();
        transfer.sent(0, 10, Round(1), Instant(1_000));
        transfer.sent(10, 10, Round(1), Instant(1_001));
        transfer.retransmit(Instant(50_000));
        transfer.sent(0, 10, Round(1), Instant(50_000));
        assert_eq!(transfer.handle_answer(20, false, Instant(50_500)), Some((None, 10)));
        transfer.sent(20, 10, Round(1), Instant(50_500));
        assert_eq!(transfer.handle_answer(30, false, Instant(51_000)), Some((Some(Span(500)), 10)));
    }

    #[test]
    fn the_time_for_which_a_peer_was_silent_does_not_put_off_the_next_try() {
        let mut transfer = transfer();
        transfer.sent(0, 10, Round(1), Instant(1_000));
        transfer.interrupt();
        transfer.sent(10, 10, Round(1), Instant(50_000));
        transfer.handle_no_room(Instant(51_000), Span(300));
        assert_eq!(transfer.retransmit_at(Span(300)), Some(Instant(52_000)));
    }
}
