//! The main collectors of windows_exporter 0.31.3, which Alloy 1.18 embeds.
//!
//! A [`Host`] reads the system into plain values, and a [`Collector`] maps them to metrics. Only the `Host`
//! in the `win32` module depends on Windows, so the collectors are tested on every platform.

mod collectors;
pub mod host;
#[doc(hidden)]
pub mod mock;
mod report;
#[cfg(windows)]
#[allow(unsafe_code)]
mod win32;

pub use collectors::{Collector, Cpu, LogicalDisk, Memory, NameFilter, Net, Os, Services, System};
pub use host::Host;
pub use report::{Labels, Metric, MetricKind, Report};

/// Returns a reader for the local machine, or `None` if it does not run Windows. Makes no system calls.
#[must_use]
pub fn local() -> Option<Box<dyn Host>> {
    #[cfg(windows)]
    return Some(Box::new(win32::LocalHost::default()));

    #[cfg(not(windows))]
    None
}
