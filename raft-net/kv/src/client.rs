//! A small HTTP client. It opens one connection for each request, and tells a request that was not sent from an unknown outcome.
//!
//! Before it sends a request, it checks who listens: by [a handshake](crate::auth) if it has a token, and else by
//! [the owner of the socket](crate::local_user).

use std::path::Path;
use std::time::Duration;

use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1::SendRequest;
use hyper::{Method, Request, Response, header};
use hyper_util::rt::TokioIo;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, PercentEncode, utf8_percent_encode};
use rustix::net::sockopt;
use rustix::process::geteuid;
use serde::de::DeserializeOwned;
use tokio::net::TcpStream;

use crate::auth::{CHALLENGE, Challenge, PROOF_PATH};
use crate::config::addresses::{host_of, port_of};
use crate::exit::{Exit, Fatal};
use crate::failure::{FailureBody, Kind};
use crate::files;
use crate::local_user::{self, Owner};

pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Longer than a node takes to answer that an outcome is unknown.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);
/// The same for a new node that catches up: the leader gives it ten minutes.
const NEWCOMER_TIMEOUT: Duration = Duration::from_secs(620);
/// How often a machine is asked whether it is still there, while its answer is awaited.
const ALIVE_EVERY: Duration = Duration::from_secs(5);
/// The leader may change while a request follows it.
const REDIRECTS_MAX: usize = 3;
/// The most bytes of an answer.
const ANSWER_BYTES_MAX: usize = 64 << 20;
/// The same for the answer to a challenge.
const PROOF_BYTES_MAX: usize = 1 << 10;

const UNPROVEN: &str = "it did not prove that it knows the token, so it was sent nothing; it may be another program, or raft-kv 0.1";

/// A request.
#[derive(Clone, Debug)]
pub(crate) struct Question {
    pub(crate) method: Method,
    pub(crate) path: String,
    pub(crate) headers: Vec<(&'static str, String)>,
    pub(crate) body: String,
    /// The longest wait for the answer.
    pub(crate) patience: Duration,
    /// The body contains the cluster's secret.
    pub(crate) has_secret: bool,
}

impl Question {
    /// A request without headers of its own.
    pub(crate) fn new(method: Method, path: impl Into<String>, body: String) -> Question {
        let (path, headers) = (path.into(), Vec::new());
        Question { method, path, headers, body, patience: ANSWER_TIMEOUT, has_secret: false }
    }

    /// A GET request.
    pub(crate) fn get(path: impl Into<String>) -> Question {
        Question::new(Method::GET, path, String::new())
    }

    /// The same request, with another patience if one is given.
    pub(crate) fn within(self, patience: Option<Duration>) -> Question {
        Question { patience: patience.unwrap_or(self.patience), ..self }
    }

    /// The same request, whose answer comes when a new node has caught up or a snapshot is written.
    pub(crate) fn for_long_work(self) -> Question {
        Question { patience: NEWCOMER_TIMEOUT, ..self }
    }
}

/// An answer.
#[derive(Clone, Debug)]
pub(crate) struct Answer {
    /// The node that gave it.
    pub(crate) node: String,
    pub(crate) status: u16,
    pub(crate) location: Option<String>,
    /// The number in its `ETag`.
    pub(crate) version: Option<u64>,
    pub(crate) body: Bytes,
}

impl Answer {
    /// Sets the errors of proxies apart. A proxy may have passed the request on, even if it answers 503.
    fn of_node(self) -> Result<Answer, NoAnswer> {
        if self.status >= 500 && self.json::<FailureBody>().is_err() {
            return Err(NoAnswer::Unknown(format!(
                "{}: status {}, from a proxy or another server",
                self.node, self.status
            )));
        }
        Ok(self)
    }

    /// Parses the body as JSON.
    pub(crate) fn json<T: DeserializeOwned>(&self) -> Result<T, Fatal> {
        serde_json::from_slice(&self.body).map_err(|error| {
            Fatal::new(
                Exit::Other,
                format!("the answer is not what was expected: {error}; is this a raft-kv node?"),
            )
        })
    }
}

/// Why a request has no answer.
#[derive(Clone, Debug)]
pub(crate) enum NoAnswer {
    /// The request was not sent. Another node can be tried.
    NotSent(String),
    /// The request was sent, so it may have had an effect.
    Unknown(String),
}

/// Sends a request to one node.
pub(crate) async fn ask(node: &str, token: Option<&str>, question: &Question) -> Result<Answer, NoAnswer> {
    in_time(node, question.patience, async { whole(node, begin(node, token, question).await?).await }).await
}

/// Sends a request to one node. Returns the body of a success as it comes, or else the whole answer.
pub(crate) async fn stream(
    node: &str,
    token: Option<&str>,
    question: &Question,
) -> Result<Result<Incoming, Answer>, NoAnswer> {
    let exchange = async {
        let response = begin(node, token, question).await?;
        if response.status() == 200 {
            Ok(Ok(response.into_body()))
        } else {
            whole(node, response).await?.of_node().map(Err)
        }
    };
    in_time(node, question.patience, exchange).await
}

async fn in_time<T>(
    node: &str,
    patience: Duration,
    exchange: impl Future<Output = Result<T, NoAnswer>>,
) -> Result<T, NoAnswer> {
    let late = |_| Err(NoAnswer::Unknown(format!("{node}: no answer in {patience:?}")));
    tokio::time::timeout(patience, exchange).await.unwrap_or_else(late)
}

/// Sends a request, and returns the beginning of the answer.
async fn begin(node: &str, token: Option<&str>, question: &Question) -> Result<Response<Incoming>, NoAnswer> {
    let not_sent = |why: &dyn std::fmt::Display| NoAnswer::NotSent(format!("{node}: {why}"));
    if port_of(node).is_none() {
        return Err(not_sent(&"write HOST:PORT or http://HOST:PORT; raft-kv does not speak TLS"));
    }
    let stream = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(node)).await;
    let stream = stream.map_err(|_| not_sent(&"no connection in 2 s"))?.map_err(|error| not_sent(&error))?;
    notice_silence(&stream).map_err(|error| not_sent(&error))?;
    let owner = local_user::of_server(&stream);
    let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await;
    let (mut sender, connection) = handshake.map_err(|error| not_sent(&error))?;
    // It ends with the body, or when nobody waits for that.
    tokio::spawn(connection);
    let request = request(node, question).map_err(|error| not_sent(&error))?;
    let request = match token {
        None => check_owner(owner, question).map(|()| request).map_err(|why| not_sent(&why))?,
        Some(token) => {
            let challenge = Challenge::new(token).map_err(|error| not_sent(&error))?;
            let answer =
                ask_for_proof(&mut sender, node, &challenge).await.map_err(|error| not_sent(&error))?;
            match answer.status().as_u16() {
                // The node has another token, or is busy.
                401 | 403 => return Ok(answer),
                503 if is_json(&answer) => return Ok(answer),
                // The node has no token, and serves this user anyway.
                204 if owner == Owner::Trusted => request,
                _ => sign(request, &question.body, challenge, answer)
                    .await
                    .ok_or_else(|| not_sent(&UNPROVEN))?,
            }
        }
    };
    sender.ready().await.map_err(|error| not_sent(&error))?;
    sender.send_request(request).await.map_err(|error| NoAnswer::Unknown(format!("{node}: {error}")))
}

/// Without a token, a request does not go to a server of another local user. Root may use any user's node, but a node of root does
/// not give its secret away.
fn check_owner(owner: Owner, question: &Question) -> Result<(), String> {
    match owner {
        Owner::Other { uid } if question.has_secret || !geteuid().is_root() => {
            Err(format!("it is run by another user (uid {uid}), so both sides need the same --token-file"))
        }
        Owner::Unknown if question.has_secret => {
            Err(String::from("it is no process of this user, so both sides need the same --token-file"))
        }
        Owner::Trusted | Owner::Other { .. } | Owner::Unknown => Ok(()),
    }
}

async fn ask_for_proof(
    sender: &mut SendRequest<Full<Bytes>>,
    node: &str,
    challenge: &Challenge<'_>,
) -> Result<Response<Incoming>, axum::BoxError> {
    let question = Question { headers: vec![(CHALLENGE, challenge.header())], ..Question::get(PROOF_PATH) };
    Ok(sender.send_request(request(node, &question)?).await?)
}

fn is_json(answer: &Response<Incoming>) -> bool {
    answer.headers().get(header::CONTENT_TYPE).is_some_and(|kind| kind == "application/json")
}

/// Signs a request. None if the answer to the challenge is no proof.
async fn sign(
    request: Request<Full<Bytes>>,
    body: &str,
    challenge: Challenge<'_>,
    answer: Response<Incoming>,
) -> Option<Request<Full<Bytes>>> {
    let proof = Limited::new(answer.into_body(), PROOF_BYTES_MAX).collect().await.ok()?.to_bytes();
    let (mut head, content) = request.into_parts();
    let signature = challenge.sign(str::from_utf8(&proof).ok()?, &head, body.as_bytes())?;
    head.headers.insert(header::AUTHORIZATION, signature.parse().ok()?);
    Some(Request::from_parts(head, content))
}

async fn whole(node: &str, response: Response<Incoming>) -> Result<Answer, NoAnswer> {
    let (head, body) = response.into_parts();
    let text = |name| head.headers.get(name).and_then(|value| value.to_str().ok());
    let location = text(header::LOCATION).map(String::from);
    // A proxy that compresses makes the tag weak.
    let version =
        text(header::ETAG).and_then(|tag| tag.trim_start_matches("W/").trim_matches('"').parse().ok());
    let body = Limited::new(body, ANSWER_BYTES_MAX).collect().await;
    let body = body.map_err(|error| NoAnswer::Unknown(format!("{node}: {error}")))?.to_bytes();
    Ok(Answer { node: node.to_owned(), status: head.status.as_u16(), location, version, body })
}

/// Ends the connection if the other machine does not answer any more, or its link is down.
fn notice_silence(stream: &TcpStream) -> std::io::Result<()> {
    sockopt::set_socket_keepalive(stream, true)?;
    sockopt::set_tcp_keepidle(stream, ALIVE_EVERY)?;
    sockopt::set_tcp_keepintvl(stream, ALIVE_EVERY)?;
    sockopt::set_tcp_keepcnt(stream, 3)?;
    Ok(())
}

fn request(node: &str, question: &Question) -> Result<Request<Full<Bytes>>, hyper::http::Error> {
    let mut request =
        Request::builder().method(&question.method).uri(&question.path).header(header::HOST, node);
    for (name, value) in &question.headers {
        request = request.header(*name, value);
    }
    request.body(Full::new(Bytes::from(question.body.clone())))
}

/// Tries the nodes in order until one can handle the request. Follows redirects to the leader.
///
/// A request that was sent and not answered is not sent again: it may have had an effect.
pub(crate) async fn ask_any(
    nodes: &[String],
    token: Option<&str>,
    question: &Question,
) -> Result<Answer, Fatal> {
    let (mut refusal, mut failures) = (None, Vec::new());
    for node in nodes {
        let mut answer = ask(node, token, question).await;
        for _ in 0..REDIRECTS_MAX {
            let Ok(Answer { status: 307, location: Some(leader), .. }) = &answer else { break };
            answer = ask(&host_of(leader), token, question).await;
        }
        match answer.and_then(Answer::of_node) {
            Ok(answer) if Kind::exit_of_status(answer.status) == Exit::Unavailable => refusal = Some(answer),
            Ok(answer) if matches!(answer.status, 401 | 403 | 408) => refusal = Some(answer),
            Ok(answer) => return Ok(answer),
            Err(NoAnswer::NotSent(why)) => failures.push(why),
            Err(NoAnswer::Unknown(why)) if question.method == Method::GET => failures.push(why),
            Err(NoAnswer::Unknown(why)) => return Err(unknown(&why)),
        }
    }
    refusal.ok_or_else(|| nobody_answers(&failures))
}

/// A command has no answer.
pub(crate) fn unknown(why: &str) -> Fatal {
    Fatal::new(Exit::Unknown, format!("{why}; the command was sent, and may or may not be applied"))
}

/// No node was reached, for these reasons.
pub(crate) fn nobody_answers(failures: &[String]) -> Fatal {
    let what = format!("no node answers ({}); name running ones with --node HOST:PORT", failures.join("; "));
    Fatal::new(Exit::Unavailable, what)
}

/// Reads the token from a file. If that has two during a rotation, it is the first one.
pub(crate) fn read_token(file: Option<&Path>) -> Result<Option<String>, Fatal> {
    let Some(file) = file else { return Ok(None) };
    let text = files::read_text(file).map_err(|error| {
        Fatal::new(Exit::Usage, format!("{}: {error}; check --token-file", file.display()))
    })?;
    files::check_private(file)
        .map_err(|what| Fatal::new(Exit::Usage, format!("--token-file: {what}; {}", files::MAKE_PRIVATE)))?;
    let token = files::lines(&text).next().unwrap_or_default();
    if !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(Fatal::new(
            Exit::Usage,
            format!("{}: a token is one word of ASCII; check --token-file", file.display()),
        ));
    }
    Ok(Some(String::from(token)))
}

/// The path of a key.
pub(crate) fn path_of(key: &str) -> String {
    format!("/key/{}", encoded(key))
}

/// A text for a path or a query, in which all but the unreserved characters of RFC 3986 are percent-encoded.
pub(crate) fn encoded(text: &str) -> PercentEncode<'_> {
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
    utf8_percent_encode(text, ENCODED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_written_so_that_no_path_changes_their_meaning() {
        assert_eq!(path_of("a/b c?ü"), "/key/a%2Fb%20c%3F%C3%BC");
    }
}
