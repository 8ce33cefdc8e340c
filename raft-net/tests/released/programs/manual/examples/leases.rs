//! Named locks with a time to live and fencing tokens. Three nodes on loopback hand out a lease; a fourth joins; the leader stops.

use std::{collections::BTreeMap, env, net::SocketAddr, path::PathBuf, time::Duration};

use raft_net::secure::ClusterSecret;
use raft_net::{Index, Node, NodeConfig, NodeId, Now, Plain, PlainMachine, Time, directory};
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
struct Lease {
    owner: u32,
    token: Index,
    until: Time,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Op {
    Acquire { owner: u32, ttl: Duration },
    Renew { token: Index, ttl: Duration },
    Release(Index),
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Leases {
    now: Now,
    held: BTreeMap<String, Lease>,
}

impl PlainMachine for Leases {
    type Command = (String, Op);
    type Response = Result<Lease, Option<Lease>>; // The caller's lease, or the one that is in its place.
    type Query = String;
    type Answer = Option<Lease>;

    fn apply(&mut self, (name, op): (String, Op)) -> Self::Response {
        let (Now { index, time, .. }, held) = (self.now, &mut self.held);
        let lease = match (op, held.get(&name).copied()) {
            (Op::Acquire { owner, ttl }, None) => Lease { owner, token: index, until: time + ttl },
            (Op::Renew { token, ttl }, Some(old)) if old.token == token => Lease { until: time + ttl, ..old },
            (Op::Release(token), Some(old)) if old.token == token => return held.remove(&name).ok_or(None),
            (_, other) => return Err(other),
        };
        held.insert(name, lease);
        Ok(lease)
    }

    fn query(&self, name: String) -> Option<Lease> {
        self.held.get(&name).copied()
    }

    fn time(&self) -> Option<Time> {
        Some(self.now.time)
    }

    fn advance(&mut self, now: Now) {
        self.now = now;
        self.held.retain(|_, lease| lease.until > now.time);
    }

    fn wake_at(&self) -> Option<Time> {
        self.held.values().map(|lease| lease.until).min()
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let root = PathBuf::from(env::args().nth(1).ok_or("usage: leases NEW_DIRECTORY [FIRST_PORT]")?);
    let port: u16 = env::args().nth(2).map_or(Ok(25_400), |port| port.parse())?;
    let address = |id: u64| SocketAddr::from(([127, 0, 0, 1], port + id as u16));
    let folder = |id: u64| root.join(id.to_string());
    let secret = ClusterSecret::generate()?;
    let start = |id: u64| {
        let mut config = NodeConfig::new(folder(id), NodeId(id), address(id), secret.clone().into());
        config.addresses = (1..=3).map(|id| (NodeId(id), address(id))).collect();
        Node::start(config, Plain(Leases::default()))
    };
    directory::initialise_set(&[1, 2, 3].map(|id| (NodeId(id), folder(id))))?;
    let mut nodes = vec![start(1).await?, start(2).await?, start(3).await?];
    let acquire = |owner| ("printer".into(), Op::Acquire { owner, ttl: Duration::from_millis(1_500) });
    let first = nodes[0].client().propose(acquire(1)).await?.expect("it was free");
    assert_eq!(nodes[1].client().propose(acquire(2)).await?, Err(Some(first)));
    let newcomer = directory::prepare(&folder(4), NodeId(4), address(4), &nodes[0].record().await?, &secret)?;
    nodes.push(start(4).await?);
    nodes[0].add_member(&newcomer).await?;

    // The leader goes, the lease runs out while no client writes, and the newcomer serves the next owner.
    let leader = nodes[0].status().raft.leader.ok_or("there is no leader")?;
    nodes.remove(leader.id.0 as usize - 1).shutdown().await;
    while nodes[2].client().query("printer".into()).await?.is_some() {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let second = nodes[2].client().propose(acquire(2)).await?.expect("it had run out");
    assert!(second.token > first.token);
    println!("{first:?}, then {second:?}");
    Ok(()) // All that was answered is durable, with or without a shutdown.
}
