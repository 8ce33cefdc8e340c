//! Decides when the members compare their states, and admits a new member once its state is the cluster's.
//!
//! ```text
//! follower ── Wanted ──> leader ── At(index) ──> all ── StateDigest ──> all
//! ```
//!
//! 1. A leader whose state has changed announces the index of its last entry. Nobody has applied more, so all members can take a digest
//!    exactly there, also under load. The log gets no entry for this, and an idle cluster compares nothing.
//! 2. Any message may be lost. So a member asks for another round, at growing intervals, until a majority has agreed with its state. A
//!    quiescent member waits with that until it wakes, which it does before it serves anybody.
//! 3. After each digest a member rests in proportion to the cost, so that a large state is compared less often.
//! 4. A *joining* member has started as a non-voter without a snapshot. It answers no query, forwards no command and sends no digest
//!    until its digest equals the leader's. If they differ, it takes the leader's snapshot, and until then it is not made a voter. So data
//!    that the first member has brought along reaches the others, and empty newcomers never outvote it.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::taking::{Measured, Taking};
use crate::message::{DigestRequest, Message, StateDigest};
use crate::replica::applier::Rules;
use crate::replica::{Replica, ReplicaAction, StateMachine, StopReason};
use crate::types::{Boot, Index, Instant, Member, Span, Term};

/// The interval between two rounds, in election timeouts, and its upper limit.
const INTERVAL_TIMEOUTS: u64 = 4;
const INTERVAL_MAX: Span = Span(2_000_000);
/// The interval is longer if a round has more messages than this, which it has with more than five members.
const MESSAGES_PER_INTERVAL: u64 = 20;
/// While no majority answers, the wait doubles up to this many times.
const DOUBLINGS_MAX: u32 = 4;
/// A joining member that leads waits this many rounds for the digest of another voter. None comes if all their states are copies.
const WITNESS_ROUNDS: u32 = 3;
/// A member rests for a microsecond for this many hashed bytes. At 4 MB/s, hashing takes a few percent of a core.
const BYTES_PER_MICROSECOND: u64 = 4;
/// A node of many groups also rests this long for each digest, however small the state, since a round costs messages and a job.
const ROUND_REST: Span = Span(1_000);
/// A member also rests for this multiple of the time that a digest took beyond [`QUICK`], which covers a slow disk and a slow `digest`.
const REST_FACTOR: u64 = 20;
const QUICK: Span = Span(10_000);
/// A state above this size is not also hashed every `digest_every` entries, which under load is many times a second.
const PERIODIC_BYTES_MAX: u64 = 256 << 10;

/// The schedule of a replica's comparisons.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[repr(C)] // A visit of a group prefetches only the first fields.
pub(in crate::replica) struct Rounds {
    /// The index that the leader of this term has announced, until the state reaches it.
    planned: Option<(Term, Index)>,
    /// The cost of the last digest.
    bytes: u64,
    /// The digest that is being computed.
    under_way: Option<UnderWay>,
    /// A majority has agreed with the state at this index.
    agreed: Index,
    /// The last index at which copies of the state had equal digests.
    pub(super) checked: Index,
    /// When this member last announced a round or asked for one, and its last index then.
    tried: (Instant, Index),
    /// How often in a row it has done so for that index.
    repeats: u32,
    rests_until: Instant,
    /// The part of the rest that a host of many groups has not yet charged to the whole node.
    uncharged: Span,
    /// At a leader: the most urgent request of a follower since the last round.
    asked_by: Option<Asker>,
    is_joining: bool,
    /// The rounds that it has announced as a leader while it was joining.
    led_while_joining: u32,
    /// A joining member differs from the leader, and asks for its snapshot at the next tick.
    must_copy: bool,
    /// The host runs each [`HashJob`](super::HashJob) on a thread of its own.
    hashes_elsewhere: bool,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct UnderWay {
    since: Instant,
    /// The state was replaced meanwhile.
    is_outdated: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Asker {
    Member,
    /// Its clients wait for the round, so the round does not wait for the end of a rest.
    Joining,
}

impl Rounds {
    pub(in crate::replica) fn new(now: Instant, is_joining: bool) -> Rounds {
        Rounds { tried: (now, Index(0)), is_joining, ..Rounds::default() }
    }

    /// Returns whether this is the newest agreement.
    pub(super) fn note_agreed(&mut self, index: Index) -> bool {
        let is_newest = index > self.agreed;
        self.agreed = self.agreed.max(index);
        is_newest
    }

    pub(super) fn checked_since_agreement(&self) -> Option<Index> {
        Some(self.checked).filter(|checked| *checked > self.agreed)
    }

    #[cfg(feature = "groups")]
    pub(super) fn agreed(&self) -> Index {
        self.agreed
    }

    pub(super) fn note_replaced(&mut self) {
        (self.agreed, self.checked, self.repeats, self.must_copy) = (Index(0), Index(0), 0, false);
        self.under_way.iter_mut().for_each(|under_way| under_way.is_outdated = true);
    }

    /// A digest at a multiple of `digest_every` serves a round too.
    pub(super) fn note_taken(&mut self, index: Index) {
        self.planned.take_if(|(_, planned)| *planned <= index);
    }
}

impl<S: StateMachine> Replica<S> {
    /// Whether this member is new, and has not yet confirmed that its state equals the leader's. Until it has, its queries and
    /// forwarded commands wait.
    #[must_use]
    pub fn is_joining(&self) -> bool {
        self.digests.rounds.is_joining
    }

    /// Whether even a stale read must wait, because this member builds on a state that the leader is about to confirm or replace.
    #[doc(hidden)]
    #[must_use]
    pub fn withholds_state(&self) -> bool {
        self.is_joining() && self.raft.applicable() > Index(0) && self.raft.leader().is_some()
    }

    /// Whether this member must not become a voter yet, because its state may lack data that the first member has brought along.
    pub(in crate::replica) fn may_lack_data(&self) -> bool {
        self.is_joining() && !self.digests.is_copy
    }

    /// The settings for the applier.
    pub(in crate::replica) fn rules(&self) -> Rules {
        let rules = Rules::of(&self.config);
        if self.digests.rounds.bytes > PERIODIC_BYTES_MAX { rules.without_digests() } else { rules }
    }

    /// The build whose `write` is hashed if the state has no digest. Without snapshots, only the sessions are compared then.
    pub(in crate::replica) fn build_of_output(&self) -> Option<u64> {
        self.config.takes_snapshots().then_some(self.config.build)
    }

    /// The index at which the state must pause for a digest.
    #[inline]
    pub(in crate::replica) fn planned_digest(&self) -> Option<Index> {
        let (term, index) = self.digests.rounds.planned?;
        let is_possible = self.digests.rounds.under_way.is_none() && !self.is_damaged;
        (is_possible && term == self.raft.term() && index >= self.applied).then_some(index)
    }

    /// Begins the planned digest, if the state has reached its index. Returns whether the host hashes elsewhere.
    pub(in crate::replica) fn begin_planned_digest(&mut self) -> Option<bool> {
        self.planned_digest().filter(|index| *index == self.applied && self.raft.id_at(*index).is_some())?;
        let rounds = &mut self.digests.rounds;
        (rounds.planned, rounds.under_way) = (None, Some(UnderWay { since: self.now, is_outdated: false }));
        Some(rounds.hashes_elsewhere)
    }

    /// Takes the planned digest of a state that is in this replica, if the state has reached its index.
    #[inline]
    pub(in crate::replica) fn take_planned_digest(&mut self) -> Result<(), StopReason> {
        if self.backlog.is_some() || self.begin_planned_digest().is_none() {
            return Ok(());
        }
        let build = self.build_of_output();
        let measured = self.applier_mut().begin_digest(build).map(Taking::finish)?;
        self.take_measured(measured)
    }

    /// Takes the result of the planned digest, and rests in proportion to its cost.
    pub(in crate::replica) fn take_measured(&mut self, measured: Measured) -> Result<(), StopReason> {
        let rounds = &mut self.digests.rounds;
        let Some(UnderWay { since, is_outdated }) = rounds.under_way.take() else { return Ok(()) };
        let by_time = self.now.since(since).0.saturating_sub(QUICK.0).saturating_mul(REST_FACTOR);
        (rounds.bytes, rounds.uncharged) = (measured.bytes, Span(measured.bytes / BYTES_PER_MICROSECOND));
        rounds.rests_until = self.now.plus(rounds.uncharged.max(Span(by_time)));
        if is_outdated {
            return Ok(());
        }
        self.take_digest(measured.digest).map(|()| self.repeat_check(measured.digest))
    }

    /// When this member next announces a round, or asks for one.
    pub(in crate::replica) fn next_round(&self) -> Option<Instant> {
        let rounds = &self.digests.rounds;
        let is_open = self.applied > rounds.agreed || rounds.asked_by.is_some() || rounds.is_joining;
        if !is_open || !self.can_begin_round() {
            return None;
        }
        let (tried_at, tried_index) = rounds.tried;
        let (raft, config) = (&self.raft, &self.config.raft);
        let backed_off = |wait: Span| Span(wait.0.saturating_mul(1 << rounds.repeats.min(DOUBLINGS_MAX)));
        let is_repeat = tried_index == raft.last_index();
        if rounds.is_joining {
            let is_urgent = rounds.must_copy || tried_index == Index(0);
            let due = if is_urgent { self.now } else { tried_at.plus(backed_off(config.heartbeat_interval)) };
            // An idle member gives up after some tries, but not if the log has grown since: those tries may have had no leader.
            return (!raft.is_quiet() || !is_repeat || rounds.repeats <= DOUBLINGS_MAX).then_some(due);
        }
        if let Some(asker) = rounds.asked_by.filter(|_| raft.is_leader()) {
            let is_free = asker == Asker::Joining || self.digest_at(raft.last_index()).is_some();
            let due = tried_at.plus(Span(config.heartbeat_interval.0 / 2));
            return Some(if is_free { due } else { due.max(rounds.rests_until) });
        }
        if self.applied <= rounds.agreed {
            return None;
        }
        if raft.is_quiet() {
            // The leader's round covers a follower, unless that follower has restarted since.
            let is_due = !is_repeat && (raft.is_leader() || rounds.agreed == Index(0));
            return is_due.then_some(rounds.rests_until);
        }
        let interval = self.round_interval();
        let wait = if is_repeat { backed_off(interval) } else { interval };
        let due = if raft.is_leader() {
            tried_at.plus(wait)
        } else {
            // While commands come, so do the leader's rounds.
            tried_at.max(self.stamps.applied_at).plus(wait).plus(interval)
        };
        Some(due.max(rounds.rests_until))
    }

    /// Each member sends its digest to each other one, so a large cluster compares less often.
    fn round_interval(&self) -> Span {
        let shortest =
            self.config.raft.election_timeout.0.saturating_mul(INTERVAL_TIMEOUTS).min(INTERVAL_MAX.0);
        let members = self.raft.configuration().member_count() as u64;
        Span(shortest * (members * members.saturating_sub(1)).div_ceil(MESSAGES_PER_INTERVAL).max(1))
    }

    fn can_begin_round(&self) -> bool {
        let is_busy = self.planned_digest().is_some() || self.digests.rounds.under_way.is_some();
        let has_state = self.applied > Index(0) && !self.is_damaged && self.restoring.is_none();
        let has_company = || self.is_joining() || self.raft.configuration().member_count() > 1;
        let is_led = || self.raft.leader().is_some() && !self.raft.is_silent() && !self.raft.is_outside();
        self.config.digest_every > 0 && !is_busy && has_state && is_led() && has_company()
    }

    /// Announces a round, or asks for one, if that is due.
    pub(in crate::replica) fn tick_round(&mut self) {
        let Some(leader) = self.next_round().filter(|due| *due <= self.now).and(self.raft.leader()) else {
            return;
        };
        // If the request is refused, the next round finds the difference again.
        if core::mem::take(&mut self.digests.rounds.must_copy) && self.request_snapshot(self.reading).is_ok()
        {
            return;
        }
        if self.is_joining() && self.raft.is_leader() {
            self.wait_for_witness();
        }
        let (rounds, last) = (&mut self.digests.rounds, self.raft.last_index());
        let is_repeat = rounds.tried.1 == last || rounds.is_joining;
        rounds.repeats = if is_repeat { rounds.repeats.saturating_add(1) } else { 0 };
        (rounds.tried, rounds.asked_by) = ((self.now, last), None);
        if self.raft.is_leader() {
            self.others().into_iter().for_each(|to| self.send_request(to, DigestRequest::At(last)));
            self.plan_digest(last);
        } else if self.is_joining() {
            self.send_request(leader, DigestRequest::Joining(self.last_digest()));
        } else {
            self.send_request(leader, DigestRequest::Wanted);
        }
    }

    /// Counts a round of a joining leader. Nobody else can serve the clients, so it does not wait for good.
    fn wait_for_witness(&mut self) {
        let rounds = &mut self.digests.rounds;
        (rounds.repeats, rounds.led_while_joining) = (rounds.led_while_joining, rounds.led_while_joining + 1);
        if rounds.led_while_joining > WITNESS_ROUNDS {
            self.end_joining();
        }
    }

    /// Handles the request of another member.
    pub(in crate::replica) fn handle_digest_request(&mut self, from: Member, request: DigestRequest) {
        let is_from_leader = self.raft.leader() == Some(from);
        let is_for_leader = self.raft.is_leader() && self.raft.configuration().names(from);
        let is_on = self.config.digest_every > 0;
        let asker = match request {
            DigestRequest::At(index) if is_from_leader && is_on => return self.plan_digest(index),
            DigestRequest::Off if is_from_leader => return self.end_joining(),
            DigestRequest::Joining(_) if is_for_leader && !is_on => {
                return self.send_request(from, DigestRequest::Off);
            }
            DigestRequest::Joining(last) if is_for_leader => {
                // A leader whose own state is a copy sends its digest only here, where it counts as no second opinion.
                if let Some(ours) = self.digest_at(last) {
                    self.send(from, Message::StateDigest(ours));
                }
                Asker::Joining
            }
            DigestRequest::Wanted if is_for_leader => Asker::Member,
            DigestRequest::At(_) | DigestRequest::Off | DigestRequest::Joining(_) | DigestRequest::Wanted => {
                return;
            }
        };
        self.digests.rounds.asked_by = self.digests.rounds.asked_by.max(Some(asker));
    }

    fn plan_digest(&mut self, index: Index) {
        if let Some(ours) = self.digest_at(index) {
            self.send_to_others(ours);
            return self.compare_with_leader(ours);
        }
        // A member that lags keeps its earlier plan, or it would never reach one.
        if index >= self.applied && self.planned_digest().is_none_or(|planned| index < planned) {
            self.digests.rounds.planned = Some((self.raft.term(), index));
        }
        if let Err(reason) = self.take_planned_digest() {
            self.stop(reason);
        }
    }

    /// Admits a joining member whose digest equals the leader's, and replaces its state otherwise.
    pub(super) fn compare_with_leader(&mut self, ours: StateDigest) {
        let Some(leader) = self.raft.leader().filter(|_| self.is_joining()) else { return };
        let of = |member| self.digests.get(member, ours.last.index);
        let theirs = if self.raft.is_leader() {
            // A forced change, or the election of a copy, has made it the leader. Any other voter is its witness, if there is one.
            let mut voters = self.others();
            voters.retain(|other| self.raft.configuration().is_voter(*other));
            if voters.is_empty() { Some(ours) } else { voters.into_iter().find_map(of) }
        } else {
            of(leader)
        };
        match theirs {
            Some(theirs) if theirs == ours || (self.digests.is_copy && !theirs.contradicts(ours)) => {
                self.end_joining();
                self.send_to_others(ours);
            }
            Some(_) if !self.digests.is_copy => self.digests.rounds.must_copy = true,
            // A copy that differs stops once it is outvoted, unless its digest is unstable.
            Some(_) => _ = self.is_trusted(ours),
            None => {}
        }
    }

    fn end_joining(&mut self) {
        let rounds = &mut self.digests.rounds;
        (rounds.is_joining, rounds.must_copy, rounds.repeats) = (false, false, 0);
        self.note_lag();
        self.answer_queries();
    }

    pub(super) fn others(&self) -> Vec<Member> {
        self.raft.configuration().members().filter(|to| *to != self.raft.identity().member).collect()
    }

    fn send_request(&mut self, to: Member, request: DigestRequest) {
        self.send(to, Message::DigestRequest(request));
    }

    pub(super) fn send(&mut self, to: Member, message: Message) {
        let envelope = self.envelope(to, Boot(0), message);
        self.out.push_back(ReplicaAction::Send(envelope));
    }
}

/// For the hosts of this workspace.
#[doc(hidden)]
impl<S: StateMachine> Replica<S> {
    /// From now on, the applier only freezes a state whose output is hashed, so that commands do not wait for the hash. The host must call
    /// [`take_hash_job`](crate::replica::Worked::take_hash_job) on the result of each work.
    pub fn hash_elsewhere(&mut self) {
        self.digests.rounds.hashes_elsewhere = true;
    }

    /// Reports the result of a [`HashJob`](super::HashJob).
    pub fn handle_hashed(&mut self, now: Instant, measured: Measured) {
        if self.stopped.is_some() {
            return;
        }
        self.advance(now);
        if let Err(reason) = self.take_measured(measured) {
            self.stop(reason);
        }
    }

    /// Makes the replicas of a node share one budget for hashing. `debt` is how long the node must still rest for the digests of all
    /// replicas. Returns the debt with this replica's last digest, which this replica then waits for.
    #[must_use]
    pub fn charge_hashing(&mut self, debt: Span) -> Span {
        let rounds = &mut self.digests.rounds;
        let cost = core::mem::take(&mut rounds.uncharged);
        if cost == Span(0) {
            return debt;
        }
        let debt = Span(debt.0.saturating_add(cost.0).saturating_add(ROUND_REST.0));
        rounds.rests_until = rounds.rests_until.max(self.now.plus(debt));
        debt
    }
}
