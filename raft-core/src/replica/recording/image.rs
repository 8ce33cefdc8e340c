//! A replica's whole state, so that a copy of it can go on elsewhere.

use alloc::collections::VecDeque;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::journal::Journal;
use crate::raft::Raft;
use crate::replica::digests::Digests;
use crate::replica::forward::dedup::ForwardDedup;
use crate::replica::sessions::Sessions;
use crate::replica::snapshots::RestoredState;
use crate::replica::snapshots::TooLong;
use crate::replica::tickets::Tickets;
use crate::replica::{Replica, ReplicaConfig, StateMachine};
use crate::types::{Index, Instant, LogId, Term};

/// All of a replica but the state machine and the sessions, which are written as in a snapshot.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Image {
    config: ReplicaConfig,
    raft: Raft,
    journal: Journal,
    tickets: Tickets<()>,
    dedup: ForwardDedup,
    digests: Digests,
    applied: Index,
    reading: Instant,
    now: Instant,
    first_led: Option<Term>,
    term: Term,
    unseen_through: Index,
    restoring: Option<LogId>,
    snapshotting: bool,
    snapshot_wanted: bool,
    is_snapshot_put_off: bool,
    refused: Option<TooLong>,
    is_damaged: bool,
}

impl Image {
    /// The image of a replica. None if it has stopped, if there are actions to poll, or while a snapshot comes in.
    pub(super) fn of<S: StateMachine>(replica: &Replica<S>) -> Option<Image> {
        if replica.stopped.is_some() || !replica.out.is_empty() || !replica.raft.fits_image() {
            return None;
        }
        Some(Image {
            config: replica.config.clone(),
            raft: replica.raft.clone(),
            journal: replica.journal.clone(),
            tickets: replica.tickets.without_queries(),
            dedup: replica.dedup.clone(),
            digests: replica.digests.clone(),
            applied: replica.applied,
            reading: replica.reading,
            now: replica.now,
            first_led: replica.first_led,
            term: replica.term,
            unseen_through: replica.unseen_through,
            restoring: replica.restoring,
            snapshotting: replica.snapshotting,
            snapshot_wanted: replica.snapshot_wanted,
            is_snapshot_put_off: replica.is_snapshot_put_off,
            refused: replica.refused,
            is_damaged: replica.is_damaged,
        })
    }

    /// A digest of all of it. Two replicas with equal images give the same actions from then on.
    pub(super) fn digest(&self) -> u64 {
        xxh3_64(&postcard::to_allocvec(self).expect("it is written in the same way"))
    }

    /// The limits of the sessions.
    pub(super) fn session_limits(&self) -> (usize, u64) {
        (self.config.sessions_max, self.config.session_bytes_max)
    }

    /// The replica of the image, with its state.
    pub(super) fn into_replica<S: StateMachine<Query = ()>>(self, content: RestoredState<S>) -> Replica<S> {
        let RestoredState { state, sessions } = content;
        let sessions: Sessions = sessions;
        Replica {
            config: self.config,
            state,
            raft: self.raft,
            journal: self.journal,
            sessions,
            tickets: self.tickets,
            dedup: self.dedup,
            digests: self.digests,
            out: VecDeque::new(),
            applied: self.applied,
            reading: self.reading,
            now: self.now,
            first_led: self.first_led,
            term: self.term,
            unseen_through: self.unseen_through,
            restoring: self.restoring,
            snapshotting: self.snapshotting,
            snapshot_wanted: self.snapshot_wanted,
            is_snapshot_put_off: self.is_snapshot_put_off,
            refused: self.refused,
            is_damaged: self.is_damaged,
            stopped: None,
        }
    }
}
