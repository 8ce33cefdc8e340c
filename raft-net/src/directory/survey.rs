//! Before a forced bootstrap, asks the members whether the cluster is still alive.
//!
//! A tool may have nothing but the directory, and the initial members' addresses are only in the settings. So each start
//! records the addresses of its settings in the directory.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, UdpSocket};
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, thread};

use raft_core::journal::FoundedAnew;
use raft_core::{Member, NodeId};

use super::{FoundingRecord, write_file};
use crate::config::NodeConfig;
use crate::contact::Contact;
use crate::error::{Alive, DirectoryError, failed};
use crate::transport::inquiry::{self, Answer, Question};

/// Each line has a node id and an address.
pub(super) const ADDRESSES: &str = "addresses";

/// An address that is silent for this long has no member.
const SILENCE: Duration = Duration::from_secs(2);
const REPEAT_EVERY: Duration = Duration::from_millis(50);
/// Within this many election timeouts, a member gives up a lost leader, and a majority elects a new one.
const SETTLE_TIMEOUTS: u32 = 5;
const SETTLE_MAX: Duration = Duration::from_mins(1);

/// Records the addresses of the settings. An address that is unknown at this start keeps its earlier value.
pub(super) fn record_addresses(config: &NodeConfig) -> Result<(), DirectoryError> {
    let recorded = recorded_addresses(&config.directory);
    let addresses: BTreeMap<_, _> = recorded.clone().into_iter().chain(addresses_in(config)).collect();
    if addresses == recorded {
        return Ok(());
    }
    let text: String = addresses.iter().map(|(id, address)| format!("{} {address}\n", id.0)).collect();
    write_file(&config.directory, ADDRESSES, text.as_bytes())
}

/// The file is only a hint, so its damage is no error. The next start writes it again.
fn recorded_addresses(directory: &Path) -> BTreeMap<NodeId, SocketAddr> {
    let parse = |line: &str| {
        let (id, address) = line.split_once(' ')?;
        Some((NodeId(id.parse().ok()?), address.parse().ok()?))
    };
    fs::read_to_string(directory.join(ADDRESSES)).unwrap_or_default().lines().filter_map(parse).collect()
}

pub(super) fn addresses_in(config: &NodeConfig) -> Vec<(NodeId, SocketAddr)> {
    let mut own = config.listen;
    if own.ip().is_unspecified() {
        own.set_ip(if own.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() });
    }
    let all = [(config.id, own)].into_iter().chain(config.addresses.clone());
    all.filter(|(_, address)| is_known(address)).collect()
}

fn is_known(address: &SocketAddr) -> bool {
    !address.ip().is_unspecified() && address.port() != 0
}

/// Fails if the cluster needs no forced bootstrap. It asks all addresses of the settings and of the directory, at the same time.
pub(super) fn check_cluster_is_lost(
    directory: &Path,
    (own, founding): (Member, &FoundingRecord),
    of_settings: &[(NodeId, SocketAddr)],
    report: &FoundedAnew,
) -> Result<(), DirectoryError> {
    let of_log =
        report.before.addresses.values().filter_map(|text| Some(text.parse::<Contact>().ok()?.address));
    let addresses: BTreeSet<SocketAddr> = of_log
        .chain(founding.members.iter().filter_map(|record| record.address))
        .chain(recorded_addresses(directory).into_values())
        .chain(of_settings.iter().map(|(_, address)| *address))
        .filter(is_known)
        .collect();
    let mut random = [0; 24];
    getrandom::fill(&mut random).map_err(|error| DirectoryError::Random(error.to_string()))?;
    let question = &Question::new(founding.cluster, random);
    let answers = thread::scope(|scope| {
        let spawn = |address| {
            thread::Builder::new().spawn_scoped(scope, move || Some((address, observe(address, question)?)))
        };
        let threads = addresses.into_iter().map(spawn).collect::<io::Result<Vec<_>>>()?;
        Ok(Vec::from_iter(threads.into_iter().filter_map(|thread| thread.join().ok().flatten())))
    });
    let answers = answers.map_err(|error| failed(directory, "ask the other members", error))?;
    match judge(own, report, &answers) {
        Some(alive) => Err(DirectoryError::ClusterAlive { directory: directory.to_path_buf(), alive }),
        None => Ok(()),
    }
}

fn judge(own: Member, report: &FoundedAnew, answers: &[(SocketAddr, Answer)]) -> Option<Alive> {
    if let Some((address, _)) = answers.iter().find(|(_, answer)| answer.member == own) {
        return Some(Alive::Original(*address));
    }
    if let Some((address, answer)) = answers.iter().find(|(_, answer)| answer.has_leader) {
        return Some(Alive::Leader(answer.member.id, *address));
    }
    let running: BTreeSet<Member> =
        answers.iter().filter(|(_, it)| !it.abstains).map(|(_, it)| it.member).collect();
    let is_own = |member| member == own && !report.abstained;
    // A sole voter is a majority by itself, and may still need a bootstrap to go back to a copy.
    let has_majority =
        report.before.is_quorum(|it| is_own(it) || running.contains(&it)) && !report.before.is_quorum(is_own);
    has_majority.then(|| Alive::Majority(running.iter().map(|member| member.id).collect()))
}

/// What the member at an address says once it has had time to notice a recent loss.
fn observe(address: SocketAddr, question: &Question) -> Option<Answer> {
    let ask = || {
        let answer = question.ask_in_process(address).or_else(|| ask_over_udp(address, question).ok());
        answer.or_else(|| cfg!(feature = "tls").then(|| ask_over_tcp(address, question).ok()).flatten())
    };
    thread::sleep((SETTLE_TIMEOUTS * ask()?.election_timeout).min(SETTLE_MAX));
    ask()
}

fn ask_over_udp(address: SocketAddr, question: &Question) -> io::Result<Answer> {
    let any: IpAddr =
        if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    // Only a connected socket learns that the port is closed. Only the other one gets an answer that a machine with several
    // addresses sends from another one.
    let (connected, open) = (UdpSocket::bind((any, 0))?, UdpSocket::bind((any, 0))?);
    connected.connect(address)?;
    let (began, mut bytes) = (Instant::now(), [0; inquiry::BYTES]);
    while began.elapsed() < SILENCE {
        connected.send(&question.bytes)?;
        open.send_to(&question.bytes, address)?;
        for socket in [&connected, &open] {
            socket.set_read_timeout(Some(REPEAT_EVERY))?;
            match socket.recv(&mut bytes).map(|length| question.read_answer(&bytes[..length])) {
                Ok(Some(answer)) => return Ok(answer),
                Err(error) if error.kind() == ErrorKind::ConnectionRefused => return Err(error),
                Ok(None) | Err(_) => {}
            }
        }
    }
    Err(ErrorKind::TimedOut.into())
}

fn ask_over_tcp(address: SocketAddr, question: &Question) -> io::Result<Answer> {
    let (mut stream, mut bytes) = (TcpStream::connect_timeout(&address, SILENCE)?, [0; inquiry::BYTES]);
    stream.set_read_timeout(Some(SILENCE))?;
    stream.write_all(&question.bytes)?;
    stream.read_exact(&mut bytes)?;
    question.read_answer(&bytes).ok_or(ErrorKind::InvalidData.into())
}
