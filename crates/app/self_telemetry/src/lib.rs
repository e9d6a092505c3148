//! The collector's own telemetry: its log, its traces, its memory usage, and the load that autoscaling is
//! based on.

pub mod budget;
mod cgroup;
pub mod logging;
pub mod scale;
pub mod spans;
