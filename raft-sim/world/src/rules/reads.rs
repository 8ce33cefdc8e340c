//! The reads of one load, as the host notes them for a [fact](super::fact::Fact::Loaded).

use raft_sim_oracles::sorted::Map;

/// The bytes that one load reads, and how many of them it reads again.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reads {
    /// By file and offset: the end.
    ranges: Map<(String, u64), u64>,
    pub(super) count: u64,
    bytes: u64,
}

impl Reads {
    /// Notes a read of a file.
    pub(crate) fn note(&mut self, file: &str, offset: u64, bytes: u64) {
        let end = self.ranges.entry((file.to_owned(), offset)).or_default();
        *end = (*end).max(offset + bytes);
        self.count += 1;
        self.bytes += bytes;
    }

    /// Bytes that were read again.
    pub(super) fn again(&self) -> u64 {
        let (mut distinct, mut last): (u64, Option<(&str, u64)>) = (0, None);
        for ((file, start), end) in &self.ranges {
            let from = last.filter(|(other, _)| other == file).map_or(*start, |(_, end)| end.max(*start));
            distinct += end.saturating_sub(from);
            last = Some((file, from.max(*end)));
        }
        self.bytes - distinct
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_read_twice_is_counted_once() {
        let mut reads = Reads::default();
        reads.note("a", 0, 100);
        reads.note("a", 90, 100);
        reads.note("b", 0, 50);
        assert_eq!(reads.again(), 10);
        reads.note("b", 0, 50);
        assert_eq!(reads.again(), 60);
        reads.note("a", 20, 30);
        assert_eq!(reads.again(), 90, "inside of what was read");
    }
}
