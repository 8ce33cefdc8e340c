//! Faults begin and end by the plan. Nothing else ends one.

use raft_sim_world::schedule::Shape;
use raft_sim_world::subject::Request;
use raft_sim_world::subject::driven::Crash;
use raft_sim_world::trace::What;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::plan::{Links, MACHINES_MAX, Target, Trouble};
use crate::rig::{Condition, Rig};
use crate::world::{Event, World};
use crate::{SECOND, machines_of};

/// For each sender, a set of receivers.
type Pairs = [u16; MACHINES_MAX];

/// A fault that goes on.
pub(crate) struct Struck {
    number: usize,
    what: Trouble,
    machine: usize,
    /// Its links; none if it is a fault of the machine.
    pairs: Pairs,
    until: u64,
    /// What the files of the machine had when the fault began.
    used_bytes: u64,
}

impl World<'_> {
    /// The machine that a target means now.
    pub(crate) fn find(&self, target: Target) -> usize {
        let leader = self.cluster.leader().unwrap_or(self.operator.voters.trailing_zeros() as usize);
        match target {
            Target::Leader => leader,
            Target::Follower(place) => self.other_voter(leader, place),
            Target::Newest => self.machines().len() - 1,
            Target::Caller => self.operator.caller,
        }
    }

    fn other_voter(&self, than: usize, place: u8) -> usize {
        machines_of(self.operator.voters & !(1 << than)).cycle().nth(place.into()).unwrap_or(than)
    }

    pub(crate) fn plan_faults(&mut self) {
        let plan = self.plan;
        for (number, fault) in
            plan.faults.iter().enumerate().filter(|(_, it)| it.at_ms <= plan.seconds * 1_000)
        {
            self.plan_event(fault.at_ms * 1_000, Event::FaultBegins(number));
        }
    }

    pub(crate) fn begin_fault(&mut self, number: usize) {
        let fault = self.plan.faults[number];
        let (machine, what) = (self.find(fault.target), fault.what);
        // A run that goes on for the closing operations of its clients does so without faults.
        let until =
            fault.for_ms.map_or(u64::MAX, |ms| self.now + ms * 1_000).min(self.plan.seconds * SECOND + 1);
        let length = fault.for_ms.map_or("for ever".to_owned(), |ms| format!("for {ms} ms"));
        self.note(format!("fault {} at n{}, {length}: {what:?}", number + 1, machine + 1));
        let (name, nodes) = (name_of(what).replace("faults: ", ""), vec![machine as u8 + 1]);
        self.env().record(None, || What::Fault { name, nodes, until, operator: what == Trouble::Stop });
        self.count(name_of(what));
        self.plan_event(until, Event::FaultEnds(number));
        self.health.struck = self.now;
        self.expect_successor(machine, what);
        let pairs = what.links().map(|links| self.pairs(links, machine)).unwrap_or_default();
        let used_bytes = self.env().machines[machine].disk.used();
        self.faults.push(Struck { number, what, machine, pairs, until, used_bytes });
        self.follow_faults(machine);
        self.strike(number, machine, until);
        if what.links().is_some() {
            let all = (1 << self.machines().len()) - 1;
            let from = |from: usize| {
                machines_of(pairs[from] & all).map(move |to| format!(" n{}>n{}", from + 1, to + 1))
            };
            let links: String = machines_of(all).flat_map(from).collect();
            self.announce("fault", format!("its links:{links}"));
        }
    }

    /// Does what happens once, at the beginning of a fault.
    #[allow(clippy::wildcard_enum_match_arm, reason = "the others only change the condition of the machine")]
    fn strike(&mut self, number: usize, machine: usize, until: u64) {
        match self.plan.faults[number].what {
            Trouble::Stop => self.stop(machine),
            Trouble::Kill => self.kill(machine),
            Trouble::PowerLoss => {
                self.cluster.end(machine, Crash::PowerLoss { down: Some(0) });
                self.machine(machine).has_lost_power = true;
                self.kill(machine);
            }
            Trouble::StateDamaged => {
                self.request(machine, Request::FetchSnapshot);
                self.health.note_newcomer(machine);
                self.note_health();
            }
            Trouble::Pause => self.env().record(Some(machine), || What::Paused { until }),
            Trouble::Cut(_) => self.flap(number, true),
            Trouble::Flap(..) => self.flap(number, false),
            _ => {}
        }
    }

    /// Cuts the links of a fault or mends them, unless the fault is over.
    pub(crate) fn flap(&mut self, number: usize, is_down: bool) {
        let Some(&Struck { what, pairs, .. }) = self.faults.iter().find(|it| it.number == number) else {
            return;
        };
        if is_down {
            self.env().network.cut(number as u32, Shape::OneWay, pairs.to_vec(), u32::MAX);
        } else {
            self.env().network.mend(number as u32);
        }
        if let Trouble::Flap(_, up, down) = what {
            let lasts_ms = if is_down { down } else { up };
            self.plan_event(self.now + 1_000 * lasts_ms, Event::Flaps(number, !is_down));
        }
    }

    pub(crate) fn end_fault(&mut self, number: usize) {
        self.note(format!("fault {} ends", number + 1));
        let (env, rig) = self.cluster.parts::<Rig>();
        rig.meter.note_fault_end(env.now);
        self.flap(number, false);
        self.faults.retain(|struck| struck.number != number);
        (0..self.machines().len()).for_each(|machine| self.follow_faults(machine));
    }

    /// Works out the condition of a machine and of its links, and passes it on to the environment.
    pub(crate) fn follow_faults(&mut self, machine: usize) {
        let (mut own, mut delays) = (Condition::default(), [[0; MACHINES_MAX]; MACHINES_MAX]);
        for &Struck { what, pairs, until, used_bytes, machine: struck, .. } in &self.faults {
            match what {
                Trouble::Delay(_, ms) => (0..MACHINES_MAX)
                    .for_each(|from| machines_of(pairs[from]).for_each(|to| delays[from][to] += ms * 1_000)),
                _ if struck != machine => {}
                Trouble::Kill | Trouble::Stop => own.is_down = true,
                Trouble::PowerLoss => (own.is_down, own.is_powerless) = (true, true),
                Trouble::Pause => own.paused_until = own.paused_until.max(Some(until)),
                Trouble::DiskFull(spare) => own.disk_bytes = Some(used_bytes.saturating_add(spare)),
                Trouble::DiskSlow(factor) => own.disk_factor = Some(factor),
                Trouble::DiskNarrow(rate) => own.disk_bytes_per_second = Some(rate),
                Trouble::DiskHung => own.disk_hung_until = own.disk_hung_until.max(Some(until)),
                Trouble::SyncsFail => own.fails_syncs = true,
                Trouble::StoreSlow(factor) => own.store_factor = Some(factor),
                Trouble::StoreHung => own.store_hung_until = own.store_hung_until.max(Some(until)),
                Trouble::Cut(_) | Trouble::Flap(..) | Trouble::StateDamaged => {}
            }
        }
        let (env, rig) = self.cluster.parts::<Rig>();
        (rig.machines[machine].condition, rig.lines.delays) = (own, delays);
        let condition = &mut env.machines[machine].condition;
        condition.paused_until = condition.paused_until.max(own.paused_until.unwrap_or(0));
        condition.stalled_until = own.disk_hung_until.unwrap_or(0);
        (condition.full_until, condition.room) = own.disk_bytes.map_or((0, 0), |bytes| (u64::MAX, bytes));
        self.note_health();
    }

    /// Whether each link works for at least four fifths of the time, and is never out for more than a second.
    pub(crate) fn has_only_short_gaps(&self) -> bool {
        let is_short = |what| matches!(what, Trouble::Flap(_, up, down) if down <= 1_000 && up >= 4 * down);
        self.faults.iter().all(|it| it.what.links().is_none() || is_short(it.what))
    }

    pub(crate) fn has_only_cuts(&self) -> bool {
        !self.faults.iter().any(|it| matches!(it.what, Trouble::Flap(..) | Trouble::Delay(..)))
    }

    fn pairs(&self, links: Links, target: usize) -> Pairs {
        let has = |from: usize, to: usize| match links {
            Links::All => from == target || to == target,
            Links::In => to == target,
            Links::Out => from == target,
            Links::With(place) => {
                [(from, to), (to, from)].contains(&(target, self.other_voter(target, place)))
            }
            Links::To(place) => (from, to) == (target, self.other_voter(target, place)),
            Links::Followers => {
                [from, to].contains(&target) && ![from, to].contains(&self.find(Target::Leader))
            }
            Links::Graph(seed) => xxh3_64_with_seed(&[from as u8, to as u8], seed.into()).is_multiple_of(4),
        };
        std::array::from_fn(|from| {
            machines_of(u16::MAX >> 1)
                .filter(|to| from != *to && has(from, *to))
                .fold(0, |set, to| set | 1 << to)
        })
    }
}

/// Whether none of these faults is on the links between two machines.
pub(crate) fn is_whole(faults: &[Struck], one: usize, other: usize) -> bool {
    faults.iter().all(|Struck { pairs, .. }| (pairs[one] >> other | pairs[other] >> one) & 1 == 0)
}

fn name_of(trouble: Trouble) -> &'static str {
    match trouble {
        Trouble::Kill => "faults: kill",
        Trouble::PowerLoss => "faults: power loss",
        Trouble::Stop => "faults: planned stop",
        Trouble::Pause => "faults: pause",
        Trouble::DiskFull(_) => "faults: full disk",
        Trouble::DiskSlow(_) => "faults: slow disk",
        Trouble::DiskNarrow(_) => "faults: narrow disk",
        Trouble::DiskHung => "faults: hung disk",
        Trouble::SyncsFail => "faults: failing syncs",
        Trouble::StoreSlow(_) => "faults: slow store",
        Trouble::StoreHung => "faults: hung store",
        Trouble::StateDamaged => "faults: damaged state",
        Trouble::Cut(_) => "faults: cut links",
        Trouble::Flap(..) => "faults: flapping links",
        Trouble::Delay(..) => "faults: late links",
    }
}
