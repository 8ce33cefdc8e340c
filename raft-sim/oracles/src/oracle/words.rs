//! What oracles found, in words.

use std::fmt::Display;

use raft_core::{Configuration, HardState};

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

/// Members, one after the other.
pub(crate) fn list(members: impl IntoIterator<Item = impl Display>) -> String {
    let names: Vec<String> = members.into_iter().map(|member| member.to_string()).collect();
    if names.is_empty() { "nobody".to_owned() } else { names.join(", ") }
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
