//! `feature-level`: shows or changes the feature level of a running cluster.

use hyper::Method;

use crate::args::{ClientArguments, Output};
use crate::client::{Answer, Question};
use crate::commands::{ask_nodes, good};
use crate::exit::{Exit, Fatal};
use crate::failure::FailureBody;
use crate::level::{Level, WantedLevel};
use crate::print::say;
use crate::program;
use crate::report::LevelReport;

const PATH: &str = "/feature-level";

/// Sets the level if one is given, and shows the levels.
pub(crate) async fn run(level: Option<Level>, client: ClientArguments) -> Result<(), Fatal> {
    let question = match level {
        None => Question::get(PATH),
        Some(level) => Question::new(
            Method::PUT,
            PATH,
            serde_json::to_string(&WantedLevel { level }).unwrap_or_default(),
        ),
    };
    let answer = ask_nodes(&client, &question).await?;
    check_route(&answer)?;
    let answer = good(answer)?;
    let report: LevelReport = answer.json()?;
    match client.output {
        Output::Json => say(String::from_utf8_lossy(&answer.body)),
        Output::Table => say(describe(report)),
    }
    Ok(())
}

/// The route has no 404 of its own, so a node that answers one lacks the route.
fn check_route(answer: &Answer) -> Result<(), Fatal> {
    if answer.status != 404 {
        return Ok(());
    }
    let _: FailureBody = answer.json()?;
    let what = format!(
        "the node at {} is too old to show or change the feature level: it has no route {PATH}; \
         upgrade it first",
        answer.node
    );
    Err(Fatal::new(Exit::Conflict, what))
}

fn describe(LevelReport { id, level, latest, needed }: LevelReport) -> String {
    let mut text = format!(
        "level   {level}  in force in the cluster\n\
         latest  {latest}  the highest level that node {id} knows\n\
         needed  {needed}  a version must know this level to start from the data of node {id}\n"
    );
    if level < latest {
        text +=
            &program::in_hint("\nTo raise it once all members are upgraded: raft-kv feature-level latest\n");
    }
    if needed > level {
        text += &format!(
            "Before a downgrade, wait until \"needed\" is {level} on each node. It falls after further \
             writes,\nwhen a snapshot has replaced the older entries.\n"
        );
    }
    text
}
