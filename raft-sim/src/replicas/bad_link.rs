//! A stage of the liveness phase: nothing strikes any more but one bad link. It cuts a voter off from its leader, in one direction or in
//! both, or from everybody, and is mended later. A leader that still reaches a majority must stay in its term all the time: the voter
//! campaigns in vain, and comes back without a higher term (pre-vote: thesis §9.6; stickiness: thesis §4.2.3). During the chaos, a
//! leader may fall for many reasons, so only this stage finds a core in which one partial partition ends one leadership after the
//! other.

use super::Host;
use crate::cluster::phase::{BadLink, Leadership};
use crate::failure::Breach;
use crate::oracle::is_quorum;
use crate::rules::progress::bad_link::{RETURN_TIMEOUTS, Verdict, check_bad_link};
use crate::schedule::{Shape, nodes_of};
use crate::trace::names;

/// The link is bad for this many election timeouts. The voter campaigns three times at least.
const BAD_TIMEOUTS: u64 = 8;
/// The number of the fault, which no fault of a schedule has.
const FAULT: u32 = u32::MAX;

impl Host<'_, '_> {
    /// Makes a link bad, if the leader has a majority without the voter behind it.
    pub(super) fn begin_bad_link(&mut self, members: u16, leadership: Leadership) -> Option<BadLink> {
        if !self.env.setup.bad_link || self.faults.had_bad_link {
            return None;
        }
        let configuration = self.cluster.configuration_of(members);
        let is_spared = |node: &usize| {
            let rest = members & !(1 << *node);
            let is_there = |member| nodes_of(rest).any(|node| self.cluster.members[node] == member);
            *node != leadership.leader
                && configuration.is_voter(self.cluster.members[*node])
                && is_quorum(configuration, is_there)
        };
        let voters: Vec<usize> = nodes_of(members).filter(is_spared).collect();
        if voters.is_empty() {
            return None;
        }
        self.faults.had_bad_link = true;
        let voter = voters[self.env.choices.below(self.faults.bad_link_stream, voters.len() as u64) as usize];
        let (leader, others) = (1u16 << leadership.leader, self.env.all() & !(1 << voter));
        // The nodes that the voter does not hear, and the nodes that do not hear it.
        let (deaf_to, unheard_by) = match self.env.choices.below(self.faults.bad_link_stream, 4) {
            0 => (leader, leader),
            1 => (leader, 0),
            2 => (others, 0),
            _ => (others, others),
        };
        let row = |from: usize| if from == voter { unheard_by } else { (deaf_to >> from & 1) << voter };
        let cut = (0..self.cluster.nodes.len()).map(row).collect();
        self.env.network.cut(FAULT, Shape::BadLink, cut, u32::MAX);
        self.env.trace(Some(voter), "bad link", || {
            let names = |mask| names(&nodes_of(mask).map(|node| node as u8 + 1).collect::<Vec<_>>());
            format!("it does not hear {}, and is not heard by {}", names(deaf_to), names(unheard_by))
        });
        let timeout = self.scene().longest_timeout();
        let mended_at = self.env.now + BAD_TIMEOUTS * timeout;
        let until = mended_at + RETURN_TIMEOUTS * timeout;
        Some(BadLink { voter, leadership, mended_at, is_mended: false, until })
    }

    /// Keeps the link bad until its time is over.
    pub(super) fn keep_bad_link(&mut self, members: u16, bad: BadLink) -> Result<Verdict, Breach> {
        let verdict = check_bad_link(self.scene(), members, bad)?;
        if matches!(verdict, Verdict::Mended(_) | Verdict::Excused) {
            self.env.network.mend(FAULT);
        }
        Ok(verdict)
    }
}
