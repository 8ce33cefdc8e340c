//! The state that both sides replicate. It checks that no command is missing, doubled or out of order.

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command {
    /// How many commands were proposed before this one.
    pub number: u64,
    pub payload: Bytes,
}

/// What has been applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    pub commands: u64,
    pub bytes: u64,
}

impl Tally {
    /// The state after so many commands with this payload.
    pub fn after(commands: u64, payload: &Bytes) -> Tally {
        Tally { commands, bytes: commands * payload.len() as u64 }
    }

    /// Applies a command. The response is its number.
    pub fn add(&mut self, command: &Command) -> u64 {
        assert_eq!(command.number, self.commands, "commands are applied once each, in order");
        self.commands += 1;
        self.bytes += command.payload.len() as u64;
        command.number
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "command {}", self.number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "in order")]
    fn a_skipped_command_ends_the_run() {
        Tally::default().add(&Command { number: 1, payload: Bytes::new() });
    }
}
