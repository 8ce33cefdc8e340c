//! Real cores whose members change all the time, while messages are lost and nodes crash: the oracles are silent.

use std::collections::VecDeque;

use raft_core::journal::{DiskOp, Files, Journal, initialise};
use raft_core::replica::Ticket;
use raft_core::{Action, ChangeOutcome, Config, Identity, Instant, Raft, ReadBasis, Span, Target};
use xxhash_rust::xxh3::xxh3_64;

use super::bytes::{perform, recover};
use super::*;

/// How many servers there are. The first one founds the cluster.
const SERVERS: u64 = 6;

const SEEDS: u64 = 4;
const STEPS: usize = 20_000;

/// A data directory, and the node that runs on it.
struct Server {
    member: Member,
    medium: Files,
    node: Option<Node>,
}

struct Node {
    cache: Files,
    journal: Journal,
    raft: Raft,
    /// What is left of the present batch.
    batch: VecDeque<DiskOp>,
    /// The reads that wait until an index is applied.
    reads: Vec<(Ticket, Index)>,
    applied: Index,
}

struct World {
    servers: Vec<Server>,
    mail: Vec<Envelope>,
    now: Instant,
    oracles: Oracles,
    random: u64,
    /// How many changes were completed.
    done: usize,
    /// How many reads were answered.
    reads: usize,
}

impl World {
    fn new(seed: u64) -> World {
        let members: Vec<Member> = (0..SERVERS as usize).map(member).collect();
        let founding = Configuration::of_voters([members[0]]);
        let oracles = Oracles::new(&founding, &members);
        let of = |member: &Member| {
            let founding = if *member == members[0] { founding.clone() } else { Configuration::default() };
            Server { member: *member, medium: directory(*member, &founding), node: None }
        };
        let servers = members.iter().map(of).collect();
        let (mail, now) = (Vec::new(), Instant(0));
        let mut world = World { servers, mail, now, oracles, random: seed, done: 0, reads: 0 };
        (0..SERVERS as usize).for_each(|server| silent(world.start(server)));
        world
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.random ^ (self.random >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % bound
    }

    fn start(&mut self, server: usize) -> Outcome {
        let recovered = recover(&self.servers[server].medium);
        self.oracles.recovered(server, &recovered.restored, &recovered.report, &recovered.medium)?;
        let (cache, medium, journal, restored) = recovered.into_parts();
        let config = Config { catch_up_timeout: Span(2_000_000), ..Config::default() };
        let raft = Raft::new(config, restored, self.now, 1 + server as u64).expect("a good disk");
        let (batch, reads, applied) = (VecDeque::new(), Vec::new(), Index(0));
        self.servers[server].medium = medium;
        self.servers[server].node = Some(Node { cache, journal, raft, batch, reads, applied });
        self.drain(server)
    }

    /// The power fails.
    fn crash(&mut self, server: usize) {
        self.servers[server].node = None;
        self.oracles.crashed(server);
    }

    fn drain(&mut self, server: usize) -> Outcome {
        let Some(node) = &mut self.servers[server].node else { return Ok(()) };
        while let Some(action) = node.raft.poll_action() {
            match action {
                Action::Send(envelope) => {
                    self.oracles.sent(server, &envelope)?;
                    self.mail.push(envelope);
                }
                Action::Persist(persist) => node.journal.submit(persist),
                Action::Apply(entries) => {
                    for entry in &entries {
                        if let Payload::Command(command) = &entry.payload {
                            self.oracles.applied(server, entry.index, xxh3_64(command))?;
                        }
                        node.applied = entry.index;
                        node.raft.handle_applied(entry.index);
                    }
                }
                Action::ReadReady(id, index, _) => node.reads.push((Ticket(id.0), index)),
                Action::ReadFailed(id, _) => self.oracles.read_ended(server, Ticket(id.0)),
                Action::ChangeEnded(_, outcome) => self.done += usize::from(outcome == ChangeOutcome::Done),
                Action::Receive(_) | Action::Restore(_) | Action::Load(_) => {
                    unreachable!("its cache keeps everything, and there are no snapshots")
                }
                Action::Lost(_) | Action::Unknown(_) | Action::RoleChanged(_) => {}
            }
        }
        let applied = node.applied;
        for (ticket, _) in node.reads.extract_if(.., |(_, index)| *index <= applied) {
            self.reads += 1;
            self.oracles.read_answered(server, ticket, ReadBasis::Round)?;
        }
        Ok(())
    }

    /// The next operation of a server's disk.
    fn sync(&mut self, server: usize) -> Outcome {
        let Server { medium, node: Some(node), .. } = &mut self.servers[server] else { return Ok(()) };
        if node.batch.is_empty() {
            node.batch.extend(node.journal.poll_batch().into_iter().flat_map(|batch| batch.ops));
        }
        let Some(op) = node.batch.pop_front() else { return Ok(()) };
        perform(&op, &mut node.cache, medium);
        match &op {
            DiskOp::Sync { file } => self.oracles.synced(server, file, medium)?,
            DiskOp::SyncDirectory => self.oracles.directory_synced(server, medium)?,
            DiskOp::Create { .. } | DiskOp::Write { .. } | DiskOp::Remove { .. } => {}
        }
        if node.batch.is_empty()
            && let Some(durable) = node.journal.handle_batch_done()
        {
            node.raft.handle_durable(self.now, durable);
        }
        self.drain(server)
    }

    fn deliver(&mut self) -> Outcome {
        if self.mail.is_empty() {
            return Ok(());
        }
        let place = self.below(self.mail.len() as u64) as usize;
        let envelope =
            if self.below(20) == 0 { self.mail[place].clone() } else { self.mail.swap_remove(place) };
        let Some(server) = self.servers.iter().position(|server| server.member == envelope.to) else {
            return Ok(());
        };
        let is_lost = self.below(20) == 0;
        let Some(node) = self.servers[server].node.as_mut().filter(|_| !is_lost) else { return Ok(()) };
        self.oracles.delivered(server, &envelope);
        drop(node.raft.handle_message(self.now, envelope));
        self.drain(server)
    }

    /// Something happens to a random server.
    fn step(&mut self) -> Outcome {
        let server = self.below(SERVERS) as usize;
        match self.below(1_000) {
            0..450 => self.deliver(),
            450..800 => self.sync(server),
            800..900 => {
                self.now = Instant(self.now.0 + self.below(8_000));
                for server in 0..SERVERS as usize {
                    if let Some(node) = &mut self.servers[server].node {
                        node.raft.tick(self.now);
                        self.drain(server)?;
                    }
                }
                Ok(())
            }
            900..901 => {
                self.crash(server);
                Ok(())
            }
            901..920 if self.servers[server].node.is_none() => self.start(server),
            920..925 => self.wipe(server),
            _ => self.ask(server),
        }
    }

    /// A client or an operator wants something. Most servers refuse, since they do not lead.
    fn ask(&mut self, server: usize) -> Outcome {
        let (chance, chosen) = (self.below(80), 1 + self.below((1 << SERVERS) - 1));
        let chosen = self.servers.iter().enumerate().filter(|(place, _)| chosen >> place & 1 == 1);
        let target = Target::of_voters(chosen.map(|(_, server)| server.member));
        let Some(node) = &mut self.servers[server].node else { return Ok(()) };
        match chance {
            0..40 => drop(node.raft.propose(self.now, chance.to_le_bytes().to_vec().into())),
            40..65 => {
                if let Ok(id) = node.raft.read(self.now) {
                    self.oracles.read_asked(server, Ticket(id.0));
                }
            }
            65..78 => drop(node.raft.change_membership(self.now, target)),
            _ => drop(node.raft.transfer_leadership(self.now, None)),
        }
        self.drain(server)
    }

    /// A server that is no member any more gets a new disk.
    fn wipe(&mut self, server: usize) -> Outcome {
        let ghost = &self.oracles.ghost;
        let committed = ghost.latest_in(&ghost.committed, ghost.committed.last());
        let old = self.servers[server].member;
        let is_named = |configuration: &Configuration| configuration.names(old);
        if ghost.configurations.range(committed..).any(|(_, later)| is_named(&later.configuration)) {
            return Ok(());
        }
        self.crash(server);
        let member = Member { incarnation: Incarnation(old.incarnation.0 + 1), ..old };
        self.oracles.replaced(server, member);
        self.servers[server] =
            Server { member, medium: directory(member, &Configuration::default()), node: None };
        Ok(())
    }
}

fn directory(member: Member, founding: &Configuration) -> Files {
    let identity = Identity { cluster: ClusterId(1), epoch: Epoch(0), member };
    let (mut cache, mut medium) = (Files::new(), Files::new());
    initialise(identity, founding).iter().for_each(|op| perform(op, &mut cache, &mut medium));
    medium
}

#[test]
fn real_cores_change_their_members_lawfully() {
    let (mut done, mut reads) = (0, 0);
    for seed in 0..SEEDS {
        let mut world = World::new(seed << 32);
        for step in 0..STEPS {
            if let Err(failure) = world.step() {
                panic!("seed {seed}, step {step}: {failure:?}");
            }
        }
        silent(world.oracles.survey());
        (done, reads) = (done + world.done, reads + world.reads);
    }
    assert!(done > 10 && reads > 100, "{done} changes were completed and {reads} reads answered");
}
