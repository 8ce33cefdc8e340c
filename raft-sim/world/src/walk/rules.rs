//! The rules of a walk: what nodes commit and promise, and why they may stop. They are checked in every walk, so they keep much less
//! than the oracles do.

mod calls;
mod changes;
mod disks;
mod elections;
pub(super) mod limits;
pub(super) mod logs;
mod losses;
mod messages;
mod repairs;
mod requests;
mod status;
mod times;

use raft_core::message::{Envelope, Message};
use raft_core::replica::Replica;
use raft_core::replica::erased::Erased;
use raft_core::{
    Boot, Configuration, FeatureLevel, Identity, Index, Instant, Knowledge, LogId, Member, MemberSet, NodeId,
    Raft, RoleChange, Round, Status, Term, Violation,
};
use raft_sim_oracles::failure::Breach;
use raft_sim_oracles::invariants::{CommittedLog, Leaders, Violated, Votes};

pub(super) use self::calls::Called;
use self::changes::Change;
pub(super) use self::changes::Goal;

pub(super) use self::requests::{Asked, Requests, opened};

use super::host::place_of;
use super::ledger::{Balance, Ledger};
use super::settings::{MACHINES_MAX, Settings};
use crate::world::Drift;
pub(super) use crate::world::{End, Verdict, broken};

/// The invariants of a replica are checked after one poll in so many. A check costs as much as an input.
const INVARIANTS_EVERY: u64 = 13;

/// Replaced entries mostly stay on a disk for so many batches.
const DRILLS: u8 = 3;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Loss {
    Rot,
    Store,
    Rollback,
    /// Another process has started from a copy of its disk.
    Clone,
    CopiedFiles,
}

/// The latest that a node has promised.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Promises {
    term: Term,
    vote: Option<(Term, Member)>,
    /// An entry of its leader's own term.
    entry: LogId,
}

impl Promises {
    /// `raft` has the log in which an acknowledgement counts.
    fn note(&mut self, envelope: &Envelope, raft: &Raft) {
        self.term = self.term.max(envelope.message.promised_term().unwrap_or_default());
        self.vote = self.vote.max(vote_in(envelope));
        if let Message::AppendAcknowledgement(it) = &envelope.message {
            self.entry =
                self.entry.max(raft.id_at(it.matched).filter(|id| id.term == it.term).unwrap_or_default());
        }
    }
}

fn vote_in(Envelope { message, from, to, .. }: &Envelope) -> Option<(Term, Member)> {
    let is_granted = matches!(message, Message::VoteAnswer(it) if it.decision.is_granted());
    let candidate =
        if matches!(message, Message::RequestVote(_)) { Some(*from) } else { is_granted.then_some(*to) };
    candidate.map(|candidate| (message.term(), candidate))
}

/// What is known of a member.
#[derive(Default)]
struct Record {
    sent: Promises,
    /// Those that have counted at their receivers.
    heard: Promises,
    /// What it has lost since the cluster last settled.
    losses: Vec<Loss>,
    /// No start has read its disk since the last rot.
    has_unread_rot: bool,
    was_rolled_back: bool,
    was_copied: bool,
    is_recalling: bool,
    /// The number of configurations when its disk was copied, unless it has led since.
    copied_at: Option<usize>,
    /// The term in which it last took a message of a leader, and the end of the election timeout that began then.
    followed: (Term, u64),
    /// A lease of this leader may rest on its not voting before this time, even after a restart.
    patience: Option<(Member, Boot, u64)>,
    /// When it last took a message of a leader, and the end of the latest lease that it has granted in an answer.
    heard_leader_at: u64,
    granted_until: u64,
    /// The lease that its last process would have granted, if it had leases on.
    lease_length: Option<u64>,
    /// What its disk knew when it was last read, unless it has lost something since.
    known: Option<Knowledge>,
    process: OfProcess,
}

#[derive(Default)]
struct OfProcess {
    /// In microseconds.
    election_timeout: u64,
    has_leases: bool,
    /// At its last tick, its disk was full.
    has_full_disk: bool,
    commit: Index,
    announced: Option<RoleChange>,
    changes: Vec<Change>,
    /// When it last had a message, a tick or an order. Its core knows no later time.
    called: u64,
    /// By node: the boot and the time of its last answer to this process as a leader.
    answers: [Option<(Boot, u64)>; MACHINES_MAX],
    /// By node: its latest incarnation and boot that this process has heard, and the feature level that it has named in that boot.
    levels: [((u64, Boot), FeatureLevel); MACHINES_MAX],
    /// Its boot, as long as it has abstained since its start.
    abstains_in: Option<Boot>,
    committed_at_start: LogId,
    /// It has agreed to step down in this term, and must not lead at a tick after this time.
    leaves_by: Option<(Term, u64)>,
    /// Since then it leads, although the latest configuration is committed and does not have it as a voter.
    removed_since: Option<u64>,
    has_failed: bool,
    has_failed_read: bool,
    /// Its state has become wrong.
    has_diverged: bool,
    elections: elections::Elections,
    /// By node.
    replicated: [repairs::Replicated; MACHINES_MAX],
    /// It promises nothing before this time, unless a member has answered its rollback check.
    recalls_until: u64,
    has_started_abstaining: bool,
    /// The last round that it has answered, and a later one of the same term that it has taken.
    answered: (Term, Round),
    unanswered: Option<(Term, Round)>,
    /// The last round of heartbeats that it has begun.
    asked: (Term, Round),
    /// When it last had a tick.
    ticked: u64,
    /// When it last heard each node in its present term, or began to wait for it. The highest time while it waits for none.
    heard: [u64; MACHINES_MAX],
    /// Its voters and its outgoing ones at its last poll, as bits.
    halves: [u8; 2],
    /// Its clock has gone back or jumped ahead at some time.
    has_bad_clock: bool,
    /// Since then its disk has entries to write and has finished nothing.
    stalls_since: Option<u64>,
    last: LogId,
    /// Its log has lost entries to a leader, and so many of its next batches are followed by a drill.
    drills: u8,
    /// Its clock has gone back since its last heartbeat.
    has_lost_time: bool,
    /// The last term in which it has asked a successor to campaign.
    asked_successor_in: Option<Term>,
    /// The oldest snapshot of which a piece has reached it.
    offered: Option<Index>,
    /// It abstains, and no leader has told it how far its log must reach.
    lacks_target: bool,
    /// With this acknowledgement it says that it is repaired.
    target: Option<(Term, Index)>,
    /// The last term in which it led, and how far the replicated time was behind then.
    lag: Option<(Term, u64)>,
    /// The nodes that its rollback check must ask, and those that it has asked, as bits.
    must_ask: u8,
    has_asked: u8,
    /// By node: the latest boot that it has told what it has heard of that node, and the latest one that it must tell.
    reminded: [Boot; MACHINES_MAX],
    must_remind: [Boot; MACHINES_MAX],
    /// It has taken a message.
    has_heard: bool,
    /// The nodes that have agreed to fall quiet since its log last changed, as bits.
    quiet: u8,
}

#[derive(Default)]
pub(super) struct Rules {
    pub(super) requests: Requests,
    records: [Record; MACHINES_MAX],
    /// The term of each committed entry, from the entry at `base` on.
    committed: CommittedLog<Term>,
    /// The index after which the log of this cluster has begun.
    base: Index,
    leaders: Leaders<NodeId>,
    votes: Votes<Member>,
    /// The committed ones, each with its entry.
    configurations: Vec<(LogId, Configuration)>,
    /// Those that leaders have appended, and that may still be committed.
    proposed: Vec<(LogId, Configuration)>,
    /// Some state has become wrong.
    pub(super) has_divergence: bool,
    polls: u64,
    drift: Drift,
    /// The highest feature level that any log has had. No node starts with a version that lacks it.
    pub(super) level: FeatureLevel,
    /// The messages among members that a cluster at rest does not need.
    pub(super) chatter: u64,
    /// The questions of rollback checks.
    pub(super) recalls: u64,
}

impl Rules {
    /// The cluster begins after an entry, with this configuration and this state.
    pub(super) fn new(founding: (LogId, Configuration), state: &Ledger, settings: &Settings) -> Rules {
        let (base, level) = (founding.0, founding.1.feature_level);
        Rules {
            requests: Requests::new(settings, base.index, state),
            committed: CommittedLog::beginning_with(base.index, base.term),
            base: base.index,
            configurations: vec![founding],
            level,
            drift: settings.drift,

            ..Rules::default()
        }
    }

    pub(super) fn committed(&self) -> Index {
        self.last_committed().index
    }

    /// The index after which the log of this cluster has begun.
    pub(super) fn base(&self) -> Index {
        self.base
    }

    fn last_committed(&self) -> LogId {
        self.committed.iter().next_back().map(|(index, term)| LogId { term, index }).unwrap_or_default()
    }

    /// The last committed configuration.
    pub(super) fn members(&self) -> &Configuration {
        &self.configurations[self.configurations.len() - 1].1
    }

    /// The leader of each later term that has had one, in the order of the terms.
    pub(super) fn leaders_after(&self, term: Term) -> impl Iterator<Item = usize> {
        self.leaders.iter().filter(move |(led, _)| *led > term).map(|(_, leader)| leader.0 as usize - 1)
    }

    pub(super) fn has_led(&self, node: usize, term: Term) -> bool {
        self.leaders.of(term) == Some(id_of(node))
    }

    /// The highest term that has had a leader.
    fn latest_led_term(&self) -> Option<Term> {
        self.leaders.iter().next_back().map(|(term, _)| term)
    }

    pub(super) fn elections(&self) -> u64 {
        self.leaders.iter().len() as u64
    }

    /// A core was told something.
    pub(super) fn moved(&mut self, node: usize, raft: &Raft) -> Verdict {
        if raft.is_leader() {
            self.leads(node, raft)?;
        }
        let process = &mut self.records[node].process;
        if raft.is_quiet() {
            process.heard.fill(u64::MAX);
        }
        // Before a late poll, a tick may have ended its time as a follower.
        process.unanswered.take_if(|(term, _)| *term != raft.term() || raft.leader().is_none());
        let Status { commit, last, abstaining, .. } = raft.status();
        if process.abstains_in.take_if(|_| !abstaining).is_some() {
            // A deposed leader may repair it. The node has never been in a later term, so no commit of such a term has counted on it.
            let known =
                self.committed.last_before(raft.term().next()).filter(|(index, _)| *index > self.base);
            let known = known.map(|(index, term)| LogId { term, index }).unwrap_or_default();
            let due = known.min(process.committed_at_start);
            if !holds(raft, due) {
                return broken("abstaining", node, &format!("ends its abstention without {due}"));
            }
        }
        let before = std::mem::replace(&mut process.last, last);
        if before != last && raft.id_at(before.index) != Some(before) && !self.is_committed(before) {
            self.records[node].process.drills = DRILLS;
        }
        let quiet = &mut self.records[node].process.quiet;
        *quiet *= u8::from(before == last);
        if raft.is_quiet() && raft.is_leader() && others(raft.configuration(), node) & !*quiet != 0 {
            return broken("quiet", node, "falls quiet before all its followers have agreed");
        }
        let known = std::mem::replace(&mut self.records[node].process.commit, commit);
        if commit < known {
            return broken("monotonic", node, &format!("lowers its commit index from {known} to {commit}"));
        }
        for id in (self.base.0.max(known.0 + 1)..=commit.0).filter_map(|index| raft.id_at(Index(index))) {
            let is_new = id.index > self.committed();
            if is_new && (id.index > self.committed().next() || !self.has_led(node, raft.term())) {
                return broken(
                    "committed-never-lost",
                    node,
                    &format!("takes {id} for committed, which it is not"),
                );
            }
            blame(node, self.committed.observe(id_of(node), raft.term(), id.index, id.term))?;
            if is_new {
                self.configurations.extend(self.proposed.iter().find(|(of, _)| *of == id).cloned());
                self.proposed.retain(|(of, _)| *of > id);
                if raft.status().durable < id.index {
                    let what = format!("commits {id} before its own disk has it");
                    return broken("commit-quorum", node, &what);
                }
            }
        }
        Ok(())
    }

    fn leads(&mut self, node: usize, raft: &Raft) -> Verdict {
        let (term, last) = (raft.term(), self.last_committed());
        self.records[node].copied_at = None;
        for (index, configuration) in raft.configurations().iter().filter(|(index, _)| *index > self.base) {
            // A deposed leader may raise the level at an index that is committed elsewhere. Its disk then needs that level too.
            self.level = self.level.max(configuration.feature_level);
            let id = raft.id_at(*index).unwrap_or_default();
            if *index > last.index && id > last && self.proposed.iter().all(|(known, _)| *known != id) {
                if id.term == term {
                    self.check_appended(node, raft, configuration)?;
                }
                self.proposed.push((id, configuration.clone()));
            }
        }
        let is_elected = self.leaders.of(term).is_none();
        blame(node, self.leaders.observe(id_of(node), term))?;
        if is_elected {
            let has = |index, term| holds(raft, LogId { term, index });
            blame(node, self.committed.check_leader(id_of(node), term, has))?;
            self.check_votes(node, raft)?;
            // Its wait for answers begins now, however old its first votes are.
            self.records[node].process.heard.fill(u64::MAX);
        }
        Ok(())
    }

    pub(super) fn is_committed(&self, id: LogId) -> bool {
        self.committed_term(id.index) == Some(id.term) || id == LogId::default()
    }

    fn committed_term(&self, index: Index) -> Option<Term> {
        self.committed.get(index)
    }

    /// A replica has no action left. `now` is the true time; all other methods take the time that the node's clock has counted.
    pub(super) fn rests(
        &mut self,
        node: usize,
        replica: &Replica<Erased>,
        reading: Instant,
        now: u64,
    ) -> Verdict {
        let raft = replica.raft();
        self.moved(node, raft)?;
        self.check_lease(node, raft, reading, now)?;
        self.check_overdue(node, replica, reading, self.drift.local(node, now))?;
        let process = &mut self.records[node].process;
        if process.unanswered.take().is_some_and(|asked| asked > process.answered)
            && replica.stopping().is_none()
        {
            return broken("late-answer", node, "does not answer a heartbeat at once");
        }
        let mut reminders = process.must_remind.iter().zip(process.reminded);
        if reminders.any(|(due, told)| told < *due) && replica.stopping().is_none() {
            return broken(
                "set-back",
                node,
                "does not remind a follower whose disk was rolled back of what it had acknowledged",
            );
        }
        if process.must_ask & !process.has_asked != 0 {
            return broken("set-back", node, "leaves a member out of its rollback check");
        }
        Ok(())
    }

    /// The expensive checks of a replica that has no action left. Most calls skip them.
    pub(super) fn check_closely(
        &mut self,
        node: usize,
        replica: &Replica<Erased>,
        reading: Instant,
        now: u64,
    ) -> Verdict {
        let raft = replica.raft();
        self.polls += 1;
        if !self.polls.is_multiple_of(INVARIANTS_EVERY) {
            return Ok(());
        }
        status::check(node, replica, reading, self.records[node].was_copied)?;
        self.check_patience(node, raft, reading, now)?;
        let status = raft.status();
        let is_told =
            |it: &RoleChange| (it.role, it.term, it.leader) == (status.role, status.term, raft.leader());
        if self.records[node].process.announced.as_ref().is_some_and(|it| !is_told(it)) {
            return broken("core", node, "has not announced its role, term or leader");
        }
        let due = self.configurations.iter().rfind(|(id, _)| id.index <= status.commit);
        let due = due.filter(|(id, _)| id.index > Index(0));
        if due.is_some_and(|(_, due)| raft.configuration_at(status.commit) != Some(due)) {
            let what = format!("has other members at {} than the log", status.commit);
            return broken("configuration", node, &what);
        }
        replica
            .check_invariants()
            .or_else(|what| broken("core", node, &format!("breaks an invariant: {what}")))
    }

    /// A backup and a stale read may be old, and are of a state that the cluster had.
    pub(super) fn backed_up(&self, node: usize, last: LogId, balance: Balance) -> Verdict {
        if self.is_committed(last) && self.requests.state_at(last.index).is_none_or(|(due, _)| due == balance)
        {
            return Ok(());
        }
        broken("restore", node, &format!("takes a backup of {last}, and has another state"))
    }

    pub(super) fn announced(&mut self, node: usize, change: &RoleChange) {
        self.records[node].process.announced = Some(*change);
    }

    /// Such a request may arrive at any time, so its sender has no lease for the rest of its term.
    pub(super) fn has_asked_successor(&self, leader: usize) -> bool {
        self.records[leader].process.asked_successor_in == self.latest_led_term()
    }

    /// Whether the present process of a node has asked a successor to campaign in any term.
    pub(super) fn has_handed_over(&self, node: usize) -> bool {
        self.records[node].process.asked_successor_in.is_some()
    }

    pub(super) fn latest_round(&self, leader: usize) -> (Term, Round) {
        self.records[leader].process.asked
    }

    /// Something rare is about to happen, so the next poll is followed by all checks.
    pub(super) fn look_closely(&mut self) {
        self.polls = INVARIANTS_EVERY - 1;
    }

    pub(super) fn has_bad_clock(&self, node: usize) -> bool {
        self.records[node].process.has_bad_clock
    }

    pub(super) fn clock_jumped_ahead(&mut self, node: usize) {
        let Record { process, patience, .. } = &mut self.records[node];
        (process.has_bad_clock, process.recalls_until, *patience) = (true, 0, None);
    }

    pub(super) fn clock_went_back(&mut self, node: usize) {
        let process = &mut self.records[node].process;
        (process.has_lost_time, process.has_bad_clock, process.recalls_until) = (true, true, 0);
    }

    /// A node has dropped a message before its replica saw it.
    pub(super) fn dropped(&self, node: usize) -> Verdict {
        if self.records[node].process.has_full_disk {
            return Ok(());
        }
        broken("disk-reserve", node, "drops entries, although its disk is not full")
    }

    /// A node has refused a command before its replica saw it.
    pub(super) fn refused_command(&mut self, node: usize, attempt: usize) -> Verdict {
        self.requests.deny(attempt);
        self.dropped(node)
    }

    /// Nobody lies here, so a message can only be old or for an earlier member.
    pub(super) fn violated(&self, node: usize, violation: &Violation) -> Verdict {
        let is_old = matches!(
            violation,
            Violation::Misaddressed | Violation::Stranger(_) | Violation::BootWentBack { .. }
        );
        let is_true = self.has_divergence && matches!(violation, Violation::StatesDiffer { .. });
        if (is_old || is_true) && !violation.to_string().is_empty() {
            Ok(())
        } else {
            broken("violation", node, &format!("reports: {violation}"))
        }
    }
}

/// A message to this core that its sender has never sent.
pub(super) fn forged(receiver: &Raft, from: Member, from_boot: Boot, message: Message) -> Envelope {
    let Identity { cluster, epoch, member: to } = receiver.identity();
    Envelope { cluster, epoch, from, from_boot, to, to_boot: Boot(0), message }
}

fn id_of(node: usize) -> NodeId {
    NodeId(node as u64 + 1)
}

/// Ends the walk if this node has violated a property of Raft.
fn blame<N>(node: usize, checked: Result<(), Violated<N>>) -> Verdict {
    checked.map_err(|violated| Breach::from(violated).at(node).into())
}

/// The members other than this node, as bits.
fn others(configuration: &Configuration, node: usize) -> u8 {
    configuration.members().fold(0, |bits, member| bits | 1 << place_of(member)) & !(1 << node)
}

fn holds(raft: &Raft, id: LogId) -> bool {
    id.index <= raft.snapshot_last().index || raft.id_at(id.index) == Some(id)
}

/// Whether a node is the only voter of a half.
fn needs(configuration: &Configuration, node: usize) -> bool {
    let is_alone = |half: &MemberSet| half.len() == 1 && half.iter().all(|it| place_of(it) == node);
    is_alone(&configuration.voters) || is_alone(&configuration.outgoing)
}
