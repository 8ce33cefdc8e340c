//! A host of raft-rs on raft-engine, with asynchronous `Ready`s: the writes of all groups that came during one batch share the next one.

mod files;
mod store;

use std::collections::VecDeque;
use std::mem;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use protobuf::Message as _;
use raft::eraftpb::Message;
use raft::{Config, RawNode, StateRole};
use raft_compare::tally::{Command, Tally};
use raft_engine::LogBatch;
use slog::{Discard, Logger, o};

use self::files::Engine;
use self::store::Store;
use crate::Result;
use crate::clients::Clients;
use crate::cluster::{Cluster, Node, Output};
use crate::network::{Outbox, frames};
use crate::settings::{ELECTION_HEARTBEATS, HEARTBEAT, NODES, Settings};

pub struct Peer {
    engine: Arc<Engine>,
    groups: Vec<Group>,
    /// The groups that may have a `Ready`.
    touched: VecDeque<usize>,
    /// The next batch, and how many were begun before it.
    batch: LogBatch,
    batches: u64,
    /// The other buffer. None while a batch is under way.
    spare: Option<LogBatch>,
    awaiting_next: Vec<Waiting>,
    awaiting_current: Vec<Waiting>,
    /// The commands that follow the replies of one `Ready`. The buffer is reused.
    next: Vec<Command>,
    tick_due: Instant,
    is_purging: bool,
    snapshot_after_bytes: u64,
}

struct Group {
    raw: RawNode<Store>,
    is_touched: bool,
    /// The last batch with a write of this group, counted from 1.
    batch: u64,
}

/// What is left of a `Ready` until it and those before it are durable.
struct Waiting {
    group: usize,
    ready: u64,
    messages: Vec<Message>,
}

pub enum Work {
    Write {
        batch: LogBatch,
        must_sync: bool,
    },
    /// It returns with the groups that should compact their logs.
    Purge(Vec<u64>),
}

impl Node for Peer {
    const NAME: &'static str = "raft-rs";
    type Work = Work;
    type Disk = Arc<Engine>;

    fn open(settings: &Settings, number: usize, count: usize, path: &Path) -> Result<Peer> {
        let (ours, logger) = (crate::ours::options(settings), Logger::root(Discard, o!()));
        let engine = Arc::new(files::open(path, ours.log_bytes_max, settings.prefill_mib)?);
        let start = |store: Store| {
            let config = Config {
                id: number as u64 + 1,
                applied: store.applied,
                heartbeat_tick: 1,
                election_tick: ELECTION_HEARTBEATS as usize,
                max_size_per_msg: ours.replica.raft.append_bytes_max,
                check_quorum: true,
                pre_vote: true,
                skip_bcast_commit: !settings.commit_notices,
                batch_append: true,
                ..Config::default()
            };
            Ok(Group { raw: RawNode::new(&config, store, &logger)?, is_touched: true, batch: 0 })
        };
        Ok(Peer {
            groups: Store::open_all(&engine, count)?.into_iter().map(start).collect::<Result<_>>()?,
            engine,
            touched: (0..count).collect(),
            batch: LogBatch::default(),
            batches: 0,
            spare: Some(LogBatch::default()),
            awaiting_next: Vec::new(),
            awaiting_current: Vec::new(),
            next: Vec::new(),
            tick_due: Instant::now() + HEARTBEAT,
            is_purging: false,
            snapshot_after_bytes: ours.replica.snapshot_after_bytes,
        })
    }

    fn form(cluster: &mut Cluster<Peer>) -> Result {
        for group in 0..cluster.groups {
            cluster.hosts[group % NODES].node.touch(group).campaign()?;
        }
        cluster
            .run_each("electing", |host, group| Ok(host.node.groups[group].raw.raft.raft_log.persisted > 0))
    }

    fn disk(&self) -> Arc<Engine> {
        Arc::clone(&self.engine)
    }

    fn perform(engine: &mut Arc<Engine>, work: &mut Work) -> Result {
        match work {
            Work::Write { batch, must_sync } => _ = engine.write(batch, *must_sync)?,
            Work::Purge(groups) => *groups = engine.purge_expired_files()?,
        }
        Ok(())
    }

    fn handle_done(&mut self, work: Work, outbox: &mut Outbox) -> Result {
        match work {
            Work::Write { batch, .. } => {
                self.spare = Some(batch);
                let mut durable = mem::take(&mut self.awaiting_current);
                for Waiting { group, ready, messages } in durable.drain(..) {
                    self.touch(group).on_persist_ready(ready);
                    send(group, messages, outbox)?;
                }
                self.awaiting_current = durable;
            }
            Work::Purge(groups) => {
                self.is_purging = false;
                for group in groups {
                    self.groups[group as usize].raw.mut_store().compact(&mut self.batch)?;
                }
            }
        }
        Ok(())
    }

    fn handle_frames(&mut self, _: usize, buffer: Bytes) -> Result {
        for frame in frames(&buffer) {
            let (group, body) = frame.split_first_chunk().ok_or("a frame names no group")?;
            // The commands stay in the buffer, and are not copied.
            let message = Message::parse_from_carllerche_bytes(&buffer.slice_ref(body))?;
            self.touch(u32::from_le_bytes(*group) as usize).step(message)?;
        }
        Ok(())
    }

    fn propose(&mut self, group: usize, command: &Command) -> Result {
        let bytes = postcard::to_io(command, Vec::with_capacity(command.payload.len() + 16))?;
        Ok(self.touch(group).propose(Vec::new(), bytes)?)
    }

    fn round(&mut self, clients: &mut Clients, out: &mut Output<Peer>) -> Result<Duration> {
        let now = Instant::now();
        if self.tick_due <= now {
            self.tick_due = now + HEARTBEAT;
            for group in 0..self.groups.len() {
                if self.groups[group].raw.tick() {
                    self.touch(group);
                }
            }
            if !mem::replace(&mut self.is_purging, true) {
                out.background.push(Work::Purge(Vec::new()));
            }
        }
        while let Some(group) = self.touched.pop_front() {
            while self.groups[group].raw.has_ready() {
                self.handle_ready(group, clients, &mut out.outbox)?;
            }
            self.groups[group].is_touched = false;
            self.trim(group)?;
        }
        if let Some(spare) = self.spare.take_if(|_| !self.batch.is_empty()) {
            let must_sync = !self.awaiting_next.is_empty();
            out.write = Some(Work::Write { batch: mem::replace(&mut self.batch, spare), must_sync });
            mem::swap(&mut self.awaiting_next, &mut self.awaiting_current);
            self.batches += 1;
        }
        Ok(self.tick_due - now)
    }

    fn is_leader(&self, group: usize) -> bool {
        self.groups[group].raw.raft.state == StateRole::Leader
    }

    fn poll_state(&mut self, group: usize) -> Result<Tally> {
        Ok(self.groups[group].raw.store().state)
    }
}

impl Peer {
    fn touch(&mut self, group: usize) -> &mut RawNode<Store> {
        if !mem::replace(&mut self.groups[group].is_touched, true) {
            self.touched.push_back(group);
        }
        &mut self.groups[group].raw
    }

    fn handle_ready(&mut self, group: usize, clients: &mut Clients, outbox: &mut Outbox) -> Result {
        let has_client = self.is_leader(group) && clients.under_way > 0;
        let Group { raw, batch, .. } = &mut self.groups[group];
        let (mut ready, mut next) = (raw.ready(), mem::take(&mut self.next));
        send(group, ready.take_messages(), outbox)?;
        for entry in ready.committed_entries() {
            if let Some(number) = raw.mut_store().apply(entry)?.filter(|_| has_client) {
                next.extend(clients.handle_reply(group, number));
            }
        }
        // A commit index alone is not written. It goes with the next entries, as in raft-groups.
        if ready.must_sync() {
            let hard_state = raw.raft.hard_state();
            raw.mut_store().stage(ready.take_entries(), &hard_state, &mut self.batch)?;
            *batch = self.batches + 1;
        }
        let waiting = Waiting { group, ready: ready.number(), messages: ready.take_persisted_messages() };
        raw.advance_append_async(ready);
        raw.advance_apply();
        if *batch > self.batches {
            self.awaiting_next.push(waiting);
        } else if *batch == self.batches && self.spare.is_none() {
            self.awaiting_current.push(waiting);
        } else {
            raw.on_persist_ready(waiting.ready);
            send(group, waiting.messages, outbox)?;
        }
        next.drain(..).try_for_each(|command| self.propose(group, &command))?;
        self.next = next;
        Ok(())
    }

    /// An entry stays in the cache until it is applied, and at a leader until all nodes have it. So none is read back under load.
    fn trim(&mut self, group: usize) -> Result {
        let (is_leader, raw) = (self.is_leader(group), &mut self.groups[group].raw);
        let mut through = raw.store().applied;
        if is_leader {
            through = raw.raft.prs().iter().map(|(_, progress)| progress.matched).fold(through, u64::min);
        }
        let store = raw.mut_store();
        store.evict(through);
        if store.applied_bytes >= self.snapshot_after_bytes { store.compact(&mut self.batch) } else { Ok(()) }
    }
}

fn send(group: usize, messages: Vec<Message>, outbox: &mut Outbox) -> Result {
    for message in &messages {
        outbox.push(message.to as usize - 1, |out| {
            out.extend_from_slice(&(group as u32).to_le_bytes());
            message.write_to_vec(out)
        })?;
    }
    Ok(())
}
