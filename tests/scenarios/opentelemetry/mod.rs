//! OpenTelemetry pipelines and SDKs.

mod python_sdk;
mod shared_receivers;
mod traces;
