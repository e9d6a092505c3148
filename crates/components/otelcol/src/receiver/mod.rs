//! `otelcol.receiver.*`: components that receive telemetry.

mod cors;
mod exchange;
pub mod faro;
pub mod file_stats;
pub mod filelog;
pub mod fluentforward;
pub(crate) mod grpc;
mod handling;
mod http_receiver;
pub mod influxdb;
mod invalid_input;
mod item_counters;
pub mod jaeger;
pub mod kafka;
pub mod loki;
pub mod nginx;
pub mod otlp;
mod otlp_salvage;
mod partial;
pub(crate) mod polling;
pub mod prometheus;
mod protobuf;
pub(crate) mod socket;
mod spans;
pub mod syslog;
pub mod tcplog;
mod text_input;
mod thrift;
pub mod zipkin;

#[cfg(test)]
mod recorded;
