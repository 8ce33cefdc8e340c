//! openraft's network: a request is a call of the other node, with the message as a value.

use std::cell::RefCell;
use std::rc::Rc;

use futures_util::{Stream, StreamExt};
use openraft::EmptyNode;
use openraft::alias::VoteOf;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendResult, VoteRequest,
    VoteResponse,
};

use super::machine::Snapshot;
use super::{Raft, Types};
use crate::tally::Tally;

type Answer<T> = Result<T, RPCError<Types>>;

/// All nodes, by their ids.
#[derive(Clone, Default)]
pub struct Network(Rc<RefCell<Vec<Raft>>>);

/// The way to one node.
pub struct Link(Raft);

impl Network {
    pub fn connect(&self, nodes: &[Raft]) {
        self.0.replace(nodes.to_vec());
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Link;

    async fn new_client(&mut self, to: u64, _: &EmptyNode) -> Link {
        Link(self.0.borrow()[to as usize].clone())
    }
}

impl RaftNetworkV2<Types> for Link {
    type SnapshotData = Tally;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Answer<AppendEntriesResponse<Types>> {
        self.0.append_entries(request).await.map_err(stopped)
    }

    /// Pipelined: the next append does not wait for the answer to the last one.
    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        _: RPCOption,
    ) -> BoxFuture<'s, Answer<BoxStream<'s, Answer<StreamAppendResult<Types>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + Unpin + 'static,
    {
        let answers: BoxStream<'s, _> =
            Box::pin(self.0.stream_append(requests).map(|answer| answer.map_err(stopped)));
        Box::pin(async { Ok(answers) })
    }

    async fn vote(&mut self, request: VoteRequest<Types>, _: RPCOption) -> Answer<VoteResponse<Types>> {
        self.0.vote(request).await.map_err(stopped)
    }

    async fn full_snapshot(
        &mut self,
        _: VoteOf<Types>,
        _: Snapshot,
        _: impl Future<Output = ReplicationClosed> + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        panic!("nobody is that far behind")
    }
}

/// At the end of a run, the nodes stop one after the other.
fn stopped(error: impl std::error::Error + 'static) -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::new(&error))
}
