//! The collector's own telemetry: its log, its traces, and the load that autoscaling is based on.

pub mod logging;
pub mod scale;
pub mod spans;
