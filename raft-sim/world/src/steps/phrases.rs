//! Draws the steps of a walk with many short faults. Each round picks from its own mix of phrases (swarm testing).

use super::Move::*;
use super::Place::{Any, Focus, Leader};
use super::{Move, Place, Scenario, Schedule, Step, Timing, Walk};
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
        /// The processes are those of a user's `Subject`, and run the key-value store.
        is_subject: bool,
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
        Walk { is_of_pair, voters, timing, ..Walk::new(settings, steps) }
    }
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
                | BadSector
                | Move::Scenario(_)
        )
    }

    /// Whether the move has an effect if the processes are those of a `Subject`, provided that it has the capability.
    pub(crate) fn suits_subjects(self) -> bool {
        let needs_node =
            matches!(self, Link | Cancel | Limits | FailDisk | FailStore | LoseStore | Wipe | Shutdown);
        (self.suits_applications() && !needs_node) || matches!(self, DamageState | Foreign | OldAnswers)
    }
}

/// Steps that follow each other, with any others between them.
pub(super) type Phrase = &'static [(Move, Place)];

/// One round in so many has a phrase, with a multiple of this weight.
pub(super) const PHRASES: [(u64, u64, Phrase); 60] = [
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
        Workload::Application { is_subject: true, .. } => what.suits_subjects(),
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
