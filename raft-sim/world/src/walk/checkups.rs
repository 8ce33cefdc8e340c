//! A feature that does nothing breaks no rule of safety, and a timer mostly makes up for it. So a cluster that has come to rest uses one
//! feature, and that must have its whole effect. Messages and disks take no time here, so nothing may wait for a timer.
//!
//! A checkup is left out with priorities, real links or mixed settings, and while a node has lost data. It takes a refusal for the end of a request.

use raft_core::journal::Directory;
use raft_core::message::{Append, Message};
use raft_core::replica::erased::Erased;
use raft_core::replica::recording::Recorder;
use raft_core::replica::{ReplicaAction, Scrubber};
use raft_core::{Advice, Config, Index, Instant, LogId, Refused, Round, Span, Target};
use raft_sim_oracles::oracle::is_quorum;

use super::damage::rot;
use super::host::{Cluster, FreeSpace};
use super::inputs::{Aimed, Forgery};
use super::rules::{Goal, Verdict, broken, forged};
use super::settings::{ELECTION_TIMEOUT, HEARTBEAT};
use crate::disk::SECTOR;
use crate::steps::Move;
use crate::world::Host;

/// After so many heartbeat intervals, no fault counts against a member any more.
const FORGIVEN: u64 = 2 * ELECTION_TIMEOUT / HEARTBEAT;
/// A member does not revoke the report that its disk is low. Its leader believes it for this many microseconds.
const LOW_REPORT_LASTS: u64 = 1_500_000;

/// How long a disk stays full, in heartbeat intervals. The follower then gets half as long to catch up, which is four times the
/// leader's longest back-off.
const FULL_DISK_BEATS: u64 = 64 * ELECTION_TIMEOUT / HEARTBEAT;

/// A round of a scrubber reads a disk at so many bytes a second.
const SCRUB_RATE: u64 = 1 << 16;

fn demand(holds: bool, rule: &str, node: usize, lack: &str) -> Verdict {
    if holds { Ok(()) } else { broken(rule, node, &format!("{lack}, in an idle cluster")) }
}

impl Cluster<'_> {
    pub(super) fn check_up(&mut self, entry: usize) -> Verdict {
        self.come_to_rest(entry)?;
        let low_for =
            self.space_changed_at.map_or(0, |at| (at + LOW_REPORT_LASTS).saturating_sub(self.world.log.now));
        self.wait(FORGIVEN.max(low_for.div_ceil(HEARTBEAT)))?;
        self.come_to_rest(entry)?;
        self.settle(entry)?;
        // Priorities move the leadership at times of their own, and links pace their datagrams.
        let is_steady = self.rules.is_whole()
            && !self.world.is_timed()
            && !self.settings.has_wires
            && !self.settings.is_mixed
            && !self.settings.has_priorities();
        let Some(leader) = self.leader().filter(|_| is_steady) else { return Ok(()) };
        let node = self.member_from((entry + usize::from(entry == leader)) % self.nodes.len());
        self.world.log.counts.hit("checkups in walks");
        self.check_scrub(node)?;
        self.check_requests(leader, node)?;
        let is_spare = node != leader && is_quorum(self.rules.members(), |it| it != self.nodes[node].member);
        match self.world.dice.below(10) {
            2 if is_spare => self.check_damaged_source(leader, node),
            9 => self.check_repair(self.member_from(entry)),
            8 if self.rules.can_spare(self.nodes[leader].member) => self.check_rollback(leader),
            7 if is_spare => self.check_pin(leader, node).and_then(|()| self.check_full_disk(leader, node)),
            5 if is_spare => {
                self.check_restart(leader, node).and_then(|()| self.check_lost_append(leader, node))
            }
            5 if node != leader => self.check_restart(leader, node),
            6 if is_spare => self.check_forged_snapshot(leader, node),
            4 if node != leader && !self.rules.has_bad_clock(leader) => {
                self.check_reserve(leader, node).and_then(|()| self.check_contradiction(leader, node))
            }
            0 if node != leader => self.check_removal(leader, node),
            1 | 2 if node != leader && self.rules.members().is_voter(self.nodes[node].member) => {
                self.check_handover(leader, node)
            }
            _ => self.check_leader(leader).and_then(|()| self.check_long_snapshot(leader)),
        }
    }

    pub(super) fn at(&mut self, node: usize) -> &mut Recorder<Erased> {
        self.replica_mut(node).expect("all nodes of a cluster at rest run")
    }

    fn carry_out(&mut self, node: usize) -> Verdict {
        self.poll_soon(node)?;
        self.flow(u64::MAX)
    }

    /// Tells a node that its disk is low on space.
    fn report_low_disk(&mut self, node: usize) -> Verdict {
        self.set_free_space(node, FreeSpace::Low)?;
        self.carry_out(node)
    }

    fn check_requests(&mut self, leader: usize, node: usize) -> Verdict {
        // Otherwise a follower learns of a commit by the next heartbeat.
        let node = if self.settings.replica.raft.commit_notices { node } else { leader };
        for what in [Move::Query, Move::Open, Move::Commands, Move::Close, Move::Query] {
            self.ask(what, node)?;
            self.flow(u64::MAX)?;
            let has_ended = !self.rules.requests.has_open(node);
            demand(has_ended, "slow-answer", node, "needs a timer to end a request")?;
        }
        Ok(())
    }

    fn check_leader(&mut self, leader: usize) -> Verdict {
        self.wait(1)?;
        let now = self.reading(leader);
        let has_leases = self.settings.replica.raft.lease_drift_ppm.is_some();
        let has_tried_handover = self.rules.has_asked_successor(leader);
        let raft = self.at(leader).raft();
        // That one is about its last snapshot, however old.
        let is_content = matches!(raft.advice(), None | Some(Advice::FollowerOvertaken { .. }));
        demand(is_content, "advice", leader, "advises other settings")?;
        let is_lease_right = raft.has_lease(now) == has_leases || raft.is_quiet() || has_tried_handover;
        demand(is_lease_right, "lease", leader, "does not have a lease as its settings say")
    }

    /// A follower with an open request hears from a leader that has another entry than its last committed one. It must stop for good.
    fn check_contradiction(&mut self, leader: usize, node: usize) -> Verdict {
        let (now, from, from_boot) =
            (self.reading(node), self.nodes[leader].member, self.at(leader).raft().boot());
        self.ask(Move::Query, node)?;
        let is_open = self.rules.requests.has_open(node);
        let replica = self.at(node);
        let (term, index) = (replica.raft().term().next(), replica.raft().status().commit);
        let previous = LogId { term, index };
        let append =
            Append { term, round: Round(1), previous, entries: Vec::new().into(), commit: previous.index };
        let envelope = forged(replica.raft(), from, from_boot, Message::Append(append));
        _ = replica.handle_message(now, envelope);
        demand(replica.stopping().is_some(), "fail-stop", node, "keeps running with a conflicting log")?;
        let mut actions = std::iter::from_fn(|| replica.poll_action());
        let has_replied = actions.any(|action| matches!(action, ReplicaAction::Reply(..)));
        // No other rule holds after such a lie.
        self.world.inputs.take(&mut |_, _| true);
        demand(has_replied || !is_open, "fail-stop", node, "stops, and leaves a request open")
    }

    /// A follower drops the leader's probe while it runs its rollback check, and must get another one as soon as that check is over.
    fn check_restart(&mut self, leader: usize, node: usize) -> Verdict {
        let others = (0..self.nodes.len()).filter(|other| ![node, leader].contains(other));
        others.for_each(|other| self.world.inputs.cuts[other] = 1 << node);
        // The usual timer would repeat the probe as soon as the next heartbeat does.
        self.configure(leader, |it| it.retransmit_after = it.election_timeout);
        self.configure(leader, |it| it.retransmit_min = it.retransmit_after);
        self.crash(node)?;
        self.flow(u64::MAX)?;
        self.ask(Move::Commands, leader)?;
        self.flow(u64::MAX)?;
        self.wait(1 + self.settings.replica.raft.recall_timeout.0.div_ceil(HEARTBEAT))?;
        let is_in_time = self.lacks_no_append(leader, node);
        demand(is_in_time, "slow-start", node, "waits for a retransmission after its restart")
    }

    /// An outage delays an acknowledgement, and so inflates the measured round trip. An append that is lost afterwards must be
    /// retransmitted after an election timeout all the same.
    fn check_lost_append(&mut self, leader: usize, node: usize) -> Verdict {
        for (from, lost_to, outage) in [(node, u8::MAX, 2 * FORGIVEN), (leader, 1 << node, 0)] {
            self.world.inputs.cuts = Default::default();
            self.wait(FORGIVEN)?;
            self.world.inputs.cuts[from] = lost_to;
            self.ask(Move::Commands, leader)?;
            self.flow(u64::MAX)?;
            self.wait(outage)?;
        }
        self.world.inputs.cuts = Default::default();
        self.wait(1 + ELECTION_TIMEOUT / HEARTBEAT)?;
        demand(self.lacks_no_append(leader, node), "liveness", node, "waits too long for a lost append")
    }

    /// Whether a follower has its leader's whole log, or needs a snapshot. Its pieces arrive in any order, which only a timer repairs.
    fn lacks_no_append(&mut self, leader: usize, node: usize) -> bool {
        let [has, led] = [node, leader].map(|it| self.at(it).raft().status());
        has.last == led.last || has.last.index.next() < led.log_start
    }

    /// The leader's disk is rolled back by a few commands. Only its followers can tell it how far it had committed.
    fn check_rollback(&mut self, leader: usize) -> Verdict {
        self.nodes[leader].copy = None;
        self.copy_disk(leader);
        self.make(Move::Commands, leader)?;
        self.wait(2)?;
        let committed = self.rules.committed();
        self.restore_copy(leader)?;
        let has = self.at(leader).raft().status();
        demand(has.abstaining || has.last.index >= committed, "set-back", leader, "misses its rollback")
    }

    /// A node's scrubber finds damage, and the node gets rid of the damaged file without any client's help.
    fn check_repair(&mut self, node: usize) -> Verdict {
        self.rot(node);
        for _ in 0..self.nodes[node].disk.names().count() {
            (0..4).try_for_each(|_| self.make(Move::Scrub, node))?;
            self.wait(1)?;
        }
        let is_intact = self.after_power_loss(self.nodes[node].disk.clone()).is_ok();
        demand(is_intact, "scrub", node, "does not repair its disk")
    }

    /// A follower misses some entries, and its leader takes a snapshot of them.
    fn leave_behind(&mut self, leader: usize, node: usize) -> Verdict {
        self.world.inputs.isolate(node);
        // A leader keeps its log for a follower that has made progress lately.
        self.wait(2 * FORGIVEN + 1)?;
        self.grow_and_snapshot(leader)?;
        self.world.inputs.cuts = Default::default();
        self.crash(node)
    }

    fn grow_and_snapshot(&mut self, leader: usize) -> Verdict {
        [Move::Commands, Move::Open, Move::Open, Move::Snapshot]
            .into_iter()
            .try_for_each(|what| self.make(what, leader).and_then(|()| self.flow(u64::MAX)))
    }

    pub(super) fn configure(&mut self, node: usize, change: fn(&mut Config)) {
        let now = self.reading(node);
        let Some(process) = &mut self.nodes[node].process else { return };
        change(&mut process.config);
        process
            .node
            .replica_mut()
            .reconfigure(now, process.config.clone())
            .expect("these settings are valid");
        self.note_reconfigured(node);
    }

    /// A follower catches up although its leader must read the entries from a damaged disk.
    fn check_damaged_source(&mut self, leader: usize, node: usize) -> Verdict {
        self.configure(leader, |it| (it.trailing_entries, it.cache_bytes_max) = (16, 0));
        self.leave_behind(leader, node)?;
        self.rot(leader);
        self.come_to_rest(node)
    }

    /// A leader reports a snapshot above its limit. If it took that snapshot again and again, the rule `busy-loop` would fail.
    fn check_long_snapshot(&mut self, leader: usize) -> Verdict {
        self.configure(leader, |it| it.snapshot_bytes_max = 1);
        self.grow_and_snapshot(leader)?;
        let is_said = matches!(self.at(leader).advice(), Some(Advice::StateTooLong { .. }));
        // A store writes a copy only for a follower.
        let has_store = self.settings.store.is_some();
        demand(is_said || has_store, "advice", leader, "does not say that its snapshot is too long")
    }

    /// No new snapshot replaces one that a live follower is receiving, before `pinned_bytes_max` were applied after it.
    fn check_pin(&mut self, leader: usize, node: usize) -> Verdict {
        self.aimed.loses = Some(|it| matches!(it, Message::SnapshotChunk(_)));
        self.leave_behind(leader, node)?;
        self.wait(2)?;
        let (before, next) =
            (self.at(leader).raft().status(), self.at(node).raft().status().last.index.next());
        let is_roomy =
            self.nodes[leader].process.as_ref().is_some_and(|it| it.config.pinned_bytes_max >= 1 << 20);
        if before.log_start <= next || !is_roomy || self.settings.padding > 0 {
            return Ok(());
        }
        self.grow_and_snapshot(leader)?;
        let is_kept = self.at(leader).raft().snapshot_last() == before.snapshot;
        // One such failure of the rule `waste` is unexplained, and no plan reproduces it: seed 86300286 at commit a9549927.
        demand(is_kept, "waste", leader, "replaces a snapshot that a follower is receiving")?;
        // After a late tick, the pin of a silent follower ends between two heartbeats, and so needs a timer of its own.
        self.world.inputs.isolate(node);
        self.pass(HEARTBEAT * 3 / 2)?;
        self.flow(u64::MAX)?;
        self.wait(FORGIVEN)
    }

    /// A follower has had no room for a snapshot for long. Its leader backs off, but must still notice soon that there is room again.
    fn check_full_disk(&mut self, leader: usize, node: usize) -> Verdict {
        self.configure(leader, |it| it.trailing_entries = 0);
        self.aimed = Aimed { full_disks: 1 << node, ..Aimed::default() };
        self.leave_behind(leader, node)?;
        self.wait(FULL_DISK_BEATS)?;
        self.aimed.full_disks = 0;
        let covered = self.at(leader).raft().snapshot_last().index;
        self.wait(FULL_DISK_BEATS / 2)?;
        let has_snapshot = self.at(node).raft().status().last.index >= covered;
        demand(has_snapshot, "liveness", node, "gets no snapshot soon after its disk has room again")
    }

    /// A faulty leader names too low a last entry for its snapshot, which the snapshot's digest does not cover. The snapshot has later
    /// sessions, so the follower must refuse it. No other rule holds after such a lie, which is why a checkup is the last step of a walk.
    fn check_forged_snapshot(&mut self, leader: usize, node: usize) -> Verdict {
        let next = self.at(node).raft().status().last.index.next();
        self.configure(leader, |it| it.trailing_entries = 0);
        self.forgery = Some(Forgery { named: next, real: next });
        self.leave_behind(leader, node)?;
        let led = self.at(leader).raft().status();
        let is_a_lie = led.snapshot == led.last && led.last.index > Index(next.0 + 1);
        self.nodes.iter_mut().flat_map(|it| &mut it.process).for_each(|it| it.recordings = None);
        _ = self.wait(FORGIVEN);
        self.world.inputs.take(&mut |_, _| true);
        let Some(process) = self.nodes[node].process.as_ref().filter(|_| is_a_lie) else { return Ok(()) };
        let has_restored =
            [process.applier.applied(), process.node.replica().raft().snapshot_last().index] == [next; 2];
        demand(!has_restored, "restore", node, "restores sessions that are newer than their snapshot")
    }

    /// A leader with nothing left but the reserve of its disk takes no forwarded command. Only a store has commands that free room.
    fn check_reserve(&mut self, leader: usize, node: usize) -> Verdict {
        let (commands, elections) = (self.rules.requests.commands(), self.rules.elections());
        self.report_low_disk(leader)?;
        self.ask(Move::Commands, node)?;
        self.flow(u64::MAX)?;
        let may_take = self.settings.store.is_some() || self.rules.elections() > elections;
        let has_refused = self.rules.requests.commands() == commands;
        demand(has_refused || may_take, "disk-reserve", leader, "accepts a command without disk space")
    }

    /// A voter takes over in the next term, unless its disk is low.
    fn check_handover(&mut self, leader: usize, node: usize) -> Verdict {
        let is_low = self.world.dice.one_in(3) && !self.rules.has_bad_clock(node);
        if is_low {
            self.report_low_disk(node)?;
            self.wait(2)?;
        }
        let (now, id, term) =
            (self.reading(leader), self.nodes[node].member.id, self.at(leader).raft().term());

        let recalls = self.rules.recalls;
        let result = self.at(leader).transfer_leadership(now, Some(id));
        self.carry_out(leader)?;
        if is_low {
            let has_refused = result == Err(Refused::NoSuccessor);
            return demand(has_refused, "transfer", leader, "hands over to a voter whose disk is low");
        }
        let has_taken_over = self.leader() == Some(node) && self.at(node).raft().term() == term.next();
        demand(result.is_ok(), "transfer", leader, "refuses to hand over")?;
        demand(has_taken_over, "transfer", leader, "does not hand over at once")?;
        // The new leader needs no write of a client before it changes the members.
        if self.rules.recalls > recalls { Ok(()) } else { self.check_removal(node, leader) }
    }

    /// A member learns of its removal before it would campaign, and is then left alone.
    fn check_removal(&mut self, leader: usize, node: usize) -> Verdict {
        let (now, member, present) = (self.reading(leader), self.nodes[node].member, self.rules.members());
        let mut target =
            Target { learners: present.learners.clone(), ..Target::of_voters(present.voters.iter()) };
        target.voters.remove(member);
        target.learners.remove(member);
        let term = self.at(leader).raft().term();
        let Ok(id) = self.at(leader).change_membership(now, target.clone()) else {
            return demand(false, "membership-change", leader, "refuses to remove a follower");
        };
        self.rules.change_began(leader, id, Goal::Members(target), term, self.elapsed(leader));
        self.carry_out(leader)?;
        // A leader that has refused commands for a lack of space counts itself as unfit until its next heartbeat.
        if self.space_changed_at.is_some() && self.rules.members().names(member) {
            self.wait(1)?;
        }
        let is_removed = !self.rules.members().names(member);
        demand(is_removed, "membership-change", leader, "needs a timer to remove a follower")?;
        self.wait(2)?;
        let raft = self.at(node).raft();
        let is_told = raft.configuration_at(raft.status().commit).is_some_and(|it| !it.names(member));
        demand(is_told, "membership-change", node, "is not told that its removal is committed")?;
        let is_dropped = self.at(leader).raft().progress().iter().all(|it| it.member != member);
        demand(is_dropped, "waste", leader, "still replicates to a server that knows of its removal")
    }

    /// One round over a damaged copy keeps its pace, and ends. It reports the damage once, if a start would mind it.
    fn check_scrub(&mut self, node: usize) -> Verdict {
        let mut disk = self.nodes[node].disk.clone();
        let is_rotten = !self.world.dice.one_in(4) && rot(&mut disk, &mut self.world.dice).is_some();
        let is_refused = self.after_power_loss(disk.clone()).is_err();
        let (mut scrubber, mut now, mut reports, mut bytes) = (Scrubber::new(Instant(0)), Instant(0), 0, 0);
        scrubber.set_pace(now, SCRUB_RATE, Span(0));
        let replica = &*self.at(node);
        for _ in 0..=disk.names().count() as u64 + disk.used() / SECTOR as u64 {
            now = scrubber.next_tick().unwrap_or(now);
            let Some(job) = scrubber.poll(now, replica) else { break };
            let scrubbed = job.run(&mut |file, offset, bytes| Directory::read(&disk, file, offset, bytes));
            bytes += scrubbed.bytes();
            reports += u64::from(scrubber.finish(now, scrubbed, replica).is_some());
        }
        demand(scrubber.rounds() == 1, "scrub", node, "does not end a round of its scrubber")?;
        let due = u64::from(is_refused)..=u64::from(is_rotten);
        demand(due.contains(&reports), "scrub", node, "does not report each damaged file once")?;
        let is_paced = bytes > 0
            && (bytes..=2 * bytes).contains(&(now.0 * SCRUB_RATE / 1_000_000))
            && (is_rotten || bytes <= disk.used());
        demand(is_paced, "scrub", node, "does not scrub at its pace")
    }
}
