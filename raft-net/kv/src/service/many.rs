//! Many keys at once: lists, and copies of the store.

use raft_core::LogId;

use super::failures::odd;
use super::{Consistency, Service};
use crate::backup::Head;
use crate::failure::Failure;
use crate::store::{Answer, Held, Query, Store};

impl Service {
    /// Keys in order, whether there are more, and an index from which to watch their changes.
    pub(crate) async fn list(
        &self,
        prefix: String,
        after: Option<String>,
        limit: usize,
        consistency: Consistency,
    ) -> Result<(Vec<(String, Held)>, bool, u64), Failure> {
        // Whoever watches from here on misses nothing.
        let index = self.node.fresh_status().await.raft.applied.0;
        let answer = self.query(Query::List { prefix, after, limit }, consistency).await?;
        if let Answer::List(pairs, has_more) = answer { Ok((pairs, has_more, index)) } else { Err(odd()) }
    }

    /// The whole store, and the last entry of which it is certain that it is in it.
    pub(crate) async fn copy(&self, consistency: Consistency) -> Result<(Head, Store), Failure> {
        let status = self.node.fresh_status().await;
        let Answer::Copy(store) = self.query(Query::Copy, consistency).await? else { return Err(odd()) };
        let last = LogId { term: status.raft.term, index: status.raft.applied };
        Ok((Head::new(format!("{:016x}", status.cluster.0), last), store))
    }
}
