//! A replica that starts with an empty store, and a log that is cut behind a checkpoint.

use bytes::Bytes;

use super::cluster::{Disk, identity, member};
use crate::journal::{self, Files, JournalConfig, OnDamage, Recovery};
use crate::membership::Configuration;
use crate::replica::store::{DiskMachine, Mark, Misfit, OnDisk, StoreError, Stored};
use crate::replica::{Replica, ReplicaAction, ReplicaConfig};
use crate::snapshot::{Sink, SnapshotMeta, Source};
use crate::types::{Index, Instant, LogId, Term};
use crate::write::HardState;

struct Empty;

impl DiskMachine for Empty {
    type Command = ();
    type Response = ();
    type Query = ();
    type Answer = ();
    type View = ();

    fn open(&mut self) -> Result<Stored, StoreError> {
        Ok(Stored::default())
    }

    fn apply(&mut self, _: Index, (): ()) -> Result<(), StoreError> {
        Ok(())
    }

    fn commit(&mut self, _: &Mark) -> Result<(), StoreError> {
        Ok(())
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        Ok(())
    }

    fn query(&self, (): ()) -> Result<(), StoreError> {
        Ok(())
    }

    fn freeze(&self) -> Result<(), StoreError> {
        Ok(())
    }

    fn write((): &(), _: &mut dyn Sink) -> Result<(), StoreError> {
        Ok(())
    }

    fn install(&mut self, _: &mut dyn Source, _: &Mark) -> Result<(), StoreError> {
        Ok(())
    }
}

#[test]
fn a_replica_without_its_store_stays_leaderless_for_four_timeouts_before_it_campaigns() {
    let (config, founding) = (ReplicaConfig::default(), Configuration::of_voters([1, 2, 3].map(member)));
    let timeout = config.raft.election_timeout.0;
    let last = LogId { term: Term(1), index: Index(5) };
    let checkpoint = SnapshotMeta { last, configuration: founding.clone(), length: 0, digest: 0 };
    let disk = Disk {
        hard_state: HardState { term: last.term, ..HardState::default() },
        base: last,
        snapshot: Some((checkpoint, Bytes::new())),
        boot: 1,
        ..Disk::default()
    };
    for seed in 0..20 {
        // A pre-vote writes nothing, so an empty journal will do.
        let mut files = Files::new();
        journal::perform(&mut files, &journal::initialise(identity(1), &founding));
        let recovery = Recovery::start(JournalConfig::default(), &files, OnDamage::Refuse);
        let (journal, _) = recovery.expect("it is whole").finish();
        let restored = disk.restored(1, founding.clone());
        let (mut replica, _applier) =
            Replica::detached(config.clone(), journal, restored, OnDisk(Empty), Instant(0), seed)
                .expect("others can repair it");
        assert!(matches!(replica.misfit(), Some(Misfit::Behind { .. })));
        let first = (0..=5 * timeout).step_by(1_000).find(|now| {
            replica.tick(Instant(*now));
            core::iter::from_fn(|| replica.poll_action())
                .any(|action| matches!(action, ReplicaAction::Send(sent) if sent.message.name() == "PreVote"))
        });
        assert!(first.is_some_and(|at| at >= 4 * timeout), "seed {seed}: {first:?}");
    }
}
