//! The ways back of `docs/how-to/operations.md`, and the errors that lead to them.

mod site;
mod stopped;

use std::assert_matches;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use raft_core::journal::OnDamage;
use raft_core::{LogId, Term};
use raft_net::secure::ClusterSecret;
use raft_net::{
    BackupError, ClientError, Consistency, DirectoryError, FeedError, Freshness, Index, NodeConfig, NodeId,
    ProposeError, SessionRequest, Time, directory,
};
use site::{Diary, InMemory, InRedb, ONE, Site};

#[derive(Clone, Copy, PartialEq, Eq)]
enum From {
    Backup,
    Copy,
    DamagedSurvivor,
}

/// One test for each cell.
macro_rules! table {
    ($($name:ident: $voters:literal, $state:ty, $from:ident;)*) => {
        $(#[tokio::test] async fn $name() { goes_back::<$state>($voters, From::$from).await; })*
    };
}

table! {
    one_voter_in_memory_from_a_backup: 1, InMemory, Backup;
    one_voter_in_memory_from_a_copy: 1, InMemory, Copy;
    one_voter_in_memory_from_its_damaged_directory: 1, InMemory, DamagedSurvivor;
    one_voter_on_disk_from_a_backup: 1, InRedb, Backup;
    one_voter_on_disk_from_a_copy: 1, InRedb, Copy;
    one_voter_on_disk_from_its_damaged_directory: 1, InRedb, DamagedSurvivor;
    three_voters_in_memory_from_a_backup: 3, InMemory, Backup;
    three_voters_in_memory_from_a_copy: 3, InMemory, Copy;
    three_voters_in_memory_from_a_damaged_survivor: 3, InMemory, DamagedSurvivor;
    three_voters_on_disk_from_a_backup: 3, InRedb, Backup;
    three_voters_on_disk_from_a_copy: 3, InRedb, Copy;
    three_voters_on_disk_from_a_damaged_survivor: 3, InRedb, DamagedSurvivor;
}

async fn goes_back<S: Diary>(voters: u64, from: From) {
    let began = Instant::now();
    let mut site = Site::<S>::lived_in(voters).await;
    let (kept_session, mut kept) = (site.nodes[&ONE].open_session().await.unwrap(), site.lines.len());
    match from {
        From::Backup => {
            let node = &site.nodes[&NodeId(voters)];
            node.back_up(site.path("backup"), Consistency::Linearizable).await.unwrap();
        }
        From::Copy => site.take_copy().await,
        From::DamagedSurvivor => {}
    }
    site.write("lost-1").await;
    let lost_session = site.nodes[&ONE].open_session().await.unwrap();
    tokio::time::sleep(Duration::from_millis(200)).await;
    let lost = site.write("lost-2").await;
    site.stop_all().await;

    match from {
        From::Backup => site.wipe(),
        From::Copy => {
            site.put_directory_back();
            site.put_store_back();
        }
        From::DamagedSurvivor => {
            // The snapshot covers the first line, and the record that names the snapshot comes after it. A store has all lines.
            ["early-0-", "lost-1"].into_iter().for_each(|line| site.damage(line));
            kept = if S::HAS_STORE { site.lines.len() } else { kept };
        }
    }
    repeat_on_a_full_disk(&site, |config| match from {
        From::Backup => {
            directory::restore(config, site.state(ONE), File::open(site.path("backup")).unwrap()).map(|_| ())
        }
        From::Copy | From::DamagedSurvivor => {
            directory::plan_forced_bootstrap(config, site.state(ONE))?.perform(began.elapsed())
        }
    });

    site.lines.truncate(kept);
    site.start(ONE).await;
    site.check_lines(ONE).await;
    let new = site.write("new").await;
    assert!(new.index > lost.index && new.index < Index(1 << 53), "{new:?} after {lost:?}");
    assert!(new.time >= lost.time, "{new:?} after {lost:?}");
    let node = &site.nodes[&ONE];
    assert!(node.open_session().await.unwrap() > lost_session);
    for session in [kept_session, lost_session] {
        let request = SessionRequest { session, sequence: 1, unanswered: 1 };
        assert_eq!(node.propose_in(request, "old".to_owned()).await, Err(ProposeError::Expired));
    }
    let request = SessionRequest { session: node.open_session().await.unwrap(), sequence: 1, unanswered: 1 };
    node.propose_in(request, "once".to_owned()).await.unwrap();
    site.lines.push("once".to_owned());
    site.stop_all().await;

    // A store or a snapshot remembers the skipped indexes, and a store or the log remembers the command.
    site.start(ONE).await;
    site.check_lines(ONE).await;
    let node = &site.nodes[&ONE];
    assert_eq!(node.propose_in(request, "other".to_owned()).await, Err(ProposeError::Reused));
    let is_lost = async |index| match node.client().read((), Freshness::After(index)).await {
        Err(ClientError::Lost { .. }) => true,
        result => result.map(|_| false).unwrap(),
    };
    assert_eq!(is_lost(lost.index).await, !site.lines.iter().any(|line| line.starts_with("lost-2")));
    assert!(!is_lost(Index(2)).await && !is_lost(new.index).await);
    assert_matches!(node.feed(lost.index).next().await, Err(FeedError::Gone { .. }));
    site.check_growth().await;
    site.stop_all().await;
}

/// The disk is full at an ever later operation, until an attempt succeeds. In between, no node starts from the directory.
fn repeat_on_a_full_disk<S: Diary>(
    site: &Site<S>,
    attempt: impl Fn(&NodeConfig) -> Result<(), DirectoryError>,
) {
    for number in (4..400).step_by(7) {
        let config = site.config(ONE);
        config.disk.faults.fail_at(number, true);
        let Err(error) = attempt(&config) else { return assert!(number > 4) };
        assert_eq!(config.disk.faults.failures(), 1, "{error}");
        match directory::verify(&config.directory, &config.journal, OnDamage::Abstain) {
            Err(refusal) => assert!(refusal.to_string().contains("has not ended; repeat it"), "{refusal}"),
            // Only the sync after the removal of the mark has failed.
            Ok(found) => return assert!(found.restored.base().index > Index(1 << 32), "{error}"),
        }
    }
    panic!("no attempt succeeds");
}

#[tokio::test]
async fn a_damaged_only_voter_follows_the_advice_of_its_start() {
    let mut site = Site::<InMemory>::lived_in(1).await;
    site.stop_all().await;
    site.damage("tail-1");
    assert!(site.refusal().await.contains("directory::plan_forced_bootstrap"));
    site.recover();
    site.lines.truncate(site.lines.len() - 2);
    site.start(ONE).await;
    site.check_lines(ONE).await;
}

#[tokio::test]
async fn a_survivor_without_its_hard_state_follows_the_advice_of_its_start() {
    let mut site = Site::<InMemory>::lived_in(1).await;
    site.stop_all().await;
    fs::remove_file(site.directory(ONE).join("hard-state-a")).unwrap();
    fs::write(site.directory(ONE).join("hard-state-b"), [7; 32 << 10]).unwrap();
    assert!(site.refusal().await.contains("directory::plan_forced_bootstrap"));
    site.recover();
    site.start(ONE).await;
    site.check_lines(ONE).await;
}

#[tokio::test]
async fn a_store_that_is_ahead_of_its_log_follows_the_advice_of_its_start() {
    let mut site = Site::<InRedb>::lived_in(1).await;
    site.take_copy().await;
    let only_in_the_store = site.write("later").await;
    site.stop_all().await;
    site.put_directory_back();
    assert!(site.refusal().await.contains("directory::plan_forced_bootstrap"));
    let plan = directory::plan_forced_bootstrap(&site.config(ONE), site.state(ONE)).unwrap();
    assert!(plan.report().last.index >= only_in_the_store.index);
    plan.perform(Duration::ZERO).unwrap();
    site.start(ONE).await;
    site.check_lines(ONE).await;
    assert!(site.write("new").await.time >= only_in_the_store.time);
}

/// The log is in one segment, which has its first entries still.
#[tokio::test]
async fn a_lost_store_is_made_again_from_a_whole_log_and_otherwise_needs_a_backup() {
    let mut site = Site::<InRedb>::lived_in(1).await;
    site.nodes[&ONE].back_up(site.path("backup"), Consistency::Stale).await.unwrap();
    site.stop_all().await;
    fs::remove_file(site.store(ONE)).unwrap();
    site.recover();
    site.start(ONE).await;
    site.check_lines(ONE).await;
    site.stop_all().await;

    fs::remove_file(site.store(ONE)).unwrap();
    let refused =
        directory::plan_forced_bootstrap(&site.config(ONE), site.state(ONE)).err().unwrap().to_string();
    assert!(
        refused.contains("directory::restore") && site.refusal().await.contains("directory::restore"),
        "{refused}"
    );
    site.wipe();
    directory::restore(&site.config(ONE), site.state(ONE), File::open(site.path("backup")).unwrap()).unwrap();
    site.start(ONE).await;
    site.check_lines(ONE).await;
}

#[tokio::test]
async fn a_wrong_state_machine_or_store_changes_nothing() {
    let mut site = Site::<InRedb>::lived_in(1).await;
    site.nodes[&ONE].back_up(site.path("backup"), Consistency::Linearizable).await.unwrap();
    site.stop_all().await;
    let (config, backup) = (site.config(ONE), || File::open(site.path("backup")).unwrap());
    let error = directory::plan_forced_bootstrap(&config, InMemory::default()).err().unwrap();
    assert!(error.to_string().contains("in a store on disk"), "{error}");
    let error = directory::restore(&config, site.state(ONE), backup()).unwrap_err();
    assert!(matches!(error, DirectoryError::NotEmpty(_)), "{error}");

    let elsewhere = NodeConfig { directory: site.path("elsewhere"), ..site.config(ONE) };
    let error = directory::restore(&elsewhere, site.state(ONE), backup()).unwrap_err();
    assert!(error.to_string().contains("a new data directory a new one"), "{error}");
    let error = directory::restore(&elsewhere, InMemory::default(), backup()).unwrap_err();
    assert!(error.to_string().contains("the state machine that wrote it"), "{error}");
    let error = directory::plan_forced_bootstrap(&elsewhere, InMemory::default()).err().unwrap();
    assert!(error.to_string().contains("the restore of a backup has not ended"), "{error}");
    directory::restore(&elsewhere, InRedb::open(&site.path("new.redb")), backup()).unwrap();

    site.start(ONE).await;
    site.check_lines(ONE).await;
}

#[tokio::test]
async fn a_backup_that_is_not_whole_is_refused_and_a_whole_one_can_follow() {
    let mut site = Site::<InRedb>::lived_in(1).await;
    site.nodes[&ONE].back_up(site.path("backup"), Consistency::Linearizable).await.unwrap();
    site.stop_all().await;
    site.wipe();
    let whole = fs::read(site.path("backup")).unwrap();
    let flipped = |at: usize| [&whole[..at], &[whole[at] ^ 1], &whole[at + 1..]].concat();
    for (bytes, words) in [
        (Vec::new(), "does not begin as a backup"),
        (flipped(8), "format is not known"),
        (flipped(20), "damaged"),
        (flipped(whole.len() - 20), "damaged"),
        (whole[..whole.len() - 1].to_vec(), "cut off"),
        (whole.repeat(2), "after its end"),
    ] {
        let error = directory::restore(&site.config(ONE), site.state(ONE), &bytes[..]).unwrap_err();
        assert!(error.to_string().contains(words), "{error}");
        assert!(site.refusal().await.contains("directory::restore"));
    }
    directory::restore(&site.config(ONE), site.state(ONE), &whole[..]).unwrap();
    site.start(ONE).await;
    site.check_lines(ONE).await;
}

/// Hands each piece over, and waits until it is taken.
struct Pipe(mpsc::SyncSender<Vec<u8>>);

impl Write for Pipe {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.send(bytes.to_vec()).map(|()| bytes.len()).map_err(io::Error::other)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

async fn serves_during_a_backup<S: Diary>() {
    let mut site = Site::<S>::lived_in(1).await;
    let (node, (pipe, pieces), kept) = (site.nodes[&ONE].clone(), mpsc::sync_channel(0), site.lines.len());
    let backup =
        tokio::spawn(async move { node.client().back_up_to(Pipe(pipe), Consistency::Linearizable).await });
    let (head, pieces) = tokio::task::spawn_blocking(|| (pieces.recv().unwrap(), pieces)).await.unwrap();
    // The backup stands still, while the state changes and gets new snapshots.
    for number in 0..12 {
        site.write(&format!("meanwhile-{number}-{}", "y".repeat(16 << 10))).await;
    }
    let pieces: Vec<Vec<u8>> = [head].into_iter().chain(pieces).collect();
    assert!(pieces.len() > 2 && pieces.iter().all(|piece| piece.len() < 65 << 10));
    backup.await.unwrap().unwrap();

    let (closed, _) = mpsc::sync_channel(0);
    let error = site.nodes[&ONE].client().back_up_to(Pipe(closed), Consistency::Stale).await.unwrap_err();
    assert!(matches!(error, raft_net::ClientError::Io { .. }), "{error}");
    site.check_lines(ONE).await;
    site.stop_all().await;
    site.wipe();
    directory::restore(&site.config(ONE), site.state(ONE), &pieces.concat()[..]).unwrap();
    site.lines.truncate(kept);
    site.start(ONE).await;
    site.check_lines(ONE).await;
}

#[tokio::test]
async fn a_node_serves_during_a_backup_of_its_memory() {
    serves_during_a_backup::<InMemory>().await;
}

#[tokio::test]
async fn a_node_serves_during_a_backup_of_its_store() {
    serves_during_a_backup::<InRedb>().await;
}

#[tokio::test]
async fn the_file_of_a_backup_is_private_new_and_whole() {
    let mut site = Site::<InMemory>::lived_in(3).await;
    site.write("last").await;
    site.stop_all().await;
    // It has just started, and has no majority.
    site.start(ONE).await;
    let (node, file, part) = (&site.nodes[&ONE], site.path("backup"), site.path("backup.part"));
    fs::write(&part, "left by a crash").unwrap();
    let last = node.back_up(&file, Consistency::Stale).await.unwrap();
    assert!(last.index >= node.status().raft.commit && last.index > Index(4));
    assert_eq!((fs::metadata(&file).unwrap().permissions().mode() & 0o777, part.exists()), (0o600, false));
    for (file, words) in [(file, "exists already"), (site.path("nowhere/backup"), "nowhere/backup")] {
        let error = node.back_up(file, Consistency::Stale).await.unwrap_err();
        assert!(error.to_string().contains(words), "{error}");
    }
    node.shutdown().await;
    assert_matches!(
        node.back_up(site.path("late"), Consistency::Linearizable).await,
        Err(BackupError::Stopped)
    );
}

#[tokio::test]
async fn a_cluster_that_begins_with_a_state_can_grow_wherever_it_begins() {
    for (term, index) in [(0, 0), (u64::MAX, 7)] {
        let mut site = Site::<InMemory>::started(1).await;
        site.stop_all().await;
        site.wipe();
        site.lines.push("given".to_owned());
        let (config, state) = (site.config(ONE), InMemory(site.lines.clone(), Time::from_micros(1 << 40)));
        let found = |index| {
            let (last, secret) =
                (LogId { term: Term(term), index: Index(index) }, ClusterSecret::generate().unwrap());
            directory::found_with(
                &config.directory,
                (ONE, Some(config.listen)),
                &secret,
                (&state, last.index),
                last,
            )
        };
        assert!(found(u64::MAX).unwrap_err().to_string().contains("choose an index from"));
        found(index).unwrap();
        site.start(ONE).await;
        assert!(site.write("new").await.time >= state.1);
        site.check_growth().await;
    }
}
