//! A client of etcd's own protocol that repeats the same request. As in etcd's library, the clients of a node
//! share a connection.

use std::error::Error;

use bytes::Bytes;
use h2::client::SendRequest;
use hyper::{Request, Uri};
use tokio::net::TcpStream;

/// So large that flow control never makes etcd wait.
const WINDOW_BYTES: u32 = 16 << 20;

pub(crate) async fn connect(stream: TcpStream) -> SendRequest<Bytes> {
    let mut builder = h2::client::Builder::new();
    builder.initial_connection_window_size(WINDOW_BYTES);
    let (requests, connection) = builder.handshake(stream).await.unwrap();
    tokio::spawn(connection);
    requests
}

pub(crate) struct Grpc {
    connection: SendRequest<Bytes>,
    method: Uri,
    message: Bytes,
}

impl Grpc {
    /// Puts the value. Without one, reads the key.
    pub(crate) fn new(connection: SendRequest<Bytes>, key: &str, value: Option<&str>) -> Grpc {
        // PutRequest and RangeRequest have the key in field 1. PutRequest has the value in field 2.
        let fields = [field(1, key), value.map(|value| field(2, value)).unwrap_or_default()].concat();
        // A message begins with a flag for compression, and its length.
        let message = [&[0][..], &(fields.len() as u32).to_be_bytes(), &fields].concat().into();
        let method = if value.is_some() { "Put" } else { "Range" };
        let method = format!("http://localhost/etcdserverpb.KV/{method}").parse().unwrap();
        Grpc { connection, method, message }
    }

    /// Fails unless the status is OK.
    pub(crate) async fn call(&mut self) -> Result<(), Box<dyn Error>> {
        let request = Request::post(self.method.clone()).header("content-type", "application/grpc");
        let request = request.header("te", "trailers").body(())?;
        std::future::poll_fn(|context| self.connection.poll_ready(context)).await?;
        let (answer, mut body) = self.connection.send_request(request, false)?;
        body.send_data(self.message.clone(), true)?;
        let (head, mut body) = answer.await?.into_parts();
        while let Some(piece) = body.data().await {
            body.flow_control().release_capacity(piece?.len())?;
        }
        // An error without a message has its status in the head.
        let trailers = body.trailers().await?.unwrap_or(head.headers);
        let is_ok = trailers.get("grpc-status").is_some_and(|status| status == "0");
        if is_ok { Ok(()) } else { Err(format!("{trailers:?}").into()) }
    }
}

/// A field of bytes, in the encoding of Protocol Buffers.
fn field(number: u8, text: &str) -> Vec<u8> {
    assert!(text.len() < 128, "a longer field needs a second byte for its length");
    [&[number << 3 | 2, text.len() as u8], text.as_bytes()].concat()
}
