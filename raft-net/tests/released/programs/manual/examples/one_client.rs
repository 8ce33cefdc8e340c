//! Runs the same client code on one Raft group and on 16 shards. Start it with `cargo run -p raft-net-groups --example one_client`.
//!
//! `exercise` knows only `Client` and `ClientError`. It is given the client of a single `Node`, and then one client for each shard.

use std::collections::BTreeMap;
use std::net::UdpSocket;
use std::path::Path;
use std::time::Duration;

use raft_net_groups::raft_net::secure::ClusterSecret;
use raft_net_groups::raft_net::{
    Client, ClientError, Consistency, Freshness, NodeConfig, NodeId, Plain, PlainMachine, Retry, directory,
};
use raft_net_groups::{GroupNode, GroupsConfig, Seat};
use serde::{Deserialize, Serialize};

const SHARDS: u64 = 16;
const ACCOUNTS: u64 = 64;

type Fallible<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The balance of each account of one group.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Balances(BTreeMap<u64, u64>);

impl PlainMachine for Balances {
    /// An account, and the amount to add.
    type Command = (u64, u64);
    type Response = u64;
    type Query = u64;
    type Answer = u64;

    fn apply(&mut self, (account, amount): (u64, u64)) -> u64 {
        let balance = self.0.entry(account).or_default();
        *balance = balance.saturating_add(amount);
        *balance
    }

    fn query(&self, account: u64) -> u64 {
        self.0.get(&account).copied().unwrap_or_default()
    }
}

type Bank = Client<Plain<Balances>>;

/// The client code. It spreads the accounts over the groups that it is given, whether that is one group or many.
async fn exercise(groups: &[Bank], backups: &Path) -> Result<(), ClientError> {
    for account in 0..ACCOUNTS {
        let bank = &groups[account as usize % groups.len()];
        // The feed begins exactly where the state that has answered ends.
        let (before, index) = bank.inspect(account).await?;
        let mut feed = bank.feed(index.next());

        assert_eq!(deposit(bank, account, 5).await?, before + 5);
        assert_eq!(feed.next().await?.1, (account, 5));
        assert_eq!(bank.query(account).await?, before + 5);
        // Another member could answer this read too, and would include the deposit.
        assert_eq!(bank.read(account, Freshness::After(bank.applied().await?)).await?, before + 5);
    }
    for (number, bank) in groups.iter().enumerate() {
        bank.back_up(backups.join(format!("{number}-of-{}", groups.len())), Consistency::Linearizable)
            .await?;
    }
    Ok(())
}

/// The client already retries for ten seconds. This waits out a longer outage, but only if the deposit certainly had no effect.
async fn deposit(bank: &Bank, account: u64, amount: u64) -> Result<u64, ClientError> {
    for _ in 0..5 {
        match bank.propose((account, amount)).await {
            Err(error) if error.retry() == Retry::Later => tokio::time::sleep(Duration::from_secs(1)).await,
            result => return result,
        }
    }
    bank.propose((account, amount)).await
}

#[tokio::main]
async fn main() -> Fallible<()> {
    let temporary = tempfile::tempdir()?;
    let folders = [1, 2, 3].map(|id| (NodeId(id), temporary.path().join(id.to_string())));
    directory::initialise_set(&folders)?;
    let sockets: Vec<_> = (0..3).map(|_| UdpSocket::bind("127.0.0.1:0")).collect::<Result<_, _>>()?;
    let addresses: Vec<_> = sockets.into_iter().map(|it| it.local_addr()).collect::<Result<_, _>>()?;
    let addresses: BTreeMap<_, _> = (1..).map(NodeId).zip(addresses).collect();

    // Each machine of a multi-Raft cluster also runs an ordinary `Node`, the root. The three roots are the single group of this example.
    let (secret, mut nodes, mut roots) = (ClusterSecret::generate()?, Vec::new(), Vec::new());
    for (id, folder) in folders {
        let mut config = NodeConfig::new(folder, id, addresses[&id], secret.clone().into());
        config.addresses = addresses.clone();
        let empty = |_: &Seat| Plain(Balances::default());
        let (node, root) =
            GroupNode::start(GroupsConfig::new(config), Plain(Balances::default()), empty).await?;
        nodes.push(node);
        roots.push(root);
    }
    exercise(&[roots[0].client()], temporary.path()).await?;
    println!("OK: {ACCOUNTS} accounts on one group.");

    let mut shards = Vec::new();
    for shard in 0..SHARDS {
        let group = nodes[0].found(shard).await?;
        let client = group.connect();
        for other in &nodes[1..] {
            client.add_member(other.join(group.id(), shard).await?).await?;
        }
        shards.push(client);
    }
    exercise(&shards, temporary.path()).await?;
    println!("OK: {ACCOUNTS} accounts on {SHARDS} shards.");

    for node in &nodes {
        node.shutdown().await;
    }
    Ok(())
}
