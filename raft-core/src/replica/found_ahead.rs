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

/// Performs a forced bootstrap like [`found_anew`](crate::journal::found_anew), but without reusing log indexes.
///
/// This is for state machines that expose indexes to their clients, as versions or fencing tokens. Pass the empty state
/// as `state`. The entire log is applied to it, and is then replaced by a snapshot that ends at `ahead`. Choose an
/// index that the lost members can't have reached.
///
/// Perform the operations of the recovery before this call. `read` reads from the directory. The returned operations
/// hold the entire snapshot in memory. A store is changed during this call, before those operations are performed.
///
/// Prefer [`Bootstrap`](super::Bootstrap), which streams the snapshot and accepts a store that does not match its log.
///
/// # Errors
/// The errors of `found_anew`. It is also an error if the snapshot or the log can't be read, or if `ahead` is not after
/// the end of the log or is near or above 2^62.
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
