//! A stage of the liveness phase: a follower is down until only a snapshot can bring it back, or until it lacks a long log, and the
//! clients never rest.

use raft_sim_oracles::failure::Breach;

use crate::choices::PPM;
use crate::counts::Tally;
use crate::env::Crash;
use crate::replicas::faults::Host;
use crate::rules::progress::catching_up::{
    COMMAND_BYTES, CatchUp, ENTRY_BYTES, Needs, SHARE, transfer_cycles, window,
};
use crate::schedule::nodes_of;

/// The stage offers at most about so many bytes while the snapshot travels, and so many in a second. More would only take longer.
const OFFER_BYTES_MAX: u64 = 4 << 20;

/// The stage, which a run has once at most.
#[derive(Clone, Debug, Default)]
pub(crate) struct CatchingUp {
    stage: Option<CatchUp>,
    is_done: bool,
}

/// The core has nothing to do. Begins the stage, if the run has one and the leader can do without a follower.
pub(super) fn begin_catching_up(
    host: &mut Host<'_, '_>,
    own: &mut CatchingUp,
    members: u16,
    leader: usize,
) -> Result<bool, Breach> {
    let is_spared = |node: &usize| *node != leader && host.scene().can_elect_among(members & !(1 << *node));
    let is_due = host.env.setup.catch_up_bytes > 0 && !own.is_done;
    let Some(follower) = nodes_of(members).find(is_spared).filter(|_| is_due) else { return Ok(false) };
    let cycle = host.scene().cycle().max(1);
    let allowed = window(host.scene()) / SHARE;
    let offer =
        allowed.min(OFFER_BYTES_MAX / transfer_cycles(host.scene())).min(OFFER_BYTES_MAX * cycle / PPM);
    // Eight arrivals a cycle, or fewer of one command each.
    let commands = (offer / ENTRY_BYTES).max(1);
    let count = commands.div_ceil(8);
    let rate = (count, COMMAND_BYTES, (cycle * count / commands).max(1));
    let first = host.faults.load.begin(rate);
    own.is_done = true;
    own.stage = Some(CatchUp::new(host.scene(), follower));
    host.set_ballast(host.env.setup.catch_up_bytes);
    host.env.trace(Some(follower), "steady writes", || format!("{commands} commands in {cycle} us"));
    host.env.machines[follower].condition.abandoned = true;
    host.crash(follower, Crash::Kill { down: None })?;
    host.env.plan(host.env.now, first);
    Ok(true)
}

/// Takes the next step of the stage. Returns whether it is over.
pub(super) fn has_caught_up(
    host: &mut Host<'_, '_>,
    own: &mut CatchingUp,
    members: u16,
) -> Result<bool, Breach> {
    let Some(mut stage) = own.stage else { return Ok(true) };
    let (offered, rate) = host.faults.load.offer();
    match stage.advance(host.scene(), members, offered, rate)? {
        Needs::Time => {}
        Needs::Snapshots(nodes) => nodes.iter().try_for_each(|node| host.ask_for_snapshot(*node))?,
        Needs::Follower(follower) => {
            host.bring_up(follower);
            host.env.struck = host.env.now;
        }
        Needs::Nothing { snapshots } => {
            host.env.counts.tally(if snapshots == 0 { Tally::CaughtUpByLog } else { Tally::CaughtUp });
            own.stage = None;
            host.faults.load.end();
            return Ok(true);
        }
    }
    own.stage = Some(stage);
    Ok(false)
}
