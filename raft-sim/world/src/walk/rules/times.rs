//! What the settings promise about time: when a request ends, and how long a leader may rely on its followers.
//!
//! The timeouts of a process whose clock has gone back may be late, and none is checked while a node asks for a tick at once. A command
//! gets twice `proposal_timeout`, and any time while committed entries wait for the state machine. `outstayed` allows two election
//! timeouts, counted from the last change of the voters.

use raft_core::message::{Envelope, Message, RequestVote};
use raft_core::replica::Replica;
use raft_core::replica::erased::Erased;
use raft_core::{Configuration, Instant, Member, Raft, RoleName, Term};
use raft_sim_oracles::oracle::is_quorum;

use super::{Rules, Verdict, broken, forged, needs, place_of};

impl Rules {
    /// A core has had a tick, before which it had this role. A node whose disk stands still leaves the campaigns to the others.
    pub(in crate::walk) fn ticked(
        &mut self,
        node: usize,
        before: RoleName,
        raft: &Raft,
        now: u64,
    ) -> Verdict {
        let process = &mut self.records[node].process;
        (process.ticked, process.called) = (now, now);
        let is_stalled = process.stalls_since.is_some_and(|since| since + process.election_timeout < now);
        if is_stalled
            && !process.has_bad_clock
            && (before, raft.status().role) == (RoleName::Follower, RoleName::PreCandidate)
        {
            return broken("stalled-disk", node, "campaigns, while its disk stands still");
        }
        if (before, raft.status().role) == (RoleName::Follower, RoleName::PreCandidate) {
            return self.check_campaign(node, now);
        }
        Ok(())
    }

    /// A node has had a tick. It may stop because of its disk only if the present batch has hung for as long as its limit.
    pub(in crate::walk) fn node_ticked(
        &mut self,
        node: usize,
        has_full_disk: bool,
        has_given_up: bool,
        is_hung: bool,
    ) -> Verdict {
        let process = &mut self.records[node].process;
        process.has_full_disk = has_full_disk;
        if has_given_up && !std::mem::replace(&mut process.has_failed, true) && !is_hung {
            return broken("stalled-disk", node, "gives up on a disk that does not hang");
        }
        Ok(())
    }

    /// A leader has agreed to step down, and must do so within an election timeout. A further request does not put that off.
    pub(in crate::walk) fn leaves(&mut self, node: usize, term: Term, now: u64) {
        let process = &mut self.records[node].process;
        let earlier = process.leaves_by.filter(|(first, _)| *first == term);
        process.leaves_by = earlier.or(Some((term, now + process.election_timeout)));
    }

    pub(super) fn note_heard(&mut self, node: usize, envelope: &Envelope, raft: &Raft, now: u64) {
        let Envelope { from, message, .. } = envelope;
        if message.term() == raft.term() {
            self.records[node].process.heard[place_of(*from)] = now;
            if raft.leader() == Some(*from) {
                let record = &mut self.records[node];
                record.heard_leader_at = now;
                // An earlier process may have granted a longer lease.
                record.followed = record.followed.max((raft.term(), now + record.process.election_timeout));
            }
        }
    }

    /// The replicated time is `lag` behind the true time. It may lose time when the leader changes, but not within a term.
    pub(in crate::walk) fn check_lag(&mut self, leader: usize, term: Term, lag: u64) -> Verdict {
        let process = &mut self.records[leader].process;
        match process.lag.replace((term, lag)) {
            Some((then, before)) if then == term && before < lag && !process.has_bad_clock => {
                broken("replicated-time", leader, &format!("has lost {} us within its term", lag - before))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// A lease needs a majority that has followed within an election timeout.
    pub(super) fn check_lease(&self, node: usize, raft: &Raft, reading: Instant, now: u64) -> Verdict {
        if !raft.has_lease(reading) {
            return Ok(());
        }
        let follows = |member: Member| {
            let (term, until) = self.records[place_of(member)].followed;
            place_of(member) == node
                || (term >= raft.term() && self.drift.local(place_of(member), now) < until)
        };
        let although = if self.records[node].process.has_lost_time && !needs(raft.configuration(), node) {
            "its clock has gone back"
        } else if self.latest_led_term() > Some(raft.term()) {
            "a later leader was elected"
        } else if self.records[node].process.asked_successor_in == Some(raft.term()) {
            "it has asked a successor to campaign"
        } else if !is_quorum(raft.configuration(), follows) {
            "no majority has heard it lately"
        } else {
            return Ok(());
        };
        broken("lease", node, &format!("has a lease, although {although}"))
    }

    /// A candidate seldom comes just after a node has forgotten its leader. So a copy of that node is asked for its vote.
    pub(super) fn check_patience(&self, node: usize, raft: &Raft, reading: Instant, now: u64) -> Verdict {
        let patience =
            self.records[node].patience.filter(|(.., until)| now < *until && raft.leader().is_none());
        let Some((from, from_boot, _)) = patience else { return Ok(()) };
        let term = raft.term().next();
        let message = Message::RequestVote(RequestVote { term, last: raft.status().last, transfer: false });
        let mut copy = raft.clone();
        _ = copy.handle_message(reading, forged(raft, from, from_boot, message));
        if (copy.term(), copy.status().vote) == (term, Some(from)) {
            return broken("lease", node, "would vote within an election timeout of a heartbeat");
        }
        Ok(())
    }

    /// A tick ends all requests whose time is over, and a leadership without a majority or a working disk.
    pub(super) fn check_overdue(
        &mut self,
        node: usize,
        replica: &Replica<Erased>,
        reading: Instant,
        now: u64,
    ) -> Verdict {
        let raft = replica.raft();
        let is_removed =
            |at: &Configuration| !at.is_voter(raft.identity().member) && at == raft.configuration();
        let is_out = raft.is_leader() && raft.configuration_at(raft.status().commit).is_some_and(is_removed);
        let process = &mut self.records[node].process;
        process.removed_since = is_out.then(|| process.removed_since.unwrap_or(now));
        let Configuration { voters, outgoing, .. } = raft.configuration();
        let halves = [voters, outgoing].map(|half| half.iter().fold(0, |bits, it| bits | 1 << place_of(it)));
        let awaited = if raft.is_leader() && !raft.is_quiet() { halves[0] | halves[1] } else { 0 };
        // A majority of the voters before may have answered just now.
        if std::mem::replace(&mut process.halves, halves) != halves {
            process.heard.fill(now);
        }
        for (peer, heard) in process.heard.iter_mut().enumerate() {
            let is_awaited = peer != node && awaited >> peer & 1 == 1;
            *heard = if is_awaited { now.min(*heard) } else { u64::MAX };
        }
        let writes = raft.status().durable < raft.status().last.index && !needs(raft.configuration(), node);
        process.stalls_since = writes.then(|| process.stalls_since.unwrap_or(now));
        let ticked = std::mem::take(&mut process.ticked);
        // A late poll may start a timer that is due at once.
        if ticked == 0 || process.has_bad_clock || replica.next_tick().is_some_and(|due| due <= reading) {
            return Ok(());
        }
        // A command that is committed waits for its response, however long the state machine takes.
        let has_applied_all = replica.applied() >= raft.status().commit;
        if let Some(late) = self.requests.overdue(node, ticked, has_applied_all) {
            return broken("deadline", node, &format!("keeps {late} open after its time"));
        }
        if !raft.is_leader() {
            return Ok(());
        }
        if process.leaves_by.is_some_and(|(term, end)| term == raft.term() && end < ticked)
            || process.removed_since.is_some_and(|since| since + process.election_timeout < ticked)
        {
            let what = "leads an election timeout after its removal, or after it agreed to step down";
            return broken("step-down", node, what);
        }
        if process.stalls_since.is_some_and(|since| since + 4 * process.election_timeout < ticked) {
            let what = "leads, while its disk has stood still for four election timeouts";
            return broken("stalled-disk", node, what);
        }
        // A new leader also waits for as long as its votes took.
        let is_heard =
            |member| ticked.saturating_sub(process.heard[place_of(member)]) < 2 * process.election_timeout;
        if !is_quorum(raft.configuration(), is_heard) {
            return broken("outstayed", node, "leads long after it has last heard a majority");
        }
        Ok(())
    }
}
