//! Combinations of circumstances that independent draws would bring together only once in hundreds or thousands of seeds.
//!
//! About two fifths of the seeds replace their faults and tasks by one of these:
//!
//! - Three of seven voters lose power under many requests.
//! - One of three voters is up to 50 ms away, and each leader is killed while it sends a long command.
//! - A follower finds its state damaged, and its links drop out more often than a snapshot takes to transfer.
//! - A follower finds its state damaged while a new member has no disk space for its snapshot.
//! - The leader's disk runs low, and two of its six followers would be bad successors.
//! - The leaders of a nearly idle cluster are killed in turn, each with commands that it has not yet sent.
//! - The operator removes a healthy voter while the disk of another one is low.
//! - A follower with a large state on disk misses hundreds of megabytes of writes.
//! - Long commands overload a slow line whose queue holds two seconds.
//! - The leader reaches only two of its four followers, and one of those has a low or hung disk.

use super::draw::{QUIET_MS, make_idle};
use super::{Appointment, LastingDraft, Network, Outage, Requests, Surge};
use crate::draw::Draw;
use crate::steps::{Fault, Links, Place, Signs, Task};
use crate::world::SECOND;

/// Each combination is in one of this many seeds.
const ONE_IN: u64 = 24;
/// The largest send buffer that Linux grants with the usual `net.core.wmem_max`.
const SEND_BUFFER_BYTES: u64 = 425_984;

impl LastingDraft {
    /// Adds the send buffer, and one of the combinations to some of the seeds.
    pub(super) fn with_coincidence(mut self) -> LastingDraft {
        let draw = &mut Draw::new(self.seed, "plan", 4);
        self.network.send_buffer_bytes = Some(SEND_BUFFER_BYTES);
        let all = [
            lose_rack,
            kill_beside_far_voter,
            repair_over_flapping_link,
            repair_beside_full_disk,
            spoil_successors,
            kill_idle_leaders,
            remove_beside_unfit_voter,
            miss_many_writes,
            overload_deep_queue,
            confine_leader,
        ];
        if let Some(combine) = all.get(draw.below(ONE_IN) as usize).filter(|_| self.byte_weight == 1) {
            (self.faults, self.tasks, self.load.surges, self.load.idle_ms) = Default::default();
            (self.voters, self.load.steady.bytes) = (self.voters.max(3), 200);
            combine(draw, &mut self);
            let light = SECOND * 2 / 5 / self.cost(self.load.steady.bytes);
            self.load.steady.per_second = self.load.steady.per_second.min(light);
        }
        self
    }
}

/// Three of seven voters lose power, while clients read much.
fn lose_rack(draw: &mut Draw<'_>, plan: &mut LastingDraft) {
    (plan.voters, plan.seconds, plan.load.steady.per_second) = (7, 60, draw.between(100, 300));
    (0..3).for_each(|place| plan.add_fault(QUIET_MS, None, Place::Follower(place), Fault::PowerLoss));
}

/// One voter is at another site. Each leader in turn is killed while a long command is on its way, so the logs of its followers differ.
fn kill_beside_far_voter(draw: &mut Draw<'_>, plan: &mut LastingDraft) {
    (plan.voters, plan.signs, plan.network.far_us) = (3, Signs::True, draw.between(5_000, 25_000));
    (plan.has_default_settings, plan.has_mixed_settings) = (true, false);
    for at_ms in (QUIET_MS..60_000).step_by(8_000) {
        let requests = Requests { per_second: 1, reads_percent: 0, bytes: draw.log_uniform(10_000, 100_000) };
        let target = Some(Place::Leader);
        plan.load.surges.push(Surge { at_ms, for_ms: 1, requests, target, is_once: true });
        let at_ms = at_ms + draw.between(2, 10);
        plan.add_fault(at_ms, Some(1_000), Place::Leader, Fault::Kill);
    }
}

/// A follower needs a snapshot whose transfer takes longer than its links stay up.
fn repair_over_flapping_link(draw: &mut Draw<'_>, plan: &mut LastingDraft) {
    plan.network.bytes_per_second = draw.between(1_250_000, 2_500_000);
    plan.hardware.state_bytes = plan.network.bytes_per_second * draw.between(4, 8);
    let flap = Fault::Flap(Links::All, draw.between(3_000, 5_000), draw.between(200, 700));
    plan.add_fault(QUIET_MS, None, Place::Follower(0), flap);
    plan.add_fault(QUIET_MS, None, Place::Follower(0), Fault::StateDamaged);
}

/// A follower needs a new snapshot while the leader offers an older one to a new member that has no space for it.
fn repair_beside_full_disk(draw: &mut Draw<'_>, plan: &mut LastingDraft) {
    (plan.load.past, plan.hardware.state_bytes) = (1_200, draw.between(2_000_000, 8_000_000));
    plan.tasks.push(Appointment { at_ms: QUIET_MS, what: Task::AddAndPromote });
    plan.add_fault(QUIET_MS + 1, None, Place::Newest, Fault::DiskFull(1_000_000));
    plan.add_fault(QUIET_MS + draw.between(1_000, 10_000), None, Place::Follower(0), Fault::StateDamaged);
}

/// The leader's disk runs low, and its first and last followers would be bad successors. Rankings tend to break ties towards these two.
fn spoil_successors(draw: &mut Draw<'_>, plan: &mut LastingDraft) {
    (plan.voters, plan.seconds) = (7, 50);
    let what = if draw.below(3) == 0 { Fault::StoreHung } else { Fault::Cut(Links::Followers) };
    [0, 5].into_iter().for_each(|place| plan.add_fault(QUIET_MS, None, Place::Follower(place), what));
    plan.add_fault(QUIET_MS + draw.below(10_000), None, Place::Leader, Fault::DiskFull(100_000_000));
}

/// The leaders of a nearly idle cluster are killed in turn, each with commands that its slow line has not carried yet.
fn kill_idle_leaders(draw: &mut Draw<'_>, plan: &mut LastingDraft) {
    plan.network.bytes_per_second = draw.between(2_000_000, 20_000_000);
    let kill = |at_ms| Outage { at_ms, for_ms: Some(1_000), target: Place::Leader, what: Fault::Kill };
    plan.faults.extend((QUIET_MS..80_000).step_by(15_000).map(kill));
    make_idle(draw, plan);
}

/// The operator removes one of two healthy voters, although the third one can't serve.
fn remove_beside_unfit_voter(draw: &mut Draw<'_>, plan: &mut LastingDraft) {
    plan.voters = 3;
    plan.add_fault(QUIET_MS, None, Place::Follower(0), Fault::DiskFull(100_000_000));
    plan.tasks.push(Appointment {
        at_ms: 2 * QUIET_MS + draw.below(5_000),
        what: Task::Remove(Place::Follower(1)),
    });
}

/// A follower misses hundreds of megabytes of writes, and a copy of its state would still take much longer than that log.
fn miss_many_writes(draw: &mut Draw<'_>, plan: &mut LastingDraft) {
    (plan.byte_weight, plan.seconds, plan.network) = (16, 70, Network::FAST);
    (plan.hardware.is_on_disk, plan.hardware.state_bytes) = (true, 1 << 30);
    plan.hardware.install_bytes_per_second = 20_000_000;
    plan.load.steady = Requests { per_second: 150, reads_percent: 10, bytes: 100_000 };
    let for_ms = Some(draw.between(15_000, 25_000));
    plan.add_fault(QUIET_MS, for_ms, Place::Follower(0), Fault::Kill);
}

/// Long commands overload a slow line whose queue holds seconds.
fn overload_deep_queue(draw: &mut Draw<'_>, plan: &mut LastingDraft) {
    (plan.network.bytes_per_second, plan.network.queue_ms) = (draw.between(2_000_000, 4_000_000), 2_000);
    let requests = Requests { per_second: 4, reads_percent: 0, bytes: 900_000 };
    plan.load.surges.push(Surge { at_ms: QUIET_MS, for_ms: 30_000, requests, target: None, is_once: true });
}

/// The leader reaches a bare majority, in which one disk is low or hung. The only voter that reaches all has just left the leadership.
fn confine_leader(draw: &mut Draw<'_>, plan: &mut LastingDraft) {
    let (low, at_ms) = (Fault::DiskFull(100_000_000), QUIET_MS + draw.between(3_000, 10_000));
    (plan.voters, plan.seconds) = (5, 50);
    plan.add_fault(QUIET_MS, Some(1_000), Place::Leader, low);
    let what = if draw.below(2) == 0 { low } else { Fault::DiskHung };
    plan.add_fault(at_ms, None, Place::Follower(1), what);
    (2..4).for_each(|place| plan.add_fault(at_ms, None, Place::Leader, Fault::Cut(Links::With(place))));
}
