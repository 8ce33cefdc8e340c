//! Members join under load and are restarted one after the other, beside a copy of the store's file and its installation.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::backup::copy;
use crate::cluster::Cluster;
use crate::member::{backup, data_directory, store};

/// How long each member is down.
const DOWN: Duration = Duration::from_secs(10);
/// A longer snapshot is a copy of the state.
const CHECKPOINT_BYTES_MAX: u64 = 512 << 10;

pub(crate) fn measure(mebibytes: u64) -> Result<(), Box<dyn Error>> {
    let root = tempfile::tempdir()?;
    let root = root.path();
    let note = |name: &str, figure: u128| println!("| {name} | {figure} |");
    println!("| | {mebibytes} MiB |\n|---|---:|");
    let mut cluster = Cluster::filled(root, mebibytes << 20);
    cluster.ask(1, "backup");
    cluster.take(1).shut_down();
    let copying = copy(&backup(root))?;
    note("a durable copy of a file with the state, ms", copying.as_millis());
    let began = Instant::now();
    cluster.start_by("restore", 2);
    cluster.ask(2, "stamp 0");
    let installing = began.elapsed();
    note("its installation, ms", installing.as_millis());
    cluster.take(2).shut_down();
    fs::remove_dir_all(data_directory(root, 2))?;
    [store(root, 2), backup(root)].iter().try_for_each(fs::remove_file)?;

    cluster.start(1);
    cluster.ask(1, "stamp 0");
    for id in [2, 3] {
        let (joined, copies) = watch_copies(root, || cluster.add_under_load(id));
        note(&format!("member {id} joins under load, ms"), joined.after.as_millis());
        note(
            "in percent of that copy and installation",
            100 * joined.after.as_micros() / (copying + installing).as_micros(),
        );
        note(
            "copies that it has received",
            copies.iter().filter(|(member, _)| *member == id).count() as u128,
        );
        note("writes a second meanwhile", joined.writes as u128 * 1_000_000 / joined.after.as_micros());
        note("longest pause of the writes, ms", joined.pause.as_millis());
    }
    let ((), copies) = watch_copies(root, || (1..=3).for_each(|id| cluster.restart_under_load(id, DOWN)));
    note(
        &format!("copies in a rolling restart under load, each member down for {DOWN:?}"),
        copies.len() as u128,
    );
    note("peak resident memory, MiB", (cluster.compare_and_end() >> 20).into());
    Ok(())
}

/// Also returns the copies that were in the data directories meanwhile: the member, and the file. It tells when each came and went.
fn watch_copies<T>(root: &Path, work: impl FnOnce() -> T) -> (T, Vec<(u64, String)>) {
    let (is_over, began) = (AtomicBool::new(false), Instant::now());
    let watch = || {
        let (before, mut seen) = (copies(root), BTreeMap::new());
        while !is_over.load(Ordering::Relaxed) {
            for file in copies(root).into_iter().filter(|file| !before.contains(file)) {
                seen.entry(file).or_insert([began.elapsed(); 2])[1] = began.elapsed();
            }
            thread::sleep(Duration::from_millis(100));
        }
        seen.iter().for_each(|((id, name), [from, to])| {
            eprintln!("member {id} has {name} from {from:.1?} to {to:.1?}")
        });
        seen.into_keys().collect()
    };
    thread::scope(|scope| {
        let watcher = scope.spawn(watch);
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
        is_over.store(true, Ordering::Relaxed);
        let copies = watcher.join().expect("it only reads");
        (result.unwrap_or_else(|panic| std::panic::resume_unwind(panic)), copies)
    })
}

fn copies(root: &Path) -> Vec<(u64, String)> {
    let of_member = |id| {
        let files = fs::read_dir(data_directory(root, id)).into_iter().flatten().flatten();
        let long = files.filter(|file| file.metadata().is_ok_and(|it| it.len() > CHECKPOINT_BYTES_MAX));
        long.map(move |file| (id, file.file_name().to_string_lossy().into_owned()))
    };
    (1..=3).flat_map(of_member).filter(|(_, name)| name.starts_with("snapshot-")).collect()
}
