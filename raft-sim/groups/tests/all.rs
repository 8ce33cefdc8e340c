//! The first seeds of the multi-Raft simulation.

use std::collections::BTreeSet;

use raft_sim_groups::{built_in, run_built_in};
use raft_sim_world::run::{RunOptions, RunReport};
use raft_sim_world::seeds::{cores, sweep};

fn run_seed(seed: u64) -> RunReport {
    run_built_in(&built_in(seed).into(), &RunOptions::default(), &(0..0))
}

#[test]
fn long_the_first_seeds_pass_and_meet_what_the_rules_are_about() {
    let is_full = std::env::var_os("RAFT_TESTS").is_some_and(|form| form == "full");
    let (mut met, mut failed, mut exempt, mut serving) = (BTreeSet::new(), Vec::new(), 0, 0);
    let seeds = 0..if is_full { 250 } else { 24 };
    sweep(cores(), seeds, &|seed| (seed, run_seed(seed)), &|_| false, &mut |(seed, report)| {
        exempt += report
            .counts
            .to_map()
            .iter()
            .filter(|(what, _)| what.starts_with("exempt"))
            .map(|(_, count)| count)
            .sum::<u64>();
        serving += report.counts.get("judged: a group that serves at the end");
        met.extend(report.counts.to_map().into_keys());
        failed.extend(
            report
                .failure
                .filter(|_| report.trace.world.known_defect.is_none())
                .map(|failure| (seed, failure)),
        );
    });
    assert_eq!(failed, []);
    assert!(4 * exempt < serving, "{exempt} groups are exempt, and {serving} serve");
    for what in [
        "fault: a sync fails",
        "fault: a job finds the disk full",
        "fault: a recovery is interrupted",
        "fault: a state machine is stuck",
        "fault: damage at rest",
        raft_sim_world::counts::LOST_AT_FULL_QUEUE,
        "fault: the writing of a snapshot hangs",
        "fault: a job waits for a thread",
        "judged: a backup",
        "judged: a bounded read",
        "judged: a drain",
        "judged: a membership call at any member",
        "judged: a mistaken call",
        "judged: a page of a feed",
        "judged: reads after a restart on full disks",
        "judged: requests at one end of a cut",
        "judged: two faults at once",
        "judged: a replacement beside lasting faults",
        "judged: a group that a return must not wake",
        "judged: a quiet group has lost its leader",
        "operator: moves a group",
        "requests: repeated in a session",
        "seen: a replica is removed",
        "seen: a replica is repaired",
        "seen: a segment is collected",
        "seen: commands are applied in place",
    ] {
        assert!(met.contains(what), "no run has met `{what}`");
    }
}
