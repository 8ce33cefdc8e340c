//! Lets the groups share the endpoint of the root. Their datagrams begin with a byte with which no payload of the root begins.
//!
//! The root's task makes all calls of the endpoint, so the root never waits for the event loop of the groups.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use raft_core::{Member, NodeId};
use raft_net::StartError;
use raft_net::secure::{Connection, Peer};
use raft_net::transport::{Endpoint, Figures, Inbox, Opening, Transport};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

const MARK: u8 = 0xFE;
/// So many bytes of datagrams wait in each direction. Further ones are lost, and their link repeats them.
const QUEUE_BYTES_MAX: usize = 16 << 20;

/// What the endpoint tells the event loop.
pub(crate) enum News {
    Peers(Vec<NodeId>),
    Arrived(Datagrams),
}

/// The datagrams of a round, each with the other node.
#[derive(Default)]
pub(crate) struct Datagrams {
    ends: Vec<(NodeId, usize)>,
    bytes: Vec<u8>,
    room: Option<OwnedSemaphorePermit>,
}

impl Datagrams {
    fn with_capacity(bytes: usize) -> Datagrams {
        Datagrams { bytes: Vec::with_capacity(bytes), ..Datagrams::default() }
    }

    pub(crate) fn push(&mut self, node: NodeId, datagram: &[u8]) {
        self.bytes.push(MARK);
        self.bytes.extend_from_slice(datagram);
        self.ends.push((node, self.bytes.len()));
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (NodeId, &[u8])> {
        self.payloads().map(|(node, payload)| (node, &payload[1..]))
    }

    fn payloads(&self) -> impl Iterator<Item = (NodeId, &[u8])> {
        let mut start = 0;
        self.ends
            .iter()
            .map(move |(node, end)| (*node, &self.bytes[std::mem::replace(&mut start, *end)..*end]))
    }

    /// Passes them on, if a queue has room. Returns how many are lost.
    fn enqueue(mut self, room: &Arc<Semaphore>, send: impl FnOnce(Datagrams)) -> u64 {
        if !self.ends.is_empty() {
            self.room =
                Arc::clone(room).try_acquire_many_owned(self.bytes.len().min(QUEUE_BYTES_MAX) as u32).ok();
            if self.room.is_none() {
                return self.ends.len() as u64;
            }
            send(self);
        }
        0
    }
}

/// The event loop's end.
pub(crate) struct Outlet {
    outgoing: mpsc::UnboundedSender<Datagrams>,
    room: Arc<Semaphore>,
    payload_bytes_max: Arc<AtomicUsize>,
}

impl Outlet {
    /// Known once the root has started.
    pub(crate) fn datagram_bytes_max(&self) -> usize {
        self.payload_bytes_max.load(Ordering::SeqCst).saturating_sub(size_of_val(&MARK))
    }

    /// Returns how many had no room.
    pub(crate) fn send(&self, datagrams: Datagrams) -> u64 {
        datagrams.enqueue(&self.room, |datagrams| _ = self.outgoing.send(datagrams))
    }
}

/// The transport of the root.
pub(crate) struct Sharing<T> {
    inner: T,
    outgoing: mpsc::UnboundedReceiver<Datagrams>,
    tell: Box<dyn Fn(News) + Send>,
    payload_bytes_max: Arc<AtomicUsize>,
}

pub(crate) fn share<T>(inner: T, tell: Box<dyn Fn(News) + Send>) -> (Sharing<T>, Outlet) {
    let ((sender, outgoing), payload_bytes_max) = (mpsc::unbounded_channel(), Arc::default());
    let sharing = Sharing { inner, outgoing, tell, payload_bytes_max: Arc::clone(&payload_bytes_max) };
    (sharing, Outlet { outgoing: sender, room: Arc::new(Semaphore::new(QUEUE_BYTES_MAX)), payload_bytes_max })
}

impl<T: Transport> Transport for Sharing<T> {
    fn open(self, opening: Opening) -> Result<Box<dyn Endpoint>, StartError> {
        let Sharing { inner, outgoing, tell, payload_bytes_max } = self;
        let (peers, room) = (opening.peers.clone(), Arc::new(Semaphore::new(QUEUE_BYTES_MAX)));
        let inner = inner.open(opening)?;
        payload_bytes_max.store(inner.payload_bytes_max(), Ordering::SeqCst);
        let mut shared = Shared { inner, outgoing, tell, room, members: BTreeMap::new(), lost: 0 };
        shared.note_peers(&peers);
        Ok(Box::new(shared))
    }
}

struct Shared {
    inner: Box<dyn Endpoint>,
    outgoing: mpsc::UnboundedReceiver<Datagrams>,
    tell: Box<dyn Fn(News) + Send>,
    room: Arc<Semaphore>,
    /// The member of the root that has each number.
    members: BTreeMap<NodeId, Member>,
    lost: u64,
}

impl Shared {
    /// Of two peers with one number the first counts: the root lists a replaced member after its successor.
    fn note_peers(&mut self, peers: &[Peer]) {
        self.members.clear();
        for peer in peers {
            self.members.entry(peer.member.id).or_insert(peer.member);
        }
        (self.tell)(News::Peers(self.members.keys().copied().collect()));
    }

    /// Returns whether there is something to flush.
    fn send_waiting(&mut self, context: &mut Context<'_>) -> bool {
        let Poll::Ready(Some(first)) = self.outgoing.poll_recv(context) else { return false };
        let others = (0..self.outgoing.len()).map_while(|_| self.outgoing.try_recv().ok());
        for datagrams in std::iter::once(first).chain(others) {
            for (to, payload) in datagrams.payloads() {
                self.members.get(&to).into_iter().for_each(|member| self.inner.send(*member, payload));
            }
        }
        true
    }
}

impl Endpoint for Shared {
    fn poll_receive(&mut self, context: &mut Context<'_>, inbox: &mut Inbox) -> Poll<io::Result<()>> {
        let has_sent = self.send_waiting(context);
        let polled = self.inner.poll_receive(context, inbox);
        let mut arrived = Datagrams::with_capacity(inbox.iter().map(|(_, payload)| payload.len()).sum());
        // The root drops and counts what is from no peer.
        inbox.retain(&mut |from, payload| match payload {
            [MARK, datagram @ ..] if self.members.get(&from.id) == Some(&from) => {
                arrived.push(from.id, datagram);
                false
            }
            _ => true,
        });
        let is_ready = has_sent || !arrived.ends.is_empty();
        self.lost += arrived.enqueue(&self.room, |arrived| (self.tell)(News::Arrived(arrived)));
        if polled.is_pending() && is_ready { Poll::Ready(Ok(())) } else { polled }
    }

    fn set_peers(&mut self, peers: &[Peer]) -> io::Result<()> {
        self.inner.set_peers(peers).map(|()| self.note_peers(peers))
    }

    fn figures(&self) -> Figures {
        let mut figures = self.inner.figures();
        figures.dropped.push(("groups_busy", self.lost));
        figures
    }

    fn payload_bytes_max(&self) -> usize {
        self.inner.payload_bytes_max()
    }

    fn send(&mut self, to: Member, payload: &[u8]) {
        self.inner.send(to, payload);
    }

    fn flush(&mut self) {
        self.inner.flush();
    }

    fn probe(&mut self, peer: Member) {
        self.inner.probe(peer);
    }

    fn connections(&self) -> Vec<Connection> {
        self.inner.connections()
    }
}
