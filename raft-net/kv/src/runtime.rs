//! The threads that run the tasks of the process.
//!
//! With one or two cores, a node handles clients and peers on one thread. With more, it has a thread for each core,
//! unless `TOKIO_WORKER_THREADS` sets another number. The disk always has its own threads.

use std::io;

use tokio::runtime::{Builder, Runtime};

use crate::args::Action;

/// With so few cores, a second thread for tasks costs more in wake-ups than it gains: the journal's thread and the
/// kernel need a core too.
const CORES_FOR_ONE_THREAD: usize = 2;

pub(crate) fn for_action(action: &Action) -> io::Result<Runtime> {
    let is_alone = matches!(action, Action::Serve(_)) && wants_one_thread();
    if is_alone { Builder::new_current_thread() } else { Builder::new_multi_thread() }.enable_all().build()
}

fn wants_one_thread() -> bool {
    // tokio takes the number of its threads from this variable.
    match std::env::var_os("TOKIO_WORKER_THREADS") {
        Some(threads) => threads == "1",
        None => std::thread::available_parallelism().is_ok_and(|cores| cores.get() <= CORES_FOR_ONE_THREAD),
    }
}
