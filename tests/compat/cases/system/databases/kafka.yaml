defaults:
  server: kafka
  quiet: 12
  files:
    series.alloy: {file: series.alloy}
  ignore:
    - {name: '.*_build_info', field: 'labels\[(branch|goarch|goos|goversion|revision|tags|version)\]'}
cases:
  - name: broker
    config: |
      import.file "series" {
        filename = "${DIR}/series.alloy"
      }

      prometheus.exporter.kafka "defaults" {
        kafka_uris           = ["${HOST}:21002"]
        groups_exclude_regex = "^consumer$"
        topics_exclude_regex = "^__"
      }
      series.scrape "defaults" {
        config     = "defaults"
        targets    = prometheus.exporter.kafka.defaults.targets
        forward_to = [prometheus.remote_write.out.receiver]
      }

      prometheus.exporter.kafka "filters" {
        kafka_uris           = ["${HOST}:21002"]
        instance             = "main"
        kafka_cluster_name   = "shop"
        kafka_version        = "3.6.0"
        offset_show_all      = false
        topics_filter_regex  = "^[oe]"
        topics_exclude_regex = "mpt"
        groups_filter_regex  = "class|inactive"
      }
      series.scrape "filters" {
        config     = "filters"
        targets    = prometheus.exporter.kafka.filters.targets
        forward_to = [prometheus.remote_write.out.receiver]
      }

      prometheus.exporter.kafka "plain" {
        kafka_uris          = ["${HOST}:21003"]
        use_tls             = true
        ca_file             = "${DIR}/ca.crt"
        use_sasl            = true
        sasl_mechanism      = "plain"
        sasl_username       = "monitor"
        sasl_password       = "secret"
        groups_filter_regex = "inactive"
        topics_filter_regex = "orders"
      }
      series.scrape "plain" {
        config     = "plain"
        targets    = prometheus.exporter.kafka.plain.targets
        keep       = `kafka_(broker.*|consumergroup_uncommitted_offsets_sum)`
        forward_to = [prometheus.remote_write.out.receiver]
      }

      prometheus.exporter.kafka "scram" {
        kafka_uris          = ["${HOST}:21003"]
        use_tls             = true
        ca_file             = "${DIR}/ca.crt"
        use_sasl            = true
        sasl_mechanism      = "scram-sha512"
        sasl_username       = "monitor"
        sasl_password       = "secret"
        groups_filter_regex = "inactive"
        topics_filter_regex = "orders"
      }
      series.scrape "scram" {
        config     = "scram"
        targets    = prometheus.exporter.kafka.scram.targets
        keep       = `kafka_(broker.*|consumergroup_uncommitted_offsets_sum)`
        forward_to = [prometheus.remote_write.out.receiver]
      }
  - name: consumer-protocol
    config: |
      import.file "series" {
        filename = "${DIR}/series.alloy"
      }

      prometheus.exporter.kafka "defaults" {
        kafka_uris          = ["${HOST}:21002"]
        groups_filter_regex = "^consumer$"
      }
      series.scrape "defaults" {
        config     = "defaults"
        targets    = prometheus.exporter.kafka.defaults.targets
        keep       = `kafka_consumergroup_.*`
        forward_to = [prometheus.remote_write.out.receiver]
      }
differences:
  - summary: For a Kafka consumer group with `group.protocol=consumer`, `kafka_consumergroup_members` is the number of members. Alloy reports 0.
    reason: Alloy uses a request that describes only groups with the classic protocol.
    cases: [consumer-protocol]
