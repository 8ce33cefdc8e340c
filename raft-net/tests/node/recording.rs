//! The flight recorder finds a state machine that is not deterministic, from the recording alone.
#![allow(clippy::disallowed_types, reason = "a test of what must not be done")]

use std::time::{Duration, SystemTime};

use raft_core::replica::StateMachine;
use raft_core::replica::recording::Ending;
use raft_core::snapshot::{Sink, Source, SourceError};
use raft_core::{Index, NodeId};
use raft_net::secure::{ClusterSecret, ClusterSecrets};
use raft_net::{Node, NodeConfig, RecordConfig, directory};
use raft_net_support::nodes::List;
use raft_sim::recording::{Replay, replay};

/// A list that adds the time of day if it is asked to: other members have another one.
#[derive(Clone, Debug, Default)]
struct Timed(List);

impl StateMachine for Timed {
    type Command = String;
    type Response = u64;
    type Query = ();
    type Answer = Vec<String>;
    type Image = Vec<String>;

    fn apply(&mut self, index: Index, command: String) -> u64 {
        let time = || format!("{:?}", SystemTime::now());
        self.0.apply(index, if command == "time" { time() } else { command })
    }

    fn query(&self, (): ()) -> Vec<String> {
        self.0.query(())
    }

    fn freeze(&self) -> Vec<String> {
        self.0.freeze()
    }

    fn write(image: &Vec<String>, out: &mut dyn Sink) {
        List::write(image, out);
    }

    fn restore(input: &mut dyn Source) -> Result<Timed, SourceError> {
        List::restore(input).map(Timed)
    }

    fn digest(&self) -> Option<u64> {
        Some(
            self.0
                .0
                .iter()
                .flat_map(|text| text.bytes())
                .fold(0, |sum: u64, byte| sum.wrapping_mul(31).wrapping_add(u64::from(byte))),
        )
    }
}

/// Runs a cluster of one with these commands, and replays its recording.
async fn replayed(commands: &[&str]) -> Replay {
    let root = tempfile::tempdir().unwrap();
    let (data, file, id) = (root.path().join("data"), root.path().join("recording"), NodeId(1));
    directory::initialise_set(&[(id, data.clone())]).unwrap();
    let secrets = ClusterSecrets::from(ClusterSecret::generate().unwrap());
    let address = raft_net_support::nodes::free_addresses(1)[0];
    let mut config = NodeConfig::new(data, id, address, secrets);
    config.record = Some(RecordConfig {
        file: file.clone(),
        bytes_max: 8 << 20,
        program: String::from("node_recording"),
        version: String::from("1"),
    });
    let node = Node::start(config, Timed::default()).await.unwrap();
    for command in commands {
        while node.propose((*command).to_owned()).await.is_err() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
    // A checkpoint is taken every second, if anything happens.
    tokio::time::sleep(Duration::from_millis(1_100)).await;
    node.propose(String::from("last")).await.unwrap();
    node.shutdown().await;
    replay::<Timed>(&std::fs::read(&file).unwrap(), None).unwrap()
}

#[tokio::test]
async fn a_state_machine_that_looks_at_a_clock_is_found() {
    let replay = replayed(&["one", "two", "time", "three"]).await;
    let failure = replay.failure.expect("it is not deterministic");
    assert_eq!((failure.kind.exit_code(), failure.oracle.as_str()), (6, "checkpoint"), "{failure:?}");
}

#[tokio::test]
async fn the_same_machine_without_that_command_runs_again() {
    let replay = replayed(&["one", "two", "three"]).await;
    assert_eq!(replay.failure, None);
    assert!(replay.checkpoints > 0 && replay.is_checked && replay.ending == Some(Ending::Whole), "{replay}");
}
