//! The core's advice, in terms of the flags of `serve`.

use raft_core::Advice;

use crate::report::AdviceReport;

/// An election timeout should last so many round trips.
const ROUND_TRIPS: u64 = 4;

/// What is wrong, and which flag cures it.
pub(super) fn report(advice: Advice) -> AdviceReport {
    let report = |kind: &str, what: String, flag: Option<&str>, hint: String| AdviceReport {
        kind: String::from(kind),
        what,
        flag: flag.map(String::from),
        hint,
    };
    let raise = |kind, what, flag, how_far: String| {
        report(kind, what, Some(flag), format!("raise {flag} {how_far} on all nodes"))
    };
    match advice {
        Advice::LongRoundTrip { round_trip, .. } => {
            let millis = round_trip.0.div_ceil(1_000);
            let what = format!("the other voters answer after {millis} ms");
            raise("long_round_trip", what, "--election-timeout-ms", format!("to {}", ROUND_TRIPS * millis))
        }
        Advice::SlowDisk { write, .. } => {
            let millis = write.0.div_ceil(1_000);
            let what = format!("there is no leader, and a write takes {millis} ms");
            raise("slow_disk", what, "--election-timeout-ms", format!("to {}", ROUND_TRIPS * millis))
        }
        Advice::ShortProposalTimeout { command, .. } => {
            let what = format!("a write may take {} ms, and end as unknown", command.0.div_ceil(1_000));
            raise("slow_writes", what, "--write-timeout-ms", format!("to {}", 2 * command.0.div_ceil(1_000)))
        }
        Advice::FollowerOvertaken { member, .. } => {
            let what = format!(
                "node {} had not caught up when a new snapshot was due, and must start again from that snapshot",
                member.id.0
            );
            let how_far = String::from("above what clients write while a node catches up,");
            raise("follower_overtaken", what, "--pinned-mib", how_far)
        }
        Advice::StateTooLong { bytes, .. } => {
            let what = format!("a snapshot of {bytes} bytes is too long, and the log grows");
            raise("state_too_long", what, "--snapshot-max-mib", format!("above {}", bytes.div_ceil(1 << 20)))
        }
        Advice::TooManyMembers => {
            let what = String::from("the list of members is too large for a snapshot, and the log grows");
            report("too_many_members", what, None, String::from("remove learners, or use shorter host names"))
        }
        _ => report("other", advice.to_string(), None, String::from("see raft-kv serve --help")),
    }
}
