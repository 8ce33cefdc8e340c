//! Nodes whose whole disk is set back to an older state, as by a restored backup or a virtual machine's snapshot.
//!
//! The other members remember what the node has promised, and it must not promise anything before it has asked them. If one of them
//! has heard more, the node marks its disk, and starts again like a node with a damaged disk.
//!
//! Nobody can notice what only nodes know that are down or cut off. Such a node goes on, and so does the run, under an
//! [exemption](crate::exemptions). But if a member that has heard more has answered, a stop is due.

use raft_core::message::{Envelope, Message, VoteDecision};
use raft_core::{FeatureLevel, LogId, Member, Nonce, Restored, Term};

use super::{Cue, twin};
use crate::cluster::ByNode;
use crate::counts::{Effect, Tally};
use crate::disk::VirtualDisk;
use crate::env::{Crash, Event};
use crate::exemptions::Exemption;
use crate::failure::{Breach, blame};
use crate::marks::Situation;
use crate::replicas::Host;
use crate::rules::fact::Fact;
use crate::schedule::{FaultKind, Target};

/// One disk of so many is cloned, and not set back.
const CLONED: u64 = 4;

/// A copy of a node's disk.
#[derive(Clone, Debug)]
struct Copy {
    fault: u32,
    node: usize,
    member: Member,
    disk: VirtualDisk,
    is_damaged: bool,
}

/// A node that runs on an old copy of its disk, until it has noticed.
#[derive(Clone, Debug, Default)]
struct SetBack {
    /// The nodes that have told it what they have heard, as bits.
    told: u16,
    /// The nodes that have heard a promise of it since, as bits.
    promised: u16,
    /// The term in which its process started.
    term: Term,
    goes_on: bool,
    /// It has kept its disk, and another process runs on a copy.
    is_cloned: bool,
}

/// The disks that are set back, or will be.
#[derive(Clone, Debug, Default)]
pub(crate) struct SetBacks {
    /// Copies of disks, which replace the disks later.
    copies: Vec<Copy>,
    /// It runs on an old copy of its disk, and has not noticed.
    nodes: ByNode<Option<SetBack>>,
    /// The generation of its first process after the last rollback.
    rolled_back: ByNode<u32>,
}

impl SetBacks {
    /// Whether a node runs on an old copy of its disk, and has not noticed.
    pub(crate) fn is_unnoticed(&self, node: usize) -> bool {
        self.nodes[node].is_some()
    }

    /// A node has noticed, or its disk is whole by definition. Returns whether it ran on an old copy until now.
    pub(crate) fn end(&mut self, node: usize) -> bool {
        self.nodes[node].take().is_some()
    }

    /// No copy that was made so far replaces a disk.
    pub(super) fn drop_copies(&mut self) {
        self.copies.clear();
    }
}

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    match cue {
        Cue::Begins { what: FaultKind::SetBack(target), number, until, .. } => {
            copy_disks(host, number, *target, until)
        }
        Cue::Due(Event::FaultEnds { fault }) => set_disks_back(host, fault)?,
        Cue::Arrives { from, to, envelope } => note_told(host, (from, to), envelope),
        _ => {}
    }
    Ok(())
}

/// Copies the disks of these nodes. The copies replace the disks when the fault ends.
fn copy_disks(host: &mut Host<'_, '_>, fault: u32, target: Target, until: u64) {
    for node in host.targets(target) {
        if !host.scene().may_damage(node) {
            host.env.counts.add(Effect::SetBacksSkipped);
            continue;
        }
        let (member, disk) = (host.cluster.members[node], host.env.machines[node].disk.clone());
        host.faults.set_back.copies.push(Copy {
            fault,
            node,
            member,
            disk,
            is_damaged: host.cluster.nodes[node].damaged,
        });
    }
    host.env.plan(until, Event::FaultEnds { fault });
}

/// The copies of this fault replace the disks of their nodes, unless the others could not do without those.
fn set_disks_back(host: &mut Host<'_, '_>, fault: u32) -> Result<(), Breach> {
    let (ours, others) = std::mem::take(&mut host.faults.set_back.copies)
        .into_iter()
        .partition(|copy: &Copy| copy.fault == fault);
    host.faults.set_back.copies = others;
    let ours: Vec<Copy> = ours;
    for Copy { node, member, disk, is_damaged, .. } in ours {
        let one = &host.env.machines[node];
        let is_same = host.cluster.members[node] == member;
        let is_spared =
            host.scene().may_damage(node) && host.scene().may_strike(node, VoteDecision::GrantedUnchecked);
        if host.env.is_closing() || !is_same || !is_spared || one.condition.abandoned {
            host.env.counts.add(Effect::SetBacksSkipped);
            continue;
        }
        host.crash(node, Crash::Kill { down: None })?;
        host.faults.set_back.rolled_back[node] = host.env.machines[node].generation;
        // Mostly, copying a disk takes longer than any datagram.
        if !host.scene().is_reckless() {
            host.env.network.silence(node);
        }
        let is_cloned =
            host.env.choices.below(host.env.fault_stream, CLONED) == 0 && !host.cluster.nodes[node].damaged;
        host.env.trace(Some(node), if is_cloned { "cloned" } else { "set back" }, String::new);
        host.env.counts.add(Effect::SetBacks);
        host.env.counts.tally_many(Tally::DamagedSetBack, host.cluster.nodes[node].damaged.into());
        host.cluster.oracles.set_back(node);
        if is_cloned {
            twin::start_twin(host, node)?;
        } else {
            (host.env.machines[node].disk, host.cluster.nodes[node].rot_unread) = (disk, is_damaged);
            if is_damaged {
                host.env.counts.tally(Tally::DamagedBackups);
                host.cluster.oracles.rotted(node);
            }
        }
        (host.cluster.nodes[node].damaged, host.cluster.nodes[node].was_set_back) = (true, true);
        host.cluster.nodes[node].repeats_boots = true;
        host.faults.set_back.nodes[node] = Some(SetBack { is_cloned, ..SetBack::default() });
        host.note_quorum();
        host.watch.overlaps.begin(Situation::SetBack, node);
    }
    Ok(())
}

/// A process starts from this disk, which may be an old one.
pub(in crate::replicas) fn note_old_start(host: &mut Host<'_, '_>, node: usize, restored: &Restored) {
    let Some(set_back) = &mut host.faults.set_back.nodes[node] else { return };
    set_back.term = restored.hard_state().term;
    // A sole voter needs nobody, and sends nothing that would show that it goes on.
    if restored.configuration().voters.iter().eq([host.cluster.members[node]]) {
        go_on(host, node);
    }
}

/// A node has taken a message. One of a leader says that the leader's disk has the committed entries.
pub(in crate::replicas) fn note_promise(
    host: &mut Host<'_, '_>,
    (from, to): (usize, usize),
    message: Option<(Term, raft_core::Index)>,
) {
    if let Some(set_back) = &mut host.faults.set_back.nodes[from] {
        set_back.promised |= 1 << to;
    }
    let Some(raft) = host.cluster.nodes[to].running().map(|running| running.replica.raft()) else {
        return;
    };
    let Some((term, commit)) = message.filter(|(term, _)| *term == raft.term()) else { return };
    let is_followed = raft.leader() == Some(host.cluster.members[from])
        && raft.configuration().names(host.cluster.members[from]);
    let is_own = raft.id_at(commit).is_some_and(|entry| entry.term == term);
    let is_promise = is_followed && is_own && raft.feature_level() >= FeatureLevel::DURABLE_COMMITS;
    host.update_view(to);
    if is_promise && host.scene().commit_of(to) >= commit {
        host.cluster.oracles.took(
            host.cluster.members[to],
            host.cluster.members[from],
            LogId { term, index: commit },
        );
    }
}

/// A message of a node's process with this generation arrives. If a rollback came in between, the node can't know of its promise.
pub(in crate::replicas) fn note_late_promise(
    host: &mut Host<'_, '_>,
    from: usize,
    generation: u32,
    message: &Message,
) {
    if generation < host.faults.set_back.rolled_back[from] && message.promised_term().is_some() {
        host.env.counts.tally(Tally::LatePromises);
        host.excuse_all(Exemption::UnnoticedRollback);
    }
}

/// A member tells a node what it has heard of it.
fn note_told(host: &mut Host<'_, '_>, (from, to): (usize, usize), envelope: &Envelope) {
    let Message::RecallAnswer(answer) = &envelope.message else { return };
    let Some(running) = host.cluster.nodes[to].running() else { return };
    let (boot, last) = (running.replica.raft().boot(), host.scene().end_of(to));
    if !host.cluster.oracles.is_answer_to(to, answer.nonce) || envelope.to_boot != boot {
        return; // An earlier start had asked.
    }
    let Some(set_back) = &mut host.faults.set_back.nodes[to] else { return };
    set_back.told |= 1 << from;
    // Nobody remembers what a member promised that is removed.
    if !answer.configuration.names(host.cluster.members[to]) || set_back.promised >> from & 1 == 1 {
        return;
    }
    if set_back.goes_on {
        return host.cluster.oracles.told_late(to, from, LogId { term: set_back.term, index: last });
    }
    let has_heard_twin = twin::has_heard_twin(host, from, to);
    host.cluster.oracles.told(to, from, has_heard_twin);
    if answer.nonce != Nonce(0) && !host.rules.promises.has_waited(host.scene(), to) {
        host.cluster.oracles.named(to, &answer.configuration);
    }
}

/// A node sends a message. If its disk was set back, anything but the rollback check shows that it goes on.
pub(in crate::replicas) fn check_going_on(
    host: &mut Host<'_, '_>,
    node: usize,
    message: &Message,
) -> Result<(), Breach> {
    if host.faults.set_back.nodes[node].is_none() {
        return Ok(());
    }
    host.check(Fact::SentAfterRollback { node, message })?;
    if matches!(message, Message::Recall(_) | Message::RecallAnswer(_) | Message::StateDigest(_)) {
        return Ok(());
    }
    host.cluster.oracles.goes_on(node).map_err(blame(node))?;
    go_on(host, node);
    Ok(())
}

fn go_on(host: &mut Host<'_, '_>, node: usize) {
    let others = host.cluster.members_of(host.env.all()) & !(1 << node);
    let Some(set_back) = host.faults.set_back.nodes[node].as_mut().filter(|set_back| !set_back.goes_on)
    else {
        return;
    };
    set_back.goes_on = true;
    let (is_told, is_cloned) = (others & !set_back.told == 0, set_back.is_cloned);
    host.env.counts.add(if is_told { Effect::SetBacksWithoutLoss } else { Effect::SetBacksUnnoticed });
    host.cluster.nodes[node].damaged = false; // It votes like any other.
    host.watch.ended(Situation::SetBack, node);
    if !is_cloned {
        host.excuse_all(Exemption::UnnoticedRollback);
    }
}
