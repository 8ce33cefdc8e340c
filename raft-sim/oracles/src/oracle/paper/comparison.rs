//! Follows a node: after each event, the server of the paper does what the node did, if a rule allows it, and must end up with the same
//! state.
//!
//! The paper leaves some things open, and the node decides them:
//! - when it campaigns, and when a candidate or leader gives up;
//! - whether it handles a message at all, since a network may lose any message;
//! - how many entries it sends, and when it tells its commit index.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::log::{Entry, Members, Name, Place};
use super::message::{Message, Received, State};
use super::server::{Role, Server};
use crate::oracle::words::list;
use crate::oracle::{Failure, holds};

pub(crate) const TERM: &str = "paper-term";
pub(crate) const VOTE: &str = "paper-vote";
pub(crate) const ELECTION: &str = "paper-election";
const LOG: &str = "paper-log";
const COMMIT: &str = "paper-commit";

/// A node, and the server of the paper beside it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Comparison {
    pub(crate) server: Server,
    pub(crate) is_damaged: bool,
    /// The highest leaderCommit of this term.
    leader_commit: u64,
    /// The highest index that other servers have said to be committed with the entry that is there.
    committed: u64,
    /// The candidates to which the paper refuses the vote of this term.
    pub(crate) refused: BTreeSet<Name>,
    /// The servers that asked in this term whether they would get the vote, while their logs were up-to-date or this one was damaged.
    pub(crate) would_vote_for: BTreeSet<Name>,
    /// The snapshots that leaders have sent. Each comes in many pieces, and a node may install it long after the last one.
    snapshots: Vec<(Place, Arc<Members>)>,
}

impl Comparison {
    /// A node that has just started with this server's state.
    pub(crate) fn new(server: Server, is_damaged: bool) -> Comparison {
        Comparison { server, is_damaged, ..Comparison::default() }
    }

    /// An event is over. If the node received a message in it, this is `received`. `log_from` has the entries of the node's log from an
    /// index on.
    pub(crate) fn compare(
        &mut self,
        received: Option<&Received>,
        node: &State,
        log_from: impl Fn(u64) -> Vec<Entry>,
    ) -> Result<(), Failure> {
        self.is_damaged |= node.is_damaged;
        self.compare_term(received, node)?;
        // A message of another term has no other effect, unless what it says is true in every term.
        let counts = |message: &Message| {
            let is_timeless = matches!(message, Message::PreVote { .. } | Message::Committed { .. });
            message.term() == self.server.current_term || is_timeless
        };
        let received = received.filter(|received| counts(&received.message));
        self.compare_vote(received, node)?;
        self.compare_role(received, node)?;
        let Server { name, commit_index, .. } = self.server;
        holds(node.commit >= commit_index, COMMIT, || {
            format!("{name} goes back to commit index i{}; it was i{commit_index}", node.commit)
        })?;
        if self.server.role == Role::Leader {
            self.compare_leader(received, node, log_from)?;
        } else {
            self.compare_follower(received, node, log_from)?;
        }
        self.server.commit_index = node.commit;
        self.server.role = node.role;
        self.is_damaged = node.is_damaged;
        Ok(())
    }

    /// The log agrees with that of every leader from now on through here. What is committed is in all of them.
    pub(crate) fn agreed(&self) -> u64 {
        self.server.agreed.max(self.committed).max(self.server.commit_index)
    }

    fn compare_term(&mut self, received: Option<&Received>, node: &State) -> Result<(), Failure> {
        let Server { name, current_term, .. } = self.server;
        holds(node.term >= current_term, TERM, || {
            format!("{name} goes back to t{}; it was in t{current_term}", node.term)
        })?;
        if node.term == current_term {
            return Ok(());
        }
        let campaigns = node.role != Role::Follower;
        let seen = if campaigns { node.term - 1 } else { node.term };
        if seen > current_term {
            let told = received.filter(|received| !matches!(received.message, Message::PreVote { .. }));
            let told = told.map(|received| received.message.term());
            holds(told == Some(seen) || self.is_damaged, TERM, || {
                let told =
                    told.map_or("nobody told it of one".to_owned(), |term| format!("it heard of t{term}"));
                format!("{name} goes from t{current_term} to t{}; {told}", node.term)
            })?;
            self.server.see_term(seen);
        }
        if campaigns {
            self.server.start_election();
        }
        self.leader_commit = 0;
        self.refused.clear();
        self.would_vote_for.clear();
        Ok(())
    }

    fn compare_vote(&mut self, received: Option<&Received>, node: &State) -> Result<(), Failure> {
        let server = &mut self.server;
        let own = server.log.last();
        let mut asked = None;
        if let Some(Received { from, message: Message::RequestVote { last, .. } }) = received {
            asked = Some((*from, *last));
            if !server.grants_vote(*from, *last) {
                self.refused.insert(*from);
            } else if node.voted_for == Some(*from) {
                server.voted_for = Some(*from);
            }
        }
        if let Some(Received { from, message: Message::PreVote { last, .. } }) = received
            && (*last >= own || self.is_damaged)
        {
            self.would_vote_for.insert(*from);
        }
        holds(node.voted_for == server.voted_for || self.is_damaged, VOTE, || {
            let why = match (server.voted_for, asked) {
                (Some(earlier), _) => format!("it voted for {earlier} before"),
                (None, Some((from, last))) => {
                    format!("{from} asked, with a log to {last}; its own ends at {own}")
                }
                (None, None) => "nobody asked".to_owned(),
            };
            let vote =
                node.voted_for.map_or_else(|| "no vote".to_owned(), |vote| format!("a vote for {vote}"));
            format!("{} has {vote} in t{}; {why}", server.name, node.term)
        })?;
        server.voted_for = node.voted_for;
        Ok(())
    }

    fn compare_role(&mut self, received: Option<&Received>, node: &State) -> Result<(), Failure> {
        let server = &mut self.server;
        if let Some(Received { from, message: Message::RequestVoteReply { is_granted: true, .. } }) = received
            && server.role == Role::Candidate
        {
            server.votes.insert(*from);
        }
        if node.role == server.role || node.role == Role::Follower {
            return Ok(());
        }
        let term = server.current_term;
        holds(node.role == Role::Leader, ELECTION, || {
            format!("{} campaigns in t{term}; it was in this term before", server.name)
        })?;
        holds(server.is_elected(), ELECTION, || {
            let (votes, members) = (list(&server.votes), voters(server.log.members()));
            format!("{} leads in t{term}; of {members}, these have voted for it: {votes}", server.name)
        })?;
        server.role = Role::Leader;
        // "Raft handles this by having each leader commit a blank no-op entry into the log at the start of its term" (§8).
        holds(node.last.term == term, ELECTION, || {
            let (name, last) = (server.name, node.last);
            format!("{name} leads in t{term} without an entry of its own; its log ends at {last}")
        })
    }

    /// "A leader never overwrites or deletes entries in its log; it only appends new entries" (Raft figure 3).
    fn compare_leader(
        &mut self,
        received: Option<&Received>,
        node: &State,
        log_from: impl Fn(u64) -> Vec<Entry>,
    ) -> Result<(), Failure> {
        let server = &mut self.server;
        if let Some(Received { from, message: Message::Success { matched, .. } }) = received {
            let match_index = server.match_index.entry(*from).or_default();
            *match_index = (*match_index).max(*matched);
        }
        let (name, term, last) = (server.name, server.current_term, server.log.last());
        // A commit may be the reason for new members, which come after it.
        let may_commit =
            node.commit == server.commit_index || server.may_commit(node.commit, server.log.members());
        if node.last != last {
            log_from(last.index + 1).into_iter().for_each(|entry| server.log.push(entry));
            let is_own = server.log.from(last.index + 1).iter().all(|entry| entry.term == term);
            holds(is_own && server.log.last() == node.last, LOG, || {
                format!(
                    "{name} leads in t{term}, and changes its log from {last} to {}; a leader only appends",
                    node.last
                )
            })?;
        }
        holds(may_commit || server.may_commit(node.commit, server.log.members()), COMMIT, || {
            let (index, entry) = (node.commit, server.log.from(node.commit).first());
            let of = entry.map_or(0, |entry| entry.term);
            if of != term {
                return format!(
                    "{name} leads in t{term}, and commits i{index} by counting; the entry is of t{of}"
                );
            }
            let having = server.match_index.iter().filter(|(_, matched)| **matched >= index);
            let (having, members) = (list(having.map(|(name, _)| name)), voters(server.log.members()));
            format!(
                "{name} leads in t{term}, and commits i{index}; of {members}, these have said that they have it: {having}"
            )
        })
    }

    /// What an AppendEntries or an InstallSnapshot does to a log and to the commit index (Raft figures 2 and 13).
    fn compare_follower(
        &mut self,
        received: Option<&Received>,
        node: &State,
        log_from: impl Fn(u64) -> Vec<Entry>,
    ) -> Result<(), Failure> {
        let (name, before) = (self.server.name, self.server.log.last());
        let taken = received.and_then(|received| self.take(&received.message, node));
        let (mut changed, least) = taken.unwrap_or((u64::MAX, 0));
        while self.server.log.last() != node.last {
            let Some(from) = self.catch_up(node) else { break };
            changed = changed.min(from);
        }
        let log = &self.server.log;
        holds(log.last() == node.last, LOG, || {
            let due = log.last();
            let what = received
                .map_or_else(String::new, |received| format!(" after a message of {}", received.from));
            format!(
                "the log of {name} ended at {before}, and ends at {}{what}; by the paper it ends at {due}",
                node.last
            )
        })?;
        if changed <= node.last.index {
            let from = changed.max(log.first());
            let (held, due) = (log_from(from), log.from(from));
            let same = held.iter().zip(due).take_while(|(held, due)| held.is(due)).count();
            holds(same == due.len() && same == held.len(), LOG, || {
                let wrong = from + same as u64;
                format!("{name} took entries from i{from} on, and the one at i{wrong} is not what was sent")
            })?;
        }
        // "Each server takes snapshots independently, covering just the committed entries in its log" (§7).
        let covered = self.snapshots.iter().filter(|(included, _)| log.has(*included));
        self.committed = covered.map(|(included, _)| included.index).fold(self.committed, u64::max);
        let most =
            self.leader_commit.min(self.server.agreed).max(self.committed).max(self.server.commit_index);
        holds((least..=most).contains(&node.commit), COMMIT, || {
            let (told, agreed) = (self.leader_commit, self.server.agreed);
            format!(
                "{name} takes everything through i{} as committed; its leader said i{told}, and the logs agree through i{agreed}",
                node.commit
            )
        })
    }

    /// The node may have handled this message. If that changes the log: the first index at which it does, and the least commit index after it.
    fn take(&mut self, message: &Message, node: &State) -> Option<(u64, u64)> {
        let server = &mut self.server;
        if let Message::AppendEntries { leader_commit, .. } | Message::Heartbeat { leader_commit, .. } =
            message
        {
            self.leader_commit = self.leader_commit.max(*leader_commit);
        }
        if let Message::InstallSnapshot { included, members, .. } = message
            && !self.snapshots.iter().any(|(known, _)| known == included)
        {
            self.snapshots.push((*included, members.clone()));
        }
        if let Message::Committed { last, .. } = message
            && server.log.has(*last)
        {
            self.committed = self.committed.max(last.index);
        }
        let Message::AppendEntries { previous, entries, leader_commit, .. } = message else { return None };
        if !server.log.has(*previous) {
            return None;
        }
        let news = server.first_news(*previous, entries);
        if news.is_some() && node.last == server.log.last() {
            return None; // The node ignored the message.
        }
        server.append_entries(*previous, entries);
        // "If leaderCommit > commitIndex, set commitIndex = min(leaderCommit, index of last new entry)."
        Some((news?, (*leader_commit).min(previous.index + entries.len() as u64)))
    }

    /// The node has installed a snapshot that had come before. Returns the first index at which that changes the log.
    fn catch_up(&mut self, node: &State) -> Option<u64> {
        let (server, last) = (&mut self.server, node.last);
        let is_due = |(included, _): &&(Place, Arc<Members>)| {
            included.index <= last.index && included.index < node.first && !server.log.has(*included)
        };
        let (included, members) = self.snapshots.iter().rfind(is_due)?;
        server.install_snapshot(*included, members);
        Some(included.index + 1)
    }
}

/// The voters, for people.
fn voters(members: &Members) -> String {
    let new = list(&members.new);
    if members.old.is_empty() {
        format!("the voters {new}")
    } else {
        format!("the voters {new} and still {}", list(&members.old))
    }
}
