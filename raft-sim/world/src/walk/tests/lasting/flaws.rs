//! Each rule of this preset fires for a node that has been given a flaw.

#![allow(clippy::wildcard_enum_match_arm, reason = "each flaw is of one kind of order or input")]

use raft_core::{Index, Span};
use raft_node::{Answer, Ask, Bound, Page};

use super::*;
use crate::kv::{Kv, Versioned};
use crate::walk::host::Cluster;
use crate::walk::inputs::Input;
use crate::world::{Answered, Failed, Order};

/// Takes an order in the place of the node, or hands it on.
type Flaw = fn(&mut Cluster<'_>, usize, Order) -> Option<Order>;

fn reply(cluster: &mut Cluster<'_>, id: u64, result: Result<Answered, Failed>) -> Option<Order> {
    cluster.reply(id, result);
    None
}

fn exit<T>(cluster: &mut Cluster<'_>, node: usize) -> Option<T> {
    assert!(cluster.crash(node).is_ok());
    None
}

/// Changes the call of an order.
fn alter(mut order: Order, change: fn(&mut Ask)) -> Option<Order> {
    if let Order::Call { ask, .. } = &mut order {
        change(ask);
    }
    Some(order)
}

fn assert_all_caught<const N: usize>(cases: [(&str, &Case, Flaw); N]) {
    for (words, case, flaw) in cases {
        case.pass();
        case.assert_caught(words, Sabotage::Order(flaw));
    }
}

#[test]
fn each_clause_of_the_rule_availability_fires() {
    let (light, with_task) = (plain(38), plain(38).task(14, Task::Remove(Follower(0))));
    let [heavy, once] = [false, true].map(|is_once| {
        let stream = Move::Requests(Requests { is_once, ..requests(100, 50, 20) });
        plain(38)
            .with(|it| it.deployment.command_us = if is_once { 10 } else { 9_000 })
            .step(0, None, Any, stream)
    });
    let idle = plain(60).with(|it| it.steady.interval_us = 4 * SECOND);
    let replaced = plain(38)
        .with(|it| (it.voters, it.steady) = (1, requests(20, 50, 20)))
        .task(14, Task::Replace(Leader));
    assert_all_caught([
        ("n2 has not completed a write", &light, |cluster, node, order| match order {
            Order::Call { id, ask: Ask::Command(..), .. } if node == 1 => {
                reply(cluster, id, Err(Failed::Refused))
            }
            other => Some(other),
        }),
        ("has not completed", &idle, |_, _, _| None),
        ("no read was done", &heavy, |cluster, _, order| match order {
            Order::Call { id, ask: Ask::Query(_), .. } => reply(cluster, id, Err(Failed::Refused)),
            other => Some(other),
        }),
        ("nor promptly refused", &once, |cluster, _, order| match order {
            Order::Call { id, is_once: true, .. } => reply(cluster, id, Err(Failed::Unknown)),
            other => Some(other),
        }),
        ("has not ended within", &with_task, |_, _, order| {
            Some(order).filter(|it| !matches!(it, Order::Amend { .. }))
        }),
        ("is possible, and is refused", &with_task, |cluster, _, order| match order {
            Order::Amend { id, .. } => reply(cluster, id, Err(Failed::Refused)),
            other => Some(other),
        }),
        ("all calls have ended with the voters", &with_task, |cluster, _, order| match order {
            Order::Amend { id, .. } => reply(cluster, id, Ok(Answered::NoPage(None))),
            other => Some(other),
        }),
        ("the term has grown", &once, |cluster, _, order| match order {
            Order::Call { id, is_once: true, .. } => {
                reply(cluster, id, Err(Failed::Refused)).or(Some(Order::Transfer(None)))
            }
            other => Some(other),
        }),
        ("ends itself", &light, |cluster, node, order| {
            if cluster.world.log.now > 5 * SECOND { exit(cluster, node) } else { Some(order) }
        }),
        // The only voter is replaced, so no machine of the majority from before is left to blame.
        ("a change has ended the service", &replaced, |cluster, node, order| match order {
            Order::Call { id, ask: Ask::Command(..), .. } if node == 1 => {
                reply(cluster, id, Err(Failed::Unknown))
            }
            other => Some(other),
        }),
        ("linearizability", &light, |cluster, node, order| match order {
            Order::Call { id, ask: Ask::Query(_), .. } if node == 1 => reply(
                cluster,
                id,
                Ok(Answered::Subject(Box::new(
                    crate::workload::AnswerOf::<Kv>::Answer(Versioned::default()),
                ))),
            ),
            other => Some(other),
        }),
    ]);
}

#[test]
fn the_rules_of_readers_and_of_the_succession_fire() {
    let struck = |fault, signs| {
        plain(10)
            .with(|it| (it.deployment.signs, it.deployment.has_readers) = (signs, true))
            .fault(4_000, Leader, fault)
    };
    let (cut, stopped) = (struck(Fault::Cut(Links::All), Signs::Forged), struck(Fault::Stop, Signs::None));
    assert_all_caught([
        ("still runs", &stopped.clone().with(|it| it.voters = 1), |_, _, order| {
            Some(order).filter(|it| !matches!(it, Order::Stop))
        }),
        ("says that they begin", &cut, |cluster, _, order| match order {
            Order::Call { id, ask: Ask::Feed(_), .. } => {
                reply(cluster, id, Ok(Answered::NoPage(Some(Index(1)))))
            }
            other => Some(other),
        }),
        ("as if it were removed", &cut, |cluster, _, order| match order {
            Order::Call { id, ask: Ask::Feed(_), .. } => reply(cluster, id, Ok(Answered::NoPage(None))),
            other => Some(other),
        }),
        ("freshness", &cut, |_, _, order| {
            alter(order, |ask| {
                if let Ask::Read(_, Bound::Age(age)) = ask {
                    *age = Span(9 * age.0)
                }
            })
        }),
        ("freshness", &cut, |_, _, order| {
            alter(order, |ask| {
                if let Ask::Read(_, Bound::Index(index)) = ask {
                    *index = Index(0)
                }
            })
        }),
        ("feed", &cut, |_, _, order| {
            alter(order, |ask| {
                if let Ask::Feed(from) = ask {
                    *from = from.next()
                }
            })
        }),
        ("nobody leads", &struck(Fault::Kill, Signs::True), |_, _, order| {
            Some(order).filter(|it| !matches!(it, Order::Sign(_)))
        }),
        (
            "nobody leads",
            &stopped,
            |cluster, node, order| if let Order::Stop = order { exit(cluster, node) } else { Some(order) },
        ),
    ]);
}

#[test]
fn readers_must_be_served_and_make_up_for_no_other_client() {
    fn without(order: Order, is_lost: fn(&Ask) -> bool) -> Option<Order> {
        Some(order).filter(|it| !matches!(it, Order::Call { ask, .. } if is_lost(ask)))
    }
    let light = plain(25).with(|it| it.deployment.has_readers = true);
    let heavy =
        light.clone().with(|it| (it.deployment.command_us, it.steady) = (9_000, requests(100, 50, 20)));
    assert_all_caught([
        ("n2 has not completed a read within an age", &light, |cluster, node, order| match order {
            Order::Call { id, ask: Ask::Read(_, Bound::Age(_)), .. } if node == 1 => {
                reply(cluster, id, Err(Failed::Refused))
            }
            other => Some(other),
        }),
        ("n2 has not completed a step of a feed", &light, |cluster, node, order| match order {
            Order::Call { id, ask: Ask::Feed(from), .. } if node == 1 => {
                reply(cluster, id, Ok(Answered::Node(Answer::Page(Page::empty(from)))))
            }
            other => Some(other),
        }),
        ("no read after a write was done", &heavy, |_, _, order| {
            without(order, |ask| matches!(ask, Ask::Read(_, Bound::Index(_))))
        }),
        ("no step of a feed was done", &heavy, |_, _, order| {
            without(order, |ask| matches!(ask, Ask::Feed(_)))
        }),
        ("no read was done", &heavy, |_, _, order| without(order, |ask| matches!(ask, Ask::Query(_)))),
        ("does not know version", &light, |_, _, order| {
            alter(order, |ask| {
                if let Ask::Read(_, Bound::Index(index)) = ask {
                    index.0 += 99
                }
            })
        }),
        ("without a reason", &light.clone().past(10), |cluster, _, order| match order {
            Order::Call { id, ask: Ask::Feed(from), .. } if cluster.world.log.now > 15 * SECOND => {
                reply(cluster, id, Ok(Answered::NoPage(Some(from.next()))))
            }
            other => Some(other),
        }),
    ]);
}

#[test]
fn a_learner_is_a_member_once_it_is_added_and_votes_only_after_the_second_call() {
    let case = plain(8).task(3, Task::AddAndPromote);
    assert_eq!(["learners added", "calls done"].map(|what| case.pass().count(what)), [1, 2]);
    assert_all_caught([
        ("and votes", &case, |_, _, order| match order {
            Order::Amend { id, leaving, newcomer, .. } => {
                Some(Order::Amend { id, leaving, newcomer, is_learner: false })
            }
            other => Some(other),
        }),
        ("no machine has had", &case, |cluster, _, order| match order {
            Order::Amend { id, .. } => reply(cluster, id, Ok(Answered::NoPage(None))),
            other => Some(other),
        }),
    ]);
}

#[test]
fn an_election_beside_forged_signs_is_blamed_and_a_handover_is_not() {
    let case = plain(8).with(|it| it.deployment.signs = Signs::Forged);
    let deaf = Sabotage::Input(|cluster, _, input| {
        Some(input).filter(|it| !matches!(it, Input::Datagram(..)) || cluster.world.log.now / SECOND != 4)
    });
    case.assert_caught("forged signs", deaf);
    let restless = Sabotage::Order(|cluster, _, order| {
        Some(if cluster.world.log.now / SECOND == 4 { Order::Transfer(None) } else { order })
    });
    let ran = case.run_with(restless);
    assert!(ran.0.failure.is_none() && ran.count("leaders") > 1, "{}", ran.failure());
}

#[test]
fn a_damaged_state_is_replaced_and_the_rule_fires_if_it_is_not() {
    let case = plain(38).with(|it| it.deployment.state_bytes = 100_000);
    let case = case.fault(2_000, Follower(0), Fault::Flap(Links::All, 4_000, 100)).fault(
        2_000,
        Follower(0),
        Fault::StateDamaged,
    );
    assert_eq!(case.pass().count("states installed"), 1);
    let loses_snapshots = Sabotage::Input(|_, _, input| {
        Some(input).filter(|it| !matches!(it, Input::Datagram(_, bytes) if bytes.len() > 1_000))
    });
    case.assert_caught("still waits for a new state", loses_snapshots);
}

/// The leader makes the change and stands still. Its answers are late, and the questions to the next leader are later still: they
/// arrive when a new machine has the number of the removed one.
#[test]
fn a_call_that_has_ended_changes_nothing_later() {
    thread_local! {
        static HELD: std::cell::RefCell<Vec<Box<[u8]>>> = const { std::cell::RefCell::new(Vec::new()) };
    }
    let hold = Sabotage::Input(|cluster, node, input| {
        let (now, Input::Datagram(_, bytes)) = (cluster.world.log.now, &input) else { return Some(input) };
        let delay = match bytes.strip_prefix(&[0xFD, 4]) {
            _ if HELD.with_borrow(|held| held.contains(bytes)) => return Some(input),
            // A request to change a member, after its length.
            Some([_, 0, ..]) if (14_600_000..17_500_000).contains(&now) => 27 * SECOND - now,
            Some([_, 0, ..]) | None => return Some(input),
            Some(_) => 3 * SECOND,
        };
        HELD.with_borrow_mut(|held| held.push(bytes.clone()));
        cluster.world.inputs.add_after(node, input, delay);
        None
    });
    for seed in 0..4 {
        let case = plain(38)
            .with(|it| (it.seed, it.voters) = (seed, 5))
            .task(14, Task::Remove(Follower(0)))
            .task(14, Task::Add);
        let ran = case.step(14_500, Some(2_000), Leader, Move::Fault(Fault::Pause)).run_with(hold);
        assert_eq!((ran.failure().as_str(), ran.count("calls done")), ("", 2));
    }
    assert!(!HELD.take().is_empty(), "no datagram had the expected form");
}
