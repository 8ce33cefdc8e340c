//! The plans of users' subjects and state machines. Their states and commands are as long as they make them.

use super::draw::each_fault;
use super::{LastingDraft, Network};
use crate::plan::{Mode, Wishes};
use crate::steps::{Fault, Links, Task};
use crate::subject::Capabilities;
use crate::world::SECOND;

/// The longest command of a bare subject.
const COMMAND_BYTES: u64 = 200;
/// The usual length of a user's run: in seconds here, and in the events of `Check::events`.
const USUAL_LENGTH: (u64, u64) = (100, 27_000);

/// A kind of fault or load that `Lasting::without` can leave out, because many Raft implementations do not claim to tolerate it.
///
/// Even without all of these, machines are killed, paused and isolated, temporarily or permanently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Hardship {
    /// Individual links that are cut in one or both directions, that flap, or that delay datagrams.
    BadLinks,
    /// Disks that are full, slow or hung, or whose syncs fail; state machines that are slow or hung.
    BadDisks,
    /// Networks with low bandwidth, high latency, persistent loss, or duplicated datagrams.
    SlowNetworks,
    /// Bursts, and more requests than the cluster can take.
    Overload,
    /// Changes of the voters. The cluster must complete each change that is possible.
    Changes,
}

impl LastingDraft {
    /// The plan of a seed for a bare subject.
    #[must_use]
    pub fn for_subject(seed: u64, can: &Capabilities, wishes: &Wishes, without: &[Hardship]) -> LastingDraft {
        let Capabilities { changes_members: changes, transfers, snapshots, .. } = *can;
        let mut plan =
            LastingDraft { is_bare: true, ..LastingDraft::for_any_raft(seed).fitted(wishes, without) };
        plan.faults.retain(|fault| !matches!(fault.what, Fault::StoreSlow(_) | Fault::StoreHung));
        plan.tasks.retain(|task| !is_change(task.what) || (changes && wishes.voters.is_none()));
        plan.tasks.retain(|task| !matches!(task.what, Task::HandOver(_)) || transfers);
        plan.tasks.retain(|task| !matches!(task.what, Task::AddInVain(_) | Task::ReplaceInVain(..)));
        let capacity = (SECOND / plan.cost(COMMAND_BYTES)).min(200);
        let load = &mut plan.load;
        load.past = if snapshots { load.past.min(capacity / 2) } else { 0 };
        load.steady.per_second = load.steady.per_second.min(capacity / 4).max(1);
        load.surges.iter_mut().for_each(|surge| surge.is_once = false);
        for requests in load.surges.iter_mut().map(|surge| &mut surge.requests).chain([&mut load.steady]) {
            requests.bytes = requests.bytes.min(COMMAND_BYTES);
        }
        plan
    }

    /// The plan of a seed for the whole node with a user's state machine, whose state grows to about so many bytes.
    #[must_use]
    pub fn for_machine(seed: u64, state: (u64, bool), wishes: &Wishes, without: &[Hardship]) -> LastingDraft {
        let mut plan = LastingDraft::for_any_raft(seed).with_imperfections().fitted(wishes, without);
        (plan.hardware.state_bytes, plan.hardware.is_on_disk) = state;
        // Each operation is judged by the user's own code, which may copy the state for it. Half of the past may be queries.
        let load = &mut plan.load;
        (load.past, load.steady.per_second) = (2 * load.past, load.steady.per_second.min(10));
        for surge in &mut load.surges {
            surge.requests.per_second = surge.requests.per_second.min(500_000 / surge.for_ms);
        }
        plan
    }

    #[allow(clippy::wildcard_enum_match_arm, reason = "all other faults strike links or disks")]
    fn fitted(self, wishes: &Wishes, without: &[Hardship]) -> LastingDraft {
        let has = |hardship| !without.contains(&hardship);
        let mut plan = LastingDraft { byte_weight: 1, seconds: USUAL_LENGTH.0, ..self };
        (plan.voters, plan.hardware.state_bytes) = (wishes.voters.unwrap_or(plan.voters), 0);
        if wishes.mode == Some(Mode::Everything) {
            plan.faults.extend(each_fault(plan.seed));
        }
        let is_faultless = wishes.mode == Some(Mode::Control);
        if is_faultless {
            (plan.faults, plan.tasks, plan.load.surges, plan.clock_ppm) = Default::default();
        }
        if let Some(events) = wishes.events {
            // A shorter run could not show an outage, which has to last ten seconds.
            plan.stretch((events.saturating_mul(USUAL_LENGTH.0) / USUAL_LENGTH.1).clamp(30, 3_600));
        }
        if is_faultless || !has(Hardship::SlowNetworks) {
            plan.network = Network { is_stream: plan.network.is_stream, ..Network::FAST };
        }
        plan.load.surges.retain(|_| has(Hardship::Overload));
        plan.tasks.retain(|task| !is_change(task.what) || has(Hardship::Changes));
        plan.faults.retain(|fault| match fault.what {
            Fault::Kill | Fault::PowerLoss | Fault::Stop | Fault::Pause | Fault::Cut(Links::All) => true,
            other => has(if other.links().is_some() { Hardship::BadLinks } else { Hardship::BadDisks }),
        });
        plan
    }

    /// Gives the run another length. Its faults, tasks and surges begin at the same share of it.
    fn stretch(&mut self, seconds: u64) {
        let faults = self.faults.iter_mut().map(|fault| &mut fault.at_ms);
        let tasks = self.tasks.iter_mut().map(|task| &mut task.at_ms);
        let surges = self.load.surges.iter_mut().map(|surge| &mut surge.at_ms);
        faults.chain(tasks).chain(surges).for_each(|at_ms| *at_ms = *at_ms * seconds / self.seconds);
        self.seconds = seconds;
    }
}

fn is_change(work: Task) -> bool {
    !matches!(work, Task::HandOver(_) | Task::RestartAll(_))
}
