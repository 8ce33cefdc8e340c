//! The key-value store and its clients in a walk.

use std::any::Any;

use raft_core::replica::erased::{AnyCommand, AnyMachine, AnyQuery};
use raft_node::ClientId;
use raft_sim_oracles::failure::Failure;
use raft_sim_oracles::sorted::Map;

use super::Kv;
use super::clients::{KvWorkload, words};
use crate::draw::Draw;
use crate::workload::{Answer, Ask, AskOf, At};
use crate::world::{Answered, Application, Failed, Wish};

/// The clients contend for at most this many keys at a time.
const HOT_KEYS_MAX: u64 = 6;

/// A fixed number of clients, each with at most one open operation. More of them would make the history too hard to check.
pub(crate) struct KvApplication {
    workload: KvWorkload,
    /// The clients without an open operation, each with its process in the history.
    idle: Vec<(u32, u64)>,
    processes: u64,
    /// By operation: its client, the client's process, and what it asks.
    open: Map<u64, (u32, u64, AskOf<Kv>)>,
    /// Once the faults are over: the final operations that are still to be sent, the last one first.
    closing: Option<Vec<AskOf<Kv>>>,
}

impl KvApplication {
    pub(crate) fn new(seed: u64, clients: u32) -> KvApplication {
        let d = &mut Draw::new(seed, "load", 0);
        KvApplication {
            workload: KvWorkload::new(d.between(1, HOT_KEYS_MAX) as u32, draw_weights(d)),
            idle: (0..clients).map(|client| (client, client.into())).collect(),
            processes: clients.into(),
            open: Map::new(),
            closing: None,
        }
    }

    fn operation(&self, id: u64) -> &(u32, u64, AskOf<Kv>) {
        self.open.get(&id).expect("a walk names only open operations")
    }
}

/// The weights of the kinds of operation. The clients always write and read, because otherwise the history proves nothing.
fn draw_weights(d: &mut Draw<'_>) -> [u32; 5] {
    [5, 0, 0, 0, 10].map(|least| least + if d.below(4) == 0 { 0 } else { d.between(1, 100) as u32 })
}

/// No two calls or returns of a walk share a moment, so the time orders them.
fn at(time: u64) -> At {
    At { time, sequence: time }
}

impl Application for KvApplication {
    fn state_machine(&self, _: usize) -> AnyMachine {
        AnyMachine::new(Kv::default())
    }

    fn has_store(&self) -> bool {
        false
    }

    fn begin(&mut self, draw: &mut Draw<'_>, now: u64, id: u64, wish: Wish) -> Option<raft_node::Ask> {
        if self.idle.is_empty() {
            return None;
        }
        let ask = match &mut self.closing {
            Some(left) => left.pop()?,
            None => self.workload.ask(draw, wish),
        };
        let (client, process) = self.idle.swap_remove(draw.below(self.idle.len() as u64) as usize);
        self.workload.invoked(process, &ask, at(now));
        self.open.insert(id, (client, process, ask.clone()));
        Some(match ask {
            Ask::Command(command) => {
                raft_node::Ask::Command(ClientId(client.into()), AnyCommand::new::<Kv>(command))
            }
            Ask::Query(query) => raft_node::Ask::Query(AnyQuery::new::<Kv>(query)),
        })
    }

    fn describe(&self, id: u64) -> (u32, String) {
        let (client, _, ask) = self.operation(id);
        (*client, words(ask, None).1)
    }

    fn key(&self, id: u64) -> Option<String> {
        words(&self.operation(id).2, None).0
    }

    fn end(&mut self, now: u64, id: u64, result: Result<Answered, Failed>, is_traced: bool) -> String {
        let (client, mut process, ask) = self.open.remove(&id).expect("each operation ends once");
        let answer = result.map(Answer::opened);
        match (&answer, &ask) {
            (Ok(answer), _) => self.workload.answered(id, answer, at(now)),
            (Err(Failed::Refused), _) | (Err(Failed::Unknown), Ask::Query(_)) => self.workload.failed(id),
            (Err(Failed::Unknown), Ask::Command(_)) => {
                self.workload.unknown(id);
                (process, self.processes) = (self.processes, self.processes + 1);
            }
        }
        self.idle.push((client, process));
        let text = if is_traced { words(&ask, answer.as_ref().ok()).1 } else { String::new() };
        if let (Some(left), Err(_), Ask::Query(_)) = (&mut self.closing, &answer, &ask) {
            left.push(ask);
        }
        text
    }

    /// The nodes compare the digests of their states themselves.
    fn worked(&mut self, _: usize, _: &mut dyn Any) -> Result<(), Failure> {
        Ok(())
    }

    fn begin_closing(&mut self) {
        let mut all: Vec<_> = (0..).map_while(|step| self.workload.closing(0, 1, step)).collect();
        all.reverse();
        self.closing = Some(all);
    }

    fn is_closed(&self) -> bool {
        self.closing.as_ref().is_some_and(Vec::is_empty) && self.open.is_empty()
    }

    fn history(&self) -> Option<String> {
        Some(self.workload.history())
    }

    fn verdict(&self) -> Result<(), Failure> {
        self.workload.verdict()
    }
}
