//! The loop of a subject's run. It takes one event after the other from the environment, and hands it to the clients, the faults or
//! the processes.
//!
//! ```text
//!   chaos: anything may happen  ->  outage: no node reaches another one  ->  healed: the cluster must make progress
//! ```

use std::panic::{AssertUnwindSafe, catch_unwind};

use raft_sim_oracles::failure::{Breach, FailureKind, panic_message};
use xxhash_rust::xxh3::xxh3_64;

use crate::clients::{Clients, Context};
use crate::env::network::Arrival;
use crate::env::{Crash, Env, Event, Period};
use crate::faults;
use crate::schedule::Shape;
use crate::subject::Subjects;
use crate::trace::seconds;

/// The most events at one moment. A burst of clients makes some hundreds, and more than this is a loop.
const STEPS_AT_ONCE_MAX: u64 = 100_000;
/// The most steps of a life. Each stage after the healing has a bound, but stages may repeat. Long lives take a tenth of this.
const STEPS_MAX: u64 = 50_000_000;
/// Steps between two looks at the healed nodes. A look costs more than an event.
const LOOK_EVERY: u64 = 16;

/// The whole state of a run.
pub(crate) struct World<'a, 's> {
    pub(crate) env: Env,
    pub(crate) clients: Clients,
    pub(crate) hosts: Subjects<'a, 's>,
    steps: u64,
    /// Steps so far at this moment.
    steps_at_now: u64,
}

impl<'a, 's> World<'a, 's> {
    /// A world before its first event.
    pub(crate) fn new(mut env: Env, hosts: impl FnOnce(&Env) -> Subjects<'a, 's>) -> Self {
        let (clients, hosts) = (Clients::new(&mut env), hosts(&env));
        (0..env.machines.len()).for_each(|node| env.plan_start(node, 0));
        clients.begin(&mut env);
        for fault in 0..env.setup.faults.len() {
            env.plan(env.setup.faults[fault].at, Event::FaultBegins { fault: fault as u32 });
        }
        World { env, clients, hosts, steps: 0, steps_at_now: 0 }
    }

    /// Goes on until so many events are handled, or to the end of the run. After a breach only the records of the world may be read: a
    /// panic may leave it inconsistent.
    pub(crate) fn run_until(&mut self, events: u64) -> Result<(), Breach> {
        let ended = catch_unwind(AssertUnwindSafe(|| {
            while self.env.events < events && self.take_step()? {}
            Ok(())
        }));
        ended.unwrap_or_else(|panic| Err(Breach::new(FailureKind::Panic, "panic", panic_message(&*panic))))
    }

    pub(crate) fn with_hosts<T>(
        &mut self,
        call: impl FnOnce(&mut Subjects<'a, 's>, &mut Context<'_>) -> T,
    ) -> T {
        call(&mut self.hosts, &mut Context { env: &mut self.env, clients: &mut self.clients })
    }

    /// The last step: judges what the clients saw.
    fn end(&self) -> Result<bool, Breach> {
        self.clients.workload.verdict().map(|()| false).map_err(Breach::from)
    }

    /// Goes on by one step. Returns false after the last one.
    fn take_step(&mut self) -> Result<bool, Breach> {
        if self.env.is_healed() {
            self.steps += 1;
            if self.steps.is_multiple_of(LOOK_EVERY) && self.with_hosts(Subjects::has_settled)? {
                return self.end();
            }
            if self.steps > STEPS_MAX {
                let what = format!("the run has not ended after {STEPS_MAX} steps");
                return Err(Breach::new(FailureKind::Liveness, "liveness", what));
            }
            if !self.step()? {
                let what = "no events are left, and the healed nodes have not converged".to_owned();
                return Err(Breach::new(FailureKind::Liveness, "liveness", what));
            }
            return Ok(true);
        }
        if !self.env.is_closing() {
            let Env { setup, events, now, .. } = &self.env;
            if *events < setup.events && *now < setup.horizon && self.step()? {
                self.steps += 1;
                return Ok(true);
            }
            if self.env.setup.skips_healing {
                return self.end();
            }
            self.begin_outage();
        }
        let is_outage = matches!(self.env.period, Period::Outage { until } if self.env.now < until);
        if !is_outage || !self.step()? {
            self.with_hosts(Subjects::heal)?;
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
            return Ok(self.with_hosts(Subjects::pass_idle_time));
        };
        assert!(at >= self.env.now, "time never goes back");
        self.steps_at_now = if at == self.env.now { self.steps_at_now + 1 } else { 0 };
        if self.steps_at_now > STEPS_AT_ONCE_MAX {
            let what = format!("{STEPS_AT_ONCE_MAX} events without the simulated time advancing");
            return Err(Breach::new(FailureKind::Liveness, "busy-loop", what));
        }
        (self.env.now, self.env.present) = (at, event);
        self.handle(event).map(|()| true)
    }

    #[allow(clippy::wildcard_enum_match_arm, reason = "only the hosts plan the others")]
    fn handle(&mut self, event: Event) -> Result<(), Breach> {
        let World { env, clients, hosts, .. } = self;
        match event {
            Event::Deliver { packet } => return self.deliver(packet),
            Event::Request { id } => return self.request_arrives(id),
            Event::Reply { id } => clients.handle_reply(env, hosts.addressed(), id),
            Event::Client { client, token } => clients.handle_timer(env, hosts.addressed(), (client, token)),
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
                    hosts.end(env, node.into(), Crash::PowerLoss { down: None });
                }
            }
            Event::FaultBegins { fault } => {
                env.count_event(event, 0);
                faults::begin(&mut Context { env, clients }, hosts, fault)?;
            }
            Event::FaultEnds { fault } => {
                env.count_event(event, 0);
                env.network.mend(fault);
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
            Some(request) if !hosts.is_down(node) => {
                hosts.request(&mut Context { env, clients }, node, request)?
            }
            Some(request) => clients.bounce(env, node, request.asker),
            None => {}
        }
        Ok(())
    }
}
