//! Samples the collector's own CPU time and allocations, and charges each sample to the current
//! [`attribution::CostOwner`]. Stack traces for profiles are optional.
//!
//! `docs/development/design/memory.md#self-profiling` explains why sampling cannot crash or deadlock the
//! process.

#[allow(unsafe_code)]
mod allocator;
mod heap;
mod platform;

use std::time::Duration;

use attribution::CostOwner;

pub use allocator::SamplingAllocator;
pub use heap::{
    HEAP_SAMPLE_INTERVALS, HEAP_STACK_INTERVAL, HeapSample, enable_heap_stacks, heap_profile,
    live_heap_bytes, set_heap_sample_interval,
};
pub use platform::{cpu_profile, register_thread, start_cpu_sampling, symbolize};

/// The CPU time of the process between two samples.
pub const CPU_PERIOD: Duration = Duration::from_millis(10);

/// The maximum depth of a stack trace. Outer frames are omitted.
const MAX_FRAMES: usize = 64;
/// The maximum number of distinct stack traces in a profile. Further samples keep only their account.
const MAX_STACKS: usize = 8_192;

/// The origin of a sample.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stack {
    /// The component that the thread was working for.
    pub account: CostOwner,
    /// Code addresses, innermost first. Empty if the stack trace is unavailable.
    pub frames: Vec<u64>,
}

/// The CPU time of one stack.
#[derive(Clone, Copy, Debug, Default)]
pub struct CpuSample {
    /// The number of samples.
    pub count: u64,
    /// The CPU time that they represent.
    pub nanos: u64,
}

/// The reason why a CPU profile is unavailable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CpuProfileError {
    /// Another CPU profile is being recorded.
    Busy,
    /// [`start_cpu_sampling`] has not succeeded.
    NotSampling,
}
