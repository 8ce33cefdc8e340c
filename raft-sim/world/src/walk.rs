//! Runs a walk: the short life of a small cluster, in which each step makes a request, injects a fault or lets time pass.
//!
//! ```text
//!   the steps, reflexes.rs -> moves.rs, calls.rs, damage.rs, calm.rs, scenarios.rs -> host.rs <-> inputs.rs, timing.rs
//!       `-> pair.rs: links alone                                                        `-> rules.rs, oracles.rs
//! ```
//!
//! The schedule is only a property of the queue of inputs. The shuffled one has no latencies, and the clocks move only in some steps.
//! Under the timed one (`timing.rs`), each input takes its time.
//!
//! Each machine runs the node that raft-net ships. Its state machine is the ledger (`ledger.rs`), or an [`Application`]. Requests
//! go through the node's client. The clients of the ledger also send single requests straight to the replica inside the node, because
//! the client's retries could hide a mistake of the replica. For the same reason, one walk in six drops the nodes' own messages.
//!
//! A walk of the ledger has two to five machines, and three rounds of about 64 random steps. Some steps are triggered right after a rare
//! event, such as a log truncation. After each round the faults end, and the cluster must converge and serve. Before the last round
//! ends, a majority must serve while the other nodes keep their faults. A scenario and a checkup follow. Nodes run different versions,
//! and in one walk of four each start draws its own settings. One shuffled walk in eight and every second timed one use the real link
//! layer. One walk in four has the oracles, and a third lose their cluster and restore it. One in twelve repeats a step up to thousands
//! of times, to overflow the queues that no setting can shrink. One shuffled walk in ten runs two links without replicas.
//!
//! A walk of an application has at most seven voters. It has only the moves that a state machine can notice
//! (`Move::suits_applications`), and none of the checks that copy a disk. Its last step sends the final operations of the clients.
//!
//! # Not covered
//!
//! - Only copies of a disk get sectors of zeros, and lose more data than the cluster is meant to survive.
//! - A state becomes wrong, and a voter is far away, only in a scenario, where no other fault strikes. Such a scenario ends the walk,
//!   without a checkup and without a replay of the recordings that are still open.
//! - Any two machines can talk, whatever keys their nodes know. The operator changes the members at the replica, and not through the
//!   node's calls for single members.
//! - The node's own timers need a monotonic clock. If a process waits for one of them after its clock was set back, it is restarted.
//! - A walk ends without a failure if a node that has lost data refuses to start and has been the only voter at any time, or if a node
//!   stops while another one checks for a rollback. A test bounds how often that happens.

mod application;
mod audits;
mod calls;
mod calm;
mod checkups;
mod commands;
mod damage;
mod drift;
mod drills;
mod false_starts;
mod floods;
mod foreign;
mod ghosts;
mod host;
mod inputs;
mod ledger;
mod links;
mod log;
mod moves;
mod oracles;
mod outages;
mod pair;
mod read_back;
mod recordings;
mod reflexes;
mod refounding;
mod rules;
mod scenarios;
mod settings;
mod ticks;
mod timing;

use std::panic::{AssertUnwindSafe, catch_unwind};

use raft_sim_oracles::failure::{Breach, FailureKind, panic_message};

pub use self::application::{Application, Failed};
use self::host::Cluster;
pub(crate) use self::log::Log;
use self::pair::Pair;
use self::rules::{End, Verdict};
use self::settings::Settings;
use crate::counts;
use crate::steps::Walk;

impl Walk {
    /// Runs the ledger, or an application whose commands and states are `scale` times as long as usual.
    pub(crate) fn run(
        &self,
        mut application: Option<&mut dyn Application>,
        scale: u64,
        is_traced: bool,
    ) -> (Log, Option<Breach>) {
        let mut log = Log::new(is_traced, self.fork);
        let end = catch_unwind(AssertUnwindSafe(|| {
            if self.is_of_pair {
                let mut pair = Pair::new(self.settings, &mut log);
                return self.steps.iter().try_for_each(|step| pair.take(step));
            }
            self.run_cluster(application.as_deref_mut().map(|it| it as _), scale, &mut log)
        }));
        log.counts.hit(counts::WALKS);
        log.counts.add(counts::WALK_INPUTS, log.inputs);
        log.counts.add(counts::OPERATIONS_ANSWERED, log.served);
        log.counts.sometimes(
            "walks that ended since an only voter lost data",
            matches!(end, Ok(Err(End::QuorumLost))),
        );
        let breach = match end {
            Ok(Ok(()) | Err(End::QuorumLost | End::Finished)) => None,
            Ok(Err(End::Broken(breach))) => Some(*breach),
            Err(panic) => Some(Breach { node: log.applying, ..panicked(&*panic) }),
        };
        let Some(application) = application else { return (log, breach) };
        let verdict = || match catch_unwind(AssertUnwindSafe(|| application.verdict())) {
            Ok(verdict) => verdict.err().map(Breach::from),
            Err(panic) => Some(panicked(&*panic)),
        };
        (log, breach.or_else(verdict).map(|breach| application.explain(&breach)))
    }

    fn run_cluster<'l>(
        &self,
        application: Option<&'l mut dyn Application>,
        scale: u64,
        log: &'l mut Log,
    ) -> Verdict {
        let mut dice = self.settings;
        let mut settings = Settings::draw(self.voters, &mut dice);
        if application.is_some() {
            settings = settings.for_application(scale, &mut dice);
        }
        if let Some(timing) = self.timing {
            settings = settings.timed(timing, &mut dice);
        }
        let mut cluster = Cluster::new(settings, dice, application, log);
        let mut end = self.steps.iter().try_for_each(|step| cluster.take(step));
        if let Some(recorded) = cluster.settings.recorded {
            end = end.and_then(|()| cluster.replay_recordings(recorded));
        }
        cluster.log.counts.add(counts::ELECTIONS, cluster.rules.elections());
        cluster.log.served += cluster.rules.requests.served();
        end
    }

    /// The number of its machines, and of the voters among them at the beginning.
    #[must_use]
    pub fn nodes(&self) -> (u8, u8) {
        let settings = Settings::draw(self.voters, &mut self.settings.clone());
        if self.is_of_pair { (2, 2) } else { (settings.machines as u8, settings.voters as u8) }
    }
}

fn panicked(panic: &(dyn std::any::Any + Send)) -> Breach {
    Breach::new(FailureKind::Panic, "panic", panic_message(panic))
}

#[cfg(test)]
mod tests {
    pub(super) mod saboteurs;
}
