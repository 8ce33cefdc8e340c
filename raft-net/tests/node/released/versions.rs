//! A directory that a later version wrote is refused as such, and stays as it is.

use std::collections::BTreeMap;
use std::path::Path;

use raft_core::RestoreError;
use raft_net::{DirectoryError, Node, StartError};
use tempfile::TempDir;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::{Store, configs, unpack};

/// Gives a sealed sector its checksum.
pub(super) fn seal(sector: &mut [u8]) {
    let checksum = xxh3_64(&sector[..504]);
    sector[504..512].copy_from_slice(&checksum.to_le_bytes());
}

/// Makes a file one of the next version, and leaves it intact.
fn raise_version(name: &str, bytes: &mut Vec<u8>) {
    if name.starts_with("snapshot-") {
        let number = |at: usize| u64::from_le_bytes(bytes[at..at + 8].try_into().unwrap());
        let seed = number(24) ^ number(32).wrapping_mul(0x9E37_79B9_7F4A_7C15).rotate_left(17);
        bytes[16] = 2;
        let checksum = xxh3_64_with_seed(&bytes[8..4_096], seed);
        bytes[..8].copy_from_slice(&checksum.to_le_bytes());
    } else if bytes.starts_with(b"raft-net ") {
        let text = String::from_utf8_lossy(bytes).replace(", version 1", ", version 2");
        let content = text.rsplit_once("checksum ").unwrap().0;
        *bytes = format!("{content}checksum {:016x}\n", xxh3_64(content.as_bytes())).into_bytes();
    } else {
        for sector in bytes.chunks_mut(512).take(2) {
            sector[8] = if name.starts_with("hard-state-") { 3 } else { 2 };
            seal(sector);
        }
    }
}

fn files_of(directory: &Path) -> BTreeMap<String, Vec<u8>> {
    let files = std::fs::read_dir(directory).unwrap().map(Result::unwrap);
    files.map(|file| (file.file_name().into_string().unwrap(), std::fs::read(file.path()).unwrap())).collect()
}

#[tokio::test]
async fn each_file_of_an_unknown_version_is_refused_without_advice_to_wipe() {
    let root = TempDir::new().unwrap();
    unpack("b0c71e6/node-1.tar.gz", root.path());
    let directory = root.path().join("node-1");
    let config = configs(std::slice::from_ref(&directory)).remove(0);
    let files = files_of(&directory);
    for kind in ["private-key", "members", "identity", "hard-state-a", "segment-", "snapshot-"] {
        let (name, bytes) = files.iter().find(|(name, _)| name.starts_with(kind)).unwrap();
        let mut later = bytes.clone();
        raise_version(name, &mut later);
        std::fs::write(directory.join(name), &later).unwrap();

        let error = Node::start(config.clone(), Store::default()).await.err().expect(name);
        let text = error.to_string();
        let StartError::Directory(DirectoryError::Restore { error, .. }) = error else { panic!("{text}") };
        assert!(matches!(&error, RestoreError::Unsupported { file, .. } if file == name), "{text}");
        assert!(text.contains("start the version that wrote it") && !text.contains("wipe"), "{text}");

        assert!(std::fs::read(directory.join(name)).unwrap() == later, "{name} was changed");
        std::fs::write(directory.join(name), bytes).unwrap();
        assert!(files_of(&directory) == files, "the refusal of {name} changed another file");
    }
}
