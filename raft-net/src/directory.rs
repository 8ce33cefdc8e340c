//! Creates, checks and restores data directories.
//!
//! A data directory holds a member's identity, private key, log and snapshots. You create it once with a function of
//! this module, and [`Node::start`](crate::Node::start) then locks and recovers it at every start. A member that starts
//! from a file copy of its directory notices that, and does not trust its own log until it has caught up with a leader.
//! **It cannot notice that a volume or a virtual machine was rolled back**, unless another member tells it.
//!
//! | To create | Call |
//! |---|---|
//! | a cluster on one machine | [`initialise_set`] |
//! | a cluster on several machines | [`generate`] and then [`create_cluster`], on each machine |
//! | a cluster that begins with one member | [`generate`] and then [`found_alone`] |
//! | a cluster that begins with an existing state | [`found_with`] |
//! | a new member of a running cluster | [`prepare`] |
//! | a cluster from a backup | [`restore`] |
//! | a cluster from one surviving directory | [`plan_forced_bootstrap`] |
//!
//! These functions block, and those that create a key compute it on the caller's thread. [`verify`] checks a directory
//! without changing it, and [`back_up`] takes a backup from the directory of a stopped node.
//!
//! # Example
//!
//! The members of a cluster on several machines exchange their public keys first, so that no private key leaves its
//! machine. Both kinds of record convert to and from text with `to_string` and `parse`.
//!
//! ```
//! use raft_net::NodeId;
//! use raft_net::directory::{self, FoundingRecord};
//!
//! # let root = tempfile::tempdir()?;
//! # let path = root.path().join("1");
//! # let record_2 = directory::generate(&root.path().join("2"), NodeId(2))?;
//! # let record_3 = directory::generate(&root.path().join("3"), NodeId(3))?.to_string().parse()?;
//! // 1. On each machine: create the member's identity and key.
//! let record = directory::generate(&path, NodeId(1))?;
//!
//! // 2. On one machine: combine the records of all members.
//! let founding = FoundingRecord::new(vec![record, record_2, record_3])?;
//!
//! // 3. On each machine: complete the directory, with that same founding record.
//! directory::create_cluster(&path, &founding)?;
//! assert!(directory::is_of_cluster(&path)?);
//! # assert_eq!(founding.to_string().parse::<FoundingRecord>()?, founding);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! If a crash interrupts `generate`, wipe the directory and call it again. If a crash interrupts `create_cluster`, just
//! call it again.
//!
//! # Files
//!
//! ```text
//! lock           locked while a node runs, as is the directory itself; empty
//! private-key    this member and its key, mode 0600
//! members        the founding record: the cluster, and each member's id, incarnation and public key
//! cluster-secret the secret that all members share, if the program keeps it here; mode 0600
//! *.copy         second copies of these three files, in case a sector is damaged
//! origin         its own birth time, which shows whether the directory was copied
//! addresses      the members' addresses in the settings of the last start, at which a forced bootstrap asks them
//! (the files of the log and the snapshots: see raft_core::journal)
//! ```
//!
//! # File systems
//!
//! The file system must support locks, and syncing of both files and directories. A new directory must be empty, except
//! for entries such as `lost+found`, `.snapshot` and `.zfs`. Later it may hold other files too.
//!
//! - **If the directory is removed, moved, unmounted or replaced**, the node stops with
//!   [`StopReason::DiskFailed`](crate::StopReason::DiskFailed), which names the path. It also stops if a file that the
//!   next start needs is removed, or if a file that it writes is replaced. The node checks twice a second, and
//!   acknowledges writes until it notices. It never changes a directory that has replaced its own. This check does
//!   not cover the files of an on-disk [store](crate::store), but the redb adapter checks its own file at each sync.
//! - **If the file system reports no size**, like ramfs, an unlimited tmpfs and many FUSE file systems, the node keeps
//!   no reserve of free space. It learns of a full disk only when a write fails.
//! - **If the file system cannot preallocate**, the node still fills each new log segment with zeros.
//! - **On copy-on-write file systems** such as btrfs and ZFS, writes to a preallocated segment need new space, and the
//!   file system's own snapshots keep the space of removed files. A write can therefore fail once the reserve is used
//!   up. The node then stops without losing data. Choose a larger [reserve](crate::DiskConfig::reserve_bytes).

pub(crate) mod beginning;
mod forced_bootstrap;
mod migration;
mod read;
mod record;
mod stored;
mod survey;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::net::SocketAddr;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use zeroize::Zeroizing;

use raft_core::journal::{
    self, Directory, DiskOp, FoundedAnew, Journal, JournalConfig, OnDamage, ReadFailed, Recovery,
    RecoveryReport, Translate,
};
use raft_core::replica::{StateMachine, begin_with};
use raft_core::{
    ClusterId, Configuration, Epoch, FeatureLevel, Identity, Incarnation, LogId, Member, NodeId,
    RestoreError, Restored,
};

use crate::config::NodeConfig;
use crate::contact::Contact;
use crate::disk::names::{self, COPY};
use crate::disk::{self, DataFiles, DataReader, Faults, lock, origin};
use crate::error::{DirectoryError, failed};
use crate::secure::{ClusterSecret, KeyError, PrivateKey};

pub use beginning::{found_with, restore};
pub use forced_bootstrap::{ForcedBootstrapPlan, plan_forced_bootstrap};
pub use record::{FoundingRecord, MemberRecord};
pub use stored::{back_up, read_state};

pub use crate::error::Alive;

const PRIVATE_KEY: &str = names::TWICE[0];
const MEMBERS: &str = names::TWICE[1];
const SECRET: &str = names::TWICE[2];
/// A file that is being written, before it gets its name. A crash may leave it.
const TEMPORARY: &str = "temporary";
/// The files of this module. All others belong to the journal.
const OURS: &[&str] = &[
    lock::NAME,
    origin::NAME,
    origin::TEMPORARY,
    PRIVATE_KEY,
    "private-key.copy",
    MEMBERS,
    "members.copy",
    SECRET,
    "cluster-secret.copy",
    survey::ADDRESSES,
    UNFINISHED,
    FORMER_MEMBERS,
    TEMPORARY,
];
/// The name of an optional marker file, which your program may create while it is still adding nodes to a new cluster.
/// The library neither creates nor reads this file.
pub const UNFINISHED: &str = "unfinished-setup";
/// The file in which raft-kv keeps the addresses of the members from before a forced bootstrap.
#[doc(hidden)]
pub const FORMER_MEMBERS: &str = "former-members";

/// Creates a data directory with a new member's identity and private key, and returns the member's public record.
///
/// This is the first of two steps: continue with [`create_cluster`] or [`join`]. The [module](self) has an example.
/// `directory` must be absent or empty; entries of a new volume, such as `lost+found`, do not count.
///
/// # Errors
/// Returns a [`DirectoryError`]. A directory that is not empty is left unchanged.
pub fn generate(directory: &Path, id: NodeId) -> Result<MemberRecord, DirectoryError> {
    make_empty(directory)?;
    let _lock = lock::take(directory)?;
    write_new_key(directory, id)
}

fn write_new_key(directory: &Path, id: NodeId) -> Result<MemberRecord, DirectoryError> {
    let key = PrivateKey::generate().map_err(|error| DirectoryError::Random(error.to_string()))?;
    let member = Member { id, incarnation: Incarnation(random()?) };
    write_twice(directory, PRIVATE_KEY, record::private_key_text(member, &key).as_bytes())?;
    Ok(MemberRecord { member, public: key.public(), address: None })
}

/// Reads the member's public record from a directory that [`generate`] has created. The directory need not belong to a
/// cluster yet. The returned record has no address.
///
/// # Errors
/// Returns a [`DirectoryError`].
pub fn member(directory: &Path) -> Result<MemberRecord, DirectoryError> {
    let (member, key) = read_private_key(directory)?;
    Ok(MemberRecord { member, public: key.public(), address: None })
}

/// Reads the cluster secret that [`prepare`], [`join`], [`found_alone`] or [`found_with`] has stored in a directory.
///
/// Returns `None` if the directory has no secret, as after [`create_cluster`].
///
/// # Errors
/// Returns [`DirectoryError::Io`] or [`DirectoryError::Damaged`].
pub fn kept_secret(directory: &Path) -> Result<Option<ClusterSecret>, DirectoryError> {
    if !exists(directory, SECRET) {
        return Ok(None);
    }
    read::either(directory, SECRET, |text| text.parse().map_err(|error: KeyError| error.to_string()))
        .map(Some)
}

/// Returns whether a directory belongs to a member of a cluster. This is `false` after [`generate`], until the
/// directory is completed with a founding record.
///
/// # Errors
/// Returns a [`DirectoryError`], for example if a restore into the directory is unfinished.
pub fn is_of_cluster(directory: &Path) -> Result<bool, DirectoryError> {
    match read::journal(directory) {
        Ok((_, names)) if journal::Unfinished::among(&names) == Some(journal::Unfinished::Restore) => {
            let error = journal::Unfinished::Restore.refusal();
            Err(DirectoryError::Restore { directory: directory.to_path_buf(), error })
        }
        Err(DirectoryError::NotInitialised(_)) => Ok(false),
        Err(error) => Err(error),
        Ok((_, files)) if !files.iter().any(|name| names::is_of_journal(name)) => Ok(false),
        // The log of a member that has run. It may be long, and its recovery reads it anyway.
        Ok((_, names)) if names.iter().any(|name| name.starts_with("segment-")) => Ok(true),
        Ok(_) => read::is_initialised(directory),
    }
}

/// Completes a directory from [`generate`] as a member of a new cluster. A node can then start from it.
///
/// Call it on each machine with the same founding record. The [module](self) has an example.
///
/// # Errors
/// Returns a [`DirectoryError`]: for example, if the record does not list this directory's member and key, or if the
/// directory already belongs to a cluster.
pub fn create_cluster(directory: &Path, founding: &FoundingRecord) -> Result<(), DirectoryError> {
    found_from(directory, founding, None)
}

/// Completes a directory from [`generate`] as the only member of a new cluster, and stores the secret in it.
///
/// # Errors
/// As [`create_cluster`].
pub fn found_alone(
    directory: &Path,
    founding: &FoundingRecord,
    secret: &ClusterSecret,
) -> Result<(), DirectoryError> {
    found_from(directory, founding, Some(secret))
}

fn found_from(
    directory: &Path,
    founding: &FoundingRecord,
    secret: Option<&ClusterSecret>,
) -> Result<(), DirectoryError> {
    let voters = founding.members.iter().map(|record| record.member);
    let voters = Configuration { feature_level: founding.feature_level, ..Configuration::of_voters(voters) };
    initialise(directory, founding, &voters, secret)
}

/// Completes a directory from [`generate`] as a future member of a running cluster, and stores the secret in it. Most
/// programs call [`prepare`] instead, which does both steps. You must list the current members and this new member in
/// `members`. A node that starts from the directory waits until it has been added, for example by
/// [`Node::change_membership`](crate::Node::change_membership).
///
/// # Errors
/// As [`create_cluster`].
pub fn join(
    directory: &Path,
    members: &FoundingRecord,
    secret: &ClusterSecret,
) -> Result<(), DirectoryError> {
    initialise(directory, members, &Configuration::default(), Some(secret))
}

/// Creates the data directory of a member that will join a running cluster, and returns that member's record.
///
/// `members` comes from [`Node::record`](crate::Node::record) at any member, and `address` is where the others will
/// reach the new member. The secret is stored in the directory. Next, start a node from the directory, and pass the
/// returned record to [`Node::add_member`](crate::Node::add_member), which has an example, or to
/// [`Node::replace_member`](crate::Node::replace_member).
///
/// # Errors
/// Returns the errors of [`generate`] and [`join`], which this function combines. A failed call can leave files behind.
/// Delete them before you try again, but only if the directory was empty before the call.
pub fn prepare(
    directory: &Path,
    id: NodeId,
    address: SocketAddr,
    members: &FoundingRecord,
    secret: &ClusterSecret,
) -> Result<MemberRecord, DirectoryError> {
    if members.members.iter().all(|record| record.member.id == id) {
        let what =
            format!("it lists no member but {id}, so the newcomer would know nobody; give it another number");
        return Err(DirectoryError::Founding(what));
    }
    let newcomer = MemberRecord { address: Some(address), ..generate(directory, id)? };
    // The newcomer may replace the member that has its number. During an earlier replacement, a number has two members.
    let by_number =
        members.members.iter().chain([&newcomer]).map(|record| (record.member.id, record.clone()));
    let all = by_number.collect::<BTreeMap<_, _>>().into_values().collect();
    join(directory, &FoundingRecord { members: all, ..members.clone() }, secret)?;
    Ok(newcomer)
}

fn initialise(
    directory: &Path,
    record: &FoundingRecord,
    configuration: &Configuration,
    secret: Option<&ClusterSecret>,
) -> Result<(), DirectoryError> {
    record.check().map_err(DirectoryError::Founding)?;
    if record.feature_level > FeatureLevel::LATEST {
        return Err(DirectoryError::Founding(String::from("a newer version wrote it; use that one")));
    }
    let lock = lock::take(directory)?;
    let (member, key) = read_private_key(directory)?;
    if !record.lists(member, key.public()) {
        let own = MemberRecord { member, public: key.public(), address: None };
        let what = format!("it does not list this member, which is: {own}");
        return Err(DirectoryError::Founding(what));
    }
    if read::is_initialised(directory)? {
        return Err(DirectoryError::NotEmpty(directory.to_path_buf()));
    }
    if let Some(secret) = secret.filter(|secret| !secret.is_none()) {
        let text = Zeroizing::new(format!("{}\n", *secret.to_text()));
        write_twice(directory, SECRET, text.as_bytes())?;
    }
    write_twice(directory, MEMBERS, record.to_string().as_bytes())?;
    let identity = Identity { cluster: record.cluster, epoch: record.epoch, member };
    let mut files = DataFiles::new(directory, lock, Faults::default())?;
    perform_ops(&mut files, &journal::initialise(identity, configuration), "initialise")
}

/// Creates the data directories of all members of a new cluster, on one machine.
///
/// Missing parent directories are created too. This suits tests and demos. For several machines, see the
/// [module's example](self).
///
/// # Example
/// ```
/// use raft_net::{NodeId, directory};
///
/// let root = tempfile::tempdir()?;
/// let members = [1, 2, 3].map(|id| (NodeId(id), root.path().join(id.to_string())));
/// let founding = directory::initialise_set(&members)?;
/// assert_eq!(founding.members.len(), 3);
///
/// // It never overwrites an existing directory.
/// assert!(directory::initialise_set(&members).is_err());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Errors
/// Returns a [`DirectoryError`]. The directories that were created before the failure remain, and you must wipe them
/// before you try again.
pub fn initialise_set(directories: &[(NodeId, PathBuf)]) -> Result<FoundingRecord, DirectoryError> {
    let (cluster, epoch) = (ClusterId(random()?), Epoch(0));
    let feature_level = FeatureLevel::LATEST;
    let mut founding = FoundingRecord { cluster, epoch, feature_level, members: Vec::new() };
    for (id, directory) in directories {
        founding.members.push(generate(directory, *id)?);
    }
    for (_, directory) in directories {
        create_cluster(directory, &founding)?;
    }
    Ok(founding)
}

/// Reads the founding record of an initialised directory. It changes nothing, and works while a node is running there.
///
/// # Errors
/// [`DirectoryError`].
pub fn founding_record(directory: &Path) -> Result<FoundingRecord, DirectoryError> {
    read::members(directory)
}

/// Returns whether a process, such as a running node, currently holds the directory's lock. The call creates no file.
///
/// # Errors
/// Returns [`DirectoryError::Io`].
pub fn is_served(directory: &Path) -> Result<bool, DirectoryError> {
    lock::is_held(directory)
}

/// Opens the journal files of a data directory for reading. Pass the result to [`journal::read`], [`Recovery`] or
/// [`replay_directory`](raft_core::replica::replay_directory). The call changes nothing, and does not need the key
/// files.
///
/// # Errors
/// Returns [`DirectoryError::NotInitialised`] if the directory does not exist, or [`DirectoryError::Io`].
pub fn journal_files(directory: &Path) -> Result<impl Directory + use<>, DirectoryError> {
    read::journal(directory).map(|(reader, _)| reader)
}

/// A locked and recovered directory.
pub(crate) struct Opened {
    pub(crate) files: DataFiles,
    pub(crate) reader: DataReader,
    pub(crate) journal: Journal,
    pub(crate) restored: Restored,
    pub(crate) report: RecoveryReport,
    pub(crate) key: PrivateKey,
    pub(crate) founding: FoundingRecord,
}

/// Locks a directory, checks its node and cluster, and recovers its journal.
pub(crate) fn open(config: &NodeConfig, translate: Option<Translate>) -> Result<Opened, DirectoryError> {
    let directory = config.directory.as_path();
    if !exists(directory, PRIVATE_KEY) && !exists(directory, MEMBERS) {
        // This is not a data directory, so create no lock file in it.
        return Err(DirectoryError::NotInitialised(directory.to_path_buf()));
    }
    let lock = lock::take(directory)?;
    let (mut reader, (member, key), founding) =
        identify(directory, |member, founding| check(config, member, founding))?;
    reader.check_origin();
    let recovery =
        plan_recovery(directory, (&reader, member, &founding), &config.journal, config.on_damage, translate)?;
    let mut files = DataFiles::new(directory, lock, config.disk.faults.clone())?;
    perform_ops(&mut files, recovery.ops(), "recover")?;
    files.renew_origin();
    let own = (recovery.identity().member, &key);
    if migration::is_early(directory) {
        migration::finish(directory, own, &founding)?;
    }
    // One whole copy is enough for now.
    if let Err(error) = mend_copies(directory, own, &founding) {
        tracing::warn!(%error, "a second copy of a small file can't be written");
    }
    if let Err(error) = survey::record_addresses(config) {
        tracing::warn!(%error, "a forced bootstrap from this directory may not find the running members");
    }
    if let Some((file, bytes)) = recovery.resumed() {
        tracing::info!(file, bytes, "a part of a snapshot has arrived before this start; it is kept");
    }
    let report = recovery.report().clone();
    let (journal, restored) = recovery.finish();
    Ok(Opened { files, reader, journal, restored, report, key, founding })
}

/// The result of [`verify`]: what a starting node would find in the directory.
#[derive(Debug)]
pub struct Verified {
    /// The directory's founding record.
    pub founding: FoundingRecord,
    /// The repairs and truncations that recovery would make.
    pub report: RecoveryReport,
    /// The state that a node would start from.
    pub restored: Restored,
}

/// Checks a data directory as a starting node would, but changes nothing. No node may be running on the directory.
///
/// # Errors
/// The error that a start would return.
pub fn verify(
    directory: &Path,
    config: &JournalConfig,
    on_damage: OnDamage,
) -> Result<Verified, DirectoryError> {
    let (reader, (member, _), founding) = identify(directory, |_, _| Ok(()))?;
    let recovery = plan_recovery(directory, (&reader, member, &founding), config, on_damage, None)?;
    let report = recovery.report().clone();
    Ok(Verified { founding, report, restored: recovery.finish().1 })
}

/// Reads the journal, and checks that it belongs to this member and cluster. The recovery's operations are not performed.
fn plan_recovery(
    directory: &Path,
    (reader, member, founding): (&DataReader, Member, &FoundingRecord),
    config: &JournalConfig,
    on_damage: OnDamage,
    translate: Option<Translate>,
) -> Result<Recovery, DirectoryError> {
    let restore = |error| DirectoryError::Restore { directory: directory.to_path_buf(), error };
    let recovery =
        Recovery::start_translating(config.clone(), reader, on_damage, translate).map_err(restore)?;
    check_journal(directory, member, founding, recovery.identity())?;
    Ok(recovery)
}

/// Reads the files of this module, and checks that they name the same member.
fn identify(
    directory: &Path,
    check: impl FnOnce(Member, &FoundingRecord) -> Result<(), DirectoryError>,
) -> Result<(DataReader, (Member, PrivateKey), FoundingRecord), DirectoryError> {
    let (reader, names) = read::journal(directory)?;
    if names.is_empty() {
        return Err(DirectoryError::NotInitialised(directory.to_path_buf()));
    }
    let (member, key) = read_private_key(directory)?;
    let founding = read::members(directory)?;
    check(member, &founding)?;
    if !founding.lists(member, key.public()) {
        let own = MemberRecord { member, public: key.public(), address: None };
        let what = format!("it does not list this directory's own member, which is: {own}");
        return Err(DirectoryError::Mixed { path: directory.join(MEMBERS), what });
    }
    Ok((reader, (member, key), founding))
}

fn check(config: &NodeConfig, member: Member, founding: &FoundingRecord) -> Result<(), DirectoryError> {
    let directory = config.directory.clone();
    if member.id != config.id {
        return Err(DirectoryError::WrongNode { directory, expected: config.id, found: member.id });
    }
    match config.cluster {
        Some(expected) if expected != founding.cluster => {
            Err(DirectoryError::WrongCluster { directory, expected, found: founding.cluster })
        }
        Some(_) | None => Ok(()),
    }
}

fn check_journal(
    directory: &Path,
    member: Member,
    founding: &FoundingRecord,
    journal: Identity,
) -> Result<(), DirectoryError> {
    let expected = Identity { cluster: founding.cluster, epoch: founding.epoch, member };
    if journal == expected {
        return Ok(());
    }
    let words = |identity: Identity| {
        let Identity { cluster, epoch, member } = identity;
        format!("{member} of cluster {:016x}, epoch {}", cluster.0, epoch.0)
    };
    let what =
        format!("the journal is of {}, the keys and members are of {}", words(journal), words(expected));
    Err(DirectoryError::Mixed { path: directory.to_path_buf(), what })
}

fn read_private_key(directory: &Path) -> Result<(Member, PrivateKey), DirectoryError> {
    read::either(directory, PRIVATE_KEY, record::parse_private_key)
}

fn make_empty(directory: &Path) -> Result<(), DirectoryError> {
    let absent: Vec<&Path> =
        directory.ancestors().take_while(|path| !path.as_os_str().is_empty() && !path.exists()).collect();
    let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(directory);
    made.and_then(|()| absent.into_iter().try_for_each(sync_parent))
        .map_err(|error| failed(directory, "create", error))?;
    for entry in fs::read_dir(directory).map_err(|error| failed(directory, "list", error))? {
        let name = entry.map_err(|error| failed(directory, "list", error))?.file_name();
        // What a crash of `generate` may leave, and what the root of a new volume has.
        if name != lock::NAME && name != TEMPORARY && !name.to_str().is_some_and(names::is_of_volume) {
            return Err(DirectoryError::NotEmpty(directory.to_path_buf()));
        }
    }
    Ok(())
}

/// Makes the name of a file or directory durable.
pub(crate) fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new(".")))?
        .sync_all()
}

/// Whether there is a copy of a small file.
fn exists(directory: &Path, name: &str) -> bool {
    directory.join(name).exists() || directory.join(name.to_owned() + COPY).exists()
}

/// Writes both copies of a small file.
fn write_twice(directory: &Path, name: &str, bytes: &[u8]) -> Result<(), DirectoryError> {
    write_file(directory, name, bytes)?;
    write_file(directory, &(name.to_owned() + COPY), bytes)
}

/// The same as [`mend_copies`], for a node that runs.
pub(crate) fn mend_while_running(directory: &Path) {
    let repair = || {
        let (member, key) = read_private_key(directory)?;
        mend_copies(directory, (member, &key), &read::members(directory)?)
    };
    if let Err(error) = repair() {
        tracing::error!(%error, "scrubbing can't check or repair a small file, so this node may not start again");
    }
}

/// Makes the copies of the small files equal again, if one is damaged, missing or old.
fn mend_copies(
    directory: &Path,
    (member, key): (Member, &PrivateKey),
    founding: &FoundingRecord,
) -> Result<(), DirectoryError> {
    let secret = kept_secret(directory)?.map(|secret| Zeroizing::new(format!("{}\n", *secret.to_text())));
    let wanted = [
        (PRIVATE_KEY, Some(Zeroizing::new(record::private_key_text(member, key)))),
        (MEMBERS, Some(Zeroizing::new(founding.to_string()))),
        (SECRET, secret),
    ];
    for (name, text) in wanted {
        let Some(text) = text else { continue };
        let is_same = |name: &str| {
            fs::read(directory.join(name)).is_ok_and(|bytes| *Zeroizing::new(bytes) == *text.as_bytes())
        };
        if !is_same(name) || !is_same(&(name.to_owned() + COPY)) {
            tracing::warn!(directory = %directory.display(), name, "a copy of a small file was damaged or missing, and is written again");
            write_twice(directory, name, text.as_bytes())?;
        }
    }
    Ok(())
}

/// Writes a file whole or not at all: writes it under a temporary name, syncs it and renames it.
fn write_file(directory: &Path, name: &str, bytes: &[u8]) -> Result<(), DirectoryError> {
    let (temporary, path) = (directory.join(TEMPORARY), directory.join(name));
    let write = || {
        let mut file =
            File::options().create(true).truncate(true).write(true).mode(0o600).open(&temporary)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        fs::rename(&temporary, &path)?;
        File::open(directory)?.sync_all()
    };
    write().map_err(|error| failed(&path, "write", error))
}

/// Performs operations of the journal. `doing` names their purpose in an error.
fn perform_ops(files: &mut DataFiles, ops: &[DiskOp], doing: &'static str) -> Result<(), DirectoryError> {
    disk::perform(files, ops).map_err(|what| failed(files.directory(), doing, io::Error::other(what)))?;
    Ok(())
}

fn random() -> Result<u64, DirectoryError> {
    getrandom::u64().map_err(|error| DirectoryError::Random(error.to_string()))
}
