//! Stages in which one node or one group is in trouble for long, while the others must go on. Each begins with a cluster at rest.

use raft_core::Index;
use raft_sim_world::steps::{Fault, Stage};
use raft_sim_world::world::{End, Host, Verdict};

use super::{REST_TIMEOUTS, Run};
use crate::cluster::Mishap;
use crate::judge::Phase;
use crate::plan::{PADDING_BYTES_MAX, TIMEOUT};
use crate::progress;
use crate::service::Wish;

/// A disk stays full for about twenty election timeouts. That is long enough for several restarts, and for writes to use up the reserve.
const FULL_DISK_ROUNDS: u64 = 120;
/// A run whose log needs more writes to outgrow its limit leaves that stage out.
const WRITES_MAX: u64 = 400;

impl Run<'_> {
    /// The disk of a leader's node has no free byte. The rule `full-disk` fails if that ends the node's process, or if the node can't remove
    /// a replica.
    pub(super) fn fill_disk(&mut self, stage: Stage) -> Verdict {
        self.stage("the disk of a node is full");
        let groups = progress::viable(&self.cluster);
        let Some(node) = groups.iter().find_map(|group| self.cluster.leader(*group)) else { return Ok(()) };
        self.cluster.env.count("judged: a full disk");
        self.begin_fault(node, Fault::DiskFull(0), u64::MAX)?;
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
        self.wait_for(REST_TIMEOUTS, &|run| progress::runs(&run.cluster, node))?;
        let seats = self.cluster.judge.groups.iter().map(|group| &group.seats[node]);
        if let Some((group, Some(seat))) = seats.enumerate().find(|(_, seat)| seat.is_some()) {
            let member = seat.member;
            self.operator.delete(group);
            self.wait_for(REST_TIMEOUTS, &|run| progress::removed(&run.cluster, group, member))?;
        }
        self.heal(u64::MAX)?;
        self.serve(Wish::Write, Run::round)
    }

    /// A node misses writes, and returns with an empty disk. The groups must fall quiet before the operator has replaced its replicas.
    pub(super) fn return_empty(&mut self) -> Verdict {
        self.stage("a node loses its disk");
        let node = self.any_node();
        self.operator.is_away = true;
        self.begin_fault(node, Fault::Kill, u64::MAX)?;
        self.serve(Wish::Write, Run::round)?;
        self.cluster.replace_disk(node);
        self.heal(u64::MAX)?;
        self.pass(3 * TIMEOUT)?;
        self.cluster.env.count("judged: a node that has returned empty");
        self.wait_for(REST_TIMEOUTS, &|run| progress::at_rest(&run.cluster))?;
        self.operator.is_away = false;
        self.drain(None)
    }

    /// The states have a deadline a day away, and nobody writes. The groups must append no entries.
    pub(super) fn await_far_deadline(&mut self) -> Verdict {
        self.stage("all groups are idle, with a deadline that is a day away");
        let groups = progress::viable(&self.cluster);
        let before = Vec::from_iter(groups.iter().map(|group| self.standing(*group)));
        self.pass(40 * TIMEOUT)?;
        self.cluster.env.count("judged: rest before a far deadline");
        for (group, before) in groups.into_iter().zip(before) {
            if self.standing(group) != before {
                self.cluster.env.breach("quiet", group, 0, "writes entries while it is idle");
            }
        }
        Ok(())
    }

    /// A newcomer starts from another state than the founder of its group. It must be refused, and not even become a learner.
    pub(super) fn enter_with_other_state(&mut self) -> Verdict {
        self.stage("a newcomer has another initial state");
        let group = self.found_groups(1, 1)?[0];
        self.begin_fault(1, Fault::Diverges(group), u64::MAX)?;
        self.operator.grow(group, 1);
        // The first round creates the replica, and the second one lets it enter.
        (0..2).try_for_each(|_| self.round())?;
        self.pass(10 * TIMEOUT)?;
        self.cluster.env.count("judged: a newcomer with another state");
        // After a snapshot, the newcomer does not use its own state.
        let founder = self.cluster.raft(0, group).filter(|it| it.id_at(Index(1)).is_some());
        // A change that was undone counts too.
        if founder.is_some_and(|it| it.configurations().iter().any(|(_, then)| then.members().count() > 1)) {
            self.cluster.env.breach("moves", group, 1, "enters with another initial state");
        }
        self.heal(u64::MAX)?;
        self.drain(None)
    }

    /// Founds groups with replicas on the first `size` nodes, and waits for rest.
    pub(super) fn found_groups(&mut self, count: usize, size: usize) -> Result<Vec<usize>, End> {
        let first = self.cluster.judge.groups.len();
        (0..count).for_each(|_| self.operator.found(&mut self.cluster, 0, size));
        self.drain(None)?;
        Ok((first..self.cluster.judge.groups.len()).collect())
    }

    /// The state machine of one follower is stuck, while its group takes writes. The log of that node must stay bounded.
    pub(super) fn outrun_follower(&mut self) -> Verdict {
        self.stage("a follower's state machine is stuck under load");
        let limit = self.cluster.setup.options.log_bytes_max;
        let writes = 4 * limit / PADDING_BYTES_MAX;
        let Some((group, node)) = self.spare_follower().filter(|_| (1..=WRITES_MAX).contains(&writes)) else {
            return Ok(());
        };
        let before = self.cluster.judge.disks[node].medium.live_bytes();
        self.begin_fault(node, Fault::Stuck(group), u64::MAX)?;
        for _ in 0..writes {
            let leader = self.cluster.leader(group).unwrap_or(node);
            self.load.ask(&mut self.cluster, group, leader, Wish::Write, PADDING_BYTES_MAX);
            self.pass(TIMEOUT / 6)?;
        }
        self.cluster.env.count("judged: the log beside a stuck follower");
        let live = self.cluster.judge.disks[node].medium.live_bytes();
        if live > before + 3 * limit {
            let what = format!("has {live} bytes of live entries, and `log_bytes_max` is {limit}");
            self.cluster.env.breach("log-length", None, node, &what);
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
            Some((group, (0..self.cluster.nodes()).find(is_spare)?))
        })
    }

    /// One node has a slow disk, and all groups have a steady load. Balancing must not keep moving the leaders.
    pub(super) fn slow_down_node(&mut self) -> Verdict {
        self.stage("a node has a slow disk under load");
        let (groups, node) = (progress::viable(&self.cluster), self.any_node());
        let slow_disk = self.cluster.env.timing().slow_disk();
        self.begin_fault(node, slow_disk, u64::MAX)?;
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
            let what = format!("is slow, and its groups begin {new} terms in 50 election timeouts");
            self.cluster.env.breach("calm", None, node, &what);
        }
        self.heal(u64::MAX)
    }
}
