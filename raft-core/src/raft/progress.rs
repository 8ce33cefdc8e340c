//! A leader's record of one peer (Raft figure 2: nextIndex and matchIndex).

use alloc::boxed::Box;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::budget::{Budget, FLOOR_BYTES, When};
use super::doubling::Doubling;
use super::pace::Pace;
use super::rtt::{REPEATS_MAX, RoundTrip};
use super::transfer::Transfer;
use super::window::{Sent, Took, Window};
use crate::config::Config;
use crate::entry::Entries;
use crate::message::{Reception, SnapshotChunkAnswer};
use crate::types::{Boot, FeatureLevel, Index, Instant, Round};

/// How a peer is brought up to date.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Mode {
    /// The peer's log is not known to match at `next`: one append at a time.
    Probe {
        /// The append that is under way.
        sent: Option<Sent>,
    },
    /// The logs match at `next`: appends are sent ahead of their acknowledgements, up to a window.
    Pipeline(Window),
    /// The log no longer has the entries that the peer needs: the peer gets a snapshot.
    Snapshot(Box<Transfer>),
}

/// Something read back from the disk for a peer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Fetched {
    /// There is no data and no request.
    Nothing,
    /// The request of this number is under way.
    Asked(u64),
    /// Entries, consecutive. They stay until the peer has them, since it may need them twice.
    Entries(Entries),
    /// A piece of the snapshot, from this offset on.
    Chunk(u64, Bytes),
}

/// The entries that a peer should get next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Want {
    pub(crate) first: Index,
    pub(crate) through: Index,
    pub(crate) is_repeat: bool,
}

/// One peer. Invariant: matched < next.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Progress {
    /// The peer's boot; zero before its first answer.
    pub(crate) boot: Boot,
    /// The next index: the first entry to send next.
    pub(crate) next: Index,
    /// The match index: through here, the peer's log is durable and agrees with the leader's.
    pub(crate) matched: Index,
    /// Probing, pipelined, or getting a snapshot.
    pub(crate) mode: Mode,
    /// What was read back from the disk for this peer.
    pub(crate) fetched: Fetched,
    pub(crate) round_trip: RoundTrip,
    /// How much one append may carry.
    pub(crate) budget: Budget,
    /// How many appends may be under way.
    pace: Pace,
    /// The highest round that the peer answered.
    pub(crate) round: Round,
    /// The highest round sent in a heartbeat.
    pub(crate) round_asked: Round,
    /// That round when the last probe left.
    round_probed: Round,
    /// The highest round in which the peer said that it is quiet.
    pub(crate) quiet: Round,
    /// The latest feature level that the peer knows.
    pub(crate) feature_level: FeatureLevel,
    /// The highest commit index sent.
    pub(crate) commit_told: Index,
    /// When the peer last answered; before its first answer, when the term started.
    pub(crate) heard: Instant,
    /// It has said that it is unfit, and that counts until then.
    pub(crate) unfit_until: Instant,
    /// When the match index last grew.
    pub(crate) advanced: Option<Instant>,
    /// The peer abstains until it has acknowledged this index: see `abstention.rs`.
    pub(crate) repaired_at: Index,
    /// The peer may be in its rollback check: it has answered no heartbeat and no probe since it asked what is known of it.
    pub(crate) is_starting: bool,
    /// The peer has answered no probe of this leader, and no heartbeat that left after one.
    is_new: bool,
    /// Whether the peer gets messages twice while it catches up.
    pub(crate) doubling: Doubling,
}

impl Progress {
    /// A peer without an answer yet: probing starts at `next`.
    pub(crate) fn new(next: Index, now: Instant) -> Progress {
        Progress {
            boot: Boot(0),
            next,
            matched: Index(0),
            mode: Mode::Probe { sent: None },
            fetched: Fetched::Nothing,
            round_trip: RoundTrip::default(),
            budget: Budget::default(),
            pace: Pace::default(),
            round: Round(0),
            round_asked: Round(0),
            round_probed: Round(0),
            quiet: Round(0),
            feature_level: FeatureLevel::default(),
            commit_told: Index(0),
            heard: now,
            unfit_until: Instant(0),
            advanced: None,
            repaired_at: Index(0),
            is_starting: false,
            is_new: true,
            doubling: Doubling::default(),
        }
    }

    /// The peer restarted, and may have lost entries.
    pub(crate) fn handle_new_boot(&mut self, boot: Boot) {
        self.boot = boot;
        (self.matched, self.advanced, self.repaired_at) = (Index(0), None, Index(0));
        self.probe();
        self.commit_told = Index(0);
        self.feature_level = FeatureLevel::default();
    }

    /// The peer answers a heartbeat of this round. If it has just started, it missed all that came before, and gets that again without
    /// a timeout. A new leader can tell that only by a round that has overtaken its probe.
    pub(crate) fn handle_started(&mut self, round: Round) {
        let is_overtaken = self.is_new && self.round_probed < round;
        if core::mem::take(&mut self.is_starting) || is_overtaken {
            self.is_new = false;
            if matches!(self.mode, Mode::Probe { sent: Some(_) } | Mode::Snapshot(_)) {
                self.probe();
            }
        }
    }

    /// The peer answers in this round, after it was silent for long. It was down or cut off, so what timed out meanwhile says nothing
    /// about its link. A probe that the round has overtaken is repeated without a timeout.
    #[cold]
    pub(crate) fn handle_return(&mut self, round: Round) {
        if self.round_trip.has_timed_out() {
            self.budget.take_back_loss();
            self.doubling.take_back_loss();
            if matches!(self.mode, Mode::Probe { sent: Some(_) }) && self.round_probed < round {
                self.probe();
            }
        }
    }

    /// Whether the peer has said that it abstains, and has not acknowledged what ends that.
    pub(crate) fn is_under_repair(&self) -> bool {
        self.matched < self.repaired_at
    }

    /// Whether what the peer catches up on is sent twice now.
    pub(crate) fn is_doubled(&self, now: Instant, config: &Config) -> bool {
        self.doubling.is_on(self.round_trip.link(), now, config)
    }

    /// Frees spare capacity.
    pub(crate) fn shrink_to_fit(&mut self) {
        if let Mode::Pipeline(window) = &mut self.mode {
            window.shrink_to_fit();
        }
    }

    fn probe(&mut self) {
        self.mode = Mode::Probe { sent: None };
        self.fetched = Fetched::Nothing;
    }

    /// Whether the entries through an index were sent, and none of them counts as lost.
    #[inline(always)]
    pub(crate) fn is_sent_through(&self, index: Index) -> bool {
        self.next > index && matches!(&self.mode, Mode::Pipeline(window) if !window.has_lost())
    }

    /// Whether nothing is under way, and no timer runs.
    pub(crate) fn is_at_rest(&self) -> bool {
        matches!(&self.mode, Mode::Pipeline(window) if window.is_at_rest())
    }

    /// The entries to send now, if there are any. Their bytes are limited when they are sent.
    #[inline(always)]
    pub(crate) fn wants(&self, config: &Config, log_end: Index) -> Option<Want> {
        let fresh = Want { first: self.next, through: log_end, is_repeat: false };
        match &self.mode {
            Mode::Probe { sent } => sent.is_none().then_some(fresh),
            Mode::Pipeline(window) => {
                let appends_max = self.pace.appends(config.window_appends_max);
                let lost = window.next_lost(appends_max);
                // The peer may hold the first of these entries, and the log may have discarded them: a repeat from there would
                // need a snapshot.
                let first = |sent: &Sent| sent.first.max(self.matched.next());
                let repeat = |sent: &Sent| Want { first: first(sent), through: sent.last, is_repeat: true };
                lost.map(repeat)
                    .or((self.next <= log_end && window.has_room(appends_max, config)).then_some(fresh))
            }
            Mode::Snapshot(_) => None,
        }
    }

    /// The most bytes of entries in the next append. A probe is short, because a long message is lost more easily, and nothing
    /// else is sent before the probe is answered.
    pub(crate) fn append_bytes_max(&self, config: &Config) -> u64 {
        match &self.mode {
            Mode::Probe { .. } => FLOOR_BYTES.min(config.append_bytes_max),
            Mode::Pipeline(_) | Mode::Snapshot(_) => self.budget.bytes(config.append_bytes_max),
        }
    }

    /// Notes an append from `want.first` through `last`.
    pub(crate) fn sent(&mut self, want: Want, last: Index, bytes: u64, at: Instant) {
        let append = Sent::new(want.first, last, bytes, at);
        match &mut self.mode {
            Mode::Probe { sent } => (*sent, self.round_probed) = (Some(append), self.round_asked),
            Mode::Pipeline(window) if want.is_repeat => {
                self.doubling.handle_loss(at);
                window.repeat(last, bytes, at);
            }
            Mode::Pipeline(window) => {
                window.push(append);
                self.next = last.next();
            }
            Mode::Snapshot(_) => {}
        }
    }

    /// The peer holds all entries through `matched` durably. Returns whether that is new.
    pub(crate) fn acknowledge(&mut self, matched: Index, now: Instant) -> bool {
        let (news, is_same) = (matched > self.matched, matched == self.matched);
        self.matched = self.matched.max(matched);
        (self.is_starting, self.is_new) = (false, false);
        if news {
            self.advanced = Some(now);
        }
        if matches!(&self.fetched, Fetched::Entries(read) if read.last().is_none_or(|last| last.index <= matched))
        {
            self.fetched = Fetched::Nothing;
        }
        let next = self.next.max(self.matched.next());
        match &mut self.mode {
            Mode::Probe { sent } => {
                let mut window = Window::default();
                self.next = self.matched.next();
                // The peer's disk may still be writing the entries of the probe: they are not sent again yet.
                match sent.filter(|sent| sent.last > self.matched) {
                    Some(sent) if sent.first <= self.next => {
                        self.next = sent.last.next();
                        window.push(sent);
                    }
                    Some(_) | None => {}
                }
                if let Some(sent) =
                    sent.filter(|sent| sent.last <= matched && !self.round_trip.has_timed_out())
                {
                    self.round_trip.measure(now.since(sent.at));
                }
                self.round_trip.handle_progress();
                self.mode = Mode::Pipeline(window);
                self.fetched = Fetched::Nothing;
            }
            Mode::Pipeline(window) => {
                self.next = next;
                // A peer answers a repeat without news if it has the entries, and its disk is still writing them. So the repeats
                // were not lost, and the path is not full.
                if is_same && self.round_trip.has_timed_out() && window.take_back_repeats() {
                    self.budget.take_back_loss();
                    self.round_trip.note_writing();
                }
                let took = window.acknowledge(matched, now, |bytes, under_way| {
                    self.pace.handle_arrival(under_way);
                    self.budget.handle_arrival(bytes);
                });
                match took {
                    Some(Took::Once(span)) => self.round_trip.measure(span),
                    Some(Took::WithRepeats(span)) => self.round_trip.note_repeated(span),
                    None => {}
                }
                if news {
                    self.round_trip.handle_progress();
                }
            }
            // An acknowledgement at or above the log's base ends the transfer: see `Leader::handle_acknowledgement`.
            Mode::Snapshot(_) => self.next = next,
        }
        news
    }

    /// The peer has the snapshot, or more: appends continue after its match index.
    pub(crate) fn finish_snapshot(&mut self) {
        self.mode = Mode::Pipeline(Window::default());
        self.fetched = Fetched::Nothing;
        self.next = self.matched.next();
    }

    /// The peer has a part of a snapshot. An answer about another snapshot than the one under way changes nothing.
    pub(crate) fn handle_chunk_answer(&mut self, m: &SnapshotChunkAnswer, now: Instant, config: &Config) {
        let Mode::Snapshot(transfer) = &mut self.mode else { return };
        if (transfer.snapshot.last, transfer.snapshot.digest) != (m.snapshot, m.digest) {
            return;
        }
        if m.reception == Reception::NoRoom {
            transfer.handle_no_room(now, config.election_timeout);
            return;
        }
        let is_restart = m.reception == Reception::LacksBeginning;
        if let Some((took, bytes)) = transfer.handle_answer(m.received, is_restart, now) {
            took.into_iter().for_each(|took| self.round_trip.measure(took));
            self.round_trip.handle_progress();
            self.budget.handle_arrival(bytes);
        }
    }

    /// The peer refused an append that follows the entry `refused`, and its log ends at `peer_last`. The logs may agree through
    /// `hint`; none if this log no longer has that entry.
    ///
    /// A late answer changes nothing: the match index stays.
    pub(crate) fn reject(
        &mut self,
        refused: Index,
        hint: Option<Index>,
        peer_last: Index,
        now: Instant,
        config: &Config,
    ) {
        if refused <= self.matched || refused >= self.next {
            return;
        }
        if refused > peer_last && self.note_gap(peer_last, refused, now, config) {
            return;
        }
        let after = hint.map_or(Index(1), Index::next);
        self.next = after.min(refused).max(self.matched.next());
        self.probe();
        (self.is_starting, self.is_new) = (false, false);
    }

    /// The peer has appends beyond `through`, but lacks the entries after `after` through there: they are late, or lost. Returns
    /// whether some of them are under way.
    fn note_gap(&mut self, after: Index, through: Index, now: Instant, config: &Config) -> bool {
        let age = self.round_trip.gap_age(config);
        let Mode::Pipeline(window) = &mut self.mode else { return false };
        if window.gap().is_some_and(|gap| gap.after > after) {
            return true; // The answer is late: a newer one has reported a later gap.
        }
        let (under_way, mut lost) = (window.under_way().0, 0);
        let is_under_way = window.note_gap(after, through, age, now, |sent| {
            lost += 1;
            note_loss(
                (&mut self.budget, &mut self.pace),
                sent,
                under_way,
                When { heard: self.heard, now },
                config,
            );
        });
        self.doubling.handle_gap(lost, self.round_trip.link(), now, config);
        is_under_way
    }

    /// When the oldest append under way must be sent again.
    pub(crate) fn retransmit_at(&self, config: &Config) -> Option<Instant> {
        if self.is_at_rest() {
            return None;
        }
        let timeout = self.round_trip.timeout(config);
        match &self.mode {
            Mode::Probe { sent } => sent.as_ref().map(|sent| sent.at.plus(timeout)),
            Mode::Pipeline(window) => window.retransmit_at(timeout),
            Mode::Snapshot(transfer) => transfer.retransmit_at(timeout),
        }
    }

    /// Marks overdue messages for retransmission. After a timeout, that is only the oldest append: the later ones may be in the
    /// peer's reorder buffer.
    pub(crate) fn retransmit(&mut self, now: Instant, config: &Config) {
        if let Mode::Pipeline(window) = &self.mode
            && let Some(gap) = window.gap().filter(|gap| gap.due <= now)
        {
            self.note_gap(gap.after, gap.through, now, config);
        }
        if self.retransmit_at(config).is_none_or(|at| now < at) {
            return;
        }
        let when = When { heard: self.heard, now };
        self.round_trip.handle_timeout();
        match &mut self.mode {
            Mode::Probe { .. } => self.probe(),
            Mode::Pipeline(window) => {
                if let Some(sent) = window.oldest() {
                    note_loss((&mut self.budget, &mut self.pace), sent, window.under_way().0, when, config);
                }
                if !window.lose_oldest() {
                    self.next = self.matched.next();
                    self.probe();
                }
            }
            Mode::Snapshot(transfer) => self.budget.handle_lost_piece(transfer.retransmit(now), when),
        }
        self.doubling.handle_loss(now);
    }
}

/// Notes that an append was lost while `under_way` appends were under way. The next appends are shorter. If the repeats were lost
/// too, fewer appends may be under way.
fn note_loss(
    (budget, pace): (&mut Budget, &mut Pace),
    sent: &Sent,
    under_way: usize,
    when: When,
    config: &Config,
) {
    budget.handle_lost_append(sent.bytes, config.append_bytes_max, sent.at, when);
    if sent.repeats >= REPEATS_MAX {
        pace.handle_repeats_lost(sent.at, under_way, when.now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::Configuration;
    use crate::snapshot::SnapshotMeta;
    use crate::types::LogId;

    #[test]
    fn a_snapshot_begins_anew_only_for_a_peer_that_has_missed_it() {
        let configuration = Configuration::of_voters([]);
        let snapshot = SnapshotMeta { last: LogId::default(), configuration, length: 100, digest: 0 };
        let mut peer = Progress::new(Index(1), Instant(0));
        peer.mode = Mode::Snapshot(Box::new(Transfer::new(snapshot)));
        peer.handle_started(Round(0));
        assert!(matches!(peer.mode, Mode::Snapshot(_)));
        peer.handle_started(Round(1));
        assert!(matches!(peer.mode, Mode::Probe { sent: None }));
    }

    #[test]
    fn an_answer_to_a_late_heartbeat_does_not_hide_that_a_probe_was_missed() {
        let config = Config::default();
        let mut peer = Progress::new(Index(1), Instant(0));
        peer.round_asked = Round(5);
        for (round, is_repeated) in [(4, false), (5, false), (6, true), (7, false)] {
            if let Some(want) = peer.wants(&config, Index(1)) {
                peer.sent(want, Index(1), 100, Instant(1));
            }
            peer.handle_started(Round(round));
            assert_eq!(peer.wants(&config, Index(1)).is_some(), is_repeated, "round {round}");
        }
    }

    #[test]
    fn an_idle_window_keeps_room_for_one_append() {
        let mut peer = Progress::new(Index(1), Instant(0));
        peer.acknowledge(Index(0), Instant(0));
        let want = peer.wants(&Config::default(), Index(1)).expect("there is room");
        peer.sent(want, Index(1), 100, Instant(1));
        peer.acknowledge(Index(1), Instant(2));
        peer.shrink_to_fit();
        assert!(matches!(&peer.mode, Mode::Pipeline(window) if window.capacity() == 1));
    }

    /// A link that drops everything, and a peer that names the gap again and again: fewer are under way each time, down to
    /// the oldest alone, and that one is always sent again.
    #[test]
    fn what_a_full_link_drops_goes_out_ever_slower() {
        let config = Config::default();
        let mut peer = Progress::new(Index(1), Instant(0));
        peer.acknowledge(Index(0), Instant(0));
        let last = Index(17);
        for index in 1..last.0 {
            let want = peer.wants(&config, last).expect("there is room");
            peer.sent(want, Index(index), 100, Instant(1));
        }
        let mut sent = alloc::vec::Vec::new();
        let mut now = Instant(1);
        for _ in 0..12 {
            now = now.plus(config.retransmit_min);
            peer.reject(Index(16), Some(Index(0)), Index(0), now, &config);
            let mut count = 0;
            while let Some(want) = peer.wants(&config, Index(16)).filter(|want| want.is_repeat) {
                peer.sent(want, want.through, 100, now);
                count += 1;
            }
            sent.push(count);
        }
        assert_eq!(sent[..3], [16, 16, 16], "a loss may be chance");
        assert_eq!(sent.last(), Some(&1), "{sent:?}");
        assert!(sent.is_sorted_by(|before, after| before >= after), "{sent:?}");
    }

    /// A peer that took entries from elsewhere than the append that is repeated gets only what it lacks: what it holds may
    /// be gone from the log.
    #[test]
    fn what_is_repeated_begins_after_what_the_peer_holds() {
        let config = Config::default();
        let mut peer = Progress::new(Index(1), Instant(0));
        peer.acknowledge(Index(0), Instant(0));
        let want = peer.wants(&config, Index(2)).expect("entries are there");
        peer.sent(want, Index(2), 100, Instant(1));
        peer.retransmit(Instant(10_000_000), &config);
        peer.acknowledge(Index(1), Instant(10_000_001));
        let repeat = Want { first: Index(2), through: Index(2), is_repeat: true };
        assert_eq!(peer.wants(&config, Index(2)), Some(repeat));
    }
}
