//! A cluster that is founded anew goes on from the log of one member. What that log lacks was never committed, as far as all later rules
//! are concerned, and the terms after its own are used again.

use raft_core::{Index, LogId, Payload, Restored};

use super::Oracles;
use super::in_force::Appended;
use super::medium::{LogReader, Medium};
use super::member_model::MemberModel;

impl Oracles {
    /// The operator has founded the cluster anew, and a start would find `restored`. All other members are gone for ever. Returns whether the
    /// log before the new epoch is the committed one.
    #[doc(hidden)]
    pub fn begin_epoch(&mut self, node: usize, restored: &Restored, medium: &impl Medium) -> bool {
        self.take_silent_commits(node);
        let (ghost, first) = (&mut self.ghost, restored.last());
        let term_at = |index: Index| {
            restored.term_starts().iter().rfind(|start| start.index <= index).map(|start| start.term)
        };
        let is_kept = |index: &Index| {
            *index < first.index && ghost.committed.get(*index).map(|held| held.term) == term_at(*index)
        };
        let base = restored.base().index;
        let kept = (base.0 + 1..).map(Index).take_while(is_kept).last().unwrap_or(base);
        let is_whole = kept == ghost.committed.end() && kept.next() == first.index;

        ghost.committed.truncate(kept.next());
        let last_term = ghost.committed.last().term;
        ghost.advances.retain(|(through, term)| *through < kept && *term <= last_term);
        ghost.advances.push((kept, last_term));
        ghost.applied.retain(|(index, _)| *index <= kept);
        ghost.states.retain(|index, _| *index <= kept);
        ghost.frozen.retain(|index, _| *index <= kept);
        ghost.terms.retain(|term, _| *term < first.term);
        ghost.entries.retain(|id, _| id.term < first.term);
        ghost.configurations.retain(|id, _| id.term < first.term);
        // The founder may have kept entries that were never synced or sent.
        let mut previous =
            ghost.configurations.keys().copied().filter(|id| id.index <= kept).max().unwrap_or_default();
        for entry in LogReader::whole(medium).unwrap_or_default().configurations {
            if let Payload::Configuration(configuration) = &entry.payload
                && kept < entry.index
                && entry.index < first.index
            {
                let appended = Appended::new(configuration, previous, entry.index.previous());
                ghost.configurations.entry(entry.id()).or_insert(appended);
                previous = entry.id();
            }
        }
        let founded = Appended::new(restored.configuration(), LogId::default(), first.index.previous());
        ghost.committed_by = founded.configuration.clone();
        ghost.configurations.insert(first, founded);

        let model = &mut self.models[self.places[node]];
        *model = MemberModel { remembered: vec![ghost.committed.clone()], ..MemberModel::new(model.member) };
        self.sessions.begin_epoch(kept, first);
        is_whole
    }

    /// An only voter commits without a message, and its state machine may not have shown that before its epoch ends.
    pub(super) fn take_silent_commits(&mut self, node: usize) {
        let place = self.places[node];
        let mut unseen = (self.committed().0 + 1..=self.models[place].image.log.end().0).rev();
        let _ = unseen.any(|index| self.takes_as_committed(place, Index(index)).is_ok());
    }
}
