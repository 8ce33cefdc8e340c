//! One node against everything that may happen to it: messages of every kind from honest peers, confused ones and
//! liars; ticks, proposals, reads, disks that lag, crashes, damage. After each step the core's own invariants hold, and
//! so does what it promised to the outside (`contract.rs`).
//!
//! The input is a head of eight bytes and then steps of eight bytes each, so that a mutation changes one step and moves
//! none. Numbers in a step are relative to where the node is (its term, its last entry, what it sent last): most bytes
//! mean something plausible, and the highest ones something hostile.

mod changing;
mod contract;
mod followers;
mod forge;
mod host;
mod leading;
mod members;
mod pieces;
mod replacing;
mod sending;
mod situations;
mod snapshots;

use std::collections::BTreeSet;

use raft_core::replica::StopReason;
use raft_core::{Config, Span};

use forge::{Forge, Step};
use host::Host;
pub use situations::Situation;

/// Bytes of the head, and of a step.
pub const STEP_BYTES: usize = 8;
/// From this kind of step on, it is about snapshots.
const SNAPSHOT_STEPS: u8 = 192;
/// One of these: a snapshot of the leader replaces a damaged state.
const REPLACING_STEP: u8 = 215;
/// From here on, it is about a leader that sends one.
const LEADER_STEPS: u8 = 224;
/// From here on, it is about the members.
const MEMBER_STEPS: u8 = 240;
/// Steps of one input at most.
const STEPS_MAX: usize = 400;

/// Runs the steps of an input.
///
/// # Panics
/// If an invariant of the core or its contract is broken.
pub fn run(input: &[u8]) {
    situations(input);
}

/// Runs the steps of an input, and says what the node met on its way.
///
/// # Panics
/// As [`run`] does.
pub fn situations(input: &[u8]) -> BTreeSet<Situation> {
    let mut chunks = input.as_chunks().0.iter().copied();
    let head = chunks.next().unwrap_or([0; STEP_BYTES]);
    let mut forge = Forge::new(head[0], head[1]);
    let mut host =
        Host::new(config(head[2], head[4]), forge.identity(), &forge.founding(), u64::from(head[3]));
    for step in chunks.take(STEPS_MAX) {
        // Liars may persuade a node that its disk was set back, or that the cluster has another history.
        let is_deceived = matches!(
            host.raft.stopped(),
            Some(
                StopReason::SetBack { .. }
                    | StopReason::Contradicted { .. }
                    | StopReason::EpochOver { .. }
                    | StopReason::OldVersion { .. }
            )
        );
        // A leader without a state stops if nobody succeeds it.
        let has_given_up = host.raft.stopped() == Some(&StopReason::Damaged) && host.contract.is_damaged();
        if is_deceived || has_given_up || !perform(&mut host, &mut forge, Step(step)) {
            break;
        }
    }
    let mut reached = host.sending.reached;
    reached.extend(host.contract.members.reached);
    reached.extend(host.contract.reached);
    reached
}

/// Bounds that are met often, the usual ones, or the smallest that are valid.
fn config(kind: u8, sending: u8) -> Config {
    let chunk_bytes_max = [64, 300, 1, 5_000][usize::from(kind / 16 % 4)];
    let base = Config {
        cache_bytes_max: [16 << 20, 0, 200, 16 << 20][usize::from(kind / 4 % 4)],
        chunk_bytes_max,
        trailing_entries: [0, 2, 0, 1_024][usize::from(kind / 64 % 4)],
        window_bytes_max: chunk_bytes_max * [8, 1, 2, 3][usize::from(sending % 4)],
        pinned_bytes_max: [64 << 20, 0, 200, 2_000][usize::from(sending / 4 % 4)],
        recall_timeout: Span::from_millis([0, 0, 0, 100][usize::from(sending / 16 % 4)]),
        quiescence: sending / 64 == 3,
        proposal_timeout: Span::from_millis(2_000),
        read_timeout: Span::from_millis(1_000),
        catch_up_timeout: Span::from_millis(3_000),
        ..Config::default()
    };
    match kind % 4 {
        0 | 1 => Config {
            append_bytes_max: 100,
            uncommitted_bytes_max: 1_000,
            unsynced_bytes_max: 1_000,
            apply_bytes_max: 100,
            reads_max: 4,
            proposals_max: 8,
            ..base
        },
        2 => base,
        _ => Config {
            append_bytes_max: 1,
            window_bytes_max: 1,
            uncommitted_bytes_max: 1,
            unsynced_bytes_max: 1,
            apply_bytes_max: 1,
            reads_max: 1,
            proposals_max: 1,
            ..base
        },
    }
}

/// One step. False: the node can't go on, and must not.
fn perform(host: &mut Host, forge: &mut Forge, step: Step) -> bool {
    let Step([kind, who, a, b, c, ..]) = step;
    if kind >= MEMBER_STEPS {
        return changing::perform(host, forge, step);
    }
    if kind >= LEADER_STEPS {
        return leading::perform(host, forge, step);
    }
    if kind >= SNAPSHOT_STEPS {
        return perform_snapshot(host, forge, step);
    }
    match kind % 32 {
        0..=3 => host.tick(step.span(&host.config)),
        // Good weather: what was sent is answered well, and the disk keeps up.
        4 | 5 => {
            for back in 0..=usize::from(a % 8) {
                host.flush(b);
                host.catch_up();
                if let Some(answer) = forge.answer(host, back, Step::default()) {
                    host.receive(answer, 0);
                }
            }
        }
        6..=9 => {
            if let Some(answer) = forge.answer(host, usize::from(a % 32), step) {
                host.receive(answer, b);
            }
        }
        10..=17 => host.receive(forge.message(host, step), 0),
        18 => {
            let Some(again) = host.received(usize::from(a)) else { return true };
            host.receive(again, b);
        }
        19 | 20 => host.sync(1 + usize::from(a % 4)),
        21 | 22 => host.tell(1 + usize::from(a % 4), b),
        23 => host.flush(a),
        24 | 25 => host.propose(usize::from(a) * (1 + usize::from(b & 1)), c),
        26 => host.read(a),
        27 => host.confirm_applied(a, b),
        28 => return host.crash(usize::from(a % 12), usize::from(b % 24), None),
        29 => {
            let flip = (usize::from(who) << 16 | usize::from(a) << 8 | usize::from(b), 1 << (c % 8));
            return host.crash(0, usize::from(step.0[5] % 24), Some(flip));
        }
        30 => {
            forge.restart_peer(who);
            host.poll(usize::from(a));
        }
        _ => match a % 8 {
            0 => return host.fail_disk(),
            1 => host.clock_back(u64::from(b) * 10_000),
            2 => host.seal(),
            _ => host.poll(usize::from(b)),
        },
    }
    true
}

/// One step about snapshots: pieces that come, pieces that go, those of its own, and what is read back.
fn perform_snapshot(host: &mut Host, forge: &mut Forge, step: Step) -> bool {
    let Step([kind, who, a, b, c, ..]) = step;
    match kind % 16 {
        _ if kind == REPLACING_STEP => replacing::perform(host, forge, step),
        0..=5 => host.receive(forge.piece(host, step), 0),
        // Good weather: all that is left of a snapshot comes.
        6 => {
            for _ in 0..1 + who % 16 {
                host.receive(forge.next_piece(host, step), 0);
                host.flush(0);
            }
        }
        7 => host.load(usize::from(a)),
        8 => return host.fail_load(usize::from(a), b & 1 == 1),
        9 => host.freeze(a),
        10 => host.write_snapshot(usize::from(a)),
        11 => {
            host.confirm_applied(0, 0);
            host.freeze(a);
            host.write_snapshot(usize::MAX);
        }
        12 => host.confirm_applied(0, 0),
        13 | 14 => {
            if let Some(answer) = forge.answer_from_behind(host, usize::from(a % 16), step) {
                host.receive(answer, c);
            }
        }
        _ => host.catch_up(),
    }
    true
}
