//! Peers that have no links, or come back without them.

use super::*;

#[test]
fn a_late_packet_brings_no_link_up_to_a_peer_that_has_come_back_without_one() {
    let mut pair = Pair::new(20);
    let answer = Envelope { from: member(1), to: member(0), ..heartbeat(1) };
    let late = transmitted(&mut pair.links[1], pair.now, &answer).remove(0);
    let later = crate::wire::datagrams(&WireConfig::default(), &Envelope { from_boot: Boot(301), ..answer })
        .remove(0);
    for (datagram, is_up) in [(&late, true), (&later, false), (&late, false)] {
        pair.links[0].handle_datagram(pair.now, member(1), datagram).unwrap();
        assert_eq!(pair.figures().is_up, is_up);
    }
}

#[test]
fn a_link_that_has_carried_only_an_offer_ends_when_the_peer_comes_back_without_one() {
    let (mut own, answer) = (links(0, 1), Envelope { from: member(1), to: member(0), ..heartbeat(1) });
    let offered = transmitted(&mut links(1, 2), Instant(0), &answer);
    let later = crate::wire::datagrams(&WireConfig::default(), &Envelope { from_boot: Boot(301), ..answer });
    for (datagrams, is_up) in [(offered, true), (later, false)] {
        datagrams.iter().for_each(|datagram| own.handle_datagram(Instant(0), member(1), datagram).unwrap());
        assert_eq!(own.figures().next().unwrap().1.is_up, is_up);
    }
}

#[test]
fn a_peer_with_only_a_decoder_reads_all_and_gets_ever_fewer_offers() {
    let (mut links, mut decoder, mut offers) = (links(0, 1), Decoder::new(WireConfig::default()), 0);
    for round in 0..1_000 {
        let (now, envelope) = (Instant(round * 50_000), append(round, 3_000));
        let sent = transmitted(&mut links, now, &envelope);
        offers += sent.iter().filter(|datagram| datagram[2] == 4).count();
        let read: Vec<_> = sent.iter().filter_map(|it| decoder.handle_datagram(now, it).unwrap()).collect();
        assert_eq!(read, [envelope]);
        let answer = &crate::wire::datagrams(&WireConfig::default(), &heartbeat(round))[0];
        links.handle_datagram(now, member(1), answer).unwrap();
    }
    assert!((1..40).contains(&offers), "{offers}");
}

#[test]
fn below_its_feature_level_a_node_sends_what_an_encoder_sends() {
    let (mut links, envelope) = (links(0, 1), append(0, 3_000));
    links.handle_feature_level(FeatureLevel(2));
    assert_eq!(
        transmitted(&mut links, Instant(0), &envelope),
        crate::wire::datagrams(&WireConfig::default(), &envelope)
    );
}

#[test]
fn a_peer_that_speaks_without_a_link_after_a_late_packet_soon_reads_heartbeats_again() {
    let (now, mut own, mut former) = (Instant(0), links(0, 1), links(1, 2));
    let theirs = Envelope { from: member(1), to: member(0), ..heartbeat(1) };
    former.send(now, &theirs).unwrap();
    let [offer, plain] = [(); 2].map(|()| former.poll_transmit(now).unwrap().1.to_vec());
    let mut decoder = Decoder::new(WireConfig::default());
    let mut is_read_after = |datagram: &[u8]| {
        own.handle_datagram(now, member(1), datagram).unwrap();
        own.send(now, &heartbeat(2)).unwrap();
        let read = std::iter::from_fn(|| Some(decoder.handle_datagram(now, own.poll_transmit(now)?.1)));
        read.filter(|read| *read == Ok(Some(heartbeat(2)))).count() == 1
    };
    let read = [&offer, &plain, &plain, &plain, &offer].map(|datagram| is_read_after(datagram));
    assert_eq!(read, [false, false, true, true, false]);
}

/// Sends a heartbeat every 10 ms to a peer that reads no packets. Returns after how many milliseconds it reads one.
fn millis_until_a_decoder_reads(pair: &mut Pair) -> u64 {
    let mut decoder = Decoder::new(WireConfig::default());
    let is_read = |_: &u64| {
        pair.now = pair.now.plus(Span::from_millis(10));
        let datagrams = transmitted(&mut pair.links[0], pair.now, &heartbeat(1));
        datagrams.iter().any(|datagram| decoder.handle_datagram(pair.now, datagram) == Ok(Some(heartbeat(1))))
    };
    (10..5_000).step_by(10).find(is_read).unwrap()
}

#[test]
fn a_peer_that_comes_back_without_links_and_says_nothing_reads_heartbeats_long_before_its_link_is_given_up() {
    let mut pair = Pair::new(2);
    let millis = millis_until_a_decoder_reads(&mut pair);
    assert!((500..700).contains(&millis) && pair.figures().is_up, "{millis} ms");
}

#[test]
fn a_link_in_doubt_ends_when_its_peer_answers_without_one() {
    let mut pair = Pair::new(2);
    millis_until_a_decoder_reads(&mut pair);
    // A late packet has hidden that its boot is a later one.
    let answer = crate::wire::datagrams(
        &WireConfig::default(),
        &Envelope { from: member(1), to: member(0), ..heartbeat(1) },
    );
    let is_down = |_: &u64| {
        pair.now = pair.now.plus(Span::from_millis(10));
        pair.links[0].handle_datagram(pair.now, member(1), &answer[0]).unwrap();
        !pair.figures().is_up
    };
    let millis = (10..1_000).step_by(10).find(is_down);
    assert!(matches!(millis, Some(40..300)), "{millis:?}");
}
