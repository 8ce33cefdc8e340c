//! Needless elections: where no fault strikes, the first leader leads to the end.
//!
//! **The bound.** A node that campaigned before the first leader's messages reached it may rightly win a later term. Its campaign
//! began within the time that a message takes, and ends within two election timeouts, the longest time that it waits. So
//! [`RACE_TIMEOUTS`] after the first election there is no other one. There are two exceptions: the first leader is outside of the
//! healed core, or its disk completed nothing for an election timeout. (A sync takes up to 32 times its mean, and a batch that
//! begins a segment has six.)
//!
//! Whatever strikes, no node campaigns within an election timeout, by its own clock, after a message from the leader of its term.
//!
//! On long, clean links, the healed core has at most [`SPLITS_MAX`] terms in a row without a leader.
//!
//! A node that was told that it is no member does not campaign, and in the healed core each such node learns that.
//!
//! Two more figures have bounds over many runs only, since chance decides a single run: elections without a winner, before the
//! first leader and after the healing, and campaigns in the healed core while most of the cluster follows a leader.

use raft_core::message::{Envelope, MessageClass};
use raft_core::{RoleChange, RoleName, Round, Term};

use super::Host;
use super::liveness::{Phase, Stage};
use crate::failure::{Breach, FailureKind};
use crate::measures::Measure;
use crate::schedule::nodes_of;
use crate::swarm::{Deployment, Noise, Setup};

/// The race of candidates for the first leadership is over within this many election timeouts.
const RACE_TIMEOUTS: u64 = 3;
/// A node that is no member learns that within this many election timeouts after the beginning of a campaign: its first questions are
/// answered at once.
const OUTSIDER_TIMEOUTS: u64 = 2;

/// Candidates that hear of each other split no more votes than this in a row: the term after those has a leader.
const SPLITS_MAX: u64 = 3;
/// A node remembers at least so many of its questions.
const RECENT: u64 = 16;

/// The elections of a cluster without faults.
#[derive(Clone, Debug, Default)]
pub(crate) struct Elections {
    /// When the first election was won, since the cluster began or lost its leader.
    first: Option<u64>,
    /// The last leader gave way because its disk made no progress. If its successor can't be reached, it stays.
    may_stay: bool,
    /// The highest term that any node has reached, and its value at the healing.
    term: Term,
    healed_in: Term,
    /// Campaigns in the healed core while most of the cluster followed a leader.
    needless: u64,
    /// The terms that the healed core has begun since its last election.
    unled: u64,
}

/// The term of a leader's message, which keeps its receiver from campaigns; none for all other messages.
pub(super) fn term_of_leader(envelope: &Envelope) -> Option<Term> {
    (envelope.message.class() == MessageClass::Replication).then(|| envelope.message.term())
}

impl Elections {
    /// The cluster lost its leader, and needs another one.
    fn begin_anew(&mut self) {
        (self.first, self.may_stay) = (None, false);
    }

    /// The leader gives way, if it finds a successor.
    fn give_way(&mut self) {
        self.may_stay |= self.first.is_some();
        self.first = None;
    }

    /// An election was won.
    fn note_won(&mut self, now: u64, timeout: u64) -> Result<(), String> {
        self.first.get_or_insert(now);
        self.note_campaign(now, timeout)
    }

    /// A node campaigns, or has won.
    fn note_campaign(&self, now: u64, timeout: u64) -> Result<(), String> {
        let since = now - self.first.unwrap_or(now);
        if since <= RACE_TIMEOUTS * timeout {
            return Ok(());
        }
        Err(format!("nothing is wrong, and a leader had been elected {since} us before"))
    }

    /// A node reached a term.
    fn note_term(&mut self, term: Term) {
        self.term = self.term.max(term);
    }

    /// The core was healed.
    pub(super) fn note_healing(&mut self) {
        self.healed_in = self.term;
    }

    /// Elections without a winner since the healing, or since the beginning. The number is valid once there is a leader.
    fn in_vain(&self) -> u64 {
        (self.term.0 - self.healed_in.0).saturating_sub(1)
    }

    /// The run is over.
    fn finish(&self) -> Result<(), String> {
        let has_leader = self.first.is_some() || self.may_stay;
        has_leader.then_some(()).ok_or_else(|| "nothing is wrong, and no leader was elected".to_owned())
    }
}

impl Host<'_, '_> {
    /// A node has another role or term.
    pub(super) fn check_term(&mut self, node: usize, change: &RoleChange) -> Result<(), Breach> {
        let is_new = change.term > self.cluster.elections.term;
        self.cluster.elections.note_term(change.term);
        if !is_new
            || change.role != RoleName::Candidate
            || !self.env.is_healed()
            || self.reachable() >> node & 1 == 0
        {
            return Ok(());
        }
        self.cluster.elections.unled += 1;
        let Setup { network, disk, settings, .. } = &self.env.setup;
        let is_long = 8 * self.env.deployment.shortest_distance() > settings.election_timeout;
        let is_clean = network.noise == Noise::default()
            && 16 * (disk.sync_steady + disk.sync_latency) < self.env.round_trip();
        if self.cluster.elections.unled - 1 > SPLITS_MAX
            && is_long
            && is_clean
            && self.env.deployment.varied == 0
        {
            return Err(needless(format!(
                "n{} begins {}, and {} votes before it were split",
                node + 1,
                change.term,
                SPLITS_MAX + 1
            )));
        }
        Ok(())
    }

    /// A node has handled an answer to one of its pre-votes. If it has never had a leader, and that voter is too far away for an election,
    /// it must say so.
    pub(super) fn check_advised(&self, (from, node): (usize, usize), round: Round) -> Result<(), Breach> {
        let Some(running) = self.cluster.nodes[node].running() else { return Ok(()) };
        let Deployment { far, far_distance, .. } = self.env.deployment;
        let is_far = (far >> from ^ far >> node) & 1 == 1
            && 2 * far_distance > self.cluster.nodes[node].election_timeout;
        let is_recent =
            running.asked.is_some_and(|asked| (asked.0.saturating_sub(RECENT)..=asked.0).contains(&round.0));
        let is_first = running.replica.raft().term() == Term(0) && !running.lost_time;
        if is_far && is_recent && is_first && running.replica.advice().is_none() {
            let what = format!(
                "n{} answers n{} after more than an election timeout, and that names no setting",
                from + 1,
                node + 1
            );
            return Err(Breach::new(FailureKind::Liveness, "advice", what));
        }
        Ok(())
    }

    /// A node was elected.
    pub(super) fn check_elected(&mut self, node: usize) -> Result<(), Breach> {
        self.cluster.elections.unled = 0;
        if !self.is_faultless() {
            return Ok(());
        }
        let timeout = self.env.setup.settings.election_timeout;
        let is_first = self.cluster.measures.get(Measure::FirstLeader).is_none();
        if is_first && self.cluster.elections.first.is_none() && !self.env.is_closing() {
            self.cluster.measures.note(Measure::FirstLeader, self.env.now * 100 / timeout);
            self.cluster.measures.note(Measure::VainElections, self.cluster.elections.in_vain() * 100);
        }
        let won = self.cluster.elections.note_won(self.env.now, timeout + self.env.round_trip());
        won.map_err(|what| needless(format!("n{} was elected: {what}", node + 1)))
    }

    /// A node begins to campaign. A node outside of the healed core receives no messages from a leader.
    pub(super) fn check_campaign(&mut self, node: usize) -> Result<(), Breach> {
        let timeout = self.cluster.nodes[node].election_timeout;
        let reading = self.reading(node);
        let heard = self.cluster.nodes[node].running().and_then(|running| running.heard_leader);
        if let Some(ago) = heard.map(|at| reading.since(at).0).filter(|ago| *ago < timeout) {
            let what = format!("n{} campaigns, and heard its leader {ago} us ago", node + 1);
            return Err(needless(format!("{what}; an election timeout is {timeout} us")));
        }
        let is_told = self.cluster.nodes[node].running().is_some_and(|running| running.is_told);
        if is_told && !self.is_named(node) {
            let what = format!("n{} campaigns, and was told that it is no member", node + 1);
            return Err(Breach::new(FailureKind::Liveness, "outsider", what));
        }
        self.cluster.elections.needless += u64::from(self.is_led(node));
        if self.reachable() >> node & 1 == 0 || !self.is_faultless() {
            return Ok(());
        }
        let campaign = self.cluster.elections.note_campaign(self.env.now, timeout + self.env.round_trip());
        campaign.map_err(|what| needless(format!("n{} campaigns: {what}", node + 1)))
    }

    /// In the healed core, with nothing left to do, a node that is no member may campaign once, when no leader sends it anything any
    /// more. A member then tells it that it was removed. A node that found rot starts anew, and must learn it again.
    pub(super) fn check_outsiders(&self, core: u16, members: u16) -> Result<(), Breach> {
        let span = OUTSIDER_TIMEOUTS * self.longest_timeout() + self.env.round_trip();
        let campaigns_on = |node: &usize| {
            let since = self.cluster.nodes[*node].running().and_then(|running| running.campaigns_since);
            since.is_some_and(|since| self.env.now - since > span) && !self.cluster.nodes[*node].damaged
        };
        // It asks the voters that it knows. If none of them is a member any more, nobody can tell it.
        let asks_a_member = |node: &usize| {
            let known =
                self.cluster.nodes[*node].running().map(|running| running.replica.raft().configuration());
            known.is_some_and(|known| {
                nodes_of(members).any(|member| known.is_voter(self.cluster.members[member]))
            })
        };
        // What lost members may do is in `lost_quorum.rs`.
        let lost = self.cluster.lost_quorum.map_or(0, |lost| lost.lost);
        match nodes_of(core & !members & !lost).find(|node| campaigns_on(node) && asks_a_member(node)) {
            Some(node) => {
                let what = format!("n{} campaigns on, and is no member: {}", node + 1, self.state_of(core));
                Err(Breach::new(FailureKind::Liveness, "outsider", what))
            }
            None => Ok(()),
        }
    }

    /// Whether a node is in the healed core, and the core has a leader that most of the cluster follows.
    fn is_led(&self, node: usize) -> bool {
        let Phase::Closing { core, stage, .. } = self.cluster.phase else { return false };
        if matches!(stage, Stage::BadLink(_)) {
            return false; // The node may be the one that does not hear the leader.
        }
        let leader_of =
            |node: usize| self.view(node).and_then(|view| Some((view.leader?, view.term, view.leads)));
        let known: Vec<_> = nodes_of(self.cluster.members_of(core)).filter_map(leader_of).collect();
        let follow = |leader, term| known.iter().filter(|one| (one.0, one.1) == (leader, term)).count();
        let cluster = self.cluster.members_of(self.env.all()).count_ones() as usize;
        let leads = |(leader, term, leads): &(_, _, bool)| *leads && 2 * follow(*leader, *term) > cluster;
        core >> node & 1 == 1 && known.iter().any(leads)
    }

    /// A node is outside of the healed core. If it leads, the core needs another leader.
    pub(super) fn note_outside(&mut self, node: usize) {
        if self.cluster.nodes[node].running().is_some_and(|running| running.replica.raft().is_leader()) {
            self.cluster.elections.begin_anew();
        }
    }

    /// A leader stepped down because its disk made no progress.
    pub(super) fn note_stalled(&mut self) {
        self.cluster.elections.give_way();
    }

    /// Notes when the whole core first followed one leader after the healing.
    pub(super) fn note_leader(&mut self, core: u16, healed: u64) {
        let measure = Measure::LeaderAfterHealing;
        if self.cluster.measures.get(measure).is_none() && self.leadership(core).is_some() {
            let timeout = self.env.setup.settings.election_timeout;
            self.cluster.measures.note(measure, (self.env.now - healed) * 100 / timeout);
            self.cluster.measures.note(Measure::VainElections, self.cluster.elections.in_vain() * 100);
        }
    }

    /// The run is over.
    pub(super) fn finish_elections(&mut self) -> Result<(), Breach> {
        self.cluster.measures.note(Measure::NeedlessCampaigns, self.cluster.elections.needless * 100);
        if self.is_faultless() { self.cluster.elections.finish().map_err(needless) } else { Ok(()) }
    }
}

fn needless(what: String) -> Breach {
    Breach::new(FailureKind::Liveness, "needless-election", what)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: u64 = 100_000;

    #[test]
    fn one_election_will_do_and_candidates_may_race_for_it() {
        let mut elections = Elections::default();
        assert!(elections.finish().is_err(), "nobody was elected");
        elections.note_won(170_000, TIMEOUT).expect("the first");
        elections.note_won(170_000 + 2 * TIMEOUT, TIMEOUT).expect("one that had campaigned already");
        elections.finish().expect("there was a leader");
        elections.begin_anew();
        assert!(elections.finish().is_err(), "the first leader was taken away");
        elections.note_won(170_000 + 50 * TIMEOUT, TIMEOUT).expect("another one");
        elections.give_way();
        elections.finish().expect("it may have found no successor");
    }

    #[test]
    fn elections_without_a_leader_are_counted_from_the_healing_on() {
        let mut elections = Elections::default();
        elections.note_term(Term(3));
        assert_eq!(elections.in_vain(), 2);
        elections.note_healing();
        assert_eq!(elections.in_vain(), 0, "who led leads still");
        elections.note_term(Term(4));
        assert_eq!(elections.in_vain(), 0);
        elections.note_term(Term(6));
        elections.note_term(Term(5));
        assert_eq!(elections.in_vain(), 2);
    }

    #[test]
    fn a_later_election_is_caught() {
        let mut elections = Elections::default();
        elections.note_won(170_000, TIMEOUT).expect("the first");
        let what = elections.note_won(170_001 + RACE_TIMEOUTS * TIMEOUT, TIMEOUT);
        assert!(what.is_err_and(|what| what.contains("300001 us before")));
        assert!(elections.note_campaign(170_000 + RACE_TIMEOUTS * TIMEOUT, TIMEOUT).is_ok());
        assert!(elections.note_campaign(170_001 + RACE_TIMEOUTS * TIMEOUT, TIMEOUT).is_err());
    }
}
