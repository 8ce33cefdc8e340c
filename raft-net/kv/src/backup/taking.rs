//! `backup`: copies a backup from a node or a directory to its place, and checks it on the way.
//!
//! The last line is written only when all is checked, so `restore` refuses what a failed run has left in a pipe.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, IsTerminal, Write};
use std::os::unix::fs::FileTypeExt;
use std::path::Path;

use http_body_util::BodyExt as _;
use raft_core::replica::ReplicaConfig;
use raft_net::directory;
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::timeout;

use super::{Checker, End, Head, LINE_BYTES_MAX, is_standard, pieces};
use crate::args::{BackupArguments, ClientArguments};
use crate::client::{NoAnswer, Question, nobody_answers, read_token, stream};
use crate::commands::good;
use crate::exit::{Exit, Fatal};
use crate::files::NewFile;
use crate::print::{complain, escaped, formatted, say};
use crate::store::Store;

/// So much is collected before it is written. Until then, even a backup into a pipe can begin again at another node.
const HELD_BYTES_MAX: usize = 4 << 20;

/// Runs `backup`.
pub(crate) async fn run(arguments: BackupArguments) -> Result<(), Fatal> {
    let BackupArguments { file, stale, data, client } = arguments;
    let stale = stale || data.is_some();
    let place = Place::of(&file).map_err(|error| refused(&file, &error))?;
    let stopped = data.as_deref().map(read_directory).transpose()?;
    let saved = async {
        let Some((head, store)) = stopped else { return from_nodes(&client, stale, (&file, place)).await };
        let mut saver = Saver::new(&file, place);
        let saved =
            pieces(&head, || Some(store.clone())).flatten().try_for_each(|piece| saver.add(piece.as_bytes()));
        saved
            .and_then(|()| saver.finish())
            .map_err(|(Fault::Source(why) | Fault::Place(why))| refused(&file, &why))
    };
    let (Head { index, cluster, .. }, End { keys, digest }) = tokio::select! {
        biased;
        // A signal must not leave a part of the file behind.
        Some(()) = interrupted(), if place == Place::NewFile => Err(refused(&file, &"it was interrupted")),
        saved = saved => saved,
    }?;
    let json = json!({"keys": keys, "index": index, "digest": digest, "cluster": cluster, "stale": stale});
    let caution = if stale { "; it is stale, so later writes may be missing" } else { "" };
    let text = format!("{}: {keys} keys, through entry {index}, digest {digest}{caution}\n", file.display());
    let summary = formatted(&json, text);
    if place == Place::NewFile {
        say(summary)
    } else {
        complain(summary.trim_end())
    }
    Ok(())
}

fn refused(file: &Path, why: &dyn Display) -> Fatal {
    Fatal::new(Exit::Other, format!("{}: {why}", file.display()))
}

async fn interrupted() -> Option<()> {
    let [interrupt, terminate] = [SignalKind::interrupt(), SignalKind::terminate()].map(signal);
    let (mut interrupt, mut terminate) = (interrupt.ok()?, terminate.ok()?);
    tokio::select! {
        came = interrupt.recv() => came,
        came = terminate.recv() => came,
    }
}

/// Saves the backup of the first node that sends a whole one. If no node does, the error is the first refusal.
async fn from_nodes(
    client: &ClientArguments,
    stale: bool,
    (file, place): (&Path, Place),
) -> Result<(Head, End), Fatal> {
    let token = read_token(client.token_file.as_deref())?;
    let question =
        Question::get(if stale { "/backup?consistency=stale" } else { "/backup" }).within(client.timeout);
    let (mut refusal, mut failures) = (None, Vec::new());
    for node in &client.nodes {
        let mut body = match stream(node, token.as_deref(), &question).await {
            Ok(Ok(body)) => body,
            Ok(Err(answer)) => {
                refusal = refusal.or(good(client, answer).err());
                continue;
            }
            Err(NoAnswer::NotSent(why) | NoAnswer::Unknown(why)) => {
                failures.push(why);
                continue;
            }
        };
        let mut saver = Saver::new(file, place);
        let broke_off = |why: &dyn Display| Fault::Source(format!("the answer broke off: {why}"));
        let saved = async {
            while let Some(frame) =
                timeout(question.patience, body.frame()).await.map_err(|late| broke_off(&late))?
            {
                saver.add(&frame.map_err(|error| broke_off(&error))?.into_data().unwrap_or_default())?;
            }
            saver.finish()
        };
        let saved = saved.await;
        match saved {
            Ok(saved) => return Ok(saved),
            Err(Fault::Place(why)) => return Err(refused(file, &why)),
            Err(Fault::Source(why)) if saver.pipe.is_some() => {
                return Err(refused(
                    file,
                    &format!("{node}: {why}; discard the output, and take another backup"),
                ));
            }
            Err(Fault::Source(why)) => {
                complain(format!("raft-kv: {node}: this node's backup can't be used: {why}"));
                failures.push(format!("{node}: its answer is damaged or broke off"));
            }
        }
    }
    Err(refusal.unwrap_or_else(|| nobody_answers(&failures)))
}

fn read_directory(data: &Path) -> Result<(Head, Store), Fatal> {
    let refused = |error: &dyn Display| Fatal::new(Exit::Directory, error.to_string());
    let cluster = directory::founding_record(data)?.cluster.0;
    let mut applier = directory::read_state(data, Store::default(), &ReplicaConfig::default())
        .map_err(|error| refused(&error))?;
    let last = applier.backup().map_err(|error| refused(&error))?.last();
    Ok((Head::new(format!("{cluster:016x}"), last, applier.state()), applier.state().copy()))
}

/// Why a backup was not saved.
enum Fault {
    /// What has come is no whole backup.
    Source(String),
    /// It can't be written.
    Place(String),
}

/// One attempt to save a backup.
struct Saver<'a> {
    path: &'a Path,
    place: Place,
    checker: Checker,
    /// Lines that are checked, and not written yet.
    held: String,
    /// The beginning of the next line.
    rest: Vec<u8>,
    file: Option<NewFile>,
    /// A pipe that has been written to, and whether it is a terminal.
    pipe: Option<(Box<dyn Write>, bool)>,
}

impl Saver<'_> {
    fn new(path: &Path, place: Place) -> Saver<'_> {
        Saver {
            path,
            place,
            checker: Checker::default(),
            held: String::new(),
            rest: Vec::new(),
            file: None,
            pipe: None,
        }
    }

    fn add(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            self.rest.extend_from_slice(part);
            if part.ends_with(b"\n") || self.rest.len() > LINE_BYTES_MAX {
                self.end_line()?;
            }
        }
        if self.held.len() > HELD_BYTES_MAX && self.checker.end.is_none() {
            self.write().map_err(|error| Fault::Place(error.to_string()))?;
        }
        Ok(())
    }

    fn end_line(&mut self) -> Result<(), Fault> {
        let line = str::from_utf8(&self.rest).map_err(|error| Fault::Source(error.to_string()))?;
        self.checker.check(line, |_, _| {}).map_err(Fault::Source)?;
        self.held += line;
        self.rest.clear();
        Ok(())
    }

    fn finish(&mut self) -> Result<(Head, End), Fault> {
        self.end_line()?;
        let whole = std::mem::take(&mut self.checker).finish().map_err(Fault::Source)?;
        let written = self.write().and_then(|()| self.file.take().map_or(Ok(()), NewFile::finish));
        written.map(|()| whole).map_err(|error| Fault::Place(error.to_string()))
    }

    fn write(&mut self) -> io::Result<()> {
        match self.place {
            _ if self.file.is_some() || self.pipe.is_some() => {}
            // It has all keys and values.
            Place::NewFile => self.file = Some(NewFile::create(self.path, 0o600)?),
            Place::StandardOutput => self.pipe = Some((Box::new(io::stdout()), io::stdout().is_terminal())),
            Place::Pipe => {
                let pipe = File::options().write(true).open(self.path)?;
                let is_terminal = pipe.is_terminal();
                self.pipe = Some((Box::new(pipe), is_terminal));
            }
        }
        let text = std::mem::take(&mut self.held);
        if let Some((pipe, is_terminal)) = &mut self.pipe {
            let text = if *is_terminal { escaped(&text) } else { text.as_str().into() };
            return pipe.write_all(text.as_bytes()).and_then(|()| pipe.flush());
        }
        self.file.as_mut().map_or(Ok(()), |new| new.file.write_all(text.as_bytes()))
    }
}

/// Where a backup goes.
#[derive(Clone, Copy, PartialEq)]
enum Place {
    NewFile,
    StandardOutput,
    /// Or a terminal, or `/dev/null`.
    Pipe,
}

impl Place {
    fn of(file: &Path) -> io::Result<Place> {
        if is_standard(file) || ["/dev/stdout", "/dev/fd/1"].map(Path::new).contains(&file) {
            return Ok(Place::StandardOutput);
        }
        match file.metadata().map(|metadata| metadata.file_type()) {
            Ok(kind) if kind.is_fifo() || kind.is_char_device() => Ok(Place::Pipe),
            Ok(_) => Err(io::Error::other("it exists already; choose another name")),
            Err(_) => Ok(Place::NewFile),
        }
    }
}
