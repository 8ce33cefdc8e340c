//! The second phase: a quorum is healed, all other faults become permanent, and the quorum must make progress.
//!
//! The phase has three stages, and the first two have a bound each:
//! 1. clients send no new requests: there is a leader, and the logs of the core are equal, committed and applied. This stage
//!    finds errors that a later write would repair;
//! 2. clients go on: every request is answered, new writes commit, every key can be read, the logs are equal again;
//! 3. clients send no new requests: leader and term stay, and the whole core follows this leader. They stay even if one voter does
//!    not hear the leader for a while (see `bad_link.rs`). In runs with transfers, the leader then hands over (see `succession.rs`).
//!
//! Faults outside of the core never end: a node there is down or cut off, receives nothing, or sends nothing.
//!
//! In some runs, there is no majority for a long time before the healing. Everything that grows with the time without a leader is
//! large then, and must do no harm.
//!
//! A run ends with an idle period, then writes, then another idle period. The first finds a node that stalls until the next write, which
//! writes would have repaired. The second finds a leader that fails only in an idle cluster.

mod advice;
mod bad_link;
mod catching_up;
pub(super) mod healing;
mod lost_leader;
mod lost_quorum;
mod succession;

use bad_link::BadLinks;
use catching_up::CatchingUp;
use raft_sim_oracles::failure::Breach;

use super::faults::operator::REGROWTH;
use super::faults::{Host, capacity};
use crate::choices::Choices;
use crate::cluster::phase::{Leadership, Phase, Stage};
use crate::rules::fact::Fact;
use crate::rules::progress::bad_link::Verdict;
use crate::rules::progress::elections::check_outsiders;
use crate::rules::progress::liveness;
use crate::rules::progress::liveness::{not_stayed, still_waits};
use crate::rules::progress::priority::not_preferred;
use crate::schedule::nodes_of;

/// The time from the last loss to the third stage, in election timeouts. A leader that must step down because of losses does so
/// in this time.
const CALM_TIMEOUTS: u64 = 2;

/// The length of the third stage, in election timeouts. It is longer than the longest time to an election.
pub(super) const STAY_TIMEOUTS: u64 = 4;

/// No progress is demanded with a timeout that is too short, and a deadline grows with the log. Such a run waits for so many events at most.
const UNFIT_EVENTS_MAX: u64 = 100_000;
/// The same for a cluster that has two histories, or has no leader and can't elect one.
const BROKEN_EVENTS_MAX: u64 = 4_000;

/// The state of each stage that has one. Only its own file can read or change it.
#[derive(Clone, Debug)]
pub(super) struct Stages {
    bad_link: BadLinks,
    catching_up: CatchingUp,
    /// The event since which the cluster is broken in that way.
    broken_since: Option<u64>,
}

impl Stages {
    pub(super) fn new(choices: &mut Choices) -> Stages {
        Stages { bad_link: BadLinks::new(choices), catching_up: CatchingUp::default(), broken_since: None }
    }
}

/// Goes on to the next stage of the second phase if the present stage is over. Returns true after the last stage.
///
/// # Errors
/// The time is up, or the core did not stay as it was.
pub(super) fn advance_closing(host: &mut Host<'_, '_>, stages: &mut Stages) -> Result<bool, Breach> {
    let Phase::Closing { core, stage, since, mut converged } = host.cluster().phase else {
        return Ok(false);
    };
    let members = host.cluster().members_of(core);
    host.note(Fact::Listened);
    host.await_rest(!matches!(stage, Stage::Asking { .. }) || host.clients.are_finished())?;
    advice::follow_advice(host, core)?;
    host.retry_snapshots()?;
    if capacity::enlarge_disks(host) {
        // The fault has lasted until now.
        let stage = Stage::Resting { deadline: host.scene().bound() };
        host.enter(Phase::Closing { core, stage, since, converged });
        return Ok(false);
    }
    host.tell(Fact::Looked { members, since })?;
    if host.env.events > host.env.setup.events + UNFIT_EVENTS_MAX && host.has_short_timeout() {
        return still_waits(host.scene(), host.clients, 0, core, "with a timeout that is too short");
    }
    stages.broken_since = host.is_broken().then(|| stages.broken_since.unwrap_or(host.env.events));
    if stages.broken_since.is_some_and(|since| host.env.events > since + BROKEN_EVENTS_MAX) {
        return still_waits(host.scene(), host.clients, 0, core, "after a loss that no Raft survives");
    }
    let next = match stage {
        Stage::Resting { deadline } => {
            // A client waits for its whole timeout if its node's process ends. Disks therefore have room before clients send
            // requests.
            // A quiet cluster notices only with the next request that its leader is cut off.
            let is_calm = settled_leadership(host, members).is_some() || host.scene().is_asleep(members);
            if !is_calm || host.env.now < host.env.struck {
                return still_waits(host.scene(), host.clients, deadline, core, "with no new request");
            }
            capacity::size_disks(host, None);
            // Each client may end its operation, open a session, write, and close the session.
            let asked = host.scene().entries_span(4 * u64::from(host.env.setup.load.clients));
            Stage::Asking { deadline: host.scene().bound() + asked }
        }
        Stage::Asking { deadline } => {
            lost_quorum::disturb_regrowth(host, members)?;
            let settled = settled_leadership(host, members).filter(|_| host.clients.are_finished());
            let Some(Leadership { leader, .. }) = settled else {
                return still_waits(host.scene(), host.clients, deadline, core, "with new requests");
            };
            converged.get_or_insert(host.env.now);
            let from =
                host.env.now + CALM_TIMEOUTS * (host.scene().longest_timeout() + host.env.round_trip());
            if catching_up::begin_catching_up(host, &mut stages.catching_up, members, leader)? {
                Stage::Loaded
            } else {
                Stage::Calming { from, deadline: from + host.scene().bound() - host.env.now }
            }
        }
        Stage::Loaded if catching_up::has_caught_up(host, &mut stages.catching_up, members)? => {
            Stage::Asking { deadline: host.scene().bound() }
        }
        Stage::Loaded => return Ok(false),
        Stage::Calming { from, deadline } => match settled_leadership(host, members) {
            None => return still_waits(host.scene(), host.clients, deadline, core, "with calm links"),
            Some(_) if host.env.now < from => return Ok(false),
            // Nothing more can be said before a voter with a higher priority leads.
            Some(Leadership { leader, .. })
                if host.rules().priority.claims_are_rare(host.scene(), members, leader) =>
            {
                return Ok(true);
            }
            Some(leadership) => prefer_or_stay(host, members, leadership),
        },
        Stage::Preferring { leadership: before, from } => match settled_leadership(host, members) {
            Some(present) if host.scene().priority(present.leader) > host.scene().priority(before.leader) => {
                prefer_or_stay(host, members, present)
            }
            _ if nodes_of(members).any(|node| host.scene().is_under_repair(node)) => {
                ask_again(host, core, since);
                return Ok(false);
            }
            // It lost leaderships meanwhile, as with disks that are too slow for elections.
            _ if host.rules().priority.claims_are_rare(host.scene(), members, before.leader) => {
                return Ok(true);
            }
            _ => {
                let within = host.rules().priority.claims_within(host.scene(), members, before.leader);
                if within.is_none_or(|within| host.env.now <= from + within) {
                    return Ok(false);
                }
                // In a quiet cluster the next look may come long after the handover, while a wake-up is under way.
                let rank = |leadership: Leadership| host.scene().priority(leadership.leader);
                if host.scene().leadership(members).is_none_or(|present| rank(present) <= rank(before)) {
                    return Err(not_preferred(host.scene(), members, before));
                }
                ask_again(host, core, since);
                return Ok(false);
            }
        },
        Stage::Staying { until, leadership } => {
            check_outsiders(host.scene(), core, members)?;
            let is_same = host.scene().leadership(members) == Some(leadership);
            if !is_same && nodes_of(members).any(|node| host.scene().is_under_repair(node)) {
                ask_again(host, core, since);
                return Ok(false);
            }
            if !is_same {
                return Err(not_stayed(host.scene(), core, leadership));
            }
            if host.env.now < until || host.rules().quiescence.is_falling_quiet(host.scene(), core, until)? {
                return Ok(false);
            }
            if let Some(bad) = bad_link::begin_bad_link(host, &mut stages.bad_link, members, leadership) {
                host.enter(Phase::Closing { core, stage: Stage::BadLink(bad), since, converged });
                return Ok(false);
            }
            if let Some(core) = lost_leader::lose_leader(host, core, leadership)? {
                let stage = Stage::Asking { deadline: host.scene().bound() };
                host.enter(Phase::Closing { core, stage, since, converged });
                host.clients.wake(host.env);
                return Ok(false);
            }
            if let Some(stage) = lost_quorum::lose_quorum(host, members, leadership)? {
                host.enter(Phase::Closing { core, stage, since, converged });
                host.clients.wake(host.env);
                return Ok(false);
            }
            match succession::begin_succession(host, members, leadership)? {
                Some(succession) => Stage::HandingOver(succession),
                None => return Ok(true),
            }
        }
        Stage::BadLink(bad) => match bad_link::keep_bad_link(host, members, bad)? {
            Verdict::Lasts => return Ok(false),
            Verdict::Mended(bad) => Stage::BadLink(bad),
            Verdict::Excused => {
                ask_again(host, core, since);
                return Ok(false);
            }
            Verdict::Over => stay(host, bad.leadership),
        },
        Stage::HandingOver(succession) => return succession::has_succeeded(host, members, succession),
    };
    host.enter(Phase::Closing { core, stage: next, since, converged });
    match next {
        Stage::Resting { .. } | Stage::Loaded => {}
        Stage::Asking { .. } => host.clients.wake(host.env),
        Stage::Preferring { .. } | Stage::Staying { .. } | Stage::BadLink(_) | Stage::HandingOver(_) => {}
        // A higher term from outside of the core could end the leadership, and this would be correct.
        Stage::Calming { .. } => {
            host.env.network.lose_strays(core);
            // If heartbeats are lost, a leader may have to step down.
            host.env.network.end_noise();
        }
    }
    Ok(false)
}

/// The stage after the links are calm: the leader stays, or hands over to a voter with a higher priority.
fn prefer_or_stay(host: &Host<'_, '_>, members: u16, leadership: Leadership) -> Stage {
    match host.rules().priority.claims_within(host.scene(), members, leadership.leader) {
        Some(_) => Stage::Preferring { leadership, from: host.env.now },
        None => stay(host, leadership),
    }
}

/// The third stage, if it begins now.
fn stay(host: &Host<'_, '_>, leadership: Leadership) -> Stage {
    Stage::Staying { until: host.env.now + STAY_TIMEOUTS * host.scene().longest_timeout(), leadership }
}

/// Goes back to the second stage.
fn ask_again(host: &mut Host<'_, '_>, core: u16, since: u64) {
    let stage = Stage::Asking { deadline: host.scene().bound() };
    host.enter(Phase::Closing { core, stage, since, converged: None });
}

/// The leader of the core, if the whole core follows it, and neither the core nor its operator has anything left to do.
fn settled_leadership(host: &Host<'_, '_>, core: u16) -> Option<Leadership> {
    let is_growing = host.faults.operator.wants(REGROWTH);
    if is_growing { None } else { liveness::converged(host.scene(), core) }
}
