//! A leader that steps down without a higher term must have a reason: for an election timeout no quorum answered, or its disk
//! completed nothing, or it was removed from the cluster. A disk that works is no reason, however long its queue is. A disk that is as slow as ever is no reason
//! either: see [`BATCHES`].
//!
//! The check works from outside. It uses the times at which answers of the leader's term arrived and batches of its log were
//! synced, and the duration of each batch. It never has more information than the leader, so it never blames a leader that has a
//! reason.
//!
//! And a leader that has such a reason must step down by its next tick: clients would wait for it in vain.

use raft_core::message::{Envelope, Message, MessageClass};
use raft_core::{Boot, Configuration, Index, Member, RoleName, Term};
use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::oracle::quorum_value;

use super::handover::Handovers;
use super::priority::check_preferred;
use crate::cluster::{ByNode, Scene};
use crate::counts::Tally;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// A leader waits for a batch this many times as long as the one before it took. One that begins a segment has up to eight syncs, and
/// most have one.
const BATCHES: u64 = 12;
/// No leader waits longer for its disk than this many election timeouts.
pub(crate) const PATIENCE_TIMEOUTS: u64 = 4;

/// After this many quarters of that time, a leader may hand over.
const STALL_QUARTERS: u64 = 3;

/// Whether a detached applier has a work, or lacks committed entries.
fn is_applying(scene: Scene<'_>, node: usize) -> bool {
    let Some(running) = scene.cluster.nodes[node].running() else { return false };
    let is_behind = || scene.view(node).is_some_and(|view| view.applied < view.commit);
    running.work.is_some() || (running.replica.is_detached() && is_behind())
}

/// How long a leader waits for its disk, if the batch before took this long.
fn patience(took: u64, timeout: u64) -> u64 {
    (BATCHES * took).clamp(timeout, PATIENCE_TIMEOUTS * timeout)
}

/// The progress of a disk with a process's batches, as far as it is visible from outside.
#[derive(Clone, Copy, Debug, Default)]
struct Batches {
    /// When the present batch began.
    began: u64,
    /// The first write of the batch has waited since then, or longer.
    since: u64,
    /// The duration of the last batch that held a part of the log, or of a later batch if that one was shorter.
    took: u64,
    /// When the last batch ended, if it held nothing of the log. This batch may have been a seal, which the core does not see.
    /// Writes that came meanwhile waited longer than is visible.
    sealed: Option<u64>,
    /// Since when its host has not asked for the next batch, although there may be one.
    deferred: Option<u64>,
}

impl Batches {
    /// A batch begins.
    fn begin(&mut self, now: u64) {
        let ready = self.deferred.unwrap_or(now);
        if self.sealed < Some(ready) {
            self.since = ready;
        }
        self.began = now;
    }

    /// The batch is synced.
    fn end(&mut self, now: u64, is_of_log: bool) {
        let took = now.saturating_sub(self.began);
        self.took = if is_of_log { took } else { self.took.min(took) };
        self.sealed = (!is_of_log).then_some(now);
    }

    /// The node's clock counted a different time than has passed.
    fn excuse(&mut self) {
        (self.since, self.began, self.took) = (0, u64::MAX, 0);
    }
}

/// A leader in its term, as far as it is visible from outside.
#[derive(Clone, Debug)]
pub(crate) struct Office {
    term: Term,
    since: u64,
    /// When the leader had heard a quorum, as of its last tick. Later configurations do not change that.
    had_quorum: u64,
    /// Its first answers can't come sooner than its votes did.
    votes_took: u64,
    /// By node: its boot, and when its last answer arrived.
    heard: Vec<Option<(Boot, u64)>>,
    /// By node: the highest index that it has acknowledged in that boot.
    acknowledged: Vec<Index>,
    /// When a batch of its log was synced.
    synced: Option<u64>,
    /// The index of its configuration, and when that or one of the members last changed: from then on, others count.
    configured: (Index, u64),
    /// When it was first seen as a leader that the cluster has removed.
    removed: Option<u64>,
    /// When a member last told it what it has heard of it.
    told: Option<u64>,
    /// The leader's clock jumped ahead or changed its rate, so the time that it counted is not visible.
    pub(crate) is_excused: bool,
    /// More time has passed than the leader counted: it was quiet, or its clock was set back.
    hides_time: bool,
    /// Its applier had something to do at one of its ticks.
    was_applying: bool,
    /// At each of its ticks since then, a follower had acknowledged more than its own disk had.
    outrun_since: Option<u64>,
    /// When that had last gone on for an election timeout and an eighth of the time that a command may take.
    long_outrun_at: Option<u64>,
}

impl Office {
    /// A batch of the log was synced.
    fn note_sync(&mut self, now: u64) {
        self.synced = Some(now);
    }

    /// The clock jumped ahead, or changed its rate.
    fn excuse(&mut self) {
        self.is_excused = true;
    }

    /// From now on, more time has passed than the leader counted.
    fn note_hidden_time(&mut self) {
        self.hides_time = true;
    }

    /// The boot and the time of a node's last answer.
    pub(crate) fn last_answer(&self, node: usize) -> Option<(Boot, u64)> {
        self.heard.get(node).copied().flatten()
    }

    /// The highest index that a node's last process has acknowledged.
    pub(crate) fn acknowledged(&self, node: usize) -> Index {
        self.acknowledged[node]
    }

    /// The leader handled a message.
    fn note_answer(&mut self, from: usize, now: u64, envelope: &Answer) {
        if envelope.term != self.term || !envelope.is_answer {
            return;
        }
        if let Some(heard) = self.heard.get_mut(from)
            && heard.is_none_or(|(boot, _)| boot <= envelope.boot)
        {
            let is_same = heard.replace((envelope.boot, now)).is_some_and(|(boot, _)| boot == envelope.boot);
            let before = if is_same { self.acknowledged[from] } else { Index(0) };
            self.acknowledged[from] = before.max(envelope.matched);
        }
    }

    /// A late answer of an earlier incarnation came. The leader may still count that member.
    fn note_late_answer(&mut self, now: u64, envelope: &Answer) {
        if envelope.term == self.term && envelope.is_answer {
            self.configured.1 = now;
        }
    }

    /// A node is a new member from now on, which has not answered yet.
    fn note_replaced(&mut self, node: usize, now: u64) {
        self.heard[node] = None;
        self.configured.1 = now;
    }

    /// When the leader last had answers from a majority of each half of its configuration, itself included.
    fn quorum_heard(&self, me: usize, now: u64, configuration: &Configuration, members: &[Member]) -> u64 {
        let heard = |member: Member| {
            let node = members.iter().position(|present| *present == member);
            match node.and_then(|node| Some((node, self.heard.get(node)?))) {
                Some((node, _)) if node == me => now,
                Some((_, Some((_, at)))) => *at,
                Some((_, None)) | None => 0,
            }
        };
        quorum_value(configuration, heard).max(self.had_quorum)
    }
}

/// The parts of a message that count for a leader.
struct Answer {
    term: Term,
    boot: Boot,
    /// The message proves that its sender recognises the leader.
    is_answer: bool,
    /// What it acknowledges; 0 if it is no acknowledgement.
    matched: Index,
}

impl Answer {
    fn of(envelope: &Envelope, boot: Boot) -> Answer {
        let is_answer = is_sign_of_life(&envelope.message) && envelope.to_boot == boot;
        let matched = if let Message::AppendAcknowledgement(answer) = &envelope.message {
            answer.matched
        } else {
            Index(0)
        };
        Answer { term: envelope.message.term(), boot: envelope.from_boot, is_answer, matched }
    }
}

/// Whether a message proves that its sender runs and recognises the leader.
pub(crate) fn is_sign_of_life(message: &Message) -> bool {
    message.class() == MessageClass::ReplicationAnswer
}

/// The leaderships and the disks of all processes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Offices {
    /// The visible part of its leadership, while it leads.
    nodes: ByNode<Option<Office>>,
    /// The progress of its disk with its batches.
    batches: ByNode<Batches>,
    /// The last term in which it accepted a transfer.
    handed_over_in: ByNode<Option<Term>>,
    /// How often a leader gave way because its disk or its state machine made no progress.
    stalls: u64,
}

impl Offices {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        notes: &mut Notes<'_>,
        handovers: &Handovers,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Started { node, .. } => {
                (self.nodes[node], self.batches[node], self.handed_over_in[node]) = Default::default()
            }
            Fact::Sent { node, envelope: Envelope { to, message: Message::TimeoutNow(_), .. } } => self
                .check_reason(
                    scene,
                    notes,
                    handovers,
                    node,
                    Some(*to).filter(|to| scene.is_above(*to, node)),
                )?,
            Fact::Took { from, node, envelope, result, .. } => {
                self.note_took(scene, (from, node), envelope, result.is_ok())
            }
            Fact::BatchBegun { node, .. } => self.batches[node].begin(scene.env.now),
            Fact::BatchEnded { node, is_of_log } => {
                self.batches[node].end(scene.env.now, is_of_log);
                self.nodes[node]
                    .iter_mut()
                    .filter(|_| is_of_log)
                    .for_each(|office| office.note_sync(scene.env.now));
            }
            Fact::HandsOver { node } => self.handed_over_in[node] = scene.view(node).map(|view| view.term),
            // Its time stood still.
            Fact::Woke { node } => self.nodes[node].iter_mut().for_each(Office::note_hidden_time),
            Fact::ClockSetBack { node } => self.note_set_back(scene, node),
            Fact::Excused { node } => {
                self.batches[node].excuse();
                self.nodes[node].iter_mut().for_each(Office::excuse);
            }
            Fact::Replaced { node } => {
                self.nodes.iter_mut().flatten().for_each(|office| office.note_replaced(node, scene.env.now))
            }
            Fact::RoleChanged { node, change } => self.check_office(scene, node, change.role, change.term)?,
            // The reason may be gone when the node announces that it has stepped down.
            Fact::Defers { node } => {
                self.batches[node].deferred.get_or_insert(scene.env.now);
                let standing = scene.cluster.nodes[node].running().map(|it| it.replica.raft().standing());
                if let Some(standing) = standing.filter(|it| it.role != RoleName::Leader) {
                    self.check_office(scene, node, standing.role, standing.term)?
                }
            }
            Fact::Drained { node } => self.batches[node].deferred = None,
            Fact::Ticked { node } => self.check_outstayed(scene, node)?,
            _ => {}
        }
        Ok(())
    }

    /// A leader asks its successor to campaign. If nobody asked the leader for that, and the successor has no higher priority, its state
    /// must be damaged or have kept it waiting, or its disk must have stood still for [`STALL_QUARTERS`] of its patience, or have been
    /// behind a follower's for long.
    fn check_reason(
        &mut self,
        scene: Scene<'_>,
        notes: &mut Notes<'_>,
        handovers: &Handovers,
        node: usize,
        preferred: Option<Member>,
    ) -> Result<(), Breach> {
        let (now, clock, timeout) =
            (scene.env.now, scene.env.machines[node].clock, scene.cluster.nodes[node].election_timeout);
        let Some(running) =
            scene.cluster.nodes[node].running().filter(|running| !running.replica.is_damaged())
        else {
            return Ok(());
        };
        let Some(office) = &self.nodes[node] else { return Ok(()) };
        if let Some(to) = preferred.filter(|_| scene.is_preferring()) {
            check_preferred(scene, node, to)?;
        }
        let (took, worked) =
            (self.batches[node].took, self.batches[node].since.max(office.synced.unwrap_or(0)));
        let patience = patience(clock.span(took), timeout) / 4 * STALL_QUARTERS;
        let waited = clock.span(now - worked);
        if waited + 2 >= patience {
            notes.tally(Tally::HandoversStalled);
            self.stalls += 1;
            return Ok(());
        }
        if scene.is_removed(node) || office.is_excused || handovers.under_way(node).is_some() {
            return Ok(());
        }
        // A successor has about an election timeout to catch up.
        let was_outrun = office.long_outrun_at.is_some_and(|at| clock.span(now - at) <= 2 * timeout);
        if office.was_applying || was_outrun || is_applying(scene, node) {
            self.stalls += 1;
            return Ok(());
        }
        if let Some(to) = preferred {
            return if running.lost_time { Ok(()) } else { check_preferred(scene, node, to) };
        }
        let what = format!(
            "n{} hands over in {}: its disk is at work since {waited} us ago, and the batch before took {took} us",
            node + 1,
            office.term
        );
        Err(Breach::new(FailureKind::Liveness, "gave-way", what))
    }

    /// A node handled a tick. If it leads on, it must not have a reason to step down since an election timeout.
    fn check_outstayed(&mut self, scene: Scene<'_>, node: usize) -> Result<(), Breach> {
        let (now, clock) = (scene.env.now, scene.env.machines[node].clock);
        let timeout = scene.cluster.nodes[node].election_timeout;
        let Some(running) = scene.cluster.nodes[node].running() else { return Ok(()) };
        let Some(office) = self.nodes[node].as_mut() else { return Ok(()) };
        office.was_applying |= is_applying(scene, node);
        let durable = scene.cluster.oracles.durable_end(node);
        let is_outrun = office.acknowledged.iter().any(|index| *index > durable);
        office.outrun_since = is_outrun.then(|| office.outrun_since.unwrap_or(now));
        let long = timeout + scene.env.setup.settings.proposal_timeout / 8;
        if office.outrun_since.is_some_and(|since| clock.span(now - since) > long) {
            office.long_outrun_at = Some(now);
        }
        // A quiet leader is ticked if a query waits for its state machine. Its time stands still.
        if office.is_excused || office.hides_time || running.is_quiet {
            return Ok(());
        }
        office.removed = scene.is_removed(node).then(|| office.removed.unwrap_or(now));
        let is_long = |since: u64| clock.span(now - since) > timeout + 2;
        let raft = running.replica.raft();
        office.had_quorum = office.quorum_heard(node, now, raft.configuration(), &scene.cluster.members);
        let index = raft.configurations().last().map_or(Index(0), |(index, _)| *index);
        if index != office.configured.0 {
            office.configured = (index, now);
        }
        let first = office.since + office.votes_took.min(2 * timeout);
        let heard = office.had_quorum.max(office.configured.1).max(first.min(now));
        let (rule, reason) = if is_long(heard) {
            ("outstayed", format!("no quorum answered for {} us", now - heard))
        } else if let Some(since) = office.removed.filter(|since| is_long(*since)) {
            ("removed-leader", format!("it was removed {} us ago", now - since))
        } else {
            return Ok(());
        };
        let what = format!("n{} still leads in {}, though {reason}", node + 1, office.term);
        Err(Breach::new(FailureKind::Liveness, rule, what))
    }

    /// A node's role changed. A leader that stepped down must have a reason.
    fn check_office(
        &mut self,
        scene: Scene<'_>,
        node: usize,
        role: RoleName,
        term: Term,
    ) -> Result<(), Breach> {
        let (now, nodes) = (scene.env.now, scene.cluster.nodes.len());
        let is_removed = scene.is_removed(node);
        let Some(running) = scene.cluster.nodes[node].running() else { return Ok(()) };
        let (before, batches) = (self.nodes[node].take(), self.batches[node]);
        if role == RoleName::Leader {
            let fresh = Office {
                term,
                since: now,
                had_quorum: now,
                votes_took: now - running.campaigns_since.unwrap_or(now),
                heard: vec![None; nodes],
                acknowledged: vec![Index(0); nodes],
                synced: None,
                configured: (Index(0), now),
                removed: None,
                told: None,
                is_excused: false,
                hides_time: false,
                was_applying: false,
                outrun_since: None,
                long_outrun_at: None,
            };
            self.nodes[node] = Some(before.filter(|office| office.term == term).unwrap_or(fresh));
            return Ok(());
        }
        let Some(office) = before.filter(|office| office.term == term && !office.is_excused) else {
            return Ok(());
        };
        // A late answer may tell a leader that its disk is a copy. Whether that is true is judged when it stops.
        let is_copy = office.told == Some(now) && scene.cluster.nodes[node].repeats_boots;
        if is_removed || is_copy {
            return Ok(());
        }
        let timeout = scene.cluster.nodes[node].election_timeout;
        let clock = scene.env.machines[node].clock;
        let is_recent = |at: u64, span: u64| clock.span(now - at) + 2 < span;
        let configuration =
            scene.cluster.nodes[node].running().map(|running| running.replica.raft().configuration());
        let heard = configuration
            .map_or(0, |configuration| office.quorum_heard(node, now, configuration, &scene.cluster.members));
        if !is_recent(office.synced.unwrap_or(office.since), timeout) {
            self.stalls += 1;
        }
        let patience = patience(clock.span(batches.took), timeout);
        let worked = batches.since.max(office.synced.unwrap_or(0));
        if !is_recent(heard, timeout) || !is_recent(worked, patience) {
            return Ok(());
        }
        let what = format!(
            "n{} gave way in {}: it heard a quorum {} us ago, its disk is at work since {} us ago, the batch before took {} us, \
             and an election timeout is {timeout} us",
            node + 1,
            office.term,
            now - heard,
            now - worked,
            batches.took
        );
        Err(Breach::new(FailureKind::Liveness, "gave-way", what))
    }

    /// The leadership of a node's last process.
    pub(crate) fn of(&self, node: usize) -> Option<&Office> {
        self.nodes[node].as_ref()
    }

    /// How often a leader gave way because its disk or its state machine made no progress.
    pub(crate) fn stalls(&self) -> u64 {
        self.stalls
    }

    /// A node has handled a message.
    fn note_took(&mut self, scene: Scene<'_>, (from, to): (usize, usize), envelope: &Envelope, is_ok: bool) {
        let (Some(office), Some(running)) = (&mut self.nodes[to], scene.cluster.nodes[to].running()) else {
            return;
        };
        if matches!(envelope.message, Message::RecallAnswer(_)) {
            office.told = Some(scene.env.now);
        }
        let answer = Answer::of(envelope, running.replica.raft().boot());
        if is_ok && scene.cluster.members[from] == envelope.from {
            office.note_answer(from, scene.env.now, &answer);
        } else if is_ok {
            office.note_late_answer(scene.env.now, &answer);
        }
    }

    /// The clock of a process was set back.
    fn note_set_back(&mut self, scene: Scene<'_>, node: usize) {
        let Some(running) = scene.cluster.nodes[node].running() else { return };
        self.nodes[node].iter_mut().for_each(Office::note_hidden_time);
        self.batches[node].excuse();
        if self.handed_over_in[node] == Some(running.replica.raft().term()) {
            // A transfer that seems to be over may still be under way by the node's own time.
            self.nodes[node].iter_mut().for_each(Office::excuse);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_may_have_waited_behind_a_seal_began_with_it() {
        let mut batches = Batches::default();
        batches.begin(100);
        batches.end(130, true);
        batches.begin(130);
        assert_eq!((batches.since, batches.took), (130, 30));
        batches.end(140, false);
        assert_eq!(batches.took, 10, "a shorter one says no more than the core knows");
        batches.begin(140);
        assert_eq!(batches.since, 130);
        batches.end(190, true);
        assert_eq!(batches.took, 50);
        batches.begin(500);
        batches.excuse();
        batches.end(900, true);
        assert_eq!(batches.took, 0, "nobody knows how long its clock counted");
    }
}
