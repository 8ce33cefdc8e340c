//! Sectors that the disk can't read.

use alloc::string::String;
use alloc::vec::Vec;

use super::disk::{SECTOR, config, lived_in};
use crate::error::RestoreError;
use crate::journal::{Directory, Files, OnDamage, ReadFailed, Recovery};

/// A directory in which a read of this file fails if `fails` holds for its offset and its length.
struct Failing<'a>(&'a Files, &'a str, &'a dyn Fn(u64, u64) -> bool);

impl Directory for Failing<'_> {
    fn names(&self) -> Result<Vec<String>, ReadFailed> {
        self.0.names()
    }

    fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        if file == self.1 && self.2(offset, bytes) {
            return Err(ReadFailed::Failed("input/output error".into()));
        }
        self.0.read(file, offset, bytes)
    }
}

#[test]
fn no_unreadable_sector_prevents_a_start_or_passes_for_a_torn_write() {
    let node = lived_in();
    let (mut harmless, mut abstaining) = (0, 0);
    for (file, content) in &node.disk.cache {
        for bad in (0..content.len() as u64).step_by(SECTOR) {
            let fails = |offset, bytes| bad >= offset && bad - offset < bytes;
            let recovery =
                Recovery::start(config(), &Failing(&node.disk.cache, file, &fails), OnDamage::Abstain);
            let (_, restored) = recovery.unwrap_or_else(|error| panic!("{file} at {bad}: {error}")).finish();
            if restored.hard_state.abstaining {
                abstaining += 1;
            } else {
                assert_eq!(
                    (&restored.entries, restored.hard_state),
                    (&node.log, node.hard_state),
                    "{file} at {bad}"
                );
                harmless += 1;
            }
        }
    }
    assert!(harmless > 100 && abstaining > 5, "{harmless} harmless, {abstaining} abstaining");
}

#[test]
fn a_file_that_cannot_be_opened_is_no_damage() {
    let node = lived_in();
    for file in node.disk.cache.keys() {
        let recovery =
            Recovery::start(config(), &Failing(&node.disk.cache, file, &|_, _| true), OnDamage::Abstain);
        assert!(matches!(recovery, Err(RestoreError::Unreadable { .. })), "{file}");
    }
}
