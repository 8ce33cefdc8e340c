//! Routes that show the state of a node and change nothing.

use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderValue, Uri, header};
use axum::response::{IntoResponse, Response};
use serde::Deserialize;

use super::{in_query, json};
use crate::failure::{Failure, Kind};
use crate::service::Service;

/// The most lines of the log in one answer.
const LOG_LIMIT_MAX: usize = 1_000;
const LOG_LIMIT: usize = 20;

const PAGE: &str = include_str!("../page.html");

/// `GET /`: the status page.
pub(crate) async fn page() -> Response {
    let mut response = ([(header::CONTENT_TYPE, "text/html; charset=utf-8")], PAGE).into_response();
    let headers = response.headers_mut();
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    let policy = "default-src 'none'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; connect-src 'self' http:; \
                  img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
    headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(policy));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    response
}

/// `GET /state`.
pub(super) async fn state(State(service): State<Arc<Service>>) -> Response {
    json(&service.state().await)
}

/// `GET /connections`.
pub(super) async fn connections(State(service): State<Arc<Service>>) -> Response {
    json(&service.connections().await)
}

/// The parameters of `GET /log`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct LogQuery {
    from: Option<u64>,
    limit: Option<usize>,
}

/// `GET /log?from=&limit=`: lines from an index on, or else the newest ones.
pub(super) async fn log(State(service): State<Arc<Service>>, uri: Uri) -> Result<Response, Failure> {
    let hint = "use ?from=INDEX&limit=1..1000";
    let query: LogQuery = in_query(&uri, hint)?;
    let limit = query.limit.unwrap_or(LOG_LIMIT);
    if !(1..=LOG_LIMIT_MAX).contains(&limit) {
        return Err(Failure::new(Kind::BadRequest, format!("limit is {limit}"), hint));
    }
    Ok(json(&service.log(query.from, limit).await?))
}

/// `GET /livez`: whether the node runs. It fails if the node stopped itself.
pub(super) async fn livez(State(service): State<Arc<Service>>) -> Result<&'static str, Failure> {
    match service.why_stopped() {
        None => Ok("ok\n"),
        Some(reason) => Err(Failure::new(Kind::Unavailable, reason, "start the node again")),
    }
}

/// `GET /readyz`: whether this node can serve commands now.
pub(super) async fn readyz(State(service): State<Arc<Service>>) -> Result<&'static str, Failure> {
    service.check_ready().await.map(|()| "ok\n")
}

/// `GET /metrics`, in Prometheus' text format.
pub(super) async fn metrics(State(service): State<Arc<Service>>) -> Response {
    let kind = [(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")];
    (kind, service.metrics().await).into_response()
}
