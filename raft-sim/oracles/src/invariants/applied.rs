//! "If a server has applied a log entry at a given index to its state machine, no other server will ever apply a different log
//! entry for the same index" (Raft figure 3), and each server applies the entries in the order of the log.
//!
//! Some entries never reach a state machine, such as configurations and the duplicates of a session. The log alone determines
//! which, so all servers skip the same ones.

use std::fmt::Display;

use raft_core::Index;

use super::Violated;

/// The commands that any state machine has applied, in ascending order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AppliedCommands<N>(Vec<Command<N>>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Command<N> {
    index: Index,
    digest: u64,
    /// The server that applied it first, and the index that its state had reached before.
    server: N,
    after: Index,
}

impl<N> Default for AppliedCommands<N> {
    fn default() -> Self {
        AppliedCommands(Vec::new())
    }
}

impl<N: Copy + Display> AppliedCommands<N> {
    /// Records that a server, whose state had reached `after`, applies the command with this hash at `index`.
    ///
    /// # Errors
    /// The command is out of order, or another server has applied other commands.
    pub fn observe(&mut self, server: N, after: Index, index: Index, digest: u64) -> Result<(), Violated<N>> {
        check_apply_order(server, after, index)?;
        let place = self.0.partition_point(|command| command.index <= after);
        let Some(next) = self.0.get(place).filter(|next| next.index <= index || next.after < index) else {
            self.0.insert(place, Command { index, digest, server, after });
            return Ok(());
        };
        let other = next.server;
        let (rule, what) = if next.index < index {
            ("apply-order", format!("{server} leaves entry {} out, which {other} applied", next.index.0))
        } else if next.index > index {
            ("apply-order", format!("{server} applies entry {}, which {other} left out", index.0))
        } else if next.digest != digest {
            (
                "state-machine-safety",
                format!("{server} applies another entry at {} than {other} did before", index.0),
            )
        } else {
            return Ok(());
        };
        Err(Violated { rule, what, other: Some(other) })
    }

    /// The index of the last command in the log through `index`, or zero if there is none.
    pub fn last_through(&self, index: Index) -> Index {
        let through = &self.0[..self.0.partition_point(|command| command.index <= index)];
        through.last().map_or(Index(0), |command| command.index)
    }

    /// The hashes of all commands.
    pub fn digests(&self) -> impl ExactSizeIterator<Item = u64> {
        self.0.iter().map(|command| command.digest)
    }
}

/// The part of [`AppliedCommands::observe`] that needs no other server.
///
/// # Errors
/// The state had already reached `index`.
pub fn check_apply_order<N: Display>(server: N, after: Index, index: Index) -> Result<(), Violated<N>> {
    if index > after {
        return Ok(());
    }
    let what = format!("{server} applies entry {} after entry {}", index.0, after.0);
    Err(Violated { rule: "apply-order", what, other: None })
}
