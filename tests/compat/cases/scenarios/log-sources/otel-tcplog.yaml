# The reference sets a default scope that the version in Alloy lacks, so the cases ignore the scope.
defaults:
  with: {ARGUMENTS: "", SETTINGS: ""}
  config: |
    otelcol.receiver.tcplog "in" {
      ${ARGUMENTS}
      output { logs = [otelcol.exporter.otlphttp.out.input] }
    }
  otelcol: |
    receivers:
      tcp_log: {${SETTINGS}}
    exporters:
      otlp_http: {endpoint: "http://${SINK}"}
    service:
      telemetry: {metrics: {level: none}}
      pipelines: {logs: {receivers: [tcp_log], exporters: [otlp_http]}}
  ignore:
    - {field: ".*bserved.*"}
    - {field: "scope.*"}
cases:
  - name: whitespace-and-unterminated-line
    with:
      ARGUMENTS: |-
        listen_address = "${IN}"
      SETTINGS: 'listen_address: "${IN}"'
    send:
      - tcp: " one \r\ntwo\nthree"
  - name: multiline
    with:
      ARGUMENTS: |-
        listen_address = "${IN}"
        multiline { line_start_pattern = "^[A-Z]" }
      SETTINGS: 'listen_address: "${IN}", multiline: {line_start_pattern: "^[A-Z]"}'
    send:
      - tcp: "A\n  1\nB\n  2\nC 3"
