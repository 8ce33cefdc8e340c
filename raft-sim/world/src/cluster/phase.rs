//! The phases of a run, and what is known of the healed core.

use raft_core::{Epoch, Term};

use super::Scene;
use crate::schedule::nodes_of;

/// The phase of a run.
#[derive(Clone, Debug)]
pub(crate) enum Phase {
    /// The core is not healed yet.
    Faults,
    /// The core is healed.
    Closing {
        /// Its nodes, as bits.
        core: u16,
        stage: Stage,
        /// When the phase began.
        since: u64,
        /// When the second stage ended.
        converged: Option<u64>,
    },
}

/// The stage of the second phase.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Stage {
    /// Clients are silent; the core must agree by the deadline.
    Resting { deadline: u64 },
    /// Clients go on, and must be done by the deadline.
    Asking { deadline: u64 },
    /// A follower must catch up under steady writes.
    Loaded,
    /// Clients are done, and the links lose nothing any more. After `from`, no earlier loss can cost a leader its leadership.
    Calming { from: u64, deadline: u64 },
    /// Clients are done. A voter with a higher priority must take the leadership. It has the time from `from` on.
    Preferring { leadership: Leadership, from: u64 },
    /// Clients are done. The leader must stay until `until`.
    Staying { until: u64, leadership: Leadership },
    /// One voter does not hear the leader, which must stay.
    BadLink(BadLink),
    /// The leader hands over.
    HandingOver(Succession),
}

/// The leader and its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Leadership {
    pub(crate) leader: usize,
    pub(crate) term: Term,
}

impl Leadership {
    /// That of a node in the term after this one.
    pub(crate) fn next(self, leader: usize) -> Leadership {
        Leadership { leader, term: self.term.next() }
    }
}

/// A bad link, or the time after it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BadLink {
    /// The voter that does not hear its leader.
    pub(crate) voter: usize,
    pub(crate) leadership: Leadership,
    pub(crate) mended_at: u64,
    pub(crate) is_mended: bool,
    pub(crate) until: u64,
}

/// A transfer that must succeed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Succession {
    pub(crate) to: usize,
    pub(crate) before: Leadership,
    pub(crate) deadline: u64,
}

/// The members that were lost, and the epoch that began without them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LostQuorum {
    pub(crate) epoch: Epoch,
    /// As bits.
    pub(crate) lost: u16,
    pub(crate) founder: usize,
    /// Since when they are back.
    pub(crate) back: Option<u64>,
}

impl Scene<'_> {
    /// The nodes that are not cut off for ever.
    pub(crate) fn reachable(&self) -> u16 {
        match self.cluster.phase {
            Phase::Faults => self.env.all(),
            Phase::Closing { core, .. } => core,
        }
    }

    /// Whether a node found rot, or learned that its state is wrong, and stopped, and is not repaired yet. This happens once for each
    /// piece of rot and each wrong state, and there are no new ones after the chaos. The run therefore goes back a stage only a
    /// bounded number of times.
    pub(crate) fn is_under_repair(&self, node: usize) -> bool {
        let (one, running) = (&self.cluster.nodes[node], self.cluster.nodes[node].running());
        let is_damaged = one.damaged && !self.is_at_peace(node);
        is_damaged || self.cluster.has_diverged && running.is_none()
    }

    /// The leader of the core, if there is one leader, and the whole core follows it in its term.
    pub(crate) fn leadership(&self, core: u16) -> Option<Leadership> {
        let leader = nodes_of(core).find(|node| self.view(*node).is_some_and(|own| own.leads))?;
        let term = self.view(leader)?.term;
        let follows = |node: usize| {
            self.view(node)
                .is_some_and(|own| own.term == term && own.leader == Some(self.cluster.members[leader]))
        };
        nodes_of(core).all(follows).then_some(Leadership { leader, term })
    }

    /// The nodes of the core, in words.
    pub(crate) fn state_of(&self, core: u16) -> String {
        let mut parts = Vec::new();
        for node in nodes_of(core) {
            let what = match self.cluster.nodes[node].running() {
                None => "not running".to_owned(),
                Some(running) => {
                    let status = running.replica.status();
                    let pending = running.replica.pending().len();
                    format!(
                        "{} in {}, leader {}, last {}, commit {}, applied {}, waits for {}, {pending} pending",
                        format!("{:?}", status.role).to_lowercase(),
                        status.term,
                        status.leader.map_or_else(|| "unknown".to_owned(), |leader| leader.to_string()),
                        status.last,
                        status.commit,
                        running.replica.applied(),
                        running.replica.raft().waits_for(),
                    )
                }
            };
            parts.push(format!("n{}: {what}", node + 1));
        }
        if self.env.has_changes {
            parts.push(self.cluster.roll.to_string());
        }
        parts.join("; ")
    }

    /// Whether all of these nodes are quiet.
    pub(crate) fn is_asleep(&self, nodes: u16) -> bool {
        nodes_of(nodes).all(|node| self.cluster.nodes[node].running().is_some_and(|running| running.is_quiet))
    }

    /// Whether the core has all its members.
    pub(crate) fn is_whole(&self, core: u16) -> bool {
        self.cluster.configuration_of(core).members().count()
            == self.cluster.members_of(core).count_ones() as usize
    }
}
