//! The global allocator. Every allocation runs code from the crate that declares it, so this is a separate
//! crate that is optimized in every profile.

#[allow(unsafe_code)]
mod release;

// Links the replacements for musl's comparison functions into every program that uses this allocator.
use memcmp as _;
use release::ReleasingAllocator;
pub use release::{
    collect_if_requested, release_expired_memory, release_free_memory, renew_allowance,
    request_thread_collection,
};

/// Most memory is in columns and templates that live either for one scrape or for hours. mimalloc returns
/// freed memory to the system and uses less CPU than the system allocator.
#[global_allocator]
static ALLOCATOR: profiler::SamplingAllocator<ReleasingAllocator> =
    profiler::SamplingAllocator(ReleasingAllocator);

/// Configures the process and mimalloc for a small resident size.
pub fn configure() {
    // Small objects of many targets are scattered, so huge pages keep mostly unused 2 MiB regions resident.
    // They cost 20% more memory to save 2% of CPU.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    // Otherwise mimalloc purges only whole huge pages.
    mimalloc::option_set(mimalloc::sys::mi_option_allow_thp, 0);

    // By default, free pages stay resident for four times the purge delay.
    mimalloc::option_set(mimalloc::sys::mi_option_arena_purge_mult, 1);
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
