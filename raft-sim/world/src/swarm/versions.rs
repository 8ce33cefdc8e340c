//! Runs in which the operator replaces the version of the nodes, and goes back.

use super::Wishes;
use super::{Mode, Spec, one_in};
use crate::choices::Choices;
use crate::schedule::{self, FaultKind};

/// Turns one run in five into such a run, and more of the simulator's own. The draws have a stream of their own.
pub(super) fn draw(setup: &mut Spec, choices: &mut Choices, wishes: &Wishes) {
    let mut d = choices.open("versions", 0);
    if !one_in(&mut d, wishes.odds(5)) || !matches!(setup.mode, Mode::Swarm | Mode::Everything) {
        return;
    }
    setup.old_version = d.below(2) == 0;
    // Sessions expire in these runs too.
    setup.settings.session_bytes_max = setup.settings.session_bytes_max.min(d.log_uniform(64, 256));
    let timeout = setup.settings.election_timeout;
    let kinds = [FaultKind::Upgrade, FaultKind::Downgrade];
    let mut at = d.exponential(setup.horizon / 16);
    for what in kinds.iter().cycle().skip(usize::from(!setup.old_version)) {
        if at >= setup.horizon {
            break;
        }
        let duration = timeout * d.between(20, 100);
        setup.add_fault(at, duration, what.clone());
        at += duration + d.exponential(timeout * 10);
    }
    schedule::sort(&mut setup.faults);
}
