//! The calls that bring groups back after they have lost their majorities. `docs/how-to/multi-raft-operations.md` has the procedures.

use std::fs::File;
use std::path::PathBuf;
use std::time::Duration;

use raft_core::snapshot::{Source, SourceError};
use raft_groups::{GroupError, GroupId};
use raft_net::shared::{Stream, since_1970};

use crate::engine::Awaited;
use crate::error::CallError;
use crate::group::Group;
use crate::handle::repeat;
use crate::node::GroupNode;
use crate::states::Machine;

/// Within this many election timeouts, a replica wakes, loses its leader, and becomes certain that its group elects no other one.
const NOTICE_TIMEOUTS: u32 = 16;

impl<S: Machine> GroupNode<S> {
    /// Creates a **new** group from each pair of a tag and a backup file, with this node as its only voter. The results
    /// are in the order of the backups. The [crate's example](crate#example) restores one group, and the
    /// [listing below](#back-up-and-restore-a-whole-cluster) restores a whole cluster.
    ///
    /// A backup may come from a group or from a single [`Node`](raft_net::Node). It does not record a tag, so you must
    /// pair each file with the right tag. The new group reuses no log index or session id of the old group, provided
    /// that this machine's wall clock is right. Its replicated time advances by the age of the backup. Afterwards, add
    /// voters with [`enter`](GroupNode::enter), and [`force_remove`](GroupNode::force_remove) the old group's replicas,
    /// which would otherwise still accept writes.
    ///
    /// Each backup is stored completely or not at all, even if the node crashes. Each call creates new groups, and an
    /// old replica may have the same tag. So save the result of [`list`](GroupNode::list) before you restore. After a
    /// crash or an error, call `list` again. A group that is missing from the saved list has already been restored, so
    /// skip its tag.
    ///
    /// # Errors
    /// [`GroupError::Stopped`] with the reason if a backup cannot be read or stored, and the errors of
    /// [`found`](GroupNode::found). Correct the cause, and repeat the call for the backups that were not stored.
    ///
    /// If a backup was stored but its group fails to start, do not restore it again. The new group is in
    /// [`list`](GroupNode::list), so correct the cause and call [`Group::restart`].
    ///
    /// # Back up and restore a whole cluster
    ///
    /// A backup of the root group contains your shard map, but no data of the other groups. To survive the loss of all
    /// machines, you therefore need one file for the root group and one for each shard. The files are not taken at the
    /// same instant, and each shard loses the writes that came after its own backup.
    ///
    /// In this listing, `R` is the root group's state machine and `S` is that of the shards. The listing runs all nodes
    /// in one process. In a service, each step runs on the machine that its comment names, and your own protocol carries
    /// the member records and the group ids between the machines. Give on-disk state machines new databases. With many
    /// shards, run steps 4 and 5 for different groups concurrently, because each group needs several election timeouts.
    ///
    /// ```no_run
    #[doc = include_str!("../tests/all/recovery/whole_cluster.rs")]
    /// ```
    pub async fn restore(
        &self,
        backups: impl IntoIterator<Item = (u64, impl Into<PathBuf>)>,
    ) -> Vec<Result<Group<S>, CallError>> {
        let restore = |node: GroupNode<S>, tag, path| async move {
            let _turn = node.0.turns.acquire().await;
            let restored = node.0.await_event(Duration::MAX, move |groups, now| {
                let backup = Box::new(BackupFile { path, file: None });
                Ok((groups.restore(now, tag, backup, since_1970())?, Awaited::Started))
            });
            Ok(node.group(restored.await?.0))
        };
        run_all(backups.into_iter().map(|(tag, path)| restore(self.clone(), tag, path.into())).collect())
            .await
    }

    /// Makes this node the only voter of each of these groups, keeping all entries in its replica's log. **Acknowledged
    /// writes may be lost.** Use it only for groups whose other voters are permanently lost, and only on one node for
    /// each group. `docs/how-to/multi-raft-operations.md` has the full procedure.
    ///
    /// The groups keep their ids, and reuse no log index or session id. The replicated time advances by `lost_time`, so
    /// pass the time since the last write that is kept. A shorter value can move the time backwards, and a longer value
    /// ends leases early. Indexes keep growing only if this machine's wall clock is right. The results are in the order
    /// of the ids. After an error or a crash, repeat the call.
    ///
    /// # Errors
    /// - [`GroupError::HasMajority`] if the group needs no bootstrap, for example because an earlier call has
    ///   succeeded. The node asks all nodes that it reaches. You get this error if one of their replicas has a leader
    ///   or may be electing one, or if a majority of the newest voters that any of them knows is reachable and has
    ///   intact logs. If those voters are stopped, [`restart`](Group::restart) them. If you get the error when you
    ///   repeat an interrupted bootstrap, the old voters have returned, so [`force_remove`](GroupNode::force_remove)
    ///   the stopped replica, and [`enter`](GroupNode::enter) the group again.
    /// - [`GroupError::Stopped`] with the reason, or [`GroupError::NoData`], if the replica has no usable state.
    /// - [`GroupError::Unknown`] if this node has no replica of the group.
    pub async fn force_bootstrap(
        &self,
        ids: impl IntoIterator<Item = GroupId>,
        lost_time: Duration,
    ) -> Vec<Result<Group<S>, CallError>> {
        let bootstrap = |node: GroupNode<S>, id| async move {
            let _turn = node.0.turns.acquire().await;
            let may_pass = |error: &CallError| matches!(error, CallError::Group(GroupError::HasMajority(_)));
            let force = || {
                node.0.await_event(Duration::MAX, move |groups, now| {
                    groups.force_bootstrap(now, id, since_1970(), lost_time).map(|()| (id, Awaited::Started))
                })
            };
            // The replicas of a node that has just started take their turns first.
            repeat(
                node.0.catch_up_timeout(),
                |_| false,
                || repeat(node.0.election_timeouts(NOTICE_TIMEOUTS), may_pass, force),
            )
            .await?;
            Ok(node.group(id))
        };
        run_all(ids.into_iter().map(|id| bootstrap(self.clone(), id)).collect()).await
    }
}

async fn run_all<T: Send + 'static>(
    calls: Vec<impl Future<Output = Result<T, CallError>> + Send + 'static>,
) -> Vec<Result<T, CallError>> {
    let mut results = Vec::new();
    for task in Vec::from_iter(calls.into_iter().map(tokio::spawn)) {
        results.push(task.await.unwrap_or(Err(CallError::UnknownOutcome)));
    }
    results
}

/// It is opened by the job that reads it, so the restores that wait take no file descriptors.
struct BackupFile {
    path: PathBuf,
    file: Option<File>,
}

impl Source for BackupFile {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize, SourceError> {
        let unopened =
            |error| SourceError { what: format!("{} can't be opened: {error}", self.path.display()) };
        let file = self.file.take().map_or_else(|| File::open(&self.path), Ok).map_err(unopened)?;
        Stream(self.file.insert(file)).read(buffer)
    }
}
