defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output { metrics = [otelcol.processor.interval.p.input] }
    }
    otelcol.processor.interval "p" {
      ${ARGUMENTS}
      output { metrics = [otelcol.exporter.otlphttp.out.input] }
    }
cases:
  - name: latest
    vary: [otelcol.processor.interval]
    vary_except: ['interval = omitted', '> output']
    with:
      ARGUMENTS: |
        interval = "500ms"
        passthrough {}
    send:
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: r, value: {intValue: 1}}]}
              schemaUrl: "https://example.com/1.0"
              scopeMetrics:
                - scope: {name: lib, version: "1", attributes: [{key: s, value: {intValue: 1}}]}
                  schemaUrl: "https://example.com/1.0"
                  metrics:
                    - name: gauge
                      gauge:
                        dataPoints:
                          - {timeUnixNano: "1700000001000000000", asInt: 1}
                          - {timeUnixNano: "1700000003000000000", asInt: 3}
                          - {timeUnixNano: "1700000002000000000", asInt: 2}
                          - {timeUnixNano: "1700000003000000000", asInt: 4}
                          - {timeUnixNano: "1700000001000000000", asInt: 5, attributes: [{key: k, value: {intValue: 1}}]}
                    - {name: counter, unit: s, description: d, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "1700000001000000000", asInt: 1}, {timeUnixNano: "1700000002000000000", asInt: 2}]}}
                    - {name: updown, sum: {aggregationTemporality: 2, isMonotonic: false, dataPoints: [{timeUnixNano: "1700000001000000000", asInt: 1}, {timeUnixNano: "1700000002000000000", asInt: 2}]}}
                    - {name: delta, sum: {aggregationTemporality: 1, isMonotonic: true, dataPoints: [{timeUnixNano: "1700000001000000000", asInt: 1}, {timeUnixNano: "1700000002000000000", asInt: 2}]}}
                    - {name: histogram, histogram: {aggregationTemporality: 2, dataPoints: [{timeUnixNano: "1700000001000000000", count: 1, sum: 1, bucketCounts: [1, 0], explicitBounds: [1]}, {timeUnixNano: "1700000002000000000", count: 2, sum: 3, bucketCounts: [1, 1], explicitBounds: [1]}]}}
                    - {name: delta.histogram, histogram: {aggregationTemporality: 1, dataPoints: [{timeUnixNano: "1700000001000000000", count: 1, sum: 1, bucketCounts: [1, 0], explicitBounds: [1]}, {timeUnixNano: "1700000002000000000", count: 2, sum: 3, bucketCounts: [1, 1], explicitBounds: [1]}]}}
                    - name: exponential
                      exponentialHistogram:
                        aggregationTemporality: 2
                        dataPoints:
                          - {timeUnixNano: "1700000001000000000", count: 1, sum: 2, scale: 0, positive: {offset: 0, bucketCounts: [1]}}
                          - {timeUnixNano: "1700000002000000000", count: 2, sum: 4, scale: 0, positive: {offset: 0, bucketCounts: [2]}}
                    - name: summary
                      summary:
                        dataPoints:
                          - {timeUnixNano: "1700000001000000000", count: 3, sum: 4.5, quantileValues: [{quantile: 0, value: 0.5}, {quantile: 0.99, value: 2}]}
                          - {timeUnixNano: "1700000002000000000", count: 4, sum: 4.5, quantileValues: [{quantile: 0, value: 0.5}, {quantile: 0.99, value: 2}]}
            - resource: {attributes: [{key: r, value: {intValue: 2}}]}
              scopeMetrics: [{metrics: [{name: gauge, gauge: {dataPoints: [{timeUnixNano: "1700000001000000000", asInt: 9}]}}]}]
  - name: metric-metadata
    with:
      ARGUMENTS: |
        interval = "500ms"
    send:
      - otlp:
          resourceMetrics:
            - scopeMetrics:
                - metrics:
                    - {name: g, metadata: [{key: prometheus.type, value: {stringValue: gauge}}], gauge: {dataPoints: [{timeUnixNano: "1700000001000000000", asInt: 1}]}}
differences:
  - summary: "`otelcol.processor.interval` keeps the `metadata` field of a metric. Alloy removes it."
    reason: "Later components can still read the original Prometheus type."
    cases: [metric-metadata]
