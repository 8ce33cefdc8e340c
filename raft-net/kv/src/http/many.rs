//! Routes for many keys at once: lists, backups, and changes as they happen.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Uri, header};
use axum::response::{IntoResponse, Response};
use futures_util::stream;
use serde::{Deserialize, Serialize};

use super::{in_query, json, with_room};
use crate::backup;
use crate::failure::{Failure, Kind};
use crate::long;
use crate::service::{Consistency, Service};

/// The most keys in one answer.
const LIMIT_MAX: usize = 10_000;
const LIMIT: usize = 100;
/// The approximate JSON overhead of one entry in a list, in bytes, in addition to its key and value.
const LISTED_BYTES: usize = 40;

/// The parameters of `GET /keys`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ListQuery {
    #[serde(default)]
    prefix: String,
    after: Option<String>,
    limit: Option<usize>,
    consistency: Option<Consistency>,
    max_age_ms: Option<u64>,
    min_version: Option<u64>,
    at: Option<u64>,
}

/// One key of a list.
#[derive(Serialize)]
struct Listed<'a> {
    key: &'a str,
    value: &'a str,
    version: u64,
}

/// `GET /keys?prefix=&after=&limit=`: keys in order. `more` says that there are others after the last one. `/watch` tells the
/// changes since `index`. With that index as `at`, a further page is of the same state.
pub(super) async fn list(State(service): State<Arc<Service>>, uri: Uri) -> Result<Response, Failure> {
    #[derive(Serialize)]
    struct List<'a> {
        keys: Vec<Listed<'a>>,
        more: bool,
        index: u64,
    }
    let hint = "use ?prefix=TEXT&after=KEY&limit=1..10000, and for further pages &at=INDEX";
    let ListQuery { prefix, after, limit, consistency, max_age_ms, min_version, at } = in_query(&uri, hint)?;
    let limit = limit.unwrap_or(LIMIT);
    if !(1..=LIMIT_MAX).contains(&limit) {
        return Err(Failure::new(Kind::BadRequest, format!("limit is {limit}"), hint));
    }
    let consistency = Consistency::of(consistency, max_age_ms, min_version)?;
    let (store, index) = match at {
        Some(index) => (service.state_at(index, &prefix).await?, index),
        None => service.state_now(consistency).await?,
    };
    let page = || store.list(&prefix, after.as_deref(), limit);
    let bytes = page().0.iter().map(|(key, held)| key.len() + held.value.len() + LISTED_BYTES).sum();
    let room = long::admit_answer(bytes).await?;
    let (pairs, more) = page();
    if more {
        service.keep(Some((index, prefix.clone())), store.clone());
    }
    let keys = pairs.into_iter().map(|(key, held)| Listed { key, value: &held.value, version: held.version });
    Ok(with_room(json(&List { keys: keys.collect(), more, index }), room))
}

/// The parameters of `GET /backup`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct BackupQuery {
    consistency: Option<Consistency>,
}

/// `GET /backup`: all keys as of now. See [`backup`].
pub(super) async fn back_up(State(service): State<Arc<Service>>, uri: Uri) -> Result<Response, Failure> {
    let hint = "use ?consistency=linearizable (the default) or ?consistency=stale";
    let query: BackupQuery = in_query(&uri, hint)?;
    let (head, store) = service.copy(query.consistency.unwrap_or(Consistency::Linearizable)).await?;
    let kind = HeaderValue::from_static("application/jsonl");
    // Each piece is made when the client is ready for it.
    let kept = service.keep(None, store);
    let pieces = stream::iter(backup::pieces(&head, move || Some(kept.upgrade()?.read())));
    Ok(([(header::CONTENT_TYPE, kind)], Body::from_stream(pieces)).into_response())
}

/// The parameters of `GET /watch`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct WatchQuery {
    #[serde(default)]
    prefix: String,
    from: Option<u64>,
}

/// `GET /watch?prefix=&from=`: changes as server-sent events. A browser that reconnects sends the last id that it got.
pub(super) async fn watch(
    State(service): State<Arc<Service>>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, Failure> {
    let hint = "use ?prefix=TEXT&from=VERSION";
    let WatchQuery { prefix, from } = in_query(&uri, hint)?;
    let last = match headers.get("last-event-id") {
        Some(id) => {
            let id = id.to_str().ok().and_then(|id| id.parse().ok());
            Some(id.ok_or_else(|| Failure::new(Kind::BadRequest, "Last-Event-ID is no version", hint))?)
        }
        None => from,
    };
    let mut events = service.watch(prefix, last).await?;
    let kind = HeaderValue::from_static("text/event-stream");
    let headers = [
        (header::CONTENT_TYPE, kind),
        (header::CACHE_CONTROL, HeaderValue::from_static("no-store")),
        // nginx would hold the events back until its buffer is full.
        (HeaderName::from_static("x-accel-buffering"), HeaderValue::from_static("no")),
    ];
    Ok((headers, Body::from_stream(stream::poll_fn(move |context| events.poll_recv(context))))
        .into_response())
}
