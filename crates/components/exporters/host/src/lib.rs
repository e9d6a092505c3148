//! The exporters of the collector's own host. Unlike those of services, they are part of the quick build.

#[cfg(target_os = "linux")]
pub mod cadvisor;
#[cfg_attr(not(target_os = "linux"), path = "linux_only_stubs.rs")]
mod linux_only;
#[cfg(target_os = "linux")]
mod mounts;
#[cfg(target_os = "linux")]
pub mod process;
pub mod self_metrics;
pub mod text;
#[cfg(target_os = "linux")]
pub mod unix;
pub mod windows;

use component::exporter::ExporterComponent;
use component::{Input, Registration, Replicas};

/// The components of this crate.
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<self_metrics::ExporterSelf>(Replicas::Local),
    linux_only::CADVISOR
        .requires_linux("run the collector on the Linux host or virtual machine of the containers"),
    linux_only::PROCESS
        .requires_linux("scrape a process exporter for this platform, such as windows_exporter"),
    Registration::of::<ExporterComponent<text::ExporterStatic>>(Replicas::Exports(Input::Global)),
    linux_only::UNIX
        .requires_linux("use prometheus.exporter.windows on Windows, or scrape node_exporter on macOS"),
    Registration::of::<ExporterComponent<windows::Windows>>(Replicas::Local),
];
