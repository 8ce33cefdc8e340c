//! An HTTP client that keeps its connection.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

pub struct Connection(BufReader<TcpStream>);

/// What was answered.
pub struct Reply {
    pub status: u16,
    /// The server says when to come again.
    pub has_advice: bool,
    pub body: Vec<u8>,
}

/// The text of a request.
pub fn request(method: &str, path: &str, body: &str) -> String {
    format!("{method} {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

impl Connection {
    pub fn open(port: u16) -> std::io::Result<Connection> {
        Connection::to(([127, 0, 0, 1], port).into())
    }

    pub fn to(address: std::net::SocketAddr) -> std::io::Result<Connection> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(Duration::from_secs(30)))?;
        Ok(Connection(BufReader::new(stream)))
    }

    pub fn get(&mut self, path: &str) -> std::io::Result<Reply> {
        self.ask("GET", path, "")
    }

    pub fn post(&mut self, path: &str, text: &str) -> std::io::Result<Reply> {
        self.ask("POST", path, text)
    }

    fn ask(&mut self, method: &str, path: &str, text: &str) -> std::io::Result<Reply> {
        self.send(&request(method, path, text))?;
        self.receive()
    }

    /// Sends the text of any number of requests.
    pub fn send(&mut self, requests: &str) -> std::io::Result<()> {
        self.0.get_mut().write_all(requests.as_bytes())
    }

    /// The next answer.
    pub fn receive(&mut self) -> std::io::Result<Reply> {
        let (mut line, mut status, mut length, mut has_advice) = (String::new(), 0, 0, false);
        loop {
            line.clear();
            if self.0.read_line(&mut line)? == 0 {
                return Err(std::io::ErrorKind::UnexpectedEof.into());
            }
            let line = line.trim_end().to_lowercase();
            if line.is_empty() {
                break;
            }
            if let Some(rest) = line.strip_prefix("http/1.1 ") {
                status = rest[..3].parse().unwrap();
            } else if let Some(rest) = line.strip_prefix("content-length: ") {
                length = rest.parse().unwrap();
            }
            has_advice |= line.starts_with("retry-after: ");
        }
        let mut body = vec![0; length];
        self.0.read_exact(&mut body)?;
        Ok(Reply { status, has_advice, body })
    }
}
