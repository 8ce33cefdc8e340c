//! Server 1 of three voters. The test speaks for server 2, which leads.

use raft_core::journal::{Files, JournalConfig, OnDamage};
use raft_core::message::{Append, Message, SnapshotChunk};
use raft_core::replica::{ReplicaConfig, StateMachine};
use raft_core::snapshot::SnapshotMeta;
use raft_core::{Entry, Epoch, Index, LogId, Payload, RestoreError, Round, Span, Term};
use xxhash_rust::xxh3::xxh3_64;

use crate::cluster::recordings::Appender;
use crate::cluster::{Cluster, Counter, directory, member, voters};

/// A segment has four batches, and a start leaves all entries on the disk.
pub(super) const JOURNAL: JournalConfig =
    JournalConfig { segment_bytes: 3_072, batch_bytes_max: 1_000, recovered_bytes_max: 1 };

pub(super) fn new_follower() -> Cluster {
    start(directory(member(1), Epoch(0), &voters(3))).expect("the directory is new")
}

pub(super) fn start(files: Files) -> Result<Cluster, RestoreError> {
    let mut cluster: Cluster = Cluster::empty(ReplicaConfig::default());
    cluster.config.raft.recall_timeout = Span(0);
    (cluster.journal, cluster.on_damage) = (JOURNAL, OnDamage::Abstain);
    // To a node with odd files, a correct message may be a violation.
    cluster.hosts.tolerates = Some(|_| true);
    cluster.disks.insert(1, files);
    cluster.try_start(1).map(|()| cluster)
}

pub(super) fn hear(cluster: &mut Cluster, message: Message) {
    _ = cluster.receive_from(2, message);
}

/// The leader sends the next entry, and commits the one before it.
pub(super) fn append(cluster: &mut Cluster, term: Term, payload: Payload) {
    let previous = cluster.at(1).status().last;
    let entries = vec![Entry { term, index: previous.index.next(), payload }].into();
    hear(
        cluster,
        Message::Append(Append { term, round: Round(1), previous, entries, commit: previous.index }),
    );
}

/// The leader sends the first chunks of a snapshot with this session table. The snapshot has three chunks.
pub(super) fn install(cluster: &mut Cluster, term: Term, index: u64, table: &[u8], chunks: usize) {
    let mut bytes = [&(table.len() as u64).to_le_bytes(), table].concat();
    Counter::write(&Counter { padding_kib: 8, ..Counter::default() }, &mut Appender(&mut bytes));
    let (last, length) = (LogId { term, index: Index(index) }, bytes.len() as u64);
    let snapshot = SnapshotMeta { last, configuration: voters(3), length, digest: xxh3_64(&bytes) };
    for (offset, chunk) in (0..).step_by(4_096).zip(bytes.chunks(4_096)).take(chunks) {
        let (round, snapshot, bytes) = (Round(1), snapshot.clone().into(), chunk.to_vec().into());
        hear(cluster, Message::SnapshotChunk(SnapshotChunk { term, round, snapshot, offset, bytes }));
    }
}
