//! Access to the data of a metric and to the buckets of a point, and the names that OTTL has for them.

use otlp::{Buckets, Encoded, Entry, ExponentialPoint, Level, MetricData, MetricKind};

/// Returns the `METRIC_DATA_TYPE_…` value.
pub(crate) fn type_of(shape: MetricKind) -> i64 {
    match shape {
        MetricKind::Gauge => 1,
        MetricKind::Sum => 2,
        MetricKind::Histogram => 3,
        MetricKind::Exponential => 4,
        MetricKind::Summary => 5,
    }
}

/// Returns the type name of the data points. Only points of the same type can replace them.
pub(crate) fn point_type_name(shape: MetricKind) -> &'static str {
    match shape {
        MetricKind::Gauge | MetricKind::Sum => "numbers",
        MetricKind::Histogram => "histograms",
        MetricKind::Exponential => "exponential histograms",
        MetricKind::Summary => "summaries",
    }
}

/// Returns the data of the entry's metric. It includes the points unless the entry is itself a data point.
pub(crate) fn data_of<'a>(entry: &Entry<'a>) -> Option<MetricData<'a>> {
    if entry.level == Level::Item { Some(entry.data.clone()) } else { entry.metric.data() }
}

/// Stores the edited result of [`data_of`].
pub(crate) fn set_data<'a>(entry: &mut Entry<'a>, data: MetricData<'a>) {
    if entry.level == Level::Item {
        entry.data = data;
    } else {
        entry.metric.set_data(&data);
    }
}

/// Selects one of the two ranges of buckets of an exponential histogram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sign {
    Positive,
    Negative,
}

impl Sign {
    pub(crate) fn buckets<'p>(self, point: &'p ExponentialPoint<'_>) -> Buckets<'p> {
        match self {
            Self::Positive => point.positive(),
            Self::Negative => point.negative(),
        }
    }

    pub(crate) fn set_buckets<'a>(
        self,
        point: &mut ExponentialPoint<'a>,
        buckets: Option<Encoded<'a, Buckets<'static>>>,
    ) {
        match self {
            Self::Positive => point.set_positive(buckets),
            Self::Negative => point.set_negative(buckets),
        }
    }

    /// Edits the buckets, and removes them if no field remains.
    pub(crate) fn edit_buckets(self, point: &mut ExponentialPoint<'_>, edit: impl FnOnce(&mut Buckets<'_>)) {
        let mut buckets = self.buckets(point);
        edit(&mut buckets);

        let edited = buckets.encode();
        self.set_buckets(point, edited.non_empty());
    }
}
