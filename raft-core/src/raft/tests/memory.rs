//! What a node keeps in memory has bounds, whatever its state machine, its disk and its peers do.

use alloc::vec::Vec;

use super::cluster::steady;
use super::solo::{Solo, acknowledgement, append, id};
use crate::action::Action;
use crate::config::Config;
use crate::load::{Loaded, Wanted};
use crate::types::Index;

/// Answers the read requests from the disk, until none is left.
fn load_all(node: &mut Solo) {
    while let Some(place) = node.notices.iter().position(|notice| matches!(notice, Action::Load(_))) {
        let Action::Load(request) = node.notices.remove(place) else { unreachable!() };
        let Wanted::Entries { from, through, .. } = &request.wanted else { panic!("no snapshot is wanted") };
        let is_wanted = |entry: &&crate::entry::Entry| (*from..=*through).contains(&entry.index);
        let entries: Vec<_> = node.disk.entries.iter().filter(is_wanted).take(3).cloned().collect();
        node.raft.handle_loaded(node.now, request, Loaded::Entries(entries));
        node.drain();
    }
}

/// A state machine that stands still, as while it is restored, does not have the rest of the log wait for it in memory. What
/// was let go is read back, in order, once.
#[test]
fn a_log_that_waits_to_be_applied_is_bounded() {
    // A command here has 3 bytes and more, and 32 of allowance.
    let config = Config { cache_bytes_max: 200, apply_bytes_max: 100, ..steady() };
    let mut node = Solo::with_config(3, 3, &[], config);
    node.lazy = true;
    for previous in 0..100 {
        node.hear(2, append(3, id(if previous == 0 { 0 } else { 3 }, previous), &[3], previous));
        assert!(node.raft.memory().log <= 300 + 40, "{:?}", node.raft.memory());
    }
    assert_eq!(node.applied(), [1, 2, 3], "the third was handed out when there was room for a part of it");
    node.lazy = false;
    node.raft.handle_applied(Index(3));
    node.drain();
    load_all(&mut node);
    assert_eq!(node.applied(), (1..=99).collect::<Vec<u64>>());
}

/// A follower that gets a long log before anything is known to be committed keeps a bounded part of it in memory. It applies all
/// of it once it is committed.
#[test]
fn a_log_without_a_known_commit_index_is_bounded() {
    let config = Config { cache_bytes_max: 0, apply_bytes_max: 100, uncommitted_bytes_max: 200, ..steady() };
    let mut node = Solo::with_config(3, 3, &[], config);
    for previous in 0..100 {
        node.hear(2, append(3, id(if previous == 0 { 0 } else { 3 }, previous), &[3], 0));
        assert!(node.raft.memory().log <= 300 + 40, "{:?}", node.raft.memory());
    }
    node.hear(2, append(3, id(3, 100), &[], 100));
    load_all(&mut node);
    assert_eq!(node.applied(), (1..=100).collect::<Vec<u64>>());
}

/// Each part is counted where it is.
#[test]
fn what_is_not_durable_is_counted_and_an_early_append_is_not_kept() {
    let mut node = Solo::new(3, 3, &[]);
    node.stalled = true;
    node.hear(2, append(3, id(0, 0), &[3, 3], 0));
    node.hear(2, append(3, id(3, 3), &[3], 0));
    let memory = node.raft.memory();
    assert_eq!((memory.log, memory.unsynced), (70, 70));
    assert_eq!(memory.total(), 140);
    node.sync();
    assert_eq!(node.raft.memory().unsynced, 0);
}

#[test]
fn entries_that_a_follower_acknowledges_while_they_are_read_back_are_freed() {
    let mut node = Solo::leader_with_config(3, 2, &[1; 10], Config { cache_bytes_max: 1, ..steady() });
    node.hear(3, acknowledgement(2, 1, 11));
    load_all(&mut node);
    node.hear(2, acknowledgement(2, 1, 2));
    assert!(node.notices.iter().any(|notice| matches!(notice, Action::Load(_))));
    node.hear(2, acknowledgement(2, 1, 11));
    load_all(&mut node);
    assert_eq!(node.raft.memory().read_back, 0);
}

#[test]
fn the_log_keeps_the_block_of_a_decoded_append_only_with_all_its_commands() {
    use crate::{Payload, wire};
    let mut node = Solo::new(3, 3, &[]);
    for terms in [&[3, 3][..], &[3, 3, 3, 3]] {
        let envelope = node.envelope(2, crate::Boot(0), append(3, id(0, 0), terms, 0));
        let decoded = wire::from_bytes(&wire::to_bytes(&envelope)).expect("it was encoded here");
        let crate::message::Message::Append(sent) = decoded.message.clone() else { unreachable!() };
        node.receive(decoded).expect("the append fits");
        let place = |entry: &crate::Entry| {
            if let Payload::Command(bytes) = &entry.payload { bytes.as_ptr_range() } else { unreachable!() }
        };
        assert_eq!(place(&sent.entries[0]).end, place(&sent.entries[1]).start);
        assert!(node.raft.entries(Index(1)).eq(&sent.entries));
        let shared = node.raft.entries(Index(1)).zip(&sent.entries).filter(|(a, b)| place(a) == place(b));
        assert_eq!(shared.count(), if terms.len() == 2 { 2 } else { 0 });
    }
}
