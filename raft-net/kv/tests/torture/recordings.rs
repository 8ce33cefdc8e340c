//! Each node is recorded from start to end, and runs again from the recording before its next start.

use std::path::{Path, PathBuf};

use crate::support::cluster::{Cluster, run};

/// What the replays found to be equal.
#[derive(Debug, Default)]
pub(crate) struct Replayed {
    /// Starts of nodes.
    pub(crate) starts: u64,
    pub(crate) checkpoints: u64,
}

impl Replayed {
    /// Replays what a node did since its start, and removes the recording. Another version makes none.
    pub(crate) fn check(&mut self, cluster: &Cluster, id: usize) {
        let files = files(&file(cluster, id));
        if files.iter().all(|file| std::fs::metadata(file).is_ok_and(|data| data.len() == 0)) {
            return;
        }
        let output = run(&["replay", &file(cluster, id).display().to_string()]);
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        let error = String::from_utf8_lossy(&output.stderr);
        // It was killed at once.
        let is_nothing = output.status.code() == Some(2) && error.contains("it has no event: its beginning");
        if !output.status.success() && !is_nothing {
            let kept = tempfile::tempdir().unwrap().keep();
            files.iter().for_each(|file| _ = std::fs::copy(file, kept.join(file.file_name().unwrap())));
            panic!("node {id}: {text}{error}the recordings are kept in {}", kept.display());
        }
        self.starts += u64::from(!is_nothing);
        let equal = text.lines().filter_map(|line| line.split_once(" checkpoints equal;"));
        self.checkpoints += equal.map(|(count, _)| count.parse::<u64>().unwrap()).sum::<u64>();
        files.iter().for_each(|file| std::fs::remove_file(file).unwrap());
    }
}

/// The newest recording of a node.
pub(crate) fn file(cluster: &Cluster, id: usize) -> PathBuf {
    cluster.directory.path().join(format!("recording-{id}"))
}

/// All recordings of a node.
fn files(newest: &Path) -> Vec<PathBuf> {
    let older = (1..).map(|number| newest.with_extension(number.to_string()));
    [newest.to_path_buf()].into_iter().chain(older).take_while(|file| file.exists()).collect()
}
