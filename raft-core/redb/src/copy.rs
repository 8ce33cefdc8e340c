//! The bytes in which a state travels to another member.
//!
//! ```text
//! copy  = "raftredb", version 1 (1 byte), time in microseconds (8 bytes), { table }, 0
//! table = 1, field "name<key type, value type>" (with "multimap " before it for such a table), { 2, field key, field value }
//! field = length (4 bytes), bytes
//! ```
//!
//! Numbers are little-endian. Tables are in the order of their names, and rows in the order of their keys. Empty tables are left
//! out: so a version with a new table can send copies to an older one, until it uses that table. The snapshot around a copy has
//! the checksums.

use raft_core::replica::Time;
use raft_core::replica::store::StoreError;
use raft_core::snapshot::{Sink, Source, SourceError};
use redb::{ReadTransaction, WriteTransaction};

use crate::fields::{Fields, write_field};
use crate::machine::RedbMachine;
use crate::tables::StateTable;
use crate::{catalog, head};

const MAGIC: [u8; 8] = *b"raftredb";
const VERSION: u8 = 1;
const END: u8 = 0;
const TABLE: u8 = 1;
const ROW: u8 = 2;

/// The store need not have been opened, so all is taken from the transaction.
pub(crate) fn write(
    state: &ReadTransaction,
    tables: &[&dyn StateTable],
    out: &mut dyn Sink,
) -> Result<(), StoreError> {
    let (time, used) = (head::time(state)?, catalog::names_with_rows(state)?);
    if time.is_none() && catalog::names_in(state)?.is_empty() {
        return Err(StoreError::new("the store is new, and has no state to copy; check its path"));
    }
    let unlisted = used.iter().find(|name| tables.iter().all(|table| table.table_name() != *name));
    // Of a database that no replica has written, only the listed tables are wanted.
    if let Some(name) = unlisted.filter(|_| time.is_some()) {
        return Err(catalog::unlisted(name));
    }
    out.write(&MAGIC);
    out.write(&[VERSION]);
    out.write(&time.unwrap_or_default().as_micros().to_le_bytes());
    let mut tables = tables.to_vec();
    tables.retain(|table| used.iter().any(|name| name == table.table_name()));
    tables.sort_by_key(|table| table.table_name());
    for table in tables {
        out.write(&[TABLE]);
        write_field(signature(table).as_bytes(), out)?;
        table.scan(state, &mut |key, value| {
            out.write(&[ROW]);
            write_field(key, out)?;
            write_field(value, out)
        })?;
    }
    out.write(&[END]);
    Ok(())
}

/// Fills empty tables from a copy, or lets the machine import what is none. Returns the time of the state.
pub(crate) fn read<T: RedbMachine>(
    machine: &T,
    state: &WriteTransaction,
    input: &mut dyn Source,
) -> Result<Time, StoreError> {
    let mut magic = [0; MAGIC.len()];
    let count = input.read(&mut magic)?;
    if magic != MAGIC {
        return machine.import(state, &mut Rewound { taken: &magic[..count], rest: input });
    }
    let mut fields = Fields::new(input, count as u64);
    let [version] = fields.array()?;
    if version != VERSION {
        return Err(StoreError::new(format_args!(
            "the copy has version {version}, and this program knows {VERSION}; upgrade this member"
        )));
    }
    let time = Time::from_micros(u64::from_le_bytes(fields.array()?));
    read_tables(state, T::TABLES, &mut fields)?;
    fields.finish()?;
    Ok(time)
}

fn read_tables(
    state: &WriteTransaction,
    tables: &[&dyn StateTable],
    fields: &mut Fields<'_>,
) -> Result<(), StoreError> {
    let ([mut tag], mut wanted) = (fields.array()?, Vec::new());
    while tag == TABLE {
        fields.field(&mut wanted)?;
        let Some(table) = tables.iter().find(|table| signature(**table).as_bytes() == wanted) else {
            return Err(StoreError::new(format_args!(
                "the copy has the table {:.200}, which is not in `RedbMachine::TABLES` with these types; run the sender's version",
                String::from_utf8_lossy(&wanted)
            )));
        };
        table.fill(state, &mut |key, value| {
            [tag] = fields.array()?;
            if tag == ROW {
                fields.field(key)?;
                fields.field(value)?;
            }
            Ok(tag == ROW)
        })?;
    }
    if tag == END { Ok(()) } else { Err(fields.malformed(format_args!("the tag {tag} is not expected"))) }
}

fn signature(table: &dyn StateTable) -> String {
    format!("{}{table}", if table.is_multimap() { "multimap " } else { "" })
}

/// A source whose first bytes were read already.
struct Rewound<'a> {
    taken: &'a [u8],
    rest: &'a mut dyn Source,
}

impl Source for Rewound<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize, SourceError> {
        let (first, others) = buffer.split_at_mut(self.taken.len().min(buffer.len()));
        first.copy_from_slice(&self.taken[..first.len()]);
        self.taken = &self.taken[first.len()..];
        Ok(first.len() + self.rest.read(others)?)
    }
}
