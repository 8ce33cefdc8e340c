//! Draws what the operator of the cluster does: other members, new leaders, nodes that lose their disks.
//!
//! One run in three has an operator, and every other one of the simulator's own runs. The draws have streams of their own, and a run without an operator is the same as before
//! there were any. The other faults are drawn afterwards, so that they strike the spares too.

use super::Wishes;
use super::catalogue::{self, Kind};
use super::setup::{CONFIGURATION_BYTES, mild_ppm_max};
use super::{Mode, Spec, one_in};
use crate::choices::{Choices, Draw};

/// The most nodes of a run with an operator, unless that leaves room for fewer than two spares.
const NODES_MAX: u8 = 9;
/// The most operations of one kind.
const OPERATIONS_MAX: usize = 60;

/// Each kind with its shortest mean gap and the longest mean time for which the operator insists, both in hundredths of an
/// election timeout.
pub(super) const KINDS: [(Kind, u64, u64); 6] = [
    (Kind::Change, 400, 2_000),
    (Kind::CancelChange, 600, 1),
    (Kind::Transfer, 400, 300),
    (Kind::Wipe, 1_500, 200),
    (Kind::Retire, 1_000, 1_500),
    (Kind::CutOffChange, 1_000, 600),
];

/// Adds the spares and the operations to a setup that has no other faults yet.
pub(super) fn draw(setup: &mut Spec, choices: &mut Choices, wishes: &Wishes) {
    let mut d = choices.open("operator", 0);
    if !one_in(&mut d, wishes.odds(3)) || !matches!(setup.mode, Mode::Swarm | Mode::Everything) {
        return;
    }
    setup.spares = d
        .between(u64::from(setup.voters == 1), if wishes.is_users { 4 } else { 2 })
        .min(u64::from(NODES_MAX.saturating_sub(setup.voters).max(2))) as u8;
    let most = setup.clock_ppm.iter().map(|ppm| ppm.unsigned_abs()).max().unwrap_or(0);
    for _ in 0..setup.spares {
        setup.clock_ppm.push(d.between(0, 2 * u64::from(most)) as i32 - most as i32);
    }
    make_room(setup);
    for (number, (kind, gap, duration)) in (0..).zip(KINDS) {
        let mut d = choices.open("operations", number);
        // Without changes there is nothing to cancel, and a wiped node stays out for ever.
        if kind == Kind::Change || d.below(2) == 1 || setup.mode == Mode::Everything {
            draw_kind(setup, &mut d, (kind, gap, duration));
        }
    }
}

/// Messages with a configuration are longer than others, and must arrive too.
pub(super) fn make_room(setup: &mut Spec) {
    let padding = setup.load.padding + CONFIGURATION_BYTES;
    let (network, loss_max) =
        (&mut setup.network, mild_ppm_max(setup.settings.datagram_bytes_max, padding) as u32);
    let noise = &mut network.noise;
    (noise.loss_ppm, noise.spike_ppm) = (noise.loss_ppm.min(loss_max), noise.spike_ppm.min(loss_max / 4));
    if network.queue_bytes > 0 {
        // In the smallest datagrams, half of the bytes are frame.
        network.queue_bytes += 4 * CONFIGURATION_BYTES;
    }
}

fn draw_kind(setup: &mut Spec, d: &mut Draw<'_>, (kind, gap, duration): (Kind, u64, u64)) {
    let hundredth = setup.settings.election_timeout / 100;
    let gap_mean = hundredth * d.log_uniform(gap, gap * 16);
    let duration_mean = hundredth * d.log_uniform(1, duration);
    let before = setup.faults.len();
    let mut at = d.exponential(gap_mean);
    while at < setup.horizon && setup.faults.len() - before < OPERATIONS_MAX {
        let duration = kind.draw_duration(d, hundredth, duration, duration_mean);
        let what = catalogue::draw(setup, d, kind);
        setup.add_fault(at, duration, what);
        at += 1 + d.exponential(gap_mean);
    }
}
