//! The rules of safety. Each group has oracles of its own, and a record of each of its replicas.

mod answers;
mod bounds;
mod disks;
pub(crate) mod excuses;
mod moves;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Weak;

use raft_core::message::{Envelope, Message, SnapshotChunk, VoteDecision};
use raft_core::replica::{SessionId, StopReason, Ticket, Time};
use raft_core::{Configuration, Incarnation, Index, LogId, Member, NodeId, Severity, Violation};
use raft_groups::{EnterRefusal, Event, GroupId, Tapped};
use raft_sim_oracles::failure::Breach;
use raft_sim_oracles::oracle::{self, Oracles};
use raft_sim_oracles::settled::Settled;
use raft_sim_world::trace::What;

use self::answers::Given;
pub(crate) use self::disks::DiskRecord;
use self::excuses::Unaware;
use self::moves::Calls;
use crate::env::{Env, breach_by};
use crate::hosted::Frozen;

pub(crate) struct Judge {
    pub(crate) groups: Vec<GroupRecord>,
    pub(crate) numbers: BTreeMap<GroupId, usize>,
    /// By node.
    pub(crate) disks: Vec<DiskRecord>,
}

pub(crate) struct GroupRecord {
    pub(crate) id: GroupId,
    number: usize,
    pub(crate) oracles: Oracles,
    /// By node.
    pub(crate) seats: Vec<Option<SeatRecord>>,
    pub(crate) calls: Calls,
    /// The one that its clients use.
    pub(crate) session: Option<SessionId>,
    /// By the hash of each command in a session: where it was applied.
    pub(crate) once: BTreeMap<u64, Option<Index>>,
    commands: BTreeMap<Index, Given>,
    pub(crate) settled: Settled,
    /// The request of each command that `settled` follows, by the hash of the command.
    pub(crate) requests: BTreeMap<u64, u64>,
    /// The latest time of its states under load.
    pub(crate) time: Time,
    /// The built-in service makes its snapshots this much longer.
    pub(crate) ballast: u64,
    /// A fault has made a digest wrong.
    pub(crate) diverges: bool,
    /// A member has broken a promise, and could not know it.
    exemption: Option<&'static str>,
    /// The group has come to rest since.
    has_rested: bool,
    /// The last entry that an only voter has lost, unless the group has since been at rest with a log that has passed it.
    reusable_through: Option<LogId>,
    /// A rule has failed in between. The group is judged no more.
    pub(crate) is_void: bool,
}

/// What is known of one replica.
pub(crate) struct SeatRecord {
    pub(crate) member: Member,
    pub(crate) phase: Phase,
    /// When it has last sent something.
    pub(crate) spoke: u64,
    /// How many of its calls of `enter` have ended.
    pub(crate) enters_ended: u64,
    /// The last one has found that the states differ from the beginning.
    pub(crate) began_otherwise: bool,
    /// It has started once, so it must survive.
    is_durable: bool,
    pub(crate) abstains: bool,
    /// Its row says that it has started from a copy of its files.
    is_copy: bool,
    /// When damage has last hit it, unless a later recovery has dealt with that.
    hit: Option<u64>,
    /// The next recovery may take a loss of its head for a crash.
    may_lose_head: bool,
    /// It has lost a head or was rolled back, or a neighbour has found that. A witness may come at any later time.
    pub(crate) is_suspect: bool,
    unaware: Option<Unaware>,
    /// Another group has found a rollback.
    must_abstain: bool,
    /// A fault has struck its state machine or one of its reads since it last stopped.
    pub(crate) may_stop: bool,
    /// A fault has made its digests wrong since its start.
    pub(crate) is_wrong: bool,
    pub(crate) has_store: bool,
    /// Its store has opened at this index.
    opened_at: Index,
    /// The number of the request behind each open ticket.
    pub(crate) tickets: BTreeMap<Ticket, u64>,
    pub(crate) image: Option<Weak<Frozen>>,
    pub(crate) frozen_at: u64,
    /// When it has last taken a piece of a snapshot, and sent one.
    chunks: [Option<u64>; 2],
    /// The member whose turn covered its pieces at the last check, and whether it was a voter.
    receiver: Option<(Member, bool)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    Waiting,
    Running,
    Stopped,
    Removing,
}

impl Judge {
    pub(crate) fn new(nodes: usize) -> Judge {
        Judge { groups: Vec::new(), numbers: BTreeMap::new(), disks: vec![DiskRecord::default(); nodes] }
    }

    /// A node has founded or joined a group. The first call for a group names its founders.
    pub(crate) fn created(
        &mut self,
        env: &mut Env,
        node: usize,
        id: GroupId,
        member: Member,
        founders: &[Member],
    ) {
        let number = *self.numbers.entry(id).or_insert(self.groups.len());
        if number == self.groups.len() {
            let founding = Configuration::of_voters(founders.iter().copied().chain([member]));
            let nobody = vec![Member { id: NodeId(0), incarnation: Incarnation(0) }; self.disks.len()];
            let (oracles, seats) = (Oracles::new(&founding, &nobody), nobody.iter().map(|_| None).collect());
            self.groups.push(GroupRecord {
                id,
                number,
                oracles,
                seats,
                calls: Calls::default(),
                session: None,
                once: BTreeMap::new(),
                commands: BTreeMap::new(),
                settled: Settled::default(),
                requests: BTreeMap::new(),
                time: Time::default(),
                ballast: 0,
                diverges: false,
                exemption: None,
                has_rested: false,
                reusable_through: None,
                is_void: false,
            });
        }
        if self.disks[node].gone.contains(&member) {
            env.breach("removed", number, node, &format!("has {member} again, which was removed"));
        }
        self.groups[number].seat(node, member).hit = self.disks[node].all_hit;
    }

    pub(crate) fn seat(&self, group: usize, node: usize) -> Option<&SeatRecord> {
        self.groups[group].seats[node].as_ref()
    }

    pub(crate) fn seats_at(&mut self, node: usize) -> impl Iterator<Item = &mut SeatRecord> {
        self.groups.iter_mut().filter_map(move |group| group.seats[node].as_mut())
    }

    pub(crate) fn tapped(&mut self, env: &mut Env, node: usize, tapped: &Tapped) {
        match tapped {
            Tapped::Started(start) => self.started(env, node, start),
            Tapped::Ended(id) => self.groups[self.numbers[id]].ended(node),
            Tapped::Sent(envelope) => self.groups[self.numbers[&envelope.cluster]].sent(env, node, envelope),
            Tapped::Delivered(envelope) => {
                let group = &mut self.groups[self.numbers[&envelope.cluster]];
                group.oracles.shared_delivered(node, envelope);
                if let Message::RecallAnswer(_) = envelope.message
                    && let Some((_, row)) = self.disks[node].medium.find(envelope.to)
                {
                    group.note_witness(node, row, envelope);
                }
                if let (Message::SnapshotChunk(chunk), Some(seat)) =
                    (&envelope.message, &mut group.seats[node])
                {
                    seat.note_chunk(0, env.now(), chunk);
                }
            }
        }
    }

    pub(crate) fn event(&mut self, env: &mut Env, node: usize, number: usize, event: &Event) {
        let (group, disk) = (&mut self.groups[number], &mut self.disks[node]);
        if env.is_tracing()
            && let Some((about, detail)) = words(event)
        {
            env.record(number, node, || What::Note { about, detail });
        }
        let Some(seat) = &mut group.seats[node] else { return };
        let is_hit = seat.hit.is_some() || seat.is_suspect;
        if let Event::Damaged(what) = event {
            env.count("seen: a replica reports damage");
            let has_witness = what.starts_with("the directory was rolled back");
            seat.unaware.take_if(|_| has_witness);
            group.demand(env, is_hit, "only-the-hit", node, || {
                format!("reports damage, although no fault has damaged its data: {what}")
            });
            if has_witness {
                self.rollback_found(env, node);
            }
        } else if let Event::Decayed(what) = event {
            env.count("seen: scrubbing finds damage");
            group.demand(env, is_hit, "only-the-hit", node, || {
                format!("finds damage by scrubbing, although no fault has damaged its data: {what}")
            });
        } else if let Event::Stopped(why) = event {
            env.count("seen: a replica stops");
            let has_cause = if let StopReason::Differs { .. } | StopReason::Recorded { .. } = **why {
                group.diverges
            } else if let StopReason::SoleVoterDamaged = **why {
                seat.hit.is_some()
                    && disk.medium.find(seat.member).is_some_and(|(_, row)| !row.knowledge.has_other_voters)
            } else {
                (std::mem::take(&mut seat.may_stop) || seat.hit.is_some())
                    && !matches!(**why, StopReason::Contradicted { .. })
            };
            seat.phase = if seat.phase == Phase::Removing { seat.phase } else { Phase::Stopped };
            group.demand(env, has_cause, "stopped", node, || format!("stops without a fault: {why}"));
        } else if let Event::Violation(violation) = event {
            let is_planned = group.diverges && matches!(**violation, Violation::StatesDiffer { .. });
            let is_harmless = is_planned || violation.severity() != Severity::SafetyBroken;
            group.demand(env, is_harmless, "violation", node, || violation.to_string());
        } else if *event == Event::Entered {
            seat.enters_ended += 1;
            if !group.is_void
                && !group.oracles.live_configurations().any(|members| members.is_voter(seat.member))
            {
                env.count("seen: a replica is removed before it has learnt that it has entered");
            }
        } else if let Event::NotEntered(refusal) = event {
            env.count("seen: a call of enter is refused or cancelled");
            (seat.enters_ended, seat.began_otherwise) =
                (seat.enters_ended + 1, *refusal == EnterRefusal::StateDiffers);
            let has_cause = !seat.began_otherwise || group.diverges;
            group.demand(env, has_cause, "moves", node, || format!("may not enter: {refusal}"));
        } else if *event == Event::Removed {
            env.count("seen: a replica is removed");
            disk.gone.insert(seat.member);
            let is_clean = seat.phase == Phase::Removing && !seat.has_store;
            group.seats[node] = None;
            group.demand(env, is_clean, "removed", node, || {
                "removes its replica unasked, or leaves its store behind".into()
            });
        }
    }

    /// A node has no further action.
    pub(crate) fn polled(&mut self, env: &mut Env, node: usize) {
        let has_orphans = |seat: &SeatRecord| seat.phase != Phase::Running && !seat.tickets.is_empty();
        if let Some(group) =
            self.groups.iter().position(|it| it.seats[node].as_ref().is_some_and(has_orphans))
        {
            env.breach("tickets", group, node, "has stopped a replica without answering its requests");
        }
    }
}

impl SeatRecord {
    /// An empty piece only asks what the receiver has. A transfer begins so, and needs no turn for that.
    fn note_chunk(&mut self, direction: usize, now: u64, chunk: &SnapshotChunk) {
        let known = &mut self.chunks[direction];
        *known = if chunk.bytes.is_empty() { known.filter(|_| chunk.offset > 0) } else { Some(now) };
    }

    /// Whether its state is frozen for a snapshot.
    pub(crate) fn has_image(&self) -> bool {
        self.image.as_ref().is_some_and(|image| image.strong_count() > 0)
    }
}

impl GroupRecord {
    fn seat(&mut self, node: usize, member: Member) -> &mut SeatRecord {
        self.oracles.replaced(node, member);
        self.seats[node].take_if(|seat| seat.member != member);
        self.seats[node].get_or_insert(SeatRecord {
            member,
            phase: Phase::Waiting,
            spoke: 0,
            enters_ended: 0,
            began_otherwise: false,
            is_durable: false,
            abstains: false,
            is_copy: false,
            hit: None,
            may_lose_head: false,
            is_suspect: false,
            unaware: None,
            must_abstain: false,
            may_stop: false,
            is_wrong: false,
            has_store: false,
            opened_at: Index(0),
            tickets: BTreeMap::new(),
            image: None,
            frozen_at: 0,
            chunks: [None; 2],
            receiver: None,
        })
    }

    /// The record of a member, unless that is gone.
    pub(crate) fn seat_of(&self, member: Member) -> Option<&SeatRecord> {
        self.seats[node_of(member)]
            .as_ref()
            .filter(|seat| seat.member == member && seat.phase != Phase::Removing)
    }

    /// The members of all configurations that may still decide something.
    pub(crate) fn members(&self) -> BTreeSet<Member> {
        self.oracles.live_configurations().flat_map(Configuration::members).collect()
    }

    /// Whether each of those can elect a leader on nodes that are fit. An even number of voters can with one that abstains.
    pub(crate) fn has_majority(&self, is_fit: &dyn Fn(usize) -> bool) -> bool {
        let can_vote = |seat: &&SeatRecord| seat.phase != Phase::Stopped && is_fit(node_of(seat.member));
        let vote = |member| match self.seat_of(member).filter(can_vote) {
            Some(seat) if seat.abstains => VoteDecision::GrantedUnchecked,
            Some(seat) if seat.is_copy => VoteDecision::GrantedByCopy,
            Some(_) => VoteDecision::Granted,
            None => VoteDecision::Refused,
        };
        !self.is_void && self.oracles.live_configurations().all(|members| oracle::elects_with(members, vote))
    }

    pub(crate) fn why_without_majority(&self) -> &'static str {
        let exists = |member| self.seat_of(member).is_some();
        let has_one_voter =
            |members: &Configuration| members.voters.len() == 1 || members.outgoing.len() == 1;
        if !self.oracles.live_configurations().all(|members| oracle::is_quorum(members, exists)) {
            "exempt: a group with too many removed voters, from progress"
        } else if self.oracles.live_configurations().any(has_one_voter) {
            "exempt: a group whose only voter is damaged, from progress"
        } else {
            "exempt: a group with too many damaged voters, from progress"
        }
    }

    pub(crate) fn ended(&mut self, node: usize) {
        self.oracles.crashed(node);
        if let Some(seat) = self.seats[node].as_mut().filter(|seat| seat.phase == Phase::Running) {
            (seat.phase, seat.image, seat.chunks, seat.is_wrong) = (Phase::Waiting, None, [None; 2], false);
        }
    }

    fn sent(&mut self, env: &mut Env, node: usize, envelope: &Envelope) {
        let message = &envelope.message;
        let Some(seat) = self.seats[node].as_mut().filter(|seat| seat.member == envelope.from) else {
            return self.demand(env, false, "removed", node, || format!("sends as {}", envelope.from));
        };
        seat.spoke = env.now();
        if let Message::SnapshotChunk(chunk) = message {
            seat.note_chunk(1, env.now(), chunk);
            if !chunk.bytes.is_empty() {
                env.count("seen: a piece of a snapshot is sent");
            }
        }
        if seat.must_abstain && matches!(message, Message::AppendAcknowledgement(_) | Message::RequestVote(_))
        {
            env.breach("set-back", self.number, node, "knows of a rollback, and does not abstain");
        }
        self.note_going_on(env, node, message);
        if let Message::SnapshotChunk(chunk) = message {
            self.ask(env, node, |oracles| oracles.claims_commit(node, chunk.snapshot.last.index));
        }
        self.ask(env, node, |oracles| oracles.sent(node, envelope));
        self.review_voters(env, node);
    }

    /// A state machine has applied a command with this hash, or its state was replaced.
    pub(crate) fn stepped(&mut self, env: &mut Env, node: usize, index: Index, command: Option<u64>) {
        if let Some(hash) = command {
            self.commands.entry(index).or_insert(Given { hash, at: env.now() });
            let what = || What::Applied { index: index.0, command: format!("{hash:016x}") };
            env.record(self.number, node, what);
            if let Some(Err(what)) = self.requests.remove(&hash).map(|request| self.settled.applied(request))
            {
                self.demand(env, false, "settled", node, || what);
            }
        }
        if let Some(first) = command.and_then(|hash| Some(*self.once.get_mut(&hash)?.get_or_insert(index))) {
            self.demand(env, first == index, "exactly-once", node, || {
                format!("applies the command of {first} at {index}")
            });
        }
        match (command, &mut self.seats[node]) {
            (Some(command), _) => self.ask(env, node, |oracles| oracles.applied(node, index, command)),
            (None, seat) => {
                seat.iter_mut().for_each(|seat| seat.opened_at = index);
                self.oracles.has_state(node, index);
            }
        }
    }

    /// A replica has taken the request with this number.
    pub(crate) fn ticket_given(&mut self, env: &mut Env, node: usize, ticket: Ticket, number: u64) {
        let is_new =
            self.seats[node].as_mut().is_some_and(|seat| seat.tickets.insert(ticket, number).is_none());
        self.demand(env, is_new, "tickets", node, || format!("gives {ticket:?} twice, or without a replica"));
    }

    /// A replica gets a new state machine.
    pub(crate) fn opened(&mut self, node: usize) {
        self.seats[node].iter_mut().for_each(|seat| (seat.has_store, seat.opened_at) = (true, Index(0)));
    }

    pub(crate) fn ask(
        &mut self,
        env: &mut Env,
        node: impl Into<Option<usize>>,
        rule: impl FnOnce(&mut Oracles) -> Result<(), oracle::Failure>,
    ) {
        if !self.is_void
            && let Err(failure) = rule(&mut self.oracles)
        {
            self.fail(env, Breach { node: node.into(), ..failure.into() });
        }
    }

    pub(crate) fn demand(
        &mut self,
        env: &mut Env,
        holds: bool,
        rule: &str,
        node: usize,
        what: impl FnOnce() -> String,
    ) {
        if !holds {
            self.fail(env, breach_by(node, rule, &what()));
        }
    }
}

pub(crate) fn node_of(member: Member) -> usize {
    member.id.0 as usize - 1
}

pub(crate) fn id_of(node: usize) -> NodeId {
    NodeId(node as u64 + 1)
}

/// An event as a note in the trace. Starts and roles have records of their own.
#[allow(clippy::wildcard_enum_match_arm, reason = "the others read well as they are")]
fn words(event: &Event) -> Option<(&'static str, String)> {
    Some(match event {
        Event::Started(_) | Event::RoleChanged(_) => return None,
        Event::Missing(member) => ("replica missing", member.id.to_string()),
        Event::Damaged(what) | Event::Decayed(what) => ("damage found", what.clone()),
        Event::Stopped(why) => ("replica stopped", why.to_string()),
        other => ("replica reports", format!("{other:?}")),
    })
}
