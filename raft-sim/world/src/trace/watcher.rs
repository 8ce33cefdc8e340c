//! Sees what has changed in a node: its role, its vote, its log, its configuration, and how far it is durable and committed.

use crate::places::place_of;
use raft_core::{Index, Member, MemberSet, Raft, Status, Term};

use super::{Role, What};

/// What was last seen of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Watcher {
    role: Option<(Role, u64, Option<u8>)>,
    vote: Option<(u64, u8)>,
    /// Where each run of entries of one term begins: (index, term).
    runs: Vec<(u64, u64)>,
    last: u64,
    durable: u64,
    commit: u64,
    snapshot: u64,
    log_start: u64,
    abstains: bool,
    members: Option<What>,
}

impl Watcher {
    /// What has changed since the last look.
    pub(super) fn look(&mut self, raft: &Raft) -> Vec<What> {
        let status = raft.status();
        let mut changes = Vec::new();
        let leader = status.leader.map(number_of);
        let role = (Role::of(status.role), status.term.0, leader);
        if self.role.replace(role) != Some(role) {
            changes.push(What::Role { role: role.0, term: role.1, leader });
        }
        let vote = status.vote.map(|candidate| (status.term.0, number_of(candidate)));
        if let Some((term, candidate)) = vote.filter(|_| vote != self.vote) {
            changes.push(What::Voted { term, candidate });
        }
        self.vote = vote;
        if self.abstains != status.abstaining {
            self.abstains = status.abstaining;
            changes.push(What::Abstains { on: status.abstaining });
        }
        self.look_at_log(raft, &status, &mut changes);
        let members = newest_configuration(raft);
        if members != self.members {
            changes.extend(members.clone());
            self.members = members;
        }
        if status.durable.0 != self.durable {
            self.durable = status.durable.0;
            changes.push(What::Durable { through: self.durable });
        }
        if status.commit.0 != self.commit {
            self.commit = status.commit.0;
            changes.push(What::Committed { through: self.commit });
        }
        changes
    }

    fn look_at_log(&mut self, raft: &Raft, status: &Status, changes: &mut Vec<What>) {
        let (snapshot, start) = (status.snapshot, status.log_start.0);
        if (snapshot.index.0, start) != (self.snapshot, self.log_start) {
            (self.snapshot, self.log_start) = (snapshot.index.0, start);
            if snapshot.index.0 > 0 {
                changes.push(What::Snapshot {
                    through: snapshot.index.0,
                    term: snapshot.term.0,
                    log_start: start,
                });
            }
        }
        let (last, term) = (status.last.index.0, status.last.term.0);
        // An index and a term name one entry, and all entries before it.
        if (last, Some(term)) == (self.last, self.term_at(last)) {
            return;
        }
        let term_in = |index: u64| raft.id_at(Index(index)).map(|entry| entry.term);
        let mut same = last.min(self.last);
        while same >= start && term_in(same) != self.term_at(same).map(Term) {
            same -= 1;
        }
        if same < self.last {
            changes.push(What::Truncated { from: same + 1 });
            self.runs.retain(|(from, _)| *from <= same);
        }
        let mut from = (same + 1).max(start);
        while from <= last {
            let Some(Term(term)) = term_in(from) else { break };
            let mut through = from;
            while through < last && term_in(through + 1) == Some(Term(term)) {
                through += 1;
            }
            changes.push(What::Appended { from, through, term });
            if self.runs.last().is_none_or(|(_, known)| *known != term) {
                self.runs.push((from, term));
            }
            from = through + 1;
        }
        self.last = last;
    }

    fn term_at(&self, index: u64) -> Option<u64> {
        let after = self.runs.partition_point(|(from, _)| *from <= index);
        after.checked_sub(1).filter(|_| index <= self.last).map(|run| self.runs[run].1)
    }
}

fn newest_configuration(raft: &Raft) -> Option<What> {
    let (index, members) = raft.configurations().last()?;
    let nodes = |set: &MemberSet| set.iter().map(number_of).collect();
    let [voters, outgoing, learners] = [&members.voters, &members.outgoing, &members.learners].map(nodes);
    Some(What::Members { index: index.0, voters, outgoing, learners })
}

/// Records count the machines from 1.
fn number_of(member: Member) -> u8 {
    place_of(member) as u8 + 1
}
