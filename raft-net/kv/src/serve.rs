//! `serve`: runs one node, from its settings to its exit code.
//!
//! A node reacts to a filling disk in three stages. Below `disk_reserve_mib` plus the next snapshot, it answers writes
//! with 507, but deletes keys, closes sessions, votes and serves reads; it takes snapshots sooner, and as a leader it
//! hands over. Without space for a snapshot, it postpones the snapshot. Without space for another log segment, it takes
//! no more entries. On a disk that is not much larger than the reserve, lower `disk_reserve_mib`. Besides keys and
//! values, the state holds the last answer of each session, which is at most 64 MiB in total.

use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use rustix::process::Signal as Number;
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

use crate::accept::{Door, GRACE, bind, connections_max, told};
use crate::config::{ServeArguments, Settings, Source, Tokens, addresses};
use crate::exit::{Exit, Fatal};
use crate::log::{self, LogFile};
use crate::monitoring::Metrics;
use crate::newcomer::{Newcomer, listed, not_yet};
use crate::print::complain;
use crate::service::{Service, names};
use crate::store::{self, Store};
use crate::{files, http, line, local_user, long, memory, supervisor};
use raft_core::{NodeId, RestoreError, RoleName, Span};
use raft_net::secure::ClusterSecrets;
use raft_net::{DirectoryError, Node, NodeConfig, RecordConfig, StartError, StopReason, directory};

/// How often the node's own name is looked up. After that it ends, and its supervisor may start it again.
const RESOLVE_TRIES: usize = 30;
const RESOLVE_PAUSE: Duration = Duration::from_secs(1);

/// Runs a node until a signal or a client stops it, or until it stops itself.
pub(crate) async fn run(arguments: ServeArguments) -> Result<(), Fatal> {
    let until_stdin_ends = arguments.until_stdin_ends;
    supervisor::keep_no_dumps();
    // Without a listener, a log that passes the limit on the size of files would end the process.
    let _too_large = listen(SignalKind::from_raw(Number::XFSZ.as_raw()))?;
    let settings = settings(arguments).await?;
    let log_file = log::start(&settings)?;
    // This check comes first. Otherwise a second process on one directory would report that its ports are in use.
    check_free(&settings)?;
    let connections = connections_max()?;
    long::fit_into(settings.memory_bytes);
    // Listen before the data directory changes, so that a port in use does not cost a boot.
    let http_listener = bind("HTTP", settings.http).await?;
    let line_listener = match settings.line {
        Some(address) => Some(bind("the line protocol", address).await?),
        None => None,
    };
    check_local_users(&settings, &http_listener)?;
    let metrics = Metrics::install(settings.id)?;
    let mut ends = Ends::new(until_stdin_ends)?;
    tokio::spawn(reopen_on_hangup(log_file, settings.tokens.clone(), listen(SignalKind::hangup())?));
    let (ready, service) = watch::channel(None);
    let door = (http_listener, connections);
    let Some(http_listener) = introduced(&settings, door, line_listener.as_ref(), service, &mut ends).await?
    else {
        return Ok(());
    };
    let started = tokio::select! {
        started = start(&settings) => started,
        () = ends.next() => return Ok(()),
    };
    let (node, secrets) = started?;
    if let Err(error) = files::close_to_others(&settings.data) {
        tracing::warn!(%error, "other users keep their permissions on the data directory");
    }
    if let Err(error) = listed::record_cluster(&settings, node.status().cluster) {
        tracing::warn!(%error, "the cluster can't be recorded beside the configuration");
    }
    let (service, mut asked) = Service::new(node.clone(), settings, secrets, metrics);
    ready.send_replace(Some(Arc::clone(&service)));
    tokio::spawn(listed::finish(Arc::clone(&service)));
    tokio::spawn(Arc::clone(&service).watch_rivals());
    tokio::spawn(Arc::clone(&service).follow_names());
    tokio::spawn(Arc::clone(&service).review_health());
    tokio::spawn(Arc::clone(&service).keep_quota());

    let (stop, stopped) = watch::channel(false);
    let grace = service.settings().timeouts(2, GRACE);
    let tokens = &service.settings().tokens;
    let door = Door::new(http_listener, connections, tokens, stopped.clone()).with_grace(grace);
    let http = tokio::spawn(http::serve(door, http::router(Arc::clone(&service))));
    let line = line_listener.map(|listener| {
        let door = Door::new(listener, connections, tokens, stopped.clone()).with_grace(grace);
        tokio::spawn(line::serve(door, Arc::clone(&service), stopped))
    });
    let settings = service.settings();
    tracing::info!(node = settings.id, http = %settings.http, raft = %settings.raft, "serving");
    supervisor::tell("READY=1");

    let told_to_stop = async {
        tokio::select! {
            () = ends.next() => {}
            () = told(&mut asked) => {}
        }
        if !settings.drain.is_zero() {
            tracing::info!(time = ?settings.drain, "not ready any more, but still serving; another signal ends the wait");
            service.begin_draining();
            let _ = tokio::time::timeout(settings.drain, ends.next()).await;
        }
    };
    let reason = tokio::select! {
        () = told_to_stop => None,
        reason = node.stopped() => Some(reason),
        reason = store::scrub::until_damaged(&node) => Some(reason),
    };
    // The others need not wait for an election timeout. A node without a successor stops all the same.
    if reason.is_none() && node.status().raft.role == RoleName::Leader {
        match service.hand_over(None).await {
            Ok(_) => tracing::info!("handed the leadership over"),
            Err(failure) => tracing::info!(why = failure.body.error, "nobody takes the leadership over"),
        }
    }
    supervisor::tell("STOPPING=1");
    stop.send_replace(true);
    // Requests under way are answered first. Watches go on until the node has stopped, because it keeps no change from before its
    // last snapshot across a restart.
    let _ = tokio::time::timeout(grace, service.requests.write()).await;
    if let Some(line) = line {
        let _ = line.await;
    }
    service.flush_watchers().await;
    node.shutdown().await;
    let _ = http.await;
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

fn listen(kind: SignalKind) -> Result<Signal, Fatal> {
    signal(kind).map_err(|error| Fatal::io("signals can't be received", &error))
}

/// After a SIGHUP, the log file is opened again, so that it can be renamed and replaced, and the tokens are read again.
async fn reopen_on_hangup(file: Option<LogFile>, tokens: Tokens, mut hangup: Signal) {
    while hangup.recv().await.is_some() {
        file.iter().for_each(LogFile::reopen);
        tokens.reload();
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
    line_listener: Option<&TcpListener>,
    service: watch::Receiver<Option<Arc<Service>>>,
    ends: &mut Ends,
) -> Result<Option<TcpListener>, Fatal> {
    if directory::is_of_cluster(&settings.data)? {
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
    supervisor::tell("READY=1");
    let own = TcpListener::from_std(own).map_err(unusable)?;
    let door = Door::new(own, connections, &settings.tokens, newcomer.joined());
    let refusal = not_yet("GET /state at its HTTP address says what to do");
    let refuse_lines = async { line::refuse_all(line_listener?, refusal).await };
    tokio::select! {
        () = newcomer.wait(door) => Ok(Some(next)),
        Some(never) = refuse_lines => never,
        () = ends.next() => Ok(None),
    }
}

/// Without a token, a node must be able to tell its own user from the others.
fn check_local_users(settings: &Settings, listener: &TcpListener) -> Result<(), Fatal> {
    if settings.tokens.file().is_some() {
        return Ok(());
    }
    listener.local_addr().and_then(local_user::check_support).map_err(|error| {
        let what = format!(
            "this system does not tell which user a connection belongs to (sock_diag: {error}); start the node with --token-file"
        );
        Fatal::new(Exit::Usage, what)
    })
}

/// Checks that no other process serves the directory. If one starts after this check, the start of the node fails.
fn check_free(settings: &Settings) -> Result<(), Fatal> {
    if directory::is_served(&settings.data)? {
        return Err(DirectoryError::Locked(settings.data.clone()).into());
    }
    Ok(())
}

fn exit_of(reason: &StopReason) -> Exit {
    use raft_core::replica::StopReason as Replica;
    match reason {
        StopReason::DiskFailed(_)
        | StopReason::DiskStalled(_)
        | StopReason::Replica(
            Replica::DiskFailed | Replica::Damaged | Replica::SetBack { .. } | Replica::Snapshot { .. },
        ) => Exit::DiskFailed,
        StopReason::Replica(
            Replica::EpochOver { .. }
            | Replica::Types { .. }
            | Replica::Contradicted { .. }
            | Replica::Differs { .. },
        ) => Exit::Directory,
        StopReason::Shutdown
        | StopReason::Broken
        | StopReason::Replica(Replica::OldVersion { .. } | Replica::Undecodable { .. }) => Exit::Other,
        // Only a bare core or a multi-Raft replica stops for these reasons.
        StopReason::Replica(
            Replica::Host(_)
            | Replica::Recorded { .. }
            | Replica::SoleVoterDamaged
            | Replica::UnfinishedBootstrap
            | Replica::Failed(_),
        ) => Exit::Other,
    }
}

/// Reads the settings. Names may take a while to appear when machines start together.
async fn settings(arguments: ServeArguments) -> Result<Settings, Fatal> {
    let source =
        Source::of_arguments(arguments).map_err(|error| Fatal::new(Exit::Usage, error.to_string()))?;
    let mut tries = 1;
    loop {
        let error = match source.clone().resolve() {
            Ok(settings) => return Ok(settings),
            Err(error) if !error.is_passing() => return Err(Fatal::new(Exit::Usage, error.to_string())),
            Err(error) => error,
        };
        match tries {
            RESOLVE_TRIES => return Err(Fatal::new(Exit::Address, error.to_string())),
            1 => complain(format!("raft-kv: {error}; the name is looked up again for {RESOLVE_TRIES} s")),
            _ => {}
        }
        tries += 1;
        tokio::time::sleep(RESOLVE_PAUSE).await;
    }
}

async fn start(settings: &Settings) -> Result<(Node<Store>, ClusterSecrets), Fatal> {
    let (config, secrets) = node_config(settings).await?;
    let node = Node::start(config, Store::default()).await;
    let node = node.map_err(|error| match error {
        StartError::Directory(error) if is_loss(&error) => {
            Fatal::new(Exit::Directory, format!("{error}{}", replacement(settings)))
        }
        StartError::Directory(error) => error.into(),
        StartError::Config(_) | StartError::NoAddress(_) | StartError::Secure(_) => {
            Fatal::new(Exit::Usage, error.to_string())
        }
        StartError::Socket(_) => Fatal::new(Exit::Address, error.to_string()),
        StartError::System(what) => Fatal::new(Exit::Other, what),
    })?;
    node.expect_loss(settings.links.loss_percent())
        .await
        .map_err(|error| Fatal::new(Exit::Usage, error.to_string()))?;
    Ok((node, secrets))
}

/// Whether the directory has lost data that other members have.
fn is_loss(error: &DirectoryError) -> bool {
    use RestoreError::{Damaged, HardStateLost, NotInitialised, WrongIdentity};
    matches!(
        error,
        DirectoryError::Damaged { .. }
            | DirectoryError::Mixed { .. }
            | DirectoryError::NotInitialised(_)
            | DirectoryError::Restore {
                error: Damaged { .. } | HardStateLost { .. } | NotInitialised | WrongIdentity { .. },
                ..
            }
    )
}

/// How a node goes on whose directory can't be used any more.
fn replacement(settings: &Settings) -> String {
    format!(
        "\nif its data is lost for ever, and a majority of the other nodes runs: move the files of {} away, start the node again, and then: {}",
        settings.data.display(),
        settings.in_hint(&settings.joining_command("replace", &settings.nodes))
    )
}

/// The configuration of the node.
async fn node_config(settings: &Settings) -> Result<(NodeConfig, ClusterSecrets), Fatal> {
    let secrets = match &settings.secrets {
        Some(secrets) => Some(secrets.clone()),
        None => directory::kept_secret(&settings.data)?.map(ClusterSecrets::from),
    };
    let secrets = secrets.ok_or_else(|| {
        let what = "name the file with the secret that all nodes share: --secret-file, or secret_file";
        Fatal::new(Exit::Usage, what)
    })?;
    let (data, id) = (settings.data.clone(), NodeId(settings.id));
    let mut config = NodeConfig::new(data, id, settings.raft, secrets.clone());
    config.note = settings.own.note_with(settings.store_max_mib);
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
    memory::fit_into(settings.memory_bytes, &mut config.replica);
    config.replica.raft.pinned_bytes_max = settings.pinned_mib << 20;
    config.replica.raft.election_timeout = Span::from_millis(settings.election_timeout_ms);
    config.replica.raft.heartbeat_interval = Span::from_millis(settings.heartbeat_ms);
    settings.links.apply(&mut config);
    Ok((config, secrets))
}

/// Looks up this node's own name, which the others are told. Names may take a while to appear when machines start together.
async fn resolve(address: &str) -> Result<SocketAddr, Fatal> {
    for _ in 0..RESOLVE_TRIES {
        if let Some(found) = addresses::look_up(address).await {
            return Ok(found);
        }
        tracing::warn!(address, "a node's address can't be resolved yet");
        tokio::time::sleep(RESOLVE_PAUSE).await;
    }
    Err(Fatal::new(Exit::Address, format!("the node at {address} can't be found; check the name in nodes")))
}

async fn stdin_ends() {
    let mut stdin = tokio::io::stdin();
    let mut buffer = [0; 64];
    // The bytes are ignored. An error counts as the end.
    while stdin.read(&mut buffer).await.is_ok_and(|bytes| bytes > 0) {}
}
