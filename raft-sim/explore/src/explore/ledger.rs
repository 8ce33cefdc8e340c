//! What all servers did together, and the rules that hold between them (Raft figure 3).

use std::fmt;

use raft_core::{Epoch, Index, NodeId, ReadId, Term};
use raft_sim_oracles::invariants::{AppliedCommands, CommittedLog, Leaders};

use super::script::PARTS_MAX;
use super::server::Fact;
use super::{BUDGETS, Broken};

/// What the rules remember of the past.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Ledger {
    pub(super) leaders: Leaders<NodeId>,
    /// The term of each entry that some server knew to be committed.
    committed: CommittedLog<Term>,
    applied: AppliedCommands<AnyServer>,
    /// Reads without an answer: the server, the read, and how much was committed when it was asked.
    pub(super) reads: Vec<(usize, ReadId, u64)>,
    /// How much of each bound is used up.
    pub(super) spent: [u8; BUDGETS],
    /// How many cues of each part of a script have happened.
    pub(super) cued: [u8; PARTS_MAX],
    /// The past of a cluster that was founded anew. It owes nothing to this one.
    founded: Option<Box<Ledger>>,
    /// A member has met that cluster. The others are no majority: no world has more than three servers and an epoch.
    has_met: bool,
    /// The first command that was proposed since then.
    too_late: Option<Index>,
}

/// A server whose name is not kept, because states that differ only in that name have the same future.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct AnyServer;

impl fmt::Display for AnyServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a server")
    }
}

impl Ledger {
    /// Notes what a server of this epoch did.
    pub(super) fn note_in(
        &mut self,
        epoch: Epoch,
        server: usize,
        log: &[Term],
        fact: &Fact,
    ) -> Result<(), Broken> {
        let ledger = if epoch == Epoch(0) { self } else { self.founded.get_or_insert_default() };
        ledger.note(server, log, fact)
    }

    /// How many entries are committed.
    pub(super) fn committed(&self) -> usize {
        self.committed.iter().len()
    }

    /// Notes what a server did. `log` has the terms of its entries.
    pub(super) fn note(&mut self, server: usize, log: &[Term], fact: &Fact) -> Result<(), Broken> {
        match *fact {
            Fact::Elected(term) => self.elected(server, log, term),
            Fact::Committed(through, term) => self.note_committed(server, log, through, term),
            Fact::Applied(index, digest) => self.note_applied(index, digest),
            Fact::Restored(ref commands) => {
                let entries = commands.len();
                holds(self.applied.digests().take(entries).eq(commands.iter().copied()), "snapshot", || {
                    format!(
                        "{} restored a state to which the first {entries} entries do not lead",
                        id_of(server)
                    )
                })
            }
            Fact::Proposed(index) => {
                self.too_late = self.too_late.or(self.has_met.then_some(index));
                Ok(())
            }
            Fact::Met => {
                self.has_met = true;
                Ok(())
            }
            Fact::Lost(entry) => {
                let is_committed = self.committed.get(entry.index) == Some(entry.term);
                let what = || format!("a client was told that entry {entry} is lost, and it is committed");
                holds(!is_committed, "linearizability", what)
            }
            Fact::Asked(read) => {
                self.reads.push((server, read, self.committed() as u64));
                self.reads.sort_unstable();
                Ok(())
            }
            Fact::Answered(read, index) => {
                let place = self.reads.iter().position(|open| (open.0, open.1) == (server, read));
                let Some(place) = place else { return Ok(()) };
                let (.., committed) = self.reads.remove(place);
                holds(index.0 >= committed, "stale-read", || {
                    format!(
                        "a read is answered from entry {index}, and entry {committed} was committed before"
                    )
                })
            }
        }
    }

    /// A server lost its open reads.
    pub(super) fn restarted(&mut self, server: usize) {
        self.reads.retain(|(of, ..)| *of != server);
    }

    /// Election Safety, and Leader Completeness.
    fn elected(&mut self, server: usize, log: &[Term], term: Term) -> Result<(), Broken> {
        self.leaders.observe(id_of(server), term)?;
        let has = |index: Index, entry| log.get(index.0 as usize - 1) == Some(&entry);
        Ok(self.committed.check_leader(id_of(server), term, has)?)
    }

    fn note_committed(
        &mut self,
        server: usize,
        log: &[Term],
        through: Index,
        within: Term,
    ) -> Result<(), Broken> {
        holds(self.too_late.is_none_or(|index| through < index), "epoch", || {
            format!("the old cluster commits entry {through}, which it took after it had met the new one")
        })?;
        for (index, entry) in (1..=through.0).map(Index).zip(log) {
            self.committed.observe(id_of(server), within, index, *entry)?;
        }
        Ok(())
    }

    /// What is committed is in the logs of a majority, and stays there (Raft §5.4). `logs` has the terms in each voter's log. Where the
    /// voters change, the rule is another one.
    pub(super) fn check_copies<'a>(
        &self,
        logs: impl Iterator<Item = &'a [Term]> + Clone,
    ) -> Result<(), Broken> {
        let copies = |place: usize, term| logs.clone().filter(|log| log.get(place) == Some(&term)).count();
        let voters = logs.clone().count();
        let mut committed = self.committed.iter().enumerate();
        let rare = committed.find(|(place, (_, term))| copies(*place, *term) * 2 <= voters);
        let Some((place, (_, term))) = rare else { return Ok(()) };
        let (index, copies) = (place + 1, copies(place, term));
        let what = format!("entry {index} of {term} is committed, and {copies} of {voters} voters have it");
        Err(Broken::new("commit-quorum", what))
    }

    /// The state machines of the model checker skip no entry.
    fn note_applied(&mut self, index: Index, digest: u64) -> Result<(), Broken> {
        let next = self.applied.digests().len() as u64 + 1;
        holds(index.0 <= next, "apply-order", || format!("index {index} is applied, and {next} is not"))?;
        Ok(self.applied.observe(AnyServer, index.previous(), index, digest)?)
    }
}

/// Log Matching, as a property of one state. A history of all entries would multiply the states of a search.
pub(super) fn check_logs(one: &[Term], other: &[Term]) -> Result<(), Broken> {
    let Some(last) = (0..one.len().min(other.len())).rev().find(|place| one[*place] == other[*place]) else {
        return Ok(());
    };
    let differs = (0..last).find(|place| one[*place] != other[*place]);
    holds(differs.is_none(), "log-matching", || {
        let (same, differs) = (last + 1, differs.unwrap_or_default() + 1);
        format!("two logs have the same entry {same}, and differ at entry {differs}")
    })
}

fn id_of(server: usize) -> NodeId {
    NodeId(server as u64 + 1)
}

fn holds(condition: bool, oracle: &'static str, what: impl FnOnce() -> String) -> Result<(), Broken> {
    if condition { Ok(()) } else { Err(Broken::new(oracle, what())) }
}

#[cfg(test)]
mod tests {
    use raft_core::LogId;

    use super::*;

    const ONE: Term = Term(1);
    const TWO: Term = Term(2);

    /// Notes facts in their order: the server, the terms in its log, and the fact. Returns the rule that is broken.
    fn broken<const N: usize>(facts: [(usize, &[Term], Fact); N]) -> Option<&'static str> {
        let mut ledger = Ledger::default();
        facts
            .iter()
            .find_map(|(server, log, fact)| ledger.note(*server, log, fact).err())
            .map(|broken| broken.oracle)
    }

    #[test]
    fn a_term_has_one_leader() {
        assert_eq!(broken([(0, &[], Fact::Elected(ONE)), (0, &[], Fact::Elected(ONE))]), None);
        assert_eq!(
            broken([(0, &[], Fact::Elected(ONE)), (1, &[], Fact::Elected(ONE))]),
            Some("election-safety")
        );
    }

    #[test]
    fn later_leaders_have_what_is_committed() {
        let committed = (0, &[ONE][..], Fact::Committed(Index(1), ONE));
        assert_eq!(broken([committed.clone(), (1, &[ONE], Fact::Elected(TWO))]), None);
        assert_eq!(broken([committed.clone(), (1, &[], Fact::Elected(TWO))]), Some("leader-completeness"));
        // A leader of an earlier term that is elected late can't know.
        assert_eq!(broken([(0, &[TWO], Fact::Committed(Index(1), TWO)), (1, &[], Fact::Elected(ONE))]), None);
    }

    #[test]
    fn a_majority_has_what_is_committed() {
        let mut ledger = Ledger::default();
        ledger.note(0, &[ONE, ONE], &Fact::Committed(Index(2), ONE)).expect("nothing else is known");
        let check = |logs: [&[Term]; 3]| ledger.check_copies(logs.into_iter()).is_ok();
        assert!(check([&[ONE, ONE], &[ONE, ONE], &[]]));
        assert!(!check([&[ONE, ONE], &[ONE], &[]]), "one has it");
        assert!(!check([&[ONE, ONE], &[ONE, TWO], &[]]), "another one is in its place");
    }

    #[test]
    fn an_index_has_one_entry() {
        let other =
            [(0, &[ONE][..], Fact::Committed(Index(1), ONE)), (1, &[TWO], Fact::Committed(Index(1), TWO))];
        assert_eq!(broken(other), Some("committed-never-lost"));
        let applied = [(0, &[][..], Fact::Applied(Index(1), 7)), (1, &[], Fact::Applied(Index(1), 8))];
        assert_eq!(broken(applied), Some("state-machine-safety"));
        assert_eq!(broken([(0, &[], Fact::Applied(Index(2), 7))]), Some("apply-order"));
    }

    #[test]
    fn clients_are_told_the_truth() {
        let committed = (0, &[ONE][..], Fact::Committed(Index(1), ONE));
        let lost = Fact::Lost(LogId { term: ONE, index: Index(1) });
        assert_eq!(broken([committed.clone(), (0, &[ONE], lost)]), Some("linearizability"));
        let read = [(1, &[][..], Fact::Asked(ReadId(1))), (1, &[], Fact::Answered(ReadId(1), Index(0)))];
        assert_eq!(broken(read.clone()), None);
        let [asked, answered] = read;
        assert_eq!(broken([committed, asked, answered]), Some("stale-read"));
    }

    #[test]
    fn a_snapshot_has_what_was_applied() {
        let applied = (0, &[][..], Fact::Applied(Index(1), 7));
        assert_eq!(broken([applied.clone(), (1, &[], Fact::Restored(vec![7]))]), None);
        assert_eq!(broken([applied.clone(), (1, &[], Fact::Restored(vec![8]))]), Some("snapshot"));
        assert_eq!(broken([applied, (1, &[], Fact::Restored(vec![7, 8]))]), Some("snapshot"));
    }

    #[test]
    fn a_cluster_that_has_met_a_later_epoch_commits_no_new_command() {
        let [met, proposed, committed] =
            [Fact::Met, Fact::Proposed(Index(1)), Fact::Committed(Index(1), ONE)]
                .map(|fact| (0, &[ONE][..], fact));
        assert_eq!(broken([proposed.clone(), met.clone(), committed.clone()]), None);
        assert_eq!(broken([met, proposed, committed]), Some("epoch"));
    }

    #[test]
    fn equal_entries_have_equal_entries_before_them() {
        assert!(check_logs(&[ONE, TWO], &[ONE, TWO, TWO]).is_ok());
        assert!(check_logs(&[ONE], &[TWO]).is_ok());
        assert!(check_logs(&[ONE, TWO], &[TWO, TWO]).is_err());
    }
}
