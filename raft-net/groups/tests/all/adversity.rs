//! Four processes with many groups of three voters, under kills, cuts and moves.
//!
//! The full form runs 1,000 groups for ten minutes. Processes get SIGKILL, connections are cut in one or both
//! directions, and replicas move all the time. Each group's history must be linearizable, each replica must have each
//! acknowledged write once, and no removed replica may return. A kill leaves the page cache intact, so power loss is
//! left to the simulator.
//!
//! `RAFT_TESTS=full cargo test --release -p raft-net-groups --test all long_each -- --nocapture`

pub(crate) mod ledger;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use raft_core::{ClusterId, NodeId};
use raft_net_groups::GroupId;
use raft_net_support::form::short_or_full;
use raft_net_support::nodes::Cluster;

use self::ledger::Ledger;
use crate::process::{Answer, Order, Process, election_timeout, serve_if_child};

const NODES: [NodeId; 4] = [NodeId(1), NodeId(2), NodeId(3), NodeId(4)];
/// Half of the requests and of the moves are for so many groups, so that they meet.
const HOT: usize = 4;
/// So many groups are founded or checked at a time.
const AT_ONCE: usize = 50;

#[test]
fn long_each_group_stays_linearizable_under_kills_cuts_and_moves() {
    serve_if_child();
    let (groups, seconds, clients, movers) = short_or_full((20, 3, 8, 2), (1_000, 600, 48, 4));
    let cluster = Cluster::initialised(4);
    let processes = NODES.map(|id| Mutex::new(Arc::new(Process::start(&cluster, id))));
    let mut run =
        Run { cluster, processes, shards: Vec::new(), counts: Mutex::default(), hot: AtomicU64::new(0) };
    let began = Instant::now();
    run.shards = in_parallel(groups, AT_ONCE, |number| run.found(number));
    println!("{groups} groups are founded after {:.1?}", began.elapsed());

    // The load goes on until the faults have ended, also by a panic.
    let run = &run;
    thread::scope(|scope| {
        let goes_on = Arc::new(());
        for work in [Run::request as fn(&Run)]
            .repeat(clients)
            .into_iter()
            .chain([Run::move_one as fn(&Run)].repeat(movers))
        {
            let goes_on = Arc::downgrade(&goes_on);
            scope.spawn(move || {
                while goes_on.strong_count() > 0 {
                    work(run);
                }
            });
        }
        let began = Instant::now();
        for round in (0..).take_while(|round| *round < 2 || began.elapsed().as_secs() < seconds) {
            run.hot.store(below(groups) as u64, SeqCst);
            run.strike(round);
        }
    });
    println!("after {:.0?}: {:#?}", began.elapsed(), run.counts.lock().unwrap());

    run.kill(&NODES, Duration::ZERO);
    let tokens: usize = in_parallel(groups, AT_ONCE, |number| run.check(&run.shards[number])).iter().sum();
    for id in NODES {
        let here = run.shards.iter().filter(|shard| shard.nodes.lock().unwrap()[..3].contains(&id));
        let listed = BTreeSet::from_iter(run.insist(id, &Order::List));
        assert_eq!(
            listed,
            here.map(|shard| shard.id.0).collect(),
            "no replica is lost, and none has returned"
        );
    }
    println!("all {groups} histories are linearizable, and all replicas have their {tokens} tokens");
    for what in ["kills", "cuts that dropped payloads", "moves", "writes acknowledged", "reads answered"] {
        assert!(run.counts.lock().unwrap().get(what).is_some_and(|count| *count > 0), "no {what}");
    }
}

struct Run {
    processes: [Mutex<Arc<Process>>; 4],
    cluster: Cluster,
    shards: Vec<Shard>,
    counts: Mutex<BTreeMap<&'static str, u64>>,
    /// The first of the hot groups.
    hot: AtomicU64,
}

struct Shard {
    id: GroupId,
    /// The three voters, and the other node.
    nodes: Mutex<[NodeId; 4]>,
    moving: Mutex<()>,
    ledger: Ledger,
}

impl Run {
    fn found(&self, number: usize) -> Shard {
        let mut nodes = NODES;
        nodes.rotate_left(number % 4);
        let id = ClusterId(self.ask(nodes[0], &Order::Found).unwrap()[0]);
        nodes[1..3].iter().for_each(|node| _ = self.insist(*node, &Order::Enter(id, None)));
        Shard { id, nodes: Mutex::new(nodes), moving: Mutex::default(), ledger: Ledger::default() }
    }

    fn pick(&self) -> &Shard {
        let among = if below(2) == 0 { HOT } else { self.shards.len() };
        &self.shards[(self.hot.load(SeqCst) as usize + below(among)) % self.shards.len()]
    }

    /// One in ten goes to the node that has no replica, or one that comes or leaves.
    fn request(&self) {
        let shard = self.pick();
        let node = shard.nodes.lock().unwrap()[below(10) / 3];
        let outcome = match below(3) {
            0 => shard.ledger.read(|| self.ask(node, &Order::Read(shard.id))),
            _ => shard.ledger.write(|token| self.ask(node, &Order::Add(shard.id, token))),
        };
        self.count(outcome, 1);
        sleep(timeouts(0, 1) / 4);
    }

    fn move_one(&self) {
        let (shard, place) = (self.pick(), below(3));
        if let Ok(_moving) = shard.moving.try_lock() {
            let nodes = *shard.nodes.lock().unwrap();
            self.insist(nodes[3], &Order::Enter(shard.id, Some(nodes[place])));
            shard.nodes.lock().unwrap().swap(place, 3);
            self.insist(nodes[place], &Order::Remove(shard.id));
            self.count("moves", 1);
        }
        sleep(timeouts(0, 1) / 2);
    }

    fn strike(&self, round: usize) {
        let mut nodes = NODES;
        (1..4).for_each(|place| nodes.swap(place, below(place + 1)));
        let [a, b, c, d] = nodes;
        sleep(timeouts(1, 5));
        match round % 12 {
            0 | 2 | 6 | 8 => self.kill(&[a], timeouts(0, 4)),
            4 => self.kill(&[a, b], timeouts(0, 4)),
            10 => self.kill(&NODES, Duration::ZERO),
            1 | 7 => self.cut(&[(a, &[b, c, d]), (b, &[a]), (c, &[a]), (d, &[a])]),
            3 => self.cut(&[(a, &[c, d]), (b, &[c, d]), (c, &[a, b]), (d, &[a, b])]),
            5 => self.cut(&[(a, &[b]), (b, &[a])]),
            9 => self.cut(&[(a, &[b, c, d])]),
            _ => self.cut(&[(b, &[a]), (c, &[a]), (d, &[a])]),
        }
    }

    fn kill(&self, nodes: &[NodeId], down: Duration) {
        nodes
            .iter()
            .for_each(|id| self.count("leaders killed", self.ask(*id, &Order::CountLeaders).unwrap()[0]));
        nodes.iter().for_each(|id| self.process(*id).kill());
        self.count("kills", nodes.len() as u64);
        sleep(down);
        for id in nodes {
            let process = Arc::new(Process::start(&self.cluster, *id));
            *self.processes[id.0 as usize - 1].lock().unwrap() = process;
        }
    }

    /// Each sender loses what it sends to some nodes.
    fn cut(&self, senders: &[(NodeId, &[NodeId])]) {
        let set = |from: NodeId, to: &[NodeId]| self.ask(from, &Order::Cut(to.to_vec())).unwrap()[0];
        senders.iter().for_each(|(from, to)| _ = set(*from, to));
        sleep(timeouts(1, 5));
        let dropped = senders.iter().map(|(from, _)| set(*from, &[])).sum();
        self.count("cuts that dropped payloads", u64::from(dropped > 0));
        self.count("payloads dropped", dropped);
    }

    /// Returns the number of its tokens.
    fn check(&self, shard: &Shard) -> usize {
        let nodes = *shard.nodes.lock().unwrap();
        let [first, others @ ..] = [0, 1, 2].map(|place| self.insist(nodes[place], &Order::Read(shard.id)));
        assert!(others.iter().all(|other| *other == first), "{}: {first:?} and {others:?}", shard.id);
        shard.ledger.check(&first).unwrap_or_else(|wrong| panic!("{}: {wrong}", shard.id));
        first.len()
    }

    fn insist(&self, node: NodeId, order: &Order) -> Vec<u64> {
        let began = Instant::now();
        loop {
            match self.ask(node, order) {
                Ok(answer) => return answer,
                Err(failure) => assert!(began.elapsed().as_secs() < 120, "{order:?} at {node}: {failure:?}"),
            }
            sleep(election_timeout() / 6);
        }
    }

    fn ask(&self, node: NodeId, order: &Order) -> Answer {
        self.process(node).ask(order)
    }

    fn process(&self, node: NodeId) -> Arc<Process> {
        Arc::clone(&self.processes[node.0 as usize - 1].lock().unwrap())
    }

    fn count(&self, what: &'static str, count: u64) {
        *self.counts.lock().unwrap().entry(what).or_default() += count;
    }
}

/// The results are in no particular order.
pub(crate) fn in_parallel<T: Send>(count: usize, at_once: usize, work: impl Fn(usize) -> T + Sync) -> Vec<T> {
    thread::scope(|scope| {
        let work = &work;
        let share =
            |first| scope.spawn(move || (first..count).step_by(at_once).map(work).collect::<Vec<T>>());
        let threads: Vec<_> = (0..at_once.min(count)).map(share).collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    })
}

/// Real processes repeat no run, so there is no seed.
pub(crate) fn below(end: usize) -> usize {
    getrandom::u32().unwrap() as usize % end
}

/// A time between so many election timeouts.
fn timeouts(least: usize, most: usize) -> Duration {
    election_timeout() * (100 * least + below(100 * (most - least))) as u32 / 100
}
