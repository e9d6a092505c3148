//! Publishes the data points that the conversion drops to live debugging.

use std::borrow::Cow;

use component::DropRecorder;
use model::{Content, ItemRef};
use otlp::{DataPoint, Entry, Level, Otlp, ResourceGroup, Telemetry, Temporality};

use super::point::{Point, Row};
use super::{Arguments, histogram};
use crate::dropped::{copy_without_receipts, publish_entry};

const NOT_CUMULATIVE: &str =
    "the conversion to Prometheus, because the metric is neither cumulative nor a delta";
const INVALID_BUCKETS: &str =
    "the conversion to Prometheus, because a native histogram cannot represent the buckets";
const OUT_OF_ORDER: &str = "its timestamp, which is older than the latest of its series";

/// Publishes the points that Prometheus cannot represent.
pub(super) fn publish_unsupported(recorder: &DropRecorder<Otlp>, metrics: &Telemetry, arguments: &Arguments) {
    // `rewrite` is used only to visit the points.
    let _ = copy_without_receipts(metrics).rewrite(Level::Item, &mut |entry| {
        if let Some(reason) = unsupported_reason(entry, arguments) {
            publish_entry(recorder, entry, reason);
        }
        true
    });
}

fn unsupported_reason(entry: &Entry<'_>, arguments: &Arguments) -> Option<&'static str> {
    if entry.data.kind().has_temporality() && entry.data.temporality() != Temporality::CUMULATIVE {
        return Some(NOT_CUMULATIVE);
    }

    let is_invalid = match &entry.point {
        DataPoint::Exponential(point) => histogram::from_exponential(point).is_none(),
        DataPoint::Histogram(point) => {
            arguments.convert_classic_histograms_to_nhcb && histogram::from_explicit(point).is_none()
        }
        DataPoint::Number(_) | DataPoint::Summary(_) => false,
    };
    is_invalid.then_some(INVALID_BUCKETS)
}

/// Publishes a point that is out of order, with the Prometheus name and the value of its first `row`.
pub(super) fn publish_out_of_order(
    recorder: &DropRecorder<Otlp>,
    group: &ResourceGroup<'_>,
    point: &Point<'_>,
    row: Row,
) {
    if !recorder.is_observed() {
        return;
    }

    let resource = group.resource();
    let mut labels: Vec<(Cow<'_, str>, Cow<'_, str>)> = Vec::new();
    for (name, value) in resource.attributes().to_vec() {
        labels.push((Cow::Owned(name.into_owned()), Cow::Owned(value.to_text().into_owned())));
    }
    for (name, value) in point.data().attributes().to_vec() {
        labels.push((Cow::Owned(name.into_owned()), Cow::Owned(value.to_text().into_owned())));
    }

    let text = format!("{}{} {}", point.family.name, row.role.suffix(), row.value);
    let item = ItemRef { time: point.time, labels, metadata: &[], content: Content::Text(text.into()) };
    recorder.publish_item(&item, OUT_OF_ORDER);
}
