//! The listings of the manual of 6c73b5b3 that are not part of a tutorial or an example, with the code that they need
//! around them. Each module is one page.

type Fallible = Result<(), Box<dyn std::error::Error>>;

mod readme {
    use raft_net::secure::ClusterSecret;
    use raft_net::{Node, NodeConfig, NodeId, Plain, PlainMachine, directory};
    use raft_sim::Check;

    #[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
    pub struct Counter(u64);

    impl PlainMachine for Counter {
        type Command = u64;
        type Response = u64;
        type Query = ();
        type Answer = u64;

        fn apply(&mut self, amount: u64) -> u64 {
            self.0 += amount;
            self.0
        }

        fn query(&self, (): ()) -> u64 {
            self.0
        }
    }

    /// The settings of the only member of a new cluster.
    pub fn sole_member(root: &tempfile::TempDir) -> Result<NodeConfig, Box<dyn std::error::Error>> {
        let path = root.path().join("1");
        directory::initialise_set(&[(NodeId(1), path.clone())])?;
        Ok(NodeConfig::new(path, NodeId(1), "127.0.0.1:0".parse()?, ClusterSecret::generate()?.into()))
    }

    #[tokio::test]
    async fn the_counter_runs_on_a_node() -> crate::Fallible {
        let root = tempfile::tempdir()?;
        let config = sole_member(&root)?;

        let node = Node::start(config, Plain(Counter::default())).await?;
        let total = node.client().propose(5).await?; // the client retries; it is applied once
        assert_eq!(node.client().query(()).await?, total); // a linearizable read

        node.shutdown().await;
        Ok(())
    }

    #[test]
    fn the_counter_runs_in_the_simulator() {
        Check::plain(Counter::default(), |random| random.below(10), |_| ()).run();
    }
}

mod production_checklist {
    use std::fs::File;

    use raft_net::directory::{self, FoundingRecord};
    use raft_net::secure::{ClusterSecret, ClusterSecrets};
    use raft_net::{Consistency, Node, NodeConfig, NodeId, Plain};

    use crate::readme::Counter;

    #[test]
    fn a_cluster_is_created_on_three_machines() -> crate::Fallible {
        let root = tempfile::tempdir()?;
        let path = root.path().join("1");
        let record_2 = directory::generate(&root.path().join("2"), NodeId(2))?;
        let record_3 = directory::generate(&root.path().join("3"), NodeId(3))?;

        // 1. On each machine: create the member's identity and key.
        let record = directory::generate(&path, NodeId(1))?;

        // 2. On one machine: combine the records of all members.
        let founding = FoundingRecord::new(vec![record, record_2, record_3])?;

        // 3. On each machine: complete the directory, with that same founding record.
        directory::create_cluster(&path, &founding)?;

        assert!(directory::is_of_cluster(&path)?);
        Ok(())
    }

    #[tokio::test]
    async fn a_node_starts_and_its_backup_is_restored() -> crate::Fallible {
        let root = tempfile::tempdir()?;
        let (path, secret_file, file) = (root.path().join("1"), root.path().join("secret"), root.path().join("backup"));
        directory::initialise_set(&[(NodeId(1), path.clone())])?;
        std::fs::write(&secret_file, ClusterSecret::generate()?.to_text().as_bytes())?;
        let listen = "127.0.0.1:0".parse()?;
        let addresses = [(NodeId(1), listen)].into();
        let new_config =
            NodeConfig::new(root.path().join("restored"), NodeId(1), listen, ClusterSecret::generate()?.into());

        let secret: ClusterSecret = std::fs::read_to_string(&secret_file)?.parse()?;
        let mut config = NodeConfig::new(path, NodeId(1), listen, ClusterSecrets::from(secret));
        config.addresses = addresses; // a `BTreeMap<NodeId, SocketAddr>`
        let node = Node::start(config, Plain(Counter::default())).await?;

        node.client().propose(5).await?;
        node.back_up(&file, Consistency::Linearizable).await?;

        // After a disaster: stop all old members, and restore into an empty directory.
        node.shutdown().await;
        directory::restore(&new_config, Plain(Counter::default()), File::open(&file)?)?;
        let node = Node::start(new_config, Plain(Counter::default())).await?;

        assert_eq!(node.client().query(()).await?, 5);
        node.shutdown().await;
        Ok(())
    }
}

mod state_machines {
    use std::collections::BTreeSet;

    use raft_net::{Format, Node, Plain, PlainMachine, Versioned};
    use serde::{Deserialize, Serialize};

    #[derive(Clone, Default, Serialize, Deserialize)]
    struct Names(BTreeSet<String>);

    impl PlainMachine for Names {
        type Command = String;
        type Response = bool; // Whether the name was still free.
        type Query = String;
        type Answer = bool;

        fn apply(&mut self, name: String) -> bool {
            self.0.insert(name)
        }

        fn query(&self, name: String) -> bool {
            self.0.contains(&name)
        }
    }

    #[test]
    fn a_unit_test_needs_no_cluster() {
        let mut names = Names::default();
        assert!(names.apply("ada".into()));
        assert!(!names.apply("ada".into()));
    }

    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct PutV1 {
        key: String,
        value: u64,
    }

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    struct Put {
        key: String,
        value: u64,
        ttl: Option<u64>,
    }

    impl Versioned for Put {
        type Previous = PutV1;
        const PREVIOUS: Format<PutV1> = Format::FIRST;

        fn upgrade(PutV1 { key, value }: PutV1) -> Put {
            Put { key, value, ttl: None }
        }

        fn downgrade(&self) -> Option<PutV1> {
            Some(PutV1 { key: self.key.clone(), value: self.value })
        }
    }

    #[derive(Clone, Default, Serialize, Deserialize)]
    struct SumV1(u64);

    impl PlainMachine for SumV1 {
        type Command = PutV1;
        type Response = u64;
        type Query = ();
        type Answer = ();

        fn apply(&mut self, put: PutV1) -> u64 {
            self.0 += put.value;
            self.0
        }

        fn query(&self, (): ()) {}
    }

    #[derive(Clone, Default, Serialize, Deserialize)]
    struct Sum(u64);

    impl PlainMachine for Sum {
        type Command = Put;
        type Response = u64;
        type Query = ();
        type Answer = ();
        const COMMANDS: Format<Put> = Format::VERSIONED;

        fn apply(&mut self, put: Put) -> u64 {
            self.0 += put.value;
            self.0
        }

        fn query(&self, (): ()) {}
    }

    #[tokio::test]
    async fn a_command_gets_a_new_field() -> crate::Fallible {
        let root = tempfile::tempdir()?;
        let config = crate::readme::sole_member(&root)?;
        let node = Node::start(config.clone(), Plain(SumV1::default())).await?;
        node.client().propose(PutV1 { key: "a".into(), value: 1 }).await?;
        node.shutdown().await;

        let node = Node::start(config, Plain(Sum::default())).await?;
        assert_eq!(node.client().propose(Put { key: "b".into(), value: 2, ttl: Some(9) }).await?, 3);
        node.shutdown().await;
        Ok(())
    }
}

mod on_disk_state {
    use raft_net::Node;
    use raft_net::raft_redb::redb::{ReadTransaction, ReadableTable, TableDefinition, WriteTransaction};
    use raft_net::raft_redb::{Now, OnDisk, Redb, RedbMachine, StateTable, StoreError};

    const VISITS: TableDefinition<&str, u64> = TableDefinition::new("visits");

    struct Visits;

    impl RedbMachine for Visits {
        type Command = String;
        type Response = u64;
        type Query = String;
        type Answer = u64;
        const TABLES: &[&dyn StateTable] = &[&VISITS];

        fn apply(&self, state: &WriteTransaction, _: Now, page: String) -> Result<u64, StoreError> {
            let mut visits = state.open_table(VISITS)?;
            let count = visits.get(&*page)?.map_or(0, |count| count.value()) + 1;
            visits.insert(&*page, count)?;
            Ok(count)
        }

        fn query(&self, state: &ReadTransaction, page: String) -> Result<u64, StoreError> {
            Ok(state.open_table(VISITS)?.get(&*page)?.map_or(0, |count| count.value()))
        }
    }

    #[tokio::test]
    async fn visits_are_counted_in_redb() -> crate::Fallible {
        let root = tempfile::tempdir()?;
        let store = Redb::open(root.path().join("state.redb"), Visits).map_err(|error| error.to_string())?;
        let node = Node::start(crate::readme::sole_member(&root)?, OnDisk(store)).await?;
        assert_eq!(node.client().propose("/home".into()).await?, 1);
        assert_eq!(node.client().query("/home".into()).await?, 1);
        node.shutdown().await;
        Ok(())
    }
}

mod testing {
    #[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
    struct Names(std::collections::BTreeSet<u64>);

    impl raft_sim::PlainMachine for Names {
        type Command = u64;
        type Response = bool;
        type Query = u64;
        type Answer = bool;
        fn apply(&mut self, name: u64) -> bool {
            self.0.insert(name)
        }
        fn query(&self, name: u64) -> bool {
            self.0.contains(&name)
        }
    }

    #[test]
    fn each_name_is_taken_once() {
        raft_sim::Check::plain(Names::default(), |draw| draw.below(99), |draw| draw.below(99)).run();
    }
}
