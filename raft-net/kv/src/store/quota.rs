//! The limit on the size of the store.
//!
//! The quota is part of the replicated state, and only a command changes it. All members therefore refuse the same writes, whatever
//! their own settings are. A store without a quota refuses nothing, so a log from before the first such command replays unchanged.

use serde::{Deserialize, Serialize};

use super::{Held, Keys, OVERHEAD_BYTES, Store};

/// The memory that a key takes beside its text and its value: the nodes of the tree, and the allocator's overhead. It decides which
/// commands are refused, so a different number would change the meaning of existing logs.
const KEY_OVERHEAD_BYTES: u64 = 200;
/// A snapshot has the quota under this key, which no client can use.
const SNAPSHOT_KEY: &str = "";

/// The most that the store may hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Quota {
    /// The limit on [`Usage::used_bytes`].
    pub(crate) bytes: u64,
    /// The member that allows the least.
    pub(crate) node: u64,
}

/// How full a store is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Usage {
    /// The bytes of all keys and values, and the overhead of each key.
    pub(crate) used_bytes: u64,
    /// None until the first leader has set one.
    pub(crate) quota: Option<Quota>,
}

impl Store {
    pub(super) fn usage(&self) -> Usage {
        let used_bytes = self.bytes + self.keys.size() as u64 * (KEY_OVERHEAD_BYTES - OVERHEAD_BYTES);
        Usage { used_bytes, quota: self.quota }
    }

    /// The quota, if this write would exceed it. A write that does not grow the store is accepted even above the quota.
    pub(super) fn quota_exceeded_by(&self, key: &str, value: &str) -> Option<Quota> {
        let (quota, used_bytes) = (self.quota?, self.usage().used_bytes);
        let new_key_bytes = (key.len() + value.len()) as u64 + KEY_OVERHEAD_BYTES;
        // Most writes fit even as a new key, and so need no lookup.
        if used_bytes + new_key_bytes <= quota.bytes {
            return None;
        }
        let growth = |held: &Held| value.len().saturating_sub(held.value.len()) as u64;
        let growth = self.keys.get(key).map_or(new_key_bytes, growth);
        (growth > 0 && used_bytes + growth > quota.bytes).then_some(quota)
    }
}

/// The keys as a snapshot has them.
pub(super) fn with_quota(keys: &Keys, quota: Option<Quota>) -> Keys {
    let Some(Quota { bytes, node }) = quota else { return keys.clone() };
    keys.insert(String::from(SNAPSHOT_KEY), Held { value: node.to_string(), version: bytes })
}

/// The reverse of [`with_quota`].
pub(super) fn take_quota(keys: &mut Keys) -> Option<Quota> {
    let held = keys.get(SNAPSHOT_KEY)?;
    let quota = Quota { bytes: held.version, node: held.value.parse().ok()? };
    keys.remove_mut(SNAPSHOT_KEY);
    Some(quota)
}

#[cfg(test)]
mod tests {
    use raft_core::Index;
    use raft_core::replica::StateMachine;

    use super::*;
    use crate::store::{Command, Condition, Response};

    fn set(key: &str, value: &str) -> Command {
        Command::Set { key: key.into(), value: value.into(), condition: Condition::Always }
    }

    /// A store with the keys `a` and `n`, which take 406 bytes.
    fn store_with(bytes: u64) -> (Store, Response) {
        let (mut store, quota) = (Store::default(), Quota { bytes, node: 2 });
        store.apply(Index(1), set("a", "abc"));
        store.apply(Index(2), set("n", "9"));
        assert_eq!(store.apply(Index(3), Command::SetQuota(quota)), Response::QuotaSet);
        assert_eq!(store.usage(), Usage { used_bytes: 406, quota: Some(quota) });
        (store, Response::Full(quota))
    }

    #[test]
    fn a_store_at_or_above_its_quota_refuses_each_command_that_grows_it_and_no_other() {
        for bytes in [406, 1] {
            let (mut store, full) = store_with(bytes);
            let before = store.clone();
            let swap =
                Command::CompareAndSet { key: "a".into(), expected: Some("abc".into()), new: "abcd".into() };
            let add = |key: &str, by| Command::Increment { key: key.into(), by };
            for command in [set("b", ""), set("a", "abcd"), swap, add("n", 1), add("new", 1)] {
                assert_eq!(store.apply(Index(4), command), full);
                assert_eq!(store, before);
            }
            assert_eq!(store.apply(Index(5), set("a", "xyz")), Response::Set { version: 5 });
            assert_eq!(store.apply(Index(6), add("n", -1)), Response::Number { value: 8, version: 6 });
            let delete = Command::Delete { key: "a".into(), condition: Condition::Always };
            assert_eq!(store.apply(Index(7), delete), Response::Deleted { version: 7 });
        }
    }

    #[test]
    fn a_value_may_grow_into_the_last_byte() {
        let (mut store, full) = store_with(407);
        assert_eq!(store.apply(Index(4), set("a", "abcde")), full);
        assert_eq!(store.apply(Index(5), set("a", "abcd")), Response::Set { version: 5 });
    }
}
