//! Data that the first member has brought along reaches every later member, under seeded faults.

use raft_core::message::Envelope;
use raft_core::replica::{Outcome, ReplicaConfig};
use raft_core::{Span, Target, Violation};

use crate::cluster::{Cluster, is_comparison, member, voters};
use crate::length::short_or_full;
use crate::rng::Rng;

const BROUGHT: u64 = 1_000_000;
const NODES: u64 = 4;

/// Asks each node that leads for these voters, and for all other nodes as learners.
fn change_voters(cluster: &mut Cluster, is_voter: impl Fn(u64) -> bool) {
    for id in 1..=NODES {
        let members = |votes| (1..=NODES).filter(|id| is_voter(*id) == votes).map(member).collect();
        let (now, target) =
            (cluster.now, Target { voters: members(true), learners: members(false), ..Target::default() });
        _ = cluster.at(id).change_membership(now, target);
    }
}

fn assert_no_answer_lacks_the_data(cluster: &Cluster, seed: u64) {
    for (id, node) in &cluster.processes {
        assert_eq!(node.replica.stopped(), None, "seed {seed}, node {id}");
        for outcome in node.replies.values() {
            if let Outcome::Done(sum) | Outcome::Answer(sum, _) = outcome {
                assert!(*sum >= BROUGHT, "seed {seed}: node {id} has answered {sum}");
            }
        }
    }
}

fn run(seed: u64) {
    let mut rng = Rng(seed);
    let snapshot_after_bytes = [100, 1 << 20][rng.below(2) as usize];
    let mut config = ReplicaConfig {
        snapshot_after_bytes,
        digest_every: [2, 4_096][rng.below(2) as usize],
        ..ReplicaConfig::default()
    };
    config.raft.quiescence = rng.below(2) == 0;
    let mut cluster = Cluster::with_members(config, voters(1), NODES);
    (cluster.hosts.initial_sum, cluster.hosts.are_detached) = (BROUGHT, rng.below(2) == 0);
    let network = &mut cluster.network;
    (network.rng, network.loss_percent) = (Rng(!seed), 6);
    (network.reorder_percent, network.reorder_delay_max) = (8, Span::from_millis(300));
    // A late message may come from an earlier boot.
    cluster.hosts.tolerates = Some(|violation| matches!(violation, Violation::BootWentBack { .. }));
    (1..=NODES).for_each(|id| cluster.start(id));
    for _ in 0..40 {
        let (id, now) = (1 + rng.below(NODES), cluster.now);
        // Without comparisons, a new member stays in the state that is under test.
        if rng.below(8) == 0 {
            cluster.network.drops = [is_comparison, |_: &Envelope| false][rng.below(2) as usize];
        }
        match rng.below(10) {
            0 => cluster.start(id),
            1 => cluster.network.isolated = vec![id],
            2 => cluster.network.isolated.clear(),
            3 | 4 => {
                let voters = rng.below(1 << NODES) << 1;
                change_voters(&mut cluster, |id| voters >> id & 1 == 1);
            }
            5 => _ = cluster.at(id).transfer_leadership(now, None),
            6 | 7 => _ = cluster.add(id, 1),
            _ => _ = cluster.query(id),
        }
        cluster.run([0, 1, 30, 300][rng.below(4) as usize]);
        assert_no_answer_lacks_the_data(&cluster, seed);
    }
    cluster.network.isolated.clear();
    cluster.network.drops = |_| false;
    for _ in 0..4 {
        change_voters(&mut cluster, |_| true);
        cluster.run(2_500);
    }
    assert_no_answer_lacks_the_data(&cluster, seed);
    for id in 1..=NODES {
        assert!(cluster.state(id).sum >= BROUGHT && !cluster.at(id).is_joining(), "seed {seed}, node {id}");
    }
}

#[test]
fn long_no_member_answers_without_the_data_of_the_first_member() {
    (0..short_or_full(30, 300)).for_each(run);
}
