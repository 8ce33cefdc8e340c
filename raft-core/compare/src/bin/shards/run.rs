//! The phases of one run of one side.

use std::fs::{self, File};
use std::path::Path;
use std::time::{Duration, Instant};

use raft_compare::tally::Tally;

use crate::Result;
use crate::clients::{PAYLOAD, led_by};
use crate::cluster::{Cluster, Node};
use crate::meter::Meter;
use crate::settings::{NODES, Settings};

/// The restart has so many commands of each group, so that the faster side has no longer log.
const FIRST_COMMANDS: u64 = 4;
/// Buffers and congestion windows grow in this time.
const WARM_UP: Duration = Duration::from_millis(400);

type Figures = Vec<(&'static str, f64)>;

pub fn measure<N: Node>(settings: &Settings, groups: usize, path: &Path) -> Result<Figures> {
    let (live, copy) = (path.join("live"), path.join("copy"));
    let mut cluster = Cluster::<N>::open(settings, groups, &live)?;
    N::form(&mut cluster)?;
    load(&mut cluster, 1, FIRST_COMMANDS, Duration::MAX)?;
    check_replicas(&mut cluster)?;
    copy_nodes(&live, &copy)?;
    let formed = Meter::read()?;
    load(&mut cluster, settings.window, u64::MAX, WARM_UP)?;
    let earlier: u64 = cluster.hosts.iter().flat_map(|host| &host.clients.replies).sum();

    let start = Meter::read()?;
    load(&mut cluster, settings.window, u64::MAX, settings.duration)?;
    let end = Meter::read()?;
    let commands = (check_replicas(&mut cluster)? - earlier) as f64;
    drop(cluster);

    let copies = commands * NODES as f64;
    let mut figures = vec![
        ("commands a second", commands / (end.time - start.time).as_secs_f64()),
        ("CPU time a command, µs", (end.cpu - start.cpu).as_secs_f64() * 1e6 / commands),
        ("commands a sync, each node", copies / (end.syncs - start.syncs) as f64),
        ("B written a command, each node", (end.written_bytes - start.written_bytes) as f64 / copies),
        ("B sent a command", (end.sent_bytes - start.sent_bytes) as f64 / commands),
        ("loads from the disk", (end.loads - start.loads) as f64),
        ("memory before the load, MiB", formed.resident_kib as f64 / 1024.0),
        ("memory at the peak, MiB", end.resident_kib_max as f64 / 1024.0),
    ];
    figures.extend(restart::<N>(settings, groups, &copy)?);
    Ok(figures)
}

/// Clients stop at either limit. Ends when each command has its reply.
fn load<N: Node>(cluster: &mut Cluster<N>, window: usize, commands_max: u64, duration: Duration) -> Result {
    let (start, mut groups) = (Instant::now(), cluster.groups);
    cluster.run("under load", move |host| {
        for group in led_by(host.number, std::mem::take(&mut groups)) {
            (0..window).try_for_each(|_| host.node.propose(group, &host.clients.begin(group)))?;
        }
        host.clients.commands_max = if start.elapsed() < duration { commands_max } else { 0 };
        Ok(host.clients.under_way == 0)
    })
}

/// Each replica must apply exactly the commands that have a reply. Returns how many those are.
fn check_replicas<N: Node>(cluster: &mut Cluster<N>) -> Result<u64> {
    let replies: Vec<u64> =
        (0..cluster.groups).map(|group| cluster.hosts[group % NODES].clients.replies[group]).collect();
    cluster.run_each("waiting for all replicas to apply what was counted", |host, group| {
        if host.node.is_leader(group) != (group % NODES == host.number) {
            return Err(format!("group {group} has lost its leader; use an idle machine").into());
        }
        Ok(host.node.poll_state(group)? == Tally::after(replies[group], &PAYLOAD))
    })?;
    Ok(replies.iter().sum())
}

/// The copy has what killed processes would leave.
fn copy_nodes(from: &Path, to: &Path) -> Result {
    for node in (0..NODES).map(|number| number.to_string()) {
        fs::create_dir_all(to.join(&node))?;
        for file in fs::read_dir(from.join(&node))? {
            let file = file?;
            let copy = to.join(&node).join(file.file_name());
            fs::copy(file.path(), &copy)?;
            // Nothing is left for the kernel to write during the measurement.
            [file.path(), copy].iter().try_for_each(|path| File::open(path)?.sync_all())?;
        }
    }
    Ok(())
}

fn restart<N: Node>(settings: &Settings, groups: usize, path: &Path) -> Result<Figures> {
    let start = Meter::read()?;
    let mut cluster = Cluster::<N>::open(settings, groups, path)?;
    let opened = start.time.elapsed();
    // A commit index is saved with the next entry. So the last command needs an election, which would only measure a timer.
    cluster.run_each("replaying", |host, group| host.node.has_replayed(group, FIRST_COMMANDS - 1))?;
    let end = Meter::read()?;
    cluster.run_each("checking the replayed states", |host, group| {
        Ok(host.node.poll_state(group)?.commands >= FIRST_COMMANDS - 1)
    })?;
    Ok(vec![
        ("restart: logs open, ms", opened.as_secs_f64() * 1e3),
        ("restart: all replayed, ms", (end.time - start.time).as_secs_f64() * 1e3),
        ("restart: syncs, each node", (end.syncs - start.syncs) as f64 / NODES as f64),
    ])
}
