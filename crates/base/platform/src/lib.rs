//! File, process and host functions that differ between Linux, macOS and Windows.
//!
//! Each public module has the same interface on every platform, so callers need no `cfg` attributes.

pub mod atomic_file;
pub mod file_events;
pub mod fs;
pub mod host;
pub mod process;

#[cfg_attr(target_os = "linux", path = "usage/linux.rs")]
#[cfg_attr(not(target_os = "linux"), path = "usage/other.rs")]
mod usage;
