//! The built-in service: each group is one register. A third of them are in stores.

use std::any::Any;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use raft_check::kv::{Answer, KvHistory, KvModel, Operation};
use raft_check::{OperationId, ProcessId};
use raft_core::replica::store::{DiskMachine, Mark, OnDisk, StoreError, Stored};
use raft_core::replica::{Now, StateMachine, Time};
use raft_core::snapshot::{Sink, Source, SourceError, read_value, write_value};
use raft_core::{Index, Member};
use raft_sim_oracles::failure::{Failure, FailureKind};
use raft_sim_world::draw::Draw;
use raft_sim_world::kv::clients::verdict_of;
use raft_sim_world::plan::{Walk, Walks};
use raft_sim_world::steps::{Move, Stage};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::hosted::{Hosted, VISIT};
use crate::service::{Ended, Request, Service, Wish};

/// Snapshots have up to so many bytes, and so several sectors and chunks.
const BALLAST_BYTES_MAX: u64 = 3_000;
const DAY: Time = Time::from_micros(86_400_000_000);

#[derive(Default)]
pub(crate) struct Keys {
    seed: u64,
    /// The registers in memory keep the replicated time, and have a deadline after a day.
    has_deadlines: bool,
    histories: BTreeMap<usize, KvHistory>,
    clients: u32,
    /// By request: its operation, its client, and whether it writes.
    open: BTreeMap<u64, (OperationId, u32, Wish)>,
    /// The groups and clients of the open requests.
    busy: BTreeSet<(usize, u32)>,
    stores: BTreeMap<Member, Rc<RefCell<(Register, Stored)>>>,
    /// By group and last command.
    chains: BTreeMap<(usize, Index), u64>,
}

impl Keys {
    pub(crate) fn new(plan: &Walks, walk: &Walk) -> Keys {
        let has_deadlines = walk.steps.iter().any(|step| step.what == Move::Stage(Stage::FarDeadline));
        Keys { seed: plan.seed, has_deadlines, clients: plan.clients, ..Keys::default() }
    }
}

impl Service for Keys {
    fn open(&mut self, group: usize, member: Member) -> Hosted {
        if group as u64 % 3 != self.seed % 3 {
            let time = self.has_deadlines.then(Time::default);
            return Hosted::new(Register { time, ..Register::default() });
        }
        let synced = Rc::clone(self.stores.entry(member).or_default());
        let (register, stored) = synced.borrow().clone();
        Hosted::new(OnDisk(Durable { register, stored, synced }))
    }

    fn remove(&mut self, member: Member) {
        self.stores.remove(&member);
    }

    fn ask(&mut self, _: &mut Draw<'_>, group: usize, id: u64, wish: Wish) -> Option<Request> {
        let client = (0..self.clients).find(|client| self.busy.insert((group, *client)))?;
        let (operation, request) = match wish {
            Wish::Write => {
                (Operation::put("x", id.to_string()), Request::Command(postcard::to_allocvec(&id).ok()?))
            }
            Wish::Read => (Operation::get("x"), Request::Query(Rc::new(()))),
        };
        let invoked = self.histories.entry(group).or_default().invoke_next(ProcessId(id), operation);
        self.open.insert(id, (invoked.expect("each request has a process"), client, wish));
        Some(request)
    }

    fn words(&self, _: usize, id: u64, how: Option<&Ended>) -> (u32, String) {
        let (_, client, wish) = self.open[&id];
        let answer =
            if let Some(Ended::Answer(answer)) = how { answer.downcast_ref::<Option<u64>>() } else { None };
        let answer = answer.map(|value| format!(" -> {value:?}")).unwrap_or_default();
        (client, if wish == Wish::Write { format!("put {id}") } else { format!("get{answer}") })
    }

    fn history(&self, group: usize) -> Option<String> {
        self.histories.get(&group).map(|history| raft_check::export(history, &KvModel::new()))
    }

    fn end(&mut self, _: u64, group: usize, id: u64, how: Ended) {
        let history = self.histories.entry(group).or_default();
        let (operation, client, _) = self.open.remove(&id).expect("each request ends once");
        self.busy.remove(&(group, client));
        let noted = match how {
            Ended::Response(_) => history.ok_next(operation, Answer::done()),
            Ended::Answer(answer) => {
                let value = answer.downcast::<Option<u64>>().expect("a register has answered");
                history.ok_next(operation, Answer::got(value.map(|value| value.to_string()).as_deref()))
            }
            Ended::Refused => history.fail(operation),
            Ended::Unknown => history.unknown(operation),
        };
        noted.expect("it was open");
    }

    fn worked(&mut self, group: usize, node: usize, state: &mut dyn Any) -> Result<(), Failure> {
        let stored = || state.downcast_ref::<OnDisk<Durable>>().map(|store| &store.0.register);
        let Register { last, chain, .. } =
            *state.downcast_ref().or_else(stored).expect("this service has made it");
        if *self.chains.entry((group, last)).or_insert(chain) == chain {
            return Ok(());
        }
        let what = format!("n{} has a state at {last} that differs from an earlier replica's", node + 1);
        Err(Failure::new(FailureKind::Invariant, "state-digest", what))
    }

    fn verdict(&mut self, group: usize) -> Result<(), Failure> {
        verdict_of(self.histories.entry(group).or_default())
    }
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Register {
    value: Option<u64>,
    last: Index,
    /// A hash of all values so far.
    chain: u64,
    time: Option<Time>,
}

impl StateMachine for Register {
    type Command = u64;
    type Response = ();
    type Query = ();
    type Answer = Option<u64>;
    type Image = Register;

    fn apply(&mut self, last: Index, value: u64) {
        (self.value, self.last) = (Some(value), last);
        self.chain = xxh3_64_with_seed(&value.to_le_bytes(), self.chain);
    }

    fn query(&self, (): ()) -> Option<u64> {
        self.value
    }

    fn freeze(&self) -> Register {
        *self
    }

    fn write(image: &Register, out: &mut dyn Sink) {
        let ballast = image.chain % BALLAST_BYTES_MAX + VISIT.with_borrow(|visit| visit.ballast);
        write_value(&(image, "x".repeat(ballast as usize)), out);
    }

    fn restore(input: &mut dyn Source) -> Result<Register, SourceError> {
        read_value(input).map(|(register, _): (Register, String)| register)
    }

    fn digest(&self) -> Option<u64> {
        Some(self.chain)
    }

    fn time(&self) -> Option<Time> {
        self.time
    }

    fn advance(&mut self, now: Now) {
        self.time = self.time.and(Some(now.time));
    }

    fn wake_at(&self) -> Option<Time> {
        self.time.and(Some(DAY))
    }
}

struct Durable {
    register: Register,
    stored: Stored,
    synced: Rc<RefCell<(Register, Stored)>>,
}

impl DiskMachine for Durable {
    type Command = u64;
    type Response = ();
    type Query = ();
    type Answer = Option<u64>;
    type View = Register;

    fn open(&mut self) -> Result<Stored, StoreError> {
        Ok(self.stored.clone())
    }

    fn apply(&mut self, index: Index, value: u64) -> Result<(), StoreError> {
        self.register.apply(index, value);
        Ok(())
    }

    fn commit(&mut self, mark: &Mark) -> Result<(), StoreError> {
        self.stored.add(mark);
        Ok(())
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        self.synced.replace((self.register, self.stored.clone()));
        Ok(())
    }

    fn query(&self, (): ()) -> Result<Option<u64>, StoreError> {
        Ok(self.register.value)
    }

    fn freeze(&self) -> Result<Register, StoreError> {
        Ok(self.register)
    }

    fn write(view: &Register, out: &mut dyn Sink) -> Result<(), StoreError> {
        Register::write(view, out);
        Ok(())
    }

    fn install(&mut self, input: &mut dyn Source, mark: &Mark) -> Result<(), StoreError> {
        (self.register, self.stored) = (Register::restore(input)?, Stored::default());
        self.commit(mark)?;
        self.sync()
    }

    fn digest(&self) -> Option<u64> {
        self.register.digest()
    }
}
