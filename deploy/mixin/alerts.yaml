# Alerts for a cluster of collectors. Plain Prometheus rules; see README.md. What to do about each: docs/operate/alerts.md.
#
# Names that Alloy's mixin has are kept, with what they mean. Where a cluster or namespace label is missing it counts as empty.
groups:
  - name: collector_cluster
    rules:
      - alert: ClusterNotConverging
        expr: stddev by (cluster, namespace, job, cluster_name) (sum without (state) (cluster_node_peers)) != 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Nodes of a cluster see different numbers of nodes.
          description: 'The nodes of {{ $labels.job }} (cluster name "{{ $labels.cluster_name }}") have disagreed for 10 minutes on how many they are. Some can not reach each other.'
          runbook_url: docs/operate/alerts.md#clusternotconverging

      - alert: ClusterNodeCountMismatch
        expr: |
          sum without (state) (cluster_node_peers)
            != on (cluster, namespace, job, cluster_name) group_left
          count by (cluster, namespace, job, cluster_name) (cluster_node_info)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: A node sees another number of nodes than there are metrics of.
          description: '{{ $labels.instance }} of {{ $labels.job }} sees {{ $value }} nodes, which is not the number of nodes whose metrics arrive: the cluster is split, or a node is not scraped.'
          runbook_url: docs/operate/alerts.md#clusternodecountmismatch

      - alert: ClusterNodeUnhealthy
        expr: cluster_node_gossip_health_score > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: A node lacks streams to other nodes, or stands still again and again.
          description: '{{ $labels.instance }} of {{ $labels.job }} has had a health score above 0 for 10 minutes; it is {{ $value }} now.'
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
          summary: Two processes want one node name.
          description: 'In {{ $labels.job }} (cluster name "{{ $labels.cluster_name }}") a process has been trying for 10 minutes to join under the name of a live node.'
          runbook_url: docs/operate/alerts.md#clusternodenameconflict

      - alert: ClusterNodeStuckTerminating
        expr: sum by (cluster, namespace, job, instance, cluster_name) (cluster_node_peers{state="terminating"}) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: A node has been leaving for 10 minutes.
          description: '{{ $labels.instance }} of {{ $labels.job }} has seen nodes in the state terminating for 10 minutes. A leave takes 25 seconds at most.'
          runbook_url: docs/operate/alerts.md#clusternodestuckterminating

      - alert: ClusterConfigurationDrift
        expr: |
          count without (sha256) (
            max by (cluster, namespace, job, cluster_name, sha256) (
              alloy_config_hash and on (cluster, namespace, job, instance) cluster_node_info
            )
          ) > 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Nodes of a cluster run different configurations.
          description: '{{ $labels.job }} (cluster name "{{ $labels.cluster_name }}") has run {{ $value }} different configurations for 15 minutes. Targets that only some nodes know move or stay unscraped.'
          runbook_url: docs/operate/alerts.md#clusterconfigurationdrift

      - alert: CollectorNotReady
        expr: cluster_ready_for_traffic == 0 or cluster_node_info{state="viewer"} == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: A node of a cluster does no work.
          description: '{{ $labels.instance }} of {{ $labels.job }} has not become a working node of its cluster for 5 minutes.'
          runbook_url: docs/operate/alerts.md#collectornotready

      - alert: CollectorMemberLost
        expr: max by (cluster, namespace, job, cluster_name) (increase(collector_cluster_members_lost_total[10m])) > 0
        labels:
          severity: warning
        annotations:
          summary: A node was lost without a goodbye.
          description: 'A node of {{ $labels.job }} (cluster name "{{ $labels.cluster_name }}") crashed, was killed or was cut off within the last 10 minutes. Its targets missed some slots.'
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
          summary: A node refuses processes that want in.
          description: '{{ $labels.instance }} of {{ $labels.job }} refuses peers because of their {{ $labels.reason }}.'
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
          summary: The certificate that a node shows to the others expires soon.
          description: 'The certificate of {{ $labels.instance }} of {{ $labels.job }} expires in {{ $value | humanizeDuration }}. The other nodes refuse it then.'
          runbook_url: docs/operate/alerts.md#collectorcertificateexpires

      - alert: CollectorFenced
        expr: increase(collector_cluster_fences_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: A node stood still and stopped scraping until it had asked the others.
          description: '{{ $labels.instance }} of {{ $labels.job }} was late within the last 10 minutes: it gets too little CPU, or its machine was paused. Slots of its targets were missed.'
          runbook_url: docs/operate/alerts.md#collectorfenced

      - alert: CollectorDuplicatesStopped
        expr: increase(collector_cluster_duplicates_stopped_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: Two nodes scraped the same targets.
          description: '{{ $labels.instance }} of {{ $labels.job }} stopped {{ $value | humanize }} targets within the last 10 minutes because another node scraped them too, as after a network split.'
          runbook_url: docs/operate/alerts.md#collectorduplicatesstopped

      - alert: CollectorHandoverGaps
        expr: sum by (cluster, namespace, job, cluster_name) (increase(collector_cluster_handover_gap_slots_sum[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: Handovers of targets missed slots.
          description: 'When targets of {{ $labels.job }} (cluster name "{{ $labels.cluster_name }}") moved within the last 15 minutes, {{ $value | humanize }} slots were scraped by neither node.'
          runbook_url: docs/operate/alerts.md#collectorhandovergaps

      - alert: CollectorTargetSetsDiffer
        expr: max by (cluster, namespace, job, instance, cluster_name) (collector_cluster_target_set_mismatch) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Nodes have discovered different targets.
          description: '{{ $labels.instance }} of {{ $labels.job }} has had other targets than its peers for 10 minutes, with the same configuration or not.'
          runbook_url: docs/operate/alerts.md#collectortargetsetsdiffer

      - alert: CollectorImbalanced
        expr: max by (cluster, namespace, job, cluster_name) (collector_cluster_load_ratio) > 1.3
        for: 30m
        labels:
          severity: info
        annotations:
          summary: One node does much more than the others.
          description: 'The busiest node of {{ $labels.job }} (cluster name "{{ $labels.cluster_name }}") has had {{ $value | humanize }} times the mean load for 30 minutes.'
          runbook_url: docs/operate/alerts.md#collectorimbalanced

      - alert: CollectorClockSkew
        expr: abs(collector_cluster_clock_skew_seconds) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The clocks of two nodes differ by more than a second.
          description: 'For {{ $labels.instance }} of {{ $labels.job }} the clock of {{ $labels.peer }} has been {{ $value | humanizeDuration }} ahead (behind if negative) for 5 minutes.'
          runbook_url: docs/operate/alerts.md#collectorclockskew

      - alert: CollectorClockStepped
        expr: increase(collector_clock_steps_total[15m]) > 0
        labels:
          severity: warning
        annotations:
          summary: The wall clock of a node was set by more than a second.
          description: 'The wall clock of {{ $labels.instance }} of {{ $labels.job }} stepped {{ $labels.direction }} within the last 15 minutes.'
          runbook_url: docs/operate/alerts.md#collectorclockstepped

  - name: collector_node
    rules:
      - alert: UnhealthyComponents
        expr: sum by (cluster, namespace, job, instance) (alloy_component_controller_running_components{health_type!="healthy"}) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Components do not work.
          description: '{{ $value }} components of {{ $labels.instance }} ({{ $labels.job }}) have been unhealthy for 15 minutes.'
          runbook_url: docs/operate/alerts.md#unhealthycomponents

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
          summary: A node runs an older configuration than the file says.
          description: '{{ $labels.instance }} of {{ $labels.job }} could not load its configuration and has run the last good one for 5 minutes.'
          runbook_url: docs/operate/alerts.md#collectorconfigurationrefused

      - alert: CollectorConnectionsCrowdedOut
        expr: rate(collector_server_connections_crowded_out_total[5m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: There are too many connections to a node.
          description: '{{ $labels.instance }} of {{ $labels.job }} has closed connections for 5 minutes because more than 4,096 were open.'
          runbook_url: docs/operate/alerts.md#collectorconnectionscrowdedout

  - name: collector_scrape
    rules:
      - alert: CollectorScrapesSkipped
        expr: sum by (cluster, namespace, job, instance, component_id) (rate(collector_scrape_slots_skipped_total[10m])) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Scrapes take longer than their interval.
          description: '{{ $labels.component_id }} on {{ $labels.instance }} ({{ $labels.job }}) has skipped scrapes for 15 minutes because the ones before had not ended.'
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
          description: 'Targets of {{ $labels.component_id }} in {{ $labels.job }} have exceeded a limit for 15 minutes: nothing of those scrapes is kept.'
          runbook_url: docs/operate/alerts.md#collectorscrapelimitsexceeded

      - alert: CollectorScrapedSamplesRefused
        expr: sum by (cluster, namespace, job, instance, component_id) (rate(collector_scrape_samples_refused_total[5m])) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Scraped samples are lost because the way out is full.
          description: '{{ $labels.component_id }} on {{ $labels.instance }} ({{ $labels.job }}) loses {{ $value | humanize }} samples per second: nobody in its forward_to takes them.'
          runbook_url: docs/operate/alerts.md#collectorscrapedsamplesrefused

  - name: collector_delivery
    rules:
      - alert: CollectorRemoteWriteFailing
        expr: |
          sum by (cluster, namespace, job, instance, component_id, remote_name) (
            rate(prometheus_remote_storage_samples_failed_total[5m])
          ) > 0
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: A receiver rejects samples for good.
          description: '{{ $labels.remote_name }} has rejected {{ $value | humanize }} samples per second of {{ $labels.component_id }} on {{ $labels.instance }} for 15 minutes. They are lost.'
          runbook_url: docs/operate/alerts.md#collectorremotewritefailing

      - alert: CollectorRemoteWriteDropping
        expr: |
          sum by (cluster, namespace, job, instance, component_id, remote_name, reason) (
            increase(prometheus_remote_storage_samples_dropped_total{reason!="dropped_series"}[15m])
          ) > 0
        labels:
          severity: critical
        annotations:
          summary: Samples were dropped before they were sent.
          description: '{{ $labels.component_id }} on {{ $labels.instance }} dropped {{ $value | humanize }} samples for {{ $labels.remote_name }} within 15 minutes: {{ $labels.reason }}.'
          runbook_url: docs/operate/alerts.md#collectorremotewritedropping

      - alert: CollectorRemoteWriteBehind
        expr: |
          prometheus_remote_storage_queue_highest_timestamp_seconds
            - prometheus_remote_storage_queue_highest_sent_timestamp_seconds
          > 120
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: A receiver gets its samples late.
          description: '{{ $labels.remote_name }} has been {{ $value | humanizeDuration }} behind {{ $labels.component_id }} on {{ $labels.instance }} for 15 minutes.'
          runbook_url: docs/operate/alerts.md#collectorremotewritebehind

      - alert: CollectorRemoteWriteDiskFilling
        expr: collector_remote_write_disk_bytes / (collector_remote_write_disk_max_bytes > 0) > 0.8
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: The queue on disk is nearly full.
          description: 'The queue of {{ $labels.component_id }} on {{ $labels.instance }} for {{ $labels.remote_name }} takes {{ $value | humanizePercentage }} of what it may. When it is full the oldest samples are dropped.'
          runbook_url: docs/operate/alerts.md#collectorremotewritediskfilling

      - alert: CollectorRemoteWriteDiskErrors
        expr: increase(collector_remote_write_disk_errors_total[10m]) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: The queue can not be written to disk.
          description: '{{ $labels.component_id }} on {{ $labels.instance }} could not write its queue for {{ $labels.remote_name }} to disk: what waits is lost if the process ends.'
          runbook_url: docs/operate/alerts.md#collectorremotewritediskerrors

      - alert: CollectorRemoteWriteHeldBack
        expr: min_over_time(collector_remote_write_held_samples[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: Samples of targets that moved have been held back for 10 minutes.
          description: '{{ $labels.component_id }} on {{ $labels.instance }} holds back {{ $value }} samples for {{ $labels.remote_name }} until those that the former owner has are acknowledged.'
          runbook_url: docs/operate/alerts.md#collectorremotewriteheldback

      - alert: CollectorLogsFailing
        expr: |
          sum by (cluster, namespace, job, instance, component_id) (
            increase(loki_write_batch_retries_total[5m])
          ) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: A receiver of log lines has failed for 15 minutes.
          description: 'What {{ $labels.component_id }} on {{ $labels.instance }} sends has to be sent again and again. Lines wait on disk.'
          runbook_url: docs/operate/alerts.md#collectorlogsfailing

      - alert: CollectorLogsDropped
        expr: |
          sum by (cluster, namespace, job, instance, component_id) (
            increase(loki_write_dropped_entries_total[15m])
          ) > 0
        labels:
          severity: critical
        annotations:
          summary: Log lines were dropped.
          description: '{{ $labels.component_id }} on {{ $labels.instance }} dropped {{ $value | humanize }} lines within 15 minutes.'
          runbook_url: docs/operate/alerts.md#collectorlogsdropped

      - alert: CollectorLogsDiskFilling
        expr: collector_queue_disk_bytes / (collector_queue_disk_max_bytes > 0) > 0.8
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: The queue of log lines on disk is nearly full.
          description: 'The queue of {{ $labels.component_id }} on {{ $labels.instance }} takes {{ $value | humanizePercentage }} of what it may. When it is full, sources wait or the oldest lines are dropped.'
          runbook_url: docs/operate/alerts.md#collectorlogsdiskfilling
