//! The leader is cut off, and in the last quarter of that time its last datagrams arrive once more, in their order.
//!
//! This is [`OldAnswers`](crate::schedule::FaultKind::OldAnswers) for a subject, whose kinds of message the simulator does not know. A link
//! also delivers old datagrams by chance, but seldom two that belong together.

use std::collections::VecDeque;

use raft_sim_oracles::failure::Breach;
use raft_sim_oracles::sorted::Map;

use super::Subjects;
use crate::clients::Context;
use crate::counts;
use crate::env::{Env, Event, number};
use crate::schedule::Shape;
use crate::trace::{Arrival, What};

/// How many datagrams are kept for each node: those of a few rounds.
const KEPT: usize = 32;

#[derive(Debug, Default)]
pub(super) struct OldDatagrams {
    /// By receiver: the last ones that have arrived.
    kept: Map<usize, VecDeque<Datagram>>,
    /// By the number of the fault: the receiver, and what it is still to get.
    due: Map<u32, (usize, VecDeque<Datagram>)>,
}

#[derive(Debug)]
pub(super) struct Datagram {
    pub(super) from: usize,
    /// Its number in the trace.
    pub(super) message: u32,
    pub(super) bytes: Vec<u8>,
}

impl OldDatagrams {
    pub(super) fn keep(&mut self, node: usize, datagram: Datagram) {
        let kept = self.kept.entry(node).or_default();
        if kept.len() == KEPT {
            kept.pop_front();
        }
        kept.push_back(datagram);
    }

    pub(super) fn begin(&mut self, env: &mut Env, fault: u32, leader: usize) {
        let duration = env.setup.faults[fault as usize].duration;
        env.network.cut(fault, Shape::Leader, env.apart(&[leader]), u32::MAX);
        env.plan(env.now + duration, Event::FaultEnds { fault });
        env.plan(env.now + duration - duration / 4, Event::FaultGoesOn { fault });
        self.due.insert(fault, (leader, self.kept.remove(&leader).unwrap_or_default()));
    }

    pub(super) fn is_due(&self, fault: u32) -> bool {
        self.due.contains_key(&fault)
    }
}

impl Subjects<'_, '_> {
    /// Delivers the next old datagram of a fault, as an event of its own.
    pub(super) fn deliver_old(&mut self, context: &mut Context<'_>, fault: u32) -> Result<(), Breach> {
        let (env, event) = (&mut *context.env, Event::FaultGoesOn { fault });
        let Some((node, due)) = self.old.due.get_mut(&fault) else { return Ok(()) };
        let node = *node;
        if env.is_closing() || due.is_empty() || self.processes[node].is_none() {
            self.old.due.remove(&fault);
            return Ok(());
        }
        if env.put_off(node).is_some() {
            return Ok(());
        }
        let Datagram { from, message, bytes } = due.pop_front().expect("it is not empty");
        env.count_event(event, 0);
        env.counts.hit(counts::STALE_RESPONSES);
        env.record(Some(node), || What::Received { message, from: number(from), how: Arrival::Again });
        env.plan(env.now + env.setup.faults[fault as usize].duration / (4 * KEPT as u64), event);
        self.call(context, node, |subject, io| subject.handle_datagram(io, &bytes))
    }
}
