# Each case sets the scope, because the reference has a default scope that the version in Alloy lacks.
defaults:
  with: {ARGUMENTS: "", SETTINGS: "", OPERATORS: "", OPERATORS_YAML: ""}
  config: |
    otelcol.receiver.filelog "in" {
      include  = ["${DIR}/*.log"]
      start_at = "beginning"
      operators = [${OPERATORS} {type = "scope_name_parser", parse_from = "attributes['log.file.name']"}]
      ${ARGUMENTS}
      output { logs = [otelcol.exporter.otlphttp.out.input] }
    }
  otelcol: |
    receivers:
      file_log:
        include: ["${DIR}/*.log"]
        start_at: beginning
        operators: [${OPERATORS_YAML} {type: scope_name_parser, parse_from: "attributes['log.file.name']"}]
        ${SETTINGS}
    exporters:
      otlp_http: {endpoint: "http://${SINK}"}
    service:
      telemetry: {metrics: {level: none}}
      pipelines: {logs: {receivers: [file_log], exporters: [otlp_http]}}
  ignore:
    - {field: ".*bserved.*"}
cases:
  - name: whitespace-and-unterminated-line
    with:
      ARGUMENTS: include_file_record_number = true
      SETTINGS: "include_file_record_number: true"
    files: {a.log: " one \r\n\ntwo\nthree"}
  - name: multiline
    with:
      ARGUMENTS: multiline { line_start_pattern = "^[A-Z]" }
      SETTINGS: 'multiline: {line_start_pattern: "^[A-Z]"}'
    files: {a.log: "before\nA\n  1\nB\n  2\n"}
  - name: container
    with:
      OPERATORS: '{type = "container", add_metadata_from_filepath = false},'
      OPERATORS_YAML: "{type: container, add_metadata_from_filepath: false},"
    files:
      a.log: |
        2026-01-02T03:04:05.000000006Z stdout P a
        2026-01-02T03:04:06Z stdout F b
        2026-01-02T04:04:07+01:00 stderr F c
  - name: json-with-time-and-severity
    with:
      OPERATORS: |-
        {
          type      = "json_parser",
          timestamp = {parse_from = "attributes.t", layout_type = "epoch", layout = "s"},
          severity  = {parse_from = "attributes.level"},
        },
      OPERATORS_YAML: "{type: json_parser, timestamp: {parse_from: attributes.t, layout_type: epoch, layout: s}, severity: {parse_from: attributes.level}},"
    files:
      a.log: |
        {"t": 1767323045, "level": "warning", "nested": {"list": [1, true, "x"]}}
        not JSON
  - name: router-and-recombine
    with:
      OPERATORS: |-
        {type = "router", routes = [{expr = `body matches "^[^ Z]+Z"`, output = "cri"}]},
        {
          type      = "regex_parser",
          id        = "cri",
          regex     = `^(?P<time>\S+) (?P<stream>\S+) (?P<tag>\S+) ?(?P<log>.*)`,
          timestamp = {parse_from = "attributes.time", layout = "%Y-%m-%dT%H:%M:%S.%LZ"},
        },
        {type = "recombine", combine_field = "attributes.log", combine_with = "", is_last_entry = "attributes.tag == 'F'"},
        {type = "move", from = "attributes.log", to = "body"},
      OPERATORS_YAML: >-
        {type: router, routes: [{expr: 'body matches "^[^ Z]+Z"', output: cri}]},
        {type: regex_parser, id: cri, regex: '^(?P<time>\S+) (?P<stream>\S+) (?P<tag>\S+) ?(?P<log>.*)',
        timestamp: {parse_from: attributes.time, layout: "%Y-%m-%dT%H:%M:%S.%LZ"}},
        {type: recombine, combine_field: attributes.log, combine_with: "", is_last_entry: "attributes.tag == 'F'"},
        {type: move, from: attributes.log, to: body},
    files:
      a.log: |
        2023-01-02T03:04:05.000000006Z stdout P a
        no route
        2023-01-02T03:04:06.000000007Z stdout F b
