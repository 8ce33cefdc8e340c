//! All that a process can do.

use std::fmt;

use rand_chacha::rand_core::Rng;

use super::inputs::{Datagram, Input};
use super::machine::{Machine, Port, Settings, Unwind, unwind};
use super::{DiskOp, Fact, Reply, records};
use crate::disk::VirtualDisk;
use crate::lasting::{priority_of, setting_of};
use crate::rules::raft::{Rules, View};
use crate::trace::{Facts, What};
use crate::world::{ELECTION_TIMEOUT, World};

/// A process's access to its simulated machine: the clock, the network, the disk, the clients and the rule checker.
/// Times are in microseconds.
///
/// The simulator may kill the process in any call that has an effect. That call then does not return, but unwinds like
/// a panic.
pub struct Io<'a> {
    pub(super) world: &'a mut World<Input>,
    pub(super) settings: &'a Settings<'a>,
    pub(super) node: usize,
    pub(super) machine: &'a mut Machine,
    pub(super) port: &'a mut Port,
    pub(super) rules: &'a mut Rules,
    pub(super) view: &'a mut View,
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
        (1..=self.settings.founders as u64).collect()
    }

    /// The minimum time without a leader after which a node should start an election. The simulator scales its faults
    /// and time limits to this value.
    #[must_use]
    pub fn election_timeout(&self) -> u64 {
        ELECTION_TIMEOUT
    }

    /// The election priority of this node. In half of the walks, all nodes have priority 0.
    #[must_use]
    pub fn priority(&self) -> u8 {
        priority_of(self.settings.variety, self.settings.seed, self.node)
    }

    /// The time on this machine's clock. The clock never goes back, but has its own offset and rate.
    #[must_use]
    pub fn now(&self) -> u64 {
        self.settings.reading(self.node, self.machine, self.world.log.now)
    }

    /// The next random number of this process.
    pub fn random(&mut self) -> u64 {
        self.port.random.next_u64()
    }

    /// Picks one of `values`, depending on the walk and on `name`. The result is the same on each node and at each
    /// start, and the run's HTML page shows it.
    ///
    /// # Panics
    /// If `values` is empty.
    pub fn setting<T: Copy + fmt::Debug>(&mut self, name: &str, values: &[T]) -> T {
        assert!(!values.is_empty(), "the setting {name} needs a value");
        let value = setting_of(self.settings.variety, self.settings.seed, name, values);
        if (self.node, self.machine.starts) == (0, 1) {
            let (log, words) = (&mut self.world.log, format!("{name} = {value:?}"));
            log.record(None, &|| What::Note { about: "setting", detail: words.clone() });
            log.trace
                .world
                .story
                .extend(self.world.notices.as_ref().map(|_| format!("{:>10}  setting {words}", "")));
        }
        value
    }

    /// The files of this machine. Reading takes no time, and never fails.
    #[must_use]
    pub fn disk(&self) -> &VirtualDisk {
        &self.machine.disk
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
        let (from, kind, world) =
            (self.node, self.settings.capabilities.kind_of(about.name), &mut *self.world);
        let Some(receiver) = (0..world.machines).find(|node| *node as u64 + 1 == to) else { return };
        let message = world.log.trace.next_message();
        world.log.record(Some(from), &|| What::Sent { message, to: to as u8, facts: about });
        let datagram =
            Input::Datagram(Datagram { from, kind, message, is_copy: false, bytes: bytes.to_vec() });
        if let Some(loss) = world.inputs.send((from, receiver), datagram, &mut world.dice) {
            world.log.lost(from, Some(message), loss);
        }
    }

    /// Replies to a command or a query. Does nothing if this process did not receive the request, or has already
    /// replied to it.
    pub fn reply(&mut self, id: u64, reply: Reply) {
        self.act_or_crash();
        self.port.replies.push((id, reply));
    }

    /// Reports a fact to the rule checker. If the fact violates a rule, the run ends.
    pub fn report(&mut self, fact: Fact<'_>) {
        if self.view.knows(self.node, &fact) {
            return;
        }
        self.act();
        records::record(self.world, (self.node, self.machine.starts), &fact, self.view);
        if let Err(breach) = self.rules.check(self.node, &fact, self.view) {
            unwind(Unwind::Breach(breach));
        }
        self.view.note(self.node, &fact);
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
            self.block_for(op);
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
        self.continue_job(self.port.last_job, ops.into());
        self.port.last_job.into()
    }

    /// Terminates the process, for example after a disk failure. The simulator restarts it after a while.
    pub fn exit(&mut self) -> ! {
        self.act();
        unwind(Unwind::Crash(Some(false)))
    }
}
