defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output { traces = [otelcol.processor.discovery.p.input] }
    }
    otelcol.processor.discovery "p" {
      targets = [
        {"__address__" = "10.0.0.1:80", "__hidden" = "x", "team" = "first"},
        {"__address__" = "10.0.0.1:81", "__hidden" = "x", "team" = "last", "zone" = "a"},
        {"__address__" = "[::2]:80", "zone" = "b"},
        {"__address__" = "name", "zone" = "c"},
        {"__address__" = "127.0.0.1", "zone" = "client"},
        {"zone" = "none"},
      ]
      ${ARGUMENTS}
      output { traces = [otelcol.exporter.otlphttp.out.input] }
    }
  send:
    - otlp:
        resourceSpans:
          - resource: {attributes: [{key: ip, value: {stringValue: 10.0.0.1}}, {key: team, value: {intValue: 1}}]}
            scopeSpans: [{spans: [{name: ip}]}]
          - resource: {attributes: [{key: host.name, value: {stringValue: "::2"}}]}
            scopeSpans: [{spans: [{name: hostname-is-address}]}]
          - resource: {attributes: [{key: host.name, value: {stringValue: name}}]}
            scopeSpans: [{spans: [{name: hostname-is-name}]}]
          - resource: {attributes: [{key: net.host.ip, value: {stringValue: 10.0.0.9}}, {key: k8s.pod.ip, value: {stringValue: 10.0.0.1}}]}
            scopeSpans: [{spans: [{name: first-address-is-unknown}]}]
cases:
  - name: defaults
    with: {ARGUMENTS: ""}
  - name: insert
    with: {ARGUMENTS: 'operation_type = "insert"'}
  - name: update
    with: {ARGUMENTS: 'operation_type = "update"'}
  - name: pod-associations
    with: {ARGUMENTS: 'pod_associations = ["k8s.pod.ip", "hostname"]'}
