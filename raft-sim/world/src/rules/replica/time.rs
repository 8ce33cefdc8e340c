//! All members see one time at an entry. It never goes back, and never runs ahead of the clocks.
//!
//! Between two entries the time may grow by what the fastest clock counts from the making of the first one until the second one is
//! applied, with all jumps ahead of any clock.

use raft_core::Index;
use raft_core::replica::{Now, Time};
use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::sorted::Map;

use crate::cluster::{ByNode, Scene};
use crate::counts::Tally;
use crate::env::Clock;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// Clocks round their readings.
const ROUNDING: i64 = 16;

/// The times of the entries of the present epoch.
#[derive(Clone, Debug, Default)]
pub(crate) struct Times {
    /// The state has kept the time from its beginning. Otherwise each entry counts as made at the start of the run.
    is_on: bool,
    epochs: usize,
    /// When each node was last polled, by the fastest clock.
    polled: ByNode<i64>,
    /// No entry after the key before, through this key, was made earlier.
    made: Map<Index, i64>,
    times: Map<Index, Time>,
    /// The lowest difference between the time of an entry and its making, and that entry.
    least: Option<(i64, Index)>,
}

impl Times {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        notes: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Started { node, .. } if self.epochs == 0 => {
                self.is_on =
                    scene.cluster.nodes[node].running().is_some_and(|running| running.replica.is_timed());
                self.epochs = 1;
            }
            Fact::Polled { node, .. } if self.is_on => self.note_log(scene, node),
            Fact::Advanced { node, now } => return self.check(scene, node, now, notes),
            _ => {}
        }
        Ok(())
    }

    #[inline(never)]
    fn note_log(&mut self, scene: Scene<'_>, node: usize) {
        let Some(running) = scene.cluster.nodes[node].running() else { return };
        let before = std::mem::replace(&mut self.polled[node], fastest_clock(scene));
        let last = running.replica.raft().standing().last.index;
        if self.made.last_key_value().is_none_or(|(known, _)| *known < last) {
            self.made.insert(last, before);
        }
    }

    fn check(
        &mut self,
        scene: Scene<'_>,
        node: usize,
        now: Now,
        notes: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        let (epochs, Now { index, time, .. }) = (&scene.cluster.epochs, now);
        if self.epochs != epochs.len() {
            (self.epochs, self.times, self.least) = (epochs.len(), Map::new(), None);
        }
        let epoch =
            scene.cluster.nodes[node].running().map(|running| running.replica.raft().identity().epoch);
        if epoch.as_ref() != epochs.last() || scene.is_really_wrong(scene.differs(node)) {
            return Ok(());
        }
        let breach = |what: String| {
            let what = format!("at {index}, the time of n{} is {} us: {what}", node + 1, time.as_micros());
            Err(Breach::new(FailureKind::Invariant, "replicated-time", what))
        };
        match (self.times.get(&index), self.times.last_key_value()) {
            (Some(first), _) if *first == time => return Ok(()),
            (Some(first), _) => return breach(format!("it was {} us before", first.as_micros())),
            (None, Some((last, _))) if *last > index => return Ok(()),
            (None, Some((last, then))) if *then > time => {
                return breach(format!("it has gone back from {} us at {last}", then.as_micros()));
            }
            (None, _) => self.times.insert(index, time),
        };
        notes.tally(Tally::TimesChecked);
        let time = time.as_micros() as i64;
        if let Some((least, since)) = self.least
            && let gain @ ROUNDING.. = time - fastest_clock(scene) - least
        {
            return breach(format!("since {since} it has gained {gain} us on the fastest clock"));
        }
        let own = (time - self.made.range(index..).next().map_or(0, |(_, made)| *made), index);
        self.least = Some(self.least.map_or(own, |least| least.min(own)));
        Ok(())
    }
}

/// The reading of a clock that has the highest rate of the run, and makes all jumps ahead.
fn fastest_clock(scene: Scene<'_>) -> i64 {
    let ppm = scene.env.setup.clock_ppm.iter().copied().max().unwrap_or(0).max(0);
    let jumped: u64 = scene.env.machines.iter().map(|machine| machine.clock.jumped).sum();
    Clock::new(jumped, ppm).at(scene.env.now) as i64
}
