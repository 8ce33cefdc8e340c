//! `status`, `get`, `put`, `del` and `incr`: the command line as a client.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use hyper::Method;
use serde::Serialize;
use serde_json::Value;

use crate::args::{
    ChangeArguments, ClientArguments, DelArguments, GetArguments, IncrArguments, ListArguments, Output,
    PutArguments, WatchArguments,
};
use crate::client::{
    Answer, Question, ask_any, ask_fastest, ask_within, download, encoded, path_of, read_token,
};
use crate::command::{ParseError, RequestId, quoted};
use crate::config::NodeAddresses;
use crate::exit::{Exit, Fatal};
use crate::failure::{FailureBody, Kind};
use crate::print::{say, table, try_say};
use crate::program::in_hint;
use crate::report::{StateReport, Waiting};

/// `get`.
pub(crate) async fn get(arguments: GetArguments) -> Result<(), Fatal> {
    let consistency = if arguments.stale { "?consistency=stale" } else { "" };
    let question = Question::get(format!("{}{consistency}", path_of(&arguments.key)));
    let answer = send(&arguments.client, &question).await?;
    let pair: Value = answer.json()?;
    show(&arguments.client, &answer, pair[&arguments.key].as_str().unwrap_or(""));
    Ok(())
}

/// `put`.
pub(crate) async fn put(arguments: PutArguments) -> Result<(), Fatal> {
    let pair: serde_json::Map<String, Value> =
        [(arguments.key.clone(), Value::from(arguments.value.clone()))].into_iter().collect();
    let question = Question {
        headers: headers(&arguments.change),
        ..Question::new(Method::POST, "/key", Value::Object(pair).to_string())
    };
    let answer = send(&arguments.client, &question).await?;
    show(&arguments.client, &answer, &arguments.value);
    Ok(())
}

/// `del`.
pub(crate) async fn del(arguments: DelArguments) -> Result<(), Fatal> {
    let question = Question {
        headers: headers(&arguments.change),
        ..Question::new(Method::DELETE, path_of(&arguments.key), String::new())
    };
    let answer = send(&arguments.client, &question).await?;
    show(&arguments.client, &answer, &format!("{} deleted", arguments.key));
    Ok(())
}

/// `incr`.
pub(crate) async fn incr(arguments: IncrArguments) -> Result<(), Fatal> {
    let id = match &arguments.request_id {
        None => String::new(),
        Some(id) => {
            let parsed: Result<RequestId, ParseError> = id.parse();
            parsed.map_err(|error| {
                Fatal::new(Exit::Usage, format!("--request-id: {error}; {}", error.hint()))
            })?;
            format!("{id} ")
        }
    };
    // The key is always quoted, since it may contain any character.
    let key = Value::from(arguments.key.as_str());
    let question = Question {
        headers: vec![("accept", String::from("application/json"))],
        ..Question::new(Method::POST, "/command", format!("{id}INCR {key} {}", arguments.by))
    };
    let answer = send(&arguments.client, &question).await?;
    let reply: Value = answer.json()?;
    show(&arguments.client, &answer, reply["value"].as_str().unwrap_or(""));
    Ok(())
}

/// `list`.
pub(crate) async fn list(arguments: ListArguments) -> Result<(), Fatal> {
    let ListArguments { prefix, limit, after, client } = arguments;
    let mut path = format!("/keys?limit={limit}&prefix={}", encoded(&prefix));
    if let Some(after) = &after {
        path += &format!("&after={}", encoded(after));
    }
    let answer = send(&client, &Question::get(path)).await?;
    if client.output == Output::Json {
        say(String::from_utf8_lossy(&answer.body));
        return Ok(());
    }
    let list: Value = answer.json()?;
    let text = |value: &Value| quoted(value.as_str().unwrap_or(""));
    let row = |entry: &Value| vec![text(&entry["key"]), text(&entry["value"]), entry["version"].to_string()];
    let rows: Vec<Vec<String>> = list["keys"].as_array().into_iter().flatten().map(row).collect();
    say(table(&["KEY", "VALUE", "VERSION"], &rows));
    if list["more"] == true {
        say(format!("there are more: --after {}\n", rows.last().map_or("", |row| &row[0])));
    }
    Ok(())
}

/// `watch`.
pub(crate) async fn watch(arguments: WatchArguments) -> Result<(), Fatal> {
    let WatchArguments { prefix, from, client } = arguments;
    let from = from.map_or(String::new(), |from| format!("&from={from}"));
    let question = Question::get(format!("/watch?prefix={}{from}", encoded(&prefix)));
    let token = read_token(client.token_file.as_deref())?;
    let mut events = Events::default();
    let outcome = download(&client.nodes, token.as_deref(), &question, &mut events).await;
    // `raft-kv watch | head -1` has what it wanted.
    if events.is_reader_gone { Ok(()) } else { outcome }
}

/// Prints the data of server-sent events, one a line.
#[derive(Default)]
struct Events {
    unfinished: Vec<u8>,
    is_reader_gone: bool,
}

impl std::io::Write for Events {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.unfinished.extend_from_slice(bytes);
        while let Some(end) = self.unfinished.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = self.unfinished.drain(..=end).collect();
            if let Some(data) = line.strip_prefix(b"data: ") {
                let printed = try_say(String::from_utf8_lossy(data));
                self.is_reader_gone =
                    printed.as_ref().is_err_and(|error| error.kind() == std::io::ErrorKind::BrokenPipe);
                printed?;
            }
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

fn headers(change: &ChangeArguments) -> Vec<(&'static str, String)> {
    let mut headers = Vec::new();
    if let Some(version) = change.if_version {
        headers.push(("if-match", format!("\"{version}\"")));
    }
    if change.if_absent {
        headers.push(("if-none-match", String::from("*")));
    }
    if let Some(id) = &change.request_id {
        headers.push(("request-id", id.clone()));
    }
    headers
}

/// Sends a request. Every answer that is not a success is an error.
pub(crate) async fn send(client: &ClientArguments, question: &Question) -> Result<Answer, Fatal> {
    let token = read_token(client.token_file.as_deref())?;
    good(ask_any(&client.nodes, token.as_deref(), question).await?)
}

/// Returns a successful answer. Any other answer becomes an error with the node's text.
pub(crate) fn good(answer: Answer) -> Result<Answer, Fatal> {
    let exit = Kind::exit_of_status(answer.status);
    if exit == Exit::Ok {
        return Ok(answer);
    }
    let what = match serde_json::from_slice::<FailureBody>(&answer.body) {
        Ok(body) => match body.value {
            Some(value) => format!("{}; it is {}; {}", body.error, quoted(&value), in_hint(&body.hint)),
            None => format!("{}; {}", body.error, in_hint(&body.hint)),
        },
        Err(_) => format!("the node answered {}; is this a raft-kv node?", answer.status),
    };
    Err(Fatal::new(exit, what))
}

fn show(client: &ClientArguments, answer: &Answer, text: &str) {
    match client.output {
        Output::Table => say(format!("{text}\n")),
        Output::Json => say(format!("{}\n", String::from_utf8_lossy(&answer.body))),
    }
}

/// How long `status` waits for a node.
const STATUS_PATIENCE: Duration = Duration::from_secs(1);

/// One node in the output of `status`.
#[derive(Debug, Serialize)]
struct NodeStatus {
    id: u64,
    http: Option<String>,
    /// Its state. None if it does not answer.
    state: Option<StateReport>,
}

/// `status`.
pub(crate) async fn status(client: ClientArguments) -> Result<(), Fatal> {
    let token = read_token(client.token_file.as_deref())?;
    let question = Question::get("/state");
    let first = ask_fastest(STATUS_PATIENCE, &client.nodes, token.as_deref(), &question).await?;
    let first = good(first)?;
    if let Ok(Waiting { hint, .. }) = first.json() {
        let what = format!("the node belongs to no cluster yet; {}", in_hint(&hint));
        return Err(Fatal::new(Exit::Unavailable, what));
    }
    let first: StateReport = first.json()?;
    let mut asked = Vec::new();
    for node in first.nodes.clone() {
        let (first, token) = (first.clone(), token.clone());
        asked.push(tokio::spawn(async move { status_of(node, first, token).await }));
    }
    let mut all = Vec::new();
    for task in asked {
        all.extend(task.await.ok());
    }
    match client.output {
        Output::Json => {
            let text = serde_json::to_string_pretty(&all)
                .map_err(|error| Fatal::new(Exit::Other, format!("the answer can't be written: {error}")))?;
            say(format!("{text}\n"));
        }
        Output::Table => {
            say(status_table(&all) + &advice_lines(&all) + &safety_lines(&all, SystemTime::now()))
        }
    }
    let has_leader = all.iter().filter_map(|node| node.state.as_ref()).any(|state| state.role == "leader");
    if has_leader {
        Ok(())
    } else {
        Err(Fatal::new(Exit::Unavailable, "no node leads; a majority of the nodes must run"))
    }
}

async fn status_of(node: NodeAddresses, first: StateReport, token: Option<String>) -> NodeStatus {
    // The address that reached the first node may differ from its address in the configuration, so its answer is used again.
    let state = if node.id == first.id {
        Some(first)
    } else {
        match &node.http {
            Some(http) => ask_within(STATUS_PATIENCE, http, token.as_deref(), &Question::get("/state"))
                .await
                .ok()
                .and_then(|answer| answer.json().ok()),
            None => None,
        }
    };
    NodeStatus { id: node.id, http: node.http, state }
}

fn status_table(all: &[NodeStatus]) -> String {
    let commit =
        all.iter().filter_map(|node| node.state.as_ref()).map(|state| state.commit).max().unwrap_or(0);
    let head = [
        "NODE", "ROLE", "TERM", "VOTE", "COMMIT", "APPLIED", "LAG", "KEYS", "DIGEST", "SYNCS", "PID", "HTTP",
    ];
    let row = |node: &NodeStatus| {
        let http = node.http.clone().unwrap_or_default();
        let Some(state) = &node.state else {
            let mut row = vec![node.id.to_string(), String::from("no answer")];
            row.resize(head.len() - 1, String::from("-"));
            row.push(http);
            return row;
        };
        vec![
            node.id.to_string(),
            state.role.clone(),
            state.term.to_string(),
            state.vote.map_or(String::from("-"), |vote| vote.to_string()),
            state.commit.to_string(),
            state.applied.to_string(),
            commit.saturating_sub(state.applied).to_string(),
            state.keys.to_string(),
            state.digest.clone(),
            state.disk.syncs.to_string(),
            state.pid.to_string(),
            http,
        ]
    };
    table(&head, &all.iter().map(row).collect::<Vec<_>>())
}

/// A line for each node that has advice.
fn advice_lines(all: &[NodeStatus]) -> String {
    let line = |node: &NodeStatus| {
        let advice = node.state.as_ref()?.advice.as_ref()?;
        Some(format!("ADVICE of node {}: {}; {}\n", node.id, advice.what, in_hint(&advice.hint)))
    };
    all.iter().filter_map(line).collect()
}

/// A line for each proof that the cluster's safety is broken, and a line with the cure. Empty if there is no proof.
fn safety_lines(all: &[NodeStatus], now: SystemTime) -> String {
    let now_ms = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    let mut lines = String::new();
    let mut hint = "";
    for node in all {
        for proof in node.state.iter().flat_map(|state| &state.safety_broken) {
            let age = now_ms.saturating_sub(u128::from(proof.since_unix_ms)) / 1_000;
            lines += &format!(
                "SAFETY IS BROKEN, says node {}: {}; told by node {}, first {age} s ago, {} times\n",
                node.id, proof.what, proof.from, proof.count
            );
            hint = &proof.hint;
        }
    }
    if !hint.is_empty() {
        lines += &format!("{hint}\n");
    }
    lines
}
