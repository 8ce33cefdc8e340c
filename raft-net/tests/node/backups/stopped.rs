//! Backups from the directory of a node that does not run.

use std::assert_matches;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::path::Path;

use raft_core::journal::StopMarker;
use raft_net::{BackupError, DirectoryError, directory};

use super::site::{Diary, InMemory, InRedb, ONE, Site};

fn contents(directory: &Path) -> BTreeMap<OsString, Vec<u8>> {
    let files = fs::read_dir(directory).unwrap().map(Result::unwrap);
    files.map(|file| (file.file_name(), fs::read(file.path()).unwrap())).collect()
}

/// The store is older than the log, as it is after a stop, which does not sync it.
async fn restores_all_writes<S: Diary>(voters: u64) {
    let mut site = Site::<S>::lived_in(voters).await;
    site.take_copy().await;
    site.write("last").await;
    let (config, file) = (site.config(ONE), site.path("backup"));
    let refused = directory::back_up(&config, InMemory::default(), &file);
    assert_matches!(refused, Err(BackupError::Directory(DirectoryError::Locked(_))));
    let commit = site.nodes[&ONE].fresh_status().await.raft.commit;
    site.stop_all().await;
    site.put_store_back();
    fs::write(
        config.directory.join(StopMarker::FILE),
        format!("committed through {}\nit differs\n", commit.0),
    )
    .unwrap();
    assert!(site.refusal().await.contains("needs an operator: it differs"));

    let before = contents(&config.directory);
    let last = directory::back_up(&config, site.state(ONE), &file).unwrap();
    assert!(last.index >= commit && contents(&config.directory) == before);

    site.wipe();
    directory::restore(&config, site.state(ONE), File::open(&file).unwrap()).unwrap();
    site.start(ONE).await;
    site.check_lines(ONE).await;
}

#[tokio::test]
async fn of_a_state_in_memory() {
    restores_all_writes::<InMemory>(3).await;
}

#[tokio::test]
async fn of_a_state_on_disk() {
    restores_all_writes::<InRedb>(3).await;
}

#[tokio::test]
async fn a_damaged_directory_is_refused() {
    let mut site = Site::<InMemory>::lived_in(1).await;
    site.stop_all().await;
    site.damage("tail-1");
    let error = directory::back_up(&site.config(ONE), InMemory::default(), site.path("backup")).unwrap_err();
    assert!(error.to_string().contains("damaged at byte") && !site.path("backup").exists(), "{error}");
}
