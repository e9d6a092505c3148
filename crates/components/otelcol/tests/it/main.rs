//! Integration tests of the `otelcol` components over loopback sockets.

#![allow(clippy::unwrap_used, clippy::expect_used)] // A panic fails the test.

mod authentication;
mod balancing;
mod buffering;
mod connectors;
mod discovery;
mod durability;
mod edits;
mod expansion;
mod file_exporter;
mod gateway;
mod metric_start_time;
mod partial_delivery;
mod pipeline;
mod redaction;
mod request_limits;
mod results;
mod signaltometrics;
mod span_metrics_series;
mod support;
mod syslog_exporter;
mod transport;
