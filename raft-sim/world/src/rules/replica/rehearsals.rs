//! What holds for one process, whatever it is given, and whatever the others do.

use raft_core::message::{Envelope, Message};
use raft_core::replica::{Outcome, StopReason};
use raft_core::{ChangeOutcome, Raft, ReadBasis, RoleName, Status};
use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::oracle::is_quorum;

use super::versions::Levels;
use super::{changes, stores};
use crate::cluster::rehearsal::{ACTIONS_MAX, Rehearsal, Returned, Step, Stimulus};
use crate::cluster::{ByNode, Scene};
use crate::erased::Action;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;
use crate::rules::progress::office::Offices;

/// The rules of rehearsals.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rehearsals {
    /// The times between the first campaigns of the last copy that had enough of them.
    waits: ByNode<Option<[u64; 3]>>,
}

impl Rehearsals {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        _: &mut Notes<'_>,
        offices: &Offices,
        levels: &Levels,
    ) -> Result<(), Breach> {
        let verdict = match fact {
            Fact::Rehearsed { node, copy } => check_step(scene, offices, levels, node, copy),
            Fact::RehearsalEnded { node, copy } => self.check_whole(scene, node, copy),
            _ => return Ok(()),
        };
        verdict.map_err(|breach| Breach { what: format!("in a rehearsal, {}", breach.what), ..breach })
    }

    #[cold]
    fn check_whole(&mut self, scene: Scene<'_>, node: usize, copy: &Rehearsal<'_>) -> Result<(), Breach> {
        copy.replica
            .check_invariants()
            .or_else(|what| broken("core", node, &format!("breaks this: {what}")))?;
        check_replies(scene, node, copy)?;
        let Some(waits) = waits_of(copy) else { return Ok(()) };
        self.waits[node] = Some(waits);
        let is_in_step = |other: usize| other != node && self.waits[other] == Some(waits);
        if waits == [waits[0]; 3] || (0..scene.cluster.nodes.len()).any(is_in_step) {
            return broken(
                "random-timeout",
                node,
                &format!("campaigns in step with itself or another node: {waits:?} us"),
            );
        }
        Ok(())
    }
}

#[cold]
fn check_step(
    scene: Scene<'_>,
    offices: &Offices,
    levels: &Levels,
    node: usize,
    copy: &Rehearsal<'_>,
) -> Result<(), Breach> {
    let ([.., before, step], Some(running)) = (&copy.steps[..], scene.cluster.nodes[node].running()) else {
        return Ok(());
    };
    let (original, had, has) = (running.replica.raft(), &before.status, &step.status);
    if step.actions.len() >= ACTIONS_MAX {
        return broken("busy-loop", node, "has actions without end");
    }
    stores::check_calls(node, &*copy.replica, copy.work.is_some())?;
    check_stop(node, before, step)?;
    if step.is_stopped {
        return check_cause(scene, node, copy);
    }
    let has_other_vote = has.term == had.term && had.vote.is_some() && has.vote != had.vote;
    if has.term < had.term || has.commit < had.commit || has_other_vote {
        return broken("alone", node, "takes back its term, its vote or its commit index");
    }
    if let Stimulus::Message { envelope, .. } = &step.stimulus
        && before.is_polled
        && is_void(original, had, envelope)
        && has_effect(&envelope.message, had, step)
    {
        return broken("void-message", node, "acts on a message of an old term, or for another receiver");
    }
    // A peer that lies can make it believe anything.
    if copy.forgeries() > 0 {
        return Ok(());
    }
    check_alone(node, original, copy)?;
    // The other rules know what the original has heard, and when.
    let is_as_original =
        copy.steps.iter().all(|it| it.now == step.now && !matches!(it.stimulus, Stimulus::Message { .. }));
    let present = copy.replica.raft().configuration();
    let is_first = copy.steps.iter().filter(|it| matches!(it.returned, Returned::Change(_))).count() == 1;
    match (&step.stimulus, step.returned) {
        _ if !is_as_original || !is_first || had.commit != original.standing().commit => Ok(()),
        (Stimulus::Level(to), Returned::Change(_)) => {
            levels.check_raise(scene, node, original.configuration(), *to)
        }
        (Stimulus::Members(_), Returned::Change(_)) if present.is_joint() => {
            changes::check_joint(scene, offices, node, &present.voters)
        }
        _ => Ok(()),
    }
}

/// A failure stops a replica for good, and so does a second history. From then on it only answers its callers.
fn check_stop(node: usize, before: &Step<'_>, step: &Step<'_>) -> Result<(), Breach> {
    let fails = matches!(step.stimulus, Stimulus::FailDisk | Stimulus::FailApplier | Stimulus::FailSnapshot)
        || step.returned == Returned::Contradiction;
    let is_last_word = |action: &Action<'_>| match action {
        Action::Reply(_, Outcome::Refused(_)) => true,
        Action::Reply(..) | Action::ChangeEnded(..) | Action::RoleChanged(_) if !before.is_polled => true,
        Action::Reply(_, Outcome::Unknown) | Action::ChangeEnded(..) | Action::RoleChanged(_) => {
            !before.is_stopped
        }
        _ => false,
    };
    let is_silent = step.actions.iter().all(is_last_word) && !matches!(step.returned, Returned::Change(_));
    if (fails || before.is_stopped) && !(step.is_stopped && is_silent) {
        return broken("fail-stop", node, "goes on after a failure");
    }
    Ok(())
}

/// No order of jobs and calls makes a sound disk look damaged.
fn check_cause(scene: Scene<'_>, node: usize, copy: &Rehearsal<'_>) -> Result<(), Breach> {
    let replica = &copy.replica;
    let is_explained = scene.cluster.nodes[node].damaged
        || copy.forgeries() > 0
        || copy.steps[0].is_stopped
        || replica.is_damaged()
        || replica.observations().model.as_ref().is_some_and(|model| model.has_failed)
        || copy
            .steps
            .iter()
            .any(|step| matches!(step.stimulus, Stimulus::FailApplier | Stimulus::FailSnapshot));
    match replica.stopped() {
        Some(reason @ (StopReason::Damaged | StopReason::Snapshot { .. })) if !is_explained => {
            broken("stopped", node, &format!("stopped: {reason}"))
        }
        _ => Ok(()),
    }
}

/// Whether a message must have no effect: Raft §5.1, and the addresses of an envelope.
fn is_void(
    raft: &Raft,
    status: &Status,
    Envelope { cluster, epoch, to, to_boot, message, .. }: &Envelope,
) -> bool {
    let (own, name) = (raft.identity(), message.name());
    let is_answer = ["Answer", "Acknowledgement", "Rejection"].iter().any(|end| name.ends_with(end));
    // These say what is true in any term.
    let is_timeless = matches!(
        message,
        Message::PreVoteAnswer(_)
            | Message::NotMember(_)
            | Message::Recall(_)
            | Message::RecallAnswer(_)
            | Message::ForwardAnswer(_)
    );
    (*cluster, *to) != (own.cluster, own.member)
        || *epoch < own.epoch
        || (is_answer && *to_boot != raft.boot())
        || (message.term() < status.term && !is_timeless)
}

fn has_effect(message: &Message, had: &Status, Step { status: has, actions, .. }: &Step<'_>) -> bool {
    // Any sign of life may begin a rollback check, for which a node gives its campaign up.
    let has_paused = had.role != RoleName::Leader && has.role == RoleName::Follower;
    // A leader takes the next step of a change at any call of its core.
    let may_append = had.role == RoleName::Leader && !matches!(message, Message::Forward(_));
    (had.term, had.vote, had.commit) != (has.term, has.vote, has.commit)
        || (had.last != has.last && !may_append)
        || (had.role != has.role && !has_paused)
        || had.progress.iter().zip(&has.progress).any(|(had, has)| has.matched > had.matched)
        || actions
            .iter()
            .any(|action| matches!(action, Action::Reply(_, Outcome::Done(_) | Outcome::Answer(..))))
}

/// No peer hears of what is asked of a copy. So only a lease can answer it, and none that is from before the clock went back.
fn check_alone(node: usize, original: &Raft, copy: &Rehearsal<'_>) -> Result<(), Breach> {
    let mut known = original.configurations().iter().chain(copy.replica.raft().configurations());
    if known.any(|(_, members)| is_quorum(members, |member| member == original.identity().member)) {
        return Ok(());
    }
    let place_of = |returned| copy.steps.iter().position(|step| step.returned == returned);
    for action in copy.steps.iter().rev().take(1).flat_map(|step| &step.actions) {
        let is_wrong = match action {
            Action::ChangeEnded(id, ChangeOutcome::Done) => place_of(Returned::Change(*id)).is_some(),
            Action::Reply(
                _,
                Outcome::Refused(_) | Outcome::Unknown | Outcome::Lost | Outcome::Expired | Outcome::Closed,
            ) => false,
            Action::Reply(ticket, Outcome::Answer(_, ReadBasis::Lease)) => {
                place_of(Returned::Ticket(*ticket))
                    .is_some_and(|asked| copy.steps[asked].now < copy.steps[0].now)
            }
            Action::Reply(ticket, _) => place_of(Returned::Ticket(*ticket)).is_some(),
            _ => false,
        };
        if is_wrong {
            return broken("alone", node, "reports a success of which no other voter has heard");
        }
    }
    Ok(())
}

/// No request is answered twice, and a stop leaves none open.
fn check_replies(scene: Scene<'_>, node: usize, copy: &Rehearsal<'_>) -> Result<(), Breach> {
    let Some(running) = scene.cluster.nodes[node].running() else { return Ok(()) };
    let mut open = running.tickets.clone();
    let mut changes =
        scene.cluster.changes.under_way.iter().filter(|change| change.leader == node).count() as i64;
    for step in &copy.steps {
        changes += i64::from(matches!(step.returned, Returned::Change(_)));
        if let Returned::Ticket(ticket) = step.returned {
            open.insert(ticket, (0, 0));
        }
        for action in &step.actions {
            changes -= i64::from(matches!(action, Action::ChangeEnded(..)));
            if matches!(action, Action::Reply(ticket, _) if open.remove(ticket).is_none()) {
                return broken("outcome", node, "answers a request that is not open");
            }
        }
    }
    if copy.replica.stopped().is_some() && (!open.is_empty() || changes > 0) {
        return broken("fail-stop", node, "stops, and leaves a request or a change open");
    }
    Ok(())
}

/// The times between the first four campaigns that nothing but timers and jobs has come between.
fn waits_of(copy: &Rehearsal<'_>) -> Option<[u64; 3]> {
    let (mut began, mut round) = (Vec::new(), None);
    for step in &copy.steps {
        if !matches!(step.stimulus, Stimulus::Wait | Stimulus::Finish(_)) || !step.is_polled {
            began.clear();
        }
        for action in &step.actions {
            if let Action::Send(Envelope { message: Message::PreVote(question), .. }) = action
                && round.replace(question.round) != Some(question.round)
            {
                began.push(step.now.0);
            }
        }
        if let [a, b, c, d] = began[..] {
            return Some([b - a, c - b, d - c]);
        }
    }
    None
}

fn broken(rule: &str, node: usize, does: &str) -> Result<(), Breach> {
    Err(Breach::new(FailureKind::Invariant, rule, format!("n{} {does}", node + 1)))
}
