//! The measurements, on a cluster that grows from one member to three.

use std::collections::BTreeMap;
use std::fs::File;
use std::net::SocketAddr;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use raft_net::directory::FoundingRecord;
use raft_net::secure::ClusterSecret;
use raft_net::{NodeId, directory};
use raft_net_support::nodes::free_addresses;
use rustix::fs::{Advice, fadvise};
use xxhash_rust::xxh3::xxh3_64;

use crate::member::{data_directory, key_of, store};
use crate::process::Process;
use crate::rows::ROW_BYTES;

/// Of each kind; the median counts.
const RESTARTS: usize = 9;
/// The writes before a kill: half of what lies between two checkpoints.
const WRITES_BEFORE_KILL: u64 = 2_048;
/// They span about 16 checkpoints.
const STEADY_WRITES: u64 = 65_536;
/// Each longer pause during a join is printed.
const TOLD_PAUSE: Duration = Duration::from_millis(250);
/// More than any one order writes.
const STAMPS_PER_ORDER: u64 = 1 << 32;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Restart {
    Orderly,
    Killed,
    /// The store is also evicted from the cache of the operating system.
    KilledAndCold,
}

/// How a new member has joined.
pub(crate) struct Joined {
    /// Until it votes, and has answered a linearizable query.
    pub(crate) after: Duration,
    pub(crate) writes: usize,
    /// The longest time without an acknowledged write.
    pub(crate) pause: Duration,
}

pub(crate) struct Cluster<'a> {
    root: &'a Path,
    addresses: Vec<SocketAddr>,
    members: BTreeMap<u64, Process>,
    rows: u64,
    stamp: u64,
    peak_memory_bytes: u64,
}

impl Cluster<'_> {
    /// One member, with so many bytes of rows that have all gone through its log.
    pub(crate) fn filled(root: &Path, bytes: u64) -> Cluster<'_> {
        let first = data_directory(root, 1);
        let member = directory::generate(&first, NodeId(1)).expect("the directory is new");
        let founding = FoundingRecord::new(vec![member]).expect("one member is a cluster");
        let secret = ClusterSecret::generate().expect("there is randomness");
        directory::found_alone(&first, &founding, &secret).expect("the directory is generated");
        let (addresses, rows) = (free_addresses(3), bytes / ROW_BYTES);
        let mut cluster =
            Cluster { root, addresses, members: BTreeMap::new(), rows, stamp: 0, peak_memory_bytes: 0 };
        cluster.start(1);
        cluster.ask(1, &format!("fill {rows}"));
        cluster
    }

    /// The bytes that the only member writes for one command, when commands go to random rows in so many bytes of the state.
    pub(crate) fn bytes_per_write(&mut self, within_bytes: u64) -> u64 {
        let before = self.members[&1].written_bytes();
        self.write(STEADY_WRITES, within_bytes / ROW_BYTES);
        (self.members[&1].written_bytes() - before) / STEADY_WRITES
    }

    /// From the start of the only member's process until its node has started, and until it has answered a linearizable query.
    pub(crate) fn restart_times(&mut self, restart: Restart) -> [Duration; 2] {
        let times = [(); RESTARTS].map(|()| {
            self.take(1).shut_down();
            if restart != Restart::Orderly {
                self.start(1);
                self.write(WRITES_BEFORE_KILL, self.rows);
                self.take(1).kill();
            }
            if restart == Restart::KilledAndCold {
                let file = File::open(store(self.root, 1)).expect("the store exists");
                file.sync_all().expect("the store can be synced");
                fadvise(&file, 0, None, Advice::DontNeed).expect("the store can be evicted");
            }
            let began = Instant::now();
            self.start(1);
            ["ping", "stamp 0"].map(|order| {
                self.ask(1, order);
                began.elapsed()
            })
        });
        [0, 1].map(|step| {
            let mut times = times.map(|steps| steps[step]);
            times.sort();
            times[RESTARTS / 2]
        })
    }

    /// Adds a member while the first one takes writes.
    pub(crate) fn add_under_load(&mut self, id: u64) -> Joined {
        self.ask(1, &format!("prepare {id}"));
        self.begin_load(1);
        let began = Instant::now();
        self.start(id);
        self.ask(1, &format!("add {id}"));
        self.ask(id, "stamp 0");
        let ended = Instant::now();
        self.ask(1, "rest");
        let acknowledged = self.members[&1].take_acknowledged();
        let during = acknowledged.iter().map(|(_, at)| *at).filter(|at| (began..ended).contains(at));
        let moments: Vec<_> = [began].into_iter().chain(during).chain([ended]).collect();
        for pair in moments.windows(2).filter(|pair| pair[1] - pair[0] > TOLD_PAUSE) {
            eprintln!("writes pause from {:.1?} for {:.0?}", pair[0] - began, pair[1] - pair[0]);
        }
        let pause = moments.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default();
        Joined { after: ended - began, writes: moments.len() - 2, pause }
    }

    /// Shuts a member down while another one takes writes, starts it after a while, and waits until it answers a query.
    pub(crate) fn restart_under_load(&mut self, id: u64, down: Duration) {
        let writer = 1 + id % 3;
        self.begin_load(writer);
        self.take(id).shut_down();
        thread::sleep(down);
        self.start(id);
        self.ask(id, "stamp 0");
        self.ask(writer, "rest");
    }

    /// Kills one, two or all members at a random moment under load, and starts them again. Returns how many writes were acknowledged.
    ///
    /// # Panics
    /// If a member lacks one of them.
    pub(crate) fn kill_at_random(&mut self, round: u64) -> usize {
        let random =
            |purpose: u64, below: u64| xxh3_64(&[round, purpose].map(u64::to_le_bytes).concat()) % below;
        let (writer, victims) = (1 + random(0, 3), 1 + random(1, 7));
        let first = self.begin_load(writer);
        thread::sleep(Duration::from_millis(200 + random(2, 2_000)));
        let victims: Vec<_> = (1..=3).filter(|id| victims >> (id - 1) & 1 == 1).collect();
        let mut acknowledged: Vec<_> = victims.iter().flat_map(|id| self.take(*id).kill()).collect();
        victims.iter().for_each(|id| self.start(*id));
        self.ask(writer, "rest");
        acknowledged.extend(self.members[&writer].take_acknowledged());
        // Concurrent writes to one row may be applied in any order, so any stamp of this round will do.
        for (stamp, _) in &acknowledged {
            let (key, id) = (key_of(*stamp, self.rows), 1 + stamp % 3);
            assert!(self.ask(id, &format!("stamp {key}")) >= first, "member {id} has lost the write {stamp}");
        }
        acknowledged.len()
    }

    /// Ends all members. Returns the most memory that any process has had.
    ///
    /// # Panics
    /// If their states differ.
    pub(crate) fn compare_and_end(mut self) -> u64 {
        let hashes = [1, 2, 3].map(|id| self.ask(id, "hash"));
        assert_eq!(hashes, [hashes[0]; 3], "the states differ");
        (1..=3).for_each(|id| self.take(id).shut_down());
        self.peak_memory_bytes
    }

    fn write(&mut self, count: u64, rows: u64) {
        self.stamp += STAMPS_PER_ORDER;
        self.ask(1, &format!("write {} {count} {rows}", self.stamp));
    }

    /// Returns the first stamp of the load.
    pub(crate) fn begin_load(&mut self, id: u64) -> u64 {
        self.stamp += STAMPS_PER_ORDER;
        self.ask(id, &format!("load {} {}", self.stamp, self.rows));
        self.stamp
    }

    pub(crate) fn start(&mut self, id: u64) {
        self.start_by("member", id);
    }

    /// See [`run`](crate::member::run) for the ways.
    pub(crate) fn start_by(&mut self, way: &str, id: u64) {
        self.members.insert(id, Process::start(way, self.root, id, &self.addresses));
    }

    pub(crate) fn process(&self, id: u64) -> &Process {
        &self.members[&id]
    }

    pub(crate) fn ask(&mut self, id: u64, order: &str) -> u64 {
        self.members.get_mut(&id).expect("the member was started").ask(order)
    }

    pub(crate) fn take(&mut self, id: u64) -> Process {
        let process = self.members.remove(&id).expect("the member was started");
        self.peak_memory_bytes = self.peak_memory_bytes.max(process.peak_memory_bytes());
        process
    }
}
