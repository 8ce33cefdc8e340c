//! The session table as notes in a store, so that a batch writes only what it has changed.
//!
//! ```text
//! key "s", session              the last use, and the first unanswered sequence (postcard)
//! key "r", session, sequence    the response                     numbers in keys have 8 bytes, big-endian
//! key "q", session, sequence    instead of "r": the fingerprint of the command (postcard), and then the response
//! key "l"                       the indexes that recoveries have skipped (postcard), if there are any
//! key "t"                       the record of the user's types (postcard)
//! ```

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

use bytes::Bytes;

use super::{LostIndexes, Session, SessionId, Sessions, StoredResponse, TypeRecord};
use crate::collections::inserted;
use crate::encode::decode_all;

/// The key of the note that outlives a recovery.
pub(in crate::replica) const LOST_NOTE: &[u8] = b"l";

/// A part of the table that has a note of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place {
    Session(SessionId),
    /// `kind` is the first byte of the key.
    Response {
        session: SessionId,
        sequence: u64,
        kind: u8,
    },
}

impl StoredResponse {
    pub(super) fn place(&self, session: SessionId, sequence: u64) -> Place {
        Place::Response { session, sequence, kind: if self.fingerprint.is_some() { b'q' } else { b'r' } }
    }

    fn note(&self) -> Bytes {
        let Some(fingerprint) = &self.fingerprint else { return self.bytes.clone() };
        let mut note = crate::encode::to_vec(fingerprint).expect("numbers can be encoded");
        note.extend_from_slice(&self.bytes);
        note.into()
    }

    fn from_note(kind: u8, note: &[u8]) -> Option<StoredResponse> {
        if kind == b'r' {
            return Some(Bytes::copy_from_slice(note).into());
        }
        let (fingerprint, bytes) = postcard::take_from_bytes(note).ok()?;
        Some(StoredResponse { bytes: Bytes::copy_from_slice(bytes), fingerprint: Some(fingerprint) })
    }
}

impl Sessions {
    /// From now on, changes are remembered. With `is_all_new`, the whole table counts as changed.
    pub(in crate::replica) fn follow_changes(&mut self, is_all_new: bool) {
        let sessions = self.open.iter().filter(|_| is_all_new);
        let places = sessions.flat_map(|Session { id, responses, .. }| {
            let responses = responses.iter().map(|(sequence, response)| response.place(*id, *sequence));
            responses.chain([Place::Session(*id)])
        });
        self.changed = Some(inserted(places));
        self.is_types_changed = is_all_new;
    }

    /// The notes that have changed since the last call.
    pub(in crate::replica) fn take_changes(&mut self) -> Vec<(Vec<u8>, Option<Bytes>)> {
        let changed: BTreeSet<Place> = self.changed.as_mut().map(core::mem::take).unwrap_or_default();
        let types = core::mem::take(&mut self.is_types_changed).then(|| {
            (b"t".to_vec(), Some(crate::encode::to_vec(&self.types).expect("bytes can be encoded").into()))
        });
        let lost = (types.is_some() && !self.lost.is_empty())
            .then(|| (LOST_NOTE.to_vec(), Some(self.lost.encode().into())));
        changed.into_iter().map(|place| self.note(place)).chain(types).chain(lost).collect()
    }

    fn note(&self, place: Place) -> (Vec<u8>, Option<Bytes>) {
        match place {
            Place::Session(id) => {
                let encode =
                    |session: &Session| postcard::to_allocvec(&(session.last_use, session.unanswered));
                let value =
                    self.get(id).map(|session| encode(session).expect("numbers can be encoded").into());
                ([b"s".as_slice(), &id.0.to_be_bytes()].concat(), value)
            }
            Place::Response { session, sequence, kind } => {
                let response = self.get(session).and_then(|session| session.response(sequence));
                let key = [[kind].as_slice(), &session.0.to_be_bytes(), &sequence.to_be_bytes()].concat();
                (key, response.map(StoredResponse::note))
            }
        }
    }

    /// The table of these notes, which are in the order of their keys. None if they are no table.
    pub(in crate::replica) fn from_notes<'a>(
        notes: impl DoubleEndedIterator<Item = (&'a [u8], &'a [u8])>,
    ) -> Option<Sessions> {
        let number = |bytes: &[u8]| bytes.try_into().ok().map(u64::from_be_bytes);
        let (mut table, mut types) = (BTreeMap::new(), TypeRecord::default());
        let mut lost = LostIndexes::default();
        // From the end, sessions come before responses.
        for (key, value) in notes.rev() {
            match key.split_first()? {
                (b's', id) => {
                    let (last_use, unanswered) = decode_all(value).ok()?;
                    let id = SessionId(number(id)?);
                    table.insert(id, Session { id, last_use, unanswered, responses: VecDeque::new() });
                }
                (kind @ (b'q' | b'r'), numbers) => {
                    let (id, sequence) = numbers.split_at_checked(8)?;
                    let session = table.get_mut(&SessionId(number(id)?))?;
                    session
                        .responses
                        .push_front((number(sequence)?, StoredResponse::from_note(*kind, value)?));
                }
                (b'l', []) => lost = decode_all(value).ok()?,
                (b't', []) => types = decode_all(value).ok()?,
                _ => return None,
            }
        }
        let mut table: Vec<Session> = table.into_values().collect();
        for session in &mut table {
            // The two kinds of keys are sorted separately.
            session.responses.make_contiguous().sort_by_key(|(sequence, _)| *sequence);
        }
        let mut sessions = Sessions { types, lost, ..Sessions::from_table(table)? };
        sessions.follow_changes(false);
        Some(sessions)
    }
}
