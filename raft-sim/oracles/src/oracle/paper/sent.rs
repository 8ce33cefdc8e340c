//! The messages that a node sends: each says what the server of the paper would say.

use super::comparison::{Comparison, ELECTION, TERM, VOTE};
use super::log::{Entry, Name, Place};
use super::message::Message;
use super::server::{Role, Server};
use crate::oracle::{Failure, holds};

const NAME: &str = "paper-message";

impl Comparison {
    /// The node sends a message.
    pub(crate) fn compare_sent(&self, to: Name, message: &Message) -> Result<(), Failure> {
        let Server { name, current_term, .. } = self.server;
        holds(message.term() == current_term, TERM, || {
            format!("{name} speaks in t{}; it is in t{current_term}", message.term())
        })?;
        match message {
            Message::RequestVote { last, .. } => {
                self.check_role(Role::Candidate)?;
                self.check_last(*last)
            }
            Message::PreVote { last, .. } => self.check_last(*last),
            Message::RequestVoteReply { is_granted, .. } => self.check_vote(to, *is_granted),
            Message::PreVoteReply { is_granted, .. } => {
                let may_say = !is_granted || self.would_vote_for.contains(&to);
                holds(may_say, VOTE, || {
                    let last = self.server.log.last();
                    format!(
                        "{name} would vote for {to}; the log of {to} was older than its own, which ends at {last}"
                    )
                })
            }
            Message::AppendEntries { previous, entries, leader_commit, .. } => {
                self.check_role(Role::Leader)?;
                self.check_entries(*previous, entries)?;
                // The repeat of one long entry says nothing about the commit index.
                if (*leader_commit, entries.len()) == (0, 1) {
                    Ok(())
                } else {
                    self.check_leader_commit(*leader_commit)
                }
            }
            Message::Heartbeat { leader_commit, .. } => {
                self.check_role(Role::Leader)?;
                self.check_leader_commit(*leader_commit)
            }
            Message::InstallSnapshot { included, .. } => {
                self.check_role(Role::Leader)?;
                let commit = self.server.commit_index;
                holds(included.index <= commit && self.server.log.has(*included), NAME, || {
                    format!(
                        "{name} sends a snapshot through {included}; its log is committed through i{commit}"
                    )
                })
            }
            Message::Success { matched, .. } => {
                let agreed = self.agreed();
                holds(*matched <= agreed, NAME, || {
                    format!(
                        "{name} says that its log agrees with its leader's through i{matched}; by what came, it does through i{agreed}"
                    )
                })
            }
            Message::Failure { previous, .. } => holds(!self.server.log.has(*previous), NAME, || {
                format!("{name} says that it lacks {previous}; its log has it")
            }),
            Message::Committed { last, .. } => {
                let commit = self.server.commit_index;
                holds(last.index <= commit && self.server.log.has(*last), NAME, || {
                    format!("{name} says that {last} is committed; its log is committed through i{commit}")
                })
            }
            Message::Other { .. } => Ok(()),
        }
    }

    fn check_role(&self, due: Role) -> Result<(), Failure> {
        let Server { name, role, current_term, .. } = self.server;
        holds(role == due, ELECTION, || {
            format!("{name} speaks as a {due:?} of t{current_term}; it is a {role:?}").to_lowercase()
        })
    }

    fn check_last(&self, told: Place) -> Result<(), Failure> {
        let (name, last) = (self.server.name, self.server.log.last());
        holds(told == last, NAME, || format!("{name} asks for votes with a log to {told}; it ends at {last}"))
    }

    fn check_vote(&self, candidate: Name, is_granted: bool) -> Result<(), Failure> {
        let Server { name, current_term, voted_for, ref log, .. } = self.server;
        if is_granted {
            return holds(voted_for == Some(candidate), VOTE, || {
                let vote = voted_for.map_or_else(|| "nobody".to_owned(), |vote| vote.to_string());
                format!(
                    "{name} tells {candidate} that it has its vote in t{current_term}; it voted for {vote}"
                )
            });
        }
        // A server that its own log does not name may not know yet that it votes.
        let may_refuse = self.is_damaged || !log.members().has(name) || self.refused.contains(&candidate);
        holds(may_refuse, VOTE, || {
            format!(
                "{name} refuses its vote to {candidate} in t{current_term}; it was free, and the candidate's log up-to-date"
            )
        })
    }

    fn check_entries(&self, previous: Place, entries: &[Entry]) -> Result<(), Failure> {
        let Server { name, ref log, .. } = self.server;
        let own = log.from(previous.index + 1);
        let is_own = own.len() >= entries.len() && entries.iter().zip(own).all(|(sent, own)| sent.is(own));
        holds(is_own && log.has(previous), NAME, || {
            let (count, last) = (entries.len(), log.last());
            format!(
                "{name} sends {count} entries after {previous}; its log, which ends at {last}, has others there"
            )
        })
    }

    fn check_leader_commit(&self, told: u64) -> Result<(), Failure> {
        let Server { name, commit_index, .. } = self.server;
        holds(told == commit_index, NAME, || {
            format!("{name} tells its followers of commit index i{told}; it is i{commit_index}")
        })
    }
}
