//! Disks stand still, fail a write or a sync, and are full.

use raft_sim_oracles::failure::Breach;

use super::Strike;
use crate::schedule::FaultKind;

pub(super) fn strike(strike: &mut Strike<'_, '_>) -> Result<(), Breach> {
    let Some(target) = strike.fault.what.target() else { return Ok(()) };
    for node in strike.targets(target) {
        let env = &mut *strike.env;
        let machine = &mut env.machines[node];
        match strike.fault.what {
            FaultKind::DiskStall(_) => machine.condition.stalled_until = strike.until,
            FaultKind::SyncError(_) => machine.condition.sync_error = true,
            FaultKind::WriteError(_) => machine.condition.write_error = true,
            FaultKind::DiskFull(_) => {
                let spare = env.choices.below(env.fault_stream, 2) * env.setup.settings.segment_bytes;
                machine.fill_disk(strike.until, spare);
            }
            _ => {}
        }
    }
    Ok(())
}
