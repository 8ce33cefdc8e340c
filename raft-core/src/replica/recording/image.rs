//! A replica's whole state, so that a copy of it can go on elsewhere.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::journal::Journal;
use crate::raft::Raft;
use crate::replica::admission::Admission;
use crate::replica::applier::{Applier, Glance};
use crate::replica::clients::CommandChecks;
use crate::replica::detached::Backlog;
use crate::replica::digests::Digests;
use crate::replica::expiry::Expiry;
use crate::replica::forward::dedup::ForwardDedup;
use crate::replica::settling::Unsettled;
use crate::replica::snapshots::{Form, RestoredState, TooLong};
use crate::replica::store::Owner;
use crate::replica::tickets::Tickets;
use crate::replica::time::Stamps;
use crate::replica::types::{LoggedShapes, Program};
use crate::replica::{Replica, ReplicaConfig, StateMachine};
use crate::types::{Index, Instant, LogId, Term};

/// All of a replica but the state machine and the sessions, which are written as in a snapshot.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Image {
    config: ReplicaConfig,
    backlog: Option<Backlog>,
    glance: Glance,
    stamps: Stamps,
    expiry: Expiry,
    raft: Raft,
    journal: Journal,
    tickets: Tickets<()>,
    admission: Admission,
    dedup: ForwardDedup,
    unsettled: Option<Box<Unsettled>>,
    digests: Digests,
    applied: Index,
    reading: Instant,
    now: Instant,
    first_led: Option<Term>,
    shapes_logged_in: Option<Term>,
    term: Term,
    unseen_through: Index,
    restoring: Option<LogId>,
    snapshotting: Option<Form>,
    snapshot_wanted: bool,
    put_off: Option<Form>,
    refused: Option<TooLong>,
    is_damaged: bool,
}

impl Image {
    /// A replica has no image once it has stopped, with actions to poll or a work under way, and while a snapshot comes in.
    pub(super) fn is_possible<S: StateMachine>(replica: &Replica<S>) -> bool {
        let rests =
            replica.backlog.as_ref().is_none_or(|backlog| !backlog.is_out && backlog.restore.is_none());
        replica.stopped.is_none() && replica.out.is_empty() && replica.raft.fits_image() && rests
    }

    /// The image of a replica, if it has one.
    pub(super) fn of<S: StateMachine>(replica: &Replica<S>) -> Option<Image> {
        if !Image::is_possible(replica) {
            return None;
        }
        Some(Image {
            config: (*replica.config).clone(),
            backlog: replica.backlog.clone(),
            glance: replica.glance,
            stamps: replica.stamps.clone(),
            expiry: replica.expiry.clone(),
            raft: replica.raft.clone(),
            journal: replica.journal.clone(),
            tickets: replica.tickets.without_queries(),
            admission: replica.admission.clone(),
            dedup: replica.dedup.clone(),
            unsettled: replica.unsettled.clone(),
            digests: replica.digests.clone(),
            applied: replica.applied,
            reading: replica.reading,
            now: replica.now,
            first_led: replica.first_led,
            shapes_logged_in: replica.shapes_logged_in,
            term: replica.term,
            unseen_through: replica.unseen_through,
            restoring: replica.restoring,
            snapshotting: replica.snapshotting,
            snapshot_wanted: replica.snapshot_wanted,
            put_off: replica.put_off,
            refused: replica.refused,
            is_damaged: replica.is_damaged,
        })
    }

    /// A digest of all of it. Two replicas with equal images give the same actions from then on.
    pub(super) fn digest(&self) -> u64 {
        let mut bytes = Vec::new();
        self.append_to(&mut bytes);
        xxh3_64(&bytes)
    }

    /// Its bytes, as a recording has them.
    #[inline(never)] // It shares most of its code with `Raft::encoded`.
    pub(super) fn append_to(&self, out: &mut Vec<u8>) {
        crate::encode::append(self, out)
            .expect("a vector grows, and the types have only shapes that postcard knows");
    }

    /// The replica of the image, with its state. It keeps its applier even if it was detached.
    pub(super) fn into_replica<S: StateMachine<Query = ()>>(
        self,
        mut content: RestoredState<S>,
    ) -> Replica<S> {
        let owner = Owner { cluster: self.raft.identity().cluster, member: self.raft.identity().member };
        let last = self.raft.id_at(self.applied).unwrap_or(LogId { index: self.applied, ..LogId::default() });
        let program = Program::of(&mut content.state, &self.config);
        let mut applier = Applier::new(content, last, owner, program.clone());
        applier.is_unrecorded =
            self.glance.is_unrecorded || self.glance.logged_shapes == LoggedShapes::Missing;
        Replica {
            config: self.config.into(),
            applier: Some(Box::new(applier)),
            backlog: self.backlog,
            checks: CommandChecks::of::<S>(program),
            glance: self.glance,
            stamps: self.stamps,
            expiry: self.expiry,
            raft: self.raft,
            journal: self.journal,
            tickets: self.tickets,
            admission: self.admission,
            dedup: self.dedup,
            unsettled: self.unsettled,
            digests: self.digests,
            out: VecDeque::new(),
            applied: self.applied,
            misfit: None,
            reading: self.reading,
            now: self.now,
            first_led: self.first_led,
            shapes_logged_in: self.shapes_logged_in,
            term: self.term,
            unseen_through: self.unseen_through,
            restoring: self.restoring,
            snapshotting: self.snapshotting,
            snapshot_wanted: self.snapshot_wanted,
            put_off: self.put_off,
            refused: self.refused,
            is_damaged: self.is_damaged,
            stopped: None,
        }
    }
}
