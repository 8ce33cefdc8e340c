//! Says where a valid walk that somebody has edited may not do what its author expects.

use super::{Move, Timing, Walk, WorldKind};

impl Walk {
    /// Each warning is a clause that follows the name of the walk.
    pub fn warnings(&self) -> Vec<String> {
        let (is_lasting, last) = (self.lasting.is_some(), self.steps.last().map(|step| step.what));
        let warnings = [
            (
                self.timing.is_some_and(Timing::is_slow),
                "has slower or lossier hardware than the rules of progress assume, so a correct node may break them",
            ),
            (
                !self.steps.iter().filter_map(|step| step.time_ms).is_sorted(),
                "has a step with an earlier `time_ms` than the step before it, which is performed late",
            ),
            (
                is_lasting && last != Some(Move::Checkup),
                "has no `Checkup`, so it ends as its last step begins",
            ),
        ];
        let general = warnings.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned());
        let skipped = self.steps.iter().find(|step| !self.has_effect(step.what));
        let skipped =
            skipped.map(|step| format!("has steps without an effect in its preset, such as {:?}", step.what));
        general.chain(skipped).collect()
    }

    #[allow(clippy::wildcard_enum_match_arm, reason = "the other moves are those of the default preset")]
    fn has_effect(&self, what: Move) -> bool {
        use Move::*;
        let preset = self.preset();
        match what {
            Fault(fault) => fault.group().is_none() || preset == WorldKind::Groups,
            Requests(_) | Task(_) => preset == WorldKind::Lasting,
            Snapshot | Checkup => preset != WorldKind::Groups,
            Stage(_) | BadSector => preset == WorldKind::Groups,
            Commands | Call | Members | Beat | Crash | Kill | PowerLoss | Blackout | FailWrite | FailRead
            | Rot | Decay | CopyDisk | RollBack | CopyFiles => preset != WorldKind::Lasting,
            _ => preset == WorldKind::Replica,
        }
    }
}

impl Timing {
    /// Whether it is worse than that of any seed and of any plan of `cargo xtask speed`.
    fn is_slow(self) -> bool {
        let network = self.network;
        self.latency_us + network.far_us > 100_000
            || self.sync_us.max(self.apply_us) > 50_000
            || self.bytes_per_second.min(self.disk_bytes_per_second) < 100_000
            || network.link.is_some_and(|link| link.bytes_per_second < 8_000)
            || network.loss_ppm > 50_000
            || network.queue_ms == Some(0)
    }
}
