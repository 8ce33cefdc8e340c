//! A backup of the store as text: one line of JSON for each key, between a first line that says what it is and a last one that proves
//! that it is whole.
//!
//! ```text
//! {"raft-kv-backup":1,"cluster":"2c5d…","term":3,"index":40}      it is the state after entry 40
//! {"key":"a","value":"hello","version":17}
//! {"keys":1,"digest":"90f1…"}                                     the digest that GET /state showed
//! ```

use std::fmt::Display;
use std::fs::File;
use std::io::{self, IsTerminal, Read, Write};
use std::os::unix::fs::FileTypeExt;
use std::path::Path;
use std::time::UNIX_EPOCH;

use raft_core::replica::{self, ReplicaConfig, StateMachine};
use raft_core::{Index, LogId, NodeId, Term};
use raft_net::directory;
use raft_net::secure::ClusterSecret;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};

use crate::args::{BackupArguments, ClientArguments, RestoreArguments};
use crate::client::{Question, download, read_token};
use crate::commands::good;
use crate::config::addresses::{is_loopback_host, resolve, without_port};
use crate::exit::{Exit, Fatal};
use crate::files;
use crate::print::{complain, escaped, formatted, say, show};
use crate::program::{self, token_flag, word};
use crate::store::{Held, Store};

/// The format that this version writes and reads.
const FORMAT: u64 = 1;
/// About so many bytes are sent at once.
const PIECE_BYTES: usize = 64 << 10;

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
#[derive(Serialize, Deserialize)]
struct End {
    keys: u64,
    digest: String,
}

impl Head {
    /// Of a store that has applied the entries through this one.
    pub(crate) fn new(cluster: String, last: LogId) -> Head {
        Head { format: FORMAT, cluster, term: last.term.0, index: last.index.0 }
    }
}

/// The text of a backup, in pieces.
pub(crate) fn pieces(head: &Head, store: Store) -> impl Iterator<Item = String> + use<> {
    let mut next = Some(line(head));
    let mut last: Option<String> = None;
    let mut is_done = false;
    std::iter::from_fn(move || {
        let mut piece = next.take().unwrap_or_default();
        if is_done {
            return None;
        }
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
            return Some(piece);
        }
        is_done = true;
        Some(piece + &line(&End { keys: store.len() as u64, digest: digest_of(&store) }))
    })
}

fn line(value: &impl Serialize) -> String {
    // Strings and numbers can always be written.
    serde_json::to_string(value).unwrap_or_default() + "\n"
}

fn digest_of(store: &Store) -> String {
    format!("{:016x}", store.digest().unwrap_or_default())
}

/// The index at which a cluster goes on that has lost the entries after this one: see [`replica::index_after_loss`].
pub(crate) fn index_after_loss(last: u64) -> Index {
    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    replica::index_after_loss(Index(last), now, getrandom::u64().unwrap_or(std::process::id().into()))
}

/// Whether a path means standard input or output.
fn is_standard(file: &Path) -> bool {
    file == Path::new("-")
}

fn read_file(file: &Path) -> Result<(Head, Store), String> {
    if !is_standard(file) && file != Path::new("/dev/stdin") {
        return read(&raft_check::text::read_up_to(file, u64::MAX).map_err(|error| error.to_string())?);
    }
    // It can't be opened anew if it is a socket, or another user's.
    let mut bytes = Vec::new();
    io::stdin().read_to_end(&mut bytes).map_err(|error| error.to_string())?;
    read(&raft_check::text::decode(bytes).map_err(|(line, what)| format!("line {line} {what}"))?)
}

/// Reads a whole backup. The error names the line.
fn read(text: &str) -> Result<(Head, Store), String> {
    let mut lines = (1u64..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty());
    let (number, first) = lines.next().ok_or("it is empty")?;
    let head: Head =
        serde_json::from_str(first).map_err(|_| format!("line {number}: this is no backup of raft-kv"))?;
    if head.format != FORMAT {
        return Err(format!("line 1: its format is {}, and this version reads {FORMAT}", head.format));
    }
    if head.term.max(head.index) > NUMBER_MAX {
        return Err(format!("line 1: term {} and index {} can't be right", head.term, head.index));
    }
    let mut pairs = Vec::new();
    while let Some((number, text)) = lines.next() {
        if let Ok(Pair { key, value, version }) = serde_json::from_str(text) {
            if version > NUMBER_MAX {
                return Err(format!("line {number}: version {version} can't be right"));
            }
            pairs.push((key.into_owned(), Held { value: value.into_owned(), version }));
            continue;
        }
        let end: End = match serde_json::from_str(text) {
            Err(error) if error.is_eof() && lines.clone().next().is_none() => break,
            end => end.map_err(|error| format!("line {number}: {error}"))?,
        };
        let count = pairs.len() as u64;
        let store = Store::of_pairs(pairs.into_iter());
        if (count, store.len() as u64, digest_of(&store)) != (end.keys, end.keys, end.digest) {
            return Err(String::from("its content has changed: the digest at its end is another one"));
        }
        return match lines.next() {
            Some((number, _)) => {
                Err(format!("line {number}: it goes on after its end; give each backup a file of its own"))
            }
            None => Ok((head, store)),
        };
    }
    Err(String::from("it is cut off: its last line is missing; take another copy, or an earlier backup"))
}

/// `backup`: gets a backup and checks it. Only then it is written, to a new file, a pipe or standard output.
pub(crate) async fn take(arguments: BackupArguments) -> Result<(), Fatal> {
    let BackupArguments { file, stale, data, client } = arguments;
    let stale = stale || data.is_some();
    let refused = |what: String| Fatal::new(Exit::Other, format!("{}: {what}", file.display()));
    let io = |error: io::Error| refused(error.to_string());
    let place = Place::of(&file).map_err(io)?;
    let bytes = match data {
        Some(data) => from_directory(&data)?,
        None => from_node(&client, stale).await?,
    };
    let (head, store) =
        str::from_utf8(&bytes).map_err(|error| error.to_string()).and_then(read).map_err(refused)?;
    let (keys, digest) = (store.len(), digest_of(&store));
    let json =
        json!({"keys": keys, "index": head.index, "digest": digest, "cluster": head.cluster, "stale": stale});
    let caution = if stale { "; it is stale, so later writes may be missing" } else { "" };
    let text =
        format!("{}: {keys} keys, through entry {}, digest {digest}{caution}\n", file.display(), head.index);
    let summary = formatted(&json, text);
    let (is_terminal, mut out): (bool, Box<dyn Write>) = match place {
        Place::NewFile => {
            // From here on, a signal lets the file be finished or removed.
            let _signals = [SignalKind::interrupt(), SignalKind::terminate()].map(signal);
            // It has all keys and values.
            files::write_new(&file, 0o600, &bytes).map_err(io)?;
            say(summary);
            return Ok(());
        }
        Place::StandardOutput => (io::stdout().is_terminal(), Box::new(io::stdout())),
        Place::Pipe => {
            let pipe = File::options().write(true).open(&file).map_err(io)?;
            (pipe.is_terminal(), Box::new(pipe))
        }
    };
    let bytes =
        if is_terminal { escaped(&String::from_utf8_lossy(&bytes)).as_bytes().to_vec() } else { bytes };
    out.write_all(&bytes).and_then(|()| out.flush()).map_err(io)?;
    complain(summary.trim_end());
    Ok(())
}

async fn from_node(client: &ClientArguments, stale: bool) -> Result<Vec<u8>, Fatal> {
    let token = read_token(client.token_file.as_deref())?;
    let question =
        Question::get(if stale { "/backup?consistency=stale" } else { "/backup" }).within(client.timeout);
    let check = |bytes: &[u8]| {
        let backup = str::from_utf8(bytes).map_err(|error| error.to_string()).and_then(read);
        backup.map(drop).map_err(|why| format!("this node's backup can't be used: {why}"))
    };
    let downloaded = download(&client.nodes, token.as_deref(), &question, check).await?;
    downloaded.or_else(|refusal| good(client, refusal).map(|_| Vec::new()))
}

fn from_directory(data: &Path) -> Result<Vec<u8>, Fatal> {
    let refused = |error: &dyn Display| Fatal::new(Exit::Directory, error.to_string());
    let cluster = directory::founding_record(data)?.cluster.0;
    let mut applier = directory::read_state(data, Store::default(), &ReplicaConfig::default())
        .map_err(|error| refused(&error))?;
    let last = applier.backup().map_err(|error| refused(&error))?.last();
    let head = Head::new(format!("{cluster:016x}"), last);
    Ok(pieces(&head, applier.state().clone()).collect::<String>().into_bytes())
}

/// Where a backup goes.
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

/// `restore`: creates the data directory of a new cluster's only node from a backup.
pub(crate) async fn restore(arguments: RestoreArguments) -> Result<(), Fatal> {
    let RestoreArguments { file, data, id, raft, http, token_file } = arguments;
    let refused = |what: String| Fatal::new(Exit::Other, format!("{}: {what}", file.display()));
    let (head, store) = read_file(&file).map_err(refused)?;
    let address = resolve(&raft).await.ok_or_else(|| {
        Fatal::new(
            Exit::Usage,
            format!("--raft {raft}: no such address; write HOST:PORT, as the other nodes reach it"),
        )
    })?;
    let secret = ClusterSecret::generate().map_err(|error| Fatal::new(Exit::Other, error.to_string()))?;
    let kept = Index(store.newest().max(head.index));
    let last = LogId { term: Term(head.term), index: index_after_loss(kept.0) };
    let cluster =
        directory::found_after_loss(&data, (NodeId(id), Some(address)), &secret, (&store, kept), last)?
            .cluster
            .0;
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

    fn backup(count: u64) -> (Store, String) {
        let held = |n| Held { value: "line\nbreak ü \"x\"".repeat(n as usize % 50), version: n };
        let store = Store::of_pairs((1..=count).map(|n| (format!("key-{n}"), held(n))));
        let last = LogId { term: Term(3), index: Index(count) };
        let text = pieces(&Head::new(String::from("c"), last), store.clone()).collect();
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
    }
}
