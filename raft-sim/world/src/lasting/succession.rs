//! Planned stops, signs of dead processes, and the rule `succession`: a leader that ends is replaced before any election timeout is over, and
//! a forged sign replaces none.
//!
//! The bound of 240 ms applies only to three or more healthy voters with round trips up to 4 ms, syncs up to 5 ms, no loss, no surge
//! so far and no second fault. A single long command does not count as a surge. `run --details` prints how many successions were
//! judged. In all other cases, only the 5 seconds of the rule `availability` bound a succession.

use raft_sim_oracles::failure::{Breach, FailureKind};

use super::{Lasting, Planned};
use crate::steps::{Deployment, Fault, Move, Requests, Signs, Step, Variety};
use crate::trace::seconds;
use crate::world::{Host, Order, SECOND, Server, Verdict, machines_of};

/// Less than the default election timeout without one heartbeat.
const VACANCY_MAX: u64 = 240_000;
/// With a far voter, a succession may also take this many of its round trips: half of one for the leader's last message, one for the
/// sign, two to confirm it, one and a half for the pre-vote, and one for the vote.
const FAR_ROUND_TRIPS: u64 = 6;
/// A surge of one request that costs at most this many microseconds excuses no vacancy.
const SLIGHT_COST: u64 = 5_000;
/// The first election is over by then.
const FOUNDED: u64 = 3 * SECOND;

impl<S: Server> Lasting<'_, S> {
    /// A process asks the network whether another one listens.
    pub(super) fn probe(&mut self, from: usize, to: usize) {
        let faults = &self.server.view().inputs.faults;
        let is_closed =
            !self.machines[to].is_running && !faults.has(to, Fault::PowerLoss) && faults.is_whole(from, to);
        if self.capacity.deployment.signs == Signs::Forged
            || (self.capacity.deployment.signs == Signs::True && is_closed)
        {
            self.sign(from, to);
        }
    }

    fn sign(&mut self, at: usize, about: usize) {
        self.count(if self.machines[about].is_running { "signs: forged" } else { "signs: true" });
        let way = self.server.view().inputs.hardware.as_ref().map_or(0, |it| it.latency(at, about));
        self.plan(self.now + 2 * way, Planned::Order(at, Order::Sign(about)));
    }

    /// A fault is about to strike a machine or its links. It excuses a vacancy that has begun before, even in the same microsecond.
    pub(super) fn expect_successor(&mut self, machine: usize, what: Fault) {
        let (Deployment { signs, settings, .. }, timing) = (self.capacity.deployment, self.capacity.timing);
        // Leases, and a quiet cluster, leave a dead leader to the timeout.
        let is_noticed = what == Fault::Stop
            || (what == Fault::Kill && signs != Signs::None && settings == Variety::Default);
        let is_quick = timing.latency_us <= 2_000 && timing.network.loss_ppm == 0 && timing.sync_us <= 5_000;
        let (voters, since) = (self.operator.voters, self.now.saturating_sub(SECOND));
        let is_slight = |(requests, ms): (Requests, u64)| {
            SECOND * ms <= requests.interval_us && self.capacity.cost(requests.bytes) <= SLIGHT_COST
        };
        let is_calm = machines_of(voters).all(|at| self.health.is_healthy_since(at, since))
            && self.health.are_linked_since(voters, since)
            && self.operator.change.is_none()
            && self.operator.acted <= since
            && self.surges_through(self.now + VACANCY_MAX).all(is_slight);
        let is_leader = self.leader() == Some(machine) && voters.count_ones() >= 3;
        self.vacant_since = (is_noticed && is_quick && is_calm && is_leader).then_some(self.now);
    }

    /// The streams that have an end and commands of some length, with that end in milliseconds, if they begin by this time.
    fn surges_through(&self, time: u64) -> impl Iterator<Item = (Requests, u64)> {
        self.walk.steps.iter().filter_map(move |&Step { what, time_ms, for_ms, .. }| {
            let Move::Requests(requests) = what else { return None };
            (requests.bytes > 0 && 1_000 * time_ms.unwrap_or(0) <= time).then_some((requests, for_ms?))
        })
    }

    pub(super) fn judge_new_leader(&mut self, at: usize) {
        self.judge_vacancy();
        if self.vacant_since.take().is_some() {
            self.count("successions judged");
        }
        let is_untouched = self.health.struck == 0
            && self.operator.acted == 0
            && self.surges_through(self.now).next().is_none();
        // A leader that falls behind may hand over.
        let is_unasked = self.machines[at].has_campaigned;
        if self.capacity.deployment.signs == Signs::Forged
            && self.capacity.deployment.settings == Variety::Default
            && is_unasked
            && is_untouched
            && self.now > FOUNDED
        {
            self.break_succession(
                "the leader was deposed by forged signs (\"port unreachable\") alone".to_owned(),
            );
        }
    }

    pub(super) fn watch_succession(&mut self) -> Verdict {
        self.judge_vacancy();
        for at in 0..self.machines.len() {
            let machine = &self.machines[at];
            if let Some(since) = machine.stopping_since.filter(|since| since + SECOND <= self.now) {
                if self.walk.steps.iter().all(|step| step.what != Move::Fault(Fault::Pause)) {
                    let what = format!("n{} was asked to end at {}, and still runs", at + 1, seconds(since));
                    self.break_succession(what);
                }
                self.end_process(at, Some(false))?;
            }
            if let Some(leader) =
                self.leader().filter(|it| *it != at && self.capacity.deployment.signs == Signs::Forged)
            {
                self.sign(at, leader);
            }
        }
        Ok(())
    }

    fn judge_vacancy(&mut self) {
        self.vacant_since.take_if(|since| self.health.changed.max(self.operator.acted) > *since);
        let longest = VACANCY_MAX + FAR_ROUND_TRIPS * 2 * self.capacity.timing.network.far_us;
        if let Some(since) = self.vacant_since.filter(|since| since + longest < self.now) {
            let (ended, ms) = (seconds(since), longest / 1_000);
            self.break_succession(format!("the leader has ended at {ended}, and {ms} ms later nobody leads"));
        }
    }

    fn break_succession(&mut self, what: String) {
        self.fail(Breach::new(FailureKind::Liveness, "succession", what));
    }
}
