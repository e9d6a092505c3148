defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output {
        traces  = [otelcol.connector.signaltometrics.p.input]
        logs    = [otelcol.connector.signaltometrics.p.input]
        metrics = [otelcol.connector.signaltometrics.p.input]
      }
    }
    otelcol.connector.signaltometrics "p" {
      ${ARGUMENTS}
      output { metrics = [otelcol.exporter.otlphttp.out.input] }
    }
  otelcol: |
    receivers:
      otlp: {protocols: {http: {endpoint: "${IN}"}}}
    connectors:
      signal_to_metrics:
        ${SETTINGS}
    exporters:
      otlp_http: {endpoint: "http://${SINK}"}
    service:
      telemetry: {metrics: {level: none}}
      pipelines:
        traces/in: {receivers: [otlp], exporters: [signal_to_metrics]}
        logs/in: {receivers: [otlp], exporters: [signal_to_metrics]}
        metrics/in: {receivers: [otlp], exporters: [signal_to_metrics]}
        metrics/out: {receivers: [signal_to_metrics], exporters: [otlp_http]}
  ignore:
    - {field: 'resource.attributes\[signal_to_metrics.service.instance.id\]'}
cases:
  - name: spans
    with:
      ARGUMENTS: |
        spans {
          name = "duration"
          unit = "ms"
          include_resource_attributes { key = "service.name" }
          attributes { key = "route" }
          histogram {
            value = "Milliseconds(end_time - start_time)"
            count = "Int(AdjustedCount())"
          }
        }
        spans {
          name = "exponential"
          attributes {
            key           = "route"
            default_value = "none"
          }
          exponential_histogram {
            value    = "Seconds(end_time - start_time)"
            max_size = 4
          }
        }
      SETTINGS: >-
        {spans: [
        {name: duration, unit: ms, include_resource_attributes: [{key: service.name}], attributes: [{key: route}], histogram: {value: "Milliseconds(end_time - start_time)", count: "Int(AdjustedCount())"}},
        {name: exponential, attributes: [{key: route, default_value: none}], exponential_histogram: {value: "Seconds(end_time - start_time)", max_size: 4}}]}
    send:
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: service.name, value: {stringValue: web}}, {key: r, value: {intValue: 1}}]}
              scopeSpans:
                - spans:
                    - {name: a, startTimeUnixNano: "1000000000", endTimeUnixNano: "1010000000", traceState: "ot=th:c", attributes: &route [{key: route, value: {stringValue: /a}}]}
                    - {name: b, startTimeUnixNano: "1000000000", endTimeUnixNano: "21000000000", attributes: *route}
                    - {name: c, startTimeUnixNano: "1000000000", endTimeUnixNano: "1000000000", attributes: *route}
                    - {name: d, startTimeUnixNano: "1000000000", endTimeUnixNano: "3000000000"}
            - resource: {attributes: [{key: service.name, value: {stringValue: web}}, {key: r, value: {intValue: 2}}]}
              scopeSpans: [{spans: [{name: e, startTimeUnixNano: "2000000000", endTimeUnixNano: "1500000000", attributes: *route}]}]
  - name: logs
    with:
      ARGUMENTS: |
        error_mode = "ignore"
        logs {
          name        = "bytes"
          description = "Size"
          conditions  = [`severity_number >= SEVERITY_NUMBER_WARN`, `attributes["env"] == "prod"`]
          attributes {
            key      = "env"
            optional = true
          }
          sum { value = `attributes["bytes"]` }
        }
        logs {
          name = "memory"
          gauge { value = `ExtractGrokPatterns(body, "used %{NUMBER:mb:int}MB")["mb"]` }
        }
        logs {
          name = "size"
          histogram {
            value   = `attributes["bytes"]`
            buckets = [1, 10]
          }
        }
      SETTINGS: >-
        {error_mode: ignore, logs: [
        {name: bytes, description: Size, conditions: ['severity_number >= SEVERITY_NUMBER_WARN', 'attributes["env"] == "prod"'], attributes: [{key: env, optional: true}], sum: {value: 'attributes["bytes"]'}},
        {name: memory, gauge: {value: 'ExtractGrokPatterns(body, "used %{NUMBER:mb:int}MB")["mb"]'}},
        {name: size, histogram: {value: 'attributes["bytes"]', buckets: [1, 10]}}]}
    send:
      - otlp:
          resourceLogs:
            - scopeLogs:
                - logRecords:
                    - {body: {stringValue: used 5MB}, severityNumber: 17, attributes: [{key: bytes, value: {intValue: 10}}]}
                    - {body: {stringValue: used 3MB}, attributes: [{key: bytes, value: {doubleValue: 1.5}}, {key: env, value: {stringValue: prod}}]}
                    - {body: {stringValue: text}, severityNumber: 17, attributes: [{key: bytes, value: {stringValue: "20"}}]}
                    - {body: {stringValue: missing}, severityNumber: 17}
  - name: datapoints
    with:
      ARGUMENTS: |
        datapoints {
          name = "points"
          include_resource_attributes {
            key           = "zone"
            default_value = 1
          }
          sum { value = "1" }
        }
        datapoints {
          name       = "last"
          conditions = [`metric.type == METRIC_DATA_TYPE_GAUGE`]
          gauge { value = "Double(value_int) + value_double" }
        }
        datapoints {
          name       = "observations"
          conditions = [`metric.name == "histogram"`]
          sum { value = "Int(count)" }
        }
      SETTINGS: >-
        {datapoints: [
        {name: points, include_resource_attributes: [{key: zone, default_value: 1}], sum: {value: "1"}},
        {name: last, conditions: [metric.type == METRIC_DATA_TYPE_GAUGE], gauge: {value: Double(value_int) + value_double}},
        {name: observations, conditions: ['metric.name == "histogram"'], sum: {value: Int(count)}}]}
    send:
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: r, value: {intValue: 1}}]}
              scopeMetrics:
                - metrics:
                    - {name: gauge, gauge: {dataPoints: [{asInt: 1}, {asDouble: 2.5}]}}
                    - {name: histogram, histogram: {aggregationTemporality: 2, dataPoints: [{count: 3}]}}
                    - {name: summary, summary: {dataPoints: [{count: 1}]}}
