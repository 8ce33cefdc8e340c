//! Sessions above the limit of bytes.

use raft_core::replica::sessions::RESPONSE_OVERHEAD_BYTES;
use raft_core::replica::{Outcome, ReplicaConfig, SessionId};
use raft_core::{Configuration, FeatureLevel, Span};

use super::world::{World, member, request};

/// Two responses of one byte fit.
const LIMIT: u64 = 2 * (1 + RESPONSE_OVERHEAD_BYTES);

/// Three sessions have had a command each, at once. Returns how many entries that took.
fn overfilled(feature_level: FeatureLevel, is_detached: bool) -> (World, u64, [SessionId; 3], u64) {
    let config = ReplicaConfig { session_bytes_max: LIMIT, digest_every: 1, ..ReplicaConfig::default() };
    let world = World::found(
        config,
        Configuration { feature_level, ..Configuration::of_voters((1..=3).map(member)) },
        3,
    );
    let mut world = if is_detached { world.detached() } else { world };
    let leader = world.elect();
    let sessions = [(); 3].map(|()| world.open_session(leader));
    let (before, follower) = (world.at(leader).applied(), world.follower(leader));
    // A forwarded command comes last.
    for (session, at) in sessions.into_iter().zip([leader, leader, follower]) {
        world.propose(at, request(session, 1), 1);
    }
    world.pass(Span::from_millis(200));
    let entries = world.at(leader).applied().0 - before.0;
    (world, leader, sessions, entries)
}

#[test]
fn the_least_recently_used_sessions_expire_and_no_more() {
    for (level, is_detached) in [(0, false), (4, false), (4, true)] {
        let (mut world, leader, sessions, entries) = overfilled(FeatureLevel(level), is_detached);
        assert_eq!(entries, 3 + 1, "level {level}");
        let retries = sessions.map(|session| world.propose(leader, request(session, 1), 1));
        world.pass(Span::from_millis(200));
        let due = [Outcome::Expired, Outcome::Done(2), Outcome::Done(3)];
        assert_eq!(retries.map(|ticket| world.reply(leader, ticket).unwrap()), due, "level {level}");
        world.assert_equal();
    }
}

/// To this member the responses are as good as shorter, or longer, than they were to the others.
#[test]
fn a_member_that_counts_the_responses_otherwise_applies_the_log_to_the_same_sessions() {
    for limit in [1, 100 * LIMIT] {
        let (mut world, leader, sessions, _) = overfilled(FeatureLevel::LATEST, false);
        sessions.into_iter().for_each(|session| _ = world.propose(leader, request(session, 2), 10));
        world.pass(Span::from_millis(200));
        world.config.session_bytes_max = limit;
        let follower = world.follower(leader);
        world.restart(follower);
        world.pass(Span::from_millis(2_000));
        let mut seen = |id| (world.at(id).sessions().digest(), world.state(id).sum);
        assert_eq!(seen(follower), seen(leader));
        assert_eq!(seen(follower).1, 23);
    }
}

/// Four sessions were opened under a limit of three, the last one through a follower. That follower then starts with its own limit.
fn with_another_session_limit(
    feature_level: FeatureLevel,
    limit: usize,
    has_snapshot: bool,
) -> (World, u64, u64) {
    let config = ReplicaConfig { sessions_max: 3, ..ReplicaConfig::default() };
    let founding = Configuration { feature_level, ..Configuration::of_voters((1..=3).map(member)) };
    let mut world = World::found(config, founding, 3);
    let leader = world.elect();
    let follower = world.follower(leader);
    for at in [leader, leader, leader, follower] {
        world.open_session(at);
    }
    if has_snapshot {
        world.at(follower).take_snapshot();
    }
    world.pass(Span::from_millis(200));
    world.config.sessions_max = limit;
    world.restart(follower);
    world.pass(Span::from_millis(200));
    (world, leader, follower)
}

#[test]
fn members_with_different_session_limits_keep_the_same_sessions() {
    for (level, limit, has_snapshot) in [(4, 1, false), (0, 1, true), (0, 100, false), (4, 100, true)] {
        let (mut world, leader, follower) =
            with_another_session_limit(FeatureLevel(level), limit, has_snapshot);
        world.open_session(follower);
        world.pass(Span::from_millis(200));
        let mut seen = |id| (world.at(id).sessions().count(), world.at(id).sessions().digest());
        assert_eq!(seen(follower), seen(leader));
        assert_eq!(seen(follower).0, 3);
    }
}
