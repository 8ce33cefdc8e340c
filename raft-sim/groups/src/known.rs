//! Defects of raft-groups that are not fixed yet. They weaken no fault and no rule: a run that meets one fails, and is reported by its name.
//!
//! All of them break the rule `full-disk`, which is judged after every other rule. So a known defect hides no other failure of its run.

use crate::report::Report;

/// The name of each defect, and the words by which its failure is recognised. `raft-sim/bugs/defects/groups/` has a plan of each name.
pub const KNOWN_DEFECTS: &[(&str, &str)] = &[
    ("full-disk-start", "has no space for its recovery"),
    ("full-disk-snapshot", "has no space for a snapshot"),
    ("full-disk-log", "has no space for a batch of its log"),
];

impl Report {
    /// The known defect that explains the failure of this run.
    #[must_use]
    pub fn known_defect(&self) -> Option<&'static str> {
        let failure = self.failure.as_ref().filter(|failure| failure.oracle == "full-disk")?;
        KNOWN_DEFECTS.iter().find(|(_, words)| failure.what.contains(words)).map(|(name, _)| *name)
    }
}
