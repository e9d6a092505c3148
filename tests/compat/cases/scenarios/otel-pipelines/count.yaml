defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output {
        traces  = [otelcol.connector.count.p.input]
        logs    = [otelcol.connector.count.p.input]
        metrics = [otelcol.connector.count.p.input]
      }
    }
    otelcol.connector.count "p" {
      ${ARGUMENTS}
      output { metrics = [otelcol.exporter.otlphttp.out.input] }
    }
  otelcol: |
    receivers:
      otlp: {protocols: {http: {endpoint: "${IN}"}}}
    connectors:
      count: ${SETTINGS}
    exporters:
      otlp_http: {endpoint: "http://${SINK}"}
    service:
      telemetry: {metrics: {level: none}}
      pipelines:
        traces/in: {receivers: [otlp], exporters: [count]}
        logs/in: {receivers: [otlp], exporters: [count]}
        metrics/in: {receivers: [otlp], exporters: [count]}
        metrics/out: {receivers: [count], exporters: [otlp_http]}
  send:
    - otlp:
        resourceSpans:
          - resource: {attributes: [{key: r, value: {intValue: 1}}]}
            scopeSpans:
              - scope: {name: lib, version: "1", attributes: [{key: s, value: {intValue: 1}}]}
                spans:
                  - {name: a, events: [{name: e, attributes: [{key: env, value: {stringValue: event}}]}], attributes: [{key: env, value: {stringValue: prod}}]}
                  - {name: b, attributes: [{key: env, value: {intValue: 1}}]}
                  - {name: c}
          - resource: {attributes: [{key: r, value: {intValue: 2}}, {key: env, value: {stringValue: resource}}]}
            scopeSpans: [{spans: [{name: d}]}]
    - otlp:
        resourceLogs:
          - resource: {attributes: [{key: r, value: {intValue: 1}}]}
            scopeLogs:
              - logRecords: [{body: {stringValue: a}, severityNumber: 17, attributes: [{key: env, value: {stringValue: prod}}]}, {body: {stringValue: b}}]
          - {resource: {attributes: [{key: r, value: {intValue: 2}}]}, scopeLogs: [{logRecords: [{body: {stringValue: c}}]}]}
    - otlp:
        resourceMetrics:
          - resource: {attributes: [{key: r, value: {intValue: 1}}]}
            scopeMetrics:
              - metrics:
                  - {name: h, histogram: {aggregationTemporality: 2, dataPoints: [{count: 2, sum: 2, bucketCounts: [1, 1], explicitBounds: [1], attributes: [{key: env, value: {stringValue: prod}}]}]}}
                  - {name: s, summary: {dataPoints: [{count: 3, sum: 4.5, quantileValues: [{quantile: 0, value: 0.5}, {quantile: 0.99, value: 2}]}]}}
                  - {name: two, gauge: {dataPoints: [{asInt: 1}, {asInt: 2}]}}
cases:
  - name: defaults
    with: {ARGUMENTS: "", SETTINGS: "{}"}
  - name: conditions-and-attributes
    with:
      ARGUMENTS: |
        spans {
          name        = "by.env"
          description = "d"
          attributes { key = "env" }
        }
        spans {
          name        = "matching"
          description = "d"
          conditions  = ["name == \"a\"", "resource.attributes[\"r\"] == 2"]
          attributes {
            key           = "s"
            default_value = 0
          }
        }
        spanevents {
          name        = "events"
          description = "d"
          conditions  = ["name == \"e\""]
          attributes { key = "env" }
        }
        metrics {
          name        = "gauges"
          description = "d"
          conditions  = ["type == METRIC_DATA_TYPE_GAUGE"]
        }
        datapoints {
          name        = "points"
          description = "d"
          attributes {
            key           = "env"
            default_value = "none"
          }
        }
        logs {
          name        = "errors"
          description = "d"
          conditions  = ["severity_number >= SEVERITY_NUMBER_ERROR"]
          attributes {
            key           = "absent"
            default_value = 1.5
          }
        }
      SETTINGS: "{\"spans\": {\"by.env\": {\"description\": \"d\", \"attributes\": [{\"key\": \"env\"}]}, \"matching\": {\"description\": \"d\", \"conditions\": [\"name == \\\"a\\\"\", \"resource.attributes[\\\"r\\\"] == 2\"], \"attributes\": [{\"key\": \"s\", \"default_value\": 0}]}}, \"spanevents\": {\"events\": {\"description\": \"d\", \"conditions\": [\"name == \\\"e\\\"\"], \"attributes\": [{\"key\": \"env\"}]}}, \"metrics\": {\"gauges\": {\"description\": \"d\", \"conditions\": [\"type == METRIC_DATA_TYPE_GAUGE\"]}}, \"datapoints\": {\"points\": {\"description\": \"d\", \"attributes\": [{\"key\": \"env\", \"default_value\": \"none\"}]}}, \"logs\": {\"errors\": {\"description\": \"d\", \"conditions\": [\"severity_number >= SEVERITY_NUMBER_ERROR\"], \"attributes\": [{\"key\": \"absent\", \"default_value\": 1.5}]}}}"
  - name: timestamps
    with: {ARGUMENTS: "", SETTINGS: "{}"}
    send:
      - otlp:
          resourceSpans:
            - scopeSpans:
                - spans:
                    - {name: a, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000005000000"}
                    - {name: b, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000002000000000", endTimeUnixNano: "1700000002005000000"}
differences:
  - summary: "`otelcol.connector.count` stamps its points with the current time. The upstream connector uses the time range of the counted items."
    reason: "The ranges of successive batches overlap or arrive out of order, and `otelcol.processor.deltatocumulative` drops such points."
    cases: [timestamps]
