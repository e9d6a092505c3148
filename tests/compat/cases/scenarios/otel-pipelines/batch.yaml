defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output {
        traces  = [otelcol.processor.batch.p.input]
        logs    = [otelcol.processor.batch.p.input]
        metrics = [otelcol.processor.batch.p.input]
      }
    }
    otelcol.processor.batch "p" {
      ${ARGUMENTS}
      output {
        traces  = [otelcol.exporter.otlphttp.out.input]
        logs    = [otelcol.exporter.otlphttp.out.input]
        metrics = [otelcol.exporter.otlphttp.out.input]
      }
    }
  send:
    - otlp:
        resourceSpans:
          - resource: {attributes: [{key: r, value: {intValue: 1}}]}
            schemaUrl: "https://example.com/1.0"
            scopeSpans:
              - scope: {name: lib, version: "1", attributes: [{key: s, value: {intValue: 1}}]}
                schemaUrl: "https://example.com/1.0"
                spans:
                  - name: full
                    traceId: c4ca4238a0b923820dcc509a6f75849b
                    startTimeUnixNano: "1700000000000000000"
                    endTimeUnixNano: "1700000000005000000"
                    spanId: "0102030405060708"
                    parentSpanId: "0807060504030201"
                    traceState: "a=1"
                    flags: 257
                    kind: 2
                    status: {code: 2, message: m}
                    droppedAttributesCount: 1
                    events: [{name: e, timeUnixNano: "1700000000000000000", attributes: [{key: x, value: {intValue: 1}}]}]
                    links: [{traceId: c81e728d9d4c2f636f067f89cc14862c, spanId: "0102030405060709"}]
                    attributes: [{key: k, value: {stringValue: v}}]
                  - {name: s0}
                  - {name: s1}
                  - {name: s2}
                  - {name: s3}
          - {resource: {attributes: [{key: r, value: {intValue: 2}}]}, scopeSpans: [{spans: [{name: other}]}]}
    - otlp:
        resourceLogs:
          - resource: {attributes: [{key: r, value: {intValue: 1}}]}
            schemaUrl: "https://example.com/1.0"
            scopeLogs:
              - scope: {name: lib, version: "1", attributes: [{key: s, value: {intValue: 1}}]}
                schemaUrl: "https://example.com/1.0"
                logRecords:
                  - {body: {stringValue: l0}}
                  - {body: {stringValue: l1}}
                  - {body: {stringValue: l2}}
                  - {body: {stringValue: l3}}
                  - {body: {stringValue: l4}}
    - otlp:
        resourceMetrics:
          - resource: {attributes: [{key: r, value: {intValue: 1}}]}
            schemaUrl: "https://example.com/1.0"
            scopeMetrics:
              - scope: {name: lib, version: "1", attributes: [{key: s, value: {intValue: 1}}]}
                schemaUrl: "https://example.com/1.0"
                metrics:
                  - name: c
                    unit: s
                    description: d
                    sum:
                      aggregationTemporality: 2
                      isMonotonic: true
                      dataPoints:
                        - {timeUnixNano: "1700000001000000000", asInt: 0, attributes: [{key: i, value: {intValue: 0}}]}
                        - {timeUnixNano: "1700000001000000000", asInt: 1, attributes: [{key: i, value: {intValue: 1}}]}
                        - {timeUnixNano: "1700000001000000000", asInt: 2, attributes: [{key: i, value: {intValue: 2}}]}
                        - {timeUnixNano: "1700000001000000000", asInt: 3, attributes: [{key: i, value: {intValue: 3}}]}
                        - {timeUnixNano: "1700000001000000000", asInt: 4, attributes: [{key: i, value: {intValue: 4}}]}
                  - {name: latency, histogram: {aggregationTemporality: 2, dataPoints: [{timeUnixNano: "1700000001000000000", count: 2, sum: 2, bucketCounts: [1, 1], explicitBounds: [1]}]}}
                  - {name: size, exponentialHistogram: {aggregationTemporality: 2, dataPoints: [{timeUnixNano: "1700000001000000000", count: 1, sum: 2, scale: 0, positive: {offset: 0, bucketCounts: [1]}}]}}
                  - {name: pause, summary: {dataPoints: [{timeUnixNano: "1700000001000000000", count: 3, sum: 4.5, quantileValues: [{quantile: 0, value: 0.5}, {quantile: 0.99, value: 2}]}]}}
cases:
  - name: split
    vary: [otelcol.processor.batch]
    vary_except: ['> output']
    with:
      ARGUMENTS: |
        send_batch_size     = 2
        send_batch_max_size = 2
        timeout             = "100ms"
  - name: metadata-keys
    with:
      ARGUMENTS: |
        metadata_keys              = ["X-Tenant"]
        metadata_cardinality_limit = 2
    config: |
      otelcol.receiver.otlp "in" {
        http {
          endpoint         = "${IN}"
          include_metadata = true
        }
        output { traces = [otelcol.processor.batch.p.input] }
      }
      otelcol.processor.batch "p" {
        ${ARGUMENTS}
        output { traces = [otelcol.exporter.otlphttp.out.input] }
      }
    send:
      - {otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: a}]}]}]}, headers: {X-Tenant: a}}
      - {otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: b}]}]}]}, headers: {X-Tenant: b}}
      - {otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: c}]}]}]}, headers: {X-Tenant: c}}
      - {otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: a}]}]}]}, headers: {X-Tenant: a}}
differences:
  - summary: "`otelcol.processor.batch` accepts data beyond `metadata_cardinality_limit` and adds it to an existing batch. Alloy rejects the request with a permanent error."
    reason: "The data is not lost, and the number of batches is still bounded."
    cases: [metadata-keys]
