//! Three multi-Raft nodes in one thread and in virtual time, with the load of the program `shards`. No kernel and no other thread takes
//! part, so the counts of instructions and allocations are the same on each run.

use std::collections::BTreeMap;
use std::{mem, slice};

use bytes::Bytes;
use raft_core::journal::{Directory, DiskOp, Files, ReadFailed, perform};
use raft_core::replica::Outcome;
use raft_core::replica::store::StoreError;
use raft_core::{Incarnation, Instant, Member, NodeId, Span};
use raft_groups::{Action, GroupId, Groups, Host, Options, Recovery, Seat};

use crate::tally::{Command, Tally};

const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const PAYLOAD: Bytes = Bytes::from_static(&[7; 256]);
/// The virtual time of one step, in which each node runs one round.
const STEP: Span = Span::from_millis(2);
const STEPS_MAX: u64 = 1_000_000;

pub struct Lockstep {
    nodes: Vec<Node>,
    now: Instant,
    /// For each group, the node that leads it and the number of its next command.
    leaders: BTreeMap<GroupId, (usize, u64)>,
    /// Commands that are still to be proposed, and those that are still to be answered.
    unsent: u64,
    unanswered: u64,
}

struct Node {
    groups: Groups<Tally>,
    disk: Disk,
    is_writing: bool,
    /// The datagrams that have arrived, in one buffer, and the sender and the length of each.
    inbox: (Vec<u8>, Vec<(NodeId, usize)>),
}

#[derive(Default)]
struct Disk(Files);

impl Lockstep {
    /// A cluster in which each group has a voter on each node, and the leaders are spread evenly.
    pub fn formed(groups: usize) -> Lockstep {
        let nodes = NODES.map(Node::start).into();
        let mut cluster =
            Lockstep { nodes, now: Instant(0), leaders: BTreeMap::new(), unsent: 0, unanswered: 0 };
        while cluster.nodes.iter().any(|node| node.groups.present().len() < NODES.len() - 1) {
            cluster.step();
        }
        for leader in (0..NODES.len()).cycle().take(groups) {
            let mut founders = Vec::from_iter(cluster.nodes.iter_mut().map(|node| node.groups.new_founder()));
            founders.rotate_left(leader);
            for node in &mut cluster.nodes {
                let id = node.groups.found_together(cluster.now, &founders, 0).expect("the node has room");
                cluster.leaders.insert(id, (leader, 0));
            }
        }
        while !cluster.leaders.keys().all(|id| cluster.nodes.iter().all(|node| node.has_applied(*id))) {
            (0..50).for_each(|_| cluster.step());
        }
        cluster
    }

    /// Commits `count` commands, with `window` of them in flight in each group. It is never inlined, so that callgrind can count it alone.
    #[inline(never)]
    pub fn commit(&mut self, count: u64, window: u64) {
        (self.unsent, self.unanswered) = (count, count);
        let ids: Vec<GroupId> = self.leaders.keys().copied().collect();
        (0..window).flat_map(|_| &ids).for_each(|id| self.propose(*id));
        while self.unanswered > 0 {
            self.step();
        }
    }

    pub fn messages(&self) -> u64 {
        self.nodes.iter().map(|node| node.groups.figures().messages_sent).sum()
    }

    fn propose(&mut self, id: GroupId) {
        let Some(unsent) = self.unsent.checked_sub(1) else { return };
        let (leader, next) = self.leaders.get_mut(&id).expect("it is one of the groups");
        let command = Command { number: mem::replace(next, *next + 1), payload: PAYLOAD };
        self.nodes[*leader].groups.propose(self.now, id, None, &command).expect("the replica runs");
        self.unsent = unsent;
    }

    fn step(&mut self) {
        self.now = self.now.plus(STEP);
        assert!(self.now.0 < STEPS_MAX * STEP.0, "the cluster makes progress");
        for at in 0..NODES.len() {
            self.nodes[at].take_inputs(self.now);
            while let Some(action) = self.nodes[at].groups.poll_action_applying(&mut apply_unguarded) {
                self.perform(at, action);
            }
            let (before, rest) = self.nodes.split_at_mut(at);
            let (sender, after) = rest.split_first_mut().expect("the node exists");
            while let Some((to, datagram)) = sender.groups.poll_transmit(self.now) {
                let to = to.0 as usize - 1;
                let (bytes, lengths) =
                    if to < at { &mut before[to].inbox } else { &mut after[to - at - 1].inbox };
                bytes.extend_from_slice(datagram);
                lengths.push((NODES[at], datagram.len()));
            }
        }
    }

    fn perform(&mut self, at: usize, action: Action<Tally>) {
        let node = &mut self.nodes[at];
        match action {
            Action::Disk(batch) => {
                // The load reads nothing back, and to copy its batches would be the kernel's work.
                if self.unanswered == 0 {
                    perform(&mut node.disk.0, &batch.ops);
                }
                node.is_writing = true;
            }
            Action::Job(mut job) => {
                job.run(&mut node.disk);
                node.groups.handle_job(self.now, job);
            }
            Action::Reply(id, _, outcome) => {
                assert!(matches!(outcome, Outcome::Done(_)), "a command has ended as {outcome:?}");
                self.unanswered -= 1;
                self.propose(id);
            }
            _ => {}
        }
    }
}

fn apply_unguarded(_: GroupId, apply: &mut dyn FnMut()) -> Result<(), String> {
    apply();
    Ok(())
}

impl Node {
    fn start(id: NodeId) -> Node {
        let mut options = Options::default();
        options.balances_leaders = false;
        let raft = &mut options.replica.raft;
        (raft.heartbeat_interval, raft.election_timeout) = (Span::from_millis(500), Span::from_millis(5_000));
        (raft.retransmit_min, raft.retransmit_after) = (raft.heartbeat_interval, raft.heartbeat_interval);
        (raft.recall_timeout, raft.commit_notices) = (raft.election_timeout, false);
        let (mut disk, owner) = (Disk::default(), Member { id, incarnation: Incarnation(1) });
        let recovery = Recovery::start(options, owner, &disk).expect("an empty directory opens");
        perform(&mut disk.0, recovery.ops());
        let mut groups = recovery.finish(Instant(0), id.0);
        groups.set_peers(Instant(0), &NODES);
        Node { groups, disk, is_writing: false, inbox: Default::default() }
    }

    /// A batch is durable one step after it was issued.
    fn take_inputs(&mut self, now: Instant) {
        let mut rest = &self.inbox.0[..];
        for (from, length) in self.inbox.1.drain(..) {
            let datagram = rest.split_off(..length).expect("the buffer has each datagram");
            self.groups.handle_datagram(now, from, datagram).expect("the datagram is intact");
        }
        self.inbox.0.clear();
        if mem::take(&mut self.is_writing) {
            self.groups.handle_batch_done(now);
        }
        self.groups.tick(now);
    }

    fn has_applied(&self, id: GroupId) -> bool {
        self.groups.replica(id).is_ok_and(|replica| replica.applied().0 > 0)
    }
}

impl Directory for Disk {
    fn names(&self) -> Result<Vec<String>, ReadFailed> {
        self.0.names()
    }

    fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        self.0.read(file, offset, bytes)
    }
}

impl Host<Tally> for Disk {
    fn perform(&mut self, op: &DiskOp) -> Result<(), String> {
        perform(&mut self.0, slice::from_ref(op));
        Ok(())
    }

    fn open_state(&mut self, _: &Seat) -> Result<Tally, StoreError> {
        Ok(Tally::default())
    }
}
