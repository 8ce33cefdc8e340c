//! `POST /command`: a command as text. The answer is text too, as users of ORaft know it; programs ask for JSON with `Accept`.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::{IntoResponse, Response};

use super::conditions::{OfRead, of_change, request_id};
use super::{answer, body, with_etag, with_room};
use crate::command::{self, Ask, ParseError, Wants};
use crate::failure::{Failure, Kind};
use crate::service::turn::Turn;
use crate::service::{Reply, Service};
use crate::store::{Command, Condition};

/// `POST /command`.
pub(super) async fn run(State(service): State<Arc<Service>>, request: Request) -> Response {
    let (Parts { headers, extensions, .. }, content) = request.into_parts();
    let wants_json = wants_json(&headers);
    match run_text(&service, &headers, content, extensions.get()).await {
        Ok((wants, reply)) => {
            let response = if wants_json { answer(&reply) } else { as_text(wants, &reply) };
            let response = with_room(response, reply.room);
            if wants == Wants::Value { OfRead::new(&headers).apply(response, false) } else { response }
        }
        Err(failure) if wants_json => failure.into_response(),
        Err(failure) => {
            let text = if failure.kind == Kind::NotFound { String::new() } else { failure.line() + "\n" };
            let (mut parts, _) = failure.into_response().into_parts();
            parts.headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
            Response::from_parts(parts, text.into())
        }
    }
}

fn as_text(wants: Wants, reply: &Reply) -> Response {
    let text = if wants == Wants::Value { reply.text() } else { String::new() };
    with_etag(text.into_response(), reply.version)
}

async fn run_text(
    service: &Service,
    headers: &HeaderMap,
    content: Body,
    turn: Option<&Turn>,
) -> Result<(Wants, Reply), Failure> {
    let bytes = body(content).await?;
    let ask = command::parse(&super::text(&bytes)?)?;
    service.answer(with_headers(ask, headers)?, turn).await
}

/// Gives a command the condition and the request id of its headers.
fn with_headers(mut ask: Ask, headers: &HeaderMap) -> Result<Ask, Failure> {
    let bad = |error: &str, hint: &str| Err(Failure::new(Kind::BadRequest, error, hint));
    match &mut ask {
        // To read twice changes nothing.
        Ask::Get(_) => return Ok(ask),
        Ask::OpenSession if request_id(headers)?.is_some() => {
            return Err(ParseError::NeedlessRequestId.into());
        }
        Ask::OpenSession => {}
        Ask::Change(id, _) => match (*id, request_id(headers)?) {
            (Some(one), Some(other)) if one != other => {
                return bad("the command and the header have two request ids", "send one");
            }
            (own, header) => *id = own.or(header),
        },
    }
    match (&mut ask, of_change(headers)?) {
        (_, Condition::Always) => {}
        (Ask::Change(_, Command::Set { condition, .. } | Command::Delete { condition, .. }), wanted) => {
            *condition = wanted
        }
        _ => {
            return bad(
                "this command takes no If-Match or If-None-Match",
                "nothing happened; only SET, DEL and GET take them",
            );
        }
    }
    Ok(ask)
}

/// Whether the client prefers JSON to text. `*/*` does not.
fn wants_json(headers: &HeaderMap) -> bool {
    let accepted = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
    accepted
        .flat_map(|value| value.split(','))
        .any(|kind| kind.split(';').next().unwrap_or("").trim() == "application/json")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_only_for_who_asks() {
        let wants = |value: &'static str| {
            wants_json(&[(header::ACCEPT, HeaderValue::from_static(value))].into_iter().collect())
        };
        assert!(wants("application/json") && wants("text/html, application/json;q=0.9"));
        assert!(!wants("*/*") && !wants("text/plain") && !wants_json(&HeaderMap::new()));
    }
}
