//! Sends OTLP requests as Kafka messages.

use std::sync::Arc;

use bytes::Bytes;
use delivery::{Payload as _, Response};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use otlp::Kind;
use sink::ConnectionCheck;

use super::{Prepared, Transport};
use crate::exporter::kafka::KafkaSender;
use crate::exporter::metrics::Metrics;
use crate::exporter::payload::QueuedTelemetry;

/// Produces messages for the topics of a target.
pub(super) struct KafkaTransport {
    pub sender: KafkaSender,
    pub metrics: Metrics,
}

/// The messages are built for each attempt, from the items that are not delivered yet.
struct KafkaRequest {
    transport: Arc<KafkaTransport>,
    export: Bytes,
    metadata: Box<str>,
}

impl Transport for KafkaTransport {
    fn prepare(self: Arc<Self>, export: Bytes, metadata: Box<str>) -> Box<dyn Prepared> {
        Box::new(KafkaRequest { transport: self, export, metadata })
    }

    /// The probe only requests metadata, which every Kafka client does periodically.
    fn connection_check(self: Arc<Self>) -> ConnectionCheck {
        ConnectionCheck::new(move || {
            let transport = self.clone();
            async move { transport.sender.probe().await }
        })
    }

    fn probe<'a>(&'a self, _: &'a str) -> Option<BoxFuture<'a, Response>> {
        Some(self.sender.probe().boxed())
    }

    fn remainder(
        &self,
        _: Kind,
        payload: &QueuedTelemetry,
        is_resolved: &dyn Fn(usize) -> bool,
    ) -> Option<QueuedTelemetry> {
        let remainder = self.sender.remainder(payload, is_resolved)?;

        // No later request will count the items that were stored by one that failed.
        let unresolved = (0..payload.rows()).filter(|row| !is_resolved(*row)).count();
        self.metrics.sent.inc_by(unresolved.saturating_sub(remainder.rows()) as u64);
        Some(remainder)
    }
}

impl Prepared for KafkaRequest {
    fn send(&self) -> BoxFuture<'_, Response> {
        self.transport.sender.send(&self.export, &self.metadata).boxed()
    }

    fn forget(&self) -> usize {
        self.transport.sender.forget(&self.export, &self.metadata)
    }
}
