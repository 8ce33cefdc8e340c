//! A cluster that changes its members: one founding member, then three, then one of them is replaced, and the leader goes. At last most
//! disks are lost, and the cluster is founded anew from what one member has.
//! Run it with `cargo run -p raft-core --example membership`.
//!
//! A change is one call: the members that the cluster should have. New voters receive the log first, and every change of the voters
//! goes through a joint configuration; the core does both.
//!
//! Messages travel in a queue here. A host on a network sends them through `wire::Links`, as `replica.rs` shows.

use std::collections::{BTreeMap, VecDeque};
use std::error::Error;

use bytes::Bytes;
use raft_core::journal::{
    Directory, Files, Journal, JournalConfig, OnDamage, Recovery, found_anew, initialise, perform,
};
use raft_core::message::Envelope;
use raft_core::replica::StopReason;
use raft_core::{
    Action, ChangeOutcome, ClusterId, Config, Configuration, Epoch, Identity, Incarnation, Instant, Member,
    NodeId, Payload, Raft, Restored, Target,
};

/// A member of the cluster, or a server that waits to be one.
struct Server {
    raft: Raft,
    journal: Journal,
    files: Files,
    /// The commands that it has applied.
    applied: Vec<Bytes>,
    ended: Vec<ChangeOutcome>,
}

#[derive(Default)]
struct Cluster {
    servers: BTreeMap<Member, Server>,
    network: VecDeque<Envelope>,
    now: Instant,
    epoch: Epoch,
}

fn main() -> Result<(), Box<dyn Error>> {
    // The incarnation is a random number that is drawn with the data directory.
    let [one, two, three, new_three] = [(1, 10), (2, 20), (3, 30), (3, 31)]
        .map(|(id, incarnation)| Member { id: NodeId(id), incarnation: Incarnation(incarnation) });
    let mut cluster = Cluster::default();

    println!("-- {one} founds a cluster of one");
    cluster.start(one, &Configuration::of_voters([one]))?;
    cluster.propose("written by one")?;

    println!("-- {two} and {three} start with empty directories, wait, and are added");
    cluster.start(two, &Configuration::default())?;
    cluster.start(three, &Configuration::default())?;
    cluster.change([one, two, three])?;
    cluster.propose("written by three")?;

    println!("-- the disk of {three} is lost: the server comes back as {new_three}, and replaces itself");
    cluster.servers.remove(&three);
    cluster.start(new_three, &Configuration::default())?;
    cluster.change([one, two, new_three])?;

    let leader = cluster.leader();
    println!("-- {leader}, the leader, is removed, and hands its leadership over");
    let rest: Vec<Member> = [one, two, new_three].into_iter().filter(|member| *member != leader).collect();
    cluster.change(rest.clone())?;
    cluster.servers.remove(&leader);
    cluster.propose("written without it")?;

    cluster.run(200);
    for member in &rest {
        assert_eq!(cluster.servers[member].applied.len(), 3, "{member} has everything");
    }

    let (left, lost) = (rest[0], rest[1]);
    println!("-- {lost} is lost, so {left} has no majority: the operator founds the cluster anew");
    let dead = cluster.servers.remove(&lost).ok_or("it is a member")?;
    cluster.found_anew(left)?;
    cluster.propose("written in the new epoch")?;

    println!("-- {lost} comes back from the dead");
    cluster.serve(lost, dead.files)?;
    cluster.run(500);
    let stopped = cluster.servers[&lost].raft.stopped();
    println!("   it has stopped: {stopped:?}");
    assert_eq!(stopped, Some(&StopReason::EpochOver { epoch: cluster.epoch }));

    println!("-- another server is added");
    let four = Member { id: NodeId(4), incarnation: Incarnation(40) };
    cluster.start(four, &Configuration::default())?;
    cluster.change([left, four])
}

impl Cluster {
    /// Starts a server with an empty data directory. Without a founding configuration, it waits until a leader adds it.
    fn start(&mut self, member: Member, founding: &Configuration) -> Result<(), Box<dyn Error>> {
        let mut files = Files::new();
        let identity = Identity { cluster: ClusterId(1), epoch: self.epoch, member };
        perform(&mut files, &initialise(identity, founding));
        self.serve(member, files)
    }

    /// Starts a server from its data directory.
    fn serve(&mut self, member: Member, mut files: Files) -> Result<(), Box<dyn Error>> {
        let (journal, disk) = recover(&mut files)?;
        // Another random number for each start.
        let seed = member.incarnation.0 + self.now.0;
        let raft = Raft::new(Config::default(), disk, self.now, seed)?;
        self.servers.insert(member, Server { raft, journal, files, applied: Vec::new(), ended: Vec::new() });
        Ok(())
    }

    /// A majority is lost for ever. The cluster goes on with what this member has.
    fn found_anew(&mut self, member: Member) -> Result<(), Box<dyn Error>> {
        let mut files = self.servers.remove(&member).ok_or("it has to be a member")?.files;
        let (journal, disk) = recover(&mut files)?;
        let random = 17; // Draw it.
        let anew = found_anew(journal, &disk, random)?;
        println!("{anew}");
        perform(&mut files, &anew.ops);
        self.epoch = anew.epoch;
        self.serve(member, files)
    }

    /// Changes the members, and waits for the end of the change.
    fn change(&mut self, voters: impl IntoIterator<Item = Member>) -> Result<(), Box<dyn Error>> {
        let (leader, now) = (self.leader(), self.now);
        let server = self.servers.get_mut(&leader).ok_or("the leader is gone")?;
        let id = server.raft.change_membership(now, Target::of_voters(voters))?;
        while self.servers[&leader].ended.is_empty() {
            self.run(1);
        }
        let outcome = self.servers.get_mut(&leader).and_then(|server| server.ended.pop());
        println!("   {id}: {}", outcome.ok_or("the change has no end")?);
        if outcome == Some(ChangeOutcome::Done) {
            Ok(())
        } else {
            Err("the members are still the old ones".into())
        }
    }

    fn propose(&mut self, command: &'static str) -> Result<(), Box<dyn Error>> {
        let (leader, now) = (self.leader(), self.now);
        let server = self.servers.get_mut(&leader).ok_or("the leader is gone")?;
        server.raft.propose(now, Bytes::from_static(command.as_bytes()))?;
        while !self.servers[&leader].applied.iter().any(|applied| applied == command) {
            self.run(1);
        }
        Ok(())
    }

    /// The leader, once there is one that takes proposals.
    fn leader(&mut self) -> Member {
        loop {
            let leads = |(_, server): &(&Member, &Server)| {
                server.raft.is_leader() && server.raft.configuration().names(server.raft.identity().member)
            };
            if let Some((member, _)) = self.servers.iter().find(leads) {
                return *member;
            }
            self.run(1);
        }
    }

    /// Lets some milliseconds pass, and delivers all messages.
    fn run(&mut self, millis: u64) {
        for _ in 0..millis {
            self.now = Instant(self.now.0 + 1_000);
            for server in self.servers.values_mut() {
                server.raft.tick(self.now);
                server.drain(self.now, &mut self.network);
            }
            while let Some(envelope) = self.network.pop_front() {
                let Some(server) = self.servers.get_mut(&envelope.to) else { continue };
                if let Err(violation) = server.raft.handle_message(self.now, envelope) {
                    println!("   {violation}");
                }
                server.drain(self.now, &mut self.network);
            }
        }
    }
}

/// Reads a data directory, and makes it safe to build on.
fn recover(files: &mut Files) -> Result<(Journal, Restored), Box<dyn Error>> {
    let recovery = Recovery::start(JournalConfig::default(), files, OnDamage::Refuse)?;
    perform(files, recovery.ops());
    Ok(recovery.finish())
}

impl Server {
    /// Does everything that the core asks for. See `embed.rs` for what a real host does.
    fn drain(&mut self, now: Instant, network: &mut VecDeque<Envelope>) {
        while let Some(action) = self.raft.poll_action() {
            match action {
                Action::Send(envelope) => network.push_back(envelope),
                Action::Persist(persist) => self.journal.submit(persist),
                Action::Apply(entries) => {
                    for entry in &entries {
                        if let Payload::Command(command) = &entry.payload {
                            self.applied.push(command.clone());
                        }
                        self.raft.handle_applied(entry.index);
                    }
                }
                Action::ChangeEnded(_, outcome) => self.ended.push(outcome),
                Action::RoleChanged(change) => {
                    println!("   {} is a {:?} in {}", self.raft.identity().member, change.role, change.term);
                }
                Action::Load(request) => {
                    let mut read = |file: &str, offset, bytes| self.files.read(file, offset, bytes);
                    let loaded = self.journal.plan_load(&request).run(&mut read);
                    self.raft.handle_loaded(now, request, loaded);
                }
                Action::Receive(_) | Action::Restore(_) => unreachable!("nobody here takes snapshots"),
                Action::ReadReady(..) | Action::ReadFailed(..) | Action::Lost(_) | Action::Unknown(_) => {}
            }
            if let Some(batch) = self.journal.poll_batch() {
                perform(&mut self.files, &batch.ops);
                if let Some(durable) = self.journal.handle_batch_done() {
                    self.raft.handle_durable(now, durable);
                }
            }
        }
    }
}

#[test]
fn a_cluster_grows_replaces_a_member_loses_its_leader_and_is_founded_anew() {
    main().expect("the example reaches its end");
}
