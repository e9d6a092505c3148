//! The components that compile only on Linux. `linux_only_stubs.rs` replaces this module elsewhere.

use component::exporter::ExporterComponent;
use component::{Registration, Replicas};

use crate::{cadvisor, process, unix};

pub const CADVISOR: Registration = Registration::of::<ExporterComponent<cadvisor::Cadvisor>>(Replicas::Local);
pub const PROCESS: Registration = Registration::of::<ExporterComponent<process::Processes>>(Replicas::Local);
pub const UNIX: Registration = Registration::of::<ExporterComponent<unix::Unix>>(Replicas::Local);
