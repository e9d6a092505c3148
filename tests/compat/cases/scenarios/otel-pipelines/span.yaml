defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output { traces = [otelcol.processor.span.p.input] }
    }
    otelcol.processor.span "p" {
      ${ARGUMENTS}
      output { traces = [otelcol.exporter.otlphttp.out.input] }
    }
cases:
  - name: from-attributes
    with:
      ARGUMENTS: |
        name {
          from_attributes = ["a", "b"]
          separator       = "::"
        }
    send:
      - otlp:
          resourceSpans:
            - scopeSpans:
                - spans:
                    - {name: v0, attributes: [{key: a, value: {stringValue: x}}, {key: b, value: {stringValue: s}}]}
                    - {name: v1, attributes: [{key: a, value: {stringValue: x}}, {key: b, value: {stringValue: ""}}]}
                    - {name: v2, attributes: [{key: a, value: {stringValue: x}}, {key: b, value: {intValue: 7}}]}
                    - {name: v3, attributes: [{key: a, value: {stringValue: x}}, {key: b, value: {doubleValue: 1.5}}]}
                    - {name: v4, attributes: [{key: a, value: {stringValue: x}}, {key: b, value: {doubleValue: 1e+21}}]}
                    - {name: v5, attributes: [{key: a, value: {stringValue: x}}, {key: b, value: {doubleValue: 1e-07}}]}
                    - {name: v6, attributes: [{key: a, value: {stringValue: x}}, {key: b, value: {doubleValue: "Infinity"}}]}
                    - {name: v7, attributes: [{key: a, value: {stringValue: x}}, {key: b, value: {doubleValue: "-Infinity"}}]}
                    - {name: v8, attributes: [{key: a, value: {stringValue: x}}, {key: b, value: {doubleValue: "NaN"}}]}
                    - {name: v9, attributes: [{key: a, value: {stringValue: x}}, {key: b, value: {boolValue: true}}]}
                    - {name: v10, attributes: [{key: a, value: {stringValue: x}}, {key: b, value: {bytesValue: "AQ=="}}]}
                    - {name: v11, attributes: [{key: a, value: {stringValue: x}}, {key: b, value: {arrayValue: {values: [{intValue: 1}]}}}]}
                    - {name: v12, attributes: [{key: a, value: {stringValue: x}}, {key: b, value: {kvlistValue: {values: [{key: k, value: {intValue: 1}}]}}}]}
                    - {name: v13, attributes: [{key: a, value: {stringValue: x}}, {key: b, value: {}}]}
                    - {name: missing, attributes: [{key: a, value: {stringValue: x}}]}
                    - {name: none}
  - name: to-attributes
    vary: [otelcol.processor.span]
    vary_except: ['> output']
    with:
      ARGUMENTS: |
        name {
          to_attributes { rules = ["^/api/(?P<version>v\\d)/", "/doc/(?P<id>[^/]+)/(?P<verb>.*)$", "^(?P<empty>)$"] }
        }
        status {
          code        = "Error"
          description = "failed"
        }
    send:
      - otlp:
          resourceSpans:
            - scopeSpans:
                - spans:
                    - {name: "/api/v1/doc/12/update", attributes: [{key: id, value: {stringValue: old}}]}
                    - {name: "/api/v2/doc/é/x", attributes: [{key: id, value: {stringValue: old}}]}
                    - {name: "/health", attributes: [{key: id, value: {stringValue: old}}]}
                    - {name: other, attributes: [{key: id, value: {stringValue: old}}]}
                    - {name: "", attributes: [{key: id, value: {stringValue: old}}]}
  - name: rules-without-named-groups
    with:
      ARGUMENTS: |
        name {
          to_attributes {
            rules             = ["^/health$", "^/api/(v1|v2)/doc/(?P<id>[^/]+)", "^/(?P<first>\\w+)"]
            break_after_match = true
          }
        }
    send:
      - otlp:
          resourceSpans:
            - scopeSpans:
                - spans:
                    - {name: "/api/v1/doc/12/update", attributes: [{key: id, value: {stringValue: old}}]}
                    - {name: "/api/v2/doc/é/x", attributes: [{key: id, value: {stringValue: old}}]}
                    - {name: "/health", attributes: [{key: id, value: {stringValue: old}}]}
                    - {name: other, attributes: [{key: id, value: {stringValue: old}}]}
                    - {name: "", attributes: [{key: id, value: {stringValue: old}}]}
  - name: status-and-selection
    with:
      ARGUMENTS: |
        include {
          match_type = "regexp"
          span_names = ["^a"]
        }
        exclude {
          match_type = "strict"
          attribute { key = "skip" }
        }
        name {
          from_attributes = ["op"]
          to_attributes { rules = ["^(?P<head>.)"] }
        }
        status { code = "Ok" }
    send:
      - otlp:
          resourceSpans:
            - scopeSpans:
                - spans:
                    - {name: a1, status: {code: 2, message: m}, attributes: [{key: op, value: {stringValue: read}}]}
                    - {name: a2, status: {code: 2}, attributes: [{key: skip, value: {intValue: 0}}]}
                    - {name: a3}
                    - {name: b, attributes: [{key: op, value: {stringValue: read}}]}
  - name: optional-group
    with:
      ARGUMENTS: |
        name {
          to_attributes { rules = ["^/(?P<a>\\w+)(?P<b>/\\w+)?$"] }
        }
    send:
      - {otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: "/one"}]}]}]}}
      - {otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: "/one/two"}]}]}]}}
differences:
  - summary: "`otelcol.processor.span` sets an empty attribute for an optional group that does not match. Alloy panics and aborts the request."
    reason: "The spans of the request are not lost."
    cases: [optional-group]
