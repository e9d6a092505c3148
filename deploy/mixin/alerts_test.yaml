# promtool tests for alerts.yaml. Each alert must fire on its intended condition and on no other. Run them with
# `cargo test --test scenarios mixin` or `promtool test rules alerts_test.yaml`.
rule_files:
  - alerts.yaml
evaluation_interval: 1m
tests:
  - name: ClusterNotConverging
    interval: 1m
    input_series:
      - series: 'cluster_node_peers{job="cluster",cluster_name="blue",instance="a",state="participant"}'
        values: '3x60'
      - series: 'cluster_node_peers{job="cluster",cluster_name="blue",instance="b",state="participant"}'
        values: '3x60'
      - series: 'cluster_node_peers{job="cluster",cluster_name="blue",instance="c",state="participant"}'
        values: '1x60'
    alert_rule_test:
      - alertname: ClusterNotConverging
        eval_time: 8m
      - alertname: ClusterNotConverging
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: cluster, cluster_name: blue, severity: warning}
            exp_annotations:
              summary: 'Cluster nodes disagree on the cluster size.'
              description: 'The nodes of cluster (cluster name "blue") have reported different cluster sizes for 10 minutes. Some nodes cannot reach each other.'
              runbook_url: 'docs/operate/alerts.md#clusternotconverging'
  - name: ClusterNodeCountMismatch
    interval: 1m
    input_series:
      - series: 'cluster_node_peers{job="cluster",cluster_name="blue",instance="a",state="participant"}'
        values: '2x60'
      - series: 'cluster_node_peers{job="cluster",cluster_name="blue",instance="b",state="participant"}'
        values: '2x60'
      - series: 'cluster_node_info{job="cluster",cluster_name="blue",instance="a",state="participant"}'
        values: '1x60'
      - series: 'cluster_node_info{job="cluster",cluster_name="blue",instance="b",state="participant"}'
        values: '1x60'
      - series: 'cluster_node_info{job="cluster",cluster_name="blue",instance="c",state="participant"}'
        values: '1x60'
      - series: 'cluster_node_peers{job="cluster",cluster_name="blue",instance="c",state="participant"}'
        values: '3x60'
    alert_rule_test:
      - alertname: ClusterNodeCountMismatch
        eval_time: 13m
      - alertname: ClusterNodeCountMismatch
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: cluster, cluster_name: blue, instance: a, severity: warning}
            exp_annotations:
              summary: 'The cluster size that a node reports differs from the number of nodes with metrics.'
              description: 'a of cluster sees 2 nodes, which differs from the number of nodes that report metrics. The cluster is partitioned, or a node is not being scraped.'
              runbook_url: 'docs/operate/alerts.md#clusternodecountmismatch'
          - exp_labels: {job: cluster, cluster_name: blue, instance: b, severity: warning}
            exp_annotations:
              summary: 'The cluster size that a node reports differs from the number of nodes with metrics.'
              description: 'b of cluster sees 2 nodes, which differs from the number of nodes that report metrics. The cluster is partitioned, or a node is not being scraped.'
              runbook_url: 'docs/operate/alerts.md#clusternodecountmismatch'
  # A node that stops writes no staleness markers for its own metrics.
  - name: Scaling in by several steps raises no alert
    interval: 1m
    input_series:
      - series: 'cluster_node_peers{job="cluster",instance="a",state="participant"}'
        values: '5x3 4x3 3x3 2x3 1x9'
      - series: 'cluster_node_peers{job="cluster",instance="b",state="participant"}'
        values: '5x3 4x3 3x3 2x3'
      - series: 'cluster_node_peers{job="cluster",instance="c",state="participant"}'
        values: '5x3 4x3 3x3'
      - series: 'cluster_node_peers{job="cluster",instance="d",state="participant"}'
        values: '5x3 4x3'
      - series: 'cluster_node_peers{job="cluster",instance="e",state="participant"}'
        values: '5x3'
      - series: 'cluster_node_info{job="cluster",instance="a",state="participant"}'
        values: '1x25'
      - series: 'cluster_node_info{job="cluster",instance="b",state="participant"}'
        values: '1x15'
      - series: 'cluster_node_info{job="cluster",instance="c",state="participant"}'
        values: '1x11'
      - series: 'cluster_node_info{job="cluster",instance="d",state="participant"}'
        values: '1x7'
      - series: 'cluster_node_info{job="cluster",instance="e",state="participant"}'
        values: '1x3'
    alert_rule_test:
      - alertname: ClusterNotConverging
        eval_time: 19m
      - alertname: ClusterNodeCountMismatch
        eval_time: 19m
  - name: ClusterNodeUnhealthy
    interval: 1m
    input_series:
      - series: 'cluster_node_gossip_health_score{job="cluster",cluster_name="blue",instance="a"}'
        values: '2x60'
      - series: 'cluster_node_gossip_health_score{job="cluster",cluster_name="blue",instance="b"}'
        values: '0x60'
    alert_rule_test:
      - alertname: ClusterNodeUnhealthy
        eval_time: 8m
      - alertname: ClusterNodeUnhealthy
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: cluster, cluster_name: blue, instance: a, severity: warning}
            exp_annotations:
              summary: 'A node is missing streams to its peers or stalls repeatedly.'
              description: 'a of cluster has had a health score above 0 for 10 minutes. The current score is 2.'
              runbook_url: 'docs/operate/alerts.md#clusternodeunhealthy'
  - name: ClusterNodeNameConflict
    interval: 1m
    input_series:
      - series: 'cluster_node_gossip_received_events_total{job="cluster",cluster_name="blue",instance="a",event="node_conflict"}'
        values: '0+1x60'
      - series: 'cluster_node_gossip_received_events_total{job="cluster",cluster_name="blue",instance="a",event="node_join"}'
        values: '0+1x60'
    alert_rule_test:
      - alertname: ClusterNodeNameConflict
        eval_time: 8m
      - alertname: ClusterNodeNameConflict
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: cluster, cluster_name: blue, severity: warning}
            exp_annotations:
              summary: 'Two processes use the same node name.'
              description: 'In cluster (cluster name "blue") a process has been trying for 10 minutes to join under the name of a live node.'
              runbook_url: 'docs/operate/alerts.md#clusternodenameconflict'
  - name: ClusterNodeStuckTerminating
    interval: 1m
    input_series:
      - series: 'cluster_node_peers{job="cluster",cluster_name="blue",instance="a",state="terminating"}'
        values: '1x60'
      - series: 'cluster_node_peers{job="cluster",cluster_name="blue",instance="b",state="terminating"}'
        values: '0 1x5 0x50'
    alert_rule_test:
      - alertname: ClusterNodeStuckTerminating
        eval_time: 8m
      - alertname: ClusterNodeStuckTerminating
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: cluster, cluster_name: blue, instance: a, severity: warning}
            exp_annotations:
              summary: 'A node has been leaving for 10 minutes.'
              description: 'a of cluster has seen nodes in the terminating state for 10 minutes. Leaving normally takes at most 25 seconds.'
              runbook_url: 'docs/operate/alerts.md#clusternodestuckterminating'
  - name: ClusterConfigurationDrift
    interval: 1m
    input_series:
      - series: 'alloy_config_hash{job="cluster",cluster_name="blue",instance="a",sha256="1"}'
        values: '1x60'
      - series: 'alloy_config_hash{job="cluster",cluster_name="blue",instance="b",sha256="2"}'
        values: '1x60'
      - series: 'alloy_config_hash{job="cluster",cluster_name="blue",instance="z",sha256="3"}'
        values: '1x60'
      - series: 'cluster_node_info{job="cluster",cluster_name="blue",instance="a",state="participant"}'
        values: '1x60'
      - series: 'cluster_node_info{job="cluster",cluster_name="blue",instance="b",state="participant"}'
        values: '1x60'
    alert_rule_test:
      - alertname: ClusterConfigurationDrift
        eval_time: 13m
      - alertname: ClusterConfigurationDrift
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: cluster, cluster_name: blue, severity: warning}
            exp_annotations:
              summary: 'Cluster nodes are running different configurations.'
              description: 'cluster (cluster name "blue") has been running 2 different configurations for 15 minutes. Targets known to only some nodes may move or not be scraped.'
              runbook_url: 'docs/operate/alerts.md#clusterconfigurationdrift'
  - name: CollectorNotReady
    interval: 1m
    input_series:
      - series: 'cluster_ready_for_traffic{job="cluster",cluster_name="blue",instance="a"}'
        values: '1x60'
      - series: 'cluster_ready_for_traffic{job="cluster",cluster_name="blue",instance="b"}'
        values: '0x60'
      - series: 'cluster_node_info{job="cluster",cluster_name="blue",instance="a",state="participant"}'
        values: '1x60'
      - series: 'cluster_node_info{job="cluster",cluster_name="blue",instance="c",state="viewer"}'
        values: '1x60'
    alert_rule_test:
      - alertname: CollectorNotReady
        eval_time: 3m
      - alertname: CollectorNotReady
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: cluster, cluster_name: blue, instance: b, severity: critical}
            exp_annotations:
              summary: 'A cluster node is not ready.'
              description: 'b of cluster has not been an active member of its cluster for 5 minutes.'
              runbook_url: 'docs/operate/alerts.md#collectornotready'
          - exp_labels: {job: cluster, cluster_name: blue, instance: c, state: viewer, severity: critical}
            exp_annotations:
              summary: 'A cluster node is not ready.'
              description: 'c of cluster has not been an active member of its cluster for 5 minutes.'
              runbook_url: 'docs/operate/alerts.md#collectornotready'
  - name: CollectorMemberLost
    interval: 1m
    input_series:
      - series: 'collector_cluster_members_lost_total{job="cluster",cluster_name="blue",instance="a"}'
        values: '0x10 1x50'
      - series: 'collector_cluster_members_lost_total{job="cluster",cluster_name="blue",instance="b"}'
        values: '0x10 1x50'
    alert_rule_test:
      - alertname: CollectorMemberLost
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: cluster, cluster_name: blue, severity: warning}
            exp_annotations:
              summary: 'A node was lost without a graceful shutdown.'
              description: 'A node of cluster (cluster name "blue") crashed, was killed or became unreachable in the last 10 minutes. Its targets missed some scrapes.'
              runbook_url: 'docs/operate/alerts.md#collectormemberlost'
  - name: CollectorPeersRefused
    interval: 1m
    input_series:
      - series: 'collector_cluster_rejected_peers_total{job="cluster",cluster_name="blue",instance="a",reason="key"}'
        values: '0+1x60'
      - series: 'collector_cluster_rejected_peers_total{job="cluster",cluster_name="blue",instance="a",reason="unavailable"}'
        values: '0+1x60'
    alert_rule_test:
      - alertname: CollectorPeersRefused
        eval_time: 3m
      - alertname: CollectorPeersRefused
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: cluster, cluster_name: blue, instance: a, reason: key, severity: warning}
            exp_annotations:
              summary: 'A node is rejecting peers.'
              description: 'a of cluster is rejecting peers (reason: key).'
              runbook_url: 'docs/operate/alerts.md#collectorpeersrefused'
  - name: CollectorCertificateExpires
    interval: 1m
    input_series:
      # Remaining validity: 10 of 90 days, 90 of 90 days, and half of one day.
      - series: 'collector_cluster_certificate_not_after_timestamp_seconds{job="cluster",instance="a"}'
        values: '864000x60'
      - series: 'collector_cluster_certificate_not_before_timestamp_seconds{job="cluster",instance="a"}'
        values: '-6912000x60'
      - series: 'collector_cluster_certificate_not_after_timestamp_seconds{job="cluster",instance="b"}'
        values: '7776000x60'
      - series: 'collector_cluster_certificate_not_before_timestamp_seconds{job="cluster",instance="b"}'
        values: '0x60'
      - series: 'collector_cluster_certificate_not_after_timestamp_seconds{job="cluster",instance="c"}'
        values: '43200x60'
      - series: 'collector_cluster_certificate_not_before_timestamp_seconds{job="cluster",instance="c"}'
        values: '-43200x60'
    alert_rule_test:
      - alertname: CollectorCertificateExpires
        eval_time: 8m
      - alertname: CollectorCertificateExpires
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: cluster, instance: a, severity: warning}
            exp_annotations:
              summary: 'The cluster certificate of a node expires soon.'
              description: 'The certificate of a of cluster expires in 9d 23h 45m 0s. After that, its peers will reject it.'
              runbook_url: 'docs/operate/alerts.md#collectorcertificateexpires'
  - name: CollectorScrapesDisturbed
    interval: 1m
    input_series:
      - series: 'collector_cluster_fences_total{job="cluster",instance="a"}'
        values: '0x10 5x50'
      - series: 'collector_cluster_handover_gap_slots_sum{job="cluster",instance="a"}'
        values: '0x10 5x50'
      - series: 'collector_cluster_duplicates_stopped_total{job="cluster",instance="a"}'
        values: '0x10 5x50'
      - series: 'collector_clock_steps_total{job="cluster",instance="a"}'
        values: '0x10 5x50'
    alert_rule_test:
      - alertname: CollectorScrapesDisturbed
        eval_time: 8m
      - alertname: CollectorScrapesDisturbed
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: cluster, instance: a, cause: stall, severity: info}
            exp_annotations:
              summary: 'A node briefly missed or repeated scrapes.'
              description: 'a of cluster may have missed or repeated scrapes in the last 15 minutes (cause: stall).'
              runbook_url: 'docs/operate/alerts.md#collectorscrapesdisturbed'
          - exp_labels: {job: cluster, instance: a, cause: handover, severity: info}
            exp_annotations:
              summary: 'A node briefly missed or repeated scrapes.'
              description: 'a of cluster may have missed or repeated scrapes in the last 15 minutes (cause: handover).'
              runbook_url: 'docs/operate/alerts.md#collectorscrapesdisturbed'
          - exp_labels: {job: cluster, instance: a, cause: split, severity: info}
            exp_annotations:
              summary: 'A node briefly missed or repeated scrapes.'
              description: 'a of cluster may have missed or repeated scrapes in the last 15 minutes (cause: split).'
              runbook_url: 'docs/operate/alerts.md#collectorscrapesdisturbed'
          - exp_labels: {job: cluster, instance: a, cause: clock, severity: info}
            exp_annotations:
              summary: 'A node briefly missed or repeated scrapes.'
              description: 'a of cluster may have missed or repeated scrapes in the last 15 minutes (cause: clock).'
              runbook_url: 'docs/operate/alerts.md#collectorscrapesdisturbed'
      - alertname: CollectorScrapesDisturbed
        eval_time: 30m
  - name: CollectorTargetSetsDiffer
    interval: 1m
    input_series:
      - series: 'collector_cluster_target_set_mismatch{job="cluster",cluster_name="blue",instance="a",domain="prometheus.scrape.x"}'
        values: '1x60'
      - series: 'collector_cluster_target_set_mismatch{job="cluster",cluster_name="blue",instance="b",domain="prometheus.scrape.x"}'
        values: '0x60'
    alert_rule_test:
      - alertname: CollectorTargetSetsDiffer
        eval_time: 8m
      - alertname: CollectorTargetSetsDiffer
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: cluster, cluster_name: blue, instance: a, severity: warning}
            exp_annotations:
              summary: 'Nodes have discovered different targets.'
              description: 'The target set of a of cluster has differed from that of its peers for 10 minutes. Their configurations may or may not differ.'
              runbook_url: 'docs/operate/alerts.md#collectortargetsetsdiffer'
  - name: CollectorImbalanced
    interval: 1m
    input_series:
      - series: 'collector_cluster_load_ratio{job="cluster",cluster_name="blue",instance="a"}'
        values: '1.5x60'
      - series: 'collector_cluster_load_ratio{job="cluster",cluster_name="blue",instance="b"}'
        values: '1.1x60'
      - series: 'collector_scale_load_ratio{job="cluster",instance="a"}'
        values: '0.9x60'
      - series: 'collector_cluster_load_ratio{job="nearly-idle",instance="a"}'
        values: '2x60'
      - series: 'collector_scale_load_ratio{job="nearly-idle",instance="a"}'
        values: '0.02x60'
    alert_rule_test:
      - alertname: CollectorImbalanced
        eval_time: 28m
      - alertname: CollectorImbalanced
        eval_time: 31m
        exp_alerts:
          - exp_labels: {job: cluster, cluster_name: blue, severity: info}
            exp_annotations:
              summary: 'Load is unevenly distributed across the cluster.'
              description: 'The busiest node of cluster (cluster name "blue") has had 1.5 times the mean load for 30 minutes.'
              runbook_url: 'docs/operate/alerts.md#collectorimbalanced'
  - name: CollectorClockSkew
    interval: 1m
    input_series:
      - series: 'collector_cluster_clock_skew_seconds{job="cluster",cluster_name="blue",instance="a",peer="b"}'
        values: '-2.5x60'
      - series: 'collector_cluster_clock_skew_seconds{job="cluster",cluster_name="blue",instance="a",peer="c"}'
        values: '0.9x60'
    alert_rule_test:
      - alertname: CollectorClockSkew
        eval_time: 3m
      - alertname: CollectorClockSkew
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: cluster, cluster_name: blue, instance: a, peer: b, severity: warning}
            exp_annotations:
              summary: 'The clocks of two nodes differ by more than a second.'
              description: 'a of cluster has measured a clock offset of 2.5s to b for 5 minutes. A positive offset means that the peer is ahead.'
              runbook_url: 'docs/operate/alerts.md#collectorclockskew'
  - name: UnhealthyComponents
    interval: 1m
    input_series:
      - series: 'alloy_component_controller_running_components{job="cluster",instance="a",health_type="unhealthy"}'
        values: '2x60'
      - series: 'alloy_component_controller_running_components{job="cluster",instance="a",health_type="healthy"}'
        values: '9x60'
      - series: 'alloy_component_controller_running_components{job="cluster",instance="b",health_type="unhealthy"}'
        values: '0x60'
    alert_rule_test:
      - alertname: UnhealthyComponents
        eval_time: 13m
      - alertname: UnhealthyComponents
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: cluster, instance: a, severity: warning}
            exp_annotations:
              summary: 'Some components are unhealthy.'
              description: '2 components of a (cluster) have been unhealthy for 15 minutes.'
              runbook_url: 'docs/operate/alerts.md#unhealthycomponents'
  - name: SlowComponentEvaluations
    interval: 1m
    input_series:
      - series: 'alloy_component_evaluation_slow_seconds{job="cluster",instance="a",component_path="/",component_id="discovery.http.x"}'
        values: '0+61x60'
    alert_rule_test:
      - alertname: SlowComponentEvaluations
        eval_time: 13m
      - alertname: SlowComponentEvaluations
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: cluster, component_path: /, component_id: discovery.http.x, severity: warning}
            exp_annotations:
              summary: 'Evaluating a component takes more than a minute.'
              description: 'Evaluations of /discovery.http.x in cluster have taken longer than a minute for 15 minutes.'
              runbook_url: 'docs/operate/alerts.md#slowcomponentevaluations'
  - name: CollectorConfigurationRefused
    interval: 1m
    input_series:
      - series: 'alloy_config_last_load_successful{job="cluster",instance="a"}'
        values: '0x60'
      - series: 'alloy_config_last_load_successful{job="cluster",instance="b"}'
        values: '1x60'
    alert_rule_test:
      - alertname: CollectorConfigurationRefused
        eval_time: 3m
      - alertname: CollectorConfigurationRefused
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: cluster, instance: a, severity: warning}
            exp_annotations:
              summary: 'A node failed to load its latest configuration.'
              description: 'a of cluster failed to load its configuration and has been running the last valid one for 5 minutes.'
              runbook_url: 'docs/operate/alerts.md#collectorconfigurationrefused'
  - name: CollectorConnectionsCrowdedOut
    interval: 1m
    input_series:
      - series: 'collector_server_connections_crowded_out_total{job="cluster",instance="a"}'
        values: '0+100x60'
      - series: 'collector_server_connections_crowded_out_total{job="cluster",instance="b"}'
        values: '5x60'
    alert_rule_test:
      - alertname: CollectorConnectionsCrowdedOut
        eval_time: 3m
      - alertname: CollectorConnectionsCrowdedOut
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: cluster, instance: a, severity: warning}
            exp_annotations:
              summary: 'A node has reached its connection limit.'
              description: 'a of cluster has been closing connections for 5 minutes because more than 4,096 were open.'
              runbook_url: 'docs/operate/alerts.md#collectorconnectionscrowdedout'
  - name: CollectorMonitorBroken
    interval: 1m
    input_series:
      - series: 'collector_operator_broken_monitors{job="cluster",instance="a",component_id="all"}'
        values: '0x5 2x50'
      - series: 'collector_operator_broken_monitors{job="cluster",instance="b",component_id="all"}'
        values: '0x5 2x50'
    alert_rule_test:
      - alertname: CollectorMonitorBroken
        eval_time: 8m
      - alertname: CollectorMonitorBroken
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: cluster, component_id: all, severity: warning}
            exp_annotations:
              summary: 'A Prometheus Operator monitor cannot be applied.'
              description: 'all in cluster cannot fully apply 2 monitors. Their targets may be missing now or after the next restart.'
              runbook_url: 'docs/operate/alerts.md#collectormonitorbroken'
  - name: CollectorScrapesSkipped
    interval: 1m
    input_series:
      - series: 'collector_scrape_slots_skipped_total{job="cluster",instance="a",component_id="prometheus.scrape.x"}'
        values: '0+1x60'
    alert_rule_test:
      - alertname: CollectorScrapesSkipped
        eval_time: 13m
      - alertname: CollectorScrapesSkipped
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: cluster, instance: a, component_id: prometheus.scrape.x, severity: warning}
            exp_annotations:
              summary: 'Scrapes take longer than their interval.'
              description: 'prometheus.scrape.x on a (cluster) has been skipping scrapes for 15 minutes because the previous scrapes were still running.'
              runbook_url: 'docs/operate/alerts.md#collectorscrapesskipped'
  - name: CollectorScrapeLimitsExceeded
    interval: 1m
    input_series:
      - series: 'prometheus_target_scrapes_exceeded_sample_limit_total{job="cluster",instance="a",component_id="prometheus.scrape.x"}'
        values: '0+1x60'
      - series: 'prometheus_target_scrapes_exceeded_body_size_limit_total{job="cluster",instance="a",component_id="prometheus.scrape.x"}'
        values: '0x60'
      - series: 'prometheus_target_scrapes_exceeded_native_histogram_bucket_limit_total{job="cluster",instance="a",component_id="prometheus.scrape.x"}'
        values: '0x60'
      - series: 'prometheus_target_scrape_pool_exceeded_label_limits_total{job="cluster",instance="a",component_id="prometheus.scrape.x"}'
        values: '0x60'
      - series: 'prometheus_target_scrape_pool_exceeded_target_limit_total{job="cluster",instance="a",component_id="prometheus.scrape.x"}'
        values: '0x60'
    alert_rule_test:
      - alertname: CollectorScrapeLimitsExceeded
        eval_time: 13m
      - alertname: CollectorScrapeLimitsExceeded
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: cluster, component_id: prometheus.scrape.x, severity: warning}
            exp_annotations:
              summary: 'Targets exceed the limits of their scrape job.'
              description: 'Targets of prometheus.scrape.x in cluster have exceeded a limit for 15 minutes. All samples from those scrapes are discarded.'
              runbook_url: 'docs/operate/alerts.md#collectorscrapelimitsexceeded'
  - name: CollectorSeriesLimitReached
    interval: 1m
    input_series:
      - series: 'collector_scrape_series_limit_dropped_samples_total{job="cluster",instance="a",component_id="prometheus.scrape.x"}'
        values: '0+10x60'
    alert_rule_test:
      - alertname: CollectorSeriesLimitReached
        eval_time: 13m
      - alertname: CollectorSeriesLimitReached
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: cluster, component_id: prometheus.scrape.x, severity: warning}
            exp_annotations:
              summary: 'Targets exceed their series limit.'
              description: 'Targets of prometheus.scrape.x in cluster have exceeded a series limit for 15 minutes. Their new series are dropped.'
              runbook_url: 'docs/operate/alerts.md#collectorserieslimitreached'
  - name: CollectorSeriesBudgetExceeded
    interval: 1m
    input_series:
      - series: 'collector_prometheus_limit_dropped_samples_total{job="cluster",instance="a",component_id="prometheus.limit.x",value="shop"}'
        values: '0+10x60'
    alert_rule_test:
      - alertname: CollectorSeriesBudgetExceeded
        eval_time: 13m
      - alertname: CollectorSeriesBudgetExceeded
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: cluster, component_id: prometheus.limit.x, value: shop, severity: warning}
            exp_annotations:
              summary: 'A series budget is exceeded.'
              description: 'prometheus.limit.x in cluster has been dropping new series of "shop" for 15 minutes.'
              runbook_url: 'docs/operate/alerts.md#collectorseriesbudgetexceeded'
  - name: CollectorNotReporting
    interval: 1m
    input_series:
      - series: 'alloy_build_info{job="cluster",instance="a",cluster="stopped"}'
        values: '1x10'
      # Neither a scale-in nor a short outage counts.
      - series: 'alloy_build_info{job="cluster",instance="a",cluster="working"}'
        values: '1x10 _x5 1x200'
      - series: 'alloy_build_info{job="cluster",instance="b",cluster="working"}'
        values: '1x10'
    alert_rule_test:
      - alertname: CollectorNotReporting
        eval_time: 15m
      - alertname: CollectorNotReporting
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: cluster, cluster: stopped, severity: critical}
            exp_annotations:
              summary: 'No current data arrives from the collectors.'
              description: 'No node of cluster has delivered current metrics for 8 minutes. The nodes are stopped, cannot write to the backend, or are far behind.'
              runbook_url: 'docs/operate/alerts.md#collectornotreporting'
      - alertname: CollectorNotReporting
        eval_time: 3h
        exp_alerts:
          - exp_labels: {job: cluster, cluster: stopped, severity: critical}
            exp_annotations:
              summary: 'No current data arrives from the collectors.'
              description: 'No node of cluster has delivered current metrics for 8 minutes. The nodes are stopped, cannot write to the backend, or are far behind.'
              runbook_url: 'docs/operate/alerts.md#collectornotreporting'
  - name: CollectorDataRejected
    interval: 1m
    input_series:
      - series: 'prometheus_remote_storage_samples_failed_total{job="cluster",instance="a",component_id="prometheus.remote_write.out",remote_name="mimir"}'
        values: '0x10 5x50'
      - series: 'loki_write_dropped_entries_total{job="cluster",instance="a",component_id="loki.write.out"}'
        values: '0x10 5x50'
      - series: 'otelcol_exporter_send_failed_spans_total{job="cluster",instance="a",component_id="otelcol.exporter.otlp.spans"}'
        values: '0x10 5x50'
      - series: 'otelcol_exporter_send_failed_metric_points_total{job="cluster",instance="a",component_id="otelcol.exporter.otlp.metric_points"}'
        values: '0x10 5x50'
      - series: 'otelcol_exporter_send_failed_log_records_total{job="cluster",instance="a",component_id="otelcol.exporter.otlp.log_records"}'
        values: '0x10 5x50'
      # A signal without failures must not hide another.
      - series: 'otelcol_exporter_send_failed_spans_total{job="cluster",instance="a",component_id="otelcol.exporter.otlp.log_records"}'
        values: '0x60'
    alert_rule_test:
      - alertname: CollectorDataRejected
        eval_time: 8m
      - alertname: CollectorDataRejected
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: cluster, component_id: prometheus.remote_write.out, remote_name: mimir, severity: warning}
            exp_annotations:
              summary: 'A backend rejected data.'
              description: 'The backend of prometheus.remote_write.out in cluster rejected data in the last 15 minutes.'
              runbook_url: 'docs/operate/alerts.md#collectordatarejected'
          - exp_labels: {job: cluster, component_id: loki.write.out, severity: warning}
            exp_annotations:
              summary: 'A backend rejected data.'
              description: 'The backend of loki.write.out in cluster rejected data in the last 15 minutes.'
              runbook_url: 'docs/operate/alerts.md#collectordatarejected'
          - exp_labels: {job: cluster, component_id: otelcol.exporter.otlp.spans, severity: warning}
            exp_annotations:
              summary: 'A backend rejected data.'
              description: 'The backend of otelcol.exporter.otlp.spans in cluster rejected data in the last 15 minutes.'
              runbook_url: 'docs/operate/alerts.md#collectordatarejected'
          - exp_labels: {job: cluster, component_id: otelcol.exporter.otlp.metric_points, severity: warning}
            exp_annotations:
              summary: 'A backend rejected data.'
              description: 'The backend of otelcol.exporter.otlp.metric_points in cluster rejected data in the last 15 minutes.'
              runbook_url: 'docs/operate/alerts.md#collectordatarejected'
          - exp_labels: {job: cluster, component_id: otelcol.exporter.otlp.log_records, severity: warning}
            exp_annotations:
              summary: 'A backend rejected data.'
              description: 'The backend of otelcol.exporter.otlp.log_records in cluster rejected data in the last 15 minutes.'
              runbook_url: 'docs/operate/alerts.md#collectordatarejected'
      - alertname: CollectorDataRejected
        eval_time: 30m
  - name: CollectorDeliveryFailing
    interval: 1m
    input_series:
      - series: 'prometheus_remote_storage_samples_failed_total{job="cluster",instance="a",component_id="prometheus.remote_write.out",remote_name="mimir"}'
        values: '0+60x60'
      - series: 'loki_write_dropped_entries_total{job="cluster",instance="a",component_id="loki.write.out"}'
        values: '0+60x60'
      - series: 'otelcol_exporter_send_failed_spans_total{job="cluster",instance="a",component_id="otelcol.exporter.otlp.spans"}'
        values: '0+60x60'
      - series: 'otelcol_exporter_send_failed_metric_points_total{job="cluster",instance="a",component_id="otelcol.exporter.otlp.metric_points"}'
        values: '0+60x60'
      - series: 'otelcol_exporter_send_failed_log_records_total{job="cluster",instance="a",component_id="otelcol.exporter.otlp.log_records"}'
        values: '0+60x60'
      - series: 'prometheus_remote_storage_samples_failed_total{job="cluster",instance="a",component_id="burst"}'
        values: '0x10 5x50'
    alert_rule_test:
      - alertname: CollectorDeliveryFailing
        eval_time: 13m
      - alertname: CollectorDeliveryFailing
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: cluster, component_id: prometheus.remote_write.out, remote_name: mimir, severity: critical}
            exp_annotations:
              summary: 'A backend keeps rejecting data.'
              description: 'The backend of prometheus.remote_write.out in cluster has been rejecting data for 15 minutes.'
              runbook_url: 'docs/operate/alerts.md#collectordeliveryfailing'
          - exp_labels: {job: cluster, component_id: loki.write.out, severity: critical}
            exp_annotations:
              summary: 'A backend keeps rejecting data.'
              description: 'The backend of loki.write.out in cluster has been rejecting data for 15 minutes.'
              runbook_url: 'docs/operate/alerts.md#collectordeliveryfailing'
          - exp_labels: {job: cluster, component_id: otelcol.exporter.otlp.spans, severity: critical}
            exp_annotations:
              summary: 'A backend keeps rejecting data.'
              description: 'The backend of otelcol.exporter.otlp.spans in cluster has been rejecting data for 15 minutes.'
              runbook_url: 'docs/operate/alerts.md#collectordeliveryfailing'
          - exp_labels: {job: cluster, component_id: otelcol.exporter.otlp.metric_points, severity: critical}
            exp_annotations:
              summary: 'A backend keeps rejecting data.'
              description: 'The backend of otelcol.exporter.otlp.metric_points in cluster has been rejecting data for 15 minutes.'
              runbook_url: 'docs/operate/alerts.md#collectordeliveryfailing'
          - exp_labels: {job: cluster, component_id: otelcol.exporter.otlp.log_records, severity: critical}
            exp_annotations:
              summary: 'A backend keeps rejecting data.'
              description: 'The backend of otelcol.exporter.otlp.log_records in cluster has been rejecting data for 15 minutes.'
              runbook_url: 'docs/operate/alerts.md#collectordeliveryfailing'
  - name: CollectorLargeShareRejected
    interval: 1m
    input_series:
      - series: 'collector_endpoint_rejected_ratio{job="cluster",instance="a",component_id="loki.write.out",remote_name="loki",cause="status 400: invalid line"}'
        values: '0.73x20'
      - series: 'collector_endpoint_rejected_ratio{job="cluster",instance="a",component_id="burst",remote_name="loki",cause="status 400: too old"}'
        values: '0.5x2 stale'
    alert_rule_test:
      - alertname: CollectorLargeShareRejected
        eval_time: 4m
      - alertname: CollectorLargeShareRejected
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: cluster, component_id: loki.write.out, remote_name: loki, cause: 'status 400: invalid line', severity: critical}
            exp_annotations:
              summary: 'A backend rejects a large share of the data.'
              description: 'The backend of loki.write.out in cluster rejects 73% of the data: status 400: invalid line'
              runbook_url: 'docs/operate/alerts.md#collectorlargesharerejected'
  - name: CollectorDataDropped
    interval: 1m
    input_series:
      - series: 'collector_lost_items_total{job="cluster",instance="a",component_id="first",cause="disk_full"}'
        values: '_x11 5x50'
      - series: 'collector_lost_items_total{job="cluster",instance="a",component_id="again",cause="stopped"}'
        values: '_x11 5 9x49'
      - series: 'collector_lost_items_total{job="cluster",instance="a",component_id="input",cause="invalid"}'
        values: '_x11 5x50'
      - series: 'prometheus_remote_storage_samples_dropped_total{job="cluster",instance="a",component_id="old",reason="too_old"}'
        values: '0x10 5x50'
      - series: 'prometheus_remote_storage_samples_dropped_total{job="cluster",instance="a",component_id="filtered",reason="dropped_series"}'
        values: '0x10 5x50'
    alert_rule_test:
      - alertname: CollectorDataDropped
        eval_time: 8m
      - alertname: CollectorDataDropped
        eval_time: 13m
        exp_alerts:
          - exp_labels: {job: cluster, component_id: first, reason: disk_full, severity: critical}
            exp_annotations:
              summary: 'Data was dropped before it was sent.'
              description: 'first in cluster dropped data in the last 15 minutes (reason: disk_full).'
              runbook_url: 'docs/operate/alerts.md#collectordatadropped'
          - exp_labels: {job: cluster, component_id: again, reason: stopped, severity: critical}
            exp_annotations:
              summary: 'Data was dropped before it was sent.'
              description: 'again in cluster dropped data in the last 15 minutes (reason: stopped).'
              runbook_url: 'docs/operate/alerts.md#collectordatadropped'
          - exp_labels: {job: cluster, component_id: old, reason: too_old, severity: critical}
            exp_annotations:
              summary: 'Data was dropped before it was sent.'
              description: 'old in cluster dropped data in the last 15 minutes (reason: too_old).'
              runbook_url: 'docs/operate/alerts.md#collectordatadropped'
      - alertname: CollectorDataDropped
        eval_time: 30m
  - name: CollectorDeadLettersWaiting
    interval: 1m
    input_series:
      - series: 'collector_dead_letter_items{job="cluster",instance="a",component_id="out"}'
        values: '7x70 0x9'
    alert_rule_test:
      - alertname: CollectorDeadLettersWaiting
        eval_time: 50m
      - alertname: CollectorDeadLettersWaiting
        eval_time: 65m
        exp_alerts:
          - exp_labels: {job: cluster, component_id: out, severity: warning}
            exp_annotations:
              summary: 'Rejected data waits for a replay.'
              description: '7 items that the backend of out in cluster rejected wait for a replay.'
              runbook_url: 'docs/operate/alerts.md#collectordeadletterswaiting'
      - alertname: CollectorDeadLettersWaiting
        eval_time: 75m
  - name: CollectorComponentFailing
    interval: 1m
    input_series:
      - series: 'collector_component_failing{job="cluster",instance="a",component_id="out"}'
        values: '1x20 stale'
    alert_rule_test:
      - alertname: CollectorComponentFailing
        eval_time: 13m
      - alertname: CollectorComponentFailing
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: cluster, component_id: out, severity: warning}
            exp_annotations:
              summary: 'A target, a source or a backend keeps a component from working.'
              description: 'out in cluster has been failing for 15 minutes.'
              runbook_url: 'docs/operate/alerts.md#collectorcomponentfailing'
      - alertname: CollectorComponentFailing
        eval_time: 22m
  - name: CollectorDeliveryBehind
    interval: 1m
    input_series:
      # The later samples of this node are still in its queue.
      - series: 'collector_remote_write_oldest_undelivered_age_seconds{job="cluster",instance="a",component_id="prometheus.remote_write.out",remote_name="mimir"}'
        values: '0+60x5'
      - series: 'collector_queue_oldest_undelivered_age_seconds{job="cluster",instance="a",component_id="loki.write.out"}'
        values: '0+60x60'
      - series: 'collector_queue_oldest_undelivered_age_seconds{job="cluster",instance="a",component_id="recovered"}'
        values: '0+60x8 5x50'
    alert_rule_test:
      - alertname: CollectorDeliveryBehind
        eval_time: 13m
      - alertname: CollectorDeliveryBehind
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: cluster, component_id: prometheus.remote_write.out, remote_name: mimir, severity: warning}
            exp_annotations:
              summary: 'Delivery is falling behind.'
              description: 'prometheus.remote_write.out in cluster last reported undelivered data that was 5m 0s old.'
              runbook_url: 'docs/operate/alerts.md#collectordeliverybehind'
          - exp_labels: {job: cluster, component_id: loki.write.out, severity: warning}
            exp_annotations:
              summary: 'Delivery is falling behind.'
              description: 'loki.write.out in cluster last reported undelivered data that was 15m 0s old.'
              runbook_url: 'docs/operate/alerts.md#collectordeliverybehind'
  - name: CollectorQueueFilling
    interval: 1m
    input_series:
      - series: 'collector_remote_write_disk_bytes{job="cluster",instance="a",component_id="prometheus.remote_write.out",remote_name="mimir"}'
        values: '90x60'
      - series: 'collector_remote_write_disk_max_bytes{job="cluster",instance="a",component_id="prometheus.remote_write.out",remote_name="mimir"}'
        values: '100x60'
      - series: 'collector_queue_disk_bytes{job="cluster",instance="a",component_id="loki.write.out"}'
        values: '90x60'
      - series: 'collector_queue_disk_max_bytes{job="cluster",instance="a",component_id="loki.write.out"}'
        values: '100x60'
    alert_rule_test:
      - alertname: CollectorQueueFilling
        eval_time: 3m
      - alertname: CollectorQueueFilling
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: cluster, instance: a, component_id: prometheus.remote_write.out, remote_name: mimir, severity: critical}
            exp_annotations:
              summary: 'A disk queue is nearly full.'
              description: 'The disk queue of prometheus.remote_write.out on a is at 90% of its capacity.'
              runbook_url: 'docs/operate/alerts.md#collectorqueuefilling'
          - exp_labels: {job: cluster, instance: a, component_id: loki.write.out, severity: critical}
            exp_annotations:
              summary: 'A disk queue is nearly full.'
              description: 'The disk queue of loki.write.out on a is at 90% of its capacity.'
              runbook_url: 'docs/operate/alerts.md#collectorqueuefilling'
  - name: CollectorQueueDiskErrors
    interval: 1m
    input_series:
      - series: 'collector_remote_write_disk_errors_total{job="cluster",instance="a",component_id="prometheus.remote_write.out",remote_name="mimir"}'
        values: '0+1x60'
      - series: 'collector_queue_disk_errors_total{job="cluster",instance="a",component_id="loki.write.out"}'
        values: '0+1x60'
    alert_rule_test:
      - alertname: CollectorQueueDiskErrors
        eval_time: 3m
      - alertname: CollectorQueueDiskErrors
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: cluster, component_id: prometheus.remote_write.out, instance: a, severity: critical}
            exp_annotations:
              summary: 'Writes to a disk queue are failing.'
              description: 'prometheus.remote_write.out on a failed to write its queue to disk. Queued data will be lost if the process exits.'
              runbook_url: 'docs/operate/alerts.md#collectorqueuediskerrors'
          - exp_labels: {job: cluster, component_id: loki.write.out, instance: a, severity: critical}
            exp_annotations:
              summary: 'Writes to a disk queue are failing.'
              description: 'loki.write.out on a failed to write its queue to disk. Queued data will be lost if the process exits.'
              runbook_url: 'docs/operate/alerts.md#collectorqueuediskerrors'
  - name: CollectorAggregationDropping
    interval: 1m
    input_series:
      - series: 'collector_aggregate_problems_total{job="cluster",instance="a",component_id="prometheus.aggregate.a",rule="http",reason="max_groups"}'
        values: '0+60x60'
      - series: 'collector_aggregate_problems_total{job="cluster",instance="a",component_id="prometheus.aggregate.a",rule="http",reason="late"}'
        values: '0+60x60'
      - series: 'collector_aggregate_problems_total{job="cluster",instance="a",component_id="prometheus.aggregate.a",rule="http",reason="undelivered"}'
        values: '0 0 5x60'
    alert_rule_test:
      - alertname: CollectorAggregationDropping
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: cluster, instance: a, component_id: prometheus.aggregate.a, rule: http, reason: max_groups, severity: critical}
            exp_annotations:
              summary: 'An aggregation rule is dropping groups.'
              description: 'Rule http of prometheus.aggregate.a on a drops the samples of some groups (reason max_groups).'
              runbook_url: 'docs/operate/alerts.md#collectoraggregationdropping'
  - name: CollectorAggregationIncomplete
    interval: 1m
    input_series:
      - series: 'collector_aggregate_problems_total{job="cluster",instance="a",component_id="prometheus.aggregate.a",rule="http",reason="max_groups"}'
        values: '0+60x60'
      - series: 'collector_aggregate_problems_total{job="cluster",instance="a",component_id="prometheus.aggregate.a",rule="http",reason="late"}'
        values: '0+60x60'
      - series: 'collector_aggregate_problems_total{job="cluster",instance="a",component_id="prometheus.aggregate.a",rule="http",reason="undelivered"}'
        values: '0 0 5x60'
    alert_rule_test:
      - alertname: CollectorAggregationIncomplete
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: cluster, instance: a, component_id: prometheus.aggregate.a, rule: http, reason: late, severity: warning}
            exp_annotations:
              summary: 'An aggregation rule has had incomplete results for 15 minutes.'
              description: 'Rule http of prometheus.aggregate.a on a does not cover all of its input (reason late).'
              runbook_url: 'docs/operate/alerts.md#collectoraggregationincomplete'
  - name: CollectorAggregationRuleUnused
    interval: 1m
    input_series:
      - series: 'collector_aggregate_matched_samples_total{job="cluster",instance="a",component_id="prometheus.aggregate.a",rule="http"}'
        values: '0x90'
      - series: 'collector_aggregate_matched_samples_total{job="cluster",instance="a",component_id="prometheus.aggregate.a",rule="cpu"}'
        values: '0x90'
      - series: 'collector_aggregate_matched_samples_total{job="cluster",instance="b",component_id="prometheus.aggregate.a",rule="cpu"}'
        values: '0+60x90'
    alert_rule_test:
      - alertname: CollectorAggregationRuleUnused
        eval_time: 70m
        exp_alerts:
          - exp_labels: {job: cluster, component_id: prometheus.aggregate.a, rule: http, severity: info}
            exp_annotations:
              summary: 'An aggregation rule matches no series.'
              description: 'Rule http of prometheus.aggregate.a has matched no samples on any node of cluster for an hour.'
              runbook_url: 'docs/operate/alerts.md#collectoraggregationruleunused'
  - name: CollectorMemoryPressure
    interval: 1m
    input_series:
      - series: 'collector_memory_pressure_level{job="cluster",instance="a"}'
        values: '2x60'
      - series: 'collector_memory_pressure_level{job="cluster",instance="b"}'
        values: '1x60'
      - series: 'collector_memory_yielding_targets{job="cluster",instance="b"}'
        values: '0x60'
      - series: 'collector_memory_pressure_level{job="cluster",instance="c"}'
        values: '1x60'
      - series: 'collector_memory_yielding_targets{job="cluster",instance="c"}'
        values: '30x60'
    alert_rule_test:
      - alertname: CollectorMemoryPressure
        eval_time: 8m
      - alertname: CollectorMemoryPressure
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: cluster, instance: a, severity: warning}
            exp_annotations:
              summary: 'The collector has been shedding load for 10 minutes.'
              description: 'a skips targets, or rejects pushed data or new series, to stay within its memory limit.'
              runbook_url: 'docs/operate/alerts.md#collectormemorypressure'
          - exp_labels: {job: cluster, instance: c, severity: warning}
            exp_annotations:
              summary: 'The collector has been shedding load for 10 minutes.'
              description: 'c skips targets, or rejects pushed data or new series, to stay within its memory limit.'
              runbook_url: 'docs/operate/alerts.md#collectormemorypressure'
  - name: CollectorMemoryPressure for rejected state
    interval: 1m
    input_series:
      - series: 'collector_state_rejected_total{job="cluster",instance="a",component_id="otelcol.connector.spanmetrics.x",state="series",reason="limit"}'
        values: '0+5x60'
      - series: 'collector_state_rejected_total{job="cluster",instance="burst",state="series",reason="limit"}'
        values: '0x8 500x52'
      - series: 'collector_state_rejected_total{job="cluster",instance="tenants",state="tenant_metrics",reason="limit"}'
        values: '0+5x60'
    alert_rule_test:
      - alertname: CollectorMemoryPressure
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: cluster, instance: a, severity: warning}
            exp_annotations:
              summary: 'The collector has been shedding load for 10 minutes.'
              description: 'a skips targets, or rejects pushed data or new series, to stay within its memory limit.'
              runbook_url: 'docs/operate/alerts.md#collectormemorypressure'
  - name: CollectorInputDiscarded
    interval: 1m
    input_series:
      - series: 'collector_lost_items_total{job="cluster",instance="a",component_id="prometheus.scrape.x",cause="invalid"}'
        values: '0+5x60'
      - series: 'collector_lost_items_total{job="cluster",instance="a",component_id="prometheus.scrape.x",cause="timestamp"}'
        values: '0x8 500x52'
      - series: 'collector_lost_items_total{job="cluster",instance="a",component_id="prometheus.limit.x",cause="limit"}'
        values: '0+5x60'
      - series: 'collector_lost_items_total{job="cluster",instance="a",component_id="loki.process.x",cause="limit"}'
        values: '0+5x60'
      - series: 'prometheus_target_sync_failed_total{job="cluster",instance="a",component_id="prometheus.scrape.x",scrape_job="static"}'
        values: '1x60'
      - series: 'prometheus_remote_storage_exemplars_dropped_total{job="cluster",instance="a",component_id="filtered",reason="dropped_series"}'
        values: '0+5x60'
    alert_rule_test:
      - alertname: CollectorInputDiscarded
        eval_time: 10m
      - alertname: CollectorInputDiscarded
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: cluster, component_id: prometheus.scrape.x, counter: collector_lost_items_total, cause: invalid, severity: warning}
            exp_annotations:
              summary: 'A component keeps discarding a part of its input.'
              description: 'prometheus.scrape.x in cluster has been discarding input for 15 minutes. See collector_lost_items_total.'
              runbook_url: 'docs/operate/alerts.md#collectorinputdiscarded'
          - exp_labels: {job: cluster, component_id: loki.process.x, counter: collector_lost_items_total, cause: limit, severity: warning}
            exp_annotations:
              summary: 'A component keeps discarding a part of its input.'
              description: 'loki.process.x in cluster has been discarding input for 15 minutes. See collector_lost_items_total.'
              runbook_url: 'docs/operate/alerts.md#collectorinputdiscarded'
          - exp_labels: {job: cluster, component_id: prometheus.scrape.x, counter: prometheus_target_sync_failed_total, severity: warning}
            exp_annotations:
              summary: 'A component keeps discarding a part of its input.'
              description: 'prometheus.scrape.x in cluster has been discarding input for 15 minutes. See prometheus_target_sync_failed_total.'
              runbook_url: 'docs/operate/alerts.md#collectorinputdiscarded'
  - name: CollectorOtlpRefused
    interval: 1m
    input_series:
      - series: 'otelcol_receiver_refused_spans_total{job="cluster",instance="a",component_id="otelcol.receiver.otlp.in"}'
        values: '0+60x60'
      - series: 'otelcol_receiver_refused_metric_points_total{job="cluster",instance="a",component_id="otelcol.receiver.otlp.in"}'
        values: '0+120x60'
      - series: 'otelcol_receiver_refused_log_records_total{job="cluster",instance="a",component_id="otelcol.receiver.otlp.in"}'
        values: '0+180x60'
      - series: 'otelcol_receiver_refused_spans_total{job="cluster",instance="short-burst",component_id="otelcol.receiver.otlp.in"}'
        values: '0x15 100x45'
    alert_rule_test:
      - alertname: CollectorOtlpRefused
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: cluster, instance: a, component_id: otelcol.receiver.otlp.in, items: spans, severity: warning}
            exp_annotations:
              summary: 'An OpenTelemetry receiver is rejecting data.'
              description: 'otelcol.receiver.otlp.in on a has been rejecting 1 spans per second for 10 minutes. They are lost unless the senders retry.'
              runbook_url: 'docs/operate/alerts.md#collectorotlprefused'
          - exp_labels: {job: cluster, instance: a, component_id: otelcol.receiver.otlp.in, items: metric points, severity: warning}
            exp_annotations:
              summary: 'An OpenTelemetry receiver is rejecting data.'
              description: 'otelcol.receiver.otlp.in on a has been rejecting 2 metric points per second for 10 minutes. They are lost unless the senders retry.'
              runbook_url: 'docs/operate/alerts.md#collectorotlprefused'
          - exp_labels: {job: cluster, instance: a, component_id: otelcol.receiver.otlp.in, items: log records, severity: warning}
            exp_annotations:
              summary: 'An OpenTelemetry receiver is rejecting data.'
              description: 'otelcol.receiver.otlp.in on a has been rejecting 3 log records per second for 10 minutes. They are lost unless the senders retry.'
              runbook_url: 'docs/operate/alerts.md#collectorotlprefused'
  - name: CollectorKafkaLagging
    interval: 1m
    input_series:
      - series: 'collector_source_kafka_lag_messages{job="cluster",instance="a",component_id="loki.source.kafka.in",topic="logs",partition="0"}'
        values: '20000+1000x60'
      - series: 'collector_source_kafka_lag_messages{job="cluster",instance="catching-up",component_id="loki.source.kafka.in",topic="logs",partition="1"}'
        values: '900000-1000x60'
      - series: 'collector_source_kafka_lag_messages{job="cluster",instance="current",component_id="loki.source.kafka.in",topic="logs",partition="2"}'
        values: '50x60'
    alert_rule_test:
      - alertname: CollectorKafkaLagging
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: cluster, instance: a, component_id: loki.source.kafka.in, topic: logs, severity: warning}
            exp_annotations:
              summary: 'A Kafka source has not been catching up for 15 minutes.'
              description: 'loki.source.kafka.in on a is 40k messages behind in logs.'
              runbook_url: 'docs/operate/alerts.md#collectorkafkalagging'
  - name: CollectorKafkaMessagesSkipped
    interval: 1m
    input_series:
      - series: 'collector_source_kafka_skipped_messages_total{job="cluster",instance="a",component_id="loki.source.kafka.in",topic="logs",reason="retention"}'
        values: '_x18 7x40'
      - series: 'collector_source_kafka_skipped_messages_total{job="cluster",instance="recovered",component_id="loki.source.kafka.in",topic="logs",reason="retention"}'
        values: '9x60'
    alert_rule_test:
      - alertname: CollectorKafkaMessagesSkipped
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: cluster, instance: a, component_id: loki.source.kafka.in, topic: logs, reason: retention, severity: critical}
            exp_annotations:
              summary: 'A Kafka source skipped messages.'
              description: 'loki.source.kafka.in on a skipped 7 messages of logs in the last 15 minutes (retention).'
              runbook_url: 'docs/operate/alerts.md#collectorkafkamessagesskipped'
  - name: CollectorRateLimitExceeded
    interval: 1m
    input_series:
      - series: 'collector_rate_limit_dropped_total{job="cluster",instance="a",component_id="c",value="ads",unit="bytes"}'
        values: '0+9x60'
      - series: 'collector_rate_limit_dropped_total{job="cluster",instance="a",component_id="c",value="shop",unit="bytes"}'
        values: '9x60'
    alert_rule_test:
      - alertname: CollectorRateLimitExceeded
        eval_time: 8m
      - alertname: CollectorRateLimitExceeded
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: cluster, component_id: c, value: ads, unit: bytes, severity: warning}
            exp_annotations:
              summary: 'A rate limit of logs or OpenTelemetry data is exceeded.'
              description: 'c in cluster has been dropping bytes of "ads" for 15 minutes.'
              runbook_url: 'docs/operate/alerts.md#collectorratelimitexceeded'
  - name: CollectorTeamOverBudget
    interval: 1m
    input_series:
      - series: 'collector_team_namespace_info{job="cluster",instance="a",namespace="monitoring",team_namespace="ads-eu",team="ads"}'
        values: '1x60'
      - series: 'collector_team_namespace_info{job="cluster",instance="b",namespace="monitoring",team_namespace="ads-eu",team="ads"}'
        values: '1x60'
      - series: 'collector_team_namespace_info{job="cluster",instance="a",namespace="monitoring",team_namespace="ads-us",team="ads"}'
        values: '1x60'
      - series: 'collector_team_namespace_info{job="cluster",instance="a",namespace="monitoring",team_namespace="shop",team="shop"}'
        values: '1x60'
      - series: 'collector_team_namespace_info{job="cluster",instance="a",namespace="monitoring",team_namespace="stock",team="stock"}'
        values: '1x60'
      - series: 'collector_prometheus_limit_dropped_samples_total{job="cluster",instance="a",value="ads"}'
        values: '0+9x60'
      - series: 'collector_rate_limit_dropped_total{job="cluster",instance="a",component_id="c",value="shop",unit="bytes"}'
        values: '0+9x60'
      - series: 'collector_rate_limit_dropped_total{job="cluster",instance="a",component_id="c",value="shop",unit="spans"}'
        values: '0+9x60'
      - series: 'collector_rate_limit_dropped_total{job="cluster",instance="a",component_id="c",value="stock",unit="bytes"}'
        values: '9x60'
    alert_rule_test:
      - alertname: CollectorTeamOverBudget
        eval_time: 8m
      - alertname: CollectorTeamOverBudget
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: cluster, team: ads, namespace: ads-eu, budget: series, severity: warning}
            exp_annotations:
              summary: 'A team exceeds its budget.'
              description: 'Team ads has exceeded its budget of series for 10 minutes. The excess is dropped.'
              runbook_url: 'docs/operate/alerts.md#collectorteamoverbudget'
          - exp_labels: {job: cluster, team: ads, namespace: ads-us, budget: series, severity: warning}
            exp_annotations:
              summary: 'A team exceeds its budget.'
              description: 'Team ads has exceeded its budget of series for 10 minutes. The excess is dropped.'
              runbook_url: 'docs/operate/alerts.md#collectorteamoverbudget'
          - exp_labels: {job: cluster, team: shop, namespace: shop, budget: log bytes, severity: warning}
            exp_annotations:
              summary: 'A team exceeds its budget.'
              description: 'Team shop has exceeded its budget of log bytes for 10 minutes. The excess is dropped.'
              runbook_url: 'docs/operate/alerts.md#collectorteamoverbudget'
          - exp_labels: {job: cluster, team: shop, namespace: shop, budget: spans, severity: warning}
            exp_annotations:
              summary: 'A team exceeds its budget.'
              description: 'Team shop has exceeded its budget of spans for 10 minutes. The excess is dropped.'
              runbook_url: 'docs/operate/alerts.md#collectorteamoverbudget'
  - name: CollectorMonitorNotWorking
    interval: 1m
    input_series:
      - series: 'collector_operator_monitor_problem{job="cluster",instance="a",namespace="monitoring",monitor_namespace="ads",monitor="web",reason="NoTargets"}'
        values: '1x60'
      - series: 'collector_operator_monitor_problem{job="cluster",instance="b",namespace="monitoring",monitor_namespace="ads",monitor="web",reason="NoTargets"}'
        values: '1x60'
    alert_rule_test:
      - alertname: CollectorMonitorNotWorking
        eval_time: 8m
      - alertname: CollectorMonitorNotWorking
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: cluster, namespace: ads, monitor: web, reason: NoTargets, severity: info}
            exp_annotations:
              summary: 'A monitor is invalid, exceeds a limit or has no targets.'
              description: 'web in ads has had the problem NoTargets for 15 minutes.'
              runbook_url: 'docs/operate/alerts.md#collectormonitornotworking'
  - name: CollectorNamespaceWithoutTeam
    interval: 1m
    input_series:
      - series: 'collector_team_namespace_info{job="cluster",instance="a",namespace="monitoring",team_namespace="shop",team="shop"}'
        values: '1x60'
      - series: 'collector_team_namespace_info{job="cluster",instance="a",namespace="monitoring",team_namespace="trial",team=""}'
        values: '1x60'
      - series: 'collector_team_namespace_info{job="cluster",instance="a",namespace="monitoring",team_namespace="kube-system",team=""}'
        values: '1x60'
    alert_rule_test:
      - alertname: CollectorNamespaceWithoutTeam
        eval_time: 8m
      - alertname: CollectorNamespaceWithoutTeam
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: cluster, namespace: trial, severity: info}
            exp_annotations:
              summary: 'A namespace has no team.'
              description: 'trial lacks the label that names its team, so its data goes to the default tenant.'
              runbook_url: 'docs/operate/alerts.md#collectornamespacewithoutteam'
