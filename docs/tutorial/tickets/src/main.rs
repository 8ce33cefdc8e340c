use std::collections::BTreeMap;
use std::error::Error;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use raft_core::replica::{Plain, SessionId, SessionRequest};
use raft_core::{ChangeOutcome, Configuration, Member, NodeId, RoleName, Target};
use raft_net::secure::{ClusterSecret, ClusterSecrets};
use raft_net::{Consistency, Contact, Node, NodeConfig, directory};
use tickets::{Command, Hall, Reply};

type Fallible<T> = Result<T, Box<dyn Error>>;
type HallNode = Node<Plain<Hall>>;

#[tokio::main]
async fn main() -> Fallible<()> {
    let addresses = [17_401, 17_402, 17_403, 17_404].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
    run(tempfile::tempdir()?.path(), addresses).await
}

async fn run(root: &Path, addresses: [SocketAddr; 4]) -> Fallible<()> {
    let folder = |id: NodeId| root.join(id.0.to_string());
    let founders: BTreeMap<NodeId, SocketAddr> = (1..=3).map(NodeId).zip(addresses).collect();

    // Once in the life of a cluster: a data directory for each node, and a secret that they share.
    directory::initialise_set(&founders.keys().map(|&id| (id, folder(id))).collect::<Vec<_>>())?;
    let secret = ClusterSecret::generate()?;

    // At each start of a node.
    let start = async |id: NodeId, listen: SocketAddr| {
        let mut config = NodeConfig::new(folder(id), id, listen, ClusterSecrets::from(secret.clone()));
        config.addresses = founders.clone();
        Node::start(config, Plain(Hall::default())).await
    };
    let mut nodes = Vec::new();
    for (&id, &listen) in &founders {
        nodes.push(start(id, listen).await?);
    }

    // Any node takes commands and queries. A follower forwards them to the leader.
    let mut client = Client::open(&nodes[0]).await?;
    println!("Ada books 6 at node 1: {:?}", client.book(&nodes[0], "Ada", 6).await?);
    println!("Bob books 5 at node 2: {:?}", client.book(&nodes[1], "Bob", 5).await?);
    println!("free at node 3: {}", free_seats(&nodes[2]).await?);

    // A fourth node: give it an identity, tell it who the members are, start it, and have it added.
    let (id, address) = (NodeId(4), addresses[3]);
    let newcomer = directory::generate(&folder(id), id)?;
    let mut record = nodes[0].record().await?;
    record.members.push(newcomer.clone());
    directory::join(&folder(id), &record, &secret)?;
    nodes.push(start(id, address).await?);
    let contact = Contact { public: newcomer.public, address, note: String::new() };
    add_voter(&nodes, newcomer.member, &contact).await?;
    println!("free at node 4: {}", free_seats(&nodes[3]).await?);

    // Three of four voters are a majority, so the cluster goes on without its leader.
    let stopped = retry(async || leader(&nodes)).await?;
    nodes.remove(stopped).shutdown().await;
    println!("Bob books 4 after the leader has stopped: {:?}", client.book(&nodes[2], "Bob", 4).await?);
    println!("free: {}", free_seats(&nodes[0]).await?);

    for node in nodes {
        node.shutdown().await;
    }
    Ok(())
}

/// Repeats a request until it succeeds, for a minute at most. It must be safe to repeat.
async fn retry<T>(request: impl AsyncFn() -> Fallible<T>) -> Fallible<T> {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        match request().await {
            Err(_) if Instant::now() < deadline => tokio::time::sleep(Duration::from_millis(50)).await,
            result => return result,
        }
    }
}

/// Numbers its commands, so that the cluster applies each of them once, however often it is sent.
struct Client {
    session: SessionId,
    sequence: u64,
}

impl Client {
    async fn open(node: &HallNode) -> Fallible<Client> {
        let session = retry(async || Ok(node.open_session().await?)).await?;
        Ok(Client { session, sequence: 0 })
    }

    async fn book(&mut self, node: &HallNode, guest: &str, seats: u32) -> Fallible<Reply> {
        self.sequence += 1;
        let Client { session, sequence } = *self;
        let request = SessionRequest { session, sequence, unanswered: sequence };
        let command = Command::Book { guest: guest.to_owned(), seats };
        retry(async || Ok(node.propose_in(request, command.clone()).await?)).await
    }
}

async fn free_seats(node: &HallNode) -> Fallible<u32> {
    retry(async || Ok(node.query((), Consistency::Linearizable).await?)).await
}

/// The position of the leader among the nodes.
fn leader(nodes: &[HallNode]) -> Fallible<usize> {
    Ok(nodes.iter().position(|node| node.status().raft.role == RoleName::Leader).ok_or("no leader")?)
}

/// Only the leader changes the members, so each try looks for it again.
async fn add_voter(nodes: &[HallNode], newcomer: Member, contact: &Contact) -> Fallible<()> {
    retry(async || {
        let contact = contact.to_string();
        // A target lists all members. After an interrupted try, the newcomer may be a learner.
        let target = move |present: &Configuration| {
            let mut target = Target::of_voters(present.voters.iter().chain([newcomer]));
            target.learners = present.learners.iter().filter(|learner| *learner != newcomer).collect();
            target.addresses.insert(newcomer, contact);
            target
        };
        match nodes[leader(nodes)?].change_membership(target).await? {
            ChangeOutcome::Done => Ok(()),
            unfinished => Err(unfinished.to_string().into()),
        }
    })
    .await
}
