//! A list of tokens in redb, with padding that gives the store its size.

use std::fs::{self, File};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use raft_net::raft_redb::redb::{
    ReadTransaction, ReadableTable, ReadableTableMetadata, TableDefinition, WriteTransaction,
};
use raft_net::raft_redb::{Now, OnDisk, Redb, RedbMachine, StateTable, StoreError};
use raft_net_groups::{Seat, States};
use serde::{Deserialize, Serialize};

/// A row of padding nearly fills four pages.
pub(crate) const ROW_BYTES: u64 = 16_000;
const CACHE_BYTES: usize = 256 << 10;
const TOKENS: TableDefinition<u64, u64> = TableDefinition::new("tokens");
const PADDING: TableDefinition<u64, &[u8]> = TableDefinition::new("padding");

/// Counts the commands that have written padding in this process. A replica that has padding without such a command has received a copy.
pub(super) static FILLS_APPLIED: AtomicU64 = AtomicU64::new(0);

pub(super) type Store = OnDisk<Redb<Padded>>;

pub(super) struct Padded;

#[derive(Clone, Serialize, Deserialize)]
pub(super) enum Change {
    /// The response is the position of the token.
    Add(u64),
    /// Adds rows of padding until there are this many. The text only makes the command long.
    Fill(u64, String),
}

#[derive(Clone)]
pub(super) enum Question {
    Tokens,
    IntactRows,
}

impl RedbMachine for Padded {
    type Command = Change;
    type Response = u64;
    type Query = Question;
    type Answer = Vec<u64>;
    const TABLES: &[&dyn StateTable] = &[&TOKENS, &PADDING];

    fn apply(&self, state: &WriteTransaction, _: Now, change: Change) -> Result<u64, StoreError> {
        match change {
            Change::Add(token) => {
                let mut tokens = state.open_table(TOKENS)?;
                let position = tokens.len()?;
                tokens.insert(position, token)?;
                Ok(position)
            }
            Change::Fill(rows, _) => {
                let mut padding = state.open_table(PADDING)?;
                let before = padding.len()?;
                FILLS_APPLIED.fetch_add((before < rows).into(), SeqCst);
                for row in before..rows {
                    padding.insert(row, &content(row)[..])?;
                }
                Ok(before)
            }
        }
    }

    fn query(&self, state: &ReadTransaction, question: Question) -> Result<Vec<u64>, StoreError> {
        match question {
            Question::Tokens => state.open_table(TOKENS)?.iter()?.map(|row| Ok(row?.1.value())).collect(),
            Question::IntactRows => {
                let mut intact = 0;
                for row in state.open_table(PADDING)?.iter()? {
                    let (number, bytes) = row?;
                    intact += u64::from(bytes.value() == content(number.value()));
                }
                Ok(vec![intact])
            }
        }
    }
}

fn content(row: u64) -> Vec<u8> {
    vec![row as u8 | 0x80; ROW_BYTES as usize]
}

pub(super) struct Stores(pub(super) PathBuf);

impl Stores {
    fn path(&self, seat: &Seat) -> PathBuf {
        self.0.join(format!("{:x}-{:x}.redb", seat.group.0, seat.member.incarnation.0))
    }
}

impl States<Store> for Stores {
    fn open(&self, seat: &Seat) -> Result<Store, StoreError> {
        Redb::open_with_cache(self.path(seat), CACHE_BYTES, Padded).map(OnDisk)
    }

    fn remove(&self, seat: &Seat) -> Result<(), StoreError> {
        if fs::exists(self.path(seat))? {
            fs::remove_file(self.path(seat))?;
        }
        Ok(File::open(&self.0)?.sync_all()?)
    }
}
