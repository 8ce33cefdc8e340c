//! The log of a run as its state machines saw it: commands, times, and the states that stores came back with.

use raft_core::Index;
use raft_core::replica::{Now, StateMachine};
use raft_sim_oracles::failure::{Failure, FailureKind};
use raft_sim_world::machine::Machine;

use super::calls::call;
use super::watched::{Seen, Step, digest_of};

/// What took effect, in order.
#[derive(Clone)]
pub(super) struct Log<S: Machine> {
    pub(super) steps: Vec<Step<S>>,
    /// The times after the last command.
    pub(super) after: Vec<Now>,
    latest: Now,
    /// A store was opened or installed: its index, the digest of its state, and its node.
    stores: Vec<(Index, u64, usize)>,
}

impl<S: Machine> Log<S> {
    pub(super) fn new() -> Log<S> {
        Log { steps: Vec::new(), after: Vec::new(), latest: Now::default(), stores: Vec::new() }
    }

    /// Adds what a node has seen, unless another one was first.
    pub(super) fn note(&mut self, node: usize, seen: &Seen<S>) -> Result<(), Failure> {
        match seen {
            Seen::Command(step) if self.steps.last().is_none_or(|last| last.index < step.index) => {
                self.steps.push(Step {
                    state: None,
                    before: std::mem::take(&mut self.after),
                    ..step.clone()
                });
            }
            Seen::Time(now) if now.index > self.latest.index => {
                if now.time < self.latest.time {
                    let what = format!(
                        "the time of n{} goes back from {:?} to {now:?}: `time` must return that of the last `advance`, also after a \
                         snapshot or a restart",
                        node + 1,
                        self.latest
                    );
                    return Err(Failure::new(FailureKind::Invariant, "time", what));
                }
                self.latest = *now;
                self.after.push(*now);
            }
            Seen::Store(index, digest) => self.stores.push((*index, *digest, node)),
            Seen::Command(_) | Seen::Time(_) => {}
        }
        Ok(())
    }

    /// Each store that was opened or installed had the state to which the log leads through its index.
    pub(super) fn check_stores(&self, prototype: &S) -> Result<(), Failure> {
        let mut stores = self.stores.clone();
        stores.sort_unstable();
        stores.dedup_by_key(|(index, digest, _)| (*index, *digest));
        let times = self.steps.iter().flat_map(|step| &step.before).chain(&self.after);
        let (mut times, mut steps, mut alone) =
            (times.peekable(), self.steps.iter().peekable(), prototype.clone());
        for (index, digest, node) in stores {
            loop {
                let step = steps.next_if(|step| step.index <= index);
                while let Some(now) = times.next_if(|now| now.index <= step.map_or(index, |step| step.index))
                {
                    call("advance", || alone.advance(*now));
                }
                let Some(step) = step else { break };
                call("apply", || StateMachine::apply(&mut alone, step.index, step.command.clone()));
            }
            if digest_of(&alone) != digest {
                let what = format!(
                    "the store of n{} reports that it has applied the entries through {index}, but applying them gives a different state. \
                     A batch and its mark must be stored atomically, and so must an installed state",
                    node + 1
                );
                return Err(Failure::new(FailureKind::Invariant, "store-atomic", what));
            }
        }
        Ok(())
    }
}
