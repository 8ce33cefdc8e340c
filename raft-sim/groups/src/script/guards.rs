//! Stages that test what protects a healthy cluster: the refusal of a needless forced bootstrap, the distrust of a file copy, and scrubbing.

use raft_core::{Incarnation, Member, Target};
use raft_groups::{Groups, Recovery};
use raft_sim_world::steps::{Fault, Links};
use raft_sim_world::world::{Host, Verdict};

use super::Run;
use crate::faults::{self, DiskCopy, NODE_FAULT_ENDS};
use crate::judge::id_of;
use crate::operator::created;
use crate::plan::{TIMEOUT, options_of};
use crate::progress;
use crate::service::Wish;

/// The operator repeats the call for this many election timeouts, which is longer than a replica doubts that its leader is gone.
const INSIST_TIMEOUTS: u64 = 24;

impl Run<'_> {
    /// The operator forces a bootstrap at a follower of a group that serves. That follower cannot reach its leader, or it has missed
    /// the replacement of all other voters.
    pub(super) fn bootstrap_needlessly(&mut self) -> Verdict {
        self.stage("the operator forces a bootstrap of a healthy group");
        let group = self.found_groups(1, 3)?[0];
        let Some(leader) = self.cluster.leader(group) else { return Ok(()) };
        let followers = (0..self.cluster.nodes()).filter(|node| *node != leader);
        let [victim, other] =
            Vec::from_iter(followers.filter(|node| self.cluster.raft(*node, group).is_some()))[..]
        else {
            return Ok(());
        };
        (self.operator.is_away, self.cluster.judge.groups[group].is_void) = (true, true);
        if self.cluster.env.world.dice.one_in(2) {
            self.begin_fault(
                victim,
                Fault::Cut(Links::Machines { to: 1 << leader, from: 1 << leader }),
                u64::MAX,
            )?;
        } else {
            self.begin_fault(victim, Fault::Kill, u64::MAX)?;
            self.move_to_new_replica(group, leader, other)?;
            self.heal(u64::MAX)?;
        }
        self.cluster.env.count("judged: a needless bootstrap");
        for _ in 0..INSIST_TIMEOUTS {
            self.pass(TIMEOUT)?;
            let reaches_other =
                self.cluster.call(victim, |groups, _| groups.present().contains(&id_of(other)));
            if reaches_other == Some(true) {
                self.refuse_bootstrap(victim, group);
            }
        }
        self.heal(u64::MAX)
    }

    /// Makes a new replica at `node` the only voter, and removes the old replicas there and at the leader.
    fn move_to_new_replica(&mut self, group: usize, leader: usize, node: usize) -> Verdict {
        let id = self.cluster.judge.groups[group].id;
        let is_alone = |run: &Self, at| {
            run.cluster.raft(at, group).is_some_and(|raft| {
                let voters = raft.live_configurations().flat_map(|it| it.members());
                raft.is_leader() && voters.into_iter().all(|it| it == raft.identity().member)
            })
        };
        self.until("does not shrink", leader, &mut |run| {
            let keeper = run.cluster.raft(leader, group).map(|raft| raft.identity().member);
            for at in [leader, node] {
                run.cluster
                    .call(at, |groups, now| _ = groups.change_membership(now, id, Target::of_voters(keeper)));
            }
            is_alone(run, leader)
        })?;
        self.cluster.command(node, group, &Groups::force_remove);
        self.until("does not take a new replica", node, &mut |run| {
            run.cluster.call(node, |groups, now| groups.join(now, id, group as u64)) == Some(Ok(()))
        })?;
        created(&mut self.cluster, node, id);
        self.cluster.command(node, group, &|groups, now, id| groups.enter(now, id, Some(id_of(leader))));
        self.until("does not move", node, &mut |run| is_alone(run, node))?;
        self.cluster.command(leader, group, &Groups::force_remove);
        Ok(())
    }

    /// The copy and the follower that has missed the write are a majority. The safety rules fail if they elect a leader.
    pub(super) fn start_from_old_copy(&mut self) -> Verdict {
        self.stage("a follower starts from an old copy of its files");
        let group = self.found_groups(1, 3)?[0];
        let Some(leader) = self.cluster.leader(group) else { return Ok(()) };
        let [copied, lagging] = [1, 2].map(|step| (leader + step) % 3);
        self.until("does not end its batch", copied, &mut |run| {
            run.cluster.machines[copied].is_between_batches()
        })?;
        let copy = DiskCopy::take(&self.cluster, copied);
        self.begin_fault(lagging, Fault::Kill, NODE_FAULT_ENDS)?;
        self.load.ask(&mut self.cluster, group, leader, Wish::Write, 0);
        self.pass(2 * TIMEOUT)?;
        self.begin_fault(leader, Fault::Kill, u64::MAX)?;
        copy.put_back(&mut self.cluster, true);
        self.heal(NODE_FAULT_ENDS)?;
        self.cluster.env.count("judged: an old copy without a witness");
        self.pass(INSIST_TIMEOUTS * TIMEOUT)?;
        self.heal(u64::MAX)?;
        self.drain(None)
    }

    /// The sectors around the end of an idle node's log go bad. Scrubbing must repair all that the next start would find.
    pub(super) fn damage_idle_log(&mut self) -> Verdict {
        self.stage("the end of an idle log is damaged");
        let node = self.any_node();
        let is_idle = self.cluster.machines[node].is_between_batches();
        if self.cluster.setup.options.scrub_pause.is_none() || !is_idle || self.start_finds_damage(node) {
            return Ok(());
        }
        faults::damage_end_of_log(&mut self.cluster, node);
        self.cluster.env.count("judged: damage to an idle log");
        for _ in 0..INSIST_TIMEOUTS {
            self.pass(2 * TIMEOUT)?;
            if !self.start_finds_damage(node) {
                return Ok(());
            }
        }
        self.cluster.env.breach(
            "scrub",
            None,
            node,
            "would find damage at its next start, although it has scrubbed its files",
        );
        self.cluster.env.verdict()
    }

    /// Whether a start of this node would now find a damaged replica of a group that has a majority.
    fn start_finds_damage(&self, node: usize) -> bool {
        let (disk, owner) =
            (&self.cluster.machines[node].disk, Member { id: id_of(node), incarnation: Incarnation(0) });
        let Ok(recovery) = Recovery::start(options_of(&self.cluster.setup.options), owner, disk) else {
            return true;
        };
        let viable = progress::viable(&self.cluster);
        recovery
            .verify(disk)
            .iter()
            .any(|(seat, damage)| damage.is_some() && viable.contains(&(seat.tag as usize)))
    }
}
