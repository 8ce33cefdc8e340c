//! The replicated state: keys and values, both text.
//!
//! Every key has a version: the log index of the command that set its value. A version is never used twice, even after a
//! deletion. So `If-Match` never accepts a key that was deleted and set again, and the store needs no data of deleted keys.

mod changes;
mod early;
mod gaps;
mod quota;
pub(crate) mod scrub;

use std::ops::Bound;

use raft_core::Index;
use raft_core::replica::StateMachine;
use raft_core::replica::store::StoreError;
use raft_core::snapshot::{Sink, Source, SourceError, read_value, write_value};
use rpds::RedBlackTreeMapSync;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3Default;

use self::changes::Changes;
pub(crate) use self::changes::{Batch, Change};
pub(crate) use self::gaps::{Gap, Gaps};
pub(crate) use self::quota::{Quota, Usage};
use crate::long::FREE_BYTES_MAX;

/// The condition on a key for a command to change it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Condition {
    /// No condition.
    Always,
    /// The key has exactly this version.
    Version(u64),
    /// The key exists.
    Present,
    /// The key does not exist.
    Absent,
}

/// A change. Variants are append-only, since logs contain them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Command {
    /// Sets a key.
    Set { key: String, value: String, condition: Condition },
    /// Removes a key.
    Delete { key: String, condition: Condition },
    /// Sets a key if it has the expected value. With `None`, sets it if it does not exist.
    CompareAndSet { key: String, expected: Option<String>, new: String },
    /// Adds to a key whose value is a number; an absent key counts as 0.
    Increment { key: String, by: i64 },
    /// As `Delete`, but answers with the version that the key had. Only a migrated log has it: see [`early`].
    EarlyDelete { key: String, condition: Condition },
    /// Limits the size of the store. Only a leader sends it.
    SetQuota(Quota),
}

/// The response to a command. Variants are append-only, since snapshots contain the responses for retries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Response {
    /// The key has its new value.
    Set { version: u64 },
    /// The key was deleted by the command with this log index.
    Deleted { version: u64 },
    /// The new number.
    Number { value: i64, version: u64 },
    /// The key to delete does not exist.
    NotFound,
    /// The condition does not hold, and nothing changed. Contains the key's current value.
    Mismatch(Option<Held>),
    /// The value is not a number, and nothing changed.
    NotANumber { version: u64 },
    /// The sum does not fit in 64 bits, and nothing changed.
    Overflow { value: i64, version: u64 },
    /// The write would exceed this quota, and nothing changed.
    Full(Quota),
    /// The response to `SetQuota`.
    QuotaSet,
}

/// A query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Query {
    /// The value of a key.
    Get { key: String },
    /// A summary of the whole store.
    Summary,
    /// How full the store is.
    Usage,
    /// Whether a version was lost before this cluster was restored.
    Lost { version: u64 },
    /// A copy of the whole store.
    Copy,
    /// The changes of keys with a prefix after a log index.
    Changes { prefix: String, after: u64 },
}

/// The answer to a query.
#[derive(Clone, Debug)]
pub(crate) enum Answer {
    /// The answer to `Get`.
    Held(Option<Held>),
    /// The answer to `Get` if the value has this many bytes, and so needs [room](crate::long) before it is copied.
    Long(usize),
    /// The answer to `Summary`: the number of keys, the bytes of keys and values, and a digest. Equal stores have equal digests.
    Summary { keys: u64, bytes: u64, digest: u64 },
    /// The answer to `Usage`.
    Usage(Usage),
    /// The answer to `Lost`: the last version that was kept, if that one was not.
    Lost(Option<u64>),
    /// The answer to `Copy`.
    Copy(Store),
    /// The answer to `Changes`. None if some of them are not kept any more.
    Changes(Option<Batch>),
}

/// The most bytes of keys and values in one page of a list, beside one entry.
const LIST_BYTES_MAX: usize = 4 << 20;
/// In a snapshot, the two lengths and the version of a key take up to so many bytes.
const OVERHEAD_BYTES: u64 = 15;
/// The approximate bytes of tree nodes that one write copies. The tree is persistent, so older copies of the store keep the originals.
const PATH_BYTES: u64 = 512;

/// A value and its version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Held {
    /// The value.
    pub(crate) value: String,
    /// The log index of the command that set it.
    pub(crate) version: u64,
}

/// All keys. A copy is cheap, since it shares all unchanged nodes of the tree.
type Keys = RedBlackTreeMapSync<String, Held>;

/// The store.
///
/// Invariant: `digest` is the wrapping sum of the digests of all keys in it, and `bytes` the sum of their sizes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Store {
    keys: Keys,
    digest: u64,
    bytes: u64,
    quota: Option<Quota>,
    pub(crate) gaps: Gaps,
    changes: Changes,
    /// Grows with each change by the memory that it leaves to older copies. It is no part of the replicated state.
    churn: u64,
}

impl Store {
    /// Sets a key and returns `done`, unless the quota forbids that.
    fn set(&mut self, index: Index, key: String, value: String, done: Response) -> Response {
        if let Some(quota) = self.quota_exceeded_by(&key, &value) {
            return Response::Full(quota);
        }
        self.insert(index, key, value);
        done
    }

    fn insert(&mut self, index: Index, key: String, value: String) {
        self.changes.push(Change { index: index.0, key: key.clone(), value: Some(value.clone()) });
        self.gaps.note_change(index.0);
        let (new_bytes, before) = ((key.len() + value.len()) as u64 + OVERHEAD_BYTES, self.bytes);
        self.put(key, Held { value, version: index.0 });
        self.churn += PATH_BYTES + before + new_bytes - self.bytes;
    }

    /// Sets a key without telling watchers, as for a key of a backup.
    pub(crate) fn put(&mut self, key: String, held: Held) {
        self.digest = self.digest.wrapping_add(digest_of(&key, &held));
        self.bytes += bytes_of(&key, &held);
        let Some(before) = self.keys.get_mut(&key) else { return self.keys.insert_mut(key, held) };
        self.digest = self.digest.wrapping_sub(digest_of(&key, before));
        self.bytes -= bytes_of(&key, before);
        *before = held;
    }

    fn of_keys(keys: Keys) -> Store {
        let digest = keys.iter().map(|(key, held)| digest_of(key, held)).fold(0, u64::wrapping_add);
        let bytes = keys.iter().map(|(key, held)| bytes_of(key, held)).sum();
        Store { keys, digest, bytes, ..Store::default() }
    }

    /// A copy without the changes for watchers.
    pub(crate) fn copy(&self) -> Store {
        Store { keys: self.keys.clone(), gaps: self.gaps.clone(), changes: Changes::default(), ..*self }
    }

    /// About how much memory these copies need in addition to the newest of them.
    pub(crate) fn retained_by<'a>(copies: impl Iterator<Item = &'a Store>) -> u64 {
        let mut copies: Vec<&Store> = copies.collect();
        copies.sort_by_key(|copy| copy.churn);
        copies.windows(2).map(|pair| pair[0].usage().used_bytes.min(pair[1].churn - pair[0].churn)).sum()
    }

    /// The highest version of a key.
    pub(crate) fn newest(&self) -> u64 {
        self.keys.iter().map(|(_, held)| held.version).max().unwrap_or(0)
    }

    /// What a key holds.
    pub(crate) fn get(&self, key: &str) -> Option<&Held> {
        self.keys.get(key)
    }

    /// The number of keys.
    pub(crate) fn len(&self) -> usize {
        self.keys.size()
    }

    /// The keys after this one, in order.
    pub(crate) fn after(&self, key: Option<&str>) -> impl Iterator<Item = (&String, &Held)> {
        let from = key.map_or(Bound::Unbounded, Bound::Excluded);
        self.keys.range::<str, _>((from, Bound::Unbounded))
    }

    /// The first keys with a prefix after a key, and whether there are more.
    pub(crate) fn list(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> (Vec<(&String, &Held)>, bool) {
        // The prefix itself may be a key.
        let from = after.filter(|after| *after >= prefix).map_or(Bound::Included(prefix), Bound::Excluded);
        let mut pairs = Vec::new();
        let mut bytes = 0;
        for (key, held) in self.keys.range::<str, _>((from, Bound::Unbounded)) {
            if !key.starts_with(prefix) {
                break;
            }
            if pairs.len() == limit || bytes > LIST_BYTES_MAX {
                return (pairs, true);
            }
            bytes += key.len() + held.value.len();
            pairs.push((key, held));
        }
        (pairs, false)
    }

    fn set_if(&mut self, index: Index, key: String, value: String, condition: &Condition) -> Response {
        if !self.holds(&key, condition) {
            return Response::Mismatch(self.keys.get(&key).cloned());
        }
        self.set(index, key, value, Response::Set { version: index.0 })
    }

    fn delete_if(&mut self, index: Index, key: &str, condition: &Condition) -> Response {
        if !self.holds(key, condition) {
            return Response::Mismatch(self.keys.get(key).cloned());
        }
        let Some(before) = self.keys.get(key).cloned() else { return Response::NotFound };
        self.keys.remove_mut(key);
        self.digest = self.digest.wrapping_sub(digest_of(key, &before));
        self.bytes -= bytes_of(key, &before);
        self.churn += PATH_BYTES + bytes_of(key, &before);
        self.changes.push(Change { index: index.0, key: String::from(key), value: None });
        self.gaps.note_change(index.0);
        Response::Deleted { version: index.0 }
    }

    fn compare_and_set(
        &mut self,
        index: Index,
        key: String,
        expected: Option<&str>,
        new: String,
    ) -> Response {
        let held = self.keys.get(&key);
        if held.map(|held| held.value.as_str()) != expected {
            return Response::Mismatch(held.cloned());
        }
        self.set(index, key, new, Response::Set { version: index.0 })
    }

    fn increment(&mut self, index: Index, key: String, by: i64) -> Response {
        let (before, version) = match self.keys.get(&key) {
            None => (0, 0),
            Some(held) => match held.value.parse::<i64>() {
                Ok(number) => (number, held.version),
                Err(_) => return Response::NotANumber { version: held.version },
            },
        };
        let Some(value) = before.checked_add(by) else {
            return Response::Overflow { value: before, version };
        };
        self.set(index, key, value.to_string(), Response::Number { value, version: index.0 })
    }

    fn holds(&self, key: &str, condition: &Condition) -> bool {
        let held = || self.keys.get(key);
        match condition {
            Condition::Always => true,
            Condition::Version(version) => held().is_some_and(|held| held.version == *version),
            Condition::Present => held().is_some(),
            Condition::Absent => held().is_none(),
        }
    }
}

impl StateMachine for Store {
    type Command = Command;
    type Response = Response;
    type Query = Query;
    type Answer = Answer;
    type Image = Store;
    /// A trial restore of a large store would need memory for another copy, and the types of the keys are the same at any size.
    const READ_BACK_BYTES_MAX: u64 = 64 << 10;
    // Keys, values and pages are limited, an image shares the keys, and the digest is kept up to date.
    const IS_QUICK: bool = true;
    const TRANSLATE_EARLY: Option<raft_core::journal::Translate> = Some(early::mark_deletion);

    fn apply(&mut self, index: Index, command: Command) -> Response {
        match command {
            Command::Set { key, value, condition } => self.set_if(index, key, value, &condition),
            Command::Delete { key, condition } => self.delete_if(index, &key, &condition),
            Command::CompareAndSet { key, expected, new } => {
                self.compare_and_set(index, key, expected.as_deref(), new)
            }
            Command::Increment { key, by } => self.increment(index, key, by),
            Command::SetQuota(quota) => {
                self.quota = Some(quota);
                Response::QuotaSet
            }
            Command::EarlyDelete { key, condition } => {
                let had = self.keys.get(&key).map(|held| held.version);
                match (self.delete_if(index, &key, &condition), had) {
                    (Response::Deleted { .. }, Some(version)) => Response::Deleted { version },
                    (response, _) => response,
                }
            }
        }
    }

    fn query(&self, query: Query) -> Answer {
        match query {
            Query::Get { key } => match self.keys.get(&key) {
                Some(held) if held.value.len() > FREE_BYTES_MAX => Answer::Long(held.value.len()),
                held => Answer::Held(held.cloned()),
            },
            Query::Summary => {
                let keys = self.keys.size() as u64;
                Answer::Summary { keys, bytes: self.bytes - keys * OVERHEAD_BYTES, digest: self.digest }
            }
            Query::Usage => Answer::Usage(self.usage()),
            Query::Lost { version } => Answer::Lost(self.gaps.kept_before(version)),
            Query::Copy => Answer::Copy(self.copy()),
            Query::Changes { prefix, after } => Answer::Changes(self.changes.since(after, &prefix)),
        }
    }

    fn freeze(&self) -> Self::Image {
        self.copy()
    }

    fn write(image: &Self::Image, out: &mut dyn Sink) {
        let mut keys = quota::with_quota(&image.keys, image.quota);
        image.gaps.add_to(&mut keys);
        write_value(&keys, out);
    }

    /// A snapshot would make damage in memory permanent, and pass it on to other nodes.
    fn try_write(image: &Self::Image, out: &mut dyn Sink) -> Result<(), StoreError> {
        Store::write(image, out);
        scrub::verify(&image.keys, image.digest).map_err(StoreError::new)
    }

    fn restore(input: &mut dyn Source) -> Result<Store, SourceError> {
        let mut keys = read_value(input)?;
        let (quota, gaps) = (quota::take_quota(&mut keys), Gaps::take_from(&mut keys));
        let store = Store::of_keys(keys);
        Ok(Store {
            quota,
            gaps: gaps.unwrap_or_else(|| Gaps::of_backup(Vec::new(), store.newest())),
            ..store
        })
    }

    fn digest(&self) -> Option<u64> {
        Some(self.digest)
    }

    /// A node is not ready without a quota, so a full disk must not hold that command back either.
    fn frees_room(command: &Command) -> bool {
        matches!(command, Command::Delete { .. } | Command::SetQuota(_))
    }

    fn snapshot_bytes(&self) -> Option<u64> {
        Some(self.bytes)
    }
}

/// The bytes of one key in a snapshot, at most.
fn bytes_of(key: &str, held: &Held) -> u64 {
    (key.len() + held.value.len()) as u64 + OVERHEAD_BYTES
}

/// The digest of one key. The sum of these digests does not depend on the order of the commands.
pub(crate) fn digest_of(key: &str, held: &Held) -> u64 {
    let mut digest = Xxh3Default::new();
    // The length comes first, so that no two different pairs have the same bytes.
    digest.update(&(key.len() as u64).to_le_bytes());
    digest.update(key.as_bytes());
    digest.update(&held.version.to_le_bytes());
    digest.update(held.value.as_bytes());
    digest.digest()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(key: &str, value: &str) -> Command {
        Command::Set { key: key.into(), value: value.into(), condition: Condition::Always }
    }

    fn held(store: &Store, key: &str) -> Option<(String, u64)> {
        store.keys.get(key).map(|held| (held.value.clone(), held.version))
    }

    #[test]
    fn a_version_is_never_used_twice_even_after_a_deletion() {
        let mut store = Store::default();
        assert_eq!(store.apply(Index(3), set("k", "a")), Response::Set { version: 3 });
        let delete = Command::Delete { key: "k".into(), condition: Condition::Version(3) };
        assert_eq!(store.apply(Index(4), delete.clone()), Response::Deleted { version: 4 });
        assert_eq!(store.apply(Index(5), set("k", "a")), Response::Set { version: 5 });
        let seen = Held { value: "a".into(), version: 5 };
        assert_eq!(store.apply(Index(6), delete), Response::Mismatch(Some(seen)));
    }

    #[test]
    fn conditions_guard_and_change_nothing_when_they_fail() {
        let mut store = Store::default();
        let put = |condition| Command::Set { key: "k".into(), value: "v".into(), condition };
        assert_eq!(store.apply(Index(1), put(Condition::Present)), Response::Mismatch(None));
        assert_eq!(store.apply(Index(2), put(Condition::Version(0))), Response::Mismatch(None));
        assert_eq!(held(&store, "k"), None);
        assert_eq!(store.apply(Index(3), put(Condition::Absent)), Response::Set { version: 3 });
        let before = store.clone();
        assert!(matches!(store.apply(Index(4), put(Condition::Absent)), Response::Mismatch(Some(_))));
        assert_eq!(store, before);
    }

    #[test]
    fn compare_and_set_tells_absent_from_empty() {
        let mut store = Store::default();
        let swap = |expected: Option<&str>, new: &str| Command::CompareAndSet {
            key: "k".into(),
            expected: expected.map(String::from),
            new: new.into(),
        };
        assert_eq!(store.apply(Index(1), swap(Some(""), "x")), Response::Mismatch(None));
        assert_eq!(store.apply(Index(2), swap(None, "")), Response::Set { version: 2 });
        assert!(matches!(store.apply(Index(3), swap(None, "x")), Response::Mismatch(Some(_))));
        assert_eq!(store.apply(Index(4), swap(Some(""), "x")), Response::Set { version: 4 });
    }

    #[test]
    fn numbers_add_up_and_never_wrap() {
        let mut store = Store::default();
        let add = |by| Command::Increment { key: "n".into(), by };
        assert_eq!(store.apply(Index(1), add(i64::MAX)), Response::Number { value: i64::MAX, version: 1 });
        assert_eq!(store.apply(Index(2), add(1)), Response::Overflow { value: i64::MAX, version: 1 });
        assert_eq!(store.apply(Index(3), add(-2)), Response::Number { value: i64::MAX - 2, version: 3 });
        store.apply(Index(4), set("n", "ten"));
        assert_eq!(store.apply(Index(5), add(1)), Response::NotANumber { version: 4 });
        assert_eq!(held(&store, "n"), Some(("ten".into(), 4)));
    }

    #[test]
    fn keys_are_listed_in_order_and_in_pieces() {
        let mut store = Store::default();
        for (index, key) in (1..).zip(["b", "a/2", "a/1", "a/3", "a"]) {
            store.apply(Index(index), set(key, "v"));
        }
        let list = |prefix: &str, after: Option<&str>, limit| {
            let (pairs, has_more) = store.list(prefix, after, limit);
            (pairs.into_iter().map(|(key, _)| key.clone()).collect::<Vec<_>>(), has_more)
        };
        assert_eq!(list("a/", None, 2), (vec!["a/1".into(), "a/2".into()], true));
        assert_eq!(list("a/", Some("a/2"), 2), (vec!["a/3".into()], false));
        assert_eq!(list("a", None, 9).0.len(), 4);
        assert_eq!(list("", Some("a/3"), 9), (vec!["b".into()], false));
        assert_eq!(list("c", None, 9), (vec![], false));
    }

    #[test]
    fn the_digest_is_of_the_state_and_not_of_the_way_there() {
        let (mut a, mut b) = (Store::default(), Store::default());
        a.apply(Index(1), set("x", "1"));
        a.apply(Index(2), set("y", "2"));
        b.apply(Index(1), set("z", "gone"));
        b.apply(Index(2), set("y", "2"));
        b.apply(Index(3), Command::Delete { key: "z".into(), condition: Condition::Always });
        b.apply(Index(1), set("x", "1"));
        assert_eq!(a.digest(), b.digest());
        b.apply(Index(4), set("x", "1"));
        assert_ne!(a.digest(), b.digest(), "the version counts");
        let sum = b.keys.iter().fold(0u64, |sum, (key, held)| sum.wrapping_add(digest_of(key, held)));
        assert_eq!(b.digest(), Some(sum));
    }
}
