//! Tests with the responses of a small cluster.

use component::exporter::text;
use serde_json::json;

use super::*;

fn page(write_metrics: WriteFn, response: &Value) -> String {
    let mut out = Families::default();
    write_metrics(response, "demo", &mut out);
    text(&out.0)
}

#[test]
fn node_roles_become_labels() {
    let node = json!({
        "name": "n1", "host": "h", "roles": ["data", "ingest"], "http": {"current_open": 1},
        "os": {"cpu": {"percent": 7}},
        "jvm": {"gc": {"collectors": {"young": {"collection_count": 3, "collection_time_in_millis": 1500}}}},
        "fs": {"data": [{"path": "/d", "mount": "/ (x)", "available_in_bytes": 9}]},
    });
    let page = page(metrics::nodes, &json!({"cluster_name": "demo", "nodes": {"id": node}}));
    let labels = "cluster=\"demo\",host=\"h\",name=\"n1\",es_master_node=\"false\",es_data_node=\"true\",es_ingest_node=\"true\",es_client_node=\"true\"";
    for line in [
        format!("elasticsearch_os_cpu_percent{{{labels}}} 7"),
        format!("elasticsearch_jvm_gc_collection_seconds_sum{{{labels},gc=\"young\"}} 1.5"),
        format!("elasticsearch_filesystem_data_available_bytes{{{labels},mount=\"/ (x)\",path=\"/d\"}} 9"),
        "elasticsearch_nodes_roles{cluster=\"demo\",host=\"h\",name=\"n1\",role=\"data\"} 1".to_owned(),
    ] {
        assert!(page.lines().any(|actual| actual == line), "{line}\n{page}");
    }
}

#[test]
fn cluster_settings_follow_precedence() {
    let settings = json!({
        "transient": {"cluster.routing.allocation.enable": "none"},
        "persistent": {"cluster": {"routing": {"allocation": {"enable": "primaries"}}}},
        "defaults": {"cluster": {"max_shards_per_node": "1000"}},
    });
    let page = page(metrics::cluster_settings, &settings);
    assert!(
        page.contains("shard_allocation_enabled 3\n") && page.contains("max_shards_per_node 1000\n"),
        "{page}"
    );
}
