//! The node that raft-net ships, as a subject. This file is to the simulated machine what raft-net is to a real one: it decides nothing.

mod calls;
mod jobs;
mod service;
mod settings;
mod state;

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::net::SocketAddr;

use raft_core::journal::{Directory, DiskOp, OnDamage, ReadFailed, Recovery, initialise};
use raft_core::message::{Envelope, Message};
use raft_core::replica::erased::{AnyApplier, Erased};
use raft_core::replica::recording::Recorder;
use raft_core::replica::{ActionOf, Outcome, ReplicaAction, Scrubber, Ticket};
use raft_core::wire::WireConfig;
use raft_core::{
    ClusterId, Configuration, Epoch, Identity, Incarnation, Index, Instant, Member, MemberSet, NodeId,
    RoleName, Span,
};
use raft_node::{
    Action, Amendment, Ask, Bound, Call, ClientId, Contact, Node, Peer, Readings, Record, Space,
};
use raft_sim_world::subject::driven::UNTRACED;
use raft_sim_world::subject::{DiskFailed, Fact, Io, Reply, Request, Subject};
use raft_sim_world::trace::{Facts, Role, What};

use self::jobs::Jobs;
pub use self::service::{Detach, Detached, News, Service};
use self::state::OfKeys;
use crate::machines_of;
use crate::rig::{Rig, machine};
use crate::world::Event;

/// This file says that a directory is initialised.
const READY: &str = "ready";
const DATAGRAM_BYTES_MAX: usize = 1_168;
/// The same for a frame of a stream.
const FRAME_BYTES_MAX: usize = 64 << 10;
/// The default pause between two rounds of scrubbing is longer than almost all runs.
const SHORT_SCRUB_PAUSE: Span = Span::from_millis(5_000);

/// Starts the process of a machine.
///
/// # Errors
/// The disk has no room, or the node refuses it.
pub fn start<'s>(io: &mut Io<'_>) -> Result<Box<dyn Subject + 's>, Box<dyn Error>> {
    start_with(io, &OfKeys)
}

/// The same with another state machine.
///
/// # Errors
/// As there.
pub fn start_with<'s>(
    io: &mut Io<'_>,
    service: &'s dyn Service,
) -> Result<Box<dyn Subject + 's>, Box<dyn Error>> {
    Ok(Box::new(WholeNode::start(io, service)?))
}

/// Whether the machine has lost power since this was last asked. A [`Service`] with a disk of its own then drops what it has not synced.
pub fn take_power_loss(io: &mut Io<'_>) -> bool {
    std::mem::take(&mut machine(io).has_lost_power)
}

/// The members that the transport exchanges payloads with, and the machine at the address of each.
type Peers = BTreeMap<Member, u64>;

struct WholeNode<'s> {
    service: &'s dyn Service,
    node: Node,
    applier: AnyApplier,
    /// The peers whose links were up after the last round.
    links_up: usize,
    /// The messages that the links have got in this round. They name the datagrams of the round in the trace, one each; that is
    /// exact unless a link packs, splits or holds its messages.
    handed: Vec<(Member, Facts)>,
    peers: Peers,
    jobs: Jobs,
    /// The offset at which the store is to be scrubbed next, if that is due.
    store_scrub: Option<u64>,
    /// The ids of the open requests.
    calls: BTreeMap<Call, u64>,
    given_up: BTreeSet<u64>,
    tickets: BTreeMap<Ticket, u64>,
    segment_bytes: u64,
    reserve_bytes: u64,
}

fn rig<'a>(io: &'a mut Io<'_>) -> &'a mut Rig {
    io.parts().1
}

/// The free space on the disk; `u64::MAX` if it has no limit.
fn free_bytes(io: &mut Io<'_>) -> u64 {
    machine(io).condition.disk_bytes.map_or(u64::MAX, |bytes| bytes.saturating_sub(io.disk().used()))
}

/// The incarnation of a member is the number of its machine.
fn member(io: &mut Io<'_>, machine: u64) -> Member {
    Member { id: NodeId(rig(io).machines[machine as usize - 1].name), incarnation: Incarnation(machine) }
}

fn contact(machine: u64) -> Contact {
    Contact {
        key: format!("key{machine}"),
        address: SocketAddr::from(([10, 0, 0, 1], machine as u16)),
        note: String::new(),
    }
}

fn peers_of(table: &[Peer]) -> Peers {
    table.iter().map(|peer| (peer.member, peer.address.port().into())).collect()
}

impl<'s> WholeNode<'s> {
    fn start(io: &mut Io<'_>, service: &'s dyn Service) -> Result<WholeNode<'s>, Box<dyn Error>> {
        let (id, founders) = (io.id(), io.founders());
        if io.disk().read(READY).is_none() {
            let identity = Identity { cluster: ClusterId(1), epoch: Epoch(0), member: member(io, id) };
            let voters = Configuration::of_voters(founders.iter().map(|founder| member(io, *founder)));
            io.perform(&initialise(
                identity,
                &if founders.contains(&id) { voters } else { Configuration::default() },
            ))?;
            io.perform(&[DiskOp::Create { file: READY.into(), bytes: 0 }])?;
        }
        io.perform(&[DiskOp::SyncDirectory])?;
        let (settings, journal, limits) = settings::of(io);
        let (segment_bytes, reserve_bytes) = (journal.segment_bytes, limits.reserve_bytes);
        let recovery =
            Recovery::start(journal, &Measured { free: free_bytes(io), disk: io.disk() }, OnDamage::Abstain)?;
        io.perform(recovery.ops())?;
        let (journal, disk) = recovery.finish();
        let (term, vote) = (disk.hard_state().term.0, disk.hard_state().vote.map(|vote| vote.incarnation.0));
        io.report(Fact::Recovered { term, vote, last: disk.last().index.0 });

        let (now, raft) = (Instant(io.now()), settings.raft.clone());
        let seed = if rig(io).plan.has_shared_seed { rig(io).plan.seed } else { io.random() };
        let (replica, applier) =
            service.open(io, Box::new(move |machine| machine.detach(settings, journal, disk, now, seed)))?;
        // The first byte of a datagram names its sender.
        let longest = if rig(io).plan.network.is_stream { FRAME_BYTES_MAX } else { DATAGRAM_BYTES_MAX };
        let wire = WireConfig { datagram_bytes_max: longest - 1, ..WireConfig::default() };
        let known = machines_of(machine(io).acquaintances).map(|at| at as u64 + 1).map(|machine| {
            let Contact { key, address, .. } = contact(machine);
            Record { member: member(io, machine), key, address: Some(address) }
        });
        let config = raft_node::Config {
            founding: (known.collect(), Epoch(0)),
            raft,
            payload_bytes_max: wire.datagram_bytes_max,
            wire,
            seal_bytes: 1,
            segment_bytes,
            limits,
            contact: contact(id),
            read_key: |key| Ok(key.to_owned()),
            addresses: [(member(io, id).id, contact(id).address)].into(),
        };
        let (mut node, peers) = Node::new(config, Recorder::new(replica), now);
        if rig(io).plan.has_mixed_settings {
            node.scrubber().set_pace(now, Scrubber::BYTES_PER_SECOND, SHORT_SCRUB_PAUSE);
        }
        let (jobs, calls, given_up, tickets) = Default::default();
        let mut whole = WholeNode {
            service,
            node,
            applier,
            links_up: 0,
            handed: Vec::new(),
            peers: peers_of(&peers),
            jobs,
            store_scrub: None,
            calls,
            given_up,
            tickets,
            segment_bytes,
            reserve_bytes,
        };
        whole.report_state(io);
        whole.report_members(io);
        whole.go_on(io);
        Ok(whole)
    }

    /// Ends a round: the timers, then all actions, then the next work.
    fn go_on(&mut self, io: &mut Io<'_>) {
        let now = Instant(io.now());
        let readings = Readings { space: space(io), operations: &self.jobs.operations() };
        self.node
            .tick(now, readings, &|call| self.calls.get(&call).is_none_or(|id| !self.given_up.contains(id)));
        while let Some(action) = self.node.poll_action(now) {
            self.perform(io, action);
        }
        self.record_log(io);
        if self.node.replica().stopped().is_some() {
            io.exit();
        }
        self.begin_work(io);
        self.scrub_store(io);
        self.transmit(io, now);
        if self.node.poll_left(now) {
            io.exit();
        }
        io.set_timer(self.node.next_tick().0);
    }

    /// Records how the log has changed. The facts tell the rest, by machines and not by the numbers of members.
    fn record_log(&self, io: &mut Io<'_>) {
        let (at, (env, _)) = (io.id() as usize - 1, io.parts::<Rig>());
        let changes =
            if env.trace.is_on() { env.trace.changes(at, self.node.replica().raft()) } else { Vec::new() };
        // A follower's acknowledgements say how far its log is durable.
        let follows = changes.is_empty() || self.node.replica().raft().status().role != RoleName::Leader;
        let is_told = |what: &What| {
            matches!(
                (what, follows),
                (What::Role { .. } | What::Voted { .. } | What::Members { .. }, _)
                    | (What::Durable { .. }, true)
            )
        };
        changes.into_iter().filter(|what| !is_told(what)).for_each(|what| env.record(Some(at), || what));
    }

    fn transmit(&mut self, io: &mut Io<'_>, now: Instant) {
        while let Some((to, payload)) = self.node.poll_transmit(now) {
            let first = self.handed.iter().position(|(member, _)| *member == to);
            let about =
                first.map_or(Facts { name: UNTRACED, ..Facts::default() }, |at| self.handed.remove(at).1);
            send(io, &self.peers, to, payload, about);
        }
        self.handed.clear();
        let links_up = self.node.links().filter(|(_, link)| link.is_up).count();
        if std::mem::replace(&mut self.links_up, links_up) > links_up {
            rig(io).count("links that were reset");
        }
    }

    fn perform(&mut self, io: &mut Io<'_>, action: Action) {
        let note = Facts { name: "Note", ..Facts::default() };
        match action {
            Action::Replica(action) => self.perform_for_replica(io, action),
            Action::Send(to, payload) => send(io, &self.peers, to, &payload, note),
            Action::SendToAll(payload) => {
                self.peers.keys().for_each(|to| send(io, &self.peers, *to, &payload, note));
            }
            Action::SetPeers(table) => {
                self.peers = peers_of(&table);
                self.report_members(io);
            }
            Action::Probe(peer) => {
                let probes = Event::Probes(io.id() as usize - 1, peer.incarnation.0 as usize - 1);
                rig(io).heard.push_back(probes);
            }
            Action::Scrub(job) => self.scrub(io, &job),
            Action::ScrubStore(offset) => self.store_scrub = Some(offset),
            Action::Served(served) => self.serve(io, served),
            Action::Notice(_) => {}
        }
    }

    fn perform_for_replica(&mut self, io: &mut Io<'_>, action: ActionOf<Erased>) {
        match action {
            ReplicaAction::Send(envelope) => self.send_message(io, &envelope),
            ReplicaAction::Disk(batch) => self.write_batch(io, batch.ops),
            ReplicaAction::Receive(job) => self.receive(io, job.ops),
            ReplicaAction::TakeSnapshot(job) => self.write_snapshot(io, &job),
            ReplicaAction::Load(job) => self.load(io, &job),
            ReplicaAction::Reply(ticket, outcome) => {
                let is_certain = matches!(outcome, Outcome::Refused(_) | Outcome::Lost);
                let failure = if is_certain { Reply::Refused } else { Reply::Unknown };
                let reply = if let Outcome::Done(response) = outcome {
                    Reply::Done(self.service.response(response))
                } else {
                    failure
                };
                io.reply(self.tickets.remove(&ticket).expect("each ticket ends once"), reply);
            }
            ReplicaAction::RoleChanged(change) => {
                io.report(Fact::Role { role: Role::of(change.role), term: change.term.0 });
            }
            ReplicaAction::RestoreSnapshot(_) | ReplicaAction::ChangeEnded(..) => {
                unreachable!("the applier restores, and the node ends the changes")
            }
        }
    }

    /// Sends a message, and reports what it promises.
    fn send_message(&mut self, io: &mut Io<'_>, envelope: &Envelope) {
        let (to, message, term) = (envelope.to, &envelope.message, envelope.message.term().0);
        if let Message::AppendAcknowledgement(answer) = message {
            io.report(Fact::Acknowledged { term, through: answer.matched.0 });
        } else if let Message::RequestVote(_) = message {
            io.report(Fact::Voted { term, candidate: io.id() });
        } else if matches!(message, Message::VoteAnswer(answer) if answer.decision.is_granted()) {
            io.report(Fact::Voted { term, candidate: to.incarnation.0 });
        }
        self.handed.push((to, Facts::of(message)));
        self.node.send(Instant(io.now()), envelope).expect("the settings leave room for each message");
    }

    fn report_members(&self, io: &mut Io<'_>) {
        let Configuration { voters, outgoing, learners, .. } = self.node.replica().raft().configuration();
        let machines = |set: &MemberSet| set.iter().map(|member| member.incarnation.0).collect::<Vec<_>>();
        io.report(Fact::Members {
            voters: &machines(voters),
            outgoing: &machines(outgoing),
            learners: &machines(learners),
        });
    }

    /// The state is that of a store or a snapshot.
    fn report_state(&self, io: &mut Io<'_>) {
        let index = self.applier.applied();
        io.report(Fact::Restored {
            index: index.0,
            term: self.node.replica().raft().id_at(index).map_or(0, |id| id.term.0),
        });
    }
}

/// A data directory that knows its room, as that of raft-net does.
struct Measured<'a> {
    disk: &'a dyn Directory,
    free: u64,
}

impl Directory for Measured<'_> {
    fn names(&self) -> Result<Vec<String>, ReadFailed> {
        self.disk.names()
    }

    fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        self.disk.read(file, offset, bytes)
    }

    fn has_room(&self, bytes: u64) -> bool {
        bytes <= self.free
    }
}

fn space(io: &mut Io<'_>) -> Space {
    let free = free_bytes(io);
    if free == u64::MAX {
        return Space::UNKNOWN;
    }
    let snapshots = io
        .disk()
        .names()
        .filter(|name| name.starts_with("snapshot-"))
        .filter_map(|name| io.disk().read(name));
    Space { free, without_snapshots: free + snapshots.map(|bytes| bytes.len() as u64).sum::<u64>() }
}

fn send(io: &mut Io<'_>, peers: &Peers, to: Member, payload: &[u8], about: Facts) {
    // The key of a member opens no session at another machine.
    if peers.get(&to) == Some(&to.incarnation.0) {
        io.send(to.incarnation.0, &[&[io.id() as u8], payload].concat(), about);
    }
}

impl Subject for WholeNode<'_> {
    fn handle_datagram(&mut self, io: &mut Io<'_>, bytes: &[u8]) {
        let from = member(io, bytes[0].into());
        if self.peers.contains_key(&from) {
            let now = Instant(io.now());
            self.node.handle_payload(now, from, &bytes[1..]);
            while self.node.take_message(now, from, None).is_some() {}
            self.go_on(io);
        }
    }

    fn handle_timer(&mut self, io: &mut Io<'_>) {
        self.go_on(io);
    }

    #[allow(clippy::wildcard_enum_match_arm, reason = "this world sends no other requests")]
    fn handle_request(&mut self, io: &mut Io<'_>, request: Request) {
        let (now, node) = (Instant(io.now()), &mut self.node);
        let command = |bytes| self.service.command(bytes);
        match request {
            Request::Command { id, bytes } => self.call(io, id, Ask::Command(ClientId(0), command(bytes))),
            Request::Query { id, bytes } => self.call(io, id, Ask::Query(self.service.query(bytes))),
            Request::Once { id, bytes } => match node.propose(now, None, &command(bytes)) {
                Ok(ticket) => _ = self.tickets.insert(ticket, id),
                Err(_) => io.reply(id, Reply::Refused),
            },
            Request::Amend { id, leaving, newcomer } => {
                let leaving = leaving.map(|machine| member(io, machine).id);
                let newcomer = newcomer.map(|machine| (member(io, machine), contact(machine).to_string()));
                self.call(io, id, Ask::Amend(Amendment { leaving, newcomer, is_learner: false }));
            }
            Request::AddLearner { id, newcomer } => {
                let newcomer = Some((member(io, newcomer), contact(newcomer).to_string()));
                self.call(io, id, Ask::Amend(Amendment { leaving: None, newcomer, is_learner: true }));
            }
            Request::ReadWithin { id, bytes, age } => {
                self.call(io, id, Ask::Read(self.service.query(bytes), Bound::Age(Span(age))))
            }
            Request::ReadAfter { id, bytes, index } => {
                self.call(io, id, Ask::Read(self.service.query(bytes), Bound::Index(Index(index))))
            }
            Request::Feed { id, from } => self.call(io, id, Ask::Feed(Index(from))),
            Request::Stop => node.leave(now, true),
            Request::Sign { machine } => node.handle_sign(member(io, machine)),
            Request::GiveUp { id } => _ = self.given_up.insert(id),
            Request::Transfer { to } => _ = node.transfer_leadership(now, Some(member(io, to).id)),
            Request::HandOver => _ = node.transfer_leadership(now, None),
            Request::FetchSnapshot => {
                machine(io).awaits_repair |= node.replica_mut().request_snapshot(now).is_ok()
            }
            Request::Snapshot => node.replica_mut().take_snapshot(),
            _ => {}
        }
        self.go_on(io);
    }

    fn handle_disk(&mut self, io: &mut Io<'_>, job: u64, result: Result<(), DiskFailed>) {
        self.end_job(io, job, result.is_ok());
        self.go_on(io);
    }
}
