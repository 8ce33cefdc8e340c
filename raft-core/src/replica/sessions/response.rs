//! What the session table stores for one applied command.

use alloc::format;
use alloc::string::String;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{RESPONSE_OVERHEAD_BYTES, SessionId, digest_of};
use crate::hash::hash_unordered_bytes;
use crate::replica::Format;
use crate::replica::fingerprint::Fingerprint;

/// Takes the place of a response that can't be encoded. The reason follows it, as text.
const UNENCODABLE: &[u8] = b"\xFF\x00\xFF\x00unencodable\x00";

/// The response to a command, as the session table stores it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredResponse {
    pub(super) bytes: Bytes,
    /// None for a command that a release before 0.2.0 has logged. It is encoded separately, because version 1 of the table lacks it.
    #[serde(skip)]
    pub(super) fingerprint: Option<Fingerprint>,
}

impl From<Bytes> for StoredResponse {
    fn from(bytes: Bytes) -> StoredResponse {
        StoredResponse { bytes, fingerprint: None }
    }
}

impl StoredResponse {
    /// Encodes the response to the command with this fingerprint. If that fails, a retry learns the reason instead.
    pub(in crate::replica) fn new<R>(
        format: &Format<R>,
        response: &R,
        fingerprint: Option<Fingerprint>,
    ) -> StoredResponse {
        // An old entry must lead to the same table as it did in the release that logged it, which made no checks.
        let unchecked = if fingerprint.is_none() { format.encode_unchecked(response).ok() } else { None };
        let encoded = unchecked.map_or_else(|| format.encode(response), Ok);
        let bytes = encoded.unwrap_or_else(|why| [UNENCODABLE, why.as_bytes()].concat());
        // With spare capacity, `Bytes` would keep that, and allocate a header for it.
        StoredResponse { bytes: bytes.into_boxed_slice().into(), fingerprint }
    }

    /// Decodes the bytes of a stored response.
    pub(in crate::replica) fn decode<R>(format: &Format<R>, bytes: &[u8]) -> Result<R, String> {
        let name = core::any::type_name::<R>();
        if let Some(why) = bytes.strip_prefix(UNENCODABLE) {
            return Err(format!("it can't be encoded as `{name}`: {}", String::from_utf8_lossy(why)));
        }
        format.decode(bytes).map_err(|error| format!("it can't be decoded as `{name}`: {error}"))
    }

    /// Whether this is certainly not the response to the command with this fingerprint.
    pub(super) fn is_for_another(&self, command: Option<Fingerprint>) -> bool {
        self.fingerprint.zip(command).is_some_and(|(applied, command)| applied.conflicts_with(command))
    }

    pub(super) fn is_encoded(&self) -> bool {
        !self.bytes.starts_with(UNENCODABLE)
    }

    pub(super) fn size(&self) -> u64 {
        self.replicated().len() as u64 + RESPONSE_OVERHEAD_BYTES
    }

    pub(super) fn digest(&self, session: SessionId, sequence: u64) -> u64 {
        // A hash map in a response is encoded in a different order on each member.
        let response = hash_unordered_bytes(self.replicated());
        digest_of([session.0, sequence, response, self.fingerprint.map_or(1, |it| it.hash)])
    }

    /// The bytes that are equal on all members. A reason names the user's types, and so may differ between two versions of a program.
    fn replicated(&self) -> &[u8] {
        if self.is_encoded() { &self.bytes } else { UNENCODABLE }
    }
}
