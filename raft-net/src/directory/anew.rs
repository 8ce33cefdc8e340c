//! Founds a cluster anew from one directory, after most voters were lost.

use raft_core::Index;
use raft_core::replica::{ReplicaConfig, found_anew_ahead};

use super::*;

/// What founding a cluster anew from a directory would mean. Nothing has changed before [`perform`](FoundAnew::perform).
pub struct FoundAnew {
    /// What is kept, and what may be lost. Show it to somebody who can decide.
    pub report: FoundedAnew,
    directory: PathBuf,
    founding: FoundingRecord,
    files: DataFiles,
    repairs: Vec<DiskOp>,
    /// What the report was made from.
    source: (Journal, Restored, u64),
}

impl std::fmt::Debug for FoundAnew {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FoundAnew").field("report", &self.report).finish_non_exhaustive()
    }
}

/// For a cluster that lost most of its voters for ever: makes the member of this directory the only one, in a new epoch. See
/// [`journal::found_anew`].
///
/// # Errors
/// [`DirectoryError`]: among others, the directory is served, or the member is the only voter already.
pub fn found_anew(directory: &Path, config: &JournalConfig) -> Result<FoundAnew, DirectoryError> {
    found_anew_with(directory, config, None)
}

pub(crate) fn found_anew_with(
    directory: &Path,
    config: &JournalConfig,
    translate: Option<Translate>,
) -> Result<FoundAnew, DirectoryError> {
    if !exists(directory, PRIVATE_KEY) {
        return Err(DirectoryError::NotInitialised(directory.to_path_buf()));
    }
    let lock = lock::take(directory)?;
    let Inspected { recovery, mut founding, .. } =
        inspect(directory, config, OnDamage::Abstain, translate, |_, _| Ok(()))?;
    let files = DataFiles::new(directory.to_path_buf(), lock, Faults::default())
        .map_err(|error| failed(directory, "open", error))?;
    let repairs = recovery.ops().to_vec();
    let (journal, restored) = recovery.finish();
    let random = random()?;
    let report = journal::found_anew(journal.clone(), &restored, random)
        .map_err(|error| DirectoryError::FoundAnew { directory: directory.to_path_buf(), error })?;
    // The lost members may come back. This one must know their keys, to tell them that their epoch is over.
    for (member, contact) in &report.before.addresses {
        if let Ok(Contact { public, address, .. }) = contact.parse() {
            founding.members.retain(|known| known.member.id != member.id && known.public != public);
            founding.members.push(MemberRecord { member: *member, public, address: Some(address) });
        }
    }
    Ok(FoundAnew {
        report,
        directory: directory.to_path_buf(),
        founding,
        files,
        repairs,
        source: (journal, restored, random),
    })
}

impl FoundAnew {
    /// Founds the cluster anew. After a crash in between, begin again.
    ///
    /// # Errors
    /// The disk failed.
    pub fn perform(mut self) -> Result<(), DirectoryError> {
        self.repair()?;
        perform(&mut self.files, &self.report.ops)
    }

    /// As [`perform`](FoundAnew::perform), and the log goes on after `ahead`, so that no index of a lost entry is used again. See
    /// [`found_anew_ahead`]: `state` is the empty state, and `config` has the limits of the sessions.
    ///
    /// # Errors
    /// The disk failed, or the log can't be applied.
    pub fn perform_ahead<S: StateMachine>(
        mut self,
        state: S,
        config: &ReplicaConfig,
        ahead: Index,
    ) -> Result<(), DirectoryError> {
        self.repair()?;
        let ((journal, restored, random), (reader, _)) = (self.source, read::journal(&self.directory)?);
        let mut read = |file: &str, offset, bytes| reader.bytes(file, offset, bytes);
        let founded = found_anew_ahead((journal, &restored), random, (state, config), ahead, &mut read)
            .map_err(|error| failed(&self.directory, "apply its log", io::Error::other(error.what)))?;
        perform(&mut self.files, &founded.ops)
    }

    fn repair(&mut self) -> Result<(), DirectoryError> {
        write_twice(&self.directory, MEMBERS, self.founding.to_string().as_bytes())?;
        perform(&mut self.files, &self.repairs)
    }
}

fn perform(files: &mut DataFiles, ops: &[DiskOp]) -> Result<(), DirectoryError> {
    disk::perform(files, ops)
        .map(|_| ())
        .map_err(|what| DirectoryError::Founding(format!("it was not written: {what}")))
}
