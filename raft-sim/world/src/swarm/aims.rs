//! How many faults a seed aims at facts. `replicas/faults/aims.rs` does that.

use super::{Mode, Spec, Wishes};
use crate::choices::{Choices, Draw};

/// Three seeds of four aim faults.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Aims {
    ppm: u32,
}

impl Aims {
    pub(super) fn draw(choices: &mut Choices, wishes: &Wishes) -> Aims {
        let stream = choices.stream("aims", 0, 0);
        let d = &mut Draw::new(choices, stream);
        if wishes.is_users || d.below(4) == 0 {
            return Aims::default();
        }
        Aims { ppm: d.log_uniform(32_000, 250_000) as u32 }
    }

    pub(super) fn has_storms(self) -> bool {
        self.ppm > 0
    }

    /// A feature that one seed in so many has is about twice as frequent beside storms, which make the most of it.
    pub(super) fn odds(self, usual: u64) -> u64 {
        if self.ppm > 0 { usual.div_ceil(2) } else { usual }
    }

    /// The other faults are so many times as far apart. With both kinds in full, the clients would get little done.
    pub(super) fn thinning(self) -> u32 {
        if self.ppm > 0 { 8 } else { 1 }
    }

    /// The voters and the most spares. Strikes meet more often in a small cluster, and its heartbeats cost less.
    pub(super) fn nodes(self, voters: u8) -> (u8, u8) {
        if self.ppm == 0 {
            (voters, 4)
        } else if voters > 5 {
            (3, 2)
        } else {
            (voters, 2)
        }
    }

    pub(super) fn deploy(self, setup: &mut Spec) {
        if matches!(setup.mode, Mode::Swarm | Mode::Everything) {
            setup.crash.action_ppm /= self.thinning();
            setup.crash.disk_ppm /= self.thinning();
            setup.crash.recovery_ppm /= self.thinning().div_ceil(2);
            setup.aimed_ppm = self.ppm;
        }
        if setup.aimed_ppm == 0 {
            setup.aims_from = 0;
        }
    }
}
