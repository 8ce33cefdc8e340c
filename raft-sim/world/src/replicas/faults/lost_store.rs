//! A node loses the store of its state on disk in a power loss, and keeps its log.

use super::{Cue, Host};

/// One power loss in so many does that.
const RARITY: u64 = 8;

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) {
    if let Cue::PowerFails { node } = cue
        && host.env.setup.loses_stores >> node & 1 == 1
        && !host.env.is_closing()
        && host.env.choices.below(host.env.fault_stream, RARITY) == RARITY - 1
    {
        host.env.counts.hit("states on disk that were lost");
        host.lose_store(node);
    }
}
