//! Converts command responses to metrics.
//!
//! Each number becomes a metric named after its path. In compatible mode, some also get the legacy name that
//! older dashboards use.

use std::collections::{BTreeMap, HashMap, HashSet};

use component::ClassifiedError;
use component::exporter::{Families, Kind, Metric, Points};

use super::bson::{Bson, Document};

/// Labels of a metric.
pub type Labels = BTreeMap<&'static str, String>;

/// Path prefixes and their abbreviations. The first match applies.
const ABBREVIATIONS: &[(&str, &str)] = &[
    ("serverStatus.wiredTiger.transaction", "ss_wt_txn"),
    ("serverStatus.wiredTiger", "ss_wt"),
    ("serverStatus.queues.execution", "ss_wt_concurrentTransactions"),
    ("serverStatus", "ss"),
    ("replSetGetStatus", "rs"),
    ("systemMetrics", "sys"),
    ("local.oplog.rs.stats.wiredTiger", "oplog_stats_wt"),
    ("local.oplog.rs.stats.storageStats.wiredTiger", "oplog_stats_wt"),
    ("local.oplog.rs.stats", "oplog_stats"),
];

/// Documents whose field names become label values instead of parts of the metric name.
const FIELD_NAME_LABELS: &[(&str, &str)] = &[
    ("collStats.storageStats.indexDetails.", "index_name"),
    ("globalLock.activeQueue.", "count_type"),
    ("globalLock.locks.", "lock_type"),
    ("serverStatus.asserts.", "assert_type"),
    ("serverStatus.connections.", "conn_type"),
    ("serverStatus.globalLock.currentQueue.", "count_type"),
    ("serverStatus.metrics.commands.", "cmd_name"),
    ("serverStatus.metrics.cursor.open.", "csr_type"),
    ("serverStatus.metrics.document.", "doc_op_type"),
    ("serverStatus.opLatencies.", "op_type"),
    ("serverStatus.opReadConcernCounters.", "concern_type"),
    ("serverStatus.opcounters.", "legacy_op_type"),
    ("serverStatus.opcountersRepl.", "legacy_op_type"),
    ("serverStatus.transactions.commitTypes.", "commit_type"),
    ("serverStatus.wiredTiger.concurrentTransactions.", "txn_rw_type"),
    ("serverStatus.queues.execution.", "txn_rw_type"),
    ("serverStatus.wiredTiger.perf.", "perf_bucket"),
    ("systemMetrics.disks.", "device_name"),
    ("collstats.storageStats.indexSizes.", "index_name"),
    ("config.transactions.stats.storageStats.indexSizes.", "index_name"),
    ("config.image_collection.stats.storageStats.indexSizes.", "index_name"),
];

/// Documents whose subdocument names become values of the `index_name` label.
const INDEX_NAME_PREFIXES: &[&str] = &[
    "storageStats.indexDetails.",
    "config.image_collection.stats.storageStats.indexDetails.",
    "config.transactions.stats.storageStats.indexDetails.",
    "collstats.storageStats.indexDetails.",
];

/// A rule that merges several metrics into one: the resulting name, the common prefix, the label, and pairs
/// of suffix and label value.
type MergeRule = (&'static str, &'static str, &'static str, &'static [(&'static str, &'static str)]);

/// Rules whose result replaces the original metric.
const MERGE_RULES: &[MergeRule] = &[
    (
        "mongodb_ss_opLatencies_ops",
        "mongodb_ss_opLatencies",
        "op_type",
        &[
            ("commands_ops", "commands"),
            ("reads_ops", "reads"),
            ("transactions_ops", "transactions"),
            ("writes_ops", "writes"),
        ],
    ),
    (
        "mongodb_ss_opLatencies_latency",
        "mongodb_ss_opLatencies",
        "op_type",
        &[
            ("commands_latency", "commands"),
            ("reads_latency", "reads"),
            ("transactions_latency", "transactions"),
            ("writes_latency", "writes"),
        ],
    ),
    (
        "mongodb_ss_wt_concurrentTransactions_out",
        "mongodb_ss_wt_concurrentTransactions",
        "txn_rw",
        &[("read_out", "read"), ("write_out", "write")],
    ),
    (
        "mongodb_ss_wt_concurrentTransactions_available",
        "mongodb_ss_wt_concurrentTransactions",
        "txn_rw",
        &[("read_available", "read"), ("write_available", "write")],
    ),
    (
        "mongodb_ss_wt_concurrentTransactions_totalTickets",
        "mongodb_ss_wt_concurrentTransactions",
        "txn_rw",
        &[("read_totalTickets", "read"), ("write_totalTickets", "write")],
    ),
];

/// Rules whose result is a legacy metric in addition to the original.
const LEGACY_MERGE_RULES: &[MergeRule] = &[
    (
        "mongodb_mongod_global_lock_client",
        "mongodb_ss_globalLock_activeClients",
        "type",
        &[("readers", "reader"), ("writers", "writer"), ("total", "total")],
    ),
    (
        "mongodb_memory",
        "mongodb_ss_mem",
        "type",
        &[
            ("mapped", "mapped"),
            ("mappedWithJournal", "mapped_with_journal"),
            ("resident", "resident"),
            ("virtual", "virtual"),
        ],
    ),
    (
        "mongodb_mongod_metrics_operation_total",
        "mongodb_ss_metrics_operation",
        "state",
        &[("scanAndOrder", "scanAndOrder"), ("writeConflicts", "writeConflicts")],
    ),
    (
        "mongodb_mongod_metrics_query_executor_total",
        "mongodb_ss_metrics_queryExecutor",
        "state",
        &[("scanned", "scanned"), ("scannedObjects", "scanned_objects")],
    ),
    (
        "mongodb_mongod_wiredtiger_transactions_total",
        "mongodb_ss_wt_txn_transactions",
        "type",
        &[
            ("begins", "begins"),
            ("checkpoints", "checkpoints"),
            ("committed", "committed"),
            ("rolled_back", "rolled_back"),
        ],
    ),
    (
        "mongodb_mongod_wiredtiger_blockmanager_bytes_total",
        "mongodb_ss_wt_block_manager",
        "type",
        &[("bytes_read", "read"), ("mapped_bytes_read", "read_mapped"), ("bytes_written", "written")],
    ),
    (
        "mongodb_mongod_wiredtiger_cache_bytes",
        "mongodb_ss_wt_cache_bytes",
        "type",
        &[("currently_in_the_cache", "total"), ("tracked_dirty_bytes_in_the_cache", "dirty")],
    ),
    (
        "mongodb_mongod_wiredtiger_cache_bytes_total",
        "mongodb_ss_wt_cache",
        "type",
        &[("bytes_read_into_cache", "read"), ("bytes_written_from_cache", "written")],
    ),
    (
        "mongodb_mongod_wiredtiger_cache_pages",
        "mongodb_ss_wt_cache",
        "type",
        &[("pages_currently_held_in_the_cache", "total"), ("tracked_dirty_pages_in_the_cache", "dirty")],
    ),
    (
        "mongodb_mongod_wiredtiger_cache_pages_total",
        "mongodb_ss_wt_cache",
        "type",
        &[("pages_read_into_cache", "read"), ("pages_written_from_cache", "written")],
    ),
    (
        "mongodb_mongod_wiredtiger_log_records_total",
        "mongodb_ss_wt_log",
        "type",
        &[("log_records_compressed", "compressed"), ("log_records_not_compressed", "uncompressed")],
    ),
    (
        "mongodb_mongod_wiredtiger_log_bytes_total",
        "mongodb_ss_wt_log",
        "type",
        &[("log_bytes_of_payload_data", "payload"), ("log_bytes_written", "unwritten")],
    ),
    (
        "mongodb_mongod_wiredtiger_log_operations_total",
        "mongodb_ss_wt_log",
        "type",
        &[
            ("log_read_operations", "read"),
            ("log_write_operations", "write"),
            ("log_scan_operations", "scan"),
            ("log_scan_records_requiring_two_reads", "scan_double"),
            ("log_sync_operations", "sync"),
            ("log_sync_dir_operations", "sync_dir"),
            ("log_flush_operations", "flush"),
        ],
    ),
    (
        "mongodb_mongod_wiredtiger_transactions_checkpoint_milliseconds",
        "mongodb_ss_wt_txn_transaction_checkpoint",
        "type",
        &[("min_time_msecs", "min"), ("max_time_msecs", "max")],
    ),
    (
        "mongodb_mongod_wiredtiger_transactions_checkpoint_milliseconds",
        "mongodb_ss_wt_checkpoint",
        "type",
        &[("min_time_msecs", "min"), ("max_time_msecs", "max")],
    ),
];

/// Legacy aliases: the metric name, the legacy name, and the legacy name of its label.
const LEGACY_ALIASES: &[(&str, &str, &str)] = &[
    ("mongodb_ss_asserts", "mongodb_asserts_total", "type"),
    ("mongodb_ss_connections", "mongodb_connections", "state"),
    ("mongodb_ss_connections_totalCreated", "mongodb_connections_metrics_created_total", ""),
    ("mongodb_ss_extra_info_page_faults", "mongodb_extra_info_page_faults_total", ""),
    ("mongodb_ss_dur_journaledMB", "mongodb_mongod_durability_journaled_megabytes", ""),
    ("mongodb_ss_dur_commits", "mongodb_mongod_durability_commits", ""),
    (
        "mongodb_ss_backgroundFlushing_average_ms",
        "mongodb_mongod_background_flushing_average_milliseconds",
        "",
    ),
    ("mongodb_ss_globalLock_currentQueue", "mongodb_mongod_global_lock_current_queue", "type"),
    ("mongodb_start", "mongodb_instance_local_time", ""),
    ("mongodb_ss_uptime", "mongodb_mongod_instance_uptime_seconds", ""),
    ("mongodb_ss_uptime", "mongodb_instance_uptime_seconds", ""),
    ("mongodb_ss_metrics_cursor_open", "mongodb_mongod_metrics_cursor_open", "state"),
    ("mongodb_ss_metrics_cursor_timedOut", "mongodb_mongod_metrics_cursor_timed_out_total", ""),
    ("mongodb_ss_metrics_document", "mongodb_mongod_metrics_document_total", "state"),
    (
        "mongodb_ss_metrics_getLastError_wtime_num",
        "mongodb_mongod_metrics_get_last_error_wtime_num_total",
        "",
    ),
    (
        "mongodb_ss_metrics_getLastError_wtimeouts",
        "mongodb_mongod_metrics_get_last_error_wtimeouts_total",
        "",
    ),
    (
        "mongodb_ss_metrics_getLastError_wtime_totalMillis",
        "mongodb_mongod_metrics_get_last_error_wtime_total_milliseconds",
        "",
    ),
    ("mongodb_ss_metrics_record_moves", "mongodb_mongod_metrics_record_moves_total", ""),
    ("mongodb_ss_metrics_repl_apply_batches_num", "mongodb_mongod_metrics_repl_apply_batches_num_total", ""),
    (
        "mongodb_ss_metrics_repl_apply_batches_totalMillis",
        "mongodb_mongod_metrics_repl_apply_batches_total_milliseconds",
        "",
    ),
    ("mongodb_ss_metrics_repl_apply_ops", "mongodb_mongod_metrics_repl_apply_ops_total", ""),
    ("mongodb_ss_metrics_repl_buffer_count", "mongodb_mongod_metrics_repl_buffer_count", ""),
    ("mongodb_ss_metrics_repl_buffer_maxSizeBytes", "mongodb_mongod_metrics_repl_buffer_max_size_bytes", ""),
    ("mongodb_ss_metrics_repl_buffer_sizeBytes", "mongodb_mongod_metrics_repl_buffer_size_bytes", ""),
    (
        "mongodb_ss_metrics_repl_executor_unsignaledEvents",
        "mongodb_mongod_metrics_repl_executor_unsignaled_events",
        "",
    ),
    ("mongodb_ss_metrics_repl_network_bytes", "mongodb_mongod_metrics_repl_network_bytes_total", ""),
    (
        "mongodb_ss_metrics_repl_network_getmores_num",
        "mongodb_mongod_metrics_repl_network_getmores_num_total",
        "",
    ),
    (
        "mongodb_ss_metrics_repl_network_getmores_totalMillis",
        "mongodb_mongod_metrics_repl_network_getmores_total_milliseconds",
        "",
    ),
    ("mongodb_ss_metrics_repl_network_ops", "mongodb_mongod_metrics_repl_network_ops_total", ""),
    (
        "mongodb_ss_metrics_repl_network_readersCreated",
        "mongodb_mongod_metrics_repl_network_readers_created_total",
        "",
    ),
    ("mongodb_ss_metrics_ttl_deletedDocuments", "mongodb_mongod_metrics_ttl_deleted_documents_total", ""),
    ("mongodb_ss_metrics_ttl_passes", "mongodb_mongod_metrics_ttl_passes_total", ""),
    ("mongodb_ss_network_numRequests", "mongodb_network_metrics_num_requests_total", ""),
    ("mongodb_ss_opcountersRepl", "mongodb_mongod_op_counters_repl_total", "type"),
    ("mongodb_ss_opcounters", "mongodb_op_counters_total", "type"),
    ("mongodb_ss_wt_cache_maximum_bytes_configured", "mongodb_mongod_wiredtiger_cache_max_bytes", ""),
    ("mongodb_ss_wt_cache_percentage_overhead", "mongodb_mongod_wiredtiger_cache_overhead_percent", ""),
    (
        "mongodb_ss_wt_concurrentTransactions_available",
        "mongodb_mongod_wiredtiger_concurrent_transactions_available_tickets",
        "txn_rw",
    ),
    (
        "mongodb_ss_wt_concurrentTransactions_out",
        "mongodb_mongod_wiredtiger_concurrent_transactions_out_tickets",
        "txn_rw",
    ),
    (
        "mongodb_ss_wt_concurrentTransactions_totalTickets",
        "mongodb_mongod_wiredtiger_concurrent_transactions_total_tickets",
        "txn_rw",
    ),
    (
        "mongodb_ss_wt_log_records_processed_by_log_scan",
        "mongodb_mongod_wiredtiger_log_records_scanned_total",
        "",
    ),
    ("mongodb_ss_wt_session_open_cursor_count", "mongodb_mongod_wiredtiger_session_open_cursors_total", ""),
    ("mongodb_ss_wt_session_open_session_count", "mongodb_mongod_wiredtiger_session_open_sessions_total", ""),
    (
        "mongodb_ss_wt_txn_transaction_checkpoint_total_time_msecs",
        "mongodb_mongod_wiredtiger_transactions_checkpoint_milliseconds_total",
        "",
    ),
    (
        "mongodb_ss_wt_checkpoint_total_time_msecs",
        "mongodb_mongod_wiredtiger_transactions_checkpoint_milliseconds_total",
        "",
    ),
    (
        "mongodb_ss_wt_txn_transaction_checkpoint_currently_running",
        "mongodb_mongod_wiredtiger_transactions_running_checkpoints",
        "",
    ),
    (
        "mongodb_ss_wt_checkpoint_currently_running",
        "mongodb_mongod_wiredtiger_transactions_running_checkpoints",
        "",
    ),
    (
        "mongodb_ss_tcmalloc_tcmalloc_thread_cache_free",
        "mongodb_ss_tcmalloc_tcmalloc_thread_cache_free_bytes",
        "",
    ),
    ("mongodb_ss_opLatencies_ops", "mongodb_mongod_op_latencies_ops_total", "type"),
    ("mongodb_ss_opLatencies_latency", "mongodb_mongod_op_latencies_latency_total", "type"),
    ("mongodb_dbstats_collections", "mongodb_mongod_db_collections_total", ""),
    ("mongodb_dbstats_dataSize", "mongodb_mongod_db_data_size_bytes", ""),
    ("mongodb_dbstats_indexSize", "mongodb_mongod_db_index_size_bytes", ""),
    ("mongodb_dbstats_indexes", "mongodb_mongod_db_indexes_total", ""),
    ("mongodb_dbstats_objects", "mongodb_mongod_db_objects_total", ""),
];

/// Label values that are spelled differently in a legacy metric.
const LEGACY_LABEL_VALUES: &[(&str, &str, &str)] = &[
    ("mongodb_mongod_global_lock_current_queue", "readers", "reader"),
    ("mongodb_mongod_global_lock_current_queue", "writers", "writer"),
    ("mongodb_mongod_op_latencies_ops_total", "commands", "command"),
    ("mongodb_mongod_op_latencies_ops_total", "reads", "read"),
    ("mongodb_mongod_op_latencies_ops_total", "writes", "write"),
    ("mongodb_mongod_op_latencies_latency_total", "commands", "command"),
    ("mongodb_mongod_op_latencies_latency_total", "reads", "read"),
    ("mongodb_mongod_op_latencies_latency_total", "writes", "write"),
];

/// Collects metrics. Of several series with the same name and labels, the first is kept.
pub struct Metrics {
    /// Whether metrics are also added under their legacy names.
    pub compatible: bool,
    families: Families,
    family_indexes: HashMap<String, usize>,
    seen: HashSet<(usize, Labels)>,
}

impl Metrics {
    pub fn new(compatible: bool) -> Self {
        Self {
            compatible,
            families: Families::default(),
            family_indexes: HashMap::new(),
            seen: HashSet::new(),
        }
    }

    pub fn into_families(self) -> Families {
        self.families
    }

    /// Reports that some metrics could not be collected.
    pub fn report_error(&mut self, error: impl Into<ClassifiedError>) {
        self.families.report_error(error);
    }

    /// Adds a metric. Labels with an empty value are omitted.
    pub fn add(&mut self, name: &str, kind: Kind, mut labels: Labels, value: f64) {
        labels.retain(|_, value| !value.is_empty());
        let family_index = *self.family_indexes.entry(name.to_owned()).or_insert_with(|| {
            self.families.family(name.to_owned(), name.to_owned(), kind);
            self.families.0.len() - 1
        });
        if self.seen.insert((family_index, labels.clone())) {
            let labels = labels.into_iter().map(|(name, value)| (name.into(), value)).collect();
            self.families.0[family_index].metrics.push(Metric {
                labels,
                timestamp: None,
                points: Points::Single(value),
            });
        }
    }

    /// Adds a metric for each number in a document, recursively.
    pub fn add_document(&mut self, prefix: &str, document: &Document, labels: &Labels) {
        let prefix = if prefix.is_empty() { String::new() } else { format!("{prefix}.") };
        for (name, value) in document.0.iter().filter(|(name, _)| name != "histograms") {
            let mut labels = labels.clone();
            let mut path = format!("{prefix}{name}");
            if INDEX_NAME_PREFIXES.contains(&&*prefix) {
                labels.insert("index_name", name.clone());
                path = format!("{prefix}index_name");
            }
            match value {
                Bson::Document(inner) => self.add_document(&path, inner, &labels),
                Bson::Array(_) => {
                    value.documents().for_each(|member| self.add_member(&path, member, &labels))
                }
                other => self.add_number(&prefix, name, other, labels),
            }
        }
    }

    /// Adds the metrics of a replica set member, labelled with its name and state.
    fn add_member(&mut self, prefix: &str, member: &Document, labels: &Labels) {
        let mut labels = labels.clone();
        for (label, field) in [("member_idx", "name"), ("member_state", "stateStr"), ("member_idx", "host")] {
            if let Some(value) = member.get(field).and_then(Bson::text) {
                labels.insert(label, value.to_owned());
            }
        }
        self.add_document(prefix, member, &labels);
    }

    fn add_number(&mut self, prefix: &str, name: &str, value: &Bson, mut labels: Labels) {
        let Some(value) = value.number() else { return };
        let kind = if name.to_lowercase().ends_with("count") { Kind::Counter } else { Kind::Untyped };
        let metric = match FIELD_NAME_LABELS.iter().find(|(path, _)| *path == prefix) {
            Some((_, label)) => {
                labels.insert(label, name.to_owned());
                metric_name(prefix)
            }
            None => metric_name(&format!("{prefix}{name}")),
        };
        let merged: Vec<_> = merged(MERGE_RULES, &metric).collect();
        if merged.is_empty() {
            self.add_with_legacy(&metric, kind, labels, value);
        }
        for (name, labels) in merged {
            self.add_with_legacy(name, kind, labels, value);
        }
    }

    fn add_with_legacy(&mut self, name: &str, kind: Kind, labels: Labels, value: f64) {
        if self.compatible {
            for (legacy_name, labels) in merged(LEGACY_MERGE_RULES, name) {
                self.add(legacy_name, kind, labels, value);
            }
            for (_, legacy_name, label) in LEGACY_ALIASES.iter().filter(|(new, _, _)| *new == name) {
                self.add(legacy_name, kind, legacy_labels(legacy_name, label, &labels), value);
            }
        }
        self.add(name, kind, labels, value);
    }
}

/// Converts labels for a legacy metric, in which the distinguishing label is named `label`.
fn legacy_labels(legacy_name: &str, label: &'static str, labels: &Labels) -> Labels {
    let is_discriminator = |name: &str| name.ends_with("_type") || name == "txn_rw";
    let legacy_labels = labels.iter().map(|(name, value)| {
        if !is_discriminator(name) || label.is_empty() {
            return (*name, value.clone());
        }
        let legacy_value =
            LEGACY_LABEL_VALUES.iter().find(|(metric, plural, _)| *metric == legacy_name && plural == value);
        (label, legacy_value.map_or_else(|| value.clone(), |(_, _, singular)| (*singular).to_owned()))
    });
    legacy_labels.collect()
}

fn merged<'a>(table: &'a [MergeRule], name: &'a str) -> impl Iterator<Item = (&'static str, Labels)> + 'a {
    table.iter().filter_map(move |(merged, prefix, label, suffixes)| {
        let suffix = name.strip_prefix(prefix)?.trim_start_matches('_');
        let (_, value) = suffixes.iter().find(|(candidate, _)| *candidate == suffix)?;
        Some((*merged, Labels::from([(*label, (*value).to_owned())])))
    })
}

/// Converts a path to a metric name. Each run of invalid characters becomes one underscore.
fn metric_name(path: &str) -> String {
    let abbreviated = ABBREVIATIONS.iter().find_map(|(prefix, abbreviation)| {
        let rest = path.strip_prefix(prefix)?;
        rest.starts_with('.').then(|| format!("{abbreviation}{rest}"))
    });
    let mut name = "mongodb_".to_owned();
    for character in abbreviated.as_deref().unwrap_or(path).chars() {
        let character = if character.is_ascii_alphanumeric() { character } else { '_' };
        if character != '_' || !name.ends_with('_') {
            name.push(character);
        }
    }
    name.truncate(name.trim_end_matches('_').len());
    name
}

#[cfg(test)]
mod tests {
    use super::super::bson::doc;
    use super::*;

    fn render(prefix: &str, document: Document, compatible: bool) -> Vec<String> {
        let mut metrics = Metrics::new(compatible);
        metrics.add_document(
            prefix,
            &document,
            &Labels::from([("cl_id", "c".to_owned()), ("rs_nm", String::new())]),
        );
        let text = component::exporter::text(&metrics.into_families().0);
        let mut lines: Vec<_> =
            text.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect();
        lines.sort();
        lines
    }

    #[test]
    fn metrics_are_named_after_their_paths() {
        let status = doc([
            ("asserts", doc([("regular", 1.into())]).into()),
            ("wiredTiger", doc([("cache", doc([("bytes read into cache", Bson::Long(7))]).into())]).into()),
            ("host", "text".into()),
        ]);
        assert_eq!(
            render("", doc([("serverStatus", status.into())]), true),
            [
                r#"mongodb_asserts_total{cl_id="c",type="regular"} 1"#,
                r#"mongodb_mongod_wiredtiger_cache_bytes_total{type="read"} 7"#,
                r#"mongodb_ss_asserts{assert_type="regular",cl_id="c"} 1"#,
                r#"mongodb_ss_wt_cache_bytes_read_into_cache{cl_id="c"} 7"#,
            ]
        );
    }

    #[test]
    fn members_are_labeled_by_name_and_state() {
        let member =
            doc([("name", "a:1".into()), ("stateStr", "PRIMARY".into()), ("health", Bson::Double(1.0))]);
        assert_eq!(
            render("", doc([("members", Bson::Array(vec![member.into()]))]), false),
            [r#"mongodb_members_health{cl_id="c",member_idx="a:1",member_state="PRIMARY"} 1"#]
        );
    }
}
