//! How long the user's commands and states are. A short rehearsal without a cluster tells.

use raft_check::{Outcome, ProcessId, Stamp};
use raft_core::Index;
use raft_core::replica::Now;
use raft_sim_world::draw::Draw;
use raft_sim_world::machine::Machine;
use raft_sim_world::workload::{Answer, Ask};
use serde::Serialize;

use super::clients::{Clients, Operation};
use super::watched::snapshot_of;

/// The operations of the rehearsal.
const OPERATIONS: u64 = 200;
/// A run has about so many times as many commands.
const LONGER: u64 = 8;

/// The length of the longest command or response, and that of the state at the end of a run. So many clients take turns.
pub(super) fn rehearse<S: Machine, C: Clients<S>>(mut machine: S, mut clients: C, count: u32) -> (u64, u64) {
    let mut draw = Draw::new(0, "rehearsal", 0);
    let before = snapshot_of(&machine).len() as u64;
    let mut longest = 0;
    for number in 1..=OPERATIONS {
        let client = (number - 1) as u32 % count.max(1);
        let ask = clients.next(&mut draw, client);
        let answer = match &ask {
            Ask::Command(command) => {
                if let Some(time) = machine.time() {
                    machine.advance(Now::new(Index(number), time));
                }
                let response = machine.apply(Index(number), command.clone());
                longest = longest.max(length(command)).max(length(&response));
                Answer::Response(response)
            }
            Ask::Query(query) => Answer::Answer(machine.query(query.clone())),
        };
        let (call, at) = (Stamp::at(2 * number), Stamp::at(2 * number + 1));
        let outcome = Outcome::Ok { answer, at };
        clients.ended(
            client,
            &Operation::<S> { process: ProcessId(client.into()), operation: ask, call, outcome },
        );
    }
    let after = snapshot_of(&machine).len() as u64;
    (longest, before + LONGER * after.saturating_sub(before))
}

pub(super) fn length(value: &impl Serialize) -> u64 {
    postcard::to_extend(value, Vec::new()).map_or(0, |bytes| bytes.len() as u64)
}
