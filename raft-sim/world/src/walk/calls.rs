//! Calls to the client that raft-net ships, which opens a session and retries by itself. A user's clients make only such calls. The
//! clients of the ledger also send single requests straight to the replica; see `moves.rs`.

use raft_core::journal::Directory;
use raft_core::replica::Plain;
use raft_core::replica::erased::AnyQuery;
use raft_core::{Index, Span};
use raft_node::{Answer, Ask, Bound, ClientId, MemberError, Served, Unanswered, Unfed};

use super::host::{Cluster, Machine};
use super::ledger::Ledger;
use super::rules::{Called, Verdict, broken};
use super::settings::HEARTBEAT;
use crate::steps::Move;
use crate::world::{Answered, Failed, Server};

/// The ledger has this many clients at each node.
const CLIENTS: u64 = 3;

impl Cluster<'_> {
    /// A client of the ledger calls a node.
    pub(super) fn call_client(&mut self, what: Move, node: usize) -> Verdict {
        let (now, has_bad_clock) = (self.reading(node), self.rules.has_bad_clock(node));
        if !self.takes_requests(node) {
            return Ok(());
        }
        let (query, committed) = (AnyQuery::new::<Plain<Ledger>>(()), self.rules.committed());
        let earlier =
            Index(committed.0.saturating_sub(self.world.dice.octaves(4) - 1)).max(self.rules.base().next());
        let (ask, called) = match (what, self.world.dice.below(3)) {
            (Move::Feed, _) => (Ask::Feed(earlier), Called::Feed(earlier)),
            (Move::Read, 0) if earlier <= committed => {
                (Ask::Read(query, Bound::Index(earlier)), Called::Read { index: earlier, commands: 0 })
            }
            // The age of a state is measured by the clock of its node.
            (Move::Read, 1) if !has_bad_clock => {
                let age = HEARTBEAT * self.world.dice.octaves(4);
                let commands = self
                    .rules
                    .requests
                    .commands_before(self.world.log.now.saturating_sub(self.settings.drift.at_most(age)));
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
        let limit = self.draw_limit();
        let Some(process) = &mut self.nodes[node].process else { return Ok(()) };
        let call = process.node.call(now, ask, Span(limit));
        self.rules.requests.called(node, call, called, self.elapsed(node) + limit);
        self.world.log.note(node, &|| format!("takes call {}: {called:?}", call.0));
        self.poll_soon(node)
    }

    pub(super) fn has_calls(&self, node: usize) -> bool {
        self.rules.requests.calls_at(node).next().is_some() || self.world.operations.at(node).next().is_some()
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
            Served::Changed(..) => return Ok(()),
        };
        if self.application.is_none() {
            let applied = process.node.replica().applied();
            self.world
                .log
                .counts
                .sometimes("calls that the shipped client answered in walks", result.is_ok());
            self.world.log.note(node, &|| format!("ends call {}: {:?}", call.0, result.as_ref().map(drop)));
            return self.rules.call_ended(node, call, result, applied);
        }
        let Some(id) = process.calls.remove(&call) else {
            return broken("outcome", node, &format!("ends call {}, which is not open", call.0));
        };
        self.reply(id, outcome_of(result, self.settings.deployment.is_some()));
        Ok(())
    }

    pub(super) fn reply(&mut self, id: u64, result: Result<Answered, Failed>) {
        let (world, application) = self.parts();
        world.reply(application, id, result);
    }

    /// The process of a node is about to exit, and ends the calls whose outcomes it knows.
    pub(super) fn end_calls(&mut self, node: usize) -> Verdict {
        let now = self.reading(node);
        let Some(process) = &mut self.nodes[node].process else { return Ok(()) };
        process.node.stop(now).into_iter().try_for_each(|served| self.serve_call(node, served))
    }
}

/// How a call has ended for its caller. With `trusts_errors`, each error that does not leave the outcome open counts as a refusal.
#[allow(clippy::wildcard_enum_match_arm, reason = "the other errors are alike")]
fn outcome_of(result: Result<Answer, Unanswered>, trusts_errors: bool) -> Result<Answered, Failed> {
    match result {
        Ok(Answer::Lost(_)) | Err(Unanswered::Refused(_)) => Err(Failed::Refused),
        Ok(answer) => Ok(Answered::Node(answer)),
        Err(Unanswered::Unfed(Unfed::Gone(first))) => Ok(Answered::NoPage(Some(first))),
        Err(Unanswered::Unfed(Unfed::Removed)) => Ok(Answered::NoPage(None)),
        Err(Unanswered::Unknown | Unanswered::ResponseLost(_) | Unanswered::Ahead(_)) => Err(Failed::Unknown),
        Err(Unanswered::Member(MemberError::TimedOut | MemberError::Stopped)) => Err(Failed::Unknown),
        Err(_) => Err(if trusts_errors { Failed::Refused } else { Failed::Unknown }),
    }
}
