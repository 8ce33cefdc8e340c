//! Processes start, recover, run and end.

use raft_core::journal::{OnDamage, Recovery, StopMarker};
use raft_core::replica::DetachError;
use raft_core::replica::store::Misfit;
use raft_core::{Configuration, Incarnation, Index, Member, RestoreError};
use raft_sim_oracles::failure::Breach;
use raft_sim_oracles::sorted::Map;

use super::{Cue, Hooks, Host};
use crate::cluster::node::{Job, Linked, Process, Running, initialised};
use crate::disk::VirtualDisk;
use crate::disk_ops::Unreadable;
use crate::env::Crash;
use crate::erased::Remembered;
use crate::machine::timer::Timer;
use crate::rules::fact::{Fact, StopCause};
use crate::rules::replica::errors;
use crate::store::Disk;

/// The incarnations of a node differ by this much.
const NEXT: u64 = 0x100;

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// Ends a node's process, if there is one, and plans its next start.
    pub(in crate::replicas) fn crash(&mut self, node: usize, crash: Crash) -> Result<(), Breach> {
        let (power, down) = self.env.draw_crash(node, crash);
        if self.cluster.nodes[node].is_down() && !power {
            return Ok(());
        }
        self.tell(Fact::Crashes { node })?;
        self.interrupt_jobs(node);
        self.close_store(node, power);
        if power {
            self.cue(Cue::PowerFails { node })?;
        }
        self.env.end_process(node, power, down);
        // The operator of a node that has recorded a stop finds that the other members are right.
        self.env.machines[node].disk.lose(StopMarker::FILE);
        self.cluster.nodes[node].process = Process::Down;
        self.cluster.changes.crashed(node);
        self.tell(Fact::Crashed { node })
    }

    /// A node that was kept down starts.
    pub(in crate::replicas) fn bring_up(&mut self, node: usize) {
        self.env.machines[node].condition.abandoned = false;
        self.env.plan_start(node, 1);
    }

    /// Tells a new state what no snapshot has.
    pub(super) fn prepare_state(&mut self, node: usize) {
        if let Some(running) = self.cluster.nodes[node].running_mut() {
            running.replica.observations_mut().digest_every = self.env.setup.scale;
            running.replica.observations_mut().filler = self.cluster.ballast.clone();
        }
    }

    /// A process starts and reads its disk.
    pub(in crate::replicas) fn start(&mut self, node: usize) -> Result<(), Breach> {
        if self.env.machines[node].condition.abandoned || !self.cluster.nodes[node].is_down() {
            return Ok(());
        }
        self.tell(Fact::Starts { node })?;
        self.env.machines[node].false_starts += 1;
        if std::mem::replace(&mut self.cluster.nodes[node].started, true) {
            self.env.network.note_restart(node);
        }
        let (reads, is_copy) = (self.env.reads_left(node), self.cluster.nodes[node].has_copied_files);
        let files = Unreadable::after(&self.env.machines[node].disk, reads)
            .with_room(self.env.free_bytes(node))
            .copied(is_copy);
        let config = self.env.setup.settings.journal();
        let mut recovery = Recovery::start(config.clone(), &files, OnDamage::Refuse);
        let (has_failed, is_damaged) =
            (files.has_failed(), matches!(recovery, Err(RestoreError::Damaged { .. })));
        if let Err(error @ RestoreError::Damaged { .. }) = &recovery {
            self.tell(Fact::DiskRefused { node, error, has_failed })?;
            self.tell(Fact::MetDamage { node })?;
            let files = Unreadable::after(&self.env.machines[node].disk, u64::MAX).copied(is_copy);
            recovery = Recovery::start(config, &files, OnDamage::Abstain);
        }
        if let Err(error) = &recovery {
            self.tell(Fact::DiskRefused { node, error, has_failed })?;
        }
        let recovery = match recovery {
            Ok(recovery) => recovery,
            // The operator does what the error says, and gives it a new disk.
            Err(RestoreError::SoleVoterDamaged { .. }) if is_damaged => {
                self.replace_disk(node);
                self.tell(Fact::Wiped { node })?;
                return self.start(node);
            }
            // The process ends, and its supervisor starts it again.
            Err(RestoreError::Unreadable { .. }) => {
                self.tell(Fact::Unreadable { node })?;
                let down = self.env.draw_down(node);
                self.env.plan_start(node, down);
                return Ok(());
            }
            Err(error) => return Err(errors::refused(node, &error)),
        };
        self.tell(Fact::Repairs { node, report: recovery.report() })?;
        let ops = recovery.ops().to_vec();
        self.cluster.nodes[node].process = Process::Recovering(Box::new(recovery));
        self.cluster.nodes[node].job = Some(Job { ops, next: 0 });
        self.begin_op(node)?;
        self.drain(node)
    }

    /// All operations of a recovery are done: the process runs.
    pub(super) fn recovered(&mut self, node: usize) -> Result<(), Breach> {
        let process = std::mem::replace(&mut self.cluster.nodes[node].process, Process::Down);
        let Process::Recovering(recovery) = process else { return Ok(()) };
        self.cluster.nodes[node].has_copied_files = false;
        let report = recovery.report().clone();
        let resumed = recovery.resumed().map(|(file, _)| file.to_owned());
        let (journal, restored) = recovery.finish();
        self.tell(Fact::Recovers { node, restored: &restored, is_resumed: resumed.is_some() })?;
        self.env.struck = self.env.struck.max(self.env.now);
        self.tell(Fact::Recovered { node, restored: &restored, report: &report })?;
        let now = self.scene().reading(node);
        self.env.acting = Some(node);
        let config = self.config(node);
        self.cluster.nodes[node].election_timeout = config.raft.election_timeout.0;
        let started_from = restored.snapshot().map_or(Index(0), |snapshot| snapshot.last.index);
        let of_core = config.raft.clone();
        // Each start has a seed of its own: two of them may have the same boot number.
        let seed = self.env.setup.seed ^ u64::from(self.env.machines[node].generation) << 32;
        let (is_whole, home) =
            (restored.snapshot().is_some_and(|snapshot| snapshot.length > 0), self.home(node));
        let timer = self.env.setup.wakes_after.map(Timer::new);
        let replica = match self.program.start(config, (journal, restored), now, seed, home, timer) {
            Ok(replica) => replica,
            Err(error) => return self.start_again(node, &error),
        };
        self.env.machines[node].false_starts = 0;
        let links = self.new_links(replica.raft());
        self.cluster.nodes[node].process = Process::Running(Box::new(Running {
            linked: links.map(|links| Box::new(Linked { links, tick_at: None, up: Vec::new() })),
            replica: Remembered::new(replica),
            tick_at: None,
            is_set_back: false,
            has_deferred: false,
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
            shown: Index(0),
            scrubbing: None,
            has_found_damage: false,
        }));
        self.begin_scrubbing(node);
        self.note(Fact::Started { node, config: &of_core });
        self.cue(Cue::Started { node })?;
        self.prepare_state(node);
        self.note(Fact::Resumes { node });
        self.read_configurations(node);
        self.tell_room(node);
        self.report_store(node, (started_from, is_whole))
    }

    /// The process of a node has ended before it could run. It may try again if a fault explains that.
    fn start_again(&mut self, node: usize, error: &DetachError) -> Result<(), Breach> {
        let mishap = self.cluster.nodes[node].store_disk.as_ref().and_then(Disk::struck);
        let loses_power = match (error, mishap) {
            (DetachError::Misfit(Misfit::Failed(_)), Some(mishap)) => {
                self.tell(Fact::StoreStruck { node, mishap })?;
                self.env.draw_crash(node, Crash::Drawn).0
            }
            (DetachError::Restore(RestoreError::OldVersion { .. }), _) => {
                self.ask_for_upgrade(node, StopCause::OldVersion).map(|()| false)?
            }
            _ => return self.tell(Fact::Refuses { node, error }).and(Err(errors::refused(node, error))),
        };
        self.close_store(node, loses_power);
        self.env.machines[node].generation += 1;
        let down = self.env.draw_down(node);
        self.env.plan_start(node, down);
        self.tell(Fact::Crashed { node })
    }

    /// A node whose process is down gets an empty disk, and is a new member.
    pub(in crate::replicas) fn replace_disk(&mut self, node: usize) {
        let Member { id, incarnation } = self.cluster.members[node];
        let member = Member { id, incarnation: Incarnation(incarnation.0 + NEXT) };
        self.cluster.members[node] = member;
        self.cluster.roll.forget(node);
        self.note(Fact::Replaced { node });
        let (epoch, one) =
            (self.cluster.epochs[self.cluster.epochs.len() - 1], &mut self.cluster.nodes[node]);
        self.env.machines[node].disk = initialised(&self.env.setup, epoch, member, &Configuration::default());
        one.forget_damage();
        (one.store, one.has_lost_store, one.has_lost_log, one.lacks_state) = Default::default();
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
