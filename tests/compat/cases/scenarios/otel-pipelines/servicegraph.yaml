# The filter removes the points that only the case `no-failures` is about.
defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output { traces = [otelcol.connector.servicegraph.p.input] }
    }
    otelcol.connector.servicegraph "p" {
      metrics_flush_interval    = "1s"
      store_expiration_loop     = "500ms"
      latency_histogram_buckets = ["10ms", "1s"]
      store { ttl = "500ms" }
      ${ARGUMENTS}
      output { metrics = [otelcol.processor.filter.zeros.input] }
    }
    otelcol.processor.filter "zeros" {
      metrics { datapoint = [`metric.name == "${WITHOUT_ZEROS}" and value_int == 0`] }
      output { metrics = [otelcol.exporter.otlphttp.out.input] }
    }
  quiet: 4
  with: {WITHOUT_ZEROS: traces_service_graph_request_failed_total}
cases:
  - name: pairs
    with:
      ARGUMENTS: ""
    send:
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: service.name, value: {stringValue: "web"}}]}
              scopeSpans:
                - spans:
                    - {traceId: "00000000000000000000000000000001", spanId: "0000000000000001", kind: 3, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000250000000"}
                    - {traceId: "00000000000000000000000000000002", spanId: "0000000000000001", kind: 3, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000005000000", status: {code: 2}}
                    - {traceId: "00000000000000000000000000000003", spanId: "0000000000000001", kind: 4, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000005000000"}
                    - {traceId: "00000000000000000000000000000004", spanId: "0000000000000001", kind: 3, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000005000000", attributes: [{key: db.name, value: {stringValue: "orders"}}]}
                    - {traceId: "00000000000000000000000000000005", spanId: "0000000000000001", kind: 1, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000005000000"}
            - resource: {attributes: [{key: service.name, value: {stringValue: "cart"}}]}
              scopeSpans:
                - spans:
                    - {traceId: "00000000000000000000000000000001", spanId: "0000000000000002", parentSpanId: "0000000000000001", kind: 2, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000005000000"}
                    - {traceId: "00000000000000000000000000000002", spanId: "0000000000000002", parentSpanId: "0000000000000001", kind: 2, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000005000000"}
                    - {traceId: "00000000000000000000000000000003", spanId: "0000000000000002", parentSpanId: "0000000000000001", kind: 5, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000005000000"}
  - name: dimensions
    with:
      ARGUMENTS: |
        dimensions = ["code", "zone", "missing"]
    send:
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: service.name, value: {stringValue: "web"}}, {key: zone, value: {stringValue: "a"}}]}
              scopeSpans:
                - spans:
                    - {traceId: "00000000000000000000000000000001", spanId: "0000000000000001", kind: 3, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000250000000", attributes: [{key: code, value: {intValue: 200}}, {key: zone, value: {stringValue: "span"}}]}
                    - {traceId: "00000000000000000000000000000002", spanId: "0000000000000001", kind: 3, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000250000000", attributes: [{key: code, value: {stringValue: "200"}}]}
            - resource: {attributes: [{key: service.name, value: {stringValue: "cart"}}]}
              scopeSpans:
                - spans:
                    - {traceId: "00000000000000000000000000000001", spanId: "0000000000000002", parentSpanId: "0000000000000001", kind: 2, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000005000000", attributes: [{key: code, value: {intValue: 200}}]}
                    - {traceId: "00000000000000000000000000000002", spanId: "0000000000000002", parentSpanId: "0000000000000001", kind: 2, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000005000000", attributes: [{key: code, value: {intValue: 200}}]}
  - name: virtual-nodes
    with:
      ARGUMENTS: |
        virtual_node_extra_label = true
    send:
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: service.name, value: {stringValue: "web"}}, {key: db.system, value: {stringValue: "redis"}}]}
              scopeSpans:
                - spans:
                    - {traceId: "00000000000000000000000000000001", spanId: "0000000000000001", kind: 3, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000005000000", attributes: [{key: peer.service, value: {stringValue: "payments"}}]}
                    - {traceId: "00000000000000000000000000000002", spanId: "0000000000000001", kind: 3, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000005000000"}
                    - {traceId: "00000000000000000000000000000003", spanId: "0000000000000001", kind: 2, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000005000000"}
                    - {traceId: "00000000000000000000000000000004", spanId: "0000000000000001", parentSpanId: "0000000000000009", kind: 2, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000005000000"}
                    - {traceId: "00000000000000000000000000000005", spanId: "0000000000000001", kind: 3, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000005000000"}
            - resource: {attributes: [{key: service.name, value: {stringValue: "cart"}}]}
              scopeSpans:
                - spans:
                    - {traceId: "00000000000000000000000000000005", spanId: "0000000000000002", parentSpanId: "0000000000000001", kind: 2, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000005000000"}
  - name: no-failures
    with:
      ARGUMENTS: ""
      WITHOUT_ZEROS: none
    send:
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: service.name, value: {stringValue: "web"}}]}
              scopeSpans:
                - spans:
                    - {traceId: "00000000000000000000000000000001", spanId: "0000000000000001", kind: 3, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000005000000"}
            - resource: {attributes: [{key: service.name, value: {stringValue: "cart"}}]}
              scopeSpans:
                - spans:
                    - {traceId: "00000000000000000000000000000001", spanId: "0000000000000002", parentSpanId: "0000000000000001", kind: 2, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000005000000"}
differences:
  - summary: "`otelcol.connector.servicegraph` also reports `traces_service_graph_request_failed_total` for requests that succeeded, with the value 0. Alloy omits these series."
    reason: "The error ratio of two services without failures is 0 instead of absent."
    cases: [no-failures]
