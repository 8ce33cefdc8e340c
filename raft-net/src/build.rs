//! Identifies the running program, so that members compare the output of `write` only with that of the same program.

use std::fs::File;
use std::io::{self, Read};
use std::sync::LazyLock;

use raft_core::replica::ReplicaConfig;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The beginning of an executable has its build id and the sizes of its segments, so the rest need not be read.
const HEAD_BYTES: u64 = 64 << 10;

static BUILD: LazyLock<u64> = LazyLock::new(|| hash_executable().unwrap_or(0));

/// The same settings, with a hash of the executable as [`ReplicaConfig::build`] unless the user has set that.
#[must_use]
pub fn identified(config: ReplicaConfig) -> ReplicaConfig {
    if config.build == 0 { ReplicaConfig { build: *BUILD, ..config } } else { config }
}

fn hash_executable() -> io::Result<u64> {
    // On Linux, the first path leads to the running program even after an upgrade has replaced its file.
    let file = File::open("/proc/self/exe").or_else(|_| File::open(std::env::current_exe()?))?;
    let (length, mut head) = (file.metadata()?.len(), Vec::new());
    file.take(HEAD_BYTES).read_to_end(&mut head)?;
    Ok(xxh3_64_with_seed(&head, length))
}
