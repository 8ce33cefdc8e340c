//! A client of HTTP/1.1 that repeats the same requests.

use std::io;

use raft_net_support::connection::request;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub(crate) struct Http1 {
    stream: TcpStream,
    requests: Vec<u8>,
    count: usize,
    received: Vec<u8>,
}

impl Http1 {
    /// Each call posts all these bodies, without waiting for an answer in between.
    pub(crate) fn new(stream: TcpStream, posts: &[(&str, String)]) -> Http1 {
        let requests =
            posts.iter().map(|(path, body)| request("POST", path, body)).collect::<String>().into_bytes();
        Http1 { stream, requests, count: posts.len(), received: Vec::with_capacity(16 << 10) }
    }

    /// Fails unless each answer is a 200.
    pub(crate) async fn call(&mut self) -> io::Result<()> {
        self.stream.write_all(&self.requests).await?;
        self.received.clear();
        let (mut answers, mut at) = (0, 0);
        while answers < self.count {
            match answer_bytes(&self.received[at..])? {
                Some(bytes) => (answers, at) = (answers + 1, at + bytes),
                None if self.stream.read_buf(&mut self.received).await? == 0 => {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
                None => {}
            }
        }
        Ok(())
    }
}

/// The length of the first answer, once it is complete.
fn answer_bytes(received: &[u8]) -> io::Result<Option<usize>> {
    let mut headers = [httparse::EMPTY_HEADER; 16];
    let mut answer = httparse::Response::new(&mut headers);
    let httparse::Status::Complete(head) = answer.parse(received).map_err(io::Error::other)? else {
        return Ok(None);
    };
    if answer.code != Some(200) {
        return Err(io::Error::other(String::from_utf8_lossy(received)));
    }
    let length = answer.headers.iter().find(|header| header.name.eq_ignore_ascii_case("content-length"));
    let body: usize = std::str::from_utf8(length.unwrap().value).unwrap().parse().unwrap();
    Ok(Some(head + body).filter(|bytes| *bytes <= received.len()))
}
