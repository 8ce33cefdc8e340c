//! openraft's network: a request is a call of the other node.

use std::cell::RefCell;
use std::rc::Rc;

use futures_util::{Stream, StreamExt};
use openraft::EmptyNode;
use openraft::alias::VoteOf;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse};
use raft_compare::frame;
use raft_compare::tally::Tally;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::machine::Snapshot;
use super::{Raft, Types};

type Answer<T> = Result<T, RPCError<Types>>;

#[derive(Clone)]
pub struct Network {
    /// By their ids.
    nodes: Rc<RefCell<Vec<Raft>>>,
    wire: Wire,
}

/// The way to one node.
pub struct Link(Raft, Wire);

/// It has the last message, if messages are encoded.
#[derive(Clone)]
struct Wire(Option<Rc<RefCell<Vec<u8>>>>);

impl Wire {
    fn carry<T: Serialize + DeserializeOwned>(&self, message: T) -> T {
        let Some(bytes) = &self.0 else { return message };
        frame::write(&message, &mut bytes.borrow_mut());
        postcard::from_bytes(frame::check(&bytes.borrow())).expect("it was encoded here")
    }
}

impl Network {
    pub fn new(is_encoded: bool) -> Network {
        Network { nodes: Rc::default(), wire: Wire(is_encoded.then(Rc::default)) }
    }

    pub fn connect(&self, nodes: &[Raft]) {
        self.nodes.replace(nodes.to_vec());
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Link;

    async fn new_client(&mut self, to: u64, _: &EmptyNode) -> Link {
        Link(self.nodes.borrow()[to as usize].clone(), self.wire.clone())
    }
}

impl RaftNetworkV2<Types> for Link {
    type SnapshotData = Tally;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Answer<AppendResult<Types>> {
        let answer = self.0.append_entries(self.1.carry(request)).await.map_err(stopped)?;
        Ok(answer.map(|matched| self.1.carry(matched)))
    }

    /// Pipelined: the next append does not wait for the answer to the last one.
    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        _: RPCOption,
    ) -> BoxFuture<'s, Answer<BoxStream<'s, Answer<AppendResult<Types>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + Unpin + 'static,
    {
        let wire = self.1.clone();
        let answers = self.0.stream_append(requests.map(move |request| wire.carry(request)));
        let answers: BoxStream<'s, _> =
            Box::pin(answers.map(|answer| Ok(answer.map_err(stopped)?.map(|matched| self.1.carry(matched)))));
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
