//! Starts a process from its disk, and ends it.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use raft_core::journal::{Journal, OnDamage, Recovery};
use raft_core::replica::erased::{AnyApplier, AnyMachine, Erased};
use raft_core::replica::recording::Recorder;
use raft_core::replica::store::{Misfit, OnDisk};
use raft_core::replica::{DetachError, Plain, Scrubber};
use raft_core::{FeatureLevel, Instant, Member, Restored, Span, Status};
use raft_node::{Contact, Node, Record};

use super::{Cluster, FreeSpace, Machine, Process, place_of};
use crate::counts;
use crate::disk::Loss;
use crate::disk_ops::{Unreadable, interrupt};
use crate::steps::Variety;
use crate::store::Fuse;
use crate::trace::What;
use crate::walk::audits::Audit;
use crate::walk::deployment::reachable;
use crate::walk::inputs::Input;
use crate::walk::ledger::Store;
use crate::walk::recordings;
use crate::walk::rules::{End, Verdict, broken};
use crate::walk::settings::{ProcessSettings, draw_level};
use crate::world::{Notice, machines_of};

/// While there are faults, one start in this many crashes during its recovery.
const RECOVERY_CRASH_ODDS: u64 = 8;

/// With mixed settings, scrubbing pauses this long between two rounds. The default pause is longer than almost all runs.
const SHORT_SCRUB_PAUSE: Span = Span::from_millis(5_000);

/// The key and the address of a member.
pub(in crate::walk) fn contact(member: Member) -> Contact {
    let address = SocketAddr::from(([10, 0, 0, place_of(member) as u8 + 1], 1));
    Contact { key: member.to_string(), address, note: String::new() }
}

impl Cluster<'_> {
    pub(super) fn start(&mut self, node: usize) -> Verdict {
        self.world.notify(|| Notice::Started(node));
        let mut settings = match self.settings.deployment {
            Some(deployment) => self.deployed_settings(deployment, node),
            None => self.settings.for_start(node, &mut self.world.dice),
        };
        // Each start may be an upgrade or a downgrade.
        if self.rules.level < FeatureLevel::LATEST && self.world.dice.one_in(2) {
            settings.replica.raft.feature_level = draw_level(&mut self.world.dice).max(self.rules.level);
        }
        let Some((journal, restored)) = self.recover(node, &settings)? else { return Ok(()) };
        let shares_seed = self.settings.deployment.is_some_and(|it| it.has_shared_seed);
        let (now, seed) =
            (self.reading(node), if shares_seed { self.settings.seed } else { self.world.dice.roll() });
        let Machine { store, store_disk, .. } = &self.nodes[node];
        let detached = store_disk.lend(|| {
            let machine = match (&self.application, store.clone()) {
                (Some(application), _) => application.state_machine(node),
                (None, Some(store)) => AnyMachine::new(OnDisk(store)),
                (None, None) => AnyMachine::new(Plain(self.settings.ledger.clone())),
            };
            machine.detach(settings.replica.clone(), journal, restored, now, seed)
        });
        if store_disk.struck().is_some() && detached.as_ref().ok().is_none_or(|(it, _)| it.misfit().is_some())
        {
            self.world.log.fault(node, "failing store");
            return self.crash(node);
        }
        let (mut replica, mut applier) = match detached {
            Ok((replica, applier)) => (Recorder::new(replica), applier),
            Err(error) => {
                let misfit = if let DetachError::Misfit(misfit) = &error { Some(misfit) } else { None };
                return self.check_store(node, misfit).and_then(|()| self.rules.refused(node, &error));
            }
        };
        let (boot, Status { term, last, .. }) = (replica.raft().boot().0, replica.raft().status());
        self.world.log.record(Some(node), &|| What::Recovered { boot, term: term.0, last: last.index.0 });
        self.world.log.note(node, &|| settings.words());
        self.check_store(node, replica.misfit())?;
        let stored = store.as_ref().map(|it| it.stored.index()).unwrap_or_default();
        self.rules.started(node, &replica, stored, &settings.replica, self.elapsed(node))?;
        if let Some(application) = &mut self.application {
            application.worked(node, applier.state_mut()).map_err(|failure| End::at(node, failure))?;
        }
        let feigns_links = self.settings.has_links && !self.settings.has_wires;
        let is_recorded = self.settings.recorded == Some(node) && self.world.dice.one_in(2);
        let recordings = is_recorded.then(|| recordings::begin(&mut replica, &applier)).flatten();
        for peer in self.nodes.iter().filter(|peer| feigns_links && place_of(peer.member) != node) {
            replica.handle_link(now, peer.member, Some(1 << 20));
        }
        let process = Process { recordings, ..self.new_process(node, settings, replica, applier) };
        self.world.notify(|| Notice::Restored(node, process.applier.applied()));
        self.nodes[node].process = Some(Box::new(process));
        self.notify_members(node);
        self.poll_soon(node)
    }

    /// A user's store must fit the log of its node, unless a fault has deleted that store.
    #[allow(clippy::wildcard_enum_match_arm, reason = "the rules of the walk report the other cases")]
    fn check_store(&self, node: usize, misfit: Option<&Misfit>) -> Verdict {
        match misfit.filter(|_| self.application.is_some() && !self.rules.has_lost_data(node)) {
            Some(Misfit::Behind { state, checkpoint, .. }) => {
                let what = format!(
                    "has a store that opens at {state}, and its log was cut as if it were durable through {checkpoint}"
                );
                broken("store-durable", node, &what)
            }
            Some(misfit @ (Misfit::Unreadable(_) | Misfit::Ahead { .. })) => {
                broken("store-atomic", node, &format!("cannot use its store: {misfit}"))
            }
            _ => Ok(()),
        }
    }

    /// Reads and repairs the data directory. None if the process has crashed meanwhile.
    fn recover(
        &mut self,
        node: usize,
        settings: &ProcessSettings,
    ) -> Result<Option<(Journal, Restored)>, End> {
        let Machine { disk, space, has_copied_files, .. } = &self.nodes[node];
        let measured = self.world.inputs.faults.free_bytes(node, disk);
        let free = if *space == FreeSpace::Full { 0 } else { measured.unwrap_or(u64::MAX) };
        let directory = Unreadable::after(disk, u64::MAX).with_room(free).copied(*has_copied_files);
        let recovery = match Recovery::start(settings.journal.clone(), &directory, OnDamage::Abstain) {
            Ok(recovery) => recovery,
            Err(error) => return self.rules.refused(node, &DetachError::Restore(error)).map(|()| None),
        };
        let report = recovery.report().clone();
        self.world.log.record(Some(node), &|| What::Started {
            torn: report.torn,
            damaged: report.damaged_at.as_ref().map(|(file, offset)| format!("{file} at byte {offset}")),
        });
        if !self.world.inputs.is_calm() && self.world.dice.one_in(RECOVERY_CRASH_ODDS) {
            let performed = self.world.dice.place(recovery.ops().len());
            self.perform_ops(node, &recovery.ops()[..performed])?;
            return self.crash(node).map(|()| None);
        }
        if let Some(failing) = recovery.ops().iter().position(|op| self.is_refused(node, op)) {
            self.perform_ops(node, &recovery.ops()[..failing])?;
            return self.fail_operation(node, &recovery.ops()[failing]).map(|()| None);
        }
        self.try_other_starts(node, &recovery)?;
        self.perform_ops(node, recovery.ops())?;
        self.try_false_start(node, &recovery)?;
        let (journal, restored) = recovery.finish();
        self.oracles
            .ask(node, |oracles| oracles.recovered(node, &restored, &report, &self.nodes[node].disk))?;
        if std::mem::take(&mut self.nodes[node].has_copied_files) && !restored.hard_state().copied {
            return broken("set-back", node, "trusts its log, although its files are copies").map(|()| None);
        }
        self.rules.check_knowledge(node, &restored)?;
        self.audit_recovery(node, &restored)?;
        Ok(Some((journal, restored)))
    }

    /// The operator has given the node the keys and addresses of its acquaintances.
    fn new_process(
        &self,
        node: usize,
        settings: ProcessSettings,
        replica: Recorder<Erased>,
        applier: AnyApplier,
    ) -> Process {
        let record = |Machine { member, .. }: &Machine| {
            let Contact { key, address, .. } = contact(*member);
            Record { member: *member, key, address: Some(address) }
        };
        let Machine { member, acquaintances, .. } = self.nodes[node];
        let known = machines_of(acquaintances).filter_map(|at| self.nodes.get(at));
        let (wire, deployment) = (self.settings.wire(), self.settings.deployment);
        let config = raft_node::Config {
            raft: settings.replica.raft.clone(),
            payload_bytes_max: wire.datagram_bytes_max,
            wire,
            seal_bytes: deployment.map_or(0, |_| 1),
            segment_bytes: settings.journal.segment_bytes,
            limits: settings.limits,
            contact: contact(member),
            read_key: |key| Ok(key.to_owned()),
            founding: (known.map(record).collect(), self.settings.epoch),
            addresses: deployment.map(|_| (member.id, contact(member).address)).into_iter().collect(),
        };
        let is_reconfigured = |process: &Process| process.has_met_other_limits;
        let (started_from, now) = (replica.raft().snapshot_last().index, self.reading(node));
        let (mut started, peers) = Node::new(config, replica, now);
        if deployment.is_some_and(|it| it.settings == Variety::Mixed) {
            started.scrubber().set_pace(now, Scrubber::BYTES_PER_SECOND, SHORT_SCRUB_PAUSE);
        }
        Process {
            started_from,
            copied_through: None,
            widest: settings.replica.raft.clone(),
            has_met_other_limits: self
                .nodes
                .iter()
                .filter_map(|it| it.process.as_deref())
                .any(is_reconfigured),
            fails_write: false,
            fails_read: false,
            node: started,
            applier,
            config: settings.replica.raft.clone(),
            settings,
            awaits_tick: false,
            awaits_poll: false,
            next_tick: now,
            ticked_at: Instant(0),
            operations: [None; 4],
            calls: BTreeMap::new(),
            tickets: BTreeMap::new(),
            abandoned: Vec::new(),
            peers: deployment.map(|_| reachable(&peers)),
            has_met_full_disk: false,
            has_restored: false,
            has_put_off: false,
            snapshot_began: 0,
            retries_snapshot_at: 0,
            was_short_of_space: false,
            is_shutting_down: false,
            most_sessions: 0,
            audit: Audit::Nothing,
            recordings: None,
            wants_new_recording: false,
            was_damaged: false,
        }
    }

    /// The process ends somewhere in its jobs, and perhaps the power fails. The next one starts by itself.
    pub(in crate::walk) fn crash(&mut self, node: usize) -> Verdict {
        // Under the preset `lasting`, only a fault of the plan cuts the power.
        self.stop_process(node, self.settings.deployment.map(|_| false))
    }

    /// The same. Unless `loses_power` says whether the power fails, chance decides that.
    pub(super) fn stop_process(&mut self, node: usize, loses_power: Option<bool>) -> Verdict {
        let (mut performed, disk, d) = (Vec::new(), &mut self.nodes[node].disk, &mut self.world.dice);
        self.world.inputs.take(&mut |of, input| {
            if let (true, Input::Batch(ops) | Input::Receive(ops) | Input::Write(ops, _)) =
                (of == node, input)
            {
                performed.extend_from_slice(&ops[..d.place(ops.len())]);
            }
            if let (true, Input::Operation(writes)) = (of == node, input) {
                writes.ops.front().into_iter().for_each(|op| interrupt(disk, op, d));
            }
            of == node && !matches!(input, Input::Message(_) | Input::Datagram(..))
        });
        self.perform_ops(node, &performed)?;
        self.replay_recordings(node)?;
        if let Some(application) = &mut self.application {
            self.world.lose_operations(*application, node);
        }
        let (machine, d) = (&mut self.nodes[node], &mut self.world.dice);
        let loss =
            loses_power.unwrap_or_else(|| d.one_in(2)).then(|| machine.disk.power_loss(&mut || d.one_in(2)));
        // The disk of a store is taken away first, so that dropping the store does not close it cleanly.
        if self.application.as_ref().is_some_and(|it| it.has_store()) {
            let old = &machine.store_disk;
            machine.store_disk =
                if loss.is_some() { old.after_power_loss(d) } else { old.for_next_process(None) };
            // A fault may strike the next process while it opens its store, or soon after.
            if !self.world.inputs.is_calm() && d.one_in(2) {
                machine.store_disk.arm(Fuse::draw(8, d));
            }
        }
        if let Some(mut process) = machine.process.take() {
            machine.store = Store::of(&mut process.applier).map(|store| store.after_crash(d.one_in(2)));
        }
        self.world.inputs.add(node, Input::Start, d);
        self.world.log.counts.hit(if loss.is_some() { counts::POWER_LOSSES } else { counts::KILLS });
        self.rules.crashed(node)?;
        self.oracles.tell(|oracles| oracles.crashed(node));
        // It may have been the only one that has heard a promise.
        for other in self.nodes.iter_mut().filter(|other| place_of(other.member) != node) {
            other.copy = None;
        }
        self.world.log.record(Some(node), &|| {
            loss.map_or(What::Killed, |Loss { sectors, names }| What::PowerLost { sectors, names })
        });
        self.world.log.trace.forget(node);
        Ok(())
    }
}
