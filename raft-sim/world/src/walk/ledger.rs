//! The state machine of a walk: a hash over all its commands. It runs as a user's would, in [`Plain`] or in [`OnDisk`].

use std::cell::Cell;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use raft_core::Index;
use raft_core::replica::erased::AnyApplier;
use raft_core::replica::store::{DiskMachine, Mark, OnDisk, StoreError, Stored};
use raft_core::replica::{Format, Now, Plain, PlainMachine, StateMachine, Time, Versioned};
use raft_core::snapshot::{Sink, Source};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::commands::{COMMANDS, Command};
use crate::dice::Dice;
use crate::machine::Unread;

/// The hash after a command. Some commands get none, which encodes to no bytes, as `()` does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Receipt(Option<u64>);

impl Serialize for Receipt {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Some(hash) => serializer.serialize_u64(hash),
            None => serializer.serialize_unit(),
        }
    }
}

impl<'de> Deserialize<'de> for Receipt {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Receipt, D::Error> {
        Ok(Receipt(u64::deserialize(deserializer).ok()))
    }
}

/// What a query sees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Balance {
    pub(super) commands: usize,
    hash: u64,
}

impl Balance {
    pub(super) fn receipt(self) -> Receipt {
        Receipt((!self.commands.is_multiple_of(4)).then_some(self.hash))
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Ledger {
    balance: Balance,
    pub(super) time: Option<Time>,
    pub(super) alarm: Option<Time>,
    /// All that it says is wrong, and so are its snapshots.
    pub(super) is_damaged: bool,
    ballast: Bytes,
    /// The attempts that it has applied since its host last looked.
    #[serde(skip)]
    pub(super) applied: Vec<(usize, Balance)>,
}

impl Ledger {
    pub(super) fn new(is_timed: bool, ballast: Bytes) -> Ledger {
        Ledger { time: is_timed.then(Time::default), ballast, ..Ledger::default() }
    }

    /// None if the applier runs a user's state machine.
    pub(super) fn of(applier: &mut AnyApplier) -> Option<&mut Ledger> {
        if applier.state_mut().is::<Plain<Ledger>>() {
            return applier.state_mut().downcast_mut::<Plain<Ledger>>().map(|plain| &mut plain.0);
        }
        Store::of(applier).map(|store| &mut store.ledger)
    }

    /// Makes its digest and its snapshots wrong, but not its answers. Returns false if it has no ballast that could differ.
    pub(super) fn diverge(&mut self) -> bool {
        self.ballast = self.ballast.iter().map(|byte| !byte).collect();
        !self.ballast.is_empty()
    }

    pub(super) fn balance(&self) -> Balance {
        Balance { hash: self.balance.hash ^ u64::from(self.is_damaged), ..self.balance }
    }
}

impl PlainMachine for Ledger {
    type Command = Command;
    type Response = Receipt;
    type Query = ();
    type Answer = Balance;

    const COMMANDS: Format<Command> = COMMANDS;

    fn apply(&mut self, command: Command) -> Receipt {
        let time = self.time.unwrap_or_default();
        let hash = Dice(self.balance.hash ^ command.attempt as u64 ^ time.as_micros() << 20).roll();
        self.balance = Balance { commands: self.balance.commands + 1, hash };
        self.alarm = self.alarm.or(self.time.and(command.alarm).map(|it| time + Duration::from_micros(it)));
        self.applied.push((command.attempt, self.balance));
        self.balance().receipt()
    }

    fn query(&self, (): ()) -> Balance {
        self.balance()
    }

    fn time(&self) -> Option<Time> {
        self.time
    }

    fn advance(&mut self, now: Now) {
        self.time = self.time.and(Some(now.time));
        self.alarm.take_if(|alarm| *alarm <= now.time);
    }

    fn wake_at(&self) -> Option<Time> {
        self.alarm
    }
}

/// The next release of the ledger. Its responses have one more field.
#[derive(Clone, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Later(pub(super) Ledger);

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct LaterReceipt(u8, Receipt);

impl Versioned for LaterReceipt {
    type Previous = Receipt;
    const PREVIOUS: Format<Receipt> = Format::FIRST;

    fn upgrade(receipt: Receipt) -> LaterReceipt {
        LaterReceipt(0, receipt)
    }

    fn downgrade(&self) -> Option<Receipt> {
        None
    }
}

impl PlainMachine for Later {
    type Command = Command;
    type Response = LaterReceipt;
    type Query = ();
    type Answer = ();
    const COMMANDS: Format<Command> = COMMANDS;
    const RESPONSES: Format<LaterReceipt> = Format::VERSIONED;

    fn apply(&mut self, command: Command) -> LaterReceipt {
        LaterReceipt::upgrade(self.0.apply(command))
    }

    fn query(&self, (): ()) {}
}

/// A ledger on disk.
#[derive(Clone, Debug, Default)]
pub(super) struct Store {
    pub(super) ledger: Ledger,
    pub(super) stored: Stored,
    synced: (Ledger, Stored),
    pub(super) estimate: Option<u64>,
    /// The padding of the commands since the last sync.
    pub(super) unsynced_bytes: u64,
    /// So many more calls succeed.
    pub(super) calls_left: Cell<u64>,
    /// Gets a copy at each sync, because a forced bootstrap takes a store and does not give it back.
    pub(super) mirror: Option<Arc<Mutex<Option<Store>>>>,
}

impl Store {
    pub(super) fn new(ledger: Ledger, estimate: Option<u64>) -> Store {
        let synced = (ledger.clone(), Stored::default());
        Store { ledger, synced, estimate, calls_left: u64::MAX.into(), ..Store::default() }
    }

    pub(super) fn of(applier: &mut AnyApplier) -> Option<&mut Store> {
        applier.state_mut().downcast_mut::<OnDisk<Store>>().map(|store| &mut store.0)
    }

    pub(super) fn is_failing(&self) -> bool {
        self.calls_left.get() == 0
    }

    /// What the next process finds. Damage was in memory only.
    pub(super) fn after_crash(&self, keeps_unsynced: bool) -> Store {
        let mut next = Store { calls_left: u64::MAX.into(), unsynced_bytes: 0, mirror: None, ..self.clone() };
        if !keeps_unsynced || self.is_failing() {
            (next.ledger, next.stored) = self.synced.clone();
        }
        next.ledger.is_damaged = false;
        next.ledger.applied.clear();
        next
    }

    fn call(&self) -> Result<(), StoreError> {
        self.calls_left.set(self.calls_left.get().checked_sub(1).ok_or_else(failure)?);
        Ok(())
    }
}

fn failure() -> StoreError {
    StoreError::new("the store has failed")
}

impl DiskMachine for Store {
    type Command = Command;
    type Response = Receipt;
    type Query = ();
    type Answer = Balance;
    /// None if it can't be read.
    type View = Option<Ledger>;

    const COMMANDS: Format<Command> = COMMANDS;

    fn open(&mut self) -> Result<Stored, StoreError> {
        self.call().map(|()| self.stored.clone())
    }

    fn apply(&mut self, _: Index, command: Command) -> Result<Receipt, StoreError> {
        self.unsynced_bytes += command.padding.len() as u64;
        self.call()?;
        self.ledger.apply(command);
        // Sessions keep it in the store, which a restart trusts. So it is right even if the memory is damaged.
        Ok(self.ledger.balance.receipt())
    }

    fn commit(&mut self, mark: &Mark) -> Result<(), StoreError> {
        self.call().map(|()| self.stored.add(mark))
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        self.unsynced_bytes = 0;
        self.call()?;
        self.synced = (self.ledger.clone(), self.stored.clone());
        if let Some(mirror) = &self.mirror {
            *mirror.lock().expect("no other thread has it") = Some(self.after_crash(true));
        }
        Ok(())
    }

    fn query(&self, (): ()) -> Result<Balance, StoreError> {
        self.call().map(|()| self.ledger.balance())
    }

    fn freeze(&self) -> Result<Option<Ledger>, StoreError> {
        self.call().map(|()| self.call().ok().map(|()| self.ledger.clone()))
    }

    fn write(view: &Option<Ledger>, out: &mut dyn Sink) -> Result<(), StoreError> {
        view.as_ref().map(|ledger| Plain::<Ledger>::write(ledger, out)).ok_or_else(failure)
    }

    fn install(&mut self, input: &mut dyn Source, mark: &Mark) -> Result<(), StoreError> {
        // Like a database, this reads record by record, and takes a short read for the end.
        let (mut bytes, mut record) = (Vec::new(), [0; 1_000]);
        while bytes.len().is_multiple_of(record.len())
            && let length @ 1.. = input.read(&mut record)?
        {
            bytes.extend_from_slice(&record[..length]);
        }
        (self.ledger, self.stored) = (Plain::<Ledger>::restore(&mut Unread(&bytes))?.0, Stored::default());
        self.stored.add(mark);
        self.sync()
    }

    fn digest(&self) -> Option<u64> {
        Some(self.ledger.balance().hash ^ u64::from(self.ledger.ballast.first().copied().unwrap_or_default()))
    }

    fn frees_room(command: &Command) -> bool {
        command.frees_room
    }

    fn state_bytes(&self) -> Option<u64> {
        self.estimate
    }

    fn time(&self) -> Option<Time> {
        self.ledger.time
    }

    fn advance(&mut self, now: Now) -> Result<(), StoreError> {
        self.call().map(|()| self.ledger.advance(now))
    }

    fn wake_at(&self) -> Option<Time> {
        self.ledger.alarm
    }
}
