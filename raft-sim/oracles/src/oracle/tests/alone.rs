//! One node alone, as a replay of its recording sees it.

use raft_core::Identity;
use raft_core::journal::read::{HardStateRecord, LogMark, Record, Written};
use raft_core::replica::recording::OnDisk;

use super::*;
use crate::oracle::Alone;

const BOOT: Boot = Boot(3);

fn hard(sequence: u64, term: u64, vote: Option<usize>) -> HardStateRecord {
    let mark = LogMark::default();
    HardStateRecord { identity_digest: 0, sequence, boot: BOOT, hard_state: state(term, vote), mark }
}

/// Node 0 in term 5, whose disk has a log to entry 100 of term 4. Everything through 90 is applied.
fn node(is_under_way: bool) -> Alone {
    let identity = Identity { cluster: ClusterId(1), epoch: Epoch(0), member: member(0) };
    let disk = OnDisk { hard_state: hard(7, 5, None), last: id(4, 100), is_under_way };
    Alone::new(identity, BOOT, &disk, Index(90))
}

fn envelope(from: usize, to: usize, message: Message) -> Envelope {
    Envelope {
        cluster: ClusterId(1),
        epoch: Epoch(0),
        from: member(from),
        from_boot: BOOT,
        to: member(to),
        to_boot: BOOT,
        message,
    }
}

fn written(hard_state: Option<HardStateRecord>, entries: &[Entry]) -> Option<Written> {
    let records = vec![Record::Append { entries: entries.to_vec() }];
    Some(Written { hard_state, records })
}

fn blamed(outcome: Outcome) -> &'static str {
    outcome.expect_err("this is forbidden").oracle
}

#[test]
fn a_vote_waits_for_the_disk() {
    let mut alone = node(false);
    alone.delivered(&envelope(1, 0, request(6, id(4, 100)))).unwrap();
    let vote = envelope(0, 1, grant(6));
    assert_eq!(blamed(alone.clone().sent(&vote)), "vote-durable");
    alone.synced(written(Some(hard(8, 6, Some(1))), &[])).unwrap();
    assert_eq!(alone.sent(&vote), Ok(()));
    assert_eq!(blamed(alone.sent(&envelope(0, 2, grant(6)))), "vote-durable", "there is one vote a term");
}

#[test]
fn a_vote_for_an_older_log_is_found() {
    let mut alone = node(false);
    alone.delivered(&envelope(1, 0, request(6, id(4, 99)))).unwrap();
    alone.synced(written(Some(hard(8, 6, Some(1))), &[])).unwrap();
    assert_eq!(blamed(alone.sent(&envelope(0, 1, grant(6)))), "vote-up-to-date");
}

#[test]
fn an_acknowledgement_waits_for_the_disk() {
    let mut alone = node(false);
    let entries = [entry(5, 101), entry(5, 102)];
    alone.delivered(&envelope(1, 0, append(5, id(4, 100), &entries, 100))).unwrap();
    assert_eq!(alone.sent(&envelope(0, 1, acknowledgement(5, 100))), Ok(()), "it was there before");
    assert_eq!(
        alone.sent(&envelope(0, 1, acknowledgement(5, 50))),
        Ok(()),
        "so was this, as far as is known"
    );
    alone.synced(written(None, &entries[..1])).unwrap();
    assert_eq!(alone.sent(&envelope(0, 1, acknowledgement(5, 101))), Ok(()));
    assert_eq!(blamed(alone.sent(&envelope(0, 1, acknowledgement(5, 102)))), "ack-durable");
}

#[test]
fn what_is_applied_is_durable_in_order_and_stays() {
    let mut alone = node(false);
    assert_eq!(alone.applied(Index(91)), Ok(()));
    assert_eq!(blamed(alone.clone().applied(Index(91))), "apply-order");
    assert_eq!(blamed(alone.clone().applied(Index(101))), "apply-order");
    let truncate = |from| {
        let records = vec![Record::Truncate { from: Index(from) }];
        Some(Written { hard_state: None, records })
    };
    assert_eq!(blamed(alone.clone().synced(truncate(91))), "committed-never-lost");
    assert_eq!(alone.synced(truncate(92)), Ok(()));
}

#[test]
fn terms_and_votes_do_not_go_back_and_a_term_has_one_leader() {
    let mut alone = node(false);
    assert_eq!(blamed(alone.clone().synced(written(Some(hard(8, 4, None)), &[]))), "monotonic");
    alone.synced(written(Some(hard(8, 5, Some(1))), &[])).unwrap();
    assert_eq!(blamed(alone.clone().synced(written(Some(hard(9, 5, Some(2))), &[]))), "vote-once");
    alone.delivered(&envelope(1, 0, heartbeat(5, 90))).unwrap();
    assert_eq!(blamed(alone.delivered(&envelope(2, 0, heartbeat(5, 90)))), "election-safety");
}

#[test]
fn nothing_is_blamed_on_a_batch_from_before_the_recording() {
    let mut alone = node(true);
    let vote = envelope(0, 1, grant(6));
    assert_eq!(alone.sent(&vote), Ok(()));
    alone.synced(None).unwrap();
    assert_eq!(blamed(alone.sent(&vote)), "vote-durable");
}
