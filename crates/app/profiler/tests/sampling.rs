//! Samples a process that uses the allocator wrapper and the signal handler.

#![cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]

use std::alloc::System;
use std::hint::black_box;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use attribution::CostOwner;
use profiler::{CpuProfileError, SamplingAllocator, Stack};

#[global_allocator]
static ALLOCATOR: SamplingAllocator<System> = SamplingAllocator(System);

const MIB: u64 = 1 << 20;

fn calls(stack: &Stack, function: &str) -> bool {
    profiler::symbolize(&stack.frames.iter().copied().collect()).values().any(|name| name.contains(function))
}

#[inline(never)]
fn allocate_blocks(count: usize, size: usize) -> Vec<Vec<u8>> {
    black_box((0..count).map(|_| Vec::with_capacity(size)).collect())
}

#[test]
fn memory_is_charged_to_the_allocating_account_until_any_thread_frees_it() {
    profiler::enable_heap_stacks();
    for (name, count, size) in [("small", 1 << 18, 1 << 10), ("large", 4, 64 << 20)] {
        let account = CostOwner::named(name);
        let blocks = account.scope(|| allocate_blocks(count, size));
        let live = account.usage().live_bytes;
        assert!((200 * MIB..330 * MIB).contains(&live), "{name}: {live}");
        let profile = || profiler::heap_profile().into_iter().filter(|(stack, _)| stack.account == account);
        let profiled: u64 = profile().map(|(_, sample)| sample.live_bytes).sum();
        assert!((128 * MIB..420 * MIB).contains(&profiled), "{name}: {profiled}");
        assert!(profile().all(|(stack, _)| calls(&stack, "allocate_blocks")));

        std::thread::spawn(move || drop(blocks)).join().unwrap();
        assert_eq!(account.usage().live_bytes, 0);
        assert!(account.usage().allocated_bytes >= live);
        assert!(profile().all(|(_, sample)| sample.live_bytes == 0 && sample.allocated_bytes > 0));
    }
}

#[inline(never)]
fn allocate_at_depth(depth: usize) -> Vec<Vec<u8>> {
    black_box(if depth == 0 { allocate_blocks(1, 64 << 20) } else { allocate_at_depth(depth - 1) })
}

#[test]
fn heap_stack_of_an_unregistered_thread_has_every_call() {
    profiler::enable_heap_stacks();
    let account = CostOwner::named("nested");
    std::thread::spawn(move || account.scope(|| allocate_at_depth(9))).join().unwrap();
    let samples = profiler::heap_profile().into_iter().filter(|(stack, _)| stack.account == account);
    let (stack, _) = samples.max_by_key(|(_, sample)| sample.allocated_bytes).unwrap();
    let names = profiler::symbolize(&stack.frames.iter().copied().collect());
    let is_nested = |frame: &&u64| names.get(frame).is_some_and(|name| name.ends_with("allocate_at_depth"));
    assert_eq!(stack.frames.iter().filter(is_nested).count(), 10, "{names:?}");
}

#[test]
fn reallocation_replaces_the_sample() {
    let account = CostOwner::named("growing");
    let mut buffer = account.scope(|| black_box(Vec::<u8>::with_capacity(32 << 20)));
    account.scope(|| buffer.reserve_exact(64 << 20));
    assert_eq!(account.usage().live_bytes, 64 * MIB);
}

#[test]
fn symbolization_does_not_load_the_symbol_table() {
    let function: fn(usize, usize) -> Vec<Vec<u8>> = allocate_blocks;
    let stack = Stack { account: CostOwner::named("symbols"), frames: vec![function as usize as u64] };
    for _ in 0..20 {
        assert!(stack.account.scope(|| calls(&stack, "allocate_blocks")));
    }
    let allocated = stack.account.usage().allocated_bytes;
    assert!(allocated < 5 * MIB, "{allocated}");
}

/// Keeps the thread in the allocator, the heap sampler and the unwinder, where a signal is most dangerous.
#[inline(never)]
fn allocate_and_unwind(is_done: &AtomicBool) {
    let started = Instant::now();
    while !is_done.load(Relaxed) && started.elapsed() < Duration::from_secs(60) {
        drop(allocate_blocks(8, 1 << 20));
        let _ = std::panic::catch_unwind(|| std::panic::resume_unwind(Box::new(())));
    }
}

#[test]
fn cpu_profile_has_stacks_while_threads_allocate_and_unwind() {
    let record = |duration| profiler::cpu_profile(duration, &|| false);
    assert_eq!(record(Duration::ZERO).unwrap_err(), CpuProfileError::NotSampling);
    profiler::enable_heap_stacks();
    profiler::start_cpu_sampling().unwrap();
    let (account, is_done) = (CostOwner::named("busy"), AtomicBool::new(false));
    let profile = std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                profiler::register_thread();
                account.scope(|| allocate_and_unwind(&is_done));
            });
        }
        let has_enough_samples = || {
            assert_eq!(record(Duration::ZERO).unwrap_err(), CpuProfileError::Busy);
            account.usage().cpu > Duration::from_millis(500)
        };
        let profile = profiler::cpu_profile(Duration::from_secs(60), &has_enough_samples);
        is_done.store(true, Relaxed);
        profile.unwrap()
    });
    assert!(profile.keys().any(|stack| stack.account == account && calls(stack, "allocate_and_unwind")));
    assert!(record(Duration::ZERO).is_ok(), "the next profile can start");
}
