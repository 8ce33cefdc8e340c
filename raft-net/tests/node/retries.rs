//! A retry gets its stored response, and another command with the same request number gets an error.

use std::assert_matches;
use std::collections::{HashMap, HashSet};
use std::fmt::Debug;
use std::marker::PhantomData;
use std::time::Duration;

use raft_net::{
    Format, Node, NodeId, Plain, PlainMachine, ProposeError, SessionRequest, StateMachine, Versioned,
};
use raft_net_support::nodes::Cluster;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::comparisons::Listed;

const PATIENCE: Duration = Duration::from_secs(60);

trait Command: Clone + Debug + Serialize + DeserializeOwned + Send + 'static {
    const FORMAT: Format<Self> = Format::FIRST;
}

/// Counts its commands, and responds with the count.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(bound = "")]
struct Count<C>(u64, PhantomData<C>);

impl<C: Command> PlainMachine for Count<C> {
    type Command = C;
    type Response = u64;
    type Query = ();
    type Answer = u64;
    const COMMANDS: Format<C> = C::FORMAT;

    fn apply(&mut self, _: C) -> u64 {
        self.0 += 1;
        self.0
    }

    fn query(&self, (): ()) -> u64 {
        self.0
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Pay {
    amount: u32,
}

impl Command for Pay {}

/// `Pay` with another name and a wider integer.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Transfer {
    cents: u64,
}

impl Command for Transfer {}

/// The second version of `Pay`.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct PayWithFee<const DOWNGRADES: bool>(u32, u32);

impl<const DOWNGRADES: bool> Command for PayWithFee<DOWNGRADES> {
    const FORMAT: Format<Self> = Format::VERSIONED;
}

impl<const DOWNGRADES: bool> Versioned for PayWithFee<DOWNGRADES> {
    type Previous = Pay;
    const PREVIOUS: Format<Pay> = Format::FIRST;

    fn upgrade(Pay { amount }: Pay) -> Self {
        PayWithFee(amount, 0)
    }

    fn downgrade(&self) -> Option<Pay> {
        DOWNGRADES.then_some(Pay { amount: self.0 })
    }
}

type Tags = (HashMap<u64, u64>, HashSet<u64>, Vec<u64>);

impl Command for Tags {}

impl Command for Listed {}

async fn start<S>(cluster: &Cluster, id: u64, state: S) -> Node<S>
where
    S: StateMachine<Command: Send, Response: Send, Query: Send, Answer: Send> + Send + 'static,
{
    let mut config = cluster.config(NodeId(id));
    config.replica.digest_every = 1;
    Node::start(config, state).await.unwrap()
}

async fn counter<C: Command>(cluster: &Cluster, id: u64) -> Node<Plain<Count<C>>> {
    start(cluster, id, Plain(Count(0, PhantomData))).await
}

/// Repeats an attempt while there is no leader.
async fn decided<T>(attempt: impl AsyncFn() -> Result<T, ProposeError>) -> Result<T, ProposeError> {
    let attempts = async {
        loop {
            match attempt().await {
                Err(ProposeError::NotLeader(_) | ProposeError::Lost | ProposeError::UnknownOutcome) => {}
                Err(ProposeError::Refused(refused)) if refused.may_pass() => {}
                result => return result,
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(PATIENCE, attempts).await.unwrap()
}

async fn send<C: Command>(
    node: &Node<Plain<Count<C>>>,
    request: SessionRequest,
    command: C,
) -> Result<u64, ProposeError> {
    decided(async || node.propose_in(request, command.clone()).await).await
}

async fn first_request<S>(node: &Node<S>) -> SessionRequest
where
    S: StateMachine<Command: Send, Response: Send, Query: Send, Answer: Send> + Send + 'static,
{
    SessionRequest {
        session: decided(async || node.open_session().await).await.unwrap(),
        sequence: 1,
        unanswered: 1,
    }
}

#[tokio::test]
async fn the_order_of_a_list_counts_but_not_that_of_a_hash_table_also_after_a_snapshot() {
    let tags = |list: [u64; 2]| ((0..50).map(|key| (key, key)).collect(), (0..50).collect(), list.to_vec());
    let cluster = Cluster::initialised(1);
    let node = counter::<Tags>(&cluster, 1).await;
    let request = first_request(&node).await;
    assert_eq!(send(&node, request, tags([1, 2])).await, Ok(1));
    assert_eq!(send(&node, request, tags([2, 1])).await, Err(ProposeError::Reused));
    node.take_snapshot().await.unwrap();
    node.watch_status().wait_for(|status| status.disk.snapshots > 0).await.unwrap();
    node.shutdown().await;

    let node = counter::<Tags>(&cluster, 1).await;
    assert_eq!(send(&node, request, tags([2, 1])).await, Err(ProposeError::Reused));
    assert_eq!(send(&node, request, tags([1, 2])).await, Ok(1));
    assert_eq!(node.client().query(()).await, Ok(1));
    node.shutdown().await;
}

#[tokio::test]
async fn a_retry_is_recognised_if_a_hash_table_is_written_as_a_list() {
    let cluster = Cluster::initialised(1);
    let node = counter::<Listed>(&cluster, 1).await;
    let request = first_request(&node).await;
    for _ in 0..3 {
        assert_eq!(send(&node, request, Listed((0..50).collect())).await, Ok(1));
    }
    node.shutdown().await;
}

#[tokio::test]
async fn two_versions_of_a_program_recognise_each_others_commands() {
    let cluster = Cluster::initialised(2);
    let (old, new) = (counter::<Pay>(&cluster, 1).await, counter::<PayWithFee<true>>(&cluster, 2).await);
    let request = first_request(&old).await;
    assert_eq!(send(&old, request, Pay { amount: 5 }).await, Ok(1));
    assert_eq!(send(&new, request, PayWithFee(5, 0)).await, Ok(1));
    assert_eq!(send(&new, request, PayWithFee(7, 0)).await, Err(ProposeError::Reused));

    let request = SessionRequest { sequence: 2, ..request };
    assert_eq!(send(&new, request, PayWithFee(5, 0)).await, Ok(2));
    assert_eq!(send(&old, request, Pay { amount: 5 }).await, Ok(2));
    assert_eq!(send(&old, request, Pay { amount: 7 }).await, Err(ProposeError::Reused));
    assert_eq!((old.client().query(()).await, new.client().query(()).await), (Ok(2), Ok(2)));
    tokio::join!(old.shutdown(), new.shutdown());
}

/// The first release pays 5, and the next one gets its directory.
async fn upgraded<C: Command>(cluster: &Cluster) -> (Node<Plain<Count<C>>>, SessionRequest) {
    let node = counter::<Pay>(cluster, 1).await;
    let request = first_request(&node).await;
    assert_eq!(send(&node, request, Pay { amount: 5 }).await, Ok(1));
    node.shutdown().await;
    (counter(cluster, 1).await, request)
}

#[tokio::test]
async fn a_retry_is_recognised_after_a_field_was_renamed_and_widened() {
    let cluster = Cluster::initialised(1);
    let (node, request) = upgraded(&cluster).await;
    assert_eq!(send(&node, request, Transfer { cents: 5 }).await, Ok(1));
    assert_eq!(send(&node, request, Transfer { cents: 7 }).await, Err(ProposeError::Reused));
    node.shutdown().await;
}

#[tokio::test]
async fn a_retry_is_recognised_by_a_version_that_cannot_downgrade_it() {
    let cluster = Cluster::initialised(1);
    let (node, request) = upgraded::<PayWithFee<false>>(&cluster).await;
    assert_eq!(send(&node, request, PayWithFee(5, 0)).await, Ok(1));
    node.shutdown().await;
}

#[tokio::test]
async fn commands_that_one_program_stores_in_different_versions_are_different() {
    let cluster = Cluster::initialised(1);
    let (node, request) = upgraded::<PayWithFee<true>>(&cluster).await;
    let request = SessionRequest { sequence: 2, ..request };
    assert_eq!(send(&node, request, PayWithFee(5, 0)).await, Ok(2));
    assert_eq!(send(&node, request, PayWithFee(5, 1)).await, Err(ProposeError::Reused));
    node.shutdown().await;
}

/// Responds with its command.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Echo(u64);

/// A response that can't be encoded if it is 1, and can't be decoded if it is 2.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(try_from = "u8")]
struct Fragile(u8);

impl Serialize for Fragile {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.0 == 1 { Err(serde::ser::Error::custom("it is 1")) } else { serializer.serialize_u8(self.0) }
    }
}

impl TryFrom<u8> for Fragile {
    type Error = &'static str;

    fn try_from(number: u8) -> Result<Fragile, &'static str> {
        if number == 2 { Err("it is 2") } else { Ok(Fragile(number)) }
    }
}

impl PlainMachine for Echo {
    type Command = u8;
    type Response = Fragile;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, number: u8) -> Fragile {
        self.0 += 1;
        Fragile(number)
    }

    fn query(&self, (): ()) -> u64 {
        self.0
    }
}

#[tokio::test]
async fn a_response_that_cannot_be_stored_fails_its_retry_and_stops_no_node() {
    let cluster = Cluster::initialised(1);
    let node = start(&cluster, 1, Plain(Echo(0))).await;
    let first = first_request(&node).await;
    let request = |number: u8| SessionRequest { sequence: number.into(), ..first };
    for number in 1..=3 {
        assert_eq!(node.propose_in(request(number), number).await, Ok(Fragile(number)));
    }
    for number in [1, 2] {
        let error = node.propose_in(request(number), number).await.unwrap_err();
        assert_matches!(&error, ProposeError::ResponseLost(why) if why.contains("Fragile"));
        assert!(error.to_string().contains("was applied"), "{error}");
    }
    node.shutdown().await;

    let node = start(&cluster, 1, Plain(Echo(0))).await;
    assert_eq!(node.client().query(()).await, Ok(3));
    assert_eq!(node.propose_in(request(3), 3).await, Ok(Fragile(3)));
    node.shutdown().await;
}
