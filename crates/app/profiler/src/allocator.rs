//! The allocator wrapper that reports allocations to the heap sampler.

use std::alloc::{GlobalAlloc, Layout};

use crate::heap;

/// Wraps an allocator and samples its allocations.
pub struct SamplingAllocator<A>(pub A);

// SAFETY: every method passes its arguments to the inner allocator and returns the result unchanged. The
// sampler uses only the numeric value of a pointer, and does not panic.
unsafe impl<A: GlobalAlloc> GlobalAlloc for SamplingAllocator<A> {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller upholds the same contract.
        let block = unsafe { self.0.alloc(layout) };
        heap::on_allocation(block.addr(), layout.size());
        block
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller upholds the same contract.
        let block = unsafe { self.0.alloc_zeroed(layout) };
        heap::on_allocation(block.addr(), layout.size());
        block
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // Remove the sample first, because another thread can reuse the address once it is freed.
        heap::on_free(block.addr());
        // SAFETY: the caller upholds the same contract, and the inner allocator returned `block`.
        unsafe { self.0.dealloc(block, layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        heap::on_free(block.addr());
        // SAFETY: the caller upholds the same contract, and the inner allocator returned `block`.
        let resized = unsafe { self.0.realloc(block, layout, new_size) };
        heap::on_allocation(resized.addr(), new_size);
        resized
    }
}
