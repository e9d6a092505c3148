//! Converts API responses to metrics.

use std::time::UNIX_EPOCH;

use component::exporter::{CowStr, Families, Kind};
use serde_json::Value;

use super::columns::{Column, INDICES, LABELED_NODE_COLUMNS, NODES};

type Labels<'a> = Vec<(&'static str, &'a str)>;

/// Returns the number at a dotted path. A missing field is 0, as in the reference exporter.
fn number(value: &Value, path: &str) -> f64 {
    match path.split('.').fold(value, |value, name| &value[name]) {
        Value::Bool(flag_value) => f64::from(u8::from(*flag_value)),
        entry => entry.as_f64().unwrap_or_default(),
    }
}

fn text<'a>(value: &'a Value, name: &str) -> &'a str {
    value[name].as_str().unwrap_or_default()
}

/// Writes one metric per column. Milliseconds are converted to seconds.
fn write_columns(prefix: &str, columns: &[Column], value: &Value, labels: &Labels<'_>, out: &mut Families) {
    for (name, kind, path) in columns {
        let divisor = if path.ends_with("_in_millis") { 1000.0 } else { 1.0 };
        add(format!("elasticsearch_{prefix}{name}"), *kind, path, labels, number(value, path) / divisor, out);
    }
}

/// Adds a sample. The help text names the response field, which the Elasticsearch manual documents.
fn add(name: impl Into<CowStr>, kind: Kind, path: &str, labels: &Labels<'_>, value: f64, out: &mut Families) {
    out.get_or_create(name, format!("Value of {path} in the API response."), kind).add(labels, value);
}

pub fn info(info: Option<&Value>, url: &str, out: &mut Families) {
    let labels = vec![("url", url)];
    let up = f64::from(u8::from(info.is_some()));
    out.gauge("elasticsearch_clusterinfo_up", "Whether the cluster information was retrieved.")
        .add(&labels, up);
    let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() as f64;
    let Some(info) = info else {
        out.gauge(
            "elasticsearch_clusterinfo_last_retrieval_failure_ts",
            "Unix time of the last failed retrieval.",
        )
        .add(&labels, now);
        return;
    };
    out.gauge(
        "elasticsearch_clusterinfo_last_retrieval_success_ts",
        "Unix time of the last successful retrieval.",
    )
    .add(&labels, now);
    let version = &info["version"];
    let labels = [
        ("cluster", text(info, "cluster_name")),
        ("cluster_uuid", text(info, "cluster_uuid")),
        ("build_date", text(version, "build_date")),
        ("build_hash", text(version, "build_hash")),
        ("version", text(version, "number")),
        ("lucene_version", text(version, "lucene_version")),
    ];
    // The reference exporter never sets this gauge, so it is 0.
    out.gauge(
        "elasticsearch_clusterinfo_version_info",
        "Version information as labels. The value is always 0.",
    )
    .add(&labels, 0.0);
}

pub fn health(health: &Value, _: &str, out: &mut Families) {
    const NAMES: [&str; 11] = [
        "active_primary_shards",
        "active_shards",
        "delayed_unassigned_shards",
        "initializing_shards",
        "number_of_data_nodes",
        "number_of_in_flight_fetch",
        "number_of_nodes",
        "number_of_pending_tasks",
        "relocating_shards",
        "task_max_waiting_in_queue_millis",
        "unassigned_shards",
    ];
    let labels = vec![("cluster", text(health, "cluster_name"))];
    for name in NAMES {
        let metric_name = format!("elasticsearch_cluster_health_{name}");
        add(metric_name, Kind::Gauge, name, &labels, number(health, name), out);
    }
    for color in ["green", "yellow", "red"] {
        let labels = [&*labels, &[("color", color)]].concat();
        let flag_value = f64::from(u8::from(text(health, "status") == color));
        add("elasticsearch_cluster_health_status", Kind::Gauge, "status", &labels, flag_value, out);
    }
}

/// Returns a node's roles: master, data, ingest, and client, which means that it serves HTTP.
fn roles(node: &Value) -> [(&'static str, bool); 4] {
    let has_role = |role: &str| match (node["roles"].as_array(), node["attributes"].as_object()) {
        (Some(roles), _) if !roles.is_empty() => roles.iter().any(|candidate| candidate == role),
        (_, Some(attributes)) => attributes.get(role).is_some_and(|value| value != "false"),
        _ => false,
    };
    let is_client = node["http"].as_object().is_some_and(|http| !http.is_empty());
    [
        ("master", has_role("master")),
        ("data", has_role("data")),
        ("ingest", has_role("ingest")),
        ("client", is_client),
    ]
}

pub fn nodes(stats: &Value, _: &str, out: &mut Families) {
    let flag = |flag_value| if flag_value { "true" } else { "false" };
    for node in stats["nodes"].as_object().into_iter().flat_map(|nodes| nodes.values()) {
        let node_labels = vec![
            ("cluster", text(stats, "cluster_name")),
            ("host", text(node, "host")),
            ("name", text(node, "name")),
        ];
        let roles = roles(node);
        for (role, _) in roles.iter().filter(|(_, has_role)| *has_role) {
            add(
                "elasticsearch_nodes_roles",
                Kind::Gauge,
                "roles",
                &[&*node_labels, &[("role", role)]].concat(),
                1.0,
                out,
            );
        }
        let names = ["es_master_node", "es_data_node", "es_ingest_node", "es_client_node"];
        let labels = names.into_iter().zip(roles.map(|(_, has_role)| flag(has_role)));
        let labels: Labels<'_> = node_labels.into_iter().chain(labels).collect();
        write_columns("", NODES, node, &labels, out);
        for (column, label, value) in LABELED_NODE_COLUMNS {
            write_columns("", &[*column], node, &[&*labels, &[(label, value)]].concat(), out);
        }
        write_node_groups(node, &labels, out);
    }
}

/// Writes the metrics of a node's garbage collectors, circuit breakers, thread pools and disks.
fn write_node_groups(node: &Value, labels: &Labels<'_>, out: &mut Families) {
    use Kind::{Counter, Gauge};
    const GROUPS: [(&str, &str, &str, &[Column]); 3] = [
        (
            "jvm.gc.collectors",
            "gc",
            "jvm_gc_collection_seconds_",
            &[("count", Counter, "collection_count"), ("sum", Counter, "collection_time_in_millis")],
        ),
        (
            "breakers",
            "breaker",
            "breakers_",
            &[
                ("estimated_size_bytes", Gauge, "estimated_size_in_bytes"),
                ("limit_size_bytes", Gauge, "limit_size_in_bytes"),
                ("tripped", Counter, "tripped"),
                ("overhead", Counter, "overhead"),
            ],
        ),
        (
            "thread_pool",
            "type",
            "thread_pool_",
            &[
                ("completed_count", Counter, "completed"),
                ("rejected_count", Counter, "rejected"),
                ("active_count", Gauge, "active"),
                ("largest_count", Gauge, "largest"),
                ("queue_count", Gauge, "queue"),
                ("threads_count", Gauge, "threads"),
            ],
        ),
    ];
    const DATA_PATH_COLUMNS: &[Column] = &[
        ("available_bytes", Gauge, "available_in_bytes"),
        ("free_bytes", Gauge, "free_in_bytes"),
        ("size_bytes", Gauge, "total_in_bytes"),
    ];
    const DEVICE_COLUMNS: &[Column] = &[
        ("operations_count", Counter, "operations"),
        ("read_operations_count", Counter, "read_operations"),
        ("write_operations_count", Counter, "write_operations"),
        ("read_size_kilobytes_sum", Counter, "read_kilobytes"),
        ("write_size_kilobytes_sum", Counter, "write_kilobytes"),
    ];
    for (path, label, prefix, group_columns) in GROUPS {
        let group = path.split('.').fold(node, |value, name| &value[name]);
        for (name, value) in group.as_object().into_iter().flatten() {
            write_columns(prefix, group_columns, value, &[&**labels, &[(label, name)]].concat(), out);
        }
    }
    for data in node["fs"]["data"].as_array().into_iter().flatten() {
        let extra_labels = [("mount", text(data, "mount")), ("path", text(data, "path"))];
        write_columns("filesystem_data_", DATA_PATH_COLUMNS, data, &[&**labels, &extra_labels].concat(), out);
    }
    for device in node["fs"]["io_stats"]["devices"].as_array().into_iter().flatten() {
        let extra_labels = [("device", text(device, "device_name"))];
        write_columns(
            "filesystem_io_stats_device_",
            DEVICE_COLUMNS,
            device,
            &[&**labels, &extra_labels].concat(),
            out,
        );
    }
}

pub fn indices(stats: &Value, cluster: &str, out: &mut Families) {
    const SHARD_COLUMNS: &[Column] = &[
        ("docs", Kind::Gauge, "docs.count"),
        ("docs_deleted", Kind::Gauge, "docs.deleted"),
        ("store_size_in_bytes", Kind::Gauge, "store.size_in_bytes"),
    ];
    for (index, aliases) in stats["aliases"].as_object().into_iter().flatten() {
        for alias in aliases["aliases"].as_object().into_iter().flat_map(|aliases| aliases.keys()) {
            let labels = vec![("index", &**index), ("alias", alias), ("cluster", cluster)];
            add("elasticsearch_indices_aliases", Kind::Gauge, "aliases", &labels, 1.0, out);
        }
    }
    for (index, stats) in stats["indices"].as_object().into_iter().flatten() {
        let labels = vec![("index", &**index), ("cluster", cluster)];
        write_columns("", INDICES, stats, &labels, out);
        for (number, copies) in stats["shards"].as_object().into_iter().flatten() {
            for shard in copies.as_array().into_iter().flatten() {
                let routing = &shard["routing"];
                let primary = if routing["primary"] == true { "true" } else { "false" };
                let extra_labels =
                    [("shard", &**number), ("node", text(routing, "node")), ("primary", primary)];
                write_columns(
                    "indices_shards_",
                    SHARD_COLUMNS,
                    shard,
                    &[&*labels, &extra_labels].concat(),
                    out,
                );
            }
        }
    }
}

pub fn snapshots(repositories: &Value, _: &str, out: &mut Families) {
    let seconds = |snapshot: &Value, name| (number(snapshot, name) / 1000.0).trunc();
    for (repository, entry) in repositories.as_object().into_iter().flatten() {
        let snapshots: &[Value] = entry["snapshots"].as_array().map_or(&[], |items| items);
        let labels = vec![("repository", &**repository)];
        let mut add = |name: &str, labels: &Labels<'_>, value: f64| {
            add(format!("elasticsearch_snapshot_stats_{name}"), Kind::Gauge, "snapshots", labels, value, out);
        };
        let start = |snapshot: &Value| seconds(snapshot, "start_time_in_millis");
        let is_done = |snapshot: &&Value| ["SUCCESS", "PARTIAL"].contains(&text(snapshot, "state"));
        add("number_of_snapshots", &labels, snapshots.len() as f64);
        add("oldest_snapshot_timestamp", &labels, snapshots.first().map_or(0.0, start));
        let latest = snapshots.iter().rev().find(is_done).map_or(0.0, start);
        add("latest_snapshot_timestamp_seconds", &labels, latest);
        let Some(last) = snapshots.last() else { continue };
        let labels =
            [&*labels, &[("state", text(last, "state")), ("version", text(last, "version"))]].concat();
        let count = |name| last[name].as_array().map_or(0.0, |items| items.len() as f64);
        let last_snapshot_metrics = [
            ("snapshot_number_of_indices", count("indices")),
            ("snapshot_start_time_timestamp", start(last)),
            ("snapshot_end_time_timestamp", seconds(last, "end_time_in_millis")),
            ("snapshot_number_of_failures", count("failures")),
            ("snapshot_total_shards", number(last, "shards.total")),
            ("snapshot_failed_shards", number(last, "shards.failed")),
            ("snapshot_successful_shards", number(last, "shards.successful")),
        ];
        last_snapshot_metrics.into_iter().for_each(|(name, value)| add(name, &labels, value));
    }
}

pub fn cluster_settings(settings: &Value, _: &str, out: &mut Families) {
    // The levels are in order of precedence. A setting is either a dotted key or nested objects.
    let setting = |path: &str| {
        ["transient", "persistent", "defaults"].into_iter().find_map(|level| {
            let nested = path.split('.').fold(&settings[level], |value, name| &value[name]);
            nested.as_str().or_else(|| settings[level][path].as_str())
        })
    };
    let modes = ["all", "primaries", "new_primaries", "none"];
    let mode = setting("cluster.routing.allocation.enable");
    let mode = modes.iter().position(|candidate| Some(*candidate) == mode).unwrap_or_default();
    let max_shards = setting("cluster.max_shards_per_node").and_then(|max_shards| max_shards.parse().ok());
    let prefix = "elasticsearch_clustersettings_stats";
    let help = "Which shards may be allocated: 0 for all, 1 for primaries, 2 for new primaries, 3 for none.";
    out.gauge(format!("{prefix}_shard_allocation_enabled"), help).add_unlabeled(mode as f64);
    out.gauge(format!("{prefix}_max_shards_per_node"), "Maximum number of shards per node.")
        .add_unlabeled(max_shards.unwrap_or_default());
}

pub fn data_streams(stats: &Value, _: &str, out: &mut Families) {
    const COLUMNS: &[Column] = &[
        ("backing_indices_total", Kind::Counter, "backing_indices"),
        ("store_size_bytes", Kind::Counter, "store_size_bytes"),
    ];
    for stream in stats["data_streams"].as_array().into_iter().flatten() {
        write_columns(
            "data_stream_",
            COLUMNS,
            stream,
            &vec![("data_stream", text(stream, "data_stream"))],
            out,
        );
    }
}

pub fn indices_settings(indices: &Value, _: &str, out: &mut Families) {
    /// Elasticsearch's default field limit.
    const DEFAULT_FIELD_LIMIT: f64 = 1000.0;
    let mut read_only = 0.0;
    for (index, entry) in indices.as_object().into_iter().flatten() {
        let settings = &entry["settings"]["index"];
        read_only += f64::from(u8::from(settings["blocks"]["read_only_allow_delete"] == "true"));
        let limit =
            settings["mapping"]["total_fields"]["limit"].as_str().and_then(|limit| limit.parse().ok());
        let labels = vec![("index", &**index)];
        let name = "elasticsearch_indices_settings_total_fields";
        add(
            name,
            Kind::Gauge,
            "mapping.total_fields.limit",
            &labels,
            limit.unwrap_or(DEFAULT_FIELD_LIMIT),
            out,
        );
    }
    let help = "Number of indices that are read-only because a disk is full.";
    out.gauge("elasticsearch_indices_settings_stats_read_only_indices", help).add_unlabeled(read_only);
}

pub fn snapshot_lifecycle(entry: &Value, _: &str, out: &mut Families) {
    use Kind::{Counter, Gauge};
    const GLOBAL_COLUMNS: &[Column] = &[
        ("retention_runs_total", Counter, "retention_runs"),
        ("retention_failed_total", Counter, "retention_failed"),
        ("retention_timed_out_total", Counter, "retention_timed_out"),
        ("total_snapshots_taken_total", Counter, "total_snapshots_taken"),
        ("total_snapshots_failed_total", Counter, "total_snapshots_failed"),
        ("total_snapshots_deleted_total", Counter, "total_snapshots_deleted"),
        ("total_snapshot_deletion_failures_total", Counter, "total_snapshot_deletion_failures"),
    ];
    const POLICY_COLUMNS: &[Column] = &[
        ("snapshots_taken_total", Counter, "snapshots_taken"),
        ("snapshots_failed_total", Counter, "snapshots_failed"),
        ("snapshots_deleted_total", Counter, "snapshots_deleted"),
        ("snapshot_deletion_failures_total", Counter, "snapshot_deletion_failures"),
    ];
    let stats = &entry["stats"];
    write_columns("slm_stats_", GLOBAL_COLUMNS, stats, &Vec::new(), out);
    let time = number(stats, "retention_deletion_time_millis") / 1000.0;
    out.gauge(
        "elasticsearch_slm_stats_retention_deletion_time_seconds",
        "Time spent on retention deletions, in seconds.",
    )
    .add_unlabeled(time);
    for policy in stats["policy_stats"].as_array().into_iter().flatten() {
        write_columns("slm_stats_", POLICY_COLUMNS, policy, &vec![("policy", text(policy, "policy"))], out);
    }
    for mode in ["RUNNING", "STOPPING", "STOPPED"] {
        let flag_value = f64::from(u8::from(text(&entry["status"], "operation_mode") == mode));
        let name = "elasticsearch_slm_stats_operation_mode";
        add(name, Gauge, "operation_mode", &vec![("operation_mode", mode)], flag_value, out);
    }
}
