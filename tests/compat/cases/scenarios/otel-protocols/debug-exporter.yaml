cases:
  # The exporter's log format is not compared.
  - name: arguments
    vary: [otelcol.exporter.debug]
    vary_except: [' = 3']
    config: |
      otelcol.receiver.otlp "in" {
        http { endpoint = "${IN}" }
        output { traces = [otelcol.exporter.debug.log.input, otelcol.exporter.otlphttp.out.input] }
      }
      otelcol.exporter.debug "log" {
        verbosity = "detailed"
      }
    send:
      - http: {path: /v1/traces, body: {file: traces.json}}
