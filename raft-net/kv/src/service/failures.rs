//! Turns the errors of a node into failures for clients.

use raft_core::{Limit, Member, Refused};
use raft_net::ProposeError;

use super::Service;
use crate::failure::{Failure, Kind, LeaderAddress};

const NO_MAJORITY: &str = "nothing happened; a majority of the nodes must be up and in touch, so check them: raft-kv status; \
                           if most are lost for ever, docs/how-to/runbook.md has the steps for `backup --stale` and `recover`";

impl Service {
    /// The failure, and whether to try the same request again. That is true only if the request certainly had no effect.
    pub(super) fn propose_failure(&self, error: ProposeError) -> (bool, Failure) {
        match error {
            ProposeError::NotLeader(None) => (true, no_leader()),
            ProposeError::NotLeader(Some(leader)) if self.settings.forwarding => {
                // The leader changed before the command was forwarded.
                try_again(format!("node {} leads now", leader.id.0))
            }
            ProposeError::NotLeader(Some(leader)) => (false, self.not_leader("forwarding is off", leader)),
            ProposeError::Refused(refused) => self.refusal(refused),
            ProposeError::Lost => try_again("the leader was replaced before it could commit"),
            ProposeError::UnknownOutcome => {
                let hint = format!(
                    "read the key at node {} before trying again, since only its answer is final; or use a request id: see POST /session",
                    self.node.status().raft.member.id.0
                );
                (false, Failure::new(Kind::Unknown, "nobody knows whether it was or will be applied", hint))
            }
            ProposeError::Expired => {
                let error = "the session has expired, or this request was answered and forgotten: it was not applied now";
                let hint = "if it was sent before, read the key to see what became of it; then POST /session for a new one";
                (false, Failure::new(Kind::Conflict, error, hint))
            }
            ProposeError::Reused => {
                let error = "a different command was already applied under this request id";
                let hint =
                    "repeat that command unchanged to get its answer, and give each new command a new number";
                (false, Failure::new(Kind::Conflict, error, hint))
            }
            lost @ ProposeError::ResponseLost(_) => {
                (false, Failure::new(Kind::Unknown, lost.to_string(), "read the key to see the result"))
            }
            ProposeError::Stopped => (false, stopped()),
        }
    }

    /// The failure of a read, and whether to try it again. A retry is always safe, since reads have no effect.
    pub(super) fn query_failure(&self, error: Refused) -> (bool, Failure) {
        if let Refused::NotLeader(_) = error { (true, no_leader()) } else { self.refusal(error) }
    }

    fn refusal(&self, refused: Refused) -> (bool, Failure) {
        let text = refused.to_string();
        match refused {
            Refused::NotLeader(None) => (true, no_leader()),
            Refused::NotLeader(Some(leader)) => {
                (false, self.not_leader("the request needs the leader", leader))
            }
            Refused::TooLarge { .. } => (
                false,
                Failure::new(Kind::TooLarge, text, "keep a command, key and value together, below 1 MiB"),
            ),
            Refused::Unencodable | Refused::Unreadable(_) => {
                (false, Failure::new(Kind::BadRequest, text, "nothing happened; this is a defect of raft-kv"))
            }
            Refused::Busy(Limit::Handover) => try_again("another node is about to lead"),
            // A forwarded command is not told which it is.
            Refused::Busy(Limit::OfLeader) => {
                let error = "the leader refuses commands now: it is transferring the leadership, is overloaded, or disks are nearly full";
                (
                    true,
                    Failure::new(
                        Kind::Unavailable,
                        error,
                        "nothing happened; try again, or see raft-kv status",
                    ),
                )
            }
            Refused::Busy(Limit::DiskReserve) => {
                let whose = if self.node.status().disk.is_low {
                    "the disk of this node is"
                } else {
                    "too many disks of the cluster are"
                };
                let hint = format!(
                    "nothing happened; delete keys or make room on the disk, or ask another node; if the disk is small, lower \
                     disk_reserve_mib, which is {} here; reads go on",
                    self.settings.disk_reserve_mib
                );
                (false, Failure::new(Kind::NoRoom, format!("{whose} nearly full"), hint))
            }
            Refused::Busy(_) => {
                (false, Failure::new(Kind::Unavailable, text, "nothing happened; slow down and try again"))
            }
            Refused::TimedOut => {
                let silence = || Failure::new(Kind::Unavailable, "no majority answered in time", NO_MAJORITY);
                (false, self.trouble().map_or_else(silence, Failure::from))
            }
            Refused::LeaderChanged
            | Refused::Snapshot(_)
            | Refused::Membership(_)
            | Refused::NoSuccessor
            | Refused::Leads
            | Refused::SoleVoter => try_again(text),
            Refused::Stopped => (false, stopped()),
        }
    }

    /// The leader must be asked, for this reason.
    pub(super) fn not_leader(&self, why: &str, leader: Member) -> Failure {
        let nodes = self.nodes();
        let addresses = nodes.iter().find(|node| node.id == leader.id.0);
        let address = LeaderAddress {
            id: leader.id.0,
            http: addresses.and_then(|node| node.http.clone()),
            line: addresses.and_then(|node| node.line.clone()),
        };
        let hint = match &address.http {
            Some(at) => {
                format!("ask the leader at {at} (curl -L does; with a token, curl --location-trusted)")
            }
            None => String::from("ask that node; this one does not know its address for HTTP"),
        };
        let mut failure =
            Failure::new(Kind::NotLeader, format!("{why}, and node {} leads", address.id), hint);
        failure.body.leader = Some(address);
        failure
    }
}

/// The request had no effect, and the next attempt may succeed.
fn try_again(error: impl Into<String>) -> (bool, Failure) {
    (true, Failure::new(Kind::Unavailable, error, "nothing happened; try again"))
}

pub(super) fn no_leader() -> Failure {
    Failure::new(Kind::Unavailable, "no leader is known", NO_MAJORITY)
}

pub(super) fn lost(kept: u64) -> Failure {
    let error = format!("a restore or a recovery has lost this version, and kept only those through {kept}");
    Failure::new(Kind::Gone, error, "read without min_version, and continue with the new ETag")
}

pub(super) fn stopped() -> Failure {
    Failure::new(Kind::Unavailable, "this node has stopped", "ask another node; its log says why it stopped")
}

pub(super) fn odd() -> Failure {
    Failure::new(Kind::Unavailable, "the store answered something else", "this is a defect of raft-kv")
}
