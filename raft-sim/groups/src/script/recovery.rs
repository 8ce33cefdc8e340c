//! The last stage of some runs: a group loses its majority, and comes back by a forced bootstrap or from a backup, amid crashes.
//!
//! Both ways rewrite the history, so the usual rules no longer judge that group. The rule `recovery` takes their place: each replica ends
//! with the state from before the loss, and with indexes that were never used. All rules still hold for the other groups of those nodes.

use std::sync::mpsc::channel;
use std::time::Duration;

use raft_core::Index;
use raft_core::replica::Applier;
use raft_core::snapshot::{Source, SourceError};
use raft_groups::Groups;
use raft_sim_world::machine::Written;
use raft_sim_world::world::{End, Host, Verdict};

use super::{REST_TIMEOUTS, Run};
use crate::cluster::{Fuse, Mishap, Work};
use crate::hosted::Hosted;
use crate::operator::created;
use crate::plan::TIMEOUT;
use crate::service::Wish;
use crate::{faults, progress};

/// A plausible time since 1970. The new log goes on after that many microseconds.
pub(super) const TIME_OF_DAY: Duration = Duration::from_secs(1_800_000_000);

/// A backup in memory, which is read from the front.
#[derive(Clone)]
struct Pipe(Vec<u8>);

impl Source for Pipe {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize, SourceError> {
        let count = buffer.len().min(self.0.len());
        buffer[..count].copy_from_slice(self.0.drain(..count).as_slice());
        Ok(count)
    }
}

impl Run<'_> {
    pub(super) fn recover_group(&mut self) -> Verdict {
        self.stage("a group loses all replicas but one");
        let nodes = self.cluster.nodes();
        let is_shared = |group: &usize| self.cluster.judge.groups[*group].members().len() > 1;
        let groups = Vec::from_iter(progress::viable(&self.cluster).into_iter().filter(is_shared));
        let Some(&old) = groups.get(self.cluster.env.world.dice.place(groups.len())) else { return Ok(()) };
        let holders = Vec::from_iter((0..nodes).filter(|node| self.cluster.replica(*node, old).is_some()));
        let survivor = self.cluster.env.world.dice.pick(&holders);
        let synced = self.write_beyond_store(survivor, old)?;
        let (digest, backup) = self.look_at_state(survivor, old)?;
        (self.operator.is_away, self.cluster.judge.groups[old].is_void) = (true, true);
        for node in (0..nodes).filter(|node| *node != survivor) {
            self.cluster.command(node, old, &Groups::force_remove);
        }
        let backup = self.cluster.env.world.dice.one_in(2).then_some(backup);
        if let Some(synced) = synced.filter(|_| backup.is_none()) {
            self.until("does not end its batch", survivor, &mut |run| {
                run.cluster.machines[survivor].is_between_batches()
            })?;
            self.cluster.crash(survivor, Mishap::Kill);
            faults::damage_entry(&mut self.cluster, survivor, old, synced);
        }
        let group = self.bring_back(survivor, old, backup)?;
        let id = self.cluster.judge.groups[group].id;
        self.stage("the other nodes enter it");
        for node in (0..nodes).filter(|node| *node != survivor) {
            if self.cluster.call(node, |groups, now| groups.join(now, id, group as u64)) == Some(Ok(())) {
                created(&mut self.cluster, node, id);
                self.cluster.call(node, |groups, now| _ = groups.enter(now, id, None));
            }
        }
        let has_all = |run: &Self, node| {
            let raft = run.cluster.raft(node, group);
            raft.is_some_and(|raft| raft.configuration().voters.len() == nodes && raft.is_quiet())
        };
        self.until("does not get its voters back", survivor, &mut |run| {
            (0..nodes).all(|node| has_all(run, node))
        })?;
        for node in 0..nodes {
            if self.look_at_state(node, group)?.0 != digest {
                self.cluster.env.breach("recovery", group, node, "has a different state after the recovery");
            }
        }
        self.cluster.env.count("judged: a group is recovered");
        self.pass(TIMEOUT)
    }

    /// If a replica has a store, syncs it, and then commits a command that a crash takes from it. Returns the last entry that is synced.
    /// The log can lose that one, and a forced bootstrap must still keep the later ones.
    fn write_beyond_store(&mut self, node: usize, group: usize) -> Result<Option<Index>, End> {
        let synced = self.inspect(node, group, |applier| {
            (applier.has_store() && applier.sync().is_ok()).then(|| applier.applied())
        })?;
        if synced.is_some() {
            self.load.ask(&mut self.cluster, group, node, Wish::Write, 0);
            self.pass(3 * TIMEOUT)?;
            self.drain(None)?;
        }
        Ok(synced)
    }

    /// Repeats a restore or a forced bootstrap until it has succeeded. Returns the group that has the data then.
    fn bring_back(&mut self, node: usize, old: usize, backup: Option<Pipe>) -> Result<usize, End> {
        let (mut group, mut crashes) = (old, self.cluster.env.world.dice.below(4));
        self.until("does not come back", node, &mut |run| {
            let cluster = &mut run.cluster;
            let has_leapt = |index: Index| u128::from(index.0) >= TIME_OF_DAY.as_micros();
            if cluster.replica(node, group).is_some_and(|it| has_leapt(it.applied()) && it.raft().is_leader())
            {
                return true;
            }
            let tag = cluster.judge.groups.len();
            let is_begun = match &backup {
                None => cluster.command(node, group, &|groups, now, id| {
                    groups.force_bootstrap(now, id, TIME_OF_DAY, Duration::ZERO)
                }),
                Some(_) if group != old && cluster.judge.groups[group].seats[node].is_some() => false,
                Some(backup) => {
                    let backup = Box::new(backup.clone());
                    let restored = cluster
                        .call(node, |groups, now| groups.restore(now, tag as u64, backup, TIME_OF_DAY));
                    let Some(Ok(id)) = restored else { return false };
                    created(cluster, node, id);
                    (group, cluster.judge.groups[tag].is_void) = (tag, true);
                    true
                }
            };
            if is_begun && crashes > 0 {
                let dice = &mut cluster.env.world.dice;
                let (work, mishap) =
                    (dice.pick(&[Work::Job, Work::Batch]), dice.pick(&[Mishap::Kill, Mishap::PowerLoss]));
                cluster.machines[node].disk.fuse = Some(Fuse { work, after: dice.below(8), mishap });
                crashes -= 1;
            }
            false
        })?;
        self.cluster.machines[node].disk.fuse = None;
        Ok(group)
    }

    /// The digest and a backup of a replica's state.
    fn look_at_state(&mut self, node: usize, group: usize) -> Result<(Option<u64>, Pipe), End> {
        self.inspect(node, group, |applier| {
            let mut backup = Written(Vec::new());
            let written = applier.backup().and_then(|it| it.write(TIME_OF_DAY, &mut backup));
            written.expect("no store fails at rest");
            (applier.state().state.borrow().digest(), Pipe(backup.0))
        })
    }

    fn inspect<T: Send + 'static>(
        &mut self,
        node: usize,
        group: usize,
        look: fn(&mut Applier<Hosted>) -> T,
    ) -> Result<T, End> {
        let (id, (sender, receiver)) = (self.cluster.judge.groups[group].id, channel());
        let mut found = None;
        self.until("does not show its state", node, &mut |run| {
            found = receiver.try_iter().last();
            let sender = sender.clone();
            let look = move |applier: &mut Applier<Hosted>| _ = sender.send(look(applier));
            if found.is_none() {
                run.cluster.call(node, |groups, now| _ = groups.inspect(now, id, look));
            }
            found.is_some()
        })?;
        Ok(found.expect("the wait has ended with it"))
    }

    /// Calls `step` every three election timeouts until it returns true.
    pub(super) fn until(
        &mut self,
        otherwise: &str,
        node: usize,
        step: &mut dyn FnMut(&mut Self) -> bool,
    ) -> Verdict {
        for _ in 0..REST_TIMEOUTS / 3 {
            if step(self) {
                return Ok(());
            }
            self.pass(3 * TIMEOUT)?;
        }
        self.cluster.env.breach("recovery", None, node, &format!("has a group that {otherwise}"));
        self.cluster.env.verdict()
    }
}
