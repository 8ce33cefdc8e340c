//! A cluster on TLS needs no secret, and no restart for new certificates.

use raft_net::secure::ClusterSecret;
use raft_net::transport::tls::Pem;
use raft_net::{Faults, Node, NodeId, directory};
use raft_net_support::certificates::{Authority, name_of};
use raft_net_support::nodes::{Cluster, List, free_addresses};
use raft_net_support::transports::Over;

#[tokio::test]
async fn a_running_node_moves_to_another_authority_and_members_join_without_a_secret() {
    let (mut cluster, id) = (Cluster::initialised_over(Over::Tls, 1), NodeId(1));
    cluster.secrets = ClusterSecret::none().into();
    let error = Node::start(cluster.config(id), List::default()).await.unwrap_err();
    assert!(error.to_string().contains("ClusterSecret::generate"), "{error}");

    let (name, new) = (name_of(&cluster.directory(id)), cluster.authority.as_ref().unwrap());
    let tls = Authority::new("old").tls(&name);
    let first = Node::start_on(cluster.config(id), List::default(), tls.clone()).await.unwrap();
    let renew = |name| {
        let issued = new.issue(name);
        tls.renew(
            &Pem::new("ca", new.pem()),
            &Pem::new("node.pem", issued.certificate),
            &Pem::new("key", issued.key),
        )
    };
    renew(&name).unwrap();
    let error = renew("other.example").unwrap_err().to_string();
    assert!(error.starts_with("node.pem") && error.contains(&name), "{error}");

    // The second learner is added at the first, which does not lead.
    let mut asked = first.clone();
    for (id, address) in [2, 3].map(NodeId).into_iter().zip(free_addresses(2)) {
        let (folder, members) = (cluster.directory(id), first.record().await.unwrap());
        let newcomer = directory::prepare(&folder, id, address, &members, &ClusterSecret::none()).unwrap();
        assert!(directory::kept_secret(&folder).unwrap().is_none());
        cluster.addresses.insert(id, address);
        cluster.faults.insert(id, Faults::default());
        cluster.start(id).await;
        for record in [&newcomer, &newcomer, &members.members[0]] {
            asked.add_learner(record).await.unwrap();
        }
        asked = cluster.nodes[&id].clone();
        assert_eq!(asked.client().propose(String::new()).await, Ok(id.0 - 1));
    }
    let members = first.status().configuration;
    assert_eq!((members.voters.len(), members.learners.len()), (1, 2));
}
