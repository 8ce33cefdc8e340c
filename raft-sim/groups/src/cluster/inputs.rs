//! The inputs of a multi-Raft node.

use raft_groups::{Job, JobKind};
use raft_sim_world::steps::Timing;
use raft_sim_world::world::{Class, Cost, Event, FIRST_MESSAGE_KIND};

use crate::hosted::Hosted;

pub(crate) enum Input {
    Start,
    /// The node ticks if that is due, and is polled.
    Poll,
    /// With its sender.
    Datagram(usize, Vec<u8>),
    /// The operations up to the next sync end.
    Disk,
    /// With the time at which the node has handed it out.
    Run(Job<Hosted>, u64),
    Ran(Job<Hosted>),
}

impl Event for Input {
    fn kind(&self) -> usize {
        match self {
            Input::Start => 0,
            Input::Poll => 1,
            Input::Disk => 2,
            Input::Run(..) => 3,
            Input::Ran(_) => 4,
            Input::Datagram(..) => FIRST_MESSAGE_KIND,
        }
    }

    fn class(&self) -> Class {
        match self {
            Input::Start => Class::Start,
            Input::Poll => Class::Other,
            Input::Datagram(from, _) => Class::Message(*from),
            Input::Run(job, _) | Input::Ran(job) if job.kind() == JobKind::Apply => Class::StateMachine,
            Input::Disk | Input::Run(..) | Input::Ran(_) => Class::Disk,
        }
    }

    fn is_rare(&self) -> bool {
        false
    }

    fn cost(&self, timing: &Timing) -> Option<Cost> {
        let usual_us = match self.class() {
            Class::Disk => timing.sync_us,
            Class::StateMachine => timing.apply_us,
            Class::Start | Class::Message(_) | Class::Other => return None,
        };
        Some(Cost { usual_us, bytes: 0 })
    }

    fn wire_bytes(&self) -> u64 {
        if let Input::Datagram(_, bytes) = self { bytes.len() as u64 } else { 0 }
    }

    fn copy(&self) -> Option<Input> {
        if let Input::Datagram(from, bytes) = self {
            Some(Input::Datagram(*from, bytes.clone()))
        } else {
            None
        }
    }

    fn is_echoed(&self) -> bool {
        false
    }
}
