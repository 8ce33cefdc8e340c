//! Snapshots between nodes (Raft §7): pieces, their order and loss, the installation, and what waits for it.

use alloc::vec::Vec;

use bytes::Bytes;

use super::cluster::{Cluster, log_of, member, steady};
use crate::config::Config;
use crate::entry::Entry;
use crate::error::Refused;
use crate::load::{Loaded, Wanted};
use crate::message::{Envelope, Message, Reception, SnapshotChunk, SnapshotChunkAnswer};
use crate::raft::Sender;
use crate::raft::role::Role;
use crate::snapshot::SnapshotMeta;
use crate::stop::{HostError, StopReason};
use crate::types::{Boot, Index, LogId, Span, Term};
use crate::write::Identity;

pub(super) fn config() -> Config {
    Config { trailing_entries: 0, chunk_bytes_max: 10, window_bytes_max: 30, ..steady() }
}

/// A follower is silent for so long that its leader keeps no entries for it.
fn lose_contact(cluster: &mut Cluster, id: u64) {
    cluster.cut_off(id);
    cluster.run(cluster.config.election_timeout);
}

/// Node 1 leads three nodes, has a snapshot of everything, and node 3 has nothing.
fn one_behind() -> Cluster {
    let mut cluster = Cluster::with_config(&[(0, Vec::new()), (0, Vec::new()), (0, Vec::new())], config());
    cluster.elect_node(1);
    lose_contact(&mut cluster, 3);
    for _ in 0..20 {
        cluster.propose(1, "x");
        cluster.settle();
    }
    assert!(cluster.snapshot(1));
    cluster
}

/// As [`one_behind`], and the slow disk of node 1 is asked for the first piece for node 3.
fn one_that_reads_a_piece() -> Cluster {
    let mut cluster = one_behind();
    cluster.slow_disks = alloc::vec![1];
    cluster.cut.clear();
    cluster.run(Span::from_millis(200));
    cluster
}

fn chunks_to(cluster: &Cluster, to: u64) -> Vec<Envelope> {
    let is_chunk = |e: &&Envelope| e.to.id.0 == to && matches!(e.message, Message::SnapshotChunk(_));
    cluster.network.iter().filter(is_chunk).cloned().collect()
}

#[test]
fn a_follower_that_needs_what_is_gone_gets_the_snapshot() {
    let mut cluster = one_behind();
    let last = cluster.raft(1).status().snapshot;
    assert_eq!(cluster.raft(1).status().log_start, last.index.next());
    cluster.cut.clear();
    cluster.run(Span::from_millis(1_000));
    let status = cluster.raft(3).status();
    assert_eq!((status.snapshot, status.commit), (last, last.index));
    assert_eq!(cluster.nodes[&3].applied, cluster.nodes[&1].applied);
    // From here on, ordinary appends.
    cluster.propose(1, "y");
    cluster.run(Span::from_millis(100));
    assert_eq!(cluster.nodes[&3].applied.len(), 22);
    assert_eq!(cluster.raft(3).status().snapshot, last);
}

/// Pieces may come in any order, doubled, and some of them not at all.
#[test]
fn lost_doubled_and_reordered_pieces_do_no_harm() {
    let mut cluster = one_behind();
    cluster.cut.clear();
    for step in 0..4_000_usize {
        cluster.now = cluster.now.plus(Span::from_millis(5));
        for node in 1..=3 {
            let now = cluster.now;
            cluster.raft(node).tick(now);
            cluster.drain(node);
        }
        // The newest first; every third piece is lost, every fourth is doubled.
        while let Some(envelope) = cluster.network.pop_back() {
            let is_chunk = matches!(envelope.message, Message::SnapshotChunk(_));
            if is_chunk && step % 3 == 0 {
                continue;
            }
            if is_chunk && step % 4 == 0 {
                cluster.deliver(envelope.clone());
            }
            cluster.deliver(envelope);
        }
        if cluster.nodes[&3].applied == cluster.nodes[&1].applied {
            return;
        }
    }
    panic!("the snapshot never arrived");
}

/// The follower restarts in the middle: what it had is gone, and the transfer begins anew.
#[test]
fn a_transfer_survives_the_followers_restart() {
    let mut cluster = one_behind();
    cluster.cut.clear();
    catch(&mut cluster, |it| matches!(&it.message, Message::SnapshotChunkAnswer(m) if m.received > 0));
    assert!(cluster.raft(3).node.receiving.as_ref().is_some_and(|receiving| receiving.is_under_way()));
    cluster.restart(3);
    cluster.run(Span::from_millis(1_000));
    assert_eq!(cluster.nodes[&3].applied, cluster.nodes[&1].applied);
}

/// While a live follower receives a snapshot, no other takes its place, until the log after it has grown too long.
#[test]
fn a_transfer_pins_its_snapshot_up_to_a_bound() {
    let mut cluster = one_behind();
    cluster.cut.clear();
    // The pieces are lost; everything else arrives.
    lose_chunks(&mut cluster, 300);
    assert!(cluster.raft(1).is_snapshot_pinned());
    cluster.propose(1, "y");
    lose_chunks(&mut cluster, 20);
    assert!(!cluster.snapshot(1), "a follower is receiving the current one");
    alloc::sync::Arc::make_mut(&mut cluster.raft(1).node.config).pinned_bytes_max = 0;
    assert!(cluster.snapshot(1));
    cluster.run(Span::from_millis(1_000));
    assert_eq!(cluster.nodes[&3].applied, cluster.nodes[&1].applied);
    assert_eq!(cluster.raft(3).status().snapshot, cluster.raft(1).status().snapshot);
}

/// Node 3 lacks entries and a state. Only its requests arrive, and then nothing.
#[test]
fn requests_pin_a_snapshot_that_is_sent_for_the_log() {
    let mut cluster = one_behind();
    cluster.damage(3).expect("another node leads");
    cluster.cut.clear();
    catch(&mut cluster, |envelope| matches!(envelope.message, Message::SnapshotChunkAnswer(_)));
    let end = cluster.now.plus(Span(2 * cluster.config.election_timeout.0));
    while cluster.now < end {
        cluster.now = cluster.now.plus(Span::from_millis(5));
        let now = cluster.now;
        cluster.raft(1).tick(now);
        cluster.drain(1);
        while let Some(envelope) = cluster.network.pop_front() {
            if envelope.from != member(3) || matches!(envelope.message, Message::SnapshotRequest(_)) {
                cluster.deliver(envelope);
            }
        }
    }
    assert!(cluster.raft(1).is_snapshot_pinned());
    lose_contact(&mut cluster, 3);
    assert!(!cluster.raft(1).is_snapshot_pinned());
}

/// Runs the cluster, and loses all pieces of snapshots.
fn lose_chunks(cluster: &mut Cluster, span: u64) {
    for _ in 0..span / 5 {
        cluster.now = cluster.now.plus(Span::from_millis(5));
        for node in 1..=3 {
            let now = cluster.now;
            cluster.raft(node).tick(now);
            cluster.drain(node);
        }
        while let Some(envelope) = cluster.network.pop_front() {
            if !matches!(envelope.message, Message::SnapshotChunk(_)) {
                cluster.deliver(envelope);
            }
        }
    }
}

/// Node 3 has received a part of the snapshot, and all later pieces are lost.
fn one_that_has_received_a_part() -> Cluster {
    let mut cluster = one_behind();
    alloc::sync::Arc::make_mut(&mut cluster.raft(1).node.config).chunk_bytes_max = 4;
    cluster.cut.clear();
    let answer =
        catch(&mut cluster, |it| matches!(&it.message, Message::SnapshotChunkAnswer(m) if m.received > 0));
    cluster.deliver(answer);
    lose_chunks(&mut cluster, 10);
    cluster
}

#[test]
fn a_transfer_outlasts_a_short_silence_of_its_receiver_but_no_long_one() {
    let mut cluster = one_that_has_received_a_part();
    cluster.cut_off(3);
    cluster.run(Span::from_millis(4_000));
    assert!(cluster.raft(1).is_snapshot_pinned());
    cluster.run(Span::from_millis(1_000));
    assert!(!cluster.raft(1).is_snapshot_pinned());
}

#[test]
fn a_transfer_that_gets_no_further_pins_nothing_in_the_end_though_its_receiver_answers() {
    let mut cluster = one_that_has_received_a_part();
    lose_chunks(&mut cluster, 30_000);
    assert!(cluster.raft(1).is_snapshot_pinned());
    lose_chunks(&mut cluster, 10_000);
    assert!(!cluster.raft(1).is_snapshot_pinned());
}

#[test]
fn what_a_store_had_before_its_start_counts_towards_the_bound_of_a_pin() {
    let mut cluster = one_behind();
    let last = [0; 3].map(|_| cluster.propose(1, "x"))[2].index;
    cluster.settle();
    let leader = cluster.raft(1);
    leader.resume_after(last);
    assert_eq!(leader.applied_since_snapshot(), 3 * 33);
    leader.node.log.evict(last.previous(), 0);
    leader.resume_after(last);
    assert_eq!(leader.applied_since_snapshot(), 2 * 32 + 33);
}

/// Node 3 has just fallen behind, and pins a checkpoint. Another follower's copy of the state neither waits for it nor costs it an entry.
#[test]
fn a_copy_does_not_wait_for_a_pinned_checkpoint_and_cuts_nothing() {
    let mut cluster = Cluster::with_config(&[(0, Vec::new()), (0, Vec::new()), (0, Vec::new())], config());
    cluster.elect_node(1);
    cluster.settle();
    cluster.raft(1).use_checkpoints();
    cluster.cut_off(3);
    let mut offer = |length| {
        cluster.propose(1, "x");
        cluster.settle();
        let (now, last) = (cluster.now, cluster.nodes[&1].applied.last().map(Entry::id).expect("it applies"));
        let configuration = cluster.raft(1).configuration().clone();
        let meta = SnapshotMeta { last, configuration, length, digest: 0 };
        let node = cluster.nodes.get_mut(&1).expect("the leader");
        node.disk.own_snapshots.push((meta.clone(), Bytes::new()));
        let is_taken = node.raft.offer_snapshot(now, meta).is_ok();
        (is_taken, node.raft.status().log_start, node.raft.is_snapshot_pinned())
    };
    assert_eq!(offer(0), (true, Index(2), true));
    assert_eq!(offer(0), (false, Index(2), true), "a checkpoint waits");
    assert_eq!(offer(100), (true, Index(2), true));
    assert_eq!(offer(100), (false, Index(2), true), "a second copy waits");
}

/// A restart of node 3 takes it out of its transfer until its rollback check is over. A checkpoint meanwhile would cost a second copy of the state.
#[test]
fn a_copy_is_kept_while_its_restarted_follower_is_probed() {
    let mut cluster = one_behind();
    cluster.raft(1).use_checkpoints();
    cluster.cut.clear();
    catch(&mut cluster, |envelope| matches!(envelope.message, Message::SnapshotChunkAnswer(_)));
    let boot = Boot(cluster.raft(3).boot().0 + 1);
    let Role::Leader(leader) = &mut cluster.raft(1).role else { panic!("it leads") };
    leader.note_restart(Sender { member: member(3), boot });
    cluster.drain(1);
    let (now, leader) = (cluster.now, cluster.raft(1));
    assert!(!leader.is_snapshot_pinned() && leader.is_snapshot_awaited());
    let copy = leader.node.snapshot.as_deref().expect("it has one").clone();
    let refused = leader.offer_snapshot(now, SnapshotMeta { length: 0, ..copy });
    assert_eq!(refused, Err(Refused::Snapshot("a follower needs the current copy")));
}

/// Node 3 falls silent in its transfer. A copy that is shorter than the log after it is not worth that log.
#[test]
fn a_copy_waits_for_a_silent_follower_only_while_the_log_is_shorter() {
    let mut cluster = one_behind();
    cluster.raft(1).use_checkpoints();
    cluster.cut.clear();
    catch(&mut cluster, |envelope| matches!(envelope.message, Message::SnapshotChunkAnswer(_)));
    lose_contact(&mut cluster, 3);
    assert!(cluster.raft(1).is_snapshot_awaited());
    let length = cluster.raft(1).node.last_copy_bytes();
    while cluster.raft(1).applied_since_snapshot() <= length {
        cluster.propose(1, "x");
        cluster.settle();
    }
    assert!(!cluster.raft(1).is_snapshot_awaited());
}

/// All pieces are there, from an earlier leader, while the disk is slow to read the first: what waits for the disk makes
/// no tick due, or the host would tick without end until it is read.
#[test]
fn what_waits_for_the_disk_waits_for_no_tick() {
    let mut cluster = one_that_reads_a_piece();
    let request = cluster.nodes[&1].loads.front().cloned().expect("the first piece is to be read");
    let Wanted::Chunk { snapshot, .. } = request.wanted else { panic!("{request:?}") };
    let SnapshotMeta { last, digest, length: received, .. } = snapshot;
    let (now, term) = (cluster.now, cluster.raft(1).term());
    let answer = SnapshotChunkAnswer { term, snapshot: last, digest, received, reception: Reception::GoesOn };
    let (to_boot, from_boot) = (cluster.raft(1).boot(), cluster.raft(3).boot());
    let Identity { cluster: id, epoch, member: to } = cluster.raft(1).identity();
    let message = Message::SnapshotChunkAnswer(answer);
    let envelope = Envelope { cluster: id, epoch, from: member(3), from_boot, to, to_boot, message };
    assert_eq!(cluster.raft(1).handle_message(now, envelope), Ok(()));
    for _ in 0..5 {
        cluster.now = cluster.now.plus(Span::from_millis(50));
        let now = cluster.now;
        cluster.raft(1).tick(now);
        cluster.drain(1);
        assert!(cluster.raft(1).is_leader() && cluster.raft(1).next_tick() > Some(now));
    }
    cluster.slow_disks.clear();
    cluster.sync(1, 0);
    cluster.run(Span::from_millis(1_000));
    assert_eq!(cluster.nodes[&3].applied, cluster.nodes[&1].applied);
}

/// What may be sent at once changes while the disk reads: what was read is sent, in as many pieces as that takes, and
/// nothing is read twice.
#[test]
fn a_piece_of_another_length_than_was_asked_for_is_sent() {
    for (read, sent) in [(4, &[4][..]), (10, &[10]), (15, &[10, 5])] {
        let mut cluster = one_that_reads_a_piece();
        let now = cluster.now;
        let node = cluster.nodes.get_mut(&1).expect("it exists");
        let content = &node.disk.snapshot.as_ref().expect("it was taken").1[..read];
        let request = node.loads.pop_front().expect("the first piece is to be read");
        assert!(matches!(request.wanted, Wanted::Chunk { offset: 0, bytes_max: 10, .. }), "{request:?}");
        node.raft.handle_loaded(now, request, Loaded::Chunk(Bytes::copy_from_slice(content)));
        cluster.drain(1);
        let pieces: Vec<SnapshotChunk> = chunks_to(&cluster, 3).into_iter().filter_map(piece).collect();
        assert_eq!(pieces.iter().map(|piece| piece.bytes.len()).collect::<Vec<_>>(), sent);
        let next = &cluster.nodes[&1].loads.front().expect("the next piece is to be read").wanted;
        assert!(matches!(next, Wanted::Chunk { offset, .. } if *offset == read as u64), "{next:?}");
        cluster.slow_disks.clear();
        cluster.sync(1, 0);
        cluster.run(Span::from_millis(1_000));
        assert_eq!(cluster.nodes[&3].applied, cluster.nodes[&1].applied);
    }
}

fn piece(envelope: Envelope) -> Option<SnapshotChunk> {
    match envelope.message {
        Message::SnapshotChunk(piece) => Some(piece),
        _ => None,
    }
}

/// A host that gives nothing, or something else, would be asked without end. That is no sign of a bad disk, and is not told
/// as one.
#[test]
fn a_damaged_disk_and_a_broken_host_stop_the_node_for_different_causes() {
    let table = [
        (Loaded::Damaged, StopReason::Damaged),
        (Loaded::Gone, StopReason::Damaged), // It is the current snapshot, and must be there.
        (Loaded::Chunk(Bytes::new()), StopReason::Host(HostError::LoadedNothing)),
        (Loaded::Entries(Vec::new()), StopReason::Host(HostError::LoadedOtherKind)),
    ];
    for (loaded, cause) in table {
        let mut cluster = one_that_reads_a_piece();
        let (now, node) = (cluster.now, cluster.nodes.get_mut(&1).expect("it exists"));
        let request = node.loads.pop_front().expect("the first piece is to be read");
        node.raft.handle_loaded(now, request, loaded);
        assert_eq!(node.raft.stopped(), Some(&cause));
        node.raft.handle_disk_failed();
        assert_eq!(node.raft.stopped(), Some(&cause), "the first cause is the one that counts");
        assert_eq!(node.raft.poll_action(), None);
    }
}

/// Each restart of a follower makes what was to be read for it outdated. A slow disk gets no request more for that.
#[test]
fn a_slow_disk_is_asked_once_for_each_follower() {
    let mut cluster = one_behind();
    cluster.slow_disks = alloc::vec![1];
    cluster.cut.clear();
    for _ in 0..20 {
        cluster.run(Span::from_millis(200));
        cluster.restart(3);
        assert_eq!(cluster.nodes[&1].loads.len(), 1);
    }
    cluster.slow_disks.clear();
    cluster.sync(1, 0);
    cluster.run(Span::from_millis(1_000));
    assert_eq!(cluster.nodes[&3].applied, cluster.nodes[&1].applied);
}

/// At the boundary of the log the term of the entry before the first is the snapshot's.
#[test]
fn a_follower_that_ends_where_the_log_begins_needs_no_snapshot() {
    let mut cluster = Cluster::with_config(&[(0, Vec::new()), (0, Vec::new()), (0, Vec::new())], config());
    cluster.elect_node(1);
    cluster.propose(1, "x");
    cluster.run(Span::from_millis(100));
    assert!(cluster.snapshot(1));
    assert_eq!(cluster.raft(1).status().log_start, Index(3));
    cluster.restart(3); // Probed at the boundary, from scratch.
    cluster.propose(1, "y");
    cluster.run(Span::from_millis(200));
    assert!(chunks_to(&cluster, 3).is_empty() && cluster.raft(3).status().snapshot == LogId::default());
    assert_eq!(cluster.raft(3).status().commit, Index(3));
}

/// Node 1 leads three, has nothing of its log in memory, and its slow disk is asked for the entries that node 3 lacks.
fn one_that_reads_entries() -> Cluster {
    let tight = Config { cache_bytes_max: 0, ..config() };
    let mut cluster = Cluster::with_config(&[(0, Vec::new()), (0, Vec::new()), (0, Vec::new())], tight);
    cluster.elect_node(1);
    for _ in 0..5 {
        cluster.propose(1, "x");
    }
    cluster.run(Span::from_millis(100));
    assert_eq!(cluster.raft(1).status().log_bytes, 0, "all of it is durable and applied");
    cluster.slow_disks = alloc::vec![1];
    cluster.restart(3);
    let disk = &mut cluster.nodes.get_mut(&3).expect("it exists").disk;
    disk.entries.clear();
    disk.hard_state.abstaining = true;
    cluster.restart(3);
    cluster.run(Span::from_millis(60));
    let request = cluster.nodes[&1].loads.front().expect("a follower needs old entries");
    assert!(matches!(request.wanted, Wanted::Entries { from: Index(1), .. }));
    cluster
}

/// Whatever happens while the disk reads, what it read is sent, and is not asked for again.
#[test]
fn entries_that_are_being_read_are_waited_for() {
    let mut cluster = one_that_reads_entries();
    cluster.run(Span::from_millis(60));
    let (now, node) = (cluster.now, cluster.nodes.get_mut(&1).expect("it exists"));
    assert_eq!(node.loads.len(), 1);
    node.serve_loads(now);
    cluster.drain(1);
    let is_sent = |e: &&Envelope| matches!(&e.message, Message::Append(m) if m.entries.len() == 6);
    assert_eq!(cluster.network.iter().filter(is_sent).count(), 1);
    assert!(cluster.nodes[&1].loads.is_empty());
}

/// What is asked of the disk may be overwritten before it is there: the answer is measured against the log as it is.
#[test]
fn entries_read_back_are_checked_against_the_log() {
    let mut cluster = one_that_reads_entries();
    let request = cluster.nodes[&1].loads.front().cloned().expect("it is asked");
    let other = log_of(&[1, 1]).into_iter().map(|entry| Entry { term: Term(9), ..entry }).collect();
    let now = cluster.now;
    cluster.raft(1).handle_loaded(now, request, Loaded::Entries(other));
    assert_eq!(cluster.raft(1).memory().read_back, 0, "none of them is kept");
    cluster.slow_disks.clear();
    cluster.sync(1, 0);
    cluster.run(Span::from_millis(500));
    assert_eq!(cluster.nodes[&3].applied, cluster.nodes[&1].applied);
}

/// When node 3 refused pieces for lack of room: the waits between, in milliseconds, and forgotten then. Pieces that came together are
/// one try.
fn waits(cluster: &mut Cluster) -> Vec<u64> {
    let mut refused = core::mem::take(&mut cluster.refused_at);
    refused.dedup();
    refused.windows(2).map(|two| two[1].since(two[0]).0 / 1_000).collect()
}

/// A follower without room gets a piece now and then: the leader waits twice as long each time, up to eight election timeouts,
/// whatever snapshots it takes meanwhile. Once the follower has one, the next refusal is the first again.
#[test]
fn a_leader_waits_longer_each_time_that_a_follower_has_no_room() {
    let mut cluster = one_behind();
    cluster.cut.clear();
    cluster.refuses_snapshots = true;
    cluster.run(Span::from_millis(2_000));
    assert_eq!(waits(&mut cluster), [300, 600]);
    assert!(cluster.raft(1).is_leader() && cluster.raft(3).status().snapshot == LogId::default());

    assert!(
        !cluster.raft(1).is_snapshot_pinned(),
        "a follower without room would hold back all later snapshots"
    );
    cluster.cut_off(3);
    cluster.run(Span::from_millis(500));
    cluster.propose(1, "y");
    cluster.settle();
    assert!(cluster.snapshot(1));
    cluster.cut.clear();
    cluster.run(Span::from_millis(12_000));
    assert_eq!(waits(&mut cluster), [2_400; 4], "a newer snapshot needs room too");

    cluster.refuses_snapshots = false;
    cluster.run(Span::from_millis(2_500));
    assert_eq!(cluster.nodes[&3].applied, cluster.nodes[&1].applied);

    lose_contact(&mut cluster, 3);
    cluster.propose(1, "z");
    cluster.settle();
    assert!(cluster.snapshot(1));
    cluster.cut.clear();
    cluster.refuses_snapshots = true;
    cluster.run(Span::from_millis(1_000));
    assert_eq!(waits(&mut cluster), [300, 600]);
}

/// Delivers one message after the other until one comes that is looked for; it is not delivered.
fn catch(cluster: &mut Cluster, is_it: impl Fn(&Envelope) -> bool) -> Envelope {
    for _ in 0..10_000 {
        match cluster.network.pop_front() {
            Some(envelope) if is_it(&envelope) => return envelope,
            Some(envelope) => cluster.deliver(envelope),
            None => {
                cluster.now = cluster.now.plus(Span::from_millis(5));
                let now = cluster.now;
                for node in 1..=3 {
                    cluster.raft(node).tick(now);
                    cluster.drain(node);
                }
            }
        }
    }
    panic!("it never came");
}

/// The follower had no room and began anew, and an answer of its first attempt comes late: it has less than that says, and gets
/// the rest all the same.
#[test]
fn a_late_answer_of_an_earlier_attempt_does_not_leave_a_gap() {
    let mut cluster = one_behind();
    cluster.cut.clear();
    let has = |envelope: &Envelope, least| match &envelope.message {
        Message::SnapshotChunkAnswer(answer) => {
            answer.received >= least && answer.reception == Reception::GoesOn
        }
        _ => false,
    };
    let late = catch(&mut cluster, |envelope| has(envelope, 50));
    cluster.refuses_snapshots = true;
    cluster.run(Span::from_millis(100));
    cluster.refuses_snapshots = false;
    let first = catch(&mut cluster, |envelope| has(envelope, 10));
    cluster.deliver(first);
    cluster.deliver(late);
    cluster.run(Span::from_millis(3_000));
    assert_eq!(cluster.nodes[&3].applied, cluster.nodes[&1].applied);
}

/// The log still knows the term of the last entry that it discarded, but the disk need not have that entry.
#[test]
fn an_entry_that_was_discarded_while_it_was_read_is_no_damage() {
    let mut cluster = one_that_reads_entries();
    let (now, node) = (cluster.now, cluster.nodes.get_mut(&1).expect("it exists"));
    let request = node.loads.pop_front().expect("entry 1 is to be read");
    let trailing_entries = node.raft.status().last.index.0 - 1;
    node.raft.reconfigure(now, Config { trailing_entries, ..config() }).expect("the settings are valid");
    assert!(node.snapshot(now));
    assert_eq!(node.raft.status().log_start, Index(2));
    node.raft.handle_loaded(now, request, Loaded::Gone);
    assert_eq!(node.raft.stopped(), None);
}
