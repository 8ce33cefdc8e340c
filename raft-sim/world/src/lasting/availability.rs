//! The one rule of progress: while a majority of the voters is healthy and connected, and was so for ten seconds, it serves.
//!
//! If links are cut, there may be several such majorities. Then one of them must serve, and the subject may choose which.
//!
//! Architecture Invariant: no condition and no bound here names a mechanism of Raft or of a node.
//!
//! # The clauses
//!
//! - When the load is below half of what lines, disks and state machines can take, the cluster must complete each
//!   request at one of those voters within 5 seconds; a refusal or a timeout does not count.
//! - Under any load, the cluster must complete some request of each kind within 10 seconds.
//! - When no machine has a fault, and a command gets a single attempt, the cluster must complete or refuse the command,
//!   and not leave its outcome unknown.
//! - When an operator's call is possible, the cluster must not refuse the call, and finish it within 10 seconds plus
//!   twice the time to transfer the new member's state.
//! - When a membership change would end the service, the cluster must not make the change: the previous voters must
//!   keep serving, and a cluster that took writes without a pause must keep taking some.
//! - When a sound voter has asked for a snapshot to replace its damaged state, the cluster must deliver it within 15
//!   seconds plus twice the time to transfer it, even if links drop out for up to a second and a fifth of the time.
//! - When all calls have ended, the cluster must keep the voters that the last call left.
//! - When nothing changes, the cluster must use at most four more terms.
//!
//! The kinds of request are writes, linearizable reads, reads within an age, reads after a write, and pages of a feed. An empty page
//! does not count as an answer if a write at or after its index was acknowledged more than 5 seconds ago, so a feed may lag by that
//! much. If a membership change rules out the majority that serves, the next majority gets ten seconds. No process may exit on a
//! machine without a fault.
//!
//! # What the rule does not judge
//!
//! - Requests at a machine that is in no healthy majority. `run --details` prints how many requests were judged. A run
//!   in which no majority was ever healthy, for example because its only voter died, passes: safety was still checked,
//!   and the output says that availability was not.
//! - The first clause, for 25 seconds after an overload, because clients retry the overload's requests for ten seconds
//!   and the majority then gets its ten. A call's deadline starts again whenever any fault begins or ends. Many bursts
//!   or short faults can therefore hide an outage.
//! - A membership change, for what nobody could know when it was made: a later fault, a later rise of the load, or a
//!   link between two other members that flaps, is late, or is cut and leads to a new member. Nothing excuses a change
//!   to voters of which half have been down, paused or without a disk for ten seconds.
//!
//! With a cut between voters that stay, the clause on changes demands only that some writes go on. That demand is off
//! if the voters stay the same, or if, in the ten seconds before the change, ten writes arrived during two seconds in
//! which none completed. The clause can still blame a change in a cluster that has no healthy majority and hardly
//! serves.

use std::collections::BTreeMap;

use raft_sim_oracles::failure::{Breach, FailureKind};

use super::health::Health;
use super::{JUDGED, Lasting, names};
use crate::steps::Fault;
use crate::trace::seconds;
use crate::world::{Failed, Host, MACHINES_MAX, SECOND, Server, machines_of};

/// How long a majority must have been healthy.
const CALM: u64 = 10 * SECOND;
/// How long a request may take.
pub(super) const BOUND: u64 = 5 * SECOND;
/// The load is above half of the capacity while a cluster of half the speed would be so far behind.
const BACKLOG_MAX: u64 = 2 * SECOND;
/// So many writes at voters that are drawn at random reach each of them.
const WRITES_FOR_ALL: u64 = 50;
/// So long a time without a write that is done, while so many come, shows that a cluster hardly serves.
const PAUSE: (u64, u64) = (2 * SECOND, 10);
/// The most terms in a time in which nothing changes.
const TERMS_MAX: u64 = 4;
/// The name of a counter.
pub(super) const OUTAGE: &str = "failures while no machine completed writes";

/// What a client asks for. An answer of one kind makes up for none of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Read,
    Write,
    Within,
    After,
    Page,
}

/// Each kind in words.
const KINDS: [&str; 5] = ["read", "write", "read within an age", "read after a write", "step of a feed"];

impl Kind {
    pub(super) fn of_load(is_write: bool) -> Kind {
        if is_write { Kind::Write } else { Kind::Read }
    }
}

/// A request of a client.
#[derive(Clone, Copy, Debug)]
pub(super) struct Asked {
    pub(super) at: u64,
    pub(super) machine: usize,
    pub(super) kind: Kind,
    pub(super) is_once: bool,
}

#[derive(Default)]
pub(super) struct Availability {
    /// The requests that are younger than the bound, and whether each is done. A single try also counts as done if it is refused.
    young: BTreeMap<u64, (Asked, bool)>,
    /// The single tries that have not ended.
    tries: BTreeMap<u64, Asked>,
    /// When a cluster of half the speed would have done all requests.
    backlog_until: u64,
    overloaded: Option<u64>,
    /// By kind and machine: the first request since one of that kind was last done anywhere.
    waiting: [[Option<u64>; MACHINES_MAX]; KINDS.len()],
    /// By machine: when it last failed a client.
    failed: [Option<u64>; MACHINES_MAX],
    /// The voters before each change, and its beginning. A change soon after a fault empties this.
    before_changes: Vec<(u8, u64)>,
    /// The voters before the last change, if half of the new ones had long been dead then, and those. No later fault or load excuses that.
    hopeless: Option<(u8, u8)>,
    /// When a write was last done, and how many have come since.
    last_write: (u64, u64),
    /// When writes had last paused for [`PAUSE`] before one was done.
    paused: u64,
    /// That time, as it was when the last change began.
    paused_then: u64,
    /// Since when the open change is possible.
    possible_since: Option<u64>,
    /// The last term with a leader at the beginning of the present time without a change.
    calm_term: Option<u64>,
    /// The majorities that the story has named last.
    told: Vec<u8>,
}

impl Availability {
    /// A request comes, which keeps the cluster busy for `cost`.
    pub(super) fn note_request(&mut self, id: u64, asked: Asked, cost: u64) {
        self.backlog_until = self.backlog_until.max(asked.at) + 2 * cost;
        if self.backlog_until > asked.at + BACKLOG_MAX {
            // The excess is to be refused, so it does not pile up.
            (self.backlog_until, self.overloaded) = (asked.at + BACKLOG_MAX, Some(asked.at));
        }
        self.young.insert(id, (asked, false));
        self.last_write.1 += u64::from(asked.kind == Kind::Write);
        self.tries.extend(asked.is_once.then_some((id, asked)));
        self.waiting[asked.kind as usize][asked.machine].get_or_insert(asked.at);
    }

    pub(super) fn note_change(&mut self, now: u64, health: &Health, [before, after]: [u8; 2]) {
        let (is_calm, dead) = (health.struck + CALM <= now, health.dead & after);
        self.paused_then = self.paused;
        self.before_changes.push((before, now));
        self.before_changes.retain(|_| is_calm);
        self.hopeless = (is_calm && 2 * dead.count_ones() >= after.count_ones()).then_some((before, dead));
    }

    pub(super) fn note_dead(&mut self, dead: u8) {
        self.hopeless.take_if(|(_, then)| *then & !dead != 0);
    }

    /// A machine that kept up at the time of a change need not keep up with this.
    pub(super) fn note_more_load(&mut self) {
        self.before_changes.clear();
    }

    fn have_writes_paused(&self, now: u64) -> bool {
        self.last_write.0 + PAUSE.0 <= now && self.last_write.1 >= PAUSE.1
    }

    /// Whether the load has been below half since then. Clients repeat the requests of an overload for ten seconds.
    fn is_light_since(&self, since: u64) -> bool {
        self.overloaded.is_none_or(|at| at + CALM <= since)
    }
}

impl<S: Server> Lasting<'_, S> {
    /// The majorities that have been healthy and connected since ten seconds before this time.
    fn serving(&self, from: u64) -> Vec<u8> {
        let Some(since) = from.checked_sub(CALM) else { return Vec::new() };
        let (voters, after, change) = (self.operator.voters, self.operator.wanted(), self.operator.change);
        // A change that would end the service must wait. Nobody can know that of a fault or a load to come, nor of a link between two others.
        let is_known = |(_, began): &&(u8, u64)| {
            self.health.struck < *began && self.health.are_linked_since(after, self.now)
        };
        let Availability { before_changes, hopeless, .. } = &self.availability;
        let known = before_changes.iter().rev().take_while(is_known).map(|(before, _)| [*before; 2]);
        let earlier = known.chain(hopeless.map(|(before, _)| [before; 2]));
        let of =
            |sets: [u8; 2]| self.health.majorities(self.health.healthy_among(sets[0], since), &sets, since);
        let joint = of([voters, after]);
        if joint.is_empty() {
            return earlier.map(of).find(|majorities| !majorities.is_empty()).unwrap_or_default();
        }
        // A change may rule out the majority that the subject has chosen. The next one gets its ten seconds.
        if change.is_some_and(|change| since < change.began) { of([voters; 2]) } else { joint }
    }

    /// A machine has failed a client in a way that it must not, if it is in one of these majorities.
    fn blame(&mut self, machine: usize, serving: &[u8], what: impl FnOnce() -> String) {
        let is_leaving = self.operator.change.is_some_and(|change| change.leaving == Some(machine));
        if is_leaving || serving.iter().all(|set| (set & self.operator.voters) >> machine & 1 == 0) {
            return;
        }
        self.availability.failed[machine] = Some(self.now);
        let has_failed =
            |at: usize| self.availability.failed[at].is_some_and(|failed| self.now <= failed + BOUND);
        if serving.iter().all(|set| machines_of(*set).any(has_failed)) {
            self.break_rule(serving, Some(machine), &what());
        }
    }

    fn break_rule(&mut self, serving: &[u8], node: Option<usize>, what: &str) {
        if self.availability.have_writes_paused(self.now) {
            self.count(OUTAGE);
        }
        let what = format!("{what}; healthy and connected: {}", words(serving));
        self.fail(Breach { node, ..Breach::new(FailureKind::Liveness, "availability", what) });
    }

    pub(super) fn judge_reply(&mut self, id: u64, kind: Kind, reply: Result<(), Failed>) {
        let (is_done, own) = (reply.is_ok(), &mut self.availability);
        if let Some((asked, is_served)) = own.young.get_mut(&id) {
            *is_served = is_done || (asked.is_once && reply == Err(Failed::Refused));
        }
        if is_done {
            own.waiting[kind as usize] = Default::default();
        }
        if is_done && kind == Kind::Write {
            own.paused = if own.have_writes_paused(self.now) { self.now } else { own.paused };
            own.last_write = (self.now, 0);
        }
        let Some(Asked { at, machine, .. }) = own.tries.remove(&id) else { return };
        // A single try can't outlive the failure of another machine, or a change of the leader.
        let is_calm = self.health.changed.max(self.operator.acted) + CALM <= at
            && self.health.is_flawless(self.operator.voters);
        let is_refused_in_time = reply == Err(Failed::Refused) && self.now <= at + BOUND;
        if is_calm && self.operator.change.is_none() && !is_done && !is_refused_in_time {
            let node = machine + 1;
            let what = || {
                format!(
                    "n{node} has neither completed nor promptly refused a one-shot command sent at {}",
                    seconds(at)
                )
            };
            self.blame(machine, &self.serving(at), what);
        }
    }

    pub(super) fn judge_availability(&mut self) {
        self.judge_requests();
        self.judge_change();
        self.judge_service();
        self.judge_calm();
        self.judge_repairs();
    }

    /// A serving majority replaces the damaged state of a sound voter, also over links that drop out briefly.
    fn judge_repairs(&mut self) {
        let since = self.health.changed.max(self.operator.acted);
        let is_overdue = |at: &usize| {
            self.machines[*at].awaits_repair
                && self.health.is_sound_since(*at, since)
                && self.now > since + CALM + BOUND + self.health.allowance(*at, &self.capacity)
        };
        let Some(at) = machines_of(self.operator.voters).find(is_overdue) else { return };
        let serving = self.serving(since + CALM);
        if !serving.is_empty() && self.has_only_short_gaps() && self.availability.is_light_since(since) {
            self.break_rule(&serving, Some(at), &format!("n{} still waits for a new state", at + 1));
        }
    }

    /// Whether each link works for at least four fifths of the time, and is never out for more than a second.
    fn has_only_short_gaps(&self) -> bool {
        let is_short = |fault| matches!(fault, Fault::Flap(_, up, down) if down <= 1_000 && up >= 4 * down);
        self.server.view().inputs.faults.all().all(|fault| fault.links().is_none() || is_short(fault))
    }

    fn has_only_cuts(&self) -> bool {
        !self
            .server
            .view()
            .inputs
            .faults
            .all()
            .any(|fault| matches!(fault, Fault::Flap(..) | Fault::Delay(..)))
    }

    fn judge_requests(&mut self) {
        let from = self.now.saturating_sub(BOUND);
        // The oldest of these requests came a look earlier.
        let serving = self.serving(from.saturating_sub(SECOND / 10));
        let is_light = self.availability.is_light_since(from.saturating_sub(CALM));
        let due = Vec::from_iter(self.availability.young.extract_if(.., |_, (asked, _)| asked.at <= from));
        for (_, (Asked { at, machine, kind, is_once }, is_served)) in due {
            // A client of a bare subject can't repeat what it has given to a leader that then fails.
            if S::IS_BARE && at < self.health.changed.max(self.operator.acted) + CALM {
                self.count("requests not judged: something has changed, and their client can't repeat them");
                continue;
            }
            let is_owed = serving.iter().any(|set| set >> machine & 1 == 1);
            let is_load = matches!(kind, Kind::Read | Kind::Write);
            self.count(match (is_owed, is_light) {
                (true, true) if !is_load => "requests of readers judged: each must be done",
                _ if !is_load => "requests of readers under overload, or outside of a healthy majority",
                (true, true) => JUDGED,
                (true, false) => "requests judged: under overload",
                (false, _) => "requests not judged: no healthy majority has their machine",
            });
            if is_light && !is_served && !is_once {
                let (node, kind) = (machine + 1, KINDS[kind as usize]);
                let what = || {
                    format!(
                        "n{node} has not completed a {kind} sent at {} within {}",
                        seconds(at),
                        seconds(BOUND)
                    )
                };
                self.blame(machine, &serving, what);
            }
        }
        // Under any load, all kinds go on.
        for (kind, name) in KINDS.into_iter().enumerate() {
            for machine in 0..self.machines.len() {
                let Some(at) =
                    self.availability.waiting[kind][machine].take_if(|at| *at + 2 * BOUND <= self.now)
                else {
                    continue;
                };
                self.blame(machine, &self.serving(at), || {
                    format!("no {name} was done since n{} got one at {}", machine + 1, seconds(at))
                });
            }
        }
    }

    /// The majorities in which the open change can be made, with its caller and its newcomer. Empty unless all have them.
    fn able_to_change(&self) -> Vec<u8> {
        let (Some(change), Some(since)) = (self.operator.change, self.now.checked_sub(CALM)) else {
            return Vec::new();
        };
        let is_sound =
            |at: &usize| self.health.is_sound_since(*at, self.now) && self.slowed_until(*at) <= self.now;
        let (voters, newcomer) = (self.operator.voters, change.newcomer.filter(is_sound));
        let among = self.health.healthy_among(voters, since) | newcomer.map_or(0, |at| 1 << at);
        let needed = change.newcomer.map_or(0, |at| 1 << at) | 1 << self.operator.caller;
        let sets = self.health.majorities(among, &[voters, change.voters_after(voters)], self.now);
        let is_possible = sets
            .iter()
            .all(|set| set & needed == needed && self.health.are_linked_since(set & voters, since));
        if is_possible && self.availability.is_light_since(since) { sets } else { Vec::new() }
    }

    fn judge_change(&mut self) {
        let able = self.able_to_change();
        let since = &mut self.availability.possible_since;
        *since = (!able.is_empty()).then(|| since.unwrap_or(self.now));
        let (Some(since), Some(change)) = (*since, self.operator.change) else { return };
        // A fault of another machine may cost what was done so far.
        let since = since.max(self.health.changed);
        let needs = 2 * BOUND + change.newcomer.map_or(0, |at| self.health.allowance(at, &self.capacity));
        if self.now > since + needs {
            let (since, needs) = (seconds(since), seconds(needs));
            let what =
                format!("the operator's call is possible since {since}, and has not ended within {needs}");
            self.break_rule(&able, Some(self.operator.caller), &what);
        }
    }

    /// A cluster that took writes without a pause until a change takes them after it too, whether or not a majority was healthy, and whoever has left.
    fn judge_service(&mut self) {
        let ((done, since), changes) = (self.availability.last_write, &self.availability.before_changes);
        let after = self.operator.wanted();
        // Members can find out which links between them are cut.
        let is_known = |before: u8| after & !before == 0 && self.has_only_cuts();
        let is_cause = |(before, began): &(u8, u64)| {
            self.health.struck < *began
                && *began <= done + 2 * SECOND
                && self.availability.paused_then + CALM <= *began
                && done <= self.operator.acted + SECOND
                && *before != after
                && (is_known(*before) || self.health.are_linked_since(before | after, self.now))
        };
        if since >= WRITES_FOR_ALL && done + 2 * BOUND <= self.now && changes.iter().any(is_cause) {
            let what = format!("a change has ended the service: no write was done since {}", seconds(done));
            self.fail(Breach::new(FailureKind::Liveness, "availability", what));
        }
    }

    /// The open call ends.
    pub(super) fn judge_call(&mut self, reply: Result<(), Failed>) {
        let began = self.operator.change.and_then(|change| change.call).map_or(0, |(_, began)| began);
        let able = self.able_to_change();
        let was_possible =
            self.availability.possible_since.is_some_and(|since| since <= began) && !able.is_empty();
        if was_possible {
            self.count("calls judged");
        }
        if was_possible && reply == Err(Failed::Refused) && self.health.struck + CALM <= began {
            let what = "the operator's call is possible, and is refused";
            self.break_rule(&able, Some(self.operator.caller), what);
        }
        if reply != Err(Failed::Unknown) {
            self.availability.possible_since = None;
        }
    }

    /// While nothing changes, neither do the voters, and the terms stop growing.
    fn judge_calm(&mut self) {
        let leader = self.leader().map(|leader| (leader, self.server.standing(leader)));
        if let (Some((leader, Some((term, [voters, outgoing])))), None) = (leader, self.operator.change)
            && term == self.last_term
            && voters | outgoing != self.operator.voters
        {
            let what = format!(
                "all calls have ended with the voters {}, and leader n{} has {}",
                names(self.operator.voters),
                leader + 1,
                names(voters | outgoing)
            );
            self.fail(Breach::new(FailureKind::Liveness, "availability", what));
        }
        let serving = self.serving(self.now);
        if serving != self.availability.told {
            self.announce("availability", format!("must serve: {}", words(&serving)));
            self.availability.told.clone_from(&serving);
        }
        let is_calm = !serving.is_empty() && self.health.changed.max(self.operator.acted) + CALM <= self.now;
        let first = &mut self.availability.calm_term;
        *first = is_calm.then(|| first.unwrap_or(self.last_term));
        if let Some(first) = first.filter(|first| self.last_term > first + TERMS_MAX) {
            let what = format!("the term has grown from {first} to {} while nothing changed", self.last_term);
            self.break_rule(&serving, None, &what);
        }
    }
}

fn words(majorities: &[u8]) -> String {
    let sets = majorities.iter().map(|set| names(*set));
    sets.reduce(|all, set| format!("{all}, or {set}")).unwrap_or_else(|| "nobody".to_owned())
}
