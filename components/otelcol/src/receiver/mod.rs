//! `otelcol.receiver.*`: components that bring telemetry into a pipeline.

mod awaited;
mod cors;
pub mod faro;
pub(crate) mod grpc;
pub mod jaeger;
pub mod loki;
pub mod otlp;
pub mod prometheus;
mod spans;
mod taking;
mod thrift;
pub mod zipkin;

#[cfg(test)]
mod recorded;
