# The metric and span functions of the transform processor.
defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output {
        traces  = [otelcol.processor.transform.p.input]
        metrics = [otelcol.processor.transform.p.input]
        logs    = [otelcol.processor.transform.p.input]
      }
    }
    otelcol.processor.transform "p" {
      ${ARGUMENTS}
      output {
        traces  = [otelcol.exporter.otlphttp.out.input]
        metrics = [otelcol.exporter.otlphttp.out.input]
        logs    = [otelcol.exporter.otlphttp.out.input]
      }
    }
cases:
  - name: convert
    with:
      ARGUMENTS: |
        metric_statements {
          context    = "metric"
          statements = [
            `convert_sum_to_gauge() where IsMatch(name, "^1-[a-z]+$")`,
            `convert_gauge_to_sum("delta", true) where IsMatch(name, "^2-[a-z]+$")`,
            `convert_gauge_to_sum("cumulative", false) where IsMatch(name, "^3-[a-z]+$")`,
            `scale_metric(2.5) where IsMatch(name, "^4-[a-z]+$")`,
            `scale_metric(0.1, "ds") where IsMatch(name, "^5-[a-z]+$")`,
            `scale_metric(3.0, Concat([unit, "x"], "")) where IsMatch(name, "^6-[a-z]+$")`,
          ]
        }
    send:
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeMetrics:
                - scope: {name: lib}
                  metrics:
                    - name: "1-gauge"
                      unit: s
                      description: help
                      metadata: [{key: m, value: {stringValue: "1"}}]
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asDouble: 2.5
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}]
                            flags: 1
                    - name: "1-sum"
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 7
                            exemplars: [{timeUnixNano: "1700000000000000000", asInt: 3}]
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: "1-histogram"
                      unit: s
                      description: help
                      metadata: [{key: m, value: {stringValue: "1"}}]
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 10
                            sum: 30.5
                            min: 0.5
                            max: 9.0
                            explicitBounds: [1.0, 2.0, 5.0]
                            bucketCounts: [1, 2, 3, 4]
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}]
                            count: 0
                        aggregationTemporality: 1
                    - name: "1-exponential"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 12
                            sum: 40.0
                            min: -3.0
                            max: 15.0
                            scale: 0
                            zeroCount: 2
                            positive: {offset: 1, bucketCounts: [3, 0, 4]}
                            negative: {offset: -1, bucketCounts: [1, 0, 2]}
                        aggregationTemporality: 2
                    - name: "1-summary"
                      unit: s
                      description: help
                      summary:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 4
                            sum: 8.5
                            flags: 1
                            quantileValues: [{quantile: 0.5, value: 2.0}, {quantile: 0.99, value: 3.5}]
                    - name: "2-gauge"
                      unit: s
                      description: help
                      metadata: [{key: m, value: {stringValue: "1"}}]
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asDouble: 2.5
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}]
                            flags: 1
                    - name: "2-sum"
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 7
                            exemplars: [{timeUnixNano: "1700000000000000000", asInt: 3}]
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: "2-histogram"
                      unit: s
                      description: help
                      metadata: [{key: m, value: {stringValue: "1"}}]
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 10
                            sum: 30.5
                            min: 0.5
                            max: 9.0
                            explicitBounds: [1.0, 2.0, 5.0]
                            bucketCounts: [1, 2, 3, 4]
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}]
                            count: 0
                        aggregationTemporality: 1
                    - name: "2-exponential"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 12
                            sum: 40.0
                            min: -3.0
                            max: 15.0
                            scale: 0
                            zeroCount: 2
                            positive: {offset: 1, bucketCounts: [3, 0, 4]}
                            negative: {offset: -1, bucketCounts: [1, 0, 2]}
                        aggregationTemporality: 2
                    - name: "2-summary"
                      unit: s
                      description: help
                      summary:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 4
                            sum: 8.5
                            flags: 1
                            quantileValues: [{quantile: 0.5, value: 2.0}, {quantile: 0.99, value: 3.5}]
                    - name: "3-gauge"
                      unit: s
                      description: help
                      metadata: [{key: m, value: {stringValue: "1"}}]
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asDouble: 2.5
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}]
                            flags: 1
                    - name: "3-sum"
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 7
                            exemplars: [{timeUnixNano: "1700000000000000000", asInt: 3}]
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: "3-histogram"
                      unit: s
                      description: help
                      metadata: [{key: m, value: {stringValue: "1"}}]
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 10
                            sum: 30.5
                            min: 0.5
                            max: 9.0
                            explicitBounds: [1.0, 2.0, 5.0]
                            bucketCounts: [1, 2, 3, 4]
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}]
                            count: 0
                        aggregationTemporality: 1
                    - name: "3-exponential"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 12
                            sum: 40.0
                            min: -3.0
                            max: 15.0
                            scale: 0
                            zeroCount: 2
                            positive: {offset: 1, bucketCounts: [3, 0, 4]}
                            negative: {offset: -1, bucketCounts: [1, 0, 2]}
                        aggregationTemporality: 2
                    - name: "3-summary"
                      unit: s
                      description: help
                      summary:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 4
                            sum: 8.5
                            flags: 1
                            quantileValues: [{quantile: 0.5, value: 2.0}, {quantile: 0.99, value: 3.5}]
                    - name: "4-gauge"
                      unit: s
                      description: help
                      metadata: [{key: m, value: {stringValue: "1"}}]
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asDouble: 2.5
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}]
                            flags: 1
                    - name: "4-sum"
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 7
                            exemplars: [{timeUnixNano: "1700000000000000000", asInt: 3}]
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: "4-histogram"
                      unit: s
                      description: help
                      metadata: [{key: m, value: {stringValue: "1"}}]
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 10
                            sum: 30.5
                            min: 0.5
                            max: 9.0
                            explicitBounds: [1.0, 2.0, 5.0]
                            bucketCounts: [1, 2, 3, 4]
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}]
                            count: 0
                        aggregationTemporality: 1
                    - name: "4-exponential"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 12
                            sum: 40.0
                            min: -3.0
                            max: 15.0
                            scale: 0
                            zeroCount: 2
                            positive: {offset: 1, bucketCounts: [3, 0, 4]}
                            negative: {offset: -1, bucketCounts: [1, 0, 2]}
                        aggregationTemporality: 2
                    - name: "4-summary"
                      unit: s
                      description: help
                      summary:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 4
                            sum: 8.5
                            flags: 1
                            quantileValues: [{quantile: 0.5, value: 2.0}, {quantile: 0.99, value: 3.5}]
                    - name: "5-gauge"
                      unit: s
                      description: help
                      metadata: [{key: m, value: {stringValue: "1"}}]
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asDouble: 2.5
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}]
                            flags: 1
                    - name: "5-sum"
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 7
                            exemplars: [{timeUnixNano: "1700000000000000000", asInt: 3}]
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: "5-histogram"
                      unit: s
                      description: help
                      metadata: [{key: m, value: {stringValue: "1"}}]
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 10
                            sum: 30.5
                            min: 0.5
                            max: 9.0
                            explicitBounds: [1.0, 2.0, 5.0]
                            bucketCounts: [1, 2, 3, 4]
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}]
                            count: 0
                        aggregationTemporality: 1
                    - name: "5-exponential"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 12
                            sum: 40.0
                            min: -3.0
                            max: 15.0
                            scale: 0
                            zeroCount: 2
                            positive: {offset: 1, bucketCounts: [3, 0, 4]}
                            negative: {offset: -1, bucketCounts: [1, 0, 2]}
                        aggregationTemporality: 2
                    - name: "5-summary"
                      unit: s
                      description: help
                      summary:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 4
                            sum: 8.5
                            flags: 1
                            quantileValues: [{quantile: 0.5, value: 2.0}, {quantile: 0.99, value: 3.5}]
                    - name: "6-gauge"
                      unit: s
                      description: help
                      metadata: [{key: m, value: {stringValue: "1"}}]
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asDouble: 2.5
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}]
                            flags: 1
                    - name: "6-sum"
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 7
                            exemplars: [{timeUnixNano: "1700000000000000000", asInt: 3}]
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: "6-histogram"
                      unit: s
                      description: help
                      metadata: [{key: m, value: {stringValue: "1"}}]
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 10
                            sum: 30.5
                            min: 0.5
                            max: 9.0
                            explicitBounds: [1.0, 2.0, 5.0]
                            bucketCounts: [1, 2, 3, 4]
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}]
                            count: 0
                        aggregationTemporality: 1
                    - name: "6-exponential"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 12
                            sum: 40.0
                            min: -3.0
                            max: 15.0
                            scale: 0
                            zeroCount: 2
                            positive: {offset: 1, bucketCounts: [3, 0, 4]}
                            negative: {offset: -1, bucketCounts: [1, 0, 2]}
                        aggregationTemporality: 2
                    - name: "6-summary"
                      unit: s
                      description: help
                      summary:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 4
                            sum: 8.5
                            flags: 1
                            quantileValues: [{quantile: 0.5, value: 2.0}, {quantile: 0.99, value: 3.5}]
  - name: extract
    with:
      ARGUMENTS: |
        metric_statements {
          context    = "metric"
          statements = [
            `extract_count_metric(true) where IsMatch(name, "^[a-z]+$")`,
            `extract_count_metric(false, ".n") where IsMatch(name, "^[a-z]+$")`,
            `extract_sum_metric(true) where IsMatch(name, "^[a-z]+$")`,
            `extract_sum_metric(false, ".total") where IsMatch(name, "^[a-z]+$")`,
            `convert_summary_quantile_val_to_gauge() where IsMatch(name, "^[a-z]+$")`,
            `convert_summary_quantile_val_to_gauge("q", "_q") where IsMatch(name, "^[a-z]+$")`,
            `copy_metric(Concat([name, "1"], ".")) where IsMatch(name, "^[a-z]+$")`,
            `copy_metric(name = Concat([name, "2"], "."), unit = "", description = "copy") where IsMatch(name, "^[a-z]+$")`,
          ]
        }
        metric_statements {
          context    = "metric"
          statements = [
            `set(description, "later group") where name == "sum.1"`,
          ]
        }
    send:
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeMetrics:
                - scope: {name: lib}
                  metrics:
                    - name: gauge
                      unit: s
                      description: help
                      metadata: [{key: m, value: {stringValue: "1"}}]
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asDouble: 2.5
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}]
                            flags: 1
                    - name: sum
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 7
                            exemplars: [{timeUnixNano: "1700000000000000000", asInt: 3}]
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: histogram
                      unit: s
                      description: help
                      metadata: [{key: m, value: {stringValue: "1"}}]
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 10
                            sum: 30.5
                            min: 0.5
                            max: 9.0
                            explicitBounds: [1.0, 2.0, 5.0]
                            bucketCounts: [1, 2, 3, 4]
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}]
                            count: 0
                        aggregationTemporality: 1
                    - name: exponential
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 12
                            sum: 40.0
                            min: -3.0
                            max: 15.0
                            scale: 0
                            zeroCount: 2
                            positive: {offset: 1, bucketCounts: [3, 0, 4]}
                            negative: {offset: -1, bucketCounts: [1, 0, 2]}
                        aggregationTemporality: 2
                    - name: summary
                      unit: s
                      description: help
                      summary:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 4
                            sum: 8.5
                            flags: 1
                            quantileValues: [{quantile: 0.5, value: 2.0}, {quantile: 0.99, value: 3.5}]
  - name: "added-metrics"
    with:
      ARGUMENTS: |
        metric_statements {
          context    = "metric"
          statements = [
            `set(unit, "earlier statement") where name == "copy"`,
            `copy_metric("copy") where name == "sum"`,
            `copy_metric("second") where name == "copy"`,
            `scale_metric(2.0) where name != "sum"`,
          ]
        }
    send:
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeMetrics:
                - scope: {name: lib}
                  metrics:
                    - name: sum
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 7
                            exemplars: [{timeUnixNano: "1700000000000000000", asInt: 3}]
                        aggregationTemporality: 2
                        isMonotonic: true
  - name: "summary-values"
    with:
      ARGUMENTS: |
        metric_statements {
          context    = "datapoint"
          statements = [
            `convert_summary_count_val_to_sum("delta", true)`,
            `convert_summary_sum_val_to_sum("cumulative", false)`,
            `convert_summary_count_val_to_sum("cumulative", false, ".n")`,
            `convert_summary_sum_val_to_sum("delta", true, ".total")`,
            `set(attributes["visited"], true)`,
          ]
        }
    send:
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeMetrics:
                - scope: {name: lib}
                  metrics:
                    - name: sum
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 7
                            exemplars: [{timeUnixNano: "1700000000000000000", asInt: 3}]
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: summary
                      unit: s
                      description: help
                      summary:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            count: 4
                            sum: 8.5
                            flags: 1
                            quantileValues: [{quantile: 0.5, value: 2.0}, {quantile: 0.99, value: 3.5}]
                    - name: two
                      summary:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            count: 1
                            sum: 1.0
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            count: 2
                            sum: 2.0
  - name: percentiles
    with:
      ARGUMENTS: |
        metric_statements {
          context    = "metric"
          statements = [
            `extract_percentile_metric(0.1) where IsMatch(name, "^[a-z]+$")`,
            `extract_percentile_metric(25.0) where IsMatch(name, "^[a-z]+$")`,
            `extract_percentile_metric(50.0) where IsMatch(name, "^[a-z]+$")`,
            `extract_percentile_metric(99.9) where IsMatch(name, "^[a-z]+$")`,
            `extract_percentile_metric(75.0, ".upper") where IsMatch(name, "^[a-z]+$")`,
          ]
        }
    send:
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeMetrics:
                - scope: {name: lib}
                  metrics:
                    - name: plain
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 10.0
                            explicitBounds: [1.0, 2.0, 5.0]
                            bucketCounts: [1, 2, 3, 4]
                        aggregationTemporality: 2
                    - name: extremes
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 10.0
                            explicitBounds: [1.0, 2.0, 5.0]
                            bucketCounts: [5, 0, 0, 5]
                            min: 0.5
                            max: 9.0
                        aggregationTemporality: 2
                    - name: negative
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 10.0
                            explicitBounds: [-5.0, 0.0, 2.0]
                            bucketCounts: [4, 3, 2, 1]
                        aggregationTemporality: 2
                    - name: single
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 3
                            sum: 10.0
                            explicitBounds: []
                            bucketCounts: [3]
                        aggregationTemporality: 2
                    - name: zero
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 0
                            sum: 10.0
                            explicitBounds: [2.0]
                            bucketCounts: [0, 0]
                        aggregationTemporality: 2
                    - name: mismatched
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 3
                            sum: 10.0
                            explicitBounds: [1.0, 2.0]
                            bucketCounts: [1, 2]
                        aggregationTemporality: 2
                    - name: zeros
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 6
                            sum: 9.0
                            scale: 0
                            zeroCount: 4
                            zeroThreshold: 0.5
                            positive: {bucketCounts: [1, 1]}
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                        aggregationTemporality: 2
                    - name: both
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 9
                            scale: -1
                            zeroCount: 1
                            positive: {offset: -1, bucketCounts: [2, 3]}
                            negative: {bucketCounts: [1, 2]}
                        aggregationTemporality: 2
                    - name: empty
                      exponentialHistogram:
                        dataPoints: [{startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001500000000", count: 0}]
                        aggregationTemporality: 2
                    - name: sum
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 7
                            exemplars: [{timeUnixNano: "1700000000000000000", asInt: 3}]
                        aggregationTemporality: 2
                        isMonotonic: true
  - name: "percentile-rounding"
    with:
      ARGUMENTS: |
        metric_statements {
          context    = "metric"
          statements = [
            `extract_percentile_metric(25.0) where IsMatch(name, "^[a-z]+$")`,
            `extract_percentile_metric(50.0) where IsMatch(name, "^[a-z]+$")`,
            `extract_percentile_metric(99.9) where IsMatch(name, "^[a-z]+$")`,
          ]
        }
    send:
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeMetrics:
                - scope: {name: lib}
                  metrics:
                    - name: positive
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 50.0
                            scale: 1
                            min: 1.5
                            max: 7.0
                            positive: {offset: 1, bucketCounts: [1, 2, 0, 3, 4]}
                        aggregationTemporality: 2
  - name: "merge-buckets"
    with:
      ARGUMENTS: |
        metric_statements {
          context    = "datapoint"
          statements = [
            `merge_histogram_buckets(1.0) where IsMatch(metric.name, "^1-[a-z]+$")`,
            `merge_histogram_buckets(2.0) where IsMatch(metric.name, "^2-[a-z]+$")`,
            `merge_histogram_buckets(5.0) where IsMatch(metric.name, "^3-[a-z]+$")`,
            `merge_histogram_buckets(3.0) where IsMatch(metric.name, "^4-[a-z]+$")`,
          ]
        }
    send:
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeMetrics:
                - scope: {name: lib}
                  metrics:
                    - name: "1-plain"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 10.0
                            explicitBounds: [1.0, 2.0, 5.0]
                            bucketCounts: [1, 2, 3, 4]
                        aggregationTemporality: 2
                    - name: "1-single"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 3
                            sum: 10.0
                            explicitBounds: []
                            bucketCounts: [3]
                        aggregationTemporality: 2
                    - name: "1-zero"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 0
                            sum: 10.0
                            explicitBounds: [2.0]
                            bucketCounts: [0, 0]
                        aggregationTemporality: 2
                    - name: "1-mismatched"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 3
                            sum: 10.0
                            explicitBounds: [1.0, 2.0]
                            bucketCounts: [1, 2]
                        aggregationTemporality: 2
                    - name: "1-positive"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 50.0
                            scale: 1
                            min: 1.5
                            max: 7.0
                            positive: {offset: 1, bucketCounts: [1, 2, 0, 3, 4]}
                        aggregationTemporality: 2
                    - name: "2-plain"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 10.0
                            explicitBounds: [1.0, 2.0, 5.0]
                            bucketCounts: [1, 2, 3, 4]
                        aggregationTemporality: 2
                    - name: "2-single"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 3
                            sum: 10.0
                            explicitBounds: []
                            bucketCounts: [3]
                        aggregationTemporality: 2
                    - name: "2-zero"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 0
                            sum: 10.0
                            explicitBounds: [2.0]
                            bucketCounts: [0, 0]
                        aggregationTemporality: 2
                    - name: "2-mismatched"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 3
                            sum: 10.0
                            explicitBounds: [1.0, 2.0]
                            bucketCounts: [1, 2]
                        aggregationTemporality: 2
                    - name: "2-positive"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 50.0
                            scale: 1
                            min: 1.5
                            max: 7.0
                            positive: {offset: 1, bucketCounts: [1, 2, 0, 3, 4]}
                        aggregationTemporality: 2
                    - name: "3-plain"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 10.0
                            explicitBounds: [1.0, 2.0, 5.0]
                            bucketCounts: [1, 2, 3, 4]
                        aggregationTemporality: 2
                    - name: "3-single"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 3
                            sum: 10.0
                            explicitBounds: []
                            bucketCounts: [3]
                        aggregationTemporality: 2
                    - name: "3-zero"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 0
                            sum: 10.0
                            explicitBounds: [2.0]
                            bucketCounts: [0, 0]
                        aggregationTemporality: 2
                    - name: "3-mismatched"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 3
                            sum: 10.0
                            explicitBounds: [1.0, 2.0]
                            bucketCounts: [1, 2]
                        aggregationTemporality: 2
                    - name: "3-positive"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 50.0
                            scale: 1
                            min: 1.5
                            max: 7.0
                            positive: {offset: 1, bucketCounts: [1, 2, 0, 3, 4]}
                        aggregationTemporality: 2
                    - name: "4-plain"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 10.0
                            explicitBounds: [1.0, 2.0, 5.0]
                            bucketCounts: [1, 2, 3, 4]
                        aggregationTemporality: 2
                    - name: "4-single"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 3
                            sum: 10.0
                            explicitBounds: []
                            bucketCounts: [3]
                        aggregationTemporality: 2
                    - name: "4-zero"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 0
                            sum: 10.0
                            explicitBounds: [2.0]
                            bucketCounts: [0, 0]
                        aggregationTemporality: 2
                    - name: "4-mismatched"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 3
                            sum: 10.0
                            explicitBounds: [1.0, 2.0]
                            bucketCounts: [1, 2]
                        aggregationTemporality: 2
                    - name: "4-positive"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 50.0
                            scale: 1
                            min: 1.5
                            max: 7.0
                            positive: {offset: 1, bucketCounts: [1, 2, 0, 3, 4]}
                        aggregationTemporality: 2
  - name: "exponential-to-explicit"
    with:
      ARGUMENTS: |
        metric_statements {
          context    = "metric"
          statements = [
            `convert_exponential_histogram_to_histogram("upper", [0.0, 2.0, 3.0, 5.0]) where IsMatch(name, "^1-[a-z]+$")`,
            `convert_exponential_histogram_to_histogram("upper", [1.5, 100.0]) where IsMatch(name, "^2-[a-z]+$")`,
            `convert_exponential_histogram_to_histogram("midpoint", [0.0, 2.0, 3.0, 5.0]) where IsMatch(name, "^3-[a-z]+$")`,
            `convert_exponential_histogram_to_histogram("midpoint", [1.5, 100.0]) where IsMatch(name, "^4-[a-z]+$")`,
            `convert_exponential_histogram_to_histogram("uniform", [0.0, 2.0, 3.0, 5.0]) where IsMatch(name, "^5-[a-z]+$")`,
            `convert_exponential_histogram_to_histogram("uniform", [1.5, 100.0]) where IsMatch(name, "^6-[a-z]+$")`,
          ]
        }
    send:
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeMetrics:
                - scope: {name: lib}
                  metrics:
                    - name: "1-positive"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 50.0
                            scale: 1
                            min: 1.5
                            max: 7.0
                            positive: {offset: 1, bucketCounts: [1, 2, 0, 3, 4]}
                        aggregationTemporality: 2
                    - name: "1-zeros"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 6
                            sum: 9.0
                            scale: 0
                            zeroCount: 4
                            zeroThreshold: 0.5
                            positive: {bucketCounts: [1, 1]}
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                        aggregationTemporality: 2
                    - name: "1-both"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 9
                            scale: -1
                            zeroCount: 1
                            positive: {offset: -1, bucketCounts: [2, 3]}
                            negative: {bucketCounts: [1, 2]}
                        aggregationTemporality: 2
                    - name: "1-empty"
                      exponentialHistogram:
                        dataPoints: [{startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001500000000", count: 0}]
                        aggregationTemporality: 2
                    - name: "1-plain"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 10.0
                            explicitBounds: [1.0, 2.0, 5.0]
                            bucketCounts: [1, 2, 3, 4]
                        aggregationTemporality: 2
                    - name: "2-positive"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 50.0
                            scale: 1
                            min: 1.5
                            max: 7.0
                            positive: {offset: 1, bucketCounts: [1, 2, 0, 3, 4]}
                        aggregationTemporality: 2
                    - name: "2-zeros"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 6
                            sum: 9.0
                            scale: 0
                            zeroCount: 4
                            zeroThreshold: 0.5
                            positive: {bucketCounts: [1, 1]}
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                        aggregationTemporality: 2
                    - name: "2-both"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 9
                            scale: -1
                            zeroCount: 1
                            positive: {offset: -1, bucketCounts: [2, 3]}
                            negative: {bucketCounts: [1, 2]}
                        aggregationTemporality: 2
                    - name: "2-empty"
                      exponentialHistogram:
                        dataPoints: [{startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001500000000", count: 0}]
                        aggregationTemporality: 2
                    - name: "2-plain"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 10.0
                            explicitBounds: [1.0, 2.0, 5.0]
                            bucketCounts: [1, 2, 3, 4]
                        aggregationTemporality: 2
                    - name: "3-positive"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 50.0
                            scale: 1
                            min: 1.5
                            max: 7.0
                            positive: {offset: 1, bucketCounts: [1, 2, 0, 3, 4]}
                        aggregationTemporality: 2
                    - name: "3-zeros"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 6
                            sum: 9.0
                            scale: 0
                            zeroCount: 4
                            zeroThreshold: 0.5
                            positive: {bucketCounts: [1, 1]}
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                        aggregationTemporality: 2
                    - name: "3-both"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 9
                            scale: -1
                            zeroCount: 1
                            positive: {offset: -1, bucketCounts: [2, 3]}
                            negative: {bucketCounts: [1, 2]}
                        aggregationTemporality: 2
                    - name: "3-empty"
                      exponentialHistogram:
                        dataPoints: [{startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001500000000", count: 0}]
                        aggregationTemporality: 2
                    - name: "3-plain"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 10.0
                            explicitBounds: [1.0, 2.0, 5.0]
                            bucketCounts: [1, 2, 3, 4]
                        aggregationTemporality: 2
                    - name: "4-positive"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 50.0
                            scale: 1
                            min: 1.5
                            max: 7.0
                            positive: {offset: 1, bucketCounts: [1, 2, 0, 3, 4]}
                        aggregationTemporality: 2
                    - name: "4-zeros"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 6
                            sum: 9.0
                            scale: 0
                            zeroCount: 4
                            zeroThreshold: 0.5
                            positive: {bucketCounts: [1, 1]}
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                        aggregationTemporality: 2
                    - name: "4-both"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 9
                            scale: -1
                            zeroCount: 1
                            positive: {offset: -1, bucketCounts: [2, 3]}
                            negative: {bucketCounts: [1, 2]}
                        aggregationTemporality: 2
                    - name: "4-empty"
                      exponentialHistogram:
                        dataPoints: [{startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001500000000", count: 0}]
                        aggregationTemporality: 2
                    - name: "4-plain"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 10.0
                            explicitBounds: [1.0, 2.0, 5.0]
                            bucketCounts: [1, 2, 3, 4]
                        aggregationTemporality: 2
                    - name: "5-positive"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 50.0
                            scale: 1
                            min: 1.5
                            max: 7.0
                            positive: {offset: 1, bucketCounts: [1, 2, 0, 3, 4]}
                        aggregationTemporality: 2
                    - name: "5-zeros"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 6
                            sum: 9.0
                            scale: 0
                            zeroCount: 4
                            zeroThreshold: 0.5
                            positive: {bucketCounts: [1, 1]}
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                        aggregationTemporality: 2
                    - name: "5-both"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 9
                            scale: -1
                            zeroCount: 1
                            positive: {offset: -1, bucketCounts: [2, 3]}
                            negative: {bucketCounts: [1, 2]}
                        aggregationTemporality: 2
                    - name: "5-empty"
                      exponentialHistogram:
                        dataPoints: [{startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001500000000", count: 0}]
                        aggregationTemporality: 2
                    - name: "5-plain"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 10.0
                            explicitBounds: [1.0, 2.0, 5.0]
                            bucketCounts: [1, 2, 3, 4]
                        aggregationTemporality: 2
                    - name: "6-positive"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 50.0
                            scale: 1
                            min: 1.5
                            max: 7.0
                            positive: {offset: 1, bucketCounts: [1, 2, 0, 3, 4]}
                        aggregationTemporality: 2
                    - name: "6-zeros"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 6
                            sum: 9.0
                            scale: 0
                            zeroCount: 4
                            zeroThreshold: 0.5
                            positive: {bucketCounts: [1, 1]}
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                        aggregationTemporality: 2
                    - name: "6-both"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 9
                            scale: -1
                            zeroCount: 1
                            positive: {offset: -1, bucketCounts: [2, 3]}
                            negative: {bucketCounts: [1, 2]}
                        aggregationTemporality: 2
                    - name: "6-empty"
                      exponentialHistogram:
                        dataPoints: [{startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001500000000", count: 0}]
                        aggregationTemporality: 2
                    - name: "6-plain"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            count: 10
                            sum: 10.0
                            explicitBounds: [1.0, 2.0, 5.0]
                            bucketCounts: [1, 2, 3, 4]
                        aggregationTemporality: 2
  - name: aggregate
    with:
      ARGUMENTS: |
        metric_statements {
          context    = "metric"
          statements = [
            `aggregate_on_attributes("sum", ["k"]) where IsMatch(name, "^1-[a-z]+$")`,
            `aggregate_on_attributes("mean", ["k"]) where IsMatch(name, "^2-[a-z]+$")`,
            `aggregate_on_attributes("min", ["k"]) where IsMatch(name, "^3-[a-z]+$")`,
            `aggregate_on_attributes("max", ["k"]) where IsMatch(name, "^4-[a-z]+$")`,
            `aggregate_on_attributes("median", ["k"]) where IsMatch(name, "^5-[a-z]+$")`,
            `aggregate_on_attributes("count", ["k"]) where IsMatch(name, "^6-[a-z]+$")`,
            `aggregate_on_attributes("sum") where IsMatch(name, "^7-[a-z]+$")`,
            `aggregate_on_attributes("sum", []) where IsMatch(name, "^8-[a-z]+$")`,
            `aggregate_on_attribute_value("sum", "z", ["x", "y"], "xy") where IsMatch(name, "^9-[a-z]+$")`,
            `aggregate_on_attribute_value("max", "z", ["3", "y"], "x") where IsMatch(name, "^10-[a-z]+$")`,
          ]
        }
    send:
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeMetrics:
                - scope: {name: lib}
                  metrics:
                    - name: "1-ints"
                      unit: s
                      description: help
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asInt: 1
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asInt: 4
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {intValue: 3}}]
                            asInt: 8
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: x}}]
                            asInt: -2
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: z, value: {stringValue: "y"}}]
                            asInt: 5
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: "1-doubles"
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asDouble: 1.5
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asDouble: -4.0
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                    - name: "1-mixed"
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asInt: 3
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asDouble: 2.5
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: x}}]
                            asDouble: 2.5
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: "y"}}]
                            asInt: 3
                    - name: "2-ints"
                      unit: s
                      description: help
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asInt: 1
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asInt: 4
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {intValue: 3}}]
                            asInt: 8
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: x}}]
                            asInt: -2
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: z, value: {stringValue: "y"}}]
                            asInt: 5
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: "2-doubles"
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asDouble: 1.5
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asDouble: -4.0
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                    - name: "2-mixed"
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asInt: 3
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asDouble: 2.5
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: x}}]
                            asDouble: 2.5
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: "y"}}]
                            asInt: 3
                    - name: "3-ints"
                      unit: s
                      description: help
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asInt: 1
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asInt: 4
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {intValue: 3}}]
                            asInt: 8
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: x}}]
                            asInt: -2
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: z, value: {stringValue: "y"}}]
                            asInt: 5
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: "3-doubles"
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asDouble: 1.5
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asDouble: -4.0
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                    - name: "3-mixed"
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asInt: 3
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asDouble: 2.5
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: x}}]
                            asDouble: 2.5
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: "y"}}]
                            asInt: 3
                    - name: "4-ints"
                      unit: s
                      description: help
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asInt: 1
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asInt: 4
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {intValue: 3}}]
                            asInt: 8
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: x}}]
                            asInt: -2
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: z, value: {stringValue: "y"}}]
                            asInt: 5
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: "4-doubles"
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asDouble: 1.5
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asDouble: -4.0
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                    - name: "4-mixed"
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asInt: 3
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asDouble: 2.5
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: x}}]
                            asDouble: 2.5
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: "y"}}]
                            asInt: 3
                    - name: "5-ints"
                      unit: s
                      description: help
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asInt: 1
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asInt: 4
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {intValue: 3}}]
                            asInt: 8
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: x}}]
                            asInt: -2
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: z, value: {stringValue: "y"}}]
                            asInt: 5
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: "5-doubles"
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asDouble: 1.5
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asDouble: -4.0
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                    - name: "5-mixed"
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asInt: 3
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asDouble: 2.5
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: x}}]
                            asDouble: 2.5
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: "y"}}]
                            asInt: 3
                    - name: "6-ints"
                      unit: s
                      description: help
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asInt: 1
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asInt: 4
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {intValue: 3}}]
                            asInt: 8
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: x}}]
                            asInt: -2
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: z, value: {stringValue: "y"}}]
                            asInt: 5
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: "6-doubles"
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asDouble: 1.5
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asDouble: -4.0
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                    - name: "6-mixed"
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asInt: 3
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asDouble: 2.5
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: x}}]
                            asDouble: 2.5
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: "y"}}]
                            asInt: 3
                    - name: "7-ints"
                      unit: s
                      description: help
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asInt: 1
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asInt: 4
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {intValue: 3}}]
                            asInt: 8
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: x}}]
                            asInt: -2
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: z, value: {stringValue: "y"}}]
                            asInt: 5
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: "7-doubles"
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asDouble: 1.5
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asDouble: -4.0
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                    - name: "7-mixed"
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asInt: 3
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asDouble: 2.5
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: x}}]
                            asDouble: 2.5
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: "y"}}]
                            asInt: 3
                    - name: "8-ints"
                      unit: s
                      description: help
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asInt: 1
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asInt: 4
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {intValue: 3}}]
                            asInt: 8
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: x}}]
                            asInt: -2
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: z, value: {stringValue: "y"}}]
                            asInt: 5
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: "8-doubles"
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asDouble: 1.5
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asDouble: -4.0
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                    - name: "8-mixed"
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asInt: 3
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asDouble: 2.5
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: x}}]
                            asDouble: 2.5
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: "y"}}]
                            asInt: 3
                    - name: "9-ints"
                      unit: s
                      description: help
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asInt: 1
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asInt: 4
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {intValue: 3}}]
                            asInt: 8
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: x}}]
                            asInt: -2
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: z, value: {stringValue: "y"}}]
                            asInt: 5
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: "9-doubles"
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asDouble: 1.5
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asDouble: -4.0
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                    - name: "9-mixed"
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asInt: 3
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asDouble: 2.5
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: x}}]
                            asDouble: 2.5
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: "y"}}]
                            asInt: 3
                    - name: "10-ints"
                      unit: s
                      description: help
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asInt: 1
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asInt: 4
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {intValue: 3}}]
                            asInt: 8
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: x}}]
                            asInt: -2
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: z, value: {stringValue: "y"}}]
                            asInt: 5
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: "10-doubles"
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asDouble: 1.5
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asDouble: -4.0
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                    - name: "10-mixed"
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asInt: 3
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asDouble: 2.5
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: x}}]
                            asDouble: 2.5
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: z, value: {stringValue: "y"}}]
                            asInt: 3
  - name: "aggregate-histograms"
    with:
      ARGUMENTS: |
        metric_statements {
          context    = "metric"
          statements = [
            `aggregate_on_attributes("sum", ["k"]) where IsMatch(name, "^1-[a-z]+$")`,
            `aggregate_on_attributes("max", ["k"]) where IsMatch(name, "^2-[a-z]+$")`,
            `aggregate_on_attribute_value("sum", "z", ["x", "y"], "xy") where IsMatch(name, "^3-[a-z]+$")`,
          ]
        }
    send:
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeMetrics:
                - scope: {name: lib}
                  metrics:
                    - name: "1-histogram"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            count: 3
                            sum: 4.0
                            min: 1.0
                            max: 2.0
                            explicitBounds: [1.0]
                            bucketCounts: [1, 2]
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            count: 5
                            sum: 9.0
                            min: 0.5
                            max: 3.0
                            explicitBounds: [1.0]
                            bucketCounts: [2, 3]
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                        aggregationTemporality: 2
                    - name: "1-exponential"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            count: 4
                            sum: 4.0
                            scale: 1
                            zeroCount: 1
                            positive: {offset: 1, bucketCounts: [1, 2]}
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            count: 8
                            sum: 9.0
                            scale: 1
                            zeroCount: 2
                            positive: {offset: 1, bucketCounts: [1, 2, 3]}
                        aggregationTemporality: 2
                    - name: "1-starts"
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asInt: 1
                          - startTimeUnixNano: "1600000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asInt: 2
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: "2-histogram"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            count: 3
                            sum: 4.0
                            min: 1.0
                            max: 2.0
                            explicitBounds: [1.0]
                            bucketCounts: [1, 2]
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            count: 5
                            sum: 9.0
                            min: 0.5
                            max: 3.0
                            explicitBounds: [1.0]
                            bucketCounts: [2, 3]
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                        aggregationTemporality: 2
                    - name: "2-exponential"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            count: 4
                            sum: 4.0
                            scale: 1
                            zeroCount: 1
                            positive: {offset: 1, bucketCounts: [1, 2]}
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            count: 8
                            sum: 9.0
                            scale: 1
                            zeroCount: 2
                            positive: {offset: 1, bucketCounts: [1, 2, 3]}
                        aggregationTemporality: 2
                    - name: "2-starts"
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asInt: 1
                          - startTimeUnixNano: "1600000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asInt: 2
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: "3-histogram"
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            count: 3
                            sum: 4.0
                            min: 1.0
                            max: 2.0
                            explicitBounds: [1.0]
                            bucketCounts: [1, 2]
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            count: 5
                            sum: 9.0
                            min: 0.5
                            max: 3.0
                            explicitBounds: [1.0]
                            bucketCounts: [2, 3]
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                        aggregationTemporality: 2
                    - name: "3-exponential"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            count: 4
                            sum: 4.0
                            scale: 1
                            zeroCount: 1
                            positive: {offset: 1, bucketCounts: [1, 2]}
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            count: 8
                            sum: 9.0
                            scale: 1
                            zeroCount: 2
                            positive: {offset: 1, bucketCounts: [1, 2, 3]}
                        aggregationTemporality: 2
                    - name: "3-starts"
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asInt: 1
                          - startTimeUnixNano: "1600000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asInt: 2
                        aggregationTemporality: 2
                        isMonotonic: true
  - name: "aggregate-losses"
    with:
      ARGUMENTS: |
        metric_statements {
          context    = "metric"
          statements = [
            `aggregate_on_attributes("sum", ["k"]) where IsMatch(name, "^1-[a-z]+$")`,
            `aggregate_on_attribute_value("sum", "z", ["x", "y"], "xy") where IsMatch(name, "^2-[a-z]+$")`,
          ]
        }
    send:
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeMetrics:
                - scope: {name: lib}
                  metrics:
                    - name: "1-offsets"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            count: 3
                            scale: 1
                            positive: {offset: 3, bucketCounts: [1, 2]}
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            count: 6
                            scale: 1
                            positive: {offset: 1, bucketCounts: [4]}
                            negative: {offset: 2, bucketCounts: [2]}
                        aggregationTemporality: 2
                    - name: "1-summary"
                      summary:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            count: 1
                            sum: 1.0
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            count: 2
                            sum: 2.0
                    - name: "1-doubles"
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asDouble: 1.5
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asDouble: -4.0
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                      metadata: [{key: m, value: {stringValue: "1"}}]
                    - name: "2-offsets"
                      exponentialHistogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            count: 3
                            scale: 1
                            positive: {offset: 3, bucketCounts: [1, 2]}
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            count: 6
                            scale: 1
                            positive: {offset: 1, bucketCounts: [4]}
                            negative: {offset: 2, bucketCounts: [2]}
                        aggregationTemporality: 2
                    - name: "2-summary"
                      summary:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            count: 1
                            sum: 1.0
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            count: 2
                            sum: 2.0
                    - name: "2-doubles"
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: x}}]
                            asDouble: 1.5
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}, {key: z, value: {stringValue: "y"}}]
                            asDouble: -4.0
                            exemplars: [{timeUnixNano: "1700000000000000000", asDouble: 1.5}]
                      metadata: [{key: m, value: {stringValue: "1"}}]
  - name: "span-name"
    with:
      ARGUMENTS: |
        trace_statements {
          context    = "span"
          statements = [
            `set(attributes["case"], name)`,
            `set_semconv_span_name("1.37.0", "original")`,
          ]
        }
    send:
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeSpans:
                - scope: {name: lib}
                  spans:
                    - name: route
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: http.request.method, value: {stringValue: GET}}, {key: http.route, value: {stringValue: "/u/{id}"}}]
                      kind: 2
                    - name: "old-method"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: http.method, value: {stringValue: POST}}]
                      kind: 2
                    - name: "other-method"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: http.request.method, value: {stringValue: "_OTHER"}}, {key: http.route, value: {stringValue: "/a"}}]
                      kind: 2
                    - name: template
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: http.request.method, value: {stringValue: GET}}, {key: url.template, value: {stringValue: "/t"}}]
                      kind: 3
                    - name: "client-route"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: http.request.method, value: {stringValue: GET}}, {key: http.route, value: {stringValue: "/a"}}]
                      kind: 3
                    - name: rpc
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes:
                        - {key: rpc.system, value: {stringValue: grpc}}
                        - {key: rpc.service, value: {stringValue: S}}
                        - {key: rpc.method, value: {stringValue: M}}
                      kind: 2
                    - name: "rpc-method"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: rpc.system, value: {stringValue: grpc}}, {key: rpc.method, value: {stringValue: M}}]
                      kind: 3
                    - name: "rpc-service"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: rpc.system, value: {stringValue: grpc}}, {key: rpc.service, value: {stringValue: S}}]
                      kind: 3
                    - name: "rpc-system"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: rpc.system, value: {stringValue: grpc}}]
                      kind: 3
                    - name: "rpc-name"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: rpc.system.name, value: {stringValue: grpc}}, {key: rpc.method, value: {stringValue: "S/M"}}]
                      kind: 3
                    - name: summary
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: db.system.name, value: {stringValue: postgresql}}, {key: db.query.summary, value: {stringValue: "SELECT t"}}]
                      kind: 3
                    - name: operation
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes:
                        - {key: db.system, value: {stringValue: mysql}}
                        - {key: db.operation, value: {stringValue: SELECT}}
                        - {key: db.name, value: {stringValue: d}}
                      kind: 3
                    - name: collection
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes:
                        - {key: db.system.name, value: {stringValue: mongodb}}
                        - {key: db.operation.name, value: {stringValue: find}}
                        - {key: db.collection.name, value: {stringValue: c}}
                        - {key: db.namespace, value: {stringValue: "n"}}
                      kind: 3
                    - name: procedure
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: db.system.name, value: {stringValue: x}}, {key: db.stored_procedure.name, value: {stringValue: p}}]
                      kind: 3
                    - name: "db-server"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes:
                        - {key: db.system.name, value: {stringValue: redis}}
                        - {key: server.address, value: {stringValue: db}}
                        - {key: server.port, value: {intValue: 6379}}
                      kind: 3
                    - name: "db-system"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: db.system.name, value: {stringValue: redis}}]
                      kind: 3
                    - name: publish
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes:
                        - {key: messaging.system, value: {stringValue: kafka}}
                        - {key: messaging.operation.name, value: {stringValue: send}}
                        - {key: messaging.destination.name, value: {stringValue: t}}
                      kind: 4
                    - name: temporary
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes:
                        - {key: messaging.system, value: {stringValue: x}}
                        - {key: messaging.operation, value: {stringValue: receive}}
                        - {key: messaging.destination.name, value: {stringValue: t}}
                        - {key: messaging.destination.temporary, value: {boolValue: true}}
                      kind: 5
                    - name: anonymous
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: messaging.system, value: {stringValue: x}}, {key: messaging.destination.anonymous, value: {boolValue: true}}]
                      kind: 5
                    - name: "destination-template"
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes:
                        - {key: messaging.system, value: {stringValue: x}}
                        - {key: messaging.destination.template, value: {stringValue: "{t}"}}
                        - {key: messaging.destination.name, value: {stringValue: t}}
                      kind: 4
                    - name: broker
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes:
                        - {key: messaging.system, value: {stringValue: x}}
                        - {key: server.address, value: {stringValue: mq}}
                        - {key: server.port, value: {intValue: 1}}
                      kind: 3
                    - name: internal
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: http.request.method, value: {stringValue: GET}}]
                      kind: 1
                    - name: typed
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: http.request.method, value: {intValue: 1}}, {key: http.route, value: {boolValue: true}}]
                      kind: 2
                    - name: GET
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: http.request.method, value: {stringValue: GET}}]
                      kind: 2
                    - {name: plain, traceId: "0102030405060708090a0b0c0d0e0f10", spanId: "0102030405060708", kind: 2}
differences:
  - summary: "The last digits of a percentile of an exponential histogram can differ from Alloy."
    reason: "The collector rounds fewer intermediate results, so it returns 8 where Alloy returns 7.999999999999997."
    cases: ["percentile-rounding"]
  - summary: "Aggregation keeps the metadata of a metric and the positions of exponential buckets, and `aggregate_on_attribute_value` keeps summaries. Alloy drops the metadata and the summary points, and shifts buckets with different offsets."
    reason: "No data is lost or moved to another bucket."
    cases: ["aggregate-losses"]
