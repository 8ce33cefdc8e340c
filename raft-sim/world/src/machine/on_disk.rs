//! An observed state on disk: in the user's store if the machine has one, and otherwise in the simulator's.

use bytes::Bytes;
use raft_core::Index;
use raft_core::replica::store::{Mark, Store, StoreError, Stored};
use raft_core::replica::{Now, StateMachine};
use raft_core::snapshot::Source;

use super::{ImageOf, Observed, Padded, Unread, read_head, snapshot_of};

impl<S: StateMachine> Observed<S> {
    /// The state as the simulator's store keeps it. That of a snapshot has ballast too.
    fn kept_bytes(inner: &S, difference: u64) -> Bytes {
        [&difference.to_le_bytes()[..], &[0; 4], &snapshot_of(inner)].concat().into()
    }

    /// Replaces the state, and returns its bytes for the simulator's store.
    fn load(&mut self, input: &mut dyn Source) -> Result<Bytes, StoreError> {
        let restored = Observed::<S>::restore(input)?;
        self.inner = restored.inner;
        (self.observations.ballast, self.observations.difference) =
            (restored.observations.ballast, restored.observations.difference);
        Ok(Observed::kept_bytes(&self.inner, self.observations.difference))
    }
}

impl<S: StateMachine> Store<Observed<S>> for Observed<S> {
    fn open(&mut self) -> Result<Stored, StoreError> {
        let Some(kept) = self.observations.model.as_ref().map(|model| model.synced.clone()) else {
            return users(&mut self.inner).open();
        };
        kept.state.map(|state| self.load(&mut Unread(&state))).transpose()?;
        Ok(kept.stored)
    }

    fn advance(&mut self, now: Now) -> Result<(), StoreError> {
        match self.inner.store() {
            Some(store) => store.advance(now)?,
            None => self.inner.advance(now),
        }
        Ok(())
    }

    fn apply(&mut self, index: Index, padded: Padded<S::Command>) -> Result<S::Response, StoreError> {
        let Some(store) = self.inner.store() else { return Ok(StateMachine::apply(self, index, padded)) };
        // A store has no digest within a batch.
        let applied = self.observations.begin(index, &padded);
        let response = store.apply(index, padded.command)?;
        self.observations.end(applied, &response);
        Ok(response)
    }

    fn commit(&mut self, mark: &Mark) -> Result<(), StoreError> {
        let difference = self.observations.difference;
        match &mut self.observations.model {
            Some(model) => model.commit(mark, || Observed::kept_bytes(&self.inner, difference)),
            None => users(&mut self.inner).commit(mark),
        }
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        let difference = self.observations.difference;
        match &mut self.observations.model {
            Some(model) => model.sync(Observed::kept_bytes(&self.inner, difference)),
            None => users(&mut self.inner).sync(),
        }
    }

    fn query(&mut self, query: S::Query) -> Result<S::Answer, StoreError> {
        match self.inner.store() {
            Some(store) => store.query(query),
            None => Ok(self.inner.query(query)),
        }
    }

    fn freeze(&mut self) -> Result<ImageOf<S>, StoreError> {
        let image = match self.inner.store() {
            Some(store) => store.freeze()?,
            None => self.inner.freeze(),
        };
        Ok(self.with_ballast(image))
    }

    fn install(&mut self, input: &mut dyn Source, mark: &Mark) -> Result<(), StoreError> {
        if let Some(store) = self.inner.store() {
            let (ballast, difference) = read_head(input)?;
            store.install(input, mark)?;
            (self.observations.ballast, self.observations.difference) = (ballast, difference);
            return Ok(());
        }
        let state = self.load(input)?;
        self.observations.model.as_mut().map_or(Ok(()), |model| model.install(mark, state))
    }
}

fn users<S: StateMachine>(inner: &mut S) -> &mut dyn Store<S> {
    inner.store().expect("a state on disk is in one of the two stores")
}
