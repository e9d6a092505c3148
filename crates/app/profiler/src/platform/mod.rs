//! CPU sampling, stack unwinding and symbol lookup, which depend on the operating system and the processor.

#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod linux;
#[cfg(not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))))]
mod unsupported;

#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
pub use linux::{backtrace, cpu_profile, enable_backtraces, register_thread, start_cpu_sampling, symbolize};
#[cfg(not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))))]
pub use unsupported::{
    backtrace, cpu_profile, enable_backtraces, register_thread, start_cpu_sampling, symbolize,
};
