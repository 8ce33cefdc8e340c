//! A run that stands at an event, and can go on from there in many ways. `why` searches with it.

use std::rc::Rc;

use raft_sim_oracles::failure::{Breach, FailureKind, wanted};

use crate::env::Env;
use crate::erased::{AnyWorkload, Desk, Program};
use crate::machine::Machine;
use crate::replicas::Replicas;
use crate::run::FailureReport;
use crate::swarm::plan::Plan;
use crate::trace::Trace;
use crate::workload::Workload;
use crate::workload::kv::KvWorkload;
use crate::world::World;

/// A future counts as failing if it fails within this margin past the original run: 1/4 of the rest,
const LONGER: u64 = 4;
/// where a rest counts as so many events at least, unless the whole run has fewer.
const REST_MIN: u64 = 400;
/// These rules rely on what the setup says about faults, in the chaos too.
const NEED_CALM: [&str; 5] = ["needless-election", "outsider", "standstill", "throughput", "waste"];

/// The run at an event.
pub struct Moment<'s> {
    world: World<'s, Replicas<'s>>,
}

// A derived one would be inlined, and so the caller's crate would compile a copy of the world's.
impl Clone for Moment<'_> {
    #[inline(never)]
    fn clone(&self) -> Self {
        Moment { world: self.world.clone() }
    }
}

impl<'s> Moment<'s> {
    /// A life of a run before its first event.
    pub fn first<S: Machine + 's>(
        plan: &Plan,
        life: u32,
        prototype: S,
        workload: impl Workload<S> + 's,
    ) -> Self {
        let desk = Desk::new(prototype);
        Moment::of(plan, life, desk.program(), desk.workload(workload))
    }

    /// The same for the key-value store.
    pub fn of_store(plan: &Plan, life: u32) -> Self {
        let desk = Desk::new(crate::kv::Kv::default());
        Moment::of(plan, life, desk.program(), desk.workload(KvWorkload::new(&plan.setup.load)))
    }

    /// Not generic, so that the caller's crate does not compile the world again.
    #[inline(never)]
    fn of(
        plan: &Plan,
        life: u32,
        program: Rc<dyn Program + 's>,
        workload: Box<dyn AnyWorkload + 's>,
    ) -> Self {
        let mut choices = plan.setup.choices();
        choices.begin_life(life);
        let env = Env::new(plan.of_life(life).into(), choices, Trace::default());
        Moment { world: World::new(env, workload, |env| Replicas::new(env, program)) }
    }

    /// The number of the last event.
    pub fn event(&self) -> u64 {
        self.world.env.events
    }

    /// A hash over the memory of all nodes.
    pub fn memory(&self) -> u64 {
        self.world.hosts.memory()
    }

    /// A copy that goes on with other decisions, and is disturbed or not. Any `number` gives other ones.
    pub fn future(&self, number: u64, is_disturbed: bool) -> Self {
        let mut future = self.clone();
        future.world.env.choices.decide_anew(number);
        if is_disturbed {
            future.world.env.disturb();
        }
        future
    }

    /// Goes on to an event. Returns the breach, if there is one before.
    pub fn go_on(&mut self, event: u64) -> Option<Breach> {
        self.world.run_until(event).err()
    }

    /// Whether a disturbance could cause the failure. It could also end the run of a healed cluster before its history is judged.
    pub fn needs_calm(&self, failure: &FailureReport) -> bool {
        let needs_progress = failure.kind == FailureKind::Liveness || failure.is_of_history();
        NEED_CALM.contains(&&*failure.oracle) || (needs_progress && self.world.env.is_closing())
    }

    /// How many of these futures fail as the run did, which failed at `node`. None if the time is over before all are tried.
    pub fn failing(
        &self,
        failure: &FailureReport,
        node: Option<u8>,
        futures: &mut dyn Iterator<Item = u64>,
        is_over: &dyn Fn() -> bool,
    ) -> Option<u64> {
        let longer = (failure.event - self.world.env.events).max(REST_MIN).min(failure.event) / LONGER;
        // What clients saw is judged at the end of a run, whenever that is.
        let end = if failure.is_of_history() { u64::MAX } else { failure.event + longer };
        let same = (wanted(failure.kind, &failure.oracle, &failure.what), culprit(&failure.oracle, node));
        let fails = |future: u64| {
            // The same numbers for each event, so that neighbours can be compared.
            let mut moment = self.future(future + 1, !self.needs_calm(failure));
            moment.world.prolong(longer);
            let found = moment.go_on(end);
            found.is_some_and(|it| {
                (wanted(it.kind, &it.oracle, &it.what), culprit(&it.oracle, it.culprit().map(|it| it.node)))
                    == same
            })
        };
        futures.map(|future| (!is_over()).then(|| u64::from(fails(future)))).sum()
    }
}

/// The node that tells a failure from others. The same mistake of another node is another failure, with a cause of its own. The rules
/// that need calm are about the whole cluster: it is chance which node shows such a failure first.
fn culprit(oracle: &str, node: Option<u8>) -> Option<u8> {
    node.filter(|_| !NEED_CALM.contains(&oracle))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_that_of_its_node_unless_its_rule_needs_calm() {
        assert_eq!(culprit("vote-durable", Some(11)), Some(11));
        assert_eq!(culprit("history", None), None);
        assert_eq!(culprit("standstill", Some(0)), None);
    }
}
