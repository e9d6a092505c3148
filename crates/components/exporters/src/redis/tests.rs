//! Tests that need no server.

use super::*;

#[test]
fn all_address_formats_are_parsed() {
    let address = |text| Address::parse(text).unwrap();
    assert_eq!(address("localhost:6380").endpoint, Endpoint::Tcp("localhost".to_owned(), 6380));
    assert_eq!(address("redis-host").endpoint, Endpoint::Tcp("redis-host".to_owned(), 6379));
    assert_eq!(address("[::1]:6379").endpoint, Endpoint::Tcp("::1".to_owned(), 6379));
    let full = address("rediss://me:p%40ss@h/3");
    assert_eq!((full.is_tls, &*full.user, &*full.password, &*full.database), (true, "me", "p@ss", "3"));
    assert_eq!(address("redis://secret@h").password, "secret");
    assert_eq!(address("unix:///run/redis.sock").endpoint, Endpoint::Unix("/run/redis.sock".into()));
    assert!(Address::parse("http://h").is_err() && Address::parse("redis://h/a").is_err());
}

#[test]
fn keys_are_parsed_with_their_database() {
    let keys = keys::parse(&["db3=a%2Cb, c".to_owned(), String::new()]).unwrap();
    assert_eq!(
        format!("{keys:?}"),
        "[Key { database: \"3\", name: \"a,b\" }, Key { database: \"0\", name: \"c\" }]"
    );
    assert!(keys::parse(&["dbx=a".to_owned()]).is_err() && keys::parse(&["a=b=c".to_owned()]).is_err());
}

#[test]
fn info_output_is_converted_to_metrics() {
    let info = "# Server\r\nredis_version:7.0.15\r\nuptime_in_seconds:10\r\n\r\n# Replication\r\nrole:slave\r\n\
        master_host:m\r\nmaster_port:1\r\nmaster_link_status:up\r\nslave0:ip=a,port=2,state=online,offset=5,lag=0\r\n\
        # Stats\r\nlatest_fork_usec:500000\r\ntotal_commands_processed:7\r\n# Commandstats\r\n\
        cmdstat_config|get:calls=2,usec=50,usec_per_call=25.00,rejected_calls=0,failed_calls=1\r\n\
        # Latencystats\r\nlatency_percentiles_usec_config|get:p50=8.031,p99.9=27.007\r\n\
        # Errorstats\r\nerrorstat_ERR:count=4\r\n# Keyspace\r\ndb0:keys=3,expires=1,avg_ttl=2000\r\n";
    let mut families = Families::default();
    info::write_info(info, false, &mut MetricWriter { families: &mut families, namespace: "redis" });
    let text = component::exporter::text(&families.0);
    for line in [
        "redis_master_link_up{master_host=\"m\",master_port=\"1\"} 1",
        "redis_connected_slave_offset_bytes{slave_ip=\"a\",slave_port=\"2\",slave_state=\"online\"} 5",
        "redis_latest_fork_seconds 0.5",
        "redis_commands_processed_total 7",
        "redis_commands_failed_calls_total{cmd=\"config|get\"} 1",
        "redis_latency_percentiles_usec{cmd=\"config|get\",quantile=\"99.9\"} 27.007",
        "redis_latency_percentiles_usec_count{cmd=\"config|get\"} 2",
        "redis_errors_total{err=\"ERR\"} 4",
        "redis_db_avg_ttl_seconds{db=\"db0\"} 2",
        "redis_slave_info{master_host=\"m\",master_port=\"1\",read_only=\"\"} 1",
    ] {
        assert!(text.lines().any(|actual| actual == line), "{line} is not in\n{text}");
    }
}

#[test]
fn cluster_fields_in_both_replies_are_written_once() {
    let info_text = "# Cluster\r\ncluster_enabled:1\r\ncluster_size:3\r\n";
    let mut families = Families::default();
    let mut writer = MetricWriter { families: &mut families, namespace: "redis" };
    info::write_cluster_info("cluster_state:ok\r\ncluster_size:3\r\n", info_text, &mut writer);
    info::write_info(info_text, false, &mut writer);
    let text = component::exporter::text(&families.0);
    for line in ["redis_cluster_size 3", "redis_cluster_state 1"] {
        assert_eq!(text.lines().filter(|actual| *actual == line).count(), 1, "{text}");
    }
}
