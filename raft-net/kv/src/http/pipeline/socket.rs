//! The socket under hyper. It notes what arrives, and collects the answers of a run, so that they share a system call.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use axum::extract::Request;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use super::arrivals::Arrivals;
use crate::accept::has_unread;
use crate::lock::lock;

/// The most bytes of answers that are collected.
const HELD_BYTES_MAX: usize = 32 << 10;

/// Clones are the same socket, and belong to one task. That task calls [`Socket::poll_send`] before it waits or ends.
#[derive(Clone)]
pub(in crate::http) struct Socket(Arc<Mutex<State>>);

struct State {
    stream: TcpStream,
    arrivals: Arrivals,
    /// Whether hyper answers a run.
    holds: bool,
    held: Vec<u8>,
}

impl Socket {
    /// A connection that is not `kept` ends after one answer, so it has no runs.
    pub(in crate::http) fn new(stream: TcpStream, is_kept: bool) -> Socket {
        let mut arrivals = Arrivals::default();
        if !is_kept {
            arrivals.give_up();
        }
        Socket(Arc::new(Mutex::new(State { stream, arrivals, holds: false, held: Vec::new() })))
    }

    /// See [`Arrivals::next_run`].
    pub(super) fn next_run(&self) -> Vec<Request> {
        let mut state = lock(&self.0);
        let run = state.arrivals.next_run();
        state.holds = !run.is_empty();
        run
    }

    /// As [`Arrivals::has_more`], with the bytes that hyper has not read yet.
    pub(super) fn has_more(&self) -> Option<bool> {
        let state = lock(&self.0);
        state.arrivals.has_more().map(|has_more| has_more || has_unread(&state.stream))
    }

    /// Sends the collected answers.
    pub(in crate::http) fn poll_send(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        lock(&self.0).poll_send(context)
    }
}

impl State {
    fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.held.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(context, &self.held))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                sent => self.held = self.held.split_off(sent),
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (mut state, before) = (lock(&self.0), buffer.filled().len());
        ready!(Pin::new(&mut state.stream).poll_read(context, buffer))?;
        state.arrivals.push(&buffer.filled()[before..]);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut state = lock(&self.0);
        let bytes: usize = pieces.iter().map(|piece| piece.len()).sum();
        if state.holds && state.held.len() + bytes <= HELD_BYTES_MAX {
            pieces.iter().for_each(|piece| state.held.extend_from_slice(piece));
            return Poll::Ready(Ok(bytes));
        }
        ready!(state.poll_send(context))?;
        Pin::new(&mut state.stream).poll_write_vectored(context, pieces)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    /// hyper flushes after each answer, which is too early. TCP itself needs no flush.
    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = lock(&self.0);
        ready!(state.poll_send(context))?;
        Pin::new(&mut state.stream).poll_shutdown(context)
    }
}
