//! Platforms without CPU sampling and stack traces. Memory is still attributed to components.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use crate::{CpuProfileError, CpuSample, Stack};

/// Fails, because the platform is not supported.
pub fn start_cpu_sampling() -> io::Result<()> {
    Err(io::Error::new(io::ErrorKind::Unsupported, "CPU sampling requires Linux on x86-64 or ARM64"))
}

/// Has no effect on this platform.
pub fn register_thread() {}

/// Fails, because the platform is not supported.
pub fn cpu_profile(_: Duration, _: &dyn Fn() -> bool) -> Result<BTreeMap<Stack, CpuSample>, CpuProfileError> {
    Err(CpuProfileError::NotSampling)
}

/// Returns no names on this platform.
pub fn symbolize(_: &BTreeSet<u64>) -> BTreeMap<u64, String> {
    BTreeMap::new()
}

pub fn enable_backtraces() {}

pub fn backtrace(_: &mut [u64]) -> usize {
    0
}
