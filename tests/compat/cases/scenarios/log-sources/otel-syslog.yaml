# The reference sets a default scope that the version in Alloy lacks, so the cases ignore the scope.
defaults:
  with: {ARGUMENTS: "", SETTINGS: ""}
  config: |
    otelcol.receiver.syslog "in" {
      ${ARGUMENTS}
      output { logs = [otelcol.exporter.otlphttp.out.input] }
    }
  otelcol: |
    receivers:
      syslog: {${SETTINGS}}
    exporters:
      otlp_http: {endpoint: "http://${SINK}"}
    service:
      telemetry: {metrics: {level: none}}
      pipelines: {logs: {receivers: [syslog], exporters: [otlp_http]}}
  ignore:
    - {field: ".*bserved.*"}
    - {field: "scope.*"}
cases:
  - name: rfc5424
    with:
      ARGUMENTS: |-
        tcp { listen_address = "${IN}" }
      SETTINGS: 'protocol: rfc5424, tcp: {listen_address: "${IN}"}'
    send:
      - tcp: |
          <155>1 2023-10-11T22:14:15.003+02:00 host app 12 M [a@1 k="v \"q\" \]"][b@1] hello
          <0>1 2023-10-11T22:14:15Z - - - - -
          <13>Oct 11 22:14:15 host app: other format
  - name: octet-counting
    with:
      ARGUMENTS: |-
        enable_octet_counting = true
        tcp { listen_address = "${IN}" }
      SETTINGS: 'protocol: rfc5424, enable_octet_counting: true, tcp: {listen_address: "${IN}"}'
    send:
      - tcp: "44 <13>1 2023-10-11T22:14:15Z h a - - - one\ntwo"
  - name: udp
    with:
      ARGUMENTS: |-
        udp { listen_address = "${IN}" }
      SETTINGS: 'protocol: rfc5424, udp: {listen_address: "${IN}"}'
    send:
      - udp: "<34>1 2023-10-11T22:14:15Z host su - - - failed\n"
