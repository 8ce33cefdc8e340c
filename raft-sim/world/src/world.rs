//! The loop of a run. It takes one event after the other from the environment, and hands it to the clients, the faults or the hosts.
//!
//! ```text
//!   chaos: anything may happen  ->  outage: no node reaches another one  ->  healed: a quorum must make progress
//! ```
//!
//! There are two kinds of host behind the private trait `Hosts`. The public trait `Subject` is narrow, so that any Raft fits it. Most
//! faults and rules for our own replica need more: they damage its journal's files and read its messages. As capabilities of `Subject`
//! they would be in every user's API, so `replicas/` has a host of its own.

use std::panic::{AssertUnwindSafe, catch_unwind};

use raft_sim_oracles::failure::{Breach, FailureKind, panic_message};
use xxhash_rust::xxh3::xxh3_64;

use crate::clients::{Clients, Context, Request, Servers};
use crate::counts::Counter;
use crate::env::network::Arrival;
use crate::env::{Crash, Env, Event, Period};
use crate::erased::AnyWorkload;
use crate::faults::{self, Processes};
use crate::measures::Measures;
use crate::schedule::Shape;
use crate::trace::seconds;

/// The most events at one moment. A burst of clients makes some hundreds, and more than this is a loop.
const STEPS_AT_ONCE_MAX: u64 = 100_000;
/// The most steps of a life. Each stage after the healing has a bound, but stages may repeat. Long lives take a tenth of this.
const STEPS_MAX: u64 = 50_000_000;
/// Steps between two looks at the healed nodes; in the chaos there are four times as many. A look costs more than an event.
const LOOK_EVERY: u64 = 16;
/// A sleep of more election timeouts passes in steps, with a look at each.
const LONG_SLEEP_TIMEOUTS: u64 = 2;

/// The whole state of a run. A clone continues exactly as the original does.
#[derive(Clone, Debug)]
pub(crate) struct World<'s, H> {
    pub(crate) env: Env,
    pub(crate) clients: Clients<'s>,
    pub(crate) hosts: H,
    steps: u64,
    /// Steps so far at this moment.
    steps_at_now: u64,
    /// Extra events in the chaos.
    overtime: u64,
}

/// What runs on the machines: our replicas, or the processes of any [`Subject`](crate::subject::Subject). The hosts show what their
/// processes do to the rules, so each method may end with a breach.
pub(crate) trait Hosts<'s>: Servers + Processes<'s> + Sized {
    /// Before the first event.
    fn begin(&mut self, _: &mut Context<'_, 's>) {}

    /// Before each event.
    fn begin_event(&mut self) {}

    /// A process starts, unless there is one.
    fn start(&mut self, context: &mut Context<'_, 's>, node: usize) -> Result<(), Breach>;

    /// Whether a process takes requests.
    fn listens(&self, node: usize) -> bool;

    /// A datagram reaches a machine. The hosts release it.
    fn receive(&mut self, context: &mut Context<'_, 's>, node: usize, packet: u32) -> Result<(), Breach>;

    /// A request reaches a process that listens.
    fn request(
        &mut self,
        context: &mut Context<'_, 's>,
        node: usize,
        request: Request<'s>,
    ) -> Result<(), Breach>;

    /// An event that the hosts have planned, or the end of a fault.
    fn handle(&mut self, context: &mut Context<'_, 's>, event: Event) -> Result<(), Breach>;

    /// Now and then in the chaos.
    fn look(&mut self, _: &mut Context<'_, 's>) -> Result<(), Breach> {
        Ok(())
    }

    /// Heals a quorum at least, and begins [`Period::Healed`].
    fn heal(&mut self, context: &mut Context<'_, 's>) -> Result<(), Breach>;

    /// Now and then after the healing. Returns whether the healed nodes have done all that they must.
    fn has_settled(&mut self, context: &mut Context<'_, 's>) -> Result<bool, Breach>;

    /// Whether a state machine has asked to be woken after more than so many microseconds.
    fn has_wake_up_after(&self, _: u64) -> bool {
        false
    }

    /// Nothing is planned soon. Returns whether the time goes on nevertheless.
    fn pass_idle_time(&mut self, context: &mut Context<'_, 's>) -> bool;

    /// Whether an [exemption](crate::exemptions) covers a breach.
    fn excuses(&mut self, _: &mut Context<'_, 's>, _: &Breach) -> bool {
        false
    }

    /// The run is over.
    fn findings(self, env: &mut Env) -> Findings;
}

/// What hosts add to the report of a run.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(crate) last_marks: Vec<Counter>,
    pub(crate) measures: Measures,
    pub(crate) longest_still: u64,
    pub(crate) converged_in: u64,
}

impl<'s, H: Hosts<'s>> World<'s, H> {
    /// A world before its first event.
    pub(crate) fn new(
        mut env: Env,
        workload: Box<dyn AnyWorkload + 's>,
        hosts: impl FnOnce(&mut Env) -> H,
    ) -> Self {
        let mut clients = Clients::new(&mut env, workload);
        let mut hosts = hosts(&mut env);
        (0..env.machines.len()).for_each(|node| env.plan_start(node, 0));
        clients.begin(&mut env);
        for fault in 0..env.setup.faults.len() {
            env.plan(env.setup.faults[fault].at, Event::FaultBegins { fault: fault as u32 });
        }
        hosts.begin(&mut Context { env: &mut env, clients: &mut clients });
        World { env, clients, hosts, steps: 0, steps_at_now: 0, overtime: 0 }
    }

    /// Goes on until so many events are handled, or to the end of the run. After a breach only the records of the world may be read: a
    /// panic may leave it inconsistent.
    pub(crate) fn run_until(&mut self, events: u64) -> Result<(), Breach> {
        let ended = catch_unwind(AssertUnwindSafe(|| {
            while self.env.events < events && self.advance()? {}
            Ok(())
        }));
        let (breach, node) = match ended {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(breach)) => (breach, None),
            Err(panic) => (Breach::new(FailureKind::Panic, "panic", panic_message(&*panic)), self.env.acting),
        };
        let explained = self.clients.workload.explain(breach.clone().into_failure());
        let breach = if explained == breach.clone().into_failure() { breach } else { explained.into() };
        Err(Breach { node: node.filter(|_| breach.kind == FailureKind::Panic).or(breach.node), ..breach })
    }

    /// A run that ends with its chaos gets so many events more. The setup stays: some faults begin at a share of its events.
    pub(crate) fn prolong(&mut self, events: u64) {
        if self.env.setup.skips_healing {
            self.overtime = events;
        }
    }

    /// Goes on by one step. Returns false after the last one.
    fn advance(&mut self) -> Result<bool, Breach> {
        self.env.acting = None;
        match self.take_step() {
            // What the clients saw until then is judged all the same.
            Err(breach) if self.excuses(&breach) => match self.clients.check_history(&mut self.env) {
                Err(breach) if !self.excuses(&breach) => Err(breach),
                Ok(()) | Err(_) => Ok(false),
            },
            step => step,
        }
    }

    pub(crate) fn with_hosts<T>(&mut self, call: impl FnOnce(&mut H, &mut Context<'_, 's>) -> T) -> T {
        call(&mut self.hosts, &mut Context { env: &mut self.env, clients: &mut self.clients })
    }

    fn excuses(&mut self, breach: &Breach) -> bool {
        self.with_hosts(|hosts, context| hosts.excuses(context, breach))
    }

    /// Whether the cluster sleeps, and has a wake-up far ahead. A jump to that could pass a deadline, and find the cluster at work.
    fn sleeps_long(&self) -> bool {
        let span = LONG_SLEEP_TIMEOUTS * self.env.setup.settings.election_timeout;
        !self.env.queue.has_event_by(self.env.now + span) && self.hosts.has_wake_up_after(span)
    }

    fn take_step(&mut self) -> Result<bool, Breach> {
        if self.env.is_healed() {
            self.steps += 1;
            if (self.steps.is_multiple_of(LOOK_EVERY) || self.sleeps_long())
                && self.with_hosts(H::has_settled)?
            {
                return self.clients.check_history(&mut self.env).map(|()| false);
            }
            if self.steps > STEPS_MAX {
                let what = format!("the run has not ended after {STEPS_MAX} steps");
                return Err(Breach::new(FailureKind::Liveness, "liveness", what));
            }
            let has_idled = self.sleeps_long() && self.with_hosts(H::pass_idle_time);
            if !has_idled && !self.step()? {
                let what = "no events are left, and the healed nodes have not converged".to_owned();
                return Err(Breach::new(FailureKind::Liveness, "liveness", what));
            }
            return Ok(true);
        }
        if !self.env.is_closing() {
            let Env { setup, events, now, .. } = &self.env;
            if *events < setup.events + self.overtime && *now < setup.horizon && self.step()? {
                self.steps += 1;
                if self.steps.is_multiple_of(4 * LOOK_EVERY) {
                    self.with_hosts(H::look)?;
                }
                return Ok(true);
            }
            if self.env.setup.skips_healing {
                return self.clients.check_history(&mut self.env).map(|()| false);
            }
            self.begin_outage();
        }
        let is_outage = matches!(self.env.period, Period::Outage { until } if self.env.now < until);
        if !is_outage || !self.step()? {
            self.with_hosts(H::heal)?;
        }
        Ok(true)
    }

    /// The chaos is over. If the setup has an outage, no node reaches another one for this time. Everything that grows with the time
    /// without a leader is large then, and must do no harm.
    fn begin_outage(&mut self) {
        let env = &mut self.env;
        if env.setup.outage == 0 {
            return;
        }
        let until = env.now + env.setup.outage;
        env.trace(None, "outage", || format!("no node reaches another one until {}", seconds(until)));
        env.counts.hit("long times without a majority before the healing");
        env.period = Period::Outage { until };
        let cut = (0..env.machines.len()).map(|node| env.all() & !(1 << node)).collect();
        env.network.cut(u32::MAX, Shape::Isolate, cut, u32::MAX);
    }

    /// Handles the next event. Returns false if there is none.
    pub(crate) fn step(&mut self) -> Result<bool, Breach> {
        let Some((at, event)) = self.env.queue.pop() else {
            return Ok(self.with_hosts(H::pass_idle_time));
        };
        assert!(at >= self.env.now, "time never goes back");
        self.steps_at_now = if at == self.env.now { self.steps_at_now + 1 } else { 0 };
        if self.steps_at_now > STEPS_AT_ONCE_MAX {
            let what = format!("{STEPS_AT_ONCE_MAX} events without the simulated time advancing");
            return Err(Breach::new(FailureKind::Liveness, "busy-loop", what));
        }
        (self.env.now, self.env.present) = (at, event);
        self.hosts.begin_event();
        self.handle(event).map(|()| true)
    }

    #[allow(clippy::wildcard_enum_match_arm, reason = "only the hosts plan the others")]
    fn handle(&mut self, event: Event) -> Result<(), Breach> {
        let World { env, clients, hosts, .. } = self;
        match event {
            Event::Deliver { packet } => return self.deliver(packet),
            Event::Request { id } => return self.request_arrives(id),
            Event::Reply { id } => clients.handle_reply(env, hosts, id),
            Event::Client { client, token } => clients.handle_timer(env, hosts, (client, token)),
            Event::Start { node, generation } => {
                if env.machines[usize::from(node)].generation == generation {
                    env.count_event(event, 0);
                    hosts.start(&mut Context { env, clients }, node.into())?;
                }
            }
            // If the process runs again by now, it ends again.
            Event::PowerLoss { node } => {
                env.count_event(event, 0);
                if !env.is_closing() {
                    let crash = Crash::PowerLoss { down: None };
                    hosts.crash(&mut Context { env, clients }, node.into(), crash)?;
                }
            }
            Event::FaultBegins { fault } => {
                env.count_event(event, 0);
                faults::begin(&mut Context { env, clients }, hosts, fault)?;
            }
            Event::FaultEnds { fault } => {
                env.count_event(event, 0);
                faults::end(env, fault);
                hosts.handle(&mut Context { env, clients }, event)?;
            }
            _ => hosts.handle(&mut Context { env, clients }, event)?,
        }
        Ok(())
    }

    /// A datagram reaches the end of its link.
    fn deliver(&mut self, packet: u32) -> Result<(), Breach> {
        let World { env, clients, hosts, .. } = self;
        let to = usize::from(env.network.packet(packet).to);
        if !hosts.is_down(to) && env.put_off(to).is_some() {
            return Ok(());
        }
        match env.network.arrive(env.now, packet, &mut env.counts) {
            Arrival::Held(until) => env.plan(until, env.present),
            Arrival::Dropped(effect) => {
                env.counts.hit(effect);
                env.record_fate(packet, effect);
                env.network.release(packet);
            }
            Arrival::Delivered => {
                env.count_event(env.present, xxh3_64(&env.network.packet(packet).bytes));
                hosts.receive(&mut Context { env, clients }, to, packet)?;
            }
        }
        Ok(())
    }

    fn request_arrives(&mut self, id: u32) -> Result<(), Breach> {
        let World { env, clients, hosts, .. } = self;
        let Some(node) = clients.receiver_of(id) else { return Ok(()) };
        if !hosts.is_down(node) && env.put_off(node).is_some() {
            return Ok(());
        }
        match clients.hand_over(env, id) {
            Some(request) if hosts.listens(node) => {
                hosts.request(&mut Context { env, clients }, node, request)?
            }
            Some(request) => clients.bounce(env, node, request.asker),
            None => {}
        }
        Ok(())
    }
}
