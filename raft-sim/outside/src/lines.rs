//! When a datagram leaves its machine. From there on, the links of the environment carry, lose, double and cut it.

use crate::plan::{MACHINES_MAX, Network, Plan};
use crate::{SECOND, time_for};

/// What IP, UDP and the encryption add to a datagram.
const HEADER_BYTES: u64 = 60;
/// What the sender of a stream buffers. It drops what does not fit.
const BUFFER_BYTES: u64 = 4 << 20;
/// What Linux charges to the send buffer for each datagram, beside its bytes.
const BOOKKEEPING_BYTES: u64 = 768;
/// Linux queues this many bytes for an address that does not answer ARP (`unres_qlen_bytes`).
const UNRESOLVED_BYTES_MAX: u64 = 212_992;
/// It gives the address up after three requests, a second apart, and drops that queue.
const RESOLUTION_TIME: u64 = 3 * SECOND;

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
    /// By sender and receiver: the bytes that wait for the receiver's address, and when they are dropped.
    unresolved: [[(u64, u64); MACHINES_MAX]; MACHINES_MAX],
}

impl Lines {
    /// Returns whether the send buffer takes a datagram. If its receiver `is_powerless`, it stays there. Each stream has its own buffer.
    pub(crate) fn pass_socket(
        &mut self,
        plan: &Plan,
        now: u64,
        (from, to): (usize, usize),
        bytes: u64,
        is_powerless: bool,
    ) -> bool {
        let Some(size) = plan.network.send_buffer_bytes.filter(|_| !plan.network.is_stream) else {
            return true;
        };
        let queues = &mut self.unresolved[from];
        if queues.iter().filter(|(_, until)| now < *until).map(|(bytes, _)| bytes).sum::<u64>() > size {
            return false;
        }
        let (queued, until) = if now < queues[to].1 { queues[to] } else { (0, now + RESOLUTION_TIME) };
        let queued = UNRESOLVED_BYTES_MAX.min(queued + bytes + BOOKKEEPING_BYTES);
        queues[to] = if is_powerless { (queued, until) } else { (0, 0) };
        true
    }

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
        self.last[from][to] = earliest.max(*until + self.delays[from][to] + plan.network.detour(from, to));
        Some(self.last[from][to])
    }
}

impl Network {
    /// How much longer than `latency_us` the way between two machines is.
    pub(crate) fn detour(&self, one: usize, other: usize) -> u64 {
        if one.min(other) == 0 { self.far_us } else { 0 }
    }
}
