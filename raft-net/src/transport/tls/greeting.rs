//! The beginning of a connection: the TLS handshake, and the greetings that name both members.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use raft_core::{Boot, ClusterId, Incarnation, Member, NodeId};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::{TlsStream, rustls};

use super::Holder;
use super::credentials::{PROTOCOL, is_issued_to, server_name};
use super::refusals::Refusal;
use crate::transport::inquiry::{self, Responder};

pub(super) type Stream = TlsStream<TcpStream>;

/// What a member says of itself.
#[derive(Clone, Copy)]
pub(super) struct Greeting {
    pub(super) member: Member,
    pub(super) boot: Boot,
}

/// A connection whose other end has the certificate of the member in its greeting.
pub(super) struct Greeted {
    pub(super) stream: Stream,
    pub(super) greeting: Greeting,
    pub(super) address: SocketAddr,
}

/// All that the beginning of a connection needs of this node.
#[derive(Clone)]
pub(super) struct Greeter {
    pub(super) holder: Holder,
    pub(super) cluster: ClusterId,
    pub(super) own: Greeting,
    pub(super) responder: Arc<Responder>,
}

impl Greeter {
    /// Begins a connection with a peer. It ends well only if the peer accepts this member.
    pub(super) async fn call(self, socket: TcpStream, peer: Member) -> io::Result<Greeted> {
        let address = socket.peer_addr()?;
        socket.set_nodelay(true)?;
        let connecting = self.holder.credentials().connector.connect(server_name(self.cluster, peer), socket);
        let mut stream = Stream::from(connecting.await?);
        check_protocol(&stream)?;
        stream.write_all(&self.own.encode()).await?;
        stream.flush().await?;
        let greeting = Greeting::read(&mut stream).await?;
        // A certificate with a wildcard fits other incarnations, too.
        if greeting.member != peer {
            let what = format!("{} answers in place of {peer}", greeting.member);
            return Err(io::Error::new(io::ErrorKind::InvalidData, what));
        }
        Ok(Greeted { stream, greeting, address })
    }

    /// Finds out who calls. The caller gets no greeting here: only the event loop knows whether it is a peer.
    /// The result is None if the caller has only asked a question before a forced bootstrap.
    pub(super) async fn answer(self, mut socket: TcpStream) -> Result<Option<Greeted>, Refusal> {
        let mut first = [0];
        if socket.peek(&mut first).await.is_ok() && first[0] == inquiry::QUESTION[0] {
            let mut question = [0; inquiry::BYTES];
            socket.read_exact(&mut question).await.map_err(|_| Refusal::BadHandshake)?;
            let answer = self.responder.answer(&question).ok_or(Refusal::BadHandshake)?;
            return socket.write_all(&answer).await.map(|()| None).map_err(|_| Refusal::BadHandshake);
        }
        let greeted = self.hear(socket).await.map_err(|error| {
            tracing::debug!(%error, "the handshake of a caller failed");
            match error.get_ref().and_then(|error| error.downcast_ref()) {
                Some(rustls::Error::InvalidCertificate(_) | rustls::Error::NoCertificatesPresented) => {
                    Refusal::BadCertificate
                }
                Some(_) | None => Refusal::BadHandshake,
            }
        })?;
        let certificate = greeted.stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        if !certificate.is_some_and(|it| is_issued_to(it, self.cluster, greeted.greeting.member)) {
            return Err(Refusal::WrongIdentity);
        }
        Ok(Some(greeted))
    }

    async fn hear(&self, socket: TcpStream) -> io::Result<Greeted> {
        let address = socket.peer_addr()?;
        socket.set_nodelay(true)?;
        let mut stream = Stream::from(self.holder.credentials().acceptor.accept(socket).await?);
        check_protocol(&stream)?;
        let greeting = Greeting::read(&mut stream).await?;
        Ok(Greeted { stream, greeting, address })
    }
}

impl Greeting {
    pub(super) fn encode(self) -> Vec<u8> {
        [self.member.id.0, self.member.incarnation.0, self.boot.0].map(u64::to_le_bytes).concat()
    }

    async fn read(stream: &mut Stream) -> io::Result<Greeting> {
        let id = NodeId(stream.read_u64_le().await?);
        let incarnation = Incarnation(stream.read_u64_le().await?);
        let boot = Boot(stream.read_u64_le().await?);
        Ok(Greeting { member: Member { id, incarnation }, boot })
    }
}

/// rustls completes a handshake with a side that names no protocol at all.
fn check_protocol(stream: &Stream) -> io::Result<()> {
    if stream.get_ref().1.alpn_protocol() == Some(PROTOCOL) {
        return Ok(());
    }
    Err(io::Error::new(io::ErrorKind::InvalidData, "the other side speaks another protocol"))
}
