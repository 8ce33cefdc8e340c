//! The machines, the map of the shards, the clients, and the checks at the end.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::thread::sleep;
use std::time::{Duration, Instant};

use raft_core::{ClusterId, NodeId};
use raft_net::directory;
use raft_net::secure::ClusterSecret;
use raft_net_groups::{GroupId, verify};
use raft_net_support::form::short_or_full;
use raft_net_support::nodes::free_addresses;

use super::disk::Disk;
use super::{NODES, OLD, Sizes};
use crate::adversity::ledger::Ledger;
use crate::adversity::{below, in_parallel};
use crate::process::{Answer, Failure, Process, election_timeout};
use crate::store_node::{OPEN_FILES_MAX, Order, Setup};

pub(super) const WRITES: &str = "writes acknowledged";
pub(super) const READS: &str = "reads answered";
pub(super) const REFUSED_FOR_SPACE: &str = "writes refused for lack of space";
/// Half of the requests go to this many shards, so that they overlap with each other and with the recovery of those shards.
const HOT: usize = 4;
/// The operator works on this many groups at a time.
pub(super) const AT_ONCE: usize = 100;
/// No single step may take longer.
const PATIENCE: Duration = Duration::from_secs(120);

pub(super) struct Run {
    pub(super) sizes: Sizes,
    /// It is on none of the machines' disks.
    pub(super) folder: PathBuf,
    machines: [Machine; 4],
    /// The map of the shards. The index is the tag of the group.
    pub(super) shards: Vec<Mutex<Arc<Shard>>>,
    counts: Mutex<BTreeMap<&'static str, u64>>,
    descriptors_max: AtomicU64,
    memory_bytes_max: AtomicU64,
}

pub(super) struct Machine {
    pub(super) setup: Setup,
    pub(super) disk: Disk,
    process: Mutex<Option<Arc<Process>>>,
}

pub(super) struct Shard {
    pub(super) id: GroupId,
    pub(super) tag: u64,
    /// The nodes that clients ask.
    pub(super) nodes: Mutex<Vec<NodeId>>,
    pub(super) ledger: Ledger,
}

impl Shard {
    pub(super) fn nodes(&self) -> Vec<NodeId> {
        self.nodes.lock().unwrap().clone()
    }
}

impl Run {
    /// Starts the three old machines, and creates each shard on all of them.
    pub(super) fn begin(folder: PathBuf, sizes: Sizes) -> Run {
        let addresses: Vec<_> = NODES.into_iter().zip(free_addresses(NODES.len())).collect();
        let secret = ClusterSecret::generate().unwrap().to_text().to_string();
        let machines = NODES.map(|id| {
            let disk = folder.join(id.0.to_string());
            let known = addresses.iter().copied().filter(|(other, _)| OLD.contains(other) || *other == id);
            let (addresses, reserve_bytes) = (known.collect(), sizes.reserve_bytes);
            let setup = Setup { id, disk, addresses, secret: secret.clone(), reserve_bytes };
            Machine { disk: Disk::mount(&setup.disk), setup, process: Mutex::default() }
        });
        let (shards, counts, descriptors_max, memory_bytes_max) = Default::default();
        let mut run = Run { sizes, folder, machines, shards, counts, descriptors_max, memory_bytes_max };
        directory::initialise_set(&OLD.map(|id| (id, run.machine(id).setup.config().root.directory)))
            .unwrap();
        OLD.iter().for_each(|id| run.start(*id));
        let mut shards = in_parallel(sizes.groups, 2 * AT_ONCE, |number| run.create(number));
        in_parallel(sizes.groups, AT_ONCE, |number| run.compact(&shards[number]));
        shards.sort_by_key(|shard| shard.tag);
        run.shards = shards.into_iter().map(|shard| Mutex::new(Arc::new(shard))).collect();
        run
    }

    fn create(&self, number: usize) -> Shard {
        let (mut nodes, tag) = (OLD, number as u64);
        nodes.rotate_left(number % OLD.len());
        let id = ClusterId(self.ask(nodes[0], &Order::Found { tag }).unwrap()[0]);
        let shard = Shard { id, tag, nodes: Mutex::new(vec![nodes[0]]), ledger: Ledger::default() };
        nodes[1..].iter().for_each(|node| self.enter(&shard, *node, None));
        self.insist(nodes[0], &Order::Fill(id, self.sizes.rows));
        shard
    }

    /// Once no voter has the start of the log, a newcomer needs a copy of the store.
    fn compact(&self, shard: &Shard) {
        let (nodes, fill) = (shard.nodes(), Order::Fill(shard.id, self.sizes.rows));
        let log_starts = || nodes.iter().map(|node| self.insist(*node, &Order::Status(shard.id))[2]);
        for round in 0..self.sizes.checkpoints {
            let (mut before, mut asked) = (1, Instant::now());
            if round > 0 {
                before = log_starts().max().unwrap();
                self.insist(nodes[0], &fill);
            }
            self.wait_until("each voter has compacted its log", || {
                // A leader may keep the log for a follower that lags, until its next checkpoint.
                if asked.elapsed() > 4 * election_timeout() {
                    self.insist(nodes[0], &fill);
                    asked = Instant::now();
                }
                log_starts().all(|start| start > before)
            });
        }
    }

    pub(super) fn enter(&self, shard: &Shard, node: NodeId, instead_of: Option<NodeId>) {
        self.insist(node, &Order::Enter { id: shard.id, tag: shard.tag, instead_of });
        let mut nodes = shard.nodes.lock().unwrap();
        nodes.retain(|other| Some(*other) != instead_of);
        nodes.push(node);
    }

    /// Whether the shard has a leader whose members do not include this node.
    pub(super) fn has_left(&self, shard: &Shard, node: NodeId) -> bool {
        let mut answers =
            shard.nodes().into_iter().flat_map(|at| self.ask(at, &Order::MembersAtLeader(shard.id)));
        answers.any(|members| !members.contains(&node.0))
    }

    pub(super) fn shard(&self, number: usize) -> Arc<Shard> {
        Arc::clone(&self.shards[number].lock().unwrap())
    }

    pub(super) fn machine(&self, node: NodeId) -> &Machine {
        &self.machines[node.0 as usize - 1]
    }

    pub(super) fn start(&self, node: NodeId) {
        let process = self.machine(node).setup.start();
        let limits = fs::read_to_string(format!("/proc/{}/limits", process.id())).unwrap();
        let line = limits.lines().find_map(|line| line.strip_prefix("Max open files")).unwrap();
        let soft_and_hard: Vec<u64> = line.split_whitespace().filter_map(|word| word.parse().ok()).collect();
        assert_eq!(soft_and_hard, [OPEN_FILES_MAX; 2]);
        *self.machine(node).process.lock().unwrap() = Some(Arc::new(process));
    }

    pub(super) fn stop(&self, node: NodeId) {
        self.ask(node, &Order::Shutdown).unwrap();
        self.kill(node);
    }

    pub(super) fn kill(&self, node: NodeId) {
        let process = self.machine(node).process.lock().unwrap().take();
        process.unwrap().kill();
    }

    pub(super) fn write_somewhere(&self) {
        let (shard, node) = self.pick();
        self.write(&shard, node);
        drop(shard);
        sleep(election_timeout() / 6);
    }

    pub(super) fn read_somewhere(&self) {
        let (shard, node) = self.pick();
        self.count(shard.ledger.read(|| self.ask(node, &Order::Read(shard.id))), 1);
        drop(shard);
        sleep(election_timeout() / 6);
    }

    fn pick(&self) -> (Arc<Shard>, NodeId) {
        let shard = self.shard(below(if below(2) == 0 { HOT } else { self.shards.len() }));
        let nodes = shard.nodes();
        (shard, nodes[below(nodes.len())])
    }

    /// Returns the name of the outcome.
    pub(super) fn write(&self, shard: &Shard, node: NodeId) -> &'static str {
        let mut lacks_space = false;
        let outcome = shard.ledger.write(|token| {
            let answer = self.ask(node, &Order::Add(shard.id, token));
            lacks_space = matches!(&answer, Err(Failure::NoEffect(why)) if why.contains("DiskReserve"));
            answer
        });
        let outcome = if lacks_space { REFUSED_FOR_SPACE } else { outcome };
        self.count(outcome, 1);
        outcome
    }

    /// Writes to a shard until one write is acknowledged.
    pub(super) fn write_surely(&self, shard: &Shard) {
        let nodes = shard.nodes();
        self.wait_until(&format!("{} takes a write", shard.id), || {
            self.write(shard, nodes[below(nodes.len())]) == WRITES
        });
    }

    /// Reads a shard, as a part of its history.
    pub(super) fn read_surely(&self, shard: &Shard, node: NodeId) -> Vec<u64> {
        let mut tokens = Vec::new();
        shard.ledger.read(|| {
            tokens = self.insist(node, &Order::Read(shard.id));
            Ok(tokens.clone())
        });
        tokens
    }

    /// Samples the descriptors and the resident memory of the processes.
    pub(super) fn measure(&self) {
        let mut memory_bytes = 0;
        for id in NODES.iter().filter_map(|node| Some(self.process(*node)?.id())) {
            let descriptors = fs::read_dir(format!("/proc/{id}/fd")).map_or(0, Iterator::count);
            self.descriptors_max.fetch_max(descriptors as u64, SeqCst);
            let status = fs::read_to_string(format!("/proc/{id}/status")).unwrap_or_default();
            let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.strip_suffix("kB"));
            memory_bytes += resident.map_or(0, |kib| kib.trim().parse::<u64>().unwrap() << 10);
        }
        self.memory_bytes_max.fetch_max(memory_bytes, SeqCst);
        sleep(Duration::from_millis(250));
    }

    /// Runs a phase, which ends only when the clients have had each of the `expected` outcomes since it began.
    pub(super) fn phase(&self, name: &str, expected: &[&'static str], work: impl FnOnce()) {
        let (began, before) = (Instant::now(), self.counts.lock().unwrap().clone());
        let since = || {
            let mut counts = self.counts.lock().unwrap().clone();
            before.iter().for_each(|(what, count)| *counts.get_mut(what).unwrap() -= count);
            counts.retain(|_, count| *count > 0);
            counts
        };
        work();
        for what in expected {
            self.wait_until(&format!("{name}: {what}"), || {
                since().get(what).is_some_and(|count| *count >= 3)
            });
        }
        println!("{name}: {:.1?}, {:?}", began.elapsed(), since());
    }

    /// Kills all processes, starts them again, and checks each replica of each shard.
    pub(super) fn check(&self) {
        let began = Instant::now();
        for node in NODES {
            assert_eq!(self.insist(node, &Order::ListStopped), [0; 0], "no replica at {node} is stopped");
        }
        NODES.iter().for_each(|node| self.kill(*node));
        for node in NODES {
            let verified = verify(&self.machine(node).setup.config()).unwrap();
            assert_eq!(verified.replicas.iter().find(|(_, damage)| damage.is_some()), None);
            assert_eq!(verified.damaged_segments, []);
        }
        NODES.iter().for_each(|node| self.start(*node));
        let tokens = in_parallel(self.shards.len(), AT_ONCE, |number| self.check_shard(&self.shard(number)));
        for node in NODES {
            let shards = (0..self.shards.len()).map(|number| self.shard(number));
            let here: BTreeSet<_> =
                shards.filter(|it| it.nodes().contains(&node)).map(|it| it.id.0).collect();
            assert_eq!(BTreeSet::from_iter(self.insist(node, &Order::List)), here, "the replicas at {node}");
            let stores = fs::read_dir(self.machine(node).setup.stores()).unwrap().count();
            assert_eq!(stores, here.len(), "each replica at {node} has one store");
        }
        let (descriptors, memory) = (self.descriptors_max.load(SeqCst), self.memory_bytes_max.load(SeqCst));
        assert!(descriptors > self.shards.len() as u64, "each store was open");
        assert!(
            descriptors < self.shards.len() as u64 + short_or_full(100, 200),
            "{descriptors} descriptors"
        );
        println!("The check after a kill of all processes: {:.1?}", began.elapsed());
        println!("In all: {:?}", self.counts.lock().unwrap());
        println!(
            "A process had at most {descriptors} descriptors, and all had {} MiB of memory.",
            memory >> 20
        );
        println!(
            "All {} histories are linearizable, with {} tokens.",
            tokens.len(),
            tokens.iter().sum::<usize>()
        );
    }

    /// No client may use the shard any more. Returns the number of its tokens.
    pub(super) fn check_shard(&self, shard: &Shard) -> usize {
        let (id, nodes) = (shard.id, shard.nodes());
        let tokens = self.insist(nodes[0], &Order::Read(id));
        shard.ledger.check(&tokens).unwrap_or_else(|wrong| panic!("{id}: {wrong}"));
        for node in &nodes {
            assert_eq!(self.insist(*node, &Order::Read(id)), tokens, "the tokens of {id} at {node}");
            let rows = self.insist(*node, &Order::CountIntactRows(id))[0];
            assert!(rows >= self.sizes.rows, "{id} has {rows} intact rows at {node}");
        }
        let members = BTreeSet::from_iter(self.insist(nodes[0], &Order::Members(id)));
        assert_eq!((members.len(), &members), (3, &nodes.iter().map(|node| node.0).collect()), "{id}");
        tokens.len()
    }

    pub(super) fn wait_for_metric(&self, node: NodeId, name: &str, value: u64) {
        let order = Order::Metric(name.into());
        self.wait_until(&format!("{name} is {value} at {node}"), || self.insist(node, &order) == [value]);
    }

    pub(super) fn wait_until(&self, what: &str, mut is_so: impl FnMut() -> bool) {
        let began = Instant::now();
        while !is_so() {
            assert!(began.elapsed() < PATIENCE, "never: {what}");
            sleep(election_timeout() / 6);
        }
    }

    /// Repeats an order until it succeeds.
    pub(super) fn insist(&self, node: NodeId, order: &Order) -> Vec<u64> {
        let began = Instant::now();
        loop {
            match self.ask(node, order) {
                Ok(answer) => return answer,
                Err(failure) => assert!(began.elapsed() < PATIENCE, "{order:?} at {node}: {failure:?}"),
            }
            if matches!(order, Order::Enter { .. } | Order::AddMember(_)) {
                self.count("repeated calls of the operator", 1);
            }
            sleep(election_timeout() / 6);
        }
    }

    pub(super) fn ask(&self, node: NodeId, order: &Order) -> Answer {
        self.process(node).ok_or_else(|| Failure::NoEffect("the node is down".into()))?.ask(order)
    }

    fn process(&self, node: NodeId) -> Option<Arc<Process>> {
        self.machine(node).process.lock().unwrap().clone()
    }

    pub(super) fn count(&self, what: &'static str, count: u64) {
        *self.counts.lock().unwrap().entry(what).or_default() += count;
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let free = self.machines.each_ref().map(|machine| machine.disk.free_bytes() >> 10);
            println!("The disks have {free:?} KiB free. So far: {:?}", self.counts);
        }
    }
}
