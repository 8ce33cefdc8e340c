//! The node: its parts, its timers and its actions.

mod door;
mod leaving;
mod payloads;
mod pings;
mod reach;
mod requests;
mod room;

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::net::SocketAddr;

use raft_core::journal::{Scrubbed, WrittenSnapshot};
use raft_core::replica::erased::Erased;
use raft_core::replica::recording::Recorder;
use raft_core::replica::{ReplicaAction, Scrubber, Worked};
use raft_core::wire::{Links, WireConfig};
use raft_core::{Instant, Member, NodeId, Span};

use self::leaving::Leaving;
pub use self::payloads::Received;
use self::pings::Pings;
use self::reach::Reach;
use crate::action::{Action, Notice};
use crate::config::Config;
use crate::contact::{Peer, Record};
use crate::feed::Skipped;
use crate::peers::Peers;
use crate::room::{Room, Space};
use crate::service::{Call, Served, Service};
use crate::silence::Silence;
use crate::watchdog::Watchdog;

/// After this idle time, the journal writes a record that marks its last batch as durable.
const SEAL_AFTER: Span = Span(1_000_000);

/// What a host reads off its disk for a tick.
#[derive(Clone, Copy, Debug)]
pub struct Readings<'a> {
    /// The room on the disk, as it was measured lately.
    pub space: Space,
    /// For each thread that works on the data directory, in a fixed order: a number of the operation that is under way.
    pub operations: &'a [Option<u64>],
}

/// The sizes of the transport, as [`Config`] describes them.
#[derive(Clone, Copy)]
struct Transport {
    payload_bytes_max: usize,
    seal_bytes: usize,
}

/// A replica with all that decides around it. After each event, poll until there is no action, and then until there is no payload.
pub struct Node {
    replica: Recorder<Erased>,
    service: Service,
    peers: Peers,
    reach: Reach,
    silence: Silence,
    skipped: Skipped,
    pings: Pings,
    leaving: Leaving,
    room: Room,
    watchdog: Watchdog,
    scrubber: Scrubber,
    links: Links,
    wire: WireConfig,
    out: VecDeque<Action>,
    transport: Transport,
    /// When the last batch ended, if no record marks it as durable yet.
    seal_from: Option<Instant>,
    /// When this node next tells its peers how it is reached.
    introduce_at: Instant,
    /// When it may next tell of a message that is too long.
    complain_at: Instant,
    /// The earliest time for the next [`Notice::OtherVersion`](crate::Notice::OtherVersion).
    report_version_at: Instant,
    is_removed: bool,
    is_stalled: bool,
    /// The last poll found no action, so the members may have changed since.
    is_drained: bool,
}

impl Node {
    /// Returns the node, and the peers that the transport begins with.
    #[must_use]
    pub fn new(config: Config, replica: Recorder<Erased>, now: Instant) -> (Node, Vec<Peer>) {
        let Config { ref raft, ref wire, ref limits, payload_bytes_max, seal_bytes, .. } = config;
        let mut peers = Peers::new(&config, replica.raft());
        let table = peers.update(now, replica.raft()).unwrap_or_default();
        let node = Node {
            service: Service::new(raft, 0),
            peers,
            reach: Reach::new(raft.election_timeout, payload_bytes_max),
            silence: Silence::new(raft.election_timeout),
            skipped: Skipped::after(replica.applied()),
            pings: Pings::new(raft),
            leaving: Leaving::new(raft.election_timeout),
            room: Room::new(limits.reserve_bytes, config.segment_bytes, raft.election_timeout),
            watchdog: Watchdog::new(limits),
            scrubber: Scrubber::new(now).with_store(),
            links: Links::new(wire.clone(), replica.raft()),
            wire: wire.clone(),
            out: VecDeque::new(),
            transport: Transport { payload_bytes_max, seal_bytes },
            seal_from: None,
            introduce_at: Instant(0),
            complain_at: Instant(0),
            report_version_at: Instant(0),
            is_removed: false,
            is_stalled: false,
            is_drained: true,
            replica,
        };
        (node, table)
    }

    /// The transport is open, and carries payloads of at most so many bytes. Nothing was sent yet.
    pub fn set_payload_bytes_max(&mut self, bytes: usize) {
        self.transport.payload_bytes_max = bytes;
        self.reach.set_payload_bytes_max(bytes);
        self.links =
            Links::new(WireConfig { datagram_bytes_max: bytes, ..self.wire.clone() }, self.replica.raft());
    }

    /// The replica.
    #[must_use]
    pub fn replica(&self) -> &Recorder<Erased> {
        &self.replica
    }

    /// The replica, for the calls that this type does not have.
    pub fn replica_mut(&mut self) -> &mut Recorder<Erased> {
        &mut self.replica
    }

    /// The links, for the calls that this type does not have.
    pub fn links_mut(&mut self) -> &mut Links {
        &mut self.links
    }

    /// Runs all timers that are due. A call for which `is_awaited` says no gets no further try.
    pub fn tick(&mut self, now: Instant, readings: Readings<'_>, is_awaited: &dyn Fn(Call) -> bool) {
        self.room.note_space(readings.space);
        if self.replica.next_tick().is_some_and(|due| due <= now) {
            self.replica.tick(now);
        }
        if self.seal_from.is_some_and(|from| from.plus(SEAL_AFTER) <= now) {
            self.seal();
        }
        // If the journal hangs, a leader has stepped down long before this.
        let mut warn = |thread, lasts| self.out.push_back(Action::Notice(Notice::DiskSlow(thread, lasts)));
        if self.watchdog.look(now, readings.operations, &mut warn) {
            self.replica.handle_disk_failed(now);
            self.is_stalled = true;
        }
        self.look_for_room(now);
        self.introduce(now);
        self.watch_leader(now);
        self.tick_leaving(now);
        self.serve(now, |service, door| service.tick(now, is_awaited, door));
        self.tick_reach(now);
    }

    /// When the next tick is needed. A tick after each event does no harm.
    #[must_use]
    pub fn next_tick(&self) -> Instant {
        let all = [
            self.replica.next_tick(),
            self.links.next_tick().filter(|_| self.replica.stopping().is_none()),
            self.service.next_tick(),
            self.peers.next_tick(self.replica.raft()),
            self.reach.next_tick(),
            self.pings.next_tick(),
            self.leaving.next_tick(),
            self.scrubber.next_tick(),
            self.seal_from.map(|from| from.plus(SEAL_AFTER)),
        ];
        all.into_iter().flatten().fold(self.watchdog.next_look(), Instant::min)
    }

    /// The next action for the host.
    #[must_use]
    pub fn poll_action(&mut self, now: Instant) -> Option<Action> {
        if core::mem::take(&mut self.is_drained) {
            self.follow_members(now);
            self.follow_links(now);
            self.serve(now, |service, door| service.handle_progress(now, door));
        }
        loop {
            if let Some(action) = self.out.pop_front().or_else(|| self.poll_served(now).map(Action::Served)) {
                return Some(action);
            }
            match self.replica.poll_action() {
                Some(ReplicaAction::Reply(ticket, outcome)) if self.service.has(ticket) => {
                    self.serve(now, |service, door| service.handle_reply(now, ticket, outcome, door));
                }
                Some(ReplicaAction::ChangeEnded(id, outcome)) => {
                    self.notify(Notice::ChangeEnded(id, outcome));
                    self.serve(now, |service, door| service.handle_change_ended(id, outcome, door));
                }
                Some(action) => {
                    if matches!(action, ReplicaAction::TakeSnapshot(_)) {
                        self.room.note_snapshot_begun(now);
                    } else if matches!(action, ReplicaAction::RoleChanged(change) if change.leader.is_some())
                    {
                        self.service.handle_leader(now);
                    }
                    return Some(Action::Replica(action));
                }
                None => {
                    let job = self.scrubber.poll(now, &self.replica).map(Action::Scrub);
                    let job = job.or_else(|| self.scrubber.poll_store(now).map(Action::ScrubStore));
                    self.is_drained = job.is_none();
                    return job;
                }
            }
        }
    }

    /// The node is stopped. Returns the ends of its clients' calls; no other call has one.
    pub fn stop(&mut self, now: Instant) -> Vec<Served> {
        self.service.stop();
        core::iter::from_fn(|| self.poll_served(now)).collect()
    }

    fn poll_served(&mut self, now: Instant) -> Option<Served> {
        self.serve(now, |service, door| service.poll(door))
    }

    /// Takes the result of the applier's work.
    pub fn handle_worked(&mut self, now: Instant, worked: Worked<Erased>) {
        self.skipped.note(&worked, self.replica.raft());
        self.replica.handle_worked(now, worked);
        self.serve(now, |service, door| service.handle_progress(now, door));
    }

    /// The host has hashed a state on another thread.
    pub fn handle_hashed(&mut self, now: Instant, measured: raft_core::replica::Measured) {
        self.replica.handle_hashed(now, measured);
        self.serve(now, |service, door| service.handle_progress(now, door));
    }

    /// The batch under way is synced.
    pub fn handle_batch_done(&mut self, now: Instant) {
        self.seal_from = Some(now);
        self.replica.handle_batch_done(now);
    }

    /// A snapshot is complete and synced.
    pub fn handle_snapshot_written(&mut self, now: Instant, written: &WrittenSnapshot) {
        self.room.note_snapshot_ended(now, false);
        self.replica.handle_snapshot_written(now, written);
    }

    /// Takes the result of [`Action::Scrub`]. It `is_inconclusive` if a read has failed, but not because of the file.
    pub fn handle_scrubbed(
        &mut self,
        now: Instant,
        scrubbed: Scrubbed,
        is_inconclusive: bool,
        free_bytes: Option<u64>,
    ) {
        let Some(damaged) = self.scrubber.finish(now, scrubbed, &self.replica) else { return };
        // A segment for which there is no room would stop the node.
        let notice = if is_inconclusive {
            Notice::Unchecked(damaged)
        } else if free_bytes.is_some_and(|free| free / 2 < self.room.segment_bytes) {
            Notice::NoRoomForRepair(damaged)
        } else {
            self.replica.repair(&damaged);
            Notice::Repairs(damaged)
        };
        self.notify(notice);
    }

    /// The pace and the rounds of scrubbing.
    pub fn scrubber(&mut self) -> &mut Scrubber {
        &mut self.scrubber
    }

    /// Makes the journal write a record that marks its last batch as durable.
    pub fn seal(&mut self) {
        self.seal_from = None;
        self.replica.seal();
    }

    /// Ends the sessions with the present members of this number.
    pub fn ignore(&mut self, id: NodeId) {
        self.peers.ignore(id);
    }

    /// A member has another address from now on.
    pub fn set_address(&mut self, id: NodeId, address: SocketAddr) {
        self.peers.set_address(id, address);
    }

    /// The present members, as far as they can be reached.
    #[must_use]
    pub fn records(&self) -> Vec<Record> {
        self.peers.records()
    }

    /// A member that this node must reach, and has no key or no address of.
    #[must_use]
    pub fn unreachable(&self) -> Option<Member> {
        self.peers.unreachable()
    }

    /// Whether this node was a member and is none any more.
    #[must_use]
    pub fn is_removed(&self) -> bool {
        self.is_removed
    }

    /// Whether it has stopped because an operation of the disk did not end.
    #[must_use]
    pub fn is_stalled(&self) -> bool {
        self.is_stalled
    }

    fn notify(&mut self, notice: Notice) {
        self.out.push_back(Action::Notice(notice));
    }
}
