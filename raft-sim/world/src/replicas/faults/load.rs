//! Steady and open load: commands come at a fixed rate, whether or not the earlier ones were answered. They belong to no session that
//! exists, so they take the whole way through log, links and disks, change no state, and must end as expired.
//!
//! Some runs have such load during the chaos. Others have a stage after the healing that is only measured. A follower is
//! down until only a snapshot can bring it back, or until it lacks a long log, and the clients never rest.

use bytes::Bytes;
use raft_sim_oracles::failure::Breach;

use super::{Cue, Host};
use crate::choices::{Choices, Draw, Stream};
use crate::env::Event;
use crate::erased::Value;
use crate::machine::Padded;
use crate::replicas::host::filler;
use crate::schedule::nodes_of;
use crate::swarm::Spec;
use crate::workload::Ask;

/// The steady load of a run.
#[derive(Clone, Debug)]
pub(crate) struct Load<'s> {
    stream: Stream,
    /// Any command of the state machine, and any query.
    command: Option<Value<'s>>,
    query: Option<Value<'s>>,
    /// Counts the loads. The events of an earlier one are void.
    round: u32,
    /// So many commands with this padding come so often.
    rate: (u64, Bytes, u64),
    offered: u64,
    /// The number of the next command of any load.
    next: u64,
}

impl<'s> Load<'s> {
    pub(super) fn new(setup: &Spec, choices: &mut Choices) -> Load<'s> {
        let stream = choices.stream("load", 0, 0);
        let rate = (1 + u64::from(setup.steady_more), Bytes::new(), setup.steady);
        Load { stream, command: None, query: None, round: 0, rate, offered: 0, next: 1 }
    }

    /// From now on so many commands with this padding come so often. Returns the first event.
    pub(crate) fn begin(&mut self, (count, padding, interval): (u64, u64, u64)) -> Event {
        (self.round, self.offered) = (self.round + 1, 0);
        self.rate = (count, filler(padding), interval);
        Event::Load { round: self.round }
    }

    /// The commands that were offered so far.
    pub(crate) fn offered(&self) -> u64 {
        self.offered
    }

    /// No more commands come.
    pub(crate) fn end(&mut self) {
        self.round += 1;
    }
}

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    match cue {
        Cue::Deployed => begin_steady_load(host),
        Cue::Due(event @ Event::Load { round }) => offer_load(host, round, event)?,
        Cue::Due(Event::Reads) => offer_reads(host)?,
        _ => {}
    }
    Ok(())
}

/// The load of the chaos, if there is one.
fn begin_steady_load(host: &mut Host<'_, '_>) {
    if host.env.setup.steady > 0 {
        host.env.plan(host.env.setup.steady, Event::Load { round: 0 });
    }
    if host.env.setup.steady_reads > 0 {
        host.env.plan(host.env.setup.steady_reads, Event::Reads);
    }
}

/// Each node gets a query, whether or not it has answered the earlier ones. The oracles judge the answers.
fn offer_reads(host: &mut Host<'_, '_>) -> Result<(), Breach> {
    if host.env.is_closing() {
        return Ok(());
    }
    host.env.count_event(Event::Reads, 0);
    host.env.plan(host.env.now + host.env.setup.steady_reads, Event::Reads);
    learn_requests(host);
    nodes_of(host.cluster().addressed()).try_for_each(|node| offer_query(host, node))
}

fn offer_query(host: &mut Host<'_, '_>, node: usize) -> Result<(), Breach> {
    let is_awake = !host.env.is_paused(node);
    let query = host.faults.load.query.clone().filter(|_| is_awake);
    query.map_or(Ok(()), |query| host.offer_query(node, &query))
}

/// Commands come to a leader that is about to hand over, if the run has had a load.
pub(in crate::replicas) fn begin_load_in_transfer(host: &mut Host<'_, '_>) -> Result<(), Breach> {
    if !host.scene().has_load() {
        return Ok(());
    }
    host.env.counts.hit("last transfers under steady writes");
    let round = host.faults.load.round + 1;
    (host.faults.load.round, host.faults.load.rate) =
        (round, (1, Bytes::new(), host.env.setup.settings.election_timeout.div_ceil(32)));
    offer_load(host, round, Event::Load { round })
}

/// The next commands come: to any member in the chaos, and to the leader in the stage.
fn offer_load(host: &mut Host<'_, '_>, round: u32, event: Event) -> Result<(), Breach> {
    if round != host.faults.load.round || (round == 0 && host.env.is_closing()) {
        return Ok(());
    }
    host.env.count_event(event, 0);
    let (count, padding, interval) = host.faults.load.rate.clone();
    host.env.plan(host.env.now + interval, event);
    host.faults.load.offered += count;
    let members: Vec<usize> = nodes_of(host.cluster().addressed()).collect();
    let any =
        (round == 0 && !members.is_empty()).then(|| host.env.choices.pick(host.faults.load.stream, &members));
    let leader = host.cluster().leader().filter(|leader| members.contains(leader));
    any.or(leader).map_or(Ok(()), |node| offer_commands(host, node, padding, count))
}

/// A node gets so many commands with this padding, unless it is paused.
fn offer_commands(host: &mut Host<'_, '_>, node: usize, padding: Bytes, count: u64) -> Result<(), Breach> {
    let is_awake = !host.env.is_paused(node);
    if host.faults.load.command.is_none() {
        learn_requests(host);
    }
    let Some(command) = host.faults.load.command.clone().filter(|_| is_awake) else { return Ok(()) };
    let first = host.faults.load.next;
    host.faults.load.next += count;
    host.offer_commands(node, &Padded { command, attempt: 0, padding }, first..first + count)
}

/// Copies a request of a client, until there is a command and a query.
fn learn_requests(host: &mut Host<'_, '_>) {
    if host.faults.load.command.is_some() && host.faults.load.query.is_some() {
        return;
    }
    match host.clients.workload.clone().ask(&mut Draw::new(&mut host.env.choices, host.faults.load.stream), 0)
    {
        Ask::Command(command) => host.faults.load.command = Some(command),
        Ask::Query(query) => host.faults.load.query = Some(query),
    }
}
