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

const LEGACY: [Format; 4] = [Format::Gzip, Format::Snappy, Format::JavaSnappy, Format::Lz4];

/// The message formats before Kafka 0.11.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LegacyVersion {
    /// Without timestamps, and with absolute offsets in a compressed message.
    V0,
    V1,
}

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

    /// Appends a compressed legacy message that contains `count` others.
    fn append_legacy(&self, version: LegacyVersion, count: i64, value: &[u8]) {
        self.broker.append_encoded(TOPIC, |start| {
            let first = if version == LegacyVersion::V0 { start } else { 0 };
            let messages = (first..first + count).map(|offset| legacy_message(version, offset, 0, 1, value));
            let (codec, mut compressed) = self.compress(&Vec::from_iter(messages).concat());

            // The checksum of the frame's header was wrong (KIP-57).
            if version == LegacyVersion::V0 && matches!(self.format, Format::Lz4) {
                let has_content_size = compressed[4] & 0x08 != 0;
                compressed[if has_content_size { 14 } else { 6 }] ^= 0xff;
            }

            // The outer message has the last offset.
            (count, legacy_message(version, start + count - 1, codec as u8, 2, &compressed))
        });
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
        legacy_responses_take_little_memory().await;
        large_batches_of_many_brokers_are_fetched_in_turn().await;
    }

    memory::budget().set_limit(MEMORY_LIMIT);
    join_all(COMPRESSED.map(unreadable_batches_cost_only_themselves)).await;
    join_all(COMPRESSED.map(large_response_is_read_completely)).await;
    join_all(LEGACY.map(|format| legacy_batches_are_read_or_counted(format, LegacyVersion::V0))).await;
    join_all(LEGACY.map(|format| legacy_batches_are_read_or_counted(format, LegacyVersion::V1))).await;
    legacy_append_time_replaces_the_inner_timestamps().await;
    batch_with_the_checksum_zero_is_read().await;
    large_batch_is_read_from_the_committed_offset().await;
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

    let growth = peak_growth(&logs, 2 * RECORDS as i64).await;
    assert!(growth < 48 << 20, "six consumers took {growth} bytes");
}

/// Each response would take at least 45 MiB in the library.
async fn legacy_responses_take_little_memory() {
    const MESSAGES: i64 = 1000;
    const BATCHES: i64 = 120;

    // A fetch has 1 MiB.
    memory::budget().set_limit(1 << 30);

    let logs = LEGACY.map(Log::new);
    for log in &logs {
        let messages =
            (0..MESSAGES).map(|offset| legacy_message(LegacyVersion::V1, offset, 0, 1, &[b'x'; 500]));
        let (codec, compressed) = log.compress(&Vec::from_iter(messages).concat());

        for _ in 0..BATCHES {
            log.broker.append_encoded(TOPIC, |start| {
                (
                    MESSAGES,
                    legacy_message(LegacyVersion::V1, start + MESSAGES - 1, codec as u8, 1, &compressed),
                )
            });
        }
    }

    let growth = peak_growth(&logs, BATCHES * MESSAGES).await;
    assert!(growth < 48 << 20, "four consumers took {growth} bytes");
}

/// The mock brokers are in this process, so its size would not show whether the responses are reserved.
async fn large_batches_of_many_brokers_are_fetched_in_turn() {
    const RECORDS: usize = 50;

    let budget = memory::budget();
    budget.set_limit(128 << 20);

    // A batch has 5 MiB, and each of the six brokers may send 2.7 MiB.
    let records = encode_records(std::iter::repeat_n(vec![b'x'; 100 << 10], RECORDS));
    let logs = [Format::Uncompressed; 6].map(Log::new);
    let consumers: Vec<TestConsumer> = logs.iter().map(Log::consume_without_keeping).collect();
    join_all(consumers.iter().map(|consumer| consumer.until_consuming(1))).await;

    testkit::until("the memory is free", || budget.reserved() == 0 && budget.used() == 0).await;
    let reservation = budget.reserve(budget.max_reservation()).unwrap();

    for (log, consumer) in logs.iter().zip(&consumers) {
        log.append_batches(2, RECORDS as i64, &records);
        log.append(&record_of(10));
        log.append_batches(1, RECORDS as i64, &records);

        consumer.until_health("not enough memory").await;
        assert_eq!(consumer.recorder.consecutive.load(Ordering::Relaxed), 0);
    }

    drop(reservation);
    for consumer in consumers {
        until_consecutive(&consumer, 3 * RECORDS as i64 + 1).await;
        consumer.until_consuming(1).await;
        consumer.stop().await;
    }
}

/// Reads `count` records of each log at once, and returns by how much the process has grown meanwhile.
async fn peak_growth(logs: &[Log], count: i64) -> usize {
    // This resets the peak (`proc_pid_clear_refs(5)`).
    std::fs::write("/proc/self/clear_refs", "5").unwrap();
    let before = support::process_memory("VmRSS:");

    let consumers: Vec<TestConsumer> = logs.iter().map(Log::consume_without_keeping).collect();
    for consumer in &consumers {
        until_consecutive(consumer, count).await;
    }

    let growth = support::process_memory("VmHWM:") - before;
    println!("{} consumers took {} MiB", logs.len(), growth >> 20);
    join_all(consumers.into_iter().map(TestConsumer::stop)).await;
    growth
}

async fn until_consecutive(consumer: &TestConsumer, count: i64) {
    let received = || consumer.recorder.consecutive.load(Ordering::Relaxed);
    consumer.until("all records arrive in order", || received() == count).await;
}

fn legacy_message(
    version: LegacyVersion,
    offset: i64,
    attributes: u8,
    timestamp: i64,
    value: &[u8],
) -> Vec<u8> {
    let mut body = vec![version as u8, attributes];
    if version == LegacyVersion::V1 {
        body.put_i64(timestamp);
    }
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

async fn legacy_batches_are_read_or_counted(format: Format, version: LegacyVersion) {
    let log = Log::new(format);
    log.append_legacy(version, 3, b"tea");
    log.append_legacy(version, 2, &vec![b'x'; MEMORY_LIMIT / 16]);
    log.append_legacy(version, 2, b"tea");
    log.broker.commit(TOPIC, TOPIC, 0, 1);

    let consumer = log.consume();
    consumer.until_received(4).await;

    assert_eq!(consumer.offsets(0), [1, 2, 5, 6], "{format:?} {version:?}");
    let record = consumer.recorder.records.lock()[&0][0].clone();
    assert_eq!(record.value, "tea");
    assert_eq!(record.timestamp, if version == LegacyVersion::V0 { -1 } else { 1 });

    consumer.until_metric(r#"skipped_messages_total{reason="unreadable",topic="logs"} 2"#).await;
    consumer.stop().await;
}

async fn legacy_append_time_replaces_the_inner_timestamps() {
    const GZIP_WITH_APPEND_TIME: u8 = 0x09;

    let log = Log::new(Format::Gzip);
    let (_, compressed) = log.compress(&legacy_message(LegacyVersion::V1, 0, 0, 1, b"tea"));
    let outer = legacy_message(LegacyVersion::V1, 0, GZIP_WITH_APPEND_TIME, 7, &compressed);
    log.broker.append_encoded(TOPIC, |_| (1, outer));

    let consumer = log.consume();
    consumer.until_received(1).await;

    assert_eq!(consumer.recorder.records.lock()[&0][0].timestamp, 7);
    consumer.stop().await;
}

/// The client cannot distinguish such a batch from one that it produces.
async fn batch_with_the_checksum_zero_is_read() {
    const CHECKSUM: std::ops::Range<usize> = 17..21;
    /// The CRC-32C register that four zero bytes turn into the checksum 0.
    const ZERO_CHECKSUM_SUFFIX: u32 = 0x641f_6454;

    // This overwrites the end of the record, whose headers are not verified.
    let mut batch = encode_batch(0..1, 0, &record_of(10));
    let tail = batch.len() - 4;
    let register = !crc32c::crc32c(&batch[CHECKSUM.end..tail]);
    batch[tail..].copy_from_slice(&(register ^ ZERO_CHECKSUM_SUFFIX).to_le_bytes());
    batch[CHECKSUM].fill(0);
    assert_eq!(crc32c::crc32c(&batch[CHECKSUM.end..]), 0);

    let log = Log::new(Format::Snappy);
    log.broker.append_encoded(TOPIC, |_| (1, batch));
    log.append(&record_of(10));

    let consumer = log.consume();
    consumer.until_received(2).await;
    assert_eq!(consumer.offsets(0), [0, 1]);
    consumer.stop().await;
}

async fn large_batch_is_read_from_the_committed_offset() {
    // The records are small enough for an envelope, and the batch exceeds a broker's share of 2 MiB.
    const RECORDS: i64 = 6000;

    let log = Log::new(Format::Uncompressed);
    log.append_batches(1, RECORDS, &encode_records(std::iter::repeat_n([b'x'; 400], RECORDS as usize)));
    log.append(&record_of(10));
    log.broker.commit(TOPIC, TOPIC, 0, RECORDS - 2);

    let consumer = log.consume();
    consumer.until_received(3).await;
    assert_eq!(consumer.offsets(0), [RECORDS - 2, RECORDS - 1, RECORDS]);
    consumer.stop().await;
}

async fn oversized_responses_cost_only_their_records() {
    let broker = MockBroker::start();
    broker.create_topic(TOPIC, 2);
    for bytes in [MEMORY_LIMIT, 10, MEMORY_LIMIT + 1, MEMORY_LIMIT + 1, MEMORY_LIMIT / 4, 10] {
        broker.append(TOPIC, &vec![b'x'; bytes]);
    }

    let consumer = TestConsumer::start(consumer_config(&broker.address().to_string(), TOPIC));
    consumer.until_received(2).await;

    assert_eq!(consumer.offsets(0), [1, 5]);
    consumer.until_metric(r#"skipped_messages_total{reason="unreadable",topic="logs"} 4"#).await;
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
