//! The collector's hottest loop. It writes values and per-row timestamps into the holes of a copied block.
//! The same pass checks that each value still matches the block's fixed bytes, which costs less than the
//! write.

use super::value::Hole;
use super::wire::{self, TIMESTAMP_LEN};

/// A hole in a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct HoleEntry {
    /// The offset in bytes from the start of the previous hole, or of the block for the first hole.
    gap: u16,
    /// The row that fills the hole, relative to the fragment.
    pub row: u16,
    /// The value's highest byte if that byte is fixed, otherwise zero.
    top: u8,
    /// The [`Shape`], or [`TIMESTAMP_KIND`].
    kind: u8,
}

/// Consecutive rows that share a constant value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Constant {
    /// The first row, relative to the fragment.
    pub row: u16,
    /// The number of rows.
    pub count: u16,
    bits: [u8; 8],
}

/// The size of the kind table: a power of two above the number of hole shapes.
const KINDS: usize = 32;
/// The kind of a hole for the row's timestamp.
const TIMESTAMP_KIND: u8 = KINDS as u8 - 1;
/// The kind of a filler entry that spans a distance too large for one gap.
const BRIDGE_KIND: u8 = KINDS as u8 - 2;
/// The size of each write, regardless of the hole's size. This many bytes must follow the last hole.
pub(super) const PADDING_BYTES: usize = 8;
/// The bit offset of a value's top byte.
const TOP_SHIFT: u32 = 56;

/// The shift and masks for one kind of [`Hole`].
#[derive(Clone, Copy)]
struct Shape {
    shift: u32,
    /// The bits of a written word that belong to the hole.
    open_mask: u64,
    /// The bits of a value that are fixed.
    fixed_mask: u64,
}

/// The shapes by kind. Kinds other than value holes write nothing.
const SHAPES: [Shape; KINDS] = {
    let mut shapes = [Shape { shift: 0, open_mask: 0, fixed_mask: 0 }; KINDS];
    let mut kind = 0;
    while kind < Hole::NUMBERS {
        let hole = Hole::from_number(kind);
        let open = !hole.fixed_mask();
        let shift = if open == 0 { 0 } else { open.trailing_zeros() };
        shapes[kind] = Shape { shift, open_mask: open >> shift, fixed_mask: !open };
        kind += 1;
    }
    shapes
};

impl HoleEntry {
    /// Creates an entry for the open bytes of `hole`. `bits` supplies the fixed bytes.
    pub fn for_value(gap: u16, row: u16, hole: Hole, bits: u64) -> Self {
        Self { gap, row, top: ((bits & hole.fixed_mask()) >> TOP_SHIFT) as u8, kind: hole.number() }
    }

    /// Creates an entry for a timestamp.
    pub fn for_timestamp(gap: u16, row: u16) -> Self {
        Self { gap, row, top: 0, kind: TIMESTAMP_KIND }
    }

    /// Creates an entry that advances by `gap` and writes nothing.
    pub fn bridge(gap: u16) -> Self {
        Self { gap, row: 0, top: 0, kind: BRIDGE_KIND }
    }

    /// Returns the offset from the previous hole.
    pub fn gap(self) -> usize {
        usize::from(self.gap)
    }

    /// Returns the size of the hole in bytes.
    pub fn len(self) -> usize {
        if self.kind == TIMESTAMP_KIND { TIMESTAMP_LEN } else { self.hole().map_or(0, Hole::len) }
    }

    /// Returns the open bytes of the value, or `None` if the entry is not for a value.
    pub fn hole(self) -> Option<Hole> {
        (usize::from(self.kind) < Hole::NUMBERS).then(|| Hole::from_number(usize::from(self.kind)))
    }

    /// Returns the fixed bits of the value.
    pub fn fixed_bits(self) -> u64 {
        u64::from(self.top) << TOP_SHIFT
    }

    /// Returns whether `value` differs from the block's fixed bytes.
    pub fn conflicts_with(self, value: f64) -> bool {
        self.hole().is_some_and(|hole| value.to_bits() & hole.fixed_mask() != self.fixed_bits())
    }
}

impl Constant {
    pub fn new(row: u16, bits: u64) -> Self {
        Self { row, count: 1, bits: bits.to_le_bytes() }
    }

    /// Adds `row` if it is adjacent and has the same value. Returns whether it was added.
    pub fn extend(&mut self, row: u16, bits: u64) -> bool {
        let is_adjacent = self.row + self.count == row && self.bits() == bits;
        self.count += u16::from(is_adjacent);
        is_adjacent
    }

    pub fn bits(&self) -> u64 {
        u64::from_le_bytes(self.bits)
    }

    pub fn rows(&self) -> std::ops::Range<usize> {
        usize::from(self.row)..usize::from(self.row) + usize::from(self.count)
    }
}

/// Returns whether every row in `constants` still has its constant value.
pub(super) fn are_constant(constants: &[Constant], values: &[f64]) -> bool {
    let differing_bits = constants.iter().fold(0, |differing_bits, constant| {
        let bits = constant.bits();
        values[constant.rows()]
            .iter()
            .fold(differing_bits, |differing_bits, value| differing_bits | (value.to_bits() ^ bits))
    });
    differing_bits == 0
}

/// Writes the open bytes of `values`, and any `timestamps`, into `block`. Both are indexed by row, and
/// timestamps must be within the template range. Returns false if a value differs from the block's fixed
/// bytes, in which case the block is invalid.
pub(super) fn fill(
    block: &mut [u8],
    entries: &[HoleEntry],
    values: &[f64],
    timestamps: Option<&[i64]>,
) -> bool {
    let mut offset = 0;
    let mut differing_bits = 0;

    for entry in entries {
        offset += entry.gap();
        let row = usize::from(entry.row);
        let Some(word) = block.get_mut(offset..).and_then(<[u8]>::first_chunk_mut) else { return false };

        if let (TIMESTAMP_KIND, Some(timestamps)) = (entry.kind, timestamps) {
            word[..TIMESTAMP_LEN].copy_from_slice(&wire::timestamp_varint(timestamps[row]));
            continue;
        }

        let shape = &SHAPES[usize::from(entry.kind) % KINDS];
        let bits = values[row].to_bits();
        differing_bits |= (bits & shape.fixed_mask) ^ entry.fixed_bits();

        let preserved = u64::from_le_bytes(*word) & !shape.open_mask;
        *word = (preserved | bits >> shape.shift & shape.open_mask).to_le_bytes();
    }
    differing_bits == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the holes for every contiguous range of changed bytes.
    fn holes() -> impl Iterator<Item = (u64, Hole)> {
        let bits = 0x4132_d687_0000_0000_u64;
        let changes = (0..8).flat_map(|from| {
            (from..8).map(move |to| (0..=to - from).fold(0, |all, i| all | 1_u64 << (8 * (from + i))))
        });
        changes.map(move |change| (bits, Hole::covering(bits, change)))
    }

    #[test]
    fn every_hole_kind_writes_only_its_own_bytes() {
        for (bits, hole) in holes() {
            let entries = [
                HoleEntry::for_value(3, 0, hole, bits),
                HoleEntry::for_value(hole.len() as u16 + 1, 1, hole, bits),
            ];
            let mut block = [0xee; 32];
            let value = |open: u64| f64::from_bits(bits & hole.fixed_mask() | open & !hole.fixed_mask());
            let (first, second) = (value(0x1122_3344_5566_7788), value(0x99aa_bbcc_ddee_ff10));
            assert!(fill(&mut block, &entries, &[first, second], None), "{hole:?}");
            let bytes = |value: f64| value.to_le_bytes()[hole.first()..hole.first() + hole.len()].to_vec();
            let expected = [vec![0xee; 3], bytes(first), vec![0xee], bytes(second)].concat();
            assert_eq!(block[..expected.len()], expected, "{hole:?}");
            assert!(block[expected.len()..].iter().all(|&byte| byte == 0xee), "{hole:?}");
            assert!(!entries[0].conflicts_with(first));
        }
    }

    #[test]
    fn changed_fixed_byte_is_detected() {
        for (bits, hole) in holes() {
            let entry = HoleEntry::for_value(0, 0, hole, bits);
            for byte in (0..8).filter(|&byte| !hole.is_open(byte)) {
                let other = f64::from_bits(bits ^ 1 << (8 * byte));
                assert!(!fill(&mut [0; 16], &[entry], &[other], None), "{hole:?}, byte {byte}");
                assert!(entry.conflicts_with(other));
            }
        }
    }

    #[test]
    fn bridge_entry_writes_nothing() {
        let entries = [HoleEntry::bridge(4), HoleEntry::for_value(2, 1, Hole::FULL, 0)];
        let mut block = [9; 20];
        assert!(fill(&mut block, &entries, &[1.0, 2.0], None));
        assert_eq!(block[..6], [9; 6]);
        assert_eq!(block[6..14], 2.0_f64.to_le_bytes());
        assert_eq!((entries[0].len(), entries[0].hole(), entries[0].conflicts_with(1.0)), (0, None, false));
    }

    #[test]
    fn timestamps_are_written_at_their_offsets() {
        let hole = Hole::covering(1, 1);
        let timestamp = 1_763_637_480_123;
        let entries = [HoleEntry::for_value(0, 0, hole, 1), HoleEntry::for_timestamp(9, 0)];
        let mut block = [0; 24];
        assert!(fill(&mut block, &entries, &[f64::from_bits(5)], Some(&[timestamp])));
        assert_eq!((block[0], &block[9..15]), (5, &wire::timestamp_varint(timestamp)[..]));
        assert!(block[15..].iter().all(|&byte| byte == 0));
    }

    #[test]
    fn equal_rows_share_a_constant_and_changes_are_detected() {
        let mut constant = Constant::new(2, 7);
        assert!(
            constant.extend(3, 7)
                && !constant.extend(5, 7)
                && !constant.extend(4, 8)
                && constant.extend(4, 7)
        );
        assert_eq!(constant.rows(), 2..5);
        let values = |bits: [u64; 6]| bits.map(f64::from_bits);
        assert!(are_constant(&[constant], &values([1, 2, 7, 7, 7, 3])));
        for row in 2..5 {
            let mut bits = [7; 6];
            bits[row] = 6;
            assert!(!are_constant(&[constant], &values(bits)), "row {row}");
        }
    }
}
