//! Needless campaigns.
//!
//! Whatever strikes, no node campaigns within an election timeout, by its own clock, after a message from the leader of its term.
//!
//! On long, clean links, the healed core has at most [`SPLITS_MAX`] terms in a row without a leader.
//!
//! A node that was told that it is no member does not campaign, and in the healed core each such node learns that.
//!
//! Chance decides in a single run how long an election takes, how many have no winner, and how often a follower campaigns beside a
//! leader. These figures are only measured here. A hunt bounds them over many runs, and so do the fixed plans of `cargo xtask speed`.

use raft_core::message::{Envelope, Message, MessageClass};
use raft_core::{Instant, Raft, RoleChange, RoleName, Round, Term};
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::phase::{Phase, Stage};
use crate::cluster::{ByNode, Scene};
use crate::measures::Measure;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;
use crate::schedule::nodes_of;
use crate::swarm::{Noise, Spec};

/// A node that is no member learns that within this many election timeouts after the beginning of a campaign: its first questions are
/// answered at once.
const OUTSIDER_TIMEOUTS: u64 = 2;

/// Candidates that hear of each other split no more votes than this in a row: the term after those has a leader.
const SPLITS_MAX: u64 = 3;
/// A node remembers at least so many of its questions.
const RECENT: u64 = 16;

/// The elections and campaigns of a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Elections {
    /// The highest term that any node has reached, and its value at the healing.
    term: Term,
    healed_in: Term,
    /// Campaigns in the healed core while most of the cluster followed a leader.
    needless: u64,
    /// The terms that the healed core has begun since its last election.
    unled: u64,
    /// The time until the first leader is measured, and the time until the first one after the healing.
    has_measured_first: bool,
    has_measured_healing: bool,
    nodes: ByNode<Candidate>,
}

/// What may keep a process from a campaign.
#[derive(Clone, Copy, Debug, Default)]
struct Candidate {
    /// The reading of its clock when it last handled a message of its term's leader, and the shortest election timeout that it has
    /// had since. A running timer keeps its deadline when the timeout grows.
    heard_leader: Option<(Instant, u64)>,
    /// The round of its last pre-vote, if it has not campaigned in earnest or heard a leader since.
    asked: Option<Round>,
    /// The reading of its clock when it last asked.
    asked_at: Instant,
    /// A member answered that pre-vote: the node is no member.
    is_told: bool,
    /// When it last asked what is known of it.
    checked_at: Option<Instant>,
}

/// The term of a leader's message, which keeps its receiver from campaigns; none for all other messages.
fn term_of_leader(envelope: &Envelope) -> Option<Term> {
    (envelope.message.class() == MessageClass::Replication).then(|| envelope.message.term())
}

impl Elections {
    /// A node reached a term.
    fn note_term(&mut self, term: Term) {
        self.term = self.term.max(term);
    }

    /// The core was healed.
    fn note_healing(&mut self) {
        self.healed_in = self.term;
    }

    /// Elections without a winner since the healing, or since the beginning. The number is valid once there is a leader.
    fn in_vain(&self) -> u64 {
        (self.term.0 - self.healed_in.0).saturating_sub(1)
    }

    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        notes: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Started { node, .. } => self.nodes[node] = Candidate::default(),
            Fact::Sent { node, envelope: Envelope { message: Message::PreVote(question), .. } } => {
                (self.nodes[node].asked, self.nodes[node].asked_at) =
                    (Some(question.round), scene.reading(node))
            }
            Fact::Sent { node, envelope: Envelope { message: Message::Recall(_), .. } } => {
                self.nodes[node].checked_at = Some(scene.reading(node))
            }
            // It has given the pre-vote up, perhaps for a rollback check, which drops the answers.
            Fact::RoleChanged { node, change } if change.role == RoleName::Follower => {
                self.nodes[node].asked = None
            }
            Fact::Took { from, node, envelope, result, .. } => {
                self.check_took(scene, (from, node), envelope, result.is_ok())?
            }
            // It may campaign at once.
            Fact::ClockSetBack { node } | Fact::ToldLeaderGone { node } => {
                self.nodes[node].heard_leader = None
            }
            Fact::Reconfigured { node, config } => {
                if let Some((_, timeout)) = &mut self.nodes[node].heard_leader {
                    *timeout = config.election_timeout.0.min(*timeout);
                }
            }
            Fact::RoleAnnounced { node, change } => self.check_term(scene, node, change)?,
            Fact::Elected { .. } => self.note_elected(scene, notes),
            Fact::Campaigns { node } => self.check_campaign(scene, node)?,
            Fact::Healed => self.note_healing(),
            Fact::Looked { members, since } => self.note_leader(scene, notes, members, since),
            Fact::Finished => notes.measure(Measure::NeedlessCampaigns, self.needless * 100),
            _ => {}
        }
        Ok(())
    }

    /// A node has another role or term.
    fn check_term(&mut self, scene: Scene<'_>, node: usize, change: &RoleChange) -> Result<(), Breach> {
        if matches!(change.role, RoleName::Candidate | RoleName::Leader) {
            self.nodes[node].asked = None;
        }
        let is_new = change.term > self.term;
        self.note_term(change.term);
        if !is_new
            || change.role != RoleName::Candidate
            || !scene.env.is_healed()
            || scene.reachable() >> node & 1 == 0
        {
            return Ok(());
        }
        self.unled += 1;
        let Spec { network, disk, settings, .. } = &scene.env.setup;
        let is_long = 8 * scene.env.setup.shortest_distance() > settings.election_timeout;
        let is_clean = network.noise == Noise::default()
            && 16 * (disk.sync_steady + disk.sync_latency) < scene.env.round_trip();
        if self.unled - 1 > SPLITS_MAX && is_long && is_clean && scene.env.setup.varied == 0 {
            let split = SPLITS_MAX + 1;
            let does = format!("begins {}, and {split} votes before it were split", change.term);
            return Err(needless(node, &does));
        }
        Ok(())
    }

    fn note_elected(&mut self, scene: Scene<'_>, notes: &mut Notes<'_>) {
        self.unled = 0;
        if scene.is_faultless()
            && !scene.env.is_closing()
            && !std::mem::replace(&mut self.has_measured_first, true)
        {
            let timeout = scene.env.setup.settings.election_timeout;
            notes.measure(Measure::FirstLeader, scene.env.now * 100 / timeout);
            notes.measure(Measure::VainElections, self.in_vain() * 100);
        }
    }

    /// A node has handled a message.
    fn check_took(
        &mut self,
        scene: Scene<'_>,
        (from, to): (usize, usize),
        envelope: &Envelope,
        is_ok: bool,
    ) -> Result<(), Breach> {
        let Some(raft) = scene.raft(to) else { return Ok(()) };
        let own = &mut self.nodes[to];
        // A node that has just started does not follow yet.
        if is_ok && term_of_leader(envelope) == Some(raft.term()) && raft.leader().is_some() {
            let heard_leader = Some((scene.reading(to), scene.cluster.nodes[to].election_timeout));
            *own = Candidate { heard_leader, ..Candidate::default() };
        }
        // A member that lags behind does not know who came later.
        if let Message::NotMember(told) = &envelope.message {
            let is_news = raft.configurations().last().is_some_and(|(at, _)| *at < told.committed.index);
            // Each start numbers its rounds anew.
            let is_asked = own.asked == Some(told.round) && envelope.to_boot == raft.boot();
            // A rollback check that is under way drops the answer.
            let timeout = scene.cluster.nodes[to].election_timeout;
            let is_checking = own.checked_at.is_some_and(|at| scene.reading(to).since(at).0 < timeout / 2);
            own.is_told |= is_ok && is_news && is_asked && !is_checking;
        }
        let Message::PreVoteAnswer(answer) = &envelope.message else { return Ok(()) };
        let is_own = (envelope.to, envelope.to_boot) == (scene.cluster.members[to], raft.boot())
            && !scene.is_foreign(envelope);
        if !is_own || !is_ok || scene.env.has_set_backs || answer.term != raft.term() {
            return Ok(());
        }
        self.check_advised(scene, (from, to), answer.round)
    }

    /// A node has handled an answer to one of its pre-votes. If it still has no leader, and the answer has taken most of an election timeout, it
    /// must say so.
    fn check_advised(
        &self,
        scene: Scene<'_>,
        (from, node): (usize, usize),
        round: Round,
    ) -> Result<(), Breach> {
        let Some(running) = scene.running(node) else { return Ok(()) };
        let Spec { far, far_distance, .. } = scene.env.setup;
        let is_far = (far >> from ^ far >> node) & 1 == 1
            && 2 * far_distance > scene.cluster.nodes[node].election_timeout;
        let is_recent = self.nodes[node]
            .asked
            .is_some_and(|asked| (asked.0.saturating_sub(RECENT)..=asked.0).contains(&round.0));
        let is_first = running.replica.raft().term() == Term(0);
        let took = scene.reading(node).since(self.nodes[node].asked_at).0;
        let is_late = self.nodes[node].asked == Some(round)
            && 3 * took > 2 * scene.cluster.nodes[node].election_timeout
            && running.replica.raft().status().role == RoleName::PreCandidate;
        if ((is_far && is_first) || is_late)
            && is_recent
            && !running.lost_time
            && running.replica.advice().is_none()
        {
            let what = format!(
                "n{} answers n{} too late for an election, and the candidate gives no advice about it",
                from + 1,
                node + 1
            );
            return Err(Breach::new(FailureKind::Liveness, "advice", what));
        }
        Ok(())
    }

    /// A node begins to campaign. A node outside of the healed core receives no messages from a leader.
    fn check_campaign(&mut self, scene: Scene<'_>, node: usize) -> Result<(), Breach> {
        let Candidate { heard_leader, is_told, .. } = self.nodes[node];
        if let Some((at, timeout)) = heard_leader
            && let ago = scene.reading(node).since(at).0
            && ago < timeout
        {
            let does =
                format!("campaigns, and heard its leader {ago} us ago; an election timeout is {timeout} us");
            return Err(needless(node, &does));
        }
        if is_told && !scene.is_named(node) {
            let what = format!("n{} campaigns, and was told that it is no member", node + 1);
            return Err(Breach::new(FailureKind::Liveness, "outsider", what));
        }
        self.needless += u64::from(is_led(scene, node));
        Ok(())
    }

    /// Notes when the whole core first followed one leader after the healing.
    fn note_leader(&mut self, scene: Scene<'_>, notes: &mut Notes<'_>, core: u16, healed: u64) {
        if !self.has_measured_healing && scene.leadership(core).is_some() {
            self.has_measured_healing = true;
            let timeout = scene.env.setup.settings.election_timeout;
            notes.measure(Measure::LeaderAfterHealing, (scene.env.now - healed) * 100 / timeout);
            notes.measure(Measure::VainElections, self.in_vain() * 100);
        }
    }
}

/// In the healed core, with nothing left to do, a node that is no member may campaign once, when no leader sends it anything any
/// more. A member then tells it that it was removed. A node that found rot starts anew, and must learn it again.
pub(crate) fn check_outsiders(scene: Scene<'_>, core: u16, members: u16) -> Result<(), Breach> {
    let span = OUTSIDER_TIMEOUTS * scene.longest_timeout() + scene.env.round_trip();
    let campaigns_on = |node: &usize| {
        let since = scene.running(*node).and_then(|running| running.campaigns_since);
        since.is_some_and(|since| scene.env.now - since > span) && !scene.cluster.nodes[*node].damaged
    };
    // It asks the voters that it knows. If none of them is a member any more, nobody can tell it.
    let asks_a_member = |node: &usize| {
        let known = scene.raft(*node).map(Raft::configuration);
        known.is_some_and(|known| nodes_of(members).any(|it| known.is_voter(scene.cluster.members[it])))
    };
    // What lost members may do is in `rules/replica/epoch.rs`.
    let lost = scene.cluster.lost_quorum.map_or(0, |lost| lost.lost);
    match nodes_of(core & !members & !lost).find(|node| campaigns_on(node) && asks_a_member(node)) {
        Some(node) => {
            let state = scene.state_of(core);
            let what = format!("n{} keeps campaigning, although it is not a member: {state}", node + 1);
            Err(Breach::new(FailureKind::Liveness, "outsider", what).at(node))
        }
        None => Ok(()),
    }
}

/// Whether a node is in the healed core, and the core has a leader that most of the cluster follows.
fn is_led(scene: Scene<'_>, node: usize) -> bool {
    let Phase::Closing { core, stage, .. } = scene.cluster.phase else { return false };
    if matches!(stage, Stage::BadLink(_)) {
        return false; // The node may be the one that does not hear the leader.
    }
    let leader_of =
        |node: usize| scene.view(node).and_then(|view| Some((view.leader?, view.term, view.leads)));
    let known: Vec<_> = nodes_of(scene.cluster.members_of(core)).filter_map(leader_of).collect();
    let follow = |leader, term| known.iter().filter(|one| (one.0, one.1) == (leader, term)).count();
    let cluster = scene.cluster.members_of(scene.env.all()).count_ones() as usize;
    let leads = |(leader, term, leads): &(_, _, bool)| *leads && 2 * follow(*leader, *term) > cluster;
    core >> node & 1 == 1 && known.iter().any(leads)
}

fn needless(node: usize, does: &str) -> Breach {
    Breach::new(FailureKind::Liveness, "needless-election", format!("n{} {does}", node + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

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
}
