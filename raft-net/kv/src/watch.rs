//! `watch`: prints every change once and in order. If a node fails, it goes on at another one; if changes are missing, it fails.

use std::io::ErrorKind;
use std::time::Duration;

use futures_util::StreamExt as _;
use hyper::body::Incoming;
use sse_stream::{Sse, SseStream};
use tokio::time::{Instant, sleep, timeout};

use crate::args::WatchArguments;
use crate::client::{NoAnswer, Question, encoded, nobody_answers, read_token, stream};
use crate::commands::good;
use crate::exit::{Exit, Fatal};
use crate::print::try_say;

/// A node gives a sign of life more often than this.
const SILENCE_MAX: Duration = Duration::from_secs(20);
/// How long another node is looked for, and the pause after all were tried.
const PATIENCE: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(200);

/// Runs `watch`. It succeeds only if its reader is gone: `raft-kv watch | head -1` has what it wanted.
pub(crate) async fn run(arguments: WatchArguments) -> Result<(), Fatal> {
    let WatchArguments { prefix, from, client } = arguments;
    let token = read_token(client.token_file.as_deref())?;
    let mut watch = Watch { last: from, heard: None };
    loop {
        let mut failures = Vec::new();
        for node in &client.nodes {
            let from = watch.last.map_or(String::new(), |last| format!("&from={last}"));
            let question =
                Question::get(format!("/watch?prefix={}{from}", encoded(&prefix))).within(client.timeout);
            let ended = match stream(node, token.as_deref(), &question).await {
                Ok(Ok(body)) => watch.follow(node, body).await,
                Ok(Err(answer)) => good(&client, answer).map(drop),
                Err(NoAnswer::NotSent(why) | NoAnswer::Unknown(why)) => Err(nobody_answers(&[why])),
            };
            match ended {
                // Another node may run, or keep more changes.
                Err(failure) if matches!(failure.exit, Exit::Unavailable | Exit::Conflict) => {
                    failures.push(failure)
                }
                ended => return ended,
            }
        }
        let may_pass = failures.iter().any(|failure| failure.exit == Exit::Unavailable);
        if !may_pass || watch.heard.is_none_or(|heard| heard.elapsed() > client.timeout.unwrap_or(PATIENCE)) {
            let failure = failures.into_iter().max_by_key(|failure| failure.exit == Exit::Conflict);
            let Fatal { exit, what } = failure.unwrap_or_else(|| nobody_answers(&[]));
            let printed = watch.last.filter(|_| watch.heard.is_some());
            let printed = printed.map_or(String::new(), |last| {
                format!("all changes through version {last} are printed, and no more: ")
            });
            return Err(Fatal::new(exit, printed + &what));
        }
        sleep(PAUSE).await;
    }
}

struct Watch {
    /// All changes through this version are printed.
    last: Option<u64>,
    /// When the first stream ended, or the last one that had more than its beginning.
    heard: Option<Instant>,
}

impl Watch {
    /// Prints the changes of one stream.
    async fn follow(&mut self, node: &str, body: Incoming) -> Result<(), Fatal> {
        let mut events = SseStream::new(body);
        let mut count = 0;
        let why = loop {
            let next = timeout(SILENCE_MAX, events.next()).await;
            count += u64::from(matches!(next, Ok(Some(Ok(Sse { event: None, .. })))));
            if count > 1 || self.heard.is_none() {
                self.heard = Some(Instant::now());
            }
            match next {
                Ok(Some(Ok(Sse { event: None, data, id, .. }))) => {
                    match data.map_or(Ok(()), |change| try_say(change + "\n")) {
                        Ok(()) => {}
                        Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(()),
                        Err(error) => return Err(Fatal::io("the output can't be written", &error)),
                    }
                    self.last = id.and_then(|id| id.parse().ok()).or(self.last);
                }
                Ok(Some(Ok(Sse { event: Some(kind), data, .. }))) if kind == "gone" => {
                    return Err(Fatal::new(Exit::Conflict, data.unwrap_or(kind)));
                }
                Ok(Some(Ok(_)) | None) => {
                    break String::from("the node stops, or is not in touch with a majority");
                }
                Ok(Some(Err(error))) => break format!("the connection broke off: {error}"),
                Err(_) => break format!("no sign of life in {SILENCE_MAX:?}"),
            }
        };
        Err(Fatal::new(Exit::Unavailable, format!("{node}: {why}")))
    }
}
