//! The memory of a consumer. These tests control the memory budget and measure the process, so they have
//! their own, and run one after the other.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, clippy::expect_used)] // a panic is how a test fails

#[allow(dead_code)] // shared with the other tests
#[path = "it/support.rs"]
mod support;

use std::sync::atomic::Ordering;

use futures_util::future::join_all;
use net::{BodyEncoding, Encoding};
use support::{Recorder, TestConsumer, consumer_config, log_line};
use testkit::kafka_mock::{MockBroker, encode_batch, encode_records};

const MEMORY_LIMIT: usize = 128 << 20;
const TOPIC: &str = "logs";

#[derive(Clone, Copy, Debug)]
enum Format {
    Uncompressed,
    Gzip,
    Snappy,
    JavaSnappy,
    Lz4,
    Zstd,
}

const COMPRESSED: [Format; 5] = [Format::Gzip, Format::Snappy, Format::JavaSnappy, Format::Lz4, Format::Zstd];

/// A broker whose topic has batches in one format.
struct Log {
    broker: MockBroker,
    format: Format,
}

impl Log {
    fn new(format: Format) -> Self {
        let broker = MockBroker::start();
        broker.create_topic(TOPIC, 1);
        Self { broker, format }
    }

    fn consume(&self) -> TestConsumer {
        TestConsumer::start(consumer_config(&self.broker.address().to_string(), TOPIC))
    }

    /// Starts a consumer whose pipeline is full, and does not keep records.
    fn consume_paused(&self) -> TestConsumer {
        let recorder = Recorder { only_counts: true, is_full: true.into(), ..Recorder::default() };
        TestConsumer::with_recorder(consumer_config(&self.broker.address().to_string(), TOPIC), recorder)
    }

    fn append(&self, records: &[u8]) {
        let (codec, compressed) = self.compress(records);
        self.broker.append_batch(TOPIC, codec, &compressed);
    }

    /// Appends `copies` of a batch with `count` records.
    fn append_batches(&self, copies: i64, count: i64, records: &[u8]) {
        let (codec, compressed) = self.compress(records);

        for _ in 0..copies {
            self.broker.append_encoded(TOPIC, |start| {
                (count, encode_batch(start..start + count, codec, &compressed))
            });
        }
    }

    /// Returns the ID of the codec too.
    fn compress(&self, records: &[u8]) -> (i16, Vec<u8>) {
        match self.format {
            Format::Uncompressed => (0, records.to_vec()),
            Format::Gzip => (1, compress(BodyEncoding::Http(Encoding::Gzip), records)),
            Format::Snappy => (2, compress(BodyEncoding::SnappyBlock, records)),
            Format::JavaSnappy => (2, compress_like_snappy_java(records)),
            Format::Lz4 => (3, compress(BodyEncoding::Lz4, records)),
            Format::Zstd => (4, compress(BodyEncoding::Http(Encoding::Zstd), records)),
        }
    }
}

fn compress(encoding: BodyEncoding, bytes: &[u8]) -> Vec<u8> {
    let mut compressed = Vec::new();
    encoding.compress(bytes, None, &mut compressed).unwrap();
    compressed
}

fn compress_like_snappy_java(bytes: &[u8]) -> Vec<u8> {
    let mut stream = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01".to_vec();
    for chunk in bytes.chunks(32 << 10) {
        let block = compress(BodyEncoding::SnappyBlock, chunk);
        stream.extend((block.len() as u32).to_be_bytes());
        stream.extend(block);
    }
    stream
}

fn record_of(bytes: usize) -> Vec<u8> {
    encode_records([vec![b'x'; bytes]])
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_stays_within_the_memory_budget() {
    memory::budget().set_limit(MEMORY_LIMIT);
    if cfg!(target_os = "linux") {
        compressed_backlogs_take_a_part_of_the_limit().await;
    }

    oversized_record_costs_only_itself().await;
    join_all(COMPRESSED.map(corrupt_batch_costs_only_itself)).await;
}

/// Without limits, the five backlogs would take twice the memory limit in the library.
async fn compressed_backlogs_take_a_part_of_the_limit() {
    const BATCHES: i64 = 100;
    const LINES: i64 = 1000;

    let records = encode_records((0..LINES as u64).map(log_line));
    let logs = COMPRESSED.map(Log::new);
    logs.iter().for_each(|log| log.append_batches(BATCHES, LINES, &records));

    // This resets the peak (`proc_pid_clear_refs(5)`).
    std::fs::write("/proc/self/clear_refs", "5").unwrap();
    let before = support::process_memory("VmRSS:");

    // The other consumers fill their queues while one is read.
    let consumers = logs.each_ref().map(Log::consume_paused);
    for consumer in &consumers {
        consumer.until_health("Degraded(\"fetching is paused").await;
        consumer.recorder.is_full.store(false, Ordering::Relaxed);
        consumer.until_received((BATCHES * LINES) as usize).await;
    }

    let growth = support::process_memory("VmHWM:") - before;
    println!("five consumers took {} MiB", growth >> 20);
    assert!(growth < MEMORY_LIMIT / 2);
    join_all(consumers.map(TestConsumer::stop)).await;
}

async fn oversized_record_costs_only_itself() {
    let log = Log::new(Format::Uncompressed);
    for bytes in [10, MEMORY_LIMIT / 8 + 1, MEMORY_LIMIT / 8] {
        log.append(&record_of(bytes));
    }

    let consumer = log.consume();
    consumer.until_received(2).await;

    assert_eq!(consumer.offsets(0), [0, 2]);
    consumer.until_metric(r#"skipped_messages_total{reason="unreadable",topic="logs"} 1"#).await;
    consumer.stop().await;
}

async fn corrupt_batch_costs_only_itself(format: Format) {
    let log = Log::new(format);
    let (codec, mut corrupt) = log.compress(&encode_records([b"tea"; 3]));
    corrupt[0] ^= 0x01;

    log.append(&record_of(10));
    log.broker.append_encoded(TOPIC, |start| (3, encode_batch(start..start + 3, codec, &corrupt)));
    log.append(&record_of(10));

    let consumer = log.consume();
    consumer.until_received(2).await;

    assert_eq!(consumer.offsets(0), [0, 4], "{format:?}");
    consumer.until_metric(r#"skipped_messages_total{reason="unreadable",topic="logs"} 3"#).await;
    consumer.stop().await;
}
