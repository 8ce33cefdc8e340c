//! Most tests wait most of the time, and run side by side. A test that judges speed runs alone.
//!
//! A test passes the gate when it makes its first cluster, and leaves when its thread ends. So a test that
//! runs alone must make its clusters on its own thread.

use std::cell::RefCell;
use std::sync::{Condvar, Mutex};

use raft_net_support::form::is_full;

/// The tests that have passed the gate.
struct Inside {
    count: usize,
    is_alone: bool,
}

static INSIDE: Mutex<Inside> = Mutex::new(Inside { count: 0, is_alone: false });
static LEFT: Condvar = Condvar::new();

thread_local! {
    static PASS: RefCell<Option<Pass>> = const { RefCell::new(None) };
}

/// Waits until no test runs alone.
pub(crate) fn share() {
    PASS.with_borrow_mut(|pass| {
        pass.get_or_insert_with(|| Pass::wait(false));
    });
}

/// Waits until no other test has a cluster, and keeps it so until the calling test ends.
///
/// Other tests overtake it meanwhile. So the tests that run alone come last, and hold up nobody.
pub(crate) fn alone() {
    if PASS.with_borrow(Option::is_some) && INSIDE.lock().unwrap().is_alone {
        return;
    }
    drop(PASS.take());
    PASS.set(Some(Pass::wait(true)));
}

/// For a long test: the full form runs alone, the short form does not.
pub(crate) fn long() {
    if is_full() { alone() } else { share() }
}

struct Pass;

impl Pass {
    fn wait(is_alone: bool) -> Pass {
        let is_closed = |inside: &mut Inside| inside.count > 0 && (is_alone || inside.is_alone);
        let mut inside = LEFT.wait_while(INSIDE.lock().unwrap(), is_closed).unwrap();
        *inside = Inside { count: inside.count + 1, is_alone };
        Pass
    }
}

impl Drop for Pass {
    fn drop(&mut self) {
        INSIDE.lock().unwrap().count -= 1;
        LEFT.notify_all();
    }
}
