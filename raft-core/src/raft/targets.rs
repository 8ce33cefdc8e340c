//! Which members a cluster can have at all.

use alloc::collections::BTreeSet;

use crate::error::MembershipRefused;
use crate::journal;
use crate::membership::{Configuration, Target};
use crate::snapshot::SnapshotMeta;
use crate::types::{Index, LogId, Term};

impl Target {
    /// Checks the target itself, and that a snapshot can hold each configuration on the way to it.
    pub(crate) fn check(&self, present: &Configuration) -> Result<(), MembershipRefused> {
        if self.voters.is_empty() {
            return Err(MembershipRefused::NoVoters);
        }
        let mut ids = BTreeSet::new();
        for member in self.voters.iter().chain(&self.learners) {
            if !ids.insert(member.id) {
                return Err(MembershipRefused::Twice(member.id));
            }
        }
        let fits = |configuration: Configuration| configuration == *present || configuration.fits_snapshot();
        let fit = [self.with_newcomers(present), self.joint(present), self.configuration(present)]
            .into_iter()
            .all(fits);
        if fit { Ok(()) } else { Err(MembershipRefused::TooLarge) }
    }
}

impl Configuration {
    /// Whether the metadata of every snapshot has room for this configuration.
    pub(crate) fn fits_snapshot(&self) -> bool {
        let (last, configuration) = (LogId { term: Term(u64::MAX), index: Index(u64::MAX) }, self.clone());
        journal::can_hold(&SnapshotMeta { last, configuration, length: u64::MAX, digest: u64::MAX })
    }
}
