//! Computes the digest of a state. A state machine without a digest of its own is compared by the output of its `write`.
//!
//! That output may list a hash map in any order, so its hash ignores all order. Another version of the program may write the same state
//! differently, so the [method](StateDigest::method) of such a digest identifies the program, and only equal methods are compared.

use alloc::boxed::Box;
use core::fmt;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::message::StateDigest;
use crate::replica::store::StoreError;
use crate::replica::work::Done;
use crate::replica::{Applier, StateMachine, Worked};
use crate::snapshot::{OutputHash, Sink};

/// How a state is compared. It is no part of the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// By a digest that the state computes.
    Digest {
        /// See [`StateDigest::state`].
        hash: u64,
        /// See [`StateDigest::method`].
        method: u64,
        /// How many bytes were hashed, or 0 if that is not known.
        bytes: u64,
    },
    /// By the output of `write` in the state machine with this type name.
    Output(&'static str),
}

impl Comparison {
    /// By the result of [`StateMachine::digest`].
    #[must_use]
    pub fn by(hash: u64) -> Comparison {
        Comparison::Digest { hash, method: 0, bytes: 0 }
    }
}

/// A digest, and how many bytes were hashed for it. It is no part of the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Measured {
    pub(in crate::replica) digest: StateDigest,
    pub(in crate::replica) bytes: u64,
}

/// Hashes a frozen state, on any thread. It is no part of the API.
#[derive(Clone)]
#[must_use]
pub struct HashJob<I> {
    /// All but the hash of the state.
    pub(in crate::replica) digest: StateDigest,
    pub(in crate::replica) image: I,
    pub(in crate::replica) write: fn(&I, &mut dyn Sink) -> Result<(), StoreError>,
}

impl<I> HashJob<I> {
    /// Does the work. Pass the result to [`Replica::handle_hashed`](crate::replica::Replica::handle_hashed).
    #[must_use]
    pub fn run(self) -> Measured {
        let mut output = OutputHash::default();
        if (self.write)(&self.image, &mut output).is_err() {
            return self.skip();
        }
        Measured { digest: StateDigest { state: output.finish(), ..self.digest }, bytes: output.bytes }
    }

    /// The result for a state that can't be written. Only its sessions are compared, and the next snapshot reports the failure.
    #[must_use]
    pub fn skip(&self) -> Measured {
        Measured { digest: StateDigest { method: !self.digest.method, ..self.digest }, bytes: 0 }
    }
}

impl<I> fmt::Debug for HashJob<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "hash the state at {}", self.digest.last)
    }
}

/// A digest, or the job that computes it.
#[derive(Clone)]
pub(in crate::replica) enum Taking<I> {
    Ready(Measured),
    Job(Box<HashJob<I>>),
}

impl<I> Taking<I> {
    pub(in crate::replica) fn finish(self) -> Measured {
        match self {
            Taking::Ready(measured) => measured,
            Taking::Job(job) => job.run(),
        }
    }
}

impl<S: StateMachine> Applier<S> {
    /// Begins the digest of the present state. Without a `build`, the state is never written for this.
    pub(in crate::replica) fn begin_digest(
        &mut self,
        build: Option<u64>,
    ) -> Result<Taking<S::Image>, StoreError> {
        let (last, sessions) = (self.last, self.sessions.digest());
        Ok(match self.state.comparison() {
            Comparison::Digest { hash, method, bytes } => {
                Taking::Ready(Measured { digest: StateDigest { last, state: hash, sessions, method }, bytes })
            }
            Comparison::Output(machine) => {
                let method = xxh3_64_with_seed(machine.as_bytes(), build.unwrap_or(u64::MAX));
                let digest = StateDigest { last, state: 0, sessions, method };
                if build.is_none() {
                    return Ok(Taking::Ready(Measured { digest, bytes: 0 }));
                }
                Taking::Job(Box::new(HashJob { digest, image: self.freeze()?, write: S::try_write }))
            }
        })
    }
}

#[doc(hidden)]
impl<S: StateMachine> Worked<S> {
    /// The job that a host must run after [`hash_elsewhere`](crate::replica::Replica::hash_elsewhere), if this work has left one.
    pub fn take_hash_job(&mut self) -> Option<Box<HashJob<S::Image>>> {
        if let Done::Hashing(job) = &mut self.done { job.take() } else { None }
    }
}
