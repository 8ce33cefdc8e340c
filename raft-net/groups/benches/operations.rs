//! Times each kind of call of a group's `Client`, at a small size and at ten times that, so that a cost which grows too fast shows.
//!
//! Run it with `cargo bench --profile release -p raft-net-groups --bench operations`. Each figure is from a single run.
#![allow(clippy::float_arithmetic, reason = "it prints rates")]

mod cluster;

use std::time::{Duration, Instant};

use raft_net_groups::GroupNode;
use raft_net_groups::raft_net::{Client, Consistency, Freshness, Index, NodeId, Plain, Span};

use self::cluster::{Fallible, Shard, all, create_group, folder_on_disk, start};

const READING_TIME: Duration = Duration::from_secs(1);
/// The values of a large state have this size.
const VALUE_KIB: usize = 64;

type Nodes = Vec<GroupNode<Plain<Shard>>>;

#[tokio::main]
async fn main() -> Fallible<()> {
    for scale in [1, 10] {
        let folder = folder_on_disk()?;
        let nodes = start(folder.path(), Span::from_millis(100)).await?;
        large_commands(&nodes, 100 * scale).await?;
        feed(&nodes, 1_000 * scale).await?;
        large_state(&nodes, 20 * scale).await?;
        reads(&nodes, 100 * scale).await?;
    }
    Ok(())
}

async fn timed<T>(what: &str, work: impl Future<Output = Fallible<T>>) -> Fallible<T> {
    let began = Instant::now();
    let result = work.await?;
    println!("{what:<60} {:>9.1} ms", began.elapsed().as_secs_f64() * 1e3);
    Ok(result)
}

/// Writes one value after the other, under the keys from 0.
async fn write(client: &Client<Plain<Shard>>, count: usize, bytes: usize) -> Fallible<()> {
    for key in 0..count as u64 {
        client.propose((key, "x".repeat(bytes))).await?;
    }
    Ok(())
}

async fn large_commands(nodes: &Nodes, kilobytes: usize) -> Fallible<()> {
    let client = create_group(nodes.clone(), 0).await?.connect();
    timed(&format!("20 commands of {kilobytes} kB"), write(&client, 20, kilobytes * 1_000)).await
}

/// Reads old commands, which come from the disk. They are too few for a snapshot.
async fn feed(nodes: &Nodes, commands: usize) -> Fallible<()> {
    let client = create_group(nodes.clone(), 0).await?.connect();
    let mut feed = client.feed(Index(client.applied().await?.0 + 1));
    timed(&format!("{commands} commands, one after the other"), write(&client, commands, 100)).await?;
    timed(&format!("a feed of {commands} commands"), async {
        for _ in 0..commands {
            feed.next().await?;
        }
        Ok(())
    })
    .await
}

/// The group begins on two nodes, and its second replica moves to the third node.
async fn large_state(nodes: &Nodes, mebibytes: usize) -> Fallible<()> {
    let (group, folder) = (nodes[0].found(0).await?, folder_on_disk()?);
    let (client, values) = (group.connect(), mebibytes * 1_024 / VALUE_KIB);
    nodes[1].enter(group.id(), 0, None).await?;
    let what = |what: &str| format!("a state of {mebibytes} MiB: {what}");
    timed(&what("writing it, with its snapshots"), write(&client, values, VALUE_KIB << 10)).await?;
    let backup = client.back_up(folder.path().join("backup"), Consistency::Linearizable);
    timed(&what("a backup"), async { Ok(backup.await?) }).await?;
    timed(&what("a move"), async { Ok(nodes[2].enter(group.id(), 0, Some(NodeId(2))).await?) }).await?;
    Ok(())
}

/// Each group has one reader.
async fn reads(nodes: &Nodes, count: usize) -> Fallible<()> {
    let groups = all((0..count as u64).map(|tag| create_group(nodes.clone(), tag)).collect()).await?;
    for (kind, after_leader, freshness) in [
        ("linearizable reads at leaders", 0, None),
        ("linearizable reads at followers", 1, None),
        ("reads within 1 s", 1, Some(Freshness::Within(Duration::from_secs(1)))),
        ("reads after an index", 1, Some(Freshness::After(Index(1)))),
        ("reads of any state", 1, Some(Freshness::Any)),
    ] {
        let began = Instant::now();
        let readers = groups.iter().map(|group| {
            let (nodes, group) = (nodes.clone(), group.clone());
            async move {
                let leader = group.status().await?.raft.leader.ok_or("a group has no leader")?;
                let node = &nodes[(leader.id.0 as usize - 1 + after_leader) % nodes.len()];
                read_until(began + READING_TIME, node.group(group.id()).connect(), freshness).await
            }
        });
        let total: u64 = all(readers.collect()).await?.iter().sum();
        let what = format!("{count} groups: {kind}");
        println!("{what:<60} {:>9.0} a second", total as f64 / began.elapsed().as_secs_f64());
    }
    Ok(())
}

async fn read_until(
    end: Instant,
    client: Client<Plain<Shard>>,
    freshness: Option<Freshness>,
) -> Fallible<u64> {
    let mut reads = 0;
    while Instant::now() < end {
        match freshness {
            Some(freshness) => client.read((), freshness).await?,
            None => client.query(()).await?,
        };
        reads += 1;
    }
    Ok(reads)
}
