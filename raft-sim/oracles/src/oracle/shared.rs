//! A member whose log is a part of one that many groups share. The caller reads the medium; the rules are those of `syncs.rs`.

use raft_core::message::{Envelope, Message};
use raft_core::shared::SharedStart;
use raft_core::snapshot::{Discard, SnapshotMeta};
use raft_core::{Boot, Configuration, Entry, HardState, Index, LogId, Term};

use super::durability::Recovered;
use super::image::{HardRecord, Held, Image, LogChange, last_covered};
use super::{Failure, Oracles, configuration, fail, snapshot};

/// What a medium has of one member.
pub struct OnMedium<'a> {
    pub boot: Boot,
    pub state: HardState,
    pub snapshot: Option<&'a SnapshotMeta>,
    pub base: LogId,
    pub last: LogId,
    /// Finds an entry, and names the one before it.
    pub entry: &'a dyn Fn(LogId) -> Option<(Entry, LogId)>,
}

impl OnMedium<'_> {
    /// The last entry that `is_known`, or else the base; and the entries after it.
    fn after(&self, is_known: &dyn Fn(LogId) -> bool) -> Result<(LogId, Vec<Entry>), Failure> {
        let (mut at, mut entries) = (self.last, Vec::new());
        while at != self.base && !is_known(at) {
            let Some((entry, previous)) = (self.entry)(at) else {
                let what =
                    format!("a log leads from {} to {}, and its medium lacks {at}", self.base, self.last);
                return fail("committed-never-lost", what);
            };
            entries.push(entry);
            at = previous;
        }
        entries.reverse();
        Ok((at, entries))
    }
}

impl Oracles {
    /// Records that a batch of the shared log has changed the durable state of a running member.
    pub fn shared_synced(&mut self, node: usize, medium: &OnMedium<'_>) -> Result<(), Failure> {
        let place = self.places[node];
        let image = &self.models[place].image;
        let holds = |id: LogId| image.log.get(id.index).map_or(Term(0), |held| held.term) == id.term;
        let (kept, entries) = medium.after(&holds)?;
        let snapshot = medium.snapshot.filter(|new| image.snapshot.as_ref() != Some(new)).cloned();
        let covered = last_covered(&snapshot).index;
        let mut changes = Vec::from_iter(snapshot.map(|snapshot| match holds(kept) {
            true => LogChange::Discard(0, Discard { snapshot, through: medium.base }),
            false => LogChange::Install(0, snapshot),
        }));
        changes.extend((kept.index < image.log.end()).then_some(LogChange::Truncate(kept.index.next())));
        changes.extend(entries.into_iter().map(LogChange::Append));
        self.takes_as_committed(place, covered)?;
        self.log_changed(place, &changes)?;
        self.hard_state_became(place, self.next_record(place, medium))
    }

    /// Records that a replica starts. `is_hit` means that damage may have destroyed some of its data.
    pub fn shared_started(
        &mut self,
        node: usize,
        start: &SharedStart,
        medium: &OnMedium<'_>,
        is_hit: bool,
    ) -> Result<(), Failure> {
        let (place, member) = (self.places[node], start.identity.member);
        let snapshot = start.snapshot.as_ref().map(|(_, snapshot)| snapshot.clone());
        self.takes_as_committed(place, last_covered(&snapshot).index)?;
        let (base, entries) = medium.after(&|_| false)?;
        for entry in &entries {
            configuration::seen(&mut self.ghost, &self.models[place], entry)?;
        }
        let on_medium =
            snapshot::complete(&self.ghost, member, base, entries.iter().map(Held::of).collect())?;
        let mut log = snapshot::covered(&self.ghost, member, start.base)?;
        for index in (start.base.index.0 + 1..=start.last.index.0).map(Index) {
            let first = start.term_starts.iter().rfind(|first| first.index <= index);
            let term = first.map_or(Term(0), |first| first.term);
            log.push(Held { term, digest: on_medium.get(index).map_or(0, |held| held.digest) });
        }
        let SharedStart { boot, hard_state: state, base, last, .. } = *start;
        let hard = Some(self.next_record(place, medium));
        let image = Image { hard, log: on_medium, snapshot: medium.snapshot.cloned(), ..Image::default() };
        self.models[place].rotted = is_hit;
        self.recovered_as(node, Recovered { member, boot, state, base, log, last, snapshot }, image)
    }

    /// Like `delivered`, for a shared log. After a rollback, the oracles forget the votes that no node has received,
    /// but here such a vote may still be in flight.
    pub fn shared_delivered(&mut self, node: usize, envelope: &Envelope) {
        if let Message::VoteAnswer(answer) = &envelope.message
            && answer.decision.is_granted()
        {
            // A vote that contradicts a later one is what the rollback excuses.
            let _ = self.ghost.votes.observe(envelope.from, answer.term, envelope.to);
        }
        self.delivered(node, envelope);
    }

    /// The last configuration that is known to be committed, and then all that may still be.
    pub fn live_configurations(&self) -> impl Iterator<Item = &Configuration> {
        let last = self.ghost.committed.last();
        let first = self.ghost.latest_in(&self.ghost.committed, last);
        let later = self.ghost.configurations.range(first..);
        later
            .filter(move |(id, _)| **id == first || (id.index > last.index && id.term >= last.term))
            .map(|(_, appended)| &*appended.configuration)
    }

    /// Records that a member considers an entry committed, even if it has not told any other node.
    pub fn claims_commit(&mut self, node: usize, index: Index) -> Result<(), Failure> {
        self.takes_as_committed(self.places[node], index)
    }

    /// The first committed entry that a node's durable history lacks. That history includes the entries that its snapshot covers.
    #[must_use]
    pub fn first_committed_lost(&self, node: usize) -> Option<Index> {
        self.ghost.committed.first_lost_in(&self.models[self.places[node]].image.log)
    }

    fn next_record(&self, place: usize, medium: &OnMedium<'_>) -> HardRecord {
        let sequence = self.models[place].image.hard.map_or(0, |hard| hard.sequence + 1);
        HardRecord { sequence, boot: medium.boot, state: medium.state }
    }
}
