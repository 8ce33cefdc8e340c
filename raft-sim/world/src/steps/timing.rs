//! The speed of the network, the disks and the state machines under the timed schedule.

use serde::{Deserialize, Serialize};

use crate::dice::Dice;

/// The same for all machines. Each job takes between a half and one and a half of its usual time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Timing {
    /// One way.
    pub(crate) latency_us: u64,
    /// While there are faults, a message takes up to this much longer.
    pub(crate) jitter_us: u64,
    /// The rate of the one line through which a machine sends.
    pub(crate) bytes_per_second: u64,
    pub(crate) sync_us: u64,
    pub(crate) disk_bytes_per_second: u64,
    /// The time that a state machine needs for a batch of commands and queries.
    pub(crate) apply_us: u64,
    /// Each clock is exact, or runs fast or slow by this many parts per million. Nodes with leases are told the true bound.
    pub(crate) drift_ppm: u64,
}

impl Timing {
    /// The nodes of a walk have fixed timeouts, which allow no slower hardware than this.
    pub(crate) const LATENCY_US_MAX: u64 = 30_000;
    pub(crate) const JOB_US_MAX: u64 = 10_000;
    pub(crate) const BYTES_PER_SECOND_MIN: u64 = 1 << 20;
    pub(crate) const DRIFT_PPM_MAX: u64 = 100_000;

    /// One data centre, with exact clocks.
    pub(crate) const FAST: Timing = Timing {
        latency_us: 250,
        jitter_us: 0,
        bytes_per_second: 1 << 30,
        sync_us: 1_000,
        disk_bytes_per_second: 1 << 30,
        apply_us: 20,
        drift_ppm: 0,
    };

    /// From one rack to neighbouring regions, and from flash to a spinning disk.
    pub(super) fn draw(d: &mut Dice) -> Timing {
        let latency_us = 64 * d.octaves(8);
        Timing {
            latency_us,
            jitter_us: latency_us * d.below(3),
            bytes_per_second: d.octaves(8) << 22,
            sync_us: 64 * d.octaves(7),
            disk_bytes_per_second: d.octaves(6) << 24,
            apply_us: 8 * d.octaves(9),
            drift_ppm: d.pick(&[0, 0, 100, 20_000]),
        }
    }

    /// Why a run cannot start from these numbers, if somebody has edited them.
    pub(super) fn mistake(self) -> Option<&'static str> {
        let rates = [self.bytes_per_second, self.disk_bytes_per_second];
        if self.latency_us > Timing::LATENCY_US_MAX || self.jitter_us > 2 * Timing::LATENCY_US_MAX {
            Some("must have a `latency_us` of at most 30,000 and a `jitter_us` of at most 60,000")
        } else if self.sync_us.max(self.apply_us) > Timing::JOB_US_MAX {
            Some("must have a `sync_us` and an `apply_us` of at most 10,000")
        } else if rates.iter().any(|rate| !(Timing::BYTES_PER_SECOND_MIN..=1 << 40).contains(rate)) {
            Some("must have rates of 2^20 to 2^40 bytes per second in `timing`")
        } else if self.drift_ppm > Timing::DRIFT_PPM_MAX {
            Some("must have a `drift_ppm` of at most 100,000")
        } else {
            None
        }
    }
}
