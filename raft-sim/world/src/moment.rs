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
const NEED_CALM: [&str; 4] = ["needless-election", "outsider", "standstill", "waste"];

/// The run at an event.
///
/// The code that copies a world is large, and is compiled where it is called. So only `why`, whose crate is not optimised, clones this.
#[derive(Clone)]
pub struct Moment<'s> {
    world: World<'s, Replicas<'s>>,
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

    /// Goes on with other decisions from here, and is disturbed or not. Each `number` gives other decisions.
    pub fn diverge(&mut self, number: u64, is_disturbed: bool) {
        self.world.env.choices.decide_anew(number);
        if is_disturbed {
            self.world.env.disturb();
        }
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

    /// Whether the future with this number fails as the run did, which failed at `node`.
    pub fn fails_alike(mut self, failure: &FailureReport, node: Option<u8>, future: u64) -> bool {
        let longer = (failure.event - self.world.env.events).max(REST_MIN).min(failure.event) / LONGER;
        // What clients saw is judged at the end of a run, whenever that is.
        let end = if failure.is_of_history() { u64::MAX } else { failure.event + longer };
        let same = (wanted(failure.kind, &failure.oracle, &failure.what), culprit(&failure.oracle, node));
        // The same numbers for each event, so that neighbours can be compared.
        self.diverge(future + 1, !self.needs_calm(failure));
        self.world.prolong(longer);
        self.go_on(end).is_some_and(|it| {
            (wanted(it.kind, &it.oracle, &it.what), culprit(&it.oracle, it.culprit().map(|it| it.node)))
                == same
        })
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
