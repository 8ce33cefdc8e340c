//! The host of multi-Raft as the engine sees it, and what each step of a walk does.

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

use raft_sim_world::disk::VirtualDisk;
use raft_sim_world::plan::{Walk, Walks};
use raft_sim_world::run::{RunOptions, RunReport, run_walks};
use raft_sim_world::steps::{Fault, Move, Stage};
use raft_sim_world::world::{Host, Verdict, Walked, World};

use crate::cluster::{Cluster, Input, Mishap};
use crate::faults::DiskFaults;
use crate::keys::Keys;
use crate::load::Load;
use crate::operator::Operator;
use crate::plan::{self, TIMEOUT};
use crate::report;
use crate::service::Service;

/// The operator and the clients that wait act about so often.
const ROUND: u64 = TIMEOUT / 6;

pub(crate) struct Run<'a> {
    pub(crate) cluster: Cluster<'a>,
    pub(crate) load: Load,
    pub(crate) operator: Operator,
    /// The clients of each group.
    pub(crate) clients: u32,
    /// Whether the operator moves, restarts and deletes groups in this walk. Otherwise it only creates and repairs them.
    pub(crate) has_operator: bool,
    disk_faults: DiskFaults,
}

/// Runs a plan with the built-in service. With a trace, the story has every detail of the `detailed` microseconds.
#[must_use]
pub fn run_built_in(plan: &Walks, options: &RunOptions, detailed: &Range<u64>) -> RunReport {
    let run =
        |walk: &Walk, is_traced| run(walk, plan.clients, &mut Keys::new(plan, walk), is_traced, detailed);
    RunReport { is_edited: *plan != plan::built_in(plan.seed).into(), ..run_walks(plan, options.trace, &run) }
}

/// Runs a walk in which each group has so many clients. The trace and the history are those of the failing group, or else of the first one.
pub fn run(
    walk: &Walk,
    clients: u32,
    service: &mut dyn Service,
    is_traced: bool,
    detailed: &Range<u64>,
) -> Walked {
    let mut run = Run {
        cluster: Cluster::new(walk, is_traced, service),
        load: Load::default(),
        operator: Operator::default(),
        clients,
        has_operator: walk.steps.iter().any(|step| step.what == Move::Members),
        disk_faults: DiskFaults::default(),
    };
    let end = catch_unwind(AssertUnwindSafe(|| run.take_all(walk)));
    report::of(run.cluster.env, end, service, detailed)
}

impl Run<'_> {
    fn take_all(&mut self, walk: &Walk) -> Verdict {
        for (place, step) in walk.steps.iter().enumerate() {
            self.take(step)?;
            // A later stage may rewrite the history of a group, which no rule judges from then on.
            if step.what == Move::Stage(Stage::Close) || place + 1 == walk.length() {
                self.judge_histories()?;
            }
        }
        if let Some((name, group, failure)) = self.load.defect.take() {
            self.cluster.env.fail(Some(group), failure);
            self.world().log.trace.world.known_defect = Some(name);
        }
        self.cluster.env.verdict()
    }

    fn judge_histories(&mut self) -> Verdict {
        let Cluster { env, judge, service, .. } = &mut self.cluster;
        // A verdict is no part of the last event.
        env.world.log.inputs += 1;
        judge.groups.iter_mut().enumerate().try_for_each(|(number, group)| {
            env.running = (Some(number), None);
            group.ask(env, None, |oracles| oracles.survey());
            service.verdict(number).unwrap_or_else(|failure| group.fail(env, failure.into()));
            env.verdict()
        })
    }

    /// Clients send requests, and a short time passes. So the operator and the faults meet requests at each stage of their way.
    pub(crate) fn offer_load(&mut self) -> Verdict {
        self.load.offer(&mut self.cluster);
        let time = self.world().dice.octaves(15);
        self.pass(time)
    }

    /// The operator pursues its wishes, the clients that wait try again, and some time passes.
    pub(crate) fn round(&mut self) -> Verdict {
        self.operator.round(&mut self.cluster);
        self.load.insist(&mut self.cluster);
        let time = self.world().dice.below(2 * ROUND);
        self.pass(time)
    }

    /// Ends the requests that have got their replies, and the walk if a rule was violated.
    fn settle(&mut self) -> Verdict {
        self.cluster.env.verdict()?;
        self.load.take_replies(&mut self.cluster);
        self.cluster.env.verdict()
    }
}

impl Host for Run<'_> {
    type Input = Input;

    fn world(&mut self) -> &mut World<Input> {
        &mut self.cluster.env.world
    }

    fn deliver(&mut self, node: usize, input: Input) -> Verdict {
        self.cluster.handle(node, input);
        self.settle()
    }

    fn next_timer(&self) -> Option<u64> {
        self.cluster.next_poll()
    }

    fn wake(&mut self, _: Option<u64>) -> Verdict {
        self.cluster.request_polls();
        self.settle()
    }

    /// That of the first group. No step waits for a leader, so the first node stands for a missing one.
    fn leader(&self) -> Option<usize> {
        self.cluster.judge.groups.first().and_then(|_| self.cluster.newest_leader(0)).or(Some(0))
    }

    fn disk(&self, node: usize) -> &VirtualDisk {
        &self.cluster.machines[node].disk.files
    }

    fn end_process(&mut self, node: usize, loses_power: Option<bool>) -> Verdict {
        let loses_power = loses_power.unwrap_or_else(|| self.world().dice.one_in(2));
        self.cluster.crash(node, if loses_power { Mishap::PowerLoss } else { Mishap::Kill });
        Ok(())
    }

    #[allow(clippy::wildcard_enum_match_arm, reason = "the other moves strike a disk, or have no effect")]
    fn make(&mut self, what: Move, node: usize) -> Verdict {
        // The stages of a cluster at rest demand more than one with further faults can give.
        self.cluster.is_resting &= matches!(what, Move::Stage(_));
        match what {
            Move::Commands => self.offer_load()?,
            Move::Call => self.load.call(&mut self.cluster, node),
            Move::Members => self.operator.meddle(&mut self.cluster),
            Move::Beat => {
                self.operator.found_missing_groups(&mut self.cluster);
                self.round()?;
                self.disk_faults.resume(&mut self.cluster);
            }
            Move::Stage(stage) => self.perform_stage(stage)?,
            Move::Crash | Move::Kill | Move::PowerLoss | Move::Blackout => {
                let dice = &mut self.world().dice.split();
                self.make_common(what, node, dice)?;
            }
            _ => self.disk_faults.make(&mut self.cluster, what, node),
        }
        self.settle()
    }

    fn strike(&mut self, _: usize, fault: Fault) -> Verdict {
        self.cluster.env.assign_last_record(fault.group());
        Ok(())
    }

    fn follow_faults(&mut self) -> Verdict {
        self.cluster.note_backlogs();
        Ok(())
    }

    fn is_hindered(&mut self, node: usize, input: &Input) -> bool {
        self.cluster.hindrance(node, input).map(|fault| self.cluster.env.count(fault)).is_some()
    }
}
