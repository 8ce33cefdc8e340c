//! Any state machine as one type, so that the world and `Groups` are compiled once. A job hides its state machine, and `restore` has no
//! `self`. So the host and the state machine meet in a [`Visit`] of the thread.

use std::any::Any;
use std::cell::{RefCell, RefMut};
use std::panic::resume_unwind;
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use bytes::Bytes;
use raft_core::Index;
use raft_core::replica::store::{Mark, Store, StoreError, Stored};
use raft_core::replica::{Comparison, Now, StateMachine, Time};
use raft_core::snapshot::{Sink, Source, SourceError};
use send_wrapper::SendWrapper;
use xxhash_rust::xxh3::xxh3_64;

pub(crate) type Shared = Rc<RefCell<dyn State>>;
pub(crate) type Frozen = Mutex<dyn Fn(&mut dyn Sink) -> Result<(), StoreError> + Send>;
type Query = SendWrapper<Rc<dyn Any>>;
/// An answer of any type.
pub(crate) type Opaque = SendWrapper<Box<dyn Any>>;
type Around = Box<dyn Fn(&mut dyn FnMut())>;

thread_local! {
    pub(crate) static VISIT: RefCell<Visit> = RefCell::default();
}

/// What the host tells the state machine of a job, and what it learns.
#[derive(Default)]
pub(crate) struct Visit {
    pub(crate) state: Option<Shared>,
    /// The next command panics with [`Planned`].
    pub(crate) panics: bool,
    /// It is added to each digest.
    pub(crate) difference: u64,
    /// The built-in service makes a snapshot this much longer.
    pub(crate) ballast: u64,
    /// Wake-ups are a load, and end with that of the clients: a state with a later time asks for none. So all replicas agree on the last one.
    pub(crate) rests_after: Option<Time>,
    /// The latest time of the state.
    pub(crate) time: Time,
    /// An index, with the hash of its command; or without, if the state was replaced.
    pub(crate) steps: Vec<(Index, Option<u64>)>,
    pub(crate) image: Option<Weak<Frozen>>,
}

/// The payload of a panic that is a fault.
pub(crate) struct Planned;

/// A query for the index of the last command, which [`Hosted`] answers for any state machine.
pub(crate) struct LastIndex;

/// A state machine in a run.
pub struct Hosted {
    pub(crate) state: Shared,
    /// The index of its last command.
    last: Index,
    around_open: Around,
}

impl Hosted {
    /// Wraps an empty state machine, or one with a store.
    pub fn new<S: StateMachine + 'static>(state: S) -> Hosted {
        Hosted::of(Rc::new(RefCell::new(Typed(state))))
    }

    /// `around` gets the call that opens the store, and must make it.
    #[must_use]
    pub fn around_open(self, around: impl Fn(&mut dyn FnMut()) + 'static) -> Hosted {
        Hosted { around_open: Box::new(around), ..self }
    }

    fn of(state: Shared) -> Hosted {
        Hosted { state, last: Index(0), around_open: Box::new(|open| open()) }
    }

    fn inner(&self) -> RefMut<'_, dyn State> {
        self.state.borrow_mut()
    }

    fn step(&mut self, index: Index, command: Option<u64>) {
        self.last = index;
        VISIT.with_borrow_mut(|visit| visit.steps.push((index, command)));
    }

    fn answer(&self, query: &dyn Any) -> Result<Opaque, StoreError> {
        let answer = if query.is::<LastIndex>() { Box::new(self.last) } else { self.inner().query(query)? };
        Ok(SendWrapper::new(answer))
    }

    fn image(&self) -> Result<(Index, Arc<Frozen>), StoreError> {
        let image = self.inner().freeze()?;
        VISIT.with_borrow_mut(|visit| visit.image = Some(Arc::downgrade(&image)));
        Ok((self.last, image))
    }
}

/// A wake-up that is further away is no load, so it stays when the load ends.
const FAR: Duration = Duration::from_hours(1);
const IN_MEMORY: &str = "only a store fails";

fn read_index(input: &mut dyn Source) -> Result<Index, SourceError> {
    let mut bytes = [0; 8];
    input.read(&mut bytes).map(|_| Index(u64::from_le_bytes(bytes)))
}

impl StateMachine for Hosted {
    /// Padding may follow the command.
    type Command = Bytes;
    type Response = Vec<u8>;
    type Query = Query;
    type Answer = Opaque;
    type Image = (Index, Arc<Frozen>);
    /// `restore` tells the judge that the replica has a new state.
    const READ_BACK_BYTES_MAX: u64 = 0;

    fn apply(&mut self, index: Index, command: Bytes) -> Vec<u8> {
        Store::apply(self, index, command).expect(IN_MEMORY)
    }

    fn query(&self, query: Query) -> Opaque {
        self.answer(&**query).expect(IN_MEMORY)
    }

    fn freeze(&self) -> Self::Image {
        self.image().expect(IN_MEMORY)
    }

    fn write(image: &Self::Image, out: &mut dyn Sink) {
        Hosted::try_write(image, out).expect(IN_MEMORY);
    }

    fn try_write((last, image): &Self::Image, out: &mut dyn Sink) -> Result<(), StoreError> {
        out.write(&last.0.to_le_bytes());
        image.lock().unwrap_or_else(PoisonError::into_inner)(out)
    }

    fn restore(input: &mut dyn Source) -> Result<Hosted, SourceError> {
        let (last, old) = (read_index(input)?, VISIT.with_borrow(|visit| visit.state.clone()));
        let mut new = Hosted::of(old.expect("a replica that restores has a state").borrow().restore(input)?);
        VISIT.with_borrow_mut(|visit| visit.state = Some(Rc::clone(&new.state)));
        new.step(last, None);
        Ok(new)
    }

    fn digest(&self) -> Option<u64> {
        self.inner().digest().map(|digest| digest ^ VISIT.with_borrow(|visit| visit.difference))
    }

    /// A fault makes the digest wrong, and not the data, so the output of `write` is never compared.
    fn comparison(&self) -> Comparison {
        Comparison::by(self.digest().unwrap_or_else(|| VISIT.with_borrow(|visit| visit.difference)))
    }

    fn time(&self) -> Option<Time> {
        self.inner().time()
    }

    fn advance(&mut self, now: Now) {
        self.inner().advance(now).expect(IN_MEMORY);
    }

    fn wake_at(&self) -> Option<Time> {
        let (time, at) = (self.time().unwrap_or_default(), self.inner().wake_at());
        VISIT.with_borrow_mut(|visit| {
            visit.time = visit.time.max(time);
            at.filter(|at| visit.rests_after.is_none_or(|last| time <= last) || at.since(time) > FAR)
        })
    }

    fn store(&mut self) -> Option<&mut dyn Store<Hosted>> {
        if self.inner().has_store() { Some(self) } else { None }
    }
}

impl Store<Hosted> for Hosted {
    fn open(&mut self) -> Result<Stored, StoreError> {
        let mut stored = Err(StoreError::new("the service has not opened the store"));
        (self.around_open)(&mut || stored = self.inner().open());
        stored.inspect(|stored| self.step(stored.index(), None))
    }

    fn advance(&mut self, now: Now) -> Result<(), StoreError> {
        self.inner().advance(now)
    }

    fn apply(&mut self, index: Index, command: Bytes) -> Result<Vec<u8>, StoreError> {
        if VISIT.with_borrow(|visit| visit.panics) {
            resume_unwind(Box::new(Planned));
        }
        self.step(index, Some(xxh3_64(&command)));
        self.inner().apply(index, &command)
    }

    fn commit(&mut self, mark: &Mark) -> Result<(), StoreError> {
        self.inner().commit(mark)
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        self.inner().sync()
    }

    fn query(&mut self, query: Query) -> Result<Opaque, StoreError> {
        self.answer(&**query)
    }

    fn freeze(&mut self) -> Result<(Index, Arc<Frozen>), StoreError> {
        self.image()
    }

    fn install(&mut self, input: &mut dyn Source, mark: &Mark) -> Result<(), StoreError> {
        read_index(input)?;
        self.inner().install(input, mark)?;
        self.step(mark.index(), None);
        Ok(())
    }
}

/// The calls of a state machine, or of its store if it has one.
pub(crate) trait State {
    fn as_any(&mut self) -> &mut dyn Any;
    fn apply(&mut self, index: Index, command: &[u8]) -> Result<Vec<u8>, StoreError>;
    fn query(&mut self, query: &dyn Any) -> Result<Box<dyn Any>, StoreError>;
    fn freeze(&mut self) -> Result<Arc<Frozen>, StoreError>;
    fn restore(&self, input: &mut dyn Source) -> Result<Shared, SourceError>;
    fn digest(&self) -> Option<u64>;
    fn time(&self) -> Option<Time>;
    fn advance(&mut self, now: Now) -> Result<(), StoreError>;
    fn wake_at(&self) -> Option<Time>;
    fn has_store(&mut self) -> bool;
    fn open(&mut self) -> Result<Stored, StoreError>;
    fn commit(&mut self, mark: &Mark) -> Result<(), StoreError>;
    fn sync(&mut self) -> Result<(), StoreError>;
    fn install(&mut self, input: &mut dyn Source, mark: &Mark) -> Result<(), StoreError>;
}

struct Typed<S>(S);

impl<S: StateMachine> Typed<S> {
    fn store(&mut self) -> &mut dyn Store<S> {
        self.0.store().expect("only a store gets this call")
    }
}

impl<S: StateMachine + 'static> State for Typed<S> {
    fn as_any(&mut self) -> &mut dyn Any {
        &mut self.0
    }

    fn apply(&mut self, index: Index, command: &[u8]) -> Result<Vec<u8>, StoreError> {
        let command = postcard::from_bytes(command).expect("a command can be read back with postcard");
        let response =
            if self.has_store() { self.store().apply(index, command)? } else { self.0.apply(index, command) };
        Ok(postcard::to_allocvec(&response).expect("a response can be encoded with postcard"))
    }

    fn query(&mut self, query: &dyn Any) -> Result<Box<dyn Any>, StoreError> {
        let query = query.downcast_ref::<S::Query>().expect("the service has made it").clone();
        Ok(Box::new(if self.has_store() { self.store().query(query)? } else { self.0.query(query) }))
    }

    fn freeze(&mut self) -> Result<Arc<Frozen>, StoreError> {
        let image = if self.has_store() { self.store().freeze()? } else { self.0.freeze() };
        Ok(Arc::new(Mutex::new(move |out: &mut dyn Sink| S::try_write(&image, out))))
    }

    fn restore(&self, input: &mut dyn Source) -> Result<Shared, SourceError> {
        Ok(Rc::new(RefCell::new(Typed(S::restore(input)?))))
    }

    fn digest(&self) -> Option<u64> {
        self.0.digest()
    }

    fn time(&self) -> Option<Time> {
        self.0.time()
    }

    fn advance(&mut self, now: Now) -> Result<(), StoreError> {
        match self.0.store() {
            Some(store) => store.advance(now)?,
            None => self.0.advance(now),
        }
        Ok(())
    }

    fn wake_at(&self) -> Option<Time> {
        self.0.wake_at()
    }

    fn has_store(&mut self) -> bool {
        self.0.store().is_some()
    }

    fn open(&mut self) -> Result<Stored, StoreError> {
        self.store().open()
    }

    fn commit(&mut self, mark: &Mark) -> Result<(), StoreError> {
        self.store().commit(mark)
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        self.store().sync()
    }

    fn install(&mut self, input: &mut dyn Source, mark: &Mark) -> Result<(), StoreError> {
        self.store().install(input, mark)
    }
}
