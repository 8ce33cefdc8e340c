//! A *bare* subject is one that runs under `Hunt`: it has no clients of its own, and only its leader takes changes. This file fits a plan
//! to it, and does for it what the whole node does itself.

use raft_sim_world::subject::{Capabilities, Reply, Request};

use crate::draw::cost_in;
use crate::plan::{Links, Network, Plan, Trouble, Work};
use crate::world::{Call, World};
use crate::{SECOND, machines_of};

/// A client tries a refused request again after so long.
const AGAIN_AFTER: u64 = SECOND / 50;
/// And for so long.
const PATIENCE: u64 = 5 * SECOND;

/// A kind of trouble that many Rafts do not claim to bear. Without all of them, machines still die, stand still and are cut off, for a while
/// or for ever.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Hardship {
    /// Links that are cut one by one or in one direction, that flap, or that are late.
    BadLinks,
    /// Disks that are full, slow or hung.
    BadDisks,
    /// Networks with a low rate, a distance or a lasting loss.
    SlowNetworks,
    /// Bursts, and more requests than the cluster can take.
    Overload,
}

impl Plan {
    /// The plan of a seed for a bare subject. It has no state beside its keys, and its commands are short.
    #[must_use]
    pub fn for_subject(seed: u64, can: &Capabilities, voters: Option<u8>, without: &[Hardship]) -> Plan {
        let (has, [changes, transfers, snapshots]) = (|it| !without.contains(&it), can.of_operator());
        let mut plan = Plan { is_bare: true, byte_weight: 1, seconds: 100, ..Plan::of_seed(seed) };
        (plan.voters, plan.hardware.state_bytes) = (voters.unwrap_or(plan.voters), 0);
        if !has(Hardship::SlowNetworks) {
            plan.network = Network { is_stream: plan.network.is_stream, ..Network::FAST };
        }
        plan.faults.retain(|fault| match fault.what {
            Trouble::Kill | Trouble::PowerLoss | Trouble::Pause | Trouble::Cut(Links::All) => true,
            Trouble::Cut(_) | Trouble::Flap(..) | Trouble::Delay(..) => has(Hardship::BadLinks),
            Trouble::DiskFull(_) | Trouble::DiskSlow(_) | Trouble::DiskHung => has(Hardship::BadDisks),
            Trouble::StoreSlow(_) | Trouble::StoreHung => false,
        });
        plan.tasks.retain(|task| match task.what {
            Work::Add | Work::Remove(_) | Work::Replace(_) | Work::ReplaceInPlace(_) => {
                changes && voters.is_none()
            }
            Work::HandOver(_) => transfers,
            Work::RestartAll(_) => true,
        });
        let capacity = (SECOND / cost_in(&plan, COMMAND_BYTES)).min(200);
        let load = &mut plan.load;
        load.past = if snapshots { load.past.min(capacity / 2) } else { 0 };
        load.steady.per_second = load.steady.per_second.min(capacity / 4).max(1);
        load.surges.retain(|_| has(Hardship::Overload));
        load.surges.iter_mut().for_each(|surge| surge.is_once = false);
        for requests in load.surges.iter_mut().map(|surge| &mut surge.requests).chain([&mut load.steady]) {
            requests.bytes = requests.bytes.min(COMMAND_BYTES);
        }
        plan
    }
}

/// The longest command.
const COMMAND_BYTES: u64 = 200;

impl World<'_> {
    /// A request was refused. Returns whether its client tries it again: at the leader, or at any voter if none is known.
    pub(crate) fn try_again(&mut self, id: u64) -> bool {
        let Some(open) = self.clients.open.get(&id).filter(|open| self.now < open.since + PATIENCE) else {
            return false;
        };
        let Some(mut request) = open.request.clone() else { return false };
        let sound: Vec<usize> = machines_of(self.operator.voters)
            .filter(|at| self.health.is_sound_since(*at, self.now))
            .collect();
        let any = (!sound.is_empty()).then(|| self.choices.pick(self.chance, &sound));
        let Some(machine) = self.judge.leader().or(any) else { return false };
        // No two requests of a run have one id.
        let next = self.clients.next_id();
        if let Request::Command { id, .. } | Request::Query { id, .. } = &mut request {
            *id = next;
        }
        let open = self.clients.open.remove(&id).expect("it is open");
        self.clients.open.insert(next, crate::load::Open { machine, ..open });
        self.plan_call(self.now + AGAIN_AFTER, machine, Call::Request(request));
        true
    }

    /// Asks the leader for the voters of the open call. It is done when a majority of them has them, and no others.
    pub(crate) fn urge_change(&mut self) {
        let Some((change, (id, _))) = self.operator.change.and_then(|change| Some((change, change.call?)))
        else {
            return;
        };
        let after = change.voters_after(self.operator.voters);
        let has_them = |at: &usize| self.judge.final_voters(*at) == Some(after);
        let leader = self.judge.leader();
        if leader.as_ref().is_some_and(has_them)
            && 2 * machines_of(after).filter(has_them).count() > after.count_ones() as usize
        {
            self.end_call(id, &Reply::Done(Vec::new()));
            // It might disturb the others for ever (thesis §4.2.3).
            if let Some(leaving) = change.leaving {
                self.machines[leaving].is_off = true;
                self.kill(leaving);
            }
        } else if let Some(leader) = leader {
            let voters = machines_of(after).map(|at| at as u64 + 1).collect();
            self.request(leader, Request::Members { voters, learners: Vec::new() });
        }
    }
}
