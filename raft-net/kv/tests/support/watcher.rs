//! A client of `/watch` that reads as the standard of server-sent events says, and may lose its connection at any byte.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use serde_json::Value;

use super::cluster::TOKEN;

/// What one connection brought.
#[derive(Debug, Default)]
pub(crate) struct Heard {
    /// 0 if the connection ended before it.
    pub(crate) status: u16,
    pub(crate) changes: Vec<Value>,
    /// The id of each whole event.
    pub(crate) ids: Vec<u64>,
    /// The kind of an event that is no change.
    pub(crate) error: Option<String>,
    /// The node ended the connection.
    pub(crate) is_ended: bool,
}

/// Asks for a watch. HTTP/1.0 has no chunks around the events.
pub(crate) fn open(node: SocketAddr, query: &str) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect_timeout(&node, Duration::from_secs(4))?;
    let head =
        format!("GET /watch?{query} HTTP/1.0\r\nHost: {node}\r\nAuthorization: Bearer {TOKEN}\r\n\r\n");
    stream.write_all(head.as_bytes()).map(|()| stream)
}

/// Reads until so many bytes have come, or none for so long, or the node ends the connection.
pub(crate) fn listen(stream: TcpStream, bytes: u64, silence: Duration) -> Heard {
    stream.set_read_timeout(Some(silence)).unwrap();
    let mut read = Vec::new();
    let ended = stream.take(bytes).read_to_end(&mut read);
    let is_ended = ended
        .map_or_else(|error| error.kind() == io::ErrorKind::ConnectionReset, |count| (count as u64) < bytes);
    let text = String::from_utf8_lossy(&read);
    let Some((head, body)) = text.split_once("\r\n\r\n") else {
        return Heard { is_ended, ..Heard::default() };
    };
    let mut heard = Heard { status: head[9..12].parse().unwrap(), is_ended, ..Heard::default() };
    // An event counts once its blank line is there.
    for event in body.split_inclusive("\n\n").filter(|event| event.ends_with("\n\n")) {
        let field = |name: &str| event.lines().find_map(|line| line.strip_prefix(name));
        heard.ids.extend(field("id: ").map(|id| id.parse::<u64>().unwrap()));
        match field("event: ") {
            Some(kind) => heard.error = Some(kind.to_owned()),
            None => {
                heard.changes.extend(field("data: ").map(|data| serde_json::from_str::<Value>(data).unwrap()))
            }
        }
    }
    heard
}
