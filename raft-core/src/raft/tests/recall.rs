//! Disks that are set back to an older state: who notices, and what the server does then.

use alloc::vec::Vec;

use super::cluster::{Cluster, Disk, identity, member, steady};
use super::solo::{Solo, append, heartbeat, id};
use crate::WaitsFor;
use crate::action::{Action, ChangeOutcome};
use crate::config::Config;
use crate::error::Violation;
use crate::membership::Target;
use crate::message::{Envelope, Message, ReadIndexAnswer};
use crate::stop::StopReason;
use crate::types::{Boot, Index, LogId, NodeId, Round, Span, Term};
use crate::write::Identity;

/// A cluster whose servers ask each other at each start, and whose leader is server 1.
fn cluster(size: usize) -> Cluster {
    let config = Config { recall_timeout: Span::from_millis(100), ..steady() };
    let mut cluster = Cluster::with_config(&alloc::vec![(0, Vec::new()); size], config);
    cluster.run(Span::from_millis(10));
    cluster.elect_node(1);
    cluster
}

fn propose(cluster: &mut Cluster, count: usize) {
    for _ in 0..count {
        cluster.propose(1, "x");
    }
    cluster.run(Span::from_millis(100));
}

/// Replaces the disk of a server by a copy, and starts it.
fn set_back(cluster: &mut Cluster, id: u64, copy: &Disk) {
    let used = cluster.nodes.remove(&id).map_or(0, |node| node.disk.copied);
    cluster.start(id, Disk { copied: used + 1, ..copy.clone() });
    cluster.settle();
}

fn is_set_back(cluster: &mut Cluster, id: u64, witness: u64) -> bool {
    cluster.raft(id).stopped() == Some(&StopReason::SetBack { witness: member(witness) })
}

/// Once a member has answered, the others have `recall_timeout`. Before that, the links may be long: it waits two election timeouts.
#[test]
fn a_server_promises_nothing_before_the_others_have_answered() {
    for (cut, waits_ms) in [(alloc::vec![(2, 3)], 100), (alloc::vec![(2, 1), (2, 3)], 600)] {
        let mut cluster = cluster(3);
        cluster.cut = cut;
        cluster.restart(2);
        cluster.drain(2);
        assert!(cluster.network.iter().all(|envelope| envelope.message.name() == "Recall"));
        cluster.run(Span::from_millis(waits_ms - 5));
        assert_eq!(cluster.raft(2).leader(), None, "it hears its leader, and does not follow yet");
        cluster.run(Span::from_millis(60));
        assert_eq!(cluster.raft(2).leader(), Some(member(1)), "the others may be down for long");
        assert_ne!(cluster.raft(2).waits_for(), WaitsFor::Recall);
    }
}

/// A disk that was set back takes a boot number again. Late answers to the first start with that number know nothing of what it promised.
#[test]
fn answers_to_another_start_do_not_end_the_waiting() {
    let mut cluster = cluster(2);
    cluster.settle();
    cluster.restart(2);
    cluster.drain(2);
    let (now, question) = (cluster.now, cluster.network.pop_back().expect("it asks"));
    cluster.raft(1).handle_message(now, question).expect("the message is lawful");
    cluster.drain(1);
    let is_answer = |envelope: &&Envelope| envelope.message.name() == "RecallAnswer";
    let answer = cluster.network.iter().find(is_answer).expect("it is answered").clone();
    let mut late = answer.clone();
    if let Message::RecallAnswer(m) = &mut late.message {
        m.nonce.0 ^= 2;
    }
    for (envelope, waits) in [(late, true), (answer, false)] {
        cluster.raft(2).handle_message(now, envelope).expect("the message is lawful");
        assert_eq!(cluster.raft(2).waits_for() == WaitsFor::Recall, waits);
    }
}

/// Two disks were set back. The server knows that of the witness, and refuses whatever else it says.
#[test]
fn a_witness_counts_although_its_own_disk_is_old() {
    let mut cluster = cluster(2);
    cluster.restart(1);
    cluster.run(Span::from_millis(2_000));
    propose(&mut cluster, 1);
    cluster.restart(2);
    cluster.drain(2);
    let (now, question) = (cluster.now, cluster.network.pop_back().expect("it asks"));
    cluster.raft(1).handle_message(now, question).expect("the message is lawful");
    cluster.drain(1);
    let is_answer = |envelope: &&Envelope| envelope.message.name() == "RecallAnswer";
    let mut answer = cluster.network.iter().find(is_answer).expect("it is answered").clone();
    answer.from_boot = Boot(answer.from_boot.0 - 1);
    let refused = cluster.raft(2).handle_message(now, answer.clone());
    assert!(matches!(refused, Err(Violation::BootWentBack { .. })), "{refused:?}");
    assert_eq!(cluster.raft(2).waits_for(), WaitsFor::Recall, "that it has heard no more proves nothing");

    if let Message::RecallAnswer(m) = &mut answer.message {
        m.heard.nonce.0 = m.nonce.0 ^ 2;
    }
    assert!(cluster.raft(2).handle_message(now, answer).is_err());
    cluster.drain(2);
    assert!(is_set_back(&mut cluster, 2, 1), "it has heard a clone");
}

/// The witness was down in between, and has read from its disk what it knows.
#[test]
fn what_a_member_has_heard_survives_its_restart() {
    let mut cluster = cluster(3);
    let copy = cluster.nodes[&2].disk.clone();
    propose(&mut cluster, 5);
    propose(&mut cluster, 1); // The last acknowledgement is written with the batch after it.
    cluster.nodes.remove(&3);
    cluster.restart(1);
    set_back(&mut cluster, 2, &copy);
    assert!(is_set_back(&mut cluster, 2, 1));
    cluster.restart(2);
    assert!(cluster.raft(2).status().abstaining);
}

/// Server 3 has heard the highest boots of server 2, and is down when the others notice that server 2 was set back.
#[test]
fn a_server_that_was_set_back_stops_only_once() {
    let mut cluster = cluster(3);
    let copy = cluster.nodes[&2].disk.clone();
    cluster.restart(2);
    cluster.run(Span::from_millis(500));
    cluster.cut = alloc::vec![(1, 2), (2, 1)];
    for _ in 0..3 {
        cluster.restart(2);
        cluster.run(Span::from_millis(500));
    }
    propose(&mut cluster, 1); // What server 3 has heard is written with this.
    let witness = cluster.nodes.remove(&3).expect("it runs").disk;
    cluster.cut.clear();
    set_back(&mut cluster, 2, &copy);
    assert!(is_set_back(&mut cluster, 2, 1));
    for _ in 0..3 {
        cluster.restart(2);
        cluster.run(Span::from_millis(500));
    }
    cluster.start(3, witness);
    cluster.run(Span::from_millis(10_000)); // Server 2 asks once more.
    assert_eq!(cluster.raft(2).stopped(), None);
    assert!(!cluster.raft(2).status().abstaining, "it is repaired");
}

/// A running server hears of a second process on a copy of its disk as soon as it speaks.
#[test]
fn a_server_whose_disk_was_copied_stops_when_the_copy_runs() {
    let mut cluster = cluster(3);
    propose(&mut cluster, 1);
    let mut first = cluster.nodes[&2].raft.clone();
    let copy = cluster.nodes[&2].disk.clone();
    set_back(&mut cluster, 2, &copy);
    propose(&mut cluster, 1);
    assert_eq!(cluster.raft(2).stopped(), None, "nothing is missing on the copy");

    // The first process campaigns, and node 1 answers its old boot.
    let mut later = cluster.now;
    for _ in 0..20 {
        later = later.plus(Span::from_millis(100));
        first.tick(later);
        let mut answers = Vec::new();
        while let Some(action) = first.poll_action() {
            if let Action::Send(envelope) = action {
                let now = cluster.now;
                let _ = cluster.raft(envelope.to.id.0).handle_message(now, envelope);
            } else if let Action::Persist(persist) = action {
                first.handle_durable(later, persist.durable());
            }
        }
        for id in [1, 3] {
            while let Some(action) = cluster.raft(id).poll_action() {
                if let Action::Send(envelope) = action
                    && envelope.to == member(2)
                    && envelope.to_boot == first.boot()
                {
                    answers.push(envelope);
                }
            }
        }
        for answer in answers {
            let _ = first.handle_message(later, answer);
        }
        while let Some(action) = first.poll_action() {
            if let Action::Persist(persist) = action {
                first.handle_durable(later, persist.durable());
            }
        }
    }
    assert!(matches!(first.stopped(), Some(StopReason::SetBack { .. })), "{:?}", first.stopped());
}

/// Of three servers, one is set back while the only other one that knew more is down. Nobody can notice that, and committed entries
/// are lost. The server that returns does not follow the new history.
#[test]
fn a_server_that_returns_to_another_history_stops() {
    let mut cluster = cluster(3);
    let copy = cluster.nodes[&2].disk.clone();
    cluster.cut = alloc::vec![(1, 3), (3, 1)];
    propose(&mut cluster, 5);
    propose(&mut cluster, 1);
    let witness = cluster.nodes.remove(&1).expect("it leads").disk;
    cluster.cut.clear();
    set_back(&mut cluster, 2, &copy);
    cluster.elect();
    cluster.start(1, witness);
    assert_eq!(cluster.raft(1).status().commit.0, 6, "what was committed when it last wrote an entry");
    cluster.run(Span::from_millis(1_000));
    assert!(matches!(cluster.raft(1).stopped(), Some(StopReason::Contradicted { .. })));
}

/// Only servers 1 and 2 have the newest entries. Returns the disk of server 2 from before them.
fn commit_without_3(cluster: &mut Cluster) -> Disk {
    let copy = cluster.nodes[&2].disk.clone();
    cluster.cut_off(3);
    propose(cluster, 5);
    propose(cluster, 1); // The last acknowledgement is written with the batch after it.
    cluster.cut.clear();
    copy
}

#[test]
fn a_server_asks_the_members_that_start_after_it_however_late() {
    for early_ms in (0..6_000).step_by(190) {
        let mut cluster = cluster(3);
        let copy = commit_without_3(&mut cluster);
        let others = [3, 1].map(|id| (id, cluster.nodes.remove(&id).expect("it runs").disk));
        set_back(&mut cluster, 2, &copy);
        cluster.run(Span::from_millis(early_ms));
        others.into_iter().for_each(|(id, disk)| cluster.start(id, disk));
        cluster.run(Span::from_millis(200));
        assert!(is_set_back(&mut cluster, 2, 1), "{early_ms} ms early");
    }
}

/// Server 1 has run all the time, and is the first to speak when its links are back.
#[test]
fn a_server_without_a_leader_waits_for_a_member_that_speaks_late_but_only_once() {
    let mut cluster = cluster(3);
    cluster.nodes.remove(&3);
    cluster.cut_off(2);
    cluster.restart(2);
    cluster.run(Span::from_millis(1_000));
    cluster.cut = alloc::vec![(2, 1)];
    let mut waited_ms = 0;
    for _ in 0..1_000 {
        cluster.run(Span::from_millis(5));
        waited_ms += 5 * u64::from(cluster.raft(2).waits_for() == WaitsFor::Recall);
    }
    assert_eq!(waited_ms, 600, "its questions do not arrive, and server 1 campaigns again and again");
}

/// The first message of the new term would replace all that server 1 has heard in the old one.
#[test]
fn a_late_member_stops_a_server_that_has_gone_on_and_speaks_to_it_first() {
    let mut cluster = cluster(3);
    let copy = commit_without_3(&mut cluster);
    cluster.cut_off(1);
    set_back(&mut cluster, 2, &copy);
    cluster.run(Span::from_millis(200));
    cluster.elect_node(2);
    cluster.cut.clear();
    cluster.run(Span::from_millis(200));
    assert!(is_set_back(&mut cluster, 2, 1));
}

/// Server 1 leads term 2, and commits with server 2. That one is set back to term 1, and helps server 3 to lead term 2 as well.
#[test]
fn a_server_does_not_follow_a_second_leader_of_the_term_of_its_committed_entries() {
    let mut cluster = cluster(3);
    let (copy, behind) = (cluster.nodes[&2].disk.clone(), cluster.nodes.remove(&3).expect("it runs").disk);
    cluster.restart(1);
    cluster.elect_node(1);
    propose(&mut cluster, 2);
    propose(&mut cluster, 1);
    let (term, informed) = (cluster.raft(1).term(), cluster.nodes.remove(&1).expect("it leads").disk);
    set_back(&mut cluster, 2, &copy);
    cluster.start(3, behind);
    cluster.run(Span::from_millis(150));
    cluster.elect_node(3);
    assert_eq!(cluster.raft(3).term(), term);
    cluster.cut = alloc::vec![(1, 2), (2, 1)];
    cluster.start(1, informed);
    cluster.run(Span::from_millis(500));
    assert!(
        matches!(cluster.raft(1).stopped(), Some(StopReason::Contradicted { ours, theirs }) if ours == theirs)
    );
}

/// The process stands still until its wait is over, and then handles a later term before the answer.
#[test]
fn an_answer_counts_although_the_server_has_passed_its_term_meanwhile() {
    let mut cluster = cluster(3);
    let copy = cluster.nodes[&2].disk.clone();
    cluster.restart(1);
    cluster.elect_node(1);
    propose(&mut cluster, 2);
    let used = cluster.nodes.remove(&2).map_or(0, |node| node.disk.copied);
    cluster.start(2, Disk { copied: used + 1, ..copy });
    cluster.drain(2);
    for question in core::mem::take(&mut cluster.network) {
        cluster.deliver(question);
    }
    let answers = core::mem::take(&mut cluster.network);
    let (now, term) = (cluster.now.plus(Span::from_millis(1_000)), cluster.raft(1).term().0);
    for term in [term, term + 1] {
        let _ = cluster
            .raft(2)
            .handle_message(now, Envelope { message: heartbeat(term, 1, 0), ..answers[0].clone() });
    }
    cluster.now = now;
    answers.into_iter().for_each(|answer| cluster.deliver(answer));
    assert!(matches!(cluster.raft(2).stopped(), Some(StopReason::SetBack { .. })));
}

/// A server that has committed three entries of term 2, and follows a leader of term 3.
fn follower_of_another_history() -> Solo {
    let mut node = Solo::new(3, 2, &[]);
    node.hear(2, append(2, id(0, 0), &[2, 2, 2], 3));
    node.hear(3, heartbeat(3, 1, 0));
    node
}

#[test]
fn a_running_server_stops_when_an_append_contradicts_its_committed_entry() {
    let mut node = follower_of_another_history();
    let (ours, theirs) = (id(2, 2), id(3, 2));
    assert_eq!(
        node.try_hear(3, append(3, id(2, 1), &[3], 0)),
        Err(Violation::CommittedConflict { ours, theirs })
    );
    assert_eq!(node.raft.stopped(), Some(&StopReason::Contradicted { ours, theirs }));
}

#[test]
fn a_read_index_of_another_history_stops_a_server_before_it_answers() {
    let mut node = follower_of_another_history();
    node.raft.read(node.now).expect("it runs");
    node.drain();
    let answer = ReadIndexAnswer { term: Term(3), round: Round(1), index: Index(2) };
    assert!(node.try_hear(3, Message::ReadIndexAnswer(answer)).is_err());
    assert_eq!(node.raft.stopped(), Some(&StopReason::Contradicted { ours: id(2, 2), theirs: id(3, 2) }));
    assert!(!node.notices.iter().any(|notice| matches!(notice, Action::ReadReady(..))));
}

#[test]
fn a_server_stops_when_the_contradicted_entry_is_behind_its_snapshot() {
    let config = Config { trailing_entries: 0, recall_timeout: Span::from_millis(100), ..steady() };
    let mut cluster = Cluster::with_config(&alloc::vec![(0, Vec::new()); 3], config);
    cluster.run(Span::from_millis(10));
    cluster.elect_node(1);
    propose(&mut cluster, 6);
    assert!(cluster.snapshot(2));
    let (now, term, from_boot) = (cluster.now, cluster.raft(2).term().0 + 1, cluster.raft(3).boot());
    assert_eq!(cluster.raft(2).id_at(Index(2)), None);
    let Identity { cluster: name, epoch, member: to } = identity(2);
    let message = append(term, id(1, 1), &[term], 0);
    let envelope =
        Envelope { cluster: name, epoch, from: member(3), from_boot, to, to_boot: Boot(0), message };
    assert!(cluster.raft(2).handle_message(now, envelope).is_err());
    assert!(matches!(cluster.raft(2).stopped(), Some(StopReason::Contradicted { .. })));
}

/// The host has found entries in its store that the log lacks. The only other member that has them is down.
#[test]
fn a_server_whose_host_knows_of_a_loss_elects_nobody_and_is_repaired_later() {
    let mut cluster = cluster(3);
    let copy = commit_without_3(&mut cluster);
    let (term, informed) = (cluster.raft(1).term(), cluster.nodes.remove(&1).expect("it leads").disk);
    set_back(&mut cluster, 2, &copy);
    cluster.raft(2).abstain(term);
    cluster.run(Span::from_millis(5_000));
    assert_eq!(cluster.leader(), None);
    cluster.restart(2);
    assert!(cluster.raft(2).status().abstaining, "its disk says so");
    cluster.start(1, informed);
    cluster.run(Span::from_millis(5_000));
    assert_eq!((cluster.leader(), cluster.raft(2).status().abstaining), (Some(1), false));
}

/// Server 3 joins, and acknowledges what server 2 does not have. Then it starts with its empty directory again. Server 2 speaks first,
/// and has heard nothing of it; but its answer names server 1.
#[test]
fn a_server_with_an_old_disk_asks_members_that_it_does_not_know() {
    let mut cluster = cluster(2);
    cluster.join(3);
    let copy = cluster.nodes[&3].disk.clone();
    let now = cluster.now;
    let target = Target::of_voters([1, 2, 3].map(member));
    cluster.raft(1).change_membership(now, target).expect("it leads");
    cluster.run(Span::from_millis(1_000));
    cluster.cut = alloc::vec![(1, 2), (2, 1), (2, 3), (3, 2)];
    propose(&mut cluster, 5);
    propose(&mut cluster, 1);
    cluster.cut.clear();
    cluster.restart(1);
    set_back(&mut cluster, 3, &copy);
    // Time passes for server 2 alone, so nobody else campaigns.
    for _ in 0..200 {
        cluster.now = cluster.now.plus(Span::from_millis(5));
        let now = cluster.now;
        cluster.raft(2).tick(now);
        cluster.settle();
    }
    assert!(is_set_back(&mut cluster, 3, 1));
    assert_eq!(cluster.leader(), None, "server 2 lacks committed entries");
}

/// Server 1 is the only voter that is left of two, and the other one never answers. It has led since, so its successor need not wait. Here
/// it learns of the new term before it gets the request for its vote.
#[test]
fn a_server_that_has_led_votes_at_once() {
    let mut cluster = cluster(2);
    let now = cluster.now;
    cluster.raft(1).change_membership(now, Target::of_voters([member(1)])).expect("it leads");
    cluster.run(Span::from_millis(1_000));
    cluster.nodes.remove(&2);
    cluster.restart(1);
    while cluster.leader().is_none() {
        cluster.run(Span::from_millis(5));
    }
    cluster.join(3);
    let now = cluster.now;
    cluster.raft(1).change_membership(now, Target::of_voters([1, 3].map(member))).expect("it leads");
    cluster.run(Span::from_millis(100));
    let (now, term) = (cluster.now.plus(cluster.config.heartbeat_interval), cluster.raft(1).term());
    cluster.now = now;
    cluster.raft(1).tick(now);
    cluster.raft(1).transfer_leadership(now, Some(NodeId(3))).expect("server 3 is a voter");
    cluster.drain(1);
    // The heartbeat comes after the request to campaign, and its answer overtakes the request for a vote.
    for envelope in core::mem::take(&mut cluster.network).into_iter().rev() {
        cluster.deliver(envelope);
    }
    cluster.network.make_contiguous().reverse();
    cluster.run(Span::from_millis(10));
    assert_eq!((cluster.leader(), cluster.raft(3).term()), (Some(3), term.next()));
}

#[test]
fn a_check_that_is_turned_off_midway_leaves_no_timer_in_the_past() {
    let mut cluster = cluster(3);
    cluster.cut = alloc::vec![(2, 1), (2, 3)];
    cluster.restart(2);
    cluster.drain(2);
    let config = Config { recall_timeout: Span(0), ..cluster.config.clone() };
    let now = cluster.now;
    cluster.raft(2).reconfigure(now, config).expect("the settings are valid");
    cluster.now = now.plus(Span::from_millis(30));
    let now = cluster.now;
    cluster.raft(2).tick(now);
    cluster.drain(2);
    assert!(cluster.raft(2).next_tick() > Some(now), "a host with a virtual clock would tick for ever");
}

#[test]
fn a_leader_that_stops_has_ended_its_change_of_members() {
    let mut cluster = cluster(3);
    propose(&mut cluster, 3);
    propose(&mut cluster, 1);
    cluster.restart(1);
    cluster.elect_node(1);
    let now = cluster.now;
    let target = Target::of_voters([1, 2, 3, 4].map(member));
    let change = cluster.raft(1).change_membership(now, target).expect("it leads");
    cluster.drain(1);
    let (term, from_boot) = (cluster.raft(1).term().0 + 1, cluster.raft(2).boot());
    let Identity { cluster: name, epoch, member: to } = identity(1);
    let message = append(term, LogId::default(), &[term], 0);
    let to_boot = Boot(0);
    let envelope = Envelope { cluster: name, epoch, from: member(2), from_boot, to, to_boot, message };
    let _ = cluster.raft(1).handle_message(now, envelope);
    assert!(matches!(cluster.raft(1).stopped(), Some(StopReason::Contradicted { .. })));
    assert_eq!(cluster.raft(1).take_changes(), [(change, ChangeOutcome::LeaderChanged)]);
}

#[test]
fn a_lost_answer_of_the_rollback_check_spoils_no_handover() {
    for (successor, other) in [(2, 3), (3, 2)] {
        let mut cluster = cluster(5);
        cluster.cut = alloc::vec![(other, successor), (4, successor), (5, successor)];
        cluster.restart(successor);
        cluster.run(Span::from_millis(500));
        cluster.cut.clear();
        let (now, term) = (cluster.now, cluster.raft(1).term());
        cluster.raft(1).transfer_leadership(now, Some(NodeId(successor))).expect("it follows");
        cluster.settle();
        assert_eq!((cluster.leader(), cluster.raft(successor).term()), (Some(successor), term.next()));
    }
}

#[test]
fn a_successor_takes_office_only_after_the_wait_for_a_voter_that_has_not_answered() {
    let mut cluster = cluster(3);
    cluster.cut = alloc::vec![(3, 2)];
    cluster.restart(2);
    cluster.run(Span::from_millis(500));
    cluster.cut.clear();
    let (now, term) = (cluster.now, cluster.raft(1).term());
    cluster.raft(1).transfer_leadership(now, Some(NodeId(2))).expect("it follows");
    for _ in 0..20 {
        for id in [3, 2, 1] {
            cluster.drain(id);
        }
        // The vote of 3 comes first.
        let Some(envelope) = cluster.network.pop_back() else { continue };
        if envelope.message.name() != "RecallAnswer" {
            cluster.deliver(envelope);
        }
    }
    assert!(cluster.raft(2).term() == term.next() && !cluster.raft(2).is_leader());
    cluster.run(Span::from_millis(50));
    assert_eq!((cluster.leader(), cluster.raft(2).term()), (Some(2), term.next()));
}

/// Server 3 answers as soon as it is asked again. Server 4 is down, and would not have delayed the successor by itself.
#[test]
fn a_successor_does_not_wait_for_a_server_that_stays_silent() {
    let mut cluster = cluster(4);
    cluster.nodes.remove(&4);
    cluster.cut = alloc::vec![(3, 2)];
    cluster.restart(2);
    cluster.run(Span::from_millis(500));
    cluster.cut.clear();
    let (now, term) = (cluster.now, cluster.raft(1).term());
    cluster.raft(1).transfer_leadership(now, Some(NodeId(2))).expect("it follows");
    cluster.settle();
    assert_eq!((cluster.leader(), cluster.raft(2).term()), (Some(2), term.next()));
}
