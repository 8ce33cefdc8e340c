//! Creates a replica from the data on its disk.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::sync::Arc;

use super::admission::Admission;
use super::applier::Glance;
use super::clients::CommandChecks;
use super::digests::Digests;
use super::expiry::Expiry;
use super::forward::dedup::ForwardDedup;
use super::tickets::Tickets;
use super::time::Stamps;
use super::types::{Program, Shapes};
use super::{Applier, Replica, ReplicaConfig, StateMachine};
use crate::config::{Config, ConfigError};
use crate::error::RestoreError;
use crate::journal::Journal;
use crate::raft::Raft;
use crate::types::{Index, Instant};
use crate::write::Restored;

/// What the replicas of one state machine have in common. A host of many replicas makes it once, because tracing the shapes takes about
/// as long as the rest of a start.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct Template {
    pub config: Arc<ReplicaConfig>,
    of_core: Arc<Config>,
    shapes: Shapes,
}

impl Template {
    #[must_use]
    pub fn new<S: StateMachine>(config: ReplicaConfig) -> Template {
        Template {
            of_core: Arc::new(config.raft.clone()),
            config: Arc::new(config),
            shapes: Shapes::of::<S>(),
        }
    }

    /// `S` must be the type that it was made for.
    pub(super) fn checks_for<S: StateMachine>(&self, state: &mut S) -> CommandChecks {
        CommandChecks::of::<S>(Program::with_shapes(state, &self.config, self.shapes.clone()))
    }
}

impl<S: StateMachine> Replica<S> {
    /// Starts a member that calls its state machine directly from `poll_action`. The state machine must therefore be
    /// fast. For a slow state machine, use [`detached`](Replica::detached).
    ///
    /// The member starts from the data on its disk. Pass the empty state as `state`. A snapshot on disk replaces that
    /// state, and the log entries are then applied as soon as they are known to be committed.
    ///
    /// Use a new random `seed` for each start. It distinguishes two starts that have the same boot number.
    ///
    /// # Errors
    /// The settings are invalid, a type of the state machine cannot be read back from storage, or this version can't
    /// start from the data on the disk.
    pub fn new(
        config: ReplicaConfig,
        journal: Journal,
        disk: Restored,
        mut state: S,
        now: Instant,
        seed: u64,
    ) -> Result<Replica<S>, RestoreError> {
        let template = Template::new::<S>(config);
        let checks = template.checks_for(&mut state);
        let replica = Replica::without_applier(&template, journal, disk, checks, now, seed)?;
        let mut applier = Applier::empty(state, replica.owner(), replica.program());
        if applier.state.store().is_some() {
            let rule = "must be started by Replica::detached";
            return Err(RestoreError::Config(ConfigError { setting: "a state on disk", rule }));
        }
        let mut replica = Replica { glance: applier.glance(), applier: Some(Box::new(applier)), ..replica };
        replica.note_lag();
        Ok(replica)
    }

    pub(super) fn without_applier(
        template: &Template,
        journal: Journal,
        disk: Restored,
        checks: CommandChecks,
        now: Instant,
        seed: u64,
    ) -> Result<Replica<S>, RestoreError> {
        let config = Arc::clone(&template.config);
        config.validate().map_err(RestoreError::Config)?;
        checks.program.check().map_err(RestoreError::Types)?;
        let raft = Raft::new(Arc::clone(&template.of_core), disk, now, seed)?;
        let term = raft.term();
        let started_from = raft.snapshot_last().index;
        let is_new = started_from == Index(0) && !raft.configuration().is_voter(raft.identity().member);
        let digests = Digests::new(started_from, now, is_new && config.digest_every > 0);
        Ok(Replica {
            applier: None,
            backlog: None,
            checks,
            glance: Glance::default(),
            stamps: Stamps::new(now),
            expiry: Expiry::default(),
            raft,
            journal,
            tickets: Tickets::new(config.tickets_max),
            admission: Admission::default(),
            dedup: ForwardDedup::default(),
            unsettled: None,
            digests,
            out: VecDeque::new(),
            applied: Index(0),
            misfit: None,
            reading: now,
            now,
            first_led: None,
            shapes_logged_in: None,
            term,
            unseen_through: Index(0),
            restoring: None,
            snapshotting: None,
            snapshot_wanted: false,
            put_off: None,
            refused: None,
            is_damaged: false,
            stopped: None,
            config,
        })
    }
}
