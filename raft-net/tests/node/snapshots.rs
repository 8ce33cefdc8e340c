//! Snapshots on real files: the log is let go, a member that was away gets the state, a damaged one is repaired.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use raft_core::replica::StateMachine;
use raft_core::snapshot::{Sink, Source, SourceError};
use raft_core::{Index, NodeId, RoleName};
use raft_net::{Consistency, Node, NodeConfig, NodeStatus, StopReason, directory};
use raft_net_support::nodes::{Cluster, List, STEADY_ELECTION_TIMEOUT};
use raft_net_support::transports::Over;
use rustix::fs::{CWD, FileType, Mode, mknodat};

raft_net_support::over_each_transport!(
    a_member_that_was_away_gets_the_state_and_a_restart_keeps_it,
    #[ignore = "slow; CI runs it"]
    a_member_without_room_for_a_snapshot_goes_on_and_gets_it_later,
    a_transfer_goes_on_in_the_same_file_after_a_restart,
    a_disk_that_never_answers_for_an_incoming_snapshot_stops_the_node,
    a_disk_that_never_answers_a_read_stops_the_node,
    a_damaged_member_abstains_until_its_peers_have_repaired_it,
    a_snapshot_that_cannot_be_written_stops_the_node_and_loses_nothing,
    a_state_machine_that_panics_while_it_is_written_stops_the_node,
);

/// How long a disk may take for one operation.
const STOP_AFTER: Duration = Duration::from_secs(3);

/// A node that takes a snapshot every few commands, and keeps little of the log.
fn frugal(cluster: &Cluster, id: NodeId) -> NodeConfig {
    let mut config = cluster.config(id);
    config.journal.segment_bytes = 16 << 10;
    (config.replica.snapshot_after_bytes, config.replica.snapshot_after_percent) = (16 << 10, 0);
    config.replica.raft.trailing_entries = 8;
    config.replica.raft.cache_bytes_max = 8 << 10;
    config.replica.raft.chunk_bytes_max = 8 << 10;
    config.disk.stop_after = STOP_AFTER;
    config
}

async fn start_frugal(cluster: &mut Cluster, id: NodeId) {
    let node = cluster.launch(frugal(cluster, id), List::default()).await.unwrap();
    cluster.nodes.insert(id, node);
}

/// Three nodes of which the second is down, and needs a snapshot: the leader, that one, and the third.
async fn one_away(over: Over) -> (Cluster, [NodeId; 3]) {
    let mut cluster = Cluster::initialised_over(over, 3);
    for id in all_ids(&cluster) {
        start_frugal(&mut cluster, id).await;
    }
    let leader = cluster.settled().await;
    let [away, other] = cluster.followers(leader)[..] else { panic!("three nodes") };
    write(&cluster.nodes[&leader], 0, 5).await;
    cluster.nodes.remove(&away).unwrap().shutdown().await;
    write(&cluster.nodes[&leader], 5, 200).await;
    wait(&cluster.nodes[&leader], "snapshots", |status| status.raft.log_start.0 > 100).await;
    (cluster, [leader, away, other])
}

fn all_ids(cluster: &Cluster) -> Vec<NodeId> {
    cluster.addresses.keys().copied().collect()
}

async fn write(node: &Node<List>, from: usize, count: usize) {
    for number in from..from + count {
        node.propose(format!("{number}.{}", "x".repeat(1_000))).await.unwrap();
    }
}

/// Waits until a node's status is as wanted.
async fn wait(node: &Node<List>, what: &str, is_so: impl FnMut(&NodeStatus) -> bool) -> NodeStatus {
    let mut status = node.watch_status();
    let waited = tokio::time::timeout(Duration::from_secs(30), status.wait_for(is_so)).await;
    waited.unwrap_or_else(|_| panic!("{what}: within 30 s")).unwrap().clone()
}

async fn a_member_that_was_away_gets_the_state_and_a_restart_keeps_it(over: Over) {
    let mut cluster = Cluster::initialised_over(over, 3);
    for id in all_ids(&cluster) {
        start_frugal(&mut cluster, id).await;
    }
    let leader = cluster.settled().await;
    let away = cluster.followers(leader)[0];
    write(&cluster.nodes[&leader], 0, 5).await;
    cluster.nodes.remove(&away).unwrap().shutdown().await;

    write(&cluster.nodes[&leader], 5, 200).await;
    let is_compacted = |status: &NodeStatus| status.raft.log_start.0 > 100 && status.disk.snapshots > 1;
    wait(&cluster.nodes[&leader], "snapshots", is_compacted).await;
    covered_files_are_removed(&cluster.directory(leader)).await;
    removed_files_are_closed(&cluster.directory(leader)).await;

    start_frugal(&mut cluster, away).await;
    cluster.settled().await;
    let node = &cluster.nodes[&away];
    let installed = wait(node, "an install", |status| status.raft.applied.0 >= 205).await;
    assert!(installed.raft.snapshot.index.0 > 100, "it came as a snapshot: {:?}", installed.raft.snapshot);
    let all = node.query((), Consistency::Linearizable).await.unwrap();
    assert_eq!(all.len(), 205);

    cluster.stop_all().await;
    for id in all_ids(&cluster) {
        start_frugal(&mut cluster, id).await;
    }
    cluster.settled().await;
    for node in cluster.nodes.values() {
        assert_eq!(node.query((), Consistency::Linearizable).await.as_ref(), Ok(&all));
    }
    cluster.stop_all().await;
}

/// A disk that is full when a snapshot comes is no failure: the node answers on, and gets the snapshot once there is room.
async fn a_member_without_room_for_a_snapshot_goes_on_and_gets_it_later(over: Over) {
    let (mut cluster, [leader, away, other]) = one_away(over).await;
    let faults = cluster.faults[&away].clone();
    faults.no_room_for_snapshots(true);
    start_frugal(&mut cluster, away).await;
    let refused = async {
        while faults.refusals() < 2 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), refused).await.expect("the leader tries, and tries again");

    // With the other one gone, the leader's quorum is the node without room.
    let term = cluster.nodes[&leader].status().raft.term;
    cluster.nodes.remove(&other).unwrap().shutdown().await;
    tokio::time::sleep(3 * Duration::from_micros(STEADY_ELECTION_TIMEOUT.0)).await;
    let status = cluster.nodes[&leader].status();
    assert_eq!((status.raft.term, status.raft.role), (term, RoleName::Leader), "it is heard");
    let refusals = faults.refusals();
    assert!(refusals <= 6, "{refusals} attempts: the leader waits longer each time");
    assert_eq!(cluster.nodes[&away].status().raft.snapshot.index, Index(0));

    faults.no_room_for_snapshots(false);
    let installed = wait(&cluster.nodes[&away], "an install", |status| status.raft.applied.0 >= 205).await;
    assert!(installed.raft.snapshot.index.0 > 100, "it came as a snapshot: {:?}", installed.raft.snapshot);
    write(&cluster.nodes[&leader], 205, 1).await;
    cluster.stop_all().await;
}

async fn a_transfer_goes_on_in_the_same_file_after_a_restart(over: Over) {
    let (mut cluster, [_, away, _]) = one_away(over).await;
    let (faults, path) = (cluster.faults[&away].clone(), cluster.directory(away));
    let long_file = || {
        let files = fs::read_dir(&path).unwrap().flatten();
        let snapshots = files.filter(|file| file.file_name().to_string_lossy().starts_with("snapshot-"));
        let mut opened = snapshots.filter_map(|file| fs::File::open(file.path()).ok());
        opened.find(|file| file.metadata().unwrap().len() > 64 << 10)
    };
    let mut config = frugal(&cluster, away);
    config.replica.raft.unsynced_bytes_max = 8 << 10;
    faults.delay_syncs(Duration::from_millis(100));
    let node = cluster.launch(config, List::default()).await.unwrap();
    let begun = async {
        while long_file().is_none() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), begun).await.expect("the transfer begins");
    node.shutdown().await;
    let file = long_file().unwrap();
    let part = file.metadata().unwrap().len();

    faults.delay_syncs(Duration::ZERO);
    start_frugal(&mut cluster, away).await;
    wait(&cluster.nodes[&away], "an install", |status| status.raft.applied.0 >= 205).await;
    assert!(file.metadata().unwrap().len() > part, "it has stayed at {part} bytes");
    assert_eq!(cluster.nodes[&away].query((), Consistency::Linearizable).await.unwrap().len(), 205);
    cluster.stop_all().await;
}

async fn stalled(node: Node<List>) {
    let reason = tokio::time::timeout(Duration::from_secs(30), node.stopped()).await;
    assert_eq!(reason, Ok(StopReason::DiskStalled(STOP_AFTER)));
}

/// Nothing waits for such a disk but the snapshot, so nothing else would notice.
async fn a_disk_that_never_answers_for_an_incoming_snapshot_stops_the_node(over: Over) {
    let (mut cluster, [_, away, _]) = one_away(over).await;
    let faults = cluster.faults[&away].clone();
    faults.hang_incoming_snapshots(true);
    start_frugal(&mut cluster, away).await;
    stalled(cluster.nodes.remove(&away).unwrap()).await;

    // Once the operation has ended after all, the directory is free.
    faults.hang_incoming_snapshots(false);
    let path = cluster.directory(away);
    while directory::is_served(&path).unwrap() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    start_frugal(&mut cluster, away).await;
    wait(&cluster.nodes[&away], "an install", |status| status.raft.applied.0 >= 205).await;
    cluster.stop_all().await;
}

/// The leader reads its snapshot from a pipe that nobody writes to. A member with a good disk takes over.
async fn a_disk_that_never_answers_a_read_stops_the_node(over: Over) {
    let (mut cluster, [leader, away, _]) = one_away(over).await;
    // With less than a snapshot's worth of commands after the last snapshot, no other one is under way.
    let is_last = |status: &NodeStatus| {
        status.raft.applied.0 > 205 && status.raft.applied.0 - status.raft.snapshot.index.0 < 16
    };
    // A snapshot that was slow to write leaves more behind, and the next one may need further commands.
    for number in 205.. {
        let mut status = cluster.nodes[&leader].watch_status();
        if tokio::time::timeout(Duration::from_secs(1), status.wait_for(is_last)).await.is_ok() {
            break;
        }
        assert!(number < 235, "the last snapshot: within 30 s");
        write(&cluster.nodes[&leader], number, 1).await;
    }
    let snapshot = snapshots(&cluster, leader).pop().unwrap();
    let pipe = cluster.root.path().join("pipe");
    mknodat(CWD, &pipe, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0).unwrap();
    fs::rename(&pipe, &snapshot).unwrap();

    start_frugal(&mut cluster, away).await;
    stalled(cluster.nodes.remove(&leader).unwrap()).await;
    wait(&cluster.nodes[&away], "an install", |status| status.raft.applied.0 >= 205).await;
    // Whoever opens the other end lets the thread go.
    drop(fs::File::options().write(true).open(&snapshot).unwrap());
    cluster.stop_all().await;
}

/// The status shows the shorter log at once. Its files go when the disk has written that.
async fn covered_files_are_removed(directory: &Path) {
    let deadline = tokio::time::Instant::now() + Duration::from_secs(30);
    loop {
        let files = fs::read_dir(directory).unwrap().map(Result::unwrap);
        let names: Vec<_> = files.map(|entry| entry.file_name().into_string().unwrap()).collect();
        let count = |prefix: &str| names.iter().filter(|name| name.starts_with(prefix)).count();
        if count("snapshot-") <= 2 && count("segment-") <= 5 {
            return;
        }
        assert!(tokio::time::Instant::now() < deadline, "what is covered is removed: {names:?}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// A file that is open takes its room on the disk, removed or not.
async fn removed_files_are_closed(directory: &Path) {
    let is_held =
        |file: PathBuf| file.starts_with(directory) && file.to_string_lossy().ends_with("(deleted)");
    let closed = async {
        while open_files().any(is_held) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), closed).await.expect("their room is free within 30 s");
}

/// The files that this process has open, as far as the system tells.
fn open_files() -> impl Iterator<Item = PathBuf> {
    let links = fs::read_dir("/proc/self/fd").into_iter().flatten().filter_map(Result::ok);
    links.filter_map(|link| fs::read_link(link.path()).ok())
}

/// The files of a node's snapshots, the current one last.
fn snapshots(cluster: &Cluster, id: NodeId) -> Vec<PathBuf> {
    let files = fs::read_dir(cluster.directory(id)).unwrap().map(|entry| entry.unwrap().path());
    let mut snapshots: Vec<_> = files.filter(|path| path.to_string_lossy().contains("snapshot-")).collect();
    snapshots.sort_unstable();
    snapshots
}

async fn a_damaged_member_abstains_until_its_peers_have_repaired_it(over: Over) {
    let mut cluster = Cluster::initialised_over(over, 3);
    for id in all_ids(&cluster) {
        start_frugal(&mut cluster, id).await;
    }
    let leader = cluster.settled().await;
    write(&cluster.nodes[&leader], 0, 40).await;
    let damaged = cluster.followers(leader)[0];
    let is_done = |status: &NodeStatus| status.raft.applied.0 > 40 && status.raft.snapshot.index.0 > 0;
    wait(&cluster.nodes[&damaged], "the last write and a snapshot", is_done).await;
    cluster.stop_all().await;

    for path in snapshots(&cluster, damaged) {
        let mut bytes = fs::read(&path).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 0x40;
        fs::write(path, bytes).unwrap();
    }

    // Alone it waits: it neither votes nor campaigns, and says so.
    start_frugal(&mut cluster, damaged).await;
    assert!(cluster.nodes[&damaged].status().raft.abstaining);
    for id in all_ids(&cluster).into_iter().filter(|id| *id != damaged) {
        start_frugal(&mut cluster, id).await;
    }
    let leader = cluster.settled().await;
    assert_ne!(leader, damaged);
    let node = &cluster.nodes[&damaged];
    wait(node, "repaired", |status| !status.raft.abstaining && status.raft.applied.0 > 40).await;
    assert_eq!(node.query((), Consistency::Stale).await.unwrap().len(), 40);
    cluster.stop_all().await;
}

async fn a_snapshot_that_cannot_be_written_stops_the_node_and_loses_nothing(over: Over) {
    let mut cluster = Cluster::initialised_over(over, 1);
    let (id, faults) = (NodeId(1), cluster.faults[&NodeId(1)].clone());
    start_frugal(&mut cluster, id).await;
    cluster.settled().await;
    let node = cluster.nodes.remove(&id).unwrap();
    write(&node, 0, 10).await;
    faults.fail_creations();
    let mut acknowledged = 10;
    while node.propose(format!("{acknowledged}")).await.is_ok() {
        acknowledged += 1;
        assert!(acknowledged < 20_000, "a snapshot or a segment is due long before");
    }
    let reason = node.stopped().await.to_string();
    assert!(reason.contains("can't create"), "{reason}");
    assert_eq!((faults.failures(), faults.tried_after_failure()), (1, 0));

    cluster.faults.insert(id, Default::default());
    start_frugal(&mut cluster, id).await;
    cluster.settled().await;
    let all = cluster.nodes[&id].query((), Consistency::Linearizable).await.unwrap();
    assert!(all.len() >= acknowledged, "{} of {acknowledged}", all.len());
}

/// Can't be written down.
#[derive(Clone, Debug)]
struct Unwritable;

impl StateMachine for Unwritable {
    type Command = String;
    type Response = ();
    type Query = ();
    type Answer = ();
    type Image = ();
    /// Otherwise the trial at the start would meet the panic.
    const READ_BACK_BYTES_MAX: u64 = 0;

    fn apply(&mut self, _: Index, _: String) {}

    fn query(&self, (): ()) {}

    fn freeze(&self) {}

    fn write((): &(), _: &mut dyn Sink) {
        panic!("a state machine with a bug, for a test");
    }

    fn restore(_: &mut dyn Source) -> Result<Unwritable, SourceError> {
        Ok(Unwritable)
    }
}

async fn a_state_machine_that_panics_while_it_is_written_stops_the_node(over: Over) {
    let cluster = Cluster::initialised_over(over, 1);
    let mut config = cluster.config(NodeId(1));
    config.replica.snapshot_after_bytes = 1_000;
    let node = cluster.launch(config, Unwritable).await.unwrap();
    let is_leading = |status: &NodeStatus| status.raft.leader.is_some();
    node.watch_status().wait_for(is_leading).await.unwrap();
    let mut proposed = 0;
    while node.propose("x".repeat(500)).await.is_ok() {
        proposed += 1;
        assert!(proposed < 10_000, "it goes on without snapshots");
    }
    let reason = tokio::time::timeout(Duration::from_secs(30), node.stopped()).await.unwrap();
    assert_eq!(reason, StopReason::Broken);
}
