//! Voters at another site, whose round trips are about as long as an election timeout, or longer.

use super::{TIMEOUT_BEATS, Voters};
use crate::steps::{Move, Timing};
use crate::walk::host::Cluster;
use crate::walk::rules::{End, Verdict, broken};
use crate::walk::settings::{ELECTION_TIMEOUT, HEARTBEAT};
use crate::world::Hardware;
use crate::world::Host;

/// A damaged voter must begin to catch up within this many heartbeat intervals, which are about a hundred of the longest round trips.
const REPAIR_BEATS: u64 = 800;
/// A preferred voter asks for the leadership every 8 election timeouts.
const CLAIM_BEATS: u64 = 8 * TIMEOUT_BEATS;
/// During a transfer of the leadership, commands arrive at this interval.
const COMMAND_INTERVAL: u64 = HEARTBEAT / 10;

impl Cluster<'_> {
    pub(super) fn move_voter_away(&mut self, Voters { leader, followers }: &Voters) -> Verdict {
        let node = followers[0];
        self.widen_limits();
        match self.world.dice.below(3) {
            0 => self.repair_far_voter(node),
            1 => self.prefer_far_voter(*leader, node),
            _ => self.transfer_to_far_voter(*leader, node),
        }?;
        Err(End::Finished)
    }

    /// Two voters are close to each other, and need a far one for a majority. Both must say which setting to raise.
    pub(super) fn move_majority_away(&mut self, Voters { leader, followers }: &Voters) -> Verdict {
        self.move_away(&followers[1..], 2 * ELECTION_TIMEOUT);
        (0..self.nodes.len()).try_for_each(|node| self.crash(node))?;
        self.wait(20 * TIMEOUT_BEATS)?;
        let is_silent = |node: &usize| self.replica(*node).is_some_and(|it| it.advice().is_none());
        match [*leader, followers[0]].into_iter().find(is_silent).filter(|_| self.leader().is_none()) {
            Some(node) => {
                broken("advice", node, "gets its votes too late for an election, and names no setting")
            }
            None => Err(End::Finished),
        }
    }

    /// The links between these nodes and the others take this long in each direction. All else is fast from now on.
    fn move_away(&mut self, nodes: &[usize], distance: u64) {
        let far = nodes.iter().fold(0, |bits, node| bits | 1 << node);
        self.world.inputs.hardware = Some(Hardware::new(Timing::fast()).with_far_site(far, distance));
        nodes.iter().for_each(|node| self.world.log.fault(*node, "distant node"));
    }

    /// Each answer to a question of the damaged voter arrives after it has repeated that question.
    fn repair_far_voter(&mut self, node: usize) -> Verdict {
        self.move_away(&[node], ELECTION_TIMEOUT + HEARTBEAT);
        self.corrupt_file(node);
        self.crash(node)?;
        self.wait(1)?;
        let end = |it: &Self| {
            it.replica(node).map(|it| it.raft().status()).filter(|it| it.abstaining).map(|it| it.last)
        };
        let first = end(self);
        if first.is_none() || self.wait_for(REPAIR_BEATS, &|it| end(it) != first)? {
            return Ok(());
        }
        broken("liveness", node, "is not repaired over a long link")
    }

    /// The voter could not win an election, so each attempt to hand over to it would only cost the cluster its leader.
    fn prefer_far_voter(&mut self, leader: usize, node: usize) -> Verdict {
        self.move_away(&[node], ELECTION_TIMEOUT + HEARTBEAT);
        self.write()?;
        self.wait(CLAIM_BEATS)?;
        // An earlier fault may have made it ask a successor in this term.
        let had_asked = self.rules.has_asked_successor(leader);
        self.configure(node, |config| config.priority = 1);
        self.poll_soon(node)?;
        self.wait(3 * CLAIM_BEATS)?;
        if self.leader() == Some(leader) && self.rules.has_asked_successor(leader) == had_asked {
            return Ok(());
        }
        broken("advice", leader, "hands over to a preferred voter that is too far away for an election")
    }

    /// The transfer takes longer than an election timeout, and a command that the leader accepted meanwhile would make it fail.
    fn transfer_to_far_voter(&mut self, leader: usize, node: usize) -> Verdict {
        self.move_away(&[node], ELECTION_TIMEOUT / 3);
        for _ in 0..4 * TIMEOUT_BEATS {
            self.write()?;
            self.wait(1)?;
        }
        self.write()?;
        let (now, id, term) =
            (self.reading(leader), self.nodes[node].member.id, self.at(leader).raft().term());
        if self.at(leader).transfer_leadership(now, Some(id)).is_err() {
            return Ok(());
        }
        for _ in 0..3 * ELECTION_TIMEOUT / COMMAND_INTERVAL {
            self.ask(Move::Open, leader)?;
            self.pass(COMMAND_INTERVAL)?;
        }
        if self.leader() == Some(node)
            || (self.leader() == Some(leader) && self.at(leader).raft().term() == term)
        {
            return Ok(());
        }
        broken("transfer", leader, "asks a far voter to take over, and lets it lose its election")
    }
}
