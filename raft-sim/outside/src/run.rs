//! Sets up the environment of a plan, runs it, and reports the result.

use raft_sim_oracles::failure::Breach;
use raft_sim_world::counts::Counts;
use raft_sim_world::run::{FailureReport, RunReport};
use raft_sim_world::subject::Capabilities;
use raft_sim_world::subject::driven::{Clock, Driven, Start};
use raft_sim_world::swarm::{CrashSetup, DiskSetup, LoadSetup, NetworkSetup, Setup};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::keys::Keys;
use crate::load::Operations;
use crate::metrics::Metrics;
use crate::plan::Plan;
use crate::rig::Rig;
use crate::world::World;
use crate::{SECOND, seconds};

/// The default of the core. A subject is told of it; no rule here depends on it.
const ELECTION_TIMEOUT: u64 = 300_000;
/// An old datagram arrives again up to so much later: after elections, restarts and changes of the voters.
const OLD_MAX: u64 = 30 * SECOND;

/// What has come of a run.
#[derive(Clone, Debug)]
pub struct Report {
    /// The first rule that was broken.
    pub failure: Option<Breach>,
    /// How often each thing has happened.
    pub counts: Counts,
    /// How fast the cluster was.
    pub metrics: Metrics,
    /// Faults, tasks, leaders and copies, each with its time.
    pub story: Vec<String>,
}

impl Report {
    /// How many requests a healthy majority had to serve. With none, the run says nothing about availability, which is no failure.
    #[must_use]
    pub fn judged(&self) -> u64 {
        self.counts.get("requests judged: each must be done")
    }
}

/// Runs any plan with one subject.
pub type Runner<'s> = dyn Fn(&Plan) -> Report + Sync + 's;

/// Runs a plan, and also reports it as any other run of the simulator. Without `operations`, clients put and get keys.
pub fn run_recorded(
    plan: &Plan,
    start: &Start<'_>,
    operations: Option<&mut dyn Operations>,
    trace: bool,
) -> (RunReport, Report) {
    let mut keys = Keys::default();
    let operations = operations.map_or(&mut keys as &mut dyn Operations, |given| given);
    let (plan, setup, capabilities) = (&plan.in_real_bytes(), setup_of(plan), Capabilities::default());
    // A process may refuse to start on a full disk.
    let start: &Start<'_> = &|io| match start(io) {
        Err(_) if crate::rig::machine(io).condition.disk_bytes.is_some() => io.exit(),
        started => started.map(|process| process as _),
    };
    let cluster = Driven::new(&setup, trace, (start, &capabilities), |env| {
        for (at, machine) in env.machines.iter_mut().enumerate() {
            machine.clock = Clock::new(at as u64 * 1_000 * SECOND, setup.clock_ppm[at]);
        }
        Box::new(Rig::new(plan, env))
    });
    let mut world = World::new(plan, cluster, operations);
    world.run();
    let breach = world.clients.operations.verdict(world.failure.take());
    let (failure, (env, rig)) = (breach.clone().map(Breach::into_failure), world.cluster.parts::<Rig>());
    failure.iter().for_each(|failure| env.record_failure(failure));
    let mut trace = std::mem::take(&mut env.trace);
    (trace.culprit, trace.clients) = (breach.as_ref().and_then(Breach::culprit), world.clients.lanes);

    let story = rig.story.iter().map(|(time, what)| format!("{:>10}  {what}", seconds(*time))).collect();
    let mut counts = std::mem::take(&mut rig.counts);
    counts.add_all(&env.counts);
    counts.add("events", env.events);
    let metrics = std::mem::take(&mut rig.meter).finish(env.now, world.last_term);

    let mut run = RunReport::new(plan.seed, trace);
    (run.fingerprint, run.events, run.virtual_time) = (env.fingerprint.0, env.events, env.now);
    run.counts = counts.clone();
    run.failure = failure.map(|failure| FailureReport::of(failure, env.events, env.now));
    run.history = run.trace.is_on().then(|| world.clients.operations.history()).flatten();
    (run, Report { failure: breach, counts, metrics, story })
}

/// The environment of a plan. It has no clients, faults or crashes of its own, and a machine for each newcomer.
fn setup_of(plan: &Plan) -> Setup {
    let (seed, voters, links) = (plan.seed, plan.voters, plan.network);
    let spares = plan.tasks.iter().filter(|task| task.what.has_newcomer()).count() as u8;
    let mut network = NetworkSetup { latency: links.latency_us, asymmetry: 1, ..NetworkSetup::default() };
    if !links.is_stream {
        (network.jitter, network.loss_ppm) = (links.latency_us / 16, links.loss_ppm);
        (network.duplicate_ppm, network.old_ppm, network.old) = (links.duplicate_ppm, links.old_ppm, OLD_MAX);
    }
    let (nodes, has_priorities) = (0..voters + spares, !plan.has_default_settings && seed & 2 == 0);
    let priority = |at| if has_priorities { (xxh3_64_with_seed(&[at], seed) % 3) as u8 } else { 0 };
    Setup {
        seed,
        voters,
        spares,
        lives: 1,
        events: u64::MAX,
        horizon: u64::MAX,
        skips_healing: true,
        outage: 0,
        election_timeout: ELECTION_TIMEOUT,
        network,
        crash: CrashSetup::default(),
        clock_ppm: nodes
            .clone()
            .map(|at| plan.clock_ppm.get(usize::from(at)).copied().unwrap_or(0))
            .collect(),
        priorities: nodes.map(priority).collect(),
        faults: Vec::new(),
        disk: DiskSetup::default(),
        load: LoadSetup::default(),
        decisions: None,
    }
}
