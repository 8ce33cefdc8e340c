//! The machines of a drill. The cluster that was restored starts there, and gets a second member. Links and disks take no time.

use std::cell::RefCell;
use std::rc::Rc;

use raft_core::journal::{Directory, DiskOp, OnDamage, Recovery};
use raft_core::message::Envelope;
use raft_core::replica::{BootstrapError, ReplicaConfig};
use raft_core::{Configuration, Incarnation, Index, Instant, LogId, Member, NodeId, Target};

use super::journal_config;
use crate::cluster::drill::{Likeness, Seen};
use crate::cluster::node::initialised;
use crate::disk::VirtualDisk;
use crate::disk_ops::perform;
use crate::erased::{Action, AnyReplica, Home, Program, WayBack};
use crate::machine::model::{Failing, Kept, Model};
use crate::machine::timer::Timer;
use crate::swarm::Spec;

/// A trial has so many rounds of so many microseconds. In each one, a message takes one hop.
const ROUNDS: (u64, u64) = (2_000, 10_000);
const NEWCOMER: Member = Member { id: NodeId(99), incarnation: Incarnation(1) };

/// A machine beside the cluster.
pub(super) struct Spare {
    pub(super) disk: VirtualDisk,
    /// None if the state is in memory.
    pub(super) store: Option<Kept>,
    /// That of the empty state.
    pub(super) timer: Option<Timer>,
}

impl Spare {
    /// One attempt. With a fuse, it ends after so many operations of the disk, or of the store. Returns whether it did.
    pub(super) fn go_back(
        &mut self,
        program: &dyn Program,
        way: WayBack<'_>,
        config: &ReplicaConfig,
        fuse: Option<(u64, u64)>,
        kept: &mut Option<LogId>,
    ) -> (Result<(), BootstrapError>, bool) {
        let remains = Rc::new(RefCell::new((self.store.clone().unwrap_or_default(), false)));
        let model = self.store.clone().map(|kept| {
            Model::new(kept, fuse.map(|(disk, store)| Failing::drawn(store, disk))).reporting_to(&remains)
        });
        let (mut left, mut is_struck) = (fuse.map_or(u64::MAX, |(disk, _)| disk), false);
        let mut operate = |disk: &mut VirtualDisk, op: DiskOp| {
            is_struck |= left == 0;
            left = left.checked_sub(1).ok_or("the power fails")?;
            perform(disk, &op).map_err(|error| format!("{error:?}"))
        };
        let result = program.go_back(
            way,
            (&journal_config(), &mut self.disk),
            (model, self.timer, config),
            &mut operate,
            kept,
        );
        let (store, has_failed) = remains.take();
        self.store = self.store.take().map(|_| store);
        (result, is_struck || has_failed)
    }
}

struct Process<'s> {
    replica: Box<dyn AnyReplica + 's>,
    disk: VirtualDisk,
    /// The log began after this entry.
    base: Index,
    /// The first state at or after the base, and its number of sessions.
    began_with: Option<(Likeness, usize)>,
}

/// # Errors
/// The first process does not start.
pub(super) fn run<'s>(
    program: &(dyn Program + 's),
    setup: &Spec,
    spare: Spare,
    config: &ReplicaConfig,
) -> Result<Seen, String> {
    let (store, timer) = (spare.store.as_ref().map(|_| Kept::default()), spare.timer);
    let founder = Process::start(program, spare, config)?;
    let identity = founder.replica.raft().identity();
    let disk = initialised(setup, identity.epoch, NEWCOMER, &Configuration::default());
    let mut both = [founder, Process::start(program, Spare { disk, store, timer }, config)?];
    let (mut mail, mut is_asked) = (Vec::new(), false);
    for now in (0..ROUNDS.0).map(|round| Instant(round * ROUNDS.1)) {
        for envelope in std::mem::take(&mut mail) {
            let envelope: Envelope = envelope;
            let _ = both[usize::from(envelope.to == NEWCOMER)].replica.handle_message(now, envelope);
        }
        both.iter_mut().for_each(|process| process.run(now, &mut mail));
        let target =
            Target { learners: [NEWCOMER].into_iter().collect(), ..Target::of_voters([identity.member]) };
        is_asked = is_asked || both[0].replica.change_membership(now, target).is_ok();
        if both[1].replica.state_index() > both[0].base {
            break;
        }
    }
    let [founder, newcomer] = both;
    Ok(Seen {
        state: founder.began_with.map(|(state, _)| state),
        sessions: founder.began_with.map_or(0, |(_, sessions)| sessions),
        first: (founder.replica.applied() > founder.base).then(|| founder.base.next()),
        has_grown: newcomer.replica.state_index() > founder.base,
    })
}

/// Whether a process starts on a machine.
pub(super) fn starts(program: &dyn Program, spare: Spare, config: &ReplicaConfig) -> bool {
    Process::start(program, spare, config).is_ok()
}

impl<'s> Process<'s> {
    fn start(
        program: &(dyn Program + 's),
        spare: Spare,
        config: &ReplicaConfig,
    ) -> Result<Process<'s>, String> {
        let Spare { mut disk, store, timer } = spare;
        let recovery =
            Recovery::start(journal_config(), &disk, OnDamage::Refuse).map_err(|error| error.to_string())?;
        perform_all(&mut disk, recovery.ops());
        let (journal, restored) = recovery.finish();
        let (base, home) =
            (restored.last().index, store.map_or(Home::Replica, |kept| Home::Model(Model::new(kept, None))));
        let replica = program.start(config.clone(), (journal, restored), Instant(0), 1, home, timer);
        Ok(Process { replica: replica.map_err(|error| error.to_string())?, disk, base, began_with: None })
    }

    /// Does all that the replica asks for.
    fn run(&mut self, now: Instant, mail: &mut Vec<Envelope>) {
        let Process { replica, disk, base, began_with } = self;
        replica.tick(now);
        loop {
            if began_with.is_none() && replica.state_index() >= *base {
                let state = Likeness { digest: replica.true_digest(), time: replica.state_time() };
                *began_with = Some((state, replica.sessions().count()));
            }
            match replica.poll_action() {
                Some(Action::Send(envelope)) => mail.push(envelope),
                Some(Action::Disk(batch)) => {
                    perform_all(disk, &batch.ops);
                    replica.handle_batch_done(now);
                }
                Some(Action::Receive(job)) => {
                    perform_all(disk, &job.ops);
                    replica.handle_receive_done(now);
                }
                Some(Action::TakeSnapshot(job)) => {
                    let Ok((ops, written)) = job.write(u64::MAX) else { return };
                    perform_all(disk, &ops);
                    replica.handle_snapshot_written(now, &written);
                }
                Some(Action::RestoreSnapshot(job)) => _ = replica.restore(now, &job, disk),
                Some(Action::Load(job)) => {
                    replica.handle_loaded(
                        now,
                        job.run(&mut |file, offset, bytes| Directory::read(disk, file, offset, bytes)),
                    );
                }
                Some(Action::Reply(..) | Action::ChangeEnded(..) | Action::RoleChanged(_)) => {}
                None if replica.begin_work().is_some() => {
                    replica.run_work(disk, u64::MAX);
                    replica.end_work(now);
                }
                None => return,
            }
        }
    }
}

fn perform_all(disk: &mut VirtualDisk, ops: &[DiskOp]) {
    ops.iter().try_for_each(|op| perform(disk, op)).expect("a healthy disk takes it");
}
