//! Which machines are healthy. The world knows that from its own faults, and asks no process.
//!
//! A machine is *sound* while its process runs and no fault is on it. It is *healthy* once it has also had twice the time that links,
//! disk and state machine need for what it lacks.
//!
//! An operation that a fault has slowed down counts as that fault until it ends. Clock drift, mixed settings and repeated datagrams
//! are not faults, so they excuse nothing.

use crate::faults::is_whole;
use crate::plan::{MACHINES_MAX, Plan};
use crate::rig::{Condition, Rig};
use crate::world::World;
use crate::{machines_of, time_for};

/// An amount of commands.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Written {
    pub(crate) commands: u64,
    pub(crate) bytes: u64,
}

#[derive(Default)]
pub(crate) struct Health {
    /// All that clients have sent.
    pub(crate) written: Written,
    /// When the last fault began, or the operator last stopped a voter.
    pub(crate) struck: u64,
    /// When a machine or a link last changed.
    pub(crate) changed: u64,
    /// The machines that can store nothing at all: they are down or paused, or their disk hangs.
    pub(crate) dead: u16,
    /// The machines that are in each sound majority.
    present: u16,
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
    pub(crate) fn is_sound_since(&self, machine: usize, since: u64) -> bool {
        self.machines[machine].sound_since.is_some_and(|sound| sound <= since)
    }

    pub(crate) fn is_healthy_since(&self, machine: usize, since: u64) -> bool {
        self.is_sound_since(machine, since) && self.machines[machine].ready_at <= since
    }

    /// Those of these machines that have been healthy since then.
    pub(crate) fn healthy_among(&self, set: u16, since: u64) -> u16 {
        machines_of(set).filter(|at| self.is_healthy_since(*at, since)).fold(0, |set, at| set | 1 << at)
    }

    /// Whether no fault is on these machines, nor between them.
    pub(crate) fn is_flawless(&self, set: u16) -> bool {
        machines_of(set).all(|at| self.is_sound_since(at, u64::MAX)) && self.are_linked_since(set, u64::MAX)
    }

    /// Whether all these machines have had whole links with each other since then.
    pub(crate) fn are_linked_since(&self, set: u16, since: u64) -> bool {
        let is_linked =
            |one: usize, other: usize| self.linked_since[one][other].is_some_and(|linked| linked <= since);
        machines_of(set).all(|one| machines_of(set).all(|other| one == other || is_linked(one, other)))
    }

    /// The largest sets among some machines that have been linked since then, and have a majority of each set of voters.
    pub(crate) fn majorities(&self, among: u16, voters: &[u16], since: u64) -> Vec<u16> {
        let mut found: Vec<u16> = Vec::new();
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
    pub(crate) fn note_end_of_process(&mut self, machine: usize) {
        let own = &mut self.machines[machine];
        own.had = Some(Written { commands: 0, ..own.had.unwrap_or(self.written) });
        own.lacks_state = true;
    }

    /// A newcomer has become a voter. Nobody has sent it anything before its call was taken.
    pub(crate) fn note_joined(&mut self, machine: usize, now: u64) {
        self.machines[machine].ready_at = self.machines[machine].ready_at.max(now);
    }

    pub(crate) fn note_newcomer(&mut self, machine: usize) {
        self.machines[machine] =
            Record { had: Some(Written::default()), lacks_state: true, is_new: true, ..Record::default() };
    }

    /// Twice the time that a machine needs for what it lacks. The load may take half of the line and of the state machine.
    pub(crate) fn allowance(&self, machine: usize, plan: &Plan) -> u64 {
        let (Record { had, lacks_state, is_new, .. }, hardware) = (self.machines[machine], &plan.hardware);
        let Some(had) = had else { return 0 };
        let bytes = self.written.bytes - had.bytes + if is_new { hardware.state_bytes } else { 0 };
        let state = if is_new || (lacks_state && !hardware.is_on_disk) { hardware.state_bytes } else { 0 };
        let links = 2 * time_for(bytes, plan.network.bytes_per_second);
        let applying = 2 * (self.written.commands - had.commands) * hardware.command_us;
        2 * (links
            + time_for(bytes, hardware.disk_bytes_per_second)
            + applying
            + time_for(state, hardware.install_bytes_per_second))
    }
}

impl World<'_> {
    /// A fault, a process or the voters may have changed.
    pub(crate) fn note_health(&mut self) {
        let (now, health, machines) = (self.now, &mut self.health, &self.cluster.rig::<Rig>().machines);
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
                && machine.condition == Condition::default();
            follow(&mut own.sound_since, is_sound);
            sound |= u16::from(is_sound) << at;
            dead |= u16::from(machine.condition.is_dead()) << at;
            for (other, since) in health.linked_since[at][..machines.len()].iter_mut().enumerate() {
                follow(since, is_whole(&self.faults, at, other));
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
        for (at, machine) in machines.iter().enumerate() {
            if health.present >> at & 1 == 0 {
                health.machines[at].had.get_or_insert(health.written);
            }
            if is_changed && health.machines[at].had.is_some() {
                health.machines[at].ready_at =
                    now.max(machine.slowed_until) + health.allowance(at, self.plan);
            }
        }
        health.changed = if is_changed { now } else { health.changed };
    }
}
