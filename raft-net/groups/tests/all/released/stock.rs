//! The state machines that wrote `stock-ef7c1de1.tar.gz`: an inventory whose reservations expire.
//!
//! A `Shelf` is the state of one shard, or of a whole unsharded service.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_net::{NodeId, Now, PlainMachine, Time};
use raft_net_groups::GroupId;
use serde::{Deserialize, Serialize};

mod disk;
pub(crate) use disk::ShelfOnDisk;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Command {
    Receive {
        item: String,
        pieces: u64,
    },
    Reserve {
        item: String,
        pieces: u64,
        ttl: Duration,
    },
    Sell {
        token: u64,
    },
    Release {
        token: u64,
    },
    /// Fills an empty shelf. This is how a restored backup gets into a new group.
    Load(Shelf),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Reply {
    Done,
    Reserved { token: u64 },
    TooFew,
    NoHold,
    NotEmpty,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Query {
    Item(String),
    All,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Answer {
    Item(Item),
    All(Shelf),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Item {
    pub(crate) received: u64,
    pub(crate) free: u64,
    pub(crate) sold: u64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Hold {
    pub(crate) item: String,
    pub(crate) pieces: u64,
    pub(crate) until: Time,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Shelf {
    pub(crate) items: BTreeMap<String, Item>,
    /// By token.
    pub(crate) holds: BTreeMap<u64, Hold>,
    pub(crate) time: Time,
    /// The token of the last entry: `offset` plus its index.
    pub(crate) token: u64,
    /// A new group begins at index 1 again. This keeps its tokens above those of the shelf that it has loaded.
    pub(crate) offset: u64,
}

impl Shelf {
    /// The same shelf in a group with another time and other indexes.
    fn carried_to(mut self, time: Time, index: u64) -> Shelf {
        for hold in self.holds.values_mut() {
            hold.until = time + hold.until.since(self.time);
        }
        Shelf { time, offset: self.token, token: self.token + index, ..self }
    }

    fn end_hold(&mut self, token: u64, is_sold: bool) -> Reply {
        let Some(hold) = self.holds.remove(&token) else { return Reply::NoHold };
        let item = self.items.entry(hold.item).or_default();
        *(if is_sold { &mut item.sold } else { &mut item.free }) += hold.pieces;
        Reply::Done
    }
}

/// A hold lasts for a moment at least.
fn deadline(now: Time, ttl: Duration) -> Time {
    now + ttl.max(Duration::from_micros(1))
}

impl PlainMachine for Shelf {
    type Command = Command;
    type Response = Reply;
    type Query = Query;
    type Answer = Answer;

    fn apply(&mut self, command: Command) -> Reply {
        match command {
            Command::Receive { item, pieces } => {
                let item = self.items.entry(item).or_default();
                (item.received, item.free) = (item.received + pieces, item.free + pieces);
                Reply::Done
            }
            Command::Reserve { item, pieces, ttl } => match self.items.get_mut(&item) {
                Some(counts) if counts.free >= pieces => {
                    counts.free -= pieces;
                    self.holds.insert(self.token, Hold { item, pieces, until: deadline(self.time, ttl) });
                    Reply::Reserved { token: self.token }
                }
                _ => Reply::TooFew,
            },
            Command::Sell { token } => self.end_hold(token, true),
            Command::Release { token } => self.end_hold(token, false),
            Command::Load(_) if !self.items.is_empty() => Reply::NotEmpty,
            Command::Load(shelf) => {
                *self = shelf.carried_to(self.time, self.token - self.offset);
                Reply::Done
            }
        }
    }

    fn query(&self, query: Query) -> Answer {
        match query {
            Query::Item(name) => Answer::Item(self.items.get(&name).copied().unwrap_or_default()),
            Query::All => Answer::All(self.clone()),
        }
    }

    fn time(&self) -> Option<Time> {
        Some(self.time)
    }

    fn advance(&mut self, now: Now) {
        (self.time, self.token) = (now.time, self.offset + now.index.0);
        let due = self.holds.iter().filter(|(_, hold)| hold.until <= now.time).map(|(token, _)| *token);
        for token in due.collect::<Vec<_>>() {
            self.end_hold(token, false);
        }
    }

    fn wake_at(&self) -> Option<Time> {
        self.holds.values().map(|hold| hold.until).min()
    }
}

/// The group of a shard, and its nodes.
pub(crate) type Place = (GroupId, [NodeId; 3]);

/// The state of the root cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ShardMap(BTreeMap<u64, Place>);

impl PlainMachine for ShardMap {
    type Command = (u64, Place);
    type Response = ();
    type Query = u64;
    type Answer = Option<Place>;
    const IS_QUICK: bool = true;

    fn apply(&mut self, (shard, place): (u64, Place)) {
        self.0.insert(shard, place);
    }

    fn query(&self, shard: u64) -> Option<Place> {
        self.0.get(&shard).copied()
    }
}
