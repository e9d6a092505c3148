//! Returns freed memory to the operating system. mimalloc keeps it in two places:
//!
//! - Free pages stay resident for a second, and then until a thread purges them. Large buffers can exceed
//!   the memory limit within that second, because a freed buffer often does not fit the next one.
//! - Each thread owns a page of up to 512 KiB per size class. Only that thread can free such a page, and it
//!   looks for empty ones only after some 10,000 allocations, which a mostly idle thread never reaches.

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use mimalloc::MiMalloc;

/// Smaller blocks do not count towards the allowance. They are frequent, and are mostly reused.
const LARGE_BLOCK_BYTES: usize = 64 << 10;

/// The bytes of large blocks that may still be freed before a purge.
static REMAINING_ALLOWANCE: AtomicUsize = AtomicUsize::new(usize::MAX);
/// The value to which a purge resets [`REMAINING_ALLOWANCE`].
static ALLOWANCE: AtomicUsize = AtomicUsize::new(usize::MAX);
/// The number of calls of [`request_thread_collection`].
static REQUESTS: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    /// The value of [`REQUESTS`] at the thread's last collection, or `None` before it has freed a block.
    static HANDLED_REQUESTS: Cell<Option<usize>> = const { Cell::new(None) };
}

/// Purges the memory that has been free for longer than mimalloc's purge delay of one second.
pub fn release_expired_memory() {
    mimalloc::collect(false);
}

/// Purges all free pages. Using them again costs page faults.
pub fn release_free_memory() {
    mimalloc::collect(true);
}

/// Purges all free pages whenever another `bytes` of large blocks have been freed, counting from now.
pub fn renew_allowance(bytes: usize) {
    ALLOWANCE.store(bytes, Relaxed);
    REMAINING_ALLOWANCE.store(bytes, Relaxed);
}

/// Makes every thread release its empty pages when it next frees a block or calls [`collect_if_requested`].
pub fn request_thread_collection() {
    REQUESTS.fetch_add(1, Relaxed);
}

/// Releases the empty pages of the calling thread if a request is pending.
#[inline]
pub fn collect_if_requested() {
    let requests = REQUESTS.load(Relaxed);
    if HANDLED_REQUESTS.get() != Some(requests) {
        handle_requests(requests);
    }
}

#[cold]
fn handle_requests(requests: usize) {
    // A new thread has no pages from before the request.
    if HANDLED_REQUESTS.replace(Some(requests)).is_some() {
        release_free_memory();
    }
}

#[inline]
fn after_free(size: usize) {
    if size >= LARGE_BLOCK_BYTES {
        consume_allowance(size);
    }
    collect_if_requested();
}

#[cold]
fn consume_allowance(size: usize) {
    let consumed = REMAINING_ALLOWANCE.try_update(Relaxed, Relaxed, |remaining| remaining.checked_sub(size));
    if consumed.is_err() {
        REMAINING_ALLOWANCE.store(ALLOWANCE.load(Relaxed), Relaxed);
        release_free_memory();
    }
}

/// mimalloc, with the allowance and the requests of this module.
pub(crate) struct ReleasingAllocator;

// SAFETY: Every call goes to mimalloc unchanged. `after_free` runs outside of mimalloc's functions, does not
// allocate and does not panic.
unsafe impl GlobalAlloc for ReleasingAllocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: The caller upholds the same contract.
        unsafe { MiMalloc.alloc(layout) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: The caller upholds the same contract.
        unsafe { MiMalloc.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: The caller upholds the same contract, and mimalloc returned `block`.
        unsafe { MiMalloc.dealloc(block, layout) };
        after_free(layout.size());
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        // SAFETY: The caller upholds the same contract, and mimalloc returned `block`.
        let resized = unsafe { MiMalloc.realloc(block, layout, new_size) };
        if resized != block {
            after_free(layout.size());
        }
        resized
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::hint::black_box;
    use std::sync::mpsc;

    use super::*;

    const MIB: usize = 1 << 20;

    fn anonymous_bytes() -> usize {
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let kib = status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.strip_suffix("kB"));
        kib.unwrap().trim().parse::<usize>().unwrap() << 10
    }

    fn assert_allowance_bounds_freed_memory() {
        let before = anonymous_bytes();
        renew_allowance(8 * MIB);

        let buffers: Vec<Vec<u8>> = (0..16).map(|_| black_box(vec![1; 4 * MIB])).collect();
        assert!(anonymous_bytes() > before + 48 * MIB);

        drop(buffers);
        assert!(anonymous_bytes() < before + 16 * MIB);
        renew_allowance(usize::MAX);
    }

    /// Starts a thread. The returned function makes it allocate buffers, which the caller frees.
    fn spawn_allocating_thread() -> impl Fn(Vec<usize>) {
        let (tasks, pending_tasks) = mpsc::channel::<Vec<usize>>();
        let (results, pending_results) = mpsc::channel::<Vec<Vec<u8>>>();
        std::thread::spawn(move || {
            for sizes in pending_tasks {
                let buffers = sizes.into_iter().map(|size| black_box(vec![1; size])).collect();
                results.send(buffers).unwrap();
            }
        });

        move |sizes| {
            tasks.send(sizes).unwrap();
            drop(pending_results.recv().unwrap());
        }
    }

    fn assert_request_releases_the_pages_of_idle_threads() {
        let threads = Vec::from_iter((0..6).map(|_| spawn_allocating_thread()));
        let run = |sizes: &[usize]| threads.iter().for_each(|allocate| allocate(sizes.to_vec()));

        run(&[1]);
        release_free_memory();
        let before = anonymous_bytes();

        // No page becomes full, so each thread keeps owning all of its pages.
        let sizes = [12, 14, 16, 20, 24, 28, 32, 40, 48, 56].map(|kib| vec![kib << 10; 384 / kib]);
        run(&sizes.concat());
        release_free_memory();
        assert!(anonymous_bytes() > before + 12 * MIB);

        // This thread goes first, because a purge is skipped while another one runs.
        request_thread_collection();
        collect_if_requested();
        run(&[1]);
        assert!(anonymous_bytes() < before + 4 * MIB);
    }

    /// One test covers both mechanisms, because it measures the whole process.
    #[test]
    fn freed_memory_returns_to_the_system() {
        crate::configure();

        assert_allowance_bounds_freed_memory();
        assert_request_releases_the_pages_of_idle_threads();
    }
}
