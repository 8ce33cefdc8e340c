//! A user's state machine that has the commands and the snapshots of raft-kv, which wrote the directories.

use std::collections::BTreeMap;

use raft_core::Index;
use raft_core::replica::StateMachine;
use raft_core::snapshot::{Sink, Source, SourceError, read_value, write_value};
use serde::{Deserialize, Serialize};

pub(super) type Keys = BTreeMap<String, Held>;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Held {
    value: String,
    version: u64,
}

/// The directories have no other condition.
#[derive(Clone, Serialize, Deserialize)]
pub(super) enum Condition {
    Always,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) enum Command {
    Set { key: String, value: String, condition: Condition },
    Delete { key: String, condition: Condition },
    CompareAndSet { key: String, expected: Option<String>, new: String },
    Increment { key: String, by: i64 },
}

#[derive(Default)]
pub(super) struct Store(Keys);

impl StateMachine for Store {
    type Command = Command;
    type Response = ();
    type Query = ();
    type Answer = Keys;
    type Image = Keys;

    fn apply(&mut self, index: Index, command: Command) {
        let value_of = |key: &String| self.0.get(key).map(|held| held.value.clone());
        let (key, value) = match command {
            Command::Set { key, value, .. } => (key, value),
            Command::Delete { key, .. } => return drop(self.0.remove(&key)),
            Command::CompareAndSet { key, expected, new } if value_of(&key) == expected => (key, new),
            Command::CompareAndSet { .. } => return,
            Command::Increment { key, by } => {
                let sum = value_of(&key).map_or(0, |value| value.parse::<i64>().unwrap()) + by;
                (key, sum.to_string())
            }
        };
        self.0.insert(key, Held { value, version: index.0 });
    }

    fn query(&self, (): ()) -> Keys {
        self.0.clone()
    }

    fn freeze(&self) -> Keys {
        self.0.clone()
    }

    fn write(image: &Keys, out: &mut dyn Sink) {
        write_value(image, out);
    }

    fn restore(input: &mut dyn Source) -> Result<Store, SourceError> {
        read_value(input).map(Store)
    }
}
