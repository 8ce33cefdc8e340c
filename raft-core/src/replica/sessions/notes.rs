//! The session table as notes in a store, so that a batch writes only what it has changed.
//!
//! ```text
//! key "s", session              the last use, and the first unanswered sequence (postcard)
//! key "r", session, sequence    the response                     numbers in keys have 8 bytes, big-endian
//! key "t"                       the record of the user's types (postcard)
//! ```

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use bytes::Bytes;

use super::{Session, SessionId, Sessions, TypeRecord};
use crate::collections::inserted;
use crate::encode::decode_all;

/// A session, or its response with this sequence.
pub(super) type Place = (SessionId, Option<u64>);

impl Sessions {
    /// From now on, changes are remembered. With `is_all_new`, the whole table counts as changed.
    pub(in crate::replica) fn follow_changes(&mut self, is_all_new: bool) {
        let sessions = self.open.iter().filter(|_| is_all_new);
        let places = sessions.flat_map(|(id, session)| {
            session.responses.keys().map(|sequence| (*id, Some(*sequence))).chain([(*id, None)])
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
        changed.into_iter().map(|place| self.note(place)).chain(types).collect()
    }

    fn note(&self, (id, sequence): Place) -> (Vec<u8>, Option<Bytes>) {
        let (session, id) = (self.open.get(&id), id.0.to_be_bytes());
        match sequence {
            None => {
                let encode =
                    |session: &Session| postcard::to_allocvec(&(session.last_use, session.unanswered));
                let value = session.map(|session| encode(session).expect("numbers can be encoded").into());
                ([b"s".as_slice(), &id].concat(), value)
            }
            Some(sequence) => {
                let value = session.and_then(|session| session.responses.get(&sequence).cloned());
                ([b"r".as_slice(), &id, &sequence.to_be_bytes()].concat(), value)
            }
        }
    }

    /// The table of these notes, which are in the order of their keys. None if they are no table, or it has too many sessions.
    pub(in crate::replica) fn from_notes<'a>(
        notes: impl DoubleEndedIterator<Item = (&'a [u8], &'a [u8])>,
        sessions_max: usize,
        bytes_max: u64,
    ) -> Option<Sessions> {
        let number = |bytes: &[u8]| bytes.try_into().ok().map(u64::from_be_bytes);
        let (mut table, mut types) = (BTreeMap::new(), TypeRecord::default());
        // From the end, sessions come before responses.
        for (key, value) in notes.rev() {
            match key.split_first()? {
                (b's', id) => {
                    let (last_use, unanswered) = decode_all(value).ok()?;
                    table.insert(
                        SessionId(number(id)?),
                        Session { last_use, unanswered, responses: BTreeMap::new() },
                    );
                }
                (b'r', numbers) => {
                    let (id, sequence) = numbers.split_at_checked(8)?;
                    let session = table.get_mut(&SessionId(number(id)?))?;
                    session.responses.insert(number(sequence)?, Bytes::copy_from_slice(value));
                }
                (b't', []) => types = decode_all(value).ok()?,
                _ => return None,
            }
        }
        let mut sessions = Sessions { types, ..Sessions::from_table(table, sessions_max, bytes_max)? };
        sessions.follow_changes(false);
        Some(sessions)
    }
}
