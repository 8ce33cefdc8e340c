//! A member in wrong hands: it has its true key, and says what it likes.

use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use raft_core::message::{Envelope, Heartbeat, Message};
use raft_core::{Boot, Index, Instant, Member, Round, Term};
use raft_net::directory::{self, FoundingRecord};
use raft_net::secure::{ClusterSecret, Peer, PrivateKey, Secure, SecureConfig, SessionLimits};
use raft_net_support::packets::packet;

use crate::support::cluster::Cluster;

/// A member that says to one other node whatever it is told to.
pub(crate) struct Impostor {
    pub(crate) own: Member,
    pub(crate) target: Member,
    founding: FoundingRecord,
    secure: Secure,
    socket: UdpSocket,
    address: SocketAddr,
    began: std::time::Instant,
    round: u64,
}

impl Impostor {
    pub(crate) fn of(cluster: &Cluster, id: usize, target: usize) -> Impostor {
        let founding = directory::founding_record(&cluster.data(1)).unwrap();
        let member = |id: usize| founding.members.iter().find(|one| one.member.id.0 == id as u64).unwrap();
        let text = |path: std::path::PathBuf| std::fs::read_to_string(path).unwrap();
        let secret = text(cluster.directory.path().join("cluster-secret"));
        let key = text(cluster.data(id).join("private-key"));
        let address = ([127, 0, 0, 1], cluster.raft[target - 1]).into();
        let (own, public, target) = (member(id).member, member(target).public, member(target).member);
        let config = SecureConfig {
            own,
            boot: Boot(1),
            cluster: founding.cluster,
            epoch: founding.epoch,
            key: key.split_whitespace().find_map(|word| word.parse::<PrivateKey>().ok()).unwrap(),
            secrets: secret.trim().parse::<ClusterSecret>().unwrap().into(),
            peers: vec![Peer { member: target, public, address }],
            datagram_bytes_max: 1_200,
            limits: SessionLimits::default(),
        };
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        socket.set_read_timeout(Some(Duration::from_millis(5))).unwrap();
        let secure = Secure::new(config, Instant(0)).unwrap();
        let began = std::time::Instant::now();
        Impostor { own, target, founding, secure, socket, address, began, round: 0 }
    }

    /// Says that it leads a term, in a message that names a receiver.
    pub(crate) fn lead(&mut self, to: Member, term: Term) {
        self.round += 1;
        let heartbeat = Heartbeat { term, round: Round(self.round), commit: Index(0) };
        self.say(self.own, to, Message::Heartbeat(heartbeat));
    }

    /// Says anything in anybody's name, and does its part for the session.
    pub(crate) fn say(&mut self, from: Member, to: Member, message: Message) {
        let now = Instant(self.began.elapsed().as_micros() as u64);
        let envelope = Envelope {
            cluster: self.founding.cluster,
            epoch: self.founding.epoch,
            from,
            from_boot: Boot(1),
            to,
            to_boot: Boot(0),
            message,
        };
        let (secure, target) = (&mut self.secure, self.target);
        secure.tick(now);
        secure.seal(now, target, &packet(self.own, target, &envelope)).unwrap();
        let mut datagram = [0; 2_048];
        loop {
            while let Some(transmit) = self.secure.poll_transmit() {
                self.socket.send_to(&transmit.datagram, self.address).unwrap();
            }
            let Ok((bytes, from)) = self.socket.recv_from(&mut datagram) else { return };
            // What the other node says does not matter here.
            let _ = self.secure.handle_datagram(now, from, &datagram[..bytes]);
        }
    }
}
