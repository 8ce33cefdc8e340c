//! Links that are long or lossy, and disks that are slow, while clients go on writing.

use std::assert_matches;

use raft_core::replica::{Outcome, ReplicaConfig};
use raft_core::{Advice, ChangeOutcome, Config, Epoch, Span};

use super::settings;
use crate::cluster::{Cluster, filler, member};

/// One rack, two continents, and the longest link on earth. The last two are longer than `retransmit_after`.
const ROUND_TRIPS_MS: [u64; 3] = [2, 120, 300];

/// Clients write 1,000 bytes a millisecond at server 1 until something has happened. Returns how many milliseconds that took.
#[track_caller]
fn write_until(cluster: &mut Cluster, mut has_happened: impl FnMut(&mut Cluster) -> bool) -> u64 {
    cluster.run_until(|cluster| {
        cluster.propose(1, filler(1_000));
        has_happened(cluster)
    })
}

/// So many writes of server 1 are done, and none has failed.
fn writes_done(cluster: &Cluster) -> u64 {
    let replies = &cluster.processes[&1].replies;
    assert_eq!(replies.values().find(|outcome| !matches!(outcome, Outcome::Done(_))), None);
    replies.len() as u64
}

#[test]
fn a_leader_is_elected_and_stays() {
    for round_trip_ms in ROUND_TRIPS_MS {
        let mut cluster = Cluster::timed(3, round_trip_ms, ReplicaConfig::default());
        let leader = cluster.elect();
        let term = cluster.at(leader).raft().term();
        cluster.run(5_000);
        let follower = leader % 3 + 1;
        cluster.write(follower, 1);
        assert_eq!(cluster.read(follower), [1]);
        assert_eq!((cluster.leader(), cluster.at(leader).raft().term()), (Some(leader), term));
        let setting = cluster.at(leader).advice().and_then(|advice| advice.setting());
        assert_eq!(setting, (round_trip_ms == 300).then_some("election_timeout"));

        cluster.crash(leader);
        let successor = cluster.elect();
        cluster.write(successor, 2);
    }
}

/// Each of the four votes is needed. With random timeouts alone, nine terms of ten would end in a split vote.
#[test]
fn rivals_on_long_links_split_few_votes() {
    for seed in 0..20 {
        let mut cluster = Cluster::timed(7, 280, ReplicaConfig::default());
        cluster.seed = seed << 32;
        (1..=4).for_each(|id| cluster.start(id));
        (5..=7).for_each(|id| cluster.crash(id));
        let leader = cluster.elect();
        let term = cluster.at(leader).raft().term();
        assert!(term.0 <= 4, "{term} with seed {seed}");
    }
}

/// No follower has timed a pre-vote when the leader fails.
#[test]
fn rivals_that_ask_for_the_first_time_split_no_vote() {
    for seed in 0..20 {
        let mut cluster = Cluster::timed(7, 100, ReplicaConfig::default());
        cluster.seed = seed << 32;
        (1..=7).for_each(|id| cluster.start(id));
        let first = cluster.elect();
        cluster.run(1_000);
        let term = cluster.at(first).raft().term();
        (0..3).for_each(|further| cluster.crash((first + further - 1) % 7 + 1));
        let second = cluster.elect();
        assert_eq!(cluster.at(second).raft().term(), term.next(), "seed {seed}");
    }
}

/// Server 4 has the highest id, and never learns that the others would elect it.
#[test]
fn a_rival_that_hears_nothing_prevents_no_election() {
    let mut cluster = Cluster::timed(4, 280, ReplicaConfig::default());
    cluster.network.drops = |envelope| envelope.to == member(4);
    assert_ne!(cluster.elect(), 4);
}

#[test]
fn commands_that_outlast_their_timeout_name_it() {
    let config = settings(Config { proposal_timeout: Span::from_millis(200), ..Config::default() });
    let mut cluster = Cluster::timed(3, 120, config);
    let leader = cluster.elect();
    cluster.run(1_000);
    let ticket = cluster.add(leader % 3 + 1, 1);
    assert_eq!(cluster.outcome(leader % 3 + 1, ticket), Outcome::Unknown);
    assert_eq!(cluster.at(leader).advice().and_then(|advice| advice.setting()), Some("proposal_timeout"));
}

#[test]
fn links_that_are_too_long_for_elections_name_the_timeout_that_works() {
    let mut cluster = Cluster::timed(3, 700, ReplicaConfig::default());
    cluster.run(10_000);
    assert_eq!(cluster.leader(), None);
    for id in 1..=3 {
        let advice = cluster.at(id).advice().unwrap();
        let is_measured = matches!(advice, Advice::LongRoundTrip { round_trip, .. } if round_trip == Span::from_millis(700));
        assert!(is_measured, "{advice:?}");
        assert_eq!(advice.setting(), Some("election_timeout"));
        assert!(advice.to_string().contains("raise election_timeout to 2800 ms"));
    }

    let (now, config) =
        (cluster.now, Config { election_timeout: Span::from_millis(2_800), ..Config::default() });
    (1..=3).for_each(|id| cluster.at(id).reconfigure(now, config.clone()).unwrap());
    let leader = cluster.elect();
    cluster.write(leader, 1);
    assert_eq!([1, 2, 3].map(|id| cluster.at(id).advice()), [None; 3]);
}

/// One MiB is under way at a time, so the state needs four round trips at least.
#[test]
fn a_voter_is_added_while_clients_write() {
    for round_trip_ms in ROUND_TRIPS_MS {
        let mut cluster = Cluster::led(3, round_trip_ms, ReplicaConfig::default());
        cluster.pad_and_compact(4 << 10);
        cluster.join(4, Epoch(0));
        cluster.change_voters(1, &[1, 2, 3, 4]).unwrap();
        let took_ms = write_until(&mut cluster, |cluster| !cluster.hosts.changes.is_empty());
        assert_eq!(cluster.hosts.changes, [ChangeOutcome::Done]);
        // After its snapshot, the newcomer counts as unfit for an election timeout.
        assert!(took_ms < 400 + 30 * round_trip_ms, "{took_ms} ms");
        assert!(writes_done(&cluster) + 2 * round_trip_ms >= took_ms);
        assert_eq!(cluster.processes[&4].restores, 1);
    }
}

#[test]
fn a_damaged_disk_is_repaired_and_votes_again() {
    for round_trip_ms in ROUND_TRIPS_MS {
        let mut cluster = Cluster::led(3, round_trip_ms, ReplicaConfig::default());
        cluster.damage_disk(3);
        let took_ms = cluster.run_until(|cluster| !cluster.at(3).status().abstaining);
        assert!(took_ms < 200 + 5 * round_trip_ms, "{took_ms} ms");
        cluster.crash(1);
        let leader = cluster.elect();
        assert_eq!(cluster.read(leader), [1]);
    }
}

/// Clients write for so long. Returns how many of their writes are not done at the end.
fn backlog_after(cluster: &mut Cluster, millis: u64) -> u64 {
    let end = cluster.now.plus(Span::from_millis(millis));
    write_until(cluster, |cluster| cluster.now >= end) - writes_done(cluster)
}

#[test]
fn appends_keep_up_on_links_that_are_longer_than_the_first_timeout() {
    for round_trip_ms in [104, 120, 240] {
        let mut cluster = Cluster::led(3, round_trip_ms, ReplicaConfig::default());
        let backlog = backlog_after(&mut cluster, 3_000);
        assert!(backlog <= 2 * round_trip_ms, "{backlog} writes wait");
    }
}

/// Heartbeats do not wait for the disk, so their round trip stays short. A write waits for the sync under way, and for its own.
#[test]
fn appends_keep_up_when_the_disks_of_followers_become_slow() {
    let mut cluster = Cluster::local(3);
    cluster.hosts.sync_times = [2, 3].map(|id| (id, Span::from_millis(150))).into();
    let backlog = backlog_after(&mut cluster, 8_000);
    assert!(backlog <= 3 * 150, "{backlog} writes wait");
}

/// Server 3 needs a snapshot. Its transfer takes longer than clients need to make the next one due.
fn cluster_with_a_straggler(pinned_bytes_max: u64) -> Cluster {
    let raft = Config { trailing_entries: 16, pinned_bytes_max, ..Config::default() };
    let mut cluster = Cluster::led(
        3,
        80,
        ReplicaConfig { snapshot_after_bytes: 256 << 10, snapshot_after_percent: 0, ..settings(raft) },
    );
    cluster.hosts.snapshot_time = Span::from_millis(50);
    cluster.crash(3);
    cluster.pad_and_compact(4 << 10);
    cluster.start(3);
    cluster
}

fn has_caught_up(cluster: &mut Cluster) -> bool {
    cluster.processes[&3].restores > 0 && cluster.at(3).applied().0 + 80 >= cluster.at(1).applied().0
}

#[test]
fn a_follower_catches_up_with_one_snapshot_while_clients_write() {
    let mut cluster = cluster_with_a_straggler(Config::default().pinned_bytes_max);
    write_until(&mut cluster, has_caught_up);
    let snapshots = cluster.processes[&1].snapshots;
    write_until(&mut cluster, |cluster| cluster.processes[&1].snapshots == snapshots + 3);
    assert!(has_caught_up(&mut cluster));
    assert_eq!((cluster.processes[&3].restores, cluster.at(1).advice()), (1, None));
}

#[test]
fn a_follower_that_clients_overtake_names_the_setting() {
    let mut cluster = cluster_with_a_straggler(300 << 10);
    write_until(&mut cluster, |cluster| cluster.at(1).advice().is_some());
    let advice = cluster.at(1).advice().unwrap();
    assert_matches!(advice, Advice::FollowerOvertaken { member: who, .. } if who == member(3));
    assert_eq!(advice.setting(), Some("pinned_bytes_max"));
    assert!(advice.to_string().contains("raise pinned_bytes_max"));

    let (now, config) = (cluster.now, Config { trailing_entries: 16, ..Config::default() });
    cluster.at(1).reconfigure(now, config).unwrap();
    write_until(&mut cluster, |cluster| has_caught_up(cluster) && cluster.at(1).advice().is_none());
}

/// These hosts carry the messages themselves, so the core meets each loss, duplicate and reordering.
#[test]
fn commands_and_a_snapshot_cross_a_transport_that_loses_duplicates_and_reorders() {
    for (round_trip_ms, percent) in [(2, 1), (2, 10), (120, 1), (120, 5)] {
        let mut cluster = Cluster::led(3, round_trip_ms, ReplicaConfig::default());
        cluster.crash(3);
        cluster.pad_and_compact(2 << 10);
        (cluster.network.loss_percent, cluster.network.reorder_percent) = (percent, percent);
        cluster.start(3);
        let took_ms = cluster.run_until(|cluster| cluster.processes[&3].restores == 1);
        assert!(took_ms < 1_000 + 30 * round_trip_ms, "{took_ms} ms at {percent} %");

        let backlog = backlog_after(&mut cluster, 2_000);
        assert!(backlog < 200 + 8 * round_trip_ms, "{backlog} writes wait at {percent} %");
        let ticket = cluster.propose(2, filler((1 << 20) - 100));
        cluster.await_done(2, ticket);
        cluster.write(3, 2);
        assert_eq!((cluster.read(3), cluster.leader()), (vec![1, 2], Some(1)));
    }
}

/// The queue holds one piece of the sixteen that are sent at once. Each of the 48 pieces then takes a round trip, an unanswered wait for
/// the rest of its window, and a round trip to ask for that rest.
#[test]
fn a_snapshot_crosses_a_long_link_with_a_small_queue() {
    let mut cluster = Cluster::led(3, 200, ReplicaConfig::default());
    cluster.crash(3);
    cluster.pad_and_compact(3 << 10);
    cluster.network.rate_and_queue = Some((2_500, 100 << 10));
    cluster.start(3);
    let took_ms = cluster.run_until(|cluster| cluster.processes[&3].restores == 1);
    assert!(took_ms < 3 * 48 * 200, "{took_ms} ms");
}

#[test]
fn entries_are_sent_once_when_the_losses_are_over() {
    let mut cluster = Cluster::led(3, 10, ReplicaConfig::default());
    let mut bytes_of_a_second = |loss_percent| {
        (cluster.network.loss_percent, cluster.network.sent_bytes) = (loss_percent, 0);
        let end = cluster.now.plus(Span::from_millis(1_000));
        write_until(&mut cluster, |cluster| cluster.now >= end);
        cluster.network.sent_bytes
    };
    let [before, _, _, after] = [0, 1, 0, 0].map(&mut bytes_of_a_second);
    assert!(after < before + before / 10, "{before} bytes before the losses, and {after} after them");
}

/// The successor needs a round trip to catch up, and its request for a vote comes another one later.
#[test]
fn the_leadership_is_handed_over_under_steady_writes() {
    for round_trip_ms in [2, 120, 200, 280] {
        let mut cluster = Cluster::led(3, round_trip_ms, ReplicaConfig::default());
        cluster.hosts.sync_times = (1..=3).map(|id| (id, Span::from_millis(5))).collect();
        write_until(&mut cluster, |cluster| cluster.at(1).applied().0 > 100);
        let (now, term) = (cluster.now, cluster.at(1).raft().term());
        cluster.at(1).transfer_leadership(now, Some(member(2).id)).unwrap();
        let took = write_until(&mut cluster, |cluster| cluster.leader().is_some_and(|id| id != 1));
        assert_eq!((cluster.leader(), cluster.at(2).raft().term()), (Some(2), term.next()));
        assert!(took < 3 * round_trip_ms + 30, "{took} ms at a round trip of {round_trip_ms}");
    }
}

/// The leader asks for a successor because its disk stands still, and the disk gets on before the successor's request is back.
#[test]
fn a_successor_wins_although_the_leaders_disk_has_recovered() {
    let mut cluster = Cluster::led(3, 240, ReplicaConfig::default());
    let term = cluster.at(1).raft().term();
    cluster.hosts.sync_times.insert(1, Span::from_millis(260));
    cluster.propose(1, filler(10));
    cluster.run(250);
    cluster.hosts.sync_times.clear();
    write_until(&mut cluster, |cluster| cluster.leader().is_some_and(|id| id != 1));
    let leader = cluster.elect();
    assert_eq!(cluster.at(leader).raft().term(), term.next());
}

/// A batch that begins a segment takes many syncs, on any disk.
#[test]
fn a_batch_of_eight_slow_syncs_costs_no_election() {
    let mut cluster = Cluster::local(3);
    let term = cluster.at(1).raft().term();
    cluster.hosts.sync_times = (1..=3).map(|id| (id, Span::from_millis(70))).collect();
    cluster.write(1, 2);
    cluster.run(200);
    cluster.hosts.sync_times.insert(1, Span::from_millis(8 * 70));
    cluster.write(1, 3);
    cluster.run(1_000);
    assert_eq!((cluster.leader(), cluster.at(1).raft().term()), (Some(1), term));
}

#[test]
fn a_leader_that_needs_a_far_voter_names_the_timeout() {
    let mut cluster = Cluster::local(3);
    cluster.network.far = Some((3, Span::from_millis(120)));
    cluster.run(2_000);
    assert_eq!(cluster.at(1).advice(), None);
    cluster.crash(2);
    cluster.run(2_000);
    assert_eq!(cluster.leader(), Some(1));
    assert_eq!(cluster.at(1).advice().and_then(|advice| advice.setting()), Some("election_timeout"));
}

#[test]
fn a_voter_that_is_too_far_for_an_election_does_not_get_the_leadership() {
    let mut cluster = Cluster::local(3);
    let term = cluster.at(1).raft().term();
    cluster.network.far = Some((3, Span::from_millis(400)));
    cluster.config = settings(Config { priority: 1, ..Config::default() });
    cluster.start(3);
    cluster.run(20_000);
    assert_eq!((cluster.leader(), cluster.at(1).raft().term()), (Some(1), term));
    assert_eq!(cluster.at(1).advice().and_then(|advice| advice.setting()), Some("election_timeout"));

    cluster.network.far = None;
    assert!(cluster.run_until(|cluster| cluster.leader() == Some(3)) < 5_000);
}

#[test]
fn a_removed_server_that_is_further_than_an_election_timeout_stops_campaigning() {
    let mut cluster = Cluster::local(3);
    cluster.crash(3);
    cluster.change_voters(1, &[1, 2]).unwrap();
    cluster.run(1_000);
    cluster.network.far = Some((3, Span::from_millis(400)));
    cluster.start(3);
    cluster.run(5_000);
    cluster.network.sent_bytes = 0;
    cluster.crash(1);
    cluster.crash(2);
    cluster.run(2_000);
    assert_eq!(cluster.network.sent_bytes, 0);
}

/// A leader has one read under way for each follower. If it read one append at a time, the reads would set the pace.
#[test]
fn reads_stay_long_despite_losses() {
    let mut cluster = Cluster::led(3, 2, settings(Config { cache_bytes_max: 0, ..Config::default() }));
    cluster.crash(3);
    backlog_after(&mut cluster, 3_000);
    let loads = cluster.processes[&1].loads;
    cluster.network.loss_percent = 2;
    cluster.start(3);
    cluster.run_until(|cluster| cluster.at(3).applied().0 > 3_000);
    let loads = cluster.processes[&1].loads - loads;
    assert!((3..30).contains(&loads), "{loads} reads for 3 MB");
}
