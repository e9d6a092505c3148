# Groups, conditions, context inference and error modes of otelcol.processor.transform.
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
  - name: arguments
    vary: [otelcol.processor.transform]
    vary_except: ['> output']
    with:
      ARGUMENTS: |
        error_mode = "ignore"
        log_statements {
          context    = "log"
          conditions = [`body != nil`]
          statements = [
            `set(attributes["json"], ParseJSON(body))`,
            `set(attributes["next"], true)`,
          ]
        }
    send:
      - {otlp: {resourceLogs: [{scopeLogs: [{logRecords: [{body: {stringValue: '{"a":1}'}}, {body: {stringValue: bad}}, {body: {}}]}]}]}}
      - {otlp: {resourceLogs: [{scopeLogs: [{logRecords: [{body: {stringValue: '{"b":2}'}}]}]}]}}
  - name: propagate
    with:
      ARGUMENTS: |
        error_mode = "propagate"
        log_statements {
          context    = "log"
          statements = [
            `set(attributes["json"], ParseJSON(body))`,
          ]
        }
        metric_statements {
          context    = "datapoint"
          statements = [
            `set(count, 1)`,
            `set(attributes["next"], true)`,
          ]
        }
    send:
      - {otlp: {resourceLogs: [{scopeLogs: [{logRecords: [{body: {stringValue: '{"a":1}'}}, {body: {stringValue: bad}}]}]}]}}
      - {otlp: {resourceLogs: [{scopeLogs: [{logRecords: [{body: {stringValue: '{"b":2}'}}]}]}]}}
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
  - name: "error-mode-case"
    with:
      ARGUMENTS: |
        log_statements {
          context    = "log"
          error_mode = "Ignore"
          statements = [
            `set(attributes["json"], ParseJSON(body))`,
          ]
        }
    send:
      - {otlp: {resourceLogs: [{scopeLogs: [{logRecords: [{body: {stringValue: '{"a":1}'}}, {body: {stringValue: bad}}]}]}]}}
      - {otlp: {resourceLogs: [{scopeLogs: [{logRecords: [{body: {stringValue: '{"b":2}'}}]}]}]}}
  - name: "group-error-mode"
    with:
      ARGUMENTS: |
        error_mode = "propagate"
        log_statements {
          context    = "log"
          error_mode = "silent"
          statements = [
            `set(attributes["json"], ParseJSON(body))`,
          ]
        }
        trace_statements {
          context    = "span"
          error_mode = "ignore"
          statements = [
            `set(name, 1) where name == "a"`,
          ]
        }
    send:
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeSpans:
                - scope: {name: lib}
                  spans:
                    - {name: a, traceId: "0102030405060708090a0b0c0d0e0f10", spanId: "0102030405060708", events: [{name: e}]}
                    - {name: b, traceId: "0102030405060708090a0b0c0d0e0f10", spanId: "0102030405060708"}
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
      - otlp:
          resourceLogs:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeLogs: [{scope: {name: lib}, logRecords: [{body: {stringValue: '{"a":1}'}}, {body: {stringValue: bad}}]}]
  - name: conditions
    with:
      ARGUMENTS: |
        log_statements {
          context    = "log"
          conditions = [`ParseJSON(body)["a"] == 1`, `body == "bad"`]
          statements = [
            `set(attributes["any"], true)`,
          ]
        }
        log_statements {
          context    = "log"
          conditions = [`Len(1 / 0) == 1`]
          statements = [
            `set(attributes["failed"], true)`,
          ]
        }
        log_statements {
          context    = "log"
          conditions = [`attributes["once"] == nil`]
          statements = [
            `set(attributes["once"], 1)`,
            `set(attributes["twice"], 2)`,
          ]
        }
        trace_statements {
          context    = "SPAN"
          conditions = [`span.name == "b" and resource.attributes["host"] == "a"`]
          statements = [
            `set(name, "renamed")`,
          ]
        }
        metric_statements {
          context    = "resource"
          conditions = [`false`]
          statements = [
            `set(attributes["never"], 1)`,
          ]
        }
    send:
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeSpans:
                - scope: {name: lib}
                  spans:
                    - {name: a, traceId: "0102030405060708090a0b0c0d0e0f10", spanId: "0102030405060708", events: [{name: e}]}
                    - {name: b, traceId: "0102030405060708090a0b0c0d0e0f10", spanId: "0102030405060708"}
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
      - otlp:
          resourceLogs:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeLogs: [{scope: {name: lib}, logRecords: [{body: {stringValue: '{"a":1}'}}, {body: {stringValue: bad}}]}]
  - name: inferred
    with:
      ARGUMENTS: |
        statements {
          trace = [
            `set(span.attributes["n"], 1)`,
            `set(spanevent.name, span.name)`,
          ]
          metric = [
            `set(metric.description, Concat([metric.description, "+"], ""))`,
            `set(datapoint.attributes["n"], metric.name)`,
          ]
          log = [
            `append(resource.attributes["runs"], 1)`,
            `set(log.attributes["n"], log.attributes["block"])`,
          ]
        }
        log_statements {
          context    = "log"
          statements = [
            `set(attributes["block"], 1)`,
          ]
        }
    send:
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeSpans:
                - scope: {name: lib}
                  spans:
                    - {name: a, traceId: "0102030405060708090a0b0c0d0e0f10", spanId: "0102030405060708", events: [{name: e}]}
                    - {name: b, traceId: "0102030405060708090a0b0c0d0e0f10", spanId: "0102030405060708"}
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
      - otlp:
          resourceLogs:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeLogs: [{scope: {name: lib}, logRecords: [{body: {stringValue: '{"a":1}'}}, {body: {stringValue: bad}}]}]
  - name: "inferred-outer"
    with:
      ARGUMENTS: |
        statements {
          trace = [
            `set(resource.attributes["kind"], SPAN_KIND_SERVER)`,
            `append(resource.attributes["runs"], 1)`,
          ]
          metric = [
            `convert_sum_to_gauge() where resource.attributes["host"] == "a"`,
          ]
          log = [
            `append(resource.attributes["runs"], scope.name)`,
          ]
        }
    send:
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeSpans:
                - scope: {name: lib}
                  spans:
                    - {name: a, traceId: "0102030405060708090a0b0c0d0e0f10", spanId: "0102030405060708", events: [{name: e}]}
                    - {name: b, traceId: "0102030405060708090a0b0c0d0e0f10", spanId: "0102030405060708"}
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
      - otlp:
          resourceLogs:
            - resource: {attributes: [{key: host, value: {stringValue: a}}]}
              scopeLogs: [{scope: {name: lib}, logRecords: [{body: {stringValue: '{"a":1}'}}, {body: {stringValue: bad}}]}]
  - name: "rejects-path-without-context"
    with:
      ARGUMENTS: |
        statements {
          log = [
            `set(attributes["a"], 1)`,
          ]
        }
    send: [{otlp: {resourceLogs: [{scopeLogs: [{logRecords: [{body: {stringValue: a}}]}]}]}}]
  - name: "rejects-unknown-function"
    with:
      ARGUMENTS: |
        log_statements {
          context    = "log"
          statements = [
            `set(body, Nothing(body))`,
          ]
        }
    send: [{otlp: {resourceLogs: [{scopeLogs: [{logRecords: [{body: {stringValue: a}}]}]}]}}]
  - name: "rejects-path-of-other-context"
    with:
      ARGUMENTS: |
        log_statements {
          context    = "log"
          statements = [
            `set(span.name, "a")`,
          ]
        }
    send: [{otlp: {resourceLogs: [{scopeLogs: [{logRecords: [{body: {stringValue: a}}]}]}]}}]
  - name: "rejects-invalid-pattern"
    with:
      ARGUMENTS: |
        log_statements {
          context    = "log"
          statements = [
            `replace_pattern(body, "(", "")`,
          ]
        }
    send: [{otlp: {resourceLogs: [{scopeLogs: [{logRecords: [{body: {stringValue: a}}]}]}]}}]
  - name: "rejects-constant-of-wrong-type"
    with:
      ARGUMENTS: |
        log_statements {
          context    = "log"
          statements = [
            `set(body, ToUpperCase(1))`,
          ]
        }
    send: [{otlp: {resourceLogs: [{scopeLogs: [{logRecords: [{body: {stringValue: a}}]}]}]}}]
  - name: "rejects-time-directive"
    with:
      ARGUMENTS: |
        log_statements {
          context    = "log"
          statements = [
            `set(time, Time(body, "%Q"))`,
          ]
        }
    send: [{otlp: {resourceLogs: [{scopeLogs: [{logRecords: [{body: {stringValue: a}}]}]}]}}]
