//! How a process starts, writes its batches, and ends.

use std::collections::BTreeMap;

use raft_core::journal::DiskOp;
use raft_core::{Incarnation, Member};
use raft_groups::{Groups, OpenError, Recovery, Services, free_reserve};
use raft_sim_world::counts;
use raft_sim_world::disk::{SECTOR, VirtualDisk};
use raft_sim_world::disk_ops::is_sync;
use raft_sim_world::trace::What;

use super::{Clock, Cluster, Input, Mishap, Process, Purpose, Work};
use crate::judge::id_of;
use crate::plan::{TIMEOUT, options_of};
use crate::service::Ended;

impl Cluster<'_> {
    pub(super) fn start(&mut self, node: usize) {
        let machine = &mut self.machines[node];
        (machine.disk.has_failed, machine.disk.has_lost_file) = (false, false);
        // The node's member of the root cluster may be replaced while its groups are kept.
        let is_replaced = self.env.world.dice.one_in(16);
        let incarnation = Incarnation(2 * machine.disk.number + u64::from(is_replaced));
        let owner = Member { id: id_of(node), incarnation };
        let mut options = options_of(&self.setup.options);
        options.segment_bytes = self.segment_bytes;
        // As while a rolling restart turns leases on or off.
        options.replica.raft.lease_drift_ppm.take_if(|_| self.env.world.dice.one_in(2));
        match Recovery::start(options, owner, &machine.disk) {
            Ok(recovery) => {
                let ops = machine.recovery.insert(recovery).ops().to_vec();
                self.begin_on_disk(node, ops);
            }
            Err(OpenError::TableLost { .. }) if self.judge.disks[node].hit_tables == [true; 2] => {
                self.env.note(None, node, "fault: both tables are lost, and the disk is replaced");
                self.replace_disk(node);
                self.start_within(node, TIMEOUT);
            }
            Err(error) => {
                self.env.breach("recovery-refused", None, node, &format!("does not start: {error}"))
            }
        }
    }

    /// A node that is down gets an empty disk.
    pub(crate) fn replace_disk(&mut self, node: usize) {
        let disk = &mut self.machines[node].disk;
        (disk.files, disk.number) = (VirtualDisk::default(), disk.number + 1);
        self.judge.replaced(&mut self.env, node, None, false);
    }

    /// The next process of a node starts within so many microseconds.
    pub(super) fn start_within(&mut self, node: usize, span: u64) {
        let world = &mut self.env.world;
        world.inputs.add_after(node, Input::Start, span / 4 + world.dice.below(span - span / 4));
    }

    pub(super) fn begin_on_disk(&mut self, node: usize, ops: Vec<DiskOp>) {
        let machine = &mut self.machines[node];
        assert!(machine.ops.is_empty(), "one batch is under way at a time");
        machine.has_table =
            ops.iter().any(|op| matches!(op, DiskOp::Write { file, .. } if file.starts_with("table-")));
        if let Some(file) = recycled_file(&ops).filter(|_| machine.recovery.is_none()) {
            self.judge.recycles(&mut self.env, node, file);
        }
        machine.ops = ops.into();
        self.env.world.add(node, Input::Disk);
    }

    pub(super) fn work_on_disk(&mut self, node: usize) {
        let machine = &mut self.machines[node];
        let work = if machine.recovery.is_some() { Work::Recovery } else { Work::Batch };
        while let Some(mut op) = machine.ops.pop_front() {
            if work == Work::Batch
                && self.env.faults().lacks_space(node, &machine.disk.files, &op)
                && let Some(removal) = free_reserve(&machine.disk.files)
            {
                self.env.count("seen: a batch frees more of the reserve");
                machine.ops.push_front(std::mem::replace(&mut op, removal));
            }
            match machine.perform(&mut self.env, node, work, &op) {
                Ok(()) if (is_sync(&op) || frees_reserve(&op)) && !machine.ops.is_empty() => {
                    return self.env.world.add(node, Input::Disk);
                }
                Ok(()) => {}
                Err(Mishap::Error) if work == Work::Batch => {
                    return self.call(node, Groups::handle_disk_failed).unwrap_or(());
                }
                Err(mishap) => return self.crash(node, mishap),
            }
        }
        let Some(recovery) = machine.recovery.take() else {
            self.judge.batch_done(&mut self.env, node, &machine.disk.files, machine.has_table);
            self.call(node, Groups::handle_batch_done);
            return (0..self.judge.groups.len()).for_each(|group| self.record_changes(node, group));
        };
        machine.disk.is_copy = false;
        self.env.count("seen: a node has recovered");
        let what = || What::Note { about: "has recovered its shared log", detail: String::new() };
        self.env.record(None, node, what);
        self.judge.recovered(&mut self.env, node, &machine.disk.files);
        let (due, clock) =
            (self.env.now(), Clock { offset: self.env.world.dice.octaves(40), node, drift: self.drift });
        let groups = recovery.finish(clock.at(due), self.env.world.dice.roll());
        machine.process =
            Some(Process { groups, clock, due, services: Services::default(), calls: BTreeMap::new() });
        machine.starts += 1;
        let nodes: Vec<_> = (0..self.nodes()).map(id_of).collect();
        self.call(node, |groups, now| groups.set_peers(now, &nodes));
    }

    /// Ends the process, if there is one. The next one starts soon.
    pub(crate) fn crash(&mut self, node: usize, mishap: Mishap) {
        self.check_full_disk(node, mishap);
        match mishap {
            Mishap::Kill => self.env.count(counts::KILLS),
            Mishap::PowerLoss => self.env.count(counts::POWER_LOSSES),
            Mishap::Error => self.env.note(None, node, "fault: a process ends with a failed disk"),
        }
        let machine = &mut self.machines[node];
        for open in machine.process.take().into_iter().flat_map(|process| process.calls.into_values()) {
            if let Purpose::Request(number) = open.purpose {
                self.replies.push((number, Ended::Unknown));
            }
        }
        (machine.recovery, machine.ops) = Default::default();
        self.env.world.inputs.take(&mut |at, input| at == node && !matches!(input, Input::Datagram(..)));
        self.judge.groups.iter_mut().for_each(|group| group.ended(node));
        for seat in self.judge.seats_at(node) {
            self.replies
                .extend(std::mem::take(&mut seat.tickets).into_values().map(|id| (id, Ended::Unknown)));
        }
        if mishap == Mishap::PowerLoss {
            self.lose_power(node);
        } else {
            self.env.record(None, node, || What::Killed);
        }
        let within = self.env.world.dice.pick(&[TIMEOUT / 30, TIMEOUT, 3 * TIMEOUT]);
        self.start_within(node, within);
    }

    /// Once the other faults are over, a node must survive a full disk: it may refuse work, but it must start and keep running.
    fn check_full_disk(&mut self, node: usize, mishap: Mishap) {
        let what = match self.machines[node].disk.lacked_space.take() {
            Some(_) if !self.is_resting || mishap != Mishap::Error => return,
            Some(Work::Recovery) => "has no space for its recovery, and so can't start",
            Some(Work::Job) => "has no space for a snapshot, and stops with all its groups",
            Some(Work::Batch | Work::Collection) => {
                "has no space for a batch of its log, and stops with all its groups"
            }
            None => return,
        };
        self.env.breach("full-disk", None, node, what);
    }

    fn lose_power(&mut self, node: usize) {
        let (files, env) = (&mut self.machines[node].disk.files, &mut self.env);
        let dirty = files.names().filter(|file| files.unsynced_bytes(file) > 0).last();
        let dirty = dirty.map(|file| (file.to_owned(), files.read(file).unwrap_or_default().to_vec()));
        let torn = dirty.filter(|(file, _)| {
            env.world.dice.one_in(3) && files.tear(file, env.world.dice.place(SECTOR / 4))
        });
        let odds = env.world.dice.pick(&[1, 2, 8]);
        let loss = files.power_loss(&mut || !env.world.dice.one_in(odds));
        env.record(None, node, || What::PowerLost { sectors: loss.sectors, names: loss.names });
        if loss.sectors + loss.names > 0 {
            env.count("fault: unsynced sectors or names are lost");
        }
        if let Some((file, written)) = torn {
            env.note(None, node, "fault: a sector is torn");
            self.judge.damaged(env, node, &file, &written, files.read(&file), false);
        }
        // The rule `full-disk` must not demand a start from a disk that holds more than its capacity.
        if self.is_resting {
            env.world.inputs.faults.fit_capacity(node, files);
        }
    }
}

/// The file of the log that a batch writes from its beginning, and does not create.
fn recycled_file(ops: &[DiskOp]) -> Option<&str> {
    let is_created =
        |name: &str| ops.iter().any(|op| matches!(op, DiskOp::Create { file, .. } if file == name));
    let mut begun = ops
        .iter()
        .filter_map(|op| if let DiskOp::Write { file, offset: 0, .. } = op { Some(&**file) } else { None });
    begun.find(|file| file.starts_with("log-") && !is_created(file))
}

/// Jobs on other threads may run after such an operation, and take the space that the batch needs.
fn frees_reserve(op: &DiskOp) -> bool {
    matches!(op, DiskOp::Remove { file } if file.starts_with("reserve-"))
}
