//! The user's state machine and clients in a walk. They run in the complete node, and call its client.

use std::any::Any;

use raft_core::replica::erased::{AnyCommand, AnyMachine, AnyQuery};
use raft_node::ClientId;
use raft_sim_oracles::failure::{Breach, Failure};
use raft_sim_world::draw::Draw;
use raft_sim_world::machine::Machine;
use raft_sim_world::workload::{Answer, Ask};
use raft_sim_world::world::{Answered, Application, Failed, Wish};

use super::pool::Pool;
use super::watched::Watched;
use super::{Clients, sizes};

/// The clients share this many sessions at each node, as the tasks of a service share the clones of a `Client`. With a session for
/// each client, a run would spend half of its time on opening sessions after restarts, and on copying them into snapshots.
const SESSIONS: u64 = 2;

impl<S: Machine, C: Clients<S>> Application for Pool<S, C> {
    fn state_machine(&self, _: usize) -> AnyMachine {
        AnyMachine::new(Watched::new(self.kit.prototype.clone()))
    }

    fn has_store(&self) -> bool {
        self.kit.has_store
    }

    fn begin(&mut self, draw: &mut Draw<'_>, now: u64, id: u64, _: Wish) -> Option<raft_node::Ask> {
        Some(match self.ask(draw, now, id)?.clone() {
            Ask::Command(command) => raft_node::Ask::Command(
                ClientId(u64::from(self.client_of(id)) % SESSIONS),
                AnyCommand::new::<Watched<S>>(command),
            ),
            Ask::Query(query) => raft_node::Ask::Query(AnyQuery::new::<Watched<S>>(query)),
        })
    }

    fn length(&self, id: u64) -> Option<u64> {
        if let Ask::Command(command) = self.asked(id) { Some(sizes::length(command)) } else { None }
    }

    fn describe(&self, id: u64) -> (u32, String) {
        self.words(id, None)
    }

    fn end(&mut self, now: u64, id: u64, result: Result<Answered, Failed>, is_traced: bool) -> String {
        let is_refused = matches!(result, Err(Failed::Refused));
        let answer = result.ok().map(Answer::opened);
        let words = if is_traced { self.words(id, answer.as_ref()).1 } else { String::new() };
        Pool::end(self, now, id, answer, is_refused);
        words
    }

    fn worked(&mut self, node: usize, state: &mut dyn Any) -> Result<(), Failure> {
        Pool::worked(self, node, state)
    }

    fn crashed(&mut self, node: usize) {
        self.forget(node);
    }

    fn begin_closing(&mut self) {
        Pool::begin_closing(self);
    }

    fn is_closed(&self) -> bool {
        Pool::is_closed(self)
    }

    fn wrong_operations(&self) -> Vec<u64> {
        self.kit.wrong_operations()
    }

    fn verdict(&self) -> Result<(), Failure> {
        Pool::verdict(self)
    }

    fn explain(&self, breach: &Breach) -> Breach {
        Pool::explain(self, breach)
    }
}
