//! Keeps mimalloc from using larger blocks than necessary.

use std::alloc::Layout;

/// mimalloc aligns every block to a word.
const NATURAL_ALIGNMENT: usize = size_of::<usize>();
/// mimalloc keeps a block that shrinks by up to a half, although its sizes are only an eighth to a fifth apart.
const SIZE_STEP_DIVISOR: usize = 8;
/// The unused end of a larger block is mostly not resident, and a copy would double it for a moment.
const MAX_MOVED_BYTES: usize = 64 << 10;

/// Returns the layout to request. For an explicit alignment, mimalloc 3.3 adds padding to most sizes, even
/// if the block needs none. A struct that fills its size class then takes the next one.
#[inline]
pub(crate) fn without_natural_alignment(layout: Layout) -> Layout {
    let alignment = if layout.align() <= NATURAL_ALIGNMENT { 1 } else { layout.align() };
    Layout::from_size_align(layout.size(), alignment).unwrap_or(layout)
}

/// Returns whether a block that changes its size should move, so that `shrink_to_fit` frees memory.
#[inline]
pub(crate) fn fits_smaller_block(size: usize, new_size: usize) -> bool {
    new_size <= size - size / SIZE_STEP_DIVISOR && size <= MAX_MOVED_BYTES
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    /// Returns the most common distance between the blocks, which is their size.
    fn block_size(blocks: &[Box<[u64]>]) -> usize {
        let mut addresses = Vec::from_iter(blocks.iter().map(|block| block.as_ptr().addr()));
        addresses.sort_unstable();
        assert!(addresses.iter().all(|address| address % align_of::<u64>() == 0));

        let mut counts = BTreeMap::<usize, usize>::new();
        for pair in addresses.windows(2) {
            *counts.entry(pair[1] - pair[0]).or_default() += 1;
        }
        counts.into_iter().max_by_key(|(_, count)| *count).unwrap().0
    }

    #[test]
    fn value_that_fills_a_size_class_stays_in_it() {
        for words in [1, 6, 12, 20, 80] {
            let blocks = vec![Box::from(vec![1; words]); 500];

            assert_eq!(block_size(&blocks), 8 * words);
        }
    }

    #[test]
    fn shrinking_frees_the_spare_capacity() {
        let shrunk = |_| {
            let mut words = Vec::with_capacity(64);
            words.extend(0..40);
            words.into_boxed_slice()
        };
        let blocks = Vec::from_iter((0..500).map(shrunk));

        assert_eq!(block_size(&blocks), 320);
        assert!(blocks.iter().all(|block| block.iter().copied().eq(0..40)));
    }
}
