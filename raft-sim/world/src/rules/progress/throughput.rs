//! Throughput recovers from losses: once links lose nothing any more, clients get as many answers as before.
//!
//! The check applies to runs in which links lose datagrams for a while and no other fault strikes. It compares two parts of equal
//! length, before the losses and long after them. The second part must have at least half as many answers as the first. A window
//! that stayed small would allow an eighth at most, since twelve clients wait for one append at a time. And hardly any entry is
//! sent twice in the second part.

use raft_core::replica::Outcome;
use raft_sim_oracles::failure::{Breach, FailureKind};

use super::waste::Waste;
use crate::cluster::Scene;
use crate::measures::Measure;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;
use crate::swarm::Compared;

/// With fewer answers before the losses, chance decides the result.
const ANSWERS_MIN: u64 = 100;
/// At most this part of the entries is sent again. A slow sync can cause a repeat.
const REPEATED_PART: u64 = 4;

/// Answers in the two parts of a run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Throughput {
    before: u64,
    after: u64,
    /// The bytes of entries that were sent once, and again, before the second part.
    sent: (u64, u64),
}

impl Throughput {
    /// A client was answered.
    fn note(&mut self, now: u64, compared: Compared) {
        let Compared { before, end, span } = compared;
        self.before += u64::from((before - span..before).contains(&now));
        self.after += u64::from((end - span..end).contains(&now));
    }

    /// How many fewer answers there were, in hundredths of what is allowed; none if there were too few answers to judge.
    fn lost(self) -> Option<u64> {
        (self.before >= ANSWERS_MIN).then(|| self.before * 50 / self.after.max(1))
    }
}

impl Throughput {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        notes: &mut Notes<'_>,
        waste: &Waste,
    ) -> Result<(), Breach> {
        match fact {
            // Where sessions are scarce, clients may expire each other's for any time. Those requests take the same way.
            Fact::Answers { outcome, .. }
                if !matches!(outcome, Outcome::Lost | Outcome::Unknown | Outcome::Refused(_)) =>
            {
                self.note_throughput(scene, waste)
            }
            Fact::ChaosEnded => self.check_throughput(scene, notes, waste)?,
            _ => {}
        }
        Ok(())
    }

    /// The chaos is over.
    fn check_throughput(
        &mut self,
        scene: Scene<'_>,
        notes: &mut Notes<'_>,
        waste: &Waste,
    ) -> Result<(), Breach> {
        // A run that ends by its number of events may not have reached the end of the second part.
        let is_whole = scene.env.setup.compared().is_some_and(|compared| compared.end <= scene.env.now);
        let Some(lost) = self.lost().filter(|_| is_whole) else { return Ok(()) };
        notes.measure(Measure::Throughput, lost);
        let (Throughput { before, after, sent }, all) = (*self, waste.entry_bytes());
        let (fresh, again) = (all.0 - sent.0, all.1 - sent.1);
        let what = if lost > 100 {
            format!("{before} answers before the losses, and {after} in as much time long after them")
        } else if again > fresh / REPEATED_PART {
            format!("long after the losses, {fresh} bytes of entries are sent once and {again} again")
        } else {
            return Ok(());
        };
        Err(Breach::new(FailureKind::Liveness, "throughput", what))
    }

    /// A client was answered.
    fn note_throughput(&mut self, scene: Scene<'_>, waste: &Waste) {
        if let Some(compared) = scene.env.setup.compared() {
            self.note(scene.env.now, compared);
            if self.after == 0 {
                self.sent = waste.entry_bytes();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fewer_than_half_of_the_answers_are_too_few() {
        let compared = Compared { before: 1_000, end: 3_000, span: 500 };
        let run = |after: u64| {
            let mut throughput = Throughput::default();
            (0..400).for_each(|_| throughput.note(700, compared));
            [300, 1_000, 2_499, 3_000].iter().for_each(|now| throughput.note(*now, compared));
            (0..after).for_each(|_| throughput.note(2_600, compared));
            throughput.lost()
        };
        assert_eq!([400, 200, 199, 50, 0].map(run), [50, 100, 100, 400, 20_000].map(Some));
        assert_eq!(Throughput { before: 99, ..Throughput::default() }.lost(), None);
    }
}
