//! A node that belongs to no cluster yet. It listens, says what it is, and waits: a member of a cluster invites it, or a person founds a
//! cluster with it. An empty directory may be a lost one, so only the forms of two other systems found a cluster by themselves: see
//! [`listed`] and [`begin_alone`].
//!
//! ```text
//! POST /setup, POST /connect    found a cluster of this node alone; then this node brings the others in
//! POST /join                    a member of a cluster sends the invitation; it adds this node when the answer is there
//! POST /reserve                 another newcomer is about to found a cluster with this node, so this one must not found its own
//! ```

pub(crate) mod listed;

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::response::Response;
use axum::routing::{get, post};
use futures_util::future::join_all;
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;
use raft_core::{ClusterId, NodeId};
use raft_net::DirectoryError;
use raft_net::directory::{self, FoundingRecord, MemberRecord};
use raft_net::secure::{ClusterSecret, ClusterSecrets};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::accept::Door;
use crate::auth;
use crate::command::{self, Ask};
use crate::config::Settings;
use crate::config::addresses::resolve;
use crate::exit::{Exit, Fatal};
use crate::failure::{Failure, Kind};
use crate::http::{self, Access, body, json};
use crate::lock::lock;
use crate::report::{Alone, Introduction, Invitation, MemberReport, Waiting};
use crate::service::members::{Introduced, check_cofounder};
use crate::service::setup::SetupRequest;
use crate::service::{Service, rivals};

/// The longest wait for the node after its cluster was founded.
const START_PATIENCE: Duration = Duration::from_secs(30);

/// How long this node waits for an invitation after another newcomer has reserved it, beside the election of that one.
const RESERVED_FOR: Duration = Duration::from_secs(30);
/// How long two newcomers try to agree on who founds their cluster.
const AGREE_PATIENCE: Duration = Duration::from_secs(10);

/// What a failure says first if the founding has succeeded.
const FOUNDED: &str = "this node has founded a cluster";

/// A node without a cluster.
pub(crate) struct Newcomer {
    settings: Settings,
    record: MemberRecord,
    /// Held while a cluster is founded or joined.
    plans: Mutex<Plans>,
    joined: watch::Sender<bool>,
    /// The service of the node, once it runs.
    service: watch::Receiver<Option<Arc<Service>>>,
}

/// What a newcomer may still do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Plans {
    /// It may found a cluster, or join one.
    Free,
    /// It is about to found a cluster, or another newcomer is, and will invite it.
    Reserved(Instant),
    /// It belongs to a cluster.
    Member,
}

impl Newcomer {
    /// Prepares the directory, unless that was done at an earlier start.
    pub(crate) fn new(
        settings: Settings,
        service: watch::Receiver<Option<Arc<Service>>>,
    ) -> Result<Arc<Newcomer>, Fatal> {
        let record = match directory::member(&settings.data) {
            Ok(record) => record,
            Err(DirectoryError::NotInitialised(data)) => generate(&data, NodeId(settings.id))?,
            Err(error) => return Err(error.into()),
        };
        if record.member.id != NodeId(settings.id) {
            let (data, id) = (settings.data.display(), record.member.id.0);
            let what = format!(
                "{data}: this directory is of node {id}; use --id {id}, or a new directory as --data"
            );
            return Err(Fatal::new(Exit::Directory, what));
        }
        let (joined, _) = watch::channel(false);
        Ok(Arc::new(Newcomer { settings, record, plans: Mutex::new(Plans::Free), joined, service }))
    }

    /// Serves until the node belongs to a cluster. Requests under way go on after that.
    pub(crate) async fn wait(self: Arc<Newcomer>, door: Door) {
        tracing::info!(
            node = self.settings.id,
            http = %self.settings.http,
            "this node belongs to no cluster yet; {}",
            self.settings.in_hint(&self.hint())
        );
        let mut joined = self.joined.subscribe();
        tokio::spawn(http::serve(door, self.router()));
        tokio::spawn(Arc::clone(&self).found_listed());
        // The sender lives as long as this does.
        let _ = joined.wait_for(|joined| *joined).await;
    }

    /// The next step, for people.
    fn hint(&self) -> String {
        let command = |subcommand| self.settings.joining_command(subcommand, &self.settings.nodes);
        format!(
            "if it was a member and its volume is not mounted, stop it and mount that; to add it to a cluster: {}; if it was a member and its disk is lost: {}; to begin a cluster with another new node: {}; \
             to begin one alone: POST /setup",
            command("add"),
            command("replace"),
            command("connect")
        )
    }

    /// A receiver that becomes true when the node belongs to a cluster.
    pub(crate) fn joined(&self) -> watch::Receiver<bool> {
        self.joined.subscribe()
    }

    fn router(self: &Arc<Newcomer>) -> Router {
        let access = Access { tokens: self.settings.tokens.clone(), nodes: Box::new(Vec::new) };
        let lone = Router::new()
            .route("/readyz", get(async || "ok\n"))
            .route("/key/{*key}", get(async || Failure::absent()).delete(async || Failure::absent()))
            .route("/keys", get(async || json(&serde_json::json!({"keys": [], "more": false, "index": 0}))))
            .route("/watch", get(begin_alone))
            .route("/backup", get(begin_alone))
            .route("/session", post(begin_alone))
            .route("/key", post(begin_alone))
            .route("/command", post(begin_alone));
        if self.settings.is_lone { lone } else { Router::new() }
            .route("/connections", get(async || json(&[(); 0])))
            .route("/", get(http::page))
            .route("/state", get(state))
            .route("/member", get(introduce))
            .route("/join", post(join))
            .route("/reserve", post(reserve))
            .route("/setup", post(setup))
            .route("/connect", post(connect))
            .route("/livez", get(async || "ok\n"))
            .fallback(async |State(newcomer): State<Arc<Newcomer>>| not_yet(newcomer.hint()))
            .layer(axum::middleware::from_fn_with_state(Arc::new(access), http::guard))
            .with_state(Arc::clone(self))
    }

    fn introduction(&self) -> Introduction {
        let member = self.record.to_string();
        let (addresses, had_cluster) = (self.settings.own.clone(), listed::had_cluster(&self.settings));
        let store_max_mib = Some(self.settings.store_max_mib);
        Introduction {
            member,
            cluster: None,
            epoch: None,
            addresses,
            standing: None,
            store_max_mib,
            had_cluster,
        }
    }

    /// Keeps this node free for one plan.
    fn reserve(&self) -> Result<(), Failure> {
        let mut plans = lock(&self.plans);
        match *plans {
            Plans::Reserved(until) if Instant::now() < until => {
                let error = "this node is about to create or join a cluster";
                Err(Failure::new(Kind::Unavailable, error, "ask again in a moment"))
            }
            Plans::Free | Plans::Reserved(_) => {
                *plans = Plans::Reserved(Instant::now() + RESERVED_FOR + self.settings.leader_patience());
                Ok(())
            }
            Plans::Member => Err(just_joined()),
        }
    }

    /// Refuses to create a cluster while a listed node has one. That node may be the last one with the data, and without a leader it
    /// does not count as a rival.
    async fn expect_no_cluster(&self) -> Result<(), Failure> {
        let settings = &self.settings;
        let urls = settings
            .nodes
            .iter()
            .filter(|node| node.id != settings.id)
            .filter_map(|node| node.http.as_deref());
        let found =
            join_all(urls.map(|url| timeout(rivals::PATIENCE, Service::ask_introduction(settings, url))))
                .await;
        let Some(other) = found.into_iter().flatten().flatten().find(|other| other.cluster.is_some()) else {
            return Ok(());
        };
        let error = format!(
            "node {} of the settings belongs to a cluster, so no new one is created",
            other.addresses.id
        );
        let hint = format!(
            "mount this node's volume; {}; to give that cluster up, stop its nodes first",
            self.if_lost()
        );
        Err(Failure::new(Kind::Conflict, error, hint))
    }

    /// Gives a plan up.
    fn release(&self) {
        let mut plans = lock(&self.plans);
        if *plans != Plans::Member {
            *plans = Plans::Free;
        }
    }

    /// Makes this node, which is reserved, the only member of a new cluster.
    async fn found(&self) -> Result<(), Failure> {
        self.try_to_found(|_| Ok(())).await.inspect_err(|_| self.release())
    }

    /// `prepare` gets the id of the cluster before that exists.
    async fn try_to_found(
        &self,
        prepare: impl FnOnce(ClusterId) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let secret = match &self.settings.secrets {
            Some(secrets) => secrets.current.clone(),
            None => ClusterSecret::generate().map_err(|error| internal(error.to_string()))?,
        };
        let address = resolve(&self.settings.own.raft).await;
        let mut record =
            FoundingRecord::new(vec![MemberRecord { address, ..self.record.clone() }]).map_err(internal)?;
        record.cluster = self.settings.cluster.unwrap_or(record.cluster);
        prepare(record.cluster)?;
        self.become_member(|data| directory::found_alone(data, &record, &secret))
    }

    fn accept(&self, invitation: &Invitation) -> Result<(), Failure> {
        let wrong = |what: String| {
            Failure::new(
                Kind::BadRequest,
                format!("the invitation: {what}"),
                "a member of a cluster sends it",
            )
        };
        let record: FoundingRecord = invitation.record.parse().map_err(wrong)?;
        let secret = if invitation.secret.starts_with(auth::SEALED) {
            self.settings.tokens.find(|token| auth::unseal(token, &invitation.secret)).ok_or_else(|| {
                let error = "the cluster has a token that this node does not have";
                Failure::new(Kind::Conflict, error, "start all nodes with the same --token-file")
            })?
        } else {
            invitation.secret.clone()
        };
        let secret: ClusterSecret = secret.parse().map_err(|error| wrong(format!("its secret: {error}")))?;
        let refuse = |setting: &str, hint: String| {
            let error = format!("the cluster has another {setting} than this node's settings");
            Err(Failure::new(Kind::Conflict, error, hint))
        };
        if self.settings.cluster.is_some_and(|cluster| cluster != record.cluster) {
            let hint = format!("start the new node again with: cluster = \"{:016x}\"", record.cluster.0);
            return refuse("cluster number", hint);
        }
        let is_ours = |ours: &ClusterSecrets| *ours.current.to_text() == *secret.to_text();
        if self.settings.secrets.as_ref().is_some_and(|ours| !is_ours(ours)) {
            let hint = "copy the leader's secret over the secret_file of the new node, and start that again; a leader without a \
                        secret_file, as after a restore, has it in the file cluster-secret of its data directory";
            return refuse("secret", String::from(hint));
        }
        self.become_member(|data| directory::join(data, &record, &secret))
    }

    fn become_member(
        &self,
        initialise: impl FnOnce(&Path) -> Result<(), DirectoryError>,
    ) -> Result<(), Failure> {
        let mut plans = lock(&self.plans);
        if *plans == Plans::Member {
            return Err(just_joined());
        }
        initialise(&self.settings.data).map_err(|error| internal(error.to_string()))?;
        *plans = Plans::Member;
        self.joined.send_replace(true);
        Ok(())
    }

    /// Introduces this node to another one. If neither belongs to a cluster, this one founds it.
    async fn connect(&self, url: &str) -> Result<Vec<MemberReport>, Failure> {
        let deadline = Instant::now() + AGREE_PATIENCE;
        loop {
            if *lock(&self.plans) == Plans::Member {
                return self.service().await?.connect(url).await;
            }
            let other = Service::ask_introduction(&self.settings, url).await?;
            if other.cluster.is_some() {
                return Service::ask_to_add(&self.settings, url, &self.settings.own).await;
            }
            check_cofounder(&self.settings, url, &other)?;
            let refused = match self.expect_no_cluster().await.and_then(|()| self.reserve()) {
                Err(refused) => refused,
                Ok(()) => match Service::ask_to_reserve(&self.settings, url).await {
                    Ok(()) => break,
                    Err(refused) => {
                        self.release();
                        refused
                    }
                },
            };
            if Instant::now() >= deadline {
                return Err(refused);
            }
            // The other one may be about to do the same. One of the two comes first.
            tokio::time::sleep(Duration::from_millis(20 + getrandom::u64().unwrap_or_default() % 200)).await;
        }
        self.found().await?;
        let added = async { self.service().await?.add(url, false).await };
        added.await.map_err(|failure| failure.after(FOUNDED))
    }

    /// The service of the node that starts now.
    async fn service(&self) -> Result<Arc<Service>, Failure> {
        let mut service = self.service.clone();
        let started = timeout(START_PATIENCE, service.wait_for(Option::is_some)).await;
        let service = started.ok().and_then(Result::ok).and_then(|service| service.clone());
        service.ok_or_else(|| internal(String::from("the node did not start; its log says why")))
    }
}

/// Makes a data directory of one that is absent or empty.
fn generate(data: &Path, id: NodeId) -> Result<MemberRecord, Fatal> {
    directory::generate(data, id).map_err(|error| {
        let DirectoryError::NotEmpty(_) = error else { return error.into() };
        let (inner, data) = (data.join(format!("node-{}", id.0)), data.display());
        let what = format!(
            "{data}: not empty, and no data directory; check the path, or name a new directory: --data {}",
            inner.display()
        );
        Fatal::new(Exit::Directory, what)
    })
}

fn just_joined() -> Failure {
    let error = "this node has just become a member of a cluster";
    Failure::new(Kind::Unavailable, error, "ask again: the node starts")
}

fn internal(what: String) -> Failure {
    Failure::new(Kind::Unavailable, what, "see the log of this node")
}

/// The answer to a client.
pub(crate) fn not_yet(hint: impl Into<String>) -> Failure {
    Failure::new(Kind::Unavailable, "this node belongs to no cluster yet", hint)
}

async fn state(State(newcomer): State<Arc<Newcomer>>) -> Response {
    let member = newcomer.record.member;
    let incarnation = format!("{:016x}", member.incarnation.0);
    json(&Waiting { id: member.id.0, incarnation, role: Alone::Newcomer, hint: newcomer.hint() })
}

async fn introduce(State(newcomer): State<Arc<Newcomer>>) -> Response {
    json(&newcomer.introduction())
}

async fn join(State(newcomer): State<Arc<Newcomer>>, request: Request) -> Result<Response, Failure> {
    newcomer.accept(&http::read_json(request).await?)?;
    Ok(json(&newcomer.introduction()))
}

async fn reserve(State(newcomer): State<Arc<Newcomer>>) -> Result<Response, Failure> {
    newcomer.reserve()?;
    Ok(json(&newcomer.introduction()))
}

async fn setup(State(newcomer): State<Arc<Newcomer>>, request: Request) -> Result<Response, Failure> {
    let bytes = body(request.into_body()).await?;
    let wanted = SetupRequest::parse(&bytes)?;
    wanted.check(&newcomer.settings).await?;
    newcomer.expect_no_cluster().await?;
    newcomer.reserve()?;
    newcomer.found().await?;
    let members = async { newcomer.service().await?.set_up(&wanted).await };
    Ok(json(&members.await.map_err(|failure| failure.after(FOUNDED))?))
}

/// A lone node founds its cluster with its first change, watch or backup. Until then, it can still be connected to others.
async fn begin_alone(State(newcomer): State<Arc<Newcomer>>, request: Request) -> Result<Response, Failure> {
    let (parts, content) = request.into_parts();
    let bytes = body(content).await?;
    match parts.uri.path() {
        "/key" => drop(http::pair(&bytes)?),
        "/command" if matches!(command::parse(&http::text(&bytes)?)?, Ask::Get(_)) => {
            return Err(Failure::absent());
        }
        _ => {}
    }
    let request = Request::from_parts(parts, axum::body::Body::from(bytes));
    // Another command may be about to do it.
    if newcomer.reserve().is_ok() {
        newcomer.found().await?;
    }
    let routes = TowerToHyperService::new(http::router(newcomer.service().await?));
    let Ok(answer) = routes.call(request).await;
    Ok(answer)
}

async fn connect(State(newcomer): State<Arc<Newcomer>>, request: Request) -> Result<Response, Failure> {
    let url = http::read_json::<Introduced>(request).await?.for_connect()?;
    Ok(json(&newcomer.connect(&url).await?))
}
