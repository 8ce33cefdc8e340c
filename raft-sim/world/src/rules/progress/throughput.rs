//! Measures whether the throughput recovers from losses, in runs in which links lose datagrams for a while and no other fault strikes.
//!
//! It compares the answers in two periods of equal length: just before the losses, and at the end of the faults. A window that the
//! losses made small, and that never grows again, shows here. No run fails by this figure. The fixed plans of `cargo xtask speed`
//! compare it with their recorded results.

use raft_core::replica::Outcome;

use crate::cluster::Scene;
use crate::measures::Measure;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;
use crate::swarm::Mode;

/// The length of each period, in election timeouts.
const PERIOD_TIMEOUTS: u64 = 4;

/// The answers in the two periods.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Throughput {
    answers: [u64; 2],
}

impl Throughput {
    #[inline(always)]
    pub(in crate::rules) fn see(&mut self, fact: Fact<'_>, scene: Scene<'_>, notes: &mut Notes<'_>) {
        let (setup, now) = (&scene.env.setup, scene.env.now);
        match fact {
            Fact::Answers { outcome: Outcome::Lost | Outcome::Unknown | Outcome::Refused(_), .. } => {}
            Fact::Answers { .. } if setup.mode == Mode::Losses => {
                let ends = [setup.faults.first().map_or(0, |losses| losses.at), setup.horizon];
                for (answers, end) in self.answers.iter_mut().zip(ends) {
                    *answers += u64::from(
                        now < end && end - now <= PERIOD_TIMEOUTS * setup.settings.election_timeout,
                    );
                }
            }
            Fact::ChaosEnded if setup.mode == Mode::Losses && setup.horizon <= now => {
                notes.measure(Measure::Throughput, self.answers[0] * 50 / self.answers[1].max(1))
            }
            _ => {}
        }
    }
}
