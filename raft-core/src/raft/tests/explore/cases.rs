//! The searches, and for each a mistake that it must find.

extern crate std;

use super::{Budget, STATES_MAX, Search};
use crate::membership::{Configuration, MemberSet};
use crate::raft::Raft;
use crate::raft::role::Role;
use crate::raft::tests::cluster::member;
use crate::raft::tests::length::short_or_full;
use crate::types::{Incarnation, Member};

/// The short form of a search that must find nothing ends after so many states.
const STATES_SHORT: usize = 5_000;

fn no_mistake(_: &mut Raft) {}

/// The members change in one step: only the new voters count, as soon as the joint configuration is in the log.
fn skip_joint(after: &mut Raft) {
    after
        .node
        .configurations
        .edit(|list| list.iter_mut().for_each(|(_, it)| it.outgoing = MemberSet::default()));
}

fn voters(ids: &[u64]) -> Configuration {
    Configuration::of_voters(ids.iter().copied().map(member))
}

/// Leaders change {1, 2, 3} to {1}, and are overtaken at any moment: some joint configurations are removed from logs again.
fn joint() -> Search {
    Search {
        founding: voters(&[1, 2, 3]),
        newcomer: None,
        target: MemberSet::from([member(1)]),
        budget: Budget { campaigns: 2, ..Budget::default() },
        mistake: no_mistake,
        first_leader: None,
        failing: member(3),
        is_wipe_unnoticed: false,
        is_set_back_unnoticed: false,
    }
}

/// Leaders add a voter to {1, 2}, and one disk loses the end of its log, or all of it. Its vote counts in an even half.
fn damage() -> Search {
    Search {
        founding: voters(&[1, 2]),
        newcomer: Some(member(3)),
        target: [1, 2, 3].map(member).into(),
        budget: Budget { campaigns: 2, damages: 1, ..Budget::default() },
        failing: member(2),
        ..joint()
    }
}

/// A server of {1, 2, 3} loses its disk and comes back, and leaders replace 3 by a server with a new disk.
fn wipe() -> Search {
    let new = Member { incarnation: Incarnation(203), ..member(3) };
    Search {
        target: [member(1), member(2), new].into(),
        budget: Budget { campaigns: 2, wipes: 1, ..Budget::default() },
        ..joint()
    }
}

/// A server of {1, 2, 3} comes back with an older disk.
fn set_back() -> Search {
    Search {
        target: MemberSet::default(),
        budget: Budget { campaigns: 2, set_backs: 1, ..Budget::default() },
        ..joint()
    }
}

/// Server 1 leads {1, 2, 3}, and changes the members. Another one overtakes it, and it crashes at any moment.
fn crash() -> Search {
    Search {
        first_leader: Some(member(1)),
        failing: member(1),
        budget: Budget { campaigns: 1, crashes: 1, ..Budget::default() },
        ..joint()
    }
}

/// Server 1 leads {1, 2, 3} and answers reads alone, while time passes, messages come late, and server 3 crashes.
fn lease() -> Search {
    Search {
        first_leader: Some(member(1)),
        target: MemberSet::default(),
        budget: Budget { campaigns: 1, crashes: 1, pauses: 4, ..Budget::default() },
        ..joint()
    }
}

/// A lease counts from now, and not from the beginning of the round that was answered.
fn begin_late(after: &mut Raft) {
    let now = after.node.now;
    if let Role::Leader(leader) = &mut after.role {
        leader.lease.delay(now);
    }
}

/// The search finds nothing in so many states at least: with fewer, it would have missed something.
fn is_safe(search: &Search, states_min: usize) {
    let (states_min, states_max) = short_or_full((STATES_SHORT, STATES_SHORT), (states_min, STATES_MAX));
    let found = search.run(states_max);
    std::println!("{} states", found.states);
    assert_eq!(found.violation, None);
    assert!(found.states >= states_min, "only {} states", found.states);
}

fn finds_a_violation(search: &Search) {
    let found = search.run(STATES_MAX);
    std::println!("{} states", found.states);
    assert!(found.violation.is_some(), "nothing in {} states", found.states);
}

#[test]
fn long_members_change_safely_in_every_order() {
    is_safe(&joint(), 200_000);
}

#[test]
#[ignore = "slow; CI runs it"]
fn a_change_in_one_step_is_not_safe() {
    finds_a_violation(&Search { mistake: skip_joint, ..joint() });
}

#[test]
fn long_members_change_safely_while_a_disk_is_damaged() {
    is_safe(&damage(), 180_000);
}

/// Two majorities of an even set share two nodes, and a majority of two and one of three may share one: see `Configuration::elects`.
#[test]
#[ignore = "slow; CI runs it"]
fn a_damaged_disk_needs_joint_configurations_for_one_voter_too() {
    finds_a_violation(&Search { mistake: skip_joint, ..damage() });
}

#[test]
fn long_a_wiped_member_is_replaced_safely_in_every_order() {
    is_safe(&wipe(), 450_000);
}

#[test]
#[ignore = "slow; CI runs it"]
fn a_wiped_disk_must_not_pass_for_the_old_member() {
    finds_a_violation(&Search { is_wipe_unnoticed: true, ..wipe() });
}

#[test]
fn long_a_disk_that_was_set_back_breaks_no_promise_in_any_order() {
    is_safe(&set_back(), 250_000);
}

#[test]
fn an_older_disk_must_not_pass_for_the_current_one() {
    finds_a_violation(&Search { is_set_back_unnoticed: true, ..set_back() });
}

#[test]
fn long_members_change_safely_while_a_server_crashes() {
    is_safe(&crash(), 170_000);
}

#[test]
fn a_change_in_one_step_is_not_safe_in_a_crash_either() {
    finds_a_violation(&Search { mistake: skip_joint, ..crash() });
}

#[test]
fn long_no_leader_has_a_lease_once_another_one_is_elected() {
    is_safe(&lease(), 75_000);
}

#[test]
fn a_lease_must_not_count_from_the_answers() {
    finds_a_violation(&Search { mistake: begin_late, ..lease() });
}
