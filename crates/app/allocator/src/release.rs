//! Returns freed memory to the operating system. mimalloc has no background thread, so a process that is idle
//! after a burst would keep that memory.

#[allow(unsafe_code)]
// SAFETY: The signature is that of mimalloc.h, and any thread may call the function at any time.
unsafe extern "C" {
    safe fn mi_collect(force: bool);
}

/// Purges the memory that has been free for longer than mimalloc's purge delay of one second.
pub fn release_expired_memory() {
    mi_collect(false);
}

/// Purges all free memory. Using it again costs page faults.
pub fn release_free_memory() {
    mi_collect(true);
}
