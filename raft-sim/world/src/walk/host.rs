//! The hosts of a walk. Each runs the erased replica that raft-net has, and tells the rules what happens.

use raft_core::journal::{self, Directory, DiskOp, OnDamage, Recovery};
use raft_core::replica::erased::{AnyApplier, AnyImage, AnyMachine, Erased};
use raft_core::replica::recording::Recorder;
use raft_core::replica::store::OnDisk;
use raft_core::replica::{ActionOf, DetachError, Plain, ReplicaAction, Scrubber, SnapshotJob, Work};
use raft_core::wire::{Links, WireConfig};
use raft_core::{
    ClusterId, Config, Configuration, FeatureLevel, Identity, Incarnation, Index, Instant, LogId, Member,
    NodeId, Raft, Status,
};
use raft_sim_oracles::oracle::Oracles;

use super::audits::Audit;
use super::inputs::{Input, Inputs};
use super::ledger::{Ledger, Store};
use super::log::Log;
use super::oracles::Watch;
use super::recordings::Recordings;
use super::reflexes::Reflexes;
use super::rules::{Rules, Verdict, broken};
use super::settings::{Settings, draw_level};
use crate::dice::Dice;
use crate::disk::{Loss, VirtualDisk};
use crate::disk_ops::{Unreadable, perform};
use crate::trace::What;

/// Of so many promises beside a busy disk, one is looked up in what a power loss would leave.
const POWER_LOSS_ODDS: u64 = 3;
/// The average number of polls between the starts of two flight recordings at one node.
const RECORDING_ODDS: u64 = 48;

pub(super) struct Cluster<'l> {
    pub(super) settings: Settings,
    pub(super) nodes: Vec<Node>,
    pub(super) inputs: Inputs,
    pub(super) rules: Rules,
    pub(super) oracles: Watch,
    pub(super) dice: Dice,
    pub(super) reflexes: Reflexes,
    /// The moves that floods have made.
    pub(super) flooded: u64,
    pub(super) log: &'l mut Log,
}

pub(super) struct Node {
    pub(super) member: Member,
    pub(super) disk: VirtualDisk,
    /// As the last process has left it.
    pub(super) store: Option<Store>,
    /// An earlier disk and store, while a rollback to them would be noticed.
    pub(super) copy: Option<Box<(VirtualDisk, Option<Store>)>>,
    /// How far its clock is ahead.
    pub(super) clock: u64,
    pub(super) process: Option<Box<Process>>,
}

pub(super) struct Process {
    pub(super) replica: Recorder<Erased>,
    pub(super) applier: AnyApplier,
    /// The settings that its core has now.
    pub(super) config: Config,
    pub(super) scrubber: Scrubber,
    pub(super) links: Option<Box<Links>>,
    /// Such an input is on its way.
    pub(super) awaits_tick: bool,
    pub(super) awaits_poll: bool,
    /// Its applier has read a snapshot, and its replica does not know yet.
    pub(super) has_restored: bool,
    pub(super) has_put_off: bool,
    /// The most sessions that its state has had.
    pub(super) most_sessions: u64,
    pub(super) audit: Audit,
    pub(super) recordings: Option<Recordings>,
    pub(super) wants_new_recording: bool,
    /// Its state has changed in a way that no recording has.
    pub(super) was_damaged: bool,
}

impl Node {
    /// A member that joins has an empty founding configuration.
    pub(super) fn new(member: Member, founding: &Configuration, settings: &Settings) -> Node {
        let mut disk = VirtualDisk::default();
        let identity = Identity { cluster: ClusterId(1), epoch: settings.epoch, member };
        for op in journal::initialise(identity, founding) {
            perform(&mut disk, &op).expect("a fresh disk takes what initialising asks for");
        }
        Node { member, disk, store: settings.store.clone(), copy: None, clock: 1 << 48, process: None }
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
fn matched_sum(raft: &Raft) -> u64 {
    raft.progress().iter().map(|peer| peer.matched.0).sum()
}

impl Cluster<'_> {
    pub(super) fn new(mut dice: Dice, log: &mut Log) -> Cluster<'_> {
        let settings = Settings::draw(&mut dice);
        let mut inputs = Inputs::new(&settings.replica.raft);
        let founders = settings.voters + settings.learners;
        let mut founding = Configuration::of_voters((0..settings.voters).map(member));
        founding.learners = (settings.voters..founders).map(member).collect();
        founding.feature_level = settings.level;
        let (mut nodes, none) = (Vec::new(), Configuration::default());
        for node in 0..settings.machines {
            nodes.push(Node::new(member(node), if node < founders { &founding } else { &none }, &settings));
            inputs.add(node, Input::Start, &mut dice);
        }
        let members: Vec<Member> = nodes.iter().map(|node| node.member).collect();
        Cluster {
            oracles: Watch(settings.has_oracles.then(|| Box::new(Oracles::new(&founding, &members)))),
            rules: Rules::new((LogId::default(), founding), &settings.ledger, &settings),
            settings,
            nodes,
            inputs,
            dice,
            reflexes: Reflexes::new(),
            flooded: 0,
            log,
        }
    }

    pub(super) fn reading(&self, node: usize) -> Instant {
        Instant(self.log.now + self.nodes[node].clock)
    }

    pub(super) fn replica(&self, node: usize) -> Option<&Recorder<Erased>> {
        self.nodes[node].process.as_ref().map(|process| &process.replica)
    }

    /// The leader of the highest term that has one now.
    pub(super) fn leader(&self) -> Option<usize> {
        let led =
            |node| self.replica(node).filter(|it| it.raft().is_leader()).map(|it| (it.raft().term(), node));
        (0..self.nodes.len()).filter_map(led).max().map(|(_, node)| node)
    }

    /// Handles so many of the inputs that are due.
    pub(super) fn flow(&mut self, inputs: u64) -> Verdict {
        for handled in 0..inputs {
            let Some((node, input)) = self.inputs.next(&mut self.dice) else { break };
            if handled >= self.at_once_max() {
                return broken("busy-loop", node, "gets inputs without end, while no time passes");
            }
            self.log.inputs += 1;
            self.watch(node, input)?;
        }
        Ok(())
    }

    pub(super) fn handle(&mut self, node: usize, input: Input) -> Verdict {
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
        let Node { process: Some(process), disk, .. } = &mut self.nodes[node] else {
            return self.start(node);
        };
        let replica = &mut process.replica;
        match input {
            Input::Message(envelope) => {
                self.oracles.tell(|oracles| oracles.delivered(node, &envelope));
                let matched =
                    (envelope.message.term() < replica.raft().term()).then(|| matched_sum(replica.raft()));
                let vote = replica.raft().status().vote.map(|vote| (replica.raft().term(), vote));
                match replica.handle_message(now, envelope.clone()) {
                    Ok(()) => self.rules.handled(node, &envelope, vote, replica.raft(), self.log.now)?,
                    Err(violation) => self.rules.violated(node, &violation)?,
                }
                if matched.is_some_and(|before| before < matched_sum(replica.raft())) {
                    return broken("void-message", node, "counts an answer of an earlier term");
                }
            }
            Input::Datagram(from, bytes) => return self.receive(node, from, &bytes),
            Input::Tick => {
                process.awaits_tick = false;
                let before = replica.raft().status().role;
                replica.tick(now);
                self.rules.ticked(node, before, replica.raft(), self.log.now)?;
            }
            Input::Start | Input::Poll => return self.poll(node),
            Input::Batch(ops) => {
                self.audit_double_crash(node, &ops)?;
                self.audit_removals(node, &ops)?;
                self.drill_within(node, &ops)?;
                self.perform(node, &ops)?;
                self.audit_compaction(node, &ops)?;
                return self.report(node, Input::BatchDone);
            }
            Input::BatchDone => {
                replica.handle_batch_done(now);
                if self.rules.synced(node) {
                    self.drill(node)?;
                }
            }
            Input::Receive(ops) => {
                self.drill_within(node, &ops)?;
                self.audit_failed_sync(node, &ops)?;
                let room = self.room_for(node, &ops);
                self.perform(node, &ops[..room.unwrap_or(ops.len())])?;
                if room.is_none() {
                    self.audit_transfer(node, &ops)?;
                }
                return self.report(node, Input::Received(room));
            }
            Input::Received(None) => replica.handle_receive_done(now),
            Input::Received(Some(performed)) => {
                replica.handle_no_room(now, performed);
                // If the refusal is lost, the leader believes in bytes that are gone.
                if !self.inputs.is_calm() && self.dice.one_in(2) {
                    self.break_link(node)?;
                }
            }
            Input::Write(ops, written) => {
                self.drill_within(node, &ops)?;
                let has_room = self.room_for(node, &ops[..1]).is_none();
                self.perform(node, if has_room { &ops } else { &[] })?;
                return self.report(node, Input::Written(has_room.then_some(written)));
            }
            Input::Written(Some(written)) => {
                let before = replica.raft().status();
                replica.handle_snapshot_written(now, &written);
                super::rules::logs::check_cut(node, &before, replica.raft(), &process.config)?;
            }
            Input::Written(None) => {
                process.has_put_off = true;
                replica.handle_snapshot_put_off();
            }
            Input::Load(job) => {
                let outcome = job.run(&mut |file, offset, bytes| Directory::read(disk, file, offset, bytes));
                return self.report(node, Input::Loaded(Box::new(outcome)));
            }
            Input::Loaded(outcome) => replica.handle_loaded(now, *outcome),
            Input::Work(work) => return self.work(node, work),
            Input::Worked(worked) => {
                process.has_restored = false;
                replica.handle_worked(now, *worked);
            }
            Input::Scrubbed(scrubbed) => {
                if let Some(damaged) = process.scrubber.finish(Instant(self.log.now), *scrubbed, replica) {
                    self.rules.found_damage(node, &damaged)?;
                    replica.repair(&damaged);
                }
                if process.scrubber.next_tick().is_none() {
                    return broken("scrub", node, "plans no further job for its scrubber");
                }
            }
        }
        self.poll_soon(node)
    }

    /// The replica was told something. Its host polls it, now or after further inputs.
    pub(super) fn poll_soon(&mut self, node: usize) -> Verdict {
        let Some(process) = &mut self.nodes[node].process else { return Ok(()) };
        self.log.look(node, process.replica.raft());
        self.rules.moved(node, process.replica.raft())?;
        self.oracles.compare(node, process.replica.raft())?;
        let is_late = std::mem::replace(&mut process.awaits_poll, true)
            || self.inputs.pass(node, Input::Poll, &mut self.dice).is_none();
        if is_late { Ok(()) } else { self.poll(node) }
    }

    pub(super) fn report(&mut self, node: usize, input: Input) -> Verdict {
        self.inputs.pass(node, input, &mut self.dice).map_or(Ok(()), |input| self.handle(node, input))
    }

    fn poll(&mut self, node: usize) -> Verdict {
        for _ in 0..self.at_once_max() {
            let now = self.reading(node);
            let Some(process) = &mut self.nodes[node].process else { return Ok(()) };
            if let Some(action) = process.replica.poll_action() {
                self.act(node, action)?;
                continue;
            }
            process.awaits_poll = false;
            self.oracles.compare(node, process.replica.raft())?;
            if let Some(reason) = process.replica.stopped().cloned() {
                let is_failing = Store::of(&mut process.applier).is_some_and(|store| store.is_failing());
                let version = process.config.feature_level;
                let verdict = self.rules.stopped(node, &reason, &process.replica, is_failing, version);
                self.log.note(node, &|| format!("stops: {reason}"));
                return verdict.and_then(|()| self.crash(node));
            }
            // A recording that begins in a rare state shows what its image leaves out.
            process.wants_new_recording |= Dice(self.log.inputs).one_in(RECORDING_ODDS);
            process.wants_new_recording = process.wants_new_recording && !process.replica.begin_anew();
            if let Some(work) = process.replica.poll_work() {
                self.inputs.add(node, Input::Work(work), &mut self.dice);
            }
            self.log.look(node, process.replica.raft());
            self.rules.rests(node, &process.replica, now, self.log.now)?;
            self.check_due_snapshot(node)?;
            if let Some(process) = self.nodes[node].process.as_ref().filter(|_| self.can_afford_check()) {
                self.rules.check_closely(node, &process.replica, now, self.log.now)?;
            }
            return self.audit(node);
        }
        broken("busy-loop", node, "has actions without end")
    }

    fn act(&mut self, node: usize, action: ActionOf<Erased>) -> Verdict {
        let Some(process) = &mut self.nodes[node].process else { return Ok(()) };
        let input = match action {
            ReplicaAction::Send(envelope) => {
                self.log.sent(node, &envelope);
                self.oracles.tell(|oracles| oracles.handled(node, process.replica.raft()));
                self.oracles.ask(node, |oracles| oracles.sent(node, &envelope))?;
                let mut logged = process.replica.raft().configurations().iter().filter(|it| it.0 > Index(0));
                if logged.any(|it| it.1.feature_level > process.config.feature_level) {
                    let what = format!("sends {} at an unsupported feature level", envelope.message.name());
                    return broken("feature-level", node, &what);
                }
                let is_promise = self.rules.sent(node, &envelope, process.replica.raft())?;
                let ends_repair = self.rules.ends_repair(node, &envelope);
                // A crash hardly ever comes right after a promise.
                let is_exposed = is_promise && !process.replica.is_disk_idle();
                if ends_repair || (is_exposed && self.dice.one_in(POWER_LOSS_ODDS) && self.can_afford_check())
                {
                    let found = self.after_power_loss(self.nodes[node].disk.clone());
                    self.rules.check_disk(node, &found, ends_repair)?;
                }
                return self.send(node, envelope);
            }
            ReplicaAction::Disk(batch) => {
                process.audit.note(&batch.ops);
                Input::Batch(batch.ops)
            }
            ReplicaAction::Receive(job) => Input::Receive(job.ops),
            ReplicaAction::Load(job) => Input::Load(Box::new(job)),
            ReplicaAction::TakeSnapshot(job) => {
                self.oracles.ask(node, |oracles| oracles.froze(node, job.last(), None))?;
                self.write(node, &job);
                return Ok(());
            }
            ReplicaAction::RestoreSnapshot(_) => unreachable!("the applier of a detached replica restores"),
            ReplicaAction::Reply(ticket, outcome) => {
                let (outcome, applied) = (super::rules::opened(outcome), process.replica.applied());
                self.log.note(node, &|| format!("ends request {}: {outcome:?}", ticket.0));
                return self.rules.requests.ended(node, ticket, &outcome, applied, self.log.now);
            }
            ReplicaAction::ChangeEnded(id, outcome) => {
                self.log.note(node, &|| format!("ends its change: {outcome}"));
                return self.rules.change_ended(process.replica.raft().identity().member, id, outcome);
            }
            ReplicaAction::RoleChanged(change) => {
                self.rules.announced(node, &change);
                return Ok(());
            }
        };
        self.inputs.add(node, input, &mut self.dice);
        Ok(())
    }

    fn write(&mut self, node: usize, job: &SnapshotJob<AnyImage>) {
        let (mut ops, now) = (Vec::new(), self.reading(node));
        let written = job.write_within(self.dice.pick(&[0, 4 << 10, u64::MAX]), &mut |op| {
            ops.push(op);
            Ok::<(), !>(())
        });
        match (written, &mut self.nodes[node].process) {
            (Ok(written), _) => self.inputs.add(node, Input::Write(ops, Box::new(written)), &mut self.dice),
            (Err(error), Some(process)) => process.replica.handle_snapshot_failed(now, &error.to_string()),
            (Err(_), None) => {}
        }
    }

    fn work(&mut self, node: usize, work: Work<Erased>) -> Verdict {
        let Node { process: Some(process), disk, .. } = &mut self.nodes[node] else { return Ok(()) };
        process.has_restored = work.is_restore();
        self.log.counts.sometimes("snapshots restored in walks", work.is_restore());
        let mut read = |file: &str, offset, bytes| Directory::read(disk, file, offset, bytes);
        let unsynced = |applier: &mut AnyApplier| Store::of(applier).map_or(0, |store| store.unsynced_bytes);
        let (before, from) = (unsynced(&mut process.applier), process.applier.applied());
        let worked = process.applier.run(work, &mut read, &mut || self.dice.one_in(6));
        if before >= self.settings.replica.snapshot_after_bytes && unsynced(&mut process.applier) > before {
            let what = format!("applies more, while its store has not synced {before} bytes");
            return broken("snapshot-due", node, &what);
        }
        let is_whole = Store::of(&mut process.applier).is_none_or(|store| !store.is_failing());
        let index = is_whole.then(|| process.applier.applied());
        let ledger = Ledger::of(&mut process.applier);
        if let Some(to) = index {
            super::read_back::check_work(node, &worked, [from, to], ledger.applied.len())?;
        }
        self.rules.requests.worked(node, index, ledger, self.log.now)?;
        self.report(node, Input::Worked(Box::new(worked)))
    }

    /// How many of these operations find room, unless all do.
    fn room_for(&mut self, node: usize, ops: &[DiskOp]) -> Option<usize> {
        let is_cramped = self.inputs.is_cramped && !self.inputs.is_calm() && node == self.inputs.focus;
        let needs_room = |op: &DiskOp| matches!(op, DiskOp::Create { .. } | DiskOp::Write { .. });
        let is_full = self.inputs.lasting.full_disks >> node & 1 == 1;
        ops.iter().position(|op| needs_room(op) && (is_full || (is_cramped && self.dice.one_in(4))))
    }

    pub(super) fn perform(&mut self, node: usize, ops: &[DiskOp]) -> Verdict {
        for op in ops {
            match perform(&mut self.nodes[node].disk, op) {
                Ok(()) => self.oracles.performed(node, op, &self.nodes[node].disk)?,
                Err(error) => self.rules.cannot_perform(node, op, error)?,
            }
        }
        Ok(())
    }

    fn start(&mut self, node: usize) -> Verdict {
        let directory = Unreadable::after(&self.nodes[node].disk, u64::MAX).with_room(u64::MAX);
        let recovery = match Recovery::start(self.settings.journal.clone(), &directory, OnDamage::Abstain) {
            Ok(recovery) => recovery,
            Err(error) => return self.rules.refused(node, &DetachError::Restore(error)),
        };
        if !self.inputs.is_calm() && self.dice.one_in(8) {
            let performed = self.dice.place(recovery.ops().len());
            return self.perform(node, &recovery.ops()[..performed]).and_then(|()| self.crash(node));
        }
        self.perform(node, recovery.ops())?;
        self.try_false_start(node, &recovery)?;
        let report = recovery.report().clone();
        let (journal, restored) = recovery.finish();
        self.oracles
            .ask(node, |oracles| oracles.recovered(node, &restored, &report, &self.nodes[node].disk))?;
        self.rules.check_knowledge(node, &restored)?;
        self.audit_recovery(node, &restored)?;
        let (mut config, now) = (self.settings.replica.clone(), self.reading(node));
        config.raft.priority = self.settings.priorities[node];
        // Each start may be an upgrade or a downgrade.
        if self.rules.level < FeatureLevel::LATEST && self.dice.one_in(2) {
            config.raft.feature_level = draw_level(&mut self.dice).max(self.rules.level);
        }
        let limits = config.raft.clone();
        if self.settings.varies_sessions {
            config.session_bytes_max = self.dice.octaves(10);
            config.sessions_max = config.sessions_max.min(self.dice.octaves(3) as usize);
        }
        let machine = match self.nodes[node].store.clone() {
            Some(store) => AnyMachine::new(OnDisk(store)),
            None => AnyMachine::new(Plain(self.settings.ledger.clone())),
        };
        let (mut replica, applier) = match machine.detach(config, journal, restored, now, self.dice.roll()) {
            Ok((replica, applier)) => (Recorder::new(replica), applier),
            Err(error) => return self.rules.refused(node, &error),
        };
        let (boot, Status { term, last, .. }) = (replica.raft().boot().0, replica.raft().status());
        self.log.record(Some(node), &|| What::Recovered { boot, term: term.0, last: last.index.0 });
        let stored = self.nodes[node].store.as_ref().map(|it| it.stored.index()).unwrap_or_default();
        self.rules.started(node, &replica, stored)?;
        let recordings = (self.settings.recorded == node && self.dice.0.is_multiple_of(2))
            .then(|| super::recordings::begin(&mut replica, &applier))
            .flatten();
        let feigns_links = self.settings.has_links && !self.settings.has_wires;
        for peer in self.nodes.iter().filter(|peer| feigns_links && place_of(peer.member) != node) {
            replica.handle_link(now, peer.member, Some(1 << 20));
        }
        let links = self.settings.has_wires.then(|| Links::new(WireConfig::default(), replica.raft()));
        let process = Process {
            links: links.map(Box::new),
            replica,
            applier,
            scrubber: Scrubber::new(Instant(0)),
            config: limits,
            awaits_tick: false,
            awaits_poll: false,
            has_restored: false,
            has_put_off: false,
            most_sessions: 0,
            audit: Audit::Nothing,
            recordings,
            wants_new_recording: false,
            was_damaged: false,
        };
        self.nodes[node].process = Some(Box::new(process));
        self.poll_soon(node)
    }

    /// The process ends somewhere in its jobs, and perhaps the power fails. The next one starts by itself.
    pub(super) fn crash(&mut self, node: usize) -> Verdict {
        let (mut performed, d) = (Vec::new(), &mut self.dice);
        self.inputs.take(&mut |of, input| {
            if let (true, Input::Batch(ops) | Input::Receive(ops) | Input::Write(ops, _)) =
                (of == node, input)
            {
                performed.extend_from_slice(&ops[..d.place(ops.len())]);
            }
            of == node && !matches!(input, Input::Message(_) | Input::Datagram(..))
        });
        self.perform(node, &performed)?;
        self.replay_recordings(node)?;
        let (one, d) = (&mut self.nodes[node], &mut self.dice);
        if let Some(mut process) = one.process.take() {
            one.store = Store::of(&mut process.applier).map(|store| store.after_crash(d.one_in(2)));
        }
        let loss = d.one_in(2).then(|| one.disk.power_loss(&mut || d.one_in(2)));
        self.inputs.add(node, Input::Start, d);
        self.rules.crashed(node)?;
        self.oracles.tell(|oracles| oracles.crashed(node));
        // It may have been the only one that has heard a promise.
        for other in self.nodes.iter_mut().filter(|other| place_of(other.member) != node) {
            other.copy = None;
        }
        self.log.record(Some(node), &|| {
            loss.map_or(What::Killed, |Loss { sectors, names }| What::PowerLost { sectors, names })
        });
        self.log.trace.forget(node);
        Ok(())
    }
}
