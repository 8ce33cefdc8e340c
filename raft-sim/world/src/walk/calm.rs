//! The end of each round: all faults end, and the cluster must come to rest by itself. Only then is it asked for something, since a
//! request or a restart cures much.

use raft_core::{Entry, Index, Raft};

use super::host::{Cluster, Node};
use super::ledger::{Ledger, Store};
use super::rules::{Verdict, broken};
use super::settings::MACHINES_MAX;
use crate::disk_ops::{SEGMENTS, SNAPSHOTS};
use crate::steps::Move;

/// The heartbeat intervals that a cluster gets to settle, and as many to serve. The longest timeout of a request is 102.
pub(super) const BEATS_MAX: u64 = 300;
/// Of those, so many in a row must pass in silence. Members with priorities ask for the leadership more rarely.
const IDLE_BEATS: u64 = 4;

impl Cluster<'_> {
    pub(super) fn end_faults(&mut self) -> Verdict {
        self.inputs.calm();
        self.mend_stores()
    }

    pub(super) fn mend_stores(&mut self) -> Verdict {
        for process in self.nodes.iter_mut().filter_map(|node| node.process.as_mut()) {
            let store = Store::of(&mut process.applier).filter(|store| !store.is_failing());
            store.into_iter().for_each(|store| store.calls_left.set(u64::MAX));
        }
        self.flow(u64::MAX)
    }

    pub(super) fn free_disk_space(&mut self) -> Verdict {
        for node in 0..self.nodes.len() {
            if self.rules.requests.is_low(node) {
                self.make(Move::DiskLow, node)?;
            }
            if self.nodes[node].process.as_ref().is_some_and(|process| process.has_put_off) {
                self.make(Move::Snapshot, node)?;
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
        self.read_back(entry)?;
        self.log.counts.hit("calms in which the cluster of a walk settled");
        [Move::Query, Move::Commands].into_iter().try_for_each(|what| self.serve(what, entry))
    }

    pub(super) fn calm(&mut self, entry: usize) -> Verdict {
        self.come_to_rest(entry)?;
        match self.dice.below(24) {
            0 => self.idle(entry),
            1 | 2 => self.compact(entry),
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
            && self.settings.priorities == [0; MACHINES_MAX]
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
        let (node, limits) = (self.member_from(entry), self.settings.replica.raft.clone());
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
        self.inputs.isolate(leader);
        self.serve(Move::Query, entry)?;
        self.end_faults()
    }

    pub(super) fn settle(&mut self, entry: usize) -> Verdict {
        for beats in 0.. {
            let Some((node, lack)) = self.unsettled() else { break };
            if beats == BEATS_MAX {
                self.rules.check_survivable()?;
                return broken("liveness", node, &format!("{lack}, long after the faults have ended"));
            }
            // Only a request shows a quiet cluster that it has no leader.
            if self.settings.replica.raft.quiescence && self.leader().is_none() && beats % 8 == 7 {
                self.ask(Move::Query, self.member_from(entry))?;
            }
            self.wait(1)?;
        }
        Ok(())
    }

    /// One member must carry a request out. Its client tries again, since the leader may change.
    fn serve(&mut self, what: Move, entry: usize) -> Verdict {
        let (served, mut node) = (self.rules.requests.served(), entry);
        for _ in 0..BEATS_MAX {
            node = self
                .leader()
                .filter(|_| what == Move::Commands && !self.settings.replica.forwarding)
                .unwrap_or(self.member_from(entry));
            if !self.rules.requests.has_open(node) {
                let commands = self.rules.requests.commands();
                self.ask(what, node)?;
                self.flow(u64::MAX)?;
                if what == Move::Commands && self.rules.requests.commands() > commands {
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
        let Some(time) = Ledger::of(&mut process.applier).time else { return Ok(()) };
        self.rules.check_lag(leader, process.replica.raft().term(), self.log.now - time.as_micros())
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

    /// A node that is not at rest, and what it lacks.
    fn unsettled(&mut self) -> Option<(usize, &'static str)> {
        let Some(leader) = self.leader() else { return Some((self.member_from(0), "has no leader")) };
        let (led, members) = (self.replica(leader)?.raft().status(), self.rules.members());
        for (node, Node { process, member, disk, .. }) in self.nodes.iter_mut().enumerate() {
            let Some(process) = process else { return Some((node, "does not run")) };
            let (replica, ledger) = (&process.replica, Ledger::of(&mut process.applier));
            let (raft, status, memory) = (replica.raft(), replica.raft().status(), replica.raft().memory());
            let of_all = [
                (self.rules.requests.has_open(node), "has not ended a request"),
                (self.rules.change_of(node).is_some(), "has not ended a change"),
                (raft.is_leader() && (node != leader || !members.is_voter(*member)), "still leads"),
                (!replica.is_disk_idle() || memory.unsynced > 0, "has not written all"),
            ];
            let follows = (status.term, raft.leader()) == (led.term, Some(led.member));
            let is_snapshot_due = raft.applied_since_snapshot()
                >= self.settings.snapshot_threshold(replica.disk_use().snapshot);
            let of_members = [
                (!follows, "does not follow the leader"),
                (status.last != led.last, "has another log than the leader"),
                (status.abstaining, "abstains"),
                (replica.is_damaged() || ledger.is_damaged, "has a damaged state"),
                (replica.applied() != led.last.index, "has not applied all"),
                (replica.is_joining(), "has not compared its state since it joined"),
                (raft.configuration() != members || members.is_joint(), "has not the final members"),
                (ledger.alarm.is_some(), "has not woken its state machine"),
                (memory.incoming + memory.read_back > 0, "buffers unneeded entries or chunks"),
                (raft.is_snapshot_pinned(), "pins a snapshot that no follower needs"),
                (disk.names().filter(|it| it.starts_with(SNAPSHOTS)).count() > 1, "keeps two snapshots"),
                (is_snapshot_due, "takes no snapshot"),
            ];
            let mut lacks = of_all.iter().chain(if members.names(*member) { &of_members[..] } else { &[] });
            if let Some((_, lack)) = lacks.find(|(is_lacking, _)| *is_lacking) {
                return Some((node, lack));
            }
        }
        None
    }
}
