defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output { metrics = [otelcol.processor.cumulativetodelta.p.input] }
    }
    otelcol.processor.cumulativetodelta "p" {
      ${ARGUMENTS}
      output { metrics = [otelcol.exporter.otlphttp.out.input] }
    }
cases:
  - name: sums
    with: {ARGUMENTS: ""}
    send:
      - otlp:
          resourceMetrics:
            - scopeMetrics:
                - metrics:
                    - name: int
                      sum:
                        aggregationTemporality: 2
                        isMonotonic: true
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", asInt: 5}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000002000000000", asInt: 8}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000003000000000", asInt: 8}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000004000000000", asInt: 2}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000005000000000", asInt: 6}
                    - name: double
                      sum:
                        aggregationTemporality: 2
                        isMonotonic: true
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", asDouble: 0.1}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000002000000000", asDouble: 0.4}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000003000000000", asDouble: "NaN"}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000004000000000", asDouble: 1.0}
                    - {name: only.nan, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", asDouble: "NaN"}]}}
                    - name: restart
                      sum:
                        aggregationTemporality: 2
                        isMonotonic: true
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", asInt: 5}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000002000000000", asInt: 7}
                          - {startTimeUnixNano: "1700000003000000000", timeUnixNano: "1700000004000000000", asInt: 1}
                          - {startTimeUnixNano: "1700000003000000000", timeUnixNano: "1700000005000000000", asInt: 4}
                    - {name: no.start, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "1700000001000000000", asInt: 1}, {timeUnixNano: "1700000002000000000", asInt: 3}]}}
                    - name: stale
                      sum:
                        aggregationTemporality: 2
                        isMonotonic: true
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", asInt: 1}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000002000000000", flags: 1}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000003000000000", asInt: 4}
                    - name: no.value
                      sum:
                        aggregationTemporality: 2
                        isMonotonic: true
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000"}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000002000000000"}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000003000000000", asInt: 3}
                    - name: mixed.types
                      sum:
                        aggregationTemporality: 2
                        isMonotonic: true
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", asInt: 1}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000002000000000", asDouble: 2.5}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000003000000000", asInt: 4}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000004000000000", asDouble: 6.0}
                    - {name: out.of.order, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000005000000000", asInt: 1}, {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000002000000000", asInt: 3}]}}
                    - {name: updown, sum: {aggregationTemporality: 2, isMonotonic: false, dataPoints: [{startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", asInt: 1}, {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000002000000000", asInt: 3}]}}
                    - {name: delta, sum: {aggregationTemporality: 1, isMonotonic: true, dataPoints: [{startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", asInt: 1}, {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000002000000000", asInt: 3}]}}
                    - {name: gauge, gauge: {dataPoints: [{startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", asInt: 1}, {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000002000000000", asInt: 3}]}}
                    - {name: summary, summary: {dataPoints: [{timeUnixNano: "1700000001000000000", count: 3, sum: 4.5, quantileValues: [{quantile: 0, value: 0.5}, {quantile: 0.99, value: 2}]}]}}
                    - {name: new, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{startTimeUnixNano: "${NOW+4}", timeUnixNano: "${NOW+5}", asInt: 5}]}}
                    - {name: new.instant, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{startTimeUnixNano: "${NOW+4}", timeUnixNano: "${NOW+4}", asInt: 5}]}}
      - otlp:
          resourceMetrics:
            - scopeMetrics:
                - metrics:
                    - {name: int, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000009000000000", asInt: 10}]}}
  - name: histograms
    with: {ARGUMENTS: ""}
    send:
      - otlp:
          resourceMetrics:
            - scopeMetrics:
                - metrics:
                    - name: plain
                      histogram:
                        aggregationTemporality: 2
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", count: 1, sum: 1, bucketCounts: [1, 0], explicitBounds: [1], min: 1, max: 1}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000002000000000", count: 5, sum: 9.5, bucketCounts: [2, 3], explicitBounds: [1], min: 0, max: 3}
                    - name: reset
                      histogram:
                        aggregationTemporality: 2
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", count: 8, sum: 9, bucketCounts: [4, 4], explicitBounds: [1]}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000002000000000", count: 1, sum: 1, bucketCounts: [1, 0], explicitBounds: [1]}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000003000000000", count: 2, sum: 2, bucketCounts: [2, 0], explicitBounds: [1]}
                    - name: bounds
                      histogram:
                        aggregationTemporality: 2
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", count: 1, sum: 1, bucketCounts: [1, 0], explicitBounds: [1]}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000002000000000", count: 2, sum: 4, bucketCounts: [1, 1], explicitBounds: [2]}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000003000000000", count: 3, sum: 5, bucketCounts: [2, 1], explicitBounds: [2]}
                    - name: no.sum
                      histogram:
                        aggregationTemporality: 2
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", count: 1, bucketCounts: [1, 0], explicitBounds: [1]}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000002000000000", count: 2, bucketCounts: [2, 0], explicitBounds: [1]}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000003000000000", count: 3, sum: 3, bucketCounts: [3, 0], explicitBounds: [1]}
                    - name: nan.sum
                      histogram:
                        aggregationTemporality: 2
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", count: 1, sum: 1, bucketCounts: [1, 0], explicitBounds: [1]}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000002000000000", count: 2, sum: "NaN", bucketCounts: [2, 0], explicitBounds: [1]}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000003000000000", count: 3, sum: 3, bucketCounts: [3, 0], explicitBounds: [1]}
                    - name: grows
                      exponentialHistogram:
                        aggregationTemporality: 2
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", count: 4, sum: 5, scale: 1, zeroCount: 1, positive: {offset: 2, bucketCounts: [1, 0, 2]}}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000002000000000", count: 10, sum: 9, scale: 1, zeroCount: 3, positive: {offset: 1, bucketCounts: [1, 1, 0, 4, 0]}, negative: {offset: -2, bucketCounts: [1]}, min: -1, max: 4}
                    - name: unchanged
                      exponentialHistogram:
                        aggregationTemporality: 2
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", count: 1, sum: 2, scale: 1, positive: {offset: 2, bucketCounts: [1]}}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000002000000000", count: 1, sum: 2, scale: 1, positive: {offset: 2, bucketCounts: [1]}}
                    - name: zero.threshold
                      exponentialHistogram:
                        aggregationTemporality: 2
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", count: 6, sum: 20, scale: 0, positive: {offset: 0, bucketCounts: [1, 2, 3]}}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000002000000000", count: 7, sum: 24, scale: 0, zeroCount: 1, positive: {offset: 1, bucketCounts: [3, 3]}, zeroThreshold: 2}
                    - name: coarser
                      exponentialHistogram:
                        aggregationTemporality: 2
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", count: 5, sum: 5, scale: 2, positive: {offset: -3, bucketCounts: [1, 1, 1, 1, 1]}}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000002000000000", count: 7, sum: 8, scale: 1, positive: {offset: -2, bucketCounts: [2, 2, 3]}}
  - name: selection
    vary: [otelcol.processor.cumulativetodelta]
    vary_except: ['700ms', '> output']
    with:
      ARGUMENTS: |
        initial_value = "keep"
        include {
          match_type = "regexp"
          metrics    = ["^a\\.", "sum"]
        }
        exclude {
          match_type   = "strict"
          metrics      = ["b.sum"]
          metric_types = ["histogram"]
        }
    send:
      - otlp:
          resourceMetrics:
            - scopeMetrics:
                - metrics:
                    - {name: a.sum, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "1700000001000000000", asInt: 1}, {timeUnixNano: "1700000002000000000", asInt: 4}]}}
                    - {name: b.sum, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "1700000001000000000", asInt: 1}, {timeUnixNano: "1700000002000000000", asInt: 4}]}}
                    - {name: a.histogram, histogram: {aggregationTemporality: 2, dataPoints: [{timeUnixNano: "1700000001000000000", count: 1, sum: 1, bucketCounts: [1, 0], explicitBounds: [1]}, {timeUnixNano: "1700000002000000000", count: 3, sum: 5, bucketCounts: [2, 1], explicitBounds: [1]}]}}
                    - {name: b.histogram, histogram: {aggregationTemporality: 2, dataPoints: [{timeUnixNano: "1700000001000000000", count: 1, sum: 1, bucketCounts: [1, 0], explicitBounds: [1]}, {timeUnixNano: "1700000002000000000", count: 3, sum: 5, bucketCounts: [2, 1], explicitBounds: [1]}]}}
                    - name: a.exponential
                      exponentialHistogram:
                        aggregationTemporality: 2
                        dataPoints:
                          - {timeUnixNano: "1700000001000000000", count: 1, sum: 2, scale: 0, positive: {offset: 0, bucketCounts: [1]}}
                          - {timeUnixNano: "1700000002000000000", count: 3, sum: 6, scale: 0, positive: {offset: 0, bucketCounts: [3]}}
  - name: keep-initial-value
    with:
      ARGUMENTS: |
        initial_value = "keep"
    send:
      - otlp:
          resourceMetrics:
            - scopeMetrics:
                - metrics:
                    - {name: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", asInt: 1}, {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000002000000000", asInt: 4}]}}
  - name: exponential-reset
    with: {ARGUMENTS: ""}
    send:
      - otlp:
          resourceMetrics:
            - scopeMetrics:
                - metrics:
                    - name: e
                      exponentialHistogram:
                        aggregationTemporality: 2
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", count: 9, sum: 18, scale: 0, positive: {offset: 0, bucketCounts: [9]}}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000002000000000", count: 1, sum: 2, scale: 0, positive: {offset: 0, bucketCounts: [1]}}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000003000000000", count: 3, sum: 6, scale: 0, positive: {offset: 0, bucketCounts: [3]}}
                    - {name: s, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", asInt: 1}, {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000002000000000", asInt: 2}]}}
differences:
  - summary: "With `initial_value = \"keep\"`, `otelcol.processor.cumulativetodelta` keeps the start time of the first point. Alloy sets it to zero."
    reason: "The start time states the period that the first delta covers."
    cases: [keep-initial-value]
  - summary: "After an exponential histogram resets, `otelcol.processor.cumulativetodelta` continues from the new value. Alloy drops points until the count reaches its value before the reset."
    reason: "Observations after the reset are not lost."
    cases: [exponential-reset]
  - summary: "`otelcol.processor.cumulativetodelta` drops a histogram point whose count decreases without a new start time. Alloy 1.18 forwards its whole value as a delta."
    reason: "The value can contain observations that were already counted. Alloy 1.19 drops the point too."
    cases: [histograms]
