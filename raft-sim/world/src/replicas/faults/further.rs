//! Sets a deployment up, and starts its further faults.

use raft_sim_oracles::failure::Breach;

use super::{Cue, Host, divergence, founding};
use crate::counts::Tally;
use crate::env::Event;
use crate::schedule::nodes_of;
use crate::swarm::{Further, Settings};

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    match cue {
        Cue::Deployed => deploy(host),
        Cue::Due(Event::Further { fault }) => further_fault(host, fault)?,
        _ => {}
    }
    Ok(())
}

/// Before the first event.
fn deploy(host: &mut Host<'_, '_>) {
    let setup = &host.env.setup;
    let prefers_far = nodes_of(setup.far).any(|node| host.scene().priority(node) > 0);
    let traits = [
        (Tally::LargeClusters, setup.voters > 7),
        (Tally::FarLinks, setup.far != 0),
        (Tally::LongLinks, host.env.round_trip() > 100_000),
        (Tally::DefaultSettings, setup.settings == Settings::default()),
        (Tally::FoundingLearners, setup.learners != 0 || setup.absent_learners > 0),
        (Tally::FarPriorities, prefers_far && setup.far_distance > setup.settings.election_timeout),
        (Tally::LongSegments, setup.settings.segment_bytes >= 16 << 20),
    ];
    traits.into_iter().for_each(|(tally, has)| host.env.counts.tally_many(tally, has.into()));
    for fault in 0..host.env.setup.further.len() {
        host.env.plan(host.env.setup.further[fault].at, Event::Further { fault: fault as u32 });
    }
}

/// A further fault strikes, unless the run is closing.
fn further_fault(host: &mut Host<'_, '_>, number: u32) -> Result<(), Breach> {
    if host.env.is_closing() {
        return Ok(());
    }
    let what = host.env.setup.further[number as usize].what;
    host.env.trace(None, what.words(), String::new);
    host.env.struck = host.env.struck.max(host.env.now);
    match what {
        Further::Reroute(distance) => {
            host.env.counts.tally(Tally::Reroutes);
            host.env.network.route(distance, host.env.setup.far, host.env.setup.far_distance);
        }
        Further::FoundAnew(node) => {
            founding::found_in_chaos(host, usize::from(node) % host.cluster().nodes.len())?
        }
        Further::Drill(_) => {}
        Further::NextRelease => host.begin_release()?,
        Further::ResetLinks(node) => host.reset_links(usize::from(node) % host.cluster().nodes.len())?,
        Further::SkipRecall => host.skip_recall(),
        Further::SpreadWrongState => divergence::spread_wrong_state(host)?,
    }
    Ok(())
}
