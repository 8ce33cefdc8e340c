//! raft-rs 0.7.0 under faults that last.
//!
//! It serves through kills, pauses, isolated machines and membership changes. It leaves it to the operator not to remove a voter that the
//! majority needs. If a leader that writes in the background gets a slow disk, it keeps the leadership, and no read completes for ten
//! seconds. The cause of that may be in our adapter as well as in raft-rs.

use raft_sim::Hardship::{BadDisks, BadLinks, Changes, Overload, SlowNetworks};
use subject_raft_rs::{Feature, Variant, Version};

#[test]
fn it_serves_while_machines_are_lost_and_members_change_unless_a_removal_ends_the_majority() {
    let variant = Variant::quiet(Version::V0_7).with(Feature::ChangesWithoutPreVote);
    let lasting = |seeds| {
        let lasting = variant.hunt().seeds(seeds).lasting();
        lasting.without(BadDisks).without(BadLinks).without(Overload).without(SlowNetworks)
    };
    let found = lasting(0..40).first_failure().expect("a seed removes a healthy voter beside a dead one");
    assert!(found.rule == "availability" && found.story.join("\n").contains("wants the voters"), "{found}");
    lasting(found.seed + 1..40).run();
}

#[test]
fn a_leader_that_writes_in_the_background_stays_when_its_disk_is_slow() {
    let variant = Variant::quiet(Version::V0_7);
    let lasting = variant.hunt().seeds(0..100).lasting();
    let lasting = lasting.without(BadLinks).without(Changes).without(Overload).without(SlowNetworks);
    let found = lasting.first_failure().expect("a seed fails");
    let story = found.story.join("\n");
    assert!(
        found.rule == "availability" && story.contains("async writes = true") && story.contains("Disk"),
        "{found}"
    );
}
