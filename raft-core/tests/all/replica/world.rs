//! Replicas, their disks and their network, all in the hands of the test.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use raft_core::journal::{Directory, DiskOp, Files, JournalConfig, OnDamage, Recovery, initialise, perform};
use raft_core::message::{Envelope, Message};
use raft_core::replica::recording::Recorder;
use raft_core::replica::{
    Applier, Now, Outcome, OutcomeOf, Replica, ReplicaAction, ReplicaConfig, SessionId, SessionRequest,
    StateMachine, StopReason, Ticket, Time, Work,
};
use raft_core::snapshot::{Sink, Source, SourceError, read_value, write_value};
use raft_core::{
    ClusterId, Configuration, Epoch, Identity, Incarnation, Index, Instant, Member, NodeId, Span, Violation,
};
use serde::{Deserialize, Serialize};

use super::recording;

use super::dice::Dice;

/// A counter that remembers who moved it: adding twice is not adding once.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Counter {
    pub(crate) sum: u64,
    pub(crate) history: Vec<(Index, u64)>,
    /// None until a command turns the time on.
    pub(crate) clock: Option<Clock>,
}

/// What a counter knows of the time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Clock {
    /// All that it was told.
    pub(crate) moments: Vec<Now>,
    pub(crate) alarm: Option<Time>,
    /// When alarms have rung.
    pub(crate) rung: Vec<Time>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Command {
    Add(u64),
    KeepTime,
    /// Sets the alarm to so many milliseconds from now.
    Alarm(u64),
    Panic,
    /// Is only long.
    Pad(String),
}

impl StateMachine for Counter {
    type Command = Command;
    type Response = u64;
    type Query = ();
    type Answer = u64;
    type Image = Counter;

    fn apply(&mut self, index: Index, command: Command) -> u64 {
        match command {
            Command::Add(by) => {
                self.sum += by;
                self.history.push((index, by));
            }
            Command::KeepTime => _ = self.clock.get_or_insert_default(),
            Command::Alarm(ms) => {
                let alarm = self.time().map(|time| time + Duration::from_millis(ms));
                self.clock.iter_mut().for_each(|clock| clock.alarm = alarm);
            }
            Command::Pad(_) => {}
            Command::Panic => panic!("the counter was told to panic"),
        }
        self.sum
    }

    fn query(&self, (): ()) -> u64 {
        self.sum
    }

    fn freeze(&self) -> Counter {
        self.clone()
    }

    fn write(image: &Counter, out: &mut dyn Sink) {
        write_value(image, out);
    }

    fn restore(input: &mut dyn Source) -> Result<Counter, SourceError> {
        read_value(input)
    }

    fn digest(&self) -> Option<u64> {
        Some(self.sum + self.time().map_or(0, Time::as_micros))
    }

    /// An estimate need not be the same in a replay.
    fn snapshot_bytes(&self) -> Option<u64> {
        Some(self.history.capacity() as u64)
    }

    fn time(&self) -> Option<Time> {
        self.clock.as_ref().map(|clock| clock.moments.last().copied().unwrap_or_default().time)
    }

    fn advance(&mut self, now: Now) {
        let clock = self.clock.as_mut().expect("only a state that keeps the time is told it");
        clock.moments.push(now);
        if clock.alarm.take_if(|alarm| *alarm <= now.time).is_some() {
            clock.rung.push(now.time);
        }
    }

    fn wake_at(&self) -> Option<Time> {
        self.clock.as_ref()?.alarm
    }
}

pub(crate) fn member(id: u64) -> Member {
    Member { id: NodeId(id), incarnation: Incarnation(100 + id) }
}

pub(crate) fn identity(id: u64) -> Identity {
    Identity { cluster: ClusterId(7), epoch: Epoch(0), member: member(id) }
}

pub(crate) fn request(session: SessionId, sequence: u64) -> Option<SessionRequest> {
    Some(SessionRequest { session, sequence, unanswered: 1 })
}

pub(crate) struct Node {
    pub(crate) replica: Recorder<Counter>,
    pub(crate) files: Files,
    pub(crate) replies: BTreeMap<Ticket, OutcomeOf<Counter>>,
    /// Batches handed out and not yet performed; at most one.
    pub(crate) batches: VecDeque<Vec<DiskOp>>,
    /// None unless the replica is detached.
    pub(crate) applier: Option<Applier<Counter>>,
    /// Handed out, and not done.
    pub(crate) work: Option<Work<Counter>>,
    /// The next recording is to begin.
    is_recording_full: bool,
}

impl Node {
    /// Does the work that is out. Its time is up after it was allowed to go on so often.
    fn finish_work(&mut self, now: Instant, mut steps: u32) {
        let (work, applier) = (self.work.take().unwrap(), self.applier.as_mut().unwrap());
        let mut read = |file: &str, offset, bytes| self.files.read(file, offset, bytes);
        let mut is_time_up = || steps.checked_sub(1).map(|left| steps = left).is_none();
        self.replica.handle_worked(now, applier.run(work, &mut read, &mut is_time_up));
    }

    /// Takes the next work of a detached replica. Returns whether one can be done now.
    fn poll_work(&mut self, is_slow: bool) -> bool {
        if self.is_recording_full && self.replica.begin_anew() {
            self.is_recording_full = false;
        }
        if self.applier.is_some()
            && let Some(work) = self.replica.poll_work()
        {
            assert!(self.work.replace(work).is_none(), "one work at a time");
        }
        // The works of the recorder take no time, so that a test can count the others.
        self.work.as_ref().is_some_and(|work| !is_slow || format!("{work:?}") == "look at the state")
    }
}

/// A cluster. Messages are delivered in order, syncs happen at once, unless the test says otherwise.
pub(crate) struct World {
    pub(crate) now: Instant,
    pub(crate) config: ReplicaConfig,
    pub(crate) journal: JournalConfig,
    pub(crate) on_damage: OnDamage,
    pub(crate) nodes: BTreeMap<u64, Node>,
    pub(crate) network: VecDeque<Envelope>,
    /// Whether a message is lost.
    pub(crate) loses: fn(&Envelope) -> bool,
    /// Whether a message is delivered twice.
    pub(crate) doubles: fn(&Envelope) -> bool,
    /// Disks that do not finish.
    pub(crate) slow_disks: Vec<u64>,
    /// Whether the replicas that start from now on are detached.
    pub(crate) is_detached: bool,
    /// Appliers that finish a work only in [`World::finish_work`].
    pub(crate) slow_machines: Vec<u64>,
    /// How often a work may go on after its first command or query.
    pub(crate) steps: u32,
    /// Nodes that can neither send nor receive.
    pub(crate) cut_off: Vec<u64>,
    /// Everything sent, also what was lost.
    pub(crate) sent: Vec<Envelope>,
    /// Loses, doubles and delays messages by these dice.
    pub(crate) dice: Option<Dice>,
    /// Messages that the dice hold back.
    late: Vec<Envelope>,
    /// Which nodes reported that states differ, and that no majority agrees.
    pub(crate) reports: Vec<u64>,
    /// The recordings of each node.
    pub(crate) files: BTreeMap<u64, recording::Files>,
    /// The test has changed a state, so the recordings lack something.
    pub(crate) is_tampered: bool,
    /// The sum that node 1 has before any command, at each of its starts from now on.
    pub(crate) initial_sum: u64,
    rounds: u64,
}

/// Each node runs again from its recordings.
impl Drop for World {
    fn drop(&mut self) {
        self.nodes.values_mut().for_each(|node| node.replica.end());
        if std::thread::panicking() || self.is_tampered {
            return;
        }
        for (id, files) in &self.files {
            let mut before = None;
            for (number, file) in files.lock().unwrap().iter().enumerate() {
                match recording::replay(file) {
                    Ok(played) => {
                        played.check_follows(before.as_ref());
                        before = Some(played);
                    }
                    Err(what) => panic!("node {id}, recording {number}: {what}"),
                }
            }
        }
    }
}

impl World {
    pub(crate) fn new(voters: u64) -> World {
        World::found(ReplicaConfig::default(), Configuration::of_voters((1..=voters).map(member)), voters)
    }

    /// Starts `servers` nodes of a founding configuration; the others exist on paper only.
    pub(crate) fn found(config: ReplicaConfig, founding: Configuration, servers: u64) -> World {
        let mut world = World {
            now: Instant(1_000_000),
            config,
            journal: JournalConfig { segment_bytes: 64 << 10, ..JournalConfig::default() },
            on_damage: OnDamage::Refuse,
            nodes: BTreeMap::new(),
            network: VecDeque::new(),
            loses: |_| false,
            doubles: |_| false,
            slow_disks: Vec::new(),
            is_detached: false,
            slow_machines: Vec::new(),
            steps: u32::MAX,
            cut_off: Vec::new(),
            sent: Vec::new(),
            dice: None,
            late: Vec::new(),
            reports: Vec::new(),
            files: BTreeMap::new(),
            is_tampered: false,
            initial_sum: 0,
            rounds: 0,
        };
        for id in 1..=servers {
            let mut files = Files::new();
            perform(&mut files, &initialise(identity(id), &founding));
            world.start(id, files);
        }
        world
    }

    fn start(&mut self, id: u64, mut files: Files) {
        let recovery =
            Recovery::start(self.journal.clone(), &files, self.on_damage).expect("the disk is whole");
        perform(&mut files, recovery.ops());
        let (journal, disk) = recovery.finish();
        let sum = if id == 1 { self.initial_sum } else { 0 };
        let (config, state) = (self.config.clone(), Counter { sum, ..Counter::default() });
        let (replica, applier) = if self.is_detached {
            let (replica, applier) = Replica::detached(config, journal, disk, state, self.now, 42).unwrap();
            (replica, Some(applier))
        } else {
            (Replica::new(config, journal, disk, state, self.now, 42).unwrap(), None)
        };
        let mut replica = Recorder::new(replica);
        recording::record(&mut replica, applier.as_ref(), self.files.entry(id).or_default().clone());
        let (replies, batches) = (BTreeMap::new(), VecDeque::new());
        let node = Node { replica, files, replies, batches, applier, work: None, is_recording_full: false };
        self.nodes.insert(id, node);
    }

    /// The same world, started again with detached replicas.
    pub(crate) fn detached(mut self) -> World {
        self.is_detached = true;
        for id in 1..=self.nodes.len() as u64 {
            self.restart(id);
        }
        self
    }

    /// The process is killed and started again.
    pub(crate) fn restart(&mut self, id: u64) {
        let mut node = self.nodes.remove(&id).unwrap();
        node.replica.end();
        self.start(id, node.files);
    }

    /// Does everything that can be done now.
    pub(crate) fn settle(&mut self) {
        loop {
            let mut idle = true;
            let ids: Vec<u64> = self.nodes.keys().copied().collect();
            for id in ids {
                idle &= !self.drain(id);
                self.rounds += 1;
                if self.rounds.is_multiple_of(37) {
                    self.begin_anew(id);
                }
            }
            while let Some(envelope) = self.network.pop_front() {
                idle = false;
                self.deliver(envelope);
            }
            if idle {
                return;
            }
        }
    }

    /// Begins the next recording of a node, now or as soon as that is possible.
    pub(crate) fn begin_anew(&mut self, id: u64) {
        let node = self.nodes.get_mut(&id).unwrap();
        node.is_recording_full = !node.replica.begin_anew();
    }

    /// What the applier of a node has to do.
    pub(crate) fn work(&self, id: u64) -> Option<String> {
        self.nodes[&id].work.as_ref().map(|work| format!("{work:?}"))
    }

    /// A slow applier finishes one work.
    pub(crate) fn finish_work(&mut self, id: u64) {
        self.nodes.get_mut(&id).unwrap().finish_work(self.now, self.steps);
        self.settle();
    }

    fn deliver(&mut self, envelope: Envelope) {
        if self.cut_off.contains(&envelope.from.id.0) || self.cut_off.contains(&envelope.to.id.0) {
            return;
        }
        let mut copies = if (self.loses)(&envelope) { 0 } else { 1 + usize::from((self.doubles)(&envelope)) };
        if let Some(dice) = &mut self.dice {
            match dice.roll(16) {
                0 => copies = 0,
                1 => copies = 2,
                2 => self.late.push(envelope.clone()),
                3 => {
                    copies = 0;
                    self.late.push(envelope.clone());
                }
                _ => {}
            }
            if !self.late.is_empty() && dice.roll(16) == 0 {
                let at = dice.roll(self.late.len() as u64) as usize;
                self.network.push_back(self.late.swap_remove(at));
            }
        }
        let Some(node) = self.nodes.get_mut(&envelope.to.id.0) else { return };
        for _ in 0..copies {
            let result = node.replica.handle_message(self.now, envelope.clone());
            if matches!(result, Err(Violation::StatesDiffer { .. })) {
                self.reports.push(envelope.to.id.0);
                continue;
            }
            let old = matches!(result, Err(Violation::BootWentBack { .. }));
            assert!(result.is_ok() || (old && self.dice.is_some()), "nobody here breaks a rule: {result:?}");
        }
    }

    fn drain(&mut self, id: u64) -> bool {
        let node = self.nodes.get_mut(&id).unwrap();
        let mut busy = false;
        loop {
            node.replica.check_invariants().expect("the invariants hold");
            while let Some(action) = node.replica.poll_action() {
                busy = true;
                match action {
                    ReplicaAction::Send(envelope) => {
                        self.sent.push(envelope.clone());
                        self.network.push_back(envelope);
                    }
                    ReplicaAction::Disk(batch) => node.batches.push_back(batch.ops),
                    ReplicaAction::Receive(job) => {
                        perform(&mut node.files, &job.ops);
                        node.replica.handle_receive_done(self.now);
                    }
                    ReplicaAction::TakeSnapshot(job) => {
                        let files = &mut node.files;
                        let written = job.write(&mut |op| {
                            perform(files, &[op]);
                            Ok::<(), String>(())
                        });
                        node.replica.handle_snapshot_written(self.now, &written.expect("the disk is whole"));
                    }
                    ReplicaAction::RestoreSnapshot(job) => {
                        let files = &node.files;
                        let restored = job.read(&mut |file, offset, bytes| files.read(file, offset, bytes));
                        node.replica.handle_restored(self.now, &job, restored);
                    }
                    ReplicaAction::Load(job) => {
                        let files = &node.files;
                        let loaded = job.run(&mut |file, offset, bytes| files.read(file, offset, bytes));
                        node.replica.handle_loaded(self.now, loaded);
                    }
                    ReplicaAction::Reply(ticket, outcome) => {
                        let before = node.replies.insert(ticket, outcome);
                        assert!(before.is_none(), "{ticket:?} has two replies");
                    }
                    ReplicaAction::ChangeEnded(..) | ReplicaAction::RoleChanged(_) => {}
                }
            }
            assert!(node.batches.len() <= 1, "one batch at a time");
            if node.poll_work(self.slow_machines.contains(&id)) {
                node.finish_work(self.now, self.steps);
                busy = true;
                continue;
            }
            if self.slow_disks.contains(&id) {
                return busy;
            }
            let Some(ops) = node.batches.pop_front() else { return busy };
            perform(&mut node.files, &ops);
            node.replica.handle_batch_done(self.now);
        }
    }

    /// Lets time pass, in steps of what the nodes wait for.
    pub(crate) fn pass(&mut self, span: Span) {
        let until = self.now.plus(span);
        self.settle();
        loop {
            let next = self.nodes.values().filter_map(|node| node.replica.next_tick()).min();
            let Some(next) = next.filter(|next| *next <= until) else { break };
            self.now = self.now.max(next);
            for node in self.nodes.values_mut() {
                node.replica.tick(self.now);
            }
            self.settle();
        }
        self.now = until;
    }

    /// Waits until somebody leads whom all others follow.
    pub(crate) fn elect(&mut self) -> u64 {
        for _ in 0..100 {
            self.pass(Span::from_millis(100));
            let leader = self.nodes.iter().find(|(_, node)| node.replica.raft().is_leader());
            if let Some((&id, _)) = leader
                && self.nodes.values().all(|node| node.replica.raft().leader() == Some(member(id)))
            {
                return id;
            }
        }
        panic!("no leader in 10 seconds");
    }

    pub(crate) fn follower(&self, leader: u64) -> u64 {
        *self.nodes.keys().find(|id| **id != leader).unwrap()
    }

    pub(crate) fn at(&mut self, id: u64) -> &mut Recorder<Counter> {
        &mut self.nodes.get_mut(&id).unwrap().replica
    }

    pub(crate) fn state(&self, id: u64) -> &Counter {
        let node = &self.nodes[&id];
        node.applier.as_ref().map_or_else(|| node.replica.state(), Applier::state)
    }

    /// Its memory is damaged.
    pub(crate) fn state_mut(&mut self, id: u64) -> &mut Counter {
        self.is_tampered = true;
        self.at(id).state_mut()
    }

    pub(crate) fn propose(&mut self, id: u64, request: Option<SessionRequest>, by: u64) -> Ticket {
        let now = self.now;
        self.at(id).propose(now, request, Command::Add(by))
    }

    /// Proposes a command, and does everything that can be done now.
    pub(crate) fn command(&mut self, id: u64, command: Command) -> Ticket {
        let now = self.now;
        let ticket = self.at(id).propose(now, None, command);
        self.settle();
        ticket
    }

    pub(crate) fn query(&mut self, id: u64) -> Ticket {
        let now = self.now;
        self.at(id).query(now, ())
    }

    pub(crate) fn open_session(&mut self, id: u64) -> SessionId {
        let now = self.now;
        let ticket = self.at(id).open_session(now);
        self.pass(Span::from_millis(100));
        match self.reply(id, ticket) {
            Some(Outcome::Opened(session)) => session,
            other => panic!("no session: {other:?}"),
        }
    }

    pub(crate) fn reply(&self, id: u64, ticket: Ticket) -> Option<OutcomeOf<Counter>> {
        self.nodes[&id].replies.get(&ticket).cloned()
    }

    pub(crate) fn forwards(&self) -> Vec<&Envelope> {
        self.sent.iter().filter(|envelope| is_forward(envelope)).collect()
    }

    /// All replicas have applied the same, without a stop.
    pub(crate) fn assert_equal(&self) {
        let mut seen = self.nodes.iter().map(|(id, node)| {
            assert_eq!(node.replica.stopped(), None::<&StopReason>);
            let sessions = node.applier.as_ref().map_or_else(|| node.replica.sessions(), Applier::sessions);
            (node.replica.applied(), self.state(*id), sessions)
        });
        let first = seen.next().unwrap();
        assert!(seen.all(|other| other == first));
        assert_eq!(self.reports, []);
    }
}

pub(crate) fn is_forward(envelope: &Envelope) -> bool {
    matches!(envelope.message, Message::Forward(_))
}

pub(crate) fn is_forward_answer(envelope: &Envelope) -> bool {
    matches!(envelope.message, Message::ForwardAnswer(_))
}

pub(crate) fn is_comparison(envelope: &Envelope) -> bool {
    matches!(envelope.message, Message::StateDigest(_) | Message::DigestRequest(_))
}
