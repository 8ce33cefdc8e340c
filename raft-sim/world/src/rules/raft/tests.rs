//! Each rule fires, and what is surprising but correct passes.

use raft_sim_oracles::failure::Act;

use super::{Fact, Rules, View};
use crate::trace::Role;

/// The rule that the last fact breaks. `Recovered` begins a new process.
fn broken_by(facts: &[(usize, Fact<'_>)]) -> Option<String> {
    let (mut rules, mut view) = (Rules::default(), View::new(3));
    view.asked.insert(1, 5);
    for (place, (node, fact)) in facts.iter().enumerate() {
        if let Fact::Recovered { .. } = fact {
            view.forget(*node);
        }
        if let Err(breach) = rules.check(*node, fact, &view) {
            assert_eq!((place + 1, breach.node), (facts.len(), Some(*node)), "{}", breach.what);
            return Some(breach.oracle);
        }
        view.note(*node, fact);
    }
    None
}

fn leads(term: u64) -> Fact<'static> {
    Fact::Role { role: Role::Leader, term }
}

fn follows(term: u64) -> Fact<'static> {
    Fact::Role { role: Role::Follower, term }
}

fn entry(index: u64, term: u64, content: &str) -> Fact<'_> {
    Fact::Appended { index, term, content: content.as_bytes() }
}

fn applies(index: u64, content: &str) -> Fact<'_> {
    Fact::Applied { index, content: content.as_bytes() }
}

fn starts(term: u64, vote: Option<u64>, last: u64) -> Fact<'static> {
    Fact::Recovered { term, vote, last }
}

const VOTES: Fact<'_> = Fact::Voted { term: 2, candidate: 3 };
const ACKNOWLEDGES: Fact<'_> = Fact::Acknowledged { term: 2, through: 7 };
const COMMITS: Fact<'_> = Fact::Committed { through: 2 };

#[test]
fn each_rule_fires() {
    let cases: [(&str, &[(usize, Fact<'_>)]); 16] = [
        (
            "committed-never-lost",
            &[(0, entry(2, 1, "")), (0, COMMITS), (1, Fact::Restored { index: 2, term: 2 })],
        ),
        ("election-safety", &[(0, leads(2)), (1, leads(2))]),
        ("vote-once", &[(0, VOTES), (0, Fact::Voted { term: 2, candidate: 2 })]),
        ("vote-durable", &[(0, VOTES), (0, starts(2, None, 0))]),
        ("vote-durable", &[(0, VOTES), (0, starts(1, Some(3), 0))]),
        ("ack-durable", &[(0, ACKNOWLEDGES), (0, starts(2, None, 6))]),
        ("ack-durable", &[(0, ACKNOWLEDGES), (0, starts(1, None, 7))]),
        ("log-matching", &[(0, entry(1, 1, "a")), (1, entry(1, 1, "b"))]),
        (
            "log-matching",
            &[(0, entry(1, 1, "")), (0, entry(2, 3, "")), (1, entry(1, 2, "")), (1, entry(2, 3, ""))],
        ),
        ("committed-never-lost", &[(0, entry(2, 1, "")), (0, COMMITS), (1, entry(2, 2, "")), (1, COMMITS)]),
        ("committed-never-lost", &[(0, entry(2, 1, "")), (0, COMMITS), (0, entry(2, 2, ""))]),
        ("leader-completeness", &[(0, entry(2, 1, "")), (0, COMMITS), (1, entry(1, 1, "")), (1, leads(2))]),
        ("state-machine-safety", &[(0, applies(1, "a")), (1, applies(1, "b"))]),
        ("apply-order", &[(0, applies(1, "a")), (0, applies(1, "a"))]),
        ("apply-order", &[(0, applies(1, "a")), (1, applies(2, "b"))]),
        ("stale-read", &[(0, Fact::Read { id: 1, index: 4 })]),
    ];
    for (rule, facts) in cases {
        assert_eq!(broken_by(facts).as_deref(), Some(rule), "{facts:?}");
    }
}

#[test]
fn a_breach_has_the_fact_and_the_node_that_it_contradicts() {
    let (mut rules, view) = (Rules::default(), View::new(3));
    assert_eq!(rules.check(2, &entry(4, 7, "a"), &view), Ok(()));
    let breach = rules.check(0, &entry(4, 7, "b"), &view).expect_err("the logs differ");
    let act = Act::new("appended").other(3).term(7).index(4);
    assert_eq!(breach.culprit().map(|it| (it.node, it.act)), Some((1, Some(act))));
}

#[test]
fn what_raft_allows_passes() {
    let cases: [(&str, &[(usize, Fact<'_>)]); 7] = [
        (
            "the leader stands for the vote",
            &[
                (0, VOTES),
                (1, leads(2)),
                (0, starts(2, Some(2), 0)),
                (0, Fact::Voted { term: 2, candidate: 2 }),
            ],
        ),
        ("a later term has no vote yet", &[(0, VOTES), (0, starts(3, None, 0))]),
        ("a later leader cuts a log", &[(0, ACKNOWLEDGES), (0, follows(3)), (0, starts(2, None, 4))]),
        (
            "a sole voter forgets a term",
            &[(0, entry(1, 1, "a")), (0, starts(0, None, 0)), (0, entry(1, 1, "b"))],
        ),
        (
            "late votes elect a leader of an earlier term",
            &[(0, leads(5)), (0, entry(2, 1, "")), (0, COMMITS), (1, entry(1, 1, "")), (1, leads(4))],
        ),
        (
            "a snapshot stands for entries",
            &[
                (0, entry(2, 1, "")),
                (0, COMMITS),
                (0, applies(2, "")),
                (1, Fact::Restored { index: 2, term: 1 }),
                (1, leads(2)),
                (1, applies(3, "")),
            ],
        ),
        ("a read sees just enough", &[(0, Fact::Read { id: 1, index: 5 })]),
    ];
    for (case, facts) in cases {
        assert_eq!(broken_by(facts), None, "{case}");
    }
}
