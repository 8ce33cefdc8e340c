//! Members come, go and hand over. The leader does the work; other nodes name it.

use std::collections::BTreeMap;
use std::time::Duration;

use hyper::Method;
use raft_core::{ChangeOutcome, Configuration, Member, MembershipRefused, NodeId, Refused, Target};
use raft_net::directory::{FoundingRecord, MemberRecord};
use raft_net::{ChangeError, Contact};
use serde::{Deserialize, Serialize};

use super::Service;
use super::failures::{no_leader, stopped};
use crate::auth;
use crate::client::{Answer, NoAnswer, Question, ask, ask_any};
use crate::config::addresses::{host_of, is_loopback_host, is_same_host, port_of, resolve, without_port};
use crate::config::{NODES_MAX, NodeAddresses, Settings};
use crate::exit::Exit;
use crate::failure::{Failure, FailureBody, Kind};
use crate::program::word;
use crate::report::{Introduction, Invitation, MemberReport};

/// The longest wait for another leader after a handover, in election timeouts. The core gives up after one, or after three and a half on
/// the longest links.
const HANDOVER_TIMEOUTS: u32 = 4;

/// Why another node is asked.
const LEADER_ONLY: &str = "only the leader changes the cluster";

/// The body of `POST /members` and `POST /connect`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Introduced {
    /// The HTTP address of the other node: `HOST:PORT`, with or without `http://`.
    pub(crate) url: String,
    /// It takes the place of a member with its number, whose disk is lost.
    #[serde(default)]
    pub(crate) replaces: bool,
}

impl Introduced {
    /// The address, for `POST /connect`.
    pub(crate) fn for_connect(self) -> Result<String, Failure> {
        let refused = || {
            Failure::new(Kind::BadRequest, "POST /connect replaces no member", "use POST /members for that")
        };
        (!self.replaces).then_some(self.url).ok_or_else(refused)
    }
}

impl Service {
    /// The addresses of all members that are known: from the cluster's configuration, and from the settings.
    pub(crate) fn nodes(&self) -> Vec<NodeAddresses> {
        let configuration = self.node.status().configuration;
        if configuration.members().next().is_none() {
            // This node has joined, and the log has not arrived yet.
            let others = self.settings.nodes.iter().filter(|node| node.id != self.settings.id);
            return others.chain([&self.settings.own]).cloned().collect();
        }
        configuration.members().map(|member| self.addresses(&configuration, member)).collect()
    }

    fn addresses(&self, configuration: &Configuration, member: Member) -> NodeAddresses {
        let id = member.id.0;
        if member == self.node.watch_status().borrow().raft.member {
            return self.settings.own.clone();
        }
        let contact = configuration.addresses.get(&member).and_then(|text| text.parse::<Contact>().ok());
        let told = contact.map(|contact| NodeAddresses::of_note(id, contact.address, &contact.note));
        let listed = self.settings.nodes.iter().find(|node| node.id == id);
        // The founding configuration has no addresses.
        let known = told.or_else(|| listed.cloned());
        let own = self
            .node
            .contact_of(member)
            .map(|contact| NodeAddresses::of_note(id, contact.address, &contact.note));
        own.filter(|own| known.as_ref().is_none_or(|known| has_moved(known, own)))
            .or(known)
            .unwrap_or_else(|| NodeAddresses { id, raft: String::from("unknown"), http: None, line: None })
    }

    /// `GET /member`.
    pub(crate) fn introduction(&self) -> Result<Introduction, Failure> {
        let member = match self.own_record.get() {
            Some(record) => record,
            None => {
                let record = raft_net::directory::member(&self.settings.data).map_err(|error| {
                    Failure::new(Kind::Unavailable, error.to_string(), "see the log of this node")
                })?;
                self.own_record.get_or_init(|| record.to_string())
            }
        };
        let (cluster, status) = (Some(self.cluster()), self.node.status());
        let epoch = status.configuration.names(status.raft.member).then_some(status.epoch.0);
        let (addresses, standing) = (self.settings.own.clone(), self.standing());
        let (member, store_max_mib) = (member.clone(), Some(self.settings.store_max_mib));
        Ok(Introduction { member, cluster, epoch, addresses, standing, store_max_mib, had_cluster: false })
    }

    /// The cluster of another node, if that is not the cluster of this node. Each recovery makes a cluster of its own.
    pub(crate) fn foreign_cluster(&self, other: &Introduction) -> Option<String> {
        let cluster = other.cluster.as_ref()?;
        match other.epoch.filter(|epoch| *epoch != self.node.status().epoch.0) {
            Some(epoch) => Some(format!("{cluster}, epoch {epoch}")),
            None => (*cluster != self.cluster()).then(|| cluster.clone()),
        }
    }

    /// `GET /members`.
    pub(crate) fn members(&self) -> Vec<MemberReport> {
        let status = self.node.status();
        let present = &status.configuration;
        let report = |member: Member| {
            let role = match (present.voters.contains(member), present.outgoing.contains(member)) {
                (true, _) => "voter",
                (false, true) => "leaves",
                (false, false) => "learner",
            };
            let progress = status.progress.iter().find(|peer| peer.member == member);
            MemberReport {
                role: String::from(role),
                leads: status.raft.leader == Some(member),
                incarnation: format!("{:016x}", member.incarnation.0),
                lag: progress.map(|peer| status.raft.last.index.0.saturating_sub(peer.matched.0)),
                addresses: self.addresses(present, member),
            }
        };
        present.members().map(report).collect()
    }

    /// `POST /connect` at a node that belongs to a cluster.
    pub(crate) async fn connect(&self, url: &str) -> Result<Vec<MemberReport>, Failure> {
        let status = self.node.status();
        if status.configuration.names(status.raft.member) {
            return self.add(url, false).await;
        }
        // It was invited, and the change did not end well.
        Service::ask_to_add(&self.settings, url, &self.settings.own).await
    }

    /// `POST /members`: brings a node in as a voter. With `replaces`, it takes the place of an earlier member with its number, whose disk is
    /// lost. Returns when the node votes.
    pub(crate) async fn add(&self, url: &str, replaces: bool) -> Result<Vec<MemberReport>, Failure> {
        self.expect_leader().await?;
        check_trusted(&self.settings, url)?;
        let introduction = Service::ask_introduction(&self.settings, url).await?;
        let foreign = self.foreign_cluster(&introduction);
        let record: MemberRecord =
            introduction.member.parse().map_err(|error: String| odd_answer(url, &error))?;
        let addresses = NodeAddresses { http: Some(host_of(url)), ..introduction.addresses };
        let address = resolve(&addresses.raft).await.ok_or_else(|| {
            let error =
                format!("the new node's address for its peers is {}, which is unknown here", addresses.raft);
            Failure::new(
                Kind::Conflict,
                error,
                "start it with --raft IP:PORT, an address that the others reach",
            )
        })?;
        let contact = Contact { public: record.public, address, note: addresses.note() }.to_string();
        let (member, status) = (record.member, self.node.status());
        let present = &status.configuration;
        match present.member(member.id) {
            Some(known) if known == member => {
                // A joint configuration may still be rolled back.
                let votes = present.voters.contains(member) && !present.is_joint();
                if votes && present.addresses.get(&member) == Some(&contact) {
                    return Ok(self.members());
                }
            }
            Some(_) if !replaces => {
                let error = format!("the cluster has another node {} already", member.id.0);
                let hint = format!(
                    "if its disk is lost: raft-kv replace {}; if not, start the new node with another --id and a new directory",
                    word(host_of(url))
                );
                return Err(Failure::new(Kind::Conflict, error, hint));
            }
            None if replaces => {
                let error = format!("no member has the number {} of the new node", member.id.0);
                let hint = format!(
                    "if the lost node is no member any more, as after a recovery: raft-kv add {}; \
                     otherwise start the new node with the lost node's --id, in an empty directory",
                    word(host_of(url))
                );
                return Err(Failure::new(Kind::Conflict, error, hint));
            }
            Some(_) | None => {}
        }
        if let Some(cluster) = foreign {
            return Err(of_another_cluster(url, &cluster));
        }
        if let Some(mib) = introduction.store_max_mib.filter(|_| !present.names(member)) {
            self.check_fits(member.id.0, mib).await?;
        }
        // A node of this cluster was invited before, and the change did not end well; or it has moved.
        if introduction.cluster.is_none() {
            self.invite(url, MemberRecord { address: Some(address), ..record }).await?;
        }
        let changed = self.change_members(move |present| {
            let stays = |other: &Member| *other != member && !(replaces && other.id == member.id);
            let mut target = Target::of_voters(present.voters.iter().filter(stays).chain([member]));
            target.learners = present.learners.iter().filter(stays).collect();
            target.addresses.insert(member, contact.clone());
            target.without_leftovers()
        });
        changed.await.map_err(|failure| match introduction.cluster {
            None => failure.after(&format!("the directory of node {} is of this cluster now", member.id.0)),
            Some(_) => failure,
        })
    }

    /// Brings a node in, whichever member leads.
    pub(crate) async fn bring_in(&self, node: &NodeAddresses) -> Result<(), Failure> {
        let url = node.http.as_deref().unwrap_or_default();
        let failure = match self.add(url, false).await {
            Ok(_) => return Ok(()),
            Err(failure) => failure,
        };
        match failure.body.leader.as_ref().and_then(|leader| leader.http.clone()) {
            Some(leader) => Service::ask_to_add(&self.settings, &leader, node).await.map(|_| ()),
            None => Err(failure),
        }
    }

    /// `DELETE /members/{id}`. A node that still catches up is given up.
    pub(crate) async fn remove(&self, id: u64) -> Result<Vec<MemberReport>, Failure> {
        self.expect_leader().await?;
        if self.node.cancel_change(NodeId(id)).await.is_ok() {
            return self.finish_giving_up(id).await;
        }
        check_member(&self.node.status().configuration, id)?;
        self.change_members(move |present| without(present, id)).await
    }

    /// Returns when a configuration without the node that was given up is committed: the next change begins
    /// only after the cancelled one has ended. A voter with this number, which it was to replace, stays.
    async fn finish_giving_up(&self, id: u64) -> Result<Vec<MemberReport>, Failure> {
        let edit =
            move |present: &Configuration| Target { voters: present.voters.clone(), ..without(present, id) };
        self.change_members(edit).await.map_err(|_| {
            let error = format!("node {id} is given up, but no majority has confirmed that yet");
            Failure::new(Kind::Unknown, error, "see GET /members, and ask again if it is still listed")
        })
    }

    /// `POST /members/{id}/ignore`: this node does not listen to that member any more.
    pub(crate) async fn ignore(&self, id: u64) -> Result<Vec<MemberReport>, Failure> {
        check_member(&self.node.status().configuration, id)?;
        tracing::warn!(node = id, "asked not to listen to this member any more");
        self.node.ignore(NodeId(id)).await.map_err(|_| stopped())?;
        Ok(self.members())
    }

    /// `PUT /members`: exactly these voters and learners, all of which are members now.
    pub(crate) async fn replace_all(&self, wanted: Wanted) -> Result<Vec<MemberReport>, Failure> {
        self.expect_leader().await?;
        let present = self.node.status().configuration;
        wanted.voters.iter().chain(&wanted.learners).try_for_each(|id| check_member(&present, *id))?;
        self.change_members(move |present| {
            let named = |ids: &[u64]| ids.iter().filter_map(|id| present.member(NodeId(*id))).collect();
            Target { voters: named(&wanted.voters), learners: named(&wanted.learners), ..Target::default() }
        })
        .await
    }

    /// `POST /transfer/{id}` and `POST /step-down`: returns when another node leads.
    pub(crate) async fn hand_over(&self, to: Option<u64>) -> Result<Vec<MemberReport>, Failure> {
        self.expect_leader().await?;
        if to == Some(self.settings.id) {
            return Ok(self.members());
        }
        if let Some(id) = to {
            check_member(&self.node.status().configuration, id)?;
        }
        self.node.transfer_leadership(to.map(NodeId)).await.map_err(|error| self.change_failure(error))?;
        let (own, mut status) = (self.node.status().raft.member, self.node.watch_status());
        let is_other = status.wait_for(|status| status.raft.leader.is_some_and(|leader| leader != own));
        let patience = self.settings.timeouts(HANDOVER_TIMEOUTS, Duration::ZERO);
        let is_done = matches!(tokio::time::timeout(patience, is_other).await, Ok(Ok(_)));
        if is_done {
            return Ok(self.members());
        }
        if self.node.status().raft.leader != Some(own) {
            return Err(no_leader().after("this node leads no more"));
        }
        let hint = "the other node may be down or far behind: see GET /members";
        Err(Failure::new(Kind::Unavailable, "nobody took the leadership over, and this node goes on", hint))
    }

    /// Asks another node who it is.
    pub(crate) async fn ask_introduction(settings: &Settings, url: &str) -> Result<Introduction, Failure> {
        ask_node(settings, url, &Question::get("/member")).await
    }

    /// Asks another newcomer to found no cluster of its own, and to wait for an invitation.
    pub(crate) async fn ask_to_reserve(settings: &Settings, url: &str) -> Result<(), Failure> {
        ask_node(settings, url, &post("/reserve", &())).await.map(drop)
    }

    /// Asks a member of a cluster to bring this node in.
    pub(crate) async fn ask_to_add(
        settings: &Settings,
        url: &str,
        own: &NodeAddresses,
    ) -> Result<Vec<MemberReport>, Failure> {
        let own = own.http.clone().ok_or_else(|| {
            let hint = "start it with --node ID=HOST:PORT,HOST:PORT (for peers, for clients)";
            Failure::new(Kind::Conflict, "this node does not know how others reach it", hint)
        })?;
        let question = post("/members", &Introduced { url: own, replaces: false }).for_long_work();
        let token = settings.tokens.first();
        let answer = ask_any(&[host_of(url)], token.as_deref(), &question).await.map_err(|fatal| {
            let kind = if fatal.exit == Exit::Unknown { Kind::Unknown } else { Kind::Unavailable };
            Failure::new(kind, fatal.what, "see GET /members at the other node, then ask again")
        })?;
        read(url, answer)
    }

    /// Sends the newcomer what its directory is made with.
    async fn invite(&self, url: &str, newcomer: MemberRecord) -> Result<(), Failure> {
        if self.node.status().configuration.members().count() >= NODES_MAX {
            let hint = "remove one first: raft-kv remove ID";
            return Err(Failure::new(Kind::Conflict, "the cluster has 64 nodes, and no room for more", hint));
        }
        let mut record = self.record().await?;
        // A member with the newcomer's number is the one that it replaces.
        record.members.retain(|known| known.member.id != newcomer.member.id);
        record.members.push(newcomer);
        let record = record.to_string();
        let secret = self.secrets.current.to_text();
        let secret = match self.settings.tokens.first() {
            Some(token) => auth::seal(&token, &secret).ok_or_else(|| {
                Failure::new(
                    Kind::Unavailable,
                    "the system has no random numbers",
                    "nothing has changed; try again",
                )
            })?,
            None => secret.to_string(),
        };
        let question = Question { has_secret: true, ..post("/join", &Invitation { record, secret }) };
        ask_node(&self.settings, url, &question).await.map(drop)
    }

    async fn record(&self) -> Result<FoundingRecord, Failure> {
        self.node.record().await.map_err(|_| stopped())
    }

    /// How clients reach the founding members, which no configuration says yet. Newcomers know it from there.
    async fn founding_contacts(&self) -> Result<BTreeMap<Member, String>, Failure> {
        let present = self.node.status().configuration;
        let mut contacts = BTreeMap::new();
        for MemberRecord { member, public, address } in self.record().await?.members {
            if let Some(address) = address.filter(|_| !present.addresses.contains_key(&member)) {
                let note = self.addresses(&present, member).note();
                contacts.insert(member, Contact { public, address, note }.to_string());
            }
        }
        Ok(contacts)
    }

    async fn change_members(
        &self,
        edit: impl Fn(&Configuration) -> Target + Clone + Send + 'static,
    ) -> Result<Vec<MemberReport>, Failure> {
        let contacts = self.founding_contacts().await?;
        let edit = move |present: &Configuration| {
            let mut target = edit(present);
            for (member, contact) in &contacts {
                target.addresses.entry(*member).or_insert_with(|| contact.clone());
            }
            target
        };
        let mut wait = self.wait(None);
        let changed = loop {
            match self.node.change_membership(edit.clone()).await {
                Err(
                    error @ ChangeError::Refused(Refused::Membership(
                        MembershipRefused::NotReady | MembershipRefused::UnderWay,
                    )),
                ) => {
                    wait.or_fail((true, self.change_failure(error))).await?;
                }
                changed => break changed,
            }
        };
        let again = "ask again: what is done already is left as it is";
        match changed {
            Ok(ChangeOutcome::Done) => Ok(self.members()),
            Ok(ChangeOutcome::TimedOut) => {
                let error = "the new node did not catch up in time, and the members are as before";
                Err(Failure::new(
                    Kind::Unavailable,
                    error,
                    "see that it runs and can be reached, then ask again",
                ))
            }
            Ok(ChangeOutcome::Cancelled) => {
                Err(Failure::new(Kind::Conflict, "the change was cancelled", again))
            }
            Ok(ChangeOutcome::LeaderChanged) => {
                let error = "another node leads now; the members may have changed";
                Err(Failure::new(Kind::Unknown, error, "see GET /members, then ask again"))
            }
            Err(error) => Err(self.change_failure(error)),
        }
    }

    /// Waits until there is a leader, which must be this node.
    pub(super) async fn expect_leader(&self) -> Result<(), Failure> {
        let mut wait = self.wait(None);
        loop {
            let status = self.node.status();
            match status.raft.leader {
                Some(leader) if leader == status.raft.member => return Ok(()),
                Some(leader) if status.configuration.names(leader) => {
                    return Err(self.not_leader(LEADER_ONLY, leader));
                }
                // A leader that was removed hands over.
                Some(_) | None => {
                    self.check_serves(None).await?;
                    wait.or_fail((true, no_leader())).await?;
                }
            }
        }
    }

    pub(super) fn change_failure(&self, error: ChangeError) -> Failure {
        let text = error.to_string();
        match error {
            ChangeError::Refused(Refused::NotLeader(Some(leader))) => self.not_leader(LEADER_ONLY, leader),
            ChangeError::Refused(Refused::NotLeader(None)) => no_leader(),
            ChangeError::Refused(Refused::Membership(MembershipRefused::NoQuorum)) => {
                let hint = "start the voters that are down first, or remove them one by one";
                Failure::new(Kind::Conflict, text, hint)
            }
            ChangeError::Refused(Refused::Membership(
                MembershipRefused::NoVoters | MembershipRefused::Twice(_) | MembershipRefused::TooLarge,
            ))
            | ChangeError::Contact(_) => {
                Failure::new(Kind::Conflict, text, "nothing has changed; see GET /members")
            }
            ChangeError::Refused(Refused::Membership(MembershipRefused::UnderWay)) => {
                let hint = "a new node catches up: wait for it, or give it up: raft-kv remove ID";
                Failure::new(Kind::Unavailable, text, hint)
            }
            ChangeError::Refused(Refused::NoSuccessor) => {
                let hint = "nothing has changed; only another voter can lead: see GET /members, or add one: raft-kv add NEW-NODE";
                Failure::new(Kind::Unavailable, text, hint)
            }
            ChangeError::Refused(_) => {
                Failure::new(Kind::Unavailable, text, "nothing has changed; try again")
            }
            ChangeError::Stopped => Failure::new(Kind::Unknown, text, "see GET /members at another node"),
        }
    }
}

/// The body of `PUT /members`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Wanted {
    voters: Vec<u64>,
    #[serde(default)]
    learners: Vec<u64>,
}

/// Checks that a node could be brought into a cluster that this node is about to found, which can't be undone.
pub(crate) fn check_cofounder(settings: &Settings, url: &str, other: &Introduction) -> Result<(), Failure> {
    check_trusted(settings, url)?;
    if let Some(cluster) = &other.cluster {
        return Err(of_another_cluster(url, cluster));
    }
    if other.addresses.id == settings.id && other.addresses != settings.own {
        return Err(same_id(url, settings.id));
    }
    Ok(())
}

pub(super) fn same_id(url: &str, id: u64) -> Failure {
    let error = format!("{} has the number {id}, and so has another node", host_of(url));
    Failure::new(Kind::Conflict, error, "start it with another --id, and a new directory as --data")
}

fn check_trusted(settings: &Settings, url: &str) -> Result<(), Failure> {
    if settings.tokens.first().is_none() && !is_loopback_host(without_port(&host_of(url))) {
        let error = format!("{} is not on this machine, and there is no token", host_of(url));
        let hint = "the other node gets the cluster's secret; start all nodes with --token-file first";
        return Err(Failure::new(Kind::Forbidden, error, hint));
    }
    Ok(())
}

fn of_another_cluster(url: &str, cluster: &str) -> Failure {
    let error = format!("{} belongs to another cluster: {cluster}", host_of(url));
    let hint =
        "if that cluster can do without it, start it with a new directory as --data, and keep the old one";
    Failure::new(Kind::Conflict, error, hint)
}

/// Whether a member says that it is elsewhere than is known. Another name for the host of its clients is no move: the operator's may be
/// the better one.
fn has_moved(known: &NodeAddresses, own: &NodeAddresses) -> bool {
    let ports =
        |node: &NodeAddresses| [&node.http, &node.line].map(|address| address.as_deref().and_then(port_of));
    own.http.is_some() && (!is_same_host(&known.raft, &own.raft) || ports(known) != ports(own))
}

fn without(present: &Configuration, id: u64) -> Target {
    let is_other = |member: &Member| member.id != NodeId(id);
    let (voters, learners) = (&present.voters, &present.learners);
    Target {
        voters: voters.iter().filter(is_other).collect(),
        learners: learners.iter().filter(is_other).collect(),
        ..Target::default()
    }
    .without_leftovers()
}

fn check_member(present: &Configuration, id: u64) -> Result<(), Failure> {
    let unknown =
        || Failure::new(Kind::NotFound, format!("node {id} is no member"), "see who is: raft-kv members");
    present.member(NodeId(id)).map(drop).ok_or_else(unknown)
}

pub(super) fn post(path: &str, body: &impl Serialize) -> Question {
    Question::new(Method::POST, path, serde_json::to_string(body).unwrap_or_default())
}

fn read<T: serde::de::DeserializeOwned>(url: &str, answer: Answer) -> Result<T, Failure> {
    if answer.status == 200 {
        return serde_json::from_slice(&answer.body).map_err(|error| odd_answer(url, &error.to_string()));
    }
    let kind = match answer.status {
        404 => Kind::NotFound,
        503 => Kind::Unavailable,
        504 => Kind::Unknown,
        _ => Kind::Conflict,
    };
    match serde_json::from_slice::<FailureBody>(&answer.body) {
        Ok(body) => {
            // The client can't change what this node sends.
            let hint =
                if answer.status == 401 { "start all nodes with the same --token-file" } else { &body.hint };
            Err(Failure::new(kind, format!("{} says: {}", host_of(url), body.error), hint))
        }
        Err(_) => Err(odd_answer(url, &format!("status {}", answer.status))),
    }
}

fn odd_answer(url: &str, what: &str) -> Failure {
    let error = format!("{} does not answer as a raft-kv node: {what}", host_of(url));
    Failure::new(Kind::Conflict, error, "give the address for HTTP clients, as 127.0.0.1:8002")
}

/// Sends a request to another node, which answers with its introduction.
async fn ask_node(settings: &Settings, url: &str, question: &Question) -> Result<Introduction, Failure> {
    let host = host_of(url);
    match ask(&host, settings.tokens.first().as_deref(), question).await {
        Ok(answer) => read(url, answer),
        Err(NoAnswer::NotSent(what) | NoAnswer::Unknown(what)) => {
            let hint = format!(
                "start it first: raft-kv serve; then ask again. Its address for HTTP clients is {host}"
            );
            Err(Failure::new(Kind::Unavailable, format!("the other node can't be asked: {what}"), hint))
        }
    }
}
