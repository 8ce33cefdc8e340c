//! The faults of the schedule that strike any subject. They act on the environment. Of the processes they know only which one says
//! that it leads.

#![allow(clippy::wildcard_enum_match_arm, reason = "the other kinds are left to the processes")]

use raft_sim_oracles::failure::Breach;

use crate::clients::Context;
use crate::env::{Crash, Env, Event, number};
use crate::schedule::{Deception, Fault, FaultKind, Shape, Target, nodes_of};
use crate::subject::Subjects;
use crate::trace::What;

/// A disk that fills up has either no free space, or this much.
const SPARE_BYTES: u64 = 32 << 10;

/// The nodes that a target means now.
pub(crate) fn targets(env: &Env, leader: Option<usize>, target: Target) -> Vec<usize> {
    match target {
        Target::Nodes(mask) => nodes_of(mask & env.all()).collect(),
        Target::Leader => vec![leader.unwrap_or(env.now as usize % env.machines.len())],
    }
}

/// A fault of the schedule begins, unless the run is closing.
pub(crate) fn begin(
    context: &mut Context<'_>,
    processes: &mut Subjects<'_, '_>,
    place: u32,
) -> Result<(), Breach> {
    let env = &mut *context.env;
    if env.is_closing() {
        return Ok(());
    }
    let fault = env.setup.faults[place as usize].clone();
    let until = env.now + fault.duration;
    if env.trace.is_on() {
        let nodes = fault.what.target().map(|target| targets(env, processes.leader(), target));
        let nodes = nodes.into_iter().flatten().map(number).collect();
        let (name, operator) = (fault.what.words(), fault.what.is_operation());
        env.add_record(None, What::Fault { name, nodes, until, operator });
    }
    let pauses: Vec<u64> = env.machines.iter().map(|machine| machine.condition.paused_until).collect();
    strike_environment(env, processes.leader(), place, &fault);
    strike_processes(context.env, processes, &fault);
    processes.strike(context, place, &fault)?;
    for (node, before) in pauses.into_iter().enumerate() {
        let until = context.env.machines[node].condition.paused_until;
        if until > before && !processes.is_down(node) {
            context.env.record(Some(node), || What::Paused { until });
        }
    }
    Ok(())
}

/// Processes are killed, machines lose power, and clocks jump ahead.
fn strike_processes(env: &mut Env, processes: &mut Subjects<'_, '_>, fault: &Fault) {
    let down = Some(fault.duration);
    let (target, crash) = match fault.what {
        FaultKind::Kill(target) | FaultKind::KillThenPowerLoss(target) => (target, Crash::Kill { down }),
        FaultKind::PowerLoss(target) => (target, Crash::PowerLoss { down }),
        FaultKind::ClusterPowerLoss => {
            env.counts.hit("power losses of the whole cluster");
            (Target::Nodes(u16::MAX), Crash::PowerLoss { down })
        }
        FaultKind::ClockJump(target, by) => {
            for node in targets(env, processes.leader(), target) {
                env.counts.hit("clock jumps");
                env.machines[node].clock.jump(by);
                processes.arm_timer(env, node);
            }
            return;
        }
        _ => return,
    };
    for node in targets(env, processes.leader(), target) {
        processes.end(env, node, crash);
        if let FaultKind::KillThenPowerLoss(_) = fault.what {
            env.plan(env.now + fault.duration / 2, Event::PowerLoss { node: node as u8 });
        }
    }
}

/// The faults of links and machines, which need no call of a process.
fn strike_environment(env: &mut Env, leader: Option<usize>, number: u32, fault: &Fault) {
    let until = env.now + fault.duration;
    match (&fault.what, leader) {
        (FaultKind::Partition { shape, cut, messages }, _) => {
            // A partition of the leader cuts off the present leader.
            let is_aimed = *shape == Shape::Leader && cut.is_empty();
            let cut = if is_aimed { env.apart(&targets(env, leader, Target::Leader)) } else { cut.clone() };
            env.network.cut(number, *shape, cut, *messages);
            env.plan(until, Event::FaultEnds { fault: number });
        }
        (&FaultKind::Hold { from, messages }, _) => env.network.hold(env.now, from, messages, until),
        (&FaultKind::Clog { from, to }, _) if usize::from(from.max(to)) < env.machines.len() => {
            env.network.clog(from.into(), to.into(), until);
        }
        // The leader stays leader in its own view while the others elect a new one and write.
        (FaultKind::StaleLeader(Deception::LateAnswers), Some(leader)) => {
            let end = until + fault.duration;
            env.network.lull(number, leader, env.now, until);
            env.plan(end, Event::FaultEnds { fault: number });
        }
        (FaultKind::StaleLeader(Deception::Pause), Some(leader)) => {
            env.machines[leader].condition.paused_until = until;
        }
        (FaultKind::Slow(..), _) => env.counts.hit("slow nodes"),
        _ => {}
    }
    let Some(target) = fault.what.target() else { return };
    for node in targets(env, leader, target) {
        let machine = &mut env.machines[node];
        match fault.what {
            FaultKind::Pause(_) => machine.condition.paused_until = until,
            FaultKind::Slow(_, factor) => {
                (machine.condition.slow_until, machine.condition.slow_factor) = (until, factor)
            }
            FaultKind::DiskStall(_) => machine.condition.stalled_until = until,
            FaultKind::SyncError(_) => machine.condition.sync_error = true,
            FaultKind::WriteError(_) => machine.condition.write_error = true,
            FaultKind::DiskFull(_) => {
                let spare = env.choices.below(env.fault_stream, 2) * SPARE_BYTES;
                machine.fill_disk(until, spare);
            }
            _ => {}
        }
    }
}
