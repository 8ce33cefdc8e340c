//! What the worlds of the whole node and of multi-Raft add to a report.

use serde::{Deserialize, Serialize};

/// The kind of simulation, or *world*, that a run belongs to.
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

/// Further results of a multi-Raft run or a run with persistent faults, for which `RunReport` has no fields. Any other
/// run leaves it at its default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WorldReport {
    /// The world of the run.
    pub kind: WorldKind,
    /// The text of the plan's file.
    pub plan: String,
    /// Faults, tasks and leaders, each with its time.
    pub story: Vec<String>,
    /// The group in which the run failed.
    pub group: Option<usize>,
    /// The known issue of the library that explains the failure.
    pub known_defect: Option<&'static str>,
    /// What the run could not apply or check. Each is a clause that can follow "in 3 runs".
    pub caveats: Vec<&'static str>,
    /// Whether one of the caveats kept a main rule from being checked.
    pub is_exempt: bool,
}

impl WorldReport {
    /// Whether a pass of this run is evidence. A test needs at least one such run.
    #[must_use]
    pub fn is_conclusive(&self) -> bool {
        !self.is_exempt && self.known_defect.is_none()
    }
}
