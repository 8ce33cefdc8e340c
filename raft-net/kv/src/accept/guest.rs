//! Connections that may be asked to leave. When there is no room for another one, the one that has been idle for longest gives way. So
//! silent, dripping and forgotten connections keep nobody out.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use tokio::sync::{Notify, OwnedSemaphorePermit};

use crate::lock::lock;

/// The idle connections of a listener: first those that have never asked for anything, then those that have been idle for longest.
#[derive(Clone, Default)]
pub(super) struct Idle(Arc<Mutex<Queue>>);

#[derive(Default)]
struct Queue {
    next: u64,
    waiting: BTreeMap<Place, Arc<Notify>>,
}

/// Whether the connection has ever asked for anything, and a number that grows.
type Place = (bool, u64);

impl Idle {
    /// Asks the first one to leave. Returns false if all are busy.
    pub(super) fn ask_one_to_leave(&self) -> bool {
        let oldest = lock(&self.0).waiting.pop_first();
        oldest.map(|(_, leave)| leave.notify_one()).is_some()
    }
}

/// An open connection. Its place is free when this is dropped.
pub(crate) struct Guest {
    idle: Idle,
    /// Its place among the idle ones. None while it is busy.
    place: Mutex<Option<Place>>,
    leave: Arc<Notify>,
    is_busy: AtomicBool,
    is_in_lobby: bool,
    is_stranger: bool,
    _permit: OwnedSemaphorePermit,
}

impl Guest {
    pub(super) fn new(idle: Idle, permit: OwnedSemaphorePermit) -> Guest {
        let guest = Guest {
            idle,
            place: Mutex::new(None),
            leave: Arc::default(),
            is_busy: AtomicBool::new(false),
            is_in_lobby: false,
            is_stranger: false,
            _permit: permit,
        };
        guest.rest(false);
        guest
    }

    pub(super) fn in_lobby(mut self) -> Guest {
        self.is_in_lobby = true;
        self
    }

    pub(super) fn of_stranger(mut self, is_stranger: bool) -> Guest {
        self.is_stranger = is_stranger;
        self
    }

    /// Whether it may be of another user, at a node without a token. It must neither read nor change anything.
    pub(crate) fn is_stranger(&self) -> bool {
        self.is_stranger
    }

    /// Whether it came while all others were busy. It gets one answer that needs no waiting.
    pub(crate) fn is_in_lobby(&self) -> bool {
        self.is_in_lobby
    }

    /// Runs the conversation on this connection until it ends, or until the connection must make way for another one.
    pub(crate) async fn attend(&self, conversation: impl Future<Output = Result<(), impl Display>>) {
        tokio::select! {
            ended = conversation => if let Err(error) = ended {
                tracing::debug!(%error, "a connection broke off");
            },
            () = self.must_leave() => {}
        }
    }

    /// Waits until the connection must end. One that has just begun to work stays.
    async fn must_leave(&self) {
        loop {
            self.leave.notified().await;
            if !self.is_busy.load(Ordering::SeqCst) {
                return;
            }
        }
    }

    /// A request begins. The connection stays until what is returned is dropped.
    pub(crate) fn work(self: &Arc<Guest>) -> Busy {
        self.is_busy.store(true, Ordering::SeqCst);
        if let Some(place) = lock(&self.place).take() {
            lock(&self.idle.0).waiting.remove(&place);
        }
        Busy(Arc::clone(self))
    }

    fn rest(&self, has_asked: bool) {
        let mut queue = lock(&self.idle.0);
        let place = (has_asked, queue.next);
        queue.next += 1;
        queue.waiting.insert(place, Arc::clone(&self.leave));
        drop(queue);
        *lock(&self.place) = Some(place);
        self.is_busy.store(false, Ordering::SeqCst);
    }
}

impl Drop for Guest {
    fn drop(&mut self) {
        if let Some(place) = lock(&self.place).take() {
            lock(&self.idle.0).waiting.remove(&place);
        }
    }
}

/// A request is under way.
pub(crate) struct Busy(Arc<Guest>);

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.rest(true);
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::Semaphore;

    use super::*;

    #[tokio::test]
    async fn the_silent_leave_first_and_the_busy_stay() {
        let (idle, room) = (Idle::default(), Arc::new(Semaphore::new(3)));
        let guest = || Arc::new(Guest::new(idle.clone(), Arc::clone(&room).try_acquire_owned().unwrap()));
        let [first, second, third] = [guest(), guest(), guest()];
        drop(first.work());
        let busy = third.work();
        assert!(idle.ask_one_to_leave());
        second.must_leave().await;
        assert!(idle.ask_one_to_leave());
        first.must_leave().await;
        assert!(!idle.ask_one_to_leave(), "the third one works");
        drop(busy);
        drop(third);
        assert!(!idle.ask_one_to_leave(), "it left by itself");
        drop((first, second));
        assert_eq!(room.available_permits(), 3);
    }
}
