//! What oracles found, in words.

use std::fmt::Display;

use raft_core::{Configuration, HardState, Member, MemberSet, Term};

use super::image::HardRecord;

/// The members of a configuration.
pub(crate) fn members(configuration: &Configuration) -> String {
    let Configuration { voters, outgoing, learners, .. } = configuration;
    let mut text = format!("the voters {}", list(voters));
    if !outgoing.is_empty() {
        text += &format!(" and still {}", list(outgoing));
    }
    if !learners.is_empty() {
        text += &format!(", the learners {}", list(learners));
    }
    text
}

fn list(set: &MemberSet) -> String {
    if set.is_empty() {
        return "nobody".to_owned();
    }
    names(set.iter())
}

/// Members, one after the other.
pub(crate) fn names(members: impl Iterator<Item = Member>) -> String {
    members.map(|member| member.to_string()).collect::<Vec<_>>().join(", ")
}

/// A term, with the vote in it.
pub(crate) fn hard_state(state: &HardState) -> String {
    let vote = state.vote.map_or_else(|| "no vote".to_owned(), |vote| format!("a vote for {vote}"));
    let abstains = if state.abstaining { ", abstaining" } else { "" };
    format!("{} with {vote}{abstains}", state.term)
}

/// A hard state on a medium.
pub(crate) fn record(record: &Option<HardRecord>) -> String {
    record.as_ref().map_or_else(|| "nothing".to_owned(), |record| hard_state(&record.state))
}

/// A value, or "none".
pub(crate) fn or_none(value: Option<impl Display>) -> String {
    value.map_or_else(|| "none".to_owned(), |value| value.to_string())
}

/// The votes of a term that a candidate received.
pub(crate) fn voters<'a, V: 'a>(
    heard: impl IntoIterator<Item = &'a (Term, Member, V)>,
    term: Term,
) -> String {
    let of_term = heard.into_iter().filter(|(of, ..)| *of == term);
    let names = names(of_term.map(|(_, voter, _)| *voter));
    if names.is_empty() { "nobody".to_owned() } else { names }
}
