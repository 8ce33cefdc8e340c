use protobuf::Message as _;
use raft::prelude::*;
use raft::storage::MemStorage;
use raft_0_4 as raft;

#[test]
fn a_node_with_an_empty_log_forgets_its_vote_in_a_restart() {
    let mut cluster = Cluster::new(3);
    // Nodes 1 and 3 campaign in one term, and reach only node 2, which restarts in between.
    for candidate in [1, 3] {
        cluster.node(candidate).campaign().unwrap();
        cluster.deliver(|message| message.to != 4 - candidate && message.msg_type != MessageType::MsgAppend);
        assert_eq!(cluster.node(2).get_store().initial_state().unwrap().hard_state.vote, candidate);
        cluster.restart(2);
    }
    for id in [1, 3] {
        assert_eq!((cluster.node(id).raft.state, cluster.node(id).raft.term), (raft::StateRole::Leader, 2));
    }
}

#[test]
fn of_two_follower_reads_that_one_heartbeat_confirms_only_the_last_is_answered() {
    let mut cluster = Cluster::new(2);
    cluster.node(1).campaign().unwrap();
    cluster.deliver(|_| true);

    cluster.node(2).read_index(b"first".to_vec());
    cluster.node(2).read_index(b"second".to_vec());
    cluster.deliver(|message| message.context != b"first");

    assert_eq!(cluster.reads, [b"second"]);
    assert_eq!(cluster.node(1).raft.pending_read_count(), 0);
}

#[test]
fn a_node_that_applies_an_old_removal_again_commits_its_whole_log() {
    let mut cluster = Cluster::new(2);
    cluster.node(1).campaign().unwrap();
    cluster.deliver(|_| true);
    for change_type in [ConfChangeType::RemoveNode, ConfChangeType::AddNode] {
        let mut change = ConfChange::new();
        (change.change_type, change.node_id) = (change_type, 2);
        cluster.node(1).propose_conf_change(Vec::new(), change).unwrap();
        cluster.deliver(|_| true);
    }

    // Both are voters again, and entry 4 reaches only node 1.
    cluster.node(1).propose(Vec::new(), b"write".to_vec()).unwrap();
    cluster.deliver(|_| false);
    assert_eq!(cluster.node(1).raft.raft_log.committed, 3);

    cluster.restart(1);
    cluster.deliver(|_| false);
    let raft = &cluster.node(1).raft;
    assert_eq!((raft.state, raft.raft_log.committed), (raft::StateRole::Follower, 4));
}

#[test]
fn the_last_voter_is_never_elected_if_it_missed_the_commit_of_the_removal() {
    let mut cluster = Cluster::new(2);
    cluster.node(1).campaign().unwrap();
    cluster.deliver(|_| true);

    // The leader removes itself, and takes one more entry meanwhile. Node 2 gets the removal and nothing else.
    let mut change = ConfChange::new();
    (change.change_type, change.node_id) = (ConfChangeType::RemoveNode, 1);
    cluster.node(1).propose_conf_change(Vec::new(), change).unwrap();
    cluster.node(1).propose(Vec::new(), b"write".to_vec()).unwrap();
    cluster.deliver(|message| message.from == 2 || message.index == 1);
    assert_eq!(cluster.node(1).raft.prs().nodes(), [2]);

    // Node 2 needs the vote of node 1, which has the longer log, and is no voter by that log.
    for _ in 0..1_000 {
        cluster.node(2).campaign().unwrap();
        cluster.node(1).tick();
        cluster.deliver(|_| true);
        assert!((1..=2).all(|id| cluster.node(id).raft.state != raft::StateRole::Leader));
    }
}

/// Nodes, counted from 1, that are all voters at first.
struct Cluster {
    nodes: Vec<RawNode<MemStorage>>,
    /// The contexts of the confirmed reads.
    reads: Vec<Vec<u8>>,
}

impl Cluster {
    fn new(nodes: u64) -> Cluster {
        Cluster {
            nodes: (1..=nodes).map(|id| start(id, nodes, MemStorage::new())).collect(),
            reads: Vec::new(),
        }
    }

    fn node(&mut self, id: u64) -> &mut RawNode<MemStorage> {
        &mut self.nodes[id as usize - 1]
    }

    /// The node keeps its storage, and applies its log again.
    fn restart(&mut self, id: u64) {
        *self.node(id) = start(id, self.nodes.len() as u64, self.node(id).get_store().clone());
    }

    /// Delivers the messages that pass, until none is left.
    fn deliver(&mut self, passes: impl Fn(&Message) -> bool) {
        while let Some(node) = self.nodes.iter_mut().find(|node| node.has_ready()) {
            let mut ready = node.ready();
            node.get_store().wl().append(&ready.entries).unwrap();
            if let Some(hard) = &ready.hs {
                node.get_store().wl().set_hardstate(hard.clone());
            }
            for entry in ready.committed_entries.take().unwrap_or_default() {
                if entry.entry_type == EntryType::EntryConfChange {
                    node.apply_conf_change(&ConfChange::parse_from_bytes(&entry.data).unwrap());
                }
            }
            self.reads.extend(ready.read_states.iter().map(|read| read.request_ctx.clone()));
            let messages = std::mem::take(&mut ready.messages);
            node.advance(ready);
            for message in messages.into_iter().filter(&passes) {
                _ = self.node(message.to).step(message);
            }
        }
    }
}

fn start(id: u64, nodes: u64, storage: MemStorage) -> RawNode<MemStorage> {
    RawNode::new(&Config { peers: (1..=nodes).collect(), ..Config::new(id) }, storage, Vec::new()).unwrap()
}
