# The reference settings repeat Alloy's defaults where they differ from those of the OpenTelemetry Collector.
defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output { traces = [otelcol.connector.spanmetrics.p.input] }
    }
    otelcol.connector.spanmetrics "p" {
      ${ARGUMENTS}
      output { metrics = [otelcol.exporter.otlphttp.out.input] }
    }
  otelcol: |
    receivers:
      otlp: {protocols: {http: {endpoint: "${IN}"}}}
    connectors:
      span_metrics: ${SETTINGS}
    exporters:
      otlp_http: {endpoint: "http://${SINK}"}
    service:
      telemetry: {metrics: {level: none}}
      pipelines:
        traces/in: {receivers: [otlp], exporters: [span_metrics]}
        metrics/out: {receivers: [span_metrics], exporters: [otlp_http]}
  quiet: 3
  send:
    - otlp:
        resourceSpans:
          - resource:
              attributes: [{key: service.name, value: {stringValue: shop}}, {key: zone, value: {stringValue: a}}, {key: pod, value: {stringValue: "1"}}]
            scopeSpans:
              - scope: {name: lib, version: "1"}
                spans:
                  - {name: get, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000002000000", kind: 2, spanId: "0102030405060708", attributes: [{key: code, value: {intValue: 200}}, {key: zone, value: {stringValue: span}}]}
                  - {name: get, traceId: c81e728d9d4c2f636f067f89cc14862c, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000007300000", kind: 2, spanId: "0102030405060708", attributes: [{key: code, value: {stringValue: "200"}}, {key: zone, value: {stringValue: span}}]}
                  - name: get
                    traceId: eccbc87e4b5ce2fe28308fd9f2a7baf3
                    startTimeUnixNano: "1700000000000000000"
                    endTimeUnixNano: "1700000001400000000"
                    kind: 2
                    status: {code: 2}
                    events: [{name: exception, attributes: [{key: type, value: {stringValue: io}}, {key: code, value: {intValue: 1}}]}, {name: retry}]
                    spanId: "0102030405060708"
                    attributes: [{key: code, value: {intValue: 500}}]
                  - {name: poll, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000020000000000"}
                  - {name: poll, traceId: a87ff679a2f3e71d9181a67b7542122c, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1699999999999000000", spanId: "0102030405060708"}
                  - {name: poll, traceId: e4da3b7fbbce2345d7772b0674a318d5, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000000009000", spanId: "0102030405060708"}
          - resource:
              attributes: [{key: service.name, value: {stringValue: shop}}, {key: zone, value: {stringValue: a}}, {key: pod, value: {stringValue: "2"}}]
            scopeSpans:
              - scope: {name: plain}
                spans:
                  - {name: put, traceId: "1679091c5a880faf6fb5e6087eb1b2dc", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000057000000", kind: 3, status: {code: 1}, spanId: "0102030405060708"}
          - resource: {attributes: [{key: pod, value: {stringValue: "3"}}]}
            scopeSpans:
              - spans:
                  - {name: unnamed, traceId: "8f14e45fceea167a5a36dedd4bea2543", startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000"}
cases:
  - name: defaults
    with:
      ARGUMENTS: |
        metrics_flush_interval = "500ms"
        histogram {
          explicit {}
        }
      SETTINGS: "{\"metrics_flush_interval\": \"500ms\", \"histogram\": {\"explicit\": {\"buckets\": [\"2ms\", \"4ms\", \"6ms\", \"8ms\", \"10ms\", \"50ms\", \"100ms\", \"200ms\", \"400ms\", \"800ms\", \"1s\", \"1400ms\", \"2s\", \"5s\", \"10s\", \"15s\"]}}, \"exclude_dimensions\": [\"collector.instance.id\"]}"
  - name: dimensions
    with:
      ARGUMENTS: |
        metrics_flush_interval = "500ms"
        namespace                     = ""
        exclude_dimensions            = ["span.kind", "zone"]
        include_instrumentation_scope = ["lib", "plain"]
        dimension { name = "code" }
        dimension { name = "zone" }
        dimension {
          name    = "absent"
          default = "none"
        }
        calls_dimension { name = "pod" }
        histogram {
          unit = "s"
          dimension {
            name    = "other"
            default = ""
          }
          explicit { buckets = ["9us", "7300us", "57ms", "1400ms"] }
        }
        events {
          enabled = true
          dimension { name = "type" }
        }
      SETTINGS: "{\"metrics_flush_interval\": \"500ms\", \"histogram\": {\"unit\": \"s\", \"dimensions\": [{\"name\": \"other\", \"default\": \"\"}], \"explicit\": {\"buckets\": [\"9us\", \"7300us\", \"57ms\", \"1400ms\"]}}, \"namespace\": \"\", \"exclude_dimensions\": [\"span.kind\", \"zone\", \"collector.instance.id\"], \"include_instrumentation_scope\": [\"lib\", \"plain\"], \"dimensions\": [{\"name\": \"code\"}, {\"name\": \"zone\"}, {\"name\": \"absent\", \"default\": \"none\"}], \"calls_dimensions\": [{\"name\": \"pod\"}], \"events\": {\"enabled\": true, \"dimensions\": [{\"name\": \"type\"}]}}"
  - name: exponential
    with:
      ARGUMENTS: |
        metrics_flush_interval = "500ms"
        resource_metrics_key_attributes = ["service.name"]
        histogram {
          exponential { max_size = 10 }
        }
      SETTINGS: "{\"metrics_flush_interval\": \"500ms\", \"histogram\": {\"exponential\": {\"max_size\": 10}}, \"resource_metrics_key_attributes\": [\"service.name\"], \"exclude_dimensions\": [\"collector.instance.id\"]}"
  - name: delta-with-exemplars
    with:
      ARGUMENTS: |
        metrics_flush_interval = "500ms"
        aggregation_temporality       = "DELTA"
        aggregation_cardinality_limit = 2
        histogram {
          explicit { buckets = ["5ms"] }
        }
        exemplars {
          enabled            = true
          max_per_data_point = 1
        }
        events {
          enabled = true
          dimension { name = "code" }
        }
      SETTINGS: "{\"metrics_flush_interval\": \"500ms\", \"histogram\": {\"explicit\": {\"buckets\": [\"5ms\"]}}, \"aggregation_temporality\": \"AGGREGATION_TEMPORALITY_DELTA\", \"aggregation_cardinality_limit\": 2, \"exemplars\": {\"enabled\": true, \"max_per_data_point\": 1}, \"events\": {\"enabled\": true, \"dimensions\": [{\"name\": \"code\"}]}, \"exclude_dimensions\": [\"collector.instance.id\"]}"
  - name: evicted-resources
    with:
      ARGUMENTS: |
        metrics_flush_interval = "500ms"
        aggregation_temporality     = "DELTA"
        resource_metrics_cache_size = 1
        histogram {
          disable = true
          explicit {}
        }
      SETTINGS: "{\"metrics_flush_interval\": \"500ms\", \"histogram\": {\"disable\": true}, \"aggregation_temporality\": \"AGGREGATION_TEMPORALITY_DELTA\", \"resource_metrics_cache_size\": 1, \"exclude_dimensions\": [\"collector.instance.id\"]}"
  - name: sampled-spans
    with:
      ARGUMENTS: |
        metrics_flush_interval = "500ms"
        histogram {
          explicit { buckets = ["5ms"] }
        }
      SETTINGS: "{\"metrics_flush_interval\": \"500ms\", \"histogram\": {\"explicit\": {\"buckets\": [\"5ms\"]}}, \"exclude_dimensions\": [\"collector.instance.id\"]}"
    send:
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: service.name, value: {stringValue: shop}}]}
              scopeSpans:
                - spans:
                    - {name: "ot=th:8", traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000002000000", traceState: "ot=th:8"}
                    - {name: "ot=th:c;rv:ffffffffffffff,a=1", traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000002000000", traceState: "ot=th:c;rv:ffffffffffffff,a=1"}
                    - {name: "ot=th:0", traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000002000000", traceState: "ot=th:0"}
                    - {name: "ot=th:zz", traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000002000000", traceState: "ot=th:zz"}
                    - {name: "a=1", traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000002000000", traceState: "a=1"}
