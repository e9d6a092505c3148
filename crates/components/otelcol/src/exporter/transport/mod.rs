//! How the requests of an OTLP exporter reach their backend.
//!
//! The transports are trait objects, so that the queue's generic code is compiled once for all of them.

mod config;
mod http;
mod kafka;
mod s3;

use std::sync::Arc;

use bytes::Bytes;
use delivery::Response;
use futures_util::future::BoxFuture;
use otlp::Kind;
use sink::ConnectionCheck;

pub(super) use self::config::{ClientSettings, KafkaHistories, TransportConfig};
use super::payload::QueuedTelemetry;

/// Carries export requests to a backend.
pub(super) trait Transport: Send + Sync {
    /// Encodes an export request once for all attempts. `metadata` has the lines that were queued with it.
    fn prepare(self: Arc<Self>, export: Bytes, metadata: Box<str>) -> Box<dyn Prepared>;

    /// Returns the check that shows whether the backend is reachable while there is no data.
    fn connection_check(self: Arc<Self>) -> ConnectionCheck;

    /// Returns the test that replaces an empty request, if the backend would store such a request.
    fn probe<'a>(&'a self, _metadata: &'a str) -> Option<BoxFuture<'a, Response>> {
        None
    }

    /// See [`delivery::Protocol::remainder`].
    fn remainder(
        &self,
        kind: Kind,
        payload: &QueuedTelemetry,
        is_resolved: &dyn Fn(usize) -> bool,
    ) -> Option<QueuedTelemetry> {
        payload.without_rows(kind, is_resolved)
    }
}

/// A request that a [`Transport`] has encoded.
pub(super) trait Prepared: Send + Sync {
    /// Makes one attempt.
    fn send(&self) -> BoxFuture<'_, Response>;

    /// Forgets a request that the queue drops. Returns how many of its items earlier attempts have stored.
    fn forget(&self) -> usize {
        0
    }
}
