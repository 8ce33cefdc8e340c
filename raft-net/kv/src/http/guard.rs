//! Access control: checks the token if there is one, and refuses web pages of other sites.
//!
//! In a browser, any page can send simple requests to loopback. With a host name that resolves to loopback, it can also read the
//! answers. So a request with an `Origin` header must come from a page of this cluster. Without a token, the `Host` header must
//! be a name of this machine.

use std::sync::Arc;

use axum::body::{Body, HttpBody as _};
use axum::extract::{Request, State};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

use super::conditions::{OfRead, check_heard};
use crate::auth::{self, CHALLENGE, PROOF_PATH, SIGNATURE};
use crate::config::addresses::{is_loopback_host, is_same_host, without_port};
use crate::config::{NodeAddresses, Tokens};
use crate::failure::{Failure, Kind, LeaderAddress};
use crate::long::{self, Room};

/// Who may ask.
pub(crate) struct Access {
    pub(crate) tokens: Tokens,
    /// The nodes of the cluster, whose status pages may ask.
    pub(crate) nodes: Box<dyn Fn() -> Vec<NodeAddresses> + Send + Sync>,
}

/// Marks a request that has passed. A node that creates its cluster hands the request on to the cluster's routes, whose own guard must
/// not redeem the nonce of a signature a second time.
#[derive(Clone)]
struct Admitted;

/// The paths without access control: the page contains no data, and probes have no token.
pub(super) const OPEN: [&str; 3] = ["/", "/livez", "/readyz"];
/// The route at which the status page exchanges the token for [its pass](auth::page_pass).
const PASS_PATH: &str = "/pass";
/// The paths that the status page may read with that pass.
const OF_PAGE: [&str; 2] = ["/state", "/members"];

/// Checks a request, and adds headers to its answer.
pub(crate) async fn guard(State(access): State<Arc<Access>>, mut request: Request, next: Next) -> Response {
    let origin = request.headers().get(header::ORIGIN).cloned();
    let uri = request.uri().clone();
    let is_preflight = request.method() == Method::OPTIONS && origin.is_some();
    let _room = match admit(&access, &mut request).await {
        Ok(room) => room,
        Err(failure) => return failure.into_response(),
    };
    request.extensions_mut().insert(Admitted);
    let mut response = if is_preflight {
        StatusCode::NO_CONTENT.into_response()
    } else if request.method().is_safe() {
        let conditions = OfRead::new(request.headers());
        let mut response = match uri.path() {
            PROOF_PATH => prove(&access.tokens, request.headers()),
            PASS_PATH => {
                super::json(&auth::page_pass(shown(request.headers(), "Bearer").unwrap_or_default()))
            }
            _ => conditions.apply(next.run(request).await, true),
        };
        // Without this a cache may answer by itself (RFC 9111 §4.2.2), and a read would not be linearizable.
        response.headers_mut().entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-cache"));
        response
    } else if let Err(failure) = check_heard(&request) {
        failure.into_response()
    } else {
        next.run(request).await
    };
    if let Some(origin) = origin {
        allow(response.headers_mut(), origin);
    }
    redirect(&mut response, &uri);
    response
}

/// Checks that a request may go on, and returns the room for its body.
async fn admit(access: &Access, request: &mut Request) -> Result<Room, Failure> {
    check_site(access, request)?;
    let (tokens, headers, path) = (&access.tokens, request.headers(), request.uri().path());
    let is_open = OPEN.contains(&path) || path == PROOF_PATH || request.method() == Method::OPTIONS;
    let is_for_page = request.method() == Method::GET && OF_PAGE.contains(&path);
    let is_pass = |pass| tokens.any(|token| auth::is_same(pass, &auth::page_pass(token)));
    let is_admitted = request.extensions().get::<Admitted>().is_some();
    if is_open || is_admitted || (is_for_page && shown(headers, "Pass").is_some_and(is_pass)) {
        return Ok(None);
    }
    let length = request.body().size_hint().exact().map_or(long::SHORT_BYTES_MAX, |bytes| bytes as usize);
    if tokens.accept(shown(headers, "Bearer").unwrap_or_default()) {
        return long::admit(length).await;
    }
    // The nonce comes first, so that no stranger's body is read.
    let signature = shown(headers, SIGNATURE).filter(|shown| tokens.nonces.redeem(shown));
    let signature = signature.ok_or_else(unauthorized)?.to_owned();
    let room = long::admit(length).await?;
    let bytes = Box::pin(super::body(std::mem::take(request.body_mut()))).await?;
    let (head, _) = std::mem::take(request).into_parts();
    if !tokens.any(|token| auth::is_signed(token, &signature, &head, &bytes)) {
        return Err(unauthorized());
    }
    *request = Request::from_parts(head, Body::from(bytes));
    Ok(room)
}

/// `GET /proof`: the node's part of [the handshake](auth).
fn prove(tokens: &Tokens, headers: &HeaderMap) -> Response {
    if tokens.file().is_none() {
        return StatusCode::NO_CONTENT.into_response();
    }
    let challenge = headers.get(CHALLENGE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    tokens.find(|token| tokens.nonces.prove(token, challenge)).ok_or_else(unauthorized).into_response()
}

fn unauthorized() -> Failure {
    let hint = "send the header Authorization: Bearer TOKEN, or give the command line --token-file";
    Failure::new(Kind::Unauthorized, "the token is missing or wrong", hint)
}

/// Refuses requests that a web page of another site has caused.
fn check_site(access: &Access, request: &Request) -> Result<(), Failure> {
    let headers = request.headers();
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok());
    // The health checks of load balancers often name no host. A browser always does.
    let is_probe = !headers.contains_key(header::HOST) && OPEN.contains(&request.uri().path());
    if access.tokens.file().is_none()
        && !is_probe
        && !host.is_some_and(|host| is_loopback_host(without_port(host)))
    {
        let hint = "use 127.0.0.1 or localhost; to serve other names, start the node with --token-file";
        return Err(Failure::new(Kind::Forbidden, "the Host is not this machine", hint));
    }
    if let Some(origin) = headers.get(header::ORIGIN) {
        let origin = origin.to_str().unwrap_or("");
        // A proxy may have ended TLS.
        let is_own =
            host.is_some() && origin.strip_prefix("http://").or(origin.strip_prefix("https://")) == host;
        if !is_own && !is_of_cluster(origin, &(access.nodes)()) {
            let hint = "only the cluster's own status pages may ask from a browser; a proxy must pass the Host header on";
            return Err(Failure::new(
                Kind::Forbidden,
                format!("the Origin is not allowed: {origin:?}"),
                hint,
            ));
        }
    }
    Ok(())
}

/// Whether an origin is a page of one of the nodes. All names of loopback count as one host.
fn is_of_cluster(origin: &str, nodes: &[NodeAddresses]) -> bool {
    let Some(page) = origin.strip_prefix("http://") else { return false };
    nodes.iter().filter_map(|node| node.http.as_deref()).any(|node| is_same_host(page, node))
}

/// The credentials in the `Authorization` header, if it has this scheme.
fn shown<'a>(headers: &'a HeaderMap, scheme: &str) -> Option<&'a str> {
    let (named, shown) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    named.eq_ignore_ascii_case(scheme).then_some(shown.trim())
}

fn allow(headers: &mut HeaderMap, origin: HeaderValue) {
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.insert(header::VARY, HeaderValue::from_static("Origin"));
    let methods = HeaderValue::from_static("GET, POST, PUT, DELETE");
    headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, methods);
    let allowed = HeaderValue::from_static(
        "authorization, content-type, if-match, if-none-match, last-event-id, request-id",
    );
    headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, allowed);
    headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static("etag, location"));
}

/// If the answer is that another node leads, adds a redirect to the same path at the leader.
fn redirect(response: &mut Response, uri: &Uri) {
    if response.status() != StatusCode::TEMPORARY_REDIRECT {
        return;
    }
    let http = response.extensions().get::<LeaderAddress>().and_then(|leader| leader.http.clone());
    let path = uri.path_and_query().map_or("/", |path| path.as_str());
    match http.and_then(|http| HeaderValue::from_str(&format!("http://{http}{path}")).ok()) {
        Some(location) => {
            response.headers_mut().insert(header::LOCATION, location);
        }
        // The leader's address is unknown, so there is nothing to redirect to.
        None => *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_pages_of_the_cluster_may_ask() {
        let nodes: Vec<NodeAddresses> =
            vec!["1=a:1,127.0.0.1:8001".parse().unwrap(), "2=a:2,box.lan:8002".parse().unwrap()];
        for own in ["http://127.0.0.1:8001", "http://localhost:8001", "http://box.lan:8002"] {
            assert!(is_of_cluster(own, &nodes), "{own}");
        }
        let strangers =
            ["http://127.0.0.1:9999", "http://evil.example:8001", "https://127.0.0.1:8001", "null", ""];
        for stranger in strangers {
            assert!(!is_of_cluster(stranger, &nodes), "{stranger}");
        }
    }
}
