//! The seeded input: the pages of the targets, and the requests of the pods that push.
//!
//! Counters are constant before and after the traffic, so their increase does not depend on when they are read.

use std::ops::Range;

use otlp::span::Span;
use otlp::{MetricKind, RequestWriter, ScopeGroupWriter, Temporality};
use prost::Message as _;
use proto::prometheus::{Label, Sample, TimeSeries, WriteRequest};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The services, which are also the jobs and the tenants. The first calls the second.
pub const SERVICES: [&str; 2] = ["shop", "payment"];
pub(super) const TARGETS: u64 = 12;
pub(super) const PODS: u64 = 6;
pub(super) const HOSTS: u64 = 3;
/// The series of each counter on a target or a pod.
pub(super) const PATHS: u64 = 3;
/// The increase of each of those series.
pub(super) const INCREASE: u64 = 1_200;
/// Each trace has three spans, and every second one has an error.
pub(super) const TRACES: u64 = 1_200;
/// The number of exports of each pod.
pub(super) const EXPORTS: u64 = 36;

/// The interval of an SDK's batches of spans.
const EXPORT_INTERVAL_MS: u64 = 5_000;
/// When the traffic flows, after the start. The time before it gives each aggregate a first result.
const TRAFFIC_MS: Range<u64> = 45_000..165_000;
const NANOS_PER_MS: u64 = 1_000_000;

/// A kind of input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feed {
    /// Targets with the counter `scraped_total`.
    Targets,
    /// The counter `pushed_total`, in remote write requests.
    Samples,
    /// The cumulative OTLP sum `counted_total`.
    Counters,
    /// The OTLP sum `deltas_total`, with delta temporality.
    Deltas,
    /// Traces whose spans come from two pods.
    Spans,
}

impl Feed {
    /// Returns the path of its requests.
    #[must_use]
    pub const fn path(self) -> &'static str {
        match self {
            Self::Targets | Self::Samples => "/api/v1/metrics/write",
            Self::Counters | Self::Deltas => "/v1/metrics",
            Self::Spans => "/v1/traces",
        }
    }
}

/// A request in protobuf.
pub struct Push {
    /// When it is due, in Unix milliseconds.
    pub at_ms: i64,
    /// The body, which is compressed for remote write.
    pub body: Vec<u8>,
    /// A random number that selects the node.
    pub choice: usize,
}

/// The input of one run.
#[derive(Clone, Copy, Debug)]
pub struct Input {
    /// Selects the trace IDs, the phases of the pods and the node of each request.
    pub seed: u64,
    /// The start in Unix milliseconds. The nodes are ready by then.
    pub start_ms: i64,
    /// Whether pods send every fourth export of metrics late, immediately before the next one.
    pub has_bursts: bool,
}

impl Input {
    /// Returns when the traffic flows, in Unix milliseconds.
    #[must_use]
    pub const fn traffic_ms(&self) -> Range<i64> {
        self.start_ms + TRAFFIC_MS.start as i64..self.start_ms + TRAFFIC_MS.end as i64
    }

    /// Returns the time by which components with default settings have flushed everything.
    #[must_use]
    pub const fn end_ms(&self) -> i64 {
        self.traffic_ms().end + 85_000
    }

    /// Returns a number that depends only on the seed and the arguments.
    #[must_use]
    pub fn random(&self, purpose: &str, number: u64) -> u64 {
        xxh3_64_with_seed(format!("{purpose} {number}").as_bytes(), self.seed)
    }

    /// Returns the page of any target.
    #[must_use]
    pub fn page(&self, now_ms: i64) -> String {
        let value = counter((now_ms - self.start_ms).max(0) as u64);
        let lines = (0..PATHS).map(|path| format!("scraped_total{{path=\"/{path}\"}} {value}\n"));

        format!("# TYPE scraped_total counter\n{}", String::from_iter(lines))
    }

    /// Returns the requests of each pod. A pod sends a request only after the previous one was accepted.
    pub fn pushes(&self, feed: Feed) -> impl Iterator<Item = Vec<Push>> {
        let pods = if feed == Feed::Targets { 0 } else { PODS };

        (0..pods).map(move |pod| (0..EXPORTS).filter_map(|round| self.push(feed, pod, round)).collect())
    }

    fn push(&self, feed: Feed, pod: u64, round: u64) -> Option<Push> {
        let end = self.random("phase", pod) % EXPORT_INTERVAL_MS + 1 + round * EXPORT_INTERVAL_MS;
        let period = end.saturating_sub(EXPORT_INTERVAL_MS)..end;

        let body = match feed {
            Feed::Targets | Feed::Samples => self.write_request(pod, end)?,
            Feed::Counters | Feed::Deltas => export(pod, |scope| self.write_sum(feed, &period, scope)),
            Feed::Spans => {
                let spans = Some(self.spans(pod, &period)).filter(|spans| !spans.is_empty())?;
                export(pod, |scope| spans.iter().for_each(|span| span.write(scope.buffer())))
            }
        };

        let is_late = self.has_bursts && feed != Feed::Spans && (pod + round).is_multiple_of(4);
        Some(Push {
            at_ms: self.start_ms + (end + u64::from(is_late) * EXPORT_INTERVAL_MS) as i64,
            body,
            choice: self.random(&format!("{feed:?} {pod}"), round) as u32 as usize,
        })
    }

    fn write_request(&self, pod: u64, at_ms: u64) -> Option<Vec<u8>> {
        let series = |path| {
            let labels = [
                ("__name__", "pushed_total".to_owned()),
                ("instance", format!("pod-{pod}")),
                ("job", service(pod).to_owned()),
                ("path", format!("/{path}")),
            ];
            TimeSeries {
                labels: labels.map(|(name, value)| Label { name: name.to_owned(), value }).into(),
                samples: vec![Sample {
                    value: counter(at_ms) as f64,
                    timestamp: self.start_ms + at_ms as i64,
                }],
                ..TimeSeries::default()
            }
        };

        let request = WriteRequest { timeseries: (0..PATHS).map(series).collect(), metadata: Vec::new() };
        snap::raw::Encoder::new().compress_vec(&request.encode_to_vec()).ok()
    }

    fn write_sum(&self, feed: Feed, period: &Range<u64>, scope: &mut ScopeGroupWriter<'_>) {
        let (name, temporality, start) = match feed {
            Feed::Deltas => ("deltas_total", Temporality::DELTA, period.start),
            _ => ("counted_total", Temporality::CUMULATIVE, 0),
        };

        scope.metric(|metric| {
            metric.name(name);
            metric.data(MetricKind::Sum, |sum| {
                for path in 0..PATHS {
                    sum.number_point(|point| {
                        point.start_time(self.nanos(start));
                        point.time(self.nanos(period.end));
                        point.as_double((counter(period.end) - counter(start)) as f64);
                        point.attribute("path", &format!("/{path}").into());
                    });
                }
                sum.temporality(temporality);
                sum.monotonic();
            });
        });
    }

    /// Returns the spans of a pod that ended in a period.
    fn spans(&self, pod: u64, period: &Range<u64>) -> Vec<Span<'static>> {
        const SERVER: u64 = 2;
        const CLIENT: u64 = 3;
        const ERROR: u64 = 2;

        let end = |trace| TRAFFIC_MS.start + trace * (TRAFFIC_MS.end - TRAFFIC_MS.start) / TRACES;
        let is_served = |trace| self.random(service(pod), trace) % (PODS / 2) == pod / 2;
        let traces = (0..TRACES).filter(|trace| period.contains(&end(*trace)) && is_served(*trace));

        let spans_of = |trace: u64| {
            let span = |id: u64, kind, status| Span {
                trace: u128::from(self.random("high", trace)) << 64 | u128::from(self.random("low", trace)),
                id,
                parent: id - 1,
                name: "checkout".into(),
                kind,
                start: self.nanos(end(trace) - 30),
                end: self.nanos(end(trace)),
                status,
                ..Span::default()
            };

            if service(pod) == SERVICES[0] {
                vec![span(1, SERVER, 0), span(2, CLIENT, 0)]
            } else {
                vec![span(3, SERVER, if trace.is_multiple_of(2) { ERROR } else { 0 })]
            }
        };
        traces.flat_map(spans_of).collect()
    }

    const fn nanos(&self, since_start_ms: u64) -> u64 {
        (self.start_ms as u64 + since_start_ms) * NANOS_PER_MS
    }
}

/// Returns the service of a pod or a target.
pub(super) const fn service(number: u64) -> &'static str {
    SERVICES[number as usize % SERVICES.len()]
}

fn counter(since_start_ms: u64) -> u64 {
    let Range { start, end } = TRAFFIC_MS;

    (since_start_ms.clamp(start, end) - start) * INCREASE / (end - start)
}

fn export(pod: u64, write_items: impl FnOnce(&mut ScopeGroupWriter<'_>)) -> Vec<u8> {
    let mut request = Vec::new();

    RequestWriter::new(&mut request).resource_group(|group| {
        group.resource(|resource| {
            resource.attribute("service.name", &service(pod).into());
            resource.attribute("service.instance.id", &format!("pod-{pod}").into());
            resource.attribute("host.id", &format!("host-{}", pod % HOSTS).into());
        });
        group.scope_group(write_items);
    });
    request
}
