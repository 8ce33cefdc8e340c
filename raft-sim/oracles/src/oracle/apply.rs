//! A state machine applies only entries that are committed and durable.

use raft_core::Index;

use super::{Failure, Oracles, holds};

impl Oracles {
    /// A state machine applied a command. `digest` is a hash of the command.
    ///
    /// # Errors
    /// The command is not committed, not durable, out of order, or different from the command that another member applied.
    pub fn applied(&mut self, node: usize, index: Index, digest: u64) -> Result<(), Failure> {
        const NAME: &str = "apply-order";
        self.takes_as_committed(self.places[node], index)?;
        let (ghost, model) = (&mut self.ghost, &mut self.models[self.places[node]]);
        let member = model.member;
        holds(ghost.committed.get(index).is_some(), NAME, || {
            format!("{member} applies {index}, not committed")
        })?;
        holds(model.image.log.get(index) == ghost.committed.get(index), NAME, || {
            format!("{member} applies {index} before the committed entry is durable there")
        })?;
        ghost.applied.observe(member, model.applied, index, digest)?;
        model.applied = index;
        Ok(())
    }

    /// A store or a snapshot has given a member the state after this entry. A store may be ahead of a damaged log.
    #[doc(hidden)]
    pub fn has_state(&mut self, node: usize, applied: Index) {
        self.models[self.places[node]].applied = self.ghost.applied.last_through(applied);
    }
}
