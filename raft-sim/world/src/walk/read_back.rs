//! What a replica tells a feed: the entries that each work has applied, and the commands that its log has.

use raft_core::journal::Directory;
use raft_core::replica::command::{ReplicaCommand, split_stamp};
use raft_core::replica::erased::{Erased, decode_command};
use raft_core::replica::{Plain, Worked, replay_directory};
use raft_core::{Entry, Index, Loaded, Payload};

use super::host::{Cluster, Machine};
use super::ledger::Ledger;
use super::rules::{Verdict, broken};

/// So many of the last entries are read.
const ENTRIES: u64 = 16;
/// One check in this many also replays the whole directory.
const REPLAY_ODDS: u64 = 8;

/// A work has brought a state from one index to another, with so many commands.
pub(super) fn check_work(
    node: usize,
    worked: &Worked<Erased>,
    [from, to]: [Index; 2],
    commands: usize,
) -> Verdict {
    let is_true = match worked.restored() {
        Some(last) => last == to,
        None => {
            worked.entries().map(|(index, _)| index.0).eq(from.0 + 1..=to.0)
                && worked.entries().filter(|(_, is_skipped)| !is_skipped).count() >= commands
        }
    };
    if is_true {
        return Ok(());
    }
    let what = format!("reports other entries than it has applied, from {from} to {to}");
    broken("stored-log", node, &what)
}

impl Cluster<'_> {
    /// The applied end of a log on its disk has the commands as clients have asked for them.
    pub(super) fn read_back(&self, node: usize) -> Verdict {
        let Machine { process: Some(process), disk, .. } = &self.nodes[node] else { return Ok(()) };
        let (replica, through) = (process.node.replica(), process.node.replica().applied());
        // The limit is that of the leader that has opened the last session.
        if !self.settings.is_mixed && process.applier.session_count() > self.settings.replica.sessions_max {
            return broken("session-table", node, "has more sessions than its limit");
        }
        let (start, covered) = (replica.raft().status().log_start, replica.raft().snapshot_last().index);
        let from = start.max(Index(through.0.saturating_sub(ENTRIES)));
        if from > through || !self.rules.is_whole() {
            return Ok(());
        }
        let is_replayed = self.settings.store.is_none() && self.world.log.inputs.is_multiple_of(REPLAY_ODDS);
        if is_replayed
            && self.rules.is_committed(replica.raft().status().last)
            && let Some((due, _)) = self.rules.requests.state_at(replica.raft().status().last.index)
            && replay_directory(disk, Plain(self.settings.ledger.clone()), &self.settings.replica)
                .is_ok_and(|replayed| replayed.state.0.balance() != due)
        {
            return broken("stored-log", node, "has a directory that replays to another state");
        }
        let read = replica
            .read_back(from, through, u64::MAX)
            .run(&mut |file, offset, bytes| Directory::read(disk, file, offset, bytes));
        // After a start from a store, the core knows only the number of the earlier entries.
        if let (None, Loaded::Entries(entries)) = (&self.settings.store, read.loaded())
            && entries.iter().filter(|it| it.index > covered).map(Entry::size).sum::<u64>()
                > replica.raft().applied_since_snapshot()
        {
            return broken("snapshot-due", node, "counts too few bytes since its last snapshot");
        }
        if let Loaded::Entries(entries) = read.loaded()
            && entries.iter().map(|entry| entry.index.0).eq(from.0..=through.0)
            && entries.iter().all(|entry| self.was_asked(entry))
        {
            return Ok(());
        }
        broken("stored-log", node, &format!("reads other entries from {from} on than clients have asked for"))
    }

    fn was_asked(&self, entry: &Entry) -> bool {
        let Payload::Command(bytes) = &entry.payload else { return true };
        let Ok((_, command)) = split_stamp(bytes) else { return false };
        match ReplicaCommand::decode(command) {
            Ok(ReplicaCommand::Command { session, body, .. }) => decode_command::<Plain<Ledger>>(body)
                .is_ok_and(|command| self.rules.requests.has_attempt(command.attempt, session)),
            Ok(ReplicaCommand::Open { .. } | ReplicaCommand::Close { .. }) => true,
            // An entry may have only a stamp.
            Err(_) => command.is_empty(),
        }
    }
}
