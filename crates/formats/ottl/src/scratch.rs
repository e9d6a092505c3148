//! The run-time state of statements: the cache, and the metrics that they create.

use std::borrow::Cow;

use bytes::Bytes;
use otlp::{Entry, Kind, Part, Telemetry, Value};
use proto::write;

/// The state of one list of statements on one record. [`Scratch::next`] resets it for the next record.
#[derive(Debug, Default)]
pub struct Scratch {
    pub(crate) cache: Vec<(Cow<'static, str>, Value<'static>)>,
    pub(crate) event: Option<usize>,
    added: Vec<u8>,
    points: usize,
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
        let bytes = Bytes::from(std::mem::take(&mut self.added));
        let part = Part { bytes, items: std::mem::take(&mut self.points), ..Part::default() };
        Some(Telemetry::from_part(Kind::Metrics, part))
    }

    /// Stores a metric for [`Scratch::take_added`].
    pub(crate) fn add_metric(&mut self, entry: &Entry<'_>, metric: &[u8], points: usize) {
        self.points += points;
        write::message(1, &mut self.added, |out| {
            write::message(1, out, |out| entry.resource.write(out));
            write::message(2, out, |out| {
                write::message(1, out, |out| entry.scope.write(out));
                write::bytes(2, metric, out);
            });
        });
    }
}
