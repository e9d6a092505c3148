//! The collectors, which map the values of a [`Host`] to windows_exporter's metric names, types and labels.

mod counters;
mod cpu;
mod logical_disk;
mod memory;
mod net;
mod os;
mod service;
mod system;
#[cfg(test)]
mod tests;

pub use cpu::Cpu;
pub use logical_disk::LogicalDisk;
pub use memory::Memory;
pub use net::Net;
pub use os::Os;
pub use service::Services;
pub use system::System;

use crate::{Host, Report};

/// Collects one group of metrics.
pub trait Collector: Send {
    /// Reads the host and adds the series and errors to `report`. This can block.
    fn collect(&mut self, host: &mut dyn Host, report: &mut Report);
}

/// Returns whether the volume, adapter or service with this name is collected.
pub type NameFilter = Box<dyn Fn(&str) -> bool + Send>;
