cases:
  - name: primary-and-standby
    server: postgres
    quiet: 12
    files:
      series.alloy: {file: series.alloy}
      queries.yaml: |
        orders:
          master: true
          query: >
            SELECT state, paid, count(*) AS count, sum(total) AS total, max(created) AS latest, min(created)::date AS day,
            bool_or(paid) AS any_paid, NULL::int AS missing, 1 AS hidden, 2 AS undeclared FROM orders GROUP BY 1, 2
          metrics:
            - state: {usage: LABEL}
            - paid: {usage: LABEL}
            - count: {usage: COUNTER}
            - total: {usage: GAUGE}
            - latest: {usage: GAUGE}
            - day: {usage: GAUGE}
            - any_paid: {usage: GAUGE}
            - missing: {usage: GAUGE}
            - hidden: {usage: DISCARD}
        each:
          query: SELECT current_database() AS datname, 1.50 AS ratio, 2.5::float8 AS factor, '12.5' AS text, 250 AS wait
          cache_seconds: 60
          metrics:
            - datname: {usage: LABEL}
            - ratio: {usage: LABEL}
            - factor: {usage: LABEL}
            - text: {usage: GAUGE}
            - wait: {usage: DURATION}
        latency:
          master: true
          query: >
            SELECT ARRAY[1, 2.5]::float8[] AS seconds, ARRAY[3, 5]::bigint[] AS seconds_bucket, 9.5 AS seconds_sum, 6 AS seconds_count
          metrics:
            - seconds: {usage: HISTOGRAM}
    config: |
      import.file "series" {
        filename = "${DIR}/series.alloy"
      }

      prometheus.exporter.postgres "defaults" {
        data_source_names = ["postgresql://admin:secret@${HOST}:21002/shop?sslmode=disable"]
      }
      series.scrape "defaults" {
        config     = "defaults"
        targets    = prometheus.exporter.postgres.defaults.targets
        forward_to = [prometheus.relabel.stable.receiver]
      }

      prometheus.exporter.postgres "role" {
        data_source_names = ["postgresql://monitor:p%40ss%2Fword@${HOST}:21002/shop?sslmode=verify-full&sslrootcert=${DIR}/ca.crt"]
      }
      series.scrape "role" {
        config     = "role"
        targets    = prometheus.exporter.postgres.role.targets
        keep       = `pg_(database|roles|wal|scrape_collector_success|exporter_last_scrape_error).*`
        forward_to = [prometheus.relabel.stable.receiver]
      }

      prometheus.exporter.postgres "certificate" {
        data_source_names  = ["postgresql://client@${HOST}:21002/shop?sslmode=verify-ca&sslrootcert=${DIR}/ca.crt&sslcert=${DIR}/client.crt&sslkey=${DIR}/client.key"]
        enabled_collectors = ["wal"]
      }
      series.scrape "certificate" {
        config     = "certificate"
        targets    = prometheus.exporter.postgres.certificate.targets
        keep       = `pg_settings_ssl|pg_exporter_last_scrape_error`
        forward_to = [prometheus.relabel.stable.receiver]
      }

      prometheus.exporter.postgres "socket" {
        data_source_names  = ["postgresql://admin@/shop?host=${DIR}/pg&port=21002&sslmode=disable"]
        enabled_collectors = ["wal"]
      }
      series.scrape "socket" {
        config     = "socket"
        targets    = prometheus.exporter.postgres.socket.targets
        keep       = `pg_settings_port`
        forward_to = [prometheus.relabel.stable.receiver]
      }

      prometheus.exporter.postgres "wrong_password" {
        data_source_names = ["postgresql://admin:wrong@${HOST}:21002/shop?sslmode=disable"]
      }
      series.scrape "wrong_password" {
        config     = "wrong_password"
        targets    = prometheus.exporter.postgres.wrong_password.targets
        forward_to = [prometheus.relabel.stable.receiver]
      }

      prometheus.exporter.postgres "standby" {
        data_source_names        = ["postgresql://admin:secret@${HOST}:21003/shop?sslmode=disable"]
        disable_settings_metrics = true
        enabled_collectors       = ["replication", "replication_slot", "stat_wal_receiver", "wal"]
      }
      series.scrape "standby" {
        config     = "standby"
        targets    = prometheus.exporter.postgres.standby.targets
        keep       = `pg_(replication|stat_wal|stat_replication|wal|settings|scrape_collector_success|exporter_last_scrape_error).*`
        forward_to = [prometheus.relabel.stable.receiver]
      }

      prometheus.exporter.postgres "extra" {
        data_source_names  = ["postgresql://admin:secret@${HOST}:21002/shop?sslmode=disable"]
        enabled_collectors = [
          "buffercache_summary", "database_wraparound", "long_running_transactions", "postmaster",
          "stat_activity_autovacuum", "stat_checkpointer", "stat_statements", "statio_user_indexes", "xlog_location",
        ]
        stat_statements {
          include_query     = true
          query_length      = 30
          exclude_users     = ["admin", "client", "monitor", "postgres"]
          exclude_databases = ["billing"]
        }
      }
      series.scrape "extra" {
        config     = "extra"
        targets    = prometheus.exporter.postgres.extra.targets
        keep       = `pg_(buffercache|database|long|postmaster|stat_check|stat_statements|statio|xlog|scrape_collector_success).*`
        forward_to = [prometheus.relabel.stable.receiver]
      }

      prometheus.exporter.postgres "custom" {
        data_source_names          = ["postgresql://admin:secret@${HOST}:21002/shop?sslmode=disable"]
        disable_default_metrics    = true
        custom_queries_config_path = "${DIR}/queries.yaml"
        autodiscovery {
          enabled           = true
          database_denylist = ["hardened", "billing"]
        }
      }
      series.scrape "custom" {
        config     = "custom"
        targets    = prometheus.exporter.postgres.custom.targets
        keep       = `(orders|each|latency|pg_(exporter|stat|settings_port|scrape)).*`
        forward_to = [prometheus.relabel.stable.receiver]
      }

      // The exporters' own sessions and locks depend on timing. They use the databases `shop` and `postgres`.
      prometheus.relabel "stable" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          action        = "drop"
          source_labels = ["__name__", "datname"]
          regex         = "pg_(stat_activity_.*|locks_count);(shop|postgres)"
        }
      }
    ignore:
      - {name: '.*_build_info', field: 'labels\[(branch|goarch|goos|goversion|revision|tags|version)\]'}
      - {name: pg_static, field: 'labels\[version\]'}
      # Process IDs.
      - {name: 'pg_stat_replication_.*', field: 'labels\[slot_name\]|value'}
      # Activity, times and sizes.
      - {name: 'scrape_.*|pg_exporter_scrapes_total|pg_(exporter|scrape)_.*_duration_seconds|pg_stat_activity_max_tx_duration', field: value}
      - {name: 'pg_(buffercache|stat_bgwriter|stat_checkpointer|statio|stat_wal_receiver|wal|postmaster|long_running)_.*', field: value}
      - {name: 'pg_stat_database_(active.*|blk.*|numbackends|tup_.*|xact_.*|stats_reset)|pg_database_(size|wraparound).*', field: value}
      - {name: 'pg_replication_(lag|last_replay)_seconds|pg_replication_slots?_.*(lsn|bytes).*', field: value}
      - {name: 'pg_stat_user_tables_(seq_.*|n_(dead|live)_tup)|pg_stat_statements_.*seconds_total', field: value}
      # Settings that depend on the machine.
      - {name: 'pg_settings_(max_stack_depth_bytes|shared_memory_size.*|tcp_.*)', field: value}
  - name: idle-sessions-and-durations
    server: postgres
    quiet: 12
    files:
      series.alloy: {file: series.alloy}
      queries.yaml: |
        lock:
          query: SELECT '250ms' AS wait, 1 AS count
          metrics:
            - wait: {usage: DURATION}
            - count: {usage: GAUGE}
    config: |
      import.file "series" {
        filename = "${DIR}/series.alloy"
      }

      prometheus.exporter.postgres "extra" {
        data_source_names          = ["postgresql://admin:secret@${HOST}:21002/shop?sslmode=disable&application_name=watcher"]
        enabled_collectors         = ["process_idle"]
        custom_queries_config_path = "${DIR}/queries.yaml"
      }
      series.scrape "extra" {
        config     = "extra"
        targets    = prometheus.exporter.postgres.extra.targets
        keep       = `pg_process_idle_seconds_count|lock_.*`
        forward_to = [prometheus.remote_write.out.receiver]
      }
differences:
  - summary: "`pg_process_idle_seconds` has a histogram for each state and application. Alloy reports only one of them."
    reason: Alloy reads only the first row of the result, so the other idle sessions are missing.
    cases: [idle-sessions-and-durations]
  - summary: A `DURATION` column of a custom PostgreSQL query may contain text such as `250ms`. Alloy drops the value.
    reason: Such text is the purpose of `DURATION`, and numbers give the same result in both.
    cases: [idle-sessions-and-durations]
