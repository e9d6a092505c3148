cases:
  - name: source-and-replica
    server: mysql
    quiet: 12
    env: {SSL_CERT_FILE: "${DIR}/ca.crt"}
    files:
      series.alloy: {file: series.alloy}
    config: |
      import.file "series" {
        filename = "${DIR}/series.alloy"
      }

      prometheus.exporter.mysql "defaults" {
        data_source_name = "admin:secret@(${HOST}:21002)/"
      }
      series.scrape "defaults" {
        config     = "defaults"
        targets    = prometheus.exporter.mysql.defaults.targets
        forward_to = [prometheus.relabel.stable.receiver]
      }

      prometheus.exporter.mysql "role" {
        data_source_name  = "monitor:p@ss/word@tcp(${HOST}:21002)/"
        enable_collectors = ["mysql.user", "binlog_size"]
      }
      series.scrape "role" {
        config     = "role"
        targets    = prometheus.exporter.mysql.role.targets
        keep       = `mysql_(exporter_collector_success|binlog_files|version_info)`
        forward_to = [prometheus.relabel.stable.receiver]
      }

      prometheus.exporter.mysql "tls" {
        data_source_name = "encrypted:secret@tcp(${HOST}:21002)/?tls=true"
        set_collectors   = ["global_variables"]
      }
      series.scrape "tls" {
        config     = "tls"
        targets    = prometheus.exporter.mysql.tls.targets
        keep       = `mysql_exporter_collector_success`
        forward_to = [prometheus.relabel.stable.receiver]
      }

      prometheus.exporter.mysql "socket" {
        data_source_name   = "root@unix(${DIR}/source.sock)/shop"
        disable_collectors = ["global_status", "slave_status"]
      }
      series.scrape "socket" {
        config     = "socket"
        targets    = prometheus.exporter.mysql.socket.targets
        keep       = `mysql_exporter_collector_success`
        forward_to = [prometheus.relabel.stable.receiver]
      }

      prometheus.exporter.mysql "wrong_password" {
        data_source_name = "admin:wrong@(${HOST}:21002)/"
      }
      series.scrape "wrong_password" {
        config     = "wrong_password"
        targets    = prometheus.exporter.mysql.wrong_password.targets
        forward_to = [prometheus.relabel.stable.receiver]
      }

      prometheus.exporter.mysql "replica" {
        data_source_name = "admin:secret@(${HOST}:21003)/"
        set_collectors   = [
          "slave_status", "perf_schema.replication_applier_status_by_worker", "perf_schema.replication_group_members",
          "perf_schema.replication_group_member_stats",
        ]
      }
      series.scrape "replica" {
        config     = "replica"
        targets    = prometheus.exporter.mysql.replica.targets
        forward_to = [prometheus.relabel.stable.receiver]
      }

      prometheus.exporter.mysql "extra" {
        data_source_name = "admin:secret@(${HOST}:21002)/"
        set_collectors   = [
          "auto_increment.columns", "binlog_size", "engine_innodb_status", "engine_tokudb_status", "heartbeat",
          "info_schema.clientstats", "info_schema.innodb_metrics", "info_schema.innodb_tablespaces", "info_schema.processlist",
          "info_schema.replica_host", "info_schema.schemastats", "info_schema.tables", "info_schema.tablestats",
          "info_schema.userstats", "mysql.user", "perf_schema.eventsstatements", "perf_schema.eventsstatementssum",
          "perf_schema.eventswaits", "perf_schema.file_events", "perf_schema.file_instances", "perf_schema.indexiowaits",
          "perf_schema.memory_events", "perf_schema.tableiowaits", "perf_schema.tablelocks", "slave_hosts", "sys.user_summary",
        ]
        heartbeat {
          database = "shop"
          table    = "heartbeat"
          utc      = true
        }
        info_schema.tables {
          databases = "shop"
        }
        mysql.user {
          privileges = true
        }
        perf_schema.file_instances {
          filter        = "shop/orders"
          remove_prefix = "${DIR}/source/"
        }
      }
      series.scrape "extra" {
        config     = "extra"
        targets    = prometheus.exporter.mysql.extra.targets
        forward_to = [prometheus.relabel.stable.receiver]
      }

      // Selects a few of the server's instruments, statements and sessions. The presence of the others depends on timing.
      prometheus.relabel "stable" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          action        = "keep"
          source_labels = ["event_name"]
          regex         = `|.*(innodb_data_file|sql/handler|sql/TABLE)`
        }
        rule {
          action        = "keep"
          source_labels = ["digest_text"]
          regex         = `|UPDATE .orders.*`
        }
        rule {
          action        = "keep"
          source_labels = ["mysql_user"]
          regex         = `|admin|monitor|root|replication`
        }
        rule {
          action        = "keep"
          source_labels = ["user"]
          regex         = `|root|replication`
        }
        rule {
          action        = "drop"
          source_labels = ["__name__", "command", "mysql_user"]
          regex         = "mysql_info_schema_processlist_.*;([^bd].*;|;(admin|monitor|root))"
        }
      }
    ignore:
      - {name: '.*_build_info', field: 'labels\[(branch|goarch|goos|goversion|revision|tags|version)\]'}
      # Activity, times and sizes.
      - {name: 'scrape_.*|.*_duration_seconds|mysql_heartbeat_now_.*|mysql_binlog_size_bytes|.*_tablespace_.*_bytes', field: value}
      - {name: 'mysql_(global_status|engine_innodb|sys|info_schema_(innodb_metrics|processlist))_.*', field: value}
      - {name: 'mysql_perf_schema_(.*seconds.*|.*latency.*|(file|memory|events_waits|events_statements_sum|table|index|.*_lock_waits)_.*)', field: value}
      - {name: 'mysql_slave_status_(.*_pos|relay_log_space|seconds_behind_.*)', field: value}
      # Defaults that depend on the machine.
      - {name: 'mysql_global_variables_(innodb_(.*_threads|page_cleaners|buffer_pool_instances)|open_files_limit|temptable_max_ram)', field: value}
differences:
  - summary: The MySQL collector `mysql.user` also reports `mysql_mysql_create_role_priv` and `mysql_mysql_drop_role_priv`.
    reason: The collector reports every privilege of the server. Alloy has a fixed list that predates roles.
    cases: [source-and-replica]
