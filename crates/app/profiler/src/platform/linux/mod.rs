//! Linux on x86-64 and ARM64, with glibc or musl.

#[allow(unsafe_code)]
mod loader;
mod recorder;
#[allow(unsafe_code)]
mod signal;
mod symbols;
#[allow(unsafe_code)]
mod unwind;

pub use recorder::cpu_profile;
pub use signal::{register_thread, start_cpu_sampling};
pub use symbols::symbolize;
pub use unwind::{backtrace, enable_backtraces};
