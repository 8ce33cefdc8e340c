//! The network between the nodes: real links between hosts of their own, or the relay alone where this process may have no such hosts.

use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::support::cluster::{Cluster, SmallDisk};
use crate::support::hosts::{self, HUB, Hosts};
use crate::support::relay::{Relay, Weather};

/// The nodes whose disks are small enough to fill.
const SMALL_DISKS: [usize; 2] = [2, 5];
const SMALL_DISK_MIB: u64 = 160;

/// How many datagrams met which fate. Those of direct ways count only if they were dropped.
#[derive(Debug)]
#[expect(dead_code, reason = "some are only printed")]
pub(crate) struct Fates {
    pub(crate) passed: u64,
    pub(crate) lost: u64,
    pub(crate) doubled: u64,
    pub(crate) delayed: u64,
    pub(crate) reordered: u64,
    pub(crate) cut: u64,
}

pub(crate) struct Network {
    relay: Relay,
    hosts: Option<Hosts>,
}

impl Network {
    /// A network with a cluster that is not started yet.
    pub(crate) fn with_cluster(count: usize, seed: u64) -> (Network, Cluster) {
        if !hosts::is_inside() {
            let cluster = Cluster::init(count);
            return (Network { relay: Relay::between(&cluster, seed), hosts: None }, cluster);
        }
        let hosts = Hosts::new(count);
        let mut cluster = Cluster::init_on(&(1..=count).map(hosts::address).collect::<Vec<Ipv4Addr>>());
        cluster.elsewhere = (1..=count).map(|id| hosts.enter(id)).collect();
        // The others write to a disk whose syncs take their time.
        for id in SMALL_DISKS.into_iter().filter(|id| *id <= count) {
            cluster.disks.insert(id, SmallDisk::under(&cluster.data(id), SMALL_DISK_MIB));
        }
        // The relay delays, doubles and reorders, which not every kernel can. The others send to each other directly.
        let relay = Relay::at(HUB, &cluster, seed, |from, to| (from + to) % 2 == 1);
        (Network { relay, hosts: Some(hosts) }, cluster)
    }

    pub(crate) fn set_weather(&mut self, weather: Weather) {
        self.relay.set_weather(weather);
        if let Some(hosts) = &mut self.hosts {
            hosts.set_loss(weather.loss, &self.relay);
        }
    }

    /// Cuts the way from some nodes to others, or connects it again.
    pub(crate) fn set_ways(&mut self, from: &[usize], to: &[usize], is_cut: bool) {
        match &mut self.hosts {
            Some(hosts) => hosts.set_ways(from, to, is_cut, &self.relay),
            None => self.relay.set_ways(from, to, is_cut),
        }
    }

    /// Neither side hears the other.
    pub(crate) fn part(&mut self, one: &[usize], other: &[usize]) {
        self.set_ways(one, other, true);
        self.set_ways(other, one, true);
    }

    /// Cuts a node off from all others, in both directions, or connects it again. Clients still reach it.
    pub(crate) fn set_cut(&mut self, id: usize, all: &[usize], is_cut: bool) {
        self.set_ways(&[id], all, is_cut);
        self.set_ways(all, &[id], is_cut);
    }

    /// Takes the link of a node down, or up again. Then nobody reaches it; by the relay alone, clients still do.
    pub(crate) fn set_link(&self, id: usize, is_up: bool) {
        match &self.hosts {
            Some(hosts) => hosts.set_link(id, is_up),
            None => self.relay.set_cut(id, !is_up),
        }
    }

    pub(crate) fn fates(&self) -> Fates {
        let counts = self.relay.counts();
        let of = |count: &AtomicU64| count.load(Ordering::Relaxed);
        let (cut, lost) = self.hosts.as_ref().map_or((0, 0), Hosts::dropped);
        Fates {
            passed: of(&counts.passed),
            lost: of(&counts.lost) + lost,
            doubled: of(&counts.doubled),
            delayed: of(&counts.delayed),
            reordered: of(&counts.reordered),
            cut: of(&counts.cut) + cut,
        }
    }
}
