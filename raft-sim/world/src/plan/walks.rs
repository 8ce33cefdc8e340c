//! The plan of a seed: a list of walks.

use serde::{Deserialize, Serialize};

use super::{Mode, Wishes, example, file_text, indented};
use crate::dice::Dice;
use crate::steps::WorldKind;
use crate::steps::{Move, Schedule, Step, Timing, Walk, Workload};
use crate::trace::to_json;

/// The walks of the ledger in a seed of `cargo sim`, under each schedule. They follow one timed walk of the key-value store.
const SHUFFLED_LEDGER_WALKS: usize = 7;
const TIMED_LEDGER_WALKS: usize = 3;
/// A step of the key-value store's walk makes at most this many calls.
const STORE_CALLS_MAX: u64 = 8;

/// The `events` of a `Check` that does not set them.
const USUAL_EVENTS: u64 = 24_000;
/// A `Check` gets one walk under each schedule for this many of its `events`. With fewer events, the walks make fewer calls.
const EVENTS_PER_PAIR: u64 = 12_000;
/// A step of a `Check` makes at most this many calls.
const CHECK_CALLS_MAX: u64 = 80;
/// The same for a `Hunt`, whose time goes to the protocol and not to the state machine.
const HUNT_CALLS_MAX: u64 = 24;
/// The initial numbers of voters, each as often as it should occur.
const VOTERS: [u8; 12] = [3, 3, 3, 3, 5, 5, 5, 1, 2, 4, 6, 7];
/// One seed in this many has every kind of fault in each round.
const ALL_FAULTS_ODDS: u64 = 8;

/// The most datagrams that the network of a `Hunt` loses without a fault.
const LOSS_PERCENT_MAX: u64 = 5;

/// Beyond this scale, a run takes too much memory.
const SCALE_MAX: u64 = 1 << 10;
/// Commands and states that are shorter than this have the scale 1.
const COMMAND_BYTES: u64 = 128;
const STATE_BYTES: u64 = 4 << 10;

/// Runs of separate clusters. [`Plan`](super::Plan) describes the fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[allow(missing_docs, reason = "they are the keys of the file")]
pub struct Walks {
    pub seed: u64,
    pub clients: u32,
    #[serde(default = "one")]
    pub scale: u64,
    pub walks: Vec<Walk>,
}

fn one() -> u64 {
    1
}

/// The scale for commands and states of this length: a power of two.
///
/// The limits of a walk are so low that a few short commands reach them. With much longer commands, such a cluster could not work at all.
#[must_use]
pub fn scale_of(command_bytes: u64, state_bytes: u64) -> u64 {
    let times = (command_bytes / COMMAND_BYTES).max(state_bytes / STATE_BYTES);
    (times.min(SCALE_MAX - 1) + 1).next_power_of_two()
}

/// The voters, the clients, and whether each round has all faults, as far as a user has not decided that.
fn draw_cluster(seed: u64, wishes: &Wishes) -> (u8, u32, bool) {
    let d = &mut Dice(!seed).split();
    let (voters, clients, has_all_faults) =
        (d.pick(&VOTERS), 2 + d.below(11) as u32, d.one_in(ALL_FAULTS_ODDS));
    let has_all_faults = wishes.mode.map_or(has_all_faults, |mode| mode == Mode::Everything);
    (wishes.voters.unwrap_or(voters), wishes.clients.unwrap_or(clients), has_all_faults)
}

impl Walks {
    /// The plan of a seed of `cargo sim`.
    #[must_use]
    pub fn of_seed(seed: u64) -> Walks {
        let (voters, clients, has_all_faults) = draw_cluster(seed, &Wishes::default());
        let workload =
            Workload::Application { voters, has_all_faults, calls_max: STORE_CALLS_MAX, is_subject: false };
        let (first, clients) = match seed {
            0 => (example::walk(), example::CLIENTS),
            _ => (Walk { is_of_store: true, ..Walk::of(seed, 0, workload, Schedule::Timed) }, clients),
        };
        let schedules = [Schedule::Shuffled; SHUFFLED_LEDGER_WALKS]
            .into_iter()
            .chain([Schedule::Timed; TIMED_LEDGER_WALKS]);
        let others = (1..).zip(schedules).map(|(number, it)| Walk::of(seed, number, Workload::Ledger, it));
        Walks { seed, clients, scale: 1, walks: [first].into_iter().chain(others).collect() }
    }

    /// The plan of a seed of a `Check`, whose commands and states have this scale.
    #[must_use]
    pub fn of_check(seed: u64, wishes: &Wishes, scale: u64) -> Walks {
        Walks::of_test(seed, wishes, scale, false)
    }

    /// The plan of a seed of a `Hunt`. A quarter of its timed walks lose datagrams even between their rounds of faults.
    #[must_use]
    pub fn of_hunt(seed: u64, wishes: &Wishes) -> Walks {
        let mut plan = Walks::of_test(seed, wishes, 1, true);
        for walk in plan.walks.iter_mut().filter(|_| wishes.mode != Some(Mode::Control)) {
            let d = &mut Dice(!walk.settings.0);
            let loss_ppm = d.pick(&[0, 0, 0, 1]) * 1_000 * d.octaves(6).min(LOSS_PERCENT_MAX * 10);
            walk.timing.iter_mut().for_each(|timing| timing.network.loss_ppm = loss_ppm);
        }
        plan
    }

    /// The preset of its walks.
    #[must_use]
    pub fn preset(&self) -> WorldKind {
        self.walks.first().map(Walk::preset).unwrap_or_default()
    }

    fn of_test(seed: u64, wishes: &Wishes, scale: u64, is_subject: bool) -> Walks {
        let (voters, clients, has_all_faults) = draw_cluster(seed, wishes);
        let events = wishes.events.unwrap_or(USUAL_EVENTS);
        let usual = if is_subject { HUNT_CALLS_MAX } else { CHECK_CALLS_MAX };
        let calls_max = (usual * events.min(EVENTS_PER_PAIR) / EVENTS_PER_PAIR / scale).max(1);
        let workload = Workload::Application { voters, has_all_faults, calls_max, is_subject };
        let walk = |number: u64| {
            let schedule = if number.is_multiple_of(2) { Schedule::Timed } else { Schedule::Shuffled };
            let walk = Walk::of(seed, number, workload, schedule);
            if wishes.mode == Some(Mode::Control) { walk.without_faults() } else { walk }
        };
        Walks { seed, clients, scale, walks: (0..2 * events.div_ceil(EVENTS_PER_PAIR)).map(walk).collect() }
    }

    /// The plan that has only this walk.
    #[must_use]
    pub fn with_only(&self, walk: Walk) -> Walks {
        Walks { walks: vec![walk], ..*self }
    }

    /// Checks that a run can start from this plan, even if it was edited.
    pub(super) fn validate(&self) -> Result<(), String> {
        let mistakes = [
            (self.walks.is_empty(), "`walks` must not be empty"),
            (
                self.walks.iter().any(|walk| walk.preset() != self.preset()),
                "all `walks` must be of one preset",
            ),
            (!(1..=10_000).contains(&self.clients), "`clients` must be from 1 to 10,000"),
            (!(1..=SCALE_MAX).contains(&self.scale), "`scale` must be from 1 to 1,024"),
        ];
        let own = mistakes.into_iter().find(|(is_made, _)| *is_made).map(|(_, mistake)| mistake.to_owned());
        let of_walk = |(number, walk): (u64, &Walk)| Some(format!("walk {number} {}", walk.mistake()?));
        own.or_else(|| (0..).zip(&self.walks).find_map(of_walk)).map_or(Ok(()), Err)
    }

    /// The text of its file, with one line for each step.
    #[must_use]
    pub fn to_text(&self) -> String {
        let text_of = |walk: &Walk| {
            let steps = format!("\"steps\":[{}]", indented(walk.steps.iter().map(to_json)));
            to_json(&Walk { steps: Vec::new(), ..walk.clone() }).replace("\"steps\":[]", &steps)
        };
        let mut keys = vec![format!("\"seed\": {}", self.seed), format!("\"clients\": {}", self.clients)];
        keys.extend((self.scale != 1).then(|| format!("\"scale\": {}", self.scale)));
        keys.push(format!("\"walks\": [{}]", indented(self.walks.iter().map(text_of))));
        file_text(keys)
    }
}

impl Walk {
    /// The timed walk of the key-value store that has these steps.
    pub(super) fn timed(settings: Dice, voters: u8, timing: Timing, steps: Vec<Step>) -> Walk {
        let (voters, timing) = (Some(voters), Some(timing));
        Walk { is_of_store: true, voters, timing, ..Walk::new(settings, steps) }
    }

    /// The name of its schedule in reports.
    #[must_use]
    pub fn schedule_name(&self) -> &'static str {
        match self.schedule() {
            Schedule::Shuffled => "shuffled",
            Schedule::Timed => "timed",
        }
    }

    /// Only requests, snapshots and the passing of time are left, and all clocks are exact.
    fn without_faults(mut self) -> Walk {
        use Move::{Beat, Call, Calm, Checkup, Commands, Query, Snapshot};
        self.steps
            .retain(|step| matches!(step.what, Beat | Call | Calm | Checkup | Commands | Query | Snapshot));
        self.timing.iter_mut().for_each(|timing| timing.drift_ppm = 0);
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Plan;

    #[test]
    fn the_text_has_a_line_for_each_step_and_is_read_as_the_same_plan() {
        for walks in (0..8)
            .map(Walks::of_seed)
            .chain([1, 4].map(|scale| Walks::of_check(1, &Wishes::default(), scale)))
        {
            let text = walks.to_text();
            let steps = text.lines().filter(|line| line.trim_start().starts_with("{\"what\":")).count();
            assert_eq!(steps, walks.walks.iter().map(Walk::length).sum::<usize>());
            assert_eq!(Plan::parse("a plan".as_ref(), &text), Ok(walks.into()));
        }
    }

    #[test]
    fn half_of_the_walks_of_a_check_are_timed() {
        for events in [None, Some(1_000), Some(100_000)] {
            let walks = Walks::of_check(3, &Wishes { events, ..Wishes::default() }, 1).walks;
            let timed = walks.iter().filter(|walk| walk.schedule() == Schedule::Timed).count();
            assert!(timed > 0 && 2 * timed == walks.len(), "{events:?}");
        }
    }

    #[test]
    fn the_scale_is_a_bounded_power_of_two() {
        assert_eq!([0, 127, 128, 5_000, u64::MAX].map(|bytes| scale_of(bytes, 0)), [1, 1, 2, 64, SCALE_MAX]);
    }
}
