//! Nodes whose settings list all of them become one cluster without being asked to.
//!
//! That must never happen when such a cluster exists, and disks were only lost. So the listed node with the lowest number founds it once all
//! listed nodes run, none of them belongs to a cluster, and nobody else sends anything to this node: members of a cluster that has grown
//! since would. What nobody can see: a cluster that went on without any of the listed nodes, and has removed them.

use std::fs::File;
use std::sync::Arc;
use std::time::Duration;

use raft_net::directory::{MemberRecord, UNFINISHED};
use tokio::net::UdpSocket;

use super::{Newcomer, Plans, internal};
use crate::config::NodeAddresses;
use crate::failure::{Failure, Kind};
use crate::lock::lock;
use crate::report::ONE_CLUSTER;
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
        // A cluster that has a number was founded before.
        if !is_first || settings.nodes.len() < 2 || settings.cluster.is_some() {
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
        self.expect_silence().await?;
        self.reserve()?;
        for url in &urls {
            if let Err(refused) = Service::ask_to_reserve(&self.settings, url).await {
                self.release();
                return Err(refused);
            }
        }
        let note = File::create(self.settings.data.join(UNFINISHED)).and_then(|file| file.sync_all());
        note.map_err(|error| internal(format!("can't write to {}: {error}", self.settings.data.display())))?;
        self.found().await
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
        Ok(url)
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
    fn if_lost(&self) -> String {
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

/// Logs an error for each listed node that belongs to another cluster. That happens if one backup is restored on several nodes: each of
/// them is then healthy, and takes writes that the others never see.
pub(crate) async fn watch_strangers(service: Arc<Service>) {
    let settings = service.settings();
    let mut unchecked = settings.nodes.clone();
    while !unchecked.is_empty() {
        let members = service.members();
        unchecked.retain(|node| members.iter().all(|member| member.addresses.id != node.id));
        for node in std::mem::take(&mut unchecked) {
            let Some(url) = node.http.as_deref().filter(|_| node.id != settings.id) else { continue };
            let found = Service::ask_introduction(settings, url).await;
            match found
                .ok()
                .filter(|found| found.cluster.is_some())
                .map(|found| service.foreign_cluster(&found))
            {
                Some(Some(cluster)) => tracing::error!(
                    node = node.id,
                    cluster,
                    "a node of the settings belongs to another cluster, so the two do not share their keys; {ONE_CLUSTER}"
                ),
                Some(None) => {}
                None => unchecked.push(node),
            }
        }
        tokio::time::sleep(PAUSE_MAX).await;
    }
}
