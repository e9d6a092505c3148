defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output { metrics = [otelcol.processor.metric_start_time.p.input] }
    }
    otelcol.processor.metric_start_time "p" {
      strategy = "${STRATEGY}"
      output { metrics = [otelcol.exporter.otlphttp.out.input] }
    }
  send:
    - otlp:
        resourceMetrics:
          - resource: {attributes: [{key: r, value: {intValue: 1}}]}
            scopeMetrics:
              - metrics:
                  - name: process_start_time_seconds
                    gauge:
                      dataPoints:
                        - {timeUnixNano: "1700000001000000000", asDouble: 1600000000.5}
                  - name: counter
                    sum:
                      aggregationTemporality: 2
                      isMonotonic: true
                      dataPoints:
                        - {timeUnixNano: "1700000001000000000", asDouble: 5}
                        - {timeUnixNano: "1700000002000000000", asDouble: 7}
                        - {timeUnixNano: "1700000003000000000", asDouble: 7}
                        - {timeUnixNano: "1700000004000000000", asDouble: 2}
                        - {timeUnixNano: "1700000005000000000", asDouble: 9}
                  - name: integer
                    sum:
                      aggregationTemporality: 2
                      isMonotonic: true
                      dataPoints:
                        - {timeUnixNano: "1700000001000000000", asInt: 5}
                        - {timeUnixNano: "1700000002000000000", asInt: 7}
                        - {timeUnixNano: "1700000003000000000", asInt: 2}
                        - {timeUnixNano: "1700000004000000000", asInt: 9}
                  - name: updown
                    sum:
                      aggregationTemporality: 2
                      dataPoints:
                        - {timeUnixNano: "1700000001000000000", asDouble: 5}
                        - {timeUnixNano: "1700000002000000000", asDouble: 7}
                        - {timeUnixNano: "1700000003000000000", asDouble: 2}
                        - {timeUnixNano: "1700000004000000000", asDouble: 9}
                  - name: delta
                    sum:
                      aggregationTemporality: 1
                      isMonotonic: true
                      dataPoints:
                        - {timeUnixNano: "1700000001000000000", asDouble: 5}
                        - {timeUnixNano: "1700000002000000000", asDouble: 2}
                  - name: started
                    sum:
                      aggregationTemporality: 2
                      isMonotonic: true
                      dataPoints:
                        - {timeUnixNano: "1700000001000000000", startTimeUnixNano: "1500000000000000000", asDouble: 5}
                        - {timeUnixNano: "1700000002000000000", startTimeUnixNano: "1500000000000000000", asDouble: 2}
                  - name: histogram
                    histogram:
                      aggregationTemporality: 2
                      dataPoints:
                        - {timeUnixNano: "1700000001000000000", count: 2, sum: 3, bucketCounts: [1, 1], explicitBounds: [1]}
                        - {timeUnixNano: "1700000002000000000", count: 4, sum: 6, bucketCounts: [2, 2], explicitBounds: [1]}
                        - {timeUnixNano: "1700000003000000000", count: 1, sum: 1, bucketCounts: [1, 0], explicitBounds: [1]}
                        - {timeUnixNano: "1700000004000000000", count: 5, sum: 9, bucketCounts: [2, 3], explicitBounds: [1]}
                  - name: negative.sum
                    histogram:
                      aggregationTemporality: 2
                      dataPoints:
                        - {timeUnixNano: "1700000001000000000", count: 2, sum: 3, bucketCounts: [1, 1], explicitBounds: [1]}
                        - {timeUnixNano: "1700000002000000000", count: 3, sum: 1, bucketCounts: [2, 1], explicitBounds: [1]}
                  - name: exponential
                    exponentialHistogram:
                      aggregationTemporality: 2
                      dataPoints:
                        - {timeUnixNano: "1700000001000000000", count: 2, sum: 4, scale: 0, positive: {offset: 0, bucketCounts: [2]}}
                        - {timeUnixNano: "1700000002000000000", count: 3, sum: 6, scale: 0, positive: {offset: 0, bucketCounts: [3]}}
                        - {timeUnixNano: "1700000003000000000", count: 1, sum: 2, scale: 0, positive: {offset: 0, bucketCounts: [1]}}
                  - name: summary
                    summary:
                      dataPoints:
                        - {timeUnixNano: "1700000001000000000", count: 3, sum: 4, quantileValues: [{quantile: 0.5, value: 2}]}
                        - {timeUnixNano: "1700000002000000000", count: 5, sum: 8, quantileValues: [{quantile: 0.5, value: 2}]}
                        - {timeUnixNano: "1700000003000000000", count: 1, sum: 1, quantileValues: [{quantile: 0.5, value: 2}]}
cases:
  - name: true-reset-point
    with: {STRATEGY: true_reset_point}
  - name: subtract-initial-point
    with: {STRATEGY: subtract_initial_point}
  - name: start-time-metric
    with: {STRATEGY: start_time_metric}
