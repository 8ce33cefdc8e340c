//! The session table (thesis §6.3): a command that is committed twice is applied once.
//!
//! The table depends on the log alone. Its limits, and the order in which sessions expire, use indexes and never clocks. So
//! every member discards the same session at the same entry.
//!
//! A node of multi-Raft has thousands of tables, most of them with one session and one response. The table therefore consists of
//! sorted queues instead of trees, and a command allocates nothing in it.

mod notes;
mod response;

use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

pub(super) use self::notes::LOST_NOTE;
pub use self::response::StoredResponse;
use super::fingerprint::Fingerprint;
use super::lost::LostIndexes;
use super::types::TypeRecord;
use super::{SessionId, SessionRequest};
use crate::invariant::{Checked, check};
use crate::types::Index;

/// The overhead that is added to the length of each stored response, so that empty responses count towards the limit
/// too.
pub const RESPONSE_OVERHEAD_BYTES: u64 = 32;

/// The decision about a session's command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Claim {
    /// The command is new: apply it, then record the response.
    Fresh,
    /// The command was applied before, with this response. It must not be applied again.
    Duplicate(Bytes),
    /// A different command was applied under this number. This one must not be applied.
    Reused,
    /// The session or the stored response is discarded, so an earlier copy may have been applied. The command
    /// must not be applied now.
    Expired,
}

/// The open sessions.
///
/// Invariant: `bytes` is the size of all stored responses.
#[derive(Clone, Debug, Default)]
pub struct Sessions {
    /// Sorted by id.
    open: VecDeque<Session>,
    /// The order of expiry, sorted by index. It has the last use of each open session, and at most as many outdated uses, none of
    /// which is at the front.
    uses: VecDeque<(Index, SessionId)>,
    bytes: u64,
    digest: u64,
    /// What the store of a state on disk does not have yet.
    changed: Option<BTreeSet<notes::Place>>,
    /// This is no session, but it is stored wherever the table is.
    types: TypeRecord,
    /// Neither is this.
    lost: LostIndexes,
    /// The store of a state on disk does not have `types` and `lost` yet.
    is_types_changed: bool,
}

/// What version 2 of the encoding has after the table of version 1.
#[derive(Default, Serialize, Deserialize)]
struct Additions {
    types: TypeRecord,
    lost: LostIndexes,
    /// One for each stored response, in the order of the table.
    fingerprints: Vec<Option<Fingerprint>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Session {
    id: SessionId,
    /// The last entry that used the session.
    last_use: Index,
    /// The client has all answers below this number; no response below it is stored.
    unanswered: u64,
    /// The stored responses, sorted by sequence.
    responses: VecDeque<(u64, StoredResponse)>,
}

/// Equal tables may differ in their outdated uses.
impl PartialEq for Sessions {
    fn eq(&self, other: &Sessions) -> bool {
        (&self.open, &self.types, &self.lost) == (&other.open, &other.types, &other.lost)
    }
}

impl Eq for Sessions {}

impl Sessions {
    /// Opens the session of the entry at `index`. Above `limit` sessions, the least recently used one expires.
    pub(super) fn open(&mut self, index: Index, limit: u64) -> SessionId {
        let id = SessionId(index.0);
        let session = Session { id, last_use: index, unanswered: 0, responses: VecDeque::new() };
        self.digest = self.digest.wrapping_add(session.digest());
        push_sparingly(&mut self.open, session);
        self.note_use(id, index);
        while self.open.len() as u64 > limit {
            self.expire_oldest();
        }
        id
    }

    /// Decides whether the command of the entry at `index` must be applied. Every claim counts as a use of the session
    /// and so postpones its expiry, even if the command is refused.
    ///
    /// # Panics
    /// If `index` is not above the index of every earlier use.
    pub(crate) fn claim(&mut self, index: Index, request: SessionRequest) -> Claim {
        self.claim_command(index, request, None)
    }

    /// As [`claim`](Sessions::claim), but also compares the command with the one that was applied, if both have a fingerprint.
    pub(super) fn claim_command(
        &mut self,
        index: Index,
        request: SessionRequest,
        command: Option<Fingerprint>,
    ) -> Claim {
        // An unknown session is never opened again here: its record of applied commands is gone, so a retry
        // could be applied twice.
        let Some(place) = self.place_of(request.session) else { return Claim::Expired };
        let session = &mut self.open[place];
        self.digest = self.digest.wrapping_sub(session.digest());
        (session.last_use, session.unanswered) = (index, session.unanswered.max(request.unanswered));
        let answered = session.response(request.sequence).cloned();
        while let Some((sequence, response)) =
            session.responses.pop_front_if(|(it, _)| *it < session.unanswered)
        {
            self.changed
                .iter_mut()
                .for_each(|changed| _ = changed.insert(response.place(session.id, sequence)));
            self.bytes -= response.size();
            self.digest = self.digest.wrapping_sub(response.digest(session.id, sequence));
        }
        shrink_if_sparse(&mut session.responses);
        let forgotten = request.sequence < session.unanswered;
        self.digest = self.digest.wrapping_add(session.digest());
        self.note_use(request.session, index);
        match answered {
            Some(response) if response.is_for_another(command) => Claim::Reused,
            Some(response) => Claim::Duplicate(response.bytes),
            None if forgotten => Claim::Expired,
            None => Claim::Fresh,
        }
    }

    /// Stores the response of a command whose claim was [`Claim::Fresh`]. Sessions then expire until the responses fit
    /// into `bytes_max`: the least recently used one first, this one last.
    ///
    /// # Panics
    /// If the request was not claimed just before.
    pub(super) fn record(&mut self, request: SessionRequest, response: StoredResponse, bytes_max: u64) {
        self.note_change(response.place(request.session, request.sequence));
        let place = self.place_of(request.session).expect("its claim found the session");
        let session = &mut self.open[place];
        self.bytes += response.size();
        self.digest = self.digest.wrapping_add(response.digest(request.session, request.sequence));
        let place = session.search(request.sequence).expect_err("a request is recorded once");
        if place == session.responses.len() {
            push_sparingly(&mut session.responses, (request.sequence, response));
        } else {
            session.responses.insert(place, (request.sequence, response));
        }
        while self.bytes > bytes_max {
            self.expire_oldest();
        }
    }

    /// The sessions that must expire so that the responses fit. The least recently used one is the last.
    #[inline]
    pub(super) fn excess(&self, bytes_max: u64) -> Vec<SessionId> {
        if self.bytes <= bytes_max { Vec::new() } else { self.least_used(bytes_max) }
    }

    #[cold]
    fn least_used(&self, bytes_max: u64) -> Vec<SessionId> {
        let (mut excess, mut bytes) = (Vec::new(), self.bytes);
        let mut oldest = self.by_use();
        while bytes > bytes_max
            && let Some(session) = oldest.next()
        {
            bytes -= session.responses.iter().map(|(_, response)| response.size()).sum::<u64>();
            excess.push(session.id);
        }
        excess.reverse();
        excess
    }

    #[cfg(feature = "groups")]
    #[inline]
    pub(super) fn prefetch_first(&self) {
        self.open.front().into_iter().for_each(crate::prefetch::prefetch);
        self.uses.back().into_iter().for_each(crate::prefetch::prefetch);
    }

    #[cfg(feature = "groups")]
    #[inline]
    pub(super) fn prefetch_first_response(&self) {
        self.open.front().and_then(|it| it.responses.front()).into_iter().for_each(crate::prefetch::prefetch);
    }

    /// The number of open sessions.
    #[must_use]
    pub fn count(&self) -> usize {
        self.open.len()
    }

    /// The size of all stored responses; see [`RESPONSE_OVERHEAD_BYTES`].
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// A digest of the table, updated at each change. Replicas that have applied the same entries must have the same digest.
    #[must_use]
    pub fn digest(&self) -> u64 {
        self.digest
    }

    #[inline]
    pub(super) fn types(&self) -> &TypeRecord {
        &self.types
    }

    pub(super) fn types_mut(&mut self) -> &mut TypeRecord {
        self.is_types_changed = self.changed.is_some();
        &mut self.types
    }

    pub(super) fn lost(&self) -> &LostIndexes {
        &self.lost
    }

    pub(super) fn lost_mut(&mut self) -> &mut LostIndexes {
        self.is_types_changed = self.changed.is_some();
        &mut self.lost
    }

    /// The bytes of all responses that could be encoded.
    pub(super) fn responses(&self) -> impl Iterator<Item = &Bytes> {
        self.stored().filter(|response| response.is_encoded()).map(|response| &response.bytes)
    }

    fn stored(&self) -> impl Iterator<Item = &StoredResponse> {
        self.open.iter().flat_map(|session| &session.responses).map(|(_, response)| response)
    }

    /// Replaces each stored response for which `recode` has other bytes.
    pub(super) fn recode(&mut self, recode: &dyn Fn(&[u8]) -> Option<Vec<u8>>) {
        for Session { id, responses, .. } in &mut self.open {
            for (sequence, response) in responses {
                let Some(new) = recode(&response.bytes).filter(|new| *new != response.bytes) else {
                    continue;
                };
                let old = core::mem::replace(response, StoredResponse { bytes: new.into(), ..*response });
                self.bytes = self.bytes - old.size() + response.size();
                self.digest = self.digest.wrapping_sub(old.digest(*id, *sequence));
                self.digest = self.digest.wrapping_add(response.digest(*id, *sequence));
                self.changed
                    .iter_mut()
                    .for_each(|changed| _ = changed.insert(response.place(*id, *sequence)));
            }
        }
    }

    /// Encodes the table in version 2, for a snapshot.
    pub(super) fn encode(&self) -> Vec<u8> {
        let fingerprints = self.stored().map(|response| response.fingerprint).collect();
        let additions = Additions { types: self.types.clone(), lost: self.lost.clone(), fingerprints };
        crate::encode::to_vec(&(&self.open, additions))
            .expect("a vector grows, and the types have only shapes that postcard knows")
    }

    /// Decodes the bytes of [`encode`](Sessions::encode). None if they are not a table, or break its invariant: two sessions
    /// with the same last use, or one that was used before it was opened.
    pub(super) fn decode(bytes: &[u8], version: u8) -> Option<Sessions> {
        let (mut table, rest): (Vec<Session>, _) = postcard::take_from_bytes(bytes).ok()?;
        let Additions { types, lost, fingerprints } = match (version, rest) {
            (1, []) => Additions::default(),
            (2, _) => crate::encode::decode_all(rest).ok()?,
            _ => return None,
        };
        let responses = table.iter_mut().flat_map(|session| &mut session.responses);
        responses
            .zip(fingerprints)
            .for_each(|((_, response), fingerprint)| response.fingerprint = fingerprint);
        Some(Sessions { types, lost, ..Sessions::from_table(table)? })
    }

    fn from_table(open: Vec<Session>) -> Option<Sessions> {
        let mut uses: Vec<_> = open.iter().map(|session| (session.last_use, session.id)).collect();
        uses.sort_unstable();
        let mut sessions = Sessions { open: open.into(), uses: uses.into(), ..Sessions::default() };
        (sessions.bytes, sessions.digest) = sessions.sums();
        sessions.check_order().is_ok().then_some(sessions)
    }

    /// The size of all responses and the digest, computed from the table.
    fn sums(&self) -> (u64, u64) {
        let (mut bytes, mut digest) = (0, 0_u64);
        for session in &self.open {
            digest = digest.wrapping_add(session.digest());
            for (sequence, response) in &session.responses {
                bytes += response.size();
                digest = digest.wrapping_add(response.digest(session.id, *sequence));
            }
        }
        (bytes, digest)
    }

    /// The last entry that has used any session.
    pub(super) fn last_use(&self) -> Index {
        self.by_use().next_back().map_or(Index(0), |session| session.last_use)
    }

    fn place_of(&self, id: SessionId) -> Option<usize> {
        self.open.binary_search_by_key(&id, |session| session.id).ok()
    }

    fn get(&self, id: SessionId) -> Option<&Session> {
        self.place_of(id).map(|place| &self.open[place])
    }

    /// The session of a use, unless that use is outdated.
    fn user(&self, (index, id): (Index, SessionId)) -> Option<&Session> {
        self.get(id).filter(|session| session.last_use == index)
    }

    /// The open sessions, the least recently used one first.
    fn by_use(&self) -> impl DoubleEndedIterator<Item = &Session> {
        self.uses.iter().filter_map(|used| self.user(*used))
    }

    fn note_use(&mut self, session: SessionId, index: Index) {
        self.uses.pop_back_if(|(_, last)| *last == session);
        assert!(self.uses.back().is_none_or(|(last, _)| *last < index), "entries are applied in order");
        push_sparingly(&mut self.uses, (index, session));
        self.drop_outdated_uses();
        self.note_change(notes::Place::Session(session));
    }

    /// A search of the whole queue frees half of it, so the cost for each use is constant on average.
    fn drop_outdated_uses(&mut self) {
        while self.uses.len() > self.open.len() && self.user(self.uses[0]).is_none() {
            self.uses.pop_front();
        }
        if self.uses.len() > 2 * self.open.len() {
            self.uses = self.by_use().map(|session| (session.last_use, session.id)).collect();
        }
    }

    fn note_change(&mut self, place: notes::Place) {
        if let Some(changed) = &mut self.changed {
            changed.insert(place);
        }
    }

    fn expire_oldest(&mut self) {
        let (_, id) = self.uses.front().expect("only called while there are sessions");
        self.close(*id);
    }

    /// Removes a session, if it is open.
    pub(crate) fn close(&mut self, id: SessionId) {
        let Some(session) = self.place_of(id).and_then(|place| self.open.remove(place)) else { return };
        shrink_if_sparse(&mut self.open);
        self.drop_outdated_uses();
        shrink_if_sparse(&mut self.uses);
        self.digest = self.digest.wrapping_sub(session.digest());
        self.note_change(notes::Place::Session(id));
        for (sequence, response) in &session.responses {
            self.note_change(response.place(id, *sequence));
            self.bytes -= response.size();
            self.digest = self.digest.wrapping_sub(response.digest(id, *sequence));
        }
    }

    /// For a table that has the entries through this index.
    pub(super) fn check_invariants(&self, applied: Index) -> Checked {
        self.check_order()?;
        check(self.by_use().count() == self.open.len(), "each session expires by its last use")?;
        check(self.last_use() <= applied, "a session was last used by an applied entry")?;
        let is_needed = |it: &Session| it.responses.front().is_none_or(|(first, _)| *first >= it.unanswered);
        check(self.open.iter().all(is_needed), "no response stays that its client has")?;
        check(
            self.sums() == (self.bytes, self.digest),
            "the size and the digest of the sessions are those of the table",
        )
    }

    fn check_order(&self) -> Checked {
        check(self.open.iter().is_sorted_by(|a, b| a.id < b.id), "the sessions are sorted by id")?;
        check(self.uses.iter().is_sorted_by(|a, b| a.0 < b.0), "an entry uses one session")?;
        self.open.iter().try_for_each(|session| {
            check(session.id.0 <= session.last_use.0, "a session has the index of the entry that opened it")?;
            check(session.responses.iter().is_sorted_by(|a, b| a.0 < b.0), "responses are sorted by sequence")
        })
    }
}

impl Session {
    fn search(&self, sequence: u64) -> Result<usize, usize> {
        self.responses.binary_search_by_key(&sequence, |(sequence, _)| *sequence)
    }

    fn response(&self, sequence: u64) -> Option<&StoredResponse> {
        self.search(sequence).ok().map(|place| &self.responses[place].1)
    }

    /// The digest of everything but the responses, each of which has its own digest.
    fn digest(&self) -> u64 {
        digest_of([self.id.0, self.last_use.0, self.unanswered])
    }
}

/// Most queues never hold a second item, so the first one gets no spare capacity.
fn push_sparingly<T>(queue: &mut VecDeque<T>, item: T) {
    if queue.capacity() == 0 {
        queue.reserve_exact(1);
    }
    queue.push_back(item);
}

/// Frees the capacity that a burst has left behind, which the limit on bytes does not count.
fn shrink_if_sparse<T>(queue: &mut VecDeque<T>) {
    if queue.capacity() > 4 * (queue.len() + 1) {
        queue.shrink_to(2 * queue.len());
    }
}

fn digest_of<const N: usize>(words: [u64; N]) -> u64 {
    xxh3_64(words.map(u64::to_le_bytes).as_flattened())
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    fn request(session: SessionId, sequence: u64, unanswered: u64) -> SessionRequest {
        SessionRequest { session, sequence, unanswered }
    }

    fn bytes(text: &'static str) -> Bytes {
        Bytes::from_static(text.as_bytes())
    }

    #[test]
    fn a_retry_gets_the_first_answer_and_is_not_applied() {
        let mut sessions = Sessions::default();
        let a = sessions.open(Index(1), 2);
        assert_eq!(a, SessionId(1));
        let first = request(a, 1, 1);
        assert_eq!(sessions.claim(Index(2), first), Claim::Fresh);
        sessions.record(first, bytes("one").into(), 1_000);
        assert_eq!(sessions.claim(Index(3), first), Claim::Duplicate(bytes("one")));
        assert_eq!(sessions.claim(Index(4), request(a, 2, 1)), Claim::Fresh);
    }

    #[test]
    fn another_command_with_a_used_number_is_refused_unless_the_first_has_no_fingerprint() {
        let content = |hash| Some(Fingerprint { known_version: 1, stored_version: 1, hash });
        let mut sessions = Sessions::default();
        sessions.follow_changes(false);
        let a = sessions.open(Index(1), 2);
        for (sequence, fingerprint) in [(1, None), (2, content(5))] {
            assert_eq!(
                sessions.claim_command(Index(1 + sequence), request(a, sequence, 1), fingerprint),
                Claim::Fresh
            );
            sessions.record(
                request(a, sequence, 1),
                StoredResponse { bytes: bytes("x"), fingerprint },
                1_000,
            );
        }
        let notes: BTreeMap<_, _> = sessions.take_changes().into_iter().collect();
        let notes = notes.iter().filter_map(|(key, value)| Some((&key[..], &value.as_ref()?[..])));
        for copy in [Sessions::from_notes(notes), Sessions::decode(&sessions.encode(), 2)] {
            let mut copy = copy.expect("it is a table");
            assert_eq!(copy.digest(), sessions.digest());
            assert_eq!(
                copy.claim_command(Index(4), request(a, 1, 1), content(7)),
                Claim::Duplicate(bytes("x"))
            );
            assert_eq!(copy.claim_command(Index(5), request(a, 2, 1), content(7)), Claim::Reused);
            assert_eq!(
                copy.claim_command(Index(6), request(a, 2, 1), content(5)),
                Claim::Duplicate(bytes("x"))
            );
        }
    }

    #[test]
    fn several_requests_may_be_open_and_come_in_any_order() {
        let mut sessions = Sessions::default();
        let a = sessions.open(Index(1), 2);
        for (index, sequence) in [(2, 3), (3, 1), (4, 2)] {
            assert_eq!(sessions.claim(Index(index), request(a, sequence, 1)), Claim::Fresh);
            sessions.record(request(a, sequence, 1), bytes("x").into(), 1_000);
        }
        assert_eq!(sessions.bytes(), 3 * (1 + RESPONSE_OVERHEAD_BYTES));
        // The client has the answers to 1 and 2; only that of 3 is kept.
        assert_eq!(sessions.claim(Index(5), request(a, 4, 3)), Claim::Fresh);
        sessions.record(request(a, 4, 3), bytes("y").into(), 1_000);
        assert_eq!(sessions.bytes(), 2 * (1 + RESPONSE_OVERHEAD_BYTES));
        assert_eq!(sessions.claim(Index(6), request(a, 3, 1)), Claim::Duplicate(bytes("x")));
        // A late copy of a command whose answer the client has: neither applied nor answered.
        assert_eq!(sessions.claim(Index(7), request(a, 2, 1)), Claim::Expired);
    }

    #[test]
    fn an_unknown_session_is_expired_and_stays_unknown() {
        let mut sessions = Sessions::default();
        assert_eq!(sessions.claim(Index(5), request(SessionId(3), 1, 1)), Claim::Expired);
        assert_eq!(sessions.claim(Index(6), request(SessionId(3), 1, 1)), Claim::Expired);
        assert_eq!(sessions.count(), 0);
    }

    #[test]
    fn the_session_unused_for_the_longest_part_of_the_log_expires() {
        let mut sessions = Sessions::default();
        let a = sessions.open(Index(1), 2);
        let b = sessions.open(Index(2), 2);
        assert_eq!(sessions.claim(Index(3), request(a, 1, 1)), Claim::Fresh);
        sessions.record(request(a, 1, 1), bytes("x").into(), 1_000);
        let c = sessions.open(Index(4), 2);
        assert!(sessions.get(a).is_some() && sessions.get(b).is_none() && sessions.get(c).is_some());
        assert_eq!(sessions.claim(Index(5), request(b, 1, 1)), Claim::Expired);
        // A duplicate is a use as well.
        assert_eq!(sessions.claim(Index(6), request(a, 1, 1)), Claim::Duplicate(bytes("x")));
        sessions.open(Index(7), 2);
        assert!(sessions.get(a).is_some() && sessions.get(c).is_none());
    }

    #[test]
    fn bytes_are_bounded_even_if_one_answer_is_too_much() {
        let bytes_max = 2 * (1 + RESPONSE_OVERHEAD_BYTES);
        let mut sessions = Sessions::default();
        let a = sessions.open(Index(1), 10);
        let b = sessions.open(Index(2), 10);
        for (index, session, sequence) in [(3, a, 1), (4, b, 1), (5, b, 2)] {
            assert_eq!(sessions.claim(Index(index), request(session, sequence, 1)), Claim::Fresh);
            sessions.record(request(session, sequence, 1), bytes("x").into(), bytes_max);
        }
        assert!(sessions.get(a).is_none(), "the oldest gave way");
        assert!(sessions.get(b).is_some());
        assert_eq!(sessions.claim(Index(6), request(b, 3, 1)), Claim::Fresh);
        sessions.record(request(b, 3, 1), bytes("a response that fits nowhere").into(), bytes_max);
        assert_eq!((sessions.count(), sessions.bytes(), sessions.digest()), (0, 0, 0));
        // Its retry is not applied a second time.
        assert_eq!(sessions.claim(Index(7), request(b, 3, 1)), Claim::Expired);
    }

    #[test]
    fn equal_tables_have_equal_digests_and_different_ones_differ() {
        let run = |response: &'static str| {
            let mut sessions = Sessions::default();
            let a = sessions.open(Index(1), 2);
            assert_eq!(sessions.claim(Index(2), request(a, 1, 1)), Claim::Fresh);
            sessions.record(request(a, 1, 1), bytes(response).into(), 1_000);
            sessions
        };
        assert_eq!(run("x"), run("x"));
        assert_eq!(run("x").digest(), run("x").digest());
        assert_ne!(run("x").digest(), run("y").digest());
        let mut used = run("x");
        let before = used.digest();
        assert_eq!(used.claim(Index(3), request(SessionId(1), 1, 1)), Claim::Duplicate(bytes("x")));
        assert_ne!(used.digest(), before, "the order of expiry is part of the table");
    }

    proptest! {
        /// The model is a list of the open sessions, the least recently used one first.
        #[test]
        fn sessions_expire_in_the_order_of_their_last_use(steps in prop::collection::vec((0..8_u8, any::<usize>()), 0..200)) {
            const LIMIT: usize = 6;
            let (mut sessions, mut model) = (Sessions::default(), Vec::new());
            for (index, (kind, choice)) in (1..).map(Index).zip(steps) {
                if kind == 0 || model.is_empty() {
                    model.push(sessions.open(index, LIMIT as u64));
                    model.drain(..model.len().saturating_sub(LIMIT));
                } else if kind == 1 {
                    sessions.close(model.remove(choice % model.len()));
                } else {
                    let id = model.remove(choice % model.len());
                    let command = request(id, index.0, index.0.saturating_sub(choice as u64 % 20));
                    prop_assert_eq!(sessions.claim(index, command), Claim::Fresh);
                    sessions.record(command, bytes("x").into(), u64::MAX);
                    model.push(id);
                }
                prop_assert_eq!(&Vec::from_iter(sessions.by_use().map(|session| session.id)), &model);
                prop_assert!(sessions.uses.len() <= 2 * model.len());
                prop_assert_eq!(sessions.check_invariants(index), Ok(()));
            }
            prop_assert_eq!(Sessions::decode(&sessions.encode(), 2), Some(sessions));
        }
    }
}
