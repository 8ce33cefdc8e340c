//! A member whose disk was rolled back begins again from what that disk has. What others have heard of it still counts.

use super::Oracles;
use super::member_model::MemberModel;
use raft_core::Member;

impl Oracles {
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
    }

    /// Votes that reached nobody elect nobody: what was on its way is dropped, and so is this member's own campaign.
    fn forget_unheard_votes(&mut self, voter: Member) {
        let Oracles { ghost, models, .. } = self;
        ghost.votes.forget(|by, term, candidate| {
            let has_heard = |model: &MemberModel| {
                model.member == candidate
                    && model.votes_heard.iter().any(|(of, by, _)| (*of, *by) == (term, voter))
            };
            by == voter && ghost.leaders.of(term) != Some(candidate) && !models.iter().any(has_heard)
        });
    }
}
