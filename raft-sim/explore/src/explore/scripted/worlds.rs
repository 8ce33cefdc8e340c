//! The scripts. In each of them n1 leads at the beginning, and all have applied its first entry.
//!
//! `docs/explanation/design.md` states the promise of each mechanism. A *control* removes one assumption of that
//! promise, and must then break a rule. Run any of them with `cargo xtask explore NAME`. The last two rows are
//! from the thesis: a lease gives no stale read, and a restored state is that of the entries which its snapshot covers.
//!
//! | mechanism | worlds | controls |
//! |---|---|---|
//! | rollback detection | `rollback`, `rollback-leader` | `rollback-alone`, `rollback-unheard` |
//! | epochs | `epoch` | `epoch-apart` |
//! | abstaining votes | `abstain`, `abstain-even`, `abstain-change` | `abstain-unnoticed` |
//! | quiescence | `quiet`, `quiet-deposed`, `quiet-change` | `quiet-unasked`, `quiet-forced` |
//! | handover by a damaged leader | `handover`, `handover-nobody` | `handover-unstarted` |
//! | leases | `lease` | `lease-drift` |
//! | snapshots | `snapshot` | `snapshot-rotten` |

use super::{Model, control, world};
use crate::explore::Cue::*;
use crate::explore::script::Opening::{Away, Do, Pass};
use crate::explore::script::Script;
use crate::explore::script::Situation::*;

pub(in crate::explore) fn all() -> Vec<Model> {
    [rollback(), epochs(), abstaining(), quiescence(), damaged_leader(), leases(), snapshots()].concat()
}

/// n1 and n2 commit a command that n3 lacks. One of them forgets it, and could then elect n3.
#[rustfmt::skip]
fn rollback() -> Vec<Model> {
    let of = |parts| Script { recalls: true, opening: vec![Away(3), Do(3, Silence)], parts, ..Script::trio() };
    let follower = Script {
        cut: vec![(1, 3)],
        ..of(vec![vec![(2, Copy), (1, Propose), (2, SetBack), (2, Silence), (3, Timer)]])
    };
    let leader = |set_back| of(vec![vec![(1, Copy), (1, Propose), (1, set_back), (1, Silence), (3, Timer)]]);
    let alone = Script {
        cut: vec![(1, 3)],
        ..of(vec![vec![(2, Copy), (1, Propose), (2, SetBack), (2, Impatience), (3, Timer)]])
    };
    vec![
        world("rollback", "a follower starts from a copy of its disk, and a server that is behind campaigns",
            &follower, &[RollbackNoticed, Repaired, Elected]),
        world("rollback-leader", "the same with the leader, once a follower knows its commit index",
            &leader(SetBackOnceHeard), &[RollbackNoticed, Elected]),
        control("rollback-unheard", "the leader is rolled back before a follower knows its commit index",
            leader(SetBack), "leader-completeness"),
        control("rollback-alone", "the only member that knows does not answer in time",
            alone, "leader-completeness"),
    ]
}

/// n1 and n2 are taken for lost, but are well.
#[rustfmt::skip]
fn epochs() -> Vec<Model> {
    let script = Script {
        recalls: true,
        parts: vec![
            vec![(3, FoundAnew), (3, Impatience), (3, Tick)],
            vec![(1, Propose), (1, Propose)],
        ],
        ..Script::trio()
    };
    let apart = Script {
        recalls: true,
        opening: vec![Away(3), Do(3, FoundAnew)],
        cut: vec![(1, 3), (2, 3)],
        stays_cut: true,
        ..Script::trio()
    };
    vec![
        world("epoch", "a bootstrap is forced from one server, while the other two go on",
            &script, &[Commits, NewEpochCommits, EpochOver]),
        control("epoch-apart", "the two clusters never meet",
            apart, "epoch"),
    ]
}

/// n2 loses a command that the last server never had.
#[rustfmt::skip]
fn abstaining() -> Vec<Model> {
    let odd = |loss| Script {
        opening: vec![Away(3), Do(2, Copy)],
        parts: vec![vec![(1, Propose)], vec![(2, loss), (2, Silence), (3, Timer)]],
        cut: vec![(1, 3)],
        ..Script::trio()
    };
    let even = Script {
        voters: 4,
        opening: vec![Away(4), Do(1, Propose), Do(1, Die), Do(2, LoseLog), Do(2, Silence), Do(3, Silence),
            Do(4, Silence)],
        parts: vec![vec![(4, Timer), (3, Timer)]],
        ..Script::trio()
    };
    let change = Script {
        voters: 2,
        parts: vec![vec![(2, LoseLog), (1, Change(2, 2))], vec![(1, Timer)]],
        ..Script::trio()
    };
    vec![
        world("abstain", "one of three servers loses its log, and a server that is behind campaigns",
            &odd(LoseLog), &[Commits, UncheckedVote, Repaired]),
        world("abstain-even", "of four servers one is gone, one has lost its log, and one is behind",
            &even, &[ElectedByUncheckedVote, Repaired]),
        world("abstain-change", "a server that has lost its log is to become the only voter",
            &change, &[Repaired, ChangeDone]),
        control("abstain-unnoticed", "the server does not know of its loss, and compares logs",
            odd(SetBack), "leader-completeness"),
    ]
}

#[rustfmt::skip]
fn quiescence() -> Vec<Model> {
    let of = |opening, parts| Script { quiesces: true, opening, parts, ..Script::trio() };
    let falling = Script {
        voters: 2,
        ..of(vec![Pass(1)], vec![
            vec![(1, Timer), (1, Timer), (1, Silence), (1, Propose)],
            vec![(2, Wake), (2, Restart(0))],
        ])
    };
    let deposed = Script {
        has_leases: true,
        cut: vec![(1, 2), (1, 3)],
        ..of(vec![Pass(4)], vec![
            vec![(2, Wake), (2, Timer)],
            vec![(3, Wake), (3, Silence)],
            vec![(1, Read)],
        ])
    };
    let change = |change| of(vec![Pass(4), Do(3, Die)], vec![
        vec![(1, change), (1, change)],
        vec![(1, Timer)],
    ]);
    vec![
        world("quiet", "two servers fall quiet, while a command, a request and a restart come",
            &falling, &[LeaderFallsQuiet, LeaderWakes, Commits]),
        world("quiet-deposed", "a quiet leader with leases is replaced, and a client reads from it",
            &deposed, &[Elected, Commits, LeaderWakes]),
        world("quiet-change", "a quiet leader is asked for voters of which half are gone",
            &change(Change(1, 3)), &[LeaderWakes, ChangeRefused]),
        control("quiet-forced", "the same change is forced",
            change(Force(1, 3)), "liveness"),
        control("quiet-unasked", "the leader is gone, and no client asks",
            Script { has_client: false, ..of(vec![Pass(4), Do(1, Die)], vec![]) }, "liveness"),
    ]
}

/// The leader restarts, and a server without a state is elected.
#[rustfmt::skip]
fn damaged_leader() -> Vec<Model> {
    let two = Script {
        opening: vec![Do(1, Restart(0)), Do(2, LoseState), Do(3, Silence)],
        parts: vec![vec![(2, Timer)], vec![(3, LoseState)]],
        cut: vec![(1, 2), (1, 3)],
        ..Script::trio()
    };
    let all = Script {
        voters: 2,
        opening: vec![Do(1, Restart(0)), Do(1, Silence)],
        parts: vec![vec![(2, LoseState), (2, Timer)], vec![(1, LoseState)]],
        ..Script::trio()
    };
    vec![
        world("handover", "two of three servers lose their states, and one of them is elected",
            &two, &[DamagedLeads, HandsOver]),
        world("handover-nobody", "both of two servers lose their states",
            &all, &[DamagedLeads, HandsOver, GivesUp]),
        control("handover-unstarted", "nobody restarts a leader that gives up",
            Script { restarts: false, ..all }, "liveness"),
    ]
}

/// n3 has not heard n1 for an election timeout, so its clock does not matter. n2 stands between the two.
#[rustfmt::skip]
fn leases() -> Vec<Model> {
    let with = |clocks| Script {
        has_leases: true,
        opening: vec![Away(3), Pass(3)],
        parts: vec![clocks, vec![(1, Tick), (1, Read)], vec![(2, Restart(0))], vec![(3, Timer)]],
        cut: vec![(1, 3)],
        ..Script::trio()
    };
    vec![
        world("lease", "a client reads from a leader with a lease, while time passes and another one is elected",
            &with([(1, Wait), (2, Wait)].repeat(3)), &[LeaseRead, Elected, Commits]),
        control("lease-drift", "the leader's clock loses a third of the time",
            with([[(1, Wait), (2, Wait)].repeat(2), vec![(2, Wait)]].concat()), "stale-read"),
    ]
}

/// n3 lacks a command that the leader discards.
#[rustfmt::skip]
fn snapshots() -> Vec<Model> {
    let script = Script {
        opening: vec![Away(3), Do(1, Propose), Pass(4), Do(1, Snapshot)],
        parts: vec![vec![(1, Timer)], vec![(1, Propose), (1, Snapshot)], vec![(3, Restart(0))]],
        cut: vec![(1, 2)],
        ..Script::trio()
    };
    let rotten = Script { opening: vec![Away(3), Do(1, Propose), Pass(4), Do(1, Rot), Do(1, Snapshot)], ..script.clone() };
    vec![
        world("snapshot", "a follower gets a snapshot and restarts, while the leader goes on and takes the next one",
            &script, &[SnapshotInstalled, Commits]),
        control("snapshot-rotten", "the leader's state is wrong, and nobody notices",
            rotten, "snapshot"),
    ]
}
