//! Processes start, recover, run and end.

use std::collections::{BTreeMap, BTreeSet};

use raft_core::journal::{OnDamage, Recovery, RecoveryReport};
use raft_core::replica::Replica;
use raft_core::wire::{Decoder, Encoder};
use raft_core::{Index, RestoreError};

use super::office::Batches;
use super::promises::Recall;
use super::rounds::Rounds;
use super::stalls::Writes;
use super::{Event, World};
use crate::counts::{Effect, Tally};
use crate::disk::Loss;
use crate::disk_ops::{SNAPSHOTS, Unreadable};
use crate::exemptions::Exemption;
use crate::failure::{Failure, FailureKind};
use crate::machine::{Machine, Observed};
use crate::marks::{Mark, Situation};
use crate::node::{Job, Node, Process, Running};
use crate::trace::What;
use crate::workload::Workload;

/// How a process ends. It stays down for `down`, or for a time that is drawn.
#[derive(Clone, Copy, Debug)]
pub(super) enum Crash {
    /// Killed; the cache survives.
    Kill { down: Option<u64> },
    /// The machine loses power.
    PowerLoss { down: Option<u64> },
    /// One of the two.
    Drawn,
}

impl<S: Machine, W: Workload<S>> World<S, W> {
    /// Ends a node's process, if there is one, and plans its next start.
    pub(super) fn crash(&mut self, node: usize, crash: Crash) -> Result<(), Failure> {
        let stream = self.nodes[node].crash_stream;
        let (power, down) = match crash {
            Crash::Kill { down } => (false, down),
            Crash::PowerLoss { down } => (true, down),
            Crash::Drawn => (self.choices.chance(stream, self.setup.crash.power_ppm), None),
        };
        match &self.nodes[node].process {
            Process::Down if !power => return Ok(()),
            Process::Down => self.counts.add(Effect::PowerLossAfterKill),
            Process::Recovering(_) => self.counts.add(Effect::CrashInRecovery),
            Process::Running(_) => {}
        }
        self.counts.add(if power { Effect::PowerLoss } else { Effect::Kill });
        self.struck = self.struck.max(self.now);
        let is_leader = self.nodes[node].running().is_some_and(|running| running.leads);
        self.interrupt_op(node);
        self.interrupt_writing(node);
        self.interrupt_receiving(node);
        let loss = power.then(|| self.lose_power(node));
        self.record(Some(node), || match loss {
            Some(Loss { sectors, names }) => What::PowerLost { sectors, names },
            None => What::Killed,
        });
        self.trace.forget(node);
        self.nodes[node].process = Process::Down;
        self.nodes[node].generation += 1;
        self.nodes[node].condition.paused_until = 0;
        self.oracles.crashed(node);
        if is_leader {
            self.watch.marks.see(Mark::LeaderCrashedInChange, self.operator.waits_for(1 << node));
        }
        self.operator.crashed(node);
        self.watch.crashed(node);
        let down = down.unwrap_or_else(|| self.draw_down(node));
        let generation = self.nodes[node].generation;
        self.plan(self.now + down, Event::Start { node: node as u8, generation });
        Ok(())
    }

    /// A node that was kept down starts.
    pub(super) fn bring_up(&mut self, node: usize) {
        self.nodes[node].condition.abandoned = false;
        let generation = self.nodes[node].generation;
        self.plan(self.now + 1, Event::Start { node: node as u8, generation });
    }

    /// Tells a new state what no snapshot has.
    pub(super) fn prepare_state(&mut self, node: usize) {
        if let Some(running) = self.nodes[node].running_mut() {
            running.replica.state_mut().digest_every(self.setup.scale);
            running.replica.state_mut().fill(self.load.filler.clone());
        }
    }

    /// How long a process stays down. After the chaos, the time is short.
    pub(super) fn draw_down(&mut self, node: usize) -> u64 {
        let most = if self.is_closing() { self.setup.settings.election_timeout } else { u64::MAX };
        (1 + self.choices.exponential(self.nodes[node].crash_stream, self.setup.crash.down)).min(most)
    }

    fn lose_power(&mut self, node: usize) -> Loss {
        self.tear_sector(node);
        let World { nodes, choices, counts, .. } = self;
        let Node { disk, disk_stream, .. } = &mut nodes[node];
        // Now and then, all unsynced data is lost, or none. If each sector were drawn alone, long losses would be rare.
        let bias = choices.below(*disk_stream, 4);
        let loss = disk.power_loss(&mut || match bias {
            0 => false,
            3 => true,
            _ => choices.below(*disk_stream, 2) == 1,
        });
        counts.add_many(Effect::SectorsLost, loss.sectors);
        counts.add_many(Effect::NamesLost, loss.names);
        loss
    }

    /// The machine of a killed process loses power. If the process runs again by then, it ends again.
    pub(super) fn late_power_loss(&mut self, node: usize) -> Result<(), Failure> {
        if self.is_closing() {
            return Ok(());
        }
        self.crash(node, Crash::PowerLoss { down: None })
    }

    /// A process starts and reads its disk.
    pub(super) fn start(&mut self, node: usize) -> Result<(), Failure> {
        if self.nodes[node].condition.abandoned || !self.nodes[node].is_down() {
            return Ok(());
        }
        if self.nodes[node].started {
            self.counts.add(Effect::Restarts);
            self.network.note_restart(node);
        }
        self.nodes[node].started = true;
        let reads = self.reads_left(node);
        let files = Unreadable::after(&self.nodes[node].disk, reads);
        let config = self.setup.settings.journal();
        let recovery = match Recovery::start(config.clone(), &files, OnDamage::Refuse) {
            Ok(recovery) => recovery,
            Err(RestoreError::Damaged { .. }) if self.nodes[node].damaged => {
                self.counts.add(Effect::RotNoticed);
                match Recovery::start(config, &self.nodes[node].disk, OnDamage::Abstain) {
                    // The rest of its log ends when it was alone. The operator does what the error says, and gives it a new disk.
                    Err(RestoreError::SoleVoterDamaged { .. })
                        if self.setup.has_changes() || self.setup.voters == 1 =>
                    {
                        self.replace_disk(node);
                        self.note_quorum();
                        return self.start(node);
                    }
                    again => again.map_err(|error| refused(node, &error))?,
                }
            }
            // The process ends, and its supervisor starts it again.
            Err(RestoreError::Unreadable { .. }) if files.has_failed() => {
                self.counts.add(Effect::ReadErrorsAtStart);
                self.trace(Some(node), "unreadable", String::new);
                let down = self.draw_down(node);
                let generation = self.nodes[node].generation;
                self.plan(self.now + down, Event::Start { node: node as u8, generation });
                return Ok(());
            }
            Err(error) => return Err(refused(node, &error)),
        };
        self.count_report(node, recovery.report());
        let ops = recovery.ops().to_vec();
        let RecoveryReport { torn, damaged_at, .. } = recovery.report();
        self.record(Some(node), || {
            let damaged = damaged_at.as_ref().map(|(file, offset)| format!("{file} at byte {offset}"));
            What::Started { torn: *torn, damaged }
        });
        self.nodes[node].process = Process::Recovering(Box::new(recovery));
        self.nodes[node].job = Some(Job { ops, next: 0 });
        self.begin_op(node)?;
        self.drain(node)
    }

    fn count_report(&mut self, node: usize, report: &RecoveryReport) {
        self.counts.add_many(Effect::TornRead, report.torn);
        self.counts.add_many(Effect::Rewritten, report.rewritten);
        self.counts.add_many(Effect::HardStateCopyRead, report.hard_state_copies_damaged);
        self.counts.add_many(Effect::Orphans, report.orphans);
        let on_snapshot = report.damaged_at.as_ref().is_some_and(|(file, _)| file.starts_with(SNAPSHOTS));
        self.counts.add_many(Effect::SnapshotsDamaged, u64::from(on_snapshot));
        if report.damaged_at.is_some() {
            self.counts.add(Effect::AbstentionsEntered);
        } else if self.nodes[node].damaged && report.hard_state_copies_damaged > 0 {
            self.counts.add(Effect::RotNoticed);
        }
    }

    /// All operations of a recovery are done: the process runs.
    pub(super) fn recovered(&mut self, node: usize) -> Result<(), Failure> {
        let process = std::mem::replace(&mut self.nodes[node].process, Process::Down);
        let Process::Recovering(recovery) = process else { return Ok(()) };
        let report = recovery.report().clone();
        let (journal, restored) = recovery.finish();
        // A crash may come between the mark of a node that noticed a rollback and its stop.
        if restored.hard_state().abstaining && self.nodes[node].repeats_boots {
            self.nodes[node].damaged = true;
            self.note_quorum();
        }
        if restored.hard_state().abstaining && !self.nodes[node].damaged {
            let what = format!("n{} abstains, and its disk is whole", node + 1);
            return Err(Failure::new(FailureKind::Invariant, "abstaining", what));
        }
        self.record(Some(node), || What::Recovered {
            boot: restored.boot().0,
            term: restored.hard_state().term.0,
            last: restored.last().index.0,
        });
        self.oracles.recovered(node, &restored, &report, &self.nodes[node].disk)?;
        self.fingerprint.add(restored.boot().0);
        self.struck = self.struck.max(self.now);
        if std::mem::take(&mut self.nodes[node].was_full) {
            self.counts.add(Effect::RoomAgain);
        }
        self.nodes[node].headway.restart(self.now);
        self.watch.started(node);
        self.nodes[node].rot_unread = false;
        if restored.hard_state().abstaining {
            self.nodes[node].abstained = true;
            self.watch.overlaps.begin(Situation::Abstention, node);
            // A crash may come before a node that was set back could stop.
            let was_set_back = self.nodes[node].set_back.take().is_some();
            self.counts.add_many(Effect::SetBacksNoticed, was_set_back.into());
        }
        let now = self.nodes[node].clock.at(self.now);
        let (state, config) = (Observed::new(self.prototype.clone()), self.config(node));
        self.counts.tally_many(Tally::VariedStarts, (self.deployment.varied >> node & 1).into());
        self.nodes[node].election_timeout = config.raft.election_timeout.0;
        self.note_old_start(node, &restored);
        let started_from = restored.snapshot().map_or(Index(0), |snapshot| snapshot.last.index);
        let recall = Recall::new(now, &config.raft);
        // Each start has a seed of its own: two of them may have the same boot number.
        let seed = self.setup.seed ^ u64::from(self.nodes[node].generation) << 32;
        let replica = match Replica::new(config, journal, restored, state, now, seed) {
            Err(RestoreError::OldVersion { .. }) if self.is_too_old(node) => {
                self.start_again(node);
                return Ok(());
            }
            Err(error @ RestoreError::Config(_)) if self.deployment.may_overfill(self.nodes.len() as u64) => {
                self.excuse_all(Exemption::RefusedFounding);
                return Err(refused(node, &error));
            }
            replica => replica.map_err(|error| refused(node, &error))?,
        };
        let wire = self.setup.settings.wire();
        self.nodes[node].process = Process::Running(Box::new(Running {
            replica,
            encoder: Encoder::new(wire.clone()),
            decoder: Decoder::new(wire),
            tick_at: None,
            is_set_back: false,
            is_tick_overdue: false,
            recall,
            heard_leader: None,
            tickets: BTreeMap::new(),
            deadlines: BTreeMap::new(),
            taken: Vec::new(),
            leads: false,
            announced: None,
            is_quiet: false,
            seal_from: None,
            rounds: Rounds::default(),
            batches: Batches::default(),
            writes: Writes::default(),
            rejoining: self.rejoining(),
            steps_down: None,
            office: None,
            campaigns_since: None,
            asked: None,
            is_told: false,
            handover: None,
            handed_over_in: None,
            leaderships_lost: 0,
            reserve_from: None,
            writing: None,
            receiving: None,
            incoming: BTreeSet::new(),
            reads: BTreeMap::new(),
            last_read: 0,
            copied: (0, Index(0)),
            started_from,
            too_long: None,
            put_off: None,
            lost_time: false,
            is_receiving_late: false,
        }));
        self.prepare_state(node);
        self.note_restored(node);
        self.tell_room(node);
        Ok(())
    }
}

fn refused(node: usize, error: &RestoreError) -> Failure {
    let what = format!("n{} can't start: {error}", node + 1);
    Failure::new(FailureKind::Invariant, "recovery-refused", what)
}
