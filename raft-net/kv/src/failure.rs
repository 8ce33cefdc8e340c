//! Failed requests: one type for HTTP, the line protocol and the command line.

use serde::{Deserialize, Serialize};

use crate::exit::Exit;

/// The kinds of failures that a client can distinguish, each with its HTTP status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The request is malformed.
    BadRequest = 400,
    /// The token is missing or wrong.
    Unauthorized = 401,
    /// The request comes from a web page of another site, or from another user of this machine.
    Forbidden = 403,
    /// The key or the route does not exist.
    NotFound = 404,
    /// The route exists, but not for this method.
    MethodNotAllowed = 405,
    /// The body did not arrive in time.
    TooSlow = 408,
    /// The state does not allow the command.
    Conflict = 409,
    /// `If-Match` or `If-None-Match` does not hold.
    PreconditionFailed = 412,
    /// The changes that were asked for are not kept any more.
    Gone = 410,
    /// The command is too large.
    TooLarge = 413,
    /// Another node leads, and forwarding is off.
    NotLeader = 307,
    /// The store has reached its quota, or the disk has no space left beside its reserve. The request had no effect.
    NoRoom = 507,
    /// The request had no effect: there is no leader or no quorum, the node has too many requests, or it has stopped.
    Unavailable = 503,
    /// The command may or may not be applied, now or later.
    Unknown = 504,
}

impl Kind {
    /// The HTTP status.
    pub(crate) fn status(self) -> u16 {
        self as u16
    }

    /// The exit code of a command-line client for an HTTP status.
    pub(crate) fn exit_of_status(status: u16) -> Exit {
        match status {
            200..=299 => Exit::Ok,
            404 => Exit::NotFound,
            409 | 410 | 412 => Exit::Conflict,
            307 | 503 | 507 => Exit::Unavailable,
            504 => Exit::Unknown,
            400 | 413 => Exit::Usage,
            _ => Exit::Other,
        }
    }
}

/// A failure, readable by people and programs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    /// Its kind.
    pub(crate) kind: Kind,
    /// The body of the answer.
    pub(crate) body: Box<FailureBody>,
}

/// The JSON of a failure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FailureBody {
    /// What happened.
    pub(crate) error: String,
    /// What to do.
    pub(crate) hint: String,
    /// True if the command may or may not be applied, and absent otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) unknown: Option<bool>,
    /// The leader, if the client must send the request there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) leader: Option<LeaderAddress>,
    /// The current value of the key, if it does not match the condition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) value: Option<String>,
    /// The version of this value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) version: Option<u64>,
}

/// The addresses of a leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LeaderAddress {
    /// Its node id.
    pub(crate) id: u64,
    /// Its HTTP address.
    pub(crate) http: Option<String>,
    /// Its line protocol address.
    pub(crate) line: Option<String>,
}

impl Failure {
    /// A failure with its kind, its text and the cure.
    pub(crate) fn new(kind: Kind, error: impl Into<String>, hint: impl Into<String>) -> Failure {
        let unknown = (kind == Kind::Unknown).then_some(true);
        let body = FailureBody { error: error.into(), hint: hint.into(), unknown, ..FailureBody::default() };
        Failure { kind, body: Box::new(body) }
    }

    /// The key does not exist.
    pub(crate) fn absent() -> Failure {
        Failure::new(
            Kind::NotFound,
            "value does not exist",
            "set it first: SET k v, or POST /key with {\"k\":\"v\"}",
        )
    }

    /// The node has no token, and the client is not known to be of its user.
    pub(crate) fn other_user() -> Failure {
        let error = "without a token, this node serves only its own user and root";
        Failure::new(Kind::Forbidden, error, "connect as that user, or start the node with --token-file")
    }

    /// A request was sent behind one whose outcome is unknown, and that one might take effect after it.
    pub(crate) fn after_unknown() -> Failure {
        let error = "an earlier request of this connection has an unknown outcome, so this one was not tried";
        let hint = "nothing happened; settle the earlier one, then send this one on a new connection";
        Failure::new(Kind::Unavailable, error, hint)
    }

    /// The same failure, of a request that has had an effect before it. It no longer says that nothing happened.
    pub(crate) fn after(mut self, effect: &str) -> Failure {
        let body = &mut self.body;
        body.error = format!("{effect}, but {}", body.error);
        body.hint = body.hint.replace("nothing happened; ", "").replace("nothing has changed; ", "");
        if self.kind == Kind::Unavailable {
            (self.kind, body.unknown) = (Kind::Unknown, Some(true));
        }
        self
    }

    /// The text in the line protocol, after `Error: `.
    pub(crate) fn line(&self) -> String {
        let body = &self.body;
        match (self.kind, &body.leader) {
            (Kind::NotLeader, Some(leader)) => match leader.line.as_ref().or(leader.http.as_ref()) {
                Some(address) => format!("Leader is {address}"),
                None => format!("Leader is node {}", leader.id),
            },
            (Kind::NotFound, _) => body.error.clone(),
            (..) => format!("{} ({})", body.error, body.hint),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_after_an_effect_does_not_say_that_nothing_happened() {
        let failure = Failure::new(Kind::Unavailable, "no leader is known", "nothing happened; try again");
        let expected = Failure::new(Kind::Unknown, "it has begun, but no leader is known", "try again");
        assert_eq!(failure.after("it has begun"), expected);
    }
}
