defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output { traces = [otelcol.connector.host_info.p.input] }
    }
    otelcol.connector.host_info "p" {
      ${ARGUMENTS}
      output { metrics = [otelcol.exporter.otlphttp.out.input] }
    }
cases:
  - name: identifiers
    with:
      ARGUMENTS: |
        metrics_flush_interval = "500ms"
        host_identifiers       = ["k8s.node.name", "host.id"]
    send:
      - otlp:
          resourceSpans:
            - {resource: {attributes: [{key: host.id, value: {stringValue: a}}]}, scopeSpans: [{spans: [{name: s}]}]}
            - resource: {attributes: [{key: host.id, value: {stringValue: a}}, {key: x, value: {intValue: 1}}]}
              scopeSpans: [{spans: [{name: s}]}]
            - resource: {attributes: [{key: host.id, value: {stringValue: b}}, {key: k8s.node.name, value: {stringValue: "n"}}]}
              scopeSpans: [{spans: [{name: s}]}]
            - {resource: {attributes: [{key: other, value: {stringValue: o}}]}, scopeSpans: [{spans: [{name: s}]}]}
            - {resource: {attributes: [{key: host.id, value: {stringValue: ""}}]}, scopeSpans: [{spans: [{name: s}]}]}
  - name: integer-identifier
    with:
      ARGUMENTS: |
        metrics_flush_interval = "500ms"
    send:
      - {otlp: {resourceSpans: [{resource: {attributes: [{key: host.id, value: {intValue: 7}}]}, scopeSpans: [{spans: [{name: s}]}]}]}}
      - otlp: {resourceSpans: [{resource: {attributes: [{key: host.id, value: {stringValue: a}}]}, scopeSpans: [{spans: [{name: s}]}]}]}
differences:
  - summary: "`otelcol.connector.host_info` names a host by the first of `host_identifiers` that a resource has. Alloy 1.18 counts the host once for each."
    reason: "Users are billed by the number of hosts. Alloy 1.20.1 has the same correction."
    cases: [identifiers]
  - summary: "`otelcol.connector.host_info` converts an identifier that is not a string to text. Alloy panics and aborts the request."
    reason: "The spans of the request are not lost."
    cases: [integer-identifier]
