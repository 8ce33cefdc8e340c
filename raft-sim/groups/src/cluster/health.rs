//! What the lasting faults mean for the nodes, their links and their jobs.

use raft_groups::JobKind;
use raft_sim_world::steps::{self, Fault};

use super::{Cluster, Input};
use crate::judge::{SeatRecord, node_of};

impl Cluster<'_> {
    pub(crate) fn has(&self, node: usize, fault: Fault) -> bool {
        self.env.faults().has(node, fault)
    }

    /// Whether a node has no fault at all.
    pub(crate) fn is_sound(&self, node: usize) -> bool {
        self.env.faults().at(node).next().is_none() && !self.has_backlog(node)
    }

    /// Whether a node runs, and nothing but the faults of other groups is wrong with it.
    pub(crate) fn is_fit(&self, node: usize, group: usize) -> bool {
        let is_of_another = |fault: Fault| fault.group().is_some_and(|of| of != group);
        self.machines[node].process.is_some()
            && self.env.faults().at(node).all(is_of_another)
            && !self.has_backlog(node)
    }

    pub(crate) fn takes_calls(&self, node: usize) -> bool {
        self.machines[node].process.is_some() && !self.has(node, Fault::Pause)
    }

    /// Whether the links of a node are wide again, and still carry what their queues have taken while they were narrow.
    pub(crate) fn has_backlog(&self, node: usize) -> bool {
        self.env.now() < self.machines[node].backlog_until
    }

    /// Some faults have begun or ended.
    pub(crate) fn note_backlogs(&mut self) {
        for (node, machine) in self.machines.iter_mut().enumerate() {
            let is_narrow = self.env.faults().at(node).any(|fault| matches!(fault, Fault::Narrow(_)));
            if std::mem::replace(&mut machine.is_narrow, is_narrow) && !is_narrow {
                machine.backlog_until = self.env.hardware().drained_at(node);
            }
        }
    }

    /// The counter of the fault that keeps a job of one group from running, if there is such a fault.
    pub(crate) fn hindrance(&self, node: usize, input: &Input) -> Option<&'static str> {
        let Input::Run(job, _) = input else { return None };
        let group = self.judge.numbers[&job.group().filter(|_| !self.env.faults().is_empty())?];
        let has_image = || self.judge.seat(group, node).is_some_and(SeatRecord::has_image);
        let kind = match job.kind() {
            JobKind::Apply if self.has(node, Fault::Stuck(group)) => {
                return Some("fault: a state machine is stuck");
            }
            JobKind::Files if self.has(node, Fault::HungWriter(group)) && has_image() => {
                return Some("fault: the writing of a snapshot hangs");
            }
            JobKind::Apply => steps::JobKind::Apply,
            JobKind::Files => steps::JobKind::Files,
            JobKind::Read => steps::JobKind::Read,
            _ => return None,
        };
        self.has(node, Fault::Starved(kind)).then_some("fault: a job waits for a thread")
    }

    /// Whether neither direction between two nodes is cut.
    pub(crate) fn are_connected(&self, one: usize, other: usize) -> bool {
        let is_cut = |from, to| self.env.faults().is_cut(from, to, self.env.now());
        !is_cut(one, other) && !is_cut(other, one)
    }

    /// The nodes of the members that are connected to all members.
    pub(crate) fn fully_connected_members(&self, group: usize) -> Vec<usize> {
        let nodes = Vec::from_iter(self.judge.groups[group].members().into_iter().map(node_of));
        let reaches_all = |one: &usize| nodes.iter().all(|other| self.are_connected(*one, *other));
        nodes.iter().copied().filter(reaches_all).collect()
    }
}
