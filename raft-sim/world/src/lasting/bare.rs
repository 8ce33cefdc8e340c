//! A *bare* subject is one that runs under `Hunt`: it has no clients of its own, and only its leader takes changes. The simulator does
//! for it what the complete node does itself.

use raft_node::Ask;

use super::{Lasting, Planned};
use crate::world::{Host, Order, SECOND, Server, Verdict, machines_of};

/// A client tries a refused request again after so long.
const AGAIN_AFTER: u64 = SECOND / 50;
/// And for so long.
const PATIENCE: u64 = 5 * SECOND;

/// An operation, for a further try.
#[allow(clippy::wildcard_enum_match_arm, reason = "clients make no other calls")]
pub(super) fn copy(ask: &Ask) -> Ask {
    match ask {
        Ask::Command(client, command) => Ask::Command(*client, command.clone()),
        Ask::Query(query) => Ask::Query(query.clone()),
        _ => unreachable!("an operation is a command or a query"),
    }
}

impl<S: Server> Lasting<'_, S> {
    /// A request was refused. Returns whether its client tries it again: at the leader, or at any voter if none is known.
    pub(super) fn try_again(&mut self, id: u64) -> bool {
        let Some(machine) = S::IS_BARE.then(|| self.leader().or_else(|| self.pick_sound_voter())).flatten()
        else {
            return false;
        };
        let open = self.clients.open.get_mut(&id).filter(|open| self.now < open.since + PATIENCE);
        let Some((at, (ask, bytes))) = open.and_then(|open| Some((&mut open.machine, open.again.as_ref()?)))
        else {
            return false;
        };
        *at = machine;
        let order = Order::Call { id, ask: copy(ask), bytes: *bytes, is_once: false };
        self.plan(self.now + AGAIN_AFTER, Planned::Order(machine, order));
        true
    }

    /// Asks the leader for the voters of the open call. It is done when a majority of them has them, and no others.
    pub(super) fn urge_change(&mut self) -> Verdict {
        let Some((change, (id, _))) = self.operator.change.and_then(|change| Some((change, change.call?)))
        else {
            return Ok(());
        };
        let after = change.voters_after(self.operator.voters);
        let has_them = |at: &usize| self.server.standing(*at).is_some_and(|(_, halves)| halves == [after, 0]);
        let Some(leader) = self.leader() else { return Ok(()) };
        if !has_them(&leader)
            || 2 * machines_of(after).filter(has_them).count() <= after.count_ones() as usize
        {
            self.server.order(leader, Order::Voters(after));
            return Ok(());
        }
        self.end_call(id, Ok(()));
        // It might disturb the others for ever (thesis §4.2.3).
        change.leaving.map_or(Ok(()), |leaving| self.switch_off(leaving))
    }
}
