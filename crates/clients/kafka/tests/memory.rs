//! The memory of a consumer. These tests fail if librdkafka's own checksum function is linked. They
//! control the memory budget and measure the process, so they have their own, and run one after the other.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a panic is how a test fails

#[allow(dead_code)] // shared with the other tests
#[path = "it/support.rs"]
mod support;

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::BufMut as _;
use futures_util::future::join_all;
use net::{BodyEncoding, Encoding};
use support::{Recorder, TestConsumer, consumer_config};
use testkit::kafka_mock::{MockBroker, encode_batch, encode_records};

/// A batch may decompress to 2 MiB.
const MEMORY_LIMIT: usize = 16 << 20;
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

    fn consume_without_keeping(&self) -> TestConsumer {
        let recorder = Recorder { only_counts: true, ..Recorder::default() };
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
    // Without measurements, the budget would never see that memory is freed.
    tokio::spawn(async {
        loop {
            memory::budget().observe(0);
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    });

    if cfg!(target_os = "linux") {
        tiny_records_take_little_memory().await;
    }

    memory::budget().set_limit(MEMORY_LIMIT);
    join_all(COMPRESSED.map(unreadable_batches_cost_only_themselves)).await;
    join_all(COMPRESSED.map(large_response_is_read_completely)).await;
    legacy_batches_are_read_or_counted().await;
    batches_wait_for_memory().await;
    oversized_responses_cost_only_their_records().await;
}

/// Without envelopes, each of the six brokers' batches would take 45 MiB in the library.
async fn tiny_records_take_little_memory() {
    /// These fill 1 MiB, the default limit of a broker.
    const RECORDS: usize = 116_000;

    memory::budget().set_limit(128 << 20);
    let records = encode_records(std::iter::repeat_n(b"", RECORDS));

    let mut logs = Vec::from(COMPRESSED.map(Log::new));
    logs.push(Log::new(Format::Uncompressed));
    logs.iter().for_each(|log| log.append_batches(2, RECORDS as i64, &records));

    let before = support::process_memory("VmRSS:");
    let consumers: Vec<TestConsumer> = logs.iter().map(Log::consume_without_keeping).collect();
    for consumer in &consumers {
        let count = || consumer.recorder.consecutive.load(Ordering::Relaxed);
        consumer.until("all records arrive in order", || count() == 2 * RECORDS as i64).await;
    }

    let growth = support::process_memory("VmHWM:") - before;
    println!("six consumers took {} MiB", growth >> 20);
    assert!(growth < 48 << 20, "six consumers took {growth} bytes");
    join_all(consumers.into_iter().map(TestConsumer::stop)).await;
}

/// Encodes a message in the format of Kafka 0.10.
fn legacy_message(offset: i64, codec: u8, value: &[u8]) -> Vec<u8> {
    let mut body = vec![1, codec];
    body.put_i64(1); // Timestamp
    body.put_i32(-1); // Null key
    body.put_u32(value.len() as u32);
    body.put_slice(value);

    let mut checksum = flate2::Crc::new();
    checksum.update(&body);

    let mut message = offset.to_be_bytes().to_vec();
    message.put_u32(body.len() as u32 + 4);
    message.put_u32(checksum.sum());
    message.extend(body);
    message
}

async fn legacy_batches_are_read_or_counted() {
    let log = Log::new(Format::Gzip);
    for bytes in [10, MEMORY_LIMIT / 8, 10] {
        let messages = [0, 1].map(|offset| legacy_message(offset, 0, &vec![b'x'; bytes]));
        let (_, compressed) = log.compress(&messages.concat());

        // The outer message has the last offset.
        log.broker.append_encoded(TOPIC, |start| (2, legacy_message(start + 1, 1, &compressed)));
    }

    let consumer = log.consume();
    consumer.until_received(4).await;

    assert_eq!(consumer.offsets(0), [0, 1, 4, 5]);
    consumer.until_metric(r#"skipped_messages_total{reason="unreadable",topic="logs"} 2"#).await;
    consumer.stop().await;
}

async fn oversized_responses_cost_only_their_records() {
    let broker = MockBroker::start();
    broker.create_topic(TOPIC, 2);
    for bytes in [MEMORY_LIMIT, 10, MEMORY_LIMIT + 1, MEMORY_LIMIT + 1, 10] {
        broker.append(TOPIC, &vec![b'x'; bytes]);
    }

    let consumer = TestConsumer::start(consumer_config(&broker.address().to_string(), TOPIC));
    consumer.until_received(2).await;

    assert_eq!(consumer.offsets(0), [1, 4]);
    consumer.until_metric(r#"skipped_messages_total{reason="unreadable",topic="logs"} 3"#).await;
    consumer.until_consuming(2).await;
    consumer.stop().await;
}

async fn unreadable_batches_cost_only_themselves(format: Format) {
    let log = Log::new(format);
    log.append(&record_of(10));
    log.append(&record_of(MEMORY_LIMIT / 8));
    log.append(&record_of(MEMORY_LIMIT / 8 - 100));
    log.append_batches(1, 7, &encode_records([vec![b'x'; MEMORY_LIMIT / 32]].iter().cycle().take(7)));

    let (codec, compressed) = log.compress(&record_of(1000));
    log.broker.append_batch(TOPIC, codec, &compressed[..compressed.len() / 2]);
    log.append(&record_of(10));

    let consumer = log.consume();
    consumer.until("the last record arrives", || consumer.offsets(0).contains(&11)).await;

    assert_eq!(consumer.offsets(0), [0, 2, 11], "{format:?}");
    consumer.until_metric(r#"skipped_messages_total{reason="unreadable",topic="logs"} 9"#).await;
    consumer.stop().await;
}

/// With most codecs, one response decompresses to several times the limit of a batch.
async fn large_response_is_read_completely(format: Format) {
    const BATCHES: i64 = 40;

    let log = Log::new(format);
    log.append_batches(BATCHES, 1, &record_of(200_000));

    let consumer = log.consume();
    consumer.until_received(BATCHES as usize).await;
    assert_eq!(consumer.offsets(0), Vec::from_iter(0..BATCHES), "{format:?}");
    consumer.stop().await;
}

async fn batches_wait_for_memory() {
    for format in COMPRESSED {
        let budget = memory::budget();
        testkit::until("the memory is free", || budget.reserved() == 0 && budget.used() == 0).await;
        let reservation = budget.reserve(budget.max_reservation()).unwrap();

        let log = Log::new(format);
        log.append(&record_of(200_000));
        log.append(&record_of(10));
        let consumer = log.consume();

        consumer.until_health("Degraded(\"fetching is paused").await;
        assert_eq!(consumer.received(), 0, "{format:?}");

        drop(reservation);
        consumer.until_received(2).await;
        assert_eq!(consumer.offsets(0), [0, 1], "{format:?}");
        consumer.stop().await;
    }
}
