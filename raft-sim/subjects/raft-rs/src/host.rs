//! A process around a `RawNode`, written by the documentation of raft-rs.
//!
//! The seed chooses `pre_vote`, `check_quorum`, `heartbeat_tick`, `max_inflight_msgs`, `max_size_per_msg` and `batch_append`. It also chooses
//! between `advance_append` and `advance_append_async`, between single and joint changes, and how late entries are applied.
//!
//! | the host | why |
//! |---|---|
//! | calls `set_randomized_election_timeout` before each tick | raft-rs draws that number from the system, and nothing else. |
//! | proposes only at a leader | The network may double a forwarded proposal. |
//! | uses each read context once, in the whole cluster | raft-rs tells reads apart by it. |
//! | applies a change of members only when its commit index is durable | A restart must not take a node back by two changes. |
//! | makes a leader step down that is no voter any more | raft-rs leaves that to its host. |
//! | gives a node no tick and no message while it writes a snapshot from a leader | A campaign reads the entries after the applied index, which are gone. |
//! | sends snapshots of its present state | A receiver refuses a snapshot that does not name it. |
//!
//! Not covered: `LeaseBased` reads, group commit, `skip_bcast_commit`, entries that are fetched in the background, several messages between two
//! `Ready`s, and learners in 0.4.0.

mod apply;
mod members;
mod messages;
mod ready;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::error::Error;
use std::mem::take;
use std::rc::Rc;

use raft_0_7::eraftpb::Entry;
use raft_sim::subject::{DiskFailed, Fact, Io, Reply, Request, Subject, Wal};
use raft_sim::trace::Role;

use crate::library::{self, ELECTION_TICKS, Node, Options, Shared, Status, decode, encode};
use crate::storage::{Record, Storage};
use crate::{Feature, Variant, Version};
pub(crate) use messages::MESSAGES;
use ready::Writer;

pub(crate) struct Host<'v> {
    variant: &'v Variant,
    node: Box<dyn Node>,
    storage: Shared,
    writer: Writer,
    /// As last seen.
    status: Status,
    /// The election timeout. It is drawn again with each new `status`.
    timeout_ticks: usize,
    ticks: u64,
    /// Entries are applied at each such tick; with 0, at once.
    apply_ticks: u64,
    is_change_allowed: bool,
    is_joint_allowed: bool,
    /// Committed, and not yet applied.
    committed: VecDeque<Entry>,
    /// The ids of the commands that wait for their entries.
    commands: BTreeSet<u64>,
    /// By id.
    reads: BTreeMap<u64, Read>,
    /// The nodes to which a snapshot was sent since the last tick.
    snapshots_sent: Vec<u64>,
}

struct Read {
    query: Vec<u8>,
    /// The read index, once raft-rs has confirmed it.
    index: Option<u64>,
}

impl<'v> Host<'v> {
    pub(crate) fn start(io: &mut Io<'_>, variant: &'v Variant) -> Result<Host<'v>, Box<dyn Error>> {
        let options = Options {
            id: io.id(),
            heartbeat_tick: io.setting("heartbeat_tick", &[2, 3]),
            pre_vote: io.setting("pre_vote", &[false, true]),
            check_quorum: io.setting("check_quorum", &[false, true]),
            max_inflight_msgs: io.setting("max_inflight_msgs", &[2, 16, 256]),
            max_size_per_msg: io.setting("max_size_per_msg", &[0, 256, 1 << 20]),
            batch_append: variant.has(Feature::BatchAppend) && io.setting("batch_append", &[false, true]),
            priority: if variant.has(Feature::Priorities) { io.priority() } else { 0 },
        };
        let is_async = variant.has(Feature::AsyncWrites) && io.setting("async writes", &[false, true]);
        let apply_ticks =
            if variant.has(Feature::LateApply) { io.setting("apply ticks", &[0, 0, 1, 5]) } else { 0 };
        let is_joint_allowed =
            variant.version >= Version::V0_6 && io.setting("joint changes", &[false, true]);

        let mut storage = Storage::new(io.founders(), (!variant.has(Feature::EmptyStart)).into());
        let (wal, batches) = Wal::open(io)?;
        for batch in batches {
            postcard::from_bytes::<Vec<Record>>(&batch)?.iter().for_each(|record| storage.change(record));
        }
        let writer = Writer::new(wal, is_async, storage.hard.clone());
        let storage = Rc::new(RefCell::new(storage));
        let node = library::start(variant.version, &options, Rc::clone(&storage))?;
        let mut host = Host {
            variant,
            status: node.status(),
            node,
            storage,
            writer,
            timeout_ticks: draw_timeout(io),
            ticks: 0,
            apply_ticks,
            is_change_allowed: variant.has(Feature::Changes)
                && (options.pre_vote || variant.has(Feature::ChangesWithoutPreVote)),
            is_joint_allowed,
            committed: VecDeque::new(),
            commands: BTreeSet::new(),
            reads: BTreeMap::new(),
            snapshots_sent: Vec::new(),
        };
        host.report_recovery(io);
        host.work(io);
        set_timer(io);
        Ok(host)
    }

    fn report_recovery(&self, io: &mut Io<'_>) {
        let storage = self.storage.borrow();
        let (term, vote) = (storage.hard.term, Some(storage.hard.vote).filter(|vote| *vote != 0));
        io.report(Fact::Recovered { term, vote, last: storage.last() });
        io.report(Fact::Restored { index: storage.base.0, term: storage.base.1 });
        storage.entries.iter().for_each(|entry| report_appended(io, entry));
        io.report(Fact::Committed { through: storage.hard.commit });
        members::report(io, &storage.members);
    }

    /// Takes note of a new role, term or leader. raft-rs forgets the open reads then, and says nothing.
    fn observe(&mut self, io: &mut Io<'_>) {
        let status @ Status { role, term, .. } = self.node.status();
        io.report(Fact::Role { role, term });
        if status == self.status {
            return;
        }
        (self.status, self.timeout_ticks) = (status, draw_timeout(io));
        self.snapshots_sent.clear();
        take(&mut self.commands).into_iter().for_each(|id| io.reply(id, Reply::Unknown));
        take(&mut self.reads).into_keys().for_each(|id| io.reply(id, Reply::Refused));
    }

    /// Only a leader proposes: the network may double a forwarded proposal, which would then be applied twice.
    fn command(&mut self, io: &mut Io<'_>, id: u64, bytes: Vec<u8>) {
        if self.status.role == Role::Leader && self.node.propose(id.to_le_bytes().into(), bytes) {
            self.commands.insert(id);
        } else {
            io.reply(id, Reply::Refused);
        }
    }

    /// Each context is unique in the cluster, and is given to `read_index` once.
    fn query(&mut self, io: &mut Io<'_>, id: u64, query: Vec<u8>) {
        let is_able = if self.status.role == Role::Leader {
            // Until then, raft-rs drops a read without a word.
            let storage = self.storage.borrow();
            storage.term(storage.hard.commit) == Some(self.status.term)
        } else {
            self.status.leader != 0 && self.variant.has(Feature::FollowerReads)
        };
        if is_able {
            self.reads.insert(id, Read { query, index: None });
            self.node.read_index(id.to_le_bytes().into());
        } else {
            io.reply(id, Reply::Refused);
        }
    }
}

impl Subject for Host<'_> {
    fn handle_datagram(&mut self, io: &mut Io<'_>, bytes: &[u8]) {
        if !self.writer.is_installing() {
            self.node.step(&decode(bytes));
            self.work(io);
        }
    }

    fn handle_timer(&mut self, io: &mut Io<'_>) {
        set_timer(io);
        if self.writer.is_installing() {
            return;
        }
        // A snapshot is one datagram, so its transfer is over. If it was lost, the follower rejects the next append.
        take(&mut self.snapshots_sent).into_iter().for_each(|to| self.node.report_snapshot_sent(to));
        self.ticks += 1;
        if self.ticks.is_multiple_of(self.apply_ticks) {
            self.apply(io);
        }
        self.node.tick(self.timeout_ticks);
        self.work(io);
    }

    fn handle_request(&mut self, io: &mut Io<'_>, request: Request) {
        let is_leader = self.status.role == Role::Leader;
        // A stored plan may ask for a feature that is off.
        let has = |feature| self.variant.has(feature);
        match request {
            Request::Command { id, bytes } => self.command(io, id, bytes),
            Request::Query { id, bytes } => self.query(io, id, bytes),
            Request::Members { voters, learners } if is_leader && self.is_change_allowed => {
                self.change_members(&voters, &learners)
            }
            Request::Transfer { to } if is_leader && has(Feature::Transfers) => self.node.transfer_leader(to),
            Request::Snapshot => self.compact(io),
            Request::FetchSnapshot if has(Feature::RequestSnapshot) && !self.writer.is_installing() => {
                let applied = self.storage.borrow().applied;
                self.node.request_snapshot(applied.max(1));
            }
            _ => {}
        }
        self.work(io);
    }

    fn handle_disk(&mut self, io: &mut Io<'_>, _: u64, result: Result<(), DiskFailed>) {
        if result.is_err() {
            io.exit();
        }
        self.end_write(io);
        self.work(io);
    }
}

fn set_timer(io: &mut Io<'_>) {
    io.set_timer(io.now() + io.election_timeout() / ELECTION_TICKS as u64);
}

fn draw_timeout(io: &mut Io<'_>) -> usize {
    ELECTION_TICKS + (io.random() % ELECTION_TICKS as u64) as usize
}

fn report_appended(io: &mut Io<'_>, entry: &Entry) {
    io.report(Fact::Appended { index: entry.index, term: entry.term, content: &encode(entry) });
}

/// The id of a request, from the context of an entry or a read.
fn id_of(context: &[u8]) -> Option<u64> {
    context.try_into().ok().map(u64::from_le_bytes)
}
