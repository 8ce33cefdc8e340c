//! A digest of the actions that a replica gives out.

use alloc::vec::Vec;

use serde::Serialize;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::encode;
use crate::journal::DiskOp;
use crate::replica::{ActionOf, Outcome, ReplicaAction, StateMachine};

/// The digest of all actions so far, in order.
#[derive(Clone, Debug, Default)]
pub(super) struct Outputs {
    /// What the actions since the last call of [`Outputs::digest`] are made of.
    bytes: Vec<u8>,
    digest: u64,
}

impl Outputs {
    pub(super) fn note<S: StateMachine>(&mut self, action: &ActionOf<S>) {
        match action {
            ReplicaAction::Send(envelope) => self.add(1, envelope),
            ReplicaAction::Disk(batch) => self.add_ops(2, &batch.ops),
            ReplicaAction::Receive(job) => self.add_ops(3, &job.ops),
            ReplicaAction::TakeSnapshot(job) => self.add(4, &job.last()),
            ReplicaAction::RestoreSnapshot(job) => self.add(5, &job.last),
            ReplicaAction::Load(job) => self.add(6, job.request()),
            ReplicaAction::Reply(ticket, outcome) => {
                self.add(7, ticket);
                self.add_outcome(outcome);
            }
            ReplicaAction::ChangeEnded(id, outcome) => self.add(8, &(id, outcome)),
            ReplicaAction::RoleChanged(change) => self.add(9, change),
        }
    }

    /// The digest through the last action.
    pub(super) fn digest(&mut self) -> u64 {
        if !self.bytes.is_empty() {
            self.digest = xxh3_64_with_seed(&self.bytes, self.digest);
            self.bytes.clear();
        }
        self.digest
    }

    fn add<T: Serialize>(&mut self, kind: u8, value: &T) {
        self.bytes.push(kind);
        encode::append(value, &mut self.bytes)
            .expect("a vector grows, and these types are sent or stored anyway");
    }

    /// The content of writes goes in as a digest of its own, which saves a copy.
    fn add_ops(&mut self, kind: u8, ops: &[DiskOp]) {
        self.add(kind, &(ops.len() as u64));
        for op in ops {
            if let DiskOp::Write { file, offset, bytes } = op {
                self.add(1, &(file, offset, xxh3_64(bytes)));
            } else {
                self.add(2, op);
            }
        }
    }

    /// Answers to queries are left out: a replay does not know the queries.
    fn add_outcome<R: Serialize, A>(&mut self, outcome: &Outcome<R, A>) {
        match outcome {
            Outcome::Done(response) => self.add(1, &postcard::to_allocvec(response).unwrap_or_default()),
            Outcome::Opened(session) => self.add(2, session),
            Outcome::Closed => self.bytes.push(3),
            Outcome::Answer(_, basis) => self.add(4, basis),
            Outcome::Lost => self.bytes.push(5),
            Outcome::Unknown => self.bytes.push(6),
            Outcome::Refused(_) => self.bytes.push(7),
            Outcome::Expired => self.bytes.push(8),
            Outcome::Reused => self.bytes.push(9),
            Outcome::ResponseLost(_) => self.bytes.push(10),
        }
    }
}
