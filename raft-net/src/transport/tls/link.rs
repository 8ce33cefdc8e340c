//! One connection after its greetings: frames in both directions, and signs of life. Nothing here waits.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use raft_core::{Instant, Span};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::greeting::{Greeted, Greeting, Stream};
use super::refusals::Refusal;
use crate::secure::Traffic;
use crate::transport::Inbox;

/// The longest payload of a frame. It is part of the protocol: a peer refuses a longer one.
pub(super) const PAYLOAD_BYTES_MAX: usize = 64 << 10;
const LENGTH_BYTES: usize = 4;
/// After so long without a frame, an empty one is sent.
const KEEPALIVE: Span = Span::from_millis(250);
/// After so long without a byte, the connection counts as broken. TCP repeats a lost packet three times in this time.
const SILENCE: Span = Span::from_millis(2_000);

/// Why a connection ends.
#[derive(Debug)]
pub(super) enum End {
    /// This node ends it.
    Refused(Refusal),
    /// The peer or the network has ended it.
    Broken(io::Error),
}

/// The side that began a connection.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Caller {
    Own,
    Peer,
}

pub(super) struct Link {
    stream: Stream,
    pub(super) caller: Caller,
    /// The member at the other end.
    pub(super) peer: Greeting,
    pub(super) address: SocketAddr,
    pub(super) since: Instant,
    /// Has room for the longest frame. Invariant: the first `filled` bytes are less than one frame.
    incoming: Box<[u8]>,
    filled: usize,
    /// Bytes that the stream has not taken yet.
    outgoing: VecDeque<u8>,
    /// The error of a write outside of [`poll`](Link::poll).
    failed: Option<io::Error>,
    heard: Instant,
    spoke: Instant,
}

impl Link {
    /// `first` is sent before all frames.
    pub(super) fn new(now: Instant, greeted: Greeted, caller: Caller, first: Vec<u8>) -> Link {
        Link {
            stream: greeted.stream,
            caller,
            peer: greeted.greeting,
            address: greeted.address,
            since: now,
            incoming: vec![0; LENGTH_BYTES + PAYLOAD_BYTES_MAX].into(),
            filled: 0,
            outgoing: first.into(),
            failed: None,
            heard: now,
            spoke: now,
        }
    }

    pub(super) fn queued_bytes(&self) -> usize {
        self.outgoing.len()
    }

    pub(super) fn queue(&mut self, now: Instant, payload: &[u8], traffic: &mut Traffic) {
        assert!(payload.len() <= PAYLOAD_BYTES_MAX, "the node keeps to payload_bytes_max");
        self.outgoing.extend((payload.len() as u32).to_le_bytes());
        self.outgoing.extend(payload);
        self.spoke = now;
        traffic.sealed += 1;
        traffic.sealed_bytes += payload.len() as u64;
    }

    /// Writes as much as the socket takes. The next [`poll`](Link::poll) reports an error.
    pub(super) fn write(&mut self, context: &mut Context<'_>) {
        if self.failed.is_none()
            && let Poll::Ready(Err(error)) = self.poll_write(context)
        {
            self.failed = Some(error);
        }
    }

    /// Writes, and reads until the inbox is full.
    pub(super) fn poll(
        &mut self,
        context: &mut Context<'_>,
        now: Instant,
        inbox: &mut Inbox,
        traffic: &mut Traffic,
    ) -> Result<(), End> {
        if self.spoke.plus(KEEPALIVE) <= now {
            self.spoke = now;
            if self.outgoing.is_empty() {
                self.queue(now, &[], traffic);
            }
        }
        self.write(context);
        // Empty frames do not fill the inbox, so the bytes have a bound of their own.
        let mut read_bytes = 0;
        while !inbox.is_full() && read_bytes < 4 * PAYLOAD_BYTES_MAX {
            let mut free = ReadBuf::new(&mut self.incoming[self.filled..]);
            let Poll::Ready(result) = Pin::new(&mut self.stream).poll_read(context, &mut free) else {
                if self.heard.plus(SILENCE) <= now {
                    return Err(End::Refused(Refusal::Silent));
                }
                return self.failed.take().map_or(Ok(()), |error| Err(End::Broken(error)));
            };
            result.map_err(End::Broken)?;
            let bytes = free.filled().len();
            if bytes == 0 {
                return Err(End::Broken(io::ErrorKind::UnexpectedEof.into()));
            }
            (self.heard, self.filled, read_bytes) = (now, self.filled + bytes, read_bytes + bytes);
            self.take_frames(inbox, traffic)?;
        }
        // More may be there, and no socket will say so.
        context.waker().wake_by_ref();
        Ok(())
    }

    /// When [`poll`](Link::poll) has work, even if the socket has none.
    pub(super) fn due_at(&self) -> Instant {
        self.spoke.plus(KEEPALIVE).min(self.heard.plus(SILENCE))
    }

    fn poll_write(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.outgoing.is_empty() {
            let written =
                ready!(Pin::new(&mut self.stream).poll_write(context, self.outgoing.as_slices().0))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.outgoing.drain(..written);
        }
        // rustls keeps the records for which the socket had no room.
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn take_frames(&mut self, inbox: &mut Inbox, traffic: &mut Traffic) -> Result<(), End> {
        let mut rest = &self.incoming[..self.filled];
        while let Some((length, after)) = rest.split_first_chunk::<LENGTH_BYTES>() {
            let length = u32::from_le_bytes(*length) as usize;
            if length > PAYLOAD_BYTES_MAX {
                return Err(End::Refused(Refusal::TooLarge));
            }
            let Some((payload, after)) = after.split_at_checked(length) else { break };
            if !payload.is_empty() {
                inbox.push_of_boot(self.peer.member, Some(self.peer.boot), payload);
            }
            traffic.opened += 1;
            traffic.opened_bytes += length as u64;
            rest = after;
        }
        let taken = self.filled - rest.len();
        if taken > 0 {
            self.incoming.copy_within(taken..self.filled, 0);
            self.filled -= taken;
        }
        Ok(())
    }
}
