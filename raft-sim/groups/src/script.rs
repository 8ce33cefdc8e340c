//! The stages of a run.

mod bad_days;
mod guards;
mod recovery;
mod sharing;
mod unhealed;

use std::panic::{AssertUnwindSafe, catch_unwind};

use raft_core::{Index, Term};
use raft_sim_oracles::failure::{Breach, FailureKind, panic_message};
use raft_sim_world::dice::Dice;
use raft_sim_world::run::RunReport;
use raft_sim_world::trace::{Trace, What};

use crate::cluster::{Cluster, Mishap, Trouble};
use crate::env::Env;
use crate::faults::{self, Faults};
use crate::keys::Keys;
use crate::load::Load;
use crate::operator::Operator;
use crate::plan::{BAD_DAYS, Plan, Rate, Stage, TIMEOUT, UNHEALED};
use crate::progress::{self, Lack};
use crate::report::Report;
use crate::service::{Service, Wish};

/// Clients, operator and faults act about so often.
const ROUND: u64 = TIMEOUT / 6;
/// In election timeouts: a cluster comes to rest; a group without requests gets a leader, and so long again for each `wakes_max` groups.
const REST_TIMEOUTS: u64 = 120;
const SUCCESSION_TIMEOUTS: u64 = 16;
const TURN_TIMEOUTS: u64 = 3;

/// Runs a plan with a service, or with the built-in keys. The [`RunReport`] is about the failing group, or about the first group if no
/// group has failed; with `trace`, it has that group's records and history.
pub fn run_recorded(plan: &Plan, service: Option<&mut dyn Service>, trace: bool) -> (RunReport, Report) {
    let mut keys = Keys::new(plan);
    let service: &mut dyn Service = if let Some(service) = service { service } else { &mut keys };
    let report = Report { trace: Trace::new(trace), ..Report::default() };
    let env = Env { now: 0, dice: Dice(plan.seed).split().split(), report, running: (None, None) };
    let cluster = Cluster::new(plan, env, service);
    let mut run = Run { cluster, load: Load::default(), operator: Operator::default() };
    if let Err(panic) = catch_unwind(AssertUnwindSafe(|| run.all_stages())) {
        let ((group, node), what) = (run.cluster.env.running, panic_message(panic.as_ref()));
        run.cluster.env.fail(group, Breach { node, ..Breach::new(FailureKind::Panic, "panic", what) });
    }
    (0..plan.nodes()).for_each(|node| run.cluster.record_end(node, None));
    let mut report = Report { ended: run.cluster.env.now, ..run.cluster.env.report };
    if let Some(failure) = report.failure.take() {
        let (group, cause) = service.explain(report.group, failure);
        report.blame(group, cause);
    }
    let shown = report.group.unwrap_or(0);
    let history = trace.then(|| service.history(shown)).flatten();
    (RunReport { history, ..report.of_group(plan, shown) }, report)
}

/// The boot, the term, and the ends of the log and of the snapshot, of each replica of a group.
type Standing = Vec<(u64, Term, Index, Index)>;

/// Its methods return None once a rule is broken.
struct Run<'a> {
    cluster: Cluster<'a>,
    load: Load,
    operator: Operator,
}

impl Run<'_> {
    fn all_stages(&mut self) -> Option<()> {
        let plan = self.cluster.plan;
        let has = |stage| plan.stages.contains(&stage);
        self.storm()?;
        if has(Stage::Lasting) {
            self.lasting()?;
        }
        self.stage("all faults are healed, and the load ends");
        faults::heal(&mut self.cluster);
        self.heal(u64::MAX)?;
        // A process that has found its disk full ends only with its next poll.
        self.cluster.machines.iter_mut().for_each(|machine| machine.disk.lacked_space = None);
        self.cluster.is_resting = true;
        self.operator.forget_restarts();
        if has(Stage::Rest) || has(Stage::Outage) {
            self.drain(None)?;
        }
        if has(Stage::Outage) {
            self.lose_a_node()?;
        }
        if has(Stage::PowerLoss) {
            self.stage("all nodes lose their power");
            (0..plan.nodes()).for_each(|node| self.cluster.crash(node, Mishap::PowerLoss));
            faults::uncover(&mut self.cluster);
        }
        self.close()?;
        if has(Stage::Overload) {
            self.overload()?;
        }
        self.verdicts()?;
        let mut last_stages = BAD_DAYS.into_iter().chain(UNHEALED).filter(|stage| has(*stage));
        last_stages.try_for_each(|stage| self.bad_day(stage))?;
        if let Some((name, group, failure)) = self.load.defect.take() {
            self.cluster.env.fail(Some(group), failure);
            self.cluster.env.report.known_defect = Some(name);
        }
        Some(())
    }

    fn bad_day(&mut self, stage: Stage) -> Option<()> {
        self.load.is_closing = false;
        self.drain(None)?;
        match stage {
            // Shrinking takes nodes away, and these stages cannot happen without them.
            Stage::Growth | Stage::NeedlessBootstrap | Stage::OldCopy | Stage::PartialPartition
                if self.cluster.plan.nodes() < 3 =>
            {
                Some(())
            }
            Stage::BusyFollower | Stage::OtherState if self.cluster.plan.nodes() < 2 => Some(()),
            Stage::StartOnFullDisk | Stage::SnapshotOnFullDisk | Stage::WritesOnFullDisk => {
                self.fill_disk(stage)
            }
            Stage::EmptyDisk => self.return_empty(),
            Stage::Growth => self.grow(),
            Stage::StuckFollower => self.outrun_follower(),
            Stage::SlowNode => self.slow_down_node(),
            Stage::Recovery => self.recover_group(),
            Stage::BusyFollower => self.flood_follower(),
            Stage::FarDeadline => self.await_far_deadline(),
            Stage::OtherState => self.enter_with_other_state(),
            Stage::NeedlessBootstrap => self.bootstrap_needlessly(),
            Stage::IdleDamage => self.damage_idle_log(),
            Stage::OldCopy => self.start_from_old_copy(),
            Stage::RestartsOnFullDisks => self.restart_on_full_disks(),
            Stage::PartialPartition => self.partition_partially(),
            Stage::TwoFaults => self.combine_faults(),
            Stage::Lasting | Stage::Rest | Stage::Outage | Stage::PowerLoss | Stage::Overload => Some(()),
        }?;
        self.verdicts()
    }

    fn verdicts(&mut self) -> Option<()> {
        let Cluster { env, judge, service, .. } = &mut self.cluster;
        // A verdict is no part of the last event.
        env.report.events += 1;
        judge.groups.iter_mut().enumerate().try_for_each(|(number, group)| {
            env.running = (Some(number), None);
            group.ask(env, None, |oracles| oracles.survey());
            service.verdict(number).unwrap_or_else(|failure| group.fail(env, failure.into()));
            env.report.failure.is_none().then_some(())
        })
    }

    fn lose_a_node(&mut self) -> Option<()> {
        let victim = self.cluster.env.dice.place(self.cluster.plan.nodes());
        let (all, deaf) =
            (Trouble::Cut { to: u8::MAX, from: u8::MAX }, Trouble::Cut { to: 0, from: u8::MAX });
        let troubles = [None, Some(Trouble::Down), Some(Trouble::HungDisk), Some(all), Some(deaf)];
        match self.cluster.env.dice.pick(&troubles) {
            Some(trouble) => self.outage(victim, trouble),
            None => self.drain(Some(victim)),
        }
    }

    fn storm(&mut self) -> Option<()> {
        let mut faults = Faults::new(&mut self.cluster);
        let first = self.cluster.env.dice.pick(&[0, 3 * TIMEOUT, 3 * TIMEOUT]);
        while self.cluster.env.now < self.cluster.plan.storm {
            if self.cluster.env.now >= first {
                faults.round(&mut self.cluster);
            }
            self.busy_round()?;
        }
        Some(())
    }

    fn lasting(&mut self) -> Option<()> {
        self.stage("the random faults end, and some long-lasting faults begin");
        faults::heal(&mut self.cluster);
        faults::begin_lasting(&mut self.cluster);
        self.load.is_flood_due = self.cluster.env.dice.one_in(4);
        (0..self.cluster.env.dice.octaves(6)).try_for_each(|_| self.busy_round())?;
        self.serve(Wish::Write, Run::busy_round)?;
        if self.cluster.env.dice.one_in(2) {
            self.repair_beside_faults()?;
        }
        self.stage("only the groups stay stuck");
        self.heal(faults::NODE_FAULT_ENDS)?;
        self.serve(Wish::Write, Run::round)?;
        self.repair_beside_faults()
    }

    /// Groups that have no fault at any member lose a replica, and must get a new one while the faults of the others last.
    fn repair_beside_faults(&mut self) -> Option<()> {
        self.stage("replicas of healthy groups are replaced");
        self.operator.forget_restarts();
        let mut groups = progress::viable(&self.cluster);
        groups.retain(|group| self.operator.replace_healthy(&mut self.cluster, *group));
        self.wait(REST_TIMEOUTS, &|run| progress::placed(&run.cluster, &run.operator, &groups))
    }

    /// Ends the troubles that are due by this time, and waits for the queues that they have filled.
    fn heal(&mut self, due: u64) -> Option<()> {
        self.cluster.heal(due);
        while self.cluster.machines.iter().any(|machine| machine.has(Trouble::Backlog)) {
            self.round()?;
        }
        Some(())
    }

    /// Drains one node or none, and waits for rest.
    fn drain(&mut self, drained: Option<usize>) -> Option<()> {
        (0..self.cluster.plan.nodes())
            .for_each(|node| _ = self.cluster.call(node, |groups, _| groups.drain(Some(node) == drained)));
        drained.into_iter().for_each(|node| self.cluster.env.note(None, node, "judged: a drain"));
        self.load.forget_demands();
        self.wait(REST_TIMEOUTS, &|run| {
            progress::led(&run.cluster)?;
            progress::placed(&run.cluster, &run.operator, &progress::viable(&run.cluster))?;
            progress::at_rest(&run.cluster)?;
            progress::spread(&run.cluster, drained)
        })?;
        progress::viable(&self.cluster).into_iter().for_each(|group| self.cluster.note_rest(group));
        let Cluster { plan, env, judge, machines, .. } = &mut self.cluster;
        (0..plan.nodes())
            .for_each(|node| judge.check_files(env, node, &machines[node].disk.files, &plan.settings));
        Some(())
    }

    /// A node of a quiet cluster fails, and returns.
    fn outage(&mut self, victim: usize, trouble: Trouble) -> Option<()> {
        self.stage("a node of the quiet cluster fails");
        let groups = progress::viable(&self.cluster);
        let failed = self.cluster.env.now;
        let mut before: Vec<_> = groups.iter().map(|group| (*group, self.standing(*group))).collect();
        // After a slow digest, the next comparison of a quiet group comes late, whatever happens meanwhile.
        before.retain(|(group, _)| !self.has_comparison_due(*group));
        let led: Vec<usize> =
            groups.iter().copied().filter(|group| self.cluster.leader(*group) == Some(victim)).collect();
        self.cluster.afflict(victim, trouble, u64::MAX);
        // Only a write shows that a disk hangs.
        if trouble == Trouble::HungDisk {
            self.operator.found(&mut self.cluster, victim, 0);
        }
        // Some clients have not noticed the failure.
        for _ in 0..self.cluster.env.dice.pick(&[0, 1, 30]) {
            for group in led.iter().step_by(2) {
                let wish = if group % 3 == 0 { Wish::Write } else { Wish::Read };
                self.load.ask(&mut self.cluster, *group, victim, wish, 0);
            }
            self.round()?;
        }
        let turns = (groups.len() / self.cluster.plan.settings.wakes_max) as u64;
        self.wait(SUCCESSION_TIMEOUTS + TURN_TIMEOUTS * turns, &|run| progress::led(&run.cluster))?;
        let served = progress::viable(&self.cluster);
        led.iter()
            .filter(|group| served.contains(group))
            .for_each(|_| self.cluster.env.count("judged: a quiet group has lost its leader"));
        served.iter().step_by(3).for_each(|group| self.load.demand(&self.cluster, *group, Wish::Write));
        let asked = self.cluster.env.now;
        while self.load.owes(&self.cluster, asked) || self.cluster.env.now < asked + 2 * TIMEOUT {
            self.round()?;
        }
        self.wait(REST_TIMEOUTS, &|run| progress::at_rest(&run.cluster))?;
        // Balancing may have tried a handover, and then the node has missed a round of heartbeats.
        let has_balanced = |group: usize| {
            let leader = self.cluster.leader(group).and_then(|node| self.cluster.judge.seat(group, node));
            self.cluster.plan.settings.balances_leaders && leader.is_some_and(|seat| seat.spoke > failed)
        };
        before.retain(|(group, _)| {
            !led.contains(group) && !served.iter().step_by(3).any(|it| it == group) && !has_balanced(*group)
        });
        self.come_back(victim, before)
    }

    /// `untouched` has the groups that were asked nothing, as they were before the node failed.
    fn come_back(&mut self, victim: usize, untouched: Vec<(usize, Standing)>) -> Option<()> {
        self.stage("it returns");
        let returned = self.cluster.env.now;
        faults::heal(&mut self.cluster);
        self.pass(3 * TIMEOUT)?;
        self.drain(None)?;
        for (group, before) in untouched {
            // A replica that starts again asks the others what they have heard of it.
            if before == self.standing(group) {
                let (record, env) = (&mut self.cluster.judge.groups[group], &mut self.cluster.env);
                env.count("judged: a group that a return must not wake");
                let sleeps = record.seats.iter().flatten().all(|seat| seat.spoke < returned);
                record.demand(env, sleeps, "needless-waking", victim, || {
                    "has missed nothing, and its return wakes the group".into()
                });
            }
        }
        Some(())
    }

    /// Whether a replica of this quiet group has set a timer, which it needs only to compare the states.
    fn has_comparison_due(&self, group: usize) -> bool {
        let mut replicas =
            (0..self.cluster.plan.nodes()).filter_map(|node| self.cluster.replica(node, group));
        replicas.any(|replica| replica.next_tick().is_some() && replica.raft().next_tick().is_none())
    }

    fn standing(&self, group: usize) -> Standing {
        let rafts = (0..self.cluster.plan.nodes()).filter_map(|node| self.cluster.raft(node, group));
        rafts
            .map(|raft| (raft.boot().0, raft.term(), raft.status().last.index, raft.snapshot_last().index))
            .collect()
    }

    fn close(&mut self) -> Option<()> {
        self.stage("each group is read, and its clients send their closing operations");
        self.wait(REST_TIMEOUTS, &|run| progress::running(&run.cluster))?;
        self.serve(Wish::Read, Run::round)?;
        self.closing_operations()?;
        let Cluster { env, judge, .. } = &mut self.cluster;
        for group in &judge.groups {
            if group.has_majority(&|_| true) {
                env.count("judged: a group that serves at the end");
            } else if group.seats.iter().any(Option::is_some) {
                env.count(group.why_without_majority());
            }
        }
        Some(())
    }

    /// The service repeats each closing operation until it is answered. The rule `availability` bounds the wait for the next answer.
    fn closing_operations(&mut self) -> Option<()> {
        let mut groups = progress::viable(&self.cluster);
        groups.iter().for_each(|group| self.cluster.service.begin_closing(*group));
        self.load.is_closing = true;
        loop {
            groups
                .retain(|group| self.cluster.has_majority(*group) && !self.cluster.service.is_closed(*group));
            if groups.is_empty() {
                return Some(());
            }
            for group in &groups {
                self.load.demand(&self.cluster, *group, Wish::Read);
                if let Some(leader) = self.cluster.leader(*group) {
                    _ = (0..self.cluster.plan.clients)
                        .all(|_| self.load.ask(&mut self.cluster, *group, leader, Wish::Read, 0));
                }
            }
            self.round()?;
        }
    }

    /// More groups wake than the links have heartbeats for. The requests end, and the links stay as they are.
    fn overload(&mut self) -> Option<()> {
        self.stage("many more groups are created");
        let (nodes, crowd) = (self.cluster.plan.nodes(), 150 + self.cluster.env.dice.place(100));
        self.cluster.rate = None;
        (0..crowd).for_each(|_| self.operator.found(&mut self.cluster, 0, 3));
        self.drain(None)?;
        self.stage("all links become narrow, and all groups are read");
        let bytes_per_second = self.cluster.env.dice.pick(&[8_000, 16_000, 32_000]);
        // A round trip through full queues takes less than an election timeout.
        self.cluster.rate = Some(Rate { bytes_per_second, queue_bytes: bytes_per_second / 20 });
        let groups = progress::viable(&self.cluster);
        for _ in 0..5 {
            let node = self.cluster.env.dice.place(nodes.min(3));
            groups.iter().for_each(|group| _ = self.load.ask(&mut self.cluster, *group, node, Wish::Read, 0));
            self.pass(2 * TIMEOUT)?;
        }
        self.stage("the requests end");
        if progress::led(&self.cluster).is_err() {
            self.cluster.env.count("judged: an overload that has cost leaders");
        }
        // Congestion may leave one turn.
        self.wait(REST_TIMEOUTS + TURN_TIMEOUTS * groups.len() as u64, &|run| progress::at_rest(&run.cluster))
    }

    /// Demands an operation of each group. The rule `availability` bounds the wait.
    fn serve(&mut self, wish: Wish, round: fn(&mut Self) -> Option<()>) -> Option<()> {
        let began = self.cluster.env.now;
        (0..self.cluster.judge.groups.len()).for_each(|group| self.load.demand(&self.cluster, group, wish));
        while self.load.owes(&self.cluster, began) {
            round(self)?;
        }
        Some(())
    }

    fn wait(&mut self, timeouts: u64, goal: &dyn Fn(&Self) -> Result<(), Lack>) -> Option<()> {
        let mut began = self.cluster.env.now;
        while let Err(Lack { rule, group, what, node }) = goal(self) {
            let Cluster { env, judge, .. } = &mut self.cluster;
            if env.now > began + timeouts * TIMEOUT {
                let who = node.map_or("it".into(), |node| format!("n{}", node + 1));
                let what = format!("{who} {what} after {timeouts} election timeouts");
                let failure = Breach { node, ..Breach::new(FailureKind::Liveness, rule, what) };
                match group.filter(|group| !judge.groups[*group].is_void) {
                    Some(group) => judge.groups[group].fail(env, failure),
                    None => env.fail(group, failure),
                }
                began = env.now;
            }
            self.round()?;
            self.round()?;
        }
        Some(())
    }

    fn busy_round(&mut self) -> Option<()> {
        self.load.offer(&mut self.cluster);
        // So the operator and the faults meet requests at each stage of their way.
        let time = self.cluster.env.dice.octaves(15);
        self.pass(time)?;
        self.operator.meddle(&mut self.cluster);
        self.round()
    }

    fn round(&mut self) -> Option<()> {
        self.cluster.heal(self.cluster.env.now);
        self.operator.round(&mut self.cluster);
        self.load.insist(&mut self.cluster);
        let time = self.cluster.env.dice.below(2 * ROUND);
        self.pass(time)
    }

    fn pass(&mut self, time: u64) -> Option<()> {
        let end = self.cluster.env.now + time;
        while self.cluster.env.report.failure.is_none() {
            self.load.take_replies(&mut self.cluster);
            if !self.cluster.step(end) {
                return Some(());
            }
        }
        None
    }

    fn stage(&mut self, what: &str) {
        self.cluster.env.record(None, None, || What::Note { about: "stage", detail: what.into() });
    }
}
