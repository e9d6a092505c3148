//! A handler that keeps the series of all requests, for tests that assert on labels and values.

use parking_lot::Mutex;
use prost::Message as _;
use proto::prometheus::{TimeSeries, WriteRequest};

use super::wire::{self, RequestCounts};
use super::{Accepted, Origin, WriteHandler, WriteRejection};

/// A test that needs more series than this should use the verifier. Further requests are rejected.
const MAX_SERIES: usize = 1_000_000;

/// Accepts samples in any order, and keeps them as they were sent.
#[derive(Debug, Default)]
pub struct Recorder(Mutex<Vec<RecordedSeries>>);

/// One series of one request.
#[derive(Clone, Debug)]
pub struct RecordedSeries {
    /// The tenant of the request, or empty.
    pub tenant: String,
    /// The labels, samples and exemplars.
    pub series: TimeSeries,
}

impl RecordedSeries {
    /// Returns the value of a label, which is empty if the series lacks it.
    #[must_use]
    pub fn label(&self, name: &str) -> &str {
        self.series.labels.iter().find(|label| label.name == name).map_or("", |label| &label.value)
    }
}

impl Recorder {
    /// Returns the series in order of arrival.
    pub fn series(&self) -> Vec<RecordedSeries> {
        self.0.lock().clone()
    }

    /// Returns the values of a metric in order of arrival, without staleness markers.
    pub fn values(&self, metric: &str) -> Vec<f64> {
        let recorded = self.0.lock();
        let selected = recorded.iter().filter(|recorded| recorded.label("__name__") == metric);

        let values = selected.flat_map(|recorded| &recorded.series.samples).map(|sample| sample.value);
        values.filter(|value| !model::stale::is_stale(*value)).collect()
    }
}

impl WriteHandler for Recorder {
    fn accept(&self, request: &[u8], arrival_ms: i64) -> Result<RequestCounts, WriteRejection> {
        self.accept_from(Origin::default(), request, arrival_ms).map(|accepted| accepted.counts)
    }

    fn accept_from(&self, origin: Origin<'_>, request: &[u8], _: i64) -> Result<Accepted, WriteRejection> {
        let counts = wire::count(request)?;
        let decoded =
            WriteRequest::decode(request).map_err(|error| WriteRejection::Samples(error.to_string()))?;

        let mut recorded = self.0.lock();
        if recorded.len() + decoded.timeseries.len() > MAX_SERIES {
            return Err(WriteRejection::Samples(format!(
                "the test has written more than {MAX_SERIES} series"
            )));
        }

        let with_tenant = |series| RecordedSeries { tenant: origin.tenant.to_owned(), series };
        recorded.extend(decoded.timeseries.into_iter().map(with_tenant));
        Ok(Accepted { counts, deduplicated: false })
    }
}
