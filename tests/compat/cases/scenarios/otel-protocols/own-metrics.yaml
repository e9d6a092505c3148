cases:
  # Covers the families and labels that both agents expose. docs/reference/migration.md lists the others, which the
  # relabeling rules remove.
  - name: shared-families
    quiet: 9
    config: |
      otelcol.receiver.otlp "in" {
        http { endpoint = "${IN}" }
        output { traces = [otelcol.processor.filter.p.input] }
      }
      otelcol.processor.filter "p" {
        traces { span = ["name == \"bare\""] }
        output { traces = [otelcol.processor.batch.p.input] }
      }
      otelcol.processor.batch "p" {
        output { traces = [otelcol.exporter.otlp.hop.input] }
      }
      otelcol.exporter.otlp "hop" {
        client {
          endpoint = "${HOST}:21002"
          tls { insecure = true }
        }
      }
      otelcol.receiver.otlp "second" {
        grpc { endpoint = "${HOST}:21002" }
        output { traces = [otelcol.exporter.otlphttp.out.input, otelcol.exporter.debug.log.input] }
      }
      otelcol.exporter.debug "log" { }
      prometheus.scrape "agent" {
        targets         = [{__address__ = "${AGENT}"}]
        scrape_interval = "1s"
        scrape_timeout  = "1s"
        forward_to      = [prometheus.relabel.shared.receiver]
      }
      prometheus.relabel "shared" {
        rule {
          source_labels = ["__name__"]
          regex         = "otelcol_(receiver_(accepted|refused|failed)_spans|exporter_sent_spans|processor_(incoming_items|outgoing_items|filter_spans_filtered|batch_timeout_trigger_send))_total|otelcol_(exporter_queue|processor_batch)_batch_send_size_(sum|count)|(rpc_(client|server)_call|http_(client|server)_request)_duration_seconds_count|(http_(client_request|server_request|server_response)_body_size_bytes|otelcol_processor_internal_duration_seconds)_count"
          action        = "keep"
        }
        rule {
          regex  = "otel_scope_.*|network_protocol_.*|url_scheme|data_type|url"
          action = "labeldrop"
        }
        rule {
          source_labels = ["__name__"]
          regex         = "http_server_.*"
          target_label  = "server_address"
          replacement   = ""
        }
        rule {
          source_labels = ["__name__"]
          regex         = "http_server_.*"
          target_label  = "server_port"
          replacement   = ""
        }
        forward_to = [prometheus.remote_write.out.receiver]
      }
    send:
      - sleep: 1
      - http: {path: /v1/traces, body: {file: traces.json}}
