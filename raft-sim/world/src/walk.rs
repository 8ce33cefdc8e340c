//! The host of the node that raft-net ships, with its moves and its invariants.
//!
//! ```text
//!   the engine -> moves.rs, calls.rs, damage.rs, calm.rs, scenarios.rs -> host.rs -> rules.rs, oracles.rs
//!                 deployment.rs: nodes for the preset `lasting`           pair.rs: links alone
//! ```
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

mod audits;
mod calls;
mod calm;
mod checkups;
mod commands;
mod damage;
mod deployment;
mod drills;
mod false_starts;
mod floods;
mod foreign;
mod ghosts;
mod host;
mod inputs;
mod ledger;
mod links;
mod moves;
mod oracles;
mod outages;
mod pair;
mod read_back;
mod recordings;
mod refounding;
mod rules;
mod scenarios;
mod settings;
mod ticks;

use self::host::Cluster;
use self::inputs::Input;
use self::pair::Pair;
use self::settings::Settings;
use crate::steps::Walk;
use crate::world::Walked;
use crate::world::{Application, Host, Verdict, World};
use crate::{counts, lasting};

/// Runs a walk of complete nodes: with the ledger, or with an application whose commands and states are `scale` times as long as usual.
pub(crate) fn run(
    walk: &Walk,
    mut application: Option<&mut dyn Application>,
    scale: u64,
    is_traced: bool,
) -> Walked {
    let ran = World::run(walk, is_traced, |world| {
        if walk.is_of_pair {
            world.found(2, 2);
            let mut pair = Pair::new(walk.settings, &mut world.log);
            return walk.steps.iter().try_for_each(|step| pair.take(step));
        }
        run_cluster(walk, world, application.as_deref_mut().map(|it| it as _), scale)
    });
    Walked::of(ran, application.as_deref())
}

fn run_cluster<'l>(
    walk: &Walk,
    world: &'l mut World<Input>,
    application: Option<&'l mut dyn Application>,
    scale: u64,
) -> Verdict {
    let (walk, d) = (&*walk.in_real_bytes(), &mut world.dice);
    let mut settings = Settings::draw(walk.voters, d);
    if application.is_some() {
        let is_of_user = !walk.is_of_store && walk.lasting.is_none();
        settings = settings.for_application(scale, is_of_user, d);
    }
    if let Some(timing) = walk.timing {
        settings = settings.timed(timing, d);
    }
    let mut cluster = Cluster::new(world, settings.deployed(walk), application);
    let mut end = match walk.lasting {
        Some(_) => lasting::run(walk, &mut cluster),
        None => walk.steps.iter().try_for_each(|step| cluster.take(step)),
    };
    if let Some(recorded) = cluster.settings.recorded {
        end = end.and_then(|()| cluster.replay_recordings(recorded));
    }
    cluster.world.log.counts.add(counts::ELECTIONS, cluster.rules.elections());
    cluster.world.log.served += cluster.rules.requests.served();
    end
}

#[cfg(test)]
mod tests {
    mod lasting;
    pub(super) mod saboteurs;
}
