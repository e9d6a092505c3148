defaults:
  server: kafka
  quiet: 15
cases:
  - name: labels-and-encodings
    config: |
      loki.relabel "meta" {
        forward_to = []
        rule {
          action = "labelmap"
          regex  = "__meta_kafka_(topic|partition|group_id|message_key|message_offset)"
        }
      }
      loki.source.kafka "orders" {
        brokers       = ["${HOST}:21002"]
        topics        = ["^ord"]
        labels        = {job = "kafka"}
        relabel_rules = loki.relabel.meta.rules
        forward_to    = [loki.write.out.receiver]
      }

      otelcol.receiver.otlp "in" {
        http {
          endpoint = "${IN}"
        }
        output {
          logs = [otelcol.exporter.kafka.raw.input]
        }
      }
      otelcol.exporter.kafka "raw" {
        brokers          = ["${HOST}:21002"]
        protocol_version = "2.4.0"
        logs {
          topic    = "empty"
          encoding = "raw"
        }
      }
      otelcol.receiver.kafka "text" {
        brokers          = ["${HOST}:21002"]
        protocol_version = "2.4.0"
        initial_offset   = "earliest"
        logs {
          topics   = ["empty"]
          encoding = "text"
        }
        output {
          logs = [otelcol.exporter.otlphttp.out.input]
        }
      }
    send:
      - otlp:
          resourceLogs:
            - scopeLogs:
                - logRecords:
                    - body: {stringValue: tea}
                    - body: {intValue: '2'}
                    - body: {bytesValue: Y3Vw}
                    - body: {kvlistValue: {values: [{key: hot, value: {boolValue: true}}]}}
