//! Creates the directory of a new cluster that begins with a backup, or with a state.

use std::io::Read;

use raft_core::journal::Unfinished;
use raft_core::replica;
use raft_core::snapshot::{Source, SourceError};

use super::*;
use crate::clock::since_1970;

/// Restores a backup into a new data directory, whose member is the only voter of a new cluster.
///
/// Stop all old members first. Pass the same `config` and `state` as to [`Node::start`](crate::Node::start), which you
/// call next, and then add the other members again. [`Node::back_up`](crate::Node::back_up) has an example, and
/// `docs/how-to/operations.md` has the full procedure.
///
/// The directory must be absent or empty, and an on-disk store must be new. The cluster gets a new id, so
/// `config.cluster` must be `None`. The call blocks, and reads the backup once, as a stream.
///
/// # Indexes, sessions and time
///
/// The log continues at the current Unix time in microseconds, so indexes are not reused even if one backup is restored
/// twice. This needs a plausible clock: the date must be between mid-2025 and 2112, and the new index must be above the
/// backup's last index. Otherwise, the log continues at the backup's last index plus a random multiple of 2^32. Indexes,
/// and so fencing tokens, can then be lower than those issued after an earlier restore. The same can happen if this
/// machine's clock is behind the clock that the earlier restore used.
///
/// All sessions expire. Session ids have a random part, so two restores of one backup are very unlikely to issue the
/// same id. The probability is about 2^-47 multiplied by the number of entries in the two clusters.
///
/// The replicated time advances by the age of the backup. It can still be behind a time that a client has seen if the
/// backup was stale, or if the clock of either machine is wrong.
///
/// # Errors
/// Returns a [`DirectoryError`], for example if the backup is truncated or damaged. After an error or a crash once
/// writing has begun, the directory has the file `unfinished-restore`, and no node starts from it. Leave that file, and
/// call this function again with the same store.
pub fn restore<S: StateMachine>(
    config: &NodeConfig,
    state: S,
    mut backup: impl Read,
) -> Result<FoundingRecord, DirectoryError> {
    if config.cluster.is_some() {
        let what = "a restored cluster gets a new id, so leave `NodeConfig::cluster` unset";
        return Err(DirectoryError::Founding(String::from(what)));
    }
    let (directory, address) = (&config.directory, config.addresses.get(&config.id).copied());
    let address = address.or(Some(config.listen)).filter(|address| !address.ip().is_unspecified());
    let founding = begin(directory, (config.id, address), None, config.replica.raft.feature_level)?;
    let (mut files, journal, restored) = open_marked(directory, &config.journal, config.disk.faults.clone())?;
    let mut perform = |op| disk::perform(&mut files, &[op]).map(|_| ());
    replica::restore(
        (journal, &restored),
        state,
        &mut Stream(&mut backup),
        (since_1970(), random()?),
        &mut perform,
    )
    .map_err(|error| failed(directory, "restore the backup", io::Error::other(error)))?;
    Ok(founding)
}

/// Creates a cluster of one member whose initial state is `state`. The secret is stored in the directory.
///
/// Use it to import data. The new log continues after the entry `last`. An on-disk state must be open. It is only read,
/// so start the node with a new, empty database.
///
/// `kept` is the index of the last entry that `state` contains. For the state of a lost cluster, take the index of
/// `last` from [`index_after_loss`](raft_core::replica::index_after_loss), so that no index is reused. A read with an
/// index in between then fails with [`ClientError::Lost`](crate::ClientError::Lost). For any other state, pass
/// `last.index` as `kept`.
///
/// # Errors
/// Returns a [`DirectoryError`]. After an error or a crash, no node can start from the directory until you repeat the
/// call.
pub fn found_with<S: StateMachine>(
    directory: &Path,
    (id, address): (NodeId, Option<SocketAddr>),
    secret: &ClusterSecret,
    (state, kept): (&S, raft_core::Index),
    last: LogId,
) -> Result<FoundingRecord, DirectoryError> {
    let founding = begin(directory, (id, address), Some(secret), FeatureLevel::LATEST)?;
    let (mut files, journal, restored) =
        open_marked(directory, &JournalConfig::default(), Faults::default())?;
    let mut perform = |op| disk::perform(&mut files, &[op]).map(|_| ());
    begin_with((journal, &restored), (state, kept), last, &mut perform)
        .map_err(|error| failed(directory, "write the state", io::Error::other(error.to_string())))?;
    Ok(founding)
}

/// Marks and initialises the directory. An earlier attempt that has come so far keeps its member, whose name the store may have.
fn begin(
    directory: &Path,
    (id, address): (NodeId, Option<SocketAddr>),
    secret: Option<&ClusterSecret>,
    feature_level: FeatureLevel,
) -> Result<FoundingRecord, DirectoryError> {
    let is_marked = || {
        read::journal(directory)
            .is_ok_and(|(_, names)| Unfinished::among(&names) == Some(Unfinished::Restore))
    };
    if !is_marked() {
        make_empty(directory)?;
    }
    let lock = lock::take(directory)?;
    // Another process may have ended its restore before this one got the lock.
    if !is_marked() && exists(directory, PRIVATE_KEY) {
        return Err(DirectoryError::NotEmpty(directory.to_path_buf()));
    }
    let mut files = DataFiles::new(directory, lock, Faults::default())?;
    perform_ops(&mut files, &Unfinished::Restore.begin(), "initialise")?;
    if !read::is_initialised(directory)? {
        let member = MemberRecord { address, ..write_new_key(directory, id)? };
        let founding = FoundingRecord::new(vec![member]).map_err(DirectoryError::Founding)?;
        let founding = FoundingRecord { feature_level, ..founding };
        drop(files);
        return found_from(directory, &founding, secret).map(|()| founding);
    }
    let (own, mut founding) = (member(directory)?, read::members(directory)?);
    if own.member.id != id {
        return Err(DirectoryError::WrongNode {
            directory: directory.to_path_buf(),
            expected: id,
            found: own.member.id,
        });
    }
    founding.members = vec![MemberRecord { address, ..own }];
    if let Some(secret) = secret.filter(|secret| !secret.is_none()) {
        write_twice(directory, SECRET, Zeroizing::new(format!("{}\n", *secret.to_text())).as_bytes())?;
    }
    write_twice(directory, MEMBERS, founding.to_string().as_bytes())?;
    Ok(founding)
}

fn open_marked(
    directory: &Path,
    config: &JournalConfig,
    faults: Faults,
) -> Result<(DataFiles, Journal, Restored), DirectoryError> {
    let mut files = DataFiles::new(directory, lock::take(directory)?, faults)?;
    let recovery = Recovery::for_restore(config.clone(), &read::journal(directory)?.0)
        .map_err(|error| DirectoryError::Restore { directory: directory.to_path_buf(), error })?;
    perform_ops(&mut files, recovery.ops(), "write the state")?;
    let (journal, restored) = recovery.finish();
    Ok((files, journal, restored))
}

/// A reader as the source of a backup.
#[cfg_attr(not(feature = "groups"), allow(unreachable_pub))]
pub struct Stream<'a>(pub &'a mut dyn Read);

impl Source for Stream<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize, SourceError> {
        let mut filled = 0;
        while filled < buffer.len() {
            match self.0.read(&mut buffer[filled..]) {
                Ok(0) => break,
                Ok(count) => filled += count,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(SourceError { what: format!("it can't be read: {error}") }),
            }
        }
        Ok(filled)
    }
}
