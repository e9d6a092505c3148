//! Moves the series of a resource to its owner in a cluster.

use component::Fanout;
use otlp::encode::{self, EncodedAttributes, Exemplar, Number, TimeRange};
use otlp::{DataPoint, Kind, Metric, MetricKind, Otlp, Telemetry, Temporality};

use super::{Arguments, OVERFLOW, ResourceSeries, SpanMetrics, Table};
use crate::clustering::{Clustering, Ownership, RouteBy, Routed, RoutingKey};
use crate::connector::totals::{Accumulator, MovedTotals, attributes_of, count_of, last_use_of, time_of_use};

/// The names of the metrics in a move. They omit the namespace, which a rollout may change.
const CALLS: &str = "calls";
const DURATION: &str = "duration";
const EVENTS: &str = "events";

/// How the points of a moved resource are adopted.
#[derive(Clone, Copy)]
struct Adoption {
    /// Whether the points are increments, and not written values.
    is_delta: bool,
    /// Whether the other node has written the resource last.
    is_latest: bool,
    /// Whether the resource changes its owner. Otherwise, it only gets the increments of another node.
    is_move: bool,
}

impl Routed for SpanMetrics {
    /// If `resource_metrics_key_attributes` merges instances, their increments then move to one owner.
    const ROUTE_BY: RouteBy = RouteBy::Key(Kind::Traces, |group| {
        let resource = group.resource();
        resource.attributes().get("service.name").map(|_| RoutingKey::of_instance(&resource, |_| true))
    });
    type Moved = MovedTotals;

    fn clustering(arguments: &Arguments) -> Option<&Clustering> {
        // With that ID, each node has its own series.
        let alone = arguments.include_collector_instance_id.then_some(&Clustering { enabled: false });
        arguments.clustering.as_ref().or(alone)
    }

    fn ownership(&self) -> Option<&Ownership> {
        Some(&self.ownership)
    }

    fn take_foreign(&self, is_foreign: &dyn Fn(RoutingKey) -> bool) -> Vec<MovedTotals> {
        let mut state = self.state.lock();
        let foreign = state.resources.extract_if(|_, resource| is_foreign(resource.tenure.key));

        let moved = foreign.flat_map(|((tenant, _), resource)| {
            let (request, points) = self.encode_moved(&resource);
            resource.tenure.moved(tenant.part(request, points))
        });
        moved.collect()
    }

    fn adopt(&self, moved: Vec<MovedTotals>, next: &Fanout<Otlp>) {
        let tenant_of = self.tenant_keys.resolver(Kind::Metrics, next);
        let mut state = self.state.lock();
        state.has_new_spans = true;

        for moved in moved {
            let tenant = tenant_of(moved.part.origin.as_deref());

            for group in Telemetry::from_part(Kind::Metrics, moved.part.content()).resources() {
                let resource = group.resource();
                let series = self.resource_series(&mut state.resources, &tenant, &resource);

                // A written value continues only its own series, and never an overflow series.
                let is_rejected = series.charge.is_none() && resource.attributes().get(OVERFLOW).is_none();
                let resumes = !is_rejected && !self.is_delta();
                let is_move = moved.flushed_at.is_some();
                let is_latest = resumes && series.tenure.adopt(&moved);
                if is_latest {
                    // Its attributes are the labels of the series at the backend.
                    series.replace_resource(&tenant, &resource);
                }

                for metric in group.scopes().flat_map(|scope| scope.metrics()) {
                    let is_delta =
                        metric.points().is_some_and(|points| points.temporality == Temporality::DELTA);
                    if is_delta || resumes {
                        self.adopt_metric(series, &metric, Adoption { is_delta, is_latest, is_move });
                    }
                }
            }
        }
    }
}

impl SpanMetrics {
    /// Returns a request with the written values and the increments of a resource, and the number of points.
    fn encode_moved(&self, resource: &ResourceSeries) -> (Vec<u8>, usize) {
        let histogram = &self.arguments.histogram;
        let shape = histogram.new_histogram(&self.bounds).shape();

        let mut request = Vec::new();
        let mut points = 0;
        encode::resource(&resource.resource_message, "", &mut request, |out| {
            for (name, table) in [(CALLS, &resource.calls), (EVENTS, &resource.events)] {
                points += write_table(
                    table,
                    (name, "", MetricKind::Sum),
                    out,
                    |value, pairs, range, exemplars, out| {
                        encode::count(pairs, range, *value, exemplars, out);
                    },
                );
            }

            let metric = (DURATION, histogram.unit.as_str(), shape);
            points += write_table(&resource.durations, metric, out, |value, pairs, range, exemplars, out| {
                value.write(pairs, range, exemplars, &self.bounds, out);
            });
        });
        (request, points)
    }

    /// Adopts the points of a metric, unless this node's arguments define it differently.
    fn adopt_metric(&self, resource: &mut ResourceSeries, metric: &Metric<'_>, adoption: Adoption) {
        let settings = &self.arguments.histogram;
        let has_durations = !settings.disable && metric.unit() == settings.unit.as_str();

        let name = metric.name();
        for point in metric.points().iter().flat_map(otlp::Points::iter) {
            match (&*name, count_of(&point)) {
                (CALLS, Some(count)) => self.adopt_point(&mut resource.calls, &point, count, 0, adoption),
                (EVENTS, Some(count)) if self.arguments.events.enabled => {
                    self.adopt_point(&mut resource.events, &point, count, 0, adoption);
                }
                (DURATION, None) if has_durations => {
                    let mut value = settings.new_histogram(&self.bounds);
                    if value.add_point(&point, &self.bounds) {
                        self.adopt_point(&mut resource.durations, &point, value, self.buckets(), adoption);
                    }
                }
                _ => {}
            }
        }
    }

    fn adopt_point<T: Accumulator>(
        &self,
        table: &mut Table<T>,
        point: &DataPoint<'_>,
        value: T,
        buckets: usize,
        adoption: Adoption,
    ) {
        let series = self.series(table, attributes_of(point), buckets, || value.cleared());

        if adoption.is_delta {
            series.total.increments().merge(&value);
            for exemplar in exemplars_of(point) {
                self.add_exemplar(series, || exemplar);
            }
        } else if !series.is_overflow || point.attributes().get(OVERFLOW).is_some() {
            if series.total.start.is_none() && series.total.pending.is_none() {
                series.last_used = last_use_of(point);
            }
            series.total.resume(value, point.start_time(), adoption.is_latest);
        }
        series.is_adopted = adoption.is_move;
    }
}

/// Writes the written values of a table as a cumulative metric, and its increments as a delta metric.
/// Returns the number of points.
fn write_table<T>(
    table: &Table<T>,
    (name, unit, shape): (&str, &str, MetricKind),
    out: &mut Vec<u8>,
    write_point: impl Fn(&T, &EncodedAttributes, TimeRange, &[Exemplar], &mut Vec<u8>),
) -> usize {
    let mut points = 0;

    for temporality in [Temporality::CUMULATIVE, Temporality::DELTA] {
        encode::metric(name, ["", unit], (shape, temporality), out, |out| {
            for (key, series) in table {
                let total = &series.total;
                let (value, exemplars) = if temporality == Temporality::DELTA {
                    (total.pending.as_ref(), &series.exemplars[..])
                } else {
                    (total.start.map(|_| &total.flushed), &[][..])
                };
                let Some(value) = value else { continue };

                let range = TimeRange { start: total.start.unwrap_or(0), end: time_of_use(series.last_used) };
                write_point(value, series.typed.as_ref().unwrap_or(key), range, exemplars, out);
                points += 1;
            }
        });
    }
    points
}

fn exemplars_of(point: &DataPoint<'_>) -> Vec<Exemplar> {
    let convert = |exemplar: otlp::Exemplar<'_>| Exemplar {
        time: exemplar.time(),
        value: exemplar.value().map_or(0.0, Number::to_f64),
        trace: exemplar.trace_id().into_owned(),
        span: exemplar.span_id().into_owned(),
    };

    match point {
        DataPoint::Number(point) => point.exemplars().map(convert).collect(),
        DataPoint::Histogram(point) => point.exemplars().map(convert).collect(),
        DataPoint::Exponential(point) => point.exemplars().map(convert).collect(),
        DataPoint::Summary(_) => Vec::new(),
    }
}
