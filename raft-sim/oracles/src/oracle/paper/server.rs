//! A server as the paper describes it: the state and the rules of Raft figure 2, and of figure 13 for snapshots. It has no disk, no
//! clock and no network. Whoever drives it decides which rule comes next.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::log::{Entry, Log, Members, Name, Place};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Role {
    #[default]
    Follower,
    Candidate,
    Leader,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Server {
    pub(crate) name: Name,
    pub(crate) role: Role,
    /// "Latest term server has seen".
    pub(crate) current_term: u64,
    /// "candidateId that received vote in current term (or null if none)".
    pub(crate) voted_for: Option<Name>,
    pub(crate) log: Log,
    /// "Index of highest log entry known to be committed".
    pub(crate) commit_index: u64,
    /// Of a follower: the highest "index of last new entry" in this term. The leader's log is the same up to there (§5.3).
    pub(crate) agreed: u64,
    /// Of a candidate: the servers that voted for it, itself included.
    pub(crate) votes: BTreeSet<Name>,
    /// Of a leader: "for each server, index of highest log entry known to be replicated on server".
    pub(crate) match_index: BTreeMap<Name, u64>,
}

/// All servers, and elections.
impl Server {
    /// "If RPC request or response contains term T > currentTerm: set currentTerm = T, convert to follower (§5.1)."
    pub(crate) fn see_term(&mut self, term: u64) {
        self.current_term = term;
        self.voted_for = None;
        self.role = Role::Follower;
        self.agreed = 0;
        self.votes.clear();
        self.match_index.clear();
    }

    /// "On conversion to candidate, start election: increment currentTerm, vote for self (§5.2)."
    pub(crate) fn start_election(&mut self) {
        self.see_term(self.current_term + 1);
        self.role = Role::Candidate;
        self.voted_for = Some(self.name);
        self.votes.insert(self.name);
    }

    /// RequestVote: "If votedFor is null or candidateId, and candidate's log is at least as up-to-date as receiver's log, grant vote
    /// (§5.2, §5.4)."
    pub(crate) fn grants_vote(&self, candidate: Name, last: Place) -> bool {
        self.voted_for.is_none_or(|voted| voted == candidate) && last >= self.log.last()
    }

    /// "If votes received from majority of servers: become leader (§5.2)."
    pub(crate) fn is_elected(&self) -> bool {
        self.role == Role::Candidate && self.log.members().is_majority(|name| self.votes.contains(&name))
    }
}

/// Followers.
impl Server {
    /// AppendEntries, rules 3 and 4: the first entry that "conflicts with a new one (same index but different terms)", or that is not
    /// "already in the log".
    pub(crate) fn first_news(&self, previous: Place, entries: &[Entry]) -> Option<u64> {
        places(previous, entries).find(|place| !self.log.has(*place)).map(|place| place.index)
    }

    /// AppendEntries, rules 3 and 4, once the log contains the previous entry (rule 2): "If an existing entry conflicts with a new one,
    /// delete the existing entry and all that follow it. Append any new entries not already in the log."
    pub(crate) fn append_entries(&mut self, previous: Place, entries: &[Entry]) {
        for (place, entry) in places(previous, entries).zip(entries) {
            if !self.log.has(place) {
                self.log.delete_from(place.index);
                self.log.push(entry.clone());
            }
        }
        self.agreed = self.agreed.max(previous.index + entries.len() as u64);
    }

    /// InstallSnapshot, rules 7 and 8, where no entry has the "same index and term as snapshot's last included entry": "Discard the entire
    /// log. Reset state machine using snapshot contents (and load snapshot's cluster configuration)."
    pub(crate) fn install_snapshot(&mut self, included: Place, members: &Arc<Members>) {
        self.log = Log::after(included, members.clone());
        self.commit_index = included.index;
        self.agreed = included.index;
    }
}

/// Leaders.
impl Server {
    /// "If there exists an N such that N > commitIndex, a majority of matchIndex[i] >= N, and log[N].term == currentTerm: set commitIndex =
    /// N (§5.3, §5.4)." A leader that is a voter counts too: it has its own log.
    pub(crate) fn may_commit(&self, index: u64, members: &Members) -> bool {
        let has_it = |name| match self.match_index.get(&name) {
            Some(matched) => *matched >= index,
            None => name == self.name,
        };
        let place = Place { term: self.current_term, index };
        index <= self.log.last().index && self.log.has(place) && members.is_majority(has_it)
    }
}

/// The places of entries that follow `previous`.
fn places(previous: Place, entries: &[Entry]) -> impl Iterator<Item = Place> {
    (previous.index + 1..).zip(entries).map(|(index, entry)| Place { term: entry.term, index })
}
