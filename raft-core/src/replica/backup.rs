//! A backup of a running member: its state after one entry, as a stream that proves that it is whole.
//!
//! ```text
//! backup = head, { block }, last block
//! head   = "RAFTback", version 2 (4 bytes), term, index, microseconds since 1970, checksum (8 bytes each)
//! block  = length (4 bytes; the top bit marks the last block), bytes of the state, checksum (8 bytes)
//! ```
//!
//! Each checksum is seeded with the one before it. From version 2 on, two sections precede the state, each with a length of 4 bytes: the
//! shape of the state, and the indexes that earlier recoveries have skipped. A backup has no sessions, members or keys.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::bootstrap::{check_index, leap, open, owner, plausible_micros};
use super::lost::LostIndexes;
use super::sessions::Sessions;
use super::store::{Mark, StoreError};
use super::types::{Program, checked_source};
use super::{Applier, BootstrapError, Replica, ReplicaConfig, StateMachine, index_after_loss};
use crate::journal::{DiskOp, Founding, Journal};
use crate::snapshot::{Sink, Source, SourceError};
use crate::types::{Index, LogId, Term};
use crate::write::Restored;

const MAGIC: &[u8; 8] = b"RAFTback";
const VERSION: u32 = 2;
/// Magic, version and three numbers.
const HEAD_BYTES: usize = 8 + 4 + 3 * 8;
const LENGTH_BYTES: usize = 4;
/// The most bytes of the state in a block, and so in memory.
const BLOCK_BYTES: usize = 64 << 10;
const LAST_BLOCK: u32 = 1 << 31;

/// A frozen state, to be written as a backup on any thread.
#[derive(Clone)]
pub struct Backup<I> {
    pub(super) last: LogId,
    pub(super) image: I,
    pub(super) program: Program,
    pub(super) lost: LostIndexes,
    pub(super) write: fn(&I, &mut dyn Sink) -> Result<(), StoreError>,
}

impl<I> fmt::Debug for Backup<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "backup of {}", self.last)
    }
}

impl<I> Backup<I> {
    /// The last entry that the backup's state contains.
    #[must_use]
    pub fn last(&self) -> LogId {
        self.last
    }

    /// Writes the backup, in chunks of about 64 KiB. `taken_at` is the current time since the Unix epoch. [`restore`]
    /// advances the replicated time by the time that has passed since then.
    ///
    /// # Errors
    /// The store can't be read, or the state would not be read back. A restore rejects the partial output as truncated.
    pub fn write(&self, taken_at: Duration, out: &mut dyn Sink) -> Result<(), StoreError> {
        let mut blocks = Writer::begin(self.last, taken_at, out);
        let shape = &self.program.types.state;
        for section in [&shape[..], &self.lost.encode()] {
            blocks.write(&(section.len() as u32).to_le_bytes());
            blocks.write(section);
        }
        self.program.read_back.write(shape, &|out| (self.write)(&self.image, out), &mut blocks)?;
        blocks.end_block(LAST_BLOCK);
        Ok(())
    }
}

impl<S: StateMachine> Applier<S> {
    /// Freezes the current state for a backup. Like a stale read, the backup may lack recent writes. Do not call this
    /// while the replica [is damaged](Replica::is_damaged).
    ///
    /// # Errors
    /// The store fails, or has failed before. Call [`Replica::handle_applier_failed`].
    pub fn backup(&mut self) -> Result<Backup<S::Image>, StoreError> {
        self.check_whole()?;
        let image = self.freeze().inspect_err(|_| self.note_failure())?;
        let lost = self.sessions.lost().clone();
        Ok(Backup { last: self.last, image, program: self.program.clone(), lost, write: S::try_write })
    }
}

impl<S: StateMachine> Replica<S> {
    /// Freezes the current state for a backup, like [`Applier::backup`]. Returns `None` while the state is damaged, or
    /// if the replica is [detached](Replica::detached).
    #[must_use]
    pub fn backup(&mut self) -> Option<Backup<S::Image>> {
        self.applier.as_mut().filter(|_| !self.is_damaged)?.backup().ok()
    }
}

/// Restores a backup as the initial state of a new cluster. Returns the last entry of the backup.
///
/// No log index of the old cluster is reused: `now` and `random` are passed to [`index_after_loss`]. The replicated
/// time advances by the age of the backup, unless the clock was obviously wrong at the backup or is obviously wrong
/// now.
///
/// 1. Mark an empty directory with [`Unfinished::Restore`](crate::journal::Unfinished), and
///    [`initialise`](crate::journal::initialise) it with this member as the only voter.
/// 2. Perform the operations of [`Recovery::for_restore`](crate::journal::Recovery::for_restore), which gives `journal`
///    and `restored`.
/// 3. Call this function. `state` must be the empty state, or a state machine with a new store. `perform` performs one
///    operation on the directory.
///
/// # Errors
/// [`BootstrapError`]. After an error or a crash, begin again at step 2, with the same store.
pub fn restore<S: StateMachine>(
    (journal, restored): (Journal, &Restored),
    state: S,
    backup: &mut dyn Source,
    (now, random): (Duration, u64),
    perform: &mut dyn FnMut(DiskOp) -> Result<(), String>,
) -> Result<LogId, BootstrapError> {
    if !journal.is_for_restore() {
        let what = "the directory is not marked for a restore; take a new one, and `Recovery::for_restore`";
        return Err(BootstrapError::State(what.into()));
    }
    let (applier, last, by) = read_backup(restored, state, backup, (now, random))?;
    leap(applier, (journal, restored), &Founding::first(restored, last.term), by, perform)?;
    Ok(last)
}

/// The index after which a restored log goes on, and the time that its state has missed.
pub(super) type Leap = (Index, Duration);

/// Reads a backup into a state. Also returns the last entry of the backup.
pub(super) fn read_backup<S: StateMachine>(
    restored: &Restored,
    state: S,
    backup: &mut dyn Source,
    (now, random): (Duration, u64),
) -> Result<(Applier<S>, LogId, Leap), BootstrapError> {
    let (mut blocks, last, taken_at) = Reader::begin(backup).map_err(refused)?;
    let ahead = index_after_loss(last.index, now, random);
    check_index(ahead, last.index)?;
    let mut applier = open(state, restored, &ReplicaConfig::default())?;
    let shape = blocks.section().map_err(refused)?;
    let lost = blocks.lost_indexes().map_err(refused)?;
    let read = match applier.state.store() {
        Some(store) => {
            let mark = Mark::new(owner(restored), last, Vec::new());
            store.install(&mut blocks, &mark).map_err(BootstrapError::from)
        }
        None => S::restore(&mut checked_source(&mut blocks, &shape))
            .map(|state| applier.state = state)
            .map_err(|error| {
                let what = "restore it with the state machine that wrote it, or a later version";
                BootstrapError::State(format!(
                    "the state in the backup can't be read ({}); {what}",
                    error.what
                ))
            }),
    };
    // Damage is the cause of whatever the state machine has made of it.
    blocks.error.clone().map_or(read, |error| Err(refused(error)))?;
    blocks.finish().map_err(refused)?;
    (applier.last, applier.sessions) = (last, Sessions::default());
    *applier.sessions.lost_mut() = lost;
    let clocks = plausible_micros(now).zip(plausible_micros(taken_at));
    let lost_time = Duration::from_micros(clocks.map_or(0, |(now, then)| now.saturating_sub(then)));
    Ok((applier, last, (ahead, lost_time)))
}

fn refused(error: SourceError) -> BootstrapError {
    BootstrapError::State(format!("the backup can't be used: {}", error.what))
}

/// Cuts a state into blocks.
struct Writer<'a> {
    out: &'a mut dyn Sink,
    /// Room for the length, and the bytes of the block so far.
    block: Vec<u8>,
    checksum: u64,
}

impl<'a> Writer<'a> {
    fn begin(last: LogId, taken_at: Duration, out: &'a mut dyn Sink) -> Writer<'a> {
        let mut block = Vec::with_capacity(LENGTH_BYTES + BLOCK_BYTES + 8);
        block.extend(MAGIC);
        block.extend(VERSION.to_le_bytes());
        for number in [last.term.0, last.index.0, u64::try_from(taken_at.as_micros()).unwrap_or(u64::MAX)] {
            block.extend(number.to_le_bytes());
        }
        let mut writer = Writer { out, block, checksum: 0 };
        writer.send();
        writer
    }

    fn end_block(&mut self, flag: u32) {
        let length = (self.block.len() - LENGTH_BYTES) as u32 | flag;
        self.block[..LENGTH_BYTES].copy_from_slice(&length.to_le_bytes());
        self.send();
    }

    fn send(&mut self) {
        self.checksum = xxh3_64_with_seed(&self.block, self.checksum);
        self.block.extend(self.checksum.to_le_bytes());
        self.out.write(&self.block);
        self.block.truncate(LENGTH_BYTES);
    }
}

impl Sink for Writer<'_> {
    fn write(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            // A full block waits for more bytes. So the end of the state is in the last block, and is read only after all checks.
            if self.block.len() == LENGTH_BYTES + BLOCK_BYTES {
                self.end_block(0);
            }
            let (now, later) = bytes.split_at(bytes.len().min(LENGTH_BYTES + BLOCK_BYTES - self.block.len()));
            self.block.extend_from_slice(now);
            bytes = later;
        }
    }
}

/// The state in a backup. A block is checked before its first byte is given out.
struct Reader<'a> {
    input: &'a mut dyn Source,
    block: Vec<u8>,
    taken: usize,
    checksum: u64,
    /// How many bytes of the backup were read.
    offset: u64,
    is_at_last_block: bool,
    version: u32,
    error: Option<SourceError>,
}

impl<'a> Reader<'a> {
    /// Reads the head. Returns the last entry of the state, and the time of the backup.
    fn begin(input: &'a mut dyn Source) -> Result<(Reader<'a>, LogId, Duration), SourceError> {
        let mut reader = Reader {
            input,
            block: Vec::new(),
            taken: 0,
            checksum: 0,
            offset: 0,
            is_at_last_block: false,
            version: 0,
            error: None,
        };
        let mut opening = [0; MAGIC.len() + 4];
        let count = reader.input.read(&mut opening)?;
        let Some(version) = opening.strip_prefix(MAGIC).filter(|_| count == opening.len()) else {
            return Err(SourceError {
                what: "it does not begin as a backup does; if it is compressed, unpack it".into(),
            });
        };
        reader.version = u32::from_le_bytes(version.as_chunks().0[0]);
        if !(1..=VERSION).contains(&reader.version) {
            let what =
                "its format is not known to this version; use the version that wrote it, or a later one";
            return Err(SourceError { what: what.into() });
        }
        (reader.block, reader.offset) = (opening.to_vec(), count as u64);
        reader.extend(HEAD_BYTES - opening.len())?;
        reader.check()?;
        let numbers = reader.block[opening.len()..].as_chunks::<8>().0;
        let [term, index, micros] = [0, 1, 2].map(|place| u64::from_le_bytes(numbers[place]));
        reader.taken = reader.block.len();
        Ok((reader, LogId { term: Term(term), index: Index(index) }, Duration::from_micros(micros)))
    }

    fn lost_indexes(&mut self) -> Result<LostIndexes, SourceError> {
        let section = self.section()?;
        if section.is_empty() {
            Ok(LostIndexes::default())
        } else {
            crate::encode::decode_all(&section).map_err(|_| self.damaged())
        }
    }

    /// Reads one of the two sections that precede the state. Version 1 has none.
    fn section(&mut self) -> Result<Vec<u8>, SourceError> {
        let (mut length, mut bytes) = ([0; 4], Vec::new());
        if self.version > 1 {
            self.read(&mut length)?;
        }
        for _ in 0..u32::from_le_bytes(length) {
            let mut byte = [0];
            if self.read(&mut byte)? == 0 {
                return Err(self.damaged());
            }
            bytes.extend(byte);
        }
        Ok(bytes)
    }

    fn next_block(&mut self) -> Result<(), SourceError> {
        self.block.clear();
        self.extend(LENGTH_BYTES)?;
        let length = u32::from_le_bytes(self.block.as_chunks().0[0]);
        let bytes = (length & !LAST_BLOCK) as usize;
        if bytes > BLOCK_BYTES {
            return Err(self.damaged());
        }
        self.extend(bytes)?;
        self.check()?;
        (self.taken, self.is_at_last_block) = (LENGTH_BYTES, length & LAST_BLOCK != 0);
        if self.is_at_last_block && self.input.read(&mut [0])? > 0 {
            let what = format!(
                "it has extra data after its end at byte {}; give each backup a file of its own",
                self.offset
            );
            return Err(SourceError { what });
        }
        Ok(())
    }

    /// Reads so many more bytes of the block.
    fn extend(&mut self, bytes: usize) -> Result<(), SourceError> {
        let start = self.block.len();
        self.block.resize(start + bytes, 0);
        let count = self.input.read(&mut self.block[start..])?;
        self.offset += count as u64;
        if count < bytes {
            return Err(SourceError {
                what: format!("it is cut off at byte {}; use another backup", self.offset),
            });
        }
        Ok(())
    }

    /// Reads the checksum that follows the block.
    fn check(&mut self) -> Result<(), SourceError> {
        let end = self.block.len();
        self.checksum = xxh3_64_with_seed(&self.block, self.checksum);
        self.extend(8)?;
        let is_intact = self.block[end..] == self.checksum.to_le_bytes();
        self.block.truncate(end);
        if is_intact { Ok(()) } else { Err(self.damaged()) }
    }

    fn damaged(&self) -> SourceError {
        SourceError {
            what: format!("it is damaged in the block before byte {}; use another backup", self.offset),
        }
    }

    /// Checks that the state machine has read all of it.
    fn finish(&mut self) -> Result<(), SourceError> {
        if self.read(&mut [0])? == 0 {
            return Ok(());
        }
        Err(SourceError {
            what: "the state machine has read only a part of it; restore it with the one that wrote it"
                .into(),
        })
    }
}

impl Source for Reader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize, SourceError> {
        self.error.clone().map_or(Ok(()), Err)?;
        let mut filled = 0;
        while filled < buffer.len() && (self.taken < self.block.len() || !self.is_at_last_block) {
            if self.taken == self.block.len() {
                self.next_block().inspect_err(|error| self.error = Some(error.clone()))?;
            }
            let count = (buffer.len() - filled).min(self.block.len() - self.taken);
            buffer[filled..filled + count].copy_from_slice(&self.block[self.taken..self.taken + count]);
            (self.taken, filled) = (self.taken + count, filled + count);
        }
        Ok(filled)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    const LAST: LogId = LogId { term: Term(3), index: Index(40) };
    const TAKEN_AT: Duration = Duration::from_secs(1_800_000_000);
    /// Version 1, made from its description in `docs/reference/formats.md`.
    const FIXTURE: &[u8] =
        b"RAFTback\x01\x00\x00\x00\x03\x00\x00\x00\x00\x00\x00\x00\x28\x00\x00\x00\x00\x00\x00\x00\
        \x00\x80\x98\x28\x17\x65\x06\x00\x78\x35\x68\xcf\xf6\xd7\x60\x65\
        \x05\x00\x00\x80state\xab\xd8\x6f\x9d\x32\x36\x44\x74";

    const VERSION_2: &[u8] =
        b"RAFTback\x02\x00\x00\x00\x03\x00\x00\x00\x00\x00\x00\x00\x28\x00\x00\x00\x00\x00\x00\x00\
        \x00\x80\x98\x28\x17\x65\x06\x00\xda\x47\x1b\xee\xb6\xaf\x81\xed\
        \x0e\x00\x00\x80\x00\x00\x00\x00\x01\x00\x00\x00\x00state\x1c\xd1\x73\x31\x50\xf3\x32\x2f";

    /// What is written is read from the front.
    struct Pipe(Vec<u8>);

    impl Sink for Pipe {
        fn write(&mut self, bytes: &[u8]) {
            self.0.extend(bytes);
        }
    }

    impl Source for Pipe {
        fn read(&mut self, buffer: &mut [u8]) -> Result<usize, SourceError> {
            let count = buffer.len().min(self.0.len());
            buffer[..count].copy_from_slice(self.0.drain(..count).as_slice());
            Ok(count)
        }
    }

    fn written(state: &[u8]) -> Vec<u8> {
        let write = |state: &&[u8], out: &mut dyn Sink| {
            state.chunks(1_000).for_each(|piece| out.write(piece));
            Ok(())
        };
        let mut pipe = Pipe(Vec::new());
        Backup { last: LAST, image: state, program: Program::unknown(), lost: LostIndexes::default(), write }
            .write(TAKEN_AT, &mut pipe)
            .expect("the state is in memory");
        pipe.0
    }

    fn read(backup: &[u8]) -> Result<(Vec<u8>, LogId, Duration), SourceError> {
        let mut pipe = Pipe(backup.to_vec());
        let (mut reader, last, taken_at) = Reader::begin(&mut pipe)?;
        reader.section()?;
        reader.lost_indexes()?;
        let mut state = vec![0; backup.len()];
        let count = reader.read(&mut state)?;
        Ok((state[..count].to_vec(), last, taken_at))
    }

    #[test]
    fn version_2_is_written_and_both_versions_are_read() {
        assert_eq!(written(b"state"), VERSION_2);
        assert_eq!(read(VERSION_2), Ok((b"state".to_vec(), LAST, TAKEN_AT)));
        assert_eq!(read(FIXTURE), Ok((b"state".to_vec(), LAST, TAKEN_AT)));
    }

    #[test]
    fn a_state_reads_back_wherever_its_last_block_ends() {
        for bytes in [0, 1, BLOCK_BYTES - 10, BLOCK_BYTES - 9, BLOCK_BYTES - 8, 2 * BLOCK_BYTES - 9] {
            let state: Vec<u8> = (0..bytes).map(|place| (place % 251) as u8).collect();
            assert!(read(&written(&state)) == Ok((state, LAST, TAKEN_AT)), "{bytes} bytes");
        }
    }

    #[test]
    fn each_wrong_bit_each_cut_and_a_missing_block_are_noticed() {
        for place in 0..FIXTURE.len() {
            assert!(read(&FIXTURE[..place]).is_err(), "cut at {place}");
            for bit in 0..8 {
                let mut flipped = FIXTURE.to_vec();
                flipped[place] ^= 1 << bit;
                assert!(read(&flipped).is_err(), "bit {bit} of byte {place}");
            }
        }
        let mut backup = written(&vec![0; 3 * BLOCK_BYTES]);
        backup.drain(HEAD_BYTES + 8..HEAD_BYTES + 8 + LENGTH_BYTES + BLOCK_BYTES + 8);
        assert!(read(&backup).is_err());
    }
}
