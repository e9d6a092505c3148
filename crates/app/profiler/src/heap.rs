//! Poisson sampling of allocations by size.
//!
//! This code runs inside the allocator, so it must not panic. It allocates and locks only within
//! [`exclusively`], which disables sampling on the thread, and it holds at most one lock at a time. The locks
//! are from `std`, because `parking_lot` allocates while it holds its internal locks.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64};
use std::sync::{Mutex, MutexGuard, PoisonError};

use attribution::CostOwner;

use crate::{MAX_FRAMES, MAX_STACKS, Stack, platform};

/// The default for the mean number of allocated bytes between two samples.
const DEFAULT_SAMPLE_INTERVAL: u64 = 256 << 10;
/// The mean number of allocated bytes between two samples with a stack trace, which cost much more.
pub const HEAP_STACK_INTERVAL: u64 = 2 << 20;
/// The valid sample intervals. At the shortest, the shards hold the samples of 1 GiB.
pub const HEAP_SAMPLE_INTERVALS: RangeInclusive<u64> = 4 << 10..=HEAP_STACK_INTERVAL;

const FILTER_BITS: u32 = 16;
/// A cache line has 64 bytes, and a page of the allocator at least 64 KiB.
const LINE_BITS: u32 = 6;
const PAGE_BITS: u32 = 16;
const SHARDS: usize = 64;
/// The maximum number of live samples in a shard. By default, all shards together represent 64 GiB.
const SHARD_CAPACITY: usize = 4_096;
const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;

/// The number of live samples by address hash, so that most frees need no lock. An entry changes only under
/// the lock of its shard.
static FILTER: [AtomicU8; 1 << FILTER_BITS] = [const { AtomicU8::new(0) }; 1 << FILTER_BITS];
/// The samples that have not been freed, by address.
static LIVE: [Mutex<BTreeMap<usize, LiveSample>>; SHARDS] = [const { Mutex::new(BTreeMap::new()) }; SHARDS];
/// Entries are never removed, because allocation totals are cumulative.
static STACKS: Mutex<BTreeMap<Stack, &'static Totals>> = Mutex::new(BTreeMap::new());
static STACKS_ENABLED: AtomicBool = AtomicBool::new(false);
static SAMPLE_INTERVAL: AtomicU64 = AtomicU64::new(DEFAULT_SAMPLE_INTERVAL);
/// The bytes that all of [`LIVE`] represents.
static LIVE_BYTES: AtomicU64 = AtomicU64::new(0);
static NEXT_SEED: AtomicU64 = AtomicU64::new(1);

// These have no destructors, so access never allocates and works during thread exit.
thread_local! {
    /// The number of bytes until the next sample.
    static REMAINING: Cell<usize> = const { Cell::new(0) };
    /// The state of the random number generator, or 0 before the thread's first allocation.
    static RANDOM: Cell<u64> = const { Cell::new(0) };
    static IS_IN_SAMPLER: Cell<bool> = const { Cell::new(false) };
}

/// The estimated allocations of one stack since the process started.
#[derive(Clone, Copy, Debug)]
pub struct HeapSample {
    /// The number of allocations.
    pub allocated_objects: u64,
    /// Their total size.
    pub allocated_bytes: u64,
    /// The number of allocations that have not been freed.
    pub live_objects: u64,
    /// Their total size.
    pub live_bytes: u64,
}

#[derive(Default)]
struct Totals {
    allocated_objects: AtomicU64,
    allocated_bytes: AtomicU64,
    live_objects: AtomicU64,
    live_bytes: AtomicU64,
}

struct LiveSample {
    account: CostOwner,
    /// The number of bytes that the sample represents in its account.
    bytes: u64,
    stack: Option<StackShare>,
}

/// The allocations that a sample represents in the heap profile.
struct StackShare {
    totals: &'static Totals,
    objects: u64,
    bytes: u64,
}

/// Starts recording stack traces for [`heap_profile`].
pub fn enable_heap_stacks() {
    platform::enable_backtraces();
    STACKS_ENABLED.store(true, Relaxed);
}

/// Sets the mean number of allocated bytes between two samples, within [`HEAP_SAMPLE_INTERVALS`]. The standard
/// error of an estimate is the square root of this number times the estimate.
pub fn set_heap_sample_interval(bytes: u64) {
    SAMPLE_INTERVAL.store(bytes.clamp(*HEAP_SAMPLE_INTERVALS.start(), *HEAP_SAMPLE_INTERVALS.end()), Relaxed);
}

/// Returns the estimated heap memory in use of all accounts, including those of removed components.
pub fn live_heap_bytes() -> u64 {
    LIVE_BYTES.load(Relaxed)
}

/// Returns the allocations by stack since [`enable_heap_stacks`].
pub fn heap_profile() -> Vec<(Stack, HeapSample)> {
    let read = |totals: &Totals| HeapSample {
        allocated_objects: totals.allocated_objects.load(Relaxed),
        allocated_bytes: totals.allocated_bytes.load(Relaxed),
        live_objects: totals.live_objects.load(Relaxed),
        live_bytes: totals.live_bytes.load(Relaxed),
    };
    let mut profile = Vec::new();
    exclusively(|| profile.extend(lock(&STACKS).iter().map(|(stack, totals)| (stack.clone(), read(totals)))));
    profile
}

#[inline]
pub(crate) fn on_allocation(address: usize, size: usize) {
    match REMAINING.get().checked_sub(size) {
        Some(remaining) => REMAINING.set(remaining),
        None => sample(address, size),
    }
}

#[inline]
pub(crate) fn on_free(address: usize) {
    if FILTER[filter_index(address)].load(Relaxed) != 0 {
        remove(address);
    }
}

/// The blocks of one allocator page share a cache line of the filter, or most frees would miss the cache.
#[inline]
fn filter_index(address: usize) -> usize {
    let hash =
        |key: usize, bits: u32| ((key as u64).wrapping_mul(GOLDEN_RATIO) >> (u64::BITS - bits)) as usize;
    hash(address >> PAGE_BITS, FILTER_BITS - LINE_BITS) << LINE_BITS | hash(address, LINE_BITS)
}

#[cold]
#[inline(never)]
fn sample(address: usize, size: usize) {
    if RANDOM.get() == 0 {
        RANDOM.set(mix(NEXT_SEED.fetch_add(1, Relaxed)));
        if let Some(remaining) = next_interval().checked_sub(size) {
            REMAINING.set(remaining);
            return;
        }
    }
    REMAINING.set(next_interval());
    if address != 0 {
        exclusively(|| insert(address, size as f64));
    }
}

fn insert(address: usize, size: f64) {
    let probability = |interval: u64| -(-size / interval as f64).exp_m1();
    let (sampled, traced) = (probability(SAMPLE_INTERVAL.load(Relaxed)), probability(HEAP_STACK_INTERVAL));
    let account = CostOwner::current();
    let stack = (STACKS_ENABLED.load(Relaxed) && random() * sampled <= traced).then(|| StackShare {
        totals: totals_of_current_stack(account),
        objects: (1.0 / traced).round() as u64,
        bytes: (size / traced) as u64,
    });
    let bytes = (size / sampled) as u64;
    let index = filter_index(address);
    let mut shard = lock(&LIVE[index % SHARDS]);
    if shard.len() >= SHARD_CAPACITY || FILTER[index].load(Relaxed) == u8::MAX {
        return;
    }
    account.record_allocation(bytes);
    LIVE_BYTES.fetch_add(bytes, Relaxed);
    if let Some(share) = &stack {
        share.totals.allocated_objects.fetch_add(share.objects, Relaxed);
        share.totals.allocated_bytes.fetch_add(share.bytes, Relaxed);
        share.totals.live_objects.fetch_add(share.objects, Relaxed);
        share.totals.live_bytes.fetch_add(share.bytes, Relaxed);
    }
    shard.insert(address, LiveSample { account, bytes, stack });
    FILTER[index].fetch_add(1, Relaxed);
}

fn totals_of_current_stack(account: CostOwner) -> &'static Totals {
    // The unwinder has its own lock, so it runs before this function takes another.
    let mut frames = [0; MAX_FRAMES];
    let depth = platform::backtrace(&mut frames);
    let mut stack = Stack { account, frames: frames[..depth].to_vec() };
    let mut stacks = lock(&STACKS);
    if stacks.len() >= MAX_STACKS && !stacks.contains_key(&stack) {
        stack.frames = Vec::new();
    }
    if let Some(totals) = stacks.get(&stack).copied() {
        return totals;
    }
    let totals: &'static Totals = Box::leak(Box::<Totals>::default());
    stacks.insert(stack, totals);
    totals
}

#[cold]
#[inline(never)]
fn remove(address: usize) {
    // The sampler frees only its own memory, which is never sampled, so skipping those frees loses nothing.
    exclusively(|| {
        let index = filter_index(address);
        let mut shard = lock(&LIVE[index % SHARDS]);
        let Some(sample) = shard.remove(&address) else { return };
        FILTER[index].fetch_sub(1, Relaxed);
        sample.account.record_free(sample.bytes);
        LIVE_BYTES.fetch_sub(sample.bytes, Relaxed);
        if let Some(share) = sample.stack {
            share.totals.live_objects.fetch_sub(share.objects, Relaxed);
            share.totals.live_bytes.fetch_sub(share.bytes, Relaxed);
        }
    });
}

/// Runs `work` unless the sampler is already running on this thread.
fn exclusively(work: impl FnOnce()) {
    if !IS_IN_SAMPLER.replace(true) {
        work();
        IS_IN_SAMPLER.set(false);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns an exponentially distributed interval, so that periodic allocation patterns cause no bias.
fn next_interval() -> usize {
    (-random().ln() * SAMPLE_INTERVAL.load(Relaxed) as f64) as usize
}

/// Returns a uniformly distributed number in (0, 1], using SplitMix64. The thread-local generator of `rand`
/// allocates.
fn random() -> f64 {
    RANDOM.set(RANDOM.get().wrapping_add(GOLDEN_RATIO));
    ((mix(RANDOM.get()) >> 11) + 1) as f64 / (1_u64 << 53) as f64
}

fn mix(state: u64) -> u64 {
    let state = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let state = (state ^ (state >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    state ^ (state >> 31)
}
