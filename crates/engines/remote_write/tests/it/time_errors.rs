//! A receiver that rolls back a whole request for the time of one sample, as Prometheus does with 1.0.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::HeaderMap;
use model::Batch;
use parking_lot::Mutex;
use prometheus::Registry;
use remote_write::{Delivery, Metrics, Post, PostError, Response};
use tokio::runtime::Handle;
use tokio::time::sleep;

use crate::receiver::{NOW, Sample, Target, config, decode, metric};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const HOUR_MS: i64 = 3_600_000;
const FAILED: &str = "prometheus_remote_storage_samples_failed_total";
const OUT_OF_ORDER: &str = "out of order sample";

/// Returns the error for a sample, given its row in a [`Target`] and its time after [`NOW`].
type Validator = fn(usize, i64) -> Option<&'static str>;

#[derive(Default)]
struct Storage {
    /// The timestamps of each series, in order.
    series: HashMap<String, Vec<i64>>,
    requests: usize,
}

#[derive(Clone)]
struct Receiver {
    latency: Duration,
    validator: Validator,
    storage: Arc<Mutex<Storage>>,
}

impl Receiver {
    /// Stores all samples or none.
    fn store(&self, samples: Vec<Sample>) -> Result<(), &'static str> {
        let mut storage = self.storage.lock();
        storage.requests += 1;

        for (series, timestamp, _) in &samples {
            if let Some(error) = (self.validator)(row_of(series), timestamp - NOW) {
                return Err(error);
            }

            if storage.series.get(series).and_then(|stored| stored.last()) > Some(timestamp) {
                return Err(OUT_OF_ORDER);
            }
        }

        for (series, timestamp, _) in samples {
            storage.series.entry(series).or_default().push(timestamp);
        }
        Ok(())
    }
}

impl Post for Receiver {
    async fn post(&self, _: HeaderMap, body: Bytes) -> Result<Response, PostError> {
        sleep(self.latency).await;

        Ok(match self.store(decode(&body)) {
            Ok(()) => Response { status: 204, ..Response::default() },
            Err(error) => Response { status: 400, body_excerpt: error.into(), ..Response::default() },
        })
    }
}

fn row_of(series: &str) -> usize {
    let (_, name) = series.split_once("metric_").unwrap();
    name.split_once('_').unwrap().0.parse().unwrap()
}

struct Pipeline {
    delivery: Delivery,
    registry: Registry,
    storage: Arc<Mutex<Storage>>,
}

impl Pipeline {
    fn start(latency_ms: u64, validator: Validator) -> Self {
        let storage = Arc::<Mutex<Storage>>::default();
        let receiver =
            Receiver { latency: Duration::from_millis(latency_ms), validator, storage: storage.clone() };

        let registry = Registry::new();
        let metrics = Metrics::register(&registry).unwrap();
        let delivery = Delivery::start(config(|_| {}), receiver, &metrics, &Handle::current()).unwrap();
        Self { delivery, registry, storage }
    }

    fn send(&self, batch: Batch) {
        self.delivery.consumer().consume(batch);
        self.delivery.flush();
    }

    /// Sends the scrapes with these `times`, one per `interval`.
    async fn scrape(&self, target: &Target, times: std::ops::Range<i64>, interval: Duration) {
        for time in times {
            self.send(target.batch(time));
            sleep(interval).await;
        }
    }

    fn stored(&self) -> usize {
        self.storage.lock().series.values().map(Vec::len).sum()
    }

    fn requests(&self) -> usize {
        self.storage.lock().requests
    }

    fn failed(&self) -> usize {
        metric(&self.registry, FAILED, "") as usize
    }
}

#[tokio::test(start_paused = true)]
async fn series_that_is_always_rejected_costs_no_other_sample() {
    let pipeline = Pipeline::start(50, |row, _| (row == 700).then_some(OUT_OF_ORDER));

    pipeline.scrape(&Target::new(1, 1000), 0..20, 15 * SECOND).await;

    assert_eq!((pipeline.stored(), pipeline.failed()), (20 * 999, 20));
}

#[tokio::test(start_paused = true)]
async fn target_with_many_rejected_series_costs_other_targets_nothing() {
    let pipeline = Pipeline::start(50, |row, _| (row >= 100 && row % 5 == 3).then_some(OUT_OF_ORDER));
    let targets = [Target::new(1, 100), Target::new(2, 1000), Target::new(3, 100)];

    for time in 0..20 {
        targets.iter().for_each(|target| pipeline.send(target.batch(time)));
        sleep(15 * SECOND).await;
    }

    for (series, ..) in [&targets[0], &targets[2]].into_iter().flat_map(|target| target.samples(0)) {
        assert_eq!(pipeline.storage.lock().series[&series].len(), 20, "{series}");
    }
    assert_eq!(pipeline.stored() + pipeline.failed(), 20 * 1200);
    assert!(pipeline.requests() <= 20 + 64 + 2 * 300, "{} requests", pipeline.requests());
}

#[tokio::test(start_paused = true)]
async fn expired_backlog_costs_its_own_requests_and_the_budget() {
    let pipeline = Pipeline::start(50, |_, time| (time < HOUR_MS).then_some("too old sample"));
    let target = Target::new(1, 250);

    (0..200).for_each(|time| pipeline.send(target.batch(time)));
    sleep(10 * SECOND).await;
    pipeline.send(target.batch(2 * HOUR_MS));
    sleep(MINUTE).await;

    assert_eq!((pipeline.stored(), pipeline.failed()), (250, 50_000));
    assert!(pipeline.requests() <= 26 + 64 + 2 * 10, "{} requests", pipeline.requests());
    assert_eq!(metric(&pipeline.registry, "collector_remote_write_isolated_samples_total", ""), 0.0);
}

#[tokio::test(start_paused = true)]
async fn outdated_backlog_neither_costs_nor_delays_the_fresh_scrapes_behind_it() {
    for latency_ms in [20, 300, 1_000] {
        let pipeline = Pipeline::start(latency_ms, |_, time| (time < 120_000).then_some(OUT_OF_ORDER));
        let targets = Vec::from_iter((0..30).map(|source| Target::new(source, 50)));

        for round in [0, 15_000, 30_000, 45_000, 60_000, 120_000] {
            for (index, target) in (0..).zip(&targets) {
                pipeline.send(target.batch(round + index * 500));
            }
        }
        sleep(15 * SECOND).await;

        assert_eq!((pipeline.stored(), pipeline.failed()), (1_500, 7_500), "{latency_ms} ms");
    }
}

/// The backlog of a node that returned late is valid only for the targets that were deleted meanwhile.
#[tokio::test(start_paused = true)]
async fn overtaken_scrapes_neither_cost_nor_delay_the_other_scrapes_of_their_request() {
    for latency_ms in [20, 300, 1_000] {
        let pipeline = Pipeline::start(latency_ms, |_, _| None);
        let targets = Vec::from_iter((0..8).map(|source| Target::new(source, 10)));
        let remaining = || targets.iter().step_by(2);

        remaining().for_each(|target| pipeline.send(target.batch(120_000)));
        sleep(15 * SECOND).await;

        for round in [0, 15_000, 30_000] {
            targets.iter().for_each(|target| pipeline.send(target.batch(round)));
        }
        remaining().for_each(|target| pipeline.send(target.batch(135_000)));
        sleep(15 * SECOND).await;

        assert_eq!((pipeline.stored(), pipeline.failed()), (2 * 40 + 3 * 40, 3 * 40), "{latency_ms} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn older_scrapes_of_other_series_keep_their_order_after_an_error_about_time() {
    let pipeline = Pipeline::start(50, |_, time| (time < 0).then_some(OUT_OF_ORDER));
    let [first, other] = [1, 2].map(|source| Target::new(source, 10));
    let with_first_source = |target: &Target, time| {
        let mut batch = target.batch(time);
        batch.source = 1;
        batch
    };

    pipeline.scrape(&Target::new(3, 1), -1..0, SECOND).await;
    pipeline.scrape(&first, 100..101, SECOND).await;

    pipeline.send(Target::new(4, 10).batch(100));
    [50, 150].into_iter().for_each(|time| pipeline.send(with_first_source(&other, time)));
    sleep(MINUTE).await;

    assert_eq!((pipeline.stored(), pipeline.failed()), (40, 1));
}

#[tokio::test(start_paused = true)]
async fn rejected_series_in_a_backlog_costs_other_targets_nothing() {
    for latency_ms in [20, 300, 1_000] {
        let pipeline = Pipeline::start(latency_ms, |row, _| (row == 200).then_some(OUT_OF_ORDER));
        let targets =
            Vec::from_iter((0..10).map(|source| Target::new(source, 200 + usize::from(source == 3))));

        for round in 0..20 {
            targets.iter().for_each(|target| pipeline.send(target.batch(round * 15_000)));
        }
        sleep(2 * MINUTE).await;

        for (series, ..) in targets[..3].iter().chain(&targets[4..]).flat_map(|target| target.samples(0)) {
            assert_eq!(pipeline.storage.lock().series[&series].len(), 20, "{latency_ms} ms: {series}");
        }
    }
}
