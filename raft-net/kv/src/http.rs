//! HTTP, on any node. All answers are JSON, except those of `/command`, the status page, `/livez` and `/metrics`. Every failure is
//! `{"error": ..., "hint": ...}`.
//!
//! A redirect has status 307 and not 421, because common clients follow a 307 with the same method and body. With a
//! token, curl needs `--location-trusted`. A body must arrive within 20 seconds. Reads have `Cache-Control: no-cache`,
//! so a cache must ask the node each time. Behind a proxy, the buttons of the status page need the browser's own `Host`
//! header, and work only on the leader's page. The status page takes a token from `/#token=TOKEN`.

mod command;
mod conditions;
mod feature_level;
mod guard;
mod keys;
mod many;
mod members;
mod observe;
mod pipeline;
mod server;

use std::borrow::Cow;
use std::sync::Arc;

use axum::Router;
use axum::body::{Body, Bytes, HttpBody as _};
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, Query, Request, State};
use axum::http::{HeaderValue, Method, StatusCode, Uri, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get, post};
use bytes::BytesMut;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::failure::{Failure, Kind};
use crate::long::{self, Room};
use crate::service::setup::SetupRequest;
use crate::service::{Reply, Service};

pub(crate) use guard::{Access, guard};
pub(crate) use keys::pair;
pub(crate) use observe::page;
pub(crate) use server::serve;

/// The most bytes of a request's body: the largest command, and room for JSON escapes.
const BODY_BYTES_MAX: usize = 2 << 20;

const ROUTES: &str = "routes: GET /, POST /command, POST /session, DELETE /session/{id}, POST /key, GET|DELETE /key/{k}, GET /keys, /watch, \
    /backup, /state, /connections, /log, /livez, /readyz, /metrics, GET|POST|PUT /members, DELETE /members/{id}, \
    POST /members/{id}/ignore, /transfer/{id}, /step-down, /connect, /setup, /snapshot, /shutdown, \
    GET|PUT /feature-level";

/// All routes.
pub(crate) fn router(service: Arc<Service>) -> Router {
    let nodes = Arc::clone(&service);
    let access = Access { tokens: service.settings().tokens.clone(), nodes: Box::new(move || nodes.nodes()) };
    Router::new()
        .route("/", get(observe::page))
        .route("/command", post(command::run))
        .route("/session", post(open_session))
        .route("/session/{id}", delete(close_session))
        .route("/key", post(keys::set))
        .route("/key/{*key}", get(keys::get).delete(keys::delete))
        .route("/keys", get(many::list))
        .route("/backup", get(many::back_up))
        .route("/watch", get(many::watch))
        .route("/state", get(observe::state))
        .route("/connections", get(observe::connections))
        .route("/log", get(observe::log))
        .route("/livez", get(observe::livez))
        .route("/readyz", get(observe::readyz))
        .route("/metrics", get(observe::metrics))
        .route("/member", get(members::introduce))
        .route("/members", get(members::list).post(members::add).put(members::replace))
        .route("/members/{id}", delete(members::remove))
        .route("/members/{id}/ignore", post(members::ignore))
        .route("/transfer/{id}", post(members::transfer))
        .route("/step-down", post(members::step_down))
        .route("/connect", post(members::connect))
        .route("/setup", post(members::set_up))
        .route("/feature-level", get(feature_level::show).put(feature_level::change))
        .route("/snapshot", post(snapshot))
        .route("/shutdown", post(shutdown))
        .fallback(no_route)
        .method_not_allowed_fallback(wrong_method)
        .layer(from_fn_with_state(Arc::clone(&service), hold_node))
        .layer(from_fn_with_state(Arc::new(access), guard))
        .with_state(service)
}

async fn hold_node(State(service): State<Arc<Service>>, request: Request, next: Next) -> Response {
    let _under_way = service.requests.read().await;
    next.run(request).await
}

async fn open_session(State(service): State<Arc<Service>>) -> Result<Response, Failure> {
    Ok(answer(&service.open_session(None).await?))
}

async fn close_session(
    State(service): State<Arc<Service>>,
    session: Result<Path<u64>, PathRejection>,
) -> Result<Response, Failure> {
    let session = in_path(session, "the number of a session is what POST /session answered")?;
    Ok(answer(&service.close_session(session).await?))
}

/// `POST /shutdown`: without a body, this node stops. A body like that of `POST /setup` names all nodes that are to stop.
async fn shutdown(State(service): State<Arc<Service>>, request: Request) -> Result<Response, Failure> {
    let wanted = SetupRequest::parse(&body(request.into_body()).await?)?;
    let stopping = service.stop_nodes(&wanted).await?;
    Ok(json(&serde_json::json!({"stopping": stopping})))
}

/// `POST /snapshot`.
async fn snapshot(State(service): State<Arc<Service>>) -> Result<Response, Failure> {
    let index = service.take_snapshot().await?;
    Ok(json(&serde_json::json!({"id": service.settings().id, "index": index})))
}

async fn no_route(method: Method, uri: Uri) -> Failure {
    Failure::new(Kind::NotFound, format!("no such route: {method} {}", uri.path()), ROUTES)
}

async fn wrong_method(method: Method, uri: Uri) -> Failure {
    Failure::new(Kind::MethodNotAllowed, format!("{} does not take {method}", uri.path()), ROUTES)
}

/// A reply as JSON, with its version in the ETag.
fn answer(reply: &Reply) -> Response {
    with_etag(json(reply), reply.version)
}

/// The parameter in the path of a request. If it is malformed, the failure has this hint.
fn in_path<T>(path: Result<Path<T>, PathRejection>, hint: &str) -> Result<T, Failure> {
    path.map(|Path(value)| value).map_err(|error| Failure::new(Kind::BadRequest, error.body_text(), hint))
}

/// The parameters in the query of a request. If they are malformed, the failure has this hint.
fn in_query<T: DeserializeOwned>(uri: &Uri, hint: &str) -> Result<T, Failure> {
    let query = Query::try_from_uri(uri);
    query.map(|Query(value)| value).map_err(|error| Failure::new(Kind::BadRequest, error.body_text(), hint))
}

/// JSON with a line break at the end, so that a terminal stays readable.
pub(crate) fn json(value: &impl Serialize) -> Response {
    match serde_json::to_string(value) {
        Ok(text) => ([(header::CONTENT_TYPE, "application/json")], text + "\n").into_response(),
        // All types that are sent here can be encoded. If one could not, the client would get this error.
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

/// A version as a strong entity tag.
fn with_etag(mut response: Response, version: Option<u64>) -> Response {
    let tag = version.and_then(|version| HeaderValue::from_str(&format!("\"{version}\"")).ok());
    response.headers_mut().extend(tag.map(|tag| (header::ETAG, tag)));
    response
}

/// An answer that holds this room until it is sent.
fn with_room(mut response: Response, room: Room) -> Response {
    if room.is_some() {
        response.extensions_mut().insert(room);
    }
    response
}

/// Reads a request's body, with limits for bytes and time.
pub(crate) async fn body(body: Body) -> Result<Bytes, Failure> {
    let late = |_| Failure::new(Kind::TooSlow, "the body did not arrive in 20 s", "send it faster");
    tokio::time::timeout(long::ARRIVAL_MAX, collect(body)).await.map_err(late)?
}

async fn collect(body: Body) -> Result<Bytes, Failure> {
    // The guard has made room for a body that declares its length.
    let is_declared = body.size_hint().exact().is_some();
    let (mut body, mut bytes, mut room) = (Limited::new(body, BODY_BYTES_MAX), BytesMut::new(), None);
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| {
            if error.is::<LengthLimitError>() {
                let hint = "a body has at most 2 MiB, and a command at most 1 MiB";
                Failure::new(Kind::TooLarge, "the body is too large", hint)
            } else {
                Failure::new(Kind::BadRequest, format!("the body broke off: {error}"), "send it again")
            }
        })?;
        let Some(piece) = frame.data_ref() else { continue };
        if !is_declared && room.is_none() && bytes.len() + piece.len() > long::SHORT_BYTES_MAX {
            room = long::admit(BODY_BYTES_MAX).await?;
        }
        bytes.extend_from_slice(piece);
    }
    Ok(long::holding(bytes.freeze(), room))
}

/// The text of a body. `curl --data-binary @FILE` sends a file as its editor has saved it.
pub(crate) fn text(body: &[u8]) -> Result<Cow<'_, str>, Failure> {
    raft_text::decode(body).map_err(|_| Failure::new(Kind::BadRequest, "the body is not UTF-8", "send text"))
}

/// Reads a request's body as JSON.
pub(crate) async fn read_json<T: DeserializeOwned>(request: Request) -> Result<T, Failure> {
    let bytes = body(request.into_body()).await?;
    serde_json::from_str(&text(&bytes)?).map_err(|error| {
        Failure::new(
            Kind::BadRequest,
            format!("the body: {error}"),
            "raft-net/kv/README.md says what the route takes",
        )
    })
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.kind.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let mut response = json(&*self.body);
        *response.status_mut() = status;
        let headers = response.headers_mut();
        if self.kind == Kind::Unavailable {
            headers.insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        if self.kind == Kind::Unauthorized {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        if let Some(leader) = self.body.leader {
            // The guard adds the `Location` header, since it has the path of the request.
            response.extensions_mut().insert(leader);
        }
        response
    }
}
