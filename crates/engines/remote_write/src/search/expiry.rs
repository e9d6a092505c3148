//! Recognizes the rejections of a time that no series can have, so that its samples need no search.

use std::ops::Range;
use std::sync::Arc;

use delivery::{Payload as _, Response};
use hashbrown::HashMap;

use crate::batch::QueuedBatch;

/// Prometheus returns this before it looks up the series (`tsdb/head_append.go`).
const OUT_OF_BOUNDS: &str = "status 400: out of bounds";
/// Prometheus returns this for a time before its out-of-order window, if it cannot append it in order.
const TOO_OLD: &str = "status 400: too old";
/// Prometheus appends no sample in order that is this many milliseconds older than its newest one
/// (`appendableMinValidTime` in `tsdb/head_append.go`).
const APPENDABLE_MS: i64 = 3_600_000;
/// With more tenants, all are forgotten. The active ones return with their next request.
const MAX_TENANTS: usize = 10_000;

/// The newest timestamp that the receiver has accepted from each tenant, which may have its own storage.
#[derive(Default)]
pub(super) struct Expiry {
    newest: HashMap<Option<Arc<str>>, i64>,
}

impl Expiry {
    /// Records the newest `timestamp` of an accepted request.
    pub fn record_accepted(&mut self, tenant: Option<Arc<str>>, timestamp: i64) {
        if self.newest.len() > MAX_TENANTS {
            self.newest.clear();
        }

        let newest = self.newest.entry(tenant).or_insert(timestamp);
        *newest = timestamp.max(*newest);
    }

    /// Returns whether the `rejection` of some `rows` of a batch applies to each of them.
    pub fn has_expired(&self, batch: &QueuedBatch, rows: Range<usize>, rejection: &Response) -> bool {
        let Some(timestamp) = common_timestamp(batch, rows) else { return false };

        // With an out-of-order window, a recent time is too old only for the series that have a newer sample.
        let is_too_old = rejection.message.starts_with(TOO_OLD) && self.is_unappendable(batch, timestamp);
        is_too_old || rejection.message.starts_with(OUT_OF_BOUNDS)
    }

    /// Returns whether the tenant of `batch` can have this `timestamp` only within an out-of-order window.
    pub fn is_unappendable(&self, batch: &QueuedBatch, timestamp: i64) -> bool {
        let newest = self.newest.get(&batch.1.tenant);
        newest.is_some_and(|newest| timestamp < newest.saturating_sub(APPENDABLE_MS))
    }
}

/// Returns the timestamp of `rows` if they are floats and all have the same. Prometheus 2 applies its
/// out-of-order window only to floats, so it rejects native histograms earlier (`tsdb/head_append.go`).
fn common_timestamp(batch: &QueuedBatch, mut rows: Range<usize>) -> Option<i64> {
    let first = batch.0.timestamp_of(rows.next()?);
    let is_common = batch.counts().histograms == 0 && rows.all(|row| batch.0.timestamp_of(row) == first);

    is_common.then_some(first)
}

#[cfg(test)]
mod tests {
    use delivery::Outcome;
    use model::Details;
    use testkit::{histogram, samples};

    use super::*;

    fn rejection(message: &str) -> Response {
        Response::new(Outcome::Rejected, 400, message.to_owned())
    }

    #[test]
    fn only_floats_with_one_timestamp_expire_together() {
        let has_expired = |batch: &model::Batch, rows| {
            Expiry::default().has_expired(&batch.clone().into(), rows, &rejection(OUT_OF_BOUNDS))
        };

        let floats = samples(1, 1, &[0.0; 3]);
        assert!(has_expired(&floats, 0..3));

        let mut with_timestamps = floats.clone();
        with_timestamps.timestamps = Some(vec![0, 1, 1].into());
        assert!(!has_expired(&with_timestamps, 0..3));
        assert!(has_expired(&with_timestamps, 1..3));

        let details = Details { histograms: [(0, histogram(1.0))].into(), ..Details::default() };
        assert!(!has_expired(&floats.with_details(details), 0..3));
    }

    #[test]
    fn newer_samples_of_another_tenant_expire_nothing() {
        let batch = QueuedBatch::from(samples(1, 1, &[0.0; 2]));
        let mut expiry = Expiry::default();

        expiry.record_accepted(Some("other".into()), 2 * APPENDABLE_MS);
        assert!(!expiry.has_expired(&batch, 0..2, &rejection(TOO_OLD)));

        expiry.record_accepted(None, 2 * APPENDABLE_MS);
        assert!(expiry.has_expired(&batch, 0..2, &rejection(TOO_OLD)));
    }
}
