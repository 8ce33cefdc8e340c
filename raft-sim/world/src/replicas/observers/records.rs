//! Records what happens, if the run is recorded; and adds to the fingerprint what the nodes have decided.

use raft_core::journal::RecoveryReport;
use raft_core::message::Envelope;
use raft_core::wire::to_bytes;
use raft_core::{MemberSet, Refused, RoleName};
use xxhash_rust::xxh3::xxh3_64;

use super::Audit;
use crate::counts;
use crate::disk_ops;
use crate::env::network::NO_MESSAGE;
use crate::env::number;
use crate::rules::fact::{Fact, Order};
use crate::store::Mishap;
use crate::trace::{Facts, What};

impl Audit<'_, '_> {
    #[inline(always)]
    pub(super) fn record(&mut self, fact: Fact<'_>) {
        match fact {
            Fact::Applied { applied, .. } => self.env.fingerprint.add(applied.command ^ applied.index.0),
            Fact::Recovered { restored, .. } => self.env.fingerprint.add(restored.boot().0),
            Fact::Restored { node, .. } => self.env.fingerprint.add(self.applied(node)),
            Fact::RoleAnnounced { change, .. } => {
                let role = match change.role {
                    RoleName::Leader => 2,
                    RoleName::Candidate | RoleName::PreCandidate => 1,
                    RoleName::Follower => 0,
                };
                self.env.fingerprint.add(change.term.0 << 2 ^ role);
            }
            _ => {}
        }
        if self.env.trace.is_on() {
            self.add_to_trace(fact);
        }
    }

    fn applied(&self, node: usize) -> u64 {
        self.cluster.nodes[node].running().map_or(0, |running| running.replica.applied().0)
    }

    #[cold]
    #[inline(never)]
    fn add_to_trace(&mut self, fact: Fact<'_>) {
        let env = &mut *self.env;
        let what = match fact {
            Fact::Acts { node } => return self.record_changes(node),
            Fact::Leaves { node, to, number, envelope } => {
                return self.record_sent(node, to, number, envelope);
            }
            Fact::Lost { node, number, why } => return env.record_lost(node, number, why),
            Fact::Dropped { packet, why, .. } => return env.record_fate(packet, why),
            Fact::Decoded { packet, is_corrupted, error: Some(_), .. } => {
                let why = if is_corrupted { counts::CORRUPT_DATAGRAMS } else { counts::OTHER_VIOLATIONS };
                return env.record_fate(packet, why);
            }
            Fact::Joined { packet, envelope, .. } => {
                let message = self.cluster.carried.get(&xxh3_64(&to_bytes(envelope)));
                return env.network.name_message(packet, message.copied().unwrap_or(NO_MESSAGE));
            }
            Fact::Received { node, packet, .. } => return env.record_received(node, packet),
            Fact::Performed { node, op, has_failed, .. } => {
                return disk_ops::record(env, node, op, has_failed);
            }
            Fact::Applied { applied, .. } => {
                What::Applied { index: applied.index.0, command: format!("{:016x}", applied.command) }
            }
            Fact::Repairs { report: RecoveryReport { torn, damaged_at, .. }, .. } => {
                let damaged = damaged_at.as_ref().map(|(file, offset)| format!("{file} at byte {offset}"));
                What::Started { torn: *torn, damaged }
            }
            Fact::Recovered { restored, .. } => What::Recovered {
                boot: restored.boot().0,
                term: restored.hard_state().term.0,
                last: restored.last().index.0,
            },
            _ => {
                let Some((about, detail)) = self.words(fact) else { return };
                What::Note { about, detail }
            }
        };
        self.env.add_record(fact.node(), what);
    }

    /// A fact that has no record of its own.
    fn words(&self, fact: Fact<'_>) -> Option<(&'static str, String)> {
        Some(match fact {
            Fact::Unreadable { .. } => ("unreadable", String::new()),
            Fact::Stops { reason, .. } => ("stopped", reason.to_string()),
            Fact::FellQuiet { .. } => ("quiet", String::new()),
            Fact::Woke { .. } => ("woken", String::new()),
            Fact::Link { peer, is_up, .. } => {
                ("link", format!("to {peer} is {}", if is_up { "up" } else { "given up" }))
            }
            Fact::Restored { node, .. } => ("restored", raft_core::Index(self.applied(node)).to_string()),
            Fact::Diverged { .. } => ("diverged", String::new()),
            Fact::StateLost { refusal, .. } => ("state damaged, and a snapshot wanted", decided(refusal)),
            Fact::Opened { index, .. } => ("store", format!("opens at {index}")),
            Fact::StoreStruck { mishap, .. } => {
                let what = match mishap {
                    Mishap::Crash => "the process ends in an operation",
                    Mishap::Error => "an operation has failed",
                    Mishap::Full => "the disk is full",
                };
                ("store", what.to_owned())
            }
            Fact::StoreTorn { lost, torn, .. } => {
                ("store", format!("{lost} sectors are lost, and {torn} torn"))
            }
            Fact::StoreLost { .. } => ("store", "it is lost".to_owned()),
            Fact::Ordered { order, refusal, .. } => words_of_order(order, &decided(refusal)),
            Fact::ChangeEnded { outcome, .. } => ("change ended", outcome.to_string()),
            Fact::VersionInstalled { version, .. } => ("version", format!("knows {version} now")),
            Fact::FoundDamage { damaged, .. } => ("scrubbed", damaged.to_string()),
            Fact::Damaged { how, .. } => ("rot", how.to_owned()),
            Fact::Replaced { node } => ("wipe", format!("is {} now", self.cluster.members[node])),
            Fact::SnapshotBegun { last, .. } => ("snapshot", format!("of {last}")),
            Fact::SnapshotPutOff { bytes, .. } => ("snapshot put off", format!("no room for {bytes} bytes")),
            _ => return None,
        })
    }

    /// Records what has changed in a replica.
    fn record_changes(&mut self, node: usize) {
        let Some(running) = self.cluster.nodes[node].running() else { return };
        for change in self.env.trace.changes(node, running.replica.raft()) {
            self.env.add_record(Some(node), change);
        }
    }

    fn record_sent(&mut self, node: usize, to: usize, message: u32, envelope: &Envelope) {
        if self.env.setup.has_links() {
            self.cluster.carried.insert(xxh3_64(&to_bytes(envelope)), message);
        }
        self.env.record(Some(node), || What::Sent {
            message,
            to: number(to),
            facts: Facts::of(&envelope.message),
        });
    }

    /// Records a message to which an oracle objects: it never leaves.
    pub(super) fn record_objection(&mut self, node: usize, envelope: &Envelope) {
        if let Some(to) = self.cluster.members.iter().position(|member| member.id == envelope.to.id) {
            let number = self.env.trace.next_message();
            self.record(Fact::Leaves { node, to, number, envelope });
        }
    }
}

fn words_of_order(order: Order<'_>, decided: &str) -> (&'static str, String) {
    let names = |set: &MemberSet| set.iter().map(|member| member.to_string()).collect::<Vec<_>>().join(" ");
    match order {
        Order::Transfer(None) => ("transfer", format!("to the best successor: {decided}")),
        Order::Transfer(Some(to)) => ("transfer", format!("to {to}: {decided}")),
        Order::StepDown => ("step down", decided.to_owned()),
        Order::Members(target) => {
            let (voters, learners) = (names(&target.voters), names(&target.learners));
            ("change of members", format!("voters {voters}, learners {learners}: {decided}"))
        }
        Order::Level(to) => ("feature level", format!("to {to}: {decided}")),
        Order::Cancel => ("cancel the change", decided.to_owned()),
    }
}

/// Whether a node accepted what it was asked for, in words.
fn decided(refusal: Option<&Refused>) -> String {
    refusal.map_or_else(|| "accepted".to_owned(), |why| format!("refused: {why}"))
}
