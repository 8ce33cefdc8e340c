//! Nodes with a configuration in the form of ORaft become one cluster without being asked to, as they do in that system.
//!
//! That must never happen when such a cluster exists, and directories were only lost. So each member records its cluster in a file beside
//! its configuration. The listed node with the lowest number founds the cluster once all listed nodes run, none of them belongs to a
//! cluster or has such a record, and nobody else sends anything to this node: members of a cluster that has grown since would.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use raft_core::ClusterId;
use raft_net::directory::{MemberRecord, UNFINISHED};
use tokio::net::UdpSocket;

use super::{Newcomer, Plans, internal};
use crate::config::{NodeAddresses, Settings};
use crate::failure::{Failure, Kind};
use crate::files;
use crate::lock::lock;
use crate::service::Service;

/// How often the other nodes are looked for.
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// The longest pause between two tries to bring a node in.
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// A member of a cluster asks each other one for a session more often than this.
const SILENCE: Duration = Duration::from_secs(2);

impl Newcomer {
    /// Founds the cluster of the listed nodes when it is time, if that is this node's part. [`finish`] brings the others in.
    pub(super) async fn found_listed(self: Arc<Newcomer>) {
        let settings = &self.settings;
        let is_first = settings.nodes.first().is_some_and(|first| first.id == settings.id);
        if !is_first || settings.nodes.len() < 2 || settings.cluster_record.is_none() {
            return;
        }
        let mut told = String::new();
        while *lock(&self.plans) != Plans::Member {
            let Err(failure) = self.try_to_found_listed().await else { return };
            let why = format!("{}; {}", failure.body.error, settings.in_hint(&failure.body.hint));
            if why != told {
                tracing::info!(why, "the nodes of the settings are no cluster yet");
                told = why;
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    async fn try_to_found_listed(&self) -> Result<(), Failure> {
        let mut urls = Vec::new();
        for node in self.settings.nodes.iter().filter(|node| node.id != self.settings.id) {
            urls.push(self.find_newcomer(node).await?);
        }
        self.expect_no_record(self.settings.id, had_cluster(&self.settings))?;
        self.expect_silence().await?;
        self.check_recordable()?;
        self.reserve()?;
        for url in &urls {
            if let Err(refused) = Service::ask_to_reserve(&self.settings, url).await {
                self.release();
                return Err(refused);
            }
        }
        let prepare = |cluster| {
            record_cluster(&self.settings, cluster).map_err(internal)?;
            let note = self.settings.data.join(UNFINISHED);
            files::append(&note, "").map_err(|error| internal(format!("{}: {error}", note.display())))
        };
        self.try_to_found(prepare).await.inspect_err(|_| self.release())
    }

    /// Without a record, the nodes could create a cluster again and again.
    fn check_recordable(&self) -> Result<(), Failure> {
        let Some(file) = &self.settings.cluster_record else { return Ok(()) };
        rustix::fs::access(files::folder_of(file), rustix::fs::Access::WRITE_OK).map_err(|error| {
            let error = format!("the cluster can't be recorded in {}: {error}", file.display());
            Failure::new(Kind::Conflict, error, "create the cluster with: raft-kv connect OTHER-NODE")
        })
    }

    /// The HTTP address of a listed node, which must run and belong to no cluster.
    async fn find_newcomer(&self, node: &NodeAddresses) -> Result<String, Failure> {
        let conflict = |error: String, hint: &str| Err(Failure::new(Kind::Conflict, error, hint));
        let Some(url) = node.http.clone() else {
            let hint = "give it one there, or connect the nodes: raft-kv connect OTHER-NODE";
            return conflict(format!("node {} has no HTTP address in the settings", node.id), hint);
        };
        let found = Service::ask_introduction(&self.settings, &url).await?;
        let id = found.member.parse::<MemberRecord>().map(|record| record.member.id.0);
        if id != Ok(node.id) {
            return conflict(
                format!("another node than {} answers at {url}", node.id),
                "correct the settings",
            );
        }
        if found.cluster.is_some() {
            return conflict(format!("node {} belongs to a cluster already", node.id), &self.if_lost());
        }
        self.expect_no_record(node.id, found.had_cluster).map(|()| url)
    }

    fn expect_no_record(&self, id: u64, had_cluster: bool) -> Result<(), Failure> {
        if !had_cluster {
            return Ok(());
        }
        let error = format!("node {id} has belonged to a cluster, and its data directory is empty now");
        let hint = "mount the volumes, or restore a backup; to begin again without keys, delete the files *.cluster beside the \
                    configurations, and their field cluster if they have one";
        Err(Failure::new(Kind::Conflict, error, hint))
    }

    /// Whether nobody sends to this node as its peer.
    async fn expect_silence(&self) -> Result<(), Failure> {
        let socket = UdpSocket::bind(self.settings.raft).await;
        let socket =
            socket.map_err(|error| internal(format!("can't listen on {}: {error}", self.settings.raft)))?;
        match tokio::time::timeout(SILENCE, socket.recv_from(&mut [0])).await {
            Err(_) => Ok(()),
            Ok(heard) => {
                let from = heard.map_or_else(|error| error.to_string(), |(_, from)| from.to_string());
                let error = format!(
                    "something sends to this node's Raft address, so a cluster may count it as a member: {from}"
                );
                Err(Failure::new(Kind::Conflict, error, self.if_lost()))
            }
        }
    }

    /// What to do if a cluster exists.
    pub(super) fn if_lost(&self) -> String {
        let command = self.settings.joining_command("replace", &self.settings.nodes);
        format!("if the disk of this node is lost: {command}")
    }
}

/// Brings the listed nodes into the cluster that this node has founded, also after a restart in between.
pub(crate) async fn finish(service: Arc<Service>) {
    let settings = service.settings();
    let note = settings.data.join(UNFINISHED);
    if !note.exists() {
        return;
    }
    for node in settings.nodes.iter().filter(|node| node.id != settings.id) {
        let mut pause = LOOK_EVERY;
        while let Err(failure) = service.bring_in(node).await {
            tracing::warn!(node = node.id, why = failure.line(), "a node of the settings is no member yet");
            if failure.kind == Kind::Conflict {
                break;
            }
            tokio::time::sleep(pause).await;
            pause = (2 * pause).min(PAUSE_MAX);
        }
    }
    if let Err(error) = std::fs::remove_file(&note) {
        tracing::warn!(%error, note = %note.display(), "remove this file: the cluster is complete");
    }
}

/// Whether the settings show that this node has belonged to a cluster. A record that can't be looked up may exist.
pub(super) fn had_cluster(settings: &Settings) -> bool {
    let is_recorded = |file: &Path| file.try_exists().unwrap_or(true);
    settings.cluster.is_some() || settings.cluster_record.as_deref().is_some_and(is_recorded)
}

/// Records the cluster beside a configuration that would otherwise create a second one. The first record stays.
pub(crate) fn record_cluster(settings: &Settings, cluster: ClusterId) -> Result<(), String> {
    let Some(file) = settings.cluster_record.as_ref().filter(|_| !had_cluster(settings)) else {
        return Ok(());
    };
    let text = format!(
        "The nodes of this configuration have created cluster {:016x}. While this file exists, they create no other one.\n",
        cluster.0
    );
    files::write_new(file, 0o644, text.as_bytes()).map_err(|error| format!("{}: {error}", file.display()))
}
