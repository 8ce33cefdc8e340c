//! Random walks: short lives of a small cluster, in which the order of events is free of the time.
//!
//! A run spends most of its events on steady replication, and its timers end a rare state before a second rare thing meets it. A walk
//! has no datagrams, no latencies and no load. Nearly each of its steps changes something, and the clocks move only in some of them.
//!
//! ```text
//!   the steps, reflexes.rs -> moves.rs, damage.rs, calm.rs -> host.rs <-> inputs.rs
//!       `-> pair.rs: links alone                                `-> rules.rs
//! ```
//!
//! A walk has no wrong states, drifting clocks or sectors of zeros in a node's own disk, and its syncs never fail halfway. Only a server
//! that is no member is wiped. A walk ends without a failure if a node that has lost data refuses to start and has been the only voter at
//! any time, or if a node stops while another one checks for a rollback. A test bounds how often that happens.
//!
//! A walk has two to five machines, and three rounds of about 64 random steps. Some steps are triggered right after a rare event, such
//! as a log truncation. After each round the faults end, and the cluster must converge and serve. Before the last round ends, a
//! majority must serve without the other nodes. Nodes run different versions. One
//! walk in eight sends its messages through the real link layer, one in four has the safety rules of timed runs, and a third lose their
//! cluster and restore it. One in twelve repeats a step up to thousands of times, to overflow the queues that no setting can shrink.
//! One in ten runs two links without replicas.

mod audits;
mod calm;
mod checkups;
mod commands;
mod damage;
mod drills;
mod false_starts;
mod floods;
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
mod settings;
mod ticks;

use std::panic::{AssertUnwindSafe, catch_unwind};

use raft_sim_oracles::failure::{Breach, FailureKind, panic_message};

use self::host::Cluster;
use self::log::Log;
use self::pair::Pair;
use self::rules::End;
use self::settings::Settings;
use crate::counts;
use crate::steps::Walk;

impl Walk {
    pub(crate) fn run(&self, is_traced: bool) -> (Log, Option<Breach>) {
        let mut log = Log::new(is_traced);
        let end = catch_unwind(AssertUnwindSafe(|| {
            if self.is_of_pair {
                let mut pair = Pair::new(self.settings, &mut log);
                return self.steps.iter().try_for_each(|step| pair.take(step));
            }
            let mut cluster = Cluster::new(self.settings, &mut log);
            let end = self.steps.iter().try_for_each(|step| cluster.take(step));
            let end = end.and_then(|()| cluster.replay_recordings(cluster.settings.recorded));
            let (elections, served) = (cluster.rules.elections(), cluster.rules.requests.served());
            log.counts.add("elections in walks", elections);
            log.counts.add(counts::WALK_REQUESTS, served);
            end
        }));
        log.counts.hit("random walks");
        log.counts.add(counts::WALK_INPUTS, log.inputs);
        log.counts.sometimes(
            "walks that ended since an only voter lost data",
            matches!(end, Ok(Err(End::QuorumLost))),
        );
        let breach = match end {
            Ok(Ok(()) | Err(End::QuorumLost)) => None,
            Ok(Err(End::Broken(breach))) => Some(*breach),
            Err(panic) => Some(Breach::new(FailureKind::Panic, "panic", panic_message(&*panic))),
        };
        (log, breach)
    }

    /// The number of its machines, and of the voters among them at the beginning.
    #[must_use]
    pub fn nodes(&self) -> (u8, u8) {
        let settings = Settings::draw(&mut self.settings.clone());
        if self.is_of_pair { (2, 2) } else { (settings.machines as u8, settings.voters as u8) }
    }
}
