//! A log that begins with a state that the caller has.

use alloc::string::{String, ToString};

use super::StateMachine;
use super::bootstrap::{begin_log, check_index, write_first};
use super::sessions::Sessions;
use super::types::{Program, Shapes, TypeRecord};
use crate::journal::{DiskOp, Founding, Journal, SnapshotWriteError};
use crate::snapshot::Sink;
use crate::types::{Index, LogId};
use crate::write::Restored;

/// Makes `state` the initial state of a new member, as if all entries through `last` had been applied to it.
///
/// The member starts without client sessions. `kept` is the index of the last entry that `state` really contains. For
/// the state of a lost cluster, take the index of `last` from [`index_after_loss`](super::index_after_loss), and the new
/// cluster records that the indexes in between are lost. For any other state, pass `last.index` as `kept`.
///
/// If the state has a store, the store must be
/// [open](super::store::DiskMachine::open). It is only read, and the member must start with a new store.
///
/// The member must be the only member of a new cluster, and must not have run yet. Create its directory with
/// [`initialise`](crate::journal::initialise), perform the operations of a recovery, and take `journal` and `restored`
/// from [`Recovery::finish`](crate::journal::Recovery::finish). `perform` performs one operation on this directory.
/// After an error or a crash, wipe the directory. A directory that was marked as for [`restore`](super::restore) can be
/// reused without wiping.
///
/// # Errors
/// `perform` failed, the state machine wrote different bytes in its second pass than in its first, or the index is near
/// or above 2^62.
///
/// # Panics
/// If the log is not empty and the directory is not marked for a restore.
pub fn begin_with<S: StateMachine, E>(
    (journal, restored): (Journal, &Restored),
    (state, kept): (&S, Index),
    last: LogId,
    perform: &mut dyn FnMut(DiskOp) -> Result<(), E>,
) -> Result<(), SnapshotWriteError<E>> {
    assert!(
        restored.last() == LogId::default() || journal.is_for_restore(),
        "the log of a new member is empty"
    );
    // No other member would get a snapshot that ends before the first entry.
    let (ahead, founding) = (last.index.max(Index(1)), Founding::first(restored, last.term));
    let program = Program::with_trial(Some(state), Shapes::of::<S>());
    program.check().map_err(SnapshotWriteError::Content)?;
    let mut sessions = Sessions::default();
    *sessions.types_mut() = TypeRecord::of(&program);
    if kept < last.index {
        sessions.lost_mut().add(kept, last.index);
    }
    let (image, mut failure) = (state.freeze(), None);
    let mut perform = |op| {
        perform(op).map_err(|error| {
            failure = Some(error);
            String::new()
        })
    };
    check_index(ahead, Index(1))
        .and_then(|()| {
            let mut journal = journal;
            let state = &|out: &mut dyn Sink| {
                program.read_back.write(&program.types.state, &|out| S::try_write(&image, out), out)
            };
            let written = write_first(&mut journal, &founding, ahead, Some((sessions, state)), &mut perform)?;
            begin_log((journal, restored), &founding, &written, &mut perform)
        })
        .map_err(|error| {
            failure.map_or(SnapshotWriteError::Content(error.to_string()), SnapshotWriteError::Disk)
        })
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::journal::{self, Files, JournalConfig, OnDamage, Recovery};
    use crate::replica::snapshots::read_sessions;
    use crate::replica::{ForcedBootstrap, ReplicaConfig, replay_directory};
    use crate::snapshot::{Sink, Source, SourceError, read_value, write_value};
    use crate::types::{ClusterId, Epoch, Incarnation, Member, NodeId, Term};
    use crate::{Configuration, Identity};

    /// A number to which commands add.
    #[derive(Clone, Debug)]
    struct Sum(u64);

    impl StateMachine for Sum {
        type Command = u64;
        type Response = u64;
        type Query = ();
        type Answer = u64;
        type Image = u64;

        fn apply(&mut self, _: Index, command: u64) -> u64 {
            self.0 += command;
            self.0
        }

        fn query(&self, (): ()) -> u64 {
            self.0
        }

        fn freeze(&self) -> u64 {
            self.0
        }

        fn write(image: &u64, out: &mut dyn Sink) {
            write_value(image, out);
        }

        fn restore(input: &mut dyn Source) -> Result<Sum, SourceError> {
            read_value(input).map(Sum)
        }
    }

    #[test]
    fn the_log_goes_on_after_the_entries_that_the_state_stands_for() {
        let member = Member { id: NodeId(1), incarnation: Incarnation(7) };
        let identity = Identity { cluster: ClusterId(1), epoch: Epoch(0), member };
        let mut files = Files::new();
        journal::perform(&mut files, &journal::initialise(identity, &Configuration::of_voters([member])));
        let recover = |files: &mut Files| {
            let recovery =
                Recovery::start(JournalConfig::default(), files, OnDamage::Refuse).expect("it is whole");
            journal::perform(files, recovery.ops());
            recovery.finish()
        };
        let (journal, restored) = recover(&mut files);
        let last = LogId { term: Term(3), index: Index(40) };
        let mut perform = |op| {
            journal::perform(&mut files, &[op]);
            Ok::<(), !>(())
        };
        begin_with((journal, &restored), (&Sum(42), last.index), last, &mut perform)
            .expect("the disk is well");

        let (journal, restored) = recover(&mut files);
        assert_eq!((restored.last(), restored.hard_state().term), (last, Term(3)));
        assert_eq!(restored.configuration().voters.iter().collect::<alloc::vec::Vec<_>>(), [member]);
        let plan = journal.plan_restore().expect("there is a snapshot");
        let mut read = |file: &str, offset: u64, count: u64| {
            let from = offset as usize;
            Ok(files[file][from..from + count as usize].to_vec())
        };
        let mut source = plan.open(&mut read);
        assert_eq!(read_sessions(&mut source, 100).map(|sessions| sessions.count()), Ok(0));
        assert_eq!(Sum::restore(&mut source).map(|sum| sum.0), Ok(42));

        let config = ReplicaConfig::default();
        let mut continue_after = |index| {
            let plan = ForcedBootstrap::plan((&JournalConfig::default(), &files), (Sum(0), &config), 7)?;
            plan.perform((Index(index), core::time::Duration::ZERO), &mut files, &mut |files, op| {
                journal::perform(files, &[op]);
                Ok(())
            })
        };
        assert!([39, 1 << 62, u64::MAX].into_iter().all(|index| continue_after(index).is_err()));
        continue_after(1 << 40).expect("the only voter can do that too");
        let replayed = replay_directory(&files, Sum(0), &config).expect("it is whole");
        assert_eq!((replayed.state.0, replayed.snapshot.map(|last| last.index)), (42, Some(Index(1 << 40))));
    }

    /// The content of a snapshot may come from a peer.
    #[test]
    fn a_session_table_that_is_longer_than_its_snapshot_is_not_allocated() {
        struct Ones;
        impl Source for Ones {
            fn read(&mut self, buffer: &mut [u8]) -> Result<usize, SourceError> {
                buffer.fill(1);
                Ok(buffer.len())
            }
        }
        let error = read_sessions(&mut Ones, 100).err().map(|error| error.what);
        assert_eq!(error.as_deref(), Some("a session table of 282578800148737 bytes"));
    }
}
