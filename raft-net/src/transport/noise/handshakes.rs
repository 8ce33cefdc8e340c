//! The thread that computes handshakes, so that heartbeats do not wait for them.

use std::sync::mpsc;
use std::task::{Context, Poll};
use std::time::Instant;
use std::{io, thread};

use raft_core::Span;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use crate::clock::micros;
use crate::secure::{Computed, Job};

/// The handle of the thread, which ends with it. The sessions limit the jobs in both channels.
pub(super) struct Handshakes {
    jobs: mpsc::Sender<Job>,
    results: UnboundedReceiver<(Computed, Span)>,
}

impl Handshakes {
    pub(super) fn start() -> io::Result<Handshakes> {
        let ((jobs, inbox), (outbox, results)) = (mpsc::channel::<Job>(), unbounded_channel());
        thread::Builder::new().name(String::from("raft-handshakes")).spawn(move || {
            for job in inbox {
                let began = Instant::now();
                if outbox.send((job.run(), Span(micros(began.elapsed())))).is_err() {
                    return;
                }
            }
        })?;
        Ok(Handshakes { jobs, results })
    }

    pub(super) fn run(&self, job: Job) {
        // If the thread has died, `poll_next` says so.
        let _ = self.jobs.send(job);
    }

    /// The next result, and how long its job ran. None if the thread has died.
    pub(super) fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<(Computed, Span)>> {
        self.results.poll_recv(context)
    }
}
