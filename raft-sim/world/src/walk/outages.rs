//! Progress without healing: each node of a minority has a lasting fault, and the others must elect a leader and serve.
//!
//! Healing hides many defects, because the node that returns has the log or casts the vote that was missing. So an outage begins in the
//! middle of the random faults, and ends all of those, but not its own. Some outages strike an idle cluster instead.

use raft_core::{Raft, Term};

use super::host::Cluster;
use super::inputs::Aimed;
use super::rules::{End, Verdict, broken};
use super::settings::{ELECTION_TIMEOUT, HEARTBEAT, MACHINES_MAX};
use crate::steps::{Fault, Links, Move};
use crate::world::Host;

/// The longest write latency of a slow disk, in heartbeat intervals. It exceeds the longest randomized election timeout.
const SLOW_DISK_BEATS: u64 = 2 * ELECTION_TIMEOUT / HEARTBEAT + 2;
/// How long availability is measured, in heartbeat intervals. One command is sent in each.
const SERVICE_BEATS: u64 = 60;
/// This many leaders in a row that are no voters are a cycle, and no coincidence.
const LATEST_LEADERS: usize = 3;
/// This many terms without a leader show that the candidates keep splitting the vote.
const SPLIT_TERMS: u64 = 10;

#[derive(Clone, Copy)]
struct Outage {
    /// By node. The nodes with a fault are a minority.
    faults: [Option<Fault>; MACHINES_MAX],
    /// The disks of all nodes are slow.
    has_slow_disks: bool,
}

impl Outage {
    fn struck(self) -> impl Iterator<Item = (usize, Fault)> {
        self.faults.into_iter().enumerate().filter_map(|(node, fault)| Some((node, fault?)))
    }

    /// The nodes that have a fault, as bits.
    fn minority(self) -> u8 {
        self.struck().fold(0, |bits, (node, _)| bits | 1 << node)
    }
}

impl Cluster<'_> {
    pub(super) fn endure_outage(&mut self, first: usize) -> Verdict {
        let is_idle = self.settings.replica.raft.quiescence && self.world.dice.one_in(2);
        if is_idle {
            self.come_to_rest(first)?;
            self.wait(ELECTION_TIMEOUT / HEARTBEAT)?;
        }
        let first = self.leader().filter(|_| is_idle).unwrap_or(first);
        let Some(outage) = self.draw_outage(first) else { return Ok(()) };
        self.world.log.counts.hit("outages of a minority in walks");
        self.world.calm();
        self.aimed = Aimed { holds_batches: outage.has_slow_disks, ..Aimed::default() };
        // The other faults begin before any input is handled, or the cluster would first recover from the random ones.
        let (of_space, others): (Vec<_>, Vec<_>) =
            outage.struck().partition(|(_, fault)| matches!(fault, Fault::DiskLow | Fault::DiskFull(_)));
        others.into_iter().try_for_each(|(node, fault)| self.begin_fault(node, fault, u64::MAX))?;
        self.heal_stores()?;
        self.free_disk_space()?;
        of_space.into_iter().try_for_each(|(node, fault)| self.begin_fault(node, fault, u64::MAX))?;
        if self.settings.may_quiesce() {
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
        if self.settings.has_priorities() && !outage.has_slow_disks {
            let mut served = 0;
            for _ in 0..SERVICE_BEATS {
                served += u64::from(self.try_command(outage)?);
                self.wait(1)?;
            }
            if served < SERVICE_BEATS / 2 && self.rules.has_quorum_without(outage.minority()) {
                return fails_in(outage, &format!("serves only {served} of {SERVICE_BEATS} commands"));
            }
        }
        Ok(())
    }

    /// An idle cluster cannot see that it has no leader, so the hosts wake their nodes. Recent messages that arrive again must not put
    /// those back to sleep. If all nodes know the members, one voter is enough.
    fn wake_majority(&mut self, outage: Outage, know_members: bool) -> Verdict {
        let is_voter = |node: &usize| self.rules.members().is_voter(self.nodes[*node].member);
        let mut healthy = (0..self.nodes.len()).filter(|node| outage.faults[*node].is_none());
        let woken = if know_members { Vec::from_iter(healthy.find(is_voter)) } else { healthy.collect() };
        for node in woken {
            let now = self.reading(node);
            self.replica_mut(node).into_iter().for_each(|replica| replica.wake(now));
            self.poll_soon(node)?;
            self.world.inputs.echo_latest(node);
        }
        self.flow(u64::MAX)
    }

    /// None if the cluster can spare no node.
    fn draw_outage(&mut self, first: usize) -> Option<Outage> {
        use Fault::{Cut, DiskFull, DiskHung, DiskLow, LostEntries};
        use Links::{All, In, Out};
        let (d, machines) = (&mut self.world.dice, self.nodes.len());
        let mut outage = Outage { faults: [None; MACHINES_MAX], has_slow_disks: d.one_in(4) };
        for node in [first, d.place(machines), d.place(machines)] {
            // Only the messages between nodes tell a leader that it reaches too few healthy voters.
            let others = 1 << d.place(machines) | 1 << d.place(machines);
            let partial =
                if self.settings.is_bare { All } else { Links::Machines { to: others, from: others } };
            let faults = [
                Cut(All),
                Cut(All),
                Cut(partial),
                Cut(In),
                Cut(Out),
                LostEntries,
                DiskHung,
                DiskLow,
                DiskFull(0),
            ];
            if self.rules.has_quorum_without(outage.minority() | 1 << node) {
                outage.faults[node] = Some(d.pick(&faults));
            }
        }
        Some(outage).filter(|outage| outage.minority() != 0)
    }

    /// Lets time pass until the cluster has reached a goal. It need not, if a membership change has made the minority necessary.
    fn await_in(
        &mut self,
        outage: Outage,
        lack: &str,
        is_reached: &mut dyn FnMut(&mut Self) -> Result<bool, End>,
    ) -> Verdict {
        // A vote waits behind the entries that a disk has yet to write, and a batch may hold only one of them.
        // An open request may not have reached a log yet.
        let entries = self.longest_log() + self.rules.requests.open_count();
        let writing = if outage.has_slow_disks { 2 * SLOW_DISK_BEATS * entries } else { 0 };
        let term = self.highest_term();
        for beat in 1..=self.recovery_beats() + writing {
            if !self.rules.has_quorum_without(outage.minority()) || is_reached(self)? {
                return Ok(());
            }
            if beat % SLOW_DISK_BEATS == 0 {
                self.world.inputs.release_all();
            }
            self.wait(1)?;
        }
        // The only intact state cannot be copied from a full disk, so this majority is not healthy.
        if self.lacks_state(outage)
            && self.leader().is_some_and(|it| outage.faults[it] == Some(Fault::DiskFull(0)))
        {
            return Ok(());
        }
        self.world.log.trace.world.known_defect = self.known_defect(outage, term);
        fails_in(outage, lack)
    }

    /// Whether each voter without a lasting fault waits for a snapshot to replace its damaged state.
    fn lacks_state(&self, outage: Outage) -> bool {
        let is_voter = |node: &usize| self.rules.members().is_voter(self.nodes[*node].member);
        let mut healthy =
            (0..self.nodes.len()).filter(|node| outage.faults[*node].is_none()).filter(is_voter);
        healthy.all(|node| self.replica(node).is_some_and(|it| it.is_damaged()))
    }

    /// The defect of `docs/reference/known-issues.md` that keeps this majority from serving. In two of them, each leader must leave an
    /// election timeout after its election, and slow disks let it finish nothing in that time.
    fn known_defect(&self, outage: Outage, term_before: u64) -> Option<&'static str> {
        let is_demoted = |node: usize| !self.rules.members().is_voter(self.nodes[node].member);
        let leaders: Vec<usize> = self.rules.leaders_after(Term(term_before)).collect();
        let lost_terms = self.highest_term().saturating_sub(term_before + leaders.len() as u64);
        let mut latest_leaders = leaders.into_iter().rev().take(LATEST_LEADERS);
        let has_hung_leader = self.leader().is_some_and(|leader| {
            let status = self.replica(leader).map(|it| it.raft().status());
            outage.faults[leader] == Some(Fault::DiskHung)
                && status.is_some_and(|it| it.durable == it.last.index)
        });
        if has_hung_leader {
            Some("idle-leader-with-a-hung-disk")
        } else if !outage.has_slow_disks {
            None
        } else if self.lacks_state(outage) {
            Some("slow-disks-without-a-state")
        } else if latest_leaders.len() == LATEST_LEADERS && latest_leaders.all(is_demoted) {
            Some("slow-disks-after-a-demotion")
        } else {
            (lost_terms >= SPLIT_TERMS).then_some("slow-disks-split-the-vote")
        }
    }

    fn highest_term(&self) -> u64 {
        (0..self.nodes.len()).filter_map(|node| Some(self.replica(node)?.raft().term().0)).fold(0, u64::max)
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
        // A node that misses some links may keep the leadership, if it reaches a majority.
        let may_lead = |node: usize| match outage.faults[node].and_then(Fault::links) {
            Some(Links::Machines { to, .. }) => self.rules.has_quorum_without(to & !(1 << node)),
            links => links.is_none(),
        };
        let is_settled = |raft: &Raft| raft.is_leader() && raft.status().commit == raft.status().last.index;
        (0..self.nodes.len())
            .find(|node| may_lead(*node) && self.replica(*node).is_some_and(|it| is_settled(it.raft())))
    }
}

fn fails_in(outage: Outage, lack: &str) -> Verdict {
    let disks = if outage.has_slow_disks { " with slow disks" } else { "" };
    let faults: Vec<String> =
        outage.struck().map(|(node, fault)| format!("n{} has the fault {fault:?}", node + 1)).collect();
    let what = format!("is in a majority{disks} that {lack}, while {}", faults.join(" and "));
    broken("liveness", outage.minority().trailing_ones() as usize, &what)
}
