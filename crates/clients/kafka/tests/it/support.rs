//! A consumer that records what it receives, and default settings.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use kafka::{
    Acks, Compression, Connection, ConsumerConfig, ConsumerMetrics, Handler, Health, Message, Partitioner,
    ProducerConfig, Record, Records, Source, Topics,
};
use model::Receipt;
use parking_lot::Mutex;
use self_metrics::Metrics;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// Long enough for a broker to start on a heavily loaded machine.
const TIMEOUT: Duration = Duration::from_secs(180);
/// Larger values are not kept, so that tests can measure the client's memory.
const MAX_KEPT_BYTES: usize = 100;

/// Returns settings that read `topic` in the group of the same name, and that notice changes quickly.
pub fn consumer_config(address: &str, topic: &str) -> ConsumerConfig {
    let mut connection = Connection::new(address.split(',').map(str::to_owned).collect());
    connection.metadata_max_age = Duration::from_secs(2);

    let mut config = ConsumerConfig::new(connection, Topics::new(&[topic.to_owned()], &[]).unwrap(), topic);
    config.session_timeout = Duration::from_secs(30);
    config.heartbeat_interval = Duration::from_millis(500);
    config.commit_interval = Duration::ZERO;
    config
}

pub fn producer_config(address: &str) -> ProducerConfig {
    ProducerConfig {
        connection: Connection::new(address.split(',').map(str::to_owned).collect()),
        timeout: TIMEOUT,
        acks: Acks::Leader,
        compression: Compression::None,
        compression_level: None,
        max_message_bytes: 1_000_000,
        linger: Duration::from_millis(10),
        partitioner: Partitioner::Sarama,
        creates_topics: false,
    }
}

pub fn message(topic: &str, value: impl Into<String>) -> Message {
    Message { topic: topic.to_owned(), value: value.into().into(), ..Message::default() }
}

/// Returns a line of a request log, in which little but the trace ID varies.
pub fn log_line(number: u64) -> String {
    let trace_id = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    format!(
        "ts=2026-01-01T12:00:00.{number:06}Z level=info service=checkout msg=\"request completed\" \
         method=GET path=/api/v1/orders status=200 user_agent=shop-frontend/4.2 trace_id={trace_id:016x}"
    )
}

/// Returns a field of the process's status in bytes.
pub fn process_memory(field: &str) -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let kibibytes = status.lines().find_map(|line| line.strip_prefix(field)?.strip_suffix("kB")).unwrap();
    kibibytes.trim().parse::<usize>().unwrap() << 10
}

/// What a consumer has reported, and how its pipeline behaves.
#[derive(Default)]
pub struct Recorder {
    pub records: Mutex<BTreeMap<i32, Vec<Record>>>,
    pub member_id: Mutex<String>,
    pub health: Mutex<Option<Health>>,
    pub is_full: AtomicBool,
    /// Makes the pipeline drop the next batch without acknowledging it.
    pub loses_batch: AtomicBool,
    /// Leaves `records` empty, and updates `consecutive` instead.
    pub only_counts: bool,
    /// The number of records that have arrived in order from offset 0, by partition.
    pub consecutive: Mutex<BTreeMap<i32, usize>>,
}

impl Handler for Recorder {
    fn has_capacity(&self) -> bool {
        !self.is_full.load(Ordering::Relaxed)
    }

    fn handle(&self, records: Records<'_>, receipt: &Receipt) {
        if self.loses_batch.swap(false, Ordering::Relaxed) {
            return drop(receipt.clone());
        }

        if self.only_counts {
            let mut counts = self.consecutive.lock();
            let count = counts.entry(records.partition).or_default();

            for record in records.records {
                assert_eq!(record.offset, *count as i64);
                *count += 1;
            }
            return;
        }

        records.member_id.clone_into(&mut self.member_id.lock());
        let mut received = self.records.lock();
        for record in records.records {
            let mut record = record.clone();
            if record.value.len() > MAX_KEPT_BYTES {
                record.value = bytes::Bytes::new();
            }
            received.entry(records.partition).or_default().push(record);
        }
    }

    fn flush(&self) {}
}

/// A running consumer.
pub struct TestConsumer {
    pub recorder: Arc<Recorder>,
    metrics: Metrics,
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl TestConsumer {
    pub fn start(config: ConsumerConfig) -> Self {
        Self::with_recorder(config, Recorder::default())
    }

    pub fn with_recorder(config: ConsumerConfig, recorder: Recorder) -> Self {
        let recorder = Arc::new(recorder);
        let metrics = Metrics::detached();
        let source =
            Source { config, handler: recorder.clone(), metrics: ConsumerMetrics::new(&metrics).unwrap() };

        let reported = Arc::clone(&recorder);
        let report = Box::new(move |health| *reported.health.lock() = Some(health));
        let (stop, stopped) = oneshot::channel();
        let task = tokio::spawn(kafka::consume_until(vec![source], report, async { drop(stopped.await) }));

        Self { recorder, metrics, stop, task }
    }

    pub async fn stop(self) {
        drop(self.stop);
        self.task.await.unwrap();
    }

    /// Returns the offsets of a partition in the order of their arrival.
    pub fn offsets(&self, partition: i32) -> Vec<i64> {
        let records = self.recorder.records.lock();
        records.get(&partition).into_iter().flatten().map(|record| record.offset).collect()
    }

    pub fn received(&self) -> usize {
        let counted: usize = self.recorder.consecutive.lock().values().sum();
        counted + self.recorder.records.lock().values().map(Vec::len).sum::<usize>()
    }

    pub async fn until_received(&self, count: usize) {
        self.until(&format!("{count} records arrive"), || self.received() >= count).await;
    }

    /// Waits until the debug format of the health contains `text`.
    pub async fn until_health(&self, text: &str) {
        let describe = || match &*self.recorder.health.lock() {
            Some(Health::Unhealthy(error)) => format!("Unhealthy({:?})", error.message),
            Some(Health::Stalled(error)) => format!("Stalled({:?})", error.message),
            other => format!("{other:?}"),
        };

        self.until(text, || describe().contains(text)).await;
    }

    pub async fn until_consuming(&self, partitions: usize) {
        self.until_health(&format!("Healthy(\"consuming {partitions} partitions")).await;
    }

    /// Waits for a line of the metrics, given without `collector_source_kafka_`.
    pub async fn until_metric(&self, line: &str) {
        self.until(line, || self.metrics.text().contains(&format!("\ncollector_source_kafka_{line}\n")))
            .await;
    }

    pub async fn until(&self, description: &str, condition: impl Fn() -> bool) {
        let started = Instant::now();
        while !condition() {
            assert!(
                started.elapsed() < TIMEOUT,
                "timed out waiting for: {description}\n{} records, {:?}\n{}",
                self.received(),
                self.recorder.health.lock(),
                self.metrics.text()
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}
