defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output {
        traces  = [otelcol.processor.redaction.p.input]
        logs    = [otelcol.processor.redaction.p.input]
        metrics = [otelcol.processor.redaction.p.input]
      }
    }
    otelcol.processor.redaction "p" {
      ${ARGUMENTS}
      output {
        traces  = [otelcol.exporter.otlphttp.out.input]
        logs    = [otelcol.exporter.otlphttp.out.input]
        metrics = [otelcol.exporter.otlphttp.out.input]
      }
    }
  otelcol: |
    receivers:
      otlp: {protocols: {http: {endpoint: "${IN}"}}}
    processors:
      redaction: ${SETTINGS}
    exporters:
      otlp_http: {endpoint: "http://${SINK}"}
    service:
      telemetry: {metrics: {level: none}}
      pipelines:
        traces: {receivers: [otlp], processors: [redaction], exporters: [otlp_http]}
        logs: {receivers: [otlp], processors: [redaction], exporters: [otlp_http]}
        metrics: {receivers: [otlp], processors: [redaction], exporters: [otlp_http]}
  send:
    - otlp:
        resourceSpans:
          - resource: {attributes: &few [{key: card, value: {stringValue: "4111111111111111"}}, {key: other, value: {stringValue: x}}]}
            scopeSpans:
              - scope: {name: lib, attributes: *few}
                spans:
                  - name: pay 4111111111111111
                    events: [{name: e, attributes: *few}]
                    links: [{attributes: *few}]
                    attributes: &all
                      - {key: card, value: {stringValue: "é 4111111111111111 and 4222222222222"}}
                      - {key: email, value: {stringValue: a@example.com}}
                      - {key: staff, value: {stringValue: b@corp.example}}
                      - {key: api_token, value: {stringValue: abc}}
                      - {key: empty_token, value: {stringValue: ""}}
                      - {key: int_token, value: {intValue: 7}}
                      - {key: number, value: {intValue: "4111111111111111"}}
                      - {key: safe_card, value: {stringValue: "4111111111111111"}}
                      - {key: list, value: {arrayValue: {values: [{stringValue: a@example.com}, {boolValue: true}]}}}
                      - {key: map, value: {kvlistValue: {values: [{key: email, value: {stringValue: a@example.com}}, {key: my_token, value: {doubleValue: 1.5}}]}}}
    - otlp:
        resourceLogs:
          - scopeLogs:
              - logRecords:
                  - {severityText: text, body: {stringValue: card 4111111111111111}, attributes: *few}
                  - {severityText: map, body: {kvlistValue: {values: *all}}}
                  - {severityText: list, body: {arrayValue: {values: [{stringValue: a@example.com}, {kvlistValue: {values: *few}}]}}}
                  - {severityText: number, body: {intValue: "4111111111111111"}}
                  - {severityText: allowed, body: {stringValue: b@corp.example}}
                  - {severityText: none}
    - otlp:
        resourceMetrics:
          - scopeMetrics:
              - metrics:
                  - {name: gauge, gauge: {dataPoints: [{asInt: 1, attributes: *few}]}}
                  - {name: histogram, histogram: {aggregationTemporality: 2, dataPoints: [{count: 1, attributes: *few}]}}
                  - {name: exponential, exponentialHistogram: {aggregationTemporality: 2, dataPoints: [{count: 1, attributes: *few}]}}
                  - {name: summary, summary: {dataPoints: [{count: 1, attributes: *few}]}}
cases:
  - name: allowed-keys
    with:
      ARGUMENTS: |
        allowed_keys   = ["card", "email", "map", "list"]
        ignored_keys   = ["safe_card"]
        blocked_values = ["4[0-9]{12}(?:[0-9]{3})?"]
        summary        = "debug"
      SETTINGS: '{allowed_keys: [card, email, map, list], ignored_keys: [safe_card], blocked_values: ["4[0-9]{12}(?:[0-9]{3})?"], summary: debug}'
  - name: patterns
    with:
      ARGUMENTS: |
        allow_all_keys       = true
        ignored_key_patterns = ["^safe_"]
        blocked_key_patterns = ["token"]
        blocked_values       = ["4[0-9]{12,15}", "[a-z]+@[a-z.]+"]
        allowed_values       = ["@corp"]
        summary              = "debug"
      SETTINGS: '{allow_all_keys: true, ignored_key_patterns: [^safe_], blocked_key_patterns: [token], blocked_values: ["4[0-9]{12,15}", "[a-z]+@[a-z.]+"], allowed_values: ["@corp"], summary: debug}'
  - name: hash-all-types
    with:
      ARGUMENTS: |
        allow_all_keys       = true
        redact_all_types     = true
        blocked_key_patterns = ["token"]
        blocked_values       = ["4[0-9]{12,15}", "[a-z]+@[a-z.]+"]
        hash_function        = "sha3"
        summary              = "info"
      SETTINGS: '{allow_all_keys: true, redact_all_types: true, blocked_key_patterns: [token], blocked_values: ["4[0-9]{12,15}", "[a-z]+@[a-z.]+"], hash_function: sha3, summary: info}'
  - name: hmac
    with:
      ARGUMENTS: |
        allow_all_keys = true
        blocked_values = ["4[0-9]{12,15}"]
        hash_function  = "hmac-sha256"
        hmac_key       = "0123456789abcdef0123456789abcdef"
      SETTINGS: '{allow_all_keys: true, blocked_values: ["4[0-9]{12,15}"], hash_function: hmac-sha256, hmac_key: 0123456789abcdef0123456789abcdef}'
