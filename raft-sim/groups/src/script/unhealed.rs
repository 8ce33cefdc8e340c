//! Stages that demand progress while their faults last. Each begins with a cluster at rest.

use std::time::Duration;

use raft_groups::Groups;
use raft_sim_world::steps::{Fault, Links};
use raft_sim_world::world::{End, Host, Verdict};

use super::recovery::TIME_OF_DAY;
use super::{REST_TIMEOUTS, Run};
use crate::cluster::Mishap;
use crate::judge::{id_of, node_of};
use crate::load::{AVAILABILITY_TIMEOUTS, Scope};
use crate::plan::TIMEOUT;
use crate::progress;
use crate::service::Wish;

/// A start may begin a segment, and the log's reserve has space for eight.
const RESTARTS: usize = 10;
/// With segments of this length the reserve holds two segments, as it does with the default options. Most plans have a larger share.
const LONG_SEGMENT_BYTES: u64 = 128 << 10;
/// The stage `two-faults` tries this many pairs of faults.
const PAIRS: usize = 2;
/// Mistaken calls continue for about eight election timeouts, which covers the detection of a cut and the election after it.
const MISTAKEN_ROUNDS: usize = 48;

impl Run<'_> {
    /// All disks are full, and the nodes restart again and again, together or in turn. Reads must be answered after each round.
    pub(super) fn restart_on_full_disks(&mut self) -> Verdict {
        self.stage("all disks are full, and the nodes restart repeatedly");
        let nodes = Vec::from_iter(0..self.cluster.nodes());
        if self.cluster.env.world.dice.one_in(2) {
            self.cluster.segment_bytes = LONG_SEGMENT_BYTES;
            self.restart(&nodes)?;
            self.serve(Wish::Write, Run::round)?;
        }
        for &node in &nodes {
            self.begin_fault(node, Fault::DiskFull(0), u64::MAX)?;
        }
        let together = self.cluster.env.world.dice.pick(&[1, nodes.len(), nodes.len()]);
        self.load.scope = Scope::FullDisks;
        for _ in 0..RESTARTS {
            nodes.chunks(together).try_for_each(|some| self.restart(some))?;
            self.cluster.env.count("judged: reads after a restart on full disks");
            self.serve(Wish::Read, Run::round)?;
            if self.load.defect.is_some() {
                break;
            }
        }
        self.heal_and_serve()
    }

    fn restart(&mut self, nodes: &[usize]) -> Verdict {
        let mishap = self.cluster.env.world.dice.pick(&[Mishap::Kill, Mishap::PowerLoss]);
        nodes.iter().for_each(|node| self.cluster.crash(*node, mishap));
        self.wait_for(REST_TIMEOUTS, &|run| {
            nodes.iter().try_for_each(|node| progress::runs(&run.cluster, *node))
        })
    }

    /// One node loses its links to some of the others. The healthy majorities must serve, and mistaken calls at that node must be
    /// refused. Then the operator moves each leader to a voter that reaches all members, and the members at both ends of a cut must serve.
    pub(super) fn partition_partially(&mut self) -> Verdict {
        self.stage("a node loses its links to some of the others");
        let (_, victim) = self.leader_of_new_group()?;
        let (nodes, dice) = (self.cluster.nodes(), &mut self.cluster.env.world.dice);
        let mut others = Vec::from_iter((0..nodes).filter(|node| *node != victim));
        others.rotate_left(dice.place(nodes - 1));
        others.truncate(dice.pick(&[1, nodes - 2]));
        let bits = others.iter().fold(0, |bits, node| bits | 1 << node);
        let (to, from) = dice.pick(&[(bits, bits), (bits, bits), (bits, 0), (0, bits)]);
        self.begin_fault(victim, Fault::Cut(Links::Machines { to, from }), u64::MAX)?;
        self.call_mistakenly(victim)?;
        self.serve(Wish::Write, Run::round)?;
        self.lead_from_connected_voters()?;
        self.pass(3 * TIMEOUT)?;
        for node in [victim, others[0]] {
            self.cluster.env.count("judged: requests at one end of a cut");
            self.load.forget_demands();
            self.load.scope = Scope::At(node);
            let wish = self.cluster.env.world.dice.pick(&[Wish::Write, Wish::Read]);
            self.serve(wish, Run::round)?;
        }
        self.heal_and_serve()
    }

    /// The operator tries to bootstrap and to remove replicas of this node, as if their groups had failed. Each of those groups has a
    /// healthy majority, of which the node reaches a member. Half of the groups are left alone, because the calls wake them.
    fn call_mistakenly(&mut self, node: usize) -> Verdict {
        let mut groups = Vec::from_iter(progress::viable(&self.cluster).into_iter().rev().step_by(2));
        groups.retain(|group| {
            let mut members = self.cluster.judge.groups[*group].members().into_iter().map(node_of);
            members.any(|other| other != node && self.cluster.are_connected(node, other))
        });
        for _ in 0..MISTAKEN_ROUNDS {
            for &group in &groups {
                self.cluster.env.count("judged: a mistaken call");
                self.refuse_bootstrap(node, group);
                if self.cluster.command(node, group, &Groups::remove) {
                    self.cluster.env.breach("removed", group, node, "removes a voter without force");
                }
            }
            self.round()?;
        }
        Ok(())
    }

    /// Forces a bootstrap of a group that has a healthy majority.
    pub(super) fn refuse_bootstrap(&mut self, node: usize, group: usize) {
        if self.cluster.command(node, group, &|groups, now, id| {
            groups.force_bootstrap(now, id, TIME_OF_DAY, Duration::ZERO)
        }) {
            let what = "accepts a forced bootstrap of a group that has a healthy majority";
            self.cluster.env.breach("recovery", group, node, what);
        }
    }

    /// Transfers the leadership of each group to a voter that reaches all members, unless its leader does.
    fn lead_from_connected_voters(&mut self) -> Verdict {
        self.stage("the operator moves the leaders to voters that reach all members");
        let mut groups = progress::viable(&self.cluster);
        for _ in 0..6 * AVAILABILITY_TIMEOUTS {
            groups.retain(|&group| {
                let (cluster, leader) = (&self.cluster, self.cluster.newest_leader(group));
                let hubs = cluster.fully_connected_members(group);
                let Some(&hub) = hubs.first().filter(|_| leader.is_none_or(|it| !hubs.contains(&it))) else {
                    return false;
                };
                if let Some(leader) = leader {
                    self.cluster.command(leader, group, &|groups, now, id| {
                        groups.transfer_leadership(now, id, Some(id_of(hub)))
                    });
                }
                true
            });
            if groups.is_empty() {
                return Ok(());
            }
            self.round()?;
        }
        let node = self.cluster.fully_connected_members(groups[0])[0];
        self.cluster.env.breach("availability", groups[0], node, "does not get the leadership by a transfer");
        self.cluster.env.verdict()
    }

    /// A leader's node and one more node have a fault each. The healthy majorities must serve. With fewer than five nodes, two faulty
    /// nodes would leave no majority, so both faults strike the leader's node.
    pub(super) fn combine_faults(&mut self) -> Verdict {
        let (group, _) = self.leader_of_new_group()?;
        for _ in 0..PAIRS {
            self.stage("two faults begin, and last");
            let (nodes, first) = (self.cluster.nodes(), self.cluster.leader(group).unwrap_or(0));
            let step = if nodes < 5 { 0 } else { 1 + self.cluster.env.world.dice.place(nodes - 1) };
            self.begin_two_faults(group, [first, (first + step) % nodes])?;
            self.cluster.env.count("judged: two faults at once");
            // The first requests come before the nodes have noticed the faults.
            for wish in [Wish::Write, Wish::Read, Wish::Write] {
                self.serve(wish, Run::round)?;
                (0..self.cluster.env.world.dice.octaves(5)).try_for_each(|_| self.round())?;
            }
            self.heal_and_serve()?;
        }
        Ok(())
    }

    /// Creates a group with a voter on every node, and returns it with its leader.
    fn leader_of_new_group(&mut self) -> Result<(usize, usize), End> {
        let group = self.found_groups(1, self.cluster.nodes())?[0];
        Ok((group, self.cluster.leader(group).unwrap_or(0)))
    }

    /// No known defect outlasts the faults that it needs.
    fn heal_and_serve(&mut self) -> Verdict {
        self.stage("the faults are healed");
        self.load.forget_demands();
        self.load.scope = Scope::Healthy;
        self.heal(u64::MAX)?;
        self.operator.forget_restarts();
        self.serve(Wish::Write, Run::round)
    }
}
