//! Sets a deployment up, and starts its further faults.

use raft_sim_oracles::failure::Breach;

use super::{Cue, Host, divergence, founding};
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
        ("runs with more than 7 voters", setup.voters > 7),
        ("runs with far nodes", setup.far != 0),
        ("runs with round trips above 100 ms", host.env.round_trip() > 100_000),
        ("runs with the default settings", setup.settings == Settings::default()),
        ("runs with founding learners", setup.learners != 0 || setup.absent_learners > 0),
        (
            "runs with a preferred voter that is too far away",
            prefers_far && setup.far_distance > setup.settings.election_timeout,
        ),
        ("runs with segments of the default size", setup.settings.segment_bytes >= 16 << 20),
    ];
    traits.into_iter().for_each(|(name, has)| host.env.counts.sometimes(name, has));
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
            host.env.counts.hit("routes that changed for good");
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
