//! Follows a node that runs on an old copy of its disk, and tells the oracles what it can know.
//!
//! The other members remember what the node has promised, and it must not promise anything before it has asked them. If one of them
//! has heard more, the node marks its disk, and starts again like a node with a damaged disk.
//!
//! Nobody can notice what only nodes know that are down or cut off. Such a node goes on, and from its first promise the run has an
//! [exemption](crate::exemptions). But if a member that has heard more has answered, a stop is due. And a node whose own store shows the
//! loss gets no exemption, and neither does one whose host sees that its files are copies. A disk that loses the end of its log without a trace is an old copy too.

use raft_core::message::{Envelope, Message, Recall};
use raft_core::replica::store::Misfit;
use raft_core::{Boot, Configuration, Index, LogId, Nonce, Raft, Restored, Term};
use raft_sim_oracles::failure::{Breach, blame};

use super::Audit;
use crate::acts;
use crate::cluster::ByNode;
use crate::counts::Counter;
use crate::exemptions::Exemption;
use crate::marks::Situation;
use crate::rules::fact::{Fact, OldDisk};

const DETECTED: Counter = "set-backs that the node noticed";

/// A node that runs on an old copy of its disk, until it has noticed.
#[derive(Clone, Debug, Default)]
struct SetBack {
    /// The nodes that have told it what they have heard, as bits.
    told: u16,
    /// The nodes that have heard a promise of it since, as bits.
    promised: u16,
    /// The last of these, and the event in which it did.
    first_promise: (usize, u64),
    /// The nodes that have sent it what they had heard, at the latest in the event of that promise. It may have been lost.
    warned: u16,
    /// The nodes that it has asked.
    asked: u16,
    /// The term in which its process started, and the last end of its log in that term.
    start: LogId,
    /// The members on the old disk.
    members: Option<Configuration>,
    goes_on: bool,
    /// Its process has a store with entries that the log lacks.
    is_shown: bool,
    /// Its disk has lost the end of the log, and was not replaced.
    is_shortened: bool,
    /// It has kept its disk, and another process runs on a copy.
    is_cloned: bool,
    /// Its host sees that the files are copies.
    is_file_copy: bool,
}

/// A clone that has said hello.
#[derive(Clone, Debug)]
struct Twin {
    node: usize,
    boot: Boot,
    nonce: Nonce,
    /// The nodes that heard of this boot number, each with the generation of its process; and whether the clone was the first.
    heard_by: Vec<(usize, u32, bool)>,
}

/// The disks that were set back or cloned.
#[derive(Clone, Debug, Default)]
pub(super) struct Rollbacks {
    /// It runs on an old copy of its disk, and has not noticed.
    nodes: ByNode<Option<SetBack>>,
    /// The generation of its first process after the last rollback.
    rolled_back: ByNode<u32>,
    /// Its disk has lost the end of the log, and no process has started since.
    shortened: ByNode<bool>,
    /// Clones of nodes, each the last one of its node.
    twins: Vec<Twin>,
    /// The term in which it was last elected, and the index of the base of its log at that time.
    pub(super) elected_with: ByNode<LogId>,
}

impl Rollbacks {
    /// Whether a node runs on an old copy of its disk, and has not noticed.
    pub(super) fn is_unnoticed(&self, node: usize) -> bool {
        self.nodes[node].is_some()
    }

    /// The members on the old disk of such a node.
    pub(super) fn old_members(&self, node: usize) -> Option<&Configuration> {
        self.nodes[node].as_ref()?.members.as_ref()
    }

    /// A node has noticed, or its disk is whole by definition. Returns whether it ran on an old copy until now.
    fn end(&mut self, node: usize) -> bool {
        self.nodes[node].take().is_some()
    }

    /// Whether a node has gone on after a rollback. What it promises now must not hide what it has promised before.
    pub(super) fn goes_on(&self, node: usize) -> bool {
        self.nodes[node].as_ref().is_some_and(|set_back| set_back.goes_on)
    }
}

impl Audit<'_, '_> {
    /// What the oracles and the rules must know before they see this fact.
    #[inline(always)]
    pub(super) fn explain_rollbacks(&mut self, fact: Fact<'_>) -> Result<(), Breach> {
        match fact {
            Fact::RolledBack { node, old } => self.note_rollback(node, old),
            Fact::Shortened { node } => self.rollbacks.shortened[node] = true,
            Fact::Starts { node } => self.note_shortened(node),
            Fact::Opened { node, .. } => self.note_shown_loss(node),
            Fact::Sent { node, envelope } => {
                self.note_telling(node, envelope);
                if self.rollbacks.is_unnoticed(node) {
                    self.check_going_on(node, envelope)?;
                }
            }
            Fact::Received { packet, envelope, .. } => self.note_late_promise(packet, &envelope.message),
            Fact::Took { from, node, envelope, result: Ok(()), .. } if self.env.has_set_backs => {
                self.note_promise((from, node), envelope)
            }
            _ => {}
        }
        Ok(())
    }

    /// What follows from a fact that has broken no rule.
    #[inline(always)]
    pub(super) fn follow_rollbacks(&mut self, fact: Fact<'_>) {
        match fact {
            Fact::Arrives { from, node, envelope } => {
                self.note_hello(from, node, envelope);
                self.note_told((from, node), envelope);
            }
            // A crash may come before a node that was set back could stop.
            Fact::Recovered { node, restored, .. } if restored.hard_state().abstaining => {
                self.env.counts.sometimes(DETECTED, self.rollbacks.end(node))
            }
            Fact::Recovered { node, restored, .. } => self.note_old_start(node, restored),
            Fact::Stopped { node, .. } => {
                self.env.counts.sometimes(DETECTED, self.rollbacks.end(node));
                self.watch.ended(Situation::SetBack, node);
            }
            Fact::Founds { node, .. } => _ = self.rollbacks.end(node),
            Fact::Replaced { node } => {
                (self.rollbacks.nodes[node], self.rollbacks.shortened[node]) = (None, false)
            }
            _ => {}
        }
    }

    /// The disk of a node that is down was set back or cloned.
    fn note_rollback(&mut self, node: usize, old: OldDisk) {
        self.rollbacks.rolled_back[node] = self.env.machines[node].generation;
        self.cluster.oracles.set_back(node);
        let one = &mut self.cluster.nodes[node];
        match old {
            OldDisk::Cloned(hello) => {
                let twins = &mut self.rollbacks.twins;
                twins.retain(|twin| twin.node != node);
                twins.extend(hello.map(|(boot, nonce)| Twin { node, boot, nonce, heard_by: Vec::new() }));
            }
            OldDisk::Restored { is_damaged, is_file_copy } => {
                (one.rot_unread, one.has_copied_files) = (is_damaged, is_file_copy);
                if is_damaged {
                    self.cluster.oracles.rotted(node);
                }
            }
        }
        // A store that was repaired to fit one old directory may be behind the next one.
        one.has_lost_store |= one.repeats_boots;
        (one.damaged, one.was_set_back, one.repeats_boots) = (true, true, true);
        one.has_lost_log = true;
        let is_cloned = matches!(old, OldDisk::Cloned(_));
        let is_file_copy = matches!(old, OldDisk::Restored { is_file_copy: true, .. });
        self.rollbacks.nodes[node] = Some(SetBack { is_cloned, is_file_copy, ..SetBack::default() });
        self.note_quorum();
        self.watch.overlaps.begin(Situation::SetBack, node);
    }

    /// A process is about to read its disk.
    fn note_shortened(&mut self, node: usize) {
        if std::mem::take(&mut self.rollbacks.shortened[node]) {
            self.note_rollback(node, OldDisk::Restored { is_damaged: true, is_file_copy: false });
            self.rollbacks.nodes[node].iter_mut().for_each(|set_back| set_back.is_shortened = true);
        }
    }

    /// A process has opened its store, which may have entries that its log lacks.
    fn note_shown_loss(&mut self, node: usize) {
        let one = &self.cluster.nodes[node];
        let misfit = one.running().and_then(|running| running.replica.misfit());
        if !one.has_lost_log || !matches!(misfit, Some(Misfit::Ahead { .. })) {
            return;
        }
        self.env.counts.hit("starts with a state on disk that was ahead of the log");
        self.rollbacks.nodes[node].iter_mut().for_each(|set_back| set_back.is_shown = true);
        self.cluster.nodes[node].damaged = true;
        self.note_quorum();
    }

    /// A process starts from this disk, which may be an old one.
    fn note_old_start(&mut self, node: usize, restored: &Restored) {
        let Some(set_back) = &mut self.rollbacks.nodes[node] else { return };
        set_back.start = LogId { term: restored.hard_state().term, index: restored.last().index };
        (set_back.is_shown, set_back.asked) = (false, 0);
        set_back.members.get_or_insert_with(|| restored.configuration().clone());
        // A sole voter needs nobody, and sends nothing that would show that it goes on.
        if restored.configuration().voters.iter().eq([self.cluster.members[node]]) {
            set_back.is_file_copy = false;
            self.go_on(node);
            self.excuse_loss(node);
        } else if set_back.is_file_copy && restored.hard_state().copied {
            // It counts as damaged until it has been repaired, and all rules apply.
            self.env.counts.sometimes(DETECTED, self.rollbacks.end(node));
            self.watch.ended(Situation::SetBack, node);
        }
    }

    /// A node has taken a message. One of a leader says that the leader's disk has the committed entries.
    fn note_promise(&mut self, (from, to): (usize, usize), envelope: &Envelope) {
        let is_present = self.cluster.members[from] == envelope.from && !self.scene().is_foreign(envelope);
        if !is_present || envelope.message.promised_term().is_none() {
            return;
        }
        if let Some(set_back) = &mut self.rollbacks.nodes[from] {
            if set_back.promised >> to & 1 == 0 {
                set_back.first_promise = (to, self.env.events);
            }
            set_back.promised |= 1 << to;
        }
        let Some(raft) = self.cluster.raft(to) else { return };
        let Some((term, commit)) = commit_index(&envelope.message).filter(|(term, _)| *term == raft.term())
        else {
            return;
        };
        let is_followed = raft.leader() == Some(self.cluster.members[from])
            && raft.configuration().names(self.cluster.members[from]);
        let is_own = raft.id_at(commit).is_some_and(|entry| entry.term == term);
        let is_promise = is_followed && is_own;
        self.update_view(to);
        if is_promise && self.scene().commit_of(to) >= commit && !self.rollbacks.goes_on(from) {
            let (follower, leader) = (self.cluster.members[to], self.cluster.members[from]);
            self.cluster.oracles.took(follower, leader, LogId { term, index: commit });
        }
    }

    /// A message arrives. If a rollback of its sender came in between, that node can't know of its promise.
    fn note_late_promise(&mut self, packet: u32, message: &Message) {
        let packet = self.env.network.packet(packet);
        let (from, generation) = (usize::from(packet.from), packet.generation);
        if generation < self.rollbacks.rolled_back[from] && message.promised_term().is_some() {
            self.env.counts.hit("promises that arrived after a rollback of their sender");
            self.excuse_all(self.exemption_of(from));
        }
    }

    /// A node sends a message, which may say what it has heard of another one.
    #[inline]
    fn note_telling(&mut self, node: usize, envelope: &Envelope) {
        if let Message::RecallAnswer(_) = envelope.message
            && let Some(to) = self.cluster.members.iter().position(|member| *member == envelope.to)
            && let Some(set_back) = &mut self.rollbacks.nodes[to]
            && (set_back.promised >> node & 1 == 0 || set_back.first_promise == (node, self.env.events))
        {
            set_back.warned |= 1 << node;
        }
    }

    /// A node that runs on an old copy of its disk sends or receives.
    fn note_end_of_log(&mut self, node: usize) {
        if let Some(set_back) = &mut self.rollbacks.nodes[node]
            && let Some(raft) = self.cluster.nodes[node].running().map(|running| running.replica.raft())
            && raft.term() == set_back.start.term
        {
            set_back.start.index = raft.status().last.index;
        }
    }

    /// A member tells a node what it has heard of it.
    fn note_told(&mut self, (from, to): (usize, usize), envelope: &Envelope) {
        self.note_end_of_log(to);
        let Message::RecallAnswer(answer) = &envelope.message else { return };
        let Some(boot) = self.cluster.raft(to).map(Raft::boot) else { return };
        if !self.cluster.oracles.is_answer_to(to, answer.nonce) || envelope.to_boot != boot {
            return; // An earlier start had asked.
        }
        let Some(set_back) = &mut self.rollbacks.nodes[to] else { return };
        let has = |set: u16| set >> from & 1 == 1;
        // A new promise replaces the old ones at the member that hears it. So that one must say first what it has heard.
        let is_awaited = set_back.goes_on && has(set_back.asked & !set_back.told) && !self.env.has_changes;
        let is_due = is_awaited && (!has(set_back.warned) || answer.heard.boot < boot);
        let is_forgotten = has(set_back.promised) && !is_due;
        set_back.told |= 1 << from;
        // Nobody remembers what a member promised that is removed.
        if !answer.configuration.names(self.cluster.members[to]) || is_forgotten {
            return;
        }
        if set_back.goes_on {
            return self.cluster.oracles.told_late(to, from, set_back.start);
        }
        let has_heard_twin = self.has_heard_twin(from, to);
        self.cluster.oracles.told(to, from, has_heard_twin);
        if answer.nonce != Nonce(0) && !self.rules.promises.has_waited(self.scene(), to) {
            self.cluster.oracles.named(to, &answer.configuration);
        }
    }

    /// A node sends a message. If its disk was set back, anything but the rollback check shows that it goes on.
    fn check_going_on(&mut self, node: usize, envelope: &Envelope) -> Result<(), Breach> {
        let message = &envelope.message;
        let Some(set_back) = &mut self.rollbacks.nodes[node] else { return Ok(()) };
        if set_back.is_shown {
            // From here on its disk says that it abstains, or the log is whole again.
            if let Message::AppendAcknowledgement(_) = message {
                self.rollbacks.end(node);
                self.watch.ended(Situation::SetBack, node);
                self.env.counts.hit(DETECTED);
            }
            return Ok(());
        }
        if let Message::Recall(_) = message {
            let to = self.cluster.members.iter().position(|member| *member == envelope.to);
            set_back.asked |= to.map_or(0, |to| 1 << to);
        }
        self.note_end_of_log(node);
        self.check(Fact::SentAfterRollback { node, message })?;
        // A command is forwarded again whatever its node has learned meanwhile, and that promises nothing.
        let is_forward = matches!(message, Message::Forward(_));
        if is_forward
            || matches!(
                message,
                Message::Recall(_)
                    | Message::RecallAnswer(_)
                    | Message::StateDigest(_)
                    | Message::DigestRequest(_)
            )
        {
            return Ok(());
        }
        self.cluster.oracles.goes_on(node).map_err(blame(node, || acts::sent(envelope)))?;
        self.go_on(node);
        if !matches!(message, Message::PreVote(_)) {
            self.excuse_loss(node);
        }
        Ok(())
    }

    /// Others may rely on a node that runs on an old copy of its disk.
    fn excuse_loss(&mut self, node: usize) {
        if self.rollbacks.nodes[node]
            .as_ref()
            .is_some_and(|set_back| !set_back.is_cloned && !set_back.is_file_copy)
        {
            self.excuse_all(self.exemption_of(node));
        }
    }

    fn exemption_of(&self, node: usize) -> Exemption {
        let is_shortened = self.rollbacks.nodes[node].as_ref().is_some_and(|set_back| set_back.is_shortened);
        if is_shortened { Exemption::SilentLoss } else { Exemption::UnnoticedRollback }
    }

    fn go_on(&mut self, node: usize) {
        let others = self.cluster.members_of(self.env.all()) & !(1 << node);
        let Some(set_back) = self.rollbacks.nodes[node].as_mut().filter(|set_back| !set_back.goes_on) else {
            return;
        };
        set_back.goes_on = true;
        let is_told = others & !set_back.told == 0;
        self.env.counts.hit(if is_told {
            "set-backs after which every other member had heard nothing more"
        } else {
            "set-backs that those who answered could not notice"
        });
        self.cluster.nodes[node].damaged = self.cluster.nodes[node].rot_unread; // It votes like any other.
        self.watch.ended(Situation::SetBack, node);
    }

    /// A node hears a start of another one. It remembers the first start with a boot number.
    fn note_hello(&mut self, from: usize, to: usize, envelope: &Envelope) {
        let Message::Recall(Recall { nonce, .. }) = envelope.message else { return };
        let is_named = self.cluster.raft(to).is_some_and(|raft| raft.configuration().names(envelope.from));
        let generation = self.env.machines[to].generation;
        let is_new = |twin: &&mut Twin| {
            (twin.node, twin.boot) == (from, envelope.from_boot)
                && !twin.heard_by.iter().any(|(by, of, _)| (*by, *of) == (to, generation))
        };
        if let Some(twin) = self.rollbacks.twins.iter_mut().find(is_new) {
            twin.heard_by.push((to, generation, is_named && nonce == twin.nonce));
        }
    }

    /// Whether a node that answers another one has heard its clone first. A member that was removed and added again is forgotten, so nothing
    /// is expected where the members change.
    fn has_heard_twin(&self, by: usize, of: usize) -> bool {
        if self.env.has_changes {
            return false;
        }
        let boot = self.cluster.raft(of).map(Raft::boot);
        let heard = (by, self.env.machines[by].generation, true);
        self.rollbacks
            .twins
            .iter()
            .any(|twin| twin.node == of && Some(twin.boot) == boot && twin.heard_by.contains(&heard))
    }
}

/// The term and the commit index that a leader tells.
fn commit_index(message: &Message) -> Option<(Term, Index)> {
    if let Message::Append(append) = message {
        return Some((append.term, append.commit));
    }
    let (Message::Heartbeat(heartbeat) | Message::Quiesce(heartbeat)) = message else { return None };
    Some((heartbeat.term, heartbeat.commit))
}
