//! One replica; the test speaks for all others.

use std::assert_matches;

use bytes::Bytes;
use raft_core::message::{
    Append, Forward, ForwardAnswer, ForwardOutcome, ForwardRefusal, Heartbeat, Message, PreVoteAnswer,
    ReadIndexAnswer, RequestVote, VoteAnswer, VoteDecision,
};
use raft_core::replica::command::{Origin, ReplicaCommand};
use raft_core::replica::sessions::RESPONSE_OVERHEAD_BYTES;
use raft_core::replica::{Outcome, ReplicaAction, ReplicaConfig, StopReason};
use raft_core::{Boot, Configuration, Entry, Index, LogId, Payload, ReadBasis, Refused, Round, Span, Term};

use crate::cluster::{Cluster, Command, is_forward, member, voters};

/// Member 1 of three, alone.
fn alone() -> Cluster {
    let mut config = ReplicaConfig::default();
    config.raft.recall_timeout = Span(0); // The others are down, and have heard nothing of it.
    Cluster::with_members(config, voters(3), 1)
}

/// Member 1 votes alone, and 2 and 3 learn: it leads at once.
fn sole_voter(config: ReplicaConfig) -> Cluster {
    let mut founding = Configuration::of_voters([member(1)]);
    founding.learners.extend([member(2), member(3)]);
    let mut cluster = Cluster::with_members(config, founding, 1);
    assert_eq!(cluster.elect(), 1);
    cluster
}

fn hear_from(cluster: &mut Cluster, from: u64, message: Message) {
    cluster.receive_from(from, message).expect("an honest message");
}

/// Member 3 elects member 1.
fn lead_term_1(cluster: &mut Cluster) {
    cluster.run(600);
    let asked = cluster.hosts.sent.iter().rev().find_map(|envelope| match &envelope.message {
        Message::PreVote(question) => Some(question.round),
        _ => None,
    });
    let granted = PreVoteAnswer { term: Term(0), round: asked.unwrap(), decision: VoteDecision::Granted };
    hear_from(cluster, 3, Message::PreVoteAnswer(granted));
    hear_from(cluster, 3, Message::VoteAnswer(VoteAnswer { term: Term(1), decision: VoteDecision::Granted }));
    assert!(cluster.at(1).raft().is_leader());
}

fn id(term: u64, index: u64) -> LogId {
    LogId { term: Term(term), index: Index(index) }
}

fn entry(term: u64, index: u64, payload: Payload) -> Entry {
    Entry { term: Term(term), index: Index(index), payload }
}

fn body(by: u64) -> Vec<u8> {
    postcard::to_allocvec(&Command::Add(by)).unwrap()
}

fn add(by: u64, origin: Option<Origin>) -> Payload {
    let command = ReplicaCommand::Command { session: None, origin, body: &body(by) };
    Payload::Command(Bytes::from(command.encode().unwrap()))
}

fn append(term: u64, previous: LogId, entries: Vec<Entry>, commit: u64) -> Message {
    Message::Append(Append {
        term: Term(term),
        round: Round(1),
        previous,
        entries: entries.into(),
        commit: Index(commit),
    })
}

fn heartbeat(term: u64) -> Message {
    Message::Heartbeat(Heartbeat { term: Term(term), round: Round(1), commit: Index(0) })
}

fn sent_forward(cluster: &Cluster) -> Forward {
    match &cluster.forwards().last().expect("a forward was sent").message {
        Message::Forward(forward) => forward.clone(),
        other => panic!("{other:?} is no forward"),
    }
}

fn answer(term: u64, request: u64, outcome: ForwardOutcome) -> Message {
    Message::ForwardAnswer(ForwardAnswer { term: Term(term), request, outcome })
}

/// The last answer of member 1 to a forward.
fn given_answer(cluster: &Cluster) -> Option<ForwardOutcome> {
    cluster.hosts.sent.iter().rev().find_map(|envelope| match &envelope.message {
        Message::ForwardAnswer(answer) => Some(answer.outcome.clone()),
        _ => None,
    })
}

fn forward(cluster: &mut Cluster, from: u64, request: u64, by: u64) {
    let origin = Origin { member: member(from), boot: Boot(1), request };
    let Payload::Command(command) = add(by, Some(origin)) else { unreachable!() };
    let term = cluster.at(1).raft().term();
    hear_from(cluster, from, Message::Forward(Forward { term, request, command: Some(command) }));
}

/// A follower with these limits applies entries as release 0.1.0 logged them: three sessions are opened, and two of them get a command.
fn with_entries_of_0_1(sessions_max: usize, responses_max: u64) -> Cluster {
    let mut cluster = alone();
    cluster.config.sessions_max = sessions_max;
    cluster.config.session_bytes_max = responses_max * (1 + RESPONSE_OVERHEAD_BYTES);
    cluster.start(1);
    let commands: [&[u8]; 5] =
        [&[0, 0], &[0, 0], &[0, 0], &[1, 1, 2, 1, 1, 0, 2, 0, 5], &[1, 1, 3, 1, 1, 0, 2, 0, 6]];
    let entries = commands
        .iter()
        .zip(1..)
        .map(|(bytes, index)| entry(1, index, Payload::Command(bytes.to_vec().into())));
    hear_from(&mut cluster, 2, append(1, LogId::default(), entries.collect(), 5));
    cluster
}

#[test]
fn entries_of_0_1_evict_sessions_by_the_limits_of_the_member() {
    for (sessions_max, responses_max, left) in [(3, 2, 3), (2, 2, 2), (3, 1, 1)] {
        let mut cluster = with_entries_of_0_1(sessions_max, responses_max);
        assert_eq!((cluster.at(1).sessions().count(), cluster.state(1).sum), (left, 11));
    }
}

#[test]
fn entries_of_0_1_keep_their_limits_after_the_limits_are_lowered() {
    let mut cluster = with_entries_of_0_1(3, 2);
    let sessions = cluster.at(1).sessions().digest();
    let config = &mut cluster.config;
    config.early_session_limits = Some((config.sessions_max, config.session_bytes_max));
    (config.sessions_max, config.session_bytes_max) = (1, 1);
    cluster.start(1);
    hear_from(&mut cluster, 2, append(1, id(1, 5), Vec::new(), 5));
    assert_eq!((cluster.at(1).sessions().digest(), cluster.state(1).sum), (sessions, 11));
}

#[test]
fn an_entry_of_0_1_stops_a_member_whose_session_limit_is_below_that_of_its_snapshot() {
    let mut cluster = with_entries_of_0_1(3, 2);
    cluster.at(1).take_snapshot();
    cluster.settle();
    cluster.config.sessions_max = 2;
    cluster.start(1);
    let open = entry(1, 6, Payload::Command(Bytes::from_static(&[0, 0])));
    hear_from(&mut cluster, 2, append(1, id(1, 5), vec![open], 6));
    let reason = cluster.at(1).stopped().expect("it would evict other sessions").to_string();
    assert!(reason.contains("while 3 sessions were open; set early_session_limits"), "{reason}");
}

#[test]
fn a_query_waits_until_its_index_is_applied() {
    let mut cluster = alone();
    hear_from(&mut cluster, 2, append(1, LogId::default(), vec![entry(1, 1, Payload::Noop)], 1));
    let ticket = cluster.query(1);
    cluster.settle();
    let question = cluster.hosts.sent.iter().rev().find_map(|envelope| match &envelope.message {
        Message::ReadIndex(question) => Some(question.round),
        _ => None,
    });
    let confirmed = ReadIndexAnswer { term: Term(1), round: question.unwrap(), index: Index(3) };
    hear_from(&mut cluster, 2, Message::ReadIndexAnswer(confirmed));
    assert_eq!(cluster.reply(1, ticket), None, "only 1 is applied");
    let entries = vec![entry(1, 2, add(5, None)), entry(1, 3, add(6, None))];
    hear_from(&mut cluster, 2, append(1, id(1, 1), entries, 2));
    assert_eq!((cluster.at(1).applied(), cluster.reply(1, ticket)), (Index(2), None));
    hear_from(&mut cluster, 2, append(1, id(1, 3), Vec::new(), 3));
    assert_eq!(cluster.reply(1, ticket), Some(Outcome::Answer(11, ReadBasis::Round)));
}

#[test]
fn a_query_whose_index_never_comes_fails_in_time() {
    let mut cluster = alone();
    hear_from(&mut cluster, 2, append(1, LogId::default(), vec![entry(1, 1, Payload::Noop)], 1));
    let ticket = cluster.query(1);
    cluster.settle();
    let round = Round(u64::MAX);
    let confirmed = ReadIndexAnswer { term: Term(1), round, index: Index(3) };
    hear_from(&mut cluster, 2, Message::ReadIndexAnswer(confirmed));
    cluster.run_for(Span(cluster.config.raft.read_timeout.0 - 1));
    assert_eq!(cluster.reply(1, ticket), None);
    cluster.run_for(Span(1));
    assert_eq!(cluster.reply(1, ticket), Some(Outcome::Refused(Refused::TimedOut)));
}

/// Two leaders propose at one index. The first one's client must not be told of the second one's entry.
#[test]
fn a_proposal_is_lost_when_another_terms_entry_takes_its_place() {
    let mut cluster = alone();
    lead_term_1(&mut cluster);
    let ticket = cluster.add(1, 5);
    cluster.settle();
    let entries = vec![entry(2, 1, Payload::Noop), entry(2, 2, add(7, None))];
    hear_from(&mut cluster, 2, append(2, LogId::default(), entries, 0));
    assert_eq!(cluster.reply(1, ticket), None, "deposition alone decides nothing");
    hear_from(&mut cluster, 2, append(2, id(2, 2), Vec::new(), 2));
    assert_eq!(cluster.reply(1, ticket), Some(Outcome::Lost));
    assert_eq!(cluster.at(1).state().sum, 7);
}

/// No later write would ever reach the index of the forward. Its acceptance may also arrive after the new leader's entry.
#[test]
fn an_accepted_forward_is_lost_once_an_entry_of_a_later_term_is_applied_before_it() {
    for is_accepted_late in [false, true] {
        let mut cluster = alone();
        hear_from(&mut cluster, 2, heartbeat(1));
        let ticket = cluster.add(1, 5);
        cluster.settle();
        let request = sent_forward(&cluster).request;
        let mut messages = [
            (2, answer(1, request, ForwardOutcome::Accepted(id(1, 7)))),
            (3, append(2, LogId::default(), vec![entry(2, 1, Payload::Noop)], 1)),
        ];
        messages.rotate_left(is_accepted_late.into());
        messages.into_iter().for_each(|(from, message)| hear_from(&mut cluster, from, message));
        assert_eq!(cluster.reply(1, ticket), Some(Outcome::Lost));
    }
}

#[test]
fn an_accepted_forward_is_lost_when_another_entry_takes_its_place() {
    let mut cluster = alone();
    hear_from(&mut cluster, 2, heartbeat(1));
    let ticket = cluster.add(1, 5);
    cluster.settle();
    let request = sent_forward(&cluster).request;
    hear_from(&mut cluster, 2, answer(1, request, ForwardOutcome::Accepted(id(1, 1))));
    hear_from(&mut cluster, 3, heartbeat(2));
    cluster.run(10);
    assert_eq!(cluster.reply(1, ticket), None, "the next leader may have it in its log");
    assert_eq!(cluster.forwards().len(), 1, "and it is not sent again");
    hear_from(&mut cluster, 3, append(2, LogId::default(), vec![entry(2, 1, Payload::Noop)], 1));
    assert_eq!(cluster.reply(1, ticket), Some(Outcome::Lost));
}

#[test]
fn an_accepted_forward_is_done_when_the_next_leader_commits_it() {
    let mut cluster = alone();
    hear_from(&mut cluster, 2, heartbeat(1));
    let ticket = cluster.add(1, 5);
    cluster.settle();
    let Forward { request, command, .. } = sent_forward(&cluster);
    hear_from(&mut cluster, 2, answer(1, request, ForwardOutcome::Accepted(id(1, 1))));
    let entries = vec![entry(1, 1, Payload::Command(command.unwrap())), entry(2, 2, Payload::Noop)];
    hear_from(&mut cluster, 3, append(2, LogId::default(), entries, 0));
    assert_eq!(cluster.reply(1, ticket), None);
    hear_from(&mut cluster, 3, append(2, id(2, 2), Vec::new(), 2));
    assert_eq!(cluster.reply(1, ticket), Some(Outcome::Done(5)));
}

#[test]
fn an_acceptance_that_comes_after_its_place_was_taken_is_a_loss() {
    let mut cluster = alone();
    hear_from(&mut cluster, 2, append(1, LogId::default(), vec![entry(1, 1, Payload::Noop)], 1));
    let ticket = cluster.add(1, 5);
    cluster.settle();
    let request = sent_forward(&cluster).request;
    // From the wrong member, of the wrong term, of the wrong request: not for us.
    hear_from(&mut cluster, 3, answer(1, request, ForwardOutcome::Refused(ForwardRefusal::Busy)));
    hear_from(&mut cluster, 2, answer(1, request, ForwardOutcome::Accepted(id(9, 9))));
    hear_from(&mut cluster, 2, answer(1, request + 1, ForwardOutcome::Refused(ForwardRefusal::Busy)));
    assert_eq!(cluster.reply(1, ticket), None);
    hear_from(&mut cluster, 2, answer(1, request, ForwardOutcome::Accepted(id(1, 1))));
    assert_eq!(cluster.reply(1, ticket), Some(Outcome::Lost));
}

#[test]
fn an_entry_of_an_earlier_boot_answers_nobody() {
    let mut cluster = alone();
    hear_from(&mut cluster, 2, heartbeat(1));
    cluster.add(1, 5);
    cluster.settle();
    let old = sent_forward(&cluster);
    cluster.start(1);
    hear_from(&mut cluster, 2, heartbeat(1));
    let ticket = cluster.add(1, 6);
    cluster.settle();
    assert_eq!(sent_forward(&cluster).request, old.request, "the numbers start over with each boot");
    let entries = vec![entry(1, 1, Payload::Command(old.command.unwrap()))];
    hear_from(&mut cluster, 2, append(1, LogId::default(), entries, 1));
    assert_eq!(cluster.at(1).state().sum, 5);
    assert_eq!(cluster.reply(1, ticket), None);
}

#[test]
fn a_forward_that_never_left_is_refused() {
    let mut cluster = alone();
    hear_from(&mut cluster, 2, heartbeat(1));
    let ticket = cluster.add(1, 5);
    // Not polled in between.
    hear_from(&mut cluster, 3, heartbeat(2));
    assert_eq!(cluster.reply(1, ticket), Some(Outcome::Refused(Refused::LeaderChanged)));
    assert!(cluster.forwards().is_empty());
}

#[test]
fn a_deposed_leader_is_asked_without_the_command() {
    let mut cluster = alone();
    hear_from(&mut cluster, 2, heartbeat(1));
    let ticket = cluster.add(1, 5);
    hear_from(&mut cluster, 2, heartbeat(1));
    let first = sent_forward(&cluster);
    cluster.hosts.sent.clear();
    hear_from(&mut cluster, 3, heartbeat(2));
    assert_eq!(sent_forward(&cluster), Forward { command: None, ..first });
    // It has missed the first copy, and the new term too.
    hear_from(&mut cluster, 2, answer(1, first.request, ForwardOutcome::Refused(ForwardRefusal::Busy)));
    assert_eq!(cluster.reply(1, ticket), Some(Outcome::Refused(Refused::LeaderChanged)));
}

/// The answer of a distant leader takes longer than a heartbeat interval.
#[test]
fn a_leader_that_has_handed_over_gets_more_time_to_answer_than_one_that_was_lost() {
    for (transfer, outcome) in [(true, Outcome::Refused(Refused::LeaderChanged)), (false, Outcome::Unknown)] {
        let mut cluster = alone();
        hear_from(&mut cluster, 2, heartbeat(1));
        let ticket = cluster.add(1, 5);
        hear_from(&mut cluster, 2, heartbeat(1));
        let request = sent_forward(&cluster).request;
        let campaign = RequestVote { term: Term(2), last: LogId::default(), transfer };
        hear_from(&mut cluster, 3, if transfer { Message::RequestVote(campaign) } else { heartbeat(2) });
        cluster.run(200);
        hear_from(&mut cluster, 2, answer(2, request, ForwardOutcome::Refused(ForwardRefusal::NotLeader)));
        assert_eq!(cluster.reply(1, ticket), Some(outcome));
    }
}

#[test]
fn a_leader_takes_a_request_once_and_answers_every_copy() {
    let mut cluster = sole_voter(ReplicaConfig::default());
    forward(&mut cluster, 2, 1, 5);
    let first = given_answer(&cluster);
    assert_matches!(first, Some(ForwardOutcome::Accepted(_)));
    let last = cluster.at(1).raft().status().last;
    cluster.hosts.sent.clear();
    forward(&mut cluster, 2, 1, 5);
    assert_eq!(given_answer(&cluster), first);
    assert_eq!(cluster.at(1).raft().status().last, last);
    // The same number of another member is another request.
    forward(&mut cluster, 3, 1, 6);
    assert_eq!(cluster.at(1).state().sum, 11);
    let answer = cluster.hosts.sent.iter().rfind(|envelope| !is_forward(envelope)).unwrap();
    assert_eq!(answer.to_boot, Boot(1), "an answer names the boot that asked");
}

#[test]
fn what_was_refused_once_stays_refused() {
    let mut config = ReplicaConfig::default();
    config.raft.proposals_max = 1;
    let mut cluster = sole_voter(config);
    cluster.hosts.stalled_disks = vec![1];
    cluster.add(1, 1);
    forward(&mut cluster, 2, 1, 5);
    let busy = Some(ForwardOutcome::Refused(ForwardRefusal::Busy));
    assert_eq!(given_answer(&cluster), busy);
    cluster.hosts.stalled_disks.clear();
    cluster.settle();
    cluster.hosts.sent.clear();
    // There is room now, but the client was told that nothing happened.
    forward(&mut cluster, 2, 1, 5);
    assert_eq!(given_answer(&cluster), busy);
    forward(&mut cluster, 2, 2, 6);
    assert_eq!(cluster.at(1).state().sum, 7);
}

#[test]
fn a_malformed_command_never_enters_the_log() {
    let mut cluster = sole_voter(ReplicaConfig::default());
    let last = cluster.at(1).raft().status().last;
    let term = cluster.at(1).raft().term();
    let origin = |request| Some(Origin { member: member(2), boot: Boot(1), request });
    let bad_body = ReplicaCommand::Command { session: None, origin: origin(1), body: &[200, 1] };
    let forged = ReplicaCommand::Command { session: None, origin: origin(99), body: &body(5) };
    let none = ReplicaCommand::Open { origin: None };
    let texts = [bad_body.encode(), forged.encode(), none.encode(), Ok(vec![250, 1, 2])];
    for (request, text) in (1..).zip(texts) {
        cluster.hosts.sent.clear();
        let command = Bytes::from(text.unwrap());
        hear_from(&mut cluster, 2, Message::Forward(Forward { term, request, command: Some(command) }));
        assert_eq!(given_answer(&cluster), Some(ForwardOutcome::Refused(ForwardRefusal::Malformed)));
    }
    assert_eq!(cluster.at(1).raft().status().last, last);
}

/// A node that led the term in an earlier boot may have accepted the first copy then.
#[test]
fn a_restarted_leader_does_not_answer_for_the_term_that_it_led() {
    let mut cluster = sole_voter(ReplicaConfig::default());
    let led = cluster.at(1).raft().term();
    let origin = Origin { member: member(2), boot: Boot(1), request: 1 };
    let Payload::Command(command) = add(5, Some(origin)) else { unreachable!() };
    let copy = Message::Forward(Forward { term: led, request: 1, command: Some(command) });
    hear_from(&mut cluster, 2, copy.clone());
    cluster.start(1);
    cluster.hosts.sent.clear();
    hear_from(&mut cluster, 2, copy.clone());
    assert_eq!(given_answer(&cluster), None);
    cluster.elect();
    hear_from(&mut cluster, 2, copy);
    assert_eq!(given_answer(&cluster), None);
    assert_eq!(cluster.at(1).state().sum, 5, "applied once");
}

#[test]
fn a_deposed_leader_refuses_what_it_surely_never_took() {
    let mut cluster = alone();
    lead_term_1(&mut cluster);
    hear_from(&mut cluster, 2, heartbeat(3));
    cluster.hosts.sent.clear();
    let origin = Origin { member: member(2), boot: Boot(1), request: 1 };
    let Payload::Command(command) = add(5, Some(origin)) else { unreachable!() };
    let of_term = |term| Message::Forward(Forward { term, request: 1, command: Some(command.clone()) });
    hear_from(&mut cluster, 2, of_term(Term(4)));
    assert_eq!(given_answer(&cluster), None, "a term that it has not reached");
    hear_from(&mut cluster, 2, of_term(Term(1)));
    assert_eq!(given_answer(&cluster), Some(ForwardOutcome::Refused(ForwardRefusal::NotLeader)));
}

/// An earlier boot has led that term, although the disk has an earlier one: the disk was set back.
#[test]
fn a_member_that_has_not_led_since_its_start_refuses_no_forward() {
    let mut cluster = alone();
    hear_from(&mut cluster, 2, heartbeat(3));
    let origin = Origin { member: member(2), boot: Boot(1), request: 1 };
    let Payload::Command(command) = add(5, Some(origin)) else { unreachable!() };
    hear_from(
        &mut cluster,
        2,
        Message::Forward(Forward { term: Term(2), request: 1, command: Some(command) }),
    );
    assert_eq!(given_answer(&cluster), None);
}

#[test]
fn a_committed_entry_that_can_not_be_read_stops_the_node_and_is_never_skipped() {
    let bad = |bytes: &'static [u8]| Payload::Command(Bytes::from_static(bytes));
    let bad_body = ReplicaCommand::Command { session: None, origin: None, body: &[200, 1] };
    let payloads = [bad(&[250, 1]), bad(&[]), Payload::Command(Bytes::from(bad_body.encode().unwrap()))];
    for payload in payloads {
        let mut cluster = alone();
        let entries =
            vec![entry(1, 1, add(5, None)), entry(1, 2, payload.clone()), entry(1, 3, add(6, None))];
        hear_from(&mut cluster, 2, append(1, LogId::default(), entries, 3));
        let stopped = cluster.at(1).stopped().cloned();
        assert!(
            matches!(
                stopped,
                Some(StopReason::Undecodable { at, .. }) if at == id(1, 2)
            ),
            "{payload:?} gave {stopped:?}"
        );
        assert_eq!((cluster.at(1).state().sum, cluster.at(1).applied()), (5, Index(1)));
        let silent_after = cluster.hosts.sent.len();
        hear_from(&mut cluster, 2, heartbeat(1));
        cluster.run(5_000);
        assert_eq!(cluster.hosts.sent.len(), silent_after);
    }
}

#[test]
fn refused_snapshots_do_not_pile_up_behind_a_slow_removal() {
    let mut config = ReplicaConfig::default();
    config.raft.snapshot_bytes_max = 1;
    let mut cluster = sole_voter(config);
    cluster.add(1, 1);
    let (now, replica) = (cluster.now, cluster.at(1));
    let mut taken = Vec::new();
    for round in 0..6 {
        replica.take_snapshot();
        if round == 4 {
            replica.handle_receive_done(now);
        }
        while let Some(action) = replica.poll_action() {
            if let ReplicaAction::TakeSnapshot(job) = action {
                replica.handle_snapshot_written(now, &job.write(&mut |_| Ok::<(), String>(())).unwrap());
                taken.push(round);
            }
        }
    }
    assert_eq!(taken, [0, 1, 4], "one is being removed, and one waits for that");
}
