//! The global allocator. Every allocation runs code from the crate that declares it, so this is a separate
//! crate that is optimized in every profile.

#[allow(unsafe_code)]
mod release;
mod sizes;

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

/// Disables transparent huge pages for the process, if the kernel supports the call. Small objects of many
/// targets are scattered, so huge pages keep mostly unused 2 MiB regions resident. They cost 20% more memory
/// to save 2% of CPU.
pub fn avoid_huge_pages() {
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}
