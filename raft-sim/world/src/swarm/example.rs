//! The plan of seed 0. It is the first run that a newcomer replays, so it is fixed, and small enough to read from end to end.

use super::{CrashSetup, DiskSetup, LoadSetup, Mode, NetworkSetup, Settings, Setup, Spec};
use crate::schedule::{Fault, FaultKind, Shape, Target};

/// In microseconds.
const MS: u64 = 1_000;

/// Three nodes with the default settings serve two clients. The leader is killed, the next one is partitioned from the others, and
/// the third one loses power.
pub(super) fn spec() -> Spec {
    let isolate_leader = FaultKind::Partition { shape: Shape::Leader, cut: Vec::new(), messages: u32::MAX };
    let setup = Setup {
        seed: 0,
        mode: Mode::Swarm,
        scale: 1,
        voters: 3,
        spares: 0,
        lives: 1,
        // The horizon ends the run long before this. The number also determines how many walks follow.
        events: 15_000,
        horizon: 5_000 * MS,
        skips_healing: false,
        outage: 0,
        laggard: false,
        leftovers: false,
        bad_link: false,
        loses_leader: false,
        loses_quorum: false,
        old_version: false,
        excuses_stale_reads: false,
        settings: Settings::default(),
        network: NetworkSetup { latency: 2 * MS, jitter: MS / 2, asymmetry: 1, ..NetworkSetup::default() },
        disk: DiskSetup { write_latency: 50, sync_latency: 2 * MS, ..DiskSetup::default() },
        crash: CrashSetup::default(),
        load: LoadSetup {
            clients: 2,
            keys: 2,
            think: 100 * MS,
            burst_ppm: 0,
            burst: 2,
            timeout: 600 * MS,
            attempts: 3,
            sessionless_ppm: 0,
            sticking_ppm: 0,
            weights: [30, 10, 10, 10, 40],
            latency: MS / 2,
            padding: 0,
        },
        clock_ppm: vec![0; 3],
        priorities: Vec::new(),
        faults: vec![
            Fault { at: 1_200 * MS, duration: 800 * MS, what: FaultKind::Kill(Target::Leader) },
            Fault { at: 2_500 * MS, duration: 1_000 * MS, what: isolate_leader },
            Fault { at: 4_000 * MS, duration: 600 * MS, what: FaultKind::PowerLoss(Target::Leader) },
        ],
        decisions: None,
    };
    Spec { linked: 1, has_walks: true, ..setup.into() }
}
