# A filelog receiver reads the exporter's files back. The input has a scope, because the reference writes an empty object for a missing one.
cases:
  - name: json-by-group
    config: |
      otelcol.receiver.otlp "in" {
        http { endpoint = "${IN}" }
        output { logs = [otelcol.exporter.file.groups.input] }
      }
      otelcol.exporter.file "groups" {
        path = "${DIR}/out/*.json"
        group_by {
          enabled            = true
          resource_attribute = "team"
        }
      }
      otelcol.receiver.filelog "files" {
        include  = ["${DIR}/out/*.json"]
        start_at = "beginning"
        output { logs = [otelcol.exporter.otlphttp.out.input] }
      }
    otelcol: |
      receivers:
        otlp: {protocols: {http: {endpoint: "${IN}"}}}
        file_log: {include: ["${DIR}/out/*.json"], start_at: beginning}
      exporters:
        file: {path: "${DIR}/out/*.json", group_by: {enabled: true, resource_attribute: team}}
        otlp_http: {endpoint: "http://${SINK}"}
      service:
        telemetry: {metrics: {level: none}}
        pipelines:
          logs/write: {receivers: [otlp], exporters: [file]}
          logs/read: {receivers: [file_log], exporters: [otlp_http]}
    ignore:
      - {field: ".*bserved.*"}
      - {field: "scope.*"}
    quiet: 3
    send:
      - otlp:
          resourceLogs:
            - resource: {attributes: [{key: team, value: {stringValue: a}}]}
              scopeLogs: [{scope: {name: s}, logRecords: [{timeUnixNano: "5", severityNumber: 9, body: {stringValue: "one\n"}}]}]
            - scopeLogs: [{scope: {name: s}, logRecords: [{body: {stringValue: no group}}]}]
            - resource: {attributes: [{key: team, value: {stringValue: b}}]}
              scopeLogs: [{scope: {name: s}, logRecords: [{body: {intValue: "2"}}]}]
