//! A backup of the store as text: one line of JSON for each key, between a first line that says what it is and a last one that proves
//! that it is whole.
//!
//! ```text
//! {"raft-kv-backup":1,"cluster":"2c5d…","term":3,"index":40}      it is the state after entry 40
//! {"key":"a","value":"hello","version":17}
//! {"keys":1,"digest":"90f1…"}                                     the digest that GET /state showed
//! ```

pub(crate) mod taking;

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;
use std::time::UNIX_EPOCH;

use raft_core::replica::{self, StateMachine};
use raft_core::{Index, LogId, NodeId, Term};
use raft_net::directory;
use raft_net::secure::ClusterSecret;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::args::RestoreArguments;
use crate::config::addresses::{is_loopback_host, resolve, without_port};
use crate::exit::{Exit, Fatal};
use crate::print::show;
use crate::program::{self, token_flag, word};
use crate::store::{self, Gap, Gaps, Held, Store};

/// The format that this version writes and reads.
const FORMAT: u64 = 1;
/// About so many bytes are sent at once.
const PIECE_BYTES: usize = 64 << 10;
/// The longest line: a command of 1 MiB, in which JSON may need six bytes for each character.
const LINE_BYTES_MAX: usize = 8 << 20;
const CUT_OFF: &str = "it is cut off: its last line is missing; take another copy, or an earlier backup";

/// No cluster reaches such a term or version. With one from a damaged file, the new cluster could soon not count on.
const NUMBER_MAX: u64 = 1 << 62;

/// The first line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Head {
    #[serde(rename = "raft-kv-backup")]
    format: u64,
    cluster: String,
    term: u64,
    index: u64,
    /// Where earlier restores and recoveries may have lost writes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    gaps: Vec<Gap>,
}

/// A line in between.
#[derive(Serialize, Deserialize)]
struct Pair<'a> {
    #[serde(borrow)]
    key: std::borrow::Cow<'a, str>,
    #[serde(borrow)]
    value: std::borrow::Cow<'a, str>,
    version: u64,
}

/// The last line.
#[derive(PartialEq, Serialize, Deserialize)]
struct End {
    keys: u64,
    digest: String,
}

impl End {
    fn new(keys: u64, digest: u64) -> End {
        End { keys, digest: format!("{digest:016x}") }
    }
}

impl Head {
    /// Of a store that has applied the entries through this one.
    pub(crate) fn new(cluster: String, last: LogId, store: &Store) -> Head {
        let (term, index) = (last.term.0, last.index.0);
        Head { format: FORMAT, cluster, term, index, gaps: store.gaps.through(index) }
    }
}

/// The text of a backup, in pieces. `state` provides the same store for each of them, or None if that is no longer kept.
pub(crate) fn pieces<F: Fn() -> Option<Store>>(
    head: &Head,
    state: F,
) -> impl Iterator<Item = Result<String, &'static str>> + use<F> {
    let mut next = Some(line(head));
    let mut last: Option<String> = None;
    let mut is_done = false;
    std::iter::from_fn(move || {
        let mut piece = next.take().unwrap_or_default();
        if is_done {
            return None;
        }
        let Some(store) = state() else {
            is_done = true;
            return Some(Err("the backup was read too slowly, and its memory was needed"));
        };
        let mut full_at = None;
        for (key, held) in store.after(last.as_deref()) {
            piece += &line(&Pair { key: key.into(), value: (&held.value).into(), version: held.version });
            if piece.len() >= PIECE_BYTES {
                full_at = Some(key.clone());
                break;
            }
        }
        if full_at.is_some() {
            last = full_at;
            return Some(Ok(piece));
        }
        is_done = true;
        Some(Ok(piece + &line(&End::new(store.len() as u64, store.digest().unwrap_or_default()))))
    })
}

fn line(value: &impl Serialize) -> String {
    // Strings and numbers can always be written.
    serde_json::to_string(value).unwrap_or_default() + "\n"
}

/// The index at which a cluster goes on that has lost the entries after this one: see [`replica::index_after_loss`].
fn index_after_loss(last: u64) -> Index {
    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    replica::index_after_loss(Index(last), now, getrandom::u64().unwrap_or(std::process::id().into()))
}

/// Whether a path means standard input or output.
fn is_standard(file: &Path) -> bool {
    file == Path::new("-")
}

fn read_file(file: &Path) -> Result<(Head, Store), String> {
    // Opening `/dev/stdin` fails if standard input is a socket or belongs to another user, so the inherited descriptor is read instead.
    if is_standard(file) || file == Path::new("/dev/stdin") {
        return read(io::stdin().lock());
    }
    read(BufReader::new(File::open(file).map_err(|error| error.to_string())?))
}

/// Reads a whole backup, and keeps at most one line of its text in memory.
fn read(mut input: impl BufRead) -> Result<(Head, Store), String> {
    let (mut checker, mut store) = (Checker::default(), Store::default());
    let (mut decoder, mut unchecked) = (raft_text::Decoder::default(), String::new());
    loop {
        let chunk = input.fill_buf().map_err(|error| error.to_string())?;
        let (text, length) = (decoder.decode(chunk).map_err(|error| error.to_string())?, chunk.len());
        input.consume(length);
        let (lines, rest) = text.split_at(text.rfind('\n').map_or(0, |end| end + 1));
        unchecked += lines;
        if !lines.is_empty() {
            checker.check(&std::mem::take(&mut unchecked), |key, held| store.put(key, held))?;
        }
        unchecked += rest;
        if unchecked.len() > LINE_BYTES_MAX {
            return Err(format!(
                "line {}: it is too long, so this is no backup; name a file that `raft-kv backup` wrote",
                checker.lines + 1
            ));
        }
        if length == 0 {
            break;
        }
    }
    checker.check(&unchecked, |key, held| store.put(key, held))?;
    let (head, end) = checker.finish()?;
    if store.len() as u64 != end.keys {
        return Err(String::from("its content has changed: it has a key twice"));
    }
    Ok((head, store))
}

/// Checks a backup as it comes, without keeping its keys.
#[derive(Default)]
struct Checker {
    lines: u64,
    keys: u64,
    digest: u64,
    head: Option<Head>,
    end: Option<End>,
}

impl Checker {
    /// Checks the next lines, and passes their keys on. The error names the line.
    fn check(&mut self, lines: &str, mut keep: impl FnMut(String, Held)) -> Result<(), String> {
        for line in lines.lines() {
            self.lines += 1;
            if !line.trim().is_empty() {
                self.check_line(line, &mut keep).map_err(|what| format!("line {}: {what}", self.lines))?;
            }
        }
        Ok(())
    }

    fn check_line(&mut self, line: &str, keep: impl FnOnce(String, Held)) -> Result<(), String> {
        if self.end.is_some() {
            return Err(String::from("it goes on after its end; give each backup a file of its own"));
        }
        if self.head.is_none() {
            let head: Head = serde_json::from_str(line).map_err(|_| "this is no backup of raft-kv")?;
            if head.format != FORMAT {
                return Err(format!("its format is {}, and this version reads {FORMAT}", head.format));
            }
            if head.term.max(head.index) > NUMBER_MAX {
                return Err(format!("term {} and index {} can't be right", head.term, head.index));
            }
            self.head = Some(head);
            return Ok(());
        }
        match serde_json::from_str(line) {
            Ok(Pair { version, .. }) if version > NUMBER_MAX => {
                return Err(format!("version {version} can't be right"));
            }
            Ok(Pair { key, value, version }) => {
                let held = Held { value: value.into_owned(), version };
                self.keys += 1;
                self.digest = self.digest.wrapping_add(store::digest_of(&key, &held));
                keep(key.into_owned(), held);
            }
            Err(error) if error.is_eof() => return Err(String::from(CUT_OFF)),
            Err(error) if !is_end(line) => return Err(error.to_string()),
            Err(_) => {
                let end: End = serde_json::from_str(line).map_err(|error| error.to_string())?;
                if end != End::new(self.keys, self.digest) {
                    return Err(String::from(
                        "its content has changed: the digest at its end is another one",
                    ));
                }
                self.end = Some(end);
            }
        }
        Ok(())
    }

    fn finish(self) -> Result<(Head, End), String> {
        Ok((self.head.ok_or("it is empty")?, self.end.ok_or(CUT_OFF)?))
    }
}

/// Whether a line has a field that only the last line has.
fn is_end(line: &str) -> bool {
    serde_json::from_str::<serde_json::Value>(line)
        .is_ok_and(|line| line.get("keys").or(line.get("digest")).is_some())
}

/// `restore`: creates the data directory of a new cluster's only node from a backup.
pub(crate) async fn restore(arguments: RestoreArguments) -> Result<(), Fatal> {
    let RestoreArguments { file, data, id, raft, http, token_file } = arguments;
    let refused = |what: String| Fatal::new(Exit::Other, format!("{}: {what}", file.display()));
    let (head, mut store) = read_file(&file).map_err(refused)?;
    let address = resolve(&raft).await.ok_or_else(|| {
        Fatal::new(
            Exit::Usage,
            format!("--raft {raft}: no such address; write HOST:PORT, as the other nodes reach it"),
        )
    })?;
    let secret = ClusterSecret::generate().map_err(|error| Fatal::new(Exit::Other, error.to_string()))?;
    let kept = Index(store.newest().max(head.index));
    store.gaps = Gaps::of_backup(head.gaps, kept.0);
    let last = LogId { term: Term(head.term), index: index_after_loss(kept.0) };
    let cluster =
        directory::found_with(&data, (NodeId(id), Some(address)), &secret, (&store, kept), last)?.cluster.0;
    let (keys, cluster, secret_file) = (store.len(), format!("{cluster:016x}"), data.join("cluster-secret"));
    let json = json!({"keys": keys, "cluster": cluster, "index": last.index.0, "secret_file": secret_file.display().to_string()});
    let http = http.unwrap_or_else(|| format!("{}:8001", without_port(&raft)));
    // Nodes on several machines need a token, because a new member gets the secret over HTTP.
    let placeholder = (!is_loopback_host(without_port(&raft))).then_some(Path::new("TOKEN-FILE"));
    let token = token_flag(token_file.as_deref().or(placeholder));
    let [program, raft, http] = [program::name(), word(raft), word(http)];
    let [data, secret_file] = [&data, &secret_file].map(|path| word(path.display()));
    let text = format!(
        "{data}: {keys} keys, in a new cluster with one node. Do not restore on the other nodes too: each would become a cluster of its own.

Start this node:

  {program} serve --id {id} --data {data} --raft {raft} --http {http}{token}

Start each other node with an empty directory, and add it:

  {program} serve --id NEW-ID --data NEW-DIRECTORY --raft NEW-RAFT --http NEW-HTTP{token}
  {program} add NEW-HTTP --node {http}{token}

If the nodes have configuration files, write this in each of them: cluster = \"{cluster}\"
Then start this node with its file too, so that it uses the same secret_file as the others. With the command above it has a new secret,
{secret_file}, and refuses nodes that have the old one.
"
    );
    show(&json, text);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<(Head, Store), String> {
        super::read(text.as_bytes())
    }

    fn backup(count: u64) -> (Store, String) {
        let held = |n| Held { value: "line\nbreak ü \"x\"".repeat(n as usize % 50), version: n };
        let mut store = Store::default();
        (1..=count).for_each(|n| store.put(format!("key-{n}"), held(n)));
        let last = LogId { term: Term(3), index: Index(count) };
        let text =
            pieces(&Head::new(String::from("c"), last, &store), || Some(store.clone())).flatten().collect();
        (store, text)
    }

    #[test]
    fn what_is_written_reads_back() {
        for count in [0, 1, 5_000] {
            let (store, text) = backup(count);
            let (head, again) = read(&text).unwrap();
            assert_eq!((head.index, &again), (count, &store));
        }
    }

    #[test]
    fn a_backup_that_was_cut_or_changed_is_refused() {
        let (_, text) = backup(200);
        let cut = &text[..text.len() / 2];
        assert!(read(cut).unwrap_err().contains("cut off"));
        let whole_lines = &text[..=text[..text.len() - 1].rfind('\n').unwrap()];
        assert!(read(whole_lines).unwrap_err().contains("cut off"));
        let changed = text.replacen("\"version\":7", "\"version\":8", 1);
        assert!(read(&changed).unwrap_err().contains("digest"));
        for huge in ["\"index\":200", "\"term\":3", "\"version\":7"] {
            let changed =
                text.replacen(huge, &format!("{}:{}", huge.split_once(':').unwrap().0, u64::MAX), 1);
            assert!(read(&changed).unwrap_err().contains("can't be right"));
        }
        assert!(read(&text.repeat(2)).unwrap_err().contains("after its end"));
        let twice = text.replacen("key-7\"", "key-8\"", 1);
        assert!(read(&twice).is_err());
        assert!(
            read("{\"raft-kv-backup\":2,\"cluster\":\"\",\"term\":1,\"index\":1}\n")
                .unwrap_err()
                .contains("format is 2")
        );
        assert!(read("hello\n").unwrap_err().contains("no backup"));
        assert!(read("").is_err());
        let without_value = text.replacen("\"value\"", "\"valve\"", 1);
        assert!(read(&without_value).unwrap_err().contains("line 2: missing field `value`"));
        let null_value = text.replacen("\"value\":", "\"value\":null,\"valve\":", 1);
        assert!(read(&null_value).unwrap_err().contains("line 2: invalid type: null"));
        let without_digest = text.replacen("\"digest\"", "\"divest\"", 1);
        assert!(read(&without_digest).unwrap_err().contains("line 202: missing field `digest`"));
    }
}
