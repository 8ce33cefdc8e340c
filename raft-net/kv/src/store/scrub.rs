//! Finds values that have changed in memory. The digest that the nodes compare is a running sum, which does not show that by itself.

use std::time::{Duration, Instant};

use raft_core::replica;
use raft_net::{Node, StopReason};

use super::{Answer, Keys, Query, Store, digest_of};

/// The shortest pause between two passes over the store.
const PAUSE_MIN: Duration = Duration::from_secs(2);
/// The pause is also this many times as long as a pass, so scrubbing takes at most 1 % of a core.
const PAUSE_FACTOR: u32 = 100;

/// Checks the keys and values against their running digest.
pub(super) fn verify(keys: &Keys, digest: u64) -> Result<(), &'static str> {
    if keys.iter().map(|(key, held)| digest_of(key, held)).fold(0, u64::wrapping_add) == digest {
        return Ok(());
    }
    Err(
        "a key or a value has changed in memory; test this machine's RAM, and note that a restart reloads the store from the disk",
    )
}

/// Scrubs the store until it finds damage. Returns the reason to stop with.
pub(crate) async fn until_damaged(node: &Node<Store>) -> StopReason {
    let mut pause = PAUSE_MIN;
    loop {
        tokio::time::sleep(pause).await;
        let Ok((Answer::Copy(store), _)) = node.inspect(Query::Copy).await else { continue };
        let began = Instant::now();
        if let Ok(Err(what)) = tokio::task::spawn_blocking(move || verify(&store.keys, store.digest)).await {
            return StopReason::Replica(replica::StopReason::Snapshot { what: what.into() });
        }
        pause = PAUSE_MIN.max(began.elapsed() * PAUSE_FACTOR);
    }
}

#[cfg(test)]
mod tests {
    use raft_core::Index;
    use raft_core::replica::StateMachine;
    use raft_core::snapshot::Sink;

    use super::*;

    struct Nowhere;

    impl Sink for Nowhere {
        fn write(&mut self, _: &[u8]) {}
    }

    #[test]
    fn no_snapshot_is_written_of_a_value_that_has_changed_in_memory() {
        let mut store = Store::default();
        store.set(Index(1), "balance".into(), "1000".into(), crate::store::Response::Set { version: 1 });
        assert_eq!(Store::try_write(&store.freeze(), &mut Nowhere), Ok(()));
        store.keys.get_mut("balance").unwrap().value = "9000".into();
        assert!(Store::try_write(&store.freeze(), &mut Nowhere).is_err());
    }
}
