//! The load: each group has one client at its leader, which keeps a fixed number of commands in flight.

use bytes::Bytes;
use raft_compare::tally::Command;

use crate::settings::NODES;

pub static PAYLOAD: Bytes = Bytes::from_static(&[0xa5; 256]);

/// The groups that a node leads.
pub fn led_by(node: usize, groups: usize) -> impl Iterator<Item = usize> {
    (node..groups).step_by(NODES)
}

/// The clients at one node.
pub struct Clients {
    /// The commands that each group's client has sent, and the replies that it has received.
    sent: Vec<u64>,
    pub replies: Vec<u64>,
    /// A client stops after it has sent this many commands.
    pub commands_max: u64,
    pub under_way: usize,
}

impl Clients {
    pub fn new(groups: usize) -> Clients {
        Clients { sent: vec![0; groups], replies: vec![0; groups], commands_max: 0, under_way: 0 }
    }

    pub fn begin(&mut self, group: usize) -> Command {
        self.under_way += 1;
        self.sent[group] += 1;
        Command { number: self.sent[group] - 1, payload: PAYLOAD.clone() }
    }

    /// Returns the client's next command.
    pub fn handle_reply(&mut self, group: usize, number: u64) -> Option<Command> {
        assert_eq!(number, self.replies[group], "replies come once each, in order");
        self.replies[group] += 1;
        self.under_way -= 1;
        (self.sent[group] < self.commands_max).then(|| self.begin(group))
    }
}
