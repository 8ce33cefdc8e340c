//! A backup under load and its restore, beside a copy of the store's file.

use std::error::Error;
use std::fs::{self, File};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::member::{backup, key_of, store};
use crate::rows::ROW_BYTES;

/// The load runs so long before the backup. Its pauses then are what those of the backup are compared with.
const BEFORE: Duration = Duration::from_secs(5);

pub(crate) fn measure(mebibytes: u64) -> Result<(), Box<dyn Error>> {
    let root = tempfile::tempdir()?;
    let root = root.path();
    let note = |name: &str, figure: u128| println!("| {name} | {figure} |");
    println!("| | {mebibytes} MiB |\n|---|---:|");
    let mut cluster = Cluster::filled(root, mebibytes << 20);
    cluster.take(1).shut_down();
    note("length of the store's file, MiB", (fs::metadata(store(root, 1))?.len() >> 20).into());
    note("a durable copy of that file, without load, ms", copy(&store(root, 1))?.as_millis());

    cluster.start(1);
    let (first, loaded) = (cluster.begin_load(1), Instant::now());
    thread::sleep(BEFORE);
    note(
        "peak resident memory before the backup, MiB",
        (cluster.process(1).peak_memory_bytes() >> 20).into(),
    );
    let began = Instant::now();
    cluster.ask(1, "backup");
    let ended = Instant::now();
    cluster.ask(1, "rest");
    let acknowledged = cluster.process(1).take_acknowledged();
    note("backup under load, ms", (ended - began).as_millis());
    note("length of the backup, MiB", (fs::metadata(backup(root))?.len() >> 20).into());
    note("a durable copy of the backup, without load, ms", copy(&backup(root))?.as_millis());
    note("peak resident memory with the backup, MiB", (cluster.process(1).peak_memory_bytes() >> 20).into());
    for (name, span) in [("before", loaded..began), ("during", began..ended)] {
        let within = acknowledged.iter().map(|(_, at)| *at).filter(|at| span.contains(at));
        let moments: Vec<_> = [span.start].into_iter().chain(within).chain([span.end]).collect();
        let pause = moments.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default();
        let rate = (moments.len() as u128 - 2) * 1_000_000 / (span.end - span.start).as_micros();
        note(&format!("writes a second {name} the backup"), rate);
        note(&format!("longest pause of the writes {name} the backup, ms"), pause.as_millis());
    }
    cluster.take(1).shut_down();

    let kept: Vec<u64> = acknowledged.iter().filter(|(_, at)| *at < began).map(|(stamp, _)| *stamp).collect();
    for (id, way, name) in [(2, "restore", "restore"), (1, "recover", "forced bootstrap")] {
        let began = Instant::now();
        cluster.start_by(way, id);
        cluster.ask(id, "stamp 0");
        note(&format!("{name}, until the first answer, ms"), began.elapsed().as_millis());
        note("peak resident memory meanwhile, MiB", (cluster.process(id).peak_memory_bytes() >> 20).into());
        for stamp in &kept {
            let key = key_of(*stamp, (mebibytes << 20) / ROW_BYTES);
            assert!(
                cluster.ask(id, &format!("stamp {key}")) >= first,
                "the {name} has lost the write {stamp}"
            );
        }
        cluster.take(id).shut_down();
    }
    println!("Both have all {} writes that were acknowledged before the backup.", kept.len());
    Ok(())
}

pub(crate) fn copy(file: &Path) -> std::io::Result<Duration> {
    let (began, copy) = (Instant::now(), file.with_extension("copy"));
    fs::copy(file, &copy)?;
    File::open(&copy)?.sync_all()?;
    let took = began.elapsed();
    fs::remove_file(copy).map(|()| took)
}
