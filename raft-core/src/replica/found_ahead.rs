//! A [`Bootstrap`](super::Bootstrap) after an ordinary recovery, whose operations are returned.

use alloc::string::ToString;
use alloc::vec::Vec;
use core::time::Duration;

use super::bootstrap::{catch_up, check_ahead, check_fit, leap, open, stored};
use super::{BootstrapError, ReplicaConfig, StateMachine};
use crate::journal::{FoundedAnew, Founding, Journal, ReadBytes};
use crate::snapshot::SourceError;
use crate::types::Index;
use crate::write::Restored;

/// As [`found_anew`](crate::journal::found_anew), for state machines that show indexes to their clients, as versions or fencing
/// tokens. The whole log is applied to `state`, which is the empty state, and replaced by a snapshot that ends at `ahead`. Choose an
/// index that the lost members can't have reached.
///
/// The operations of the recovery are performed, and `read` reads the directory. The returned operations hold the whole snapshot. A
/// store is changed at once, before them.
///
/// Prefer [`Bootstrap`](super::Bootstrap). It streams the snapshot, and takes a store that does not fit its log.
///
/// # Errors
/// As for `found_anew`; or the snapshot or the log can't be read; or `ahead` is not after the log, or is near 2^62 or above.
pub fn found_anew_ahead<S: StateMachine>(
    (journal, restored): (Journal, &Restored),
    random: u64,
    (state, config): (S, &ReplicaConfig),
    ahead: Index,
    read: &mut ReadBytes<'_>,
) -> Result<FoundedAnew, SourceError> {
    let found = || -> Result<FoundedAnew, BootstrapError> {
        check_ahead(ahead, restored)?;
        let founding = Founding::anew(restored, random).map_err(BootstrapError::Member)?;
        let mut applier = open(state, restored, config)?;
        check_fit(stored(&mut applier), restored)?;
        catch_up(&mut applier, (&journal, restored), config, read)?;
        let mut ops = Vec::new();
        leap(applier, (journal, restored), &founding, (ahead, Duration::ZERO), &mut |op| {
            ops.push(op);
            Ok(())
        })?;
        Ok(founding.report(restored, ops))
    };
    found().map_err(|error| SourceError { what: error.to_string() })
}
