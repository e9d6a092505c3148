defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output {
        traces = [otelcol.exporter.otlphttp.mock.input, otelcol.exporter.otlphttp.out.input]
        logs   = [otelcol.exporter.otlphttp.mock.input, otelcol.exporter.otlphttp.out.input]
      }
    }
    otelcol.exporter.otlphttp "mock" {
      ${ARGUMENTS}
    }
  send:
    - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: a}]}]}]}
    - otlp: {resourceLogs: [{scopeLogs: [{logRecords: [{body: {stringValue: a}}]}]}]}
  serve:
    - {path: /v1/traces, record: [content-type, content-encoding, x-tenant, authorization, host]}
    - {path: /v1/logs, record: [content-type, content-encoding, x-tenant, authorization, host]}
    - {path: /base/v1/traces, record: [content-type, content-encoding, x-tenant, authorization, host]}
    - {path: /base/v1/logs, record: [content-type, content-encoding, x-tenant, authorization, host]}
    - {path: /custom, record: [content-type, content-encoding, x-tenant, authorization, host]}
cases:
  - name: urls-and-headers
    with:
      ARGUMENTS: |
        client {
          endpoint = "http://${SERVER}/base/"
          headers  = {"X-Tenant" = "a", "Host" = "otlp.example.com"}
        }
        logs_endpoint = "http://${SERVER}/custom?a=b%20c"
  - name: credentials-in-url
    with:
      ARGUMENTS: client { endpoint = "http://user:p%40ss@${SERVER}" }
  - name: content-type-header
    with:
      ARGUMENTS: |
        client {
          endpoint = "http://${SERVER}"
          headers  = {"Content-Type" = "application/protobuf"}
        }
  - name: arguments
    vary: [otelcol.exporter.otlphttp.mock]
    vary_except: ['700ms']
    with:
      ARGUMENTS: client { endpoint = "http://${SERVER}" }
  - name: queue-arguments
    vary: [otelcol.exporter.otlphttp.mock]
    vary_except: ['> client >', encoding, '700ms']
    with:
      ARGUMENTS: |
        client { endpoint = "http://${SERVER}" }
        sending_queue {
          batch { }
        }
  # In the remaining cases the first request fails, and only a retry is recorded.
  - name: retryable-statuses
    config: |
      otelcol.receiver.otlp "in" {
        http { endpoint = "${IN}" }
        output {
          traces = [
            otelcol.exporter.otlphttp.s429.input,
            otelcol.exporter.otlphttp.s502.input,
            otelcol.exporter.otlphttp.s503.input,
            otelcol.exporter.otlphttp.s504.input,
            otelcol.exporter.otlphttp.out.input,
          ]
        }
      }
      otelcol.exporter.otlphttp "s429" {
        client { endpoint = "http://${SERVER}" }
        traces_endpoint = "http://${SERVER}/s429"
        retry_on_failure { initial_interval = "100ms" }
      }
      otelcol.exporter.otlphttp "s502" {
        client { endpoint = "http://${SERVER}" }
        traces_endpoint = "http://${SERVER}/s502"
        retry_on_failure { initial_interval = "100ms" }
      }
      otelcol.exporter.otlphttp "s503" {
        client { endpoint = "http://${SERVER}" }
        traces_endpoint = "http://${SERVER}/s503"
        retry_on_failure { initial_interval = "100ms" }
      }
      otelcol.exporter.otlphttp "s504" {
        client { endpoint = "http://${SERVER}" }
        traces_endpoint = "http://${SERVER}/s504"
        retry_on_failure { initial_interval = "100ms" }
      }
    serve:
      - {path: /s429, times: 1, status: 429}
      - {path: /s429, record: []}
      - {path: /s502, times: 1, status: 502}
      - {path: /s502, record: []}
      - {path: /s503, times: 1, status: 503}
      - {path: /s503, record: []}
      - {path: /s504, times: 1, status: 504}
      - {path: /s504, record: []}
    send:
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: a}]}]}]}
      - sleep: 0.5
  - name: final-statuses
    config: |
      otelcol.receiver.otlp "in" {
        http { endpoint = "${IN}" }
        output {
          traces = [
            otelcol.exporter.otlphttp.s202.input,
            otelcol.exporter.otlphttp.s204.input,
            otelcol.exporter.otlphttp.s400.input,
            otelcol.exporter.otlphttp.s422.input,
            otelcol.exporter.otlphttp.out.input,
          ]
        }
      }
      otelcol.exporter.otlphttp "s202" {
        client { endpoint = "http://${SERVER}" }
        traces_endpoint = "http://${SERVER}/s202"
        retry_on_failure { initial_interval = "100ms" }
      }
      otelcol.exporter.otlphttp "s204" {
        client { endpoint = "http://${SERVER}" }
        traces_endpoint = "http://${SERVER}/s204"
        retry_on_failure { initial_interval = "100ms" }
      }
      otelcol.exporter.otlphttp "s400" {
        client { endpoint = "http://${SERVER}" }
        traces_endpoint = "http://${SERVER}/s400"
        retry_on_failure { initial_interval = "100ms" }
      }
      otelcol.exporter.otlphttp "s422" {
        client { endpoint = "http://${SERVER}" }
        traces_endpoint = "http://${SERVER}/s422"
        retry_on_failure { initial_interval = "100ms" }
      }
    serve:
      - {path: /s202, times: 1, status: 202}
      - {path: /s202, record: []}
      - {path: /s204, times: 1, status: 204}
      - {path: /s204, record: []}
      - {path: /s400, times: 1, status: 400}
      - {path: /s400, record: []}
      - {path: /s422, times: 1, status: 422}
      - {path: /s422, record: []}
    send:
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: a}]}]}]}
      - sleep: 0.5
  - name: other-statuses
    config: |
      otelcol.receiver.otlp "in" {
        http { endpoint = "${IN}" }
        output {
          traces = [
            otelcol.exporter.otlphttp.s401.input,
            otelcol.exporter.otlphttp.s403.input,
            otelcol.exporter.otlphttp.s404.input,
            otelcol.exporter.otlphttp.s408.input,
            otelcol.exporter.otlphttp.s500.input,
            otelcol.exporter.otlphttp.out.input,
          ]
        }
      }
      otelcol.exporter.otlphttp "s401" {
        client { endpoint = "http://${SERVER}" }
        traces_endpoint = "http://${SERVER}/s401"
        retry_on_failure { initial_interval = "100ms" }
      }
      otelcol.exporter.otlphttp "s403" {
        client { endpoint = "http://${SERVER}" }
        traces_endpoint = "http://${SERVER}/s403"
        retry_on_failure { initial_interval = "100ms" }
      }
      otelcol.exporter.otlphttp "s404" {
        client { endpoint = "http://${SERVER}" }
        traces_endpoint = "http://${SERVER}/s404"
        retry_on_failure { initial_interval = "100ms" }
      }
      otelcol.exporter.otlphttp "s408" {
        client { endpoint = "http://${SERVER}" }
        traces_endpoint = "http://${SERVER}/s408"
        retry_on_failure { initial_interval = "100ms" }
      }
      otelcol.exporter.otlphttp "s500" {
        client { endpoint = "http://${SERVER}" }
        traces_endpoint = "http://${SERVER}/s500"
        retry_on_failure { initial_interval = "100ms" }
      }
    serve:
      - {path: /s401, times: 1, status: 401}
      - {path: /s401, record: []}
      - {path: /s403, times: 1, status: 403}
      - {path: /s403, record: []}
      - {path: /s404, times: 1, status: 404}
      - {path: /s404, record: []}
      - {path: /s408, times: 1, status: 408}
      - {path: /s408, record: []}
      - {path: /s500, times: 1, status: 500}
      - {path: /s500, record: []}
    send:
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: a}]}]}]}
      - sleep: 0.5
  - name: retry-disabled
    config: |
      otelcol.receiver.otlp "in" {
        http { endpoint = "${IN}" }
        output {
          traces = [
            otelcol.exporter.otlphttp.s503.input,
            otelcol.exporter.otlphttp.out.input,
          ]
        }
      }
      otelcol.exporter.otlphttp "s503" {
        client { endpoint = "http://${SERVER}" }
        traces_endpoint = "http://${SERVER}/s503"
        retry_on_failure { enabled = false }
      }
    serve:
      - {path: /s503, times: 1, status: 503}
      - {path: /s503, record: []}
    send:
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: a}]}]}]}
      - sleep: 0.5
  - name: responses
    config: |
      otelcol.receiver.otlp "in" {
        http { endpoint = "${IN}" }
        output {
          traces = [
            otelcol.exporter.otlphttp.spartial.input,
            otelcol.exporter.otlphttp.sjunk.input,
            otelcol.exporter.otlphttp.sclosed.input,
            otelcol.exporter.otlphttp.out.input,
          ]
        }
      }
      otelcol.exporter.otlphttp "spartial" {
        client { endpoint = "http://${SERVER}" }
        traces_endpoint = "http://${SERVER}/spartial"
        retry_on_failure { initial_interval = "100ms" }
      }
      otelcol.exporter.otlphttp "sjunk" {
        client { endpoint = "http://${SERVER}" }
        traces_endpoint = "http://${SERVER}/sjunk"
        retry_on_failure { initial_interval = "100ms" }
      }
      otelcol.exporter.otlphttp "sclosed" {
        client { endpoint = "http://${SERVER}" }
        traces_endpoint = "http://${SERVER}/sclosed"
        retry_on_failure { initial_interval = "100ms" }
      }
    serve:
      - {path: /spartial, times: 1, headers: {content-type: application/json}, body: '{"partialSuccess":{"rejectedSpans":"1"}}'}
      - {path: /sjunk, times: 1, headers: {content-type: text/plain}, body: accepted}
      - {path: /sclosed, times: 1, raw: ''}
      - {path: /spartial, record: []}
      - {path: /sjunk, record: []}
      - {path: /sclosed, record: []}
    send:
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: a}]}]}]}
      - sleep: 0.5
  - name: redirect
    config: |
      otelcol.receiver.otlp "in" {
        http { endpoint = "${IN}" }
        output {
          traces = [
            otelcol.exporter.otlphttp.s307.input,
            otelcol.exporter.otlphttp.out.input,
          ]
        }
      }
      otelcol.exporter.otlphttp "s307" {
        client { endpoint = "http://${SERVER}" }
        traces_endpoint = "http://${SERVER}/s307"
        retry_on_failure { initial_interval = "100ms" }
      }
    serve:
      - {path: /s307, status: 307, headers: {location: /moved}}
      - {path: /moved, record: []}
    send:
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: a}]}]}]}
      - sleep: 0.5
differences:
  - summary: >-
      `otelcol.exporter.otlphttp` retries after 401, 403, 404, 408 and 500. Alloy drops the data.
    reason: >-
      These statuses do not show that the data is invalid, so it is kept until the credentials or the server are fixed.
    cases: [other-statuses]
  - summary: "`num_consumers = 0` in `sending_queue` is an error at load time. Alloy loads it and exports nothing."
    reason: "The error names the argument at load time. Alloy starts, but loses the data."
    cases: ['queue-arguments \[.* > num_consumers = 0\]']
  - summary: "`otelcol.exporter.otlphttp` sends an empty request after a 400 or 422. Alloy drops the data at once."
    reason: "If that request is rejected too, a setting is wrong, and the data is kept."
    cases: [final-statuses]
