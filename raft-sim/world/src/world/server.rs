//! A host whose processes are the members of one Raft group, and serve the clients of an [`Application`].

use raft_core::Index;
use raft_node::Ask;

use super::{Answered, Application, ELECTION_TIMEOUT, Failed, HEARTBEAT, Host, Verdict, Wish, World, broken};
use crate::trace::Role;

/// The time limits of calls. The longest one is about the default of raft-net.
const LIMITS: [u64; 4] = [HEARTBEAT, ELECTION_TIMEOUT, 4 * ELECTION_TIMEOUT, 32 * ELECTION_TIMEOUT];
/// The final operations of an application are sent in rounds of this many, with a quarter of a heartbeat interval between two rounds.
const CLOSING_CALLS: u64 = 8;
/// These rounds take ten minutes.
const CLOSING_ROUNDS_MAX: u64 = 24_000;
/// A cluster without faults answers one of them within this time.
const CLOSING_PAUSE_MAX: u64 = 100 * ELECTION_TIMEOUT;

/// What the clients and the operator of the preset `lasting` ask of a process. An id comes back with [`Notice::Replied`].
pub(crate) enum Order {
    /// A subject pads a command to `bytes`. With `is_once`, a command gets no second try.
    Call {
        id: u64,
        ask: Ask,
        bytes: u64,
        is_once: bool,
    },
    /// One machine leaves the voters, one joins them, or both.
    Amend {
        id: u64,
        leaving: Option<usize>,
        newcomer: Option<usize>,
        is_learner: bool,
    },
    /// The caller of this amendment has left.
    GiveUp(u64),
    /// To the leader of a subject: these machines are to be the voters.
    Voters(u8),
    /// To a leader: hand over to this machine, or to any.
    Transfer(Option<usize>),
    Snapshot,
    FetchSnapshot,
    /// The process hands over if it leads, and exits.
    Stop,
    /// The network says that no process listens at this machine.
    Sign(usize),
}

/// What the preset `lasting` hears of a process.
pub(crate) enum Notice {
    Started(usize),
    Ended(usize),
    Replied(u64, Result<Answered, Failed>),
    /// With the term.
    Role(usize, Role, u64),
    /// The voters and the learners, as bits.
    Members(usize, [u8; 2]),
    Applied(usize, Index),
    /// A snapshot has replaced its state.
    Restored(usize, Index),
    /// It has asked for a snapshot to replace its damaged state.
    AwaitsRepair(usize),
    /// A machine asks whether a process listens at another one.
    Probes(usize, usize),
}

pub(crate) trait Server: Host {
    /// Its processes have no clients of their own, and only its leader takes changes.
    const IS_BARE: bool;

    fn view(&self) -> &World<Self::Input>;

    /// The world, and the application.
    fn parts(&mut self) -> (&mut World<Self::Input>, &mut dyn Application);

    fn takes_requests(&self, node: usize) -> bool;

    /// Hands an operation to a process, whose caller waits for this many microseconds. [`flush`](Server::flush) follows.
    fn call(&mut self, node: usize, id: u64, ask: Ask, limit: u64);

    /// The process has got all calls that waited for it.
    fn flush(&mut self, node: usize) -> Verdict;

    /// The first member from this one on at which commands succeed.
    fn entry_for_commands(&self, first: usize) -> usize;

    /// Ends the walk without a failure, if its faults were more than Raft can survive.
    fn check_survivable(&self) -> Verdict;

    /// Queues an order for the process of a machine. It is lost if that process ends first.
    fn order(&mut self, node: usize, order: Order);

    /// Sets up one more machine, which is known by this id, and which knows the voters with these bits.
    fn add_machine(&mut self, id: u64, voters: u8);

    /// The next process of this machine may have other settings.
    fn reconfigure(&mut self, _node: usize) {}

    /// The term of a process, with its voters and its outgoing voters as bits.
    fn standing(&self, node: usize) -> Option<(u64, [u8; 2])>;

    /// The time that a machine's clock counts in this span of true time.
    fn span_at(&self, node: usize, span: u64) -> u64;

    /// Idle clients of the application make up to this many calls to a node. As a real host does, the node takes all calls that wait
    /// before it is polled. If all clients are busy, the pending inputs are handled first.
    fn operate(&mut self, node: usize, calls: u64) -> Verdict {
        for _ in 0..calls {
            if !self.begin_operation(node, Wish::Any) {
                self.flush(node)?;
                self.flow(u64::MAX)?;
                if !self.begin_operation(node, Wish::Any) {
                    break;
                }
            }
        }
        self.flush(node)
    }

    /// An idle client of the application calls a node, if there is such a client.
    fn operate_once(&mut self, node: usize, wish: Wish) -> Verdict {
        if self.begin_operation(node, wish) { self.flush(node) } else { Ok(()) }
    }

    /// Returns whether a client had something to do.
    fn begin_operation(&mut self, node: usize, wish: Wish) -> bool {
        // Clients may use the time as a stamp, so no two calls or returns share a moment.
        self.world().log.now += 1;
        if !self.takes_requests(node) {
            return false;
        }
        let (world, application) = self.parts();
        let seed = world.dice.roll();
        let Some((id, ask)) = world.begin_operation(application, node, (seed, wish)) else { return false };
        let limits = if world.operations.is_closing { &LIMITS[LIMITS.len() - 1..] } else { &LIMITS };
        let limit = world.dice.pick(limits);
        self.call(node, id, ask, limit);
        true
    }

    /// The time limit of a call that no application has made.
    fn draw_limit(&mut self) -> u64 {
        self.world().dice.pick(&LIMITS)
    }

    /// The cluster has recovered from all faults, and must answer the final operations of the application's clients.
    fn close(&mut self, entry: usize) -> Verdict {
        let (world, application) = self.parts();
        application.begin_closing();
        world.operations.is_closing = true;
        let mut answered_at = world.log.now;
        for _ in 0..CLOSING_ROUNDS_MAX {
            let node = self.entry_for_commands(entry);
            let (world, application) = self.parts();
            if application.is_closed() {
                return Ok(());
            }
            let (served, open) = (world.log.served, world.operations.open() as u64);
            self.operate(node, CLOSING_CALLS.saturating_sub(open))?;
            self.flow(u64::MAX)?;
            // A client may repeat an operation until some time has passed, as when it waits for a lock to expire.
            self.pass(HEARTBEAT / 4)?;
            self.flow(u64::MAX)?;
            let log = &self.world().log;
            if log.served > served {
                answered_at = log.now;
            } else if log.now - answered_at > CLOSING_PAUSE_MAX {
                self.check_survivable()?;
                return broken("liveness", node, "answers no final operation in a cluster without faults");
            }
        }
        let what =
            "still gets final operations after ten minutes; `Clients::closing` must return None in the end";
        broken("liveness", entry, what)
    }
}
