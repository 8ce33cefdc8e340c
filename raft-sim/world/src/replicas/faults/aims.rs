//! The seed aims at facts: at one of them a [storm](super::storms) begins or strikes, messages are held back or lost, or a copy of a disk is damaged.
//!
//! A clock finds the long states of a node, and hardly ever a window of a few events. So facts are sorted into *kinds*: what has
//! happened, to which message or file, and in which state of the node. The more often a kind has occurred in the run, the less likely it is
//! that one of its facts is picked. So each kind is picked about as often as any other one, however rare it is.

use raft_core::journal::DiskOp;
use raft_core::replica::Outcome;

use super::{Cue, Fact, Host, storms};
use crate::choices::{Choices, PPM, Stream};
use crate::cluster::node::Process;
use crate::counts::Tally;
use crate::disk_ops::{SEGMENTS, SNAPSHOTS};
use crate::env::network::Catch;
use crate::env::{ELSEWHERE, Event};
use crate::schedule::message_kind;
use crate::swarm::Spec;

/// The counters of the kinds. Kinds that share one are less likely to be picked.
const COUNTERS: usize = 1 << 13;
/// Of a frequent kind, about so many facts are tried while its count doubles. A decision for each fact would cost too much.
const TRIES: u32 = 8;
/// The events of a usual chaos.
const USUAL_EVENTS: u64 = 26_000;
/// A fact at the focus of a storm is picked so many times as often.
const FOCUS: u64 = 4;
/// Of the messages that are picked, so many times as many are copied as are held back.
const COPIES: u64 = 8;
/// The messages that follow a fact are lost so many times as often.
const MUTES: u64 = 2;
/// A storm begins so many times as often as it strikes, while those so far have taken less than so many tenths of the events.
const STORMS: (u64, u64) = (32, 8);
/// A [damage drill](super::damage_drills) comes so many times as often, and once in so many events at most.
const DRILLS: (u64, u64) = (4, 500);

/// What is known of the facts so far.
#[derive(Clone, Debug)]
pub(crate) struct Aims {
    stream: Stream,
    /// By kind: how often it has occurred. Empty if the run has no aims.
    seen: Vec<u32>,
    /// All that this node sends in this event is lost, and no link repairs it.
    muted: Option<(usize, u64)>,
}

impl Aims {
    pub(super) fn new(setup: &Spec, choices: &mut Choices) -> Aims {
        let seen = vec![0; if setup.aimed_ppm > 0 { COUNTERS } else { 0 }];
        Aims { stream: choices.stream("aims", 1, 0), seen, muted: None }
    }
}

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) {
    if let Cue::Sent { .. } = cue {
        host.env.network.catch(None);
    }
}

#[inline(always)]
pub(super) fn see(host: &mut Host<'_, '_>, fact: Fact<'_>) {
    let is_bookkeeping = matches!(
        fact,
        Fact::Polled { .. }
            | Fact::Unusual { .. }
            | Fact::Defers { .. }
            | Fact::RestoreFailed { .. }
            | Fact::DiskRefused { .. }
            | Fact::Replayed { .. }
            | Fact::Acts { .. }
            | Fact::Exhausted { .. }
            | Fact::Drained { .. }
            | Fact::Rests { .. }
            | Fact::Leaves { .. }
            | Fact::Lost { .. }
            | Fact::Decoded { .. }
            | Fact::Joined { .. }
            | Fact::Dropped { .. }
            | Fact::Received { .. }
            | Fact::Takes { .. }
            | Fact::Arrives { .. }
            | Fact::Handled { .. }
            | Fact::Moved { .. }
            | Fact::Answers { .. }
            | Fact::StateChanged { .. }
    );
    if !is_bookkeeping && !host.faults.aims.seen.is_empty() && !host.env.is_closing() {
        consider(host, fact);
    }
}

/// Whether a message is lost, since it follows a fact that was picked.
pub(super) fn loses_message(Host { env, faults, .. }: &mut Host<'_, '_>, node: usize) -> bool {
    let is_lost = faults.aims.muted == Some((node, env.events)) && !env.is_closing();
    if is_lost {
        env.struck = env.struck.max(env.now);
        env.counts.tally(Tally::LostAfterFact);
    }
    is_lost
}

/// Counts a fact, and perhaps picks it.
#[inline(never)]
fn consider(host: &mut Host<'_, '_>, fact: Fact<'_>) {
    let Some(node) = fact.node() else { return };
    let kind = (fact.kind().0 << 16 | detail(host, fact)) << 16 | state(host, node);
    let place = (kind.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - COUNTERS.ilog2())) as usize;
    if host.faults.aims.seen[place] == 0 {
        host.note(Fact::Unusual { node });
    }
    let (aims, env) = (&mut host.faults.aims, &mut *host.env);
    aims.seen[place] += 1;
    let seen = aims.seen[place];
    let stride = (seen / TRIES).next_power_of_two();
    if seen & (stride - 1) != 0 {
        return;
    }
    // At first each kind is rare. With this factor, the picks are spread evenly. The length of the chaos has no part in it, so a run
    // that is cut short begins in the same way.
    let share = u64::from(env.setup.aimed_ppm) * (env.events + USUAL_EVENTS / 4) / USUAL_EVENTS;
    let ppm = share * u64::from(stride) / u64::from(seen);
    let may_begin = env.now >= env.setup.aims_from
        && 10 * env.counts.tallied(Tally::StormEvents) <= STORMS.1 * env.events;
    let strikes = match env.storm {
        Some(storm) if storm.focus == node => ppm * FOCUS,
        Some(_) => ppm * FOCUS / u64::from(ELSEWHERE),
        None => ppm * u64::from(may_begin) * STORMS.0,
    };
    let holds = ppm * u64::from(matches!(fact, Fact::Sent { .. }));
    let is_of_disk = matches!(fact, Fact::Performed { .. });
    let may_drill = is_of_disk && DRILLS.1 * env.counts.tallied(Tally::DamageDrills) < env.events;
    let drills = ppm * DRILLS.0 * u64::from(may_drill);
    let chances = [strikes, holds, holds * COPIES, drills, ppm * MUTES];
    let Some(case) = env.choices.rare(aims.stream, &chances.map(|ppm| ppm.min(PPM / 5) as u32)) else {
        return;
    };
    match case {
        0 => {
            env.counts.tally(Tally::Aimed);
            env.trace(Some(node), "aim", || format!("at this fact: {}", fact.kind().1));
            if env.storm.is_none() {
                return storms::begin(host, node);
            }
            env.plan(env.now, Event::Aimed { node: node as u8, what: storms::STRIKE });
        }
        1 => env.network.catch(Some(Catch::Hold)),
        2 => env.network.catch(Some(Catch::Copy)),
        3 => env.plan(env.now, Event::Aimed { node: node as u8, what: storms::DRILL }),
        _ => aims.muted = Some((node, env.events)),
    }
}

/// What tells the facts with one name apart.
fn detail(host: &Host<'_, '_>, fact: Fact<'_>) -> u64 {
    let of_file =
        |file: &str| u64::from(file.starts_with(SEGMENTS)) + 2 * u64::from(file.starts_with(SNAPSHOTS));
    match fact {
        Fact::Sent { envelope, .. } => message_kind(&envelope.message).into(),
        // A frequent message may have a rare effect.
        Fact::Took { node, envelope, before, .. } => {
            let Some(raft) = host.cluster().nodes[node].running().map(|it| it.replica.raft()) else {
                return 0;
            };
            let effects = [raft.term() != before.term, raft.id_at(before.last.index) != Some(before.last)];
            bits(effects) << 8 | u64::from(message_kind(&envelope.message))
        }
        Fact::Performed { op, job, has_failed, .. } => {
            let op = match op {
                DiskOp::Create { file, .. } => of_file(file),
                DiskOp::Write { file, .. } => 4 + of_file(file),
                DiskOp::Sync { file } => 8 + of_file(file),
                DiskOp::Remove { file } => 12 + of_file(file),
                DiskOp::SyncDirectory => 16,
            };
            // Batches and recoveries of another length do something else.
            (2 * op + u64::from(has_failed)) << 5 | job.len().min(31) as u64
        }
        Fact::Replied { outcome, .. } => match outcome {
            Outcome::Done(_) => 0,
            Outcome::Answer(..) => 1,
            Outcome::Opened(_) | Outcome::Closed => 2,
            Outcome::Lost | Outcome::Unknown | Outcome::Expired | Outcome::Refused(_) => 3,
        },
        Fact::Repairs { report, .. } => {
            let found = [report.torn, report.rewritten, report.orphans, report.hard_state_copies_damaged];
            bits(found.map(|count| count > 0))
        }
        Fact::Asked { is_query: detail, .. } | Fact::Link { is_up: detail, .. } => detail.into(),
        _ => 0,
    }
}

/// The state of a node, as far as it makes a fact another one.
fn state(host: &Host<'_, '_>, node: usize) -> u64 {
    let (cluster, one) = (host.cluster(), &host.cluster().nodes[node]);
    let Process::Running(running) = &one.process else { return bits([one.damaged]) };
    let (writes, receives) = (running.writing.is_some(), running.receiving.is_some());
    let works = running.has_slow_work();
    let campaigns = running.campaigns_since.is_some();
    let changes =
        cluster.roll.latest[node].0 > cluster.roll.committed.0 || cluster.roll.latest[node].1.is_joint();
    let lags = host.env.machines[node].condition.lagging != 0;
    let (leads, is_quiet, is_lost) = (running.leads, running.is_quiet, running.replica.is_damaged());
    let repairs = leads && cluster.nodes.iter().any(|other| other.damaged && other.abstained);
    bits([
        true,
        leads,
        campaigns,
        is_quiet,
        writes,
        receives,
        works,
        lags,
        changes,
        one.damaged || repairs,
        is_lost,
    ])
}

fn bits<const N: usize>(flags: [bool; N]) -> u64 {
    flags.into_iter().fold(0, |bits, flag| bits << 1 | u64::from(flag))
}
