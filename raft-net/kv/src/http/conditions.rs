//! What a request says beside its path and body: conditions (RFC 9110 §13), a request id, a query. Each is honoured or refused.
//!
//! A write of a key takes one of `If-Match: "13"`, `If-Match: *` and `If-None-Match: *`. A list of tags is a 400, and
//! so is a condition on `INCR` or `CAS`. A read takes both headers with any list of tags, and may be answered with 412
//! or 304. Any other change takes no condition and no `Request-Id`. `If-Unmodified-Since` on a change is a 400, and so
//! is a condition in its query, such as `?version=`, `?cas=` or `?prevValue=`.

use axum::extract::{Query, Request};
use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use axum::response::{IntoResponse, Response};

use crate::command::RequestId;
use crate::failure::{Failure, Kind};
use crate::store::Condition;

const REQUEST_ID: HeaderName = HeaderName::from_static("request-id");
/// The names of conditions and request ids in queries, by their small letters. Any other parameter may be for a proxy, and does no harm.
const CONDITIONAL: [&str; 10] = [
    "ifmatch",
    "ifnonematch",
    "ifversion",
    "ifabsent",
    "version",
    "cas",
    "prevvalue",
    "previndex",
    "prevexist",
    "requestid",
];
const HINT: &str = "use If-Match: \"12\" with the ETag of a GET, If-Match: * or If-None-Match: *";

/// Refuses a request that could have an effect, and says something that its route would not hear.
pub(super) fn check_heard(request: &Request) -> Result<(), Failure> {
    if request.method().is_safe() {
        return Ok(());
    }
    let (path, headers) = (request.uri().path(), request.headers());
    let is_of_key = path == "/command" || path == "/key" || path.starts_with("/key/");
    let of_keys = [header::IF_MATCH, header::IF_NONE_MATCH, REQUEST_ID].into_iter().filter(|_| !is_of_key);
    let name = of_keys.chain([header::IF_UNMODIFIED_SINCE]).find(|name| headers.contains_key(name));
    let query = Query::<Vec<(String, String)>>::try_from_uri(request.uri()).unwrap_or_default();
    let is_meant = |(name, _): &&(String, String)| {
        path == "/shutdown" && name == "id"
            || CONDITIONAL.contains(&&*name.replace(['-', '_'], "").to_ascii_lowercase())
    };
    let what = match (name, query.iter().find(is_meant)) {
        (Some(name), _) => format!("the header {name}"),
        (None, Some((name, _))) => format!("the parameter {name}"),
        (None, None) => return Ok(()),
    };
    let hint = "nothing happened; changes of keys take the headers If-Match, If-None-Match and Request-Id, and others take none";
    Err(Failure::new(Kind::BadRequest, format!("{} {path} does not take {what}", request.method()), hint))
}

/// The id in the `Request-Id` header, if there is one.
pub(super) fn request_id(headers: &HeaderMap) -> Result<Option<RequestId>, Failure> {
    Ok(joined(headers, &REQUEST_ID).map(|text| text.parse()).transpose()?)
}

/// The condition of a change: one strong tag, or `*`. A command in the log has room for no more.
pub(super) fn of_change(headers: &HeaderMap) -> Result<Condition, Failure> {
    let bad = |error: &str| Failure::new(Kind::BadRequest, error, HINT);
    match (joined(headers, &header::IF_MATCH).as_deref(), joined(headers, &header::IF_NONE_MATCH).as_deref())
    {
        (None, None) => Ok(Condition::Always),
        (Some("*"), None) => Ok(Condition::Present),
        (Some(tag), None) => {
            version(tag).map(Condition::Version).ok_or_else(|| bad("If-Match is not a version"))
        }
        (None, Some("*")) => Ok(Condition::Absent),
        (None, Some(_)) => Err(bad("If-None-Match takes * only")),
        (Some(_), Some(_)) => Err(bad("both If-Match and If-None-Match")),
    }
}

/// The conditions of a read.
pub(super) struct OfRead {
    any_of: Option<String>,
    none_of: Option<String>,
}

impl OfRead {
    pub(super) fn new(headers: &HeaderMap) -> OfRead {
        OfRead {
            any_of: joined(headers, &header::IF_MATCH),
            none_of: joined(headers, &header::IF_NONE_MATCH),
        }
    }

    /// The answer in place of a successful one, by its entity tag. Only a GET can be answered with "not modified".
    pub(super) fn apply(&self, answer: Response, is_get: bool) -> Response {
        let tag = answer.headers().get(header::ETAG);
        let held = tag.and_then(|tag| version(tag.to_str().ok()?));
        let has = |list: &str, is_weak_enough: bool| {
            let tags = list.split(',').map(str::trim);
            let mut tags = tags.map(|tag| tag.strip_prefix("W/").filter(|_| is_weak_enough).unwrap_or(tag));
            list == "*" || (held.is_some() && tags.any(|tag| version(tag) == held))
        };
        let is_other = self.any_of.as_ref().is_some_and(|list| !has(list, false));
        let is_known = self.none_of.as_ref().is_some_and(|list| has(list, true));
        if !answer.status().is_success() || !(is_other || is_known) {
            return answer;
        }
        let hint = "ask without the condition";
        let mut instead = if is_get && !is_other {
            StatusCode::NOT_MODIFIED.into_response()
        } else {
            Failure::new(Kind::PreconditionFailed, "it is not as the condition says", hint).into_response()
        };
        instead.headers_mut().extend(tag.map(|tag| (header::ETAG, tag.clone())));
        instead
    }
}

/// All lines of a header as one list (RFC 9110 §5.3).
fn joined(headers: &HeaderMap, name: &HeaderName) -> Option<String> {
    let lines: Vec<&str> =
        headers.get_all(name).iter().map(|line| line.to_str().unwrap_or("?").trim()).collect();
    (!lines.is_empty()).then(|| lines.join(", "))
}

/// The version in an entity tag, whose quotes may be missing.
fn version(tag: &str) -> Option<u64> {
    tag.strip_prefix('"').and_then(|tag| tag.strip_suffix('"')).unwrap_or(tag).parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(name: HeaderName, value: &'static str) -> HeaderMap {
        [(name, header::HeaderValue::from_static(value))].into_iter().collect()
    }

    #[test]
    fn conditions_are_read_from_headers() {
        assert_eq!(of_change(&HeaderMap::new()), Ok(Condition::Always));
        assert_eq!(of_change(&with(header::IF_MATCH, "\"12\"")), Ok(Condition::Version(12)));
        assert_eq!(of_change(&with(header::IF_MATCH, "12")), Ok(Condition::Version(12)));
        assert_eq!(of_change(&with(header::IF_MATCH, "*")), Ok(Condition::Present));
        assert_eq!(of_change(&with(header::IF_NONE_MATCH, "*")), Ok(Condition::Absent));
        for wrong in ["\"12\", \"13\"", "W/\"12\"", "\"abc\"", ""] {
            assert!(of_change(&with(header::IF_MATCH, wrong)).is_err(), "{wrong}");
        }
    }
}
