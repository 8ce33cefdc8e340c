//! Worlds for state machines with long commands or large states.
//!
//! The limits and rates of a setup fit the short commands of the built-in key-value store, down to limits below a single one of them. With
//! commands that are a hundred times as long, such a cluster could not work at all. So everything that counts bytes grows with them, and the
//! same faults strike at the same places.

use super::Setup;
use super::setup::RATE_MAX;
use crate::disk::SECTOR;

/// The largest scale. Beyond it, a run takes too much memory.
pub(super) const SCALE_MAX: u64 = 1 << 10;

/// Virtual files are in memory, so segments do not grow beyond this.
const SEGMENT_BYTES_MAX: u64 = 4 << 20;

/// The core allows no longer messages.
const MESSAGE_BYTES_MAX: u64 = u32::MAX as u64;

/// The core allows no longer pieces of snapshots.
const CHUNK_BYTES_MAX: u64 = 1 << 20;

/// Commands up to this length have the scale 1.
const COMMAND_BYTES: u64 = 128;
/// States up to this length have the scale 1.
const STATE_BYTES: u64 = 4 << 10;

/// The scale for commands and states of this length: a power of two.
#[doc(hidden)]
pub fn scale_of(command_bytes: u64, state_bytes: u64) -> u64 {
    let times = (command_bytes / COMMAND_BYTES).max(state_bytes / STATE_BYTES);
    times.min(SCALE_MAX - 1).saturating_add(1).next_power_of_two()
}

impl Setup {
    /// This setup for commands and states that are so many times as long.
    #[doc(hidden)]
    pub fn scaled(mut self, scale: u64) -> Setup {
        self.scale = scale;
        let settings = &mut self.settings;
        for bytes in [
            &mut settings.append_bytes_max,
            &mut settings.window_bytes_max,
            &mut settings.uncommitted_bytes_max,
            &mut settings.command_bytes_max,
            &mut settings.unsynced_bytes_max,
            &mut settings.apply_bytes_max,
            &mut settings.session_bytes_max,
            &mut settings.batch_bytes_max,
            &mut settings.cache_bytes_max,
            &mut settings.chunk_bytes_max,
            &mut settings.pinned_bytes_max,
            &mut settings.snapshot_after_bytes,
            &mut settings.recovered_bytes_max,
            &mut settings.datagram_bytes_max,
            &mut settings.message_bytes_max,
            &mut self.network.bytes_per_second,
            &mut self.network.queue_bytes,
            &mut self.disk.bytes_per_second,
        ] {
            *bytes = bytes.saturating_mul(scale);
        }
        settings.message_bytes_max = settings.message_bytes_max.min(MESSAGE_BYTES_MAX);
        settings.chunk_bytes_max = settings.chunk_bytes_max.min(CHUNK_BYTES_MAX);
        let segment = settings.segment_bytes.saturating_mul(scale).min(SEGMENT_BYTES_MAX);
        settings.segment_bytes = segment / SECTOR as u64 * SECTOR as u64;
        for rate in [
            &mut self.network.bytes_per_second,
            &mut self.network.queue_bytes,
            &mut self.disk.bytes_per_second,
        ] {
            *rate = (*rate).min(RATE_MAX);
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::choices::Choices;
    use crate::swarm::draw;

    #[test]
    fn every_seed_works_at_every_scale() {
        assert_eq!([0, 127, 128, 5_000, u64::MAX].map(|bytes| scale_of(bytes, 0)), [1, 1, 2, 64, SCALE_MAX]);
        for seed in 0..100 {
            let setup = draw(seed, &mut Choices::seeded(seed));
            assert_eq!(setup.clone().scaled(1), setup);
            for scale in [2, 64, SCALE_MAX] {
                setup.clone().scaled(scale).validate().expect("a scaled setup is valid");
            }
        }
    }
}
