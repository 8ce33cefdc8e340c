//! Every kind of state machine is compared with default settings, and equal states never cause a stop.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use raft_core::replica::StopReason as Reason;
use raft_net::raft_redb::redb::{ReadTransaction, TableDefinition, WriteTransaction};
use raft_net::raft_redb::{OnDisk, Redb, RedbMachine, StateTable, StoreError};
use raft_net::snapshot::{Sink, Source, SourceError, read_value, write_value};
use raft_net::store::{DiskMachine, Mark, Stored};
use raft_net::{
    Consistency, Index, Node, NodeId, Now, Plain, PlainMachine, StateMachine, StopReason, directory,
};
use raft_net_support::nodes::{Cluster, free_addresses};
use raft_net_support::waiting::until;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

const PATIENCE: Duration = Duration::from_secs(60);

trait Machine: StateMachine<Command = u64, Response: Send, Query = (), Answer = u64> + Send + 'static {}
impl<S: StateMachine<Command = u64, Response: Send, Query = (), Answer = u64> + Send + 'static> Machine
    for S
{
}

/// A set of numbers. A query returns their sum.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Numbers {
    set: HashSet<u64>,
    squares: HashMap<u64, u64>,
    /// It is added to each number at this member alone, as by an `apply` that is not deterministic.
    #[serde(skip)]
    slip: u64,
}

fn slipping(slip: u64) -> Numbers {
    Numbers { slip, ..Numbers::default() }
}

fn holding(number: u64) -> Numbers {
    Numbers { set: HashSet::from([number]), ..Numbers::default() }
}

impl PlainMachine for Numbers {
    type Command = u64;
    type Response = HashMap<u64, u64>;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, number: u64) -> HashMap<u64, u64> {
        self.set.insert(number + self.slip);
        self.squares.insert(number, number * number);
        self.squares.clone()
    }

    fn query(&self, (): ()) -> u64 {
        self.set.iter().sum()
    }
}

/// A set that is serialized as a vector in the order of its hash table, so that it looks like a list.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(from = "Vec<u64>", into = "Vec<u64>")]
pub(crate) struct Listed(pub(crate) HashSet<u64>);

impl From<Vec<u64>> for Listed {
    fn from(list: Vec<u64>) -> Listed {
        Listed(list.into_iter().collect())
    }
}

impl From<Listed> for Vec<u64> {
    fn from(listed: Listed) -> Vec<u64> {
        listed.0.into_iter().collect()
    }
}

impl PlainMachine for Listed {
    type Command = u64;
    type Response = ();
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, number: u64) {
        self.0.insert(number);
    }

    fn query(&self, (): ()) -> u64 {
        self.0.iter().sum()
    }
}

/// Such a set that is empty most of the time, and the sum of all commands.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Pending(Listed, u64);

impl PlainMachine for Pending {
    type Command = u64;
    type Response = ();
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, number: u64) {
        *self = Pending(Listed::from(if number % 3 == 1 { vec![1, 2] } else { Vec::new() }), self.1 + number);
    }

    fn query(&self, (): ()) -> u64 {
        self.1
    }
}

/// [`Numbers`] without a digest and without responses. Each `RELEASE` writes the set in another way, in the order of its hash table.
#[derive(Default)]
struct ByHand<const RELEASE: u8> {
    numbers: Numbers,
    /// While it is set, `write` waits.
    is_held: Arc<AtomicBool>,
    is_writing: Arc<AtomicBool>,
}

fn by_hand<const RELEASE: u8>(numbers: Numbers) -> ByHand<RELEASE> {
    ByHand { numbers, ..ByHand::default() }
}

impl<const RELEASE: u8> StateMachine for ByHand<RELEASE> {
    type Command = u64;
    type Response = ();
    type Query = ();
    type Answer = u64;
    type Image = (HashSet<u64>, Arc<AtomicBool>, Arc<AtomicBool>);

    fn apply(&mut self, _: Index, number: u64) {
        self.numbers.apply(number);
    }

    fn query(&self, (): ()) -> u64 {
        self.numbers.query(())
    }

    fn freeze(&self) -> Self::Image {
        (self.numbers.set.clone(), Arc::clone(&self.is_held), Arc::clone(&self.is_writing))
    }

    fn write((set, is_held, is_writing): &Self::Image, out: &mut dyn Sink) {
        while is_held.load(Ordering::Relaxed) {
            is_writing.store(true, Ordering::Relaxed);
            std::thread::sleep(Duration::from_millis(5));
        }
        let list: Vec<u64> = set.iter().copied().collect();
        if RELEASE == 1 { write_value(&list, out) } else { out.write(&serde_json::to_vec(&list).unwrap()) }
    }

    fn restore(input: &mut dyn Source) -> Result<Self, SourceError> {
        let set = if RELEASE == 1 {
            read_value(input)?
        } else {
            let mut text = [0; 1_024];
            let length = input.read(&mut text)?;
            serde_json::from_slice(&text[..length]).unwrap()
        };
        Ok(by_hand(Numbers { set, ..Numbers::default() }))
    }
}

/// The same as a store without a digest.
struct Store(Numbers, Stored);

fn store(numbers: Numbers) -> OnDisk<Store> {
    OnDisk(Store(numbers, Stored::default()))
}

impl DiskMachine for Store {
    type Command = u64;
    type Response = ();
    type Query = ();
    type Answer = u64;
    type View = Numbers;

    fn open(&mut self) -> Result<Stored, StoreError> {
        Ok(self.1.clone())
    }

    fn apply(&mut self, _: Index, number: u64) -> Result<(), StoreError> {
        self.0.apply(number);
        Ok(())
    }

    fn commit(&mut self, mark: &Mark) -> Result<(), StoreError> {
        self.1.add(mark);
        Ok(())
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        Ok(())
    }

    fn query(&self, (): ()) -> Result<u64, StoreError> {
        Ok(self.0.query(()))
    }

    fn freeze(&self) -> Result<Numbers, StoreError> {
        Ok(self.0.clone())
    }

    fn write(view: &Numbers, out: &mut dyn Sink) -> Result<(), StoreError> {
        write_value(view, out);
        Ok(())
    }

    fn install(&mut self, input: &mut dyn Source, mark: &Mark) -> Result<(), StoreError> {
        *self = Store(read_value(input)?, Stored::default());
        self.commit(mark)
    }
}

const ROWS: TableDefinition<u64, u64> = TableDefinition::new("rows");

/// Stores two rows. A member that slips swaps their values, so its copy has the same bytes in another order.
struct Rows {
    swaps: bool,
}

impl RedbMachine for Rows {
    type Command = u64;
    type Response = ();
    type Query = ();
    type Answer = u64;
    const TABLES: &[&dyn StateTable] = &[&ROWS];

    fn apply(&self, state: &WriteTransaction, _: Now, number: u64) -> Result<(), StoreError> {
        let mut rows = state.open_table(ROWS)?;
        rows.insert(u64::from(self.swaps), number + 100)?;
        rows.insert(u64::from(!self.swaps), 200)?;
        Ok(())
    }

    fn query(&self, state: &ReadTransaction, (): ()) -> Result<u64, StoreError> {
        Ok(state.open_table(ROWS)?.get(0)?.map_or(0, |row| row.value()))
    }
}

async fn start<S: Machine>(cluster: &Cluster, id: u64, state: S) -> Node<S> {
    Node::start(cluster.config(NodeId(id)), state).await.unwrap()
}

async fn start_three<S: Machine>(cluster: &Cluster, state: impl Fn(u64) -> S) -> [Node<S>; 3] {
    [start(cluster, 1, state(1)).await, start(cluster, 2, state(2)).await, start(cluster, 3, state(3)).await]
}

async fn write<S: Machine>(node: &Node<S>, numbers: impl IntoIterator<Item = u64>) {
    let client = node.client().with_timeout(PATIENCE);
    for number in numbers {
        client.propose(number).await.unwrap();
    }
}

async fn read<S: Machine>(node: &Node<S>) -> u64 {
    node.client().with_timeout(PATIENCE).query(()).await.unwrap()
}

async fn assert_differs<S: Machine>(node: &Node<S>) {
    let reason = timeout(PATIENCE, node.stopped()).await.expect("the wrong member stops");
    assert!(matches!(reason, StopReason::Replica(Reason::Differs { .. })), "{reason}");
}

async fn assert_well_and_stop<S: Machine>(node: &Node<S>) {
    assert_eq!((node.status().safety_broken, node.status().stopped), (Vec::new(), None));
    node.shutdown().await;
}

/// The third node is wrong. After a few writes, nobody writes any more.
async fn only_the_third_stops<S: Machine>(cluster: &Cluster, state: impl Fn(u64) -> S) {
    let [one, two, three] = start_three(cluster, state).await;
    write(&one, 1..=20).await;
    assert_differs(&three).await;
    assert_eq!(read(&one).await, read(&two).await);
    tokio::join!(one.shutdown(), two.shutdown());
}

#[tokio::test]
async fn a_wrong_plain_state_stops_in_an_idle_cluster() {
    only_the_third_stops(&Cluster::initialised(3), |id| Plain(slipping(id / 3))).await;
}

#[tokio::test]
async fn a_wrong_state_without_a_digest_stops() {
    only_the_third_stops(&Cluster::initialised(3), |id| by_hand::<1>(slipping(id / 3))).await;
}

#[tokio::test]
async fn a_wrong_state_that_is_written_as_raw_bytes_stops() {
    only_the_third_stops(&Cluster::initialised(3), |id| by_hand::<2>(slipping(id / 3))).await;
}

#[tokio::test]
async fn a_wrong_store_without_a_digest_stops() {
    only_the_third_stops(&Cluster::initialised(3), |id| store(slipping(id / 3))).await;
}

#[tokio::test]
async fn a_redb_store_with_swapped_values_stops() {
    let cluster = Cluster::initialised(3);
    let path = |id| cluster.root.path().join(format!("{id}.redb"));
    only_the_third_stops(&cluster, |id| OnDisk(Redb::open(path(id), Rows { swaps: id == 3 }).unwrap())).await;
}

#[tokio::test]
async fn hash_maps_in_states_and_responses_cause_no_alarm() {
    equal_states_cause_no_alarm(Plain(Numbers::default())).await;
}

#[tokio::test]
async fn a_digest_into_which_the_order_of_a_hash_set_leaks_causes_no_alarm() {
    equal_states_cause_no_alarm(Plain(Listed::default())).await;
}

#[tokio::test]
async fn such_a_digest_causes_no_alarm_if_the_set_is_empty_again_when_the_difference_is_seen() {
    let cluster = Cluster::initialised(3);
    let mut nodes = Vec::new();
    for id in [1, 2, 3].map(NodeId) {
        let mut config = cluster.config(id);
        config.replica.digest_every = 1;
        nodes.push(Node::start(config, Plain(Pending::default())).await.unwrap());
    }
    let client = nodes[0].client().with_timeout(PATIENCE);
    for _ in 0..10 {
        let (filled, emptied) = tokio::join!(client.propose(1), client.propose(2));
        filled.and(emptied).unwrap();
    }
    for node in &nodes {
        assert_eq!(read(node).await, 30);
    }
    for node in &nodes {
        assert_well_and_stop(node).await;
    }
}

#[tokio::test]
async fn a_member_with_such_a_digest_can_join() {
    data_of_the_first_member_is_replicated(|numbers| Plain(Listed(numbers.set))).await;
}

/// The members compare their states after each entry.
async fn equal_states_cause_no_alarm<S: Machine + Clone>(empty: S) {
    let cluster = Cluster::initialised(3);
    let mut nodes = Vec::new();
    for id in [1, 2, 3].map(NodeId) {
        let mut config = cluster.config(id);
        config.replica.digest_every = 1;
        nodes.push(Node::start(config, empty.clone()).await.unwrap());
    }
    write(&nodes[0], 1..=50).await;
    for node in &nodes {
        assert_eq!(read(node).await, 1_275);
    }
    for node in &nodes {
        assert_well_and_stop(node).await;
    }
}

#[tokio::test]
async fn a_release_that_writes_its_state_in_another_way_is_not_outvoted() {
    let cluster = Cluster::initialised(3);
    let old = [start(&cluster, 1, ByHand::<1>::default()).await, start(&cluster, 2, ByHand::default()).await];
    let new = start(&cluster, 3, ByHand::<2>::default()).await;
    write(&old[0], 1..=20).await;
    sleep(Duration::from_secs(3)).await; // The longest interval between two comparisons is 2 s.
    assert_eq!(read(&new).await, 210);
    assert_well_and_stop(&new).await;
    for node in &old {
        assert_well_and_stop(node).await;
    }
}

#[tokio::test]
async fn commands_go_on_while_a_state_is_hashed() {
    let (is_held, is_writing) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicBool::new(false)));
    let state = |id| match id {
        1 => ByHand::<1> {
            is_held: Arc::clone(&is_held),
            is_writing: Arc::clone(&is_writing),
            ..ByHand::default()
        },
        _ => ByHand::default(),
    };
    let cluster = Cluster::initialised(3);
    let nodes = start_three(&cluster, state).await;
    // Each start writes the empty state once.
    is_writing.store(false, Ordering::Relaxed);
    is_held.store(true, Ordering::Relaxed);
    write(&nodes[0], [1]).await;
    until("a digest is under way", async || is_writing.load(Ordering::Relaxed)).await;
    write(&nodes[0], [2, 3]).await;
    assert_eq!(read(&nodes[0]).await, 6);
    is_held.store(false, Ordering::Relaxed);
    for node in &nodes {
        assert_well_and_stop(node).await;
    }
}

/// The first answer to a stale query that is not that of the empty state.
async fn first_stale_answer<S: Machine>(node: &Node<S>) -> u64 {
    let first = async {
        loop {
            match node.query((), Consistency::Stale).await.unwrap() {
                0 => sleep(Duration::from_millis(1)).await,
                sum => return sum,
            }
        }
    };
    timeout(PATIENCE, first).await.unwrap()
}

/// The first member starts with the number 500, and two empty members join.
async fn data_of_the_first_member_is_replicated<S: Machine>(state: impl Fn(Numbers) -> S) {
    let mut cluster = Cluster::initialised(1);
    cluster.election_timeout = Some(raft_net_support::nodes::STEADY_ELECTION_TIMEOUT);
    let mut nodes = vec![start(&cluster, 1, state(holding(500))).await];
    write(&nodes[0], [1]).await;
    for (id, address) in [2, 3].map(NodeId).into_iter().zip(free_addresses(2)) {
        cluster.addresses.insert(id, address);
        cluster.faults.insert(id, Default::default());
        let members = nodes[0].record().await.unwrap();
        let record =
            directory::prepare(&cluster.directory(id), id, address, &members, &cluster.secrets.current)
                .unwrap();
        let new = start(&cluster, id.0, state(Numbers::default())).await;
        // The read is there before the member is.
        let (first_answer, stale, added) =
            tokio::join!(read(&new), first_stale_answer(&new), nodes[0].add_member(&record));
        assert_eq!((first_answer, added.is_ok()), (501, true));
        assert!(stale >= 500, "the cluster never had the sum {stale}");
        nodes.push(new);
    }
    write(&nodes[1], [2]).await;
    for node in &nodes {
        assert_eq!(read(node).await, 503);
    }
    for node in &nodes {
        assert_well_and_stop(node).await;
    }
}

#[tokio::test]
async fn an_initial_plain_state_reaches_new_members() {
    data_of_the_first_member_is_replicated(Plain).await;
}

#[tokio::test]
async fn an_initial_state_without_a_digest_reaches_new_members() {
    data_of_the_first_member_is_replicated(by_hand::<1>).await;
}

#[tokio::test]
async fn an_existing_database_reaches_new_members() {
    data_of_the_first_member_is_replicated(store).await;
}
