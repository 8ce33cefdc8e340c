//! The steps of a walk. They are drawn without a look at the cluster, and each is possible at any time. So any part of a walk is a walk.

mod bytes;
mod scenario;
mod timing;
mod words;

use std::ops::Range;

use serde::{Deserialize, Serialize};

pub(crate) use self::scenario::Scenario;
pub(crate) use self::timing::Timing;
use crate::dice::Dice;

/// A walk has so many rounds, of about so many steps and a calm.
const ROUNDS: u64 = 3;
const STEPS: u64 = 64;
/// One walk in so many has a further round, with a flood in its middle.
const FLOODS: u64 = 12;

/// One walk of a cluster in this many loses the cluster in its last round.
const LOSSES: u64 = 3;

/// One walk in so many is that of two links.
const PAIRS: u64 = 10;
/// A walk has at most this many steps.
pub(crate) const STEPS_MAX: usize = 1_000;
/// A step makes at most this many calls.
pub(crate) const TIMES_MAX: u64 = 64;
/// The most voters of a walk, and of a `Check`.
pub(crate) const VOTERS_MAX: u8 = 7;

/// All that decides a walk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Walk {
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_of_pair: bool,
    /// Outside of a `Check`, the nodes run the key-value store instead of the ledger.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_of_store: bool,
    pub(crate) settings: Dice,
    /// The number of voters of a user's state machine. For the ledger, `settings` draws it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) voters: Option<u8>,
    /// With this, the walk has the timed schedule, and otherwise the shuffled one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) timing: Option<Timing>,
    pub(crate) steps: Vec<Step>,
    #[serde(skip)]
    pub(crate) fork: Option<Fork>,
}

/// After this event, a run draws other random numbers than its plan says. Each `future` gives others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fork {
    pub(crate) event: u64,
    pub(crate) future: u64,
}

/// What orders the events of a walk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Schedule {
    /// Any input can be overtaken by any number of others, and the clocks move only in steps.
    Shuffled,
    /// Latency, bandwidth and disk speed order the inputs.
    Timed,
}

/// What runs on the machines of a walk.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Workload {
    Ledger,
    /// Two links without replicas.
    Links,
    /// A user's state machine. With `has_all_faults`, each round draws from all kinds of step. A step makes up to `calls_max` calls.
    Application {
        voters: u8,
        has_all_faults: bool,
        calls_max: u64,
    },
}

impl Walk {
    /// The walk with this number, of a seed. Some walks of the ledger test two links instead.
    pub(crate) fn of(seed: u64, number: u64, workload: Workload, schedule: Schedule) -> Walk {
        let d = &mut Dice(Dice(Dice(seed).roll() ^ number).roll());
        let is_of_pair = d.one_in(PAIRS) && (workload, schedule) == (Workload::Ledger, Schedule::Shuffled);
        let voters = if let Workload::Application { voters, .. } = workload { Some(voters) } else { None };
        let settings = d.split();
        let steps = draw(if is_of_pair { Workload::Links } else { workload }, schedule, d);
        let timing = (schedule == Schedule::Timed).then(|| Timing::draw(d));
        Walk { is_of_pair, is_of_store: false, settings, voters, timing, steps, fork: None }
    }

    /// Why a run cannot start from this walk, if somebody has edited it.
    pub(crate) fn mistake(&self) -> Option<&'static str> {
        let mistakes = [
            (self.steps.len() > STEPS_MAX, "must have at most 1,000 steps"),
            (self.steps.iter().any(|step| step.times > TIMES_MAX), "must have no step with `times` above 64"),
            (
                self.steps.iter().any(|step| step.times != 1 && step.what != Call),
                "must have `times` only in steps of the kind `Call`",
            ),
            (
                self.voters.is_some_and(|voters| !(1..=VOTERS_MAX).contains(&voters)),
                "must have 1 to 7 voters",
            ),
            // No rule holds after the forged messages of some checkups.
            (
                self.steps.iter().rev().skip(1).any(|step| step.what == Checkup),
                "must have no step after a `Checkup`",
            ),
            (
                self.is_of_pair && (self.is_of_store || self.voters.is_some() || self.timing.is_some()),
                "must not have `is_of_pair` beside `is_of_store`, `voters` or `timing`",
            ),
        ];
        let mistake = mistakes.into_iter().find(|(is_made, _)| *is_made).map(|(_, mistake)| mistake);
        mistake.or_else(|| self.timing?.mistake())
    }

    /// What orders its events.
    #[must_use]
    pub fn schedule(&self) -> Schedule {
        if self.timing.is_some() { Schedule::Timed } else { Schedule::Shuffled }
    }

    /// The same walk up to this event, with other random numbers afterwards.
    #[must_use]
    pub fn forked(&self, event: u64, future: u64) -> Walk {
        Walk { fork: Some(Fork { event, future }), ..self.clone() }
    }

    /// The same walk with fewer repetitions of one step, if that step has several.
    #[must_use]
    pub fn halved(&self, place: usize) -> Option<Walk> {
        let mut walk = self.clone();
        walk.steps.get_mut(place).filter(|step| step.times > 1)?.times /= 2;
        Some(walk)
    }

    /// Whether it was drawn for a user's state machine and clients.
    #[must_use]
    pub fn is_of_application(&self) -> bool {
        self.voters.is_some()
    }

    /// The number of its steps.
    #[must_use]
    pub fn length(&self) -> usize {
        self.steps.len()
    }

    /// The same walk without the steps at these places, if it has any of them.
    #[must_use]
    pub fn without(&self, places: Range<usize>) -> Option<Walk> {
        let mut walk = (places.start < self.length()).then(|| self.clone())?;
        walk.steps.drain(places.start..places.end.min(self.length()));
        Some(walk)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Step {
    pub(crate) what: Move,
    pub(crate) at: Place,
    /// The number of calls, if the move is `Call`.
    #[serde(default = "once", skip_serializing_if = "is_once")]
    pub(crate) times: u64,
    /// Only so many inputs are handled afterwards, and not all that are due.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) inputs: Option<u64>,
    /// For all that is left to chance until the next step.
    pub(crate) dice: Dice,
}

impl Step {
    pub(crate) fn new(what: Move, at: Place, d: &mut Dice) -> Step {
        Step { what, at, times: 1, inputs: None, dice: d.split() }
    }
}

fn once() -> u64 {
    1
}

fn is_once(times: &u64) -> bool {
    *times == 1
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Place {
    Focus,
    Leader,
    Any,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Move {
    /// The node becomes the focus, and other kinds of input are delayed, lost and doubled.
    Weather,
    /// All faults end, and the cluster must settle and serve.
    Calm,
    /// A heartbeat interval passes, or a part of it.
    Beat,
    /// Several of them pass, one by one or at once.
    Wait,
    ClockBack,
    /// The clock of a leader jumps ahead, and with it the time that an application sees. The ledger ignores this move.
    ClockAhead,
    /// Some delayed inputs are due.
    Release,
    /// Old messages come again.
    Echo,
    Pause,
    Isolate,
    /// The node becomes the focus, is cut off, and takes many requests.
    Strand,
    /// The same with dozens of requests, since a follower paces its repeats only if it has many forwards open.
    Swamp,
    CutLink,
    Mend,
    Link,
    Commands,
    Retry,
    Query,
    Open,
    Close,
    Snapshot,
    Backup,
    Transfer,
    /// The others are told that the node is gone, and get the time for an election.
    Depose,
    Members,
    /// All servers become voters.
    Join,
    Cancel,
    Level,
    Limits,
    Seal,
    Scrub,
    DiskLow,
    /// One of the next two.
    Crash,
    Kill,
    PowerLoss,
    FailDisk,
    FailStore,
    DamageState,
    Rot,
    /// Rot, and a crash.
    Decay,
    LoseStore,
    Wipe,
    CopyDisk,
    RollBack,
    /// Those two, with a heartbeat interval between them.
    Rewind,
    /// One move is made dozens or thousands of times.
    Flood,
    /// A calm, after which one feature must have its effect.
    Checkup,
    /// The cluster is lost, and a new one begins from this node.
    Refound,
    /// A minority gets lasting faults, all other faults end, and the majority must serve.
    Outage,
    /// A command through the shipped client, or the next operation of an application.
    Call,
    /// A query through the shipped client, which may have a bound on its staleness.
    Read,
    Feed,
    /// The process hands over if it leads, and exits.
    Shutdown,
    /// Under the timed schedule, requests begin to arrive at a steady rate.
    Load,
    /// Messages for another cluster, epoch or disk arrive.
    Foreign,
    /// Answers of an earlier term arrive that name the leader's present round.
    OldAnswers,
    /// The next leader stores its first entry, sends it to nobody, and then crashes or is cut off.
    FailNextLeader,
    /// An operation in the next batch fails. A failed sync leaves data readable that is not durable.
    FailWrite,
    /// The next read of entries or of a snapshot fails.
    FailRead,
    /// The files are copied to another disk, which the next process notices.
    CopyFiles,
    /// A calm, after which a fixed sequence of faults must have one outcome.
    Scenario(Scenario),
}

impl Move {
    /// Whether the move has an effect if the nodes run a user's state machine. The others need the ledger, or damage the log. What a
    /// state machine sees of such damage, a snapshot that replaces its state, it also sees after a partition.
    pub(crate) fn suits_applications(self) -> bool {
        !matches!(
            self,
            ClockBack
                | Retry
                | Open
                | Close
                | Backup
                | Level
                | Seal
                | Scrub
                | DamageState
                | Rot
                | Decay
                | CopyDisk
                | RollBack
                | Rewind
                | Flood
                | Refound
                | Outage
                | Read
                | Feed
                | Foreign
                | OldAnswers
                | FailRead
                | CopyFiles
                | Move::Scenario(_)
        )
    }
}

use Move::*;
use Place::{Any, Focus, Leader};

/// Steps that follow each other, with any others between them.
type Phrase = &'static [(Move, Place)];

/// One round in so many has a phrase, with a multiple of this weight.
const PHRASES: [(u64, u64, Phrase); 60] = [
    (1, 8, &[(Beat, Any)]),
    (2, 2, &[(Wait, Any)]),
    (6, 2, &[(ClockBack, Focus)]),
    (8, 2, &[(Beat, Any), (ClockBack, Leader)]),
    (1, 3, &[(Release, Focus)]),
    (6, 2, &[(Echo, Focus)]),
    (6, 2, &[(Echo, Leader)]),
    (4, 2, &[(Pause, Focus)]),
    (3, 2, &[(Isolate, Focus)]),
    (4, 2, &[(CutLink, Any)]),
    (1, 3, &[(Mend, Any)]),
    (4, 3, &[(Link, Focus)]),
    (1, 3, &[(Commands, Leader)]),
    (1, 3, &[(Commands, Focus)]),
    (2, 3, &[(Retry, Any)]),
    (2, 6, &[(Query, Focus)]),
    (3, 3, &[(Query, Any)]),
    (2, 3, &[(Call, Any)]),
    (3, 3, &[(Read, Focus)]),
    (8, 2, &[(Read, Focus), (Isolate, Focus), (Commands, Leader), (Wait, Any), (Read, Focus)]),
    (6, 2, &[(Feed, Any)]),
    (6, 2, &[(Shutdown, Leader)]),
    (2, 1, &[(Open, Any)]),
    (4, 1, &[(Close, Any)]),
    (2, 3, &[(Snapshot, Leader)]),
    (2, 4, &[(Snapshot, Focus)]),
    (8, 1, &[(Backup, Any)]),
    (3, 3, &[(Transfer, Leader)]),
    (3, 4, &[(Members, Leader)]),
    (4, 2, &[(Cancel, Leader)]),
    (4, 3, &[(Level, Leader)]),
    (6, 2, &[(Limits, Any)]),
    (3, 2, &[(Seal, Focus)]),
    (4, 3, &[(Scrub, Focus)]),
    (6, 2, &[(DiskLow, Focus)]),
    (3, 2, &[(Crash, Focus)]),
    (6, 2, &[(Crash, Any)]),
    (6, 2, &[(FailDisk, Focus)]),
    (6, 2, &[(FailStore, Focus)]),
    (3, 4, &[(DamageState, Focus)]),
    (6, 1, &[(Rot, Focus)]),
    (5, 2, &[(Decay, Focus)]),
    (8, 1, &[(LoseStore, Focus)]),
    (3, 2, &[(Wipe, Any)]),
    (3, 2, &[(CopyDisk, Focus)]),
    (5, 2, &[(RollBack, Focus)]),
    (8, 2, &[(Pause, Leader), (Depose, Leader), (Commands, Leader)]),
    // A follower needs a snapshot.
    (2, 4, &[(Isolate, Focus), (Commands, Leader), (Snapshot, Leader), (Mend, Any), (Beat, Any)]),
    // The state is replaced while snapshots are taken.
    (
        6,
        3,
        &[(DamageState, Focus), (Commands, Leader), (Snapshot, Leader), (Snapshot, Focus), (Query, Focus)],
    ),
    (6, 2, &[(Swamp, Focus), (Beat, Any), (Seal, Focus), (Beat, Any), (Mend, Any)]),
    (2, 3, DIVERGE),
    (4, 2, &[(Depose, Leader)]),
    (8, 2, &[(Foreign, Any)]),
    // Two leaders in a row have entries that nobody else gets, and the first may be elected again (Raft figure 8).
    (
        6,
        2,
        &[(Strand, Leader), (FailNextLeader, Any), (Commands, Leader), (Wait, Any), (Wait, Any), (Mend, Any)],
    ),
    (8, 2, &[(Isolate, Leader), (Query, Leader), (OldAnswers, Leader)]),
    (8, 1, &[(Crash, Leader), (FailNextLeader, Any), (Wait, Any), (Mend, Any)]),
    (6, 2, &[(FailWrite, Focus), (Commands, Leader)]),
    (8, 2, &[(FailRead, Leader)]),
    (8, 1, &[(CopyFiles, Focus)]),
    // Answers to an earlier process reach the next one, which numbers its questions anew.
    (8, 2, &[(Query, Focus), (Crash, Focus), (Commands, Leader), (Beat, Any), (Query, Focus), (Echo, Focus)]),
];

/// A leader is cut off with entries that nobody else gets, and is replaced. One of the `SEQUELS` follows.
const DIVERGE: Phrase = &[(Strand, Leader), (Depose, Leader)];

/// What happens to a node with a stale end of its log. Many mistakes compare only indexes, and show only if that end is the longer one.
const SEQUELS: [Phrase; 6] = [
    &[(Commands, Leader), (Mend, Any), (Beat, Any)],
    &[(Snapshot, Leader), (Mend, Any), (Beat, Any), (Beat, Any), (Crash, Focus)],
    &[(Members, Leader), (Beat, Any), (Mend, Any), (Wait, Any)],
    &[(Mend, Any), (Beat, Any), (Beat, Any), (Decay, Focus), (Beat, Any)],
    &[(Mend, Any), (Beat, Any), (Transfer, Leader), (Commands, Leader), (Strand, Leader)],
    &[(CopyDisk, Focus), (Mend, Any), (Beat, Any), (Commands, Leader), (RollBack, Focus)],
];

/// In a round in which clocks jump ahead, this follows one step in so many.
const JUMP_ODDS: u64 = 12;
/// Restarts reveal most mistakes of a state machine, so a further crash follows one step of an application in so many.
const CRASH_ODDS: u64 = 16;

/// The moves that mean something to a pair of links.
const OF_PAIRS: [Move; 9] = [Beat, Wait, Release, Isolate, CutLink, Mend, Link, Commands, Crash];

fn draw(workload: Workload, schedule: Schedule, d: &mut Dice) -> Vec<Step> {
    let (is_of_pair, is_of_ledger) = (workload == Workload::Links, workload == Workload::Ledger);
    let is_of_application = !is_of_pair && !is_of_ledger;
    let suits = |(what, _): &(Move, Place)| match workload {
        Workload::Ledger => true,
        Workload::Links => OF_PAIRS.contains(what),
        Workload::Application { .. } => what.suits_applications(),
    };
    let has_all = matches!(workload, Workload::Application { has_all_faults: true, .. });
    let mut steps = Vec::new();
    for round in 0..=ROUNDS {
        if round == ROUNDS && (is_of_application || !d.one_in(FLOODS)) {
            break;
        }
        let (first, mut sum) = (steps.len(), 0);
        let sums = PHRASES.map(|(odds, weight, phrase)| {
            let is_on = (d.one_in(odds) || has_all) && phrase.iter().all(suits);
            sum += if is_on { weight * d.octaves(if odds == 1 { 3 } else { 4 }) } else { 0 };
            sum
        });
        let (haste, end) = (d.pick(&[2, 4, 16]), steps.len() as u64 + STEPS / 4 + d.below(3 * STEPS / 2));
        let has_jumps = is_of_application && (has_all || d.one_in(4));
        let mut to_come = vec![(Weather, Any)];
        if schedule == Schedule::Timed {
            to_come.insert(0, (Load, Any));
        }
        if steps.is_empty() && !is_of_pair && d.one_in(2) {
            // A member that has joined knows less than a founder.
            to_come.extend([(Beat, Any), (Join, Leader), (Calm, Any)]);
        } else if steps.is_empty() && !is_of_pair && d.one_in(2) {
            // Logs that are empty, or have one entry, are an edge case of each comparison of logs.
            to_come.extend([(Wait, Any), (Mend, Any), (Wait, Any), (FailNextLeader, Any)]);
        }
        while let Some((what, at)) = to_come.pop().filter(|_| (steps.len() as u64) < end) {
            let inputs = d.one_in(haste).then(|| d.octaves(4) - 1);
            let at = if d.one_in(12) { Any } else { at };
            steps.push(Step { inputs, ..Step::new(what, at, d) });
            if let Workload::Application { calls_max, .. } = workload
                && d.one_in(2)
            {
                steps.push(Step {
                    times: 1 + d.below(calls_max),
                    inputs,
                    ..Step::new(Call, d.pick(&[Leader, Leader, Any]), d)
                });
            }
            if is_of_application && d.one_in(CRASH_ODDS) {
                steps.push(Step::new(Crash, Any, d));
            }
            if has_jumps && d.one_in(JUMP_ODDS) {
                steps.push(Step::new(ClockAhead, Leader, d));
            }
            if to_come.is_empty() || d.one_in(4) {
                let drawn = d.below(sum);
                let phrase = PHRASES[sums.partition_point(|sum| *sum <= drawn)].2;
                let sequel = if phrase == DIVERGE { d.pick(&SEQUELS) } else { &[] };
                to_come.extend(phrase.iter().chain(sequel).rev());
            }
        }
        if round == ROUNDS {
            let flood = Step::new(Flood, d.pick(&[Focus, Leader]), d);
            steps.insert(first.midpoint(steps.len()), flood);
        }
        if round == ROUNDS - 1 && is_of_ledger && d.one_in(LOSSES) {
            let loss = [(Refound, Focus), (Weather, Any), (Join, Leader)];
            let middle = first.midpoint(steps.len());
            steps.splice(middle..middle, loss.map(|(what, at)| Step::new(what, at, d)));
        }
        steps.push(Step::new(Calm, Focus, d));
    }
    if !is_of_pair {
        steps.push(Step::new(Checkup, Any, d));
    }
    if is_of_ledger {
        let outage = Step::new(Outage, d.pick(&[Leader, Leader, Any]), d);
        // The last two steps heal all faults.
        steps.insert(steps.len() - 2, outage);
        for scenario in Scenario::draw(schedule, d) {
            steps.insert(steps.len() - 1, Step::new(Move::Scenario(scenario), Any, d));
        }
    }
    steps
}
