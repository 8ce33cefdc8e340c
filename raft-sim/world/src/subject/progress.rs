//! When the faults end, the cluster of a subject must make progress.
//!
//! After each round of faults, a command must get its answer, and each member must apply all that a client was told of. At the end of
//! a walk the links lose nothing any more, and each request must get a reply: a client that asks again would hide a lost one.

use raft_sim_oracles::failure::{Breach, FailureKind};

use super::process::Subjects;
use crate::counts;
use crate::rules::raft::Members;
use crate::steps::Network;
use crate::world::{ELECTION_TIMEOUT, HEARTBEAT, Host, Server, Verdict, Wish, broken, machines_of};

/// The bound of a recovery in election timeouts, beside the time for the entries that a member may lack.
const TIMEOUTS_MAX: u64 = 100;
/// The time in which old messages run out, before each request must get a reply.
const CALM_TIMEOUTS: u64 = 6;
/// A member gets this many requests of each kind at once, so that their messages can overtake each other.
const AT_ONCE: usize = 3;
/// The longest wait for such a reply.
const REPLY_TIMEOUTS: u64 = 10;

impl Subjects<'_, '_> {
    /// Ends all faults, and waits until the cluster has recovered.
    pub(super) fn calm(&mut self, entry: usize) -> Verdict {
        self.world.calm();
        self.change = None;
        self.machines.iter_mut().for_each(|machine| machine.fails_write = false);
        let (told, deadline) = (self.view.told, self.deadline());
        loop {
            self.retire_outsiders()?;
            let node = self.entry_for_commands(entry);
            // Only a new command has a higher index than all that clients were told of.
            if self.view.told == told && self.world.operations.at(node).next().is_none() {
                self.operate_once(node, Wish::Write(0))?;
            }
            self.flow(u64::MAX)?;
            if self.view.told > told && self.is_level() {
                return Ok(());
            }
            if self.world.log.now > deadline {
                let lack = if self.view.told > told {
                    "a member has not caught up"
                } else {
                    "no command is answered"
                };
                let what = format!("{lack} long after the faults have ended: {}", self.state());
                return Err(Breach::new(FailureKind::Liveness, "liveness", what).into());
            }
            self.pass(HEARTBEAT / 4)?;
            self.flow(u64::MAX)?;
        }
    }

    /// The last step of a walk.
    pub(super) fn check_up(&mut self, entry: usize) -> Verdict {
        self.calm(entry)?;
        self.world
            .inputs
            .hardware
            .iter_mut()
            .for_each(|hardware| hardware.timing.network = Network::default());
        self.wait(CALM_TIMEOUTS * ELECTION_TIMEOUT / HEARTBEAT)?;
        self.world.operations.is_closing = true;
        for node in machines_of(self.members()) {
            self.demand_reply(node, Wish::Write(0))?;
            self.demand_reply(node, Wish::Read)?;
        }
        self.close(entry)?;
        self.check_facts()
    }

    /// While no role changes, a member must reply to each request, if only to refuse it.
    fn demand_reply(&mut self, node: usize, wish: Wish) -> Verdict {
        let roles = |it: &Self| Vec::from_iter(it.view.nodes.iter().map(|node| (node.role, node.term)));
        let (before, since, operation) = (roles(self), self.world.log.now, self.world.operations.begun);
        (0..AT_ONCE).try_for_each(|_| self.operate_once(node, wish))?;
        self.flow(u64::MAX)?;
        while self.world.operations.at(node).any(|open| open >= operation) && roles(self) == before {
            let waited = self.world.log.now - since;
            if waited > REPLY_TIMEOUTS * ELECTION_TIMEOUT {
                let kind = if wish == Wish::Read { "query" } else { "command" };
                return broken(
                    "slow-answer",
                    node,
                    &format!("has not answered a {kind} for {waited} us without faults"),
                );
            }
            self.wait(1)?;
        }
        Ok(())
    }

    /// The end of a recovery that begins now. A slow leader sends one entry at a time, and repeats a lost one with its next heartbeat.
    fn deadline(&self) -> u64 {
        let entries = self.view.nodes.iter().map(|node| node.last()).fold(self.view.told, u64::max);
        let cycle = self.world.inputs.hardware.as_ref().map_or(0, |hardware| hardware.timing.cycle());
        let catching_up = entries.saturating_mul(2 * cycle + ELECTION_TIMEOUT / 8);
        catching_up.saturating_add(self.world.log.now + TIMEOUTS_MAX * ELECTION_TIMEOUT)
    }

    /// The operator shuts down each node that no member names: it might disturb them for ever (thesis §4.2.3). One that is named
    /// again comes back.
    fn retire_outsiders(&mut self) -> Verdict {
        let names = |node: usize| self.view.nodes[node].members.map_or(self.known, Members::all);
        let needed = machines_of(self.members()).fold(self.members(), |needed, node| needed | names(node));
        for node in machines_of(self.known) {
            let is_outsider = needed >> node & 1 == 0;
            self.world.inputs.set_off(node, is_outsider);
            if is_outsider && self.processes[node].is_some() {
                self.end_process(node, Some(false))?;
            }
        }
        Ok(())
    }

    /// The operator asks only a leader whose members it knows. Without these facts, a hunt would pass and have tested nothing.
    fn check_facts(&self) -> Verdict {
        let can = self.settings.capabilities;
        let lacking =
            if (can.transfers || can.changes_members) && self.world.log.counts.get(counts::ELECTIONS) == 0 {
                "Role"
            } else if can.changes_members && self.view.nodes.iter().all(|node| node.members.is_none()) {
                "Members"
            } else {
                return Ok(());
            };
        let what = format!("the system under test reports no Fact::{lacking}, which its capabilities need");
        Err(Breach::new(FailureKind::Gate, "facts", what).into())
    }

    /// Whether each member runs, and has applied all that a client was told of, as far as the subject reports that.
    fn is_level(&self) -> bool {
        let is_reported = self.view.nodes.iter().any(|node| node.applied > node.restored);
        let has_all = |node: usize| !is_reported || self.view.nodes[node].applied >= self.view.told;
        machines_of(self.members()).all(|node| self.processes[node].is_some() && has_all(node))
    }

    /// The members, in words.
    fn state(&self) -> String {
        let words = |node: usize| {
            let own = &self.view.nodes[node];
            let role = format!("{:?}", own.role).to_lowercase();
            let (term, last, commit, applied) = (own.term, own.last(), own.commit, own.applied);
            format!("n{}: {role} in term {term}, last {last}, commit {commit}, applied {applied}", node + 1)
        };
        machines_of(self.members()).map(words).collect::<Vec<_>>().join("; ")
    }
}
