//! `feature-level`: shows or changes the feature level of a running cluster.
//!
//! The leader refuses a level while a member does not answer or is too old for it (409, exit code 9). A level that the
//! leader does not know is a 400 (exit code 2).

use hyper::Method;

use crate::args::ClientArguments;
use crate::client::{Answer, Question};
use crate::commands::{ask_nodes, good, show_body};
use crate::exit::{Exit, Fatal};
use crate::failure::FailureBody;
use crate::level::{Level, WantedLevel};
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
    let answer = good(&client, answer)?;
    show_body(&answer, client.in_hint(&describe(answer.json()?)));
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
        text += "\nTo raise it once all members are upgraded: raft-kv feature-level latest\n";
    }
    if needed > level {
        text += &format!(
            "Before a downgrade, \"needed\" must be {level} on each node. A snapshot lowers it: raft-kv snapshot\n"
        );
    }
    text
}
