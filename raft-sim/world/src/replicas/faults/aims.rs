//! Faults that the seed aims: at a fact, after a short delay, one strikes the node or its peer.
//!
//! A clock finds the long states of a node, and hardly ever a window of a few events. So facts are sorted into *kinds*: what has
//! happened, to which message or file, and in which state of the node. The more often a kind has occurred in the run, the less likely a
//! strike is at one of its facts. So each kind gets about as many strikes as any other one, however rare it is.
//!
//! A strike is a crash, a pause, a cut, a fault of the run's own schedule, the requests of clients, or the arrival of messages that were
//! held back at an earlier fact. The node that was struck is then followed for a while, so that one or two more strikes meet its reaction.

use std::mem::discriminant;

use raft_core::journal::DiskOp;
use raft_core::replica::Outcome;
use raft_sim_oracles::failure::Breach;

use super::{Cue, Fact, Host, load};
use crate::choices::{Choices, Draw, PPM, Stream};
use crate::cluster::node::Process;
use crate::counts::Tally;
use crate::disk_ops::{SEGMENTS, SNAPSHOTS};
use crate::env::network::Catch;
use crate::env::{Ending, Env, Event};
use crate::schedule::{Fault, FaultKind, Shape, Target, message_kind};
use crate::swarm::Deployment;

/// The counters of the kinds. Kinds that share one are less likely to be struck.
const COUNTERS: usize = 1 << 13;
/// Of a frequent kind, about so many facts are tried while its count doubles. A decision for each fact would cost too much.
const TRIES: u32 = 8;
/// The events of a usual chaos.
const USUAL_EVENTS: u64 = 30_000;
/// A followed node is struck so many times as often, for so many election timeouts after its fault, and so many more times.
const FOLLOWED: (u64, u64, u8) = (16, 3, 2);
/// A copy of a message is kept so many times as often as a fact is struck.
const COPIES: u64 = 8;
/// An [ending](crate::world) is tried so many times as often, while those so far have taken less than this part of the events.
const ENDINGS: (u64, u64) = (2, 5);

/// What is known of the facts so far.
#[derive(Clone, Debug)]
pub(crate) struct Aims {
    stream: Stream,
    /// By kind: how often it has occurred. Empty if the run has no aims.
    seen: Vec<u32>,
    /// One fault of each kind that the schedule has.
    faults: Vec<Fault>,
    followed: Option<Followed>,
}

#[derive(Clone, Copy, Debug)]
struct Followed {
    node: usize,
    until: u64,
    strikes_left: u8,
}

/// What an [`Event::Aimed`] does at its node.
const RELEASE: u8 = 0;
const REQUESTS: u8 = 1;
const BURST: u8 = 2;

impl Aims {
    pub(super) fn new(deployment: &Deployment, schedule: &[Fault], choices: &mut Choices) -> Aims {
        let mut faults = Vec::<Fault>::new();
        let shape = |what: &FaultKind| {
            if let FaultKind::Partition { shape, .. } = what { Some(*shape) } else { None }
        };
        let kind = |what: &FaultKind| (discriminant(what), shape(what));
        // A change of the version takes longer than any window.
        let is_short = |fault: &&Fault| !matches!(fault.what, FaultKind::Upgrade | FaultKind::Downgrade);
        for fault in schedule.iter().filter(is_short).filter(|_| deployment.aimed_ppm > 0) {
            if faults.iter().all(|known| kind(&known.what) != kind(&fault.what)) {
                faults.push(fault.clone());
            }
        }
        let seen = vec![0; if deployment.aimed_ppm > 0 { COUNTERS } else { 0 }];
        Aims { stream: choices.stream("aims", 1, 0), seen, faults, followed: None }
    }
}

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    match cue {
        Cue::Sent { .. } => host.env.network.catch(None),
        Cue::Due(Event::Aimed { node, what }) if !host.env.is_closing() => arrive(host, node.into(), what)?,
        _ => {}
    }
    Ok(())
}

#[inline(always)]
pub(super) fn see(host: &mut Host<'_, '_>, fact: Fact<'_>) {
    let is_bookkeeping = matches!(
        fact,
        Fact::Polled { .. }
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

/// Counts a fact, and perhaps strikes.
#[inline(never)]
fn consider(host: &mut Host<'_, '_>, fact: Fact<'_>) {
    let Some(node) = fact.node() else { return };
    let kind = (fact.kind().0 << 8 | detail(fact)) << 16 | state(host, node);
    let place = (kind.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (64 - COUNTERS.ilog2())) as usize;
    let (aims, env) = (&mut host.faults.aims, &mut *host.env);
    aims.seen[place] += 1;
    let seen = aims.seen[place];
    let stride = (seen / TRIES).next_power_of_two();
    if seen & (stride - 1) != 0 {
        return;
    }
    // At first each kind is rare. With this factor, the strikes are spread evenly. The length of the chaos has no part in it, so a run
    // that is cut short begins in the same way.
    let share = u64::from(env.deployment.aimed_ppm) * (env.events + USUAL_EVENTS / 16) / USUAL_EVENTS;
    let ppm = share * u64::from(stride) / u64::from(seen);
    let followed = aims.followed.filter(|it| it.node == node && env.now < it.until && it.strikes_left > 0);
    let is_sent = matches!(fact, Fact::Sent { .. });
    let may_end =
        env.deployment.tries_endings && ENDINGS.1 * env.counts.tallied(Tally::EndingEvents) < env.events;
    let struck = if followed.is_some() { ppm * FOLLOWED.0 } else { ppm };
    let chances = [struck, u64::from(is_sent) * ppm * COPIES, u64::from(may_end) * struck * ENDINGS.0];
    match env.choices.rare(aims.stream, &chances.map(|ppm| ppm.min(PPM / 3) as u32)) {
        Some(0) => strike(host, fact, node, followed),
        Some(1) => env.network.catch(Some(Catch::Copy)),
        Some(_) => env.ending = Ending::Due,
        None => {}
    }
}

/// What tells the facts with one name apart.
fn detail(fact: Fact<'_>) -> u64 {
    let of_file =
        |file: &str| u64::from(file.starts_with(SEGMENTS)) + 2 * u64::from(file.starts_with(SNAPSHOTS));
    match fact {
        Fact::Sent { envelope, .. } | Fact::Took { envelope, .. } => message_kind(&envelope.message).into(),
        Fact::Performed { op, has_failed, .. } => {
            let op = match op {
                DiskOp::Create { file, .. } => of_file(file),
                DiskOp::Write { file, .. } => 4 + of_file(file),
                DiskOp::Sync { file } => 8 + of_file(file),
                DiskOp::Remove { file } => 12 + of_file(file),
                DiskOp::SyncDirectory => 16,
            };
            2 * op + u64::from(has_failed)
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
    let has_snapshot = running.writing.is_some() || running.receiving.is_some();
    let works = running.has_slow_work();
    let campaigns = running.campaigns_since.is_some();
    let changes =
        cluster.roll.latest[node].0 > cluster.roll.committed.0 || cluster.roll.latest[node].1.is_joint();
    bits([true, running.leads, campaigns, running.is_quiet, has_snapshot, works, changes, one.damaged])
}

fn bits<const N: usize>(flags: [bool; N]) -> u64 {
    flags.into_iter().fold(0, |bits, flag| bits << 1 | u64::from(flag))
}

#[cold]
fn strike(host: &mut Host<'_, '_>, fact: Fact<'_>, node: usize, followed: Option<Followed>) {
    let peer = match fact {
        Fact::Sent { envelope, .. } => host.cluster().members.iter().position(|it| it.id == envelope.to.id),
        Fact::Took { from, .. } => Some(from),
        _ => host.cluster().leader(),
    };
    let (aims, env) = (&mut host.faults.aims, &mut *host.env);
    let (timeout, nodes) = (env.setup.settings.election_timeout, env.machines.len());
    let d = &mut Draw::new(&mut env.choices, aims.stream);
    let peer = peer.filter(|peer| *peer != node).unwrap_or_else(|| d.below(nodes as u64) as usize);
    let (whom, other) = if d.below(3) == 2 { (peer, node) } else { (node, peer) };
    let at = env.now + if d.below(2) == 1 { d.log_uniform(1, timeout) } else { 0 };
    let (target, duration) = (Target::Nodes(1 << whom), d.log_uniform(1 + timeout / 64, 4 * timeout));
    let fault = |what| Ok(Fault { at, duration, what });
    let drawn = match d.below(16) {
        0 => fault(FaultKind::Kill(target)),
        1 | 2 => fault(FaultKind::PowerLoss(target)),
        3 => fault(FaultKind::Pause(target)),
        4 => fault(FaultKind::DiskStall(target)),
        5 => fault(FaultKind::Partition { shape: Shape::Isolate, cut: Vec::new(), messages: u32::MAX }),
        6..12 if !aims.faults.is_empty() => {
            let own = aims.faults[d.below(aims.faults.len() as u64) as usize].clone();
            Ok(Fault { at, ..with_number(own, d.below(1 << 62)) })
        }
        12 => Err(REQUESTS),
        13 => Err(if d.below(2) == 1 { BURST } else { REQUESTS }),
        _ => Err(RELEASE),
    };
    env.counts.tally(if followed.is_some() { Tally::AimedAgain } else { Tally::Aimed });
    env.trace(Some(node), "aim", || format!("at this fact: {}", fact.kind().1));
    let ends = drawn.as_ref().map_or(at, |fault| at + fault.duration);
    let strikes_left = followed.map_or(FOLLOWED.2, |followed| followed.strikes_left - 1);
    aims.followed = Some(Followed { node: whom, until: ends + FOLLOWED.1 * timeout, strikes_left });
    match drawn {
        Ok(fault) => schedule(env, fault, (whom, other)),
        Err(RELEASE) if matches!(fact, Fact::Sent { .. }) && whom == node => {
            env.network.catch(Some(Catch::Hold))
        }
        Err(what) => env.plan(at, Event::Aimed { node: whom as u8, what }),
    }
}

/// The same fault in another place of a disk.
fn with_number(mut fault: Fault, number: u64) -> Fault {
    if let FaultKind::Rot(_, pick) | FaultKind::RotUnnoticed(_, pick) = &mut fault.what {
        *pick = number;
    }
    fault
}

/// Adds a fault to the schedule, and points it at a node. A fault of a link strikes the one to the other node.
fn schedule(env: &mut Env, mut fault: Fault, (whom, other): (usize, usize)) {
    match &mut fault.what {
        FaultKind::Partition { shape: Shape::Isolate, cut, .. } => *cut = env.apart(&[whom]),
        FaultKind::Clog { from, to } => (*from, *to) = (whom as u8, other as u8),
        FaultKind::Hold { from, .. } => *from = 1 << whom,
        FaultKind::Transfer(Some(node)) | FaultKind::Retire(node) => *node = whom as u8,
        what => what.target_mut().into_iter().for_each(|target| *target = Target::Nodes(1 << whom)),
    }
    env.plan(fault.at, Event::FaultBegins { fault: env.setup.faults.len() as u32 });
    env.setup.faults.push(fault);
}

/// Requests or old messages reach a node.
fn arrive(host: &mut Host<'_, '_>, node: usize, what: u8) -> Result<(), Breach> {
    if what == BURST {
        return load::offer_burst(host, node);
    }
    let env = &mut *host.env;
    // The default answer takes all of them.
    let spared = env.choices.below(host.faults.aims.stream, 1 << 32)
        & env.choices.below(host.faults.aims.stream, 1 << 32);
    if what == REQUESTS {
        host.clients.hurry(env, node, spared);
        return load::offer_query(host, node);
    }
    for packet in env.network.let_go(node, spared) {
        env.counts.tally(Tally::HeldUntilFact);
        env.plan(env.now, Event::Deliver { packet });
    }
    Ok(())
}
