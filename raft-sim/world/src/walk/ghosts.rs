//! Checks that run a second process on a copy of a disk, or on a copy of a core. They have no effect on the walk.

use raft_core::journal::{self, DiskOp, OnDamage, Recovery};
use raft_core::message::{Envelope, Message};
use raft_core::replica::{Outcome, Plain, PlainMachine, Replica, ReplicaAction, ReplicaConfig, SessionId};
use raft_core::{Action, Config, Configuration, Instant, Nonce, Raft, RestoreError, Restored, Span};

use super::host::{Cluster, place_of};
use super::ledger::Later;
use super::rules::{Verdict, broken};
use super::settings::ELECTION_TIMEOUT;
use crate::dice::Dice;
use crate::disk::{SECTOR, VirtualDisk};
use crate::disk_ops::{SEGMENTS, SNAPSHOTS, Unreadable, perform};

/// Each start draws one of this many numbers, and some of them select a check of a copy.
const ODDS: u64 = 32;
/// A recovery of a walk makes fewer reads.
const READS_MAX: u64 = 16;

/// An only voter leads after this many election timeouts.
const TICKS_MAX: u64 = 4;

/// The messages that a core has ready. None of its writes is reported as done.
pub(super) fn messages_of(raft: &mut Raft) -> Vec<Envelope> {
    let sent = |action| if let Action::Send(envelope) = action { Some(envelope) } else { None };
    std::iter::from_fn(|| raft.poll_action()).filter_map(sent).collect()
}

impl Cluster<'_> {
    /// A recovery has accepted this disk, and none of its operations is performed yet.
    pub(super) fn try_other_starts(&mut self, node: usize, recovery: &Recovery) -> Verdict {
        if !self.is_audited() || self.rules.has_lost_data(node) {
            return Ok(());
        }
        check_room_made_first(node, &self.nodes[node].disk, recovery.ops())?;
        // Random numbers of its own, so that a check does not change the walk.
        let d = &mut Dice(!self.world.dice.0);
        match d.below(ODDS) {
            0..4 => self.try_failing_read(node, d),
            4 => self.try_ruined_disk(node, d),
            5 => self.try_without_rollback_check(node, recovery.clone().finish().1),
            6 if d.one_in(8) => self.try_oversized_members(node, recovery.clone().finish().1),
            7 | 8 if self.settings.store.is_none() => self.try_later_release(node),
            9 if self.settings.store.is_none() && d.one_in(2) => self.try_two_bootstraps(node, d),
            _ => Ok(()),
        }
    }

    /// The next attempt to read may succeed, so a failed read is neither damage nor the end of the log.
    fn try_failing_read(&mut self, node: usize, d: &mut Dice) -> Verdict {
        let disk = Unreadable::after(&self.nodes[node].disk, d.below(READS_MAX));
        let result = Recovery::start(self.settings.journal.clone(), &disk, OnDamage::Abstain);
        self.world.log.counts.sometimes("starts on a copy whose read fails", disk.has_failed());
        if !disk.has_failed() || matches!(result, Err(RestoreError::Unreadable { .. })) {
            return Ok(());
        }
        broken("recovery-refused", node, "would take a read that has failed for what its disk contains")
    }

    /// A node without its identity, or without both copies of its term and vote, might have voted.
    fn try_ruined_disk(&self, node: usize, d: &mut Dice) -> Verdict {
        let (mut disk, prefix) = (self.nodes[node].disk.clone(), d.pick(&["identity", "hard-state"]));
        disk.power_loss(&mut || true);
        let files: Vec<String> =
            disk.names().filter(|name| name.starts_with(prefix)).map(str::to_owned).collect();
        let place = d.place(16);
        for file in &files {
            let sectors = disk.read(file).map_or(0, |bytes| bytes.len() / SECTOR) as u64;
            (0..sectors).for_each(|sector| _ = disk.rot(file, sector, &mut |bytes| bytes[place] ^= 0x10));
        }
        match Recovery::start(self.settings.journal.clone(), &disk, OnDamage::Abstain) {
            Ok(_) => {
                broken("ruined-disk", node, &format!("would start with each sector of {files:?} damaged"))
            }
            Err(_) => Ok(()),
        }
    }

    /// A disk that remembers members who use the rollback check may be an old copy, so no setting turns that check off.
    fn try_without_rollback_check(&self, node: usize, restored: Restored) -> Verdict {
        let is_used = restored.knowledge().heard.iter().any(|(_, heard)| heard.nonce != Nonce(0));
        let is_alone = restored.configuration().voters.iter().all(|voter| place_of(voter) == node);
        let config = Config { recall_timeout: Span(0), ..self.settings.replica.raft.clone() };
        let Ok(mut raft) = Raft::new(config, restored, Instant(0), 0) else { return Ok(()) };
        if !is_used
            || is_alone
            || messages_of(&mut raft).iter().any(|it| matches!(it.message, Message::Recall(_)))
        {
            return Ok(());
        }
        broken("set-back", node, "would skip its rollback check, although its members use it")
    }

    /// A cluster whose members do not fit into a snapshot could never compact its log, so it must not begin.
    fn try_oversized_members(&self, node: usize, restored: Restored) -> Verdict {
        let (mut disk, identity) = (VirtualDisk::default(), restored.identity());
        let mut founding = Configuration::of_voters([identity.member]);
        founding.addresses = [(identity.member, "0".repeat(8 << 10))].into_iter().collect();
        journal::initialise(identity, &founding).iter().for_each(|op| _ = perform(&mut disk, op));
        let recovery = Recovery::start(self.settings.journal.clone(), &disk, OnDamage::Refuse);
        if recovery.is_ok_and(|it| Raft::new(Config::default(), it.finish().1, Instant(0), 0).is_ok()) {
            return broken("snapshot", node, "would begin a cluster whose members fit into no snapshot");
        }
        Ok(())
    }

    /// Members compare their sessions by their bytes. So a response in a snapshot must get the bytes that the running release writes.
    fn try_later_release(&mut self, node: usize) -> Verdict {
        let (disk, ledger) = (&self.nodes[node].disk, self.settings.ledger.clone());
        let today = self.run_alone(disk.clone(), ledger.clone(), false).map(|it| it.0.sessions().bytes());
        let later = self.run_alone(disk.clone(), Later(ledger), false).map(|it| it.0.sessions().bytes());
        let Some((today @ 1.., later)) = today.zip(later) else { return Ok(()) };
        self.world.log.counts.hit("snapshots with responses that a later release has restored");
        if later > today {
            return Ok(());
        }
        broken("snapshot", node, "would keep the responses of a snapshot in the bytes of the release before")
    }

    /// Two bootstraps from one disk use the same log indexes, and a client of one must not reach a session of the other.
    fn try_two_bootstraps(&mut self, node: usize, d: &mut Dice) -> Verdict {
        let mut first_session = || {
            let mut disk = self.nodes[node].disk.clone();
            let recovery = Recovery::start(self.settings.journal.clone(), &disk, OnDamage::Refuse).ok()?;
            recovery.ops().iter().try_for_each(|op| perform(&mut disk, op)).ok()?;
            let (journal, restored) = recovery.finish();
            let founded = journal::found_anew(journal, &restored, d.roll()).ok()?;
            founded.ops.iter().try_for_each(|op| perform(&mut disk, op)).ok()?;
            Some((founded.epoch, self.run_alone(disk, self.settings.ledger.clone(), true)?.1?))
        };
        let Some((one, other)) = first_session().zip(first_session()) else { return Ok(()) };
        self.world.log.counts.hit("pairs of bootstraps from one disk");
        if one.0 == other.0 || one.1 != other.1 {
            return Ok(());
        }
        broken("outcome", node, "would give out one session id in two epochs")
    }

    /// Starts a replica without peers. It runs until it has restored its snapshot, or else until it has opened a session.
    fn run_alone<M: PlainMachine>(
        &self,
        mut disk: VirtualDisk,
        state: M,
        opens_session: bool,
    ) -> Option<(Replica<Plain<M>>, Option<SessionId>)> {
        let recovery = Recovery::start(self.settings.journal.clone(), &disk, OnDamage::Refuse).ok()?;
        recovery.ops().iter().try_for_each(|op| perform(&mut disk, op)).ok()?;
        let ((journal, restored), mut now) = (recovery.finish(), Instant(1 << 40));
        let mut replica =
            Replica::new(ReplicaConfig::default(), journal, restored, Plain(state), now, 0).ok()?;
        let mut ticks = (1..=TICKS_MAX).map(move |number| now.plus(Span(number * ELECTION_TIMEOUT)));
        loop {
            let Some(action) = replica.poll_action() else {
                now = ticks.next().filter(|_| opens_session)?;
                replica.tick(now);
                continue;
            };
            let mut read = |file: &str, offset, bytes| journal::Directory::read(&disk, file, offset, bytes);
            #[allow(
                clippy::wildcard_enum_match_arm,
                reason = "a replica without peers needs no other action"
            )]
            match action {
                ReplicaAction::RestoreSnapshot(job) => {
                    replica.handle_restored(now, &job, job.read(&mut read));
                    if !opens_session {
                        return replica.stopping().is_none().then_some((replica, None));
                    }
                }
                ReplicaAction::Load(job) if opens_session => replica.handle_loaded(now, job.run(&mut read)),
                ReplicaAction::Disk(batch) if opens_session => {
                    batch.ops.iter().try_for_each(|op| perform(&mut disk, op)).ok()?;
                    replica.handle_batch_done(now);
                }
                ReplicaAction::RoleChanged(_) if replica.raft().is_leader() => _ = replica.open_session(now),
                ReplicaAction::Reply(_, Outcome::Opened(session)) => return Some((replica, Some(session))),
                _ => {}
            }
        }
    }

    /// A member of the lost cluster starts from its old disk. Each member of the new cluster that it asks must make it stop.
    pub(super) fn check_epoch_ends(&self, lost: usize, disk: &VirtualDisk) -> Verdict {
        let Ok(recovery) = Recovery::start(self.settings.journal.clone(), disk, OnDamage::Refuse) else {
            return Ok(());
        };
        let config = self.settings.replica.raft.clone();
        let Ok(mut old) = Raft::new(config, recovery.finish().1, Instant(0), 0) else { return Ok(()) };
        for question in messages_of(&mut old) {
            let (node, mut old) = (place_of(question.to), old.clone());
            // Only a configuration proves that an epoch is over.
            let is_member = |raft: &&Raft| raft.configuration().names(raft.identity().member);
            let Some(mut new) = self.replica(node).map(|it| it.raft()).filter(is_member).cloned() else {
                continue;
            };
            _ = new.handle_message(self.reading(node), question);
            let member = old.identity().member;
            for answer in messages_of(&mut new).into_iter().filter(|it| it.to == member) {
                _ = old.handle_message(Instant(0), answer);
            }
            if old.stopped().is_none() && !old.status().abstaining {
                let what = format!("would return from the lost cluster, reach n{}, and go on", node + 1);
                return broken("epoch", lost, &what);
            }
        }
        Ok(())
    }
}

/// What an earlier process has left unfinished may be what fills the disk. If a start needed space first, it would never succeed.
fn check_room_made_first(node: usize, disk: &VirtualDisk, ops: &[DiskOp]) -> Verdict {
    // The header of a file is written last.
    let is_unfinished = |file: &str| {
        [SEGMENTS, SNAPSHOTS].iter().any(|prefix| file.starts_with(prefix))
            && disk.read(file).is_some_and(|bytes| bytes.iter().take(2 * SECTOR).all(|byte| *byte == 0))
    };
    let mut later = ops.iter().skip_while(|op| !matches!(op, DiskOp::Create { bytes: 1.., .. }));
    if later.any(|op| matches!(op, DiskOp::Remove { file } if is_unfinished(file))) {
        return broken("disk-use", node, "creates a file at its start before it removes an unfinished one");
    }
    Ok(())
}
