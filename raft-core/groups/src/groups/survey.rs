//! Before a forced bootstrap, a node asks all present nodes about the group.
//!
//! Its own knowledge is not enough. Its configuration may be outdated, and it may be the only member that cannot reach the leader.
//! Every node answers, whether or not it has a replica, and whether or not that replica knows the asking one.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use raft_core::replica::StateMachine;
use raft_core::shared::SharedStart;
use raft_core::{Configuration, Instant, Member, NodeId};

use super::group::Group;
use super::node::Node;
use crate::peers::ReplicaReport;

/// A node may not know yet who is present for this many election timeouts after its start, and an election may take as long.
const DOUBT_TIMEOUTS: u64 = 8;
/// The answers to a survey are valid for this many election timeouts after it began.
const VALID_TIMEOUTS: u64 = 16;

/// One round of questions.
pub(super) struct Survey {
    number: u64,
    began: Instant,
    /// The answer is None from a node that has no replica.
    answers: BTreeMap<NodeId, Option<ReplicaReport>>,
}

impl<S: StateMachine> Group<S> {
    /// Whether the group may be able to serve. The result is true until all present nodes have answered, because a needless
    /// bootstrap loses writes. Each call that returns true asks the nodes whose answers the next call needs.
    pub(super) fn may_have_majority(&mut self, node: &mut Node<S>) -> bool {
        self.survey.take_if(|survey| node.now.since(survey.began).0 > VALID_TIMEOUTS * node.timeout().0);
        let has_answered = |id| self.survey.as_ref().is_some_and(|survey| survey.answers.contains_key(id));
        if node.peers.present.iter().all(has_answered) {
            let answers = self.survey.take().into_iter().flat_map(|survey| survey.answers.into_values());
            // The operator has chosen the bootstrap over a restart of this replica, so a stopped one does not count as a voter.
            let own = self
                .report(node)
                .map(|own| ReplicaReport { can_vote: own.can_vote && self.replica().is_some(), ..own });
            let reports: Vec<ReplicaReport> = answers.chain([own]).flatten().collect();
            if !is_recent(node, node.started) && !can_serve(&reports) {
                return false;
            }
        }
        let survey = self.survey.get_or_insert_with(|| {
            Box::new(Survey { number: node.dice.draw(), began: node.now, answers: BTreeMap::new() })
        });
        for to in node.peers.present.clone().iter().filter(|id| !survey.answers.contains_key(id)) {
            node.peers.send_survey(*to, self.seat.group, survey.number);
        }
        true
    }

    /// Answers the survey of another node.
    pub(super) fn answer_survey(&mut self, node: &mut Node<S>) -> Option<ReplicaReport> {
        // An idle replica then finds out whether its leader is still there, and tells that to the next survey.
        self.wake(node).into_iter().for_each(|running| running.replica.wake(node.now));
        self.report(node)
    }

    pub(super) fn handle_report(&mut self, from: NodeId, number: u64, report: Option<ReplicaReport>) {
        if let Some(survey) = self.survey.as_mut().filter(|survey| survey.number == number) {
            survey.answers.insert(from, report);
        }
    }

    fn report(&self, node: &Node<S>) -> Option<ReplicaReport> {
        let disk = node.log.start(self.slot).filter(|_| !node.log.is_unfinished(self.slot))?;
        let is_present = |it: Member| {
            it == self.seat.member || (node.peers.present.contains(&it.id) && !self.moves.is_missing(it))
        };
        let is_unsettled =
            self.replica().is_some() && is_recent(node, self.role_changed.max(node.presence_changed));
        let has_leader = self.replica().map(|replica| replica.raft()).is_some_and(|raft| {
            let has_quorum = raft.configuration().is_quorum(is_present);
            // An idle leader stays in office without its majority, and so does the absent leader of an idle follower.
            let is_led = raft.leader().is_some_and(is_present) && (!raft.is_leader() || has_quorum);
            // The asking node may reach too few of the voters to see that they are electing a leader.
            is_led || (is_unsettled && has_quorum)
        });
        Some(ReplicaReport {
            member: self.seat.member,
            has_leader,
            can_vote: !disk.hard_state.abstaining && !disk.hard_state.copied,
            is_unsettled,
            last: (disk.identity.epoch, disk.last),
            configuration: last_configuration(disk),
        })
    }
}

/// Whether these replicas have a leader, or are enough to elect one.
fn can_serve(reports: &[ReplicaReport]) -> bool {
    let has_quorum = |of: &ReplicaReport, counts: fn(&ReplicaReport) -> bool| {
        let is_there = |member| reports.iter().any(|it| it.member == member && counts(it));
        !of.configuration.voters.is_empty() && of.configuration.is_quorum(is_there)
    };
    // While an election may be under way, it is not known which configuration will prevail, or whether a repair succeeds.
    let may_elect =
        reports.iter().any(|it| it.is_unsettled) && reports.iter().any(|of| has_quorum(of, |_| true));
    let newest = reports.iter().max_by_key(|it| it.last);
    reports.iter().any(|it| it.has_leader)
        || may_elect
        || newest.is_some_and(|of| has_quorum(of, |it| it.can_vote))
}

fn is_recent<S: StateMachine>(node: &Node<S>, at: Instant) -> bool {
    node.now.since(at).0 < DOUBT_TIMEOUTS * node.timeout().0
}

fn last_configuration(mut disk: SharedStart) -> Configuration {
    let of_snapshot = disk.snapshot.map(|(_, snapshot)| (snapshot.last.index, snapshot.configuration));
    let newest = disk.configurations.pop().into_iter().chain(of_snapshot).max_by_key(|(at, _)| *at);
    newest.map_or(disk.founding, |(_, members)| members)
}
