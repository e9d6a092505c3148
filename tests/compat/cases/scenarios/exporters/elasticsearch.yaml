# The responses in elasticsearch/ are from OpenSearch 2.19.7. Zeros in the statistics were replaced with distinct
# numbers, so that swapped fields change the output. The ignored values depend on the time and number of scrapes.
# The labels of the build_info series describe the build and the machine.
defaults:
  config: |
    prometheus.exporter.elasticsearch "e" {
      address = "http://${SERVER}"
      all = true
      indices = true
      indices_settings = true
      cluster_settings = true
      shards = true
      snapshots = true
      data_stream = true
      slm = true
    }
    prometheus.scrape "s" {
      targets         = prometheus.exporter.elasticsearch.e.targets
      scrape_interval = "2s"
      scrape_timeout  = "2s"
      forward_to      = [prometheus.remote_write.out.receiver]
    }
  serve:
    - {path: /, body: {file: elasticsearch/info.json}}
    - {path: /_cluster/health, record: [Authorization], body: {file: elasticsearch/health.json}}
    - {path: /_nodes/_local/stats, record: [], body: {file: elasticsearch/nodes.json}}
    - {path: /_nodes/stats, record: [], body: {file: elasticsearch/nodes.json}}
    - {path: /_all/_stats, contains: [level=shards], body: {file: elasticsearch/shards.json}}
    - {path: /_all/_stats, body: {file: elasticsearch/indices.json}}
    - {path: /_alias, body: {file: elasticsearch/aliases.json}}
    - {path: /_snapshot, body: {file: elasticsearch/repositories.json}}
    - {path: /_snapshot/copies/_all, body: {file: elasticsearch/snapshots.json}}
    - {path: /_cluster/settings, body: {file: elasticsearch/settings.json}}
    - {path: /_data_stream/*/_stats, body: {file: elasticsearch/streams.json}}
    - {path: /_data_stream/%2A/_stats, body: {file: elasticsearch/streams.json}}
    - {path: /_all/_settings, body: {file: elasticsearch/index-settings.json}}
    - {path: /_slm/status, body: {json: {operation_mode: RUNNING}}}
    - {path: /_slm/stats, body: {json: {retention_runs: 1, retention_failed: 2, retention_timed_out: 3, retention_deletion_time: 1.4s, retention_deletion_time_millis: 1404, total_snapshots_taken: 5, total_snapshots_failed: 6,
          total_snapshots_deleted: 7, total_snapshot_deletion_failures: 8, policy_stats: [{policy: daily, snapshots_taken: 9, snapshots_failed: 10, snapshots_deleted: 11, snapshot_deletion_failures: 12}]}}}
  quiet: 3
  ignore:
    - {name: .*_build_info, field: 'labels\[(version|revision|branch|tags|go.*)\]'}
    - {name: .*_(total_scrapes|json_parse_failures|last_retrieval_(success|failure)_ts), field: value}
cases:
  - {name: all-collectors}
  - name: failed-requests
    serve:
      - {path: /, body: {file: elasticsearch/info.json}}
      - {path: /_cluster/health, body: '{'}
      - {path: /_nodes/stats, status: 500}
      - {path: /_all/_stats, body: {file: elasticsearch/shards.json}}
      - {path: /_snapshot, body: {file: elasticsearch/repositories.json}}
      - {path: /_slm/stats, body: {json: {retention_runs: 1, retention_failed: 2, retention_timed_out: 3, retention_deletion_time: 1.4s, retention_deletion_time_millis: 1404, total_snapshots_taken: 5, total_snapshots_failed: 6,
            total_snapshots_deleted: 7, total_snapshot_deletion_failures: 8, policy_stats: [{policy: daily, snapshots_taken: 9, snapshots_failed: 10, snapshots_deleted: 11, snapshot_deletion_failures: 12}]}}}
    config: |
      prometheus.exporter.elasticsearch "e" {
        address = "http://${SERVER}"
        all = true
        indices = true
        shards = true
        snapshots = true
        data_stream = true
        slm = true
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.elasticsearch.e.targets
        scrape_interval = "2s"
        scrape_timeout  = "2s"
        forward_to      = [prometheus.relabel.keep.receiver]
      }
      // Keeps the recordings small. `scrape_samples_scraped` still counts all series.
      prometheus.relabel "keep" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          source_labels = ["__name__"]
          regex         = "scrape_samples_scraped|.*_up|.*_failures|.*_docs_primary|.*_slm_.*|.*clusterinfo.*"
          action        = "keep"
        }
      }
  - name: failed-settings
    serve:
      - {path: /, body: {file: elasticsearch/info.json}}
    config: |
      prometheus.exporter.elasticsearch "e" {
        address = "http://${SERVER}"
        cluster_settings = true
        indices_settings = true
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.elasticsearch.e.targets
        scrape_interval = "1s"
        scrape_timeout  = "1s"
        forward_to      = [prometheus.relabel.keep.receiver]
      }
      // Keeps the recordings small. `scrape_samples_scraped` still counts all series.
      prometheus.relabel "keep" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          source_labels = ["__name__"]
          regex         = "scrape_samples_scraped|.*settings.*"
          action        = "keep"
        }
      }
  - name: unreachable
    config: |
      prometheus.exporter.elasticsearch "e" {
        address = "http://${HOST}:21009"
        all = true
        indices = true
        shards = true
        snapshots = true
        data_stream = true
        slm = true
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.elasticsearch.e.targets
        scrape_interval = "1s"
        scrape_timeout  = "1s"
        forward_to      = [prometheus.remote_write.out.receiver]
      }
  - name: arguments
    vary: [prometheus.exporter.elasticsearch]
    vary_except: ['> ca =', client_, ssl_, _file, '700ms']
    config: |
      prometheus.exporter.elasticsearch "e" {
        address = "http://${SERVER}"
        indices = true
        basic_auth {
          username = "ann"
          password = "sesame"
        }
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.elasticsearch.e.targets
        scrape_interval = "2s"
        scrape_timeout  = "2s"
        forward_to      = [prometheus.relabel.keep.receiver]
      }
      // Keeps the recordings small. `scrape_samples_scraped` still counts all series.
      prometheus.relabel "keep" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          source_labels = ["__name__"]
          regex         = "scrape_samples_scraped|.*_up|.*aliases|.*docs_primary"
          action        = "keep"
        }
      }
differences:
  - summary: If a request for Elasticsearch settings fails, their metrics are absent. Alloy reports 0.
    reason: A 0 would claim that shard allocation is enabled and that no index is read-only.
    cases: [failed-settings]
