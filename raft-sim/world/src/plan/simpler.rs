//! The ways in which a walk becomes simpler without losing a step. The shrinker tries each of them.

use crate::dice::Dice;
use crate::steps::{
    Deployment, Move, MultiRaft, Network, Place, STEPS_MAX, Signs, Stage, Step, Timing, Variety, Walk,
};

/// The ways to make a deployment simpler.
const OF_DEPLOYMENTS: [fn(&mut Deployment); 7] = [
    |it| it.state_bytes = 0,
    |it| it.settings = if it.settings == Variety::Mixed { Variety::Uniform } else { it.settings },
    |it| it.settings = Variety::Default,
    |it| it.signs = Signs::None,
    |it| it.has_readers = false,
    |it| it.is_on_disk = false,
    |it| it.command_us = it.command_us.min(10),
];

const OF_GROUPS: [fn(&mut MultiRaft); 6] = [
    |it| it.count = 1,
    |it| it.count = it.count.div_ceil(2),
    |it| it.has_sessions = false,
    |it| it.has_services = false,
    |it| it.applies_in_place = false,
    |it| it.options.lease_drift_ppm = None,
];

/// A stream of requests is not thinned out further than to one request in this many microseconds.
const INTERVAL_US_MAX: u64 = 4_000_000;
/// This many rounds of requests stand for the stages of a multi-Raft walk.
const ROUNDS: usize = 64;

impl Walk {
    /// The walks that differ from this one by having fewer voters, some of the speeds of one data centre, or fewer features.
    #[must_use]
    pub fn simpler(&self) -> Vec<Walk> {
        let timings = self.timing.into_iter().flat_map(|own| {
            let fast = Timing { is_detailed: own.is_detailed, ..Timing::fast() };
            [
                fast,
                Timing { drift_ppm: fast.drift_ppm, ..own },
                Timing { jitter_us: fast.jitter_us, ..own },
                Timing { latency_us: fast.latency_us, bytes_per_second: fast.bytes_per_second, ..own },
                Timing { sync_us: fast.sync_us, disk_bytes_per_second: fast.disk_bytes_per_second, ..own },
                Timing { apply_us: fast.apply_us, ..own },
                Timing { network: fast.network, ..own },
                Timing {
                    network: Network { loss_ppm: 0, duplicate_ppm: 0, old_ppm: 0, ..own.network },
                    ..own
                },
            ]
        });
        let smaller =
            (1..self.voters.unwrap_or(0)).map(|voters| self.with(|walk| walk.voters = Some(voters)));
        let faster = timings.map(|timing| self.with(|walk| walk.timing = Some(timing)));
        let plainer = OF_DEPLOYMENTS.map(|change| self.with(|walk| walk.lasting.iter_mut().for_each(change)));
        let fewer = OF_GROUPS.map(|change| self.with(|walk| walk.groups.iter_mut().for_each(change)));
        let all = self.without_stages().into_iter().chain(smaller).chain(faster).chain(plainer).chain(fewer);
        let all = all.chain(self.groups.map(|_| self.with_single_calls()));
        all.filter(|walk| walk != self).collect()
    }

    /// A stage is one step, however many requests it sends. This has plain rounds of requests in its place, which can be deleted one
    /// by one.
    fn without_stages(&self) -> Option<Walk> {
        let is_stage = |step: &Step| matches!(step.what, Move::Stage(stage) if stage != Stage::Close);
        let (first, d) = (self.steps.iter().position(is_stage)?, &mut self.settings.clone());
        let moves = [Move::Commands, Move::Beat].into_iter().cycle().take(2 * ROUNDS);
        let rounds = moves.map(|what| Step { inputs: Some(0), ..Step::new(what, Place::Any, d) });
        Some(self.with(|walk| {
            walk.steps.retain(|step| !is_stage(step));
            walk.steps.splice(first..first, rounds.take(STEPS_MAX - walk.steps.len()));
        }))
    }

    /// In multi-Raft, `Commands` sends requests for all groups, and `Call` sends only one.
    fn with_single_calls(&self) -> Walk {
        let loads = |step: &&mut Step| step.what == Move::Commands;
        self.with(|walk| walk.steps.iter_mut().filter(loads).for_each(|step| step.what = Move::Call))
    }

    /// The same walk with half as many calls or requests in one step, if that step has several.
    #[must_use]
    #[allow(clippy::wildcard_enum_match_arm, reason = "no other move has a number to halve")]
    pub fn halved(&self, place: usize) -> Option<Walk> {
        let mut walk = self.clone();
        let step = walk.steps.get_mut(place)?;
        match &mut step.what {
            Move::Requests(requests) if requests.interval_us < INTERVAL_US_MAX => requests.interval_us *= 2,
            _ if step.times > 1 => step.times /= 2,
            _ => return None,
        }
        Some(walk)
    }

    /// The same walk, but no step waits for a time after this one. None if none did.
    #[must_use]
    pub fn ending_by(&self, time_ms: u64) -> Option<Walk> {
        let mut walk = self.clone();
        walk.steps.retain(|step| step.what == Move::Checkup || step.time_ms <= Some(time_ms));
        walk.steps.iter_mut().flat_map(|step| &mut step.time_ms).for_each(|time| *time = time_ms.min(*time));
        Some(walk).filter(|walk| walk != self)
    }

    fn with(&self, change: impl FnOnce(&mut Walk)) -> Walk {
        let mut walk = self.clone();
        change(&mut walk);
        walk
    }

    /// The same walk, but the step at this place has other random numbers.
    #[must_use]
    pub fn with_dice(&self, place: usize, dice: u64) -> Walk {
        let mut walk = self.clone();
        walk.steps[place].dice = Dice(dice);
        walk
    }
}
