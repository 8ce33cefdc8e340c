//! Where nothing strikes, the voter to which a leader hands over leads the very next term (thesis §3.10).

use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::Scene;
use crate::cluster::phase::Succession;

/// How far a transfer has come.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Transfer {
    UnderWay,
    Done,
    /// It has failed, and links or disks explain that.
    Excused,
}

/// Whether the successor leads.
pub(crate) fn check_succession(
    scene: Scene<'_>,
    members: u16,
    succession: Succession,
) -> Result<Transfer, Breach> {
    let Succession { to, before, deadline } = succession;
    let present = scene.leadership(members);
    if present == Some(before.next(to)) {
        return Ok(Transfer::Done);
    }
    if scene.env.now <= deadline {
        return Ok(Transfer::UnderWay);
    }
    let what = format!("n{} was to succeed n{}: {}", to + 1, before.leader + 1, scene.state_of(members));
    let is_batch_slow = scene.cycle() > scene.env.round_trip() + scene.env.setup.settings.election_timeout;
    check_failed_transfer(scene, before.leader, what, scene.has_load() && is_batch_slow)
        .map(|()| Transfer::Excused)
}

/// A transfer has failed. Only links and disks that are too slow for the election timeout explain that.
pub(crate) fn check_failed_transfer(
    scene: Scene<'_>,
    leader: usize,
    what: String,
    waits_for_batch: bool,
) -> Result<(), Breach> {
    if scene.can_vote_in_time() && !waits_for_batch {
        return Err(Breach::new(FailureKind::Liveness, "transfer", what).at(leader));
    }
    Ok(())
}
