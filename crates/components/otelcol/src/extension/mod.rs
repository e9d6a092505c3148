//! `otelcol.extension.*`: components that provide a service and process no telemetry.

pub mod health_check;
pub mod jaeger_remote_sampling;
