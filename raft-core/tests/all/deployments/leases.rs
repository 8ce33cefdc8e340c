//! Leases while the members have different settings, as they do during a rolling restart. All clocks are exact.

use raft_core::replica::Outcome;
use raft_core::{ChangeOutcome, Config, Epoch, FeatureLevel, ReadBasis, Span};

use super::settings;
use crate::cluster::{Cluster, involves, member};

fn with_leases(timeout_ms: u64) -> Config {
    Config {
        lease_drift_ppm: Some(500),
        election_timeout: Span::from_millis(timeout_ms),
        ..Config::default()
    }
}

/// Server 1 leads. Each server has its own settings.
fn mixed(configs: [Config; 3]) -> Cluster {
    let mut cluster = Cluster::timed(3, 2, settings(Config::default()));
    for (id, config) in (1..).zip(configs) {
        restart(&mut cluster, id, config);
    }
    cluster.make_leader(1);
    cluster.write(1, 1);
    cluster.run(200);
    cluster
}

fn restart(cluster: &mut Cluster, id: u64, config: Config) {
    cluster.config.raft = config;
    cluster.start(id);
}

fn has_lease(cluster: &mut Cluster, id: u64) -> bool {
    let now = cluster.now;
    cluster.at(id).raft().has_lease(now)
}

fn basis_of_a_read(cluster: &mut Cluster) -> ReadBasis {
    let now = cluster.now;
    let ticket = cluster.at(1).query(now, ());
    let Outcome::Answer(_, basis) = cluster.outcome(1, ticket) else { panic!("the read fails") };
    basis
}

/// Cuts server 1 off, while the hosts of the others say again and again that it is gone. Its lease must end before another server
/// leads. Returns for how many milliseconds it has lasted.
#[track_caller]
fn replace_leader(cluster: &mut Cluster) -> u64 {
    cluster.network.drops = |envelope| involves(envelope, 1);
    let mut lasted = 0;
    cluster.run_until(|cluster| {
        let now = cluster.now;
        cluster.ids().into_iter().for_each(|id| cluster.at(id).handle_leader_gone(now, member(1)));
        let is_replaced = cluster.leader().is_some_and(|leader| leader != 1);
        lasted += u64::from(has_lease(cluster, 1));
        assert!(!is_replaced || !has_lease(cluster, 1), "two servers answer reads");
        is_replaced
    });
    lasted
}

#[test]
fn a_lease_lasts_for_the_shortest_timeout_of_its_majority() {
    for (timeouts, longest) in [
        ([4_000, 300, 300], 300),
        ([4_000, 1_000, 300], 1_000),
        ([300, 4_000, 4_000], 300),
        ([4_000; 3], 4_000),
    ] {
        let mut cluster = mixed(timeouts.map(with_leases));
        assert_eq!(basis_of_a_read(&mut cluster), ReadBasis::Lease);
        let lasted = replace_leader(&mut cluster);
        assert!(lasted <= longest && lasted + 60 + longest / 16 >= longest, "{lasted} ms with {timeouts:?}");
    }
}

#[test]
fn reads_need_a_quorum_until_a_majority_has_leases_on() {
    let mut cluster = mixed([with_leases(300), Config::default(), Config::default()]);
    assert_eq!(basis_of_a_read(&mut cluster), ReadBasis::Round);
    assert_eq!(replace_leader(&mut cluster), 0);

    let mut cluster = mixed([with_leases(300), Config::default(), Config::default()]);
    restart(&mut cluster, 2, with_leases(300));
    cluster.run(500);
    assert_eq!(basis_of_a_read(&mut cluster), ReadBasis::Lease);
    assert!(replace_leader(&mut cluster) > 200);
}

#[test]
fn a_grant_outlives_restarts_with_other_settings_and_a_damaged_log() {
    for (config, is_damaged) in
        [(with_leases(300), false), (Config::default(), false), (Config::default(), true)]
    {
        let mut cluster = mixed([4_000; 3].map(with_leases));
        cluster.network.drops = |envelope| involves(envelope, 1);
        for id in [2, 3, 2, 3] {
            restart(&mut cluster, id, config.clone());
            cluster.run(50);
        }
        if is_damaged {
            cluster.damage_disk(3);
            cluster.run(3_000);
            assert!(has_lease(&mut cluster, 1));
            assert_eq!(cluster.at(3).raft().term(), cluster.at(1).raft().term(), "it has helped a candidate");
        } else {
            assert!(replace_leader(&mut cluster) > 3_000);
        }
    }
}

#[test]
fn a_grant_outlives_a_change_of_the_settings_at_run_time() {
    for config in [with_leases(300), Config::default()] {
        let mut cluster = mixed([4_000; 3].map(with_leases));
        let now = cluster.now;
        [2, 3].into_iter().for_each(|id| cluster.at(id).reconfigure(now, config.clone()).unwrap());
        assert!(replace_leader(&mut cluster) > 3_000);
    }
}

#[test]
fn a_lowered_timeout_takes_full_effect_once_the_old_grants_have_ended() {
    let mut cluster = mixed([4_000; 3].map(with_leases));
    [2, 3].into_iter().for_each(|id| restart(&mut cluster, id, with_leases(300)));
    cluster.run(4_100);
    assert_eq!(cluster.leader(), Some(1));
    cluster.crash(1);
    [2, 3].into_iter().for_each(|id| cluster.start(id));
    assert!(cluster.run_until(|cluster| cluster.leader().is_some()) < 2_000);
}

#[test]
fn a_grant_counts_only_once_it_is_durable() {
    let mut cluster = mixed([with_leases(300), Config::default(), Config::default()]);
    cluster.hosts.sync_times.insert(2, Span::from_millis(1_000));
    let now = cluster.now;
    cluster.at(2).reconfigure(now, with_leases(300)).unwrap();
    let waited = cluster.run_until(|cluster| has_lease(cluster, 1));
    assert!((1_000..1_200).contains(&waited), "{waited} ms");
}

#[test]
fn newcomers_that_were_started_with_the_defaults_grant_nothing() {
    let mut cluster = Cluster::led(1, 2, settings(with_leases(4_000)));
    assert_eq!(basis_of_a_read(&mut cluster), ReadBasis::Lease);
    cluster.config.raft = Config::default();
    [2, 3].into_iter().for_each(|id| cluster.join(id, Epoch(0)));
    cluster.change_voters(1, &[1, 2, 3]).unwrap();
    assert_eq!(cluster.change_outcome(), ChangeOutcome::Done);
    assert_eq!(replace_leader(&mut cluster), 0);
}

#[test]
fn a_cluster_at_the_lowest_feature_level_has_leases() {
    let mut cluster =
        Cluster::led(3, 2, settings(Config { feature_level: FeatureLevel(0), ..with_leases(300) }));
    cluster.run(200);
    assert_eq!(basis_of_a_read(&mut cluster), ReadBasis::Lease);
}

#[test]
fn the_place_of_a_grant_in_the_hard_state_does_not_change() {
    let cluster = mixed([with_leases(4_000), with_leases(300), Config::default()]);
    let stored = [1, 2, 3].map(|id| {
        let number = |slot: &[u8], at: usize| u64::from_le_bytes(slot[at..at + 8].try_into().unwrap());
        let newest = cluster.disks[&id]["hard-state-a"].chunks(512).max_by_key(|slot| number(slot, 24));
        number(newest.unwrap(), 80)
    });
    assert_eq!(stored, [4_000_000, 300_000, 0]);
}

#[test]
fn a_sole_voter_grants_nothing_and_so_waits_for_nothing() {
    let mut cluster = Cluster::led(1, 2, settings(with_leases(10_000)));
    restart(&mut cluster, 1, Config::default());
    assert!(cluster.run_until(|cluster| cluster.leader().is_some()) < 1_000);
}
