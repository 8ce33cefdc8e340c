//! The timed schedule: how long the network needs for a message, and a disk or a state machine for a job.

use super::{Class, Faults, MACHINES_MAX, SECOND};
use crate::dice::Dice;
use crate::steps::{Fault, Network, Rate, Timing};

/// What any single operation of a disk takes, in microseconds, if the timing is detailed.
const OPERATION_US: u64 = 20;
/// An old datagram arrives again up to this much later: after elections, restarts and changes of the voters.
const OLD_MAX: u64 = 30 * SECOND;
/// What Linux charges to the send buffer for each datagram, beside its bytes.
const BOOKKEEPING_BYTES: u64 = 768;
/// Linux queues this many bytes for an address that does not answer ARP (`unres_qlen_bytes`).
const UNRESOLVED_BYTES_MAX: u64 = 212_992;
/// It gives the address up after three requests, a second apart, and drops that queue.
const RESOLUTION_TIME: u64 = 3 * SECOND;

/// A value for each sender and receiver.
type Pairs<T> = [[T; MACHINES_MAX]; MACHINES_MAX];

/// What a job needs of a disk or of a state machine.
#[derive(Clone, Copy)]
pub struct Cost {
    /// The usual time of its syncs, or of its commands.
    pub usual_us: u64,
    /// What the disk must move.
    pub bytes: u64,
}

/// The network and the disks of a timed walk.
pub struct Hardware {
    pub timing: Timing,
    /// When all that was sent so far has left. The datagrams of a sender share one queue, which is at its own place.
    busy_until: Pairs<u64>,
    /// The latest arrival in each stream. A later frame must not overtake it when a delay ends.
    last: Pairs<u64>,
    /// The bytes that wait for the receiver's address, and when they are dropped.
    unresolved: Pairs<(u64, u64)>,
    /// The machines at a second site, as bits, and the latency between the two sites.
    far_site: (u8, u64),
    /// By machine: the end of the last job that a fault has slowed down. That may outlast the fault.
    pub(crate) slowed_until: [u64; MACHINES_MAX],
}

impl Timing {
    /// About the time that a command needs from its proposal to its commit.
    pub(crate) fn cycle(&self) -> u64 {
        2 * (self.latency_us + self.jitter_us) + 4 * self.sync_us + self.apply_us
    }
}

impl Hardware {
    pub(crate) fn new(timing: Timing) -> Hardware {
        let (busy_until, last, unresolved, slowed_until) = Default::default();
        let far_site = (1, timing.latency_us + timing.network.far_us);
        Hardware { timing, busy_until, last, unresolved, far_site, slowed_until }
    }

    pub(crate) fn with_far_site(self, machines: u8, latency: u64) -> Hardware {
        Hardware { far_site: (machines, latency), ..self }
    }

    /// The shortest time from one machine to another.
    pub(crate) fn latency(&self, from: usize, to: usize) -> u64 {
        let (far, distance) = self.far_site;
        if (far >> from ^ far >> to) & 1 == 1 { distance } else { self.timing.latency_us }
    }

    /// When all that is in the queues to and from a machine has left them.
    pub fn drained_at(&self, node: usize) -> u64 {
        let links = (0..MACHINES_MAX).flat_map(|other| [(node, other), (other, node)]);
        links.filter(|(from, to)| from != to).map(|(from, to)| self.busy_until[from][to]).fold(0, u64::max)
    }

    /// When a message that is sent now has left its machine. None if it meets a full queue.
    pub(super) fn departure(
        &mut self,
        now: u64,
        (from, to): (usize, usize),
        bytes: u64,
        faults: &Faults,
    ) -> Option<u64> {
        self.pass_socket(now, (from, to), bytes, faults)?;
        let Timing { bytes_per_second, network, .. } = self.timing;
        let queues = &mut self.busy_until[from];
        // The lowest rate of a link counts. The streams that have something to send share their line equally.
        let (until, takes, wait_max) = match (faults.rate(from, to).chain(network.link).min(), network) {
            (Some(Rate { bytes_per_second, queue_bytes }), _) => {
                (&mut queues[to], time_for(bytes, bytes_per_second), time_for(queue_bytes, bytes_per_second))
            }
            (None, Network { stream_buffer_bytes: Some(buffer), .. }) => {
                let shares = 1 + (0..MACHINES_MAX).filter(|it| *it != to && queues[*it] > now).count() as u64;
                let takes = time_for(bytes, bytes_per_second).max(1) * shares;
                (&mut queues[to], takes, time_for(buffer * shares, bytes_per_second))
            }
            (None, Network { queue_ms: Some(ms), .. }) => {
                (&mut queues[from], time_for(bytes, bytes_per_second).max(1), 1_000 * ms)
            }
            (None, _) => (&mut queues[from], time_for(bytes, bytes_per_second), u64::MAX),
        };
        (*until <= now.saturating_add(wait_max)).then(|| {
            *until = now.max(*until) + takes;
            *until
        })
    }

    /// None if the send buffer is full. A datagram for a machine without power stays in it for seconds.
    fn pass_socket(
        &mut self,
        now: u64,
        (from, to): (usize, usize),
        bytes: u64,
        faults: &Faults,
    ) -> Option<()> {
        let Network { send_buffer_bytes: Some(size), stream_buffer_bytes: None, .. } = self.timing.network
        else {
            return Some(());
        };
        let queues = &mut self.unresolved[from];
        let used: u64 = queues.iter().filter(|(_, until)| now < *until).map(|(bytes, _)| bytes).sum();
        (used <= size).then(|| {
            let (queued, until) = if now < queues[to].1 { queues[to] } else { (0, now + RESOLUTION_TIME) };
            let queued = UNRESOLVED_BYTES_MAX.min(queued + bytes + BOOKKEEPING_BYTES);
            queues[to] = if faults.has(to, Fault::PowerLoss) { (queued, until) } else { (0, 0) };
        })
    }

    /// When a message arrives that leaves at this time, unless it is lost, and when it arrives again. Only jitter lets it overtake
    /// an earlier one.
    pub(super) fn arrivals(
        &mut self,
        departure: u64,
        (from, to): (usize, usize),
        has_faults: bool,
        d: &mut Dice,
    ) -> [Option<u64>; 2] {
        let Timing { latency_us, jitter_us, network, .. } = self.timing;
        let arrival =
            departure + self.latency(from, to) + if has_faults { d.below(jitter_us + 1) } else { 0 };
        if network.stream_buffer_bytes.is_some() {
            self.last[from][to] = arrival.max(self.last[from][to]);
            return [Some(self.last[from][to]), None];
        }
        let Network { jitter_us, loss_ppm, duplicate_ppm, old_ppm, .. } = network;
        if jitter_us + loss_ppm + duplicate_ppm + old_ppm == 0 {
            return [Some(arrival), None];
        }
        let (arrival, luck) = (arrival + d.below(jitter_us + 1), d.below(1_000_000));
        match luck.checked_sub(loss_ppm) {
            None => [None, None],
            Some(luck) if luck < duplicate_ppm => {
                [Some(arrival), Some(arrival + d.below(4 * latency_us + 2))]
            }
            Some(luck) if luck < duplicate_ppm + old_ppm => [Some(arrival), Some(arrival + d.below(OLD_MAX))],
            Some(_) => [Some(arrival), None],
        }
    }

    /// When a job ends that begins now.
    pub(crate) fn end_of(
        &mut self,
        now: u64,
        node: usize,
        (class, Cost { usual_us, bytes }): (Class, Cost),
        faults: &Faults,
        d: &mut Dice,
    ) -> u64 {
        let Timing { disk_bytes_per_second: usual_rate, is_detailed, .. } = self.timing;
        let waiting = match (is_detailed, class) {
            (false, _) => usual_us / 2 + d.below(usual_us + 1),
            (true, Class::Disk) => OPERATION_US + usual_us / 2 + d.exponential(usual_us / 2),
            (true, _) => usual_us,
        };
        let (factor, rate) = (faults.slowness(node, class), faults.disk_rate(node).min(usual_rate));
        let end = now + (waiting + time_for(bytes, rate)) * factor;
        if factor > 1 || (class == Class::Disk && rate < usual_rate) {
            self.slowed_until[node] = end.max(self.slowed_until[node]);
        }
        end
    }
}

/// How many microseconds so many bytes take at a rate.
pub(crate) fn time_for(bytes: u64, per_second: u64) -> u64 {
    bytes.saturating_mul(SECOND) / per_second
}
