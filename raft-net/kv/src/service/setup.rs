//! `POST /setup` and `POST /shutdown`, whose bodies name several nodes, as those of hraftd do.
//!
//! All nodes that a setup names must run, and an empty body creates a cluster of this node alone. If a setup fails
//! after the cluster was created, the error says so, and the same request continues from there.

use serde::Deserialize;
use serde_json::Value;

use super::Service;
use super::members::{check_cofounder, post, same_id};
use crate::client::{NoAnswer, Question, ask};
use crate::config::addresses::{host_of, is_same_host, node_id, port_of, resolve};
use crate::config::{NodeAddresses, Settings};
use crate::failure::{Failure, Kind};
use crate::report::{Introduction, MemberReport};

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct Body {
    leader_id: Option<Value>,
    leader_addr: Option<String>,
    leader_raft_addr: Option<String>,
    client_ids: Vec<Value>,
    client_addrs: Vec<String>,
    client_raft_addrs: Vec<String>,
}

/// The nodes that a body names.
#[derive(Debug)]
pub(crate) struct SetupRequest {
    leader: Named,
    clients: Vec<Named>,
}

/// What a body says of one node.
#[derive(Debug, Default, PartialEq, Eq)]
struct Named {
    id: Option<u64>,
    http: Option<String>,
    raft: Option<String>,
}

impl SetupRequest {
    /// Reads the body. An empty one names no nodes.
    pub(crate) fn parse(bytes: &[u8]) -> Result<SetupRequest, Failure> {
        let hint = "send {\"leaderId\":1,\"clientAddrs\":[\"127.0.0.1:8002\",..]} to the node that leads first, or nothing";
        let bad = |error: String| Failure::new(Kind::BadRequest, format!("the setup: {error}"), hint);
        let text = raft_text::decode(bytes).map_err(|error| bad(error.to_string()))?;
        let body = if text.is_empty() { Ok(Body::default()) } else { serde_json::from_str(&text) };
        let body = body.map_err(|error| bad(error.to_string()))?;
        let lengths = [body.client_ids.len(), body.client_addrs.len(), body.client_raft_addrs.len()];
        let count = lengths.into_iter().fold(0, usize::max);
        if lengths.iter().any(|length| ![0, count].contains(length)) {
            return Err(bad(String::from("clientIds, clientAddrs and clientRaftAddrs differ in length")));
        }
        let named = |id: Option<&Value>, http: Option<&String>, raft: Option<&String>| {
            let id = id.map(|id| node_id(&id.as_str().map_or_else(|| id.to_string(), String::from)));
            let [http, raft] = [http, raft].map(|url| url.map(|url| host_of(url)));
            Ok::<_, Failure>(Named { id: id.transpose().map_err(bad)?, http, raft })
        };
        let client =
            |n| named(body.client_ids.get(n), body.client_addrs.get(n), body.client_raft_addrs.get(n));
        Ok(SetupRequest {
            leader: named(
                body.leader_id.as_ref(),
                body.leader_addr.as_ref(),
                body.leader_raft_addr.as_ref(),
            )?,
            clients: (0..count).map(client).collect::<Result<_, _>>()?,
        })
    }

    /// Checks before anything is done that the setup was sent to the node that it means, and that the nodes run, are what
    /// it says, and can be brought in.
    pub(crate) async fn check(&self, settings: &Settings) -> Result<(), Failure> {
        let (own, hint) = (settings.id, "send the setup to the node that leads first");
        let misdirected = |error| Failure::new(Kind::BadRequest, error, hint);
        if let Some(id) = self.leader.id.filter(|id| *id != own) {
            return Err(misdirected(format!("leaderId is {id}, and this is node {own}")));
        }
        self.leader.check(&settings.own).await?;
        if let Some(http) = self.leader.http.as_ref().filter(|http| !is_at(&settings.own, http))
            && let Ok(Introduction { addresses: other, .. }) = Service::ask_introduction(settings, http).await
            && other.id != own
        {
            return Err(misdirected(format!("leaderAddr is of node {}, and this is node {own}", other.id)));
        }
        let mut others: Vec<NodeAddresses> = Vec::new();
        for client in &self.clients {
            let hint = "name the address for HTTP of each other node";
            let http = client
                .http
                .as_ref()
                .ok_or_else(|| Failure::new(Kind::BadRequest, "the setup has no clientAddrs", hint))?;
            let found = Service::ask_introduction(settings, http).await?;
            client.check(&found.addresses).await?;
            check_cofounder(settings, http, &found)?;
            if others.iter().any(|other| other.id == found.addresses.id && *other != found.addresses) {
                return Err(same_id(http, found.addresses.id));
            }
            others.push(found.addresses);
        }
        Ok(())
    }

    fn urls(&self) -> impl Iterator<Item = &str> {
        self.clients.iter().filter_map(|client| client.http.as_deref())
    }
}

impl Named {
    /// Whether the id and the address for peers are those of a node.
    async fn check(&self, node: &NodeAddresses) -> Result<(), Failure> {
        let hint = "nothing happened; correct the body, or the flags of that node";
        if let Some(id) = self.id.filter(|id| *id != node.id) {
            let error = format!(
                "the body says that node {id} is at {}, where node {} is",
                self.http.as_deref().unwrap_or("?"),
                node.id
            );
            return Err(Failure::new(Kind::BadRequest, error, hint));
        }
        // Go writes an address to listen on without its host.
        let is_any_host = |raft: &str| [":", "0.0.0.0:", "[::]:"].iter().any(|host| raft.starts_with(host));
        let port = |raft: &str| raft.rsplit(':').next().map(str::to_owned);
        let says_more =
            |raft: &&String| !(raft.is_empty() || is_any_host(raft) && port(raft) == port(&node.raft));
        match self.raft.as_ref().filter(says_more) {
            Some(raft)
                if !is_same_host(raft, &node.raft)
                    && (port_of(raft) != port_of(&node.raft)
                        || resolve(raft).await != resolve(&node.raft).await) =>
            {
                let error = format!(
                    "the body says that node {} has {raft} for its peers, and it has {}",
                    node.id, node.raft
                );
                Err(Failure::new(Kind::BadRequest, error, hint))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// The member that is meant.
    async fn among<'a>(&self, members: &'a [NodeAddresses]) -> Result<&'a NodeAddresses, Failure> {
        let (found, what) = match (&self.http, self.id) {
            (Some(http), _) => {
                (members.iter().find(|node| is_at(node, http)), format!("serves HTTP on {http}"))
            }
            (None, Some(id)) => (members.iter().find(|node| node.id == id), format!("has the id {id}")),
            (None, None) => (None, String::from("is named by an id or an address for HTTP")),
        };
        let hint = "no node was stopped; see GET /members";
        let node = found.ok_or_else(|| Failure::new(Kind::NotFound, format!("no member {what}"), hint))?;
        self.check(node).await.map(|()| node)
    }
}

fn is_at(node: &NodeAddresses, http: &str) -> bool {
    node.http.as_deref().is_some_and(|known| is_same_host(known, http))
}

impl Service {
    /// `POST /setup`: brings the named nodes in. Nodes that are members already are left as they are, so it can be repeated.
    pub(crate) async fn set_up(&self, wanted: &SetupRequest) -> Result<Vec<MemberReport>, Failure> {
        let mut members = self.members();
        for url in wanted.urls() {
            members = self.add(url, false).await?;
        }
        Ok(members)
    }

    /// `POST /setup` at a member: a setup that ended half-way goes on. One that is done is refused.
    pub(crate) async fn set_up_again(&self, wanted: &SetupRequest) -> Result<Vec<MemberReport>, Failure> {
        let members = self.members();
        if wanted.urls().all(|url| members.iter().any(|member| is_at(&member.addresses, url))) {
            let error = "this node belongs to a cluster already, with all the nodes that the setup names";
            return Err(Failure::new(Kind::Conflict, error, "change its members: see GET /members"));
        }
        // Another node may lead by now, and that one is asked.
        self.expect_leader().await?;
        for client in &wanted.clients {
            if let Some(http) = &client.http {
                client.check(&Service::ask_introduction(&self.settings, http).await?.addresses).await?;
            }
        }
        self.set_up(wanted).await.map_err(|failure| {
            if self.members().len() > members.len() {
                failure.after("some nodes were brought in")
            } else {
                failure
            }
        })
    }

    /// `POST /shutdown`: stops the members that are named, this node last; or only this node, if none are. Returns those that stop.
    pub(crate) async fn stop_nodes(&self, wanted: &SetupRequest) -> Result<Vec<u64>, Failure> {
        let (members, own, mut named) = (self.nodes(), self.settings.id, Vec::new());
        for node in
            [&wanted.leader].into_iter().chain(&wanted.clients).filter(|node| **node != Named::default())
        {
            named.push(node.among(&members).await?);
        }
        let mut stopping = Vec::new();
        for node in named.iter().filter(|node| node.id != own) {
            match self.stop_other(node).await {
                Ok(()) => stopping.push(node.id),
                // It may have stopped before.
                Err(why) => tracing::warn!(node = node.id, why, "a node can't be told to stop"),
            }
        }
        if named.is_empty() || named.iter().any(|node| node.id == own) {
            tracing::info!("asked to stop over HTTP");
            stopping.push(own);
            self.stop.send_replace(true);
        }
        Ok(stopping)
    }

    async fn stop_other(&self, node: &NodeAddresses) -> Result<(), String> {
        let token = self.settings.tokens.first();
        let (token, host) = (token.as_deref(), node.http.as_deref().unwrap_or_default());
        // Another node may have its address by now. One of commit b2acc02 does not introduce itself.
        let cluster = Some(self.cluster());
        let found = Service::ask_introduction(&self.settings, host).await;
        if found.is_ok_and(|found| found.addresses.id != node.id || found.cluster != cluster) {
            return Err(format!("another node answers at {host}"));
        }
        match ask(host, token, &Question { body: String::new(), ..post("/shutdown", &()) }).await {
            Ok(answer) if answer.status == 200 => Ok(()),
            Ok(answer) => Err(format!("it answers {}", answer.status)),
            Err(NoAnswer::NotSent(why) | NoAnswer::Unknown(why)) => Err(why),
        }
    }
}
