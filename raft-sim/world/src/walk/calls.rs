//! Calls to the client that raft-net ships, which opens a session and retries by itself. A user's clients make only such calls. The
//! clients of the ledger also send single requests straight to the replica; see `moves.rs`.

use raft_core::journal::Directory;
use raft_core::replica::Plain;
use raft_core::replica::erased::AnyQuery;
use raft_core::{Index, Span};
use raft_node::{Answer, Ask, Bound, Call, ClientId, Served, Unanswered};

use super::application::Failed;
use super::calm::BEATS_MAX;
use super::host::{Cluster, Machine};
use super::ledger::Ledger;
use super::rules::{Called, Verdict, broken};
use super::settings::{ELECTION_TIMEOUT, HEARTBEAT};
use crate::choices::Choices;
use crate::counts;
use crate::steps::Move;
use crate::trace::{OperationEnd, What};

/// The time limits of calls. The longest one is about the default of raft-net.
const LIMITS: [u64; 4] = [HEARTBEAT, ELECTION_TIMEOUT, 4 * ELECTION_TIMEOUT, 32 * ELECTION_TIMEOUT];
/// The ledger has this many clients at each node.
const CLIENTS: u64 = 3;
/// The final operations of an application are sent in rounds of this many, with a quarter of a heartbeat interval between two rounds.
const CLOSING_CALLS: u64 = 8;
/// These rounds take ten minutes.
const CLOSING_ROUNDS_MAX: u64 = 24_000;

/// The operations of an application's clients.
#[derive(Default)]
pub(super) struct Operations {
    /// The node, the call and the number of each one that has not ended.
    open: Vec<(usize, Call, u64)>,
    begun: u64,
    /// The clients send their final operations.
    is_closing: bool,
}

impl Cluster<'_> {
    /// A client of the ledger calls a node.
    pub(super) fn call(&mut self, what: Move, node: usize) -> Verdict {
        let (now, has_bad_clock) = (self.reading(node), self.rules.has_bad_clock(node));
        if !self.takes_requests(node) {
            return Ok(());
        }
        let (query, committed) = (AnyQuery::new::<Plain<Ledger>>(()), self.rules.committed());
        let earlier =
            Index(committed.0.saturating_sub(self.dice.octaves(4) - 1)).max(self.rules.base().next());
        let (ask, called) = match (what, self.dice.below(3)) {
            (Move::Feed, _) => (Ask::Feed(earlier), Called::Feed(earlier)),
            (Move::Read, 0) if earlier <= committed => {
                (Ask::Read(query, Bound::Index(earlier)), Called::Read { index: earlier, commands: 0 })
            }
            // The age of a state is measured by the clock of its node.
            (Move::Read, 1) if !has_bad_clock => {
                let age = HEARTBEAT * self.dice.octaves(4);
                let commands = self
                    .rules
                    .requests
                    .commands_before(self.log.now.saturating_sub(self.settings.drift.at_most(age)));
                (Ask::Read(query, Bound::Age(Span(age))), Called::Read { index: Index(0), commands })
            }
            (Move::Read, _) => {
                let commands = self.rules.requests.commands();
                (Ask::Query(query), Called::Read { index: committed, commands })
            }
            (_, client) => {
                let (attempt, _, command) = self.draw_command(|requests, _| (requests.attempt_call(), None));
                (Ask::Command(ClientId(client % CLIENTS), command), Called::Command(attempt))
            }
        };
        let limit = self.dice.pick(&LIMITS);
        let Some(process) = &mut self.nodes[node].process else { return Ok(()) };
        let call = process.node.call(now, ask, Span(limit));
        self.rules.requests.called(node, call, called, self.elapsed(node) + limit);
        self.log.note(node, &|| format!("takes call {}: {called:?}", call.0));
        self.poll_soon(node)
    }

    /// Idle clients of the application make up to this many calls to a node. As a real host does, the node takes all calls that wait
    /// before it is polled. If all clients are busy, the pending inputs are handled first.
    pub(super) fn operate(&mut self, node: usize, calls: u64) -> Verdict {
        for _ in 0..calls {
            if !self.begin_operation(node) {
                self.poll_soon(node)?;
                self.flow(u64::MAX)?;
                if !self.begin_operation(node) {
                    break;
                }
            }
        }
        self.poll_soon(node)
    }

    /// An idle client of the application calls a node, if there is such a client.
    pub(super) fn operate_once(&mut self, node: usize) -> Verdict {
        if self.begin_operation(node) { self.poll_soon(node) } else { Ok(()) }
    }

    /// Returns whether a client had something to do.
    fn begin_operation(&mut self, node: usize) -> bool {
        // Clients may use the time as a stamp, so no two calls or returns share a moment.
        self.log.now += 1;
        let (now, id, takes_requests) =
            (self.reading(node), self.operations.begun, self.takes_requests(node));
        let (Some(application), Some(process), true) =
            (&mut self.application, &mut self.nodes[node].process, takes_requests)
        else {
            return false;
        };
        let mut choices = Choices::seeded(self.dice.roll());
        let Some(mut ask) =
            application.begin(&mut choices.open("operation", 0).at(self.log.now), self.log.now, id)
        else {
            return false;
        };
        // The final operations share one session, because many clients would evict each other from a small session table.
        if let (Ask::Command(client, _), true) = (&mut ask, self.operations.is_closing) {
            *client = ClientId(0);
        }
        let limits = if self.operations.is_closing { &LIMITS[LIMITS.len() - 1..] } else { &LIMITS };
        let call = process.node.call(now, ask, Span(self.dice.pick(limits)));
        self.flooded += 1;
        self.operations.open.push((node, call, id));
        self.operations.begun += 1;
        if self.log.trace.is_on() {
            let (client, asks) = application.describe(id);
            let called = What::Called { client, operation: id, key: application.key(id), asks: asks.clone() };
            self.log.record(None, &|| called.clone());
            self.log.record(Some(node), &|| What::Requested { client, asks: asks.clone() });
        }
        true
    }

    pub(super) fn takes_requests(&self, node: usize) -> bool {
        self.nodes[node].process.as_ref().is_some_and(|process| !process.is_shutting_down)
    }

    pub(super) fn has_calls(&self, node: usize) -> bool {
        self.rules.requests.calls_at(node).next().is_some()
            || self.operations.open.iter().any(|it| it.0 == node)
    }

    /// Does what the node needs for a call, and ends that call.
    pub(super) fn serve_call(&mut self, node: usize, served: Served) -> Verdict {
        let now = self.reading(node);
        let Machine { process: Some(process), disk, .. } = &mut self.nodes[node] else { return Ok(()) };
        let (call, result) = match served {
            Served::Ended(call, result) => (call, result),
            Served::Inspect(call, inspection) => {
                let answer = inspection.run(process.applier.inspected());
                let fail = |error| process.node.replica_mut().handle_applier_failed(now, error);
                (call, answer.map_err(fail).map_err(|()| Unanswered::NoState))
            }
            Served::Load(call, plan) => {
                let mut read = |file: &str, offset, bytes| Directory::read(disk, file, offset, bytes);
                (
                    call,
                    process.node.load_page(plan).run(&mut read).map(Answer::Page).map_err(Unanswered::Unfed),
                )
            }
            Served::Changed(..) => unreachable!("the operator of a walk changes the members at the replica"),
        };
        if self.application.is_none() {
            let applied = process.node.replica().applied();
            self.log.counts.sometimes("calls that the shipped client answered in walks", result.is_ok());
            self.log.note(node, &|| format!("ends call {}: {:?}", call.0, result.as_ref().map(drop)));
            return self.rules.call_ended(node, call, result, applied);
        }
        let Some(place) = self.operations.open.iter().position(|it| (it.0, it.1) == (node, call)) else {
            return broken("outcome", node, &format!("ends call {}, which is not open", call.0));
        };
        let is_refused = |error| matches!(error, Unanswered::Refused(_));
        let result =
            result.map_err(|error| if is_refused(error) { Failed::Refused } else { Failed::Unknown });
        self.end_operation(place, result);
        Ok(())
    }

    /// The process of a node is about to exit, and ends the calls whose outcomes it knows.
    pub(super) fn end_calls(&mut self, node: usize) -> Verdict {
        let now = self.reading(node);
        let Some(process) = &mut self.nodes[node].process else { return Ok(()) };
        process.node.stop(now).into_iter().try_for_each(|served| self.serve_call(node, served))
    }

    /// The process of a node has ended, so its callers never learn their outcomes.
    pub(super) fn lose_operations(&mut self, node: usize) {
        while let Some(place) = self.operations.open.iter().position(|it| it.0 == node) {
            self.end_operation(place, Err(Failed::Unknown));
        }
        self.application.iter_mut().for_each(|application| application.crashed(node));
    }

    fn end_operation(&mut self, place: usize, result: Result<Answer, Failed>) {
        let Some(application) = &mut self.application else { return };
        let (.., operation) = self.operations.open.remove(place);
        self.log.now += 1;
        let outcome = match result {
            Ok(_) => OperationEnd::Ok,
            Err(Failed::Refused) => OperationEnd::Failed,
            Err(Failed::Unknown) => OperationEnd::Unknown,
        };
        self.log.served += u64::from(result.is_ok());
        self.log.counts.sometimes(counts::OPERATIONS_WITHOUT_EFFECT, outcome == OperationEnd::Failed);
        self.log.counts.sometimes(counts::OPERATIONS_UNKNOWN, outcome == OperationEnd::Unknown);
        let is_traced = self.log.trace.is_on();
        let client = if is_traced { application.describe(operation).0 } else { 0 };
        let answer = application.end(self.log.now, operation, result, is_traced);
        self.log.record(None, &|| What::Ended { client, operation, outcome, answer: answer.clone() });
    }

    /// All faults end, and the final operations of the application's clients must be answered.
    pub(super) fn close(&mut self, entry: usize) -> Verdict {
        self.come_to_rest(entry)?;
        self.application.iter_mut().for_each(|application| application.begin_closing());
        self.operations.is_closing = true;
        let mut answered_at = self.log.now;
        for _ in 0..CLOSING_ROUNDS_MAX {
            if self.application.as_ref().is_none_or(|application| application.is_closed()) {
                return Ok(());
            }
            let (served, node) = (self.log.served, self.entry_for_commands(entry));
            self.operate(node, CLOSING_CALLS.saturating_sub(self.operations.open.len() as u64))?;
            self.flow(u64::MAX)?;
            // A client may repeat an operation until some time has passed, as when it waits for a lock to expire.
            self.pass(HEARTBEAT / 4)?;
            self.flow(u64::MAX)?;
            if self.log.served > served {
                answered_at = self.log.now;
            } else if self.log.now - answered_at > BEATS_MAX * HEARTBEAT {
                self.rules.check_survivable()?;
                return broken("liveness", node, "answers no final operation in a cluster without faults");
            }
        }
        broken(
            "liveness",
            entry,
            "still gets final operations after ten minutes; `Clients::closing` must return None in the end",
        )
    }
}
