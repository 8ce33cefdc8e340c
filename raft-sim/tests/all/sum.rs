//! A state machine that adds numbers, with a flaw of the test's choice.
//!
//! The simulator is compiled anew for each pair of a state machine type and a clients type. So the flaw is a
//! value, and the clients are a function pointer.

#![allow(clippy::disallowed_types, reason = "a HashMap in a state machine is one of the mistakes")]

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use raft_core::Index;
use raft_core::replica::StateMachine;
use raft_core::snapshot::{Sink, Source, SourceError, read_value, write_value};
use raft_sim::{Ask, Check, Draw, Drawn};
use serde::{Deserialize, Serialize};

/// What is wrong with a [`Sum`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Flaw {
    None,
    /// Each call tosses a coin, so two replicas may well agree for a while.
    TossesACoin,
    /// It counts its commands in a HashMap, whose order is another one on each replica.
    Hashes,
    /// All clones have one sum.
    SharesMemory,
    /// Its snapshot forgets how many commands there were.
    ForgetsTheCount,
    /// A rare command divides by zero.
    DividesByZero,
    /// It answers with the number of commands that were ever applied in this process.
    CountsInAStatic,
    /// It answers with the first command in this process. All replicas agree on it here, and would not in
    /// processes of their own.
    KeepsTheFirstInAStatic,
    /// Its sum begins at the number of earlier clones, as it might depend on an address or a clock.
    CountsItsClones,
}

#[derive(Debug)]
pub(crate) struct Sum {
    flaw: Flaw,
    sum: u64,
    count: u64,
    hashed: HashMap<u64, u64>,
    shared: Arc<AtomicU64>,
}

/// The next operation of a client.
pub(crate) type Asker = fn(&mut Draw<'_>, u32) -> Ask<u64, ()>;

pub(crate) fn check(flaw: Flaw, ask: Asker) -> Check<Sum, Drawn<Asker>> {
    Check::new(Sum::new(flaw), ask)
}

impl Sum {
    pub(crate) fn new(flaw: Flaw) -> Sum {
        Sum { flaw, sum: 0, count: 0, hashed: HashMap::new(), shared: Arc::default() }
    }
}

/// Adds small numbers, and asks for the sum as often.
pub(crate) fn add_or_ask(draw: &mut Draw<'_>, _client: u32) -> Ask<u64, ()> {
    match draw.below(2) {
        0 => Ask::Command(draw.below(10)),
        _ => Ask::Query(()),
    }
}

/// Another number at each call, and in each process.
pub(crate) fn random() -> u64 {
    RandomState::new().hash_one(7)
}

impl Clone for Sum {
    fn clone(&self) -> Sum {
        let mut clone = Sum { hashed: self.hashed.clone(), shared: self.shared.clone(), ..*self };
        if self.flaw == Flaw::CountsItsClones {
            clone.sum = self.shared.fetch_add(1, Ordering::Relaxed);
        }
        clone
    }
}

impl StateMachine for Sum {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = (u64, u64);
    type Image = (Flaw, u64, u64, HashMap<u64, u64>);

    fn apply(&mut self, _index: Index, add: u64) -> u64 {
        static EVER: AtomicU64 = AtomicU64::new(0);
        static FIRST: OnceLock<u64> = OnceLock::new();
        (self.sum, self.count) = (self.sum.wrapping_add(add), self.count + 1);
        match self.flaw {
            Flaw::None | Flaw::ForgetsTheCount | Flaw::CountsItsClones => {}
            Flaw::TossesACoin => self.sum += random() % 2,
            Flaw::Hashes => *self.hashed.entry(add).or_default() += 1,
            Flaw::SharesMemory => return self.shared.fetch_add(add, Ordering::Relaxed) + add,
            Flaw::DividesByZero => self.sum += 100 / (add ^ 7),
            Flaw::CountsInAStatic => return self.sum + EVER.fetch_add(1, Ordering::Relaxed),
            Flaw::KeepsTheFirstInAStatic => return self.sum + FIRST.get_or_init(|| add),
        }
        self.sum
    }

    fn query(&self, (): ()) -> (u64, u64) {
        let is_shared = self.flaw == Flaw::SharesMemory;
        (if is_shared { self.shared.load(Ordering::Relaxed) } else { self.sum }, self.count)
    }

    fn freeze(&self) -> Self::Image {
        let (sum, count) = self.query(());
        (self.flaw, sum, if self.flaw == Flaw::ForgetsTheCount { 0 } else { count }, self.hashed.clone())
    }

    fn write(image: &Self::Image, out: &mut dyn Sink) {
        write_value(image, out);
    }

    fn restore(input: &mut dyn Source) -> Result<Sum, SourceError> {
        let (flaw, sum, count, hashed): Self::Image = read_value(input)?;
        Ok(Sum { flaw, sum, count, hashed, shared: Arc::new(AtomicU64::new(sum)) })
    }

    fn digest(&self) -> Option<u64> {
        (self.flaw == Flaw::CountsItsClones).then_some(self.sum)
    }
}
