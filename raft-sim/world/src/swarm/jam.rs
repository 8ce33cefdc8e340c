//! Runs in which links take less than is sent, and no other fault strikes. The same leader meets full queues from beginning to
//! end. If a leader retransmits dropped messages as fast as before, they fill the queues again; these runs show this best.

use super::aims::Aims;
use super::{Mode, NetworkSetup, Spec, one_in};
use crate::choices::{Choices, Draw};
use crate::swarm::{CrashSetup, DiskSetup};

/// Turns about one in eight of the runs with drawn settings into such a run. The draws have a stream of their own.
pub(super) fn draw(setup: &mut Spec, choices: &mut Choices, aims: Aims) {
    let stream = choices.stream("jam", 0, 0);
    let mut d = Draw::new(choices, stream);
    if !one_in(&mut d, aims.odds_of_calm(11)) || setup.mode != Mode::Swarm {
        return;
    }
    let timeout = setup.settings.election_timeout;
    let padding = d.between(512, 2_048);
    // A command with its overhead. The links take 12 to 24 commands in an election timeout, and their queues hold one.
    let command = 2 * padding + 512;
    let (in_a_timeout, repeat) = (d.between(12, 24) * command, timeout / d.between(50, 100));
    setup.mode = Mode::Jam;
    (setup.voters, setup.spares, setup.lives) = (3, 0, 1);
    setup.faults.clear();
    (setup.clock_ppm, setup.priorities) = (vec![0; 3], Vec::new());
    setup.crash = CrashSetup::default();
    (setup.outage, setup.laggard, setup.leftovers) = (0, false, false);
    setup.network = NetworkSetup {
        latency: timeout / 500,
        asymmetry: 1,
        bytes_per_second: in_a_timeout * 1_000_000 / timeout,
        queue_bytes: command,
        ..NetworkSetup::default()
    };
    setup.disk = DiskSetup { write_latency: 1, sync_latency: timeout / 1_000, ..DiskSetup::default() };

    // Clients request more than the links take, and each append carries one command.
    let load = &mut setup.load;
    (load.clients, load.think, load.latency, load.padding) = (48, timeout / 100, timeout / 1_000, padding);
    (load.timeout, load.attempts, load.weights) = (2 * timeout, 6, [90, 0, 0, 0, 10]);
    let settings = &mut setup.settings;
    (settings.heartbeat_interval, settings.retransmit_min) = (timeout / 5, repeat);
    (settings.append_bytes_max, settings.chunk_bytes_max, settings.reorder_bytes_max) = (1, 1_024, 0);
    (settings.window_appends_max, settings.window_bytes_max) = (64, 64 * command);
    for bound in [&mut settings.uncommitted_bytes_max, &mut settings.unsynced_bytes_max] {
        *bound = 64 * command;
    }
    (settings.reads_max, settings.proposals_max, settings.tickets_max) = (1 << 10, 1 << 10, 1 << 10);
    (settings.command_bytes_max, settings.message_bytes_max) = (1 << 13, 1 << 17);
    (settings.datagram_bytes_max, settings.joining_bytes_max) = (1_200, 1 << 20);
    (settings.snapshot_after_bytes, settings.snapshot_after_terms) = (u64::MAX, u64::MAX);
}
