//! The reason of a refusal is true, and a request ends by its deadline.
//!
//! A refusal is always safe, and clients ask again until some node takes their request. So no other rule notices a node that refuses for
//! nothing, or that forgets a request.

use raft_core::replica::Ticket;
use raft_core::{Instant, Limit, MembershipRefused, Refused};

use super::Host;
use crate::failure::{Breach, FailureKind};

/// So many forwarded commands may wait for an answer, says [`Limit::Forwards`].
const FORWARDS_MAX: u64 = 4_096;

impl Host<'_, '_> {
    /// A node refuses the request of a client, which is still among its open ones.
    pub(super) fn check_refusal(&self, node: usize, ticket: Ticket, why: &Refused) -> Result<(), Breach> {
        let Some((running, view)) = self.cluster.nodes[node].running().zip(self.view(node)) else {
            return Ok(());
        };
        let (replica, settings) = (&running.replica, &self.env.setup.settings);
        let open = running.tickets.len() as u64;
        let leads = replica.raft().is_leader();
        let is_true = match why {
            Refused::NotLeader(known) => !leads && *known == replica.raft().leader(),
            Refused::TooLarge { bytes, bytes_max } => {
                bytes > bytes_max && *bytes_max == settings.command_bytes_max
            }
            Refused::Busy(Limit::Tickets) => open > settings.tickets_max,
            // A leader also counts what the others ask of it.
            Refused::Busy(Limit::Reads) => leads || open > settings.reads_max,
            Refused::Busy(Limit::Proposals | Limit::Handover) => leads,
            Refused::Busy(Limit::UncommittedBytes) => leads && view.commit < view.last.index,
            Refused::Busy(Limit::UnsyncedBytes) => {
                replica.raft().memory().unsynced >= settings.unsynced_bytes_max
            }
            Refused::Busy(Limit::OldestWrite(age)) => {
                let now = self.reading(node);
                let has_lasted = |since| running.lost_time || now.since(since) >= *age;
                age.0 >= self.cluster.nodes[node].election_timeout / 2
                    && running.writes.busy_since.is_some_and(has_lasted)
            }
            Refused::Busy(Limit::DiskReserve) => running.reserve_from.is_some(),
            Refused::Busy(Limit::Forwards) => ticket.0 >= FORWARDS_MAX,
            Refused::Busy(Limit::OfLeader) => settings.forwarding,
            Refused::TimedOut => running.deadlines.get(&ticket).is_none_or(|end| *end <= self.reading(node)),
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
        if is_true { Ok(()) } else { Err(untrue(node, why)) }
    }

    /// A leader refuses to change the members.
    pub(super) fn check_refused_change(
        &self,
        node: usize,
        why: &Refused,
        is_forced: bool,
    ) -> Result<(), Breach> {
        let (Some(running), Refused::Membership(reason)) = (self.cluster.nodes[node].running(), why) else {
            return Ok(());
        };
        let raft = running.replica.raft();
        let commit = self.commit_of(node);
        let is_true = match reason {
            MembershipRefused::UnderWay => {
                self.cluster.operator.waits_for(1 << node) || raft.configuration().is_joint()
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

    /// A node has no action left. It must want a tick by the deadline of each open request, since nothing else may happen until then.
    pub(super) fn check_deadlines(&self, node: usize) -> Result<(), Breach> {
        let Some(running) = self.cluster.nodes[node].running() else { return Ok(()) };
        let Some(deadline) = running.deadlines.values().min() else { return Ok(()) };
        let (now, tick) = (self.reading(node), running.replica.next_tick());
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

fn untrue(node: usize, why: &Refused) -> Breach {
    let what = format!("n{} refuses a request with a reason that is not true: {why}", node + 1);
    Breach::new(FailureKind::Invariant, "refusal", what)
}
