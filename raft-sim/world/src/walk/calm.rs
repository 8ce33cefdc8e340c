//! The end of each round: all faults end, and the cluster must come to rest by itself. Only then is it asked for something, since a
//! request or a restart cures much.

use raft_core::{Entry, Index, Raft};

use super::host::{Cluster, FreeSpace, Machine};
use super::inputs::Aimed;
use super::ledger::{Ledger, Store};
use super::rules::{Verdict, broken};

use crate::disk_ops::{SEGMENTS, SNAPSHOTS};
use crate::steps::Move;
use crate::world::{HEARTBEAT, Host, Server};

/// The heartbeat intervals that a cluster gets to settle, and as many to serve. The longest timeout of a request is 102.
pub(super) const BEATS_MAX: u64 = 300;
/// Of those, so many in a row must pass in silence. Members with priorities ask for the leadership more rarely.
const IDLE_BEATS: u64 = 4;

impl Cluster<'_> {
    pub(super) fn end_faults(&mut self) -> Verdict {
        self.world.calm();
        self.aimed = Aimed::default();
        self.heal_stores()
    }

    pub(super) fn heal_stores(&mut self) -> Verdict {
        for node in 0..self.nodes.len() {
            self.nodes[node].store_disk.heal();
            let Machine { process: Some(process), store_disk, .. } = &mut self.nodes[node] else { continue };
            let store = Store::of(&mut process.applier).filter(|store| !store.is_failing());
            store.into_iter().for_each(|store| store.calls_left.set(u64::MAX));
            (process.fails_write, process.fails_read) = (false, false);
            if store_disk.struck().is_some() {
                self.crash(node)?;
            }
        }
        self.flow(u64::MAX)
    }

    /// All disks get free space again.
    pub(super) fn free_disk_space(&mut self) -> Verdict {
        for node in 0..self.nodes.len() {
            self.set_free_space(node, FreeSpace::Ample)?;
            // The node's timers for these states, and for silent peers of its links, need a monotonic clock.
            let awaits_timer = self.settings.has_wires
                || self.has_calls(node)
                || self.nodes[node]
                    .process
                    .as_ref()
                    .is_some_and(|it| it.was_short_of_space || it.is_shutting_down);
            if awaits_timer && self.rules.has_bad_clock(node) {
                self.crash(node)?;
            }
        }
        self.flow(u64::MAX)
    }

    /// Clients turn to `entry`, if that is a member.
    pub(super) fn come_to_rest(&mut self, entry: usize) -> Verdict {
        self.end_faults()?;
        self.free_disk_space()?;
        self.settle(entry)?;
        self.rules.settled();
        self.world.log.counts.hit("calms in which the cluster of a walk settled");
        if !self.is_audited() {
            return Ok(());
        }
        self.survey_disks()?;
        self.read_back(entry)?;
        let command = self.world.dice.pick(&[Move::Commands, Move::Commands, Move::Call]);
        [Move::Query, command].into_iter().try_for_each(|what| self.serve(what, entry))
    }

    pub(super) fn calm(&mut self, entry: usize) -> Verdict {
        self.come_to_rest(entry)?;
        match self.world.dice.below(24) {
            _ if !self.is_audited() => Ok(()),
            0 => self.idle(entry),
            // With latency, a leader rightly keeps the entries whose acknowledgements are still on their way.
            1 | 2 if !self.world.is_timed() => self.compact(entry),
            3 => self.join_all(),
            4 if self.rules.members().voters.len() > 1 => {
                let elections = self.rules.elections();
                self.insist(Move::Transfer, "does not hand over", &|it| it.rules.elections() > elections)
            }
            5 | 6 if self.rules.members().voters.len() > 2 && self.rules.is_whole() => {
                self.lose_leader(entry)
            }
            _ => Ok(()),
        }
    }

    pub(super) fn join_all(&mut self) -> Verdict {
        self.insist(Move::Join, "does not make all servers voters", &|it| {
            it.rules.members().voters.len() == it.nodes.len()
        })
    }

    /// Members that have nothing to do say nothing but heartbeats, and fall quiet if they may.
    fn idle(&mut self, entry: usize) -> Verdict {
        let may_sleep = self.settings.replica.raft.quiescence
            && !self.settings.is_mixed
            && !self.settings.has_priorities()
            && self.rules.members().members().count() == self.nodes.len();
        for _ in 0..BEATS_MAX / IDLE_BEATS {
            let before = self.rules.chatter;
            self.wait(IDLE_BEATS)?;
            if self.rules.chatter == before
                && (!may_sleep || self.replica(entry).is_some_and(|it| it.raft().is_quiet()))
            {
                return Ok(());
            }
        }
        self.rules.check_survivable()?;
        broken("liveness", entry, "and its cluster have nothing to do, but do not become idle")
    }

    /// After a snapshot, a disk has no more log than `trailing_entries` need.
    fn compact(&mut self, entry: usize) -> Verdict {
        let node = self.member_from(entry);
        let Some(process) = &self.nodes[node].process else { return Ok(()) };
        let limits = process.settings.replica.raft.clone();
        let cached = |raft: &Raft| raft.entries(Index(0)).map(Entry::size).sum::<u64>();
        for _ in 0..BEATS_MAX {
            self.make(Move::Limits, node)?;
            self.serve(Move::Commands, entry)?;
            self.settle(entry)?;
            self.make(Move::Snapshot, node)?;
            self.flow(u64::MAX)?;
            let segments = self.nodes[node].disk.names().filter(|it| it.starts_with(SEGMENTS)).count();
            let is_small = |raft: &Raft| {
                let entries = raft.status().last.index.next().0 - raft.status().log_start.0;
                entries <= limits.trailing_entries
                    && (entries > 0 || segments <= 1)
                    && cached(raft) <= limits.cache_bytes_max
            };
            if self.replica(node).is_some_and(|it| is_small(it.raft())) {
                return Ok(());
            }
            self.wait(1)?;
        }
        let files = self.nodes[node].disk.names().filter(|it| it.starts_with(SEGMENTS)).count();
        let bytes = self.replica(node).map_or(0, |it| cached(it.raft()));
        let what =
            format!("keeps more log than its settings say: {bytes} bytes in memory, and {files} segments");
        broken("disk-use", node, &what)
    }

    /// The operator repeats an order until it has had its effect.
    fn insist(&mut self, what: Move, lack: &str, is_done: &dyn Fn(&Self) -> bool) -> Verdict {
        for _ in 0..BEATS_MAX {
            self.make(what, self.leader().unwrap_or_default())?;
            self.flow(u64::MAX)?;
            if is_done(self) {
                return Ok(());
            }
            self.wait(1)?;
        }
        self.rules.check_survivable()?;
        broken("liveness", self.leader().unwrap_or_default(), &format!("{lack}, in a cluster without faults"))
    }

    /// The others must serve without it.
    fn lose_leader(&mut self, entry: usize) -> Verdict {
        let Some(leader) = self.leader().filter(|leader| *leader != self.member_from(entry)) else {
            return Ok(());
        };
        self.world.inputs.isolate(leader);
        self.serve(Move::Query, entry)?;
        self.end_faults()
    }

    /// The heartbeat intervals that the cluster gets to recover from now on. It may first have to commit a backlog, and to wait for a
    /// node's next attempt at a snapshot.
    pub(super) fn recovery_beats(&self) -> u64 {
        let retries = self.nodes.iter().flat_map(|it| &it.process).map(|it| it.retries_snapshot_at);
        let pause = retries.fold(0, u64::max).saturating_sub(self.world.log.now);
        BEATS_MAX + (self.flooding_time() + pause) / HEARTBEAT
    }

    pub(super) fn settle(&mut self, entry: usize) -> Verdict {
        let (committed, beats_max) = (self.rules.committed(), self.recovery_beats());
        for beats in 0.. {
            let Some((node, lack)) = self.unsettled(committed) else { break };
            if beats == beats_max {
                self.rules.check_survivable()?;
                self.world.log.trace.world.known_defect = self.known_defect_at(node);
                return broken("liveness", node, &format!("{lack}, long after the faults have ended"));
            }
            // Only a request shows a quiet cluster that it has no leader.
            if self.settings.may_quiesce() && self.leader().is_none() && beats % 8 == 7 {
                self.wake_up(self.member_from(entry))?;
            }
            self.wait(1)?;
        }
        Ok(())
    }

    /// The defect of `docs/reference/known-issues.md` that keeps a node from recovering.
    fn known_defect_at(&self, node: usize) -> Option<&'static str> {
        let is_quiet = self.replica(self.leader()?)?.raft().is_quiet();
        let raft = self.replica(node)?.raft();
        let is_ignored = is_quiet && raft.status().abstaining && raft.leader().is_none();
        let has_cause = raft.configuration() != self.rules.members();
        // A complete node reaches each peer that it still knows, and learns of the others from it.
        let is_helpless = self.settings.is_bare || raft.configuration().members().count() <= 1;
        (is_helpless && is_ignored && has_cause).then_some("quiet-cluster-ignores-damage")
    }

    /// A query wakes a node. The clients of an application decide themselves what they send, so there the host wakes it.
    pub(super) fn wake_up(&mut self, node: usize) -> Verdict {
        if self.application.is_none() {
            return self.ask(Move::Query, node);
        }
        let now = self.reading(node);
        self.replica_mut(node).into_iter().for_each(|replica| replica.wake(now));
        self.poll_soon(node)
    }

    /// One member must carry a request out. Its client tries again, since the leader may change.
    fn serve(&mut self, what: Move, entry: usize) -> Verdict {
        let (served, mut node) = (self.rules.requests.served(), entry);
        for _ in 0..BEATS_MAX {
            node = if what == Move::Query { self.member_from(entry) } else { self.entry_for_commands(entry) };
            if !self.rules.requests.has_open(node) && !self.has_calls(node) {
                let commands = self.rules.requests.commands();
                if what == Move::Call { self.call_client(what, node) } else { self.ask(what, node) }?;
                self.flow(u64::MAX)?;
                if what == Move::Commands
                    && !self.world.is_timed()
                    && self.rules.requests.commands() > commands
                {
                    self.check_replicated_time()?;
                }
            }
            if self.rules.requests.served() > served {
                return Ok(());
            }
            self.wait(1)?;
        }
        self.rules.check_survivable()?;
        broken("liveness", node, "serves no request in a cluster without faults")
    }

    /// A command was applied at the moment of its proposal, so the leader's state shows how far the replicated time is behind.
    fn check_replicated_time(&mut self) -> Verdict {
        let Some(leader) = self.leader() else { return Ok(()) };
        let Some(process) = &mut self.nodes[leader].process else { return Ok(()) };
        let Some(time) = Ledger::of(&mut process.applier).and_then(|it| it.time) else { return Ok(()) };
        self.rules.check_lag(
            leader,
            process.node.replica().raft().term(),
            self.world.log.now - time.as_micros(),
        )
    }

    /// The first node from this one on that is a member, and knows the others.
    pub(super) fn member_from(&self, first: usize) -> usize {
        let members = self.rules.members();
        let knows = |raft: &Raft| {
            members.names(raft.identity().member) && raft.configuration().voters == members.voters
        };
        let mut nodes = (first..first + self.nodes.len()).map(|node| node % self.nodes.len());
        nodes.find(|node| self.replica(*node).is_some_and(|it| knows(it.raft()))).unwrap_or(first)
    }

    /// A node that is not at rest, and what it lacks. The entries through `committed` were committed when the faults ended.
    fn unsettled(&mut self, committed: Index) -> Option<(usize, &'static str)> {
        let Some(leader) = self.leader() else { return Some((self.member_from(0), "has no leader")) };
        (0..self.nodes.len()).find_map(|node| {
            let lack = self.lack_of_service(node, leader, committed);
            // An application's timers may never let its cluster become idle.
            lack.or_else(|| self.is_audited().then(|| self.lack_of_rest(node, leader))?)
                .map(|lack| (node, lack))
        })
    }

    /// Why a node has not recovered from the faults.
    fn lack_of_service(&self, node: usize, leader: usize, committed: Index) -> Option<&'static str> {
        let Machine { process: Some(process), member, .. } = &self.nodes[node] else {
            return Some("does not run");
        };
        let (replica, raft) = (process.node.replica(), process.node.replica().raft());
        let (led, members) = (self.replica(leader)?.raft().status(), self.rules.members());
        let is_member = members.names(*member);
        let follows = (raft.term(), raft.leader()) == (led.term, Some(led.member));
        first_lack(&[
            (self.rules.requests.has_open(node) || self.has_calls(node), "has not ended a request"),
            (self.rules.change_of(node).is_some(), "has not ended a change"),
            (process.is_shutting_down, "has not shut down"),
            (self.rules.requests.is_low(node), "has not noticed its free disk space"),
            (raft.is_leader() && (node != leader || !members.is_voter(*member)), "still leads"),
            (is_member && !follows, "does not follow the leader"),
            (is_member && raft.status().abstaining, "abstains"),
            (is_member && raft.status().copied, "still distrusts its copied files"),
            (is_member && replica.is_damaged(), "has a damaged state"),
            (is_member && replica.applied() < committed, "has not applied all"),
            (
                is_member && (raft.configuration() != members || members.is_joint()),
                "has not the final members",
            ),
        ])
    }

    /// Why a node that runs the ledger is not idle.
    fn lack_of_rest(&mut self, node: usize, leader: usize) -> Option<&'static str> {
        let last = self.replica(leader)?.raft().status().last;
        let Machine { process: Some(process), member, disk, .. } = &mut self.nodes[node] else { return None };
        let (replica, ledger) = (process.node.replica(), Ledger::of(&mut process.applier)?);
        let (raft, memory) = (replica.raft(), replica.raft().memory());
        if !replica.is_disk_idle() || memory.unsynced > 0 {
            return Some("has not written all");
        }
        let threshold =
            process.settings.snapshot_threshold(replica.disk_use().snapshot, self.settings.store.is_some());
        let lack = first_lack(&[
            (raft.status().last != last, "has another log than the leader"),
            (ledger.is_damaged, "has a damaged state"),
            (replica.applied() != last.index, "has not applied all"),
            (replica.is_joining(), "has not compared its state since it joined"),
            (ledger.alarm.is_some(), "has not woken its state machine"),
            (memory.incoming + memory.read_back > 0, "buffers unneeded entries or chunks"),
            (raft.is_snapshot_pinned(), "pins a snapshot that no follower needs"),
            (disk.names().filter(|it| it.starts_with(SNAPSHOTS)).count() > 1, "keeps two snapshots"),
            (raft.applied_since_snapshot() >= threshold, "takes no snapshot"),
        ]);
        lack.filter(|_| self.rules.members().names(*member))
    }
}

fn first_lack(lacks: &[(bool, &'static str)]) -> Option<&'static str> {
    lacks.iter().find(|(is_lacking, _)| *is_lacking).map(|(_, lack)| *lack)
}
