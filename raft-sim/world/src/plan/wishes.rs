//! What a user decides about the runs of a test. The seed decides the rest.

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Wishes {
    pub voters: Option<u8>,
    pub clients: Option<u32>,
    pub events: Option<u64>,
    /// Without this, each seed turns some kinds of fault on.
    pub mode: Option<Mode>,
    /// The user's state is on disk.
    pub has_store: bool,
}

impl Wishes {
    pub fn want_nodes(&mut self, nodes: u8) {
        assert!((1..=7).contains(&nodes), "a cluster can begin with 1 to 7 nodes, not with {nodes}");
        self.voters = Some(nodes);
    }

    pub fn want_events(&mut self, events: u64) {
        assert!(events >= 1_000, "a run needs at least 1,000 events, not {events}");
        self.events = Some(events);
    }
}

/// Which faults all runs have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Every kind is on.
    Everything,
    /// Only latency, so any failure is either a false alarm or a bug that needs no fault.
    Control,
}
