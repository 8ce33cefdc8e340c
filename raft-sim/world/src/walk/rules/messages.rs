//! What each message promises or proves: when it leaves a node, and when a core has taken it.

use raft_core::message::{
    AppendAcknowledgement, Envelope, HeartbeatAnswer, Message, MessageClass, RequestVote,
};
use raft_core::{FeatureLevel, Raft, Status};

use super::{End, Record, Rules, Verdict, blame, broken, others, vote_in};
use crate::walk::host::place_of;

impl Rules {
    /// Returns whether the message makes a new promise.
    pub(in crate::walk) fn sent(
        &mut self,
        node: usize,
        envelope: &Envelope,
        raft: &Raft,
    ) -> Result<bool, End> {
        let message = &envelope.message;
        self.note_sent_in_election(node, message)?;
        self.check_repair_target(node, envelope)?;
        let is_among_members = self.members().names(envelope.from) && self.members().names(envelope.to);
        let Record { sent, process, heard_leader_at, granted_until, .. } = &mut self.records[node];
        if let Message::AppendAcknowledgement(AppendAcknowledgement { follower, .. })
        | Message::HeartbeatAnswer(HeartbeatAnswer { follower, .. }) = message
        {
            *granted_until = (*heard_leader_at + follower.lease_grant.0).max(*granted_until);
        }
        if process.has_failed {
            broken("fail-stop", node, &format!("sends {} after a failure", message.name()))?;
        }
        if let Some((term, candidate)) = vote_in(envelope) {
            blame(node, self.votes.observe(envelope.from, term, candidate))?;
        }
        let is_promise = matches!(message, Message::AppendAcknowledgement(_) | Message::VoteAnswer(_));
        if is_promise && process.has_asked != 0 && process.called < process.recalls_until {
            broken(
                "recall-first",
                node,
                &format!("sends {} before its rollback check has ended", message.name()),
            )?;
        }
        if process.lacks_target && matches!(message, Message::AppendAcknowledgement(_)) {
            broken("abstaining", node, "acknowledges entries before it knows its repair target")?;
        }
        if let Some(round) = message.confirmed_round() {
            process.answered = process.answered.max((message.term(), round));
        }
        let is_heartbeat = matches!(message, Message::Heartbeat(_) | Message::Quiesce(_));
        process.has_lost_time &= !is_heartbeat;
        if let Message::Heartbeat(it) = message {
            process.asked = (it.term, it.round);
        }
        if let Message::TimeoutNow(it) = message {
            process.asked_successor_in = Some(it.term);
        }
        if let Message::RecallAnswer(_) = message {
            let reminded = &mut process.reminded[place_of(envelope.to)];
            *reminded = envelope.to_boot.max(*reminded);
        }
        if let Message::Recall(_) = message {
            self.recalls += 1;
            process.has_asked |= 1 << place_of(envelope.to);
        }
        let is_routine = is_heartbeat || matches!(message, Message::HeartbeatAnswer(_));
        self.chatter += u64::from(!is_routine && is_among_members);
        let before = *sent;
        sent.note(envelope, raft);
        Ok(*sent != before)
    }

    /// A core has taken a message, before which it had this status.
    #[allow(clippy::wildcard_enum_match_arm, reason = "the others promise nothing that is judged here")]
    pub(in crate::walk) fn handled(
        &mut self,
        node: usize,
        envelope: &Envelope,
        before: &Status,
        raft: &Raft,
        now: u64,
    ) -> Verdict {
        self.note_heard(node, envelope, raft, now);
        self.note_taken_in_election(node, envelope, (before, raft), now)?;
        self.note_taken_in_repair(node, envelope, raft)?;
        let vote = before.vote.map(|vote| (before.term, vote));
        let is_rollback_unnoticed = self.records[place_of(envelope.from)].is_recalling;
        let (Record { process, patience, was_rolled_back, .. }, from) =
            (&mut self.records[node], envelope.from);
        process.called = now;
        if let Message::RecallAnswer(_) = envelope.message {
            process.recalls_until = 0;
        }
        let is_first = !std::mem::replace(&mut process.has_heard, true) && envelope.to_boot == raft.boot();
        process.changes.iter_mut().for_each(|change| change.has_heard = true);
        if envelope.message.class() == MessageClass::ReplicationAnswer {
            let known = process.answers[place_of(from)].map(|(boot, _)| boot);
            // The follower has gone on without this node's answer to its rollback check.
            let is_restarted = known.is_some_and(|boot| boot < envelope.from_boot);
            if is_restarted
                && is_rollback_unnoticed
                && envelope.to_boot == raft.boot()
                && raft.is_leader()
                && raft.configuration().names(from)
            {
                process.must_remind[place_of(from)] = envelope.from_boot;
            }
            process.answers[place_of(from)] = Some((known.unwrap_or_default().max(envelope.from_boot), now));
        }
        let level = match &envelope.message {
            Message::AppendAcknowledgement(it) => it.follower.feature_level,
            Message::HeartbeatAnswer(it) => it.follower.feature_level,
            _ => FeatureLevel(0),
        };
        if level > FeatureLevel(0) || matches!(envelope.message, Message::Recall(_)) {
            process.levels[place_of(from)] =
                process.levels[place_of(from)].max(((from.incarnation.0, envelope.from_boot), level));
        }
        // A node that has answered once in a term has that term on its disk, and no other write may hold its answers back.
        if let Message::Heartbeat(it) = &envelope.message
            && process.answered.0 == it.term
            && raft.leader() == Some(from)
        {
            process.unanswered = Some((it.term, it.round));
        }
        let members = raft.configuration();
        let is_alone = members.names(envelope.to) && others(members, node) == 0;
        match &envelope.message {
            // The check does not wait for a member that this node has removed: as the leader, or by a log in which it is now alone.
            Message::RecallAnswer(_) if !members.names(from) && (raft.is_leader() || is_alone) => {}
            // The disk may be from before these members joined.
            Message::RecallAnswer(it) if is_first && it.nonce.0 > 0 && !*was_rolled_back => {
                process.must_ask |= others(&it.configuration, node);
            }
            message if message.term() != raft.term() || raft.stopped().is_some() => {}
            Message::HeartbeatAnswer(it) => process.quiet |= u8::from(it.is_quiet) << place_of(from),
            Message::AppendAcknowledgement(_)
                if envelope.to_boot == raft.boot()
                    && raft.is_leader()
                    && raft.configuration().names(from) =>
            {
                self.records[place_of(from)].heard.note(envelope, raft);
            }
            Message::AbstentionAnswer(it) if envelope.to_boot == raft.boot() => {
                // It goes by the first answer that it takes, and a leader's log only grows.
                (process.lacks_target, process.target) =
                    (false, process.target.max(Some((it.term, it.last))));
            }
            Message::SnapshotChunk(it) => {
                process.offered = process.offered.into_iter().chain([it.snapshot.last.index]).min();
            }
            Message::Heartbeat(_)
                if process.has_leases && raft.leader() == Some(from) && !raft.is_quiet() =>
            {
                *patience = Some((from, envelope.from_boot, now + process.election_timeout))
            }
            Message::TimeoutNow(_) | Message::RequestVote(RequestVote { transfer: true, .. }) => {
                *patience = None
            }
            Message::RequestVote(it)
                if patience.is_some_and(|(.., until)| now < until)
                    && vote != Some((it.term, from))
                    && raft.status().vote == Some(from) =>
            {
                return broken("lease", node, "votes within an election timeout of a heartbeat");
            }
            _ => {}
        }
        Ok(())
    }
}
