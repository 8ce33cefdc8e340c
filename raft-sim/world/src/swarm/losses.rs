//! Runs in which links lose datagrams for a while, and no other fault strikes. Afterwards clients must get as many answers as
//! before. Only these runs find a window, a length or a rate that losses made smaller and that never grows again.

use super::aims::Aims;
use super::{Mode, NetworkSetup, Spec, one_in};
use crate::choices::{Choices, Draw};
use crate::schedule::{Fault, FaultKind};
use crate::swarm::{CrashSetup, DiskSetup};

/// Times in election timeouts: from the beginning to the losses, the length of the losses, the time to recover from them, and the
/// length of each of the two measured parts, before the losses and at the end.
const QUIET: u64 = 8;
const LOSSY: u64 = 8;
const RECOVERY: u64 = 10;
const MEASURED: u64 = 4;
/// The latency of a link is this part of an election timeout. Recovery takes some round trips, and has time for 150 of them.
const WAYS: u64 = 30;

/// The two parts of a run that are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Compared {
    /// The losses begin.
    pub(crate) before: u64,
    /// The chaos ends.
    pub(crate) end: u64,
    /// The length of each part. The parts end at `before` and at `end`.
    pub(crate) span: u64,
}

impl Spec {
    /// The parts to compare, if this is such a run. One that was edited or made small may have no room for them.
    pub(crate) fn compared(&self) -> Option<Compared> {
        let (Mode::Losses, [fault]) = (self.mode, self.faults.as_slice()) else { return None };
        let span = MEASURED * self.settings.election_timeout;
        let recovered = fault.at + fault.duration + RECOVERY * self.settings.election_timeout;
        let has_room = span <= fault.at && recovered + span <= self.horizon;
        has_room.then_some(Compared { before: fault.at, end: self.horizon, span })
    }
}

/// Turns about one in eight of the runs with drawn settings into such a run. The draws have a stream of their own.
pub(super) fn draw(setup: &mut Spec, choices: &mut Choices, aims: Aims) {
    let stream = choices.stream("losses", 0, 0);
    let mut d = Draw::new(choices, stream);
    if !one_in(&mut d, aims.odds_of_calm(11)) || setup.mode != Mode::Swarm {
        return;
    }
    let timeout = setup.settings.election_timeout;
    let (is_long, loss) = (one_in(&mut d, 3), d.between(200_000, 350_000) as u32);
    setup.mode = Mode::Losses;
    (setup.voters, setup.spares, setup.lives, setup.events) = (3, 0, 1, 1 << 32);
    setup.horizon = (QUIET + LOSSY + RECOVERY + MEASURED) * timeout;
    setup.faults =
        vec![Fault { at: QUIET * timeout, duration: LOSSY * timeout, what: FaultKind::Losses(loss) }];
    (setup.clock_ppm, setup.priorities) = (vec![0; 3], Vec::new());
    setup.crash = CrashSetup::default();
    (setup.outage, setup.laggard, setup.leftovers) = (0, false, false);
    let latency = timeout / WAYS;
    setup.network = NetworkSetup { latency, asymmetry: 1, ..NetworkSetup::default() };
    setup.disk = DiskSetup { write_latency: 1, sync_latency: latency / 100, ..DiskSetup::default() };

    // Clients send requests as fast as they get answers. Only the limit of one append, or the window, holds them back.
    let load = &mut setup.load;
    (load.clients, load.think, load.latency) = (12, 1, latency / 100);
    (load.burst_ppm, load.timeout, load.attempts) = (0, 2 * timeout, 6);
    (load.weights, load.padding, load.sticking_ppm) = ([90, 0, 0, 0, 10], 4_096, 0);
    let settings = &mut setup.settings;
    (settings.heartbeat_interval, settings.commit_notices) = (timeout / 10, true);
    (settings.retransmit_after, settings.forward_retry) = (timeout / 4, timeout / 4);
    settings.forwarding = true;
    for bound in [
        &mut settings.window_bytes_max,
        &mut settings.uncommitted_bytes_max,
        &mut settings.unsynced_bytes_max,
        &mut settings.apply_bytes_max,
        &mut settings.batch_bytes_max,
        &mut settings.command_bytes_max,
        &mut settings.segment_bytes,
    ] {
        *bound = 1 << 20;
    }
    for bound in [&mut settings.reads_max, &mut settings.proposals_max, &mut settings.tickets_max] {
        *bound = 1 << 10;
    }
    (settings.snapshot_after_bytes, settings.snapshot_after_terms) = (u64::MAX, u64::MAX);
    (settings.datagram_bytes_max, settings.message_bytes_max) = (1_200, 4 << 20);
    settings.joining_bytes_max = 16 << 20;
    // One long append at a time, or many appends of one entry each.
    (settings.append_bytes_max, settings.window_appends_max) = if is_long { (64 << 10, 1) } else { (1, 64) };
    if !is_long && d.below(4) > 0 {
        settings.reorder_bytes_max = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_compared_unless_an_edit_left_no_room_for_them() {
        let mut setups = (0..).map(|seed| Spec::from(crate::Plan::of_seed(seed)));
        let mut setup = setups.find(|setup| setup.mode == Mode::Losses).expect("one in 24 is");
        assert!(setup.compared().is_some());
        assert_eq!(Spec { horizon: setup.horizon - 1, ..setup.clone() }.compared(), None);
        setup.faults[0].at = 1;
        assert_eq!(setup.compared(), None);
    }
}
