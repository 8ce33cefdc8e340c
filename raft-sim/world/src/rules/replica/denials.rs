//! The commands of a load change no state, so no history shows what became of them. The committed log does: each has a number, and is
//! there once at most, and never if a node has called it refused or lost.

use raft_core::Index;
use raft_core::replica::{Outcome, SessionId, Ticket};
use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::sorted::Map;

use crate::cluster::{ByNode, Scene};
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// What is known of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Open,
    Denied,
    Committed,
    /// It is from before a forced bootstrap, which may keep or lose any entry.
    OfOldEpoch,
}

/// All commands of the loads.
#[derive(Clone, Debug, Default)]
pub(crate) struct Denials {
    /// By number.
    fates: Vec<Fate>,
    numbers: ByNode<Map<Ticket, u64>>,
    /// The committed log was read through here.
    through: Index,
}

impl Denials {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        _: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::OfferedCommands { node, tickets, first } => {
                self.fates.resize(first as usize + tickets.len(), Fate::Open);
                self.numbers[node].extend(tickets.iter().copied().zip(first..));
            }
            Fact::Replied { node, ticket, outcome: Outcome::Lost | Outcome::Refused(_) } => {
                if let Some(number) = self.numbers[node].remove(&ticket) {
                    self.settle(number, Fate::Denied)?;
                }
            }
            Fact::Replied { node, ticket, .. } => _ = self.numbers[node].remove(&ticket),
            Fact::Crashed { node } => self.numbers[node].clear(),
            Fact::Founded => {
                self.fates.fill(Fate::OfOldEpoch);
                self.through = Index(0);
            }
            Fact::LookedInChaos | Fact::Looked { .. } => self.read_log(scene)?,
            _ => {}
        }
        Ok(())
    }

    fn read_log(&mut self, scene: Scene<'_>) -> Result<(), Breach> {
        while self.through < scene.cluster.oracles.committed() {
            self.through = self.through.next();
            let request = scene.cluster.oracles.request_at(self.through).flatten();
            if let Some(request) = request.filter(|request| request.session == SessionId(0)) {
                self.settle(request.sequence, Fate::Committed)?;
            }
        }
        Ok(())
    }

    fn settle(&mut self, number: u64, fate: Fate) -> Result<(), Breach> {
        let wrong = match self.fates.get_mut(number as usize) {
            Some(Fate::OfOldEpoch) => return Ok(()),
            Some(known @ Fate::Open) => {
                *known = fate;
                return Ok(());
            }
            Some(known) if *known == fate => "is committed twice",
            Some(_) => "is committed, and a node has called it refused or lost",
            None => "is committed, and was never sent",
        };
        Err(Breach::new(FailureKind::Invariant, "outcome", format!("command {number} of the load {wrong}")))
    }
}
