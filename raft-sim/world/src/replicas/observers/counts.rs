//! Counts the effects.

use raft_core::journal::{DiskOp, RecoveryReport};
use raft_core::message::{Envelope, Message};
use raft_core::{ChangeOutcome, Index, Loaded, RoleName, Standing, Term};

use super::Audit;
use crate::cluster::node::{Process, Running};
use crate::cluster::versions::EARLIER;
use crate::counts::Count;
use crate::disk_ops::{SEGMENTS, SNAPSHOTS};
use crate::env::Event;
use crate::rules::fact::{Fact, Input, Order, StopCause};

impl<'s> Audit<'_, 's> {
    #[inline(always)]
    pub(super) fn count(&mut self, fact: Fact<'_>) {
        let counts = &mut self.env.counts;
        match fact {
            Fact::Starts { node } => {
                counts.tally_many(Count::Restarts, self.cluster.nodes[node].started.into())
            }
            Fact::MetDamage { .. } => counts.tally(Count::RotNoticed),
            Fact::Unreadable { .. } => counts.tally(Count::ReadErrorsAtStart),
            Fact::Repairs { node, report } => self.count_report(node, report),
            Fact::Recovers { is_resumed, .. } => counts.tally_many(Count::Resumed, is_resumed.into()),
            Fact::Recovered { node, .. } => {
                counts.tally_many(
                    Count::RoomAgain,
                    std::mem::take(&mut self.cluster.nodes[node].was_full).into(),
                );
                counts.tally_many(Count::VariedStarts, (self.env.deployment.varied >> node & 1).into());
            }
            Fact::Resumes { node } => self.count_return(node),
            Fact::Opened { node, .. } => {
                let is_repaired = self.is(node, |running| running.replica.misfit().is_some());
                self.env.counts.tally(if is_repaired { Count::StoresRepaired } else { Count::StoresResumed });
            }
            Fact::Crashes { node } => match &self.cluster.nodes[node].process {
                Process::Down => counts.tally(Count::PowerLossAfterKill),
                Process::Recovering(_) => counts.tally(Count::CrashInRecovery),
                Process::Running(it) => {
                    counts.tally_many(Count::SnapshotsInterrupted, it.writing.is_some().into())
                }
            },
            Fact::StopExplained { by: StopCause::NoState, .. } => counts.tally(Count::DamagedLeadersStopped),
            Fact::StopExplained { by: StopCause::EpochOver, .. } => counts.tally(Count::EpochsOver),
            Fact::StopExplained { by: StopCause::OldVersion, .. } => counts.tally(Count::OldVersionsStopped),
            Fact::StoppedAtRead { has_failed: true, .. } => counts.tally(Count::ReadErrors),
            Fact::StoppedAtRead { has_failed: false, .. } => counts.tally(Count::RotRead),
            Fact::StoppedForDifference { .. } => counts.tally(Count::DivergencesNoticed),
            Fact::Moved { node, by: Input::ReceiveDone, before } => self.count_installation(node, before),
            Fact::FellQuiet { node } => {
                self.count_if(Count::FellQuiet, self.is(node, |running| running.leads))
            }
            Fact::Woke { .. } => match self.env.present {
                Event::Request { .. } => counts.tally(Count::WokenByClients),
                Event::Deliver { .. } => counts.tally(Count::WokenByPeers),
                Event::FaultBegins { .. } | Event::FaultGoesOn { .. } => counts.tally(Count::WokenByOperator),
                _ => {}
            },
            Fact::Sent { envelope: Envelope { message: Message::Append(append), .. }, .. } => {
                counts.tally_many(Count::LongAppends, (append.entries.len() > 1).into())
            }
            Fact::Decoded { packet, is_corrupted, error, .. } => {
                self.count_datagram(packet);
                // Datagrams of two boots may contradict each other, and a packet may be for another link.
                self.count_if(
                    if is_corrupted { Count::CorruptRefused } else { Count::Violations },
                    error.is_some(),
                );
            }
            Fact::Dropped { why, .. } | Fact::DiskFailed { why, .. } | Fact::Damaged { kind: why, .. } => {
                counts.tally(why)
            }
            Fact::Took { node, envelope, result, before, .. } => {
                self.count_message(node, envelope, result.is_ok(), before)
            }
            Fact::Link { is_up, .. } => {
                counts.tally(if is_up { Count::LinksUp } else { Count::LinksGivenUp })
            }
            Fact::LinksReset { .. } => counts.tally(Count::LinksReset),
            Fact::OfferedQuery { .. } => counts.tally(Count::SteadyQueries),
            Fact::OfferedCommands { tickets, .. } => {
                counts.tally_many(Count::SteadyCommands, tickets.len() as u64)
            }
            Fact::OutlivedLease { .. } => counts.tally(Count::StaleReads),
            Fact::Applied { .. } => counts.tally(Count::Applied),
            Fact::Restored { node, before, was_lost } => self.count_restore(node, before, was_lost),
            Fact::Diverged { .. } => counts.tally(Count::Divergences),
            Fact::StoreStruck { .. } => counts.tally(Count::StoreFaults),
            Fact::RoleAnnounced { node, change } => self
                .count_if(Count::Elections, change.role == RoleName::Leader && self.is(node, |it| !it.leads)),
            Fact::Ordered { node, order, refusal: None } => self.count_order(node, order),
            Fact::ToldLeaderGone { .. } => counts.tally(Count::LeadersReportedGone),
            Fact::Configures { node } => self.count_configurations(node),
            Fact::ChangeEnded { outcome, .. } => counts.tally(match outcome {
                ChangeOutcome::Done => Count::ChangesDone,
                ChangeOutcome::Cancelled => Count::ChangesCancelled,
                ChangeOutcome::TimedOut => Count::ChangesTimedOut,
                ChangeOutcome::LeaderChanged => Count::ChangesCutOff,
            }),
            Fact::Performed { op: DiskOp::Sync { .. }, has_failed: false, .. } => counts.tally(Count::Syncs),
            Fact::Performed { node, op: DiskOp::Remove { file }, has_failed: false } => {
                self.count_if(Count::SegmentsRemoved, file.starts_with(SEGMENTS) && self.is(node, |_| true))
            }
            Fact::SealAsked { .. } => counts.tally(Count::Seals),
            Fact::Loaded { node, loaded, asked_in, .. } => self.count_load(node, loaded, asked_in),
            Fact::Replaced { .. } => counts.tally(Count::Wiped),
            Fact::SnapshotGranted { .. } => counts.tally(Count::SnapshotsAsked),
            Fact::SnapshotBegun { node, length, .. } => {
                counts.tally(Count::SnapshotsFrozen);
                let is_copy = length > 0 && self.is(node, |running| running.replica.is_on_disk());
                self.env.counts.tally_many(Count::StatesCopied, is_copy.into());
            }
            Fact::SnapshotPutOff { .. } => counts.tally(Count::SnapshotsPutOff),
            Fact::NoRoom { .. } => counts.tally(Count::NoRoom),
            Fact::SnapshotTooLong { .. } => counts.tally(Count::SnapshotsTooLong),
            Fact::SnapshotRefused { .. } => counts.tally(Count::SnapshotsRefused),
            Fact::SnapshotReplaced { .. } => counts.tally(Count::SnapshotsTaken),
            Fact::Attempted { crashes, .. } => counts.tally_many(Count::RestoresRepeated, crashes),
            Fact::Drilled { is_backup, is_salvaged, .. } => {
                counts.tally(if is_backup { Count::BackupsRestored } else { Count::CopiesRestored });
                counts.tally_many(Count::CopiesSalvaged, is_salvaged.into());
            }
            Fact::Released => counts.tally(Count::Releases),
            _ => {}
        }
    }

    /// Whether a node has a process that runs, and this holds for it.
    fn is(&self, node: usize, holds: impl FnOnce(&Running<'s>) -> bool) -> bool {
        self.cluster.nodes[node].running().is_some_and(holds)
    }

    fn count_if(&mut self, effect: Count, has_happened: bool) {
        self.env.counts.tally_many(effect, has_happened.into());
    }

    fn count_report(&mut self, node: usize, report: &RecoveryReport) {
        self.env.counts.tally_many(Count::TornRead, report.torn);
        self.env.counts.tally_many(Count::Rewritten, report.rewritten);
        self.env.counts.tally_many(Count::HardStateCopyRead, report.hard_state_copies_damaged);
        self.env.counts.tally_many(Count::Orphans, report.orphans);
        let on_snapshot = report.damaged_at.as_ref().is_some_and(|(file, _)| file.starts_with(SNAPSHOTS));
        self.count_if(Count::SnapshotsDamaged, on_snapshot);
        if report.damaged_at.is_some() {
            self.env.counts.tally(Count::AbstentionsEntered);
        } else if self.cluster.nodes[node].damaged && report.hard_state_copies_damaged > 0 {
            self.env.counts.tally(Count::RotNoticed);
        }
    }

    fn count_return(&mut self, node: usize) {
        let me = self.cluster.members[node];
        let votes = self.is(node, |running| running.replica.raft().configuration().is_voter(me));
        let is_named = self.cluster.roll.live().any(|live| live.names(me));
        self.count_if(Count::BackAfterRemoval, votes && !is_named);
    }

    fn count_datagram(&mut self, packet: u32) {
        let (packet, counts) = (self.env.network.packet(packet), &mut self.env.counts);
        counts.tally(Count::Delivered);
        counts.tally_many(Count::DuplicateDelivered, packet.duplicate.into());
        let is_old = packet.generation != self.env.machines[usize::from(packet.from)].generation;
        counts.tally_many(Count::EarlierBoot, is_old.into());
    }

    fn count_message(&mut self, node: usize, envelope: &Envelope, is_taken: bool, before: &Standing) {
        self.env.counts.tally(Count::Messages);
        self.count_if(Count::OtherClusters, self.scene().is_foreign(envelope));
        match &envelope.message {
            Message::StateDigest(digest) if is_taken => {
                let is_compared = self.is(node, |it| it.replica.digest_at(digest.last.index).is_some());
                self.count_if(Count::DigestsCompared, is_compared);
            }
            _ => self.count_installation(node, before),
        }
    }

    fn count_installation(&mut self, node: usize, before: &Standing) {
        let is_newer = self.is(node, |it| it.replica.raft().snapshot_last().index > before.snapshot.index);
        self.count_if(Count::Installs, is_newer);
    }

    fn count_restore(&mut self, node: usize, before: Index, was_lost: bool) {
        self.count_if(Count::StatesReplaced, was_lost);
        self.env.counts.tally_many(Count::WrongStatesCopied, self.scene().differs(node).into());
        self.env.counts.tally(if before.0 == 0 { Count::RestoredAtStart } else { Count::RestoredRunning });
    }

    fn count_order(&mut self, node: usize, order: Order<'_>) {
        self.env.counts.tally(match order {
            Order::Transfer(_) => Count::HandoversAsked,
            Order::StepDown => Count::StepDownsAsked,
            Order::Members(_) => Count::ChangesBegun,
            Order::Level(EARLIER) => Count::LevelsLowered,
            Order::Level(_) => Count::LevelsRaised,
            Order::Cancel => return,
        });
        let is_change = matches!(order, Order::Members(_) | Order::Level(_));
        self.env
            .counts
            .tally_many(Count::ChangesAtOldLeaders, (is_change && self.scene().is_replaced(node)).into());
    }

    fn count_configurations(&mut self, node: usize) {
        let Some(log) = self.cluster.nodes[node].running().map(|it| it.replica.raft().configurations())
        else {
            return;
        };
        let (before, latest) = (&self.cluster.roll.latest[node], &log[log.len() - 1]);
        let is_left = before.1.is_joint() && !latest.1.is_joint() && latest.0 > before.0;
        let is_later = |running: &Running<'_>| {
            let raft = running.replica.raft();
            raft.is_leader() && raft.id_at(before.0).is_some_and(|entry| entry.term < raft.term())
        };
        let is_truncated = self.cluster.roll.is_truncated(node, log);
        self.count_if(Count::JointLeftLater, is_left && self.is(node, is_later));
        self.count_if(Count::ConfigurationsTruncated, is_truncated);
    }

    fn count_load(&mut self, node: usize, loaded: &Loaded, asked_in: Option<Term>) {
        let leads_again =
            |term| self.is(node, |running| running.leads && running.replica.raft().term() > term);
        self.count_if(Count::LoadsLate, asked_in.is_some_and(leads_again));
        self.env.counts.tally(match loaded {
            Loaded::Entries(_) => Count::EntriesLoaded,
            Loaded::Chunk(_) => Count::ChunksLoaded,
            Loaded::Gone => Count::LoadsGone,
            Loaded::Damaged => Count::LoadsDamaged,
        });
    }
}
