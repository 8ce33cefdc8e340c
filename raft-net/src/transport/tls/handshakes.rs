//! The thread that runs handshakes, so that heartbeats do not wait for them.
//!
//! The sockets belong to the node's runtime from the start. So a connection does not need this thread after its handshake.

use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use std::{io, thread};

use raft_core::Member;
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::oneshot;
use tokio::task::{JoinError, JoinHandle};
use tokio::time::timeout;
use tracing::Instrument;

use super::greeting::{Greeted, Greeter};
use super::refusals::Refusal;

/// The time for a TCP connection. The kernel repeats a lost SYN ever more rarely, so after a network failure a new call is faster.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The time for the TLS handshake and the greetings.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// A call of this node under way. Dropping it ends the call.
pub(super) type Call = Pin<Box<dyn Future<Output = io::Result<Greeted>> + Send>>;

/// The handle of the thread, which ends with it.
pub(super) struct Handshakes {
    greeter: Greeter,
    runtime: Handle,
    _alive: oneshot::Sender<()>,
}

impl Handshakes {
    pub(super) fn start(greeter: Greeter) -> io::Result<Handshakes> {
        let runtime = Builder::new_current_thread().enable_time().build()?;
        let (handle, (alive, dropped)) = (runtime.handle().clone(), oneshot::channel());
        // The runtime moves only after the thread has started: dropping it here, inside another runtime, would panic.
        let (give, take) = std::sync::mpsc::channel::<Runtime>();
        let started = thread::Builder::new().name(String::from("raft-handshakes")).spawn(move || {
            if let Ok(runtime) = take.recv() {
                let _ = runtime.block_on(dropped);
            }
        });
        if let Err(error) = started {
            runtime.shutdown_background();
            return Err(error);
        }
        give.send(runtime).expect("the thread waits for it");
        Ok(Handshakes { greeter, runtime: handle, _alive: alive })
    }

    /// Calls a peer. The event loop polls the call, but only the TCP connection is made there.
    pub(super) fn call(&self, peer: Member, address: SocketAddr) -> Call {
        let (greeter, runtime) = (self.greeter.clone(), self.runtime.clone());
        Box::pin(async move {
            let socket = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await??;
            let handshake = async move { timeout(HANDSHAKE_TIMEOUT, greeter.call(socket, peer)).await? };
            Handshake(runtime.spawn(handshake)).await?
        })
    }

    pub(super) fn answer(&self, socket: TcpStream) -> Handshake<Result<Option<Greeted>, Refusal>> {
        let answer = self.greeter.clone().answer(socket).in_current_span();
        let handshake =
            async { timeout(HANDSHAKE_TIMEOUT, answer).await.unwrap_or(Err(Refusal::BadHandshake)) };
        Handshake(self.runtime.spawn(handshake))
    }
}

/// A handshake on the thread. Dropping this ends it.
pub(super) struct Handshake<T>(JoinHandle<T>);

impl<T> Handshake<T> {
    /// Ends the handshake. It is ready once the thread has closed its socket.
    pub(super) fn abort(&self) {
        self.0.abort();
    }
}

impl<T> Future for Handshake<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(context)
    }
}

impl<T> Drop for Handshake<T> {
    fn drop(&mut self) {
        self.abort();
    }
}
