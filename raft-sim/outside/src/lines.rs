//! When a datagram leaves its machine. From there on, the links of the environment carry, lose, double and cut it.

use crate::plan::{MACHINES_MAX, Network, Plan};
use crate::time_for;

/// What IP, UDP and the encryption add to a datagram.
const HEADER_BYTES: u64 = 60;
/// What the sender of a stream buffers. It drops what does not fit.
const BUFFER_BYTES: u64 = 4 << 20;

/// A time for each sender and receiver.
pub(crate) type Times = [[u64; MACHINES_MAX]; MACHINES_MAX];

/// Each machine has one line for all that it sends.
#[derive(Default)]
pub(crate) struct Lines {
    /// When what was sent has left. The datagrams of a sender share one queue, which is at its own place.
    busy_until: Times,
    /// The latest departure in each stream. A later frame must not overtake it when a delay ends.
    last: Times,
    /// What the present faults add.
    pub(crate) delays: Times,
}

impl Lines {
    /// None if the queue is full.
    pub(crate) fn departure(
        &mut self,
        plan: &Plan,
        now: u64,
        (from, to): (usize, usize),
        bytes: u64,
    ) -> Option<u64> {
        let Network { bytes_per_second, queue_ms, is_stream, .. } = plan.network;
        let line = &mut self.busy_until[from];
        // The streams that have something to send share the line equally.
        let is_busy = |other: &usize| is_stream && *other != to && line[*other] > now;
        let shares = 1 + (0..MACHINES_MAX).filter(is_busy).count() as u64;
        let (until, queue) = if is_stream {
            (&mut line[to], time_for(BUFFER_BYTES / plan.byte_weight * shares, bytes_per_second))
        } else {
            (&mut line[from], queue_ms * 1_000)
        };
        if *until > now + queue {
            return None;
        }
        *until = (*until).max(now) + time_for(bytes + HEADER_BYTES, bytes_per_second).max(1) * shares;
        let earliest = if is_stream { self.last[from][to] } else { 0 };
        self.last[from][to] = earliest.max(*until + self.delays[from][to]);
        Some(self.last[from][to])
    }
}
