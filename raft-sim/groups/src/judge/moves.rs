//! The rule `asked-for`: the voters of a group change only as an open call asks, and each call of `enter` changes them at most once.

use raft_core::{Configuration, Member, MemberSet, NodeId};
use raft_node::Amendment;

use super::GroupRecord;
use crate::env::Env;

#[derive(Default)]
pub(crate) struct Calls {
    /// The calls of `enter` that have not taken effect yet, each with the node that it replaces.
    pub(crate) enters: Vec<(Member, Option<NodeId>)>,
    /// The voters of each accepted `change_membership` that has not taken effect yet.
    pub(crate) targets: Vec<MemberSet>,
    /// The membership calls of the services that have not succeeded. Each new leader may be asked again, so one may take effect twice.
    pub(crate) amendments: Vec<Amendment>,
    /// The last committed configuration that was not joint.
    before: Option<Configuration>,
}

impl GroupRecord {
    /// A membership call has succeeded. Once its change was reviewed, it explains no further one.
    pub(crate) fn amended(&mut self, env: &mut Env, amendment: &Amendment) {
        env.count("judged: a membership call at any member");
        let Calls { amendments, before, .. } = &mut self.calls;
        if before.as_ref().is_some_and(|before| voters_after(amendment, before) == before.voters)
            && let Some(place) = amendments.iter().position(|it| it == amendment)
        {
            amendments.remove(place);
        }
    }

    /// Call it whenever the committed configuration may have changed.
    pub(super) fn review_voters(&mut self, env: &mut Env, node: usize) {
        let Calls { enters, targets, amendments, before } = &mut self.calls;
        let Some(now) = self.oracles.live_configurations().next().filter(|it| !it.is_joint()) else { return };
        if before.as_ref() == Some(now) {
            return;
        }
        let Some(before) = before.replace(now.clone()).filter(|before| before.voters != now.voters) else {
            return;
        };
        let explains = |(newcomer, instead_of): &(Member, Option<NodeId>)| {
            let stays = |voter: &Member| voter.id != newcomer.id && Some(voter.id) != *instead_of;
            let mut voters: MemberSet = before.voters.iter().filter(stays).collect();
            voters.insert(*newcomer);
            // The leader drops a learner on the replaced node only together with the change of the voters.
            let has_replaced = instead_of.is_none_or(|id| id == newcomer.id || before.member(id).is_some());
            !before.is_voter(*newcomer) && has_replaced && voters == now.voters
        };
        let is_asked_for = enters.iter().any(explains)
            || targets.contains(&now.voters)
            || amendments.iter().any(|it| voters_after(it, &before) == now.voters);
        enters.retain(|(newcomer, _)| before.is_voter(*newcomer) || !now.is_voter(*newcomer));
        targets.retain(|voters| *voters != now.voters);
        let [before, now] = [&before, now].map(|it| Vec::from_iter(it.voters.iter().map(|voter| voter.id.0)));
        self.demand(env, is_asked_for, "asked-for", node, || {
            format!("changes the voters from {before:?} to {now:?}, and no open call asks for that")
        });
    }
}

fn voters_after(amendment: &Amendment, before: &Configuration) -> MemberSet {
    let staying = before.voters.iter().filter(|voter| Some(voter.id) != amendment.leaving);
    staying.chain(amendment.newcomer.as_ref().map(|(member, _)| *member)).collect()
}
