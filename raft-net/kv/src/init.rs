//! `init`: creates secrets and the data directories of a new cluster.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use raft_core::NodeId;
use raft_net::directory::{self, FoundingRecord, MemberRecord};
use raft_net::secure::ClusterSecret;
use serde_json::json;
use zeroize::Zeroizing;

use crate::args::InitAction;
use crate::config::{FileConfig, NodeAddresses};
use crate::exit::{Exit, Fatal};
use crate::files;
use crate::print::{formatted, show, try_say};
use crate::program::{self, word};

/// The name of the file with the secret that `init cluster` writes.
const SECRET: &str = "cluster-secret";

/// Runs `init`.
pub(crate) fn run(action: InitAction) -> Result<(), Fatal> {
    match action {
        InitAction::Cluster { data, nodes, if_needed } => {
            // The configuration of a node is written last. So if all of them exist, nothing is missing.
            let configs: Vec<PathBuf> = nodes.iter().map(|node| config_of(&data, node.id)).collect();
            let is_new =
                !if_needed || !configs.iter().all(|file| file.metadata().is_ok_and(|file| file.len() > 0));
            let configs: Vec<String> = configs.iter().map(|file| file.display().to_string()).collect();
            let mut text = String::new();
            if is_new {
                cluster(&data, &nodes)?;
                text.extend(
                    configs.iter().map(|file| format!("{} serve --config {}\n", program::name(), word(file))),
                );
            }
            show(&json!({"created": is_new, "configs": configs}), text);
            Ok(())
        }
        InitAction::Secret { file } => {
            secret(&file).map(|()| show(&json!({"file": file.display().to_string()}), ""))
        }
        InitAction::Node { id, data } => {
            if id == 0 {
                return Err(Fatal::new(Exit::Usage, "--id: ids are from 1 up"));
            }
            // The line can't be had from anywhere else.
            let record = directory::generate(&data, NodeId(id)).map_err(|error| {
                let Fatal { exit, what } = error.into();
                let line = directory::member(&data)
                    .map_or(String::new(), |record| format!("; its line is:\n{record}"));
                Fatal::new(exit, what + &line)
            })?;
            try_say(formatted(&json!({"member": record.to_string()}), format!("{record}\n"))).map_err(
                |error| Fatal::io(format!("this line can't be written:\n{record}\nstandard output"), &error),
            )
        }
        InitAction::Record { members } => {
            let text = read(&members)?;
            let wrong = |what| {
                let what =
                    format!("{}: {what}; it holds the lines that `init node` printed", members.display());
                Fatal::new(Exit::Usage, what)
            };
            let records =
                text.lines().map(str::parse::<MemberRecord>).collect::<Result<_, _>>().map_err(wrong)?;
            let record = FoundingRecord::new(records).map_err(wrong)?.to_string();
            show(&json!({"record": record}), &record);
            Ok(())
        }
        InitAction::Found { data, record } => {
            let founding: FoundingRecord = read(&record)?.parse().map_err(|what| {
                let what = format!("{}: {what}; it is what `init record` printed", record.display());
                Fatal::new(Exit::Usage, what)
            })?;
            directory::create_cluster(&data, &founding)?;
            show(&json!({"cluster": format!("{:016x}", founding.cluster.0)}), "");
            Ok(())
        }
    }
}

/// Creates all nodes in a directory: `node-N` and `node-N.toml` for each.
pub(crate) fn cluster(directory: &Path, nodes: &[NodeAddresses]) -> Result<(), Fatal> {
    let ids: BTreeSet<u64> = nodes.iter().map(|node| node.id).collect();
    if ids.len() < nodes.len() || ids.contains(&0) {
        return Err(Fatal::new(Exit::Usage, "--node: each needs an id of its own, from 1 up"));
    }
    let name = |id: u64| format!("node-{id}");
    let directories: Vec<(NodeId, PathBuf)> =
        nodes.iter().map(|node| (NodeId(node.id), directory.join(name(node.id)))).collect();
    // This would fail only after the directories are made, and they would be in the way of the next try.
    if directory.join(SECRET).exists() && !directories.iter().any(|(_, data)| data.exists()) {
        let what = format!(
            "{}: has the {SECRET} of another cluster; name a new folder with --data",
            directory.display()
        );
        return Err(Fatal::new(Exit::Other, what));
    }
    let founding = directory::initialise_set(&directories)?;
    secret(&directory.join(SECRET))?;
    for node in nodes {
        let config = FileConfig {
            id: Some(node.id),
            data: Some(name(node.id).into()),
            secret_file: Some(SECRET.into()),
            cluster: Some(format!("{:016x}", founding.cluster.0)),
            nodes: nodes.to_vec(),
            ..FileConfig::default()
        };
        let text = toml::to_string(&config).map_err(|error| {
            Fatal::new(Exit::Other, format!("the configuration can't be written: {error}"))
        })?;
        let file = config_of(directory, node.id);
        // One that is there belongs to a directory that is gone. If it stays, the write says so.
        let _ = std::fs::remove_file(&file);
        files::write_new(&file, 0o644, text.as_bytes()).map_err(|error| Fatal::io(file.display(), &error))?;
    }
    Ok(())
}

/// The path of a node's configuration.
pub(crate) fn config_of(directory: &Path, id: u64) -> PathBuf {
    directory.join(format!("node-{id}.toml"))
}

/// Writes a new secret to a new file that only this user may read.
fn secret(file: &Path) -> Result<(), Fatal> {
    let secret = ClusterSecret::generate()
        .map_err(|error| Fatal::new(Exit::Other, format!("the system has no random numbers: {error}")))?;
    let text = Zeroizing::new(format!("{}\n", *secret.to_text()));
    files::write_new(file, 0o600, text.as_bytes())
        .map_err(|error| Fatal::io(format!("{}: a new secret can't be written", file.display()), &error))
}

/// The text of a record as it was printed, however it was saved since.
fn read(file: &Path) -> Result<String, Fatal> {
    let text = files::read_text(file)
        .map_err(|error| Fatal::new(Exit::Usage, format!("{} can't be read: {error}", file.display())))?;
    Ok(files::lines(&text).flat_map(|line| [line, "\n"]).collect())
}
