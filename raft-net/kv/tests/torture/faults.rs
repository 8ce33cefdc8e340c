//! What happens to processes and their links: at most two of five are down, stopped or cut off at a time.

use std::process::Command;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::network::{Fates, Network};
use super::recordings::Replayed;
use crate::support::cluster::{Cluster, run, try_http, try_http_within};
use crate::support::dice::Dice;
use crate::support::relay::Weather;

/// How often all is healed.
const HEAL_EVERY: Duration = Duration::from_secs(12);
/// How long even a short run may go on if too little has happened.
const EXTENDED_MIN: Duration = Duration::from_secs(90);
/// How long a node may take to be replaced when all is well.
const REPLACEMENT_MAX: Duration = Duration::from_secs(40);
/// How long a write may take that tries whether a node takes writes.
const PATIENCE: Duration = Duration::from_millis(300);
/// The exit code of a node whose disk failed.
const DISK_FAILED: i32 = 3;
/// Nodes in trouble at once, at most: the others are a majority.
const TROUBLED_MAX: usize = 2;

/// How often what happened.
#[derive(Debug, Default)]
pub(crate) struct FaultCounts {
    pub(crate) kills: u64,
    pub(crate) leader_kills: u64,
    pub(crate) two_down: u64,
    pub(crate) pauses: u64,
    pub(crate) cuts: u64,
    /// Links that went down.
    pub(crate) links_down: u64,
    /// Of the cuts and links, those of the leader.
    pub(crate) leader_cuts: u64,
    /// Disks that were lost, and their nodes replaced.
    pub(crate) replaced: u64,
    /// Disks that got full, to the reserve or to the last byte.
    pub(crate) full: u64,
    /// Of them, those whose node refused a write with 507.
    pub(crate) full_refused: u64,
    /// Of them, those whose node voted in a new term meanwhile.
    pub(crate) full_voted: u64,
    /// Of them, those whose node ended: the last byte went just before it needed a segment.
    pub(crate) full_ended: u64,
    pub(crate) handovers: u64,
    /// Two halves that do not hear each other.
    pub(crate) halves: u64,
    /// The same, with one node that hears both.
    pub(crate) bridges: u64,
    /// Some hear the others, and are not heard.
    pub(crate) one_way: u64,
    pub(crate) weathers: u64,
    /// What nodes did before they ended, from their recordings.
    pub(crate) replayed: Replayed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Trouble {
    Down,
    Stopped,
    Cut,
    LinkDown,
    /// Its disk was lost, and a new member takes its place.
    Replaced,
    /// Its disk has little room left, or none.
    Full,
}

/// What happens to nodes, by turns, and for how many milliseconds at least and at most.
const TROUBLES: [(Trouble, u64, u64); 7] = [
    DOWN,
    (Trouble::Cut, 200, 1_500),
    (Trouble::Stopped, 200, 1_500),
    (Trouble::Replaced, 200, 1_500),
    DOWN,
    (Trouble::LinkDown, 200, 1_500),
    // A node measures the room each second.
    (Trouble::Full, 2_000, 4_000),
];
const DOWN: (Trouble, u64, u64) = (Trouble::Down, 200, 2_000);

/// What is left on a disk that is full to the reserve: enough for some seconds of the others' writes.
const LEFT: u64 = 24 << 20;

pub(crate) struct Faults {
    dice: Dice,
    /// The number of the next trouble.
    turn: usize,
    counts: FaultCounts,
    /// Who, what, until when.
    troubles: Vec<(usize, Trouble, Instant)>,
    /// Asks for the replacement.
    operator: Option<JoinHandle<()>>,
    /// When the network is whole again.
    parted_until: Option<Instant>,
    /// The term of the last vote of a node when its disk got full.
    full_since: u64,
}

impl Faults {
    pub(crate) fn new(seed: u64) -> Faults {
        Faults {
            dice: Dice::of(seed, 1),
            turn: seed as usize,
            counts: FaultCounts::default(),
            troubles: Vec::new(),
            operator: None,
            parted_until: None,
            full_since: 0,
        }
    }

    /// Makes trouble for a while, and longer if it is not enough yet: other programs may keep the machine busy. Now and then undoes all of
    /// it. Returns how long the first write took each time.
    pub(crate) fn run_for(
        mut self,
        time: Duration,
        is_enough: impl Fn(&FaultCounts, &Fates) -> bool,
        cluster: &mut Cluster,
        network: &mut Network,
    ) -> (FaultCounts, Vec<Duration>) {
        let (mut recoveries, mut healed, mut is_clear) = (Vec::new(), Instant::now(), true);
        let began = Instant::now();
        while began.elapsed() < time
            || (began.elapsed() < (3 * time).max(EXTENDED_MIN) && !is_enough(&self.counts, &network.fates()))
        {
            if healed.elapsed() > HEAL_EVERY {
                self.heal(cluster, network);
                recoveries.push(first_write(cluster));
                (healed, is_clear) = (Instant::now(), true);
            }
            self.undo(Instant::now(), cluster, network);
            if self.troubles.len() < TROUBLED_MAX {
                self.make(cluster, network);
            }
            if is_clear || self.dice.percent(30) {
                is_clear = false;
                self.counts.weathers += 1;
                network.set_weather(*self.dice.pick(&WEATHERS));
            }
            if self.parted_until.is_some_and(|until| Instant::now() >= until) {
                self.mend(cluster, network);
            } else if self.parted_until.is_none() && self.dice.percent(20) {
                self.part(cluster, network);
            }
            if self.dice.percent(15) {
                self.hand_over(cluster);
            }
            std::thread::sleep(Duration::from_millis(self.dice.between(100, 900)));
        }
        self.heal(cluster, network);
        recoveries.push(first_write(cluster));
        if let Some(operator) = self.operator {
            let began = Instant::now();
            while !operator.is_finished() {
                assert!(began.elapsed() < REPLACEMENT_MAX, "a node is not replaced in a healed cluster");
                std::thread::sleep(Duration::from_millis(10));
            }
            operator.join().unwrap();
        }
        (self.counts, recoveries)
    }

    fn heal(&mut self, cluster: &mut Cluster, network: &mut Network) {
        network.set_weather(Weather::default());
        self.mend(cluster, network);
        self.undo(Instant::now() + Duration::from_secs(3_600), cluster, network);
    }

    /// The nodes without trouble. Others may not answer for long.
    fn well(&self, cluster: &Cluster) -> Vec<usize> {
        all(cluster).into_iter().filter(|id| self.troubles.iter().all(|(who, ..)| who != id)).collect()
    }

    fn make(&mut self, cluster: &mut Cluster, network: &mut Network) {
        let well = self.well(cluster);
        // Whoever leads is the one to hit, every other time.
        let leader = if self.dice.percent(50) { leader(cluster, &well) } else { None };
        let id = leader.unwrap_or(*self.dice.pick(&well));
        // By chance, two would rarely be down at once.
        let is_one_down = self.troubles.iter().any(|(_, trouble, _)| *trouble == Trouble::Down);
        let (trouble, shortest, longest) =
            if is_one_down && (self.counts.two_down == 0 || self.dice.percent(50)) {
                DOWN
            } else {
                self.turn += 1;
                TROUBLES[self.turn % TROUBLES.len()]
            };
        // One disk at a time: Raft keeps what a majority keeps.
        let is_busy = self.operator.as_ref().is_some_and(|operator| !operator.is_finished());
        let trouble = if trouble == Trouble::Replaced && is_busy { Trouble::Cut } else { trouble };
        let (id, trouble) = match (trouble, self.disk_to_fill(cluster, &well, id)) {
            (Trouble::Full, Some(id)) => (id, Trouble::Full),
            (Trouble::Full, None) => (id, Trouble::Cut),
            (other, _) => (id, other),
        };
        match trouble {
            Trouble::Down => {
                self.counts.kills += 1;
                self.counts.leader_kills += u64::from(leader.is_some());
                let others = self.troubles.iter().filter(|(_, trouble, _)| *trouble == Trouble::Down);
                self.counts.two_down += u64::from(others.count() > 0);
                cluster.kill(id);
            }
            Trouble::Stopped => {
                self.counts.pauses += 1;
                signal("STOP", cluster.pid(id));
            }
            Trouble::Cut => {
                self.counts.cuts += 1;
                self.counts.leader_cuts += u64::from(leader.is_some());
                network.set_cut(id, &all(cluster), true);
            }
            Trouble::LinkDown => {
                self.counts.links_down += 1;
                self.counts.leader_cuts += u64::from(leader.is_some());
                network.set_link(id, false);
            }
            Trouble::Replaced => {
                self.counts.replaced += 1;
                cluster.kill(id);
                cluster.wipe(id);
                self.counts.replayed.check(cluster, id);
                cluster.launch(id);
                let others = all(cluster).into_iter().filter(|other| *other != id);
                let mut command = vec![String::from("replace"), cluster.address(id).to_string()];
                command.extend(cluster.operator_flags(others));
                self.operator = Some(std::thread::spawn(move || repeat(&command)));
            }
            Trouble::Full => {
                self.full_since = voted_in(cluster, id);
                cluster.disks[&id].fill(if self.counts.full % 3 == 2 { 0 } else { LEFT });
                self.counts.full += 1;
            }
        }
        let until = Instant::now() + Duration::from_millis(self.dice.between(shortest, longest));
        self.troubles.push((id, trouble, until));
    }

    /// The node whose disk gets full: the preferred one, if it has a small disk.
    fn disk_to_fill(&self, cluster: &Cluster, well: &[usize], preferred: usize) -> Option<usize> {
        if self.troubles.iter().any(|(_, trouble, _)| *trouble == Trouble::Full) {
            return None;
        }
        [preferred].iter().chain(well).copied().find(|id| cluster.disks.contains_key(id))
    }

    /// Parts the network: in two halves, in halves with one node between them, or so that some hear others and are not heard.
    fn part(&mut self, cluster: &Cluster, network: &mut Network) {
        let mut all = all(cluster);
        let first = self.dice.below(all.len() as u64) as usize;
        all.rotate_left(first);
        let (few, many) = all.split_at(2);
        match (self.counts.halves + self.counts.bridges + self.counts.one_way) % 3 {
            0 => {
                self.counts.one_way += 1;
                network.set_ways(few, many, true);
            }
            1 => {
                self.counts.halves += 1;
                network.part(few, many);
            }
            _ => {
                self.counts.bridges += 1;
                network.part(few, &many[1..]);
            }
        }
        self.parted_until = Some(Instant::now() + Duration::from_millis(self.dice.between(300, 2_500)));
    }

    /// The network is whole again, but for the nodes that are cut off.
    fn mend(&mut self, cluster: &Cluster, network: &mut Network) {
        let all = all(cluster);
        network.set_ways(&all, &all, false);
        for (id, ..) in self.troubles.iter().filter(|(_, trouble, _)| *trouble == Trouble::Cut) {
            network.set_cut(*id, &all, true);
        }
        self.parted_until = None;
    }

    /// Asks for another leader, and does not wait for it.
    fn hand_over(&mut self, cluster: &Cluster) {
        if let Some(id) = leader(cluster, &self.well(cluster)) {
            self.counts.handovers += 1;
            let node = cluster.address(id);
            std::thread::spawn(move || try_http(node, "POST", "/step-down", &[], ""));
        }
    }

    fn undo(&mut self, now: Instant, cluster: &mut Cluster, network: &mut Network) {
        self.troubles.retain(|(id, trouble, until)| {
            let is_replaced = |operator: &JoinHandle<()>| operator.is_finished() || now > Instant::now();
            let is_over = *trouble != Trouble::Replaced || self.operator.as_ref().is_none_or(is_replaced);
            if *until > now || !is_over {
                return true;
            }
            match trouble {
                Trouble::Down => {
                    self.counts.replayed.check(cluster, *id);
                    cluster.launch(*id);
                }
                Trouble::Stopped => signal("CONT", cluster.pid(*id)),
                Trouble::Cut => network.set_cut(*id, &all(cluster), false),
                Trouble::LinkDown => network.set_link(*id, true),
                Trouble::Replaced => {}
                Trouble::Full => free_disk(cluster, *id, self.full_since, &mut self.counts),
            }
            false
        });
    }
}

/// Makes room on a node's disk again, after a look at what the node did meanwhile.
fn free_disk(cluster: &mut Cluster, id: usize, since: u64, counts: &mut FaultCounts) {
    let write = try_http_within(PATIENCE, cluster.address(id), ("POST", "/command"), &[], "SET full yes");
    counts.full_refused += u64::from(write.is_ok_and(|answer| answer.status == 507));
    counts.full_voted += u64::from(voted_in(cluster, id) > since);
    cluster.disks[&id].free();
    if cluster.has_ended(id) {
        counts.full_ended += 1;
        assert_eq!(cluster.wait_end(id), Some(DISK_FAILED), "{}", cluster.log(id));
        counts.replayed.check(cluster, id);
        cluster.launch(id);
    }
}

/// How long it takes until a write succeeds, by way of whichever node.
fn first_write(cluster: &Cluster) -> Duration {
    let began = Instant::now();
    for id in all(cluster).into_iter().cycle() {
        let answer =
            try_http_within(PATIENCE, cluster.address(id), ("POST", "/command"), &[], "SET healed yes");
        if answer.is_ok_and(|answer| answer.status == 200) {
            break;
        }
        assert!(began.elapsed() < Duration::from_secs(60), "a healed cluster takes no writes");
        std::thread::sleep(Duration::from_millis(5));
    }
    began.elapsed()
}

/// Gives an operator's command until it succeeds.
fn repeat(command: &[String]) {
    let command: Vec<&str> = command.iter().map(String::as_str).collect();
    let mut said = Vec::new();
    for _ in 0..600 {
        let output = run(&command);
        if output.status.success() {
            return;
        }
        said = output.stderr;
        std::thread::sleep(Duration::from_millis(100));
    }
    panic!("{command:?} never succeeds: {}", String::from_utf8_lossy(&said));
}

const WEATHERS: [Weather; 4] = [
    Weather { loss: 2, doubled: 20, delayed: 20, delay_ms: 5 },
    Weather { loss: 10, doubled: 20, delayed: 50, delay_ms: 20 },
    Weather { loss: 1, doubled: 40, delayed: 80, delay_ms: 10 },
    Weather { loss: 25, doubled: 10, delayed: 10, delay_ms: 100 },
];

fn all(cluster: &Cluster) -> Vec<usize> {
    (1..=cluster.http.len()).collect()
}

/// The term in which a node voted last, or 0.
fn voted_in(cluster: &Cluster, id: usize) -> u64 {
    let state = try_http_within(PATIENCE, cluster.address(id), ("GET", "/state"), &[], "");
    let state = state.map(|answer| answer.json()).unwrap_or_default();
    if state["vote"].is_null() { 0 } else { state["term"].as_u64().unwrap() }
}

fn leader(cluster: &Cluster, among: &[usize]) -> Option<usize> {
    let leads = |id: &usize| {
        let state = try_http(cluster.address(*id), "GET", "/state", &[], "");
        state.is_ok_and(|state| state.json()["role"] == "leader")
    };
    among.iter().copied().find(leads)
}

fn signal(name: &str, pid: u32) {
    let status = Command::new("kill").args([&format!("-{name}"), &pid.to_string()]).status().unwrap();
    assert!(status.success(), "kill -{name} {pid}");
}
