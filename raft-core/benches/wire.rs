//! Nanoseconds to encode and to decode a message: `cargo bench -p raft-core --bench wire`.

use bytes::Bytes;
use divan::{Bencher, black_box};
use raft_core::message::{Append, Envelope, Heartbeat, Message};
use raft_core::wire::{from_bytes, to_bytes};
use raft_core::*;

fn main() {
    divan::main();
}

const SAMPLES: [&str; 3] = ["heartbeat", "append 1x16", "append 64x256"];

fn sample(name: &str) -> Envelope {
    let member = |id| Member { id: NodeId(id), incarnation: Incarnation(0x1234_5678_9ABC_DEF0 + id) };
    let (term, round, commit) = (Term(3), Round(1_000), Index(70_000));
    let append = |entries: u64, bytes: usize| {
        let payload = Payload::Command(Bytes::from(vec![7; bytes]));
        let entry = |index| Entry { term, index: Index(70_000 + index), payload: payload.clone() };
        let previous = LogId { term, index: commit };
        Message::Append(Append { term, round, previous, entries: (1..=entries).map(entry).collect(), commit })
    };
    let message = match name {
        "heartbeat" => Message::Heartbeat(Heartbeat { term, round, commit }),
        "append 1x16" => append(1, 16),
        _ => append(64, 256),
    };
    Envelope {
        cluster: ClusterId(77),
        epoch: Epoch(0),
        from: member(1),
        from_boot: Boot(3),
        to: member(2),
        to_boot: Boot(0),
        message,
    }
}

#[divan::bench(args = SAMPLES)]
fn encode(bencher: Bencher<'_, '_>, name: &str) {
    let envelope = sample(name);
    bencher.bench_local(|| to_bytes(black_box(&envelope)));
}

#[divan::bench(args = SAMPLES)]
fn decode(bencher: Bencher<'_, '_>, name: &str) {
    let bytes = to_bytes(&sample(name));
    bencher.bench_local(|| from_bytes(black_box(&bytes)).expect("these are the bytes of a message"));
}
