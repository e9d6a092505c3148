//! Encodes the series as OTLP metrics.

use otlp::encode::{self, EncodedAttributes, TimeRange};
use otlp::{Kind, MetricKind, Telemetry, Temporality};

use super::{ResourceSeries, Resources, Series, SpanMetrics, Table};
use crate::connector::flush_clock::zero_range;
use crate::connector::totals::Accumulator;
use crate::tenant::{self, Tenant};

/// A request ends at this size. One large request would be copied as it grows, and again when it is split.
const REQUEST_BYTES: usize = 256 << 10;
/// The most points of a metric that are written before the size is checked.
const GROUP_POINTS: usize = 1000;

/// Collects the points of a tenant in requests of a moderate size.
struct Requests<'a> {
    tenant: &'a Tenant,
    output: &'a mut Telemetry,
    current: Vec<u8>,
    points: usize,
}

impl Requests<'_> {
    /// Moves the current request to the output.
    fn finish(&mut self) {
        if self.points > 0 {
            self.output.push(self.tenant.part(self.current.clone(), self.points));
            self.current.clear();
            self.points = 0;
        }
    }
}

/// Which points of a flush are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Points {
    /// The zero of each new series.
    Zeros,
    /// The current value of each series.
    Values,
}

/// A series, with the attributes and the time range of its point.
type Selected<'a, T> = (&'a Series<T>, &'a EncodedAttributes, TimeRange);

impl SpanMetrics {
    /// Returns the points of a period that has ended.
    pub(super) fn emit(&self, resources: &mut Resources, period: TimeRange) -> Telemetry {
        for resource in resources.values_mut() {
            commit(&mut resource.calls);
            commit(&mut resource.durations);
            commit(&mut resource.events);
        }

        // The zeros are a separate resource group. The values then have the same layout as in the next flush,
        // and `otelcol.exporter.prometheus` forwards no batch that has a series twice.
        let passes: &[Points] =
            if self.is_delta() { &[Points::Values] } else { &[Points::Zeros, Points::Values] };

        let mut output = Telemetry::empty(Kind::Metrics);
        for (tenant, group) in tenant::group(resources.iter().map(|((tenant, _), series)| (tenant, series))) {
            let mut requests = Requests { tenant, output: &mut output, current: Vec::new(), points: 0 };
            for resource in group {
                for points in passes {
                    self.write(resource, *points, period, &mut requests);
                }
            }
            requests.finish();
        }

        for resource in resources.values_mut() {
            mark_emitted(&mut resource.calls, period.start);
            mark_emitted(&mut resource.durations, period.start);
            mark_emitted(&mut resource.events, period.start);
            resource.tenure.record_flush(period.end);
        }
        output
    }

    /// Writes the points of a resource, if it has any.
    fn write(
        &self,
        resource: &ResourceSeries,
        points: Points,
        period: TimeRange,
        requests: &mut Requests<'_>,
    ) {
        let calls = points.select(&resource.calls, period);
        let durations = points.select(&resource.durations, period);
        let events = points.select(&resource.events, period);

        for number in 0..calls.len().max(durations.len()).max(events.len()).div_ceil(GROUP_POINTS) {
            let calls = nth_group(&calls, number);
            let durations = nth_group(&durations, number);
            let events = nth_group(&events, number);

            encode::resource(
                &resource.resource_message,
                "spanmetricsconnector",
                &mut requests.current,
                |out| {
                    self.write_counter("calls", calls, points, out);
                    self.write_durations(durations, points, out);
                    self.write_counter("events", events, points, out);
                },
            );
            requests.points += calls.len() + durations.len() + events.len();
            if requests.current.len() >= REQUEST_BYTES {
                requests.finish();
            }
        }
    }

    fn write_counter(&self, name: &str, selected: &[Selected<'_, u64>], points: Points, out: &mut Vec<u8>) {
        if selected.is_empty() {
            return;
        }

        encode::metric(
            &self.metric_name(name),
            ["", ""],
            (MetricKind::Sum, self.temporality()),
            out,
            |out| {
                for &(series, attributes, range) in selected {
                    match points {
                        Points::Zeros => encode::count(attributes, range, 0, &[], out),
                        Points::Values => {
                            encode::count(attributes, range, series.total.flushed, &series.exemplars, out)
                        }
                    }
                }
            },
        );
    }

    fn write_durations(
        &self,
        selected: &[Selected<'_, encode::Histogram>],
        points: Points,
        out: &mut Vec<u8>,
    ) {
        let Some((first, ..)) = selected.first() else { return };
        let shape = (first.total.flushed.shape(), self.temporality());
        let unit = self.arguments.histogram.unit.as_str();

        encode::metric(&self.metric_name("duration"), ["", unit], shape, out, |out| {
            for &(Series { total, exemplars, .. }, attributes, range) in selected {
                let value = &total.flushed;
                match points {
                    // At a coarser scale, the zero would lower the resolution of every sum that includes it.
                    Points::Zeros => value.cleared().write(attributes, range, &[], &self.bounds, out),
                    Points::Values => value.write(attributes, range, exemplars, &self.bounds, out),
                }
            }
        });
    }

    fn metric_name(&self, name: &str) -> String {
        let namespace = &self.arguments.namespace;
        if namespace.is_empty() { name.to_owned() } else { format!("{namespace}.{name}") }
    }

    fn temporality(&self) -> Temporality {
        if self.is_delta() { Temporality::DELTA } else { Temporality::CUMULATIVE }
    }
}

impl Points {
    /// Returns the series that have such a point in the flush at the end of `period`.
    fn select<T>(self, table: &Table<T>, period: TimeRange) -> Vec<Selected<'_, T>> {
        let selected = table.iter().filter_map(|(key, series)| {
            let range = match (self, series.total.start) {
                (Self::Zeros, None) => zero_range(period.start, period.end)?,
                (Self::Zeros, Some(_)) => return None,
                (Self::Values, start) => TimeRange { start: start.unwrap_or(period.start), ..period },
            };

            Some((series, series.typed.as_ref().unwrap_or(key), range))
        });
        selected.collect()
    }
}

fn nth_group<T>(selected: &[T], number: usize) -> &[T] {
    selected.chunks(GROUP_POINTS).nth(number).unwrap_or_default()
}

fn commit<T: Accumulator>(table: &mut Table<T>) {
    table.values_mut().for_each(|series| series.total.commit());
}

/// Records the start time of new series, and clears the exemplars, so that each is emitted once.
fn mark_emitted<T>(table: &mut Table<T>, period_start: u64) {
    for series in table.values_mut() {
        series.total.start.get_or_insert(period_start);
        series.exemplars = Vec::new();
        series.exemplar_charges = Vec::new();
    }
}
