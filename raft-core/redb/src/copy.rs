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
use crate::tables::StateTable;
use crate::transactions::Transactions;
use crate::{catalog, head, staging};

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
            write_field(value, out)?;
            out.as_hash().into_iter().for_each(|hash| hash.end_record());
            Ok(())
        })?;
    }
    out.write(&[END]);
    Ok(())
}

/// What is left to do for an installation.
pub(crate) enum Staged<'a> {
    /// The whole copy is in staged tables. It has this time.
    Copy(Time),
    /// The input is no copy, and the machine must import it.
    Nothing(Rewound<'a>),
}

/// Writes a copy to staged tables.
pub(crate) fn stage<'a>(
    transactions: &mut Transactions,
    tables: &[&dyn StateTable],
    input: &'a mut dyn Source,
) -> Result<Staged<'a>, StoreError> {
    transactions.begin_staging()?;
    let mut magic = [0; MAGIC.len()];
    let count = input.read(&mut magic)?;
    if magic != MAGIC {
        return Ok(Staged::Nothing(Rewound { taken: magic[..count].to_vec(), rest: input }));
    }
    let mut fields = Fields::new(input, count as u64);
    let [version] = fields.array()?;
    if version != VERSION {
        return Err(StoreError::new(format_args!(
            "the copy has version {version}, and this program knows {VERSION}; upgrade this member"
        )));
    }
    let time = Time::from_micros(u64::from_le_bytes(fields.array()?));
    let mut reader = Reader { tag: fields.array::<1>()?[0], fields, tables, table: None };
    while reader.tag != END {
        transactions.stage(|state| reader.read_piece(state))?;
    }
    reader.fields.finish().map(|()| Staged::Copy(time))
}

/// The place in a copy, between two transactions.
struct Reader<'a> {
    fields: Fields<'a>,
    tables: &'a [&'a dyn StateTable],
    /// The last one that has begun.
    table: Option<&'a dyn StateTable>,
    /// What comes next.
    tag: u8,
}

impl Reader<'_> {
    fn read_piece(&mut self, state: &WriteTransaction) -> Result<(), StoreError> {
        let Reader { fields, tables, table, tag } = self;
        let end = fields.offset() + staging::PIECE_BYTES;
        while *tag != END && fields.offset() < end {
            match (*tag, *table) {
                (TABLE, _) => {
                    *table = Some(read_signature(fields, tables)?);
                    [*tag] = fields.array()?;
                }
                (ROW, Some(table)) => {
                    table.fill(&staging::name_of(table.table_name()), state, &mut |key, value| {
                        let has_row = *tag == ROW && fields.offset() < end;
                        if has_row {
                            fields.field(key)?;
                            fields.field(value)?;
                            [*tag] = fields.array()?;
                        }
                        Ok(has_row)
                    })?
                }
                (tag, _) => return Err(fields.malformed(format_args!("the tag {tag} is not expected"))),
            }
        }
        head::note_staged(state)
    }
}

fn read_signature<'a>(
    fields: &mut Fields<'_>,
    tables: &[&'a dyn StateTable],
) -> Result<&'a dyn StateTable, StoreError> {
    let mut wanted = Vec::new();
    fields.field(&mut wanted)?;
    tables.iter().copied().find(|table| signature(*table).as_bytes() == wanted).ok_or_else(|| {
        StoreError::new(format_args!(
            "the copy has the table {:.200}, which is not in `RedbMachine::TABLES` with these types; run the sender's version",
            String::from_utf8_lossy(&wanted)
        ))
    })
}

fn signature(table: &dyn StateTable) -> String {
    format!("{}{table}", if table.is_multimap() { "multimap " } else { "" })
}

/// A source whose first bytes were read already.
pub(crate) struct Rewound<'a> {
    taken: Vec<u8>,
    rest: &'a mut dyn Source,
}

impl Source for Rewound<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize, SourceError> {
        let (first, others) = buffer.split_at_mut(self.taken.len().min(buffer.len()));
        first.copy_from_slice(&self.taken[..first.len()]);
        self.taken.drain(..first.len());
        Ok(first.len() + self.rest.read(others)?)
    }
}
