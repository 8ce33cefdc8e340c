//! Abandoned calls, restarts, and limits that differ, among whole nodes. Payloads go by address, as they do in raft-net.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use raft_core::journal::{Directory, Files, JournalConfig, OnDamage, Recovery, initialise, perform};
use raft_core::message::{Envelope, Forward, Message};
use raft_core::replica::erased::{AnyApplier, AnyCommand, AnyMachine};
use raft_core::replica::recording::Recorder;
use raft_core::replica::{Outcome, ReplicaAction, ReplicaConfig, Ticket};
use raft_core::wire::{WireConfig, to_bytes};
use raft_core::{Boot, Configuration, Epoch, Index, Instant, NodeId, Span, Target, Term};
use raft_node::{
    Action, Amendment, Ask, Call, Contact, Limits, Node, Notice, Peer, Readings, Record, Served, Space,
    Unanswered, Unfed,
};

use super::world::{Command, Counter, identity, member};

fn contact(id: u64, port: u16) -> Contact {
    Contact {
        key: format!("key{id}"),
        address: SocketAddr::from(([192, 0, 2, id as u8], port)),
        note: String::new(),
    }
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

struct Machine {
    node: Node,
    applier: AnyApplier,
    files: Files,
    peers: Vec<Peer>,
    left: BTreeSet<Call>,
    ended: BTreeMap<Call, String>,
    is_hung: bool,
}

#[derive(Default)]
struct Cluster {
    machines: BTreeMap<u64, Machine>,
    now: u64,
    /// From, to, and the bytes.
    payloads: Vec<(u64, u64, Vec<u8>)>,
    /// What this machine sends waits, as in a stream whose link is cut.
    held: Option<u64>,
    /// The same for one link: from and to.
    held_link: Option<(u64, u64)>,
    /// The commands that are done, in the order of their replies.
    done: Vec<Ticket>,
    settings: ReplicaConfig,
}

impl Cluster {
    /// Three voters. Returns the leader, too.
    fn new() -> (Cluster, u64) {
        Cluster::with_settings(ReplicaConfig::default())
    }

    fn with_settings(settings: ReplicaConfig) -> (Cluster, u64) {
        let mut cluster = Cluster { settings, ..Cluster::default() };
        (1..=3).for_each(|id| cluster.start(id));
        cluster.pass(3_000);
        let leader = (1..=3).find(|id| cluster.at(*id).node.replica().raft().is_leader()).unwrap();
        (cluster, leader)
    }

    fn at(&mut self, id: u64) -> &mut Machine {
        self.machines.get_mut(&id).unwrap()
    }

    fn start(&mut self, id: u64) {
        let founding =
            if id <= 3 { Configuration::of_voters((1..=3).map(member)) } else { Configuration::default() };
        let mut files = Files::default();
        perform(&mut files, &initialise(identity(id), &founding));
        self.start_with(id, files);
    }

    fn start_with(&mut self, id: u64, mut files: Files) {
        let journal = JournalConfig { segment_bytes: 1 << 20, ..JournalConfig::default() };
        let recovery = Recovery::start(journal, &files, OnDamage::Abstain).unwrap();
        perform(&mut files, recovery.ops());
        let ((journal, disk), settings) = (recovery.finish(), self.settings.clone());
        let record = |id| Record {
            member: member(id),
            key: format!("key{id}"),
            address: Some(contact(id, 1).address),
        };
        let config = raft_node::Config {
            raft: settings.raft.clone(),
            wire: WireConfig::default(),
            payload_bytes_max: WireConfig::default().datagram_bytes_max,
            seal_bytes: 0,
            segment_bytes: 1 << 20,
            limits: Limits::default(),
            contact: contact(id, 1),
            read_key: |key| Ok(key.to_owned()),
            founding: ((1..=3).map(record).collect(), Epoch(0)),
            addresses: BTreeMap::new(),
        };
        let now = Instant(self.now);
        let (replica, applier) =
            AnyMachine::new(Counter::default()).detach(settings, journal, disk, now, id).unwrap();
        let (node, peers) = Node::new(config, Recorder::new(replica), now);
        let (left, ended) = Default::default();
        self.machines.insert(id, Machine { node, applier, files, peers, left, ended, is_hung: false });
    }

    fn pass(&mut self, ms: u64) {
        for _ in 0..ms / 5 {
            self.now += 5_000;
            let now = Instant(self.now);
            for (from, to, payload) in std::mem::take(&mut self.payloads) {
                if self.held == Some(from) || self.held_link == Some((from, to)) {
                    self.payloads.push((from, to, payload));
                } else if let Some(to) = self.machines.get_mut(&to)
                    && to.peers.iter().any(|peer| peer.member == member(from))
                {
                    to.node.handle_payload(now, member(from), &payload);
                    while to.node.take_message(now, member(from), None).is_some() {}
                }
            }
            for (id, machine) in &mut self.machines {
                let Machine { node, applier, files, peers, left, ended, is_hung } = machine;
                node.tick(now, Readings { space: Space::UNKNOWN, operations: &[] }, &|call| {
                    !left.contains(&call)
                });
                while let Some(action) = node.poll_action(now) {
                    let mut send = |to: u64, payload: &[u8]| {
                        if peers.iter().any(|peer| peer.member == member(to) && peer.address.port() == 1) {
                            self.payloads.push((*id, to, payload.to_vec()));
                        }
                    };
                    match action {
                        Action::Replica(ReplicaAction::Send(envelope)) => {
                            node.send(now, &envelope).unwrap();
                            while let Some((to, payload)) = node.poll_transmit(now) {
                                send(to.id.0, payload);
                            }
                        }
                        Action::Replica(ReplicaAction::Disk(batch)) => {
                            perform(files, &batch.ops);
                            node.handle_batch_done(now);
                        }
                        Action::Replica(ReplicaAction::TakeSnapshot(job)) => {
                            let written = job.write(&mut |op| {
                                perform(files, &[op]);
                                Ok::<(), String>(())
                            });
                            node.handle_snapshot_written(now, &written.unwrap());
                        }
                        Action::Replica(ReplicaAction::Reply(ticket, Outcome::Done(_))) => {
                            self.done.push(ticket)
                        }
                        Action::Send(to, payload) => send(to.id.0, &payload),
                        Action::SetPeers(table) => *peers = table,
                        Action::Served(Served::Ended(call, result)) => {
                            let result = match result {
                                Ok(_) => "Ok(())".to_owned(),
                                Err(Unanswered::Member(error)) => format!("Err({error:?})"),
                                Err(error) => format!("Err({error:?})"),
                            };
                            ended.insert(call, result);
                        }
                        Action::Served(Served::Changed(call, result)) => {
                            _ = ended.insert(call, format!("{result:?}"))
                        }
                        _ => {}
                    }
                }
                while let Some((to, payload)) = node.poll_transmit(now) {
                    let is_known = |peer: &Peer| peer.member == to && peer.address.port() == 1;
                    self.payloads
                        .extend(peers.iter().any(is_known).then(|| (*id, to.id.0, payload.to_vec())));
                }
                if !*is_hung && let Some(work) = node.replica_mut().poll_work() {
                    let read = &mut |file: &str, offset, bytes| files.read(file, offset, bytes);
                    let worked = applier.run(work, read, &mut || false);
                    node.handle_worked(now, worked);
                }
            }
        }
    }

    fn call(&mut self, at: u64, amendment: Amendment) -> Call {
        let now = Instant(self.now);
        self.at(at).node.call(now, Ask::Amend(amendment), Span::from_millis(10_000))
    }

    fn call_and_leave(&mut self, at: u64, amendment: Amendment) {
        let call = self.call(at, amendment);
        self.pass(1_000);
        self.at(at).left.insert(call);
    }

    /// The result, and the seconds until it came.
    fn wait(&mut self, at: u64, call: Call) -> (String, u64) {
        let began = self.now;
        while !self.at(at).ended.contains_key(&call) {
            assert!(self.now < began + 100_000_000, "it never ends");
            self.pass(100);
        }
        (self.at(at).ended[&call].clone(), (self.now - began) / 1_000_000)
    }

    fn voters(&mut self, at: u64) -> Vec<u64> {
        self.at(at).node.replica().raft().configuration().voters.iter().map(|voter| voter.id.0).collect()
    }
}

#[test]
fn a_left_call_gives_way_to_one_for_another_newcomer() {
    let (mut cluster, leader) = Cluster::new();
    cluster.start(5);
    cluster.call_and_leave(leader, add(4, 2));
    let call = cluster.call(leader, add(5, 1));
    let (result, seconds) = cluster.wait(leader, call);
    assert!(result == "Ok(())" && seconds < 10, "{result} after {seconds} s");
}

#[test]
fn a_left_call_with_a_wrong_port_gives_way_to_the_call_with_the_right_one() {
    let (mut cluster, leader) = Cluster::new();
    cluster.start(4);
    cluster.call_and_leave(leader, add(4, 2));
    cluster.pass(20_000);
    let call = cluster.call(leader, add(4, 1));
    let (result, seconds) = cluster.wait(leader, call);
    assert!(result == "Ok(())" && seconds < 10, "{result} after {seconds} s");
}

#[test]
fn a_left_call_gives_way_to_change_membership() {
    let (mut cluster, leader) = Cluster::new();
    cluster.call_and_leave(leader, add(4, 1));
    cluster.pass(20_000);
    let results = [(); 5].map(|()| {
        let now = Instant(cluster.now);
        let call = cluster.at(leader).node.change_membership(now, Target::of_voters((1..=3).map(member)));
        cluster.pass(2_000);
        cluster.wait(leader, call).0
    });
    assert!(results.contains(&"Ok(Done)".to_owned()), "{results:?}");
}

#[test]
fn a_left_call_whose_newcomer_has_a_hung_state_machine_holds_no_removal_back() {
    let (mut cluster, leader) = Cluster::new();
    cluster.start(4);
    cluster.at(4).is_hung = true;
    cluster.call_and_leave(leader, add(4, 1));
    cluster.pass(20_000);
    assert_eq!(cluster.voters(leader), [1, 2, 3]);
    let call = cluster.call(leader, remove(4));
    let (result, seconds) = cluster.wait(leader, call);
    assert!(result == "Ok(())" && seconds < 10, "{result} after {seconds} s");
}

#[test]
fn an_abandoned_call_gives_way_although_its_newcomer_answers() {
    let (mut cluster, leader) = Cluster::new();
    (4..=5).for_each(|id| cluster.start(id));
    cluster.at(4).is_hung = true;
    cluster.call_and_leave(leader, add(4, 1));
    let call = cluster.call(leader, add(5, 1));
    let (result, seconds) = cluster.wait(leader, call);
    assert!(result == "Ok(())" && (9..15).contains(&seconds), "{result} after {seconds} s");
    assert_eq!(cluster.voters(leader), [1, 2, 3, 5]);
}

#[test]
fn a_call_that_has_ended_does_not_bring_back_a_member_that_was_removed_since() {
    let (mut cluster, leader) = Cluster::new();
    let caller = leader % 3 + 1;
    let first = cluster.call(caller, add(4, 1));
    cluster.pass(1_000);
    cluster.held = Some(caller);
    assert_eq!(cluster.wait(caller, first).0, "Err(TimedOut)");
    let second = cluster.call(leader, remove(4));
    assert_eq!(cluster.wait(leader, second).0, "Ok(())");
    cluster.held = None;
    cluster.start(4);
    cluster.pass(5_000);
    assert_eq!(cluster.voters(leader), [1, 2, 3]);
}

#[test]
fn a_node_tells_once_a_minute_that_the_messages_of_a_peer_are_above_its_limit() {
    let mut cluster = Cluster::default();
    cluster.start(1);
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
    let node = &mut cluster.at(1).node;
    let told = [0, 59, 60].map(|seconds| {
        let now = Instant(seconds * 1_000_000);
        assert!(!node.handle_payload(now, member(2), &packet));
        let is_notice = |action: &Action| matches!(action, Action::Notice(Notice::MessageTooLong(peer)) if *peer == member(2));
        std::iter::from_fn(|| node.poll_action(now)).filter(is_notice).count()
    });
    assert_eq!(told, [1, 0, 1]);
}

#[test]
fn a_node_drops_the_datagrams_and_notes_of_release_0_1_and_tells_so_every_ten_seconds() {
    let mut cluster = Cluster::default();
    cluster.start(1);
    let node = &mut cluster.at(1).node;
    let (datagram, note) = (&[1, 0, 4, 0, 0, 0, 0, 0, 0, 0, 0][..], &b"\xFFwho?"[..]);
    let told = [(0, datagram), (9, note), (10, note), (19, datagram)].map(|(seconds, payload)| {
        let now = Instant(seconds * 1_000_000);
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
    let (mut cluster, leader) = Cluster::with_settings(settings);
    let (follower, now) = (leader % 3 + 1, Instant(cluster.now));
    (0..20).for_each(|_| _ = cluster.at(leader).node.replica_mut().open_session(now));
    cluster.pass(500);
    cluster.at(follower).node.replica_mut().take_snapshot();
    cluster.pass(500);
    let Machine { node, files, .. } = cluster.machines.remove(&follower).unwrap();
    let first = node.replica().raft().snapshot_last().index.next();

    cluster.start_with(follower, files);
    let now = Instant(cluster.now);
    let call = cluster.at(follower).node.call(now, Ask::Feed(Index(1)), Span::from_millis(10_000));
    assert_eq!(cluster.wait(follower, call).0, format!("Err({:?})", Unanswered::Unfed(Unfed::Gone(first))));
}

/// A member that has joined knows the others only from its log, so its core has nobody to call.
#[test]
fn a_member_that_has_lost_its_whole_log_wakes_a_quiescent_cluster() {
    let mut settings = ReplicaConfig::default();
    settings.raft.quiescence = true;
    let (mut cluster, leader) = Cluster::with_settings(settings);
    cluster.start(4);
    let call = cluster.call(leader, add(4, 1));
    assert_eq!(cluster.wait(leader, call).0, "Ok(())");
    cluster.pass(5_000);
    assert!(cluster.at(leader).node.replica().raft().is_quiet());

    let mut files = cluster.machines.remove(&4).unwrap().files;
    files.retain(|name, _| !name.starts_with("segment-"));
    cluster.start_with(4, files);
    assert!(cluster.voters(4).is_empty());
    cluster.pass(5_000);
    assert_eq!(cluster.voters(4), [1, 2, 3, 4]);
    let raft = cluster.at(4).node.replica().raft();
    assert!(!raft.status().abstaining && raft.is_quiet());
}

#[test]
fn the_commands_of_a_follower_keep_their_order_while_its_leader_is_briefly_silent() {
    for start in (0..600).step_by(50) {
        let (mut cluster, leader) = Cluster::new();
        let follower = leader % 3 + 1;
        cluster.pass(start);
        for step in 0..120 {
            cluster.held_link = (10..50).contains(&step).then_some((leader, follower));
            let now = Instant(cluster.now);
            let command = AnyCommand::new::<Counter>(Command::Add(step));
            cluster.at(follower).node.propose(now, None, &command).unwrap();
            cluster.pass(10);
        }
        cluster.pass(2_000);
        assert!(cluster.done.len() > 40 && cluster.done.is_sorted(), "{:?}", cluster.done);
    }
}
