//! The adapter of 0.4.0. This version has no joint changes, no priorities, no requests for snapshots and no writes in the background.

use raft::eraftpb as own;
use raft::{Config, RaftState, RawNode, Result, SnapshotStatus, StateRole, StorageError};
use raft_0_4 as raft;
use raft_0_7::eraftpb::{ConfChangeV2, ConfState, Entry, Message};
use raft_sim::trace::Role;

use super::{ELECTION_TICKS, Node, Options, Reader, Ready, Shared, Status, convert, convert_all, decode};

pub(super) struct Adapter {
    node: RawNode<Reader>,
    /// The one that the host works on.
    ready: Option<raft::Ready>,
    /// The last index that the host has got to apply.
    handed_out: u64,
}

impl Adapter {
    pub(super) fn new(options: &Options, storage: Shared) -> Result<Adapter> {
        let applied = storage.borrow().applied;
        let config = Config {
            id: options.id,
            applied,
            election_tick: ELECTION_TICKS,
            heartbeat_tick: options.heartbeat_tick,
            pre_vote: options.pre_vote,
            check_quorum: options.check_quorum,
            max_inflight_msgs: options.max_inflight_msgs,
            max_size_per_msg: options.max_size_per_msg,
            ..Config::default()
        };
        let node = RawNode::new(&config, Reader(storage), Vec::new())?;
        Ok(Adapter { node, ready: None, handed_out: applied })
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
        let [single] = change.get_changes() else { unreachable!("0.4.0 gets no joint change") };
        let mut change = raft_0_7::eraftpb::ConfChange::default();
        (change.change_type, change.node_id) = (single.change_type, single.node_id);
        if !self.node.raft.has_pending_conf() {
            _ = self.node.propose_conf_change(Vec::new(), convert(&change));
        }
    }

    fn apply_conf_change(&mut self, entry: &Entry) -> ConfState {
        convert(&self.node.apply_conf_change(&decode(&entry.data)))
    }

    fn read_index(&mut self, context: Vec<u8>) {
        self.node.read_index(context);
    }

    fn transfer_leader(&mut self, to: u64) {
        self.node.transfer_leader(to);
    }

    fn request_snapshot(&mut self, _: u64) {
        unreachable!("0.4.0 lacks this feature");
    }

    fn report_snapshot_sent(&mut self, to: u64) {
        self.node.report_snapshot(to, SnapshotStatus::Finish);
    }

    fn step_down(&mut self) {
        self.node.raft.become_follower(self.node.raft.term, raft::INVALID_ID);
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
        let since = self.handed_out;
        let ready = self.node.has_ready_since(Some(since)).then(|| self.node.ready_since(since))?;
        let ready = self.ready.insert(ready);
        let committed: Vec<Entry> = convert_all(ready.committed_entries.as_deref().unwrap_or_default());
        let restored = ready.snapshot.get_metadata().index;
        self.handed_out = committed.last().map_or(since.max(restored), |entry| entry.index);
        Some(Ready {
            hard: ready.hs.as_ref().map(convert),
            snapshot: (restored > 0).then(|| convert(&ready.snapshot)),
            entries: convert_all(&ready.entries),
            committed,
            reads: ready.read_states.iter().map(|read| (read.request_ctx.clone(), read.index)).collect(),
            // A leader may send before it writes, but need not.
            persisted_messages: convert_all(&ready.messages),
            ..Ready::default()
        })
    }

    fn advance_append(&mut self) -> Ready {
        self.node.advance_append(self.ready.take().expect("the host has a Ready"));
        Ready::default()
    }

    fn advance_append_async(&mut self) {
        unreachable!("0.4.0 lacks this feature");
    }

    fn on_persist_ready(&mut self, _: u64) {
        unreachable!("0.4.0 lacks this feature");
    }

    fn advance_apply_to(&mut self, applied: u64) {
        self.node.advance_apply(applied);
    }
}

impl raft::Storage for Reader {
    fn initial_state(&self) -> Result<RaftState> {
        let storage = self.0.borrow();
        Ok(RaftState { hard_state: convert(&storage.hard), conf_state: convert(&storage.members) })
    }

    fn entries(&self, low: u64, high: u64, bytes_max: u64) -> Result<Vec<own::Entry>> {
        Ok(convert_all(self.0.borrow().slice(low, high, bytes_max).ok_or(StorageError::Compacted)?))
    }

    fn term(&self, index: u64) -> Result<u64> {
        let storage = self.0.borrow();
        let error = if index > storage.last() { StorageError::Unavailable } else { StorageError::Compacted };
        Ok(storage.term(index).ok_or(error)?)
    }

    fn first_index(&self) -> Result<u64> {
        Ok(self.0.borrow().base.0 + 1)
    }

    fn last_index(&self) -> Result<u64> {
        Ok(self.0.borrow().last())
    }

    fn snapshot(&self) -> Result<own::Snapshot> {
        let storage = self.0.borrow();
        if storage.applied == 0 {
            return Err(StorageError::SnapshotTemporarilyUnavailable.into());
        }
        Ok(convert(&storage.snapshot()))
    }
}
