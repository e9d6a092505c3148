defaults:
  config: |
    faro.receiver "in" {
      extra_log_labels = {job = "faro", kind = "", app_name = ""}
      server {
        listen_address = "${HOST}"
        listen_port    = 21001
      }
      sourcemaps {
        download = false
      }
      output {
        logs   = [loki.write.out.receiver]
        traces = [otelcol.exporter.otlphttp.out.input]
      }
    }
cases:
  - name: logfmt
    send:
      - http:
          path: /collect
          body:
            json:
              meta:
                sdk:
                  name: web
                  version: '1.2'
                  integrations:
                    - name: a
                      version: '1'
                    - {name: b}
                app:
                  name: shop
                  namespace: 'n'
                  release: r1
                  version: '2'
                  environment: prod
                  bundleId: x
                user:
                  email: a@example.com
                  id: '7'
                  username: a b
                  attributes:
                    z: '1'
                    a: ''
                session:
                  id: s
                  attributes: {k: v}
                page:
                  id: p
                  url: /cart?a=1&b=<2>
                  attributes: {k: v}
                browser:
                  name: Firefox
                  version: '1'
                  os: Linux
                  mobile: true
                  userAgent: M/5 (X)
                  language: de
                  viewportWidth: '800'
                  viewportHeight: '600'
                  brands:
                    - {brand: x}
                view: {name: v}
              logs:
                - message: a "b"
                  level: warn
                  timestamp: '2023-11-14T22:13:20.120Z'
                  context: {k: v}
                  trace: {trace_id: abababababababababababababababab, span_id: cdcdcdcdcdcdcdcd}
              exceptions:
                - type: Error
                  value: boom
                  timestamp: '2023-11-14T22:13:20.120Z'
                  trace: {trace_id: abababababababababababababababab, span_id: cdcdcdcdcdcdcdcd}
                  context: {k: v}
                  stacktrace:
                    frames:
                      - {function: f, module: m, filename: app.js, lineno: 1, colno: -1}
                      - {}
              measurements:
                - type: vitals
                  values: {lcp: 1.5, cls: 0}
                  timestamp: '2023-11-14T22:13:20.120Z'
                  context: {k: v}
                  trace: {trace_id: abababababababababababababababab, span_id: cdcdcdcdcdcdcdcd}
              events:
                - name: click
                  domain: browser
                  attributes: {k: v}
                  timestamp: '2023-11-14T22:13:20.120Z'
                  trace: {trace_id: abababababababababababababababab, span_id: cdcdcdcdcdcdcdcd}
          record: [body]
      - http:
          path: /collect
          body:
            json:
              logs:
                - {message: ''}
                - {message: 'null'}
                - {message: a=b}
                - message: "tab\there"
                - message: "new\nline"
                - {message: back\slash}
                - {message: é😀}
                - {message: <&>}
                - message: "\x01\x7F\b\f"
                - message: "a \L"
                - {message: �}
      - http:
          path: /collect
          body:
            json:
              logs:
                - message: time
                  timestamp: '2023-11-14T22:13:20Z'
                - message: time
                  timestamp: '2023-11-14T22:13:20.000Z'
                - message: time
                  timestamp: '2023-11-14T22:13:20.123456789Z'
                - message: time
                  timestamp: '2023-11-14T22:13:20+02:00'
                - message: time
                  timestamp: '2023-11-14T22:13:20.5-03:30'
                - message: time
                  timestamp: '2023-11-14T22:13:20+00:00'
                - {message: time, timestamp: null}
      - http:
          path: /collect
          body:
            json:
              logs:
                - message: keys
                  timestamp: '2023-11-14T22:13:20.120Z'
                  context:
                    a b: '1'
                    c="d": '2'
                    é: '3'
                    ? ''
                    : '4'
      - http: {path: /collect, body: '{"measurements":[{"values":{"big":1e21,"million":1234567,"large":123456789012345678,"small":0.00001,"tiny":1e-7,"edge":0.0001,"neg":-2.5,"third":0.3333333333333333}},{"values":{"kind":1,"type":2},"type":"t"},{}]}'}
      - http:
          path: /collect
          body:
            json:
              exceptions:
                - {}
              events:
                - {}
              logs: null
              meta: null
      - http: {path: /collect, body: '{"logs":[{"message":"half \ud83d","context":{"a":null}}]}'}
  - name: json
    config: |
      faro.receiver "in" {
        extra_log_labels = {job = "faro", kind = "", app_name = ""}
        log_format = "json"
        server {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        sourcemaps {
          download = false
        }
        output {
          logs   = [loki.write.out.receiver]
          traces = [otelcol.exporter.otlphttp.out.input]
        }
      }
    send:
      - http:
          path: /collect
          body:
            json:
              meta:
                sdk:
                  name: web
                  version: '1.2'
                  integrations:
                    - name: a
                      version: '1'
                    - {name: b}
                app:
                  name: shop
                  namespace: 'n'
                  release: r1
                  version: '2'
                  environment: prod
                  bundleId: x
                user:
                  email: a@example.com
                  id: '7'
                  username: a b
                  attributes:
                    z: '1'
                    a: ''
                session:
                  id: s
                  attributes: {k: v}
                page:
                  id: p
                  url: /cart?a=1&b=<2>
                  attributes: {k: v}
                browser:
                  name: Firefox
                  version: '1'
                  os: Linux
                  mobile: true
                  userAgent: M/5 (X)
                  language: de
                  viewportWidth: '800'
                  viewportHeight: '600'
                  brands:
                    - {brand: x}
                view: {name: v}
              logs:
                - message: a "b"
                  level: warn
                  timestamp: '2023-11-14T22:13:20.120Z'
                  context: {k: v}
                  trace: {trace_id: abababababababababababababababab, span_id: cdcdcdcdcdcdcdcd}
              exceptions:
                - type: Error
                  value: boom
                  timestamp: '2023-11-14T22:13:20.120Z'
                  trace: {trace_id: abababababababababababababababab, span_id: cdcdcdcdcdcdcdcd}
                  context: {k: v}
                  stacktrace:
                    frames:
                      - {function: f, module: m, filename: app.js, lineno: 1, colno: -1}
                      - {}
              measurements:
                - type: vitals
                  values: {lcp: 1.5, cls: 0}
                  timestamp: '2023-11-14T22:13:20.120Z'
                  context: {k: v}
                  trace: {trace_id: abababababababababababababababab, span_id: cdcdcdcdcdcdcdcd}
              events:
                - name: click
                  domain: browser
                  attributes: {k: v}
                  timestamp: '2023-11-14T22:13:20.120Z'
                  trace: {trace_id: abababababababababababababababab, span_id: cdcdcdcdcdcdcdcd}
      - http:
          path: /collect
          body:
            json:
              logs:
                - {message: ''}
                - {message: 'null'}
                - {message: a=b}
                - message: "tab\there"
                - message: "new\nline"
                - {message: back\slash}
                - {message: é😀}
                - {message: <&>}
                - message: "\x01\x7F\b\f"
                - message: "a \L"
                - {message: �}
      - http:
          path: /collect
          body:
            json:
              logs:
                - message: time
                  timestamp: '2023-11-14T22:13:20Z'
                - message: time
                  timestamp: '2023-11-14T22:13:20.000Z'
                - message: time
                  timestamp: '2023-11-14T22:13:20.123456789Z'
                - message: time
                  timestamp: '2023-11-14T22:13:20+02:00'
                - message: time
                  timestamp: '2023-11-14T22:13:20.5-03:30'
                - message: time
                  timestamp: '2023-11-14T22:13:20+00:00'
                - {message: time, timestamp: null}
      - http:
          path: /collect
          body:
            json:
              logs:
                - message: keys
                  timestamp: '2023-11-14T22:13:20.120Z'
                  context:
                    a b: '1'
                    c="d": '2'
                    é: '3'
                    ? ''
                    : '4'
      - http: {path: /collect, body: '{"measurements":[{"values":{"big":1e21,"million":1234567,"large":123456789012345678,"small":0.00001,"tiny":1e-7,"edge":0.0001,"neg":-2.5,"third":0.3333333333333333}},{"values":{"kind":1,"type":2},"type":"t"},{}]}'}
      - http:
          path: /collect
          body:
            json:
              exceptions:
                - {}
              events:
                - {}
              logs: null
              meta: null
      - http: {path: /collect, body: '{"logs":[{"message":"half \ud83d","context":{"a":null}}]}'}
  - name: requests
    send:
      - http: {path: /collect, body: ''}
      - http: {path: /collect, body: '{'}
      - http: {path: /collect, body: '{}'}
      - http: {path: /collect, body: '[]'}
      - http: {path: /collect, body: 'null'}
      - http:
          path: /collect
          body:
            json:
              logs:
                - message: 7
                  timestamp: '2023-11-14T22:13:20.120Z'
      - http:
          path: /collect
          body:
            json:
              logs:
                - message: context
                  timestamp: '2023-11-14T22:13:20.120Z'
                  context: {a: 1}
      - http:
          path: /collect
          body:
            json:
              logs:
                - {timestamp: yesterday}
      - http:
          path: /collect
          body:
            json:
              logs:
                - {timestamp: 1700000000}
      - http:
          path: /collect
          body:
            json:
              logs: {}
      - http:
          path: /collect
          body:
            json:
              meta:
                browser: {mobile: 'yes'}
      - http:
          path: /collect
          body:
            gzip:
              json:
                logs:
                  - message: gzip
                    timestamp: '2023-11-14T22:13:20.120Z'
        headers: {content-encoding: gzip}
      - http:
          path: /collect
          body:
            json:
              logs:
                - message: not gzip
                  timestamp: '2023-11-14T22:13:20.120Z'
        headers: {content-encoding: gzip}
      - http:
          path: /collect
          body:
            json:
              logs:
                - message: beacon
                  timestamp: '2023-11-14T22:13:20.120Z'
        headers: {content-type: text/plain}
      - http: {path: /collect, method: GET}
      - http:
          path: /-/ready
          method: GET
          record: [body]
      - http: {path: /, body: '{}'}
      - http:
          path: /collect
          body:
            json:
              logs:
                - message: last
                  timestamp: '2023-11-14T22:13:20.120Z'
      - http:
          path: /collect
          body:
            json:
              traces:
                resourceSpans:
                  - resource:
                      attributes:
                        - key: service.name
                          value: {stringValue: shop}
                      droppedAttributesCount: 0
                    scopeSpans:
                      - scope: {name: fetch}
                        spans:
                          - traceId: abababababababababababababababab
                            spanId: cdcdcdcdcdcdcdcd
                            name: GET
                            kind: 3
                            startTimeUnixNano: '1700000000000000000'
                            endTimeUnixNano: 1700000001000000000
                            attributes:
                              - key: code
                                value: {intValue: 200}
                            status: {code: 0}
                            events: []
                            links: []
              logs:
                - message: with traces
                  timestamp: '2023-11-14T22:13:20.120Z'
      - http:
          path: /collect
          body:
            json:
              traces: {}
      - http:
          path: /collect
          body:
            json: {traces: null}
  - name: null-measurement
    send:
      - http: {path: /collect, body: '{"measurements":[{"values":{"nan":null,"ok":1}}]}'}
  - name: api-key-and-limits
    config: |
      faro.receiver "in" {
        extra_log_labels = {job = "faro", kind = "", app_name = ""}
        server {
          listen_address = "${HOST}"
          listen_port    = 21001
          api_key = "key"
          max_allowed_payload_size = "200B"
        }
        sourcemaps {
          download = false
        }
        output {
          logs   = [loki.write.out.receiver]
          traces = [otelcol.exporter.otlphttp.out.input]
        }
      }
    send:
      - http:
          path: /collect
          body:
            json:
              logs:
                - message: none
                  timestamp: '2023-11-14T22:13:20.120Z'
      - http:
          path: /collect
          body:
            json:
              logs:
                - message: wrong
                  timestamp: '2023-11-14T22:13:20.120Z'
        headers: {x-api-key: x}
      - http:
          path: /collect
          body:
            json:
              logs:
                - message: xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx
                  timestamp: '2023-11-14T22:13:20.120Z'
        headers: {x-api-key: key}
      - http:
          path: /collect
          body:
            json:
              logs:
                - message: right
                  timestamp: '2023-11-14T22:13:20.120Z'
        headers: {x-api-key: key}
  - name: rate-limit
    config: |
      faro.receiver "in" {
        extra_log_labels = {job = "faro", kind = "", app_name = ""}
        server {
          listen_address = "${HOST}"
          listen_port    = 21001
          rate_limiting {
            strategy   = "per_app"
            rate       = 0.001
            burst_size = 2
          }
        }
        sourcemaps {
          download = false
        }
        output {
          logs   = [loki.write.out.receiver]
          traces = [otelcol.exporter.otlphttp.out.input]
        }
      }
    send:
      - http:
          path: /collect
          body:
            json:
              logs:
                - message: a 0
                  timestamp: '2023-11-14T22:13:20.120Z'
              meta:
                app: {name: a}
      - http:
          path: /collect
          body:
            json:
              logs:
                - message: a 1
                  timestamp: '2023-11-14T22:13:20.120Z'
              meta:
                app: {name: a}
      - http:
          path: /collect
          body:
            json:
              logs:
                - message: a 2
                  timestamp: '2023-11-14T22:13:20.120Z'
              meta:
                app: {name: a}
      - http:
          path: /collect
          body:
            json:
              logs:
                - message: b 0
                  timestamp: '2023-11-14T22:13:20.120Z'
              meta:
                app: {name: b}
      - http:
          path: /collect
          body:
            json:
              logs:
                - message: b 1
                  timestamp: '2023-11-14T22:13:20.120Z'
              meta:
                app: {name: b}
      - http:
          path: /collect
          body:
            json:
              logs:
                - message: b 2
                  timestamp: '2023-11-14T22:13:20.120Z'
              meta:
                app: {name: b}
  - name: cors
    config: |
      faro.receiver "in" {
        extra_log_labels = {job = "faro", kind = "", app_name = ""}
        server {
          listen_address = "${HOST}"
          listen_port    = 21001
          cors_allowed_origins = ["https://a.example", "https://*.b.example"]
        }
        sourcemaps {
          download = false
        }
        output {
          logs   = [loki.write.out.receiver]
          traces = [otelcol.exporter.otlphttp.out.input]
        }
      }
    send:
      - http:
          path: /collect
          body:
            json:
              logs:
                - message: https://a.example
                  timestamp: '2023-11-14T22:13:20.120Z'
          record: [access-control-allow-origin]
        headers: {origin: 'https://a.example'}
      - http:
          path: /collect
          body:
            json:
              logs:
                - message: https://x.b.example
                  timestamp: '2023-11-14T22:13:20.120Z'
          record: [access-control-allow-origin]
        headers: {origin: 'https://x.b.example'}
      - http:
          path: /collect
          body:
            json:
              logs:
                - message: https://c.example
                  timestamp: '2023-11-14T22:13:20.120Z'
          record: [access-control-allow-origin]
        headers: {origin: 'https://c.example'}
      - http:
          path: /collect
          method: OPTIONS
          record: [access-control-allow-origin]
        headers: {origin: 'https://a.example', access-control-request-method: POST, access-control-request-headers: 'content-type,x-faro-session-id'}
      - http:
          path: /collect
          method: OPTIONS
          record: [access-control-allow-origin]
        headers: {origin: 'https://c.example', access-control-request-method: POST, access-control-request-headers: content-type}
      - http:
          path: /collect
          method: OPTIONS
          record: [access-control-allow-origin]
        headers: {origin: 'https://a.example', access-control-request-method: POST, access-control-request-headers: x-other}
  - name: source-maps
    config: |
      faro.receiver "in" {
        extra_log_labels = {job = "faro", kind = "", app_name = ""}
        server {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        sourcemaps {
          download_from_origins = ["http://${SERVER}"]
          download_timeout = "20s"
          location {
            path                 = "${DIR}/{{ .Release }}"
            minified_path_prefix = "http://${SERVER}/static/"
          }
        }
        output {
          logs   = [loki.write.out.receiver]
          traces = [otelcol.exporter.otlphttp.out.input]
        }
      }
    files:
      r1/local.js.map:
        json:
          version: 3
          sources: [src/cart.ts]
          names: [checkout]
          mappings: AAAAA,UAIEA;AACA
    serve:
      - path: /app.js
        body: "x\n//# sourceMappingURL=maps/app.js.map\n"
      - path: /maps/app.js.map
        body:
          json:
            version: 3
            sources: [src/cart.ts]
            names: [checkout]
            mappings: AAAAA,UAIEA;AACA
      - path: /plain.js
        body: "x\n"
    send:
      - http:
          path: /collect
          body:
            json:
              meta:
                app: {release: r1}
              exceptions:
                - type: E
                  value: v
                  timestamp: '2023-11-14T22:13:20.120Z'
                  stacktrace:
                    frames:
                      - {function: x, filename: 'http://${SERVER}/app.js', lineno: 1, colno: 0}
                      - {function: x, filename: 'http://${SERVER}/app.js', lineno: 1, colno: 10}
                      - {function: x, filename: 'http://${SERVER}/app.js', lineno: 1, colno: 5}
                      - {function: x, filename: 'http://${SERVER}/app.js', lineno: 2, colno: 0}
                      - {function: x, filename: 'http://${SERVER}/app.js', lineno: 9, colno: 0}
                      - {function: x, filename: 'http://${SERVER}/plain.js', lineno: 1, colno: 0}
                      - {function: x, filename: 'http://${SERVER}/missing.js', lineno: 1, colno: 0}
                      - {function: x, filename: 'http://${SERVER}/static/local.js', lineno: 1, colno: 10}
                      - {function: x, filename: 'http://${SERVER}/static/local.js?v=1', lineno: 1, colno: 10}
  - name: arguments
    vary: [faro.receiver]
    vary_except: ['> output', download]
    config: |
      faro.receiver "in" {
        extra_log_labels = {job = "faro", kind = "", app_name = ""}
        server {
          listen_address = "${HOST}"
          listen_port    = 21001
          rate_limiting { }
        }
        sourcemaps {
          download = false
        }
        output {
          logs   = [loki.write.out.receiver]
          traces = [otelcol.exporter.otlphttp.out.input]
        }
      }
    send:
      - http:
          path: /collect
          body:
            json:
              logs:
                - message: text
                  timestamp: '2023-11-14T22:13:20.120Z'
differences:
  - summary: '`faro.receiver` omits a measurement whose value is `null`, which is how browsers encode NaN. Alloy writes 0.'
    reason: A false 0 distorts averages and percentiles.
    cases: [null-measurement]
