//! Saboteurs: mistakes at the boundary of a correct node, each of which one rule must report.
//!
//! A saboteur changes an action of a node before the rules see it, or an input after they have. It names no line of the core. So unlike
//! a planted bug, it survives any refactoring, and shows that its rule is still connected to the node.

#![allow(clippy::wildcard_enum_match_arm, reason = "each saboteur needs one kind of action or input")]

use std::cell::Cell;

use raft_core::journal::DiskOp;
use raft_core::message::{Envelope, Message, VoteDecision};
use raft_core::replica::erased::{AnyAnswer, AnyResponse};
use raft_core::replica::{Outcome, PlainMachine, ReplicaAction, SessionId};
use raft_core::{Index, Refused};
use raft_node::Action;

use crate::disk_ops::{SEGMENTS, SNAPSHOTS};
use crate::steps::{Schedule, Walk, Workload};
use crate::walk::commands::Command;
use crate::walk::host::Cluster;
use crate::walk::inputs::Input;
use crate::walk::ledger::Ledger;
use crate::world::Order;

/// A saboteur must be caught within this many walks.
const WALKS_MAX: u64 = 400;

/// What a saboteur does. A function that returns false drops its message, reply or operation.
#[derive(Clone, Copy)]
pub(super) enum Sabotage {
    Message(fn(&mut Message) -> bool),
    Reply(fn(&mut Outcome<AnyResponse, AnyAnswer>) -> bool),
    Action(fn(&mut Action) -> bool),
    /// The disk leaves an operation of a batch out, and reports the batch as done.
    Batch(fn(&DiskOp) -> bool),
    /// The same for the operations that write a snapshot.
    Snapshot(fn(&DiskOp) -> bool),
    /// The state machine of the first node does this after each work.
    State(fn(&mut Ledger)),
    /// Takes an input in the place of the node, or hands it on.
    Input(fn(&mut Cluster<'_>, usize, Input) -> Option<Input>),
    /// The same for an order of the preset `lasting`.
    Order(fn(&mut Cluster<'_>, usize, Order) -> Option<Order>),
}

thread_local! {
    pub(super) static SABOTAGE: Cell<Option<Sabotage>> = const { Cell::new(None) };
}

/// Returns the action that the host gets in the place of this one.
pub(in crate::walk) fn spoil_action(mut action: Action) -> Option<Action> {
    let is_kept = match (SABOTAGE.get(), &mut action) {
        (Some(Sabotage::Message(spoil)), Action::Replica(ReplicaAction::Send(Envelope { message, .. }))) => {
            spoil(message)
        }
        (Some(Sabotage::Reply(spoil)), Action::Replica(ReplicaAction::Reply(_, outcome))) => spoil(outcome),
        (Some(Sabotage::Action(spoil)), action) => spoil(action),
        _ => true,
    };
    is_kept.then_some(action)
}

/// Returns the input that the host handles in the place of this one.
pub(in crate::walk) fn spoil_input(
    cluster: &mut Cluster<'_>,
    node: usize,
    mut input: Input,
) -> Option<Input> {
    match (SABOTAGE.get(), input) {
        (Some(Sabotage::Input(spoil)), input) => return spoil(cluster, node, input),
        (Some(Sabotage::Order(spoil)), Input::Order(order)) => {
            return spoil(cluster, node, *order).map(|order| Input::Order(Box::new(order)));
        }
        (_, other) => input = other,
    }
    match (SABOTAGE.get(), &mut input) {
        (Some(Sabotage::Batch(is_kept)), Input::Batch(ops))
        | (Some(Sabotage::Snapshot(is_kept)), Input::Write(ops, _)) => {
            ops.retain(is_kept);
        }
        (Some(Sabotage::State(spoil)), Input::Worked(_)) if node == 0 => {
            let process = cluster.nodes[node].process.as_mut();
            process.and_then(|it| Ledger::of(&mut it.applier)).into_iter().for_each(spoil);
        }
        _ => {}
    }
    Some(input)
}

fn assert_caught(rule: &str, sabotage: Sabotage) {
    SABOTAGE.set(Some(sabotage));
    let mut others = Vec::new();
    for number in 0..WALKS_MAX {
        let schedule = if number % 4 == 3 { Schedule::Timed } else { Schedule::Shuffled };
        match crate::walk::run(&Walk::of(1, number, Workload::Ledger, schedule), None, 1, false).breach {
            Some(breach) if breach.oracle == rule => return,
            Some(breach) if !others.contains(&breach.oracle) => others.push(breach.oracle),
            _ => {}
        }
    }
    panic!("no walk has broken the rule {rule}; these rules were broken: {others:?}");
}

/// Declares a test for each saboteur, with the rule that must catch it.
macro_rules! saboteurs {
    ($($name:ident: $rule:literal, $sabotage:expr;)*) => {
        $(#[test]
        fn $name() {
            assert_caught($rule, $sabotage);
        })*
    };
}

fn is_sync_of(op: &DiskOp, prefix: &str) -> bool {
    matches!(op, DiskOp::Sync { file } if file.starts_with(prefix))
}

fn grant_vote(message: &mut Message) -> bool {
    if let Message::VoteAnswer(answer) = message {
        answer.decision = VoteDecision::Granted;
    }
    true
}

fn hide_abstention(message: &mut Message) -> bool {
    if let Message::VoteAnswer(answer) = message
        && answer.decision.is_granted()
    {
        answer.decision = VoteDecision::Granted;
    }
    true
}

fn acknowledge_more(message: &mut Message) -> bool {
    if let Message::AppendAcknowledgement(answer) = message {
        answer.matched = answer.matched.next();
    }
    true
}

fn announce_commit_early(message: &mut Message) -> bool {
    if let Message::Append(append) = message {
        append.commit = append.entries.last().map_or(append.commit, |entry| entry.index);
    }
    true
}

fn forget_read_index(message: &mut Message) -> bool {
    if let Message::ReadIndexAnswer(answer) = message {
        answer.index = Index(1);
    }
    true
}

fn change_digest(message: &mut Message) -> bool {
    if let Message::StateDigest(digest) = message {
        digest.state ^= 1;
    }
    true
}

fn replace_response(
    outcome: &mut Outcome<AnyResponse, AnyAnswer>,
    by: Outcome<AnyResponse, AnyAnswer>,
) -> bool {
    if let Outcome::Done(_) = outcome {
        *outcome = by;
    }
    true
}

fn reuse_session(outcome: &mut Outcome<AnyResponse, AnyAnswer>) -> bool {
    if let Outcome::Opened(session) = outcome {
        *session = SessionId(1);
    }
    true
}

fn end_batch_without_sync(action: &mut Action) -> bool {
    if let Action::Replica(ReplicaAction::Disk(batch)) = action {
        batch.ops.pop();
    }
    true
}

fn apply_again(ledger: &mut Ledger) {
    if ledger.balance().commands > 0 {
        ledger.apply(Command {
            attempt: 0,
            frees_room: false,
            alarm: None,
            padding: Default::default(),
            flaw: None,
        });
    }
}

fn run_ahead_of_time(ledger: &mut Ledger) {
    ledger.time = ledger.time.map(|time| time + std::time::Duration::from_secs(1));
}

saboteurs! {
    a_node_grants_each_vote: "vote-once", Sabotage::Message(grant_vote);
    a_damaged_node_votes_as_if_it_had_compared_logs: "abstaining", Sabotage::Message(hide_abstention);
    a_follower_acknowledges_an_entry_that_it_lacks: "ack-durable", Sabotage::Message(acknowledge_more);
    a_leader_announces_entries_as_committed_when_it_sends_them: "committed-never-lost", Sabotage::Message(announce_commit_early);
    a_follower_reads_from_its_own_state: "stale-read", Sabotage::Message(forget_read_index);
    a_node_tells_a_wrong_digest: "violation", Sabotage::Message(change_digest);
    a_node_skips_its_rollback_check: "set-back", Sabotage::Message(|it| !matches!(it, Message::Recall(_)));
    a_follower_answers_no_heartbeat: "liveness", Sabotage::Message(|it| !matches!(it, Message::HeartbeatAnswer(_)));
    a_leader_never_asks_its_successor: "transfer", Sabotage::Message(|it| !matches!(it, Message::TimeoutNow(_)));
    a_follower_wakes_without_its_leader: "silent-waking", Sabotage::Message(|it| !matches!(it, Message::Wake(_)));
    nobody_tells_a_node_of_its_removal: "outsider", Sabotage::Message(|it| !matches!(it, Message::NotMember(_)));
    an_applied_command_is_reported_as_lost: "outcome", Sabotage::Reply(|it| replace_response(it, Outcome::Lost));
    a_command_times_out_early: "refusal", Sabotage::Reply(|it| replace_response(it, Outcome::Refused(Refused::TimedOut)));
    two_clients_get_one_session: "session-table", Sabotage::Reply(reuse_session);
    a_query_gets_no_answer: "deadline", Sabotage::Reply(|it| !matches!(it, Outcome::Answer(..)));
    a_batch_ends_without_its_sync: "batch-synced", Sabotage::Action(end_batch_without_sync);
    a_membership_change_never_ends: "liveness", Sabotage::Action(|it| !matches!(it, Action::Notice(raft_node::Notice::ChangeEnded(..))));
    a_follower_does_not_announce_its_role: "core", Sabotage::Action(|it| !matches!(it, Action::Replica(ReplicaAction::RoleChanged(change)) if change.leader.is_none()));
    a_vote_is_reported_before_its_sync: "vote-durable", Sabotage::Batch(|op| !is_sync_of(op, "hard-state"));
    a_restart_forgets_the_term: "monotonic", Sabotage::Batch(|op| !matches!(op, DiskOp::Write { file, .. } if file.starts_with("hard-state")));
    entries_are_reported_before_their_sync: "ack-durable", Sabotage::Batch(|op| !is_sync_of(op, SEGMENTS));
    the_directory_is_never_synced: "recovery-refused", Sabotage::Batch(|op| *op != DiskOp::SyncDirectory);
    no_segment_is_removed: "disk-use", Sabotage::Batch(|op| !matches!(op, DiskOp::Remove { file } if file.starts_with(SEGMENTS)));
    a_snapshot_is_reported_before_its_sync: "recovery-refused", Sabotage::Snapshot(|op| !is_sync_of(op, SNAPSHOTS));
    a_command_is_applied_twice: "state-machine-safety", Sabotage::State(apply_again);
    a_state_runs_ahead_of_all_clocks: "replicated-time", Sabotage::State(run_ahead_of_time);
}
