//! The line protocol, for `nc`: each command is one line, and each answer is one line. [`crate::command`] has the commands.
//!
//! ```text
//! put k v     Ok: Appended at 7      its entry's place in the log
//! get k       Ok: v              or  Error: value does not exist
//! del k       Ok: Appended at 8  or  Error: value does not exist
//! session     Ok: 12
//! help, quit
//! ```
//!
//! Every line except `quit` has an answer, even an empty one. A line that is too long ends the connection. With a token, the
//! first line of a connection must be `auth TOKEN`.
//!
//! A command with an unknown outcome may still take effect, even after a later one. So the commands that were sent behind it are
//! refused, and the connection ends with the last of them.
//!
//! A line has at most 2 MiB. An unterminated last line is not run, and a line that looks like HTTP ends the connection.
//! An idle connection is closed after 30 seconds before its first command, and after half an hour later. With
//! forwarding off, a follower answers `Error: Leader is HOST:PORT`.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::accept::{Busy, Door, Guest, has_unread, told};
use crate::command::{self, Wants, quoted};
use crate::failure::{Failure, Kind};
use crate::long::{self, Room};
use crate::service::Service;
use crate::service::turn::{Run, Turn};
use crate::{monitoring, print};

/// A connection that has not said anything, or not the token, is closed after this time, and any other after the second one. The clients of the line
/// protocol are people and scripts, and each connection costs the node a descriptor.
const FIRST_TIMEOUT: Duration = Duration::from_secs(30);
const IDLE_TIMEOUT: Duration = Duration::from_secs(1_800);
/// The most bytes of a line.
const LINE_BYTES_MAX: u64 = 2 << 20;
/// The same, before the token.
const TOKEN_BYTES_MAX: u64 = 4 << 10;
/// The most bytes that are still read from a client after the last answer, and for how long. A connection that is closed with
/// unread bytes is reset, and the reset may arrive before the last answer.
const FAREWELL_BYTES_MAX: u64 = 64 << 20;
const FAREWELL_PATIENCE: Duration = Duration::from_secs(2);
/// The same for a connection that is refused. These are served one at a time.
const REFUSAL_PATIENCE: Duration = Duration::from_millis(100);

const HELP: &str =
    "put k v | get k | del k | incr k [n] | cas k old new | session | SESSION.SEQUENCE put k v | quit";

/// Serves until the stop flag is set. Commands under way still get an answer, which may be that the node has stopped.
pub(crate) async fn serve(mut door: Door, service: Arc<Service>, stop: watch::Receiver<bool>) {
    while let Some((stream, guest)) = door.next().await {
        let (service, stop) = (Arc::clone(&service), stop.clone());
        tokio::spawn(async move { guest.attend(converse(stream, &service, &guest, stop)).await });
    }
    door.wait_empty().await;
}

/// Answers each connection with one error, while the node has no service. Otherwise its clients would wait without a word.
pub(crate) async fn refuse_all(listener: &TcpListener, failure: Failure) -> ! {
    loop {
        let refused = async {
            let (mut stream, _) = listener.accept().await?;
            stream.write_all(format!("Error: {}\n", failure.line()).as_bytes()).await?;
            stream.shutdown().await?;
            tokio::time::timeout(REFUSAL_PATIENCE, tokio::io::copy(&mut stream, &mut tokio::io::sink()))
                .await?
        };
        if refused.await.is_err() {
            tokio::time::sleep(REFUSAL_PATIENCE).await;
        }
    }
}

async fn converse(
    stream: TcpStream,
    service: &Service,
    guest: &Arc<Guest>,
    mut stop: watch::Receiver<bool>,
) -> std::io::Result<()> {
    let (read, mut write) = stream.into_split();
    let mut read = BufReader::new(read);
    if guest.is_stranger() {
        write.write_all(format!("Error: {}\n", Failure::other_user().line()).as_bytes()).await?;
        return hang_up(read, write, stop).await;
    }
    let (tokens, mut shown) = (&service.settings().tokens, String::new());
    let mut is_trusted = tokens.accept(&shown);
    let mut line = Vec::new();
    let (mut is_known, mut has_unknown, mut turns) = (false, false, Turns::default());
    loop {
        let timeout = if is_known { IDLE_TIMEOUT } else { FIRST_TIMEOUT };
        let mut room = None;
        let next = tokio::select! {
            () = told(&mut stop) => return Ok(()),
            () = tokio::time::sleep(timeout) => return Ok(()),
            next = read_line(&mut read, &mut line, &mut room, if is_trusted { LINE_BYTES_MAX } else { TOKEN_BYTES_MAX }) => next?,
        };
        let busy: Busy = guest.work();
        // A rotation may have withdrawn its token.
        is_trusted = tokens.accept(&shown);
        let turn = turns.next(read.buffer());
        let answer = match next {
            Line::End => return Ok(()),
            // A web page of another site can send a form here. Its lines must not become commands.
            Line::Text(text) if is_http(&text) => return hang_up(read, write, stop).await,
            Line::Text(text) => match (text.trim(), is_trusted) {
                ("quit" | "exit", _) => return hang_up(read, write, stop).await,
                ("help", _) => Ok(String::from(HELP)),
                (text, false) => {
                    shown = text.strip_prefix("auth ").unwrap_or_default().trim().to_owned();
                    is_trusted = tokens.accept(&shown);
                    if is_trusted { Ok(String::from("welcome")) } else { Err(unauthorized()) }
                }
                (_, true) if has_unknown => Err(Failure::after_unknown()),
                (text, true) => {
                    run(service, text, turn, &mut room).await.inspect(|_| monitoring::count_request(200))
                }
            },
            // What still comes of it must not become commands.
            Line::Refused(failure) => {
                write.write_all(format!("Error: {}\n", failure.line()).as_bytes()).await?;
                return hang_up(read, write, stop).await;
            }
            Line::Invalid(error, hint) => Err(Failure::new(Kind::BadRequest, error, hint)),
        };
        is_known = is_trusted;
        let has_more = || !read.buffer().is_empty() || has_unread(read.get_ref().as_ref());
        has_unknown |= answer.as_ref().is_err_and(|failure| failure.kind == Kind::Unknown) && has_more();
        let is_last = has_unknown && !has_more();
        let mut answer = match answer {
            Ok(answer) => format!("Ok: {answer}"),
            Err(failure) => {
                monitoring::count_request(failure.kind.status());
                format!("Error: {}", print::escaped(&failure.line()))
            }
        };
        answer.push('\n');
        drop(busy);
        write.write_all(answer.as_bytes()).await?;
        if is_last {
            return hang_up(read, write, stop).await;
        }
    }
}

/// The turns of lines that have arrived together.
#[derive(Default)]
struct Turns {
    run: Run,
    places: std::ops::Range<usize>,
}

impl Turns {
    /// The turn of the line that was just read, before these bytes. None if it came alone.
    fn next(&mut self, behind: &[u8]) -> Option<Turn> {
        if self.places.is_empty() {
            let lines = behind.iter().filter(|byte| **byte == b'\n').count();
            self.places = 0..if lines > 0 { lines + 1 } else { 0 };
        }
        let place = self.places.next()?;
        // The run may have a copy of the store, which an idle connection must not keep.
        let run = if self.places.is_empty() { std::mem::take(&mut self.run) } else { self.run.clone() };
        run.advance_to(place);
        Some(run.turn(place))
    }
}

/// Closes the sending side, and reads on for a while, so that all answers arrive.
async fn hang_up(
    read: impl AsyncBufRead + Unpin,
    mut write: impl AsyncWrite + Unpin,
    mut stop: watch::Receiver<bool>,
) -> std::io::Result<()> {
    write.shutdown().await?;
    let (mut rest, mut sink) = (read.take(FAREWELL_BYTES_MAX), tokio::io::sink());
    let drain = tokio::io::copy_buf(&mut rest, &mut sink);
    tokio::select! {
        () = told(&mut stop) => Ok(()),
        // The connection is closed even if the client still sends.
        drained = tokio::time::timeout(FAREWELL_PATIENCE, drain) => drained.unwrap_or(Ok(0)).map(drop),
    }
}

/// Whether a line begins an HTTP request.
fn is_http(line: &str) -> bool {
    let mut words = line.split_ascii_whitespace();
    words.clone().count() == 3 && words.next_back().is_some_and(|last| last.starts_with("HTTP/"))
}

fn unauthorized() -> Failure {
    Failure::new(Kind::Unauthorized, "the token is missing or wrong", "say auth TOKEN first")
}

/// Runs a command. `room` is that of the line, and afterwards that of the answer.
async fn run(service: &Service, text: &str, turn: Option<Turn>, room: &mut Room) -> Result<String, Failure> {
    let _of_line = if room.is_some() { room.take() } else { long::admit(text.len()).await? };
    let (wants, mut reply) = service.answer(command::parse(text)?, turn.as_ref()).await?;
    *room = reply.room.take();
    Ok(match wants {
        // The place of its entry in the log.
        Wants::Success => format!("Appended at {}", reply.version.unwrap_or_default()),
        Wants::Sum | Wants::Value => quoted(&reply.text()),
    })
}

enum Line<'a> {
    Text(Cow<'a, str>),
    /// It is no command, and the connection goes on: the error and a hint.
    Invalid(&'static str, &'static str),
    /// It is too long, or too many long lines are arriving.
    Refused(Failure),
    /// The connection has ended, or the rest of a long line did not arrive in time.
    End,
}

async fn read_line<'a>(
    read: &mut (impl AsyncBufRead + Unpin),
    line: &'a mut Vec<u8>,
    room: &mut Room,
    bytes_max: u64,
) -> std::io::Result<Line<'a>> {
    line.clear();
    line.shrink_to(long::FREE_BYTES_MAX);
    let short_max = bytes_max.min(long::SHORT_BYTES_MAX as u64);
    let mut bytes = (&mut *read).take(short_max).read_until(b'\n', line).await? as u64;
    if bytes == 0 {
        return Ok(Line::End);
    }
    if bytes == short_max && bytes < bytes_max && !line.ends_with(b"\n") {
        *room = match long::admit(LINE_BYTES_MAX as usize).await {
            Ok(room) => room,
            Err(failure) => return Ok(Line::Refused(failure)),
        };
        let mut rest = read.take(bytes_max - short_max);
        let Ok(more) = tokio::time::timeout(long::ARRIVAL_MAX, rest.read_until(b'\n', line)).await else {
            return Ok(Line::End);
        };
        bytes += more? as u64;
    }
    Ok(if line.ends_with(b"\n") {
        raft_text::decode(line).map_or(Line::Invalid("the line is not UTF-8", "send text"), Line::Text)
    } else if bytes == bytes_max {
        let hint = "at most 2 MiB; a command has at most 1 MiB";
        Line::Refused(Failure::new(Kind::TooLarge, "the line is too long", hint))
    } else {
        let error = "the line has no end, so it may be a part of what was meant";
        Line::Invalid(error, "nothing happened; send a line break after it")
    })
}
