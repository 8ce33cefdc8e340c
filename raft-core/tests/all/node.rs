//! The answers of raft-node's `Node`: abandoned calls, restarts, and peers with other limits.

use raft_core::journal::OnDamage;
use raft_core::message::{Envelope, Forward, Message};
use raft_core::replica::ReplicaConfig;
use raft_core::replica::erased::AnyCommand;
use raft_core::wire::{WireConfig, to_bytes};
use raft_core::{Boot, Epoch, Index, Instant, NodeId, Span, Target, Term};
use raft_node::{Action, Amendment, Ask, Call, Notice, Unanswered, Unfed};

use crate::cluster::node::{NodeProcess, PORT, contact};
use crate::cluster::{Cluster, Command, Counter, identity, member, voters};

/// The first `servers` of three voters have just started.
fn started(config: ReplicaConfig, servers: u64) -> Cluster<NodeProcess> {
    let (mut cluster, step) = (Cluster::empty(config), Span::from_millis(5));
    (cluster.time_step, cluster.network.latency) = (Some(step), step);
    (cluster.journal.segment_bytes, cluster.on_damage) = (1 << 20, OnDamage::Abstain);
    cluster.bootstrap(&voters(3), servers)
}

/// Three voters, and their leader.
fn elected(config: ReplicaConfig) -> (Cluster<NodeProcess>, u64) {
    let mut cluster = started(config, 3);
    cluster.run(3_000);
    let leader = (1..=3).find(|id| cluster.process(*id).node.replica().raft().is_leader()).unwrap();
    (cluster, leader)
}

fn add(id: u64, port: u16) -> Amendment {
    Amendment {
        is_learner: false,
        leaving: None,
        newcomer: Some((member(id), contact(id, port).to_string())),
    }
}

fn remove(id: u64) -> Amendment {
    Amendment { is_learner: false, leaving: Some(NodeId(id)), newcomer: None }
}

impl Cluster<NodeProcess> {
    fn call(&mut self, id: u64, amendment: Amendment) -> Call {
        let now = self.now;
        self.process(id).node.call(now, Ask::Amend(amendment), Span::from_millis(10_000))
    }

    fn call_and_abandon(&mut self, id: u64, amendment: Amendment) {
        let call = self.call(id, amendment);
        self.run(1_000);
        self.process(id).abandoned.insert(call);
    }

    /// The result of a call, and the seconds until it came.
    fn wait(&mut self, id: u64, call: Call) -> (String, u64) {
        let millis = self.run_until(|cluster| cluster.process(id).results.contains_key(&call));
        (self.process(id).results[&call].clone(), millis / 1_000)
    }

    fn voter_ids(&mut self, id: u64) -> Vec<u64> {
        self.process(id).node.replica().raft().configuration().voters.iter().map(|voter| voter.id.0).collect()
    }
}

#[test]
fn an_abandoned_call_gives_way_to_one_for_another_newcomer() {
    let (mut cluster, leader) = elected(ReplicaConfig::default());
    cluster.join(5, Epoch(0));
    cluster.call_and_abandon(leader, add(4, PORT + 1));
    let call = cluster.call(leader, add(5, PORT));
    let (result, seconds) = cluster.wait(leader, call);
    assert!(result == "Ok(())" && seconds < 10, "{result} after {seconds} s");
}

#[test]
fn an_abandoned_call_with_a_wrong_port_gives_way_to_the_call_with_the_right_one() {
    let (mut cluster, leader) = elected(ReplicaConfig::default());
    cluster.join(4, Epoch(0));
    cluster.call_and_abandon(leader, add(4, PORT + 1));
    cluster.run(20_000);
    let call = cluster.call(leader, add(4, PORT));
    let (result, seconds) = cluster.wait(leader, call);
    assert!(result == "Ok(())" && seconds < 10, "{result} after {seconds} s");
}

#[test]
fn an_abandoned_call_gives_way_to_change_membership() {
    let (mut cluster, leader) = elected(ReplicaConfig::default());
    cluster.call_and_abandon(leader, add(4, PORT));
    cluster.run(20_000);
    let results = [(); 5].map(|()| {
        let now = cluster.now;
        let call =
            cluster.process(leader).node.change_membership(now, Target::of_voters((1..=3).map(member)));
        cluster.run(2_000);
        cluster.wait(leader, call).0
    });
    assert!(results.contains(&"Ok(Done)".to_owned()), "{results:?}");
}

#[test]
fn an_abandoned_call_whose_newcomer_has_a_hung_state_machine_holds_no_removal_back() {
    let (mut cluster, leader) = elected(ReplicaConfig::default());
    cluster.join(4, Epoch(0));
    cluster.process(4).is_applier_stalled = true;
    cluster.call_and_abandon(leader, add(4, PORT));
    cluster.run(20_000);
    assert_eq!(cluster.voter_ids(leader), [1, 2, 3]);
    let call = cluster.call(leader, remove(4));
    let (result, seconds) = cluster.wait(leader, call);
    assert!(result == "Ok(())" && seconds < 10, "{result} after {seconds} s");
}

#[test]
fn an_abandoned_call_gives_way_although_its_newcomer_answers() {
    let (mut cluster, leader) = elected(ReplicaConfig::default());
    (4..=5).for_each(|id| cluster.join(id, Epoch(0)));
    cluster.process(4).is_applier_stalled = true;
    cluster.call_and_abandon(leader, add(4, PORT));
    let call = cluster.call(leader, add(5, PORT));
    let (result, seconds) = cluster.wait(leader, call);
    assert!(result == "Ok(())" && (9..15).contains(&seconds), "{result} after {seconds} s");
    assert_eq!(cluster.voter_ids(leader), [1, 2, 3, 5]);
}

#[test]
fn a_call_that_has_ended_does_not_bring_back_a_member_that_was_removed_since() {
    let (mut cluster, leader) = elected(ReplicaConfig::default());
    let caller = leader % 3 + 1;
    let first = cluster.call(caller, add(4, PORT));
    cluster.run(1_000);
    cluster.network.stalled = (1..=4).map(|to| (caller, to)).collect();
    assert_eq!(cluster.wait(caller, first).0, "Err(TimedOut)");
    let second = cluster.call(leader, remove(4));
    assert_eq!(cluster.wait(leader, second).0, "Ok(())");
    cluster.network.stalled.clear();
    cluster.join(4, Epoch(0));
    cluster.run(5_000);
    assert_eq!(cluster.voter_ids(leader), [1, 2, 3]);
}

#[test]
fn a_node_tells_once_a_minute_that_the_messages_of_a_peer_are_above_its_limit() {
    let mut cluster = started(ReplicaConfig::default(), 1);
    let usual = WireConfig::default();
    let command = vec![0; usual.message_bytes_max].into();
    let envelope = Envelope {
        cluster: identity(1).cluster,
        epoch: Epoch(0),
        from: member(2),
        from_boot: Boot(1),
        to: member(1),
        to_boot: Boot(0),
        message: Message::Forward(Forward { term: Term(1), request: 1, command: Some(command) }),
    };
    let packet = crate::wire::packet(member(2), member(1), &[&[0x80], &to_bytes(&envelope)[..]].concat());
    let node = &mut cluster.process(1).node;
    let told = [0, 59, 60].map(|seconds| {
        let now = Instant((1 + seconds) * 1_000_000);
        assert!(!node.handle_payload(now, member(2), &packet));
        let is_notice = |action: &Action| matches!(action, Action::Notice(Notice::MessageTooLong(peer)) if *peer == member(2));
        std::iter::from_fn(|| node.poll_action(now)).filter(is_notice).count()
    });
    assert_eq!(told, [1, 0, 1]);
}

#[test]
fn a_node_drops_the_datagrams_and_notes_of_release_0_1_and_tells_so_every_ten_seconds() {
    let mut cluster = started(ReplicaConfig::default(), 1);
    let node = &mut cluster.process(1).node;
    let (datagram, note) = (&[1, 0, 4, 0, 0, 0, 0, 0, 0, 0, 0][..], &b"\xFFwho?"[..]);
    let told = [(0, datagram), (9, note), (10, note), (19, datagram)].map(|(seconds, payload)| {
        let now = Instant((1 + seconds) * 1_000_000);
        while node.poll_action(now).is_some() {}
        assert!(!node.handle_payload(now, member(2), payload));
        let actions: Vec<_> = std::iter::from_fn(|| node.poll_action(now)).collect();
        let is_notice = |action: &Action| matches!(action, Action::Notice(Notice::OtherVersion(peer, 1)) if *peer == member(2));
        assert!(actions.iter().all(is_notice), "the question gets no answer");
        actions.len()
    });
    assert_eq!(told, [1, 0, 1, 0]);
}

/// The log keeps entries from before the snapshot, but a restarted member can't tell which of their commands were applied.
#[test]
fn the_feed_names_its_first_index_only_after_the_snapshot_is_restored() {
    let mut settings = ReplicaConfig::default();
    settings.raft.trailing_entries = 5;
    let (mut cluster, leader) = elected(settings);
    let (follower, now) = (leader % 3 + 1, cluster.now);
    (0..20).for_each(|_| _ = cluster.process(leader).node.replica_mut().open_session(now));
    cluster.run(500);
    cluster.process(follower).node.replica_mut().take_snapshot();
    cluster.run(500);
    let first = cluster.process(follower).node.replica().raft().snapshot_last().index.next();

    cluster.start(follower);
    let now = cluster.now;
    let call = cluster.process(follower).node.call(now, Ask::Feed(Index(1)), Span::from_millis(10_000));
    assert_eq!(cluster.wait(follower, call).0, format!("Err({:?})", Unanswered::Unfed(Unfed::Gone(first))));
}

/// A member that has joined knows the others only from its log, so its core has nobody to call.
#[test]
fn a_member_that_has_lost_its_whole_log_wakes_a_quiescent_cluster() {
    let mut settings = ReplicaConfig::default();
    settings.raft.quiescence = true;
    let (mut cluster, leader) = elected(settings);
    cluster.join(4, Epoch(0));
    let call = cluster.call(leader, add(4, PORT));
    assert_eq!(cluster.wait(leader, call).0, "Ok(())");
    cluster.run(5_000);
    assert!(cluster.process(leader).node.replica().raft().is_quiet());

    cluster.disk(4).retain(|name, _| !name.starts_with("segment-"));
    cluster.start(4);
    assert!(cluster.voter_ids(4).is_empty());
    cluster.run(5_000);
    assert_eq!(cluster.voter_ids(4), [1, 2, 3, 4]);
    let raft = cluster.process(4).node.replica().raft();
    assert!(!raft.status().abstaining && raft.is_quiet());
}

#[test]
fn the_commands_of_a_follower_keep_their_order_while_its_leader_is_briefly_silent() {
    for start in (0..600).step_by(50) {
        let (mut cluster, leader) = elected(ReplicaConfig::default());
        let follower = leader % 3 + 1;
        cluster.run(start);
        for step in 0..120 {
            cluster.network.stalled = Vec::from_iter((10..50).contains(&step).then_some((leader, follower)));
            let now = cluster.now;
            let command = AnyCommand::new::<Counter>(Command::Add(step));
            cluster.process(follower).node.propose(now, None, &command).unwrap();
            cluster.run(10);
        }
        cluster.run(2_000);
        let done = &cluster.process(follower).done;
        assert!(done.len() > 40 && done.is_sorted(), "{done:?}");
    }
}
