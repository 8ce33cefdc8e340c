//! Serves HTTP connections, with a time limit for headers.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::routing::get_service;
use axum::{BoxError, Router};
use futures_util::future::maybe_done;
use hyper::body::{Frame, SizeHint};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::sync::{Notify, watch};

use super::guard::OPEN;
use super::pipeline::{Pipeline, Socket};
use crate::accept::{Door, Guest, told};
use crate::auth::PROOF_PATH;
use crate::failure::{Failure, Kind};
use crate::lock::lock;
use crate::long::{self, Room};
use crate::monitoring;

/// A connection that is silent for this long is closed.
const HEADER_TIMEOUT: Duration = Duration::from_mins(1);
/// The most bytes of a connection that are read and not handled yet; also of the headers of a request.
const BUFFER_BYTES_MAX: usize = 64 << 10;

/// The routes of clients begin so. Probes, scrapes and operators would only blur the error rate.
const COUNTED: [&str; 5] = ["/key", "/command", "/session", "/watch", "/backup"];

/// Serves until the stop flag is set, and then finishes the requests under way. A connection that has not asked yet gets a moment for
/// that: clients do not repeat the first request of a connection, and a node that joins a cluster stops its first server while they come.
pub(crate) async fn serve(door: Door, router: Router) {
    let (mut door, lobby, probes) = (door.with_lobby(), lobby(router.clone()), probes(&router));
    let mut server = http1::Builder::new();
    server.timer(TokioTimer::new()).header_read_timeout(HEADER_TIMEOUT).max_buf_size(BUFFER_BYTES_MAX);
    // A client that has closed its sending side still waits for its answers (RFC 9112 §9.6). One that is gone is noticed at a
    // write; for a watch, that is a sign of life.
    server.half_close(true);
    while let Some((stream, guest)) = door.next().await {
        let (is_kept, routes) = match (guest.is_in_lobby(), guest.is_stranger()) {
            (true, _) => (false, &lobby),
            (false, true) => (false, &probes),
            (false, false) => (true, &router),
        };
        let socket = Socket::new(stream, is_kept);
        let served = converse(
            server.keep_alive(is_kept).clone(),
            socket,
            routes.clone(),
            Arc::clone(&guest),
            door.stop_flag(),
        );
        tokio::spawn(async move { guest.attend(served).await });
    }
    door.wait_empty().await;
}

/// Serves one connection. After the stop flag is set, it ends with the last answer to a request that has begun.
async fn converse(
    server: http1::Builder,
    socket: Socket,
    routes: Router,
    guest: Arc<Guest>,
    mut stop: watch::Receiver<bool>,
) -> Result<(), BoxError> {
    let (pipeline, asked) = (Mutex::new(Pipeline::new(socket.clone(), routes)), Notify::new());
    let pipeline = || lock(&pipeline);
    let service = service_fn(|request: hyper::Request<_>| {
        // The request that a handshake prepares is still to come.
        if request.uri().path() != PROOF_PATH {
            asked.notify_one();
        }
        let is_counted = COUNTED.iter().any(|start| request.uri().path().starts_with(start));
        let (busy, answer, guest) = (guest.work(), pipeline().answer(request), Arc::clone(&guest));
        async move {
            let answer = answer.await;
            drop(busy);
            if let (Ok(answer), true) = (&answer, is_counted) {
                monitoring::count_request(answer.status().as_u16());
            }
            answer.map(|mut answer| {
                let room = answer.extensions_mut().remove::<Room>().flatten();
                pipeline().finish(answer).map(|body| Sending { body, guest, room })
            })
        }
    });
    let mut connection = pin!(server.serve_connection(TokioIo::new(socket.clone()), service));
    let mut stopped = pin!(maybe_done(async { tokio::join!(asked.notified(), told(&mut stop)) }));
    let mut is_ending = false;
    let ended = poll_fn(|context| {
        let mut polled = connection.as_mut().poll(context);
        if polled.is_pending()
            && !is_ending
            && stopped.as_mut().poll(context).is_ready()
            && pipeline().close()
        {
            is_ending = true;
            connection.as_mut().graceful_shutdown();
            polled = connection.as_mut().poll(context);
        }
        let _ = socket.poll_send(context)?;
        polled.map_err(BoxError::from)
    });
    let ended = ended.await;
    poll_fn(|context| socket.poll_send(context)).await?;
    ended
}

/// The routes while all connections are busy: a supervisor must not take a node for dead because it has many clients.
fn lobby(router: Router) -> Router {
    let busy = async || {
        Failure::new(
            Kind::Unavailable,
            "all connections of this node are busy",
            "nothing happened; slow down and try again",
        )
    };
    Router::new().route_service("/livez", get_service(router)).fallback(busy)
}

/// The routes for other users of this machine, at a node without a token.
fn probes(router: &Router) -> Router {
    let refused = Router::new().fallback(async || Failure::other_user());
    OPEN.iter().fold(refused, |routes, path| routes.route_service(path, get_service(router.clone())))
}

/// The body of an answer. A client that takes it piece by piece is not idle; one that does not read may have to leave.
struct Sending {
    body: Body,
    guest: Arc<Guest>,
    room: Room,
}

impl hyper::body::Body for Sending {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(context);
        if matches!(polled, Poll::Ready(Some(_))) {
            drop(self.guest.work());
        }
        polled.map_ok(|frame| frame.map_data(|bytes| long::holding(bytes, self.room.take())))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::config::Tokens;

    async fn ask(stream: &mut TcpStream) -> std::io::Result<[u8; 12]> {
        stream.write_all(b"GET / HTTP/1.1\r\nHost: node\r\n\r\n").await?;
        let mut status = [0; 12];
        stream.read_exact(&mut status).await.map(|_| status)
    }

    #[tokio::test]
    async fn a_connection_that_was_accepted_before_the_stop_gets_its_first_answer() -> std::io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let (address, (stop, stopped)) = (listener.local_addr()?, watch::channel(false));
        let server = tokio::spawn(serve(
            Door::new(listener, 4, &Tokens::default(), stopped),
            Router::new().fallback(async || "ok"),
        ));
        let _silent = TcpStream::connect(address).await?;
        let (mut fresh, mut used) = (TcpStream::connect(address).await?, TcpStream::connect(address).await?);
        // They are accepted in their order.
        ask(&mut used).await?;
        stop.send_replace(true);
        used.read_to_end(&mut Vec::new()).await?;
        assert_eq!(&ask(&mut fresh).await?, b"HTTP/1.1 200");
        Ok(server.await?)
    }
}
