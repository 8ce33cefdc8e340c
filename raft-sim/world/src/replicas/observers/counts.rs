//! Counts the effects.

use raft_core::journal::{DiskOp, RecoveryReport};
use raft_core::message::{Envelope, Message};
use raft_core::{ChangeOutcome, Index, Loaded, Raft, RoleName, Status, Term};

use super::Audit;
use crate::cluster::node::{Process, Running};
use crate::cluster::versions::EARLIER;
use crate::counts::{self, Counter};
use crate::disk_ops::{SEGMENTS, SNAPSHOTS};
use crate::env::Event;
use crate::exemptions::Exemption;
use crate::rules::fact::{Fact, Input, Order, StopCause};

const DETECTED_CORRUPTIONS: Counter = "rot that recovery noticed";

impl<'s> Audit<'_, 's> {
    #[inline(always)]
    pub(super) fn count(&mut self, fact: Fact<'_>) {
        let counts = &mut self.env.counts;
        match fact {
            Fact::Starts { node } => counts.sometimes(counts::RESTARTS, self.cluster.nodes[node].started),
            Fact::MetDamage { .. } => counts.hit(DETECTED_CORRUPTIONS),
            Fact::Unreadable { .. } => counts.hit("starts that a failed read ended"),
            Fact::Repairs { node, report } => self.count_report(node, report),
            Fact::Recovers { is_resumed, .. } => {
                counts.sometimes("starts that kept a part of a snapshot", is_resumed)
            }
            Fact::Recovered { node, .. } => {
                let was_full = std::mem::take(&mut self.cluster.nodes[node].was_full);
                counts.sometimes("nodes that run again on a disk that had been full", was_full);
                counts.sometimes(
                    "starts with other settings than those of the other members",
                    self.env.setup.varied >> node & 1 == 1,
                );
            }
            Fact::Resumes { node } => self.count_return(node),
            Fact::Opened { node, .. } => {
                let is_repaired = self.is(node, |running| running.replica.misfit().is_some());
                self.env.counts.hit(if is_repaired {
                    "starts with a state on disk that did not fit the log"
                } else {
                    "starts that went on from a state on disk"
                });
            }
            Fact::Crashes { node } => match &self.cluster.nodes[node].process {
                Process::Down => counts.hit("power losses while the process was down"),
                Process::Recovering(_) => counts.hit("crashes during recovery"),
                Process::Running(it) => {
                    counts.sometimes("snapshots whose writing a crash ended", it.writing.is_some())
                }
            },
            Fact::StopExplained { by: StopCause::NoState, .. } => {
                counts.hit("leaders that stopped because nobody could send them a state")
            }
            Fact::StopExplained { by: StopCause::EpochOver(_), .. } => {
                counts.hit("lost members that came back, and learned that their epoch is over")
            }
            Fact::StopExplained { by: StopCause::OldVersion, .. } => {
                counts.hit("earlier versions that stopped or did not start: the feature level was raised")
            }
            Fact::StoppedAtRead { has_failed: true, .. } => counts.hit("failed reads that stopped a node"),
            Fact::StoppedAtRead { has_failed: false, .. } => counts.hit("rot that stopped a running node"),
            Fact::StoppedForDifference { .. } => {
                counts.hit("nodes that stopped because their state differed")
            }
            Fact::Moved { node, by: Input::ReceiveDone, before } => self.count_installation(node, before),
            Fact::FellQuiet { node } => {
                self.count_if("leaders that fell quiet, since the cluster was idle", self.cluster.leads(node))
            }
            Fact::Woke { .. } => match self.env.present {
                Event::Request { .. } => counts.hit("quiet nodes that a request woke"),
                Event::Deliver { .. } => counts.hit("quiet nodes that a message woke"),
                Event::FaultBegins { .. } | Event::FaultGoesOn { .. } => {
                    counts.hit("quiet nodes that the operator woke")
                }
                _ => {}
            },
            Fact::Sent { envelope: Envelope { message: Message::Append(append), .. }, .. } => {
                counts.sometimes("appends with several entries", append.entries.len() > 1)
            }
            Fact::Sent { node, envelope: Envelope { message: Message::TimeoutNow(_), .. } } => {
                let is_stalled = self.env.now < self.env.machines[node].condition.stalled_until;
                counts.sometimes("requests to succeed a leader whose disk stood still", is_stalled)
            }
            Fact::Decoded { packet, is_corrupted, error, .. } => {
                self.count_datagram(packet);
                // A packet may be for another link.
                let why = if is_corrupted { counts::CORRUPT_DATAGRAMS } else { counts::OTHER_VIOLATIONS };
                self.count_if(why, error.is_some());
            }
            Fact::Dropped { why, .. } | Fact::DiskFailed { why, .. } | Fact::Damaged { kind: why, .. } => {
                counts.hit(why)
            }
            Fact::Took { node, envelope, result, before, .. } => {
                self.count_message(node, envelope, result.is_ok(), before)
            }
            Fact::Link { is_up, .. } => {
                counts.hit(if is_up { "links that came up" } else { "links that were given up" })
            }
            Fact::LinksReset { .. } => counts.hit("hosts that dropped their links"),
            Fact::OfferedQuery { .. } => counts.hit("queries of clients that do not wait"),
            Fact::OfferedCommands { count, .. } => counts.add("commands of clients that do not wait", count),
            Fact::OutlivedLease { .. } => {
                counts.hit("stale reads under a lease that the clocks had outlived");
                counts.exempt(Exemption::ClocksBeyondBound);
            }
            Fact::Applied { applied, .. } => {
                counts.hit(counts::COMMANDS_APPLIED);
                counts.sometimes("commands of 16 KiB and more applied", applied.padding_bytes >= 16 << 10);
            }
            Fact::Restored { node, before, was_lost } => self.count_restore(node, before, was_lost),
            Fact::Diverged { .. } => counts.hit("states that differed, and only their digests showed it"),
            Fact::StoreStruck { .. } => counts.hit("processes that a fault of their store ended"),
            Fact::RoleAnnounced { node, change } => self.count_if(
                counts::ELECTIONS,
                change.role == RoleName::Leader && self.is(node, |it| !it.leads),
            ),
            Fact::Ordered { node, order, refusal: None } => self.count_order(node, order),
            Fact::ToldLeaderGone { .. } => counts.hit("nodes that were told that their leader is gone"),
            Fact::Configures { node } => self.count_configurations(node),
            Fact::ChangeEnded { outcome, .. } => counts.hit(match outcome {
                ChangeOutcome::Done => counts::MEMBERSHIP_CHANGES,
                ChangeOutcome::Cancelled => "membership changes cancelled",
                ChangeOutcome::TimedOut => "membership changes whose new voters did not catch up",
                ChangeOutcome::LeaderChanged => "membership changes cut off by a new leader",
            }),
            Fact::Defers { .. } => counts.hit("inputs that a host handled without a poll"),
            Fact::Performed { op: DiskOp::Sync { .. }, has_failed: false, .. } => counts.hit(counts::SYNCS),
            Fact::Performed { node, op: DiskOp::Remove { file }, has_failed: false, .. } => {
                self.count_if("segments removed", file.starts_with(SEGMENTS) && self.is(node, |_| true))
            }
            Fact::SealAsked { .. } => counts.hit("last batches that a host wanted vouched for when idle"),
            Fact::Loaded { node, loaded, asked_in, .. } => self.count_load(node, loaded, asked_in),
            Fact::Replaced { .. } => counts.hit("disks wiped"),
            Fact::SnapshotGranted { .. } => counts.hit(counts::SNAPSHOTS_REQUESTED),
            Fact::SnapshotBegun { node, length, ops, .. } => {
                let is_in_one_pass = matches!(ops, [DiskOp::Create { bytes: 0, .. }, ..]);
                counts.sometimes("copies of a state that began as an empty file", is_in_one_pass);
                counts.hit("snapshots begun");
                let is_copy = length > 0 && self.is(node, |running| running.replica.is_on_disk());
                self.env
                    .counts
                    .sometimes("copies of a state on disk that were written for a follower", is_copy);
            }
            Fact::SnapshotPutOff { .. } => counts.hit("snapshots that a host put off for lack of room"),
            Fact::NoRoom { .. } => counts.hit("snapshots for which a full disk had no room"),
            Fact::SnapshotTooLong { .. } => counts.hit("snapshots longer than their limit"),
            Fact::SnapshotRefused { .. } => counts.hit("snapshots overtaken before they were written"),
            Fact::SnapshotReplaced { .. } => counts.hit(counts::SNAPSHOTS_TAKEN),
            Fact::Released => counts.hit("releases whose responses have dropped a field"),
            _ => {}
        }
    }

    /// Whether a node has a process that runs, and this holds for it.
    fn is(&self, node: usize, holds: impl FnOnce(&Running<'s>) -> bool) -> bool {
        self.cluster.nodes[node].running().is_some_and(holds)
    }

    fn count_if(&mut self, effect: Counter, has_happened: bool) {
        self.env.counts.sometimes(effect, has_happened);
    }

    fn count_report(&mut self, node: usize, report: &RecoveryReport) {
        self.env.counts.add("torn batches that recovery read", report.torn);
        self.env.counts.add("batches that recovery rewrote", report.rewritten);
        self.env.counts.add("damaged hard-state copies that recovery read", report.hard_state_copies_damaged);
        self.env.counts.add("snapshot files that recovery removed", report.orphans);
        let on_snapshot = report.damaged_at.as_ref().is_some_and(|(file, _)| file.starts_with(SNAPSHOTS));
        self.count_if("damaged snapshots that recovery met", on_snapshot);
        if report.damaged_at.is_some() {
            self.env.counts.hit("abstentions entered");
        } else if self.cluster.nodes[node].damaged && report.hard_state_copies_damaged > 0 {
            self.env.counts.hit(DETECTED_CORRUPTIONS);
        }
    }

    fn count_return(&mut self, node: usize) {
        let me = self.cluster.members[node];
        let votes = self.is(node, |running| running.replica.raft().configuration().is_voter(me));
        self.count_if(
            "servers that came back and did not know of their removal",
            votes && !self.scene().is_named(node),
        );
    }

    fn count_datagram(&mut self, packet: u32) {
        let (packet, counts) = (self.env.network.packet(packet), &mut self.env.counts);
        counts.hit(counts::DATAGRAMS_DELIVERED);
        counts.sometimes(counts::DUPLICATES_DELIVERED, packet.duplicate);
        let is_old = packet.generation != self.env.machines[usize::from(packet.from)].generation;
        counts.sometimes("datagrams from an earlier boot delivered", is_old);
    }

    fn count_message(&mut self, node: usize, envelope: &Envelope, is_taken: bool, before: &Status) {
        self.env.counts.hit(counts::MESSAGES_HANDLED);
        self.count_if("messages of another cluster or epoch refused", self.scene().is_foreign(envelope));
        match &envelope.message {
            Message::StateDigest(digest) if is_taken => {
                let is_compared = self.is(node, |it| it.replica.digest_at(digest.last.index).is_some());
                self.count_if("digests of another member's state compared", is_compared);
            }
            _ => self.count_installation(node, before),
        }
    }

    fn count_installation(&mut self, node: usize, before: &Status) {
        let is_newer = self.is(node, |it| it.replica.raft().snapshot_last().index > before.snapshot.index);
        self.count_if(counts::SNAPSHOTS_INSTALLED, is_newer);
    }

    fn count_restore(&mut self, node: usize, before: Index, was_lost: bool) {
        self.count_if("damaged states that the leader's replaced", was_lost);
        self.env
            .counts
            .sometimes("wrong states that a snapshot brought back or spread", self.scene().differs(node));
        self.env.counts.hit(if before.0 == 0 {
            counts::RESTORES_AT_START
        } else {
            counts::RESTORES_WHILE_RUNNING
        });
    }

    fn count_order(&mut self, node: usize, order: Order<'_>) {
        self.env.counts.hit(match order {
            Order::Transfer(_) => counts::TRANSFERS_REQUESTED,
            Order::StepDown => "leaders asked to give their leadership up",
            Order::Members(_) => "membership changes begun",
            Order::Level(EARLIER) => "feature levels lowered",
            Order::Level(_) => "feature levels raised",
            Order::Cancel => return,
        });
        let is_change = matches!(order, Order::Members(_) | Order::Level(_));
        self.count_if(
            "membership changes asked of a leader that was replaced",
            is_change && self.scene().is_replaced(node),
        );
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
        self.count_if("joint configurations left by a later leader", is_left && self.is(node, is_later));
        self.count_if("configurations truncated", is_truncated);
    }

    fn count_load(&mut self, node: usize, loaded: &Loaded, asked_in: Option<Term>) {
        let leads_again =
            |term| self.is(node, |running| running.leads && running.replica.raft().term() > term);
        self.count_if(
            "reads for a leader that had stepped down and was elected again",
            asked_in.is_some_and(leads_again),
        );
        self.env.counts.hit(match loaded {
            Loaded::Entries(_) => "entries read back",
            Loaded::Chunk(_) => "pieces of snapshots read back",
            Loaded::Gone => "reads of data that was removed meanwhile",
            Loaded::Damaged => "reads that met damage",
        });
    }
}
