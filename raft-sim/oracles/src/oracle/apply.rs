//! "If a server has applied a log entry at a given index to its state machine, no other server will ever apply a different log
//! entry for the same index" (Raft figure 3); "apply in log order"; only committed entries are applied.
//!
//! The log alone determines which committed commands reach the state machine (duplicates of a session and configurations do not).
//! All members therefore apply one common sequence, from its start in each boot.

use raft_core::Index;

use super::{Failure, Oracles, fail, holds};

impl Oracles {
    /// A state machine applied a command. `digest` is a hash of the command.
    ///
    /// # Errors
    /// The command is not committed, not durable, out of order, or different from the command that another member applied.
    pub fn applied(&mut self, node: usize, index: Index, digest: u64) -> Result<(), Failure> {
        const NAME: &str = "apply-order";
        self.takes_as_committed(self.places[node], index)?;
        let (ghost, model) = (&mut self.ghost, &mut self.models[self.places[node]]);
        let (member, last) = (model.member, ghost.last_applied(model));
        holds(index > last, NAME, || format!("{member} applies {index} after {last}"))?;
        holds(ghost.committed.get(index).is_some(), NAME, || {
            format!("{member} applies {index}, not committed")
        })?;
        holds(model.image.log.get(index) == ghost.committed.get(index), NAME, || {
            format!("{member} applies {index} before the committed entry is durable there")
        })?;
        match ghost.applied.get(model.applied) {
            None => ghost.applied.push((index, digest)),
            Some((due, _)) if *due != index => {
                let what = format!("{member} applies {index} after {last}; others applied {due} there");
                return fail(NAME, what);
            }
            Some((_, due)) if *due != digest => {
                let what = format!("{member} applies {digest:016x} at {index}; another applied {due:016x}");
                return fail("state-machine-safety", what);
            }
            Some(_) => {}
        }
        model.applied += 1;
        Ok(())
    }

    /// The digest of a state machine that has applied everything through `applied`.
    ///
    /// # Errors
    /// Another digest was seen at this index.
    pub fn state(&mut self, node: usize, applied: Index, digest: u64) -> Result<(), Failure> {
        // Equal logs give equal states.
        let known = *self.ghost.states.entry(applied).or_insert(digest);
        holds(known == digest, "state-digest", || {
            let member = self.models[self.places[node]].member;
            format!("{member} has state {digest:016x} at {applied}; another had {known:016x}")
        })
    }
}
