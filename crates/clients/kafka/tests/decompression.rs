//! The limits on decompression. These tests fail if librdkafka's own codecs are linked. They control the
//! memory budget, so they have a process of their own and run one after the other.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a panic is how a test fails

#[allow(dead_code)] // shared with the other tests
#[path = "it/support.rs"]
mod support;

use std::time::Duration;

use futures_util::future::join_all;
use net::{BodyEncoding, Encoding};
use support::{TestConsumer, consumer_config};
use testkit::kafka_mock::{MockBroker, encode_record};

/// A batch may decompress to 2 MiB, and a response to 512 KiB.
const MEMORY_LIMIT: usize = 16 << 20;
const TOPIC: &str = "logs";

#[derive(Clone, Copy, Debug)]
enum Format {
    Gzip,
    Snappy,
    JavaSnappy,
    Lz4,
    Zstd,
}

const FORMATS: [Format; 5] = [Format::Gzip, Format::Snappy, Format::JavaSnappy, Format::Lz4, Format::Zstd];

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

    fn append(&self, records: &[u8]) {
        let (codec, compressed) = self.compress(records);
        self.broker.append_batch(TOPIC, codec, &compressed);
    }

    /// Returns the ID of the codec too.
    fn compress(&self, records: &[u8]) -> (i16, Vec<u8>) {
        match self.format {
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
    encode_record(&vec![b'x'; bytes])
}

#[tokio::test(flavor = "multi_thread")]
async fn every_codec_stays_within_the_memory_budget() {
    memory::budget().set_limit(MEMORY_LIMIT);

    // Without measurements, the budget would never see that memory is freed.
    tokio::spawn(async {
        loop {
            memory::budget().observe(0);
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    });

    join_all(FORMATS.map(unreadable_batches_cost_only_themselves)).await;
    join_all(FORMATS.map(large_response_is_read_in_parts)).await;
    batches_wait_for_memory().await;
    oversized_responses_cost_only_their_records().await;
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

    // These records are small, but the library allocates for each of them.
    log.append(&record_of(0).repeat(10_000));

    let (codec, compressed) = log.compress(&record_of(1000));
    log.broker.append_batch(TOPIC, codec, &compressed[..compressed.len() / 2]);
    log.append(&record_of(10));

    let consumer = log.consume();
    consumer.until("the last record arrives", || consumer.offsets(0).contains(&5)).await;

    assert_eq!(consumer.offsets(0), [0, 2, 5], "{format:?}");
    consumer.until_metric(r#"skipped_messages_total{reason="unreadable",topic="logs"} 3"#).await;
    consumer.stop().await;
}

/// The mock returns the whole topic in each response.
async fn large_response_is_read_in_parts(format: Format) {
    const BATCHES: i64 = 40;

    let log = Log::new(format);
    let (codec, compressed) = log.compress(&record_of(200_000));
    (0..BATCHES).for_each(|_| log.broker.append_batch(TOPIC, codec, &compressed));

    let consumer = log.consume();
    consumer.until_received(BATCHES as usize).await;
    assert_eq!(consumer.offsets(0), Vec::from_iter(0..BATCHES), "{format:?}");

    // The third batch exceeds the share of a response.
    let fetched = log.broker.fetched_offsets();
    assert!(fetched.len() > 10 && fetched.windows(2).all(|pair| pair[1] - pair[0] <= 3), "{fetched:?}");
    consumer.stop().await;
}

async fn batches_wait_for_memory() {
    for format in FORMATS {
        let budget = memory::budget();
        testkit::until("the memory is free", || budget.reserved() == 0 && budget.used() == 0).await;
        let reservation = budget.reserve(budget.max_reservation()).unwrap();
        let rejections = budget.rejections();

        let log = Log::new(format);
        log.append(&record_of(200_000));
        log.append(&record_of(10));
        let consumer = log.consume();

        // After ten deferrals, the library takes another path.
        consumer.until("the batch is deferred repeatedly", || budget.rejections() > rejections + 12).await;
        consumer.until_health("Degraded(\"fetching is paused").await;
        assert_eq!(consumer.received(), 0, "{format:?}");

        drop(reservation);
        consumer.until_received(2).await;
        assert_eq!(consumer.offsets(0), [0, 1], "{format:?}");
        consumer.stop().await;
    }
}
