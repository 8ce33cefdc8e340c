//! After the chaos all machines of a subject are healed, and the cluster must make progress.
//!
//! 1. Each client gets the answers to its closing operations, and each member applies all that a client was told of.
//! 2. The links lose nothing any more, and the cluster has time to calm down.
//! 3. The clients do the same again. While no role changes, each request must get a reply: a client that asks again would hide a lost one.

use raft_sim_oracles::failure::{Breach, FailureKind};

use super::{Role, Subjects};
use crate::clients::Context;
use crate::counts;
use crate::env::{Condition, Env, Period};
use crate::rules::raft::View;
use crate::schedule::nodes_of;

/// The bound of a stage in election timeouts, beside the time for the entries that a member may lack.
const TIMEOUTS_MAX: u64 = 100;
/// The length of the second stage.
const CALM_TIMEOUTS: u64 = 6;
/// The longest wait for a reply in the third stage.
const REPLY_TIMEOUTS: u64 = 10;

/// The time after the healing.
#[derive(Clone, Debug)]
pub(super) struct Closing {
    stage: Stage,
    deadline: u64,
}

#[derive(Clone, Debug)]
enum Stage {
    Asking,
    Calming,
    /// With the role and the term of each member at its beginning.
    AskingAgain {
        since: u64,
        roles: Vec<(Role, u64)>,
    },
}

impl Closing {
    /// Ends all faults.
    pub(super) fn begin(Context { env, clients }: &mut Context<'_>, view: &View) -> Closing {
        env.record_healing(env.all());
        env.period = Period::Healed;
        env.network.heal();
        env.end_waits(env.all());
        for node in 0..env.machines.len() {
            env.machines[node].condition = Condition::default();
            env.plan_start(node, 0);
        }
        clients.forget_waits();
        clients.wake(env);
        Closing { stage: Stage::Asking, deadline: bound(env, view) }
    }
}

/// The deadline of a stage that begins now. A slow leader sends one entry at a time, and repeats a lost one with its next heartbeat.
fn bound(env: &Env, view: &View) -> u64 {
    let (timeout, disk) = (env.setup.election_timeout, &env.setup.disk);
    let entries = view.nodes.iter().map(|node| node.last()).fold(view.told, u64::max);
    let each = env.round_trip() + 8 * (disk.sync_latency + disk.write_latency) + timeout / 8;
    env.now.saturating_add(TIMEOUTS_MAX * timeout).saturating_add(entries.saturating_mul(each))
}

impl Subjects<'_, '_> {
    /// Goes on to the next stage if the present one is over. Returns true after the last one.
    pub(super) fn advance_closing(&mut self, context: &mut Context<'_>) -> Result<bool, Breach> {
        let Context { env, clients } = context;
        let is_done = clients.are_finished() && self.is_level();
        let roles = Vec::from_iter(
            nodes_of(self.members()).map(|node| &self.view.nodes[node]).map(|it| (it.role, it.term)),
        );
        let Some(closing) = &mut self.closing else { return Ok(false) };
        let timeout = env.setup.election_timeout;
        match &closing.stage {
            Stage::Asking if is_done => {
                env.network.end_noise();
                closing.stage = Stage::Calming;
                closing.deadline = env.now + CALM_TIMEOUTS * timeout + env.setup.network.noise.spike;
            }
            Stage::Calming if env.now >= closing.deadline => {
                clients.close_again();
                clients.wake(env);
                (closing.stage, closing.deadline) =
                    (Stage::AskingAgain { since: env.now, roles }, bound(env, &self.view));
            }
            Stage::AskingAgain { since, roles: before } if is_done => {
                let waiting = self.open.values().find(|open| open.since >= *since && roles == *before);
                let Some(open) = waiting else { return self.check_facts(env).map(|()| true) };
                if env.now > open.since + REPLY_TIMEOUTS * timeout {
                    let (kind, waited) =
                        (if open.is_query { "query" } else { "command" }, env.now - open.since);
                    let what = format!(
                        "n{} has not answered a {kind} for {waited} us without faults",
                        open.node + 1
                    );
                    return Err(Breach::new(FailureKind::Liveness, "slow-answer", what).at(open.node));
                }
            }
            Stage::Asking | Stage::AskingAgain { .. } if env.now > closing.deadline => {
                let what = format!("not converged in time: {}; {}", self.state(), clients.unfinished());
                return Err(Breach::new(FailureKind::Liveness, "liveness", what));
            }
            Stage::Asking | Stage::Calming | Stage::AskingAgain { .. } => {}
        }
        Ok(false)
    }

    /// The operator asks only a leader whose members it knows. Without these facts, a hunt would pass and have tested nothing.
    fn check_facts(&self, env: &Env) -> Result<(), Breach> {
        let (needs_leader, needs_members) = self.capabilities.needs();
        let lacking = if needs_leader && env.counts.get(counts::ELECTIONS) == 0 {
            "Role"
        } else if needs_members && self.view.nodes.iter().all(|node| node.members.is_none()) {
            "Members"
        } else {
            return Ok(());
        };
        let what = format!("the system under test reports no Fact::{lacking}, which its capabilities need");
        Err(Breach::new(FailureKind::Gate, "facts", what))
    }

    /// Whether each member has applied all that a client was told of, as far as the subject reports that.
    fn is_level(&self) -> bool {
        let is_reported = self.view.nodes.iter().any(|node| node.applied > node.restored);
        !is_reported || nodes_of(self.members()).all(|node| self.view.nodes[node].applied >= self.view.told)
    }

    /// The members, in words.
    fn state(&self) -> String {
        let words = |node: usize| {
            let own = &self.view.nodes[node];
            let role = format!("{:?}", own.role).to_lowercase();
            let (term, last, commit, applied) = (own.term, own.last(), own.commit, own.applied);
            format!("n{}: {role} in term {term}, last {last}, commit {commit}, applied {applied}", node + 1)
        };
        nodes_of(self.members()).map(words).collect::<Vec<_>>().join("; ")
    }
}
