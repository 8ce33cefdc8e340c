//! `status`: the state of every node, as each tells it, and what is wrong with them.

mod findings;
mod links;

use std::time::Duration;

use futures_util::future::{join_all, select_ok};
use serde::Serialize;

use crate::args::ClientArguments;
use crate::client::{self, NoAnswer, Question, nobody_answers, read_token};
use crate::commands::good;
use crate::config::NodeAddresses;
use crate::exit::{Exit, Fatal};
use crate::print::{is_json, say, say_indented, table};
use crate::report::{StateReport, Waiting};

/// How long `status` waits for a node.
const STATUS_PATIENCE: Duration = Duration::from_secs(1);
/// The same for its `/readyz`, in addition to an election timeout.
const READY_PATIENCE: Duration = Duration::from_secs(5);

/// One member in the output of `status`.
#[derive(Debug, Default, Serialize)]
struct NodeStatus {
    id: u64,
    http: Option<String>,
    /// The address at which it has told its state.
    #[serde(skip)]
    reached_at: Option<String>,
    /// Its state. None if it does not answer.
    state: Option<StateReport>,
    /// What an operator must act on. With any of these, the command fails.
    problems: Vec<String>,
    /// What the cluster tolerates, or what passes by itself.
    warnings: Vec<String>,
}

/// Why an address has given no state.
#[derive(Clone)]
enum NoState {
    Silent(String),
    /// With its hint.
    Newcomer(String),
    Refused(Fatal),
}

type Asked = Result<StateReport, NoState>;

/// `status`.
pub(crate) async fn run(client: ClientArguments, shows_links: bool) -> Result<(), Fatal> {
    let token = read_token(client.token_file.as_deref())?;
    let token = token.as_deref();
    let given = join_all(client.nodes.iter().map(|node| ask_state(&client, token, node))).await;
    let mut all = Vec::new();
    for reference in references(&given) {
        let mut members = ask_members(&client, token, reference, &given).await;
        // The log of a node in trouble may name only some of the members, but those know the others.
        let mut states = members.iter().filter_map(|member| member.state.as_ref());
        if let Some(better) = states.find(|state| reference.trouble.is_some() && state.trouble.is_none()) {
            members = ask_members(&client, token, &better.clone(), &given).await;
        }
        all.extend(members);
    }
    if all.is_empty() {
        return Err(why_none(&client, given));
    }
    findings::add(&client, &mut all, &given);

    let lines = all.iter().flat_map(|node| node.problems.iter().chain(&node.warnings));
    let lines: String = lines.map(|line| format!("{line}\n")).collect();
    let patience = client.timeout.unwrap_or(STATUS_PATIENCE);
    match (if shows_links { Some(links::ask(&all, token, patience).await) } else { None }, is_json()) {
        (Some(links), true) => say_indented(&links),
        (None, true) => say_indented(&all),
        (Some(links), false) => say(links::links_table(&links) + &lines),
        (None, false) => say(status_table(&all) + &lines),
    }
    if !all.iter().filter_map(|node| node.state.as_ref()).any(|state| state.role == "leader") {
        let what = "no node leads; a majority of the nodes must run; if most are lost for ever, see docs/how-to/runbook.md";
        return Err(Fatal::new(Exit::Unavailable, what));
    }
    if let Some(first) = all.iter().flat_map(|node| &node.problems).next() {
        return Err(Fatal::new(Exit::Unhealthy, format!("the cluster is not healthy: {first}")));
    }
    check_majority(&client, token, &all).await
}

/// A leader keeps its role for a while after it has lost its majority. So one member must also be ready, for which it needs a
/// linearizable read.
async fn check_majority(
    client: &ClientArguments,
    token: Option<&str>,
    all: &[NodeStatus],
) -> Result<(), Fatal> {
    let longest = |name: &str| {
        all.iter().filter_map(|node| node.state.as_ref()?.settings.get(name).copied()).max().unwrap_or(0)
    };
    let election_timeout = Duration::from_millis(longest("election_timeout_ms"));
    // With a lease, the leader reads without asking the others. No lease lasts longer than this.
    if longest("lease_drift_ppm") > 0 && all.iter().any(|node| node.state.is_none()) {
        tokio::time::sleep(election_timeout).await;
    }
    let question =
        &Question::get("/readyz").within(client.timeout.or(Some(READY_PATIENCE + election_timeout)));
    let is_ready = async |address| match client::ask(address, token, question).await {
        Ok(answer) if answer.status == 200 => Ok(()),
        Ok(_) | Err(_) => Err(()),
    };
    let asked: Vec<_> =
        all.iter().filter_map(|node| Some(Box::pin(is_ready(node.reached_at.as_deref()?)))).collect();
    if !asked.is_empty() && select_ok(asked).await.is_ok() {
        return Ok(());
    }
    let what = "no majority confirms the leader; a majority of the nodes must run and reach each other; see docs/how-to/runbook.md";
    Err(Fatal::new(Exit::Unavailable, what))
}

async fn ask_state(client: &ClientArguments, token: Option<&str>, node: &str) -> Asked {
    let question = Question::get("/state").within(client.timeout.or(Some(STATUS_PATIENCE)));
    let answer = client::ask(node, token, &question).await;
    let answer = answer.map_err(|(NoAnswer::NotSent(why) | NoAnswer::Unknown(why))| NoState::Silent(why))?;
    let answer = good(client, answer).map_err(NoState::Refused)?;
    match answer.json() {
        Ok(Waiting { hint, .. }) => Err(NoState::Newcomer(hint)),
        Err(_) => answer.json().map_err(NoState::Refused),
    }
}

/// Whether two nodes are of one cluster and one epoch.
fn belong_together(one: &StateReport, other: &StateReport) -> bool {
    one.cluster == other.cluster && one.epoch == other.epoch
}

/// For each cluster among the given nodes, the node that knows its members best.
fn references(given: &[Asked]) -> Vec<&StateReport> {
    // A node that joins, or that was removed, does not know the members.
    let rank = |state: &StateReport| (state.nodes.iter().any(|node| node.id == state.id), state.commit);
    let mut references: Vec<&StateReport> = Vec::new();
    for state in given.iter().flatten() {
        match references.iter_mut().find(|known| belong_together(known, state)) {
            Some(known) if rank(known) < rank(state) => *known = state,
            Some(_) => {}
            None => references.push(state),
        }
    }
    references
}

/// The status of each member that `reference` names.
async fn ask_members(
    client: &ClientArguments,
    token: Option<&str>,
    reference: &StateReport,
    given: &[Asked],
) -> Vec<NodeStatus> {
    join_all(reference.nodes.iter().map(|node| ask_member(client, token, node.clone(), reference, given)))
        .await
}

async fn ask_member(
    client: &ClientArguments,
    token: Option<&str>,
    NodeAddresses { id, http, .. }: NodeAddresses,
    reference: &StateReport,
    given: &[Asked],
) -> NodeStatus {
    let is_it = |state: &&StateReport| state.id == id && belong_together(state, reference);
    // The address that has reached a given node may differ from its address in the configuration, so its answer is used again.
    let at_address = client.nodes.iter().position(|node| Some(node) == http.as_ref());
    let asked = match (given.iter().flatten().find(is_it), at_address, &http) {
        (Some(state), ..) => Ok(state.clone()),
        (None, Some(place), _) => given[place].clone(),
        (None, None, Some(http)) => ask_state(client, token, http).await,
        (None, None, None) => Err(NoState::Silent(String::from("its HTTP address is not known"))),
    };
    let mut status = NodeStatus { id, http, ..NodeStatus::default() };
    match asked {
        Ok(state) if is_it(&&state) => {
            let place = given.iter().position(|asked| asked.as_ref().is_ok_and(|state| is_it(&state)));
            status.reached_at = place.map(|place| client.nodes[place].clone()).or(status.http.clone());
            status.state = Some(state);
        }
        other => findings::add_absence(client, &mut status, other),
    }
    status
}

/// The error if no given node has told a state.
fn why_none(client: &ClientArguments, given: Vec<Asked>) -> Fatal {
    let mut silences = Vec::new();
    for why in given.into_iter().filter_map(Result::err) {
        match why {
            NoState::Silent(why) => silences.push(why),
            NoState::Refused(fatal) => return fatal,
            NoState::Newcomer(hint) => {
                let what = format!("the node belongs to no cluster yet; {}", client.in_hint(&hint));
                return Fatal::new(Exit::Unavailable, what);
            }
        }
    }
    nobody_answers(&silences)
}

fn status_table(all: &[NodeStatus]) -> String {
    let states = || all.iter().filter_map(|node| node.state.as_ref());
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
        let commit = states().filter(|other| belong_together(other, state)).map(|other| other.commit).max();
        vec![
            node.id.to_string(),
            state.role.clone(),
            state.term.to_string(),
            // A damaged node records this number for a vote that it may have forgotten.
            state.vote.filter(|vote| *vote != u64::MAX).map_or(String::from("-"), |vote| vote.to_string()),
            state.commit.to_string(),
            state.applied.to_string(),
            commit.unwrap_or(0).saturating_sub(state.applied).to_string(),
            state.keys.to_string(),
            state.digest.clone(),
            state.disk.syncs.to_string(),
            state.pid.to_string(),
            http,
        ]
    };
    table(&head, &all.iter().map(row).collect::<Vec<_>>())
}
