//! The options of the nodes that differ from plan to plan.

use raft_core::Span;
use raft_groups::Options;
use raft_sim_world::dice::Dice;
use raft_sim_world::steps::GroupOptions;

use super::{LONG_PADDING_BYTES, TIMEOUT};

pub(super) fn draw(dice: &mut Dice, command_bytes: u64, state_bytes: u64) -> GroupOptions {
    let command = (1 << 10) + 4 * command_bytes;
    let chunk = dice.pick(&[512, 1_024, 2_048]).max(state_bytes / 16).min(1 << 20);
    GroupOptions {
        heartbeat_interval: TIMEOUT / dice.pick(&[3, 3, 3, 4, 6]),
        command_bytes_max: command,
        append_bytes_max: dice.pick(&[256, command, 2 * command]),
        chunk_bytes_max: chunk,
        cache_bytes_max: dice.pick(&[0, 1 << 10, 16 << 10]),
        trailing_entries: dice.pick(&[0, 2, 16]),
        pinned_bytes_max: dice.pick(&[4 * command, 16 << 20]),
        lease_drift_ppm: None,
        snapshot_after_bytes: dice.pick(&[512, 2 << 10, 8 << 10, 1 << 20]),
        digest_every: dice.pick(&[8, 32]),
        memory_bytes_max: chunk.max(2 * command) * dice.pick(&[8, 16, 64, 4_096]),
        segment_bytes: dice.pick(&[8 << 10, 32 << 10, 32 << 10, 64 << 10]),
        batch_bytes_max: dice.pick(&[1 << 10, 4 << 10, 64 << 10]),
        log_bytes_max: dice.pick(&[0, 8 << 10, 8 << 10, 64 << 10, 64 << 10, 1 << 30, 1 << 30]),
        copies_max: dice.pick(&[1, 1, 2]),
        wakes_max: dice.pick(&[2, 4, 256]),
        datagram_bytes_max: dice.pick(&[400, 1_200, 1_200, 9_000]),
        balances_leaders: !dice.one_in(3),
        scrub_pause: None,
    }
}

/// Short datagrams let a link be narrow, and yet quick for one group. A low `wakes_max` would hide whether waking adapts to the link.
pub(super) fn fit_to_overload(own: &mut GroupOptions) {
    (own.datagram_bytes_max, own.wakes_max) = (400, Options::default().wakes_max);
}

/// A low limit of memory would refuse the long commands before they reach a link.
pub(super) fn fit_to_long_commands(own: &mut GroupOptions) {
    own.command_bytes_max += LONG_PADDING_BYTES;
    (own.memory_bytes_max, own.pinned_bytes_max) = (Options::default().memory_bytes_max, 16 << 20);
}

pub(crate) fn options_of(own: &GroupOptions) -> Options {
    let mut options = Options::default();
    let raft = &mut options.replica.raft;
    (raft.election_timeout, raft.heartbeat_interval) = (Span(TIMEOUT), Span(own.heartbeat_interval));
    (raft.read_timeout, raft.proposal_timeout) = (Span(4 * TIMEOUT), Span(6 * TIMEOUT));
    raft.command_bytes_max = own.command_bytes_max;
    raft.append_bytes_max = own.append_bytes_max;
    raft.chunk_bytes_max = own.chunk_bytes_max;
    raft.cache_bytes_max = own.cache_bytes_max;
    raft.trailing_entries = own.trailing_entries;
    raft.pinned_bytes_max = own.pinned_bytes_max;
    raft.lease_drift_ppm = own.lease_drift_ppm;
    options.replica.snapshot_after_bytes = own.snapshot_after_bytes;
    options.replica.digest_every = own.digest_every;
    options.memory_bytes_max = own.memory_bytes_max;
    options.segment_bytes = own.segment_bytes;
    options.batch_bytes_max = own.batch_bytes_max;
    options.log_bytes_max = own.log_bytes_max;
    options.copies_max = own.copies_max;
    options.wakes_max = own.wakes_max;
    options.datagram_bytes_max = own.datagram_bytes_max;
    options.balances_leaders = own.balances_leaders;
    options.scrub_pause = own.scrub_pause.map_or(options.scrub_pause, Span);
    options
}
