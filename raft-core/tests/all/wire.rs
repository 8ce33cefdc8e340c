//! The bytes of the wire: what goes in comes out, and nothing else does.

mod allocation;
mod any;
mod canonical;
mod damage;
mod golden;
mod links;
mod parity;
mod pieces;
mod roundtrip;

use raft_core::message::Envelope;
use raft_core::wire::{Encoder, WireConfig};

/// The datagrams of one message from a fresh encoder.
fn datagrams(config: &WireConfig, envelope: &Envelope) -> Vec<Vec<u8>> {
    encode(&mut Encoder::new(config.clone()), envelope)
}

fn encode(encoder: &mut Encoder, envelope: &Envelope) -> Vec<Vec<u8>> {
    let mut sent = Vec::new();
    encoder.encode(envelope, &mut |datagram| sent.push(datagram.to_vec())).expect("it is small enough");
    sent
}

/// The smallest of everything, so that small messages are split.
fn smallest() -> WireConfig {
    WireConfig { datagram_bytes_max: 128, message_bytes_max: 64 << 10, joining_bytes_max: 64 << 10 }
}
