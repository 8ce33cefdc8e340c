//! Nodes as the preset `lasting` runs them. They have raft-net's settings, know only the keys that they were given, and take orders
//! through the node's own calls. Each job of their threads takes the time that its bytes and commands need.

mod settings;
mod writes;

use raft_core::replica::Outcome;
use raft_core::replica::erased::{AnyAnswer, AnyResponse};
use raft_core::{Member, Span};
use raft_node::{Amendment, Answer, Ask, Peer, patience};

pub(super) use self::writes::{Purpose, Writes};
use super::host::{Cluster, contact};
use crate::steps::Deployment;
use crate::world::{
    Answered, Class, Cost, ELECTION_TIMEOUT, Failed, Faults, Notice, Order, Server, time_for,
};

/// A state machine returns to its node after this many microseconds.
const SLICE_US: u64 = 10_000;
/// What any job of a state machine takes.
const OVERHEAD_US: u64 = 20;

/// The time that one job of a state machine has used.
pub(super) struct Slice {
    deployment: Deployment,
    slowness: u64,
    commands: u64,
}

impl Slice {
    pub(super) fn new(deployment: Deployment, node: usize, faults: &Faults) -> Slice {
        Slice { deployment, slowness: faults.slowness(node, Class::StateMachine), commands: 1 }
    }

    /// Whether there is no time for a further command. Otherwise counts that command.
    pub(super) fn is_over(&mut self) -> bool {
        let is_over = self.commands * self.deployment.command_us * self.slowness >= SLICE_US;
        self.commands += u64::from(!is_over);
        is_over
    }

    /// The cost of the job, which has also taken so many bytes of a state in.
    pub(super) fn cost(&self, bytes: u64) -> Cost {
        let Deployment { command_us, install_bytes_per_second: rate, .. } = self.deployment;
        Cost { usual_us: OVERHEAD_US + self.commands * command_us + time_for(bytes, rate), bytes: 0 }
    }
}

/// The peers with which a transport gets a session. The key of a member opens none at the address of another machine.
pub(super) fn reachable(table: &[Peer]) -> Vec<Member> {
    table.iter().filter(|peer| peer.address == contact(peer.member).address).map(|peer| peer.member).collect()
}

impl Cluster<'_> {
    pub(super) fn set_peers(&mut self, node: usize, table: &[Peer]) {
        let peers = self.nodes[node].process.as_mut().and_then(|process| process.peers.as_mut());
        peers.into_iter().for_each(|peers| *peers = reachable(table));
        self.notify_members(node);
    }

    pub(super) fn obey(&mut self, node: usize, order: Order) {
        let (now, members) = (self.reading(node), self.nodes.iter().map(|it| it.member));
        let members: Vec<Member> =
            if let Order::Call { .. } = order { Vec::new() } else { members.collect() };
        let Some(process) = &mut self.nodes[node].process else { return };
        let limit = patience(Span(ELECTION_TIMEOUT)).0;
        match order {
            Order::Call { id, ask: Ask::Command(_, command), is_once: true, .. } => {
                match process.node.propose(now, None, &command) {
                    Ok(ticket) => _ = process.tickets.insert(ticket, id),
                    Err(_) => self.reply(id, Err(Failed::Refused)),
                }
            }
            // A feed that finds nothing waits for a while, and then gets an empty page.
            Order::Call { id, ask: ask @ Ask::Feed(_), .. } => self.call(node, id, ask, ELECTION_TIMEOUT / 4),
            Order::Call { id, ask, .. } => self.call(node, id, ask, limit),
            Order::Amend { id, leaving, newcomer, is_learner } => {
                let leaving = leaving.map(|at| members[at].id);
                let newcomer = newcomer.map(|at| (members[at], contact(members[at]).to_string()));
                self.call(node, id, Ask::Amend(Amendment { leaving, newcomer, is_learner }), limit);
            }
            Order::GiveUp(id) => {
                process.abandoned.extend(process.calls.iter().filter(|it| *it.1 == id).map(|it| *it.0));
            }
            Order::Transfer(to) => _ = process.node.transfer_leadership(now, to.map(|at| members[at].id)),
            Order::Snapshot => process.node.replica_mut().take_snapshot(),
            Order::FetchSnapshot => {
                if process.node.replica_mut().request_snapshot(now).is_ok() {
                    self.world.notify(|| Notice::AwaitsRepair(node));
                }
            }
            Order::Stop => {
                process.is_shutting_down = true;
                process.node.leave(now, true);
            }
            Order::Sign(about) => {
                process.node.handle_sign(members[about]);
                self.rules.suspects_leader(node);
            }
            Order::Voters(_) => unreachable!("the node takes amendments at any member instead"),
        }
    }

    /// A command that got one try, and no client, has ended.
    #[allow(clippy::wildcard_enum_match_arm, reason = "all other outcomes leave the effect open")]
    pub(super) fn end_single_try(&mut self, id: u64, outcome: Outcome<AnyResponse, AnyAnswer>) {
        let result = match outcome {
            Outcome::Done(response) => Ok(Answered::Node(Answer::Response(response))),
            Outcome::Refused(_) | Outcome::Lost => Err(Failed::Refused),
            _ => Err(Failed::Unknown),
        };
        self.reply(id, result);
    }
}
