# An exporter sends to a second receiver, which covers both sides of gRPC and of each encoding.
defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output {
        traces  = [otelcol.exporter.${EXPORTER}.hop.input]
        metrics = [otelcol.exporter.${EXPORTER}.hop.input]
        logs    = [otelcol.exporter.${EXPORTER}.hop.input]
      }
    }
    otelcol.exporter.${EXPORTER} "hop" {
      ${ARGUMENTS}
      retry_on_failure { initial_interval = "100ms" }
    }
    otelcol.receiver.otlp "second" {
      ${SERVER_BLOCK} {
        endpoint         = "${HOST}:21002"
        include_metadata = true
      }
      output {
        traces  = [otelcol.processor.attributes.headers.input]
        metrics = [otelcol.processor.attributes.headers.input]
        logs    = [otelcol.processor.attributes.headers.input]
      }
    }
    otelcol.processor.attributes "headers" {
      action {
        key          = "tenant"
        from_context = "metadata.x-tenant"
        action       = "insert"
      }
      output {
        traces  = [otelcol.exporter.otlphttp.out.input]
        metrics = [otelcol.exporter.otlphttp.out.input]
        logs    = [otelcol.exporter.otlphttp.out.input]
      }
    }
  send:
    - http: {path: /v1/traces, body: {file: traces.json}}
    - http: {path: /v1/logs, body: {file: logs.json}}
    - http: {path: /v1/metrics, body: {file: metrics.json}}
cases:
  - name: grpc
    with:
      EXPORTER: otlp
      SERVER_BLOCK: grpc
      ARGUMENTS: |
        client {
          endpoint = "${HOST}:21002"
          headers = {"X-Tenant" = "a"}
          tls { insecure = true }
        }
  - name: grpc-snappy
    with:
      EXPORTER: otlp
      SERVER_BLOCK: grpc
      ARGUMENTS: |
        client {
          endpoint = "${HOST}:21002"
          compression = "snappy"
          tls { insecure = true }
        }
    send:
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: a}, {name: b}]}]}]}
  - name: grpc-zstd
    with:
      EXPORTER: otlp
      SERVER_BLOCK: grpc
      ARGUMENTS: |
        client {
          endpoint = "${HOST}:21002"
          compression = "zstd"
          tls { insecure = true }
        }
    send:
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: a}, {name: b}]}]}]}
  - name: grpc-none
    with:
      EXPORTER: otlp
      SERVER_BLOCK: grpc
      ARGUMENTS: |
        client {
          endpoint = "${HOST}:21002"
          compression = "none"
          tls { insecure = true }
        }
    send:
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: a}, {name: b}]}]}]}
  - name: grpc-scheme
    with:
      EXPORTER: otlp
      SERVER_BLOCK: grpc
      ARGUMENTS: |
        client {
          endpoint = "http://${HOST}:21002"
          tls { insecure = true }
        }
    send:
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: a}, {name: b}]}]}]}
  - name: http-json
    with:
      EXPORTER: otlphttp
      SERVER_BLOCK: http
      ARGUMENTS: |
        client {
          endpoint = "http://${HOST}:21002"
          headers = {"X-Tenant" = "a"}
        }
        encoding = "json"
  - name: http-snappy
    with:
      EXPORTER: otlphttp
      SERVER_BLOCK: http
      ARGUMENTS: |
        client {
          endpoint = "http://${HOST}:21002"
          compression = "snappy"
        }
    send:
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: a}, {name: b}]}]}]}
  - name: http-zstd
    with:
      EXPORTER: otlphttp
      SERVER_BLOCK: http
      ARGUMENTS: |
        client {
          endpoint = "http://${HOST}:21002"
          compression = "zstd"
        }
    send:
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: a}, {name: b}]}]}]}
  - name: http-deflate
    with:
      EXPORTER: otlphttp
      SERVER_BLOCK: http
      ARGUMENTS: |
        client {
          endpoint = "http://${HOST}:21002"
          compression = "deflate"
        }
    send:
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: a}, {name: b}]}]}]}
  - name: grpc-exporter-arguments
    vary: [otelcol.exporter.otlp]
    vary_except: ['> tls >', '700ms']
    with:
      EXPORTER: otlp
      SERVER_BLOCK: grpc
      ARGUMENTS: |
        client {
          endpoint = "${HOST}:21002"
          tls { insecure = true }
        }
    send:
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: a}, {name: b}]}]}]}
  - name: grpc-receiver-arguments
    vary: [otelcol.receiver.otlp.second]
    vary_except: [output]
    with:
      EXPORTER: otlp
      SERVER_BLOCK: grpc
      ARGUMENTS: |
        client {
          endpoint = "${HOST}:21002"
          headers = {"X-Tenant" = "a"}
          tls { insecure = true }
        }
    send:
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: a}, {name: b}]}]}]}
differences:
  - summary: "`deflate` and `zlib` as the `compression` of `otelcol.exporter.otlp` are errors at load time. Alloy loads them and exports nothing."
    reason: "The error names the argument at load time. Alloy starts, but loses the data."
    cases: ['grpc-exporter-arguments \[.* > compression = "(deflate|zlib)"\]']
  - summary: "An empty or unknown `transport` of a gRPC receiver is an error at load time. Alloy loads it and receives nothing."
    reason: "The error names the argument at load time. Alloy starts, but loses the data."
    cases: ['grpc-receiver-arguments \[.* > transport = "(other)?"\]']
