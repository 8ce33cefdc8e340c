//! The leadership and the membership of the node in fixed situations.

use super::*;

/// Clients write at three fifths of the line, so the log that follows the copy is longer than `pinned_bytes_max`.
#[test]
fn long_a_member_joins_under_load_with_one_copy() {
    let is_full = std::env::var_os("RAFT_TESTS").is_some_and(|form| form == "full");
    let (seconds, size) = if is_full { (85, 10) } else { (30, 1) };
    let mut case = plain(seconds).with(|it| (it.voters, it.steady) = (1, requests(size * 18, 0, 40_000)));
    (case.deployment.state_bytes, case.deployment.is_on_disk) = (size * 3_000_000 * size, true);
    (case.timing.bytes_per_second, case.timing.network.stream_buffer_bytes) =
        (size * 1_200_000, Some(4 << 20));
    let ran = case.past(1_200).task(10, Task::Add).run();
    assert_eq!([ran.count("calls done"), ran.count("states installed")], [1, 1]);
}

#[test]
fn a_short_stall_of_the_leaders_store_costs_no_leadership() {
    let case = plain(8).with(|it| (it.steady, it.deployment.command_us) = (requests(500, 50, 20), 1_000));
    assert_eq!(
        case.step(3_000, Some(1_200), Leader, Move::Fault(Fault::StoreHung)).pass().count("leaders"),
        1
    );
}

/// The only voter is unfit itself, by a burst of writes.
#[test]
fn a_newcomer_that_installs_its_state_replaces_no_voter() {
    let mut case = plain(20).with(|it| it.voters = 1).past(1_500).task(11, Task::Replace(Leader));
    case.deployment = Deployment {
        state_bytes: 2_000_000,
        install_bytes_per_second: 100_000,
        command_us: 2_000,
        ..case.deployment
    };
    let ran = case.step(9_000, Some(4_000), Any, Move::Requests(requests(700, 0, 20))).pass();
    assert_eq!([ran.count("states installed"), ran.count("calls done")], [1, 0]);
}

/// The log behind the copy would fill the disk of the only voter.
#[test]
fn a_copy_for_a_dead_newcomer_is_given_up_when_room_runs_out() {
    let mut case = plain(90).with(|it| (it.voters, it.steady) = (1, requests(50, 0, 40_000)));
    case.deployment =
        Deployment { byte_weight: 16, state_bytes: 200_000_000, is_on_disk: true, ..case.deployment };
    case.timing.bytes_per_second = 100_000_000;
    let case = case.past(1_500).task(10, Task::Add).fault(11_500, Newest, Fault::Kill);
    let ran = case.fault(12_000, Leader, Fault::DiskFull(300_000_000)).pass();
    assert_eq!([ran.count("states installed"), ran.0.operations().1], [0, 0]);
}

/// The seeds above 0 draw priorities, which must not bring the leadership back for long.
#[test]
fn a_leader_hands_over_to_a_voter_that_reaches_more_and_all_serve() {
    use Links::{To, With};
    for (seed, voters, at, links) in
        [(0, 3, Leader, With(0)), (1, 3, Leader, To(0)), (5, 3, Follower(0), To(0)), (9, 5, Leader, With(1))]
    {
        let settings = if seed == 0 { Variety::Default } else { Variety::Uniform };
        let case =
            plain(90).with(|it| (it.seed, it.voters, it.deployment.settings) = (seed, voters, settings));
        let ran = case.fault(12_000, at, Fault::Cut(links)).pass();
        assert!(
            matches!(ran.0.operations(), (_, 0, 0)) && ran.count("leaders") <= 5,
            "{:#?}",
            ran.0.trace.world.story
        );
    }
}

/// Either end of a cut link can go, and so can a dead voter beside a slow one.
#[test]
fn a_removal_that_leaves_no_worse_a_majority_is_done() {
    let cut = plain(38).fault(2_000, Leader, Fault::Cut(Links::With(0)));
    let slow =
        plain(38).fault(2_000, Follower(0), Fault::DiskSlow(400)).fault(2_000, Follower(1), Fault::Kill);
    for (case, leaving) in [(cut.clone(), 0), (cut, 1), (slow, 1)] {
        assert_eq!(case.task(14, Task::Remove(Follower(leaving))).pass().count("calls done"), 1);
    }
}

#[test]
fn a_voter_that_is_down_costs_no_leadership() {
    assert_eq!(
        plain(38).step(2_000, Some(9_000), Follower(0), Move::Fault(Fault::Kill)).pass().count("leaders"),
        1
    );
}

/// In the 240 ms after the second stop, only a handover can give a leader.
#[test]
fn a_leader_that_stops_chooses_no_successor_that_has_just_stopped() {
    for place in 0..4 {
        let case = plain(3).with(|it| it.voters = 5).fault(2_759, Follower(place), Fault::Stop);
        assert_eq!(case.fault(2_760, Leader, Fault::Stop).pass().count("leaders"), 2);
    }
}

#[test]
fn a_second_fault_in_the_same_moment_excuses_a_slow_succession() {
    plain(6).fault(4_000, Leader, Fault::Stop).fault(4_000, Follower(0), Fault::Cut(Links::All)).pass();
}

#[test]
fn an_only_voter_whose_syncs_fail_ends_itself_and_loses_nothing() {
    let passing = |case: Case, (time_ms, fault)| case.step(time_ms, Some(3_000), Leader, Move::Fault(fault));
    let faults = [(2_000, Fault::SyncsFail), (9_000, Fault::PowerLoss)];
    let ran = faults.into_iter().fold(plain(30).with(|it| it.voters = 1), passing).pass();
    assert!(ran.count("processes that ended themselves") > 0 && ran.count(JUDGED) > 0);
}
