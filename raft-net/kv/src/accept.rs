//! Listens on an address and limits the number of connections.

mod guest;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

use guest::Idle;
pub(crate) use guest::{Busy, Guest};

use crate::config::Tokens;
use crate::exit::{Exit, Fatal};
use crate::local_user::{self, Owner};

/// The most open connections of one listener. For a further one, the one leaves that has been idle for longest.
const CONNECTIONS_MAX: u64 = 1_024;
/// File descriptors that connections never take: for the journal, snapshots, sockets and the log. Without one for the next file of its
/// journal, a node would have to stop.
const DESCRIPTORS_RESERVED: u64 = 128;
/// The least limit of file descriptors with which a node starts.
const DESCRIPTORS_MIN: u64 = 2 * DESCRIPTORS_RESERVED;
/// More than a node ever needs.
const DESCRIPTORS_MAX: u64 = 16_384;
/// How long requests under way may take after the node stops, at least.
pub(crate) const GRACE: Duration = Duration::from_secs(2);
/// How long a client may take to read its last answer when the node stops.
const LAST_ANSWER: Duration = Duration::from_millis(500);
/// Further connections while all others are busy. They are answered at once, and closed.
const LOBBY_MAX: usize = 16;
/// Connections that the system completes before they are accepted. With the usual 128, a part of a burst of clients waits a second for
/// its next try, as when all watchers come over from another node.
const BACKLOG: i32 = 4_096;
/// The pause after a failed accept.
const PAUSE: Duration = Duration::from_millis(50);

/// Listens on an address. The error contains the cure.
pub(crate) async fn bind(what: &str, address: SocketAddr) -> Result<TcpListener, Fatal> {
    let widen = |listener| Ok(rustix::net::listen(&listener, BACKLOG).map(|()| listener)?);
    TcpListener::bind(address).await.and_then(widen).map_err(|error| {
        let cure = match Errno::from_io_error(&error) {
            Some(Errno::ADDRINUSE) => "another process has it: stop that one, or choose another port",
            Some(Errno::ACCESS) => "ports below 1024 need privileges: choose a higher one",
            Some(Errno::ADDRNOTAVAIL) => "this machine has no such address: choose one that it has",
            Some(_) | None => "choose another address",
        };
        Fatal::new(Exit::Address, format!("can't serve {what} on {address}: {error}; {cure}"))
    })
}

/// Raises the process's limit of file descriptors as far as the system lets it. Returns how many connections each of the two listeners may
/// have, so that strangers can't use up what the node needs to live.
pub(crate) fn connections_max() -> Result<u32, Fatal> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.unwrap_or(DESCRIPTORS_MAX).min(DESCRIPTORS_MAX);
    let mut granted = current.unwrap_or(DESCRIPTORS_MAX);
    if granted < wanted && setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum }).is_ok() {
        granted = wanted;
    }
    if granted < DESCRIPTORS_MIN {
        let what = format!(
            "the process may open {granted} files, and a node needs {DESCRIPTORS_MIN}; raise `ulimit -n`"
        );
        return Err(Fatal::new(Exit::Usage, what));
    }
    let connections = ((granted - DESCRIPTORS_RESERVED) / 2).min(CONNECTIONS_MAX);
    tracing::info!(
        descriptors = granted,
        connections,
        "limits: descriptors of the process, connections of each listener"
    );
    Ok(u32::try_from(connections).unwrap_or(u32::MAX))
}

/// Accepts connections until the stop flag is set.
pub(crate) struct Door {
    listener: TcpListener,
    connections_max: u32,
    /// No token protects the node, so it serves only its own user.
    is_private: bool,
    permits: Arc<Semaphore>,
    idle: Idle,
    /// Room for those that come while all are busy, and the idle ones among them. Without it, they wait.
    lobby: Option<(Arc<Semaphore>, Idle)>,
    stop: watch::Receiver<bool>,
    grace: Duration,
}

impl Door {
    /// Accepts connections of this listener, so many at a time.
    pub(crate) fn new(
        listener: TcpListener,
        connections_max: u32,
        tokens: &Tokens,
        stop: watch::Receiver<bool>,
    ) -> Door {
        let permits = Arc::new(Semaphore::new(connections_max as usize));
        let (is_private, idle) = (tokens.file().is_none(), Idle::default());
        Door { listener, connections_max, is_private, permits, idle, lobby: None, stop, grace: GRACE }
    }

    /// The same door, whose requests may take so long after the stop flag is set.
    pub(crate) fn with_grace(self, grace: Duration) -> Door {
        Door { grace, ..self }
    }

    /// The same door, at which nobody waits: see [`Guest::is_in_lobby`].
    pub(crate) fn with_lobby(self) -> Door {
        Door { lobby: Some((Arc::new(Semaphore::new(LOBBY_MAX)), Idle::default())), ..self }
    }

    /// The flag that closes this door.
    pub(crate) fn stop_flag(&self) -> watch::Receiver<bool> {
        self.stop.clone()
    }

    /// The next connection. None after the stop flag is set.
    pub(crate) async fn next(&mut self) -> Option<(TcpStream, Arc<Guest>)> {
        loop {
            let accepted = tokio::select! {
                biased;
                () = told(&mut self.stop) => return None,
                accepted = self.listener.accept() => accepted,
            };
            match accepted.and_then(|(stream, _)| stream.set_nodelay(true).map(|()| stream)) {
                Ok(stream) => {
                    let is_stranger = self.is_private && local_user::of_client(&stream) != Owner::Trusted;
                    let guest = tokio::select! {
                        biased; // What was accepted is served, if there is room.
                        guest = admit(&self.permits, &self.idle, self.lobby.as_ref()) => guest?,
                        () = told(&mut self.stop) => return None,
                    };
                    return Some((stream, Arc::new(guest.of_stranger(is_stranger))));
                }
                Err(error) => {
                    // There are no more file descriptors, or the client left. An immediate retry would not help.
                    tracing::warn!(%error, "a connection could not be accepted");
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }
}

/// A place for one more connection, once there is room. The semaphores are never closed, so there always is one.
async fn admit(
    permits: &Arc<Semaphore>,
    idle: &Idle,
    lobby: Option<&(Arc<Semaphore>, Idle)>,
) -> Option<Guest> {
    match (make_room(permits, idle, lobby.is_none()).await, lobby) {
        (Some(permit), _) => Some(Guest::new(idle.clone(), permit)),
        (None, Some((permits, idle))) => {
            Some(Guest::new(idle.clone(), make_room(permits, idle, true).await?).in_lobby())
        }
        (None, None) => None,
    }
}

/// A permit, for which an idle connection may have to leave. If all are busy, it waits for one to be done, or gives up.
async fn make_room(permits: &Arc<Semaphore>, idle: &Idle, waits: bool) -> Option<OwnedSemaphorePermit> {
    loop {
        if let Ok(permit) = Arc::clone(permits).try_acquire_owned() {
            return Some(permit);
        }
        if !idle.ask_one_to_leave() && !waits {
            return None;
        }
        if let Ok(permit) = tokio::time::timeout(PAUSE, Arc::clone(permits).acquire_owned()).await {
            return permit.ok();
        }
    }
}

impl Door {
    /// Accepts no more connections, and waits until all have ended. Clients that do not read what they are answered are left after a moment.
    pub(crate) async fn wait_empty(self) {
        let Door { listener, connections_max, permits, idle, grace, .. } = self;
        drop(listener);
        // These are all permits of the semaphore.
        let all = || permits.acquire_many(connections_max);
        if tokio::time::timeout(LAST_ANSWER, all()).await.is_ok() {
            return;
        }
        while idle.ask_one_to_leave() {}
        if tokio::time::timeout(grace, all()).await.is_err() {
            tracing::warn!("requests were still under way after {grace:?}");
        }
    }
}

/// Whether bytes have arrived on a connection that nobody has read yet.
pub(crate) fn has_unread(stream: &TcpStream) -> bool {
    rustix::io::ioctl_fionread(stream).is_ok_and(|bytes| bytes > 0)
}

/// Waits until the flag is set, or its sender is dropped.
pub(crate) async fn told(flag: &mut watch::Receiver<bool>) {
    let _ = flag.wait_for(|flag| *flag).await;
}
