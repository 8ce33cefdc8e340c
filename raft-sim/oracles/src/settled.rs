//! The rule `settled`: a linearizable read settles the commands of its node whose outcome was unknown when it began. If none of the
//! state machines has applied such a command when the read is answered, none ever does.
//!
//! Requests are named by numbers that the simulation chooses.

use std::collections::BTreeMap;

/// Follows the commands and reads of one group.
#[derive(Default)]
pub struct Settled {
    /// The commands that no state machine has applied.
    commands: BTreeMap<u64, Command>,
    /// The node of each open read, and the value of `clock` when the read began.
    reads: BTreeMap<u64, (usize, u64)>,
    /// Counts the commands that have ended with an unknown outcome.
    clock: u64,
}

struct Command {
    node: usize,
    /// The value of `clock` when its outcome became unknown.
    unknown_since: Option<u64>,
    is_settled: bool,
}

impl Settled {
    /// A client sends a command, and sends it to no other node.
    pub fn command(&mut self, request: u64, node: usize) {
        self.commands.insert(request, Command { node, unknown_since: None, is_settled: false });
    }

    /// A client begins a linearizable read.
    pub fn read(&mut self, request: u64, node: usize) {
        self.reads.insert(request, (node, self.clock));
    }

    /// A request has succeeded.
    pub fn answered(&mut self, request: u64) {
        let Some((node, began)) = self.reads.remove(&request) else { return };
        for command in self.commands.values_mut().filter(|command| command.node == node) {
            command.is_settled |= command.unknown_since.is_some_and(|since| since < began);
        }
    }

    /// A request was refused.
    pub fn refused(&mut self, request: u64) {
        self.reads.remove(&request);
        self.commands.remove(&request);
    }

    /// A request has ended with an unknown outcome, or its node has crashed.
    pub fn unknown(&mut self, request: u64) {
        self.reads.remove(&request);
        if let Some(command) = self.commands.get_mut(&request) {
            command.unknown_since = Some(self.clock);
            self.clock += 1;
        }
    }

    /// A state machine applies a command.
    ///
    /// # Errors
    /// Returns a description if that breaks the rule.
    pub fn applied(&mut self, request: u64) -> Result<(), String> {
        match self.commands.remove(&request) {
            Some(Command { node, is_settled: true, .. }) => Err(format!(
                "applies a command whose outcome was unknown, although a later read at n{} has not seen it",
                node + 1
            )),
            Some(_) | None => Ok(()),
        }
    }
}
