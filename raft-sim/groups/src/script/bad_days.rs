//! Stages in which one node or one group is in trouble for long, while the others must go on. Each begins with a cluster at rest.

use super::{REST_TIMEOUTS, Run};
use crate::cluster::{Mishap, Trouble};
use crate::judge::Phase;
use crate::plan::{PADDING_BYTES_MAX, Rate, Stage, TIMEOUT};
use crate::progress;
use crate::service::Wish;

/// A disk stays full for about twenty election timeouts. That is long enough for several restarts, and for writes to use up the reserve.
const FULL_DISK_ROUNDS: u64 = 120;
/// This many groups grow to another node at once. A third of them are in stores.
const GROWING_GROUPS: usize = 30;
/// A run whose log needs more writes to outgrow its limit leaves that stage out.
const WRITES_MAX: u64 = 400;

impl Run<'_> {
    /// The disk of a leader's node has no free byte. The rule `full-disk` fails if that ends the node's process, or if the node can't remove
    /// a replica.
    pub(super) fn fill_disk(&mut self, stage: Stage) -> Option<()> {
        self.stage("the disk of a node is full");
        let groups = progress::viable(&self.cluster);
        let Some(node) = groups.iter().find_map(|group| self.cluster.leader(*group)) else { return Some(()) };
        self.cluster.env.count("judged: a full disk");
        self.cluster.afflict(node, Trouble::FullDisk(self.cluster.machines[node].disk.used()), u64::MAX);
        for round in 0..FULL_DISK_ROUNDS {
            if stage == Stage::StartOnFullDisk && round % 8 == 0 {
                self.cluster.crash(node, Mishap::Kill);
            }
            for group in &groups {
                let (id, leader) = (self.cluster.judge.groups[*group].id, self.cluster.leader(*group));
                if stage == Stage::SnapshotOnFullDisk {
                    self.cluster.call(node, |groups, now| _ = groups.take_snapshot(now, id));
                } else if let Some(leader) = leader.filter(|_| stage == Stage::WritesOnFullDisk) {
                    self.load.ask(&mut self.cluster, *group, leader, Wish::Write, PADDING_BYTES_MAX);
                }
            }
            self.round()?;
        }
        self.wait(REST_TIMEOUTS, &|run| progress::runs(&run.cluster, node))?;
        let seats = self.cluster.judge.groups.iter().map(|group| &group.seats[node]);
        if let Some((group, Some(seat))) = seats.enumerate().find(|(_, seat)| seat.is_some()) {
            let member = seat.member;
            self.operator.delete(group);
            self.wait(REST_TIMEOUTS, &|run| progress::removed(&run.cluster, group, member))?;
        }
        self.heal(u64::MAX)?;
        self.serve(Wish::Write, Run::round)
    }

    /// A node misses writes, and returns with an empty disk. The groups must fall quiet before the operator has replaced its replicas.
    pub(super) fn return_empty(&mut self) -> Option<()> {
        self.stage("a node loses its disk");
        let node = self.cluster.env.dice.place(self.cluster.plan.nodes());
        self.operator.is_away = true;
        self.cluster.afflict(node, Trouble::Down, u64::MAX);
        self.serve(Wish::Write, Run::round)?;
        self.cluster.replace_disk(node);
        self.heal(u64::MAX)?;
        self.pass(3 * TIMEOUT)?;
        self.cluster.env.count("judged: a node that has returned empty");
        self.wait(REST_TIMEOUTS, &|run| progress::at_rest(&run.cluster))?;
        self.operator.is_away = false;
        self.drain(None)
    }

    /// Many groups of one node get a second voter behind a narrow link. The copies of their stores must not pile up on the first disk.
    pub(super) fn grow(&mut self) -> Option<()> {
        self.stage("many groups grow to a node behind a narrow link");
        let first = self.cluster.judge.groups.len();
        (0..GROWING_GROUPS).for_each(|_| self.operator.found(&mut self.cluster, 0, 1));
        let groups = Vec::from_iter(first..self.cluster.judge.groups.len());
        // The log must be longer than what a snapshot leaves of it.
        for _ in 0..20 {
            groups.iter().for_each(|group| _ = self.load.ask(&mut self.cluster, *group, 0, Wish::Write, 0));
            self.round()?;
        }
        for id in Vec::from_iter(groups.iter().map(|group| self.cluster.judge.groups[*group].id)) {
            self.cluster.call(0, |groups, now| _ = groups.take_snapshot(now, id));
        }
        self.drain(None)?;
        self.cluster.afflict(
            1,
            Trouble::Narrow(Rate { bytes_per_second: 200_000, queue_bytes: 10_000 }),
            u64::MAX,
        );
        groups.iter().for_each(|group| self.operator.grow(*group, 1));
        self.cluster.env.count("judged: many groups grow at once");
        for _ in 0..30 {
            self.round()?;
            // A further copy may overtake those that have not advanced for three election timeouts.
            let is_new_copy = |group: &&usize| {
                let seat = self.cluster.judge.groups[**group].seats[0].as_ref();
                self.cluster.replica(0, **group).is_some_and(|replica| replica.has_copy())
                    && seat.is_some_and(|seat| self.cluster.env.now < seat.frozen_at + 2 * TIMEOUT)
            };
            let copies = groups.iter().filter(is_new_copy).count();
            if copies > 2 * self.cluster.plan.settings.copies_max + 1 {
                self.cluster.env.breach(
                    "copies",
                    None,
                    0,
                    format_args!("has copies of {copies} stores on its disk"),
                );
            }
        }
        self.heal(u64::MAX)?;
        self.drain(None)
    }

    /// The state machine of one follower is stuck, while its group takes writes. The log of that node must stay bounded.
    pub(super) fn outrun_follower(&mut self) -> Option<()> {
        self.stage("a follower's state machine is stuck under load");
        let limit = self.cluster.plan.settings.log_bytes_max;
        let writes = 4 * limit / PADDING_BYTES_MAX;
        let Some((group, node)) = self.spare_follower().filter(|_| writes <= WRITES_MAX) else {
            return Some(());
        };
        let before = self.cluster.judge.disks[node].medium.live_bytes();
        self.cluster.afflict(node, Trouble::Stuck(group), u64::MAX);
        for _ in 0..writes {
            let leader = self.cluster.leader(group).unwrap_or(node);
            self.load.ask(&mut self.cluster, group, leader, Wish::Write, PADDING_BYTES_MAX);
            self.pass(TIMEOUT / 6)?;
        }
        self.cluster.env.count("judged: the log beside a stuck follower");
        let live = self.cluster.judge.disks[node].medium.live_bytes();
        if live > before + 3 * limit {
            let what = format_args!("has {live} bytes of live entries, and `log_bytes_max` is {limit}");
            self.cluster.env.breach("log-length", None, node, what);
        }
        self.heal(u64::MAX)?;
        self.drain(None)
    }

    /// A group, and one of its followers without which it has a majority.
    fn spare_follower(&self) -> Option<(usize, usize)> {
        progress::viable(&self.cluster).into_iter().find_map(|group| {
            let record = &self.cluster.judge.groups[group];
            let is_spare = |node: &usize| {
                record.seats[*node].as_ref().is_some_and(|seat| seat.phase == Phase::Running)
                    && self.cluster.leader(group) != Some(*node)
                    && record.has_majority(&|other| other != *node)
            };
            Some((group, (0..self.cluster.plan.nodes()).find(is_spare)?))
        })
    }

    /// One node has a slow disk, and all groups have a steady load. Balancing must not keep moving the leaders.
    pub(super) fn slow_down_node(&mut self) -> Option<()> {
        self.stage("a node has a slow disk under load");
        let (groups, node) =
            (progress::viable(&self.cluster), self.cluster.env.dice.place(self.cluster.plan.nodes()));
        self.cluster.afflict(node, Trouble::SlowDisk, u64::MAX);
        let mut terms = [0; 2];
        for sum in &mut terms {
            for round in 0..50 * 6 {
                for group in groups.iter().filter(|group| (**group + round) % 6 == 0) {
                    let leader = self.cluster.leader(*group).unwrap_or(node);
                    self.load.ask(&mut self.cluster, *group, leader, Wish::Write, 0);
                }
                self.round()?;
            }
            let spares_node =
                |group: &&usize| self.cluster.judge.groups[**group].has_majority(&|other| other != node);
            let term = |group: &usize| self.standing(*group).iter().map(|(_, term, ..)| term.0).max();
            *sum = groups.iter().filter(spares_node).filter_map(term).sum();
        }
        self.cluster.env.count("judged: the terms beside a slow node");
        let new = terms[1].saturating_sub(terms[0]);
        if new > groups.len() as u64 {
            let what = format_args!("is slow, and its groups begin {new} terms in 50 election timeouts");
            self.cluster.env.breach("calm", None, node, what);
        }
        self.heal(u64::MAX)
    }
}
