//! Planned stops, signs of dead processes, and the rule `succession`: a leader that ends is replaced before any election timeout is over, and
//! a forged sign replaces none.
//!
//! The bound of 240 ms applies only to three or more healthy voters with round trips up to 4 ms, syncs up to 5 ms, no loss, no surge
//! so far and no second fault. A single long command does not count as a surge. `run --details` prints how many successions were
//! judged. In all other cases, only the 5 seconds of the rule `availability` bound a succession.

use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_world::subject::Request;

use crate::faults::is_whole;
use crate::load::cost;
use crate::plan::{Plan, Signs, Surge, Trouble};
use crate::world::{Call, World};
use crate::{SECOND, machines_of, seconds};

/// Less than the default election timeout without one heartbeat.
const VACANCY_MAX: u64 = 240_000;
/// With a far voter, a succession may also take this many of its round trips: half of one for the leader's last message, one for the
/// sign, two to confirm it, one and a half for the pre-vote, and one for the vote.
const FAR_ROUND_TRIPS: u64 = 6;
/// A surge of one request that costs at most this many microseconds excuses no vacancy.
const SLIGHT_COST: u64 = 5_000;
/// The first election is over by then.
const FOUNDED: u64 = 3 * SECOND;

impl World<'_> {
    pub(crate) fn stop(&mut self, at: usize) {
        let machine = &self.machines()[at];
        if machine.is_running && machine.stopping_since.is_none() {
            self.machine(at).stopping_since = Some(self.now);
            self.request(at, Request::Stop);
        }
    }

    /// A process asks the network whether another one listens.
    pub(crate) fn probe(&mut self, from: usize, to: usize) {
        let machine = &self.machines()[to];
        let is_closed =
            !machine.is_running && !machine.condition.is_powerless && is_whole(&self.faults, from, to);
        if self.plan.signs == Signs::Forged || (self.plan.signs == Signs::True && is_closed) {
            self.sign(from, to);
        }
    }

    fn sign(&mut self, at: usize, about: usize) {
        self.count(if self.machines()[about].is_running { "signs: forged" } else { "signs: true" });
        let sign = Request::Sign { machine: about as u64 + 1 };
        let way = self.plan.network.latency_us + self.plan.network.detour(at, about);
        self.plan_call(self.now + 2 * way, at, Call::Request(sign));
    }

    /// A fault is about to strike a machine or its links. It excuses a vacancy that has begun before, even in the same microsecond.
    pub(crate) fn expect_successor(&mut self, machine: usize, what: Trouble) {
        let Plan { network, hardware, load, signs, has_default_settings, .. } = self.plan;
        // Leases, and a quiet cluster, leave a dead leader to the timeout.
        let is_noticed = what == Trouble::Stop
            || (what == Trouble::Kill && *signs != Signs::None && *has_default_settings);
        let is_quick = network.latency_us <= 2_000 && network.loss_ppm == 0 && hardware.sync_us <= 5_000;
        let (voters, since) = (self.operator.voters, self.now.saturating_sub(SECOND));
        let is_slight = |Surge { for_ms, requests, .. }: &Surge| {
            for_ms * requests.per_second <= 1 && cost(self.plan, requests.bytes) <= SLIGHT_COST
        };
        let is_calm = machines_of(voters).all(|at| self.health.is_healthy_since(at, since))
            && self.health.are_linked_since(voters, since)
            && self.operator.change.is_none()
            && self.operator.acted <= since
            && load.surges.iter().all(|it| is_slight(it) || it.at_ms * 1_000 > self.now + VACANCY_MAX);
        let is_leader = self.cluster.leader() == Some(machine) && voters.count_ones() >= 3;
        self.vacant_since = (is_noticed && is_quick && is_calm && is_leader).then_some(self.now);
    }

    pub(crate) fn judge_new_leader(&mut self, at: usize) {
        self.judge_vacancy();
        if self.vacant_since.take().is_some() {
            self.count("successions judged");
        }
        let is_untouched = self.health.struck == 0
            && self.operator.acted == 0
            && self.plan.load.surges.iter().all(|surge| surge.at_ms * 1_000 > self.now);
        // A leader that falls behind may hand over.
        let is_unasked = self.now < self.machines()[at].campaigned + SECOND;
        if self.plan.signs == Signs::Forged
            && self.plan.has_default_settings
            && is_unasked
            && is_untouched
            && self.now > FOUNDED
        {
            self.break_succession(
                "the leader was deposed by forged signs (\"port unreachable\") alone".to_owned(),
            );
        }
    }

    pub(crate) fn watch_succession(&mut self) {
        self.judge_vacancy();
        for at in 0..self.machines().len() {
            let machine = &self.machines()[at];
            if let Some(since) = machine.stopping_since.filter(|since| since + SECOND <= self.now) {
                if self.plan.faults.iter().all(|fault| fault.what != Trouble::Pause) {
                    let what = format!("n{} was asked to end at {}, and still runs", at + 1, seconds(since));
                    self.break_succession(what);
                }
                self.kill(at);
            }
            if let Some(leader) =
                self.cluster.leader().filter(|it| *it != at && self.plan.signs == Signs::Forged)
            {
                self.sign(at, leader);
            }
        }
    }

    fn judge_vacancy(&mut self) {
        self.vacant_since.take_if(|since| self.health.changed.max(self.operator.acted) > *since);
        let longest = VACANCY_MAX + FAR_ROUND_TRIPS * 2 * self.plan.network.far_us;
        if let Some(since) = self.vacant_since.filter(|since| since + longest < self.now) {
            let (ended, ms) = (seconds(since), longest / 1_000);
            self.break_succession(format!("the leader has ended at {ended}, and {ms} ms later nobody leads"));
        }
    }

    fn break_succession(&mut self, what: String) {
        self.fail(Breach::new(FailureKind::Liveness, "succession", what));
    }
}
