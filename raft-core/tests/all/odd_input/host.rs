//! One member of three, with its files. The test speaks for member 2.

use raft_core::journal::{self, Directory, Files, JournalConfig, OnDamage, Recovery};
use raft_core::message::{Append, Envelope, Message, SnapshotChunk};
use raft_core::replica::store::{Mark, Store, StoreError, Stored};
use raft_core::replica::{Now, Replica, ReplicaAction, ReplicaConfig, StateMachine};
use raft_core::snapshot::{Sink, SnapshotMeta, Source, SourceError};
use raft_core::*;
use xxhash_rust::xxh3::xxh3_64;

pub(super) const NOW: Instant = Instant(0);
/// A segment has four batches, and a start leaves all entries on the disk.
pub(super) const JOURNAL: JournalConfig =
    JournalConfig { segment_bytes: 3_072, batch_bytes_max: 1_000, recovered_bytes_max: 1 };

/// A state without content. With notes, it is in a store.
pub(super) struct Empty(pub(super) Option<Stored>);

#[rustfmt::skip]
impl StateMachine for Empty {
    type Command = ();
    type Response = ();
    type Query = ();
    type Answer = ();
    type Image = ();
    fn apply(&mut self, _: Index, (): ()) {}
    fn query(&self, (): ()) {}
    fn freeze(&self) {}
    fn write((): &(), _: &mut dyn Sink) {}
    fn restore(_: &mut dyn Source) -> Result<Empty, SourceError> { Ok(Empty(None)) }
    fn store(&mut self) -> Option<&mut dyn Store<Empty>> { Some(self.0.as_mut()?) }
}

#[rustfmt::skip]
impl Store<Empty> for Stored {
    fn open(&mut self) -> Result<Stored, StoreError> { Ok(self.clone()) }
    fn advance(&mut self, _: Now) -> Result<(), StoreError> { Ok(()) }
    fn apply(&mut self, _: Index, (): ()) -> Result<(), StoreError> { Ok(()) }
    fn commit(&mut self, _: &Mark) -> Result<(), StoreError> { Ok(()) }
    fn sync(&mut self) -> Result<(), StoreError> { Ok(()) }
    fn query(&mut self, (): ()) -> Result<(), StoreError> { Ok(()) }
    fn freeze(&mut self) -> Result<(), StoreError> { Ok(()) }
    fn install(&mut self, _: &mut dyn Source, _: &Mark) -> Result<(), StoreError> { Ok(()) }
}

pub(super) fn member(id: u64) -> Member {
    Member { id: NodeId(id), incarnation: Incarnation(1) }
}

pub(super) fn voters() -> Configuration {
    Configuration::of_voters((1..=3).map(member))
}

pub(super) fn perform(files: &mut Files, op: journal::DiskOp) -> Result<(), String> {
    journal::perform(files, &[op]);
    Ok(())
}

pub(super) fn recover(files: &mut Files) -> Result<(journal::Journal, Restored), RestoreError> {
    let recovery = Recovery::start(JOURNAL, files, OnDamage::Abstain)?;
    journal::perform(files, recovery.ops());
    Ok(recovery.finish())
}

pub(super) struct Host {
    pub(super) files: Files,
    pub(super) replica: Replica<Empty>,
}

impl Host {
    pub(super) fn new() -> Host {
        let identity = Identity { cluster: ClusterId(1), epoch: Epoch(0), member: member(1) };
        let mut files = Files::new();
        journal::perform(&mut files, &journal::initialise(identity, &voters()));
        Host::start(files).expect("the directory is new")
    }

    pub(super) fn start(mut files: Files) -> Result<Host, RestoreError> {
        let ((journal, disk), mut config) = (recover(&mut files)?, ReplicaConfig::default());
        config.raft.recall_timeout = Span(0);
        Ok(Host { files, replica: Replica::new(config, journal, disk, Empty(None), NOW, 1)? })
    }

    pub(super) fn drain(&mut self) {
        let Host { files, replica } = self;
        for _ in 0..1_000 {
            let mut read = |file: &str, offset, bytes| files.read(file, offset, bytes);
            match replica.poll_action() {
                None => return,
                Some(ReplicaAction::Disk(batch)) => {
                    journal::perform(files, &batch.ops);
                    replica.handle_batch_done(NOW);
                }
                Some(ReplicaAction::Receive(job)) => {
                    journal::perform(files, &job.ops);
                    replica.handle_receive_done(NOW);
                }
                Some(ReplicaAction::TakeSnapshot(job)) => {
                    let written = job.write(&mut |op| perform(files, op)).expect("there is room");
                    replica.handle_snapshot_written(NOW, &written);
                }
                Some(ReplicaAction::RestoreSnapshot(job)) => {
                    replica.handle_restored(NOW, &job, job.read(&mut read))
                }
                Some(ReplicaAction::Load(job)) => replica.handle_loaded(NOW, job.run(&mut read)),
                Some(_) => {}
            }
        }
        panic!("the actions do not end");
    }

    pub(super) fn hear(&mut self, message: Message) {
        let (cluster, epoch, from, to) = (ClusterId(1), Epoch(0), member(2), member(1));
        let (from_boot, to_boot) = (Boot(1), self.replica.raft().boot());
        let envelope = Envelope { cluster, epoch, from, from_boot, to, to_boot, message };
        // To a node with odd files, a right message may be a violation.
        let _ = self.replica.handle_message(NOW, envelope);
        self.drain();
    }

    /// The leader sends the next entry, and commits the one before it.
    pub(super) fn append(&mut self, term: Term, payload: Payload) {
        let previous = self.replica.status().last;
        let entries = vec![Entry { term, index: previous.index.next(), payload }].into();
        self.hear(Message::Append(Append {
            term,
            round: Round(1),
            previous,
            entries,
            commit: previous.index,
        }));
    }

    /// The leader sends the first pieces of a snapshot with this table of sessions. It has three.
    pub(super) fn install(&mut self, term: Term, index: u64, table: &[u8], pieces: usize) {
        let bytes = [&(table.len() as u64).to_le_bytes(), table, &[0; 8_200]].concat();
        let (last, length) = (LogId { term, index: Index(index) }, bytes.len() as u64);
        let snapshot = SnapshotMeta { last, configuration: voters(), length, digest: xxh3_64(&bytes) };
        for (offset, piece) in (0..).step_by(4_096).zip(bytes.chunks(4_096)).take(pieces) {
            let (round, snapshot, bytes) = (Round(1), snapshot.clone().into(), piece.to_vec().into());
            self.hear(Message::SnapshotChunk(SnapshotChunk { term, round, snapshot, offset, bytes }));
        }
    }
}
