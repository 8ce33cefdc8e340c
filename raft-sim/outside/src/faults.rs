//! Faults begin and end by the plan. Nothing else ends one.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::machine::Condition;
use crate::machines_of;
use crate::network::{Effect, Pairs};
use crate::plan::{Links, Target, Trouble};
use crate::world::{Event, World};

/// A fault of a machine that goes on.
pub(crate) struct Struck {
    number: usize,
    machine: usize,
    /// What its files had when the fault began.
    used_bytes: u64,
}

impl World<'_> {
    /// The machine that a target means now.
    pub(crate) fn find(&self, target: Target) -> usize {
        let leader = self.judge.leader().unwrap_or(self.operator.voters.trailing_zeros() as usize);
        match target {
            Target::Leader => leader,
            Target::Follower(place) => self.other_voter(leader, place),
            Target::Newest => self.machines.len() - 1,
            Target::Caller => self.operator.caller,
        }
    }

    fn other_voter(&self, than: usize, place: u8) -> usize {
        machines_of(self.operator.voters & !(1 << than)).cycle().nth(place.into()).unwrap_or(than)
    }

    pub(crate) fn begin_fault(&mut self, number: usize) {
        let fault = self.plan.faults[number];
        let machine = self.find(fault.target);
        let length = fault.for_ms.map_or("for ever".to_owned(), |ms| format!("for {ms} ms"));
        self.note(format!("fault {} at n{}, {length}: {:?}", number + 1, machine + 1, fault.what));
        self.count(name_of(fault.what));
        fault.for_ms.inspect(|ms| self.plan_event(self.now + ms * 1_000, Event::FaultEnds(number)));
        self.health.struck = self.now;
        let (links, effect) = match fault.what {
            Trouble::Cut(links) => (links, Effect::Cut),
            Trouble::Flap(links, up, down) => {
                (links, Effect::Flap { since: self.now, up: up * 1_000, down: down * 1_000 })
            }
            Trouble::Delay(links, ms) => (links, Effect::Delay(ms * 1_000)),
            Trouble::Kill
            | Trouble::PowerLoss
            | Trouble::Stop
            | Trouble::Pause
            | Trouble::DiskFull(_)
            | Trouble::DiskSlow(_)
            | Trouble::DiskNarrow(_)
            | Trouble::DiskHung
            | Trouble::StoreSlow(_)
            | Trouble::StoreHung => return self.strike(number, machine),
        };
        let pairs = self.pairs(links, machine);
        let broken = (0..self.machines.len()).flat_map(|from| {
            machines_of(pairs[from])
                .filter(|to| *to < self.machines.len())
                .map(move |to| format!(" n{}>n{}", from + 1, to + 1))
        });
        self.note(format!("its links:{}", broken.collect::<String>()));
        self.network.faults.push((number, pairs, effect));
        self.note_health();
    }

    fn strike(&mut self, number: usize, machine: usize) {
        let what = self.plan.faults[number].what;
        self.expect_successor(machine, what);
        self.faults.push(Struck { number, machine, used_bytes: self.machines[machine].used_bytes() });
        self.follow_faults(machine);
        if what == Trouble::Stop {
            self.stop(machine);
        }
        if matches!(what, Trouble::Kill | Trouble::PowerLoss) {
            self.kill(machine);
        }
        if what == Trouble::PowerLoss {
            self.machines[machine].has_lost_power = true;
            self.machines[machine].disk.power_loss(&mut || self.choices.below(self.chance, 2) == 1);
        }
    }

    pub(crate) fn has_power(&self, machine: usize) -> bool {
        !self
            .faults
            .iter()
            .any(|it| it.machine == machine && self.plan.faults[it.number].what == Trouble::PowerLoss)
    }

    pub(crate) fn end_fault(&mut self, number: usize) {
        self.note(format!("fault {} ends", number + 1));
        self.network.faults.retain(|(of, ..)| *of != number);
        self.faults.retain(|struck| struck.number != number);
        (0..self.machines.len()).for_each(|machine| self.follow_faults(machine));
    }

    /// Works out the condition of a machine, and tries the calls again that waited.
    fn follow_faults(&mut self, machine: usize) {
        let mut condition = Condition::default();
        for struck in self.faults.iter().filter(|struck| struck.machine == machine) {
            match self.plan.faults[struck.number].what {
                Trouble::Kill | Trouble::PowerLoss | Trouble::Stop => condition.is_down = true,
                Trouble::Pause => condition.is_paused = true,
                Trouble::DiskFull(spare) => {
                    condition.disk_bytes = Some(struck.used_bytes.saturating_add(spare))
                }
                Trouble::DiskSlow(factor) => condition.disk_factor = Some(factor),
                Trouble::DiskNarrow(rate) => condition.disk_bytes_per_second = Some(rate),
                Trouble::DiskHung => condition.is_disk_hung = true,
                Trouble::StoreSlow(factor) => condition.store_factor = Some(factor),
                Trouble::StoreHung => condition.is_store_hung = true,
                Trouble::Cut(_) | Trouble::Flap(..) | Trouble::Delay(..) => {}
            }
        }
        self.machines[machine].condition = condition;
        for call in std::mem::take(&mut self.machines[machine].held) {
            self.plan_call(self.now, machine, call);
        }
        self.note_health();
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
            Links::Graph(seed) => xxh3_64_with_seed(&[from as u8, to as u8], seed.into()).is_multiple_of(4),
        };
        std::array::from_fn(|from| {
            machines_of(u16::MAX >> 1)
                .filter(|to| from != *to && has(from, *to))
                .fold(0, |set, to| set | 1 << to)
        })
    }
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
        Trouble::StoreSlow(_) => "faults: slow store",
        Trouble::StoreHung => "faults: hung store",
        Trouble::Cut(_) => "faults: cut links",
        Trouble::Flap(..) => "faults: flapping links",
        Trouble::Delay(..) => "faults: late links",
    }
}
