defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output { traces = [otelcol.processor.attributes.p.input] }
    }
    otelcol.processor.attributes "p" {
      ${ARGUMENTS}
      output { traces = [otelcol.exporter.otlphttp.out.input] }
    }
  send:
    - otlp:
        resourceSpans:
          - scopeSpans:
              - spans:
                  - name: a
                    traceId: 0102030405060708090a0b0c0d0e0f10
                    spanId: "0102030405060708"
                    startTimeUnixNano: "1700000000000000000"
                    attributes: [{key: user, value: {intValue: 5}}]
cases:
  - name: hash
    with:
      ARGUMENTS: |
        action {
          key    = "user"
          action = "hash"
        }
