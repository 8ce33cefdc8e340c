//! The members that a cluster should have, and the configurations on the way there.

use alloc::collections::BTreeMap;
use alloc::string::String;

use serde::{Deserialize, Serialize};

use super::{Configuration, MemberSet};
use crate::collections::inserted;
use crate::types::Member;

/// The desired membership of a cluster. It lists all members, not the difference from the current membership.
///
/// A server with a wiped disk is a new [`Member`]. To replace the old member, list the server with its new incarnation.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Target {
    /// The members that vote. New ones catch up as learners first.
    pub voters: MemberSet,
    /// The members that receive the log and do not vote.
    pub learners: MemberSet,
    /// The address of each member, in the format of the host's transport. The core never reads it. A member without an address here
    /// keeps the one that it has.
    pub addresses: BTreeMap<Member, String>,
    /// Whether to make the change even if too few of the voters have replied recently. The cluster may then be
    /// unavailable until more of them are up.
    pub is_forced: bool,
}

impl Target {
    /// A target of voters, without learners and addresses.
    #[must_use]
    pub fn of_voters(voters: impl IntoIterator<Item = Member>) -> Target {
        Target { voters: voters.into_iter().collect(), ..Target::default() }
    }

    /// Drops each learner that shares its number with another member. An interrupted replacement leaves such a one in the configuration,
    /// and a target that keeps it is refused.
    #[doc(hidden)]
    #[must_use]
    pub fn without_leftovers(self) -> Target {
        let is_alone = |learner: &Member| {
            self.voters.iter().chain(&self.learners).all(|other| other.id != learner.id || other == *learner)
        };
        Target { learners: self.learners.iter().filter(is_alone).collect(), ..self }
    }

    /// The members of a configuration.
    pub(crate) fn of(present: &Configuration) -> Target {
        let (voters, learners) = (present.voters.clone(), present.learners.clone());
        Target { voters, learners, addresses: present.addresses.clone(), is_forced: false }
    }

    /// Adds the present addresses of the members that have none here.
    pub(crate) fn complete(&mut self, present: &Configuration) {
        for (member, address) in &present.addresses {
            if self.voters.contains(*member) || self.learners.contains(*member) {
                self.addresses.entry(*member).or_insert_with(|| address.clone());
            }
        }
    }

    /// The configuration after the present one, with exactly the target's members.
    pub(crate) fn configuration(&self, present: &Configuration) -> Configuration {
        let (voters, learners) = (self.voters.clone(), self.learners.clone());
        let is_named = |member: &Member| voters.contains(*member) || learners.contains(*member);
        let named = self.addresses.iter().filter(|(member, _)| is_named(member));
        let addresses = inserted(named.map(|(member, address)| (*member, address.clone())));
        let outgoing = MemberSet::default();
        let Configuration { epoch, feature_level, .. } = *present;
        Configuration { voters, outgoing, learners, addresses, epoch, feature_level }
    }

    /// The joint configuration from the present voters to the target's (Raft §6).
    pub(crate) fn joint(&self, present: &Configuration) -> Configuration {
        let target = self.configuration(present);
        let mut addresses = target.addresses.clone();
        let leaves = |member: Member| present.is_voter(member) && !target.names(member);
        let leaving = present.addresses.iter().filter(|(member, _)| leaves(**member));
        addresses.extend(leaving.map(|(member, address)| (*member, address.clone())));
        Configuration { outgoing: present.voters.clone(), addresses, ..target }
    }

    /// The present configuration, with the target's new voters as learners.
    pub(crate) fn with_newcomers(&self, present: &Configuration) -> Configuration {
        let mut with = present.clone();
        for member in self.voters.iter().filter(|member| !present.names(*member)) {
            with.learners.insert(member);
            if let Some(address) = self.addresses.get(&member) {
                with.addresses.insert(member, address.clone());
            }
        }
        with
    }
}
