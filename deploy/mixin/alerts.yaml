# Prometheus alerting rules for a collector cluster; see README.md. Runbooks: docs/operate/alerts.md.
#
# Alerts that also exist in Alloy's mixin keep their names and meaning. A missing cluster or namespace label is treated as empty.
groups:
  - name: collector_cluster
    rules:
      - alert: ClusterNotConverging
        # Without the range, a stopped node would count for five minutes, until the autoscaler's next step.
        expr: stddev by (cluster, namespace, job, cluster_name) (sum without (state) (last_over_time(cluster_node_peers[2m]))) != 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Cluster nodes disagree on the cluster size.
          description: 'The nodes of {{ $labels.job }} (cluster name "{{ $labels.cluster_name }}") have reported different cluster sizes for 10 minutes. Some nodes cannot reach each other.'
          runbook_url: docs/operate/alerts.md#clusternotconverging

      - alert: ClusterNodeCountMismatch
        expr: |
          sum without (state) (last_over_time(cluster_node_peers[2m]))
            != on (cluster, namespace, job, cluster_name) group_left
          count by (cluster, namespace, job, cluster_name) (group without (state) (last_over_time(cluster_node_info[2m])))
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The cluster size that a node reports differs from the number of nodes with metrics.
          description: '{{ $labels.instance }} of {{ $labels.job }} sees {{ $value }} nodes, which differs from the number of nodes that report metrics. The cluster is partitioned, or a node is not being scraped.'
          runbook_url: docs/operate/alerts.md#clusternodecountmismatch

      - alert: ClusterNodeUnhealthy
        expr: cluster_node_gossip_health_score > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: A node is missing streams to its peers or stalls repeatedly.
          description: '{{ $labels.instance }} of {{ $labels.job }} has had a health score above 0 for 10 minutes. The current score is {{ $value }}.'
          runbook_url: docs/operate/alerts.md#clusternodeunhealthy

      - alert: ClusterNodeNameConflict
        expr: |
          sum by (cluster, namespace, job, cluster_name) (rate(cluster_node_gossip_received_events_total{event="node_conflict"}[2m])) > 0
            or
          max by (cluster, namespace, job, cluster_name) (collector_cluster_name_conflict) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Two processes use the same node name.
          description: 'In {{ $labels.job }} (cluster name "{{ $labels.cluster_name }}") a process has been trying for 10 minutes to join under the name of a live node.'
          runbook_url: docs/operate/alerts.md#clusternodenameconflict

      - alert: ClusterNodeStuckTerminating
        expr: sum by (cluster, namespace, job, instance, cluster_name) (cluster_node_peers{state="terminating"}) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: A node has been leaving for 10 minutes.
          description: '{{ $labels.instance }} of {{ $labels.job }} has seen nodes in the terminating state for 10 minutes. Leaving normally takes at most 25 seconds.'
          runbook_url: docs/operate/alerts.md#clusternodestuckterminating

      - alert: ClusterConfigurationDrift
        # The hash of release 1 omits modules.
        expr: |
          count without (sha256) (
            max by (cluster, namespace, job, cluster_name, sha256) (
              alloy_config_hash and on (cluster, namespace, job, instance) cluster_node_info
            )
          ) > 1
          unless on (cluster, namespace, job) (
            alloy_build_info{version=~"v?1[.].*"} and on (cluster, namespace, job) alloy_build_info{version!~"v?1[.].*"}
          )
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Cluster nodes are running different configurations.
          description: '{{ $labels.job }} (cluster name "{{ $labels.cluster_name }}") has been running {{ $value }} different configurations for 15 minutes. Targets known to only some nodes may move or not be scraped.'
          runbook_url: docs/operate/alerts.md#clusterconfigurationdrift

      - alert: CollectorNotReady
        expr: cluster_ready_for_traffic == 0 or cluster_node_info{state="viewer"} == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: A cluster node is not ready.
          description: '{{ $labels.instance }} of {{ $labels.job }} has not been an active member of its cluster for 5 minutes.'
          runbook_url: docs/operate/alerts.md#collectornotready

      - alert: CollectorMemberLost
        expr: max by (cluster, namespace, job, cluster_name) (increase(collector_cluster_members_lost_total[10m])) > 0
        labels:
          severity: warning
        annotations:
          summary: A node was lost without a graceful shutdown.
          description: 'A node of {{ $labels.job }} (cluster name "{{ $labels.cluster_name }}") crashed, was killed or became unreachable in the last 10 minutes. Its targets missed some scrapes.'
          runbook_url: docs/operate/alerts.md#collectormemberlost

      - alert: CollectorPeersRefused
        expr: |
          sum by (cluster, namespace, job, instance, cluster_name, reason) (
            increase(collector_cluster_rejected_peers_total{reason!~"unavailable|generation"}[10m])
          ) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A node is rejecting peers.
          description: '{{ $labels.instance }} of {{ $labels.job }} is rejecting peers (reason: {{ $labels.reason }}).'
          runbook_url: docs/operate/alerts.md#collectorpeersrefused

      - alert: CollectorCertificateExpires
        expr: |
          (collector_cluster_certificate_not_after_timestamp_seconds - time()) < 14 * 24 * 60 * 60
            and
          (collector_cluster_certificate_not_after_timestamp_seconds - time())
            < (collector_cluster_certificate_not_after_timestamp_seconds - collector_cluster_certificate_not_before_timestamp_seconds) / 3
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The cluster certificate of a node expires soon.
          description: 'The certificate of {{ $labels.instance }} of {{ $labels.job }} expires in {{ $value | humanizeDuration }}. After that, its peers will reject it.'
          runbook_url: docs/operate/alerts.md#collectorcertificateexpires

      - alert: CollectorScrapesDisturbed
        expr: |
          sum by (cluster, namespace, job, instance, cause) (
               label_replace(increase(collector_cluster_fences_total[15m]), "cause", "stall", "", "")
            or label_replace(increase(collector_cluster_handover_gap_slots_sum[15m]), "cause", "handover", "", "")
            or label_replace(increase(collector_cluster_duplicates_stopped_total[15m]), "cause", "split", "", "")
            or label_replace(increase(collector_clock_steps_total[15m]), "cause", "clock", "", "")
          ) > 0
        labels:
          severity: info
        annotations:
          summary: A node briefly missed or repeated scrapes.
          description: '{{ $labels.instance }} of {{ $labels.job }} may have missed or repeated scrapes in the last 15 minutes (cause: {{ $labels.cause }}).'
          runbook_url: docs/operate/alerts.md#collectorscrapesdisturbed

      - alert: CollectorTargetSetsDiffer
        expr: max by (cluster, namespace, job, instance, cluster_name) (collector_cluster_target_set_mismatch) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Nodes have discovered different targets.
          description: 'The target set of {{ $labels.instance }} of {{ $labels.job }} has differed from that of its peers for 10 minutes. Their configurations may or may not differ.'
          runbook_url: docs/operate/alerts.md#collectortargetsetsdiffer

      - alert: CollectorImbalanced
        # One target, such as the API server, dominates most small clusters. That matters only if it fills its node.
        expr: |
          max by (cluster, namespace, job, cluster_name) (collector_cluster_load_ratio) > 1.3
            and on (cluster, namespace, job)
          collector_scale_load_ratio > 0.7
        for: 30m
        labels:
          severity: info
        annotations:
          summary: Load is unevenly distributed across the cluster.
          description: 'The busiest node of {{ $labels.job }} (cluster name "{{ $labels.cluster_name }}") has had {{ $value | humanize }} times the mean load for 30 minutes.'
          runbook_url: docs/operate/alerts.md#collectorimbalanced

      - alert: CollectorClockSkew
        expr: abs(collector_cluster_clock_skew_seconds) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The clocks of two nodes differ by more than a second.
          description: '{{ $labels.instance }} of {{ $labels.job }} has measured a clock offset of {{ $value | humanizeDuration }} to {{ $labels.peer }} for 5 minutes. A positive offset means that the peer is ahead.'
          runbook_url: docs/operate/alerts.md#collectorclockskew

  - name: collector_node
    rules:
      - alert: UnhealthyComponents
        expr: sum by (cluster, namespace, job, instance) (alloy_component_controller_running_components{health_type!="healthy"}) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Some components are unhealthy.
          description: '{{ $value }} components of {{ $labels.instance }} ({{ $labels.job }}) have been unhealthy for 15 minutes.'
          runbook_url: docs/operate/alerts.md#unhealthycomponents

      - alert: CollectorComponentFailing
        expr: group by (cluster, namespace, job, component_path, component_id) (collector_component_failing)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: A target, a source or a backend keeps a component from working.
          description: '{{ $labels.component_id }} in {{ $labels.job }} has been failing for 15 minutes.'
          runbook_url: docs/operate/alerts.md#collectorcomponentfailing

      - alert: SlowComponentEvaluations
        expr: sum by (cluster, namespace, job, component_path, component_id) (rate(alloy_component_evaluation_slow_seconds[10m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Evaluating a component takes more than a minute.
          description: 'Evaluations of {{ $labels.component_path }}{{ $labels.component_id }} in {{ $labels.job }} have taken longer than a minute for 15 minutes.'
          runbook_url: docs/operate/alerts.md#slowcomponentevaluations

      - alert: CollectorConfigurationRefused
        expr: alloy_config_last_load_successful == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A node failed to load its latest configuration.
          description: '{{ $labels.instance }} of {{ $labels.job }} failed to load its configuration and has been running the last valid one for 5 minutes.'
          runbook_url: docs/operate/alerts.md#collectorconfigurationrefused

      - alert: CollectorConnectionsCrowdedOut
        expr: rate(collector_server_connections_crowded_out_total[5m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A node has reached its connection limit.
          description: '{{ $labels.instance }} of {{ $labels.job }} has been closing connections for 5 minutes because more than 4,096 were open.'
          runbook_url: docs/operate/alerts.md#collectorconnectionscrowdedout

      - alert: CollectorMemoryPressure
        # Omitted targets, those that yield and rejected state keep the level below 2. Tenants beyond their limit lose only their own metrics.
        expr: |
          group by (cluster, namespace, job, instance) (
               max_over_time(collector_memory_yielding_targets[5m]) > 0
            or max_over_time(collector_memory_pressure_level[5m]) >= 2
            or increase(collector_memory_rejected_reservations_total[5m]) > 0
            or increase(collector_state_rejected_total{state!="tenant_metrics"}[5m]) > 0
          )
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The collector has been shedding load for 10 minutes.
          description: '{{ $labels.instance }} skips targets, or rejects pushed data or new series, to stay within its memory limit.'
          runbook_url: docs/operate/alerts.md#collectormemorypressure

      - alert: CollectorInputDiscarded
        # A single malformed item is routine, so the loss must last. Limits on series have alerts of their own. The other counters are about
        # requests, metadata and targets, and invalid targets are counted only when a job starts or its list changes.
        expr: |
          group by (cluster, namespace, job, component_id, counter, cause) (
               label_replace(rate(collector_lost_items_total{cause=~"invalid|timestamp|unsupported|processing|memory|decided_early|unread"}[5m]) > 0, "counter", "collector_lost_items_total", "", "")
            or label_replace(rate(collector_lost_items_total{cause="limit", component_id!~"prometheus.(scrape|operator|limit|aggregate).*"}[5m]) > 0, "counter", "collector_lost_items_total", "", "")
            or label_replace(rate(collector_receive_http_rejected_requests_total[5m]) > 0, "counter", "collector_receive_http_rejected_requests_total", "", "")
            or label_replace(rate(prometheus_remote_storage_exemplars_dropped_total{reason!="dropped_series"}[5m]) > 0, "counter", "prometheus_remote_storage_exemplars_dropped_total", "", "")
            or label_replace(rate(prometheus_remote_storage_exemplars_failed_total[5m]) > 0, "counter", "prometheus_remote_storage_exemplars_failed_total", "", "")
            or label_replace(rate(prometheus_remote_storage_metadata_failed_total[5m]) > 0, "counter", "prometheus_remote_storage_metadata_failed_total", "", "")
            or label_replace(rate(collector_remote_write_metadata_dropped_total[5m]) > 0, "counter", "collector_remote_write_metadata_dropped_total", "", "")
            or label_replace(rate(collector_source_api_rejected_requests_total[5m]) > 0, "counter", "collector_source_api_rejected_requests_total", "", "")
            or label_replace(rate(collector_source_syslog_limit_reached_total{limit="max_message_length"}[5m]) > 0, "counter", "collector_source_syslog_limit_reached_total", "", "")
            or label_replace(rate(loki_source_docker_target_parsing_errors_total[5m]) > 0, "counter", "loki_source_docker_target_parsing_errors_total", "", "")
            or label_replace(rate(loki_source_gcplog_pull_parsing_errors_total[5m]) > 0, "counter", "loki_source_gcplog_pull_parsing_errors_total", "", "")
            or label_replace(rate(loki_source_heroku_drain_parsing_errors_total[5m]) > 0, "counter", "loki_source_heroku_drain_parsing_errors_total", "", "")
            or label_replace(rate(otelcol_fluent_parse_failures_total[5m]) > 0, "counter", "otelcol_fluent_parse_failures_total", "", "")
            or label_replace(rate(faro_receiver_rate_limiter_requests_total{allowed="false"}[5m]) > 0, "counter", "faro_receiver_rate_limiter_requests_total", "", "")
            or label_replace(rate(collector_exporter_syslog_truncated_messages_total[5m]) > 0, "counter", "collector_exporter_syslog_truncated_messages_total", "", "")
            or label_replace(rate(collector_receive_http_rejected_profiles_total[5m]) > 0, "counter", "collector_receive_http_rejected_profiles_total", "", "")
            or label_replace(increase(prometheus_target_sync_failed_total[30m]) > 0 or (prometheus_target_sync_failed_total > 0 unless prometheus_target_sync_failed_total offset 30m), "counter", "prometheus_target_sync_failed_total", "", "")
          )
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: A component keeps discarding a part of its input.
          description: '{{ $labels.component_id }} in {{ $labels.job }} has been discarding input for 15 minutes. See {{ $labels.counter }}.'
          runbook_url: docs/operate/alerts.md#collectorinputdiscarded

  - name: collector_scrape
    rules:
      - alert: CollectorMonitorBroken
        expr: max by (cluster, namespace, job, component_id) (collector_operator_broken_monitors) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A Prometheus Operator monitor cannot be applied.
          description: '{{ $labels.component_id }} in {{ $labels.job }} cannot fully apply {{ $value }} monitors. Their targets may be missing now or after the next restart.'
          runbook_url: docs/operate/alerts.md#collectormonitorbroken

      - alert: CollectorScrapesSkipped
        expr: sum by (cluster, namespace, job, instance, component_id) (rate(collector_scrape_slots_skipped_total[10m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Scrapes take longer than their interval.
          description: '{{ $labels.component_id }} on {{ $labels.instance }} ({{ $labels.job }}) has been skipping scrapes for 15 minutes because the previous scrapes were still running.'
          runbook_url: docs/operate/alerts.md#collectorscrapesskipped

      - alert: CollectorScrapeLimitsExceeded
        expr: |
          sum by (cluster, namespace, job, component_id) (
              increase(prometheus_target_scrapes_exceeded_sample_limit_total[15m])
            + increase(prometheus_target_scrapes_exceeded_body_size_limit_total[15m])
            + increase(prometheus_target_scrapes_exceeded_native_histogram_bucket_limit_total[15m])
            + increase(prometheus_target_scrape_pool_exceeded_label_limits_total[15m])
            + increase(prometheus_target_scrape_pool_exceeded_target_limit_total[15m])
          ) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Targets exceed the limits of their scrape job.
          description: 'Targets of {{ $labels.component_id }} in {{ $labels.job }} have exceeded a limit for 15 minutes. All samples from those scrapes are discarded.'
          runbook_url: docs/operate/alerts.md#collectorscrapelimitsexceeded

      - alert: CollectorSeriesLimitReached
        expr: sum by (cluster, namespace, job, component_id) (rate(collector_scrape_series_limit_dropped_samples_total[5m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Targets exceed their series limit.
          description: 'Targets of {{ $labels.component_id }} in {{ $labels.job }} have exceeded a series limit for 15 minutes. Their new series are dropped.'
          runbook_url: docs/operate/alerts.md#collectorserieslimitreached

      - alert: CollectorSeriesBudgetExceeded
        expr: sum by (cluster, namespace, job, component_id, value) (rate(collector_prometheus_limit_dropped_samples_total[5m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: A series budget is exceeded.
          description: '{{ $labels.component_id }} in {{ $labels.job }} has been dropping new series of "{{ $labels.value }}" for 15 minutes.'
          runbook_url: docs/operate/alerts.md#collectorseriesbudgetexceeded

      - alert: CollectorRateLimitExceeded
        expr: sum by (cluster, namespace, job, component_id, value, unit) (rate(collector_rate_limit_dropped_total[5m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: A rate limit of logs or OpenTelemetry data is exceeded.
          description: '{{ $labels.component_id }} in {{ $labels.job }} has been dropping {{ $labels.unit }} of "{{ $labels.value }}" for 15 minutes.'
          runbook_url: docs/operate/alerts.md#collectorratelimitexceeded

  - name: collector_aggregation
    rules:
      - alert: CollectorAggregationDropping
        expr: |
          sum by (cluster, namespace, job, instance, component_id, rule, reason) (
            rate(collector_aggregate_problems_total{reason=~"max_groups|memory|conflict"}[5m])
          ) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: An aggregation rule is dropping groups.
          description: 'Rule {{ $labels.rule }} of {{ $labels.component_id }} on {{ $labels.instance }} drops the samples of some groups (reason {{ $labels.reason }}).'
          runbook_url: docs/operate/alerts.md#collectoraggregationdropping

      - alert: CollectorAggregationIncomplete
        expr: |
          sum by (cluster, namespace, job, instance, component_id, rule, reason) (
            rate(collector_aggregate_problems_total{reason!~"max_groups|memory|conflict"}[5m])
          ) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: An aggregation rule has had incomplete results for 15 minutes.
          description: 'Rule {{ $labels.rule }} of {{ $labels.component_id }} on {{ $labels.instance }} does not cover all of its input (reason {{ $labels.reason }}).'
          runbook_url: docs/operate/alerts.md#collectoraggregationincomplete

      - alert: CollectorAggregationRuleUnused
        expr: |
          sum by (cluster, namespace, job, component_id, rule) (
            increase(collector_aggregate_matched_samples_total[1h])
          ) == 0
        for: 1h
        labels:
          severity: info
        annotations:
          summary: An aggregation rule matches no series.
          description: 'Rule {{ $labels.rule }} of {{ $labels.component_id }} has matched no samples on any node of {{ $labels.job }} for an hour.'
          runbook_url: docs/operate/alerts.md#collectoraggregationruleunused

  - name: collector_delivery
    rules:
      - alert: CollectorNotReporting
        # The collectors' own metrics share the path of the data, so no other alert can fire when that path fails.
        expr: |
          group by (cluster, namespace, job) (last_over_time(alloy_build_info[1d]))
            unless
          group by (cluster, namespace, job) (last_over_time(alloy_build_info[3m]))
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: No current data arrives from the collectors.
          description: 'No node of {{ $labels.job }} has delivered current metrics for 8 minutes. The nodes are stopped, cannot write to the backend, or are far behind.'
          runbook_url: docs/operate/alerts.md#collectornotreporting

      - alert: CollectorDataRejected
        expr: |
          sum by (cluster, namespace, job, component_id, remote_name, endpoint) (
               increase(prometheus_remote_storage_samples_failed_total[15m]) > 0
            or increase(loki_write_dropped_entries_total{reason!="queue_is_full"}[15m]) > 0
            or increase(otelcol_exporter_send_failed_spans_total[15m]) > 0
            or increase(otelcol_exporter_send_failed_metric_points_total[15m]) > 0
            or increase(otelcol_exporter_send_failed_log_records_total[15m]) > 0
            or increase(prometheus_remote_storage_histograms_failed_total[15m]) > 0
            or increase(pyroscope_write_dropped_profiles_total[15m]) > 0
          )
        labels:
          severity: warning
        annotations:
          summary: A backend rejected data.
          description: 'The backend of {{ $labels.component_id }} in {{ $labels.job }} rejected data in the last 15 minutes.'
          runbook_url: docs/operate/alerts.md#collectordatarejected

      - alert: CollectorDeliveryFailing
        expr: |
          sum by (cluster, namespace, job, component_id, remote_name, endpoint) (
               rate(prometheus_remote_storage_samples_failed_total[5m]) > 0
            or rate(loki_write_dropped_entries_total{reason!="queue_is_full"}[5m]) > 0
            or rate(otelcol_exporter_send_failed_spans_total[5m]) > 0
            or rate(otelcol_exporter_send_failed_metric_points_total[5m]) > 0
            or rate(otelcol_exporter_send_failed_log_records_total[5m]) > 0
            or rate(prometheus_remote_storage_histograms_failed_total[5m]) > 0
            or rate(pyroscope_write_dropped_profiles_total[5m]) > 0
          )
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: A backend keeps rejecting data.
          description: 'The backend of {{ $labels.component_id }} in {{ $labels.job }} has been rejecting data for 15 minutes.'
          runbook_url: docs/operate/alerts.md#collectordeliveryfailing

      - alert: CollectorLargeShareRejected
        expr: max by (cluster, namespace, job, component_id, remote_name, cause) (collector_endpoint_rejected_ratio)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: A backend rejects a large share of the data.
          description: 'The backend of {{ $labels.component_id }} in {{ $labels.job }} rejects {{ $value | humanizePercentage }} of the data: {{ $labels.cause }}'
          runbook_url: docs/operate/alerts.md#collectorlargesharerejected

      - alert: CollectorDataDropped
        # A series of the account appears with its first loss, which `increase` does not count.
        expr: |
          sum by (cluster, namespace, job, component_id, reason) (
               label_replace(
                    increase(collector_lost_items_total{cause=~"queue_full|disk_full|corrupt|stopped|dead_letters_deleted"}[15m]) > 0
                 or (collector_lost_items_total{cause=~"queue_full|disk_full|corrupt|stopped|dead_letters_deleted"} unless collector_lost_items_total offset 15m),
                 "reason", "$1", "cause", "(.+)"
               )
            or increase(prometheus_remote_storage_samples_dropped_total{reason="too_old"}[15m]) > 0
            or increase(prometheus_remote_storage_histograms_dropped_total{reason="too_old"}[15m]) > 0
            or label_replace(increase(collector_remote_write_backlog_malformed_total[15m]) > 0, "reason", "corrupt", "", "")
          )
        labels:
          severity: critical
        annotations:
          summary: Data was dropped before it was sent.
          description: '{{ $labels.component_id }} in {{ $labels.job }} dropped data in the last 15 minutes (reason: {{ $labels.reason }}).'
          runbook_url: docs/operate/alerts.md#collectordatadropped

      - alert: CollectorDeadLettersWaiting
        expr: sum by (cluster, namespace, job, component_id) (collector_dead_letter_items) > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: Rejected data waits for a replay.
          description: '{{ $value }} items that the backend of {{ $labels.component_id }} in {{ $labels.job }} rejected wait for a replay.'
          runbook_url: docs/operate/alerts.md#collectordeadletterswaiting

      - alert: CollectorDeliveryBehind
        # These gauges can wait in the backlog that they measure, so their newest sample may be old.
        expr: |
          max by (cluster, namespace, job, component_id, remote_name, endpoint) (
               last_over_time(collector_remote_write_oldest_undelivered_age_seconds[30m])
            or last_over_time(collector_queue_oldest_undelivered_age_seconds[30m])
          ) > 180
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Delivery is falling behind.
          description: '{{ $labels.component_id }} in {{ $labels.job }} last reported undelivered data that was {{ $value | humanizeDuration }} old.'
          runbook_url: docs/operate/alerts.md#collectordeliverybehind

      - alert: CollectorQueueFilling
        expr: |
          max by (cluster, namespace, job, instance, component_id, remote_name, endpoint) (
               collector_remote_write_disk_bytes / (collector_remote_write_disk_max_bytes > 0)
            or collector_queue_disk_bytes / (collector_queue_disk_max_bytes > 0)
          ) > 0.8
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: A disk queue is nearly full.
          description: 'The disk queue of {{ $labels.component_id }} on {{ $labels.instance }} is at {{ $value | humanizePercentage }} of its capacity.'
          runbook_url: docs/operate/alerts.md#collectorqueuefilling

      - alert: CollectorQueueDiskErrors
        expr: |
          sum by (cluster, namespace, job, instance, component_id) (
               increase(collector_remote_write_disk_errors_total[10m])
            or increase(collector_queue_disk_errors_total[10m])
          ) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Writes to a disk queue are failing.
          description: '{{ $labels.component_id }} on {{ $labels.instance }} failed to write its queue to disk. Queued data will be lost if the process exits.'
          runbook_url: docs/operate/alerts.md#collectorqueuediskerrors

  - name: collector_otlp
    rules:
      - alert: CollectorOtlpRefused
        expr: |
          sum by (cluster, namespace, job, instance, component_id, items) (
               label_replace(rate(otelcol_receiver_refused_spans_total[5m]), "items", "spans", "", "")
            or label_replace(rate(otelcol_receiver_refused_metric_points_total[5m]), "items", "metric points", "", "")
            or label_replace(rate(otelcol_receiver_refused_log_records_total[5m]), "items", "log records", "", "")
          ) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: An OpenTelemetry receiver is rejecting data.
          description: '{{ $labels.component_id }} on {{ $labels.instance }} has been rejecting {{ $value | humanize }} {{ $labels.items }} per second for 10 minutes. They are lost unless the senders retry.'
          runbook_url: docs/operate/alerts.md#collectorotlprefused

  - name: collector_kafka
    rules:
      - alert: CollectorKafkaLagging
        expr: |
          sum by (cluster, namespace, job, instance, component_id, topic) (collector_source_kafka_lag_messages) > 10000
            and
          sum by (cluster, namespace, job, instance, component_id, topic) (deriv(collector_source_kafka_lag_messages[10m])) >= 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: A Kafka source has not been catching up for 15 minutes.
          description: '{{ $labels.component_id }} on {{ $labels.instance }} is {{ $value | humanize }} messages behind in {{ $labels.topic }}.'
          runbook_url: docs/operate/alerts.md#collectorkafkalagging

      - alert: CollectorKafkaMessagesSkipped
        # A series appears with its first skipped messages, which `increase` does not count.
        expr: |
          sum by (cluster, namespace, job, instance, component_id, topic, reason) (
               (collector_source_kafka_skipped_messages_total unless collector_source_kafka_skipped_messages_total offset 15m)
            or increase(collector_source_kafka_skipped_messages_total[15m])
          ) > 0
        labels:
          severity: critical
        annotations:
          summary: A Kafka source skipped messages.
          description: '{{ $labels.component_id }} on {{ $labels.instance }} skipped {{ $value | humanize }} messages of {{ $labels.topic }} in the last 15 minutes ({{ $labels.reason }}).'
          runbook_url: docs/operate/alerts.md#collectorkafkamessagesskipped

  # In these alerts, `namespace` is the team's, so that Alertmanager can route them to it.
  - name: collector_teams
    rules:
      - alert: CollectorTeamOverBudget
        expr: |
          max without (team_namespace) (label_replace(
            label_replace(
              max by (cluster, job, team, team_namespace) (collector_team_namespace_info)
                * on (cluster, job, team) group_left ()
              label_replace(sum by (cluster, job, value) (rate(collector_prometheus_limit_dropped_samples_total[5m])) > 0, "team", "$1", "value", "(.*)"),
              "budget", "series", "", "")
            or label_replace(
              max by (cluster, job, team, team_namespace) (collector_team_namespace_info)
                * on (cluster, job, team) group_left ()
              label_replace(sum by (cluster, job, value) (rate(collector_rate_limit_dropped_total{unit="bytes"}[5m])) > 0, "team", "$1", "value", "(.*)"),
              "budget", "log bytes", "", "")
            or label_replace(
              max by (cluster, job, team, team_namespace) (collector_team_namespace_info)
                * on (cluster, job, team) group_left ()
              label_replace(sum by (cluster, job, value) (rate(collector_rate_limit_dropped_total{unit="spans"}[5m])) > 0, "team", "$1", "value", "(.*)"),
              "budget", "spans", "", ""),
            "namespace", "$1", "team_namespace", "(.*)"))
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: A team exceeds its budget.
          description: 'Team {{ $labels.team }} has exceeded its budget of {{ $labels.budget }} for 10 minutes. The excess is dropped.'
          runbook_url: docs/operate/alerts.md#collectorteamoverbudget

      - alert: CollectorMonitorNotWorking
        expr: max by (cluster, job, namespace, monitor, reason) (label_replace(collector_operator_monitor_problem, "namespace", "$1", "monitor_namespace", "(.*)")) > 0
        for: 15m
        labels:
          severity: info
        annotations:
          summary: A monitor is invalid, exceeds a limit or has no targets.
          description: '{{ $labels.monitor }} in {{ $labels.namespace }} has had the problem {{ $labels.reason }} for 15 minutes.'
          runbook_url: docs/operate/alerts.md#collectormonitornotworking

      - alert: CollectorNamespaceWithoutTeam
        expr: max by (cluster, job, namespace) (label_replace(collector_team_namespace_info{team="",team_namespace!~"default|kube-.*"}, "namespace", "$1", "team_namespace", "(.*)"))
        for: 15m
        labels:
          severity: info
        annotations:
          summary: A namespace has no team.
          description: '{{ $labels.namespace }} lacks the label that names its team, so its data goes to the default tenant.'
          runbook_url: docs/operate/alerts.md#collectornamespacewithoutteam
