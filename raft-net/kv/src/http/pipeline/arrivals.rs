//! Finds the requests in the bytes that hyper has read and not handled yet.
//!
//! It must never see a request where hyper sees none. So it follows only the plainest form of HTTP/1.1, with the
//! parser that hyper uses. After any other request it finds no more on that connection.

use axum::body::Body;
use axum::extract::Request;
use bytes::{Buf, BytesMut};

/// The most requests of a run. It limits the commands that one connection has under way.
const RUN_MAX: usize = 32;
/// Fewer than hyper takes.
const HEADERS_MAX: usize = 32;
/// The most bytes of a request in a run. Less than hyper takes as a head, and than a [long](crate::long) body has.
const REQUEST_BYTES_MAX: usize = 32 << 10;
/// A larger buffer is freed when it is empty.
const IDLE_BYTES_MAX: usize = 4 << 10;

#[derive(Default)]
pub(super) struct Arrivals {
    /// From the start of the first request that hyper has not handed over, and that is in no run.
    bytes: BytesMut,
    /// Bytes of an earlier request's body that are still to come.
    to_skip: usize,
    is_given_up: bool,
}

impl Arrivals {
    pub(super) fn push(&mut self, bytes: &[u8]) {
        if !self.is_given_up {
            let skipped = self.to_skip.min(bytes.len());
            self.to_skip -= skipped;
            self.bytes.extend_from_slice(&bytes[skipped..]);
        }
    }

    /// Whether a further request has begun to arrive. None if that can't be told any more.
    pub(super) fn has_more(&self) -> Option<bool> {
        (!self.is_given_up && self.to_skip == 0).then_some(!self.bytes.is_empty())
    }

    pub(super) fn give_up(&mut self) {
        *self = Arrivals { is_given_up: true, ..Arrivals::default() };
    }

    /// hyper hands over a request that is in no run yet. Returns the run that begins with it: whole requests for keys,
    /// two or more. Otherwise returns none, and passes over that request.
    pub(super) fn next_run(&mut self) -> Vec<Request> {
        let Some(first) = read(&self.bytes, |head| Some(head.request_bytes)) else {
            self.give_up();
            return Vec::new();
        };
        let (mut run, mut end) = (Vec::new(), 0);
        while first < self.bytes.len()
            && run.len() < RUN_MAX
            && let Some((request, bytes)) = read(&self.bytes[end..], |head| head.of_key(&self.bytes[end..]))
        {
            run.push(request);
            end += bytes;
        }
        if run.len() < 2 {
            (run, end) = (Vec::new(), first);
        }
        self.pass(end);
        run
    }

    fn pass(&mut self, bytes: usize) {
        let present = bytes.min(self.bytes.len());
        self.to_skip = bytes - present;
        self.bytes.advance(present);
        if self.bytes.is_empty() && self.bytes.try_reclaim(IDLE_BYTES_MAX) {
            self.bytes = BytesMut::new();
        }
    }
}

struct Head<'a> {
    method: &'a str,
    path: &'a str,
    headers: &'a [httparse::Header<'a>],
    bytes: usize,
    /// With the body.
    request_bytes: usize,
}

/// Reads the first head, if it is complete and plain: it tells where the next request begins, and keeps the connection.
fn read<T>(bytes: &[u8], with: impl FnOnce(Head<'_>) -> Option<T>) -> Option<T> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut request = httparse::Request::new(&mut headers);
    let httparse::Status::Complete(bytes) = request.parse(bytes).ok()? else { return None };
    let mut body_bytes = None;
    for header in &*request.headers {
        let is = |name: &str| header.name.eq_ignore_ascii_case(name);
        if is("content-length") && body_bytes.is_none() && header.value.iter().all(u8::is_ascii_digit) {
            body_bytes = Some(str::from_utf8(header.value).ok()?.parse().ok()?);
        } else if ["content-length", "transfer-encoding", "expect", "upgrade"].into_iter().any(is)
            || is("connection") && !header.value.eq_ignore_ascii_case(b"keep-alive")
        {
            return None;
        }
    }
    let (method, path) = (request.method?, request.path?);
    if request.version != Some(1) || method == "CONNECT" {
        return None;
    }
    let request_bytes = bytes.checked_add(body_bytes.unwrap_or(0))?;
    with(Head { method, path, headers: request.headers, bytes, request_bytes })
}

impl Head<'_> {
    /// The request with its length, if it is whole and its route waits for its turn.
    fn of_key(&self, bytes: &[u8]) -> Option<(Request, usize)> {
        let route = self.path.split('?').next()?;
        let waits = match self.method {
            "POST" => route == "/command" || route == "/key",
            "GET" | "DELETE" => route.starts_with("/key/"),
            _ => false,
        };
        if !waits || self.request_bytes > REQUEST_BYTES_MAX {
            return None;
        }
        let body = Body::from(bytes.get(self.bytes..self.request_bytes)?.to_vec());
        let mut request = Request::builder().method(self.method).uri(self.path);
        for header in self.headers {
            request = request.header(header.name, header.value);
        }
        Some((request.body(body).ok()?, self.request_bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn get(key: &str) -> String {
        format!("GET /key/{key} HTTP/1.1\r\nHost: localhost\r\n\r\n")
    }

    fn post(path: &str, body: &str) -> String {
        format!("POST {path} HTTP/1.1\r\nContent-Length: {}\r\n\r\n{body}", body.len())
    }

    fn arrived(text: &str) -> Arrivals {
        let mut arrivals = Arrivals::default();
        arrivals.push(text.as_bytes());
        arrivals
    }

    fn paths(arrivals: &mut Arrivals) -> Vec<String> {
        arrivals.next_run().iter().map(|request| request.uri().to_string()).collect()
    }

    #[test]
    fn a_run_ends_at_another_route_and_at_a_request_that_is_not_whole() {
        let cut = post("/key", "{}");
        let all = [get("a"), post("/command", "x"), post("/shutdown", ""), get("b"), get("c"), cut].concat();
        let mut arrivals = arrived(&all[..all.len() - 1]);
        assert_eq!(paths(&mut arrivals), ["/key/a", "/command"]);
        assert!(paths(&mut arrivals).is_empty());
        assert_eq!(paths(&mut arrivals), ["/key/b", "/key/c"]);
    }

    #[test]
    fn a_body_is_no_request_wherever_it_is_cut() {
        let outer = post("/command", &get("inner").repeat(2));
        for cut in outer.find("GET").unwrap()..=outer.len() {
            let mut arrivals = arrived(&outer[..cut]);
            assert!(paths(&mut arrivals).is_empty());
            arrivals.push([&outer[cut..], &get("a"), &get("b")].concat().as_bytes());
            assert_eq!(paths(&mut arrivals), ["/key/a", "/key/b"], "cut at {cut}");
        }
    }

    #[test]
    fn nothing_is_found_after_a_request_that_is_not_plain() {
        let with = |headers: &str| format!("POST /command HTTP/1.1\r\n{headers}\r\n\r\n");
        for odd in [
            with("Transfer-Encoding: chunked"),
            with("Content-Length: 0\r\nContent-Length: 0"),
            with("Content-Length: +0"),
            with("Content-Length: 18446744073709551615"),
            with("Connection: keep-alive, close"),
            with("Expect: 100-continue"),
            with("Upgrade: h2c"),
            with("no header"),
            get("old").replace("1.1", "1.0"),
        ] {
            let mut arrivals = arrived(&[get("a"), get("b"), odd.clone(), get("c"), get("d")].concat());
            assert_eq!(paths(&mut arrivals), ["/key/a", "/key/b"], "{odd}");
            for _ in 0..3 {
                assert!(paths(&mut arrivals).is_empty(), "{odd}");
                arrivals.push(get("e").repeat(2).as_bytes());
            }
        }
    }

    #[test]
    fn a_run_has_a_limit() {
        let mut arrivals = arrived(&get("a").repeat(RUN_MAX + 2));
        assert_eq!([paths(&mut arrivals).len(), paths(&mut arrivals).len()], [RUN_MAX, 2]);
    }
}
