//! Faults and settings on three real brokers. Cases that share a cluster are one test.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::{Buf as _, BufMut as _};
use kafka::{
    Acknowledgments, Assignor, ClusterState, Compression, Connection, ErrorKind, Inspector, Partitioner,
    Producer, ProducerConfig, Sasl, TopicPartition, Topics,
};
use net::{TlsConfig, TlsVersion};
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _};
use rdkafka::{ClientConfig, Offset, TopicPartitionList};
use testkit::kafka::Cluster;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::mock_cluster::Everything;
use crate::support::{
    Recorder, TestConsumer, consumer_config, log_line, message, process_memory, producer_config,
};

const MEMORY_LIMIT: usize = 256 << 20;

#[tokio::test(flavor = "multi_thread")]
async fn client_copes_with_the_faults_of_three_brokers() {
    let Some(cluster) = Cluster::start() else { return };
    memory::budget().set_limit(MEMORY_LIMIT);
    std::thread::spawn(|| {
        loop {
            memory::budget().observe(process_memory("RssAnon:"));
            std::thread::sleep(Duration::from_millis(20));
        }
    });

    compressed_backlog_is_read(&cluster).await;
    let peak_bytes = process_memory("VmHWM:");
    println!("the process used {} MiB", peak_bytes >> 20);
    assert!(peak_bytes < MEMORY_LIMIT, "the process used {peak_bytes} bytes");

    tokio::join!(
        idle_broker_does_not_delay_a_backlog(&cluster),
        revoked_permission_is_unhealthy_until_it_is_restored(&cluster),
        only_the_first_start_skips_existing_records(&cluster),
        deleted_records_are_counted_and_the_rest_is_read(&cluster),
        brokers_accept_every_compression(&cluster),
        compacted_topic_gets_the_messages_with_keys(&cluster),
        recreated_topic_is_read_from_its_start(&cluster),
        offset_of_a_deleted_topic_is_ignored(&cluster),
        message_above_the_size_limit_is_skipped(&cluster),
        cooperative_members_share_partitions_and_join_an_eager_group(&cluster),
        group_of_another_protocol_type_is_reported(&cluster),
        oversized_message_fails_alone(&cluster),
        tls_and_sasl_settings_apply(&cluster),
    );

    // These faults affect every client of the cluster.
    frozen_broker_stops_only_its_partitions(&cluster).await;
    dropped_producer_sends_nothing_to_a_broker_that_resumes(&cluster).await;
    killed_broker_is_replaced_by_a_replica(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_cluster_is_inspected_although_the_first_address_is_unresponsive() {
    let Some(cluster) = Cluster::start() else { return };
    cluster.run("populate wide 500 12 100");

    // The kernel accepts its connections, and nothing reads from them.
    let unresponsive = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let addresses = vec![unresponsive.local_addr().unwrap().to_string(), cluster.address().to_owned()];
    let inspector = Inspector::new(Connection::new(addresses));

    // Each inspection has a new client, which chooses its first address at random.
    for _ in 0..4 {
        let deadline = Instant::now() + Duration::from_secs(120);
        let state = inspector.inspect(Arc::new(Everything), deadline).await.unwrap();

        let partitions = state.partitions.iter().filter(|(id, _)| id.topic.starts_with("wide-"));
        let ends: Vec<_> = partitions.map(|(_, partition)| partition.newest_offset).collect();
        assert_eq!(state.errors, []);
        assert_eq!(ends, [Some(0); 6000]);
        assert_eq!((state.brokers.len(), state.groups.len()), (3, 100));
        assert!(state.groups.values().all(|group| group.committed.len() == 12));
    }
}

async fn inspect(cluster: &Cluster, timeout: Duration) -> ClusterState {
    let inspector = Inspector::new(Connection::new(vec![cluster.address().to_owned()]));
    inspector.inspect(Arc::new(Everything), Instant::now() + timeout).await.unwrap()
}

/// The lines would take more than the memory limit in the library's queue.
async fn compressed_backlog_is_read(cluster: &Cluster) {
    const ROUNDS: usize = 20;

    cluster.run("create lines 1,2,3");
    let messages: Vec<_> = (0..6000).map(|number| message("lines", log_line(number))).collect();

    for compression in [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd] {
        let partitioner = Partitioner::RoundRobin;
        let producer =
            Producer::new(ProducerConfig { compression, partitioner, ..producer_config(cluster.address()) });
        for _ in 0..ROUNDS {
            producer.send(&messages).await.unwrap();
        }
    }

    let recorder = Recorder { only_counts: true, is_full: true.into(), ..Recorder::default() };
    let consumer = TestConsumer::with_recorder(consumer_config(cluster.address(), "lines"), recorder);
    consumer.until_health("Degraded(\"fetching is paused").await;

    consumer.recorder.is_full.store(false, Ordering::Relaxed);
    consumer.until_received(4 * ROUNDS * messages.len()).await;
    consumer.stop().await;
}

/// A broker decompresses each batch to validate it.
async fn brokers_accept_every_compression(cluster: &Cluster) {
    cluster.run("create compressed 1");
    let messages = vec![message("compressed", "tea ".repeat(25)); 5000];

    for compression in [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd] {
        let producer = Producer::new(ProducerConfig { compression, ..producer_config(cluster.address()) });
        producer.send(&messages).await.unwrap();
    }

    let consumer = TestConsumer::start(consumer_config(cluster.address(), "compressed"));
    consumer.until_received(4 * messages.len()).await;
    assert!(consumer.recorder.records.lock()[&0].iter().all(|record| record.value == messages[0].value));
    consumer.stop().await;
}

/// The backlog needs at least 80 fetches, and the idle brokers hold each of theirs for 20 seconds.
async fn idle_broker_does_not_delay_a_backlog(cluster: &Cluster) {
    cluster.run("create backlog 1,2,3");
    cluster.run("produce backlog 0 2000 10000");

    let mut config = consumer_config(cluster.address(), "backlog");
    config.max_fetch_wait = Duration::from_secs(20);
    let consumer = TestConsumer::start(config);

    consumer.until_received(2000).await;
    assert_eq!(consumer.offsets(0), Vec::from_iter(0..2000));
    consumer.stop().await;
}

async fn revoked_permission_is_unhealthy_until_it_is_restored(cluster: &Cluster) {
    cluster.run("create guarded 2");
    let consumer = TestConsumer::start(consumer_config(cluster.address(), "guarded"));
    consumer.until_consuming(1).await;

    cluster.run("deny guarded");
    consumer.until_health("partition 0 of topic guarded: Topic authorization failed; check the ACLs").await;

    // The partition is idle, so no record shows that it has recovered.
    cluster.run("allow guarded");
    consumer.until_consuming(1).await;

    cluster.run("produce guarded 0 3 10");
    consumer.until_received(3).await;
    consumer.stop().await;
}

async fn only_the_first_start_skips_existing_records(cluster: &Cluster) {
    cluster.run("create growing 1,2");
    cluster.run("produce growing 0 5 10");
    let mut config = consumer_config(cluster.address(), "growing");
    config.starts_at_earliest = false;

    let consumer = TestConsumer::start(config.clone());
    consumer.until_consuming(2).await;
    cluster.run("grow growing 3");
    cluster.run("produce growing 2 45 10");
    consumer.until_received(45).await;
    assert_eq!((consumer.offsets(0), consumer.offsets(2)), (Vec::new(), Vec::from_iter(0..45)));
    consumer.stop().await;

    // During the restart, an idle partition and a new one get records.
    cluster.run("grow growing 4");
    cluster.run("produce growing 0 1 10");
    cluster.run("produce growing 3 2 10");
    let consumer = TestConsumer::start(config);
    consumer.until_received(3).await;
    assert_eq!((consumer.offsets(0), consumer.offsets(3)), (vec![5], vec![0, 1]));
    consumer.stop().await;
}

async fn deleted_records_are_counted_and_the_rest_is_read(cluster: &Cluster) {
    cluster.run("create expiring 3,1");
    let mut config = consumer_config(cluster.address(), "expiring");
    config.starts_at_earliest = false;

    let consumer = TestConsumer::start(config.clone());
    consumer.until_consuming(2).await;
    consumer.stop().await;

    // Both committed offsets are out of range, and the second partition has no records left.
    cluster.run("produce expiring 0 1000 10");
    cluster.run("delete-before expiring 0 1");
    cluster.run("produce expiring 1 6 10");
    cluster.run("delete-before expiring 1 6");

    let consumer = TestConsumer::start(config);
    consumer.until_received(999).await;
    assert_eq!(consumer.offsets(0), Vec::from_iter(1..1000));
    consumer.until_metric(r#"skipped_messages_total{reason="retention",topic="expiring"} 7"#).await;
    consumer.stop().await;
}

async fn message_above_the_size_limit_is_skipped(cluster: &Cluster) {
    cluster.run("create huge 2,2 max.message.bytes=100000000");
    cluster.run("produce huge 0 3 10");
    cluster.run(&format!("produce huge 0 1 {}", MEMORY_LIMIT / 4));
    cluster.run("produce huge 0 20 10");
    cluster.run("produce huge 1 5 10");

    let consumer = TestConsumer::start(consumer_config(cluster.address(), "huge"));
    consumer.until_received(28).await;

    assert_eq!(consumer.offsets(0), Vec::from_iter((0..3).chain(4..24)));
    consumer.until_metric(r#"skipped_messages_total{reason="unreadable",topic="huge"} 1"#).await;
    consumer.stop().await;
}

/// The new topic is shorter than the old one, as long, or longer. The size of a value identifies its topic.
async fn recreated_topic_is_read_from_its_start(cluster: &Cluster) {
    for count in [5, 30, 150] {
        let topic = format!("recreated-{count}");
        cluster.run(&format!("create {topic} 1"));

        // The library does not fetch while its queue is full, and so does not see the topic missing.
        let consumer = TestConsumer::start(consumer_config(cluster.address(), &topic));
        consumer.until_consuming(1).await;

        cluster.run(&format!("produce {topic} 0 20 20"));
        consumer.until_received(20).await;
        consumer.recorder.is_full.store(true, Ordering::Relaxed);
        consumer.until_health("Degraded(\"fetching is paused").await;
        cluster.run(&format!("produce {topic} 0 10 900000"));
        consumer.until_metric(&format!(r#"lag_messages{{partition="0",topic="{topic}"}} 10"#)).await;

        cluster.run(&format!("delete {topic}"));
        cluster.run(&format!("create {topic} 1"));
        cluster.run(&format!("produce {topic} 0 {count} 10"));
        consumer.recorder.is_full.store(false, Ordering::Relaxed);

        let new_offsets = || {
            let records = consumer.recorder.records.lock();
            let new = records.values().flatten().filter(|record| record.value.len() == 10);
            new.map(|record| record.offset).collect::<Vec<_>>()
        };

        // The records that were read before the refresh arrive twice.
        let expected = Vec::from_iter(0..count);
        consumer.until("all records of the new topic arrive", || new_offsets().ends_with(&expected)).await;
        consumer.stop().await;
    }
}

/// A broker deletes the offsets of a deleted topic, but a member that has not noticed commits them again.
async fn offset_of_a_deleted_topic_is_ignored(cluster: &Cluster) {
    cluster.run("create replaced 1");
    let mut config = consumer_config(cluster.address(), "replaced");
    let consumer = TestConsumer::start(config.clone());

    cluster.run("create replacement 1");
    cluster.run("produce replacement 0 8 10");
    let client: BaseConsumer = ClientConfig::new()
        .set("bootstrap.servers", cluster.address())
        .set("group.id", "replaced")
        .create()
        .unwrap();

    // Commits have the ID once a listing has followed the assignment.
    let mut metadata = String::new();
    for count in 1..=1000 {
        cluster.run("produce replaced 0 1 10");
        consumer.until_received(count).await;

        let mut old = TopicPartitionList::new();
        old.add_partition("replaced", 0);
        let old = client.committed_offsets(old, Duration::from_secs(120)).unwrap();
        metadata = old.elements()[0].metadata().to_owned();
        if !metadata.is_empty() {
            break;
        }
    }
    assert!(metadata.starts_with("topic-id="), "{metadata}");
    consumer.stop().await;

    // The metadata is copied to a topic with another ID.
    let mut new = TopicPartitionList::new();
    let mut element = new.add_partition("replacement", 0);
    element.set_offset(Offset::Offset(5)).unwrap();
    element.set_metadata(metadata);
    client.commit(&new, CommitMode::Sync).unwrap();

    config.topics = Topics::new(&["replacement".to_owned()], &[]).unwrap();
    let consumer = TestConsumer::start(config);
    consumer.until("all records arrive", || consumer.offsets(0).ends_with(&Vec::from_iter(0..8))).await;
    consumer.stop().await;
}

async fn cooperative_members_share_partitions_and_join_an_eager_group(cluster: &Cluster) {
    for (topic, first_assignor) in
        [("cooperative", Assignor::CooperativeSticky), ("eager", Assignor::RoundRobin)]
    {
        cluster.run(&format!("create {topic} 1,2,3,1"));
        let mut config = consumer_config(cluster.address(), topic);

        config.assignors = vec![first_assignor];
        let first = TestConsumer::start(config.clone());
        first.until_consuming(4).await;

        config.assignors = vec![Assignor::CooperativeSticky];
        let second = TestConsumer::start(config);
        second.until_consuming(2).await;
        first.until_consuming(2).await;

        for partition in 0..4 {
            cluster.run(&format!("produce {topic} {partition} 5 10"));
        }
        first.until_received(10).await;
        second.until_received(10).await;

        // The remaining member continues at the offsets that the other one committed.
        second.stop().await;
        for partition in 0..4 {
            cluster.run(&format!("produce {topic} {partition} 1 10"));
        }
        for partition in 0..4 {
            first
                .until(&format!("partition {partition} is read"), || first.offsets(partition).contains(&5))
                .await;
        }
        assert_eq!(first.received(), 14);

        let group = &inspect(cluster, Duration::from_secs(60)).await.groups[topic];
        assert_eq!((group.members, group.assigned.len(), group.committed.len()), (1, 4, 4));
        first.stop().await;
    }
}

async fn group_of_another_protocol_type_is_reported(cluster: &Cluster) {
    // The coordinator rejects requests until it has loaded its state.
    let deadline = Instant::now() + Duration::from_secs(180);
    loop {
        let code = join_as_connect_worker(cluster, "workers").await;
        if code == 0 {
            break;
        }

        assert!(Instant::now() < deadline, "failed to join the group: error code {code}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }

    let group = &inspect(cluster, Duration::from_secs(60)).await.groups["workers"];
    assert_eq!((group.members, group.assigned.len(), group.committed.len()), (1, 0, 0));
}

/// Sends `JoinGroup` to broker 1, which coordinates all groups, and returns the error code. librdkafka can
/// join only as a consumer.
async fn join_as_connect_worker(cluster: &Cluster, group: &str) -> i16 {
    const JOIN_GROUP: i16 = 11;
    const VERSION: i16 = 2;
    /// The member sends no heartbeats, so its session must outlast the test.
    const TIMEOUT_MS: i32 = 900_000;

    fn put_string(request: &mut Vec<u8>, text: &str) {
        request.put_i16(text.len() as i16);
        request.put_slice(text.as_bytes());
    }

    let mut request = Vec::new();
    request.put_i16(JOIN_GROUP);
    request.put_i16(VERSION);
    request.put_i32(1); // Correlation ID
    put_string(&mut request, "worker"); // Client ID

    put_string(&mut request, group);
    request.put_i32(TIMEOUT_MS); // Session timeout
    request.put_i32(TIMEOUT_MS); // Rebalance timeout
    put_string(&mut request, ""); // Member ID
    put_string(&mut request, "connect"); // Protocol type
    request.put_i32(1); // Number of protocols
    put_string(&mut request, "default");
    request.put_i32(0); // Size of the protocol's metadata

    let mut stream = TcpStream::connect(cluster.address()).await.unwrap();
    stream.write_u32(request.len() as u32).await.unwrap();
    stream.write_all(&request).await.unwrap();

    // The error code follows the correlation ID and the throttle time.
    let mut response = vec![0; stream.read_u32().await.unwrap() as usize];
    stream.read_exact(&mut response).await.unwrap();
    (&response[8..]).get_i16()
}

/// Concurrent calls share a record batch, which the broker rejects as a whole.
async fn oversized_message_fails_alone(cluster: &Cluster) {
    cluster.run("create limited 3 max.message.bytes=10000");
    let producer = Producer::new(ProducerConfig {
        linger: Duration::from_millis(200),
        ..producer_config(cluster.address())
    });
    let small = [message("limited", "tea")];
    let large = [message("limited", "x".repeat(20_000))];

    let (small, large) = tokio::join!(producer.send(&small), producer.send(&large));

    assert_eq!((small, large.unwrap_err().error.kind()), (Ok(()), ErrorKind::TooLarge));
    assert_eq!(cluster.run("count limited"), "1");
}

async fn compacted_topic_gets_the_messages_with_keys(cluster: &Cluster) {
    cluster.run("create compacted 1 cleanup.policy=compact");
    let mut messages = vec![message("compacted", "tea"); 6];
    messages.iter_mut().step_by(2).for_each(|message| message.key = Some("key".into()));

    let producer = Producer::new(producer_config(cluster.address()));
    let failure = producer.send(&messages).await.unwrap_err();

    assert_eq!((failure.error.kind(), failure.delivered), (ErrorKind::Invalid, vec![0, 2, 4]));
    assert_eq!(cluster.run("count compacted"), "3");

    cluster.run("create uncompacted 1");
    assert_eq!(producer.key_policy("compacted").await, kafka::KeyPolicy::Required);
    assert_eq!(producer.key_policy("uncompacted").await, kafka::KeyPolicy::Optional);
}

async fn tls_and_sasl_settings_apply(cluster: &Cluster) {
    let path = |name| cluster.file(name).display().to_string();
    let mut valid = producer_config(&cluster.secure_address());
    valid.connection.sasl = Some(Sasl::Plain("monitor".to_owned(), "secret".into()));
    valid.connection.tls = Some(TlsConfig {
        ca_file: path("ca.crt"),
        cert_pem: std::fs::read_to_string(path("client.crt")).unwrap(),
        key_file: path("client.key"),
        server_name: "kafka.test".to_owned(),
        ..TlsConfig::default()
    });

    type Change = fn(&mut Connection);
    fn tls(connection: &mut Connection) -> &mut TlsConfig {
        connection.tls.as_mut().unwrap()
    }
    let cases: [(Change, Option<&str>); 12] = [
        (|c| c.include_system_roots = true, None),
        (|c| c.sasl = Some(Sasl::ScramSha256("monitor".to_owned(), "secret".into())), None),
        (|c| c.sasl = Some(Sasl::ScramSha512("monitor".to_owned(), "secret".into())), None),
        (
            |c| c.sasl = Some(Sasl::Plain("monitor".to_owned(), "sesame".into())),
            Some("check the credentials"),
        ),
        (|c| tls(c).server_name.clear(), Some("certificate verify failed")),
        (|c| tls(c).server_name = "other.test".to_owned(), Some("certificate verify failed")),
        (|c| tls(c).ca_file.clear(), Some("certificate verify failed")),
        (|c| (tls(c).ca_file, tls(c).insecure_skip_verify) = (String::new(), true), None),
        (|c| tls(c).min_version = Some(TlsVersion::Tls13), Some("check the TLS settings")),
        (|c| c.tls_policy.curves = vec!["CurveP256".to_owned(), "X25519".to_owned()], None),
        (
            |c| c.tls_policy.cipher_suites = vec!["TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256".to_owned()],
            Some("check the TLS settings"),
        ),
        (|c| tls(c).cert_pem = "tea".to_owned(), Some("cert_file or cert_pem")),
    ];

    let probes = cases.iter().enumerate().map(|(index, (change, expected))| {
        let mut config = valid.clone();
        change(&mut config.connection);

        async move {
            let error = Producer::new(config).probe().await.err().map(|error| error.to_string());
            match (&error, expected) {
                (None, None) => {}
                (Some(error), Some(text)) if error.contains(text) && !error.contains("sesame") => {}
                _ => panic!("case {index}: expected {expected:?}, got {error:?}"),
            }
        }
    });
    futures_util::future::join_all(probes).await;
}

async fn frozen_broker_stops_only_its_partitions(cluster: &Cluster) {
    cluster.run("create frozen 1,2");
    let consumer = TestConsumer::start(consumer_config(cluster.address(), "frozen"));
    consumer.until_consuming(2).await;
    cluster.run("produce frozen 0 1 10");

    // An inspector that kept its connections would send some lookups to the frozen broker.
    let inspector = Inspector::new(Connection::new(vec![cluster.address().to_owned()]));
    let inspect = || inspector.inspect(Arc::new(Everything), Instant::now() + Duration::from_secs(20));
    let groups_before = inspect().await.unwrap().groups;

    cluster.run("signal 2 STOP");
    let state = inspect().await.unwrap();
    let ends =
        [0, 1].map(|partition| state.partitions[&TopicPartition::new("frozen", partition)].newest_offset);
    assert_eq!(ends, [Some(1), None]);
    assert_eq!(Vec::from_iter(state.groups.keys()), Vec::from_iter(groups_before.keys()));

    cluster.run("produce frozen 0 2 10");
    consumer.until_received(3).await;
    consumer.until_health("failed to fetch 1 of 2 partitions; partition 1 of topic frozen").await;

    cluster.run("signal 2 CONT");
    consumer.until_consuming(2).await;
    cluster.run("produce frozen 1 3 10");
    consumer.until_received(6).await;
    consumer.stop().await;
}

/// A queue keeps the messages that are not acknowledged when it stops, and its next producer sends them.
async fn dropped_producer_sends_nothing_to_a_broker_that_resumes(cluster: &Cluster) {
    cluster.run("create kept 2");
    cluster.run("create taken 1");
    let config = producer_config(cluster.address());
    let messages = [message("kept", "tea"), message("taken", "tea")];

    // The producer has no usable connection to the frozen broker, so the first message stays in the library.
    cluster.run("signal 2 STOP");
    let producer = Producer::new(config.clone());
    let progress = Acknowledgments::default();
    tokio::select! {
        result = producer.send_tracked(&messages, progress.clone()) => panic!("{result:?}"),
        _ = testkit::until("the other broker acknowledges", || progress.indexes() == [1]) => {}
    }

    drop(producer);
    cluster.run("signal 2 CONT");

    Producer::new(config).send(&messages[..1]).await.unwrap();
    assert_eq!([cluster.run("count kept"), cluster.run("count taken")], ["1", "1"]);
}

async fn killed_broker_is_replaced_by_a_replica(cluster: &Cluster) {
    cluster.run("create replicated 3:1");
    cluster.run("create unreplicated 3");
    cluster.run("produce replicated 0 3 10");
    let replicated = TestConsumer::start(consumer_config(cluster.address(), "replicated"));
    let unreplicated = TestConsumer::start(consumer_config(cluster.address(), "unreplicated"));
    replicated.until_received(3).await;
    unreplicated.until_consuming(1).await;

    cluster.run("signal 3 KILL");
    unreplicated.until_health("failed to fetch 1 of 1 partitions").await;

    Producer::new(producer_config(cluster.address())).send(&[message("replicated", "tea")]).await.unwrap();
    replicated.until_received(4).await;
    replicated.until_consuming(1).await;
    assert_eq!(BTreeSet::from_iter(replicated.offsets(0)), BTreeSet::from_iter(0..4));

    tokio::join!(replicated.stop(), unreplicated.stop());
}
