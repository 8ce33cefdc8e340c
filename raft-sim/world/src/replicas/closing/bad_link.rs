//! A stage of the liveness phase: nothing strikes any more but one bad link. It cuts a voter off from its leader, in one direction or in
//! both, or from everybody, and is mended later. A leader that still reaches a majority must stay in its term all the time: the voter
//! campaigns in vain, and comes back without a higher term (pre-vote: thesis §9.6; stickiness: thesis §4.2.3). During the chaos, a
//! leader may fall for many reasons, so only this stage finds a core in which one partial partition ends one leadership after the
//! other.

use raft_sim_oracles::failure::Breach;
use raft_sim_oracles::oracle::is_quorum;

use crate::choices::{Choices, Stream};
use crate::cluster::phase::{BadLink, Leadership};
use crate::replicas::faults::Host;
use crate::rules::progress::bad_link::{RETURN_TIMEOUTS, Verdict, check_bad_link};
use crate::schedule::{Shape, nodes_of};
use crate::trace::names;

/// The link is bad for this many election timeouts. The voter campaigns three times at least.
const BAD_TIMEOUTS: u64 = 8;
/// The number of the fault, which no fault of a schedule has.
const FAULT: u32 = u32::MAX;

/// The bad link, which a run has once at most.
#[derive(Clone, Debug)]
pub(crate) struct BadLinks {
    stream: Stream,
    /// A link of the healed core was bad.
    was_bad: bool,
}

impl BadLinks {
    pub(super) fn new(choices: &mut Choices) -> BadLinks {
        BadLinks { stream: choices.stream("bad-link", 0, 0), was_bad: false }
    }
}

/// Makes a link bad, if the leader has a majority without the voter behind it.
pub(super) fn begin_bad_link(
    host: &mut Host<'_, '_>,
    own: &mut BadLinks,
    members: u16,
    leadership: Leadership,
) -> Option<BadLink> {
    if !host.env.setup.bad_link || own.was_bad {
        return None;
    }
    let configuration = host.cluster().configuration_of(members);
    let is_spared = |node: &usize| {
        let rest = members & !(1 << *node);
        let is_there = |member| nodes_of(rest).any(|node| host.cluster().members[node] == member);
        *node != leadership.leader
            && configuration.is_voter(host.cluster().members[*node])
            && is_quorum(configuration, is_there)
    };
    let voters: Vec<usize> = nodes_of(members).filter(is_spared).collect();
    if voters.is_empty() {
        return None;
    }
    own.was_bad = true;
    let voter = voters[host.env.choices.below(own.stream, voters.len() as u64) as usize];
    let (leader, others) = (1u16 << leadership.leader, host.env.all() & !(1 << voter));
    // The nodes that the voter does not hear, and the nodes that do not hear it.
    let (deaf_to, unheard_by) = match host.env.choices.below(own.stream, 4) {
        0 => (leader, leader),
        1 => (leader, 0),
        2 => (others, 0),
        _ => (others, others),
    };
    let row = |from: usize| if from == voter { unheard_by } else { (deaf_to >> from & 1) << voter };
    let cut = (0..host.cluster().nodes.len()).map(row).collect();
    host.env.network.cut(FAULT, Shape::BadLink, cut, u32::MAX);
    host.env.trace(Some(voter), "bad link", || {
        let names = |mask| names(&nodes_of(mask).map(|node| node as u8 + 1).collect::<Vec<_>>());
        format!("it does not hear {}, and is not heard by {}", names(deaf_to), names(unheard_by))
    });
    let timeout = host.scene().longest_timeout();
    let mended_at = host.env.now + BAD_TIMEOUTS * timeout;
    let until = mended_at + RETURN_TIMEOUTS * timeout;
    Some(BadLink { voter, leadership, mended_at, is_mended: false, until })
}

/// Keeps the link bad until its time is over.
pub(super) fn keep_bad_link(host: &mut Host<'_, '_>, members: u16, bad: BadLink) -> Result<Verdict, Breach> {
    let verdict = check_bad_link(host.scene(), members, bad)?;
    if matches!(verdict, Verdict::Mended(_) | Verdict::Excused) {
        host.env.network.mend(FAULT);
    }
    Ok(verdict)
}
