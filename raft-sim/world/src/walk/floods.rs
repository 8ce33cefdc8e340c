//! The core has bounds that no setting lowers: rings, windows and queues of 32 to 4,096 places. A flood makes one move so often that
//! they overflow.

use super::host::Cluster;
use super::rules::Verdict;
use crate::counts::Tally;
use crate::dice::Dice;
use crate::steps::Move::{self, *};

/// Each with the octaves of its count. The more a move costs, the fewer it has.
const MOVES: [(Move, u64); 12] = [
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

/// A move has up to four commands, and each may need its own messages, batch, work and digests at five nodes.
const INPUTS_EACH: u64 = 200;

/// From 24 to below 24 times 2 to this power. High counts are rare.
pub(super) fn count(octaves: u64, d: &mut Dice) -> u64 {
    let least = 24 << d.below(octaves).min(d.below(octaves));
    least + d.below(least)
}

impl Cluster<'_> {
    pub(super) fn flood(&mut self, first: usize, d: &mut Dice) -> Verdict {
        let (what, octaves) = d.pick(&MOVES);
        let (at_once, follows_leader) = (d.octaves(octaves), matches!(what, Members | Transfer | Depose));
        self.log.counts.tally(Tally::WalkFloods);
        for made in 1..=count(octaves, d) {
            let node = self.leader().filter(|_| follows_leader).unwrap_or(first);
            self.at_once_max += INPUTS_EACH;
            self.log.step(node, what);
            self.make(what, node)?;
            if made.is_multiple_of(at_once) {
                self.flow(u64::MAX)?;
            }
        }
        Ok(())
    }
}
