//! Outputs are built when they are polled: a hundred proposals before the next poll make one write, and one message for each
//! follower.

use serde::{Deserialize, Serialize};

use super::Raft;
use super::role::Role;
use super::sending::Due;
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

    /// Finds out what is due, and leaves the rest to a function that returns the action. Actions are large: one that is looked at on its
    /// way out is copied, and those copies would cost more than the protocol.
    fn next_action(&mut self) -> Option<Action> {
        if self.node.stopped.is_some() {
            return None;
        }
        if self.node.next_output == Output::Message
            && let Some(change) = self.poll_role_change()
        {
            return Some(Action::RoleChanged(change));
        }
        if !self.node.notices.is_empty() {
            return self.node.notices.pop_front();
        }
        let node = &mut self.node;
        if node.next_output == Output::Message {
            if node.set_back.is_some() || node.recall.is_some() || node.durability.has_held() {
                return self.poll_send();
            }
            match &mut self.role {
                Role::Leader(leader) => match leader.due(node) {
                    Due::Nothing => {}
                    Due::Append(peer, want) => return leader.send_append(node, peer, want),
                    Due::Other => return self.poll_send(),
                },
                Role::Follower(follower) if follower.report_owed.is_some() => return self.poll_send(),
                Role::Follower(follower) => match follower.due_answer(node) {
                    Some((leader, answer)) => return follower.send_answer(node, leader, answer),
                    None if follower.may_send_more(node) => return self.poll_send(),
                    None => {}
                },
                Role::PreCandidate(_) | Role::Candidate(_) => return self.poll_send(),
            }
        }
        self.next_work()
    }

    /// The next action that is no message.
    #[inline(always)]
    fn next_work(&mut self) -> Option<Action> {
        let node = &mut self.node;
        if node.next_output <= Output::Persist && node.durability.is_dirty(&node.log) {
            node.next_output = Output::Persist;
            return node.persist();
        }
        if node.receiving.is_some() || node.applying.has_snapshot() {
            return self.poll_snapshot_work();
        }
        self.next_entries()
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
        self.next_entries()
    }

    /// Entries to apply, or something to read back.
    #[inline(always)]
    fn next_entries(&mut self) -> Option<Action> {
        if self.node.next_output <= Output::Apply
            && let Some(room) = self.node.apply_due()
        {
            self.node.next_output = Output::Apply;
            return self.node.apply(room);
        }
        if self.node.next_output <= Output::Load && self.may_load() {
            return self.poll_load();
        }
        self.node.next_output = Output::Nothing;
        None
    }

    fn poll_role_change(&mut self) -> Option<RoleChange> {
        let (role, term, leader) = (self.role.name(), self.node.hard_state.term, self.leader());
        let now = RoleChange { role, term, leader };
        if now == self.node.reported {
            return None;
        }
        self.node.reported = now;
        Some(now)
    }

    /// A message of any kind, or else what follows the messages.
    #[inline(never)]
    fn poll_send(&mut self) -> Option<Action> {
        let node = &mut self.node;
        if node.set_back.is_some() {
            return self.next_work();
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
            None => self.next_work(),
        }
    }
}
