//! Parity pieces, from which a receiver computes the pieces that were lost: a Reed-Solomon code with a Cauchy matrix
//! over GF(256).
//!
//! A long message hardly ever crosses a lossy path intact, and on a long path each retransmission costs a round trip.
//! With parity, any `k` datagrams of a group of `k` pieces will do. Only peers without a link get parity.
//! `docs/reference/formats.md` draws the header, which has `count`.
//!
//! We do not use `reed-solomon-simd`, because it builds global tables of 8 MiB at its first use, which a `no_std` core
//! must not do, and its output would define our format. This module has one table of 256 bytes.
//!
//! # The code
//! - A message has `g = ceil(count / 128)` groups. Piece `i` is in group `i mod g`, and parity piece `j` is in group `j mod g`, where `j` is
//!   below `128 * g`.
//! - Each byte of parity piece `j` is the sum, over the pieces `i` of its group, of their byte at that position divided by
//!   `(128 + j div g) xor (i div g)`. The field is GF(256) modulo `x^8 + x^4 + x^3 + x + 1`. The last piece is padded with zeros.
//! - The receiver computes the missing pieces of a group as soon as it has as many parity pieces, and the message's checksum covers the
//!   result. It drops parity unless it has a piece of that message and still lacks another.

use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;

/// The most pieces of a group, and the most parity pieces: together they have the 256 elements of the field for names.
const GROUP_MAX: u32 = 128;

/// How the pieces of a message, and its parity pieces, are dealt to groups: in turn, so that a burst of losses is spread over all.
#[derive(Clone, Copy, Debug)]
pub(super) struct Groups {
    pieces: u32,
    count: u32,
}

impl Groups {
    pub(super) fn of(pieces: u32) -> Groups {
        Groups { pieces, count: pieces.div_ceil(GROUP_MAX) }
    }

    /// The ordinals of parity pieces are below this.
    pub(super) fn parities_max(self) -> u32 {
        self.count * GROUP_MAX
    }

    /// How many parity pieces the message needs, so that about one group in 10,000 is lost. It gets no more than it has pieces:
    /// a full link makes messages short, and must not be left with nothing but parity.
    pub(super) fn parities(self, loss_percent: u8) -> u32 {
        if loss_percent == 0 {
            return 0;
        }
        // The expected losses, four times their deviation, and one more; in hundredths.
        let loss = u32::from(loss_percent);
        let expected = self.pieces.div_ceil(self.count) * loss * 100 / (100 - loss);
        self.pieces.min(self.count * (expected + 4 * (100 * expected).isqrt() + 100).div_ceil(100))
    }

    /// The ordinals below `end` that are in the group of this one.
    fn beside(self, ordinal: u32, end: u32) -> impl Iterator<Item = u32> {
        (ordinal % self.count..end).step_by(self.count as usize)
    }

    /// The pieces in the group of a piece or a parity piece.
    pub(super) fn pieces_beside(self, ordinal: u32) -> impl Iterator<Item = u32> {
        self.beside(ordinal, self.pieces)
    }

    pub(super) fn are_together(self, one: u32, other: u32) -> bool {
        one % self.count == other % self.count
    }

    /// With what a piece counts in a parity piece of its group.
    fn weight(self, parity: u32, piece: u32) -> u8 {
        inverse(((GROUP_MAX + parity / self.count) ^ (piece / self.count)) as u8)
    }

    /// Adds the share of some pieces to a parity piece. In this field that also takes it away.
    pub(super) fn add<'a>(self, parity: u32, sum: &mut [u8], pieces: impl Iterator<Item = (u32, &'a [u8])>) {
        // Horner's rule over the bits of the weights: the pieces are only added, and one doubling for each bit serves them all.
        let weighted: Vec<_> = pieces.map(|(ordinal, piece)| (self.weight(parity, ordinal), piece)).collect();
        let mut share = vec![0; sum.len()];
        for bit in (0..8).rev() {
            share.iter_mut().for_each(|byte| *byte = twice(*byte));
            for (_, piece) in weighted.iter().filter(|(weight, _)| weight >> bit & 1 == 1) {
                add(&mut share, piece);
            }
        }
        add(sum, &share);
    }

    /// The lost pieces of a group, from as many parity pieces from which the share of all others was taken away.
    pub(super) fn solve(self, lost: &[u32], sums: Vec<(u32, Box<[u8]>)>) -> Vec<Box<[u8]>> {
        assert_eq!(lost.len(), sums.len(), "one equation for each unknown");
        let equation = |(parity, sum): (u32, Box<[u8]>)| -> Vec<u8> {
            lost.iter().map(|piece| self.weight(parity, *piece)).chain(sum).collect()
        };
        let mut rows: Vec<Vec<u8>> = sums.into_iter().map(equation).collect();
        // Gauss-Jordan elimination. Each square part of a Cauchy matrix has an inverse, so no pivot is zero.
        for at in 0..rows.len() {
            let mut pivot = vec![0; rows[at].len()];
            add_times(&mut pivot, inverse(rows[at][at]), &rows[at]);
            for row in &mut rows {
                let factor = row[at];
                add_times(row, factor, &pivot);
            }
            rows[at] = pivot;
        }
        rows.iter().map(|row| row[lost.len()..].into()).collect()
    }
}

/// The product modulo x^8 + x^4 + x^3 + x + 1.
const fn times(mut a: u8, b: u8) -> u8 {
    let (mut product, mut bit) = (0, 0);
    while bit < 8 {
        product ^= a & (b >> bit & 1).wrapping_neg();
        a = twice(a);
        bit += 1;
    }
    product
}

const fn twice(a: u8) -> u8 {
    a << 1 ^ 0x1b & (a >> 7).wrapping_neg()
}

fn inverse(a: u8) -> u8 {
    // The powers of 3 are all elements but zero, and 0xf6 is its inverse.
    const INVERSES: [u8; 256] = {
        let (mut inverses, mut up, mut down) = ([0; 256], 3, 0xf6);
        while inverses[up as usize] == 0 {
            inverses[up as usize] = down;
            (up, down) = (times(up, 3), times(down, 0xf6));
        }
        inverses
    };
    INVERSES[usize::from(a)]
}

/// Adds 16 bytes at a time, because a build that is optimised for size does not vectorise loops.
fn add(sum: &mut [u8], piece: &[u8]) {
    let length = sum.len().min(piece.len());
    let ((sums, sum_rest), (words, rest)) = (sum[..length].as_chunks_mut(), piece[..length].as_chunks());
    for (sum, word) in sums.iter_mut().zip(words) {
        *sum = (u128::from_le_bytes(*sum) ^ u128::from_le_bytes(*word)).to_le_bytes();
    }
    sum_rest.iter_mut().zip(rest).for_each(|(sum, byte)| *sum ^= byte);
}

/// A shorter piece counts as filled with zeros. Without a table or a branch, so that the compiler can multiply many bytes at once.
fn add_times(sum: &mut [u8], factor: u8, piece: &[u8]) {
    // No call and no loop for each byte: a build for coverage would count them, and take minutes for one seed.
    let [a, b, c, d, e, f, g, h] = core::array::from_fn(|bit| times(factor, 1 << bit));
    for (sum, byte) in sum.iter_mut().zip(piece) {
        let bits = byte.cast_signed();
        let low = a & (bits << 7 >> 7) as u8 ^ b & (bits << 6 >> 7) as u8 ^ c & (bits << 5 >> 7) as u8;
        let middle = d & (bits << 4 >> 7) as u8 ^ e & (bits << 3 >> 7) as u8 ^ f & (bits << 2 >> 7) as u8;
        *sum ^= low ^ middle ^ g & (bits << 1 >> 7) as u8 ^ h & (bits >> 7) as u8;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The field is that of AES. The products are the examples of FIPS 197, section 4.2.
    #[test]
    fn the_field_is_that_of_the_standard() {
        assert_eq!([0x83, 0x13, 0x02].map(|b| times(0x57, b)), [0xc1, 0xfe, 0xae]);
        assert!((1..=255).all(|a| times(a, inverse(a)) == 1));
    }

    #[test]
    fn each_byte_of_a_piece_is_multiplied() {
        let piece: [u8; 256] = core::array::from_fn(|byte| byte as u8);
        for factor in piece {
            let mut sum = [1; 256];
            add_times(&mut sum, factor, &piece);
            assert_eq!(sum, piece.map(|byte| 1 ^ times(factor, byte)));
        }
    }

    #[test]
    fn a_share_is_the_weighted_sum_of_pieces_of_any_length() {
        let (groups, bytes) = (Groups::of(100), Vec::from_iter(0..=255));
        let pieces = || (0..100).map(|ordinal| (ordinal, &bytes[ordinal as usize..][..ordinal as usize]));
        for parity in 0..groups.parities_max() {
            let (mut sum, mut expected) = ([7; 90], [7; 90]);
            groups.add(parity, &mut sum, pieces());
            pieces().for_each(|(at, piece)| add_times(&mut expected, groups.weight(parity, at), piece));
            assert_eq!(sum, expected);
        }
    }

    #[test]
    fn parity_grows_with_the_loss_and_fits_the_field() {
        assert_eq!([0, 1, 5, 25].map(|loss| Groups::of(58).parities(loss)), [0, 5, 12, 38]);
        assert_eq!(Groups::of(2).parities(25), 2);
        for groups in [2, 128, 129, 1_845].map(Groups::of) {
            assert!(groups.parities(crate::wire::LOSS_PERCENT_MAX) <= groups.parities_max());
        }
    }
}
