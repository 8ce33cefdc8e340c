//! Records the messages of a traced run, and what changes in its replicas. Nothing here changes the run.

use std::collections::BTreeMap;

use raft_core::wire::to_bytes;
use raft_groups::Tapped;
use raft_sim_world::trace::{Arrival, Facts, REPLICA_ENDS, Trace, What};

use super::Cluster;

#[derive(Default)]
pub(super) struct Watch {
    /// By group: what was last seen of each replica.
    seen: BTreeMap<usize, Trace>,
    /// By the bytes of a message: the number under which it was last sent.
    numbers: BTreeMap<Vec<u8>, u32>,
}

impl Cluster<'_> {
    pub(super) fn record_tapped(&mut self, node: usize, tapped: &Tapped) {
        match tapped {
            Tapped::Started(start) => {
                let group = self.judge.numbers[&start.identity.cluster];
                self.watch.seen.entry(group).or_insert_with(|| Trace::new(true)).forget(node);
                if let Some(raft) = self.raft(node, group) {
                    let (boot, term, last) = (raft.boot().0, raft.term().0, raft.status().last.index.0);
                    self.env.record(group, node, || What::Recovered { boot, term, last });
                }
                self.record_changes(node, group);
            }
            Tapped::Ended(id) => {
                let what = || What::Note { about: REPLICA_ENDS, detail: String::new() };
                self.env.record(self.judge.numbers[id], node, what);
            }
            Tapped::Sent(envelope) => {
                let group = self.judge.numbers[&envelope.cluster];
                self.record_changes(node, group);
                let (message, facts) =
                    (self.env.world.log.trace.next_message(), Facts::of(&envelope.message));
                self.watch.numbers.insert(to_bytes(envelope), message);
                self.env.record(group, node, || What::Sent { message, to: envelope.to.id.0 as u8, facts });
            }
            Tapped::Delivered(envelope) => {
                let (group, from) = (self.judge.numbers[&envelope.cluster], envelope.from.id.0 as u8);
                if let Some(message) = self.watch.numbers.get(&to_bytes(envelope)).copied() {
                    self.env.record(group, node, || What::Received { message, from, how: Arrival::OnTime });
                }
                self.record_changes(node, group);
            }
        }
    }

    /// Records what has changed in a replica since the last look.
    pub(super) fn record_changes(&mut self, node: usize, group: usize) {
        let process = self.machines[node].process.as_ref().filter(|_| self.env.is_tracing());
        let replica = process.and_then(|process| process.groups.replica(self.judge.groups[group].id).ok());
        let Some((replica, seen)) = replica.zip(self.watch.seen.get_mut(&group)) else { return };
        let changes = seen.changes(node, replica.raft());
        changes.into_iter().for_each(|change| self.env.record(group, node, || change));
    }
}
