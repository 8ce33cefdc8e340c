//! Which of the pieces of a snapshot count as lost.

use alloc::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::config::Config;
use crate::raft::rtt::REPEATS_MAX;
use crate::raft::transfer::Transfer;
use crate::types::{Instant, Round, Span};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(in crate::raft) struct Pieces {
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
    /// The offset of the next piece to send, and its length, `bytes_max` at most; none while the window is full or all pieces are
    /// under way.
    pub(crate) fn wants_unlinked(&self, config: &Config, bytes_max: u64) -> Option<(u64, u64)> {
        if let Some(lost) = self.unlinked.pieces.iter().find(|piece| piece.is_lost) {
            return Some((lost.start, bytes_max.min(lost.end - lost.start)));
        }
        let is_done = self.next == self.snapshot.length && self.unlinked.is_all_sent;
        if is_done || self.unlinked.pieces.len() >= config.chunks_in_flight_max {
            return None;
        }
        Some((self.next, bytes_max.min(self.snapshot.length - self.next)))
    }

    /// Notes that a piece leaves, and returns its round. A repeat has that of the first copy: if both are the same bytes, the
    /// receiver joins their datagrams (`wire.rs`).
    pub(crate) fn sent_unlinked(&mut self, start: u64, bytes: u64, round: Round, at: Instant) -> Round {
        self.began.get_or_insert(at);
        let mut piece = Piece { start, end: start + bytes, at, round, is_repeat: false, is_lost: false };
        match self.unlinked.pieces.iter().position(|piece| piece.start == start) {
            Some(place) => {
                self.unlinked.repeated = at;
                (piece.round, piece.is_repeat) = (self.unlinked.pieces[place].round, true);
                let known = core::mem::replace(&mut self.unlinked.pieces[place], piece);
                // The repeat may carry only the first part of the lost piece. The rest still counts as lost.
                if piece.end < known.end {
                    self.unlinked.pieces.insert(place + 1, Piece { start: piece.end, ..known });
                }
            }
            None => {
                self.unlinked.pieces.push_back(piece);
                self.next = piece.end;
                self.unlinked.is_all_sent |= piece.end == self.snapshot.length;
            }
        }
        piece.round
    }

    /// The peer holds all bytes before `received`. A late answer changes nothing. If `received` falls and `is_restart` is set,
    /// the peer has started again, and so does the transfer. Returns the bytes of the newest answered piece, and how long it took if
    /// that is known.
    pub(crate) fn handle_answer_unlinked(
        &mut self,
        received: u64,
        is_restart: bool,
        now: Instant,
    ) -> Option<(Option<Span>, u64)> {
        if received < self.received {
            if is_restart {
                self.restart(self.snapshot.clone());
            }
            return None;
        }
        self.unlinked.vain_repeats = 0;
        let mut newest = None;
        while self.unlinked.pieces.front().is_some_and(|piece| piece.end <= received) {
            newest = self.unlinked.pieces.pop_front();
        }
        self.received = received;
        if let Some(newest) = newest {
            let is_older = |oldest: &Piece| !oldest.is_lost && oldest.at <= newest.at;
            self.unlinked.follows_loss =
                newest.is_repeat && self.unlinked.pieces.front().is_some_and(is_older);
        }
        if received > self.next {
            // The follower already had a part of the snapshot, from another leader.
            self.next = received;
            self.unlinked.pieces.clear();
        }
        if received == self.snapshot.length {
            self.unlinked.is_all_sent = true;
            self.unlinked.pieces.clear();
            self.unlinked.waiting_since = Some(now);
        }
        newest.map(|piece| {
            let is_clean = piece.at > self.unlinked.repeated;
            (is_clean.then(|| now.since(piece.at)), piece.end - piece.start)
        })
    }

    /// When the oldest piece counts as lost, or when the leader requests the confirmation of the installation again. There is no
    /// timer for a piece that is already lost: it is sent as soon as the disk has read it.
    pub(crate) fn retransmit_at_unlinked(&self, timeout: Span) -> Option<Instant> {
        let since = match self.unlinked.pieces.front() {
            Some(piece) => (!piece.is_lost).then_some(piece.at),
            None => self.unlinked.waiting_since,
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
    pub(crate) fn retransmit_unlinked(&mut self, now: Instant) -> u64 {
        if core::mem::take(&mut self.unlinked.follows_loss)
            && let Some(oldest) = self.unlinked.pieces.front()
        {
            let bytes = oldest.end - oldest.start;
            (self.next, self.unlinked.is_all_sent, self.unlinked.repeated) = (self.received, false, now);
            self.unlinked.pieces.clear();
            return bytes;
        }
        if let Some(piece) = self.unlinked.pieces.front_mut() {
            piece.is_lost = true;
            let bytes = if piece.is_repeat { piece.end - piece.start } else { 0 };
            self.unlinked.vain_repeats += 1;
            if self.unlinked.vain_repeats > REPEATS_MAX {
                self.restart(self.snapshot.clone());
            }
            return bytes;
        }
        if let Some(since) = &mut self.unlinked.waiting_since {
            *since = now;
            let end = self.snapshot.length;
            self.unlinked.pieces.push_back(Piece {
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
    use crate::raft::transfer::tests::transfer;

    /// A piece was lost, and the later ones waited at the peer until it was sent again. That is no long round trip.
    #[test]
    fn pieces_that_waited_for_a_lost_one_measure_nothing() {
        let mut transfer = transfer();
        transfer.sent_unlinked(0, 10, Round(1), Instant(1_000));
        transfer.sent_unlinked(10, 10, Round(1), Instant(1_001));
        transfer.retransmit_unlinked(Instant(50_000));
        transfer.sent_unlinked(0, 10, Round(1), Instant(50_000));
        assert_eq!(transfer.handle_answer_unlinked(20, false, Instant(50_500)), Some((None, 10)));
        transfer.sent_unlinked(20, 10, Round(1), Instant(50_500));
        assert_eq!(transfer.handle_answer_unlinked(30, false, Instant(51_000)), Some((Some(Span(500)), 10)));
    }
}
