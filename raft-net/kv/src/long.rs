//! Limits the memory of large requests and responses. A request holds memory until it is answered, and a response until the client has
//! read it, so each large one needs a semaphore permit, called *room*. A request that gets no permit in time is refused without effect.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::failure::{Failure, Kind};

/// A request or an answer with at most these bytes needs no room.
pub(crate) const FREE_BYTES_MAX: usize = 16 << 10;
/// A request with more bytes than these is long.
pub(crate) const SHORT_BYTES_MAX: usize = 64 << 10;
/// How long a long request may take to arrive.
pub(crate) const ARRIVAL_MAX: Duration = Duration::from_secs(20);
/// How long one waits for room.
const PATIENCE: Duration = Duration::from_secs(5);
/// A longer answer counts as this many KiB, so that it always fits.
const ANSWER_KIB_MAX: usize = 4 << 10;

/// Short requests that need room.
static SHORT: Semaphore = Semaphore::const_new(0);
/// Long requests, of at most 2 MiB each.
static LONG: Semaphore = Semaphore::const_new(0);
/// The KiB of answers.
static ANSWERS: Semaphore = Semaphore::const_new(0);

/// Room for one request or answer. It is free again when all clones are dropped.
pub(crate) type Room = Option<Arc<SemaphorePermit<'static>>>;

/// Provides the room, in proportion to the memory of the process.
pub(crate) fn fit_into(memory_bytes: u64) {
    let mib = (memory_bytes >> 20).min(1 << 16) as usize;
    SHORT.add_permits((mib / 4).max(2));
    LONG.add_permits((mib / 32).clamp(2, 48));
    ANSWERS.add_permits(((mib << 10) / 16).max(ANSWER_KIB_MAX));
}

/// Waits for room for a request of this length.
pub(crate) async fn admit(bytes: usize) -> Result<Room, Failure> {
    if bytes <= FREE_BYTES_MAX {
        return Ok(None);
    }
    take(
        if bytes > SHORT_BYTES_MAX { &LONG } else { &SHORT },
        1,
        "too many long requests arrive at the same time",
    )
    .await
}

/// Waits for room for the answer to a read.
pub(crate) async fn admit_answer(bytes: usize) -> Result<Room, Failure> {
    if bytes <= FREE_BYTES_MAX {
        return Ok(None);
    }
    take(&ANSWERS, (bytes >> 10).min(ANSWER_KIB_MAX) as u32, "too many long answers wait for their clients")
        .await
}

async fn take(from: &'static Semaphore, count: u32, error: &str) -> Result<Room, Failure> {
    // The box keeps the futures of all requests small.
    match Box::pin(tokio::time::timeout(PATIENCE, from.acquire_many(count))).await {
        Ok(Ok(permit)) => Ok(Some(Arc::new(permit))),
        Ok(Err(_)) | Err(_) => Err(Failure::new(Kind::Unavailable, error, "send it again")),
    }
}

/// The same bytes, which hold the room until they are dropped.
pub(crate) fn holding(bytes: Bytes, room: Room) -> Bytes {
    struct Holding {
        bytes: Bytes,
        _room: Room,
    }
    impl AsRef<[u8]> for Holding {
        fn as_ref(&self) -> &[u8] {
            &self.bytes
        }
    }
    if room.is_some() { Bytes::from_owner(Holding { bytes, _room: room }) } else { bytes }
}
