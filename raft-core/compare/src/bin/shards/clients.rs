//! The load: each group has one client at its leader, with one command under way.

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
    /// For each group.
    pub replies: Vec<u64>,
    /// A client with so many replies stops.
    pub replies_max: u64,
    pub under_way: usize,
}

impl Clients {
    pub fn new(groups: usize) -> Clients {
        Clients { replies: vec![0; groups], replies_max: 0, under_way: 0 }
    }

    pub fn begin(&mut self, group: usize) -> Command {
        self.under_way += 1;
        Command { number: self.replies[group], payload: PAYLOAD.clone() }
    }

    /// Returns the client's next command.
    pub fn handle_reply(&mut self, group: usize, number: u64) -> Option<Command> {
        assert_eq!(number, self.replies[group], "replies come once each, in order");
        self.replies[group] += 1;
        self.under_way -= 1;
        (self.replies[group] < self.replies_max).then(|| self.begin(group))
    }
}
