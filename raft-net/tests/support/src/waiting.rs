//! Waits for other processes, and for nodes in this one.

use std::time::Duration;

/// Tries of anything that takes a while, 50 ms apart: a minute, on however slow a machine.
pub const TRIES: u32 = 1_200;

/// Waits for something that takes a while.
pub fn eventually<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    for _ in 0..TRIES {
        if let Some(done) = attempt() {
            return done;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    panic!("never: {what}");
}

/// Waits for something that a node in this process does.
pub async fn until(what: &str, mut is_so: impl AsyncFnMut() -> bool) {
    for _ in 0..5 * TRIES {
        if is_so().await {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("never: {what}");
}
