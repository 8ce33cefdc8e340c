//! Records what happens, if the run is recorded. Nothing here changes the run.

use std::fmt::Display;

use raft_core::Configuration;
use raft_core::message::{Envelope, Message};

use super::{Hooks, Host};
use crate::env::number;
use crate::trace::{Facts, What};

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// Records what has changed in a replica.
    pub(super) fn record_changes(&mut self, node: usize) {
        if !self.env.trace.is_on() {
            return;
        }
        let Some(running) = self.cluster.nodes[node].running() else { return };
        for change in self.env.trace.changes(node, running.replica.raft()) {
            self.env.add_record(Some(node), change);
        }
    }

    /// Records that a node sends a message. Returns the number of the message.
    pub(super) fn record_sent(&mut self, node: usize, to: usize, message: &Message) -> u32 {
        let number_of_it = self.env.trace.next_message();
        self.env.record(Some(node), || What::Sent {
            message: number_of_it,
            to: number(to),
            facts: Facts::of(message),
        });
        number_of_it
    }

    /// Records a message to which an oracle objects: it never leaves.
    pub(super) fn record_objection(&mut self, node: usize, envelope: &Envelope, is_refused: bool) {
        let to = self.cluster.members.iter().position(|member| member.id == envelope.to.id);
        if let Some(to) = to.filter(|_| is_refused) {
            self.record_sent(node, to, &envelope.message);
        }
    }

    /// Records the newest configuration in a node's log.
    pub(super) fn record_members(&mut self, node: usize) {
        if !self.env.trace.is_on() {
            return;
        }
        let members = &self.cluster.members;
        let (index, Configuration { voters, outgoing, learners, .. }) = &self.cluster.roll.latest[node];
        let numbers = |set: &raft_core::MemberSet| {
            let place = |member| members.iter().position(|present| *present == member);
            set.iter().filter_map(place).map(number).collect()
        };
        let what = What::Members {
            index: index.0,
            voters: numbers(voters),
            outgoing: numbers(outgoing),
            learners: numbers(learners),
        };
        self.env.add_record(Some(node), what);
    }
}

/// Whether a node accepted what it was asked for, in words.
pub(in crate::replicas) fn decided<T, E: Display>(answer: &Result<T, E>) -> String {
    match answer {
        Ok(_) => "accepted".to_owned(),
        Err(why) => format!("refused: {why}"),
    }
}
