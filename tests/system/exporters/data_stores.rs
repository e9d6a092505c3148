//! Kafka, OpenSearch and MongoDB.

use harness::exporters::{TestEnv, assert_equal, scrape};
use harness::{TIMEOUT, free_port, get, install_tool, send, wait_until};
use serde_json::json;

const JAVA: &str = "java -Xmx400m -XX:+UseSerialGC -XX:TieredStopAtLevel=1";

#[tokio::test]
async fn kafka_metrics_match_reference() {
    let (mut env, port, controller, kafka) =
        (TestEnv::new(), free_port(), free_port(), install_tool("kafka").await);
    let settings = format!(
        "process.roles=broker,controller node.id=1 controller.quorum.voters=1@127.0.0.1:{controller} \
         listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller} \
         controller.listener.names=CONTROLLER log.dirs=topics log.cleaner.enable=false \
         offsets.topic.replication.factor=1 offsets.topic.num.partitions=1 group.initial.rebalance.delay.ms=0"
    );
    let file = env.write("kafka.properties", &settings.replace(' ', "\n"));
    let java = format!("{JAVA} -cp {kafka}:{kafka}/jars/*");
    let format = format!("{java} kafka.tools.StorageTool format -t c2hvcC1vZi10ZWEtMDAwMQ -c {file}");
    let formatted = env.external_command(&format).output().await.unwrap();
    assert!(formatted.status.success(), "{formatted:?}");
    env.start("server", env.external_command(&format!("{java} kafka.Kafka {file}")));
    env.start("client", env.external_command(&format!("{java} Orders 127.0.0.1:{port}")));
    let config = format!("prometheus.exporter.kafka \"a\" {{ kafka_uris = [\"127.0.0.1:{port}\"] }}");
    env.start_collector(&config, None).await;
    let our_url = env.exporter_url("kafka.a");
    wait_until("the client has populated the topics", 3 * TIMEOUT, async || {
        env.process("client").log_tail().contains("filled")
    })
    .await;
    let flags =
        format!("--web.listen-address=127.0.0.1:PORT --kafka.server=127.0.0.1:{port} --kafka.version=2.0.0");
    let reference_url = env.start_installed_reference("kafka_exporter", &flags, &[]).await;
    assert_equal(&reference_url, &our_url, 50, &[]).await;
    // Once partitions have grown, each exporter estimates consumer group lag with its own clock.
    env.write("more", "");
    wait_until("the client has sent more", TIMEOUT, async || {
        env.process("client").log_tail().contains("grown")
    })
    .await;
    assert_equal(&reference_url, &our_url, 55, &["lag_millis{"]).await;
    let lag_series = async |page| {
        scrape(page).await.into_keys().filter(|name| name.contains("lag_millis{")).collect::<Vec<_>>()
    };
    assert_eq!(lag_series(&reference_url).await, lag_series(&our_url).await);
}

#[tokio::test]
async fn elasticsearch_metrics_match_reference() {
    let (mut env, port, search) = (TestEnv::new(), free_port(), install_tool("opensearch").await);
    env.write("config/log4j2.properties", "");
    let server = format!(
        "{JAVA} -cp {search}:{search}/jars/* Search path.home=. path.repo=copies network.host=127.0.0.1 \
         http.port={port} transport.port={} discovery.type=single-node http.type=netty4 transport.type=netty4 \
         cluster.routing.allocation.disk.threshold_enabled=false",
        free_port()
    );
    let url = format!("http://127.0.0.1:{port}");
    let health_url = format!("{url}/_cluster/health?wait_for_status=green");
    env.start("server", env.external_command(&server))
        .wait_until_ready(&health_url, 3 * TIMEOUT)
        .await
        .unwrap();
    for (path, body) in [
        ("orders", json!({ "settings": { "number_of_shards": 2 }, "aliases": { "current": {} } })),
        ("orders/_doc/1?refresh", json!({ "what": "tea", "cups": 2 })),
        ("orders/_doc/2?refresh", json!({ "what": "coffee" })),
        ("old", json!({ "settings": { "blocks.read_only_allow_delete": true, "number_of_replicas": 0 } })),
        ("_index_template/logs", json!({ "index_patterns": ["logs"], "data_stream": {} })),
        ("logs/_create/1?refresh", json!({ "@timestamp": "2026-01-02T03:04:05Z" })),
        ("_snapshot/copies", json!({ "type": "fs", "settings": { "location": "first" } })),
        ("_snapshot/copies/monday?wait_for_completion=true", json!({ "indices": "orders" })),
        ("_cluster/settings", json!({ "persistent": { "cluster.routing.allocation.enable": "primaries" } })),
    ] {
        send("PUT", &format!("{url}/{path}"), &[("content-type", "application/json")], body).await;
    }
    get(&format!("{url}/orders/_search?q=tea")).await;
    let all = "all indices indices_settings cluster_settings shards snapshots data_stream slm";
    let block = |label: &str, extra: String| {
        format!(
            "prometheus.exporter.elasticsearch {label:?} {{\naddress = {url:?}\ntimeout = \"30s\"\n{extra}}}\n"
        )
    };
    let extra = all.split(' ').map(|name| format!("{name} = true\n")).collect();
    env.start_collector(&(block("usual", String::new()) + &block("all", extra)), None).await;
    let extra: String = all.split(' ').map(|name| format!(" --es.{name}")).collect();
    // Alloy omits the first three, and the last depends on each exporter's clock.
    let excluded =
        ["elasticsearch_scrape_", "elasticsearch_version", "node_shards_", "last_retrieval_success_ts{"];
    for (label, extra, min_count) in [("usual", "", 200), ("all", &extra, 500)] {
        let reference_url = env
            .start_reference("elasticsearch", &format!("--es.uri={url} --es.timeout=30s{extra}"), None)
            .await;
        assert_equal(
            &reference_url,
            &env.exporter_url(&format!("elasticsearch.{label}")),
            min_count,
            &excluded,
        )
        .await;
    }
    env.assert_tracks_server_state("server", "elasticsearch.usual", "elasticsearch_cluster_health_up{}")
        .await;
}

/// Initialises a replica set with test data on the server in the first argument.
const MONGODB_SEED_SCRIPT: &str = r#"
import pymongo, sys, time
server = pymongo.MongoClient(sys.argv[1], directConnection=True, serverSelectionTimeoutMS=60000)
server.admin.command("replSetInitiate", {"_id": "tea", "members": [{"_id": 0, "host": sys.argv[1]}]})
while not server.is_primary or not server.admin.command("hello")["isWritablePrimary"]:
    time.sleep(0.1)
server.shop.orders.insert_many([{"what": "tea", "cups": cups} for cups in range(5)])
server.shop.orders.create_index([("cups", -1)])
list(server.shop.orders.find({"cups": 2}))
server.admin.command("createUser", "watcher", pwd="sesame", roles=["clusterMonitor", "readAnyDatabase", {"role": "read", "db": "local"}])
"#;

#[tokio::test]
async fn mongodb_metrics_match_reference() {
    let (mut env, port, mongod) = (TestEnv::new(), free_port(), install_tool("mongod").await);
    let server = format!(
        "{mongod}/bin/mongod --dbpath . --bind_ip 127.0.0.1 --port {port} --nounixsocket --replSet tea"
    );
    env.start("server", env.external_command(&server));
    let mut seed_command = env.external_command(&format!("{mongod}/python/bin/python -c"));
    let seed_output =
        seed_command.args([MONGODB_SEED_SCRIPT, &format!("127.0.0.1:{port}")]).output().await.unwrap();
    assert!(seed_output.status.success(), "{}", String::from_utf8_lossy(&seed_output.stderr));
    let uri = format!("mongodb://watcher:sesame@127.0.0.1:{port}/");
    let config =
        format!("prometheus.exporter.mongodb \"a\" {{\nmongodb_uri = {uri:?}\ndiscovering_mode = true\n}}");
    env.start_collector(&config, None).await;
    let flags = format!(
        "--web.listen-address=127.0.0.1:PORT --mongodb.uri={uri} --collect-all --compatible-mode --discovering-mode \
         --collector.profile-time-ts=0"
    );
    let reference_url = env.start_installed_reference("mongodb_exporter", &flags, &[]).await;
    // Percona backup metrics are not compared.
    assert_equal(
        &reference_url,
        &env.exporter_url("mongodb.a"),
        3000,
        &["collector_scrape_time_ms{", "mongodb_pbm_"],
    )
    .await;
    env.process("server").stop(TIMEOUT).await.unwrap();
    assert_eq!(scrape(&env.exporter_url("mongodb.a")).await["mongodb_up{}"], 0.0);
}
