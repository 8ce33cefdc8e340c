//! `members`, `add`, `replace`, `remove`, `transfer` and `connect`: the command line as an operator.

use std::time::Duration;

use hyper::Method;
use tokio::time::Instant;

use crate::args::ClientArguments;
use crate::client::{self, Answer, NoAnswer, Question, read_token};
use crate::commands::{send, show_body};
use crate::exit::{Exit, Fatal};
use crate::print::{complain, table};
use crate::report::MemberReport;
use crate::service::members::Introduced;

/// The pause between two reports of what a new node lacks.
const PROGRESS_EVERY: Duration = Duration::from_secs(1);
/// How long a cluster may take to find another leader, unless `--timeout` says so, and how often it is looked for.
const ELECTION_PATIENCE: Duration = Duration::from_secs(10);
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// `members`.
pub(crate) async fn members(client: ClientArguments) -> Result<(), Fatal> {
    ask(&client, Question::get("/members")).await
}

/// `add` and `replace`.
pub(crate) async fn add(url: String, replaces: bool, client: ClientArguments) -> Result<(), Fatal> {
    bring_in(&client, "/members", Introduced { url, replaces }).await
}

/// `connect`.
pub(crate) async fn connect(url: String, client: ClientArguments) -> Result<(), Fatal> {
    bring_in(&client, "/connect", Introduced { url, replaces: false }).await
}

/// `remove`.
pub(crate) async fn remove(id: u64, is_shut_out: bool, client: ClientArguments) -> Result<(), Fatal> {
    let question = Question::new(Method::DELETE, format!("/members/{id}"), String::new());
    if !is_shut_out || !shut_out(id, &client).await? {
        return ask(&client, question).await;
    }
    let removed = async {
        wait_for_another_leader(id, &client).await?;
        ask(&client, question).await
    };
    removed.await.map_err(|Fatal { exit, what }| {
        let exit = if exit == Exit::Unavailable { Exit::Unknown } else { exit };
        Fatal::new(
            exit,
            format!("other nodes ignore node {id} until they restart; as to its removal: {what}"),
        )
    })
}

/// Tells all other members not to listen to one. Returns whether any of them may have followed.
async fn shut_out(id: u64, client: &ClientArguments) -> Result<bool, Fatal> {
    let (token, mut has_effect) = (read_token(client.token_file.as_deref())?, false);
    for member in list(client).await?.iter().filter(|member| member.addresses.id != id) {
        let node = member.addresses.http.as_deref().unwrap_or_default();
        let question = Question::new(Method::POST, format!("/members/{id}/ignore"), String::new());
        let answer = client::ask(node, token.as_deref(), &question.within(client.timeout)).await;
        has_effect |= matches!(answer, Ok(Answer { status: 200, .. }) | Err(NoAnswer::Unknown(_)));
        match answer {
            Ok(answer) if answer.status == 200 => {}
            Ok(Answer { status, .. }) => {
                complain(format!("raft-kv: {node} still listens to it: status {status}"))
            }
            Err(NoAnswer::NotSent(why) | NoAnswer::Unknown(why)) => {
                complain(format!("raft-kv: {node} may still listen to it: {why}"));
            }
        }
    }
    Ok(has_effect)
}

async fn wait_for_another_leader(id: u64, client: &ClientArguments) -> Result<(), Fatal> {
    let deadline = Instant::now() + client.timeout.unwrap_or(ELECTION_PATIENCE);
    let leads = |member: &MemberReport| member.leads && member.addresses.id != id;
    while !list(client).await?.iter().any(leads) && Instant::now() < deadline {
        tokio::time::sleep(LOOK_EVERY).await;
    }
    Ok(())
}

/// `transfer`.
pub(crate) async fn transfer(to: Option<u64>, client: ClientArguments) -> Result<(), Fatal> {
    let path = to.map_or_else(|| String::from("/step-down"), |id| format!("/transfer/{id}"));
    ask(&client, Question::new(Method::POST, path, String::new())).await
}

/// Brings a node in, and says meanwhile what it lacks.
async fn bring_in(client: &ClientArguments, path: &str, node: Introduced) -> Result<(), Fatal> {
    let body = serde_json::to_string(&node).unwrap_or_default();
    tokio::select! {
        done = ask(client, Question::new(Method::POST, path, body).for_long_work()) => done,
        never = tell_progress(client) => never,
    }
}

async fn tell_progress(client: &ClientArguments) -> ! {
    let mut told = String::new();
    loop {
        tokio::time::sleep(PROGRESS_EVERY).await;
        if let Some(now) = progress(client).await.filter(|now| *now != told) {
            complain(&now);
            told = now;
        }
    }
}

/// What the nodes that catch up still lack. Only the leader knows it.
async fn progress(client: &ClientArguments) -> Option<String> {
    let members = list(client).await.ok()?;
    let leader = members.into_iter().find(|member| member.leads)?.addresses.http?;
    let at_leader = ClientArguments { nodes: vec![leader], ..client.clone() };
    let members = list(&at_leader).await.ok()?;
    let learners = members.iter().filter(|member| member.role == "learner");
    let behind =
        learners.filter_map(|member| Some((member.addresses.id, member.lag.filter(|lag| *lag > 0)?)));
    let lines = behind.map(|(id, lag)| format!("node {id} catches up: it lacks {lag} entries"));
    Some(lines.collect::<Vec<String>>().join("\n")).filter(|text| !text.is_empty())
}

async fn list(client: &ClientArguments) -> Result<Vec<MemberReport>, Fatal> {
    send(client, &Question::get("/members")).await?.json()
}

/// Sends a request whose answer is the list of members, and shows it.
async fn ask(client: &ClientArguments, question: Question) -> Result<(), Fatal> {
    let answer = send(client, &question).await?;
    let members: Vec<MemberReport> = answer.json()?;
    show_body(&answer, members_table(&members));
    if question.method == Method::GET && !members.iter().any(|member| member.leads) {
        complain(format!("raft-kv: {} knows no leader, so its list may be out of date", answer.node));
    }
    Ok(())
}

fn members_table(members: &[MemberReport]) -> String {
    let row = |member: &MemberReport| {
        let role = if member.leads { "leader" } else { &member.role };
        let addresses = &member.addresses;
        vec![
            addresses.id.to_string(),
            String::from(role),
            member.lag.map_or(String::from("-"), |lag| lag.to_string()),
            addresses.raft.clone(),
            addresses.http.clone().unwrap_or_else(|| String::from("-")),
            member.incarnation.clone(),
        ]
    };
    table(
        &["NODE", "ROLE", "LAG", "RAFT", "HTTP", "INCARNATION"],
        &members.iter().map(row).collect::<Vec<_>>(),
    )
}
