//! Forces a bootstrap from one directory: that of a last survivor, or a copy.

use std::net::SocketAddr;
use std::time::Duration;

use raft_core::replica::{BootstrapError, ForcedBootstrap, index_after_loss};

use super::*;
use crate::clock::since_1970;

/// A plan for a forced bootstrap, which [`plan_forced_bootstrap`] returns. Nothing changes until you call
/// [`perform`](ForcedBootstrapPlan::perform).
#[derive(Debug)]
pub struct ForcedBootstrapPlan<S> {
    survivor: Survivor,
    bootstrap: ForcedBootstrap<S>,
}

/// Plans a forced bootstrap, which makes this directory's member the only voter. **It can lose acknowledged writes.**
///
/// Use it only if a majority of the voters are permanently lost, or to go back to a copy of one directory. A normal
/// start after a crash does not need it. Stop all members first, and pass the same `config` and `state` as to
/// [`Node::start`](crate::Node::start). Nothing changes until you call [`perform`](ForcedBootstrapPlan::perform).
///
/// This call and `perform` both ask the members at all addresses that `config` and the directory know. They block
/// for up to four seconds if an address is silent, and for five election timeouts if a member answers. The bootstrap is
/// refused if a member has a leader, if this member and the running ones are a majority, or if the directory is a copy
/// and its member runs. Members that this machine can't reach, or that use your own transport, can't be asked.
///
/// The cluster begins a new *epoch*, which makes old members stop when they reach it. No index or session id is reused,
/// provided that this machine's clock is right. `docs/how-to/operations.md` has the full procedure.
///
/// # Example
///
/// `config` belongs to a stopped member that ran the `Counter` from the [crate's example](crate).
///
/// ```
/// # use raft_net::secure::{ClusterSecret, ClusterSecrets};
/// # use raft_net::{Node, NodeConfig, NodeId, Plain, directory};
/// # #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
/// # struct Counter(u64);
/// # impl raft_net::PlainMachine for Counter {
/// #     type Command = u64;
/// #     type Response = u64;
/// #     type Query = ();
/// #     type Answer = u64;
/// #     fn apply(&mut self, amount: u64) -> u64 { self.0 += amount; self.0 }
/// #     fn query(&self, (): ()) -> u64 { self.0 }
/// # }
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let root = tempfile::tempdir()?;
/// # let path = root.path().join("1");
/// # directory::initialise_set(&[(NodeId(1), path.clone())])?;
/// # let (listen, secrets) = ("127.0.0.1:0".parse()?, ClusterSecrets::from(ClusterSecret::generate()?));
/// # let config = NodeConfig::new(path, NodeId(1), listen, secrets.clone());
/// # let node = Node::start(config.clone(), Plain(Counter::default())).await?;
/// # node.client().propose(5).await?;
/// # node.shutdown().await;
/// let plan = directory::plan_forced_bootstrap(&config, Plain(Counter::default()))?;
/// println!("{}", plan.report()); // Let an operator confirm this.
/// plan.perform(std::time::Duration::ZERO)?;
///
/// let node = Node::start(config, Plain(Counter::default())).await?;
/// assert_eq!(node.client().query(()).await?, 5);
/// # node.shutdown().await;
/// # Ok(())
/// # }
/// ```
///
/// # What a damaged survivor keeps
///
/// It keeps the newest intact state, from a snapshot or from the store, and all intact entries that follow that state
/// without a hole. If an interrupted start or bootstrap has left an unfinished copy of a segment, that copy can fill a
/// hole.
///
/// | Damaged, unreadable or lost | Kept |
/// |---|---|
/// | a checkpoint, a segment header, both hard-state files, or entries that the snapshot or the store already covers | everything |
/// | a later entry | all entries before its batch |
/// | the end of the log, while the store has more (`Misfit::Ahead`) | the state of the store |
/// | the snapshot of an in-memory state | everything if the log begins at entry 1; otherwise the call is refused |
/// | the store (`Misfit::Behind`) | everything if the log reaches back to the store's state, or to entry 1 for a new store; otherwise the call is refused |
/// | both copies of the identity, the founding configuration, the key or the file `members` | the call is refused: restore a backup |
///
/// An ordinary start of a damaged member may use less of the log, but it leaves the remaining segments on the disk for
/// a later forced bootstrap. They are removed once a leader has repaired the member, or with its next snapshot, so
/// until then the member can need space for its log twice. A start also drops a snapshot that has arrived but is not
/// installed yet. So copy the directory of a damaged survivor before you start it again, and use `OnDamage::Refuse` if
/// a supervisor might start it.
///
/// # Resources
///
/// A forced bootstrap needs disk space for one more segment, and for a snapshot of an in-memory state. A store is not
/// copied. A damaged log is read completely, which takes about three times its size in memory.
///
/// # After a crash
///
/// From the first change to the last, the directory has an empty file `unfinished-bootstrap`, and no node starts from
/// it. Do not remove that file. Plan and perform the bootstrap again. Each repetition may add `lost_time` again.
///
/// # Errors
/// Returns a [`DirectoryError`]: for example, if the cluster [is alive](DirectoryError::ClusterAlive), if a node is running
/// in the directory, or if the store belongs to another member.
pub fn plan_forced_bootstrap<S: StateMachine>(
    config: &NodeConfig,
    state: S,
) -> Result<ForcedBootstrapPlan<S>, DirectoryError> {
    let survivor = Survivor::open(config)?;
    let directory = (&config.journal, &survivor.reader as &dyn Directory);
    let bootstrap = ForcedBootstrap::plan(directory, (state, &config.replica), random()?)
        .map_err(|error| refused(&config.directory, error))?;
    check_journal(&config.directory, survivor.member, &survivor.founding, bootstrap.identity())?;
    survivor.check_cluster_is_lost(bootstrap.report())?;
    Ok(ForcedBootstrapPlan { survivor, bootstrap })
}

impl<S: StateMachine> ForcedBootstrapPlan<S> {
    /// Describes the data that the bootstrap keeps, and the data that may be lost. Show this report to an operator
    /// before you perform the bootstrap.
    pub fn report(&self) -> &FoundedAnew {
        self.bootstrap.report()
    }

    /// Performs the forced bootstrap, and blocks until it is done. Then start the node as usual, with the same store.
    ///
    /// The [replicated time](StateMachine::time) advances by `lost_time`. Pass at least the time since the last write
    /// that is kept, so that no client sees the time go back. The argument has no effect on a state machine that does
    /// not use the time.
    ///
    /// # Errors
    /// Fails if no data would be kept, if the cluster has come back since the plan, if the disk fails or is full, or if
    /// the log cannot be applied. After an error or a crash, begin again with [`plan_forced_bootstrap`].
    pub fn perform(self, lost_time: Duration) -> Result<(), DirectoryError> {
        let ForcedBootstrapPlan { mut survivor, bootstrap } = self;
        if bootstrap.report().has_lost_all() {
            let what =
                "nothing would be kept; keep the directory, and take another member's, or restore a backup";
            let error = io::Error::new(ErrorKind::InvalidData, what);
            return Err(failed(&survivor.directory, "force a bootstrap", error));
        }
        let ahead = index_after_loss(bootstrap.report().last.index, since_1970(), random()?);
        survivor.check_cluster_is_lost(bootstrap.report())?;
        survivor.keep_keys(&bootstrap.report().before)?;
        let Survivor { directory, reader, files, .. } = &mut survivor;
        bootstrap
            .perform((ahead, lost_time), reader, &mut |_, op| disk::perform(files, &[op]).map(|_| ()))
            .map_err(|error| refused(directory, error))
    }
}

/// The locked directory of a forced bootstrap.
#[derive(Debug)]
struct Survivor {
    directory: PathBuf,
    member: Member,
    founding: FoundingRecord,
    reader: DataReader,
    files: DataFiles,
    /// The addresses in the settings.
    addresses: Vec<(NodeId, SocketAddr)>,
}

impl Survivor {
    fn open(config: &NodeConfig) -> Result<Survivor, DirectoryError> {
        let directory = config.directory.clone();
        if !exists(&directory, PRIVATE_KEY) && read::is_unused(&directory) {
            return Err(DirectoryError::NotInitialised(directory));
        }
        let lock = lock::take_to_plan(&directory)?;
        let (reader, (member, _), founding) =
            identify(&directory, |member, founding| check(config, member, founding))?;
        let files = DataFiles::new(&directory, lock, config.disk.faults.clone())?;
        Ok(Survivor { directory, member, founding, reader, files, addresses: survey::addresses_in(config) })
    }

    fn check_cluster_is_lost(&self, report: &FoundedAnew) -> Result<(), DirectoryError> {
        survey::check_cluster_is_lost(&self.directory, (self.member, &self.founding), &self.addresses, report)
    }

    /// The lost members may come back. This one must know their keys, to tell them that their epoch is over.
    fn keep_keys(&mut self, before: &Configuration) -> Result<(), DirectoryError> {
        for (member, contact) in &before.addresses {
            // An old configuration may name an earlier directory of this node.
            let is_former_self = member.id == self.member.id && *member != self.member;
            if let Ok(Contact { public, address, .. }) = contact.parse()
                && !is_former_self
            {
                self.founding.members.retain(|known| known.member.id != member.id && known.public != public);
                self.founding.members.push(MemberRecord { member: *member, public, address: Some(address) });
            }
        }
        write_twice(&self.directory, MEMBERS, self.founding.to_string().as_bytes())
    }
}

fn refused(directory: &Path, error: BootstrapError) -> DirectoryError {
    let directory = directory.to_path_buf();
    if let BootstrapError::Directory(error) = error {
        DirectoryError::Restore { directory, error }
    } else if let BootstrapError::Disk(what) = error {
        failed(&directory, "force a bootstrap", io::Error::other(what))
    } else {
        failed(&directory, "force a bootstrap", io::Error::other(error))
    }
}
