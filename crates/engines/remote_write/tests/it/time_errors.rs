//! A receiver that rolls back a whole request for the time of one sample, and does not support 2.0.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::HeaderMap;
use model::{Batch, Layout};
use parking_lot::Mutex;
use prometheus::Registry;
use remote_write::{Delivery, FIRST_PUSH_SOURCE, Metrics, Post, PostError, Response};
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
    async fn post(&self, headers: HeaderMap, body: Bytes) -> Result<Response, PostError> {
        sleep(self.latency).await;
        if headers["x-prometheus-remote-write-version"] != "0.1.0" {
            return Ok(Response { status: 415, ..Response::default() });
        }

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
async fn valid_samples_keep_up_although_hundreds_of_series_are_always_rejected() {
    let cases: [(&str, Validator); 3] = [
        ("scattered", |row, _| (row % 5 == 3).then_some(OUT_OF_ORDER)),
        ("middle", |row, _| (400..600).contains(&row).then_some(OUT_OF_ORDER)),
        ("end", |row, _| (row >= 800).then_some("duplicate sample for timestamp")),
    ];
    for (case, validator) in cases {
        // Testing the invalid samples of a scrape takes twice the interval.
        let pipeline = Pipeline::start(50, validator);
        pipeline.scrape(&Target::new(1, 1000), 0..20, 10 * SECOND).await;
        assert_eq!(pipeline.stored(), 20 * 800, "{case}");

        sleep(10 * MINUTE).await;
        assert_eq!(pipeline.failed(), 20 * 200, "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn valid_samples_keep_up_if_the_rejected_series_come_first() {
    let pipeline = Pipeline::start(50, |row, _| (row < 200).then_some(OUT_OF_ORDER));
    pipeline.scrape(&Target::new(1, 1000), 0..20, 10 * SECOND).await;

    assert_eq!(pipeline.stored(), 20 * 800);
}

#[tokio::test(start_paused = true)]
async fn several_targets_with_rejected_series_lose_no_valid_samples() {
    let pipeline = Pipeline::start(20, |row, _| (row % 5 == 3).then_some(OUT_OF_ORDER));
    let targets = [1, 2, 3].map(|source| Target::new(source, 500));

    for time in 0..20 {
        targets.iter().for_each(|target| pipeline.send(target.batch(time)));
        sleep(5 * SECOND).await;
    }

    assert_eq!(pipeline.stored(), 3 * 20 * 400);
}

#[tokio::test(start_paused = true)]
async fn series_that_becomes_valid_among_rejected_ones_loses_nothing() {
    let pipeline = Pipeline::start(5, |row, time| {
        let has_recovered = row == 250 && time >= 5;
        (row >= 200 && !has_recovered).then_some(OUT_OF_ORDER)
    });
    pipeline.scrape(&Target::new(1, 300), 0..10, 10 * SECOND).await;

    assert_eq!(pipeline.stored(), 10 * 200 + 5);
    assert_eq!(metric(&pipeline.registry, "collector_remote_write_search_series", "") as usize, 300);
}

/// A crashed node returns after another node has continued all series but a few that have ended.
#[tokio::test(start_paused = true)]
async fn ended_series_arrive_although_the_search_in_an_outdated_backlog_seems_fruitless() {
    const SCRAPES: usize = 25;
    const SERIES: usize = 1500;
    const ENDED_ROW: usize = 1400;

    let pipeline = Pipeline::start(1, |row, _| (row != ENDED_ROW).then_some(OUT_OF_ORDER));
    pipeline.scrape(&Target::new(1, SERIES), 0..SCRAPES as i64, Duration::ZERO).await;
    sleep(30 * MINUTE).await;

    assert_eq!((pipeline.stored(), pipeline.failed()), (SCRAPES, SCRAPES * (SERIES - 1)));
}

#[tokio::test(start_paused = true)]
async fn scrape_that_is_out_of_bounds_is_not_searched() {
    let pipeline = Pipeline::start(0, |_, time| (time == 0).then_some("out of bounds"));
    pipeline.scrape(&Target::new(1, 200), 0..2, SECOND).await;

    assert_eq!((pipeline.stored(), pipeline.failed(), pipeline.requests()), (200, 200, 2));
}

#[tokio::test(start_paused = true)]
async fn scrapes_that_are_too_old_for_every_series_are_not_searched() {
    let pipeline = Pipeline::start(10, |_, time| (time < HOUR_MS).then_some("too old sample"));
    let target = Target::new(1, 250);

    pipeline.scrape(&target, 0..80, Duration::ZERO).await;
    pipeline.send(target.batch(2 * HOUR_MS));
    sleep(10 * MINUTE).await;

    assert_eq!((pipeline.stored(), pipeline.failed()), (250, 80 * 250));
    assert!(pipeline.requests() < 2000, "{} requests", pipeline.requests());
}

#[tokio::test(start_paused = true)]
async fn time_of_a_scrape_with_older_samples_does_not_expire_other_scrapes() {
    let pipeline = Pipeline::start(0, |row, _| (row == 5).then_some("too old sample"));

    let mut lagging = Target::new(1, 2).batch(2 * HOUR_MS);
    lagging.timestamps = Some(vec![NOW; 2].into());
    pipeline.send(lagging);
    sleep(SECOND).await;

    pipeline.scrape(&Target::new(2, 10), 0..1, SECOND).await;
    assert_eq!((pipeline.stored(), pipeline.failed()), (2 + 9, 1));
}

/// The size of a backlog whose search is paced.
const OUTDATED_ROWS: usize = 50_000;
/// The rows of each batch in it.
const BATCH_ROWS: usize = 250;

/// Starts an endpoint whose receiver rejects every row of a large backlog, which consists of `batch`.
fn with_outdated_backlog(batch: impl Fn(i64) -> Batch) -> Pipeline {
    let pipeline = Pipeline::start(1, |_, time| (time < HOUR_MS / 2).then_some(OUT_OF_ORDER));
    (0..OUTDATED_ROWS / BATCH_ROWS).for_each(|number| pipeline.send(batch(number as i64)));
    pipeline
}

/// Returns a push whose samples all belong to one series.
fn push(number: i64) -> Batch {
    let series = Target::new(FIRST_PUSH_SOURCE, 1).layout.chunks()[0].clone();
    let layout = Arc::new(Layout::new(vec![series; BATCH_ROWS]));
    let first = NOW + number * BATCH_ROWS as i64;

    let mut batch = Batch::new(FIRST_PUSH_SOURCE, layout, first, vec![1.0; BATCH_ROWS]);
    batch.timestamps = Some((first..).take(BATCH_ROWS).collect());
    batch
}

#[tokio::test(start_paused = true)]
async fn fruitless_search_in_the_scrapes_of_a_crashed_node_ends() {
    let target = Target::new(1, BATCH_ROWS);
    let pipeline = with_outdated_backlog(|number| target.batch(number));
    sleep(5 * MINUTE).await;

    assert_eq!(pipeline.failed(), OUTDATED_ROWS);
    assert!(pipeline.requests() < 45_000, "{} requests", pipeline.requests());
}

#[tokio::test(start_paused = true)]
async fn fruitless_search_in_pushes_slows_down_and_is_no_error_of_the_endpoint() {
    let pipeline = with_outdated_backlog(push);
    sleep(MINUTE).await;

    let earlier_requests = pipeline.requests();
    sleep(MINUTE).await;
    let requests = pipeline.requests() - earlier_requests;
    assert!((1..=310).contains(&requests), "{requests} requests in a minute");

    pipeline.send(Target::new(1, 1).batch(HOUR_MS / 2));
    sleep(SECOND).await;
    assert_eq!(pipeline.stored(), 1);

    let status = pipeline.delivery.status();
    assert_eq!(status.error().message, "");
    assert!(status.isolated.unwrap().message.contains(OUT_OF_ORDER));
}

#[tokio::test(start_paused = true)]
async fn fruitless_search_in_pushes_ends_after_an_hour() {
    let pipeline = with_outdated_backlog(push);
    sleep(MINUTE).await;
    assert!(pipeline.failed() < 5000, "recent rows must be searched");

    pipeline.send(Target::new(1, 1).batch(2 * HOUR_MS));
    sleep(MINUTE).await;

    assert_eq!(pipeline.failed(), OUTDATED_ROWS);
    assert!(pipeline.requests() < 10_000, "{} requests", pipeline.requests());
}
