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

use super::Host;
use super::lost_quorum::REGROWTH;
use crate::cluster::phase::{Leadership, Phase, Stage};
use crate::failure::{Breach, blame};
use crate::rules::fact::Fact;
use crate::rules::progress::bad_link::Verdict;
use crate::rules::progress::elections::check_outsiders;
use crate::rules::progress::liveness::{converged, not_stayed, still_waits};
use crate::rules::progress::priority::not_preferred;
use crate::schedule::{Shape, nodes_of};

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
            self.cluster.phase = Phase::Closing {
                core,
                stage: Stage::Resting { deadline: self.scene().bound() },
                since,
                converged,
            };
            return Ok(false);
        }
        self.check(Fact::Looked { members, since })?;
        let next = match stage {
            Stage::Resting { deadline } => {
                // A client waits for its whole timeout if its node's process ends. Disks therefore have room before clients send
                // requests.
                // A quiet cluster notices only with the next request that its leader is cut off.
                let is_calm = self.converged(members).is_some() || self.scene().is_asleep(members);
                if !is_calm || self.env.now < self.env.struck {
                    return still_waits(self.scene(), self.clients, deadline, core, "with no new request");
                }
                self.size_disks(None);
                Stage::Asking { deadline: self.scene().bound() }
            }
            Stage::Asking { deadline } => {
                self.disturb_regrowth(members)?;
                match self.converged(members).filter(|_| self.clients.are_finished()) {
                    None => {
                        return still_waits(self.scene(), self.clients, deadline, core, "with new requests");
                    }
                    Some(Leadership { leader, .. }) => {
                        converged.get_or_insert(self.env.now);
                        let from = self.env.now
                            + CALM_TIMEOUTS * (self.scene().longest_timeout() + self.env.round_trip());
                        if self.begin_growth(core)? {
                            Stage::Asking { deadline: self.scene().bound() }
                        } else if self.begin_catching_up(members, leader)? {
                            Stage::Loaded
                        } else {
                            Stage::Calming { from, deadline: from + self.scene().bound() - self.env.now }
                        }
                    }
                }
            }
            Stage::Loaded if self.has_caught_up(members)? => Stage::Asking { deadline: self.scene().bound() },
            Stage::Loaded => return Ok(false),
            Stage::Calming { from, deadline } => match self.converged(members) {
                None => return still_waits(self.scene(), self.clients, deadline, core, "with calm links"),
                Some(_) if self.env.now < from => return Ok(false),
                // Nothing more can be said before a voter with a higher priority leads.
                Some(Leadership { leader, .. })
                    if self.rules.priority.claims_are_rare(self.scene(), members, leader) =>
                {
                    return Ok(true);
                }
                Some(leadership) => self.prefer_or_stay(members, leadership),
            },
            Stage::Preferring { leadership: before, from } => match self.converged(members) {
                Some(present)
                    if self.scene().priority(present.leader) > self.scene().priority(before.leader) =>
                {
                    self.prefer_or_stay(members, present)
                }
                _ if nodes_of(members).any(|node| self.scene().is_under_repair(node)) => {
                    self.ask_again(core, since);
                    return Ok(false);
                }
                // It lost leaderships meanwhile, as with disks that are too slow for elections.
                _ if self.rules.priority.claims_are_rare(self.scene(), members, before.leader) => {
                    return Ok(true);
                }
                _ if self
                    .rules
                    .priority
                    .claims_within(self.scene(), members, before.leader)
                    .is_some_and(|within| self.env.now > from + within) =>
                {
                    return Err(not_preferred(self.scene(), members, before));
                }
                _ => return Ok(false),
            },
            Stage::Staying { until, leadership } => {
                check_outsiders(self.scene(), core, members)?;
                let is_same = self.scene().leadership(members) == Some(leadership);
                if !is_same && nodes_of(members).any(|node| self.scene().is_under_repair(node)) {
                    self.ask_again(core, since);
                    return Ok(false);
                }
                if !is_same {
                    return Err(not_stayed(self.scene(), core, leadership));
                }
                if self.env.now < until
                    || self.rules.quiescence.is_falling_quiet(self.scene(), core, until)?
                {
                    return Ok(false);
                }
                if let Some(bad) = self.begin_bad_link(members, leadership) {
                    self.cluster.phase =
                        Phase::Closing { core, stage: Stage::BadLink(bad), since, converged };
                    return Ok(false);
                }
                if let Some(core) = self.lose_leader(core, leadership)? {
                    let stage = Stage::Asking { deadline: self.scene().bound() };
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
            Stage::BadLink(bad) => match self.keep_bad_link(members, bad)? {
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
                    let until = self.env.now + STAY_TIMEOUTS * self.scene().longest_timeout();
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
        match self.rules.priority.claims_within(self.scene(), members, leadership.leader) {
            Some(_) => Stage::Preferring { leadership, from: self.env.now },
            None => {
                let until = self.env.now + STAY_TIMEOUTS * self.scene().longest_timeout();
                Stage::Staying { until, leadership }
            }
        }
    }

    /// Goes back to the second stage.
    fn ask_again(&mut self, core: u16, since: u64) {
        let stage = Stage::Asking { deadline: self.scene().bound() };
        self.cluster.phase = Phase::Closing { core, stage, since, converged: None };
    }

    /// The final checks of a run.
    ///
    /// # Errors
    /// An oracle or a rule failed.
    pub(crate) fn finish(&mut self) -> Result<(), Breach> {
        self.cluster.oracles.survey()?;
        for (node, machine) in self.env.machines.iter().enumerate() {
            self.cluster.oracles.finish_node(node, &machine.disk).map_err(blame(node))?;
        }
        self.check(Fact::Finished)
    }

    /// The leader of the core, if the whole core follows it, and neither the core nor its operator has anything left to do.
    fn converged(&self, core: u16) -> Option<Leadership> {
        let is_growing = self.faults.operator.wants(REGROWTH);
        if is_growing { None } else { converged(self.scene(), &self.rules.office, core) }
    }
}
