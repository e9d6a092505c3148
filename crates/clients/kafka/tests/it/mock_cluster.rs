//! Tests with librdkafka's mock cluster and the mock broker of `testkit`, which run in this process.

use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::FutureExt as _;
use kafka::{
    Compression, ErrorKind, Inspector, KeyPolicy, Message, Partitioner, Producer, ProducerConfig, Selection,
    Topics,
};
use rdkafka::mocking::MockCluster;
use rdkafka::producer::DefaultProducerContext;
use rdkafka::types::{RDKafkaApiKey, RDKafkaRespErr};
use testkit::kafka_mock::{MockBroker, ProduceReply, encode_batch, encode_records};

use crate::support::{Recorder, TestConsumer, consumer_config, message, producer_config};

/// Starts three brokers with the topic `logs`, and returns their addresses too.
fn cluster(partitions: i32) -> (MockCluster<'static, DefaultProducerContext>, String) {
    let cluster = MockCluster::new(3).unwrap();
    cluster.create_topic("logs", partitions, 1).unwrap();

    let address = cluster.bootstrap_servers();
    (cluster, address)
}

pub struct Everything;

impl Selection for Everything {
    fn includes_topic(&self, _: &str) -> bool {
        true
    }

    fn includes_group(&self, _: &str) -> bool {
        true
    }
}

#[tokio::test]
async fn every_compression_keeps_keys_values_and_headers() {
    let (_cluster, address) = cluster(1);
    let sent = Message {
        key: Some(Bytes::from("key")),
        headers: vec![("name".to_owned(), Bytes::from("value"))],
        ..message("logs", "tea ".repeat(25))
    };

    for (compression, compression_level) in [
        (Compression::None, None),
        (Compression::Gzip, Some(9)),
        (Compression::Snappy, None),
        (Compression::Lz4, None),
        (Compression::Zstd, Some(22)),
    ] {
        let config = ProducerConfig { compression, compression_level, ..producer_config(&address) };
        Producer::new(config).send(std::slice::from_ref(&sent)).await.unwrap();
    }

    let consumer = TestConsumer::start(consumer_config(&address, "logs"));
    consumer.until_received(5).await;
    for record in &consumer.recorder.records.lock()[&0] {
        assert_eq!((Some(&record.key), &record.value), (sent.key.as_ref(), &sent.value));
        assert_eq!(record.headers, [("name".to_owned(), Some(Bytes::from("value")))]);
        assert!(record.timestamp > 0);
    }
    assert!(!consumer.recorder.member_id.lock().is_empty());
    consumer.stop().await;
}

#[tokio::test]
async fn keys_select_the_same_partitions_as_in_other_clients() {
    let (_cluster, address) = cluster(7);

    // FNV-1a of "a" is -468965076 as a signed number, and Sarama takes the absolute value of the remainder.
    // Murmur2 of "foobar" is -790332482, and the Java client clears its sign bit.
    for (partitioner, key) in [(Partitioner::Sarama, "a"), (Partitioner::Murmur2, "foobar")] {
        let keyed = Message { key: Some(Bytes::from(key)), ..message("logs", "tea") };
        let producer = Producer::new(ProducerConfig { partitioner, ..producer_config(&address) });
        producer.send(&[keyed]).await.unwrap();
    }

    let consumer = TestConsumer::start(consumer_config(&address, "logs"));
    consumer.until_received(2).await;
    for (partition, key) in [(6, "a"), (0, "foobar")] {
        assert_eq!(consumer.recorder.records.lock()[&partition][0].key, key);
    }
    consumer.stop().await;
}

#[tokio::test]
async fn round_robin_uses_the_partitions_in_turn() {
    let (_cluster, address) = cluster(7);
    let config = ProducerConfig { partitioner: Partitioner::RoundRobin, ..producer_config(&address) };
    let producer = Producer::new(config);

    // A new client skips the partitions whose leaders it does not know yet.
    producer.send(&[message("logs", "first")]).await.unwrap();
    let consumer = TestConsumer::start(consumer_config(&address, "logs"));
    consumer.until_received(1).await;

    producer.send(&vec![message("logs", "tea"); 14]).await.unwrap();
    consumer.until_received(15).await;
    for records in consumer.recorder.records.lock().values() {
        assert_eq!(records.iter().filter(|record| record.value == "tea").count(), 2);
    }
    consumer.stop().await;
}

#[tokio::test]
async fn lost_batch_is_read_again_and_lag_grows_under_backpressure() {
    let (_cluster, address) = cluster(1);
    let producer = Producer::new(producer_config(&address));
    let consumer = TestConsumer::start(consumer_config(&address, "logs"));

    consumer.recorder.loses_batch.store(true, Ordering::Relaxed);
    producer.send(&[message("logs", "tea")]).await.unwrap();
    consumer.until_received(1).await;
    consumer.until_metric(r#"lag_messages{partition="0",topic="logs"} 0"#).await;

    consumer.recorder.is_full.store(true, Ordering::Relaxed);
    consumer.until_health("Degraded(\"fetching is paused").await;
    producer.send(&vec![message("logs", "tea"); 4]).await.unwrap();
    consumer.until_metric(r#"lag_messages{partition="0",topic="logs"} 4"#).await;

    consumer.recorder.is_full.store(false, Ordering::Relaxed);
    consumer.until_received(5).await;
    assert_eq!(consumer.offsets(0), [0, 1, 2, 3, 4]);
    consumer.stop().await;
}

#[tokio::test]
async fn consumer_starts_and_rewinds_within_a_batch() {
    let broker = MockBroker::start();
    broker.create_topic("logs", 1);
    broker.append_encoded("logs", |_| (9000, encode_batch(0..9000, 0, &encode_records([b"tea"; 9000]))));
    broker.commit("logs", "logs", 0, 1234);

    let recorder = Recorder { loses_batch: true.into(), ..Recorder::default() };
    let consumer =
        TestConsumer::with_recorder(consumer_config(&broker.address().to_string(), "logs"), recorder);
    consumer.until("the batch is committed", || broker.is_caught_up("logs", "logs")).await;

    // The chunks that follow the lost one may arrive twice.
    let offsets = consumer.offsets(0);
    assert!(offsets.ends_with(&Vec::from_iter(1234..9000)));
    assert_eq!(offsets.iter().min(), Some(&1234));
    consumer.stop().await;
}

#[tokio::test]
async fn failed_commit_is_unhealthy_until_one_succeeds() {
    let (cluster, address) = cluster(1);
    let denied = RDKafkaRespErr::RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED;
    cluster.request_errors(RDKafkaApiKey::OffsetCommit, &[denied; 10_000]);
    Producer::new(producer_config(&address)).send(&[message("logs", "tea")]).await.unwrap();

    let consumer = TestConsumer::start(consumer_config(&address, "logs"));
    consumer
        .until_health("Unhealthy(\"failed to commit partition 0 of topic logs: Group authorization")
        .await;

    cluster.clear_request_errors(RDKafkaApiKey::OffsetCommit);
    consumer.until_consuming(1).await;
    consumer.stop().await;
}

#[tokio::test]
async fn failure_names_the_messages_that_were_delivered() {
    let (cluster, address) = cluster(1);
    cluster.topic_error("missing", RDKafkaRespErr::RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART).unwrap();
    let messages = ["logs", "missing", "logs"].map(|topic| message(topic, "tea"));

    let failure = Producer::new(producer_config(&address)).send(&messages).await.unwrap_err();

    assert_eq!((failure.error.kind(), failure.delivered), (ErrorKind::MissingTopic, vec![0, 2]));
    assert!(failure.error.to_string().starts_with("topic missing: "), "{}", failure.error);
}

#[tokio::test]
async fn dropped_producer_sends_no_remaining_message() {
    let batches = Arc::new(AtomicUsize::new(0));
    let received = Arc::clone(&batches);
    let broker = MockBroker::with_produce_handler(move |_| {
        received.fetch_add(1, Ordering::Relaxed);
        ProduceReply::Code(0)
    });

    let config = ProducerConfig { linger: Duration::ZERO, ..producer_config(&broker.address().to_string()) };
    let producer = Producer::new(config);
    producer.send(&[message("known", "tea")]).await.unwrap();

    // The library has this message after one poll, and waits for the partitions of its topic.
    let metadata = broker.hold_metadata();
    assert!(producer.send(&[message("new", "tea")]).now_or_never().is_none());
    drop((producer, metadata));

    testkit::until("the producer has disconnected", || broker.open_connections() == 0).await;
    assert_eq!(batches.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn stored_message_shows_that_keys_are_optional_without_the_permission() {
    let broker = MockBroker::start();
    broker.deny_describing_configs();
    let producer = Producer::new(producer_config(&broker.address().to_string()));

    let keyed = Message { key: Some("key".into()), ..message("logs", "tea") };
    producer.send(&[keyed, message("other", "tea")]).await.unwrap();
    assert_eq!(producer.key_policy("logs").await, KeyPolicy::Unknown);

    producer.send(&[message("logs", "tea")]).await.unwrap();
    assert_eq!(producer.key_policy("logs").await, KeyPolicy::Optional);
}

#[tokio::test]
async fn invalid_messages_fail_before_connecting() {
    let producer = Producer::new(ProducerConfig { max_message_bytes: 4, ..producer_config("") });

    for (topic, value, kind) in [("a", "12345", ErrorKind::TooLarge), ("a b", "1", ErrorKind::Invalid)] {
        assert_eq!(producer.send(&[message(topic, value)]).await.unwrap_err().error.kind(), kind);
    }
}

#[tokio::test]
async fn unreachable_brokers_fail_the_consumer_and_the_probe() {
    let (cluster, address) = cluster(1);
    cluster.broker_down(-1).unwrap();

    // librdkafka reports the system's message, which on Windows is a sentence in the user's language.
    let cause = if cfg!(windows) { "" } else { "Connection refused" };

    let consumer = TestConsumer::start(consumer_config(&address, "logs"));
    consumer.until_health(&format!("{cause}; check the brokers' advertised addresses")).await;
    let error = Producer::new(producer_config(&address)).probe().await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Unavailable);

    cluster.broker_up(-1).unwrap();
    consumer.until_consuming(1).await;
    consumer.stop().await;
}

#[tokio::test]
async fn unresponsive_bootstrap_broker_is_skipped() {
    let (_cluster, address) = cluster(2);
    let unresponsive = TcpListener::bind("127.0.0.1:0").unwrap();
    let connection = producer_config(&format!("{},{address}", unresponsive.local_addr().unwrap())).connection;

    let deadline = Instant::now() + Duration::from_secs(60);
    let state = Inspector::new(connection).inspect(Arc::new(Everything), deadline).await.unwrap();

    assert_eq!((state.brokers.len(), state.partitions.len()), (3, 2));
}

/// Each group reads one topic. Querying every group about every partition would transfer 10 MB.
#[tokio::test]
async fn inspection_of_thousands_of_partitions_is_linear() {
    let broker = MockBroker::start();
    for number in 0..500 {
        broker.create_topic(&format!("topic-{number}"), 12);
    }
    for number in 0..100 {
        for partition in 0..12 {
            broker.commit(&format!("group-{number}"), &format!("topic-{number}"), partition, 7);
        }
    }

    let connection = producer_config(&broker.address().to_string()).connection;
    let deadline = Instant::now() + Duration::from_secs(120);
    let state = Inspector::new(connection).inspect(Arc::new(Everything), deadline).await.unwrap();

    assert_eq!(state.errors, []);
    assert_eq!((state.partitions.len(), state.groups.len()), (6000, 100));
    assert!(state.partitions.values().all(|partition| partition.newest_offset == Some(0)));
    assert!(state.groups.values().all(|group| group.committed.len() == 12));
    assert!(broker.transferred_bytes() < 3_000_000, "{} bytes", broker.transferred_bytes());
}

#[tokio::test]
async fn later_start_reads_a_topic_without_offsets_from_its_start() {
    let broker = MockBroker::start();
    let directory = tempfile::tempdir().unwrap();
    let start = |topic: &str, group: &str| {
        let mut config = consumer_config(&broker.address().to_string(), topic);
        config.group_id = group.to_owned();
        config.starts_at_earliest = false;
        config.start_marker = Some(directory.path().join("component/logs.group"));
        TestConsumer::start(config)
    };

    let consumer = start("logs", "first");
    consumer.until_health("no topic matches").await;
    consumer.stop().await;

    broker.create_topic("logs", 1);
    broker.append("logs", b"tea");
    let consumer = start("logs", "first");
    consumer.until_received(1).await;
    consumer.stop().await;

    let consumer = start("logs", "second");
    consumer.until_consuming(1).await;
    broker.append("logs", b"tea");
    consumer.until_received(1).await;
    assert_eq!(consumer.offsets(0), [1]);
    consumer.stop().await;
}

#[tokio::test]
async fn only_an_added_entry_skips_existing_records() {
    let directory = tempfile::tempdir().unwrap();

    for start_marker in [Some(directory.path().join("logs.group")), None] {
        let broker = MockBroker::start();
        let mut config = consumer_config(&broker.address().to_string(), "^logs-");
        config.group_id = "group".to_owned();
        config.starts_at_earliest = false;
        config.start_marker = start_marker;

        broker.create_topic("logs-old", 1);
        let consumer = TestConsumer::start(config.clone());
        consumer.until_consuming(1).await;
        consumer.stop().await;

        for topic in ["logs-new", "audit"] {
            broker.create_topic(topic, 1);
            broker.append(topic, topic.as_bytes());
        }
        config.topics = Topics::new(&["^logs-", "audit"].map(str::to_owned), &[]).unwrap();
        let consumer = TestConsumer::start(config);
        consumer.until_consuming(3).await;

        broker.append("audit", b"later");
        consumer.until_received(2).await;

        let mut values =
            Vec::from_iter(consumer.recorder.records.lock()[&0].iter().map(|record| record.value.clone()));
        values.sort();
        assert_eq!(values, ["later", "logs-new"]);
        consumer.stop().await;
    }
}

/// librdkafka aborts the process if it finds a coordinator for a request that has timed out.
#[tokio::test]
async fn inspection_recovers_from_a_late_coordinator() {
    let broker = MockBroker::start();
    broker.create_topic("logs", 1);
    (0..20).for_each(|number| broker.commit(&format!("group-{number}"), "logs", 0, 0));
    let inspector = Inspector::new(producer_config(&broker.address().to_string()).connection);
    let inspect =
        |seconds| inspector.inspect(Arc::new(Everything), Instant::now() + Duration::from_secs(seconds));

    broker.hold_coordinator_lookups(true);
    assert!(!inspect(2).await.is_ok_and(|state| state.errors.is_empty()));

    broker.hold_coordinator_lookups(false);
    assert_eq!(inspect(120).await.unwrap().groups.len(), 20);
}
