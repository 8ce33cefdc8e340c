//! An observed state on disk: in the user's store if the machine has one, and otherwise in the simulator's.

use bytes::Bytes;
use raft_core::Index;
use raft_core::replica::store::{Mark, Store, StoreError, Stored};
use raft_core::replica::{Now, StateMachine};
use raft_core::snapshot::Source;

use super::model::Call;
use super::{Head, ImageOf, Observed, Padded, Unread, Written};

impl<S: StateMachine> Observed<S> {
    /// The state as the simulator's store keeps it. That of a snapshot has ballast too.
    fn kept_bytes(inner: &S, head: &Head) -> Bytes {
        let mut bytes = Written(Vec::new());
        Head { ballast: Bytes::new(), ..*head }.write(&mut bytes);
        S::write(&inner.freeze(), &mut bytes);
        bytes.0.into()
    }

    fn call_model(&mut self, call: Call) -> Result<(), StoreError> {
        self.observations.model.as_mut().map_or(Ok(()), |model| model.call(call))
    }

    /// Replaces the state, and returns its bytes for the simulator's store.
    fn load(&mut self, input: &mut dyn Source) -> Result<Bytes, StoreError> {
        let restored = Observed::<S>::restore(input)?;
        (self.inner, self.observations.head) = (restored.inner, restored.observations.head);
        Ok(Observed::kept_bytes(&self.inner, &self.observations.head))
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
        self.call_model(Call::Advance)?;
        match self.inner.store() {
            Some(store) => store.advance(now)?,
            None => self.inner.advance(now),
        }
        self.observations.advance(now);
        Ok(())
    }

    fn apply(&mut self, index: Index, padded: Padded<S::Command>) -> Result<S::Response, StoreError> {
        self.call_model(Call::Apply)?;
        let Some(store) = self.inner.store() else { return Ok(StateMachine::apply(self, index, padded)) };
        // A store has no digest within a batch.
        let applied = self.observations.begin(index, &padded);
        let response = store.apply(index, padded.command)?;
        self.observations.applied.push(applied);
        Ok(response)
    }

    fn commit(&mut self, mark: &Mark) -> Result<(), StoreError> {
        let head = &self.observations.head;
        match &mut self.observations.model {
            Some(model) => model.commit(mark, || Observed::kept_bytes(&self.inner, head)),
            None => users(&mut self.inner).commit(mark),
        }
    }

    fn sync(&mut self) -> Result<(), StoreError> {
        let head = &self.observations.head;
        match &mut self.observations.model {
            Some(model) => model.sync(Observed::kept_bytes(&self.inner, head)),
            None => users(&mut self.inner).sync(),
        }
    }

    fn query(&mut self, query: S::Query) -> Result<S::Answer, StoreError> {
        self.call_model(Call::Query)?;
        match self.inner.store() {
            Some(store) => store.query(query),
            None => Ok(self.inner.query(query)),
        }
    }

    fn freeze(&mut self) -> Result<ImageOf<S>, StoreError> {
        self.call_model(Call::Freeze)?;
        let image = match self.inner.store() {
            Some(store) => store.freeze()?,
            None => self.inner.freeze(),
        };
        Ok(self.with_ballast(image))
    }

    fn install(&mut self, input: &mut dyn Source, mark: &Mark) -> Result<(), StoreError> {
        if let Some(store) = self.inner.store() {
            let head = Head::read(input)?;
            store.install(input, mark)?;
            self.observations.head = head;
            return Ok(());
        }
        let state = self.load(input)?;
        self.observations.model.as_mut().map_or(Ok(()), |model| model.install(mark, state))
    }
}

fn users<S: StateMachine>(inner: &mut S) -> &mut dyn Store<S> {
    inner.store().expect("a state on disk is in one of the two stores")
}
