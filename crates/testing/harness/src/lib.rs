//! The launcher and the fixtures of the tests that run collector processes: `tests/it`, `tests/scenarios` and
//! `tests/system`. A fixture belongs here if more than one of them uses it.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a panic is how a test fails

pub mod backends;
pub mod browser;
pub mod certificates;
mod collector;
pub mod deadlines;
pub mod exporters;
pub mod guarantees;
pub mod loss_counters;
pub mod membership;
pub mod mixin;
mod namespaces;
pub mod overload;
pub mod pipeline;
pub mod plan;
mod ports;
mod programs;
mod prometheus;
pub mod promql;
pub mod python;
pub mod reduction;
pub mod reference;
mod requests;
pub mod scenario;
pub mod stalls;
pub mod telemetry;
pub mod tls_proxy;
mod waiting;

pub use collector::{Collector, Launcher};
pub use namespaces::{has_mount_namespaces, has_network_namespaces};
pub use ports::free_port;
pub use programs::{
    collector_binary, debian_file, debian_program, faketime, install_tool, node_exporter, output_of,
    prometheus_program, repository_path,
};
pub use prometheus::{Prometheus, range_step_ms};
pub use requests::{counter, get, get_as, metrics, send};
pub use waiting::{TIMEOUT, sleep_secs, wait_until};
