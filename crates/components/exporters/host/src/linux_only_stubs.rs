//! Replaces `linux_only.rs` on other platforms. Only the arguments are compiled, so that configurations are
//! still checked.

#![allow(dead_code)] // Only the Linux implementations call the methods of the arguments.

#[path = "cadvisor/arguments.rs"]
mod cadvisor;
#[path = "process/arguments.rs"]
mod process;
#[path = "unix/arguments.rs"]
mod unix;

use component::exporter::Exports;
use component::{Registration, Replicas};

pub const CADVISOR: Registration = Registration::without_implementation::<cadvisor::Arguments, Exports>(
    "prometheus.exporter.cadvisor",
    Replicas::Local,
);
pub const PROCESS: Registration = Registration::without_implementation::<process::Arguments, Exports>(
    "prometheus.exporter.process",
    Replicas::Local,
);
pub const UNIX: Registration = Registration::without_implementation::<unix::Arguments, Exports>(
    "prometheus.exporter.unix",
    Replicas::Local,
);
