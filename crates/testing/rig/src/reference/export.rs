//! Encodes the OTLP requests of a pod.

use std::net::Ipv4Addr;

use otlp::{Kind, MetricKind, RequestWriter, ScopeGroupWriter, Severity, SpanKind};
use xxhash_rust::xxh3::xxh3_128_with_seed;

use super::item::{
    EXPORTED_METRIC, INDEX_KEY, ORIGIN_KEY, PodOrigin, Position, ROUND_KEY, Source, format_line,
};

const SPAN_DURATION_NS: u64 = 12_000_000;

/// One round of one signal.
pub(super) struct Export<'a> {
    pub origin: &'a PodOrigin,
    /// Without it, the receiver identifies the pod by the address of its connection.
    pub pod_address: Option<Ipv4Addr>,
    pub round: u64,
    pub items: u32,
    pub time_ns: u64,
}

impl Export<'_> {
    /// Like an SDK's request, it names the service but neither the pod nor the namespace.
    pub fn encode(&self, signal: Kind) -> Vec<u8> {
        let mut request = Vec::new();

        RequestWriter::new(&mut request).resource_group(|group| {
            group.resource(|resource| {
                let instance = xxh3_128_with_seed(self.origin.as_str().as_bytes(), u64::MAX);
                resource.attribute("service.name", &self.origin.service().into());
                resource.attribute("service.instance.id", &format!("{instance:032x}").into());
                resource.attribute("telemetry.sdk.name", &"opentelemetry".into());
                if let Some(address) = self.pod_address {
                    resource.attribute("k8s.pod.ip", &address.to_string().into());
                }
            });

            group.scope_group(|group| {
                group.scope(|scope| scope.name("reference"));
                match signal {
                    Kind::Metrics => self.write_points(group),
                    Kind::Logs => self.write_records(group),
                    Kind::Traces => self.write_trace(group),
                }
            });
        });
        request
    }

    fn write_points(&self, group: &mut ScopeGroupWriter<'_>) {
        group.metric(|metric| {
            metric.name(EXPORTED_METRIC);
            metric.data(MetricKind::Gauge, |gauge| {
                for index in 0..self.items {
                    gauge.number_point(|point| {
                        point.time(self.time_ns);
                        point.as_double(self.round as f64);
                        point.attribute(ORIGIN_KEY, &self.origin.as_str().into());
                        point.attribute(INDEX_KEY, &index.to_string().into());
                    });
                }
            });
        });
    }

    fn write_records(&self, group: &mut ScopeGroupWriter<'_>) {
        for index in 0..self.items {
            let body = format_line(self.origin, Source::OtlpLogs, Position { round: self.round, index });
            group.log_record(|record| {
                record.time(self.time_ns);
                record.severity(Severity::INFO);
                record.body(&body.into());
            });
        }
    }

    /// The first span is the parent of the others.
    fn write_trace(&self, group: &mut ScopeGroupWriter<'_>) {
        let trace_id = xxh3_128_with_seed(self.origin.as_str().as_bytes(), self.round);
        let span_id = |index: u32| (trace_id as u64).wrapping_add(index.into()).to_be_bytes();

        for index in 0..self.items {
            group.span(|span| {
                span.trace_id(&trace_id.to_be_bytes());
                span.span_id(&span_id(index));
                if index == 0 {
                    span.name("GET /api/v1/items");
                    span.kind(SpanKind::SERVER);
                } else {
                    span.parent_span_id(&span_id(0));
                    span.name("SELECT items");
                    span.kind(SpanKind::CLIENT);
                }

                span.start_time(self.time_ns.saturating_sub(SPAN_DURATION_NS));
                span.end_time(self.time_ns);
                span.attribute(ORIGIN_KEY, &self.origin.as_str().into());
                span.attribute(INDEX_KEY, &index.to_string().into());
                span.attribute(ROUND_KEY, &self.round.to_string().into());
            });
        }
    }
}
