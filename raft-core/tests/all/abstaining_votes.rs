//! What the vote of a damaged node may be worth: an exhaustive search of a small model of Raft, in which disks lose
//! entries that were acknowledged.
//!
//! The model has everything that the argument of `Configuration::elects` speaks of: terms, votes, logs, acknowledgements
//! that a leader still counts after their sender was damaged, damage to any end of a log, and repair by a leader. It counts
//! votes with the core's own function. Messages may be lost, late and out of order, since each step may happen at any time or
//! never. Each leader writes one entry.
//!
//! The same search must find a leader that lacks a committed entry once the rule is a little weaker.

use std::collections::{BTreeSet, VecDeque};

use raft_core::message::VoteDecision::{self, Granted, GrantedUnchecked, Refused};
use raft_core::{Configuration, Incarnation, Member, NodeId};

use crate::length::short_or_full;

/// The most nodes of a model.
const NODES: usize = 4;
/// The most terms, and so the longest log.
const TERMS: usize = 3;

/// The terms of a log's entries, then zeros.
type Log = [u8; TERMS];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
enum Role {
    #[default]
    Follower,
    /// With its votes, by node: those that compared the logs, and those that did not.
    Candidate {
        checked: u8,
        unchecked: u8,
    },
    Leader,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
struct Node {
    term: u8,
    vote: Option<u8>,
    log: Log,
    abstaining: bool,
    role: Role,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
struct State {
    nodes: [Node; NODES],
    /// By term: who acknowledged the entry of that term to its leader.
    acknowledged: [u8; TERMS],
    committed: Log,
    damages: u8,
}

/// Says whether votes elect a leader.
type Rule = fn(&Configuration, &dyn Fn(Member) -> VoteDecision) -> bool;

struct Model {
    configuration: Configuration,
    terms: u8,
    damages_max: u8,
    rule: Rule,
}

fn member(node: usize) -> Member {
    Member { id: NodeId(node as u64), incarnation: Incarnation(1) }
}

fn has(nodes: u8, node: usize) -> bool {
    nodes >> node & 1 == 1
}

fn length(log: &Log) -> usize {
    log.iter().take_while(|term| **term > 0).count()
}

/// How many entries two logs have in common.
fn common(one: &Log, other: &Log) -> usize {
    one.iter().zip(other).take_while(|(one, other)| one == other && **one > 0).count()
}

/// Raft §5.4.1: the last term, then the length.
fn is_up_to_date(candidate: &Log, voter: &Log) -> bool {
    let end = |log: &Log| (log.iter().max().copied(), length(log));
    end(candidate) >= end(voter)
}

impl Model {
    fn new(configuration: Configuration, terms: u8, damages_max: u8, rule: Rule) -> Model {
        Model { configuration, terms, damages_max, rule }
    }

    /// Tries every order of all steps. Returns how many states there are, or one whose new leader lacks a committed entry.
    fn search(&self) -> Result<usize, State> {
        let mut seen = BTreeSet::from([State::default()]);
        let mut queue = VecDeque::from([State::default()]);
        while let Some(state) = queue.pop_front() {
            for next in self.steps(&state) {
                let lacks_committed = |node: &Node| {
                    node.role == Role::Leader
                        && usize::from(node.term) == node.log.iter().max().map_or(0, |term| (*term).into())
                        && common(&node.log, &next.committed) < length(&next.committed)
                        && next.committed.iter().all(|term| *term < node.term)
                };
                if next.nodes.iter().any(lacks_committed) {
                    return Err(next);
                }
                if seen.insert(next) {
                    queue.push_back(next);
                }
            }
        }
        Ok(seen.len())
    }

    fn steps(&self, state: &State) -> Vec<State> {
        let mut steps = Vec::new();
        let voters: Vec<usize> =
            (0..NODES).filter(|node| self.configuration.is_voter(member(*node))).collect();
        for &node in &voters {
            self.campaign(state, node, &mut steps);
            self.damage(state, node, &mut steps);
            steps.extend(self.win(state, node));
            steps.extend(self.commit(state, node));
            for &other in voters.iter().filter(|other| **other != node) {
                steps.extend(vote(state, node, other));
                steps.extend(append(state, node, other));
                steps.extend(repair(state, node, other));
            }
        }
        steps
    }

    /// A node that does not abstain asks for votes in any later term: it may have heard of the terms between.
    fn campaign(&self, state: &State, node: usize, steps: &mut Vec<State>) {
        let own = &state.nodes[node];
        if own.abstaining || own.role == Role::Leader {
            return;
        }
        for term in own.term + 1..=self.terms {
            let mut next = *state;
            let role = Role::Candidate { checked: 1 << node, unchecked: 0 };
            next.nodes[node] = Node { term, vote: Some(node as u8), role, ..*own };
            steps.push(next);
        }
    }

    /// The votes are a majority: the node leads, and writes the entry of its term.
    fn win(&self, state: &State, node: usize) -> Option<State> {
        let own = &state.nodes[node];
        let Role::Candidate { checked, unchecked } = own.role else { return None };
        let decision = |voter: Member| match voter.id.0 as usize {
            voter if has(checked, voter) => Granted,
            voter if has(unchecked, voter) => GrantedUnchecked,
            _ => Refused,
        };
        let mut next = *state;
        next.nodes[node].role = Role::Leader;
        next.nodes[node].log[length(&own.log)] = own.term;
        next.acknowledged[usize::from(own.term) - 1] = 1 << node;
        (self.rule)(&self.configuration, &decision).then_some(next)
    }

    /// The entry of a leader's own term is on a majority (Raft §5.4.2).
    fn commit(&self, state: &State, node: usize) -> Option<State> {
        let own = &state.nodes[node];
        if own.role != Role::Leader || length(&own.log) <= length(&state.committed) {
            return None;
        }
        let acknowledged = state.acknowledged[usize::from(own.term) - 1];
        let is_committed = self.configuration.is_quorum(|voter| has(acknowledged, voter.id.0 as usize));
        is_committed.then_some(State { committed: own.log, ..*state })
    }

    /// The disk loses the end of the log, or all of it; the node restarts and abstains. Term and vote have two copies.
    fn damage(&self, state: &State, node: usize, steps: &mut Vec<State>) {
        if state.damages == self.damages_max {
            return;
        }
        let own = &state.nodes[node];
        for kept in 0..length(&own.log) {
            let mut next = State { damages: state.damages + 1, ..*state };
            next.nodes[node] = Node { abstaining: true, role: Role::Follower, ..*own };
            next.nodes[node].log[kept..].fill(0);
            steps.push(next);
        }
    }
}

/// A message of a later term begins that term.
fn adopt(node: &mut Node, term: u8) {
    if node.term < term {
        *node = Node { term, vote: None, role: Role::Follower, ..*node };
    }
}

/// The voter answers the candidate, who hears of it.
fn vote(state: &State, candidate: usize, voter: usize) -> Option<State> {
    let asks = &state.nodes[candidate];
    let Role::Candidate { checked, unchecked } = asks.role else { return None };
    let mut next = *state;
    let asked = &mut next.nodes[voter];
    adopt(asked, asks.term);
    let is_free = asked.term == asks.term && asked.vote.is_none_or(|vote| usize::from(vote) == candidate);
    if !is_free || !(asked.abstaining || is_up_to_date(&asks.log, &asked.log)) {
        return None;
    }
    asked.vote = Some(candidate as u8);
    let bit = 1 << voter;
    next.nodes[candidate].role = if asked.abstaining {
        Role::Candidate { checked, unchecked: unchecked | bit }
    } else {
        Role::Candidate { checked: checked | bit, unchecked }
    };
    Some(next)
}

/// The follower takes the first entry that it lacks, lets go of what contradicts it, and acknowledges.
fn append(state: &State, leader: usize, follower: usize) -> Option<State> {
    let leads = &state.nodes[leader];
    if leads.role != Role::Leader || state.nodes[follower].term > leads.term {
        return None;
    }
    let mut next = *state;
    let follows = &mut next.nodes[follower];
    adopt(follows, leads.term);
    follows.role = Role::Follower;
    let agreed = (common(&follows.log, &leads.log) + 1).min(length(&leads.log));
    let mut log = Log::default();
    log[..agreed].copy_from_slice(&leads.log[..agreed]);
    follows.log = log;
    if agreed == length(&leads.log) {
        next.acknowledged[usize::from(leads.term) - 1] |= 1 << follower;
    }
    Some(next)
}

/// The damaged node has what its leader has, and votes as others do.
fn repair(state: &State, leader: usize, follower: usize) -> Option<State> {
    let (leads, follows) = (&state.nodes[leader], &state.nodes[follower]);
    let is_repaired = leads.role == Role::Leader
        && follows.abstaining
        && (follows.term, follows.log) == (leads.term, leads.log);
    let mut next = *state;
    next.nodes[follower].abstaining = false;
    is_repaired.then_some(next)
}

fn voters(count: usize) -> Configuration {
    Configuration::of_voters((0..count).map(member))
}

fn joint(new: &[usize], old: &[usize]) -> Configuration {
    let outgoing = old.iter().map(|node| member(*node)).collect();
    Configuration { outgoing, ..Configuration::of_voters(new.iter().map(|node| member(*node))) }
}

fn elects(configuration: &Configuration, decision: &dyn Fn(Member) -> VoteDecision) -> bool {
    configuration.elects(decision)
}

#[test]
fn long_no_leader_lacks_a_committed_entry_however_many_disks_are_damaged() {
    let models = [
        (voters(2), 3, 3),
        (voters(3), 2, 3),
        (joint(&[0, 1], &[0, 1, 2]), 2, 3),
        (voters(3), 3, 1),
        (voters(4), 2, 2),
        (joint(&[0, 1, 2, 3], &[0, 1]), 2, 2),
    ];
    for (configuration, terms, damages_max) in models.into_iter().take(short_or_full(3, usize::MAX)) {
        let states = Model::new(configuration.clone(), terms, damages_max, elects).search();
        let states = states.unwrap_or_else(|state| panic!("{configuration:?}: {state:#?}"));
        assert!(states > 1_000, "{configuration:?}: {states} states are no search");
    }
}

/// The search bites: each of these rules lets a leader be elected that lacks a committed entry.
#[test]
fn a_rule_that_counts_one_more_unchecked_vote_elects_the_wrong_leader() {
    let in_an_odd_set: Rule = |configuration, decision| {
        configuration.is_quorum(|voter| decision(voter) == Granted)
            || configuration.voters.iter().filter(|voter| decision(*voter).is_granted()).count() >= 2
    };
    let two_in_an_even_set: Rule =
        |configuration, decision| configuration.is_quorum(|voter| decision(voter).is_granted());
    for (configuration, damages_max, rule) in
        [(voters(3), 1, in_an_odd_set), (voters(4), 2, two_in_an_even_set)]
    {
        let found = Model::new(configuration.clone(), 2, damages_max, rule).search();
        assert!(found.is_err(), "{configuration:?}: nothing was found");
    }
}

/// Whether votes can elect a leader in one configuration while none of the voters that compared the logs is in some majority
/// of another.
fn can_miss(electing: &Configuration, committing: &Configuration) -> bool {
    let all = 1u8 << (NODES + 1);
    let place = |voter: Member| voter.id.0 as usize;
    let quorums: Vec<u8> =
        (0..all).filter(|nodes| committing.is_quorum(|voter| has(*nodes, place(voter)))).collect();
    (0..all).any(|granted| {
        (0..all).filter(|unchecked| unchecked & !granted == 0).any(|unchecked| {
            let is_elected = electing.elects(|voter| match place(voter) {
                voter if has(unchecked, voter) => GrantedUnchecked,
                voter if has(granted, voter) => Granted,
                _ => Refused,
            });
            is_elected && quorums.iter().any(|quorum| quorum & granted & !unchecked == 0)
        })
    })
}

/// While a change of the voters is under way, some elect by the old configuration and others commit by the new one.
#[test]
fn a_change_of_voters_needs_a_joint_configuration_even_if_it_is_only_one() {
    let sets: [&[usize]; 5] = [&[0, 1], &[0, 1, 2], &[0, 1, 2, 3], &[1, 2, 3, 4], &[0, 1, 2, 3, 4]];
    for old in sets {
        for new in sets {
            let (both, old, new) = (joint(new, old), joint(old, &[]), joint(new, &[]));
            for other in [&old, &new, &both] {
                assert!(!can_miss(&both, other) && !can_miss(other, &both), "{both:?} and {other:?}");
            }
            let is_safe = !can_miss(&old, &new) && !can_miss(&new, &old);
            assert_eq!(is_safe, old == new, "from {old:?} to {new:?} at once");
        }
    }
}
