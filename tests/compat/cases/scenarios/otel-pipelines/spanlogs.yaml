defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output { traces = [otelcol.connector.spanlogs.p.input] }
    }
    otelcol.connector.spanlogs "p" {
      ${ARGUMENTS}
      output { logs = [otelcol.exporter.otlphttp.out.input] }
    }
cases:
  - name: all-kinds
    vary: [otelcol.connector.spanlogs]
    vary_except: ['> output', '_key = "other"']
    with:
      ARGUMENTS: |
        spans              = true
        roots              = true
        processes          = true
        events             = true
        span_attributes    = ["a"]
        process_attributes = ["p"]
        event_attributes   = ["e", "a"]
        labels             = ["a", "service"]
        overrides { service_key = "service" }
    send:
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: service.name, value: {stringValue: shop}}, {key: p, value: {stringValue: v}}]}
              scopeSpans:
                - spans:
                    - name: root
                      traceId: c4ca4238a0b923820dcc509a6f75849b
                      startTimeUnixNano: "1700000000000000000"
                      endTimeUnixNano: "1700000000005000000"
                      status: {code: 2}
                      events: [{name: e, attributes: [{key: e, value: {intValue: 1}}, {key: a, value: {stringValue: event}}]}]
                      attributes: [{key: a, value: {stringValue: "x y"}}]
                    - {name: child, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000000500000", status: {code: 1}, parentSpanId: "0102030405060708", attributes: [{key: a, value: {intValue: 2}}]}
                    - {name: next, traceId: c81e728d9d4c2f636f067f89cc14862c, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", parentSpanId: "0102030405060708"}
  - name: values
    with:
      ARGUMENTS: |
        spans              = true
        processes          = true
        span_attributes    = ["v", "a key", "dur", "p"]
        process_attributes = ["p"]
        labels             = ["v", "tid"]
    send:
      - otlp:
          resourceSpans:
            - resource: {attributes: [{key: service.name, value: {stringValue: "a b"}}, {key: p, value: {stringValue: resource}}]}
              scopeSpans:
                - spans:
                    - {name: v0, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", attributes: [{key: v, value: {stringValue: ""}}]}
                    - {name: v1, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", attributes: [{key: v, value: {stringValue: "null"}}]}
                    - {name: v2, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", attributes: [{key: v, value: {stringValue: "a=b"}}]}
                    - {name: v3, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", attributes: [{key: v, value: {stringValue: "q\"q"}}]}
                    - {name: v4, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", attributes: [{key: v, value: {stringValue: "back\\slash"}}]}
                    - {name: v5, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", attributes: [{key: v, value: {stringValue: "line\nbreak\t\u0001"}}]}
                    - {name: v6, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", attributes: [{key: v, value: {stringValue: "é<>"}}]}
                    - {name: v7, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", attributes: [{key: v, value: {stringValue: "� x"}}]}
                    - {name: v8, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", attributes: [{key: v, value: {intValue: -1}}]}
                    - {name: v9, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", attributes: [{key: v, value: {doubleValue: 1.5}}]}
                    - {name: v10, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", attributes: [{key: v, value: {doubleValue: 100000000.0}}]}
                    - {name: v11, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", attributes: [{key: v, value: {doubleValue: 1e+21}}]}
                    - {name: v12, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", attributes: [{key: v, value: {doubleValue: 1e-07}}]}
                    - {name: v13, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", attributes: [{key: v, value: {doubleValue: "NaN"}}]}
                    - {name: v14, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", attributes: [{key: v, value: {doubleValue: "Infinity"}}]}
                    - {name: v15, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", attributes: [{key: v, value: {boolValue: true}}]}
                    - {name: v16, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", attributes: [{key: v, value: {bytesValue: "YWI="}}]}
                    - {name: v17, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", attributes: [{key: v, value: {bytesValue: YSBi}}]}
                    - {name: v18, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", attributes: [{key: v, value: {}}]}
                    - {name: keys, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", attributes: [{key: "a key", value: {intValue: 1}}, {key: dur, value: {stringValue: own}}, {key: p, value: {stringValue: span}}]}
                    - {name: backwards, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1699999999999000000"}
            - {scopeSpans: [{spans: [{name: "no ID"}]}]}
            - resource: {attributes: [{key: service.name, value: {intValue: 5}}]}
              scopeSpans: [{spans: [{name: "integer service", traceId: c81e728d9d4c2f636f067f89cc14862c}]}]
  - name: structured-values
    with:
      ARGUMENTS: |
        spans           = true
        span_attributes = ["v"]
    send:
      - otlp:
          resourceSpans:
            - scopeSpans:
                - spans:
                    - {name: list, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", attributes: [{key: v, value: {arrayValue: {values: [{intValue: 1}, {stringValue: a}]}}}]}
                    - {name: map, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", attributes: [{key: v, value: {kvlistValue: {values: [{key: k, value: {intValue: 1}}]}}}]}
  - name: roots-after-child
    with:
      ARGUMENTS: |
        roots = true
    send:
      - otlp:
          resourceSpans:
            - scopeSpans:
                - spans:
                    - {name: first, traceId: c4ca4238a0b923820dcc509a6f75849b, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000"}
                    - {name: child, traceId: c81e728d9d4c2f636f067f89cc14862c, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000", parentSpanId: "0102030405060708"}
                    - {name: second, traceId: c81e728d9d4c2f636f067f89cc14862c, startTimeUnixNano: "1700000000000000000", endTimeUnixNano: "1700000000001000000"}
differences:
  - summary: "`otelcol.connector.spanlogs` logs every root span. With only `roots` or `processes`, Alloy skips the rest of a scope after the first span that produces no line."
    reason: "Root spans usually end, and therefore arrive, after their children."
    cases: [roots-after-child]
  - summary: "`otelcol.connector.spanlogs` writes lists and maps as JSON. Alloy writes the text `unsupported value type`."
    reason: "The line contains the value."
    cases: [structured-values]
  - summary: "With an empty key in `overrides`, `otelcol.connector.spanlogs` writes the value with an empty key. Alloy fails the request."
    reason: "The log records are not lost."
    cases: ['all-kinds \[.* > overrides > .*_key = ""\]']
