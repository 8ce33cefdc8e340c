//! Stages in which some groups want more of a link or a disk than there is. The other groups must keep their share.

use raft_sim_world::steps::{Fault, Rate};
use raft_sim_world::world::{Host, Verdict};

use super::{REST_TIMEOUTS, Run};
use crate::load::AVAILABILITY_TIMEOUTS;
use crate::plan::{LONG_PADDING_BYTES, TIMEOUT};
use crate::progress;
use crate::service::Wish;

/// This many groups grow to another node at once. A third of them are in stores.
const GROWING_GROUPS: usize = 30;
const NARROW: Rate = Rate { bytes_per_second: 200_000, queue_bytes: 10_000 };
/// A short write beside a busy group takes at most this many election timeouts.
const FAIR_TIMEOUTS: u64 = 4;

impl Run<'_> {
    /// Many groups of the first node get a second voter behind a narrow link. The copies of their stores must not pile up on the first disk,
    /// and a voter of another group that needs a snapshot must not wait for them.
    pub(super) fn grow(&mut self) -> Verdict {
        self.stage("many groups grow to a node behind a narrow link");
        let (small, growing) = (self.found_groups(1, 3)?[0], self.found_groups(GROWING_GROUPS, 1)?);
        // Each snapshot takes about an election timeout: on the link, or in reads of its chunks.
        let rate = self.cluster.env.rate().map_or(NARROW, |rate| rate.min(NARROW)).bytes_per_second;
        let ballast = (rate * TIMEOUT / 1_000_000).min(24 * self.cluster.setup.options.chunk_bytes_max);
        growing.iter().for_each(|group| self.cluster.judge.groups[*group].ballast = ballast);
        // The first node is to send all snapshots.
        (1..3).for_each(|node| _ = self.cluster.call(node, |groups, _| groups.drain(true)));
        self.pass(5 * TIMEOUT)?;
        self.begin_fault(2, Fault::Kill, u64::MAX)?;
        self.cut_logs(&[&growing[..], &[small]].concat())?;
        self.end_faults(u64::MAX)?;
        self.begin_fault(2, Fault::Kill, self.cluster.env.now() + 5 * TIMEOUT)?;
        self.begin_fault(1, Fault::Narrow(NARROW), u64::MAX)?;
        growing.iter().for_each(|group| self.operator.grow(*group, 1));
        self.cluster.env.count("judged: many groups grow at once");
        while !self.cluster.is_fit(2, small) {
            self.round()?;
            self.count_copies(&growing);
        }
        self.load.demand(&self.cluster, small, Wish::Write);
        self.wait_for(AVAILABILITY_TIMEOUTS, &|run| progress::caught_up(&run.cluster, small, 2))?;
        self.heal(u64::MAX)?;
        self.drain(None)
    }

    /// Writes more entries than a snapshot leaves in the log, and has the first two nodes take snapshots.
    fn cut_logs(&mut self, groups: &[usize]) -> Verdict {
        for _ in 0..20 {
            groups.iter().for_each(|group| _ = self.load.ask(&mut self.cluster, *group, 0, Wish::Write, 0));
            self.round()?;
        }
        for id in Vec::from_iter(groups.iter().map(|group| self.cluster.judge.groups[*group].id)) {
            (0..2).for_each(|node| _ = self.cluster.call(node, |groups, now| groups.take_snapshot(now, id)));
        }
        self.wait_for(REST_TIMEOUTS, &|run| progress::at_rest(&run.cluster))
    }

    /// A further copy may overtake those that have not advanced for three election timeouts, so only the new ones count.
    fn count_copies(&mut self, groups: &[usize]) {
        let is_new_copy = |group: &&usize| {
            let seat = self.cluster.judge.seat(**group, 0);
            self.cluster.replica(0, **group).is_some_and(|replica| replica.has_copy())
                && seat.is_some_and(|seat| self.cluster.env.now() < seat.frozen_at + 2 * TIMEOUT)
        };
        let copies = groups.iter().filter(is_new_copy).count();
        if copies > 2 * self.cluster.setup.options.copies_max + 1 {
            self.cluster.env.breach("copies", None, 0, &format!("has copies of {copies} stores on its disk"));
        }
    }

    /// The clients of one group send long commands to a follower, faster than its link carries them. A short write to another group, at
    /// the same node, must not wait for them.
    pub(super) fn flood_follower(&mut self) -> Verdict {
        self.stage("long commands fill the link of a follower");
        let groups = self.found_groups(2, 2)?;
        let Some(leader) = self.cluster.leader(groups[0]) else { return Ok(()) };
        let (busy, light, follower) = (groups[0], groups[1], 1 - leader);
        let usual = self.cluster.env.rate().replace(Rate { bytes_per_second: 400_000, queue_bytes: 20_000 });
        for _ in 0..3 {
            for _ in 0..40 {
                self.load.ask(&mut self.cluster, busy, follower, Wish::Write, LONG_PADDING_BYTES);
            }
            self.pass(TIMEOUT)?;
            let asked = self.cluster.env.now();
            self.load.demand(&self.cluster, light, Wish::Write);
            self.load.ask(&mut self.cluster, light, follower, Wish::Write, 0);
            self.pass(FAIR_TIMEOUTS * TIMEOUT)?;
            self.cluster.env.count("judged: a short write beside a busy group");
            if self.load.owes(&self.cluster, asked) {
                let what = format!("takes more than {FAIR_TIMEOUTS} election timeouts for a short write");
                self.cluster.env.breach("fair-share", light, follower, &what);
            }
        }
        *self.cluster.env.rate() = usual;
        self.drain(None)
    }
}
