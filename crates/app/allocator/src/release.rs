//! Returns freed memory to the operating system.

/// The stack size of the thread, which only allocates once.
const STACK_BYTES: usize = 256 << 10;

/// Purges the memory that has been free for longer than mimalloc's purge delay of one second.
///
/// mimalloc has no background thread, so a process that is idle after a burst keeps that memory. It checks
/// all arenas when a thread that has allocated exits. A short-lived thread therefore triggers the purge
/// without a foreign function call.
pub fn release_freed_memory() {
    let allocate = || drop(std::hint::black_box(Box::new(0_u8)));
    // If no thread can be started, the next call retries.
    if let Ok(thread) = std::thread::Builder::new().stack_size(STACK_BYTES).spawn(allocate) {
        drop(thread.join());
    }
}
