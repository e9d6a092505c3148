defaults:
  quiet: 12
  files:
    series.alloy: {file: series.alloy}
    script.lua: |
      return {"queued", tostring(redis.call("LLEN", "queue")), "ratio", "0.25"}
  config: |
    import.file "series" {
      filename = "${DIR}/series.alloy"
    }

    prometheus.exporter.redis "defaults" {
      redis_addr = "${HOST}:21002"
    }
    series.scrape "defaults" {
      config     = "defaults"
      targets    = prometheus.exporter.redis.defaults.targets
      forward_to = [prometheus.relabel.stable.receiver]
    }

    prometheus.exporter.redis "keys" {
      redis_addr          = "${HOST}:21002"
      namespace           = "cache"
      check_keys          = ["user:*", "db3=user:*"]
      check_single_keys   = ["queue", "tags", "scores", "profile", "visitors", "missing", "db0=events"]
      check_streams       = ["ev*"]
      count_keys          = ["user:*", "db3=*"]
      check_key_groups    = ["^(user):", "^(s)[ce]"]
      script_path         = "${KEY_SCRIPT}"
      incl_system_metrics = true
      ping_on_connect     = true
    }
    series.scrape "keys" {
      config     = "keys"
      targets    = prometheus.exporter.redis.keys.targets
      keep       = `cache_(key|stream|script|number|last_key|total_system|exporter_last).*`
      forward_to = [prometheus.relabel.stable.receiver]
    }

    prometheus.exporter.redis "no_values" {
      redis_addr           = "${HOST}:21002"
      check_single_keys    = ["user:1", "user:2"]
      check_single_streams = ["events"]
      export_key_values    = false
      config_command       = "-"
      script_paths         = ["${DIR}/script.lua"]
    }
    series.scrape "no_values" {
      config     = "no_values"
      targets    = prometheus.exporter.redis.no_values.targets
      keep       = `redis_(key_|stream_length|config_|script_).*`
      forward_to = [prometheus.relabel.stable.receiver]
    }

    prometheus.exporter.redis "acl" {
      redis_addr     = "redis://${HOST}:21002"
      redis_user     = "monitor"
      redis_password = "secret"
    }
    series.scrape "acl" {
      config     = "acl"
      targets    = prometheus.exporter.redis.acl.targets
      keep       = `redis_(db_keys|config_maxclients|exporter_last_scrape_error)`
      forward_to = [prometheus.relabel.stable.receiver]
    }

    prometheus.exporter.redis "wrong_password" {
      redis_addr     = "${HOST}:21002"
      redis_user     = "monitor"
      redis_password = "wrong"
    }
    series.scrape "wrong_password" {
      config     = "wrong_password"
      targets    = prometheus.exporter.redis.wrong_password.targets
      keep       = `redis_db_keys`
      forward_to = [prometheus.relabel.stable.receiver]
    }

    prometheus.exporter.redis "tls" {
      redis_addr           = "rediss://${HOST}:21003"
      tls_ca_cert_file     = "${DIR}/ca.crt"
      tls_client_cert_file = "${DIR}/client.crt"
      tls_client_key_file  = "${DIR}/client.key"
    }
    series.scrape "tls" {
      config     = "tls"
      targets    = prometheus.exporter.redis.tls.targets
      keep       = `redis_db_keys`
      forward_to = [prometheus.relabel.stable.receiver]
    }

    prometheus.exporter.redis "replica" {
      redis_addr = "${HOST}:21004"
    }
    series.scrape "replica" {
      config     = "replica"
      targets    = prometheus.exporter.redis.replica.targets
      keep       = `redis_(.*master.*|.*slave.*|repl.*|instance_info|db_keys)`
      forward_to = [prometheus.relabel.stable.receiver]
    }

    prometheus.exporter.redis "sentinel" {
      redis_addr = "${HOST}:21005"
    }
    series.scrape "sentinel" {
      config     = "sentinel"
      targets    = prometheus.exporter.redis.sentinel.targets
      forward_to = [prometheus.relabel.stable.receiver]
    }

    prometheus.exporter.redis "cluster" {
      redis_addr        = "${HOST}:21006"
      is_cluster        = true
      check_single_keys = ["user:9"]
    }
    series.scrape "cluster" {
      config     = "cluster"
      targets    = prometheus.exporter.redis.cluster.targets
      keep       = `redis_(cluster|key_|instance_info|db_keys).*`
      forward_to = [prometheus.relabel.stable.receiver]
    }

    // Other commands and the latency buckets depend on the exporters' own requests.
    prometheus.relabel "stable" {
      forward_to = [prometheus.remote_write.out.receiver]
      rule {
        action        = "keep"
        source_labels = ["cmd"]
        regex         = `|set|incr|xgroup\|create`
      }
      rule {
        action        = "keep"
        source_labels = ["le"]
        regex         = `|\+Inf`
      }
      rule {
        action        = "keep"
        source_labels = ["err"]
        regex         = "|ERR"
      }
      // Only the values of these metrics are independent of timing and the machine. The prefix exempts them from `ignore`.
      rule {
        source_labels = ["__name__"]
        regex         = string.join([
          "(redis|cache)_(up|exporter_last_scrape_error|instance_info|slave_(info|priority)|connected_slaves)",
          "redis_(aof_.*|cluster_.*|config_.*|db_keys.*|memory_max_bytes|master_link_up|replication_backlog_bytes|slowlog_.*)",
          "redis_(commands_(total|failed_calls_total|rejected_calls_total|latencies_usec_(bucket|count))|latency_percentiles_usec_count)",
          "redis_sentinel_(masters|tilt|master_(ckquorum_status|config_epoch|ok_.*|sentinels|setting_.*|slaves|status))",
          "(redis|cache)_(key_(size|value.*|group_count)|keys_count|number_of_distinct_key_groups|script_.*)",
          "(redis|cache)_stream_(.*_id|.*_pending|length|groups|group_(consumers|entries_read|lag)|radix_.*)",
        ], "|")
        target_label = "__name__"
        replacement  = "stable:$0"
      }
    }
  ignore:
    - {name: '.*_build_info', field: 'labels\[(branch|goarch|goos|goversion|revision|tags|version)\]'}
    - {name: 'stable:redis_instance_info', field: 'labels\[(os|process_id|run_id|master_replid|redis_build_id)\]'}
    - {name: '(redis|cache|scrape)_.*', field: value}
cases:
  - name: redis
    server: redis redis
    with: {KEY_SCRIPT: ""}
  - name: valkey
    server: redis valkey
    with: {KEY_SCRIPT: "${DIR}/script.lua"}
differences:
  - summary: Scripts of the Redis exporter run in database 0. In Alloy, they run in the last database that a key check selected.
    reason: The result of a script should not change when an unrelated key check is added.
    cases: [valkey]
