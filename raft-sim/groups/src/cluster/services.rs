//! Drives the `Services` of a process as raft-net-groups does, and tells the judge how each call ends.

use std::sync::mpsc::{Receiver, TryRecvError, channel};

use raft_core::{Index, Span};
use raft_groups::{Action, Duty, GroupId};
use raft_node::{Amendment, Answer, Ask, Call, Unanswered};

use super::Cluster;
use crate::hosted::{Hosted, Opaque, VISIT};
use crate::plan::TIMEOUT;
use crate::service::Ended;

/// Why a call was made.
pub(crate) enum Purpose {
    /// For the request of the load that has this number.
    Request(u64),
    /// A bounded read or a backup, which must have the commands through this index.
    Fresh(Index),
    /// The same for an index that no entry had when the read began, so the read may be refused.
    Ahead(Index),
    /// A page that begins at this index.
    Feed(Index),
    Amend(Amendment),
}

pub(crate) struct OpenCall {
    pub(super) purpose: Purpose,
    /// The result of its inspection. The sender is dropped if the replica refuses that, or ends first.
    inspected: Option<Receiver<Answer>>,
}

impl Cluster<'_> {
    /// Whether clients and the operator use the services now. The later stages measure the time of single tries.
    pub(crate) fn uses_services(&self) -> bool {
        self.setup.has_services && !self.is_resting
    }

    /// A node that is down or paused refuses the call.
    pub(crate) fn begin_call(&mut self, node: usize, group: usize, ask: Ask, purpose: Purpose) {
        if let (Purpose::Request(number), false) = (&purpose, self.takes_calls(node)) {
            return self.replies.push((*number, Ended::Refused));
        }
        let (id, limit) =
            (self.judge.groups[group].id, Span(self.env.world.dice.pick(&[1, 4, 16]) * TIMEOUT));
        self.call_process(node, |process, now| {
            let call = process.services.begin(&mut process.groups, now, id, ask, limit);
            process.calls.insert((id, call), OpenCall { purpose, inspected: None });
        });
        self.perform_duties(node);
    }

    /// The operator abandons a membership call whose newcomer it has removed.
    pub(super) fn tick_services(&mut self, node: usize) {
        let Some(process) = &mut self.machines[node].process else { return };
        let is_awaited = |id, call| match process.calls.get(&(id, call)).map(|open| &open.purpose) {
            Some(Purpose::Amend(Amendment { newcomer: Some((member, _)), .. })) => {
                self.judge.groups[self.judge.numbers[&id]].seat_of(*member).is_some()
            }
            purpose => purpose.is_some(),
        };
        process.services.tick(&mut process.groups, process.clock.at(self.env.now()), &is_awaited);
        let inspected =
            process.calls.iter().filter_map(|(key, open)| match open.inspected.as_ref()?.try_recv() {
                Err(TryRecvError::Empty) => None,
                result => Some((*key, result.or(Err(Unanswered::NoState)))),
            });
        Vec::from_iter(inspected).into_iter().for_each(|(key, result)| self.end_call(node, key, result));
        self.perform_duties(node);
    }

    /// Returns the action, unless it was only for a service.
    pub(super) fn intercept(&mut self, node: usize, action: Action<Hosted>) -> Option<Action<Hosted>> {
        let process = self.machines[node].process.as_mut()?;
        let action =
            process.services.intercept(&mut process.groups, process.clock.at(self.env.now()), action);
        self.perform_duties(node);
        action
    }

    fn perform_duties(&mut self, node: usize) {
        while let Some(process) = &mut self.machines[node].process
            && let Some((id, call, duty)) = process.services.poll()
        {
            let Some(open) = process.calls.get_mut(&(id, call)) else {
                let group = self.judge.numbers[&id];
                return self.env.breach("tickets", group, node, &format!("ends {call:?} twice"));
            };
            match duty {
                Duty::End(result) => self.end_call(node, (id, call), result),
                Duty::Inspect(inspection) => {
                    let (sender, receiver) = channel();
                    open.inspected = Some(receiver);
                    _ = process.groups.inspect(process.clock.at(self.env.now()), id, move |applier| {
                        _ = inspection.run(applier).map(|answer| sender.send(answer));
                        // The image of a backup belongs to its caller, so `copies_max` does not count it.
                        VISIT.with_borrow_mut(|visit| visit.image = None);
                    });
                }
            }
        }
    }

    fn end_call(&mut self, node: usize, key: (GroupId, Call), result: Result<Answer, Unanswered>) {
        let open = self.machines[node].process.as_mut().and_then(|process| process.calls.remove(&key));
        let (group, env) = (&mut self.judge.groups[self.judge.numbers[&key.0]], &mut self.env);
        match (open.expect("only an open call ends").purpose, result) {
            (Purpose::Request(number), result) => {
                let how = match result {
                    Ok(Answer::Response(response)) => Ended::Response(response.open()),
                    Ok(Answer::Answer(answer)) => Ended::Answer(answer.open::<Opaque>().take()),
                    Ok(_) | Err(Unanswered::Unknown | Unanswered::ResponseLost(_)) => Ended::Unknown,
                    Err(_) => Ended::Refused,
                };
                self.replies.push((number, how));
            }
            (Purpose::Ahead(_), Err(_)) => {}
            (Purpose::Fresh(promised) | Purpose::Ahead(promised), result) => {
                group.check_freshness(env, node, promised, result);
            }
            (Purpose::Feed(from), Ok(Answer::Page(page))) => group.check_page(env, node, from, &page),
            (Purpose::Amend(amendment), Ok(_)) => group.amended(env, &amendment),
            (Purpose::Feed(_) | Purpose::Amend(_), _) => {}
        }
    }
}
