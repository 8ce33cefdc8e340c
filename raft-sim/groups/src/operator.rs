//! Wants each group on some nodes, changes its mind, and works towards that with the public calls. It sees all nodes.

use std::collections::{BTreeMap, BTreeSet};

use raft_core::journal::StopMarker;
use raft_core::{Configuration, Member, Target};
use raft_groups::{Founder, GroupId, Groups};
use raft_node::{Amendment, Ask};

use crate::cluster::{Cluster, Purpose};
use crate::hosted::Hosted;
use crate::judge::{Phase, id_of, node_of};

/// A replica that stops more often is replaced.
const RESTARTS_MAX: u32 = 3;

#[derive(Default)]
pub(crate) struct Operator {
    /// By group: its nodes.
    wanted: Vec<BTreeSet<usize>>,
    /// When a replica was asked to enter: the starts of its node, and its calls that have ended. One more of either ends that wish.
    asked: BTreeMap<Member, (u64, u64)>,
    restarts: BTreeMap<Member, u32>,
    /// By group, if it has several.
    founders: BTreeMap<usize, Vec<Founder>>,
    /// It repairs and moves nothing meanwhile.
    pub(crate) is_away: bool,
}

impl Operator {
    pub(crate) fn found_missing_groups(&mut self, cluster: &mut Cluster<'_>) {
        for _ in self.wanted.iter().filter(|nodes| !nodes.is_empty()).count()..cluster.setup.count {
            let dice = &mut cluster.env.world.dice;
            let (node, size) =
                (dice.place(cluster.machines.len()), dice.pick(&[1, 2, 3, 3, 3, 3, 3, 3, 3, 5]));
            self.found(cluster, node, size);
        }
    }

    /// Begins something new.
    pub(crate) fn meddle(&mut self, cluster: &mut Cluster<'_>) {
        let (nodes, dice) = (cluster.nodes(), &mut cluster.env.world.dice);
        if self.wanted.is_empty() {
            return;
        }
        let (group, node, other, choice) =
            (dice.place(self.wanted.len()), dice.place(nodes), dice.place(nodes), dice.below(23));
        let may_move = dice.one_in(8) || self.is_placed(cluster, group);
        let wanted = &mut self.wanted[group];
        let hand_over = |groups: &mut Groups<Hosted>, now, id| groups.transfer_leadership(now, id, None);
        let (is_done, what) = match choice {
            _ if wanted.is_empty() => return,
            0..8 if may_move && !wanted.contains(&node) => {
                let what =
                    if wanted.remove(&other) { "operator: moves a group" } else { "operator: grows a group" };
                (wanted.insert(node), what)
            }
            0..2 if may_move && wanted.len() > 1 => (wanted.remove(&node), "operator: shrinks a group"),
            8..11 if may_move && wanted.len() > 2 => {
                (remove(cluster, group, node), "operator: replaces a replica")
            }
            11 => (!std::mem::take(wanted).is_empty(), "operator: deletes a group"),
            12 if may_move && other == node => {
                wanted.iter().skip(1).for_each(|node| _ = remove(cluster, group, *node));
                (wanted.len() > 1, "operator: leaves a group without a majority")
            }
            13..16 => return restart(cluster, group, node),
            16 => (
                cluster.call(node, |groups, _| groups.drain(other % 2 == 0)).is_some(),
                "operator: begins or ends a drain",
            ),
            17 => (cluster.command(node, group, &hand_over), "operator: asks for a handover"),
            // A controller with an old map: the replica may be a voter already, and the other node may have none.
            20 | 21 if wanted.contains(&node) => {
                (enter(cluster, group, node, Some(other)), "operator: repeats an old move")
            }
            22 => (cluster.command(node, group, &Groups::cancel_enter), "operator: cancels a move"),
            _ => (cluster.command(node, group, &Groups::take_snapshot), "operator: asks for a snapshot"),
        };
        if is_done {
            cluster.env.note(group, node, what);
        }
    }

    /// Creates a group with a target of `size` replicas. A group with an odd number begins with a voter on each of its nodes that is
    /// running. Any other group begins with one voter.
    pub(crate) fn found(&mut self, cluster: &mut Cluster<'_>, node: usize, size: usize) {
        let (nodes, group) = (cluster.nodes(), self.wanted.len());
        let wanted = Vec::from_iter((node..node + size.min(nodes)).map(|node| node % nodes));
        if group % 2 == 1 && wanted.len() > 1 {
            let offer = |node: &usize| cluster.call(*node, |groups, _| groups.new_founder());
            self.founders.insert(group, wanted.iter().filter_map(offer).collect());
            if self.found_together(cluster, group, node) {
                // The last of three or more founders may come a round later, after a restart of its node, or not at all.
                let prompt = wanted.len() - usize::from(wanted.len() > 2 && group % 4 == 3);
                wanted[1..prompt].iter().for_each(|node| _ = self.found_together(cluster, group, *node));
                self.wanted.push(wanted.into_iter().collect());
            } else {
                self.founders.remove(&group);
            }
        } else if let Some(Ok(id)) = cluster.call(node, |groups, now| groups.found(now, group as u64)) {
            self.wanted.push(wanted.into_iter().collect());
            created(cluster, node, id);
            cluster.env.note(group, node, "operator: founds a group");
        }
    }

    /// The operator makes this call whenever a node lacks its replica, also after a removal. Returns whether it has created one.
    fn found_together(&self, cluster: &mut Cluster<'_>, group: usize, node: usize) -> bool {
        let Some(founders) = self.founders.get(&group) else { return false };
        let founded = cluster.call(node, |groups, now| groups.found_together(now, founders, group as u64));
        let Some(Ok(id)) = founded else { return false };
        created_with(cluster, node, id, &Vec::from_iter(founders.iter().map(Founder::member)));
        cluster.env.note(group, node, "operator: founds a group with several voters");
        true
    }

    pub(crate) fn grow(&mut self, group: usize, node: usize) {
        self.wanted[group].insert(node);
    }

    pub(crate) fn delete(&mut self, group: usize) {
        self.wanted[group].clear();
    }

    /// Whether just the wanted nodes have replicas, and those are the voters.
    pub(crate) fn is_placed(&self, cluster: &Cluster<'_>, group: usize) -> bool {
        let (record, wanted) = (&cluster.judge.groups[group], &self.wanted[group]);
        let members = || record.seats.iter().flatten().map(|seat| seat.member);
        let is_settled =
            |it: &Configuration| !it.is_joint() && it.learners.is_empty() && it.voters.iter().eq(members());
        members().map(node_of).eq(wanted.iter().copied())
            && record.seats.iter().flatten().all(|seat| seat.phase != Phase::Removing)
            && record.oracles.live_configurations().all(is_settled)
    }

    /// Removes a replica by force, if its group has all its members on fit nodes, and can spare one. Later rounds replace it.
    pub(crate) fn replace_healthy(&self, cluster: &mut Cluster<'_>, group: usize) -> bool {
        let nodes = Vec::from_iter(self.wanted[group].iter().copied());
        if !self.is_placed(cluster, group) || !nodes.iter().all(|node| cluster.is_fit(*node, group)) {
            return false;
        }
        let node = cluster.env.world.dice.pick(&nodes);
        let is_done =
            cluster.judge.groups[group].has_majority(&|other| other != node) && remove(cluster, group, node);
        if is_done {
            cluster.env.note(group, node, "judged: a replacement beside lasting faults");
        }
        is_done
    }

    pub(crate) fn round(&mut self, cluster: &mut Cluster<'_>) {
        if self.is_away {
            return;
        }
        for group in 0..self.wanted.len() {
            let record = &cluster.judge.groups[group];
            if record.is_void || record.seats.iter().all(Option::is_none) {
                self.wanted[group].clear();
            }
            for node in self.wanted[group].iter().copied() {
                if cluster.judge.seat(group, node).is_none() {
                    self.found_together(cluster, group, node);
                }
            }
            (0..cluster.nodes()).for_each(|node| self.mend(cluster, group, node));
            if !self.is_placed(cluster, group) {
                self.place(cluster, group);
            }
        }
    }

    /// The faults are over, so a replica that they have stopped again and again may run now.
    pub(crate) fn forget_restarts(&mut self) {
        self.restarts.clear();
    }

    fn mend(&mut self, cluster: &mut Cluster<'_>, group: usize, node: usize) {
        let seat = cluster.judge.groups[group].seats[node].as_mut();
        // A fault has falsified one of the two digests, and a restart takes it again.
        if seat.is_some_and(|seat| std::mem::take(&mut seat.began_otherwise)) {
            cluster.leader(group).into_iter().chain([node]).for_each(|node| restart(cluster, group, node));
        }
        let record = &cluster.judge.groups[group];
        let Some(seat) = record.seats[node].as_ref().filter(|seat| seat.phase == Phase::Stopped) else {
            return;
        };
        let restarts = self.restarts.entry(seat.member).or_default();
        if *restarts < RESTARTS_MAX && cluster.is_fit(node, group) {
            *restarts += 1;
            restart(cluster, group, node);
        } else if *restarts == RESTARTS_MAX && cluster.has_majority(group) {
            // An only voter with a wrong state outvotes each newcomer. Somebody has to find out who is right.
            let only_voters = record.oracles.live_configurations().filter(|it| it.voters.len() == 1);
            let wrong = only_voters
                .flat_map(|it| it.voters.iter())
                .find(|it| record.seat_of(*it).is_some_and(|seat| seat.is_wrong));
            if let Some(wrong) = wrong.map(node_of) {
                let exemption = "exempt: an only voter with a wrong state, which the operator restarts";
                cluster.env.note(group, wrong, exemption);
                restart(cluster, group, wrong);
            }
            remove(cluster, group, node);
        }
    }

    fn place(&mut self, cluster: &mut Cluster<'_>, group: usize) {
        let (record, wanted) = (&cluster.judge.groups[group], &self.wanted[group]);
        let (id, members, has_majority) = (record.id, record.members(), record.has_majority(&|_| true));
        let instead_of = members.iter().map(|member| node_of(*member)).find(|node| !wanted.contains(node));
        let mut target = Target::default();
        for node in 0..cluster.nodes() {
            let record = &cluster.judge.groups[group];
            let seat = record.seats[node].as_ref();
            let start = (cluster.machines[node].starts, seat.map_or(0, |seat| seat.enters_ended));
            match (seat.map(|seat| seat.member), wanted.contains(&node)) {
                (None, true) if has_majority => {
                    if cluster.command(node, group, &|groups, now, id| groups.join(now, id, group as u64)) {
                        created(cluster, node, id);
                        cluster.env.note(group, node, "operator: joins a group");
                    }
                }
                (Some(member), true)
                    if record.oracles.live_configurations().all(|it| it.voters.contains(member)) =>
                {
                    _ = target.voters.insert(member)
                }
                // Half of the newcomers are added by a member, and do not ask themselves.
                (Some(member), true) if cluster.uses_services() && member.incarnation.0 % 2 == 0 => {
                    let has_predecessor = members.iter().any(|it| it.id == member.id && *it != member);
                    let leaving = if has_predecessor { Some(node) } else { instead_of };
                    amend(cluster, group, leaving, Some(member));
                }
                (Some(member), true) if self.asked.get(&member) != Some(&start) => {
                    if enter(cluster, group, node, instead_of) {
                        self.asked.insert(member, start);
                        cluster.env.note(group, node, "operator: lets a replica enter");
                    }
                }
                (Some(member), false) if wanted.is_empty() || !members.contains(&member) => {
                    _ = remove(cluster, group, node)
                }
                (Some(_) | None, _) => {}
            }
        }
        if target.voters.iter().eq(members) || target.voters.len() != wanted.len() {
            return;
        }
        if cluster.uses_services() && instead_of.is_some() {
            amend(cluster, group, instead_of, None);
        } else if let Some(leader) = cluster.leader(group)
            && let Some(Ok(_)) =
                cluster.call(leader, |groups, now| groups.change_membership(now, id, target.clone()))
        {
            cluster.judge.groups[group].calls.targets.push(target.voters);
            cluster.env.note(group, leader, "operator: changes the members");
        }
    }
}

/// Asks any member for a change, in one round of four. Earlier calls may still be open. Some newcomers are removed right after the call.
fn amend(cluster: &mut Cluster<'_>, group: usize, leaving: Option<usize>, newcomer: Option<Member>) {
    let members = Vec::from_iter(cluster.judge.groups[group].members());
    let lost = newcomer
        .filter(|it| cluster.is_in_storm && !members.contains(it) && cluster.env.world.dice.one_in(4));
    let node = node_of(cluster.env.world.dice.pick(&members));
    let newcomer = newcomer.map(|member| (member, String::new()));
    let amendment = Amendment { leaving: leaving.map(id_of), newcomer, is_learner: false };
    if cluster.env.world.dice.one_in(4) && cluster.takes_calls(node) {
        cluster.env.note(group, node, "operator: asks a member for a change");
        cluster.judge.groups[group].calls.amendments.push(amendment.clone());
        cluster.begin_call(node, group, Ask::Amend(amendment.clone()), Purpose::Amend(amendment));
        lost.into_iter().for_each(|newcomer| _ = remove(cluster, group, node_of(newcomer)));
    }
}

fn enter(cluster: &mut Cluster<'_>, group: usize, node: usize, instead_of: Option<usize>) -> bool {
    let instead_of = instead_of.map(id_of);
    let is_taken = cluster.command(node, group, &|groups, now, id| groups.enter(now, id, instead_of));
    if is_taken && let Some(member) = cluster.judge.seat(group, node).map(|seat| seat.member) {
        cluster.judge.groups[group].calls.enters.push((member, instead_of));
    }
    is_taken
}

pub(crate) fn created(cluster: &mut Cluster<'_>, node: usize, id: GroupId) {
    created_with(cluster, node, id, &[]);
}

fn created_with(cluster: &mut Cluster<'_>, node: usize, id: GroupId, founders: &[Member]) {
    let seat = cluster.call(node, |groups, _| groups.seats().find(|seat| seat.group == id)).flatten();
    cluster.judge.created(
        &mut cluster.env,
        node,
        id,
        seat.expect("a new replica has a seat").member,
        founders,
    );
}

/// Also clears the recorded stops of the node's replicas.
fn restart(cluster: &mut Cluster<'_>, group: usize, node: usize) {
    let files = &mut cluster.machines[node].disk.files;
    let markers: Vec<String> =
        files.names().filter(|name| name.ends_with(StopMarker::FILE)).map(String::from).collect();
    markers.iter().for_each(|marker| _ = files.lose(marker));
    if cluster.command(node, group, &Groups::restart) {
        cluster.judge.groups[group].seats[node].iter_mut().for_each(|seat| seat.phase = Phase::Waiting);
        cluster.env.note(group, node, "operator: restarts a replica");
    }
}

/// A replica may never learn that it is no member, and then needs force.
fn remove(cluster: &mut Cluster<'_>, group: usize, node: usize) -> bool {
    let is_done = cluster.judge.seat(group, node).is_some_and(|seat| seat.phase != Phase::Removing)
        && cluster.command(node, group, &|groups, now, id| {
            groups.remove(now, id).or_else(|_| groups.force_remove(now, id))
        });
    if is_done {
        cluster.judge.groups[group].seats[node].iter_mut().for_each(|seat| seat.phase = Phase::Removing);
        cluster.env.note(group, node, "operator: removes a replica");
    }
    is_done
}
