//! What a start must find on a disk, or on a copy of it.

use raft_core::{Heard, LogId, Member, Raft, RestoreError, Restored};

use super::{Record, Rules, Verdict, broken};

impl Rules {
    /// A node has made a promise, and a start after a power loss would find this.
    pub(in crate::walk) fn check_disk(
        &self,
        node: usize,
        found: &Result<Restored, RestoreError>,
        ends_repair: bool,
    ) -> Verdict {
        let Record { sent, losses, has_unread_rot, .. } = &self.records[node];
        let found = match found {
            Ok(found) => found,
            Err(_) if *has_unread_rot => return Ok(()),
            Err(error) => {
                let what = format!("would not start after a power loss: {error}");
                return broken("recovery-refused", node, &what);
            }
        };
        if ends_repair && found.hard_state().abstaining {
            return broken("abstaining", node, "says that it is repaired, and its disk does not");
        }
        if !losses.is_empty() {
            return Ok(());
        }
        let stored = found.hard_state();
        if stored.term < sent.term
            || sent.vote.is_some_and(|(term, vote)| term == stored.term && stored.vote != Some(vote))
        {
            return broken("vote-durable", node, "promises a term or a vote that its disk lacks");
        }
        if sent.entry.term == stored.term && found.last() < sent.entry {
            let what = format!("acknowledges {}, which its disk lacks", sent.entry);
            return broken("ack-durable", node, &what);
        }
        Ok(())
    }

    /// A batch is done. Returns whether the disk may hold entries that a leader has replaced.
    pub(in crate::walk) fn synced(&mut self, node: usize) -> bool {
        let process = &mut self.records[node].process;
        process.stalls_since = None;
        process.drills.checked_sub(1).map(|left| process.drills = left).is_some()
    }

    /// Damage may bring replaced entries back. A start must not take those for committed.
    pub(in crate::walk) fn check_damaged(&self, node: usize, found: &Restored, harm: &str) -> Verdict {
        let index = found.knowledge().commit.min(found.last().index);
        let start =
            found.term_starts().iter().rfind(|start| start.index <= index && found.base().index < index);
        // Until its old segments are removed, the first member of a new cluster also has the log of the lost one.
        if index < self.base || start.is_none_or(|start| self.is_committed(LogId { index, ..*start })) {
            return Ok(());
        }
        broken("commit-quorum", node, &format!("takes a replaced {index} for committed, if it {harm}"))
    }

    /// A disk without work has what its process has.
    pub(in crate::walk) fn check_at_rest(&mut self, node: usize, found: &Restored, raft: &Raft) -> Verdict {
        let (stored, has) = (found.hard_state(), raft.status());
        let has_hard_state =
            (stored.term, stored.vote, stored.abstaining) == (has.term, has.vote, has.abstaining);
        let has_end = found.last() == has.last
            && found.entries().iter().rev().zip(raft.entries(has.last.index)).all(|(a, b)| a == b);
        let covered = found.snapshot().map(|it| it.last).unwrap_or_default();
        let parts = [
            (has_hard_state, "another hard state"),
            (has_end, "another end of the log"),
            (covered == raft.snapshot_last(), "another snapshot"),
            (found.configuration() == raft.configuration(), "other members"),
        ];
        match parts.iter().find(|(is_same, _)| !is_same && !self.records[node].has_unread_rot) {
            Some((_, other)) => {
                broken("stored-log", node, &format!("has written all, and would start with {other}"))
            }
            None => self.check_knowledge(node, found),
        }
    }

    /// A start keeps so many bytes of a snapshot, of which earlier jobs had stored at least `due`.
    pub(in crate::walk) fn check_resumed(
        &self,
        node: usize,
        found: &Restored,
        kept: u64,
        due: u64,
    ) -> Verdict {
        let is_overtaken = found.snapshot().map(|it| it.last.index) > self.records[node].process.offered;
        if kept >= due || is_overtaken || self.records[node].has_unread_rot {
            return Ok(());
        }
        broken("waste", node, &format!("has stored {due} bytes of a snapshot, and would go on after {kept}"))
    }

    /// A whole disk never knows less of the commit index, or of the promises of a member, than it once knew.
    pub(in crate::walk) fn check_knowledge(&mut self, node: usize, found: &Restored) -> Verdict {
        let (record, mut has) = (&mut self.records[node], found.knowledge().clone());
        // A batch may tell of a commit whose entry is in the next one.
        has.commit = has.commit.min(found.last().index);
        let Some(had) = std::mem::replace(&mut record.known, record.losses.is_empty().then(|| has.clone()))
        else {
            return Ok(());
        };
        // A server that was no member for a time may be forgotten.
        let is_older = |(member, had): &(Member, Heard)| {
            self.configurations.len() == 1
                && self.proposed.is_empty()
                && self.members().names(*member)
                && !has.heard.iter().any(|(of, has)| {
                    of == member
                        && has.boot >= had.boot
                        && (has.term, has.acknowledged) >= (had.term, had.acknowledged)
                })
        };
        if has.commit < had.commit || had.heard.iter().any(is_older) {
            let what = "would start without a commit index or a promise that its disk has had";
            return broken("set-back", node, what);
        }
        Ok(())
    }
}
