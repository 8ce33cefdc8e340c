//! How many faults a seed aims at facts. `replicas/faults/aims.rs` does that.

use super::{Deployment, Mode, Setup, Wishes};
use crate::choices::{Choices, Draw};

/// Three seeds of four aim faults, and two thirds of those try endings.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Aims {
    ppm: u32,
    tries_endings: bool,
}

impl Aims {
    pub(super) fn draw(choices: &mut Choices, wishes: &Wishes) -> Aims {
        let stream = choices.stream("aims", 0, 0);
        let d = &mut Draw::new(choices, stream);
        if wishes.is_users || d.below(4) == 0 {
            return Aims::default();
        }
        Aims { ppm: d.log_uniform(16_000, 250_000) as u32, tries_endings: d.below(3) > 0 }
    }

    /// The other faults are so many times as far apart. With both kinds in full, the clients would get little done.
    pub(super) fn thinning(self, mode: Mode) -> u32 {
        // Where all kinds are on, each one is rarer already.
        if self.ppm > 0 && mode == Mode::Swarm { 2 } else { 1 }
    }

    pub(super) fn deploy(self, setup: &mut Setup, deployment: &mut Deployment) {
        if matches!(setup.mode, Mode::Swarm | Mode::Everything) {
            setup.crash.action_ppm /= self.thinning(setup.mode);
            setup.crash.disk_ppm /= self.thinning(setup.mode);
            deployment.aimed_ppm = self.ppm;
            // A short life has an ending of its own.
            deployment.tries_endings = self.tries_endings && setup.lives == 1;
        }
    }
}
