# otelcol.processor.filter.
defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output {
        traces  = [otelcol.processor.filter.p.input]
        metrics = [otelcol.processor.filter.p.input]
        logs    = [otelcol.processor.filter.p.input]
      }
    }
    otelcol.processor.filter "p" {
      ${ARGUMENTS}
      output {
        traces  = [otelcol.exporter.otlphttp.out.input]
        metrics = [otelcol.exporter.otlphttp.out.input]
        logs    = [otelcol.exporter.otlphttp.out.input]
      }
    }
  send:
    - otlp:
        resourceSpans:
          - resource: {attributes: [{key: host, value: {stringValue: a}}]}
            scopeSpans:
              - scope: {name: lib}
                spans:
                  - name: a
                    traceId: "0102030405060708090a0b0c0d0e0f10"
                    spanId: "0102030405060708"
                    attributes: [{key: "n", value: {intValue: 1}}]
                    events: [{name: x}, {name: "y"}, {name: z}]
                  - name: b
                    traceId: "0102030405060708090a0b0c0d0e0f10"
                    spanId: "0102030405060708"
                    attributes: [{key: "n", value: {stringValue: text}}]
                    parentSpanId: "0102030405060708"
                    status: {code: 2}
                    events: [{name: x}]
                  - {name: c, traceId: "0102030405060708090a0b0c0d0e0f10", spanId: "0102030405060708", kind: 3}
          - resource: {attributes: [{key: host, value: {stringValue: b}}]}
            scopeSpans:
              - scope: {name: lib}
                spans:
                  - name: a
                    traceId: "0102030405060708090a0b0c0d0e0f10"
                    spanId: "0102030405060708"
                    attributes: [{key: "n", value: {intValue: 1}}]
                    events: [{name: x}, {name: "y"}, {name: z}]
                  - name: b
                    traceId: "0102030405060708090a0b0c0d0e0f10"
                    spanId: "0102030405060708"
                    attributes: [{key: "n", value: {stringValue: text}}]
                    parentSpanId: "0102030405060708"
                    status: {code: 2}
                    events: [{name: x}]
                  - {name: c, traceId: "0102030405060708090a0b0c0d0e0f10", spanId: "0102030405060708", kind: 3}
          - resource: {attributes: [{key: host, value: {stringValue: c}}]}
            scopeSpans:
              - scope: {name: old}
                spans:
                  - name: a
                    traceId: "0102030405060708090a0b0c0d0e0f10"
                    spanId: "0102030405060708"
                    attributes: [{key: "n", value: {intValue: 1}}]
                    events: [{name: x}, {name: "y"}, {name: z}]
                  - name: b
                    traceId: "0102030405060708090a0b0c0d0e0f10"
                    spanId: "0102030405060708"
                    attributes: [{key: "n", value: {stringValue: text}}]
                    parentSpanId: "0102030405060708"
                    status: {code: 2}
                    events: [{name: x}]
                  - {name: c, traceId: "0102030405060708090a0b0c0d0e0f10", spanId: "0102030405060708", kind: 3}
    - otlp:
        resourceMetrics:
          - resource: {attributes: [{key: host, value: {stringValue: a}}]}
            scopeMetrics:
              - scope: {name: lib}
                metrics:
                  - name: gauge
                    gauge:
                      dataPoints:
                        - startTimeUnixNano: "1700000000000000000"
                          timeUnixNano: "1700000001500000000"
                          attributes: [{key: k, value: {stringValue: a}}]
                          asInt: 1
                        - startTimeUnixNano: "1700000000000000000"
                          timeUnixNano: "1700000001500000000"
                          attributes: [{key: k, value: {stringValue: b}}, {key: "n", value: {intValue: 1}}]
                          asDouble: 2.5
                  - name: sum
                    sum:
                      dataPoints:
                        - startTimeUnixNano: "1700000000000000000"
                          timeUnixNano: "1700000001500000000"
                          attributes: [{key: k, value: {stringValue: a}}]
                          asInt: 7
                      aggregationTemporality: 2
                      isMonotonic: true
                  - name: histogram
                    histogram:
                      dataPoints:
                        - startTimeUnixNano: "1700000000000000000"
                          timeUnixNano: "1700000001500000000"
                          attributes: [{key: k, value: {stringValue: c}}]
                          count: 0
                        - startTimeUnixNano: "1700000000000000000"
                          timeUnixNano: "1700000001500000000"
                          attributes: [{key: k, value: {stringValue: d}}]
                          count: 2
                      aggregationTemporality: 2
                  - name: summary
                    summary:
                      dataPoints:
                        - startTimeUnixNano: "1700000000000000000"
                          timeUnixNano: "1700000001500000000"
                          attributes: [{key: k, value: {stringValue: e}}]
                          count: 0
          - resource: {attributes: [{key: host, value: {stringValue: b}}]}
            scopeMetrics:
              - scope: {name: lib}
                metrics:
                  - name: gauge
                    gauge:
                      dataPoints:
                        - startTimeUnixNano: "1700000000000000000"
                          timeUnixNano: "1700000001500000000"
                          attributes: [{key: k, value: {stringValue: a}}]
                          asInt: 1
                        - startTimeUnixNano: "1700000000000000000"
                          timeUnixNano: "1700000001500000000"
                          attributes: [{key: k, value: {stringValue: b}}, {key: "n", value: {intValue: 1}}]
                          asDouble: 2.5
                  - name: sum
                    sum:
                      dataPoints:
                        - startTimeUnixNano: "1700000000000000000"
                          timeUnixNano: "1700000001500000000"
                          attributes: [{key: k, value: {stringValue: a}}]
                          asInt: 7
                      aggregationTemporality: 2
                      isMonotonic: true
                  - name: histogram
                    histogram:
                      dataPoints:
                        - startTimeUnixNano: "1700000000000000000"
                          timeUnixNano: "1700000001500000000"
                          attributes: [{key: k, value: {stringValue: c}}]
                          count: 0
                        - startTimeUnixNano: "1700000000000000000"
                          timeUnixNano: "1700000001500000000"
                          attributes: [{key: k, value: {stringValue: d}}]
                          count: 2
                      aggregationTemporality: 2
                  - name: summary
                    summary:
                      dataPoints:
                        - startTimeUnixNano: "1700000000000000000"
                          timeUnixNano: "1700000001500000000"
                          attributes: [{key: k, value: {stringValue: e}}]
                          count: 0
          - resource: {attributes: [{key: host, value: {stringValue: c}}]}
            scopeMetrics:
              - scope: {name: old}
                metrics:
                  - name: gauge
                    gauge:
                      dataPoints:
                        - startTimeUnixNano: "1700000000000000000"
                          timeUnixNano: "1700000001500000000"
                          attributes: [{key: k, value: {stringValue: a}}]
                          asInt: 1
                        - startTimeUnixNano: "1700000000000000000"
                          timeUnixNano: "1700000001500000000"
                          attributes: [{key: k, value: {stringValue: b}}, {key: "n", value: {intValue: 1}}]
                          asDouble: 2.5
                  - name: sum
                    sum:
                      dataPoints:
                        - startTimeUnixNano: "1700000000000000000"
                          timeUnixNano: "1700000001500000000"
                          attributes: [{key: k, value: {stringValue: a}}]
                          asInt: 7
                      aggregationTemporality: 2
                      isMonotonic: true
                  - name: histogram
                    histogram:
                      dataPoints:
                        - startTimeUnixNano: "1700000000000000000"
                          timeUnixNano: "1700000001500000000"
                          attributes: [{key: k, value: {stringValue: c}}]
                          count: 0
                        - startTimeUnixNano: "1700000000000000000"
                          timeUnixNano: "1700000001500000000"
                          attributes: [{key: k, value: {stringValue: d}}]
                          count: 2
                      aggregationTemporality: 2
                  - name: summary
                    summary:
                      dataPoints:
                        - startTimeUnixNano: "1700000000000000000"
                          timeUnixNano: "1700000001500000000"
                          attributes: [{key: k, value: {stringValue: e}}]
                          count: 0
    - otlp:
        resourceLogs:
          - resource: {attributes: [{key: host, value: {stringValue: a}}]}
            scopeLogs:
              - scope: {name: lib}
                logRecords:
                  - {body: {stringValue: '{"drop":true}'}}
                  - {body: {stringValue: text}, severityNumber: 5}
                  - {body: {stringValue: '{"drop":false}'}, severityNumber: 17}
          - resource: {attributes: [{key: host, value: {stringValue: b}}]}
            scopeLogs:
              - scope: {name: lib}
                logRecords:
                  - {body: {stringValue: '{"drop":true}'}}
                  - {body: {stringValue: text}, severityNumber: 5}
                  - {body: {stringValue: '{"drop":false}'}, severityNumber: 17}
          - resource: {attributes: [{key: host, value: {stringValue: c}}]}
            scopeLogs:
              - scope: {name: old}
                logRecords:
                  - {body: {stringValue: '{"drop":true}'}}
                  - {body: {stringValue: text}, severityNumber: 5}
                  - {body: {stringValue: '{"drop":false}'}, severityNumber: 17}
cases:
  - name: arguments
    vary: [otelcol.processor.filter]
    vary_except: ['> output']
    with:
      ARGUMENTS: |
        error_mode = "ignore"
        traces {
          span = [
            `name == "b"`,
          ]
          spanevent = [
            `name == "x"`,
          ]
        }
        metrics {
          metric = [
            `name == "sum"`,
          ]
          datapoint = [
            `value_int == 1`,
          ]
        }
        logs {
          log_record = [
            `ParseJSON(body)["drop"] == true`,
          ]
        }
    send:
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeSpans:
                - scope: {name: lib}
                  spans:
                    - {name: a, traceId: "0102030405060708090a0b0c0d0e0f10", spanId: "0102030405060708", events: [{name: x}, {name: "y"}]}
                    - {name: b, traceId: "0102030405060708090a0b0c0d0e0f10", spanId: "0102030405060708"}
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeMetrics:
                - scope: {name: lib}
                  metrics:
                    - name: gauge
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 1
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}]
                            asInt: 2
                    - name: sum
                      sum:
                        dataPoints: [{startTimeUnixNano: "1700000000000000000", timeUnixNano: "1700000001500000000", asInt: 7}]
                        aggregationTemporality: 2
                        isMonotonic: true
      - otlp:
          resourceLogs:
            - scopeLogs: [{logRecords: [{body: {stringValue: '{"drop":true}'}}, {body: {stringValue: text}}, {body: {stringValue: '{"drop":false}'}}]}]
      - {otlp: {resourceLogs: [{scopeLogs: [{logRecords: [{body: {stringValue: '{"drop":0}'}}]}]}]}}
  - name: lists
    with:
      ARGUMENTS: |
        traces {
          span = [
            `attributes["n"] + 1 == 3`,
            `status.code == STATUS_CODE_ERROR and resource.attributes["host"] == "a"`,
            `IsRootSpan() and instrumentation_scope.name == "old"`,
          ]
          spanevent = [
            `name == "x"`,
            `span.name == "a" and name == "z"`,
          ]
        }
        metrics {
          metric = [
            `type == METRIC_DATA_TYPE_SUM and resource.attributes["host"] == "b"`,
          ]
          datapoint = [
            `count == 0`,
            `metric.name == "gauge" and value_double > 2`,
          ]
        }
        logs {
          log_record = [
            `ParseJSON(body)["drop"] == true`,
            `severity_number < SEVERITY_NUMBER_INFO and scope.name == "lib"`,
          ]
        }
  - name: "metric-functions"
    with:
      ARGUMENTS: |
        metrics {
          metric = [
            `HasAttrKeyOnDatapoint("n") and resource.attributes["host"] == "a"`,
            `HasAttrOnDatapoint("k", "d")`,
            `HasAttrOnDatapoint("n", "") and resource.attributes["host"] == "b"`,
            `HasAttrOnDatapoint("k", "e") and scope.name == "old"`,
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
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 1
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: "n", value: {intValue: 1}}]
                            asDouble: 2.5
                    - name: sum
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 7
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: histogram
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: c}}]
                            count: 0
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: d}}]
                            count: 2
                        aggregationTemporality: 2
                    - name: summary
                      summary:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: e}}]
                            count: 0
            - resource: {attributes: [{key: host, value: {stringValue: b}}]}
              scopeMetrics:
                - scope: {name: lib}
                  metrics:
                    - name: gauge
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 1
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: "n", value: {intValue: 1}}]
                            asDouble: 2.5
                    - name: sum
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 7
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: histogram
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: c}}]
                            count: 0
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: d}}]
                            count: 2
                        aggregationTemporality: 2
                    - name: summary
                      summary:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: e}}]
                            count: 0
            - resource: {attributes: [{key: host, value: {stringValue: c}}]}
              scopeMetrics:
                - scope: {name: old}
                  metrics:
                    - name: gauge
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 1
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: "n", value: {intValue: 1}}]
                            asDouble: 2.5
                    - name: sum
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 7
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: histogram
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: c}}]
                            count: 0
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: d}}]
                            count: 2
                        aggregationTemporality: 2
                    - name: summary
                      summary:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: e}}]
                            count: 0
  - name: contexts
    with:
      ARGUMENTS: |
        trace_conditions {
          context = "resource"
          conditions = [
            `attributes["host"] == "b"`,
          ]
        }
        trace_conditions {
          context = "spanevent"
          conditions = [
            `name == "x"`,
          ]
        }
        trace_conditions {
          context = "span"
          conditions = [
            `Len(events) == 0 and scope.name == "old"`,
          ]
        }
        metric_conditions {
          context = "scope"
          conditions = [
            `name == "old"`,
          ]
        }
        metric_conditions {
          context = "datapoint"
          conditions = [
            `attributes["k"] == "a"`,
          ]
        }
        metric_conditions {
          context = "metric"
          conditions = [
            `Len(data_points) == 2`,
          ]
        }
        log_conditions {
          context = "log"
          conditions = [
            `ParseJSON(body)["drop"] == true`,
          ]
        }
        log_conditions {
          context = "scope"
          conditions = [
            `resource.attributes["host"] == "c"`,
          ]
        }
  - name: inferred
    with:
      ARGUMENTS: |
        trace_conditions {
          conditions = [
            `spanevent.name == "x"`,
            `Len(span.events) == 1`,
            `resource.attributes["host"] == "b"`,
          ]
        }
        metric_conditions {
          conditions = [
            `datapoint.count == 0`,
            `scope.name == "old"`,
            `metric.name == "sum"`,
          ]
        }
        log_conditions {
          conditions = [
            `log.severity_number == SEVERITY_NUMBER_ERROR`,
            `resource.attributes["host"] == "a"`,
          ]
        }
  - name: propagate
    with:
      ARGUMENTS: |
        error_mode = "propagate"
        log_conditions {
          context = "log"
          conditions = [
            `ParseJSON(body)["drop"] == true`,
          ]
        }
        trace_conditions {
          context = "span"
          conditions = [
            `attributes["n"] + 1 == 2`,
          ]
        }
        metric_conditions {
          context = "metric"
          conditions = [
            `name == "sum"`,
          ]
        }
    send:
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeSpans:
                - scope: {name: lib}
                  spans:
                    - name: a
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: "n", value: {intValue: 1}}]
                      events: [{name: x}, {name: "y"}, {name: z}]
                    - name: b
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: "n", value: {stringValue: text}}]
                      parentSpanId: "0102030405060708"
                      status: {code: 2}
                      events: [{name: x}]
                    - {name: c, traceId: "0102030405060708090a0b0c0d0e0f10", spanId: "0102030405060708", kind: 3}
            - resource: {attributes: [{key: host, value: {stringValue: b}}]}
              scopeSpans:
                - scope: {name: lib}
                  spans:
                    - name: a
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: "n", value: {intValue: 1}}]
                      events: [{name: x}, {name: "y"}, {name: z}]
                    - name: b
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: "n", value: {stringValue: text}}]
                      parentSpanId: "0102030405060708"
                      status: {code: 2}
                      events: [{name: x}]
                    - {name: c, traceId: "0102030405060708090a0b0c0d0e0f10", spanId: "0102030405060708", kind: 3}
            - resource: {attributes: [{key: host, value: {stringValue: c}}]}
              scopeSpans:
                - scope: {name: old}
                  spans:
                    - name: a
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: "n", value: {intValue: 1}}]
                      events: [{name: x}, {name: "y"}, {name: z}]
                    - name: b
                      traceId: "0102030405060708090a0b0c0d0e0f10"
                      spanId: "0102030405060708"
                      attributes: [{key: "n", value: {stringValue: text}}]
                      parentSpanId: "0102030405060708"
                      status: {code: 2}
                      events: [{name: x}]
                    - {name: c, traceId: "0102030405060708090a0b0c0d0e0f10", spanId: "0102030405060708", kind: 3}
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeMetrics:
                - scope: {name: lib}
                  metrics:
                    - name: gauge
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 1
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: "n", value: {intValue: 1}}]
                            asDouble: 2.5
                    - name: sum
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 7
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: histogram
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: c}}]
                            count: 0
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: d}}]
                            count: 2
                        aggregationTemporality: 2
                    - name: summary
                      summary:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: e}}]
                            count: 0
            - resource: {attributes: [{key: host, value: {stringValue: b}}]}
              scopeMetrics:
                - scope: {name: lib}
                  metrics:
                    - name: gauge
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 1
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: "n", value: {intValue: 1}}]
                            asDouble: 2.5
                    - name: sum
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 7
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: histogram
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: c}}]
                            count: 0
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: d}}]
                            count: 2
                        aggregationTemporality: 2
                    - name: summary
                      summary:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: e}}]
                            count: 0
            - resource: {attributes: [{key: host, value: {stringValue: c}}]}
              scopeMetrics:
                - scope: {name: old}
                  metrics:
                    - name: gauge
                      gauge:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 1
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: b}}, {key: "n", value: {intValue: 1}}]
                            asDouble: 2.5
                    - name: sum
                      sum:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: a}}]
                            asInt: 7
                        aggregationTemporality: 2
                        isMonotonic: true
                    - name: histogram
                      histogram:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: c}}]
                            count: 0
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: d}}]
                            count: 2
                        aggregationTemporality: 2
                    - name: summary
                      summary:
                        dataPoints:
                          - startTimeUnixNano: "1700000000000000000"
                            timeUnixNano: "1700000001500000000"
                            attributes: [{key: k, value: {stringValue: e}}]
                            count: 0
      - otlp:
          resourceLogs:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeLogs:
                - scope: {name: lib}
                  logRecords:
                    - {body: {stringValue: '{"drop":true}'}}
                    - {body: {stringValue: text}, severityNumber: 5}
                    - {body: {stringValue: '{"drop":false}'}, severityNumber: 17}
            - resource: {attributes: [{key: host, value: {stringValue: b}}]}
              scopeLogs:
                - scope: {name: lib}
                  logRecords:
                    - {body: {stringValue: '{"drop":true}'}}
                    - {body: {stringValue: text}, severityNumber: 5}
                    - {body: {stringValue: '{"drop":false}'}, severityNumber: 17}
            - resource: {attributes: [{key: host, value: {stringValue: c}}]}
              scopeLogs:
                - scope: {name: old}
                  logRecords:
                    - {body: {stringValue: '{"drop":true}'}}
                    - {body: {stringValue: text}, severityNumber: 5}
                    - {body: {stringValue: '{"drop":false}'}, severityNumber: 17}
      - {otlp: {resourceLogs: [{scopeLogs: [{logRecords: [{body: {stringValue: '{"drop":false}'}}]}]}]}}
  - name: "drop-everything"
    with:
      ARGUMENTS: |
        logs {
          log_record = [
            `true`,
          ]
        }
        metrics {
          datapoint = [
            `true`,
          ]
        }
        traces {
          spanevent = [
            `true`,
          ]
        }
  - name: "event-index"
    with:
      ARGUMENTS: |
        traces {
          spanevent = [
            `event_index == 0`,
          ]
        }
    send:
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeSpans:
                - scope: {name: lib}
                  spans: [{name: a, traceId: "0102030405060708090a0b0c0d0e0f10", spanId: "0102030405060708", events: [{name: x}, {name: "y"}]}]
  - name: "both-styles"
    with:
      ARGUMENTS: |
        logs {
          log_record = [
            `body == "text"`,
          ]
        }
        log_conditions {
          context = "log"
          conditions = [
            `ParseJSON(body)["drop"] == true`,
          ]
        }
    send:
      - otlp:
          resourceLogs:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeLogs:
                - scope: {name: lib}
                  logRecords:
                    - {body: {stringValue: '{"drop":true}'}}
                    - {body: {stringValue: text}, severityNumber: 5}
                    - {body: {stringValue: '{"drop":false}'}, severityNumber: 17}
            - resource: {attributes: [{key: host, value: {stringValue: b}}]}
              scopeLogs:
                - scope: {name: lib}
                  logRecords:
                    - {body: {stringValue: '{"drop":true}'}}
                    - {body: {stringValue: text}, severityNumber: 5}
                    - {body: {stringValue: '{"drop":false}'}, severityNumber: 17}
            - resource: {attributes: [{key: host, value: {stringValue: c}}]}
              scopeLogs:
                - scope: {name: old}
                  logRecords:
                    - {body: {stringValue: '{"drop":true}'}}
                    - {body: {stringValue: text}, severityNumber: 5}
                    - {body: {stringValue: '{"drop":false}'}, severityNumber: 17}
differences:
  - summary: "Filter conditions can use `event_index`. In Alloy, such a condition never matches."
    reason: "The path works as it does in `otelcol.processor.transform`."
    cases: ["event-index"]
  - summary: "The filter processor accepts `logs` together with `log_conditions`, and likewise for the other signals. Alloy rejects the combination."
    reason: "Both lists apply, so the meaning is unambiguous."
    cases: ["both-styles"]
