//! The speed of the network, the disks and the state machines under the timed schedule.

use serde::{Deserialize, Serialize};

use super::is_default;
use crate::dice::Dice;

/// The same for all machines. Each job takes between a half and one and a half of its usual time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Timing {
    /// One way.
    pub latency_us: u64,
    /// While there are faults, a message takes up to this much longer.
    pub jitter_us: u64,
    /// The rate of the one line through which a machine sends.
    pub bytes_per_second: u64,
    pub sync_us: u64,
    pub disk_bytes_per_second: u64,
    /// The time that a state machine needs for a batch of commands and queries.
    pub apply_us: u64,
    /// Each clock is exact, or runs fast or slow by this many parts per million. Nodes with leases are told the true bound.
    pub drift_ppm: u64,
    /// Each operation of a disk takes its own time, and now and then a sync takes many times its usual time.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_detailed: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub network: Network,
}

/// The imperfections that a network has all the time. They are no faults, so they excuse nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Network {
    /// A datagram takes up to this much longer.
    #[serde(skip_serializing_if = "is_default")]
    pub jitter_us: u64,
    /// The share of the datagrams that is lost, in parts per million.
    #[serde(skip_serializing_if = "is_default")]
    pub loss_ppm: u64,
    /// The share that arrives twice in short succession.
    #[serde(skip_serializing_if = "is_default")]
    pub duplicate_ppm: u64,
    /// The share that arrives again up to 30 seconds later, perhaps at a later process.
    #[serde(skip_serializing_if = "is_default")]
    pub old_ppm: u64,
    /// The links of the first machine take this much longer each way, because it is at another site.
    #[serde(skip_serializing_if = "is_default")]
    pub far_us: u64,
    /// A datagram that would wait longer for the line of its machine is dropped.
    #[serde(skip_serializing_if = "is_default")]
    pub queue_ms: Option<u64>,
    /// The size of the send buffer that all datagrams of a machine share. Those for a machine without power stay in it for seconds.
    #[serde(skip_serializing_if = "is_default")]
    pub send_buffer_bytes: Option<u64>,
    /// Each pair has a stream, which loses and doubles nothing, and keeps the order. Its sender buffers this much.
    #[serde(skip_serializing_if = "is_default")]
    pub stream_buffer_bytes: Option<u64>,
    /// Each link has a rate and a queue of its own, instead of a share of its machine's line.
    #[serde(skip_serializing_if = "is_default")]
    pub link: Option<Rate>,
}

/// What one direction of a link carries. A datagram that finds more than `queue_bytes` ahead of it is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rate {
    pub bytes_per_second: u64,
    pub queue_bytes: u64,
}

impl Timing {
    /// The checks of a walk with short faults allow no slower hardware than this.
    pub(crate) const LATENCY_US_MAX: u64 = 30_000;
    pub(crate) const JOB_US_MAX: u64 = 10_000;
    pub(crate) const BYTES_PER_SECOND_MIN: u64 = 1 << 20;
    pub(crate) const DRIFT_PPM_MAX: u64 = 100_000;

    /// One data centre, with exact clocks.
    pub fn fast() -> Timing {
        Timing {
            latency_us: 250,
            jitter_us: 0,
            bytes_per_second: 1 << 30,
            sync_us: 1_000,
            disk_bytes_per_second: 1 << 30,
            apply_us: 20,
            drift_ppm: 0,
            is_detailed: false,
            network: Network::default(),
        }
    }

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
            ..Timing::fast()
        }
    }
}
