//! Creates the directory of a new cluster that begins with a state.

use super::*;

/// Creates the directory of the only member of a new cluster whose log begins with `state`, as if all entries through `last` had been
/// applied to it: a backup is restored. The directory keeps the secret.
///
/// The directory must be absent or empty. After a crash, a directory whose name ends in `.part` is left beside it, or in it: remove
/// that, and empty the directory.
///
/// # Errors
/// [`DirectoryError`].
pub fn found_with<S: StateMachine>(
    directory: &Path,
    (id, address): (NodeId, Option<SocketAddr>),
    secret: &ClusterSecret,
    (state, last): (&S, LogId),
) -> Result<FoundingRecord, DirectoryError> {
    // Without a slash at the end, which would put the part inside.
    let directory: &Path = &directory.components().collect::<PathBuf>();
    // One that exists may be the root of a volume, which nothing can replace.
    let exists = directory.exists();
    let part = if exists {
        make_empty(directory)?;
        directory.join(".part")
    } else {
        let mut name = directory.as_os_str().to_owned();
        name.push(".part");
        PathBuf::from(name)
    };
    let member = MemberRecord { address, ..generate(&part, id)? };
    let founding = FoundingRecord::new(vec![member]).map_err(DirectoryError::Founding)?;
    found_alone(&part, &founding, secret)?;
    let lock = lock::take(&part)?;
    let Inspected { recovery, .. } =
        inspect(&part, &JournalConfig::default(), OnDamage::Refuse, None, |_, _| Ok(()))?;
    let mut files = DataFiles::new(part.clone(), lock, Faults::default())
        .map_err(|error| failed(&part, "open", error))?;
    let refused = |what: String| failed(&part, "write the state", io::Error::other(what));
    disk::perform(&mut files, recovery.ops()).map_err(refused)?;
    let (journal, restored) = recovery.finish();
    let mut perform = |op| disk::perform(&mut files, &[op]).map(|_| ());
    begin_with((journal, &restored), state, last, &mut perform)
        .map_err(|error| refused(error.to_string()))?;
    drop(files);
    let finished = if exists {
        move_up(&part, directory)
    } else {
        fs::rename(&part, directory).and_then(|()| sync_parent(directory))
    };
    finished.map_err(|error| failed(directory, "create", error))?;
    Ok(founding)
}

/// Moves all files into the directory above. No node starts from it before the key is there, which comes last.
fn move_up(part: &Path, directory: &Path) -> io::Result<()> {
    let names = fs::read_dir(part)?.map(|file| Ok(file?.file_name())).collect::<io::Result<Vec<_>>>()?;
    let (keys, others): (Vec<_>, Vec<_>) =
        names.iter().partition(|name| name.to_string_lossy().starts_with(PRIVATE_KEY));
    for names in [others, keys] {
        names.into_iter().try_for_each(|name| fs::rename(part.join(name), directory.join(name)))?;
        File::open(directory)?.sync_all()?;
    }
    fs::remove_dir(part)
}
