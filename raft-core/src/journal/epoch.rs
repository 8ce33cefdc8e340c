//! The epoch that began on this directory ([`found_anew`](super::found_anew)). The identity is written once, and has the epoch
//! before. The log has the new one, but may be lost to damage. So an empty file has it in its name.
//!
//! A file name needs no new layout, and earlier versions ignore the file.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::DiskOp;
use crate::types::Epoch;

const PREFIX: &str = "epoch-";

/// The highest epoch in these names of files.
pub(super) fn read(names: &[String]) -> Epoch {
    let numbers = names.iter().filter_map(|name| name.strip_prefix(PREFIX)?.parse().ok());
    Epoch(numbers.max().unwrap_or(0))
}

/// The operations that keep an epoch. Its first entry must be durable before.
pub(super) fn write(epoch: Epoch, ops: &mut Vec<DiskOp>) {
    let file = format!("{PREFIX}{}", epoch.0);
    ops.extend([
        DiskOp::Create { file: file.clone(), bytes: 0 },
        DiskOp::Sync { file },
        DiskOp::SyncDirectory,
    ]);
}
