//! The `SIGPROF` timer and its handler.
//!
//! The handler can interrupt any code, including the allocator and the unwinder. It therefore never
//! allocates, waits or unwinds. For a profile, it copies the registers and the top of the stack to a buffer.

use std::ffi::{c_int, c_void};
use std::ops::Range;
use std::sync::Mutex;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::{io, mem, ptr};

use attribution::CostOwner;

use crate::CPU_PERIOD;

pub static IS_SAMPLING: AtomicBool = AtomicBool::new(false);
pub static IS_RECORDING: AtomicBool = AtomicBool::new(false);
/// The CPU time of samples that were dropped because all snapshots were in use.
pub static DROPPED_NANOS: AtomicU64 = AtomicU64::new(0);
/// The handler uses only `try_lock`. On Linux, that and unlocking are atomic operations and a futex wake.
pub static SNAPSHOTS: [Mutex<Snapshot>; 64] = [const { Mutex::new(Snapshot::new()) }; 64];

// These have no destructors, so access never allocates or fails.
thread_local! {
    /// The thread's CPU time at its last sample.
    static LAST_SAMPLE_NANOS: AtomicU64 = const { AtomicU64::new(0) };
    /// The bounds of the thread's stack, or 0 if they are unknown.
    static STACK_START: AtomicU64 = const { AtomicU64::new(0) };
    static STACK_END: AtomicU64 = const { AtomicU64::new(0) };
}

/// The registers that unwinding needs.
#[derive(Clone, Copy)]
pub struct Registers {
    pub instruction: u64,
    pub stack: u64,
    pub frame: u64,
    #[cfg(target_arch = "aarch64")]
    pub link: u64,
}

/// The state of an interrupted thread.
pub struct Snapshot {
    /// `None` if the snapshot is unused.
    pub registers: Option<Registers>,
    pub account: CostOwner,
    pub nanos: u64,
    /// The memory from the stack pointer upwards. Empty unless a profile is being recorded.
    pub buffer: Vec<u8>,
    /// The number of valid bytes in `buffer`.
    pub length: usize,
}

impl Snapshot {
    pub const fn new() -> Self {
        Self { registers: None, account: CostOwner::UNATTRIBUTED, nanos: 0, buffer: Vec::new(), length: 0 }
    }
}

/// Starts charging CPU time to accounts. The timer advances only while the process uses CPU, and child
/// processes do not inherit it.
///
/// # Errors
/// The kernel rejected the signal handler or the timer.
pub fn start_cpu_sampling() -> io::Result<()> {
    // SAFETY: all-zero bytes are a valid `sigaction`, with an empty signal mask.
    let mut action: libc::sigaction = unsafe { mem::zeroed() };
    action.sa_sigaction = handle_signal as *const () as usize;
    action.sa_flags = libc::SA_SIGINFO | libc::SA_RESTART;
    // SAFETY: the handler has the signature that `SA_SIGINFO` requires, and is async-signal-safe.
    if unsafe { libc::sigaction(libc::SIGPROF, &raw const action, ptr::null_mut()) } != 0 {
        return Err(io::Error::last_os_error());
    }
    let period = libc::timeval { tv_sec: 0, tv_usec: CPU_PERIOD.subsec_micros().into() };
    let timer = libc::itimerval { it_interval: period, it_value: period };
    // SAFETY: `timer` is valid for the call, and the pointer for the old value may be null.
    if unsafe { libc::setitimer(libc::ITIMER_PROF, &raw const timer, ptr::null_mut()) } != 0 {
        return Err(io::Error::last_os_error());
    }
    IS_SAMPLING.store(true, Relaxed);
    Ok(())
}

/// Records the bounds of the calling thread's stack. In CPU profiles, the samples of threads that have not
/// called this function contain only the innermost frame.
pub fn register_thread() {
    let (mut start, mut size) = (ptr::null_mut::<c_void>(), 0_usize);
    let mut attributes = mem::MaybeUninit::<libc::pthread_attr_t>::uninit();
    // SAFETY: the attributes are read and destroyed only after `pthread_getattr_np` has initialized them.
    let status = unsafe {
        if libc::pthread_getattr_np(libc::pthread_self(), attributes.as_mut_ptr()) != 0 {
            return;
        }
        let status = libc::pthread_attr_getstack(attributes.as_ptr(), &raw mut start, &raw mut size);
        libc::pthread_attr_destroy(attributes.as_mut_ptr());
        status
    };
    if status == 0 {
        STACK_START.with(|bound| bound.store(start.addr() as u64, Relaxed));
        // The range stays empty until both bounds are set.
        STACK_END.with(|bound| bound.store((start.addr() + size) as u64, Release));
    }
}

/// Returns the addresses from `stack_pointer` to the end of the calling thread's stack, if the pointer is
/// within the registered bounds.
pub fn used_stack(stack_pointer: u64) -> Option<Range<u64>> {
    let end = STACK_END.with(|bound| bound.load(Acquire));
    let start = STACK_START.with(|bound| bound.load(Relaxed));
    (start..end).contains(&stack_pointer).then_some(stack_pointer..end)
}

extern "C" fn handle_signal(_: c_int, _: *mut libc::siginfo_t, context: *mut c_void) {
    // SAFETY: the location of `errno` is valid for the lifetime of the thread.
    let errno = unsafe { *libc::__errno_location() };
    let (account, nanos) = (CostOwner::current(), nanos_since_last_sample());
    account.record_cpu(nanos);
    if IS_RECORDING.load(Relaxed) {
        // SAFETY: with `SA_SIGINFO`, the kernel passes the context of the interrupted thread. Only its
        // machine context is read.
        let registers = read_registers(unsafe { &(*context.cast::<libc::ucontext_t>()).uc_mcontext });
        take_snapshot(registers, account, nanos);
    }
    // SAFETY: the location of `errno` is valid for the lifetime of the thread.
    unsafe { *libc::__errno_location() = errno };
}

/// Returns the weight of a sample. The kernel merges signals when many threads are busy, so counting them
/// would underestimate the CPU time.
fn nanos_since_last_sample() -> u64 {
    let period = CPU_PERIOD.as_nanos() as u64;
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is valid for the call, and `clock_gettime` is async-signal-safe.
    if unsafe { libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &raw mut time) } != 0 {
        return period;
    }
    let now = (time.tv_sec as u64).saturating_mul(1_000_000_000).saturating_add(time.tv_nsec as u64);
    match LAST_SAMPLE_NANOS.with(|last| last.swap(now, Relaxed)) {
        // A thread's first sample also represents the short-lived threads that exit without one.
        0 => now.max(period),
        last => now.saturating_sub(last),
    }
}

fn take_snapshot(registers: Registers, account: CostOwner, nanos: u64) {
    let unused =
        SNAPSHOTS.iter().find_map(|slot| slot.try_lock().ok().filter(|slot| slot.registers.is_none()));
    let Some(mut snapshot) = unused else {
        DROPPED_NANOS.fetch_add(nanos, Relaxed);
        return;
    };
    snapshot.length = 0;
    if let Some(stack) = used_stack(registers.stack) {
        let length = snapshot.buffer.len().min((stack.end - stack.start) as usize);
        // SAFETY: the source is the used part of this thread's stack, which is mapped. The destination is a
        // heap buffer of at least `length` bytes. The copy is only interpreted as integers.
        unsafe {
            ptr::copy_nonoverlapping(registers.stack as *const u8, snapshot.buffer.as_mut_ptr(), length)
        };
        snapshot.length = length;
    }
    snapshot.registers = Some(registers);
    snapshot.account = account;
    snapshot.nanos = nanos;
}

#[cfg(target_arch = "x86_64")]
fn read_registers(context: &libc::mcontext_t) -> Registers {
    let read = |register: c_int| context.gregs[register as usize] as u64;
    Registers { instruction: read(libc::REG_RIP), stack: read(libc::REG_RSP), frame: read(libc::REG_RBP) }
}

#[cfg(target_arch = "aarch64")]
fn read_registers(context: &libc::mcontext_t) -> Registers {
    Registers { instruction: context.pc, stack: context.sp, frame: context.regs[29], link: context.regs[30] }
}
