//! The reason of a refusal is true, and a request ends by its deadline.
//!
//! A refusal is always safe, and clients ask again until some node takes their request. So no other rule notices a node that refuses for
//! nothing, or that forgets a request.

use raft_core::replica::{Outcome, Ticket};
use raft_core::{Instant, Limit, MembershipRefused, Refused, Span};
use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::sorted::Map;

use super::stalls::Stalls;
use crate::cluster::{ByNode, Scene};
use crate::counts::Tally;
use crate::rules::fact::{Fact, Order};
use crate::rules::notes::Notes;

/// So many forwarded commands may wait for an answer, says [`Limit::Forwards`].
const FORWARDS_MAX: u64 = 4_096;

/// A node with links may hold a command behind so many bytes of others, for a quarter of its timeout.
const HELD_FROM: u64 = 256 << 10;

/// The open requests of clients.
#[derive(Clone, Debug, Default)]
pub(crate) struct Refusals {
    /// When they must end, by the node's clock, and whether they are queries.
    deadlines: ByNode<Map<Ticket, (Instant, bool)>>,
    /// The commands that may be held, and until when.
    held: ByNode<Map<Ticket, Instant>>,
    /// None of them must end before then.
    earliest: ByNode<Instant>,
    /// The `uncommitted_bytes_max` that its host has last set.
    uncommitted_max: ByNode<u64>,
}

impl Refusals {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        notes: &mut Notes<'_>,
        stalls: &Stalls,
    ) -> Result<(), Breach> {
        if let Fact::Started { node, config } | Fact::Reconfigured { node, config } = fact {
            self.uncommitted_max[node] = config.uncommitted_bytes_max;
        }
        match fact {
            Fact::Started { node, .. } | Fact::ClockSetBack { node } => {
                self.deadlines[node].clear();
                self.held[node].retain(|_, until| {
                    *until = Instant(0);
                    matches!(fact, Fact::ClockSetBack { .. })
                });
            }
            Fact::Asked { node, ticket, timeout, is_query } => {
                let mut end = scene.reading(node).plus(timeout);
                if !is_query && open_bytes(scene, node) > HELD_FROM {
                    self.held[node].insert(ticket, scene.reading(node).plus(Span(timeout.0 / 16 * 4)));
                    end = end.plus(Span(timeout.0 / 4 + 4));
                }
                self.deadlines[node].insert(ticket, (end, is_query));
                self.earliest[node] = self.earliest[node].min(end);
            }
            Fact::OfferedCommands { node, tickets, .. } if open_bytes(scene, node) > HELD_FROM => {
                let until =
                    scene.reading(node).plus(Span(scene.env.setup.settings.proposal_timeout / 16 * 4));
                tickets.iter().for_each(|ticket| _ = self.held[node].insert(*ticket, until));
            }
            Fact::Replied { node, ticket, outcome } => {
                if let Outcome::Refused(why) = outcome {
                    self.check_refusal(scene, stalls, node, ticket, why)?;
                    let is_behind = scene.cluster.nodes[node]
                        .running()
                        .is_some_and(|running| running.replica.apply_wait().0 > 0);
                    notes.tally_many(
                        Tally::RefusedForPace,
                        (is_behind && *why == Refused::Busy(Limit::Proposals)).into(),
                    );
                }
                self.deadlines[node].remove(&ticket);
                self.held[node].remove(&ticket);
            }
            Fact::Ordered { node, order: Order::Members(target), refusal: Some(why) }
                if !scene.is_overfilled(why) =>
            {
                check_refused_change(scene, node, why, target.is_forced)?
            }
            Fact::Rests { node, .. } => self.check_deadlines(scene, node)?,
            _ => {}
        }
        Ok(())
    }

    /// A node refuses the request of a client, which is still among its open ones.
    fn check_refusal(
        &self,
        scene: Scene<'_>,
        stalls: &Stalls,
        node: usize,
        ticket: Ticket,
        why: &Refused,
    ) -> Result<(), Breach> {
        let Some((running, view)) = scene.cluster.nodes[node].running().zip(scene.view(node)) else {
            return Ok(());
        };
        let (replica, settings) = (&running.replica, &scene.env.setup.settings);
        let open = running.tickets.len() as u64;
        let leads = replica.raft().is_leader();
        let held_until = self.held[node].get(&ticket);
        let is_true = match why {
            Refused::Busy(Limit::Proposals)
                if held_until.is_some_and(|until| *until <= scene.reading(node)) =>
            {
                true
            }
            Refused::Busy(Limit::UncommittedBytes)
                if open_bytes(scene, node) / 4 >= self.uncommitted_max[node] =>
            {
                true
            }
            Refused::TimedOut if held_until.is_some() => true,
            Refused::NotLeader(known) => !leads && *known == replica.raft().leader(),
            Refused::TooLarge { bytes, bytes_max } => {
                bytes > bytes_max && *bytes_max == settings.command_bytes_max
            }
            Refused::Busy(Limit::Tickets) => open > settings.tickets_max,
            Refused::Busy(Limit::Reads) => open > settings.reads_max,
            Refused::Busy(Limit::Proposals) => {
                leads || running.work.is_some() || (replica.is_detached() && view.applied < view.commit)
            }
            Refused::Busy(Limit::Handover) => leads,
            Refused::Busy(Limit::UncommittedBytes) => leads && view.commit < view.last.index,
            Refused::Busy(Limit::UnsyncedBytes) => {
                replica.raft().memory().unsynced >= settings.unsynced_bytes_max
            }
            Refused::Busy(Limit::OldestWrite(age)) => {
                let now = scene.reading(node);
                let has_lasted = |since| running.lost_time || now.since(since) >= *age;
                age.0 >= scene.cluster.nodes[node].election_timeout / 2
                    && stalls.busy_since(node).is_some_and(has_lasted)
            }
            Refused::Busy(Limit::DiskReserve) => running.reserve_from.is_some(),
            Refused::Busy(Limit::Forwards) => ticket.0 >= FORWARDS_MAX,
            Refused::Busy(Limit::OfLeader) => settings.forwarding,
            Refused::TimedOut => {
                self.deadlines[node].get(&ticket).is_none_or(|(end, _)| *end <= scene.reading(node))
            }
            Refused::FeatureLevel(needed) => {
                replica.raft().live_configurations().any(|live| live.feature_level < *needed)
            }
            Refused::Stopped => replica.raft().stopped().is_some(),
            // Only another node knows the first, and only the user's types the second.
            Refused::LeaderChanged | Refused::Unencodable => true,
            // These answer an operator.
            Refused::Membership(_)
            | Refused::NoSuccessor
            | Refused::Leads
            | Refused::SoleVoter
            | Refused::Snapshot(_) => false,
        };
        // After a late poll, the reason may be gone.
        if is_true || running.has_deferred { Ok(()) } else { Err(untrue(node, why)) }
    }

    /// A node has no action left. It must want a tick by the deadline of each open request, since nothing else may happen until then.
    fn check_deadlines(&mut self, scene: Scene<'_>, node: usize) -> Result<(), Breach> {
        let Some(running) = scene.cluster.nodes[node].running() else { return Ok(()) };
        let tick = running.replica.next_tick();
        if tick.is_some_and(|tick| tick <= self.earliest[node]) {
            return Ok(());
        }
        self.earliest[node] =
            self.deadlines[node].values().map(|(end, _)| *end).min().unwrap_or(Instant(u64::MAX));
        // A command that is committed waits for its response, however long the state machine takes.
        let timed = self.deadlines[node].values().filter(|(_, is_query)| *is_query || running.work.is_none());
        let Some(deadline) = timed.map(|(end, _)| end).min() else { return Ok(()) };
        let now = scene.reading(node);
        if tick.is_some_and(|tick| tick <= now.max(*deadline)) {
            return Ok(());
        }
        let left = |until: Instant| until.since(now).0;
        let asked = tick.map_or("no tick".to_owned(), |tick| format!("a tick in {} us", left(tick)));
        let what = format!(
            "a request at n{} must end in {} us, and the node asks for {asked}",
            node + 1,
            left(*deadline)
        );
        Err(Breach::new(FailureKind::Invariant, "deadline", what))
    }
}

/// The most bytes that the open commands of a node with links may have, with one more.
fn open_bytes(scene: Scene<'_>, node: usize) -> u64 {
    let running = scene.cluster.nodes[node].running().filter(|running| running.linked.is_some());
    running.map_or(0, |running| (running.tickets.len() as u64 + 1) * scene.env.setup.entry_bytes_max())
}

/// A leader refuses to change the members.
fn check_refused_change(scene: Scene<'_>, node: usize, why: &Refused, is_forced: bool) -> Result<(), Breach> {
    let (Some(running), Refused::Membership(reason)) = (scene.cluster.nodes[node].running(), why) else {
        return Ok(());
    };
    let raft = running.replica.raft();
    let commit = scene.commit_of(node);
    let is_true = match reason {
        MembershipRefused::UnderWay => {
            scene.cluster.changes.waits_for(1 << node) || raft.configuration().is_joint()
        }
        MembershipRefused::NotReady => {
            raft.id_at(commit).is_none_or(|entry| entry.term < raft.term())
                || raft.configurations().iter().any(|(index, _)| *index > commit)
        }
        MembershipRefused::NoQuorum => !is_forced,
        // The operator asks for nothing of that kind.
        MembershipRefused::NoVoters
        | MembershipRefused::Twice(_)
        | MembershipRefused::TooLarge
        | MembershipRefused::TooLate
        | MembershipRefused::OldVersion(_) => false,
    };
    if is_true { Ok(()) } else { Err(untrue(node, why)) }
}

fn untrue(node: usize, why: &Refused) -> Breach {
    let what = format!("n{} refuses a request with a reason that is not true: {why}", node + 1);
    Breach::new(FailureKind::Invariant, "refusal", what)
}
