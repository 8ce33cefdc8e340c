//! Starts the root and the groups, and makes each stop with the other.

use std::sync::atomic::AtomicU64;
use std::sync::mpsc::{self, Sender};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use raft_core::journal::OnDamage;
use raft_core::{FeatureLevel, Instant, Member};
use raft_groups::Recovery;
use raft_net::shared::Files;
use raft_net::transport::Transport;
use raft_net::{FeatureLevels, Node, StopReason};
use tokio::sync::{Semaphore, broadcast, oneshot, watch};

use crate::config::GroupsConfig;
use crate::engine::{Courier, Ends, Engine, Replies};
use crate::error::StartError;
use crate::events::{EVENTS_MAX, Events};
use crate::handle::Handle;
use crate::input::Input;
use crate::marker::Marker;
use crate::pulse::Pulse;
use crate::states::{Machine, States};
use crate::threads::{Threads, spawn};
use crate::transport::share;

/// An event loop hangs if so many looks in a row find it in one round. A pause of the whole process counts as one.
const LOOKS: u32 = 8;
/// The time between two looks at the feature level of the root.
const LEVEL_PAUSE: Duration = Duration::from_millis(500);

pub(crate) async fn start<S: Machine, R: Machine>(
    mut config: GroupsConfig,
    root: R,
    states: Arc<dyn States<S>>,
    transport: impl Transport,
) -> Result<(Handle<S>, Node<R>), StartError> {
    config.validate().map_err(|error| StartError::Node(raft_net::StartError::Config(error)))?;
    let (sender, inputs) = mpsc::channel();
    let news = sender.clone();
    let (transport, outlet) = share(transport, Box::new(move |it| _ = news.send(Input::Network(it))));
    let root = Node::start_on(config.root.clone(), root, transport).await.map_err(StartError::Node)?;
    config.options.datagram_bytes_max = outlet.datagram_bytes_max();
    config.options.replica = raft_net::build::identified(config.options.replica);

    let ((events, first), (publish, stopped)) = (broadcast::channel(EVENTS_MAX), watch::channel(None));
    // If this future is dropped, the handle stops what was started.
    let handle = Handle {
        inputs: sender.clone(),
        room: Arc::new(Semaphore::new(config.root.requests_max.min(Semaphore::MAX_PERMITS))),
        turns: Semaphore::new(config.options.wakes_max.min(Semaphore::MAX_PERMITS)),
        events: Mutex::new((Events(first), false)),
        stopped,
        last_client: AtomicU64::new(0),
        abandoned: Arc::default(),
        raft: config.options.replica.raft.clone(),
    };
    let pulse = Arc::<Pulse>::default();
    let hangs =
        until_it_hangs(Arc::clone(&pulse), config.disk.stop_after.max(handle.election_timeouts(LOOKS)));
    let (ends, owner) =
        (Ends { inputs, room: Arc::clone(&handle.room), events, outlet, pulse }, root.status().raft.member);
    // This goes before all requests, so that no group is founded at a level that some nodes do not know.
    pass_feature_level(&root, &sender, &mut None).await;
    let (replies, courier) = Replies::new();
    let launched =
        tokio::task::spawn_blocking(move || launch(&config, owner, &states, &sender, ends, replies)).await;
    match launched.unwrap_or_else(|error| Err(StartError::system(format!("recovery died: {error}")))) {
        Ok(ended) => {
            tokio::spawn(supervise(
                root.clone(),
                handle.inputs.clone(),
                Arc::clone(&handle.room),
                ended,
                hangs,
                courier,
                publish,
            ));
            Ok((handle, root))
        }
        Err(error) => {
            root.shutdown().await;
            Err(error)
        }
    }
}

/// Recovers the log, and starts all threads. The channel gets the reason of their end.
fn launch<S: Machine>(
    config: &GroupsConfig,
    owner: Member,
    states: &Arc<dyn States<S>>,
    inputs: &Sender<Input<S>>,
    ends: Ends<S>,
    replies: Replies,
) -> Result<oneshot::Receiver<StopReason>, StartError> {
    let _span = tracing::info_span!("groups", node = owner.id.0).entered();
    let (files, recovery) = recover(config, owner)?;
    let seed = getrandom::u64()
        .map_err(|error| StartError::system(format!("the system has no random numbers: {error}")))?;
    let no_thread = |error| {
        StartError::system(format!("no thread for the groups: {error}; raise the limits of the process"))
    };
    let threads = Threads::start(config, files, states, inputs).map_err(no_thread)?;
    let engine = Engine::new(config, recovery.finish(Instant(0), seed), threads, ends, replies);
    let (end, ended) = oneshot::channel();
    spawn("groups-loop", Box::new(move || _ = end.send(engine.run()))).map_err(no_thread)?;
    Ok(ended)
}

fn recover(config: &GroupsConfig, owner: Member) -> Result<(Files, Recovery), StartError> {
    let marker = Marker::read(config)?;
    let mut files = Files::open(&config.directory, config.disk.faults.clone())
        .map_err(|error| StartError::Node(error.into()))?;
    let recovery = Recovery::start(config.options.clone(), owner, &files)
        .map_err(|error| StartError::Log(config.directory.clone(), error))?;
    marker.check(&recovery)?;
    if config.root.on_damage == OnDamage::Refuse {
        refuse_damage(config, owner, &files)?;
    }
    for (file, offset) in recovery.damage() {
        tracing::warn!(file, offset, "the log of the groups is damaged; check the disk");
    }
    let performed = recovery.ops().iter().try_for_each(|op| files.perform(op));
    performed.map_err(|what| StartError::system(format!("{what}; repair the disk, and start again")))?;
    files.renew_origin();
    marker.write(&recovery);
    Ok((files, recovery))
}

/// Reads the directory once more, with all snapshots.
fn refuse_damage(config: &GroupsConfig, owner: Member, files: &Files) -> Result<(), StartError> {
    let directory = config.directory.clone();
    let recovery = Recovery::start(config.options.clone(), owner, files)
        .map_err(|error| StartError::Log(directory.clone(), error))?;
    let damaged = recovery.verify(files).into_iter().filter_map(|(seat, what)| Some((seat.group, what?)));
    let replicas = Vec::from_iter(damaged);
    if replicas.is_empty() { Ok(()) } else { Err(StartError::Damaged { directory, replicas }) }
}

async fn supervise<S: Machine, R: Machine>(
    root: Node<R>,
    inputs: Sender<Input<S>>,
    room: Arc<Semaphore>,
    ended: oneshot::Receiver<StopReason>,
    hangs: impl Future<Output = ()>,
    courier: Courier,
    publish: watch::Sender<Option<StopReason>>,
) {
    let follow_root = async {
        let _ = inputs.send(Input::Stop(root.stopped().await));
        std::future::pending().await
    };
    let follow_level = async {
        let mut passed = None;
        loop {
            tokio::time::sleep(LEVEL_PAUSE).await;
            pass_feature_level(&root, &inputs, &mut passed).await;
        }
    };
    let reason = tokio::select! {
        reason = ended => reason.unwrap_or(StopReason::Broken),
        () = hangs => StopReason::Broken,
        // It ends before the stop is published, so a caller who sees the stop has its reply.
        never = courier.run() => never,
        never = follow_root => never,
        never = follow_level => never,
    };
    // A loop that hangs stops as soon as it comes back.
    room.close();
    let _ = inputs.send(Input::Stop(reason.clone()));
    root.shutdown().await;
    publish.send_replace(Some(reason));
}

/// Tells the groups the feature level of the root, unless it was `passed` before. So one call at the root raises the level everywhere.
async fn pass_feature_level<S: Machine, R: Machine>(
    root: &Node<R>,
    inputs: &Sender<Input<S>>,
    passed: &mut Option<FeatureLevel>,
) {
    let Ok(FeatureLevels { in_force, .. }) = root.feature_levels().await else { return };
    if passed.replace(in_force) != Some(in_force) {
        _ = inputs.send(Input::Notice(Box::new(move |engine| engine.groups.set_feature_level(in_force))));
    }
}

async fn until_it_hangs(pulse: Arc<Pulse>, limit: Duration) {
    let (mut seen, mut looks) = (None, 0);
    while looks < LOOKS {
        tokio::time::sleep(limit / LOOKS).await;
        looks = if pulse.stands_still(&mut seen) { looks + 1 } else { 0 };
    }
    tracing::error!(
        ?limit,
        "the event loop hangs, so the groups stop; a state machine that may block must not say IS_QUICK"
    );
}
