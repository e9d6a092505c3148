defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output { metrics = [otelcol.processor.deltatocumulative.p.input] }
    }
    otelcol.processor.deltatocumulative "p" {
      ${ARGUMENTS}
      output { metrics = [otelcol.exporter.otlphttp.out.input] }
    }
cases:
  - name: sums
    vary: [otelcol.processor.deltatocumulative]
    vary_except: ['700ms', '> output']
    with: {ARGUMENTS: ""}
    send:
      - otlp:
          resourceMetrics:
            - scopeMetrics:
                - metrics:
                    - name: int
                      sum:
                        aggregationTemporality: 1
                        isMonotonic: true
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", asInt: 1}
                          - {startTimeUnixNano: "1700000001000000000", timeUnixNano: "1700000002000000000", asInt: 2}
                          - {startTimeUnixNano: "1700000002000000000", timeUnixNano: "1700000003000000000", asInt: -1}
                    - {name: double, sum: {aggregationTemporality: 1, isMonotonic: true, dataPoints: [{startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", asDouble: 0.1}, {startTimeUnixNano: "1700000001000000000", timeUnixNano: "1700000002000000000", asDouble: 0.2}]}}
                    - {name: updown, sum: {aggregationTemporality: 1, isMonotonic: false, dataPoints: [{startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", asInt: 5}, {startTimeUnixNano: "1700000001000000000", timeUnixNano: "1700000002000000000", asInt: -7}]}}
                    - {name: int, sum: {aggregationTemporality: 1, isMonotonic: false, dataPoints: [{startTimeUnixNano: "1700000006000000000", timeUnixNano: "1700000007000000000", asInt: 100}]}}
                    - {name: gap, sum: {aggregationTemporality: 1, isMonotonic: true, dataPoints: [{startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", asInt: 1}, {startTimeUnixNano: "1700000008000000000", timeUnixNano: "1700000009000000000", asInt: 1}]}}
                    - name: older.start
                      sum:
                        aggregationTemporality: 1
                        isMonotonic: true
                        dataPoints:
                          - {startTimeUnixNano: "1700000004000000000", timeUnixNano: "1700000005000000000", asInt: 1}
                          - {startTimeUnixNano: "1700000001000000000", timeUnixNano: "1700000006000000000", asInt: 2}
                          - {startTimeUnixNano: "1700000006000000000", timeUnixNano: "1700000007000000000", asInt: 4}
                    - name: out.of.order
                      sum:
                        aggregationTemporality: 1
                        isMonotonic: true
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000005000000000", asInt: 1}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000005000000000", asInt: 2}
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000003000000000", asInt: 4}
                          - {startTimeUnixNano: "1700000005000000000", timeUnixNano: "1700000006000000000", asInt: 8}
                    - {name: no.start, sum: {aggregationTemporality: 1, isMonotonic: true, dataPoints: [{timeUnixNano: "1700000001000000000", asInt: 1}, {timeUnixNano: "1700000002000000000", asInt: 2}]}}
                    - name: no.value
                      sum:
                        aggregationTemporality: 1
                        isMonotonic: true
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", asInt: 1}
                          - {startTimeUnixNano: "1700000001000000000", timeUnixNano: "1700000002000000000"}
                          - {startTimeUnixNano: "1700000002000000000", timeUnixNano: "1700000003000000000", asInt: 2}
                    - {name: cumulative, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", asInt: 1}, {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000002000000000", asInt: 3}]}}
                    - {name: gauge, gauge: {dataPoints: [{timeUnixNano: "1700000001000000000", asInt: 1}]}}
      - otlp:
          resourceMetrics:
            - scopeMetrics:
                - metrics:
                    - {name: int, sum: {aggregationTemporality: 1, isMonotonic: true, dataPoints: [{startTimeUnixNano: "1700000008000000000", timeUnixNano: "1700000009000000000", asInt: 10}]}}
  - name: histograms
    with: {ARGUMENTS: ""}
    send:
      - otlp:
          resourceMetrics:
            - scopeMetrics:
                - metrics:
                    - name: plain
                      histogram:
                        aggregationTemporality: 1
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", count: 1, sum: 1, bucketCounts: [1, 0], explicitBounds: [1], min: 1, max: 1}
                          - {startTimeUnixNano: "1700000001000000000", timeUnixNano: "1700000002000000000", count: 5, sum: 9.5, bucketCounts: [2, 3], explicitBounds: [1], min: 0, max: 3}
                          - {startTimeUnixNano: "1700000002000000000", timeUnixNano: "1700000003000000000", count: 1, bucketCounts: [1, 0], explicitBounds: [1]}
                          - {startTimeUnixNano: "1700000003000000000", timeUnixNano: "1700000004000000000", count: 1, sum: 1, bucketCounts: [1, 0], explicitBounds: [1]}
                    - name: bounds
                      histogram:
                        aggregationTemporality: 1
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", count: 1, sum: 1, bucketCounts: [1, 0], explicitBounds: [1]}
                          - {startTimeUnixNano: "1700000001000000000", timeUnixNano: "1700000002000000000", count: 2, sum: 4, bucketCounts: [1, 1], explicitBounds: [2]}
                          - {startTimeUnixNano: "1700000002000000000", timeUnixNano: "1700000003000000000", count: 3, sum: 5, bucketCounts: [2, 1], explicitBounds: [2]}
                    - name: merge
                      exponentialHistogram:
                        aggregationTemporality: 1
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", count: 4, sum: 5, scale: 1, zeroCount: 1, positive: {offset: 1, bucketCounts: [0, 1, 0, 2, 0]}}
                          - {startTimeUnixNano: "1700000001000000000", timeUnixNano: "1700000002000000000", count: 6, sum: 9, scale: 1, zeroCount: 3, positive: {offset: -1, bucketCounts: [1, 1]}, negative: {offset: -2, bucketCounts: [1]}}
                    - name: scales
                      exponentialHistogram:
                        aggregationTemporality: 1
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", count: 5, sum: 5, scale: 2, positive: {offset: -3, bucketCounts: [1, 1, 1, 1, 1]}}
                          - {startTimeUnixNano: "1700000001000000000", timeUnixNano: "1700000002000000000", count: 2, sum: 3, scale: 0, positive: {offset: 0, bucketCounts: [2]}}
                          - {startTimeUnixNano: "1700000002000000000", timeUnixNano: "1700000003000000000", count: 2, sum: 5, scale: 3, positive: {offset: 9, bucketCounts: [1, 1]}}
                    - name: wide
                      exponentialHistogram:
                        aggregationTemporality: 1
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", count: 1, sum: 1, scale: 4, positive: {offset: 0, bucketCounts: [1]}}
                          - {startTimeUnixNano: "1700000001000000000", timeUnixNano: "1700000002000000000", count: 1, sum: 6000, scale: 4, positive: {offset: 200, bucketCounts: [1]}}
                    - name: zero.threshold
                      exponentialHistogram:
                        aggregationTemporality: 1
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", count: 6, sum: 20, scale: 0, positive: {offset: 0, bucketCounts: [1, 2, 3]}}
                          - {startTimeUnixNano: "1700000001000000000", timeUnixNano: "1700000002000000000", count: 7, sum: 24, scale: 0, zeroCount: 1, positive: {offset: 1, bucketCounts: [3, 3]}, zeroThreshold: 2}
                          - {startTimeUnixNano: "1700000002000000000", timeUnixNano: "1700000003000000000", count: 2, sum: 4, scale: 0, positive: {offset: 0, bucketCounts: [1, 1]}}
  - name: exemplars
    with: {ARGUMENTS: ""}
    send:
      - otlp:
          resourceMetrics:
            - scopeMetrics:
                - metrics:
                    - name: s
                      sum:
                        aggregationTemporality: 1
                        isMonotonic: true
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", asInt: 1, exemplars: [{timeUnixNano: "1700000001000000000", asDouble: 1.5, traceId: "6008647277c4454cecd97d33c069f0ca", spanId: "0102030405060708"}]}
                          - {startTimeUnixNano: "1700000001000000000", timeUnixNano: "1700000002000000000", asInt: 2, exemplars: [{timeUnixNano: "1700000002000000000", asDouble: 2.5, traceId: "8221435bcce913b5c2dc22eaf6cb6590", spanId: "0102030405060708"}]}
  - name: invalid-values
    with: {ARGUMENTS: ""}
    send:
      - otlp:
          resourceMetrics:
            - scopeMetrics:
                - metrics:
                    - name: "nan"
                      sum:
                        aggregationTemporality: 1
                        isMonotonic: true
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", asDouble: 1.0}
                          - {startTimeUnixNano: "1700000001000000000", timeUnixNano: "1700000002000000000", asDouble: "NaN"}
                          - {startTimeUnixNano: "1700000002000000000", timeUnixNano: "1700000003000000000", asDouble: 2.0}
                    - name: mixed.types
                      sum:
                        aggregationTemporality: 1
                        isMonotonic: true
                        dataPoints:
                          - {startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", asInt: 5}
                          - {startTimeUnixNano: "1700000001000000000", timeUnixNano: "1700000002000000000", asDouble: 2.5}
                          - {startTimeUnixNano: "1700000002000000000", timeUnixNano: "1700000003000000000", asDouble: 1.0}
                    - {name: overflow, sum: {aggregationTemporality: 1, isMonotonic: true, dataPoints: [{startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001000000000", asInt: "9223372036854775807"}, {startTimeUnixNano: "1700000001000000000", timeUnixNano: "1700000002000000000", asInt: 1}]}}
differences:
  - summary: "`otelcol.processor.deltatocumulative` forwards the exemplars of each point. Alloy repeats the exemplars of the first point of the series."
    reason: "Exemplars refer to current traces."
    cases: [exemplars]
  - summary: "`otelcol.processor.deltatocumulative` does not add NaN to a total, and sets a new start time after an overflow or a change between integer and double. In Alloy the total stays NaN, wraps around or restarts with the old start time."
    reason: "One invalid point does not corrupt the rest of the series."
    cases: [invalid-values]
  - summary: "`max_streams = 0` in `otelcol.processor.deltatocumulative` is an error at load time. Alloy loads it and drops every delta point."
    reason: "The error names the argument at load time. Alloy starts, but loses the data."
    cases: ['sums \[.* > max_streams = 0\]']
