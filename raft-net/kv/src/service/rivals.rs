//! A node does not serve beside a rival cluster.
//!
//! Rivals arise when a backup is restored on several nodes, `recover` runs on several survivors, or a node that has lost its directory is
//! set up again. Each part is then a healthy Raft cluster, but clients take them for one store. So a node asks the members and the nodes
//! of its settings who they are, before it serves and then every second. It refuses clients in these cases:
//!
//! | another node | this node |
//! |---|---|
//! | is active in another cluster, and is no member here | *yields* |
//! | is active in another cluster, at the address of a member | refuses clients, unless the other node yields or has not begun to serve |
//! | is a member here, and yields | refuses clients too |
//!
//! The exception in the second row lets a healthy majority serve when one of its nodes was restored or recovered by mistake. A node
//! without a leader is not active, so a forgotten member of an old cluster stops nobody. But a known rival stays one during an election.
//!
//! After `recover`, a node also asks its former members, until it has a new one. Among those, only another epoch of the same cluster is
//! a rival, because no operator can take their addresses out of a configuration.
//!
//! A node listens before it asks. So of two rivals that start together, at least one sees the other, and never serves.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use raft_core::{Configuration, Member};
use raft_net::directory::{FORMER_MEMBERS, MemberRecord};
use raft_net::{Contact, NodeStatus};

use super::Service;
use crate::client::{CONNECT_TIMEOUT, NoAnswer, Question, ask};
use crate::config::NodeAddresses;
use crate::config::addresses::is_same_host;
use crate::files;
use crate::report::{Activity, Introduction, ONE_CLUSTER, Standing, TroubleKind, TroubleReport};

/// The pause between two surveys.
const SURVEY_EVERY: Duration = Duration::from_secs(1);
/// How long a survey waits for a node. It is longer than the wait for a connection, so that a machine that is gone can be told from a
/// node that is only slow.
pub(crate) const PATIENCE: Duration = CONNECT_TIMEOUT.saturating_add(Duration::from_millis(500));

/// A reason to refuse clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Rival {
    /// The HTTP address of the node that has shown it.
    address: String,
    what: String,
    must_yield: bool,
}

/// The result of the latest survey. None until the first one has ended.
pub(super) type Rivals = Option<Vec<Rival>>;

impl Service {
    /// Surveys the other nodes until this one stops.
    pub(crate) async fn watch_rivals(self: Arc<Service>) {
        let file = self.settings.data.join(FORMER_MEMBERS);
        let (mut former, mut known) = (files::read_text(&file).unwrap_or_default(), Vec::new());
        loop {
            if !former.is_empty() && self.node.status().configuration.voters.len() > 1 {
                former.clear();
                // If the file stays, the next start removes it.
                let _ = std::fs::remove_file(&file);
            }
            let mut addresses = self.other_addresses();
            let is_other = |address: &&str| Some(*address) != self.settings.own.http.as_deref();
            addresses.extend(files::lines(&former).filter(is_other).map(String::from));
            let found = join_all(addresses.iter().map(|address| self.survey(address, &known))).await;
            let found: Vec<Rival> = found.into_iter().flatten().collect();
            for rival in found.iter().filter(|rival| !known.contains(rival)) {
                tracing::error!("this node serves no clients: {}; {ONE_CLUSTER}", rival.what);
            }
            if found.is_empty() && !known.is_empty() {
                tracing::info!("no rival cluster answers any more, so this node serves again");
            }
            self.rivals.send_replace(Some(found.clone()));
            known = found;
            tokio::time::sleep(SURVEY_EVERY).await;
            if self.why_stopped().is_some() {
                return;
            }
        }
    }

    /// Waits for the end of the first survey.
    pub(super) async fn surveyed(&self) {
        if !self.is_surveyed() {
            // The sender lives as long as the service.
            let _ = self.rivals.subscribe().wait_for(Option::is_some).await;
        }
    }

    pub(super) fn is_surveyed(&self) -> bool {
        self.rivals.borrow().is_some()
    }

    /// The rival that keeps this node from serving, if there is one.
    pub(super) fn rival(&self) -> Option<TroubleReport> {
        let what = self.rivals.borrow().as_ref()?.first()?.what.clone();
        let hint = format!(
            "stop the nodes of the wrong cluster, or remove their addresses from the settings of this node; {ONE_CLUSTER}"
        );
        Some(TroubleReport { kind: TroubleKind::Rival, what, hint })
    }

    /// What this node tells the surveys of other nodes. None if it is not active.
    pub(super) fn standing(&self) -> Option<Standing> {
        let status = self.node.status();
        // Other members never campaign, so they may remember a leader that is long gone.
        if !status.configuration.is_voter(status.raft.member)
            || status.raft.abstaining
            || status.stopped.is_some()
        {
            return None;
        }
        let leader = leader_of(&status)?;
        let activity = match &*self.rivals.borrow() {
            None => Activity::Starting,
            Some(rivals) if rivals.iter().any(|rival| rival.must_yield) => Activity::Yielding,
            Some(_) => Activity::Serving,
        };
        Some(Standing { leader: incarnation_of(leader), activity })
    }

    fn other_addresses(&self) -> BTreeSet<String> {
        let others = self.nodes().into_iter().chain(self.settings.nodes.iter().cloned());
        others.filter(|node| node.id != self.settings.id).filter_map(|node| node.http).collect()
    }

    async fn survey(&self, address: &str, known: &[Rival]) -> Option<Rival> {
        let before = known.iter().find(|rival| rival.address == address);
        let question = Question::get("/member").within(Some(PATIENCE));
        match ask(address, self.settings.tokens.first().as_deref(), &question).await {
            Ok(answer) if answer.status != 503 => self.judge(address, &answer.json().ok()?, before),
            // A rival that is busy or slow is still there.
            Ok(_) | Err(NoAnswer::Unknown(_)) => before.cloned(),
            Err(NoAnswer::NotSent(_)) => None,
        }
    }

    fn judge(&self, address: &str, other: &Introduction, before: Option<&Rival>) -> Option<Rival> {
        if other.cluster != Some(self.cluster()) && !self.other_addresses().contains(address) {
            return None;
        }
        let rival = |what, must_yield| Some(Rival { address: address.to_owned(), what, must_yield });
        let (id, activity) = (other.addresses.id, other.standing.as_ref().map(|standing| standing.activity));
        let is_at_member = self
            .nodes()
            .iter()
            .filter_map(|node| node.http.as_deref())
            .any(|http| is_same_host(http, address));
        let Some(cluster) = self.foreign_cluster(other).or_else(|| self.twin_cluster(other)) else {
            let is_told = is_at_member && activity == Some(Activity::Yielding);
            return rival(format!("node {id} at {address} has found a rival cluster"), false)
                .filter(|_| is_told);
        };
        match activity {
            None => before.cloned(),
            Some(Activity::Starting | Activity::Yielding) if is_at_member => None,
            Some(Activity::Starting | Activity::Yielding | Activity::Serving) => rival(
                format!("node {id} at {address} is active in another cluster: {cluster}"),
                !is_at_member,
            ),
        }
    }

    /// Describes the cluster of a node that has our cluster's id, but neither a member nor the leader in common with us. `/setup`
    /// creates such a cluster from an empty directory and a configuration with a `cluster` line.
    fn twin_cluster(&self, other: &Introduction) -> Option<String> {
        let (status, their_leader) = (self.node.status(), &other.standing.as_ref()?.leader);
        let member = other.member.parse::<MemberRecord>().ok()?.member;
        let mut ours = status.configuration.members().chain([leader_of(&status)?]);
        let is_shared = ours.any(|known| known == member || incarnation_of(known) == *their_leader);
        (!is_shared).then(|| format!("{}, which was created a second time", self.cluster()))
    }
}

/// Keeps the HTTP addresses of the members in a data directory that is about to be recovered.
pub(crate) fn record_former_members(data: &Path, before: &Configuration) -> std::io::Result<()> {
    let line = |member: Member| {
        let contact: Contact = before.addresses.get(&member)?.parse().ok()?;
        Some(NodeAddresses::of_note(member.id.0, contact.address, &contact.note).http? + "\n")
    };
    let text: String = before.members().filter_map(line).collect();
    if text.is_empty() { Ok(()) } else { files::append(&data.join(FORMER_MEMBERS), &text) }
}

/// The node's leader. A sole voter counts as one from its start, because it is about to lead.
fn leader_of(status: &NodeStatus) -> Option<Member> {
    let own = status.raft.member;
    status.raft.leader.or(status.configuration.is_quorum(|member| member == own).then_some(own))
}

fn incarnation_of(member: Member) -> String {
    format!("{:016x}", member.incarnation.0)
}
