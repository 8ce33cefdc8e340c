//! Which machines are healthy. The world knows that from its own faults, and asks no process.
//!
//! A machine is *sound* while its process runs and no fault is on it. It is *healthy* once it has also had twice the time that links,
//! disk and state machine need for what it lacks.
//!
//! An operation that a fault has slowed down counts as that fault until it ends. Clock drift, mixed settings and repeated datagrams
//! are not faults, so they excuse nothing.

use super::Lasting;
use super::load::Capacity;
use crate::steps::Fault;
use crate::world::{Class, MACHINES_MAX, Server, machines_of, time_for};

/// An amount of commands.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Written {
    pub(super) commands: u64,
    pub(super) bytes: u64,
}

#[derive(Default)]
pub(super) struct Health {
    /// All that clients have sent.
    pub(super) written: Written,
    /// When the last fault began, or the operator last stopped a voter.
    pub(super) struck: u64,
    /// When a machine or a link last changed.
    pub(super) changed: u64,
    /// The machines that can store nothing at all: they are down or paused, or their disk hangs.
    pub(super) dead: u8,
    /// The machines that are in each sound majority.
    present: u8,
    machines: [Record; MACHINES_MAX],
    /// For each pair: since when its links are whole.
    linked_since: [[Option<u64>; MACHINES_MAX]; MACHINES_MAX],
}

#[derive(Clone, Copy, Default)]
struct Record {
    sound_since: Option<u64>,
    /// What it had when it was last sure to be up to date; none while it is.
    had: Option<Written>,
    /// It must take a state in: it is new, or its state was in memory.
    lacks_state: bool,
    is_new: bool,
    /// It has had its time then.
    ready_at: u64,
}

impl Health {
    pub(super) fn is_sound_since(&self, machine: usize, since: u64) -> bool {
        self.machines[machine].sound_since.is_some_and(|sound| sound <= since)
    }

    pub(super) fn is_healthy_since(&self, machine: usize, since: u64) -> bool {
        self.is_sound_since(machine, since) && self.machines[machine].ready_at <= since
    }

    /// Those of these machines that have been healthy since then.
    pub(super) fn healthy_among(&self, set: u8, since: u64) -> u8 {
        machines_of(set).filter(|at| self.is_healthy_since(*at, since)).fold(0, |set, at| set | 1 << at)
    }

    /// Whether no fault is on these machines, nor between them.
    pub(super) fn is_flawless(&self, set: u8) -> bool {
        machines_of(set).all(|at| self.is_sound_since(at, u64::MAX)) && self.are_linked_since(set, u64::MAX)
    }

    /// Whether all these machines have had whole links with each other since then.
    pub(super) fn are_linked_since(&self, set: u8, since: u64) -> bool {
        let is_linked =
            |one: usize, other: usize| self.linked_since[one][other].is_some_and(|linked| linked <= since);
        machines_of(set).all(|one| machines_of(set).all(|other| one == other || is_linked(one, other)))
    }

    /// The largest sets among some machines that have been linked since then, and have a majority of each set of voters.
    pub(super) fn majorities(&self, among: u8, voters: &[u8], since: u64) -> Vec<u8> {
        let mut found: Vec<u8> = Vec::new();
        let mut set = among;
        // Each set comes before its subsets.
        while set > 0 {
            let is_majority =
                voters.iter().all(|voters| 2 * (set & voters).count_ones() > voters.count_ones());
            if is_majority
                && found.iter().all(|larger| set & !larger != 0)
                && self.are_linked_since(set, since)
            {
                found.push(set);
            }
            set = (set - 1) & among;
        }
        found
    }

    /// The next process may have to apply again all that was written.
    pub(super) fn note_end_of_process(&mut self, machine: usize) {
        let own = &mut self.machines[machine];
        own.had = Some(Written { commands: 0, ..own.had.unwrap_or(self.written) });
        own.lacks_state = true;
    }

    /// A newcomer has become a voter. Nobody has sent it anything before its call was taken.
    pub(super) fn note_joined(&mut self, machine: usize, now: u64) {
        self.machines[machine].ready_at = self.machines[machine].ready_at.max(now);
    }

    pub(super) fn note_newcomer(&mut self, machine: usize) {
        self.machines[machine] =
            Record { had: Some(Written::default()), lacks_state: true, is_new: true, ..Record::default() };
    }

    /// Twice the time that a machine needs for what it lacks. The load may take half of the line and of the state machine.
    pub(super) fn allowance(&self, machine: usize, capacity: &Capacity) -> u64 {
        let Record { had, lacks_state, is_new, .. } = self.machines[machine];
        let Capacity { timing, deployment, .. } = capacity;
        let Some(had) = had else { return 0 };
        let bytes = self.written.bytes - had.bytes + if is_new { deployment.state_bytes } else { 0 };
        let state =
            if is_new || (lacks_state && !deployment.is_on_disk) { deployment.state_bytes } else { 0 };
        let links = 2 * time_for(bytes, timing.bytes_per_second);
        let applying = 2 * (self.written.commands - had.commands) * deployment.command_us;
        2 * (links
            + time_for(bytes, timing.disk_bytes_per_second)
            + applying
            + time_for(state, deployment.install_bytes_per_second))
    }
}

impl<S: Server> Lasting<'_, S> {
    /// A fault, a process or the voters may have changed.
    pub(super) fn note_health(&mut self) {
        let slowed_until: Vec<u64> = (0..self.machines.len()).map(|at| self.slowed_until(at)).collect();
        let (now, health, machines) = (self.now, &mut self.health, &self.machines);
        let faults = &self.server.view().inputs.faults;
        let (mut sound, mut dead, mut is_changed) = (0, 0, false);
        let mut follow = |since: &mut Option<u64>, is_well: bool| {
            is_changed |= since.is_some() != is_well;
            *since = is_well.then(|| since.unwrap_or(now));
        };
        for (at, machine) in machines.iter().enumerate() {
            let own = &mut health.machines[at];
            if own.sound_since.is_some() && own.ready_at <= now && health.present >> at & 1 == 1 {
                (own.had, own.lacks_state, own.is_new) = (None, false, false);
            }
            let is_sound = machine.is_running
                && machine.stopping_since.is_none()
                && faults.at(at).all(|fault| fault.links().is_some() || fault == Fault::StateDamaged);
            follow(&mut own.sound_since, is_sound);
            sound |= u8::from(is_sound) << at;
            dead |= u8::from(faults.blocks(at, Class::Start)) << at;
            for (other, since) in health.linked_since[at][..machines.len()].iter_mut().enumerate() {
                follow(since, faults.is_whole(at, other));
            }
        }
        health.dead = dead;
        self.availability.note_dead(dead);
        // Whichever majority serves, those that are in all of them miss nothing.
        let voters = self.operator.voters;
        health.present = health
            .majorities(sound & voters, &[voters], now)
            .into_iter()
            .reduce(|all, one| all & one)
            .unwrap_or(0);
        for (at, slowed_until) in slowed_until.into_iter().enumerate() {
            if health.present >> at & 1 == 0 {
                health.machines[at].had.get_or_insert(health.written);
            }
            if is_changed && health.machines[at].had.is_some() {
                health.machines[at].ready_at = now.max(slowed_until) + health.allowance(at, &self.capacity);
            }
        }
        health.changed = if is_changed { now } else { health.changed };
    }
}
