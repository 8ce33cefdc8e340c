//! Searches through all orders of events of the real core, within small bounds.
//!
//! Each message may arrive at any time, in any order, or never. Any voter may campaign at any time, so no result rests on timers. Nodes
//! may crash, and depending on the search, a disk may lose entries or everything. In every state the search checks that a term has one
//! leader (Election Safety, Raft §5.2), and that committed entries agree on all nodes and in all terms (State Machine Safety, §5.4.3).
//! Each search runs again with a mistake in the rule that it is about, and must find a violation.
//!
//! Two states are the same if the nodes and the messages under way are, whatever the random numbers. Time stands still, but for the search
//! about leases: there it passes in steps, and nodes are patient with a leader that they heard. Heartbeats are always lost, since appends tell followers the same. So are answers to messages of an old term: old leaders go on for as long as they
//! can. Every leader changes the members as soon as it may.
//!
//! The workspace has three exhaustive searches, because none covers another. This one runs bare cores, and so reaches
//! membership changes beside damaged, wiped and rolled-back disks. The simulator's `explore` runs cores with their
//! journals, but has no wiped disks. `raft-core/tests/all/abstaining_votes.rs` runs a model of votes and logs, and so
//! reaches several damaged disks among four voters.

mod cases;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::rc::Rc;
use alloc::string::String;
use alloc::vec::Vec;

use xxhash_rust::xxh3::xxh3_64;

use super::cluster::{Disk, identity, steady};
use crate::action::Action;
use crate::config::Config;
use crate::entry::{Entry, Payload};
use crate::membership::{Configuration, MemberSet, Target};
use crate::message::{Envelope, Message, MessageClass};
use crate::raft::Raft;
use crate::raft::role::Role;
use crate::stop::StopReason;
use crate::types::{Boot, Incarnation, Instant, LogId, Member, Span, Term};
use crate::write::{HardState, Identity, Restored, WriteNumber};

const NOW: Instant = Instant(1_000_000);
/// A search with more states than this is a mistake of its bounds.
const STATES_MAX: usize = 1_000_000;

/// What may still happen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Budget {
    campaigns: u8,
    /// Restarts with a whole disk.
    crashes: u8,
    /// Restarts after the disk lost the end of the log.
    damages: u8,
    /// Restarts after the disk lost everything.
    wipes: u8,
    /// Restarts with an older state of the disk.
    set_backs: u8,
    /// Half an election timeout passes.
    pauses: u8,
}

/// A mistake in the core: it changes a node after each of its steps, as a core with the mistake would have.
type Mistake = fn(&mut Raft);

struct Search {
    founding: Configuration,
    /// A server that waits to be added.
    newcomer: Option<Member>,
    /// Every leader tries to change the members to these voters. Empty: it changes nothing.
    target: MemberSet,
    budget: Budget,
    mistake: Mistake,
    /// This member leads at the beginning, and nobody knows it yet.
    first_leader: Option<Member>,
    /// The member that crashes, or whose disk fails.
    failing: Member,
    /// Another mistake: a wiped disk is taken for the old member.
    is_wipe_unnoticed: bool,
    /// Another mistake: a node that starts does not ask what the others have heard of it.
    is_set_back_unnoticed: bool,
}

/// The number of states, and the violation if there is one.
#[derive(Debug)]
struct Found {
    states: usize,
    violation: Option<String>,
}

#[derive(Clone)]
struct Node {
    raft: Raft,
    disk: Disk,
    /// Of everything that decides what the node does next.
    hash: u64,
}

#[derive(Clone)]
struct State {
    nodes: BTreeMap<Member, Rc<Node>>,
    /// Messages under way, ordered by their hashes.
    mail: Vec<(u64, Rc<Envelope>)>,
    budget: Budget,
    /// What all clocks show.
    now: Instant,
    /// What nodes remember of each other matters, because one of them may ask.
    may_ask: bool,
    leaders: BTreeMap<Term, Member>,
    /// What any node ever took for committed, by index.
    committed: Vec<LogId>,
}

impl Search {
    /// Searches until there is a violation, no state is left, or so many were seen.
    fn run(&self, states_max: usize) -> Found {
        let mut seen = BTreeSet::new();
        let mut open = alloc::vec![self.beginning()];
        if let Some(leader) = self.first_leader {
            open[0].elect(leader, self);
        }
        while let Some(state) = open.pop().filter(|_| seen.len() < states_max) {
            if !seen.insert(state.hash()) {
                continue;
            }
            assert!(seen.len() < STATES_MAX, "the bounds of the search are too wide");
            let mut next = Vec::new();
            if let Err(violation) = self.expand(&state, &mut next) {
                return Found { states: seen.len(), violation: Some(violation) };
            }
            open.append(&mut next);
        }
        Found { states: seen.len(), violation: None }
    }

    fn beginning(&self) -> State {
        let mut state = State {
            nodes: BTreeMap::new(),
            mail: Vec::new(),
            budget: self.budget,
            now: NOW,
            may_ask: self.budget.set_backs > 0,
            leaders: BTreeMap::new(),
            committed: Vec::new(),
        };
        for member in self.founding.members() {
            state.start(member, Disk::default(), self.founding.clone());
        }
        if let Some(member) = self.newcomer {
            state.start(member, Disk::default(), Configuration::default());
        }
        state
    }

    /// Changes the members, if this node leads, the change is allowed, and its log has no other change.
    fn change_members(&self, raft: &mut Raft, now: Instant) {
        if self.target.is_empty() {
            return;
        }
        let is_changed = |entry: &Entry| matches!(entry.payload, Payload::Configuration(_));
        if raft.is_leader() && !raft.node.log.iter().any(is_changed) {
            let target = Target { is_forced: true, voters: self.target.clone(), ..Target::default() };
            drop(raft.change_membership(now, target));
        }
    }

    /// All states that can follow.
    fn expand(&self, state: &State, next: &mut Vec<State>) -> Result<(), String> {
        for at in 0..state.mail.len() {
            if at > 0 && state.mail[at].0 == state.mail[at - 1].0 {
                continue; // The same message, twice under way.
            }
            let mut after = state.clone();
            after.deliver(at, self)?;
            next.push(after);
        }
        if state.budget.pauses > 0 {
            let mut after = state.clone();
            after.budget.pauses -= 1;
            after.now = after.now.plus(Span(steady().election_timeout.0 / 2));
            next.push(after);
        }
        for (member, node) in &state.nodes {
            let (member, raft, budget) = (*member, &node.raft, state.budget);
            if budget.campaigns > 0 && !raft.is_leader() && raft.node.may_campaign() {
                let mut after = state.clone();
                after.budget.campaigns -= 1;
                after.campaign(member, self, self.budget.pauses == 0)?;
                next.push(after);
            }
            let founding = raft.node.configurations.all()[0].1.clone();
            if budget.crashes > 0 && member == self.failing {
                let mut after = state.clone();
                after.budget.crashes -= 1;
                after.start(member, node.disk.clone(), founding.clone());
                next.push(after);
            }
            if let Some(StopReason::SetBack { .. }) = raft.stopped() {
                let mut after = state.clone();
                after.start_asking(member, node.disk.clone(), founding, self)?;
                next.push(after);
                continue;
            }
            for kept in
                (0..node.disk.entries.len()).filter(|_| budget.set_backs > 0 && member == self.failing)
            {
                let mut after = state.clone();
                after.budget.set_backs -= 1;
                after.start_asking(member, older(&node.disk, kept), founding.clone(), self)?;
                next.push(after);
            }
            let is_sole = raft.configuration().is_quorum(|voter| voter == member);
            for kept in (0..node.disk.entries.len())
                .filter(|_| budget.damages > 0 && member == self.failing && !is_sole)
            {
                let mut after = state.clone();
                after.budget.damages -= 1;
                let mut disk = node.disk.clone();
                disk.entries.truncate(kept);
                disk.hard_state.abstaining = true;
                after.start(member, disk, founding.clone());
                next.push(after);
            }
            if budget.wipes > 0 && member == self.failing {
                let mut after = state.clone();
                after.budget.wipes -= 1;
                if self.is_wipe_unnoticed {
                    after.start(member, Disk { boot: node.disk.boot, ..Disk::default() }, founding);
                } else {
                    after.nodes.remove(&member);
                    let incarnation = Incarnation(member.incarnation.0 + 100);
                    after.start(Member { incarnation, ..member }, Disk::default(), Configuration::default());
                }
                next.push(after);
            }
        }
        Ok(())
    }
}

impl State {
    fn start(&mut self, member: Member, disk: Disk, founding: Configuration) {
        self.start_with(steady(), member, disk, founding);
    }

    /// The node starts, and asks the others what they have heard of it.
    fn start_asking(
        &mut self,
        member: Member,
        disk: Disk,
        founding: Configuration,
        search: &Search,
    ) -> Result<(), String> {
        let config = if search.is_set_back_unnoticed { steady() } else { Config::default() };
        self.start_with(config, member, disk, founding);
        self.step(member, search, |_| {})
    }

    fn start_with(&mut self, config: Config, member: Member, mut disk: Disk, founding: Configuration) {
        disk.boot += 1;
        let restored = disk.restored(member.id.0, founding);
        let identity = Identity { member, ..identity(member.id.0) };
        let config = Config { commit_notices: false, lease_drift_ppm: Some(0), ..config };
        let raft = Raft::new(config, Restored { identity, ..restored }, self.now, disk.copied)
            .expect("the settings are valid");
        let hash = hash(&raft, self.may_ask);
        self.nodes.insert(member, Rc::new(Node { raft, disk, hash }));
        self.discard_void();
    }

    /// A node campaigns and wins. What it sends as a leader is under way.
    fn elect(&mut self, leader: Member, search: &Search) {
        self.campaign(leader, search, true).expect("nobody else leads");
        let is_about_votes = |envelope: &Envelope| {
            matches!(envelope.message.class(), MessageClass::Campaign | MessageClass::Vote)
        };
        while let Some(at) = self.mail.iter().position(|(_, envelope)| is_about_votes(envelope)) {
            self.deliver(at, search).expect("nobody else leads");
        }
        assert!(self.leaders.values().eq([&leader]), "it leads");
    }

    /// If its leader asked it to campaign, nobody need have lost patience.
    fn campaign(&mut self, member: Member, search: &Search, is_asked: bool) -> Result<(), String> {
        let now = self.now;
        self.step(member, search, |raft| {
            raft.node.advance(now);
            if is_asked || !raft.is_sticky() {
                raft.start_election(is_asked);
            }
        })
    }

    fn deliver(&mut self, at: usize, search: &Search) -> Result<(), String> {
        let ((_, envelope), now) = (self.mail.remove(at), self.now);
        self.step(envelope.to, search, |raft| drop(raft.handle_message(now, (*envelope).clone())))
    }

    /// One node takes an event, and does everything that follows.
    fn step(&mut self, member: Member, search: &Search, event: impl FnOnce(&mut Raft)) -> Result<(), String> {
        let Some(node) = self.nodes.get(&member) else { return Ok(()) };
        let (mut node, now) = (Node::clone(node), self.now);
        event(&mut node.raft);
        loop {
            search.change_members(&mut node.raft, now);
            (search.mistake)(&mut node.raft);
            let Some(action) = node.raft.poll_action() else { break };
            match action {
                Action::Send(envelope) => self.send(envelope),
                Action::Persist(persist) => {
                    node.disk.perform(&persist);
                    node.raft.handle_durable(now, persist.durable());
                }
                Action::Apply(entries) => {
                    for entry in &entries {
                        self.commit(member, entry.id())?;
                        node.raft.handle_applied(entry.index);
                    }
                }
                Action::ReadReady(..)
                | Action::ReadFailed(..)
                | Action::Lost(_)
                | Action::Unknown(_)
                | Action::ChangeEnded(..)
                | Action::RoleChanged(_) => {}
                Action::Receive(_) | Action::Restore(_) | Action::Load(_) => panic!("there are no snapshots"),
            }
        }
        if node.raft.is_leader() {
            let (term, leader) = (node.raft.term(), *self.leaders.entry(node.raft.term()).or_insert(member));
            if leader != member {
                return Err(format!("{leader} and {member} lead {term}"));
            }
        }
        node.hash = hash(&node.raft, self.may_ask);
        self.nodes.insert(member, Rc::new(node));
        self.discard_void();
        // Where time stands still, candidates campaign as if their leader had asked them to.
        if search.budget.pauses > 0 { self.check_leases() } else { Ok(()) }
    }

    /// No leader may answer reads alone once a later one is elected.
    fn check_leases(&self) -> Result<(), String> {
        let Some((newest, leader)) = self.leaders.last_key_value() else { return Ok(()) };
        let is_late = |node: &&Rc<Node>| node.raft.term() < *newest && node.raft.has_lease(self.now);
        match self.nodes.values().find(is_late) {
            Some(node) => {
                Err(format!("{} has a lease, and {leader} leads {newest}", node.raft.identity().member))
            }
            None => Ok(()),
        }
    }

    fn send(&mut self, envelope: Envelope) {
        if !matches!(envelope.message, Message::Heartbeat(_) | Message::StaleTerm(_)) {
            let hash = xxh3_64(format!("{envelope:?}").as_bytes());
            let place = self.mail.partition_point(|(other, _)| *other < hash);
            self.mail.insert(place, (hash, Rc::new(envelope)));
        }
    }

    fn commit(&mut self, member: Member, id: LogId) -> Result<(), String> {
        let place = usize::try_from(id.index.0).unwrap_or(usize::MAX) - 1;
        match self.committed.get(place) {
            Some(known) if *known != id => Err(format!("{member} takes {id} for committed, and {known} was")),
            Some(_) => Ok(()),
            None => {
                self.committed.push(id);
                Ok(())
            }
        }
    }

    /// Discards messages that can have no effect any more, so that states are equal that differ in nothing else.
    fn discard_void(&mut self) {
        let nodes = &self.nodes;
        self.mail.retain(|(_, envelope)| {
            let Some(node) = nodes.get(&envelope.to) else { return false };
            let is_old = envelope.message.term() < node.raft.term();
            let is_lost = envelope.message.is_answer() && envelope.to_boot != node.raft.boot();
            // Nobody becomes a candidate or a leader twice in a term.
            let is_in_time = match envelope.message.class() {
                MessageClass::Vote => matches!(node.raft.role, Role::Candidate(_)),
                MessageClass::ReplicationAnswer | MessageClass::Request => node.raft.is_leader(),
                MessageClass::Campaign
                | MessageClass::Replication
                | MessageClass::RequestAnswer
                | MessageClass::Recall
                | MessageClass::RecallAnswer
                | MessageClass::StaleTerm
                | MessageClass::Comparison => true,
            };
            !is_old && !is_lost && (is_in_time || envelope.message.term() > node.raft.term())
        });
    }

    fn hash(&self) -> u64 {
        let mut parts: Vec<u64> = self.nodes.values().map(|node| node.hash).collect();
        parts.extend(self.mail.iter().map(|(hash, _)| *hash));
        // Leaders and committed entries are here too: they decide what a violation is.
        let history = format!("{:?} {:?} {:?}", self.budget, self.leaders, self.committed);
        parts.push(xxh3_64(history.as_bytes()));
        let bytes: Vec<u8> = parts.iter().flat_map(|part| part.to_le_bytes()).collect();
        xxh3_64(&bytes)
    }
}

/// A hash of a node without what has no effect here: random numbers, deadlines, settings, and the numbers of writes that are durable.
fn hash(raft: &Raft, may_ask: bool) -> u64 {
    let mut raft = raft.clone();
    match &mut raft.role {
        Role::Follower(follower) => follower.election_deadline = NOW,
        Role::PreCandidate(candidate) => candidate.election_deadline = NOW,
        Role::Candidate(candidate) => {
            (candidate.election_deadline, candidate.asked, candidate.needs) = (None, None, WriteNumber(0));
        }
        Role::Leader(leader) => {
            (leader.heartbeat_due, leader.quorum_heard, leader.since) = (NOW, NOW, NOW);
            leader.timed = Default::default();
            for (_, peer) in &mut leader.peers {
                (peer.round_trip, peer.advanced) = Default::default();
                peer.heard = NOW;
            }
        }
    }
    let mut boots: Vec<(Member, Boot)> =
        raft.node.promises.all().iter().map(|(of, heard)| (*of, heard.boot)).collect();
    boots.sort_unstable();
    raft.node.log.shrink_to_fit();
    let Raft { node, role } = &raft;
    assert!(node.durability.oldest_submitted().is_none(), "every write is durable at once");
    let disk = (&node.hard_state, node.boot, &node.log, node.configurations.all());
    let progress =
        (node.commit, node.removed_as_of, &node.applying, node.repair.under_way(), node.questions, &boots);
    let mut out = Vec::with_capacity(1 << 10);
    let asking = may_ask.then_some((
        &node.recall,
        &node.set_back,
        node.stopped.is_some(),
        node.nonce,
        node.promises.all(),
    ));
    let state = (disk, progress, role, asking, node.leader_heard);
    crate::encode::append(&state, &mut out).expect("recordings have all of these");
    xxh3_64(&out)
}

/// The disk as it was when its log had so many entries, before it gave a vote in that term.
fn older(disk: &Disk, kept: usize) -> Disk {
    let entries = disk.entries[..kept].to_vec();
    let term = entries.last().map_or(Term(0), |last| last.term);
    let hard_state = HardState { term, ..HardState::default() };
    Disk { hard_state, entries, boot: disk.boot - 1, copied: disk.copied + 1, ..Disk::default() }
}
