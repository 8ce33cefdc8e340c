//! The node's host as the engine sees it.

use raft_core::{Index, MemberSet, Span, Status};
use raft_node::Ask;

use super::{Cluster, FreeSpace, Machine, place_of};
use crate::disk::VirtualDisk;
use crate::steps::{Fault, Move, Step};
use crate::walk::inputs::Input;
use crate::world::{
    AT_ONCE_MAX, Application, Event, Host, Notice, Order, Server, Trigger, Verdict, Wish, World, member_at,
};

impl Host for Cluster<'_> {
    type Input = Input;

    fn world(&mut self) -> &mut World<Input> {
        self.world
    }

    fn deliver(&mut self, node: usize, input: Input) -> Verdict {
        if !self.world.has_reflexes() {
            return self.handle(node, input);
        }
        let (kind, before) = (input.is_rare().then(|| input.kind()), self.look_at(node));
        self.handle(node, input)?;
        let change = before.and_then(|before| self.change_since(node, before));
        change.map(Trigger::Change).or(kind.map(Trigger::Input)).map_or(Ok(()), |it| self.react(node, it))
    }

    fn next_timer(&self) -> Option<u64> {
        (0..self.nodes.len()).filter_map(|node| self.timer_of(node)).min()
    }

    fn wake(&mut self, jump: Option<u64>) -> Verdict {
        self.request_ticks(jump)
    }

    fn leader(&self) -> Option<usize> {
        let led =
            |node| self.replica(node).filter(|it| it.raft().is_leader()).map(|it| (it.raft().term(), node));
        (0..self.nodes.len()).filter_map(led).max().map(|(_, node)| node)
    }

    fn disk(&self, node: usize) -> &VirtualDisk {
        &self.nodes[node].disk
    }

    fn end_process(&mut self, node: usize, loses_power: Option<bool>) -> Verdict {
        self.stop_process(node, loses_power)
    }

    fn make(&mut self, what: Move, node: usize) -> Verdict {
        self.make_move(what, node)
    }

    fn perform(&mut self, step: &Step, node: usize) -> Verdict {
        if step.what == Move::Call && self.application.is_some() {
            return self.operate(node, step.times);
        }
        (0..step.times).try_for_each(|_| self.make(step.what, node))
    }

    #[allow(
        clippy::wildcard_enum_match_arm,
        reason = "the process learns of the others only by their effects"
    )]
    fn strike(&mut self, node: usize, fault: Fault) -> Verdict {
        match fault {
            Fault::Stop => self.order(node, Order::Stop),
            Fault::StateDamaged if self.application.is_none() => return self.make(Move::DamageState, node),
            Fault::StateDamaged => self.order(node, Order::FetchSnapshot),
            Fault::DiskLow | Fault::DiskFull(_) if self.settings.deployment.is_none() => {
                let space = if fault == Fault::DiskLow { FreeSpace::Low } else { FreeSpace::Full };
                return self.set_free_space(node, space);
            }
            _ => {}
        }
        Ok(())
    }

    #[allow(clippy::wildcard_enum_match_arm, reason = "the move is one of four")]
    fn request(&mut self, node: usize) -> Verdict {
        self.flooded += u64::from(self.application.is_none());
        match self.world.dice.pick(&[Move::Commands, Move::Commands, Move::Query, Move::Call, Move::Read]) {
            _ if self.application.is_some() => self.operate_once(node, Wish::Any),
            what @ (Move::Call | Move::Read) => self.call_client(what, node),
            what => self.ask(what, node),
        }
    }

    fn at_once_max(&self) -> u64 {
        AT_ONCE_MAX + self.flooding_inputs()
    }
}

impl Server for Cluster<'_> {
    const IS_BARE: bool = false;

    fn view(&self) -> &World<Input> {
        self.world
    }

    fn parts(&mut self) -> (&mut World<Input>, &mut dyn Application) {
        (
            self.world,
            self.application.as_deref_mut().expect("only the clients of an application have operations"),
        )
    }

    fn takes_requests(&self, node: usize) -> bool {
        self.nodes[node].process.as_ref().is_some_and(|process| !process.is_shutting_down)
    }

    fn call(&mut self, node: usize, id: u64, ask: Ask, limit: u64) {
        let now = self.reading(node);
        if let Some(process) = &mut self.nodes[node].process {
            process.calls.insert(process.node.call(now, ask, Span(limit)), id);
            self.flooded += 1;
        }
    }

    fn flush(&mut self, node: usize) -> Verdict {
        self.poll_soon(node)
    }

    /// That is the leader, if any node does not forward commands.
    fn entry_for_commands(&self, first: usize) -> usize {
        let forward = self.nodes.iter().flat_map(|it| &it.process).all(|it| it.settings.replica.forwarding);
        self.leader().filter(|_| !forward).unwrap_or(self.member_from(first))
    }

    fn check_survivable(&self) -> Verdict {
        self.rules.check_survivable()
    }

    fn order(&mut self, node: usize, order: Order) {
        if self.nodes[node].process.is_some() {
            self.world.add(node, Input::Order(Box::new(order)));
        }
    }

    fn add_machine(&mut self, id: u64, voters: u8) {
        let machine = Machine::new(member_at(self.nodes.len(), id), &Default::default(), &self.settings);
        self.world.add(self.nodes.len(), Input::Start);
        self.nodes.push(Machine { acquaintances: voters, ..machine });
    }

    fn reconfigure(&mut self, node: usize) {
        self.nodes[node].reconfigurations += 1;
    }

    fn standing(&self, node: usize) -> Option<(u64, [u8; 2])> {
        let raft = self.replica(node)?.raft();
        Some((raft.term().0, [&raft.configuration().voters, &raft.configuration().outgoing].map(bits_of)))
    }

    fn span_at(&self, node: usize, span: u64) -> u64 {
        self.settings.drift.local(node, span)
    }
}

fn bits_of(members: &MemberSet) -> u8 {
    members.iter().fold(0, |bits, member| bits | 1 << place_of(member))
}

impl Cluster<'_> {
    pub(in crate::walk) fn notify_members(&mut self, node: usize) {
        let Some(process) = &self.nodes[node].process else { return };
        let members = process.node.replica().raft().configuration();
        self.world.notify(|| Notice::Members(node, [&members.voters, &members.learners].map(bits_of)));
    }

    /// The status of a node, with the index of its latest configuration.
    fn look_at(&self, node: usize) -> Option<(Status, Index)> {
        let raft = self.replica(node)?.raft();
        Some((raft.status(), raft.configurations().last()?.0))
    }

    /// The first of the changes that may trigger a reflex, if any has happened since an earlier look.
    fn change_since(&self, node: usize, (had, of_members): (Status, Index)) -> Option<usize> {
        let (has, at) = self.look_at(node)?;
        let changes = [
            had.last != has.last && self.replica(node)?.raft().id_at(had.last.index) != Some(had.last),
            had.abstaining != has.abstaining,
            had.commit < at && at <= has.commit,
            of_members != at,
            had.role != has.role,
        ];
        changes.iter().position(|has_changed| *has_changed)
    }
}
