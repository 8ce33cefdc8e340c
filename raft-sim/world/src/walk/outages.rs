//! Progress without healing: a minority of the nodes has a lasting fault, and the others must elect a leader and serve.
//!
//! Healing hides many defects, because the node that returns has the log or casts the vote that was missing. So an outage begins in the
//! middle of the random faults, and ends all of those, but not its own. Some outages strike an idle cluster instead.

use raft_core::Raft;

use super::calm::BEATS_MAX;
use super::host::Cluster;
use super::inputs::Lasting;
use super::rules::{End, Verdict, broken};
use super::settings::{ELECTION_TIMEOUT, HEARTBEAT, MACHINES_MAX};
use crate::steps::Move;

/// The longest write latency of a slow disk, in heartbeat intervals. It exceeds the longest randomized election timeout.
const SLOW_DISK_BEATS: u64 = 2 * ELECTION_TIMEOUT / HEARTBEAT + 2;
/// How long availability is measured, in heartbeat intervals. One command is sent in each.
const SERVICE_BEATS: u64 = 60;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    Partition,
    LostIncoming,
    LostOutgoing,
    LostEntries,
    HungDisk,
}

#[derive(Clone, Copy)]
struct Outage {
    fault: Fault,
    /// The nodes that have the fault, as bits.
    minority: u8,
    /// The disks of all nodes are slow.
    has_slow_disks: bool,
}

impl Outage {
    fn strikes(self, node: usize) -> bool {
        self.minority >> node & 1 == 1
    }

    fn words(self) -> &'static str {
        match self.fault {
            Fault::Partition => "is cut off",
            Fault::LostIncoming => "receives nothing",
            Fault::LostOutgoing => "reaches nobody",
            Fault::LostEntries => "receives no entries",
            Fault::HungDisk => "has hung disks",
        }
    }

    /// By sender: the receivers that it does not reach, as bits.
    fn cuts(self) -> [u8; MACHINES_MAX] {
        std::array::from_fn(|node| match self.fault {
            Fault::Partition | Fault::LostOutgoing if self.strikes(node) => u8::MAX,
            Fault::Partition | Fault::LostIncoming => self.minority,
            Fault::LostOutgoing | Fault::LostEntries | Fault::HungDisk => 0,
        })
    }

    fn lasting(self) -> Lasting {
        let of = |fault| if self.fault == fault { self.minority } else { 0 };
        let slow_disks = if self.has_slow_disks { u8::MAX } else { 0 };
        Lasting {
            loses_entries: of(Fault::LostEntries),
            hung_disks: of(Fault::HungDisk),
            slow_disks,
            full_disks: 0,
        }
    }
}

impl Cluster<'_> {
    pub(super) fn endure_outage(&mut self, first: usize) -> Verdict {
        let is_idle = self.settings.replica.raft.quiescence && self.dice.one_in(2);
        if is_idle {
            self.come_to_rest(first)?;
            self.wait(ELECTION_TIMEOUT / HEARTBEAT)?;
        }
        let first = self.leader().filter(|_| is_idle).unwrap_or(first);
        let Some(outage) = self.draw_outage(first) else { return Ok(()) };
        self.log.counts.hit("outages of a minority in walks");
        for node in (0..self.nodes.len()).filter(|node| outage.strikes(*node)) {
            self.log.note(node, &|| format!("{} from now on", outage.words()));
        }
        self.inputs.calm();
        (self.inputs.cuts, self.inputs.lasting) = (outage.cuts(), outage.lasting());
        self.mend_stores()?;
        self.free_disk_space()?;
        if self.settings.replica.raft.quiescence {
            self.wake_majority(outage, is_idle)?;
        }
        self.await_in(outage, "elects no leader", &mut |it| Ok(it.leader_in(outage).is_some()))?;
        // Two slow batches can outlast `proposal_timeout`, so it is enough that a command is applied then.
        let done = |it: &Self| {
            if outage.has_slow_disks {
                it.rules.requests.commands() as u64
            } else {
                it.rules.requests.served()
            }
        };
        let before = done(self);
        self.await_in(outage, "serves no command", &mut |it| {
            it.try_command(outage).map(|_| done(it) > before)
        })?;
        // Priorities must not cost the service, although the preferred voter cannot lead.
        if self.settings.priorities != [0; MACHINES_MAX] && !outage.has_slow_disks {
            let mut served = 0;
            for _ in 0..SERVICE_BEATS {
                served += u64::from(self.try_command(outage)?);
                self.wait(1)?;
            }
            if served < SERVICE_BEATS / 2 && self.rules.has_quorum_without(outage.minority) {
                return fails_in(outage, &format!("serves only {served} of {SERVICE_BEATS} commands"));
            }
        }
        Ok(())
    }

    /// An idle cluster cannot see that it has no leader, so the hosts wake their nodes. Recent messages that arrive again must not put
    /// those back to sleep. If all nodes know the members, one voter is enough.
    fn wake_majority(&mut self, outage: Outage, know_members: bool) -> Verdict {
        let is_voter = |node: &usize| self.rules.members().is_voter(self.nodes[*node].member);
        let mut healthy = (0..self.nodes.len()).filter(|node| !outage.strikes(*node));
        let woken = if know_members { Vec::from_iter(healthy.find(is_voter)) } else { healthy.collect() };
        for node in woken {
            let now = self.reading(node);
            self.nodes[node].process.iter_mut().for_each(|it| it.replica.wake(now));
            self.poll_soon(node)?;
            self.inputs.echo_latest(node);
        }
        self.flow(u64::MAX)
    }

    /// None if the cluster can spare no node.
    fn draw_outage(&mut self, first: usize) -> Option<Outage> {
        use Fault::*;
        let (d, mut minority) = (&mut self.dice, 0);
        for node in [first, d.place(self.nodes.len()), d.place(self.nodes.len())] {
            if self.rules.has_quorum_without(minority | 1 << node) {
                minority |= 1 << node;
            }
        }
        let fault = d.pick(&[Partition, Partition, LostIncoming, LostOutgoing, LostEntries, HungDisk]);
        (minority != 0).then(|| Outage { fault, minority, has_slow_disks: d.one_in(4) })
    }

    /// Lets time pass until the cluster has reached a goal. It need not, if a membership change has made the minority necessary.
    fn await_in(
        &mut self,
        outage: Outage,
        lack: &str,
        is_reached: &mut dyn FnMut(&mut Self) -> Result<bool, End>,
    ) -> Verdict {
        // A vote waits behind the entries that a disk has yet to write, and a batch may hold only one of them.
        let writing = if outage.has_slow_disks { 2 * SLOW_DISK_BEATS * self.longest_log() } else { 0 };
        for beat in 1..=BEATS_MAX + writing {
            if !self.rules.has_quorum_without(outage.minority) || is_reached(self)? {
                return Ok(());
            }
            if beat % SLOW_DISK_BEATS == 0 {
                self.inputs.finish_slow_batches();
            }
            self.wait(1)?;
        }
        fails_in(outage, lack)
    }

    /// The number of entries in the longest log. No disk has more to write.
    fn longest_log(&self) -> u64 {
        let statuses = (0..self.nodes.len()).filter_map(|node| Some(self.replica(node)?.raft().status()));
        statuses.map(|it| it.last.index.next().0 - it.log_start.0).max().unwrap_or(0)
    }

    /// Returns whether the leader has served a request at once.
    fn try_command(&mut self, outage: Outage) -> Result<bool, End> {
        let served = self.rules.requests.served();
        if let Some(leader) = self.leader_in(outage).filter(|leader| !self.rules.requests.has_open(*leader)) {
            self.ask(Move::Commands, leader)?;
            self.flow(u64::MAX)?;
        }
        Ok(self.rules.requests.served() > served)
    }

    /// A leader that can reach the majority, and that has committed its whole log.
    fn leader_in(&self, outage: Outage) -> Option<usize> {
        let is_connected = matches!(outage.fault, Fault::LostEntries | Fault::HungDisk);
        let is_settled = |raft: &Raft| raft.is_leader() && raft.status().commit == raft.status().last.index;
        (0..self.nodes.len()).find(|node| {
            (is_connected || !outage.strikes(*node))
                && self.replica(*node).is_some_and(|it| is_settled(it.raft()))
        })
    }
}

fn fails_in(outage: Outage, lack: &str) -> Verdict {
    let disks = if outage.has_slow_disks { " with slow disks" } else { "" };
    let what = format!("is in a majority{disks} that {lack}, while a minority {}", outage.words());
    broken("liveness", outage.minority.trailing_ones() as usize, &what)
}
