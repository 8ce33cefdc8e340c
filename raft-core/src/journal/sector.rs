//! Sectors: the unit that a disk writes whole or not at all, so the unit that a checksum covers.

use alloc::format;
use alloc::string::String;

use xxhash_rust::xxh3::xxh3_64;

use super::SECTOR_BYTES;
use crate::types::{ClusterId, Epoch, Incarnation, Member, NodeId};
use crate::write::Identity;

/// Files of segments and snapshots have no higher number: there is always a next one.
pub(super) const FILE_NUMBER_MAX: u64 = 1 << 62;

/// [`SECTOR_BYTES`] as a length in memory.
pub(super) const SECTOR: usize = SECTOR_BYTES as usize;

/// The version of all file formats but that of the hard state. A file of a later version stops the node.
pub(super) const VERSION: u32 = 1;

/// A sealed sector ends in the XXH3-64 of all that is before it.
const CHECKSUM_AT: usize = SECTOR - 8;

/// A prefix and a number in 20 digits. `format!` would add each leading zero in a call of its own.
pub(super) fn numbered(prefix: &str, mut number: u64) -> String {
    let mut name = [prefix.as_bytes(), &[b'0'; 20]].concat();
    for digit in name.iter_mut().rev() {
        if number == 0 {
            break;
        }
        *digit += (number % 10) as u8;
        number /= 10;
    }
    String::from_utf8(name).expect("digits are text")
}

/// The reverse of [`numbered`]. None if no file can have that number.
pub(super) fn parse_numbered(prefix: &str, name: &str) -> Option<u64> {
    let digits = name.strip_prefix(prefix)?;
    let all_digits = digits.len() == 20 && digits.bytes().all(|byte| byte.is_ascii_digit());
    all_digits.then(|| digits.parse().ok())?.filter(|number| (1..=FILE_NUMBER_MAX).contains(number))
}

/// Whether nothing was ever written here: files are created full of zeros, and no written sector is all zeros.
pub(super) fn is_zero(bytes: &[u8]) -> bool {
    let (words, rest) = bytes.as_chunks::<8>();
    words.iter().fold(0, |all, word| all | u64::from_le_bytes(*word)) == 0
        && rest.iter().all(|byte| *byte == 0)
}

/// The whole sector at an offset, if the file reaches that far.
pub(super) fn sector(file: &[u8], offset: usize) -> Option<&[u8; SECTOR]> {
    file.get(offset..)?.first_chunk()
}

/// Fills a sealed sector: magic, version, fields, zeros, checksum.
pub(super) struct Writer {
    bytes: [u8; SECTOR],
    at: usize,
}

impl Writer {
    pub(super) fn new(magic: &[u8; 8], version: u32) -> Writer {
        let mut writer = Writer { bytes: [0; SECTOR], at: 0 };
        writer.put(magic);
        writer.u32(version);
        writer
    }

    fn put(&mut self, field: &[u8]) {
        let end = self.at + field.len();
        assert!(end <= CHECKSUM_AT, "the fields of a sealed sector fit before its checksum");
        self.bytes[self.at..end].copy_from_slice(field);
        self.at = end;
    }

    pub(super) fn u32(&mut self, value: u32) {
        self.put(&value.to_le_bytes());
    }

    pub(super) fn u64(&mut self, value: u64) {
        self.put(&value.to_le_bytes());
    }

    pub(super) fn identity(&mut self, identity: Identity) {
        self.put(&identity_bytes(identity));
    }

    pub(super) fn finish(mut self) -> [u8; SECTOR] {
        let checksum = xxh3_64(&self.bytes[..CHECKSUM_AT]);
        self.bytes[CHECKSUM_AT..].copy_from_slice(&checksum.to_le_bytes());
        self.bytes
    }
}

/// The state of a sealed sector.
pub(super) enum Sealed<'a> {
    /// Never written.
    Zero,
    /// Written, but not intact.
    Damaged,
    /// Intact, of a version that this code does not know.
    Unsupported(u32),
    /// Intact.
    Good(Reader<'a>),
}

/// Checks a sealed sector, which may have any version up to `latest`.
pub(super) fn open<'a>(bytes: &'a [u8; SECTOR], magic: &[u8; 8], latest: u32) -> Sealed<'a> {
    let checksum = u64_at(bytes, CHECKSUM_AT);
    if !bytes.starts_with(magic) || checksum != xxh3_64(&bytes[..CHECKSUM_AT]) {
        return if is_zero(bytes) { Sealed::Zero } else { Sealed::Damaged };
    }
    let mut reader = Reader { bytes, at: magic.len() };
    match reader.u32() {
        version if (1..=latest).contains(&version) => Sealed::Good(reader),
        version => Sealed::Unsupported(version),
    }
}

/// Takes the fields of an intact sector in the order in which [`Writer`] put them.
pub(super) struct Reader<'a> {
    bytes: &'a [u8; SECTOR],
    at: usize,
}

impl Reader<'_> {
    pub(super) fn u32(&mut self) -> u32 {
        let value = u32_at(self.bytes, self.at);
        self.at += 4;
        value
    }

    pub(super) fn u64(&mut self) -> u64 {
        let value = u64_at(self.bytes, self.at);
        self.at += 8;
        value
    }

    pub(super) fn identity(&mut self) -> Identity {
        let cluster = ClusterId(self.u64());
        let epoch = Epoch(self.u32());
        let member = Member { id: NodeId(self.u64()), incarnation: Incarnation(self.u64()) };
        Identity { cluster, epoch, member }
    }
}

/// A number inside a slice, which must be long enough.
pub(super) fn u32_at(bytes: &[u8], at: usize) -> u32 {
    let mut word = [0; 4];
    word.copy_from_slice(&bytes[at..at + 4]);
    u32::from_le_bytes(word)
}

/// A number inside a slice, which must be long enough.
pub(super) fn u64_at(bytes: &[u8], at: usize) -> u64 {
    let mut word = [0; 8];
    word.copy_from_slice(&bytes[at..at + 8]);
    u64::from_le_bytes(word)
}

fn identity_bytes(identity: Identity) -> [u8; 28] {
    let mut bytes = [0; 28];
    bytes[..8].copy_from_slice(&identity.cluster.0.to_le_bytes());
    bytes[8..12].copy_from_slice(&identity.epoch.0.to_le_bytes());
    bytes[12..20].copy_from_slice(&identity.member.id.0.to_le_bytes());
    bytes[20..].copy_from_slice(&identity.member.incarnation.0.to_le_bytes());
    bytes
}

/// An identity's digest of eight bytes, for places where the whole identity would take too much room.
pub(super) fn identity_digest(identity: Identity) -> u64 {
    xxh3_64(&identity_bytes(identity))
}

/// An identity in words, for errors.
pub(super) fn describe(identity: Identity) -> String {
    format!("cluster {}, epoch {}, member {}", identity.cluster, identity.epoch, identity.member)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_in_a_name_has_twenty_digits() {
        for number in [0, 9, 10, 1_203, FILE_NUMBER_MAX, u64::MAX] {
            assert_eq!(numbered("a-", number), format!("a-{number:020}"));
        }
    }
}
