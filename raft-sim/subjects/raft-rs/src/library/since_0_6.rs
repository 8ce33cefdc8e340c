//! The adapter of 0.6.0 and 0.7.0. The parent module says which of them `raft` is.

use std::ops::Range;

use raft::eraftpb as own;
use raft::{Config, RaftState, RawNode, Result, SnapshotStatus, StateRole, StorageError};
use raft_0_7::eraftpb::{ConfChangeV2, ConfState, Entry, Message};
use raft_sim::trace::Role;

use super::raft;
use crate::library::{
    ELECTION_TICKS, Node, Options, Reader, Ready, Shared, Status, convert, convert_all, decode,
};

pub(in crate::library) struct Adapter {
    node: RawNode<Reader>,
    /// The one that the host works on.
    ready: Option<raft::Ready>,
}

impl Adapter {
    pub(in crate::library) fn new(options: &Options, storage: Shared) -> Result<Adapter> {
        let config = Config {
            id: options.id,
            applied: storage.borrow().applied,
            election_tick: ELECTION_TICKS,
            heartbeat_tick: options.heartbeat_tick,
            pre_vote: options.pre_vote,
            check_quorum: options.check_quorum,
            max_inflight_msgs: options.max_inflight_msgs,
            max_size_per_msg: options.max_size_per_msg,
            batch_append: options.batch_append,
            priority: options.priority.into(),
            ..Config::default()
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        Ok(Adapter { node: RawNode::new(&config, Reader(storage), &logger)?, ready: None })
    }
}

impl Node for Adapter {
    fn tick(&mut self, timeout_ticks: usize) {
        self.node.raft.set_randomized_election_timeout(timeout_ticks);
        self.node.tick();
    }

    fn step(&mut self, message: &Message) {
        // An error says that the message is ignored, such as an answer from a node that is no member.
        _ = self.node.step(convert(message));
    }

    fn propose(&mut self, context: Vec<u8>, data: Vec<u8>) -> bool {
        self.node.propose(context, data).is_ok()
    }

    fn propose_conf_change(&mut self, change: &ConfChangeV2) {
        if !self.node.raft.has_pending_conf() {
            _ = self.node.propose_conf_change(Vec::new(), convert::<_, own::ConfChangeV2>(change));
        }
    }

    fn apply_conf_change(&mut self, entry: &Entry) -> ConfState {
        let members = self.node.apply_conf_change(&decode::<own::ConfChangeV2>(&entry.data));
        convert(&members.expect("a change is made for the members to which it is applied"))
    }

    fn read_index(&mut self, context: Vec<u8>) {
        self.node.read_index(context);
    }

    fn transfer_leader(&mut self, to: u64) {
        self.node.transfer_leader(to);
    }

    fn request_snapshot(&mut self, applied: u64) {
        _ = super::request_snapshot(&mut self.node, applied);
    }

    fn report_snapshot_sent(&mut self, to: u64) {
        self.node.report_snapshot(to, SnapshotStatus::Finish);
    }

    fn step_down(&mut self) {
        let term = self.node.raft.term;
        self.node.raft.become_follower(term, raft::INVALID_ID);
    }

    fn status(&self) -> Status {
        let role = match self.node.raft.state {
            StateRole::Follower => Role::Follower,
            StateRole::PreCandidate => Role::PreCandidate,
            StateRole::Candidate => Role::Candidate,
            StateRole::Leader => Role::Leader,
        };
        Status { role, term: self.node.raft.term, leader: self.node.raft.leader_id }
    }

    fn ready(&mut self) -> Option<Ready> {
        let ready = self.node.has_ready().then(|| self.node.ready())?;
        let ready = self.ready.insert(ready);
        Some(Ready {
            number: ready.number(),
            hard: ready.hs().map(convert),
            snapshot: (!ready.snapshot().is_empty()).then(|| convert(ready.snapshot())),
            entries: convert_all(ready.entries()),
            committed: convert_all(ready.committed_entries()),
            reads: ready.read_states().iter().map(|read| (read.request_ctx.clone(), read.index)).collect(),
            messages: convert_all(ready.messages()),
            persisted_messages: convert_all(ready.persisted_messages()),
        })
    }

    fn advance_append(&mut self) -> Ready {
        let light = self.node.advance_append(self.ready.take().expect("the host has a Ready"));
        Ready {
            hard: light.commit_index().map(|_| convert(&self.node.raft.hard_state())),
            committed: convert_all(light.committed_entries()),
            messages: convert_all(light.messages()),
            ..Ready::default()
        }
    }

    fn advance_append_async(&mut self) {
        self.node.advance_append_async(self.ready.take().expect("the host has a Ready"));
    }

    fn on_persist_ready(&mut self, number: u64) {
        self.node.on_persist_ready(number);
    }

    fn advance_apply_to(&mut self, applied: u64) {
        self.node.advance_apply_to(applied);
    }
}

pub(super) fn initial_state(reader: &Reader) -> RaftState {
    let storage = reader.0.borrow();
    RaftState::new(convert(&storage.hard), convert(&storage.members))
}

pub(super) fn entries(reader: &Reader, range: Range<u64>, bytes_max: Option<u64>) -> Result<Vec<own::Entry>> {
    let storage = reader.0.borrow();
    let entries = storage.slice(range.start, range.end, bytes_max.unwrap_or(u64::MAX));
    Ok(convert_all(entries.ok_or(StorageError::Compacted)?))
}

pub(super) fn term(reader: &Reader, index: u64) -> Result<u64> {
    let storage = reader.0.borrow();
    let error = if index > storage.last() { StorageError::Unavailable } else { StorageError::Compacted };
    Ok(storage.term(index).ok_or(error)?)
}

pub(super) fn snapshot(reader: &Reader, request_index: u64) -> Result<own::Snapshot> {
    let storage = reader.0.borrow();
    if storage.applied < request_index.max(1) {
        return Err(StorageError::SnapshotTemporarilyUnavailable.into());
    }
    Ok(convert(&storage.snapshot()))
}
