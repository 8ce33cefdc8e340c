//! A process that hosts a `Node`. It sends payloads by address, as raft-net does.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use raft_core::journal::{Directory, Journal, perform};
use raft_core::replica::erased::{AnyApplier, AnyMachine};
use raft_core::replica::recording::Recorder;
use raft_core::replica::{Outcome, ReplicaAction, Ticket};
use raft_core::wire::WireConfig;
use raft_core::{Epoch, Instant, Member, RestoreError, Restored};
use raft_node::{Action, Call, Contact, Limits, Node, Peer, Readings, Record, Served, Space, Unanswered};

use super::{Cluster, Counter, Packet, Process, member, write_snapshot};

/// All nodes listen on this port. Payloads for another port are lost.
pub(crate) const PORT: u16 = 1;

pub(crate) struct NodeProcess {
    pub(crate) node: Node,
    /// The calls whose callers no longer wait.
    pub(crate) abandoned: BTreeSet<Call>,
    /// The result of each call that has ended, as text.
    pub(crate) results: BTreeMap<Call, String>,
    /// The commands that are done, in the order of their replies.
    pub(crate) done: Vec<Ticket>,
    pub(crate) is_applier_stalled: bool,
    applier: AnyApplier,
    peers: Vec<Peer>,
}

impl Process for NodeProcess {
    type Shared = ();

    /// The founding members of the cluster must be the servers from 1 to 3.
    fn start(cluster: &mut Cluster<Self>, id: u64, disk: (Journal, Restored)) -> Result<Self, RestoreError> {
        let record = |id| {
            let Contact { key, address, .. } = contact(id, PORT);
            Record { member: member(id), key, address: Some(address) }
        };
        let config = raft_node::Config {
            raft: cluster.config.raft.clone(),
            wire: WireConfig::default(),
            payload_bytes_max: WireConfig::default().datagram_bytes_max,
            seal_bytes: 0,
            segment_bytes: cluster.journal.segment_bytes,
            limits: Limits::default(),
            contact: contact(id, PORT),
            read_key: |key| Ok(key.to_owned()),
            founding: ((1..=3).map(record).collect(), Epoch(0)),
            addresses: BTreeMap::new(),
        };
        let (machine, now) = (AnyMachine::new(Counter::default()), cluster.now);
        let (replica, applier) =
            machine.detach(cluster.config.clone(), disk.0, disk.1, now, cluster.seed).unwrap();
        let (node, peers) = Node::new(config, Recorder::new(replica), now);
        let (abandoned, results, done) = Default::default();
        Ok(NodeProcess { node, abandoned, results, done, is_applier_stalled: false, applier, peers })
    }

    fn receive(cluster: &mut Cluster<Self>, id: u64, packet: Packet) {
        let Packet::Datagram(from, payload) = packet else { panic!("nodes exchange only payloads") };
        let (now, NodeProcess { node, peers, .. }) = (cluster.now, cluster.process(id));
        if peers.iter().any(|peer| peer.member == from) {
            node.handle_payload(now, from, &payload);
            while node.take_message(now, from, None).is_some() {}
        }
    }

    fn drain(cluster: &mut Cluster<Self>, id: u64) {
        let (now, files) = (cluster.now, cluster.disks.get_mut(&id).unwrap());
        let NodeProcess { node, results, done, is_applier_stalled, applier, peers, .. } =
            cluster.processes.get_mut(&id).unwrap();
        let mut send = |peers: &[Peer], to: Member, payload: &[u8]| {
            if peers.iter().any(|peer| peer.member == to && peer.address.port() == PORT) {
                cluster.network.send(now, to.id.0, Packet::Datagram(member(id), payload.to_vec()));
            }
        };
        while let Some(action) = node.poll_action(now) {
            match action {
                Action::Replica(ReplicaAction::Send(envelope)) => node.send(now, &envelope).unwrap(),
                Action::Replica(ReplicaAction::Disk(batch)) => {
                    perform(files, &batch.ops);
                    node.handle_batch_done(now);
                }
                Action::Replica(ReplicaAction::TakeSnapshot(job)) => {
                    node.handle_snapshot_written(now, &write_snapshot(&job, files));
                }
                Action::Replica(ReplicaAction::Reply(ticket, Outcome::Done(_))) => done.push(ticket),
                Action::Send(to, payload) => send(peers, to, &payload),
                Action::SetPeers(table) => *peers = table,
                Action::Served(Served::Ended(call, result)) => {
                    let text = match result {
                        Ok(_) => "Ok(())".to_owned(),
                        Err(Unanswered::Member(error)) => format!("Err({error:?})"),
                        Err(error) => format!("Err({error:?})"),
                    };
                    results.insert(call, text);
                }
                Action::Served(Served::Changed(call, result)) => {
                    _ = results.insert(call, format!("{result:?}"))
                }
                _ => {}
            }
        }
        while let Some((to, payload)) = node.poll_transmit(now) {
            send(peers, to, payload);
        }
        if !*is_applier_stalled && let Some(work) = node.replica_mut().poll_work() {
            let read = &mut |file: &str, offset, bytes| files.read(file, offset, bytes);
            node.handle_worked(now, applier.run(work, read, &mut || false));
        }
    }

    /// The cluster must have a `time_step`.
    fn next_tick(&self) -> Option<Instant> {
        None
    }

    fn tick(&mut self, now: Instant) {
        let readings = Readings { space: Space::UNKNOWN, operations: &[] };
        self.node.tick(now, readings, &|call| !self.abandoned.contains(&call));
    }

    fn describe(&self) -> String {
        format!("{:?}", self.node.replica().status())
    }
}

pub(crate) fn contact(id: u64, port: u16) -> Contact {
    Contact {
        key: format!("key{id}"),
        address: SocketAddr::from(([192, 0, 2, id as u8], port)),
        note: String::new(),
    }
}
