//! The user's state machine in many groups on each node.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;

use raft_core::Member;
use raft_sim_groups::{Ended, Hosted, Request, Service, Wish, draft, validate};
use raft_sim_inspect::simulation::{Runner, Simulation};
use raft_sim_oracles::failure::{Breach, Failure};
use raft_sim_world::dice::Dice;
use raft_sim_world::draw::Draw;
use raft_sim_world::machine::Machine;
use raft_sim_world::plan::{Walks, Wishes};
use raft_sim_world::run::{RunOptions, RunReport, WorldKind, run_walks};
use raft_sim_world::store::Disk;
use raft_sim_world::workload::{Answer, AnswerOf, Ask};

use super::driver::Driver;
use super::panics::quietly;
use super::pool::{Pool, STORE_NEVER_FAILS};
use super::watched::Watched;
use super::{Check, Clients, FailedRun};

/// The clients that take turns while the lengths of commands and states are measured, unless the user gives a number.
const CLIENTS: u32 = 48;
/// The caveat of a run in which a group could not answer its closing operations.
const UNCLOSED: &str = "the simulator deleted a group or destroyed its majority on purpose, so that group had no final operations and no `Clients::check`";

/// A [`Check`] that runs in multi-Raft: in many groups that share nodes, logs and network links.
///
/// [`Check::in_groups`] creates it. Each group gets your state machine, your invariants and its own copy of your clients.
///
/// # Settings
///
/// | setting of the check | meaning here |
/// |---|---|
/// | `nodes` | the number of nodes; a group has up to five voters among them |
/// | `clients` | the clients of each group; 48 by default |
/// | `events` | the duration of the fault phase, which is proportional to this number; the default of 27,000 gives 3 to 9 simulated seconds |
/// | `Faults::None` | no faults, clock drift or bandwidth limits, and no group is moved or deleted |
/// | `Faults::All` | every run has every kind of fault, clock drift and bandwidth limits |
///
/// # What is left out
///
/// - Commands are not sent in sessions, and the client API of raft-net-groups does not run. The simulation also omits
///   scrubbing (rereading files to detect damage), `Groups::poll_action_applying`, and the phases of this repository's
///   own multi-Raft simulation (`cargo groups`) that test the library rather than your state machine.
/// - [`Clients::closing`] and [`Clients::check`] are skipped for a group that was deleted or lost its majority for good.
///   Until then, the group is checked like any other, also against your invariants.
/// - Some runs have a data loss that no Raft can detect. A group that then violates a rule is not checked any further.
/// - A store's disk loses unsynced data in a crash, but never fails or fills up.
/// - The simulator draws 200 sample commands, and limits commands to four times the longest sample, plus 1 KiB. Longer
///   commands are refused, and if all later commands are refused, the run fails with the rule `availability`.
///
/// The summary line reports the skipped checks.
///
/// # Reading a failure
///
/// A failure names its group (`g3`, counted from 0) and its node (`n2`). A rule about an entire node, such as `memory`,
/// names no group. A bug that shows only when the log is replayed after the run, such as an incomplete snapshot, names no
/// node. The trace and the HTML page show only the failing group, and draw a node without a running replica of it as down.
///
/// Faults that are called *injected* are not bugs in your state machine. The simulator stalls state machines, makes them
/// fail and falsifies their digests, to check that the other groups continue.
///
/// The front page of the crate raft-sim-groups describes the faults and the additional rules.
pub struct InGroups<'c> {
    driver: Driver,
    /// Measures the lengths of the longest command and of the final state.
    sizes: Box<dyn Fn() -> (u64, u64) + Sync + 'c>,
    run: Box<Runner<'c>>,
}

impl<S: Machine, C: Clients<S>> Check<S, C> {
    /// Moves this check into multi-Raft, with 3 to 48 groups: `check.in_groups().run()`. It needs the feature `groups`.
    ///
    /// All rules apply to each group, and [`InGroups`] says what the settings mean here. An invariant receives the last
    /// state of each replica of one group, including replicas that have crashed or left. That page also lists what
    /// these runs leave out.
    #[must_use]
    pub fn in_groups<'c>(self) -> InGroups<'c>
    where
        C: 'c,
    {
        let (driver, clients) = (self.driver.clone(), self.driver.wishes.clients.unwrap_or(CLIENTS));
        let (sample, copy) = (self.clone().copier(), self.copier());
        InGroups {
            driver,
            sizes: Box::new(move || sample().sizes(clients)),
            run: Box::new(move |plan, options| {
                copy().requiring_commands(|check| check.run_in_groups(plan, options))
            }),
        }
    }

    fn run_in_groups(&self, plan: &Walks, options: &RunOptions) -> RunReport {
        run_walks(plan, options.trace, &|walk, is_traced| {
            let (clients, dice) = (plan.clients, Dice(plan.seed));
            let mut run = Run { check: self, clients, dice, groups: BTreeMap::new(), disks: BTreeMap::new() };
            let mut walked = quietly(|| raft_sim_groups::run(walk, clients, &mut run, is_traced, &(0..0)));
            let is_unclosed = walked.breach.is_none() && !run.groups.values().all(Pool::is_closed);
            let caveats = [(is_unclosed, UNCLOSED), (self.driver.wishes.has_store, STORE_NEVER_FAILS)];
            walked.log.trace.world.caveats.extend(caveats.iter().filter(|it| it.0).map(|it| it.1));
            walked
        })
    }
}

impl InGroups<'_> {
    /// Runs all seeds, in parallel on all cores, and prints a one-line summary.
    ///
    /// # Panics
    /// If a run fails, with the same message as [`Check::run`].
    pub fn run(&self) {
        self.driver.run(&|wishes| self.world(wishes), " in multi-Raft");
    }

    /// Returns the shrunk failure of the first seed that fails, or `None` if all seeds pass. Use it in a test that expects a failure.
    #[must_use]
    pub fn first_failure(&self) -> Option<FailedRun> {
        FailedRun::first(&self.driver, &self.world(self.driver.wishes.clone()))
    }

    /// Runs a plan, given as the JSON text from a failure. Returns `None` if the run passes.
    ///
    /// # Errors
    /// If the text is not a valid plan. The message says what is wrong, and where.
    pub fn replay(&self, plan: &str) -> Result<Option<FailedRun>, String> {
        FailedRun::of_plan(&self.driver, &self.world(self.driver.wishes.clone()), plan)
    }

    fn world(&self, wishes: Wishes) -> Simulation<'_> {
        let draw = move |seed| {
            let (command_bytes, state_bytes) = (self.sizes)();
            draft(seed, &wishes, command_bytes, state_bytes).into()
        };
        Simulation { validate, ..Simulation::new(WorldKind::Groups, draw, &*self.run) }
    }
}

impl fmt::Debug for InGroups<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InGroups").field("seeds", &self.driver.seeds).finish_non_exhaustive()
    }
}

struct Run<'c, S: Machine, C> {
    check: &'c Check<S, C>,
    /// Of each group.
    clients: u32,
    /// Decides which unsynced writes of a store survive a crash.
    dice: Dice,
    groups: BTreeMap<usize, Pool<S, C>>,
    disks: BTreeMap<Member, Disk>,
}

impl<S: Machine, C: Clients<S>> Run<'_, S, C> {
    fn pool(&mut self, group: usize) -> &mut Pool<S, C> {
        self.groups.entry(group).or_insert_with(|| Pool::new(self.check, self.clients..self.clients, 1))
    }
}

fn answer_in<S: Machine>(how: &Ended) -> Option<AnswerOf<S>> {
    match how {
        Ended::Response(bytes) => Some(Answer::Response(
            postcard::from_bytes(bytes).expect("a response can be read back with postcard"),
        )),
        Ended::Answer(answer) => answer.downcast_ref().cloned().map(Answer::Answer),
        Ended::Refused | Ended::Unknown => None,
    }
}

impl<S: Machine, C: Clients<S>> Service for Run<'_, S, C> {
    fn open(&mut self, _: usize, member: Member) -> Hosted {
        let kept = self.disks.entry(member).or_default();
        *kept = kept.for_next_process(Some(&mut || self.dice.one_in(2)));
        let disk = kept.clone();
        Hosted::new(Watched::new(self.check.prototype.clone())).around_open(move |open| disk.lend(open))
    }

    fn remove(&mut self, member: Member) {
        self.disks.remove(&member);
    }

    fn ask(&mut self, draw: &mut Draw<'_>, group: usize, id: u64, _: Wish) -> Option<Request> {
        let now = draw.now().as_micros() as u64;
        Some(match self.pool(group).ask(draw, now, id)? {
            Ask::Command(command) => Request::Command(
                postcard::to_allocvec(command).expect("a command can be encoded with postcard"),
            ),
            Ask::Query(query) => Request::Query(Rc::new(query.clone())),
        })
    }

    fn words(&self, group: usize, id: u64, how: Option<&Ended>) -> (u32, String) {
        self.groups[&group].words(id, how.and_then(answer_in::<S>).as_ref())
    }

    fn end(&mut self, now: u64, group: usize, id: u64, how: Ended) {
        self.pool(group).end(now, id, answer_in::<S>(&how), matches!(how, Ended::Refused));
    }

    fn worked(&mut self, group: usize, node: usize, state: &mut dyn Any) -> Result<(), Failure> {
        self.pool(group).worked(node, state)
    }

    fn begin_closing(&mut self, group: usize) {
        self.pool(group).begin_closing();
    }

    fn is_closed(&self, group: usize) -> bool {
        self.groups[&group].is_closed()
    }

    fn verdict(&mut self, group: usize) -> Result<(), Failure> {
        self.pool(group).verdict()
    }

    /// If a failure has no group, the log of any group may show what is wrong with the state machine. A rule that is off ends the run for
    /// all groups, so all are judged then.
    fn explain(&mut self, group: Option<usize>, breach: Breach) -> (Option<usize>, Breach) {
        let only = group.filter(|_| !self.check.rules.is_off(&breach.oracle));
        let asked = self.groups.iter().filter(|(number, _)| only.is_none_or(|only| only == **number));
        match asked
            .map(|(number, pool)| (Some(*number), pool.explain(&breach)))
            .find(|(_, cause)| *cause != breach)
        {
            Some((other, cause)) if other != group => (other, cause.into_failure().into()),
            found => found.unwrap_or((group, breach)),
        }
    }
}
