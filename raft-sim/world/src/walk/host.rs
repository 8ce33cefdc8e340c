//! The machines of a walk. Each runs the node that raft-net ships, and reports to the rules what that node does.
//!
//! This file hands each input to its node. `actions.rs` performs what the node then asks for, `jobs.rs` stands for the threads of a
//! real host, `lifecycle.rs` starts and ends processes, and `engine.rs` connects all that to the engine.

mod actions;
mod engine;
mod jobs;
mod lifecycle;

use std::collections::BTreeMap;

use raft_core::journal;
use raft_core::message::Envelope;
use raft_core::replica::erased::{AnyApplier, Erased};
use raft_core::replica::recording::Recorder;
use raft_core::replica::{StopReason, Ticket};
use raft_core::{
    ClusterId, Config, Configuration, Identity, Incarnation, Index, Instant, Loaded, LogId, Member, NodeId,
    Raft, Status, Term,
};
use raft_node::{Call, Node};
use raft_sim_oracles::oracle::Oracles;

pub(super) use self::lifecycle::contact;
use super::audits::Audit;
use super::inputs::{Aimed, Forgery, Input};
use super::ledger::Store;
use super::oracles::Watch;
use super::recordings::Recordings;
use super::rules::{Rules, Verdict, broken, limits};
use super::scenarios::Embedded;
use super::settings::{ProcessSettings, Settings};
use crate::disk::VirtualDisk;
use crate::disk_ops::perform;
use crate::store::Disk;
pub(super) use crate::world::place_of;
use crate::world::{Application, Event, Notice, World, first_machines, member_at};

/// After a snapshot that found no space, a node pauses for this many times as long as that snapshot took.
const SNAPSHOT_PAUSE_FACTOR: u64 = 4;

pub(super) struct Cluster<'l> {
    pub(super) world: &'l mut World<Input>,
    pub(super) settings: Settings,
    pub(super) nodes: Vec<Machine>,
    pub(super) aimed: Aimed,
    /// When other programs last filled or freed a disk.
    pub(super) space_changed_at: Option<u64>,
    pub(super) forgery: Option<Forgery>,
    pub(super) rules: Rules,
    pub(super) oracles: Watch,
    /// The program of a machine that runs no node.
    pub(super) embedded: Option<Box<Embedded>>,
    /// The moves that floods have made, and the operations of an application.
    pub(super) flooded: u64,
    /// Only the moves of floods that add entries to the log.
    pub(super) flood_length: u64,
    /// The kinds of batch whose crash points were tried, each as a hash.
    pub(super) audited_batches: Vec<u64>,
    /// A user's state machine and clients. Without them, the nodes run the ledger.
    pub(super) application: Option<&'l mut dyn Application>,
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
    /// As bits, the machines whose keys and addresses the operator has given it.
    pub(super) acquaintances: u8,
    /// How often the operator has given it other settings.
    pub(super) reconfigurations: u8,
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

/// The threads of a real host that work on the data directory.
#[derive(Clone, Copy)]
pub(super) enum Thread {
    Batch,
    Receive,
    Snapshot,
    Read,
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
    /// The timer of the node at the end of its last poll. The timed schedule needs it at each event, and it is costly to compute.
    pub(super) next_tick: Instant,
    /// What its clock showed at its last tick.
    pub(super) ticked_at: Instant,
    /// By [`Thread`]: what the disk is doing, as a number that no other operation has, and the time from which the node may give up on it.
    pub(super) operations: [Option<(u64, u64)>; 4],
    /// The number of each open operation of an application's clients, by its call or by the ticket of its only try.
    pub(super) calls: BTreeMap<Call, u64>,
    pub(super) tickets: BTreeMap<Ticket, u64>,
    /// The calls whose callers have left.
    pub(super) abandoned: Vec<Call>,
    /// The members with which the transport has sessions. None if any two machines can talk.
    pub(super) peers: Option<Vec<Member>>,
    /// Other programs have limited the size of its disk at some time.
    pub(super) has_met_full_disk: bool,
    /// Its applier has read a snapshot, and its replica does not know yet.
    pub(super) has_restored: bool,
    /// Its last snapshot found no space.
    pub(super) has_put_off: bool,
    /// The true time at which it began its last snapshot, and at which it must try again if that one found no space.
    pub(super) snapshot_began: u64,
    pub(super) retries_snapshot_at: u64,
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
            acquaintances: u8::MAX,
            reconfigurations: 0,
            process: None,
        }
    }
}

impl Process {
    /// The clock has jumped ahead, which looks like a pause of the process. The watchdog may count two of its intervals of such a
    /// pause against the disk operations that are under way, and no more.
    pub(super) fn age_operations(&mut self, jump: u64) {
        let counted = jump.min(2 * self.settings.limits.warn_after.0);
        self.operations
            .iter_mut()
            .flatten()
            .for_each(|(_, hangs_at)| *hangs_at = hangs_at.saturating_sub(counted));
    }
}

/// The member that first runs on a machine.
pub(super) fn member(node: usize) -> Member {
    Member { id: NodeId(node as u64 + 1), incarnation: Incarnation(1) }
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
    /// The dice of the world have drawn the settings, and decide all that happens before the first step.
    pub(super) fn new(
        world: &'l mut World<Input>,
        settings: Settings,
        application: Option<&'l mut dyn Application>,
    ) -> Cluster<'l> {
        world.found(settings.machines, settings.voters);
        world.inputs = settings.inputs();
        let (founders, is_deployed) = (settings.voters + settings.learners, settings.deployment.is_some());
        let member = |node| if is_deployed { member_at(node, node as u64 + 1) } else { member(node) };
        let mut founding = Configuration::of_voters((0..settings.voters).map(member));
        founding.learners = (settings.voters..founders).map(member).collect();
        founding.feature_level = settings.level;
        let (mut nodes, none) = (Vec::new(), Configuration::default());
        for node in 0..settings.machines {
            let machine =
                Machine::new(member(node), if node < founders { &founding } else { &none }, &settings);
            nodes.push(Machine { acquaintances: first_machines(settings.machines), ..machine });
            world.add(node, Input::Start);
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
            world,
            aimed: Aimed::default(),
            space_changed_at: None,
            forgery: None,
            embedded: None,
            flooded: 0,
            flood_length: 0,
            audited_batches: Vec::new(),
            application,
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
        self.settings.drift.local(node, self.world.log.now)
    }

    pub(super) fn replica(&self, node: usize) -> Option<&Recorder<Erased>> {
        self.nodes[node].process.as_ref().map(|process| process.node.replica())
    }

    /// The replica inside a node, for the calls that a program with its own host may make at any time.
    pub(super) fn replica_mut(&mut self, node: usize) -> Option<&mut Recorder<Erased>> {
        self.nodes[node].process.as_mut().map(|process| process.node.replica_mut())
    }

    pub(super) fn handle(&mut self, node: usize, input: Input) -> Verdict {
        #[cfg(test)]
        let Some(input) = super::tests::saboteurs::spoil_input(self, node, input) else { return Ok(()) };
        if self.embedded.as_ref().is_some_and(|embedded| embedded.node == node) {
            return self.deliver_to_embedded(node, input);
        }
        if self.nodes[node].process.is_some() == matches!(input, Input::Start) {
            return Ok(());
        }
        if let Input::Message(envelope) = &input {
            self.world.log.received(node, envelope)
        } else if self.settings.deployment.is_none() && !matches!(input, Input::Start) {
            self.world.log.note(node, &|| input.words())
        }
        if input.is_rare() {
            self.rules.look_closely();
        }
        let now = self.reading(node);
        let Machine { process: Some(process), disk, .. } = &mut self.nodes[node] else {
            return self.start(node);
        };
        match input {
            Input::Message(envelope) => self.take_message(node, envelope)?,
            Input::Datagram(from, bytes) => self.receive(node, from, &bytes)?,
            Input::Tick => self.tick(node)?,
            Input::Start | Input::Poll => return self.poll(node),
            Input::Batch(ops) => return self.write_batch(node, &ops),
            Input::BatchDone => {
                process.operations[Thread::Batch as usize] = None;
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
                if !self.world.inputs.is_calm() && self.world.dice.one_in(2) {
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
                let took = self.world.log.now - process.snapshot_began;
                process.retries_snapshot_at = self.world.log.now + SNAPSHOT_PAUSE_FACTOR * took;
                process.node.handle_snapshot_put_off(now, self.settings.ballast);
            }
            Input::Operation(writes) => return self.finish_operation(node, *writes),
            Input::Order(order) => self.obey(node, *order),
            Input::Load(job) => return self.load(node, &job),
            Input::Loaded(outcome) => {
                process.operations[Thread::Read as usize] = None;
                let is_damaged = matches!(outcome.loaded(), Loaded::Damaged);
                process.node.replica_mut().handle_loaded(now, *outcome);
                if is_damaged && process.node.replica().stopping().is_none() {
                    return broken("damage-read", node, "has read damaged data from its disk, and goes on");
                }
            }
            Input::Work(work) => return self.work(node, work),
            Input::Worked(worked) => {
                process.node.handle_worked(now, *worked);
                let notice = if std::mem::take(&mut process.has_restored) {
                    Notice::Restored
                } else {
                    Notice::Applied
                };
                self.world.notify(|| notice(node, process.applier.applied()));
            }
            Input::Scrubbed(scrubbed) => {
                process.operations[Thread::Read as usize] = None;
                process.node.handle_scrubbed(
                    now,
                    *scrubbed,
                    false,
                    self.world.inputs.faults.free_bytes(node, disk),
                );
                if process.node.scrubber().next_tick().is_none() {
                    return broken("scrub", node, "plans no further job for its scrubber");
                }
            }
        }
        self.poll_soon(node)
    }

    fn take_message(&mut self, node: usize, envelope: Envelope) -> Verdict {
        let (now, elapsed) = (self.reading(node), self.elapsed(node));
        let Some(process) = &mut self.nodes[node].process else { return Ok(()) };
        let raft = process.node.replica().raft();
        let matched = (envelope.message.term() < raft.term()).then(|| matched_sum(raft));
        let before = raft.status();
        // Any call runs the timers that are due, and any message lets a leader take the next step of its change.
        let is_for_earlier_start = envelope.message.is_answer()
            && envelope.to_boot != raft.boot()
            && !(raft.is_leader() && self.rules.change_of(node).is_some())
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
        self.world.log.look(node, raft);
        self.rules.moved(node, raft)?;
        self.oracles.compare(node, raft)?;
        let is_late = std::mem::replace(&mut process.awaits_poll, true)
            || self.world.inputs.pass(node, Input::Poll, &mut self.world.dice).is_none();
        if is_late { Ok(()) } else { self.poll(node) }
    }

    /// The operator has changed the settings of a node.
    pub(super) fn note_reconfigured(&mut self, node: usize) {
        self.nodes[node].process.iter_mut().for_each(|it| limits::widen(&mut it.widest, &it.config));
        self.nodes.iter_mut().flat_map(|it| &mut it.process).for_each(|it| it.has_met_other_limits = true);
    }

    /// A job has ended. Its node learns of that now, or after further inputs.
    pub(super) fn report(&mut self, node: usize, input: Input) -> Verdict {
        self.world
            .inputs
            .pass(node, input, &mut self.world.dice)
            .map_or(Ok(()), |input| self.handle(node, input))
    }
}
