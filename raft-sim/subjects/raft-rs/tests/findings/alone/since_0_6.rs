//! What 0.6.0 and 0.7.0 have in common. The parent module says which of them `raft` is.

use protobuf::Message as _;
use raft::prelude::*;
use raft::storage::MemStorage;

use super::raft;

#[test]
fn copies_of_two_old_messages_confirm_a_stale_read() {
    let mut cluster =
        Cluster::new(3, &[1, 2, 3], |config| config.read_only_option = raft::ReadOnlyOption::Safe);
    cluster.node(1).campaign().unwrap();
    cluster.deliver(|_| true);

    // Follower 2 reads. The network keeps a copy of its request, and of an answer to the heartbeat that confirms it.
    cluster.node(2).read_index(b"first".to_vec());
    let delivered = cluster.deliver(|_| true);
    let copy = |kind| delivered.iter().find(|message| message.msg_type == kind).unwrap().clone();
    let copies = [copy(MessageType::MsgReadIndex), copy(MessageType::MsgHeartbeatResponse)];

    // Node 1 is cut off. Node 2 becomes leader and commits a write.
    let without_1 = |message: &Message| message.from != 1 && message.to != 1;
    cluster.node(2).campaign().unwrap();
    cluster.deliver(without_1);
    cluster.node(2).propose(Vec::new(), b"write".to_vec()).unwrap();
    cluster.deliver(without_1);
    assert_eq!(cluster.node(2).raft.raft_log.committed, 3);

    // Only now does a read begin at node 1, with a context of its own. No node hears of it.
    cluster.node(1).read_index(b"second".to_vec());
    cluster.deliver(without_1);
    assert!(cluster.reads.iter().all(|read| read.request_ctx != b"second"));

    copies.into_iter().for_each(|copy| cluster.node(1).step(copy).unwrap());
    cluster.deliver(without_1);
    assert_eq!(cluster.reads.last(), Some(&ReadState { index: 1, request_ctx: b"second".to_vec() }));
}

#[test]
#[should_panic(expected = "term should be set when sending MsgRequestPreVoteResponse")]
fn a_node_of_higher_priority_panics_when_it_refuses_a_pre_vote_in_term_0() {
    let mut cluster = Cluster::new(2, &[1, 2], |config| {
        config.pre_vote = true;
        config.priority = (config.id == 2).into();
    });
    cluster.node(1).campaign().unwrap();
    cluster.deliver(|_| true);
}

/// Nodes, counted from 1, and the messages between them.
pub struct Cluster {
    nodes: Vec<RawNode<MemStorage>>,
    reads: Vec<ReadState>,
    /// What `deliver` has not let pass.
    pub dropped: Vec<Message>,
}

impl Cluster {
    pub fn new(nodes: u64, voters: &[u64], configure: impl Fn(&mut Config)) -> Cluster {
        let start = |id| {
            let mut config = Config { election_tick: 10, ..Config::new(id) };
            configure(&mut config);
            let storage = MemStorage::new_with_conf_state((voters.to_vec(), Vec::new()));
            RawNode::new(&config, storage, &slog::Logger::root(slog::Discard, slog::o!())).unwrap()
        };
        Cluster { nodes: (1..=nodes).map(start).collect(), reads: Vec::new(), dropped: Vec::new() }
    }

    pub fn node(&mut self, id: u64) -> &mut RawNode<MemStorage> {
        &mut self.nodes[id as usize - 1]
    }

    /// Delivers the messages that pass, until none is left. Returns them.
    pub fn deliver(&mut self, passes: impl Fn(&Message) -> bool) -> Vec<Message> {
        let mut delivered = Vec::new();
        while let Some(node) = self.nodes.iter_mut().find(|node| node.has_ready()) {
            for message in handle_ready(node, &mut self.reads) {
                if passes(&message) {
                    _ = self.node(message.to).step(message.clone());
                    delivered.push(message);
                } else {
                    self.dropped.push(message);
                }
            }
        }
        delivered
    }
}

/// Returns the messages to send.
fn handle_ready(node: &mut RawNode<MemStorage>, reads: &mut Vec<ReadState>) -> Vec<Message> {
    let (mut ready, storage) = (node.ready(), node.store().clone());
    if !ready.snapshot().is_empty() {
        storage.wl().apply_snapshot(ready.snapshot().clone()).unwrap();
    }
    storage.wl().append(ready.entries()).unwrap();
    reads.extend(ready.take_read_states());
    let (messages, committed) =
        ([ready.take_messages(), ready.take_persisted_messages()], ready.take_committed_entries());
    let mut light = node.advance_append(ready);
    storage.wl().set_hardstate(node.raft.hard_state());
    for entry in committed.iter().chain(light.committed_entries()) {
        if entry.entry_type == EntryType::EntryConfChange {
            let members = node.apply_conf_change(&ConfChange::parse_from_bytes(&entry.data).unwrap());
            storage.wl().set_conf_state(members.unwrap());
        }
    }
    node.advance_apply();
    [messages.concat(), light.take_messages()].concat()
}
