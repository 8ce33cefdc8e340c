//! The node under the preset `lasting`, in walks that are written by hand.

mod faults;
mod flaws;
mod scenarios;

use super::saboteurs::{SABOTAGE, Sabotage};
use crate::dice::Dice;
use crate::lasting::JUDGED;
use crate::plan::Walks;
use crate::run::{RunOptions, RunReport, run_built_in};
use crate::steps::Place::{Any, Follower, Leader, Newest};
use crate::steps::{
    Deployment, Fault, Links, Move, Place, Requests, Signs, Step, Task, Timing, Variety, Walk,
};
use crate::trace::worlds::Metrics;
use crate::world::SECOND;

/// A walk under construction.
#[derive(Clone)]
struct Case {
    seed: u64,
    voters: u8,
    seconds: u64,
    timing: Timing,
    deployment: Deployment,
    steady: Requests,
    steps: Vec<Step>,
}

/// What a case has shown.
struct Ran(RunReport);

fn requests(per_second: u64, reads_percent: u64, bytes: u64) -> Requests {
    Requests { interval_us: SECOND / per_second, reads_percent, bytes, is_once: false }
}

/// Three voters on a fast network, with ten requests a second, and without faults.
fn plain(seconds: u64) -> Case {
    let deployment = Deployment {
        settings: Variety::Default,
        byte_weight: 1,
        command_us: 10,
        state_bytes: 0,
        install_bytes_per_second: 14_000_000,
        is_on_disk: false,
        signs: Signs::None,
        has_readers: false,
        has_shared_seed: false,
    };
    let timing = Timing { latency_us: 100, sync_us: 120, is_detailed: true, ..Timing::fast() };
    Case {
        seed: 145,
        voters: 3,
        seconds,
        timing,
        deployment,
        steady: requests(10, 50, 20),
        steps: Vec::new(),
    }
}

impl Case {
    fn with(mut self, change: impl FnOnce(&mut Case)) -> Case {
        change(&mut self);
        self
    }

    fn step(mut self, time_ms: u64, for_ms: Option<u64>, at: Place, what: Move) -> Case {
        let dice = &mut Dice(self.seed + self.steps.len() as u64).split();
        self.steps.push(Step { time_ms: Some(time_ms), for_ms, ..Step::new(what, at, dice) });
        self
    }

    /// A fault that lasts until the end.
    fn fault(self, time_ms: u64, at: Place, fault: Fault) -> Case {
        self.step(time_ms, None, at, Move::Fault(fault))
    }

    fn task(self, second: u64, task: Task) -> Case {
        self.step(1_000 * second, None, Any, Move::Task(task))
    }

    /// So many short commands come in the first seconds, and then all voters take a snapshot.
    fn past(self, commands: u64) -> Case {
        let stream = Move::Requests(requests(commands.div_ceil(6), 0, 0));
        self.step(1_000, Some(6_000), Any, stream).step(8_000, None, Any, Move::Snapshot)
    }

    fn plan(&self) -> Walks {
        let load = Move::Requests(self.steady);
        let mut steps =
            self.clone().step(0, None, Any, load).step(1_000 * self.seconds, None, Any, Move::Checkup).steps;
        steps.sort_by_key(|step| step.time_ms);
        let (voters, timing, lasting) = (Some(self.voters), Some(self.timing), Some(self.deployment));
        let walk = Walk { voters, timing, lasting, ..Walk::new(Dice(self.seed), steps) };
        Walks { seed: self.seed, clients: 1, scale: 1, walks: vec![walk] }
    }

    fn run(&self) -> Ran {
        Ran(run_built_in(&self.plan(), &RunOptions::default()))
    }

    /// Runs it, and demands that it passes.
    #[track_caller]
    fn pass(&self) -> Ran {
        let ran = self.run();
        assert_eq!(ran.failure(), "", "{:#?}", ran.0.trace.world.story);
        ran
    }

    fn run_with(&self, sabotage: Sabotage) -> Ran {
        SABOTAGE.set(Some(sabotage));
        let ran = self.run();
        SABOTAGE.set(None);
        ran
    }

    /// Demands that it fails with these words, and that no known defect takes the blame.
    #[track_caller]
    fn assert_caught(&self, words: &str, sabotage: Sabotage) {
        let ran = self.run_with(sabotage);
        assert!(ran.failure().contains(words), "expected {words:?}, found {:?}", ran.failure());
        assert_eq!(ran.0.trace.world.known_defect, None);
    }
}

impl Ran {
    fn failure(&self) -> String {
        self.0.failure.as_ref().map_or(String::new(), |it| format!("{}: {}", it.oracle, it.what))
    }

    fn count(&self, what: &str) -> u64 {
        self.0.counts.get(what)
    }

    fn metrics(&self) -> &Metrics {
        &self.0.trace.world.metrics
    }
}
