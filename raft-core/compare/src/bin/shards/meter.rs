//! What the whole process has used so far.

use std::fs;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};

use crate::Result;

/// Of files and of directories.
pub static SYNCS: AtomicU64 = AtomicU64::new(0);
/// How often entries or snapshots were not in memory.
pub static LOADS: AtomicU64 = AtomicU64::new(0);
pub static SENT_BYTES: AtomicU64 = AtomicU64::new(0);

pub struct Meter {
    pub time: Instant,
    /// Of all threads, in the kernel too.
    pub cpu: Duration,
    pub syncs: u64,
    pub loads: u64,
    pub sent_bytes: u64,
    pub written_bytes: u64,
    pub resident_kib: u64,
    pub resident_kib_max: u64,
}

impl Meter {
    pub fn read() -> Result<Meter> {
        Ok(Meter {
            time: Instant::now(),
            cpu: clock_gettime(ClockId::ProcessCPUTime).try_into()?,
            syncs: SYNCS.load(Relaxed),
            loads: LOADS.load(Relaxed),
            sent_bytes: SENT_BYTES.load(Relaxed),
            written_bytes: field("/proc/self/io", "wchar:")?,
            resident_kib: field("/proc/self/status", "VmRSS:")?,
            resident_kib_max: field("/proc/self/status", "VmHWM:")?,
        })
    }
}

fn field(file: &str, name: &str) -> Result<u64> {
    let text =
        fs::read_to_string(file).map_err(|error| format!("{file}: {error}; this program needs Linux"))?;
    let value = text.split_whitespace().skip_while(|word| *word != name).nth(1);
    Ok(value.ok_or_else(|| format!("{file} has no {name}"))?.parse()?)
}
