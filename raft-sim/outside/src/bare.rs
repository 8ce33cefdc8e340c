//! A *bare* subject is one that runs under `Hunt`: it has no clients of its own, and only its leader takes changes. The world does for it what
//! the whole node does itself.

use raft_sim_world::subject::{Reply, Request};

use crate::world::{Call, World};
use crate::{SECOND, machines_of};

/// A client tries a refused request again after so long.
const AGAIN_AFTER: u64 = SECOND / 50;
/// And for so long.
const PATIENCE: u64 = 5 * SECOND;

impl World<'_> {
    /// A request was refused. Returns whether its client tries it again: at the leader, or at any voter if none is known.
    pub(crate) fn try_again(&mut self, id: u64) -> bool {
        let Some(open) = self.clients.open.get(&id).filter(|open| self.now < open.since + PATIENCE) else {
            return false;
        };
        let Some(mut request) = open.request.clone() else { return false };
        let any = self.pick_sound_voter();
        let Some(machine) = self.cluster.leader().or(any) else { return false };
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
        let has_them = |at: &usize| self.cluster.standing(*at).1 == Some((after, 0));
        let leader = self.cluster.leader();
        if leader.as_ref().is_some_and(has_them)
            && 2 * machines_of(after).filter(has_them).count() > after.count_ones() as usize
        {
            self.end_call(id, &Reply::Done(Vec::new()));
            // It might disturb the others for ever (thesis §4.2.3).
            if let Some(leaving) = change.leaving {
                self.machine(leaving).is_off = true;
                self.kill(leaving);
            }
        } else if let Some(leader) = leader {
            let voters = machines_of(after).map(|at| at as u64 + 1).collect();
            self.request(leader, Request::Members { voters, learners: Vec::new() });
        }
    }
}
