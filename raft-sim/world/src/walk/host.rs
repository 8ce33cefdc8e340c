//! The machines of a walk. Each runs the node that raft-net ships, and reports to the rules what that node does.
//!
//! This file hands each input to its node. `actions.rs` performs what the node then asks for, `jobs.rs` stands for the threads of a
//! real host, and `lifecycle.rs` starts and ends processes.

mod actions;
mod jobs;
mod lifecycle;

use raft_core::journal;
use raft_core::message::Envelope;
use raft_core::replica::StopReason;
use raft_core::replica::erased::{AnyApplier, Erased};
use raft_core::replica::recording::Recorder;
use raft_core::{
    ClusterId, Config, Configuration, Identity, Incarnation, Index, Instant, Loaded, LogId, Member, NodeId,
    Raft, Status, Term,
};
use raft_node::Node;
use raft_sim_oracles::oracle::Oracles;

use super::application::Application;
use super::audits::Audit;
use super::calls::Operations;
use super::inputs::{Input, Inputs};
use super::ledger::Store;
use super::log::Log;
use super::oracles::Watch;
use super::recordings::Recordings;
use super::reflexes::Reflexes;
use super::rules::{Rules, Verdict, broken, limits};
use super::scenarios::Embedded;
use super::settings::{ProcessSettings, Settings};
use super::timing::Load;
use crate::dice::Dice;
use crate::disk::VirtualDisk;
use crate::disk_ops::perform;
use crate::store::Disk;

pub(super) struct Cluster<'l> {
    pub(super) settings: Settings,
    pub(super) nodes: Vec<Machine>,
    pub(super) inputs: Inputs,
    pub(super) rules: Rules,
    pub(super) oracles: Watch,
    pub(super) dice: Dice,
    pub(super) reflexes: Reflexes,
    pub(super) load: Option<Load>,
    /// The program of a machine that runs no node.
    pub(super) embedded: Option<Box<Embedded>>,
    /// The moves that floods have made, and the operations of an application.
    pub(super) flooded: u64,
    /// The kinds of batch whose crash points were tried, each as a hash.
    pub(super) audited_batches: Vec<u64>,
    /// A user's state machine and clients. Without them, the nodes run the ledger.
    pub(super) application: Option<&'l mut dyn Application>,
    pub(super) operations: Operations,
    pub(super) log: &'l mut Log,
}

pub(super) struct Machine {
    pub(super) member: Member,
    pub(super) disk: VirtualDisk,
    pub(super) space: FreeSpace,
    /// The store of the ledger, as the last process has left it.
    pub(super) store: Option<Store>,
    /// The files of an application's store.
    pub(super) store_disk: Disk,
    /// An earlier disk and store, while a rollback to them would be noticed.
    pub(super) copy: Option<Box<(VirtualDisk, Option<Store>)>>,
    /// How far its clock is ahead.
    pub(super) clock: u64,
    /// Its files were copied from another disk, and no process has noticed that yet.
    pub(super) has_copied_files: bool,
    /// Why a process has last stopped by itself.
    pub(super) last_stop: Option<StopReason>,
    pub(super) process: Option<Box<Process>>,
}

/// How much space other programs leave on a disk. A restart does not change that.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FreeSpace {
    Ample,
    /// Less than the node's reserve is free.
    Low,
    /// No snapshot fits, and the node takes no entries. Its own batches still succeed, as if the last segment held them.
    Full,
}

pub(super) struct Process {
    pub(super) node: Node,
    pub(super) applier: AnyApplier,
    /// The settings with which it has started.
    pub(super) settings: ProcessSettings,
    /// The settings that its core has now.
    pub(super) config: Config,
    /// The same with the widest limits that it has had.
    pub(super) widest: Config,
    /// Some node has had other limits since this process started.
    pub(super) has_met_other_limits: bool,
    /// An operation of its next batch fails, or its next read.
    pub(super) fails_write: bool,
    pub(super) fails_read: bool,
    /// The end of the snapshot with which it has started.
    pub(super) started_from: Index,
    /// The end of the last snapshot of a leader that has replaced its state.
    pub(super) copied_through: Option<Index>,
    /// Whether a tick, or a poll, is among the pending inputs.
    pub(super) awaits_tick: bool,
    pub(super) awaits_poll: bool,
    /// What its clock showed at its last tick.
    pub(super) ticked_at: Instant,
    /// The batch that the disk is writing: a number that no other batch has, and the time at which it began.
    pub(super) batch: Option<(u64, u64)>,
    /// Its applier has read a snapshot, and its replica does not know yet.
    pub(super) has_restored: bool,
    /// Its last snapshot found no space.
    pub(super) has_put_off: bool,
    /// Its own disk, or those of its voters, have been short of space at some time.
    pub(super) was_short_of_space: bool,
    /// It was asked to shut down, and gets no further requests.
    pub(super) is_shutting_down: bool,
    /// The most sessions that its state has had.
    pub(super) most_sessions: u64,
    pub(super) audit: Audit,
    pub(super) recordings: Option<Recordings>,
    pub(super) wants_new_recording: bool,
    /// Its state has changed in a way that no recording has.
    pub(super) was_damaged: bool,
}

impl Machine {
    /// A member that joins has an empty founding configuration.
    pub(super) fn new(member: Member, founding: &Configuration, settings: &Settings) -> Machine {
        let mut disk = VirtualDisk::default();
        let identity = Identity { cluster: ClusterId(1), epoch: settings.epoch, member };
        for op in journal::initialise(identity, founding) {
            perform(&mut disk, &op).expect("a fresh disk takes what initialising asks for");
        }
        Machine {
            member,
            disk,
            space: FreeSpace::Ample,
            store: settings.store.clone(),
            store_disk: Disk::default(),
            copy: None,
            clock: 1 << 48,
            has_copied_files: false,
            last_stop: None,
            process: None,
        }
    }
}

/// The member that first runs on a machine.
pub(super) fn member(node: usize) -> Member {
    Member { id: NodeId(node as u64 + 1), incarnation: Incarnation(1) }
}

pub(super) fn place_of(member: Member) -> usize {
    member.id.0 as usize - 1
}

/// The sum of the indexes through which a leader takes its followers' logs for equal to its own.
fn matched_sum(raft: &Raft) -> u128 {
    raft.progress().iter().map(|peer| u128::from(peer.matched.0)).sum()
}

/// The parts of a status that a message can change, and that the mere passing of time does not.
pub(super) fn promises_in(status: &Status) -> (Term, Option<Member>, LogId, Index) {
    (status.term, status.vote, status.last, status.commit)
}

impl<'l> Cluster<'l> {
    /// `dice` have drawn the settings, and decide all that happens before the first step.
    pub(super) fn new(
        settings: Settings,
        mut dice: Dice,
        application: Option<&'l mut dyn Application>,
        log: &'l mut Log,
    ) -> Cluster<'l> {
        let mut inputs = Inputs::new(&settings);
        let founders = settings.voters + settings.learners;
        let mut founding = Configuration::of_voters((0..settings.voters).map(member));
        founding.learners = (settings.voters..founders).map(member).collect();
        founding.feature_level = settings.level;
        let (mut nodes, none) = (Vec::new(), Configuration::default());
        for node in 0..settings.machines {
            nodes.push(Machine::new(
                member(node),
                if node < founders { &founding } else { &none },
                &settings,
            ));
            inputs.add(node, Input::Start, &mut dice);
        }
        let members: Vec<Member> = nodes.iter().map(|node| node.member).collect();
        let mut oracles = Watch(settings.has_oracles.then(|| Box::new(Oracles::new(&founding, &members))));
        // With mixed settings, the limit is that of the leader that has opened the last session.
        if !settings.is_mixed {
            oracles.tell(|oracles| oracles.limit_sessions(settings.replica.sessions_max as u64));
        }
        Cluster {
            oracles,
            rules: Rules::new((LogId::default(), founding), &settings.ledger, &settings),
            settings,
            nodes,
            inputs,
            dice,
            reflexes: Reflexes::new(),
            load: None,
            embedded: None,
            flooded: 0,
            audited_batches: Vec::new(),
            application,
            operations: Operations::default(),
            log,
        }
    }

    /// Whether the checks run that concern only this library, and that cost much time.
    pub(super) fn is_audited(&self) -> bool {
        self.application.is_none()
    }

    /// What the clock of a machine shows.
    pub(super) fn reading(&self, node: usize) -> Instant {
        Instant(self.elapsed(node) + self.nodes[node].clock)
    }

    /// The time that the clock of a machine has counted, whether or not it was set back. A node's timeouts are judged by it.
    pub(super) fn elapsed(&self, node: usize) -> u64 {
        self.settings.drift.local(node, self.log.now)
    }

    pub(super) fn replica(&self, node: usize) -> Option<&Recorder<Erased>> {
        self.nodes[node].process.as_ref().map(|process| process.node.replica())
    }

    /// The replica inside a node, for the calls that a program with its own host may make at any time.
    pub(super) fn replica_mut(&mut self, node: usize) -> Option<&mut Recorder<Erased>> {
        self.nodes[node].process.as_mut().map(|process| process.node.replica_mut())
    }

    /// The leader of the highest term that has one now.
    pub(super) fn leader(&self) -> Option<usize> {
        let led =
            |node| self.replica(node).filter(|it| it.raft().is_leader()).map(|it| (it.raft().term(), node));
        (0..self.nodes.len()).filter_map(led).max().map(|(_, node)| node)
    }

    /// Handles at most this many inputs: those that are due, and under the timed schedule those that are due soon.
    pub(super) fn flow(&mut self, inputs: u64) -> Verdict {
        self.flow_until(inputs, self.end_of_step())
    }

    /// The same, while the clocks move no further than to `end`.
    pub(super) fn flow_until(&mut self, mut inputs: u64, end: u64) -> Verdict {
        let mut at_once = 0;
        while inputs > 0 {
            let Some((node, input)) = self.inputs.next(&mut self.dice) else {
                if !self.advance_to_next_input(end)? {
                    break;
                }
                at_once = 0;
                continue;
            };
            if at_once >= self.at_once_max() {
                return broken("busy-loop", node, "gets inputs without end, while no time passes");
            }
            (inputs, at_once) = (inputs - 1, at_once + 1);
            self.log.count_input(node, input.kind(), &mut self.dice);
            self.watch(node, input)?;
        }
        Ok(())
    }

    pub(super) fn handle(&mut self, node: usize, input: Input) -> Verdict {
        #[cfg(test)]
        let input = super::tests::saboteurs::spoil_input(self, node, input);
        if self.embedded.as_ref().is_some_and(|embedded| embedded.node == node) {
            return self.deliver_to_embedded(node, input);
        }
        if self.nodes[node].process.is_some() == matches!(input, Input::Start) {
            return Ok(());
        }
        if let Input::Message(envelope) = &input {
            self.log.received(node, envelope)
        } else {
            self.log.note(node, &|| input.words())
        }
        if input.is_rare() {
            self.rules.look_closely();
        }
        let now = self.reading(node);
        let Some(process) = &mut self.nodes[node].process else {
            return self.start(node);
        };
        match input {
            Input::Message(envelope) => self.deliver(node, envelope)?,
            Input::Datagram(from, bytes) => self.receive(node, from, &bytes)?,
            Input::Tick => self.tick(node)?,
            Input::Start | Input::Poll => return self.poll(node),
            Input::Batch(ops) => return self.write_batch(node, &ops),
            Input::BatchDone => {
                process.batch = None;
                process.node.handle_batch_done(now);
                if self.rules.synced(node) {
                    self.drill(node)?;
                }
            }
            Input::Receive(ops) => return self.store_chunks(node, &ops),
            Input::Received(None) => process.node.replica_mut().handle_receive_done(now),
            Input::Received(Some(performed)) => {
                process.node.replica_mut().handle_no_room(now, performed);
                // If the refusal is lost, the leader believes in bytes that are gone.
                if !self.inputs.is_calm() && self.dice.one_in(2) {
                    self.break_link(node)?;
                }
            }
            Input::Write(ops, written) => return self.write_snapshot(node, &ops, written),
            Input::Written(Some(written)) => {
                let before = process.node.replica().raft().status();
                process.node.handle_snapshot_written(now, &written);
                let replica = process.node.replica();
                if replica.is_damaged() && replica.raft().status().snapshot != before.snapshot {
                    return broken("damaged-state", node, "goes on with a snapshot of its damaged state");
                }
                super::rules::logs::check_cut(node, &before, process.node.replica().raft(), &process.config)?;
            }
            Input::Written(None) => {
                (process.has_put_off, process.was_short_of_space) = (true, true);
                process.node.handle_snapshot_put_off(now, self.settings.ballast);
            }
            Input::Load(job) => return self.load(node, &job),
            Input::Loaded(outcome) => {
                let is_damaged = matches!(outcome.loaded(), Loaded::Damaged);
                process.node.replica_mut().handle_loaded(now, *outcome);
                if is_damaged && process.node.replica().stopping().is_none() {
                    return broken("damage-read", node, "has read damaged data from its disk, and goes on");
                }
            }
            Input::Work(work) => return self.work(node, work),
            Input::Worked(worked) => {
                process.has_restored = false;
                process.node.handle_worked(now, *worked);
            }
            Input::Scrubbed(scrubbed) => {
                process.node.handle_scrubbed(now, *scrubbed, false, None);
                if process.node.scrubber().next_tick().is_none() {
                    return broken("scrub", node, "plans no further job for its scrubber");
                }
            }
        }
        self.poll_soon(node)
    }

    fn deliver(&mut self, node: usize, envelope: Envelope) -> Verdict {
        let (now, elapsed) = (self.reading(node), self.elapsed(node));
        let Some(process) = &mut self.nodes[node].process else { return Ok(()) };
        let raft = process.node.replica().raft();
        let matched = (envelope.message.term() < raft.term()).then(|| matched_sum(raft));
        let before = raft.status();
        // Any call runs the timers that are due.
        let is_for_earlier_start = envelope.message.is_answer()
            && envelope.to_boot != raft.boot()
            && raft.next_tick().is_none_or(|due| due > now);
        let received = process.node.handle_envelope(now, envelope.clone());
        if received.dropped.is_some() && received.violation.is_none() {
            return self.rules.dropped(node);
        }
        self.oracles.tell(|oracles| oracles.delivered(node, &envelope));
        let raft = process.node.replica().raft();
        match &received.violation {
            None => self.rules.handled(node, &envelope, &before, raft, elapsed)?,
            Some(violation) => self.rules.violated(node, violation)?,
        }
        if matched.is_some_and(|before| before < matched_sum(raft)) {
            return broken("void-message", node, "counts an answer of an earlier term");
        }
        if is_for_earlier_start
            && raft.stopped().is_none()
            && promises_in(&raft.status()) != promises_in(&before)
        {
            return broken("void-message", node, "takes an answer that was meant for an earlier process");
        }
        Ok(())
    }

    /// A node has had an event. Its host polls it, now or after further inputs.
    pub(super) fn poll_soon(&mut self, node: usize) -> Verdict {
        let Some(process) = &mut self.nodes[node].process else { return Ok(()) };
        let raft = process.node.replica().raft();
        self.log.look(node, raft);
        self.rules.moved(node, raft)?;
        self.oracles.compare(node, raft)?;
        let is_late = std::mem::replace(&mut process.awaits_poll, true)
            || self.inputs.pass(node, Input::Poll, &mut self.dice).is_none();
        if is_late { Ok(()) } else { self.poll(node) }
    }

    /// The operator has changed the settings of a node.
    pub(super) fn note_reconfigured(&mut self, node: usize) {
        self.nodes[node].process.iter_mut().for_each(|it| limits::widen(&mut it.widest, &it.config));
        self.nodes.iter_mut().flat_map(|it| &mut it.process).for_each(|it| it.has_met_other_limits = true);
    }

    /// A job has ended. Its node learns of that now, or after further inputs.
    fn report(&mut self, node: usize, input: Input) -> Verdict {
        self.inputs.pass(node, input, &mut self.dice).map_or(Ok(()), |input| self.handle(node, input))
    }
}
