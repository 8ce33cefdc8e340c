//! Answers that are sent piece by piece.

use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use axum::body::{Body, Bytes};
use hyper::body::Frame;
use tokio::sync::mpsc;

use crate::service::watch::Piece;

/// A body of pieces that are made when the client is ready for them.
pub(super) fn of_pieces(pieces: impl Iterator<Item = String> + Send + Unpin + 'static) -> Body {
    Body::new(Pieces(pieces))
}

/// A body that another task sends. It ends when the sender is dropped.
pub(super) fn of_channel(pieces: mpsc::Receiver<Piece>) -> Body {
    Body::new(Sent(pieces))
}

struct Pieces<I>(I);

impl<I: Iterator<Item = String> + Unpin> hyper::body::Body for Pieces<I> {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        Poll::Ready(self.0.next().map(framed))
    }
}

struct Sent(mpsc::Receiver<Piece>);

impl hyper::body::Body for Sent {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        self.0.poll_recv(context).map(|piece| piece.map(|piece| piece.and_then(framed)))
    }
}

fn framed<E>(piece: String) -> Result<Frame<Bytes>, E> {
    Ok(Frame::data(Bytes::from(piece)))
}
