//! A virtual disk at whose operations a process may end.

use raft_core::journal::{Directory, DiskOp, ReadFailed};
use raft_sim_world::disk::{SECTOR, VirtualDisk};
use raft_sim_world::disk_ops::{describe, perform};

use crate::env::Env;

/// A sector with this content can't be read. As on a real disk, a write makes it readable again.
pub(crate) const UNREADABLE: [u8; SECTOR] = [0xEB; SECTOR];

#[derive(Default)]
pub(crate) struct Disk {
    pub(crate) files: VirtualDisk,
    /// How many directories the machine had before.
    pub(crate) number: u64,
    /// The files are copies, and no recovery has ended since.
    pub(crate) is_copy: bool,
    pub(crate) fuse: Option<Fuse>,
    /// The next job that reads gets an error.
    pub(crate) refuses_read: bool,
    /// A fault has taken a file, or its end, under this process.
    pub(crate) has_lost_file: bool,
    /// An operation of this process has failed, and so do all later ones.
    pub(super) has_failed: bool,
    has_removed_segment: bool,
    /// The last work of this process that has found the disk full.
    pub(crate) lacked_space: Option<Work>,
}

/// A mishap that strikes after so many operations of one kind of work.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fuse {
    pub(crate) work: Work,
    pub(crate) after: u64,
    pub(crate) mishap: Mishap,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Work {
    Batch,
    /// The write to the log that follows the removal of a segment.
    Collection,
    Job,
    Recovery,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mishap {
    Kill,
    PowerLoss,
    Error,
}

impl Directory for Disk {
    fn names(&self) -> Result<Vec<String>, ReadFailed> {
        Directory::names(&self.files)
    }

    fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        let read = Directory::read(&self.files, file, offset, bytes)?;
        let (first, end) = (offset as usize / SECTOR, (offset as usize + read.len()).div_ceil(SECTOR));
        let mut sectors = self.files.read(file).unwrap_or_default().chunks(SECTOR).take(end).skip(first);
        if !read.is_empty() && sectors.any(|sector| sector == UNREADABLE) {
            return Err(ReadFailed::Failed("I/O error".into()));
        }
        Ok(read)
    }

    fn is_copy(&self) -> bool {
        self.is_copy
    }
}

impl Disk {
    pub(super) fn perform(
        &mut self,
        env: &mut Env,
        node: usize,
        work: Work,
        op: &DiskOp,
    ) -> Result<(), Mishap> {
        if self.has_failed {
            return Err(Mishap::Error);
        }
        if env.faults().lacks_space(node, &self.files, op) {
            env.count("fault: an operation finds the disk full");
            self.lacked_space = Some(work);
            return Err(Mishap::Error);
        }
        // The first write of a segment may overwrite an earlier one.
        let follows_removal = matches!(op, DiskOp::Write { file, offset, .. } if file.starts_with("log-") && (self.has_removed_segment || *offset == 0));
        self.has_removed_segment = matches!(op, DiskOp::Remove { file } if file.starts_with("log-"));
        let strikes = |fuse: &mut Fuse| {
            (fuse.work == work && fuse.after == 0) || (fuse.work == Work::Collection && follows_removal)
        };
        if let Some(fuse) = self.fuse.take_if(strikes) {
            self.interrupt(env, node, fuse, op);
            return Err(fuse.mishap);
        }
        self.fuse.iter_mut().for_each(|fuse| fuse.after -= u64::from(fuse.work == work));
        if let DiskOp::Write { bytes, .. } = op {
            env.hash(bytes);
        }
        self.has_failed = perform(&mut self.files, op).is_err() && !matches!(op, DiskOp::Remove { .. });
        if self.has_failed && !self.has_lost_file {
            env.breach("disk-operation", None, node, &format!("can't {}", describe(op)));
        }
        if self.has_failed { Err(Mishap::Error) } else { Ok(()) }
    }

    /// The operation has a part of its effect.
    fn interrupt(&mut self, env: &mut Env, node: usize, fuse: Fuse, op: &DiskOp) {
        self.has_failed = true;
        let fault = match fuse.work {
            Work::Batch => "fault: a batch is interrupted",
            Work::Collection => "fault: a batch is interrupted after a removal",
            Work::Job => "fault: a job is interrupted",
            Work::Recovery => "fault: a recovery is interrupted",
        };
        env.note(None, node, fault);
        if let DiskOp::Write { file, offset, bytes } = op {
            let sectors = env.world.dice.below((bytes.len() / SECTOR) as u64 + 1);
            _ = self.files.write_prefix(file, *offset, bytes, sectors);
        } else if let (DiskOp::Sync { file }, Mishap::Error) = (op, fuse.mishap) {
            env.note(None, node, "fault: a sync fails");
            _ = self.files.fail_sync(file, &mut || env.world.dice.one_in(2));
        } else if env.world.dice.one_in(3) {
            _ = perform(&mut self.files, op);
        }
    }
}
