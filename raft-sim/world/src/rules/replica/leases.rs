//! Leaders that answer reads alone, because no other node can have been elected (thesis §6.4.1).
//!
//! In most runs with leases, the clocks keep the bound that the nodes are told. Paused processes, leaders that are cut off and clocks that
//! are set back are no exceptions. In the others, clocks break the bound, and some reads are stale. They are found and counted, and their
//! clients ask again. Everything else holds there as well: a lease decides about reads alone. In an edited setup, a stale read fails the run.

use raft_core::message::{Envelope, Message};
use raft_core::replica::{Outcome, Ticket};
use raft_core::{Instant, Member, Raft, ReadBasis, Term};
use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::oracle::is_quorum;

use crate::cluster::{ByNode, Scene};
use crate::lease::would_vote;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// Events between two looks at what a clock that goes back would do to a lease.
const SET_BACK_EVERY: u64 = 64;
/// Events between two looks at what would happen if a leader with a lease were cut off.
const CUT_EVERY: u64 = 16;

/// No two leaders answer reads at one time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Leases {
    /// The highest term of this epoch in which a node was elected.
    elected: Term,
    /// The queries that a process has got while it was in an earlier term.
    late: ByNode<Vec<(Ticket, Term)>>,
    /// The last term in which a node has asked a successor to campaign. That one needs nobody's patience, however late it hears of it.
    asked_in: ByNode<Option<Term>>,
}

impl Leases {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        _: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        if let Fact::Rests { node, .. } = fact
            && scene.env.setup.varied != 0
            && scene.env.events.is_multiple_of(CUT_EVERY)
        {
            check_cut(scene, node)?;
        }
        match fact {
            Fact::Elected { node, term } => {
                self.elected = self.elected.max(term);
                check_leases(scene, node, term)?
            }
            Fact::Asked { node, ticket, is_query: true, .. } | Fact::OfferedQuery { node, ticket }
                if scene.view(node).is_some_and(|view| view.leads && view.term < self.elected) =>
            {
                self.late[node].push((ticket, self.elected))
            }
            Fact::Replied { node, ticket, outcome } if !self.late[node].is_empty() => self.check_answer(
                scene,
                node,
                ticket,
                matches!(outcome, Outcome::Answer(_, ReadBasis::Lease)),
            )?,
            Fact::Sent { node, envelope: Envelope { message: Message::TimeoutNow(request), .. } } => {
                self.asked_in[node] = Some(request.term)
            }
            Fact::Rests { node, .. } if self.asked_in[node].is_some() => self.check_given_up(scene, node)?,
            Fact::Rests { node, .. }
                if scene.env.setup.aimed_ppm > 0 && scene.env.events.is_multiple_of(SET_BACK_EVERY) =>
            {
                check_set_back(scene, node)?
            }
            Fact::Started { node, .. } => (self.late[node], self.asked_in[node]) = Default::default(),
            Fact::Founded | Fact::FoundedAtLast { .. } => *self = Leases::default(),
            _ => {}
        }
        Ok(())
    }

    fn check_given_up(&mut self, scene: Scene<'_>, node: usize) -> Result<(), Breach> {
        let Some(raft) = scene.cluster.nodes[node].running().map(|running| running.replica.raft()) else {
            return Ok(());
        };
        self.asked_in[node].take_if(|term| *term != raft.term());
        if self.asked_in[node].is_none() || !raft.has_lease(scene.reading(node)) {
            return Ok(());
        }
        let what = format!(
            "n{} has a lease in {}, after it has asked a successor to campaign",
            node + 1,
            raft.term()
        );
        Err(Breach::new(FailureKind::Invariant, "lease", what))
    }

    /// A query that came after the election of a later leader is not answered alone, even if that one has written nothing yet.
    fn check_answer(
        &mut self,
        scene: Scene<'_>,
        node: usize,
        ticket: Ticket,
        is_alone: bool,
    ) -> Result<(), Breach> {
        let Some(place) = self.late[node].iter().position(|(late, _)| *late == ticket) else { return Ok(()) };
        let (_, later) = self.late[node].swap_remove(place);
        let is_replaced = scene.view(node).is_some_and(|view| view.leads && view.term < later);
        if !is_alone || !is_replaced || !scene.env.setup.keeps_leases() {
            return Ok(());
        }
        let what =
            format!("n{} answers under a lease, and was asked after the election of {later}", node + 1);
        Err(Breach::new(FailureKind::Invariant, "lease", what))
    }
}

/// A clock that goes back hides how much time has passed. So a copy of a leader that sees this has no lease before it has heard others.
#[cold]
fn check_set_back(scene: Scene<'_>, node: usize) -> Result<(), Breach> {
    let (now, me) = (scene.reading(node), scene.cluster.members[node]);
    let raft = scene.cluster.nodes[node].running().map(|running| running.replica.raft());
    let needs_others = |raft: &&Raft| !is_quorum(raft.configuration(), |member| member == me);
    let Some(mut raft) = raft.filter(|raft| raft.has_lease(now) && now.0 > 0).filter(needs_others).cloned()
    else {
        return Ok(());
    };
    let later = now.0 + scene.env.setup.settings.heartbeat_interval;
    for (reading, is_after) in [(now.0, false), (now.0 - 1, true), (later, true)] {
        raft.tick(Instant(reading));
        while raft.poll_action().is_some() {}
        if is_after && raft.has_lease(Instant(reading)) && needs_others(&&raft) {
            let what = format!("n{} would keep its lease if its clock went back now", node + 1);
            return Err(Breach::new(FailureKind::Invariant, "lease", what));
        }
    }
    Ok(())
}

/// A majority must refuse to vote until just before a lease ends, whatever their settings are and whatever their hosts tell them.
#[cold]
fn check_cut(scene: Scene<'_>, leader: usize) -> Result<(), Breach> {
    let raft_of = |node: usize| scene.cluster.nodes[node].running().map(|running| running.replica.raft());
    let (now, setup) = (scene.reading(leader), &scene.env.setup);
    let Some(raft) = raft_of(leader).filter(|raft| raft.has_lease(now) && setup.keeps_leases()) else {
        return Ok(());
    };
    let step = scene.longest_timeout() / 16;
    let steps = (1..=16).take_while(|steps| raft.has_lease(Instant(now.0 + steps * step))).count() as u64;
    let lasts =
        steps * step * (1_000_000 - u64::from(setup.settings.lease_drift_ppm.unwrap_or(0))) / 1_000_000;
    let deserts = |voter: Member| {
        let node = scene.cluster.members.iter().position(|member| *member == voter);
        // A disk that was rolled back may have lost any promise.
        let node = node.filter(|node| *node != leader && !scene.cluster.nodes[*node].repeats_boots);
        node.and_then(|node| Some((raft_of(node)?, scene.reading(node))))
            .is_some_and(|(follower, now)| would_vote(follower, raft, now, Instant(now.0 + lasts)))
    };
    if is_quorum(raft.configuration(), |voter| !deserts(voter)) {
        return Ok(());
    }
    let what = format!("n{} has a lease for {lasts} µs more, and no majority would wait so long", leader + 1);
    Err(Breach::new(FailureKind::Invariant, "lease", what))
}

/// A node was elected. No leader of an earlier term may still answer reads alone, whether a client asks it or not.
fn check_leases(scene: Scene<'_>, elected: usize, term: Term) -> Result<(), Breach> {
    if !scene.env.setup.keeps_leases() {
        return Ok(());
    }
    let holds_on = |node: &usize| {
        let one = &scene.cluster.nodes[*node];
        one.running().is_some_and(|running| {
            let raft = running.replica.raft();
            raft.term() < term && raft.has_lease(scene.reading(*node))
        })
    };
    let Some(former) = (0..scene.cluster.nodes.len()).find(holds_on) else { return Ok(()) };
    let what = format!("n{} leads in {term}, and n{} still has a lease", elected + 1, former + 1);
    Err(Breach::new(FailureKind::Invariant, "lease", what))
}
