//! `status`: the state of every node, as each tells it.

mod links;

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::Serialize;

use crate::args::{ClientArguments, Output};
use crate::client::{Answer, Question, ask_fastest, ask_within, read_token};
use crate::commands::good;
use crate::config::NodeAddresses;
use crate::exit::{Exit, Fatal};
use crate::print::{say, table};
use crate::program::in_hint;
use crate::report::{StateReport, Waiting};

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
pub(crate) async fn run(client: ClientArguments, shows_links: bool) -> Result<(), Fatal> {
    let token = read_token(client.token_file.as_deref())?;
    let question = Question::get("/state");
    let patience = client.timeout.unwrap_or(STATUS_PATIENCE);
    // A newcomer or a node that was removed does not know the members.
    let is_member = |answer: &Answer| {
        answer.json::<StateReport>().is_ok_and(|state| state.nodes.iter().any(|node| node.id == state.id))
    };
    let first = ask_fastest(patience, &client.nodes, token.as_deref(), &question, is_member).await?;
    let first = good(first)?;
    if let Ok(Waiting { hint, .. }) = first.json() {
        let what = format!("the node belongs to no cluster yet; {}", in_hint(&hint));
        return Err(Fatal::new(Exit::Unavailable, what));
    }
    let first: StateReport = first.json()?;
    let mut asked = Vec::new();
    for node in first.nodes.clone() {
        let (first, token) = (first.clone(), token.clone());
        asked.push(tokio::spawn(async move { status_of(node, first, token, patience).await }));
    }
    let mut all = Vec::new();
    for task in asked {
        all.extend(task.await.ok());
    }
    let links = if shows_links { Some(links::ask(&all, token.as_deref(), patience).await) } else { None };
    match (client.output, links) {
        (Output::Json, Some(links)) => say_json(&links)?,
        (Output::Json, None) => say_json(&all)?,
        (Output::Table, Some(links)) => say(links::links_table(&links)),
        (Output::Table, None) => say(status_table(&all)
            + &disk_lines(&all)
            + &advice_lines(&all)
            + &safety_lines(&all, SystemTime::now())),
    }
    let has_leader = all.iter().filter_map(|node| node.state.as_ref()).any(|state| state.role == "leader");
    if has_leader {
        Ok(())
    } else {
        Err(Fatal::new(Exit::Unavailable, "no node leads; a majority of the nodes must run"))
    }
}

fn say_json(value: &impl Serialize) -> Result<(), Fatal> {
    let text = serde_json::to_string_pretty(value)
        .map_err(|error| Fatal::new(Exit::Other, format!("the answer can't be written: {error}")))?;
    say(format!("{text}\n"));
    Ok(())
}

async fn status_of(
    node: NodeAddresses,
    first: StateReport,
    token: Option<String>,
    patience: Duration,
) -> NodeStatus {
    // The address that reached the first node may differ from its address in the configuration, so its answer is used again.
    let state = if node.id == first.id {
        Some(first)
    } else {
        match &node.http {
            Some(http) => ask_within(patience, http, token.as_deref(), &Question::get("/state"))
                .await
                .ok()
                .and_then(|answer| answer.json().ok())
                // Another node may have its address by now.
                .filter(|state: &StateReport| state.id == node.id && state.cluster == first.cluster),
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

/// A line for each node whose disk is nearly full.
fn disk_lines(all: &[NodeStatus]) -> String {
    let low = all.iter().filter(|node| node.state.as_ref().is_some_and(|state| state.disk.is_low));
    low.map(|node| {
        format!(
            "DISK of node {} is nearly full; delete keys, make room, or lower disk_reserve_mib\n",
            node.id
        )
    })
    .collect()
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
