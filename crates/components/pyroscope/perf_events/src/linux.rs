//! The system call and the ring buffer.

use std::ffi::{c_int, c_long, c_void};
use std::io;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::{RING_BYTES, STACK_BYTES};

const TYPE_SOFTWARE: u64 = 1;
/// `PERF_SAMPLE_CALLCHAIN`, `PERF_SAMPLE_REGS_USER` and `PERF_SAMPLE_STACK_USER`.
const SAMPLE_TYPE: u64 = (1 << 5) | (1 << 12) | (1 << 13);
/// x29, lr, sp and pc on arm64; bp, sp and ip on x86-64.
const REGISTER_MASK: u64 = if cfg!(target_arch = "aarch64") { 0b1111 << 29 } else { 0b111 << 6 };
const FLAG_FD_CLOEXEC: c_long = 8;
const ANY_CPU: c_long = -1;
const NO_GROUP: c_long = -1;
/// The offsets of `data_head` and `data_tail` in `perf_event_mmap_page`.
const HEAD_OFFSET: usize = 1024;
const TAIL_OFFSET: usize = 1032;

/// A CPU clock event of one thread. Sampling stops when it is dropped.
pub struct Event {
    /// A control page, followed by [`RING_BYTES`] of records.
    mapping: *mut c_void,
    page_bytes: usize,
    descriptor: OwnedFd,
}

// SAFETY: the event owns its mapping, which is not tied to the thread that created it.
unsafe impl Send for Event {}

impl Event {
    /// Starts to sample `thread` once per `period` of its CPU time.
    ///
    /// # Errors
    /// Fails if the thread has exited, privileges are missing, or the limit of locked memory is reached.
    pub fn open(thread: u32, period: Duration) -> io::Result<Self> {
        // Thread 0 would select the calling thread.
        if thread == 0 {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        // `perf_event_attr` up to `sample_regs_intr`, as little-endian words. `config` 0 is the CPU clock.
        let mut attributes = [0_u64; 13];
        attributes[0] = TYPE_SOFTWARE | ((size_of_val(&attributes) as u64) << 32);
        attributes[2] = period.as_nanos() as u64;
        attributes[3] = SAMPLE_TYPE;
        attributes[10] = REGISTER_MASK;
        attributes[11] = STACK_BYTES as u64;
        // SAFETY: the attributes are writable, have the size that they declare, and outlive the call.
        let result = unsafe {
            libc::syscall(
                libc::SYS_perf_event_open,
                attributes.as_mut_ptr(),
                c_long::from(thread),
                ANY_CPU,
                NO_GROUP,
                FLAG_FD_CLOEXEC,
            )
        };
        if result < 0 {
            return Err(io::Error::last_os_error());
        }
        // SAFETY: the call returned a new descriptor, which nothing else owns.
        let descriptor = unsafe { OwnedFd::from_raw_fd(result as c_int) };
        // SAFETY: `sysconf` has no preconditions.
        let page_bytes = unsafe { libc::sysconf(libc::_SC_PAGESIZE) } as usize;
        // SAFETY: the kernel chooses the address, so the mapping replaces no existing memory.
        let mapping = unsafe {
            libc::mmap(
                std::ptr::null_mut(),
                page_bytes + RING_BYTES,
                libc::PROT_READ | libc::PROT_WRITE,
                libc::MAP_SHARED,
                descriptor.as_raw_fd(),
                0,
            )
        };
        if mapping == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        Ok(Self { mapping, page_bytes, descriptor })
    }

    /// Whether the kernel has stopped the event for good, because its thread has exited or has executed a
    /// set-user-ID program.
    pub fn is_detached(&self) -> bool {
        let mut entry = libc::pollfd { fd: self.descriptor.as_raw_fd(), events: 0, revents: 0 };
        // SAFETY: the pointer refers to one writable entry, which outlives the call.
        let ready = unsafe { libc::poll(&raw mut entry, 1, 0) };
        ready > 0 && entry.revents & libc::POLLHUP != 0
    }

    /// Replaces the contents of `records` with the new records, and frees their space in the ring buffer.
    pub fn read(&mut self, records: &mut Vec<u8>) {
        records.clear();
        // SAFETY: both counters are aligned words in the control page, which stays mapped during this call.
        // The kernel accesses them atomically.
        let (head, tail) = unsafe {
            (
                AtomicU64::from_ptr(self.mapping.byte_add(HEAD_OFFSET).cast()),
                AtomicU64::from_ptr(self.mapping.byte_add(TAIL_OFFSET).cast()),
            )
        };
        let (start, end) = (tail.load(Ordering::Relaxed), head.load(Ordering::Acquire));
        let length = (end.wrapping_sub(start) as usize).min(RING_BYTES);
        let offset = start as usize % RING_BYTES;
        let before_wrap = length.min(RING_BYTES - offset);
        for (offset, length) in [(offset, before_wrap), (0, length - before_wrap)] {
            // SAFETY: the range is within the ring buffer. The kernel does not write between the tail and the
            // head, because the mapping is writable.
            records.extend_from_slice(unsafe {
                std::slice::from_raw_parts(self.mapping.cast::<u8>().add(self.page_bytes + offset), length)
            });
        }
        tail.store(end, Ordering::Release);
    }
}

impl Drop for Event {
    fn drop(&mut self) {
        // SAFETY: this is the mapping that `open` created, and no reference into it remains.
        unsafe { libc::munmap(self.mapping, self.page_bytes + RING_BYTES) };
    }
}
