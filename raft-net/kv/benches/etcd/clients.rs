//! The ways to ask a cluster.

use std::error::Error;

use tokio::net::TcpStream;

use crate::grpc::{self, Grpc};
use crate::http1::Http1;

pub(crate) const VALUE_BYTES: usize = 100;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    RaftKv,
    /// etcd translates these requests to gRPC, which costs it time.
    EtcdJson,
    EtcdGrpc,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operation {
    Put,
    /// Linearizable, in both stores.
    Read,
}

pub(crate) enum Client {
    Http1(Http1),
    Grpc(Grpc),
}

impl Client {
    pub(crate) async fn call(&mut self) -> Result<(), Box<dyn Error>> {
        match self {
            Client::Http1(client) => Ok(client.call().await?),
            Client::Grpc(client) => client.call().await,
        }
    }
}

impl Protocol {
    /// Clients that take the ports in turn. A call of a client is `depth` requests, each for a key of its own.
    pub(crate) async fn clients(
        self,
        operation: Operation,
        ports: &[u16],
        count: usize,
        depth: usize,
    ) -> Vec<Client> {
        let value = (operation == Operation::Put).then(|| "x".repeat(VALUE_BYTES));
        let (mut clients, mut shared) = (Vec::new(), Vec::new());
        for (client, port) in (0..count).zip(ports.iter().cycle()) {
            let key = |request| format!("key-{}", client * depth + request);
            clients.push(if self == Protocol::EtcdGrpc {
                assert_eq!(depth, 1, "gRPC has streams in place of a pipeline");
                if client < ports.len() {
                    shared.push(grpc::connect(connect(*port).await).await);
                }
                Client::Grpc(Grpc::new(shared[client % ports.len()].clone(), &key(0), value.as_deref()))
            } else {
                let posts: Vec<_> = (0..depth).map(|it| self.post(&key(it), value.as_deref())).collect();
                Client::Http1(Http1::new(connect(*port).await, &posts))
            });
        }
        clients
    }

    /// The path and the body in HTTP/1.1 that put the value. Without one, they read the key.
    pub(crate) fn post(self, key: &str, value: Option<&str>) -> (&'static str, String) {
        match (self, value) {
            (Protocol::RaftKv, Some(value)) => ("/command", format!("SET {key} {value}")),
            (Protocol::RaftKv, None) => ("/command", format!("GET {key}")),
            (Protocol::EtcdJson | Protocol::EtcdGrpc, Some(value)) => {
                ("/v3/kv/put", format!(r#"{{"key":"{}","value":"{}"}}"#, base64(key), base64(value)))
            }
            (Protocol::EtcdJson | Protocol::EtcdGrpc, None) => {
                ("/v3/kv/range", format!(r#"{{"key":"{}"}}"#, base64(key)))
            }
        }
    }
}

async fn connect(port: u16) -> TcpStream {
    let stream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    stream.set_nodelay(true).unwrap();
    stream
}

/// What etcd wants of keys and values.
fn base64(text: &str) -> String {
    const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut out = String::new();
    for group in text.as_bytes().chunks(3) {
        let bits = (0..3).fold(0u32, |bits, at| bits << 8 | u32::from(*group.get(at).unwrap_or(&0)));
        for digit in 0..4 {
            let is_there = digit <= group.len();
            out.push(if is_there {
                char::from(DIGITS[(bits >> (18 - 6 * digit) & 63) as usize])
            } else {
                '='
            });
        }
    }
    out
}
