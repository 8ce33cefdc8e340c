//! The core has bounds that no setting lowers: rings, windows and queues of 32 to 4,096 places. A flood makes one move so often that
//! they overflow.

use super::host::Cluster;
use super::rules::Verdict;
use crate::counts;
use crate::dice::Dice;
use crate::steps::Move::{self, *};
use crate::world::Host;

/// Each with the octaves of its count. The more a move costs, the fewer it has.
const MOVES: [(Move, u64); 14] = [
    (Call, 6),
    (Read, 6),
    (Commands, 8),
    (Commands, 8),
    (Commands, 8),
    (Retry, 6),
    (Query, 8),
    (Open, 6),
    (Echo, 4),
    (Beat, 4),
    (Members, 3),
    (Transfer, 2),
    (Depose, 2),
    (Crash, 2),
];

/// A move has up to this many commands.
const COMMANDS_EACH: u64 = 4;
/// The inputs of a move, if each of its commands needs its own messages, batch, work and digests at five nodes.
const INPUTS_EACH: u64 = 200;
/// The number of repeated steps at which the expensive checks begin to be sampled instead of always run.
const CHECKED_MOVES: u64 = 48;

/// From 24 to below 24 times 2 to this power. High counts are rare.
pub(super) fn count(octaves: u64, d: &mut Dice) -> u64 {
    let least = 24 << d.below(octaves).min(d.below(octaves));
    least + d.below(least)
}

impl Cluster<'_> {
    /// The inputs that the repeated moves so far may cause at one moment.
    pub(super) fn flooding_inputs(&self) -> u64 {
        INPUTS_EACH * self.flooded
    }

    /// The time that the cluster may need to commit the commands of the floods so far. Under the timed schedule, its limits may allow
    /// only one command in each replication cycle.
    pub(super) fn flooding_time(&self) -> u64 {
        COMMANDS_EACH * self.flood_length * self.settings.timing.map_or(0, |timing| timing.cycle())
    }

    /// Whether to make a check that reads a whole disk or replica. A flood multiplies both the cost of such checks and their occasions, so
    /// they become rarer in proportion to it. A wrong state ends them, because its node marks its disk.
    pub(super) fn can_afford_check(&self) -> bool {
        self.is_audited()
            && !self.rules.has_divergence
            && Dice(self.world.log.inputs).one_in(1 + self.flooded / CHECKED_MOVES)
    }

    pub(super) fn flood(&mut self, first: usize, d: &mut Dice) -> Verdict {
        let (what, octaves) = d.pick(&MOVES);
        let (at_once, follows_leader) = (d.octaves(octaves), matches!(what, Members | Transfer | Depose));
        self.world.log.counts.hit(counts::WALK_FLOODS);
        let length = count(octaves, d);
        self.flood_length += if matches!(what, Call | Commands | Retry | Open) { length } else { 0 };
        for made in 1..=length {
            let node = self.leader().filter(|_| follows_leader).unwrap_or(first);
            self.flooded += 1;
            self.world.log.step(node, what);
            self.make(what, node)?;
            if made.is_multiple_of(at_once) {
                self.flow(u64::MAX)?;
            }
        }
        Ok(())
    }
}
