//! What a node promises about the members of its cluster, checked from outside (Raft §6, thesis §4); and the situations that
//! membership changes lead to.

use std::collections::{BTreeMap, BTreeSet};

use raft_core::message::{Envelope, Message};
use raft_core::{
    ChangeId, ChangeOutcome, Configuration, Entry, FeatureLevel, Index, LogId, Member, Payload, Raft, Status,
    Target, Term,
};

use super::situations::Situation;

/// A change that the node accepted, and that has not ended.
struct Change {
    target: Target,
    feature_level: FeatureLevel,
    before: Configuration,
    term: Term,
    is_cancelled: bool,
}

/// Membership in one boot of the node.
#[derive(Default)]
pub(super) struct Members {
    open: BTreeMap<ChangeId, Change>,
    /// How many changes were accepted.
    accepted: u64,
    /// Terms whose leader asked this node to succeed it.
    successor_in: BTreeSet<Term>,
    /// Entries that others called committed when they said that this node is no member.
    committed: BTreeSet<LogId>,
    /// Since the node last found a leader, a candidate with an older log asked for its pre-vote.
    is_needed: bool,
    /// The configuration in force when all was last quiet.
    last: Configuration,
    pub(super) reached: BTreeSet<Situation>,
}

impl Members {
    pub(super) fn new(raft: &Raft) -> Members {
        Members { last: raft.configuration().clone(), ..Members::default() }
    }

    fn reach(&mut self, situation: Situation, is_reached: bool) {
        if is_reached {
            self.reached.insert(situation);
        }
    }

    /// The node has accepted a change. `before` is its configuration from before the call.
    pub(super) fn note_accepted(
        &mut self,
        id: ChangeId,
        mut target: Target,
        before: Configuration,
        term: Term,
        feature_level: FeatureLevel,
    ) {
        for (member, address) in &before.addresses {
            target.addresses.entry(*member).or_insert_with(|| address.clone());
        }
        self.accepted += 1;
        assert_eq!(id, ChangeId(self.accepted), "changes are numbered");
        self.open.insert(id, Change { target, feature_level, before, term, is_cancelled: false });
    }

    pub(super) fn note_cancelled(&mut self, id: ChangeId) {
        let change = self.open.get_mut(&id).unwrap_or_else(|| panic!("{id} has ended, and is cancelled"));
        change.is_cancelled = true;
    }

    /// The newest change that was accepted.
    pub(super) fn newest(&self) -> ChangeId {
        ChangeId(self.accepted)
    }

    pub(super) fn has_open(&self) -> bool {
        !self.open.is_empty()
    }

    pub(super) fn note_received(&mut self, message: &Message) {
        if let Message::TimeoutNow(m) = message {
            self.successor_in.insert(m.term);
        } else if let Message::NotMember(m) = message {
            self.committed.insert(m.committed);
        }
    }

    /// The node has handled a message, before which it had this status.
    pub(super) fn note_handled(&mut self, envelope: &Envelope, before: &Status, raft: &Raft) {
        if let Message::PreVote(m) = &envelope.message {
            self.is_needed |= m.last < before.last;
        } else if raft.leader() != before.leader && raft.leader() == Some(envelope.from) {
            self.is_needed = false;
        }
    }

    /// Another member said that the entry is committed.
    pub(super) fn is_told_committed(&self, id: Option<LogId>) -> bool {
        id.is_some_and(|id| self.committed.contains(&id))
    }

    /// Each change ends once, and the members are then what the outcome says, unless another leader took over.
    pub(super) fn check_ended(&mut self, id: ChangeId, outcome: ChangeOutcome, raft: &Raft) {
        let is_only = self.open.len() == 1;
        let change = self.open.remove(&id).unwrap_or_else(|| panic!("{id} ended twice"));
        let leads_on = raft.is_leader() && raft.term() == change.term;
        let committed = in_force(raft, raft.status().commit);
        let holds = |wanted: &Configuration| !(is_only && leads_on) || committed == wanted;
        match outcome {
            ChangeOutcome::Done => {
                assert!(holds(&wanted(&change)), "{id} is done, and the members are {committed:?}");
                assert!(!change.is_cancelled, "{id} was cancelled, and is done");
            }
            ChangeOutcome::Cancelled | ChangeOutcome::TimedOut => {
                assert!(holds(&change.before), "{id} is given up, and the members are {committed:?}");
                let may_be = change.is_cancelled || outcome == ChangeOutcome::TimedOut;
                assert!(may_be, "nobody cancelled {id}");
            }
            ChangeOutcome::LeaderChanged => assert!(!leads_on, "{id} lost its leader, which leads on"),
        }
        let moves_voters = change.target.voters != change.before.voters;
        self.reach(Situation::ChangesMembers, outcome == ChangeOutcome::Done && moves_voters);
        self.reach(Situation::CancelsChange, outcome == ChangeOutcome::Cancelled);
        self.reach(Situation::GivesChangeUp, outcome == ChangeOutcome::TimedOut);
        self.reach(Situation::LosesChange, outcome == ChangeOutcome::LeaderChanged);
    }

    /// Only a voter campaigns, or a learner whose vote a candidate with an older log asked for (thesis §4.2.2). Only a successor with the
    /// whole log is asked to campaign. A removed member is told what it lacks.
    pub(super) fn check_sent(&mut self, envelope: &Envelope, raft: &Raft, acknowledged: Option<Index>) {
        let me = raft.identity().member;
        let status = raft.status();
        if let Message::TimeoutNow(m) = &envelope.message {
            let is_behind = acknowledged < Some(status.last.index);
            assert!(!is_behind, "{m:?} to {}, which has {acknowledged:?} of {status:?}", envelope.to);
            assert!(raft.configuration().voters.contains(envelope.to), "{m:?} to no voter");
            self.reach(Situation::HandsOver, true);
            self.reach(Situation::HandsOverRemoved, !raft.configuration().is_voter(me));
        } else if let Message::PreVote(m) = &envelope.message {
            let live = &raft.configurations()[place(raft, status.commit)..];
            assert!(live.iter().any(|(_, live)| live.names(me)), "{m:?} of a server that is no member");
            let is_voter = live.iter().any(|(_, live)| live.is_voter(me));
            assert!(
                is_voter || self.is_needed,
                "{m:?} of a learner that no candidate with an older log asked"
            );
            self.reach(Situation::CampaignsAsLearner, !is_voter);
        } else if let Message::RequestVote(m) = &envelope.message {
            let was_asked = !m.transfer || self.successor_in.contains(&Term(m.term.0 - 1));
            assert!(was_asked, "{m:?}, and no leader asked for it");
            self.reach(Situation::SucceedsLeader, m.transfer);
        } else if let Message::NotMember(m) = &envelope.message {
            let ours = raft.id_at(m.committed.index);
            let is_ours = ours.map_or(m.committed.index < status.log_start, |ours| ours == m.committed);
            assert!(is_ours && m.committed.index <= status.commit, "{m:?}, which is not committed");
            self.reach(Situation::RefusesStranger, true);
        }
    }

    /// What must hold when all is quiet. `led` says that the node led this term before.
    pub(super) fn check_state(&mut self, raft: &Raft, led: bool) {
        if raft.is_leader() {
            self.check_appended(raft);
        }
        let (before, now) = (&self.last, raft.configuration());
        if before == now {
            return;
        }
        let leads = raft.is_leader() && led;
        let inherits = leads && before.is_joint() && !now.is_joint() && self.open.is_empty();
        let was_outside = !before.names(raft.identity().member) && before.voters.is_empty();
        self.reach(Situation::EntersJoint, leads && now.is_joint());
        self.reach(Situation::InheritsJoint, inherits);
        self.reach(Situation::Joins, was_outside && now.names(raft.identity().member));
        self.last = now.clone();
    }

    /// After the last action: no more than one change is under way, and none without a leadership.
    pub(super) fn check_quiet(&self, raft: &Raft) {
        let open_max = usize::from(raft.is_leader());
        assert!(raft.stopped().is_some() || self.open.len() <= open_max, "{:?} are open", self.open.keys());
    }

    /// A leader appends a configuration only when the one before it is committed, and an entry of its term too; and the voters
    /// change only by way of a joint configuration (Raft §6, and the erratum to thesis §4.1).
    fn check_appended(&mut self, raft: &Raft) {
        let status = raft.status();
        let is_own =
            |entry: &&Entry| entry.term == status.term && matches!(entry.payload, Payload::Configuration(_));
        let Some(last) = raft.entries(status.commit.next()).filter(is_own).last() else { return };
        let (before, committed) = (place(raft, last.index.previous()), place(raft, status.commit));
        assert_eq!(before, committed, "{} after a configuration that is not committed", last.id());
        let (before, next) = (&raft.configurations()[before].1, raft.configuration());
        let term = raft.id_at(status.commit).map(|id| id.term);
        assert_eq!(term, Some(status.term), "{} before its term has committed an entry", last.id());
        let enters = !before.is_joint() && next.outgoing == before.voters;
        let stays = next.voters == before.voters && !next.is_joint();
        assert!(enters || stays, "{next:?} after {before:?}");
    }
}

/// Which of the log's configurations is in force as of an index.
fn place(raft: &Raft, index: Index) -> usize {
    raft.configurations().partition_point(|(at, _)| *at <= index).saturating_sub(1)
}

/// The configuration in force as of an index.
pub(super) fn in_force(raft: &Raft, index: Index) -> &Configuration {
    &raft.configurations()[place(raft, index)].1
}

/// The members that a change leads to.
fn wanted(change: &Change) -> Configuration {
    let Target { voters, learners, addresses, is_forced: _ } = change.target.clone();
    let is_named = |member: &Member| voters.contains(*member) || learners.contains(*member);
    let addresses = addresses.into_iter().filter(|(member, _)| is_named(member)).collect();
    let feature_level = change.feature_level;
    Configuration { addresses, voters, learners, feature_level, ..Configuration::default() }
}
