//! Requires an alert in `deploy/mixin` for every counter of omitted, rejected or dropped items, unless this
//! file gives the reason why the counter needs none.

use std::collections::BTreeSet;

use harness::loss_counters::loss_counters;
use harness::mixin::rules;
use harness::promql;

/// Counters of what the user's own filters and settings remove.
const USER_FILTERS: &[&str] = &[
    "collector_remote_write_unsent_histograms_total",
    "loki_process_cri_lines_truncated_total",
    "loki_process_dropped_lines_by_label_total",
    "loki_process_dropped_lines_total",
    "loki_process_truncated_fields_total",
    "otelcol_processor_filter_datapoints_filtered_total",
    "otelcol_processor_filter_logs_filtered_total",
    "otelcol_processor_filter_spans_filtered_total",
    "pyroscope_relabel_profiles_dropped",
];

/// Counters whose items the account has as lost, so that `collector_lost_items_total` includes them.
const IN_ACCOUNT: &[&str] = &[
    "collector_component_dropped_total",
    "collector_ebpf_lost_samples_total",
    "collector_exporter_file_ungrouped_resources_total",
    "collector_otelcol_out_of_order_samples_total",
    "collector_otelcol_spanlogs_dropped_lines_total",
    "collector_process_limit_reached_total",
    "collector_prometheus_expose_dropped_samples_total",
    "collector_prometheus_relabel_merged_samples_total",
    "collector_queue_corrupt_total",
    "collector_queue_disk_full_dropped_total",
    "collector_receive_http_dropped_exemplars_total",
    "collector_receive_http_malformed_profiles_total",
    "collector_receive_http_rejected_samples_total",
    "collector_receiver_invalid_messages_total",
    "collector_refused_entries_total",
    "collector_refused_otelcol_items_total",
    "collector_refused_profiles_total",
    "collector_refused_samples_total",
    "collector_remote_write_refused_samples_total",
    "collector_scrape_dropped_profiles_total",
    "collector_scrape_exemplars_refused_total",
    "collector_scrape_histograms_not_converted_total",
    "collector_scrape_samples_invalid_total",
    "collector_scrape_samples_refused_total",
    "collector_source_api_invalid_entries_total",
    "collector_source_api_unlabelled_entries_total",
    "collector_source_cloudflare_oversized_lines_total",
    "collector_source_gelf_dropped_chunks_total",
    "collector_source_gelf_dropped_datagrams_total",
    "collector_source_heroku_invalid_messages_total",
    "collector_source_kafka_invalid_messages_total",
    "collector_source_kafka_unlabeled_messages_total",
    "collector_source_syslog_dropped_datagrams_total",
    "loki_secretfilter_lines_dropped_total",
    "loki_source_awsfirehose_record_errors",
    "loki_source_gcplog_push_parsing_errors_total",
    "loki_source_gelf_target_parsing_errors_total",
    "loki_source_journal_target_parsing_errors_total",
    "otelcol_connector_servicegraph_dropped_spans_total",
    "otelcol_deltatocumulative_datapoints_total",
    "otelcol_exporter_enqueue_failed_log_records_total",
    "otelcol_exporter_enqueue_failed_metric_points_total",
    "otelcol_exporter_enqueue_failed_spans_total",
    "otelcol_kafka_receiver_unmarshal_failed_log_records_total",
    "otelcol_kafka_receiver_unmarshal_failed_metric_points_total",
    "otelcol_kafka_receiver_unmarshal_failed_spans_total",
    "otelcol_processor_tail_sampling_sampling_trace_dropped_too_early_total",
    "prometheus_target_scrapes_sample_duplicate_timestamp_total",
    "prometheus_target_scrapes_sample_out_of_bounds_total",
    "prometheus_target_scrapes_sample_out_of_order_total",
    "pyroscope_ebpf_pprofs_dropped_total",
];

/// Counters whose events another counter includes, which an alert must read.
const COUNTED_ELSEWHERE: &[(&str, &str)] = &[
    ("collector_dead_letter_dropped_total", "prometheus_remote_storage_samples_failed_total"),
    ("collector_queue_corrupt_records_total", "collector_queue_corrupt_total"),
    ("collector_queue_refused_batches_total", "otelcol_exporter_enqueue_failed_spans_total"),
    ("collector_queue_refused_total", "otelcol_exporter_enqueue_failed_spans_total"),
    ("collector_remote_write_corrupt_records_total", "prometheus_remote_storage_samples_dropped_total"),
    ("collector_scrape_batches_refused_total", "collector_scrape_samples_refused_total"),
    ("loki_write_dropped_bytes_total", "loki_write_dropped_entries_total"),
    ("otelcol_processor_refused_log_records_total", "otelcol_receiver_refused_log_records_total"),
    ("otelcol_processor_refused_metric_points_total", "otelcol_receiver_refused_metric_points_total"),
    ("otelcol_processor_refused_spans_total", "otelcol_receiver_refused_spans_total"),
    (
        "prometheus_api_remote_write_invalid_labels_samples_total",
        "collector_receive_http_rejected_samples_total",
    ),
    ("prometheus_remote_storage_enqueue_retries_total", "collector_remote_write_refused_samples_total"),
    ("pyroscope_write_dropped_bytes_total", "pyroscope_write_dropped_profiles_total"),
];

/// Counters of events that lose no collected data, each with the reason.
const NO_LOSS: &[(&str, &str)] = &[
    ("collector_aggregate_counter_events_total", "a gap in the input is not the collector's loss"),
    ("collector_cluster_gossip_dropped_total", "gossip is repeated"),
    ("collector_cluster_slots_refused_total", "the new owner scrapes, and a stall has an alert"),
    ("collector_cluster_states_dropped_total", "the new owner scrapes without the state"),
    ("collector_logging_dropped_lines_total", "the collector's own log"),
    ("collector_logging_stderr_dropped_lines_total", "the collector's own log"),
    ("collector_queue_pauses_expired_total", "the data is sent, and its rejection has an alert"),
    ("collector_remote_write_tenant_fallback_samples_total", "the samples are sent to the default tenant"),
    ("collector_scrape_failure_log_lines_lost_total", "the collector's own log"),
    ("collector_scrape_failures_discarded_total", "a failed scrape has no data"),
    ("collector_scrape_slots_held_back_total", "the new owner scrapes, and a stall has an alert"),
    ("collector_state_evicted_total", "the last value of an idle series has been sent"),
    ("collector_tracing_dropped_spans_total", "the collector's own traces"),
    ("loki_process_cri_partial_lines_flushed_total", "the parts are forwarded"),
    ("loki_secretfilter_lines_timed_out_total", "the lines that are dropped have their own counter"),
    ("loki_source_syslog_parsing_errors_total", "the messages are forwarded unchanged"),
    ("otelcol_receiver_failed_log_records_total", "it exists for dashboards, and stays zero"),
    ("otelcol_receiver_failed_metric_points_total", "it exists for dashboards, and stays zero"),
    ("otelcol_receiver_failed_spans_total", "it exists for dashboards, and stays zero"),
    ("prometheus_target_scrape_pool_reloads_failed_total", "the job keeps its previous settings"),
    ("prometheus_target_scrapes_exemplar_out_of_order_total", "the series has sent a newer exemplar"),
];

fn alerted_metrics() -> BTreeSet<String> {
    rules("alerts.yaml").iter().flat_map(|rule| promql::metrics(&rule.expr)).collect()
}

fn exempted_counters() -> BTreeSet<&'static str> {
    let explained = COUNTED_ELSEWHERE.iter().chain(NO_LOSS).map(|(name, _)| *name);

    USER_FILTERS.iter().chain(IN_ACCOUNT).copied().chain(explained).collect()
}

#[test]
fn every_loss_counter_has_an_alert_or_a_reason() {
    let alerted = alerted_metrics();
    let exempted = exempted_counters();

    let mut unread = loss_counters();
    unread.retain(|name| !alerted.contains(name) && !exempted.contains(&**name));

    assert!(
        unread.is_empty(),
        "add these to an alert in deploy/mixin, or list them in {}: {unread:#?}",
        file!()
    );
}

#[test]
fn exemptions_are_current() {
    let alerted = alerted_metrics();
    let counters = loss_counters();

    for name in exempted_counters() {
        assert!(counters.contains(name), "{name} no longer exists");
        assert!(!alerted.contains(name), "{name} has an alert and needs no exemption");
    }
    for (name, other) in COUNTED_ELSEWHERE {
        assert!(
            alerted.contains(*other) || IN_ACCOUNT.contains(other),
            "no alert reads {other}, which includes {name}"
        );
    }
}
