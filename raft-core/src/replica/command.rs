//! The bytes inside [`Payload::Command`](crate::Payload::Command): a command and its origin. For a state machine that keeps the
//! time, a [stamp](split_stamp) comes first.

use alloc::vec::Vec;

use postcard::ser_flavors::Size;
use serde::{Deserialize, Serialize, Serializer};

use super::fingerprint::Fingerprint;
pub use super::time::split_stamp;
use super::{SessionId, SessionRequest};
use crate::encode::decode_all;
use crate::types::{Boot, Member};

/// The origin of a forwarded command. The replica that forwarded the command recognises it by its origin when
/// it applies the entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Origin {
    /// The member that forwarded it.
    pub member: Member,
    /// The member's boot. No client waits for a request of an earlier boot.
    pub boot: Boot,
    /// The number of the request in that boot.
    pub request: u64,
}

/// A command as the replica stores it in the log.
///
/// New variants are added only at the end, because the position of a variant is its number on disk and on the wire. A
/// new meaning needs a new variant, and a node stops when it meets an unknown variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Logged<'a>")]
pub enum ReplicaCommand<'a> {
    /// Opens a session, whose number is the index of this entry.
    Open {
        /// The origin, if the command was forwarded.
        origin: Option<Origin>,
    },
    /// A command for the state machine.
    Command {
        /// The session's request. Without a session, the command is applied each time that it is committed.
        session: Option<SessionRequest>,
        /// The origin, if the command was forwarded.
        origin: Option<Origin>,
        /// The state machine's command, in its [`Format`](super::Format).
        #[serde(serialize_with = "as_bytes")]
        body: &'a [u8],
    },
    /// Closes a session.
    Close {
        /// The session.
        session: SessionId,
        /// The origin, if the command was forwarded.
        origin: Option<Origin>,
    },
}

/// The variants as a log has them. Only releases before 0.2.0 wrote `Open`, `WithLoggedExpiry`, and a `Command` with a session.
#[derive(Deserialize)]
#[serde(rename = "ReplicaCommand")]
enum Logged<'a> {
    Open { origin: Option<Origin> },
    Command { session: Option<SessionRequest>, origin: Option<Origin>, body: &'a [u8] },
    Close { session: SessionId, origin: Option<Origin> },
    WithLoggedExpiry { session: Option<SessionRequest>, origin: Option<Origin>, body: &'a [u8] },
    OpenWithLimit { _sessions_max: u64, origin: Option<Origin> },
    InSession { _fingerprint: Fingerprint, request: SessionRequest, origin: Option<Origin>, body: &'a [u8] },
}

/// An entry that changes nothing, because no session has this id. See `settling.rs`.
pub(super) const BARRIER: ReplicaCommand<'static> =
    ReplicaCommand::Close { session: SessionId(0), origin: None };

/// The first byte of a command that opens a session, and continues with the number of sessions that may stay open.
const OPEN_WITH_LIMIT: u8 = 4;
/// The first byte of a command that closes a session.
const CLOSE: u8 = 2;
/// The first byte of a command for the state machine.
const COMMAND: u8 = 1;
/// That of one at which no session expires, however long its response is: see `expiry.rs`.
const WITH_LOGGED_EXPIRY: u8 = 3;
/// The first byte of a command in a session that continues with its [`Fingerprint`]. No session expires at it either.
const IN_SESSION: u8 = 5;
/// The first bytes of a command without a session and an origin. Its length follows.
const PLAIN: [u8; 3] = [COMMAND, 0, 0];

impl<'a> From<Logged<'a>> for ReplicaCommand<'a> {
    fn from(logged: Logged<'a>) -> ReplicaCommand<'a> {
        match logged {
            Logged::Open { origin } | Logged::OpenWithLimit { origin, .. } => ReplicaCommand::Open { origin },
            Logged::Command { session, origin, body }
            | Logged::WithLoggedExpiry { session, origin, body } => {
                ReplicaCommand::Command { session, origin, body }
            }
            Logged::InSession { request, origin, body, .. } => {
                ReplicaCommand::Command { session: Some(request), origin, body }
            }
            Logged::Close { session, origin } => ReplicaCommand::Close { session, origin },
        }
    }
}

/// Encodes a command in a session.
pub(super) fn encode_in_session(
    fingerprint: Fingerprint,
    (request, origin): (SessionRequest, Option<Origin>),
    body: &[u8],
) -> Result<Vec<u8>, postcard::Error> {
    let head = (IN_SESSION, fingerprint, request, origin, body.len() as u64);
    let mut out = Vec::with_capacity(
        postcard::serialize_with_flavor::<_, _, usize>(&head, Size::default())? + body.len(),
    );
    crate::encode::append(&head, &mut out)?;
    out.extend_from_slice(body);
    Ok(out)
}

/// The fingerprint in a command of [`encode_in_session`]. Releases before 0.2.0 logged none.
pub(super) fn fingerprint(command: &[u8]) -> Option<Fingerprint> {
    let [IN_SESSION, rest @ ..] = command else { return None };
    postcard::from_bytes(rest).ok()
}

/// Whether an entry has a command in a session that a release before 0.2.0 has logged.
pub(super) fn lacks_fingerprint(entry: &[u8]) -> bool {
    split_stamp(entry).is_ok_and(|(_, command)| matches!(command, [COMMAND | WITH_LOGGED_EXPIRY, 1, ..]))
}

/// Encodes a command that opens a session. With the limit in the entry, each member evicts the same sessions, whatever its own setting is.
pub(super) fn encode_open(sessions_max: usize, origin: Option<Origin>) -> Result<Vec<u8>, postcard::Error> {
    postcard::to_allocvec(&(OPEN_WITH_LIMIT, sessions_max as u64, origin))
}

/// The limit in a command of [`encode_open`], and the bytes that follow it. Any other command is returned whole.
pub(super) fn split_session_limit(command: &[u8]) -> (Option<u64>, &[u8]) {
    let split =
        command.strip_prefix(&[OPEN_WITH_LIMIT]).and_then(|rest| postcard::take_from_bytes(rest).ok());
    split.map_or((None, command), |(limit, rest)| (Some(limit), rest))
}

/// Whether these are the bytes of a [`BARRIER`], whatever its origin.
pub(super) fn is_barrier(command: &[u8]) -> bool {
    split_stamp(command).is_ok_and(|(_, command)| command.starts_with(&[CLOSE, 0]))
}

#[inline]
pub(super) fn has_logged_expiry(command: &[u8]) -> bool {
    matches!(command, [WITH_LOGGED_EXPIRY | IN_SESSION, ..])
}

impl<'a> ReplicaCommand<'a> {
    /// The origin, if the command was forwarded.
    #[must_use]
    #[inline]
    pub(crate) fn origin(&self) -> Option<Origin> {
        match self {
            ReplicaCommand::Open { origin }
            | ReplicaCommand::Command { origin, .. }
            | ReplicaCommand::Close { origin, .. } => *origin,
        }
    }

    /// Encodes the command in its plain form, without a session limit or a fingerprint.
    ///
    /// # Errors
    /// None in practice: these types always have an encoding. The `Result` keeps this function free of panics.
    pub fn encode(&self) -> Result<Vec<u8>, postcard::Error> {
        // Without spare capacity, the vector becomes `Bytes` without another allocation.
        if let ReplicaCommand::Command { session: None, origin: None, body } = self {
            let digits = (body.len() | 1).ilog2() as usize / 7 + 1;
            let mut out = Vec::with_capacity(PLAIN.len() + digits + body.len());
            out.extend_from_slice(&PLAIN);
            crate::encode::number(body.len() as u64, &mut out);
            out.extend_from_slice(body);
            return Ok(out);
        }
        let mut out = Vec::with_capacity(postcard::serialize_with_flavor(self, Size::default())?);
        crate::encode::append(self, &mut out).map(|()| out)
    }

    /// Decodes one command, which must take up all of the bytes.
    ///
    /// # Errors
    /// An unknown variant, bytes that end too early, or bytes left over.
    #[inline]
    pub fn decode(bytes: &'a [u8]) -> Result<ReplicaCommand<'a>, postcard::Error> {
        let (length, body) = match bytes.strip_prefix(&PLAIN) {
            Some([low @ ..0x80, body @ ..]) => (usize::from(*low), body),
            Some([low, high @ ..0x80, body @ ..]) => {
                (usize::from(low & 0x7F) | usize::from(*high) << 7, body)
            }
            _ => return decode_any(bytes),
        };
        if length == body.len() {
            Ok(ReplicaCommand::Command { session: None, origin: None, body })
        } else {
            decode_any(bytes)
        }
    }
}

#[inline(never)]
fn decode_any(bytes: &[u8]) -> Result<ReplicaCommand<'_>, postcard::Error> {
    decode_all(bytes)
}

/// As a slice, they would be written one by one. The result is the same.
pub(super) fn as_bytes<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Incarnation, NodeId};

    fn origin() -> Origin {
        Origin { member: Member { id: NodeId(2), incarnation: Incarnation(7) }, boot: Boot(3), request: 300 }
    }

    #[test]
    fn the_bytes_of_a_command_do_not_change() {
        let session = SessionRequest { session: SessionId(5), sequence: 9, unanswered: 8 };
        let command =
            ReplicaCommand::Command { session: Some(session), origin: Some(origin()), body: &[0xAA, 0xBB] };
        let golden = [1, 1, 5, 9, 8, 1, 2, 7, 3, 0xAC, 2, 2, 0xAA, 0xBB];
        assert_eq!(command.encode().expect("it can be written"), golden);
        assert_eq!(ReplicaCommand::decode(&golden), Ok(command));
        assert_eq!(ReplicaCommand::decode(&[&[3], &golden[1..]].concat()), Ok(command));
        assert_eq!(fingerprint(&golden), None);

        let content = Fingerprint { known_version: 2, stored_version: 1, hash: 0x0B0A };
        let logged =
            encode_in_session(content, (session, Some(origin())), &[0xAA, 0xBB]).expect("it can be written");
        assert_eq!(logged, [&[5, 2, 1, 0x0A, 0x0B, 0, 0, 0, 0, 0, 0], &golden[2..]].concat());
        assert_eq!((ReplicaCommand::decode(&logged), fingerprint(&logged)), (Ok(command), Some(content)));
        let open = ReplicaCommand::Open { origin: None };
        assert_eq!(open.encode().expect("it can be written"), [0, 0]);
        assert_eq!(ReplicaCommand::decode(&[0, 0]), Ok(open));
        let limited = encode_open(300, None).expect("it can be written");
        assert_eq!(limited, [4, 0xAC, 2, 0]);
        assert_eq!(
            (ReplicaCommand::decode(&limited), split_session_limit(&limited).0),
            (Ok(open), Some(300))
        );
        let close = ReplicaCommand::Close { session: SessionId(5), origin: None };
        assert_eq!(close.encode().expect("it can be written"), [2, 5, 0]);
        assert_eq!(ReplicaCommand::decode(&[2, 5, 0]), Ok(close));
    }

    #[test]
    fn a_plain_command_is_written_and_read_as_postcard_does() {
        for length in [0, 1, 127, 128, 129, 16_383, 16_384, 1 << 21] {
            let command =
                ReplicaCommand::Command { session: None, origin: None, body: &[0x80].repeat(length) };
            let bytes = command.encode().expect("it can be written");
            assert_eq!(
                (Ok(&bytes), bytes.capacity()),
                (postcard::to_allocvec(&command).as_ref(), bytes.len())
            );
            assert_eq!(ReplicaCommand::decode(&bytes), Ok(command));
        }
        for length in [0, 1, 126, 128, 300] {
            for claimed in 0..=u16::MAX {
                let bytes = [&PLAIN[..], &claimed.to_le_bytes(), &[0; 300][..length]].concat();
                assert_eq!(ReplicaCommand::decode(&bytes), decode_all(&bytes));
            }
        }
    }

    #[test]
    fn what_is_unknown_short_or_long_is_an_error() {
        assert!(ReplicaCommand::decode(&[100, 0]).is_err(), "a variant of the future");
        assert!(ReplicaCommand::decode(&[1, 0]).is_err(), "cut short");
        assert!(ReplicaCommand::decode(&[0, 0, 0]).is_err(), "a byte left over");
        assert!(ReplicaCommand::decode(&[]).is_err());
    }
}
