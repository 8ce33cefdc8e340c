//! A program whose types would misread a cluster's data, its backups or its stores is refused.

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::marker::PhantomData;

use raft_net::raft_redb::redb::{ReadTransaction, WriteTransaction};
use raft_net::raft_redb::{OnDisk, Redb, RedbMachine, StateTable, StoreError};
use raft_net::snapshot::{Sink, Source, SourceError, read_value, write_value};
use raft_net::{
    ClientError, Consistency, Index, Node, NodeId, Now, Plain, PlainMachine, Refused, StateMachine, directory,
};
use raft_net_support::nodes::Cluster;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const ONE: NodeId = NodeId(1);

trait Number: Clone + Default + Into<i64> + Serialize + DeserializeOwned + Send + Sync + 'static {}
impl<T: Clone + Default + Into<i64> + Serialize + DeserializeOwned + Send + Sync + 'static> Number for T {}

/// The last command, of type `C`, as a value of type `T`.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Last<C, T> {
    value: T,
    commands: PhantomData<C>,
}

fn last<C: Number, T: Number>() -> Plain<Last<C, T>> {
    Plain(Last::default())
}

impl<C: Number, T: Number + TryFrom<i64>> PlainMachine for Last<C, T> {
    type Command = C;
    type Response = ();
    type Query = ();
    type Answer = i64;

    fn apply(&mut self, command: C) {
        self.value = T::try_from(command.into()).unwrap_or_default();
    }

    fn query(&self, (): ()) -> i64 {
        self.value.clone().into()
    }
}

#[tokio::test]
async fn a_member_with_other_types_changes_nothing_and_stops() {
    let cluster = Cluster::initialised(3);
    let one = Node::start(cluster.config(ONE), last::<u32, u32>()).await.unwrap();
    let two = Node::start(cluster.config(NodeId(2)), last::<u32, u32>()).await.unwrap();
    assert_eq!(one.client().query(()).await, Ok(0));

    // The log has no shapes yet, so the leader compares those that come with the forwarded command.
    let three = Node::start(cluster.config(NodeId(3)), last::<i32, u32>()).await.unwrap();
    let refusal = three.client().propose(35).await.unwrap_err();
    assert!(refusal.to_string().contains("cannot read this command"), "{refusal}");
    assert_eq!(one.client().query(()).await, Ok(0));

    one.client().propose(70).await.unwrap();
    let reason = three.stopped().await.to_string();
    assert!(reason.contains("its command type differs") && reason.contains("`Versioned`"), "{reason}");
    assert_eq!(two.client().query(()).await, Ok(70));
    tokio::join!(one.shutdown(), two.shutdown());
}

#[tokio::test]
async fn a_backup_is_restored_only_with_a_compatible_state_type() {
    let cluster = Cluster::initialised(1);
    let (node, backup) = (
        Node::start(cluster.config(ONE), last::<u32, u32>()).await.unwrap(),
        cluster.root.path().join("backup"),
    );
    node.client().propose(70).await.unwrap();
    node.back_up(&backup, Consistency::Linearizable).await.unwrap();
    node.shutdown().await;

    let mut config = cluster.config(ONE);
    config.directory = cluster.root.path().join("restored");
    let refusal = directory::restore(&config, last::<u32, i32>(), File::open(&backup).unwrap()).unwrap_err();
    assert!(refusal.to_string().contains("the field `value` of `Last` was an unsigned"), "{refusal}");

    // A backup has no commands, so their type is free.
    directory::restore(&config, last::<i32, u16>(), File::open(&backup).unwrap()).unwrap();
    let node = Node::start(config, last::<i32, u16>()).await.unwrap();
    assert_eq!(node.client().query(()).await, Ok(70));
    node.shutdown().await;
}

/// A state on disk that answers each command with a default `R`.
struct Answers<C, R>(PhantomData<(C, R)>);

impl<C: Number, R: Clone + Default + Serialize + DeserializeOwned + Send + Sync + 'static> RedbMachine
    for Answers<C, R>
{
    type Command = C;
    type Response = R;
    type Query = ();
    type Answer = ();
    const TABLES: &[&dyn StateTable] = &[];

    fn apply(&self, _: &WriteTransaction, _: Now, _: C) -> Result<R, StoreError> {
        Ok(R::default())
    }

    fn query(&self, _: &ReadTransaction, (): ()) -> Result<(), StoreError> {
        Ok(())
    }
}

#[tokio::test]
async fn a_store_is_opened_only_with_compatible_commands_and_responses() {
    async fn start<
        M: RedbMachine<Command: Send, Response: Send, Query: Send, Answer: Send> + Send + 'static,
    >(
        cluster: &Cluster,
        machine: M,
    ) -> Result<Node<OnDisk<Redb<M>>>, String> {
        let store = Redb::open(cluster.root.path().join("store"), machine).unwrap();
        Node::start(cluster.config(ONE), OnDisk(store)).await.map_err(|error| error.to_string())
    }
    let cluster = Cluster::initialised(1);
    let node = start(&cluster, Answers::<u32, u32>(PhantomData)).await.unwrap();
    node.client().query(()).await.unwrap();
    let session = node.open_session().await.unwrap();
    node.propose_in(raft_net::SessionRequest { session, sequence: 1, unanswered: 1 }, 7).await.unwrap();
    node.shutdown().await;

    let refusals = [
        ("its command type differs", start(&cluster, Answers::<i32, u32>(PhantomData)).await.err()),
        ("its response type differs", start(&cluster, Answers::<u32, i32>(PhantomData)).await.err()),
        (
            "serde_json::value::Value",
            start(&cluster, Answers::<u32, serde_json::Value>(PhantomData)).await.err(),
        ),
    ];
    for (words, refusal) in refusals {
        assert!(refusal.as_ref().is_some_and(|refusal| refusal.contains(words)), "{words}: {refusal:?}");
    }
    start(&cluster, Answers::<u16, u64>(PhantomData)).await.unwrap().shutdown().await;
}

trait Stored: Clone + Serialize + DeserializeOwned + Send + 'static {}
impl<T: Clone + Serialize + DeserializeOwned + Send + 'static> Stored for T {}

/// Keeps each command as a `T`.
#[derive(Clone, Serialize, Deserialize)]
struct Kept<C, T>(Vec<T>, PhantomData<C>);

fn kept<C, T>() -> Plain<Kept<C, T>> {
    Plain(Kept(Vec::new(), PhantomData))
}

impl<C: Stored, T: Stored + From<C>> PlainMachine for Kept<C, T> {
    type Command = C;
    type Response = ();
    type Query = ();
    type Answer = Vec<T>;

    fn apply(&mut self, command: C) {
        self.0.push(command.into());
    }

    fn query(&self, (): ()) -> Vec<T> {
        self.0.clone()
    }
}

/// The same as a `StateMachine`, with a version number of its own before the value, and a low limit for trials.
struct ByHand<T, const VERSION: u8>(Vec<T>);

impl<T: Stored + From<u32>, const VERSION: u8> StateMachine for ByHand<T, VERSION> {
    type Command = u32;
    type Response = ();
    type Query = ();
    type Answer = Vec<T>;
    type Image = Vec<T>;
    const READ_BACK_BYTES_MAX: u64 = 2;

    fn apply(&mut self, _: Index, command: u32) {
        self.0.push(command.into());
    }

    fn query(&self, (): ()) -> Vec<T> {
        self.0.clone()
    }

    fn freeze(&self) -> Vec<T> {
        self.0.clone()
    }

    fn write(image: &Vec<T>, out: &mut dyn Sink) {
        out.write(&[VERSION]);
        write_value(&image.as_slice(), out);
    }

    fn restore(input: &mut dyn Source) -> Result<Self, SourceError> {
        let mut version = [0];
        input.read(&mut version)?;
        if version == [VERSION] {
            return read_value(input).map(ByHand);
        }
        Ok(ByHand(read_value::<Vec<u32>>(input)?.into_iter().map(T::from).collect()))
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Sparse {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    owner: Option<u32>,
    list: u32,
    items: Vec<u32>,
}

impl From<u32> for Sparse {
    fn from(list: u32) -> Sparse {
        Sparse { owner: None, list, items: vec![2, 7, 9] }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Shifted {
    #[serde(skip)]
    #[expect(dead_code, reason = "it only shifts the other variants")]
    Local,
    Touch(u32),
    Delete(u32),
}

impl From<u32> for Shifted {
    fn from(key: u32) -> Shifted {
        Shifted::Touch(key)
    }
}

/// Its `Deserialize` rejects the value that `apply` makes.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(try_from = "u32")]
struct Positive(u32);

impl TryFrom<u32> for Positive {
    type Error = &'static str;

    fn try_from(number: u32) -> Result<Positive, &'static str> {
        if number > 0 { Ok(Positive(number)) } else { Err("zero") }
    }
}

#[derive(Clone, Serialize, Deserialize)]
struct Unvalidated(Positive);

impl From<u32> for Unvalidated {
    fn from(number: u32) -> Unvalidated {
        Unvalidated(Positive(number))
    }
}

/// It is read through a type that lists its fields in another order, which only matters to a format without names.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "RawTransfer")]
struct Transfer {
    payer: u32,
    payee: u32,
}

#[derive(Deserialize)]
struct RawTransfer {
    payee: u32,
    payer: u32,
}

impl From<RawTransfer> for Transfer {
    fn from(RawTransfer { payee, payer }: RawTransfer) -> Transfer {
        Transfer { payer, payee }
    }
}

impl From<u32> for Transfer {
    fn from(payer: u32) -> Transfer {
        Transfer { payer, payee: payer + 1 }
    }
}

/// The same mistake with variants.
#[derive(Clone, Serialize, Deserialize)]
#[serde(from = "RawSide")]
enum Side {
    Buy,
    Sell,
}

#[derive(Deserialize)]
enum RawSide {
    Sell,
    Buy,
}

impl From<RawSide> for Side {
    fn from(raw: RawSide) -> Side {
        if matches!(raw, RawSide::Buy) { Side::Buy } else { Side::Sell }
    }
}

impl From<u32> for Side {
    fn from(_: u32) -> Side {
        Side::Buy
    }
}

trait Machine: StateMachine<Command: Send, Response: Send, Query = (), Answer: Send> + Send + 'static {}
impl<S: StateMachine<Command: Send, Response: Send, Query = (), Answer: Send> + Send + 'static> Machine
    for S
{
}

/// Starts the only member, applies a command, takes a snapshot and stops. Returns the answer, or why the node has stopped.
async fn run<S: Machine>(cluster: &Cluster, state: S, command: S::Command) -> Result<S::Answer, String> {
    let node = Node::start(cluster.config(ONE), state).await.map_err(|error| error.to_string())?;
    let client = node.client();
    let is_well = client.propose(command).await.is_ok() && node.take_snapshot().await.is_ok();
    let answer =
        if is_well { Ok(client.query(()).await.unwrap()) } else { Err(node.stopped().await.to_string()) };
    node.shutdown().await;
    answer
}

#[track_caller]
fn assert_says<T>(result: Result<T, String>, words: &str) {
    let message = result.err().expect(words);
    assert!(message.contains(words), "{message}");
}

#[tokio::test]
async fn renamed_widened_and_appended_variants_work_in_both_directions() {
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    enum Order {
        Deposit(u32),
        Withdraw(u32),
    }
    #[derive(Clone, Serialize, Deserialize)]
    enum Appended {
        Credit(u64),
        Debit(u64),
        Bonus(u32),
    }
    let cluster = Cluster::initialised(1);
    run(&cluster, kept::<Order, Order>(), Order::Deposit(100)).await.unwrap();
    run(&cluster, kept::<Appended, Appended>(), Appended::Debit(30)).await.unwrap();
    let orders = run(&cluster, kept::<Order, Order>(), Order::Deposit(1)).await;
    assert_eq!(orders.unwrap(), [Order::Deposit(100), Order::Withdraw(30), Order::Deposit(1)]);
}

#[tokio::test]
async fn a_changed_state_type_is_refused_unless_the_program_has_versioned_it() {
    let cluster = Cluster::initialised(1);
    run(&cluster, ByHand::<u32, 1>(Vec::new()), 70).await.unwrap();
    assert_says(run(&cluster, ByHand::<i64, 1>(Vec::new()), 1).await, "its state type differs");
    run(&cluster, ByHand::<i64, 2>(Vec::new()), 2).await.unwrap();
    let numbers = run(&cluster, ByHand::<i64, 2>(Vec::new()), 3).await.unwrap();
    // The refused program may have logged its command, whose type is right.
    assert!(numbers == [70, 2, 3] || numbers == [70, 1, 2, 3], "{numbers:?}");
}

#[tokio::test]
async fn a_command_that_would_be_read_as_another_is_refused() {
    async fn assert_refused<C: Stored>(command: C, words: &str) {
        let cluster = Cluster::initialised(1);
        let node = Node::start(cluster.config(ONE), kept::<C, C>()).await.unwrap();
        let error = node.client().propose(command).await.unwrap_err();
        assert!(
            matches!(error, ClientError::Refused(Refused::Unreadable(_)))
                && error.to_string().contains(words),
            "{error}"
        );
        node.shutdown().await;
    }
    tokio::join!(
        assert_refused(Sparse::from(0), "the field `owner` of `Sparse` is left out"),
        assert_refused(Shifted::Touch(7), "`Shifted::Touch` is not read under the number"),
        assert_refused(Shifted::Delete(7), "`Shifted::Delete` is not read under the number"),
        assert_refused(Positive(0), "Positive"),
        assert_refused(Transfer::from(1), "the field `payer` of `Transfer`"),
    );
}

#[tokio::test]
async fn hash_tables_in_a_command_and_a_state_are_accepted() {
    type Tables = (HashMap<u32, String>, HashSet<u32>);
    let command: Tables = (0..100).map(|key| ((key, key.to_string()), key)).unzip();
    assert_eq!(
        run(&Cluster::initialised(1), kept::<Tables, Tables>(), command.clone()).await,
        Ok(vec![command])
    );
}

#[tokio::test]
async fn a_state_that_cannot_be_read_back_replaces_neither_the_log_nor_a_backup() {
    async fn assert_refused<S: Machine<Command = u32>>(state: S, words: &str) {
        let cluster = Cluster::initialised(1);
        let (node, backup) =
            (Node::start(cluster.config(ONE), state).await.unwrap(), cluster.root.path().join("backup"));
        assert!(node.client().propose(0).await.is_ok());
        assert_says(
            node.back_up(&backup, Consistency::Linearizable).await.map_err(|error| error.to_string()),
            words,
        );
        assert!(node.take_snapshot().await.is_err() && !backup.exists());
        assert_says::<()>(Err(node.stopped().await.to_string()), words);
        node.shutdown().await;
        assert_eq!(
            run(&cluster, kept::<u32, u32>(), 1).await,
            Ok(vec![0, 1]),
            "a corrected program has all data"
        );
    }
    tokio::join!(
        assert_refused(kept::<u32, Sparse>(), "the field `owner` of `Sparse`"),
        assert_refused(kept::<u32, Shifted>(), "`Shifted::Touch`"),
        assert_refused(kept::<u32, Unvalidated>(), "must accept all that"),
        assert_refused(ByHand::<Sparse, 1>(Vec::new()), "the field `owner` of `Sparse`"),
        assert_refused(ByHand::<Shifted, 1>(Vec::new()), "`Shifted::Touch`"),
        assert_refused(kept::<u32, Transfer>(), "the field `payer` of `Transfer`"),
        assert_refused(ByHand::<Transfer, 1>(Vec::new()), "the field `payer` of `Transfer`"),
        assert_refused(kept::<u32, Side>(), "it is read as another value"),
    );
}

#[tokio::test]
async fn a_type_that_needs_a_self_describing_format_is_refused_at_the_start() {
    #[derive(Clone, Serialize, Deserialize)]
    struct Document {
        body: serde_json::Value,
    }
    impl From<u32> for Document {
        fn from(number: u32) -> Document {
            Document { body: number.into() }
        }
    }
    let cluster = Cluster::initialised(1);
    let words = |role| {
        format!(
            "the {role} type cannot be read back from storage: the field `body` of `Document` uses `serde_json"
        )
    };
    assert_says(run(&cluster, kept::<Document, Document>(), 1.into()).await, &words("command"));
    assert_says(run(&cluster, kept::<u32, Document>(), 1).await, &words("state"));
    assert_says(run(&cluster, ByHand::<Document, 1>(Vec::new()), 1).await, &words("state"));
}

#[tokio::test]
async fn a_deserialize_that_panics_at_invalid_input_is_traced() {
    #[derive(Clone, Serialize, Deserialize)]
    #[serde(from = "String", into = "String")]
    struct Id(u32);
    impl From<String> for Id {
        fn from(text: String) -> Id {
            Id(text.parse().unwrap())
        }
    }
    impl From<Id> for String {
        fn from(id: Id) -> String {
            id.0.to_string()
        }
    }
    let cluster = Cluster::initialised(1);
    run(&cluster, kept::<(Id, u32), (Id, u32)>(), (Id(7), 70)).await.unwrap();
    assert_says(run(&cluster, kept::<(Id, i32), (Id, i32)>(), (Id(7), 1)).await, "was an unsigned");
}
