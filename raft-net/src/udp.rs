//! The UDP socket. It sends or receives many datagrams per system call, and turns off IP fragmentation where the system
//! supports that.
//!
//! Like the network, this layer may lose, duplicate and reorder datagrams. If the socket can't accept a datagram
//! immediately, the datagram is dropped and counted.

mod icmp;

use std::fmt;
use std::io::{self, IoSliceMut};
use std::net::SocketAddr;
use std::task::{Context, Poll, ready};

use quinn_udp::{RecvMeta, UdpSockRef, UdpSocketState};
use tokio::io::Interest;
use tokio::net::UdpSocket;

use self::icmp::IcmpErrors;
use crate::secure::Transmit;

/// The most datagrams that one system call sends. Longer bursts overrun the receiver's buffer.
const SEGMENTS_MAX: usize = 8;
/// The most bytes that one system call sends. The UDP length field has no room for more than 64 KiB.
const SEND_BYTES_MAX: usize = 60_000;
/// Bytes of a receive buffer. The kernel joins up to 64 KiB of datagrams, and silently cuts bytes that do not fit.
const RECEIVE_BYTES: usize = 65_536;
/// Receive buffers filled by one system call.
const RECEIVE_BUFFERS: usize = 8;
/// Linux fills fewer buffers only if it has no more datagrams. Other systems may fill one at a time.
const ALL_READ_BELOW: usize = if cfg!(target_os = "linux") { RECEIVE_BUFFERS } else { 0 };

/// Bytes of the socket's buffers in the kernel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BufferBytes {
    /// For datagrams not yet sent.
    pub(crate) send: usize,
    /// For datagrams not yet received. It bounds the bursts that peers may send.
    pub(crate) receive: usize,
}

/// The requested and the granted sizes of the kernel's buffers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Buffers {
    /// The sizes that the node requested.
    pub(crate) requested: BufferBytes,
    /// The sizes that the kernel granted.
    pub(crate) granted: BufferBytes,
}

impl Buffers {
    /// Whether the kernel granted less than the node requested. On Linux, raise `net.core.rmem_max` and `net.core.wmem_max`.
    #[must_use]
    pub(crate) fn are_clamped(&self) -> bool {
        self.granted.send < self.requested.send || self.granted.receive < self.requested.receive
    }
}

impl fmt::Display for Buffers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Buffers { requested, granted } = self;
        write!(
            f,
            "send buffer {} of {} bytes, receive buffer {} of {} bytes",
            granted.send, requested.send, granted.receive, requested.receive
        )
    }
}

/// The socket can't be opened.
#[derive(Debug, thiserror::Error)]
pub enum UdpError {
    /// The address is in use, or does not belong to this machine.
    #[error("can't listen on UDP {0}: {1}; use an address of this machine that no other process has")]
    Bind(SocketAddr, #[source] io::Error),
    /// The operating system refused an option that the socket needs.
    #[error("can't set up the UDP socket on {0}: {1}")]
    Setup(SocketAddr, #[source] io::Error),
}

/// The result of [`UdpTransport::try_send_all`]. Datagrams that were not sent are lost.
#[derive(Debug, Default)]
pub(crate) struct SendReport {
    /// Handed to the kernel.
    pub(crate) sent: usize,
    /// Not sent, because the socket's send buffer is full.
    pub(crate) would_block: usize,
    /// Too large for the path to their address: lower `datagram_bytes_max`.
    pub(crate) too_large: usize,
    /// Not sent because of another error, such as an address without a route.
    pub(crate) failed: usize,
    /// The last error of a datagram that failed or was too large.
    pub(crate) error: Option<(SocketAddr, io::Error)>,
}

/// A UDP socket for a node's datagrams.
pub(crate) struct UdpTransport {
    socket: UdpSocket,
    state: UdpSocketState,
    buffers: Buffers,
    /// [`RECEIVE_BUFFERS`] times [`RECEIVE_BYTES`].
    receive: Vec<u8>,
    /// Datagrams joined for one system call.
    send: Vec<u8>,
    /// None unless the socket reports ICMP errors.
    icmp: Option<IcmpErrors>,
}

impl UdpTransport {
    /// Opens a socket on this address, without fragmentation by IP where the system supports that.
    ///
    /// # Errors
    /// Returns a [`UdpError`], whose message contains the address and says what to do.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub(crate) fn bind(address: SocketAddr, requested: BufferBytes) -> Result<UdpTransport, UdpError> {
        let socket = std::net::UdpSocket::bind(address).map_err(|error| UdpError::Bind(address, error))?;
        UdpTransport::set_up(socket, requested).map_err(|error| UdpError::Setup(address, error))
    }

    fn set_up(socket: std::net::UdpSocket, requested: BufferBytes) -> io::Result<UdpTransport> {
        socket.set_nonblocking(true)?;
        let socket = UdpSocket::from_std(socket)?;
        let state = UdpSocketState::new(UdpSockRef::from(&socket))?;
        let reference = || UdpSockRef::from(&socket);
        state.set_send_buffer_size(reference(), requested.send)?;
        state.set_recv_buffer_size(reference(), requested.receive)?;
        // Linux doubles the requested size, to have room for its own records, and returns the doubled size.
        let share = if cfg!(target_os = "linux") { 2 } else { 1 };
        let granted = BufferBytes {
            send: state.send_buffer_size(reference())? / share,
            receive: state.recv_buffer_size(reference())? / share,
        };
        Ok(UdpTransport {
            state,
            buffers: Buffers { requested, granted },
            receive: vec![0; RECEIVE_BUFFERS * RECEIVE_BYTES],
            send: Vec::with_capacity(SEND_BYTES_MAX),
            icmp: None,
            socket,
        })
    }

    /// Makes the socket collect ICMP errors for [`was_unreachable`](UdpTransport::was_unreachable), where the system supports that.
    pub(crate) fn watch_icmp(&mut self) {
        if cfg!(target_os = "linux")
            && self.state.enable_transport_errors(UdpSockRef::from(&self.socket)).is_ok()
        {
            self.icmp = Some(IcmpErrors::default());
        }
    }

    /// Whether a datagram to this address has lately caused an ICMP error. None if this socket can't tell.
    pub(crate) fn was_unreachable(&mut self, address: SocketAddr) -> Option<bool> {
        self.icmp.as_mut().map(|icmp| {
            icmp.read(&self.socket);
            icmp.has(address)
        })
    }

    /// The kernel's buffers.
    #[must_use]
    pub(crate) fn buffers(&self) -> Buffers {
        self.buffers
    }

    /// Calls `handle` with the source and the bytes of each datagram that one system call returns, and returns their number, at
    /// least one. After an error, the socket can still be used.
    pub(crate) fn poll_recv(
        &mut self,
        context: &mut Context<'_>,
        mut handle: impl FnMut(SocketAddr, &[u8]),
    ) -> Poll<io::Result<usize>> {
        loop {
            ready!(self.socket.poll_recv_ready(context))?;
            match self.read(&mut handle) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) if self.icmp.as_mut().is_some_and(|icmp| icmp.explains(&self.socket, &error)) => {}
                result => return Poll::Ready(result),
            }
        }
    }

    /// If fewer buffers than [`ALL_READ_BELOW`] are filled, the socket counts as empty until the runtime hears of a new datagram. That
    /// saves the system call that would only find it empty.
    fn read(&mut self, handle: &mut dyn FnMut(SocketAddr, &[u8])) -> io::Result<usize> {
        let mut meta = [RecvMeta::default(); RECEIVE_BUFFERS];
        let (socket, state) = (&self.socket, &self.state);
        let mut buffers = self.receive.chunks_mut(RECEIVE_BYTES).map(IoSliceMut::new);
        let mut buffers: [IoSliceMut<'_>; RECEIVE_BUFFERS] =
            std::array::from_fn(|_| buffers.next().expect("there is a chunk for each buffer"));
        let mut filled = 0;
        let result = socket.try_io(Interest::READABLE, || {
            filled = state.recv(UdpSockRef::from(socket), &mut buffers, &mut meta)?;
            if filled < ALL_READ_BELOW { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(()) }
        });
        if filled == 0 {
            result?;
        }
        let mut datagrams = 0;
        for (meta, buffer) in meta.iter().zip(&buffers).take(filled) {
            // An empty datagram has a stride of zero.
            for datagram in buffer[..meta.len].chunks(meta.stride.max(1)) {
                handle(meta.addr, datagram);
                datagrams += 1;
            }
        }
        Ok(datagrams)
    }

    /// Hands datagrams to the kernel, in order. Successive datagrams to one address share a system call.
    pub(crate) fn try_send_all(&mut self, transmits: &[Transmit]) -> SendReport {
        let mut report = SendReport::default();
        let mut rest = transmits;
        while let Some(first) = rest.first() {
            let count = self.run(rest);
            let (run, after) = rest.split_at(count);
            match self.try_send_run(run) {
                Ok(()) => report.sent += count,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    // The buffer has no room for the other datagrams either.
                    report.would_block += rest.len();
                    return report;
                }
                // The path or the driver does not support several datagrams in one call: send each one alone.
                Err(_) if count > 1 => {
                    for transmit in run {
                        self.try_send_one(transmit, &mut report);
                    }
                }
                Err(error) => report.count(first.address, error),
            }
            rest = after;
        }
        report
    }

    /// How many of the first datagrams one system call can take. They have one address and one length, but the last one may be
    /// shorter.
    fn run(&self, transmits: &[Transmit]) -> usize {
        let Some(first) = transmits.first() else { return 0 };
        let length = first.datagram.len();
        let fit = SEND_BYTES_MAX.checked_div(length).unwrap_or(1);
        let count_max = SEGMENTS_MAX.min(self.state.max_gso_segments()).min(fit).max(1);
        let mut count = 1;
        for transmit in transmits.iter().take(count_max).skip(1) {
            if transmit.address != first.address
                || transmit.datagram.len() > length
                || transmit.datagram.is_empty()
            {
                break;
            }
            count += 1;
            if transmit.datagram.len() < length {
                break;
            }
        }
        count
    }

    fn try_send_run(&mut self, run: &[Transmit]) -> io::Result<()> {
        let [first, others @ ..] = run else { return Ok(()) };
        if others.is_empty() {
            return self.try_send(first.address, &first.datagram, None);
        }
        let mut joined = std::mem::take(&mut self.send);
        joined.clear();
        for transmit in run {
            joined.extend_from_slice(&transmit.datagram);
        }
        let result = self.try_send(first.address, &joined, Some(first.datagram.len()));
        self.send = joined;
        result
    }

    fn try_send_one(&mut self, transmit: &Transmit, report: &mut SendReport) {
        match self.try_send(transmit.address, &transmit.datagram, None) {
            Ok(()) => report.sent += 1,
            Err(error) => report.count(transmit.address, error),
        }
    }

    fn try_send(
        &mut self,
        destination: SocketAddr,
        contents: &[u8],
        segment_size: Option<usize>,
    ) -> io::Result<()> {
        let transmit = quinn_udp::Transmit { destination, ecn: None, contents, segment_size, src_ip: None };
        // This bypasses the runtime's readiness, since nothing waits for room in the send buffer.
        let send = || self.state.try_send(UdpSockRef::from(&self.socket), &transmit);
        let Some(icmp) = &mut self.icmp else { return send() };
        match send() {
            // The error may be about an earlier datagram to another peer.
            Err(error) if icmp.explains(&self.socket, &error) => send(),
            // A socket that reports ICMP errors also reports that a queue of this machine has dropped the datagram.
            Err(error) if icmp::is_dropped(&error) => Ok(()),
            result => result,
        }
    }
}

impl SendReport {
    fn count(&mut self, address: SocketAddr, error: io::Error) {
        if error.kind() == io::ErrorKind::WouldBlock {
            self.would_block += 1;
            return;
        }
        if quinn_udp::is_msg_size_err(&error) {
            self.too_large += 1;
        } else {
            self.failed += 1;
        }
        self.error = Some((address, error));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUFFERS: BufferBytes = BufferBytes { send: 100_000, receive: 100_000 };

    fn bind() -> UdpTransport {
        UdpTransport::bind(SocketAddr::from(([127, 0, 0, 1], 0)), BUFFERS).unwrap()
    }

    impl UdpTransport {
        fn local_addr(&self) -> SocketAddr {
            self.socket.local_addr().unwrap()
        }

        async fn recv(&mut self, mut handle: impl FnMut(SocketAddr, &[u8])) -> io::Result<usize> {
            std::future::poll_fn(|context| self.poll_recv(context, &mut handle)).await
        }
    }

    fn transmit(to: &UdpTransport, length: usize, fill: u8) -> Transmit {
        Transmit { address: to.local_addr(), datagram: vec![fill; length] }
    }

    #[tokio::test]
    async fn runs_arrive_as_the_datagrams_that_they_were() {
        let (mut one, mut two, mut three) = (bind(), bind(), bind());
        let lengths = [1_200, 1_200, 1_200, 700, 1_200, 3, 1_200];
        let mut sent: Vec<Transmit> =
            (0_u8..).zip(lengths).map(|(fill, length)| transmit(&two, length, fill)).collect();
        sent.insert(2, transmit(&three, 1_200, 99));
        sent.extend((100..120).map(|fill| transmit(&two, 1_000, fill)));
        let report = one.try_send_all(&sent);
        assert_eq!((report.sent, report.would_block, report.too_large, report.failed), (28, 0, 0, 0));
        for (receiver, count) in [(&mut two, 27), (&mut three, 1)] {
            let to = receiver.local_addr();
            let mut arrived = Vec::new();
            while arrived.len() < count {
                let from = one.local_addr();
                let handle = |source: SocketAddr, datagram: &[u8]| {
                    assert_eq!(source, from);
                    arrived.push(datagram.to_vec());
                };
                receiver.recv(handle).await.unwrap();
            }
            let expected: Vec<_> = sent.iter().filter(|sent| sent.address == to).collect();
            assert!(arrived.iter().eq(expected.iter().map(|sent| &sent.datagram)));
        }
    }

    #[tokio::test]
    async fn a_caller_that_polls_misses_no_datagram_however_many_buffers_a_call_fills() {
        let (mut one, mut two) = (bind(), bind());
        for count in 1..=2 * RECEIVE_BUFFERS + 1 {
            // Datagrams that grow are not joined.
            let sent: Vec<Transmit> = (1..=count).map(|length| transmit(&two, length, 0)).collect();
            assert_eq!(one.try_send_all(&sent).sent, count);
            let (mut late, mut arrived) = (vec![transmit(&two, count + 1, 0)], Vec::new());
            while arrived.len() <= count {
                let mut handle = |_, datagram: &[u8]| {
                    arrived.push(datagram.len());
                    one.try_send_all(&std::mem::take(&mut late));
                };
                let read = std::future::poll_fn(|context| two.poll_recv(context, &mut handle));
                tokio::time::timeout(std::time::Duration::from_secs(30), read).await.unwrap().unwrap();
            }
            assert!(arrived.into_iter().eq(1..=count + 1));
        }
    }

    #[tokio::test]
    async fn what_is_too_large_is_reported_and_the_others_go() {
        let (mut one, mut two) = (bind(), bind());
        let sent = [transmit(&two, 10, 1), transmit(&two, 65_508, 2), transmit(&two, 10, 3)];
        let report = one.try_send_all(&sent);
        assert_eq!((report.sent, report.too_large, report.failed), (2, 1, 0));
        assert_eq!(report.error.map(|(address, _)| address), Some(two.local_addr()));
        let mut arrived = Vec::new();
        while arrived.len() < 2 {
            two.recv(|_, datagram| arrived.push(datagram[0])).await.unwrap();
        }
        assert_eq!(arrived, [1, 3]);
        assert!(two.poll_recv(&mut Context::from_waker(std::task::Waker::noop()), |_, _| ()).is_pending());
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_closed_port_is_noticed_and_costs_no_datagram_to_or_from_another_peer() {
        let (mut one, mut two, closed) = (bind(), bind(), bind());
        one.watch_icmp();
        let (to_closed, address) = (transmit(&closed, 10, 0), closed.local_addr());
        // A connected socket keeps its port, and refuses datagrams from anybody but its peer.
        closed.socket.connect(two.local_addr()).await.unwrap();
        assert_eq!(one.was_unreachable(address), Some(false));
        let sent =
            [to_closed.clone(), transmit(&two, 10, 1), to_closed.clone(), transmit(&two, 10, 2), to_closed];
        assert_eq!(one.try_send_all(&sent).sent, 5);
        let mut arrived = Vec::new();
        while arrived.len() < 2 {
            two.recv(|_, datagram| arrived.push(datagram[0])).await.unwrap();
        }
        two.try_send_all(&[transmit(&one, 10, 3)]);
        std::future::poll_fn(|context| one.poll_recv(context, |_, datagram| arrived.push(datagram[0])))
            .await
            .unwrap();
        assert_eq!(arrived, [1, 2, 3]);
        assert_eq!([address, two.local_addr()].map(|to| one.was_unreachable(to)), [Some(true), Some(false)]);
    }

    #[tokio::test]
    async fn a_clamped_buffer_is_reported() {
        assert!(!bind().buffers().are_clamped(), "{}", bind().buffers());
        let greedy = BufferBytes { send: 1 << 30, receive: 1 << 30 };
        let clamped = UdpTransport::bind(SocketAddr::from(([127, 0, 0, 1], 0)), greedy).unwrap().buffers();
        assert_eq!(clamped.requested, greedy);
        assert_eq!(clamped.are_clamped(), clamped.granted != greedy);
        assert!(clamped.granted.receive > 0);
    }

    #[tokio::test]
    async fn an_address_in_use_is_named() {
        let held = bind();
        let Err(error) = UdpTransport::bind(held.local_addr(), BUFFERS) else { panic!("bound twice") };
        assert!(error.to_string().contains(&held.local_addr().to_string()), "{error}");
    }
}
