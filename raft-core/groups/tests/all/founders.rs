//! Groups that are created with several voters.

use std::assert_matches;

use raft_core::replica::StopReason;
use raft_core::{NodeId, Span};
use raft_groups::{Event, Founder, FoundingError, GroupError, GroupId, Options};

use crate::cluster::{Cluster, MS};

fn with_founders(nodes: usize, options: Options) -> (Cluster, Vec<Founder>) {
    let mut cluster = Cluster::new(nodes, options);
    cluster.pass(100 * MS);
    let founders = (0..nodes).map(|at| cluster.call(at, |groups, _| groups.new_founder())).collect();
    (cluster, founders)
}

fn found(cluster: &mut Cluster, at: usize, founders: &[Founder]) -> Result<GroupId, GroupError> {
    cluster.call(at, |groups, now| groups.found_together(now, founders, 7))
}

fn has_event(cluster: &Cluster, is_it: fn(&Event) -> bool) -> bool {
    cluster.machines.iter().flat_map(|machine| &machine.events).any(|(_, event)| is_it(event))
}

#[test]
fn the_first_founder_leads_without_waiting_for_a_timer_in_any_order_of_the_calls() {
    for (order, pause) in [([0, 1, 2], 0), ([0, 1, 2], 20), ([2, 1, 0], 20), ([1, 0, 2], 3)] {
        let mut options = Options::default();
        let raft = &mut options.replica.raft;
        (raft.heartbeat_interval, raft.election_timeout) =
            (Span::from_millis(1_000), Span::from_millis(10_000));
        let (mut cluster, founders) = with_founders(3, options);
        let ids = order.map(|at| {
            cluster.pass(pause * MS);
            found(&mut cluster, at, &founders).unwrap()
        });
        assert_eq!(ids, [ids[0]; 3]);
        let (_, time) = cluster.commit(0, &ids[..1], "abc")[0];
        println!("{order:?}, {pause} ms apart: the first command commits after {time} µs");
        assert!(time <= 30 * MS, "{time}");
        assert_eq!((cluster.leader_of(ids[0]), cluster.voters(2, ids[0])), (0, vec![0, 1, 2]));
        assert!(!has_event(&cluster, |event| matches!(event, Event::Missing(_))));
    }
}

#[test]
fn a_founder_commits_nothing_alone_and_keeps_the_other_founders_across_a_restart() {
    let (mut cluster, founders) = with_founders(3, Options::default());
    let id = found(&mut cluster, 0, &founders).unwrap();
    cluster.pass(2_000 * MS);
    cluster.start(0);
    cluster.pass(2_000 * MS);
    assert_eq!((cluster.leaders(), cluster.voters(0, id)), (vec![0; 3], vec![0, 1, 2]));
    found(&mut cluster, 2, &founders).unwrap();
    assert_eq!(cluster.commit(0, &[id], "abc")[0].0, 3);
}

#[test]
fn a_late_founder_catches_up_with_an_idle_group_and_a_restarted_one_is_replaced() {
    for is_restarted in [false, true] {
        let (mut cluster, founders) = with_founders(3, Options::default());
        let [id, _] = [1, 2].map(|at| found(&mut cluster, at, &founders).unwrap());
        cluster.commit(1, &[id], "abc");
        cluster.rest();
        if is_restarted {
            cluster.start(0);
            let expired = GroupError::Founding(FoundingError::Expired(founders[0].member()));
            assert_eq!(found(&mut cluster, 0, &founders), Err(expired));
            cluster.enter(0, id, Some(0));
            cluster.event(0, |event| *event == Event::Entered);
        } else {
            assert_eq!(found(&mut cluster, 0, &founders), Ok(id));
            cluster.pass(150 * MS);
            assert!(cluster.call(0, |groups, _| groups.replica(id).unwrap().applied().0) >= 2);
        }
        cluster.machines[1].groups = None;
        assert_eq!(cluster.commit(0, &[id], "")[0].0, 3);
    }
}

#[test]
fn a_founder_is_used_once_so_a_removed_replica_never_returns() {
    let (mut cluster, founders) = with_founders(3, Options::default());
    let id = found(&mut cluster, 0, &founders).unwrap();
    let expired = Err(GroupError::Founding(FoundingError::Expired(founders[0].member())));
    assert_eq!(found(&mut cluster, 0, &founders), Err(GroupError::Exists(id)));
    assert_eq!(found(&mut cluster, 0, &founders[..2]), expired);
    cluster.call(0, |groups, now| groups.force_remove(now, id)).unwrap();
    cluster.event(0, |event| *event == Event::Removed);
    assert_eq!(found(&mut cluster, 0, &founders), expired);
}

#[test]
fn callers_that_disagree_about_the_founders_create_different_groups() {
    let (mut cluster, founders) = with_founders(3, Options::default());
    let alone = found(&mut cluster, 0, &founders[..1]).unwrap();
    let together = found(&mut cluster, 1, &founders).unwrap();
    assert_ne!(alone, together);
    assert_eq!(found(&mut cluster, 2, &[founders[2], founders[0], founders[1]]), Ok(together));
    assert_eq!((cluster.commit(0, &[alone], "a")[0].0, cluster.commit(2, &[together], "bc")[0].0), (1, 2));
}

#[test]
fn an_invalid_list_is_refused_and_uses_no_founder() {
    let mut options = Options::default();
    options.groups_max = 2;
    let (mut cluster, founders) = with_founders(2, options);
    let second = cluster.call(0, |groups, _| groups.new_founder());
    for (list, error) in [
        (&[][..], FoundingError::NotListed(NodeId(0))),
        (&founders[1..], FoundingError::NotListed(NodeId(0))),
        (&[founders[0], founders[1], second], FoundingError::ListedTwice(NodeId(0))),
        (&[founders[0]; 65], FoundingError::TooMany(65)),
    ] {
        assert_eq!(found(&mut cluster, 0, list), Err(GroupError::Founding(error)));
    }
    cluster.call(0, |groups, _| groups.new_founder());
    assert_matches!(found(&mut cluster, 0, &founders), Err(GroupError::Founding(FoundingError::Expired(_))));
    assert_matches!(found(&mut cluster, 0, &[second]), Ok(_));
}

#[test]
fn a_founder_with_another_initial_state_stops() {
    let (mut cluster, founders) = with_founders(3, Options::default());
    cluster.machines[2].disk.initial_sum = 9;
    let [id, ..] = [0, 1, 2].map(|at| found(&mut cluster, at, &founders).unwrap());
    let stopped = cluster.event(2, |event| matches!(event, Event::Stopped(_)));
    assert_matches!(stopped, Event::Stopped(why) if matches!(*why, StopReason::Differs { .. }));
    assert_eq!(cluster.commit(0, &[id], "abc")[0].0, 3);
}

/// If they moved to the new epoch as empty newcomers do, they would be a majority of their old voters there.
#[test]
fn founders_without_an_entry_stop_after_a_forced_bootstrap_of_their_group() {
    let (mut cluster, founders) = with_founders(3, Options::default());
    let [id, ..] = [0, 1, 2].map(|at| found(&mut cluster, at, &founders).unwrap());
    while cluster.leaders()[0] == 0 {
        cluster.step();
    }
    (1..3).for_each(|at| cluster.machines[at].groups = None);
    cluster.pass(2_000 * MS);
    cluster.until_bootstrapped(0, id);
    cluster.commit(0, &[id], "abc");
    for at in 1..3 {
        cluster.start(at);
        let stopped = cluster.event(at, |event| matches!(event, Event::Stopped(_)));
        assert_matches!(stopped, Event::Stopped(why) if matches!(*why, StopReason::EpochOver { .. }));
    }
}
