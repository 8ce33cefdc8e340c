//! A state machine whose store has only the notes that the test gives it.

use raft_core::Index;
use raft_core::replica::store::{Mark, Store, StoreError, Stored};
use raft_core::replica::{Now, StateMachine};
use raft_core::snapshot::{Sink, Source, SourceError};

/// A state without content. With notes, it is in a store.
pub(super) struct Empty(pub(super) Option<Stored>);

#[rustfmt::skip]
impl StateMachine for Empty {
    type Command = ();
    type Response = ();
    type Query = ();
    type Answer = ();
    type Image = ();
    fn apply(&mut self, _: Index, (): ()) {}
    fn query(&self, (): ()) {}
    fn freeze(&self) {}
    fn write((): &(), _: &mut dyn Sink) {}
    fn restore(_: &mut dyn Source) -> Result<Empty, SourceError> { Ok(Empty(None)) }
    fn store(&mut self) -> Option<&mut dyn Store<Empty>> { Some(self.0.as_mut()?) }
}

#[rustfmt::skip]
impl Store<Empty> for Stored {
    fn open(&mut self) -> Result<Stored, StoreError> { Ok(self.clone()) }
    fn advance(&mut self, _: Now) -> Result<(), StoreError> { Ok(()) }
    fn apply(&mut self, _: Index, (): ()) -> Result<(), StoreError> { Ok(()) }
    fn commit(&mut self, _: &Mark) -> Result<(), StoreError> { Ok(()) }
    fn sync(&mut self) -> Result<(), StoreError> { Ok(()) }
    fn query(&mut self, (): ()) -> Result<(), StoreError> { Ok(()) }
    fn freeze(&mut self) -> Result<(), StoreError> { Ok(()) }
    fn install(&mut self, _: &mut dyn Source, _: &Mark) -> Result<(), StoreError> { Ok(()) }
}
