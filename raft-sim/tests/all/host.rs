//! The simulated host calls what a real one calls: a verb of the replica that only raft-net uses was never attacked.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// What raft-net calls and the simulated host need not, with the reason.
const EXCEPTIONS: [&str; 8] = [
    // Only the service of raft-node gives up on a call. The simulations of the whole node and of multi-Raft run that service.
    "abandon",
    // Every simulated state machine has a digest, so no output is hashed on another thread. The tests of raft-net cover that.
    "handle_hashed",
    // Ends the recording of a replica, and tells the replica nothing.
    "end",
    // The state machine has panicked, which fails a run; or its store fails in a stale query, which no client here sends.
    "handle_applier_failed",
    // Only raft-node knows who reaches whom, and whose disks are low. The simulation of the whole node makes both calls.
    "handle_outreached",
    "handle_voters_low",
    // The state machine's `write` gives different bytes for one image: no state machine here does.
    "handle_snapshot_failed",
    // For the pipelined writes of raft-kv. It is `propose` without the wait in the queue.
    "propose_at_once",
];

/// All source text below a folder.
fn source(folder: &Path) -> String {
    let mut text = String::new();
    for entry in fs::read_dir(folder).expect("the folder is part of the source") {
        let path = entry.expect("the folder can be read").path();
        if path.is_dir() {
            text += &source(&path);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            text += &fs::read_to_string(&path).expect("the source can be read");
        }
    }
    text
}

/// The public methods of the replica that change it.
fn verbs(text: &str) -> BTreeSet<&str> {
    let public = text.split("pub fn ").skip(1);
    let named = public.filter_map(|rest| {
        let (name, arguments) = rest.split_once('(')?;
        arguments.trim_start().starts_with("&mut self").then_some(name)
    });
    named.collect()
}

#[test]
fn every_verb_of_the_replica_that_raft_net_calls_is_called_here() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut replica = source(&root.join("raft-core/src/replica"));
    replica += &fs::read_to_string(root.join("raft-core/src/replica.rs")).expect("the source can be read");
    let (net, sim) = (
        source(&root.join("raft-net/src/event_loop")) + &source(&root.join("raft-core/node/src")),
        source(&root.join("raft-sim/world/src/replicas")),
    );
    // The erased replica reads the snapshot and hands it over in one call.
    let sim = sim.replace("replica.restore(", "replica.handle_restored(");
    // It also keeps the work and its result.
    let sim = sim
        .replace("replica.begin_work(", "replica.poll_work(")
        .replace("replica.end_work(", "replica.handle_worked(");
    // raft-net hides the types of its state machine, and its command is encoded on the way to the same call.
    let net = net.replace("replica.propose_any(", "replica.propose(").replace("replica_mut().", "replica.");
    let calls = |text: &str, verb: &str| text.contains(&format!("replica.{verb}("));
    let verbs = verbs(&replica);
    let called: Vec<&str> = verbs.into_iter().filter(|verb| calls(&net, verb)).collect();
    for expected in ["handle_message", "tick", "handle_batch_done", "seal", "poll_action", "propose"] {
        assert!(called.contains(&expected), "raft-net calls {called:?}");
    }
    for verb in &called {
        let is_excused = EXCEPTIONS.contains(verb);
        assert!(calls(&sim, verb) != is_excused, "{verb}: called by raft-net; an exception: {is_excused}");
    }
}
