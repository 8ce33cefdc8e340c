//! A host of raft-groups.

mod files;

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{self, Duration};

use bytes::Bytes;
use raft_compare::tally::{Command, Tally};
use raft_core::journal::{Batch, DiskOp};
use raft_core::replica::Outcome;
use raft_core::{Incarnation, Instant, Member, NodeId, Span};
use raft_groups::{
    Action, Event, GroupError, GroupId, Groups, Host, Job, JobKind, Options, Recovery, is_worth_zeros,
};

use self::files::Files;
use crate::Result;
use crate::clients::Clients;
use crate::cluster::{Cluster, Node, Output};
use crate::meter::LOADS;
use crate::network::{Outbox, frames};
use crate::settings::{ELECTION_HEARTBEATS, HEARTBEAT, NODES, Settings};

pub struct Ours {
    groups: Groups<Tally>,
    ids: Vec<GroupId>,
    numbers: HashMap<GroupId, usize, foldhash::fast::FixedState>,
    files: Files,
    start: time::Instant,
    /// What the last inspection of each replica has seen.
    states: Vec<Tally>,
    inspector: Sender<(usize, Tally)>,
    inspected: Receiver<(usize, Tally)>,
}

pub enum Work {
    Batch(Batch),
    Job(Job<Tally>),
}

impl Node for Ours {
    const NAME: &'static str = "raft-groups";
    type Work = Work;
    type Disk = Files;

    fn open(settings: &Settings, number: usize, count: usize, path: &Path) -> Result<Ours> {
        let (mut files, owner) =
            (Files::new(path), Member { id: node_id(number), incarnation: Incarnation(1) });
        let recovery = Recovery::start(options(settings), owner, &files)?;
        recovery.ops().iter().try_for_each(|op| files.perform(op))?;
        let mut groups = recovery.finish(Instant(0), RandomState::new().hash_one(number));
        groups.set_peers(Instant(0), &Vec::from_iter((0..NODES).map(node_id)));
        let ((ids, numbers), (inspector, inspected)) = (Default::default(), channel());
        let (start, states) = (time::Instant::now(), vec![Tally::default(); count]);
        let mut node = Ours { groups, ids, numbers, files, start, states, inspector, inspected };
        node.index_groups();
        Ok(node)
    }

    fn form(cluster: &mut Cluster<Ours>) -> Result {
        cluster.run("meeting", |host| Ok(host.node.groups.present().len() == NODES - 1))?;
        for group in 0..cluster.groups {
            let mut founders =
                Vec::from_iter(cluster.hosts.iter_mut().map(|host| host.node.groups.new_founder()));
            founders.rotate_left(group % NODES);
            for Ours { groups, start, .. } in cluster.hosts.iter_mut().map(|host| &mut host.node) {
                groups.found_together(since(*start), &founders, group as u64)?;
            }
        }
        cluster.hosts.iter_mut().for_each(|host| host.node.index_groups());
        cluster.run_each("electing", |host, group| {
            let replica = host.node.groups.replica(host.node.ids[group]);
            Ok(replica.is_ok_and(|replica| replica.applied().0 > 0) || group % NODES != host.number)
        })
    }

    fn disk(&self) -> Files {
        self.files.for_another_thread()
    }

    fn perform(files: &mut Files, work: &mut Work) -> Result {
        files.writes_zeros = false;
        match work {
            Work::Batch(Batch { ops }) => {
                for op in ops.iter() {
                    files.writes_zeros =
                        matches!(op, DiskOp::Create { file, .. } if is_worth_zeros(ops, file));
                    files.perform(op)?;
                }
            }
            Work::Job(job) => job.run(files),
        }
        files.last_read.take();
        Ok(())
    }

    fn handle_done(&mut self, work: Work, _: &mut Outbox) -> Result {
        match work {
            Work::Batch(_) => self.groups.handle_batch_done(self.now()),
            Work::Job(job) => self.groups.handle_job(self.now(), job),
        }
        Ok(())
    }

    fn handle_frames(&mut self, from: usize, buffer: Bytes) -> Result {
        let now = self.now();
        Ok(frames(&buffer).try_for_each(|frame| self.groups.handle_datagram(now, node_id(from), frame))?)
    }

    fn propose(&mut self, group: usize, command: &Command) -> Result {
        Ok(self.groups.propose(self.now(), self.ids[group], None, command).map(drop)?)
    }

    fn round(&mut self, clients: &mut Clients, out: &mut Output<Ours>) -> Result<Duration> {
        let now = self.now();
        self.groups.tick(now);
        let mut guard = |_, apply: &mut dyn FnMut()| {
            catch_unwind(AssertUnwindSafe(apply)).map_err(|_| "it has panicked".into())
        };
        while let Some(action) = self.groups.poll_action_applying(&mut guard) {
            match action {
                Action::Disk(batch) => out.write = Some(Work::Batch(batch)),
                Action::Job(job) if job.kind() == JobKind::Files || job.group().is_none() => {
                    out.background.push(Work::Job(job));
                }
                Action::Job(mut job) => {
                    if job.kind() == JobKind::Read {
                        LOADS.fetch_add(1, Relaxed);
                    }
                    job.run(&mut self.files);
                    self.groups.handle_job(now, job);
                }
                Action::Reply(id, _, Outcome::Done(number)) => {
                    if let Some(command) = clients.handle_reply(self.numbers[&id], number) {
                        self.groups.propose(now, id, None, &command)?;
                    }
                }
                Action::Reply(id, _, outcome) => {
                    return Err(
                        format!("a command of group {} has ended as {outcome:?}", self.numbers[&id]).into()
                    );
                }
                Action::Event(id, event @ (Event::Violation(_) | Event::Damaged(_) | Event::Stopped(_))) => {
                    return Err(format!("group {} reports {event:?}", self.numbers[&id]).into());
                }
                _ => {}
            }
        }
        let now = self.now();
        while let Some((to, datagram)) = self.groups.poll_transmit(now) {
            out.outbox.push(to.0 as usize - 1, |out| out.extend_from_slice(datagram));
        }
        self.files.last_read.take();
        Ok(Duration::from_micros(self.groups.next_tick().since(self.now()).0))
    }

    fn is_leader(&self, group: usize) -> bool {
        self.groups.replica(self.ids[group]).is_ok_and(|replica| replica.raft().is_leader())
    }

    fn poll_state(&mut self, group: usize) -> Result<Tally> {
        self.inspected.try_iter().for_each(|(group, state)| self.states[group] = state);
        let inspector = self.inspector.clone();
        let asked = self.groups.inspect(self.now(), self.ids[group], move |applier| {
            inspector.send((group, *applier.state())).expect("the node that runs this job has the receiver");
        });
        match asked {
            Ok(()) | Err(GroupError::Starting(_)) => Ok(self.states[group]),
            Err(error) => Err(error.into()),
        }
    }

    /// An inspection is a job, and its result comes one look late. So it only serves to start a replica ahead of its turn.
    fn has_replayed(&mut self, group: usize, commands: u64) -> Result<bool> {
        match self.groups.replica(self.ids[group]) {
            Ok(replica) => Ok(replica.applied().0 >= replica.raft().status().commit.0.max(commands)),
            Err(_) => self.poll_state(group).map(|_| false),
        }
    }
}

impl Ours {
    fn now(&self) -> Instant {
        since(self.start)
    }

    /// The tag of a group is its number.
    fn index_groups(&mut self) {
        self.numbers = self.groups.seats().map(|seat| (seat.group, seat.tag as usize)).collect();
        self.ids = self.numbers.keys().copied().collect();
        self.numbers.iter().for_each(|(id, number)| self.ids[*number] = *id);
    }
}

fn since(start: time::Instant) -> Instant {
    Instant(start.elapsed().as_micros() as u64)
}

fn node_id(number: usize) -> NodeId {
    NodeId(number as u64 + 1)
}

/// The peer takes its limits from these too.
pub fn options(settings: &Settings) -> Options {
    let mut options = Options::default();
    options.balances_leaders = false;
    options.datagram_bytes_max = settings.datagram_bytes.unwrap_or(options.datagram_bytes_max);
    let raft = &mut options.replica.raft;
    raft.heartbeat_interval = Span(HEARTBEAT.as_micros() as u64);
    raft.election_timeout = Span((HEARTBEAT * ELECTION_HEARTBEATS).as_micros() as u64);
    // raft-rs repeats a message only after a heartbeat.
    (raft.retransmit_min, raft.retransmit_after) = (raft.heartbeat_interval, raft.heartbeat_interval);
    raft.recall_timeout = raft.election_timeout;
    raft.cache_bytes_max = settings.cache_bytes.unwrap_or(raft.cache_bytes_max);
    raft.commit_notices = settings.commit_notices;
    options
}
