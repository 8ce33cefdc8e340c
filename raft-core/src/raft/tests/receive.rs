//! One follower that receives a snapshot (Raft §7): what it refuses, what waits for the installation, and a disk without room.

use alloc::boxed::Box;
use alloc::vec::Vec;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::cluster::member;
use super::snapshot::config;
use super::solo::{Solo, append, id};
use crate::action::Action;
use crate::error::Violation;
use crate::membership::Configuration;
use crate::message::{Message, Reception, SnapshotChunk, SnapshotChunkAnswer, TimeoutNow};
use crate::snapshot::SnapshotMeta;
use crate::types::{Boot, Index, LogId, Round, Term};

fn snapshot_of(last: LogId, content: &[u8]) -> SnapshotMeta {
    let configuration = Configuration::of_voters((1..=3).map(member));
    SnapshotMeta { last, configuration, length: content.len() as u64, digest: xxh3_64(content) }
}

fn chunk(term: u64, snapshot: &SnapshotMeta, offset: u64, bytes: &[u8]) -> Message {
    Message::SnapshotChunk(SnapshotChunk {
        term: Term(term),
        round: Round(1),
        snapshot: Box::new(snapshot.clone()),
        offset,
        bytes: Bytes::copy_from_slice(bytes),
    })
}

fn answers(sent: &[(u64, Message)]) -> impl Iterator<Item = &SnapshotChunkAnswer> {
    sent.iter().filter_map(|(_, message)| match message {
        Message::SnapshotChunkAnswer(answer) => Some(answer),
        _ => None,
    })
}

fn received(sent: &[(u64, Message)]) -> Option<u64> {
    answers(sent).last().map(|answer| answer.received)
}

fn restarted(sent: &[(u64, Message)]) -> bool {
    answers(sent).any(|answer| answer.reception == Reception::LacksBeginning)
}

/// The leader restarts, or another one takes over, with the same bytes: what has come need not come again.
#[test]
fn another_leader_with_the_same_snapshot_goes_on_with_the_transfer() {
    let mut node = Solo::with_config(3, 1, &[1], config());
    let content = b"0123456789abcdefghij";
    let snapshot = snapshot_of(id(2, 50), content);
    node.hear(2, chunk(2, &snapshot, 0, &content[..10]));
    assert_eq!(received(&node.sent()), Some(10));
    node.hear(3, chunk(3, &snapshot, 0, &content[..10]));
    assert_eq!(received(&node.sent()), Some(10), "the new leader learns where to go on");
    node.hear(3, chunk(3, &snapshot, 10, &content[10..]));
    assert_eq!(node.acknowledged_to(3), Some(50));
}

/// What the follower had of the log is another leader's tale; nothing of it survives the installation.
#[test]
fn an_installed_snapshot_leaves_nothing_of_a_divergent_log() {
    let mut node = Solo::with_config(3, 2, &[1, 1, 1, 2, 2, 2], config());
    let content = b"state";
    let snapshot = snapshot_of(id(3, 4), content);
    node.hear(2, chunk(3, &snapshot, 0, content));
    assert_eq!(node.raft.status().last, id(3, 4));
    assert_eq!((node.raft.id_at(Index(5)), node.raft.id_at(Index(6))), (None, None));
    assert_eq!(node.disk.entries, []);
    assert_eq!(node.acknowledged_to(2), Some(4));
}

/// By Log Matching, a log that holds the snapshot's last entry holds everything before it: nothing is thrown away.
#[test]
fn a_log_that_holds_the_snapshots_last_entry_is_kept() {
    let mut node = Solo::with_config(3, 2, &[1, 1, 1, 2, 2, 2], config());
    let snapshot = snapshot_of(id(2, 4), b"state");
    node.hear(2, chunk(2, &snapshot, 0, b"state"));
    assert_eq!(node.raft.status().last, id(2, 6));
    assert_eq!(node.acknowledged_to(2), Some(4), "and the leader learns of it");
}

/// A late snapshot takes nothing back, and one that contradicts what is committed is a violation.
#[test]
fn a_stale_snapshot_changes_nothing() {
    let mut node = Solo::with_config(3, 2, &[1, 1, 1, 2], config());
    node.hear(2, super::solo::append(2, id(2, 4), &[], 4));
    assert_eq!(node.commit(), 4);
    node.hear(2, chunk(2, &snapshot_of(id(1, 2), b"old"), 0, b"old"));
    assert_eq!((node.commit(), node.raft.status().last), (4, id(2, 4)));
    let other = chunk(2, &snapshot_of(id(2, 3), b"bad"), 0, b"bad");
    let result = node.try_hear(2, other);
    assert_eq!(result, Err(Violation::CommittedConflict { ours: id(1, 3), theirs: id(2, 3) }));
    assert_eq!(node.raft.status().last, id(2, 4));
}

/// The acknowledgement of an installation, and of anything above it, waits until the installation is durable.
#[test]
fn the_acknowledgement_waits_for_the_installation() {
    let mut node = Solo::with_config(3, 1, &[1], config());
    node.stalled = true;
    node.hear(2, super::solo::append(2, id(1, 1), &[], 0));
    node.sync_one();
    node.sent();
    node.hear(2, chunk(2, &snapshot_of(id(2, 50), b"state"), 0, b"state"));
    node.receive_all();
    node.hear(2, super::solo::append(2, id(2, 50), &[2, 2], 52));
    assert_eq!(node.acknowledged_to(2), None);
    let kinds: Vec<_> =
        node.disk.unsynced.iter().map(|p| (p.write.install.is_some(), p.write.append.len())).collect();
    assert_eq!(kinds, [(true, 0), (false, 2)], "an install closes its write");
    node.sync_one();
    assert_eq!(node.acknowledged_to(2), Some(50));
    assert!(
        node.notices.iter().any(|action| matches!(action, Action::Restore(meta) if meta.last == id(2, 50)))
    );
    assert_eq!(node.applied, [], "nothing is applied before the state is restored");
    node.raft.handle_applied(Index(50));
    node.sync_one();
    assert_eq!(node.acknowledged_to(2), Some(52));
    assert_eq!(node.applied.iter().map(|entry| entry.index.0).collect::<Vec<_>>(), [51, 52]);
}

/// Index, length and configuration come from a peer, and the log and the journal count on with them.
#[test]
fn a_snapshot_that_no_log_or_disk_could_hold_is_refused() {
    let honest = snapshot_of(id(2, 50), b"state");
    let beyond_any_log = SnapshotMeta { last: id(2, u64::MAX), ..honest.clone() };
    let beyond_any_disk = SnapshotMeta { length: u64::MAX, ..honest.clone() };
    let configuration = Configuration::of_voters((1..=2_000).map(member));
    let beyond_its_block = SnapshotMeta { configuration, ..honest.clone() };
    let too_large = Violation::SnapshotTooLarge {
        last: beyond_any_disk.last,
        bytes: u64::MAX,
        bytes_max: config().snapshot_bytes_max,
    };
    for (snapshot, violation) in [
        (&beyond_any_log, Violation::MalformedSnapshot(beyond_any_log.last)),
        (&beyond_any_disk, too_large),
        (&beyond_its_block, Violation::MalformedSnapshot(beyond_its_block.last)),
    ] {
        let mut node = Solo::with_config(3, 1, &[1], config());
        let result = node.try_hear(2, chunk(2, snapshot, 0, b"state"));
        assert_eq!(result, Err(violation));
        // It goes on, and takes one that can be.
        node.hear(2, chunk(2, &honest, 0, b"state"));
        assert_eq!(node.raft.status().last, id(2, 50));
    }
}

/// A piece that is not what was sent shows when all have come; the sender is told to begin anew.
#[test]
fn a_wrong_digest_begins_the_transfer_anew() {
    let mut node = Solo::with_config(3, 1, &[1], config());
    let snapshot = snapshot_of(id(2, 50), b"state");
    let result = node.try_hear(2, chunk(2, &snapshot, 0, b"stale"));
    assert_eq!(result, Err(Violation::SnapshotDigest(member(2))));
    let answers = node.sent();
    assert_eq!((received(&answers), restarted(&answers)), (Some(0), true));
    assert_eq!(node.raft.status().last, id(1, 1));
    node.hear(2, chunk(2, &snapshot, 0, b"state"));
    assert_eq!(node.raft.status().last, id(2, 50));
}

/// A snapshot that comes in is written beside everything else: what does not follow from it waits for none of it.
#[test]
fn nothing_waits_for_an_incoming_snapshot_but_its_installation() {
    let mut node = Solo::with_config(3, 1, &[1], config());
    node.stalled = true;
    node.hear(2, super::solo::append(2, id(1, 1), &[], 0));
    node.hear(2, chunk(2, &snapshot_of(id(2, 50), b"state"), 0, b"state"));
    node.hear(2, super::solo::append(2, id(1, 1), &[2], 0));
    node.sync();
    assert_eq!(node.acknowledged_to(2), Some(2), "the log goes on meanwhile");
    assert_eq!((node.pieces.len(), node.raft.status().snapshot), (1, LogId::default()));
    node.receive_all();
    node.drain();
    assert_eq!(node.raft.status().snapshot, id(2, 50));
    assert!(node.disk.unsynced.iter().any(|persist| persist.write.install.is_some()));
}

/// All pieces are here, and the disk has not got them. The leader asks whether the snapshot is installed, until it is.
#[test]
fn a_leader_that_asks_learns_of_the_installation() {
    let snapshot = snapshot_of(id(2, 50), b"state");
    let mut node = Solo::with_config(3, 1, &[1], config());
    node.stalled = true;
    node.hear(2, chunk(2, &snapshot, 0, b"state"));
    node.sync();
    let question = || chunk(2, &snapshot, 5, b"");
    node.hear(2, question());
    let sent = node.sent();
    assert!(answers(&sent).all(|answer| answer.received == 0 && answer.reception == Reception::GoesOn));
    node.receive_all();
    node.drain();
    node.sync();
    assert_eq!(node.acknowledged_to(2), Some(50));
    node.hear(2, question());
    assert_eq!(node.acknowledged_to(2), Some(50), "and again, should the first word be lost");
}

/// Whoever campaigns does so with the log that it asked votes for: what came in is installed once a leader asks.
#[test]
fn nobody_installs_in_the_middle_of_a_campaign() {
    let snapshot = snapshot_of(id(2, 50), b"state");
    let mut node = Solo::with_config(3, 1, &[1], config());
    node.hear(2, super::solo::append(2, id(1, 1), &[], 0));
    node.stalled = true;
    node.hear(2, chunk(2, &snapshot, 0, b"state"));
    node.pre_campaign();
    assert_eq!(node.role(), crate::action::RoleName::PreCandidate);
    node.receive_all();
    assert_eq!(node.raft.status().last, id(1, 1));
    node.hear(2, chunk(2, &snapshot, 5, b""));
    node.sync();
    assert_eq!(node.raft.status().last, id(2, 50));
    assert_eq!(node.acknowledged_to(2), Some(50));
}

/// A disk without room is no failure of the node: it says so, votes and acknowledges on, and takes the snapshot later.
#[test]
fn a_snapshot_without_room_is_refused_and_may_come_later() {
    let snapshot = snapshot_of(id(2, 50), b"state");
    let mut node = Solo::with_config(3, 1, &[1], config());
    node.hear(2, super::solo::append(2, id(1, 1), &[], 0));
    node.stalled = true;
    let receptions = |node: &mut Solo| -> Vec<Reception> {
        answers(&node.sent()).map(|answer| answer.reception).collect()
    };
    node.hear(2, chunk(2, &snapshot, 0, b"sta"));
    receptions(&mut node);
    let transfer = node.pieces.pop_front().expect("a piece").transfer;
    node.raft.handle_no_room(node.now, transfer);
    node.drain();
    assert_eq!(receptions(&mut node), [Reception::NoRoom], "the leader is told at once");
    node.hear(2, chunk(2, &snapshot, 3, b"te"));
    node.hear(2, chunk(2, &snapshot, 0, b"sta"));
    assert!(node.pieces.is_empty() && receptions(&mut node).iter().all(|said| *said == Reception::NoRoom));
    node.hear(2, super::solo::append(2, id(1, 1), &[2], 2));
    node.sync();
    assert_eq!((node.acknowledged_to(2), node.commit()), (Some(2), 2), "the node goes on");

    node.now = node.now.plus(config().election_timeout);
    node.hear(2, chunk(2, &snapshot, 3, b"te"));
    assert_eq!(receptions(&mut node), [Reception::LacksBeginning]);
    node.hear(2, chunk(2, &snapshot, 0, b"state"));
    // What an earlier attempt has to say says nothing of this one.
    node.raft.handle_no_room(node.now, transfer);
    let stale = crate::snapshot::Received { transfer, through: 5, is_whole: true };
    node.raft.handle_received(node.now, stale);
    assert_eq!(node.raft.status().snapshot, LogId::default());
    node.receive_all();
    assert_eq!(node.raft.status().snapshot, id(2, 50));
}

/// Leaders may cut their pieces differently, so pieces may overlap.
#[test]
fn a_piece_behind_a_gap_is_dropped_and_of_one_that_overlaps_the_rest_is_taken() {
    let mut node = Solo::with_config(3, 1, &[1], config());
    let content = b"0123456789abcdefghij";
    let snapshot = snapshot_of(id(2, 50), content);
    for (bytes, held) in [(0..4, 4), (5..7, 4), (2..10, 10), (4..8, 10), (8..18, 18)] {
        node.hear(2, chunk(2, &snapshot, bytes.start as u64, &content[bytes]));
        assert_eq!(received(&node.sent()), Some(held));
    }
    node.hear(2, chunk(2, &snapshot, 18, &content[18..]));
    assert_eq!(node.acknowledged_to(2), Some(50));
}

/// An installation closes its write, so the entries after it come with the next one. A candidate that lost them could be elected with a log
/// that it does not have.
#[test]
fn a_campaign_waits_for_the_entries_after_an_installation() {
    let mut node = Solo::with_config(3, 2, &[1], config());
    node.stalled = true;
    node.hear(2, chunk(2, &snapshot_of(id(2, 50), b"state"), 0, b"state"));
    // The host polls nothing in between.
    node.receive_all();
    for message in [append(2, id(2, 50), &[2, 2], 50), Message::TimeoutNow(TimeoutNow { term: Term(2) })] {
        let envelope = node.envelope(2, Boot(0), message);
        node.raft.handle_message(node.now, envelope).expect("the message is lawful");
    }
    node.drain();
    node.sync_one();
    assert_eq!(node.sent_to(3), []);
    node.sync_one();
    assert_eq!(node.names_to(3), ["RequestVote"]);
}

#[test]
fn a_piece_that_arrives_twice_is_written_once() {
    let mut node = Solo::with_config(3, 2, &[1], config());
    node.stalled = true;
    for _ in 0..2 {
        node.hear(2, chunk(2, &snapshot_of(id(2, 50), b"state"), 0, b"st"));
    }
    assert_eq!(node.pieces.len(), 1);
}

#[test]
fn a_transfer_that_the_log_has_overtaken_frees_its_pieces() {
    let mut node = Solo::with_config(3, 2, &[1], config());
    let snapshot = snapshot_of(id(2, 3), b"state");
    node.stalled = true;
    node.hear(2, chunk(2, &snapshot, 0, b"sta"));
    node.hear(2, chunk(2, &snapshot_of(id(1, 1), b"old"), 0, b"old"));
    assert_eq!(node.raft.memory().incoming, 3, "a late piece of an older snapshot ends nothing");
    node.hear(2, append(2, id(1, 1), &[2, 2], 3));
    node.hear(2, chunk(2, &snapshot, 0, b"st"));
    assert_eq!(node.raft.memory().incoming, 0);
}

/// The founding members are in no entry, so the log of a server that joins may name no member yet.
#[test]
fn a_server_that_joins_learns_the_members_from_the_snapshot_that_replaces_its_state() {
    let mut node = Solo::with_config(0, 1, &[], config());
    node.hear(2, append(1, id(0, 0), &[1; 6], 2));
    node.raft.request_snapshot(node.now).expect("it follows");
    let snapshot = snapshot_of(id(1, 4), b"state");
    node.hear(2, chunk(1, &snapshot, 0, b"state"));
    assert_eq!((node.raft.configuration(), node.raft.status().last), (&snapshot.configuration, id(1, 6)));
}

/// A leader repeats a piece only if the follower says that it lacks one.
#[test]
fn a_follower_answers_an_empty_piece_with_what_it_lacks() {
    let mut node = Solo::with_config(3, 1, &[1], config());
    let snapshot = snapshot_of(id(2, 50), &[7; 30]);
    node.hear(2, chunk(2, &snapshot, 0, &[7; 10]));
    node.sent();
    node.hear(2, chunk(2, &snapshot, 20, b""));
    node.hear(2, chunk(2, &snapshot, 10, b""));
    let told: Vec<_> = answers(&node.sent()).map(|answer| (answer.received, answer.reception)).collect();
    assert_eq!(told, [(10, Reception::LacksBeginning), (10, Reception::GoesOn)]);
}
