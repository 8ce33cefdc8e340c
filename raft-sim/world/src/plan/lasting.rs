//! A run of the preset `lasting` as lists of faults, tasks and surges, which the generator edits before it turns them into steps. The
//! releases 0.1 stored runs in this form, so it also reads their files.

mod coincidences;
mod draw;
mod fitted;

use serde::Deserialize;
use serde_json::Value;

pub use self::fitted::Hardship;
use crate::dice::Dice;
use crate::lasting::Capacity;
use crate::plan::Walks;
use crate::steps::{self, Deployment, Fault, Move, Place, Signs, Step, Task, Timing, Variety, Walk};
use crate::world::{MACHINES_MAX, SECOND};

/// The commands of the past come within this time, from the second second on. Two seconds later, all voters take a snapshot.
const PAST_MS: u64 = 6_000;
/// What the sender of a stream buffers.
const STREAM_BUFFER_BYTES: u64 = 4 << 20;
/// A user's state machine begins with this many clients, and gets more while all are busy. So a small run has few closing operations.
const CLIENTS: u32 = 3;

/// The fields have the meanings of those in [`Deployment`] and [`Timing`].
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LastingDraft {
    seed: u64,
    voters: u8,
    seconds: u64,
    has_default_settings: bool,
    #[serde(default)]
    has_mixed_settings: bool,
    /// By machine: how much faster than true time its clock runs.
    #[serde(default)]
    clock_ppm: Vec<i32>,
    /// The draft is for a subject.
    #[serde(default)]
    is_bare: bool,
    #[serde(default = "one")]
    byte_weight: u64,
    #[serde(default)]
    signs: Signs,
    #[serde(default)]
    has_readers: bool,
    #[serde(default)]
    has_shared_seed: bool,
    network: Network,
    hardware: Hardware,
    load: Load,
    faults: Vec<Outage>,
    /// The operator does them in this order.
    tasks: Vec<Appointment>,
}

fn one() -> u64 {
    1
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Network {
    bytes_per_second: u64,
    queue_ms: u64,
    latency_us: u64,
    loss_ppm: u64,
    #[serde(default)]
    duplicate_ppm: u64,
    #[serde(default)]
    old_ppm: u64,
    is_stream: bool,
    #[serde(default)]
    far_us: u64,
    send_buffer_bytes: Option<u64>,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Hardware {
    disk_bytes_per_second: u64,
    sync_us: u64,
    command_us: u64,
    state_bytes: u64,
    install_bytes_per_second: u64,
    is_on_disk: bool,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Load {
    /// Short commands in the first seconds, after which all take a snapshot. So the cluster has a past that no log holds.
    past: u64,
    steady: Requests,
    /// If present, the cluster is nearly idle: a steady request comes every so many milliseconds on average, whatever its rate says.
    idle_ms: Option<u64>,
    surges: Vec<Surge>,
    /// The requests that a shrunk file has kept.
    only: Option<Vec<u64>>,
}

#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Requests {
    per_second: u64,
    reads_percent: u64,
    bytes: u64,
}

/// A burst, or a time of overload.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Surge {
    at_ms: u64,
    for_ms: u64,
    requests: Requests,
    /// Who gets them; all voters without this.
    target: Option<Place>,
    is_once: bool,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Outage {
    at_ms: u64,
    for_ms: Option<u64>,
    target: Place,
    what: Fault,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Appointment {
    at_ms: u64,
    what: Task,
}

impl Requests {
    fn step(self, is_once: bool) -> Move {
        let Requests { per_second, reads_percent, bytes } = self;
        Move::Requests(steps::Requests {
            interval_us: (SECOND / per_second.max(1)).max(1),
            reads_percent,
            bytes,
            is_once,
        })
    }
}

impl LastingDraft {
    /// Converts a file of a release 0.1, whose names are already in today's spelling. Adds what the walk does not keep to `notes`.
    pub(crate) fn convert(mut keys: Value, notes: &mut Vec<String>) -> serde_json::Result<Walks> {
        // This key named the machines that ran a release without links.
        let without_links = keys.as_object_mut().and_then(|keys| keys.remove("without_links"));
        let draft = LastingDraft::deserialize(keys)?;
        let newcomers = draft.tasks.iter().filter(|task| task.what.has_newcomer()).count();
        let lost = [
            (without_links.is_some_and(|it| it != 0), "All its machines have links now."),
            (draft.is_bare, "It was written for a `Hunt`, and only that test runs its subject."),
            (draft.load.only.is_some(), "Its list `only` was not kept, so clients send all requests."),
            (
                !draft.clock_ppm.is_empty(),
                "Each clock is exact, or drifts by as much as the worst one of the file.",
            ),
            (
                usize::from(draft.voters) + newcomers > MACHINES_MAX,
                "Tasks that need a ninth machine are skipped.",
            ),
        ];
        notes.push(
            "It keeps its hardware, settings, load, faults and tasks, but draws other random numbers."
                .to_owned(),
        );
        notes.extend(lost.into_iter().filter(|(is_lost, _)| *is_lost).map(|(_, note)| note.to_owned()));
        Ok(draft.into())
    }

    /// The cost of a request of so many bytes of the draft.
    fn cost(&self, bytes: u64) -> u64 {
        Capacity::of(&self.cluster().in_real_bytes(), self.is_bare).cost(bytes.div_ceil(self.byte_weight))
    }

    /// The walk without its steps.
    fn cluster(&self) -> Walk {
        let Network {
            bytes_per_second, queue_ms, latency_us, loss_ppm, duplicate_ppm, old_ppm, far_us, ..
        } = self.network;
        let Hardware {
            disk_bytes_per_second,
            sync_us,
            command_us,
            state_bytes,
            install_bytes_per_second,
            is_on_disk,
        } = self.hardware;
        let network = steps::Network { far_us, ..steps::Network::default() };
        let network = if self.network.is_stream {
            steps::Network { stream_buffer_bytes: Some(STREAM_BUFFER_BYTES), ..network }
        } else {
            let (jitter_us, queue_ms, send_buffer_bytes) =
                (latency_us / 16, Some(queue_ms), self.network.send_buffer_bytes);
            steps::Network {
                jitter_us,
                loss_ppm,
                duplicate_ppm,
                old_ppm,
                queue_ms,
                send_buffer_bytes,
                ..network
            }
        };
        let drift_ppm = self.clock_ppm.iter().map(|ppm| ppm.unsigned_abs().into()).fold(0, u64::max);
        let timing = Timing {
            latency_us,
            bytes_per_second,
            sync_us,
            disk_bytes_per_second,
            drift_ppm,
            network,
            ..Timing::fast()
        };
        let settings = match (self.has_default_settings, self.has_mixed_settings) {
            (_, true) => Variety::Mixed,
            (true, false) => Variety::Default,
            (false, false) => Variety::Uniform,
        };
        let LastingDraft { byte_weight, signs, has_readers, has_shared_seed, .. } = *self;
        let deployment = Deployment {
            settings,
            byte_weight,
            command_us,
            state_bytes,
            install_bytes_per_second,
            is_on_disk,
            signs,
            has_readers,
            has_shared_seed,
        };
        let timing = Some(Timing { is_detailed: true, ..timing });
        Walk {
            voters: Some(self.voters),
            timing,
            lasting: Some(deployment),
            ..Walk::new(Dice(self.seed), Vec::new())
        }
    }

    /// Each step as its time, its length, its place and its move.
    fn timeline(&self) -> Vec<(u64, Option<u64>, Place, Move)> {
        let Load { past, steady, idle_ms, .. } = self.load;
        let mut all = vec![(0, None, Place::Any, steady.step(false))];
        if let (Some(ms), Move::Requests(requests)) = (idle_ms, &mut all[0].3) {
            requests.interval_us = ms.saturating_mul(1_000);
        }
        if past > 0 {
            let requests =
                Requests { per_second: past.saturating_mul(1_000).div_ceil(PAST_MS), ..Requests::default() };
            all.push((1_000, Some(PAST_MS), Place::Any, requests.step(false)));
            all.push((PAST_MS + 2_000, None, Place::Any, Move::Snapshot));
        }
        let surge = |it: &Surge| {
            (it.at_ms, Some(it.for_ms), it.target.unwrap_or(Place::Any), it.requests.step(it.is_once))
        };
        all.extend(self.load.surges.iter().map(surge));
        all.extend(self.faults.iter().map(|it| (it.at_ms, it.for_ms, it.target, Move::Fault(it.what))));
        // No task begins before an earlier one.
        all.extend(self.tasks.iter().scan(0, |time, task| {
            *time = task.at_ms.max(*time);
            Some((*time, None, Place::Any, Move::Task(task.what)))
        }));
        let end = self.seconds.saturating_mul(1_000);
        all.retain(|(time, ..)| *time <= end);
        all.sort_by_key(|(time, ..)| *time);
        all.push((end, None, Place::Any, Move::Checkup));
        all
    }
}

impl From<LastingDraft> for Walks {
    fn from(draft: LastingDraft) -> Walks {
        let mut dice = Dice(draft.seed).split();
        let step =
            |(time, for_ms, at, what)| Step { time_ms: Some(time), for_ms, ..Step::new(what, at, &mut dice) };
        let walk = Walk { steps: draft.timeline().into_iter().map(step).collect(), ..draft.cluster() };
        Walks { seed: draft.seed, clients: CLIENTS, scale: 1, walks: vec![walk] }
    }
}
