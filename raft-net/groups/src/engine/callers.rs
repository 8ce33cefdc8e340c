//! Who waits for the replies of the replicas, and for the calls of the groups' [`Services`].

use std::collections::HashMap;

use foldhash::fast::RandomState;
use raft_core::replica::erased::{Erased, erase_outcome};
use raft_core::replica::{Applier, Outcome, OutcomeOf, Ticket};
use raft_core::{Instant, Refused, Span};
use raft_groups::{Duty, GroupError, GroupId, Groups, Services};
use raft_node::{Answer, Ask, Call, Inspection, Unanswered};

use super::replies::{Ended, Replies};
use crate::error::CallError;
use crate::input::Reply;
use crate::states::Machine;

/// The result of a call of a service. The outer error says why the replica can't serve at all.
pub(crate) type Served = Result<Answer, Unanswered>;

pub(crate) struct Callers {
    pub(crate) services: Services,
    /// Single tries, by the numbers of their tickets.
    tries: HashMap<(GroupId, u64), Reply<OutcomeOf<Erased>>, RandomState>,
    calls: HashMap<(GroupId, Call), Reply<Served>, RandomState>,
    pub(super) replies: Replies,
}

impl Callers {
    pub(crate) fn new(replies: Replies) -> Callers {
        Callers {
            services: Services::default(),
            tries: HashMap::default(),
            calls: HashMap::default(),
            replies,
        }
    }

    pub(crate) fn await_ticket(&mut self, group: GroupId, ticket: Ticket, reply: Reply<OutcomeOf<Erased>>) {
        self.tries.insert((group, ticket.0), reply);
    }

    pub(crate) fn begin<S: Machine>(
        &mut self,
        groups: &mut Groups<S>,
        now: Instant,
        group: GroupId,
        (ask, limit): (Ask, Span),
        reply: Reply<Served>,
    ) {
        self.calls.insert((group, self.services.begin(groups, now, group, ask, limit)), reply);
        self.perform_duties(groups, now);
    }

    /// Tells the replicas of the commands whose callers no longer wait.
    pub(crate) fn abandon_commands<S: Machine>(&mut self, groups: &mut Groups<S>, now: Instant) {
        for ((group, ticket), _) in self.tries.extract_if(|_, reply| reply.is_closed()) {
            groups.abandon(now, group, Ticket(ticket));
        }
        for ((group, call), _) in self.calls.iter().filter(|(_, reply)| reply.is_closed()) {
            self.services.abandon(groups, now, *group, *call);
        }
        self.perform_duties(groups, now);
    }

    /// Ends a single try.
    pub(super) fn handle_reply<S: Machine>(&mut self, group: GroupId, ticket: Ticket, outcome: OutcomeOf<S>) {
        let mut outcome = erase_outcome::<S>(outcome);
        // The replica has ended, and may start again. The next try finds out.
        if let Outcome::Refused(refused @ Refused::Stopped) = &mut outcome {
            *refused = Refused::NotLeader(None);
        }
        if let Some(reply) = self.tries.remove(&(group, ticket.0)) {
            self.replies.push(Ended::Try(reply, outcome));
        }
    }

    pub(super) fn tick<S: Machine>(&mut self, groups: &mut Groups<S>, now: Instant) {
        let is_awaited = |group, call| self.calls.get(&(group, call)).is_some_and(|reply| !reply.is_closed());
        self.services.tick(groups, now, &is_awaited);
        self.perform_duties(groups, now);
    }

    pub(super) fn is_idle(&self) -> bool {
        self.tries.is_empty() && !self.services.has_tries()
    }

    /// The node has stopped. Dropping the other replies tells their callers.
    pub(super) fn stop<S: Machine>(&mut self, groups: &mut Groups<S>, now: Instant) {
        self.services.stop(groups, now);
        self.perform_duties(groups, now);
    }

    pub(super) fn perform_duties<S: Machine>(&mut self, groups: &mut Groups<S>, now: Instant) {
        while let Some((group, call, duty)) = self.services.poll() {
            let Some(reply) = self.calls.remove(&(group, call)) else { continue };
            match duty {
                Duty::End(Err(Unanswered::Refused(Refused::Stopped))) => {
                    self.replies.push(Ended::Call(reply, Err(why_stopped(groups, group))))
                }
                Duty::End(result) => self.replies.push(Ended::Call(reply, Ok(result))),
                Duty::Inspect(inspection) => inspect(groups, now, group, inspection, reply),
            }
        }
    }
}

/// A replica that has left would let each request wait until its time is over.
pub(crate) fn check_member<S: Machine>(groups: &Groups<S>, group: GroupId) -> Result<(), CallError> {
    if groups.has_left(group) { Err(CallError::Left(group)) } else { Ok(()) }
}

fn why_stopped<S: Machine>(groups: &Groups<S>, group: GroupId) -> CallError {
    let refusal = groups.replica(group).err().filter(|error| !matches!(error, GroupError::Starting(_)));
    refusal.map(CallError::from).or(check_member(groups, group).err()).unwrap_or(CallError::Stopped)
}

fn inspect<S: Machine>(
    groups: &mut Groups<S>,
    now: Instant,
    group: GroupId,
    inspection: Inspection,
    reply: Reply<Served>,
) {
    // A replica that has left still gives a backup of what it has.
    let checked = if let Inspection::Backup = inspection { Ok(()) } else { check_member(groups, group) };
    if let Err(error) = checked.and_then(|()| Ok(groups.check_inspection(now, group)?)) {
        _ = reply.send(Err(error));
        return;
    }
    // A joining replica shows only its empty state. It may apply its first entries before the inspection runs.
    let must_be_empty = !matches!(inspection, Inspection::Applied)
        && !groups.has_left(group)
        && groups
            .replica(group)
            .is_ok_and(|it| it.withholds_state() || (it.is_joining() && it.applied().0 == 0));
    let mut pending = PendingInspection { group, reply: Some(reply) };
    let _ = groups.inspect(now, group, move |applier: &mut Applier<S>| {
        if must_be_empty && applier.applied().0 > 0 {
            return;
        }
        let stopped =
            |error: raft_core::replica::store::StoreError| GroupError::Stopped(group, Box::new(error.into()));
        pending.end(inspection.run(applier).map(Ok).map_err(|error| stopped(error).into()));
    });
}

/// An inspection is dropped if its replica ends first, or is still joining. Its caller then tries again, and finds out why.
struct PendingInspection {
    group: GroupId,
    reply: Option<Reply<Served>>,
}

impl PendingInspection {
    fn end(&mut self, result: Result<Served, CallError>) {
        if let Some(reply) = self.reply.take() {
            _ = reply.send(result);
        }
    }
}

impl Drop for PendingInspection {
    fn drop(&mut self) {
        self.end(Err(GroupError::Starting(self.group).into()));
    }
}
