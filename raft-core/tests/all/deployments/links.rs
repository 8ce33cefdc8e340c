//! Replicas with links and the default settings, on paths that are long, lossy or slow.

use std::assert_matches;

use raft_core::message::Message;
use raft_core::replica::{Outcome, OutcomeOf, ReplicaConfig, SessionRequest, Ticket};
use raft_core::{ChangeOutcome, Config, Epoch, Limit, Refused, Span};

use super::settings;
use crate::cluster::{Cluster, Command, Counter, filler};
use crate::rng::Rng;

fn linked(size: u64, round_trip_ms: u64) -> Cluster {
    Cluster::timed(size, round_trip_ms, ReplicaConfig::default()).with_links()
}

/// For a test whose result depends on the fate of each datagram.
fn linked_without_digests(size: u64, round_trip_ms: u64) -> Cluster {
    let config = ReplicaConfig { digest_every: 0, ..ReplicaConfig::default() };
    Cluster::timed(size, round_trip_ms, config).with_links()
}

/// Whether the link of one server to another is up.
fn is_up(cluster: &Cluster, from: u64, to: u64) -> bool {
    let links = cluster.processes[&from].links.as_ref().unwrap();
    links.figures().any(|(peer, figures)| peer.id.0 == to && figures.is_up)
}

fn wait_for_all(cluster: &mut Cluster) {
    let applied = cluster.at(1).applied();
    cluster.run_until(|cluster| cluster.ids().into_iter().all(|id| cluster.at(id).applied() >= applied));
}

#[test]
fn the_longest_command_crosses_each_path_once() {
    for (round_trip_ms, proposer, paths) in [(2, 1, 2), (120, 1, 2), (120, 2, 3)] {
        let mut cluster = linked(3, round_trip_ms);
        (cluster.network.loss_percent, cluster.network.sent_bytes) = (2, 0);
        let ticket = cluster.propose(proposer, filler((1 << 20) - 100));
        cluster.await_done(proposer, ticket);
        wait_for_all(&mut cluster);
        assert!(
            cluster.network.sent_bytes < paths * 1_200_000,
            "{} bytes were sent",
            cluster.network.sent_bytes
        );
    }
}

#[test]
fn a_snapshot_crosses_a_long_and_lossy_path_once() {
    let mut cluster = linked(3, 150);
    cluster.crash(3);
    cluster.pad_and_compact(8 << 10);
    (cluster.network.loss_percent, cluster.network.sent_bytes) = (2, 0);
    cluster.start(3);
    let took_ms = cluster.run_until(|cluster| cluster.processes[&3].restores == 1);
    assert!(took_ms < 30 * 150, "{took_ms} ms");
    assert!(
        cluster.network.sent_bytes < (8 << 20) * 12 / 10,
        "{} bytes were sent",
        cluster.network.sent_bytes
    );
}

#[test]
fn a_damaged_state_is_replaced_over_a_long_and_lossy_path() {
    let mut cluster = linked(3, 260);
    cluster.propose(1, Command::Pad(2_048));
    cluster.run(1_000);
    cluster.network.loss_percent = 5;
    let now = cluster.now;
    cluster.at(3).request_snapshot(now).unwrap();
    let took_ms = cluster.run_until(|cluster| !cluster.at(3).is_damaged());
    assert!(took_ms < 6_000, "{took_ms} ms");
}

/// The line carries 10 Mbit/s, and its queue holds two seconds.
#[test]
fn a_follower_that_catches_up_behind_a_slow_line_deposes_nobody() {
    let mut cluster = linked(3, 20);
    cluster.crash(3);
    for _ in 0..100 {
        cluster.propose(1, filler(50_000));
        cluster.run(20);
    }
    wait_for_all(&mut cluster);
    let term = cluster.at(1).raft().term();
    cluster.network.rate_and_queue = Some((1_250, 2_500_000));
    cluster.start(3);
    cluster.run(50);
    cluster.crash(2); // The leader needs the answers of server 3.
    let start = cluster.now;
    wait_for_all(&mut cluster);
    assert!(cluster.now.since(start) < Span::from_millis(5_500), "{:?}", cluster.now.since(start));
    assert_eq!((cluster.leader(), cluster.at(3).raft().term()), (Some(1), term));
}

/// All that the leader sends takes one line, whose queue holds 1,000 datagrams. The newcomer's answers count for no majority.
#[test]
fn a_voter_joins_behind_one_slow_line_while_each_write_is_done() {
    for (bytes_a_ms, is_compacted, seconds) in [(2_500, false, 10), (1_250, true, 40)] {
        let mut cluster = linked(3, 10);
        if is_compacted {
            cluster.pad_and_compact(32 << 10);
        } else {
            (0..1_200).for_each(|_| _ = cluster.propose(1, filler(10_000)));
            cluster.run(2_000);
        }
        (cluster.network.rate_and_queue, cluster.network.has_shared_uplink) =
            (Some((bytes_a_ms, 1_200_000)), true);
        let term = cluster.at(1).raft().term();
        cluster.join(4, Epoch(0));
        cluster.change_voters(1, &[1, 2, 3, 4]).unwrap();
        for _ in 0..10 * seconds {
            let ticket = cluster.propose(1, filler(10));
            cluster.run(100);
            cluster.await_done(1, ticket);
        }
        assert_eq!(
            (cluster.at(4).raft().term(), &cluster.hosts.changes[..]),
            (term, &[ChangeOutcome::Done][..])
        );
    }
}

#[test]
fn twelve_long_commands_at_a_follower_cross_a_lossy_path() {
    let mut cluster = linked(3, 2);
    cluster.network.loss_percent = 1;
    for ticket in [(); 12].map(|()| cluster.propose(2, filler(900_000))) {
        cluster.await_done(2, ticket);
    }
}

/// Starts all servers again with other settings.
fn restart_with(cluster: &mut Cluster, raft: Config) {
    cluster.config = settings(raft);
    cluster.ids().into_iter().for_each(|id| cluster.start(id));
    cluster.make_leader(1);
    cluster.run(1_000);
}

/// The line carries 1 Mbit/s, and its queue holds eight seconds. It takes 150 ms for the first windows of the links.
#[test]
fn writes_on_a_very_slow_line_that_all_links_share_depose_nobody() {
    let always_slow = [(3, 2), (3, 120), (4, 20), (5, 2), (5, 120), (7, 2), (7, 200), (9, 200)];
    let once_fast = [(5, 200), (7, 20), (9, 2)].map(|row| (row, true));
    for ((voters, round_trip_ms), was_fast) in
        always_slow.map(|row| (row, false)).into_iter().chain(once_fast)
    {
        let mut cluster = linked(voters, round_trip_ms);
        restart_with(&mut cluster, Config::default());
        if was_fast {
            cluster.propose(1, filler(200_000));
            cluster.run(16_000);
        }
        (cluster.network.rate_and_queue, cluster.network.has_shared_uplink) = (Some((125, 1 << 20)), true);
        let term = cluster.at(1).raft().term();
        for pause_ms in [7_000].into_iter().chain([1_000; 20]) {
            cluster.propose(1, filler(50_000));
            cluster.run(pause_ms);
        }
        assert_eq!(
            (cluster.leader(), cluster.at(1).raft().term()),
            (Some(1), term),
            "{voters}, {round_trip_ms} ms"
        );
    }
}

/// Each command needs a slow start, and its follower sends it again while it is held.
#[test]
fn forwards_that_are_held_on_a_long_and_fast_path_are_all_done() {
    for (voters, round_trip_ms, bytes) in [(5, 100, 1_000_000), (7, 250, 300_000)] {
        let mut cluster = linked(voters, round_trip_ms);
        restart_with(&mut cluster, Config { uncommitted_bytes_max: 4 << 20, ..Config::default() });
        let tickets: Vec<_> = (2..=voters).map(|id| (id, cluster.propose(id, filler(bytes)))).collect();
        for (id, ticket) in tickets {
            cluster.await_done(id, ticket);
        }
    }
}

/// The leader's line of 10 Mbit/s needs 3.6 seconds for each of the commands.
#[test]
fn long_commands_at_all_replicas_are_done_or_refused_with_certainty() {
    for (bytes_a_ms, done_least) in [(1_250, 2), (125_000, 5)] {
        let mut cluster = linked(5, 20);
        (cluster.network.rate_and_queue, cluster.network.has_shared_uplink) =
            (Some((bytes_a_ms, 1 << 20)), true);
        let tickets =
            [1, 2, 3, 4, 5].map(|id| (id, cluster.propose(id, Command::LongAdd(id, "-".repeat(1_000_000)))));
        let mut done = Vec::new();
        for (id, ticket) in tickets {
            let outcome = cluster.outcome(id, ticket);
            if outcome != Outcome::Refused(Refused::Busy(Limit::OfLeader)) {
                assert_matches!(outcome, Outcome::Done(_), "at server {id}");
                done.push(id);
            }
        }
        cluster.run(10_000);
        let mut applied = cluster.read(1).split_off(1);
        applied.sort_unstable();
        assert!(done.len() >= done_least && applied == done, "{} are done of {}", done.len(), applied.len());
    }
}

/// Each replica takes a command of 10 kB after each pause. Returns how many are done at each; none may have an unknown outcome.
#[track_caller]
fn offer_at_all(cluster: &mut Cluster, pause_ms: u64, seconds: u64) -> Vec<u64> {
    let (ids, mut tickets) = (cluster.ids(), Vec::new());
    for _ in 0..seconds * 1_000 / pause_ms {
        tickets.extend(ids.iter().map(|id| (*id, cluster.propose(*id, filler(10_000)))));
        cluster.run(pause_ms);
    }
    let mut done = vec![0; ids.len()];
    for (id, ticket) in tickets {
        let outcome = cluster.outcome(id, ticket);
        assert_ne!(outcome, Outcome::Unknown, "at server {id}");
        done[id as usize - 1] += u64::from(matches!(outcome, Outcome::Done(_)));
    }
    done
}

/// More is offered than the leader's line carries.
#[test]
#[ignore = "slow; CI runs it"]
fn lasting_overload_at_all_replicas_has_no_unknown_outcome() {
    for (voters, round_trip_ms, bytes_a_ms) in
        [(3, 100, 1_250), (5, 40, 1_250), (7, 20, 1_250), (7, 60, 2_500), (7, 120, 2_080)]
    {
        let mut cluster = linked(voters, round_trip_ms);
        (cluster.network.rate_and_queue, cluster.network.has_shared_uplink) =
            (Some((bytes_a_ms, 1 << 20)), true);
        let done: u64 = offer_at_all(&mut cluster, 25_000 / bytes_a_ms, 40).iter().sum();
        assert!(done * 10_000 * (voters - 1) > 30_000 * bytes_a_ms, "{done} are done");
    }
}

#[test]
fn lasting_overload_of_one_line_starves_no_follower() {
    for (voters, round_trip_ms) in [(5, 40), (7, 20)] {
        let mut cluster = linked(voters, round_trip_ms);
        (cluster.network.rate_and_queue, cluster.network.has_shared_uplink) = (Some((1_250, 1 << 20)), true);
        for step in 0..1_600 {
            if step == 1_000 {
                cluster.processes.values_mut().for_each(|process| process.replies.clear());
            }
            (1..=voters).for_each(|id| _ = cluster.propose(id, filler(10_000)));
            cluster.run(37);
        }
        for (id, process) in &cluster.processes {
            assert!(process.replies.values().any(|it| matches!(it, Outcome::Done(_))), "{id} of {voters}");
        }
    }
}

/// The leader's line needs four seconds to carry 256 KiB to both followers.
#[test]
fn overload_of_a_very_slow_line_has_no_unknown_outcome() {
    for begin_ms in (0..8).map(|step| 37 * step) {
        let mut cluster = linked_without_digests(3, 20);
        cluster.run(begin_ms);
        (cluster.network.rate_and_queue, cluster.network.has_shared_uplink) = (Some((131, 1 << 20)), true);
        let done = offer_at_all(&mut cluster, 100, 30);
        assert!(done.iter().sum::<u64>() > 150, "{done:?} after {begin_ms} ms");
    }
}

#[test]
fn a_burst_is_quick_just_after_the_route_has_become_a_little_longer() {
    for (round_trip_ms, further_ms) in [(2, 20), (40, 15)] {
        let mut cluster = linked(3, round_trip_ms);
        cluster.network.rate_and_queue = Some((12_500, 1 << 20));
        cluster.network.far = Some((1, Span::from_millis(further_ms)));
        cluster.run(600);
        let [.., last] = [(); 4].map(|()| cluster.propose(1, filler(1_000_000)));
        let took_ms = cluster.run_until(|cluster| cluster.processes[&1].replies.contains_key(&last));
        assert!(took_ms < 1_400, "{took_ms} ms");
        cluster.await_done(1, last);
    }
}

/// Each link must tell chance from congestion, though the others keep a queue in the line.
#[test]
fn the_links_on_one_lossy_line_get_like_shares() {
    for (voters, round_trip_ms, loss_percent) in [(3, 60, 1), (8, 120, 1), (8, 120, 2)] {
        let mut cluster = linked(voters, round_trip_ms);
        (cluster.network.rate_and_queue, cluster.network.has_shared_uplink) = (Some((3_000, 1 << 20)), true);
        cluster.network.loss_percent = loss_percent;
        for _ in 0..1_600 {
            cluster.propose(1, filler(32_000));
            cluster.run(12);
        }
        let applied: Vec<u64> = (2..=voters).map(|id| cluster.at(id).applied().0).collect();
        assert!(applied.iter().all(|its| applied.iter().all(|other| 2 * its > *other)), "{applied:?}");
    }
}

#[test]
fn a_follower_behind_a_narrow_path_has_no_unknown_outcome_and_holds_up_nobody() {
    for (round_trip_ms, narrow) in [(20, 1_250), (20, 800), (100, 500)] {
        let mut cluster = linked(3, round_trip_ms);
        (cluster.network.rate_and_queue, cluster.network.narrow) =
            (Some((2_500, 1 << 20)), Some((3, narrow)));
        let done = offer_at_all(&mut cluster, 12, 15);
        assert!(done[0] > 1_100 && done[1] > 1_100 && done[2] > 30, "{done:?}");
    }
}

/// The leader takes 10 kB each 10 ms, and server 3 a short command each 100 ms. Returns the outcomes of those.
fn outcomes_beside_a_load(cluster: &mut Cluster, seconds: u64) -> Vec<OutcomeOf<Counter>> {
    let mut tickets = Vec::new();
    for step in 0..100 * seconds {
        cluster.propose(cluster.leader().unwrap(), filler(10_000));
        tickets.extend((step % 10 == 0).then(|| cluster.propose(3, filler(100))));
        cluster.run(10);
    }
    tickets.into_iter().map(|ticket| cluster.outcome(3, ticket)).collect()
}

/// Neither the log that the follower has at a new leader's first answer, nor many short entries, may count as its pace.
#[test]
fn a_follower_that_is_far_behind_stays_refused() {
    for hands_over in [true, false] {
        let mut cluster = linked(3, 20);
        outcomes_beside_a_load(&mut cluster, 4);
        (cluster.network.rate_and_queue, cluster.network.narrow) = (Some((2_500, 1 << 20)), Some((3, 400)));
        outcomes_beside_a_load(&mut cluster, 12);
        if hands_over {
            cluster.make_leader(2);
        } else {
            (0..20_000).for_each(|_| _ = cluster.propose(1, filler(10)));
        }
        outcomes_beside_a_load(&mut cluster, 2);
        let outcomes = outcomes_beside_a_load(&mut cluster, 50);
        assert!(
            outcomes.iter().all(|it| *it == Outcome::Refused(Refused::Busy(Limit::OfLeader))),
            "{hands_over}"
        );
    }
}

/// Its link needs a slow start for each burst, and so it is behind for a while. For a moment that looks like a narrow path.
#[test]
fn a_far_follower_is_seldom_refused_beside_bursts_at_the_leader() {
    let mut cluster = linked(3, 2);
    (cluster.network.rate_and_queue, cluster.network.far) =
        (Some((12_500, 1 << 20)), Some((3, Span::from_millis(100))));
    let mut tickets = Vec::new();
    for _ in 0..3 {
        for _ in 0..300 {
            tickets.push(cluster.propose(3, filler(100)));
            cluster.run(10);
        }
        (0..3_000).for_each(|_| _ = cluster.propose(1, filler(500)));
    }
    let mut outcomes: Vec<_> = tickets.into_iter().map(|ticket| cluster.outcome(3, ticket)).collect();
    outcomes.retain(|outcome| !matches!(outcome, Outcome::Done(_)));
    let is_certain =
        outcomes.iter().all(|outcome| *outcome == Outcome::Refused(Refused::Busy(Limit::OfLeader)));
    assert!(is_certain && outcomes.len() < 45, "{} of 900 are not done", outcomes.len());
}

#[test]
fn one_long_command_gets_no_far_follower_refused() {
    let mut cluster = linked(3, 2);
    cluster.network.far = Some((3, Span::from_millis(100)));
    cluster.run(5_000);
    cluster.propose(1, filler(1_000_000));
    let tickets = [(); 200].map(|()| {
        cluster.run(10);
        cluster.propose(3, filler(100))
    });
    for ticket in tickets {
        cluster.await_done(3, ticket);
    }
}

/// The leader's own clients offer all that its paths carry. The follower's link sees the leader's queue in its round trips.
#[test]
fn forwards_get_a_share_while_the_opposite_direction_is_full() {
    for round_trip_ms in [2, 120] {
        let mut cluster = linked(3, round_trip_ms);
        cluster.network.rate_and_queue = Some((2_500, 1 << 20));
        let done = offer_at_all(&mut cluster, 4, 10);
        assert!(done.iter().all(|done| *done > 200), "{done:?}");
    }
}

/// The first forward of each follower is lost, and comes again behind the others. All of them fit the leader's limit once.
#[test]
fn copies_of_held_forwards_take_no_room() {
    let mut cluster = linked(5, 20);
    restart_with(&mut cluster, Config { uncommitted_bytes_max: 1_200_000, ..Config::default() });
    (cluster.network.rate_and_queue, cluster.network.has_shared_uplink) = (Some((1_250, 1 << 20)), true);
    cluster.propose(2, filler(600_000));
    cluster.run(700);
    cluster.network.drops = |envelope| matches!(envelope.message, Message::Forward(_));
    let mut tickets = Vec::new();
    for _ in 0..20 {
        tickets.extend((3..=5).map(|id| (id, cluster.propose(id, filler(12_000)))));
        cluster.run(5);
        cluster.network.drops = |_| false;
    }
    for (id, ticket) in tickets {
        cluster.await_done(id, ticket);
    }
}

#[test]
fn a_leader_that_hands_over_refuses_the_forwards_that_it_holds() {
    let mut cluster = linked(3, 2);
    cluster.hosts.sync_times = (1..=3).map(|id| (id, Span::from_millis(60))).collect();
    let tickets = [2, 3].map(|id| (id, cluster.propose(id, filler(300_000))));
    cluster.run(40);
    let now = cluster.now;
    cluster.at(1).transfer_leadership(now, None).unwrap();
    let [first, second] = tickets.map(|(id, ticket)| cluster.outcome(id, ticket));
    assert_matches!(first, Outcome::Done(_));
    assert_matches!(second, Outcome::Refused(_));
}

/// The path carries the state in 2.7 seconds. A new link has had little time to measure the jitter. The last case is at the limit
/// of half the round trip, where one transfer in six takes longer, so each case is judged by its median.
#[test]
fn jitter_is_not_taken_for_a_queue() {
    for (round_trip_ms, jitter_ms, is_link_new) in
        [(30, 10, false), (30, 10, true), (180, 30, false), (120, 40, true)]
    {
        let mut took_ms = [1, 2, 3].map(|seed| {
            let mut cluster = linked_without_digests(3, round_trip_ms);
            (cluster.network.jitter, cluster.network.rng) = (Span::from_millis(jitter_ms), Rng(seed));
            cluster.run(2_000);
            cluster.crash(3);
            cluster.pad_and_compact(16 << 10);
            if is_link_new {
                cluster.start(1);
                cluster.start(2);
                cluster.elect();
            }
            (cluster.network.loss_percent, cluster.network.rate_and_queue) = (1, Some((6_250, 625_000)));
            cluster.start(3);
            cluster.run_until(|cluster| cluster.processes[&3].restores == 1)
        });
        took_ms.sort_unstable();
        assert!(took_ms[1] < 4_000 + 20 * round_trip_ms, "{took_ms:?} ms at {round_trip_ms}");
    }
}

/// A link measures the jitter only while it carries little, and so takes this one for a queue.
#[test]
fn known_defect_a_jitter_that_begins_under_load_leaves_much_of_the_path_unused() {
    let mut cluster = linked(3, 120);
    (cluster.network.loss_percent, cluster.network.rate_and_queue) = (1, Some((2_500, 250_000)));
    let [_, percent] = [(4, 0), (20, 40)].map(|(seconds, jitter_ms)| {
        cluster.network.jitter = Span::from_millis(jitter_ms);
        let before = cluster.at(2).applied().0;
        for _ in 0..250 * seconds {
            cluster.propose(1, filler(10_000));
            cluster.run(4);
        }
        100 * (cluster.at(2).applied().0 - before) / (250 * seconds)
    });
    assert!(percent >= 20, "{percent} %");
    assert!(
        percent < 70,
        "{percent} %: if the defect is fixed, remove it from docs/reference/known-issues.md"
    );
}

/// Only the follower forgets its links, so the leader's core is told nothing. No further command follows.
#[test]
fn what_a_reset_of_the_followers_links_has_lost_is_sent_again() {
    for is_compacted in [false, true] {
        let mut cluster = linked(3, 20);
        cluster.network.rate_and_queue = Some((1_250, 125_000));
        if is_compacted {
            cluster.crash(3);
            cluster.pad_and_compact(1_024);
            cluster.start(3);
        } else {
            cluster.propose(1, filler(1_000_000));
        }
        cluster.run(500);
        for _ in 0..2 {
            cluster.process(3).links.as_mut().unwrap().retain_peers(&|_| false);
            cluster.run(1);
        }
        cluster.run(600);
        wait_for_all(&mut cluster);
        assert_eq!((cluster.leader(), cluster.processes[&3].restores), (Some(1), u64::from(is_compacted)));
    }
}

/// A snapshot is under way at each of the restarts.
#[test]
fn a_follower_may_start_again_during_a_transfer() {
    let mut cluster = linked(3, 20);
    cluster.network.rate_and_queue = Some((10_000, 1 << 20));
    for _ in 0..3 {
        cluster.crash(3);
        cluster.pad_and_compact(512);
        cluster.start(3);
        cluster.run(120);
        cluster.start(3);
        let start = cluster.now;
        wait_for_all(&mut cluster);
        assert!(cluster.now.since(start) < Span::from_millis(1_500), "{:?}", cluster.now.since(start));
        cluster.write(3, 2);
        assert_eq!((is_up(&cluster, 1, 3), cluster.leader()), (true, Some(1)));
    }
}

/// 20 MB at once, for paths that carry 12 MB within the timeout. Returns the tickets, each with the number that it adds.
fn burst(cluster: &mut Cluster, id: u64) -> Vec<(Ticket, u64)> {
    cluster.network.rate_and_queue = Some((1_250, 125_000));
    (0..2_000)
        .map(|number| (cluster.propose(id, Command::LongAdd(number, "-".repeat(10_000))), number))
        .collect()
}

#[test]
fn a_burst_is_done_in_order_or_refused_with_certainty() {
    for id in [1, 2] {
        let mut cluster = linked(3, 20);
        let (term, mut done) = (cluster.at(1).raft().term(), vec![1]);
        for (ticket, number) in burst(&mut cluster, id) {
            let outcome = cluster.outcome(id, ticket);
            if !matches!(outcome, Outcome::Refused(Refused::Busy(Limit::Proposals | Limit::UncommittedBytes)))
            {
                done.push(number);
                assert_eq!(outcome, Outcome::Done(done.iter().sum()), "at server {id}");
            }
        }
        cluster.run(5_000);
        assert!(done.len() > 30 && cluster.read(3) == done, "{} are done", done.len());
        assert_eq!(cluster.at(1).raft().term(), term);
    }
}

#[test]
fn held_commands_do_not_pass_those_that_a_former_leader_has_lost() {
    let mut cluster = linked(3, 20);
    cluster.crash(1);
    cluster.run(250);
    let tickets = burst(&mut cluster, 2);
    let outcomes: Vec<_> = tickets.iter().map(|(ticket, _)| cluster.outcome(2, *ticket)).collect();
    assert!(outcomes.contains(&Outcome::Refused(Refused::LeaderChanged)));
    assert_eq!(cluster.read(2), [1]);
}

#[test]
fn a_session_is_closed_after_its_held_commands() {
    let mut cluster = linked(3, 20);
    let session = cluster.open_session(1);
    let (now, request) = (cluster.now, |sequence| Some(SessionRequest { session, sequence, unanswered: 1 }));
    let tickets = [1, 2, 3, 4].map(|sequence| cluster.at(1).propose(now, request(sequence), filler(100_000)));
    let closing = cluster.at(1).close_session(now, session);
    tickets.into_iter().for_each(|ticket| cluster.await_done(1, ticket));
    assert_eq!(cluster.outcome(1, closing), Outcome::Closed);
}
