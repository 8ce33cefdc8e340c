//! Durable data: checked at each sync while a node runs, as a whole after a recovery, and once more at the end.

use raft_core::journal::RecoveryReport;
use raft_core::{Index, Member, Restored};

use super::durability::{self, Recovered};
use super::ghost::Ghost;
use super::image::{HardRecord, Held, Image, Log, LogChange};
use super::medium::{LogReader, Medium, Whole, may_have_records};
use super::member_model::MemberModel;
use super::paper::Paper;
use super::read_state::Reads;
use super::{
    Failure, Oracles, abstaining, configuration, election_safety, log_matching, monotonic, reads, snapshot,
};

/// A recovery checks one committed entry in this many.
const SURVEY_STRIDE: u64 = 61;

impl Oracles {
    /// A file's sync succeeded.
    ///
    /// # Errors
    /// The newly durable data breaks a promise, or contradicts another log.
    pub fn synced(&mut self, node: usize, file: &str, medium: &impl Medium) -> Result<(), Failure> {
        let place = self.places[node];
        // Recovery rewrites files. The files are read from the beginning when the recovery ends.
        let Some(bytes) = medium.bytes(file).filter(|_| self.models[place].up) else { return Ok(()) };
        let (record, changes) = self.models[place].reader.follow(file, bytes);
        for change in &changes {
            snapshot::durable(&self.models[place], change, medium)?;
        }
        self.log_changed(place, &changes)?;
        record.map_or(Ok(()), |record| self.hard_state_became(place, record))
    }

    /// The directory's sync succeeded: files that were synced before may now have durable names.
    ///
    /// # Errors
    /// The errors of [`Oracles::synced`].
    pub fn directory_synced(&mut self, node: usize, medium: &impl Medium) -> Result<(), Failure> {
        for file in medium.files().into_iter().filter(|file| may_have_records(file)) {
            self.synced(node, file, medium)?;
        }
        Ok(())
    }

    /// A node was killed or lost power. Its durable data stays on its medium.
    pub fn crashed(&mut self, node: usize) {
        let model = &mut self.models[self.places[node]];
        (model.up, model.reads) = (false, Reads::default());
        self.papers[node] = Paper::default();
    }

    /// Records that a node has a new data directory, which belongs to `member`. The promises of the old member stay
    /// with the old member. Call this when the directory is created, or not at all, because a recovery also finds the
    /// new member.
    pub fn replaced(&mut self, node: usize, member: Member) {
        if self.models[self.places[node]].member == member {
            return;
        }
        self.crashed(node);
        let known = self.models.iter().position(|model| model.member == member);
        self.places[node] = known.unwrap_or(self.models.len());
        if known.is_none() {
            self.models.push(MemberModel::new(member));
        }
    }

    /// Rot was injected on a node's medium. The node does not notice it before its next recovery.
    pub fn rotted(&mut self, node: usize) {
        self.models[self.places[node]].rotted = true;
    }

    /// A recovery is complete, and the node runs with `restored`.
    ///
    /// # Errors
    /// The recovery lost a promise, or found data that is not on the medium.
    pub fn recovered(
        &mut self,
        node: usize,
        restored: &Restored,
        report: &RecoveryReport,
        medium: &impl Medium,
    ) -> Result<(), Failure> {
        // A run may go on after a loss that nobody could notice. The rule for rollbacks still has to know what this start has.
        self.check_recovery(node, restored, report, medium).inspect_err(|_| {
            let image = &mut self.models[self.places[node]].image;
            let sequence = image.hard.map_or(0, |hard| hard.sequence);
            image.hard = Some(HardRecord { sequence, boot: restored.boot(), state: restored.hard_state() });
            image.log = Log::ending_with(restored.last());
        })
    }

    fn check_recovery(
        &mut self,
        node: usize,
        restored: &Restored,
        report: &RecoveryReport,
        medium: &impl Medium,
    ) -> Result<(), Failure> {
        let model = &self.models[self.places[node]];
        let whole = match LogReader::whole(medium) {
            Ok(whole) => whole,
            // This recovery did not read the rotten part. The image is then the recovered state.
            Err(_) if model.rotted => Whole::default(),
            Err(error) => return durability::unreadable(model, &error),
        };
        let member = restored.identity().member;
        self.replaced(node, member);
        for entry in &whole.configurations {
            configuration::seen(&mut self.ghost, &self.models[self.places[node]], entry)?;
        }
        let medium = snapshot::complete(&self.ghost, member, whole.base, whole.entries)?;
        let found = Recovered {
            member,
            boot: restored.boot(),
            state: restored.hard_state(),
            base: restored.base(),
            log: snapshot::log_of(&self.ghost, member, restored, &medium)?,
            last: restored.last(),
            snapshot: restored.snapshot().cloned(),
        };
        let image = Image { hard: whole.hard, log: medium, snapshot: whole.snapshot, ..Image::default() };
        abstaining::recovered(&found, report)?;
        self.recovered_as(node, found, image)?;
        let model = &mut self.models[self.places[node]];
        // If damage destroyed the snapshots, their serial numbers begin anew.
        (model.reader, model.snapshot_serial) = (whole.reader, 0);
        Ok(())
    }

    /// Checks the durable data of a node at the end of a run.
    ///
    /// # Errors
    /// Its medium lacks something that the node has reported as durable.
    pub fn finish_node(&self, node: usize, medium: &impl Medium) -> Result<(), Failure> {
        let model = &self.models[self.places[node]];
        if !model.up || model.rotted {
            return Ok(());
        }
        match LogReader::whole(medium) {
            Ok(Whole { hard, base, entries, snapshot, .. }) => {
                let log = snapshot::complete(&self.ghost, model.member, base, entries)?;
                durability::finished(model, &Image { hard, log, snapshot, ..Image::default() })
            }
            Err(error) => durability::unreadable(model, &error),
        }
    }

    /// Checks the whole committed log. Call it rarely, and at the end.
    ///
    /// # Errors
    /// A quorum no longer holds a committed entry.
    pub fn survey(&self) -> Result<(), Failure> {
        durability::survey(&self.ghost, &self.models, 1)
    }

    /// A recovery ends with `found`, and `medium` is the content of the files.
    pub(super) fn recovered_as(
        &mut self,
        node: usize,
        found: Recovered,
        medium: Image,
    ) -> Result<(), Failure> {
        self.replaced(node, found.member);
        let place = self.places[node];
        let (ghost, model) = (&mut self.ghost, &mut self.models[place]);
        monotonic::booted(model, found.boot)?;
        durability::recovered(model, &found, &medium)?;
        snapshot::recovered(ghost, model, &found, &medium)?;
        for (id, held, previous) in found.log.ids() {
            log_matching::seen(ghost, model.member, id, held, previous)?;
        }
        // After rot, the medium may still have damage that this recovery did not read.
        let rotted = std::mem::replace(&mut model.rotted, false);
        let hard = medium.hard.filter(|_| !rotted || medium.log == found.log);
        let before = std::mem::replace(&mut model.image.log, found.log);
        model.rotted = rotted && hard.is_none();
        let sequence = model.image.hard.map_or(0, |hard| hard.sequence);
        let hard = hard.unwrap_or(HardRecord { sequence, boot: found.boot, state: found.state });
        model.image.note_vote(&hard.state);
        if let Some(old) = model.image.hard.filter(|_| !rotted) {
            replaced(ghost, model, &old, &hard)?;
        }
        model.image.hard = Some(hard);
        model.image.snapshot = found.snapshot;
        model.acknowledged.index = if rotted {
            durability::damaged(ghost, model, &before)?
        } else {
            durability::changed(ghost, model, &before)?
        };
        if rotted && before.first_lost_in(&model.image.log).is_some() {
            model.remembered.push(before);
        }
        let log = &model.image.log;
        model.remembered.retain(|old| old.first_lost_in(log).is_some());
        model.up = true;
        model.boot = found.boot;
        model.longest = model.image.log.end();
        model.votes_heard.clear();
        model.vote_at_boot = found.state.vote.map(|vote| (found.state.term, vote));
        model.applied = Index(0);
        durability::survey(&self.ghost, &self.models, SURVEY_STRIDE)
    }

    /// A record of hard state is durable. An older record has nothing new.
    pub(super) fn hard_state_became(&mut self, place: usize, new: HardRecord) -> Result<(), Failure> {
        let (ghost, model) = (&mut self.ghost, &mut self.models[place]);
        if let Some(old) = model.image.hard {
            if new.sequence <= old.sequence {
                return Ok(());
            }
            replaced(ghost, model, &old, &new)?;
        }
        model.image.note_vote(&new.state);
        model.image.hard = Some(new);
        Ok(())
    }

    /// Records of the log are durable.
    pub(super) fn log_changed(&mut self, place: usize, changes: &[LogChange]) -> Result<(), Failure> {
        let (ghost, model) = (&mut self.ghost, &mut self.models[place]);
        for change in changes {
            // What is durable only now was no reason to append a configuration.
            if let LogChange::Append(entry) = change {
                configuration::seen(ghost, model, entry)?;
                self.sessions.seen(entry);
            }
        }
        let bound = model.acknowledged.index.max(ghost.committed.end());
        let mut before: Option<Log> = None;
        for change in changes {
            match change {
                LogChange::Truncate(from) => {
                    if *from <= bound && before.is_none() {
                        before = Some(model.image.log.clone());
                    }
                    model.image.log.truncate(*from);
                }
                LogChange::Append(entry) => {
                    let held = Held::of(entry);
                    log_matching::seen(ghost, model.member, entry.id(), held, model.image.log.last())?;
                    model.image.log.push(held);
                }
                LogChange::Install(file, meta) => {
                    model.snapshot_serial = *file;
                    let log = snapshot::covered(ghost, model.member, meta.last)?;
                    configuration::in_snapshot(ghost, model.member, meta)?;
                    let old = std::mem::replace(&mut model.image.log, log);
                    before.get_or_insert(old);
                    model.image.snapshot = Some(meta.clone());
                }
                LogChange::Discard(file, discard) => {
                    model.snapshot_serial = *file;
                    snapshot::named(ghost, model.member, discard.snapshot.last)?;
                    configuration::in_snapshot(ghost, model.member, &discard.snapshot)?;
                    model.image.snapshot = Some(discard.snapshot.clone());
                }
            }
        }
        model.longest = model.longest.max(model.image.log.end());
        if let Some(before) = before {
            model.acknowledged.index = durability::changed(ghost, model, &before)?;
        }
        reads::log_grew(ghost, model);
        Ok(())
    }
}

/// One durable hard state follows another.
fn replaced(ghost: &Ghost, model: &MemberModel, old: &HardRecord, new: &HardRecord) -> Result<(), Failure> {
    monotonic::replaced(model, old, new)?;
    election_safety::replaced(model.member, &old.state, &new.state)?;
    abstaining::replaced(ghost, model, &old.state, &new.state)
}
