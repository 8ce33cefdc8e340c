//! A run of the preset `groups` as the kinds of fault in its first phase, the *storm*, and its later stages. The generator edits it
//! before it turns it into steps. The releases 0.1 stored runs in this form, so it also reads their files.

use serde::Deserialize;
use serde_json::Value;

use super::Walks;
use crate::dice::Dice;
use crate::steps::Place::{Any, Focus};
use crate::steps::{
    Fault, GroupOptions, JobKind, Links, Move, MultiRaft, Network, Rate, STEPS_MAX, Stage, Step, Timing, Walk,
};
use crate::world::ELECTION_TIMEOUT;

/// A round of the storm takes about this many microseconds.
const ROUND_US: u64 = ELECTION_TIMEOUT / 6 + 3_000;
/// A walk has at most this many rounds, each of up to four steps. A longer storm is divided among several walks.
const ROUNDS_MAX: u64 = STEPS_MAX as u64 / 4 - 10;
/// A run has at most this many walks.
const WALKS_MAX: u64 = 1_000;
/// The operator has a new wish in one round of this many.
const OPERATOR_ODDS: u64 = 5;

/// Times are in microseconds.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GroupsDraft {
    pub seed: u64,
    pub groups: usize,
    /// The clients of each group.
    pub clients: u32,
    /// One for each node: the rate of its clock, in parts per million of true time.
    pub clock_rates: Vec<u64>,
    /// The length of the storm.
    pub storm: u64,
    /// A kind that is listed twice strikes twice as often.
    pub faults: Vec<StormFault>,
    /// One round in this many has a fault.
    pub pace: u64,
    /// They run in the order of [`Stage`].
    pub stages: Vec<Stage>,
    /// Whether the operator moves, restarts and deletes groups. Otherwise it only creates and repairs them.
    pub has_operator: bool,
    pub has_sessions: bool,
    #[serde(default)]
    pub has_services: bool,
    #[serde(default)]
    pub applies_in_place: bool,
    /// The longest times of a healthy datagram and of a healthy sync.
    pub delay: u64,
    pub sync: u64,
    /// Of all healthy links. It is enough for the heartbeats of all groups, and not for a flood.
    pub rate: Option<Rate>,
    pub settings: GroupOptions,
}

/// A kind of fault in the first phase of a run. Each seed turns on some kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub enum StormFault {
    /// One node is killed or loses power.
    Crash,
    /// A kill, a power loss or an I/O error at any disk operation of a batch, a job or a recovery.
    Interruption,
    /// All nodes lose power.
    Blackout,
    /// A node stays down or is paused, or its disk is slow or hangs.
    Machine,
    /// A disk has at most 16 KiB of free space for a while, and each operation that needs more fails.
    FullDisk,
    /// The jobs of one kind find no thread.
    Threads,
    /// Lost, duplicated and late datagrams; links of 1 to 64 kB/s; partitions, also one-way and partial.
    Links,
    /// A state machine stalls, panics or has a wrong digest.
    State,
    /// A read of a job fails.
    RefusedRead,
    /// Sectors are flipped, zeroed or misplaced, and files are lost or truncated, while the node is down.
    DamageAtRest,
    /// The same damage while the node runs.
    Damage,
    /// Sectors become unreadable, in half of the cases just after a power loss.
    BadSector,
    /// A disk is replaced by an earlier copy of itself.
    Rollback,
    /// The files are replaced by earlier copies of themselves. The host sees that they are copies, so no group is excused unless
    /// that node is its only voter.
    FileCopy,
}

impl StormFault {
    /// A lasting fault of this kind, among so many groups. None if the kind has no duration.
    #[allow(clippy::wildcard_enum_match_arm, reason = "the other kinds strike once")]
    pub fn draw(self, groups: usize, timing: &Timing, d: &mut Dice) -> Option<Fault> {
        let (some, group) = (if d.one_in(2) { u8::MAX } else { d.roll() as u8 }, d.place(groups.max(1)));
        let cut = |to, from| Fault::Cut(Links::Machines { to, from });
        let rate = Rate { bytes_per_second: 1_000 * d.octaves(6), queue_bytes: 500 * d.octaves(4) };
        Some(match self {
            StormFault::Machine => d.pick(&[Fault::Kill, Fault::Pause, Fault::DiskHung, timing.slow_disk()]),
            StormFault::FullDisk => Fault::DiskFull(d.pick(&[0, 1 << 10, 4 << 10, 16 << 10])),
            StormFault::Threads => Fault::Starved(d.pick(&[JobKind::Read, JobKind::Files, JobKind::Apply])),
            StormFault::Links => {
                d.pick(&[Fault::Lossy, Fault::Narrow(rate), cut(some, some), cut(some, 0), cut(0, some)])
            }
            StormFault::State => d.pick(&[Fault::Stuck, Fault::Stuck, Fault::Panics, Fault::Diverges])(group),
            _ => return None,
        })
    }
}

impl Timing {
    /// The fault with which a sync takes up to half an election timeout.
    pub fn slow_disk(&self) -> Fault {
        Fault::DiskSlow((ELECTION_TIMEOUT / 3 / self.sync_us.max(1)).max(1))
    }
}

impl GroupsDraft {
    /// Converts a file of a release 0.1, whose names are already in today's spelling. Adds what the walk does not keep to `notes`.
    pub(super) fn convert(mut keys: Value, notes: &mut Vec<String>) -> serde_json::Result<Walks> {
        let [_, requests] = ["version", "requests"].map(|key| keys.as_object_mut()?.remove(key));
        notes.push("It keeps its sizes, options, stages and kinds of fault, but draws the faults and the rates of the clocks anew.".to_owned());
        notes.extend(
            requests.filter(Value::is_array).map(|_| "Its list of `requests` was not kept.".to_owned()),
        );
        let mut draft = GroupsDraft::deserialize(keys)?;
        if let Some(last) = draft.stages.iter().copied().filter(|stage| stage.ends_walk()).min() {
            let later = draft.stages.extract_if(.., |stage| *stage > last).count();
            notes.extend((later > 0).then(|| format!("Its stages after `{last:?}` were not kept.")));
        }
        let plan = Walks::from(draft);
        let split = format!(
            "Its storm was divided among {} walks, at most {WALKS_MAX}, each with a new cluster.",
            plan.walks.len()
        );
        notes.extend((plan.walks.len() > 1).then_some(split));
        Ok(plan)
    }

    fn timing(&self) -> Timing {
        let drift_ppm = self
            .clock_rates
            .iter()
            .map(|rate| rate.abs_diff(1_000_000))
            .fold(0, u64::max)
            .min(Timing::DRIFT_PPM_MAX);
        let network =
            Network { jitter_us: self.delay - self.delay / 4, link: self.rate, ..Network::default() };
        let (latency_us, sync_us) = (1 + self.delay / 4, self.sync / 8 * 5);
        Timing { latency_us, sync_us, apply_us: 125, drift_ppm, network, ..Timing::fast() }
    }

    fn walk(&self, rounds: u64, d: &mut Dice) -> Walk {
        let (timing, first) = (self.timing(), d.pick(&[0, 18, 18]));
        let (mut steps, mut has_copy) = (Vec::new(), false);
        for round in 0..rounds {
            if round >= first && !self.faults.is_empty() && d.one_in(self.pace) {
                // The operator replaces the groups that it deletes.
                let groups = self.groups + (round / 64) as usize;
                steps.push(draw_fault(d.pick(&self.faults), (groups, &timing), &mut has_copy, d));
            }
            steps.push(Step::new(Move::Commands, Any, d));
            steps.extend(
                (self.has_operator && d.one_in(OPERATOR_ODDS)).then(|| Step::new(Move::Members, Any, d)),
            );
            steps.push(Step::new(Move::Beat, Any, d));
        }
        let mut stages = [self.stages.as_slice(), &[Stage::Close]].concat();
        stages.sort_unstable();
        stages.dedup();
        steps.extend(stages.into_iter().map(|stage| Step::new(Move::Stage(stage), Any, d)));
        // Only `Beat` and the stages let time pass.
        steps.iter_mut().for_each(|step| step.inputs = Some(0));
        let GroupsDraft {
            groups: count,
            has_sessions,
            has_services,
            applies_in_place,
            settings: options,
            ..
        } = *self;
        Walk {
            voters: Some(self.clock_rates.len().min(u8::MAX.into()) as u8),
            timing: Some(timing),
            groups: Some(MultiRaft { count, has_sessions, has_services, applies_in_place, options }),
            ..Walk::new(d.split(), steps)
        }
    }
}

/// Most damage is at the focus, so that most groups keep a majority. A rollback needs an earlier step that has copied the disk.
#[allow(clippy::wildcard_enum_match_arm, reason = "the other kinds last")]
fn draw_fault(
    kind: StormFault,
    (groups, timing): (usize, &Timing),
    has_copy: &mut bool,
    d: &mut Dice,
) -> Step {
    let frail = if d.one_in(8) { Any } else { Focus };
    let (what, at) = match kind {
        _ if let Some(fault) = kind.draw(groups, timing, d) => {
            let for_ms = Some(d.octaves(6) * ELECTION_TIMEOUT / 6_000);
            return Step { for_ms, ..Step::new(Move::Fault(fault), Any, d) };
        }
        StormFault::Crash => (Move::Crash, Any),
        StormFault::Interruption => (Move::FailWrite, Any),
        StormFault::Blackout => (Move::Blackout, Any),
        StormFault::RefusedRead => (Move::FailRead, Any),
        StormFault::DamageAtRest => (Move::Decay, frail),
        StormFault::Damage => (Move::Rot, frail),
        StormFault::BadSector => (Move::BadSector, frail),
        _ if !std::mem::replace(has_copy, !*has_copy) => (Move::CopyDisk, Focus),
        StormFault::FileCopy => (Move::CopyFiles, Focus),
        _ => (Move::RollBack, Focus),
    };
    Step::new(what, at, d)
}

impl From<GroupsDraft> for Walks {
    fn from(draft: GroupsDraft) -> Walks {
        let (rounds, d) = (draft.storm.div_ceil(ROUND_US).max(1), &mut Dice(draft.seed).split().split());
        let count = rounds.div_ceil(ROUNDS_MAX).min(WALKS_MAX);
        let walks = (0..count).map(|_| draft.walk((rounds / count).min(ROUNDS_MAX), d)).collect();
        Walks { seed: draft.seed, clients: draft.clients, scale: 1, walks }
    }
}
