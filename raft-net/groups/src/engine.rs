//! The event loop: the one thread that owns the groups.
//!
//! ```text
//! wait for an input -> take the others that are there -> tick -> perform the actions -> send -> (again)
//! ```
//!
//! All inputs of a round share one batch and few datagrams. Groups may take their turns between the inputs, but the batch, the jobs, the
//! replies and the datagrams leave only at the end of the round.

mod callers;
mod replies;
mod waiters;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use raft_core::wire::WireError;
use raft_core::{Instant, Span, Violation};
use raft_groups::{Action, Event, GroupId, Groups, Guard, Job, LOOKAHEAD};
use raft_net::StopReason;
use raft_node::Watchdog;
use tokio::sync::{Semaphore, broadcast};

pub(crate) use self::callers::{Callers, Served, check_member};
pub(crate) use self::replies::{Courier, Replies};
pub(crate) use self::waiters::{Awaited, Waiters};
use crate::config::{GroupsConfig, duration, span};
use crate::counters::Counters;
use crate::input::{Input, Request};
use crate::node::NodeFigures;
use crate::pulse::Pulse;
use crate::states::Machine;
use crate::threads::Threads;
use crate::transport::{Datagrams, News, Outlet};

/// The most inputs of a round.
const INPUTS_MAX: usize = 4_096;
/// Once so many groups have a request, they take their turns at once. Later they would have left the processor's cache. Fewer groups wait
/// for the end of the round, so that their further commands join the same append.
const TURNS_WAITING_MAX: usize = 2 * LOOKAHEAD;
/// How often the metrics are updated. That looks at each group.
const PUBLISH_EVERY: Span = Span::from_millis(1_000);
/// How long a node waits for its threads when one of them is known to hang.
const LAST_WAIT: Duration = Duration::from_secs(1);

pub(crate) struct Engine<S: Machine> {
    pub(crate) groups: Groups<S>,
    pub(crate) callers: Callers,
    pub(crate) waiters: Waiters,
    /// Only its counters are kept up to date.
    counted: NodeFigures,
    counters: Counters,
    clock: Box<dyn Fn() -> Instant + Send>,
    ends: Ends<S>,
    threads: Threads<S>,
    /// Stored only to reuse its capacity.
    inputs: Vec<Input<S>>,
    /// Batches and jobs on other threads.
    under_way: usize,
    watchdog: Watchdog,
    /// When it next looks for stuck threads.
    look_at: Instant,
    publish_at: Instant,
    /// When it may next log a limit that is too low.
    report_at: Instant,
    /// The two reasons to lead no group: a caller wants that, or no thread is left for jobs.
    is_draining: bool,
    is_held_up: bool,
    election_timeout: Span,
    stop_after: Duration,
    /// It takes no datagram and no tick any more.
    is_closing: bool,
    reason: Option<StopReason>,
}

/// What connects the event loop with the handles and the root.
pub(crate) struct Ends<S: Machine> {
    pub(crate) inputs: Receiver<Input<S>>,
    /// The room for requests.
    pub(crate) room: Arc<Semaphore>,
    pub(crate) events: broadcast::Sender<(GroupId, Event)>,
    pub(crate) outlet: Outlet,
    pub(crate) pulse: Arc<Pulse>,
}

impl<S: Machine> Engine<S> {
    /// The time of the groups must be 0.
    pub(crate) fn new(
        config: &GroupsConfig,
        groups: Groups<S>,
        threads: Threads<S>,
        ends: Ends<S>,
        replies: Replies,
    ) -> Engine<S> {
        Engine {
            groups,
            callers: Callers::new(replies),
            waiters: Waiters::default(),
            counted: NodeFigures::default(),
            counters: Counters::new(config.root.id),
            publish_at: Instant(0),
            clock: raft_net::shared::clock(),
            ends,
            threads,
            inputs: Vec::new(),
            under_way: 0,
            look_at: Instant(0),
            report_at: Instant(0),
            is_draining: false,
            is_held_up: false,
            watchdog: Watchdog::new(&raft_net::shared::limits(&config.disk)),
            election_timeout: config.options.replica.raft.election_timeout,
            stop_after: config.disk.stop_after,
            is_closing: false,
            reason: None,
        }
    }

    /// Each call reads the clock: a lease must not be judged by the time at which a round began.
    pub(crate) fn now(&self) -> Instant {
        (self.clock)()
    }

    pub(crate) fn figures(&self) -> NodeFigures {
        NodeFigures {
            replicas: self.groups.figures(),
            present: self.groups.present().to_vec(),
            links: self.groups.links().collect(),
            ..self.counted
        }
    }

    /// Updates the metrics, and logs a disk that has become low.
    fn publish(&mut self) {
        let figures = self.figures();
        match (
            std::mem::replace(&mut self.counted.replicas, figures.replicas).is_disk_low,
            figures.replicas.is_disk_low,
        ) {
            (false, true) => {
                tracing::error!("the disk is nearly full, so the node refuses new groups and commands")
            }
            (true, false) => tracing::info!("the disk has space again"),
            (false, false) | (true, true) => {}
        }
        self.counters.publish(figures);
    }

    pub(crate) fn drain(&mut self, is_draining: bool) {
        self.is_draining = is_draining;
        self.groups.drain(is_draining || self.is_held_up);
    }

    /// Returns when the node has stopped, and its directory and its stores are free.
    pub(crate) fn run(mut self) -> StopReason {
        let served = catch_unwind(AssertUnwindSafe(|| self.serve()));
        // To close thousands of stores may take any time.
        self.ends.pulse.end();
        // After a panic, the replicas are not called again.
        let is_intact = served.is_ok();
        let reason = served.ok().and(self.reason.take()).unwrap_or(StopReason::Broken);
        tracing::info!(%reason, "the groups stop");
        let hangs = matches!(reason, StopReason::DiskStalled(_)) || (self.is_closing && self.under_way > 0);
        let now = self.now();
        let Engine { mut groups, mut callers, waiters, ends, threads, stop_after, .. } = self;
        ends.room.close();
        let ended = threads.close();
        if is_intact {
            callers.stop(&mut groups, now);
        }
        drop((callers, waiters, ends, groups));
        if ended.recv_timeout(if hangs { LAST_WAIT } else { stop_after }) == Err(RecvTimeoutError::Timeout) {
            tracing::warn!("a state machine or the disk hangs; its files stay in use until it returns");
        }
        reason
    }

    fn serve(&mut self) {
        self.run_until(Span(u64::MAX), |engine| engine.reason.is_some());
        self.ends.room.close();
        self.run_until(self.election_timeout, |engine| engine.callers.is_idle());
        self.is_closing = !self.groups.has_failed();
        self.run_until(self.election_timeout, |engine| engine.under_way == 0);
        for group in self.groups.seats().map(|seat| seat.group).collect::<Vec<_>>() {
            // A replica that does not run has nothing to sync.
            let _ = self.groups.inspect(self.now(), group, move |applier| {
                if let Err(error) = applier.sync() {
                    tracing::warn!(%group, %error, "a store has failed; the next start applies the log again");
                }
            });
        }
        self.run_until(span(self.stop_after), |engine| engine.under_way == 0);
    }

    /// Runs rounds until something holds, the time is over or the disk has failed.
    fn run_until(&mut self, limit: Span, is_done: fn(&Engine<S>) -> bool) {
        let deadline = self.now().plus(limit);
        loop {
            self.end_round();
            if is_done(self) || self.groups.has_failed() || self.now() >= deadline {
                return;
            }
            let ticks = self.callers.services.next_tick().into_iter().chain([self.groups.next_tick()]);
            let wake = ticks
                .filter(|_| !self.is_closing)
                .fold(deadline.min(self.watchdog.next_look()).min(self.look_at), Instant::min);
            self.ends.pulse.end();
            let first = self.ends.inputs.recv_timeout(duration(wake.since(self.now()))).ok();
            self.ends.pulse.begin();
            self.handle_inputs(first);
        }
    }

    /// Handles the inputs of a round, a few at a time, so that their groups can be prefetched.
    fn handle_inputs(&mut self, first: Option<Input<S>>) {
        let (mut inputs, mut requests) = (std::mem::take(&mut self.inputs), 0);
        inputs.extend(first);
        for _ in 0..INPUTS_MAX / LOOKAHEAD {
            inputs.extend(self.ends.inputs.try_iter().take(LOOKAHEAD - inputs.len()));
            if inputs.is_empty() {
                break;
            }
            self.prefetch(inputs.iter().filter_map(Input::group));
            for input in inputs.drain(..) {
                requests += usize::from(matches!(input, Input::Request(_)));
                self.handle_input(input);
            }
            if self.groups.turns_waiting() >= TURNS_WAITING_MAX {
                self.perform(Groups::poll_turns);
            }
        }
        self.ends.room.add_permits(requests);
        self.inputs = inputs;
    }

    /// Each group takes its turn right after its job, while it is in the processor's cache.
    fn handle_jobs(&mut self, jobs: Vec<Job<S>>) {
        let mut jobs = jobs.into_iter();
        while jobs.len() > 0 {
            let (next, later) = jobs.as_slice().split_at(jobs.len().min(LOOKAHEAD));
            self.prefetch(next.iter().filter_map(Job::group));
            later.iter().take(LOOKAHEAD).for_each(Job::prefetch);
            for job in jobs.by_ref().take(LOOKAHEAD) {
                self.under_way -= 1;
                self.threads.note_done(&job);
                self.groups.handle_job(self.now(), job);
                self.perform(Groups::poll_turns);
            }
        }
    }

    fn prefetch(&self, groups: impl Iterator<Item = GroupId> + Clone) {
        self.callers.services.prefetch(groups.clone());
        self.groups.prefetch(groups);
    }

    fn handle_input(&mut self, input: Input<S>) {
        let now = self.now();
        match input {
            Input::Request(Request::Call { group, ask, began, limit, reply }) => {
                let left = span(limit.saturating_sub(began.elapsed()));
                self.callers.begin(&mut self.groups, now, group, (ask, left), reply);
            }
            Input::Request(Request::Run(task)) | Input::Notice(task) => task(self),
            Input::Network(_) if self.is_closing => {}
            Input::Network(News::Peers(nodes)) => self.groups.set_peers(now, &nodes),
            Input::Network(News::Arrived(datagrams)) => {
                for (from, datagram) in datagrams.iter() {
                    let result = self.groups.handle_datagram(now, from, datagram);
                    self.counted.datagrams_dropped += u64::from(result.is_err());
                    if result == Err(WireError::TooLarge) {
                        self.report_low_limit("command_bytes_max, append_bytes_max and chunk_bytes_max");
                    } else if let Err(error @ WireError::Version(_)) = result
                        && self.may_report()
                    {
                        tracing::error!(peer = %from, "a peer's messages are dropped: {error}");
                    }
                }
            }
            Input::BatchDone { syncs } => {
                self.under_way -= 1;
                self.counted.batches += 1;
                self.counted.syncs += syncs;
                self.groups.handle_batch_done(now);
            }
            Input::JobsDone(batch) => self.handle_jobs(batch.take()),
            Input::DiskLow(is_low) => self.groups.handle_disk_low(is_low),
            Input::DiskFailed(what) => self.fail(StopReason::DiskFailed(what)),
            Input::Stop(reason) => _ = self.reason.get_or_insert(reason),
        }
    }

    /// Whether to log a fault of a peer. It will occur again and again, so it is logged once a minute.
    fn may_report(&mut self) -> bool {
        let is_due = self.report_at <= self.now();
        if is_due {
            self.report_at = self.now().plus(Span::from_millis(60_000));
        }
        is_due
    }

    /// A peer sends more than a limit of this node allows.
    fn report_low_limit(&mut self, settings: &str) {
        if self.may_report() {
            tracing::error!("a replica can't catch up; raise {settings} to the values of the other nodes");
        }
    }

    fn fail(&mut self, reason: StopReason) {
        if !self.groups.has_failed() {
            self.reason = Some(reason);
            // This closes all stores.
            self.ends.pulse.end();
            self.groups.handle_disk_failed(self.now());
        }
    }

    fn watch_threads(&mut self, now: Instant) {
        let mut warn =
            |_, lasts: Span| tracing::warn!(ms = lasts.0 / 1_000, "the disk of the groups is slow");
        if self.watchdog.next_look() <= now && self.watchdog.look(now, &self.threads.operations(), &mut warn)
        {
            self.fail(StopReason::DiskStalled(self.stop_after));
        }
        if self.look_at <= now {
            self.look_at = now.plus(self.election_timeout);
            let was_held_up = std::mem::replace(&mut self.is_held_up, self.threads.replace_stuck());
            if self.is_held_up && !was_held_up {
                tracing::error!(
                    "state machines block all threads of a pool; the node gives up the leadership of its groups until one returns"
                );
            }
            self.drain(self.is_draining);
        }
    }

    fn end_round(&mut self) {
        let now = self.now();
        self.watch_threads(now);
        if self.publish_at <= now {
            self.publish_at = now.plus(PUBLISH_EVERY);
            self.publish();
        }
        if self.is_closing {
            self.groups.seal();
        } else {
            self.groups.tick(now);
            self.callers.tick(&mut self.groups, now);
        }
        self.perform_actions();
        self.threads.end_round();
        let (now, mut datagrams) = (self.now(), Datagrams::default());
        while let Some((to, datagram)) = self.groups.poll_transmit(now) {
            datagrams.push(to, datagram);
        }
        self.counted.datagrams_dropped += self.ends.outlet.send(datagrams);
    }

    /// Performs all actions, and hands the jobs and the replies to their threads.
    pub(crate) fn perform_actions(&mut self) {
        self.perform(Groups::poll_action_applying);
        self.threads.submit_jobs();
        self.callers.replies.flush();
    }

    /// Tells the services of an action. Returns it, unless it was only for them.
    #[inline]
    fn intercept(&mut self, action: Action<S>) -> Option<Action<S>> {
        // No service needs it, so the clock is not read.
        if let Action::Job(_) = action {
            return Some(action);
        }
        let now = self.now();
        let action = self.callers.services.intercept(&mut self.groups, now, action);
        self.callers.perform_duties(&mut self.groups, now);
        action
    }

    fn perform(&mut self, poll: fn(&mut Groups<S>, &mut Guard<'_>) -> Option<Action<S>>) {
        while let Some(action) = poll(&mut self.groups, &mut |_, apply| {
            if S::IS_QUICK { self.threads.apply_in_place(apply) } else { Ok(()) }
        }) {
            let Some(action) = self.intercept(action) else { continue };
            match action {
                Action::Disk(batch) => {
                    self.under_way += 1;
                    self.threads.perform(batch);
                }
                Action::Job(job) => match self.threads.run(job) {
                    Some(job) => self.groups.handle_job(self.now(), job),
                    None => self.under_way += 1,
                },
                Action::Reply(group, ticket, outcome) => {
                    self.callers.handle_reply::<S>(group, ticket, outcome)
                }
                Action::Event(group, event) => {
                    crate::events::log(group, &event);
                    if matches!(&event, Event::Violation(it) if matches!(**it, Violation::SnapshotTooLarge { .. }))
                    {
                        self.report_low_limit("snapshot_bytes_max");
                    }
                    self.waiters.handle_event(group, &event);
                    let _ = self.ends.events.send((group, event));
                }
                _ => {}
            }
        }
    }
}
