//! Processes start, recover, run and end.

use raft_core::journal::{OnDamage, Recovery, RecoveryReport};
use raft_core::replica::DetachError;
use raft_core::wire::{Decoder, Encoder};
use raft_core::{Configuration, Incarnation, Index, Member, RestoreError};
use raft_sim_oracles::failure::{Breach, blame};
use raft_sim_oracles::sorted::Map;

use super::{Cue, Hooks, Host};
use crate::acts;
use crate::cluster::node::{Job, Process, Running, initialised};
use crate::counts::{Effect, Tally};
use crate::disk::VirtualDisk;
use crate::disk_ops::{SNAPSHOTS, Unreadable};
use crate::env::{Crash, Event};
use crate::erased::Remembered;
use crate::exemptions::Exemption;
use crate::machine::timer::Timer;
use crate::marks::{Mark, Situation};
use crate::rules::fact::Fact;
use crate::rules::replica::errors;
use crate::trace::What;

/// The incarnations of a node differ by this much.
const NEXT: u64 = 0x100;

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// Ends a node's process, if there is one, and plans its next start.
    pub(in crate::replicas) fn crash(&mut self, node: usize, crash: Crash) -> Result<(), Breach> {
        let (power, down) = self.env.draw_crash(node, crash);
        match &self.cluster.nodes[node].process {
            Process::Down if !power => return Ok(()),
            Process::Down => self.env.counts.add(Effect::PowerLossAfterKill),
            Process::Recovering(_) => self.env.counts.add(Effect::CrashInRecovery),
            Process::Running(_) => {}
        }
        let is_leader = self.cluster.nodes[node].running().is_some_and(|running| running.leads);
        self.interrupt_op(node);
        self.interrupt_writing(node);
        self.interrupt_receiving(node);
        self.close_store(node, power);
        if power {
            self.cue(Cue::PowerFails { node })?;
        }
        self.env.end_process(node, power, down);
        self.cluster.nodes[node].process = Process::Down;
        self.cluster.nodes[node].rotten.clear();
        self.cluster.oracles.crashed(node);
        if is_leader {
            self.watch.marks.see(Mark::LeaderCrashedInChange, self.cluster.changes.waits_for(1 << node));
        }
        self.cluster.changes.crashed(node);
        self.watch.crashed(node);
        Ok(())
    }

    /// A node that was kept down starts.
    pub(in crate::replicas) fn bring_up(&mut self, node: usize) {
        self.env.machines[node].condition.abandoned = false;
        let generation = self.env.machines[node].generation;
        self.env.plan(self.env.now + 1, Event::Start { node: node as u8, generation });
    }

    /// The timer of an empty state, if the state keeps the time.
    pub(super) fn timer(&self) -> Option<Timer> {
        self.env.deployment.wakes_after.map(Timer::new)
    }

    /// Tells a new state what no snapshot has.
    pub(super) fn prepare_state(&mut self, node: usize) {
        if let Some(running) = self.cluster.nodes[node].running_mut() {
            running.replica.observations_mut().digest_every(self.env.setup.scale);
            running.replica.observations_mut().fill(self.overrides.ballast.clone());
        }
    }

    /// A process starts and reads its disk.
    pub(in crate::replicas) fn start(&mut self, node: usize) -> Result<(), Breach> {
        if self.env.machines[node].condition.abandoned || !self.cluster.nodes[node].is_down() {
            return Ok(());
        }
        if self.cluster.nodes[node].started {
            self.env.counts.add(Effect::Restarts);
            self.env.network.note_restart(node);
        }
        self.cluster.nodes[node].started = true;
        self.note_shortened(node);
        let reads = self.env.reads_left(node);
        let files =
            Unreadable::after(&self.env.machines[node].disk, reads).with_room(self.env.free_bytes(node));
        let config = self.env.setup.settings.journal();
        let recovery = match Recovery::start(config.clone(), &files, OnDamage::Refuse) {
            Ok(recovery) => recovery,
            Err(RestoreError::Damaged { .. }) if self.cluster.nodes[node].damaged => {
                self.env.counts.add(Effect::RotNoticed);
                match Recovery::start(config, &self.env.machines[node].disk, OnDamage::Abstain) {
                    // The rest of its log ends when it was alone. The operator does what the error says, and gives it a new disk.
                    Err(RestoreError::SoleVoterDamaged { .. })
                        if self.env.has_changes || self.env.setup.voters == 1 =>
                    {
                        self.replace_disk(node);
                        self.note_quorum();
                        return self.start(node);
                    }
                    again => again.map_err(|error| errors::refused(node, &error))?,
                }
            }
            // The process ends, and its supervisor starts it again.
            Err(RestoreError::Unreadable { .. }) if files.has_failed() => {
                self.env.counts.add(Effect::ReadErrorsAtStart);
                self.env.trace(Some(node), "unreadable", String::new);
                let down = self.env.draw_down(node);
                let generation = self.env.machines[node].generation;
                self.env.plan(self.env.now + down, Event::Start { node: node as u8, generation });
                return Ok(());
            }
            Err(error) => return Err(errors::refused(node, &error)),
        };
        self.count_report(node, recovery.report());
        let ops = recovery.ops().to_vec();
        let RecoveryReport { torn, damaged_at, .. } = recovery.report();
        self.env.record(Some(node), || {
            let damaged = damaged_at.as_ref().map(|(file, offset)| format!("{file} at byte {offset}"));
            What::Started { torn: *torn, damaged }
        });
        self.cluster.nodes[node].process = Process::Recovering(Box::new(recovery));
        self.cluster.nodes[node].job = Some(Job { ops, next: 0 });
        self.begin_op(node)?;
        self.drain(node)
    }

    fn count_report(&mut self, node: usize, report: &RecoveryReport) {
        self.env.counts.add_many(Effect::TornRead, report.torn);
        self.env.counts.add_many(Effect::Rewritten, report.rewritten);
        self.env.counts.add_many(Effect::HardStateCopyRead, report.hard_state_copies_damaged);
        self.env.counts.add_many(Effect::Orphans, report.orphans);
        let on_snapshot = report.damaged_at.as_ref().is_some_and(|(file, _)| file.starts_with(SNAPSHOTS));
        self.env.counts.add_many(Effect::SnapshotsDamaged, u64::from(on_snapshot));
        if report.damaged_at.is_some() {
            self.env.counts.add(Effect::AbstentionsEntered);
        } else if self.cluster.nodes[node].damaged && report.hard_state_copies_damaged > 0 {
            self.env.counts.add(Effect::RotNoticed);
        }
    }

    /// All operations of a recovery are done: the process runs.
    pub(super) fn recovered(&mut self, node: usize) -> Result<(), Breach> {
        let process = std::mem::replace(&mut self.cluster.nodes[node].process, Process::Down);
        let Process::Recovering(recovery) = process else { return Ok(()) };
        let report = recovery.report().clone();
        let resumed = recovery.resumed().map(|(file, _)| file.to_owned());
        self.env.counts.tally_many(Tally::Resumed, resumed.is_some().into());
        let (journal, restored) = recovery.finish();
        // A crash may come between the mark of a node that noticed a rollback and its stop.
        if restored.hard_state().abstaining && self.cluster.nodes[node].repeats_boots {
            self.cluster.nodes[node].damaged = true;
            self.note_quorum();
        }
        self.check(Fact::Recovers { node, restored: &restored })?;
        self.env.record(Some(node), || What::Recovered {
            boot: restored.boot().0,
            term: restored.hard_state().term.0,
            last: restored.last().index.0,
        });
        self.cluster
            .oracles
            .recovered(node, &restored, &report, &self.env.machines[node].disk)
            .map_err(blame(node, || acts::recovered(&restored)))
            .or_else(|breach| self.tolerate(breach))?;
        self.env.fingerprint.add(restored.boot().0);
        self.env.struck = self.env.struck.max(self.env.now);
        if std::mem::take(&mut self.cluster.nodes[node].was_full) {
            self.env.counts.add(Effect::RoomAgain);
        }
        self.note(Fact::Recovered { node, restored: &restored });
        self.watch.started(node);
        self.cluster.nodes[node].rot_unread = false;
        if restored.hard_state().abstaining {
            self.cluster.nodes[node].abstained = true;
            self.watch.overlaps.begin(Situation::Abstention, node);
            // A crash may come before a node that was set back could stop.
            let was_set_back = self.rollbacks.end(node);
            self.env.counts.add_many(Effect::SetBacksNoticed, was_set_back.into());
        }
        let now = self.scene().reading(node);
        let config = self.config(node);
        self.env.counts.tally_many(Tally::VariedStarts, (self.env.deployment.varied >> node & 1).into());
        self.cluster.nodes[node].election_timeout = config.raft.election_timeout.0;
        self.note_old_start(node, &restored);
        let started_from = restored.snapshot().map_or(Index(0), |snapshot| snapshot.last.index);
        let of_core = config.raft.clone();
        // Each start has a seed of its own: two of them may have the same boot number.
        let seed = self.env.setup.seed ^ u64::from(self.env.machines[node].generation) << 32;
        let (is_whole, home) =
            (restored.snapshot().is_some_and(|snapshot| snapshot.length > 0), self.home(node));
        let replica = match self.program.start(config, (journal, restored), now, seed, home, self.timer()) {
            Err(error @ DetachError::Misfit(_)) => {
                self.note_refused_store(node, &error)?;
                self.start_again(node);
                return Ok(());
            }
            Err(DetachError::Restore(RestoreError::OldVersion { .. })) if self.is_too_old(node)? => {
                self.close_store(node, false);
                self.start_again(node);
                return Ok(());
            }
            Err(error @ DetachError::Restore(RestoreError::Config(_)))
                if self.env.deployment.may_overfill(self.cluster.nodes.len() as u64) =>
            {
                self.excuse_all(Exemption::RefusedFounding);
                return Err(errors::refused(node, &error));
            }
            replica => replica.map_err(|error| errors::refused(node, &error))?,
        };
        let wire = self.env.setup.settings.wire();
        let mut encoder = Encoder::new(wire.clone());
        encoder.expect_loss(self.env.deployment.loss_percent).expect("the deployment is valid");
        self.cluster.nodes[node].process = Process::Running(Box::new(Running {
            linked: self.new_links(node, replica.raft()),
            replica: Remembered::new(replica),
            encoder,
            decoder: Decoder::new(wire),
            tick_at: None,
            is_set_back: false,
            tickets: Map::new(),
            leads: false,
            announced: None,
            is_quiet: false,
            seal_from: None,
            campaigns_since: None,
            reserve_from: None,
            writing: None,
            receiving: None,
            incoming: resumed.into_iter().collect(),
            reads: Map::new(),
            last_read: 0,
            copied: (0, Index(0)),
            started_from,
            put_off: None,
            lost_time: false,
            work: None,
            is_work_slow: false,
            shown: Index(0),
            scrubbing: None,
            has_found_damage: false,
        }));
        self.begin_scrubbing(node);
        self.note(Fact::Started { node, config: &of_core });
        self.cue(Cue::Started { node })?;
        self.prepare_state(node);
        self.note_restored(node);
        self.tell_room(node);
        self.note_opened(node, (started_from, is_whole))
    }

    /// The process of a node ended before it could run.
    fn start_again(&mut self, node: usize) {
        self.cluster.oracles.crashed(node);
        self.watch.crashed(node);
        self.env.machines[node].generation += 1;
        let (down, generation) = (self.env.draw_down(node), self.env.machines[node].generation);
        self.env.plan(self.env.now + down, Event::Start { node: node as u8, generation });
    }

    /// A node whose process is down gets an empty disk, and is a new member.
    pub(in crate::replicas) fn replace_disk(&mut self, node: usize) {
        let Member { id, incarnation } = self.cluster.members[node];
        let member = Member { id, incarnation: Incarnation(incarnation.0 + NEXT) };
        self.env.trace(Some(node), "wipe", || format!("is {member} now"));
        self.env.counts.add(Effect::Wiped);
        self.cluster.members[node] = member;
        self.cluster.roll.forget(node);
        self.note(Fact::Replaced { node });
        self.cluster.oracles.replaced(node, member);
        self.watch.overlaps.cancel(Situation::Abstention, node);
        self.watch.overlaps.cancel(Situation::Rollback, node);
        self.watch.overlaps.cancel(Situation::SetBack, node);
        self.watch.overlaps.begin(Situation::Renewal, node);
        let (epoch, one) =
            (self.cluster.epochs[self.cluster.epochs.len() - 1], &mut self.cluster.nodes[node]);
        self.env.machines[node].disk = initialised(&self.env.setup, epoch, member, &Configuration::default());
        one.forget_damage();
        (one.store, one.has_lost_store, one.has_lost_log, one.lacks_state) = Default::default();
        self.rollbacks.forget(node);
    }

    pub(in crate::replicas) fn recovery_of(
        &self,
        disk: &VirtualDisk,
        node: usize,
    ) -> Result<Recovery, Breach> {
        let config = self.env.setup.settings.journal();
        Recovery::start(config, disk, OnDamage::Refuse).map_err(|error| errors::refused_intact(node, &error))
    }
}
