//! Rare features meet. By chance alone, hardly a run has two of them; so some seeds force a pair.

use super::{Spec, environment, one_in};
use crate::choices::Draw;
use crate::schedule::{FaultKind, Target};

/// Clocks of members with leases are off by up to this many parts per million.
const DRIFT_PPM: u64 = 100_000;

#[derive(Clone, Copy, Debug)]
enum Feature {
    Leases,
    Transfers,
    Quiescence,
    Levels,
    Epochs,
    Rollback,
    Forwarding,
}

const FEATURES: [Feature; 7] = [
    Feature::Leases,
    Feature::Transfers,
    Feature::Quiescence,
    Feature::Levels,
    Feature::Epochs,
    Feature::Rollback,
    Feature::Forwarding,
];

/// Turns two features on, in one run of four.
pub(super) fn draw(setup: &mut Spec, d: &mut Draw<'_>) {
    if one_in(d, 4) && setup.nodes() >= 3 {
        let mut left = FEATURES.to_vec();
        for _ in 0..2 {
            left.remove(d.below(left.len() as u64) as usize).force(setup, d);
        }
    }
}

impl Feature {
    fn force(self, setup: &mut Spec, d: &mut Draw<'_>) {
        let timeout = setup.settings.election_timeout;
        match self {
            Feature::Leases => {
                setup.faults.retain(|fault| !fault.what.breaks_leases());
                setup.clock_ppm.fill_with(|| d.between(0, 2 * DRIFT_PPM) as i32 - DRIFT_PPM as i32);
                (setup.settings.lease_drift_ppm, setup.excuses_stale_reads) = (setup.drift_ppm(), false);
            }
            Feature::Transfers => repeat(setup, d, 8, |_| (timeout, FaultKind::Transfer(None))),
            Feature::Quiescence => {
                setup.settings.quiescence = true;
                setup.load.think = u64::from(setup.load.clients) * d.between(1, 4) * timeout;
                setup.priorities.clear();
            }
            Feature::Levels => {
                setup.faults.retain(|fault| !fault.what.is_of_version());
                setup.old_version = true;
                setup.add_fault(timeout * d.between(2, 20), 100 * timeout, FaultKind::Upgrade);
            }
            Feature::Epochs => {
                setup.loses_quorum = true;
                environment::found_anew(setup, d);
            }
            Feature::Rollback => {
                setup.settings.recall_timeout = timeout / 3;
                repeat(setup, d, 24, |d| (timeout * d.between(1, 6), FaultKind::SetBack(Target::Leader)));
            }
            Feature::Forwarding => {
                let settings = &mut setup.settings;
                (settings.forwarding, settings.trailing_entries) = (true, 0);
                settings.snapshot_after_bytes = 8 * setup.load.padding + d.log_uniform(200, 4_000);
            }
        }
    }
}

/// Adds a fault about every so many election timeouts. `fault` draws its duration and its kind.
fn repeat(
    setup: &mut Spec,
    d: &mut Draw<'_>,
    timeouts: u64,
    fault: impl Fn(&mut Draw<'_>) -> (u64, FaultKind),
) {
    let mut at = 0;
    for _ in 0..16 {
        at += d.exponential(timeouts * setup.settings.election_timeout);
        let (duration, what) = fault(d);
        setup.add_fault(at, duration, what);
    }
}
