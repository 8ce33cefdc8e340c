//! The same shelf in redb.

use raft_net::raft_redb::redb::{ReadTransaction, ReadableTable, TableDefinition, WriteTransaction};
use raft_net::raft_redb::{Now, RedbMachine, StateTable, StoreError, Time};
use raft_net::snapshot::{Source, read_value};

use super::{Answer, Command, Hold, Item, Query, Reply, Shelf, deadline};

/// Received, free and sold.
const ITEMS: TableDefinition<&str, (u64, u64, u64)> = TableDefinition::new("items");
/// Item, pieces and deadline, by token.
const HOLDS: TableDefinition<u64, (&str, u64, u64)> = TableDefinition::new("holds");
/// Deadline and token.
const DUE: TableDefinition<(u64, u64), ()> = TableDefinition::new("due");
/// One row: time, token and offset.
const CLOCK: TableDefinition<u64, (u64, u64, u64)> = TableDefinition::new("clock");

#[derive(Clone, Copy, Debug)]
pub(crate) struct ShelfOnDisk;

fn item((received, free, sold): (u64, u64, u64)) -> Item {
    Item { received, free, sold }
}

fn get(state: &WriteTransaction, name: &str) -> Result<Option<Item>, StoreError> {
    Ok(state.open_table(ITEMS)?.get(name)?.map(|row| item(row.value())))
}

fn put(state: &WriteTransaction, name: &str, item: Item) -> Result<(), StoreError> {
    state.open_table(ITEMS)?.insert(name, (item.received, item.free, item.sold))?;
    Ok(())
}

fn offset(state: &WriteTransaction) -> Result<u64, StoreError> {
    Ok(state.open_table(CLOCK)?.get(0)?.map_or(0, |row| row.value().2))
}

fn put_hold(state: &WriteTransaction, token: u64, hold: &Hold) -> Result<(), StoreError> {
    state.open_table(HOLDS)?.insert(token, (&*hold.item, hold.pieces, hold.until.as_micros()))?;
    state.open_table(DUE)?.insert((hold.until.as_micros(), token), ())?;
    Ok(())
}

fn end_hold(state: &WriteTransaction, token: u64, is_sold: bool) -> Result<Reply, StoreError> {
    let mut holds = state.open_table(HOLDS)?;
    let Some(row) = holds.remove(token)? else { return Ok(Reply::NoHold) };
    let (name, pieces, until) = row.value();
    state.open_table(DUE)?.remove((until, token))?;
    let mut item = get(state, name)?.unwrap_or_default();
    *(if is_sold { &mut item.sold } else { &mut item.free }) += pieces;
    put(state, name, item)?;
    Ok(Reply::Done)
}

fn first_due(state: &WriteTransaction) -> Result<Option<(u64, u64)>, StoreError> {
    Ok(state.open_table(DUE)?.first()?.map(|(key, _)| key.value()))
}

fn fill(state: &WriteTransaction, shelf: &Shelf) -> Result<(), StoreError> {
    shelf.items.iter().try_for_each(|(name, item)| put(state, name, *item))?;
    shelf.holds.iter().try_for_each(|(token, hold)| put_hold(state, *token, hold))?;
    state.open_table(CLOCK)?.insert(0, (shelf.time.as_micros(), shelf.token, shelf.offset))?;
    Ok(())
}

impl RedbMachine for ShelfOnDisk {
    type Command = Command;
    type Response = Reply;
    type Query = Query;
    type Answer = Answer;
    const TABLES: &[&dyn StateTable] = &[&ITEMS, &HOLDS, &DUE, &CLOCK];
    const KEEPS_TIME: bool = true;
    const REPLACES_TABLES: bool = false;

    fn apply(&self, state: &WriteTransaction, now: Now, command: Command) -> Result<Reply, StoreError> {
        match command {
            Command::Receive { item, pieces } => {
                let old = get(state, &item)?.unwrap_or_default();
                put(state, &item, Item { received: old.received + pieces, free: old.free + pieces, ..old })?;
                Ok(Reply::Done)
            }
            Command::Reserve { item, pieces, ttl } => match get(state, &item)? {
                Some(old) if old.free >= pieces => {
                    let token = offset(state)? + now.index.0;
                    put(state, &item, Item { free: old.free - pieces, ..old })?;
                    put_hold(state, token, &Hold { item, pieces, until: deadline(now.time, ttl) })?;
                    Ok(Reply::Reserved { token })
                }
                _ => Ok(Reply::TooFew),
            },
            Command::Sell { token } => end_hold(state, token, true),
            Command::Release { token } => end_hold(state, token, false),
            Command::Load(shelf) => {
                if state.open_table(ITEMS)?.first()?.is_some() {
                    return Ok(Reply::NotEmpty);
                }
                fill(state, &shelf.carried_to(now.time, now.index.0))?;
                Ok(Reply::Done)
            }
        }
    }

    fn query(&self, state: &ReadTransaction, query: Query) -> Result<Answer, StoreError> {
        let items = state.open_table(ITEMS)?;
        if let Query::Item(name) = query {
            return Ok(Answer::Item(items.get(&*name)?.map(|row| item(row.value())).unwrap_or_default()));
        }
        let (time, token, offset) = state.open_table(CLOCK)?.get(0)?.map_or((0, 0, 0), |row| row.value());
        let mut shelf = Shelf { time: Time::from_micros(time), token, offset, ..Shelf::default() };
        for row in items.iter()? {
            let (name, counts) = row?;
            shelf.items.insert(name.value().to_owned(), item(counts.value()));
        }
        let holds = state.open_table(HOLDS)?;
        for row in holds.iter()? {
            let (token, hold) = row?;
            let (name, pieces, until) = hold.value();
            shelf.holds.insert(
                token.value(),
                Hold { item: name.to_owned(), pieces, until: Time::from_micros(until) },
            );
        }
        Ok(Answer::All(shelf))
    }

    fn advance(&self, state: &WriteTransaction, now: Now) -> Result<(), StoreError> {
        let offset = offset(state)?;
        state.open_table(CLOCK)?.insert(0, (now.time.as_micros(), offset + now.index.0, offset))?;
        while let Some((_, token)) = first_due(state)?.filter(|(until, _)| *until <= now.time.as_micros()) {
            end_hold(state, token, false)?;
        }
        Ok(())
    }

    fn wake_at(&self, state: &WriteTransaction) -> Result<Option<Time>, StoreError> {
        Ok(first_due(state)?.map(|(until, _)| Time::from_micros(until)))
    }

    fn import(&self, state: &WriteTransaction, snapshot: &mut dyn Source) -> Result<Time, StoreError> {
        let shelf: Shelf = read_value(snapshot).map_err(|error| StoreError::new(format!("{error:?}")))?;
        fill(state, &shelf)?;
        Ok(shelf.time)
    }
}
