//! The bytes of version 2. Once it is released they never change: a changed line here is another version.

use raft_core::message::{Envelope, Message};

use super::{any, datagram, decode};

const GOLDEN: &str = include_str!("snapshots/all__wire__golden__datagrams_of_version_2.snap");

#[test]
fn every_kind_of_message_is_among_the_samples() {
    // A new kind breaks this match, and then belongs into `one_of_each`.
    let number = |message: &Message| match message {
        Message::PreVote(_) => 0,
        Message::PreVoteAnswer(_) => 1,
        Message::RequestVote(_) => 2,
        Message::VoteAnswer(_) => 3,
        Message::Append(_) => 4,
        Message::AppendAcknowledgement(_) => 5,
        Message::AppendRejection(_) => 6,
        Message::Heartbeat(_) => 7,
        Message::HeartbeatAnswer(_) => 8,
        Message::StaleTerm(_) => 9,
        Message::ReadIndex(_) => 10,
        Message::ReadIndexAnswer(_) => 11,
        Message::Abstention(_) => 12,
        Message::AbstentionAnswer(_) => 13,
        Message::Forward(_) => 14,
        Message::ForwardAnswer(_) => 15,
        Message::SnapshotChunk(_) => 16,
        Message::SnapshotChunkAnswer(_) => 17,
        Message::TimeoutNow(_) => 18,
        Message::NotMember(_) => 19,
        Message::FitnessReport(_) => 20,
        Message::Recall(_) => 21,
        Message::RecallAnswer(_) => 22,
        Message::StateDigest(_) => 23,
        Message::SnapshotRequest(_) => 24,
        Message::Quiesce(_) => 25,
        Message::Wake(_) => 26,
        Message::DigestRequest(_) => 27,
    };
    let kinds: std::collections::BTreeSet<u32> =
        any::one_of_each().iter().map(|envelope| number(&envelope.message)).collect();
    assert_eq!(kinds, (0..28).collect());
}

#[test]
fn datagrams_of_version_2() {
    let line =
        |envelope: &Envelope| format!("{}: {}", envelope.message.name(), hex::encode(datagram(envelope)));
    let lines: Vec<String> = any::one_of_each().iter().map(line).collect();
    insta::assert_snapshot!(lines.join("\n"));
}

#[test]
fn golden_datagrams_are_understood() {
    let golden = GOLDEN.lines().filter_map(|line| line.split_once(": ").map(|(_, hex)| hex));
    let golden = golden.filter(|hex| hex.starts_with("0200"));
    let read: Vec<Envelope> =
        golden.filter_map(|text| decode(&hex::decode(text).unwrap()).unwrap()).collect();
    assert_eq!(read, any::one_of_each());
}
