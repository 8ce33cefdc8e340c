//! For each rule, a node that follows it and a node that breaks it.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::comparison::Comparison;
use super::log::{Content, Entry, Log, Members, Name, Place};
use super::message::{Message, Received, State};
use super::server::{Role, Server};
use crate::oracle::Failure;

fn server(number: u64) -> Name {
    Name { machine: number, disk: 7 }
}

fn place(term: u64, index: u64) -> Place {
    Place { term, index }
}

/// The one entry that this term and index have.
fn entry(term: u64, index: u64) -> Entry {
    Entry { term, content: Content::Command(term << 32 | index) }
}

/// Entries of these terms, from an index on.
fn entries(first: u64, terms: &[u64]) -> Vec<Entry> {
    (first..).zip(terms).map(|(index, term)| entry(*term, index)).collect()
}

fn voters(new: &[u64], old: &[u64]) -> Arc<Members> {
    let names = |numbers: &[u64]| numbers.iter().copied().map(server).collect();
    Arc::new(Members { new: names(new), old: names(old), non_voting: Vec::new() })
}

/// Node 1, with its log from index 1 on.
#[derive(Clone)]
struct Node {
    comparison: Comparison,
    state: State,
    log: Vec<Entry>,
}

impl Node {
    /// A follower in a term, whose log has entries of these terms, in a cluster with these members.
    fn following(term: u64, terms: &[u64], members: &Arc<Members>) -> Node {
        let held = entries(1, terms);
        let mut log = Log::after(Place::default(), members.clone());
        held.iter().cloned().for_each(|entry| log.push(entry));
        let state = State {
            role: Role::Follower,
            term,
            voted_for: None,
            first: u64::MAX, // It may have installed any snapshot.
            last: log.last(),
            commit: 0,
            is_damaged: false,
        };
        let server = Server {
            name: server(1),
            role: Role::Follower,
            current_term: term,
            voted_for: None,
            log,
            commit_index: 0,
            agreed: 0,
            votes: BTreeSet::new(),
            match_index: std::collections::BTreeMap::new(),
        };
        Node { comparison: Comparison::new(server, false), state, log: held }
    }

    /// A leader whose log has entries of these terms. The last one is the entry with which its own term begins.
    fn leading(terms: &[u64], members: &Arc<Members>) -> Node {
        let (before, term) = (terms.len() - 1, terms[terms.len() - 1]);
        let mut node = Node::following(term - 1, &terms[..before], members);
        node.must(None, Node::campaign);
        for voter in 2..=9 {
            let mut elected = node.clone();
            if elected.event(vote(voter, term), Node::lead).is_ok() {
                return elected;
            }
            node.must(vote(voter, term), |_| {});
        }
        panic!("all others have voted for it");
    }

    fn campaign(&mut self) {
        self.state.term += 1;
        (self.state.role, self.state.voted_for) = (Role::Candidate, Some(server(1)));
    }

    fn lead(&mut self) {
        self.state.role = Role::Leader;
        let index = self.log.len() as u64 + 1;
        self.keep(index, &[self.state.term]);
    }

    /// Its log has entries of these terms from an index on, and ends with them.
    fn keep(&mut self, first: u64, terms: &[u64]) {
        self.log.truncate(first as usize - 1);
        self.log.extend(entries(first, terms));
        self.state.last = place(self.log[self.log.len() - 1].term, self.log.len() as u64);
    }

    /// The node receives a message, if there is one, and does something.
    fn event(
        &mut self,
        received: Option<(Name, Message)>,
        act: impl FnOnce(&mut Node),
    ) -> Result<(), Failure> {
        act(self);
        let Node { comparison, state, log } = self;
        let received = received.map(|(from, message)| Received { from, message });
        comparison
            .compare(received.as_ref(), state, |index| log.iter().skip(index as usize - 1).cloned().collect())
    }

    fn must(&mut self, received: Option<(Name, Message)>, act: impl FnOnce(&mut Node)) {
        self.event(received, act).expect("the paper allows that");
    }

    /// Whatever the node does here breaks this rule. The node stays as it was.
    fn must_not(&self, rule: &str, received: Option<(Name, Message)>, act: impl FnOnce(&mut Node)) {
        let failure = self.clone().event(received, act).expect_err("the paper forbids that");
        assert_eq!(failure.oracle, rule, "{}", failure.what);
    }

    fn says(&self, message: Message) {
        self.comparison.compare_sent(server(2), &message).expect("the paper allows that");
    }

    fn must_not_say(&self, rule: &str, message: Message) {
        let failure = self.comparison.compare_sent(server(2), &message).expect_err("the paper forbids that");
        assert_eq!(failure.oracle, rule, "{}", failure.what);
    }
}

fn request(from: u64, term: u64, last: Place) -> Option<(Name, Message)> {
    Some((server(from), Message::RequestVote { term, last }))
}

fn vote(from: u64, term: u64) -> Option<(Name, Message)> {
    Some((server(from), Message::RequestVoteReply { term, is_granted: true }))
}

/// An append of server 2.
fn append(term: u64, previous: Place, terms: &[u64], leader_commit: u64) -> Option<(Name, Message)> {
    let entries = entries(previous.index + 1, terms);
    Some((server(2), Message::AppendEntries { term, previous, entries, leader_commit }))
}

fn success(from: u64, term: u64, matched: u64) -> Option<(Name, Message)> {
    Some((server(from), Message::Success { term, matched }))
}

/// "Current terms are exchanged whenever servers communicate" (§5.1).
#[test]
fn a_term_comes_from_a_message_or_a_campaign() {
    let node = Node::following(3, &[1], &voters(&[1, 2, 3], &[]));
    let goes_to = |term| move |node: &mut Node| node.state.term = term;
    let told = |term| Some((server(2), Message::Other { term }));
    node.clone().must(told(5), goes_to(5));
    node.clone().must(told(5), |_| {});
    node.clone().must(None, Node::campaign);
    node.must_not("paper-term", told(5), goes_to(6));
    node.must_not("paper-term", None, goes_to(4));
    node.must_not("paper-term", told(2), goes_to(2));
    let question = Message::PreVote { term: 5, last: place(4, 9) };
    node.must_not("paper-term", Some((server(2), question)), goes_to(5));
    node.must_not_say("paper-term", Message::Other { term: 2 });
}

/// "Each server will vote for at most one candidate in a given term, on a first-come-first-served basis" (§5.2).
#[test]
fn a_server_votes_once_for_an_up_to_date_log() {
    let votes_for = |number| move |node: &mut Node| node.state.voted_for = Some(server(number));
    let mut node = Node::following(3, &[1, 2], &voters(&[1, 2, 3], &[]));
    for older in [place(1, 9), place(2, 1)] {
        node.must_not("paper-vote", request(2, 3, older), votes_for(2));
    }
    node.must_not("paper-vote", request(3, 3, place(2, 2)), votes_for(2));
    node.must_not("paper-vote", None, votes_for(2));
    // The candidate's log is good enough, and a node may drop the request. But it must not refuse it.
    node.must(request(2, 3, place(2, 2)), |_| {});
    node.must_not_say("paper-vote", Message::RequestVoteReply { term: 3, is_granted: false });
    node.must_not_say("paper-vote", Message::RequestVoteReply { term: 3, is_granted: true });
    node.must(request(2, 3, place(2, 2)), votes_for(2));
    node.says(Message::RequestVoteReply { term: 3, is_granted: true });
    node.must_not("paper-vote", request(3, 3, place(2, 5)), votes_for(3));
    node.must_not("paper-vote", None, |node| node.state.voted_for = None);
}

#[test]
fn a_pre_vote_is_for_an_up_to_date_log_too() {
    let mut node = Node::following(3, &[1, 2], &voters(&[1, 2, 3], &[]));
    let yes = || Message::PreVoteReply { term: 3, is_granted: true };
    node.must(Some((server(2), Message::PreVote { term: 3, last: place(2, 1) })), |_| {});
    node.must_not_say("paper-vote", yes());
    node.must(Some((server(2), Message::PreVote { term: 3, last: place(2, 2) })), |_| {});
    node.says(yes());
}

/// The answer waits for the disk, and the same sync may complete the repair.
#[test]
fn a_pre_vote_of_a_damaged_node_may_leave_after_its_repair() {
    let mut node = Node::following(3, &[1, 2], &voters(&[1, 2, 3], &[]));
    node.must(None, |node| node.state.is_damaged = true);
    node.must(Some((server(2), Message::PreVote { term: 3, last: place(2, 1) })), |_| {});
    node.must(None, |node| node.state.is_damaged = false);
    node.says(Message::PreVoteReply { term: 3, is_granted: true });
}

/// "A candidate wins an election if it receives votes from a majority of the servers in the full cluster for the same term" (§5.2).
#[test]
fn a_leader_needs_the_votes_of_a_majority() {
    let mut node = Node::following(3, &[1], &voters(&[1, 2, 3, 4, 5], &[]));
    node.must_not("paper-election", vote(2, 3), Node::lead);
    node.must(None, Node::campaign);
    node.says(Message::RequestVote { term: 4, last: place(1, 1) });
    node.must_not_say("paper-message", Message::RequestVote { term: 4, last: place(1, 2) });
    node.must(vote(2, 4), |_| {});
    node.must_not("paper-election", vote(2, 4), Node::lead);
    node.must_not("paper-election", vote(3, 3), Node::lead);
    node.must_not("paper-election", vote(9, 4), Node::lead);
    node.must_not("paper-election", vote(3, 4), |node| node.state.role = Role::Leader);
    node.must_not_say("paper-election", Message::Heartbeat { term: 4, leader_commit: 0 });
    node.must(vote(3, 4), Node::lead);
    node.says(Message::Heartbeat { term: 4, leader_commit: 0 });
}

/// "Separate majorities from both the old and new configurations" (§6).
#[test]
fn joint_consensus_needs_both_majorities() {
    let mut node = Node::following(3, &[1], &voters(&[1, 2, 3], &[1, 4, 5]));
    node.must(None, Node::campaign);
    node.must(vote(2, 4), |_| {});
    node.must_not("paper-election", vote(3, 4), Node::lead);
    node.must(vote(4, 4), Node::lead);
    node.must(success(2, 4, 2), |_| {});
    node.must_not("paper-commit", success(3, 4, 2), |node| node.state.commit = 2);
    node.must(success(5, 4, 2), |node| node.state.commit = 2);
}

/// AppendEntries, rules 2 to 4 (figure 2).
#[test]
fn an_append_removes_what_conflicts_and_nothing_else() {
    let node = Node::following(3, &[1, 1, 2, 2], &voters(&[1, 2, 3], &[]));
    let keeps = |first, terms: &'static [u64]| move |node: &mut Node| node.keep(first, terms);
    // The entry at index 3 conflicts.
    let conflict = || append(3, place(1, 2), &[3], 0);
    node.clone().must(conflict(), keeps(3, &[3]));
    node.clone().must(conflict(), |_| {});
    node.must_not("paper-log", conflict(), keeps(3, &[3, 3]));
    node.must_not("paper-log", conflict(), keeps(2, &[3]));
    node.must_not("paper-log", append(3, place(1, 2), &[3, 3, 3], 0), keeps(3, &[2, 2, 3]));
    // Nothing conflicts: what follows stays.
    let known = || append(3, place(1, 1), &[1, 2], 0);
    node.clone().must(known(), |_| {});
    node.must_not("paper-log", known(), keeps(3, &[2]));
    // The previous entry is missing, or is another one.
    for previous in [place(2, 5), place(2, 2)] {
        node.must_not("paper-log", append(3, previous, &[3], 0), keeps(previous.index + 1, &[3]));
    }
    node.must_not("paper-log", None, keeps(5, &[2]));
    // The right places with other commands.
    node.must_not("paper-log", append(3, place(2, 4), &[3, 3], 0), |node| {
        node.keep(5, &[3, 3]);
        node.log[4].content = Content::Command(0);
    });
}

#[test]
fn an_append_that_came_too_early_counts_only_when_it_comes_again() {
    let mut node = Node::following(3, &[1], &voters(&[1, 2, 3], &[]));
    node.must(append(3, place(3, 2), &[3, 3], 0), |_| {});
    node.must_not_say("paper-message", Message::Success { term: 3, matched: 4 });
    node.says(Message::Failure { term: 3, previous: place(3, 2) });
    node.must_not("paper-log", append(3, place(1, 1), &[3], 0), |node| node.keep(2, &[3, 3, 3]));
    node.must(append(3, place(1, 1), &[3], 0), |node| node.keep(2, &[3]));
    node.must(append(3, place(3, 2), &[3, 3], 0), |node| node.keep(3, &[3, 3]));
    node.says(Message::Success { term: 3, matched: 4 });
    node.must_not_say("paper-message", Message::Success { term: 3, matched: 5 });
    node.must_not_say("paper-message", Message::Failure { term: 3, previous: place(3, 2) });
}

/// "If leaderCommit > commitIndex, set commitIndex = min(leaderCommit, index of last new entry)" (figure 2).
#[test]
fn a_follower_commits_what_its_leader_has_committed_and_sent() {
    let node = Node::following(3, &[1, 1, 2, 2], &voters(&[1, 2, 3], &[]));
    let commits = |index| move |node: &mut Node| node.state.commit = index;
    // The log agrees with the leader's through index 2 only.
    let known = || append(3, place(1, 1), &[1], 4);
    node.clone().must(known(), commits(2));
    node.must_not("paper-commit", known(), commits(4));
    node.must_not("paper-commit", append(3, place(1, 1), &[1, 2], 2), commits(3));
    node.must_not("paper-commit", append(3, place(2, 4), &[3], 5), |node| node.keep(5, &[3]));
    let mut node = node;
    node.must(known(), commits(2));
    node.must_not("paper-commit", None, commits(1));
    let heartbeat = Message::Heartbeat { term: 3, leader_commit: 4 };
    node.must_not("paper-commit", Some((server(2), heartbeat)), commits(3));
}

/// "Only log entries from the leader's current term are committed by counting replicas" (§5.4.2).
#[test]
fn a_leader_commits_its_own_entries_once_a_majority_has_them() {
    let members = voters(&[1, 2, 3, 4, 5], &[]);
    let mut node = Node::leading(&[1, 2, 4], &members);
    let commits = |index| move |node: &mut Node| node.state.commit = index;
    node.must(success(2, 4, 3), |_| {});
    node.must_not("paper-commit", success(3, 4, 2), commits(2));
    node.must_not("paper-commit", success(3, 4, 2), commits(3));
    node.must_not("paper-commit", success(3, 3, 3), commits(3));
    node.must_not("paper-commit", success(9, 4, 3), commits(3));
    node.must(success(3, 4, 3), commits(3));
    node.says(Message::Heartbeat { term: 4, leader_commit: 3 });
    node.must_not_say("paper-message", Message::Heartbeat { term: 4, leader_commit: 4 });

    let mut removed = Node::leading(&[1, 2, 4], &voters(&[2, 3], &[]));
    removed.must(success(2, 4, 3), |_| {});
    removed.must_not("paper-commit", None, commits(3));
}

/// "A leader never overwrites or deletes entries in its log; it only appends new entries" (figure 3).
#[test]
fn a_leader_only_appends_entries_of_its_term() {
    let mut node = Node::leading(&[1, 2, 4], &voters(&[1, 2, 3], &[]));
    node.must_not("paper-log", None, |node| node.keep(2, &[2]));
    node.must_not("paper-log", None, |node| node.keep(4, &[3]));
    node.must(None, |node| node.keep(4, &[4, 4]));
    let sends = |previous, terms: &[u64]| append(4, previous, terms, 0).expect("a message").1;
    node.says(sends(place(2, 2), &[4, 4]));
    node.must_not_say("paper-message", sends(place(1, 2), &[4, 4]));
    node.must_not_say("paper-message", sends(place(4, 4), &[4, 4]));
}

/// "If existing log entry has same index and term as snapshot's last included entry, retain log entries following it" (figure 13).
#[test]
fn a_snapshot_replaces_a_log_that_lacks_its_last_entry() {
    let members = voters(&[1, 2, 3], &[]);
    let snapshot = |included| {
        Some((server(2), Message::InstallSnapshot { term: 3, included, members: members.clone() }))
    };
    let node = Node::following(3, &[1, 1, 2], &members);
    let installs = |node: &mut Node| (node.state.last, node.state.commit) = (place(2, 6), 6);
    node.must_not("paper-log", None, installs);
    let mut late = node.clone();
    late.must(snapshot(place(2, 6)), |_| {});
    late.must(None, installs);
    late.says(Message::Success { term: 3, matched: 6 });
    node.must_not("paper-log", snapshot(place(1, 2)), |node| {
        (node.state.last, node.state.commit) = (place(1, 2), 2)
    });
    let mut leader = Node::leading(&[1, 2, 4], &members);
    leader.must(success(2, 4, 3), |node| node.state.commit = 3);
    let sends = |included| Message::InstallSnapshot { term: 4, included, members: members.clone() };
    leader.says(sends(place(2, 2)));
    leader.must_not_say("paper-message", sends(place(4, 4)));
}

/// The paper knows no server that lost a part of its disk.
#[test]
fn the_votes_of_a_damaged_server_are_taken_as_they_are() {
    let mut node = Node::following(3, &[1, 2], &voters(&[1, 2, 3], &[]));
    let votes = |node: &mut Node| (node.state.voted_for, node.state.is_damaged) = (Some(server(2)), true);
    node.must(request(2, 3, place(1, 1)), votes);
    node.must_not("paper-log", None, |node| node.keep(3, &[3]));
}
