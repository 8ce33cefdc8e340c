//! A replicated key-value map of three members in one process: a whole host of `Replica`.
//! Run it with `cargo run -p raft-core --example replica`.
//!
//! A real host replaces three things: the files in memory, the queue of datagrams, and the counter that stands for a clock. It
//! performs disk work on other threads and calls the `handle_*` method when a job is done; the order of all that does not
//! matter.

use std::collections::{BTreeMap, VecDeque};
use std::error::Error;

use raft_core::journal::{Directory, Files, JournalConfig, OnDamage, Recovery, initialise, perform};
use raft_core::replica::{
    Outcome, OutcomeOf, Replica, ReplicaAction, ReplicaConfig, SessionRequest, StateMachine, Ticket,
};
use raft_core::snapshot::{Sink, Source, SourceError, read_value, write_value};
use raft_core::wire::{Links, WireConfig};
use raft_core::{ClusterId, Configuration, Epoch, Identity, Incarnation, Index, Instant, Member, NodeId};
use serde::{Deserialize, Serialize};

/// What is replicated. Deterministic: every member applies the same commands in the same order.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Map(BTreeMap<String, String>);

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Put {
    key: String,
    value: String,
}

impl StateMachine for Map {
    type Command = Put;
    /// The value that was there before.
    type Response = Option<String>;
    type Query = String;
    type Answer = Option<String>;
    type Image = Map;

    fn apply(&mut self, _: Index, Put { key, value }: Put) -> Option<String> {
        self.0.insert(key, value)
    }

    fn query(&self, key: String) -> Option<String> {
        self.0.get(&key).cloned()
    }

    fn freeze(&self) -> Map {
        self.clone()
    }

    fn write(image: &Map, out: &mut dyn Sink) {
        write_value(image, out);
    }

    fn restore(input: &mut dyn Source) -> Result<Map, SourceError> {
        read_value(input)
    }
}

/// Datagrams, each with its sender and its receiver. Any of them may be lost.
type Network = VecDeque<(Member, Member, Vec<u8>)>;

struct Host {
    replica: Replica<Map>,
    /// They turn messages into datagrams, repair losses, and find the rate of each path.
    links: Links,
    files: Files,
    /// Each ticket ends in exactly one reply.
    replies: BTreeMap<Ticket, OutcomeOf<Map>>,
}

impl Host {
    /// Initialises an empty data directory, and starts from it.
    fn start(member: Member, founding: &Configuration, now: Instant) -> Result<Host, Box<dyn Error>> {
        let mut files = Files::new();
        let identity = Identity { cluster: ClusterId(1), epoch: Epoch(0), member };
        // Once in the life of a directory. The incarnation, a random number, is drawn with it.
        perform(&mut files, &initialise(identity, founding));
        // At every start: read the directory, perform what makes it safe to build on, and only then finish.
        let recovery = Recovery::start(JournalConfig::default(), &files, OnDamage::Abstain)?;
        perform(&mut files, recovery.ops());
        let (journal, disk) = recovery.finish();
        let seed = member.id.0; // In a real host a random number, another one at each start.
        let replica = Replica::new(ReplicaConfig::default(), journal, disk, Map::default(), now, seed)?;
        let links = Links::new(WireConfig::default(), replica.raft());
        Ok(Host { replica, links, files, replies: BTreeMap::new() })
    }

    /// Does everything that the replica asks for. To be called after each event.
    fn drain(&mut self, now: Instant, network: &mut Network) {
        while let Some((peer, room)) = self.links.poll_room() {
            self.replica.handle_link(now, peer, room);
        }
        while let Some(envelope) = self.links.poll_message() {
            // A violation is a peer's fault: the message is dropped, and the node goes on.
            if let Err(violation) = self.replica.handle_message(now, envelope) {
                println!("{violation}");
            }
        }
        while let Some(action) = self.replica.poll_action() {
            match action {
                ReplicaAction::Send(envelope) => {
                    self.links.send(now, &envelope).expect("the default sizes fit each other");
                }
                // The operations of a batch, in order, the last one a sync. A failure: `handle_disk_failed`.
                ReplicaAction::Disk(batch) => {
                    perform(&mut self.files, &batch.ops);
                    self.replica.handle_batch_done(now);
                }
                // A piece of a snapshot that comes in. No room for it: `handle_no_room`.
                ReplicaAction::Receive(job) => {
                    perform(&mut self.files, &job.ops);
                    self.replica.handle_receive_done(now);
                }
                ReplicaAction::TakeSnapshot(job) => {
                    let write = |op| -> Result<(), String> {
                        perform(&mut self.files, &[op]);
                        Ok(())
                    };
                    match job.write(&mut { write }) {
                        Ok(written) => self.replica.handle_snapshot_written(now, &written),
                        Err(error) => self.replica.handle_snapshot_failed(now, &error.to_string()),
                    }
                }
                ReplicaAction::RestoreSnapshot(job) => {
                    let restored = job.read(&mut |file, offset, bytes| self.files.read(file, offset, bytes));
                    self.replica.handle_restored(now, &job, restored);
                }
                ReplicaAction::Load(job) => {
                    let loaded = job.run(&mut |file, offset, bytes| self.files.read(file, offset, bytes));
                    self.replica.handle_loaded(now, loaded);
                }
                ReplicaAction::Reply(ticket, outcome) => {
                    self.replies.insert(ticket, outcome);
                }
                ReplicaAction::ChangeEnded(id, outcome) => println!("{id}: {outcome}"),
                ReplicaAction::RoleChanged(change) => {
                    println!("{}: {:?} in {}", self.replica.status().member, change.role, change.term);
                }
            }
        }
        while let Some((to, datagram)) = self.links.poll_transmit(now) {
            network.push_back((self.replica.raft().identity().member, to, datagram.to_vec()));
        }
    }
}

struct Cluster {
    hosts: Vec<Host>,
    network: Network,
    now: Instant,
}

impl Cluster {
    /// Lets a millisecond pass, and delivers all datagrams. A real host sleeps until the earlier `next_tick` of replica and links.
    fn step(&mut self) {
        self.now = Instant(self.now.0 + 1_000);
        for host in &mut self.hosts {
            host.replica.tick(self.now);
            host.drain(self.now, &mut self.network);
        }
        while let Some((from, to, datagram)) = self.network.pop_front() {
            let host = &mut self.hosts[to.id.0 as usize - 1];
            if let Err(error) = host.links.handle_datagram(self.now, from, &datagram) {
                println!("{error}");
            }
            host.drain(self.now, &mut self.network);
        }
    }

    /// Waits for the reply to a request.
    fn wait(&mut self, host: usize, ticket: Ticket) -> OutcomeOf<Map> {
        loop {
            if let Some(outcome) = self.hosts[host].replies.remove(&ticket) {
                return outcome;
            }
            self.step();
        }
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let members: Vec<Member> =
        (1..=3).map(|id| Member { id: NodeId(id), incarnation: Incarnation(id * 1_000) }).collect();
    let founding = Configuration::of_voters(members.iter().copied());
    let now = Instant(0);
    let hosts = members.iter().map(|member| Host::start(*member, &founding, now));
    let mut cluster = Cluster { hosts: hosts.collect::<Result<_, _>>()?, network: VecDeque::new(), now };
    while cluster.hosts[0].replica.status().leader.is_none() {
        cluster.step();
    }

    // Any member takes requests, and forwards commands to the leader. A command of a session is applied once, however often
    // it is proposed: a client repeats it under the same sequence number until it has an answer.
    let ticket = cluster.hosts[0].replica.open_session(cluster.now);
    let Outcome::Opened(session) = cluster.wait(0, ticket) else { return Err("no session".into()) };
    for host in [0, 1] {
        let put = Put { key: "colour".into(), value: "green".into() };
        let request = SessionRequest { session, sequence: 1, unanswered: 1 };
        let ticket = cluster.hosts[host].replica.propose(cluster.now, Some(request), put);
        println!("put, at member {}: {:?}", host + 1, cluster.wait(host, ticket));
    }

    // A linearizable read, at another member.
    let ticket = cluster.hosts[2].replica.query(cluster.now, "colour".into());
    println!("get, at member 3: {:?}", cluster.wait(2, ticket));

    // Before a shutdown, and when there is nothing to do: a record that the last batch is durable. Without it, a last batch that
    // loses a sector on the disk looks like one that a crash interrupted.
    for host in &mut cluster.hosts {
        host.replica.seal();
        host.drain(cluster.now, &mut cluster.network);
    }
    Ok(())
}
