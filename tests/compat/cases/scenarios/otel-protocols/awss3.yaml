defaults:
  server: s3-objects
  env: {AWS_ACCESS_KEY_ID: test, AWS_SECRET_ACCESS_KEY: test, AWS_EC2_METADATA_DISABLED: 'true'}
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output { logs = [otelcol.exporter.awss3.s3.input] }
    }
    otelcol.exporter.awss3 "s3" {
      s3_uploader {
        endpoint            = "http://${HOST}:21002"
        s3_force_path_style = true
        s3_bucket           = "bucket"
        s3_base_prefix      = "base"
        s3_prefix           = "prefix"
        s3_partition_format = "a=b"
        file_prefix         = "file-"
        acl                 = "private"
        compression         = "gzip"
      }
      marshaler { type = "${FORMAT}" }
      resource_attrs_to_s3 { s3_prefix = "team" }
    }
  otelcol: |
    receivers:
      otlp: {protocols: {http: {endpoint: "${IN}"}}}
    exporters:
      awss3:
        s3uploader:
          endpoint: "http://${HOST}:21002"
          s3_force_path_style: true
          s3_bucket: bucket
          s3_base_prefix: base
          s3_prefix: prefix
          s3_partition_format: a=b
          file_prefix: file-
          acl: private
          compression: gzip
        marshaler: ${FORMAT}
        resource_attrs_to_s3: {s3_prefix: team}
    service:
      telemetry: {metrics: {level: none}}
      pipelines:
        logs: {receivers: [otlp], exporters: [awss3]}
  send:
    - otlp:
        resourceLogs:
          - resource:
              attributes:
                - &name {key: _sourceName, value: {stringValue: name}}
                - &host {key: _sourceHost, value: {stringValue: host}}
                - &category {key: _sourceCategory, value: {stringValue: category}}
            scopeLogs:
              - logRecords:
                  - observedTimeUnixNano: '1700000000500000000'
                    body: {stringValue: first}
                    attributes: [{key: z, value: {intValue: '1'}}]
                  - body: {intValue: '2'}
          - resource: {attributes: [*name, *host, *category, {key: team, value: {stringValue: a b}}]}
            scopeLogs: [{logRecords: [{body: {stringValue: other}}]}]
cases:
  - name: body
    with: {FORMAT: body}
  - name: sumo
    with: {FORMAT: sumo_ic}
