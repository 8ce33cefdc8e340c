//! A node that misses the end of the chaos.

use super::{Cue, Host};
use crate::schedule::Shape;

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) {
    if let Cue::Looked = cue {
        part_laggard(host);
    }
}

/// Near the end of the chaos one node is cut off, if the setup says so, until it is healed.
fn part_laggard(host: &mut Host<'_, '_>) {
    // `struck` has this value until the healing.
    let is_parted = host.env.struck == u64::MAX;
    if !host.env.setup.laggard || is_parted || host.env.events < host.env.setup.events / 8 * 7 {
        return;
    }
    host.env.struck = u64::MAX;
    let node = host.env.choices.below(host.env.fault_stream, host.cluster().nodes.len() as u64) as usize;
    host.env.trace(Some(node), "laggard", String::new);
    host.env.network.cut(u32::MAX, Shape::Isolate, host.env.apart(&[node]), u32::MAX);
}
