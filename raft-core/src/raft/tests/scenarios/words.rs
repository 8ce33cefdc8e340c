//! How scenarios write members, entries and states.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::links::number;
use crate::action::{Action, RoleName, WaitsFor};
use crate::entry::{Entry, Payload};
use crate::membership::{Configuration, MemberSet};
use crate::raft::Raft;
use crate::raft::tests::cluster::reborn;
use crate::stop::StopReason;
use crate::types::Member;

/// A member, as `3`; after its disk was replaced, as `3'`.
pub(super) fn member(word: &str) -> Result<Member, String> {
    let id = word.trim_end_matches('\'');
    Ok(reborn(number(id)?, (word.len() - id.len()) as u64))
}

fn member_name(member: Member) -> String {
    let lives = (0..).take_while(|wiped| reborn(member.id.0, *wiped) < member).count();
    format!("{}{}", member.id.0, "'".repeat(lives))
}

fn set(members: &MemberSet) -> String {
    members.iter().map(member_name).collect::<Vec<_>>().join(" ")
}

/// The voters, as `1 2 3`, or as `1 2 3 -> 1 2 4` if the configuration is joint; then the learners.
pub(super) fn configuration(of: &Configuration) -> String {
    let mut text = set(&of.voters);
    if of.is_joint() {
        text = format!("{} -> {text}", set(&of.outgoing));
    }
    if !of.learners.is_empty() {
        text += &format!(" learners {}", set(&of.learners));
    }
    if text.is_empty() { "nobody".to_string() } else { text }
}

/// An entry with its term, as `2:x`. An entry without a content of its own is only a term.
pub(super) fn entry(entry: &Entry) -> String {
    let term = entry.term.0;
    match &entry.payload {
        Payload::Noop => format!("{term}:-"),
        Payload::Configuration(of) => format!("{term}:{{{}}}", configuration(of)),
        Payload::Command(command) if command[..] == *format!("{term}.{}", entry.index.0).as_bytes() => {
            term.to_string()
        }
        Payload::Command(command) => format!("{term}:{}", String::from_utf8_lossy(command)),
    }
}

pub(super) fn state(raft: &Raft) -> String {
    let (of, waits_for) = (raft.status(), raft.waits_for());
    let role = match (of.role, of.leader) {
        (RoleName::Follower, Some(leader)) => format!("follower of {}", member_name(leader)),
        (RoleName::Follower, None) => "follower".to_string(),
        (RoleName::PreCandidate, _) => "pre-candidate".to_string(),
        (RoleName::Candidate, _) => "candidate".to_string(),
        (RoleName::Leader, _) => "leader".to_string(),
    };
    let waits = match waits_for {
        WaitsFor::Nothing => String::new(),
        WaitsFor::Membership => format!("  waits {waits_for}"),
        WaitsFor::Recall
        | WaitsFor::Leader
        | WaitsFor::Votes
        | WaitsFor::Disk
        | WaitsFor::Acknowledgements
        | WaitsFor::Repair(_)
        | WaitsFor::StateMachine
        | WaitsFor::Snapshot => format!("  waits for {waits_for}"),
    };
    let (term, last, commit) = (of.term.0, of.last.index.0, of.commit.0);
    format!("{role:<13}  term {term}  last {last}  commit {commit}{waits}")
}

/// Why a node stopped itself.
#[allow(clippy::wildcard_enum_match_arm, reason = "no scenario causes the others")]
pub(super) fn stop(cause: &StopReason) -> String {
    match *cause {
        StopReason::SetBack { witness } => {
            format!("{} has heard more of it than its disk holds", member_name(witness))
        }
        StopReason::EpochOver { epoch } => format!("the cluster goes on in epoch {} without it", epoch.0),
        StopReason::OldVersion { needed } => format!("its version does not know feature level {}", needed.0),
        StopReason::Contradicted { ours, theirs } => {
            format!("its committed entry {ours} is {theirs} at the leader")
        }
        _ => format!("{cause:?}"),
    }
}

/// What a node does that everybody should notice.
pub(super) fn notable(id: u64, action: &Action) -> Option<String> {
    match action {
        Action::ChangeEnded(_, outcome) => Some(format!("{id} ends the change: {outcome}")),
        Action::ReadReady(read, index, _) => Some(format!("{id} answers {read} as of entry {}", index.0)),
        Action::ReadFailed(read, why) => Some(format!("{id} fails {read}: {why}")),
        Action::Lost(entry) => Some(format!("{id} knows that its proposal {entry} is lost")),
        Action::Unknown(entry) => Some(format!("{id} does not know what became of its proposal {entry}")),
        Action::Restore(snapshot) => Some(format!("{id} restores the snapshot of {}", snapshot.last)),
        Action::Send(_)
        | Action::Persist(_)
        | Action::Receive(_)
        | Action::Apply(_)
        | Action::Load(_)
        | Action::RoleChanged(_) => None,
    }
}
