//! Storms: short periods in which faults and orders of the operator come thick, and clients hardly ask for anything.
//!
//! Most bugs that survive their tests need two or three rare conditions at once, and most events of a run are steady replication, which has
//! none. A storm spends its events on changes instead. It draws a few kinds of strike from all that the run admits, and a node to which most
//! of them go. Strikes come with a beat, and at the rare facts that `aims.rs` picks. Between them, logs grow a little and are cut, and
//! single jobs of a process [lag](crate::env::Storm).
//!
//! Timers end most rare states: a request times out, a message is repeated, a leader is replaced. So most storms are *quick*: links, disks
//! and beats take a small part of their time, and a held message or a job that lags is overtaken by much before any timer ends.

use bytes::Bytes;
use raft_core::Index;
use raft_sim_oracles::failure::Breach;

use super::{Cue, Fact, Host, load, overwrites, state_damage, versions};
use crate::choices::Draw;
use crate::counts::Tally;
use crate::env::network::Catch;
use crate::env::{ELSEWHERE, Env, Event, FLAP, Storm};
use crate::machine::FREES_ROOM;
use crate::schedule::{Fault, FaultKind, Shape, Target, message_kind, nodes_of};
use crate::swarm::catalogue::{self, Kind};

/// What a storm can do to a node.
#[derive(Clone, Copy, Debug)]
enum Strike {
    /// Clients that pause go on at once, and turn to it.
    Requests,
    Burst,
    /// Its jobs that lag end.
    EndLags,
    /// A cut of this storm ends early.
    Mend,
    ResetLinks,
    /// It gets another version, or the cluster another feature level.
    Version,
    Of(Kind),
}

/// What goes on all through a storm, since most rare states need it.
#[derive(Clone, Copy)]
enum Tide {
    /// A leader gets some entries.
    Entries,
    /// The leader and some others take snapshots.
    Snapshots,
    /// The node in the focus is cut off, or is back.
    Flap,
    /// Its host polls only after all that this beat brings.
    LatePoll,
    /// It gets some commands, which it forwards unless it leads.
    Commands,
    /// It gets a query.
    Query,
    /// Some clients turn to it.
    Requests,
    /// It or the leader is busy for a moment, and its inputs pile up.
    Busy,
    /// The leader hands over.
    Handover,
    /// Messages that were held back reach it, or another node.
    LetGo,
    /// Its state is damaged, if it follows.
    StateDamage,
    /// Its disk or the leader's has only its reserve left, and clients ask for what frees room.
    DiskLow,
    /// Entries that a leader has overwritten come back.
    Relapse,
    /// One of the storm's [`Strike`]s.
    Strike,
}

/// One storm in so many has each, at a rate in this range: in beats of a million.
const TIDES: [(Tide, u64, u64, u64); 14] = [
    (Tide::Entries, 1, 200_000, 900_000),
    (Tide::Snapshots, 1, 60_000, 900_000),
    (Tide::Flap, 1, 30_000, 500_000),
    (Tide::LatePoll, 2, 250_000, 900_000),
    (Tide::Commands, 1, 30_000, 700_000),
    (Tide::Query, 1, 30_000, 900_000),
    (Tide::Requests, 1, 15_000, 500_000),
    (Tide::Busy, 1, 15_000, 400_000),
    (Tide::Handover, 1, 8_000, 250_000),
    (Tide::LetGo, 1, 60_000, 500_000),
    (Tide::StateDamage, 3, 120_000, 900_000),
    (Tide::DiskLow, 8, 120_000, 500_000),
    (Tide::Relapse, 2, 60_000, 500_000),
    (Tide::Strike, 1, 120_000, 900_000),
];

/// The strikes that each storm has, with their weights.
const USUAL: [(Strike, u32); 4] =
    [(Strike::Requests, 2), (Strike::EndLags, 4), (Strike::Mend, 2), (Strike::Of(Kind::Isolate), 4)];

/// A storm has each of the others in one case of so many, if the run admits it.
const ODDS: u64 = 3;

/// The weight of each of those, unless it is here.
const WEIGHT: u32 = 1;
const WEIGHTS: [(Kind, u32); 16] = [
    (Kind::Change, 16),
    (Kind::StateDamage, 10),
    (Kind::Kill, 6),
    (Kind::PowerLoss, 6),
    (Kind::Rot, 6),
    (Kind::SetBack, 12),
    (Kind::Overtake, 3),
    (Kind::Pause, 3),
    (Kind::DiskFull, 4),
    (Kind::RotUnnoticed, 4),
    (Kind::Hold, 3),
    (Kind::Clog, 3),
    (Kind::SyncError, 2),
    (Kind::ClockBack, 2),
    (Kind::CutOffChange, 6),
    (Kind::CancelChange, 6),
];

/// By activity: if a storm has lags of it, about so many of a million steps lag. The rarer an activity, the more of them.
const LAG_PPM: [u32; 5] = [20_000, 150_000, 150_000, 300_000, 150_000];

/// One beat in so many of a quick storm takes its whole time, so that heartbeats and repeats have their turn.
const SLOW_BEATS: u64 = 6;

/// No fault of a storm lasts longer than so many election timeouts.
const TIMEOUTS_MAX: u64 = 6;

/// If the cluster commits nothing for so many election timeouts, the storm pauses: a cluster that does not work shows little.
const PATIENCE: u64 = 2;

/// What an [`Event::Aimed`] does at its node.
pub(super) const STRIKE: u8 = 0;
const BEAT: u8 = 1;
pub(super) const DRILL: u8 = 2;

/// The storms of a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Storms {
    /// The strikes of the present one, and their weights.
    strikes: Vec<(Strike, u32)>,
    /// The mean time between two beats.
    gap: u64,
    /// In so many of a million beats, each of the [`Tide`]s moves.
    rates: [u32; TIDES.len()],
    /// Messages of these kinds are held back on their way to or from the focus, but for one in `on_time`.
    late_kinds: u32,
    on_time: u64,
    /// Its cuts, by their places in the schedule.
    cuts: Vec<u32>,
    /// The node in the focus is cut off.
    is_apart: bool,
    beats_left: u64,
    /// So many more faults may strike before the next commit, and so many after each one.
    credit: (u64, u64),
    /// The last committed entry, and when a beat first saw it.
    committed: (Index, u64),
}

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    match cue {
        Cue::Due(Event::Aimed { what: BEAT, .. }) => beat(host),
        Cue::Due(Event::Aimed { node, what: STRIKE }) => strike(host, node.into()),
        _ => Ok(()),
    }
}

#[inline(always)]
pub(super) fn see(host: &mut Host<'_, '_>, fact: Fact<'_>) {
    if let Fact::Sent { node, envelope } = fact
        && let Some(Storm { focus, stream, .. }) = host.env.storm
        && (node == focus || envelope.to == host.cluster().members[focus])
        && host.faults.storms.late_kinds >> message_kind(&envelope.message) & 1 == 1
        && host.env.choices.below(stream, host.faults.storms.on_time) > 0
    {
        host.env.network.catch(Some(Catch::Hold));
    }
}

/// A storm begins around a node.
#[cold]
pub(super) fn begin(host: &mut Host<'_, '_>, focus: usize) {
    let env = &mut *host.env;
    let stream = env.choices.stream("storm", env.counts.tallied(Tally::Storms), 0);
    let (timeout, since) = (env.setup.settings.election_timeout, env.events);
    let d = &mut Draw::new(&mut env.choices, stream);
    let weight = |kind| WEIGHTS.iter().find(|(of, _)| *of == kind).map_or(WEIGHT, |(_, weight)| *weight);
    let admitted = catalogue::admitted(&env.setup).map(|kind| (Strike::Of(kind), weight(kind)));
    let has_versions = env.setup.faults.iter().any(|fault| fault.what.is_of_version());
    let further =
        [(Strike::Burst, 1), (Strike::ResetLinks, 2), (Strike::Version, 24 * u32::from(has_versions))];
    let mut strikes = USUAL.to_vec();
    strikes.extend(admitted.chain(further).filter(|_| d.below(ODDS) == ODDS - 1));
    let gap = d.log_uniform(1 + timeout / 16, timeout / 3);
    let pace = if d.below(4) == 0 { 1 } else { d.log_uniform(8, 128) };
    let storm = Storm {
        stream,
        pace,
        focus,
        is_silent: d.below(8) < 7,
        lag_ppm: LAG_PPM.map(|ppm| ppm * d.below(3) as u32),
        is_cramped: d.below(4) == 3,
        spans: (gap.div_ceil(pace), (32 * gap / pace.isqrt()).min(TIMEOUTS_MAX * timeout)),
        since,
    };
    let rates = TIDES.map(|(_, odds, least, most)| {
        d.log_uniform(least, most) as u32 * u32::from(d.below(odds) == odds - 1)
    });
    let on_time = d.log_uniform(2, 32);
    let late_kinds = (d.below(1 << 32) & d.below(1 << 32)) as u32 * u32::from(d.below(3) > 0);
    // A node that is too far away for an election stays so: its advice is judged.
    env.network.is_near = (d.below(8) < 7 || pace > 1) && 2 * env.setup.far_distance <= timeout;
    env.network.pace = pace;
    let (beats_left, depth, tightness) = (d.between(16, 80), d.log_uniform(1, 4), d.below(1 << 16));
    host.faults.storms = Storms {
        strikes,
        gap,
        rates,
        late_kinds,
        on_time,
        cuts: Vec::new(),
        is_apart: false,
        beats_left,
        credit: (depth, depth),
        committed: (Index(0), 0),
    };
    env.storm = Some(storm);
    env.counts.tally(Tally::Storms);
    env.counts.tally_many(Tally::QuickStorms, (pace > 1).into());
    env.trace(Some(focus), "storm", || format!("of {beats_left} beats, {pace} times as quick"));
    env.plan(env.now, Event::Aimed { node: focus as u8, what: STRIKE });
    env.plan(env.now, Event::Aimed { node: focus as u8, what: BEAT });
    host.tighten(Some(tightness));
}

fn beat(host: &mut Host<'_, '_>) -> Result<(), Breach> {
    let Some(storm) = host.env.storm else { return Ok(()) };
    let Storms { gap, rates, beats_left, .. } = host.faults.storms;
    if beats_left == 0 {
        // A paused node would keep the settings of the storm.
        let awake = host.env.machines.iter().map(|one| one.condition.paused_until).fold(0, u64::max);
        if awake > host.env.now {
            host.env.plan(awake, host.env.present);
            return Ok(());
        }
        host.env.trace(None, "calm", String::new);
        host.env.end_storm();
        host.clients.hurry(host.env, None, 0);
        host.tighten(None);
        return host.follow_settings();
    }
    host.faults.storms.beats_left -= 1;
    host.follow_settings()?;
    let is_stuck = pause_if_stuck(host);
    for ((tide, ..), ppm) in TIDES.into_iter().zip(rates) {
        if (!is_stuck || matches!(tide, Tide::Entries)) && host.env.choices.chance(storm.stream, ppm) {
            turn(host, storm, tide)?;
        }
    }
    // Without a leader little can happen, and an election takes its time.
    let timeout = host.env.setup.settings.election_timeout;
    let (has_leader, env) = (host.cluster().leader().is_some(), &mut *host.env);
    let is_quick = has_leader && env.choices.below(storm.stream, SLOW_BEATS) > 0;
    let gap = if has_leader { gap.div_ceil(if is_quick { storm.pace } else { 1 }) } else { timeout };
    let at = env.now + 1 + env.choices.exponential(storm.stream, gap);
    env.struck = env.struck.max(at);
    env.plan(at, Event::Aimed { node: storm.focus as u8, what: BEAT });
    Ok(())
}

/// Ends the cuts and lags of a storm if the cluster has committed nothing for long. Returns whether that is so.
fn pause_if_stuck(host: &mut Host<'_, '_>) -> bool {
    let committed = host.cluster().oracles.committed();
    let (storms, env) = (&mut host.faults.storms, &mut *host.env);
    if committed != storms.committed.0 {
        (storms.committed, storms.credit.0) = ((committed, env.now), storms.credit.1);
    }
    let is_stuck = env.now > storms.committed.1 + PATIENCE * env.setup.settings.election_timeout;
    if is_stuck {
        (storms.credit.0, storms.is_apart) = (0, false);
        storms.cuts.drain(..).chain([FLAP]).for_each(|cut| env.network.mend(cut));
        (0..env.machines.len()).for_each(|node| env.end_lags(node, u8::MAX));
    }
    is_stuck
}

fn turn(host: &mut Host<'_, '_>, storm: Storm, tide: Tide) -> Result<(), Breach> {
    let (leader, focus) = (any_leader(host, storm), storm.focus);
    let number = host.env.choices.below(storm.stream, 1 << 32);
    let env = &mut *host.env;
    match (tide, leader) {
        (Tide::Entries, Some(leader)) => {
            // Entries that reach nobody cost little.
            let octaves = if leader == focus && host.faults.storms.is_apart { 7 } else { 4 };
            let entries = 1 + number % (1 << ((number >> 8) % octaves));
            if number >> 16 & 1 == 1 {
                load::offer_commands(host, leader, Bytes::new(), entries)?
            } else {
                host.grow_tail(leader, entries)?
            }
        }
        (Tide::Snapshots, _) => {
            let nodes = (number & number >> 16) as u16 | leader.map_or(0, |leader| 1 << leader);
            for node in host.targets(Target::Nodes(nodes)) {
                host.ask_for_snapshot(node)?;
            }
        }
        (Tide::Flap, _) => {
            env.network.mend(FLAP);
            host.faults.storms.is_apart ^= true;
            if host.faults.storms.is_apart {
                env.trace(Some(focus), "cut off", String::new);
                env.network.cut(FLAP, Shape::Isolate, env.apart(&[focus]), u32::MAX);
            } else {
                env.trace(Some(focus), "back", String::new);
            }
        }
        (Tide::LatePoll, _) => {
            let until = &mut env.machines[focus].condition.paused_until;
            *until = env.now.max(*until);
        }
        (Tide::Commands, _) => load::offer_commands(host, focus, Bytes::new(), 1 + number % 3)?,
        (Tide::Relapse, _) => overwrites::undo(host, focus, number)?,
        (Tide::Query, _) => load::offer_query(host, focus)?,
        (Tide::Requests, _) => host.clients.hurry(env, Some(focus), number | number >> 16),
        (Tide::Busy, _) => {
            let node = leader.filter(|_| number % 4 == 3).unwrap_or(focus);
            let duration = 1 + (number >> 2) % (2 * storm.spans.0);
            if env.machines[node].condition.paused_until < env.now {
                schedule(
                    env,
                    Fault { at: env.now, duration, what: FaultKind::Pause(Target::Nodes(1 << node)) },
                );
            }
        }
        (Tide::LetGo, _) => {
            let other = (number >> 2) as usize % env.machines.len();
            let node = [focus, focus, leader.unwrap_or(other), other][number as usize % 4];
            for packet in env.network.let_go(node, env.choices.below(storm.stream, 1 << 32)) {
                env.counts.tally(Tally::HeldUntilFact);
                env.plan(env.now, Event::Deliver { packet });
            }
        }
        (Tide::StateDamage, Some(leader)) if leader != focus => {
            state_damage::damage_one_state(host, focus, storm.spans.0)?
        }
        (Tide::DiskLow, _) => {
            let node = leader.filter(|_| !number.is_multiple_of(4)).unwrap_or(focus);
            let what = FaultKind::DiskLow(Target::Nodes(1 << node));
            schedule(env, Fault { at: env.now, duration: 4 * storm.spans.0, what });
            load::offer_commands(host, focus, FREES_ROOM.into(), 1)?;
            host.close_sessions(node, 1 + (number >> 2) % 4)?
        }
        (Tide::Handover, Some(_)) => {
            let to = (number % 2 == 1).then_some(focus as u8);
            schedule(env, Fault { at: env.now, duration: 1, what: FaultKind::Transfer(to) });
        }
        (Tide::Strike, _) => {
            let is_elsewhere = number % u64::from(ELSEWHERE) == 1;
            let node = if is_elsewhere { (number >> 8) as usize % env.machines.len() } else { focus };
            strike(host, node)?;
        }
        (Tide::Entries | Tide::Handover, None) | (Tide::StateDamage, _) => {}
    }
    Ok(())
}

/// A fault joins the schedule. Returns its place there.
fn schedule(env: &mut Env, fault: Fault) -> u32 {
    let place = env.setup.faults.len() as u32;
    env.plan(fault.at, Event::FaultBegins { fault: place });
    env.setup.faults.push(fault);
    place
}

/// One of the nodes that say that they lead.
fn any_leader(host: &mut Host<'_, '_>, storm: Storm) -> Option<usize> {
    let nodes = host.cluster().nodes.len();
    let first = host.env.choices.below(storm.stream, nodes as u64) as usize;
    let leads = |node: &usize| host.cluster().nodes[*node].running().is_some_and(|running| running.leads);
    (first..first + nodes).map(|node| node % nodes).find(leads)
}

fn strike(host: &mut Host<'_, '_>, node: usize) -> Result<(), Breach> {
    let Some(storm) = host.env.storm else { return Ok(()) };
    let (storms, env) = (&mut host.faults.storms, &mut *host.env);
    let d = &mut Draw::new(&mut env.choices, storm.stream);
    let mut left = d.below(storms.strikes.iter().map(|(_, weight)| u64::from(*weight)).sum());
    let is_drawn =
        |(_, weight): &&(Strike, u32)| left.checked_sub((*weight).into()).map(|it| left = it).is_none();
    let (drawn, _) = *storms.strikes.iter().find(is_drawn).expect("the number is below the sum");
    // The default answer spares nothing.
    let spared = d.below(1 << 32) & d.below(1 << 32);
    let Some(credit) = storms.credit.0.checked_sub(matches!(drawn, Strike::Of(_)).into()) else {
        return Ok(());
    };
    storms.credit.0 = credit;
    env.counts.tally(Tally::Strikes);
    match drawn {
        Strike::Requests => host.clients.hurry(env, Some(node), spared),
        Strike::Burst => {
            // Only several followers together forward more than their leader takes.
            let others = if spared >> 16 & 3 == 0 { 0 } else { host.cluster().addressed() };
            nodes_of(others | 1 << node).try_for_each(|node| load::offer_burst(host, node))?
        }
        Strike::EndLags => env.end_lags(node, !spared as u8),
        Strike::Mend => storms.cuts.drain(..).for_each(|cut| env.network.mend(cut)),
        Strike::ResetLinks => host.reset_links(node)?,
        Strike::Version => versions::stray(host, node, storm.stream)?,
        Strike::Of(kind) => {
            let (what, duration) =
                (catalogue::draw(&env.setup, d, kind), d.log_uniform(storm.spans.0, storm.spans.1));
            let other = d.below(env.machines.len() as u64) as usize;
            // A copy of a disk that is hardly older than the disk lacks only the last promises.
            let least = if kind == Kind::SetBack { 0 } else { kind.timeouts_least() };
            let duration = duration.max(least * env.setup.settings.election_timeout);
            let mut fault = Fault { at: env.now, duration, what };
            point(env, &mut fault.what, node, other);
            let is_cut = matches!(fault.what, FaultKind::Partition { .. });
            storms.cuts.extend(Some(schedule(env, fault)).filter(|_| is_cut));
        }
    }
    Ok(())
}

/// Points a fault at a node. A fault of a link strikes the one to the other node.
fn point(env: &Env, what: &mut FaultKind, node: usize, other: usize) {
    match what {
        FaultKind::Partition { shape: Shape::Isolate, cut, .. } => *cut = env.apart(&[node]),
        FaultKind::Clog { from, to } if other != node => (*from, *to) = (node as u8, other as u8),
        FaultKind::Hold { from, .. } => *from = 1 << node,
        FaultKind::Transfer(Some(to)) | FaultKind::Retire(to) => *to = node as u8,
        FaultKind::Change(change) | FaultKind::CutOffChange(change) => change.point(node as u8),
        what => what.target_mut().into_iter().for_each(|target| *target = Target::Nodes(1 << node)),
    }
}
