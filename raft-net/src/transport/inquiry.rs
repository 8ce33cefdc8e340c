//! The question that a forced bootstrap sends to the addresses of the members, and their answer.
//!
//! The question needs no session and changes nothing at the member. A session would displace that of the running member whose
//! directory was copied. Its only key is the cluster id, because the asking directory may know none of the present members, and may
//! lack the cluster secret and the certificates. So the answer reveals little, and a forged one can only prevent a bootstrap.
//!
//! ```text
//! question = "raftask1", 24 random bytes, MAC (16)
//! answer   = "raftans1", node id (8), incarnation (8), election timeout in ms (4), has a leader (1), abstains (1), zero (2), MAC (16)
//! ```
//!
//! The MAC of an answer covers the question too. Both have the same length, so a forged source address amplifies nothing.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};
use std::time::Duration;

use blake2::Blake2sMac;
use blake2::digest::consts::U16;
use blake2::digest::{KeyInit, Mac};
use raft_core::{ClusterId, Incarnation, Member, NodeId, Span};
use tokio::sync::watch;

use crate::status::NodeStatus;

/// The length of a question, and of an answer.
pub(crate) const BYTES: usize = 48;
/// No Noise datagram and no TLS connection begins with the first byte of this.
pub(crate) const QUESTION: &[u8; 8] = b"raftask1";
const ANSWER: &[u8; 8] = b"raftans1";
const MAC_AT: usize = 32;

/// What a running member says of itself.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Answer {
    pub(crate) member: Member,
    pub(crate) election_timeout: Duration,
    pub(crate) has_leader: bool,
    pub(crate) abstains: bool,
}

pub(crate) struct Question {
    cluster: ClusterId,
    pub(crate) bytes: Vec<u8>,
}

impl Question {
    pub(crate) fn new(cluster: ClusterId, random: [u8; 24]) -> Question {
        Question { cluster, bytes: seal(cluster, &[], [&QUESTION[..], &random].concat()) }
    }

    /// The answer of a node of this process that listens at exactly this address.
    pub(crate) fn ask_in_process(&self, address: SocketAddr) -> Option<Answer> {
        let all = RESPONDERS.lock().unwrap_or_else(PoisonError::into_inner);
        let mut there = all.iter().filter_map(Weak::upgrade).filter(|responder| responder.listen == address);
        there.find_map(|responder| self.read_answer(&responder.answer(&self.bytes)?))
    }

    /// None unless these bytes are an answer to this question.
    pub(crate) fn read_answer(&self, bytes: &[u8]) -> Option<Answer> {
        let body = open(self.cluster, &self.bytes, bytes)?.strip_prefix(ANSWER)?;
        let (id, body) = body.split_first_chunk()?;
        let (incarnation, body) = body.split_first_chunk()?;
        let (timeout, flags) = body.split_first_chunk()?;
        Some(Answer {
            member: Member {
                id: NodeId(u64::from_le_bytes(*id)),
                incarnation: Incarnation(u64::from_le_bytes(*incarnation)),
            },
            election_timeout: Duration::from_millis(u32::from_le_bytes(*timeout).into()),
            has_leader: flags[0] != 0,
            abstains: flags[1] != 0,
        })
    }
}

/// Lets a transport answer questions, from the status that its node publishes.
#[derive(Debug)]
pub(crate) struct Responder {
    listen: SocketAddr,
    election_timeout: Span,
    /// The node has a status only after its transport is open.
    status: OnceLock<watch::Receiver<NodeStatus>>,
}

/// The responders of this process. They are asked directly, because the caller may block the runtime on which their nodes run.
static RESPONDERS: Mutex<Vec<Weak<Responder>>> = Mutex::new(Vec::new());

impl Responder {
    pub(crate) fn new(listen: SocketAddr, election_timeout: Span) -> Arc<Responder> {
        let responder = Arc::new(Responder { listen, election_timeout, status: OnceLock::new() });
        let mut all = RESPONDERS.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&responder));
        responder
    }

    pub(crate) fn follow(&self, status: watch::Receiver<NodeStatus>) {
        self.status.get_or_init(|| status);
    }

    /// None unless these bytes are a question about this node's cluster, and the node runs.
    pub(crate) fn answer(&self, question: &[u8]) -> Option<Vec<u8>> {
        let status = self.status.get().filter(|_| question.starts_with(QUESTION))?.borrow();
        open(status.cluster, &[], question).filter(|_| status.stopped.is_none())?;
        let timeout = u32::try_from(self.election_timeout.0 / 1_000).unwrap_or(u32::MAX);
        let Member { id, incarnation } = status.raft.member;
        let flags = [status.raft.leader.is_some().into(), status.raft.abstaining.into(), 0, 0];
        let fields: [&[u8]; 5] =
            [ANSWER, &id.0.to_le_bytes(), &incarnation.0.to_le_bytes(), &timeout.to_le_bytes(), &flags];
        Some(seal(status.cluster, question, fields.concat()))
    }
}

fn mac(cluster: ClusterId, question: &[u8], body: &[u8]) -> Blake2sMac<U16> {
    let mac = <Blake2sMac<U16> as KeyInit>::new_from_slice(&cluster.0.to_le_bytes());
    mac.expect("a BLAKE2s key may have 8 bytes").chain_update(question).chain_update(body)
}

fn seal(cluster: ClusterId, question: &[u8], mut body: Vec<u8>) -> Vec<u8> {
    body.extend(mac(cluster, question, &body).finalize().into_bytes());
    body
}

fn open<'a>(cluster: ClusterId, question: &[u8], bytes: &'a [u8]) -> Option<&'a [u8]> {
    let (body, tag) = bytes.split_at_checked(MAC_AT)?;
    mac(cluster, question, body).verify_slice(tag).ok().map(|()| body)
}
