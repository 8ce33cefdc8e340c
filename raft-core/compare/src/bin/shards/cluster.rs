//! The threads, which are the same for both sides. A node has an event loop, a writer of its log, and a thread for other work on files.

use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::{self, Scope};
use std::time::{Duration, Instant};

use bytes::Bytes;
use raft_compare::tally::{Command, Tally};

use crate::Result;
use crate::clients::Clients;
use crate::network::Outbox;
use crate::settings::{NODES, Settings};

/// An idle loop looks at its goal this often.
const SLEEP_MAX: Duration = Duration::from_millis(2);
/// A phase fails if it takes this much longer than the load.
const PATIENCE: Duration = Duration::from_secs(40);
const ROUND_EVENTS_MAX: usize = 4_096;

/// One node of either side. Nodes and groups are numbered from 0.
pub trait Node: Send + Sized {
    const NAME: &'static str;
    /// What blocks. It returns to its node when it is done.
    type Work: Send;
    /// What a thread needs to perform work.
    type Disk: Send;

    /// Recovers a directory, which may be empty.
    fn open(settings: &Settings, number: usize, groups: usize, path: &Path) -> Result<Self>;
    /// Gives each group three voters and its leader.
    fn form(cluster: &mut Cluster<Self>) -> Result;
    fn disk(&self) -> Self::Disk;
    fn perform(disk: &mut Self::Disk, work: &mut Self::Work) -> Result;
    fn handle_done(&mut self, work: Self::Work, outbox: &mut Outbox) -> Result;
    fn handle_frames(&mut self, from: usize, buffer: Bytes) -> Result;
    fn propose(&mut self, group: usize, command: &Command) -> Result;
    /// Does all that is due. Returns the time until the next timer.
    fn round(&mut self, clients: &mut Clients, out: &mut Output<Self>) -> Result<Duration>;
    fn is_leader(&self, group: usize) -> bool;
    /// A recent state of a replica. Ask again after a round for a newer one.
    fn poll_state(&mut self, group: usize) -> Result<Tally>;
    /// Whether a restarted replica has applied what it knows to be committed. Asking must cost next to nothing, because it is timed.
    fn has_replayed(&mut self, group: usize, commands: u64) -> Result<bool> {
        Ok(self.poll_state(group)?.commands >= commands)
    }
}

pub struct Output<N: Node> {
    pub outbox: Outbox,
    /// A batch of the log. One is under way at a time.
    pub write: Option<N::Work>,
    pub background: Vec<N::Work>,
}

enum Event<N: Node> {
    Frames(usize, Bytes),
    Done(Result<N::Work>),
}

pub struct Host<N: Node> {
    pub number: usize,
    pub node: N,
    pub clients: Clients,
    inbox: Receiver<Event<N>>,
}

pub struct Cluster<N: Node> {
    pub hosts: Vec<Host<N>>,
    pub groups: usize,
    wiring: Wiring<N>,
}

struct Wiring<N: Node> {
    inboxes: Vec<Sender<Event<N>>>,
    writes_inline: bool,
    phase_max: Duration,
}

impl<N: Node> Cluster<N> {
    /// Opens all nodes at once, each in the subdirectory with its number.
    pub fn open(settings: &Settings, groups: usize, path: &Path) -> Result<Cluster<N>> {
        let opened = in_parallel(0..NODES, |number| {
            let (path, (sender, inbox)) = (path.join(number.to_string()), channel());
            std::fs::create_dir_all(&path)?;
            let node = N::open(settings, number, groups, &path)?;
            Ok((Host { number, node, clients: Clients::new(groups), inbox }, sender))
        });
        let (hosts, inboxes) = opened?.into_iter().unzip();
        let (writes_inline, phase_max) = (settings.writes_inline, settings.duration + PATIENCE);
        Ok(Cluster { hosts, groups, wiring: Wiring { inboxes, writes_inline, phase_max } })
    }

    /// Runs until each node has met the goal, of which it has its own copy. Afterwards no thread runs.
    pub fn run(
        &mut self,
        phase: &str,
        goal: impl FnMut(&mut Host<N>) -> Result<bool> + Clone + Sync,
    ) -> Result {
        let finished = AtomicUsize::new(0);
        let run = |host: &mut Host<N>| {
            self.wiring.run_loop(host, &mut goal.clone(), &finished).map_err(|error| {
                finished.store(NODES, Relaxed);
                format!("{}, node {}, {phase}: {error}", N::NAME, host.number).into()
            })
        };
        in_parallel(self.hosts.iter_mut(), run).map(drop)
    }

    /// Runs until each replica has met the goal once.
    pub fn run_each(
        &mut self,
        phase: &str,
        goal: impl Fn(&mut Host<N>, usize) -> Result<bool> + Sync,
    ) -> Result {
        let (mut open, mut due, goal) = (Vec::from_iter(0..self.groups), Instant::now(), &goal);
        self.run(phase, move |host| {
            if due <= Instant::now() {
                for group in std::mem::take(&mut open) {
                    open.extend((!goal(host, group)?).then_some(group));
                }
                // A look takes about a microsecond, and must stay a small part of the work.
                due = Instant::now() + Duration::from_micros(10) * open.len() as u32;
            }
            Ok(open.is_empty())
        })
    }
}

impl<N: Node> Wiring<N> {
    fn run_loop(
        &self,
        host: &mut Host<N>,
        goal: &mut dyn FnMut(&mut Host<N>) -> Result<bool>,
        finished: &AtomicUsize,
    ) -> Result {
        thread::scope(|scope| {
            let (writer, background) = (self.start_worker(scope, host), self.start_worker(scope, host));
            let mut out = Output { outbox: Outbox::default(), write: None, background: Vec::new() };
            let (start, mut disk, mut is_met, mut sleep) =
                (Instant::now(), host.node.disk(), false, Duration::ZERO);
            while finished.load(Relaxed) < NODES {
                if start.elapsed() > self.phase_max {
                    return Err(format!("not finished after {:?}", self.phase_max).into());
                }
                let first = host.inbox.recv_timeout(sleep.min(SLEEP_MAX));
                for event in first.into_iter().chain(host.inbox.try_iter()).take(ROUND_EVENTS_MAX) {
                    match event {
                        Event::Frames(from, buffer) => host.node.handle_frames(from, buffer)?,
                        Event::Done(work) => host.node.handle_done(work?, &mut out.outbox)?,
                    }
                }
                if !is_met && goal(host)? {
                    is_met = true;
                    finished.fetch_add(1, Relaxed);
                }
                sleep = host.node.round(&mut host.clients, &mut out)?;
                // Messages leave first, so a leader writes while its followers do (thesis §10.2.1).
                for (to, buffer) in out.outbox.drain() {
                    self.deliver(to, Event::Frames(host.number, buffer.into()));
                }
                for work in out.background.drain(..) {
                    background.send(work).map_err(|_| "the background thread has panicked")?;
                }
                match out.write.take() {
                    Some(work) if self.writes_inline => self.perform(host.number, &mut disk, work),
                    Some(work) => writer.send(work).map_err(|_| "the writer has panicked")?,
                    None => {}
                }
            }
            Ok(())
        })
    }

    fn start_worker<'a>(&'a self, scope: &'a Scope<'a, '_>, host: &Host<N>) -> Sender<N::Work> {
        let ((sender, queue), number, mut disk) = (channel(), host.number, host.node.disk());
        scope.spawn(move || queue.iter().for_each(|work| self.perform(number, &mut disk, work)));
        sender
    }

    fn perform(&self, number: usize, disk: &mut N::Disk, mut work: N::Work) {
        self.deliver(number, Event::Done(N::perform(disk, &mut work).map(|()| work)));
    }

    fn deliver(&self, to: usize, event: Event<N>) {
        self.inboxes[to].send(event).expect("an inbox lives as long as its cluster");
    }
}

fn in_parallel<T: Send, R: Send>(
    items: impl Iterator<Item = T>,
    work: impl Fn(T) -> Result<R> + Sync,
) -> Result<Vec<R>> {
    thread::scope(|scope| {
        let threads: Vec<_> = items.map(|item| scope.spawn(|| work(item))).collect();
        let results: Vec<_> = threads.into_iter().map(|thread| thread.join()).collect();
        results.into_iter().map(|result| result.map_err(|_| "a node has panicked")?).collect()
    })
}
