//! Counts the effects.

use raft_core::journal::{DiskOp, RecoveryReport};
use raft_core::message::{Envelope, Message};
use raft_core::{ChangeOutcome, Index, Loaded, Raft, RoleName, Status, Term};

use super::Audit;
use crate::cluster::node::{Process, Running};
use crate::cluster::versions::EARLIER;
use crate::counts::Tally;
use crate::disk_ops::{SEGMENTS, SNAPSHOTS};
use crate::env::Event;
use crate::rules::fact::{Fact, Input, Order, StopCause};

impl<'s> Audit<'_, 's> {
    #[inline(always)]
    pub(super) fn count(&mut self, fact: Fact<'_>) {
        let counts = &mut self.env.counts;
        match fact {
            Fact::Starts { node } => {
                counts.tally_many(Tally::Restarts, self.cluster.nodes[node].started.into())
            }
            Fact::MetDamage { .. } => counts.tally(Tally::RotNoticed),
            Fact::Unreadable { .. } => counts.tally(Tally::ReadErrorsAtStart),
            Fact::Repairs { node, report } => self.count_report(node, report),
            Fact::Recovers { is_resumed, .. } => counts.tally_many(Tally::Resumed, is_resumed.into()),
            Fact::Recovered { node, .. } => {
                let was_full = std::mem::take(&mut self.cluster.nodes[node].was_full);
                counts.tally_many(Tally::RoomAgain, was_full.into());
                counts.tally_many(Tally::VariedStarts, (self.env.setup.varied >> node & 1).into());
            }
            Fact::Resumes { node } => self.count_return(node),
            Fact::Opened { node, .. } => {
                let is_repaired = self.is(node, |running| running.replica.misfit().is_some());
                self.env.counts.tally(if is_repaired { Tally::StoresRepaired } else { Tally::StoresResumed });
            }
            Fact::Crashes { node } => match &self.cluster.nodes[node].process {
                Process::Down => counts.tally(Tally::PowerLossAfterKill),
                Process::Recovering(_) => counts.tally(Tally::CrashInRecovery),
                Process::Running(it) => {
                    counts.tally_many(Tally::SnapshotsInterrupted, it.writing.is_some().into())
                }
            },
            Fact::StopExplained { by: StopCause::NoState, .. } => counts.tally(Tally::DamagedLeadersStopped),
            Fact::StopExplained { by: StopCause::EpochOver(_), .. } => counts.tally(Tally::EpochsOver),
            Fact::StopExplained { by: StopCause::OldVersion, .. } => counts.tally(Tally::OldVersionsStopped),
            Fact::StoppedAtRead { has_failed: true, .. } => counts.tally(Tally::ReadErrors),
            Fact::StoppedAtRead { has_failed: false, .. } => counts.tally(Tally::RotRead),
            Fact::StoppedForDifference { .. } => counts.tally(Tally::DivergencesNoticed),
            Fact::Moved { node, by: Input::ReceiveDone, before } => self.count_installation(node, before),
            Fact::FellQuiet { node } => self.count_if(Tally::FellQuiet, self.cluster.leads(node)),
            Fact::Woke { .. } => match self.env.present {
                Event::Request { .. } => counts.tally(Tally::WokenByClients),
                Event::Deliver { .. } => counts.tally(Tally::WokenByPeers),
                Event::FaultBegins { .. } | Event::FaultGoesOn { .. } => counts.tally(Tally::WokenByOperator),
                _ => {}
            },
            Fact::Sent { envelope: Envelope { message: Message::Append(append), .. }, .. } => {
                counts.tally_many(Tally::LongAppends, (append.entries.len() > 1).into())
            }
            Fact::Sent { node, envelope: Envelope { message: Message::TimeoutNow(_), .. } } => {
                let is_stalled = self.env.now < self.env.machines[node].condition.stalled_until;
                counts.tally_many(Tally::HandoversStalled, is_stalled.into())
            }
            Fact::Decoded { packet, is_corrupted, error, .. } => {
                self.count_datagram(packet);
                // A packet may be for another link.
                let why = if is_corrupted { Tally::CorruptRefused } else { Tally::Violations };
                self.count_if(why, error.is_some());
            }
            Fact::Dropped { why, .. } | Fact::DiskFailed { why, .. } | Fact::Damaged { kind: why, .. } => {
                counts.tally(why)
            }
            Fact::Took { node, envelope, result, before, .. } => {
                self.count_message(node, envelope, result.is_ok(), before)
            }
            Fact::Link { is_up, .. } => {
                counts.tally(if is_up { Tally::LinksUp } else { Tally::LinksGivenUp })
            }
            Fact::LinksReset { .. } => counts.tally(Tally::LinksReset),
            Fact::OfferedQuery { .. } => counts.tally(Tally::SteadyQueries),
            Fact::OfferedCommands { count, .. } => counts.tally_many(Tally::SteadyCommands, count),
            Fact::OutlivedLease { .. } => counts.tally(Tally::StaleReads),
            Fact::Applied { applied, .. } => {
                counts.tally(Tally::Applied);
                counts.tally_many(Tally::LongCommands, (applied.padding_bytes >= 16 << 10).into());
            }
            Fact::Restored { node, before, was_lost } => self.count_restore(node, before, was_lost),
            Fact::Diverged { .. } => counts.tally(Tally::Divergences),
            Fact::StoreStruck { .. } => counts.tally(Tally::StoreFaults),
            Fact::RoleAnnounced { node, change } => self
                .count_if(Tally::Elections, change.role == RoleName::Leader && self.is(node, |it| !it.leads)),
            Fact::Ordered { node, order, refusal: None } => self.count_order(node, order),
            Fact::ToldLeaderGone { .. } => counts.tally(Tally::LeadersReportedGone),
            Fact::Configures { node } => self.count_configurations(node),
            Fact::ChangeEnded { outcome, .. } => counts.tally(match outcome {
                ChangeOutcome::Done => Tally::ChangesDone,
                ChangeOutcome::Cancelled => Tally::ChangesCancelled,
                ChangeOutcome::TimedOut => Tally::ChangesTimedOut,
                ChangeOutcome::LeaderChanged => Tally::ChangesCutOff,
            }),
            Fact::Defers { .. } => counts.tally(Tally::LatePolls),
            Fact::Performed { op: DiskOp::Sync { .. }, has_failed: false, .. } => counts.tally(Tally::Syncs),
            Fact::Performed { node, op: DiskOp::Remove { file }, has_failed: false, .. } => {
                self.count_if(Tally::SegmentsRemoved, file.starts_with(SEGMENTS) && self.is(node, |_| true))
            }
            Fact::SealAsked { .. } => counts.tally(Tally::Seals),
            Fact::Loaded { node, loaded, asked_in, .. } => self.count_load(node, loaded, asked_in),
            Fact::Replaced { .. } => counts.tally(Tally::Wiped),
            Fact::SnapshotGranted { .. } => counts.tally(Tally::SnapshotsAsked),
            Fact::SnapshotBegun { node, length, ops, .. } => {
                let is_in_one_pass = matches!(ops, [DiskOp::Create { bytes: 0, .. }, ..]);
                counts.tally_many(Tally::CopiesInOnePass, is_in_one_pass.into());
                counts.tally(Tally::SnapshotsFrozen);
                let is_copy = length > 0 && self.is(node, |running| running.replica.is_on_disk());
                self.env.counts.tally_many(Tally::StatesCopied, is_copy.into());
            }
            Fact::SnapshotPutOff { .. } => counts.tally(Tally::SnapshotsPutOff),
            Fact::NoRoom { .. } => counts.tally(Tally::NoRoom),
            Fact::SnapshotTooLong { .. } => counts.tally(Tally::SnapshotsTooLong),
            Fact::SnapshotRefused { .. } => counts.tally(Tally::SnapshotsRefused),
            Fact::SnapshotReplaced { .. } => counts.tally(Tally::SnapshotsTaken),
            Fact::Released => counts.tally(Tally::Releases),
            _ => {}
        }
    }

    /// Whether a node has a process that runs, and this holds for it.
    fn is(&self, node: usize, holds: impl FnOnce(&Running<'s>) -> bool) -> bool {
        self.cluster.nodes[node].running().is_some_and(holds)
    }

    fn count_if(&mut self, effect: Tally, has_happened: bool) {
        self.env.counts.tally_many(effect, has_happened.into());
    }

    fn count_report(&mut self, node: usize, report: &RecoveryReport) {
        self.env.counts.tally_many(Tally::TornRead, report.torn);
        self.env.counts.tally_many(Tally::Rewritten, report.rewritten);
        self.env.counts.tally_many(Tally::HardStateCopyRead, report.hard_state_copies_damaged);
        self.env.counts.tally_many(Tally::Orphans, report.orphans);
        let on_snapshot = report.damaged_at.as_ref().is_some_and(|(file, _)| file.starts_with(SNAPSHOTS));
        self.count_if(Tally::SnapshotsDamaged, on_snapshot);
        if report.damaged_at.is_some() {
            self.env.counts.tally(Tally::AbstentionsEntered);
        } else if self.cluster.nodes[node].damaged && report.hard_state_copies_damaged > 0 {
            self.env.counts.tally(Tally::RotNoticed);
        }
    }

    fn count_return(&mut self, node: usize) {
        let me = self.cluster.members[node];
        let votes = self.is(node, |running| running.replica.raft().configuration().is_voter(me));
        self.count_if(Tally::BackAfterRemoval, votes && !self.scene().is_named(node));
    }

    fn count_datagram(&mut self, packet: u32) {
        let (packet, counts) = (self.env.network.packet(packet), &mut self.env.counts);
        counts.tally(Tally::Delivered);
        counts.tally_many(Tally::DuplicateDelivered, packet.duplicate.into());
        let is_old = packet.generation != self.env.machines[usize::from(packet.from)].generation;
        counts.tally_many(Tally::EarlierBoot, is_old.into());
    }

    fn count_message(&mut self, node: usize, envelope: &Envelope, is_taken: bool, before: &Status) {
        self.env.counts.tally(Tally::Messages);
        self.count_if(Tally::OtherClusters, self.scene().is_foreign(envelope));
        match &envelope.message {
            Message::StateDigest(digest) if is_taken => {
                let is_compared = self.is(node, |it| it.replica.digest_at(digest.last.index).is_some());
                self.count_if(Tally::DigestsCompared, is_compared);
            }
            _ => self.count_installation(node, before),
        }
    }

    fn count_installation(&mut self, node: usize, before: &Status) {
        let is_newer = self.is(node, |it| it.replica.raft().snapshot_last().index > before.snapshot.index);
        self.count_if(Tally::Installs, is_newer);
    }

    fn count_restore(&mut self, node: usize, before: Index, was_lost: bool) {
        self.count_if(Tally::StatesReplaced, was_lost);
        self.env.counts.tally_many(Tally::WrongStatesCopied, self.scene().differs(node).into());
        self.env.counts.tally(if before.0 == 0 { Tally::RestoredAtStart } else { Tally::RestoredRunning });
    }

    fn count_order(&mut self, node: usize, order: Order<'_>) {
        self.env.counts.tally(match order {
            Order::Transfer(_) => Tally::HandoversAsked,
            Order::StepDown => Tally::StepDownsAsked,
            Order::Members(_) => Tally::ChangesBegun,
            Order::Level(EARLIER) => Tally::LevelsLowered,
            Order::Level(_) => Tally::LevelsRaised,
            Order::Cancel => return,
        });
        let is_change = matches!(order, Order::Members(_) | Order::Level(_));
        self.count_if(Tally::ChangesAtOldLeaders, is_change && self.scene().is_replaced(node));
    }

    fn count_configurations(&mut self, node: usize) {
        let Some(log) = self.cluster.raft(node).map(Raft::configurations) else { return };
        let (before, latest) = (&self.cluster.roll.latest[node], &log[log.len() - 1]);
        let is_left = before.1.is_joint() && !latest.1.is_joint() && latest.0 > before.0;
        let is_later = |running: &Running<'_>| {
            let raft = running.replica.raft();
            raft.is_leader() && raft.id_at(before.0).is_some_and(|entry| entry.term < raft.term())
        };
        let is_truncated = self.cluster.roll.is_truncated(node, log);
        self.count_if(Tally::JointLeftLater, is_left && self.is(node, is_later));
        self.count_if(Tally::ConfigurationsTruncated, is_truncated);
    }

    fn count_load(&mut self, node: usize, loaded: &Loaded, asked_in: Option<Term>) {
        let leads_again =
            |term| self.is(node, |running| running.leads && running.replica.raft().term() > term);
        self.count_if(Tally::LoadsLate, asked_in.is_some_and(leads_again));
        self.env.counts.tally(match loaded {
            Loaded::Entries(_) => Tally::EntriesLoaded,
            Loaded::Chunk(_) => Tally::ChunksLoaded,
            Loaded::Gone => Tally::LoadsGone,
            Loaded::Damaged => Tally::LoadsDamaged,
        });
    }
}
