//! The run-time state of statements: the cache, and the metrics that they create.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use otlp::{Entry, Kind, Metric, Origin, Part, RequestWriter, Telemetry, Value};

/// The state of one list of statements on one record. [`Scratch::next`] resets it for the next record.
#[derive(Debug, Default)]
pub struct Scratch {
    pub(crate) cache: Vec<(Cow<'static, str>, Value<'static>)>,
    pub(crate) event: Option<usize>,
    added: Vec<AddedMetrics>,
}

/// New metrics that derive from the same request.
#[derive(Debug, Default)]
struct AddedMetrics {
    bytes: Vec<u8>,
    points: usize,
    origin: Option<Origin>,
}

impl Scratch {
    /// Clears the cache. Call this before running the statements on each record.
    pub fn next(&mut self) {
        self.cache.clear();
        self.event = None;
    }

    /// Clears the cache and sets the 0-based index of the next span event.
    pub fn next_event(&mut self, index: usize) {
        self.next();
        self.event = Some(index);
    }

    /// Takes the metrics that functions such as `copy_metric` and `extract_sum_metric` have created since the
    /// last call, with their resource and scope.
    ///
    /// The caller appends them to the rewritten telemetry. Upstream runs the same statements on them, after
    /// the original metrics.
    pub fn take_added(&mut self) -> Option<Telemetry> {
        if self.added.is_empty() {
            return None;
        }
        let mut telemetry = Telemetry::empty(Kind::Metrics);
        for AddedMetrics { bytes, points, origin } in self.added.drain(..) {
            let origin = origin.map(Arc::new);
            telemetry.push(Part { bytes: Bytes::from(bytes), items: points, origin, ..Part::default() });
        }
        Some(telemetry)
    }

    /// Stores a metric for [`Scratch::take_added`].
    pub(crate) fn add_metric(&mut self, entry: &Entry<'_>, metric: &Metric<'_>, points: usize) {
        if self.added.last().is_none_or(|added| added.origin.as_ref() != entry.origin) {
            self.added.push(AddedMetrics { origin: entry.origin.cloned(), ..AddedMetrics::default() });
        }
        let Some(added) = self.added.last_mut() else { return };
        added.points += points;
        RequestWriter::new(&mut added.bytes).resource_group(|group| {
            group.resource(|resource| resource.copy(&entry.resource));
            group.scope_group(|group| {
                group.scope(|scope| scope.copy(&entry.scope));
                group.metric(|fields| fields.copy(metric));
                group.schema_url(&entry.scope.schema_url());
            });
            group.schema_url(&entry.resource.schema_url());
        });
    }
}
