//! `get`, `put`, `del`, `incr` and `list`: the command line as a client.

use hyper::Method;
use serde_json::Value;

use crate::args::{
    ChangeArguments, ClientArguments, DelArguments, GetArguments, IncrArguments, ListArguments, PutArguments,
};
use crate::client::{Answer, Question, ask_any, encoded, nobody_answers, path_of, read_token, unknown};
use crate::command::{ParseError, RequestId, quoted};
use crate::exit::{Exit, Fatal};
use crate::failure::{FailureBody, Kind};
use crate::print::{is_json, say, table};
use crate::program::word;

/// `get`.
pub(crate) async fn get(arguments: GetArguments) -> Result<(), Fatal> {
    let consistency = match arguments {
        GetArguments { stale: true, .. } => String::from("?consistency=stale"),
        GetArguments { max_age_ms: Some(age), .. } => format!("?max_age_ms={age}"),
        GetArguments { min_version: Some(version), .. } => format!("?min_version={version}"),
        GetArguments { .. } => String::new(),
    };
    let question = Question::get(format!("{}{consistency}", path_of(&arguments.key)));
    let answer = send(&arguments.client, &question).await?;
    let pair: Value = answer.json()?;
    show(&answer, pair[&arguments.key].as_str().unwrap_or(""))
}

/// `put`.
pub(crate) async fn put(arguments: PutArguments) -> Result<(), Fatal> {
    let pair: serde_json::Map<String, Value> =
        [(arguments.key.clone(), Value::from(arguments.value.clone()))].into_iter().collect();
    let question = Question {
        headers: headers(&arguments.change),
        ..Question::new(Method::POST, "/key", Value::Object(pair).to_string())
    };
    show(&send(&arguments.client, &question).await?, &arguments.value)
}

/// `del`.
pub(crate) async fn del(arguments: DelArguments) -> Result<(), Fatal> {
    let question = Question {
        headers: headers(&arguments.change),
        ..Question::new(Method::DELETE, path_of(&arguments.key), String::new())
    };
    show(&send(&arguments.client, &question).await?, &format!("{} deleted", arguments.key))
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
    show_body(&answer, format!("{}\n", reply["value"].as_str().unwrap_or("")));
    Ok(())
}

/// `list`.
pub(crate) async fn list(arguments: ListArguments) -> Result<(), Fatal> {
    let ListArguments { prefix, limit, after, at, client } = arguments;
    let mut path = format!("/keys?limit={limit}&prefix={}", encoded(&prefix));
    if let Some(after) = &after {
        path += &format!("&after={}", encoded(after));
    }
    if let Some(index) = at {
        path += &format!("&at={index}");
    }
    let answer = send(&client, &Question::get(path)).await?;
    let list: Value = answer.json()?;
    let text = |value: &Value| quoted(value.as_str().unwrap_or(""));
    let row = |entry: &Value| vec![text(&entry["key"]), text(&entry["value"]), entry["version"].to_string()];
    let keys = list["keys"].as_array().map_or(&[][..], Vec::as_slice);
    let mut text = table(&["KEY", "VALUE", "VERSION"], &keys.iter().map(row).collect::<Vec<_>>());
    if let Some(last) = keys.last().and_then(|last| last["key"].as_str()).filter(|_| list["more"] == true) {
        text += &format!("there are more: --after {} --at {}\n", word(last), list["index"]);
    }
    show_body(&answer, text);
    Ok(())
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
    good(client, ask_nodes(client, question).await?)
}

/// Sends a request to the nodes of the command line, within its `--timeout`.
pub(crate) async fn ask_nodes(client: &ClientArguments, question: &Question) -> Result<Answer, Fatal> {
    // A read goes on at the next node, so each gets its share of the time.
    let shares = if question.method == Method::GET { client.nodes.len().max(1) as u32 } else { 1 };
    let question = question.clone().within(client.timeout.map(|timeout| timeout / shares));
    let token = read_token(client.token_file.as_deref())?;
    let answer = ask_any(&client.nodes, token.as_deref(), &question);
    let Some(timeout) = client.timeout else { return answer.await };
    tokio::time::timeout(timeout, answer).await.unwrap_or_else(|_| {
        let why = format!("no answer in {timeout:?}");
        Err(if question.method == Method::GET { nobody_answers(&[why]) } else { unknown(&why) })
    })
}

/// Returns a successful answer. Any other answer becomes an error with the node's text.
pub(crate) fn good(client: &ClientArguments, answer: Answer) -> Result<Answer, Fatal> {
    let exit = Kind::exit_of_status(answer.status);
    if exit == Exit::Ok {
        return Ok(answer);
    }
    let what = match serde_json::from_slice::<FailureBody>(&answer.body) {
        Ok(FailureBody { error, hint, value: Some(value), version, .. }) => {
            let version = version.map_or(String::new(), |version| format!(", with version {version}"));
            format!("{error}; it is {}{version}; {}", quoted(&value), client.in_hint(&hint))
        }
        Ok(FailureBody { error, hint, .. }) => format!("{error}; {}", client.in_hint(&hint)),
        Err(_) => {
            let what = format!(
                "the node answered {}; is this a raft-kv node, or does a proxy refuse the request?",
                answer.status
            );
            // Only a node can say anything about a key.
            return Err(Fatal::new(
                if matches!(exit, Exit::NotFound | Exit::Conflict) { Exit::Other } else { exit },
                what,
            ));
        }
    };
    Err(Fatal::new(exit, what))
}

/// Prints the node's own JSON, or the text.
pub(crate) fn show_body(answer: &Answer, text: String) {
    say(if is_json() { String::from_utf8_lossy(&answer.body).into_owned() } else { text });
}

/// Prints the answer about one key. Its JSON gets the version, which HTTP has only in the `ETag`.
fn show(answer: &Answer, text: &str) -> Result<(), Fatal> {
    let fields: serde_json::Map<String, Value> = answer.json()?; // A proxy may answer 200 by itself.
    // The key is the name of a field, and may be `version` itself.
    let name = if fields.contains_key("version") { "key_version" } else { "version" };
    let (pair, version) = (Value::from(fields).to_string(), Value::from(answer.version));
    let json = format!("{},\"{name}\":{version}}}", &pair[..pair.len() - 1]);
    say(format!("{}\n", if is_json() { &json } else { text }));
    Ok(())
}
