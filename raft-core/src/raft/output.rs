//! Outputs are built when they are polled: a hundred proposals before the next poll make one write, and one message for each
//! follower.

use serde::{Deserialize, Serialize};

use super::follower::Answer;
use super::progress::Want;
use super::role::Role;
use super::sending::Due;
use super::{Raft, Sender};
use crate::action::{Action, RoleChange};
use crate::types::Boot;

/// The kinds of output, in the order in which they are polled. Polling one kind never causes output of an earlier kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Output {
    Message,
    Persist,
    Receive,
    Restore,
    Apply,
    Load,
    Nothing,
}

/// The output that is due. It is small, and names entries only by their indexes.
#[derive(Clone, Copy, Debug)]
pub(super) enum Next {
    Nothing,
    RoleChange,
    Notice,
    /// New entries from memory, for the peer at this position.
    Append(usize, Want),
    Answer(Sender, Answer),
    /// Another message may be due.
    Message,
    Write,
    /// Work on a snapshot may be due.
    Snapshot,
    /// With the room in the apply queue.
    Apply(u64),
    /// A read from the disk may be due.
    Load,
}

impl Raft {
    /// The next action for the host. Poll until there is none.
    #[must_use]
    #[inline]
    pub fn poll_action(&mut self) -> Option<Action> {
        if self.node.next_output == Output::Nothing && self.node.notices.is_empty() {
            return None;
        }
        self.next_action()
    }

    fn next_action(&mut self) -> Option<Action> {
        let next = self.next();
        self.action_for(next)
    }

    /// Leaves the work to a function that returns the action. Actions are large: one that is looked at on its way out is copied, and those
    /// copies would cost more than the protocol.
    #[inline(always)]
    fn action_for(&mut self, next: Next) -> Option<Action> {
        let node = &mut self.node;
        match (next, &mut self.role) {
            (Next::Nothing, _) => None,
            (Next::RoleChange, _) => {
                self.node.reported = self.role_now();
                Some(Action::RoleChanged(self.node.reported))
            }
            (Next::Notice, _) => node.notices.pop_front(),
            (Next::Append(peer, want), Role::Leader(leader)) => leader.send_append(node, peer, want),
            (Next::Answer(leader, answer), Role::Follower(follower)) => {
                follower.send_answer(node, leader, answer)
            }
            (Next::Append(..) | Next::Answer(..), _) => unreachable!("the role has chosen its output"),
            (Next::Message, _) => self.poll_send(),
            (Next::Write, _) => node.persist(),
            (Next::Snapshot, _) => self.poll_snapshot_work(),
            (Next::Apply(room), _) => node.apply(room),
            (Next::Load, _) => self.poll_load(),
        }
    }

    /// Finds out what is due. Until that is performed, each call returns the same.
    #[inline(always)]
    pub(super) fn next(&mut self) -> Next {
        let node = &self.node;
        if node.stopped.is_some() {
            return Next::Nothing;
        }
        if node.next_output == Output::Message && self.role_now() != node.reported {
            return Next::RoleChange;
        }
        if !node.notices.is_empty() {
            return Next::Notice;
        }
        if node.next_output == Output::Message {
            if node.set_back.is_some() || node.recall.is_some() || node.durability.has_held() {
                return Next::Message;
            }
            match &self.role {
                Role::Leader(leader) => match leader.due(node) {
                    Due::Nothing => {}
                    Due::Append(peer, want) => return Next::Append(peer, want),
                    Due::Other => return Next::Message,
                },
                Role::Follower(follower) if follower.report_owed.is_some() => return Next::Message,
                Role::Follower(follower) => match follower.due_answer(node) {
                    Some((leader, answer)) => return Next::Answer(leader, answer),
                    None if follower.may_send_more(node) => return Next::Message,
                    None => {}
                },
                Role::PreCandidate(_) | Role::Candidate(_) => return Next::Message,
            }
        }
        self.next_work()
    }

    /// The next output that is no message.
    #[inline(always)]
    fn next_work(&mut self) -> Next {
        let node = &mut self.node;
        if node.next_output <= Output::Persist && node.durability.is_dirty(&node.log) {
            node.next_output = Output::Persist;
            return Next::Write;
        }
        if node.receiving.is_some() || node.applying.has_snapshot() {
            return Next::Snapshot;
        }
        self.next_entries()
    }

    fn poll_work(&mut self) -> Option<Action> {
        let next = self.next_work();
        self.action_for(next)
    }

    #[inline(never)]
    fn poll_snapshot_work(&mut self) -> Option<Action> {
        self.node.drop_needless_transfer();
        if self.node.next_output <= Output::Receive
            && let Some(receive) = self.node.poll_receive()
        {
            self.node.next_output = Output::Receive;
            return Some(receive);
        }
        if self.node.next_output <= Output::Restore
            && let Some(restore) = self.node.poll_restore()
        {
            self.node.next_output = Output::Restore;
            return Some(restore);
        }
        let next = self.next_entries();
        self.action_for(next)
    }

    /// Entries to apply, or something to read back.
    #[inline(always)]
    fn next_entries(&mut self) -> Next {
        if self.node.next_output <= Output::Apply
            && let Some(room) = self.node.apply_due()
        {
            self.node.next_output = Output::Apply;
            return Next::Apply(room);
        }
        if self.node.next_output <= Output::Load && self.may_load() {
            return Next::Load;
        }
        self.node.next_output = Output::Nothing;
        Next::Nothing
    }

    #[inline(always)]
    fn role_now(&self) -> RoleChange {
        RoleChange { role: self.role.name(), term: self.node.hard_state.term, leader: self.leader() }
    }

    /// A message of any kind, or else what follows the messages.
    #[inline(never)]
    fn poll_send(&mut self) -> Option<Action> {
        let node = &mut self.node;
        if node.set_back.is_some() {
            return self.poll_work();
        }
        if let Some((to, question)) = node.poll_recall() {
            return node.send(to, Boot(0), question);
        }
        if let Some(envelope) = node.durability.poll_held(node.hard_state.term) {
            node.assert_released(&envelope);
            return Some(Action::Send(envelope));
        }
        let question = match &mut self.role {
            Role::Leader(leader) => leader.poll_message(node),
            Role::Follower(follower) => {
                if let Some((leader, report)) = follower.poll_report(node) {
                    return node.send(leader, Boot(0), report);
                }
                if let Some((leader, answer)) = follower.due_answer(node) {
                    return follower.send_answer(node, leader, answer);
                }
                if let Some((to, answer)) = follower.poll_chunk_answer() {
                    return node.send(to.member, to.boot, answer);
                }
                follower.poll_question(node)
            }
            Role::PreCandidate(candidate) => candidate.poll_question(node),
            Role::Candidate(candidate) => candidate.poll_question(node),
        };
        match question {
            Some((to, question)) => node.send(to, Boot(0), question),
            None => self.poll_work(),
        }
    }
}
