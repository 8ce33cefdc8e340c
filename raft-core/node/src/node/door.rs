//! The replica of a node as its service sees it: behind the checks of the disk's free space, of the peers' addresses and of their links.

use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use raft_core::replica::erased::{AnyCommand, AnyQuery, Erased};
use raft_core::replica::recording::Recorder;
use raft_core::replica::{SessionId, SessionRequest, Ticket};
use raft_core::{ChangeId, Instant, Limit, Member, MembershipRefused, Refused, Span, Target};

use super::reach::Reach;
use super::{Node, Transport};
use crate::action::Action;
use crate::amendment::MemberError;
use crate::feed::Skipped;
use crate::message::NodeMessage;
use crate::peers::Peers;
use crate::room::Room;
use crate::service::{Server, Service, View};

/// The parts of a node that its service uses, at one moment.
pub(super) struct Door<'a> {
    now: Instant,
    replica: &'a mut Recorder<Erased>,
    room: &'a Room,
    peers: &'a Peers,
    reach: &'a Reach,
    skipped: &'a Skipped,
    out: &'a mut VecDeque<Action>,
    transport: Transport,
    is_removed: bool,
}

impl Node {
    #[inline]
    pub(super) fn serve<T>(&mut self, now: Instant, act: impl FnOnce(&mut Service, &mut Door<'_>) -> T) -> T {
        let Node { service, replica, room, peers, reach, skipped, out, .. } = self;
        let (transport, is_removed) = (self.transport, self.is_removed);
        act(service, &mut Door { now, replica, room, peers, reach, skipped, out, transport, is_removed })
    }
}

impl Door<'_> {
    pub(super) fn check_room(&self) -> Result<(), Refused> {
        let is_full = self.room.refuses && !self.room.takes(0, || self.replica.disk_use());
        if is_full { Err(Refused::Busy(Limit::DiskReserve)) } else { Ok(()) }
    }

    pub(super) fn try_once(
        &mut self,
        request: Option<SessionRequest>,
        command: &AnyCommand,
    ) -> Result<Ticket, Refused> {
        self.check_room().map(|()| self.replica.propose_any(self.now, request, command))
    }
}

impl Server for Door<'_> {
    fn now(&self) -> Instant {
        self.now
    }

    fn view(&self) -> Result<View<'_>, Refused> {
        Ok(View::of(self.replica, self.skipped, self.is_removed))
    }

    fn open_session(&mut self) -> Result<Ticket, Refused> {
        Ok(self.replica.open_session(self.now))
    }

    fn close_session(&mut self, session: SessionId) -> Result<Ticket, Refused> {
        Ok(self.replica.close_session(self.now, session))
    }

    fn propose(&mut self, request: SessionRequest, command: &AnyCommand) -> Result<Ticket, Refused> {
        self.try_once(Some(request), command)
    }

    fn abandon(&mut self, ticket: Ticket) {
        self.replica.abandon(ticket);
    }

    fn query(&mut self, query: AnyQuery) -> Result<Ticket, Refused> {
        Ok(self.replica.query(self.now, query))
    }

    fn change_membership(&mut self, target: &Target) -> Result<ChangeId, Refused> {
        if self.reach.leaves_others_alone(self.replica.raft(), target) && !self.reach.has_successor(target) {
            return Err(Refused::Membership(MembershipRefused::NoQuorum));
        }
        self.replica.change_membership(self.now, target.clone())
    }

    fn cancel_change(&mut self, change: ChangeId) -> Result<(), Refused> {
        self.replica.cancel_change(self.now, change)
    }

    fn prepare_change(&mut self, target: &mut Target) -> Result<Span, String> {
        let raft = self.replica.raft();
        self.peers.complete(target, raft.configuration())?;
        Ok(if self.reach.leaves_others_alone(raft, target) { self.reach.patience() } else { Span(0) })
    }

    fn send_note(&mut self, to: Member, note: Vec<u8>) -> Result<(), MemberError> {
        let payload = NodeMessage::Service(&note).to_payload();
        if payload.len() > self.transport.payload_bytes_max {
            let bytes = payload.len() + self.transport.seal_bytes;
            return Err(MemberError::Refused(format!(
                "the request needs a datagram of {bytes} bytes; ask the leader, or raise datagram_bytes_max"
            )));
        }
        self.out.push_back(Action::Send(to, payload));
        Ok(())
    }

    fn payload_bytes_max(&self) -> usize {
        self.transport.payload_bytes_max
    }
}
