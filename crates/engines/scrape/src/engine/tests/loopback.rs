//! Tests the whole engine with the real client over real sockets. The wall clock is mocked, so that no scrape
//! is late.

use super::*;
use crate::target::slots::StandaloneSlots;
use crate::testing::Server;

/// The scrape interval and timeout, far longer than a scrape takes on any machine.
const INTERVAL: Duration = Duration::from_secs(60);

/// A manually advanced wall clock.
struct ManualClock(AtomicI64);

impl Clock for ManualClock {
    fn now_ms(&self) -> i64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// A job of one target over the real client.
struct LoopbackJob {
    engine: Engine,
    sink: Arc<MockQueue>,
    clock: Arc<ManualClock>,
    target: Labels,
}

impl LoopbackJob {
    fn start(server: &Server) -> Self {
        let (sink, clock) = (Arc::new(MockQueue::default()), Arc::new(ManualClock(AtomicI64::new(EPOCH))));
        let deps = Dependencies {
            sink: sink.clone(),
            transport: Arc::new(
                net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap(),
            ),
            slots: Arc::new(StandaloneSlots),
            clock: clock.clone(),
            metrics: Metrics::register(&Registry::new()).unwrap(),
        };
        let config = Config { scrape_interval: INTERVAL, scrape_timeout: INTERVAL, ..config() };
        Self {
            engine: Engine::start(config, deps).unwrap(),
            sink,
            clock,
            target: target(&server.address.to_string()),
        }
    }

    /// Advances through slots until `check` returns a value for the batches.
    async fn advance_until<T>(&self, check: impl Fn(&Self, &[Batch]) -> Option<T>) -> T {
        loop {
            let notified = self.sink.next_batch();
            let batches = self.sink.batches();
            if let Some(check) = check(self, &batches) {
                return check;
            }
            self.clock.0.fetch_add(INTERVAL.as_millis() as i64, Ordering::Relaxed);
            // Wake the engine, so that it reads the clock.
            self.engine.set_targets(vec![self.target.clone()]);
            // A slot that passes during a running scrape produces no batch.
            drop(tokio::time::timeout(Duration::from_millis(50), notified).await);
        }
    }

    /// Waits for `count` batches other than reports, and returns them.
    async fn batches(&self, count: usize) -> Vec<Batch> {
        let is_report =
            |batch: &Batch| batch.layout.iter().next().is_some_and(|series| series.metric_name() == "up");
        self.advance_until(|_, batches| {
            let found: Vec<Batch> = batches.iter().filter(|batch| !is_report(batch)).cloned().collect();
            (found.len() >= count).then_some(found)
        })
        .await
    }
}

#[tokio::test]
async fn reordered_series_share_one_layout() {
    let request_count = AtomicUsize::new(1);
    let server = Server::start(move |_| {
        let request_count = request_count.fetch_add(1, Ordering::Relaxed);
        let mut lines: Vec<String> = (0..1500).map(|n| format!("m{n} {n}\n")).collect();
        lines.rotate_left(request_count * 7 % 1500);
        if request_count.is_multiple_of(2) {
            lines.reverse();
        }
        text(lines.concat())
    })
    .await;
    let job = LoopbackJob::start(&server);
    let batches = job.batches(4).await;
    for batch in &batches[1..4] {
        assert!(
            batches[0]
                .layout
                .chunks()
                .iter()
                .zip(batch.layout.chunks())
                .all(|(one, other)| Arc::ptr_eq(one, other))
        );
        assert_eq!(batch.len(), 1500);
    }
    job.engine.stop(StopReason::Continued).await;
}

#[tokio::test]
async fn short_lived_series_replaces_no_chunk() {
    let request_count = AtomicUsize::new(0);
    let server = Server::start(move |_| {
        let extra = request_count.fetch_add(1, Ordering::Relaxed) == 1;
        let lines = (0..1500)
            .map(|n| if n == 700 && extra { format!("more 1\nm{n} {n}\n") } else { format!("m{n} {n}\n") });
        text(lines.collect::<String>())
    })
    .await;
    let job = LoopbackJob::start(&server);
    // The third scrape also has the staleness marker for the extra series.
    let batches = job.batches(4).await;
    let lens: Vec<usize> = batches[..4].iter().map(Batch::len).collect();
    assert_eq!(lens, [1500, 1501, 1500, 1]);
    assert!(is_stale(batches[3].values[0]));
    let shared = |one: &Batch, other: &Batch| {
        one.layout
            .chunks()
            .iter()
            .filter(|chunk| other.layout.chunks().iter().any(|c| Arc::ptr_eq(chunk, c)))
            .count()
    };
    assert_eq!(shared(&batches[0], &batches[1]), 3);
    assert_eq!(shared(&batches[1], &batches[2]), 3, "the extra series had its own chunk");
    job.engine.stop(StopReason::Continued).await;
}

#[tokio::test]
async fn unreachable_target_is_down_and_series_go_stale() {
    let server = Server::start(|_| text("a 1\n")).await;
    let job = LoopbackJob::start(&server);
    job.batches(1).await;
    server.stop().await;
    let last =
        job.advance_until(|_, batches| batches.iter().find(|batch| is_stale(batch.values[0])).cloned()).await;
    assert_eq!(last.layout.iter().next().unwrap().metric_name(), "a");
    let error = job
        .advance_until(|job, _| job.engine.overview().error.filter(|_| job.engine.overview().down > 0))
        .await;
    assert!(error.contains("refused"), "{error}");
    job.engine.stop(StopReason::Removed).await;
}
