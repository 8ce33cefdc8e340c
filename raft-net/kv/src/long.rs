//! A request costs memory while it arrives, however slowly it comes. So only so many long ones may arrive at a time.

use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};

use crate::failure::{Failure, Kind};

/// A request with more bytes than these is long.
pub(crate) const SHORT_BYTES_MAX: usize = 64 << 10;
/// How long a long request may take to arrive.
pub(crate) const ARRIVAL_MAX: Duration = Duration::from_secs(20);
/// Requests of at most 2 MiB each.
static ARRIVING: Semaphore = Semaphore::const_new(ARRIVING_MAX);
const ARRIVING_MAX: usize = 48;
/// How long one waits for its turn.
const PATIENCE: Duration = Duration::from_secs(5);

/// Allows one long request for each 32 MiB of memory, and at least two.
pub(crate) fn fit_into(memory_bytes: u64) {
    let allowed = usize::try_from(memory_bytes / (32 << 20)).unwrap_or(usize::MAX).max(2);
    ARRIVING.forget_permits(ARRIVING_MAX.saturating_sub(allowed));
}

/// Lets a long request in. It may arrive until what is returned is dropped.
pub(crate) async fn admit() -> Result<SemaphorePermit<'static>, Failure> {
    let turn = tokio::time::timeout(PATIENCE, ARRIVING.acquire()).await;
    let error = "too many long requests arrive at the same time";
    turn.ok().and_then(Result::ok).ok_or_else(|| Failure::new(Kind::Unavailable, error, "send it again"))
}
