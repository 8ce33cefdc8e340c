//! A session is opened for one client, and is served only in the epoch that opened it. The walks follow each request to its outcome, but
//! their clients do not outlive a forced bootstrap.

use raft_core::Epoch;
use raft_core::replica::{Outcome, SessionId, SessionRequest};
use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::sorted::Map;

use crate::clients::Asker;
use crate::cluster::Scene;
use crate::rules::fact::Fact;

/// The sessions, and the commands for which clients wait.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outcomes {
    attempts: u64,
    open: Map<Asker, Option<SessionRequest>>,
    /// Each session, with the epoch of the node that opened it.
    sessions: Map<SessionId, Option<Epoch>>,
}

impl Outcomes {
    /// A client sends a command. Returns the number of the attempt.
    pub(crate) fn attempt(&mut self, asker: Asker, request: Option<SessionRequest>) -> u64 {
        self.open.insert(asker, request);
        self.attempts += 1;
        self.attempts
    }

    /// The request of the command for which a client waits, which has none if it is without a session. None if it waits for no command.
    pub(crate) fn request_of(&self, asker: Asker) -> Option<Option<SessionRequest>> {
        self.open.get(&asker).copied()
    }

    #[inline(always)]
    pub(in crate::rules) fn see(&mut self, fact: Fact<'_>, scene: Scene<'_>) -> Result<(), Breach> {
        let Fact::Answers { node, asker, outcome } = fact else { return Ok(()) };
        let epoch = scene.raft(node).map(|raft| raft.identity().epoch);
        let does = match (outcome, self.open.remove(&asker).flatten()) {
            (Outcome::Opened(session), _) if self.sessions.insert(*session, epoch).is_some() => {
                format!("opens session {}, which another client has", session.0)
            }
            // The new epoch may have lost what the session did, and may give its id to another client.
            (Outcome::Done(_), Some(SessionRequest { session, .. }))
                if self.sessions.get(&session).is_some_and(|it| *it != epoch) =>
            {
                format!("serves session {}, which is of another epoch", session.0)
            }
            _ => return Ok(()),
        };
        Err(Breach::new(FailureKind::Invariant, "outcome", format!("n{} {does}", node + 1)))
    }
}
