//! Members come and go (Raft §6, thesis §4).

use alloc::boxed::Box;
use alloc::vec::Vec;
use alloc::{format, vec};

use super::cluster::{Cluster, Disk, member};
use super::solo::{Solo, append, id, pre_vote};
use crate::action::{Action, ChangeOutcome};
use crate::config::Config;
use crate::entry::{Entry, Payload};
use crate::error::{MembershipRefused, Refused};
use crate::membership::{Configuration, Target};
use crate::message::{Append, Message};
use crate::types::{ChangeId, Index, LogId, Round, Span, Term};

const SECOND: Span = Span::from_millis(1_000);

fn voters(ids: &[u64]) -> Target {
    Target::of_voters(ids.iter().copied().map(member))
}

impl Cluster {
    fn change(&mut self, leader: u64, target: Target) -> Result<ChangeId, Refused> {
        let now = self.now;
        let result = self.raft(leader).change_membership(now, target);
        self.drain(leader);
        result
    }

    /// The ends of the changes that a node accepted.
    fn ended(&self, id: u64) -> Vec<ChangeOutcome> {
        let notices = self.nodes[&id].notices.iter();
        notices
            .filter_map(
                |notice| if let Action::ChangeEnded(_, outcome) = notice { Some(*outcome) } else { None },
            )
            .collect()
    }
}

#[test]
fn a_cluster_of_one_grows_to_three() {
    let mut cluster = Cluster::new(1);
    cluster.elect();
    cluster.propose(1, "before");
    cluster.join(2);
    cluster.join(3);
    cluster.run(SECOND);
    assert!(cluster.nodes[&2].applied.is_empty(), "nobody has told it anything");
    cluster.change(1, voters(&[1, 2, 3])).expect("it leads");
    cluster.run(SECOND);
    assert_eq!(cluster.ended(1), [ChangeOutcome::Done]);
    for id in 1..=3 {
        assert_eq!(*cluster.raft(id).configuration(), Configuration::of_voters([1, 2, 3].map(member)));
        assert_eq!(cluster.nodes[&id].applied, cluster.nodes[&1].applied);
    }
    cluster.cut.extend([(2, 1), (3, 1), (1, 2), (1, 3)]);
    cluster.run(SECOND);
    assert!(matches!(cluster.leader(), Some(2 | 3)), "the new voters elect a leader");
}

#[test]
fn a_removed_leader_hands_over_and_is_silent() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    cluster.change(leader, voters(&others)).expect("it leads");
    cluster.run(Span::from_millis(100));
    assert_eq!(cluster.ended(leader), [ChangeOutcome::Done]);
    let next = cluster.leader().expect("no timeout passed");
    assert!(others.contains(&next));
    let term = cluster.raft(next).term();
    cluster.run(SECOND);
    assert_eq!((cluster.leader(), cluster.raft(next).term()), (Some(next), term), "nobody disturbs it");
    assert!(!cluster.raft(leader).is_leader());
}

/// A server that was down during its removal campaigns when it comes back, until it is told.
#[test]
fn a_server_that_slept_through_its_removal_learns_of_it() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let gone = (1..=3).find(|id| *id != leader).expect("there are three");
    cluster.cut_off(gone);
    let rest: Vec<u64> = (1..=3).filter(|id| *id != gone).collect();
    cluster.change(leader, voters(&rest)).expect("it leads");
    cluster.run(SECOND);
    assert_eq!(cluster.ended(leader), [ChangeOutcome::Done]);
    cluster.cut.clear();
    cluster.run(SECOND);
    let status = cluster.raft(gone).status();
    assert_eq!(cluster.raft(gone).waits_for(), crate::WaitsFor::Membership, "{status:?}");
    assert_eq!(status.role, crate::RoleName::Follower);
    assert_eq!(cluster.leader(), Some(leader));
}

#[test]
fn a_change_that_would_stand_still_is_refused_unless_forced() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let gone = (1..=3).find(|id| *id != leader).expect("there are three");
    cluster.cut_off(gone);
    cluster.run(SECOND);
    let two = voters(&[leader, gone]);
    let refused = Err(Refused::Membership(MembershipRefused::NoQuorum));
    assert_eq!(cluster.change(leader, two.clone()), refused);
    cluster.change(leader, Target { is_forced: true, ..two }).expect("it was asked for by name");
}

#[test]
fn newcomers_that_do_not_catch_up_are_removed_again() {
    let mut cluster = Cluster::new(1);
    cluster.config.catch_up_timeout = SECOND;
    cluster.restart(1);
    cluster.elect();
    cluster.change(1, voters(&[1, 9])).expect("nobody knows yet that 9 is missing");
    cluster.run(SECOND);
    cluster.run(SECOND);
    assert_eq!(cluster.ended(1), [ChangeOutcome::TimedOut]);
    assert_eq!(*cluster.raft(1).configuration(), Configuration::of_voters([member(1)]));
    let now = cluster.now;
    let id = cluster.change(1, voters(&[1, 9])).expect("the first one has ended");
    assert_eq!(cluster.change(1, voters(&[1])), Err(Refused::Membership(MembershipRefused::UnderWay)));
    cluster.raft(1).cancel_change(now, id).expect("9 is still missing");
    cluster.run(SECOND);
    assert_eq!(cluster.ended(1)[1..], [ChangeOutcome::Cancelled]);
}

/// A server that joined was never told the founding configuration. A snapshot without one would be of no use to anybody.
#[test]
fn a_newcomer_takes_no_snapshot_before_it_knows_the_members() {
    let mut cluster = Cluster::new(1);
    cluster.elect();
    cluster.propose(1, "before");
    cluster.join(2);
    cluster.slow_disks.push(2);
    cluster.change(1, voters(&[1, 2])).expect("it leads");
    cluster.settle();
    assert_eq!(cluster.raft(2).configuration_at(Index(1)), None);
    cluster.slow_disks.clear();
    cluster.sync(2, 100);
    cluster.run(SECOND);
    assert!(cluster.snapshot(2), "now it knows them");
    assert_eq!(cluster.ended(1), [ChangeOutcome::Done]);
}

/// The target says nothing of the addresses of members that stay. The change ends with the joint configuration, not later, so that the
/// removed leader still hands over.
#[test]
fn members_that_stay_keep_their_addresses() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    let address = |id: u64| (member(id), format!("10.0.0.{id}:7000"));
    let all = Target { addresses: (1..=3).map(address).collect(), ..voters(&[1, 2, 3]) };
    cluster.change(leader, all).expect("it leads");
    cluster.run(SECOND);
    cluster.change(leader, voters(&others)).expect("it leads");
    cluster.run(Span::from_millis(100));
    assert_eq!(cluster.ended(leader), [ChangeOutcome::Done; 2]);
    let next = cluster.leader().expect("it was asked to campaign at once");
    let expected = others.iter().copied().map(address).collect();
    assert_eq!(cluster.raft(next).configuration().addresses, expected);
}

/// Each snapshot holds the configuration in its first block.
#[test]
fn addresses_that_no_snapshot_can_hold_are_refused() {
    let mut cluster = Cluster::new(1);
    cluster.elect();
    let of = |length: usize| Target { addresses: [(member(1), "x".repeat(length))].into(), ..voters(&[1]) };
    cluster.change(1, of(10)).expect("it leads");
    cluster.run(SECOND);
    assert_eq!(cluster.change(1, of(5_000)), Err(Refused::Membership(MembershipRefused::TooLarge)));
}

#[test]
fn a_change_without_new_voters_is_done_before_it_can_be_cancelled() {
    let mut cluster = Cluster::new(1);
    cluster.elect();
    cluster.slow_disks.push(1);
    let target = Target { learners: [member(5)].into(), ..voters(&[1]) };
    let (id, now) = (cluster.change(1, target).expect("it leads"), cluster.now);
    let refused = Err(Refused::Membership(MembershipRefused::TooLate));
    assert_eq!(cluster.raft(1).cancel_change(now, id), refused);
}

/// It has the entries, and no configuration. So it can't say who is a member.
#[test]
fn a_newcomer_without_a_configuration_removes_nobody() {
    let mut newcomer = Solo::with_disk(3, Disk::default(), Config::default());
    newcomer.raft.node.configurations.edit(|list| *list = alloc::vec![(Index(0), Configuration::default())]);
    newcomer.hear(3, append(1, LogId::default(), &[1, 1], 2));
    newcomer.sync();
    newcomer.sent();
    newcomer.hear(2, pre_vote(1, id(1, 1)));
    assert_eq!(newcomer.names_to(2), ["PreVoteAnswer"]);
}

/// No honest leader leaves two of them undecided, but a log may have them: each is in force until its own entry is replaced.
#[test]
fn several_configurations_are_removed_from_a_log_at_once() {
    let mut node = Solo::new(3, 0, &[]);
    let configuration = |index, members: &[u64]| {
        let members = members.iter().copied().map(member);
        let payload = Payload::Configuration(Box::new(Configuration::of_voters(members)));
        Entry { term: Term(1), index: Index(index), payload }
    };
    let entries =
        vec![configuration(1, &[1, 2, 3, 4]), configuration(2, &[1, 2, 4]), configuration(3, &[1, 2])];
    let previous = LogId::default();
    let message =
        Append { term: Term(1), round: Round(1), previous, entries: entries.into(), commit: Index(0) };
    node.hear(2, Message::Append(message));
    assert_eq!(node.raft.configuration().voters.len(), 2);
    node.hear(3, append(2, id(1, 1), &[2], 0));
    assert_eq!(node.raft.configuration().voters.len(), 4, "the first one is still there");
    node.hear(2, append(3, previous, &[3], 0));
    assert_eq!(node.raft.configuration().voters.len(), 3, "the founding one");
}
