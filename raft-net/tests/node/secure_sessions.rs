//! Sessions between members that mean well, over a network that does not.

use proptest::prelude::*;
use raft_core::{Boot, Instant, Span};
use raft_net::secure::*;
use raft_net_support::secure_world::*;

#[test]
fn payloads_pass_both_ways_and_agree_on_one_session() {
    let mut pair = Pair::connected();
    pair.assert_passes(0, b"one");
    pair.assert_passes(1, b"two");
    // Both began at once, and nothing was dropped for it but what crossed.
    pair.run(1_000);
    assert!(pair.handshakes(0) <= 2 && pair.handshakes(1) <= 2);
}

#[test]
fn what_waits_for_a_session_is_bounded_and_the_newest_is_kept() {
    let mut pair = Pair::new();
    for number in 0..100_u8 {
        pair.seal(0, &[number]);
    }
    pair.settle();
    let heard: Vec<u8> = pair.heard.iter().map(|(_, payload)| payload[0]).collect();
    assert_eq!(heard, (68..100).collect::<Vec<u8>>());
    assert_eq!(pair.members[0].connections()[0].traffic.unsent, 68);
}

#[test]
fn a_payload_that_does_not_fit_or_has_no_peer_is_refused() {
    let mut pair = Pair::connected();
    let bytes_max = pair.members[0].payload_bytes_max();
    assert_eq!(bytes_max, 1_168);
    pair.assert_passes(0, &vec![7; bytes_max]);
    let refused = pair.members[0].seal(pair.now, member(2), &vec![7; bytes_max + 1]);
    assert_eq!(refused, Err(SealError::TooLarge { bytes: bytes_max + 1, bytes_max }));
    let refused = pair.members[0].seal(pair.now, member(3), b"x");
    assert_eq!(refused, Err(SealError::UnknownPeer(member(3))));
}

#[test]
fn a_restarted_member_is_connected_within_one_exchange() {
    let mut pair = Pair::connected();
    pair.run(10_000);
    pair.members[1] = start(config_of_pair(2, 2, 1), pair.now);
    pair.settle();
    pair.assert_connected();
    pair.assert_passes(0, b"to the new boot");
    pair.assert_passes(1, b"from the new boot");
    let state = &pair.members[0].connections()[0].state;
    assert!(matches!(state, ConnectionState::Connected { boot, .. } if boot.0 == 2), "{state:?}");
}

#[test]
fn sessions_are_renewed_by_age_without_a_gap() {
    let limits = SessionLimits {
        rekey_age: Span::from_millis(10_000),
        reject_age: Span::from_millis(14_000),
        ..SessionLimits::default()
    };
    let mut pair = Pair::with(|config| SecureConfig { limits: limits.clone(), ..config });
    pair.settle();
    for round in 0_u32..600 {
        pair.run(100);
        pair.assert_passes(0, &round.to_le_bytes());
        pair.assert_passes(1, &(round + 1_000_000).to_le_bytes());
    }
    assert!((5..=16).contains(&pair.handshakes(0)), "{}", pair.handshakes(0));
}

#[test]
fn sessions_are_renewed_by_count_without_a_gap() {
    let limits = SessionLimits { rekey_count: 50, reject_count: 100, ..SessionLimits::default() };
    let mut pair = Pair::with(|config| SecureConfig { limits: limits.clone(), ..config });
    pair.settle();
    for round in 0_u32..1_000 {
        pair.advance(10);
        pair.assert_passes(0, &round.to_le_bytes());
    }
    assert!((15..=45).contains(&pair.handshakes(0)), "{}", pair.handshakes(0));
}

#[test]
fn secrets_rotate_by_restarts_of_one_member_at_a_time() {
    let mut pair = Pair::connected();
    let (old, new) = (secret(200), secret(201));
    let steps = [
        ClusterSecrets { current: old.clone(), other: Some(new.clone()) },
        ClusterSecrets { current: new.clone(), other: Some(old) },
        ClusterSecrets { current: new, other: None },
    ];
    for (number, secrets) in (0_u8..).zip(steps) {
        for side in 0..2 {
            let config = config_of_pair(1 + side as u64, 2 + u64::from(number), 2 - side as u64);
            pair.members[side] = start(SecureConfig { secrets: secrets.clone(), ..config }, pair.now);
            pair.settle();
            pair.assert_connected();
            pair.assert_passes(0, &[number, side as u8, 0]);
            pair.assert_passes(1, &[number, side as u8, 1]);
            pair.run(5_000);
        }
    }
    // The old secret alone opens nothing any more.
    let mut late = start(config_of_pair(1, 9, 2), pair.now);
    let initiation = late.poll_transmit().unwrap().datagram;
    assert_eq!(pair.deliver(1, &initiation), Err(Dropped::BadMac));
}

#[test]
fn a_member_taken_out_of_the_table_is_out_at_once() {
    let mut pair = Pair::connected();
    pair.seal(1, b"on its way");
    let on_its_way = pair.poll(1);
    pair.members[0].set_peers(pair.now, vec![peer(3)]).unwrap();
    for datagram in &on_its_way {
        assert_eq!(pair.deliver(0, datagram), Err(Dropped::WrongSession));
    }
    pair.members[1] = start(config_of_pair(2, 2, 1), pair.now);
    let initiation = pair.poll(1).remove(0);
    assert_eq!(pair.deliver(0, &initiation), Err(Dropped::UnknownKey));
    assert!(pair.heard.is_empty());
}

#[test]
fn a_peer_is_followed_to_the_address_where_it_was_last_heard() {
    let mut pair = Pair::connected();
    let elsewhere = address(99);
    pair.seal(1, b"from elsewhere");
    for datagram in pair.poll(1) {
        pair.members[0].handle_datagram(pair.now, elsewhere, &datagram).unwrap();
        // A copy from a third address moves nothing.
        assert_eq!(pair.members[0].handle_datagram(pair.now, address(98), &datagram), Err(Dropped::Replayed));
    }
    pair.members[0].seal(pair.now, member(2), b"back").unwrap();
    assert_eq!(pair.members[0].poll_transmit().unwrap().address, elsewhere);
}

#[test]
fn tables_that_cannot_work_are_refused_by_name() {
    let refused = |peers: Vec<Peer>| {
        Secure::new(SecureConfig { peers, ..config(1, 1) }, Instant(0)).map(|_| ()).unwrap_err()
    };
    let twice = vec![peer(2), Peer { public: key(3).public(), ..peer(2) }];
    assert_eq!(refused(twice), SecureError::PeerTwice(member(2)));
    assert_eq!(refused(vec![peer(1)]), SecureError::PeerIsSelf(member(1)));
    let shared = vec![peer(2), Peer { member: member(3), ..peer(2) }];
    assert_eq!(refused(shared), SecureError::SharedKey(member(3), member(2)));
    let weak = vec![Peer { public: PublicKey::from_bytes([0; 32]), ..peer(2) }];
    assert_eq!(refused(weak), SecureError::WeakKey(member(2)));
    let small = SecureConfig { datagram_bytes_max: 159, ..config(1, 1) };
    assert!(matches!(Secure::new(small, Instant(0)), Err(SecureError::Setting { .. })));
}

#[test]
fn sessions_of_which_nobody_heard_are_sought_again() {
    let mut pair = Pair::new();
    let [first, second] = [0, 1].map(|side| pair.poll(side).remove(0));
    pair.deliver(1, &first).unwrap();
    pair.deliver(0, &second).unwrap();
    let answers = [0, 1].map(|side| pair.poll(side).remove(0));
    pair.deliver(1, &answers[0]).unwrap();
    pair.deliver(0, &answers[1]).unwrap();
    // Both have a session now that the other answered; that both use theirs is lost.
    pair.assert_connected();
    let lost = [0, 1].map(|side| pair.poll(side).len());
    assert_eq!(lost, [1, 1]);
    pair.run(300);
    pair.assert_passes(0, b"there");
    pair.assert_passes(1, b"and back");
}

#[test]
fn a_session_of_an_earlier_boot_that_is_confirmed_late_is_of_the_past() {
    let mut pair = Pair::new();
    let initiation = pair.poll(1).remove(0);
    pair.deliver(0, &initiation).unwrap();
    let answer = pair.poll(0).pop().unwrap();
    pair.deliver(1, &answer).unwrap();
    let late = pair.poll(1);
    pair.members[1] = start(config_of_pair(2, 2, 1), pair.now);
    pair.advance(200);
    pair.settle();
    for datagram in &late {
        assert_eq!(pair.deliver(0, datagram), Err(Dropped::WrongSession));
    }
    pair.assert_passes(0, b"to the new boot");
    pair.assert_passes(1, b"and back");
}

/// Its data directory came back from a backup: that is proven by its answer, which is newer than what was known.
#[test]
fn a_member_in_an_earlier_boot_than_it_had_is_told_of() {
    let mut pair = Pair::connected();
    pair.members[1] = start(config_of_pair(2, 3, 1), pair.now);
    pair.run(1_000);
    assert_eq!(pair.members[0].poll_went_back(), None, "a restart is none");
    pair.members[1] = start(config_of_pair(2, 2, 1), pair.now);
    pair.seal(0, b"are you there");
    pair.seal(1, b"from the past");
    pair.run(2_000);
    let expected = WentBack { member: member(2), known: Boot(3), seen: Boot(2) };
    assert_eq!(pair.members[0].poll_went_back(), Some(expected));
    assert!(
        pair.heard.iter().any(|(_, payload)| payload == b"from the past"),
        "it is heard, and can be told"
    );
}

/// An answer that was under way while its sender restarted is old, and says nothing of a disk.
#[test]
fn a_late_answer_of_an_earlier_boot_is_dropped_and_no_more() {
    let mut pair = Pair::new();
    let question = pair.poll(0).remove(0);
    pair.deliver(1, &question).unwrap();
    let answer = pair.poll(1).pop().unwrap();
    pair.members[1] = start(config_of_pair(2, 2, 1), pair.now);
    let greeting = pair.poll(1).remove(0);
    pair.deliver(0, &greeting).unwrap();
    assert_eq!(pair.deliver(0, &answer), Err(Dropped::OldBoot));
    assert_eq!(pair.members[0].poll_went_back(), None);
}

#[derive(Clone, Debug)]
enum Step {
    Seal(usize),
    /// Delivers one of those on their way, out of order.
    Deliver(usize),
    Lose(usize),
    Double(usize),
    /// Delivers one of all that were ever sent.
    Replay(usize),
    Advance(u64),
    /// A new boot of a side.
    Restart(usize),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => (0_usize..2).prop_map(Step::Seal),
        10 => any::<usize>().prop_map(Step::Deliver),
        2 => any::<usize>().prop_map(Step::Lose),
        2 => any::<usize>().prop_map(Step::Double),
        2 => any::<usize>().prop_map(Step::Replay),
        3 => (0_u64..400).prop_map(Step::Advance),
        1 => (0_usize..2).prop_map(Step::Restart),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_interleaving_ends_connected_and_delivers_at_most_once(
        steps in prop::collection::vec(step(), 1..150),
        (rekey_count, reject_count) in prop_oneof![Just((4, 16)), Just((4, 256)), Just((1 << 30, 1 << 32))],
        quiet in any::<bool>(),
    ) {
        let limits = SessionLimits { rekey_count, reject_count, ..SessionLimits::default() };
        let configured =
            |id, boot, other| SecureConfig { limits: limits.clone(), ..config_of_pair(id, boot, other) };
        let mut pair = Pair::with(|config| SecureConfig { limits: limits.clone(), ..config });
        let (mut under_way, mut sealed, mut boots) = (Vec::new(), Vec::new(), [1, 1]);
        for step in steps {
            for side in 0..2 {
                under_way.extend(pair.poll(side).into_iter().map(|datagram| (1 - side, datagram)));
            }
            match step {
                Step::Seal(side) => {
                    let payload = (sealed.len() as u64 + 1).to_le_bytes().repeat(1 + sealed.len() % 100);
                    pair.seal(side, &payload);
                    sealed.push((1 - side, payload));
                }
                Step::Deliver(which) | Step::Double(which) | Step::Lose(which) if !under_way.is_empty() => {
                    let which = which % under_way.len();
                    if let Step::Deliver(_) | Step::Double(_) = step {
                        let (side, datagram) = under_way[which].clone();
                        let _ = pair.deliver(side, &datagram);
                    }
                    if let Step::Deliver(_) | Step::Lose(_) = step {
                        under_way.swap_remove(which);
                    }
                }
                Step::Replay(which) if !pair.captured.is_empty() => {
                    let (side, datagram) = pair.captured[which % pair.captured.len()].clone();
                    let _ = pair.deliver(side, &datagram);
                }
                Step::Advance(millis) => pair.advance(millis),
                Step::Restart(side) => {
                    boots[side] += 1;
                    let (id, other) = (1 + side as u64, 2 - side as u64);
                    pair.members[side] = start(configured(id, boots[side], other), pair.now);
                }
                Step::Deliver(_) | Step::Double(_) | Step::Lose(_) | Step::Replay(_) => {}
            }
        }
        // Whatever was under way is lost. With traffic or after a silence, the two find each other again.
        if quiet {
            pair.run(15_000);
            pair.assert_connected();
        }
        let first = pair.heard.len();
        pair.assert_retried_arrives_within(TALKING_AGAIN_MILLIS);
        // From then on nothing arrives twice, and nothing is lost, though it may wait: sessions are renewed without
        // a gap. Unless they end before a successor is there: 12 datagrams are sent between two initiations.
        let gapless = reject_count > 16;
        let mut payloads = Vec::new();
        for round in 0_u64..30 {
            for side in 0..2 {
                let payload = [&b"after all that"[..], &round.to_le_bytes(), &[side as u8]].concat();
                pair.seal(side, &payload);
                payloads.push((1 - side, payload));
            }
            pair.run(100);
        }
        pair.run(TALKING_AGAIN_MILLIS);
        for payload in payloads {
            let arrived = pair.heard.iter().filter(|heard| **heard == payload).count();
            prop_assert!(arrived == 1 || arrived == 0 && !gapless, "{payload:?} arrived {arrived} times");
        }
        for member in &mut pair.members {
            prop_assert_eq!(member.poll_went_back(), None, "boots only grew");
        }
        for (place, heard) in pair.heard[..first].iter().enumerate() {
            prop_assert!(sealed.contains(heard), "altered or invented: {heard:?}");
            prop_assert!(!pair.heard[..place].contains(heard), "twice: {heard:?}");
        }
    }
}
