//! A program that embeds [`Replica`] takes over the directory of a follower.
//!
//! The shipped node runs its state machine on another thread. An embedded replica calls it directly, and has code of its own for
//! applying entries, answering queries and restoring snapshots. It must agree with the other members, whose digests it gets.

use raft_core::Index;
use raft_core::journal::{Directory, OnDamage, Recovery};
use raft_core::replica::{ActionOf, Outcome, Plain, Replica, ReplicaAction, RestoreJob, Ticket};

use super::{TIMEOUT_BEATS, Voters};
use crate::disk_ops::{Unreadable, perform};
use crate::steps::Move;
use crate::walk::calm::BEATS_MAX;
use crate::walk::host::{Cluster, place_of};
use crate::walk::inputs::Input;
use crate::walk::ledger::Ledger;
use crate::walk::rules::{End, Verdict, broken};
use crate::world::Host;

/// The embedded replica falls behind and catches up this many times.
const ROUNDS: u64 = 4;
/// A state above 256 KiB is hashed only when the leader asks for it. A ledger with less ballast than this stays below that.
const HASHED_BALLAST_MAX: u64 = 128 << 10;

/// The program. It performs each job at once, except that it restores a snapshot only when it is told to.
pub(in crate::walk) struct Embedded {
    pub(in crate::walk) node: usize,
    replica: Replica<Plain<Ledger>>,
    restore: Option<RestoreJob>,
    /// It has applied the entries after this index itself.
    restored: Index,
    /// Each open query, with the number of commands that were applied before it.
    queries: Vec<(Ticket, usize)>,
}

impl Cluster<'_> {
    pub(super) fn embed_replica(&mut self, Voters { leader, followers }: &Voters) -> Verdict {
        let node = followers[0];
        if self.settings.store.is_some() {
            return Ok(());
        }
        // The members compare their states so often that a batch of entries spans several comparisons.
        self.settings.replica.digest_every = self.world.dice.octaves(3);
        (0..self.nodes.len()).filter(|other| other != leader).try_for_each(|other| self.crash(other))?;
        self.come_to_rest(node)?;
        let Some(leader) = &self.leader().filter(|leader| *leader != node) else { return Err(End::Finished) };
        self.widen_limits();
        self.start_embedded(node)?;
        for _ in 0..ROUNDS {
            self.restore_embedded(u64::MAX)?;
            self.wait(TIMEOUT_BEATS)?;
            self.world.inputs.isolate(node);
            (0..self.world.dice.octaves(4)).try_for_each(|_| self.ask_in_session(*leader))?;
            if self.world.dice.one_in(2) {
                // A leader keeps its log for a follower that has made progress lately.
                self.wait(5 * TIMEOUT_BEATS)?;
                self.make(Move::Snapshot, *leader)?;
                self.flow(u64::MAX)?;
            }
            self.world.inputs.cuts = Default::default();
            for _ in 0..2 * TIMEOUT_BEATS {
                self.query_embedded()?;
                self.wait(1)?;
            }
        }
        let reads = self.world.dice.pick(&[0, u64::MAX]);
        self.restore_embedded(reads)?;
        self.await_embedded(node)?;
        self.wait(5 * TIMEOUT_BEATS)?;
        let committed = self.rules.committed();
        let at_rest = self.embedded.as_ref().map(|it| &it.replica).filter(|it| it.applied() == committed);
        if at_rest.is_some_and(|it| it.sessions().bytes() > self.settings.replica.session_bytes_max) {
            return broken("memory", node, "keeps more responses for sessions than `session_bytes_max`");
        }
        Err(End::Finished)
    }

    /// The embedded replica must apply all that is committed, and end its queries.
    fn await_embedded(&mut self, node: usize) -> Verdict {
        let committed = self.rules.committed();
        for _ in 0..BEATS_MAX {
            self.restore_embedded(u64::MAX)?;
            if self
                .embedded
                .as_ref()
                .is_some_and(|it| it.replica.applied() >= committed && it.queries.is_empty())
            {
                return Ok(());
            }
            self.wait(1)?;
        }
        broken("liveness", node, "does not catch up, or ends no query, as an embedded replica")
    }

    /// Sends a command, mostly in a session. Clients of a calm cluster would use none.
    fn ask_in_session(&mut self, leader: usize) -> Verdict {
        if self.world.dice.one_in(8) {
            self.ask(Move::Open, leader)?;
        }
        self.world.inputs.end_calm();
        let asked = self.ask(Move::Commands, leader);
        self.world.inputs.resume_calm();
        asked.and_then(|()| self.flow(u64::MAX))
    }

    fn start_embedded(&mut self, node: usize) -> Verdict {
        self.crash(node)?;
        self.world.inputs.take(&mut |of, input| of == node && matches!(input, Input::Start));
        self.oracles.0 = None;
        let settings = self.settings.for_start(node, &mut self.world.dice);
        let recovery = Recovery::start(settings.journal, &self.nodes[node].disk, OnDamage::Refuse);
        let recovery = recovery.map_err(|_| End::Finished)?;
        self.perform_ops(node, recovery.ops())?;
        let ((journal, restored), state) = (recovery.finish(), Plain(self.settings.ledger.clone()));
        let (now, seed) = (self.reading(node), self.world.dice.roll());
        let replica = match Replica::new(settings.replica.clone(), journal, restored, state, now, seed) {
            Ok(replica) => replica,
            Err(error) => {
                return broken("recovery-refused", node, &format!("does not start embedded: {error}"));
            }
        };
        self.rules.configured(node, &settings.replica);
        self.world.log.note(node, &|| "starts as a program that embeds its replica".to_owned());
        let restored = replica.applied();
        self.embedded =
            Some(Box::new(Embedded { node, replica, restore: None, restored, queries: Vec::new() }));
        self.poll_embedded()
    }

    /// The embedded replica takes a message. It ignores what nodes say to each other.
    pub(in crate::walk) fn deliver_to_embedded(&mut self, node: usize, input: Input) -> Verdict {
        let (now, elapsed) = (self.reading(node), self.elapsed(node));
        let (Some(Embedded { replica, .. }), Input::Message(envelope)) =
            (self.embedded.as_deref_mut(), input)
        else {
            return Ok(());
        };
        self.world.log.received(node, &envelope);
        let before = replica.raft().status();
        match replica.handle_message(now, envelope.clone()) {
            Ok(()) => self.rules.handled(node, &envelope, &before, replica.raft(), elapsed)?,
            Err(violation) => self.rules.violated(node, &violation)?,
        }
        self.poll_embedded()
    }

    fn query_embedded(&mut self) -> Verdict {
        let Some(node) = self.embedded.as_ref().map(|it| it.node) else { return Ok(()) };
        let (now, commands) = (self.reading(node), self.rules.requests.commands());
        self.embedded.iter_mut().for_each(|it| it.queries.push((it.replica.query(now, ()), commands)));
        self.poll_embedded()
    }

    /// Restores the snapshot that waits, from a disk that allows this many reads. A read that fails must stop the replica.
    fn restore_embedded(&mut self, reads: u64) -> Verdict {
        let Some(node) = self.embedded.as_ref().map(|it| it.node) else { return Ok(()) };
        let (now, disk) = (self.reading(node), Unreadable::after(&self.nodes[node].disk, reads));
        let Some(Embedded { replica, restore, .. }) = self.embedded.as_deref_mut() else { return Ok(()) };
        let Some(job) = restore.take() else { return Ok(()) };
        let is_latest = job.last() == replica.raft().snapshot_last();
        replica.handle_restored(
            now,
            &job,
            job.read(&mut |file, offset, bytes| disk.read(file, offset, bytes)),
        );
        match (disk.has_failed() && is_latest, replica.stopping()) {
            (true, None) => broken("damage-read", node, "cannot read its snapshot, and goes on"),
            (true, Some(_)) => Err(End::Finished),
            (false, _) => self.poll_embedded(),
        }
    }

    /// Gives the embedded replica a tick, and performs its actions.
    pub(in crate::walk) fn poll_embedded(&mut self) -> Verdict {
        let Some(mut embedded) = self.embedded.take() else { return Ok(()) };
        let (node, now) = (embedded.node, self.reading(embedded.node));
        embedded.replica.tick(now);
        // The rules must see each commit before a snapshot removes its entries.
        while let Some(action) =
            self.rules.moved(node, embedded.replica.raft()).map(|()| embedded.replica.poll_action())?
        {
            self.act_for_embedded(&mut embedded, action)?;
        }
        let replica = &mut embedded.replica;
        if let Some(reason) = replica.stopping() {
            return broken("stopped", node, &format!("stops without a cause: {reason}"));
        }
        // A batch of entries may end after the index at which the members compare their states.
        let every = self.settings.replica.digest_every;
        let due = Index(replica.applied().0 / every * every);
        let mut others =
            self.nodes.iter().flat_map(|it| &it.process).filter_map(|it| it.node.replica().digest_at(due));
        let is_periodic = self.settings.ballast < HASHED_BALLAST_MAX;
        let differs = |other| replica.digest_at(due).map_or(is_periodic, |ours| ours != other);
        if due > embedded.restored && others.any(differs) {
            return broken("divergence", node, &format!("has another digest at {due} than the others"));
        }
        self.world.log.look(node, replica.raft());
        self.rules.moved(node, replica.raft())?;
        let applied = embedded.restore.is_none().then(|| replica.applied());
        self.rules.requests.worked(node, applied, &mut replica.state_mut().0, self.world.log.now)?;
        self.embedded = Some(embedded);
        Ok(())
    }

    fn act_for_embedded(
        &mut self,
        Embedded { node, replica, restore, restored, queries }: &mut Embedded,
        action: ActionOf<Plain<Ledger>>,
    ) -> Verdict {
        let (node, now) = (*node, self.reading(*node));
        match action {
            ReplicaAction::Send(envelope) => {
                self.world.log.sent(node, &envelope);
                self.rules.sent(node, &envelope, replica.raft())?;
                self.world.inputs.send(
                    (node, place_of(envelope.to)),
                    Input::Message(envelope),
                    &mut self.world.dice,
                );
            }
            ReplicaAction::Disk(batch) => {
                self.perform_ops(node, &batch.ops).map(|()| replica.handle_batch_done(now))?
            }
            ReplicaAction::Receive(job) => {
                self.perform_ops(node, &job.ops).map(|()| replica.handle_receive_done(now))?
            }
            ReplicaAction::Load(job) => {
                let disk = &self.nodes[node].disk;
                replica.handle_loaded(
                    now,
                    job.run(&mut |file, offset, bytes| Directory::read(disk, file, offset, bytes)),
                );
            }
            ReplicaAction::TakeSnapshot(job) => {
                match job.write(&mut |op| perform(&mut self.nodes[node].disk, &op)) {
                    Ok(written) => replica.handle_snapshot_written(now, &written),
                    Err(_) => return broken("disk-operation", node, "cannot write its snapshot"),
                }
            }
            ReplicaAction::RestoreSnapshot(job) => (*restored, *restore) = (job.last().index, Some(job)),
            ReplicaAction::Reply(ticket, outcome) => {
                let due =
                    queries.extract_if(.., |(open, _)| *open == ticket).next().map(|(_, commands)| commands);
                if let Outcome::Answer(seen, _) = outcome
                    && due.is_none_or(|due| seen.commands < due)
                {
                    return broken(
                        "stale-read",
                        node,
                        &format!("answers with the state after {} commands", seen.commands),
                    );
                }
            }
            ReplicaAction::RoleChanged(_) | ReplicaAction::ChangeEnded(..) => {}
        }
        Ok(())
    }
}
