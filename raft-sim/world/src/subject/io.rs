//! All that a process can do.

use std::fmt;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{DiskOp, Fact, Reply};
use crate::disk::VirtualDisk;
use crate::trace::Facts;

/// The machine of a process: its clock, its links, its disk, its clients, and the rules. Times are in microseconds.
///
/// The process may be killed in any call that acts. Such a call does not return: it unwinds, as a panic does.
pub struct Io<'a> {
    machine: &'a mut dyn Machine,
}

/// What a world implements to run a subject. The methods without a comment are those of [`Io`].
#[doc(hidden)]
pub trait Machine {
    fn id(&self) -> u64;
    fn founders(&self) -> Vec<u64>;
    fn election_timeout(&self) -> u64;
    fn priority(&self) -> u8;
    fn now(&self) -> u64;
    fn random(&mut self) -> u64;
    /// The seed of the settings. Without one, each has its first value.
    fn settings_seed(&self) -> Option<u64>;
    fn note_setting(&mut self, name: &str, value: &dyn fmt::Debug);
    fn disk(&self) -> &VirtualDisk;
    fn set_timer(&mut self, at: u64);
    fn send(&mut self, to: u64, bytes: &[u8], about: Facts);
    fn reply(&mut self, id: u64, reply: Reply);
    fn report(&mut self, fact: Fact<'_>);
    fn perform(&mut self, ops: &[DiskOp]) -> Result<(), DiskFailed>;
    fn submit(&mut self, ops: Vec<DiskOp>) -> u64;
    fn exit(&mut self) -> !;
    /// The further parts of the machine, in a world that has them.
    fn parts(&mut self) -> Option<&mut dyn Parts> {
        None
    }
}

/// What a machine has in the world of lasting faults. Jobs end in `Subject::handle_disk`.
#[doc(hidden)]
pub trait Parts {
    /// The number under which the operator knows a machine. A new machine may take that of an old one.
    fn name_of(&self, machine: u64) -> u64;
    /// The voters at the time when this machine was set up.
    fn acquaintances(&self) -> Vec<u64>;
    /// Each real byte stands for so many. A process divides its limits of bytes by this.
    fn byte_weight(&self) -> u64;
    /// The longest datagram that the network carries.
    fn datagram_bytes_max(&self) -> usize;
    /// Whether this machine runs a release with links.
    fn has_links(&self) -> bool;
    /// For the story: the process hands a message to its link, which may send it later, and with others.
    fn note_message(&mut self, to: u64, about: Facts);
    /// Asks the network whether a process listens at a machine.
    fn probe(&mut self, machine: u64);
    /// Counts something that only the process sees.
    fn count(&mut self, what: &'static str);
    /// Whether the power has failed since this was last asked.
    fn take_power_loss(&mut self) -> bool;
    /// The room on the disk.
    fn free_bytes(&self) -> u64;
    /// Begins a job that reads so many bytes from the disk.
    fn read(&mut self, bytes: u64) -> u64;
    /// How large the state is beside its keys, and whether a store keeps it.
    fn state(&self) -> (u64, bool);
    /// How long the state machine now takes for a command or a query.
    fn command_time(&self) -> u64;
    /// Begins a job of the state machine: so many commands and queries, and so many bytes of a state that it takes in.
    fn work(&mut self, commands: u64, bytes: u64) -> u64;
    /// What the store has made durable.
    fn store(&mut self) -> &mut Vec<u8>;
}

/// A disk operation has failed, or found no room. It may have had a part of its effect, and after a failed sync no later one makes the same
/// bytes durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DiskFailed;

impl DiskFailed {
    #[doc(hidden)]
    pub const NO_ROOM: DiskFailed = DiskFailed;
}

impl fmt::Display for DiskFailed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a disk operation failed")
    }
}

impl std::error::Error for DiskFailed {}

impl fmt::Debug for Io<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Io of n{}", self.id())
    }
}

#[doc(hidden)]
impl<'a> Io<'a> {
    pub fn of(machine: &'a mut dyn Machine) -> Io<'a> {
        Io { machine }
    }

    pub fn parts(&mut self) -> Option<&mut dyn Parts> {
        self.machine.parts()
    }
}

/// What a process is told.
impl Io<'_> {
    /// This node.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.machine.id()
    }

    /// The voters with which the cluster begins. Any other node waits until it is added.
    #[must_use]
    pub fn founders(&self) -> Vec<u64> {
        self.machine.founders()
    }

    /// The shortest time without a leader after which a node should campaign. Faults and bounds are measured in it.
    #[must_use]
    pub fn election_timeout(&self) -> u64 {
        self.machine.election_timeout()
    }

    /// The priority of this node in elections. In most runs, that of each node is 0.
    #[must_use]
    pub fn priority(&self) -> u8 {
        self.machine.priority()
    }

    /// This machine's clock. It never goes back, and has an offset and a rate of its own.
    #[must_use]
    pub fn now(&self) -> u64 {
        self.machine.now()
    }

    /// The next random number of this process.
    pub fn random(&mut self) -> u64 {
        self.machine.random()
    }

    /// Chooses a setting by the seed: the same on each node and at each start. The page of a run shows it.
    ///
    /// # Panics
    /// If there is no value.
    pub fn setting<T: Copy + fmt::Debug>(&mut self, name: &str, values: &[T]) -> T {
        assert!(!values.is_empty(), "the setting {name} needs a value");
        let drawn = self.machine.settings_seed().map_or(0, |seed| xxh3_64_with_seed(name.as_bytes(), seed));
        let value = values[(drawn % values.len() as u64) as usize];
        self.machine.note_setting(name, &value);
        value
    }

    /// The files of this machine. Reading takes no time, and never fails.
    #[must_use]
    pub fn disk(&self) -> &VirtualDisk {
        self.machine.disk()
    }
}

/// What a process does.
impl Io<'_> {
    /// Asks for [`handle_timer`](super::Subject::handle_timer) when the clock shows this time, in place of an earlier such request.
    pub fn set_timer(&mut self, at: u64) {
        self.machine.set_timer(at);
    }

    /// Sends a datagram of any length. `about` is for the page of a run; its name is one of [`Capabilities::messages`](super::Capabilities::messages).
    pub fn send(&mut self, to: u64, bytes: &[u8], about: Facts) {
        self.machine.send(to, bytes, about);
    }

    /// Ends a command or a query. Nothing happens if this process has not got it, or has ended it before.
    pub fn reply(&mut self, id: u64, reply: Reply) {
        self.machine.reply(id, reply);
    }

    /// Tells the rules what has happened. A fact that breaks one ends the run.
    pub fn report(&mut self, fact: Fact<'_>) {
        self.machine.report(fact);
    }

    /// Performs disk operations in their order, and waits for them. The process gets no call for as long as they take, but
    /// what it sends in the present one is not delayed.
    ///
    /// A write has whole [sectors](crate::disk::SECTOR), and lies inside its file or at its end. Any other fails the run.
    ///
    /// # Errors
    /// One has failed, and the later ones were left out.
    pub fn perform(&mut self, ops: &[DiskOp]) -> Result<(), DiskFailed> {
        self.machine.perform(ops)
    }

    /// Begins disk operations, as [`perform`](Io::perform) would on another thread. Returns the number with which
    /// [`handle_disk`](super::Subject::handle_disk) is called after the last one. Several jobs run side by side.
    pub fn submit(&mut self, ops: Vec<DiskOp>) -> u64 {
        self.machine.submit(ops)
    }

    /// Ends the process, as after a failed disk. It starts again after a while.
    pub fn exit(&mut self) -> ! {
        self.machine.exit()
    }
}
