//! Replicas with links and the default settings, on paths that are long, lossy or slow.

use raft_core::replica::{Outcome, SessionRequest, Ticket};
use raft_core::{Limit, Refused, Span};

use super::host::{Command, Deployment, filler, note};

/// Whether the link of one server to another is up.
fn is_up(cluster: &Deployment, from: u64, to: u64) -> bool {
    let links = cluster.processes[&from].links.as_ref().unwrap();
    links.figures().any(|(peer, figures)| peer.id.0 == to && figures.is_up)
}

fn wait_for_all(cluster: &mut Deployment) {
    let applied = cluster.at(1).applied();
    cluster.run_until(|cluster| cluster.ids().into_iter().all(|id| cluster.at(id).applied() >= applied));
}

#[test]
fn the_longest_command_crosses_each_path_once() {
    for (round_trip_ms, proposer, paths) in [(2, 1, 2), (120, 1, 2), (120, 2, 3)] {
        let mut cluster = Deployment::linked(3, round_trip_ms);
        (cluster.datagram_loss_percent, cluster.datagram_bytes) = (Some(2), 0);
        let ticket = cluster.propose(proposer, filler((1 << 20) - 100));
        assert_eq!(cluster.outcome(proposer, ticket), Outcome::Done(String::new()));
        wait_for_all(&mut cluster);
        assert!(cluster.datagram_bytes < paths * 1_200_000, "{} bytes were sent", cluster.datagram_bytes);
    }
}

#[test]
fn a_snapshot_crosses_a_long_and_lossy_path_once() {
    let mut cluster = Deployment::linked(3, 150);
    cluster.crash(3);
    cluster.pad_and_compact(8 << 10);
    (cluster.datagram_loss_percent, cluster.datagram_bytes) = (Some(2), 0);
    cluster.start(3);
    let took_ms = cluster.run_until(|cluster| cluster.processes[&3].restores == 1);
    assert!(took_ms < 30 * 150, "{took_ms} ms");
    assert!(cluster.datagram_bytes < (8 << 20) * 12 / 10, "{} bytes were sent", cluster.datagram_bytes);
}

#[test]
fn a_damaged_state_is_replaced_over_a_long_and_lossy_path() {
    let mut cluster = Deployment::linked(3, 260);
    cluster.propose(1, Command::Pad(2_048));
    cluster.run(1_000);
    cluster.datagram_loss_percent = Some(5);
    let now = cluster.now;
    cluster.at(3).request_snapshot(now).unwrap();
    let took_ms = cluster.run_until(|cluster| !cluster.at(3).is_damaged());
    assert!(took_ms < 6_000, "{took_ms} ms");
}

/// The line carries 10 Mbit/s, and its queue holds two seconds.
#[test]
fn a_follower_that_catches_up_behind_a_slow_line_deposes_nobody() {
    let mut cluster = Deployment::linked(3, 20);
    cluster.crash(3);
    for _ in 0..100 {
        cluster.propose(1, filler(50_000));
        cluster.run(20);
    }
    wait_for_all(&mut cluster);
    let term = cluster.at(1).raft().term();
    cluster.rate_and_queue = Some((1_250, 2_500_000));
    cluster.start(3);
    cluster.run(50);
    cluster.crash(2); // The leader needs the answers of server 3.
    let start = cluster.now;
    wait_for_all(&mut cluster);
    assert!(cluster.now.since(start) < Span::from_millis(5_500), "{:?}", cluster.now.since(start));
    assert_eq!((cluster.leader(), cluster.at(3).raft().term()), (Some(1), term));
}

/// A snapshot is under way at each of the restarts.
#[test]
fn a_follower_may_start_again_with_and_without_links() {
    let mut cluster = Deployment::linked(3, 20);
    cluster.rate_and_queue = Some((10_000, 1 << 20));
    for has_links in [false, true, true, false, false, true] {
        cluster.crash(3);
        cluster.pad_and_compact(512);
        cluster.start(3);
        cluster.run(120);
        cluster.has_links = has_links;
        cluster.start(3);
        let start = cluster.now;
        wait_for_all(&mut cluster);
        assert!(cluster.now.since(start) < Span::from_millis(1_500), "{:?}", cluster.now.since(start));
        cluster.write(3, "b");
        assert_eq!((is_up(&cluster, 1, 3), cluster.leader()), (has_links, Some(1)));
    }
}

/// 20 MB at once, for paths that carry 12 MB within the timeout. Returns the tickets, each with the note that it adds.
fn burst(cluster: &mut Deployment, id: u64) -> Vec<(Ticket, String)> {
    cluster.rate_and_queue = Some((1_250, 125_000));
    let text = |number| format!("{number:04}{}", "-".repeat(10_000));
    (0..2_000).map(|number| (cluster.propose(id, note(&text(number))), text(number))).collect()
}

#[test]
fn a_burst_is_done_in_order_or_refused_with_certainty() {
    for id in [1, 2] {
        let mut cluster = Deployment::linked(3, 20);
        let (term, mut done) = (cluster.at(1).raft().term(), vec!["a".to_string()]);
        for (ticket, text) in burst(&mut cluster, id) {
            let outcome = cluster.outcome(id, ticket);
            if !matches!(outcome, Outcome::Refused(Refused::Busy(Limit::Proposals | Limit::UncommittedBytes)))
            {
                assert_eq!(outcome, Outcome::Done(text.clone()), "at server {id}");
                done.push(text);
            }
        }
        cluster.run(5_000);
        assert!(done.len() > 30 && cluster.read(3) == done, "{} are done", done.len());
        assert_eq!(cluster.at(1).raft().term(), term);
    }
}

#[test]
fn held_commands_do_not_pass_those_that_a_former_leader_has_lost() {
    let mut cluster = Deployment::linked(3, 20);
    cluster.crash(1);
    cluster.run(250);
    let tickets = burst(&mut cluster, 2);
    let outcomes: Vec<_> = tickets.iter().map(|(ticket, _)| cluster.outcome(2, *ticket)).collect();
    assert!(outcomes.contains(&Outcome::Refused(Refused::LeaderChanged)));
    assert_eq!(cluster.read(2), ["a"]);
}

#[test]
fn a_session_is_closed_after_its_held_commands() {
    let mut cluster = Deployment::linked(3, 20);
    let now = cluster.now;
    let ticket = cluster.at(1).open_session(now);
    let Outcome::Opened(session) = cluster.outcome(1, ticket) else { panic!("no session") };
    let (now, request) = (cluster.now, |sequence| Some(SessionRequest { session, sequence, unanswered: 1 }));
    let tickets = [1, 2, 3, 4].map(|sequence| cluster.at(1).propose(now, request(sequence), filler(100_000)));
    let closing = cluster.at(1).close_session(now, session);
    assert_eq!(
        tickets.map(|ticket| cluster.outcome(1, ticket)),
        [(); 4].map(|()| Outcome::Done(String::new()))
    );
    assert_eq!(cluster.outcome(1, closing), Outcome::Closed);
}
