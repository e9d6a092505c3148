defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output { traces = [otelcol.processor.attributes.p.input] }
    }
    otelcol.processor.attributes "p" {
      ${ARGUMENTS}
      output { traces = [otelcol.exporter.otlphttp.out.input] }
    }
cases:
  - name: actions
    with:
      ARGUMENTS: |
        action {
          key    = "a"
          action = "insert"
          value  = "new"
        }
        action {
          key    = "c"
          action = "insert"
          value  = 1.5
        }
        action {
          key    = "b"
          action = "update"
          value  = [1, "x"]
        }
        action {
          key    = "absent"
          action = "update"
          value  = 1
        }
        action {
          key            = "d"
          action         = "UPSERT"
          from_attribute = "a"
        }
        action {
          key            = "e"
          action         = "upsert"
          from_attribute = "absent"
        }
        action {
          key    = "f"
          action = "upsert"
          value  = {k = true}
        }
        action {
          key    = "g"
          action = "upsert"
          value  = ""
        }
        action {
          key    = "h"
          action = "upsert"
          value  = 0
        }
        action {
          action  = "delete"
          pattern = "^tmp\\."
        }
        action {
          key     = "url"
          action  = "extract"
          pattern = "^(?P<scheme>\\w+)://(?P<a>[^/]+)(?P<port>:\\d+)?"
        }
        action {
          key     = "b"
          action  = "extract"
          pattern = "(?P<digit>\\d)"
        }
        action {
          key    = "url"
          action = "delete"
        }
    config: |
      otelcol.receiver.otlp "in" {
        http { endpoint = "${IN}" }
        output {
          traces  = [otelcol.processor.attributes.p.input]
          logs    = [otelcol.processor.attributes.p.input]
          metrics = [otelcol.processor.attributes.p.input]
        }
      }
      otelcol.processor.attributes "p" {
        ${ARGUMENTS}
        output {
          traces  = [otelcol.exporter.otlphttp.out.input]
          logs    = [otelcol.exporter.otlphttp.out.input]
          metrics = [otelcol.exporter.otlphttp.out.input]
        }
      }
    send:
      - otlp:
          resourceSpans:
            - scopeSpans:
                - spans:
                    - {name: all, attributes: [{key: a, value: {stringValue: "1"}}, {key: b, value: {intValue: 2}}, {key: tmp.x, value: {intValue: 1}}, {key: tmp.y, value: {intValue: 2}}, {key: url, value: {stringValue: "http://h/p?q=1"}}]}
                    - {name: none}
                    - {name: no-match, attributes: [{key: url, value: {stringValue: x}}]}
      - otlp:
          resourceLogs:
            - scopeLogs:
                - logRecords:
                    - {body: {stringValue: all}, attributes: [{key: a, value: {stringValue: "1"}}, {key: b, value: {intValue: 2}}, {key: tmp.x, value: {intValue: 1}}, {key: tmp.y, value: {intValue: 2}}, {key: url, value: {stringValue: "http://h/p?q=1"}}]}
                    - {body: {stringValue: none}}
      - otlp:
          resourceMetrics:
            - scopeMetrics:
                - metrics:
                    - {name: cpu.time, gauge: {dataPoints: [{timeUnixNano: "1700000001000000000", asInt: 1, attributes: [{key: a, value: {stringValue: "1"}}, {key: b, value: {intValue: 2}}, {key: tmp.x, value: {intValue: 1}}, {key: tmp.y, value: {intValue: 2}}, {key: url, value: {stringValue: "http://h/p?q=1"}}]}]}}
                    - name: cpu.total
                      sum:
                        aggregationTemporality: 2
                        isMonotonic: true
                        dataPoints:
                          - {timeUnixNano: "1700000001000000000", asInt: 1, attributes: [{key: a, value: {stringValue: "1"}}, {key: b, value: {intValue: 2}}, {key: tmp.x, value: {intValue: 1}}, {key: tmp.y, value: {intValue: 2}}, {key: url, value: {stringValue: "http://h/p?q=1"}}]}
                    - name: latency
                      histogram:
                        aggregationTemporality: 2
                        dataPoints:
                          - timeUnixNano: "1700000001000000000"
                            count: 2
                            sum: 2
                            bucketCounts: [1, 1]
                            explicitBounds: [1]
                            attributes:
                              - {key: a, value: {stringValue: "1"}}
                              - {key: b, value: {intValue: 2}}
                              - {key: tmp.x, value: {intValue: 1}}
                              - {key: tmp.y, value: {intValue: 2}}
                              - {key: url, value: {stringValue: "http://h/p?q=1"}}
                    - name: size
                      exponentialHistogram:
                        aggregationTemporality: 2
                        dataPoints:
                          - timeUnixNano: "1700000001000000000"
                            count: 1
                            sum: 2
                            scale: 0
                            positive: {offset: 0, bucketCounts: [1]}
                            attributes:
                              - {key: a, value: {stringValue: "1"}}
                              - {key: b, value: {intValue: 2}}
                              - {key: tmp.x, value: {intValue: 1}}
                              - {key: tmp.y, value: {intValue: 2}}
                              - {key: url, value: {stringValue: "http://h/p?q=1"}}
                    - name: pause
                      summary:
                        dataPoints:
                          - timeUnixNano: "1700000001000000000"
                            count: 3
                            sum: 4.5
                            quantileValues: [{quantile: 0, value: 0.5}, {quantile: 0.99, value: 2}]
                            attributes:
                              - {key: a, value: {stringValue: "1"}}
                              - {key: b, value: {intValue: 2}}
                              - {key: tmp.x, value: {intValue: 1}}
                              - {key: tmp.y, value: {intValue: 2}}
                              - {key: url, value: {stringValue: "http://h/p?q=1"}}
  - name: hash-and-convert
    with:
      ARGUMENTS: |
        action {
          key    = "hash"
          action = "hash"
        }
        action {
          key            = "string"
          action         = "convert"
          converted_type = "string"
        }
        action {
          key            = "int"
          action         = "convert"
          converted_type = "int"
        }
        action {
          key            = "double"
          action         = "convert"
          converted_type = "double"
        }
    send:
      - otlp:
          resourceSpans:
            - scopeSpans:
                - spans:
                    - {name: v0, attributes: [{key: hash, value: {stringValue: text}}, {key: string, value: {stringValue: text}}, {key: int, value: {stringValue: text}}, {key: double, value: {stringValue: text}}]}
                    - {name: v1, attributes: [{key: hash, value: {stringValue: ""}}, {key: string, value: {stringValue: ""}}, {key: int, value: {stringValue: ""}}, {key: double, value: {stringValue: ""}}]}
                    - {name: v2, attributes: [{key: hash, value: {stringValue: "12"}}, {key: string, value: {stringValue: "12"}}, {key: int, value: {stringValue: "12"}}, {key: double, value: {stringValue: "12"}}]}
                    - {name: v3, attributes: [{key: hash, value: {stringValue: "-7"}}, {key: string, value: {stringValue: "-7"}}, {key: int, value: {stringValue: "-7"}}, {key: double, value: {stringValue: "-7"}}]}
                    - {name: v4, attributes: [{key: hash, value: {stringValue: "+5"}}, {key: string, value: {stringValue: "+5"}}, {key: int, value: {stringValue: "+5"}}, {key: double, value: {stringValue: "+5"}}]}
                    - {name: v5, attributes: [{key: hash, value: {stringValue: " 5"}}, {key: string, value: {stringValue: " 5"}}, {key: int, value: {stringValue: " 5"}}, {key: double, value: {stringValue: " 5"}}]}
                    - {name: v6, attributes: [{key: hash, value: {stringValue: "1.5"}}, {key: string, value: {stringValue: "1.5"}}, {key: int, value: {stringValue: "1.5"}}, {key: double, value: {stringValue: "1.5"}}]}
                    - {name: v7, attributes: [{key: hash, value: {stringValue: "1e3"}}, {key: string, value: {stringValue: "1e3"}}, {key: int, value: {stringValue: "1e3"}}, {key: double, value: {stringValue: "1e3"}}]}
                    - {name: v8, attributes: [{key: hash, value: {stringValue: "0x10"}}, {key: string, value: {stringValue: "0x10"}}, {key: int, value: {stringValue: "0x10"}}, {key: double, value: {stringValue: "0x10"}}]}
                    - {name: v9, attributes: [{key: hash, value: {stringValue: "0x1p-2"}}, {key: string, value: {stringValue: "0x1p-2"}}, {key: int, value: {stringValue: "0x1p-2"}}, {key: double, value: {stringValue: "0x1p-2"}}]}
                    - {name: v10, attributes: [{key: hash, value: {stringValue: "1_0"}}, {key: string, value: {stringValue: "1_0"}}, {key: int, value: {stringValue: "1_0"}}, {key: double, value: {stringValue: "1_0"}}]}
                    - {name: v11, attributes: [{key: hash, value: {stringValue: "1e999"}}, {key: string, value: {stringValue: "1e999"}}, {key: int, value: {stringValue: "1e999"}}, {key: double, value: {stringValue: "1e999"}}]}
                    - {name: v12, attributes: [{key: hash, value: {stringValue: "inf"}}, {key: string, value: {stringValue: "inf"}}, {key: int, value: {stringValue: "inf"}}, {key: double, value: {stringValue: "inf"}}]}
                    - {name: v13, attributes: [{key: hash, value: {stringValue: "NaN"}}, {key: string, value: {stringValue: "NaN"}}, {key: int, value: {stringValue: "NaN"}}, {key: double, value: {stringValue: "NaN"}}]}
                    - {name: v14, attributes: [{key: hash, value: {stringValue: "true"}}, {key: string, value: {stringValue: "true"}}, {key: int, value: {stringValue: "true"}}, {key: double, value: {stringValue: "true"}}]}
                    - {name: v15, attributes: [{key: hash, value: {stringValue: "9223372036854775808"}}, {key: string, value: {stringValue: "9223372036854775808"}}, {key: int, value: {stringValue: "9223372036854775808"}}, {key: double, value: {stringValue: "9223372036854775808"}}]}
                    - {name: v16, attributes: [{key: hash, value: {intValue: 5}}, {key: string, value: {intValue: 5}}, {key: int, value: {intValue: 5}}, {key: double, value: {intValue: 5}}]}
                    - {name: v17, attributes: [{key: hash, value: {intValue: -1}}, {key: string, value: {intValue: -1}}, {key: int, value: {intValue: -1}}, {key: double, value: {intValue: -1}}]}
                    - {name: v18, attributes: [{key: hash, value: {intValue: 0}}, {key: string, value: {intValue: 0}}, {key: int, value: {intValue: 0}}, {key: double, value: {intValue: 0}}]}
                    - {name: v19, attributes: [{key: hash, value: {doubleValue: 2.75}}, {key: string, value: {doubleValue: 2.75}}, {key: int, value: {doubleValue: 2.75}}, {key: double, value: {doubleValue: 2.75}}]}
                    - {name: v20, attributes: [{key: hash, value: {doubleValue: -2.75}}, {key: string, value: {doubleValue: -2.75}}, {key: int, value: {doubleValue: -2.75}}, {key: double, value: {doubleValue: -2.75}}]}
                    - {name: v21, attributes: [{key: hash, value: {doubleValue: 1e-07}}, {key: string, value: {doubleValue: 1e-07}}, {key: int, value: {doubleValue: 1e-07}}, {key: double, value: {doubleValue: 1e-07}}]}
                    - {name: v22, attributes: [{key: hash, value: {doubleValue: 3.0}}, {key: string, value: {doubleValue: 3.0}}, {key: int, value: {doubleValue: 3.0}}, {key: double, value: {doubleValue: 3.0}}]}
                    - {name: v23, attributes: [{key: hash, value: {boolValue: true}}, {key: string, value: {boolValue: true}}, {key: int, value: {boolValue: true}}, {key: double, value: {boolValue: true}}]}
                    - {name: v24, attributes: [{key: hash, value: {boolValue: false}}, {key: string, value: {boolValue: false}}, {key: int, value: {boolValue: false}}, {key: double, value: {boolValue: false}}]}
                    - {name: v25, attributes: [{key: hash, value: {bytesValue: "Af8="}}, {key: string, value: {bytesValue: "Af8="}}, {key: int, value: {bytesValue: "Af8="}}, {key: double, value: {bytesValue: "Af8="}}]}
                    - name: v26
                      attributes:
                        - {key: hash, value: {arrayValue: {values: [{intValue: 1}, {stringValue: "a<b"}]}}}
                        - {key: string, value: {arrayValue: {values: [{intValue: 1}, {stringValue: "a<b"}]}}}
                        - {key: int, value: {arrayValue: {values: [{intValue: 1}, {stringValue: "a<b"}]}}}
                        - {key: double, value: {arrayValue: {values: [{intValue: 1}, {stringValue: "a<b"}]}}}
                    - name: v27
                      attributes:
                        - {key: hash, value: {kvlistValue: {values: [{key: k, value: {stringValue: v}}, {key: a, value: {doubleValue: 1.5}}]}}}
                        - {key: string, value: {kvlistValue: {values: [{key: k, value: {stringValue: v}}, {key: a, value: {doubleValue: 1.5}}]}}}
                        - {key: int, value: {kvlistValue: {values: [{key: k, value: {stringValue: v}}, {key: a, value: {doubleValue: 1.5}}]}}}
                        - {key: double, value: {kvlistValue: {values: [{key: k, value: {stringValue: v}}, {key: a, value: {doubleValue: 1.5}}]}}}
                    - {name: v28, attributes: [{key: hash, value: {}}, {key: string, value: {}}, {key: int, value: {}}, {key: double, value: {}}]}
  - name: hash-key-and-pattern
    with:
      ARGUMENTS: |
        action {
          key     = "user.id"
          action  = "hash"
          pattern = "^user\\."
        }
    send:
      - otlp:
          resourceSpans:
            - scopeSpans:
                - spans:
                    - {name: a, attributes: [{key: user.id, value: {stringValue: "1"}}, {key: user.name, value: {stringValue: "n"}}, {key: other, value: {stringValue: o}}]}
  - name: from-context
    with:
      ARGUMENTS: |
        action {
          key          = "tenant"
          action       = "insert"
          from_context = "metadata.X-Tenant"
        }
        action {
          key          = "bare"
          action       = "insert"
          from_context = "x-tenant"
        }
        action {
          key          = "absent"
          action       = "insert"
          from_context = "metadata.absent"
        }
        action {
          key          = "subject"
          action       = "insert"
          from_context = "auth.subject"
        }
        action {
          key          = "peer"
          action       = "insert"
          from_context = "client.address"
        }
    config: |
      otelcol.receiver.otlp "in" {
        http {
          endpoint         = "${IN}"
          include_metadata = true
        }
        output { traces = [otelcol.processor.attributes.p.input] }
      }
      otelcol.processor.attributes "p" {
        ${ARGUMENTS}
        output { traces = [otelcol.exporter.otlphttp.out.input] }
      }
    send:
      - {otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: with}]}]}]}, headers: {X-Tenant: t1}}
      - {otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: without}]}]}]}}
  - name: match-strict
    vary: [otelcol.processor.attributes]
    vary_except: [exclude, log_, metric_names, '> output']
    with:
      ARGUMENTS: |
        include {
          match_type = "strict"
          services   = ["shop", "shop-2"]
          span_kinds = ["SPAN_KIND_SERVER"]
          attribute {
            key   = "n"
            value = 5
          }
          library { name = "lib" }
        }
        exclude {
          match_type = "strict"
          resource {
            key   = "zone"
            value = "b"
          }
        }
        action {
          key    = "matched"
          action = "insert"
          value  = true
        }
    send:
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: service.name, value: {stringValue: shop}}, {key: zone, value: {stringValue: a}}]}
              scopeSpans:
                - scope: {name: lib, version: "1.2"}
                  spans:
                    - {name: "GET /a", kind: 2, attributes: [{key: "n", value: {intValue: 5}}, {key: env, value: {stringValue: prod}}]}
                    - {name: "GET /b", kind: 3, attributes: [{key: "n", value: {stringValue: "5"}}]}
                    - {name: poll, attributes: [{key: "n", value: {doubleValue: 5.5}}, {key: ok, value: {boolValue: true}}]}
                    - {name: list, kind: 2, attributes: [{key: "n", value: {arrayValue: {values: [{intValue: 5}]}}}]}
                    - {name: tiny, attributes: [{key: "n", value: {doubleValue: 5e-07}}]}
            - resource: {attributes: [{key: service.name, value: {stringValue: shop-2}}, {key: zone, value: {stringValue: b}}]}
              scopeSpans:
                - scope: {name: lib}
                  spans: [{name: "GET /c", kind: 2, attributes: [{key: "n", value: {intValue: 5}}, {key: env, value: {stringValue: test}}]}]
            - {scopeSpans: [{spans: [{name: "GET /unnamed", kind: 2, attributes: [{key: "n", value: {intValue: 55}}]}]}]}
  - name: match-regexp
    with:
      ARGUMENTS: |
        include {
          match_type = "regexp"
          services   = [".+"]
          attribute {
            key   = "n"
            value = "^(5|0\\.0+5)|\\[|55"
          }
        }
        exclude {
          match_type = "regexp"
          span_names = ["^GET"]
          library {
            name    = "^l"
            version = "^$"
          }
        }
        action {
          key    = "matched"
          action = "insert"
          value  = true
        }
    send:
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: service.name, value: {stringValue: shop}}, {key: zone, value: {stringValue: a}}]}
              scopeSpans:
                - scope: {name: lib, version: "1.2"}
                  spans:
                    - {name: "GET /a", kind: 2, attributes: [{key: "n", value: {intValue: 5}}, {key: env, value: {stringValue: prod}}]}
                    - {name: "GET /b", kind: 3, attributes: [{key: "n", value: {stringValue: "5"}}]}
                    - {name: poll, attributes: [{key: "n", value: {doubleValue: 5.5}}, {key: ok, value: {boolValue: true}}]}
                    - {name: list, kind: 2, attributes: [{key: "n", value: {arrayValue: {values: [{intValue: 5}]}}}]}
                    - {name: tiny, attributes: [{key: "n", value: {doubleValue: 5e-07}}]}
            - resource: {attributes: [{key: service.name, value: {stringValue: shop-2}}, {key: zone, value: {stringValue: b}}]}
              scopeSpans:
                - scope: {name: lib}
                  spans: [{name: "GET /c", kind: 2, attributes: [{key: "n", value: {intValue: 5}}, {key: env, value: {stringValue: test}}]}]
            - {scopeSpans: [{spans: [{name: "GET /unnamed", kind: 2, attributes: [{key: "n", value: {intValue: 55}}]}]}]}
  - name: match-logs
    with:
      ARGUMENTS: |
        include {
          match_type = "regexp"
          log_bodies = ["error", "^40"]
          log_severity {
            min             = "WARN"
            match_undefined = true
          }
        }
        exclude {
          match_type         = "strict"
          log_severity_texts = ["debug"]
        }
        action {
          key    = "matched"
          action = "insert"
          value  = true
        }
    config: |
      otelcol.receiver.otlp "in" {
        http { endpoint = "${IN}" }
        output { logs = [otelcol.processor.attributes.p.input] }
      }
      otelcol.processor.attributes "p" {
        ${ARGUMENTS}
        output { logs = [otelcol.exporter.otlphttp.out.input] }
      }
    send:
      - otlp:
          resourceLogs:
            - scopeLogs:
                - logRecords:
                    - {body: {stringValue: "error one"}, severityNumber: 17, severityText: ERROR}
                    - {body: {stringValue: "error two"}, severityNumber: 9, severityText: INFO}
                    - {body: {stringValue: "error undefined"}}
                    - {body: {stringValue: warning}, severityNumber: 13, severityText: WARN}
                    - {body: {kvlistValue: {values: [{key: msg, value: {stringValue: error}}]}}, severityNumber: 14, severityText: WARN2}
                    - {body: {intValue: 404}, severityNumber: 21}
                    - {body: {stringValue: "error debug"}, severityNumber: 18, severityText: debug}
  - name: match-metrics
    with:
      ARGUMENTS: |
        include {
          match_type   = "regexp"
          metric_names = ["^cpu", "size"]
        }
        exclude {
          match_type   = "strict"
          metric_names = ["cpu.total"]
        }
        action {
          key    = "matched"
          action = "insert"
          value  = true
        }
    config: |
      otelcol.receiver.otlp "in" {
        http { endpoint = "${IN}" }
        output { metrics = [otelcol.processor.attributes.p.input] }
      }
      otelcol.processor.attributes "p" {
        ${ARGUMENTS}
        output { metrics = [otelcol.exporter.otlphttp.out.input] }
      }
    send:
      - otlp:
          resourceMetrics:
            - scopeMetrics:
                - metrics:
                    - {name: cpu.time, gauge: {dataPoints: [{timeUnixNano: "1700000001000000000", asInt: 1}]}}
                    - {name: cpu.total, sum: {aggregationTemporality: 2, isMonotonic: true, dataPoints: [{timeUnixNano: "1700000001000000000", asInt: 1}]}}
                    - {name: latency, histogram: {aggregationTemporality: 2, dataPoints: [{timeUnixNano: "1700000001000000000", count: 2, sum: 2, bucketCounts: [1, 1], explicitBounds: [1]}]}}
                    - {name: size, exponentialHistogram: {aggregationTemporality: 2, dataPoints: [{timeUnixNano: "1700000001000000000", count: 1, sum: 2, scale: 0, positive: {offset: 0, bucketCounts: [1]}}]}}
                    - {name: pause, summary: {dataPoints: [{timeUnixNano: "1700000001000000000", count: 3, sum: 4.5, quantileValues: [{quantile: 0, value: 0.5}, {quantile: 0.99, value: 2}]}]}}
  - name: match-metrics-by-resource
    with:
      ARGUMENTS: |
        include {
          match_type = "strict"
          resource {
            key   = "zone"
            value = "a"
          }
        }
        action {
          key    = "matched"
          action = "insert"
          value  = true
        }
    config: |
      otelcol.receiver.otlp "in" {
        http { endpoint = "${IN}" }
        output { metrics = [otelcol.processor.attributes.p.input] }
      }
      otelcol.processor.attributes "p" {
        ${ARGUMENTS}
        output { metrics = [otelcol.exporter.otlphttp.out.input] }
      }
    send:
      - otlp:
          resourceMetrics:
            - resource: {attributes: [{key: zone, value: {stringValue: a}}]}
              scopeMetrics: [{metrics: [{name: g, gauge: {dataPoints: [{timeUnixNano: "1700000001000000000", asInt: 1}]}}]}]
            - resource: {attributes: [{key: zone, value: {stringValue: b}}]}
              scopeMetrics: [{metrics: [{name: g, gauge: {dataPoints: [{timeUnixNano: "1700000001000000000", asInt: 1}]}}]}]
differences:
  - summary: "`otelcol.processor.attributes` applies the `resource` blocks of `include` and `exclude` to metrics. Alloy accepts these blocks and ignores them for metrics."
    reason: "The blocks select the same resources for every signal, as documented."
    cases: [match-metrics-by-resource]
