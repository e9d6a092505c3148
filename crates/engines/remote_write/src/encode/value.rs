//! Tracks which of a value's eight bytes change between sends. Those bytes form a hole in the template, and
//! the others are compressed with its text. Half of a host's values never change, and integers end in zero
//! bytes.

/// The little-endian byte range `first..end` of a value that may change. It can be empty. All lower bytes are
/// zero. Above the range, at most the [`FIXED_TOP_BYTES`] byte is fixed, because other bytes rarely stay
/// constant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Hole {
    first: u8,
    end: u8,
}

const BYTES: u8 = size_of::<f64>() as u8;
/// The number of high bytes that may be fixed. The top byte holds the sign and most of the exponent, which
/// are stable while a value grows. The next byte holds the first fraction bits, which a counter changes every
/// few thousand scrapes. That is too often in a chunk with hundreds of counters.
const FIXED_TOP_BYTES: u8 = 1;

/// The margin in bits below the lowest observed set bit. Values rarely exceed it.
const LOW_MARGIN_BITS: u32 = 3;

impl Hole {
    /// The whole value.
    #[cfg(test)]
    pub const FULL: Self = Self { first: 0, end: BYTES };
    /// An empty hole, for a constant value.
    pub const NONE: Self = Self { first: BYTES, end: BYTES };

    /// Returns the hole for a value `bits` whose XOR with the previous value is `difference`. The hole has a
    /// margin of up to a byte at each end, because counters carry and the low bits of an integer are
    /// sometimes zero.
    pub fn covering(bits: u64, difference: u64) -> Self {
        if difference == 0 {
            return Self::NONE;
        }
        let lowest = (bits | difference).trailing_zeros();
        let end = BYTES - (difference.leading_zeros() / 8) as u8;
        Self {
            first: (lowest.saturating_sub(LOW_MARGIN_BITS) / 8) as u8,
            end: (end + 1).clamp(BYTES - FIXED_TOP_BYTES, BYTES),
        }
    }

    /// Returns the smallest hole that covers both.
    pub fn union(self, other: Self) -> Self {
        match (self.is_none(), other.is_none()) {
            (true, _) => other,
            (_, true) => self,
            _ => Self { first: self.first.min(other.first), end: self.end.max(other.end) },
        }
    }

    /// The exclusive upper bound of hole numbers.
    pub const NUMBERS: usize = 16;

    /// Encodes the hole as a number. Not valid for [`Hole::NONE`].
    pub fn number(self) -> u8 {
        self.first * (FIXED_TOP_BYTES + 1) + self.end - (BYTES - FIXED_TOP_BYTES)
    }

    /// The hole with this number.
    pub const fn from_number(number: usize) -> Self {
        let first = number as u8 / (FIXED_TOP_BYTES + 1);
        let end = BYTES - FIXED_TOP_BYTES + number as u8 % (FIXED_TOP_BYTES + 1);
        if first < end { Self { first, end } } else { Self::NONE }
    }

    /// Returns whether the hole is empty.
    pub fn is_none(self) -> bool {
        self.first == BYTES
    }

    /// Returns the number of open bytes.
    pub fn len(self) -> usize {
        usize::from(self.end - self.first)
    }

    /// The first open byte.
    pub fn first(self) -> usize {
        usize::from(self.first)
    }

    /// Whether byte `index` is open.
    pub fn is_open(self, index: usize) -> bool {
        (self.first()..usize::from(self.end)).contains(&index)
    }

    /// The bits that are fixed.
    pub const fn fixed_mask(self) -> u64 {
        if self.first == self.end {
            return u64::MAX;
        }
        let len = self.end - self.first;
        !(u64::MAX >> (u64::BITS - 8 * len as u32) << (8 * self.first))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn covering(previous: f64, current: f64) -> (usize, usize) {
        let hole = Hole::covering(current.to_bits(), previous.to_bits() ^ current.to_bits());
        (hole.first(), hole.len())
    }

    #[test]
    fn unchanged_value_is_constant() {
        assert!(Hole::covering(1.5_f64.to_bits(), 0).is_none());
        assert_eq!((Hole::NONE.len(), Hole::NONE.fixed_mask()), (0, u64::MAX));
        assert_eq!((Hole::FULL.len(), Hole::FULL.fixed_mask()), (8, 0));
    }

    #[test]
    fn integer_hole_excludes_zero_bytes_and_exponent() {
        assert_eq!(
            covering(1_000_000.0, 1_004_208.0),
            (4, 3),
            "bytes 4 and 5 changed, 6 belongs to the fraction too, 7 is the exponent"
        );
        assert_eq!(covering(0.0, 1.0), (6, 2));
        assert_eq!(covering(1.0, -1.0), (6, 2), "the lower bytes are zero in both values");
        assert_eq!(covering(2_097_152.0, 2_097_154.0), (3, 4), "an odd number would have a bit in byte 3");
    }

    #[test]
    fn fraction_hole_excludes_only_the_exponent() {
        assert_eq!(covering(1234.56, 1234.78), (0, 7));
        assert_eq!(covering(0.1, 0.7), (0, 8));
    }

    #[test]
    fn unchanged_nonzero_low_bytes_are_open() {
        let bits = 0x4132_d687_0000_8000;
        assert_eq!(Hole::covering(bits, 0xff_0000_0000).first(), 1);
        assert_eq!(Hole::covering(bits, 0xff_0000_0000).len(), 6, "only the top byte may be fixed");
    }

    #[test]
    fn hole_number_round_trips() {
        for bits in [0_u64, 1 << 8, 1 << 33, 1 << 63] {
            let hole = Hole::covering(bits, bits | 1 << 40);
            assert_eq!(Hole::from_number(usize::from(hole.number())), hole);
        }
    }

    #[test]
    fn union_covers_both_holes() {
        let (low, high) = (Hole::covering(1, 1), Hole::covering(0x80 << 56, 0x80 << 56));
        assert_eq!(low.union(high), Hole::FULL);
        assert_eq!(high.union(Hole::NONE), high);
        assert_eq!(Hole::NONE.union(high), high);
        assert_eq!(low.fixed_mask() & 0xffff_ffff_ffff, 0);
    }
}
