//! OpenTelemetry pipelines and SDKs.

mod container_stack;
mod sdks;
