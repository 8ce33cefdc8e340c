//! The stages of a run.

mod bad_days;
mod guards;
mod recovery;
mod sharing;
mod unhealed;

use raft_core::{Index, Term};
use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_world::steps::{Fault, Links, Rate, Stage};
use raft_sim_world::trace::What;
use raft_sim_world::world::{Host, Verdict};

use crate::cluster::{Cluster, Mishap};
use crate::faults;
use crate::plan::TIMEOUT;
use crate::progress::{self, Lack};
use crate::run::Run;
use crate::service::Wish;

/// In election timeouts: a cluster comes to rest; a group without requests gets a leader, and so long again for each `wakes_max` groups.
const REST_TIMEOUTS: u64 = 120;
const SUCCESSION_TIMEOUTS: u64 = 16;
const TURN_TIMEOUTS: u64 = 3;

/// The boot, the term, and the ends of the log and of the snapshot, of each replica of a group.
type Standing = Vec<(u64, Term, Index, Index)>;

impl Run<'_> {
    pub(crate) fn perform_stage(&mut self, stage: Stage) -> Verdict {
        self.cluster.is_in_storm = false;
        if stage != Stage::Lasting && !self.cluster.is_resting {
            self.end_storm()?;
        }
        if stage == Stage::Rest || stage == Stage::Outage || stage > Stage::Overload {
            self.drain(None)?;
        }
        match stage {
            Stage::Lasting => self.lasting(),
            Stage::Rest => Ok(()),
            Stage::Outage => self.lose_a_node(),
            Stage::PowerLoss => self.lose_all_power(),
            Stage::Close => self.close(),
            Stage::Overload => self.overload(),
            // Shrinking takes nodes away, and these stages cannot happen without them.
            Stage::Growth | Stage::NeedlessBootstrap | Stage::OldCopy | Stage::PartialPartition
                if self.cluster.nodes() < 3 =>
            {
                Ok(())
            }
            Stage::BusyFollower | Stage::OtherState if self.cluster.nodes() < 2 => Ok(()),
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
        }
    }

    fn end_storm(&mut self) -> Verdict {
        self.stage("all faults are healed, and the load ends");
        self.heal_all()?;
        self.heal(u64::MAX)?;
        // A process that has found its disk full ends only with its next poll.
        self.cluster.machines.iter_mut().for_each(|machine| machine.disk.lacked_space = None);
        self.cluster.is_resting = true;
        self.operator.forget_restarts();
        Ok(())
    }

    fn lose_all_power(&mut self) -> Verdict {
        self.stage("all nodes lose their power");
        (0..self.cluster.nodes()).for_each(|node| self.cluster.crash(node, Mishap::PowerLoss));
        faults::uncover(&mut self.cluster);
        Ok(())
    }

    fn lose_a_node(&mut self) -> Verdict {
        let victim = self.any_node();
        let [all, deaf] = [Links::All, Links::In].map(|links| Some(Fault::Cut(links)));
        match self.world().dice.pick(&[None, Some(Fault::Kill), Some(Fault::DiskHung), all, deaf]) {
            Some(fault) => self.outage(victim, fault),
            None => self.drain(Some(victim)),
        }
    }

    fn lasting(&mut self) -> Verdict {
        self.cluster.is_resting = false;
        self.stage("the random faults end, and some long-lasting faults begin");
        self.heal_all()?;
        self.begin_lasting_faults()?;
        self.load.is_flood_due = self.cluster.env.world.dice.one_in(4);
        (0..self.cluster.env.world.dice.octaves(6)).try_for_each(|_| self.busy_round())?;
        self.serve(Wish::Write, Run::busy_round)?;
        if self.cluster.env.world.dice.one_in(2) {
            self.repair_beside_faults()?;
        }
        self.stage("only the groups stay stuck");
        self.heal(faults::NODE_FAULT_ENDS)?;
        self.serve(Wish::Write, Run::round)?;
        self.repair_beside_faults()
    }

    /// Groups that have no fault at any member lose a replica, and must get a new one while the faults of the others last.
    fn repair_beside_faults(&mut self) -> Verdict {
        self.stage("replicas of healthy groups are replaced");
        self.operator.forget_restarts();
        let mut groups = progress::viable(&self.cluster);
        groups.retain(|group| self.operator.replace_healthy(&mut self.cluster, *group));
        self.wait_for(REST_TIMEOUTS, &|run| progress::placed(&run.cluster, &run.operator, &groups))
    }

    /// Ends the faults that are due by this time.
    fn end_faults(&mut self, due: u64) -> Verdict {
        self.world().end_faults(|until| until <= due);
        self.follow_faults()
    }

    /// The same, and waits for the queues that they have filled.
    fn heal(&mut self, due: u64) -> Verdict {
        self.end_faults(due)?;
        while (0..self.cluster.nodes()).any(|node| self.cluster.has_backlog(node)) {
            self.round()?;
        }
        Ok(())
    }

    /// Ends all faults, also those that have not struck yet.
    fn heal_all(&mut self) -> Verdict {
        for machine in &mut self.cluster.machines {
            (machine.disk.fuse, machine.disk.refuses_read) = (None, false);
        }
        self.end_faults(u64::MAX)
    }

    /// Drains one node or none, and waits for rest.
    fn drain(&mut self, drained: Option<usize>) -> Verdict {
        (0..self.cluster.nodes())
            .for_each(|node| _ = self.cluster.call(node, |groups, _| groups.drain(Some(node) == drained)));
        drained.into_iter().for_each(|node| self.cluster.env.note(None, node, "judged: a drain"));
        self.load.forget_demands();
        self.wait_for(REST_TIMEOUTS, &|run| {
            progress::led(&run.cluster)?;
            progress::placed(&run.cluster, &run.operator, &progress::viable(&run.cluster))?;
            progress::at_rest(&run.cluster)?;
            progress::spread(&run.cluster, drained)
        })?;
        progress::viable(&self.cluster).into_iter().for_each(|group| self.cluster.note_rest(group));
        let Cluster { setup, env, judge, machines, .. } = &mut self.cluster;
        (0..machines.len())
            .for_each(|node| judge.check_files(env, node, &machines[node].disk.files, &setup.options));
        Ok(())
    }

    /// A node of a quiet cluster fails, and returns.
    fn outage(&mut self, victim: usize, fault: Fault) -> Verdict {
        self.stage("a node of the quiet cluster fails");
        let groups = progress::viable(&self.cluster);
        let failed = self.cluster.env.now();
        let mut before: Vec<_> = groups.iter().map(|group| (*group, self.standing(*group))).collect();
        // After a slow digest, the next comparison of a quiet group comes late, whatever happens meanwhile.
        before.retain(|(group, _)| !self.has_comparison_due(*group));
        let led: Vec<usize> =
            groups.iter().copied().filter(|group| self.cluster.leader(*group) == Some(victim)).collect();
        self.begin_fault(victim, fault, u64::MAX)?;
        // Only a write shows that a disk hangs.
        if fault == Fault::DiskHung {
            self.operator.found(&mut self.cluster, victim, 0);
        }
        // Some clients have not noticed the failure.
        for _ in 0..self.cluster.env.world.dice.pick(&[0, 1, 30]) {
            for group in led.iter().step_by(2) {
                let wish = if group % 3 == 0 { Wish::Write } else { Wish::Read };
                self.load.ask(&mut self.cluster, *group, victim, wish, 0);
            }
            self.round()?;
        }
        let turns = (groups.len() / self.cluster.setup.options.wakes_max) as u64;
        self.wait_for(SUCCESSION_TIMEOUTS + TURN_TIMEOUTS * turns, &|run| progress::led(&run.cluster))?;
        let served = progress::viable(&self.cluster);
        led.iter()
            .filter(|group| served.contains(group))
            .for_each(|_| self.cluster.env.count("judged: a quiet group has lost its leader"));
        served.iter().step_by(3).for_each(|group| self.load.demand(&self.cluster, *group, Wish::Write));
        let asked = self.cluster.env.now();
        while self.load.owes(&self.cluster, asked) || self.cluster.env.now() < asked + 2 * TIMEOUT {
            self.round()?;
        }
        self.wait_for(REST_TIMEOUTS, &|run| progress::at_rest(&run.cluster))?;
        // Balancing may have tried a handover, and then the node has missed a round of heartbeats.
        let has_balanced = |group: usize| {
            let leader = self.cluster.leader(group).and_then(|node| self.cluster.judge.seat(group, node));
            self.cluster.setup.options.balances_leaders && leader.is_some_and(|seat| seat.spoke > failed)
        };
        before.retain(|(group, _)| {
            !led.contains(group) && !served.iter().step_by(3).any(|it| it == group) && !has_balanced(*group)
        });
        self.come_back(victim, before)
    }

    /// `untouched` has the groups that were asked nothing, as they were before the node failed.
    fn come_back(&mut self, victim: usize, untouched: Vec<(usize, Standing)>) -> Verdict {
        self.stage("it returns");
        let returned = self.cluster.env.now();
        self.heal_all()?;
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
        Ok(())
    }

    /// Whether a replica of this quiet group has set a timer, which it needs only to compare the states.
    fn has_comparison_due(&self, group: usize) -> bool {
        let mut replicas = (0..self.cluster.nodes()).filter_map(|node| self.cluster.replica(node, group));
        replicas.any(|replica| replica.next_tick().is_some() && replica.raft().next_tick().is_none())
    }

    fn standing(&self, group: usize) -> Standing {
        let rafts = (0..self.cluster.nodes()).filter_map(|node| self.cluster.raft(node, group));
        rafts
            .map(|raft| (raft.boot().0, raft.term(), raft.status().last.index, raft.snapshot_last().index))
            .collect()
    }

    fn close(&mut self) -> Verdict {
        self.stage("each group is read, and its clients send their closing operations");
        self.wait_for(REST_TIMEOUTS, &|run| progress::running(&run.cluster))?;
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
        Ok(())
    }

    /// The service repeats each closing operation until it is answered. The rule `availability` bounds the wait for the next answer.
    fn closing_operations(&mut self) -> Verdict {
        let mut groups = progress::viable(&self.cluster);
        groups.iter().for_each(|group| self.cluster.service.begin_closing(*group));
        loop {
            groups
                .retain(|group| self.cluster.has_majority(*group) && !self.cluster.service.is_closed(*group));
            if groups.is_empty() {
                return Ok(());
            }
            for group in &groups {
                self.load.demand(&self.cluster, *group, Wish::Read);
                if let Some(leader) = self.cluster.leader(*group) {
                    _ = (0..self.clients)
                        .all(|_| self.load.ask(&mut self.cluster, *group, leader, Wish::Read, 0));
                }
            }
            self.round()?;
        }
    }

    /// More groups wake than the links have heartbeats for. The requests end, and the links stay as they are.
    fn overload(&mut self) -> Verdict {
        self.stage("many more groups are created");
        let (nodes, crowd) = (self.cluster.nodes(), 150 + self.cluster.env.world.dice.place(100));
        *self.cluster.env.rate() = None;
        (0..crowd).for_each(|_| self.operator.found(&mut self.cluster, 0, 3));
        self.drain(None)?;
        self.stage("all links become narrow, and all groups are read");
        let bytes_per_second = self.cluster.env.world.dice.pick(&[8_000, 16_000, 32_000]);
        // A round trip through full queues takes less than an election timeout.
        *self.cluster.env.rate() = Some(Rate { bytes_per_second, queue_bytes: bytes_per_second / 20 });
        let groups = progress::viable(&self.cluster);
        for _ in 0..5 {
            let node = self.cluster.env.world.dice.place(nodes.min(3));
            groups.iter().for_each(|group| _ = self.load.ask(&mut self.cluster, *group, node, Wish::Read, 0));
            self.pass(2 * TIMEOUT)?;
        }
        self.stage("the requests end");
        if progress::led(&self.cluster).is_err() {
            self.cluster.env.count("judged: an overload that has cost leaders");
        }
        // Congestion may leave one turn.
        self.wait_for(REST_TIMEOUTS + TURN_TIMEOUTS * groups.len() as u64, &|run| {
            progress::at_rest(&run.cluster)
        })
    }

    /// Demands an operation of each group. The rule `availability` bounds the wait.
    fn serve(&mut self, wish: Wish, round: fn(&mut Self) -> Verdict) -> Verdict {
        let began = self.cluster.env.now();
        (0..self.cluster.judge.groups.len()).for_each(|group| self.load.demand(&self.cluster, group, wish));
        while self.load.owes(&self.cluster, began) {
            round(self)?;
        }
        Ok(())
    }

    fn wait_for(&mut self, timeouts: u64, goal: &dyn Fn(&Self) -> Result<(), Lack>) -> Verdict {
        let mut began = self.cluster.env.now();
        while let Err(Lack { rule, group, what, node }) = goal(self) {
            let Cluster { env, judge, .. } = &mut self.cluster;
            if env.now() > began + timeouts * TIMEOUT {
                let who = node.map_or("it".into(), |node| format!("n{}", node + 1));
                let what = format!("{who} {what} after {timeouts} election timeouts");
                let failure = Breach { node, ..Breach::new(FailureKind::Liveness, rule, what) };
                match group.filter(|group| !judge.groups[*group].is_void) {
                    Some(group) => judge.groups[group].fail(env, failure),
                    None => env.fail(group, failure),
                }
                began = env.now();
            }
            self.round()?;
            self.round()?;
        }
        Ok(())
    }

    fn busy_round(&mut self) -> Verdict {
        self.offer_load()?;
        if self.has_operator && self.world().dice.one_in(5) {
            self.operator.meddle(&mut self.cluster);
        }
        self.operator.found_missing_groups(&mut self.cluster);
        self.round()
    }

    fn any_node(&mut self) -> usize {
        self.cluster.env.world.dice.place(self.cluster.machines.len())
    }

    fn stage(&mut self, what: &str) {
        self.cluster.env.record(None, None, || What::Note { about: "stage", detail: what.into() });
    }
}
