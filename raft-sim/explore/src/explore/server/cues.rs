//! What the cues do to a server, and which situations its steps reach.

use std::sync::Arc;

use bytes::Bytes;
use raft_core::journal::{Files, SECTOR_BYTES, found_anew, perform};
use raft_core::message::{Envelope, Message, VoteDecision};
use raft_core::replica::StopReason;
use raft_core::{Epoch, Span, Target, WaitsFor};

use super::{Broken, Effects, Fact, HEARTBEAT, INTERVALS, Server, member, recover, refused};
use crate::explore::Cue;
use crate::explore::script::Situation;

/// The first batch of a segment follows the two copies of its header.
const FIRST_BATCH: usize = 2 * SECTOR_BYTES as usize;

impl Server {
    pub(in crate::explore) fn epoch(&self) -> Epoch {
        self.raft.identity().epoch
    }

    /// Returns whether the cue is possible now.
    pub(super) fn take_cue(&mut self, cue: Cue, effects: &mut Effects) -> Result<bool, Broken> {
        let now = self.now;
        match cue {
            Cue::Timer | Cue::Silence if self.is_recalling() => return Ok(false),
            Cue::Impatience if !self.is_recalling() => return Ok(false),
            Cue::Timer => {
                let Some(due) = self.raft.next_tick() else { return Ok(false) };
                self.now = due.max(now);
                self.raft.tick(self.now);
            }
            Cue::LeaderTimeout => {
                self.wait(INTERVALS);
                if self.raft.next_tick().is_some_and(|due| due <= self.now) {
                    return Ok(false);
                }
                self.raft.tick(self.now);
            }
            Cue::Tick => self.raft.tick(now),
            Cue::Wait => self.wait(1),
            Cue::Silence => self.wait(INTERVALS),
            Cue::Impatience => self.wait(2 * INTERVALS),
            Cue::Propose => {
                // A term has one leader, and the same command at another place is another entry.
                let command = Bytes::copy_from_slice(&self.raft.term().0.to_le_bytes());
                let Ok(entry) = self.raft.propose(now, command) else { return Ok(false) };
                effects.facts.push(Fact::Proposed(entry.index));
            }
            // A follower asks its leader, and each copy of that question begins another round. A script does not bound the rounds.
            Cue::Read if self.hosting.script.is_some() && !self.raft.is_leader() => return Ok(false),
            Cue::Read => {
                let Ok(read) = self.raft.read(now) else { return Ok(false) };
                effects.facts.push(Fact::Asked(read));
            }
            Cue::Wake => self.raft.wake(now),
            Cue::Change(one, other) | Cue::Force(one, other) => {
                let voters = Target::of_voters([member(one - 1), member(other - 1)]);
                let target = Target { is_forced: matches!(cue, Cue::Force(..)), ..voters };
                if self.raft.change_membership(now, target).is_err() {
                    effects.reached.push(Situation::ChangeRefused);
                }
            }
            Cue::Replace => {
                return Ok(self.raft.change_membership(now, self.hosting.bounds.target()).is_ok());
            }
            Cue::Snapshot => return self.take_snapshot(),
            Cue::Synced => self.finish_batch(),
            Cue::Restart(kept) => *self = self.restart(self.after_crash(kept))?,
            Cue::Damage(sector) | Cue::Blank(sector) => {
                let damage = |byte: u8| if cue == Cue::Blank(sector) { 0 } else { !byte };
                let Some(files) = self.damaged(sector, damage) else { return Ok(false) };
                *self = self.start_damaged(files)?;
            }
            Cue::Die => self.is_down = true,
            Cue::Copy => self.copy = Some(Arc::new(self.disk.files.clone())),
            Cue::SetBack | Cue::SetBackOnceHeard => {
                let Some(copy) = &self.copy else { return Ok(false) };
                // This start may take a boot number again, so it needs another seed.
                *self = Server::start(Files::clone(copy), &self.hosting, 2)?;
                self.is_set_back = true;
            }
            Cue::LoseLog => {
                let is_first_batch =
                    |(file, offset): (&str, usize)| file.starts_with("segment-") && offset == FIRST_BATCH;
                let sector = self.sectors().find(|sector| self.place_of(*sector).is_some_and(is_first_batch));
                let Some(files) = sector.and_then(|sector| self.damaged(sector, |byte| !byte)) else {
                    return Ok(false);
                };
                *self = self.restart(files)?;
            }
            Cue::LoseState => {
                self.spoil_state();
                self.lacks_state = true;
                return Ok(self.raft.request_snapshot(now).is_ok());
            }
            Cue::Rot => self.spoil_state(),
            Cue::FoundAnew => *self = self.restart(self.founded_anew()?)?,
        }
        Ok(true)
    }

    fn is_recalling(&self) -> bool {
        self.raft.waits_for() == WaitsFor::Recall
    }

    fn wait(&mut self, intervals: u64) {
        let span = Span(intervals * HEARTBEAT.0);
        self.now = self.now.plus(span);
        if self.raft.is_quiet() {
            self.slept += span.0;
        }
    }

    fn founded_anew(&self) -> Result<Files, Broken> {
        let mut files = self.disk.files.clone();
        let (journal, restored) = recover(&mut files)?;
        let founded = found_anew(journal, &restored, 0).map_err(refused)?;
        perform(&mut files, &founded.ops);
        Ok(files)
    }

    /// The core has stopped. That is right only for the faults that a script has.
    #[allow(clippy::wildcard_enum_match_arm, reason = "no other reason is expected")]
    pub(super) fn handle_stop(&mut self, cause: StopReason, effects: &mut Effects) -> Result<(), Broken> {
        let unexpected = || Broken::new("stopped", format!("it stopped: {cause:?}"));
        let script = self.hosting.script.as_ref().ok_or_else(unexpected)?;
        let situation = match cause {
            StopReason::SetBack { .. } if self.is_set_back => Situation::RollbackNoticed,
            StopReason::EpochOver { .. } if self.epoch() == Epoch(0) => Situation::EpochOver,
            StopReason::Damaged if self.lacks_state => Situation::GivesUp,
            _ => return Err(unexpected()),
        };
        effects.reached.push(situation);
        // A server of an old epoch is started again once, as by an operator who has not read why it stopped.
        if !script.restarts || (situation == Situation::EpochOver && self.raft.boot().0 > 1) {
            self.is_down = true;
            return Ok(());
        }
        *self = self.restart(self.disk.files.clone())?;
        self.run(effects)
    }

    /// Notes what it means that this message comes, whatever the core does with it.
    pub(super) fn note_arrival(&self, envelope: &Envelope, effects: &mut Effects) {
        if envelope.epoch > self.epoch() && envelope.to_boot == self.raft.boot() {
            effects.facts.push(Fact::Met);
        }
        if matches!(&envelope.message, Message::VoteAnswer(m) if m.decision == VoteDecision::GrantedUnchecked)
            || matches!(&envelope.message, Message::PreVoteAnswer(m) if m.decision == VoteDecision::GrantedUnchecked)
        {
            effects.reached.push(Situation::UncheckedVote);
        }
    }

    pub(super) fn note_situations(&self, before: &Server, effects: &mut Effects) {
        if self.hosting.script.is_none() {
            return;
        }
        let (raft, earlier, leads) = (&self.raft, &before.raft, self.raft.is_leader());
        let has = |is_wanted: fn(&Fact) -> bool| effects.facts.iter().any(is_wanted);
        let is_elected = has(|fact| matches!(fact, Fact::Elected(_)));
        let commits = leads && has(|fact| matches!(fact, Fact::Committed(..)));
        let is_restored = has(|fact| matches!(fact, Fact::Restored(_)));
        let hands_over = effects.sent.iter().any(|sent| matches!(sent.message, Message::TimeoutNow(_)));
        let has_unchecked_vote = effects.reached.contains(&Situation::UncheckedVote);
        let situations = [
            (Situation::Elected, is_elected),
            (Situation::Commits, commits && self.epoch() == Epoch(0)),
            (Situation::NewEpochCommits, commits && self.epoch() > Epoch(0)),
            (Situation::Repaired, earlier.status().abstaining && !raft.status().abstaining),
            (Situation::ElectedByUncheckedVote, is_elected && has_unchecked_vote),
            (Situation::LeaderFallsQuiet, leads && raft.is_quiet() && !earlier.is_quiet()),
            (Situation::LeaderWakes, leads && !raft.is_quiet() && earlier.is_quiet()),
            (Situation::DamagedLeads, leads && self.lacks_state),
            (Situation::HandsOver, hands_over),
            (Situation::SnapshotInstalled, is_restored && raft.boot() == earlier.boot()),
        ];
        effects.reached.extend(situations.into_iter().filter_map(|(situation, is)| is.then_some(situation)));
    }
}
