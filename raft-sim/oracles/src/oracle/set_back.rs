//! State survives "on stable storage" (Raft figure 2), so a member that lost some of it must not go on as if it had none. A member
//! whose disk was set back asks the others what they have heard of it. If one of them has heard more, the member must notice.

use std::collections::BTreeSet;

use raft_core::{Configuration, LogId, Member, Nonce};

use super::member_model::MemberModel;
use super::{Failure, Oracles, fail};
use crate::sorted::Map;

const NAME: &str = "set-back";

/// What the running members have heard of each other since they started, and the members whose disks were set back.
#[derive(Clone, Debug, Default)]
pub(crate) struct Heard {
    /// By hearer and speaker: the last acknowledgement that the hearer took as the leader of its term.
    acknowledged: Map<(Member, Member), LogId>,
    /// The places of the members whose disks were set back.
    set_back: BTreeSet<usize>,
    /// By place: a member that has told it of a promise that its disk lacks.
    witnesses: Map<usize, Member>,
    /// By place: a member that has told its present start of a twin with the same boot number. The next start has a higher one.
    twin_witnesses: Map<usize, Member>,
    /// By place: the members that a member has asked, and those that others have named to it.
    asked: Map<usize, BTreeSet<Member>>,
    /// By place: the nonce of the last start that asked.
    nonces: Map<usize, Nonce>,
    named: Map<usize, BTreeSet<Member>>,
}

impl Heard {
    /// A member whose disk was set back asks another one.
    pub(super) fn asked(&mut self, place: usize, other: Member, nonce: Nonce) {
        if self.nonces.insert(place, nonce) != Some(nonce) {
            // A process that was told may have ended before its disk said so, and the witness may be down now.
            self.witnesses.remove(&place);
            self.twin_witnesses.remove(&place);
        }
        if self.set_back.contains(&place) {
            self.asked.entry(place).or_default().insert(other);
        }
    }
}

impl Oracles {
    /// Records that `leader` has heard `member` claim, in a term, that its log is durable through an index. A leader
    /// hears this in an acknowledgement, and a follower hears it in a commit index.
    pub fn took(&mut self, leader: Member, member: Member, acknowledged: LogId) {
        let last = self.heard.acknowledged.entry((leader, member)).or_default();
        *last = (*last).max(acknowledged);
    }

    /// The process of a member ended. It remembers what is on its disk, which may be less.
    pub(super) fn forgets(&mut self, member: Member) {
        self.heard.acknowledged.retain(|(hearer, _), _| *hearer != member);
    }

    /// A node has these members now. It need not remember the promises of others, even if they are added again.
    #[doc(hidden)]
    pub fn keeps_only(&mut self, hearer: Member, members: &Configuration) {
        self.heard.acknowledged.retain(|(by, of), _| *by != hearer || members.names(*of));
    }

    /// Records that a node's disk was rolled back to an older state while its process is down.
    pub fn set_back(&mut self, node: usize) {
        let place = self.places[node];
        let model = &mut self.models[place];
        let mut older = MemberModel::new(model.member);
        // Acknowledgements from before may still count for a quorum.
        older.remembered.clone_from(&model.remembered);
        older.remembered.push(model.image.log.clone());
        let newest = std::mem::replace(model, older);
        self.forget_unheard_votes(newest.member);
        self.heard.set_back.insert(place);
        self.heard.witnesses.remove(&place);
        self.heard.twin_witnesses.remove(&place);
        self.heard.asked.remove(&place);
        self.heard.named.remove(&place);
    }

    /// Votes that reached nobody elect nobody: what was on its way is dropped, and so is this member's own campaign.
    fn forget_unheard_votes(&mut self, voter: Member) {
        let Oracles { ghost, models, .. } = self;
        for (term, of) in ghost.terms.iter_mut() {
            let Some(candidate) = of.votes.get(&voter).copied() else { continue };
            let has_heard = |model: &MemberModel| {
                model.member == candidate
                    && model.votes_heard.iter().any(|(heard, by, _)| (heard, *by) == (term, voter))
            };
            if of.leader != Some(candidate) && !models.iter().any(has_heard) {
                of.votes.remove(&voter);
            }
        }
    }

    /// Records that the node `by` has told a rolled-back node what it has heard from that node. `has_heard_twin` means
    /// that `by` may have heard from a clone of the node that used the same boot number.
    pub fn told(&mut self, node: usize, by: usize, has_heard_twin: bool) {
        let (place, hearer) = (self.places[node], self.models[self.places[by]].member);
        if has_heard_twin {
            self.heard.twin_witnesses.insert(place, hearer);
        }
        let model = &self.models[place];
        let Some(heard) = self.heard.acknowledged.get(&(hearer, model.member)) else { return };
        let (term, end) = (model.image.term(), model.image.log.end());
        if term < heard.term || (term == heard.term && end < heard.index) {
            self.heard.witnesses.insert(place, hearer);
        }
    }

    /// The same for a node that has gone on. `own` has the term in which it started, and the index at which its log ends now.
    #[doc(hidden)]
    pub fn told_late(&mut self, node: usize, by: usize, own: LogId) {
        let (place, hearer) = (self.places[node], self.models[self.places[by]].member);
        let heard = self.heard.acknowledged.get(&(hearer, self.models[place].member));
        if heard.is_some_and(|heard| heard.term == own.term && heard.index > own.index) {
            self.heard.witnesses.insert(place, hearer);
        }
    }

    /// Whether an answer with this nonce belongs to the node's latest start.
    pub fn is_answer_to(&self, node: usize, nonce: Nonce) -> bool {
        nonce == Nonce(0) || self.heard.nonces.get(&self.places[node]) == Some(&nonce)
    }

    /// Records that another node has told a rolled-back node about these members. The rolled-back disk may date from
    /// before they joined.
    pub fn named(&mut self, node: usize, configuration: &Configuration) {
        let place = self.places[node];
        let me = self.models[place].member.id;
        let others = configuration.members().filter(|member| member.id != me);
        self.heard.named.entry(place).or_default().extend(others);
    }

    /// Records that a rolled-back node continues without having noticed the rollback.
    ///
    /// # Errors
    /// If a member has told the node of a promise that its disk lacks, or if the node was told about a member and never
    /// asked that member.
    pub fn goes_on(&self, node: usize) -> Result<(), Failure> {
        let place = self.places[node];
        let member = self.models[place].member;
        let twin_witness = self.heard.twin_witnesses.get(&place);
        if let Some(witness) = self.heard.witnesses.get(&place).or(twin_witness) {
            let what = format!("the disk of {member} was rolled back; {witness} has told it, and it goes on");
            return fail(NAME, what);
        }
        let asked = self.heard.asked.get(&place);
        let mut named = self.heard.named.get(&place).into_iter().flatten();
        let unasked = named.find(|named| asked.is_none_or(|asked| !asked.contains(named)));
        let Some(named) = unasked else { return Ok(()) };
        let what =
            format!("the disk of {member} was rolled back, and it goes on without having asked {named}");
        fail(NAME, what)
    }
}
