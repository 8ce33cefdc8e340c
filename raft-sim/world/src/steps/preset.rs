//! The presets.

use serde::{Deserialize, Serialize};

/// The preset that a run belongs to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum WorldKind {
    /// Walks of the complete node, or the processes of a `Hunt`, under many short faults.
    #[default]
    Replica,
    /// The complete node, under faults that persist.
    Lasting,
    /// Multi-Raft, with several groups on each node.
    Groups,
}

impl WorldKind {
    /// The cargo command that runs this simulation in a checkout of the repository.
    pub fn command(self) -> &'static str {
        match self {
            WorldKind::Replica => "cargo sim",
            WorldKind::Lasting => "cargo outside",
            WorldKind::Groups => "cargo groups",
        }
    }

    /// Its name in messages, with the call that runs it in a test.
    pub fn name(self) -> &'static str {
        match self {
            WorldKind::Replica => "short faults (`run()`)",
            WorldKind::Lasting => "persistent faults (`lasting().run()`)",
            WorldKind::Groups => "multi-Raft (`in_groups().run()`)",
        }
    }
}
