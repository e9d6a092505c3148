defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output { logs = [otelcol.exporter.loki.p.input] }
    }
    otelcol.exporter.loki "p" {
      forward_to = [loki.write.out.receiver]
    }
cases:
  - name: json
    send:
      - otlp:
          resourceLogs:
            - resource: {attributes: [{key: service.name, value: {stringValue: "cart"}}, {key: service.namespace, value: {stringValue: "shop"}}, {key: service.instance.id, value: {stringValue: "1"}}]}
              scopeLogs:
                - scope: {name: lib, version: "1"}
                  logRecords:
                    - {timeUnixNano: "1700000000000000000", body: {stringValue: "a <b> \"é\"\n"}, traceId: c4ca4238a0b923820dcc509a6f75849b, spanId: "0102030405060708", flags: 1, severityNumber: 9, severityText: Info, attributes: [{key: count, value: {intValue: 1}}, {key: big, value: {doubleValue: 1e+21}}, {key: small, value: {doubleValue: 1e-07}}, {key: list, value: {arrayValue: {values: [{intValue: 1}, {stringValue: "x"}]}}}, {key: map, value: {kvlistValue: {values: [{key: b, value: {boolValue: true}}, {key: a, value: {doubleValue: 0.5}}]}}}]}
                    - {timeUnixNano: "1700000000000000000", body: {kvlistValue: {values: [{key: z, value: {intValue: 1}}, {key: a, value: {arrayValue: {values: [{doubleValue: 2.0}]}}}]}}, severityNumber: 18, attributes: [{key: level, value: {stringValue: "own"}}]}
                    - {timeUnixNano: "1700000000000000000", attributes: [{key: only, value: {stringValue: "attributes"}}]}
                    - {timeUnixNano: "1700000000000000000", body: {stringValue: ""}}
  - name: scope-attributes
    send:
      - otlp:
          resourceLogs:
            - resource: {attributes: [{key: service.name, value: {stringValue: "cart"}}]}
              scopeLogs:
                - scope: {name: lib, version: "1", attributes: [{key: team, value: {stringValue: "a b"}}, {key: shard, value: {kvlistValue: {values: [{key: id, value: {intValue: 1}}]}}}]}
                  logRecords:
                    - {timeUnixNano: "1700000000000000000", body: {stringValue: "json"}}
                    - {timeUnixNano: "1700000000000000000", body: {stringValue: "format=logfmt"}, attributes: [{key: loki.format, value: {stringValue: "logfmt"}}]}
            - resource: {attributes: [{key: service.name, value: {stringValue: "cart"}}]}
              scopeLogs:
                - scope: {version: "1", attributes: [{key: team, value: {stringValue: "a"}}]}
                  logRecords:
                    - {timeUnixNano: "1700000000000000000", body: {stringValue: "scope without a name"}}
  - name: label-hints
    send:
      - otlp:
          resourceLogs:
            - resource: {attributes: [{key: loki.resource.labels, value: {stringValue: "k8s.pod.name, missing"}}, {key: k8s.pod.name, value: {stringValue: "web-1"}}, {key: zone, value: {stringValue: "a"}}]}
              scopeLogs:
                - logRecords:
                    - {timeUnixNano: "1700000000000000000", body: {stringValue: "string"}, attributes: [{key: loki.attribute.labels, value: {stringValue: "http.method,code"}}, {key: http.method, value: {stringValue: "GET"}}, {key: code, value: {intValue: 200}}, {key: zone, value: {stringValue: "b"}}]}
                    - {timeUnixNano: "1700000000000000000", body: {stringValue: "list"}, severityNumber: 13, attributes: [{key: loki.attribute.labels, value: {arrayValue: {values: [{stringValue: "1st"}]}}}, {key: 1st, value: {boolValue: true}}]}
                    - {timeUnixNano: "1700000000000000000", body: {stringValue: "resource"}, attributes: [{key: loki.resource.labels, value: {stringValue: "zone"}}, {key: zone, value: {stringValue: "b"}}]}
                    - {timeUnixNano: "1700000000000000000", body: {stringValue: "nested"}, attributes: [{key: loki.attribute.labels, value: {stringValue: "user.id,http.request.method"}}, {key: user, value: {kvlistValue: {values: [{key: id, value: {intValue: 7}}]}}}, {key: http.request, value: {kvlistValue: {values: [{key: method, value: {stringValue: "GET"}}]}}}]}
  - name: logfmt-and-raw
    send:
      - otlp:
          resourceLogs:
            - resource: {attributes: [{key: loki.format, value: {stringValue: "logfmt"}}, {key: host.name, value: {stringValue: "a b"}}]}
              scopeLogs:
                - logRecords:
                    - {timeUnixNano: "1700000000000000000", body: {stringValue: "a=1 b=\"x y\""}, traceId: c4ca4238a0b923820dcc509a6f75849b, spanId: "0102030405060708", flags: 1, severityText: Info, attributes: [{key: list, value: {arrayValue: {values: [{intValue: 1}, {stringValue: "x"}]}}}, {key: map, value: {kvlistValue: {values: [{key: k, value: {stringValue: "v"}}]}}}, {key: ratio, value: {doubleValue: 0.5}}]}
                    - {timeUnixNano: "1700000000000000000", body: {kvlistValue: {values: [{key: a, value: {intValue: 1}}, {key: b, value: {kvlistValue: {values: [{key: c, value: {stringValue: "x y"}}]}}}]}}}
                    - {timeUnixNano: "1700000000000000000", body: {arrayValue: {values: [{intValue: 1}, {intValue: 2}]}}}
                    - {timeUnixNano: "1700000000000000000", body: {intValue: 7}}
            - resource: {attributes: [{key: loki.format, value: {stringValue: "raw"}}]}
              scopeLogs:
                - logRecords:
                    - {timeUnixNano: "1700000000000000000", body: {stringValue: "only the body"}, attributes: [{key: k, value: {stringValue: "v"}}]}
                    - {timeUnixNano: "1700000000000000000", body: {kvlistValue: {values: [{key: a, value: {intValue: 1}}]}}}
  - name: logfmt-of-prose
    send:
      - otlp:
          resourceLogs:
            - resource: {attributes: [{key: loki.format, value: {stringValue: "logfmt"}}]}
              scopeLogs:
                - logRecords:
                    - {timeUnixNano: "1700000000000000000", body: {stringValue: "payment failed\nat line 2"}}
  - name: unknown-format
    send:
      - otlp:
          resourceLogs:
            - resource: {attributes: []}
              scopeLogs:
                - logRecords:
                    - {timeUnixNano: "1700000000000000000", body: {stringValue: "unknown"}, attributes: [{key: loki.format, value: {stringValue: "text"}}]}
                    - {timeUnixNano: "1700000000000000000", body: {stringValue: "next"}}
  - name: not-a-number
    send:
      - otlp:
          resourceLogs:
            - resource: {attributes: []}
              scopeLogs:
                - logRecords:
                    - {timeUnixNano: "1700000000000000000", body: {stringValue: "ratio"}, attributes: [{key: ratio, value: {doubleValue: "NaN"}}]}
                    - {timeUnixNano: "1700000000000000000", body: {stringValue: "next"}}
  - name: tenant-hint
    send:
      - otlp:
          resourceLogs:
            - resource: {attributes: [{key: loki.tenant, value: {stringValue: "org"}}, {key: org, value: {stringValue: "one"}}]}
              scopeLogs:
                - logRecords:
                    - {timeUnixNano: "1700000000000000000", body: {stringValue: "line"}}
  - name: underscores-in-labels
    send:
      - otlp:
          resourceLogs:
            - resource: {attributes: [{key: loki.resource.labels, value: {stringValue: "_private,a__b"}}, {key: _private, value: {stringValue: "x"}}, {key: a__b, value: {stringValue: "z"}}]}
              scopeLogs:
                - logRecords:
                    - {timeUnixNano: "1700000000000000000", body: {stringValue: "line"}}
differences:
  - summary: "`otelcol.exporter.loki` turns the attributes `_a` and `a__b` into the labels `key_a` and `a__b`. Alloy writes `_a` and `a_b`."
    reason: "`otelcol.exporter.prometheus` uses these names, also in Alloy, so one selector finds the logs and the metrics."
    cases: [underscores-in-labels]
  - summary: "With `loki.format = \"logfmt\"`, `otelcol.exporter.loki` writes a body of prose as `msg`. Alloy turns each word into an empty key, and drops all lines but the first."
    reason: "The message stays complete and searchable."
    cases: [logfmt-of-prose]
  - summary: "`otelcol.exporter.loki` writes JSON for an unknown `loki.format`, and keeps a record that contains NaN. Alloy drops these records."
    reason: "No record is lost."
    cases: [unknown-format, not-a-number]
  - summary: "`otelcol.exporter.loki` turns the attribute that `loki.tenant` names into a label. Alloy ignores the hint."
    reason: "`stage.tenant` can read the label. Without it, the lines of all tenants would go to the default tenant."
    cases: [tenant-hint]
