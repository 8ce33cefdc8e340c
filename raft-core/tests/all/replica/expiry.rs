//! Sessions above the limit of bytes.

use raft_core::replica::sessions::RESPONSE_OVERHEAD_BYTES;
use raft_core::replica::{Outcome, ReplicaConfig, SessionId};
use raft_core::{Configuration, FeatureLevel};

use crate::cluster::{Cluster, voters};

/// Two responses of one byte fit.
const LIMIT: u64 = 2 * (1 + RESPONSE_OVERHEAD_BYTES);

/// Three sessions have had a command each, at once. Returns how many entries that took.
fn overfilled(feature_level: FeatureLevel, is_detached: bool) -> (Cluster, u64, [SessionId; 3], u64) {
    let config = ReplicaConfig { session_bytes_max: LIMIT, digest_every: 1, ..ReplicaConfig::default() };
    let cluster = Cluster::with_members(config, Configuration { feature_level, ..voters(3) }, 3);
    let mut cluster = if is_detached { cluster.detached() } else { cluster };
    let leader = cluster.elect();
    let sessions = [(); 3].map(|()| cluster.open_session(leader));
    let (before, follower) = (cluster.at(leader).applied(), cluster.follower(leader));
    // A forwarded command comes last.
    for (session, at) in sessions.into_iter().zip([leader, leader, follower]) {
        cluster.add_in_session(at, (session, 1), 1);
    }
    cluster.run(200);
    let entries = cluster.at(leader).applied().0 - before.0;
    (cluster, leader, sessions, entries)
}

#[test]
fn the_least_recently_used_sessions_expire_and_no_more() {
    for (level, is_detached) in [(0, false), (4, false), (4, true)] {
        let (mut cluster, leader, sessions, entries) = overfilled(FeatureLevel(level), is_detached);
        assert_eq!(entries, 3 + 1, "level {level}");
        let retries = sessions.map(|session| cluster.add_in_session(leader, (session, 1), 1));
        cluster.run(200);
        let due = [Outcome::Expired, Outcome::Done(2), Outcome::Done(3)];
        assert_eq!(retries.map(|ticket| cluster.reply(leader, ticket).unwrap()), due, "level {level}");
        cluster.assert_converged();
    }
}

/// To this member the responses are as good as shorter, or longer, than they were to the others.
#[test]
fn a_member_that_counts_the_responses_otherwise_applies_the_log_to_the_same_sessions() {
    for limit in [1, 100 * LIMIT] {
        let (mut cluster, leader, sessions, _) = overfilled(FeatureLevel::LATEST, false);
        sessions.into_iter().for_each(|session| _ = cluster.add_in_session(leader, (session, 2), 10));
        cluster.run(200);
        cluster.config.session_bytes_max = limit;
        let follower = cluster.follower(leader);
        cluster.start(follower);
        cluster.run(2_000);
        let mut seen = |id| (cluster.at(id).sessions().digest(), cluster.state(id).sum);
        assert_eq!(seen(follower), seen(leader));
        assert_eq!(seen(follower).1, 23);
    }
}

/// Four sessions were opened under a limit of three, the last one through a follower. That follower then starts with its own limit.
fn with_another_session_limit(
    feature_level: FeatureLevel,
    limit: usize,
    has_snapshot: bool,
) -> (Cluster, u64, u64) {
    let config = ReplicaConfig { sessions_max: 3, ..ReplicaConfig::default() };
    let founding = Configuration { feature_level, ..voters(3) };
    let mut cluster = Cluster::with_members(config, founding, 3);
    let leader = cluster.elect();
    let follower = cluster.follower(leader);
    for at in [leader, leader, leader, follower] {
        cluster.open_session(at);
    }
    if has_snapshot {
        cluster.at(follower).take_snapshot();
    }
    cluster.run(200);
    cluster.config.sessions_max = limit;
    cluster.start(follower);
    cluster.run(200);
    (cluster, leader, follower)
}

#[test]
fn members_with_different_session_limits_keep_the_same_sessions() {
    for (level, limit, has_snapshot) in [(4, 1, false), (0, 1, true), (0, 100, false), (4, 100, true)] {
        let (mut cluster, leader, follower) =
            with_another_session_limit(FeatureLevel(level), limit, has_snapshot);
        cluster.open_session(follower);
        cluster.run(200);
        let mut seen = |id| (cluster.at(id).sessions().count(), cluster.at(id).sessions().digest());
        assert_eq!(seen(follower), seen(leader));
        assert_eq!(seen(follower).0, 3);
    }
}
