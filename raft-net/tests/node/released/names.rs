//! Names and paths of b2acc02 that were renamed or moved.
#![allow(deprecated, reason = "a program of that time")]

use std::any::TypeId;

use raft_core::journal::{Files, JournalConfig, OnDamage, Recovery, initialise, perform};
use raft_net::directory::{self, FoundingRecord};

macro_rules! assert_same {
    ($($old:ty = $new:ty;)*) => { $(assert_eq!(TypeId::of::<$old>(), TypeId::of::<$new>());)* };
}

#[test]
fn old_paths_name_the_same_types() {
    assert_same! {
        raft_core::Envelope = raft_core::message::Envelope;
        raft_core::Message = raft_core::message::Message;
        raft_core::Chunk = raft_core::snapshot::Chunk;
        raft_core::Discard = raft_core::snapshot::Discard;
        raft_core::SnapshotMeta = raft_core::snapshot::SnapshotMeta;
        raft_core::action::Action = raft_core::Action;
        raft_core::config::Config = raft_core::Config;
        raft_core::entry::Entry = raft_core::Entry;
        raft_core::error::Refused = raft_core::Refused;
        raft_core::load::Loaded = raft_core::Loaded;
        raft_core::membership::Configuration = raft_core::Configuration;
        raft_core::raft::Raft = raft_core::Raft;
        raft_core::types::NodeId = raft_core::NodeId;
        raft_core::write::Persist = raft_core::Persist;
        raft_core::replica::snapshots::LoadJob = raft_core::replica::LoadJob;
    }
}

#[test]
fn old_functions_do_what_they_did() {
    let root = tempfile::tempdir().unwrap();
    let record = directory::mint(root.path(), raft_core::NodeId(1)).unwrap();
    let (member, founding) = (record.member, FoundingRecord::new(vec![record]).unwrap());
    directory::found(root.path(), &founding).unwrap();
    assert_eq!(directory::founding_record(root.path()).unwrap(), founding);

    let identity = raft_core::Identity { cluster: founding.cluster, epoch: founding.epoch, member };
    let mut files = Files::new();
    perform(&mut files, &initialise(identity, &raft_core::Configuration::of_voters([member])));
    let (_, restored) = Recovery::start(JournalConfig::default(), &files, OnDamage::Refuse).unwrap().finish();
    assert_eq!(restored.runs(), restored.term_starts());
    let raft =
        raft_core::Raft::new(raft_core::Config::default(), restored, raft_core::Instant(0), 1).unwrap();
    assert_eq!((raft.is_stopped(), raft.term_count()), (false, 0));

    let entries = [raft_core::Entry {
        term: raft_core::Term(1),
        index: raft_core::Index(1),
        payload: raft_core::Payload::Noop,
    }];
    assert_eq!(raft_core::entry::entries_size(&entries), raft_core::entry::ENTRY_OVERHEAD_BYTES);
    assert_eq!(raft_core::entry::last_id(raft_core::LogId::default(), &entries), entries[0].id());
}

/// This test fails by not compiling.
#[test]
fn futures_that_were_sync_stay_so() {
    fn is_sync(_: impl Send + Sync) {}
    let _ = |config, node: &raft_net::Node<raft_net_support::nodes::List>| {
        is_sync(raft_net::Node::start(config, raft_net_support::nodes::List::default()));
        is_sync(node.stopped());
        is_sync(node.leaders().next());
    };
}
