//! The faults of a machine that last for a while.

use raft_groups::JobKind;
use raft_sim_world::trace::{What, names};

use super::{Cluster, Mishap};
use crate::plan::Rate;

/// A fault of a machine that lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trouble {
    Down,
    Paused,
    HungDisk,
    SlowDisk,
    /// The host reports that the disk has little free space. All operations still succeed.
    LowDisk,
    /// Other programs have filled the disk, so the node's files can have only this many bytes.
    FullDisk(u64),
    /// The jobs of this kind find no thread, but for those of the log as a whole.
    Starved(JobKind),
    /// Its datagrams are lost, doubled and late.
    BadLinks,
    /// Its links carry only so much.
    Narrow(Rate),
    /// They are wide again, and what their queues have taken before is still as slow. No healing ends that early.
    Backlog,
    /// Nothing passes to or from the nodes with these bits.
    Cut {
        to: u8,
        from: u8,
    },
    /// The state machine of this group does not return, panics, or has a wrong digest.
    Stuck(usize),
    Panics(usize),
    Diverges(usize),
    /// It does not return from writing a snapshot.
    HungWriter(usize),
}

impl Trouble {
    /// The only group that it strikes, unless it strikes all.
    pub(super) fn group(self) -> Option<usize> {
        let (Trouble::Stuck(of) | Trouble::Panics(of) | Trouble::Diverges(of) | Trouble::HungWriter(of)) =
            self
        else {
            return None;
        };
        Some(of)
    }

    /// Faults of the state machine say that they are injected, since a user would otherwise take them for bugs in that code.
    fn words(self, nodes: usize) -> String {
        let some =
            |bits: u8| names(&Vec::from_iter((1..=nodes as u8).filter(|node| bits >> (node - 1) & 1 == 1)));
        match self {
            Trouble::Down => "outage".into(),
            Trouble::Paused => "pause".into(),
            Trouble::HungDisk => "hung disk".into(),
            Trouble::SlowDisk => "slow disk".into(),
            Trouble::LowDisk => "low disk".into(),
            Trouble::FullDisk(bytes) => format!("full disk ({bytes} bytes)"),
            Trouble::Starved(kind) => format!("no thread for {kind:?} jobs"),
            Trouble::BadLinks => "lossy links".into(),
            Trouble::Narrow(rate) => format!("narrow links ({} bytes a second)", rate.bytes_per_second),
            Trouble::Backlog => "backlog".into(),
            Trouble::Cut { to, from } => format!("partition (to {}; from {})", some(to), some(from)),
            Trouble::Stuck(_) => "injected stall of the state machine".into(),
            Trouble::Panics(_) => "injected failure of the state machine".into(),
            Trouble::Diverges(_) => "injected wrong digest".into(),
            Trouble::HungWriter(_) => "injected stall of a snapshot".into(),
        }
    }
}

impl Cluster<'_> {
    pub(crate) fn afflict(&mut self, node: usize, trouble: Trouble, until: u64) {
        let nodes = vec![node as u8 + 1];
        let what = || What::Fault { name: trouble.words(self.plan.nodes()), nodes, until, operator: false };
        self.env.record(trouble.group(), None, what);
        self.machines[node].troubles.push((trouble, until));
        if trouble == Trouble::Down {
            self.crash(node, Mishap::Kill);
        }
    }

    /// Ends the troubles that are due by this time.
    pub(crate) fn heal(&mut self, due: u64) {
        for node in 0..self.machines.len() {
            let is_due = |(trouble, until): &mut (Trouble, u64)| {
                *until <= if *trouble == Trouble::Backlog { self.env.now } else { due }
            };
            let ended: Vec<_> = self.machines[node].troubles.extract_if(.., is_due).collect();
            for (trouble, planned) in ended {
                if let Trouble::Narrow(_) = trouble {
                    let until = self.drained_at(node);
                    self.machines[node].troubles.push((Trouble::Backlog, until));
                }
                self.record_end(node, Some(planned));
                std::mem::take(&mut self.machines[node].parked)
                    .into_iter()
                    .for_each(|event| self.schedule(node, 0, event));
            }
        }
    }

    /// A fault may end before its `planned` time, or together with all others when the run ends. Its record then gets the true time.
    pub(crate) fn record_end(&mut self, node: usize, planned: Option<u64>) {
        for record in &mut self.env.report.trace.records {
            if let What::Fault { nodes, until, .. } = &mut record.what
                && *nodes == [node as u8 + 1]
                && planned.map_or(*until > self.env.now, |planned| planned == *until)
            {
                *until = self.env.now;
            }
        }
    }
}
