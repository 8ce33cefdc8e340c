//! `serve`: runs one node, from its settings to its exit code.

use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use metrics_exporter_prometheus::PrometheusBuilder;
use rustix::process::{Resource, Rlimit, setrlimit};
use sd_notify::NotifyState;
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

use crate::accept::{Door, bind, connections_max, told};
use crate::args::ServeArguments;
use crate::config::{Settings, Source};
use crate::exit::{Exit, Fatal};
use crate::log::{self, LogFile};
use crate::newcomer::{Newcomer, listed};
use crate::service::{Service, names};
use crate::store::{self, Store};
use crate::{http, line, program, upkeep};
use raft_core::{NodeId, RestoreError, RoleName, Span};
use raft_net::secure::ClusterSecrets;
use raft_net::{DirectoryError, Node, NodeConfig, RecordConfig, StartError, StopReason, compat, directory};

/// How often a host name is looked up. A name that is unknown after half a minute is wrong.
const RESOLVE_TRIES: usize = 30;
const RESOLVE_PAUSE: Duration = Duration::from_secs(1);

/// Runs a node until a signal or a client stops it, or until it stops itself.
pub(crate) async fn run(arguments: ServeArguments) -> Result<(), Fatal> {
    let until_stdin_ends = arguments.until_stdin_ends;
    keep_no_dumps();
    let settings = settings(arguments)?;
    let log_file = log::start(&settings)?;
    // This check comes first. Otherwise a second process on one directory would report that its ports are in use.
    check_free(&settings)?;
    let connections = connections_max()?;
    // Listen before the data directory changes, so that a port in use does not cost a boot.
    let http_listener = bind("HTTP", settings.http).await?;
    let line_listener = match settings.line {
        Some(address) => Some(bind("the line protocol", address).await?),
        None => None,
    };
    let metrics = PrometheusBuilder::new()
        .install_recorder()
        .map_err(|error| Fatal::new(Exit::Other, format!("metrics can't be recorded: {error}")))?;
    let mut ends = Ends::new(until_stdin_ends)?;
    tokio::spawn(reopen_on_hangup(log_file, listen(SignalKind::hangup())?));
    let (ready, service) = watch::channel(None);
    let door = (http_listener, connections);
    let Some(http_listener) = introduced(&settings, door, service, &mut ends).await? else {
        return Ok(());
    };
    let started = tokio::select! {
        started = start(&settings) => started,
        () = ends.next() => return Ok(()),
    };
    let (node, secrets) = started?;
    let upkeep = tokio::spawn(upkeep::run(metrics.clone(), upkeep::EVERY));
    tokio::spawn(upkeep::watch_peers(node.clone()));
    let (service, mut asked) = Service::new(node.clone(), settings, secrets, Some(metrics));
    ready.send_replace(Some(Arc::clone(&service)));
    tokio::spawn(listed::finish(Arc::clone(&service)));
    tokio::spawn(Arc::clone(&service).follow_names());

    let (stop, stopped) = watch::channel(false);
    let door = Door::new(http_listener, connections, stopped.clone());
    let http = tokio::spawn(http::serve(door, http::router(Arc::clone(&service))));
    let line = line_listener.map(|listener| {
        let door = Door::new(listener, connections, stopped.clone());
        tokio::spawn(line::serve(door, Arc::clone(&service), stopped))
    });
    let settings = service.settings();
    tracing::info!(node = settings.id, http = %settings.http, raft = %settings.raft, "serving");
    tell_supervisor(NotifyState::Ready);

    let reason = tokio::select! {
        () = ends.next() => None,
        () = told(&mut asked) => None,
        reason = node.stopped() => Some(reason),
    };
    // The others need not wait for an election timeout. A node without a successor stops all the same.
    if reason.is_none() && node.status().raft.role == RoleName::Leader {
        match service.hand_over(None).await {
            Ok(_) => tracing::info!("handed the leadership over"),
            Err(failure) => tracing::info!(why = failure.body.error, "nobody takes the leadership over"),
        }
    }
    tell_supervisor(NotifyState::Stopping);
    service.end_streams();
    stop.send_replace(true);
    // Requests under way are answered first.
    let _ = http.await;
    if let Some(line) = line {
        let _ = line.await;
    }
    node.shutdown().await;
    upkeep.abort();
    match reason {
        None => {
            tracing::info!("stopped in order");
            Ok(())
        }
        Some(reason) => {
            tracing::error!(%reason, "the node stopped itself");
            Err(Fatal::new(exit_of(&reason), reason.to_string()))
        }
    }
}

/// A dump of the memory would hold the keys.
fn keep_no_dumps() {
    let none = Rlimit { current: Some(0), maximum: Some(0) };
    if let Err(error) = setrlimit(Resource::Core, none) {
        eprintln!("raft-kv: a crash may leave the keys in a core dump: {error}");
    }
}

/// Tells systemd, if it started this process.
fn tell_supervisor(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(false, &[state]) {
        tracing::warn!(%error, "systemd can't be told");
    }
}

fn listen(kind: SignalKind) -> Result<Signal, Fatal> {
    signal(kind).map_err(|error| Fatal::io("signals can't be received", &error))
}

/// After a SIGHUP, the log file is opened again, so that it can be renamed and replaced.
async fn reopen_on_hangup(file: Option<LogFile>, mut hangup: Signal) {
    while hangup.recv().await.is_some() {
        file.iter().for_each(LogFile::reopen);
    }
}

/// What ends a node from outside.
struct Ends {
    interrupt: Signal,
    terminate: Signal,
    quit: Signal,
    until_stdin_ends: bool,
}

impl Ends {
    fn new(until_stdin_ends: bool) -> Result<Ends, Fatal> {
        let (interrupt, terminate) = (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?);
        Ok(Ends { interrupt, terminate, quit: listen(SignalKind::quit())?, until_stdin_ends })
    }

    async fn next(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
            _ = self.quit.recv() => {}
            () = stdin_ends(), if self.until_stdin_ends => {}
        }
    }
}

/// Waits until the node belongs to a cluster. Returns None if it must end before.
async fn introduced(
    settings: &Settings,
    (listener, connections): (TcpListener, u32),
    service: watch::Receiver<Option<Arc<Service>>>,
    ends: &mut Ends,
) -> Result<Option<TcpListener>, Fatal> {
    let refused = |error: DirectoryError| Fatal::new(Exit::Directory, error.to_string());
    if directory::is_of_cluster(&settings.data).map_err(refused)? {
        return Ok(Some(listener));
    }
    // The node opens this one when it belongs to a cluster, which can't be undone.
    UdpSocket::bind(settings.raft).map_err(|error| {
        let what =
            format!("can't serve the other nodes on {}: {error}; choose another address", settings.raft);
        Fatal::new(Exit::Address, what)
    })?;
    // Both listen on one socket, so that no client is refused in between.
    let unusable = |error| Fatal::io("the socket for HTTP", &error);
    let own = listener.into_std().map_err(unusable)?;
    let next = own.try_clone().and_then(TcpListener::from_std).map_err(unusable)?;
    let newcomer = Newcomer::new(settings.clone(), service)?;
    tell_supervisor(NotifyState::Ready);
    let door = Door::new(TcpListener::from_std(own).map_err(unusable)?, connections, newcomer.joined());
    tokio::select! {
        () = newcomer.wait(door) => Ok(Some(next)),
        () = ends.next() => Ok(None),
    }
}

/// Checks that no other process serves the directory. If one starts after this check, the start of the node fails.
fn check_free(settings: &Settings) -> Result<(), Fatal> {
    let refused = |error: DirectoryError| Fatal::new(Exit::Directory, error.to_string());
    if directory::is_served(&settings.data).map_err(refused)? {
        return Err(refused(DirectoryError::Locked(settings.data.clone())));
    }
    Ok(())
}

fn exit_of_start(error: &StartError) -> Exit {
    match error {
        StartError::Config(_) | StartError::NoAddress(_) | StartError::Secure(_) => Exit::Usage,
        StartError::Directory(_) => Exit::Directory,
        StartError::Socket(_) => Exit::Address,
        StartError::System(_) => Exit::Other,
    }
}

fn exit_of(reason: &StopReason) -> Exit {
    use raft_core::replica::StopReason as Replica;
    match reason {
        StopReason::DiskFailed(_)
        | StopReason::DiskStalled(_)
        | StopReason::Replica(
            Replica::DiskFailed | Replica::Damaged | Replica::SetBack { .. } | Replica::Snapshot { .. },
        ) => Exit::DiskFailed,
        StopReason::Replica(Replica::EpochOver { .. }) => Exit::Directory,
        StopReason::Shutdown
        | StopReason::Broken
        | StopReason::Replica(
            Replica::Contradicted { .. }
            | Replica::OldVersion { .. }
            | Replica::Undecodable { .. }
            | Replica::Response { .. }
            | Replica::Differs { .. },
        ) => Exit::Other,
    }
}

fn settings(arguments: ServeArguments) -> Result<Settings, Fatal> {
    let mut source = match &arguments.config {
        Some(file) => Source::read(file).map_err(|error| Fatal::new(Exit::Usage, error.to_string()))?,
        None => Source::default(),
    };
    let config = &mut source.config;
    config.id = arguments.id.or(config.id);
    config.data = arguments.data.or(config.data.take());
    config.http = arguments.http.or(config.http.take());
    config.raft = arguments.raft.or(config.raft.take());
    config.line = arguments.line.or(config.line.take());
    config.log_file = arguments.log_file.or(config.log_file.take());
    config.log_level = arguments.log_level.or(config.log_level.take());
    config.election_timeout_ms = arguments.election_timeout_ms.or(config.election_timeout_ms);
    config.heartbeat_ms = arguments.heartbeat_ms.or(config.heartbeat_ms);
    config.snapshot_after_kib = arguments.snapshot_after_kib.or(config.snapshot_after_kib);
    config.snapshot_max_mib = arguments.snapshot_max_mib.or(config.snapshot_max_mib);
    config.pinned_mib = arguments.pinned_mib.or(config.pinned_mib);
    config.disk_reserve_mib = arguments.disk_reserve_mib.or(config.disk_reserve_mib);
    config.record = arguments.record.or(config.record.take());
    config.record_mib = arguments.record_mib.or(config.record_mib);
    config.log_format = arguments.log_format.or(config.log_format);
    config.token_file = arguments.token_file.or(config.token_file.take());
    config.secret_file = arguments.secret_file.or(config.secret_file.take());
    config.cluster = arguments.cluster.or(config.cluster.take());
    if arguments.no_forwarding {
        config.forwarding = Some(false);
    }
    if !arguments.nodes.is_empty() {
        config.nodes = arguments.nodes;
    }
    source.resolve().map_err(|error| Fatal::new(Exit::Usage, error.to_string()))
}

async fn start(settings: &Settings) -> Result<(Node<Store>, ClusterSecrets), Fatal> {
    let (config, secrets) = node_config(settings).await?;
    let node = compat::start_translating(config, Store::default(), store::early::mark_deletion).await;
    let node = node.map_err(|error| {
        let exit = exit_of_start(&error);
        let cure = if exit == Exit::Directory && !is_of_later_version(&error) {
            replacement(settings)
        } else {
            String::new()
        };
        Fatal::new(exit, format!("{error}{cure}"))
    })?;
    Ok((node, secrets))
}

/// Whether nothing is wrong with the directory, but that this version can't read it.
fn is_of_later_version(error: &StartError) -> bool {
    let StartError::Directory(DirectoryError::Restore { error, .. }) = error else { return false };
    matches!(error, RestoreError::Unsupported { .. } | RestoreError::OldVersion { .. })
}

/// How a node goes on whose directory can't be used any more.
fn replacement(settings: &Settings) -> String {
    let http = settings.own.http.clone().unwrap_or_else(|| settings.http.to_string());
    let data = settings.data.display();
    let program = program::name();
    format!(
        "\nif its data is lost for ever: move {data} away, start the node again, and then: \
         {program} replace {http} --node ANOTHER-NODE"
    )
}

/// The configuration of the node.
async fn node_config(settings: &Settings) -> Result<(NodeConfig, ClusterSecrets), Fatal> {
    let refused = |error: DirectoryError| Fatal::new(Exit::Directory, error.to_string());
    let kept = directory::kept_secret(&settings.data).map_err(refused)?.map(ClusterSecrets::from);
    let secrets = settings.secrets.clone().or(kept).ok_or_else(|| {
        let what = "name the file with the secret that all nodes share: --secret-file, or secret_file";
        Fatal::new(Exit::Usage, what)
    })?;
    let (data, id) = (settings.data.clone(), NodeId(settings.id));
    let mut config = NodeConfig::new(data, id, settings.raft, secrets.clone());
    config.note = settings.own.note();
    config.cluster = settings.cluster;
    config.addresses.insert(id, resolve(&settings.own.raft).await?);
    let others = settings.nodes.iter().filter(|node| node.id != settings.id).cloned();
    let addresses = names::resolve_all(others).await;
    config.addresses.extend(addresses.into_iter().map(|(id, address)| (NodeId(id), address)));
    config.record = settings.record.clone().map(|(file, mib)| RecordConfig {
        file,
        bytes_max: mib << 20,
        program: String::from(env!("CARGO_BIN_NAME")),
        version: String::from(env!("CARGO_PKG_VERSION")),
    });
    config.replica.forwarding = settings.forwarding;
    config.disk.reserve_bytes = settings.disk_reserve_mib << 20;
    config.replica.snapshot_after_bytes = settings.snapshot_after_kib << 10;
    config.replica.raft.snapshot_bytes_max = settings.snapshot_max_mib << 20;
    config.replica.raft.pinned_bytes_max = settings.pinned_mib << 20;
    config.replica.raft.election_timeout = Span::from_millis(settings.election_timeout_ms);
    config.replica.raft.heartbeat_interval = Span::from_millis(settings.heartbeat_ms);
    Ok((config, secrets))
}

/// Looks up this node's own name, which the others are told. Names may take a while to appear when machines start together.
async fn resolve(address: &str) -> Result<SocketAddr, Fatal> {
    let mut why = String::from("it has no address");
    for _ in 0..RESOLVE_TRIES {
        match tokio::net::lookup_host(address).await {
            Ok(mut found) => {
                if let Some(address) = found.next() {
                    return Ok(address);
                }
            }
            Err(error) => why = error.to_string(),
        }
        tracing::warn!(address, why, "a node's address can't be resolved yet");
        tokio::time::sleep(RESOLVE_PAUSE).await;
    }
    let what = format!("the node at {address} can't be found: {why}; check the name in nodes");
    Err(Fatal::new(Exit::Usage, what))
}

async fn stdin_ends() {
    let mut stdin = tokio::io::stdin();
    let mut buffer = [0; 64];
    // The bytes are ignored. An error counts as the end.
    while stdin.read(&mut buffer).await.is_ok_and(|bytes| bytes > 0) {}
}
