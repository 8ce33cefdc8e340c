use std::net::SocketAddr;

use raft_core::{Boot, ClusterId, Epoch, Incarnation, Member, NodeId};

use super::*;
use crate::secure::{ClusterSecret, Peer, PrivateKey, SecureConfig, SessionLimits};

fn peer(place: usize) -> Peer {
    Peer {
        member: Member { id: NodeId(place as u64), incarnation: Incarnation(1) },
        public: PrivateKey::from_bytes([place as u8 + 1; 32]).public(),
        address: SocketAddr::from(([127, 0, 0, 1], 7_000 + place as u16)),
    }
}

fn member(place: usize, count: usize) -> Secure {
    let config = SecureConfig {
        own: peer(place).member,
        boot: Boot(1),
        cluster: ClusterId(9),
        epoch: Epoch(0),
        key: PrivateKey::from_bytes([place as u8 + 1; 32]),
        secrets: ClusterSecret::from_bytes([9; 32]).into(),
        peers: (0..count).filter(|other| *other != place).map(peer).collect(),
        datagram_bytes_max: 1_200,
        limits: SessionLimits::default(),
    };
    Secure::with_jobs(config, Instant(0)).unwrap()
}

/// Runs the next job of a member, which takes no time.
fn run_job(member: &mut Secure) {
    let computed = member.poll_job().expect("a job").run();
    member.handle_computed(Instant(0), computed, Span(0));
}

fn dropped(member: &Secure) -> Vec<(&'static str, u64)> {
    member.dropped().filter(|(_, count)| *count > 0).collect()
}

/// The initiations of a cluster until all are connected, if each member runs one job at a time and each job takes so long.
fn initiations_until_connected(count: usize, took: Span) -> u64 {
    let mut members: Vec<Secure> = (0..count).map(|place| member(place, count)).collect();
    let mut running: Vec<Option<(Instant, Job)>> = (0..count).map(|_| None).collect();
    for now in (0..30_000).map(|millisecond| Instant(millisecond * 1_000)) {
        for place in 0..count {
            if let Some((_, job)) = running[place].take_if(|(end, _)| *end <= now) {
                members[place].handle_computed(now, job.run(), took);
            }
            members[place].tick(now);
            assert!(members[place].next_tick().is_some_and(|due| due > now), "the host's loop would spin");
            running[place] =
                running[place].take().or_else(|| Some((now.plus(took), members[place].poll_job()?)));
            while let Some(transmit) = members[place].poll_transmit() {
                let (from, to) = (7_000 + place as u16, usize::from(transmit.address.port() - 7_000));
                let _ = members[to].handle_datagram(now, ([127, 0, 0, 1], from).into(), &transmit.datagram);
            }
        }
        let connections: Vec<_> = members.iter().flat_map(Secure::connections).collect();
        if connections.iter().all(|connection| connection.is_connected()) {
            return connections.iter().map(|connection| connection.traffic.initiations).sum();
        }
    }
    panic!("{count} members whose jobs take {took:?} do not connect");
}

#[test]
fn slow_members_connect_without_a_second_initiation() {
    for (count, milliseconds) in [(2, 1), (3, 30), (3, 200), (5, 100)] {
        let initiations = initiations_until_connected(count, Span::from_millis(milliseconds));
        assert_eq!(initiations as usize, count * (count - 1), "{count} members, {milliseconds} ms a job");
    }
}

#[test]
fn of_two_copies_of_an_initiation_that_are_read_together_one_is_answered() {
    let (mut one, mut two) = (member(0, 2), member(1, 2));
    run_job(&mut one);
    run_job(&mut two);
    two.poll_transmit().unwrap(); // Its own initiation is lost.
    let initiation = one.poll_transmit().unwrap().datagram;
    for _ in 0..2 {
        assert_eq!(two.handle_datagram(Instant(0), peer(0).address, &initiation), Ok(None));
    }
    (0..4).for_each(|_| run_job(&mut two));
    assert_eq!(std::iter::from_fn(|| two.poll_transmit()).count(), 1);
    assert_eq!(dropped(&two), [(Dropped::HandshakeReplayed.name(), 1)]);
}

#[test]
fn a_peer_that_is_removed_during_any_job_gets_no_session() {
    for removed_before in 0..4 {
        let mut members = [member(0, 2), member(1, 2)];
        members[1].poll_job().unwrap(); // It never begins a handshake of its own.
        // Begin, read, answer, finish.
        for (step, place) in [0, 1, 1, 0].into_iter().enumerate().take(removed_before + 1) {
            if step == removed_before {
                members[place].set_peers(Instant(0), Vec::new()).unwrap();
            }
            run_job(&mut members[place]);
            if let Some(transmit) = members[place].poll_transmit() {
                assert!(step < removed_before, "a datagram to a peer that was removed before step {step}");
                let other = &mut members[1 - place];
                other.handle_datagram(Instant(0), peer(place).address, &transmit.datagram).unwrap();
            }
        }
        assert!(members.iter().flat_map(Secure::connections).all(|connection| !connection.is_connected()));
    }
}
