//! `Replica` with its journal, on files in memory.

use std::time::Duration;

use bytes::Bytes;
use raft_core::journal::{Files, JournalConfig, perform};
use raft_core::message::Envelope;
use raft_core::replica::{Outcome, Replica, ReplicaAction, ReplicaConfig, StateMachine};
use raft_core::snapshot::{Sink, Source, SourceError, read_value, write_value};
use raft_core::{Config, Configuration, Incarnation, Index, Instant, Member, NodeId};

use crate::cluster::{Cluster, Node};
use crate::ours::{TICK, config, recovered};
use crate::tally::{Command, Tally};
use crate::{COMPACT_EVERY, ELECTION_TICKS, HEARTBEAT_TICKS, cpu_time, frame};

pub const NAME: &str = "raft-core";

/// What one measurement does.
pub struct Load {
    pub nodes: usize,
    pub payload: Bytes,
    /// Commands without a reply, at most.
    pub window: u64,
    /// Commands before the measurement, to grow queues and buffers.
    pub warm_up: u64,
    pub commands: u64,
    /// Messages are encoded and checksummed, and so is the log of openraft.
    pub is_encoded: bool,
}

/// The CPU time for the commands of a load.
pub fn run(load: &Load) -> Duration {
    let mut cluster = Cluster::<Host>::elected(load.nodes, HEARTBEAT_TICKS, ELECTION_TICKS);
    cluster.nodes.iter_mut().for_each(|host| host.frame = load.is_encoded.then(Vec::new));
    cluster.commit(load.warm_up, &load.payload, load.window);
    cluster.settle();
    let start = cpu_time();
    cluster.commit(load.commands, &load.payload, load.window);
    cluster.settle();
    let spent = cpu_time() - start;
    let all = Tally::after(load.warm_up + load.commands, &load.payload);
    assert_eq!(cluster.nodes[cluster.leader()].replies, all.commands, "every command has its reply");
    for host in &cluster.nodes {
        assert_eq!(*host.replica.state(), all, "every node applies every command");
    }
    spent
}

pub struct Host {
    replica: Replica<Tally>,
    files: Files,
    /// The last message, if messages are encoded.
    frame: Option<Vec<u8>>,
    now: Instant,
    proposed: u64,
    replies: u64,
    /// Commands applied when the last snapshot was requested.
    compacted: u64,
}

impl Node for Host {
    type Message = Envelope;

    const NAME: &'static str = NAME;

    fn group(size: usize, heartbeat_ticks: u64, election_ticks: u64) -> Vec<Host> {
        let members =
            (1..=size as u64).map(|id| Member { id: NodeId(id), incarnation: Incarnation(100 + id) });
        let founding = Configuration::of_voters(members.clone());
        // openraft tells its followers of each commit.
        let raft = Config { commit_notices: true, ..config(heartbeat_ticks, election_ticks) };
        let config = ReplicaConfig { raft, ..ReplicaConfig::default() };
        let start = |member| {
            let (files, journal, disk) = recovered(member, &founding, JournalConfig::default());
            let replica = Replica::new(config.clone(), journal, disk, Tally::default(), Instant(0), 42);
            let replica = replica.expect("the settings are valid");
            Host { replica, files, frame: None, now: Instant(0), proposed: 0, replies: 0, compacted: 0 }
        };
        members.map(start).collect()
    }

    fn campaign(group: &mut [Host]) {
        let due = |host: &Host| host.replica.next_tick().expect("a follower waits for its election");
        let first = (0..group.len()).min_by_key(|at| due(&group[*at])).expect("a group has nodes");
        let now = due(&group[first]);
        group.iter_mut().for_each(|host| host.now = now);
        group[first].replica.tick(now);
    }

    fn tick(&mut self) {
        self.now = self.now.plus(TICK);
        self.replica.tick(self.now);
    }

    fn propose(&mut self, payload: &Bytes) {
        self.replica.propose(self.now, None, Command { number: self.proposed, payload: payload.clone() });
        self.proposed += 1;
    }

    fn handle(&mut self, mut message: Envelope) {
        if let Some(bytes) = &mut self.frame {
            frame::write(&message, bytes);
            message = raft_core::wire::from_bytes(frame::check(bytes)).expect("it was encoded here");
        }
        self.replica.handle_message(self.now, message).expect("peers are honest");
    }

    fn drain(&mut self, send: &mut impl FnMut(usize, Envelope)) {
        if self.applied() >= self.compacted + COMPACT_EVERY {
            self.compacted = self.applied();
            self.replica.take_snapshot();
        }
        while let Some(action) = self.replica.poll_action() {
            match action {
                ReplicaAction::Send(envelope) => send(envelope.to.id.0 as usize - 1, envelope),
                ReplicaAction::Disk(batch) => {
                    perform(&mut self.files, &batch.ops);
                    self.replica.handle_batch_done(self.now);
                }
                ReplicaAction::TakeSnapshot(job) => {
                    let written = job.write(&mut |op| -> Result<(), String> {
                        perform(&mut self.files, &[op]);
                        Ok(())
                    });
                    self.replica
                        .handle_snapshot_written(self.now, &written.expect("memory takes every write"));
                }
                ReplicaAction::Reply(_, outcome) => {
                    assert_eq!(outcome, Outcome::Done(self.replies), "replies come in order");
                    self.replies += 1;
                }
                ReplicaAction::RoleChanged(_) | ReplicaAction::ChangeEnded(..) => {}
                ReplicaAction::Receive(_) | ReplicaAction::RestoreSnapshot(_) | ReplicaAction::Load(_) => {
                    panic!("nobody is that far behind")
                }
            }
        }
    }

    fn applied(&self) -> u64 {
        self.replica.state().commands
    }

    fn is_leader(&self) -> bool {
        self.replica.raft().is_leader()
    }

    fn needs_ticks(&self) -> bool {
        self.replica.next_tick().is_some()
    }
}

impl StateMachine for Tally {
    type Command = Command;
    type Response = u64;
    type Query = ();
    type Answer = ();
    type Image = Tally;
    const IS_QUICK: bool = true;

    fn apply(&mut self, _: Index, command: Command) -> u64 {
        self.add(&command)
    }

    fn query(&self, (): ()) {}

    fn freeze(&self) -> Tally {
        *self
    }

    fn write(image: &Tally, out: &mut dyn Sink) {
        write_value(image, out);
    }

    fn restore(input: &mut dyn Source) -> Result<Tally, SourceError> {
        read_value(input)
    }
}
