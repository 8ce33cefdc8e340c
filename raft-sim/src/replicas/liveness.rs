//! The second phase: a quorum is healed, all other faults become permanent, and the quorum must make progress.
//!
//! The phase has three stages, and the first two have a bound each:
//! 1. clients send no new requests: there is a leader, and the logs of the core are equal, committed and applied. This stage
//!    finds errors that a later write would repair;
//! 2. clients go on: every request is answered, new writes commit, every key can be read, the logs are equal again;
//! 3. clients send no new requests: leader and term stay, and the whole core follows this leader. They stay even if one voter does
//!    not hear the leader for a while (see `bad_link.rs`). In runs with transfers, the leader then hands over (see `succession.rs`).
//!
//! Faults outside of the core never end: a node there is down or cut off, receives nothing, or sends nothing.
//!
//! In some runs, there is no majority for a long time before the healing. Everything that grows with the time without a leader is
//! large then, and must do no harm.

use raft_core::{Index, Term};

use super::Host;
use super::bad_link::{BadLink, Verdict};
use super::lost_quorum::REGROWTH;
use super::succession::Succession;
use crate::failure::{Breach, FailureKind};
use crate::schedule::{Shape, nodes_of};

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
    pub(super) leader: usize,
    pub(super) term: Term,
}

impl Leadership {
    /// That of a node in the term after this one.
    pub(super) fn next(self, leader: usize) -> Leadership {
        Leadership { leader, term: self.term.next() }
    }
}

#[cfg(test)]
impl Leadership {
    pub(super) fn of(leader: usize, term: u64) -> Leadership {
        Leadership { leader, term: Term(term) }
    }
}

/// The bound of each of the first two stages, in election timeouts. Both stages together need two in half of all runs, and
/// fifteen in one run of a hundred.
const TIMEOUTS_MAX: u64 = 100;

/// The time from the last loss to the third stage, in election timeouts. A leader that must step down because of losses does so
/// in this time.
const CALM_TIMEOUTS: u64 = 2;

/// The length of the third stage, in election timeouts. It is longer than the longest time to an election.
pub(super) const STAY_TIMEOUTS: u64 = 4;

impl Host<'_, '_> {
    /// Near the end of the chaos one node is cut off, if the setup says so, until it is healed.
    pub(crate) fn part_laggard(&mut self) {
        // `struck` has this value until the healing.
        let is_parted = self.env.struck == u64::MAX;
        if !self.env.setup.laggard || is_parted || self.env.events < self.env.setup.events / 8 * 7 {
            return;
        }
        self.env.struck = u64::MAX;
        let node = self.env.choices.below(self.env.fault_stream, self.cluster.nodes.len() as u64) as usize;
        self.env.trace(Some(node), "laggard", String::new);
        self.env.network.cut(u32::MAX, Shape::Isolate, self.env.apart(&[node]), u32::MAX);
    }

    /// The nodes that are not cut off for ever.
    pub(super) fn reachable(&self) -> u16 {
        match self.cluster.phase {
            Phase::Faults => self.env.all(),
            Phase::Closing { core, .. } => core,
        }
    }

    /// The deadline of a stage that begins now.
    pub(super) fn bound(&self) -> u64 {
        let entries = (0..self.cluster.nodes.len())
            .map(|node| self.end_of(node))
            .fold(self.cluster.oracles.committed(), Index::max)
            .0;
        let timeout = self.longest_timeout();
        self.env.now + timeout * TIMEOUTS_MAX + self.entries_span(entries)
    }

    /// Goes on to the next stage of the second phase if the present stage is over. Returns true after the last stage.
    ///
    /// # Errors
    /// The time is up, or the core did not stay as it was.
    pub(crate) fn advance_closing(&mut self) -> Result<bool, Breach> {
        let Phase::Closing { core, stage, since, mut converged } = self.cluster.phase else {
            return Ok(false);
        };
        let members = self.cluster.members_of(core);
        self.note_advice();
        self.follow_advice(core)?;
        self.retry_snapshots()?;
        if self.enlarge_disks() {
            // The fault has lasted until now.
            self.cluster.phase =
                Phase::Closing { core, stage: Stage::Resting { deadline: self.bound() }, since, converged };
            return Ok(false);
        }
        self.check_headway(members, self.env.struck.clamp(since, self.env.now))?;
        self.check_waiting(members)?;
        self.note_leader(members, since);
        let next = match stage {
            Stage::Resting { deadline } => {
                // A client waits for its whole timeout if its node's process ends. Disks therefore have room before clients send
                // requests.
                // A quiet cluster notices only with the next request that its leader is cut off.
                let is_calm = self.converged(members).is_some() || self.is_asleep(members);
                if !is_calm || self.env.now < self.env.struck {
                    return self.still_waits(deadline, core, "with no new request");
                }
                self.size_disks(None);
                Stage::Asking { deadline: self.bound() }
            }
            Stage::Asking { deadline } => {
                self.disturb_regrowth(members)?;
                match self.converged(members).filter(|_| self.clients.are_finished()) {
                    None => return self.still_waits(deadline, core, "with new requests"),
                    Some(Leadership { leader, .. }) => {
                        converged.get_or_insert(self.env.now);
                        let from =
                            self.env.now + CALM_TIMEOUTS * (self.longest_timeout() + self.env.round_trip());
                        if self.begin_growth(core)? {
                            Stage::Asking { deadline: self.bound() }
                        } else if self.begin_catching_up(members, leader)? {
                            Stage::Loaded
                        } else {
                            Stage::Calming { from, deadline: from + self.bound() - self.env.now }
                        }
                    }
                }
            }
            Stage::Loaded if self.has_caught_up(members)? => Stage::Asking { deadline: self.bound() },
            Stage::Loaded => return Ok(false),
            Stage::Calming { from, deadline } => match self.converged(members) {
                None => return self.still_waits(deadline, core, "with calm links"),
                Some(_) if self.env.now < from => return Ok(false),
                // Nothing more can be said before a voter with a higher priority leads.
                Some(Leadership { leader, .. }) if self.claims_are_rare(members, leader) => return Ok(true),
                Some(leadership) => self.prefer_or_stay(members, leadership),
            },
            Stage::Preferring { leadership: before, from } => match self.converged(members) {
                Some(present) if self.priority(present.leader) > self.priority(before.leader) => {
                    self.prefer_or_stay(members, present)
                }
                _ if nodes_of(members).any(|node| self.is_under_repair(node)) => {
                    self.ask_again(core, since);
                    return Ok(false);
                }
                // It lost leaderships meanwhile, as with disks that are too slow for elections.
                _ if self.claims_are_rare(members, before.leader) => return Ok(true),
                _ if self
                    .claims_within(members, before.leader)
                    .is_some_and(|within| self.env.now > from + within) =>
                {
                    return Err(self.not_preferred(members, before));
                }
                _ => return Ok(false),
            },
            Stage::Staying { until, leadership } => {
                self.check_outsiders(core, members)?;
                let is_same = self.leadership(members) == Some(leadership);
                if !is_same && nodes_of(members).any(|node| self.is_under_repair(node)) {
                    self.ask_again(core, since);
                    return Ok(false);
                }
                if !is_same {
                    let state = self.state_of(core);
                    let what = format!(
                        "n{} led in {} and nothing happened: {state}",
                        leadership.leader + 1,
                        leadership.term
                    );
                    return Err(Breach::new(FailureKind::Liveness, "idle", what));
                }
                if self.env.now < until || self.is_falling_quiet(core, until)? {
                    return Ok(false);
                }
                if let Some(bad) = self.begin_bad_link(members, leadership) {
                    self.cluster.phase =
                        Phase::Closing { core, stage: Stage::BadLink(bad), since, converged };
                    return Ok(false);
                }
                if let Some(core) = self.lose_leader(core, leadership)? {
                    let stage = Stage::Asking { deadline: self.bound() };
                    self.cluster.phase = Phase::Closing { core, stage, since, converged };
                    self.clients.wake(self.env);
                    return Ok(false);
                }
                if let Some(stage) = self.lose_quorum(members, leadership)? {
                    self.cluster.phase = Phase::Closing { core, stage, since, converged };
                    self.clients.wake(self.env);
                    return Ok(false);
                }
                match self.begin_succession(members, leadership)? {
                    Some(succession) => Stage::HandingOver(succession),
                    None => return Ok(true),
                }
            }
            Stage::BadLink(bad) => match self.check_bad_link(members, bad)? {
                Verdict::Lasts => return Ok(false),
                Verdict::Mended(bad) => {
                    self.cluster.phase =
                        Phase::Closing { core, stage: Stage::BadLink(bad), since, converged };
                    return Ok(false);
                }
                Verdict::Excused => {
                    self.ask_again(core, since);
                    return Ok(false);
                }
                Verdict::Over => {
                    let until = self.env.now + STAY_TIMEOUTS * self.longest_timeout();
                    Stage::Staying { until, leadership: bad.leadership }
                }
            },
            Stage::HandingOver(succession) => return self.has_succeeded(members, succession),
        };
        self.cluster.phase = Phase::Closing { core, stage: next, since, converged };
        match next {
            Stage::Resting { .. } | Stage::Loaded => {}
            Stage::Asking { .. } => self.clients.wake(self.env),
            Stage::Preferring { .. } | Stage::Staying { .. } | Stage::BadLink(_) | Stage::HandingOver(_) => {}
            // A higher term from outside of the core could end the leadership, and this would be correct.
            Stage::Calming { .. } => {
                self.env.network.lose_strays(core);
                // If heartbeats are lost, a leader may have to step down.
                self.env.network.end_noise();
            }
        }
        Ok(false)
    }

    /// The stage after the links are calm: the leader stays, or hands over to a voter with a higher priority.
    fn prefer_or_stay(&self, members: u16, leadership: Leadership) -> Stage {
        match self.claims_within(members, leadership.leader) {
            Some(_) => Stage::Preferring { leadership, from: self.env.now },
            None => {
                let until = self.env.now + STAY_TIMEOUTS * self.longest_timeout();
                Stage::Staying { until, leadership }
            }
        }
    }

    /// Goes back to the second stage.
    fn ask_again(&mut self, core: u16, since: u64) {
        let stage = Stage::Asking { deadline: self.bound() };
        self.cluster.phase = Phase::Closing { core, stage, since, converged: None };
    }

    /// Whether a node found rot, or learned that its state is wrong, and stopped, and is not repaired yet. This happens once for each
    /// piece of rot and each wrong state, and there are no new ones after the chaos. The run therefore goes back a stage only a
    /// bounded number of times.
    pub(super) fn is_under_repair(&self, node: usize) -> bool {
        let (one, running) = (&self.cluster.nodes[node], self.cluster.nodes[node].running());
        let is_damaged = one.damaged && !self.is_at_peace(node);
        is_damaged || self.cluster.has_diverged && running.is_none()
    }

    /// Continues to wait, unless the time is up.
    fn still_waits(&self, deadline: u64, core: u16, how: &str) -> Result<bool, Breach> {
        if self.env.now <= deadline {
            return Ok(false);
        }
        let (state, clients) = (self.state_of(core), self.clients.unfinished());
        let what = format!("not converged in time {how}: {state}; {clients}");
        Err(Breach::new(FailureKind::Liveness, "liveness", what))
    }

    /// The leader of the core, if the whole core follows it and has nothing left to do.
    fn converged(&self, core: u16) -> Option<Leadership> {
        let is_growing = self.cluster.operator.wants(REGROWTH);
        if is_growing
            || self.cluster.operator.waits_for(core)
            || self.cluster.configuration_of(core).is_joint()
        {
            return None;
        }
        let mut common = None;
        for node in nodes_of(core) {
            let (replica, view) = (&self.cluster.nodes[node].running()?.replica, self.view(node)?);
            let is_quiet = view.commit == view.last.index && view.applied == view.commit;
            let is_done = replica.pending().is_empty() && replica.is_disk_idle();
            if view.abstains || replica.is_damaged() || !is_quiet || !is_done {
                return None;
            }
            if *common.get_or_insert(view.last) != view.last {
                return None;
            }
        }
        self.leadership(core).filter(|leadership| self.knows_its_followers(leadership.leader, core))
    }

    /// Whether all nodes of the core have acknowledged the leader's whole log. If an acknowledgement was lost before the healing,
    /// the leader waits for `retransmit_after`, and a write that needs the acknowledgement waits as long.
    fn knows_its_followers(&self, leader: usize, core: u16) -> bool {
        let office = self.cluster.nodes[leader].running().and_then(|running| running.office.as_ref());
        let has_all =
            |node: usize| office.is_some_and(|office| office.acknowledged(node) >= self.end_of(leader));
        nodes_of(core & !(1 << leader)).all(has_all)
    }

    /// The leader of the core, if there is one leader, and the whole core follows it in its term.
    pub(super) fn leadership(&self, core: u16) -> Option<Leadership> {
        let leader = nodes_of(core).find(|node| self.view(*node).is_some_and(|own| own.leads))?;
        let term = self.view(leader)?.term;
        let follows = |node: usize| {
            self.view(node)
                .is_some_and(|own| own.term == term && own.leader == Some(self.cluster.members[leader]))
        };
        nodes_of(core).all(follows).then_some(Leadership { leader, term })
    }

    /// The nodes of the core, in words.
    pub(super) fn state_of(&self, core: u16) -> String {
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
                        status.waits_for,
                    )
                }
            };
            parts.push(format!("n{}: {what}", node + 1));
        }
        if self.env.setup.has_changes() {
            parts.push(self.cluster.roll.to_string());
        }
        parts.join("; ")
    }

    /// The final checks of a run.
    ///
    /// # Errors
    /// An oracle or a rule failed.
    pub(crate) fn finish(&mut self) -> Result<(), Breach> {
        let disks = self.disks();
        self.cluster.oracles.finish(&disks)?;
        self.finish_elections()?;
        self.finish_waste()?;
        self.check_divergence()
    }
}
