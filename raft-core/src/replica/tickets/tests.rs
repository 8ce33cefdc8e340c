use super::*;
use crate::types::{Incarnation, NodeId};

fn id(term: u64, index: u64) -> LogId {
    LogId { term: Term(term), index: Index(index) }
}

fn forward(tickets: &mut Tickets<()>, request: u64) -> Ticket {
    let ticket = tickets.issue();
    let to = Member { id: NodeId(1), incarnation: Incarnation(1) };
    let forwarded = Forwarded {
        request,
        to,
        term: Term(1),
        is_deposed: false,
        command: Bytes::new(),
        progress: ForwardState::Queued,
        tries: 0,
        retry_at: Instant(0),
        deadline: Instant(100),
    };
    tickets.insert(ticket, Waiting::Forwarded(forwarded));
    tickets.send_again(ticket, Instant(0), Span(10));
    ticket
}

#[test]
fn a_waiter_is_found_by_term_and_index_never_by_index_alone() {
    let mut tickets: Tickets<()> = Tickets::new(10);
    let (old, new) = (tickets.issue(), tickets.issue());
    tickets.insert(old, Waiting::Logged(id(1, 5)));
    tickets.insert(new, Waiting::Logged(id(2, 5)));
    assert_eq!(tickets.by_log(id(2, 5)), Some(new));
    assert_eq!(tickets.by_log(id(1, 5)), Some(old));
    assert_eq!(tickets.by_log(id(3, 5)), None);
    assert!(tickets.close(new).is_some());
    assert!(tickets.close(new).is_none(), "each ticket ends once");
    assert_eq!(tickets.open(), [old]);
}

#[test]
fn an_accepted_forward_is_not_sent_again() {
    let mut tickets = Tickets::new(10);
    let request = tickets.next_request().expect("the window is empty");
    let ticket = forward(&mut tickets, request);
    assert_eq!(tickets.poll_send().map(|sent| sent.request), Some(request));
    assert!(tickets.poll_send().is_none());
    assert_eq!(tickets.due(Instant(10)), [ticket]);
    tickets.send_again(ticket, Instant(10), Span(10));
    tickets.accept(ticket, id(1, 4));
    assert!(tickets.poll_send().is_none());
    assert_eq!(tickets.next_timer(), Some(Instant(100)));
    assert_eq!(tickets.accepted_at(Index(4)), [ticket]);
    assert!(tickets.unanswered().is_empty());
    tickets.close(ticket);
    assert!(tickets.accepted_at(Index(4)).is_empty());
    assert_eq!(tickets.next_timer(), None);
}

#[test]
fn a_forward_waits_twice_as_long_each_time() {
    let mut tickets = Tickets::new(10);
    let request = tickets.next_request().expect("the window is empty");
    let ticket = forward(&mut tickets, request);
    tickets.update(ticket, |forwarded| forwarded.deadline = Instant(u64::MAX));
    let mut now = Instant(0);
    let waits: Vec<u64> = (0..9)
        .map(|_| {
            let at = tickets.next_timer().expect("it waits for an answer");
            let waited = at.since(now).0;
            now = at;
            tickets.send_again(ticket, now, Span(10));
            waited
        })
        .collect();
    assert_eq!(waits, [10, 20, 40, 80, 160, 320, 640, 640, 640]);
}

#[test]
fn no_unanswered_forward_falls_out_of_the_leaders_window() {
    let mut tickets = Tickets::new(10);
    let request = tickets.next_request().expect("the window is empty");
    let oldest = forward(&mut tickets, request);
    let mut last = request;
    while let Some(next) = tickets.next_request() {
        last = next;
    }
    assert_eq!(last - request, FORWARD_WINDOW - 1);
    tickets.close(oldest);
    assert!(tickets.next_request().is_some());
}

#[test]
fn a_query_waits_for_its_index() {
    let mut tickets: Tickets<&str> = Tickets::new(10);
    let ticket = tickets.issue();
    let reading = Waiting::Reading { read: ReadId(1), query: "q", deadline: Instant(50) };
    tickets.insert(ticket, reading);
    assert_eq!(tickets.next_timer(), None, "the core times it until the index is known");
    tickets.make_ready(ReadId(1), Index(7), ReadBasis::Round);
    assert_eq!(tickets.take_ready(Index(6), tickets.next()), None);
    assert_eq!(tickets.take_ready(Index(7), ticket), None, "it is blocked");
    assert_eq!(tickets.next_timer(), Some(Instant(50)));
    assert_eq!(tickets.take_ready(Index(7), tickets.next()), Some((ticket, "q", ReadBasis::Round)));
    assert_eq!(tickets.take_ready(Index(7), tickets.next()), None);
}
