//! Reads and state machines take their time. The long delays are faults, and end with the others.

use super::{Cue, Host};
use crate::cluster::physics::takes;
use crate::counts::Counter;

const SLOW_COMMANDS: Counter = "commands that took long to apply";
const SLOW_RESTORES: Counter = "states that took long to restore";

/// One work in so many takes up to the whole time of the deployment, and the others up to this share of it.
const LONG: (u64, u64) = (16, 256);

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) {
    if let Cue::Drained { node, commands: commands @ 1.. } = cue {
        spend(host, node, commands);
    }
}

/// A slow state machine has applied so many commands. Its host does nothing else for that time.
fn spend(Host { env, .. }: &mut Host<'_, '_>, node: usize, commands: u64) {
    let until = env.now + commands * env.setup.apply_time;
    if until > env.now && !env.is_closing() {
        env.counts.add(SLOW_COMMANDS, commands);
        let condition = &mut env.machines[node].condition;
        (condition.paused_until, env.struck) = (until.max(condition.paused_until), until.max(env.struck));
    }
}

pub(super) fn read_ends(Host { env, .. }: &mut Host<'_, '_>, node: usize, state_bytes: Option<u64>) -> u64 {
    let (stream, timeout) = (env.machines[node].disk_stream, env.setup.settings.election_timeout);
    let at = match env.setup.disk.read_latency {
        0 => env.disk_time(node, true, 0),
        _ if env.choices.below(stream, 64) == 63 && !env.is_closing() => {
            env.now + 1 + env.choices.below(stream, 8 * timeout)
        }
        mean => env.now + 1 + env.choices.exponential(stream, mean),
    };
    // A state machine may take its time to restore a state.
    let may_be_slow = state_bytes.is_some() && !env.is_closing() && env.setup.leftovers;
    let is_slow = may_be_slow && env.choices.below(stream, 2) == 1;
    env.counts.sometimes(SLOW_RESTORES, is_slow);
    let restoring = takes(state_bytes.unwrap_or(0), env.setup.disk.bytes_per_second)
        + if is_slow { env.choices.below(stream, timeout) } else { 0 };
    at + restoring
}

pub(super) fn work_takes(Host { env, .. }: &mut Host<'_, '_>, node: usize, is_restore: bool) -> u64 {
    let (stream, most) = (env.machines[node].disk_stream, env.setup.work_time);
    if most == 0 || env.is_closing() {
        return 1;
    }
    env.counts.hit(if is_restore { SLOW_RESTORES } else { SLOW_COMMANDS });
    let is_long = env.choices.below(stream, LONG.0) == LONG.0 - 1;
    let takes = 1 + env.choices.below(stream, if is_long { most } else { 1 + most / LONG.1 });
    env.counts.sometimes(
        "works of a detached state machine that took longer than an election timeout",
        takes > env.setup.settings.election_timeout,
    );
    takes
}
