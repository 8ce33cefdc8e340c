//! Reads from the disk: entries to apply, and entries and snapshot pieces for followers.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::leader::Leader;
use super::output::Output;
use super::progress::{Fetched, Mode, Progress};
use super::queue::Queue;
use super::role::Role;
use super::{Node, Raft};
use crate::action::Action;
use crate::entry::Entry;
use crate::invariant::{Checked, check, is_ascending};
use crate::load::{LoadRequest, Loaded, Wanted};
use crate::stop::{HostError, StopReason};
use crate::types::{Index, Instant, Member};

/// Read requests under way: at most one for entries to apply, and one for each follower.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Loads {
    last_number: u64,
    under_way: Queue<(u64, Purpose)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Purpose {
    Apply,
    Peer(Member),
    /// A piece of the snapshot that this follower asked for.
    Requester(Member),
}

impl Loads {
    fn issue(&mut self, purpose: Purpose, wanted: Wanted) -> LoadRequest {
        self.last_number += 1;
        self.under_way.push_back((self.last_number, purpose));
        LoadRequest { number: self.last_number, wanted }
    }

    /// Ends a request and returns its purpose; none if the request is unknown or has already ended.
    fn end(&mut self, number: u64) -> Option<Purpose> {
        let at = self.under_way.iter().position(|(other, _)| *other == number)?;
        self.under_way.remove(at).map(|(_, purpose)| purpose)
    }

    /// Frees spare capacity.
    pub(crate) fn shrink_to_fit(&mut self) {
        self.under_way.shrink_to_fit();
    }

    /// Whether two requests have the same purpose: a defect of this crate.
    fn has_twice(&self) -> bool {
        let purposes = || self.under_way.iter().map(|(_, purpose)| *purpose);
        purposes().enumerate().any(|(place, one)| purposes().take(place).any(|other| other == one))
    }

    /// Whether a request for this purpose is under way. An obsolete request counts until it ends, so that a slow disk never has
    /// two.
    fn has(&self, purpose: Purpose) -> bool {
        self.under_way.iter().any(|(_, other)| *other == purpose)
    }

    /// Whether the request with this number is under way for a follower.
    pub(super) fn is_under_way(&self, number: u64, member: Member) -> bool {
        let purposes = [Purpose::Peer(member), Purpose::Requester(member)];
        self.under_way.iter().any(|(other, purpose)| *other == number && purposes.contains(purpose))
    }

    pub(super) fn check_invariants(&self) -> Checked {
        let numbers = self.under_way.iter().map(|(number, _)| *number);
        check(is_ascending(numbers.chain([self.last_number + 1])), "each load has a new number")?;
        check(!self.has_twice(), "each purpose has one load at a time")
    }
}

impl Raft {
    /// Reports the result of a load request. The host must report each request exactly once.
    ///
    /// [`Loaded::Damaged`] stops the node. [`Loaded::Gone`] stops it too if the data must be there. A restart then finds the
    /// damage and repairs it. A result of the wrong kind or an empty result also stops the node, with a [`HostError`]. See
    /// [`stopped`](Raft::stopped).
    pub fn handle_loaded(&mut self, now: Instant, request: LoadRequest, loaded: Loaded) {
        self.node.advance(now);
        if self.node.stopped.is_some() {
            return;
        }
        let Some(purpose) = self.node.loads.end(request.number) else { return };
        match (&request.wanted, loaded) {
            (_, Loaded::Damaged) => self.stop(StopReason::Damaged),
            (Wanted::Entries { .. }, Loaded::Chunk(_)) | (Wanted::Chunk { .. }, Loaded::Entries(_)) => {
                self.stop(StopReason::Host(HostError::LoadedOtherKind));
            }
            (_, Loaded::Entries(entries)) if entries.is_empty() => {
                self.stop(StopReason::Host(HostError::LoadedNothing));
            }
            (_, Loaded::Chunk(bytes)) if bytes.is_empty() => {
                self.stop(StopReason::Host(HostError::LoadedNothing));
            }
            (Wanted::Entries { from, through, term_starts, .. }, Loaded::Gone) => {
                let is_there = *from > self.node.log.base().index
                    && self.node.log.term_starts_between(*from, *through) == *term_starts;
                if is_there {
                    self.stop(StopReason::Damaged)
                } else {
                    self.forget_fetch(purpose, request.number)
                }
            }
            (Wanted::Entries { from, through, .. }, Loaded::Entries(mut entries)) => {
                entries.retain(|entry| entry.index <= *through);
                let entries = self.node.agreeing(*from, entries);
                self.take_loaded(purpose, request.number, *from, entries);
            }
            (Wanted::Chunk { snapshot, .. }, Loaded::Gone) => {
                let is_current =
                    self.node.snapshot.as_ref().is_some_and(|current| current.same_content(snapshot));
                // A follower may since have got the same snapshot again, in another file.
                if is_current && self.awaited(purpose, request.number).is_some() {
                    self.stop(StopReason::Damaged)
                } else {
                    self.restart_transfer(purpose, request.number)
                }
            }
            (Wanted::Chunk { offset, .. }, Loaded::Chunk(bytes)) => {
                let offset = *offset;
                self.fetched(purpose, request.number, Fetched::Chunk(offset, bytes));
            }
        }
    }

    fn take_loaded(&mut self, purpose: Purpose, number: u64, from: Index, entries: Vec<Entry>) {
        if entries.is_empty() {
            return self.forget_fetch(purpose, number);
        }
        match purpose {
            Purpose::Apply => self.node.applying.take_loaded(from, entries.into()),
            Purpose::Peer(_) | Purpose::Requester(_) => {
                self.fetched(purpose, number, Fetched::Entries(entries.into()));
            }
        }
    }

    /// Stores the result for a follower that still waits for this request.
    fn fetched(&mut self, purpose: Purpose, number: u64, found: Fetched) {
        if let Some(peer) = self.awaited(purpose, number) {
            peer.fetched = found;
            peer.drop_matched_entries();
        }
    }

    /// The follower that still waits for the result of a request.
    fn awaited(&mut self, purpose: Purpose, number: u64) -> Option<&mut Progress> {
        let Role::Leader(leader) = &mut self.role else { return None };
        leader
            .receiver_mut(purpose)
            .filter(|peer| matches!(peer.fetched, Fetched::Asked(asked) if asked == number))
    }

    fn forget_fetch(&mut self, purpose: Purpose, number: u64) {
        self.fetched(purpose, number, Fetched::Nothing);
    }

    /// A newer snapshot replaced the one that a follower is receiving: the transfer restarts with the newer one.
    fn restart_transfer(&mut self, purpose: Purpose, number: u64) {
        let Role::Leader(leader) = &mut self.role else { return };
        let current =
            self.node.snapshot.as_deref().expect("what took the place of a snapshot is a newer one");
        if let Some(peer) = leader.receiver_mut(purpose)
            && let Mode::Snapshot(transfer) = &mut peer.mode
            && matches!(peer.fetched, Fetched::Asked(asked) if asked == number)
        {
            peer.fetched = Fetched::Nothing;
            transfer.restart(current.clone());
            self.node.transfers_restarted += 1;
        }
    }

    /// A request of the host for entries of the log. No request of the core has its number.
    #[inline]
    pub(crate) fn request_entries(&self, from: Index, through: Index, bytes_max: u64) -> LoadRequest {
        let term_starts = self.node.log.term_starts_between(from, through);
        LoadRequest { number: 0, wanted: Wanted::Entries { from, through, term_starts, bytes_max } }
    }

    pub(crate) fn is_loading(&self) -> bool {
        self.node.loads.under_way.iter().next().is_some()
    }

    /// Whether the state machine or a follower lacks something that is not in memory. Otherwise there is nothing to load.
    #[inline(always)]
    pub(super) fn may_load(&self) -> bool {
        let on_disk = self.node.log.cached_from().previous();
        let lacks = |peer: &Progress| peer.matched < on_disk || matches!(peer.mode, Mode::Snapshot(_));
        self.node.applying.handed_out < on_disk
            || matches!(&self.role, Role::Leader(leader)
                if !leader.requesters.is_empty() || leader.peers.iter().any(|(_, peer)| lacks(peer)))
    }

    /// The next load request.
    #[inline(never)]
    pub(super) fn poll_load(&mut self) -> Option<Action> {
        let request = self.node.poll_apply_load().or_else(|| match &mut self.role {
            Role::Leader(leader) => leader.poll_load(&mut self.node),
            Role::Follower(_) | Role::PreCandidate(_) | Role::Candidate(_) => None,
        });
        self.node.next_output = if request.is_some() { Output::Load } else { Output::Nothing };
        request.map(Action::Load)
    }
}

impl Node {
    /// The first entries of a result, as far as the log still holds them: the range may have been overwritten meanwhile.
    fn agreeing(&self, from: Index, mut entries: Vec<Entry>) -> Vec<Entry> {
        let fits = |(offset, entry): &(u64, &Entry)| {
            entry.index.0 == from.0 + offset
                && self.log.holds(entry.id())
                && entry.index > self.log.base().index
        };
        let count = (0..).zip(&entries).take_while(fits).count();
        entries.truncate(count);
        entries
    }

    fn poll_apply_load(&mut self) -> Option<LoadRequest> {
        let (from, through) = (self.applying.handed_out.next(), self.applicable());
        let is_wanted = from <= through && from < self.log.cached_from() && self.applying.loaded().is_none();
        if !is_wanted || self.loads.has(Purpose::Apply) {
            return None;
        }
        let room = self.apply_room()?;
        let through = through.min(self.log.cached_from().previous());
        let term_starts = self.log.term_starts_between(from, through);
        let wanted = Wanted::Entries { from, through, term_starts, bytes_max: room };
        Some(self.loads.issue(Purpose::Apply, wanted))
    }
}

impl Leader {
    /// The follower for which something was read.
    fn receiver_mut(&mut self, purpose: Purpose) -> Option<&mut Progress> {
        match purpose {
            Purpose::Apply => None,
            Purpose::Peer(member) => self.peer_mut(member),
            Purpose::Requester(member) => self.requester_mut(member),
        }
    }

    /// The next load request for a follower. It has one at a time, so each is for a whole window or piece: otherwise the follower
    /// would get one append in the time of a read.
    fn poll_load(&mut self, node: &mut Node) -> Option<LoadRequest> {
        let end = node.log.last().index;
        let peers = self.peers.iter_mut().map(|(member, peer)| (Purpose::Peer(*member), peer));
        // Who waits for a snapshot to begin needs no entries: its log lacks none.
        let requesters = self
            .requesters
            .iter_mut()
            .filter(|requester| matches!(requester.progress.mode, Mode::Snapshot(_)))
            .map(|requester| (Purpose::Requester(requester.member), &mut requester.progress));
        for (purpose, peer) in peers.chain(requesters) {
            if !matches!(peer.fetched, Fetched::Nothing) || node.loads.has(purpose) {
                continue;
            }
            let wanted = match &peer.mode {
                Mode::Snapshot(transfer) => match peer.wants_piece(&node.config) {
                    Some((offset, bytes_max)) if bytes_max > 0 => {
                        Wanted::Chunk { snapshot: transfer.snapshot.clone(), offset, bytes_max }
                    }
                    Some(_) | None => continue,
                },
                Mode::Probe { .. } | Mode::Pipeline(_) => match peer.wants(&node.config, end) {
                    Some(want)
                        if want.first < node.log.cached_from() && want.first > node.log.base().index =>
                    {
                        let through = node.log.cached_from().previous();
                        let term_starts = node.log.term_starts_between(want.first, through);
                        let is_probe = matches!(peer.mode, Mode::Probe { .. });
                        let window = if is_probe { 0 } else { node.config.window_bytes_max };
                        let bytes_max = peer.append_bytes_max(&node.config).max(window);
                        Wanted::Entries { from: want.first, through, term_starts, bytes_max }
                    }
                    Some(_) | None => continue,
                },
            };
            let request = node.loads.issue(purpose, wanted);
            peer.fetched = Fetched::Asked(request.number);
            return Some(request);
        }
        None
    }
}
