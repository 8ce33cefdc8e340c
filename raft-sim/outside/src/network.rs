//! The lines of the machines, and the faults of links.

use raft_sim_world::choices::{Choices, Stream};

use crate::plan::{self, MACHINES_MAX};
use crate::time_for;

/// What IP, UDP and the encryption add to a datagram.
const HEADER_BYTES: u64 = 60;
const DATAGRAM_BYTES_MAX: usize = 1_168;
const FRAME_BYTES_MAX: usize = 64 << 10;
/// What the sender of a stream buffers. It drops what does not fit.
const BUFFER_BYTES: u64 = 4 << 20;

/// For each sender, a set of receivers.
pub(crate) type Pairs = [u16; MACHINES_MAX];

/// What a fault does to its links.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Effect {
    Cut,
    Flap { since: u64, up: u64, down: u64 },
    Delay(u64),
}

pub(crate) struct Network {
    plan: plan::Network,
    buffer_bytes: u64,
    chance: Stream,
    /// By sender and receiver: when what was sent has left. The datagrams of a sender share one line, which is at its own place.
    busy_until: [[u64; MACHINES_MAX]; MACHINES_MAX],
    /// By sender and receiver: when the last bytes of a stream arrive.
    arrives: [[u64; MACHINES_MAX]; MACHINES_MAX],
    /// With the number of each fault.
    pub(crate) faults: Vec<(usize, Pairs, Effect)>,
}

impl Network {
    pub(crate) fn new(plan: &plan::Plan, choices: &mut Choices) -> Network {
        let none = [[0; MACHINES_MAX]; MACHINES_MAX];
        Network {
            plan: plan.network,
            buffer_bytes: BUFFER_BYTES / plan.byte_weight,
            chance: choices.stream("net", 0, 0),
            busy_until: none,
            arrives: none,
            faults: Vec::new(),
        }
    }

    pub(crate) fn datagram_bytes_max(&self) -> usize {
        if self.plan.is_stream { FRAME_BYTES_MAX } else { DATAGRAM_BYTES_MAX }
    }

    /// Whether no fault is on the links between two machines.
    pub(crate) fn is_whole(&self, one: usize, other: usize) -> bool {
        self.faults.iter().all(|(_, pairs, _)| (pairs[one] >> other | pairs[other] >> one) & 1 == 0)
    }

    pub(crate) fn has_only_cuts(&self) -> bool {
        self.faults.iter().all(|(_, _, effect)| matches!(effect, Effect::Cut))
    }

    /// When these bytes arrive; or why they never do.
    pub(crate) fn send(
        &mut self,
        choices: &mut Choices,
        now: u64,
        (from, to): (usize, usize),
        bytes: usize,
    ) -> Result<u64, &'static str> {
        let plan::Network { bytes_per_second, queue_ms, latency_us, loss_ppm, is_stream } = self.plan;
        let line = &mut self.busy_until[from];
        let takes = time_for(bytes as u64 + HEADER_BYTES, bytes_per_second).max(1);
        // The streams that have something to send share the line equally.
        let others =
            (0..MACHINES_MAX).filter(|other| is_stream && *other != to && line[*other] > now).count() as u64;
        let (until, queue) = if is_stream {
            (&mut line[to], time_for(self.buffer_bytes * (1 + others), bytes_per_second))
        } else {
            (&mut line[from], queue_ms * 1_000)
        };
        if *until > now + queue {
            return Err("payloads lost in a full queue");
        }
        *until = (*until).max(now) + takes * (1 + others);
        let mut at = *until + latency_us + choices.below(self.chance, latency_us / 16 + 1);
        if !is_stream && choices.chance(self.chance, loss_ppm) {
            return Err("payloads lost by chance");
        }
        for (_, _, effect) in self.faults.iter().filter(|(_, pairs, _)| pairs[from] >> to & 1 == 1) {
            match *effect {
                Effect::Cut => return Err("payloads lost at a cut"),
                Effect::Flap { since, up, down } if (now - since) % (up + down) >= up => {
                    return Err("payloads lost at a flap");
                }
                Effect::Flap { .. } => {}
                Effect::Delay(more) => at += more,
            }
        }
        if is_stream {
            at = at.max(self.arrives[from][to]);
            self.arrives[from][to] = at;
        }
        Ok(at)
    }
}
