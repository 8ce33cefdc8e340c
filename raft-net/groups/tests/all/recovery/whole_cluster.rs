use std::fs::{self, File};
use std::path::Path;

use raft_net_groups::raft_net::secure::ClusterSecret;
use raft_net_groups::raft_net::{Client, Consistency, Node, directory};
use raft_net_groups::{GroupId, GroupNode, GroupsConfig, Machine, States};

type Fallible<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Backs up the root group and each shard into a new folder, while the cluster serves. `shards` has the tag
/// and a client of each group. Afterwards, copy the folder to a machine outside the cluster.
pub(crate) async fn back_up_cluster<R: Machine, S: Machine>(
    root: &Client<R>,
    shards: &[(u64, Client<S>)],
    folder: &Path,
) -> Fallible<()> {
    fs::create_dir(folder)?;
    root.back_up(folder.join("root.backup"), Consistency::Linearizable).await?;
    for (tag, shard) in shards {
        // A restore needs the tag of each file, so the file name records it.
        shard.back_up(folder.join(format!("shard-{tag}.backup")), Consistency::Linearizable).await?;
    }
    Ok(())
}

/// Creates a new cluster from that folder. Make sure first that no old node can start again.
///
/// `configs` describes the three or five new machines. Their directories must be absent or empty. Leave
/// `NodeConfig::cluster` unset, and list no outdated address in `NodeConfig::addresses`. `secret` is the secret in
/// those configurations. `assign` returns the root group's command that maps a tag to a group in your shard map.
pub(crate) async fn restore_cluster<R: Machine + Default, S: Machine>(
    configs: &[GroupsConfig],
    secret: &ClusterSecret,
    states: impl States<S> + Clone,
    folder: &Path,
    tags: &[u64],
    assign: impl Fn(u64, GroupId) -> R::Command,
) -> Fallible<(Vec<GroupNode<S>>, Node<R>)> {
    // 1. On the first machine only: restore the root group, and start the node.
    let (config, other_configs) = configs.split_first().ok_or("a cluster needs a machine")?;
    directory::restore(&config.root, R::default(), File::open(folder.join("root.backup"))?)?;
    let (first, root) = GroupNode::start(config.clone(), R::default(), states.clone()).await?;

    // 2. On each other machine: prepare an empty directory, and start the node. Then add it to the root group.
    let mut nodes = vec![first];
    for config in other_configs {
        let (path, members) = (&config.root.directory, root.record().await?);
        let newcomer = directory::prepare(path, config.root.id, config.root.listen, &members, secret)?;
        nodes.push(GroupNode::start(config.clone(), R::default(), states.clone()).await?.0);
        root.add_member(&newcomer).await?;
    }

    // 3. On the first machine: restore the shards. Each one becomes a group with a new id and one voter.
    let files: Vec<_> = tags.iter().map(|tag| (*tag, folder.join(format!("shard-{tag}.backup")))).collect();
    let groups = nodes[0].restore(files).await;

    let shard_map = root.client();
    for (tag, group) in tags.iter().zip(groups) {
        // 4. On each other machine: become a voter of the new group.
        let id = group?.id();
        for node in &nodes[1..] {
            node.enter(id, *tag, None).await?;
        }
        // 5. Replace the old group id, which the restored shard map still has.
        shard_map.propose(assign(*tag, id)).await?;
    }
    Ok((nodes, root))
}
