# The reference sets a default scope that the version in Alloy lacks, so the cases ignore the scope.
defaults:
  with: {ARGUMENTS: "", SETTINGS: ""}
  config: |
    otelcol.receiver.fluentforward "in" {
      ${ARGUMENTS}
      output { logs = [otelcol.exporter.otlphttp.out.input] }
    }
  otelcol: |
    receivers:
      fluent_forward: {${SETTINGS}}
    exporters:
      otlp_http: {endpoint: "http://${SINK}"}
    service:
      telemetry: {metrics: {level: none}}
      pipelines: {logs: {receivers: [fluent_forward], exporters: [otlp_http]}}
  ignore:
    - {field: ".*bserved.*"}
    - {field: "scope.*"}
cases:
  - name: value-types
    with:
      ARGUMENTS: |-
        endpoint = "${IN}"
      SETTINGS: 'endpoint: "${IN}"'
    send:
      - tcp: {base64: k6NhcHDXAGVT8QAAAAAFhadtZXNzYWdloW2haf+hZss/+AAAAAAAAKFiw6FskgGBoXjEAXk=}
  - name: forward-packed-and-compressed-modes
    with:
      ARGUMENTS: |-
        endpoint = "${IN}"
      SETTINGS: 'endpoint: "${IN}"'
    send:
      - tcp: {base64: kqFmkZLOZVPxAIGjbG9noWE=}
      - tcp: {base64: kqFwxA2SzmVT8QCBo2xvZ6Fi}
      - tcp: {base64: k6FnxCEfiwgAAAAAAAIDm3QuNfgjQ+PinPz0hckAEjSskA0AAACBqmNvbXByZXNzZWSkZ3ppcA==}
