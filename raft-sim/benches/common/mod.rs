//! What the benchmarks of the simulated cluster share.

use raft_sim::Plan;
use raft_sim::choices::Choices;
use raft_sim::counts;
use raft_sim::run::{RunOptions, RunReport, run_plan};
use raft_sim::swarm::{self, CrashSetup, DiskSetup, LoadSetup, Mode, NetworkSetup, Setup};

/// Answered operations in a virtual second.
pub(crate) fn rate(report: &RunReport) -> u64 {
    report.counts.get(counts::OPERATIONS_ANSWERED) * 1_000_000 / report.virtual_time.max(1)
}

/// The plan in which the hosts of this setup have links, as those of raft-net do.
pub(crate) fn with_links(setup: Setup) -> Plan {
    let mut plan = Plan::from(setup);
    plan.deployment.linked = 1;
    plan
}

/// A run of this setup. A failure is printed.
pub(crate) fn run(seed: u64, setup: &Setup) -> RunReport {
    let report = run_plan(&with_links(Setup { seed, ..setup.clone() }), &RunOptions::default());
    if let Some(line) = report.failure_line() {
        eprintln!("{line}");
    }
    report
}

/// A local network, fast disks, the settings that a host gets by default, and more clients than it can serve at once.
pub(crate) fn setup(voters: u8, horizon: u64) -> Setup {
    let drawn = swarm::draw(0, &mut Choices::seeded(0));
    let mut settings = drawn.settings.clone();
    settings.election_timeout = 300_000;
    settings.heartbeat_interval = 50_000;
    settings.retransmit_after = 100_000;
    settings.retransmit_min = 5_000;
    settings.append_bytes_max = 64 << 10;
    settings.window_bytes_max = 1 << 20;
    settings.uncommitted_bytes_max = 16 << 20;
    settings.command_bytes_max = 1 << 20;
    settings.unsynced_bytes_max = 16 << 20;
    settings.apply_bytes_max = 4 << 20;
    settings.proposal_timeout = 10_000_000;
    settings.proposals_max = 65_536;
    settings.sessions_max = 65_536;
    settings.session_bytes_max = 64 << 20;
    settings.tickets_max = 65_536;
    settings.forwarding = true;
    // A command that is lost on its way to the leader is not what is measured.
    settings.forward_retry = 5_000;
    settings.segment_bytes = 1 << 20;
    settings.batch_bytes_max = 1 << 20;
    settings.datagram_bytes_max = 1_200;
    settings.message_bytes_max = 4 << 20;
    settings.cache_bytes_max = 16 << 20;
    settings.snapshot_after_bytes = 16 << 20;
    settings.snapshot_after_terms = 1_024;
    Setup {
        mode: Mode::Control,
        voters,
        lives: 1,
        events: u64::MAX,
        horizon,
        outage: 0,
        leftovers: false,
        settings,
        network: NetworkSetup { latency: 250, jitter: 250, asymmetry: 1, ..NetworkSetup::default() },
        disk: DiskSetup { write_latency: 20, sync_latency: 150, ..Default::default() },
        crash: CrashSetup::default(),
        load: LoadSetup {
            clients: 64,
            keys: 64,
            think: 1,
            burst_ppm: 0,
            burst: 1,
            timeout: 2_000_000,
            attempts: 5,
            sessionless_ppm: 1_000_000,
            sticking_ppm: 0,
            weights: [1, 0, 0, 0, 0],
            latency: 10,
            padding: 256,
        },
        clock_ppm: vec![0; usize::from(voters)],
        faults: Vec::new(),
        decisions: None,
        ..drawn
    }
}
