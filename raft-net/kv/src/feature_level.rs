//! `feature-level`: shows or changes the feature level of a running cluster.
//!
//! The leader refuses a level while a member does not answer or is too old for it (409, exit code 9). A level that the
//! leader does not know is a 400 (exit code 2).

use hyper::Method;

use crate::args::ClientArguments;
use crate::client::Question;
use crate::commands::{ask_nodes, good, show_body};
use crate::exit::Fatal;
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
    let answer = good(&client, ask_nodes(&client, &question).await?)?;
    show_body(&answer, client.in_hint(&describe(answer.json()?)));
    Ok(())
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
    text
}
