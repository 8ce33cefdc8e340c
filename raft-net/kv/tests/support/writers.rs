//! Clients that write all the time, and try another node when one does not answer well.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::cluster::{eventually, try_http_within};

/// A client gives a write up after this time.
const PATIENCE: Duration = Duration::from_secs(10);
/// It tries another node after this time.
const ANSWER_PATIENCE: Duration = Duration::from_secs(2);

/// What happened to all writes.
#[derive(Default)]
pub(crate) struct Outcomes {
    pub(crate) written: AtomicU64,
    /// Tries that were repeated at another node.
    pub(crate) repeated: AtomicU64,
    /// Tries whose outcome nobody knew.
    pub(crate) unknown: AtomicU64,
    /// Writes that no retry cured, with the last answer.
    pub(crate) failed: Mutex<Vec<String>>,
    /// When the last write succeeded, and the longest time between two that did.
    pace: Mutex<Option<(Instant, Duration)>>,
    is_over: AtomicBool,
}

impl Outcomes {
    /// The longest time without a successful write since the last call.
    pub(crate) fn take_longest_gap(&self) -> Duration {
        let mut pace = self.pace.lock().unwrap();
        let Some((last, longest)) = *pace else { return Duration::ZERO };
        *pace = Some((last, Duration::ZERO));
        longest.max(last.elapsed())
    }

    fn succeeded(&self) {
        self.written.fetch_add(1, Ordering::SeqCst);
        let now = Instant::now();
        let mut pace = self.pace.lock().unwrap();
        let (last, longest) = pace.unwrap_or((now, Duration::ZERO));
        *pace = Some((now, longest.max(now.duration_since(last))));
    }
}

/// The clients. Each one begins at a node of its own.
pub(crate) struct Writers {
    pub(crate) outcomes: Arc<Outcomes>,
    threads: Vec<JoinHandle<()>>,
}

impl Writers {
    pub(crate) fn start(ports: &[u16], count: usize) -> Writers {
        Writers::start_with(ports, count, None)
    }

    pub(crate) fn start_with(ports: &[u16], count: usize, token: Option<&str>) -> Writers {
        let header = token.map(|token| format!("Bearer {token}"));
        let outcomes = Arc::new(Outcomes::default());
        let threads = (0..count).map(|number| {
            let (ports, outcomes, header) = (ports.to_vec(), Arc::clone(&outcomes), header.clone());
            std::thread::spawn(move || write(&ports, number, header.as_deref(), &outcomes))
        });
        Writers { threads: threads.collect(), outcomes }
    }

    /// Waits until so many writes have succeeded that began after this call.
    pub(crate) fn wait_for(&self, writes: u64) {
        let written = || self.outcomes.written.load(Ordering::SeqCst);
        // Each client may have one write under way.
        let wanted = written() + self.threads.len() as u64 + writes;
        eventually("writes go on", || (written() >= wanted).then_some(()));
    }

    pub(crate) fn stop(mut self) -> Arc<Outcomes> {
        self.outcomes.is_over.store(true, Ordering::SeqCst);
        self.threads.drain(..).for_each(|thread| thread.join().unwrap());
        Arc::clone(&self.outcomes)
    }
}

/// The clients of a test that failed must not load the machine for the other tests.
impl Drop for Writers {
    fn drop(&mut self) {
        self.outcomes.is_over.store(true, Ordering::SeqCst);
    }
}

fn write(ports: &[u16], number: usize, authorization: Option<&str>, outcomes: &Outcomes) {
    let headers: Vec<_> = authorization.iter().map(|value| ("Authorization", *value)).collect();
    for count in 0u64.. {
        if outcomes.is_over.load(Ordering::SeqCst) {
            return;
        }
        let mut at = number;
        let (began, text) = (Instant::now(), format!("SET writer-{number} {count}"));
        loop {
            let port = ports[at % ports.len()];
            let answer = try_http_within(ANSWER_PATIENCE, port, ("POST", "/command"), &headers, &text);
            let what = match answer {
                Ok(answer) if answer.status == 200 => {
                    outcomes.succeeded();
                    break;
                }
                Ok(answer) => {
                    outcomes.unknown.fetch_add(u64::from(answer.status == 504), Ordering::SeqCst);
                    format!("{} {}", answer.status, answer.body)
                }
                Err(error) => error.to_string(),
            };
            outcomes.repeated.fetch_add(1, Ordering::SeqCst);
            at += 1;
            if began.elapsed() > PATIENCE {
                outcomes.failed.lock().unwrap().push(what);
                break;
            }
            std::thread::sleep(Duration::from_millis(2));
        }
    }
}
