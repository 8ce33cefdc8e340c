//! What a seed means: the size of the world, and the options of its nodes.

use raft_core::Span;
use raft_groups::Options;
use raft_sim_world::dice::Dice;

use crate::cluster::Rate;

/// The election timeout, in microseconds. All bounds of time are multiples of it.
pub(crate) const TIMEOUT: u64 = 300_000;
/// The longest padding of a command.
pub(crate) const PADDING_BYTES_MAX: u64 = 900;

/// What a seed does not decide.
#[derive(Clone, Debug, Default)]
pub struct Wishes {
    /// The number of nodes.
    pub nodes: Option<u8>,
    /// The length of the longest command.
    pub command_bytes: u64,
    /// The length of a state at the end of a run.
    pub state_bytes: u64,
}

/// All that a run starts from.
#[derive(Clone, Debug)]
pub struct Plan {
    pub(crate) nodes: usize,
    pub(crate) groups: usize,
    pub(crate) options: Options,
    /// The longest times of a healthy datagram and of a healthy sync.
    pub(crate) delay: u64,
    pub(crate) sync: u64,
    /// Of all healthy links. It is enough for the heartbeats of all groups, and not for a flood.
    pub(crate) rate: Option<Rate>,
    /// So many further groups overload the links at the end.
    pub(crate) crowd: usize,
    pub(crate) has_sessions: bool,
    /// For how long faults strike.
    pub(crate) storm: u64,
    pub(crate) dice: Dice,
}

impl Plan {
    /// The plan of a seed.
    #[must_use]
    pub fn new(seed: u64, wishes: &Wishes) -> Plan {
        Plan::draw(seed, wishes, false)
    }

    /// The same for the built-in service. Only that has sessions and overloads.
    #[must_use]
    pub fn built_in(seed: u64) -> Plan {
        Plan::draw(seed, &Wishes::default(), true)
    }

    fn draw(seed: u64, wishes: &Wishes, is_built_in: bool) -> Plan {
        let mut dice = Dice(seed).split();
        let mut options = Options::default();
        let raft = &mut options.replica.raft;
        let command = (1 << 10) + 4 * wishes.command_bytes;
        raft.election_timeout = Span(TIMEOUT);
        raft.heartbeat_interval = Span(TIMEOUT / dice.pick(&[3, 3, 3, 4, 6]));
        (raft.read_timeout, raft.proposal_timeout) = (Span(4 * TIMEOUT), Span(6 * TIMEOUT));
        raft.command_bytes_max = command;
        raft.append_bytes_max = dice.pick(&[256, command, 2 * command]);
        raft.chunk_bytes_max = dice.pick(&[512, 1_024, 2_048]).max(wishes.state_bytes / 16).min(1 << 20);
        raft.cache_bytes_max = dice.pick(&[0, 1 << 10, 16 << 10]);
        raft.trailing_entries = dice.pick(&[0, 2, 16]);
        raft.pinned_bytes_max = dice.pick(&[4 * command, 16 << 20]);
        raft.lease_drift_ppm = dice.one_in(4).then_some(1_000);
        options.memory_bytes_max = raft.chunk_bytes_max.max(2 * command) * dice.pick(&[8, 16, 64, 4_096]);
        options.replica.snapshot_after_bytes = dice.pick(&[512, 2 << 10, 8 << 10, 1 << 20]);
        options.replica.digest_every = dice.pick(&[8, 32]);
        options.segment_bytes = dice.pick(&[8 << 10, 8 << 10, 16 << 10, 32 << 10]);
        options.batch_bytes_max = dice.pick(&[1 << 10, 4 << 10, 64 << 10]);
        options.log_bytes_max = dice.pick(&[8 << 10, 64 << 10, 1 << 30]);
        options.copies_max = dice.pick(&[1, 1, 2]);
        options.wakes_max = dice.pick(&[2, 4, 256]);
        options.datagram_bytes_max = dice.pick(&[400, 1_200, 1_200, 9_000]);
        options.balances_leaders = !dice.one_in(3);
        let groups = if dice.one_in(32) { 24 + dice.place(25) } else { 3 + dice.place(10) };
        let crowd = if dice.one_in(32) && is_built_in { 150 + dice.place(100) } else { 0 };
        if crowd > 0 {
            // Short datagrams let a link be narrow, and yet quick for one group. Few turns would hide whether they adapt.
            (options.datagram_bytes_max, options.wakes_max) = (400, Options::default().wakes_max);
        }
        let datagram = options.datagram_bytes_max as u64;
        let least = (4_000 * groups as u64).max(50 * datagram.max(command)).max(10 * wishes.state_bytes);
        let rate =
            Rate { bytes_per_second: least * dice.pick(&[1, 4]), queue_bytes: datagram * dice.pick(&[1, 4]) };
        Plan {
            nodes: usize::from(wishes.nodes.unwrap_or(dice.pick(&[3, 3, 4, 4, 5]))),
            groups,
            rate: dice.one_in(4).then_some(rate),
            crowd,
            options,
            delay: dice.pick(&[200, 2_000, 10_000]),
            sync: dice.pick(&[200, 2_000, 8_000]),
            storm: (10 + dice.below(20)) * TIMEOUT,
            has_sessions: dice.one_in(3) && is_built_in,
            dice,
        }
    }
}
