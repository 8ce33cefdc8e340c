//! Who may campaign, vote and lead.

use raft_core::message::{Envelope, Message, MessageClass, VoteDecision};
use raft_core::{Member, Raft, RoleName, Round, Status, Term};
use raft_sim_oracles::oracle::elects_with;

use super::{Rules, Verdict, broken};
use crate::walk::host::place_of;

/// What a process has done and heard in elections. All times are those of its own clock.
#[derive(Default)]
pub(super) struct Elections {
    /// The votes that it has got in its latest campaign.
    votes: Vec<(Term, Member, VoteDecision)>,
    /// It must not campaign before this time, because it has heard its leader.
    follows_until: u64,
    /// The round of its latest pre-vote, and when it began.
    pre_vote: Option<(Round, u64)>,
    campaigns: u64,
    /// A member has answered its latest pre-vote with the news of its removal.
    was_told_of_removal: bool,
}

impl Rules {
    /// The number of pre-votes that the present process of a node has begun.
    pub(in crate::walk) fn campaigns(&self, node: usize) -> u64 {
        self.records[node].process.elections.campaigns
    }

    pub(in crate::walk) fn was_told_of_removal(&self, node: usize) -> bool {
        self.records[node].process.elections.was_told_of_removal
    }

    /// A node has a reason to take its leader for dead, so it may campaign at once.
    pub(in crate::walk) fn suspects_leader(&mut self, node: usize) {
        self.records[node].process.elections.follows_until = 0;
    }

    /// A tick has turned a follower into a pre-candidate.
    pub(super) fn check_campaign(&self, node: usize, now: u64) -> Verdict {
        let process = &self.records[node].process;
        if now < process.elections.follows_until && !process.has_bad_clock {
            return broken(
                "needless-election",
                node,
                "campaigns within an election timeout of its leader's message",
            );
        }
        Ok(())
    }

    pub(super) fn note_sent_in_election(&mut self, node: usize, message: &Message) -> Verdict {
        let process = &mut self.records[node].process;
        if let Message::PreVote(it) = message
            && process.elections.pre_vote.is_none_or(|(round, _)| round != it.round)
        {
            process.elections.pre_vote = Some((it.round, process.called));
            process.elections.campaigns += 1;
            process.elections.was_told_of_removal = false;
        }
        let is_checked = matches!(message, Message::VoteAnswer(it) if it.decision == VoteDecision::Granted);
        if is_checked && process.abstains_in.is_some() {
            return broken("abstaining", node, "votes as if it had compared the logs");
        }
        Ok(())
    }

    /// A core has taken a message, before which it had this status.
    #[allow(clippy::wildcard_enum_match_arm, reason = "the others are no part of an election")]
    pub(super) fn note_taken_in_election(
        &mut self,
        node: usize,
        envelope: &Envelope,
        (before, raft): (&Status, &Raft),
        now: u64,
    ) -> Verdict {
        let process = &mut self.records[node].process;
        let (own, is_for_this_start) = (&mut process.elections, envelope.to_boot == raft.boot());
        match &envelope.message {
            Message::VoteAnswer(it) if is_for_this_start && it.decision.is_granted() => {
                own.votes.retain(|(term, ..)| *term >= raft.term());
                own.votes.push((it.term, envelope.from, it.decision));
            }
            Message::RequestVote(it) => {
                let is_new = (before.term, before.vote) != (it.term, Some(envelope.from));
                let is_granted = (raft.term(), raft.status().vote) == (it.term, Some(envelope.from));
                if is_new && is_granted && it.last < before.last && !before.abstaining {
                    return broken("vote-up-to-date", node, "votes for a candidate whose log is older");
                }
            }
            // A late append may have given it a leader since it asked. It then ignores the news until its next pre-vote.
            Message::NotMember(it) if is_for_this_start && before.leader.is_none() => {
                own.was_told_of_removal |= own.pre_vote.is_some_and(|(round, _)| round == it.round);
            }
            message
                if message.class() == MessageClass::Replication && raft.leader() == Some(envelope.from) =>
            {
                let is_current = message.term() == raft.term() && !raft.is_quiet();
                own.follows_until =
                    if is_current { now + process.election_timeout } else { own.follows_until };
            }
            _ => {}
        }
        Ok(())
    }

    /// A node has just become the leader. The simulator counts the votes itself.
    pub(super) fn check_votes(&self, node: usize, raft: &Raft) -> Verdict {
        let votes = &self.records[node].process.elections.votes;
        let decision = |voter: Member| {
            let vote = votes.iter().rfind(|(term, from, _)| (*term, *from) == (raft.term(), voter));
            let own = (place_of(voter) == node).then_some(VoteDecision::Granted);
            own.or(vote.map(|(.., decision)| *decision)).unwrap_or(VoteDecision::Refused)
        };
        let is_elected = raft.configurations().iter().any(|(_, members)| elects_with(members, decision));
        if is_elected || raft.status().role != RoleName::Leader {
            return Ok(());
        }
        broken(
            "election-safety",
            node,
            &format!("leads in term {} without the votes of a majority", raft.term().0),
        )
    }
}
