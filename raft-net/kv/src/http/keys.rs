//! Keys as HTTP resources. Requests and answers are JSON, and versions are entity tags.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, Request, State};
use axum::http::request::Parts;
use axum::response::Response;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer as _};
use serde_json::value::RawValue;

use super::conditions::{of_change, request_id};
use super::{body, in_path, in_query, json, with_etag, with_room};
use crate::command::checked;
use crate::failure::{Failure, Kind};
use crate::service::{Consistency, Service};
use crate::store::Command;

/// `POST /key` with `{"k": "v"}`.
pub(super) async fn set(State(service): State<Arc<Service>>, request: Request) -> Result<Response, Failure> {
    let (parts, content) = request.into_parts();
    let condition = of_change(&parts.headers)?;
    let id = request_id(&parts.headers)?;
    let bytes = body(content).await?;
    let (key, value) = pair(&bytes)?;
    let command = Command::Set { key: checked(key)?, value, condition };
    let reply = service.change(id, command, parts.extensions.get()).await?;
    Ok(pair_answer(reply.key, reply.value, reply.version))
}

/// The parameters of a read.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ReadQuery {
    consistency: Option<Consistency>,
    max_age_ms: Option<u64>,
    min_version: Option<u64>,
}

/// `GET /key/{k}`.
pub(super) async fn get(
    State(service): State<Arc<Service>>,
    path: Result<Path<String>, PathRejection>,
    request: Request,
) -> Result<Response, Failure> {
    // The extractor `Parts` would clone the headers.
    let (parts, _) = request.into_parts();
    let key = path_key(path)?;
    let hint = "use ?consistency=linearizable (the default), ?consistency=stale, ?max_age_ms=NUMBER or ?min_version=NUMBER";
    let query: ReadQuery = in_query(&parts.uri, hint)?;
    let consistency = Consistency::of(query.consistency, query.max_age_ms, query.min_version)?;
    let reply = service.get(key, consistency, parts.extensions.get()).await?;
    Ok(with_room(pair_answer(reply.key, reply.value, reply.version), reply.room))
}

/// `DELETE /key/{k}`.
pub(super) async fn delete(
    State(service): State<Arc<Service>>,
    path: Result<Path<String>, PathRejection>,
    Parts { headers, extensions, .. }: Parts,
) -> Result<Response, Failure> {
    let key = path_key(path)?;
    let command = Command::Delete { key, condition: of_change(&headers)? };
    let reply = service.change(request_id(&headers)?, command, extensions.get()).await?;
    Ok(with_etag(json(&serde_json::json!({"deleted": reply.key})), reply.version))
}

/// `{"k": "v"}` and its entity tag.
fn pair_answer(key: Option<String>, value: Option<String>, version: Option<u64>) -> Response {
    let pair: BTreeMap<String, Option<String>> = key.into_iter().map(|key| (key, value.clone())).collect();
    with_etag(json(&pair), version)
}

/// The one key of a body, and its value. A number or a truth value counts as its text.
pub(crate) fn pair(bytes: &[u8]) -> Result<(String, String), Failure> {
    let hint = "send one key and its value as text: {\"k\":\"v\"}";
    let bad = |error: String| Failure::new(Kind::BadRequest, error, hint);
    let text = super::text(bytes)?;
    let mut input = serde_json::Deserializer::from_str(&text);
    let pairs = input.deserialize_map(Pairs).and_then(|pairs| input.end().map(|()| pairs));
    match &pairs.map_err(|error| bad(format!("not a JSON object: {error}")))?[..] {
        [(key, value)] => match value.get() {
            text if text.starts_with('"') => Ok((
                key.clone(),
                serde_json::from_str(text).map_err(|error| bad(format!("not a JSON object: {error}")))?,
            )),
            text if text.starts_with(['{', '[', 'n']) => {
                Err(bad(format!("the value of {key:?} is not a string")))
            }
            text => Ok((key.clone(), text.to_owned())),
        },
        [] => Err(bad(String::from("no key"))),
        [..] => Err(bad(String::from("more than one key"))),
    }
}

/// Reads all fields of an object. A map would keep only one of two with the same name.
struct Pairs;

impl<'a> Visitor<'a> for Pairs {
    type Value = Vec<(String, &'a RawValue)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect()
    }
}

fn path_key(path: Result<Path<String>, PathRejection>) -> Result<String, Failure> {
    Ok(checked(in_path(path, "a key must be valid UTF-8 after its %XX escapes are decoded")?)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_pair_of_strings_and_nothing_else() {
        assert_eq!(pair(br#"{"k":"v"}"#), Ok(("k".into(), "v".into())));
        assert_eq!(pair(br#"{"k": 1.50}"#), Ok(("k".into(), "1.50".into())));
        for wrong in [
            "",
            "[]",
            "{}",
            r#"{"k":"v","k":"w"}"#,
            r#"{"k":null}"#,
            r#"{"a":"1","b":"2"}"#,
            r#"{"k":"v"} x"#,
        ] {
            assert!(pair(wrong.as_bytes()).is_err(), "{wrong}");
        }
    }
}
