//! A healed core that has all members must fall quiet once nothing is left to do, and a follower that a client wakes tells its leader.
//!
//! `quiet` is off with priorities, a missing member, or a removed node that runs. `silent-waking` is off at a late poll.

use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::Scene;
use crate::env::Event;
use crate::rules::fact::Fact;
use crate::schedule::nodes_of;

/// A healed core without anything to do must be quiet after this time, in election timeouts. A node that has started repeats a question
/// after eight of them.
const QUIET_TIMEOUTS: u64 = 20;

/// Wakings begin that time anew, until it has passed so often.
const WAKINGS_MAX: u64 = 4;

/// The rules about quiet nodes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Quiescence {
    /// When a quiet node last woke.
    woken: u64,
    /// The nodes that were awake after another event than a request, and were not polled since.
    roused: u16,
}

impl Quiescence {
    #[inline(always)]
    pub(in crate::rules) fn see(&mut self, fact: Fact<'_>, scene: Scene<'_>) -> Result<(), Breach> {
        match fact {
            Fact::Woke { .. } => self.woken = scene.env.now,
            Fact::Defers { node } if !matches!(scene.env.present, Event::Request { .. }) => {
                let is_awake = scene.raft(node).is_some_and(|raft| !raft.is_quiet());
                self.roused |= u16::from(is_awake) << node;
            }
            Fact::Rests { node, .. } if self.roused >> node & 1 == 1 => self.roused ^= 1 << node,
            Fact::Rests { node, has_told: false } => check_silent_waking(scene, node)?,
            _ => {}
        }
        Ok(())
    }

    /// The core has nothing to do since `since`. Whether it must fall quiet, and has not yet. Late messages may wake it again.
    ///
    /// # Errors
    /// It takes too long.
    pub(crate) fn is_falling_quiet(&self, scene: Scene<'_>, core: u16, since: u64) -> Result<bool, Breach> {
        let is_awake = |node: &usize| scene.running(*node).is_none_or(|running| !running.is_quiet);
        let has_priorities = scene.env.setup.priorities.iter().any(|priority| *priority > 0);
        let may_sleep = scene.env.setup.settings.quiescence;
        let within = QUIET_TIMEOUTS * scene.longest_timeout();
        // A state that wants to be woken soon is something to do, and it may ask again and again.
        let is_busy = |node: usize| {
            let wakes_in = scene.running(node).and_then(|running| running.replica.wakes_in());
            wakes_in.is_some_and(|span| span < within)
        };
        let must_sleep = may_sleep && !has_priorities && scene.is_whole(core) && !nodes_of(core).any(is_busy);
        let awake = nodes_of(scene.cluster.members_of(core)).find(is_awake).filter(|_| must_sleep);
        let is_restless = scene.env.now > since + WAKINGS_MAX * within;
        let has_outsider = nodes_of(scene.env.all() & !scene.cluster.members_of(core))
            .any(|node| scene.running(node).is_some());
        match awake {
            // A removed node that hears nobody asks for votes for ever, and those that it asks must wake: their members may be old.
            Some(_) if is_restless && has_outsider => Ok(false),
            Some(node) if is_restless || scene.env.now > since.max(self.woken) + within => {
                let what =
                    format!("n{} is awake, and there is nothing to do: {}", node + 1, scene.state_of(core));
                Err(Breach::new(FailureKind::Liveness, "quiet", what).at(node))
            }
            awake => Ok(awake.is_some()),
        }
    }
}

/// A node has told nobody to wake. So it must not be a follower that a client has just woken: its timer would run, its leader would
/// stay quiet, and it would campaign for nothing.
fn check_silent_waking(scene: Scene<'_>, node: usize) -> Result<(), Breach> {
    let Some(running) = scene.running(node).filter(|running| running.is_quiet && !running.leads) else {
        return Ok(());
    };
    let is_woken = matches!(scene.env.present, Event::Request { .. }) && !running.replica.raft().is_quiet();
    if !is_woken || running.replica.stopping().is_some() {
        return Ok(());
    }
    let what = format!("a client woke n{}, and it does not tell its leader", node + 1);
    Err(Breach::new(FailureKind::Liveness, "silent-waking", what))
}
