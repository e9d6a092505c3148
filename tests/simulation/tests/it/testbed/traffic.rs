//! Targets whose counters grow by 1 per second, the guide's rule for them, and a database for its totals.

use std::collections::{BTreeMap, BTreeSet};

use http::{Response, header};
use loadtest::receiver::wire::{self, RequestCounts};
use loadtest::receiver::{WriteHandler, WriteRejection};
use parking_lot::Mutex;

use crate::virtual_time::now_ms;

/// The number of series of each metric, and of the targets that have it. As many further targets fail.
pub const SERIES: usize = 10;
/// Counters without timestamps.
pub const STEADY: &str = "steady_total";
/// Counters whose targets fail every tenth scrape.
pub const FAILING: &str = "failing_total";
/// Counters whose timestamps advance every 10 to 19 s, as those of cAdvisor do.
pub const CONTAINER: &str = "container_total";
/// Counters whose timestamps advance together, once per minute.
pub const CACHED: &str = "cached_total";

pub fn config(interval_ms: u64) -> String {
    format!(
        r#"discovery.simulated "pods" {{ }}

prometheus.scrape "pods" {{
	targets         = discovery.simulated.pods.targets
	forward_to      = [prometheus.aggregate.default.receiver]
	scrape_interval = "{interval_ms}ms"

	clustering {{ enabled = true }}
}}

prometheus.aggregate "default" {{
	forward_to = [prometheus.remote_write.out.receiver]

	rule {{
		match             = `{{__name__=~".+_total"}}`
		without           = ["instance"]
		interval          = "{interval_ms}ms"
		outputs           = ["total"]
		keep_metric_names = true
	}}
}}

prometheus.remote_write "out" {{
	endpoint {{ url = "http://receiver.invalid/write" }}
}}
"#
    )
}

/// Returns the response of a target to its scrape with the number `seq`.
pub fn respond(target: usize, seq: u64) -> Response<String> {
    let now = now_ms();
    let current = |name: &str| format!("{name} {}\n", now as f64 / 1000.0);
    let updated_every = |name: &str, seconds: i64| {
        let updated = now / 1000 / seconds * seconds;
        format!("{name} {updated} {updated}000\n")
    };

    let (status, body) = if target < SERIES {
        (
            200,
            [current(STEADY), updated_every(CONTAINER, 10 + target as i64), updated_every(CACHED, 60)]
                .concat(),
        )
    } else if (seq + target as u64).is_multiple_of(10) {
        (503, String::new())
    } else {
        (200, current(FAILING))
    };
    Response::builder().status(status).header(header::CONTENT_TYPE, "text/plain").body(body).unwrap()
}

#[derive(Clone, Copy, Debug)]
struct StoredSample {
    timestamp: i64,
    value: f64,
    arrival: i64,
}

/// The samples of each total. As in Prometheus, one that is out of order is not stored.
#[derive(Debug, Default)]
pub struct Totals {
    samples: Mutex<BTreeMap<String, Vec<StoredSample>>>,
    /// The metric of each sample that was not stored.
    rejected: Mutex<Vec<String>>,
    /// The labels of all series that have had a sample, except those that describe scrapes.
    series: Mutex<BTreeSet<String>>,
}

impl Totals {
    pub fn rejected(&self, metric: &str) -> usize {
        self.rejected.lock().iter().filter(|name| *name == metric).count()
    }

    pub fn series_count(&self) -> usize {
        self.series.lock().len()
    }

    /// Evaluates `rate()` as Prometheus does, with the samples that had arrived by `time`.
    pub fn rate(&self, metric: &str, range_ms: i64, time: i64) -> f64 {
        let start = time - range_ms;
        let mut samples = self.samples.lock()[metric].clone();
        samples.retain(|sample| sample.timestamp > start && sample.arrival <= time && !sample.value.is_nan());
        let [first, .., last] = samples[..] else { return 0.0 };

        let resets = samples.windows(2).filter(|pair| pair[1].value < pair[0].value);
        let increase = last.value - first.value + resets.map(|pair| pair[0].value).sum::<f64>();

        // A series that does not reach an end of the range is taken to start or end there.
        let sampled = (last.timestamp - first.timestamp) as f64;
        let step = sampled / (samples.len() - 1) as f64;
        let extrapolate = |gap: i64| if (gap as f64) < 1.1 * step { gap as f64 } else { step / 2.0 };
        let covered = sampled + extrapolate(first.timestamp - start) + extrapolate(time - last.timestamp);

        1000.0 * increase / sampled * covered / range_ms as f64
    }
}

impl WriteHandler for Totals {
    fn accept(&self, request: &[u8], arrival: i64) -> Result<RequestCounts, WriteRejection> {
        let mut totals = self.samples.lock();

        for series in wire::series(request).map(Result::unwrap) {
            let (_, name) = series.labels().map(Result::unwrap).find(|label| label.0 == "__name__").unwrap();
            let stored = totals.entry(name.to_owned()).or_default();

            if name.ends_with("_total") {
                self.series
                    .lock()
                    .insert(format!("{:?}", Vec::from_iter(series.labels().map(Result::unwrap))));
            }

            for sample in series.samples().map(Result::unwrap) {
                if stored.last().is_none_or(|last| last.timestamp < sample.ts_ms) {
                    stored.push(StoredSample {
                        timestamp: sample.ts_ms,
                        value: f64::from_bits(sample.bits),
                        arrival,
                    });
                } else {
                    self.rejected.lock().push(name.to_owned());
                }
            }
        }
        Ok(wire::count(request)?)
    }
}
