defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output {
        traces  = [otelcol.processor.groupbyattrs.p.input]
        logs    = [otelcol.processor.groupbyattrs.p.input]
        metrics = [otelcol.processor.groupbyattrs.p.input]
      }
    }
    otelcol.processor.groupbyattrs "p" {
      ${ARGUMENTS}
      output {
        traces  = [otelcol.exporter.otlphttp.out.input]
        logs    = [otelcol.exporter.otlphttp.out.input]
        metrics = [otelcol.exporter.otlphttp.out.input]
      }
    }
cases:
  - name: keys
    vary: [otelcol.processor.groupbyattrs]
    vary_except: ['> output']
    with:
      ARGUMENTS: |
        keys = ["host", "n"]
    send:
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: host, value: {stringValue: old}}, {key: r, value: {intValue: 1}}]}
              scopeSpans:
                - scope: {name: lib, version: "1", attributes: [{key: s, value: {intValue: 1}}]}
                  spans:
                    - {name: a, attributes: [{key: host, value: {stringValue: h1}}, {key: x, value: {intValue: 1}}]}
                    - {name: b, attributes: [{key: host, value: {stringValue: h2}}, {key: "n", value: {arrayValue: {values: [{intValue: 1}]}}}]}
                    - {name: c}
                    - {name: d, attributes: [{key: host, value: {stringValue: ""}}, {key: "n", value: {}}]}
            - resource: {attributes: [{key: host, value: {stringValue: h1}}]}
              scopeSpans: [{spans: [{name: e, attributes: [{key: r, value: {intValue: 1}}]}]}]
      - otlp:
          resourceLogs:
            - resource: {attributes: [{key: r, value: {intValue: 1}}]}
              scopeLogs:
                - logRecords:
                    - {body: {stringValue: a}, attributes: [{key: host, value: {stringValue: h1}}]}
                    - {body: {stringValue: b}, attributes: [{key: "n", value: {doubleValue: 1.5}}]}
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: r, value: {intValue: 1}}]}
              scopeMetrics:
                - scope: {name: lib, version: "1", attributes: [{key: s, value: {intValue: 1}}]}
                  metrics:
                    - {name: cpu.time, gauge: {dataPoints: [{timeUnixNano: "1700000001000000000", asInt: 1, attributes: [{key: host, value: {stringValue: h1}}, {key: x, value: {intValue: 1}}]}]}}
                    - {name: cpu.total, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "1700000001000000000", asInt: 1, attributes: [{key: host, value: {stringValue: h1}}, {key: x, value: {intValue: 1}}]}]}}
                    - {name: latency, histogram: {aggregationTemporality: 2, dataPoints: [{timeUnixNano: "1700000001000000000", count: 2, sum: 2, bucketCounts: [1, 1], explicitBounds: [1], attributes: [{key: host, value: {stringValue: h1}}, {key: x, value: {intValue: 1}}]}]}}
                    - {name: size, exponentialHistogram: {aggregationTemporality: 2, dataPoints: [{timeUnixNano: "1700000001000000000", count: 1, sum: 2, scale: 0, positive: {offset: 0, bucketCounts: [1]}, attributes: [{key: host, value: {stringValue: h1}}, {key: x, value: {intValue: 1}}]}]}}
                    - {name: pause, summary: {dataPoints: [{timeUnixNano: "1700000001000000000", count: 3, sum: 4.5, quantileValues: [{quantile: 0, value: 0.5}, {quantile: 0.99, value: 2}], attributes: [{key: host, value: {stringValue: h1}}, {key: x, value: {intValue: 1}}]}]}}
                    - name: two
                      unit: s
                      description: d
                      metadata: [{key: m, value: {intValue: 1}}]
                      gauge:
                        dataPoints:
                          - {timeUnixNano: "1700000001000000000", asInt: 1, attributes: [{key: host, value: {stringValue: h1}}]}
                          - {timeUnixNano: "1700000001000000000", asInt: 2, attributes: [{key: host, value: {stringValue: h2}}]}
  - name: distinct-scopes-and-metrics
    with: {ARGUMENTS: ""}
    send:
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: r, value: {intValue: 1}}]}
              schemaUrl: "https://example.com/1.0"
              scopeMetrics:
                - scope: {name: lib, version: "1", attributes: [{key: s, value: {intValue: 1}}]}
                  schemaUrl: "https://example.com/1.0"
                  metrics: [{name: g, unit: s, gauge: {dataPoints: [{timeUnixNano: "1700000001000000000", asInt: 1}]}}]
            - resource: {attributes: [{key: r, value: {intValue: 1}}]}
              scopeMetrics:
                - scope: {name: lib, version: "1", attributes: [{key: s, value: {intValue: 2}}]}
                  metrics: [{name: g, unit: ms, gauge: {dataPoints: [{timeUnixNano: "1700000002000000000", asInt: 2}]}}]
differences:
  - summary: "`otelcol.processor.groupbyattrs` keeps schema URLs, and does not merge scopes with different attributes or metrics with different units. Alloy removes the URLs and merges under the first scope and unit."
    reason: "A merged point would have the wrong unit or scope attributes."
    cases: [distinct-scopes-and-metrics]
