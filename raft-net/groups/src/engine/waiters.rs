//! The calls that end with an event of their replica.

use std::collections::HashMap;

use raft_core::{ChangeId, NodeId};
use raft_groups::{Event, GroupError, GroupId};

use crate::error::CallError;
use crate::input::Reply;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Awaited {
    Started,
    /// In place of this node.
    Entered(Option<NodeId>),
    Change(ChangeId),
    Removed,
}

type Waiter = (Awaited, Reply<(GroupId, Event)>);

#[derive(Default)]
pub(crate) struct Waiters(HashMap<GroupId, Vec<Waiter>>);

impl Waiters {
    pub(crate) fn insert(&mut self, group: GroupId, awaited: Awaited, reply: Reply<(GroupId, Event)>) {
        let waiters = self.0.entry(group).or_default();
        waiters.retain(|(earlier, reply)| match (earlier, awaited) {
            // A replica asks for one place at a time. The outcome of the earlier call stays unknown.
            (Awaited::Entered(_), Awaited::Entered(_)) if *earlier != awaited => false,
            // It can still be cancelled.
            (Awaited::Change(_), _) => true,
            _ => !reply.is_closed(),
        });
        waiters.push((awaited, reply));
    }

    /// The change under way that a caller has begun.
    pub(crate) fn change(&self, group: GroupId) -> Option<ChangeId> {
        let mut waiters = self.0.get(&group)?.iter().rev();
        waiters.find_map(|(awaited, _)| if let Awaited::Change(id) = awaited { Some(*id) } else { None })
    }

    pub(super) fn handle_event(&mut self, group: GroupId, event: &Event) {
        for (awaited, reply) in self.0.remove(&group).into_iter().flatten() {
            match awaited.end(group, event) {
                Some(result) => _ = reply.send(result.map(|()| (group, event.clone()))),
                None => self.0.entry(group).or_default().push((awaited, reply)),
            }
        }
    }
}

impl Awaited {
    fn end(self, group: GroupId, event: &Event) -> Option<Result<(), CallError>> {
        Some(match (self, event) {
            (Awaited::Started, Event::Started(_))
            | (Awaited::Entered(_), Event::Entered)
            | (Awaited::Removed, Event::Removed) => Ok(()),
            (Awaited::Change(id), Event::ChangeEnded(ended, _)) if id == *ended => Ok(()),
            (Awaited::Change(_), Event::Started(_) | Event::Stopped(_) | Event::Removed) => {
                Err(CallError::UnknownOutcome)
            }
            (Awaited::Entered(_), Event::NotEntered(why)) => Err(CallError::EnterRefused(group, *why)),
            (_, Event::Stopped(why)) => Err(GroupError::Stopped(group, why.clone()).into()),
            (_, Event::Removed) => Err(GroupError::Unknown(group).into()),
            _ => return None,
        })
    }
}
