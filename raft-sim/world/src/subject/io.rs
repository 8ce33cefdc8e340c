//! All that a process can do.

use std::fmt;

use rand_chacha::rand_core::Rng;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::driven::{self, Deed, Rig};
use super::machine::{End, Port, end};
use super::{Capabilities, DiskOp, Fact, Reply, records};
use crate::counts;
use crate::disk::VirtualDisk;
use crate::env::network::{NO_MESSAGE, Outgoing};
use crate::env::{Crash, Env, number};
use crate::rules::raft::{Rules, View};
use crate::trace::{Facts, What};

/// A process's access to its simulated machine: the clock, the network, the disk, the clients and the rule checker.
/// Times are in microseconds.
///
/// The simulator may kill the process in any call that has an effect. That call then does not return, but unwinds like
/// a panic.
pub struct Io<'a> {
    pub(super) env: &'a mut Env,
    pub(super) node: usize,
    pub(super) port: &'a mut Port,
    pub(super) rules: &'a mut Rules,
    pub(super) view: &'a mut View,
    pub(super) capabilities: &'a Capabilities,
    pub(super) rig: &'a mut Option<Box<dyn Rig>>,
    /// The event is not counted yet. A timer counts only if the process does something: most ticks are idle.
    pub(super) is_uncounted: bool,
    pub(super) acts: u32,
}

/// A disk operation failed, or the disk was full.
///
/// The operation may have taken effect in part. After a failed sync, a later sync does not make the same bytes durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a disk operation failed")]
#[non_exhaustive]
pub struct DiskFailed;

impl fmt::Debug for Io<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Io of n{}", self.id())
    }
}

impl Io<'_> {
    /// The environment and the rig of a [driven](super::driven) world.
    #[doc(hidden)]
    pub fn parts<R: Rig>(&mut self) -> (&mut Env, &mut R) {
        (self.env, driven::downcast(self.rig))
    }
}

/// Methods that read the environment.
impl Io<'_> {
    /// The id of this node, counted from 1.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.node as u64 + 1
    }

    /// The voters with which the cluster begins. Any other node waits until it is added.
    #[must_use]
    pub fn founders(&self) -> Vec<u64> {
        (1..=self.env.setup.voters.into()).collect()
    }

    /// The minimum time without a leader after which a node should start an election. The simulator scales its faults
    /// and time limits to this value.
    #[must_use]
    pub fn election_timeout(&self) -> u64 {
        self.env.setup.election_timeout
    }

    /// The election priority of this node. In most runs, all nodes have priority 0.
    #[must_use]
    pub fn priority(&self) -> u8 {
        self.env.setup.priorities.get(self.node).copied().unwrap_or(0)
    }

    /// The time on this machine's clock. The clock never goes back, but has its own offset and rate.
    #[must_use]
    pub fn now(&self) -> u64 {
        self.env.machines[self.node].clock.at(self.env.now)
    }

    /// The next random number of this process.
    pub fn random(&mut self) -> u64 {
        self.port.random.next_u64()
    }

    /// Picks one of `values`, depending on the seed and on `name`. The result is the same on each node and at each
    /// start, and the run's HTML page shows it.
    ///
    /// # Panics
    /// If `values` is empty.
    pub fn setting<T: Copy + fmt::Debug>(&mut self, name: &str, values: &[T]) -> T {
        assert!(!values.is_empty(), "the setting {name} needs a value");
        let is_drawn = self.rig.as_ref().is_none_or(|rig| rig.draws_settings());
        let drawn = if is_drawn { xxh3_64_with_seed(name.as_bytes(), self.env.setup.seed) } else { 0 };
        let value = values[(drawn % values.len() as u64) as usize];
        if (self.node, self.env.machines[self.node].generation) == (0, 0) {
            let words = format!("{name} = {value:?}");
            self.tell(Deed::Setting(&words));
            self.env.trace(None, "setting", || words);
        }
        value
    }

    /// The files of this machine. Reading takes no time, and never fails.
    #[must_use]
    pub fn disk(&self) -> &VirtualDisk {
        &self.env.machines[self.node].disk
    }
}

/// Methods that have an effect.
impl Io<'_> {
    /// Requests a call of [`handle_timer`](super::Subject::handle_timer) when this machine's clock reaches `at`. There
    /// is only one timer, so this replaces any earlier request.
    pub fn set_timer(&mut self, at: u64) {
        self.port.timer = Some(at);
    }

    /// Sends a datagram of any length to the node `to`.
    ///
    /// `about` describes the message for the run's HTML page. Its `name` should be one of those given to
    /// [`Capabilities::messages`](super::Capabilities::messages).
    pub fn send(&mut self, to: u64, bytes: &[u8], about: Facts) {
        self.act_or_crash();
        let (from, kind) = (self.node, self.capabilities.kind_of(about.name));
        let Some(to) = (0..self.env.machines.len()).find(|node| *node as u64 + 1 == to) else { return };
        let mut message = NO_MESSAGE;
        if about.name != driven::UNTRACED {
            message = self.env.trace.next_message();
            self.env.record(Some(from), || What::Sent { message, to: number(to), facts: about });
        }
        let out = Outgoing { from, to, kind, message, bytes };
        let lost = match self.rig.as_mut().map(|rig| rig.departure(self.env, from, to, bytes.len())) {
            None => self.env.send(&out),
            Some(Some(leaves)) => self.env.send_at(leaves, &out),
            Some(None) => self.env.counts.lost(counts::LOST_AT_FULL_QUEUE),
        };
        if let Some(effect) = lost {
            self.env.record_lost(from, message, effect);
        }
    }

    /// Replies to a command or a query. Does nothing if this process did not receive the request, or has already
    /// replied to it.
    pub fn reply(&mut self, id: u64, reply: Reply) {
        self.act_or_crash();
        match self.rig {
            Some(rig) => rig.hear(self.env, self.node, Deed::Reply(id, reply)),
            None => self.port.replies.push((id, reply)),
        }
    }

    /// Reports a fact to the rule checker. If the fact violates a rule, the run ends.
    pub fn report(&mut self, fact: Fact<'_>) {
        if self.view.knows(self.node, &fact) {
            return;
        }
        self.act();
        records::record(self.env, self.node, &fact, self.view);
        if let Err(breach) = self.rules.check(self.node, &fact, self.view) {
            end(End::Breach(breach));
        }
        self.view.note(self.node, &fact);
        self.tell(Deed::Fact(fact));
    }

    /// Performs disk operations in order, and waits for them. The simulator does not call the process again until their
    /// simulated time has passed, but datagrams that the process sends in the current call are not delayed.
    ///
    /// A write must consist of whole [sectors](crate::disk::SECTOR), and must lie inside its file or start at the
    /// file's end. Any other write fails the run.
    ///
    /// # Errors
    /// If an operation fails. The remaining operations are then skipped.
    pub fn perform(&mut self, ops: &[DiskOp]) -> Result<(), DiskFailed> {
        ops.iter().try_for_each(|op| {
            self.act();
            let takes = self.end_of(Some(op)) - self.env.now;
            let condition = &mut self.env.machines[self.node].condition;
            condition.paused_until =
                condition.paused_until.max(condition.stalled_until).max(self.env.now) + takes;
            self.complete(op)
        })
    }

    /// Starts disk operations in the background, as if another thread called [`perform`](Io::perform).
    ///
    /// Returns a job number, which is passed to [`handle_disk`](super::Subject::handle_disk) after the last operation.
    /// Several jobs can run concurrently.
    pub fn submit(&mut self, ops: Vec<DiskOp>) -> u64 {
        self.act_or_crash();
        self.port.last_job += 1;
        self.plan_job(self.port.last_job, ops.into());
        self.port.last_job.into()
    }

    /// Terminates the process, for example after a disk failure. The simulator restarts it after a while.
    pub fn exit(&mut self) -> ! {
        self.act();
        end(End::Crash(Crash::Kill { down: None }))
    }
}
