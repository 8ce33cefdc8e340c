//! A lack of file descriptors. It says nothing about the disk, and often passes, for example when the host closes sockets.

use std::time::Duration;
use std::{io, thread};

use rustix::io::Errno;

/// An operation waits for a descriptor for about 30 seconds in all. The time limit of the disk usually ends that wait first.
const TRIES: u32 = 3_000;
const PAUSE: Duration = Duration::from_millis(10);

pub(super) fn is_lack(error: &io::Error) -> bool {
    Errno::from_io_error(error).is_some_and(|errno| [Errno::MFILE, Errno::NFILE].contains(&errno))
}

/// Repeats an operation while it finds no descriptor. Such a failure must have changed nothing.
pub(super) fn wait_for_one<T>(mut operation: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    for _ in 1..TRIES {
        match operation() {
            Err(error) if is_lack(&error) => thread::sleep(PAUSE),
            result => return result,
        }
    }
    operation()
}
