//! Each rule fires for a node that has been given a flaw.

use super::*;

/// Takes a request in the place of the node, or hands it on.
pub(super) type Flaw = fn(&mut Io<'_>, Request) -> Option<Request>;

/// The time until which a payload is held back, by the present time and its bytes.
pub(super) type Hold = fn(u64, &[u8]) -> Option<u64>;

struct Flawed {
    node: Box<dyn Subject>,
    flaw: Flaw,
    hold: Hold,
    held: BTreeSet<(u64, Vec<u8>)>,
}

/// The clocks of the machines are whole thousands of seconds apart.
pub(super) fn time(io: &Io<'_>) -> u64 {
    io.now() % (1_000 * SECOND)
}

impl Subject for Flawed {
    fn handle_datagram(&mut self, io: &mut Io<'_>, bytes: &[u8]) {
        self.held.insert(((self.hold)(time(io), bytes).unwrap_or(0), bytes.to_vec()));
        while self.held.first().is_some_and(|(until, _)| *until <= time(io)) {
            self.held.pop_first().inspect(|(_, bytes)| self.node.handle_datagram(io, bytes));
        }
    }

    fn handle_timer(&mut self, io: &mut Io<'_>) {
        self.node.handle_timer(io);
    }

    fn handle_request(&mut self, io: &mut Io<'_>, request: Request) {
        (self.flaw)(io, request).into_iter().for_each(|request| self.node.handle_request(io, request));
    }

    fn handle_disk(&mut self, io: &mut Io<'_>, job: u64, result: Result<(), DiskFailed>) {
        self.node.handle_disk(io, job, result);
    }
}

pub(super) type Started = Result<Box<dyn Subject>, Box<dyn std::error::Error>>;

pub(super) fn flawed(flaw: Flaw, hold: Hold) -> impl Fn(&mut Io<'_>) -> Started {
    move |io| Ok(Box::new(Flawed { node: whole_node::start(io)?, flaw, hold, held: BTreeSet::new() }))
}

fn reply(io: &mut Io<'_>, id: u64, reply: Reply) -> Option<Request> {
    io.reply(id, reply);
    None
}

pub(super) fn refuses_at_one_member(io: &mut Io<'_>, request: Request) -> Option<Request> {
    if let (2, Request::Command { id, .. }) = (io.id(), &request) {
        reply(io, *id, Reply::Refused)
    } else {
        Some(request)
    }
}

#[test]
#[allow(clippy::wildcard_enum_match_arm, reason = "each flaw is of one kind of request")]
fn each_clause_of_the_rule_fires() {
    let with_task = Plan { tasks: vec![task(14, Work::Remove(Target::Follower(0)))], ..plain() };
    let surging = |is_once| {
        let mut plan = plain();
        let requests = Requests { per_second: 100, reads_percent: 50, bytes: 20 };
        plan.hardware.command_us = if is_once { 10 } else { 9_000 };
        plan.load.surges.push(Surge { at_ms: 0, for_ms: 40_000, requests, target: None, is_once });
        plan
    };
    let cases: [(&str, Plan, Flaw); 9] = [
        ("n2 has not completed a write", plain(), refuses_at_one_member),
        ("no read was done", surging(false), |io, request| match request {
            Request::Query { id, .. } => reply(io, id, Reply::Refused),
            other => Some(other),
        }),
        ("nor promptly refused", surging(true), |io, request| match request {
            Request::Once { id, .. } => reply(io, id, Reply::Unknown),
            other => Some(other),
        }),
        ("has not ended within", with_task.clone(), |_, request| {
            Some(request).filter(|it| !matches!(it, Request::Amend { .. }))
        }),
        ("is possible, and is refused", with_task.clone(), |io, request| match request {
            Request::Amend { id, .. } => reply(io, id, Reply::Refused),
            other => Some(other),
        }),
        ("all calls have ended with the voters", with_task, |io, request| match request {
            Request::Amend { id, .. } => reply(io, id, Reply::Done(Vec::new())),
            other => Some(other),
        }),
        ("the term has grown", surging(true), |io, request| match request {
            Request::Once { id, .. } => reply(io, id, Reply::Refused).or(Some(Request::HandOver)),
            other => Some(other),
        }),
        ("ends itself", plain(), |io, request| if time(io) > 5 * SECOND { io.exit() } else { Some(request) }),
        ("linearizability", plain(), |io, request| match request {
            Request::Query { id, .. } if io.id() == 2 => reply(io, id, Reply::Done(vec![0, 0])),
            other => Some(other),
        }),
    ];
    for (told, plan, flaw) in cases {
        let found = failure(&run(&plan, &flawed(flaw, |_, _| None)));
        assert!(found.contains(told), "expected {told:?}, found {found:?}");
    }
}

/// The only voter is replaced, so no machine of the majority from before is left to blame.
#[test]
fn a_change_that_ends_the_service_breaks_the_rule() {
    let start = flawed(
        |io, request| {
            if let (2, Request::Command { id, .. }) = (io.id(), &request) {
                reply(io, *id, Reply::Unknown)
            } else {
                Some(request)
            }
        },
        |_, _| None,
    );
    let mut plan = Plan { voters: 1, tasks: vec![task(14, Work::Replace(Target::Leader))], ..plain() };
    plan.load.steady.per_second = 20;
    let found = failure(&run(&plan, &start));
    assert!(found.contains("a change has ended the service"), "{found}");
}

#[test]
fn a_failure_is_shrunk_and_is_no_known_defect() {
    let start = flawed(refuses_at_one_member, |_, _| None);
    let mut plan = Plan { seconds: 100, voters: 5, tasks: vec![task(5, Work::HandOver(None))], ..plain() };
    plan.network.latency_us = 5_000;
    let run = |plan: &Plan| run(plan, &start);
    assert_eq!(known_defect(&plan, &run(&plan), &run), None);
    let small = shrink(&plan, &start);
    assert_eq!(Plan { seconds: plain().seconds, ..small }, plain());
}

/// The leader makes the change and stands still. Its answers are late, and the questions to the next leader are later still: they
/// arrive when a new machine has the number of the removed one.
#[test]
fn a_call_that_has_ended_changes_nothing_later() {
    let hold: Hold = |now, bytes| match bytes[1..].strip_prefix(&[0xFD, 4])? {
        // A request to change a member, after its length.
        [_, 0, ..] => (14_600_000..17_500_000).contains(&now).then_some(27 * SECOND),
        _ => Some(now + 3 * SECOND),
    };
    let faults =
        vec![Fault { at_ms: 14_500, for_ms: Some(2_000), target: Target::Leader, what: Trouble::Pause }];
    let tasks = vec![task(14, Work::Remove(Target::Follower(0))), task(14, Work::Add)];
    for seed in 0..4 {
        let plan = Plan { seed, voters: 5, faults: faults.clone(), tasks: tasks.clone(), ..plain() };
        let report = run(&plan, &flawed(|_, request| Some(request), hold));
        assert_eq!((failure(&report).as_str(), count(&report, "calls done")), ("", 2), "{:#?}", report.story);
    }
}

#[test]
#[allow(clippy::wildcard_enum_match_arm, reason = "each flaw is of one kind of request")]
fn the_rules_of_readers_and_of_the_succession_fire_only_with_a_flaw() {
    let plan = |what, signs| {
        let faults = vec![Fault { at_ms: 4_000, for_ms: None, target: Target::Leader, what }];
        Plan { seconds: 10, faults, signs, has_readers: true, ..plain() }
    };
    let cut = plan(Trouble::Cut(Links::All), Signs::Forged);
    let cases: [(&str, Plan, Flaw); 8] = [
        ("still runs", Plan { voters: 1, ..plan(Trouble::Stop, Signs::None) }, |_, request| {
            Some(request).filter(|it| *it != Request::Stop)
        }),
        ("says that they begin", cut.clone(), |io, request| match request {
            Request::Feed { id, .. } => page(io, id, Err(Some(1))),
            other => Some(other),
        }),
        ("as if it were removed", cut.clone(), |io, request| match request {
            Request::Feed { id, .. } => page(io, id, Err(None)),
            other => Some(other),
        }),
        ("freshness", cut.clone(), |_, request| match request {
            Request::ReadWithin { id, bytes, age } => Some(Request::ReadWithin { id, bytes, age: 9 * age }),
            other => Some(other),
        }),
        ("freshness", cut.clone(), |_, request| match request {
            Request::ReadAfter { id, bytes, .. } => Some(Request::ReadAfter { id, bytes, index: 0 }),
            other => Some(other),
        }),
        ("feed", cut.clone(), |_, request| match request {
            Request::Feed { id, from } => Some(Request::Feed { id, from: from + 1 }),
            other => Some(other),
        }),
        ("nobody leads", plan(Trouble::Kill, Signs::True), |_, request| {
            Some(request).filter(|it| !matches!(it, Request::Sign { .. }))
        }),
        ("nobody leads", plan(Trouble::Stop, Signs::None), |io, request| {
            if request == Request::Stop { io.exit() } else { Some(request) }
        }),
    ];
    for (words, plan, flaw) in cases {
        assert_eq!(failure(&run_node(&plan)), "");
        let found = failure(&run(&plan, &flawed(flaw, |_, _| None)));
        assert!(found.contains(words), "{words}: {found}");
    }
}

#[test]
#[allow(clippy::wildcard_enum_match_arm, reason = "each flaw is of one kind of request")]
fn readers_must_be_served_and_make_up_for_no_other_client() {
    let light = Plan { seconds: 25, has_readers: true, ..plain() };
    let (mut heavy, mut with_snapshot) = (light.clone(), light.clone());
    (heavy.hardware.command_us, heavy.load.steady.per_second) = (9_000, 100);
    with_snapshot.load.past = 10;
    for plan in [&light, &heavy, &with_snapshot] {
        assert_eq!(failure(&run_node(plan)), "");
    }
    let cases: [(&str, &Plan, Flaw); 7] = [
        ("n2 has not completed a read within an age", &light, |io, request| match request {
            Request::ReadWithin { id, .. } if io.id() == 2 => reply(io, id, Reply::Refused),
            other => Some(other),
        }),
        ("n2 has not completed a step of a feed", &light, |io, request| match request {
            Request::Feed { id, from } if io.id() == 2 => page(io, id, Ok(from)),
            other => Some(other),
        }),
        ("no read after a write was done", &heavy, |_, request| {
            Some(request).filter(|it| !matches!(it, Request::ReadAfter { .. }))
        }),
        ("no step of a feed was done", &heavy, |_, request| {
            Some(request).filter(|it| !matches!(it, Request::Feed { .. }))
        }),
        ("no read was done", &heavy, |_, request| {
            Some(request).filter(|it| !matches!(it, Request::Query { .. }))
        }),
        ("does not know version", &light, |_, request| match request {
            Request::ReadAfter { id, bytes, index } => {
                Some(Request::ReadAfter { id, bytes, index: index + 99 })
            }
            other => Some(other),
        }),
        ("without a reason", &with_snapshot, |io, request| match request {
            Request::Feed { id, from } if time(io) > 15 * SECOND => page(io, id, Err(Some(from + 1))),
            other => Some(other),
        }),
    ];
    for (words, plan, flaw) in cases {
        let found = failure(&run(plan, &flawed(flaw, |_, _| None)));
        assert!(found.contains(words), "{words}: {found}");
    }
}

/// Replies with no commands and the next index, or with the first index that is not gone: none at a removed machine.
fn page(io: &mut Io<'_>, id: u64, index: Result<u64, Option<u64>>) -> Option<Request> {
    let bytes = postcard::to_allocvec(&index.map(|next| (0_u8, next))).expect("numbers have an encoding");
    reply(io, id, Reply::Done(bytes))
}

#[test]
fn an_election_beside_forged_signs_is_blamed_and_a_handover_is_not() {
    let plan = Plan { seconds: 8, signs: Signs::Forged, ..plain() };
    let deaf = flawed(|_, request| Some(request), |now, _| (now / SECOND == 4).then_some(u64::MAX));
    assert!(failure(&run(&plan, &deaf)).contains("forged signs"));
    let restless = flawed(
        |io, request| Some(if time(io) / SECOND == 4 { Request::HandOver } else { request }),
        |_, _| None,
    );
    let report = run(&plan, &restless);
    assert!(report.failure.is_none() && count(&report, "leaders") > 1, "{:#?}", report.story);
}

/// Takes a failed disk operation for a good one.
struct Careless(Box<dyn Subject>);

impl Subject for Careless {
    fn handle_datagram(&mut self, io: &mut Io<'_>, bytes: &[u8]) {
        self.0.handle_datagram(io, bytes);
    }

    fn handle_timer(&mut self, io: &mut Io<'_>) {
        self.0.handle_timer(io);
    }

    fn handle_request(&mut self, io: &mut Io<'_>, request: Request) {
        self.0.handle_request(io, request);
    }

    fn handle_disk(&mut self, io: &mut Io<'_>, job: u64, _: Result<(), DiskFailed>) {
        self.0.handle_disk(io, job, Ok(()));
    }
}

#[test]
fn a_node_that_ignores_a_failed_sync_loses_writes_and_ours_does_not() {
    let passing = |at_ms, what| Fault { at_ms, for_ms: Some(3_000), target: Target::Leader, what };
    let faults = vec![passing(2_000, Trouble::SyncsFail), passing(9_000, Trouble::PowerLoss)];
    let plan = Plan { voters: 1, seconds: 30, faults, ..plain() };
    let report = run_node(&plan);
    assert_eq!(failure(&report), "");
    assert!(
        count(&report, "processes that ended themselves") > 0 && report.judged() > 0,
        "{:#?}",
        report.story
    );
    assert_ne!(failure(&run(&plan, &|io| Ok(Box::new(Careless(whole_node::start(io)?))))), "");
}

#[allow(clippy::wildcard_enum_match_arm, reason = "the flaw is of one kind of request")]
fn reads_nothing_at_one_member(io: &mut Io<'_>, request: Request) -> Option<Request> {
    match request {
        Request::Query { id, .. } if io.id() == 1 => reply(io, id, Reply::Done(vec![0, 0])),
        other => Some(other),
    }
}

#[test]
fn a_wrong_answer_shrinks_to_the_two_operations_that_its_story_shows() {
    let start = flawed(reads_nothing_at_one_member, |_, _| None);
    let small = shrink(&Plan { seconds: 20, ..plain() }, &start);
    let (report, _) = run_recorded(&small, &start, None, true);
    assert_eq!(report.operations(), (2, 0, 0), "{}", small.to_json());
    let story = Story::of(&report).expect("it fails, and is traced");
    assert_eq!((story.operations.len(), story.facts.len()), (2, 2), "{story}");
}
