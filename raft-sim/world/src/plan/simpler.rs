//! The ways in which a walk becomes simpler without losing a step. The shrinker tries each of them.

use crate::dice::Dice;
use crate::steps::{Timing, Walk};

impl Walk {
    /// The walks that differ from this one by having fewer voters, or some of the speeds of one data centre.
    #[must_use]
    pub fn simpler(&self) -> Vec<Walk> {
        const FAST: Timing = Timing::FAST;
        let timings = self.timing.into_iter().flat_map(|own| {
            [
                FAST,
                Timing { drift_ppm: FAST.drift_ppm, ..own },
                Timing { jitter_us: FAST.jitter_us, ..own },
                Timing { latency_us: FAST.latency_us, bytes_per_second: FAST.bytes_per_second, ..own },
                Timing { sync_us: FAST.sync_us, disk_bytes_per_second: FAST.disk_bytes_per_second, ..own },
                Timing { apply_us: FAST.apply_us, ..own },
            ]
        });
        let smaller =
            (1..self.voters.unwrap_or(0)).map(|voters| Walk { voters: Some(voters), ..self.clone() });
        let faster = timings.map(|timing| Walk { timing: Some(timing), ..self.clone() });
        smaller.chain(faster).filter(|walk| walk != self).collect()
    }

    /// The same walk, but the step at this place has other random numbers.
    #[must_use]
    pub fn with_dice(&self, place: usize, dice: u64) -> Walk {
        let mut walk = self.clone();
        walk.steps[place].dice = Dice(dice);
        walk
    }
}
