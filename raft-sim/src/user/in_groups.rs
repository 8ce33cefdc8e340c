//! The user's state machine in many groups on each node.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::sync::{Mutex, PoisonError};

use raft_core::Member;
use raft_sim_groups::{Ended, Hosted, Plan, Report, Request, Service, Wish};
use raft_sim_oracles::failure::{Breach, Failure};
use raft_sim_world::choices::{Choices, Draw, Stream};
use raft_sim_world::machine::Machine;
use raft_sim_world::seeds::run_seeds;
use raft_sim_world::store::Disk;
use raft_sim_world::workload::{Answer, Ask, At, OperationHandle, Workload};

use super::kit::Kit;
use super::panics::quietly;
use super::watched::Watched;
use super::{Check, Clients, settings, sizes};

/// The clients of each group, unless the user gives a number.
const CLIENTS: u32 = 48;
/// A failure shows so many of the last lines of its story.
const LINES_SHOWN: usize = 60;

/// Runs a state machine in many groups that share nodes, logs and links. [`Check::in_groups`] makes one. `docs/groups-testing.md` has the
/// world and its rules.
pub struct InGroups<'c> {
    /// Takes a seed, and whether to keep the story.
    run: Box<dyn Fn(u64, bool) -> Report + Sync + 'c>,
    seeds: Range<u64>,
    off: Vec<String>,
}

/// A run of [`InGroups`] that has failed.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct GroupsFailure {
    /// The seed that has found it.
    pub seed: u64,
    /// The name of the rule.
    pub rule: String,
    /// What was wrong.
    pub what: String,
    /// The faults, moves and leaders of the run, each with its time.
    pub story: Vec<String>,
}

impl<S: Machine + Send + 'static, C: Clients<S>> Check<S, C> {
    /// The same state machine, rules and seeds in 3 to 48 groups of raft-groups, each with its own copy of the clients. It needs the feature
    /// `groups`.
    ///
    /// [`Clients::closing`] and [`Clients::check`] are not called. [`events`](Check::events), [`faults`](Check::faults) and
    /// [`shrink_for`](Check::shrink_for) have no effect. A store loses unsynced data at a crash, but none of its operations fails.
    /// An invariant gets the last state of each node, also of a replica that has crashed or left.
    #[must_use]
    pub fn in_groups<'c>(self) -> InGroups<'c>
    where
        C: 'c,
    {
        let rehearse = || {
            sizes::rehearse(
                self.prototype.clone(),
                self.clients.clone(),
                self.wishes.clients.unwrap_or(CLIENTS),
            )
        };
        let (command_bytes, state_bytes) =
            quietly(|| catch_unwind(AssertUnwindSafe(rehearse))).unwrap_or_default();
        let wishes = self.wishes.clone();
        let (seeds, off, check) = (self.seeds.clone(), self.rules.off.clone(), Mutex::new(self));
        let run = move |seed, has_story: bool| {
            // The lock is not held while the run may panic.
            let check = check.lock().unwrap_or_else(PoisonError::into_inner).clone();
            let mut choices = Choices::seeded(seed);
            let (stream, (groups, open, disks, events)) =
                (choices.stream("clients", 0, 0), Default::default());
            let mut run = Run { check, choices, stream, groups, open, disks, events };
            let plan = Plan::new(seed, &wishes, command_bytes, state_bytes);
            quietly(|| raft_sim_groups::run_recorded(&plan, Some(&mut run), has_story).1)
        };
        InGroups { run: Box::new(run), seeds, off }
    }
}

impl InGroups<'_> {
    /// Runs the seeds on all processors, and prints one line that says what was run.
    ///
    /// # Panics
    /// If a run fails, or no request was done.
    pub fn run(&self) {
        match self.search() {
            Ok((0, _)) => panic!("no request was done, so nothing was tested; run more seeds"),
            Ok((done, ended)) => {
                let off = if ended > 0 {
                    format!("; a rule that is turned off ended {ended} runs early")
                } else {
                    String::new()
                };
                println!(
                    "{} seeds passed in many groups: {done} requests were done{off}",
                    settings::seeds(&self.seeds).count()
                );
            }
            Err(failure) => {
                panic!("{failure}\nTo repeat it: RAFT_SIM_START={} RAFT_SIM_SEEDS=1", failure.seed)
            }
        }
    }

    /// Runs the seeds until one fails, and returns the first one that does. For a test that expects a failure.
    #[must_use]
    pub fn first_failure(&self) -> Option<GroupsFailure> {
        self.search().err()
    }

    /// Counts the requests that were done, and the runs that a rule has ended which is turned off.
    fn search(&self) -> Result<(u64, u64), GroupsFailure> {
        let (mut done, mut ended, mut failed) = (0, 0, BTreeMap::new());
        run_seeds(settings::seeds(&self.seeds), &|seed| (self.run)(seed, false), &mut |seed, mut report| {
            done += report.counts.get("requests: done").unwrap_or(&0);
            ended +=
                u64::from(report.failure.take_if(|failure| self.off.contains(&failure.oracle)).is_some());
            failed.extend(report.failure.map(|failure| (seed, failure)));
            failed.is_empty()
        });
        let Some((seed, Breach { oracle: rule, what, .. })) = failed.pop_first() else {
            return Ok((done, ended));
        };
        Err(GroupsFailure { seed, rule, what, story: (self.run)(seed, true).story(0..0) })
    }
}

impl fmt::Debug for InGroups<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("InGroups").field("seeds", &self.seeds).finish_non_exhaustive()
    }
}

impl fmt::Display for GroupsFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let GroupsFailure { seed, rule, what, story } = self;
        let end = story[story.len().saturating_sub(LINES_SHOWN)..].join("\n");
        write!(f, "seed {seed} breaks the rule {rule}: {what}\n\n{end}")
    }
}

struct Run<S: Machine, C> {
    check: Check<S, C>,
    choices: Choices,
    stream: Stream,
    groups: BTreeMap<usize, Group<S, C>>,
    /// By request: its client and its operation.
    open: BTreeMap<u64, (u32, OperationHandle)>,
    disks: BTreeMap<Member, Disk>,
    events: u64,
}

struct Group<S: Machine, C> {
    kit: Kit<S, C>,
    idle: BTreeSet<u32>,
    /// By node: its last state, if invariants need it.
    states: BTreeMap<usize, Watched<S>>,
}

impl<S: Machine, C: Clients<S>> Group<S, C> {
    fn new(check: &Check<S, C>) -> Group<S, C> {
        let kit = Kit::new(check.prototype.clone(), check.clients.clone(), check.rules.clone(), 1);
        Group { kit, idle: (0..check.wishes.clients.unwrap_or(CLIENTS)).collect(), states: BTreeMap::new() }
    }
}

impl<S: Machine, C: Clients<S>> Run<S, C> {
    fn group(&mut self, group: usize) -> &mut Group<S, C> {
        self.groups.entry(group).or_insert_with(|| Group::new(&self.check))
    }

    fn at(&mut self, time: u64) -> At {
        self.events += 1;
        At { time, sequence: self.events }
    }
}

impl<S: Machine + 'static, C: Clients<S>> Service for Run<S, C> {
    fn open(&mut self, _: usize, member: Member) -> Hosted {
        let kept = self.disks.entry(member).or_default();
        *kept = kept.for_next_process(Some(&mut || self.choices.below(self.stream, 2) == 0));
        let disk = kept.clone();
        Hosted::new(Watched::new(self.check.prototype.clone())).around_open(move |open| disk.lend(open))
    }

    fn remove(&mut self, member: Member) {
        self.disks.remove(&member);
    }

    /// The log of any group may show what is wrong with the state machine itself. That of the failing group is asked first.
    fn explain(&mut self, group: Option<usize>, failure: Breach) -> (Option<usize>, Breach) {
        let seen = failure.clone().into_failure();
        let groups = group.and_then(|it| self.groups.get_key_value(&it)).into_iter().chain(&self.groups);
        let mut causes = groups.map(|(number, it)| (Some(*number), it.kit.explain(seen.clone())));
        let Some((other, cause)) = causes.find(|(_, cause)| *cause != seen) else { return (group, failure) };
        (other, Breach { node: failure.node.filter(|_| other == group), ..cause.into() })
    }

    fn words(&self, _: usize, id: u64, _: Option<&Ended>) -> (u32, String) {
        (self.open[&id].0, format!("request {id}"))
    }

    fn ask(&mut self, draw: &mut Draw<'_>, group: usize, id: u64, _: Wish) -> Option<Request> {
        let now = draw.now().as_micros() as u64;
        let (at, group) = (self.at(now), self.groups.entry(group).or_insert_with(|| Group::new(&self.check)));

        let client = *group.idle.iter().nth(draw.below(group.idle.len().max(1) as u64) as usize)?;
        let ask = group.kit.ask(draw, client);
        group.idle.remove(&client);
        self.open.insert(id, (client, group.kit.invoked(id, &ask, at)));
        Some(match ask {
            Ask::Command(command) => Request::Command(
                postcard::to_allocvec(&command).expect("a command can be encoded with postcard"),
            ),
            Ask::Query(query) => Request::Query(Rc::new(query)),
        })
    }

    fn end(&mut self, now: u64, group: usize, id: u64, how: Ended) {
        let ((client, operation), at) =
            (self.open.remove(&id).expect("each request ends once"), self.at(now));
        let Group { kit, idle, .. } = self.group(group);
        idle.insert(client);
        let answer = match how {
            Ended::Response(bytes) => Answer::Response(
                postcard::from_bytes(&bytes).expect("a response can be read back with postcard"),
            ),
            Ended::Answer(answer) => {
                Answer::Answer(*answer.downcast::<S::Answer>().expect("this state machine has answered"))
            }
            Ended::Refused => return kit.failed(operation),
            Ended::Unknown => return kit.unknown(operation),
        };
        kit.answered(operation, &answer, at);
    }

    fn worked(&mut self, group: usize, node: usize, state: &mut dyn Any) -> Result<(), Failure> {
        let keeps_states = !self.check.rules.invariants.is_empty() && !self.check.wishes.has_store;
        let (Group { kit, states, .. }, own) =
            (self.group(group), state.downcast_mut::<Watched<S>>().expect("this service has made it"));
        states.remove(&node);
        let mut all: Vec<_> = states.iter_mut().map(|(node, state)| (*node, state)).collect();
        all.insert(all.partition_point(|(other, _)| *other < node), (node, &mut *own));
        kit.applied(node, all.into_iter())?;
        states.extend(keeps_states.then(|| (node, own.clone())));
        Ok(())
    }

    fn verdict(&mut self, group: usize) -> Result<(), Failure> {
        self.group(group).kit.verdict(false).map(drop)
    }
}
