//! openraft 0.10, in its best mode. All its tasks run on this thread, so the thread's CPU time has all their work.

mod client;
mod log;
mod machine;
mod network;
mod segments;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use openraft::{Config, SnapshotPolicy};
use raft_compare::tally::{Command, Tally};
use raft_compare::{COMPACT_EVERY, cpu_time};
use tokio::task::LocalSet;

use self::log::Log;
use self::machine::Machine;
use self::network::Network;
use crate::Load;

pub const NAME: &str = "openraft";

/// A run that takes longer is stuck.
const PATIENCE: Duration = Duration::from_mins(1);

openraft::declare_raft_types!(
    /// The smallest ids: no addresses, and one leader for each term.
    Types:
        D = Command,
        R = u64,
        Node = openraft::EmptyNode,
        LeaderId = openraft::impls::leader_id_std::LeaderId<u64, u64>,
);

type Raft = openraft::Raft<Types, Machine>;

/// The CPU time for the commands of a load.
pub fn run(load: &Load) -> Duration {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
    let runtime = runtime.expect("a runtime without I/O needs nothing");
    let spent =
        LocalSet::new().block_on(&runtime, async { tokio::time::timeout(PATIENCE, measure(load)).await });
    spent.expect("every node applies every command")
}

async fn measure(load: &Load) -> Duration {
    let (config, network) = (Arc::new(config()), Network::new(load.is_encoded));
    let machines: Vec<Machine> = (0..load.nodes).map(|_| Machine::default()).collect();
    let mut nodes = Vec::new();
    for (id, machine) in (0..).zip(&machines) {
        let node =
            Raft::new(id, Arc::clone(&config), network.clone(), Log::new(load.is_encoded), machine.clone());
        nodes.push(node.await.expect("the store is empty"));
    }
    network.connect(&nodes);
    let leader = &nodes[0];
    leader.initialize((0..load.nodes as u64).collect::<BTreeSet<_>>()).await.expect("the cluster is new");
    leader.wait(None).applied_index_at_least(Some(1), "its first entry").await.expect("the first node leads");

    let commit = async |numbers: Range<u64>| {
        let all = Tally::after(numbers.end, &load.payload);
        client::commit(leader, numbers, load).await;
        for machine in &machines {
            while machine.tally().commands < all.commands {
                tokio::task::yield_now().await;
            }
            assert_eq!(machine.tally(), all, "every node applies every command");
        }
    };
    commit(0..load.warm_up).await;
    let start = cpu_time();
    commit(load.warm_up..load.warm_up + load.commands).await;
    let spent = cpu_time() - start;
    for node in &nodes {
        node.shutdown().await.expect("no task has failed");
    }
    // The nodes hold the network, so it must let go of them.
    network.connect(&[]);
    spent
}

fn config() -> Config {
    let config = Config {
        // Its timers follow the real clock. With short ones, a busy machine would cost it heartbeats and elections.
        heartbeat_interval: 1_000,
        election_timeout_min: 10_000,
        election_timeout_max: 20_000,
        // A whole window fits into one append.
        max_payload_entries: 4_096,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(COMPACT_EVERY),
        max_in_snapshot_log_to_keep: COMPACT_EVERY,
        ..Config::default()
    };
    config.validate().expect("the settings are valid")
}
