//! Where the program's memory comes from. Every allocation passes through code of the crate that names the
//! allocator, so this is a crate by itself, which is optimised in every profile.

/// Most memory is in columns and templates that live for a scrape or for hours; mimalloc returns what is
/// freed between and costs less CPU than the system's (docs/performance.md).
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Turns huge pages off for the process. Small objects of many targets lie scattered, and huge pages make two
/// megabytes of the little that is used of each: a fifth more memory for two hundredths less CPU
/// (docs/performance.md). Where the kernel doesn't know the call, it goes on without.
pub fn avoid_huge_pages() {
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}
