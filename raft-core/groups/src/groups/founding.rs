//! Creates a group, with one voter or with several.
//!
//! Several founders must begin with the same configuration, or they could elect two leaders. So the id of their group is a hash of that
//! configuration: callers that disagree create different groups, which exchange no message.
//!
//! A founder has made no promise, so it skips the rollback check. Each one greets the first founder when it starts, and that one
//! campaigns as soon as all have done so. If a founder stays away, the others hold an ordinary election after their timeout.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use raft_core::replica::{Replica, StateMachine};
use raft_core::{ClusterId, Configuration, FeatureLevel, Incarnation, Instant, Member, Span};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::Groups;
use super::group::Group;
use super::inbox::Inbox;
use super::node::Node;
use crate::action::{GroupId, Seat};
use crate::error::{FoundingError, GroupError};
use crate::peers::Note;
use crate::record;

/// The most founders of one group.
pub(crate) const FOUNDERS_MAX: usize = 64;

/// A node's offer to be a voter of one new group. See [`Groups::found_together`].
///
/// It can be sent to other nodes with serde. It is valid for one group, and only until its node restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Founder {
    member: Member,
    level: FeatureLevel,
    /// Its position among the offers of its node.
    number: u64,
}

impl Founder {
    /// The identity that the replica will have.
    #[must_use]
    pub fn member(&self) -> Member {
        self.member
    }
}

/// The offers of this process that no group has used.
#[derive(Default)]
pub(super) struct Offers {
    open: BTreeMap<u64, Founder>,
    made: u64,
}

/// What a founder needs until its group has a leader.
pub(super) struct Founding {
    /// It campaigns first.
    first: Member,
    /// The other founders that have not greeted this one.
    silent: Vec<Member>,
}

impl<S: StateMachine> Groups<S> {
    /// Creates a group with a random id and this node as its only voter. The group survives a crash once
    /// [`Event::Started`](crate::Event::Started) has been reported. `tag` is stored in its [`Seat`]. See the
    /// [crate's example](crate#example).
    ///
    /// # Errors
    /// [`GroupError::TooManyGroups`], or [`Limit::DiskReserve`](raft_core::Limit::DiskReserve) while the disk is low.
    pub fn found(&mut self, now: Instant, tag: u64) -> Result<GroupId, GroupError> {
        let (id, feature_level) = (ClusterId(self.node.dice.draw()), self.node.founding_level());
        let me = self.node.new_member();
        let voters = Configuration { feature_level, ..Configuration::of_voters([me]) };
        self.create(now, Seat { group: id, member: me, tag }, Some(voters))?.founding =
            Some(Box::new(Founding { first: me, silent: Vec::new() }));
        Ok(id)
    }

    /// Offers this node as a voter of a group that [`found_together`](Groups::found_together) will create. The call
    /// writes nothing. The node remembers its latest [`groups_max`](crate::Options::groups_max) unused offers.
    pub fn new_founder(&mut self) -> Founder {
        let node = &mut self.node;
        node.offers.made += 1;
        let founder =
            Founder { member: node.new_member(), level: node.founding_level(), number: node.offers.made };
        node.offers.open.insert(founder.number, founder);
        if node.offers.open.len() > node.options.groups_max {
            node.offers.open.pop_first();
        }
        founder
    }

    /// Creates this node's replica of a group that has several voters from the start. Get a
    /// [`new_founder`](Groups::new_founder) from each of their nodes, and then make this call at each, with the same
    /// list. Each call returns the same id. The first founder in the list becomes the leader, if all make the call
    /// within an election timeout.
    ///
    /// Unlike a group from [`found`](Groups::found), this group never holds a command that only one node has. It works
    /// once a majority of the founders has made the call. Replace a founder that cannot make it like any lost member,
    /// with [`enter`](Groups::enter).
    ///
    /// # Errors
    /// [`GroupError::Founding`] if the list is invalid or this node's offer has expired, [`GroupError::Exists`] if the
    /// call is repeated, and the errors of [`found`](Groups::found).
    pub fn found_together(
        &mut self,
        now: Instant,
        founders: &[Founder],
        tag: u64,
    ) -> Result<GroupId, GroupError> {
        let voters = configuration_of(founders).map_err(GroupError::Founding)?;
        let mut bytes = Vec::new();
        record::encode(&voters, &mut bytes);
        let (id, node) = (ClusterId(xxh3_64(&bytes)), &self.node);
        let own = founders.iter().find(|founder| founder.member.id == node.id);
        let own = *own.ok_or(GroupError::Founding(FoundingError::NotListed(node.id)))?;
        if node.offers.open.get(&own.number) != Some(&own) && !self.groups.contains_key(&id) {
            return Err(GroupError::Founding(FoundingError::Expired(own.member)));
        }
        let silent = voters.voters.iter().filter(|member| *member != own.member).collect();
        let founding = Founding { first: founders[0].member, silent };
        self.create(now, Seat { group: id, member: own.member, tag }, Some(voters))?.founding =
            Some(Box::new(founding));
        self.node.offers.open.remove(&own.number);
        Ok(id)
    }
}

fn configuration_of(founders: &[Founder]) -> Result<Configuration, FoundingError> {
    if founders.len() > FOUNDERS_MAX {
        return Err(FoundingError::TooMany(founders.len()));
    }
    for (at, Founder { member, .. }) in founders.iter().enumerate() {
        if founders[..at].iter().any(|earlier| earlier.member.id == member.id) {
            return Err(FoundingError::ListedTwice(member.id));
        }
    }
    let feature_level = founders.iter().map(|founder| founder.level).min().unwrap_or_default();
    Ok(Configuration { feature_level, ..Configuration::of_voters(founders.iter().map(Founder::member)) })
}

impl<S: StateMachine> Node<S> {
    pub(super) fn new_member(&mut self) -> Member {
        Member { id: self.id, incarnation: Incarnation(self.dice.draw()) }
    }

    fn founding_level(&self) -> FeatureLevel {
        self.feature_level.unwrap_or_else(|| self.peers.common_level())
    }
}

impl<S: StateMachine> Group<S> {
    /// Call it before the replica gets any event.
    pub(super) fn begin_founding(&mut self, node: &mut Node<S>, replica: &mut Replica<S>) {
        let Some(Founding { first, silent }) = self.founding.as_deref() else { return };
        replica.begin_as_founder();
        if silent.is_empty() {
            campaign_now(replica, &mut self.inbox);
        }
        // Those that started earlier greet the first founder again. A group that has gone idle without this one wakes.
        for other in silent {
            let note = Note::Founder { wants_greeting: *first == self.seat.member };
            node.peers.send_note(other.id, self.seat.group, self.seat.member.incarnation, note);
        }
    }

    /// Another founder has started.
    pub(super) fn handle_greeting(&mut self, node: &mut Node<S>, from: Member, wants_greeting: bool) {
        let Some(running) = self.phase.running() else { return };
        let (me, replica) = (self.seat.member, &mut running.replica);
        if !replica.raft().configuration().names(from) {
            return;
        }
        self.moves.note_heard(from);
        replica.wake(node.now);
        let Some(Founding { first, silent }) = self.founding.as_deref_mut() else { return };
        silent.retain(|member| *member != from);
        if *first == me && silent.is_empty() {
            campaign_now(replica, &mut self.inbox);
        } else if wants_greeting {
            node.peers.send_note(
                from.id,
                self.seat.group,
                me.incarnation,
                Note::Founder { wants_greeting: false },
            );
        }
    }
}

/// The tick comes in this turn, because the node would round a timer up.
fn campaign_now<S: StateMachine>(replica: &mut Replica<S>, inbox: &mut Inbox) {
    replica.campaign_early(Span(0));
    inbox.is_tick_due = true;
}
